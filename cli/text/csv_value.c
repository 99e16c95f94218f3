/* Conversion of CSV fields to CQL values (csv.h). Numbers, booleans and timestamps use COPY's
 * formats. Collections use CQL literal syntax, with or without quotes around elements.
 *
 * 1. The recursion depth is limited by the nesting depth of the type, which is itself bounded.
 * 2. Trailing text after a value is an error, so a field is never accepted in part. */
#include <ctype.h>
#include <time.h>

#include "base/quote.h"
#include "cli/text/csv.h"
#include "cli/text/format.h"
#include "model/type/type.h"

static struct base_slice trim(struct base_slice s)
{
    while (s.len && isspace(s.data[0]))
        s = base_slice(s.data + 1, s.len - 1);
    while (s.len && isspace(s.data[s.len - 1]))
        s.len--;
    return s;
}

static int parse_literal(const struct model_type *type, struct base_slice text,
                         struct base_buf *out, struct base_err *err)
{
    struct model_sql_value value = {.kind = MODEL_SQL_TEXT, .bytes = text};
    return model_value_from_sql(type, &value, out, err);
}

/* Parses a number after removing thousands separators and normalizing the decimal separator. */
static int parse_number(const struct cli_format *f, const struct model_type *type,
                        struct base_slice text, struct base_buf *out, struct base_err *err)
{
    char normalized[1024];
    size_t n = 0;
    const size_t separator_len = f->thousands ? strlen(f->thousands) : 0;
    if ((!separator_len && f->decimal_separator == '.') || text.len >= sizeof normalized)
        return parse_literal(type, text, out, err);
    for (size_t i = 0; i < text.len; i++) {
        char c = (char)text.data[i];
        if (separator_len && separator_len <= text.len - i &&
            memcmp(text.data + i, f->thousands, separator_len) == 0) {
            i += separator_len - 1;
            continue;
        }
        normalized[n++] = f->decimal_separator && c == f->decimal_separator ? '.' : c;
    }
    return parse_literal(type, base_slice(normalized, n), out, err);
}

static int parse_boolean(const struct cli_format *f, struct base_slice text, struct base_buf *out,
                         struct base_err *err)
{
    if (base_slice_equal_nocase(text, base_slice_str(f->true_text)))
        return base_buf_put_u8(out, 1);
    if (base_slice_equal_nocase(text, base_slice_str(f->false_text)))
        return base_buf_put_u8(out, 0);
    return base_err_set(err, BASE_E_INVALID, "\"%.*s\" is neither %s nor %s", BASE_SLICE_ARG(text),
                        f->true_text, f->false_text);
}

static int put_timestamp_ms(int64_t ms, struct base_buf *out)
{
    uint8_t b[8];
    base_put_be64(b, (uint64_t)ms);
    return base_buf_put(out, b, 8);
}

/* Parses a timestamp in DATETIMEFORMAT, as milliseconds since the epoch, or as a CQL literal, in
 * that order. */
static int parse_timestamp(const struct cli_format *f, const struct model_type *type,
                           struct base_slice text, struct base_buf *out, struct base_err *err)
{
    char copy[128];
    struct tm tm = {.tm_mday = 1, .tm_year = 70};

    if (text.len >= sizeof copy)
        return base_err_set(err, BASE_E_INVALID, "invalid timestamp \"%.40s…\"",
                            (const char *)text.data);
    memcpy(copy, text.data, text.len);
    copy[text.len] = 0;

    if (f->date_time_format) {
        const char *end = strptime(copy, f->date_time_format, &tm);
        long offset_s = tm.tm_gmtoff;
        if (end && !*end)
            return put_timestamp_ms((int64_t)(timegm(&tm) - offset_s) * 1000, out);
    }

    size_t digits = strspn(copy + (copy[0] == '-'), "0123456789");
    if (digits > 4 &&
        /* Milliseconds since the epoch, which COPY TO writes for out-of-range dates. */
        !copy[(copy[0] == '-') + digits])
        return put_timestamp_ms(strtoll(copy, NULL, 10), out);
    return parse_literal(type, text, out, err);
}

