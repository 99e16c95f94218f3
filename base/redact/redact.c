/* Redaction of secrets (redact.h). Cassandra's counterpart is PasswordObfuscator.
 *
 * The lexer here knows only words and single characters. Unlike CQL's, it does not skip strings and
 * comments: one missing quote turns strings into keywords and keywords into strings, SQL carries
 * CQL inside a string, and a statement that is commented out still contains its password.
 *
 * server/dashboard/page/console.js has a coarser form of these rules for the browser. */
#include "base/redact/redact.h"

#include <stdio.h>

#include "base/arena.h"
#include "base/err.h"

enum { HASH_PREFIX_LEN = sizeof "$2a$10$" - 1 };

struct lexer {
    struct base_slice text;
    size_t start, end; /* the current token; start == text.len after the last one */
};

/* Multi-byte characters belong to words, so that no offset falls inside one. */
static bool is_word_byte(uint8_t c)
{
    return base_is_letter(c) || base_is_digit(c) || c == '_' || c >= 0x80;
}

static void next_token(struct lexer *lexer)
{
    const struct base_slice text = lexer->text;
    size_t at = lexer->end;
    while (at < text.len && base_is_blank(text.data[at]))
        at++;
    lexer->start = at;
    while (at < text.len && is_word_byte(text.data[at]))
        at++;
    lexer->end = at == lexer->start && at < text.len ? at + 1 : at;
}

static bool at_end(const struct lexer *lexer)
{
    return lexer->start == lexer->text.len;
}

/* Returns whether the current token is one of the space-separated `words`, in any case. */
static bool token_is(const struct lexer *lexer, const char *words)
{
    if (at_end(lexer))
        return false;
    const struct base_slice token =
        base_slice(lexer->text.data + lexer->start, lexer->end - lexer->start);
    for (size_t len; *words; words += len + (words[len] == ' ')) {
        len = strcspn(words, " ");
        if (base_slice_equal_nocase(token, base_slice(words, len)))
            return true;
    }
    return false;
}

/* Returns whether the current token is the lower-case `word`, except that one letter may be
 * missing, added or wrong, or two neighbours may be swapped. */
static bool token_resembles(const struct lexer *lexer, const char *word)
{
    size_t start = lexer->start, end = lexer->end, len = strlen(word);
    const uint8_t *text = lexer->text.data;
    for (; start < end && len && (text[start] | 0x20) == *word; len--)
        start++, word++;
    while (start < end && len && (text[end - 1] | 0x20) == word[len - 1])
        end--, len--;
    if (end - start == 2 && len == 2)
        return (text[start] | 0x20) == word[1] && (text[start + 1] | 0x20) == word[0];
    return end - start <= 1 && len <= 1;
}

/* Moves past a role name: a word, or quoted words that are joined by '-', '.' or '@'. Returns
 * false, without moving, if the current token begins neither. */
static bool skip_name(struct lexer *lexer)
{
    const struct base_slice text = lexer->text;
    if (token_is(lexer, "' \"")) {
        size_t at = lexer->end;
        while (at < text.len && (is_word_byte(text.data[at]) || memchr("-.@", text.data[at], 3)))
            at++;
        if (at == text.len || text.data[at] != text.data[lexer->start])
            return false;
        lexer->end = at + 1;
    } else if (at_end(lexer) || !is_word_byte(text.data[lexer->start])) {
        return false;
    }
    next_token(lexer);
    return true;
}

/* Moves from ROLE or USER past everything that is known to be harmless. Returns true if that is the
 * whole statement; otherwise a secret may begin at the current token. */
static bool skip_role_definition(struct lexer *lexer)
{
    do
        next_token(lexer);
    while (token_is(lexer, "if not exists"));
    if (!skip_name(lexer))
        return false;
    while (token_is(lexer, "with and = true false login superuser nosuperuser hashed access to "
                           "from all datacenters cidrs"))
        next_token(lexer);
    if (!token_is(lexer, "password"))
        return token_is(lexer, ";");
    next_token(lexer);
    return false;
}

