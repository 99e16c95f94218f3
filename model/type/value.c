/* Serialized values: iteration over elements, validation, comparison in Cassandra's order, and
 * building collections.
 *
 * Values come from drivers, peers and disk, so no length is trusted. Recursion is bounded by the
 * depth of the type (MODEL_TYPE_DEPTH_MAX). */
#include "model/type/arith.h"
#include "model/type/kind.h"

/* Elements. */

bool model_elements_begin(struct model_elements *it, const struct model_type *type,
                          struct base_slice value)
{
    struct base_slice count;
    *it = (struct model_elements){.reader = base_reader(value), .kind = type->kind};

    switch (type->kind) {
    case MODEL_TYPE_LIST:
    case MODEL_TYPE_SET:
    case MODEL_TYPE_MAP:
        if (!base_get_raw(&it->reader, 4, &count))
            return false;
        it->left = base_get_be32(count.data);
        if (it->left > value.len / 4) { /* each element has at least a 4-byte length */
            it->left = 0;
            return false;
        }
        if (type->kind == MODEL_TYPE_MAP)
            it->left *= 2;
        return it->left <= value.len / 4;

    case MODEL_TYPE_TUPLE:
    case MODEL_TYPE_UDT:
        it->left = value.len ? type->param_count : 0;
        return true;

    case MODEL_TYPE_VECTOR:
        it->left = type->dimension;
        it->fixed_size = (uint32_t)modeli_vector_element_size(type->params[0]);
        return it->fixed_size == 0 || value.len == (size_t)it->fixed_size * type->dimension;
    default:
        BASE_ASSERT(false); /* not a type with elements */
        return false;
    }
}

static bool next_vector_element(struct model_elements *it, struct base_slice *element)
{
    uint64_t len = it->fixed_size;
    if (it->fixed_size == 0 && !modeli_uvint_get(&it->reader, &len))
        return false;
    it->left--;
    return base_get_raw(&it->reader, len, element);
}

bool model_elements_next(struct model_elements *it, struct base_slice *element, bool *is_null)
{
    struct base_slice len;
    *element = (struct base_slice){0};
    *is_null = false;
    if (it->left == 0)
        return false;

    if (it->kind == MODEL_TYPE_VECTOR)
        return next_vector_element(it, element);

    it->left--;
    if (!base_get_raw(&it->reader, 4, &len))
        return false;
    int32_t size = (int32_t)base_get_be32(len.data);
    bool is_field = it->kind == MODEL_TYPE_TUPLE || it->kind == MODEL_TYPE_UDT;
    if (size < -1 && !is_field) /* some drivers send -2 for an unset field */
        return false;

    *is_null = size < 0;
    if (size > 0 && !base_get_raw(&it->reader, (size_t)size, element))
        return false;
    if (is_field && base_reader_left(&it->reader) == 0)
        it->left = 0; /* the remaining fields are omitted, and thus null */
    return true;
}

/* Validation. */

/* Sets the error "not a valid TYPE: " followed by `invalid_reason`, and by `number` unless it is 0.
 * Returns INVALID. */
static int report_invalid(const struct model_type *type, struct base_err *err,
                          const char *invalid_reason, size_t number)
{
    char text[200];
    return base_err_set(err, BASE_E_INVALID, "not a valid %s: %s%.0zu",
                        modeli_format_type(type, text, sizeof text), invalid_reason, number);
}

static int validate_scalar(const struct model_type *type, struct base_slice value,
                           struct base_err *err)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    const size_t size = kind->traits.size;
    if (value.len == 0 && kind->traits.empty != MODEL_EMPTY_INVALID)
        return BASE_OK;
    if (size && value.len != size)
        return base_err_set(err, BASE_E_INVALID, "not a valid %s: got %zu bytes, expected %zu",
                            kind->traits.name, value.len, size);
    const char *invalid_reason = kind->invalid_reason ? kind->invalid_reason(value) : NULL;
    return invalid_reason ? report_invalid(type, err, invalid_reason, 0) : BASE_OK;
}

int model_scalar_report_invalid(const struct model_type *type, struct base_slice value,
                                struct base_err *err)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    const size_t size = kind->traits.size;
    if (kind->wrong_size_message && (size ? value.len != size : value.len < kind->size_min))
        return base_err_set(err, BASE_E_INVALID, "%s (%zu)", kind->wrong_size_message, value.len);
    return kind->report_invalid ? kind->report_invalid(value, err)
                                : validate_scalar(type, value, err);
}

