/* The state of a cursor, which cursor.c advances and column.c reads. Only this directory and
 * vtab/search/ include this header. */
#ifndef VTAB_READ_CURSOR_H
#define VTAB_READ_CURSOR_H

#include "vtab/read/read.h"
#include "vtab/sqlite/statement.h"

/* The read of one part: a partition, a row or the whole table. Its memory is reused for later
 * parts. */
struct part_read {
    struct node_read *read;
    /* The remembered result that supplies the rows while `read` is NULL, and otherwise receives
     * them, and its current row. Both may be NULL (lookups.c). */
    struct vtabi_result *result;
    struct vtabi_saved_row *last;
    struct model_read cmd;
    struct model_range row_range; /* KEY plan: the range that selects the row */
    struct model_filter equality; /* SCAN plan: selects one value of cursor.indexed_list */
    bool is_unread;               /* nothing has been fetched from it yet */
    size_t passed_count; /* of the slices that vtabi_cursor_note_absences() has dealt with */
};

struct cursor {
    sqlite3_vtab_cursor base;       /* must be first */
    struct cursor *next_open;       /* in host->cursors */
    struct vtabi_binding *binding;  /* NULL before the first xFilter */
    struct vtabi_link *link;        /* counts this cursor in its cursor_count */
    struct node_snapshot_hold hold; /* on the session of `link`, if that is set */
    /* A ring buffer with `open_count` open reads, starting at `first_open`. Its capacity is 0 or a
     * power of two. */
    struct part_read *reads;
    unsigned read_capacity, first_open, open_count;
    struct model_read cmd; /* the read command that all parts share */
    /* By declared column: the number of the last row for which SQLite fetched it.
     * result_row_image() uses this. */
    uint64_t *fetched_row_numbers;
    struct vtabi_plan plan;
    struct vtabi_request request;
    size_t next_part; /* index of the next part whose read is to be opened */
    struct vtabi_filter *filters;
    size_t first_filter;                /* index of their first operand in xFilter's arguments */
    struct model_filter *index_filters; /* storage for cmd.filters: those that an index serves */
    const struct vtabi_filter *indexed_list; /* an IN that is read value by value, or NULL */
    struct vtabi_row row;
    int consistency;
    sqlite3_value *consistency_value; /* the level that the query specified, for xColumn */
    uint64_t expected_rows;     /* rows SQLite will probably still fetch; UINT64_MAX for all */
    uint64_t visited_rows;      /* rows that the current read has yielded, before filtering */
    uint64_t visited_rows_max;  /* the scan fails beyond this; UINT64_MAX if there is no bound */
    struct base_buf resume_key; /* if not empty, skip rows up to and including this key */
    struct base_buf image;      /* a scratch buffer, as for result_row_image() */
    int64_t now_s;              /* 0 until the clock is first read */
    bool eof;
    bool has_snapshot;     /* see NODE_PROTECT_SNAPSHOT; as of xFilter */
    bool has_single_rows;  /* each part is one row of a standalone store, so it ends after that */
    bool notes_values;     /* see NODE_PROTECT_VALUES */
    bool accepts_batches;  /* batches provide all that the statement reads */
    uint64_t opened_at;    /* host->filter_count at xOpen */
    uint64_t filter_calls; /* xFilter calls since the cursor was opened */
    /* Since the cursor was opened, a read has yielded a row, or one has been empty. */
    bool has_hit, has_miss;
    bool is_miss_unconfirmed;    /* confirm_misses() has not run since the last empty read */
    struct node_trail *trail;    /* see node_read_open_with_trail(); may be NULL */
    struct vtabi_ranked *ranked; /* sorts the rows if the plan has orders, and is otherwise NULL */
    struct vtabi_search *search; /* yields the rows if the plan has a MATCH, or NULL */
    struct vtabi_lookups *lookups; /* see lookups.h; NULL before the second xFilter */
    bool uses_lookups;             /* in the current scan */
    /* When `ranked` last finished a read, and confirm_misses() last ran (node_get_read_clock()). */
    uint64_t ranked_at, confirmed_at;
    /* For the slow-query log: the reads since the cursor was opened, and the first plan. */
    struct vtabi_usage usage;
    char outline[160];
};

static inline struct vtabi_table *get_table(const struct cursor *c)
{
    return (struct vtabi_table *)c->base.pVtab;
}

static inline struct vtabi_plan_history *get_history(const struct cursor *c)
{
    return vtabi_plan_get_history(get_table(c)->host, &c->plan);
}

/* Returns the entry of the ring buffer that is `offset` places after the first open read. */
static inline struct part_read *get_part(const struct cursor *c, unsigned offset)
{
    return &c->reads[(c->first_open + offset) & (c->read_capacity - 1)];
}

/* Ends the current scan, and prepares one of the same plan for these arguments without reading.
 * Returns the errors of xFilter for invalid arguments. */
BASE_MUST int vtabi_cursor_prepare(struct cursor *c, int argc, sqlite3_value **argv,
                                   struct base_err *err);
/* Sets part->cmd to the read command for the next part. Returns false if there is none. */
bool vtabi_cursor_next_command(struct cursor *c, struct part_read *part);
/* Opens a read like node_read_open(), for vtabi_link_release_read(). *read is NULL on failure. */
BASE_MUST int vtabi_cursor_open_read(struct cursor *c, const struct model_read *cmd,
                                     struct node_read **read, struct base_err *err);
/* Reads the next row before filtering, moving to the next part as needed. live->pkey is empty at
 * the end. */
BASE_MUST int vtabi_cursor_read_row(struct cursor *c, struct model_live_row *live,
                                    struct base_err *err);
/* Closes the cursor's reads, so that the next row is the first of a new read of c->cmd. */
void vtabi_cursor_rewind(struct cursor *c);

/* Tells the session that a write to a cluster may depend on this user column of the current row.
 * Returns an error of node_txn_note_values(). */
BASE_MUST int vtabi_cursor_note_value(struct cursor *c, int column, struct base_err *err);
/* Notes the rows that `part` has looked up and passed over before `live`, its next row or its end.
 * An INSERT of such a row is then checked like an UPDATE. Returns the same errors. */
BASE_MUST int vtabi_cursor_note_absences(struct cursor *c, struct part_read *part,
                                         const struct model_live_row *live, struct base_err *err);
/* Returns true if the plan names whole primary keys. */
bool vtabi_cursor_looks_up_rows(const struct cursor *c);

#endif
