/* Materialized view updates (docs/design/views.md). These pure functions compute view mutations
 * from a write to a base table or from an existing base row. The caller supplies the old rows and
 * applies the resulting mutations like any others.
 *
 * If a view's primary key includes a column outside the base table's primary key (the "moving
 * column"), a view row's liveness is determined by its view liveness cell
 * (MODEL_COLUMN_VIEW_LIVENESS), which has that column's timestamp. In other views, a row is the
 * base row under a different key. It has valueless cells for the columns that the view does not
 * select, because those alone may keep the row alive. */
#ifndef MODEL_VIEW_VIEW_H
#define MODEL_VIEW_VIEW_H

#include "base/arena.h"
#include "model/row/merge.h"

struct model_read;
struct model_schema;
struct model_table;

/* The mutations of one partition of a table with views, taken from a group (a sequence of encoded
 * mutations that are applied atomically). */
struct model_view_partition {
    struct model_view_partition *next;
    const struct model_table *table;           /* borrowed from the schema snapshot */
    struct base_slice pkey;                    /* borrowed from the group */
    struct base_buf mutations;                 /* allocated in the arena */
    uint64_t hash;                             /* of the table and the key */
    struct model_view_partition *next_in_slot; /* the next partition in the same hash bucket */
};
/* Sets *out to the list of such partitions in `group`, in order of appearance, or to NULL if there
 * are none. Stops at the first corrupt mutation. Returns NOMEM on failure. */
BASE_MUST int model_view_find_partitions(const struct model_schema *schema, struct base_slice group,
                                         struct base_arena *arena,
                                         struct model_view_partition **out);

/* Sets the table, partition, slices and time of `cmd` to the read that must precede the
 * partition's mutations. The slices are allocated in the arena. Returns CORRUPT or NOMEM on
 * failure.
 *
 * The time is 0, so that the read returns expired cells as they are stored. The store merges cells
 * before it applies expiry; if the read turned an expired cell into a tombstone first, the views
 * would resolve a tie on the timestamp differently from their base table. */
BASE_MUST int model_view_prepare_read(struct base_arena *arena,
                                      const struct model_view_partition *partition,
                                      struct model_read *cmd);

/* The position from which the view updates of a partition continue, if they are computed in pieces.
 * `ckey` needs a limit of MODEL_CKEY_LEN_MAX, and the owner initializes and frees both `ckey` and
 * `arena`. */
struct model_view_cursor {
    struct base_buf ckey;    /* the first base row that is unfinished, or empty if there is none */
    size_t view;             /* the index of the first view that lacks the updates of that row */
    struct base_slice start; /* the row at which the current read begins, or empty */
    struct base_arena arena; /* holds `start` and the slices of that read */
};
/* Sets *out to the part of `all`, the slices from model_view_prepare_read(), that the next piece
 * needs, and empties cursor->ckey. *out is valid until the next call. Returns NOMEM on failure. */
BASE_MUST int model_view_resume(struct model_view_cursor *cursor, struct model_slices all,
                                struct model_slices *out);

/* The base table and views for which mutations are generated, and the buffer that receives them. */
struct model_view_writer {
    const struct model_table *table; /* the base table, from a schema snapshot */
    const struct model_table *only;  /* one of its views, or NULL for all */
    int64_t now_s;                   /* current time, for the local deletion time of tombstones */
    struct base_buf *out;            /* view mutations are appended here */
    size_t count;                    /* number of mutations appended */
    /* If not 0, the length of `out` beyond which a further base row is refused. The mutations for
     * one base row may exceed it, however large that row is. */
    size_t size_max;
    /* If not NULL, model_view_update() does not fail at `size_max`, but records here where it has
     * stopped. Only the mutations of one row in one view may then exceed that limit. */
    struct model_view_cursor *cursor;
};
/* Appends the view mutations that result from `mutations`, which all belong to one partition.
 * `before` is the result of the read from model_view_prepare_read(), executed before they are
 * applied, in ascending order and with tombstones. Returns CORRUPT or NOMEM on failure, or LIMIT if
 * they exceed w->size_max or the limit of w->out.
 *
 * If w->cursor->ckey is not empty on return, the caller empties w->out, calls model_view_resume(),
 * repeats the read and calls this function again. The stored rows must not change meanwhile. */
