/* Inspection of the names in a statement's text (names.h). */
#include "vtab/sqlite/names.h"

#include "model/sql/text/token.h"

bool vtabi_may_have_several_sources(struct base_slice text)
{
    bool in_from = false;
    (void)sql_next_token(&text);
    for (struct base_slice token; (token = sql_next_token(&text)).len;) {
        if (sql_token_is(token, "select") || sql_token_is(token, "join") ||
            (in_from && sql_token_is(token, ",")) ||
            (sql_token_is(token, "in") &&
             sql_is_name(sql_next_token(&(struct base_slice){text.data, text.len}))))
            return true;
        in_from = sql_token_is(token, "from") || (in_from && !sql_token_is(token, "where"));
    }
    return false;
}

bool vtabi_may_transform(struct base_slice text, struct base_slice column)
{
    uint64_t in_call =
        0; /* a bit for each open parenthesis or CASE, the lowest for the innermost */
    (void)sql_skip_past(&text, "set");
    for (struct base_slice token, last = {0}; (token = sql_next_token(&text)).len; last = token) {
        struct base_slice rest = text;
        const struct base_slice next = sql_next_token(&rest);
        if (sql_token_is(token, "(") && sql_is_one_of(next, "select with"))
            (void)sql_skip_parenthesized(&text);
        else if (sql_is_one_of(token, "( case"))
            in_call =
                in_call << 1 | (!sql_token_is(token, "(") ||
                                (sql_is_name(last) && !sql_is_one_of(last, "coalesce ifnull set")));
        else if (sql_is_one_of(token, ") end"))
            in_call >>= 1;
        else if (sql_token_is(token, "where") || (sql_token_is(token, "from") && !in_call))
            break;
        else if (token.data[0] != '\'' && sql_may_be_name(token, column) &&
                 !sql_token_is(last, ".") &&
                 (in_call || sql_is_one_of(last, "< >") || sql_is_one_of(next, "< >")))
            return true;
    }
    return false;
}

bool vtabi_may_discard_unmatched(struct base_slice text)
{
    for (struct base_slice token, last = {0}; (token = sql_next_token(&text)).len; last = token)
        if (sql_is_one_of(token, sql_token_is(last, "not") ? "in exists" : "delete except"))
            return true;
    return false;
}

bool vtabi_has_subscript(struct base_slice text, struct base_slice column)
{
    for (struct base_slice token, last = {0}; (token = sql_next_token(&text)).len; last = token) {
        if (token.data[0] != '[' || token.len < 3 || !sql_is_name(last))
            continue;

        const bool is_number = token.data[1] >= '0' && token.data[1] <= '9';
        if (token.data[1] == '\'' ? !sql_token_is(last, "as")
                                  : sql_may_be_name(last, column) &&
                                        (is_number || token.data == last.data + last.len))
            return true;
    }
    return false;
}

struct base_slice vtabi_next_database_of(struct vtabi_qualified_names *it, const char *table)
{
    for (struct base_slice token; (token = sql_next_token(&it->text)).len;) {
        const struct base_slice last = it->last;
        const bool is_source =
            sql_token_is(last, "in") || (it->in_from & 1 && sql_is_one_of(last, "from join , ("));
        it->last = token;

        if (sql_token_is(token, "("))
            it->in_from = it->in_from << 1 | (is_source && !sql_token_is(last, "in"));
        else if (sql_token_is(token, ")"))
            it->in_from >>= 1;
        else if (sql_token_is(token, "from") && !sql_token_is(last, "distinct"))
            it->in_from |= 1;
        else if (sql_is_one_of(token, "select values where group order window limit returning"))
            it->in_from &= ~UINT64_C(1);

        struct base_slice rest = it->text;
        if (is_source && sql_token_is(sql_next_token(&rest), ".") &&
            sql_may_be_name(sql_next_token(&rest), base_slice_str(table)))
            return sql_strip_quotes(token);
    }
    return (struct base_slice){0};
}
