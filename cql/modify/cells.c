/* Cell generation. Turns a statement's operations on one column into the cells of a row.
 *
 * Invariants:
 *  1. Cells are added in ascending path order, one per path. Cells from several operations on one
 *     column are sorted and reconciled.
 *  2. As in Cassandra, assigning to a collection writes a tombstone one microsecond before the
 *     statement's timestamp, so the new elements survive it. DELETE of a collection uses the
 *     timestamp of column tombstones, which is normally the statement's.
 *  3. As in Cassandra, each operation on a list sees the effects of the earlier ones.
 *  4. UNSET changes nothing. NULL writes a tombstone, except that adding or removing NULL elements
 *     does nothing. */
#include <stdlib.h>

#include "base/checksum.h"
#include "base/container/arena_array.h"
#include "base/container/compare.h"
#include "cql/expr/row.h"
#include "cql/modify/list.h"
#include "cql/modify/modify_private.h"
#include "model/row/cell_path.h"
#include "model/row/multicell.h"
#include "model/schema/table.h"
#include "model/type/type.h"

/* Collects the cells that the operations write to one multi-cell column. `deletion` is the
 * tombstone of the whole column, if any. */
struct cell_collector {
    struct cqli_update *update;
    const struct model_column *column;
    struct model_cell *items;
    size_t count, cap;
    struct model_deletion deletion;
    /* The list's elements, for operations that read them: the stored elements with the first
     * `applied_count` items applied. It is NULL until the first such operation. */
    struct cqli_list *list;
    size_t applied_count;
};

static int invalid(struct cqli_update *u, const char *text)
{
    return base_err_set(u->eval.err, BASE_E_INVALID, "%s", text);
}

static struct model_cell dead_cell(const struct cqli_update *u, uint32_t column)
{
    return (struct model_cell){
        .column = column, .ts = u->ts, .local_s = u->now_s, .flags = MODEL_CELL_DEAD};
}

static struct model_cell live_cell(const struct cqli_update *u, uint32_t column)
{
    struct model_cell cell = {.column = column, .ts = u->ts};
    if (u->ttl) {
        cell.flags = MODEL_CELL_EXPIRING;
        cell.ttl = u->ttl;
        cell.local_s = u->expires_s;
    }
    return cell;
}

/* Appends a cell. Its path must point into the arena or into the existing row. */
static int add_cell(struct cell_collector *g, const struct model_cell *cell)
{
    struct cqli_eval *eval = &g->update->eval;
    if (base_arena_array_reserve(eval->arena, (void **)&g->items, &g->cap, g->count + 1,
                                 sizeof *g->items) != BASE_OK)
        return cqli_eval_no_memory(eval);
    g->items[g->count++] = *cell;
    return BASE_OK;
}

/* Appends the cell for a set element or a map key. */
static int add_element(struct cell_collector *g, struct base_slice element, bool dead,
                       struct base_slice value)
{
    struct model_cell cell =
        dead ? dead_cell(g->update, g->column->id) : live_cell(g->update, g->column->id);
    struct base_buf path;
    bool exact = true;
    base_buf_init_in_arena(&path, g->update->eval.arena, MODEL_PATH_LEN_MAX);
    BASE_TRY(model_path_put(g->column->type, element, &path, &exact, g->update->eval.err));
    cell.path = base_buf_view(&path);
    cell.path_original = exact ? (struct base_slice){0} : element;
    cell.value = value;
    return add_cell(g, &cell);
}

static int add_field(struct cell_collector *g, uint16_t field, bool dead, struct base_slice value)
{
    struct model_cell cell =
        dead ? dead_cell(g->update, g->column->id) : live_cell(g->update, g->column->id);
    uint8_t *path = base_arena_alloc_aligned(g->update->eval.arena, 2, 1);
    if (!path)
        return cqli_eval_no_memory(&g->update->eval);
    base_put_be16(path, field);
    cell.path = base_slice(path, 2);
    cell.value = value;
    return add_cell(g, &cell);
}

/* Whole collections and UDTs. */

