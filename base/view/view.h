/* Materialized views: what a write to a table, or a row that is there, is in the table's views
 * (docs/decisions/0035). Pure functions of rows: who has the old row at hand asks them, and writes
 * what they say as any other mutation.
 *
 * A row of a view whose key has a column that is none of the table's key lives by its place
 * (BASE_COLUMN_PLACE), a cell that has that column's time. Rows of other views are their table's,
 * under another key; of columns that the view does not show they have the cells without values, for
 * a row may live by them alone. */
#ifndef BASE_VIEW_VIEW_H
#define BASE_VIEW_VIEW_H

#include "base/row/merge.h"

struct base_arena;
struct base_read;
struct base_schema;
struct base_table;

/* What a group of mutations has of one partition of a table with views. */
struct base_view_partition {
    struct base_view_partition *next;
    const struct base_table *table; /* the snapshot's */
    struct base_slice pkey;         /* in the group */
    struct base_buf mutations;      /* in the arena */
    size_t slot;                    /* of BASE_VIEW_SLOTS, by its key */
    struct base_view_partition *next_in_slot;
};
#define BASE_VIEW_SLOTS 256u
/* All of them, in the group's order; NULL: none. NOMEM; what is damaged ends it. */
BASE_MUST int base_view_partitions(const struct base_schema *schema, struct base_slice group,
                                   struct base_arena *arena, struct base_view_partition **out);

/* Sets the table, partition, slices and time of `cmd` to the read that must precede the
 * partition's mutations. The slices are allocated in the arena. Returns CORRUPT or NOMEM on
 * failure.
 *
 * The time is 0, so that the read returns expired cells as they are stored. The store merges cells
 * before it applies expiry; if the read turned an expired cell into a tombstone first, the views
 * would resolve a tie on the timestamp differently from their base table. */
BASE_MUST int base_view_prepare_read(struct base_arena *arena,
                                     const struct base_view_partition *partition,
                                     struct base_read *cmd);

struct base_view_writer {
    const struct base_table *table; /* of a snapshot */
    const struct base_table *only;  /* one of its views; NULL: all */
    int64_t now_s;
    struct base_buf *out; /* mutations of views are appended */
    size_t count;         /* of them */
};
/* What `mutations`, of one partition, change in the views. `before` is the result of the read from
 * base_view_prepare_read, made before they are applied, in ascending order, with tombstones.
 * CORRUPT, NOMEM, LIMIT past out's own. */
BASE_MUST int base_view_update(struct base_view_writer *w, struct base_slice mutations,
                               struct base_source *before, struct base_err *err);
/* What a row that is there is in the views. covering: the deletion at its place, or none. */
BASE_MUST int base_view_put_row(struct base_view_writer *w, struct base_slice pkey,
                                struct base_slice ckey, struct base_slice row,
                                struct base_deletion covering, struct base_err *err);

/* Going through a table's rows for a view that is new, a piece at a time. Nothing of it is kept
 * between the reads: they may be days apart. */
struct base_view_scan {
    /* The last row that was seen; no ckey: its partition is through. */
    struct base_buf pkey, ckey;
    struct base_buf start; /* of the read at hand, and … */
    struct base_range rest;
    uint64_t rows; /* seen in all */
};
/* Zero at first. */
void base_view_scan_fini(struct base_view_scan *scan);
/* What to read next, of tokens (after, upto]: into cmd, which has the table's id; borrowed from
 * the scan until the next call. The time is set as by base_view_prepare_read. NOMEM. */
BASE_MUST int base_view_scan_next(struct base_view_scan *scan, int64_t after, int64_t upto,
                                  struct base_read *cmd);
/* Rows of that read, with tombstones, until `out` has so many bytes or the source is through. *end:
 * all tokens are. */
BASE_MUST int base_view_scan_rows(struct base_view_scan *scan, struct base_view_writer *w,
                                  struct base_source *source, size_t size_bytes, bool *end,
                                  struct base_err *err);

/* Checking a view against its base table (docs/decisions/0052). */

/* A row of a view or of its base table. All three parts are encoded and borrowed. */
struct base_view_row {
    struct base_slice pkey, ckey, row;
};
/* Sets the keys of *out to those of the row in `table` that `row` of `view` is derived from. They
 * are allocated in the arena, and out->row is empty. Returns CORRUPT or NOMEM on failure. */
BASE_MUST int base_view_find_base_key(const struct base_table *table, const struct base_table *view,
                                      const struct base_view_row *row, struct base_arena *arena,
                                      struct base_view_row *out, struct base_err *err);

struct base_view_check {
    struct base_view_writer writer; /* `only` is the view; receives the deletions */
    /* Also delete data that the base table has neither got nor superseded. If the write of that
     * data still reaches the base table later, the view will not show it. */
    bool deletes_lost;
    uint64_t ahead_count; /* rows whose base row has only an older version of their data */
};
/* Appends a mutation that deletes the parts of `found` that its base row does not have, if there
 * are any. `found` is the live part of a view row. `base` is the base row with its tombstones
 * (base->row may be empty), and `covering` is the partition or range deletion over it. Both rows
 * must have been read at the same `now_s`, and the base row after the view row. Returns CORRUPT,
 * NOMEM or LIMIT on failure. */
BASE_MUST int base_view_check_row(struct base_view_check *check, const struct base_view_row *found,
                                  const struct base_view_row *base, struct base_deletion covering,
                                  struct base_err *err);

#endif
