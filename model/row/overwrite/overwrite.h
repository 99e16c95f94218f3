/* The timestamp rule for read-modify-write operations: lightweight transactions, transactions and
 * writes to transactional tables (docs/reference/cql.md, "Write timestamps").
 *
 * Each cell, row marker and tombstone of a mutation is raised just above the stored data that it
 * overwrites or that would shadow it, and above nothing else. The work has two steps, so that they
 * can run on different nodes: a replica summarizes the stored timestamps, and the writer applies
 * the rule to the summaries of one or more replicas.
 *
 * A summary is an encoded mutation of the same partition that is never written. Its cells have no
 * values, and each range or partition deletion of the write appears as a deletion with the newest
 * timestamp under it. It omits everything older than the write, so with correct clocks it is empty.
 * The exception is a list that the write extends: the summary has all its positions, so that the
 * new elements can be placed at its ends (lists.h).
 *
 * All functions are pure. Results live in `arena` or borrow from the arguments. */
#ifndef MODEL_ROW_OVERWRITE_OVERWRITE_H
#define MODEL_ROW_OVERWRITE_OVERWRITE_H

#include "model/row/merge.h"
#include "model/row/mutation.h"

struct base_arena;
struct model_table;

/* Sets *out to the slices that cover the rows and deletions of `count` mutations of one partition.
 * Returns CORRUPT or NOMEM. */
BASE_MUST int model_overwrite_find_slices(const struct model_mutation *all, size_t count,
                                          struct base_arena *arena, struct model_slices *out);

/* Returns true if `m` writes elements of a list without replacing it. Such a mutation always needs
 * a summary. */
bool model_overwrite_extends_list(const struct model_table *table, const struct model_mutation *m);

/* Returns the time up to which a DROP hides the cells of a column that was added again, or
 * MODEL_TS_NONE. With `column` 0 it returns the latest such time of the table, which may be
 * NULL. */
int64_t model_overwrite_find_drop_time(const struct model_table *table, uint32_t column);

/* Sets *out to a footprint: a small mutation that names the same rows and ranges as `m`, and can
 * replace it in model_overwrite_summarize(). Set `lacks_cells` if `m` omits the cells of the write;
 * the footprint then covers any cells. Returns CORRUPT or NOMEM. */
BASE_MUST int model_overwrite_make_footprint(const struct model_table *table,
                                             const struct model_mutation *m, bool lacks_cells,
                                             struct base_arena *arena, struct base_slice *out);

/* Summarizes the data at or after `since_us` that `m` would overwrite. `stored` yields the slices
 * of model_overwrite_find_slices() in ascending order with their tombstones; the caller still owns
 * it. Memory does not grow with the number of rows under a deletion. *out is empty if there is no
 * such data. Returns CORRUPT, NOMEM, LIMIT, or the error of the source. */
BASE_MUST int model_overwrite_summarize(const struct model_table *table,
                                        const struct model_mutation *m, struct model_source *stored,
                                        int64_t since_us, struct base_arena *arena,
                                        struct base_slice *out, struct base_err *err);

/* The timestamps from which a mutation starts before it is raised. Where the commit time applies,
 * tombstones of partitions, ranges, rows and collections get commit_us - 1 and everything else gets
 * commit_us, so that a commit's deletions do not shadow the data that it writes after them. */
enum model_overwrite_time {
    MODEL_OVERWRITE_OWN_TIME,      /* the mutation's own: a lightweight transaction */
    MODEL_OVERWRITE_COMMIT_TIME,   /* the commit's: a transactional table */
    MODEL_OVERWRITE_LATER_OF_BOTH, /* a non-transactional table that is written in a transaction */
};
/* The inputs of model_overwrite_apply(). */
struct model_overwrite {
    const struct model_table *table; /* NULL: lists and dropped columns are not considered */
    enum model_overwrite_time time;
    int64_t commit_us;                  /* ignored for MODEL_OVERWRITE_OWN_TIME */
    const struct base_slice *summaries; /* one for each replica; each may be empty */
    size_t summary_count;
    /* Used when replicas cannot supply summaries. If `has_floor` is set, every timestamp is raised
     * above `floor_us`. */
    bool has_floor;
    int64_t floor_us;
};

/* Sets *out to the encoded `mutation` with the rule applied. Data that the mutation itself deletes
 * is omitted. Returns INVALID if a value would have to be raised above INT64_MAX, CORRUPT, NOMEM or
 * LIMIT. */
BASE_MUST int model_overwrite_apply(struct base_slice mutation, const struct model_overwrite *rule,
                                    struct base_arena *arena, struct base_slice *out,
                                    struct base_err *err);

/* A source that passes on the items of another, and collects their timestamps. It yields no batches
 * and need not be closed. */
struct model_overwrite_watch {
    struct model_source source, *watched;
    struct model_row_stats stats; /* only `ts_min` and `ts_max` include range tombstones */
};
void model_overwrite_watch(struct model_overwrite_watch *watch, struct model_source *watched);

/* Reads `source` to its end and sets the least and the greatest timestamp in it, or INT64_MAX and
 * MODEL_TS_NONE if it is empty. Returns CORRUPT or the error of the source. */
BASE_MUST int model_overwrite_find_timestamp_range(struct model_source *source, int64_t *oldest,
                                                   int64_t *newest, struct base_err *err);

/* Replaces *source with a source that adds `shift_us` (> 0) to every timestamp, up to INT64_MAX. A
 * transaction uses this to read its own buffered writes. The commit will raise them above the
 * stored data, so they must already win against that data when the two are merged for a read. The
 * new source owns the old one. Returns NOMEM and leaves *source unchanged on failure. */
BASE_MUST int model_overwrite_shift(struct model_source **source, uint64_t shift_us);

/* Renumbers each list that has an element whose position was assigned after `now_us`, so that later
 * appends and prepends land at its ends. `cells` are the `count` cells of a whole row of `table`,
 * in order. The new paths are allocated in `arena`. Sets *is_changed if there are any, and never
 * clears it. Returns CORRUPT or NOMEM. */
BASE_MUST int model_overwrite_renumber_lists(const struct model_table *table,
                                             struct model_cell *cells, size_t count, int64_t now_us,
                                             struct base_arena *arena, bool *is_changed);

#endif
