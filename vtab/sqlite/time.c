/* Times and time UUIDs in SQL (time.h). All times are in UTC. */
#include "vtab/sqlite/time.h"

#include "model/row/multicell.h"
#include "model/sql/column.h"
#include "model/type/arith.h"
#include "vtab/sqlite/value.h"

#include <ctype.h>
#include <math.h>

SQLITE_EXTENSION_INIT3

#define TICKS_PER_MS 10000 /* a time UUID counts in units of 100 ns */
/* The default origins of time_bucket, as in TimescaleDB and DuckDB. */
#define JANUARY_2000_MS INT64_C(946684800000)
#define FIRST_MONDAY_OF_2000_MS (JANUARY_2000_MS + 2 * MODEL_DAY_MS)

static int64_t floor_divide(int64_t a, int64_t positive)
{
    return a / positive - (a % positive < 0);
}

size_t vtabi_rewrite_as_datetime(uint8_t *text, size_t len)
{
    text[len - strlen("THH:MM:SS.SSSZ")] = ' ';
    return len - strlen("Z");
}

/* Serializes a value into `bytes`. Returns INVALID if a column of the kind would refuse it. */
static int serialize(enum model_type_kind kind, const struct model_sql_value *in, void *bytes,
                     size_t size, struct base_err *err)
{
    struct base_buf out = {.data = bytes, .cap = size, .len_max = size};
    BASE_TRY(model_sql_to_column(model_type_scalar(kind), in, &out, err));
    return out.len ? BASE_OK : base_err_set(err, BASE_E_INVALID, "the value is empty");
}

static int get_uuid_time(const struct model_sql_value *in, int64_t *ms, struct base_err *err)
{
    struct base_uuid id = {0};
    const int rc = serialize(MODEL_TYPE_TIMEUUID, in, id.bytes, sizeof id.bytes, err);
    *ms = floor_divide(model_list_position_ticks(id), TICKS_PER_MS);
    return rc;
}

bool vtabi_parse_timeuuid(struct base_slice text, int64_t *ms)
{
    const struct model_sql_value sql = {.kind = MODEL_SQL_TEXT, .bytes = text};
    return text.len >= 32 && get_uuid_time(&sql, ms, NULL) == BASE_OK;
}

struct base_uuid vtabi_bound_timeuuid(int64_t ms, bool is_greatest)
{
    struct base_uuid id = model_list_position(
        ms * TICKS_PER_MS + (is_greatest ? TICKS_PER_MS - 1 : 0), (const uint8_t[8]){0});
    memset(id.bytes + 8, is_greatest ? 0x7f : 0x80, 8); /* these bytes compare as signed */
    return id;
}

/* Converts a time or a time UUID to milliseconds since 1970. */
static int get_time(const struct model_sql_value *in, int64_t *ms, struct base_err *err)
{
    uint8_t bytes[8] = {0};
    if (in->kind == MODEL_SQL_TEXT && vtabi_parse_timeuuid(in->bytes, ms))
        return BASE_OK;
    const int rc = serialize(MODEL_TYPE_TIMESTAMP, in, bytes, sizeof bytes, err);
    *ms = (int64_t)base_get_be64(bytes);
    return rc;
}

/* Sets the result to a time in the format of the text `model`. The result has a time of day if the
 * model has one or it is not midnight, and milliseconds if they are not zero or the model has a T
 * and three fractional digits. All values of a column thus give a time the same text. */
