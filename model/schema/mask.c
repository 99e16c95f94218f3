/* Encoding and validation of column masks (mask.h). */
#include "model/schema/mask.h"

#include "model/type/type.h"

int model_mask_encode(const struct model_mask *mask, struct base_buf *out)
{
    base_buf_add_bytes(out, mask->function);
    for (size_t i = 0; i < mask->count; i++) {
        base_buf_add_u8(out, mask->arguments[i].is_null);
        if (!mask->arguments[i].is_null)
            base_buf_add_bytes(out, mask->arguments[i].value);
    }
    return base_buf_end(out);
}

static bool calls(const struct model_mask *mask, const char *function)
{
    return base_slice_equal(mask->function, base_slice_str(function));
}

/* Sets the types of the arguments. Returns false unless the call masks a value of `type`. */
static bool set_argument_types(struct model_mask *mask, const struct model_type *type)
{
    if (calls(mask, "mask_replace")) {
        mask->arguments[0].type = type;
        return mask->count == 1;
    }
    if (calls(mask, "mask_hash")) {
        mask->arguments[0].type = model_type_scalar(MODEL_TYPE_TEXT);
        return mask->count <= 1 && type->kind == MODEL_TYPE_BLOB;
    }
    if (calls(mask, "mask_inner") || calls(mask, "mask_outer")) {
        mask->arguments[0].type = mask->arguments[1].type = model_type_scalar(MODEL_TYPE_INT);
        mask->arguments[2].type = type;
        return mask->count >= 2 && model_type_is_textual(type);
    }
    return mask->count == 0 && (calls(mask, "mask_null") || calls(mask, "mask_default"));
}

bool model_mask_decode(const struct model_column *column, struct model_mask *out)
{
    *out = (struct model_mask){0};
    if (!column->mask.len)
        return false;

    struct base_reader in = base_reader(column->mask);
    if (!base_get_bytes(&in, &out->function))
        return false;
    for (uint8_t is_null; out->count < MODEL_MASK_ARGUMENTS_MAX && base_get_u8(&in, &is_null);) {
        struct model_mask_argument *argument = &out->arguments[out->count++];
        argument->is_null = is_null;
        if (is_null > 1 || (!is_null && !base_get_bytes(&in, &argument->value)))
            return false;
    }

    if (base_reader_left(&in) || !set_argument_types(out, column->type))
        return false;
    for (const struct model_mask_argument *a = out->arguments; a < out->arguments + out->count; a++)
        if (!a->is_null && model_value_validate(a->type, a->value, NULL) != BASE_OK)
            return false;
    return true;
}

bool model_mask_was_dropped(const struct model_table *table, const struct base_slice *name)
{
    for (size_t i = 0; i < table->dropped_count; i++)
        if (table->dropped[i].was_masked &&
            (!name || base_slice_equal(table->dropped[i].name, *name)))
            return true;
    return false;
}
