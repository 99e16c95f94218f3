/* Building Arrow schemas and arrays (builder.h). A consumer may move a child out of its parent, so
 * every exported node has an allocation of its own. */
#include "bindings/c/export/builder.h"

#include "base/arena.h"
#include "base/json.h"
#include "bindings/c/ringlet.h"
#include "model/type/arith.h"
#include "model/type/type.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))
#define BUFFER_LEN_MAX ((size_t)INT32_MAX) /* offsets have 32 bits */

static const struct {
    const char *format;
    enum capi_shape shape;
} mappings[MODEL_TYPE_KINDS] = {
    [MODEL_TYPE_BOOLEAN] = {"b", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_TINYINT] = {"c", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_SMALLINT] = {"s", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_INT] = {"i", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_BIGINT] = {"l", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_COUNTER] = {"l", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_FLOAT] = {"f", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_DOUBLE] = {"g", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_TIMESTAMP] = {"tsm:UTC", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_DATE] = {"tdD", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_TIME] = {"ttn", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_UUID] = {"w:16", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_TIMEUUID] = {"w:16", CAPI_SHAPE_FIXED},
    [MODEL_TYPE_TEXT] = {"u", CAPI_SHAPE_STRING},
    [MODEL_TYPE_ASCII] = {"u", CAPI_SHAPE_STRING},
    [MODEL_TYPE_BLOB] = {"z", CAPI_SHAPE_STRING},
    [MODEL_TYPE_DECIMAL] = {"u", CAPI_SHAPE_LITERAL},
    [MODEL_TYPE_VARINT] = {"u", CAPI_SHAPE_LITERAL},
    [MODEL_TYPE_INET] = {"u", CAPI_SHAPE_LITERAL},
    [MODEL_TYPE_DURATION] = {"+s", CAPI_SHAPE_DURATION},
    [MODEL_TYPE_LIST] = {"+l", CAPI_SHAPE_LIST},
    [MODEL_TYPE_SET] = {"+l", CAPI_SHAPE_LIST},
    [MODEL_TYPE_MAP] = {"+m", CAPI_SHAPE_LIST},
    [MODEL_TYPE_TUPLE] = {"+s", CAPI_SHAPE_STRUCT},
    [MODEL_TYPE_UDT] = {"+s", CAPI_SHAPE_STRUCT},
    [MODEL_TYPE_VECTOR] = {"+w:", CAPI_SHAPE_VECTOR},
};

static bool has_offsets(const struct capi_builder *b)
{
    return b->shape >= CAPI_SHAPE_LIST;
}

static bool has_data(const struct capi_builder *b)
{
    return b->shape >= CAPI_SHAPE_FIXED && b->shape != CAPI_SHAPE_LIST;
}

/* Returns the format string, or its start for a vector. */
static const char *get_format(const struct capi_builder *b)
{
    if (b->dictionary)
        return b->arrow_type->dictionary->index.code;
    if (b->arrow_type && b->arrow_type->format.code)
        return b->arrow_type->format.code;
    return b->type ? mappings[b->type->kind].format : "+s";
}

int capi_builder_init_struct(struct capi_builder *b, struct base_arena *arena,
                             struct base_slice name, size_t count)
{
    *b = (struct capi_builder){.name = name, .is_required = true};
    base_buf_init(&b->validity, BUFFER_LEN_MAX);
    base_buf_init(&b->offsets, BUFFER_LEN_MAX);
    base_buf_init(&b->data, BUFFER_LEN_MAX);
    if (count && !(b->children = base_arena_zalloc(arena, count * sizeof *b->children)))
        return BASE_E_NOMEM;
    b->child_count = count;
    return BASE_OK;
}