static int validate_elements(const struct model_type *type, struct base_slice value,
                             struct base_err *err)
{
    struct model_elements it;
    const bool nulls = model_type_has_fields(type);

    if (!model_elements_begin(&it, type, value))
        return report_invalid(type, err, "length does not match the element count", 0);

    for (uint32_t i = 0; it.left; i++) {
        struct base_slice element;
        bool is_null;
        if (!model_elements_next(&it, &element, &is_null))
            return report_invalid(type, err, "truncated in element ", i + 1);
        if (is_null && !nulls)
            return report_invalid(type, err, "null is not allowed inside a collection: element ",
                                  i + 1);

        int rc =
            is_null ? BASE_OK : model_value_validate(model_type_element(type, i), element, err);
        if (rc != BASE_OK) {
            char text[200];
            return base_err_wrap(err, rc, "%s, element %u",
                                 modeli_format_type(type, text, sizeof text), i + 1);
        }
    }

    if (base_reader_left(&it.reader))
        return report_invalid(
            type, err, "unexpected bytes after the last element: ", base_reader_left(&it.reader));
    return BASE_OK;
}

int model_value_validate(const struct model_type *type, struct base_slice value,
                         struct base_err *err)
{
    return model_type_is_scalar(type) ? validate_scalar(type, value, err)
                                      : validate_elements(type, value, err);
}

/* Comparison. */

static int compare_collections(const struct model_type *type, struct base_slice a,
                               struct base_slice b)
{
    struct model_elements x, y;
    if (!model_elements_begin(&x, type, a) || !model_elements_begin(&y, type, b))
        return base_slice_compare(a, b);
    uint32_t x_count = x.left, y_count = y.left, n = x_count < y_count ? x_count : y_count;
    for (uint32_t i = 0; i < n; i++) {
        struct base_slice xe, ye;
        bool x_null, y_null;
        if (!model_elements_next(&x, &xe, &x_null) || !model_elements_next(&y, &ye, &y_null))
            return base_slice_compare(a, b);
        int c = model_value_compare(model_type_element(type, i), xe, ye);
        if (c)
            return c;
    }
    return (x_count > y_count) - (x_count < y_count);
}

/* Compares field by field. Null sorts before all values, and missing trailing fields are null. */
static int compare_tuples(const struct model_type *type, struct base_slice a, struct base_slice b)
{
    struct model_elements x, y;
    bool ok = model_elements_begin(&x, type, a) && model_elements_begin(&y, type, b);
    for (uint32_t i = 0; ok && i < type->param_count; i++) {
        struct base_slice xe = {0}, ye = {0};
        bool x_null = true, y_null = true;
        ok = (!x.left || model_elements_next(&x, &xe, &x_null)) &&
             (!y.left || model_elements_next(&y, &ye, &y_null));
        int c = x_null || y_null ? y_null - x_null : model_value_compare(type->params[i], xe, ye);
        if (ok && c)
            return c;
    }
    return ok ? 0 : base_slice_compare(a, b);
}

int model_value_compare(const struct model_type *type, struct base_slice a, struct base_slice b)
{
    if (model_type_has_fields(type))
        return compare_tuples(type, a, b);
    if (a.len == 0 || b.len == 0) /* the empty value sorts first */
        return (a.len != 0) - (b.len != 0);
    return model_type_is_scalar(type) ? modeli_kind_of(type)->compare(a, b)
                                      : compare_collections(type, a, b);
}

int model_collection_search(const struct model_type *type, struct base_slice collection,
                            bool in_values, struct base_slice wanted)
{
    struct model_elements it;
    struct base_slice element;
    bool is_null;
    if (!model_elements_begin(&it, type, collection))
        return -1;
    for (uint32_t i = 0; it.left > 0; i++) {
        if (!model_elements_next(&it, &element, &is_null))
            return -1;
        if (!is_null && (type->kind != MODEL_TYPE_MAP || i % 2 == in_values) &&
            model_value_compare(model_type_element(type, i), element, wanted) == 0)
            return 1;
    }
    return 0;
}

/* Building. */

int modeli_element_begin(const struct model_type *parent, struct base_buf *out)
{
    return parent->kind == MODEL_TYPE_VECTOR ? BASE_OK : base_buf_put(out, "\0\0\0\0", 4);
}