/* Appends a cell with a new path for each list element in `it`. The paths sort after the existing
 * elements, or before them if `prepend` is set. */
static int add_list(struct cell_collector *g, struct model_elements *it, bool prepend)
{
    const struct model_type *list = g->column->type;
    struct base_slice element;
    bool is_null;
    size_t first = g->count;

    while (it->left > 0) {
        struct model_cell cell = live_cell(g->update, g->column->id);
        struct base_buf path;
        if (!model_elements_next(it, &element, &is_null))
            return invalid(g->update, "Invalid list value");
        if (is_null)
            return invalid(g->update, "null is not supported inside collections");

        struct base_uuid position = cqli_next_list_path(g->update->run, prepend);
        base_buf_init_in_arena(&path, g->update->eval.arena, 64);
        BASE_TRY(model_path_put(list, base_slice(position.bytes, sizeof position.bytes), &path,
                                NULL, g->update->eval.err));
        cell.path = base_buf_view(&path);
        cell.value = element;
        BASE_TRY(add_cell(g, &cell));
    }

    /* Each prepended path sorts before the previous one, so reverse the paths to preserve the order
     * of the elements. */
    for (size_t i = first, j = g->count; prepend && i + 1 < j; i++) {
        struct base_slice path = g->items[i].path;
        g->items[i].path = g->items[--j].path;
        g->items[j].path = path;
    }
    return BASE_OK;
}

/* Appends a cell for each element of `value`. If `dead` is set, `value` is a set of elements or
 * keys to remove. */
static int add_elements(struct cell_collector *g, const struct model_type *type,
                        struct base_slice value, bool dead, bool prepend)
{
    struct model_elements it;
    struct base_slice element, map_value = {0};
    bool is_null, map_value_is_null = false;
    if (!model_elements_begin(&it, type, value))
        return invalid(g->update, "Invalid collection value");

    if (type->kind == MODEL_TYPE_LIST)
        return add_list(g, &it, prepend);
    for (uint16_t field = 0; it.left > 0; field++) {
        if (!model_elements_next(&it, &element, &is_null) ||
            (type->kind == MODEL_TYPE_MAP &&
             !model_elements_next(&it, &map_value, &map_value_is_null)))
            return invalid(g->update, "Invalid collection value");

        if (is_null && type->kind == MODEL_TYPE_UDT)
            continue;
        if (is_null || map_value_is_null)
            return invalid(g->update, "null is not supported inside collections");
        BASE_TRY(type->kind == MODEL_TYPE_UDT ? add_field(g, field, false, element)
                                              : add_element(g, element, dead, map_value));
    }
    return BASE_OK;
}

/* Handles c = v, which deletes the old contents of the column and adds the new elements. */
static int assign_column(struct cell_collector *g, const struct cqli_operation *op,
                         const struct cql_value *value)
{
    if (value->state == CQL_VALUE_UNSET)
        return BASE_OK;
    g->deletion = (struct model_deletion){g->update->replaced_ts, g->update->now_s};
    return value->state == CQL_VALUE_NULL
               ? BASE_OK
               : add_elements(g, op->value_type, value->bytes, false, false);
}

/* Single elements. */

static int check_key(struct cell_collector *g, const struct cql_value *key)
{
    if (key->state == CQL_VALUE_SET)
        return BASE_OK;
    return base_err_set(g->update->eval.err, BASE_E_INVALID, "Invalid %s %s",
                        key->state == CQL_VALUE_NULL ? "null" : "unset",
                        g->column->type->kind == MODEL_TYPE_MAP ? "map key" : "set element");
}

static int set_element(struct cell_collector *g, const struct cqli_operands *operands)
{
    BASE_TRY(check_key(g, &operands->element));
    if (operands->value.state == CQL_VALUE_UNSET)
        return BASE_OK;
    return add_element(g, operands->element.bytes, operands->value.state == CQL_VALUE_NULL,
                       operands->value.bytes);
}

/* List operations that read the stored elements. */

/* Orders cells by path. Among cells with the same path, the one that wins reconciliation comes
 * first. */