static int init_child(struct capi_builder *child, struct base_arena *arena,
                      const struct model_type *parent, struct capi_type *parts, size_t i)
{
    static const char *const units[] = {"months", "days", "nanoseconds"};
    struct capi_type *part = parts ? &parts[i] : NULL;
    struct base_buf name;

    switch (parent->kind) {
    case MODEL_TYPE_DURATION:
        return capi_builder_init(child, arena, base_slice_str(units[i]),
                                 model_type_scalar(i < 2 ? MODEL_TYPE_INT : MODEL_TYPE_BIGINT),
                                 NULL);

    case MODEL_TYPE_MAP:
        BASE_TRY(capi_builder_init_struct(child, arena, BASE_SLICE_LIT("entries"), 2));
        child = child->children;
        BASE_TRY(capi_builder_init(child, arena, BASE_SLICE_LIT("key"), parent->params[0], part));
        child->is_required = true;
        return capi_builder_init(child + 1, arena, BASE_SLICE_LIT("value"), parent->params[1],
                                 part ? part + 1 : NULL);

    case MODEL_TYPE_UDT:
        return capi_builder_init(child, arena, parent->field_names[i], parent->params[i], part);

    case MODEL_TYPE_TUPLE:
        base_buf_init_in_arena(&name, arena, BUFFER_LEN_MAX);
        BASE_TRY(base_buf_printf(&name, "f%zu", i + 1));
        return capi_builder_init(child, arena, base_buf_view(&name), parent->params[i], part);

    default:
        return capi_builder_init(child, arena, BASE_SLICE_LIT("item"), parent->params[0], part);
    }
}

static int init_encoded(struct capi_builder *b, struct base_arena *arena)
{
    const struct capi_dictionary *dictionary = b->arrow_type->dictionary;
    b->shape = CAPI_SHAPE_ENCODED;
    b->width = (size_t)(dictionary ? dictionary->index.width : b->arrow_type->format.width);
    if (!dictionary)
        return BASE_OK;

    struct capi_type *values = base_arena_alloc(arena, sizeof *values);
    if (!values || !(b->dictionary = base_arena_alloc(arena, sizeof *b)))
        return BASE_E_NOMEM;
    *values = (struct capi_type){.cql = b->type, .format = b->arrow_type->format};
    return capi_builder_init(b->dictionary, arena, BASE_SLICE_LIT(""), b->type, values);
}

int capi_builder_init(struct capi_builder *b, struct base_arena *arena, struct base_slice name,
                      const struct model_type *type, struct capi_type *arrow_type)
{
    const bool is_encoded = arrow_type && arrow_type->is_encoded;
    const size_t count = type->kind == MODEL_TYPE_DURATION && !is_encoded ? 3
                         : type->kind == MODEL_TYPE_MAP                   ? 1
                                                                          : type->param_count;
    BASE_TRY(capi_builder_init_struct(b, arena, name, count));
    if (!mappings[type->kind].format)
        return BASE_E_INVALID;
    b->type = type;
    b->is_required = false;
    b->shape = mappings[type->kind].shape;
    b->width = model_type_traits[type->kind]->size;
    b->arrow_type = arrow_type;
    if (is_encoded)
        BASE_TRY(init_encoded(b, arena));

    uint64_t size = b->width;
    for (size_t i = 0; i < count; i++) {
        BASE_TRY(
            init_child(&b->children[i], arena, type, arrow_type ? arrow_type->children : NULL, i));
        size += b->children[i].null_size;
    }
    size *= b->shape == CAPI_SHAPE_VECTOR ? type->dimension : 1;
    b->null_size = has_offsets(b) ? sizeof(int32_t) : (size_t)size;
    return size <= BUFFER_LEN_MAX ? BASE_OK : BASE_E_LIMIT;
}

void capi_builder_fini(struct capi_builder *b)
{
    for (size_t i = 0; i < b->child_count; i++)
        capi_builder_fini(&b->children[i]);
    if (b->dictionary)
        capi_builder_fini(b->dictionary);
    base_buf_fini(&b->validity);
    base_buf_fini(&b->offsets);
    base_buf_fini(&b->data);
}

/* Schemas. */

static void release_schema(struct ArrowSchema *schema)
{
    for (int64_t i = 0; i < schema->n_children; i++)
        if (schema->children[i]->release)
            schema->children[i]->release(schema->children[i]);
    if (schema->dictionary && schema->dictionary->release)
        schema->dictionary->release(schema->dictionary);
    free(schema->children);
    free(schema->private_data);
    schema->release = NULL;
}

static void add_metadata_text(struct base_buf *out, const char *text)
{
    base_buf_add_le32(out, (uint32_t)strlen(text));
    base_buf_add_str(out, text);
}

