/* Private declarations of `ringlet copy`.
 *
 * Copied cells keep their write times. A row's "floor" is the latest write time at which target
 * data still yields to the source: the microsecond before this run started, or the timestamp with
 * which this run last wrote the row, if that is later. Target data above the floor was written by
 * another client. README.md explains the timestamp rules. */
#ifndef CLI_COPY_COPY_PRIVATE_H
#define CLI_COPY_COPY_PRIVATE_H

#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>

#include "model/row/row.h"
#include "model/schema/schema.h"

struct model_live_row;
struct model_read;
struct node;
struct node_read;
struct node_session;

/* The source or the target of the copy: an open cluster or data directory. */
struct cli_side {
    const char *name; /* the URL or path on the command line */
    struct node *node;
    struct node_session *session; /* for the main thread only */
};

/* The names to copy, each KEYSPACE or KEYSPACE.TABLE. An empty list selects all keyspaces except
 * the system keyspaces. */
struct cli_names {
    char *const *items;
    size_t count;
};

/* Schema (schema.c).
 *
 * Returns true if `names` selects the table. Materialized views are never selected, because the
 * target rebuilds their rows from the base table. */
bool cli_copy_is_table_selected(const struct cli_names *names, const struct model_table *table);
/* Creates the selected keyspaces, types and tables that the target lacks. Returns NOTFOUND if a
 * name does not exist at the source. */
BASE_MUST int cli_copy_schema(const struct cli_side *from, const struct cli_side *to,
                              const struct cli_names *names, struct base_err *err);
/* Creates the indexes and materialized views of `table` that the target lacks. One that cannot be
 * created is reported on stderr and skipped. */
void cli_copy_indexes(const struct cli_side *to, const struct model_table *table);
/* Finds the table in `schema` that has the same name as `table`. Returns EXISTS if it is missing or
 * has different columns. */
BASE_MUST int cli_copy_find_target_table(const struct model_schema *schema,
                                         const struct model_table *table,
                                         const struct model_table **out, struct base_err *err);
/* Prints a warning if SQL sees the columns of the two tables in different orders. */
void cli_copy_check_column_order(const struct cli_side *to, const struct model_table *source,
                                 const struct model_table *target);
/* Stores the SQL definition of `source` with a target that has none. Prints a warning if the target
 * cannot store it or has another. */
void cli_copy_definition(const struct cli_side *to, const struct model_table *source,
                         const struct model_table *target);
/* Prints a warning if `target` has a table that may belong to the same SQL name as `source`. */
void cli_copy_check_namesakes(const struct model_schema *target, const struct model_table *source);
/* Prints a warning if the two tables have different default TTLs. */
void cli_copy_check_default_ttl(const struct cli_side *to, const struct model_table *source,
                                const struct model_table *target);

/* CQL conveys an expiry as the remaining TTL in whole seconds, so a copy can expire later than its
 * original by the rounding and the latency. Expiries within this many seconds count as equal. */
#define CLI_COPY_EXPIRY_SLACK_S 10

/* The ways in which a row could not be copied or compared exactly. */
enum cli_copy_caveat {
    CLI_CAVEAT_SOURCE_ELEMENTS,   /* the source does not report the times of its elements */
    CLI_CAVEAT_TARGET_ELEMENTS,   /* the target does not report them */
    CLI_CAVEAT_KEY_ONLY,          /* unknown row marker and no cells: copied as permanent */
    CLI_CAVEAT_ALL_EXPIRE,        /* unknown row marker, assumed to expire with the last cell */
    CLI_CAVEAT_MARKER_ASSUMED,    /* unknown row marker, assumed to exist and to be permanent */
    CLI_CAVEAT_TARGET_MARKER,     /* the marker decides the row's life, but cannot be read back */
    CLI_CAVEAT_LATER_WRITE_TIMES, /* equal values, but the target has later write times */
    CLI_CAVEAT_COMMIT_TIMES,      /* the target has replaced the write times by its own */
    CLI_CAVEAT_COUNT
};

