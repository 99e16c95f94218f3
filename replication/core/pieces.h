/* Messages whose body exceeds repl_config.message_size_max (docs/decisions/0078).
 *
 * Such a body travels as a series of PIECE requests, one at a time. The caller always drives the
 * series, because a coordinator-only node accepts no requests: it pushes the pieces of a request
 * and pulls those of a reply. rpc.c implements the caller, and pieces.c the responder. The
 * subsystems see only whole messages. */
#ifndef REPLICATION_CORE_PIECES_H
#define REPLICATION_CORE_PIECES_H

#include "replication/core/core.h"

/* A part of a body, or a request for the part of a reply that begins at `offset`. */
struct repli_piece {
    uint8_t verb;            /* the verb of the request that it is part of; 0 for a reply */
    uint64_t number;         /* identifies the body among those of the node that has sent it */
    uint64_t total, offset;  /* the length of the body and the position of `bytes` in it */
    struct base_slice bytes; /* borrowed; empty in a request for a part */
};
/* Returns whether `body` is sent in pieces. None is until all members support that. Gossip and the
 * metadata log, whose verbs come first, bound their own messages and also talk to non-members. */
static inline bool repli_needs_pieces(const struct repl *repl, unsigned verb,
                                      struct base_slice body)
{
    return body.len > repl->config.message_size_max && verb >= REPL_VERB_WRITE &&
           body.len <= REPLI_BODY_SIZE_MAX;
}
/* Returns the bytes of the piece of `body` that begins at `offset`, which must be inside it. */
struct base_slice repli_piece_cut(const struct repl *repl, struct base_slice body, size_t offset);
/* Initializes `out` with the encoded piece. The caller frees it, even after NOMEM. */
BASE_MUST int repli_piece_encode(const struct repli_piece *piece, struct base_buf *out);
/* Returns false if `body` is malformed or the piece extends beyond its total. */
BASE_MUST bool repli_piece_decode(struct base_slice body, struct repli_piece *out);

/* Handles a PIECE request. Returns true if it completes a request, which `in` then holds in its
 * place. Otherwise `in` has been released. */
bool repli_pieces_handle(struct repl *repl, struct repl_inbound *in);
/* Keeps a copy of `body` for the caller to pull, replies with its first piece and releases `in`. */
void repli_pieces_reply(struct repl *repl, struct repl_inbound *in, struct base_slice body);
/* Must precede the release of `in`. Detaches the request that repli_pieces_handle() put into it, if
 * any, and returns its body. The caller frees that after the release, since a reply may borrow from
 * it. */
struct base_buf repli_pieces_detach(struct repl *repl, struct repl_inbound *in);
/* Frees the incomplete transfers. All inbound requests must have been released. */
void repli_pieces_close(struct repl *repl);

/* Returns true if the replies that wait to be pulled exceed `read_bytes_max`. The largest one is
 * not counted, because its coordinator may have lost interest, and it then stays until it
 * expires. */
bool repli_pieces_are_congested(const struct repl *repl);

#endif
