/* The state that all strategies of a cursor share. Only this directory and vtab/search/ include
 * this header.
 *
 * A part is what one read command covers: a partition, a row, the whole table, or one value of an
 * IN on a column whose index serves only equalities. */
#ifndef VTAB_READ_CURSOR_H
#define VTAB_READ_CURSOR_H

#include "node/session/reuse.h"
#include "vtab/read/read.h"
#include "vtab/sqlite/statement.h"

/* The read of one part. Its memory is reused for later parts. */
struct part_read {
    struct node_read *read;
    struct part_read *next; /* the open part that follows, or NULL */
    /* The remembered result that supplies the rows while `read` is NULL, and otherwise receives
     * them, and its current row. Both may be NULL (lookups.c). */
    struct vtabi_result *result;
    struct vtabi_saved_row *last;
    struct model_read cmd;
    struct model_range row_range; /* ROW_KEYS: the range that selects the row */
    struct model_filter equality; /* INDEX_VALUES: selects one value of c->indexed_list */
    bool is_unread;               /* nothing has been fetched from it yet */
    size_t passed_count;          /* of the slices that vtabi_cursor_note_row() has dealt with */
};

/* A way to produce the rows of a plan. cursor.c has the table of them. A reader takes the rows from
 * the node. The other strategies sort those of a reader, and have only the first two functions. */
struct vtabi_strategy {
    /* Sets c->row to the next row or batch before filtering. Its pkey is empty at the end. */
    int (*fetch)(struct cursor *c, struct base_err *err);
    /* Closes the reads. The next row of a reader is then the first of a new read of c->cmd. */
    void (*stop)(struct cursor *c);
    /* Closes the reads, so that the next row is the first of a new read of the current part. */
    void (*repeat_part)(struct cursor *c);
    /* Sets part->cmd to the command of the part at *position, which begins at 0, and advances
     * *position. Returns false if no part is left. */
    bool (*next_command)(struct cursor *c, size_t *position, struct part_read *part);
};

/* What identifies the plan for which a cursor is prepared. SQLite can give the address of a freed
 * idxStr to another plan only by calling xBestIndex, which changes host->plan_count. */
struct vtabi_preparation {
    const char *idx_str; /* is only compared, because it may have been freed */
    uint64_t plan_count;
    bool is_valid;      /* the plan has been checked against the binding, and `cmd` fits both */
    bool has_safe_text; /* vtabi_check_comparisons() will never refuse its statement */
};

/* How a run reaches the table's rows. command.c sets it. */
struct vtabi_route {
    int consistency;
    sqlite3_value *consistency_value; /* the level that the query specified, for xColumn */
    bool has_snapshot;                /* see NODE_PROTECT_SNAPSHOT */
    bool notes_values;                /* see NODE_PROTECT_VALUES */
    bool is_remote;                   /* another process serves the reads */
};

/* How many rows a run reads at first, and how it continues after them (cursor.c, point 4). */
struct vtabi_limit {
    uint64_t expected_rows;     /* rows SQLite will probably still fetch; UINT64_MAX for all */
    struct base_buf resume_key; /* if not empty, skip rows up to and including this key */
    bool stops_at_minimum;      /* the first value that is not NULL decides the statement */
};

/* The progress of one xFilter call. */
struct vtabi_run {
    uint64_t visited_rows;     /* rows that the current read has yielded, before filtering */
    uint64_t visited_rows_max; /* the scan fails beyond this; UINT64_MAX if there is no bound */
    int64_t now_s;             /* 0 until the clock is first read */
    bool accepts_batches;      /* batches provide all that the statement reads */
    bool tests_rows;           /* the cursor has a filter to evaluate */
    bool uses_lookups;         /* see vtabi_lookups_begin() */
    bool eof;
};

/* What an execution's reads have found, by which part.c detects a TRUNCATE between them. A hit is a
 * read that has yielded a row, and a miss is an empty one. */
struct vtabi_outcomes {
    bool has_any, has_hit;    /* there has been a hit or a miss, and there has been a hit */
    bool is_miss_unconfirmed; /* no miss has been confirmed since the last one occurred */
    uint64_t confirmed_at;    /* when misses were last confirmed (node_get_read_clock()) */
};

/* The state of a statement's execution, from xOpen to xClose. */
struct vtabi_execution {
    uint64_t opened_at; /* host->filter_count at xOpen */
    uint64_t filter_calls;
    int64_t began_us; /* a timestamp from before its first read, if its role is VTABI_DELETED */
    bool is_noted;    /* by node_txn_note_search() */
    struct node_snapshot_hold hold; /* on the session of the cursor's site, if that is set */
    struct node_trail *trail;       /* see node_read_open_with_trail(); may be NULL */
    uint64_t ranked_at; /* when a ranking last finished a read (node_get_read_clock()) */
    /* For the slow-query log: the reads, and the description and ID of the first plan. */
    struct vtabi_usage usage;
    uint64_t outline_id;
    char outline[160];
};

