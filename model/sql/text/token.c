/* Tokenizer for SQL and CQL text (token.h). An unterminated quote or comment ends with the text. */
#include "model/sql/text/token.h"

#include <ctype.h>

bool sql_is_word_byte(uint8_t c)
{
    return base_is_alphanumeric(c) || c == '_' || c >= 0x80;
}

static const uint8_t *skip_space_and_comments(const uint8_t *p, const uint8_t *end)
{
    while (p < end) {
        if (base_is_blank(*p)) {
            p++;
        } else if (*p == 0xef && end - p >= 3 && p[1] == 0xbb && p[2] == 0xbf) {
            p += 3; /* SQLite takes a byte order mark for a space */
        } else if (end - p >= 2 && p[0] == '-' && p[1] == '-') {
            while (p < end && *p != '\n')
                p++;
        } else if (end - p >= 2 && p[0] == '/' && p[1] == '*') {
            const uint8_t *close = memmem(p + 2, (size_t)(end - p - 2), "*/", 2);
            p = close ? close + 2 : end;
        } else {
            break;
        }
    }
    return p;
}

static const uint8_t *skip_token(const uint8_t *p, const uint8_t *end)
{
    if (*p == '\'' || *p == '"' || *p == '`' || *p == '[') {
        const uint8_t quote = *p == '[' ? ']' : *p;
        for (p++; p < end && (*p != quote || (p + 1 < end && p[1] == quote));)
            p += *p == quote ? 2 : 1;
        return p < end ? p + 1 : end;
    }
    if (!sql_is_word_byte(*p))
        return p + 1;
    while (p < end && sql_is_word_byte(*p))
        p++;
    return p;
}

struct base_slice sql_next_token(struct base_slice *text)
{
    if (text->len == 0)
        return *text;
    const uint8_t *end = text->data + text->len;
    const uint8_t *from = skip_space_and_comments(text->data, end);
    const uint8_t *to = from < end ? skip_token(from, end) : end;
    *text = base_slice(to, (size_t)(end - to));
    return base_slice(from, (size_t)(to - from));
}

bool sql_is_quoted(struct base_slice token)
{
    return token.len >= 2 && strchr("'\"`[", token.data[0]);
}

bool sql_is_name(struct base_slice token)
{
    return sql_is_quoted(token) ||
           (token.len && sql_is_word_byte(token.data[0]) && !isdigit(token.data[0]));
}

struct base_slice sql_strip_quotes(struct base_slice token)
{
    const bool is_quoted = token.len >= 2 && !sql_is_word_byte(token.data[0]);
    return is_quoted ? base_slice(token.data + 1, token.len - 2) : token;
}

bool sql_is_one_of(struct base_slice token, const char *words)
{
    for (const char *end; *words; words = end + (*end != 0)) {
        end = strchrnul(words, ' ');
        if (base_slice_equal_nocase(token, base_slice(words, (size_t)(end - words))))
            return true;
    }
    return false;
}

bool sql_may_be_name(struct base_slice token, struct base_slice name)
{
    const struct base_slice bare = sql_strip_quotes(token);
    if (bare.len == token.len || token.data[0] == '[')
        return base_slice_equal_nocase(bare, name);

    /* Within quotes, a quote is written twice. */
    size_t at = 0, i = 0;
    for (; at < bare.len && i < name.len; at += bare.data[at] == token.data[0] ? 2 : 1, i++)
        if (!base_slice_equal_nocase(base_slice(bare.data + at, 1), base_slice(name.data + i, 1)))
            return false;
    return at == bare.len && i == name.len;
}

bool sql_skip_past(struct base_slice *text, const char *word)
{
    while (text->len)
        if (sql_token_is(sql_next_token(text), word))
            return true;
    return false;
}

bool sql_skip_parenthesized(struct base_slice *text)
{
    bool has_collate = false;
    for (int depth = 1; depth > 0 && text->len;) {
        const struct base_slice token = sql_next_token(text);
        depth += sql_token_is(token, "(") - sql_token_is(token, ")");
        has_collate |= sql_token_is(token, "collate");
    }
    return has_collate;
}
