/* The order-preserving (byte-comparable) encoding of values (docs/formats/keys.md). memcmp orders
 * the encodings of any two valid values of a type as model_value_compare() orders the values, and
 * no encoding is a prefix of another.
 *
 * Invariants:
 *  1. Equal values have equal encodings even if their serialized bytes differ. `exact` is then true
 *     only for the canonical one.
 *  2. Decoding reads exactly one encoding and never examines the bytes after it.
 *  3. On failure the length of `out` is unchanged. */
#include "model/type/kind.h"

/* The tag before each element of a collection, tuple or vector. MARK_END ends a collection. In a
 * tuple it also replaces trailing null fields, so existing keys stay valid when a type gains a
 * field. */
enum { MARK_END = 0x01, MARK_NULL = 0x02, MARK_EMPTY = 0x03, MARK_VALUE = 0x04 };

/* Scalars. */

/* Appends the bytes with each 00 escaped as 00 FF, followed by the terminator 00 01. */
static int escaped_put(struct base_slice value, struct base_buf *out)
{
    if (value.len > SIZE_MAX / 4)
        return BASE_E_LIMIT;
    BASE_TRY(base_buf_reserve(out, 2 * value.len + 2));
    out->len = (size_t)(modeli_escape(out->data + out->len, value) - out->data);
    return BASE_OK;
}

static int scalar_put(const struct model_type *type, struct base_slice value, struct base_buf *out,
                      bool *exact)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    const size_t size = kind->traits.size;
    if (size ? value.len != size : value.len == 0)
        return BASE_E_CORRUPT;
    if (!size)
        return kind->order_encode ? kind->order_encode(value, out, exact) : escaped_put(value, out);
    BASE_TRY(base_buf_reserve(out, size));
    uint8_t *p = out->data + out->len;
    if (kind->order_put) {
        kind->order_put(value.data, p, exact);
    } else {
        modeli_copy(p, value.data, size);
        p[0] ^= kind->order_xor;
    }
    out->len += size;
    return BASE_OK;
}

/* Decodes and validates a scalar. `inverted` means that every byte is complemented, as in a
 * descending column. */
static int scalar_get(const struct model_type *type, struct base_reader *in, bool inverted,
                      struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    const size_t size = kind->traits.size, start = out->len;
    struct base_slice bytes;
    uint8_t copy[16];

    if (kind->order_decode)
        return kind->order_decode(in, inverted, out);

    if (!size) {
        BASE_TRY(modeli_unescape(in, inverted, out));
        int rc = model_value_validate(type, base_slice(out->data + start, out->len - start), NULL);
        return rc == BASE_E_INVALID ? BASE_E_CORRUPT : rc;
    }

    if (!base_get_raw(in, size, &bytes))
        return BASE_E_CORRUPT;
    BASE_TRY(base_buf_reserve(out, size));
    if (inverted) {
        for (size_t i = 0; i < size; i++)
            copy[i] = (uint8_t)~bytes.data[i];
        bytes.data = copy;
    }

    uint8_t *p = out->data + start;
    if (kind->order_get) {
        if (!kind->order_get(bytes.data, p))
            return BASE_E_CORRUPT;
    } else {
        modeli_copy(p, bytes.data, size);
        p[0] ^= kind->order_xor;
        if (kind->invalid_reason && kind->invalid_reason(base_slice(p, size)))
            return BASE_E_CORRUPT;
    }
    out->len += size;
    return BASE_OK;
}

/* Elements. */

/* Appends the tag and the encoding of a non-null element. Clears *exact if it is not
 * canonical. */
static int element_put(const struct model_type *type, struct base_slice value, struct base_buf *out,
                       bool *exact, struct base_err *err)
{
    bool empty = value.len == 0 && modeli_type_has_empty(type), own_exact = true;
    BASE_TRY(modeli_explain(type, base_buf_put_u8(out, empty ? MARK_EMPTY : MARK_VALUE), err));
    if (empty)
        return BASE_OK;
    const int rc = model_order_encode(type, value, out, &own_exact, err);
    *exact = *exact && own_exact;
    return rc;
}

/* Encodes a collection, tuple, UDT or vector: its elements followed by MARK_END. */
static int elements_put(const struct model_type *type, struct base_slice value,
                        struct base_buf *out, bool *exact, struct base_err *err)
{
    const bool is_tuple = model_type_has_fields(type);
    struct model_elements it;
    if (!model_elements_begin(&it, type, value))
        return modeli_report_error(type, BASE_E_CORRUPT, err);

