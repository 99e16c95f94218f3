/* The text, ascii and blob types, and byte-string helpers for all codecs: hexadecimal, escaping,
 * and formatting for error messages. */
#include "base/hex.h"
#include "model/type/kind.h"

#include <stdio.h>

struct base_slice modeli_trim(struct base_slice text)
{
    while (text.len && base_is_blank(text.data[0])) {
        text.data++;
        text.len--;
    }
    while (text.len && base_is_blank(text.data[text.len - 1]))
        text.len--;
    return text;
}

static int blob_from_text(const struct modeli_kind *kind, struct base_slice text,
                          struct base_buf *out)
{
    (void)kind;
    if (text.len < 2 || text.len % 2 || text.data[0] != '0' || (text.data[1] | 0x20) != 'x')
        return BASE_E_INVALID;
    BASE_TRY(base_buf_reserve(out, text.len / 2));
    uint8_t *p = out->data + out->len;
    for (size_t i = 2; i < text.len; i += 2) {
        int hi = base_hex_digit(text.data[i]), lo = base_hex_digit(text.data[i + 1]);
        if (hi < 0 || lo < 0)
            return BASE_E_INVALID;
        *p++ = (uint8_t)(hi << 4 | lo);
    }
    out->len = (size_t)(p - out->data);
    return BASE_OK;
}

__attribute__((noinline)) static uint8_t *escape_any(uint8_t *p, struct base_slice value)
{
    const uint8_t *from = value.data, *end = from + value.len;
    while (from < end) {
        if (*from == 0) {
            *p++ = 0x00;
            *p++ = 0xFF;
            from++;
            continue;
        }

        const uint8_t *zero = memchr(from, 0, (size_t)(end - from));
        const size_t n = (size_t)((zero ? zero : end) - from);
        memcpy(p, from, n);
        p += n;
        from += n;
    }
    *p++ = 0x00;
    *p++ = 0x01;
    return p;
}

uint8_t *modeli_escape(uint8_t *p, struct base_slice value)
{
    if (value.len != sizeof(uint32_t) && value.len != sizeof(uint64_t))
        return escape_any(p, value);

    /* An integer is mostly zeros, which need no search. Each byte is followed by FF, which the next
     * one or the terminator overwrites unless the byte is a zero. */
    for (const uint8_t *from = value.data; from < value.data + value.len; from += 4) {
#pragma GCC unroll 4
        for (int i = 0; i < 4; i++) {
            const unsigned byte = from[i];
            base_put_le16(p, (uint16_t)(0xFF00 | byte));
            p += 1 + !byte;
        }
    }
    *p++ = 0x00;
    *p++ = 0x01;
    return p;
}

int modeli_unescape(struct base_reader *in, bool inverted, struct base_buf *out)
{
    const uint8_t mask = inverted ? 0xFF : 0;
    size_t start = out->len;
    int rc = BASE_E_CORRUPT;

    for (;;) {
        const uint8_t *zero =
            in->next < in->end ? memchr(in->next, mask, base_reader_left(in)) : NULL;
        if (!zero || zero + 1 >= in->end)
            break;
        size_t n = (size_t)(zero - in->next);
        uint8_t next = zero[1] ^ mask;
        if (next != 0x01 && next != 0xFF)
            break;

        rc = base_buf_reserve(out, n + (next == 0xFF));
        if (rc != BASE_OK)
            break;
        uint8_t *to = out->data + out->len;
        for (size_t i = 0; inverted && i < n; i++)
            to[i] = (uint8_t)~in->next[i];
        if (!inverted && n)
            memcpy(to, in->next, n);
        out->len += n;

        in->next = zero + 2;
        if (next == 0x01)
            return BASE_OK;
        out->data[out->len++] = 0x00;
        rc = BASE_E_CORRUPT;
    }

    out->len = start;
    base_reader_fail(in);
    return rc;
}

const char *modeli_format_bytes(struct base_slice bytes, char *text, size_t size)
{
    enum { SHOWN_MAX = 60 };
    BASE_ASSERT(size > 8);

    size_t n = bytes.len < SHOWN_MAX ? bytes.len : SHOWN_MAX;
    bool is_complete = n == bytes.len;
    while (!is_complete && n && (bytes.data[n] & 0xC0) == 0x80)
        n--; /* do not cut inside a UTF-8 character */
    if (n > size - 4) {
        n = size - 4;
        is_complete = false;
    }

    const bool utf8 = base_utf8_valid(base_slice(bytes.data, n));
    for (size_t i = 0; i < n; i++) {
        uint8_t c = bytes.data[i];
        text[i] = c < 0x20 || c == 0x7F || (c >= 0x80 && !utf8) ? '?' : (char)c;
    }
    snprintf(text + n, size - n, "%s", is_complete ? "" : "…");
    return text;
}