static int by_path(const void *a, const void *b)
{
    const struct model_cell *x = a, *y = b;
    int c = base_slice_compare(x->path, y->path);
    return c ? c : model_cell_compare(x, y);
}

/* Sets g->list to a new list with the column's live cells in the row `encoded`, which may be
 * empty. */
static int load_list(struct cell_collector *g, struct base_slice encoded)
{
    struct cqli_eval *eval = &g->update->eval;
    struct model_cells it;
    struct model_cell cell;
    int n = 0;
    if (!(g->list = base_arena_zalloc(eval->arena, sizeof *g->list)))
        return cqli_eval_no_memory(eval);
    g->list->by_value.arena = eval->arena;
    if (encoded.len == 0)
        return BASE_OK;

    if (!model_cells_open(encoded, &it))
        return base_err_set(eval->err, BASE_E_CORRUPT, "corrupt row");
    while ((n = model_cells_next(&it, &cell)) > 0 && cell.column <= g->column->id)
        if (cell.column == g->column->id && model_cell_is_live(&cell))
            BASE_TRY(cqli_check_alloc(eval->err, cqli_list_apply(g->list, &cell)));
    return n < 0 ? base_err_set(eval->err, BASE_E_CORRUPT, "corrupt cells") : BASE_OK;
}

/* Sets g->list to the stored list, which the statements of a batch load only once. They share the
 * bytes of a row that they have read (run.c), so its address identifies it. */
static int share_list(struct cell_collector *g, struct base_slice encoded)
{
    struct shared_list {
        struct base_hash_entry by_row;
        const uint8_t *row;
        const struct model_column *column;
        struct cqli_list *list;
    };
    struct base_hash_table *lists = &g->update->run->stored_lists;
    const uint64_t hash = base_checksum(&encoded.data, sizeof encoded.data);
    BASE_HASH_FOREACH_MATCH (struct shared_list, known, lists, hash, by_row) {
        if (known->row == encoded.data && known->column == g->column) {
            g->list = known->list;
            return BASE_OK;
        }
    }

    BASE_TRY(load_list(g, encoded));
    struct shared_list *added = base_arena_alloc(g->update->eval.arena, sizeof *added);
    if (!added)
        return cqli_eval_no_memory(&g->update->eval);
    *added = (struct shared_list){.row = encoded.data, .column = g->column, .list = g->list};
    base_hash_insert(lists, &added->by_row, hash);
    return BASE_OK;
}

/* Brings g->list up to date. `is_last` is set for the column's last operation. */
static int update_list(struct cell_collector *g, struct base_slice stored, bool is_last)
{
    if (!g->list && !model_deletion_is_none(g->deletion))
        stored.len = 0;
    if (!g->list && is_last && !g->count && stored.len)
        return share_list(g, stored);

    if (!g->list)
        BASE_TRY(load_list(g, stored));
    for (; g->applied_count < g->count; g->applied_count++)
        BASE_TRY(cqli_check_alloc(g->update->eval.err,
                                  cqli_list_apply(g->list, &g->items[g->applied_count])));
    return BASE_OK;
}

/* Returns -1 for an element that this execution has prepended, 1 for one that it has appended, and
 * 0 for a stored one. */
static int get_list_side(const struct cell_collector *g, const struct model_cell *element)
{
    const struct base_uuid own = model_list_position(0, g->update->run->list_path_node);
    struct base_uuid position;
    struct base_slice bytes;
    struct base_buf scratch;
    base_buf_init(&scratch, 2 * sizeof position.bytes);
    const bool is_own =
        model_path_get(g->column->type, element, &scratch, &bytes, NULL) == BASE_OK &&
        bytes.len == sizeof position.bytes && memcmp(bytes.data + 8, own.bytes + 8, 8) == 0;
    if (is_own)
        memcpy(position.bytes, bytes.data, sizeof position.bytes);
    base_buf_fini(&scratch);
    return !is_own ? 0 : model_list_position_ticks(position) < MODEL_LIST_MIDDLE_TICKS ? -1 : 1;
}