BASE_MUST int model_view_update(struct model_view_writer *w, struct base_slice mutations,
                                struct model_source *before, struct base_err *err);
/* Appends the view mutations for an existing base row. `covering` is the partition or range
 * deletion over the row, if any. */
BASE_MUST int model_view_put_row(struct model_view_writer *w, struct base_slice pkey,
                                 struct base_slice ckey, struct base_slice row,
                                 struct model_deletion covering, struct base_err *err);

/* The cursor of a view build, which scans the base table in batches. It must be zero-initialized.
 * It holds no storage resources between reads, so they may be days apart. */
struct model_view_scan {
    /* The key of the last row scanned. An empty `ckey` means that the partition is finished. */
    struct base_buf pkey, ckey;
    struct base_buf start;   /* storage for the start key of the current read */
    struct model_range rest; /* the slice that a read uses to finish a partition */
    uint64_t rows;           /* total rows scanned */
};
/* Frees the buffers of a scan. */
void model_view_scan_fini(struct model_view_scan *scan);
/* Fills in `cmd`, whose table id is already set, with the next read of the token range (after,
 * upto]. It borrows from the scan until the next call. The time is set as by
 * model_view_prepare_read(). Returns NOMEM on failure. */
BASE_MUST int model_view_scan_prepare_read(struct model_view_scan *scan, int64_t after,
                                           int64_t upto, struct model_read *cmd);
/* Appends the view mutations for the rows of that read, which must include tombstones. Stops when
 * w->out holds `size_bytes`, at a limit on rows, or when the source is exhausted. Sets *end to
 * whether the whole token range has been scanned. */
BASE_MUST int model_view_scan_rows(struct model_view_scan *scan, struct model_view_writer *w,
                                   struct model_source *source, size_t size_bytes, bool *end,
                                   struct base_err *err);

/* Checking a view against its base table (docs/design/views.md). */

/* A row of a view or of its base table. All three parts are encoded and borrowed. */
struct model_view_row {
    struct base_slice pkey, ckey, row;
};
/* Sets the keys of *out to those of the row in `table` that `row` of `view` is derived from. They
 * are allocated in the arena, and out->row is empty. Returns CORRUPT or NOMEM on failure. */
BASE_MUST int model_view_find_base_key(const struct model_table *table,
                                       const struct model_table *view,
                                       const struct model_view_row *row, struct base_arena *arena,
                                       struct model_view_row *out, struct base_err *err);

/* The options and results of checking the rows of one view. */
struct model_view_check {
    struct model_view_writer writer; /* `only` is the view; receives the deletions */
    /* If false, view data is deleted only if the base table has a newer value or a deletion for it.
     * If true, view data that the base table merely lacks is deleted too. Should a hint or a retry
     * later deliver that write to the base table, the view will not show it. */
    bool deletes_unmatched;
    uint64_t ahead_count; /* rows whose base row has only an older version of their data */
};
/* Appends a mutation that deletes the parts of `found` that its base row does not have, if there
 * are any. `found` is the live part of a view row. `base` is the base row with its tombstones
 * (base->row may be empty), and `covering` is the partition or range deletion over it. Both rows
 * must have been read at the same `now_s`, and the base row after the view row. Returns CORRUPT,
 * NOMEM or LIMIT on failure. */
BASE_MUST int model_view_check_row(struct model_view_check *check,
                                   const struct model_view_row *found,
                                   const struct model_view_row *base,
                                   struct model_deletion covering, struct base_err *err);

#endif
