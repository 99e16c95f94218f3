/* The writetime, maxwritetime and ttl selectors. They apply to a column or to its fields, elements
 * and slices at any depth (CASSANDRA-8877).
 *
 * 1. A frozen value is one cell, so every part that exists has that cell's time. A multi-cell
 *    column has a list of times in cell order, with one entry per field for a UDT. The first
 *    element or field selection picks one entry.
 * 2. The result is null for a part that does not exist and for an empty slice. */
#include "cql/function/function.h"
#include "model/schema/table.h"

enum { WRITETIME, MAXWRITETIME, TTL };

/* The range [first, end) of positions in a column's list of cells. `is_single_cell` is set once an
 * element or field has been selected; deeper selections stay within that cell. */
struct cell_range {
    uint32_t first, end;
    bool is_single_cell;
};

static int corrupt_collection(struct cqli_eval *eval)
{
    return base_err_set(eval->err, BASE_E_CORRUPT, "malformed collection value");
}

/* Cell selection. */

/* Narrows `cell_range` to those whose element or key is within the bounds of `part`. */
static int narrow_range(const struct cqli_expr *part, struct base_slice value,
                        const struct model_type *type, struct cqli_eval *eval,
                        struct cell_range *cell_range)
{
    struct cql_value from = {.state = CQL_VALUE_NULL}, upto = {.state = CQL_VALUE_NULL};
    struct model_elements it;

    if (part->items[1])
        BASE_TRY(cqli_expr_eval(part->items[1], eval, &from));
    if (part->kind == CQLI_EXPR_SLICE && part->items[2])
        BASE_TRY(cqli_expr_eval(part->items[2], eval, &upto));
    if (part->kind == CQLI_EXPR_ELEMENT)
        upto = from;

    if (!model_elements_begin(&it, type, value))
        return corrupt_collection(eval);
    struct cell_range found = {0, 0, part->kind == CQLI_EXPR_ELEMENT};
    for (uint32_t i = 0; it.left; i++) {
        struct base_slice key, ignored;
        bool is_null;
        if (!model_elements_next(&it, &key, &is_null) ||
            (type->kind == MODEL_TYPE_MAP && !model_elements_next(&it, &ignored, &is_null)))
            return corrupt_collection(eval);

        if (i < cell_range->first || i >= cell_range->end ||
            (from.state == CQL_VALUE_SET &&
             model_value_compare(type->params[0], key, from.bytes) < 0) ||
            (upto.state == CQL_VALUE_SET &&
             model_value_compare(type->params[0], key, upto.bytes) > 0))
            continue;
        found.first = found.end ? found.first : i;
        found.end = i + 1;
    }
    *cell_range = found;
    return BASE_OK;
}

/* Narrows `cell_range` by each selection in `part`, from the column outward. */
static int narrow_to_selection(const struct cqli_expr *part, struct base_slice value,
                               const struct model_type *type, struct cqli_eval *eval,
                               struct cell_range *cell_range)
{
    if (part->kind == CQLI_EXPR_COLUMN)
        return BASE_OK;
    BASE_TRY(narrow_to_selection(part->items[0], value, type, eval, cell_range));
    if (cell_range->is_single_cell)
        return BASE_OK;
    if (part->kind != CQLI_EXPR_FIELD)
        return narrow_range(part, value, type, eval, cell_range);
    *cell_range = (struct cell_range){part->number, part->number + 1, true};
    return BASE_OK;
}

/* Cell times. */

/* Extracts the times of `cell_range` from `list`. Yields a list if the call's type is a list, and
 * otherwise the single or greatest entry. */
static int pick_times(const struct cqli_expr *call, struct base_slice list,
                      const struct cell_range *cell_range, struct cqli_eval *eval,
                      struct cql_value *out)
{
    const struct model_type *entry =
        model_type_scalar(call->function->op == TTL ? MODEL_TYPE_INT : MODEL_TYPE_BIGINT);
    const struct model_type list_type = {
        .kind = MODEL_TYPE_LIST, .frozen = true, .param_count = 1, .params = &entry};
    const bool is_list = call->type->kind == MODEL_TYPE_LIST;
    struct model_elements it;
    struct base_buf buf;
    if (!model_elements_begin(&it, &list_type, list))
        return corrupt_collection(eval);

    cqli_eval_begin_buffer(eval, &buf);
    int rc = is_list ? base_buf_put_be32(&buf, cell_range->end - cell_range->first) : BASE_OK;

    for (uint32_t i = 0; rc == BASE_OK && i < cell_range->end; i++) {
        struct base_slice element;
        bool is_null;
        const uint8_t *start = it.reader.next;
        if (!it.left || !model_elements_next(&it, &element, &is_null))
            rc = corrupt_collection(eval);
        else if (i >= cell_range->first && is_list)
            rc = base_buf_put(&buf, start, (size_t)(it.reader.next - start));
        else if (i >= cell_range->first && !is_null &&
                 (out->state != CQL_VALUE_SET ||
                  model_value_compare(entry, element, out->bytes) > 0))
            *out = (struct cql_value){.bytes = element};
    }
    return is_list ? cqli_eval_finish_buffer(eval, &buf, rc, out) : rc;
}

