/* The use of the cache of dead ranges (cache.h) by one read of the live rows of a partition. The
 * tracker removes the known ranges from the read's slices, and reports the ranges that the read
 * finds. A read with cmd->agreement uses only the agreed ranges, and reports one only when its
 * reader says so. The tracker keeps its memory from one read to the next, and is not
 * thread-safe. */
#ifndef LSM_DEAD_RANGES_TRACKER_H
#define LSM_DEAD_RANGES_TRACKER_H

#include "lsm/dead_ranges/cache.h"
#include "model/row/read.h"

struct lsmi_dead_tracker {
    /* The merge counts what it drops here. lsmi_dead_tracker_observe() has nothing to do while
     * dropped.count is less than `threshold`. */
    struct model_dropped dropped;
    uint64_t threshold;
    struct lsmi_dead_cache *cache;
    const struct model_read *cmd;
    struct lsmi_dead_watch watch;
    struct lsmi_range_set known; /* the dead ranges when the read began */
    struct lsmi_range_set scratch;
    struct model_read narrowed; /* `cmd` without those ranges */
    struct model_range *slices; /* storage for narrowed.slices */
    size_t slice_cap;
    /* The position after the last live row in reading order, or the start of the slice. */
    struct base_buf gap_start;
    bool has_row;               /* the read has returned a row */
    struct base_buf start, end; /* scratch positions */
    struct base_buf batch_key;  /* scratch key of a row of a columnar block */
    /* For cmd->precedes_deletion: the keys of the rows so far, and an upper bound of their
     * timestamps, which the caller of lsmi_dead_tracker_watch() lowers from INT64_MAX. */
    bool collects_keys;
    struct base_buf keys;
    int64_t ts_max;
};
void lsmi_dead_tracker_init(struct lsmi_dead_tracker *t);
void lsmi_dead_tracker_fini(struct lsmi_dead_tracker *t);

/* Starts tracking a read, unless tracking cannot help it. `cmd` is borrowed until
 * lsmi_dead_tracker_end(). Returns whether the caller should call lsmi_dead_tracker_watch(). */
bool lsmi_dead_tracker_begin(struct lsmi_dead_tracker *t, struct lsmi_dead_cache *cache,
                             const struct model_read *cmd);
/* Opens the tracker's watch, under the rules of lsmi_dead_watch_open(). `uncommitted` is as in
 * struct lsmi_dead_query. Returns false if the cache does not have the partition. */
bool lsmi_dead_tracker_watch(struct lsmi_dead_tracker *t, struct model_range uncommitted);
/* Returns the command that the store's sources should execute for a watched read. It yields the
 * same live rows as the original one, and is valid until lsmi_dead_tracker_end(). */
const struct model_read *lsmi_dead_tracker_narrow(struct lsmi_dead_tracker *t);
/* Processes a live row, the end of the partition, or the dead item that ends a `live_only` read. */
void lsmi_dead_tracker_observe(struct lsmi_dead_tracker *t, const struct model_item *item);
/* Returns whether the read may continue with a batch, in which the tracker sees no gaps. Live
 * rows that a filter discards unseen would look like a dead range. */
static inline bool lsmi_dead_tracker_allows_batch(const struct lsmi_dead_tracker *t,
                                                  const struct model_batch_limits *limits)
{
    return t->threshold > 0 || (t->dropped.count == 0 && !limits->rejected);
}
/* Processes a batch of live rows that is not empty. */
void lsmi_dead_tracker_observe_batch(struct lsmi_dead_tracker *t, const struct model_batch *batch);
/* Stops tracking. It does not access the command, and may be called repeatedly. */
void lsmi_dead_tracker_end(struct lsmi_dead_tracker *t);

#endif
