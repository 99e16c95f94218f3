/* Collations for CQL types whose values are TEXT in SQL but do not compare as text. For example,
 * the timestamp '2026-11-23' means midnight, and the varint 10 sorts after 9. Columns are declared
 * with these collations, so that the comparisons that SQLite makes itself (terms of an OR, retested
 * terms, sorting, min() and max()) agree with the order of the keys.
 *
 * A collation cannot fail and must be a total order, so it gives every text a place, even one that
 * vtabi_locate_operand() refuses: '1.5' sorts between the varints 1 and 2, 'abc' after all of them,
 * and a time just before the time UUIDs of its millisecond. Ties are broken by the bytes. SQLite
 * orders operands that are not text by storage class, without calling a collation. */
#include "vtab/sqlite/collation.h"

#include "model/sql/column.h"
#include "model/sql/time.h"
#include "model/type/arith.h"
#include "vtab/sqlite/time.h"

#include <ctype.h>
#include <math.h>

SQLITE_EXTENSION_INIT3

/* Numbers in this range are Julian days from 1976 BC to the end of the year 9999. */
#define JULIAN_DAY_MIN 1e6
#define JULIAN_DAY_END 5373484.5
#define JULIAN_DAY_OF_1970 2440587.5

/* The state of one collation on one connection. SQLite calls it under the connection's mutex. */
struct collation {
    const struct model_type *type;
    struct base_buf left, right; /* scratch buffers for the two serialized operands */
};

/* The values of a type whose texts sort in the same order as they do, in the integer form that SQL
 * accepts for the type. */
struct text_ordered_range {
    int64_t first, last;
};

/* Returns the range of a type for dates or times, or NULL for any other type. */
static const struct text_ordered_range *get_text_ordered_range(const struct model_type *type)
{
    static const struct text_ordered_range timestamps = {MODEL_YEAR_0_DAY * MODEL_DAY_MS,
                                                         MODEL_YEAR_10000_DAY * MODEL_DAY_MS - 1};
    static const struct text_ordered_range dates = {MODEL_DATE_OF_1970 + MODEL_YEAR_0_DAY,
                                                    MODEL_DATE_OF_1970 + MODEL_YEAR_10000_DAY - 1};
    static const struct text_ordered_range times = {0, MODEL_DAY_MS * 1000000 - 1};
    return type->kind == MODEL_TYPE_TIMESTAMP ? &timestamps
           : type->kind == MODEL_TYPE_DATE    ? &dates
           : type->kind == MODEL_TYPE_TIME    ? &times
                                              : NULL;
}

bool vtabi_is_temporal(const struct model_type *type)
{
    return get_text_ordered_range(type) != NULL;
}

static int put_integer_form(const struct model_type *type, int64_t integer, struct base_buf *out,
                            struct base_err *err)
{
    const struct model_sql_value sql = {.kind = MODEL_SQL_INTEGER, .integer = integer};
    return model_value_from_sql(type, &sql, out, err);
}

/* Sets *found to the last value in `range` whose text sorts before `text`, by binary search, or to
 * range->first - 1 if there is none. Timestamps are written with the separator that `text` has. */
static int find_last_value_before(const struct model_type *type,
                                  const struct text_ordered_range *range, struct base_slice text,
                                  int64_t *found, struct base_err *err)
{
    const bool is_datetime =
        type->kind == MODEL_TYPE_TIMESTAMP && text.len && memchr(text.data, ' ', text.len);
    BASE_AUTO_BUF(value, SIZE_MAX / 2);
    BASE_AUTO_BUF(scratch, SIZE_MAX / 2);
    int64_t before = range->first - 1, after = range->last + 1;
    int rc = BASE_OK;

    while (after - before > 1) {
        const int64_t middle = before + (after - before) / 2;
        struct model_sql_value shown;
        base_buf_reset(&value);
        base_buf_reset(&scratch);
        rc = put_integer_form(type, middle, &value, err);
        if (rc == BASE_OK)
            rc = model_value_to_sql(type, base_buf_view(&value), &shown, &scratch, err);
        if (rc != BASE_OK)
            break;

        if (is_datetime)
            shown.bytes.len = vtabi_rewrite_as_datetime(scratch.data, shown.bytes.len);
        if (base_slice_compare(shown.bytes, text) < 0)
            before = middle;
        else
            after = middle;
    }

    *found = before;
    return rc;
}

/* Returns true if the operand has the shape of the beginning of a date or time, such as '2026-02'.
 * Its fields must be complete and in range, but the day need not exist: '2026-02-31' is a common
 * bound. */
