/* Encoding and evaluation of LWT conditions (Cassandra's ColumnCondition).
 *
 * Invariants:
 *  1. Conditions that pass model_conditions_check() always decode, so evaluation can find
 *     corruption only in rows.
 *  2. Only =, != and IN compare with null; every other operator is false for it. A multi-cell
 *     collection without elements is null, also as an operand.
 *  3. The result of an evaluation depends only on the given rows. */
#include "model/row/condition.h"

#include <stdlib.h>

#include "base/container/arena_array.h"
#include "base/container/compare.h"
#include "model/row/cell_path.h"
#include "model/row/merge.h"
#include "model/row/multicell.h"
#include "model/row/mutation.h"
#include "model/schema/table.h"
#include "model/type/key.h"

/* Encoding. */

int model_condition_put_row(struct base_buf *out, enum model_condition_kind kind,
                            struct base_slice ckey)
{
    BASE_TRY(base_buf_put_u8(out, (uint8_t)kind));
    return base_buf_put_bytes(out, ckey);
}

int model_condition_put_column(struct base_buf *out, struct base_slice ckey, uint32_t column,
                               enum model_condition_op op, enum model_condition_element element,
                               struct base_slice path, uint32_t index,
                               const struct model_condition_operand *operands, size_t operand_count)
{
    base_buf_record(out, model_condition_put_row(out, MODEL_CONDITION_COLUMN, ckey));
    base_buf_add_varint(out, column);
    base_buf_add_u8(out, (uint8_t)op);
    base_buf_add_u8(out, (uint8_t)element);
    if (element == MODEL_CONDITION_PATH)
        base_buf_add_bytes(out, path);
    if (element == MODEL_CONDITION_INDEX)
        base_buf_add_le32(out, index);
    base_buf_add_varint(out, operand_count);
    for (size_t i = 0; i < operand_count; i++) {
        base_buf_add_u8(out, !operands[i].is_null);
        if (!operands[i].is_null)
            base_buf_add_bytes(out, operands[i].value);
    }
    return base_buf_end(out);
}

/* Decoding. */

static bool next_operand(struct base_reader *in, struct model_condition_operand *out)
{
    uint8_t is_present;
    *out = (struct model_condition_operand){.is_null = true};
    if (!base_get_u8(in, &is_present) || is_present > 1)
        return base_reader_fail(in);
    out->is_null = !is_present;
    return !is_present || base_get_bytes(in, &out->value);
}

static bool decode_column(struct base_reader *in, struct model_condition *out)
{
    struct model_condition_operand operand;
    uint64_t column;
    uint8_t op, element;
    if (!base_get_varint(in, &column) || column > UINT32_MAX || !base_get_u8(in, &op) ||
        op > MODEL_CONDITION_CONTAINS_KEY || !base_get_u8(in, &element) ||
        element > MODEL_CONDITION_INDEX)
        return false;

    out->column = (uint32_t)column;
    out->op = (enum model_condition_op)op;
    out->element = (enum model_condition_element)element;

    if (element == MODEL_CONDITION_PATH && (!base_get_bytes(in, &out->path) || out->path.len == 0))
        return false;
    if (element == MODEL_CONDITION_INDEX && !base_get_u32le(in, &out->index))
        return false;

    if (!base_get_varint(in, &out->operand_count) ||
        (out->operand_count != 1 && op != MODEL_CONDITION_IN))
        return false;

    out->operands = *in;
    for (uint64_t i = 0; i < out->operand_count; i++)
        if (!next_operand(in, &operand))
            return false;
    out->operands.end = in->next;
    return true;
}

bool model_condition_decode(struct base_reader *in, struct model_condition *out)
{
    uint8_t kind;
    *out = (struct model_condition){0};
    if (!base_get_u8(in, &kind) || kind < MODEL_CONDITION_EXISTS || kind > MODEL_CONDITION_FETCH ||
        !base_get_bytes(in, &out->ckey) || (out->ckey.len && !model_ckey_is_valid(out->ckey, true)))
        return base_reader_fail(in);
    out->kind = (enum model_condition_kind)kind;
    if (out->kind == MODEL_CONDITION_COLUMN && !decode_column(in, out)) {
        *out = (struct model_condition){0};
        return base_reader_fail(in);
    }
    return true;
}

