/* Query plans, which xBestIndex chooses and xFilter executes. This module alone defines their
 * encoding in idxNum. idxStr holds a readable form of the plan for EXPLAIN QUERY PLAN, and also
 * carries the filters.
 *
 * xFilter receives these arguments in this order, each only if the plan uses it:
 *  - KEY plans: ringlet_key.
 *  - PARTITION plans: every partition key column, the clustering prefix, the lower bound and the
 *    upper bound.
 *  - All plans: allow_filtering, the filters, consistency, limit and offset. */
#ifndef VTAB_PLAN_H
#define VTAB_PLAN_H

#include <sqlite3ext.h>
#include <stdbool.h>
#include <stdint.h>

enum vtabi_plan_kind {
    VTABI_PLAN_REFUSED,   /* the statement cannot run; xFilter reports why */
    VTABI_PLAN_SCAN,      /* full scan, or a secondary index lookup */
    VTABI_PLAN_PARTITION, /* partitions by key, and slices of their rows */
    /* single rows by ringlet_key, the hidden column that holds the encoded primary key */
    VTABI_PLAN_KEY,
};
/* Whether a range has a bound at one end, and whether the bound itself is in the range. */
enum vtabi_bound { VTABI_BOUND_NONE, VTABI_BOUND_INCLUSIVE, VTABI_BOUND_STRICT };

/* The part of a plan that is encoded in idxNum. */
struct vtabi_plan {
    enum vtabi_plan_kind kind;
    bool reversed; /* rows are returned in reverse clustering order */
    bool hex_key;  /* a KEY plan receives ringlet_key_hex instead of ringlet_key */
    bool in;       /* some key argument is a whole IN list */
    /* Each flag means that xFilter receives the value of allow_filtering, the consistency level,
     * LIMIT or OFFSET as an argument. LIMIT and OFFSET are only hints. */
    bool has_allow_filtering, consistency, limit, offset;
    enum vtabi_bound lower, upper; /* on the clustering column after the prefix */
    unsigned prefix_count;         /* clustering columns with = or IN */
    unsigned filter_count; /* terms outside the key lookup that the cursor tests on each row */
    bool times;            /* the statement reads write timestamps or TTLs */
};
#define VTABI_PLAN_PREFIX_MAX 2047u
#define VTABI_PLAN_FILTERS_MAX 63u

/* The idxStr of a REFUSED plan if SQLite has compiled the statement as if the table had a rowid.
 * SQLite 3.40 does that for a DELETE or UPDATE with LIMIT that is the connection's first statement
 * on the table. xFilter then tells the user to run the statement again. */
#define VTABI_PLAN_RECOMPILE "refused: rowid"
/* In the idxStr of a guarded scan, this text precedes the partition key columns that the query does
 * not restrict. A closing parenthesis ends the list. */
#define VTABI_PLAN_MISSING "(missing: "

/* The rest of the plan, which is stored after idxStr's terminating NUL. */
struct vtabi_plan_notes {
    /* Identifies the primary key that the table had during planning, so that xFilter can refuse the
     * plan if the table has been recreated with another. It is 0 if the table's schema was not
     * available. */
    uint64_t key_layout;
    /* Equal for the plans of one statement, and for those of statements that were prepared with no
     * xFilter between them. */
    uint64_t statement_number;
    uint64_t columns_used;      /* the statement's colUsed */
    uint64_t literal_arguments; /* bit i is set if argument i is a literal in the statement */
    /* Bit i is set if SQLite reported the collation BINARY for argument i, although the column's
     * type has its own collation. The plan compares by type, which is wrong if the statement says
     * COLLATE BINARY explicitly, so xFilter checks the statement's text for that. */
    uint64_t binary_arguments;
    bool is_unconstrained; /* there are no terms, so the plan is a scan whatever the key is */
    bool allows_filtering; /* the statement or the table's definition enables allow_filtering */
    /* The plan is a full scan that neither the statement nor the table's definition permits.
     * xFilter decides whether it may run. */
    bool is_guarded;
    bool has_limit;       /* SQLite offered a LIMIT, whether or not xFilter receives its value */
    bool ordered, unique; /* the plan guarantees a row order, or at most one row */
    bool grouped;         /* the plan guarantees that the rows of a partition are adjacent */
    /* The plan uses a term for which SQLite reported the collation of another type. For every
     * column of a row-value IN, (a, b) IN (SELECT ...), SQLite reports the collation of the first,
     * so the planner assumed that this is the cause. xFilter verifies that the statement has such
     * an IN. */
    bool assumes_row_value;
    /* xFilter sets these after it has searched the statement's text and found no COLLATE that
     * SQLite does not report, or no row-value IN. The text is then not searched again. */
    bool has_no_hidden_collation, has_no_row_value_in;
    /* SQLite stops after the first row for min() and max(), but does not tell the planner. The
     * cursor records whether an execution has stopped there, and whether a later one read on. */
    bool has_stopped_at_first_row, has_read_past_first_row;
};
/* Returns a copy of the notes. `idx_str` must come from vtabi_best_index(). */
struct vtabi_plan_notes vtabi_plan_get_notes(const char *idx_str);
/* Overwrites the notes. idxStr is our own allocation and belongs to one prepared statement. */
void vtabi_plan_set_notes(const char *idx_str, const struct vtabi_plan_notes *notes);
/* Returns the idxNum that represents the plan. vtabi_plan_decode() is the inverse. */
int vtabi_plan_encode(const struct vtabi_plan *plan);
void vtabi_plan_decode(int idx_num, struct vtabi_plan *plan);
/* Implements xBestIndex. It rejects no valid query: if key columns are missing, it returns a
 * guarded scan with a very high cost. */
int vtabi_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info);

#endif