static void add_metadata(struct base_buf *out, const struct model_type *type)
{
    static const char *const uuid[] = {"ARROW:extension:name", "arrow.uuid",
                                       "ARROW:extension:metadata", ""};
    const bool is_uuid = type->kind == MODEL_TYPE_UUID || type->kind == MODEL_TYPE_TIMEUUID;
    base_buf_add_le32(out, is_uuid ? 3 : 1);
    for (size_t i = 0; is_uuid && i < BASE_COUNT(uuid); i++)
        add_metadata_text(out, uuid[i]);
    add_metadata_text(out, "ringlet.type");
    base_buf_add_le32(out, 0);
    const size_t start = out->len;
    base_buf_record(out, model_type_print(type, out));
    if (!out->failure)
        base_put_le32(out->data + start - sizeof(int32_t), (uint32_t)(out->len - start));
}

/* Sets the strings of a schema, which share the allocation out->private_data. */
static int set_strings(const struct capi_builder *b, struct ArrowSchema *out)
{
    struct base_buf text;
    base_buf_init(&text, BUFFER_LEN_MAX);
    if (b->type)
        add_metadata(&text, b->type);

    const size_t name_at = text.len;
    base_buf_add_slice(&text, b->name);
    base_buf_add_u8(&text, 0);
    base_buf_add_str(&text, get_format(b));
    if (b->shape == CAPI_SHAPE_VECTOR)
        base_buf_addf(&text, "%u", b->type->dimension);
    base_buf_add_u8(&text, 0);

    out->private_data = text.data;
    BASE_TRY(base_buf_end(&text));

    out->metadata = b->type ? (const char *)text.data : NULL;
    out->name = (const char *)text.data + name_at;
    out->format = out->name + b->name.len + 1;
    return strlen(out->name) == b->name.len ? BASE_OK : BASE_E_INVALID;
}

int capi_builder_describe(const struct capi_builder *b, struct ArrowSchema *out,
                          struct base_err *err)
{
    *out = (struct ArrowSchema){.flags = b->is_required ? 0 : ARROW_FLAG_NULLABLE,
                                .children = calloc(b->child_count + 1, sizeof out + sizeof *out),
                                .release = release_schema};
    int rc = out->children ? set_strings(b, out) : BASE_E_NOMEM;
    if (rc == BASE_E_INVALID)
        base_err_set(err, rc, "Arrow cannot represent the NUL in the name that begins with %s",
                     out->name);
    for (size_t i = 0; rc == BASE_OK && i < b->child_count; i++, out->n_children++) {
        out->children[i] = (struct ArrowSchema *)(void *)(out->children + b->child_count) + i;
        rc = capi_builder_describe(&b->children[i], out->children[i], err);
    }

    /* A dictionary's type has no children, and takes the spare element of their allocation. */
    if (rc == BASE_OK && b->dictionary) {
        out->flags |= b->arrow_type->dictionary->is_ordered ? ARROW_FLAG_DICTIONARY_ORDERED : 0;
        out->dictionary = (void *)out->children;
        rc = capi_builder_describe(b->dictionary, out->dictionary, err);
    }

    if (rc != BASE_OK)
        release_schema(out);
    return rc;
}

/* Appending. The static functions leave it to their callers to advance `length`. */

static int extend_validity(struct capi_builder *b, size_t index)
{
    const size_t extra = index / 8 + 1 - b->validity.len;
    BASE_TRY(base_buf_reserve(&b->validity, extra));
    memset(b->validity.data + b->validity.len, 0xff, extra);
    b->validity.len += extra;
    return BASE_OK;
}

/* Marks the value at `length` + i as null. */
static int set_null(struct capi_builder *b, size_t i)
{
    const size_t index = b->length + i;
    if (index / 8 >= b->validity.len)
        BASE_TRY(extend_validity(b, index));
    b->validity.data[index / 8] &= (uint8_t) ~(1u << index % 8);
    b->null_count++;
    return b->is_required ? BASE_E_CORRUPT : BASE_OK;
}

ALWAYS_INLINE int append_fixed(struct capi_builder *b, const struct base_slice *values,
                               size_t count, size_t width)
{
    BASE_TRY(base_buf_reserve(&b->data, count * width));
    uint8_t *p = b->data.data + b->data.len;
    b->data.len += count * width;

    for (size_t i = 0; i < count; i++, p += width) {
        if (BASE_UNLIKELY(values[i].len != width)) {
            if (values[i].data)
                return values[i].len ? BASE_E_CORRUPT : BASE_E_INVALID;
            memset(p, 0, width);
            BASE_TRY(set_null(b, i));
        } else if (width == sizeof(uint64_t)) {
            base_put_le64(p, base_get_be64(values[i].data));
        } else if (width == sizeof(uint32_t)) {
            base_put_le32(p, base_get_be32(values[i].data));
        } else if (width == sizeof(uint16_t)) {
            base_put_le16(p, base_get_be16(values[i].data));
        } else {
            memcpy(p, values[i].data, width);
        }
    }
    return BASE_OK;
}