/* Validation. */

/* Returns the type of the column or element that the condition compares, or NULL if the condition
 * does not suit the column. */
static const struct model_type *compared_type(const struct model_condition *c,
                                              const struct model_type *type)
{
    if (c->element == MODEL_CONDITION_WHOLE)
        return type;
    if (c->element == MODEL_CONDITION_INDEX)
        return type->kind == MODEL_TYPE_LIST ? type->params[0] : NULL;
    uint16_t field;
    if (type->kind == MODEL_TYPE_MAP)
        return type->params[1];
    if (type->kind != MODEL_TYPE_UDT || !model_path_get_field(c->path, &field) ||
        field >= type->param_count)
        return NULL;
    return type->params[field];
}

/* Returns the type that the operands must have, or NULL if the operator does not apply. */
static const struct model_type *operand_type(const struct model_condition *c,
                                             const struct model_type *compared)
{
    const bool is_map = compared->kind == MODEL_TYPE_MAP;
    if (c->op == MODEL_CONDITION_CONTAINS)
        return model_type_is_collection(compared) ? compared->params[is_map ? 1 : 0] : NULL;
    if (c->op == MODEL_CONDITION_CONTAINS_KEY)
        return is_map ? compared->params[0] : NULL;
    return compared;
}

static bool accepts_null(enum model_condition_op op)
{
    return op == MODEL_CONDITION_EQ || op == MODEL_CONDITION_NE || op == MODEL_CONDITION_IN;
}

/* Checks that the path of a condition on a map element decodes to a key of the map's type. */
static int check_path(const struct model_condition *c, const struct model_type *type,
                      struct base_err *err)
{
    struct base_slice key;
    if (c->element != MODEL_CONDITION_PATH || type->kind != MODEL_TYPE_MAP)
        return BASE_OK;
    BASE_AUTO_BUF(scratch, MODEL_PATH_LEN_MAX);
    int rc = model_path_get(type, &(struct model_cell){.path = c->path}, &scratch, &key, err);
    return rc == BASE_E_CORRUPT ? BASE_E_INVALID : rc;
}

static int check_column(const struct model_condition *c, const struct model_table *table,
                        struct base_err *err)
{
    const struct model_column *column = model_table_column_by_id(table, c->column);
    if (!column || (column->kind != MODEL_COLUMN_REGULAR && column->kind != MODEL_COLUMN_STATIC))
        return base_err_set(err, BASE_E_INVALID, "condition refers to an unknown column");

    const struct model_type *compared = compared_type(c, column->type);
    const struct model_type *type = compared ? operand_type(c, compared) : NULL;
    if (!type || (column->kind == MODEL_COLUMN_STATIC) != (c->ckey.len == 0) ||
        column->type->kind == MODEL_TYPE_COUNTER)
        return base_err_set(err, BASE_E_INVALID, "condition is not valid for column %.*s",
                            BASE_SLICE_ARG(column->name));

    struct base_reader operands = c->operands;
    for (uint64_t i = 0; i < c->operand_count; i++) {
        struct model_condition_operand operand;
        if (!next_operand(&operands, &operand) || (operand.is_null && !accepts_null(c->op)))
            return base_err_set(err, BASE_E_INVALID,
                                "invalid comparison with null in condition on %.*s",
                                BASE_SLICE_ARG(column->name));
        int rc = operand.is_null ? BASE_OK : model_value_validate(type, operand.value, err);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc, "condition on %.*s", BASE_SLICE_ARG(column->name));
    }

    return check_path(c, column->type, err);
}

