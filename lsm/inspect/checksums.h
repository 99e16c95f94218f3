/* Verifying the checksums of an SSTable or index file while it is being copied. This header is part
 * of the store's public interface.
 *
 * A verifier covers every byte of the file, but does not decompress or examine rows as
 * lsm_sstable_verify() does. It needs 8 bytes of memory per block, and room for the largest block.
 * One thread at a time may use it. Its errors do not name the file. */
#ifndef LSM_INSPECT_CHECKSUMS_H
#define LSM_INSPECT_CHECKSUMS_H

#include "base/bytes.h"

struct lsm_verifier;

/* Returns whether a path, relative to a data directory, is that of an SSTable or index file. */
bool lsm_verifier_accepts_path(struct base_slice path);

/* Reads exactly `len` bytes of the file. */
typedef int lsm_verifier_read_fn(void *ctx, uint64_t offset, void *buf, size_t len,
                                 struct base_err *err);

/* Creates a verifier for a file of `size_bytes`. It calls `read`, only before it returns, for the
 * footer and the block index. Returns CORRUPT with a remedy, VERSION, or the error of `read`. */
BASE_MUST int lsm_verifier_open(uint64_t size_bytes, lsm_verifier_read_fn *read, void *ctx,
                                struct lsm_verifier **out, struct base_err *err);
/* Verifies the next bytes of the file, beginning at offset 0. The file is intact if all of it has
 * been accepted. Returns CORRUPT with a remedy, after which the verifier can only be closed. */
BASE_MUST int lsm_verifier_feed(struct lsm_verifier *verifier, struct base_slice bytes,
                                struct base_err *err);
void lsm_verifier_close(struct lsm_verifier *verifier); /* accepts NULL */

#endif
