/* Evaluation of a prepared expression tree for one execution or row.
 *
 * The recursion follows the tree, whose depth the grammar limits. Computed values are allocated in
 * eval->arena. All other results borrow from the bound values, the row or the tree. */

#include "base/budget.h"
#include "cql/core/message.h"
#include "cql/expr/expr.h"
#include "cql/expr/tree.h"

int cqli_eval_no_memory(struct cqli_eval *eval)
{
    return base_err_no_memory(eval->err, NULL);
}

void cqli_eval_begin_buffer(struct cqli_eval *eval, struct base_buf *buf)
{
    /* Encoders give this limit to their scratch buffers, which are not in the arena. */
    const struct base_account *account = eval->arena->account;
    const size_t len_max = account ? account->budget->bytes_max : SIZE_MAX;
    base_buf_init_in_arena(buf, eval->arena,
                           len_max < CQLI_VALUE_LEN_MAX ? len_max : CQLI_VALUE_LEN_MAX);
}

int cqli_eval_finish_buffer(struct cqli_eval *eval, struct base_buf *buf, int rc,
                            struct cql_value *out)
{
    *out = (struct cql_value){0};
    if (rc == BASE_OK)
        out->bytes = buf->len ? base_buf_view(buf) : BASE_SLICE_LIT("");
    if (rc == BASE_E_LIMIT)
        return base_err_set(eval->err, BASE_E_INVALID, "the result is too large");
    return rc == BASE_E_NOMEM ? cqli_eval_no_memory(eval) : rc;
}

int cqli_eval_copy(struct cqli_eval *eval, const void *bytes, size_t len, struct cql_value *out)
{
    *out = (struct cql_value){0};
    return base_arena_copy(eval->arena, base_slice(bytes, len), &out->bytes) == BASE_OK
               ? BASE_OK
               : cqli_eval_no_memory(eval);
}

/* Assigns the members one by one. Building the whole struct on the stack and copying it would stall
 * the CPU until those stores complete. */
static inline void set_null(struct cql_value *out)
{
    out->state = CQL_VALUE_NULL;
    out->bytes = (struct base_slice){0};
}

static int eval_bind(const struct cqli_expr *expr, struct cqli_eval *eval, struct cql_value *out)
{
    if (expr->number >= eval->value_count)
        return base_err_set(eval->err, BASE_E_INVALID, "Invalid amount of bind variables");
    const struct cql_value *value = &eval->values[expr->number];
    out->state = value->state;
    if (value->state != CQL_VALUE_SET)
        return BASE_OK;
    int rc = cqli_value_check_and_normalize(eval->arena, expr->type, value->bytes, &out->bytes,
                                            eval->err);
    if (rc != BASE_OK)
        set_null(out);
    return rc;
}

/* Collections. */

/* Evaluates the i-th item of a collection, tuple, UDT or vector and appends it as an element. */
static int put_item(const struct cqli_expr *expr, uint32_t i, struct cqli_eval *eval,
                    struct base_buf *out)
{
    const bool fields = model_type_has_fields(expr->type);
    struct cql_value value = {.state = CQL_VALUE_NULL};
    if (expr->items[i])
        BASE_TRY(cqli_expr_eval(expr->items[i], eval, &value));
    if (value.state == CQL_VALUE_UNSET)
        return base_err_set(eval->err, BASE_E_INVALID,
                            fields ? "Invalid unset value for tuple field number %u"
                                   : "unset value is not supported inside collections (element %u)",
                            i);

    /* In SELECT [a, b], column a may be null. Such a list is only returned, never stored. */
    if (value.state == CQL_VALUE_NULL && eval->row && expr->type->kind == MODEL_TYPE_LIST)
        return base_buf_put(out, "\xff\xff\xff\xff", 4);
    if (value.state == CQL_VALUE_NULL && !fields)
        return base_err_set(eval->err, BASE_E_INVALID, "null is not supported inside %s",
                            expr->type->kind == MODEL_TYPE_VECTOR ? "vectors" : "collections");

    int rc = model_element_put(expr->type, model_type_element(expr->type, i), value.bytes,
                               value.state == CQL_VALUE_NULL, out);
    if (rc == BASE_E_INVALID)
        return base_err_set(eval->err, rc, "an empty value is not supported inside vectors");
    return rc;
}

