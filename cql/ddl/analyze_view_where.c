/* Analysis of the WHERE clause of CREATE MATERIALIZED VIEW (Cassandra's CreateViewStatement).
 *
 * The clause may contain IS NOT NULL, and any restriction on the base table's primary key columns
 * that a SELECT with ALLOW FILTERING accepts, except token(). It is validated by the rules of
 * SELECT. Operands are evaluated once, here, and the schema stores their values. */
#include "cql/core/context.h"
#include "cql/ddl/ddl_private.h"
#include "cql/expr/expr.h"
#include "cql/expr/tree.h"
#include "cql/function/function.h"
#include "cql/restrictions/restrictions.h"
#include "model/type/type.h"

#define OPERANDS_SIZE_MAX ((size_t)1 << 24)

/* The view's conditions under construction. */
struct where {
    struct cqli_prepare prepare; /* its table is the base table */
    struct model_view_condition *conditions;
    size_t count;
};

/* Validation. */

/* Returns whether the operands of an IN or multi-column relation are written out one by one. */
static bool has_explicit_operands(const struct cql_relation *relation)
{
    bool is_in = cqli_operator_strip_not(relation->op) == CQL_OP_IN,
         is_tuple = relation->left == CQL_LEFT_TUPLE;
    if (!is_in && !is_tuple)
        return true;
    if (relation->value->kind != CQL_TERM_TUPLE)
        return false;
    for (const struct cql_term *i = relation->value->items; is_in && is_tuple && i; i = i->next)
        if (i->kind != CQL_TERM_TUPLE)
            return false;
    return true;
}

static int check_relation(struct cqli_prepare *p, const struct cql_relation *relation)
{
    if (relation->left == CQL_LEFT_TOKEN)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Cannot use token relation when defining a materialized view");

    struct base_slice name = relation->columns->name;
    const struct model_column *column;
    BASE_TRY(cqli_column_find(p, name, &column));
    if (relation->op != CQL_OP_IS_NOT_NULL && relation->left != CQL_LEFT_TUPLE &&
        !model_column_is_key(column))
        return base_err_set(p->err, BASE_E_INVALID,
                            "Non-primary key columns can only be restricted with 'IS NOT NULL' "
                            "(got: %.*s restricted illegally)",
                            BASE_SLICE_ARG(name));

    if (!has_explicit_operands(relation))
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid operand %.*s in a materialized view's WHERE clause: write "
                            "each tuple as a list of values in parentheses",
                            BASE_SLICE_ARG(relation->value->source));
    return BASE_OK;
}

/* Applies the rules of SELECT to all relations other than IS NOT NULL. */
static int check_relations(struct cqli_prepare *p, const struct cql_relation *relations)
{
    struct cql_relation *filters = NULL, **end = &filters;
    const struct cqli_restrictions *restrictions;
    for (const struct cql_relation *relation = relations; relation; relation = relation->next) {
        BASE_TRY(check_relation(p, relation));
        if (relation->op == CQL_OP_IS_NOT_NULL)
            continue;
        struct cql_relation *copy = base_arena_alloc(p->arena, sizeof *copy);
        if (!copy)
            return cqli_prepare_no_memory(p);
        *copy = *relation;
        copy->next = NULL;
        *end = copy;
        end = &copy->next;
    }
    BASE_TRY(cqli_restrictions_prepare(p, filters, CQLI_FOR_SELECT, true, false, &restrictions));
    return cqli_restrictions_check_filtering(p, restrictions);
}

/* Operands. */

/* Evaluates `term`, which is compared with `column` or its elements, as a value of `type`. */
static int evaluate_operand(struct cqli_prepare *p, const struct model_column *column,
                            const struct model_type *type, const struct cql_term *term,
                            struct base_slice *out)
{
    struct cqli_eval eval = {.arena = p->arena, .now_us = p->context->now_us, .err = p->err};
    const struct cqli_expr *expr;
    struct cql_value value;
    BASE_TRY(cqli_expr_prepare(p, term, column->name, type, &expr));
    if (!expr->pure)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Cannot use the non-deterministic expression %.*s when defining a "
                            "materialized view: use a constant instead",
                            BASE_SLICE_ARG(term->source));
    BASE_TRY(cqli_expr_eval(expr, &eval, &value));
    if (value.state != CQL_VALUE_SET)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid null value in condition for column %.*s",
                            BASE_SLICE_ARG(column->name));
    return base_arena_copy(p->arena, value.bytes, out) == BASE_OK ? BASE_OK
                                                                  : cqli_prepare_no_memory(p);
}

/* Appends the values of one operand: a single term, or a tuple with one item per column. */
static int append_operand(struct cqli_prepare *p, const struct cql_relation *relation,
                          const struct cql_term *term, struct base_buf *out)
{
    const struct cql_term *item = relation->left == CQL_LEFT_TUPLE ? term->items : term;
    for (const struct cql_name_item *name = relation->columns; name; name = name->next) {
        const struct model_column *column = model_table_column(p->table, name->name);
        struct base_slice value = {0};
        BASE_TRY(evaluate_operand(p, column, column->type, item, &value));
        if (base_buf_put_bytes(out, value) != BASE_OK)
            return cqli_prepare_no_memory(p);
        item = item->next;
    }
    return BASE_OK;
}

