/* ORDER BY … ANN OF, with Cassandra's rules. Those for the WHERE clause are in
 * cql/restrictions/indexes.c. */
#include "cql/select/select_private.h"

/* Preparation. */

/* Returns the message for a clause that cannot accompany ANN OF, or NULL if there is none. */
static const char *find_invalid_clause(const struct cql_select *parsed,
                                       const struct cqli_select *select)
{
    if (parsed->order_by->next)
        return "ANN ordering does not support any other ordering";
    if (parsed->order_by->descending)
        return "Descending ANN ordering is not supported";
    if (select->aggregated || select->distinct)
        return "Top-K queries can not be run with aggregation, GROUP BY or DISTINCT";
    if (parsed->per_partition_limit)
        return "Top-K queries do not support per-partition limits";
    if (select->restrictions->key_is_in)
        return "Select on indexed columns and with IN clause for the PRIMARY KEY are not "
               "supported: search each partition separately";
    return NULL;
}

int cqli_nearest_prepare(struct cqli_prepare *p, struct cqli_select *select)
{
    const struct cql_select *parsed = &p->statement->select;
    const struct model_column *column;
    const char *message = find_invalid_clause(parsed, select);
    if (message)
        return base_err_set(p->err, BASE_E_INVALID, "%s", message);

    BASE_TRY(cqli_column_find(p, parsed->order_by->name, &column));
    if (!model_type_get_float_dimensions(column->type))
        return base_err_set(p->err, BASE_E_INVALID,
                            "ANN ordering is only supported on float vector indexes, and %.*s is "
                            "not a vector<float, n>",
                            BASE_SLICE_ARG(column->name));

    if (p->table->view)
        return base_err_set(p->err, BASE_E_INVALID,
                            "A materialized view has no vector index: search its base table");
    if (!(select->vector_index = model_index_find_vector(p->table, column->id)))
        return base_err_set(p->err, BASE_E_INVALID,
                            "ANN ordering by vector requires the column to be indexed: create an "
                            "index on %.*s USING 'sai'",
                            BASE_SLICE_ARG(column->name));

    cqli_fetch_add(&select->fetch, column);
    return cqli_expr_prepare(p, parsed->ann_of, column->name, column->type, &select->query_vector);
}

/* Execution. */

int cqli_nearest_start(struct cqli_select_run *run, struct cqli_eval *eval)
{
    const struct model_index *index = run->select->vector_index;
    const struct model_column *column = model_table_column_by_id(run->select->table, index->column);
    struct cql_value query;
    if (run->limit == UINT64_MAX)
        return base_err_set(eval->err, BASE_E_INVALID,
                            "Top-K queries must have a limit specified: add LIMIT after ANN OF");

    BASE_TRY(cqli_expr_eval(run->select->query_vector, eval, &query));
    if (query.state != CQL_VALUE_SET)
        return base_err_set(eval->err, BASE_E_INVALID, "Invalid %s value for column %.*s in ANN OF",
                            query.state == CQL_VALUE_NULL ? "null" : "unset",
                            BASE_SLICE_ARG(column->name));

    struct model_nearest *nearest = base_arena_alloc(eval->arena, sizeof *nearest);
    struct model_order *order = base_arena_alloc(eval->arena, sizeof *order);
    if (!nearest || !order)
        return cqli_eval_no_memory(eval);
    BASE_TRY(model_nearest_init(nearest, index->metric, column->type->dimension, query.bytes,
                                eval->arena, eval->err));
    *order = (struct model_order){.column = column->id, .nearest = nearest};
    return cqli_ranked_start(run, order, 1);
}