/* Returns the path of the element at a valid `index`. The commit of a transaction moves new
 * elements to the ends of the list, even if the stored ones come from a clock that was ahead. */
static struct base_slice find_element_path(const struct cell_collector *g, size_t index)
{
    BASE_ASSERT(index < g->list->count);
    if (!g->update->run->saved_keys || g->update->run->list_path_us == 0)
        return g->list->elements[index]->cell.path;
    for (int side = -1;; side++)
        for (size_t i = 0; i < g->list->count; i++)
            if (get_list_side(g, &g->list->elements[i]->cell) == side && index-- == 0)
                return g->list->elements[i]->cell.path;
}

/* Handles list[i] = v and DELETE list[i]. */
static int set_or_delete_at_index(struct cell_collector *g, const struct cqli_operation *op,
                                  const struct cqli_operands *operands)
{
    bool is_delete = op->kind == CQLI_DELETE_INDEX;
    const struct cql_value *index = &operands->element;
    if (index->state == CQL_VALUE_NULL)
        return invalid(g->update, "Invalid null value for list index");
    if (index->state == CQL_VALUE_UNSET)
        return is_delete ? BASE_OK : invalid(g->update, "Invalid unset value for list index");

    if (g->list->count == 0)
        return invalid(g->update, is_delete
                                      ? "Attempted to delete an element from a list which is null"
                                      : "Attempted to set an element on a list which is null");
    int32_t i = index->bytes.len == 4 ? (int32_t)base_get_be32(index->bytes.data) : -1;
    if (i < 0 || (size_t)i >= g->list->count)
        return base_err_set(g->update->eval.err, BASE_E_INVALID,
                            "List index %d out of bound, list has size %zu", i, g->list->count);

    if (!is_delete && operands->value.state == CQL_VALUE_UNSET)
        return BASE_OK;
    bool dead = is_delete || operands->value.state == CQL_VALUE_NULL;
    struct model_cell cell =
        dead ? dead_cell(g->update, g->column->id) : live_cell(g->update, g->column->id);
    cell.path = find_element_path(g, (size_t)i);
    cell.value = dead ? (struct base_slice){0} : operands->value.bytes;
    return add_cell(g, &cell);
}

/* Handles list = list - v by deleting every element whose bytes equal an element of `value`. */
static int remove_values(struct cell_collector *g, const struct cqli_operation *op,
                         struct base_slice value)
{
    struct model_elements it;
    struct base_slice *values = NULL;
    size_t count = 0;
    bool is_null;
    if (!model_elements_begin(&it, op->value_type, value))
        return invalid(g->update, "Invalid list value");
    if (!(values = base_arena_alloc(g->update->eval.arena, ((size_t)it.left + 1) * sizeof *values)))
        return cqli_eval_no_memory(&g->update->eval);

    while (it.left > 0) {
        if (!model_elements_next(&it, &values[count], &is_null))
            return invalid(g->update, "Invalid list value");
        count += !is_null;
    }

    qsort(values, count, sizeof *values, base_compare_slices);
    for (size_t i = 0; i < count; i++) {
        if (i && base_slice_equal(values[i - 1], values[i]))
            continue;
        for (const struct cqli_list_element *found = cqli_list_find(g->list, values[i]); found;
             found = found->next_equal) {
            struct model_cell cell = dead_cell(g->update, g->column->id);
            cell.path = found->cell.path;
            if (!found->is_removed)
                BASE_TRY(add_cell(g, &cell));
        }
    }
    return BASE_OK;
}

/* All operations on one column. */

