/* cqlsh-compatible formatting of CQL values (format.h).
 *
 * 1. Any byte sequence can be printed. A value that is invalid for its type is printed as a blob,
 *    and invalid UTF-8 as escapes.
 * 2. Display width is counted as text is appended, so colour codes never affect column
 *    alignment. */
#include "cli/text/format.h"
#include "base/hex.h"
#include "cql/core/execution.h"
#include "model/type/arith.h"
#include "model/type/type.h"

#include <math.h>
#include <stdio.h>
#include <time.h>

const struct cli_format cli_format_shell = {.float_digits = 5,
                                            .double_digits = 5,
                                            .true_text = "True",
                                            .false_text = "False",
                                            .null = "null",
                                            .decimal_separator = '.',
                                            .thousands = ""};
const struct cli_format cli_format_copy = {.float_digits = 5,
                                           .double_digits = 12,
                                           .milliseconds = true,
                                           .true_text = "True",
                                           .false_text = "False",
                                           .null = "",
                                           .decimal_separator = '.',
                                           .thousands = "",
                                           .raw_text = true};

/* Text. */

/* Returns the code point at `p` and stores its length in `*len`. Returns U+FFFD with length 1 for
 * invalid UTF-8. */
static uint32_t decode_utf8(const uint8_t *p, size_t left, size_t *len)
{
    uint32_t c = p[0];
    *len = c < 0x80                ? 1
           : c >= 0xC2 && c < 0xE0 ? 2
           : (c & 0xF0) == 0xE0    ? 3
           : c >= 0xF0 && c < 0xF5 ? 4
                                   : 0;

    if (*len == 1)
        return c;
    if (*len == 0 || *len > left) {
        *len = 1;
        return 0xFFFD;
    }

    c &= 0x7Fu >> *len;
    for (size_t i = 1; i < *len; i++) {
        if ((p[i] & 0xC0) != 0x80) {
            *len = 1;
            return 0xFFFD;
        }
        c = c << 6 | (p[i] & 0x3F);
    }
    return c;
}

struct range {
    uint32_t first, last;
};
/* Double-width code points (East Asian wide, full-width and emoji), sorted by `first`. */
static const struct range wide[] = {
    {0x1100, 0x115F},   {0x231A, 0x231B},   {0x2329, 0x232A},   {0x23E9, 0x23EC},
    {0x25FD, 0x25FE},   {0x2614, 0x2615},   {0x2648, 0x2653},   {0x26AA, 0x26AB},
    {0x26BD, 0x26BE},   {0x26C4, 0x26C5},   {0x2705, 0x2705},   {0x270A, 0x270B},
    {0x2728, 0x2728},   {0x2753, 0x2755},   {0x2795, 0x2797},   {0x2E80, 0x303E},
    {0x3041, 0x33FF},   {0x3400, 0x4DBF},   {0x4E00, 0xA4CF},   {0xA960, 0xA97F},
    {0xAC00, 0xD7A3},   {0xF900, 0xFAFF},   {0xFE30, 0xFE6F},   {0xFF00, 0xFF60},
    {0xFFE0, 0xFFE6},   {0x16FE0, 0x18AFF}, {0x1B000, 0x1B2FF}, {0x1F004, 0x1F004},
    {0x1F0CF, 0x1F0CF}, {0x1F18E, 0x1F19A}, {0x1F200, 0x1F320}, {0x1F32D, 0x1F335},
    {0x1F337, 0x1F37C}, {0x1F37E, 0x1F393}, {0x1F3A0, 0x1F3CA}, {0x1F3E0, 0x1F3F0},
    {0x1F400, 0x1F43E}, {0x1F440, 0x1F4FC}, {0x1F4FF, 0x1F53D}, {0x1F550, 0x1F567},
    {0x1F5FB, 0x1F64F}, {0x1F680, 0x1F6C5}, {0x1F6D0, 0x1F6DF}, {0x1F6EB, 0x1F6EC},
    {0x1F6F4, 0x1F6FC}, {0x1F7E0, 0x1F7EB}, {0x1F90C, 0x1F9FF}, {0x1FA70, 0x1FAFF},
    {0x20000, 0x3FFFD},
};
/* Zero-width code points: combining marks and invisible characters. */
static const struct range zero_width[] = {
    {0x0300, 0x036F}, {0x0483, 0x0489}, {0x0591, 0x05BD}, {0x0610, 0x061A},   {0x064B, 0x065F},
    {0x0900, 0x0902}, {0x093C, 0x093C}, {0x0941, 0x0948}, {0x094D, 0x094D},   {0x0E31, 0x0E31},
    {0x0E34, 0x0E3A}, {0x0E47, 0x0E4E}, {0x1AB0, 0x1AFF}, {0x1DC0, 0x1DFF},   {0x200B, 0x200F},
    {0x202A, 0x202E}, {0x2060, 0x2064}, {0x20D0, 0x20FF}, {0x302A, 0x302D},   {0x3099, 0x309A},
    {0xFE00, 0xFE0F}, {0xFE20, 0xFE2F}, {0xFEFF, 0xFEFF}, {0xE0100, 0xE01EF},
};

