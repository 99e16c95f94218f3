/* JSON pull parser. Instead of recursing, it tracks what may come next in `expect` and keeps one
 * bit per nesting level to distinguish objects from arrays.
 *
 * Invariant: between tokens, `next` points to whitespace or to the first byte of a token. */
#include "base/json.h"

#include <errno.h>
#include <stdlib.h>

#include "base/hex.h"

enum expect { VALUE, VALUE_OR_END, KEY, KEY_OR_END, COMMA_OR_END, DONE };

void base_json_begin(struct base_json_reader *r, struct base_slice json)
{
    *r = (struct base_json_reader){json.data, json.data, json.data + json.len, 0, 0, VALUE};
}

/* Reports a syntax error at the current position. `expected` describes what would be valid
 * there. */
static int syntax_error(const struct base_json_reader *r, const char *expected,
                        struct base_err *err)
{
    size_t at = (size_t)(r->next - r->start);
    if (r->next >= r->end)
        return base_err_set(err, BASE_E_SYNTAX, "unexpected end of JSON at byte %zu: expected %s",
                            at, expected);
    return base_err_set(err, BASE_E_SYNTAX, "invalid JSON at byte %zu: expected %s", at, expected);
}

static bool in_object(const struct base_json_reader *r)
{
    return r->depth > 0 && (r->in_object >> (r->depth - 1) & 1);
}

static void finish_value(struct base_json_reader *r)
{
    r->expect = r->depth ? COMMA_OR_END : DONE;
}

/* Enters an object or an array. Fails with LIMIT if the nesting is too deep. */
static int open_level(struct base_json_reader *r, bool object, struct base_err *err)
{
    if (r->depth == BASE_JSON_DEPTH_MAX)
        return base_err_set(err, BASE_E_LIMIT, "JSON is nested more than %d levels deep",
                            BASE_JSON_DEPTH_MAX);
    uint64_t bit = (uint64_t)1 << r->depth++;
    r->in_object = object ? r->in_object | bit : r->in_object & ~bit;
    r->expect = object ? KEY_OR_END : VALUE_OR_END;
    return BASE_OK;
}

static bool parse_hex4(const uint8_t *p, unsigned *out)
{
    *out = 0;
    for (int i = 0; i < 4; i++) {
        const int digit = base_hex_digit(p[i]);
        if (digit < 0)
            return false;
        *out = *out << 4 | (unsigned)digit;
    }
    return true;
}

static int scan_string(struct base_json_reader *r, enum base_json_kind kind,
                       struct base_json_token *token, struct base_err *err)
{
    const uint8_t *from = ++r->next;
    token->kind = kind;

    for (;; r->next++) {
        if (r->next >= r->end)
            return syntax_error(r, "a closing quote", err);
        if (*r->next == '"')
            break;
        if (*r->next < 0x20)
            return syntax_error(r, "an escape for a control character", err);
        if (*r->next != '\\')
            continue;

        unsigned code;
        token->escaped = true;
        if (++r->next >= r->end || !strchr("\"\\/bfnrtu", *r->next) || !*r->next)
            return syntax_error(r, "one of \"\\/bfnrtu after a backslash", err);
        if (*r->next == 'u') {
            if (r->end - r->next < 5 || !parse_hex4(r->next + 1, &code))
                return syntax_error(r, "four hexadecimal digits", err);
            r->next += 4;
        }
    }

    token->text = base_slice(from, (size_t)(r->next - from));
    if (!base_utf8_valid(token->text)) {
        r->next = from;
        return syntax_error(r, "valid UTF-8", err);
    }
    r->next++;
    return BASE_OK;
}

/* Skips decimal digits and returns their number. */
static size_t skip_digits(struct base_json_reader *r)
{
    const uint8_t *from = r->next;
    while (r->next < r->end && *r->next >= '0' && *r->next <= '9')
        r->next++;
    return (size_t)(r->next - from);
}

static int scan_number(struct base_json_reader *r, struct base_json_token *token,
                       struct base_err *err)
{
    const uint8_t *from = r->next;
    if (*r->next == '-')
        r->next++;
    if (r->next < r->end && *r->next == '0')
        r->next++;
    else if (!skip_digits(r))
        return syntax_error(r, "a digit", err);

    if (r->next < r->end && *r->next == '.') {
        r->next++;
        if (!skip_digits(r))
            return syntax_error(r, "a digit", err);
    }

    if (r->next < r->end && (*r->next | 32) == 'e') {
        r->next++;
        if (r->next < r->end && (*r->next == '+' || *r->next == '-'))
            r->next++;
        if (!skip_digits(r))
            return syntax_error(r, "a digit", err);
    }

    token->kind = BASE_JSON_NUMBER;
    token->text = base_slice(from, (size_t)(r->next - from));
    return BASE_OK;
}