int model_conditions_check(struct base_slice conditions, const struct model_table *table,
                           struct base_err *err)
{
    struct base_reader in = base_reader(conditions);
    uint64_t count;
    if (!base_get_varint(&in, &count) || count == 0)
        return base_err_set(err, BASE_E_INVALID, "conditions are missing or malformed");
    for (uint64_t i = 0; i < count; i++) {
        struct model_condition c;
        if (!model_condition_decode(&in, &c))
            return base_err_set(err, BASE_E_INVALID, "malformed conditions");
        if (c.kind == MODEL_CONDITION_COLUMN)
            BASE_TRY(check_column(&c, table, err));
    }
    return base_reader_left(&in)
               ? base_err_set(err, BASE_E_INVALID, "unexpected bytes after the conditions")
               : BASE_OK;
}

bool model_conditions_check_current_rows(struct base_slice current)
{
    struct base_reader in = base_reader(current);
    struct base_slice ckey, row, last = {0};
    uint64_t count;
    if (!base_get_varint(&in, &count))
        return false;
    for (uint64_t i = 0; i < count; i++) {
        if (!base_get_bytes(&in, &ckey) || !base_get_bytes(&in, &row) ||
            (i && base_slice_compare(last, ckey) >= 0) ||
            (ckey.len && ckey.data[ckey.len - 1] != MODEL_KEY_AT) || !model_row_check(row))
            return false;
        last = ckey;
    }
    return base_reader_left(&in) == 0;
}

/* Slices to read. */

int model_conditions_compute_slices(struct base_arena *arena, struct base_slice conditions,
                                    struct base_slice mutation, struct model_slices *out,
                                    struct base_err *err)
{
    struct base_reader in = base_reader(conditions), bytes = base_reader(mutation);
    struct model_mutation m = {0};
    struct base_slice ckey, row;
    uint64_t count;
    *out = (struct model_slices){0};

    if (!base_get_varint(&in, &count) || count > conditions.len ||
        (mutation.len && !model_mutation_decode(&bytes, &m)))
        return base_err_set(err, BASE_E_CORRUPT, "malformed conditions");

    size_t n = 0, kept = 0;
    struct model_range *ranges =
        base_arena_alloc(arena, (size_t)(count + m.row_count + 1) * sizeof *ranges);
    if (!ranges)
        return base_err_no_memory(err, "conditions");

    /* Each row that a condition or the mutation names becomes a slice. */
    for (uint64_t i = 0; i < count; i++) {
        struct model_condition c;
        if (!model_condition_decode(&in, &c))
            return base_err_set(err, BASE_E_CORRUPT, "malformed conditions");
        if (c.ckey.len)
            ranges[n++] = (struct model_range){c.ckey, c.ckey};
    }

    while (m.row_count-- > 0) {
        if (!model_mutation_next_row(&m.rows, &ckey, &row))
            return base_err_set(err, BASE_E_CORRUPT, "malformed mutation");
        ranges[n++] = (struct model_range){ckey, ckey};
    }
    qsort(ranges, n, sizeof *ranges, model_compare_ranges);

    /* A row may be named more than once. */
    for (size_t i = 0; i < n; i++)
        if (kept == 0 || !base_slice_equal(ranges[kept - 1].lo, ranges[i].lo))
            ranges[kept++] = ranges[i];
    *out = (struct model_slices){ranges, kept};
    return BASE_OK;
}

/* Evaluation. */

struct evaluator {
    const struct model_table *table;
    struct base_buf scratch;
    struct base_err *err;
    /* The live elements of the row that find_cell() has searched last, in the order of cells. */
    const uint8_t *listed_row;
    struct element {
        uint32_t column;
        struct base_slice path, value;
    } * elements;
    size_t element_count, element_cap;
    size_t condition_count, visits; /* see count_visits() */
};

static int report_corrupt_row(struct evaluator *eval)
{
    return base_err_set(eval->err, BASE_E_CORRUPT, "cannot evaluate condition: corrupt row");
}