static int parse_blob(struct base_slice text, struct base_buf *out, struct base_err *err)
{
    if (text.len < 2 || text.data[0] != '0' || (text.data[1] | 32) != 'x' || text.len % 2)
        return base_err_set(
            err, BASE_E_INVALID,
            "invalid blob \"%.*s\": expected 0x followed by pairs of hexadecimal digits",
            (int)(text.len < 60 ? text.len : 60), (const char *)text.data);
    for (size_t i = 2; i < text.len; i += 2) {
        char pair[3] = {(char)text.data[i], (char)text.data[i + 1], 0};
        if (!isxdigit((unsigned char)pair[0]) || !isxdigit((unsigned char)pair[1]))
            return base_err_set(err, BASE_E_INVALID, "invalid hexadecimal digits \"%s\"", pair);
        BASE_TRY(base_buf_put_u8(out, (uint8_t)strtoul(pair, NULL, 16)));
    }
    return BASE_OK;
}

/* Collections. */

/* Sets `*item` to the trimmed text up to the next `separator` outside quotes and brackets, or to
 * the end, and advances `rest` past the separator. Returns false if `rest` is empty. */
static bool next_item(struct base_slice *rest, uint8_t separator, struct base_slice *item)
{
    int depth = 0;
    bool quoted = false;
    if (rest->len == 0)
        return false;

    for (size_t i = 0; i < rest->len; i++) {
        uint8_t c = rest->data[i];
        if (c == '\'')
            quoted = !quoted;
        if (quoted)
            continue;

        depth += (c == '[' || c == '{' || c == '(') - (c == ']' || c == '}' || c == ')');
        if (c != separator || depth > 0)
            continue;
        *item = trim(base_slice(rest->data, i));
        *rest = base_slice(rest->data + i + 1, rest->len - i - 1);
        return true;
    }

    *item = trim(*rest);
    rest->len = 0;
    return true;
}

static bool is_null(const struct cli_format *f, struct base_slice item)
{
    return base_slice_equal_nocase(item, BASE_SLICE_LIT("null")) ||
           base_slice_equal(item, BASE_SLICE_LIT("None")) ||
           base_slice_equal(item, base_slice_str(f->null));
}

/* Parses an element, quoted or not, and appends it. A 4-byte length precedes it. */
static int put_item(const struct cli_format *f, const struct model_type *type,
                    struct base_slice item, struct base_buf *out, struct base_err *err)
{
    BASE_AUTO_BUF(unquoted, CLI_CSV_RECORD_SIZE_MAX);
    size_t at = out->len;

    BASE_TRY(base_buf_put(out, "\0\0\0", 4));
    if (item.len >= 2 && item.data[0] == '\'' && item.data[item.len - 1] == '\'') {
        for (size_t i = 1; i + 1 < item.len; i++) {
            BASE_TRY(base_buf_put_u8(&unquoted, item.data[i]));
            i += item.data[i] == '\'';
        }
        item = base_buf_view(&unquoted);
    }

    BASE_TRY(cli_csv_parse_value(f, type, item, out, err));
    base_put_be32(out->data + at, (uint32_t)(out->len - at - 4));
    return BASE_OK;
}

/* Parses the text between the brackets of a tuple or UDT. Missing fields become null. */
static int parse_fields(const struct cli_format *f, const struct model_type *type,
                        struct base_slice inside, struct base_buf *out, struct base_err *err)
{
    struct base_slice item, name, rest = inside, texts[256];
    bool is_udt = type->kind == MODEL_TYPE_UDT;
    uint32_t count = 0;

    if (type->param_count > BASE_COUNT(texts))
        return base_err_set(err, BASE_E_LIMIT, "too many fields (limit %zu)", BASE_COUNT(texts));
    for (uint32_t i = 0; i < type->param_count; i++)
        texts[i] = (struct base_slice){0};

    while (next_item(&rest, ',', &item)) {
        uint32_t at = count;
        if (is_udt) {
            if (!next_item(&item, ':', &name))
                continue;
            const struct base_slice quoted = name;
            if (name.len >= 2 && (name.data[0] == '\'' || name.data[0] == '"'))
                name = base_slice(name.data + 1, name.len - 2);
            for (at = 0; at < type->param_count && !base_slice_equal(type->field_names[at], name) &&
                         (name.len == quoted.len ||
                          !base_slice_equal(base_slice_str(base_quote(type->field_names[at]).text),
                                            quoted));
                 at++)
                ;
            item = trim(item);
        }

        if (at >= type->param_count)
            return base_err_set(err, BASE_E_INVALID,
                                is_udt ? "unknown field \"%.*s\"" : "too many elements at \"%.*s\"",
                                BASE_SLICE_ARG(is_udt ? name : item));
        texts[at] = item;
        count++;
    }

