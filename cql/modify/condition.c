/* IF conditions of a lightweight transaction (LWT). Conditions are prepared against the table. At
 * execution their operands are evaluated and encoded as model/row/condition.h describes, and the
 * replica tests them against the row.
 *
 * Invariant: the replica receives only valid comparisons. Operands that must not be null are
 * checked here. */
#include "cql/modify/modify_private.h"
#include "model/row/cell_path.h"
#include "model/schema/table.h"
#include "model/type/type.h"

static const enum model_condition_op operators[] = {
    [CQL_OP_EQ] = MODEL_CONDITION_EQ,
    [CQL_OP_NE] = MODEL_CONDITION_NE,
    [CQL_OP_LT] = MODEL_CONDITION_LT,
    [CQL_OP_LE] = MODEL_CONDITION_LE,
    [CQL_OP_GT] = MODEL_CONDITION_GT,
    [CQL_OP_GE] = MODEL_CONDITION_GE,
    [CQL_OP_IN] = MODEL_CONDITION_IN,
    [CQL_OP_CONTAINS] = MODEL_CONDITION_CONTAINS,
    [CQL_OP_CONTAINS_KEY] = MODEL_CONDITION_CONTAINS_KEY,
};

/* Preparation. */

static int column_error(struct cqli_prepare *p, const char *text, struct base_slice column)
{
    return base_err_set(p->err, BASE_E_INVALID, "%s %.*s", text, BASE_SLICE_ARG(column));
}

/* Resolves the element c[k] or the field c.f that a condition compares. */
static int prepare_part(struct cqli_prepare *p, const struct cql_relation *parsed,
                        struct cqli_condition *c)
{
    const struct model_type *type = c->column->type;
    if (parsed->left == CQL_LEFT_FIELD) {
        if (type->kind != MODEL_TYPE_UDT)
            return column_error(p, "Invalid field access syntax for non-UDT column",
                                c->column->name);
        const uint32_t i = cqli_find_field(type, parsed->field);
        if (i == type->param_count)
            return base_err_set(p->err, BASE_E_INVALID, "Unknown field %.*s for column %.*s",
                                BASE_SLICE_ARG(parsed->field), BASE_SLICE_ARG(c->column->name));

        c->element = MODEL_CONDITION_PATH;
        c->field = (uint16_t)i;
        c->type = type->params[i];
        return BASE_OK;
    }

    if (!model_type_is_collection(type))
        return column_error(p, "Invalid element access syntax for non-collection column",
                            c->column->name);
    if (type->kind == MODEL_TYPE_SET)
        return column_error(p, "Invalid element access syntax for set column", c->column->name);

    bool list = type->kind == MODEL_TYPE_LIST;
    c->element = list ? MODEL_CONDITION_INDEX : MODEL_CONDITION_PATH;
    c->type = type->params[list ? 0 : 1];
    return cqli_expr_prepare_part(p, parsed->element, list ? "idx" : "key", c->column,
                                  list ? model_type_scalar(MODEL_TYPE_INT) : type->params[0],
                                  &c->key);
}

/* Checks that the operator applies to c->type and sets c->op. For CONTAINS and CONTAINS KEY,
 * changes c->type to the type of the element or key. */
static int check_operator(struct cqli_prepare *p, const struct cql_relation *parsed,
                          struct cqli_condition *c)
{
    const struct model_type *type = c->type;
    const bool is_condition_op = parsed->op <= CQL_OP_CONTAINS_KEY; /* as in model_condition_op */
    if (!is_condition_op)
        return base_err_set(p->err, BASE_E_INVALID, "%s is not supported in IF conditions",
                            parsed->op == CQL_OP_LIKE ? "LIKE" : "IS NOT NULL");

    c->op = operators[parsed->op];
    c->op_text = cqli_operator_text(parsed->op);

