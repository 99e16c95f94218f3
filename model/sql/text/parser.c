/* The definition parser's operations on tokens (parser.h). */
#include "model/sql/text/parser.h"

#include <stdarg.h>
#include <stdio.h>

/* Tests whether `token` begins one of CQL's comments that start with two slashes. If so, advances
 * `text` to the end of the line and sets *comment to the text after the slashes. */
static bool take_comment(struct base_slice token, struct base_slice *text,
                         struct base_slice *comment)
{
    if (!sql_token_is(token, "/") || !text->len || text->data[0] != '/')
        return false;

    const uint8_t *newline = memchr(text->data, '\n', text->len);
    const size_t len = newline ? (size_t)(newline - text->data) : text->len;
    *comment = base_slice(text->data + 1, len - 1);
    *text = base_slice(text->data + len, text->len - len);
    return true;
}

/* Works like sql_next_token(), but also skips CQL's comments. */
static struct base_slice next_token(struct base_slice *text)
{
    struct base_slice token = sql_next_token(text), comment;
    while (take_comment(token, text, &comment))
        token = sql_next_token(text);
    return token;
}

/* SQLite does not know CQL's comments, and removes the line breaks next to a comma. A comment then
 * extends over the following arguments, up to the end of the text or of the next comment. */
static void check_comments(struct sqli_parser *p, struct base_slice text)
{
    for (struct base_slice token, comment; (token = sql_next_token(&text)).len;) {
        const uint8_t *comma =
            take_comment(token, &text, &comment) ? memchr(comment.data, ',', comment.len) : NULL;
        if (comma && (!text.len || memmem(comma, (size_t)(text.data - comma), "//", 2)))
            sqli_parser_note_ignored(p, "SQLite removes the line breaks next to a comma, so a // "
                                        "comment may hide a part of the definition; begin "
                                        "comments with -- instead");
    }
}

void sqli_parser_init(struct sqli_parser *p, struct base_arena *arena, struct base_slice text,
                      struct sql_definition *out, struct base_err *err)
{
    *p = (struct sqli_parser){.arena = arena, .err = err, .rest = text, .out = out};
    base_buf_init_in_arena(&p->columns, arena, SQLI_TEXT_MAX);
    base_buf_init_in_arena(&p->options, arena, SQLI_TEXT_MAX);
    base_buf_init_in_arena(&p->option_names, arena, SQLI_TEXT_MAX);
    p->token = next_token(&p->rest);
    check_comments(p, text);
}

void sqli_parser_fail(struct sqli_parser *p, int code, const char *format, ...)
{
    char text[BASE_ERR_TEXT_SIZE];
    va_list arguments;
    if (p->rc != BASE_OK)
        return;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    p->rc = base_err_set(p->err, code, "%s", text);
    p->token.len = p->rest.len = 0;
}

void sqli_parser_fail_syntax(struct sqli_parser *p, const char *expected)
{
    const struct base_slice found = p->token.len ? p->token : BASE_SLICE_LIT("its end");
    sqli_parser_fail(p, BASE_E_SYNTAX, "syntax error in the definition at %.*s: expected %s",
                     BASE_SLICE_ARG(found), expected);
}

void sqli_parser_note_ignored(struct sqli_parser *p, const char *format, ...)
{
    char text[BASE_ERR_TEXT_SIZE];
    va_list arguments;
    if (p->out->ignored_text_error)
        return;

    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    p->out->ignored_text_error = base_arena_strdup(p->arena, base_slice_str(text));
    sqli_parser_check(p, p->out->ignored_text_error ? BASE_OK : BASE_E_NOMEM);
}

bool sqli_parser_check(struct sqli_parser *p, int rc)
{
    if (rc != BASE_OK)
        sqli_parser_fail(p, rc, "cannot parse the definition: %s", base_err_describe(rc));
    return p->rc == BASE_OK;
}

struct base_slice sqli_parser_take(struct sqli_parser *p)
{
    const struct base_slice token = p->token;
    p->token = next_token(&p->rest);
    return token;
}

struct base_slice sqli_parser_peek(const struct sqli_parser *p, int distance)
{
    struct base_slice token = p->token, rest = p->rest;
    while (distance-- > 0)
        token = next_token(&rest);
    return token;
}

bool sqli_parser_is_at(const struct sqli_parser *p, const char *phrase)
{
    struct base_slice words = base_slice_str(phrase), token = p->token, rest = p->rest;
    for (; words.len; token = next_token(&rest))
        if (!base_slice_equal_nocase(token, sql_next_token(&words)))
            return false;
    return true;
}

bool sqli_parser_accept(struct sqli_parser *p, const char *phrase)
{
    if (!sqli_parser_is_at(p, phrase))
        return false;
    for (struct base_slice words = base_slice_str(phrase); sql_next_token(&words).len;)
        sqli_parser_take(p);
    return true;
}

void sqli_parser_expect(struct sqli_parser *p, const char *phrase)
{
    if (!sqli_parser_accept(p, phrase))
        sqli_parser_fail_syntax(p, phrase);
}

bool sqli_parser_is_at_end(const struct sqli_parser *p)
{
    return p->token.len == 0 || sql_token_is(p->token, ",");
}

struct base_slice sqli_parser_take_number(struct sqli_parser *p)
{
    struct base_slice text = base_slice(p->token.data, 0);
    while (p->token.len && p->token.data == text.data + text.len &&
           (sql_is_word_byte(p->token.data[0]) || strchr("+-.", p->token.data[0])))
        text.len += sqli_parser_take(p).len;
    return text;
}

void sqli_parser_put_tokens(struct sqli_parser *p, struct sqli_parser start, struct base_buf *out)
{
    const uint8_t *end = start.token.data;
    while (p->rc == BASE_OK && start.token.len && start.token.data != p->token.data) {
        const struct base_slice token = sqli_parser_take(&start);
        SQLI_PARSER_PRINT(p, out, "%s%.*s", token.data == end ? "" : " ", BASE_SLICE_ARG(token));
        end = token.data + token.len;
    }
}

struct base_slice sqli_parser_take_expression(struct sqli_parser *p)
{
    const struct sqli_parser start = *p;
    sqli_parser_expect(p, "(");
    for (int depth = 0; p->token.len && (depth || !sqli_parser_is_at(p, ")"));) {
        const struct base_slice token = sqli_parser_take(p);
        depth += sql_token_is(token, "(") - sql_token_is(token, ")");
    }
    sqli_parser_expect(p, ")");

    struct base_buf text = sqli_make_buffer(p->arena);
    sqli_parser_put_tokens(p, start, &text);
    return base_buf_view(&text);
}

struct base_slice sqli_parser_unquote(struct sqli_parser *p, struct base_slice token, bool fold)
{
    const bool quoted = sql_is_quoted(token);
    uint8_t *text = base_arena_alloc(p->arena, token.len + 1);
    size_t len = 0;
    if (!text) {
        sqli_parser_check(p, BASE_E_NOMEM);
        return BASE_SLICE_LIT("");
    }
    for (size_t i = quoted; i < token.len - quoted; i++) {
        const uint8_t c = token.data[i];
        text[len++] = fold && !quoted ? base_to_lower(c) : c;
        i += quoted && c == token.data[0] && c != '[';
    }
    text[len] = 0;
    return base_slice(text, len);
}