/* Works like memcpy(), without a call for short strings. */
ALWAYS_INLINE void copy_string(uint8_t *to, struct base_slice s)
{
    if (s.len > 8) {
        memcpy(to, s.data, s.len);
    } else if (s.len >= 4) {
        memcpy(to, s.data, 4);
        memcpy(to + s.len - 4, s.data + s.len - 4, 4);
    } else if (s.len) {
        to[0] = s.data[0];
        to[s.len / 2] = s.data[s.len / 2];
        to[s.len - 1] = s.data[s.len - 1];
    }
}

static int append_strings(struct capi_builder *b, const struct base_slice *values, size_t count)
{
    size_t size = 0, end = b->data.len;
    for (size_t i = 0; i < count; i++)
        size += values[i].len;
    BASE_TRY(base_buf_reserve(&b->data, size));
    BASE_TRY(base_buf_reserve(&b->offsets, count * sizeof(int32_t)));

    uint8_t *const data = b->data.data, *const offsets = b->offsets.data + b->offsets.len;
    for (size_t i = 0; i < count; i++) {
        const struct base_slice value = values[i];
        if (BASE_UNLIKELY(!value.data))
            BASE_TRY(set_null(b, i));
        copy_string(data + end, value);
        end += value.len;
        base_put_le32(offsets + i * sizeof(int32_t), (uint32_t)end);
    }

    b->data.len = end;
    b->offsets.len += count * sizeof(int32_t);
    return BASE_OK;
}

static int append_encoded(struct capi_builder *b, const struct base_slice *values, size_t count)
{
    BASE_TRY(base_buf_reserve(&b->data, count * b->width));
    for (size_t i = 0; i < count; i++, b->data.len += b->width) {
        uint8_t *p = b->data.data + b->data.len;
        if (!values[i].data)
            memset(p, 0, b->width);
        BASE_TRY(values[i].data ? capi_encode(b->arrow_type, values[i], p) : set_null(b, i));
    }
    return BASE_OK;
}

static int append_duration(struct capi_builder *b, struct base_slice value)
{
    struct model_duration duration;
    if (!model_duration_decode(value, &duration))
        return BASE_E_CORRUPT;
    const int64_t parts[] = {duration.months, duration.days, duration.ns};
    for (size_t i = 0; i < BASE_COUNT(parts); i++) {
        BASE_TRY(base_buf_put(&b->children[i].data, &parts[i], b->children[i].width));
        b->children[i].length++;
    }
    return BASE_OK;
}

static int append_elements(struct capi_builder *b, struct base_slice value)
{
    struct capi_builder *parent = b->type->kind == MODEL_TYPE_MAP ? b->children : b;
    struct model_elements it;
    if (!model_elements_begin(&it, b->type, value))
        return BASE_E_CORRUPT;

    const size_t count = b->shape == CAPI_SHAPE_STRUCT ? b->child_count : it.left;
    for (size_t i = 0, child = 0; i < count; i++) {
        struct base_slice element;
        bool is_null = true; /* a tuple may lack its last fields */
        if (it.left && !model_elements_next(&it, &element, &is_null))
            return BASE_E_CORRUPT;
        if (is_null)
            element = (struct base_slice){0};
        else if (!element.len) /* its `data` may be NULL, which would mean a null */
            element = BASE_SLICE_LIT("");
        BASE_TRY(capi_builder_append(&parent->children[child], &element, 1));
        child = child + 1 < parent->child_count ? child + 1 : 0;
    }

    if (parent != b)
        parent->length += count / 2;
    return BASE_OK;
}

/* Appends value i of a shape other than FIXED, ENCODED and STRING. */
static int append_other(struct capi_builder *b, size_t i, struct base_slice value)
{
    if (!value.data) {
        const size_t count = b->shape == CAPI_SHAPE_VECTOR ? b->type->dimension : 1;
        BASE_TRY(set_null(b, i));
        for (size_t k = 0; !has_offsets(b) && k < b->child_count; k++)
            BASE_TRY(capi_builder_repeat(&b->children[k], value, count));
    } else if (value.len == 0) {
        return BASE_E_INVALID;
    } else if (b->shape == CAPI_SHAPE_LITERAL) {
        BASE_TRY(model_value_to_text(b->type, value, &b->data, NULL));
    } else if (b->shape == CAPI_SHAPE_DURATION) {
        BASE_TRY(append_duration(b, value));
    } else {
        BASE_TRY(append_elements(b, value));
    }

    if (!has_offsets(b))
        return BASE_OK;
    return base_buf_put_le32(&b->offsets,
                             (uint32_t)(has_data(b) ? b->data.len : b->children->length));
}

