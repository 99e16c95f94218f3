/* Read commands for replicas and the store (Cassandra's ReadCommand).
 *
 * The store returns a source (model/row/merge.h) for the command's partitions and slices. Limits
 * and filters are applied to the merged result by model_rows_next(), wherever the merge runs. */
#ifndef MODEL_ROW_READ_H
#define MODEL_ROW_READ_H

#include "model/row/merge.h"

struct base_arena;
struct model_column;
struct model_rank_limit;
struct model_table;
struct model_type;

enum model_filter_op {
    MODEL_FILTER_EQ,
    MODEL_FILTER_NE,
    MODEL_FILTER_LT,
    MODEL_FILTER_LE,
    MODEL_FILTER_GT,
    MODEL_FILTER_GE,
    MODEL_FILTER_CONTAINS,
    MODEL_FILTER_CONTAINS_KEY,
    MODEL_FILTER_ENTRY, /* map[element] = operand, of a map that is not frozen */
    MODEL_FILTER_IN,
    /* A negation has the operands of the operator that it negates. It matches neither a null nor,
     * for NOT_ENTRY, a map without the key. */
    MODEL_FILTER_NOT_CONTAINS,
    MODEL_FILTER_NOT_CONTAINS_KEY,
    MODEL_FILTER_NOT_ENTRY,
    MODEL_FILTER_NOT_IN,
    MODEL_FILTER_LIKE, /* the operand is a pattern for model_like_parse() */
};
/* A pattern of CQL's LIKE, in which only a first or last '%' is a wildcard. */
struct model_like {
    struct base_slice text; /* the pattern without its wildcards */
    bool any_start, any_end;
};
struct model_like model_like_parse(struct base_slice pattern);
bool model_like_matches(struct model_like like, struct base_slice value);
/* Returns the operator that a MODEL_FILTER_NOT_* negates, and any other operator unchanged. */
static inline enum model_filter_op model_filter_strip_not(enum model_filter_op op)
{
    if (op < MODEL_FILTER_NOT_CONTAINS || op > MODEL_FILTER_NOT_IN)
        return op;
    return (enum model_filter_op)(op - MODEL_FILTER_NOT_CONTAINS + MODEL_FILTER_CONTAINS);
}
/* Returns whether the operator compares a whole value with a single operand. */
static inline bool model_filter_is_comparison(enum model_filter_op op)
{
    return op <= MODEL_FILTER_GE;
}
/* Returns whether a comparison, EQ to GE, holds for a value that has the given order to its
 * operand. */
static inline bool model_filter_accepts_order(enum model_filter_op op, int order)
{
    if (order < 0)
        return op == MODEL_FILTER_LT || op == MODEL_FILTER_LE || op == MODEL_FILTER_NE;
    if (order > 0)
        return op == MODEL_FILTER_GT || op == MODEL_FILTER_GE || op == MODEL_FILTER_NE;
    return op == MODEL_FILTER_EQ || op == MODEL_FILTER_LE || op == MODEL_FILTER_GE;
}
/* A restriction on a column that is not part of the addressed key. All filters must match, and null
 * matches none. */
struct model_filter {
    uint32_t column; /* column id */
    enum model_filter_op op;
    /* Serialized in the column's type, or the element's type for CONTAINS and ENTRY. For IN, any
     * number of values, each as varint length and bytes. */
    struct base_slice operand;
    struct base_slice element; /* for ENTRY: the serialized key; for LIKE: a delimiter or empty */
    /* enum model_analysis bits with which EQ, LIKE and CONTAINS [KEY] compare text; usually 0 */
    uint8_t analysis;
};

/* The terms on which a store may omit dead ranges from a read that keeps tombstones, because a
 * quorum of replicas has agreed on them (model/page/gaps.h). A store need not omit anything. */