static void set_time_result(sqlite3_context *context, int64_t ms, struct base_slice model)
{
    enum { DATE_LEN = sizeof "YYYY-MM-DD" - 1 };
    uint8_t bytes[8], text[40];
    struct base_buf out = {.data = text, .cap = sizeof text, .len_max = sizeof text};

    base_put_be64(bytes, (uint64_t)ms);
    const int rc = model_value_to_text(model_type_scalar(MODEL_TYPE_TIMESTAMP),
                                       base_slice(bytes, sizeof bytes), &out, NULL);
    BASE_ASSERT(rc == BASE_OK);

    const bool has_time = model.len > DATE_LEN;
    size_t fraction_digits = 0;
    bool is_in_fraction = false, has_zone = false;
    for (size_t i = DATE_LEN + 1; i < model.len && !has_zone; i++) {
        const uint8_t c = model.data[i];
        fraction_digits += is_in_fraction && isdigit(c);
        is_in_fraction |= c == '.';
        has_zone = !isdigit(c) && c != ':' && c != '.';
    }

    const bool has_t = has_time && model.data[DATE_LEN] == 'T';
    size_t len = has_t ? out.len - strlen("Z") : vtabi_rewrite_as_datetime(text, out.len);
    if (!has_time && ms % MODEL_DAY_MS == 0)
        len -= strlen(" HH:MM:SS.SSS");
    else if (!(has_t && fraction_digits == 3) && ms % 1000 == 0)
        len -= strlen(".SSS");
    if (has_zone)
        text[len++] = 'Z';

    sqlite3_result_text(context, (const char *)text, (int)len, SQLITE_TRANSIENT);
}

#define DATETIME_MODEL BASE_SLICE_LIT("2000-01-01 00:00:00")

void vtabi_set_time_result(sqlite3_context *context, int64_t ms, bool is_date)
{
    set_time_result(context, is_date ? floor_divide(ms, MODEL_DAY_MS) * MODEL_DAY_MS : ms,
                    is_date ? BASE_SLICE_LIT("2000-01-01") : DATETIME_MODEL);
}

static void fail(sqlite3_context *context, int rc, struct base_err *err)
{
    vtabi_fail_function(context, base_err_wrap(err, rc, "%s", (char *)sqlite3_user_data(context)),
                        err);
}

/* Time UUIDs. */

int vtabi_get_timeuuid_time(sqlite3_value *in, int64_t *ms, struct base_err *err)
{
    struct model_sql_value sql;
    vtabi_value_get(in, &sql);
    BASE_TRY(get_time(&sql, ms, err));
    if (*ms < VTABI_TIMEUUID_MS_MIN || *ms > VTABI_TIMEUUID_MS_MAX)
        return base_err_set(err, BASE_E_INVALID, "a time UUID holds only times from 1582 to 5236");
    return BASE_OK;
}

void vtabi_set_uuid_result(sqlite3_context *context, struct base_uuid id)
{
    char text[37];
    base_uuid_print(id, text);
    sqlite3_result_text(context, text, 36, SQLITE_TRANSIENT);
}

static void set_bound_result(sqlite3_context *context, sqlite3_value *time, bool is_greatest)
{
    struct base_err err;
    int64_t ms;
    if (sqlite3_value_type(time) == SQLITE_NULL)
        return;
    base_err_clear(&err);
    const int rc = vtabi_get_timeuuid_time(time, &ms, &err);
    if (rc == BASE_OK)
        vtabi_set_uuid_result(context, vtabi_bound_timeuuid(ms, is_greatest));
    else
        fail(context, rc, &err);
}

static void min_timeuuid_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    (void)argc;
    set_bound_result(context, argv[0], false);
}

static void max_timeuuid_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    (void)argc;
    set_bound_result(context, argv[0], true);
}

static void timeuuid_time_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct model_sql_value id;
    struct base_err err;
    int64_t ms;
    (void)argc;
    vtabi_value_get(argv[0], &id);
    if (id.kind == MODEL_SQL_NULL)
        return;
    base_err_clear(&err);
    const int rc = get_uuid_time(&id, &ms, &err);
    if (rc == BASE_OK)
        set_time_result(context, ms, DATETIME_MODEL);
    else
        fail(context, rc, &err);
}

/* time_bucket. */

/* The width of a bucket. Exactly one member is positive, and the other is zero. */
struct width {
    double months, ms;
};

/* Adds `count` units to the width. A unit's name may have a plural s. Returns false if there is no
 * such unit. */
