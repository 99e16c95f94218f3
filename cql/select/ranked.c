/* The ranking of a SELECT's rows (model/row/ranking.h). The ports apply all filters, so no row is
 * rejected and one round suffices. Transactions depend on that, because they serve each read once.
 * The result is a single page, because a row whose rank changed between two pages would be missed
 * or repeated. */
#include "cql/select/select_private.h"

#define RANKED_BYTES_MAX ((size_t)64 << 20)

int cqli_ranked_start(struct cqli_select_run *run, const struct model_order *orders, size_t count)
{
    struct cql_exec *exec = run->exec;
    const struct model_ranking_config config = {.table = run->select->table,
                                                .orders = orders,
                                                .order_count = count,
                                                .wanted = run->limit,
                                                .bytes_max = RANKED_BYTES_MAX};
    if (!(run->ranking = base_arena_alloc(exec->arena, sizeof *run->ranking)))
        return BASE_E_NOMEM;
    model_ranking_init(run->ranking, &config);
    if (run->paged && (uint64_t)exec->page_size < run->limit)
        cqli_warn(exec,
                  "Top-K queries do not support paging and the page size is set to %d, which is "
                  "less than LIMIT %llu. The page size has been set to match the LIMIT.",
                  (int)exec->page_size, (unsigned long long)run->limit);
    run->paged = false;
    return model_ranking_begin_round(run->ranking, &run->rank_limit);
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