int modeli_element_end(const struct model_type *parent, const struct model_type *type,
                       struct base_buf *out, size_t at)
{
    if (parent->kind != MODEL_TYPE_VECTOR) {
        BASE_ASSERT(out->len >= at + 4);
        base_put_be32(out->data + at, (uint32_t)(out->len - at - 4));
        return BASE_OK;
    }

    /* In a vector, an element of variable size needs its length inserted before it. */
    size_t fixed = modeli_vector_element_size(type), size = out->len - at;
    if (fixed)
        return size == fixed ? BASE_OK : BASE_E_INVALID; /* rejects the empty value */

    uint8_t bytes[9];
    struct base_buf len = base_buf_fixed(bytes, sizeof bytes);
    int rc = modeli_uvint_put(&len, size);
    BASE_ASSERT(rc == BASE_OK);
    BASE_TRY(base_buf_reserve(out, len.len));
    memmove(out->data + at + len.len, out->data + at, size);
    memcpy(out->data + at, bytes, len.len);
    out->len += len.len;
    return BASE_OK;
}

int model_element_put(const struct model_type *parent, const struct model_type *type,
                      struct base_slice element, bool is_null, struct base_buf *out)
{
    size_t at = out->len;
    if (is_null)
        return model_type_has_fields(parent) ? base_buf_put(out, "\xff\xff\xff\xff", 4)
                                             : BASE_E_INVALID;
    BASE_TRY(modeli_element_begin(parent, out));
    int rc = base_buf_put_slice(out, element);
    if (rc == BASE_OK)
        rc = modeli_element_end(parent, type, out, at);
    if (rc != BASE_OK)
        out->len = at;
    return rc;
}

/* An element of a set or an entry of a map, for sorting. */

struct entry {
    struct base_slice key;
    struct base_slice serialized; /* the key and, in a map, the value, with their lengths */
    uint32_t index;               /* original position, which makes the sort stable */
};

static int compare_entries(const void *a, const void *b, void *ctx)
{
    const struct entry *x = a, *y = b;
    int c = model_value_compare(ctx, x->key, y->key);
    return c ? c : (x->index > y->index) - (x->index < y->index);
}

/* Splits a serialized set or map into entries. Sets *sorted to whether it is already sorted and
 * free of duplicates. */
static int split_entries(const struct model_type *type, struct base_slice value,
                         struct entry *entries, uint32_t count, bool *sorted)
{
    struct model_elements it;
    struct base_slice ignored;
    bool is_null;
    *sorted = true;

    if (!model_elements_begin(&it, type, value))
        return BASE_E_CORRUPT;

    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *from = it.reader.next;
        if (!model_elements_next(&it, &entries[i].key, &is_null) || is_null)
            return BASE_E_CORRUPT;
        if (type->kind == MODEL_TYPE_MAP &&
            (!model_elements_next(&it, &ignored, &is_null) || is_null))
            return BASE_E_CORRUPT;

        entries[i].serialized = base_slice(from, (size_t)(it.reader.next - from));
        entries[i].index = i;
        if (i && model_value_compare(type->params[0], entries[i - 1].key, entries[i].key) >= 0)
            *sorted = false;
    }
    return it.left || base_reader_left(&it.reader) ? BASE_E_CORRUPT : BASE_OK;
}

int modeli_collection_sort(const struct model_type *type, struct base_buf *out, size_t start)
{
    BASE_ASSERT(type->kind == MODEL_TYPE_SET || type->kind == MODEL_TYPE_MAP);
    if (out->len - start < 4)
        return BASE_E_CORRUPT;

    uint32_t count = base_get_be32(out->data + start), kept = 0;
    if (count < 2)
        return BASE_OK;
    if (count > (out->len - start) / 4)
        return BASE_E_CORRUPT;

    uint8_t *copy = NULL;
    bool sorted;
    struct entry *entries = malloc(count * sizeof *entries);
    if (!entries)
        return BASE_E_NOMEM;
    int rc = split_entries(type, base_slice(out->data + start, out->len - start), entries, count,
                           &sorted);
    if (rc != BASE_OK || sorted)
        goto out;

    qsort_r(entries, count, sizeof *entries, compare_entries, (void *)(uintptr_t)type->params[0]);
    if (!(copy = malloc(out->len - start))) {
        rc = BASE_E_NOMEM;
        goto out;
    }

    uint8_t *p = copy + 4;
    for (uint32_t i = 0; i < count; i++) {
        /* Among duplicates, a set keeps the first and a map keeps the last. */
        const struct entry *before = i ? &entries[i - 1] : NULL,
                           *after = i + 1 < count ? &entries[i + 1] : NULL;
        const struct entry *other = type->kind == MODEL_TYPE_SET ? before : after;
        if (other && model_value_compare(type->params[0], other->key, entries[i].key) == 0)
            continue;
        memcpy(p, entries[i].serialized.data, entries[i].serialized.len);
        p += entries[i].serialized.len;
        kept++;
    }

    base_put_be32(copy, kept);
    memcpy(out->data + start, copy, (size_t)(p - copy));
    out->len = start + (size_t)(p - copy);
out:
    free(copy);
    free(entries);
    return rc;
}