struct model_agreement {
    uint64_t scope;         /* identifies the quorums; not 0. Other scopes' ranges do not apply. */
    struct base_slice upto; /* nothing is omitted after this position in reading order */
    /* If this is not 0, it is the hash that a quorum has for the read's slice, which is a gap. */
    uint64_t gap_hash;
    /* The store appends its omissions here when it opens the read. */
    struct base_buf *omissions;
    struct model_dropped dropped; /* what the store's merge has passed without returning it */
    /* If there is a `gap_hash`, the store may set these. While the source is open, calling `agree`
     * records that the slice is dead and that its tombstones are on a quorum. */
    void (*agree)(void *ctx);
    void *ctx;
};

struct model_read {
    struct base_uuid table_id;
    uint64_t epoch; /* epoch of the schema and placements used to build the command */
    /* The partition to read, or empty for a range read. */
    struct base_slice pkey;
    /* For a range read: token_after < token <= token_upto. The range never wraps around. */
    int64_t token_after, token_upto;
    struct base_slice start_pkey; /* pkey at which a range read resumes (inclusive), or empty */
    struct model_slices slices;   /* the same for every partition */
    bool reversed;                /* reverse the order of rows within partitions */
    const uint32_t *columns;      /* requested column ids, ascending; NULL for all */
    size_t column_count;
    const struct model_filter *filters;
    size_t filter_count;
    /* If not empty, restricts the read to these rows, although a store may return more. It is a
     * strictly ascending sequence of (pkey, ckey) pairs, each key as varint length and bytes. An
     * empty ckey selects the whole partition. */
    struct base_slice row_keys;
    /* Do not use an index to omit rows that fail the filters, because more data is merged in
     * later. */
    bool no_index;
    /* The reader needs timestamps and TTLs, so a backend whose rows lack them must fetch them. */
    bool times;
    /* The reader accepts model_live_row.values from a backend that has rows in that form. */
    bool values;
    /* Cells of columns that are neither in `columns` nor filtered on may be returned with an empty
     * value. They keep their times, so the same rows are live. Such rows must never be stored or
     * cached. */
    bool omits_values;
    /* The reader takes batches (model_vectors_next()) and does not merge the result with other
     * data, so a page from another process may contain columnar blocks. */
    bool takes_batches;
    /* A long sequential read must not fill the local block cache. Not sent to other processes. */
    bool spares_cache;
    /* The session's buffered writes hide stored data that is newer. Their timestamps may then be
     * MODEL_OWN_WRITE_SHIFT_US too high. Not sent to other processes. */
    bool prefers_own_writes;
    /* If not NULL, the merge that yields the live rows counts its tombstones here, on the reader's
     * thread. Not sent to other processes, whose pages include the tombstones. */
    struct model_tombstone_counter *tombstones;
    /* The reader neither counts tombstones nor merges the result with other data, so a page from
     * another process need not contain them. Only for a single partition. To bound the work for a
     * page, the store's source ends after many dead rows with an item whose `row` is empty. Read it
     * through model_filtered, which records that position. */
    bool live_only;
    /* The reader will probably delete the rows that it reads, in ascending order. A local store
     * uses this hint to learn that their range is empty. Not sent to other processes. */
    bool precedes_deletion;
    /* SQL looks up rows of a transactional table by their whole primary key. Such reads of one
     * statement see the same moment even outside BEGIN. Not sent to other processes. */
    bool is_transactional_lookup;
    /* The store's source keeps what it pins after its last partition, so that lsm_read_move() can
     * use it again. Not sent to other processes. */
    bool keeps_pins;
    /* If this is not 0, the read must be brief. The store fails it with BUSY instead of waiting for
     * the disk or passing more than so many rows and markers. Not sent to other processes. */
    uint32_t steps_max;
    uint64_t row_limit;           /* UINT64_MAX for no limit */
    uint64_t partition_row_limit; /* per partition; UINT64_MAX for no limit */
    uint64_t size_bytes_max;      /* page size in bytes; UINT64_MAX for no limit */
    int64_t now_s;                /* the time at which expiry and purging are evaluated */
    /* For replica comparison. If nonzero, omits data that a repair since this time (seconds since
     * 1970) has found on all replicas, to the extent that such data is stored separately. */
    int64_t unrepaired_s;
    /* If not NULL, the reader needs only the first rows in some order (model/row/rank.h). */
    const struct model_rank_limit *rank;
    /* Set only by a replica, and then only for one partition. May be NULL. */
    struct model_agreement *agreement;
};
/* Returns whether a page for `cmd` includes tombstones. With filters it has only matching rows. */
static inline bool model_read_needs_tombstones(const struct model_read *cmd)
{
    return cmd->filter_count == 0 && !cmd->live_only;
}
/* Stores in `ids` the ascending ids of the columns that `cmd` requests or filters on, and returns
 * their number. cmd->columns must not be NULL. `ids` must have room for cmd->column_count +
 * cmd->filter_count entries. */