static int collect_operation(struct cell_collector *g, const struct cqli_operation *op,
                             const struct cqli_operands *operands)
{
    const struct cql_value *value = &operands->value;
    bool nothing = value->state != CQL_VALUE_SET;

    switch (op->kind) {
    case CQLI_SET:
        return assign_column(g, op, value);
    case CQLI_SET_ELEMENT:
        return set_element(g, operands);
    case CQLI_SET_FIELD:
        return value->state == CQL_VALUE_UNSET ? BASE_OK
                                               : add_field(g, op->field, nothing, value->bytes);

    case CQLI_APPEND:
    case CQLI_PREPEND:
    case CQLI_REMOVE:
        return nothing ? BASE_OK
                       : add_elements(g, op->value_type, value->bytes, op->kind == CQLI_REMOVE,
                                      op->kind == CQLI_PREPEND);
    case CQLI_REMOVE_VALUES:
        return nothing ? BASE_OK : remove_values(g, op, value->bytes);

    case CQLI_DELETE:
        g->deletion = (struct model_deletion){g->update->deleted_cell_ts, g->update->now_s};
        g->list = NULL;
        g->applied_count = g->count;
        return BASE_OK;

    case CQLI_DELETE_ELEMENT:
        if (operands->element.state == CQL_VALUE_UNSET && g->column->type->kind == MODEL_TYPE_SET)
            return BASE_OK;
        BASE_TRY(check_key(g, &operands->element));
        return add_element(g, operands->element.bytes, true, (struct base_slice){0});
    case CQLI_DELETE_FIELD:
        return add_field(g, op->field, true, (struct base_slice){0});

    case CQLI_SET_INDEX:
    case CQLI_DELETE_INDEX:
        return set_or_delete_at_index(g, op, operands);
    case CQLI_COUNTER_INCREMENT:
    case CQLI_COUNTER_DECREMENT:
    case CQLI_ADD:
        break; /* these apply only to scalar columns */
    }
    return BASE_OK;
}

/* Writes the column's tombstone, if any, and the winning cell of each path to `row`. */
static int put_collected_cells(struct cell_collector *g, struct model_row_builder *row, bool sorted)
{
    int rc = BASE_OK;
    if (!model_deletion_is_none(g->deletion)) {
        const struct model_cell cell = {.column = g->column->id,
                                        .ts = g->deletion.ts,
                                        .local_s = g->deletion.local_s,
                                        .flags = MODEL_CELL_COMPLEX_DELETION};
        rc = model_row_put_cell(row, &cell);
    }

    if (!sorted && g->count)
        qsort(g->items, g->count, sizeof *g->items, by_path);
    for (size_t i = 0; rc == BASE_OK && i < g->count; i++) {
        if (g->items[i].flags & MODEL_CELL_DEAD)
            g->items[i].ts = g->update->deleted_cell_ts;
        if (i == 0 ||
            !base_slice_equal(g->items[i - 1].path, g->items[i].path)) /* the winner sorts first */
            rc = model_row_put_cell(row, &g->items[i]);
    }
    return cqli_check_alloc(g->update->eval.err, rc);
}

/* Computes the stored value plus or minus `value`. The result is UNSET if `value` is UNSET or the
 * sum is null. Fails with INVALID if the sum violates a guardrail. */
static int compute_sum(struct cqli_update *u, const struct cqli_operation *op,
                       const struct cql_value *value, struct base_slice existing,
                       struct cql_value *out)
{
    struct cqli_row row;
    struct model_live_row live = {0};
    struct cqli_eval eval = u->eval;
    *out = (struct cql_value){.state = CQL_VALUE_UNSET};
    if (value->state == CQL_VALUE_UNSET)
        return BASE_OK;
    if (value->state == CQL_VALUE_NULL)
        return base_err_set(u->eval.err, BASE_E_INVALID,
                            "Invalid null value for an addition to column %.*s",
                            BASE_SLICE_ARG(op->column->name));

    if (op->column->kind == MODEL_COLUMN_STATIC)
        live.static_row = existing;
    else
        live.row = existing;
    if (cqli_row_init(&row, op->fetch, eval.arena, eval.arena, u->now_s) != BASE_OK)
        return cqli_eval_no_memory(&eval);

    BASE_TRY(cqli_row_load(&row, &live, u->eval.err));
    eval.row = &row;
    BASE_TRY(cqli_expr_eval(op->sum, &eval, out));
    if (out->state == CQL_VALUE_NULL)
        out->state = CQL_VALUE_UNSET;
    return out->state == CQL_VALUE_SET ? cqli_update_guard_sum(u, op->column, out->bytes) : BASE_OK;
}