/* Scans the literal `word` (true, false or null) as a token of `kind`. */
static int scan_literal(struct base_json_reader *r, const char *word, enum base_json_kind kind,
                        struct base_json_token *token, struct base_err *err)
{
    size_t len = strlen(word);
    if ((size_t)(r->end - r->next) < len || memcmp(r->next, word, len) != 0)
        return syntax_error(r, "a value", err);
    token->kind = kind;
    token->text = base_slice(r->next, len);
    r->next += len;
    return BASE_OK;
}

static int scan_value(struct base_json_reader *r, struct base_json_token *token,
                      struct base_err *err)
{
    const uint8_t c = r->next < r->end ? *r->next : 0;
    if (c == '{' || c == '[') {
        token->kind = c == '{' ? BASE_JSON_OBJECT : BASE_JSON_ARRAY;
        token->text = base_slice(r->next++, 1);
        return open_level(r, c == '{', err);
    }

    if (c == '"')
        BASE_TRY(scan_string(r, BASE_JSON_STRING, token, err));
    else if (c == '-' || (c >= '0' && c <= '9'))
        BASE_TRY(scan_number(r, token, err));
    else if (c == 't')
        BASE_TRY(scan_literal(r, "true", BASE_JSON_TRUE, token, err));
    else if (c == 'f')
        BASE_TRY(scan_literal(r, "false", BASE_JSON_FALSE, token, err));
    else /* this also reports any character that cannot start a value */
        BASE_TRY(scan_literal(r, "null", BASE_JSON_NULL, token, err));

    finish_value(r);
    return BASE_OK;
}

/* Scans a member name and the colon after it. */
static int scan_key(struct base_json_reader *r, struct base_json_token *token, struct base_err *err)
{
    if (r->next >= r->end || *r->next != '"')
        return syntax_error(r, "a quoted member name", err);
    BASE_TRY(scan_string(r, BASE_JSON_KEY, token, err));
    while (r->next < r->end && strchr(" \t\r\n", *r->next) && *r->next)
        r->next++;
    if (r->next >= r->end || *r->next != ':')
        return syntax_error(r, "':'", err);
    r->next++;
    r->expect = VALUE;
    return BASE_OK;
}

int base_json_next(struct base_json_reader *r, struct base_json_token *token, struct base_err *err)
{
    *token = (struct base_json_token){.kind = BASE_JSON_END};
    for (;;) {
        while (r->next < r->end &&
               (*r->next == ' ' || *r->next == '\t' || *r->next == '\r' || *r->next == '\n'))
            r->next++;

        int c = r->next < r->end ? *r->next : -1;
        bool closes = c == (in_object(r) ? '}' : ']');
        switch ((enum expect)r->expect) {
        case DONE:
            return c < 0 ? BASE_OK : syntax_error(r, "end of input", err);

        case COMMA_OR_END:
            if (c == ',') {
                r->next++;
                r->expect = in_object(r) ? KEY : VALUE;
                continue;
            }
            if (!closes)
                return syntax_error(r, in_object(r) ? "',' or '}'" : "',' or ']'", err);
            break;

        case KEY_OR_END:
        case VALUE_OR_END:
            if (!closes)
                return r->expect == KEY_OR_END ? scan_key(r, token, err)
                                               : scan_value(r, token, err);
            break;

        case KEY:
            return scan_key(r, token, err);
        case VALUE:
            return scan_value(r, token, err);
        }

        /* The character closes the innermost object or array. */
        token->kind = c == '}' ? BASE_JSON_OBJECT_END : BASE_JSON_ARRAY_END;
        token->text = base_slice(r->next++, 1);
        r->depth--;
        finish_value(r);
        return BASE_OK;
    }
}

int base_json_value(struct base_json_reader *r, const struct base_json_token *token,
                    struct base_slice *value, struct base_err *err)
{
    const uint8_t *from = token->text.data;
    *value = (struct base_slice){0};
    if (token->kind == BASE_JSON_STRING)
        from--; /* include the opening quote */
    if (token->kind == BASE_JSON_OBJECT || token->kind == BASE_JSON_ARRAY) {
        int until = r->depth - 1;
        while (r->depth > until) {
            struct base_json_token inner;
            BASE_TRY(base_json_next(r, &inner, err));
        }
    }
    *value = base_slice(from, (size_t)(r->next - from));
    return BASE_OK;
}

static int put_utf8(struct base_buf *out, unsigned c)
{
    static const uint8_t first_bits[] = {0x00, 0xc0, 0xe0, 0xf0};
    const int following = (c >= 0x80) + (c >= 0x800) + (c >= 0x10000);
    uint8_t bytes[4];
    for (int i = following; i > 0; i--, c >>= 6)
        bytes[i] = (uint8_t)(0x80 | (c & 63));
    bytes[0] = (uint8_t)(first_bits[following] | c);
    return base_buf_put(out, bytes, (size_t)following + 1);
}

