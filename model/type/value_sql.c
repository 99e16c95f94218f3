/* Converts between SQL values and serialized bytes (docs/reference/sql.md), also for comparisons.
 *
 * A value assigned to a column must be in the type's domain, or the statement fails. A comparison
 * operand need not be: `tiny < 1000` is true for every tinyint. An operand is therefore located in
 * the type's order as equal to a value, between two values, below all or above all. */
#include "base/digits.h"
#include "model/type/arith.h"
#include "model/type/kind.h"

#include <math.h>
#include <stdio.h>

/* Errors. */

int modeli_report_conversion_error(const struct model_type *type, const struct model_sql_value *in,
                                   struct base_err *err)
{
    char name[200], value[100], given[128] = "NULL";
    if (!err)
        return BASE_E_INVALID;
    if (in->kind == MODEL_SQL_INTEGER) {
        snprintf(given, sizeof given, "INTEGER %lld", (long long)in->integer);
    } else if (in->kind == MODEL_SQL_REAL) {
        basei_double_print(in->real, value);
        snprintf(given, sizeof given, "REAL %s", value);
    } else if (in->kind == MODEL_SQL_BLOB) {
        snprintf(given, sizeof given, "BLOB of %zu bytes", in->bytes.len);
    } else if (in->kind != MODEL_SQL_NULL) {
        snprintf(given, sizeof given, "%s '%s'", in->kind == MODEL_SQL_JSON ? "JSON" : "TEXT",
                 modeli_format_bytes(in->bytes, value, sizeof value));
    }
    return base_err_set(err, BASE_E_INVALID, "cannot convert %s to %s: expected %s", given,
                        modeli_format_type(type, name, sizeof name), modeli_kind_of(type)->accepts);
}

/* From SQL. */

static const double TWO_63 = 9223372036854775808.0;

/* Appends an SQL integer as a value of the type. Here and below, a nonzero kind->max identifies the
 * types that are stored as fixed-size integers. */
static int from_integer(const struct model_type *type, int64_t v, struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    char text[24];
    if (kind->max)
        return modeli_integer_put(kind, v, out);
    if (kind->from_integer)
        return kind->from_integer(v, out);
    int len = snprintf(text, sizeof text, "%lld", (long long)v);
    return modeli_scalar_from_text(type, base_slice(text, (size_t)len), out);
}

static int from_real(const struct model_type *type, double v, struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    char text[32];
    if (kind->max)
        return v >= -TWO_63 && v < TWO_63 && v == floor(v)
                   ? modeli_integer_put(kind, (int64_t)v, out)
                   : BASE_E_INVALID;
    if (kind->from_real)
        return kind->from_real(v, out);
    return modeli_scalar_from_text(type, base_slice(text, basei_double_print(v, text)), out);
}

static int from_blob(const struct model_type *type, struct base_slice bytes, struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    if (!kind->accepts_blob || (kind->traits.size && bytes.len == 0) ||
        model_value_validate(type, bytes, NULL) != BASE_OK)
        return BASE_E_INVALID;
    return base_buf_put_slice(out, bytes);
}

static bool is_text(const struct model_sql_value *in)
{
    return in->kind == MODEL_SQL_TEXT || in->kind == MODEL_SQL_JSON;
}

bool model_value_borrow_from_sql(const struct model_type *type, const struct model_sql_value *in,
                                 struct base_slice *value)
{
    if (!is_text(in) || !model_type_traits[type->kind]->textual || !base_ascii_valid(in->bytes))
        return false;
    *value = in->bytes; /* a JSON document in a text column is stored unchanged */
    return true;
}

/* Appends an SQL value as a serialized scalar. Sets no error message. */
static int convert(const struct model_type *type, const struct model_sql_value *in,
                   struct base_buf *out)
{
    struct base_slice same;
    switch (in->kind) {
    case MODEL_SQL_INTEGER:
        return from_integer(type, in->integer, out);
    case MODEL_SQL_REAL:
        return from_real(type, in->real, out);
    case MODEL_SQL_JSON:
    case MODEL_SQL_TEXT:
        if (model_value_borrow_from_sql(type, in, &same))
            return base_buf_put_slice(out, same);
        return modeli_scalar_from_text(type, in->bytes, out);
    case MODEL_SQL_BLOB:
        return from_blob(type, in->bytes, out);
    case MODEL_SQL_NULL:
        break;
    }
    return BASE_E_INVALID;
}

/* Converts a BLOB of little-endian floats. One of doubles is refused, because it could as well be
 * a vector with twice the dimensions. So is one of 32-bit integers, which read as NaN if they are
 * negative, and as subnormal numbers if they are below eight million. */