static bool add_units(struct width *width, double count, struct base_slice name)
{
    static const struct {
        const char *names[3];
        struct width width;
    } units[] = {
        {{"ms", "msec", "millisecond"}, {0, 1}}, {{"s", "sec", "second"}, {0, 1e3}},
        {{"m", "min", "minute"}, {0, 60e3}},     {{"h", "hr", "hour"}, {0, 3600e3}},
        {{"d", "d", "day"}, {0, 86400e3}},       {{"w", "wk", "week"}, {0, 604800e3}},
        {{"mo", "mon", "month"}, {1, 0}},        {{"q", "qtr", "quarter"}, {3, 0}},
        {{"y", "yr", "year"}, {12, 0}},
    };

    if (name.len > 2 && base_to_lower(name.data[name.len - 1]) == 's')
        name.len--;

    for (size_t i = 0; i < BASE_COUNT(units); i++)
        for (size_t k = 0; k < BASE_COUNT(units[i].names); k++)
            if (base_slice_equal_nocase(name, base_slice_str(units[i].names[k]))) {
                width->months += count * units[i].width.months;
                width->ms += count * units[i].width.ms;
                return true;
            }
    return false;
}

/* Removes a number, or else a word, and the spaces around it from the front of *text. */
static struct base_slice take_token(struct base_slice *text, bool is_number)
{
    const uint8_t *p = text->data, *end = p + text->len;
    while (p < end && *p == ' ')
        p++;
    const uint8_t *start = p;
    while (p < end && (is_number ? isdigit(*p) || *p == '.' : base_is_letter(*p)))
        p++;
    const struct base_slice token = base_slice(start, (size_t)(p - start));
    while (p < end && *p == ' ')
        p++;
    *text = base_slice(p, (size_t)(end - p));
    return token;
}

/* Parses seconds, or counts with units as in '1h30m' and '1 hour 30 minutes'. */
static int parse_width(const struct model_sql_value *in, struct width *width, struct base_err *err)
{
    struct base_slice text = in->kind == MODEL_SQL_TEXT ? in->bytes : (struct base_slice){0};
    bool is_valid = true;
    double count;

    *width = (struct width){0};
    if (model_sql_get_number(in, &count))
        width->ms = count * 1000;
    else
        while (is_valid && text.len) {
            const struct model_sql_value number = {.kind = MODEL_SQL_TEXT,
                                                   .bytes = take_token(&text, true)};
            is_valid = model_sql_get_number(&number, &count) &&
                       add_units(width, count, take_token(&text, false));
        }

    /* The tolerance admits 1.1 seconds, which has no exact binary form. */
    const double size = width->months + width->ms;
    if (!is_valid || !(size > 0.5 && size < 1e15) || fabs(size - round(size)) > 1e-6 ||
        (width->months != 0 && width->ms != 0))
        return base_err_set(err, BASE_E_INVALID,
                            "the width must be a positive number of seconds or text such as '5 "
                            "minutes', '1h' or '1 month', and consist either of whole months or of "
                            "whole milliseconds");
    *width = (struct width){round(width->months), round(width->ms)};
    return BASE_OK;
}

/* Sets *start to the last time, not after `ms`, that is a whole number of widths from `origin`.
 * Returns false on overflow. */
static bool find_bucket(struct width width, int64_t ms, int64_t origin, int64_t *start)
{
    const int64_t average_month_ms = 146097 * MODEL_DAY_MS / 4800;
    int64_t distance;
    if (__builtin_sub_overflow(ms, origin, &distance))
        return false;
    if (width.months == 0) {
        const int64_t size = (int64_t)width.ms;
        return !__builtin_sub_overflow(ms, (distance % size + size) % size, start);
    }
    /* Months differ in length, so start above the estimate and step back. */
    const int64_t size = (int64_t)width.months;
    int64_t count = floor_divide(distance / average_month_ms + 1, size);
    while (
        model_timestamp_add(origin, &(struct model_duration){.months = 1}, count-- * size, start))
        if (*start <= ms)
            return true;
    return false;
}

/* Buckets a number. Its unit is unknown, so the width and the origin must have the same one. */
static int bucket_number(sqlite3_context *context, int argc, sqlite3_value **argv,
                         struct base_err *err)
{
    struct model_sql_value width, origin = {.kind = MODEL_SQL_INTEGER};
    double size, from;

    vtabi_value_get_numeric(argv[0], &width);
    if (argc > 2)
        vtabi_value_get_numeric(argv[2], &origin);
    if (!model_sql_get_number(&width, &size) || !model_sql_get_number(&origin, &from) ||
        !(size > 0))
        return base_err_set(err, BASE_E_INVALID,
                            "the unit of a number is unknown: give the width as a positive number "
                            "in the same unit, or write datetime(n, 'unixepoch') for seconds");

