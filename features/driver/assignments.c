/* Translates the cells of a row into CQL assignments. A collection with a complex deletion is
 * replaced: by one assignment if its elements share a timestamp and a TTL, otherwise by a null
 * followed by one assignment for each run of elements that do. Without such a deletion, elements
 * are set individually, added or removed.
 *
 * CQL can address a list element only by its index. An element that was read has its index as its
 * path (rows.c). An element whose path holds the time of the write is new, and is appended or
 * prepended according to that time. An element that the same write has already added cannot be
 * addressed. */
#include "features/driver/driver_private.h"
#include "model/row/cell_path.h"
#include "model/row/multicell.h"

#define TICKS_PER_S INT64_C(10000000) /* unit of model_list_position() */

/* The state of translating one row. */
struct row_translator {
    struct base_arena *arena;
    int64_t now_s;
    bool has_row_marker;
    struct driveri_list_ends *ends;
    struct model_cells it; /* positioned after `cell` */
    struct model_cell cell;
    int more;                         /* result of model_cells_next() for `cell` */
    struct driveri_assignment *items; /* The assignments produced so far. */
    size_t count;
    struct base_err *err;
};

int32_t driveri_ttl_left(int64_t now_s, int32_t ttl, int64_t expires_s)
{
    int64_t left = expires_s - now_s;
    return !ttl || left >= ttl ? ttl : left > 1 ? (int32_t)left : 1;
}

static int no_memory(const struct row_translator *a)
{
    return base_err_no_memory(a->err, "write");
}

static void advance_cell(struct row_translator *a)
{
    a->more = model_cells_next(&a->it, &a->cell);
    /* The shortest TTL would bring back a part of a row that has expired since its UPDATE. */
    if (a->cell.flags & MODEL_CELL_EXPIRING && a->cell.local_s <= a->now_s && !a->has_row_marker)
        a->cell.flags |= MODEL_CELL_DEAD;
}

/* Adds an assignment with the timestamp, TTL and value of the current cell. */
static struct driveri_assignment *add_assignment(struct row_translator *a,
                                                 const struct model_column *column)
{
    const struct model_cell *cell = &a->cell;
    struct driveri_assignment *out = &a->items[a->count++];
    *out = (struct driveri_assignment){.column = column,
                                       .ts = cell->ts,
                                       .ttl = driveri_ttl_left(a->now_s, cell->ttl, cell->local_s),
                                       .is_null = (cell->flags & MODEL_CELL_DEAD) != 0,
                                       .value = cell->value};
    return out;
}

/* Individual elements. Each function that adds an assignment consumes the cells that it covers. */

static int assign_udt_field(struct row_translator *a, const struct model_column *column)
{
    struct driveri_assignment *out = add_assignment(a, column);
    uint16_t field;
    if (!model_path_get_field(a->cell.path, &field) || field >= column->type->param_count)
        return base_err_set(a->err, BASE_E_STALE, "a type was altered concurrently");
    out->assignment_kind = DRIVERI_ASSIGN_FIELD;
    out->element = column->type->field_names[field];
    advance_cell(a);
    return BASE_OK;
}

/* Adds `c[key] = ?` for the current cell of a map. */
static int assign_map_entry(struct row_translator *a, const struct model_column *column)
{
    struct driveri_assignment *out = add_assignment(a, column);
    struct base_buf key;
    base_buf_init_in_arena(&key, a->arena, SIZE_MAX / 2);
    out->assignment_kind = DRIVERI_ASSIGN_ENTRY;
    int rc = model_path_get(column->type, &a->cell, &key, &out->element, a->err);
    advance_cell(a);
    return rc;
}

enum list_position {
    POSITION_INDEXED,
    POSITION_APPENDED,
    POSITION_PREPENDED,
    POSITION_ALREADY_ADDED
};

/* Classifies the path of the current list element:
 *  - POSITION_INDEXED: it was read from the server, and its path holds its index.
 *  - POSITION_APPENDED, POSITION_PREPENDED: it is to be appended or prepended.
 *  - POSITION_ALREADY_ADDED: this write has added it earlier, so CQL cannot address it.
 *
 * Sets *ticks to the element's index for POSITION_INDEXED, and to its position in ticks
 * otherwise. */
static int classify_element(const struct row_translator *a, const struct model_column *column,
                            enum list_position *out, int64_t *ticks)
{
    static const uint8_t zero_id[7];
    struct base_buf buf;
    base_buf_init_in_arena(&buf, a->arena, SIZE_MAX / 2);
    struct base_slice bytes;
    struct base_uuid list_position;

