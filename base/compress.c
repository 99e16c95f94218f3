/* Block compression with LZ4, zstd, Snappy and deflate. The third-party headers are confined to
 * this file. Contexts are created per call, so there is no state to manage; the cost is noticeable
 * only for zstd and deflate. */
#include "base/compress.h"

#include "base/checksum.h"
#include "base/scoped.h"

#include <limits.h>
#include <lz4.h>
#include <lz4hc.h>
#include <snappy-c.h>
#include <zlib.h>
#include <zstd.h>

/* Returns the maximum compressed size of `len` bytes, or 0 if the input is too large. */
static size_t max_compressed_size(enum base_compressor compressor, size_t len)
{
    switch (compressor) {
    case BASE_COMPRESS_NONE:
        return len;
    case BASE_COMPRESS_LZ4:
        return len > LZ4_MAX_INPUT_SIZE ? 0 : (size_t)LZ4_compressBound((int)len);
    case BASE_COMPRESS_ZSTD:
        return ZSTD_compressBound(len);
    case BASE_COMPRESS_SNAPPY:
        return snappy_max_compressed_length(len);
    case BASE_COMPRESS_DEFLATE:
        return compressBound(len);
    }
    return 0;
}

int base_compress(enum base_compressor compressor, int level, struct base_slice in,
                  struct base_buf *out)
{
    if (compressor == BASE_COMPRESS_NONE)
        return base_buf_put_slice(out, in);

    size_t capacity = max_compressed_size(compressor, in.len);
    if (capacity == 0)
        return BASE_E_LIMIT;
    BASE_TRY(base_buf_reserve(out, capacity));

    const char *from = in.len ? (const char *)in.data : "";
    char *to = (char *)out->data + out->len;
    size_t len = 0;
    if (compressor == BASE_COMPRESS_LZ4) {
        /* LZ4_compress_default() would put its state of 16 KiB on the stack. */
        BASE_SCOPED(LZ4_stream_t, state, 1, NULL);
        int n = capacity > INT_MAX ? 0
                : level > 0
                    ? LZ4_compress_HC(from, to, (int)in.len, (int)capacity, level)
                    : LZ4_compress_fast_extState(state, from, to, (int)in.len, (int)capacity, 1);
        len = n > 0 ? (size_t)n : 0;
    } else if (compressor == BASE_COMPRESS_ZSTD) {
        size_t n = ZSTD_compress(to, capacity, from, in.len, level ? level : ZSTD_CLEVEL_DEFAULT);
        len = ZSTD_isError(n) ? 0 : n;
    } else if (compressor == BASE_COMPRESS_SNAPPY) {
        size_t n = capacity;
        len = snappy_compress(from, in.len, to, &n) == SNAPPY_OK ? n : 0;
    } else {
        uLongf n = capacity;
        len = compress2((Bytef *)to, &n, (const Bytef *)from, in.len, Z_DEFAULT_COMPRESSION) == Z_OK
                  ? n
                  : 0;
    }

    if (len == 0) /* the output buffer was large enough, so an allocation must have failed */
        return BASE_E_NOMEM;
    out->len += len;
    return BASE_OK;
}

int base_decompress(enum base_compressor compressor, struct base_slice in, uint8_t *out,
                    size_t size)
{
    const char *from = in.len ? (const char *)in.data : "";
    bool is_exact = false;
    switch (compressor) {
    case BASE_COMPRESS_NONE:
        is_exact = in.len == size;
        if (is_exact && size)
            memcpy(out, in.data, size);
        break;

    case BASE_COMPRESS_LZ4:
        is_exact = in.len <= INT_MAX && size <= INT_MAX &&
                   LZ4_decompress_safe(from, (char *)out, (int)in.len, (int)size) == (int)size;
        break;

    case BASE_COMPRESS_ZSTD:
        /* zstd's error codes are greater than any valid size. */
        is_exact = ZSTD_decompress(out, size, from, in.len) == size;
        break;

    case BASE_COMPRESS_SNAPPY: {
        size_t n = 0; /* check the stated length before decompressing */
        is_exact = snappy_uncompressed_length(from, in.len, &n) == SNAPPY_OK && n == size &&
                   snappy_uncompress(from, in.len, (char *)out, &n) == SNAPPY_OK && n == size;
        break;
    }

    case BASE_COMPRESS_DEFLATE: {
        uint8_t none[1]; /* zlib does not report excess output if the buffer size is zero */
        uLongf n = size ? size : sizeof none;
        is_exact =
            uncompress(size ? out : none, &n, (const Bytef *)from, in.len) == Z_OK && n == size;
        break;
    }
    }

    return is_exact ? BASE_OK : BASE_E_CORRUPT;
}

int base_compress_delta(struct base_slice base, struct base_slice in, struct base_buf *out)
{
    const size_t capacity = ZSTD_compressBound(in.len);
    BASE_TRY(base_buf_reserve(out, capacity));

    ZSTD_CCtx *context = ZSTD_createCCtx();
    size_t len = 0;
    if (context && !ZSTD_isError(ZSTD_CCtx_refPrefix(context, base.data, base.len)))
        len = ZSTD_compress2(context, out->data + out->len, capacity, in.data, in.len);
    ZSTD_freeCCtx(context);

    if (len == 0 || ZSTD_isError(len))
        return BASE_E_NOMEM;
    out->len += len;
    return BASE_OK;
}

int base_decompress_delta(struct base_slice base, struct base_slice in, uint8_t *out, size_t size)
{
    ZSTD_DCtx *context = ZSTD_createDCtx();
    int rc = BASE_E_NOMEM;
    if (context && !ZSTD_isError(ZSTD_DCtx_refPrefix(context, base.data, base.len)))
        rc = ZSTD_decompressDCtx(context, out, size, in.data, in.len) == size ? BASE_OK
                                                                              : BASE_E_CORRUPT;
    ZSTD_freeDCtx(context);
    return rc;
}

uint32_t base_crc32(uint32_t crc, const void *data, size_t len)
{
    return (uint32_t)crc32_z(crc, len ? data : (const void *)"", len);
}

static const char *const names[] = {
    [BASE_COMPRESS_NONE] = "NoopCompressor",       [BASE_COMPRESS_LZ4] = "LZ4Compressor",
    [BASE_COMPRESS_ZSTD] = "ZstdCompressor",       [BASE_COMPRESS_SNAPPY] = "SnappyCompressor",
    [BASE_COMPRESS_DEFLATE] = "DeflateCompressor",
};

int base_compressor_by_name(struct base_slice name)
{
    base_slice_take_prefix(&name, "org.apache.cassandra.io.compress.");
    for (size_t i = 0; i < BASE_COUNT(names); i++)
        if (base_slice_equal(name, base_slice_str(names[i])))
            return (int)i;
    return -1;
}

const char *base_compressor_name(enum base_compressor compressor)
{
    return (size_t)compressor < BASE_COUNT(names) ? names[compressor] : "unknown";
}
