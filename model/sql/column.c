/* The rules for the values of SQL columns (column.h). */
#include "model/sql/column.h"

#include "model/sql/time.h"
#include "model/type/kind.h"

#include <math.h>

bool model_sql_get_number(const struct model_sql_value *in, double *number)
{
    if (in->kind == MODEL_SQL_TEXT || in->kind == MODEL_SQL_JSON)
        return modeli_double_parse(modeli_trim(in->bytes), number);
    *number = in->kind == MODEL_SQL_INTEGER ? (double)in->integer : in->real;
    return in->kind == MODEL_SQL_INTEGER || in->kind == MODEL_SQL_REAL;
}

static bool has_four_digit_year(double day)
{
    return day >= (double)MODEL_YEAR_0_DAY && day < (double)MODEL_YEAR_10000_DAY;
}

/* Returns true if the digits could be YYYYMMDDhhmm or YYYYMMDDhhmmss between 1900 and 2099. */
static bool is_compact_time(double n)
{
    if (n >= 1900e10 && fmod(n, 100) < 60)
        n /= 100;
    if (n < 1900e8 || n >= 2100e8)
        return false;
    const int64_t digits = (int64_t)n, month = digits / 1000000 % 100, day = digits / 10000 % 100;
    return month >= 1 && month <= 12 && day >= 1 && day <= 31 && digits / 100 % 100 < 24 &&
           digits % 100 < 60;
}

/* Returns what to write instead of a number that is ambiguous for the type, or NULL if it is not.
 * Zero means the same in every unit. */
static const char *get_remedy(const struct model_type *type, double n)
{
    switch (type->kind) {
    case MODEL_TYPE_TIMESTAMP:
        if (is_compact_time(n))
            return "text such as '2026-01-01 10:00:00', because its digits also spell a date";
        return n == 0 || (fabs(n) >= MODEL_AMBIGUOUS_TIME_END &&
                          has_four_digit_year(n / (double)MODEL_DAY_MS))
                   ? NULL
                   : "datetime(n, 'unixepoch') for seconds, datetime(n) for a Julian day, or text "
                     "such as '2026-01-01'; only a number from 1e11 to 2.5e14 is taken as "
                     "milliseconds";
    case MODEL_TYPE_DATE:
        return has_four_digit_year(n - (double)MODEL_DATE_OF_1970)
                   ? NULL
                   : "date(n, 'unixepoch') for seconds, date(n) for a Julian day, or text such as "
                     "'2026-01-01'";
    default:
        return n == 0 ? NULL : "time(n, 'unixepoch') for seconds, or text such as '10:00:00'";
    }
}

int model_sql_check_value(const struct model_type *type, const struct model_sql_value *in,
                          struct base_err *err)
{
    const struct model_type_traits *traits = model_type_traits[type->kind];
    const bool is_time = type->kind == MODEL_TYPE_TIMESTAMP || type->kind == MODEL_TYPE_DATE ||
                         type->kind == MODEL_TYPE_TIME;
    double n;
    if (!(is_time || traits->floating) || !model_sql_get_number(in, &n))
        return BASE_OK;
    if (isnan(n))
        return base_err_set(err, BASE_E_INVALID, "SQLite has no NaN: use NULL or IS NULL");
    const char *remedy = is_time ? get_remedy(type, n) : NULL;
    return remedy
               ? base_err_set(err, BASE_E_INVALID, "the number %.0f is ambiguous as a %s: write %s",
                              floor(n), traits->name, remedy)
               : BASE_OK;
}

int model_sql_check_strictly(const struct model_type *type, const struct model_sql_value *in,
                             struct base_err *err)
{
    const char *function = type->kind == MODEL_TYPE_TIMESTAMP ? "datetime"
                           : type->kind == MODEL_TYPE_DATE    ? "date"
                           : type->kind == MODEL_TYPE_TIME    ? "time"
                                                              : NULL;
    if (function && model_sql_get_number(in, &(double){0}))
        return base_err_set(err, BASE_E_INVALID,
                            "a number is not a time, because SQLite would sort it before every "
                            "time: bind ISO 8601 text, write %s(n, 'unixepoch') for seconds or "
                            "%s(n / 1000, 'unixepoch') for milliseconds, or keep numbers in an "
                            "INTEGER column",
                            function, function);

    if ((type->kind == MODEL_TYPE_DECIMAL || type->kind == MODEL_TYPE_VARINT) &&
        in->kind == MODEL_SQL_REAL && fabs(in->real) >= 1e15)
        return base_err_set(err, BASE_E_INVALID,
                            "a REAL has only 15 digits, so this number may have been rounded: give "
                            "it as text, and compute it in the application");
    return model_sql_check_value(type, in, err);
}

/* Returns INVALID if the stored float does not keep the meaning of the number `in`. A fraction is
 * expected to lose digits. */
static int check_float(const struct model_type *type, const struct model_sql_value *in,
                       struct base_slice stored, struct base_err *err)
{
    const double kept = modeli_kind_of(type)->to_real(stored);
    double n;
    if (!model_sql_get_number(in, &n) || kept == n || (kept != 0 && in->kind != MODEL_SQL_INTEGER))
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "a float has 32 bits and cannot hold this number: declare the column as "
                        "REAL");
}

static int convert_json(const struct model_type *type, struct base_slice text,
                        model_sql_check *check, struct base_buf *out, struct base_err *err)
{
    const int rc = modeli_value_from_json(type, text, MODEL_JSON_OF_SQL, check, out, err);
    if (rc != BASE_E_SYNTAX)
        return rc;
    return base_err_set(err, BASE_E_INVALID,
                        "%s; build the value with json_array(…) or json_object(…)",
                        base_err_text(err));
}