/* Returns whether `text` has the prefix of a bcrypt hash, such as $2a$10$, at offset `at`. */
static bool is_hash_at(struct base_slice text, size_t at)
{
    if (text.len - at < HASH_PREFIX_LEN)
        return false;
    const uint8_t *p = text.data + at;
    return p[0] == '$' && p[1] == '2' && base_is_letter(p[2]) && p[3] == '$' &&
           base_is_digit(p[4]) && base_is_digit(p[5]) && p[6] == '$';
}

/* Returns the offset of the password in scheme://user:password@host, or the length of `text` if
 * there is none. */
static size_t find_url_password(struct base_slice text)
{
    bool in_url = false;
    size_t password = 0;
    for (size_t at = 0; at < text.len; at++) {
        const uint8_t c = text.data[at];
        if (base_is_blank(c) || c == '\'') {
            in_url = false;
            password = 0;
        } else if (c == '@' && password) {
            return password;
        } else if (c == ':' && !in_url) {
            in_url = text.len - at >= 3 && memcmp(text.data + at, "://", 3) == 0;
        } else if (c == ':' && !password) {
            password = at + 1;
        }
    }
    return text.len;
}

size_t base_find_secret(struct base_slice statement)
{
    struct lexer lexer = {.text = base_slice(statement.data, find_url_password(statement))};
    bool password_named = false;

    next_token(&lexer);
    if (token_resembles(&lexer, "login")) {
        next_token(&lexer);
        if (skip_name(&lexer) && !token_is(&lexer, ";"))
            return lexer.start;
    }

    for (struct lexer previous = {0}; !at_end(&lexer); previous = lexer, next_token(&lexer)) {
        if (is_hash_at(lexer.text, lexer.start))
            break;
        if (password_named &&
            (token_is(&lexer, "' \" $") || (token_is(&previous, "=") && !token_is(&lexer, "? :"))))
            break;

        if (token_is(&previous, "create alter") && token_is(&lexer, "role user") &&
            !skip_role_definition(&lexer))
            break;
        if (token_is(&previous, "identified") && token_is(&lexer, "by with via")) {
            next_token(&lexer);
            break;
        }

        if (token_is(&lexer, "password salted_hash")) {
            password_named = true;
            if (token_is(&previous, "with hashed")) {
                next_token(&lexer);
                break;
            }
        }
    }
    return lexer.start;
}

char *base_redact_statement(struct base_arena *arena, struct base_slice statement)
{
    const size_t len = base_find_secret(statement);
    char *copy = base_arena_alloc(arena, len + sizeof BASE_REDACTED);
    if (!copy)
        return NULL;
    if (len)
        memcpy(copy, statement.data, len);
    strcpy(copy + len, len < statement.len ? BASE_REDACTED : "");
    return copy;
}

void base_redact_error(struct base_err *err, struct base_slice statement)
{
    /* Parsers put the input in quotes or parentheses, or after a colon and a space. */
    const char *text = base_err_text(err), *colon = strstr(text, ": ");
    size_t len = strcspn(text, "'\"(");
    if (colon && (size_t)(colon - text) < len)
        len = (size_t)(colon - text) + 2;
    if (text[len] && base_has_secret(statement))
        base_err_set(err, base_err_code(err),
                     "%.*s%s (not shown, because the statement may contain a password)", (int)len,
                     text, BASE_REDACTED);
}

const char *base_redact_url(const char *url, char *out, size_t size)
{
    const char *scheme_end = strstr(url, "://");
    const char *host = scheme_end ? strrchr(scheme_end, '@') : NULL;
    if (host)
        snprintf(out, size, "%.*s://" BASE_REDACTED "%s", (int)(scheme_end - url), url, host);
    else
        snprintf(out, size, "%s", url);
    return out;
}
