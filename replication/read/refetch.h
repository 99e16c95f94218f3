/* Refetching: restores a fenced key range, one in which this replica may have lost data, from the
 * other replicas (docs/design/storage.md#healing).
 *
 * A range is refetched in segments. Within a segment the set of replicas is constant, and each
 * replica is either fenced in all of its tokens or in none. */
#ifndef REPLICATION_READ_REFETCH_H
#define REPLICATION_READ_REFETCH_H

#include "replication/core/fences.h"

struct repli_refetch;

struct repli_refetch_result {
    /* BASE_OK if the segment is in the local store, though not yet synced, or if this node does not
     * own it. UNAVAILABLE if too few replicas are alive. CORRUPT with `needs_scrub` if there is no
     * other replica. Any other error is transient. */
    int rc;
    bool needs_scrub;
    struct base_err err;
    /* If `has_advanced` is set, the keys up to `last` are finished. It is always set on success and
     * may be set after an error. If `is_lost` is also set, those keys are fenced on every replica
     * and must stay fenced, although their remaining data has been merged. Otherwise they are
     * restored. */
    bool has_advanced, is_lost;
    struct model_key_bound last;
    struct model_key_bound segment_last; /* the end of the segment, whatever the outcome */
};

/* Refetches the first segment of `keys`, which is part of a fence. This node must be a member.
 * `done` is called once, from a later event, and the refetch is freed when it returns. Returns NULL
 * if memory is exhausted. */
struct repli_refetch *repli_refetch_start(struct repl *repl, struct base_uuid table_id,
                                          const struct model_key_range *keys,
                                          void (*done)(struct repl *repl,
                                                       const struct repli_refetch_result *result));
/* Frees a refetch without calling `done`. No store operation may be pending. Accepts NULL. */
void repli_refetch_close(struct repli_refetch *refetch);

#endif