static int list_elements(struct evaluator *eval, struct base_slice encoded)
{
    struct model_cells it;
    struct model_cell cell;
    int n = 0;
    eval->element_count = 0;
    if (!model_cells_open(encoded, &it))
        return report_corrupt_row(eval);

    while ((n = model_cells_next(&it, &cell)) > 0) {
        if (!model_cell_is_live(&cell) || !cell.path.len)
            continue;
        if (base_array_reserve((void **)&eval->elements, &eval->element_cap,
                               eval->element_count + 1, sizeof *eval->elements) != BASE_OK)
            return base_err_no_memory(eval->err, "conditions");
        eval->elements[eval->element_count++] =
            (struct element){cell.column, cell.path, cell.value};
    }
    eval->listed_row = encoded.data;
    return n < 0 ? report_corrupt_row(eval) : BASE_OK;
}

/* Looks up the element that the condition names in a multi-cell column. */
static int find_cell(struct evaluator *eval, const struct model_condition *c,
                     struct base_slice encoded, struct base_slice *value, bool *is_null)
{
    const bool is_by_index = c->element == MODEL_CONDITION_INDEX;
    if (encoded.len == 0)
        return BASE_OK;
    if (encoded.data != eval->listed_row)
        BASE_TRY(list_elements(eval, encoded));

    size_t low = 0;
    for (size_t high = eval->element_count; low < high;) {
        const size_t mid = low + (high - low) / 2;
        const struct element *e = &eval->elements[mid];
        if (e->column < c->column ||
            (e->column == c->column && !is_by_index && base_slice_compare(e->path, c->path) < 0))
            low = mid + 1;
        else
            high = mid;
    }

    const uint64_t at = (uint64_t)low + (is_by_index ? c->index : 0);
    *is_null = at >= eval->element_count || eval->elements[at].column != c->column ||
               (!is_by_index && !base_slice_equal(eval->elements[at].path, c->path));
    if (!*is_null)
        *value = eval->elements[at].value;
    return BASE_OK;
}

/* Looks up the element or field that the condition names in a frozen value. */
static int find_frozen_element(struct evaluator *eval, const struct model_condition *c,
                               const struct model_type *type, struct base_slice frozen_value,
                               struct base_slice *value, bool *is_null)
{
    struct model_elements it;
    struct base_slice element, map_value, key = {0};
    bool null, map_value_is_null = false;
    uint16_t field = 0;
    size_t start = eval->scratch.len;

    if (type->kind == MODEL_TYPE_MAP) {
        BASE_TRY(model_path_get(type, &(struct model_cell){.path = c->path}, &eval->scratch, &key,
                                eval->err));
    } else if (type->kind == MODEL_TYPE_UDT && !model_path_get_field(c->path, &field)) {
        return report_corrupt_row(eval);
    }
    eval->scratch.len = start; /* nothing else is appended while `key` is in use */

    if (!model_elements_begin(&it, type, frozen_value))
        return report_corrupt_row(eval);
    for (uint32_t i = 0; it.left > 0; i++) {
        if (!model_elements_next(&it, &element, &null) ||
            (type->kind == MODEL_TYPE_MAP &&
             !model_elements_next(&it, &map_value, &map_value_is_null)))
            return report_corrupt_row(eval);

        bool found = type->kind == MODEL_TYPE_MAP
                         ? model_value_compare(type->params[0], element, key) == 0
                         : i == (type->kind == MODEL_TYPE_UDT ? field : c->index);
        if (found) {
            *value = type->kind == MODEL_TYPE_MAP ? map_value : element;
            *is_null = type->kind == MODEL_TYPE_MAP ? map_value_is_null : null;
            return BASE_OK;
        }
    }
    return BASE_OK;
}

/* Looks up the column, element or field of `row` that the condition compares. `*value` may point
 * into the evaluator's scratch buffer. */
