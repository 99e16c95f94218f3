/* The chunked transfer coding (RFC 9112, section 7.1) of both bodies of a duplex exchange. */
#include "base/hex.h"
#include "net/duplex.h"

enum { CHUNK_DIGITS_MAX = 8, KEPT_BYTES_MAX = 16384 };

/* Consumes a byte that is not data. Returns false if it is invalid, begins a chunk extension, or
 * ends the body. */
static bool take_framing(struct neti_chunk_reader *reader, uint8_t byte)
{
    const int digit = base_hex_digit(byte);

    switch (reader->part) {
    case NETI_CHUNK_SIZE:
        if (digit < 0) {
            reader->part = NETI_CHUNK_SIZE_LF;
            return byte == '\r' && reader->left > 0;
        }
        reader->left = reader->left * 16 + (size_t)digit;
        return ++reader->digit_count <= CHUNK_DIGITS_MAX;
    case NETI_CHUNK_SIZE_LF:
        reader->part = NETI_CHUNK_DATA;
        return byte == '\n';
    case NETI_CHUNK_DATA_CR:
        reader->part = NETI_CHUNK_DATA_LF;
        return byte == '\r';
    case NETI_CHUNK_DATA_LF:
        reader->part = NETI_CHUNK_SIZE;
        reader->digit_count = 0;
        return byte == '\n';
    case NETI_CHUNK_DATA:
        break;
    }
    return false;
}

bool neti_duplex_read_chunks(struct neti_chunk_reader *reader, struct base_slice bytes,
                             bool (*on_data)(void *ctx, struct base_slice data), void *ctx)
{
    for (size_t at = 0; at < bytes.len;) {
        if (reader->part != NETI_CHUNK_DATA) {
            if (!take_framing(reader, bytes.data[at++]))
                return false;
            continue;
        }

        const size_t count = bytes.len - at < reader->left ? bytes.len - at : reader->left;
        if (!on_data(ctx, base_slice(bytes.data + at, count)))
            return false;

        at += count;
        reader->left -= count;
        if (reader->left == 0)
            reader->part = NETI_CHUNK_DATA_CR;
    }
    return true;
}

int neti_duplex_put_chunk(struct base_buf *out, struct base_slice header, struct base_slice bytes)
{
    uint8_t line[CHUNK_DIGITS_MAX + 2], *start = line + sizeof line;
    BASE_ASSERT(header.len > 0 && bytes.len <= UINT32_MAX - header.len);

    *--start = '\n';
    *--start = '\r';
    for (size_t size = header.len + bytes.len; size > 0; size /= 16)
        *--start = (uint8_t) "0123456789abcdef"[size % 16];

    BASE_TRY(base_buf_reserve(out, sizeof line + header.len + bytes.len + 2));
    base_buf_add(out, start, (size_t)(line + sizeof line - start));
    base_buf_add_slice(out, header);
    base_buf_add_slice(out, bytes);
    base_buf_add(out, "\r\n", 2);
    return base_buf_end(out);
}

void neti_duplex_empty_buffer(struct base_buf *buf)
{
    if (buf->cap > KEPT_BYTES_MAX)
        base_buf_fini(buf);
    base_buf_reset(buf);
}
