/* Moves the new elements of non-frozen lists past the stored ones (lists.h).
 *
 * An element's position is the timeuuid in its cell path, and its ticks are the time in that
 * timeuuid. Appended elements have ticks at or after MODEL_LIST_MIDDLE_TICKS, and prepended ones
 * before it. A write "extends" a list if it writes elements without replacing the whole list. */
#include "model/row/overwrite/lists.h"

#include "base/arena.h"
#include "model/row/cell_path.h"
#include "model/row/multicell.h"
#include "model/row/overwrite/overwrite.h"
#include "model/schema/table.h"
#include "model/type/type.h"

/* Returns the type of the column if it is a non-frozen list, or else NULL. */
static const struct model_type *find_list_type(const struct model_table *table, uint32_t id)
{
    const struct model_column *column = table ? model_table_column_by_id(table, id) : NULL;
    return column && column->type->kind == MODEL_TYPE_LIST && model_type_is_multicell(column->type)
               ? column->type
               : NULL;
}

bool modeli_extends_list(const struct model_table *table, struct base_slice written,
                         uint32_t column)
{
    struct model_cells it;
    struct model_cell cell;
    if (!written.len || !find_list_type(table, column) || !model_cells_open(written, &it))
        return false;
    while (model_cells_next(&it, &cell) > 0 && cell.column <= column)
        if (cell.column == column && !(cell.flags & MODEL_CELL_DEAD))
            return !(cell.flags & MODEL_CELL_COMPLEX_DELETION);
    return false;
}

static bool extends_any_list(const struct model_table *table, struct base_slice written)
{
    for (size_t i = 0; table && i < table->column_count; i++)
        if (modeli_extends_list(table, written, table->columns[i].id))
            return true;
    return false;
}

bool model_overwrite_extends_list(const struct model_table *table, const struct model_mutation *m)
{
    struct base_reader rows = m->rows;
    struct base_slice ckey, row;
    for (uint64_t i = 0; i < m->row_count && model_mutation_next_row(&rows, &ckey, &row); i++)
        if (extends_any_list(table, row))
            return true;
    return extends_any_list(table, m->static_row);
}

int modeli_make_footprint_row(const struct model_table *table, struct base_slice written,
                              bool extends_all, bool is_static, struct base_arena *arena,
                              struct base_slice *out)
{
    struct model_row_builder builder;
    struct base_buf bytes;
    uint32_t last_id = 0;

    for (size_t i = 0; table && i < table->column_count; i++)
        if (table->columns[i].id > last_id && find_list_type(table, table->columns[i].id))
            last_id = table->columns[i].id;

    base_buf_init_in_arena(&bytes, arena, SIZE_MAX / 2);
    BASE_TRY(model_row_begin(&builder, &bytes, 0));
    if (!is_static)
        BASE_TRY(model_row_put_liveness(&builder, 0, 0));

    for (uint32_t id = 1; id <= last_id; id++)
        if (extends_all ? find_list_type(table, id) != NULL
                        : modeli_extends_list(table, written, id))
            BASE_TRY(model_row_put_cell(
                &builder, &(struct model_cell){.column = id, .path = base_slice_str("-")}));
    model_row_end(&builder);
    *out = base_buf_view(&bytes);
    return BASE_OK;
}

/* Repositioning list elements. */

/* The decoded cells of a row, or of one of its columns. */
struct cells {
    struct model_cell *at;
    size_t count;
};

/* Decodes the header of a row into *row, and its cells into an array in `arena`. */
static int decode_cells(struct base_slice encoded, struct base_arena *arena, struct model_row *row,
                        struct cells *out)
{
    struct base_buf array;
    struct model_cell cell;
    int rc = BASE_OK, more = 0;
    if (!model_row_decode(encoded, row))
        return BASE_E_CORRUPT;
    base_buf_init(&array, SIZE_MAX / 2);
    struct model_cells it = model_cells_begin(row);
    while (rc == BASE_OK && (more = model_cells_next(&it, &cell)) > 0)
        rc = base_buf_put(&array, &cell, sizeof cell);
    *out = (struct cells){base_arena_alloc(arena, array.len + 1), array.len / sizeof cell};
    if (out->at && array.len)
        memcpy(out->at, array.data, array.len);
    base_buf_fini(&array);
    return more < 0 ? BASE_E_CORRUPT : out->at ? rc : BASE_E_NOMEM;
}

/* Returns the cells of the column that are elements. */
static struct cells find_elements(struct cells all, uint32_t column)
{
    size_t first = 0, count = 0;
    while (first < all.count && (all.at[first].column != column || !all.at[first].path.len))
        first++;
    while (first + count < all.count && all.at[first + count].column == column)
        count++;
    return (struct cells){all.at + first, count};
}

static int compare_paths(const void *a, const void *b)
{
    return base_slice_compare(((const struct model_cell *)a)->path,
                              ((const struct model_cell *)b)->path);
}

