/* Conversion between varints and GMP integers, for use by number.c and arith.c only. */
#ifndef MODEL_TYPE_MPZ_PRIVATE_H
#define MODEL_TYPE_MPZ_PRIVATE_H

#include <gmp.h>

#include "base/bytes.h"

/* Appends `z` as minimal big-endian two's complement, and may modify `z`. Returns LIMIT or NOMEM on
 * failure. */
BASE_MUST int modeli_mpz_put(struct base_buf *out, mpz_t z);
/* Sets `z`, which must be initialized, to a varint. The caller must bound the length of `value`. */
void modeli_mpz_get(struct base_slice value, mpz_t z);

#endif