static bool is_in_ranges(const struct range *ranges, size_t count, uint32_t c)
{
    for (size_t i = 0; i < count && ranges[i].first <= c; i++)
        if (c <= ranges[i].last)
            return true;
    return false;
}

size_t cli_format_width(struct base_slice text)
{
    size_t width = 0, len;
    for (size_t i = 0; i < text.len; i += len) {
        uint32_t c = decode_utf8(text.data + i, text.len - i, &len);
        width += c < 0x300 || !is_in_ranges(zero_width, BASE_COUNT(zero_width), c);
        width += c >= 0x1100 && !is_in_ranges(zero_width, BASE_COUNT(zero_width), c) &&
                 is_in_ranges(wide, BASE_COUNT(wide), c);
    }
    return width;
}

/* Appends `text` in `colour` (NULL for none) and adds its width to `out->width`. */
static int put_text(struct cli_text *out, const char *colour, struct base_slice text)
{
    bool coloured = out->colours && colour && text.len;
    if (coloured)
        base_buf_add_str(out->out, colour);
    base_buf_add_slice(out->out, text);
    if (coloured)
        base_buf_add_str(out->out, CLI_PLAIN);
    out->width += cli_format_width(text);
    return base_buf_end(out->out);
}

static int put_str(struct cli_text *out, const char *colour, const char *text)
{
    return put_text(out, colour, base_slice_str(text));
}

/* Appends `text`, escaping control characters, invalid UTF-8 and backslashes. If `quote` is true,
 * encloses it in single quotes and doubles those inside. */
static int put_escaped(struct cli_text *out, const char *colour, struct base_slice text, bool quote)
{
    BASE_AUTO_BUF(escaped, SIZE_MAX / 4);
    size_t len;

    int rc = quote ? base_buf_put_u8(&escaped, '\'') : BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < text.len; i += len) {
        uint32_t c = decode_utf8(text.data + i, text.len - i, &len);
        if (c == '\\')
            rc = base_buf_put(&escaped, "\\\\", 2);
        else if (c == '\'' && quote)
            rc = base_buf_put(&escaped, "''", 2);
        else if (c == '\n' || c == '\r' || c == '\t')
            rc = base_buf_put(&escaped, c == '\n' ? "\\n" : c == '\r' ? "\\r" : "\\t", 2);
        else if (c < 0x20 || (c >= 0x7F && c <= 0xA0) || (c == 0xFFFD && len == 1))
            rc = base_buf_printf(&escaped, "\\x%02x", c == 0xFFFD ? text.data[i] : (unsigned)c);
        else
            rc = base_buf_put(&escaped, text.data + i, len);
    }

    if (rc == BASE_OK && quote)
        rc = base_buf_put_u8(&escaped, '\'');
    if (rc == BASE_OK)
        rc = put_text(out, colour, base_buf_view(&escaped));
    return rc;
}

/* Appends `text` as a CQL string literal. Only single quotes are escaped. */
static int put_quoted(struct cli_text *out, struct base_slice text)
{
    BASE_TRY(put_str(out, NULL, "'"));
    for (size_t i = 0, from = 0; i <= text.len; i++) {
        if (i < text.len && text.data[i] != '\'')
            continue;
        BASE_TRY(put_text(out, NULL, base_slice(text.data + from, i - from)));
        BASE_TRY(put_str(out, NULL, i < text.len ? "''" : "'"));
        from = i + 1;
    }
    return BASE_OK;
}