    if (c->op == MODEL_CONDITION_CONTAINS || c->op == MODEL_CONDITION_CONTAINS_KEY) {
        bool key = c->op == MODEL_CONDITION_CONTAINS_KEY;
        if (!model_type_is_collection(type) || (key && type->kind != MODEL_TYPE_MAP))
            return base_err_set(p->err, BASE_E_INVALID, "Cannot use %s on non-%s column %.*s",
                                c->op_text, key ? "map" : "collection",
                                BASE_SLICE_ARG(c->column->name));
        c->type = type->params[type->kind == MODEL_TYPE_MAP && !key ? 1 : 0];
        return BASE_OK;
    }

    bool slice = c->op == MODEL_CONDITION_LT || c->op == MODEL_CONDITION_LE ||
                 c->op == MODEL_CONDITION_GT || c->op == MODEL_CONDITION_GE;
    if (slice && model_type_has_duration(type))
        return base_err_set(
            p->err, BASE_E_INVALID,
            type->kind == MODEL_TYPE_DURATION ? "Slice conditions are not supported on durations"
            : model_type_is_collection(type)
                ? "Slice conditions are not supported on collections containing durations"
            : type->kind == MODEL_TYPE_TUPLE
                ? "Slice conditions are not supported on tuples containing durations"
                : "Slice conditions are not supported on UDTs containing durations");
    return BASE_OK;
}

/* Prepares IN ?, whose bind marker is bound to a list of operands. */
static int prepare_bound_list(struct cqli_prepare *p, const struct cql_relation *parsed,
                              struct cqli_condition *c)
{
    const struct model_type *list =
        cqli_make_collection_type(p->arena, MODEL_TYPE_LIST, &c->type, 1);
    if (!list)
        return cqli_prepare_no_memory(p);

    c->is_list = true;
    c->type = list;
    return cqli_expr_prepare_part(p, parsed->value, "in", c->column, list, &c->operands[0]);
}

static int prepare_operands(struct cqli_prepare *p, const struct cql_relation *parsed,
                            struct cqli_condition *c)
{
    bool in = parsed->op == CQL_OP_IN && parsed->value->kind == CQL_TERM_TUPLE;
    const struct cql_term *term = in ? parsed->value->items : parsed->value;
    size_t count = in ? parsed->value->item_count : 1;
    c->operands = base_arena_alloc(p->arena, (count + 1) * sizeof(*c->operands));
    if (!c->operands)
        return cqli_prepare_no_memory(p);
    c->operand_count = count;
    if (parsed->op == CQL_OP_IN && !in)
        return prepare_bound_list(p, parsed, c);
    for (size_t i = 0; i < count; i++, term = term->next)
        BASE_TRY(cqli_expr_prepare(p, term, c->column->name, c->type, &c->operands[i]));
    return BASE_OK;
}

static int prepare_condition(struct cqli_prepare *p, const struct cql_relation *parsed,
                             struct cqli_condition *c)
{
    if (parsed->left == CQL_LEFT_TUPLE || parsed->left == CQL_LEFT_TOKEN || !parsed->columns)
        return base_err_set(p->err, BASE_E_INVALID,
                            "IF conditions can only be applied to single columns");
    BASE_TRY(cqli_column_find(p, parsed->columns->name, &c->column));
    if (model_column_is_key(c->column))
        return base_err_set(p->err, BASE_E_INVALID,
                            "PRIMARY KEY column '%.*s' cannot have IF conditions",
                            BASE_SLICE_ARG(c->column->name));
    if (c->column->type->kind == MODEL_TYPE_COUNTER)
        return base_err_set(p->err, BASE_E_INVALID, "Conditions on counters are not supported");
    c->type = c->column->type;
    if (parsed->left != CQL_LEFT_COLUMN)
        BASE_TRY(prepare_part(p, parsed, c));
    BASE_TRY(check_operator(p, parsed, c));
    return prepare_operands(p, parsed, c);
}

