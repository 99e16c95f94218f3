/* Messages whose body exceeds repl_config.message_size_max, or what their link is known to carry in
 * a fraction of a timeout (docs/design/network.md).
 *
 * Such a body travels as a series of PIECE requests, one at a time. The caller always drives the
 * series, because a coordinator-only node accepts no requests: it pushes the pieces of a request
 * and pulls those of a reply. rpc.c implements the caller, and pieces.c the responder. The
 * subsystems see only whole messages.
 *
 * On a long link, a piece of a request is divided into "stripes", which travel at once and thus on
 * several TCP connections. All but the last are one-way messages.
 *
 * The receiver of a piece may already hold the bytes that follow it, as a value that it has
 * accepted in Paxos or from an attempt that has failed. It then makes an "offer", which is their
 * length and digest. The sender skips those bytes if its own are the same. */
#ifndef REPLICATION_CORE_PIECES_H
#define REPLICATION_CORE_PIECES_H

#include "base/checksum.h"
#include "replication/core/core.h"

/* A part of a body, or a request for the part of a reply that begins at `offset`. */
struct repli_piece {
    uint8_t verb;            /* the verb of the request that it is part of; 0 for a reply */
    uint64_t number;         /* identifies the body among those of the node that has sent it */
    uint64_t total, offset;  /* the length of the body and the position of `bytes` in it */
    struct base_slice bytes; /* borrowed; in a request for a part, an offer or nothing */
};
/* Returns whether `body`, which is a request with this verb or the reply to one, goes to `peer` in
 * pieces. Gossip and the metadata log, whose verbs come first, bound their own messages and also
 * talk to non-members. */
bool repli_needs_pieces(struct repl *repl, struct base_uuid peer, unsigned verb,
                        struct base_slice body);
/* Returns the record of the link to `peer`, which is valid until the next call. Its pace shrinks if
 * the link was idle, and may replace the record of another. */
struct repli_link *repli_link_find(struct repl *repl, struct base_uuid peer);
/* Calls repli_pace_observe() for the link to `peer`, which has just acknowledged a message that was
 * sent at the monotonic time `sent_ns`. */
void repli_link_observe(struct repl *repl, struct base_uuid peer, size_t bytes, uint64_t sent_ns,
                        bool includes_work);
/* Returns the least timeout of a piece for `peer`, other than the first of its body. */
uint64_t repli_link_get_timeout_ns(struct repl *repl, struct base_uuid peer);
/* Returns the bytes of the piece of `body` that begins at `offset`, which must be inside it. */
struct base_slice repli_piece_cut(struct repl *repl, struct base_uuid peer, struct base_slice body,
                                  size_t offset);
/* Returns the size of the stripes into which a piece of a request is divided, or `piece_len`. */
size_t repli_get_stripe_size(struct repl *repl, struct base_uuid peer, size_t piece_len);

/* A body that is being received. The sender has yet to confirm its last `offered` bytes. */
struct repli_assembly {
    struct base_buf body; /* its limit is the total length */
    size_t offered;
    uint8_t offer[8 + BASE_DIGEST_LEN]; /* valid if `offered` is not 0 */
};
/* Appends a piece, and with `may_offer` the bytes that this node expects to follow, except for the
 * last one of the body. Returns STALE if the piece is not the next one, or NOMEM. */
BASE_MUST int repli_assembly_add(struct repl *repl, struct repli_assembly *a,
                                 const struct repli_piece *piece, bool may_offer);
static inline struct base_slice repli_assembly_get_offer(const struct repli_assembly *a)
{
    return base_slice(a->offer, a->offered ? sizeof a->offer : 0);
}
/* Returns the offset at which the sender continues, after `offer` for the bytes of `body` at
 * `offset`. The offer may be empty or malformed. */
size_t repli_skip_offered(struct base_slice body, size_t offset, struct base_slice offer);
/* Initializes `out` with the encoded piece. The caller frees it, even after NOMEM. */
BASE_MUST int repli_piece_encode(const struct repli_piece *piece, struct base_buf *out);
/* Returns false if `body` is malformed or a piece of a request extends beyond its total. */
BASE_MUST bool repli_piece_decode(struct base_slice body, struct repli_piece *out);

/* Handles a PIECE request. If that completes a request, returns its last piece, which now holds the
 * whole request, and otherwise NULL. Unless `in` is returned, it has been released, or waits for an
 * earlier stripe. */
struct repl_inbound *repli_pieces_handle(struct repl *repl, struct repl_inbound *in);
/* Keeps a copy of `body` for the caller to pull, replies with its first piece and releases `in`. */
void repli_pieces_reply(struct repl *repl, struct repl_inbound *in, struct base_slice body);
/* Must precede the release of `in`. Detaches the request that repli_pieces_handle() put into it, if
 * any, and returns its body. The caller frees that after the release, since a reply may borrow from
 * it. With `is_refused` the result is empty, and the body is kept for a retry or freed at once. */
struct base_buf repli_pieces_detach(struct repl *repl, struct repl_inbound *in, bool is_refused);
/* Frees the incomplete transfers. All other inbound requests must have been released. */
void repli_pieces_close(struct repl *repl);

/* Returns true if the replies that wait to be pulled exceed `read_bytes_max`. The largest one is
 * not counted, because its coordinator may have lost interest, and it then stays until it
 * expires. */
bool repli_pieces_are_congested(const struct repl *repl);

/* Returns whether a page of `len` bytes is worth keeping off a link between data centres, by means
 * of a digest or a delta. With the usual size of messages, that is so above 64 KiB. */
static inline bool repli_is_large_page(const struct repl *repl, size_t len)
{
    return len > repl->config.message_size_max / 256;
}

#endif
