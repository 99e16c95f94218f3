/* The cost model (docs/decisions/0137). It prices a plan that plan.c has chosen, so an estimate
 * affects only SQLite's choice among plans, such as the order of a join. */
#ifndef VTAB_PLAN_COST_H
#define VTAB_PLAN_COST_H

#include "vtab/plan/plan.h"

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
 * a very different size. They may send a request. The table's link must be open. */

/* Call it from xCommit, with the number of rows that the transaction wrote to the table. */
void vtabi_review_sizes_after_commit(struct vtabi_table *table, uint64_t rows);
/* Call it after closing a cursor, with the `planned_rows` of the plan that it has run, or 0. */
void vtabi_review_sizes_after_read(struct vtabi_table *table, uint32_t planned_rows);

#endif
