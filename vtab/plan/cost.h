/* The cost model (docs/design/reads.md#size-estimates). It prices a plan that plan.c has chosen, so
 * an estimate affects only SQLite's choice among plans, such as the order of a join. */
#ifndef VTAB_PLAN_COST_H
#define VTAB_PLAN_COST_H

#include "vtab/plan/plan.h"

/* The classes of plans that must lose, from the worst down. xBestIndex cannot simply reject them,
 * because SQLite also asks about subsets of a statement's terms. It would report "no query
 * solution" where xFilter can name the remedy, or may even be allowed to run the plan. Cost is the
 * only other way to rank a plan.
 *
 * SQLite adds the costs of a join's loops, and one permitted loop multiplies those within it by at
 * most about 1e18. The gaps between the first three costs leave room for several such loops. */

/* The statement names k, search_effort or distance, but the plan has no MATCH, so xFilter always
 * fails. It must lose even to a filtering scan, which may succeed. */
#define VTABI_COST_WITHOUT_MATCH 1e300
/* A filtering scan without permission, or VTABI_PLAN_REFUSED. xFilter may fail, so the plan must
 * lose to every order of the join that reads the table by key or by index. */
#define VTABI_COST_REFUSABLE 1e240
/* A table-valued function without its first argument, as SQLite offers it for an arm of an OR.
 * xFilter fails, so the plan must lose to the one that has the argument. */
#define VTABI_COST_WITHOUT_ARGUMENT 1e100

/* The remaining classes are factors, so that their plans still compete with each other by size. */

/* A scan or index lookup of a transactional table. A transaction may refuse a read that it cannot
 * validate, so the plan must lose to a lookup by key. It must still beat a plan that cannot run at
 * all, which FTS4 prices at only 1e50. */
#define VTABI_FACTOR_UNVALIDATED 1e28
/* A slice that leaves a join of mixed types to SQLite, which would miss matches that the cursor
 * finds (note_mixed_types() in cost.c). It must lose even to a join that begins with a full scan of
 * the other table, so it has that scan's factor twice. */
#define VTABI_FACTOR_MIXED_SLICE (VTABI_FACTOR_FULL_SCAN * VTABI_FACTOR_FULL_SCAN)
/* A full scan that must lose to lookups whatever the sizes are: SQLite has no statistics for its
 * own tables, or only the cursor can compare the key (get_handicap() in cost.c). A scan that leaves
 * a join of mixed types to SQLite gets the factor once more. */
#define VTABI_FACTOR_FULL_SCAN 1e9

/* What the planner knows about a plan beyond struct vtabi_plan. All pointers are borrowed. */
struct vtabi_access_path {
    struct vtabi_table *table;
    const struct vtabi_binding *binding; /* NULL if the table is unavailable or not open */
    /* By the number of the constraint, the index that can serve its filter, or NULL. */
    const struct model_index *const *indexes;
    bool by_index; /* a SCAN plan looks its rows up in those indexes */
};

/* Sets info->estimatedCost, info->estimatedRows and plan->planned_rows. The plan's arguments must
 * have been assigned. It sends no request. */
void vtabi_estimate_cost(const struct vtabi_access_path *access, struct vtabi_plan *plan,
                         sqlite3_index_info *info);

/* The next two keep the estimates current, and have SQLite plan joins again once their tables have
 * a very different size. They may send a request. The table's site must be open. */

/* Call it from xCommit, with the number of rows that the transaction wrote to the table. */
void vtabi_review_sizes_after_commit(struct vtabi_table *table, uint64_t rows);
/* Call it after closing a cursor, with the `planned_rows` of the plan that it has run, or 0. */
void vtabi_review_sizes_after_read(struct vtabi_table *table, uint32_t planned_rows);

#endif
