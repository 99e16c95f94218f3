/* The token ring (consistent hashing), as stateless functions that depend only on base/. See
 * ring/README.md.
 *
 * A ring is an array of (token, host) in strictly ascending token order. A host owns the range
 * (previous token, token] for each of its tokens, and the first range wraps around from the last
 * token. Tokens are Cassandra's Murmur3 tokens (model/type/key.h), INT64_MIN to INT64_MAX.
 *
 * ring/members.h has membership, replication strategies, placements and token allocation for
 * additional members. */
#ifndef RING_RING_H
#define RING_RING_H

#include "base/bytes.h"

#define RING_TOKENS_DEFAULT 16 /* num_tokens, as Cassandra since 4.0 */
#define RING_TOKENS_MAX 1536   /* per host; Cassandra's limit for num_tokens */

struct ring_token_entry {
    int64_t token;
    struct base_uuid host;
};

/* Fills `tokens` with `count` (1 to RING_TOKENS_MAX) evenly spaced, ascending tokens for the first
 * host of a cluster. The last is INT64_MAX. None is INT64_MIN, which is not the token of any
 * key. */
void ring_allocate_evenly_spaced(size_t count, int64_t *tokens);
/* Returns true if the ring is non-empty and its tokens are strictly ascending. */
bool ring_check(const struct ring_token_entry *ring, size_t count);
/* Returns the entry that owns `token`: the first whose token is not less, wrapping around to entry
 * 0. `count` must be positive. */
const struct ring_token_entry *ring_lookup(const struct ring_token_entry *ring, size_t count,
                                           int64_t token);
/* Returns the fraction of the ring that the host owns, from 0 to 1. */
double ring_get_ownership(const struct ring_token_entry *ring, size_t count, struct base_uuid host);

#endif