/* Evaluates the operands of an IN or multi-column relation into a sequence of values. */
static int evaluate_operands(struct cqli_prepare *p, const struct cql_relation *relation,
                             struct base_slice *out)
{
    struct base_buf values;
    base_buf_init_in_arena(&values, p->arena, OPERANDS_SIZE_MAX);
    if (cqli_operator_strip_not(relation->op) == CQL_OP_IN) {
        for (const struct cql_term *i = relation->value->items; i; i = i->next)
            BASE_TRY(append_operand(p, relation, i, &values));
    } else {
        BASE_TRY(append_operand(p, relation, relation->value, &values));
    }
    *out = base_buf_view(&values);
    return BASE_OK;
}

/* Conditions. */

static enum model_view_operator convert_operator(enum cql_operator op)
{
    static const enum model_view_operator tests[] = {[CQL_OP_EQ] = MODEL_VIEW_EQ,
                                                     [CQL_OP_LT] = MODEL_VIEW_LT,
                                                     [CQL_OP_LE] = MODEL_VIEW_LE,
                                                     [CQL_OP_GT] = MODEL_VIEW_GT,
                                                     [CQL_OP_GE] = MODEL_VIEW_GE,
                                                     [CQL_OP_IN] = MODEL_VIEW_IN,
                                                     [CQL_OP_LIKE] = MODEL_VIEW_LIKE,
                                                     [CQL_OP_CONTAINS] = MODEL_VIEW_CONTAINS,
                                                     [CQL_OP_CONTAINS_KEY] =
                                                         MODEL_VIEW_CONTAINS_KEY,
                                                     [CQL_OP_IS_NOT_NULL] = MODEL_VIEW_NOT_NULL};
    return tests[cqli_operator_strip_not(op)];
}

static struct model_view_condition *
add_condition(struct where *w, const struct model_column *column, enum cql_operator op)
{
    struct model_view_condition *condition = &w->conditions[w->count++];
    *condition = (struct model_view_condition){.column = column->id, .test = convert_operator(op)};
    condition->is_negated = cqli_operator_strip_not(op) != op;
    return condition;
}

/* Adds the condition "column op term" for any operator other than IN. */
static int add_single_column(struct where *w, const struct model_column *column,
                             enum cql_operator op, const struct cql_term *term)
{
    struct model_view_condition *condition = add_condition(w, column, op);
    const struct model_type *type = column->type;
    op = cqli_operator_strip_not(op);
    if (op == CQL_OP_IS_NOT_NULL)
        return BASE_OK;
    if (op == CQL_OP_CONTAINS || op == CQL_OP_CONTAINS_KEY)
        type = type->params[op == CQL_OP_CONTAINS && type->kind == MODEL_TYPE_MAP ? 1 : 0];
    return evaluate_operand(&w->prepare, column, type, term, &condition->value);
}

/* Converts one validated relation into conditions. A multi-column relation names consecutive
 * columns. */
static int add_relation(struct where *w, const struct cql_relation *relation)
{
    const struct model_column *first =
        model_table_column(w->prepare.table, relation->columns->name);
    uint32_t width = (uint32_t)cqli_count_names(relation->columns);
    if (cqli_operator_strip_not(relation->op) == CQL_OP_IN ||
        (width > 1 && relation->op != CQL_OP_EQ)) {
        /* The relation (c, d) != (1, 2) is stored as (c, d) NOT IN ((1, 2)). */
        struct model_view_condition *condition =
            add_condition(w, first, relation->op == CQL_OP_NE ? CQL_OP_NOT_IN : relation->op);
        condition->extra_column_count = width - 1;
        return evaluate_operands(&w->prepare, relation, &condition->value);
    }

    /* The equality (c, d) = (1, 2) is stored as c = 1 AND d = 2. */
    const struct cql_term *term =
        relation->left == CQL_LEFT_TUPLE ? relation->value->items : relation->value;
    BASE_TRY(add_single_column(w, first, relation->op, term));
    for (uint32_t i = 1; i < width; i++) {
        term = term->next;
        BASE_TRY(add_single_column(w, first + i, relation->op, term));
    }
    return BASE_OK;
}

int cqli_analyze_view_where(struct cqli_analysis *a, const struct model_table *table,
                            struct model_view *view)
{
    const struct cql_relation *relations = a->statement->where;
    struct where w = {.prepare = {.arena = a->arena,
                                  .statement = a->statement,
                                  .context = a->context,
                                  .table = table,
                                  .calls = &cqli_native_calls,
                                  .err = a->err}};

    if (a->statement->bind_count)
        return base_err_set(
            a->err, BASE_E_INVALID,
            "Bind variables are not allowed in CREATE MATERIALIZED VIEW statements");
    BASE_TRY(check_relations(&w.prepare, relations));

    /* A relation yields at most one condition for each of its columns. */
    size_t capacity = 1;
    for (const struct cql_relation *relation = relations; relation; relation = relation->next)
        capacity += cqli_count_names(relation->columns);
    w.conditions = base_arena_alloc(a->arena, capacity * sizeof *w.conditions);
    if (!w.conditions)
        return cqli_no_memory(a);

    for (const struct cql_relation *i = relations; i; i = i->next)
        BASE_TRY(add_relation(&w, i));
    view->conditions = w.conditions;
    view->condition_count = w.count;
    return BASE_OK;
}