    uint32_t nulls = 0, i = 0;
    for (; it.left; i++) {
        struct base_slice element;
        const uint8_t *at = it.reader.next;
        bool is_null;
        if (!model_elements_next(&it, &element, &is_null) || (is_null && !is_tuple))
            return modeli_report_error(type, BASE_E_CORRUPT, err);
        if (is_null && base_get_be32(at) != UINT32_MAX) /* decoding always gives -1 */
            *exact = false;
        nulls += is_null;

        for (; !is_null && nulls; nulls--) /* write nulls only if a value follows */
            BASE_TRY(modeli_explain(type, base_buf_put_u8(out, MARK_NULL), err));
        if (!is_null)
            BASE_TRY(element_put(model_type_element(type, i), element, out, exact, err));
    }

    if (base_reader_left(&it.reader))
        return modeli_report_error(type, BASE_E_CORRUPT, err);
    if (is_tuple && i < type->param_count)
        *exact = false; /* decoding gives all fields */
    return modeli_explain(type, base_buf_put_u8(out, MARK_END), err);
}

/* Decodes an element and appends it, prefixed with its length in the parent type's format. */
static int element_get(const struct model_type *type, const struct model_type *parent, uint8_t mark,
                       struct base_reader *in, bool inverted, struct base_buf *out,
                       struct base_err *err)
{
    size_t at = out->len;
    if (mark == MARK_EMPTY && !modeli_type_has_empty(type))
        return modeli_report_error(parent, BASE_E_CORRUPT, err);
    BASE_TRY(modeli_explain(parent, modeli_element_begin(parent, out), err));
    if (mark == MARK_VALUE)
        BASE_TRY(model_order_decode(type, in, inverted, out, err));
    const int rc = modeli_element_end(parent, type, out, at);
    return modeli_explain(parent, rc == BASE_E_INVALID ? BASE_E_CORRUPT : rc, err);
}

/* Decodes a collection, tuple, UDT or vector. Missing trailing fields become nulls. */
static int elements_get(const struct model_type *type, struct base_reader *in, bool inverted,
                        struct base_buf *out, struct base_err *err)
{
    const bool is_tuple = model_type_has_fields(type);
    const bool is_vector = type->kind == MODEL_TYPE_VECTOR, is_map = type->kind == MODEL_TYPE_MAP;
    uint32_t i = 0, count_max = is_tuple    ? type->param_count
                                : is_vector ? type->dimension
                                            : UINT32_MAX;
    size_t count_at = out->len;
    uint8_t mark;

    if (!is_tuple && !is_vector)
        BASE_TRY(modeli_explain(type, base_buf_put(out, "\0\0\0\0", 4), err));

    for (;; i++) {
        if (!base_get_u8(in, &mark))
            return modeli_report_error(type, BASE_E_CORRUPT, err);
        mark = inverted ? (uint8_t)~mark : mark;
        if (mark == MARK_END)
            break;
        if (i >= count_max || mark > MARK_VALUE || mark < MARK_NULL ||
            (mark == MARK_NULL && !is_tuple))
            return modeli_report_error(type, BASE_E_CORRUPT, err);

        if (mark == MARK_NULL)
            BASE_TRY(modeli_explain(type, base_buf_put(out, "\xff\xff\xff\xff", 4), err));
        else
            BASE_TRY(element_get(model_type_element(type, i), type, mark, in, inverted, out, err));
    }

    if ((is_vector && i != count_max) || (is_map && i % 2))
        return modeli_report_error(type, BASE_E_CORRUPT, err);
    for (; is_tuple && i < count_max; i++)
        BASE_TRY(modeli_explain(type, base_buf_put(out, "\xff\xff\xff\xff", 4), err));
    if (!is_tuple && !is_vector)
        base_put_be32(out->data + count_at, is_map ? i / 2 : i);
    return BASE_OK;
}

/* Entry points. */

int model_order_encode(const struct model_type *type, struct base_slice value, struct base_buf *out,
                       bool *exact, struct base_err *err)
{
    size_t start = out->len;
    bool own_exact = true;
    const int rc = BASE_LIKELY(model_type_is_scalar(type))
                       ? modeli_explain(type, scalar_put(type, value, out, &own_exact), err)
                       : elements_put(type, value, out, &own_exact, err);
    if (exact)
        *exact = rc == BASE_OK && own_exact;
    if (BASE_UNLIKELY(rc != BASE_OK))
        out->len = start;
    return rc;
}

int model_order_decode(const struct model_type *type, struct base_reader *in, bool inverted,
                       struct base_buf *out, struct base_err *err)
{
    size_t start = out->len;
    const int rc = BASE_LIKELY(model_type_is_scalar(type))
                       ? modeli_explain(type, scalar_get(type, in, inverted, out), err)
                       : elements_get(type, in, inverted, out, err);
    if (BASE_UNLIKELY(rc != BASE_OK)) {
        out->len = start;
        base_reader_fail(in);
    }
    return rc;
}
