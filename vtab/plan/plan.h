/* Query plans, which xBestIndex chooses and xFilter executes. idxStr holds a description for
 * EXPLAIN QUERY PLAN, which nothing parses, then a NUL, a struct vtabi_plan, and its retested
 * terms. A plan never changes after xBestIndex has returned it.
 *
 * xFilter receives these arguments in this order, each only if the plan uses it:
 *  - KEY plans: ringlet_key.
 *  - PARTITION plans: every partition key column, the clustering prefix, the lower bound and the
 *    upper bound.
 *  - All plans: allow_filtering, the filters, the bounds of ttl and then of writetime, the operands
 *    that are passed only to be checked, those of a vector search, consistency, limit and
 *    offset. */
#ifndef VTAB_PLAN_PLAN_H
#define VTAB_PLAN_PLAN_H

#include "vtab/schema/table.h"

/* The most rows that a scan of a whole table may visit without allow_filtering. It bounds a scan
 * that has a LIMIT. */
#define VTABI_SCAN_ROWS_MAX 10000u

enum vtabi_plan_kind {
    /* The statement cannot run. Either the table was not available, or SQLite has compiled the
     * statement as if the table had a rowid. SQLite 3.40 does that for a DELETE or UPDATE with
     * LIMIT that is the connection's first statement on the table. */
    VTABI_PLAN_REFUSED,
    VTABI_PLAN_SCAN,      /* full scan, or a secondary index lookup */
    VTABI_PLAN_PARTITION, /* partitions by key, and slices of their rows */
    /* single rows by ringlet_key, the hidden column that holds the encoded primary key */
    VTABI_PLAN_KEY,
};
/* Whether a range has a bound at one end, and whether the bound itself is in the range. */
enum vtabi_bound { VTABI_BOUND_NONE, VTABI_BOUND_INCLUSIVE, VTABI_BOUND_STRICT };

/* SQLite ignores `omit` from this constraint or argument on, so no later constraint becomes a
 * filter. */
#define VTABI_PLAN_FILTERS_MAX 16

/* The operator of a filter. It takes one byte, because every xFilter call copies the plan. */
enum __attribute__((packed)) vtabi_op {
    VTABI_OP_NONE, /* 0: the term is left to SQLite */
    VTABI_OP_EQ,
    VTABI_OP_NE,
    VTABI_OP_LT,
    VTABI_OP_LE,
    VTABI_OP_GT,
    VTABI_OP_GE,
    VTABI_OP_IN,
    VTABI_OP_IS,
    VTABI_OP_NOT_NULL,
    VTABI_OP_PREFIX, /* in any ASCII case; it only narrows the read, and SQLite tests the term */
};

/* A term outside the key lookup that the cursor tests on each row. */
struct vtabi_plan_filter {
    int16_t column; /* declared index */
    enum vtabi_op op;
};

/* A term that SQLite tests itself. xFilter checks its operand (retested.c). */
struct vtabi_retested_term {
    int argument;     /* index in argv */
    int16_t column;   /* declared index */
    enum vtabi_op op; /* VTABI_OP_IS also stands for IS NOT and <> */
    bool is_literal;
};

#define VTABI_PLAN_ORDERS_MAX 8

/* A term of an ORDER BY for which the cursor sorts the rows. */
struct vtabi_plan_order {
    int16_t column; /* declared index */
    bool descending;
};

/* The operands of MATCH, k = and search_effort =. */
enum vtabi_search_input {
    VTABI_SEARCH_QUERY,
    VTABI_SEARCH_K,
    VTABI_SEARCH_EFFORT,
    VTABI_SEARCH_INPUTS
};

#define VTABI_SEARCH_TERMS_MAX 14 /* the constraints that SQLite can omit, less MATCH and k */

/* A bound on the distance, or a term that SQLite tests itself and that k must count
 * (vtab/search/search.c). */
struct vtabi_search_term {
    int16_t column;   /* declared index of a user column or of distance */
    int16_t argument; /* index in argv */
    unsigned char op; /* SQLITE_INDEX_CONSTRAINT_* */
};

/* The outline of a condition, by which vtab/search/search_text.c recognizes it in the statement. */
enum {
    VTABI_CONDITION_EQUAL = 1,
    VTABI_CONDITION_LIST,
    VTABI_CONDITION_BOUND,
    VTABI_CONDITION_OTHER
};
struct vtabi_search_condition {
    int16_t column; /* as vtabi_find_column() returns it */
    char kind;      /* VTABI_CONDITION_* */
};

