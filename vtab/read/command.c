/* Builds the read command that all parts of a run share, from the plan and xFilter's arguments. */
#include "vtab/read/cursor.h"

#include "base/consistency.h"
#include "vtab/connection/txn.h"
#include "vtab/schema/steps.h"

/* Restricts the read to the columns that the statement uses. All columns are read if the
 * statement needs a row's TTL or write time, which are computed from all cells, or if the table has
 * counters. */
static void choose_columns(struct cursor *c)
{
    uint64_t used = c->plan.columns_used;
    if (c->cmd.times || used == UINT64_MAX || model_table_has_counters(c->binding->table))
        return;
    if (used != c->row.projection.columns_used)
        vtabi_row_set_projection(&c->row, used);
    c->cmd.omits_values = true;
    c->cmd.columns = c->row.projection.ids;
    c->cmd.column_count = c->row.projection.count;
}

void vtabi_command_prepare(struct cursor *c)
{
    c->cmd = MODEL_READ_INIT;
    c->cmd.table_id = c->binding->table->id;
    c->cmd.epoch = c->binding->schema->epoch;
    c->cmd.times = c->plan.times;
    c->cmd.slices = model_slices_all;
    c->role = VTABI_GUARD;
    if (node_is_cql_only(c->site->node))
        vtabi_cursor_choose_role(c);
    choose_columns(c);
    vtabi_request_prepare(&c->request, c->table, c->binding, &c->plan);
}

/* Returns true if the cursor seems to read a range of rows for a DELETE. */
static bool is_range_of_delete(const struct cursor *c)
{
    return c->table->joined && c->execution.filter_calls == 1 &&
           c->plan.kind == VTABI_PLAN_PARTITION &&
           c->plan.prefix_count < c->binding->table->clustering_count && !c->plan.limit &&
           vtabi_is_running(c->table->host->db, "DELETE");
}

/* Returns true if batches provide every column that the statement uses. An UPDATE, which has all
 * bits of colUsed set, needs whole rows. A scan that may visit only so many rows counts them one by
 * one. */
static bool can_use_batches(const struct cursor *c)
{
    return c->cmd.omits_values && c->row.projection.supports_batches && !c->route.notes_values &&
           c->plan.kind != VTABI_PLAN_KEY && c->run.visited_rows_max == UINT64_MAX &&
           (c->row.vectors.accepts_spans ||
            c->plan.prefix_count < c->binding->table->clustering_count);
}

void vtabi_command_reset(struct cursor *c)
{
    const struct model_table *table = c->binding->table;
    const enum node_protection protection = node_txn_get_protection(c->site->session, table);
    struct vtabi_route *route = &c->route;
    BASE_ASSERT(!c->part); /* README.md, invariant 2 */

    route->consistency = c->table->host->consistency;
    route->has_snapshot = protection == NODE_PROTECT_SNAPSHOT;
    route->notes_values = protection == NODE_PROTECT_VALUES;
    route->is_remote = node_max_concurrent_reads(c->site->session) > 1;
    c->indexed_list = NULL;
    if (c->role == VTABI_DELETED && !c->execution.began_us)
        c->execution.began_us = node_timestamp(c->site->node);

    c->cmd.reversed = c->plan.reversed;
    c->cmd.filters = NULL;
    c->cmd.filter_count = 0;
    c->cmd.rank = NULL;
    c->cmd.row_limit = UINT64_MAX;
    c->cmd.prefers_own_writes = protection == NODE_PROTECT_RECORD || route->notes_values;
    c->cmd.values = c->plan.kind == VTABI_PLAN_PARTITION && !route->notes_values;
    c->cmd.precedes_deletion = is_range_of_delete(c);
    c->cmd.is_transactional_lookup =
        !route->has_snapshot && table->options.transactional && vtabi_cursor_looks_up_rows(c);

    /* Spans read ahead, which at the end of a LIMIT would ask a cluster for another page. */
    c->row.vectors.accepts_spans =
        c->plan.kind == VTABI_PLAN_SCAN && !table->static_count &&
        (route->has_snapshot || (protection == NODE_PROTECT_NOTHING && !c->plan.limit));
    c->cmd.takes_batches = c->run.accepts_batches = can_use_batches(c);
}

static int read_consistency(struct cursor *c, sqlite3_value *value, struct base_err *err)
{
    const char *text = (const char *)sqlite3_value_text(value);
    c->route.consistency = text ? base_consistency_parse(base_slice_str(text)) : -1;
    if (c->route.consistency < 0)
        return base_err_set(err, BASE_E_INVALID, "unknown consistency level '%s'",
                            text ? text : "NULL");
    c->route.consistency_value = sqlite3_value_dup(value);
    return c->route.consistency_value ? BASE_OK : base_err_no_memory(err, NULL);
}

/* Returns LIMIT plus OFFSET from the plan's last arguments, or UINT64_MAX if there is no limit. */
static uint64_t read_limit(const struct vtabi_plan *plan, sqlite3_value **argv)
{
    const sqlite3_int64 limit = plan->limit ? sqlite3_value_int64(argv[0]) : 0;
    const sqlite3_int64 offset = plan->offset ? sqlite3_value_int64(argv[1]) : 0;
    return limit > 0 ? (uint64_t)limit + (uint64_t)(offset > 0 ? offset : 0) : UINT64_MAX;
}