static bool is_time_prefix(const struct model_type *type, const struct model_sql_value *in)
{
    const char *limit = type->kind == MODEL_TYPE_TIME ? "24:60:60." : "9999-12-31T24:60:60.";
    if (in->kind != MODEL_SQL_TEXT || in->bytes.len == 0 || in->bytes.len > strlen(limit))
        return false;
    for (size_t i = 0, field = 0; i < in->bytes.len; i++) {
        const uint8_t c = in->bytes.data[i];
        if (isdigit(limit[i]) ? !isdigit(c) : (c == ' ' ? 'T' : c) != limit[i])
            return false;
        field = isdigit(c) ? field : i + 1;
        if (memcmp(in->bytes.data + field, limit + field, i + 1 - field) > 0)
            return false;
    }
    return !isdigit(limit[in->bytes.len - 1]) || !isdigit(limit[in->bytes.len]);
}

/* Locates milliseconds since 1970 among timestamps or dates. */
static int locate_ms(const struct model_type *type, double ms, enum model_operand *operand,
                     struct base_buf *out, struct base_err *err)
{
    struct model_sql_value sql = {.kind = MODEL_SQL_REAL, .real = floor(ms)};
    if (type->kind == MODEL_TYPE_TIMESTAMP)
        return model_sql_locate(type, &sql, operand, out, err);
    const double day = floor(sql.real / (double)MODEL_DAY_MS);
    const bool is_midnight = day * (double)MODEL_DAY_MS == sql.real;
    sql.real = day + (double)MODEL_DATE_OF_1970 + (is_midnight ? 0 : 0.5);
    return model_operand_from_sql(type, &sql, operand, out, err);
}

/* Converts a number to milliseconds since 1970. Only a collation passes an ambiguous one, which is
 * then read much as SQLite's modifier 'auto' reads it. */
static double convert_to_ms(double n)
{
    if (n >= JULIAN_DAY_MIN && n < JULIAN_DAY_END)
        return round((n - JULIAN_DAY_OF_1970) * (double)MODEL_DAY_MS);
    return fabs(n) < MODEL_AMBIGUOUS_TIME_END ? n * 1000 : n;
}

/* Locates an operand among timestamps, dates or times. Text that is no time sorts as it would among
 * their texts. *is_valid is cleared unless the operand is a time or a prefix of one. */
static int locate_time(const struct model_type *type, const struct model_sql_value *in,
                       bool *is_valid, enum model_operand *operand, struct base_buf *out,
                       struct base_err *err)
{
    const struct text_ordered_range *range = get_text_ordered_range(type);
    const bool is_prefix = is_time_prefix(type, in), has_date = type->kind != MODEL_TYPE_TIME;
    double n;
    int64_t found;
    int rc = BASE_OK;

    if (has_date && in->kind == MODEL_SQL_TEXT && vtabi_parse_timeuuid(in->bytes, &found))
        return locate_ms(type, (double)found, operand, out, err);
    const bool is_number = model_sql_get_number(in, &n);
    if (is_number && !is_prefix && has_date && !isnan(n) &&
        (type->kind == MODEL_TYPE_TIMESTAMP || model_sql_check_value(type, in, NULL) != BASE_OK))
        return locate_ms(type, convert_to_ms(n), operand, out, err);

    *operand = MODEL_OPERAND_ABOVE_ALL;
    if (!is_number || !is_prefix)
        rc = model_sql_locate(type, in, operand, out, err);
    if (type->kind == MODEL_TYPE_TIMESTAMP && *operand == MODEL_OPERAND_ROUNDED_DOWN)
        *operand = MODEL_OPERAND_EXACT; /* a write truncates the fraction too */
    if (rc != BASE_OK || *operand != MODEL_OPERAND_ABOVE_ALL)
        return rc;

    *is_valid = is_prefix;
    if (in->kind != MODEL_SQL_TEXT)
        return BASE_OK;

    rc = find_last_value_before(type, range, in->bytes, &found, err);
    if (rc != BASE_OK || found == range->last)
        return rc;
    *operand = found < range->first ? MODEL_OPERAND_BELOW_ALL : MODEL_OPERAND_ROUNDED_DOWN;
    if (found < range->first)
        return BASE_OK;
    return put_integer_form(type, model_sql_is_datetime_us(type) ? found * 1000 + 999 : found, out,
                            err);
}

/* Locates a time before or after the time UUIDs of its millisecond. */
static int locate_among_timeuuids(const struct model_sql_value *in, bool is_after, bool *is_valid,
                                  enum model_operand *operand, struct base_buf *out,
                                  struct base_err *err)
{
    uint8_t bytes[8];
    struct base_buf time = {.data = bytes, .cap = sizeof bytes, .len_max = sizeof bytes};

