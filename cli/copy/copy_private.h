/* What the files of this room share. */
#ifndef CLI_COPY_COPY_PRIVATE_H
#define CLI_COPY_COPY_PRIVATE_H

#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>

#include "base/row/row.h"
#include "base/schema/schema.h"

struct base_live_row;
struct base_read;
struct node;
struct node_read;
struct node_session;

/* A cluster or a directory, open. */
struct cli_side {
    const char *name; /* as the user wrote it */
    struct node *node;
    struct node_session *session; /* the main thread's */
};

/* What is to be copied: KEYSPACE or KEYSPACE.TABLE; none: all but the system's. */
struct cli_names {
    char *const *items;
    size_t count;
};

/* schema.c */
bool cli_copy_wants_table(const struct cli_names *names, const struct base_table *table);
/* Keyspaces, types and tables, made where they are not there yet. NOTFOUND: a name that is none. */
BASE_MUST int cli_copy_schema(const struct cli_side *from, const struct cli_side *to,
                              const struct cli_names *names, struct base_err *err);
/* One that cannot be made there is told, and left out. */
void cli_copy_indexes(const struct cli_side *to, const struct base_table *table);
/* The table's counterpart. EXISTS: it has other columns. */
BASE_MUST int cli_copy_target(const struct base_schema *schema, const struct base_table *table,
                              const struct base_table **out, struct base_err *err);
/* Prints a warning if SQL sees the columns of the two tables in different orders. */
void cli_copy_check_column_order(const struct cli_side *to, const struct base_table *source,
                                 const struct base_table *target);

/* CQL conveys an expiry as the remaining TTL in whole seconds, so a copy can expire later than its
 * original by the rounding and the latency. Expiries within this many seconds count as equal. */
#define CLI_COPY_EXPIRY_SLACK_S 10

/* The ways in which a row could not be copied or compared exactly. */
enum cli_copy_caveat {
    CLI_CAVEAT_SOURCE_ELEMENTS, /* the source does not report the times of its elements */
    CLI_CAVEAT_TARGET_ELEMENTS, /* the target does not report them */
    CLI_CAVEAT_KEY_ONLY,        /* unknown row marker and no cells: copied as permanent */
    CLI_CAVEAT_ALL_EXPIRE,      /* unknown row marker, assumed to expire with the last cell */
    CLI_CAVEAT_MARKER_ASSUMED,  /* unknown row marker, assumed to exist and to be permanent */
    CLI_CAVEAT_TARGET_MARKER,   /* the marker decides the row's life, but cannot be read back */
    CLI_CAVEAT_RETIMED,         /* equal values, but the target has later write times */
    CLI_CAVEAT_COUNT
};

/* row.c: rows of one table as those of another. */
struct cli_row_pair { /* a column */
    const struct base_type *type;
    uint32_t from, to;
    bool is_multicell;
    bool is_list; /* a multi-cell list */
};
struct cli_row_span { /* a column's cells in a row at hand */
    struct base_cells at;
    uint32_t count;
    int64_t oldest, newest; /* times; BASE_TS_UNKNOWN: not told */
};
struct cli_row_copy {
    const struct base_table *to;
    int64_t now_us;
    struct cli_row_pair *pairs; /* ascending by `to` */
    size_t pair_count;
    struct cli_row_span *spans, *there; /* by the source's column id, by the target's */
    uint32_t span_count, there_count;
    bool has_counters;
    struct base_buf row, scratch;
    int64_t written_us; /* the newest time in what was put last */
    int64_t default_us; /* the write time for cells of the current row that have none */
    int64_t list_ticks; /* the position of the last list element written (base_list_place) */
    uint8_t list_node[8];
    uint64_t caveats[CLI_CAVEAT_COUNT]; /* rows */
};
BASE_MUST int cli_row_copy_init(struct cli_row_copy *copy, const struct base_table *from,
                                const struct base_table *to, int64_t now_us, struct base_err *err);
void cli_row_copy_fini(struct cli_row_copy *copy);
/* What a row is written over (README.md: times). */
struct cli_row_over {
    struct base_slice row; /* that of the target; may be empty */
    int64_t floor;         /* what is there up to this time gives way */
    bool raises;           /* … also to what is older: then that gets the time after it */
    bool deletes;          /* delete the cells that only the target has */
    int64_t now_s;         /* a time after both rows were read */
    bool kept;             /* out: something was written there since, and stays */
    bool retimed;          /* out: an equal cell has a later write time at the target, and stays */
};
/* Append a row, or (ckey empty) the partition's static row, as a mutation. With `over` only what
 * differs, perhaps nothing: then *put is false. */
BASE_MUST int cli_row_copy_put(struct cli_row_copy *copy, struct base_slice pkey,
                               struct base_slice ckey, struct base_slice row,
                               struct cli_row_over *over, struct base_buf *out, bool *put,
                               struct base_err *err);