/* Decodes the timeuuid that orders a list element. */
static int get_position(const struct model_type *list, const struct model_cell *cell,
                        struct base_arena *arena, struct base_uuid *out)
{
    struct base_slice bytes;
    struct base_buf scratch;
    base_buf_init_in_arena(&scratch, arena, 2 * sizeof out->bytes);
    const int rc = model_path_get(list, cell, &scratch, &bytes, NULL);
    if (rc != BASE_OK || bytes.len != sizeof out->bytes)
        return rc == BASE_E_NOMEM ? rc : BASE_E_CORRUPT;
    memcpy(out->bytes, bytes.data, bytes.len);
    return BASE_OK;
}

/* Replaces the cell's path with `position`, encoded in `arena`. */
static int set_position(const struct model_type *list, struct model_cell *cell,
                        struct base_uuid position, struct base_arena *arena)
{
    struct base_buf path;
    base_buf_init_in_arena(&path, arena, 4 * sizeof position.bytes);
    const int rc =
        model_path_put(list, base_slice(position.bytes, sizeof position.bytes), &path, NULL, NULL);
    cell->path = base_buf_view(&path);
    return rc;
}

int model_overwrite_renumber_lists(const struct model_table *table, struct model_cell *cells,
                                   size_t count, int64_t now_us, struct base_arena *arena,
                                   bool *is_changed)
{
    for (size_t first = 0, end; first < count; first = end) {
        const struct model_type *list = find_list_type(table, cells[first].column);
        struct base_uuid least, greatest;
        end = first + 1;
        if (!list || !cells[first].path.len) /* the deletion of the list is no element */
            continue;

        while (end < count && cells[end].column == cells[first].column)
            end++;

        /* A list is left alone unless one of its positions lies in the future. */
        BASE_TRY(get_position(list, &cells[first], arena, &least));
        BASE_TRY(get_position(list, &cells[end - 1], arena, &greatest));
        if (model_list_position_ticks(greatest) / 10 <= now_us &&
            (2 * MODEL_LIST_MIDDLE_TICKS - model_list_position_ticks(least)) / 10 <= now_us)
            continue;

        *is_changed = true;
        for (size_t i = first; i < end; i++) {
            const int64_t ticks = MODEL_LIST_MIDDLE_TICKS + (int64_t)(i - first);
            BASE_TRY(
                set_position(list, &cells[i], model_list_position(ticks, least.bytes + 8), arena));
        }
    }
    return BASE_OK;
}

/* Moves the appended elements (step 1) after the stored ones, or the prepended ones (step -1)
 * before them. An element whose position is already stored is an assignment by index, and is not
 * moved. Neither set of cells is empty. */
static int move_past_stored(const struct model_type *list, struct cells written,
                            struct cells stored, int step, struct base_arena *arena)
{
    struct base_uuid position;
    BASE_ASSERT(written.count > 0 && stored.count > 0);

    BASE_TRY(get_position(list, &stored.at[step > 0 ? stored.count - 1 : 0], arena, &position));
    int64_t end_ticks = model_list_position_ticks(position);
    for (size_t i = 0; i < written.count; i++) {
        struct model_cell *cell = &written.at[step > 0 ? i : written.count - 1 - i];
        if (bsearch(cell, stored.at, stored.count, sizeof *cell, compare_paths))
            continue;

        BASE_TRY(get_position(list, cell, arena, &position));
        const int64_t ticks = model_list_position_ticks(position);
        if ((ticks >= MODEL_LIST_MIDDLE_TICKS) != (step > 0))
            continue;
        if (step > 0 ? ticks > end_ticks : ticks < end_ticks)
            break; /* this element and the remaining ones already lie beyond the stored ones */

        end_ticks += step;
        BASE_TRY(
            set_position(list, cell, model_list_position(end_ticks, position.bytes + 8), arena));
    }
    return BASE_OK;
}

int modeli_reposition_list_elements(const struct model_table *table, struct base_slice *row,
                                    struct base_slice stored, struct base_arena *arena)
{
    struct model_row head, stored_head;
    struct cells cells, stored_cells;
    if (!stored.len || !extends_any_list(table, *row))
        return BASE_OK;

    BASE_TRY(decode_cells(*row, arena, &head, &cells));
    BASE_TRY(decode_cells(stored, arena, &stored_head, &stored_cells));

    for (size_t i = 0; i < table->column_count; i++) {
        const struct model_column *column = &table->columns[i];
        if (!modeli_extends_list(table, *row, column->id))
            continue;
        const struct cells written = find_elements(cells, column->id),
                           old = find_elements(stored_cells, column->id);
        if (!written.count || !old.count)
            continue;
        BASE_TRY(move_past_stored(column->type, written, old, 1, arena));
        BASE_TRY(move_past_stored(column->type, written, old, -1, arena));
        qsort(written.at, written.count, sizeof *written.at, compare_paths);
    }

    /* The row is encoded again with the new positions. */
    struct model_row_builder builder;
    struct base_buf bytes;
    base_buf_init_in_arena(&bytes, arena, SIZE_MAX / 2);
    BASE_TRY(model_row_begin_like(&builder, &bytes, &head));
    for (size_t i = 0; i < cells.count; i++)
        BASE_TRY(model_row_put_cell(&builder, &cells.at[i]));
    model_row_end(&builder);
    *row = base_buf_view(&bytes);
    return BASE_OK;
}