/* Row conversion (row.c). */
struct cli_column_pair { /* a non-key column and its ids at the source and the target */
    const struct model_type *type;
    uint32_t from, to;
    bool is_multicell;
    bool is_list; /* a multi-cell list */
};
struct cli_cell_span { /* the cells of one column in the current row, starting at `at` */
    struct model_cells at;
    uint32_t count;
    int64_t oldest, newest; /* write times; MODEL_TS_UNKNOWN if not reported */
};
/* The state of converting rows of the source table to mutations of the target table `to`. */
struct cli_row_copy {
    const struct model_table *to;
    int64_t now_us;
    struct cli_column_pair *pairs; /* sorted by `to` */
    size_t pair_count;
    /* The cells of each column in the source's and the target's row, indexed by that side's column
     * id. */
    struct cli_cell_span *spans, *target_spans;
    uint32_t span_count, target_span_count;
    bool has_counters;
    struct base_buf row, scratch; /* `row` holds the row being built. */
    int64_t written_us;           /* the latest write time in the last row appended */
    int64_t default_us;           /* the write time for cells of the current row that have none */
    int64_t list_ticks;   /* the position of the last list element written (model_list_position) */
    uint8_t list_node[8]; /* random node bytes for the timeuuid paths of new list elements */
    uint64_t caveats[CLI_CAVEAT_COUNT]; /* numbers of affected rows */
};
/* Prepares the conversion of rows of `from` to rows of `to`. The tables must have the same column
 * names. Call cli_row_copy_fini() afterwards, even if this returns NOMEM. */
BASE_MUST int cli_row_copy_init(struct cli_row_copy *copy, const struct model_table *from,
                                const struct model_table *to, int64_t now_us, struct base_err *err);
void cli_row_copy_fini(struct cli_row_copy *copy);
/* The existing row at the target and the rules for overwriting it (see README.md). */
struct cli_row_overwrite {
    struct base_slice row;  /* the target's row; may be empty */
    int64_t floor;          /* target data up to this write time yields to the source */
    bool raises_timestamps; /* write source cells that are not above the floor at floor + 1 */
    bool deletes;           /* delete the cells that only the target has */
    int64_t now_s;          /* a time after both rows were read */
    bool kept;              /* out: the target has a newer write of its own, which stays */
    bool has_later_time;    /* out: an equal cell has a later write time at the target, and stays */
};
/* Appends a mutation to `out` that writes the source's `row`, or the static row if `ckey` is empty.
 * If `overwrite` is not NULL, the mutation contains only the differences. Sets *put to false if
 * there is nothing to write. Returns CORRUPT if a row cannot be decoded. */
BASE_MUST int cli_row_copy_put(struct cli_row_copy *copy, struct base_slice pkey,
                               struct base_slice ckey, struct base_slice row,
                               struct cli_row_overwrite *overwrite, struct base_buf *out, bool *put,
                               struct base_err *err);
/* Appends a deletion at the floor for a row that only the target has. Appends nothing and sets *put
 * to false if the row is about to expire or was written entirely after the floor. */
BASE_MUST int cli_row_copy_delete(struct cli_row_copy *copy, struct base_slice pkey,
                                  struct base_slice ckey, struct cli_row_overwrite *overwrite,
                                  struct base_buf *out, bool *put, struct base_err *err);
/* Adds a checksum of the row's key and values to *sum. Write times are ignored, so rows with equal
 * values have equal checksums on both sides. `statics` includes the static columns. */
BASE_MUST int cli_row_add_checksum(const struct model_table *table,
                                   const struct model_live_row *live, bool statics,
                                   struct base_buf *scratch, uint64_t *sum, struct base_err *err);

/* Cells of one column (column.c). */
/* Returns true if `source` must be written. `target` is the cell with the same path, or NULL.
 * Sets over->kept or over->retimed if a difference remains. */
bool cli_cell_needs_write(const struct model_cell *source, const struct model_cell *target,
                          struct cli_row_overwrite *overwrite);
/* Returns true if `target`, which the source lacks, must be deleted. May set over->kept. */
bool cli_cell_needs_delete(const struct model_cell *target, struct cli_row_overwrite *overwrite);
/* Returns the timestamp for the copy of a cell that was written at `ts`. `overwrite` may be
 * NULL. */
int64_t cli_row_write_time(const struct cli_row_copy *copy,
                           const struct cli_row_overwrite *overwrite, int64_t ts);
/* Appends the cells and tombstones that make the target's column equal to the source's, as
 * copy->spans and copy->there describe them. The column must not be a counter. Can fail with
 * CORRUPT, NOMEM or LIMIT. */
BASE_MUST int cli_column_copy(struct cli_row_copy *copy, const struct cli_column_pair *pair,
                              struct cli_row_overwrite *overwrite, struct model_row_builder *out);

/* The set of rows that this run wrote to the target with a timestamp at or after its start, and the
 * latest such timestamp of each (written.c). An entry takes 16 bytes. Thread-safe. */
struct cli_written;
/* Creates an empty set for a run that started at `began_us`. Free it with cli_written_free(). */
BASE_MUST int cli_written_new(int64_t began_us, struct cli_written **out, struct base_err *err);
void cli_written_free(struct cli_written *written);
/* Returns the row's floor: the latest timestamp recorded for it, or else the microsecond before the
 * run started. Target data up to the floor yields to the source. An empty `ckey` denotes the static
 * row. */