int capi_builder_append(struct capi_builder *b, const struct base_slice *values, size_t count)
{
    if (b->shape == CAPI_SHAPE_FIXED)
        BASE_TRY(b->width == 8   ? append_fixed(b, values, count, 8)
                 : b->width == 4 ? append_fixed(b, values, count, 4)
                                 : append_fixed(b, values, count, b->width));
    else if (b->shape == CAPI_SHAPE_STRING)
        BASE_TRY(append_strings(b, values, count));
    else if (b->shape == CAPI_SHAPE_ENCODED)
        BASE_TRY(append_encoded(b, values, count));
    else
        for (size_t i = 0; i < count; i++)
            BASE_TRY(append_other(b, i, values[i]));
    b->length += count;
    return BASE_OK;
}

/* Adds `count` values of `len` bytes that have been written after the end of b->data. */
static int commit_values(struct capi_builder *b, size_t len, size_t count)
{
    enum { RUN = 8 }; /* a loop of constant length is vectorized */
    if (has_offsets(b)) {
        BASE_TRY(base_buf_reserve(&b->offsets, (count + RUN) * sizeof(int32_t)));
        uint32_t *offsets = (void *)(b->offsets.data + b->offsets.len), end = (uint32_t)b->data.len;
        for (size_t i = 0; i < count; i += RUN)
            for (size_t k = 0; k < RUN; k++)
                offsets[i + k] = end += (uint32_t)len;
        b->offsets.len += count * sizeof(int32_t);
    }
    b->data.len += count * len;
    b->length += count;
    return BASE_OK;
}

int capi_builder_repeat(struct capi_builder *b, struct base_slice value, size_t count)
{
    const size_t start = b->data.len;
    do
        BASE_TRY(capi_builder_append(b, &value, 1));
    while (--count && !(value.data && has_data(b)));
    if (count == 0)
        return BASE_OK;
    const size_t len = b->data.len - start;
    BASE_TRY(base_buf_reserve(&b->data, count * len));
    model_bulk_repeat(b->data.data + start, len, (count + 1) * len);
    return commit_values(b, len, count);
}

int capi_builder_append_words(struct capi_builder *b, const struct model_words *in, size_t count)
{
    const size_t len = in->len;
    BASE_TRY(base_buf_reserve(&b->data, count * len + sizeof(uint64_t)));
    uint8_t *const p = b->data.data + b->data.len;

    if (b->shape == CAPI_SHAPE_STRING)
        for (size_t i = 0; i < count; i++)
            base_put_be64(p + i * len, in->words[i]);
    else if (len != b->width)
        return BASE_E_CORRUPT;
    else if (len == sizeof(uint64_t))
        memcpy(p, in->words, count * len);
    else
        for (size_t i = 0; i < count; i++)
            base_put_le64(p + i * len, in->words[i] >> (64 - 8 * len));

    for (size_t i = 0; i < in->null_count; i++) {
        memset(p + in->nulls[i] * len, 0, len); /* it may be the value of a deleted row */
        BASE_TRY(set_null(b, in->nulls[i]));
    }
    return commit_values(b, len, count);
}

/* Arrays. */

int capi_builder_begin(struct capi_builder *b)
{
    b->length = b->null_count = 0;
    for (size_t i = 0; i < b->child_count; i++)
        BASE_TRY(capi_builder_begin(&b->children[i]));
    if (has_data(b))
        BASE_TRY(base_buf_reserve(&b->data, b->expected_data_len + 1));
    BASE_TRY(base_buf_reserve(&b->offsets, b->expected_offsets_len));
    return has_offsets(b) ? base_buf_put_le32(&b->offsets, 0) : BASE_OK;
}

size_t capi_builder_get_size(const struct capi_builder *b)
{
    size_t size = b->offsets.len + b->data.len;
    for (size_t i = 0; i < b->child_count; i++)
        size += capi_builder_get_size(&b->children[i]);
    return size;
}