/* Adds the filters that an index serves to the read command. A store that searches for vectors
 * gets the others too, so that it can go on until enough rows match. */
static int push_down_filters(struct cursor *c, struct base_err *err)
{
    struct vtabi_filters *filters = c->filters;
    const size_t count = c->plan.filter_count;
    const bool pushes_all = c->plan.is_search && vtabi_site_can(c->site, VTABI_FILTER_ROWS);
    /* With an index, a lookup could not tell an absent row from one that does not match, and
     * could not be remembered for other operands. */
    if ((c->binding->table->index_count == 0 && !pushes_all) ||
        ((c->route.notes_values || c->lookups) && vtabi_cursor_looks_up_rows(c)) ||
        (c->site->has_drafts && vtabi_steps_add_index(c->site, c->binding->table->id)))
        return BASE_OK;

    c->cmd.filters = filters->pushed;
    if (vtabi_filters_push_down(c->table, c->binding, filters->all, count, pushes_all,
                                filters->pushed, &c->cmd.filter_count) != BASE_OK)
        return base_err_no_memory(err, NULL);

    /* A ranked read may take filters out of its command, and a remote result may be reused. */
    c->run.tests_rows = false;
    for (size_t i = 0; i < count; i++) {
        filters->all[i].is_applied &= !c->route.is_remote && c->route.has_snapshot &&
                                      !c->plan.order_count && !c->plan.is_search;
        c->run.tests_rows |= !filters->all[i].is_applied;
    }

    /* After a write in the transaction, each value's read could be a scan of its own. */
    const struct vtabi_site *site = c->site;
    const bool has_written = site->joined_count && (site->has_updated || site->has_cql_write);
    if (c->plan.kind == VTABI_PLAN_SCAN && c->cmd.filter_count == 0 && !has_written &&
        !c->plan.grouped)
        c->indexed_list =
            vtabi_filters_find_indexed_list(c->table, c->binding, filters->all, count);
    return BASE_OK;
}

/* Converts the filters, whose operands start at argv[first]. */
__attribute__((noinline)) static int read_filters(struct cursor *c, sqlite3_value **argv,
                                                  size_t first, struct base_err *err)
{
    BASE_TRY(vtabi_filters_build(c->table, c->binding, &c->plan, argv, first, &c->filters, err));

    for (size_t i = 0; i < c->plan.filter_count; i++) {
        struct vtabi_filter *filter = &c->filters->all[i];
        const struct model_column *column = c->binding->columns[filter->column];
        if (column && column->type->kind == MODEL_TYPE_COUNTER)
            vtabi_txn_note_counter_read(c->table);
        if (filter->matches_null)
            c->cmd.takes_batches = c->run.accepts_batches = false;
        if (filter->matches_null || !column || filter->op == VTABI_OP_NOT_NULL ||
            filter->op == VTABI_OP_PREFIX)
            continue;

        sqlite3_value *operand = filter->op == VTABI_OP_IN ? NULL : argv[first + i];
        const int rc = vtabi_request_check_operand(&c->request, column, operand, first + i, err);
        /* SQLite tests these terms on text again, under the collation that it has not reported. */
        if (rc == BASE_E_INVALID && filter->op != VTABI_OP_EQ &&
            model_type_is_textual(column->type)) {
            filter->ignored = true;
            base_err_clear(err);
        } else if (rc != BASE_OK) {
            return rc;
        }
    }

    return push_down_filters(c, err);
}

int vtabi_command_bind(struct cursor *c, int argc, sqlite3_value **argv, struct base_err *err)
{
    const struct vtabi_plan *plan = &c->plan;
    const int limit_at = argc - plan->limit - plan->offset;
    int at = 0;

    c->run.tests_rows = plan->filter_count > 0;
    c->limit.expected_rows = read_limit(plan, argv + limit_at);
    if (vtabi_cursor_may_expect_one_row(c) && get_history(c)->has_stopped_at_first_row)
        c->limit.expected_rows = 1;
    if (plan->consistency)
        BASE_TRY(read_consistency(c, argv[limit_at - 1], err));

    BASE_TRY(vtabi_request_build(&c->request, argv, &at, err));
    if (plan->has_allow_filtering && !sqlite3_value_int(argv[at++]) &&
        plan->kind == VTABI_PLAN_SCAN)
        return vtabi_fail_missing_key(c->table, c->binding, plan, err);

    BASE_ASSERT(at + (int)plan->filter_count <= argc); /* README.md, invariant 3 */
    if (plan->filter_count)
        BASE_TRY(read_filters(c, argv, (size_t)at, err));

    for (int i = 0; i < plan->ttl_bound_count + plan->writetime_bound_count; i++)
        BASE_TRY(vtabi_check_time_unit(c->table,
                                       i < plan->ttl_bound_count ? VTABI_TTL : VTABI_WRITETIME,
                                       argv[at + (int)plan->filter_count + i], err));
    return BASE_OK;
}