    BASE_TRY(model_path_get(column->type, &a->cell, &buf, &bytes, a->err));
    if (bytes.len != sizeof list_position.bytes)
        return base_err_set(a->err, BASE_E_CORRUPT, "write: malformed list");
    memcpy(list_position.bytes, bytes.data, sizeof list_position.bytes);

    *ticks = model_list_position_ticks(list_position);
    const bool is_last = *ticks >= MODEL_LIST_MIDDLE_TICKS;
    if (memcmp(list_position.bytes + 9, zero_id, sizeof zero_id) == 0) {
        *ticks -= MODEL_LIST_MIDDLE_TICKS;
        *out = POSITION_INDEXED;
    } else if (a->cell.flags & MODEL_CELL_DEAD ||
               (is_last ? *ticks <= a->ends->appended
                        : a->ends->prepended && *ticks >= a->ends->prepended)) {
        *out = POSITION_ALREADY_ADDED;
    } else {
        *out = is_last ? POSITION_APPENDED : POSITION_PREPENDED;
    }
    return BASE_OK;
}

/* Adds `c[index] = ?` for the current cell of a list. */
static int assign_list_index(struct row_translator *a, const struct model_column *column,
                             int64_t index)
{
    struct driveri_assignment *out = add_assignment(a, column);
    uint8_t *bytes = base_arena_alloc(a->arena, 4);
    if (!bytes)
        return no_memory(a);
    base_put_be32(bytes, (uint32_t)index);
    out->assignment_kind = DRIVERI_ASSIGN_ENTRY;
    out->element = base_slice(bytes, 4);
    advance_cell(a);
    return BASE_OK;
}

/* Returns true if the current cell can join `out`: it has the same column, timestamp, TTL and
 * liveness. */
static bool continues_run(const struct row_translator *a, const struct driveri_assignment *out)
{
    return a->more > 0 && a->cell.column == out->column->id && a->cell.ts == out->ts &&
           ((a->cell.flags & MODEL_CELL_DEAD) != 0) ==
               (out->assignment_kind == DRIVERI_ASSIGN_REMOVE) &&
           driveri_ttl_left(a->now_s, a->cell.ttl, a->cell.local_s) == out->ttl;
}

/* Consumes a run of elements that one assignment can add or remove. */
static int assign_element_run(struct row_translator *a, const struct model_column *column,
                              enum driveri_assignment_kind assignment_kind)
{
    struct driveri_assignment *out = add_assignment(a, column);
    struct model_cell_assembler collection;
    struct base_buf value;
    base_buf_init_in_arena(&value, a->arena, SIZE_MAX / 2);
    enum list_position first = POSITION_APPENDED, list_position = first;
    int64_t ticks = 0, low = INT64_MAX, high = 0;
    const bool is_list = column->type->kind == MODEL_TYPE_LIST;
    out->assignment_kind = assignment_kind;
    out->is_null = false;

    BASE_TRY(model_cell_assembler_begin(&collection, column->type, &value, a->err));
    if (is_list)
        BASE_TRY(classify_element(a, column, &first, &ticks));

    while (continues_run(a, out)) {
        if (is_list)
            BASE_TRY(classify_element(a, column, &list_position, &ticks));
        if (is_list && list_position != first)
            break;
        low = ticks < low ? ticks : low;
        high = ticks > high ? ticks : high;
        a->cell.flags &= (uint8_t)~MODEL_CELL_DEAD;
        BASE_TRY(model_cell_assembler_add(&collection, &a->cell, a->err));
        advance_cell(a);
    }

    if (is_list && assignment_kind == DRIVERI_ASSIGN_APPEND)
        a->ends->appended = high;
    else if (is_list)
        a->ends->prepended = low;

    bool is_null;
    BASE_TRY(model_cell_assembler_end(&collection, &is_null, a->err));
    out->value = base_slice(value.data + collection.start, value.len - collection.start);
    return BASE_OK;
}

/* Adds the assignment for the current cell of a list. Returns INVALID if CQL cannot address the
 * element. */
