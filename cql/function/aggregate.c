/* Aggregation over a group of rows: count, min, max, sum and avg. Expressions without aggregates
 * take their value from the group's first row.
 *
 * 1. Each node of an aggregation is an aggregate or a maximal subexpression without one. Above the
 *    nodes there are only calls, which are evaluated when the group is complete. Aggregates skip
 *    nulls.
 * 2. Retained values are stored in reusable buffers in the aggregation's arena, so memory use does
 *    not depend on the number of rows. */
#include "cql/function/aggregate.h"
#include "base/arena.h"
#include "base/container/arena_array.h"
#include "cql/core/message.h"
#include "cql/function/function.h"
#include "model/columnar/vectors.h"
#include "model/schema/table.h"

struct node {
    const struct cqli_expr *expr;
    struct cqli_accumulator accumulator; /* state of an aggregate */
    struct cql_value first; /* otherwise the first row's value, stored in the buffer below */
    struct base_buf storage;
};
struct cqli_aggregation {
    struct cqli_group group;
    struct base_arena *arena;
    const struct cqli_expr *const *exprs;
    size_t count;
    struct node *nodes;
    size_t node_count, node_capacity;
    size_t next_node; /* where value_of() begins its search, since it is called in their order */
    uint64_t row_count;
};

/* Nodes. */

/* Adds a node for each aggregate in `expr` and for each maximal non-constant subexpression that has
 * no aggregate. */
static int collect_nodes(struct cqli_aggregation *a, const struct cqli_expr *expr)
{
    if (!expr || expr->is_constant)
        return BASE_OK;

    if (expr->has_aggregate && expr->kind != CQLI_EXPR_AGGREGATE) {
        for (uint32_t i = 0; i < expr->item_count; i++)
            BASE_TRY(collect_nodes(a, expr->items[i]));
        return BASE_OK;
    }

    _Static_assert(_Alignof(struct node) <= 16, "the array must be aligned for the 128-bit sums");
    BASE_TRY(base_arena_array_reserve(a->arena, (void **)&a->nodes, &a->node_capacity,
                                      a->node_count + 1, sizeof *a->nodes));
    struct node *node = &a->nodes[a->node_count++];
    *node = (struct node){.expr = expr, .first.state = CQL_VALUE_NULL};
    base_buf_init_in_arena(&node->storage, a->arena, SIZE_MAX / 4);
    if (expr->kind == CQLI_EXPR_AGGREGATE)
        cqli_accumulator_init(&node->accumulator, a->arena, (enum cqli_aggregate)expr->function->op,
                              expr->item_count ? expr->items[0]->type : expr->type);
    return BASE_OK;
}

/* Supplies the value of a node while a selector is evaluated over the group. Clears *found if
 * `expr` is a call above the nodes, which the evaluator must compute itself. */
static int value_of(const struct cqli_group *group, const struct cqli_expr *expr,
                    struct cqli_eval *eval, bool *found, struct cql_value *out)
{
    struct cqli_aggregation *a = BASE_CONTAINER(group, struct cqli_aggregation, group);
    *found = !expr->has_aggregate || expr->kind == CQLI_EXPR_AGGREGATE;
    if (!*found)
        return BASE_OK;
    for (size_t i = 0; i < a->node_count; i++) {
        const struct node *node = &a->nodes[a->next_node];
        a->next_node = (a->next_node + 1) % a->node_count;
        if (node->expr != expr)
            continue;
        if (expr->kind == CQLI_EXPR_AGGREGATE)
            return cqli_accumulator_result(&node->accumulator, eval, out);
        *out = node->first;
        return BASE_OK;
    }
    BASE_ASSERT(false); /* `expr` must be part of the aggregation's expressions */
    return BASE_E_INTERNAL;
}

int cqli_aggregation_new(struct base_arena *arena, const struct cqli_expr *const *exprs,
                         size_t count, struct cqli_aggregation **out)
{
    struct cqli_aggregation *a = base_arena_zalloc(arena, sizeof *a);
    *out = NULL;
    if (!a)
        return BASE_E_NOMEM;
    *a = (struct cqli_aggregation){
        .group = {value_of}, .arena = arena, .exprs = exprs, .count = count};
    for (size_t i = 0; i < count; i++)
        BASE_TRY(collect_nodes(a, exprs[i]));
    *out = a;
    return BASE_OK;
}

void cqli_aggregation_reset(struct cqli_aggregation *a)
{
    a->row_count = 0;
    for (size_t i = 0; i < a->node_count; i++) {
        a->nodes[i].first = (struct cql_value){.state = CQL_VALUE_NULL};
        if (a->nodes[i].expr->kind == CQLI_EXPR_AGGREGATE)
            cqli_accumulator_reset(&a->nodes[i].accumulator);
    }
}

static int retain_first_value(struct node *node, struct cqli_eval *eval)
{
    BASE_TRY(cqli_expr_eval(node->expr, eval, &node->first));
    if (base_buf_set(&node->storage, node->first.bytes) != BASE_OK)
        return cqli_eval_no_memory(eval);
    node->first.bytes = base_buf_view(&node->storage);
    return BASE_OK;
}

/* Rows. */

/* Feeds the current row to one node. An aggregate accumulates its argument. Any other node saves
 * its value if this is the group's first row. */
