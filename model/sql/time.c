/* The SQL types of times (time.h). Microseconds are parsed and printed as a timestamp, which has
 * the milliseconds, and three further digits. */
#include "model/sql/time.h"

#include "model/type/kind.h"

#include <math.h>

const struct model_type model_sql_datetime = {MODEL_TYPE_TIMESTAMP, .time_form = MODEL_FORM_SQL};
const struct model_type model_sql_datetime_us = {MODEL_TYPE_TIMESTAMP,
                                                 .time_form = MODEL_FORM_SQL_US};
const struct model_type model_sql_time = {MODEL_TYPE_TIME, .time_form = MODEL_FORM_SQL};
const struct model_type model_sql_time_us = {MODEL_TYPE_TIME, .time_form = MODEL_FORM_SQL_US};

const struct model_type *model_sql_get_cql_type(const struct model_type *type)
{
    return model_sql_is_datetime_us(type) ? model_type_scalar(MODEL_TYPE_BIGINT) : type;
}

/* From SQL. */

int64_t modeli_get_excess_ns(const struct model_sql_value *in)
{
    if (in->kind != MODEL_SQL_TEXT && in->kind != MODEL_SQL_JSON)
        return in->kind == MODEL_SQL_REAL ? (int64_t)((in->real - floor(in->real)) * 1e6) : 0;

    const uint8_t *digit = memchr(in->bytes.data, '.', in->bytes.len);
    const uint8_t *end = in->bytes.data + in->bytes.len;
    int64_t ns = 0;
    for (int64_t unit_ns = 100000000; digit && ++digit < end && base_is_digit(*digit);
         unit_ns /= 10)
        ns += (*digit - '0') * unit_ns;
    return ns % 1000000;
}

bool modeli_refine_timestamp(const struct model_sql_value *in, uint8_t bytes[8])
{
    const __int128 us =
        (__int128)(int64_t)base_get_be64(bytes) * 1000 + modeli_get_excess_ns(in) / 1000;
    if (us != (int64_t)us)
        return false;

    base_put_be64(bytes, (uint64_t)us);
    return true;
}

int model_sql_locate(const struct model_type *type, const struct model_sql_value *in,
                     enum model_operand *operand, struct base_buf *out, struct base_err *err)
{
    const size_t start = out->len;
    BASE_TRY(model_operand_from_sql(type, in, operand, out, err));
    if (!model_sql_is_datetime_us(type) || out->len == start)
        return BASE_OK;

    if (modeli_refine_timestamp(in, out->data + start)) {
        *operand =
            modeli_get_excess_ns(in) % 1000 ? MODEL_OPERAND_ROUNDED_DOWN : MODEL_OPERAND_EXACT;
    } else {
        *operand = out->data[start] & 0x80 ? MODEL_OPERAND_BELOW_ALL : MODEL_OPERAND_ABOVE_ALL;
        out->len = start;
    }
    return BASE_OK;
}

/* To SQL. */

/* Returns the length of a time without the groups of three zeros at the end of its fraction, which
 * has `digits` digits. A fraction that is not zero keeps at least `digits_min`. */
static size_t trim_fraction(struct base_slice text, size_t digits, size_t digits_min)
{
    const size_t start = text.len - digits;
    while (digits > 0 && memcmp(text.data + start + digits - 3, "000", 3) == 0)
        digits -= 3;
    return digits == 0 ? start - 1 : start + (digits < digits_min ? digits_min : digits);
}

static int print_microseconds(int64_t us, struct model_sql_value *out, struct base_buf *scratch,
                              struct base_err *err)
{
    const int64_t rest = (us % 1000 + 1000) % 1000;
    const uint8_t digits[] = {(uint8_t)('0' + rest / 100), (uint8_t)('0' + rest / 10 % 10),
                              (uint8_t)('0' + rest % 10)};
    uint8_t ms[8];
    base_put_be64(ms, (uint64_t)(us / 1000 - (us % 1000 < 0)));
    BASE_TRY(model_value_to_sql(&model_sql_datetime, base_slice(ms, sizeof ms), out, scratch, err));

    scratch->len -= strlen("Z");
    base_buf_add_slice(scratch, base_slice(digits, sizeof digits));
    base_buf_add_u8(scratch, 'Z');
    return base_err_explain(err, base_buf_end(scratch), "timestamp");
}

int model_sql_from_column(const struct model_type *type, struct base_slice value,
                          struct model_sql_value *out, struct base_buf *scratch,
                          struct base_err *err)
{
    const size_t start = scratch->len;
    const bool has_us = type->time_form == MODEL_FORM_SQL_US;
    BASE_TRY(model_sql_is_datetime_us(type) && value.len == sizeof(int64_t)
                 ? print_microseconds((int64_t)base_get_be64(value.data), out, scratch, err)
                 : model_value_to_sql(type, value, out, scratch, err));
    if (out->kind == MODEL_SQL_NULL || type->time_form == MODEL_FORM_CQL)
        return BASE_OK;

    size_t digits = 9;
    if (type->kind == MODEL_TYPE_TIMESTAMP) {
        digits = has_us ? 6 : 3;
        scratch->len -= strlen("Z");
        scratch->data[scratch->len - digits - strlen("THH:MM:SS.")] = ' ';
    }

    out->bytes = base_slice(scratch->data + start, scratch->len - start);
    out->bytes.len = trim_fraction(out->bytes, digits, has_us ? 6 : 3);
    return BASE_OK;
}