/* The state of the strategies that read one part (partition.c). */
struct vtabi_single {
    struct part_read part;
    size_t position;          /* for next_command() */
    bool has_row;             /* the open part has yielded one */
    struct node_read *pinned; /* the previous lookup's read, which is still open, or NULL */
};

/* How xColumn produces a column of a row that is in no batch (column.c). */
struct vtabi_output {
    int (*decode)(struct cursor *c, sqlite3_context *context, int column);
    uint64_t fetched_row_number; /* of the last row for which a write statement has fetched it */
};

struct cursor {
    /* The table, as this cursor is bound to it. */
    struct vtabi_table *table;
    struct cursor *next_open;      /* in host->cursors */
    struct vtabi_binding *binding; /* NULL before the first xFilter */
    struct vtabi_site *site;       /* counts this cursor in its cursor_count */
    struct vtabi_output *outputs;  /* by declared index; NULL if `binding` is */

    /* The current run. Its two strategies are NULL outside it, and equal unless it sorts rows. */
    const struct vtabi_strategy *strategy, *reader;
    struct part_read *part; /* the first open part, or NULL */
    struct vtabi_run run;
    struct vtabi_route route;
    struct vtabi_limit limit;
    struct vtabi_row row;

    /* The plan, and what the cursor has built from it and from the run's arguments. */
    struct vtabi_preparation prepared;
    struct vtabi_plan plan;
    struct model_read cmd; /* the read command that all parts share */
    /* Whether it finds the rows of an UPDATE or a DELETE (node/conditional/dependencies.h). */
    enum { VTABI_GUARD, VTABI_UPDATED, VTABI_DELETED } role;
    struct vtabi_request request;
    struct vtabi_filters *filters; /* NULL until a plan has some */

    /* What lasts from one run of a statement to the next. */
    struct vtabi_execution execution;
    struct vtabi_outcomes outcomes;
    struct vtabi_lookups *lookups; /* NULL until it is needed */

    /* The states of the strategies. Each pointer is NULL until it is needed. */
    struct vtabi_single single; /* ROW, PARTITION and SCAN */
    struct vtabi_list *list;    /* PARTITIONS, ROW_KEYS and INDEX_VALUES; for sqlite3_free() */
    const struct vtabi_filter *indexed_list; /* INDEX_VALUES: the IN that is read value by value */
    struct vtabi_ranked *ranked;             /* RANKED, and SEARCH in an index */
    struct vtabi_search *search;             /* SEARCH */
};

/* SQLite's reference to a cursor. xClose may pass the cursor on to another handle. */
struct vtabi_handle {
    sqlite3_vtab_cursor base; /* must be first */
    struct cursor *cursor;
};

static inline struct cursor *get_cursor(sqlite3_vtab_cursor *handle)
{
    return ((struct vtabi_handle *)handle)->cursor;
}

static inline struct vtabi_plan_history *get_history(const struct cursor *c)
{
    return vtabi_plan_get_history(c->table->host, &c->plan);
}

/* Returns true if the plan names whole primary keys. */
static inline bool vtabi_cursor_looks_up_rows(const struct cursor *c)
{
    return c->plan.kind == VTABI_PLAN_PARTITION &&
           c->plan.prefix_count == c->binding->table->clustering_count;
}

/* Returns true for a remote read without a LIMIT that is ordered, as for max(), or repeated, as for
 * EXISTS. It fetches a whole page, unless the statement has so far needed only the first row. */
static inline bool vtabi_cursor_may_expect_one_row(const struct cursor *c)
{
    return c->route.is_remote && !c->plan.unique && !c->plan.limit && !c->plan.filter_count &&
           (c->plan.ordered || c->execution.filter_calls > 1) &&
           !get_history(c)->has_read_past_first_row;
}

/* Returns the row limit of the next read. With filters there is none, as they may reject rows. */
static inline uint64_t vtabi_cursor_get_row_limit(const struct cursor *c)
{
    return c->plan.filter_count ? UINT64_MAX : c->limit.expected_rows;
}

/* Sets part->cmd to the command that all parts share. A ranked read sets its own row limit. */
static inline void vtabi_part_init_command(struct cursor *c, struct part_read *part)
{
    if (!c->ranked)
        c->cmd.row_limit = vtabi_cursor_get_row_limit(c);
    part->cmd = c->cmd;
}

/* cursor.c */

/* Ends the current run, and prepares one of the same plan for these arguments without reading.
 * Returns the errors of xFilter for invalid arguments. */