int cqli_conditions_prepare(struct cqli_prepare *p, struct cqli_modify *m)
{
    size_t count = 0;
    for (const struct cql_relation *r = p->statement->modify.conditions; r; r = r->next)
        count++;
    m->conditions = base_arena_zalloc(p->arena, (count + 1) * sizeof *m->conditions);
    if (!m->conditions)
        return cqli_prepare_no_memory(p);

    for (int statics = 0; statics < 2;
         statics++) { /* regular columns first, the order of the result's columns */
        for (const struct cql_relation *r = p->statement->modify.conditions; r; r = r->next) {
            struct cqli_condition c = {.element = MODEL_CONDITION_WHOLE};
            const struct model_column *column =
                r->columns ? model_table_column(p->table, r->columns->name) : NULL;
            if ((column && column->kind == MODEL_COLUMN_STATIC) != (statics != 0))
                continue;
            BASE_TRY(prepare_condition(p, r, &c));
            m->conditions[m->condition_count++] = c;
        }
    }
    return BASE_OK;
}

/* Evaluation. */

/* Returns true if the operand is UNSET and must be skipped. IN (...) ignores such an operand, and
 * CONTAINS and CONTAINS KEY never match it. */
static bool is_skipped_operand(const struct cqli_condition *c, const struct cql_value *value)
{
    return value->state == CQL_VALUE_UNSET && !c->is_list &&
           (c->op == MODEL_CONDITION_IN || c->op == MODEL_CONDITION_CONTAINS ||
            c->op == MODEL_CONDITION_CONTAINS_KEY);
}

/* Rejects UNSET, and null with an operator other than =, != and IN. The latter sets *deferred,
 * which means that the error is reported only if all earlier conditions hold. */
static int check_operand(const struct cqli_condition *c, const struct cql_value *value,
                         struct base_err *err, bool *deferred)
{
    if (value->state == CQL_VALUE_UNSET)
        return base_err_set(err, BASE_E_INVALID, "Invalid 'unset' value in condition");
    *deferred = value->state == CQL_VALUE_NULL && c->op != MODEL_CONDITION_EQ &&
                c->op != MODEL_CONDITION_NE && c->op != MODEL_CONDITION_IN;
    if (*deferred)
        return base_err_set(err, BASE_E_INVALID, "Invalid comparison with null for operator \"%s\"",
                            c->op_text);
    return BASE_OK;
}

/* Returns true if the operand is an empty multi-cell collection, which is equivalent to null. */
static bool is_null_operand(const struct cqli_condition *c, struct base_slice value)
{
    const struct model_type *type = c->column->type;
    return c->element == MODEL_CONDITION_WHOLE && c->op != MODEL_CONDITION_CONTAINS &&
           c->op != MODEL_CONDITION_CONTAINS_KEY && model_type_is_multicell(type) &&
           model_type_is_collection(type) && value.len == 4 && base_get_be32(value.data) == 0;
}

/* Rejects <, <=, > and >= with an empty collection, and then sets *deferred. */
static int check_empty(const struct cqli_condition *c, struct base_err *err, bool *deferred)
{
    const enum model_type_kind kind = c->column->type->kind;
    if (c->op == MODEL_CONDITION_EQ || c->op == MODEL_CONDITION_NE || c->op == MODEL_CONDITION_IN)
        return BASE_OK;
    *deferred = true;
    return base_err_set(err, BASE_E_INVALID,
                        "Invalid comparison with an empty %s for operator \"%s\"",
                        model_type_traits[kind]->name, c->op_text);
}