static int vector_from_blob(const struct model_type *type, struct base_slice blob,
                            struct base_buf *out, struct base_err *err)
{
    const uint32_t exponent = 0x7F800000;
    const size_t len = type->dimension * sizeof(float);
    if (blob.len != len)
        return base_err_set(
            err, BASE_E_INVALID, "a vector of %u dimensions is a BLOB of %zu bytes, not %zu%s",
            (unsigned)type->dimension, len, blob.len,
            blob.len == 2 * len ? "; if it holds float64, convert it with astype('float32')" : "");

    BASE_TRY(base_err_explain(err, base_buf_reserve(out, len), "vector"));
    uint8_t *serialized = out->data + out->len;
    uint32_t all_bits = 0;

    for (size_t at = 0; at < len; at += sizeof(float)) {
        const uint32_t bits = base_get_le32(blob.data + at);
        all_bits |= bits;
        if ((bits & exponent) == exponent)
            return base_err_set(err, BASE_E_INVALID, "a vector must not contain NaN or infinity");
        base_put_be32(serialized + at, bits);
    }
    if (all_bits && all_bits < UINT32_C(1) << 23)
        return base_err_set(err, BASE_E_INVALID,
                            "the BLOB holds integers, not floats; convert it with "
                            "astype('float32'), or write JSON");
    out->len += len;
    return BASE_OK;
}

int model_value_from_sql(const struct model_type *type, const struct model_sql_value *in,
                         struct base_buf *out, struct base_err *err)
{
    size_t start = out->len;

    if (!model_type_is_scalar(type)) {
        if (in->kind == MODEL_SQL_BLOB && type->kind == MODEL_TYPE_VECTOR &&
            type->params[0]->kind == MODEL_TYPE_FLOAT)
            return vector_from_blob(type, in->bytes, out, err);
        if (!is_text(in))
            return modeli_report_conversion_error(type, in, err);
        return model_value_from_json(type, in->bytes, MODEL_JSON_OF_SQL, out, err);
    }
    const int rc = convert(type, in, out);
    if (BASE_LIKELY(rc == BASE_OK))
        return BASE_OK;

    out->len = start;
    if (rc != BASE_E_INVALID)
        return modeli_report_error(type, rc, err);
    if (in->kind == MODEL_SQL_JSON && !model_type_is_textual(type))
        return model_value_from_json(type, in->bytes, MODEL_JSON_OF_SQL, out, err);
    return modeli_report_conversion_error(type, in, err);
}

/* Comparison operands. Each function sets *operand to the operand's position among the values of
 * the type. Unless the operand lies outside them all, it appends the greatest value that does not
 * exceed it. */

/* Converts an operand for a kind that is stored as a fixed-size integer. `floor_value` is its
 * floor, and `exact` is whether it is an integer. `overflow` is -1 or 1 if it is below or above the
 * int64 range, and 0 otherwise. */
static int convert_floored_operand(const struct modeli_kind *kind, int64_t floor_value,
                                   int overflow, bool exact, enum model_operand *operand,
                                   struct base_buf *out)
{
    if (overflow < 0 || (overflow == 0 && floor_value < kind->min)) {
        *operand = MODEL_OPERAND_BELOW_ALL;
        return BASE_OK;
    }
    if (overflow > 0 || floor_value > kind->max || (!exact && floor_value == kind->max)) {
        *operand = MODEL_OPERAND_ABOVE_ALL;
        return BASE_OK;
    }
    *operand = exact ? MODEL_OPERAND_EXACT : MODEL_OPERAND_ROUNDED_DOWN;
    return modeli_integer_put(kind, floor_value, out);
}

static int convert_text_operand(const struct model_type *type, struct base_slice text,
                                enum model_operand *operand, struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    struct modeli_number number;
    int64_t v;
    int overflow;
    bool exact;
    if (kind->convert_text_operand)
        return kind->convert_text_operand(text, operand, out);
    if (!kind->max || !kind->traits.number)
        return modeli_scalar_from_text(type, text, out);
    if (!modeli_number_parse(modeli_trim(text), &number))
        return BASE_E_INVALID;
    modeli_number_floor(&number, &v, &overflow, &exact);
    return convert_floored_operand(kind, v, overflow, exact, operand, out);
}

static int convert_integer_operand(const struct model_type *type, int64_t v,
                                   enum model_operand *operand, struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    if (kind->max)
        return convert_floored_operand(kind, v, 0, true, operand, out);
    return kind->convert_integer_operand ? kind->convert_integer_operand(v, operand, out)
                                         : from_integer(type, v, out);
}

