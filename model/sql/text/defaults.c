/* DEFAULT clauses. SQLite ignores those of a virtual table, so the extension parses and evaluates
 * them itself. A constant has the value that the same literal has in an INSERT. */
#include "model/sql/text/parser.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#define DATE_LEN 10 /* YYYY-MM-DD */
#define TIME_LEN 8  /* HH:MM:SS */

#define DEFAULT_REFUSAL                                                                            \
    "DEFAULT must be a constant, CURRENT_TIMESTAMP, CURRENT_DATE, CURRENT_TIME, "                  \
    "(ringlet_timeuuid()) or (ringlet_uuid()); compute other values in the INSERT, or use an "     \
    "ordinary table"

/* Converts text to a serialized scalar in `out`. Returns false if it is not a value of the type. */
static bool convert_text(enum model_type_kind kind, struct base_slice text, struct base_buf *out)
{
    const struct model_sql_value sql = {.kind = MODEL_SQL_TEXT, .bytes = text};
    return model_value_from_sql(model_type_scalar(kind), &sql, out, NULL) == BASE_OK;
}

/* Parses a numeric literal. `scratch` must be empty. */
static bool parse_number(struct sqli_parser *p, struct base_buf *scratch,
                         struct model_sql_value *out)
{
    const struct base_slice text = sqli_parser_unquote(p, sqli_parser_take_number(p), true);
    const char *digits = (const char *)text.data + strspn((const char *)text.data, "+-");
    if (!isdigit((uint8_t)digits[0]) && digits[0] != '.')
        return false;

    if (strncmp(digits, "0x", 2) == 0) {
        char *end;
        *out = (struct model_sql_value){.kind = MODEL_SQL_INTEGER,
                                        .integer =
                                            (int64_t)strtoull((const char *)text.data, &end, 16)};
        return *end == 0 && strlen(digits) <= 18;
    }

    const enum model_type_kind kind =
        !strpbrk(digits, ".e") && convert_text(MODEL_TYPE_BIGINT, text, scratch)
            ? MODEL_TYPE_BIGINT
            : MODEL_TYPE_DOUBLE;
    return (kind == MODEL_TYPE_BIGINT || convert_text(kind, text, scratch)) &&
           model_value_to_sql(model_type_scalar(kind), base_buf_view(scratch), out, scratch,
                              NULL) == BASE_OK;
}

bool sqli_parse_constant(struct sqli_parser *p, struct model_sql_value *out)
{
    struct base_buf bytes = sqli_make_buffer(p->arena);
    struct base_buf hex = sqli_make_buffer(p->arena);

    if (sqli_parser_accept(p, "null")) {
        *out = (struct model_sql_value){.kind = MODEL_SQL_NULL};
    } else if (sqli_parser_is_at(p, "true") || sqli_parser_is_at(p, "false")) {
        *out = (struct model_sql_value){.kind = MODEL_SQL_INTEGER,
                                        .integer = sql_token_is(sqli_parser_take(p), "true")};
    } else if (sql_is_quoted(p->token)) {
        *out = (struct model_sql_value){
            .kind = MODEL_SQL_TEXT, .bytes = sqli_parser_unquote(p, sqli_parser_take(p), false)};
    } else if (sql_is_quoted(sqli_parser_peek(p, 1)) && sqli_parser_accept(p, "x")) {
        const struct base_slice digits = sqli_parser_unquote(p, sqli_parser_take(p), false);
        SQLI_PARSER_PRINT(p, &hex, "0x%.*s", BASE_SLICE_ARG(digits));
        if (!convert_text(MODEL_TYPE_BLOB, base_buf_view(&hex), &bytes))
            return false;
        *out = (struct model_sql_value){.kind = MODEL_SQL_BLOB, .bytes = base_buf_view(&bytes)};
    } else {
        return parse_number(p, &bytes, out);
    }
    return true;
}

/* Fails unless the column's default is a value of `type`. */
static void check_default(struct sqli_parser *p, const struct sql_declared_column *column,
                          const struct model_type *type)
{
    struct sql_current_time now = {0};
    struct model_sql_value value;
    struct base_err err = {0};
    struct base_buf bytes = sqli_make_buffer(p->arena);

    /* The sample time is not midnight, which a date would accept as CURRENT_TIMESTAMP. */
    struct sql_default sample = column->default_value;
    snprintf(sample.uuid, sizeof sample.uuid, "00000000-0000-%d000-8000-000000000000",
             sample.kind == SQL_DEFAULT_UUID ? 4 : 1);
    sql_default_evaluate(&sample, 1, &now, &value);

    const int rc = model_value_from_sql(type, &value, &bytes, &err);
    if (rc != BASE_OK)
        sqli_parser_fail(p, rc, "column %.*s: invalid DEFAULT: %s",
                         BASE_SLICE_ARG(column->written_name), base_err_message(&err, rc));
}