static int assign_list_element(struct row_translator *a, const struct model_column *column)
{
    enum list_position list_position;
    int64_t ticks;
    BASE_TRY(classify_element(a, column, &list_position, &ticks));

    switch (list_position) {
    case POSITION_INDEXED:
        return assign_list_index(a, column, ticks);
    case POSITION_APPENDED:
        return assign_element_run(a, column, DRIVERI_ASSIGN_APPEND);
    case POSITION_PREPENDED:
        return assign_element_run(a, column, DRIVERI_ASSIGN_PREPEND);
    case POSITION_ALREADY_ADDED:
        if (!(a->cell.flags & MODEL_CELL_DEAD && a->cell.flags & MODEL_CELL_EXPIRING))
            break;
        advance_cell(a); /* It has expired before it was sent. */
        return BASE_OK;
    }

    return base_err_set(a->err, BASE_E_INVALID,
                        "%.*s: cannot change a list element that was added in the same "
                        "transaction; commit first, or set the whole list",
                        BASE_SLICE_ARG(column->name));
}

/* Adds the assignment for the current cell of any multi-cell column. */
static int assign_element(struct row_translator *a, const struct model_column *column)
{
    switch (column->type->kind) {
    case MODEL_TYPE_LIST:
        return assign_list_element(a, column);
    case MODEL_TYPE_MAP:
        return a->cell.flags & MODEL_CELL_DEAD
                   ? assign_map_entry(a, column)
                   : assign_element_run(a, column, DRIVERI_ASSIGN_APPEND);
    case MODEL_TYPE_SET:
        return assign_element_run(a, column,
                                  a->cell.flags & MODEL_CELL_DEAD ? DRIVERI_ASSIGN_REMOVE
                                                                  : DRIVERI_ASSIGN_APPEND);
    default:
        return assign_udt_field(a, column);
    }
}

/* Replacing a collection. */

static bool has_cell_of(const struct row_translator *a, const struct model_column *column)
{
    return a->more > 0 && a->cell.column == column->id;
}

/* Records that this write has added the current list element, so that a later change of the element
 * is not mistaken for an append. Positions in the future are ignored, because later appends need
 * not follow them. */
static int note_list_element(struct row_translator *a, const struct model_column *column)
{
    enum list_position list_position;
    int64_t ticks;
    BASE_TRY(classify_element(a, column, &list_position, &ticks));
    if (list_position == POSITION_APPENDED && ticks / TICKS_PER_S <= a->now_s)
        a->ends->appended = ticks;
    return BASE_OK;
}

/* Consumes the run of live elements that have the timestamp and TTL of `out`, and makes them its
 * value. List elements keep their order, whatever their paths are. */
static int collect_run(struct row_translator *a, struct driveri_assignment *out)
{
    struct model_cell_assembler run;
    struct base_buf value;
    base_buf_init_in_arena(&value, a->arena, SIZE_MAX / 2);
    BASE_TRY(model_cell_assembler_begin(&run, out->column->type, &value, a->err));
    for (; continues_run(a, out); advance_cell(a)) {
        BASE_TRY(model_cell_assembler_add(&run, &a->cell, a->err));
        if (out->column->type->kind == MODEL_TYPE_LIST)
            BASE_TRY(note_list_element(a, out->column));
    }
    BASE_TRY(model_cell_assembler_end(&run, &out->is_null, a->err));
    if (!out->is_null)
        out->value = base_slice(value.data + run.start, value.len - run.start);
    return BASE_OK;
}

/* Consumes the cells of a collection that was deleted at `deleted_ts`, by a complex deletion or
 * with its row. The server deletes at T - 1 when a collection is assigned at T, so the first
 * assignment stands for the deletion and includes the leading elements that were written at T. */
static int replace_collection(struct row_translator *a, const struct model_column *column,
                              int64_t deleted_ts)
{
    const enum model_type_kind kind = column->type->kind;
    struct driveri_assignment *replacement = add_assignment(a, column);
    replacement->ts = deleted_ts + (deleted_ts < INT64_MAX);

    if (a->cell.flags & MODEL_CELL_COMPLEX_DELETION)
        advance_cell(a);
    if (has_cell_of(a, column) && a->cell.ts == replacement->ts)
        replacement->ttl = driveri_ttl_left(a->now_s, a->cell.ttl, a->cell.local_s);
    BASE_TRY(collect_run(a, replacement));

    while (has_cell_of(a, column)) {
        const bool is_dead = (a->cell.flags & MODEL_CELL_DEAD) != 0;
        if (is_dead && kind == MODEL_TYPE_LIST) {
            advance_cell(a); /* The server never had this element. */
        } else if (is_dead || kind == MODEL_TYPE_UDT) {
            BASE_TRY(assign_element(a, column));
        } else {
            struct driveri_assignment *run = add_assignment(a, column);
            run->assignment_kind = DRIVERI_ASSIGN_APPEND;
            BASE_TRY(collect_run(a, run));
        }
    }
    return BASE_OK;
}