/* Type descriptors (struct modeli_kind in model/type/kind.h) and their callbacks. */

/* These two return why a value is invalid, or NULL if it is valid. */
static const char *ascii_invalid_reason(struct base_slice value)
{
    return base_ascii_valid(value) ? NULL : "value contains a byte above 127";
}

static const char *text_invalid_reason(struct base_slice value)
{
    /* All text passes through here, so the inline ASCII check precedes the slower one. */
    return BASE_LIKELY(base_ascii_valid(value)) || base_utf8_valid(value) ? NULL : "invalid UTF-8";
}

/* These two set Cassandra's error message for an invalid value and return INVALID. */
static int ascii_report_invalid(struct base_slice value, struct base_err *err)
{
    size_t i = 0;
    while (i < value.len && value.data[i] < 0x80)
        i++;
    return base_err_set(err, BASE_E_INVALID, "Invalid byte for ascii: %d",
                        i < value.len ? (int8_t)value.data[i] : 0);
}

static int text_report_invalid(struct base_slice value, struct base_err *err)
{
    (void)value;
    return base_err_set(err, BASE_E_INVALID, "String didn't validate.");
}

static int text_from_text(const struct modeli_kind *kind, struct base_slice text,
                          struct base_buf *out)
{
    return base_ascii_valid(text) || !kind->invalid_reason(text) ? base_buf_put_slice(out, text)
                                                                 : BASE_E_INVALID;
}

static int text_to_text(struct base_slice value, struct base_buf *out)
{
    return base_buf_put_slice(out, value);
}

static int blob_to_text(struct base_slice value, struct base_buf *out)
{
    return base_hex_put(out, "0x", value);
}

/* These two append a test value derived from the random words `a` and `b`. */
static int text_sample(uint64_t a, uint64_t b, struct base_buf *out)
{
    (void)b;
    return base_buf_printf(out, "%llx", (unsigned long long)a);
}

static int blob_sample(uint64_t a, uint64_t b, struct base_buf *out)
{
    uint64_t words[2] = {a, b};
    return base_buf_put(out, words, 1 + a % sizeof words);
}

#define TEXT_TRAITS                                                                                \
    .empty = MODEL_EMPTY_STRING, .textual = true, .sql = MODEL_SQL_TEXT,                           \
    .literals = MODEL_LITERAL_STRING, .default_mask = BASE_SLICE_LIT("****")
#define TEXT                                                                                       \
    .compare = base_slice_compare, .from_text = text_from_text, .to_text = text_to_text,           \
    .sample = text_sample

const struct modeli_kind modeli_kind_ascii = {
    .traits = {.name = "ascii",
               .class_name = "AsciiType",
               .parse_error_format = "Invalid ASCII character in string literal: '%.*s'",
               TEXT_TRAITS},
    .accepts = "TEXT of 7-bit characters",
    .invalid_reason = ascii_invalid_reason,
    .report_invalid = ascii_report_invalid,
    TEXT,
};

const struct modeli_kind modeli_kind_text = {
    .traits = {.name = "text", .class_name = "UTF8Type", TEXT_TRAITS},
    .accepts = "TEXT in UTF-8",
    .can_read = {[MODELI_COMPATIBLE_ORDER] = MODELI_KIND_BIT(MODEL_TYPE_ASCII)},
    .invalid_reason = text_invalid_reason,
    .report_invalid = text_report_invalid,
    TEXT,
};

#define BLOB_TRAITS                                                                                \
    .empty = MODEL_EMPTY_STRING, .sql = MODEL_SQL_BLOB, .literals = MODEL_LITERAL_BLOB,            \
    .default_mask = BASE_SLICE_LIT(""), .parse_error_format = "cannot parse '%.*s' as hex bytes"
#define BLOB                                                                                       \
    .accepts = "a BLOB, or TEXT of hexadecimal digits after 0x", .compare = base_slice_compare,    \
    .from_text = blob_from_text, .parses_empty_text = true, .to_text = blob_to_text,               \
    .accepts_blob = true, .sample = blob_sample

const struct modeli_kind modeli_kind_blob = {
    .traits = {.name = "blob", .class_name = "BytesType", BLOB_TRAITS},
    .can_read = {[MODELI_COMPATIBLE_ORDER] =
                     MODELI_KIND_BIT(MODEL_TYPE_ASCII) | MODELI_KIND_BIT(MODEL_TYPE_TEXT)},
    BLOB,
};

/* The descriptor for an unknown class that a server names. As in the drivers, its values are
 * treated as blobs. */
const struct modeli_kind modeli_kind_custom = {
    .traits = {.name = "custom type", .protocol_version = UINT8_MAX, BLOB_TRAITS},
    BLOB,
};