BASE_MUST int vtabi_cursor_prepare(struct cursor *c, int argc, sqlite3_value **argv,
                                   struct base_err *err);

/* command.c: the read command that all parts share. */

/* Sets what depends only on the plan and the binding. */
void vtabi_command_prepare(struct cursor *c);
/* Sets what depends on the transaction, and all that an earlier run may have changed. No part may
 * be open. */
void vtabi_command_reset(struct cursor *c);
/* Sets the run's limit, consistency level, request and filters from xFilter's arguments. Returns
 * INVALID for an unsuitable argument, LIMIT or NOMEM. */
BASE_MUST int vtabi_command_bind(struct cursor *c, int argc, sqlite3_value **argv,
                                 struct base_err *err);

/* part.c: the read of one part. Its functions fail as the session's reads do. */

/* Opens a read like node_read_open(), for vtabi_site_release_read(). *read is NULL on failure. */
BASE_MUST int vtabi_cursor_open_read(struct cursor *c, const struct model_read *cmd,
                                     struct node_read **read, struct base_err *err);
/* Opens the read of part->cmd. After a failure the part is not open. */
BASE_MUST int vtabi_part_open(struct cursor *c, struct part_read *part, struct base_err *err);
/* Calls `open`, which opens parts, and repeats a transactional lookup if that is harmless.
 * `is_first` says that no part of the run has been opened yet. */
BASE_MUST int vtabi_parts_look_up(struct cursor *c, bool is_first,
                                  int (*open)(struct cursor *c, struct base_err *err),
                                  struct base_err *err);
/* Sets c->row to the next row or batch of c->part. It also returns STALE or CONFLICT if the result
 * does not fit the statement's earlier reads. */
BASE_MUST int vtabi_part_fetch(struct cursor *c, struct base_err *err);
/* Ends c->part, and makes the next open part the first. Returns its read, which may be NULL, for
 * the caller to release. */
struct node_read *vtabi_part_end(struct cursor *c);
/* Sets c->row to the end of the rows. Returns STALE if an empty part was due to a TRUNCATE. */
BASE_MUST int vtabi_parts_finish(struct cursor *c, struct base_err *err);

/* partition.c, scan.c, list.c: the functions of struct vtabi_strategy for the readers. */

BASE_MUST int vtabi_single_fetch(struct cursor *c, struct base_err *err);
BASE_MUST int vtabi_single_fetch_row(struct cursor *c, struct base_err *err);
void vtabi_single_stop(struct cursor *c);
/* Opens the part of a new run by moving c->single.pinned, which must be set, to the request's key.
 * Returns false if the run must open its reads as usual. */
BASE_MUST bool vtabi_single_move(struct cursor *c);
/* Releases the read that a run has left for the next one of its plan, if there is one. */
void vtabi_single_unpin(struct cursor *c);
bool vtabi_partition_next_command(struct cursor *c, size_t *position, struct part_read *part);

/* Sets the number of rows that a plan with `needs_filtering` may visit, or returns INVALID if it
 * may not run. */
BASE_MUST int vtabi_scan_check_permitted(struct cursor *c, struct base_err *err);
bool vtabi_scan_next_command(struct cursor *c, size_t *position, struct part_read *part);

BASE_MUST int vtabi_list_fetch(struct cursor *c, struct base_err *err);
BASE_MUST int vtabi_row_keys_fetch(struct cursor *c, struct base_err *err);
void vtabi_list_stop(struct cursor *c);
void vtabi_list_repeat_part(struct cursor *c);
bool vtabi_partitions_next_command(struct cursor *c, size_t *position, struct part_read *part);
bool vtabi_row_keys_next_command(struct cursor *c, size_t *position, struct part_read *part);

/* column.c */

/* Returns the outputs for the table's present binding, for sqlite3_free(), or NULL if memory is
 * exhausted. */
struct vtabi_output *vtabi_outputs_new(const struct vtabi_table *table);

/* noted.c */

/* Tells the session that a write to a cluster may depend on this user column of the current row.
 * Returns an error of node_txn_note_values(). */
BASE_MUST int vtabi_cursor_note_value(struct cursor *c, int column, struct base_err *err);
/* Sets c->role, and what c->cmd needs for it. Only plain CQL has another role than VTABI_GUARD. */
void vtabi_cursor_choose_role(struct cursor *c);
/* Tells the session that the current row has passed the cursor's filters. */
BASE_MUST int vtabi_cursor_note_match(struct cursor *c, struct base_err *err);
/* Tells the session what `live`, the next row of `part` or its end, shows of the rows that exist.
 * Returns the same errors. */
BASE_MUST int vtabi_cursor_note_row(struct cursor *c, struct part_read *part, bool is_first,
                                    const struct model_live_row *live, struct base_err *err);

#endif
