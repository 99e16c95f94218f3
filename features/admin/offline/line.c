/* Text and JSON output lines (features/admin/offline/line.h). File contents are untrusted, so
 * control characters are never written to the terminal. */
#include "features/admin/offline/line.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/hex.h"
#include "model/type/type.h"

#define LINE_SIZE_MAX (256u << 20)

void admini_line_init(struct admini_line *line, const struct admini_printer *printer, bool is_json)
{
    *line = (struct admini_line){.printer = printer, .is_json = is_json};
    base_buf_init(&line->text, LINE_SIZE_MAX);
    base_buf_init(&line->scratch, LINE_SIZE_MAX);
}

void admini_line_fini(struct admini_line *line)
{
    base_buf_fini(&line->text);
    base_buf_fini(&line->scratch);
}

/* Text. */

static void put_slice(struct admini_line *line, struct base_slice text)
{
    if (line->json.rc == BASE_OK)
        line->json.rc = base_buf_put_slice(&line->text, text);
}

static void put_str(struct admini_line *line, const char *text)
{
    put_slice(line, base_slice_str(text));
}

/* Writes what precedes a member's value: the separator, the name and `suffix`. */
static void put_name(struct admini_line *line, const char *name, const char *suffix)
{
    uint64_t level = UINT64_C(1) << line->depth;
    if (!line->omits_next_name) {
        if (line->has_member & level)
            put_str(line, line->is_list & level ? ", " : " ");
        if (name) {
            put_str(line, name);
            put_str(line, suffix);
        }
    }
    line->has_member |= level;
    line->is_after_label = line->omits_next_name = false;
}

/* Enters a nested object or list in text mode. */
static void enter_level(struct admini_line *line, bool is_list, bool is_path)
{
    BASE_ASSERT(line->depth < 60);
    uint64_t level = UINT64_C(1) << ++line->depth;
    line->has_member &= ~level;
    line->is_list = is_list ? line->is_list | level : line->is_list & ~level;
    line->is_path = is_path ? line->is_path | level : line->is_path & ~level;
}

static bool is_printable(struct base_slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.data[i] < 0x20 || text.data[i] == 0x7f)
            return false;
    return base_utf8_valid(text);
}

/* Lines. */

void admini_line_begin(struct admini_line *line, const char *type)
{
    base_buf_reset(&line->text);
    base_json_writer_init(&line->json, &line->text);
    line->depth = 0;
    line->is_after_label = line->omits_next_name = false;
    line->is_list = 0;
    line->has_member = 1;
    if (line->is_json)
        base_json_open_object(&line->json, NULL);
    if (type && line->is_json)
        admini_line_str(line, "type", type);
    else if (type)
        put_str(line, type);
}

int admini_line_end(struct admini_line *line, struct base_err *err)
{
    int rc = line->json.rc;
    if (line->is_json) {
        base_json_close_object(&line->json);
        rc = base_json_finish(&line->json);
    }
    if (rc == BASE_OK)
        rc = base_buf_put_u8(&line->text, '\n');
    if (rc != BASE_OK)
        return base_err_explain(err, rc, "cannot format an output line");
    rc = line->printer->print(line->printer->ctx, base_buf_view(&line->text));
    return base_err_explain(err, rc, "cannot write the output");
}

void admini_line_open_object(struct admini_line *line, const char *name)
{
    if (line->is_json) {
        base_json_open_object(&line->json, name);
        return;
    }
    put_name(line, name, "(");
    enter_level(line, false, false);
}

void admini_line_close_object(struct admini_line *line)
{
    if (line->is_json) {
        base_json_close_object(&line->json);
        return;
    }
    BASE_ASSERT(line->depth > 0);
    line->depth--;
    if (!(line->is_list & UINT64_C(1) << line->depth))
        put_str(line, ")");
}

void admini_line_open_list(struct admini_line *line, const char *name)
{
    if (line->is_json) {
        base_json_open_array(&line->json, name);
        return;
    }
    bool is_path = line->is_after_label; /* tags['a'] */
    line->omits_next_name = is_path;
    put_name(line, name, "=");
    put_str(line, "[");
    enter_level(line, true, is_path);
}

void admini_line_close_list(struct admini_line *line)
{
    if (line->is_json) {
        base_json_close_array(&line->json);
        return;
    }
    put_str(line, "]");
    line->is_after_label = line->is_path & UINT64_C(1) << line->depth--;
}

/* Members. */

void admini_line_printf(struct admini_line *line, const char *fmt, ...)
{
    va_list ap;
    BASE_ASSERT(!line->is_json);
    va_start(ap, fmt);
    if (line->json.rc == BASE_OK)
        line->json.rc = base_buf_vprintf(&line->text, fmt, ap);
    va_end(ap);
}