/* Converts booleans to bits and dates to signed days, and validates text, which consumers trust. */
static int finish_data(struct capi_builder *b)
{
    uint8_t *const data = b->data.data;
    if (b->type->kind == MODEL_TYPE_BOOLEAN) {
        for (size_t i = 0; i < b->length; i++)
            data[i / 8] = (uint8_t)((i % 8 ? data[i / 8] : 0) | (data[i] != 0) << i % 8);
    } else if (b->type->kind == MODEL_TYPE_DATE) {
        for (size_t i = 0; i < b->length; i++)
            if (!b->null_count || b->validity.data[i / 8] >> i % 8 & 1)
                data[4 * i + 3] ^= 0x80;
    } else if (model_type_is_textual(b->type) && !base_ascii_valid(base_buf_view(&b->data))) {
        const uint32_t *offsets = (const void *)b->offsets.data;
        for (size_t i = 0; i < b->length; i++)
            if (!base_utf8_valid(base_slice(data + offsets[i], offsets[i + 1] - offsets[i])))
                return BASE_E_CORRUPT;
    }
    return BASE_OK;
}

/* Converts the offsets to the 64 bits of a large string or list. */
static int widen_offsets(struct base_buf *offsets)
{
    BASE_TRY(base_buf_reserve(offsets, offsets->len));
    for (size_t i = offsets->len / sizeof(int32_t); i-- > 0;)
        base_put_le64(offsets->data + 8 * i, base_get_le32(offsets->data + 4 * i));
    offsets->len *= 2;
    return BASE_OK;
}

/* Exports all values of the dictionary that are known so far. */
static int end_dictionary(struct capi_builder *b, struct ArrowArray *out)
{
    const struct capi_dictionary *d = b->arrow_type->dictionary;
    BASE_TRY(capi_builder_begin(b->dictionary));
    BASE_TRY(capi_builder_append(b->dictionary, (const void *)d->values.data, d->table.count));
    return capi_builder_end(b->dictionary, out);
}

struct array_memory {
    const void *buffers[3];
    struct ArrowArray dictionary;
    struct ArrowArray children[]; /* followed by the pointers to them */
};

static void release_array(struct ArrowArray *array)
{
    for (int64_t i = 0; i < array->n_children; i++)
        if (array->children[i]->release)
            array->children[i]->release(array->children[i]);
    if (array->dictionary && array->dictionary->release)
        array->dictionary->release(array->dictionary);
    for (int64_t i = 0; i < array->n_buffers; i++)
        free((void *)(uintptr_t)array->buffers[i]);
    free(array->private_data);
    array->release = NULL;
}

/* Moves a buffer to the array, and returns its length. */
static size_t move_buffer(struct base_buf *buf, struct ArrowArray *array)
{
    uint8_t *data;
    size_t len;
    base_buf_take(buf, &data, &len);
    array->buffers[array->n_buffers++] = data;
    return len;
}

int capi_builder_end(struct capi_builder *b, struct ArrowArray *out)
{
    *out = (struct ArrowArray){0};

    if (b->null_count)
        BASE_TRY(extend_validity(b, b->length));
    if (has_data(b) && b->shape != CAPI_SHAPE_ENCODED)
        BASE_TRY(finish_data(b));
    if (has_offsets(b) && b->arrow_type && b->arrow_type->format.code)
        BASE_TRY(widen_offsets(&b->offsets));

    struct array_memory *memory =
        malloc(sizeof *memory + b->child_count * (sizeof *out + sizeof out));
    if (!memory)
        return BASE_E_NOMEM;
    *out = (struct ArrowArray){.length = (int64_t)b->length,
                               .null_count = (int64_t)b->null_count,
                               .buffers = memory->buffers,
                               .children = (void *)(memory->children + b->child_count),
                               .release = release_array,
                               .private_data = memory};

    move_buffer(&b->validity, out);
    if (has_offsets(b))
        b->expected_offsets_len = move_buffer(&b->offsets, out);
    if (has_data(b))
        b->expected_data_len = move_buffer(&b->data, out);

    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < b->child_count; i++, out->n_children++) {
        out->children[i] = &memory->children[i];
        rc = capi_builder_end(&b->children[i], out->children[i]);
    }
    if (b->dictionary && (rc = end_dictionary(b, &memory->dictionary)) == BASE_OK)
        out->dictionary = &memory->dictionary;

    if (rc != BASE_OK)
        release_array(out);
    return rc;
}
