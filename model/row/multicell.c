/* Conversion between multi-cell values and cells (model/row/multicell.h).
 *
 * Invariant: the elements of a value have ascending paths, because the order-preserving encoding
 * agrees with model_value_compare(). model_cell_splitter_next() checks this, so that a row's cells
 * stay sorted. */
#include "model/row/multicell.h"

#include "model/row/cell_path.h"
#include "model/row/row.h"
#include "model/type/kind.h"

static int fail(const struct model_type *type, int rc, struct base_err *err)
{
    char name[200];
    if (rc == BASE_E_CORRUPT)
        return base_err_set(err, rc, "corrupt cell of type %s",
                            modeli_format_type(type, name, sizeof name));
    return modeli_report_error(type, rc, err);
}

struct base_uuid model_list_position(int64_t ticks, const uint8_t node[8])
{
    struct base_uuid id;
    base_uuid_set_time(id.bytes, (uint64_t)ticks + (uint64_t)BASE_UUID_UNIX_EPOCH);
    memcpy(id.bytes + 8, node, 8);
    id.bytes[8] = (uint8_t)((id.bytes[8] & 0x3F) | 0x80);
    return id;
}

int64_t model_list_position_ticks(struct base_uuid position)
{
    return (int64_t)base_uuid_get_time(position.bytes) - BASE_UUID_UNIX_EPOCH;
}

/* Value to cells. */

int model_cell_splitter_begin(struct model_cell_splitter *it, const struct model_type *type,
                              struct base_slice value, struct base_err *err)
{
    BASE_ASSERT(model_type_is_multicell(type));
    *it = (struct model_cell_splitter){.type = type};
    base_buf_init(&it->path, MODEL_PATH_LEN_MAX);
    base_buf_init(&it->previous_path, MODEL_PATH_LEN_MAX);
    return model_elements_begin(&it->elements, type, value) ? BASE_OK
                                                            : fail(type, BASE_E_CORRUPT, err);
}

void model_cell_splitter_fini(struct model_cell_splitter *it)
{
    base_buf_fini(&it->path);
    base_buf_fini(&it->previous_path);
}

/* Sets the cell's path from a set element, map key or list timeuuid, and checks that it is greater
 * than the previous path. */
static int next_path(struct model_cell_splitter *it, struct base_slice key, struct model_cell *cell,
                     struct base_err *err)
{
    struct base_buf swap = it->path;
    bool exact = true;
    it->path = it->previous_path;
    it->previous_path = swap;
    it->path.len = 0;
    BASE_TRY(model_path_put(it->type, key, &it->path, &exact, err));
    cell->path = base_buf_view(&it->path);
    if (it->index && base_slice_compare(base_buf_view(&it->previous_path), cell->path) >= 0)
        return base_err_set(err, BASE_E_INVALID, "the elements of a %s must be sorted and unique",
                            model_type_traits[it->type->kind]->name);
    if (!exact)
        cell->path_original = key;
    return BASE_OK;
}

/* Sets the cell's path and value from `element`. For a map, `element` is the key, and the value is
 * read from the iterator. */
static int next_cell(struct model_cell_splitter *it, struct base_slice element,
                     const struct base_uuid *list_item, struct model_cell *cell,
                     struct base_err *err)
{
    bool is_null;
    switch (it->type->kind) {
    case MODEL_TYPE_SET:
        return next_path(it, element, cell, err);

    case MODEL_TYPE_MAP:
        BASE_TRY(next_path(it, element, cell, err));
        return model_elements_next(&it->elements, &cell->value, &is_null) && !is_null
                   ? BASE_OK
                   : fail(it->type, BASE_E_CORRUPT, err);

    case MODEL_TYPE_LIST:
        BASE_ASSERT(list_item);
        cell->value = element;
        return next_path(it, base_slice(list_item->bytes, 16), cell, err);

    default: /* UDT */
        it->path.len = 0;
        BASE_TRY(
            modeli_explain(it->type, model_path_put_field((uint16_t)it->index, &it->path), err));
        cell->path = base_buf_view(&it->path);
        cell->value = element;
        return BASE_OK;
    }
}

int model_cell_splitter_next(struct model_cell_splitter *it, const struct base_uuid *list_item,
                             struct model_cell *cell, bool *end, struct base_err *err)
{
    struct base_slice element;
    bool is_null;
    *end = false;
    cell->path = cell->path_original = cell->value = (struct base_slice){0};

    for (; it->elements.left > 0; it->index++) {
        if (!model_elements_next(&it->elements, &element, &is_null) ||
            (is_null && it->type->kind != MODEL_TYPE_UDT))
            return fail(it->type, BASE_E_CORRUPT, err);
        if (is_null) /* a null field has no cell */
            continue;

        const int rc = next_cell(it, element, list_item, cell, err);
        it->index++;
        return rc;
    }

    *end = true;
    return BASE_OK;
}

/* Cells to value. */

int model_cell_assembler_begin(struct model_cell_assembler *im, const struct model_type *type,
                               struct base_buf *out, struct base_err *err)
{
    BASE_ASSERT(model_type_is_multicell(type));
    *im = (struct model_cell_assembler){.type = type, .out = out, .start = out->len};
    int rc = type->kind == MODEL_TYPE_UDT ? BASE_OK : base_buf_put(out, "\0\0\0\0", 4);
    return rc == BASE_OK ? rc : fail(type, rc, err);
}