/* Writes the value or tombstone of a single-cell column. */
static int put_simple(struct cqli_update *u, struct model_row_builder *row,
                      const struct cqli_operation *op, const struct cql_value *value)
{
    struct model_cell cell;
    if (op->kind != CQLI_DELETE && value->state == CQL_VALUE_UNSET)
        return BASE_OK;
    if (op->kind != CQLI_DELETE && value->state == CQL_VALUE_SET) {
        if (u->ttl == 0)
            return cqli_check_alloc(u->eval.err,
                                    model_row_put_value(row, op->column->id, value->bytes));
        cell = live_cell(u, op->column->id);
        cell.value = value->bytes;
    } else {
        cell = dead_cell(u, op->column->id);
        cell.ts = u->deleted_cell_ts;
    }
    return cqli_check_alloc(u->eval.err, model_row_put_cell(row, &cell));
}

/* Sums the operations on one counter and appends the delta as a shard with a random host id
 * (model/row/counter_add.h). */
static int put_counter(struct cqli_update *u, struct model_row_builder *row,
                       const struct cqli_operation *op, const struct cqli_operands *operands,
                       size_t n)
{
    struct cql_ports *ports = u->run->exec->ports;
    uint8_t host[16], context[MODEL_COUNTER_SHARD_LEN_MAX];
    struct model_cell cell = {.column = op->column->id, .ts = u->ts, .flags = MODEL_CELL_COUNTER};
    uint64_t sum = 0;
    bool any = false;

    for (size_t i = 0; i < n; i++) {
        const struct cql_value *value = &operands[i].value;
        if (value->state == CQL_VALUE_UNSET)
            continue;
        if (value->state == CQL_VALUE_NULL || value->bytes.len != 8)
            return invalid(u, "Invalid null value for counter increment");

        const uint64_t count = base_get_be64(value->bytes.data);
        const bool down = op[i].kind == CQLI_COUNTER_DECREMENT;
        if (down && count == (uint64_t)INT64_MIN)
            return base_err_set(u->eval.err, BASE_E_INVALID,
                                "The negation of %lld overflows supported counter precision "
                                "(signed 8 bytes integer)",
                                (long long)INT64_MIN);
        sum += down ? -count : count;
        any = true;
    }

    if (!any)
        return BASE_OK;
    ports->ops->random(ports, host, sizeof host);
    cell.value = base_slice(context, model_counter_encode(host, 1, (int64_t)sum, context));
    return cqli_check_alloc(u->eval.err, model_row_put_cell(row, &cell));
}

int cqli_cells_put(struct cqli_update *u, struct model_row_builder *row, size_t first, size_t n,
                   struct base_slice existing)
{
    const struct cqli_operation *op = &u->modify->operations[first];
    if (BASE_UNLIKELY(cqli_operation_is_counter(op->kind)))
        return put_counter(u, row, op, &u->operands[first], n);
    if (BASE_LIKELY(!model_type_is_multicell(op->column->type))) {
        const struct cql_value *value = &u->operands[first].value;
        struct cql_value sum;
        BASE_ASSERT(n == 1 || op->kind == CQLI_DELETE);
        if (op->kind == CQLI_ADD)
            BASE_TRY(compute_sum(u, op, value, existing, &sum));
        return put_simple(u, row, op, op->kind == CQLI_ADD ? &sum : value);
    }
    struct cell_collector g = {.update = u, .column = op->column, .deletion = MODEL_DELETION_NONE};
    bool sorted = n == 1 && op->kind != CQLI_REMOVE_VALUES;
    for (size_t i = 0; i < n; i++) {
        if (cqli_operation_needs_read(op[i].kind))
            BASE_TRY(update_list(&g, existing, i + 1 == n));
        BASE_TRY(collect_operation(&g, &op[i], &u->operands[first + i]));
    }
    return put_collected_cells(&g, row, sorted);
}