/* Decodes the \u escape whose digits start at `p` and returns the position after it. Combines a
 * surrogate pair, and replaces a lone surrogate with U+FFFD. */
static const uint8_t *unescape_unicode(const uint8_t *p, const uint8_t *end, unsigned *code)
{
    unsigned low;
    if (!parse_hex4(p, code)) /* the token may not have been validated by the reader */
        *code = 0xfffd;
    p += 4;
    if (*code >= 0xd800 && *code < 0xdc00 && end - p >= 6 && p[0] == '\\' && p[1] == 'u' &&
        parse_hex4(p + 2, &low) && low >= 0xdc00 && low < 0xe000) {
        *code = 0x10000 + ((*code - 0xd800) << 10) + (low - 0xdc00);
        return p + 6;
    }
    if (*code >= 0xd800 && *code < 0xe000)
        *code = 0xfffd;
    return p;
}

int base_json_unescape(const struct base_json_token *token, struct base_buf *out)
{
    if (!token->escaped)
        return base_buf_put_slice(out, token->text);

    const uint8_t *p = token->text.data, *end = p + token->text.len;
    while (p < end) {
        if (*p != '\\' || end - p < 2) {
            BASE_TRY(base_buf_put_u8(out, *p++));
        } else if (p[1] == 'u' && end - p >= 6) {
            unsigned code;
            p = unescape_unicode(p + 2, end, &code);
            BASE_TRY(put_utf8(out, code));
        } else {
            static const char from[] = "bfnrt", to[] = "\b\f\n\r\t";
            const char *at = strchr(from, p[1]);
            BASE_TRY(base_buf_put_u8(out, at && p[1] ? (uint8_t)to[at - from] : p[1]));
            p += 2;
        }
    }
    return BASE_OK;
}

int base_json_get_string(struct base_slice json, const char *key, struct base_buf *out)
{
    struct base_json_reader r;
    struct base_json_token token;
    base_json_begin(&r, json);
    BASE_TRY(base_json_next(&r, &token, NULL));
    if (token.kind != BASE_JSON_OBJECT)
        return BASE_E_NOTFOUND;
    for (;;) {
        BASE_TRY(base_json_next(&r, &token, NULL));
        if (token.kind != BASE_JSON_KEY)
            return BASE_E_NOTFOUND;
        bool wanted = base_slice_equal(token.text, base_slice_str(key));
        BASE_TRY(base_json_next(&r, &token, NULL));
        if (wanted && token.kind == BASE_JSON_STRING)
            return base_json_unescape(&token, out);
        struct base_slice skipped;
        BASE_TRY(base_json_value(&r, &token, &skipped, NULL));
    }
}

void base_json_walk_begin(struct base_json_walk *walk, struct base_slice json)
{
    *walk = (struct base_json_walk){.inside = false};
    base_json_begin(&walk->reader, json);
}

int base_json_walk_next(struct base_json_walk *walk, bool *more, struct base_err *err)
{
    struct base_json_token token;
    *more = false;
    BASE_TRY(base_json_next(&walk->reader, &token, err));

    if (!walk->inside) {
        if (token.kind != BASE_JSON_OBJECT && token.kind != BASE_JSON_ARRAY)
            return base_err_set(err, BASE_E_INVALID,
                                "the JSON value is neither an object nor an array");
        walk->inside = true;
        BASE_TRY(base_json_next(&walk->reader, &token, err));
    }

    if (token.kind == BASE_JSON_OBJECT_END || token.kind == BASE_JSON_ARRAY_END)
        return BASE_OK;
    if (token.kind == BASE_JSON_KEY) {
        walk->key = token;
        BASE_TRY(base_json_next(&walk->reader, &token, err));
    }

    walk->first = token;
    BASE_TRY(base_json_value(&walk->reader, &token, &walk->value, err));
    *more = true;
    return BASE_OK;
}

struct base_slice base_json_member(struct base_slice json, const char *key)
{
    struct base_json_walk walk;
    bool more = true;
    base_json_walk_begin(&walk, json);
    while (base_json_walk_next(&walk, &more, NULL) == BASE_OK && more)
        if (walk.key.text.data && base_slice_equal(walk.key.text, base_slice_str(key)))
            return walk.value;
    return (struct base_slice){0};
}

uint64_t base_json_get_u64(struct base_slice json, const char *key, uint64_t fallback)
{
    const struct base_slice value = base_json_member(json, key);
    char text[24] = "", *end;
    if (value.len == 0 || value.len >= sizeof text || value.data[0] == '-')
        return fallback;

    memcpy(text, value.data, value.len);
    errno = 0;
    const uint64_t number = strtoull(text, &end, 10);
    return *end || errno ? fallback : number;
}
