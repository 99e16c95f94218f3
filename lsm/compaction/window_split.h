/* Splitting of a stream of partitions by time window. Window n consists of the write timestamps
 * from n * length up to, but excluding, (n + 1) * length. */
#ifndef LSM_COMPACTION_WINDOW_SPLIT_H
#define LSM_COMPACTION_WINDOW_SPLIT_H

#include "model/row/merge.h"

struct lsmi_sink;

/* The greatest number of SSTables that one split writes. */
enum { LSMI_WINDOW_WRITERS_MAX = 32 };

static inline int64_t lsmi_get_window(int64_t ts, int64_t length)
{
    return ts / length - (ts % length < 0);
}

/* Returns whether data with these least and greatest timestamps belongs to the window of `ts_max`.
 * The timestamp just before a window is included, because a statement that replaces a collection
 * deletes the old one at its own timestamp minus 1. */
static inline bool lsmi_is_one_window(int64_t ts_min, int64_t ts_max, int64_t length)
{
    return ts_min >= ts_max ||
           lsmi_get_window(ts_min + 1, length) == lsmi_get_window(ts_max, length);
}

struct lsmi_window_split_config {
    int64_t window_length;
    /* From 1 to LSMI_WINDOW_WRITERS_MAX. The first `writers_max` - 1 windows that occur get a sink
     * each, and all others share the last one. */
    size_t writers_max;
    /* Sets *out to a new sink for a single window or, with `is_shared`, for all remaining ones. The
     * caller of lsmi_window_split_new() finishes and frees these sinks. */
    int (*open_sink)(void *ctx, bool is_shared, struct lsmi_sink **out, struct base_err *err);
    void *ctx;
};

/* A split passes each cell, liveness and deletion to the sink of its timestamp's window, so that
 * merging the sinks' data gives the input again. The row of a materialized view cannot be divided,
 * and goes to the window of its greatest timestamp. */
struct lsmi_window_split;
/* Returns NULL if memory runs out. */
struct lsmi_window_split *lsmi_window_split_new(const struct lsmi_window_split_config *config);
void lsmi_window_split_free(struct lsmi_window_split *split); /* accepts NULL */
/* These take the calls of a sink (lsm/sstable/sink.h). The partition's key must stay valid until
 * the next partition. They fail with CORRUPT, NOMEM or the error of a sink. */
BASE_MUST int lsmi_window_split_partition(struct lsmi_window_split *split,
                                          const struct model_partition *partition,
                                          struct base_err *err);
BASE_MUST int lsmi_window_split_item(struct lsmi_window_split *split, const struct model_item *item,
                                     struct base_err *err);

#endif