int64_t cli_written_floor(struct cli_written *written, const struct model_table *table,
                          struct base_slice pkey, struct base_slice ckey);
/* Records that the row is written with timestamp `ts`, unless `ts` precedes the run. Call this
 * before sending the write. Can fail with LIMIT or NOMEM. */
BASE_MUST int cli_written_record(struct cli_written *written, const struct model_table *table,
                                 struct base_slice pkey, struct base_slice ckey, int64_t ts,
                                 struct base_err *err);
/* Records that the row was found different, and returns in *repeated whether it had been recorded
 * before. `attempts` must be a separate set that is used only for this function. Can fail with
 * LIMIT or NOMEM. */
BASE_MUST int cli_written_add_attempt(struct cli_written *attempts, const struct model_table *table,
                                      struct base_slice pkey, struct base_slice ckey,
                                      bool *repeated, struct base_err *err);

/* Parallel copy of one table, split into token ranges called parts (parts.c). */
enum { CLI_COPY_PARTS = 128, CLI_COPY_JOBS_MAX = 64 };
enum cli_copy_mode {
    CLI_COPY_ROWS,        /* write every row of the source */
    CLI_COPY_DIFFERENCES, /* read both sides, write what differs */
    CLI_COPY_CHECK,       /* read both sides, write nothing */
};
/* The options and the progress of copying one table, shared by the worker threads. */
struct cli_table_copy {
    const struct cli_side *from, *to;
    const struct model_table *source, *target;
    const char *name; /* KEYSPACE.TABLE */
    unsigned jobs;    /* number of worker threads */
    int consistency;
    bool accepts_future; /* --keep-timestamps */
    int64_t now_us;      /* when work on this table started */
    enum cli_copy_mode work;
    bool done[CLI_COPY_PARTS]; /* parts to skip because an earlier run completed them */
    FILE *state;               /* receives a line for each completed part; may be NULL */
    _Atomic uint64_t rows;     /* source rows read */
    /* The numbers of parts that are complete, and of parts in which a row differed. */
    atomic_uint parts_done, different;
    _Atomic uint64_t caveats[CLI_CAVEAT_COUNT]; /* affected rows in the latest cli_copy_parts() */
    /* Rows that CLI_COPY_CHECK found different in their values, or only in write times and TTLs. */
    _Atomic uint64_t value_mismatches, time_mismatches;
    /* State of CLI_COPY_DIFFERENCES. */
    struct cli_written *written;
    int64_t began_us; /* start of the run */
    bool deletes;     /* delete data that only the target has */
    /* The rows that earlier passes found different. If such a row differs again, it is written with
     * timestamps above its floor. NULL if timestamps are never raised. */
    struct cli_written *attempts;
    /* The numbers of rows that were written, that were deleted, and that keep a newer write of the
     * target. */
    _Atomic uint64_t changed, deleted, kept;
    _Atomic uint64_t first_attempts; /* changed rows whose timestamps were not raised */
    _Atomic uint64_t sum;            /* checksum of the rows that differed */
};
/* Performs copy->work on every part that is not marked done, using copy->jobs threads, and waits
 * for them. Returns the first error of any thread, or INTERRUPTED after a signal. */
BASE_MUST int cli_copy_parts(struct cli_table_copy *copy, struct base_err *err);
extern volatile sig_atomic_t cli_copy_interrupted;
/* Returns that flag, as a callback for node_session_on_interrupt(). `ctx` is unused. */
bool cli_copy_is_interrupted(void *ctx);

/* The state of one worker thread. */
struct cli_copy_worker {
    struct cli_table_copy *copy;
    struct node_session *from, *to;
    struct node_read *read_from, *read_to;
    struct cli_row_copy row;
    struct base_buf mutations, scratch;
    size_t count;        /* number of buffered mutations */
    uint64_t different;  /* rows that differed, over all parts */
    int64_t accepted_us; /* write times up to this one need no comparison with the clock */
};
/* Counts a mutation that the caller appended to w->mutations, and writes the buffer to the target
 * if it is full. Returns INVALID if w->row is so far ahead of the target's clock that later writes
 * would have no effect. */
BASE_MUST int cli_copy_count_mutation(struct cli_copy_worker *w, struct base_err *err);

/* Compares the token range that the reads `from` and `to` select, and queues mutations for the
 * differences. With CLI_COPY_CHECK it only counts them (difference.c). */
BASE_MUST int cli_copy_differences(struct cli_copy_worker *w, const struct model_read *from,
                                   const struct model_read *to, struct base_err *err);

#endif
