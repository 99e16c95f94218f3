/* Cell paths (model/row/cell_path.h). Elements are encoded as clustering components, and UDT fields
 * as numbers. */
#include "model/row/cell_path.h"

#include "model/row/row.h"
#include "model/type/key.h"

static const struct model_type *path_type(const struct model_type *type)
{
    BASE_ASSERT(model_type_is_collection(type));
    return type->kind == MODEL_TYPE_LIST ? model_type_scalar(MODEL_TYPE_TIMEUUID) : type->params[0];
}

int model_path_put(const struct model_type *type, struct base_slice element, struct base_buf *out,
                   bool *exact, struct base_err *err)
{
    return model_ckey_put(path_type(type), false, element, out, exact, err);
}

int model_path_put_field(uint16_t field, struct base_buf *out)
{
    return base_buf_put_be16(out, field);
}

int model_path_get(const struct model_type *type, const struct model_cell *cell,
                   struct base_buf *scratch, struct base_slice *element, struct base_err *err)
{
    *element = cell->path_original;
    if (element->len)
        return BASE_OK;
    struct base_reader in = base_reader(cell->path);
    size_t start = scratch->len;
    bool empty;
    uint8_t position;
    BASE_TRY(model_ckey_get(path_type(type), false, &in, scratch, &empty, &position, err));
    if (position != 0 || base_reader_left(&in) != 0) {
        scratch->len = start;
        return base_err_set(err, BASE_E_CORRUPT,
                            "malformed cell path: its %zu bytes are not exactly one element",
                            cell->path.len);
    }
    *element = base_slice(scratch->data + start, scratch->len - start);
    return BASE_OK;
}

bool model_path_get_field(struct base_slice path, uint16_t *field)
{
    *field = path.len == 2 ? base_get_be16(path.data) : 0;
    return path.len == 2;
}