/* Splits the list that is bound to IN ? into operands. */
static int split_list_operands(struct cqli_update *u, const struct cqli_condition *c,
                               struct base_slice list, struct model_condition_operand **out,
                               size_t *count)
{
    struct model_elements it;
    if (!model_elements_begin(&it, c->type, list) || it.left > list.len)
        return base_err_set(u->eval.err, BASE_E_INVALID, "Invalid list of values for IN");
    *count = it.left;
    *out = base_arena_alloc(u->eval.arena, (*count + 1) * sizeof **out);
    if (!*out)
        return cqli_eval_no_memory(&u->eval);
    for (size_t i = 0; i < *count; i++) {
        struct model_condition_operand *to = &(*out)[i];
        if (!model_elements_next(&it, &to->value, &to->is_null))
            return base_err_set(u->eval.err, BASE_E_INVALID, "Invalid list of values for IN");
        to->is_null = to->is_null || is_null_operand(c, to->value);
    }
    return BASE_OK;
}

static int eval_operands(struct cqli_update *u, const struct cqli_condition *c,
                         struct model_condition_operand **out, size_t *count, bool *deferred)
{
    struct cql_value value;
    *count = 0;
    *out = base_arena_alloc(u->eval.arena, (c->operand_count + 1) * sizeof **out);
    if (!*out)
        return cqli_eval_no_memory(&u->eval);

    for (size_t i = 0; i < c->operand_count; i++) {
        BASE_TRY(cqli_expr_eval(c->operands[i], &u->eval, &value));
        if (c->is_list && value.state == CQL_VALUE_NULL)
            return base_err_set(u->eval.err, BASE_E_INVALID, "Invalid null list in IN condition");
        if (value.state == CQL_VALUE_SET && !c->is_list && is_null_operand(c, value.bytes)) {
            BASE_TRY(check_empty(c, u->eval.err, deferred));
            value = (struct cql_value){.state = CQL_VALUE_NULL};
        }

        if (is_skipped_operand(c, &value))
            continue;
        BASE_TRY(check_operand(c, &value, u->eval.err, deferred));
        if (c->is_list)
            return split_list_operands(u, c, value.bytes, out, count);
        (*out)[(*count)++] =
            (struct model_condition_operand){value.state == CQL_VALUE_NULL, value.bytes};
    }
    return BASE_OK;
}

/* Evaluates which part of the column is compared, as a cell path or a list index. Sets *none if no
 * row can have that part. */
static int eval_part(struct cqli_update *u, const struct cqli_condition *c, struct base_buf *path,
                     uint32_t *index, bool *is_absent)
{
    struct cql_value key;
    *index = 0;
    *is_absent = false;
    if (c->element == MODEL_CONDITION_WHOLE)
        return BASE_OK;
    if (!c->key)
        return cqli_check_alloc(u->eval.err, model_path_put_field(c->field, path));

    BASE_TRY(cqli_expr_eval(c->key, &u->eval, &key));
    *is_absent = key.state == CQL_VALUE_UNSET && c->element == MODEL_CONDITION_PATH;
    if (*is_absent)
        return BASE_OK;

    const char *what = c->element == MODEL_CONDITION_INDEX ? "list" : "map";
    if (key.state != CQL_VALUE_SET)
        return base_err_set(u->eval.err, BASE_E_INVALID, "Invalid %s value for %s element access",
                            key.state == CQL_VALUE_NULL ? "null" : "unset", what);

    if (c->element == MODEL_CONDITION_PATH)
        return model_path_put(c->column->type, key.bytes, path, NULL, u->eval.err);
    int32_t i = key.bytes.len == 4 ? (int32_t)base_get_be32(key.bytes.data) : -1;
    if (i < 0)
        return base_err_set(u->eval.err, BASE_E_INVALID, "Invalid negative list index %d", i);
    *index = (uint32_t)i;
    return BASE_OK;
}

/* Returns true if a null value satisfies the condition. */
static bool holds_for_null(const struct cqli_condition *c,
                           const struct model_condition_operand *operands, size_t count)
{
    bool has_null_operand = false;
    for (size_t i = 0; i < count; i++)
        has_null_operand = has_null_operand || operands[i].is_null;
    return c->op == MODEL_CONDITION_NE
               ? !has_null_operand
               : has_null_operand && (c->op == MODEL_CONDITION_EQ || c->op == MODEL_CONDITION_IN);
}