int model_sql_to_column(const struct model_type *type, const struct model_sql_value *in,
                        struct base_buf *out, struct base_err *err)
{
    return model_sql_convert(type, in, model_sql_check_value, out, err);
}

int model_sql_convert(const struct model_type *type, const struct model_sql_value *in,
                      model_sql_check *check, struct base_buf *out, struct base_err *err)
{
    const size_t start = out->len;
    if (!model_type_is_scalar(type) && (in->kind == MODEL_SQL_TEXT || in->kind == MODEL_SQL_JSON))
        return convert_json(type, in->bytes, check, out, err);
    BASE_TRY(check(type, in, err));
    int rc = model_value_from_sql(type, in, out, err);
    if (rc == BASE_OK && type->kind == MODEL_TYPE_FLOAT && out->len > start)
        rc = check_float(type, in, base_slice(out->data + start, out->len - start), err);
    if (rc == BASE_OK && model_sql_is_datetime_us(type) && out->len > start &&
        !modeli_refine_timestamp(in, out->data + start))
        rc = base_err_set(err, BASE_E_INVALID, "the time is out of range");
    if (rc != BASE_OK)
        out->len = start;
    return rc;
}

/* Returns true if the nearest float is the number, or prints as it. */
static bool is_float(const struct model_type *type, const struct model_sql_value *in, double n)
{
    uint8_t bytes[sizeof(float)], text[64];
    struct base_buf nearest = base_buf_fixed(bytes, sizeof bytes),
                    printed = base_buf_fixed(text, sizeof text);
    double shortest;
    return (float)n == n ||
           (model_value_from_sql(type, in, &nearest, NULL) == BASE_OK &&
            model_value_to_text(type, base_buf_view(&nearest), &printed, NULL) == BASE_OK &&
            modeli_double_parse(base_buf_view(&printed), &shortest) && shortest == n);
}

/* Returns true for a 64-bit integer, or its text, that a double cannot hold. */
static bool is_rounded_integer(const struct model_sql_value *in)
{
    uint8_t bytes[sizeof(int64_t)];
    struct base_buf integer = base_buf_fixed(bytes, sizeof bytes);
    if (in->kind == MODEL_SQL_REAL ||
        (in->kind != MODEL_SQL_INTEGER && memchr(in->bytes.data, 'e', in->bytes.len)) ||
        model_value_from_sql(model_type_scalar(MODEL_TYPE_BIGINT), in, &integer, NULL) != BASE_OK ||
        integer.len != sizeof bytes)
        return false;
    const int64_t n = (int64_t)base_get_be64(bytes);
    return (__int128)(double)n != n;
}

int model_sql_check_key(const struct model_type *type, const struct model_sql_value *in,
                        struct base_err *err)
{
    const bool has_us = model_sql_is_datetime_us(type);
    double n;
    if (model_type_is_scalar(type)) {
        if (type->kind == MODEL_TYPE_TIMESTAMP &&
            modeli_get_excess_ns(in) % (has_us ? 1000 : 1000000))
            return base_err_set(
                err, BASE_E_INVALID, "%s",
                has_us ? "a key of DATETIME(6) cannot keep digits beyond the microsecond: remove "
                         "them, or declare the column as TEXT"
                       : "a key of DATETIME cannot keep digits beyond the millisecond: declare the "
                         "column as DATETIME(6), or remove them");
        if (type->kind == MODEL_TYPE_DOUBLE && is_rounded_integer(in))
            return base_err_set(
                err, BASE_E_INVALID,
                "a key of REAL would round this integer: declare the column as INTEGER");
        if (type->kind == MODEL_TYPE_FLOAT && model_sql_get_number(in, &n) &&
            !is_float(type, in, n))
            return base_err_set(err, BASE_E_INVALID,
                                "a key of FLOAT4 cannot keep so many digits: declare the column as "
                                "REAL, or round the value");
        return BASE_OK;
    }
    if (in->kind != MODEL_SQL_TEXT && in->kind != MODEL_SQL_JSON)
        return BASE_OK;

    BASE_AUTO_BUF(unused, SIZE_MAX / 2);
    return convert_json(type, in->bytes, model_sql_check_key, &unused, err);
}

int model_sql_put_result_json(const struct model_type *type, struct base_slice value,
                              struct base_buf *out, struct base_err *err)
{
    return modeli_value_print(type, value, MODELI_JSON_RESULT, out, err);
}

bool model_sql_type_has(const struct model_type *type, enum model_type_kind kind)
{
    for (uint32_t i = 0; type->kind != MODEL_TYPE_UDT && i < type->param_count; i++)
        if (model_sql_type_has(type->params[i], kind))
            return type->kind != MODEL_TYPE_VECTOR || type->params[i]->kind != kind;
    return type->kind == kind;
}

const char *model_sql_explain_floats(const struct model_type *a, const struct model_type *b)
{
    return (model_sql_type_has(a, MODEL_TYPE_FLOAT) && model_sql_type_has(b, MODEL_TYPE_DOUBLE)) ||
                   (model_sql_type_has(b, MODEL_TYPE_FLOAT) &&
                    model_sql_type_has(a, MODEL_TYPE_DOUBLE))
               ? "; SQL's FLOAT was a float up to release 0.5.0 and is now a double, so declare "
                 "FLOAT4 in the newer table, or rebuild the older one"
               : "";
}