static int add_row_to_node(struct cqli_aggregation *a, struct node *node, struct cqli_eval *eval)
{
    struct cql_value value = {0};
    if (node->expr->kind != CQLI_EXPR_AGGREGATE)
        return a->row_count ? BASE_OK : retain_first_value(node, eval);
    if (node->expr->item_count)
        BASE_TRY(cqli_expr_eval(node->expr->items[0], eval, &value));
    if (value.state == CQL_VALUE_UNSET)
        return base_err_set(eval->err, BASE_E_INVALID,
                            "Invalid unset value for argument in call to function %s",
                            node->expr->function->name);
    if (value.state == CQL_VALUE_NULL)
        return BASE_OK; /* aggregates skip nulls */
    return cqli_accumulator_add(&node->accumulator, value.bytes, eval->err);
}

int cqli_aggregation_add(struct cqli_aggregation *a, struct cqli_eval *eval)
{
    for (size_t i = 0; i < a->node_count; i++)
        BASE_TRY(add_row_to_node(a, &a->nodes[i], eval));
    a->row_count++;
    return BASE_OK;
}

/* Batches. */

bool cqli_aggregation_takes_vectors(const struct cqli_aggregation *a)
{
    for (size_t i = 0; i < a->node_count; i++) {
        const struct cqli_expr *expr = a->nodes[i].expr;
        if (expr->kind != CQLI_EXPR_AGGREGATE || expr->item_count == 0)
            continue;
        const struct cqli_expr *argument = expr->items[0];
        if (argument->kind != CQLI_EXPR_COLUMN ||
            (argument->column->kind != MODEL_COLUMN_REGULAR &&
             argument->column->kind != MODEL_COLUMN_CLUSTERING))
            return false;
    }
    return true;
}

static int add_vector_to_node(struct node *node, struct model_vectors *v, struct base_err *err)
{
    const struct base_slice *values;
    if (node->expr->item_count == 0) {
        node->accumulator.count += v->count - 1;
        return BASE_OK;
    }
    BASE_TRY(model_vectors_get_column(v, node->expr->items[0]->column, &values, err));
    for (uint32_t i = 1; i < v->count; i++)
        if (values[v->rows[i]].data)
            BASE_TRY(cqli_accumulator_add(&node->accumulator, values[v->rows[i]], err));
    return BASE_OK;
}

int cqli_aggregation_add_vectors(struct cqli_aggregation *a, struct model_vectors *vectors,
                                 struct base_err *err)
{
    BASE_ASSERT(a->row_count > 0);
    for (size_t i = 0; i < a->node_count; i++)
        if (a->nodes[i].expr->kind == CQLI_EXPR_AGGREGATE)
            BASE_TRY(add_vector_to_node(&a->nodes[i], vectors, err));
    a->row_count += vectors->count - 1;
    return BASE_OK;
}

/* Results. */

int cqli_aggregation_result(struct cqli_aggregation *a, size_t index, struct cqli_eval *eval,
                            struct cql_value *out)
{
    BASE_ASSERT(index < a->count);
    eval->group = &a->group;
    int rc = cqli_expr_eval(a->exprs[index], eval, out);
    eval->group = NULL;
    return rc;
}

/* Preparation. */

#define AGGREGATE(name, op)                                                                        \
    {                                                                                              \
        name, CQLI_FN_AGGREGATE, NULL, MODEL_TYPE_BIGINT, 1, {0}, op                               \
    }
/** `count(*)`, `count(x)`: Counts the rows, or those in which x is not null. */
/** `min(x)`, `max(x)`: Returns the least or greatest value, or null if there are no rows. */
/** `sum(x)`: Returns the sum in the type of x, or 0 if there are no rows. Integers wrap around. */
/** `avg(x)`: Returns the mean in the type of x, or 0 if there are no rows. It is computed from the
 * exact sum. Integers are truncated, and decimals are rounded half to even at the sum's scale. */
static const struct cqli_function aggregates[] = {
    AGGREGATE("count", CQLI_COUNT), AGGREGATE("min", CQLI_MIN), AGGREGATE("max", CQLI_MAX),
    AGGREGATE("sum", CQLI_SUM),     AGGREGATE("avg", CQLI_AVG),
};

const struct cqli_function *cqli_find_aggregate(const struct cql_term *call)
{
    for (size_t i = 0; i < BASE_COUNT(aggregates); i++)
        if (base_slice_equal(call->name.name, base_slice_str(aggregates[i].name)))
            return &aggregates[i];
    return NULL;
}

int cqli_aggregate_prepare(struct cqli_scope *scope, const struct cql_term *call,
                           const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    const struct cqli_function *function = cqli_find_aggregate(call);
    const struct cql_term *arg = call->items;
    char text[CQLI_TERM_TEXT_SIZE], name[CQLI_TYPE_TEXT_SIZE];
    const struct model_type *type;

    if (!scope->selection)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Aggregation function are not supported in the where clause");
    if (call->item_count != 1)
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Invalid number of arguments in call to function system.%s: 1 required but %u provided",
            function->name, call->item_count);

    if (function->op == CQLI_COUNT &&
        (arg->kind == CQL_TERM_STAR || cqli_term_is_literal(arg))) /* count(1) also counts rows */
        return cqli_call_make(scope, function, model_type_scalar(MODEL_TYPE_BIGINT), NULL, NULL, 0,
                              out);

    BASE_TRY(cqli_term_infer_type(scope, arg, &type));
    if (!type)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Cannot infer type of argument %s in call to function system.%s: use "
                            "type casts to disambiguate",
                            cqli_format_term(arg, text), function->name);
    if (cqli_aggregate_adds(function->op) && !model_type_is_number(type))
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid call to function %s, none of its type signatures match "
                            "(expected a numeric type, got %s)",
                            function->name, cqli_format_type(type, name));

    return cqli_call_make(scope, function,
                          function->op == CQLI_COUNT ? model_type_scalar(MODEL_TYPE_BIGINT) : type,
                          &type, arg, 1, out);
}
