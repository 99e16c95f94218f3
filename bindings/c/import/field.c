/* Parses schemas and validates arrays (field.h). */
#include "bindings/c/import/field.h"

#include "base/json.h"
#include "bindings/c/ringlet.h"

#define SLOTS_MAX (INT64_C(1) << 48) /* more than any address space holds */
enum { DEPTH_MAX = 2 * MODEL_TYPE_DEPTH_MAX + 2, SCHEMA_SIZE_MAX = 64 << 20, VIEW_INLINE_MAX = 12 };

static int report_inconsistent(struct base_err *err, const char *defect)
{
    return base_err_set(err, BASE_E_INVALID, "inconsistent Arrow data: %s", defect);
}

static int name_child(const struct capi_source *child, int depth, int rc, struct base_err *err)
{
    return rc == BASE_OK || depth > 0
               ? rc
               : base_err_wrap(err, rc, "column %.*s", BASE_SLICE_ARG(child->name));
}

/* Schemas. */

static bool parse_metadata(const uint8_t *p, struct capi_source *field,
                           struct base_slice *extension)
{
    int32_t count = (int32_t)base_get_le32(p);
    for (p += 4; count > 0; count--) {
        struct base_slice pair[2];
        for (int i = 0; i < 2; p += 4 + pair[i++].len)
            if ((pair[i] = base_slice(p + 4, base_get_le32(p))).len > INT32_MAX)
                return false;
        if (base_slice_equal(pair[0], BASE_SLICE_LIT("ringlet.type")))
            field->cql_type = pair[1];
        if (base_slice_equal(pair[0], BASE_SLICE_LIT("ARROW:extension:name")))
            *extension = pair[1];
    }
    return count == 0;
}

/* Accepts only the extension types whose storage is known to be the value itself. */
static int apply_extension(struct base_slice name, struct capi_source *field, struct base_err *err)
{
    static const struct {
        const char *name, *cql_type;
    } known[] = {{"arrow.uuid", "uuid"},
                 {"arrow.bool8", "boolean"},
                 {"arrow.json", ""},
                 {"geoarrow.wkb", ""},
                 {"geoarrow.wkt", ""}};

    for (size_t i = 0; i < BASE_COUNT(known); i++) {
        if (!base_slice_equal(name, base_slice_str(known[i].name)))
            continue;
        if (!field->cql_type.len)
            field->cql_type = base_slice_str(known[i].cql_type);
        return BASE_OK;
    }

    return base_err_set(
        err, BASE_E_INVALID,
        "the extension type '%.*s' is not supported: cast the column to another type",
        BASE_SLICE_ARG(name));
}

static int parse_field(struct base_arena *arena, const struct ArrowSchema *schema, int depth,
                       struct capi_source *out, struct base_err *err)
{
    *out = (struct capi_source){.name = base_slice_str(schema && schema->name ? schema->name : "")};

    if (!schema || !schema->release || !schema->format)
        return report_inconsistent(err, "a schema is missing or was released");
    if (depth > DEPTH_MAX || schema->n_children > UINT16_MAX || arena->size_bytes > SCHEMA_SIZE_MAX)
        return base_err_set(err, BASE_E_LIMIT, "the schema is too large or too deeply nested");
    if (!capi_parse_format(schema->format, &out->format))
        return base_err_set(
            err, BASE_E_INVALID,
            "the Arrow format '%s' is not supported: cast the column to another type",
            schema->format);

    const enum capi_family family = out->format.family;
    struct base_slice extension = {0};
    if (!base_utf8_valid(out->name) ||
        (schema->metadata && !parse_metadata((const uint8_t *)schema->metadata, out, &extension)))
        return report_inconsistent(err, "a name or its metadata is malformed");
    if (extension.len)
        BASE_TRY(apply_extension(extension, out, err));

    if (schema->n_children < 0 || (schema->n_children && !schema->children) ||
        (family != CAPI_STRUCT && schema->n_children != capi_has_children(family)) ||
        (schema->dictionary && family != CAPI_SIGNED && family != CAPI_UNSIGNED))
        return report_inconsistent(err, "the children of a schema do not match its format");