    for (uint32_t i = 0; i < type->param_count; i++) {
        if (texts[i].len == 0 || is_null(f, texts[i]))
            BASE_TRY(base_buf_put(out, "\xff\xff\xff\xff", 4));
        else
            BASE_TRY(put_item(f, type->params[i], texts[i], out, err));
    }
    return BASE_OK;
}

/* Parses a vector as a JSON array. cqlsh's COPY has no format for vectors with variable-size
 * elements either. */
static int parse_vector(const struct model_type *type, struct base_slice text, struct base_buf *out,
                        struct base_err *err)
{
    struct model_sql_value value = {.kind = MODEL_SQL_JSON, .bytes = text};
    return model_value_from_sql(type, &value, out, err);
}

/* Takes the key from the front of a map entry. Returns false if no value follows it. COPY TO writes
 * a time without quotes, so its two colons belong to the key. */
static bool take_key(const struct model_type *type, struct base_slice *entry,
                     struct base_slice *key)
{
    if (!next_item(entry, ':', key))
        return false;
    struct base_slice after = *entry, minutes, seconds;
    if (type->kind == MODEL_TYPE_TIME && key->len == 2 && next_item(&after, ':', &minutes) &&
        minutes.data == entry->data && next_item(&after, ':', &seconds) && after.len) {
        key->len = (size_t)(seconds.data + seconds.len - key->data);
        *entry = after;
    }
    return entry->len > 0;
}

/* Parses the text between the brackets of a list, set or map. */
static int parse_elements(const struct cli_format *f, const struct model_type *type,
                          struct base_slice inside, struct base_buf *out, struct base_err *err)
{
    BASE_AUTO_BUF(raw, CLI_CSV_RECORD_SIZE_MAX);
    struct base_slice item, key, rest = inside;
    uint32_t count = 0;

    BASE_TRY(base_buf_put(&raw, "\0\0\0", 4));
    while (next_item(&rest, ',', &item)) {
        if (type->kind == MODEL_TYPE_MAP) {
            if (!take_key(type->params[0], &item, &key))
                return base_err_set(err, BASE_E_INVALID, "invalid map entry: expected key: value");
            BASE_TRY(put_item(f, type->params[0], key, &raw, err));
            item = trim(item);
        }
        BASE_TRY(put_item(f, type->params[type->kind == MODEL_TYPE_MAP], item, &raw, err));
        count++;
    }
    base_put_be32(raw.data, count);

    /* Sort sets and maps and remove duplicates. */
    return model_value_normalize(type, base_buf_view(&raw), out, err);
}

/* Parses a collection, vector, tuple or UDT, including its brackets. */
static int parse_collection(const struct cli_format *f, const struct model_type *type,
                            struct base_slice text, struct base_buf *out, struct base_err *err)
{
    static const char pairs[] = "[]{}()";
    const char *open = text.len >= 2 ? memchr(pairs, text.data[0], 6) : NULL;
    if (!open || (open - pairs) % 2 || text.data[text.len - 1] != open[1])
        return base_err_set(err, BASE_E_INVALID,
                            "\"%.*s\" should start and end with matching brackets",
                            BASE_SLICE_ARG(text));
    if (type->kind == MODEL_TYPE_VECTOR)
        return parse_vector(type, text, out, err);
    struct base_slice inside = trim(base_slice(text.data + 1, text.len - 2));
    return model_type_has_fields(type) ? parse_fields(f, type, inside, out, err)
                                       : parse_elements(f, type, inside, out, err);
}

int cli_csv_parse_value(const struct cli_format *f, const struct model_type *type,
                        struct base_slice field, struct base_buf *out, struct base_err *err)
{
    if (model_type_is_textual(type)) {
        BASE_TRY(model_value_validate(type, field, err));
        return base_buf_put_slice(out, field);
    }
    const struct base_slice text = trim(field);
    if (type->kind == MODEL_TYPE_BLOB || type->kind == MODEL_TYPE_CUSTOM)
        return parse_blob(text, out, err);
    if (type->kind == MODEL_TYPE_BOOLEAN)
        return parse_boolean(f, text, out, err);
    if (type->kind == MODEL_TYPE_TIMESTAMP)
        return parse_timestamp(f, type, text, out, err);
    if (!model_type_is_scalar(type))
        return parse_collection(f, type, text, out, err);
    return model_type_is_number(type) ? parse_number(f, type, text, out, err)
                                      : parse_literal(type, text, out, err);
}
