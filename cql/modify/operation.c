/* Column operations (Cassandra's Operation). Validates SET assignments and the column list of
 * DELETE and converts them to struct cqli_operation. Error messages match Cassandra's. */
#include "cql/expr/row.h"
#include "cql/modify/modify_private.h"
#include "model/schema/table.h"
#include "model/type/type.h"

/* Prepares the map key, set element or list index in c[term]. */
static int prepare_element(struct cqli_prepare *p, const struct cql_term *term,
                           struct cqli_operation *op)
{
    const struct model_type *type = op->column->type;
    if (type->kind == MODEL_TYPE_LIST)
        return cqli_expr_prepare_part(p, term, "idx", op->column, model_type_scalar(MODEL_TYPE_INT),
                                      &op->element);
    return cqli_expr_prepare_part(p, term, type->kind == MODEL_TYPE_SET ? "value" : "key",
                                  op->column, type->params[0], &op->element);
}

static int prepare_value(struct cqli_prepare *p, const struct cql_term *term,
                         struct base_slice receiver, const struct model_type *type,
                         struct cqli_operation *op)
{
    op->value_type = type;
    return cqli_expr_prepare(p, term, receiver, type, &op->value);
}

static int find_field(struct cqli_prepare *p, const struct model_column *column,
                      struct base_slice name, uint16_t *out)
{
    const uint32_t field = cqli_find_field(column->type, name);
    *out = (uint16_t)field;
    if (field < column->type->param_count)
        return BASE_OK;
    return base_err_set(p->err, BASE_E_INVALID, "UDT column %.*s does not have a field named %.*s",
                        BASE_SLICE_ARG(column->name), BASE_SLICE_ARG(name));
}

/* UPDATE … SET. */

/* Reports that the assignment is invalid for a column described by `kind`, such as "frozen UDT".
 * Returns INVALID. */
static int invalid_assignment_error(struct cqli_prepare *p, const struct cql_assignment *parsed,
                                    const char *kind)
{
    struct base_slice value = parsed->value->source;

    if (parsed->field.len)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid operation (%.*s.%.*s = %.*s) for %s column %.*s",
                            BASE_SLICE_ARG(parsed->column), BASE_SLICE_ARG(parsed->field),
                            BASE_SLICE_ARG(value), kind, BASE_SLICE_ARG(parsed->column));
    if (parsed->element)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid operation (%.*s[%.*s] = %.*s) for %s column %.*s",
                            BASE_SLICE_ARG(parsed->column), BASE_SLICE_ARG(parsed->element->source),
                            BASE_SLICE_ARG(value), kind, BASE_SLICE_ARG(parsed->column));

    /* The value is a sum or a difference, whose source is the whole assignment for += and -=. */
    const struct cql_term *left = parsed->value->items;
    return base_err_set(
        p->err, BASE_E_INVALID, "Invalid operation (%.*s = %.*s %c %.*s) for %s column %.*s",
        BASE_SLICE_ARG(parsed->column), BASE_SLICE_ARG(left->source), parsed->value->op,
        BASE_SLICE_ARG(left->next->source), kind, BASE_SLICE_ARG(parsed->column));
}

static int prepare_element_assignment(struct cqli_prepare *p, const struct cql_assignment *parsed,
                                      struct cqli_operation *op)
{
    const struct model_type *type = op->column->type;
    if (!model_type_is_collection(type))
        return invalid_assignment_error(p, parsed, "non collection");
    if (type->frozen)
        return invalid_assignment_error(p, parsed, "frozen collection");
    if (type->kind == MODEL_TYPE_SET)
        return invalid_assignment_error(p, parsed, "set");
    bool list = type->kind == MODEL_TYPE_LIST;
    op->kind = list ? CQLI_SET_INDEX : CQLI_SET_ELEMENT;
    op->value_type = type->params[list ? 0 : 1];
    BASE_TRY(prepare_element(p, parsed->element, op));
    return cqli_expr_prepare_part(p, parsed->value, "value", op->column, op->value_type,
                                  &op->value);
}

static int prepare_field_assignment(struct cqli_prepare *p, const struct cql_assignment *parsed,
                                    struct cqli_operation *op)
{
    const struct model_type *type = op->column->type;
    struct base_slice name;
    if (type->kind != MODEL_TYPE_UDT)
        return invalid_assignment_error(p, parsed, "non-UDT");
    if (type->frozen)
        return invalid_assignment_error(p, parsed, "frozen UDT");
    op->kind = CQLI_SET_FIELD;
    BASE_TRY(find_field(p, op->column, parsed->field, &op->field));
    BASE_TRY(cqli_format_name(p, &name, "%.*s.%.*s", BASE_SLICE_ARG(op->column->name),
                              BASE_SLICE_ARG(parsed->field)));
    return prepare_value(p, parsed->value, name, type->params[op->field], op);
}

/* Prepares c = c + v for a number or string, or c = c - v for a number. These are allowed only in a
 * transaction, which reads the row first. */