int cli_format_name(struct base_slice name, const char *colour, struct cli_text *out)
{
    return put_escaped(out, colour, name, false);
}

/* Numbers and times. */

/* Formats a floating-point number as cqlsh does with Python's '%.*g'. If no exponent is needed,
 * `digits` is the precision after the decimal point. */
static void format_float(double value, unsigned digits, char text[64])
{
    int precision = (int)digits;
    if (isnan(value)) {
        strcpy(text, "NaN");
        return;
    }
    if (isinf(value)) {
        strcpy(text, value > 0 ? "Infinity" : "-Infinity");
        return;
    }
    if (fabs(value) > 2.220446049250313e-16) {
        int exponent = (int)log10(fabs(value)); /* truncates toward zero, like Python's int() */
        if (exponent >= -4 && exponent < precision)
            precision += exponent + 1;
    }
    snprintf(text, 64, "%.*g", precision, value);
}

/* Formats a float or a double with the format's digits. An exact number begins with the digits of
 * cqlsh's COPY, so it looks the same wherever cqlsh loses nothing. */
static void format_real(const struct cli_format *f, double value, bool is_float, char text[64])
{
    unsigned digits = is_float ? f->float_digits : f->double_digits;
    const bool is_exact = digits == CLI_DIGITS_EXACT && isfinite(value);
    if (is_exact)
        digits = is_float ? cli_format_copy.float_digits : cli_format_copy.double_digits;
    do
        format_float(value, digits++, text);
    while (is_exact && (is_float ? (double)strtof(text, NULL) : strtod(text, NULL)) != value);
}

/* Appends a number, applying the format's thousands separator and decimal separator. */
static int put_number(const struct cli_format *f, const char *text, struct cli_text *out)
{
    char localized[512];
    size_t n = 0, len = strlen(text), sign = text[0] == '-',
           integer_len = sign + strspn(text + sign, "0123456789");
    if ((!*f->thousands && f->decimal_separator == '.') ||
        len + integer_len / 3 * strlen(f->thousands) >= sizeof localized)
        return put_str(out, CLI_GREEN, text);
    for (size_t i = 0; i < len; i++) {
        if (*f->thousands && i > sign && i < integer_len && (integer_len - i) % 3 == 0)
            n += (size_t)snprintf(localized + n, sizeof localized - n, "%s", f->thousands);
        localized[n++] = text[i] == '.' ? f->decimal_separator : text[i];
    }
    return put_text(out, CLI_GREEN, base_slice(localized, n));
}

/* Appends a UTC time in a strftime() format, enclosed in `quote_mark`. Expands %f (microseconds)
 * and %z (always +0000) itself, because strftime() does not supply them for UTC. */
static int put_strftime(const char *format, const struct tm *tm, unsigned ms,
                        const char *quote_mark, struct cli_text *out)
{
    char expanded[256], text[512];
    size_t n = 0;

    for (const char *p = format; *p && n + 16 < sizeof expanded; p++) {
        if (p[0] == '%' && p[1] == 'f') {
            n += (size_t)snprintf(expanded + n, sizeof expanded - n, "%03u000", ms);
            p++;
        } else if (p[0] == '%' && p[1] == 'z') {
            n += (size_t)snprintf(expanded + n, sizeof expanded - n, "+0000");
            p++;
        } else {
            expanded[n++] = *p;
            if (*p == '%' && p[1])
                expanded[n++] = *++p;
        }
    }
    expanded[n] = 0;

    size_t len = (size_t)snprintf(text, 2, "%s", quote_mark);
    len += strftime(text + len, sizeof text - 2, expanded, tm);
    len += (size_t)snprintf(text + len, 2, "%s", quote_mark);
    return put_text(out, CLI_GREEN, base_slice(text, len));
}

/* Appends a timestamp, given in Unix milliseconds, in UTC. Encloses it in single quotes if `quote`
 * is true. */
