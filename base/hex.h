/* Hexadecimal encoding, with two lowercase digits for each byte. The functions have no state. */
#ifndef BASE_HEX_H
#define BASE_HEX_H

#include "base/bytes.h"

/* Writes the digits of `bytes` and a NUL to `text`, which must hold 2 * bytes.len + 1 bytes. */
void base_hex_print(struct base_slice bytes, char *text);
/* Appends `prefix`, such as "0x", and the digits of `bytes`, which must not point into `out`. Fails
 * with NOMEM or LIMIT, and then leaves `out` unchanged. */
BASE_MUST int base_hex_put(struct base_buf *out, const char *prefix, struct base_slice bytes);
/* Decodes the 2 * `size` characters at `text` into `size` bytes at `out`. Returns false, with `out`
 * partly written, if a character is not one of 0-9 and a-f. */
BASE_MUST bool base_hex_parse(const uint8_t *text, uint8_t *out, size_t size);

/* Returns the value of a digit in either case, or -1 if `c` is not a hexadecimal digit. */
static inline int base_hex_digit(uint8_t c)
{
    const int lower = c | 0x20;
    return c >= '0' && c <= '9' ? c - '0' : lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

#endif