size_t model_read_list_needed_columns(const struct model_read *cmd, uint32_t *ids);
/* If `cmd` needs fewer values than `table` has, makes cmd->columns the list of needed columns and
 * returns true. `ids` holds that list, as for model_read_list_needed_columns(). */
bool model_read_project(struct model_read *cmd, const struct model_table *table, uint32_t *ids);
/* Returns a masked column that `cmd` reveals: one that it requests, filters on or orders by, or a
 * key column of `table`. Returns NULL if there is none. `owner` defines the masks
 * (model_mask_get_owner()), and the result is one of its columns. */
const struct model_column *model_read_find_masked(const struct model_read *cmd,
                                                  const struct model_table *table,
                                                  const struct model_table *owner);
#define MODEL_OWN_WRITE_SHIFT_US (INT64_C(1) << 62) /* see prefers_own_writes */
#define MODEL_READ_INIT                                                                            \
    ((struct model_read){.token_after = INT64_MIN,                                                 \
                         .token_upto = INT64_MAX,                                                  \
                         .slices = {0},                                                            \
                         .row_limit = UINT64_MAX,                                                  \
                         .partition_row_limit = UINT64_MAX,                                        \
                         .size_bytes_max = UINT64_MAX})

/* A live result row. Its bytes are valid until the next call. */
struct model_live_row {
    struct base_slice pkey;
    struct base_slice static_row; /* encoded, or empty */
    struct base_slice ckey;       /* empty if the partition has only a static row */
    struct base_slice row;        /* encoded; empty if `ckey` is empty */
    /* If requested with model_read.values, may replace the three fields above. Holds the serialized
     * values of all columns, indexed by column id. A NULL `data` means null. */
    const struct base_slice *values;
};

/* struct model_rows iterates over the live rows of a merged source without tombstones, and applies
 * the command's filters and limits.
 *
 * As in Cassandra, a partition with a live static row and no other rows yields one row with an
 * empty ckey, provided that the slices select the whole partition or no rows, and no filter is on a
 * clustering or regular column.
 *
 * cmd->columns is not applied here. Rows may contain other columns, which the reader must skip. */
struct model_rows_filter;
struct model_rows {
    const struct model_read *cmd;
    const struct model_table *table;
    struct model_source *source;
    struct model_partition partition;
    /* Progress against the command's limits on rows, rows per partition and bytes. */
    uint64_t rows_left, partition_rows_left, partition_rows_seen, size_bytes;
    /* A batch is requested when `batch_wait` more items have been read. `batch_backoff` is the wait
     * after the next refusal, and `batch_rows_max` the size of the next request. */
    uint32_t batch_wait, batch_backoff, batch_rows_max;
    bool in_partition;
    bool stopped; /* iteration ended at a limit, so more rows may exist */
    bool more;    /* the current source is a page, and another follows */
    /* A static row is held back in `last` and `last_static`. It is returned on its own unless the
     * next page continues its partition. */
    bool holds;
    struct model_rows_filter *filters; /* prepared by the first model_rows_next() */
    struct base_buf scratch;
    /* If `more` is set, the partition that the next page may continue, or empty. */
    struct base_buf last, last_static;
    /* While this is set, a call that would begin a partition may instead store a span here and
     * return no row. The caller applies all filters to it, and subtracts from `rows_left`. */
    struct model_span *span;
    /* A span is requested after `span_wait` more narrow partitions. The others are as for
     * batches. */
    uint32_t span_wait, span_backoff, span_rows_max;
};
/* Initializes the iterator and takes ownership of `merged`. `table` and `cmd` must outlive it. The
 * struct may be opened again after model_rows_close(). */