/* Sets *out to whether the selected part exists. A slice must have at least one element. */
static int selection_exists(const struct cqli_expr *selection, struct cqli_eval *eval, bool *out)
{
    struct cql_value value;
    int rc = cqli_expr_eval(selection, eval, &value);
    *out = rc == BASE_OK && value.state == CQL_VALUE_SET &&
           (selection->kind != CQLI_EXPR_SLICE ||
            (value.bytes.len >= 4 && base_get_be32(value.bytes.data) > 0));
    return rc;
}

/* Evaluates writetime, maxwritetime or ttl of the selected column or part in eval->row. */
static int run(const struct cqli_expr *call, const struct cql_value *args, struct cqli_eval *eval,
               struct cql_value *out)
{
    const struct cqli_expr *selection = call->items[0];
    const bool is_whole_column = selection->kind == CQLI_EXPR_COLUMN,
               multicell = model_type_is_multicell(call->column->type);
    struct cql_value times, value;
    bool exists = true;
    (void)args;

    if (!is_whole_column)
        BASE_TRY(selection_exists(selection, eval, &exists));
    if (!exists)
        return BASE_OK;

    int rc = call->function->op == TTL
                 ? cqli_row_ttl(eval->row, call->column, &times, eval->err)
                 : cqli_row_writetime(eval->row, call->column,
                                      call->function->op == MAXWRITETIME && is_whole_column, &times,
                                      eval->err);
    if (rc != BASE_OK || times.state != CQL_VALUE_SET || is_whole_column || !multicell) {
        *out = times;
        return rc;
    }

    /* The times are a list with one entry for each cell, so the selected cells must be located. */
    struct cell_range cell_range = {0, UINT32_MAX, false};
    BASE_TRY(cqli_row_value(eval->row, call->column, &value, eval->err));
    BASE_TRY(narrow_to_selection(selection, value.bytes, call->column->type, eval, &cell_range));
    if (cell_range.first >= cell_range.end)
        return BASE_OK;
    return pick_times(call, times.bytes, &cell_range, eval, out);
}

/* Preparation. */

static const struct cqli_function functions[] = {
    {"writetime", CQLI_FN_ACCEPTS_NULLS, run, MODEL_TYPE_BIGINT, 1, {0}, WRITETIME},
    {"maxwritetime", CQLI_FN_ACCEPTS_NULLS, run, MODEL_TYPE_BIGINT, 1, {0}, MAXWRITETIME},
    {"ttl", CQLI_FN_ACCEPTS_NULLS, run, MODEL_TYPE_INT, 1, {0}, TTL},
};

const struct cqli_function *cqli_find_row_function(const struct cql_term *call)
{
    for (size_t i = 0; i < BASE_COUNT(functions); i++)
        if (!call->name.keyspace.len &&
            base_slice_equal(call->name.name, base_slice_str(functions[i].name)))
            return &functions[i];
    return NULL;
}

/* Returns the column that `term` selects a part of, or NULL if its base is not a column. Sets
 * *is_single_cell if an element or field is selected. */
static const struct cql_term *find_base_column(const struct cql_term *term, bool *is_single_cell)
{
    while (term && (term->kind == CQL_TERM_FIELD || term->kind == CQL_TERM_ELEMENT ||
                    term->kind == CQL_TERM_SLICE)) {
        *is_single_cell = *is_single_cell || term->kind != CQL_TERM_SLICE;
        term = term->items;
    }
    return term && term->kind == CQL_TERM_COLUMN ? term : NULL;
}

int cqli_row_function_prepare(struct cqli_scope *scope, const struct cql_term *call,
                              const struct cqli_expr **out)
{
    struct cqli_prepare *p = scope->prepare;
    const struct cqli_function *function = cqli_find_row_function(call);
    bool is_single_cell = false;
    const struct cql_term *column_term =
        call->item_count == 1 ? find_base_column(call->items, &is_single_cell) : NULL;
    const struct cqli_expr *column, *selection;

    if (!scope->selection)
        return base_err_set(p->err, BASE_E_INVALID,
                            "%s can only be used in the selection clause of a SELECT statement",
                            function->name);
    if (!column_term)
        return base_err_set(p->err, BASE_E_SYNTAX,
                            "%s requires one argument: a column, or a field or element of a column",
                            function->name);

    BASE_TRY(cqli_term_prepare_typed(scope, column_term, &column));
    if (model_column_is_key(column->column))
        return base_err_set(p->err, BASE_E_INVALID,
                            "Cannot use selection function %s on PRIMARY KEY part %.*s",
                            function->name, BASE_SLICE_ARG(column->column->name));
    BASE_TRY(cqli_term_prepare_typed(scope, call->items, &selection));

    const struct model_type *type = model_type_scalar(function->result);
    if (model_type_is_multicell(column->type) && !is_single_cell && function->op != MAXWRITETIME)
        type = cqli_make_collection_type(p->arena, MODEL_TYPE_LIST, &type, 1);

    struct cqli_expr *expr = type ? cqli_expr_new(p, CQLI_EXPR_CELL_FUNCTION, type, 1) : NULL;
    if (!expr)
        return cqli_prepare_no_memory(p);
    expr->function = function;
    expr->column = column->column;
    expr->items[0] = selection;
    return cqli_expr_finish(p, expr, out);
}
