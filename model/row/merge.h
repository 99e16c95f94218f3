/* Partition iterators, called sources, and their merge (Cassandra's UnfilteredPartitionIterator).
 * Memtables, SSTables, transactions and peers provide sources. The merge consumes sources and is
 * itself one.
 *
 * A source is created for a token range or one partition, with slices and a direction. To read it,
 * call partition(), then next() until END, and repeat. Partitions are in ascending order of pkey
 * (the encoded token and partition key). Within one, rows and markers are in ascending order of
 * ckey (the encoded clustering key), or descending if the source is reversed. A ckey ends with a
 * position byte: AT for a row, and BEFORE or AFTER for a bound.
 *
 * A MARKER is a range tombstone boundary. `before` is the deletion that covers smaller keys and
 * `after` the one that covers greater keys, regardless of direction. Sources are normalized: every
 * marker changes the deletion, and consecutive markers agree with each other.
 *
 * Each slice is self-contained. A range deletion that is open where a slice begins is opened by a
 * marker at that bound, and is closed no later than the other bound. If a bound is a row's AT key,
 * the marker is placed BEFORE (lo) or AFTER (hi) the row. A marker's position is never AT, so it
 * never ties with a row.
 *
 * An item's bytes are valid until the next call to the source, and a partition's until the next
 * call to partition(). An error ends the source permanently. */
#ifndef MODEL_ROW_MERGE_H
#define MODEL_ROW_MERGE_H

#include "model/row/row.h"

struct base_arena;
struct model_columnar;
struct model_entries;
struct model_source_ops;
struct model_span;

enum model_item_kind { MODEL_ITEM_END, MODEL_ITEM_ROW, MODEL_ITEM_MARKER };

struct model_item {
    enum model_item_kind kind;
    struct base_slice ckey;              /* includes the position byte */
    struct base_slice row;               /* for ROW: the encoded row, never empty */
    struct model_deletion before, after; /* for MARKER */
};

struct model_partition {
    struct base_slice pkey;         /* empty after the last partition */
    struct model_deletion deletion; /* partition tombstone, or none */
    struct base_slice static_row;   /* encoded, or empty */
};

struct model_keyed_row {
    struct base_slice ckey, row;
};

/* Consecutive rows of a partition in columnar form: the rows [begin, end) of a block
 * (model/columnar/columnar.h). A reversed source yields them from the last to the first. Each is a
 * live row whose cells hold exactly the values that the merge would have returned. Its dead cells
 * have not been purged. */
struct model_batch {
    const struct model_columnar *block;
    uint32_t begin, end;
    /* If `block` is NULL, the batch is rows[0, end), which are simple (model/row/simple.h) and in
     * reading order. They are no more than a block can have. */
    const struct model_keyed_row *rows;
    bool is_interrupted; /* a hint that the next item cannot be in a batch */
    uint32_t rest;       /* rows of the block that its source has directly after the batch */
};
/* Describes the `rest` of the last batch, if no value in its block passes one of the reader's
 * filters. A merged cell is one of its versions, so such a row can pass only if another version of
 * it does. The column must not be a counter or have several cells.
 *
 * If `block` is NULL, `count` and `last_ckey` are unused. The source then tests the encoded rows
 * that come next, which have no other versions, and returns those that fail. */
struct model_rejected_rows {
    const struct model_columnar *block;
    uint32_t count;
    struct base_slice last_ckey; /* in reading order */
    uint32_t column;
    int (*test)(const void *ctx, struct base_slice value, bool *holds); /* null never passes */
    const void *ctx;
};
/* What a batch must satisfy. Each layer between the consumer and a block may tighten the limits. */
struct model_batch_limits {
    struct base_slice ckey; /* all rows precede this in reading order; empty for no limit */
    int64_t deleted_ts;     /* all timestamps are greater; MODEL_TS_NONE for no limit */
    const struct model_purge *purge; /* removes no value; or NULL */
    uint64_t rows_max;
    bool excludes_tombstones; /* no cell is dead, because the reader counts such cells */
    bool is_large;            /* the batch has at least a sixteenth of its block's rows */
    bool is_whole;            /* its whole block is live; only the source of a page obeys this */
    bool accepts_rows;        /* the batch need not have a block */
    /* Inverts the request: `deleted_ts` and `purge` leave nothing live of any row of the batch.
     * Only the merge asks for such rows, in order to skip them. */
    bool wants_dead;
    /* If not NULL, the reader discards the batch, which has some of these rows in any state. The
     * source may also consume other rows that fail the filter. */
    const struct model_rejected_rows *rejected;
};

