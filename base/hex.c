/* Hexadecimal encoding (hex.h). */
#include "base/hex.h"

static void write_digits(struct base_slice bytes, char *text)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < bytes.len; i++) {
        *text++ = digits[bytes.data[i] >> 4];
        *text++ = digits[bytes.data[i] & 15];
    }
}

void base_hex_print(struct base_slice bytes, char *text)
{
    write_digits(bytes, text);
    text[2 * bytes.len] = 0;
}

int base_hex_put(struct base_buf *out, const char *prefix, struct base_slice bytes)
{
    const size_t prefix_len = strlen(prefix), len = prefix_len + 2 * bytes.len;
    if (bytes.len > SIZE_MAX / 4)
        return BASE_E_LIMIT;
    BASE_TRY(base_buf_reserve(out, len));
    if (len == 0)
        return BASE_OK;
    memcpy(out->data + out->len, prefix, prefix_len);
    write_digits(bytes, (char *)out->data + out->len + prefix_len);
    out->len += len;
    return BASE_OK;
}

bool base_hex_parse(const uint8_t *text, uint8_t *out, size_t size)
{
    for (size_t i = 0; i < 2 * size; i++) {
        const int digit = base_hex_digit(text[i]);
        if (digit < 0 || (text[i] >= 'A' && text[i] <= 'F'))
            return false;
        out[i / 2] = (uint8_t)(i % 2 ? out[i / 2] << 4 | digit : digit);
    }
    return true;
}
