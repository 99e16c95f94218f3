/* Numeric conversions with the semantics of Java's Number. Narrowing an integer keeps its low bits,
 * and floating-point values saturate. Decimals and varints are converted to floating point through
 * text, so they are rounded only once. */
#include "cql/function/function.h"

#include "model/type/arith.h"

#include <math.h>

int64_t cqli_number_saturate(double v, int64_t min, int64_t max)
{
    if (v != v)
        return 0;
    if (v <= (double)min)
        return min;
    return v >= (double)max ? max : (int64_t)v;
}

int64_t cqli_number_to_i64(const struct model_type *type, struct base_slice value)
{
    BASE_ASSERT(type->kind != MODEL_TYPE_DECIMAL);
    switch (type->kind) {
    case MODEL_TYPE_DOUBLE:
        return cqli_number_saturate(model_double_get(value), INT64_MIN, INT64_MAX);
    case MODEL_TYPE_FLOAT:
        return cqli_number_saturate((double)model_float_get(value), INT64_MIN, INT64_MAX);
    default:
        return model_varint_to_i64(value);
    }
}

double cqli_number_to_double(const struct model_type *type, struct base_slice value)
{
    BASE_ASSERT(type->kind != MODEL_TYPE_VARINT && type->kind != MODEL_TYPE_DECIMAL);
    switch (type->kind) {
    case MODEL_TYPE_DOUBLE:
        return model_double_get(value);
    case MODEL_TYPE_FLOAT:
        return (double)model_float_get(value);
    default:
        return (double)model_varint_to_i64(value);
    }
}

float cqli_number_to_float(const struct model_type *type, struct base_slice value)
{
    BASE_ASSERT(type->kind != MODEL_TYPE_VARINT && type->kind != MODEL_TYPE_DECIMAL);
    switch (type->kind) {
    case MODEL_TYPE_DOUBLE:
        return (float)model_double_get(value);
    case MODEL_TYPE_FLOAT:
        return model_float_get(value);
    default:
        return (float)model_varint_to_i64(value);
    }
}

/* Drops the mantissa digits that are beyond those needed for rounding to a double. `text` is either
 * in scientific notation or digits with a decimal point. */
static void truncate_mantissa(struct base_buf *text)
{
    enum { MANTISSA_LEN_MAX = 900 };
    const uint8_t *e = memchr(text->data, 'E', text->len),
                  *point = memchr(text->data, '.', text->len);
    const size_t tail = e ? (size_t)(text->data + text->len - e) : 0;
    if (text->len <= MANTISSA_LEN_MAX || !point || point - text->data > MANTISSA_LEN_MAX)
        return; /* short enough, or so large that it converts to infinity anyway */
    if (tail)
        memmove(text->data + MANTISSA_LEN_MAX, e, tail);
    text->len = MANTISSA_LEN_MAX + tail;
}

int cqli_number_from_exact(const struct model_type *type, struct base_slice value,
                           enum model_type_kind to, struct base_buf *out)
{
    const struct model_type *target = model_type_scalar(to);
    BASE_AUTO_BUF(text, CQLI_VALUE_LEN_MAX);
    BASE_TRY(model_value_to_text(type, value, &text, NULL));

    const bool negative = text.len && text.data[0] == '-';
    truncate_mantissa(&text);
    int rc = model_scalar_from_text(target, base_buf_view(&text), out);
    if (rc == BASE_E_INVALID) /* out of range for the target type */
        rc = to == MODEL_TYPE_DOUBLE ? model_double_put(negative ? -HUGE_VAL : HUGE_VAL, out)
                                     : model_float_put(negative ? -HUGE_VALF : HUGE_VALF, out);
    return rc;
}

int cqli_number_to_varint(const struct model_type *type, struct base_slice value,
                          struct base_buf *out)
{
    switch (type->kind) {
    case MODEL_TYPE_VARINT:
        return base_buf_put_slice(out, value);
    case MODEL_TYPE_DECIMAL:
        return model_decimal_to_varint(value, out);
    default:
        return model_varint_from_i64(cqli_number_to_i64(type, value), out);
    }
}

int cqli_number_to_decimal(const struct model_type *type, struct base_slice value,
                           struct base_buf *out)
{
    struct base_buf text;
    int rc;
    switch (type->kind) {
    case MODEL_TYPE_DECIMAL:
        return base_buf_put_slice(out, value);

    case MODEL_TYPE_DOUBLE:
    case MODEL_TYPE_FLOAT: /* use the shortest text, so that 5.2f becomes 5.2 */
        base_buf_init(&text, 64);
        rc = type->kind == MODEL_TYPE_FLOAT
                 ? model_float_java_text(model_float_get(value), &text)
                 : model_double_java_text(model_double_get(value), &text);
        if (rc == BASE_OK)
            rc = model_scalar_from_text(model_type_scalar(MODEL_TYPE_DECIMAL), base_buf_view(&text),
                                        out);
        base_buf_fini(&text);
        return rc;

    default: /* An integer of fixed size is also a valid varint. */
        return model_decimal_from_varint(value, out);
    }
}

int cqli_number_put_i64(enum model_type_kind kind, int64_t v, struct base_buf *out)
{
    uint8_t bytes[8];
    const size_t size = model_type_traits[kind]->size;
    base_put_be64(bytes, (uint64_t)v);
    return base_buf_put(out, bytes + 8 - size, size);
}