struct model_source {
    const struct model_source_ops *ops;
};
struct model_source_ops {
    /* Skips the rest of the current partition and advances to the next one that has data in the
     * range. `out->pkey` is empty at the end. */
    int (*partition)(struct model_source *src, struct model_partition *out, struct base_err *err);
    /* Returns the next item of the current partition, or END after the last. */
    int (*next)(struct model_source *src, struct model_item *out, struct base_err *err);
    /* Releases all resources, including the struct if the source allocated it. */
    void (*close)(struct model_source *src);
    /* Consumes some of the rows that next() would return now, and returns them as a batch, which is
     * valid as long as an item would be. The source may return an empty batch at any time, and then
     * consumes nothing. NULL if the source has no batches. */
    int (*batch)(struct model_source *src, const struct model_batch_limits *limits,
                 struct model_batch *out, struct base_err *err);
    /* May be called after next() has returned a row that a deletion with the timestamp `deleted_ts`
     * covers up to `position`, or to the end of the partition if that is empty. Returns true if
     * the source has only older data, and so continues there as if its slice began there. It
     * borrows `position` until the next item. NULL if the source cannot skip. */
    bool (*skip_covered)(struct model_source *src, int64_t deleted_ts, struct base_slice position);
    /* The next two operations may be NULL. They are only for the reads that model/row/span.h names,
     * and leave the source between partitions.
     *
     * After next() has returned END, gather() consumes any number of whole partitions without
     * static rows or markers, and appends their entries to `list` within its limits. */
    int (*gather)(struct model_source *src, struct model_entries *list, struct base_err *err);
    /* Skips the rest of the current partition and returns some of the following ones, or refuses.
     * `rows_max` is 1 to MODEL_SPAN_ROWS_MAX. The span is valid until the next call. */
    int (*span)(struct model_source *src, uint32_t rows_max, struct model_span *out,
                struct base_err *err);
};
/* Closes a source. Accepts NULL. */
static inline void model_source_close(struct model_source *src)
{
    if (src)
        src->ops->close(src);
}
/* Closes each of `count` sources. */
void model_sources_close(struct model_source *const *sources, size_t count);

/* Slices of a partition. */

/* A clustering range with inclusive bounds, which are encoded positions. For a single row, both are
 * its AT key. An empty bound is unlimited. */
struct model_range {
    struct base_slice lo, hi;
};
/* Ascending ranges that neither overlap nor touch; otherwise a deletion that spans two would close
 * and reopen at the same position. A count of 0 selects only the static row. One range with empty
 * bounds selects the whole partition. */
struct model_slices {
    const struct model_range *ranges;
    size_t count;
};
extern const struct model_slices model_slices_all;
/* Returns true if one of the ranges contains the clustering key. */
bool model_slices_contain(const struct model_slices *slices, struct base_slice ckey);
/* Compares two struct model_range by their lower bounds, for qsort(). */
int model_compare_ranges(const void *a, const void *b);

/* Merge. */

/* Counts the tombstones that a read has passed over. Rows count as described at
 * model_purge.tombstone_count, and each bound of a range deletion counts as one. */
struct model_tombstone_counter {
    uint64_t count;
    uint64_t max; /* the read fails with LIMIT as soon as `count` exceeds this */
    /* Tombstones with an earlier local deletion time, in seconds, are not counted. */
    int64_t counts_from_s;
    /* If not NULL, it is called for each dead row that the merge drops, whether it counts or not.
     * It is also called, with an empty `ckey`, for each partition deletion and each bound of a
     * range deletion. The keys are valid during the call. If it returns true, the read ends there
     * with LIMIT. */
    bool (*stops_at)(struct model_tombstone_counter *counter, struct base_slice pkey,
                     struct base_slice ckey);
};

