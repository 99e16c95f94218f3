/* Tokenizer and statement splitter for the shell's input (statement.h).
 *
 * 1. A semicolon inside quotes, a comment or $$...$$ does not end a statement.
 * 2. Every byte belongs to a token, whitespace or a comment. A byte that CQL does not recognize
 *    becomes a one-byte symbol, and the server reports the error. */
#include "cli/text/statement.h"

#include <ctype.h>

static bool is_word_byte(uint8_t c)
{
    return isalnum(c) || c == '_' || c >= 0x80;
}

/* Returns the offset just past the closing quote, or SIZE_MAX if there is none. `s` starts with an
 * opening quote of `len` bytes. A doubled one-byte quote is an escape and does not close it. */
static size_t quoted_end(struct base_slice s, size_t len)
{
    for (size_t i = len; i + len <= s.len; i++) {
        if (memcmp(s.data + i, s.data, len) != 0)
            continue;
        if (len == 1 && i + 1 < s.len && s.data[i + 1] == s.data[0]) {
            i++;
            continue;
        }
        return i + len;
    }
    return SIZE_MAX;
}

/* Returns the length of the comment at the start of `s`, 0 if there is none, or SIZE_MAX if it is
 * unterminated. */
static size_t comment_length(struct base_slice s)
{
    if (s.len < 2)
        return 0;
    if ((s.data[0] == '-' && s.data[1] == '-') || (s.data[0] == '/' && s.data[1] == '/')) {
        const uint8_t *newline = memchr(s.data, '\n', s.len);
        return newline ? (size_t)(newline - s.data) : s.len;
    }
    if (s.data[0] != '/' || s.data[1] != '*')
        return 0;
    for (size_t i = 2; i + 1 < s.len; i++)
        if (s.data[i] == '*' && s.data[i + 1] == '/')
            return i + 2;
    return SIZE_MAX;
}

/* Returns the length of the numeric token at the start of `s`. */
static size_t number_end(struct base_slice s)
{
    size_t i = s.data[0] == '-' ? 1 : 0;
    while (i < s.len && (is_word_byte(s.data[i]) ||
                         (s.data[i] == '.' && i + 1 < s.len && isdigit(s.data[i + 1])) ||
                         ((s.data[i] == '+' || s.data[i] == '-') && i > 0 &&
                          (s.data[i - 1] | 32) == 'e' && s.data[0] != '0')))
        i++; /* also matches the start of a UUID such as 123e4567-e89b-..., which is harmless */
    return i;
}

/* Removes the first `len` bytes from `rest` and returns them as a token. */
static struct cli_token cut_token(struct base_slice *rest, enum cli_token_kind kind, size_t len)
{
    struct cli_token token = {kind, {rest->data, len}};
    rest->data += len;
    rest->len -= len;
    return token;
}

struct cli_token cli_token_next(struct base_slice *rest)
{
    for (;;) {
        while (rest->len && isspace(rest->data[0]))
            cut_token(rest, CLI_TOKEN_SYMBOL, 1);
        size_t len = comment_length(*rest);
        if (len == 0)
            break;
        if (len == SIZE_MAX)
            return cut_token(rest, CLI_TOKEN_UNTERMINATED, rest->len);
        cut_token(rest, CLI_TOKEN_SYMBOL, len);
    }

    if (rest->len == 0)
        return (struct cli_token){CLI_TOKEN_END, {rest->data, 0}};

    uint8_t c = rest->data[0];
    bool dollars = c == '$' && rest->len > 1 && rest->data[1] == '$';
    if (c == '\'' || c == '"' || dollars) {
        size_t end = quoted_end(*rest, dollars ? 2 : 1);
        if (end == SIZE_MAX)
            return cut_token(rest, CLI_TOKEN_UNTERMINATED, rest->len);
        return cut_token(rest, c == '"' ? CLI_TOKEN_QUOTED_NAME : CLI_TOKEN_STRING, end);
    }

    if (isdigit(c) || (c == '-' && rest->len > 1 && isdigit(rest->data[1])))
        return cut_token(rest, CLI_TOKEN_NUMBER, number_end(*rest));

    if (is_word_byte(c)) {
        size_t len = 1;
        while (len < rest->len && is_word_byte(rest->data[len]))
            len++;
        return cut_token(rest, CLI_TOKEN_WORD, len);
    }
    return cut_token(rest, CLI_TOKEN_SYMBOL, 1);
}

