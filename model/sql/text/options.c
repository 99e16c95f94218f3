/* Options of a definition, which have the form name=value. An option either configures the virtual
 * table or is translated to an option of the CQL table. */
#include "model/schema/table_options.h"
#include "model/sql/text/parser.h"

#include <ctype.h>

static bool parse_boolean(struct sqli_parser *p, struct base_slice name, struct base_slice value)
{
    static const char *const words[] = {"0", "1", "no", "yes", "false", "true", "off", "on"};
    for (size_t i = 0; i < BASE_COUNT(words); i++)
        if (sql_token_is(value, words[i]))
            return i % 2;
    sqli_parser_fail(p, BASE_E_INVALID, "option %.*s must be 1, 0, 'yes' or 'no'",
                     BASE_SLICE_ARG(name));
    return false;
}

/* Parses a number of seconds, or a duration such as "30d" or "1h30m". Returns -1 if the text is
 * malformed or the result exceeds INT32_MAX. Capital units are refused, because "6M" may be meant
 * as months. */
static int64_t parse_seconds(struct base_slice text)
{
    static const char units[] = "smhdw";
    static const int64_t unit_s[] = {1, 60, 3600, 86400, 7 * 86400};
    int64_t total_s = 0;
    size_t at = 0;
    do {
        const size_t from = at;
        int64_t count = 0;
        while (at < text.len && isdigit(text.data[at]) && count <= INT32_MAX)
            count = count * 10 + (text.data[at++] - '0');
        const char *unit = at < text.len ? strchr(units, text.data[at]) : from == 0 ? units : NULL;
        if (at == from || !unit)
            return -1;
        total_s += count * unit_s[unit - units];
    } while (++at < text.len && total_s <= INT32_MAX);
    return total_s <= INT32_MAX ? total_s : -1;
}

static void set_ttl(struct sqli_parser *p, struct base_slice value)
{
    const int64_t ttl_s = parse_seconds(value);
    if (ttl_s < 0)
        sqli_parser_fail(p, BASE_E_INVALID,
                         "option ttl must be a number of seconds or a duration such as '30d' (the "
                         "units are s, m, h, d and w), and at most 20 years");
    SQLI_PARSER_PRINT(p, &p->options, "%sdefault_time_to_live = %lld",
                      p->options.len ? " AND " : "", (long long)ttl_s);
}

/* Sets an option of the CQL table. CQL accepts a string for every option that is not a map. */
static void set_table_option(struct sqli_parser *p, struct base_slice name, struct base_slice value)
{
    const struct model_table_option *option = NULL;
    for (size_t i = 0; i < model_table_option_count; i++)
        if (sql_token_is(name, model_table_option_list[i].name))
            option = &model_table_option_list[i];

    if (!option) {
        sqli_parser_fail(p, BASE_E_INVALID,
                         "unknown option %.*s; valid options: keyspace, table, with, node, ttl, "
                         "allow_filtering, last_write_wins, short_names and the options of a "
                         "CQL table",
                         BASE_SLICE_ARG(name));
        return;
    }

    if (option->kind == MODEL_OPTION_MAP)
        sqli_parser_fail(p, BASE_E_INVALID, "option %s is a map; write with='%s = {…}'",
                         option->name, option->name);

    SQLI_PARSER_PRINT(p, &p->options, "%s%s = '", p->options.len ? " AND " : "", option->name);
    for (size_t i = 0; i < value.len; i++)
        SQLI_PARSER_PRINT(p, &p->options, "%s%c", value.data[i] == '\'' ? "'" : "", value.data[i]);
    SQLI_PARSER_PRINT(p, &p->options, "'");
}

/* Sets an option after which a stored definition may have ignored text. Returns false for any other
 * name. */
static bool set_original_option(struct sqli_parser *p, struct base_slice name,
                                struct base_slice value)
{
    if (sql_token_is(name, "keyspace")) {
        p->out->keyspace = value;
    } else if (sql_token_is(name, "table")) {
        p->out->table = value;
        p->out->names_table = true;
    } else if (sql_token_is(name, "with")) {
        p->with = value;
    } else if (sql_token_is(name, "short_names")) {
        p->out->long_names_only = !parse_boolean(p, name, value);
    } else if (sql_token_is(name, "node")) {
        p->out->node_spec = value;
        if (value.len == 0)
            sqli_parser_fail(p, BASE_E_INVALID,
                             "option node is empty; specify a directory or a cluster URL, "
                             "http://HOST:PORT[,HOST:PORT…]");
    } else {
        return false;
    }
    return true;
}

void sqli_note_option(struct sqli_parser *p, struct base_slice name)
{
    struct base_buf *names = &p->option_names;
    const size_t at = names->len;
    if (SQLI_PARSER_PRINT(p, names, " %s ", sqli_parser_unquote(p, name, true).data) &&
        memmem(names->data, at, names->data + at, names->len - at))
        sqli_parser_note_ignored(p, "the definition specifies %.*s more than once; remove one",
                                 BASE_SLICE_ARG(name));
}

void sqli_parse_option(struct sqli_parser *p)
{
    const struct base_slice name = sqli_parser_take(p);
    sqli_note_option(p, name);
    sqli_parser_expect(p, "=");

    const bool quoted = sql_is_quoted(p->token);
    const struct base_slice token = quoted ? sqli_parser_take(p) : sqli_parser_take_number(p);
    if (!quoted && (!token.len || !sqli_parser_is_at_end(p) || sql_token_is(name, "node")))
        sqli_parser_fail(p, BASE_E_INVALID, "option %.*s requires a quoted value",
                         BASE_SLICE_ARG(name));
    const struct base_slice value = sqli_parser_unquote(p, token, true);

    if (set_original_option(p, name, value)) {
        if (!value.len && !sql_token_is(name, "with"))
            sqli_parser_note_ignored(p, "option %.*s is empty; specify a name or omit the option",
                                     BASE_SLICE_ARG(name));
        if (!sqli_parser_is_at_end(p))
            sqli_parser_note_ignored(p, "syntax error in the definition at %.*s: expected a comma",
                                     BASE_SLICE_ARG(p->token));
        while (!sqli_parser_is_at_end(p))
            sqli_parser_take(p);
    } else if (sql_token_is(name, "allow_filtering")) {
        p->out->allows_filtering = parse_boolean(p, name, value);
    } else if (sql_token_is(name, "last_write_wins")) {
        p->out->last_write_wins = parse_boolean(p, name, value);
    } else if (sql_token_is(name, "ttl")) {
        set_ttl(p, value);
    } else {
        set_table_option(p, name, value);
    }
}