/* What a merge has left out of its output. */
struct model_dropped {
    uint64_t count;       /* rows that are not live, and bounds of range deletions */
    bool depends_on_time; /* a row was met that may have had more live data at an earlier time */
};

/* The dead data that a merge has met, whether or not it keeps tombstones. The counts omit the dead
 * cells of live rows in batches and spans, which the merge does not examine. */
struct model_dead_counts {
    uint64_t tombstones; /* as in struct model_tombstone_counter */
    uint64_t rows;       /* that were returned although they are not live */
};

struct model_merge_options {
    bool reversed;
    struct model_dropped *dropped;  /* updated by the merge; may be NULL */
    struct model_dead_counts *dead; /* updated by the merge; may be NULL */
    /* Parameters for expiry and tombstone purging (model_row_purge()). */
    struct model_purge purge;
    bool keep_tombstones; /* output markers and deletions, for compaction and replica reads */
    /* Also return partitions and rows of which nothing remains, the latter with an empty `row`. The
     * consumer thus keeps control while much data is purged. Without `keep_tombstones`, dropped
     * markers are returned too, without their deletions. */
    bool keep_empty;
    /* Optional callback with which compaction supplies purge.purgeable_ts per partition. It is
     * called at most once per partition, and only when the value is needed. */
    int64_t (*purgeable_ts)(void *ctx, struct base_slice pkey);
    void *ctx;
    /* Counts the tombstones that are dropped because `keep_tombstones` is false. May be NULL. */
    struct model_tombstone_counter *tombstones;
    /* Unless this is 0, the merge fails with BUSY when it has taken about so many rows, markers or
     * dead batches from its inputs. */
    uint32_t steps_left;
};

/* Creates a source that merges `n` sources (`n` may be 0). Takes ownership of them: they are closed
 * with the merge, or immediately if this call fails.
 *
 * Rows with equal ckeys are reconciled under the merged deletions (model_row_merge()) and then
 * purged according to options->purge, whose `live_only` is ignored in favor of `keep_tombstones`.
 * Rows that become empty are skipped, redundant markers and deletions are dropped, and the output
 * is normalized. Reading fails with CORRUPT if a source has inconsistent markers or leaves a range
 * deletion open at the end of a partition.
 *
 * Without `keep_tombstones`, the output has only live rows, and no markers or deletions. A
 * partition with no live data still appears, with zero rows, so the consumer must count. With
 * `keep_tombstones`, empty partitions are skipped.
 *
 * A row from a single source is returned without copying if no deletion affects it and it has no
 * dead or expiring cells. */
BASE_MUST int model_merge_open(struct model_source *const *sources, size_t n,
                               const struct model_merge_options *options, struct model_source **out,
                               struct base_err *err);
/* Closes the sources of `merge` and reuses it for new ones, as model_merge_open() does. Allocates
 * only if its arrays must grow. */
BASE_MUST int model_merge_reopen(struct model_source *merge, struct model_source *const *sources,
                                 size_t n, const struct model_merge_options *options,
                                 struct base_err *err);

/* A range tombstone over [lo, hi]. Memtables and transactions convert sets of these to markers with
 * model_markers_normalize(). */
struct model_range_deletion {
    struct base_slice lo, hi; /* positions, never AT */
    struct model_deletion deletion;
};
struct model_marker {
    struct base_slice ckey;
    struct model_deletion before, after;
};
/* Converts `n` range deletions, in any order, to sorted and normalized markers. `*out` is allocated
 * in `arena` and borrows its ckeys from the input. Empty ranges (lo >= hi) are skipped. Fails with
 * NOMEM. */
BASE_MUST int model_markers_normalize(struct base_arena *arena,
                                      const struct model_range_deletion *ranges, size_t n,
                                      struct model_marker **out, size_t *out_count);

#endif