void admini_line_scalar(struct admini_line *line, const char *name, const char *text)
{
    if (line->is_json) {
        base_json_raw(&line->json, name, base_slice_str(text));
    } else {
        put_name(line, name, "=");
        put_str(line, text);
    }
}

void admini_line_u64(struct admini_line *line, const char *name, uint64_t value)
{
    char text[32];
    snprintf(text, sizeof text, "%" PRIu64, value);
    admini_line_scalar(line, name, text);
}

void admini_line_i64(struct admini_line *line, const char *name, int64_t value)
{
    char text[32];
    snprintf(text, sizeof text, "%" PRId64, value);
    admini_line_scalar(line, name, text);
}

void admini_line_flag(struct admini_line *line, const char *name)
{
    admini_line_scalar(line, name, "true");
}

void admini_line_text(struct admini_line *line, const char *name, struct base_slice text)
{
    if (line->is_json) {
        base_json_string(&line->json, name, text);
    } else if (is_printable(text)) {
        put_name(line, name, "=");
        put_slice(line, text);
    } else {
        admini_line_hex(line, name, text);
    }
}

void admini_line_str(struct admini_line *line, const char *name, const char *text)
{
    admini_line_text(line, name, base_slice_str(text));
}

void admini_line_uuid(struct admini_line *line, const char *name, struct base_uuid id)
{
    char text[37];
    base_uuid_print(id, text);
    admini_line_str(line, name, text);
}

void admini_line_label(struct admini_line *line, const char *name, struct base_slice text)
{
    admini_line_text(line, line->is_json ? name : NULL, text);
    line->is_after_label = !line->is_json;
}

/* Adds a time in ISO 8601 format, without a fraction if `us` is negative. A time that is out of
 * range, as in a corrupt file, is printed as a number of seconds. */
static void put_time(struct admini_line *line, const char *name, int64_t s, int us)
{
    char text[64], fraction[16] = "";
    time_t t = (time_t)s;
    struct tm tm;
    if (us >= 0)
        snprintf(fraction, sizeof fraction, ".%06d", us);
    if (gmtime_r(&t, &tm) && tm.tm_year < 8100)
        snprintf(text, sizeof text, "%04d-%02d-%02dT%02d:%02d:%02d%sZ", tm.tm_year + 1900,
                 tm.tm_mon + 1, tm.tm_mday, tm.tm_hour, tm.tm_min, tm.tm_sec, fraction);
    else
        snprintf(text, sizeof text, "%" PRId64 "%s s", s, fraction);
    admini_line_str(line, name, text);
}

void admini_line_time_us(struct admini_line *line, const char *name, int64_t us)
{
    int64_t s = us / 1000000 - (us % 1000000 < 0);
    put_time(line, name, s, (int)(us - s * 1000000));
}

void admini_line_time_s(struct admini_line *line, const char *name, int64_t s)
{
    put_time(line, name, s, -1);
}

void admini_line_hex(struct admini_line *line, const char *name, struct base_slice bytes)
{
    base_buf_reset(&line->scratch);
    int rc = base_hex_put(&line->scratch, "0x", bytes);
    if (rc != BASE_OK) {
        line->json.rc = line->json.rc ? line->json.rc : rc;
        return;
    }
    admini_line_text(line, name, base_buf_view(&line->scratch));
}

/* Appends the value as a quoted CQL literal by formatting it as a one-element tuple. The caller
 * strips the parentheses. */
static int put_literal(const struct model_type *type, struct base_slice value, struct base_buf *out)
{
    const struct model_type tuple = {
        .kind = MODEL_TYPE_TUPLE, .frozen = true, .param_count = 1, .params = &type};
    BASE_AUTO_BUF(field, LINE_SIZE_MAX);
    BASE_TRY(model_element_put(&tuple, type, value, false, &field));
    return model_value_to_text(&tuple, base_buf_view(&field), out, NULL);
}

void admini_line_value(struct admini_line *line, const char *name, const struct model_type *type,
                       struct base_slice value)
{
    bool is_text = type && (type->kind == MODEL_TYPE_TEXT || type->kind == MODEL_TYPE_ASCII ||
                            type->kind == MODEL_TYPE_BLOB);
    if (line->is_after_label) {
        put_str(line, "=");
        line->omits_next_name = true;
    }

    base_buf_reset(&line->scratch);
    if (type && value.len == 0 && !is_text) {
        admini_line_str(line, name, line->is_json ? "" : "''");
    } else if (type && line->is_json &&
               model_value_to_json(type, value, &line->scratch, NULL) == BASE_OK) {
        base_json_raw(&line->json, name, base_buf_view(&line->scratch));
    } else if (type && !line->is_json && put_literal(type, value, &line->scratch) == BASE_OK &&
               is_printable(base_buf_view(&line->scratch))) {
        put_name(line, name, "=");
        put_slice(line, base_slice(line->scratch.data + 1, line->scratch.len - 2));
    } else {
        admini_line_hex(line, name, value);
    }
}
