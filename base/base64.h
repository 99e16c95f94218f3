/* The base64url encoding of RFC 4648, without padding. The functions have no state. */
#ifndef BASE_BASE64_H
#define BASE_BASE64_H

#include "base/bytes.h"

/* The bytes that base_base64_print() needs for `len` bytes of input. */
#define BASE_BASE64_SIZE(len) (((len) + 2) / 3 * 4 + 1)

/* Writes the encoding of `bytes` and a NUL to `text`, and returns the length without the NUL. */
size_t base_base64_print(struct base_slice bytes, char *text);
/* Appends the bytes that `text` encodes. Returns INVALID unless base_base64_print() would write
 * exactly that text for them, and otherwise OK, NOMEM or LIMIT. */
BASE_MUST int base_base64_parse(struct base_slice text, struct base_buf *out);

#endif
