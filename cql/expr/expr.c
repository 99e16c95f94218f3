/* Entry points of cql/expr/expr.h, node construction and constant folding. */

#include "cql/expr/expr.h"
#include "base/arena.h"
#include "cql/expr/tree.h"

/* Nodes. */

struct cqli_expr *cqli_expr_new(struct cqli_prepare *p, enum cqli_expr_kind kind,
                                const struct model_type *type, uint32_t item_count)
{
    struct cqli_expr *expr = base_arena_zalloc(p->arena, sizeof *expr);
    if (!expr)
        return NULL;
    if (item_count &&
        !(expr->items = base_arena_zalloc(p->arena, item_count * sizeof *expr->items)))
        return NULL;
    expr->kind = kind;
    expr->type = type;
    expr->item_count = item_count;
    return expr;
}

static void set_flags(struct cqli_expr *expr)
{
    expr->is_constant = expr->kind == CQLI_EXPR_CONSTANT;
    expr->has_aggregate = expr->kind == CQLI_EXPR_AGGREGATE;
    expr->has_no_inputs =
        !expr->column && expr->kind != CQLI_EXPR_BIND && expr->kind != CQLI_EXPR_AGGREGATE;
    expr->pure = !expr->function || !(expr->function->flags & CQLI_FN_IMPURE);
    for (uint32_t i = 0; i < expr->item_count; i++) {
        const struct cqli_expr *item = expr->items[i];
        if (!item)
            continue;
        expr->has_aggregate = expr->has_aggregate || item->has_aggregate;
        expr->has_no_inputs = expr->has_no_inputs && item->has_no_inputs;
        expr->pure = expr->pure && item->pure;
    }
}

int cqli_expr_finish(struct cqli_prepare *p, struct cqli_expr *expr, const struct cqli_expr **out)
{
    BASE_ASSERT(expr->type);
    set_flags(expr);
    *out = expr;
    if (expr->is_constant || !expr->has_no_inputs || !expr->pure)
        return BASE_OK;
    /* Fold the expression into a constant. Evaluation errors are thus reported at prepare time. */
    struct cqli_eval eval = {.arena = p->arena, .err = p->err};
    struct cqli_expr *constant = cqli_expr_new(p, CQLI_EXPR_CONSTANT, expr->type, 0);
    if (!constant)
        return cqli_prepare_no_memory(p);
    BASE_TRY(cqli_expr_eval(expr, &eval, &constant->value));
    set_flags(constant);
    *out = constant;
    return BASE_OK;
}

/* Preparation. */

int cqli_expr_prepare(struct cqli_prepare *p, const struct cql_term *term,
                      struct base_slice receiver, const struct model_type *type,
                      const struct cqli_expr **out)
{
    struct cqli_scope scope = {.prepare = p};
    const struct cqli_receiver to = {receiver, type};
    const int rc = cqli_term_prepare(&scope, term, &to, out);
    if (rc != BASE_OK)
        *out = NULL;
    return rc;
}

int cqli_expr_prepare_selector(struct cqli_prepare *p, const struct cql_term *term,
                               const struct cqli_expr **out)
{
    struct cqli_scope scope = {.prepare = p, .selection = true};
    const int rc = cqli_term_prepare(&scope, term, NULL, out);
    if (rc != BASE_OK)
        *out = NULL;
    return rc;
}

/* Accessors. */

const struct model_type *cqli_expr_type(const struct cqli_expr *expr)
{
    return expr->type;
}

bool cqli_expr_reads_cell_times(const struct cqli_expr *expr)
{
    for (uint32_t i = 0; expr && i < expr->item_count; i++)
        if (cqli_expr_reads_cell_times(expr->items[i]))
            return true;
    return expr && expr->kind == CQLI_EXPR_CELL_FUNCTION;
}

bool cqli_expr_has_aggregate(const struct cqli_expr *expr)
{
    return expr->has_aggregate;
}

int cqli_expr_bind_number(const struct cqli_expr *expr)
{
    return expr->kind == CQLI_EXPR_BIND ? (int)expr->number : -1;
}

void cqli_expr_for_each_column(const struct cqli_expr *expr,
                               void (*each)(void *ctx, const struct model_column *column),
                               void *ctx)
{
    if (expr->column)
        each(ctx, expr->column);
    for (uint32_t i = 0; i < expr->item_count; i++)
        if (expr->items[i])
            cqli_expr_for_each_column(expr->items[i], each, ctx);
}