/* Appends `value` with a 4-byte big-endian length, as in CQL's serialization of collections. */
static int put_length_prefixed(struct base_buf *out, struct base_slice value)
{
    BASE_TRY(base_buf_put_be32(out, (uint32_t)value.len));
    return base_buf_put_slice(out, value);
}

/* Appends the length-prefixed element or key of the cell's path. It is decoded directly into the
 * output, or copied from `path_original`. */
static int add_key(struct model_cell_assembler *im, const struct model_cell *cell,
                   struct base_err *err)
{
    size_t at = im->out->len;
    struct base_slice key;
    BASE_TRY(modeli_explain(im->type, base_buf_put(im->out, "\0\0\0\0", 4), err));
    BASE_TRY(model_path_get(im->type, cell, im->out, &key, err));
    if (im->out->len == at + 4 && key.len) /* borrowed, so not yet appended */
        BASE_TRY(modeli_explain(im->type, base_buf_put_slice(im->out, key), err));
    base_put_be32(im->out->data + at, (uint32_t)(im->out->len - at - 4));
    return BASE_OK;
}

/* Appends null for each missing field before `field`. */
static int add_nulls(struct model_cell_assembler *im, uint32_t field)
{
    for (; im->count < field; im->count++)
        BASE_TRY(base_buf_put(im->out, "\xff\xff\xff\xff", 4));
    return BASE_OK;
}

int model_cell_assembler_add(struct model_cell_assembler *im, const struct model_cell *cell,
                             struct base_err *err)
{
    int rc = BASE_OK;
    if (!model_cell_is_live(cell))
        return BASE_OK;

    switch (im->type->kind) {
    case MODEL_TYPE_SET:
    case MODEL_TYPE_MAP:
        BASE_TRY(add_key(im, cell, err));
        if (im->type->kind == MODEL_TYPE_MAP)
            rc = put_length_prefixed(im->out, cell->value);
        break;
    case MODEL_TYPE_LIST:
        rc = cell->path.len ? put_length_prefixed(im->out, cell->value) : BASE_E_CORRUPT;
        break;
    default: { /* UDT */
        uint16_t field;
        if (!model_path_get_field(cell->path, &field))
            return fail(im->type, BASE_E_CORRUPT, err);
        if (field >= im->type->param_count)
            return BASE_OK; /* ignore a field that a newer schema added */
        rc = field < im->count ? BASE_E_CORRUPT : add_nulls(im, field);
        if (rc == BASE_OK)
            rc = put_length_prefixed(im->out, cell->value);
        break;
    }
    }

    if (rc != BASE_OK)
        return fail(im->type, rc, err);
    im->count++;
    im->has_live_cell = true;
    return BASE_OK;
}

int model_cell_assembler_end(struct model_cell_assembler *im, bool *is_null, struct base_err *err)
{
    *is_null = !im->has_live_cell;
    if (!im->has_live_cell) {
        im->out->len = im->start;
        return BASE_OK;
    }
    if (im->type->kind != MODEL_TYPE_UDT) {
        base_put_be32(im->out->data + im->start, im->count);
        return BASE_OK;
    }
    return modeli_explain(im->type, add_nulls(im, im->type->param_count), err);
}

/* Column extraction. */

/* Appends a counter's total to `scratch` in CQL's serialization and points `*value` at it. */
static int put_total(struct base_slice context, struct base_buf *scratch, struct base_slice *value,
                     struct base_err *err)
{
    int64_t total;
    if (!model_counter_total(context, &total))
        return base_err_set(err, BASE_E_CORRUPT, "corrupt counter");
    BASE_TRY(base_err_explain(err, base_buf_put_be64(scratch, (uint64_t)total), "counter value"));
    *value = base_slice(scratch->data + scratch->len - sizeof total, sizeof total);
    return BASE_OK;
}

int model_row_get_column(struct base_slice encoded, uint32_t column, const struct model_type *type,
                         struct base_buf *scratch, struct base_slice *value, bool *is_null,
                         struct base_err *err)
{
    struct model_row row;
    struct model_cell_assembler assembler;
    struct model_cell cell;
    bool is_multicell = model_type_is_multicell(type);
    int n;
    *value = (struct base_slice){0};
    *is_null = true;

    if (encoded.len == 0)
        return BASE_OK;
    if (!model_row_decode(encoded, &row))
        return base_err_set(err, BASE_E_CORRUPT, "corrupt row");

    struct model_cells it = model_cells_begin(&row);
    if (is_multicell)
        BASE_TRY(model_cell_assembler_begin(&assembler, type, scratch, err));
    while ((n = model_cells_next(&it, &cell)) > 0 && cell.column <= column) {
        if (cell.column < column || !model_cell_is_live(&cell))
            continue;
        if (is_multicell)
            BASE_TRY(model_cell_assembler_add(&assembler, &cell, err));
        else if (cell.flags & MODEL_CELL_COUNTER)
            BASE_TRY(put_total(cell.value, scratch, value, err));
        else
            *value = cell.value;
        *is_null = is_multicell; /* the assembler decides for a multi-cell column */
    }
    if (n < 0)
        return base_err_set(err, BASE_E_CORRUPT, "corrupt cells");
    if (!is_multicell)
        return BASE_OK;

    BASE_TRY(model_cell_assembler_end(&assembler, is_null, err));
    if (!*is_null)
        *value = base_slice(scratch->data + assembler.start, scratch->len - assembler.start);
    return BASE_OK;
}