void model_rows_open(struct model_rows *rows, const struct model_read *cmd,
                     const struct model_table *table, struct model_source *merged);
/* Supplies a page of input as a merged source; `more` says whether another follows. Call it for the
 * first page, and after each page ends unless `stopped` is set. A partition that continues across
 * pages starts again in the new page. The caller must close the previous page. */
void model_rows_feed_page(struct model_rows *rows, struct model_source *merged, bool more);
/* Returns the next row. `out->pkey` is empty at the end, and also at the end of each page. */
BASE_MUST int model_rows_next(struct model_rows *rows, struct model_live_row *out,
                              struct base_err *err);
void model_rows_close(struct model_rows *rows);

/* These serve model_vectors_next() (model/columnar/vectors.h). */

/* Works like model_rows_next(), but may return a non-empty `batch` of the partition in `out` in
 * place of a row. The caller must apply the filters on clustering and regular columns to it, and
 * pass the number of matching rows to model_rows_count_batch(). That number cannot exceed the
 * limits. */
BASE_MUST int model_rows_next_or_batch(struct model_rows *rows, struct model_live_row *out,
                                       struct model_batch *batch, struct base_err *err);
void model_rows_count_batch(struct model_rows *rows, uint32_t count);
/* Returns whether the command and the source allow rows->span to be set. */
bool model_rows_supports_spans(const struct model_rows *rows);
/* Evaluates cmd->filters[index] on a serialized value. Fails with CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_rows_test_value(struct model_rows *rows, size_t index, struct base_slice value,
                                    bool *holds);

/* A source that applies the command's filters to a source of live rows, for use where model_rows is
 * not the next consumer. If any filter is on rows, only partitions with a matching row are
 * returned.
 *
 * After rejecting `budget` partitions and rows without finding a matching row, it behaves as if at
 * its end and sets `stopped`. `pkey` and `ckey` then hold the last position examined; an empty ckey
 * means the whole partition. It also stops where the store ends a `live_only` read, which need not
 * have filters. */
struct model_filtered {
    struct model_source source;
    struct model_rows rows;
    struct model_item ahead; /* the partition's first matching row, read ahead */
    /* the rejections allowed between matching rows, and how many of them remain */
    uint64_t budget, left;
    bool has_row_filter,
        stopped; /* `has_row_filter`: some filter is on a clustering or regular column */
    struct base_buf pkey, ckey;
};
/* Initializes the source. `table`, `cmd` and `live` must outlive it, and the caller keeps ownership
 * of `live`. `table` may be NULL if there are no filters. Fails with INVALID (a filter does not
 * suit the table) or NOMEM. */
BASE_MUST int model_filtered_init(struct model_filtered *f, const struct model_read *cmd,
                                  const struct model_table *table, struct model_source *live,
                                  uint64_t budget, struct base_err *err);
void model_filtered_fini(struct model_filtered *f); /* call even after a failed init */
/* Sets *values to the *count distinct values of an IN filter in ascending order. The array is
 * allocated in the arena and borrows from the filter. Fails with NOMEM, or INVALID if the list is
 * truncated. */
BASE_MUST int model_filter_get_values(const struct model_filter *filter,
                                      const struct model_type *type, struct base_arena *arena,
                                      struct base_slice **values, size_t *count);
/* Validates an untrusted filter's column and operands against `table`. Fails with INVALID, or with
 * NOTFOUND if the column does not exist. */
BASE_MUST int model_filter_check(const struct model_filter *filter, const struct model_table *table,
                                 struct base_err *err);

#endif