/* Append the deletion of a row that only the target has, if it gives way. */
BASE_MUST int cli_row_copy_delete(struct cli_row_copy *copy, struct base_slice pkey,
                                  struct base_slice ckey, struct cli_row_over *over,
                                  struct base_buf *out, bool *put, struct base_err *err);
/* What the row's values come to, times aside: equal on both sides if they are. `statics`: with
 * those of its partition. */
BASE_MUST int cli_row_sum(const struct base_table *table, const struct base_live_row *live,
                          bool statics, struct base_buf *scratch, uint64_t *sum,
                          struct base_err *err);

/* column.c: the cells of one column. */
/* Returns true if `source` must be written. `target` is the cell with the same path, or NULL.
 * Sets over->kept or over->retimed if a difference remains. */
bool cli_cell_needs_write(const struct base_cell *source, const struct base_cell *target,
                          struct cli_row_over *over);
/* Returns true if `target`, which the source lacks, must be deleted. May set over->kept. */
bool cli_cell_needs_delete(const struct base_cell *target, struct cli_row_over *over);
/* Returns the timestamp for the copy of a cell that was written at `ts`. `over` may be NULL. */
int64_t cli_row_write_time(const struct cli_row_copy *copy, const struct cli_row_over *over,
                           int64_t ts);
/* Appends the cells and tombstones that make the target's column equal to the source's, as
 * copy->spans and copy->there describe them. Not for counters. CORRUPT, NOMEM, LIMIT. */
BASE_MUST int cli_column_copy(struct cli_row_copy *copy, const struct cli_row_pair *pair,
                              struct cli_row_over *over, struct base_row_builder *out);

/* written.c: which rows were written to the target with times since the run began, and the newest
 * of these times: 16 bytes a row. Thread-safe. */
struct cli_written;
BASE_MUST int cli_written_new(int64_t began_us, struct cli_written **out, struct base_err *err);
void cli_written_free(struct cli_written *written);
/* Up to when what the target has at this place is not its own; ckey empty: the static row. */
int64_t cli_written_floor(struct cli_written *written, const struct base_table *table,
                          struct base_slice pkey, struct base_slice ckey);
/* Before it is written. LIMIT. */
BASE_MUST int cli_written_note(struct cli_written *written, const struct base_table *table,
                               struct base_slice pkey, struct base_slice ckey, int64_t ts,
                               struct base_err *err);
/* Records that the row was found different, and returns in *repeated whether it had been recorded
 * before. `attempts` is a table of its own that serves no other call. LIMIT, NOMEM. */
BASE_MUST int cli_written_add_attempt(struct cli_written *attempts, const struct base_table *table,
                                      struct base_slice pkey, struct base_slice ckey,
                                      bool *repeated, struct base_err *err);

/* parts.c: a table in parts of the ring, several under way. */
enum { CLI_COPY_PARTS = 128, CLI_COPY_JOBS_MAX = 64 };
enum cli_copy_work {
    CLI_COPY_ROWS,        /* write all that the source has */
    CLI_COPY_DIFFERENCES, /* read both sides, write what differs */
    CLI_COPY_CHECK,       /* read both sides, write nothing */
};
struct cli_table_copy {
    const struct cli_side *from, *to;
    const struct base_table *source, *target;
    const char *name;
    unsigned jobs;
    int consistency;
    int64_t now_us;
    enum cli_copy_work work;
    bool done[CLI_COPY_PARTS]; /* by an earlier run, or now */
    FILE *state;               /* gets a line for each part that is done; may be NULL */
    _Atomic uint64_t rows;
    atomic_uint parts, different;
    _Atomic uint64_t caveats[CLI_CAVEAT_COUNT]; /* rows, in the latest cli_copy_parts */
    /* Rows that CHECK found different: in their values, or only in write times and TTLs. */
    _Atomic uint64_t other_values, other_times;
    /* of DIFFERENCES: */
    struct cli_written *written;
    int64_t began_us;                        /* the run */
    bool deletes;                            /* what only the target has */
    struct cli_written *attempts;            /* NULL: never raise a timestamp */
    _Atomic uint64_t changed, deleted, kept; /* rows */
    _Atomic uint64_t first_attempts;         /* changed rows that were not raised */
    _Atomic uint64_t sum;                    /* of the rows that differed */
};
BASE_MUST int cli_copy_parts(struct cli_table_copy *copy, struct base_err *err);
extern volatile sig_atomic_t cli_copy_interrupted;

/* A thread's means. */
struct cli_copy_worker {
    struct cli_table_copy *copy;
    struct node_session *from, *to;
    struct node_read *read_from, *read_to;
    struct cli_row_copy row;
    struct base_buf mutations, scratch;
    size_t count;       /* of mutations */
    uint64_t different; /* rows, of all parts */
};
/* One more mutation is in w->mutations: they are sent when enough have gathered. */
BASE_MUST int cli_copy_added(struct cli_copy_worker *w, struct base_err *err);

/* difference.c: between two tokens. */
BASE_MUST int cli_copy_differences(struct cli_copy_worker *w, const struct base_read *from,
                                   const struct base_read *to, struct base_err *err);

#endif
