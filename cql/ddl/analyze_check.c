/* Analysis of a column's NOT NULL and CHECK clauses. */
#include "cql/core/ast.h"
#include "cql/ddl/ddl_private.h"
#include "model/schema/constraint.h"

/* Sets *out to the function that the constraint names, or to VALUE if it compares the column. */
static int resolve_subject(struct cqli_analysis *a, const struct model_column *column,
                           const struct cql_constraint *constraint, enum model_check_subject *out)
{
    const struct cql_term *term = constraint->subject;
    const bool is_call = term->kind == CQL_TERM_CALL;
    const struct base_slice name = is_call ? term->name.name : term->text;
    if (term->item_count || term->name.keyspace.len)
        return base_err_set(a->err, BASE_E_SYNTAX,
                            "A function in CHECK has no arguments or keyspace: write %.*s()",
                            BASE_SLICE_ARG(name));

    *out = MODEL_CHECK_VALUE;
    if (!is_call && constraint->value && base_slice_equal(name, column->name))
        return BASE_OK;
    while ((is_call || !constraint->value) && ++*out < MODEL_CHECK_SUBJECT_COUNT)
        if (base_slice_equal_nocase(name, base_slice_str(model_check_subject_names[*out])))
            return BASE_OK;

    return base_err_set(a->err, BASE_E_INVALID,
                        "A constraint of column '%.*s' cannot use %.*s: compare the column itself, "
                        "or use LENGTH(), OCTET_LENGTH(), REGEXP(), JSON or NOT NULL",
                        BASE_SLICE_ARG(column->name), BASE_SLICE_ARG(name));
}

static int resolve_term(struct cqli_analysis *a, const struct model_column *column,
                        const struct cql_constraint *constraint, struct model_check_term *out)
{
    static const enum model_check_op ops[] = {
        [CQL_OP_EQ] = MODEL_CHECK_EQ, [CQL_OP_NE] = MODEL_CHECK_NE, [CQL_OP_LT] = MODEL_CHECK_LT,
        [CQL_OP_LE] = MODEL_CHECK_LE, [CQL_OP_GT] = MODEL_CHECK_GT, [CQL_OP_GE] = MODEL_CHECK_GE};
    const struct cql_term *value = constraint->value;

    *out = (struct model_check_term){.subject = MODEL_CHECK_NOT_NULL};
    if (constraint->subject)
        BASE_TRY(resolve_subject(a, column, constraint, &out->subject));
    if (model_check_has_operand(out->subject) != (value != NULL))
        return base_err_set(a->err, BASE_E_INVALID, "%s() %s be compared with a value",
                            model_check_subject_names[out->subject], value ? "cannot" : "must");
    if (!value)
        return BASE_OK;

    if (value->kind != CQL_TERM_STRING && value->kind != CQL_TERM_INTEGER &&
        value->kind != CQL_TERM_FLOAT)
        return base_err_set(a->err, BASE_E_INVALID,
                            "A constraint of column '%.*s' needs a literal number or string",
                            BASE_SLICE_ARG(column->name));

    out->op = ops[constraint->op];
    out->literal = value->text;
    return BASE_OK;
}

int cqli_analyze_check(struct cqli_analysis *a, const struct cql_column_def *def,
                       struct model_column *column)
{
    struct base_buf encoded;
    base_buf_init_in_arena(&encoded, a->arena, SIZE_MAX / 4);
    for (const struct cql_constraint *c = def->constraints; c; c = c->next) {
        struct model_check_term term;
        BASE_TRY(resolve_term(a, column, c, &term));
        if (model_check_put_term(&term, &encoded) != BASE_OK)
            return cqli_no_memory(a);
    }
    const bool was_not_null = model_check_is_not_null(column);
    column->check = base_buf_view(&encoded);
    if (was_not_null && def->constraints && !model_check_is_not_null(column))
        cqli_ddl_warn(a,
                      "Column '%.*s' is no longer NOT NULL, because CHECK replaces all its "
                      "constraints; to keep it, add AND NOT NULL",
                      BASE_SLICE_ARG(column->name));
    return model_check_validate(column, a->err);
}