__attribute__((noinline)) static int eval_collection(const struct cqli_expr *expr,
                                                     struct cqli_eval *eval, struct cql_value *out)
{
    const enum model_type_kind kind = expr->type->kind;
    struct base_buf buf;
    cqli_eval_begin_buffer(eval, &buf);
    int rc = BASE_OK;

    if (model_type_is_collection(expr->type)) {
        uint8_t count[4];
        base_put_be32(count, kind == MODEL_TYPE_MAP ? expr->item_count / 2 : expr->item_count);
        rc = base_buf_put(&buf, count, 4);
    }
    for (uint32_t i = 0; rc == BASE_OK && i < expr->item_count; i++)
        rc = put_item(expr, i, eval, &buf);

    /* The serialized form of a set or map is sorted and has no duplicates. */
    if (rc == BASE_OK && (kind == MODEL_TYPE_SET || kind == MODEL_TYPE_MAP)) {
        struct base_buf sorted;
        cqli_eval_begin_buffer(eval, &sorted);
        rc = model_value_normalize(expr->type, base_buf_view(&buf), &sorted, eval->err);
        buf = sorted;
    }
    return cqli_eval_finish_buffer(eval, &buf, rc, out);
}

int cqli_eval_corrupt(struct cqli_eval *eval, const struct model_type *type)
{
    char text[CQLI_TYPE_TEXT_SIZE];
    return base_err_set(eval->err, BASE_E_CORRUPT, "corrupt value of type %s",
                        cqli_format_type(type, text));
}

/* Extracts field or element number `index` from the serialized UDT or list `container`. Leaves *out
 * null if the value lacks it. */
static int get_element(const struct cqli_expr *expr, struct cqli_eval *eval,
                       struct base_slice container, int64_t index, struct cql_value *out)
{
    struct model_elements it;
    struct base_slice element;
    bool is_null;
    const struct model_type *type = expr->items[0]->type;
    if (!model_elements_begin(&it, type, container))
        return cqli_eval_corrupt(eval, type);
    for (int64_t i = 0; i <= index && it.left; i++) {
        if (!model_elements_next(&it, &element, &is_null))
            return cqli_eval_corrupt(eval, type);
        if (i == index && !is_null)
            *out = (struct cql_value){.bytes = element};
    }
    return BASE_OK;
}

struct entry {
    struct base_slice key, value;
};

/* A scan of the set elements or map keys between two inclusive bounds. Selecting one element uses
 * equal bounds. */
struct range {
    const struct model_type *type;
    struct cql_value from, upto; /* null means unbounded */
    struct base_buf *out;        /* receives the encoded entries of a slice; otherwise NULL */
    uint32_t count;
    struct cql_value found;   /* value of the last matching entry */
    struct base_buf *entries; /* receives a struct entry for each entry; may be NULL */
};

static bool is_in_range(const struct range *range, struct base_slice key)
{
    const struct model_type *type = range->type->params[0];
    return (range->from.state != CQL_VALUE_SET ||
            model_value_compare(type, range->from.bytes, key) <= 0) &&
           (range->upto.state != CQL_VALUE_SET ||
            model_value_compare(type, key, range->upto.bytes) <= 0);
}

/* Scans the serialized set or map `container` and records the entries within the bounds in
 * `range`. */
static int scan_range(struct range *range, struct cqli_eval *eval, struct base_slice container)
{
    struct model_elements it;
    set_null(&range->found);
    if (!model_elements_begin(&it, range->type, container))
        return cqli_eval_corrupt(eval, range->type);

    while (it.left) {
        struct base_slice key, value;
        bool is_null;
        const uint8_t *start = it.reader.next;
        if (!model_elements_next(&it, &key, &is_null) || is_null)
            return cqli_eval_corrupt(eval, range->type);
        value = key;
        if (range->type->kind == MODEL_TYPE_MAP &&
            (!model_elements_next(&it, &value, &is_null) || is_null))
            return cqli_eval_corrupt(eval, range->type);

        if (range->entries && base_buf_put(range->entries, &(struct entry){key, value},
                                           sizeof(struct entry)) != BASE_OK)
            return cqli_eval_no_memory(eval);
        if (!is_in_range(range, key))
            continue;
        range->found = (struct cql_value){.bytes = value};
        range->count++;
        if (range->out)
            BASE_TRY(base_buf_put(range->out, start, (size_t)(it.reader.next - start)));
    }
    return BASE_OK;
}

