/* Block compression. The compressor ids are stored in files and must never change. */
#ifndef BASE_COMPRESS_H
#define BASE_COMPRESS_H

#include "base/bytes.h"

enum base_compressor {
    BASE_COMPRESS_NONE = 0,
    BASE_COMPRESS_LZ4 = 1,
    BASE_COMPRESS_ZSTD = 2,
    BASE_COMPRESS_SNAPPY = 3,
    BASE_COMPRESS_DEFLATE = 4,
};

/* Compresses `in` and appends the result to `out`. A `level` of 0 selects the default. Other
 * levels apply to zstd, and to LZ4, for which a positive one selects LZ4 HC. Fails with NOMEM or
 * LIMIT. */
BASE_MUST int base_compress(enum base_compressor compressor, int level, struct base_slice in,
                            struct base_buf *out);
/* Decompresses `in` into `out`. Returns CORRUPT unless it decodes to exactly `size` bytes. */
BASE_MUST int base_decompress(enum base_compressor compressor, struct base_slice in, uint8_t *out,
                              size_t size);
/* These work like the two above with zstd, but the result may refer to the bytes of `base`. A
 * decompression with another base may succeed, and give other bytes. Both can fail with NOMEM. */
BASE_MUST int base_compress_delta(struct base_slice base, struct base_slice in,
                                  struct base_buf *out);
BASE_MUST int base_decompress_delta(struct base_slice base, struct base_slice in, uint8_t *out,
                                    size_t size);
/* Returns the id for a Cassandra class name such as "LZ4Compressor", with or without its Java
 * package, or -1 if the name is unknown. */
int base_compressor_by_name(struct base_slice name);
const char *base_compressor_name(enum base_compressor compressor);

#endif