static int prepare_scalar_addition(struct cqli_prepare *p, const struct cql_assignment *parsed,
                                   const struct cql_term *other, struct cqli_operation *op)
{
    const struct model_column *column = op->column;
    const struct cql_term column_term = {.kind = CQL_TERM_COLUMN, .text = column->name};
    struct cqli_fetch *fetch = base_arena_alloc(p->arena, sizeof *fetch);
    const struct cqli_expr *stored_value;
    bool minus = parsed->value->op == '-';
    if (!fetch || cqli_fetch_init(p->arena, p->table, fetch) != BASE_OK)
        return cqli_prepare_no_memory(p);

    if (!model_type_is_number(column->type) && (minus || !model_type_is_textual(column->type)))
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid operation (%.*s = %.*s) for non-numeric%s type %.*s",
                            BASE_SLICE_ARG(column->name), BASE_SLICE_ARG(parsed->value->source),
                            minus ? "" : " and non-text", BASE_SLICE_ARG(column->name));

    op->kind = CQLI_ADD;
    cqli_fetch_add(fetch, column);
    cqli_fetch_finish(fetch);
    op->fetch = fetch;
    BASE_TRY(prepare_value(p, other, column->name, column->type, op));

    struct cqli_prepare without_lets = *p;
    without_lets.names = NULL; /* resolve the name as a column, not as a LET variable */
    BASE_TRY(cqli_expr_prepare_selector(&without_lets, &column_term, &stored_value));
    return p->calls->combine(p, parsed->value->op, stored_value, op->value, &op->sum);
}

/* Prepares c = c + v, c = v + c and c = c - v. The value subtracted from a map is a set of keys. */
static int prepare_addition(struct cqli_prepare *p, const struct cql_assignment *parsed,
                            bool column_first, const struct cql_term *other,
                            struct cqli_operation *op)
{
    const struct model_type *type = op->column->type;
    bool minus = parsed->value->op == '-', list = type->kind == MODEL_TYPE_LIST;
    if (type->kind == MODEL_TYPE_COUNTER && column_first) {
        op->kind = minus ? CQLI_COUNTER_DECREMENT : CQLI_COUNTER_INCREMENT;
        return prepare_value(p, other, op->column->name, type, op);
    }

    if (!column_first && !list)
        return invalid_assignment_error(p, parsed, "non list");
    if (p->names && !model_type_is_collection(type) && !model_type_has_fields(type))
        return prepare_scalar_addition(p, parsed, other, op);
    if (!model_type_is_collection(type)) {
        const int rc = invalid_assignment_error(
            p, parsed, model_type_has_fields(type) ? "tuple" : "non counter");
        return model_type_is_number(type)
                   ? base_err_set(p->err, rc,
                                  "%s; assign a value, or compute it inside BEGIN TRANSACTION",
                                  base_err_text(p->err))
                   : rc;
    }

    if (type->frozen)
        return invalid_assignment_error(
            p, parsed, list && !column_first ? "frozen list" : "frozen collection");

    op->kind = !column_first ? CQLI_PREPEND
               : !minus      ? CQLI_APPEND
               : list        ? CQLI_REMOVE_VALUES
                             : CQLI_REMOVE;

    /* The operand that is subtracted from a map is a set of its keys. */
    if (op->kind == CQLI_REMOVE && type->kind == MODEL_TYPE_MAP) {
        struct model_type *keys = base_arena_zalloc(p->arena, sizeof *keys);
        if (!keys)
            return cqli_prepare_no_memory(p);
        *keys =
            (struct model_type){.kind = MODEL_TYPE_SET, .param_count = 1, .params = type->params};
        type = keys;
    }

    return prepare_value(p, other, op->column->name, type, op);
}

/* Prepares an assignment to a whole column: c = v, or an addition or subtraction that refers to
 * c. */
static int prepare_column_assignment(struct cqli_prepare *p, const struct cql_assignment *parsed,
                                     struct cqli_operation *op)
{
    const struct cql_term *value = parsed->value;
    if (value->kind == CQL_TERM_BINARY && (value->op == '+' || value->op == '-')) {
        const struct cql_term *left = value->items, *right = left->next;
        bool column_left = left->kind == CQL_TERM_COLUMN,
             column_right = right->kind == CQL_TERM_COLUMN;
        if (column_left && base_slice_equal(left->text, parsed->column) && !column_right)
            return prepare_addition(p, parsed, true, right, op);
        if (column_right && base_slice_equal(right->text, parsed->column) && !column_left &&
            value->op == '+')
            return prepare_addition(p, parsed, false, left, op);
        if (column_left || column_right)
            return base_err_set(
                p->err, BASE_E_SYNTAX,
                column_left ? "Only expressions of the form X = X %c <value> are supported."
                            : "Only expressions of the form X = <value> %c X are supported.",
                column_left ? value->op : '+');
    }

    op->kind = CQLI_SET;
    BASE_TRY(prepare_value(p, value, op->column->name, op->column->type, op));
    if (op->column->type->kind == MODEL_TYPE_COUNTER)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Cannot set the value of counter column %.*s (counters can only be "
                            "incremented/decremented, not set)",
                            BASE_SLICE_ARG(op->column->name));
    return BASE_OK;
}