static int find_value(struct evaluator *eval, const struct model_condition *c,
                      const struct model_type *type, struct base_slice row,
                      struct base_slice *value, bool *is_null)
{
    bool is_multicell = model_type_is_multicell(type);
    *value = (struct base_slice){0};
    *is_null = true;
    if (is_multicell && c->element != MODEL_CONDITION_WHOLE)
        return find_cell(eval, c, row, value, is_null);
    BASE_TRY(model_row_get_column(row, c->column, type, &eval->scratch, value, is_null, eval->err));
    if (c->element == MODEL_CONDITION_WHOLE || *is_null)
        return BASE_OK;
    struct base_slice frozen_value = *value;
    *is_null = true;
    return find_frozen_element(eval, c, type, frozen_value, value, is_null);
}

/* Returns whether a comparison holds for a value that has the given order to its operand. */
static bool order_satisfies(enum model_condition_op op, int order)
{
    if (order < 0)
        return op == MODEL_CONDITION_LT || op == MODEL_CONDITION_LE || op == MODEL_CONDITION_NE;
    if (order > 0)
        return op == MODEL_CONDITION_GT || op == MODEL_CONDITION_GE || op == MODEL_CONDITION_NE;
    return op != MODEL_CONDITION_LT && op != MODEL_CONDITION_GT && op != MODEL_CONDITION_NE;
}

static int evaluate_operand(struct evaluator *eval, const struct model_condition *c,
                            const struct model_type *type, struct base_slice value, bool is_null,
                            const struct model_condition_operand *operand, bool *holds)
{
    *holds = false;
    if (operand->is_null || is_null) {
        bool both = operand->is_null && is_null;
        *holds = c->op == MODEL_CONDITION_NE ? !both : both && accepts_null(c->op);
        return BASE_OK;
    }
    if (c->op == MODEL_CONDITION_CONTAINS || c->op == MODEL_CONDITION_CONTAINS_KEY) {
        const int found =
            model_collection_search(type, value, c->op == MODEL_CONDITION_CONTAINS, operand->value);
        *holds = found > 0;
        return found < 0 ? report_corrupt_row(eval) : BASE_OK;
    }
    *holds = order_satisfies(c->op, model_value_compare(type, value, operand->value));
    return BASE_OK;
}

/* Refuses conditions that would walk through large collections too often. An evaluation cannot
 * yield, and invariant 3 rules out a limit on its time. A coordinator takes INVALID, unlike LIMIT,
 * as proof that nothing was written. */
static int count_visits(struct evaluator *eval, const struct model_condition *c,
                        const struct model_type *type, struct base_slice row)
{
    enum { FREE_CONDITIONS = 32, VISITS_MAX = 16 << 20, FROZEN_ELEMENT_BYTES = 8 };
    if (++eval->condition_count <= FREE_CONDITIONS || row.len == 0)
        return BASE_OK;

    const bool is_listed = row.data == eval->listed_row;
    if (!is_listed)
        BASE_TRY(list_elements(eval, row));
    if (!is_listed || !model_type_is_multicell(type) || c->element == MODEL_CONDITION_WHOLE)
        eval->visits += eval->element_count;
    if (model_type_is_collection(type) && !model_type_is_multicell(type))
        eval->visits += row.len / FROZEN_ELEMENT_BYTES;

    if (eval->visits <= VISITS_MAX)
        return BASE_OK;
    return base_err_set(eval->err, BASE_E_INVALID,
                        "the IF conditions visit too many elements of collections: "
                        "use fewer conditions");
}

/* Evaluates a condition on a column of `row`, which is empty if the row does not exist. The
 * condition holds if any of its operands matches. */
static int evaluate_column(struct evaluator *eval, const struct model_condition *c,
                           struct base_slice row, bool *holds)
{
    const struct model_column *column = model_table_column_by_id(eval->table, c->column);
    struct base_reader operands = c->operands;
    struct base_slice value;
    bool is_null;
    BASE_ASSERT(column);
    BASE_TRY(count_visits(eval, c, column->type, row));
    const struct model_type *type = compared_type(c, column->type);
    base_buf_reset(&eval->scratch);
    int rc = find_value(eval, c, column->type, row, &value, &is_null);
    *holds = false;
    for (uint64_t i = 0; rc == BASE_OK && !*holds && i < c->operand_count; i++) {
        struct model_condition_operand operand;
        bool decoded = next_operand(&operands, &operand);
        BASE_ASSERT(decoded);
        rc = evaluate_operand(eval, c, type, value, is_null, &operand, holds);
    }
    return rc;
}