/* Parses a constant, the current time or a new UUID, in any number of parentheses. Returns false if
 * the text is anything else. */
static bool parse_simple_default(struct sqli_parser *p, struct sql_default *clause)
{
    static const char *const spellings[][2] = {
        [SQL_DEFAULT_CURRENT_TIMESTAMP] = {"current_timestamp", "datetime('now')"},
        [SQL_DEFAULT_CURRENT_DATE] = {"current_date", "date('now')"},
        [SQL_DEFAULT_CURRENT_TIME] = {"current_time", "time('now')"},
        [SQL_DEFAULT_UUID] = {"ringlet_uuid()", "\"ringlet_uuid\"()"},
        [SQL_DEFAULT_TIMEUUID] = {"ringlet_timeuuid()", "\"ringlet_timeuuid\"()"},
    };
    size_t depth = 0;
    while (sqli_parser_accept(p, "("))
        depth++;

    *clause = (struct sql_default){.kind = SQL_DEFAULT_TIMEUUID};
    while (spellings[clause->kind][0] && !sqli_parser_accept(p, spellings[clause->kind][0]) &&
           !sqli_parser_accept(p, spellings[clause->kind][1]))
        clause->kind--;

    bool is_valid =
        clause->kind != SQL_DEFAULT_CONSTANT || sqli_parse_constant(p, &clause->constant);
    if (clause->kind == SQL_DEFAULT_CONSTANT && clause->constant.kind == MODEL_SQL_NULL)
        clause->kind = SQL_DEFAULT_NONE;

    while (is_valid && depth-- > 0)
        is_valid = sqli_parser_accept(p, ")");
    return is_valid;
}

void sqli_parse_default(struct sqli_parser *p, struct sql_declared_column *column,
                        const struct model_type *type)
{
    struct sqli_parser ahead = *p;
    if (parse_simple_default(&ahead, &column->default_value)) {
        *p = ahead;
        if (type && column->default_value.kind != SQL_DEFAULT_NONE)
            check_default(p, column, type);
    } else if (sqli_parser_is_at(p, "(")) {
        sqli_parser_take_expression(p);
        column->default_value = (struct sql_default){.kind = SQL_DEFAULT_EXPRESSION};
        p->out->generator_error = DEFAULT_REFUSAL;
    } else {
        sqli_parser_fail(p, BASE_E_INVALID, "column %.*s: " DEFAULT_REFUSAL,
                         BASE_SLICE_ARG(column->written_name));
    }
}

static void format_time(int64_t now_s, struct sql_current_time *now)
{
    uint8_t bytes[8], text[40] = {0};
    struct base_buf out = {.data = text, .cap = sizeof text, .len_max = sizeof text};
    base_put_be64(bytes, (uint64_t)now_s * 1000);
    const int rc = model_value_to_text(model_type_scalar(MODEL_TYPE_TIMESTAMP),
                                       base_slice(bytes, sizeof bytes), &out, NULL);
    BASE_ASSERT(rc == BASE_OK);
    memcpy(now->text, text, DATE_LEN + 1 + TIME_LEN);
    now->text[DATE_LEN] = ' ';
}

void sql_default_evaluate(const struct sql_default *clause, int64_t now_s,
                          struct sql_current_time *now, struct model_sql_value *out)
{
    if (clause->kind == SQL_DEFAULT_NONE || clause->kind == SQL_DEFAULT_CONSTANT ||
        clause->kind == SQL_DEFAULT_EXPRESSION) {
        *out = clause->constant;
        return;
    }
    if (clause->kind == SQL_DEFAULT_UUID || clause->kind == SQL_DEFAULT_TIMEUUID) {
        *out =
            (struct model_sql_value){.kind = MODEL_SQL_TEXT, .bytes = base_slice_str(clause->uuid)};
        return;
    }

    if (!now->text[0])
        format_time(now_s, now);
    *out = (struct model_sql_value){.kind = MODEL_SQL_TEXT, .bytes = base_slice_str(now->text)};
    if (clause->kind == SQL_DEFAULT_CURRENT_DATE)
        out->bytes.len = DATE_LEN;
    else if (clause->kind == SQL_DEFAULT_CURRENT_TIME)
        out->bytes = base_slice(now->text + DATE_LEN + 1, TIME_LEN);
}