    out->child_count = (uint32_t)schema->n_children;
    if (!(out->children = base_arena_alloc(arena, (out->child_count + 1) * sizeof *out)))
        return BASE_E_NOMEM;
    for (uint32_t i = 0; i < out->child_count; i++) {
        const int rc = parse_field(arena, schema->children[i], depth + 1, &out->children[i], err);
        BASE_TRY(name_child(&out->children[i], depth, rc, err));
    }
    if (family == CAPI_MAP && out->children->child_count != 2)
        return report_inconsistent(err, "the entries of a map are not pairs");

    if (!schema->dictionary)
        return BASE_OK;
    out->dictionary = out->children;
    out->is_ordered = schema->flags & ARROW_FLAG_DICTIONARY_ORDERED;
    return parse_field(arena, schema->dictionary, depth + 1, out->dictionary, err);
}

int capi_parse_frame(struct base_arena *arena, const struct ArrowSchema *schema,
                     struct capi_source *out, struct base_err *err)
{
    BASE_TRY(parse_field(arena, schema, 0, out, err));
    return out->format.family == CAPI_STRUCT
               ? BASE_OK
               : base_err_set(err, BASE_E_INVALID,
                              "the stream holds a single array: pass a table or a data frame");
}

/* Arrays. */

/* Returns true if the array has the buffers of its format. The bytes of strings may be absent. */
static bool has_buffers(const struct capi_format *format, const struct ArrowArray *array)
{
    const bool is_nested = capi_has_children(format->family);
    const bool has_views = format->layout == CAPI_VIEWS;
    const int64_t count = has_views ? 3 : 1 + !is_nested + (format->layout == CAPI_OFFSETS);
    if (!array->buffers ||
        (has_views && !is_nested ? array->n_buffers < count : array->n_buffers != count))
        return false;
    if (array->length == 0)
        return true;
    if (has_views && (is_nested || array->n_buffers > count) &&
        !array->buffers[array->n_buffers - 1])
        return false;
    return (array->null_count <= 0 || array->buffers[0]) &&
           (count == 1 || !format->width || array->buffers[1]);
}

static int64_t count_nulls(const struct ArrowArray *array)
{
    int64_t count = 0;
    for (int64_t i = 0; array->buffers[0] && i < array->length; i++)
        count += !capi_get_bit(array->buffers[0], array->offset + i);
    return count;
}

/* Binds an array of which its parent uses at least `length_min` values. */
static int bind_array(struct capi_source *field, const struct ArrowArray *array, int64_t length_min,
                      int depth, struct base_err *err)
{
    int64_t extent;
    if (!array || !array->release)
        return report_inconsistent(err, "an array is missing or was released");
    if (array->length < length_min || array->offset < 0 ||
        array->offset > SLOTS_MAX - array->length ||
        __builtin_mul_overflow(array->offset + array->length, field->format.width, &extent))
        return report_inconsistent(err, "the length or offset of an array is out of range");

    field->array = array;
    field->offset = array->offset;
    if (field->format.family == CAPI_NULL)
        return BASE_OK;

    if (!has_buffers(&field->format, array) || array->n_children != field->child_count ||
        (array->n_children && !array->children) || !array->dictionary != !field->dictionary)
        return report_inconsistent(err,
                                   "the buffers or children of an array do not match its type");
    /* Deeper arrays are not counted, because many batches may be slices that share them. */
    if (array->null_count < -1 || array->null_count > array->length ||
        (depth <= 1 && array->null_count >= 0 && array->null_count != count_nulls(array)))
        return report_inconsistent(err, "the null count of an array is wrong");
    if (depth == 0 && count_nulls(array))
        return report_inconsistent(err, "a whole row is null");

    field->validity = array->null_count ? array->buffers[0] : NULL;
    field->values = array->n_buffers > 1 ? array->buffers[1] : NULL;

    if (field->format.layout != CAPI_FIXED || array->length == 0)
        extent = 0;
    for (uint32_t i = 0; i < field->child_count; i++) {
        const int rc = bind_array(&field->children[i], array->children[i], extent, depth + 1, err);
        BASE_TRY(name_child(&field->children[i], depth, rc, err));
    }
    return field->dictionary ? bind_array(field->dictionary, array->dictionary, 0, depth + 1, err)
                             : BASE_OK;
}