/* Evaluates the operands of one condition and appends its encoding for the row `ckey`. Sets
 * *deferred if the returned error must be deferred. */
static int put_condition(struct cqli_update *u, const struct cqli_condition *c,
                         struct base_slice ckey, struct base_buf *out, bool *deferred)
{
    struct model_condition_operand *operands;
    struct base_buf path;
    size_t count;
    uint32_t index;
    bool is_absent;

    base_buf_init_in_arena(&path, u->eval.arena, MODEL_PATH_LEN_MAX);
    BASE_TRY(eval_operands(u, c, &operands, &count, deferred));
    BASE_TRY(eval_part(u, c, &path, &index, &is_absent));

    int rc = BASE_OK;
    if (is_absent && holds_for_null(c, operands, count))
        rc = model_condition_put_row(out, MODEL_CONDITION_FETCH, ckey);
    else if (is_absent || count == 0) /* encode as IN (), which never holds */
        rc = model_condition_put_column(out, ckey, c->column->id, MODEL_CONDITION_IN,
                                        MODEL_CONDITION_WHOLE, (struct base_slice){0}, 0, operands,
                                        0);
    else
        rc = model_condition_put_column(out, ckey, c->column->id, c->op, c->element,
                                        base_buf_view(&path), index, operands, count);
    return cqli_check_alloc(u->eval.err, rc);
}

/* Saves the error of a condition that cannot be evaluated, and encodes a condition that always
 * holds in its place. */
static int defer_error(struct cqli_update *u, struct base_buf *out, struct cqli_row_conditions *to)
{
    struct base_err *err = base_arena_alloc(u->eval.arena, sizeof(struct base_err));
    if (!err)
        return cqli_eval_no_memory(&u->eval);
    base_err_copy(err, u->eval.err);
    to->deferred = err;
    to->count++;
    int rc = model_condition_put_row(out, MODEL_CONDITION_FETCH, to->ckey);
    return cqli_check_alloc(u->eval.err, rc);
}

static int put_conditions(struct cqli_update *u, bool statics, struct base_buf *out,
                          struct cqli_row_conditions *to)
{
    const struct cqli_modify *m = u->modify;
    for (size_t i = 0; i < m->condition_count; i++) {
        const struct cqli_condition *c = &m->conditions[i];
        bool deferred = false;
        if ((c->column->kind == MODEL_COLUMN_STATIC) != statics)
            continue;
        int rc = put_condition(u, c, to->ckey, out, &deferred);
        if (deferred)
            return defer_error(u, out, to);
        BASE_TRY(rc);
        to->count++;
    }
    return BASE_OK;
}

int cqli_update_encode_conditions(struct cqli_update *u, bool statics,
                                  struct cqli_row_conditions *to)
{
    const struct cqli_modify *m = u->modify;
    struct base_buf out;
    base_buf_init_in_arena(&out, u->eval.arena, CQLI_WRITE_LEN_MAX);

    *to = (struct cqli_row_conditions){.item = u->run->next, .kind = m->if_kind};
    if (!statics && m->has_row && u->target.slices.count)
        to->ckey = u->target.slices.ranges[0].lo;
    if (m->if_kind == CQLI_IF_COLUMNS) {
        BASE_TRY(put_conditions(u, statics, &out, to));
    } else if (!statics) {
        to->count = 1;
        const int rc = model_condition_put_row(
            &out,
            m->if_kind == CQLI_IF_EXISTS ? MODEL_CONDITION_EXISTS : MODEL_CONDITION_NOT_EXISTS,
            to->ckey);
        BASE_TRY(cqli_check_alloc(u->eval.err, rc));
    }

    to->conditions = base_buf_view(&out);
    return BASE_OK;
}
