/* Deltas: the commits of a replicated database cross between two data centres only once
 * (docs/design/ordinary-tables.md#several-data-centres).
 *
 * A commit travels in its writer's request, in a CHAIN, in the write of that value, and in the
 * following CHAINs until it is durable. The replicas therefore keep the latest CHAIN and the latest
 * commit that has crossed to the leader. These *bases* are the dictionary with which a forwarded
 * body is compressed (forward.h). A checksum detects a relay with other bases, which then asks for
 * the plain request. Bases therefore affect only the cost.
 *
 * The write of a large transaction is a delta too, whose bases are the parts that the receiver has
 * accepted (docs/design/network.md).
 *
 * All functions must be called inside an event. */
#ifndef REPLICATION_CORE_DELTA_H
#define REPLICATION_CORE_DELTA_H

#include "replication/core/core.h"

enum repli_base_kind { REPLI_BASE_CHAIN, REPLI_BASE_COMMIT, REPLI_BASE_COUNT };

struct repli_bases {
    struct base_uuid table_id; /* of the head */
    struct base_uuid relay;    /* the member that last sent a commit here, or zeros */
    uint64_t used_ns;
    struct base_buf bytes[REPLI_BASE_COUNT];
};

/* Replaces a base of the head by a copy of `bytes`, which may be empty. `sender` is the member from
 * which a commit has come, or NULL. Does nothing in a cluster with one data centre. */
void repli_delta_set_base(struct repl *repl, struct base_uuid table_id, enum repli_base_kind kind,
                          struct base_slice bytes, const struct base_uuid *sender);
/* Returns the bases for a request, or NULL if it must be sent as it is. The pointer is valid until
 * the next repli_delta_set_base(). */
const struct repli_bases *repli_delta_find(struct repl *repl, unsigned verb,
                                           struct base_slice body);
/* Appends the delta of `body` that the member `relay` can decode. Fails with NOMEM or LIMIT. */
BASE_MUST int repli_delta_encode(const struct repli_bases *bases, struct base_uuid relay,
                                 struct base_slice body, struct base_buf *out);
/* Appends a delta that only names the partitions of the mutations in `body`. A member can decode it
 * if it has accepted all of them in Paxos. Fails with NOMEM or LIMIT. */
BASE_MUST int repli_delta_encode_accepted(struct base_slice body, struct base_buf *out);
/* Restores a body from untrusted bytes into `out`, which must be empty. Returns false if they are
 * malformed, if they need other bases, or if memory is exhausted. */
bool repli_delta_decode(struct repl *repl, struct base_slice delta, struct base_buf *out);
/* Frees all bases. */
void repli_delta_close(struct repl *repl);

#endif
