/* The command of a scan or an index lookup, and the permission that a filtering scan needs.
 *
 * A scan that only its LIMIT permits fails when it reaches a row beyond VTABI_SCAN_ROWS_MAX. Rows
 * that the filters reject count too, since the store and the cluster do not filter. */
#include "vtab/search/search.h"

int vtabi_scan_check_permitted(struct cursor *c, struct base_err *err)
{
    const struct vtabi_plan *plan = &c->plan;
    const struct vtabi_host *host = c->table->host;

    /* A join may have preferred this scan to a plan that needs no permission. If the permission has
     * ended since, the scan may run until SQLite can be made to plan again. */
    if (host->allows_filtering || (plan->planned_rows && host->has_stale_plans) ||
        (plan->may_be_minimum && plan->is_unconstrained && vtabi_match_extreme_of_plan(c)))
        return BASE_OK;

    c->run.visited_rows_max = VTABI_SCAN_ROWS_MAX;
    const bool has_limit = plan->guesses_limit
                               ? vtabi_guess_limit(host->db, c->table->name).has_limit
                               : plan->has_limit;
    return has_limit ? BASE_OK : vtabi_fail_missing_key(c->table, c->binding, plan, err);
}

/* Returns true if a filter matches no row, as `score = NULL` in a join does. */
static bool has_impossible_filter(const struct cursor *c)
{
    for (size_t i = 0; i < c->plan.filter_count; i++)
        if (c->filters->all[i].never && !c->filters->all[i].ignored)
            return true;
    return false;
}

bool vtabi_scan_next_command(struct cursor *c, size_t *position, struct part_read *part)
{
    const struct vtabi_filter *list = c->indexed_list;
    if (*position == (list ? list->operand_count : 1) || has_impossible_filter(c))
        return false;

    c->table->was_copied |= sqlite3_txn_state(c->table->host->db, NULL) == SQLITE_TXN_WRITE;
    vtabi_part_init_command(c, part);
    if (list) {
        part->equality = (struct model_filter){.column = c->binding->columns[list->column]->id,
                                               .op = MODEL_FILTER_EQ,
                                               .operand = list->operands[*position]};
        part->cmd.filters = &part->equality;
        part->cmd.filter_count = 1;
    }
    ++*position;
    return true;
}