    if (sqlite3_value_type(argv[1]) != SQLITE_INTEGER || width.kind != MODEL_SQL_INTEGER ||
        origin.kind != MODEL_SQL_INTEGER) {
        sqlite3_result_double(context,
                              from + floor((sqlite3_value_double(argv[1]) - from) / size) * size);
        return BASE_OK;
    }

    const int64_t n = sqlite3_value_int64(argv[1]);
    const __int128 rest = ((__int128)n - origin.integer) % width.integer;
    int64_t start;
    if (__builtin_sub_overflow(n, rest < 0 ? rest + width.integer : rest, &start))
        return base_err_set(err, BASE_E_INVALID, "the bucket is out of range");
    sqlite3_result_int64(context, start);
    return BASE_OK;
}

static int bucket_time(sqlite3_context *context, int argc, sqlite3_value **argv,
                       struct base_err *err)
{
    struct model_sql_value args[3] = {0};
    struct width width;
    int64_t ms, start;
    for (int i = 0; i < argc; i++)
        vtabi_value_get(argv[i], &args[i]);
    BASE_TRY(parse_width(&args[0], &width, err));
    int64_t origin = width.months != 0 ? JANUARY_2000_MS : FIRST_MONDAY_OF_2000_MS;
    if (argc > 2)
        BASE_TRY(get_time(&args[2], &origin, err));
    BASE_TRY(get_time(&args[1], &ms, err));
    if (!find_bucket(width, ms, origin, &start))
        return base_err_set(err, BASE_E_INVALID, "the bucket is out of range");
    set_time_result(context, start,
                    vtabi_parse_timeuuid(args[1].bytes, &ms) ? DATETIME_MODEL : args[1].bytes);
    return BASE_OK;
}

/* Implements time_bucket(width, time [, origin]). */
static void time_bucket_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err;
    for (int i = 0; i < argc; i++)
        if (sqlite3_value_type(argv[i]) == SQLITE_NULL)
            return;
    base_err_clear(&err);
    const int type = sqlite3_value_numeric_type(argv[1]);
    const int rc = type == SQLITE_INTEGER || type == SQLITE_FLOAT
                       ? bucket_number(context, argc, argv, &err)
                       : bucket_time(context, argc, argv, &err);
    if (rc != BASE_OK)
        fail(context, rc, &err);
}

int vtabi_time_functions_register(sqlite3 *db)
{
    static const struct {
        const char *name;
        int argc;
        void (*function)(sqlite3_context *, int, sqlite3_value **);
    } functions[] = {
        /** `time_bucket(width, time [, origin])`: Rounds a time or time UUID down to a multiple of
         * `width`, which is seconds or text such as `'5 minutes'`, `'1h30m'` or `'1 month'`. The
         * result is in UTC and in the format of `time`. The default origin is Monday, 2000-01-03,
         * or 2000-01-01 for months and years. If `time` is a number, the other arguments are
         * numbers in its unit, and the default origin is 0. */
        {"time_bucket", 2, time_bucket_function},
        {"time_bucket", 3, time_bucket_function},
        /** `ringlet_timeuuid_time(id)`: Returns the time of a time UUID in the format of
         * DATETIME. */
        {"ringlet_timeuuid_time", 1, timeuuid_time_function},
        /** `ringlet_min_timeuuid(time)`, `ringlet_max_timeuuid(time)`: Returns the least or the
         * greatest time UUID of a millisecond. */
        {"ringlet_min_timeuuid", 1, min_timeuuid_function},
        {"ringlet_max_timeuuid", 1, max_timeuuid_function},
    };

    for (size_t i = 0; i < BASE_COUNT(functions); i++)
        BASE_TRY(sqlite3_create_function(db, functions[i].name, functions[i].argc,
                                         SQLITE_UTF8 | SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS,
                                         (void *)(uintptr_t)functions[i].name,
                                         functions[i].function, NULL, NULL));
    return SQLITE_OK;
}