int capi_bind_batch(struct capi_source *frame, const struct ArrowArray *batch, struct base_err *err)
{
    return bind_array(frame, batch, 0, 0, err);
}

int capi_locate(const struct capi_source **field, int64_t *at, struct base_err *err)
{
    for (const struct capi_source *f = *field;; f = f->dictionary) {
        *at += f->offset;
        const bool is_null =
            f->validity ? !capi_get_bit(f->validity, *at) : f->format.family == CAPI_NULL;
        *field = is_null ? NULL : f;
        if (is_null || !f->dictionary)
            return BASE_OK;
        *at = capi_get_integer(f, *at);
        if (*at < 0 || *at >= f->dictionary->array->length)
            return report_inconsistent(err, "an index lies outside its dictionary");
    }
}

/* This also serves for the bytes of strings that are not views. */
int capi_get_range(const struct capi_source *field, int64_t slot, int64_t *from, int64_t *upto,
                   struct base_err *err)
{
    if (field->format.layout == CAPI_FIXED) {
        *from = slot * field->format.width;
        *upto = *from + field->format.width;
        return BASE_OK;
    }

    *from = capi_get_integer(field, slot);
    if (field->format.layout == CAPI_VIEWS) {
        const struct capi_source sizes = {.format = field->format,
                                          .values = field->array->buffers[2]};
        *upto = (int64_t)((uint64_t)*from + (uint64_t)capi_get_integer(&sizes, slot));
    } else {
        *upto = capi_get_integer(field, slot + 1);
    }

    const int64_t end = field->child_count
                            ? field->children->array->length
                            : capi_get_integer(field, field->offset + field->array->length);
    return *from >= 0 && *from <= *upto && *upto <= end
               ? BASE_OK
               : report_inconsistent(err, "offsets descend or are out of range");
}

static int get_view(const struct capi_source *field, int64_t slot, struct base_slice *out,
                    struct base_err *err)
{
    const struct ArrowArray *array = field->array;
    const uint8_t *view = field->values + slot * field->format.width,
                  *sizes = array->buffers[array->n_buffers - 1];
    const int64_t len = base_get_le32(view), buffer = base_get_le32(view + 8),
                  offset = base_get_le32(view + 12);
    *out = base_slice(view + 4, (size_t)len);
    if (len <= VIEW_INLINE_MAX)
        return BASE_OK;
    if (buffer >= array->n_buffers - 3 || !array->buffers[2 + buffer] ||
        offset + len > (int64_t)base_get_le64(sizes + 8 * buffer))
        return report_inconsistent(err, "a view lies outside its buffers");
    out->data = (const uint8_t *)array->buffers[2 + buffer] + offset;
    return memcmp(out->data, view + 4, 4) == 0
               ? BASE_OK
               : report_inconsistent(err, "a view has the wrong prefix");
}

int capi_get_bytes(const struct capi_source *field, int64_t slot, struct base_slice *out,
                   struct base_err *err)
{
    int64_t from, upto;
    if (field->format.layout == CAPI_VIEWS)
        return get_view(field, slot, out, err);
    BASE_TRY(capi_get_range(field, slot, &from, &upto, err));
    const uint8_t *data = field->array->buffers[field->array->n_buffers - 1];
    *out = data ? base_slice(data + from, (size_t)(upto - from)) : BASE_SLICE_LIT("");
    return data || from == upto ? BASE_OK
                                : report_inconsistent(err, "the bytes of strings are missing");
}
