/* Refetching: restores a fenced token range of this replica from the other replicas (decision 47).
 *
 * A range is refetched in segments. Within a segment the set of replicas is constant, and each
 * replica is either fenced throughout or not at all. */
#ifndef REPLICATION_READ_REFETCH_H
#define REPLICATION_READ_REFETCH_H

#include "replication/core/fences.h"

struct repli_refetch;

struct repli_refetch_result {
    /* BASE_OK: the segment is in the local store, though not yet synced, or this node does not own
     * it. UNAVAILABLE: too few replicas are alive. CORRUPT with `needs_scrub`: no replica has the
     * data. Any other error is transient. */
    int rc;
    bool needs_scrub;
    struct base_err err;
    struct repli_refetch_progress progress; /* also after an error */
};

/* Refetches the first segment of the tokens (progress.after, upto], which must not be empty. This
 * node must be a member. `done` is called once, from a later event, and the refetch is freed when
 * it returns. Returns NULL if memory is exhausted. */
struct repli_refetch *repli_refetch_start(struct repl *repl, struct base_uuid table_id,
                                          struct repli_refetch_progress progress, int64_t upto,
                                          void (*done)(struct repl *repl,
                                                       const struct repli_refetch_result *result));
/* Frees a refetch without calling `done`. No store operation may be pending. Accepts NULL. */
void repli_refetch_close(struct repli_refetch *refetch);

#endif