/* Finds the element range->from in a column of the current row. If several are selected from one
 * column, the second scan lists the entries, and the others search that list. */
static int find_in_column(struct range *range, struct cqli_eval *eval, struct base_slice container)
{
    struct cqli_element_index *index = eval->elements;
    if (index->collection != container.data || !index->entries.len) {
        range->entries = index->collection == container.data ? &index->entries : NULL;
        index->collection = container.data;
        base_buf_reset(&index->entries);
        return scan_range(range, eval, container);
    }

    set_null(&range->found);
    for (size_t low = 0, high = index->entries.len / sizeof(struct entry); low < high;) {
        const size_t mid = low + (high - low) / 2;
        struct entry entry;
        memcpy(&entry, index->entries.data + mid * sizeof entry, sizeof entry);
        const int order = model_value_compare(range->type->params[0], entry.key, range->from.bytes);
        if (order == 0)
            range->found = (struct cql_value){.bytes = entry.value};
        if (order < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return BASE_OK;
}

/* Evaluates c[key] or c[from..to] on the serialized set or map `container`. */
static int eval_range(const struct cqli_expr *expr, struct cqli_eval *eval,
                      struct base_slice container, struct cql_value *out)
{
    struct range range = {
        .type = expr->items[0]->type, .from.state = CQL_VALUE_NULL, .upto.state = CQL_VALUE_NULL};
    const bool slice = expr->kind == CQLI_EXPR_SLICE;

    if (expr->items[1])
        BASE_TRY(cqli_expr_eval(expr->items[1], eval, &range.from));
    if (slice && expr->items[2])
        BASE_TRY(cqli_expr_eval(expr->items[2], eval, &range.upto));
    if ((expr->items[1] && range.from.state == CQL_VALUE_NULL) ||
        (slice && expr->items[2] && range.upto.state == CQL_VALUE_NULL))
        return base_err_set(eval->err, BASE_E_INVALID, "Invalid null value for %s selection",
                            slice ? "slice" : "element");

    /* An element is the range that begins and ends at its key. */
    if (!slice) {
        if (range.from.state == CQL_VALUE_UNSET)
            return base_err_set(eval->err, BASE_E_INVALID,
                                "Invalid unset value for element selection");
        range.upto = range.from;
        const bool is_column =
            expr->items[0]->kind == CQLI_EXPR_COLUMN && eval->elements && !eval->group;
        BASE_TRY((is_column ? find_in_column : scan_range)(&range, eval, container));
        *out = range.found;
        return BASE_OK;
    }

    /* A slice starts with its number of entries, which is filled in after the scan. */
    struct base_buf buf;
    cqli_eval_begin_buffer(eval, &buf);
    range.out = &buf;
    int rc = base_buf_put(&buf, "\0\0\0\0", 4);
    if (rc == BASE_OK)
        rc = scan_range(&range, eval, container);

    /* null, like a column with no elements */
    if (rc == BASE_OK && !range.count && !range.type->frozen)
        return BASE_OK;
    if (rc == BASE_OK)
        base_put_be32(buf.data, range.count);
    return cqli_eval_finish_buffer(eval, &buf, rc, out);
}

/* Evaluates list[i]. The result is null if the index is out of range. */
static int eval_list_index(const struct cqli_expr *expr, struct cqli_eval *eval,
                           struct base_slice container, struct cql_value *out)
{
    struct cql_value index;
    BASE_TRY(cqli_expr_eval(expr->items[1], eval, &index));
    if (index.state != CQL_VALUE_SET || index.bytes.len != 4)
        return base_err_set(eval->err, BASE_E_INVALID, "Invalid null value for list index");
    return get_element(expr, eval, container, (int32_t)base_get_be32(index.bytes.data), out);
}

/* Evaluates a field, element or slice of items[0]. The result is null if that value is. */
__attribute__((noinline)) static int
eval_subselection(const struct cqli_expr *expr, struct cqli_eval *eval, struct cql_value *out)
{
    struct cql_value container;
    BASE_TRY(cqli_expr_eval(expr->items[0], eval, &container));
    if (container.state != CQL_VALUE_SET)
        return BASE_OK;
    if (expr->kind == CQLI_EXPR_FIELD)
        return get_element(expr, eval, container.bytes, expr->number, out);
    return expr->items[0]->type->kind == MODEL_TYPE_LIST
               ? eval_list_index(expr, eval, container.bytes, out)
               : eval_range(expr, eval, container.bytes, out);
}

/* Tree evaluation. The functions for collections and their parts are not inlined, so that calls
 * nested to CQL_TERM_DEPTH_MAX fit on a small stack. */

/* Evaluates the arguments and calls the function. Unless it has CQLI_FN_ACCEPTS_NULLS, a missing
 * argument makes the result null without a call. *out is null on entry and after an error. */
static int eval_call(const struct cqli_expr *expr, struct cqli_eval *eval, struct cql_value *out)
{
    struct cql_value inline_args[4], *args = inline_args;
    if (expr->item_count > BASE_COUNT(inline_args) &&
        !(args = base_arena_alloc(eval->arena, expr->item_count * sizeof *args)))
        return cqli_eval_no_memory(eval);

    for (uint32_t i = 0; i < expr->item_count; i++) {
        BASE_TRY(cqli_expr_eval(expr->items[i], eval, &args[i]));
        if (args[i].state == CQL_VALUE_UNSET)
            return base_err_set(eval->err, BASE_E_INVALID,
                                "Invalid unset value for argument in call to function %s",
                                expr->function->name);
    }

    if (!(expr->function->flags & CQLI_FN_ACCEPTS_NULLS))
        for (uint32_t i = 0; i < expr->item_count; i++)
            if (cqli_value_is_missing(expr->items[i]->type, &args[i]))
                return BASE_OK;

    const int rc = expr->function->run(expr, args, eval, out);
    if (rc != BASE_OK)
        set_null(out);
    return rc;
}

static inline int eval_node(const struct cqli_expr *expr, struct cqli_eval *eval,
                            struct cql_value *out)
{
    set_null(out);

    /* Within a group, aggregates and columns take their values from the group. */
    if (eval->group && !expr->is_constant) {
        bool found;
        BASE_TRY(eval->group->value_of(eval->group, expr, eval, &found, out));
        if (found)
            return BASE_OK;
    }

    switch (expr->kind) {
    case CQLI_EXPR_CONSTANT:
        *out = expr->value;
        return BASE_OK;
    case CQLI_EXPR_BIND:
        return eval_bind(expr, eval, out);
    case CQLI_EXPR_COLUMN:
        return cqli_row_value(eval->row, expr->column, out, eval->err);
    case CQLI_EXPR_COLLECTION:
        return eval_collection(expr, eval, out);
    case CQLI_EXPR_CELL_FUNCTION:
        return expr->function->run(expr, NULL, eval, out);
    case CQLI_EXPR_REINTERPRET:
        return cqli_expr_eval(expr->items[0], eval, out);
    case CQLI_EXPR_FIELD:
    case CQLI_EXPR_ELEMENT:
    case CQLI_EXPR_SLICE:
        return eval_subselection(expr, eval, out);
    case CQLI_EXPR_CALL:
        return eval_call(expr, eval, out);
    case CQLI_EXPR_AGGREGATE:
        break;
    }
    return base_err_set(eval->err, BASE_E_INVALID,
                        "an aggregate function can only be evaluated over a group of rows");
}

int cqli_expr_eval(const struct cqli_expr *expr, struct cqli_eval *eval, struct cql_value *out)
{
    BASE_TRY(eval_node(expr, eval, out));
    if (base_account_work(eval->arena->account, out->bytes.len) == BASE_OK)
        return BASE_OK;
    set_null(out);
    return cqli_eval_no_memory(eval);
}

bool cqli_value_is_missing(const struct model_type *type, const struct cql_value *value)
{
    if (value->state != CQL_VALUE_SET)
        return true;
    return value->bytes.len == 0 && !model_type_is_string(type);
}