    const int rc =
        locate_time(model_type_scalar(MODEL_TYPE_TIMESTAMP), in, is_valid, operand, &time, err);
    if (!*is_valid) /* for example a UUID of another version */
        *operand = MODEL_OPERAND_ABOVE_ALL;
    if (rc != BASE_OK || time.len == 0 || !*is_valid)
        return rc;

    const int64_t ms = (int64_t)base_get_be64(bytes);
    const bool is_before = *operand == MODEL_OPERAND_EXACT && !is_after;
    *operand = ms < VTABI_TIMEUUID_MS_MIN + is_before ? MODEL_OPERAND_BELOW_ALL
               : ms > VTABI_TIMEUUID_MS_MAX           ? MODEL_OPERAND_ABOVE_ALL
                                                      : MODEL_OPERAND_ROUNDED_DOWN;

    if (*operand != MODEL_OPERAND_ROUNDED_DOWN)
        return BASE_OK;
    const struct base_uuid last = vtabi_bound_timeuuid(ms - is_before, true);
    return base_buf_put(out, last.bytes, sizeof last.bytes);
}

/* Locates any operand, and sets *is_valid to whether it is comparable with the type's values. */
static int locate(const struct model_type *type, const struct model_sql_value *in, bool is_after,
                  bool *is_valid, enum model_operand *operand, struct base_buf *out,
                  struct base_err *err)
{
    *is_valid = true;
    if (get_text_ordered_range(type))
        return locate_time(type, in, is_valid, operand, out, err);

    BASE_TRY(model_operand_from_sql(type, in, operand, out, err));
    if (*operand != MODEL_OPERAND_ABOVE_ALL)
        return BASE_OK;

    if (type->kind == MODEL_TYPE_TIMEUUID)
        return locate_among_timeuuids(in, is_after, is_valid, operand, out, err);
    *is_valid = (in->kind == MODEL_SQL_INTEGER || in->kind == MODEL_SQL_REAL) &&
                (model_type_traits[type->kind]->number || type->kind == MODEL_TYPE_BOOLEAN);
    return BASE_OK;
}

int vtabi_locate_operand(const struct model_type *type, bool is_datetime, model_sql_check *check,
                         const struct model_sql_value *in, enum vtabi_comparison comparison,
                         enum model_operand *operand, struct base_buf *out, struct base_err *err)
{
    struct model_sql_value sql = *in;
    bool is_valid;

    if (sql.kind == MODEL_SQL_JSON) /* the collation sees no subtype */
        sql.kind = MODEL_SQL_TEXT;
    BASE_TRY(locate(type, &sql, comparison == VTABI_CUT_AFTER, &is_valid, operand, out, err));

    const bool is_time_for_uuid = type->kind == MODEL_TYPE_TIMEUUID && is_valid &&
                                  *operand != MODEL_OPERAND_EXACT && *operand != MODEL_OPERAND_NONE;
    /* A year alone is a prefix, except for a DATETIME, whose affinity makes it a number. */
    if (is_datetime || !is_time_prefix(type, &sql))
        BASE_TRY(
            check(is_time_for_uuid ? model_type_scalar(MODEL_TYPE_TIMESTAMP) : type, &sql, err));
    if (comparison == VTABI_EQUALITY && is_time_for_uuid)
        return base_err_set(err, BASE_E_INVALID,
                            "many time UUIDs have the same time: use a range, or compare "
                            "ringlet_timeuuid_time(column) COLLATE ringlet_datetime");

    /* A column accepts 'Inf', but SQLite takes it for text, which follows every number. */
    if (model_type_traits[type->kind]->sql == MODEL_SQL_REAL && sql.kind == MODEL_SQL_TEXT &&
        *operand != MODEL_OPERAND_ABOVE_ALL)
        return base_err_set(err, BASE_E_INVALID, "'Inf' compares as text: write 9e999 or -9e999");

    if (comparison == VTABI_EQUALITY || is_valid)
        return BASE_OK;
    /* The conversion fails too, with a message that names the valid forms. */
    int rc = model_value_from_sql(type, &sql, out, err);
    return rc == BASE_OK ? rc
                         : base_err_wrap(err, rc, "the bound of a range must be %s",
                                         type->kind == MODEL_TYPE_TIMEUUID
                                             ? "a time UUID or a time such as '2026-01-01 10:00'"
                                             : "of the column's type");
}