static int put_timestamp(const struct cli_format *f, int64_t ms, bool quote, struct cli_text *out)
{
    char text[80];
    const char *quote_mark = quote ? "'" : "";
    int64_t year = 0, ms_of_day = 0, days = 0;
    int month = 1, day = 1;

    bool is_in_range = ms > -63000000000000 && ms < 254000000000000;
    if (is_in_range) {
        days = ms / 86400000 - (ms % 86400000 < 0);
        ms_of_day = ms - days * 86400000;
        model_civil_from_days(days, &year, &month, &day);
    }

    unsigned h = (unsigned)(ms_of_day / 3600000), m = (unsigned)(ms_of_day / 60000 % 60),
             s = (unsigned)(ms_of_day / 1000 % 60);
    unsigned fraction = (unsigned)(ms_of_day % 1000);

    if (!is_in_range || year < 1 || year > 9999) { /* out of cqlsh's range: print milliseconds */
        snprintf(text, sizeof text, "%s%lld%s", quote_mark, (long long)ms, quote_mark);
    } else if (f->date_time_format) {
        struct tm tm = {.tm_year = (int)year - 1900,
                        .tm_mon = month - 1,
                        .tm_mday = day,
                        .tm_hour = (int)h,
                        .tm_min = (int)m,
                        .tm_sec = (int)s,
                        .tm_yday = (int)(days - model_days_from_civil(year, 1, 1)),
                        .tm_wday = (int)(((days + 4) % 7 + 7) % 7)};
        return put_strftime(f->date_time_format, &tm, fraction, quote_mark, out);
    } else {
        snprintf(text, sizeof text, "%s%04d-%02d-%02d %02u:%02u:%02u.%03u%s+0000%s", quote_mark,
                 (int)year, month, day, h, m, s, fraction, f->milliseconds ? "" : "000",
                 quote_mark);
    }
    return put_str(out, CLI_GREEN, text);
}

static int put_time(int64_t ns, struct cli_text *out)
{
    char text[40];
    uint64_t t = (uint64_t)ns, s = t / 1000000000;
    snprintf(text, sizeof text, "%02u:%02u:%02u.%09u", (unsigned)(s / 3600),
             (unsigned)(s / 60 % 60), (unsigned)(s % 60), (unsigned)(t % 1000000000));
    return put_str(out, CLI_GREEN, text);
}

static int put_blob(struct base_slice value, struct cli_text *out)
{
    BASE_AUTO_BUF(text, SIZE_MAX / 4);
    BASE_TRY(base_hex_put(&text, "0x", value));
    return put_text(out, CLI_DARK_MAGENTA, base_buf_view(&text));
}

/* Appends a scalar in its CQL text form, in single quotes if `quote` is true. The format's
 * separators apply only to numeric types. */
static int put_literal(const struct cli_format *f, const struct model_type *type,
                       struct base_slice value, bool quote, struct cli_text *out)
{
    BASE_AUTO_BUF(text, SIZE_MAX / 4);
    if (quote)
        BASE_TRY(base_buf_put_u8(&text, '\''));
    BASE_TRY(model_value_to_text(type, value, &text, NULL));
    BASE_TRY(base_buf_put_u8(&text, quote ? '\'' : 0));

    if (quote)
        return put_text(out, CLI_GREEN, base_buf_view(&text));
    if (model_type_is_number(type))
        return put_number(f, (const char *)text.data, out);
    return put_str(out, CLI_GREEN, (const char *)text.data);
}

/* Values. */

static int put_value(const struct cli_format *f, const struct model_type *type,
                     struct base_slice value, bool is_nested, struct cli_text *out);

/* Appends the next element, or null for a field missing from the value. */
static int put_next_element(const struct cli_format *f, const struct model_type *type,
                            struct model_elements *it, struct cli_text *out)
{
    struct base_slice element;
    bool is_null;
    if (!it->left || !model_elements_next(it, &element, &is_null) || is_null)
        return put_str(out, CLI_RED, f->null);
    return put_value(f, type, element, true, out);
}

/* Appends a list, set, map, vector, tuple or UDT in its brackets. */
static int put_collection(const struct cli_format *f, const struct model_type *type,
                          struct base_slice value, struct cli_text *out)
{
    enum model_type_kind kind = type->kind;
    bool is_map = kind == MODEL_TYPE_MAP, has_fields = model_type_has_fields(type);
    const char *brackets = kind == MODEL_TYPE_LIST || kind == MODEL_TYPE_VECTOR ? "[]"
                           : kind == MODEL_TYPE_TUPLE                           ? "()"
                                                                                : "{}";

