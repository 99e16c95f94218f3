/* The timestamp, date and time types. Parsing and printing use the proleptic Gregorian calendar
 * with a year 0, like java.time. The system clock and time zone are never consulted.
 *
 * A timestamp is stored as milliseconds since 1970, a date as days since 1970-01-01 plus 2^31, and
 * a time as nanoseconds since midnight. Each type has a lenient parser for SQL (from_text) and a
 * strict one for CQL (from_cql). */
#include "model/type/kind.h"

#include "model/type/arith.h"

#include <stdio.h>

/* The calendar. */

/* These count from 0000-03-01, so that the leap day ends the year; 400 years have 146097 days. */
int64_t model_days_from_civil(int64_t year, int month, int day)
{
    year -= month <= 2;
    int64_t era = (year >= 0 ? year : year - 399) / 400;
    int64_t year_of_era = year - era * 400;
    int64_t day_of_year = (153 * (month + (month > 2 ? -3 : 9)) + 2) / 5 + day - 1;
    int64_t day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    return era * 146097 + day_of_era - 719468;
}

void model_civil_from_days(int64_t days, int64_t *year, int *month, int *day)
{
    days += 719468;
    int64_t era = (days >= 0 ? days : days - 146096) / 146097;
    int64_t day_of_era = days - era * 146097;
    int64_t year_of_era =
        (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
    int64_t day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    int64_t shifted = (5 * day_of_year + 2) / 153;
    *day = (int)(day_of_year - (153 * shifted + 2) / 5 + 1);
    *month = (int)(shifted < 10 ? shifted + 3 : shifted - 9);
    *year = year_of_era + era * 400 + (*month <= 2);
}

static int days_in_month(int64_t year, int month)
{
    static const int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    bool leap = (year % 4 == 0 && year % 100 != 0) || year % 400 == 0;
    return days[month - 1] + (month == 2 && leap);
}

/* The greatest year that the conversions above support. It lies beyond the range of 64-bit
 * milliseconds, and keeps intermediate results from overflowing. */
#define YEAR_MAX 300000000LL

bool model_timestamp_add(int64_t ms, const struct model_duration *duration, int64_t times,
                         int64_t *out)
{
    __int128 months = (__int128)duration->months * times, days = (__int128)duration->days * times;
    __int128 rest_ns = (__int128)duration->ns * times, at;
    int64_t day = ms / 86400000, in_day = ms % 86400000, year;
    int month, day_of_month;
    *out = 0;

    if (in_day < 0) {
        day--;
        in_day += 86400000;
    }

    /* Months are added in the calendar, and the day is clamped to the end of the resulting
     * month. */
    if (months != 0) {
        model_civil_from_days(day, &year, &month, &day_of_month);
        __int128 total = (__int128)year * 12 + month - 1 + months;
        if (total < -YEAR_MAX * 12 || total > YEAR_MAX * 12)
            return false;
        int64_t n = (int64_t)total;
        year = n >= 0 ? n / 12 : -((11 - n) / 12);
        month = (int)(n - year * 12) + 1;
        if (day_of_month > days_in_month(year, month))
            day_of_month = days_in_month(year, month);
        day = model_days_from_civil(year, month, day_of_month);
    }

    at = ((__int128)day + days) * 86400000 + in_day + rest_ns / 1000000;
    if (at < INT64_MIN || at > INT64_MAX)
        return false;
    *out = (int64_t)at;
    return true;
}

#define DAY_NS 86400000000000LL

/* Parsing. */

/* Consumes `wanted` if it is the next character. */
static bool accept_char(struct base_reader *c, char wanted)
{
    if (c->next >= c->end || *c->next != (uint8_t)wanted)
        return false;
    c->next++;
    return true;
}

/* Parses `min` to `max` digits (at most 9) as a number. */
static bool parse_digits(struct base_reader *c, int min, int max, int *out)
{
    int n = 0, v = 0;
    for (; n < max && c->next < c->end && base_is_digit(*c->next); n++)
        v = v * 10 + (*c->next++ - '0');
    *out = v;
    return n >= min;
}

/* Parses 1 to 9 fractional digits as nanoseconds. */
static bool parse_fraction(struct base_reader *c, int *ns)
{
    const uint8_t *start = c->next;
    if (!parse_digits(c, 1, 9, ns))
        return false;
    for (ptrdiff_t count = c->next - start; count < 9; count++)
        *ns *= 10;
    return true;
}

/* Parses [±]yyyy-mm-dd as days since 1970-01-01. The year has four to nine digits. */
static bool parse_civil_date(struct base_reader *c, int64_t *days)
{
    int year, month, day;
    bool negative = accept_char(c, '-');
    if (!negative)
        accept_char(c, '+');
    if (!parse_digits(c, 4, 9, &year) || !accept_char(c, '-') || !parse_digits(c, 1, 2, &month) ||
        !accept_char(c, '-') || !parse_digits(c, 1, 2, &day))
        return false;
    year = negative ? -year : year;
    if (month < 1 || month > 12 || day < 1 || day > days_in_month(year, month))
        return false;
    *days = model_days_from_civil(year, month, day);
    return true;
}

/* Parses hh:mm[:ss[.f]] as nanoseconds since midnight. */
static bool parse_time_of_day(struct base_reader *c, int64_t *ns)
{
    int hour, minute, second = 0, rest = 0;
    if (!parse_digits(c, 1, 2, &hour) || !accept_char(c, ':') || !parse_digits(c, 2, 2, &minute))
        return false;
    if (accept_char(c, ':')) {
        if (!parse_digits(c, 2, 2, &second))
            return false;
        if (accept_char(c, '.') && !parse_fraction(c, &rest))
            return false;
    }
    if (hour > 23 || minute > 59 || second > 59)
        return false;
    *ns = ((int64_t)hour * 3600 + minute * 60 + second) * 1000000000 + rest;
    return true;
}

/* Parses an optional zone (Z, UTC, GMT, ±hh, ±hhmm or ±hh:mm) as seconds ahead of UTC. The default
 * is UTC. */
static bool parse_zone(struct base_reader *c, int64_t *utc_offset_s)
{
    while (accept_char(c, ' '))
        ;

    *utc_offset_s = 0;
    struct base_slice rest = base_slice(c->next, (size_t)(c->end - c->next));
    if (rest.len == 0)
        return true;

    if (base_slice_equal_nocase(rest, BASE_SLICE_LIT("Z")) ||
        base_slice_equal_nocase(rest, BASE_SLICE_LIT("UTC")) ||
        base_slice_equal_nocase(rest, BASE_SLICE_LIT("GMT"))) {
        c->next = c->end;
        return true;
    }

    int hours, minutes = 0;
    bool west = accept_char(c, '-');
    if ((!west && !accept_char(c, '+')) || !parse_digits(c, 2, 2, &hours))
        return false;
    accept_char(c, ':');
    if (c->next < c->end && !parse_digits(c, 2, 2, &minutes))
        return false;

    if (hours > 18 || minutes > 59)
        return false;
    *utc_offset_s = ((int64_t)hours * 3600 + minutes * 60) * (west ? -1 : 1);
    return true;
}

/* Parses an integer that fits in 64 bits. */
static bool parse_integer(struct base_slice text, int64_t *out)
{
    struct modeli_number number;
    int overflow;
    bool exact;
    if (!modeli_number_parse(text, &number) || !number.is_integer_literal)
        return false;
    modeli_number_floor(&number, out, &overflow, &exact);
    return overflow == 0;
}

/* A date, a time of day and a zone, as they were written. */
struct date_time {
    int64_t days; /* since 1970-01-01 */
    int64_t ns;   /* since midnight */
    int64_t utc_offset_s;
};

/* Parses a date with an optional time and zone. */
static bool parse_date_time(struct base_slice text, struct date_time *out)
{
    struct base_reader c = base_reader(text);
    *out = (struct date_time){0};
    if (!parse_civil_date(&c, &out->days))
        return false;
    if (c.next < c.end && (*c.next == 'T' || *c.next == 't' ||
                           (*c.next == ' ' && c.end - c.next > 1 && base_is_digit(c.next[1])))) {
        c.next++;
        if (!parse_time_of_day(&c, &out->ns))
            return false;
    }
    return parse_zone(&c, &out->utc_offset_s) && c.next == c.end;
}

/* Parses milliseconds since 1970, or a date with an optional time and zone. Digits beyond the
 * millisecond are dropped, and *exact is cleared if they are not zero. */
static bool timestamp_parse(struct base_slice text, int64_t *ms, bool *exact)
{
    *exact = true;
    *ms = 0;
    if (parse_integer(text, ms))
        return true;
    struct date_time t;
    if (!parse_date_time(text, &t))
        return false;
    *exact = t.ns % 1000000 == 0;
    __int128 at = (__int128)t.days * 86400000 + t.ns / 1000000 - t.utc_offset_s * 1000;
    if (at < INT64_MIN || at > INT64_MAX)
        return false;
    *ms = (int64_t)at;
    return true;
}

/* Parses a date into its stored form, days since 1970-01-01 plus 2^31. Hosts without a type for
 * dates add a time and a zone. These are dropped, and *exact is cleared unless the time is
 * midnight. */
static bool date_parse(struct base_slice text, uint32_t *days, bool *exact)
{
    *exact = true;
    *days = 0;
    int64_t v;
    if (parse_integer(text, &v)) { /* as in Cassandra, an integer is the stored value */
        *days = (uint32_t)v;
        return v >= 0 && v <= UINT32_MAX;
    }
    struct date_time t;
    if (!parse_date_time(text, &t) || t.days < INT32_MIN || t.days > INT32_MAX)
        return false;
    *exact = t.ns == 0;
    *days = (uint32_t)t.days + 0x80000000u;
    return true;
}

/* Parses a time of day, or an integer, as nanoseconds since midnight. The time may follow the date
 * 2000-01-01, which SQLite's functions and ActiveRecord give to a time that has none. */
static bool time_parse(struct base_slice text, int64_t *ns)
{
    static const char no_date[] = "2000-01-01 ";
    *ns = 0;
    if (parse_integer(text, ns))
        return *ns >= 0 && *ns < DAY_NS;
    struct base_reader c = base_reader(text);
    if (text.len > strlen(no_date) && memcmp(text.data, no_date, strlen(no_date)) == 0)
        c.next += strlen(no_date);
    return parse_time_of_day(&c, ns) && c.next == c.end;
}

/* Printing. These functions return the end of their output, and write no terminating NUL. */

static char *put_number(char *p, uint64_t v, int width)
{
    for (int i = width - 1; i >= 0; i--, v /= 10)
        p[i] = (char)('0' + v % 10);
    return p + width;
}

/* Writes a date. Years outside 0000..9999 are written with a sign. */
static char *put_date(char *p, int64_t days)
{
    int64_t year;
    int month, day;
    model_civil_from_days(days, &year, &month, &day);
    if (year >= 0 && year <= 9999)
        p = put_number(p, (uint64_t)year, 4);
    else
        p +=
            snprintf(p, 16, "%c%04lld", year < 0 ? '-' : '+', (long long)(year < 0 ? -year : year));
    *p++ = '-';
    p = put_number(p, (uint64_t)month, 2);
    *p++ = '-';
    return put_number(p, (uint64_t)day, 2);
}

/* Writes hh:mm:ss for `seconds` since midnight. */
static char *put_time_of_day(char *p, int64_t seconds)
{
    p = put_number(p, (uint64_t)(seconds / 3600), 2);
    *p++ = ':';
    p = put_number(p, (uint64_t)(seconds / 60 % 60), 2);
    *p++ = ':';
    return put_number(p, (uint64_t)(seconds % 60), 2);
}

/* Parsing by Cassandra's rules. They are stricter than those of the SQL interface, which also
 * accepts 2026-1-2 and 10:00. These functions check the form of the text and then pass it to the
 * lenient parser. Unlike Cassandra, they reject nonexistent days of the month and zone names that
 * need a time zone database. */

/* Returns whether the text is an integer, which denotes the stored value. integer_from_cql()
 * rejects a leading plus sign. */
static bool is_integer_text(struct base_slice text)
{
    struct modeli_number number;
    return modeli_number_parse(text, &number) && number.is_integer_literal;
}

static int integer_from_cql(const struct modeli_kind *kind, struct base_slice text,
                            struct base_buf *out)
{
    return text.data[0] == '+' ? BASE_E_INVALID : kind->from_text(kind, text, out);
}

/* Returns whether the text has the shape of a date: a year of four digits without a plus sign, or
 * of more digits with a sign, followed by a two-digit month and day. */
static bool is_date_form(struct base_slice text)
{
    const bool sign = text.len && (text.data[0] == '-' || text.data[0] == '+');
    if (text.len < 10 || text.data[text.len - 3] != '-' || text.data[text.len - 6] != '-')
        return false;
    size_t year = text.len - 6 - sign;
    return year == 4 ? !sign || text.data[0] == '-' : sign;
}

/* Consumes h:m:s[.f] from the front of *text and appends it to `padded` with two digits per field.
 * The seconds are optional if `short_form` is set. */
static bool consume_padded_time(struct base_slice *text, bool short_form, struct base_buf *padded)
{
    size_t i = 0, parts = 0;
    int rc = BASE_OK;

    for (; rc == BASE_OK && parts < 3; parts++) {
        size_t start = parts ? i + 1 : 0, end = start;
        if (parts && (i >= text->len || text->data[i] != ':'))
            break;
        while (end < text->len && end - start < 2 && base_is_digit(text->data[end]))
            end++;
        if (end == start)
            return false;
        rc = base_buf_printf(padded, "%s%s%.*s", parts ? ":" : "", end - start == 1 ? "0" : "",
                             (int)(end - start), (const char *)text->data + start);
        i = end;
    }

    if (parts < 2 || (parts == 2 && !short_form))
        return false;

    if (parts == 3 && i < text->len && text->data[i] == '.') {
        size_t start = i++;
        while (i < text->len && i - start < 10 && base_is_digit(text->data[i]))
            i++;
        if (rc == BASE_OK)
            rc = base_buf_put(padded, text->data + start, i - start);
    }

    *text = base_slice(text->data + i, text->len - i);
    return rc == BASE_OK;
}

static int time_from_cql(const struct modeli_kind *kind, struct base_slice text,
                         struct base_buf *out)
{
    char bytes[32];
    if (is_integer_text(text))
        return integer_from_cql(kind, text, out);
    struct base_buf padded = base_buf_fixed(bytes, sizeof bytes);
    text = modeli_trim(text);
    return consume_padded_time(&text, false, &padded) && text.len == 0
               ? kind->from_text(kind, modeli_trim(base_buf_view(&padded)), out)
               : BASE_E_INVALID;
}

/* Returns whether the text is empty, Z, an offset, or a space followed by UTC or GMT. */
static bool is_zone(struct base_slice text)
{
    const bool blank = text.len && text.data[0] == ' ';
    if (blank)
        text = base_slice(text.data + 1, text.len - 1);
    if (text.len == 0)
        return !blank;
    return text.data[0] == '+' || text.data[0] == '-' ||
           base_slice_equal(text, BASE_SLICE_LIT("Z")) ||
           (blank && (base_slice_equal(text, BASE_SLICE_LIT("UTC")) ||
                      base_slice_equal(text, BASE_SLICE_LIT("GMT"))));
}

/* Parses yyyy-mm-dd with an optional time and zone. 24:00 denotes the end of the day. */
static int timestamp_from_cql(const struct modeli_kind *kind, struct base_slice text,
                              struct base_buf *out)
{
    char bytes[64];
    if (is_integer_text(text))
        return integer_from_cql(kind, text, out);

    struct base_buf padded = base_buf_fixed(bytes, sizeof bytes);
    size_t day = text.len && (text.data[0] == '-' || text.data[0] == '+'), start = out->len;
    while (day < text.len && base_is_digit(text.data[day]))
        day++;
    day += 6; /* -mm-dd */
    if (text.len < day || !is_date_form(base_slice(text.data, day)))
        return BASE_E_INVALID;

    if (base_buf_put(&padded, text.data, day) != BASE_OK)
        return BASE_E_INVALID;
    text = base_slice(text.data + day, text.len - day);

    bool is_end_of_day = false;
    if (text.len > 1 &&
        (text.data[0] == 'T' || (text.data[0] == ' ' && base_is_digit(text.data[1])))) {
        text = base_slice(text.data + 1, text.len - 1);
        if (base_buf_put_u8(&padded, 'T') != BASE_OK || !consume_padded_time(&text, true, &padded))
            return BASE_E_INVALID;
        uint8_t *hour = padded.data + day + 1;
        is_end_of_day = memcmp(hour, "24:00", 5) == 0 &&
                        (padded.len == day + 6 || memcmp(hour + 5, ":00", 3) == 0);
        if (is_end_of_day)
            memcpy(hour, "00", 2);
    }

    if (!is_zone(text) || base_buf_put_slice(&padded, text) != BASE_OK)
        return BASE_E_INVALID;
    BASE_TRY(kind->from_text(kind, modeli_trim(base_buf_view(&padded)), out));
    if (is_end_of_day)
        base_put_be64(out->data + start, base_get_be64(out->data + start) + 86400000);
    return BASE_OK;
}

static int date_from_cql(const struct modeli_kind *kind, struct base_slice text,
                         struct base_buf *out)
{
    if (is_integer_text(text))
        return integer_from_cql(kind, text, out);
    /* Unlike from_text, CQL allows nothing after the date. */
    struct base_reader c = base_reader(modeli_trim(text));
    int64_t days;
    return is_date_form(text) && parse_civil_date(&c, &days) && c.next == c.end
               ? kind->from_text(kind, modeli_trim(text), out)
               : BASE_E_INVALID;
}

/* Type descriptors (struct modeli_kind in model/type/kind.h) and their callbacks. */

static int timestamp_from_text(const struct modeli_kind *kind, struct base_slice text,
                               struct base_buf *out)
{
    int64_t ms;
    bool exact;
    return timestamp_parse(text, &ms, &exact) ? modeli_integer_put(kind, ms, out) : BASE_E_INVALID;
}

/* Converts the text operand of a SQL comparison with a timestamp column, and appends the timestamp.
 * An operand with a fraction of a millisecond is rounded down, which *operand reports so that the
 * caller can adjust the operator: `c < x` becomes `c <= floor(x)`. */
static int timestamp_convert_text_operand(struct base_slice text, enum model_operand *operand,
                                          struct base_buf *out)
{
    int64_t ms;
    bool exact;
    if (!timestamp_parse(modeli_trim(text), &ms, &exact))
        return BASE_E_INVALID;
    *operand = exact ? MODEL_OPERAND_EXACT : MODEL_OPERAND_ROUNDED_DOWN;
    return modeli_integer_put(&modeli_kind_timestamp, ms, out);
}

/* Appends a timestamp as ISO 8601 text in UTC, with `separator` between the date and the time. */
static int timestamp_put(struct base_slice value, char separator, struct base_buf *out)
{
    char text[40];
    const int64_t ms = (int64_t)base_get_be64(value.data);
    int64_t days = ms / 86400000, rest = ms % 86400000;
    if (rest < 0) {
        days--;
        rest += 86400000;
    }
    char *p = put_date(text, days);
    *p++ = separator;
    p = put_time_of_day(p, rest / 1000);
    *p++ = '.';
    p = put_number(p, (uint64_t)(rest % 1000), 3);
    *p++ = 'Z';
    return base_buf_put(out, text, (size_t)(p - text));
}

static int timestamp_to_text(struct base_slice value, struct base_buf *out)
{
    return timestamp_put(value, 'T', out);
}

static int timestamp_to_json(struct base_slice value, struct base_buf *out)
{
    return timestamp_put(value, ' ', out);
}

const struct modeli_kind modeli_kind_timestamp = {
    .traits = {.name = "timestamp",
               .class_name = "TimestampType",
               .size = 8,
               .sql = MODEL_SQL_TEXT,
               .literals = MODEL_LITERAL_STRING | MODEL_LITERAL_INTEGER,
               .parse_error_format = "Unable to parse a date/time from '%.*s'"},
    .accepts = "ISO 8601 such as '2026-11-23T10:00:00.000Z'",
    .can_read = {[MODELI_COMPATIBLE_ON_DISK] = MODELI_KIND_BIT(MODEL_TYPE_BIGINT)},
    .min = INT64_MIN,
    .max = INT64_MAX,
    .wrong_size_message = "Expected 8 or 0 byte long for date",
    .order_xor = 0x80,
    .compare = modeli_signed_compare,
    .from_text = timestamp_from_text,
    .from_cql = timestamp_from_cql,
    .to_text = timestamp_to_text,
    .to_json = timestamp_to_json,
    .convert_text_operand = timestamp_convert_text_operand,
    .sample_first = 1000000000000, /* 2001 to 2033 */
    .sample_count = 1000000000000,
};

static int date_from_text(const struct modeli_kind *kind, struct base_slice text,
                          struct base_buf *out)
{
    uint32_t days;
    bool exact;
    return date_parse(text, &days, &exact) && exact ? modeli_integer_put(kind, days, out)
                                                    : BASE_E_INVALID;
}

/* Converts the text operand of a SQL comparison with a date column, and appends the date. An
 * operand with a time after midnight is rounded down. */
static int date_convert_text_operand(struct base_slice text, enum model_operand *operand,
                                     struct base_buf *out)
{
    uint32_t days;
    bool exact;
    if (!date_parse(modeli_trim(text), &days, &exact))
        return BASE_E_INVALID;
    *operand = exact ? MODEL_OPERAND_EXACT : MODEL_OPERAND_ROUNDED_DOWN;
    return modeli_integer_put(&modeli_kind_date, days, out);
}

static int date_to_text(struct base_slice value, struct base_buf *out)
{
    char text[24];
    const char *end = put_date(text, base_get_be32(value.data) - 0x80000000LL);
    return base_buf_put(out, text, (size_t)(end - text));
}

const struct modeli_kind modeli_kind_date = {
    .traits = {.name = "date",
               .class_name = "SimpleDateType",
               .protocol_version = 4,
               .size = 4,
               .empty = MODEL_EMPTY_INVALID,
               .sql = MODEL_SQL_TEXT,
               .literals = MODEL_LITERAL_STRING | MODEL_LITERAL_INTEGER,
               .default_mask = BASE_SLICE_LIT("\x80\0\0\0"),
               .parse_error_format = "Unable to coerce '%.*s' to a formatted date (long)"},
    .accepts = "a date such as '2026-11-23'",
    .can_read = {[MODELI_COMPATIBLE_AS_FIELD] = MODELI_KIND_BIT(MODEL_TYPE_INT)},
    .min = 0,
    .max = UINT32_MAX,
    .stores_length = true,
    .wrong_size_message = "Expected 4 byte long for date",
    .compare = base_slice_compare,
    .from_text = date_from_text,
    .from_cql = date_from_cql,
    .to_text = date_to_text,
    .convert_text_operand = date_convert_text_operand,
    .sample_first = 1U << 31, /* 1970-01-01 */
    .sample_count = 30000,
};

/* Returns why a serialized time is invalid, or NULL if it is valid. */
static const char *time_invalid_reason(struct base_slice value)
{
    return base_get_be64(value.data) < (uint64_t)DAY_NS ? NULL
                                                        : "value is outside the range of one day";
}

static int time_from_text(const struct modeli_kind *kind, struct base_slice text,
                          struct base_buf *out)
{
    int64_t ns;
    return time_parse(text, &ns) ? modeli_integer_put(kind, ns, out) : BASE_E_INVALID;
}

static int time_to_text(struct base_slice value, struct base_buf *out)
{
    char text[24];
    const int64_t ns = (int64_t)base_get_be64(value.data);
    char *p = put_time_of_day(text, ns / 1000000000);
    *p++ = '.';
    p = put_number(p, (uint64_t)(ns % 1000000000), 9);
    return base_buf_put(out, text, (size_t)(p - text));
}

const struct modeli_kind modeli_kind_time = {
    .traits = {.name = "time",
               .class_name = "TimeType",
               .protocol_version = 4,
               .size = 8,
               .empty = MODEL_EMPTY_INVALID,
               .sql = MODEL_SQL_TEXT,
               .literals = MODEL_LITERAL_STRING | MODEL_LITERAL_INTEGER,
               .parse_error_format =
                   "(TimeType) Unable to coerce '%.*s' to a formatted time (long)"},
    .accepts = "a time such as '10:00:00.5'",
    .can_read = {[MODELI_COMPATIBLE_AS_FIELD] = MODELI_KIND_BIT(MODEL_TYPE_BIGINT)},
    .min = 0,
    .max = DAY_NS - 1,
    .invalid_reason = time_invalid_reason,
    .stores_length = true,
    .wrong_size_message = "Expected 8 byte long for time",
    .compare = base_slice_compare,
    .from_text = time_from_text,
    .from_cql = time_from_cql,
    .to_text = time_to_text,
    .sample_count = DAY_NS,
};