struct vtabi_plan_search {
    /* Bit i is set if the statement names the hidden column of kind i, even without a MATCH. */
    unsigned named_kinds;
    int inputs[VTABI_SEARCH_INPUTS]; /* positions in argv, counted from 1; 0 if absent */
    int order_count;                 /* terms by which SQLite sorts or groups the rows */
    bool is_ordered;                 /* they are an ORDER BY that begins with the distance */
    bool has_untested_condition;     /* SQLite has offered one that the cursor does not test */
    uint8_t omitted_bound_count;     /* bounds on the distance that SQLite does not test again */
    uint8_t term_count, condition_count;
    struct vtabi_search_term terms[VTABI_SEARCH_TERMS_MAX];
    struct vtabi_search_condition conditions[VTABI_PLAN_FILTERS_MAX]; /* include MATCH and k */
};

struct vtabi_plan {
    uint64_t id; /* unique on the connection, and never 0 */
    /* The ID of the first candidate for this table of the statement, in which all terms were
     * usable. */
    uint64_t first_id;
    enum vtabi_plan_kind kind;
    bool reversed; /* rows are returned in reverse clustering order */
    bool hex_key;  /* a KEY plan receives ringlet_key_hex instead of ringlet_key */
    bool in;       /* some key argument is a whole IN list */
    /* Each flag means that xFilter receives the value of allow_filtering, the consistency level,
     * LIMIT or OFFSET as an argument. LIMIT and OFFSET are only hints. */
    bool has_allow_filtering, consistency, limit, offset;
    enum vtabi_bound lower, upper; /* on the clustering column after the prefix */
    unsigned prefix_count;         /* clustering columns with = or IN */
    unsigned filter_count;
    struct vtabi_plan_filter filters[VTABI_PLAN_FILTERS_MAX];
    bool times; /* the statement reads write timestamps or TTLs */
    /* The numbers of bounds on these hidden columns. xFilter only checks that they are valid. */
    int ttl_bound_count, writetime_bound_count;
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
    /* In a filtering scan, bit i is set if the query has an equality on partition key column i. */
    uint64_t restricted_keys;
    bool is_unconstrained; /* there are no terms, so the plan is a scan whatever the key is */
    bool is_full_scan;     /* a SCAN plan uses no index */
    /* The length of the description without its replicas, which depend on the values of the key. */
    unsigned outline_len;
    /* The plan is a full scan that neither the statement nor the table's definition permits.
     * xFilter decides whether it may run. */
    bool needs_filtering;
    /* The estimated rows of the table if the plan leaves a term to a later table of a join, and
     * depends on that estimate. Otherwise 0. */
    uint32_t planned_rows;
    bool has_limit;       /* SQLite offered a LIMIT, whether or not xFilter receives its value */
    bool ordered, unique; /* the plan guarantees a row order, or at most one row */
    bool grouped;         /* the plan guarantees that the rows of a partition are adjacent */
    /* The plan uses a term for which SQLite reported the collation of another type. For every
     * column of a row-value IN, (a, b) IN (SELECT ...), SQLite reports the collation of the first,
     * so the planner assumed that this is the cause. xFilter verifies that the statement has such
     * an IN. */
    bool assumes_row_value;
    unsigned retested_count; /* of the struct vtabi_retested_term that follow the plan in idxStr */
    uint8_t order_count;     /* not 0 if a scan returns its rows in the order of an index */
    struct vtabi_plan_order orders[VTABI_PLAN_ORDERS_MAX];
    /* SQLite has asked for no order. orders[0] applies only if the statement's text shows
     * min(column). In a PARTITION plan it is a clustering column, and `order_count` is 0. */
    bool may_be_minimum;
    /* The order was consumed for a LIMIT that SQLite may be hiding, as it does in a join. */
    bool guesses_limit;
    /* A hash of the query's columns, terms and order, if such a LIMIT could matter. Otherwise 0. */
    uint32_t shape;
    /* The number of constraints, or -1 if SQLite may reject a row by one of them. */
    int exact_count;
    bool is_search; /* there is a MATCH, and orders[0] stands for the distance of its column */
    struct vtabi_plan_search search;
};

/* Returns true if a colUsed may include the column. Its last bit stands for all further ones. */
static inline bool vtabi_is_column_used(uint64_t columns_used, int column)
{
    return columns_used >> (column < 63 ? column : 63) & 1;
}