/* Consumes a counter cell. The total of its counter context is the increment. */
static int assign_counter(struct row_translator *a, const struct model_column *column)
{
    struct driveri_assignment *out = add_assignment(a, column);
    int64_t total;
    uint8_t *bytes = base_arena_alloc(a->arena, 8);
    if (!bytes)
        return no_memory(a);
    if (!out->is_null && !model_counter_total(a->cell.value, &total))
        return base_err_set(a->err, BASE_E_CORRUPT, "write: malformed counter");
    if (!out->is_null)
        base_put_be64(bytes, (uint64_t)total);
    out->assignment_kind = DRIVERI_ASSIGN_APPEND;
    out->value = base_slice(bytes, 8);
    advance_cell(a);
    return BASE_OK;
}

int driveri_build_assignments(struct base_arena *arena, const struct model_table *table,
                              const struct model_row *row, int64_t now_s,
                              struct driveri_list_ends *ends, struct driveri_assignment **out,
                              size_t *count, struct base_err *err)
{
    struct row_translator a = {.arena = arena,
                               .now_s = now_s,
                               .has_row_marker = row->flags & MODEL_ROW_LIVENESS,
                               .ends = ends,
                               .it = model_cells_begin(row),
                               .err = err};

    /* The cells are counted first, to determine the size of the array. */
    size_t cells = 0;
    for (advance_cell(&a); a.more > 0; advance_cell(&a))
        cells++;
    a.items = base_arena_alloc(arena, (cells + table->column_count) * sizeof *a.items);
    if (!a.items)
        return no_memory(&a);

    a.it = model_cells_begin(row);
    advance_cell(&a);
    while (a.more > 0) {
        const struct model_column *column = model_table_column_by_id(table, a.cell.column);
        if (!column)
            return base_err_set(err, BASE_E_STALE, "a column was dropped or changed concurrently");
        if (a.cell.flags & MODEL_CELL_COMPLEX_DELETION) {
            BASE_TRY(replace_collection(&a, column, a.cell.ts));
        } else if (model_type_is_multicell(column->type) &&
                   !model_deletion_is_none(row->deletion)) {
            BASE_TRY(replace_collection(&a, column, row->deletion.ts));
        } else if (model_type_is_multicell(column->type)) {
            BASE_TRY(assign_element(&a, column));
        } else if (column->type->kind == MODEL_TYPE_COUNTER) {
            BASE_TRY(assign_counter(&a, column));
        } else {
            (void)add_assignment(&a, column);
            advance_cell(&a);
        }
    }

    *out = a.items;
    *count = a.count;
    return BASE_OK;
}

void driveri_put_assignment(struct driveri_statement *s, const struct driveri_assignment *a)
{
    driveri_put_name(s, a->column->name);
    if (a->assignment_kind == DRIVERI_ASSIGN_ENTRY) {
        driveri_put_text(s, "[");
        driveri_put_value(s, a->element, false);
        driveri_put_text(s, "]");
    } else if (a->assignment_kind == DRIVERI_ASSIGN_FIELD) {
        driveri_put_text(s, ".");
        driveri_put_name(s, a->element);
    }

    driveri_put_text(s, " = ");
    if (a->assignment_kind == DRIVERI_ASSIGN_APPEND ||
        a->assignment_kind == DRIVERI_ASSIGN_REMOVE) {
        driveri_put_name(s, a->column->name);
        driveri_put_text(s, a->assignment_kind == DRIVERI_ASSIGN_APPEND ? " + " : " - ");
    }
    driveri_put_value(s, a->value, a->is_null);
    if (a->assignment_kind == DRIVERI_ASSIGN_PREPEND) {
        driveri_put_text(s, " + ");
        driveri_put_name(s, a->column->name);
    }

    s->counts |= a->column->type->kind == MODEL_TYPE_COUNTER;
    s->is_non_idempotent |= !driveri_assignment_is_idempotent(a);
}

/* The server gives list elements new paths on every write. Even `l = [1]` yields [1, 1] when it is
 * applied twice with one timestamp, because its deletion covers only older elements. */
bool driveri_assignment_is_idempotent(const struct driveri_assignment *a)
{
    const struct model_type *type = a->column->type;
    if (type->kind == MODEL_TYPE_LIST && model_type_is_multicell(type))
        return a->assignment_kind == DRIVERI_ASSIGN_VALUE && a->is_null;
    return type->kind != MODEL_TYPE_COUNTER;
}