static int convert_real_operand(const struct model_type *type, double v,
                                enum model_operand *operand, struct base_buf *out)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    if (kind->max)
        return v >= TWO_63 || v < -TWO_63
                   ? convert_floored_operand(kind, 0, v < 0 ? -1 : 1, true, operand, out)
                   : convert_floored_operand(kind, (int64_t)floor(v), 0, v == floor(v), operand,
                                             out);
    return kind->convert_real_operand ? kind->convert_real_operand(v, operand, out)
                                      : from_real(type, v, out);
}

int model_operand_from_sql(const struct model_type *type, const struct model_sql_value *in,
                           enum model_operand *operand, struct base_buf *out, struct base_err *err)
{
    size_t start = out->len;
    int rc = BASE_OK;
    *operand = MODEL_OPERAND_EXACT;

    if (in->kind == MODEL_SQL_NULL || (in->kind == MODEL_SQL_REAL && isnan(in->real)))
        *operand = MODEL_OPERAND_NONE; /* SQLite treats NaN as NULL */
    else if (!model_type_is_scalar(type))
        rc = model_value_from_sql(type, in, out, NULL);
    else if (in->kind == MODEL_SQL_INTEGER)
        rc = convert_integer_operand(type, in->integer, operand, out);
    else if (in->kind == MODEL_SQL_REAL)
        rc = convert_real_operand(type, in->real, operand, out);
    else if (is_text(in))
        rc = convert_text_operand(type, in->bytes, operand, out);
    else
        rc = from_blob(type, in->bytes, out);

    if (rc == BASE_OK)
        return BASE_OK;

    out->len = start;
    *operand = rc == BASE_E_INVALID ? MODEL_OPERAND_ABOVE_ALL : MODEL_OPERAND_NONE;
    return rc == BASE_E_INVALID ? BASE_OK : modeli_report_error(type, rc, err);
}

/* To SQL. */

static int report_corrupt(const struct model_type *type, struct base_slice value,
                          struct base_err *err)
{
    int rc = model_value_validate(type, value, err);
    return rc == BASE_OK ? base_err_set(err, BASE_E_CORRUPT, "corrupt value of type %s",
                                        model_type_traits[type->kind]->name)
                         : base_err_wrap(err, BASE_E_CORRUPT, "corrupt value");
}

int model_value_to_sql(const struct model_type *type, struct base_slice value,
                       struct model_sql_value *out, struct base_buf *scratch, struct base_err *err)
{
    const struct modeli_kind *kind = modeli_kind_of(type);
    const size_t size = kind->traits.size, start = scratch->len;
    *out = (struct model_sql_value){.kind = MODEL_SQL_NULL};

    if (size && value.len != size)
        return value.len == 0 && modeli_type_has_empty(type)
                   ? BASE_OK /* NULL is the closest to CQL's empty value */
                   : report_corrupt(type, value, err);

    switch (kind->traits.sql) {
    case MODEL_SQL_INTEGER:
        out->kind = MODEL_SQL_INTEGER;
        out->integer = model_varint_to_i64(value);
        if (type->kind == MODEL_TYPE_BOOLEAN)
            out->integer = out->integer != 0;
        return BASE_OK;
    case MODEL_SQL_REAL:
        out->real = kind->to_real(value);
        out->kind = isnan(out->real) ? MODEL_SQL_NULL : MODEL_SQL_REAL; /* as in SQLite */
        return BASE_OK;
    case MODEL_SQL_BLOB:
        out->kind = MODEL_SQL_BLOB;
        out->bytes = value;
        return BASE_OK;
    default:
        break;
    }

    if (kind->traits.textual) {
        if (BASE_UNLIKELY(!base_ascii_valid(value)) && kind->invalid_reason(value))
            return report_corrupt(type, value, err);
        out->kind = MODEL_SQL_TEXT;
        out->bytes = value;
        return BASE_OK;
    }

    /* All other values are printed: scalars as text, and the others as JSON. */
    if (value.len == 0 && modeli_type_has_empty(type))
        return BASE_OK;
    const bool scalar = model_type_is_scalar(type);
    int rc = scalar ? modeli_scalar_to_text(type, value, scratch)
                    : modeli_value_print(type, value, MODELI_JSON_SQL, scratch, err);
    if (rc == BASE_OK) {
        out->kind = scalar ? MODEL_SQL_TEXT : MODEL_SQL_JSON;
        out->bytes = base_slice(scratch->data + start, scratch->len - start);
    }
    return rc == BASE_E_CORRUPT && scalar ? report_corrupt(type, value, err) : rc;
}
