/* The ranking of a SELECT's rows (model/row/ranking.h). The ports apply all filters, so no row is
 * rejected and one round suffices. Transactions depend on that, because they serve each read once.
 * The result is a single page, because a row whose rank changed between two pages would be missed
 * or repeated. */
#include "cql/select/select_private.h"
#include "model/row/index_terms.h"

#define RANKED_BYTES_MAX ((size_t)64 << 20)

/* Returns whether the filters reject every value of the column that ranks as null, so that a store
 * need not look for such rows. To a filter, the empty value is the least and NaN the greatest. */
static bool rejects_nulls(const struct cqli_target *target, const struct model_column *column)
{
    const struct model_type *type = column->type;
    bool has_lower_bound = false, has_upper_bound = false;
    for (size_t i = 0; i < target->filter_count; i++) {
        const struct model_filter *filter = &target->filters[i];
        const enum model_filter_op op = filter->op;
        if (filter->column != column->id || model_rank_is_null(type, filter->operand))
            continue;
        has_lower_bound |= op == MODEL_FILTER_EQ || op == MODEL_FILTER_GT || op == MODEL_FILTER_GE;
        has_upper_bound |= op == MODEL_FILTER_EQ || op == MODEL_FILTER_LT || op == MODEL_FILTER_LE;
    }
    if (type->kind == MODEL_TYPE_FLOAT || type->kind == MODEL_TYPE_DOUBLE)
        return has_lower_bound && has_upper_bound;
    return has_lower_bound || (has_upper_bound && model_type_is_string(type));
}

/* Returns whether stores should read in the order of the column's index. As in SQL, the index of
 * another filtered column is preferred, because few rows may pass that filter. */
static bool should_follow_index(const struct model_table *table, const struct cqli_target *target,
                                const struct model_column *column)
{
    for (size_t i = 0; i < target->filter_count; i++)
        if (target->filters[i].column != column->id && model_index_find(table, &target->filters[i]))
            return false;
    return model_index_find_ordered(table, column) != NULL;
}

int cqli_ranked_start(struct cqli_select_run *run, const struct model_order *orders, size_t count)
{
    struct cql_exec *exec = run->exec;
    const struct model_table *table = run->select->table;
    const struct model_column *column = model_table_column_by_id(table, orders->column);
    const struct model_ranking_config config = {.table = table,
                                                .orders = orders,
                                                .order_count = count,
                                                .omits_nulls = rejects_nulls(&run->target, column),
                                                .wanted = run->limit,
                                                .bytes_max = RANKED_BYTES_MAX};

    if (!(run->ranking = base_arena_alloc(exec->arena, sizeof *run->ranking)))
        return BASE_E_NOMEM;
    model_ranking_init(run->ranking, &config);

    if (run->paged && run->limit == UINT64_MAX)
        cqli_warn(exec, "ORDER BY on an indexed column returns all rows in one page: add a LIMIT");
    else if (run->paged && (uint64_t)exec->page_size < run->limit)
        cqli_warn(exec,
                  "Top-K queries do not support paging and the page size is set to %d, which is "
                  "less than LIMIT %llu. The page size has been set to match the LIMIT.",
                  (int)exec->page_size, (unsigned long long)run->limit);
    run->paged = false;

    BASE_TRY(model_ranking_begin_round(run->ranking, &run->rank_limit));
    if (!orders->nearest && !should_follow_index(table, &run->target, column))
        run->rank_limit = NULL;
    return BASE_OK;
}

int cqli_ranked_add(struct cqli_select_run *run, const struct model_live_row *row)
{
    const int rc = model_ranking_add(run->ranking, row, true);
    run->exec->ranked_bytes = (uint32_t)run->ranking->top.bytes;
    if (rc == BASE_E_LIMIT)
        return base_err_set(&run->exec->err, rc,
                            "The rows to be ordered are larger than %zu bytes: use a smaller LIMIT",
                            RANKED_BYTES_MAX);
    return rc;
}

void cqli_ranked_fini(struct cqli_select_run *run)
{
    if (run->ranking)
        model_ranking_fini(run->ranking);
    run->ranking = NULL;
    run->exec->ranked_bytes = 0;
}