bool cli_token_is(const struct cli_token *token, const char *word)
{
    return (token->kind == CLI_TOKEN_WORD || token->kind == CLI_TOKEN_SYMBOL) &&
           base_slice_equal_nocase(token->text, base_slice_str(word));
}

int cli_token_unquote(const struct cli_token *token, struct base_buf *out)
{
    struct base_slice s = token->text;
    if (token->kind == CLI_TOKEN_STRING && s.len >= 4 && s.data[0] == '$') {
        base_buf_add(out, s.data + 2, s.len - 4);
    } else if (token->kind == CLI_TOKEN_STRING || token->kind == CLI_TOKEN_QUOTED_NAME) {
        for (size_t i = 1; i + 1 < s.len; i++) {
            base_buf_add_u8(out, s.data[i]);
            i += s.data[i] == s.data[0]; /* skip the second of a doubled quote */
        }
    } else {
        base_buf_add_slice(out, s);
    }
    base_buf_add_u8(out, 0);
    BASE_TRY(base_buf_end(out));
    out->len--;
    return BASE_OK;
}

int cli_token_identifier(const struct cli_token *token, struct base_buf *out)
{
    size_t at = out->len;
    BASE_TRY(cli_token_unquote(token, out));
    for (size_t i = at; token->kind == CLI_TOKEN_WORD && i < out->len; i++)
        out->data[i] = (uint8_t)tolower(out->data[i]);
    return BASE_OK;
}

const char *cli_token_copy_name(const struct cli_token *token, struct base_arena *arena)
{
    struct base_buf text;
    const bool is_name = token->kind == CLI_TOKEN_WORD || token->kind == CLI_TOKEN_QUOTED_NAME;
    base_buf_init_in_arena(&text, arena, 65536);
    return is_name && cli_token_identifier(token, &text) == BASE_OK ? (char *)text.data : NULL;
}

bool cli_statement_is_shell_command(struct base_slice word)
{
    static const char *const words[] = {"capture",  "clear",   "cls",    "consistency", "desc",
                                        "describe", "exit",    "expand", "help",        "history",
                                        "login",    "paging",  "quit",   "serial",      "show",
                                        "source",   "tracing", "?"};
    for (size_t i = 0; i < BASE_COUNT(words); i++)
        if (base_slice_equal_nocase(word, base_slice_str(words[i])))
            return true;
    return false;
}

/* Returns true if [a, b), the gap between two tokens, contains a newline. */
static bool has_newline_between(const uint8_t *a, const uint8_t *b)
{
    return memchr(a, '\n', (size_t)(b - a)) != NULL;
}

enum cli_statement_step cli_statement_next(struct base_slice *rest, struct base_slice *statement)
{
    struct base_slice at = *rest;
    struct cli_token first = cli_token_next(&at), token = first, previous = first;
    while (cli_token_is(&first, ";")) { /* skip empty statements */
        *rest = at;
        first = token = previous = cli_token_next(&at);
    }

    if (first.kind == CLI_TOKEN_END) {
        *rest = at;
        return CLI_STATEMENT_NONE;
    }

    bool is_command = cli_statement_is_shell_command(first.text),
         is_batch = cli_token_is(&first, "begin"), is_batch_closed = false;
    for (;;) {
        struct base_slice here = at;
        if (token.kind == CLI_TOKEN_UNTERMINATED)
            return CLI_STATEMENT_INCOMPLETE;
        token = cli_token_next(&at);
        const uint8_t *end = previous.text.data + previous.text.len;
        *statement = base_slice(first.text.data, (size_t)(end - first.text.data));

        if (is_command && has_newline_between(end, token.text.data)) {
            *rest = here;
            return CLI_STATEMENT_READY;
        }
        if (token.kind == CLI_TOKEN_END)
            return CLI_STATEMENT_INCOMPLETE;

        if (is_batch &&
            ((cli_token_is(&previous, "apply") && cli_token_is(&token, "batch")) ||
             (cli_token_is(&previous, "commit") && cli_token_is(&token, "transaction"))))
            is_batch_closed = true;
        if (cli_token_is(&token, ";") && (!is_batch || is_batch_closed)) {
            *rest = at;
            return CLI_STATEMENT_READY;
        }
        previous = token;
    }
}