/* What the executions of a plan have found out. No result depends on it, so it may be forgotten. */
struct vtabi_plan_history {
    uint64_t plan_id;
    /* In a first candidate: the columns whose join a rival plan leaves to SQLite, as the bits
     * (column ID % 64). */
    uint64_t reversible_joins;
    bool is_text_searched;
    unsigned constructs; /* if so, the result of vtabi_find_constructs() */
    /* SQLite stops after the first row for min() and max(), but hides that from the planner. The
     * cursor records whether an execution has stopped there, and whether a later one read on. */
    bool has_stopped_at_first_row, has_read_past_first_row;
    enum node_isolation write_isolation; /* what vtabi_txn_choose_locks() has found, or NONE */
    /* Whether the statement's text shows that the first value decides the result. */
    enum { VTABI_EXTREME_UNKNOWN, VTABI_EXTREME_ONLY, VTABI_EXTREME_NOT } extreme;
    uint64_t ordered_rows; /* read by all executions, until its LIMIT is known */
    uint64_t taken_rows;   /* the most that SQLite has requested of a ranked read */
    uint64_t guessed_rows; /* that SQLite takes from a plan that guesses its limit; 0 if unknown */
    /* The rows that the last ordered index lookup has matched, and a hash of its operands. */
    uint64_t match_count, operand_hash;
    bool is_k_as_written, has_no_stored_sql; /* results of vtab/search/search_text.c */
    /* What vtabi_check_comparisons() has found in the statement's text. */
    enum {
        VTABI_TEXT_UNEXAMINED,
        VTABI_TEXT_SAFE,
        VTABI_TEXT_NEEDS_ROWS, /* of a partner (partners.h) */
        VTABI_TEXT_NEEDS_VALUES
    } comparisons;
    uint64_t rows_version;   /* at which its partners have passed, or 0 */
    uint64_t quiet_until_ns; /* see vtabi_usage_end() */
};

/* Returns the history of the plan's first candidate, or NULL if that has been forgotten. */
struct vtabi_plan_history *vtabi_plan_find_first_history(struct vtabi_host *host,
                                                         const struct vtabi_plan *plan);

/* Sets `may_be_minimum` and the order of a finished plan if it is a scan in which exactly one
 * indexed column varies. SQLite presents min(column) like any other read. */
void vtabi_plan_add_minimum(struct vtabi_plan *plan, struct vtabi_table *table,
                            const struct vtabi_binding *binding);

/* Notes whether the running statement has the LIMIT that SQLite may have hidden from a plan with a
 * `shape`, and sets host->has_stale_plans if the planner has guessed wrongly and that was costly.
 * Call it when the plan's cursor closes, with the number of rows that it has read. */
void vtabi_plan_review_limit(const struct vtabi_plan *plan, struct vtabi_table *table,
                             uint64_t rows);

/* search_plan.c: the steps that xBestIndex takes for vectors, in this order. The first sets
 * plan->is_search, and returns SQLITE_CONSTRAINT if an input of the search is not usable. */
int vtabi_search_plan_begin(const struct vtabi_table *table, sqlite3_index_info *info,
                            struct vtabi_plan *plan);
/* Adds the inputs and terms of a search to the *argc arguments of xFilter, of which the
 * first `tested_count` are its keys and filters. */
void vtabi_search_plan_pass_operands(const struct vtabi_table *table, sqlite3_index_info *info,
                                     int tested_count, struct vtabi_plan *plan, int *argc);
void vtabi_search_plan_adjust_cost(const struct vtabi_plan *plan, sqlite3_index_info *info);

static inline bool vtabi_plan_is_literal(const struct vtabi_plan *plan, size_t argument)
{
    return argument < 64 && plan->literal_arguments >> argument & 1;
}
/* Copies the plan from `idx_str`, which must come from vtabi_best_index(). */
void vtabi_plan_load(const char *idx_str, struct vtabi_plan *plan);
/* Returns the connection's entry for the plan. The next call may reuse it for another plan. */
struct vtabi_plan_history *vtabi_plan_get_history(struct vtabi_host *host,
                                                  const struct vtabi_plan *plan);
/* Implements xBestIndex. It rejects no valid query: if key columns are missing, it returns a
 * filtering scan with a very high cost. */
int vtabi_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info);

#endif