static int prepare_assignment(struct cqli_prepare *p, const struct cql_assignment *parsed,
                              struct cqli_operation *op)
{
    BASE_TRY(cqli_column_find(p, parsed->column, &op->column));
    if (model_column_is_key(op->column))
        return base_err_set(p->err, BASE_E_INVALID, "PRIMARY KEY part %.*s found in SET part",
                            BASE_SLICE_ARG(parsed->column));
    return parsed->element     ? prepare_element_assignment(p, parsed, op)
           : parsed->field.len ? prepare_field_assignment(p, parsed, op)
                               : prepare_column_assignment(p, parsed, op);
}

/* DELETE … FROM. */

static int prepare_deletion(struct cqli_prepare *p, const struct cql_deletion *parsed,
                            struct cqli_operation *op)
{
    BASE_TRY(cqli_column_find(p, parsed->column, &op->column));
    const struct model_type *type = op->column->type;
    struct base_slice name = op->column->name;

    if (model_column_is_key(op->column))
        return base_err_set(
            p->err, BASE_E_INVALID,
            "Invalid identifier %.*s for deletion (should not be a PRIMARY KEY part)",
            BASE_SLICE_ARG(name));

    op->kind = CQLI_DELETE;
    if (parsed->field.len) {
        if (type->kind != MODEL_TYPE_UDT)
            return base_err_set(p->err, BASE_E_INVALID,
                                "Invalid field deletion operation for non-UDT column %.*s",
                                BASE_SLICE_ARG(name));
        if (type->frozen)
            return base_err_set(p->err, BASE_E_INVALID,
                                "Frozen UDT column %.*s does not support field deletions",
                                BASE_SLICE_ARG(name));
        op->kind = CQLI_DELETE_FIELD;
        return find_field(p, op->column, parsed->field, &op->field);
    }

    if (!parsed->element)
        return BASE_OK;
    if (!model_type_is_collection(type))
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid deletion operation for non collection column %.*s",
                            BASE_SLICE_ARG(name));
    if (type->frozen)
        return base_err_set(p->err, BASE_E_INVALID,
                            "Invalid deletion operation for frozen collection column %.*s",
                            BASE_SLICE_ARG(name));

    op->kind = type->kind == MODEL_TYPE_LIST ? CQLI_DELETE_INDEX : CQLI_DELETE_ELEMENT;
    return prepare_element(p, parsed->element, op);
}

/* Common to UPDATE and DELETE. */

/* Rejects c = c + v on a scalar column that already has an operation, because the earlier operation
 * would be lost. */
static int check_addition_is_first(struct cqli_prepare *p, const struct cqli_modify *m,
                                   const struct cqli_operation *op)
{
    for (size_t i = 0; op->kind == CQLI_ADD && i < m->operation_count; i++)
        if (m->operations[i].column == op->column)
            return base_err_set(p->err, BASE_E_SYNTAX,
                                "Multiple incompatible setting of column %.*s",
                                BASE_SLICE_ARG(op->column->name));
    return BASE_OK;
}

static void add_operation(struct cqli_modify *m, struct cqli_operation op)
{
    op.position = m->operation_count;
    m->operations[m->operation_count++] = op;
    m->static_count += op.column->kind == MODEL_COLUMN_STATIC;
}

int cqli_compare_operations(const void *a, const void *b)
{
    const struct cqli_operation *x = a, *y = b;
    bool xs = x->column->kind == MODEL_COLUMN_STATIC, ys = y->column->kind == MODEL_COLUMN_STATIC;
    if (xs != ys)
        return xs ? -1 : 1;
    if (x->column != y->column)
        return x->column->id < y->column->id ? -1 : 1;
    return (x->position > y->position) - (x->position < y->position);
}

int cqli_operations_prepare(struct cqli_prepare *p, struct cqli_modify *m)
{
    const struct cql_modify *parsed = &p->statement->modify;
    size_t count = 0;
    for (const struct cql_assignment *a = parsed->assignments; a; a = a->next)
        count++;
    for (const struct cql_deletion *d = parsed->deletions; d; d = d->next)
        count++;

    m->operations = base_arena_alloc(p->arena, (count + 1) * sizeof *m->operations);
    if (!m->operations)
        return cqli_prepare_no_memory(p);

    for (const struct cql_assignment *a = parsed->assignments; a; a = a->next) {
        struct cqli_operation op = {.kind = CQLI_SET};
        BASE_TRY(prepare_assignment(p, a, &op));
        BASE_TRY(check_addition_is_first(p, m, &op));
        add_operation(m, op);
    }

    for (const struct cql_deletion *d = parsed->deletions; d; d = d->next) {
        struct cqli_operation op = {.kind = CQLI_DELETE};
        BASE_TRY(prepare_deletion(p, d, &op));
        add_operation(m, op);
    }
    qsort(m->operations, m->operation_count, sizeof *m->operations, cqli_compare_operations);
    return BASE_OK;
}