/* Converts the text to a serialized value in `out`. Returns MODEL_OPERAND_EXACT if the text is a
 * value of the type, MODEL_OPERAND_ROUNDED_DOWN if `out` holds the greatest value below it, and
 * MODEL_OPERAND_BELOW_ALL or MODEL_OPERAND_ABOVE_ALL if it sorts before or after all values. */
static enum model_operand convert_text_operand(const struct collation *collation,
                                               struct base_slice text, struct base_buf *out)
{
    const struct model_sql_value sql = {.kind = MODEL_SQL_TEXT, .bytes = text};
    enum model_operand operand;
    bool is_valid;
    base_buf_reset(out);
    const int rc = locate(collation->type, &sql, false, &is_valid, &operand, out, NULL);
    return rc == BASE_OK ? operand : MODEL_OPERAND_ABOVE_ALL;
}

/* Returns -1 below all values of the type, 1 above all of them, and 0 among them. */
static int compare_with_type_range(enum model_operand operand)
{
    return operand == MODEL_OPERAND_BELOW_ALL ? -1 : operand == MODEL_OPERAND_ABOVE_ALL;
}

/* Compares two serialized values. As in PostgreSQL, a month counts as 30 days of 24 hours.
 * Durations of equal length differ if their months or days do. */
static int compare_values(const struct model_type *type, struct base_slice a, struct base_slice b)
{
    struct model_duration x, y;
    if (type->kind != MODEL_TYPE_DURATION || !model_duration_decode(a, &x) ||
        !model_duration_decode(b, &y))
        return model_value_compare(type, a, b);

    const int64_t day_ns = MODEL_DAY_MS * 1000000, months = (int64_t)x.months - y.months;
    const int64_t days = (int64_t)x.days - y.days, rest_ns = x.ns % day_ns - y.ns % day_ns;
    const int64_t length_days =
        30 * months + days + (x.ns / day_ns - y.ns / day_ns) + rest_ns / day_ns;
    const int64_t order = length_days        ? length_days
                          : rest_ns % day_ns ? rest_ns
                          : months           ? months
                                             : days;
    return (order > 0) - (order < 0);
}

static int collate(void *arg, int a_len, const void *a_data, int b_len, const void *b_data)
{
    struct collation *collation = arg;
    struct base_slice a = base_slice(a_data, (size_t)a_len), b = base_slice(b_data, (size_t)b_len);
    if (base_slice_equal(a, b))
        return 0;
    const enum model_operand x = convert_text_operand(collation, a, &collation->left);
    const enum model_operand y = convert_text_operand(collation, b, &collation->right);
    int c = compare_with_type_range(x) - compare_with_type_range(y);
    if (c == 0 && compare_with_type_range(x) == 0)
        c = compare_values(collation->type, base_buf_view(&collation->left),
                           base_buf_view(&collation->right));
    if (c == 0)
        c = (x == MODEL_OPERAND_ROUNDED_DOWN) - (y == MODEL_OPERAND_ROUNDED_DOWN);
    return c || x == MODEL_OPERAND_EXACT ? c : base_slice_compare(a, b);
}

static void collation_free(void *arg)
{
    struct collation *collation = arg;
    base_buf_fini(&collation->left);
    base_buf_fini(&collation->right);
    sqlite3_free(collation);
}

static int register_collation(sqlite3 *db, const char *name, const struct model_type *type)
{
    struct collation *collation = sqlite3_malloc64(sizeof *collation);
    if (!collation)
        return SQLITE_NOMEM;
    *collation = (struct collation){.type = type};
    base_buf_init(&collation->left, SIZE_MAX / 2);
    base_buf_init(&collation->right, SIZE_MAX / 2);
    const int rc =
        sqlite3_create_collation_v2(db, name, SQLITE_UTF8, collation, collate, collation_free);
    if (rc != SQLITE_OK)
        collation_free(
            collation); /* this SQLite function does not call the destructor on failure */
    return rc;
}

int vtabi_collations_register(sqlite3 *db)
{
    BASE_TRY(
        register_collation(db, SQL_DATETIME_COLLATION, model_type_scalar(MODEL_TYPE_TIMESTAMP)));
    BASE_TRY(
        register_collation(db, sql_collation_name(&model_sql_datetime_us), &model_sql_datetime_us));
    for (enum model_type_kind kind = 0; kind < MODEL_TYPE_LIST; kind++) {
        const struct model_type *type = model_type_scalar(kind);
        if (type && (sql_has_collation(type) || kind == MODEL_TYPE_DURATION))
            BASE_TRY(register_collation(db, sql_collation_name(type), type));
    }
    return SQLITE_OK;
}