/* Returns the encoded row with `ckey` by binary search, or an empty slice. */
static struct base_slice find_row(const struct model_condition_row *rows, size_t row_count,
                                  struct base_slice ckey)
{
    _Static_assert(offsetof(struct model_condition_row, ckey) == 0, "rows compare as slices");
    const struct model_condition_row *found =
        row_count ? bsearch(&ckey, rows, row_count, sizeof *rows, base_compare_slices) : NULL;
    return found ? found->row : (struct base_slice){0};
}

/* Appends the existing rows to which the conditions refer, as the result of a failed LWT. The
 * static row is always included. */
int model_conditions_put_rows(struct base_slice conditions, const struct model_condition_row *rows,
                              size_t row_count, struct base_buf *out)
{
    struct base_reader in = base_reader(conditions);
    struct model_condition c;
    uint64_t left = 0;
    size_t count = 0;
    bool *is_referenced = calloc(row_count + 1, sizeof *is_referenced);
    if (!is_referenced)
        return BASE_E_NOMEM;

    is_referenced[0] = row_count && rows[0].ckey.len == 0;
    for (bool more = base_get_varint(&in, &left) && row_count;
         more && left-- && model_condition_decode(&in, &c);) {
        const struct model_condition_row *found =
            bsearch(&c.ckey, rows, row_count, sizeof *rows, base_compare_slices);
        if (found)
            is_referenced[found - rows] = true;
    }

    for (size_t i = 0; i < row_count; i++)
        count += rows[i].row.len && is_referenced[i];
    base_buf_add_varint(out, count);
    for (size_t i = 0; i < row_count; i++) {
        if (!rows[i].row.len || !is_referenced[i])
            continue;
        base_buf_add_bytes(out, rows[i].ckey);
        base_buf_add_bytes(out, rows[i].row);
    }
    free(is_referenced);
    return base_buf_end(out);
}

int model_conditions_evaluate(struct base_slice conditions, const struct model_table *table,
                              const struct model_condition_row *rows, size_t row_count, bool *hold,
                              struct base_buf *current, struct base_err *err)
{
    struct base_reader in = base_reader(conditions);
    struct evaluator eval = {.table = table, .err = err};
    uint64_t count;
    size_t start = current->len;
    int rc = BASE_OK;

    *hold = base_get_varint(&in, &count);
    BASE_ASSERT(*hold && count > 0);

    base_buf_init(&eval.scratch, SIZE_MAX / 2);
    while (rc == BASE_OK && *hold && count-- > 0) {
        struct model_condition c;
        bool decoded = model_condition_decode(&in, &c);
        BASE_ASSERT(decoded);
        struct base_slice row = find_row(rows, row_count, c.ckey);
        if (c.kind == MODEL_CONDITION_COLUMN)
            rc = evaluate_column(&eval, &c, row, hold);
        else if (c.kind != MODEL_CONDITION_FETCH)
            *hold = (row.len > 0) == (c.kind == MODEL_CONDITION_EXISTS);
    }
    base_buf_fini(&eval.scratch);
    free(eval.elements);

    if (rc == BASE_OK && !*hold)
        rc = base_err_explain(err, model_conditions_put_rows(conditions, rows, row_count, current),
                              "return the current values of a failed condition");
    if (rc != BASE_OK) {
        *hold = false;
        current->len = start;
    }
    return rc;
}

int model_condition_rows_append(struct model_condition_rows *rows, struct base_arena *arena,
                                struct base_slice ckey, struct base_slice row)
{
    BASE_TRY(base_arena_array_reserve(arena, (void **)&rows->items, &rows->cap, rows->count + 1,
                                      sizeof *rows->items));
    rows->items[rows->count++] = (struct model_condition_row){ckey, row};
    return BASE_OK;
}