    struct model_elements it;
    if (!model_elements_begin(&it, type, value))
        return put_blob(value, out);
    uint32_t count = has_fields ? type->param_count : is_map ? it.left / 2 : it.left;

    BASE_TRY(put_text(out, CLI_BLUE, base_slice(brackets, 1)));
    for (uint32_t i = 0; i < count; i++) {
        if (i)
            BASE_TRY(put_str(out, CLI_BLUE, ", "));
        if (kind == MODEL_TYPE_UDT) {
            /* COPY FROM must be able to find the end of the name. */
            const struct base_slice name = type->field_names[i];
            bool needs_quotes = false;
            for (size_t k = 0; f->raw_text && k < name.len; k++)
                needs_quotes |= name.data[k] <= ' ' || strchr("'\",:()[]{}", name.data[k]);
            BASE_TRY(needs_quotes  ? put_quoted(out, name)
                     : f->raw_text ? put_text(out, CLI_YELLOW, name)
                                   : put_escaped(out, CLI_YELLOW, name, false));
            BASE_TRY(put_str(out, CLI_BLUE, ": "));
        }
        BASE_TRY(put_next_element(f, type->params[has_fields ? i : 0], &it, out));
        if (is_map) {
            BASE_TRY(put_str(out, CLI_BLUE, ": "));
            BASE_TRY(put_next_element(f, type->params[1], &it, out));
        }
    }

    return put_text(out, CLI_BLUE, base_slice(brackets + 1, 1));
}

/* Appends a value that is_printable() has accepted. `is_nested` is true for an element of an
 * enclosing value. */
static int put_value(const struct cli_format *f, const struct model_type *type,
                     struct base_slice value, bool is_nested, struct cli_text *out)
{
    char text[64];

    if (model_type_is_textual(type)) {
        if (f->raw_text)
            return is_nested ? put_quoted(out, value) : put_text(out, CLI_YELLOW, value);
        return put_escaped(out, CLI_YELLOW, value, is_nested);
    }
    if (type->kind == MODEL_TYPE_BLOB || type->kind == MODEL_TYPE_CUSTOM)
        return put_blob(value, out);
    if (value.len == 0 && !model_type_has_fields(type)) /* an empty value prints nothing */
        return BASE_OK;

    switch (type->kind) {
    case MODEL_TYPE_BOOLEAN:
        return put_str(out, CLI_GREEN, value.data[0] ? f->true_text : f->false_text);
    case MODEL_TYPE_FLOAT:
        format_real(f, (double)model_float_get(value), true, text);
        return put_number(f, text, out);
    case MODEL_TYPE_DOUBLE:
        format_real(f, model_double_get(value), false, text);
        return put_number(f, text, out);
    case MODEL_TYPE_TIMESTAMP:
        return put_timestamp(f, (int64_t)base_get_be64(value.data), is_nested, out);
    case MODEL_TYPE_TIME:
        return put_time((int64_t)base_get_be64(value.data), out);
    default:
        return model_type_is_scalar(type)
                   ? put_literal(f, type, value, is_nested && type->kind == MODEL_TYPE_INET, out)
                   : put_collection(f, type, value, out);
    }
}

/* Returns true if the value is well formed. Unlike model_value_validate it accepts null elements,
 * which occur in results such as ttl() of a collection. */
static bool is_printable(const struct model_type *type, struct base_slice value)
{
    struct model_elements it;
    if (!model_type_is_collection(type) && !model_type_has_fields(type))
        return model_value_validate(type, value, NULL) == BASE_OK;
    if (!model_elements_begin(&it, type, value))
        return false;
    for (uint32_t i = 0; it.left; i++) {
        struct base_slice element;
        bool is_null;
        if (!model_elements_next(&it, &element, &is_null) ||
            (!is_null && !is_printable(model_type_element(type, i), element)))
            return false;
    }
    return base_reader_left(&it.reader) == 0;
}

int cli_format_value(const struct cli_format *format, const struct model_type *type,
                     const struct cql_value *value, struct cli_text *out)
{
    if (value->state != CQL_VALUE_SET)
        return put_str(out, CLI_RED, format->null);
    if (!is_printable(type, value->bytes))
        return put_blob(value->bytes, out);
    return put_value(format, type, value->bytes, false, out);
}