/* Normalization. */

static int normalize(const struct model_type *type, struct base_slice value, struct base_buf *out)
{
    struct model_elements it;
    const bool fields = model_type_has_fields(type);
    const bool counted = !fields && type->kind != MODEL_TYPE_VECTOR;
    size_t start = out->len;
    struct model_duration duration;

    if (type->kind == MODEL_TYPE_DURATION && value.len) /* its vints may not be minimal */
        return model_duration_decode(value, &duration) ? model_duration_encode(&duration, out)
                                                       : BASE_E_CORRUPT;
    if (model_type_is_scalar(type))
        return base_buf_put_slice(out, value);

    if (!model_elements_begin(&it, type, value))
        return BASE_E_CORRUPT;
    if (counted)
        BASE_TRY(base_buf_put(out, value.data, 4));

    for (uint32_t i = 0; it.left; i++) {
        struct base_slice element;
        bool is_null;
        const struct model_type *inner = model_type_element(type, i);
        size_t at = out->len;
        if (!model_elements_next(&it, &element, &is_null) || (is_null && !fields))
            return BASE_E_CORRUPT;
        if (is_null) {
            BASE_TRY(base_buf_put(out, "\xff\xff\xff\xff", 4));
            continue;
        }

        BASE_TRY(modeli_element_begin(type, out));
        BASE_TRY(normalize(inner, element, out));
        BASE_TRY(modeli_element_end(type, inner, out, at));
    }

    const bool is_sorted = type->kind == MODEL_TYPE_SET || type->kind == MODEL_TYPE_MAP;
    return is_sorted ? modeli_collection_sort(type, out, start) : BASE_OK;
}

int model_value_normalize(const struct model_type *type, struct base_slice value,
                          struct base_buf *out, struct base_err *err)
{
    size_t start = out->len;
    BASE_TRY(model_value_validate(type, value, err));
    int rc = normalize(type, value, out);
    if (rc != BASE_OK)
        out->len = start;
    return modeli_explain(type, rc, err);
}

/* Samples. */

int model_scalar_sample(const struct model_type *type, uint64_t a, uint64_t b, struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    uint8_t bytes[16];
    if (kind->sample)
        return kind->sample(a, b, out);
    base_put_be64(bytes, b);
    base_put_be64(bytes + 8, kind->sample_count ? kind->sample_first + a % kind->sample_count : a);
    return base_buf_put(out, bytes + 16 - kind->traits.size, kind->traits.size);
}

static int compare_for_sort(const void *a, const void *b, void *type)
{
    return model_value_compare(*(const struct model_type **)type, *(const struct base_slice *)a,
                               *(const struct base_slice *)b);
}

size_t model_values_sort(const struct model_type *type, struct base_slice *values, size_t count)
{
    size_t kept = 0;
    if (count > 1)
        qsort_r(values, count, sizeof *values, compare_for_sort, &type);
    for (size_t i = 0; i < count; i++)
        if (kept == 0 || model_value_compare(type, values[kept - 1], values[i]) != 0)
            values[kept++] = values[i];
    return kept;
}

bool model_values_contain(const struct model_type *type, const struct base_slice *sorted,
                          size_t count, struct base_slice value)
{
    for (size_t from = 0; from < count;) {
        const size_t middle = from + (count - from) / 2;
        const int order = model_value_compare(type, sorted[middle], value);
        if (order == 0)
            return true;
        if (order < 0)
            from = middle + 1;
        else
            count = middle;
    }
    return false;
}
