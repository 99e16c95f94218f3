/* Byte strings: borrowed slices, growable buffers with a size limit, and bounds-checked readers.
 *
 * Numbers on disk and on the wire are little-endian unless a format specifies otherwise. Keys are
 * big-endian, so that memcmp() orders them. */
#ifndef BASE_BYTES_H
#define BASE_BYTES_H

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/err.h"

/* A borrowed byte string. The function that provides it documents its lifetime. `data` may be NULL
 * if `len` is 0. */
struct base_slice {
    const uint8_t *data;
    size_t len;
};

#define BASE_SLICE_LIT(text) ((struct base_slice){(const uint8_t *)(text), sizeof(text) - 1})
static inline struct base_slice base_slice(const void *data, size_t len)
{
    return (struct base_slice){(const uint8_t *)data, len};
}
static inline struct base_slice base_slice_str(const char *text)
{
    return (struct base_slice){(const uint8_t *)text, strlen(text)};
}
static inline bool base_slice_equal(struct base_slice a, struct base_slice b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}
/* Compares like memcmp(). A prefix sorts before the longer slice. */
static inline int base_slice_compare(struct base_slice a, struct base_slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    int c = n ? memcmp(a.data, b.data, n) : 0;
    return c ? c : (a.len > b.len) - (a.len < b.len);
}
bool base_slice_equal_nocase(struct base_slice a, struct base_slice b); /* ASCII only */
/* Works like base_slice_equal(), in a time that depends only on the lengths. Use it for secrets. */
bool base_slice_equal_in_constant_time(struct base_slice a, struct base_slice b);
static inline bool base_slice_starts_with(struct base_slice text, const char *prefix)
{
    const size_t len = strlen(prefix);
    return text.len >= len && (len == 0 || memcmp(text.data, prefix, len) == 0);
}
/* Returns whether *text starts with `prefix`, and if so removes that from it. */
bool base_slice_take_prefix(struct base_slice *text, const char *prefix);
/* Parses decimal digits without a sign or blanks. Returns false if `text` is empty, has another
 * character or exceeds `max`. *out is then undefined. */
BASE_MUST bool base_parse_u64(struct base_slice text, uint64_t max, uint64_t *out);
/* Returns the number of characters in valid UTF-8. */
size_t base_utf8_count(struct base_slice text);
/* Returns the bytes before the first `separator`, and removes them and the separator from *rest.
 * If there is no separator, returns all of *rest and sets it to a slice whose `data` is NULL. */
struct base_slice base_slice_cut(struct base_slice *rest, char separator);
/* Returns true if one of the `count` slices in `all` equals `wanted`. */
bool base_slices_contain(const struct base_slice *all, size_t count, struct base_slice wanted);
/* For printf("%.*s", BASE_SLICE_ARG(s)). */
#define BASE_SLICE_ARG(s) (int)(s).len, (const char *)(s).data

/* A growable buffer. Its capacity doubles up to `len_max`; growing beyond that fails with
 * BASE_E_LIMIT. The caller provides the struct.
 *
 * A put returns NOMEM or LIMIT and then leaves the buffer unchanged, so its caller may continue. An
 * encoder with several fields uses base_buf_add() and its variants instead, and checks once. */
struct base_arena;
struct base_buf {
    uint8_t *data;
    size_t len;
    size_t cap;
    size_t len_max;
    struct base_arena *arena; /* allocator of the data; NULL for the heap */
    uint32_t head;            /* bytes allocated before `data`, such as a shared header */
    int failure;              /* the first failure that base_buf_end() has yet to report */
};

void base_buf_init(struct base_buf *buf, size_t len_max);
/* Initializes a buffer whose data lives as long as `arena`. Outgrown allocations remain in the
 * arena, and base_buf_fini() frees nothing. Do not use base_buf_take() on such a buffer. */
void base_buf_init_in_arena(struct base_buf *buf, struct base_arena *arena, size_t len_max);
/* Returns an empty buffer that uses `bytes` as its storage and cannot grow. Do not pass it to
 * base_buf_fini() or base_buf_take(). */
static inline struct base_buf base_buf_fixed(void *bytes, size_t size)
{
    return (struct base_buf){.data = (uint8_t *)bytes, .cap = size, .len_max = size};
}
/* Frees the data and leaves an empty buffer with the same limit. */
void base_buf_fini(struct base_buf *buf);
/* Declares `name` as an empty local buffer, which is freed when it goes out of scope. A function
 * can therefore return early, for example with BASE_TRY(). A `goto` must not skip the declaration.
 */
#define BASE_AUTO_BUF(name, limit)                                                                 \
    __attribute__((cleanup(base_buf_fini))) struct base_buf name = {.len_max = (limit)}
/* Ensures capacity for `extra` more bytes without changing `len`. Fails with NOMEM or LIMIT. */
int base_buf_grow(struct base_buf *buf, size_t extra);
static inline int base_buf_reserve(struct base_buf *buf, size_t extra)
{
    return BASE_LIKELY(buf->cap - buf->len >= extra) ? BASE_OK : base_buf_grow(buf, extra);
}
static inline void base_buf_reset(struct base_buf *buf)
{
    buf->len = 0;
    buf->failure = BASE_OK;
}
/* Calls base_buf_fini() if the capacity exceeds `cap_max` bytes, so that a reused buffer does not
 * keep the memory of one unusually large request. */
static inline void base_buf_free_if_large(struct base_buf *buf, size_t cap_max)
{
    if (buf->cap > cap_max)
        base_buf_fini(buf);
}
static inline struct base_slice base_buf_view(const struct base_buf *buf)
{
    return (struct base_slice){buf->data, buf->len};
}
BASE_MUST static inline int base_buf_put(struct base_buf *buf, const void *data, size_t len)
{
    int rc = base_buf_reserve(buf, len);
    if (rc == BASE_OK && len) {
        memcpy(buf->data + buf->len, data, len);
        buf->len += len;
    }
    return rc;
}
BASE_MUST static inline int base_buf_put_slice(struct base_buf *buf, struct base_slice s)
{
    return base_buf_put(buf, s.data, s.len);
}
/* Replaces the contents with a copy of `s`, which must not point into the buffer. On failure, the
 * buffer is empty. */
BASE_MUST static inline int base_buf_set(struct base_buf *buf, struct base_slice s)
{
    base_buf_reset(buf);
    return base_buf_put_slice(buf, s);
}
BASE_MUST static inline int base_buf_put_str(struct base_buf *buf, const char *text)
{
    return base_buf_put(buf, text, strlen(text));
}
BASE_MUST static inline int base_buf_put_u8(struct base_buf *buf, uint8_t v)
{
    int rc = base_buf_reserve(buf, 1);
    if (rc == BASE_OK)
        buf->data[buf->len++] = v;
    return rc;
}
BASE_MUST int base_buf_printf(struct base_buf *buf, const char *fmt, ...) BASE_PRINTF(2, 3);
BASE_MUST int base_buf_vprintf(struct base_buf *buf, const char *fmt, va_list ap) BASE_PRINTF(2, 0);
/* Makes `part` of the data in `from` the contents of `to`, without moving a byte. Slices into
 * `part` stay valid, and belong to `to`. `from` becomes empty, and receives the former memory of
 * `to` for reuse. Both keep their limits, and `part` must not exceed that of `to`. They must be
 * plain heap buffers, and must not be passed to base_buf_take() afterwards. */
void base_buf_hand_over(struct base_buf *to, struct base_buf *from, struct base_slice part);
/* Transfers the data to the caller, which must free() it. The buffer is left empty. */
void base_buf_take(struct base_buf *buf, uint8_t **data, size_t *len);

/* Grows a heap array geometrically to hold at least `count` items. On failure, returns NOMEM and
 * leaves the array unchanged. */
BASE_MUST int base_array_grow(void **items, size_t *cap, size_t count, size_t item_size);
BASE_MUST static inline int base_array_reserve(void **items, size_t *cap, size_t count,
                                               size_t item_size)
{
    return count <= *cap ? BASE_OK : base_array_grow(items, cap, count, item_size);
}

/* Immutable, reference-counted bytes, which are encoded once and freed with the last reference.
 * They are thread-safe, but the buffer in which they are built is not. */
struct base_shared;
/* Initializes an empty buffer for use with base_buf_share(). Do not use base_buf_take() on it. */
void base_buf_init_shared(struct base_buf *buf, size_t len_max);
/* Converts the buffer's data to shared bytes and returns one reference, owned by the caller. The
 * data does not move, so slices from base_buf_view() stay valid. The buffer is left empty. Returns
 * NULL if it had no data. */
struct base_shared *base_buf_share(struct base_buf *buf);
/* Adds a reference and returns `shared`, which may be NULL. */
struct base_shared *base_shared_acquire(struct base_shared *shared);
void base_shared_release(struct base_shared *shared); /* accepts NULL */

/* Unaligned fixed-width integers. */
static inline void base_put_le16(uint8_t *p, uint16_t v)
{
    memcpy(p, &(uint16_t){v}, 2);
}
static inline void base_put_le32(uint8_t *p, uint32_t v)
{
    memcpy(p, &(uint32_t){v}, 4);
}
static inline void base_put_le64(uint8_t *p, uint64_t v)
{
    memcpy(p, &(uint64_t){v}, 8);
}
static inline uint16_t base_get_le16(const uint8_t *p)
{
    uint16_t v;
    memcpy(&v, p, 2);
    return v;
}
static inline uint32_t base_get_le32(const uint8_t *p)
{
    uint32_t v;
    memcpy(&v, p, 4);
    return v;
}
static inline uint64_t base_get_le64(const uint8_t *p)
{
    uint64_t v;
    memcpy(&v, p, 8);
    return v;
}
/* Returns whether all bytes are at most 127. */
static inline bool base_ascii_valid(struct base_slice text)
{
    const uint64_t high = 0x8080808080808080ULL;
    uint64_t seen = 0;
    size_t i = 0;
    for (; i + 8 <= text.len; i += 8)
        seen |= base_get_le64(text.data + i);
    if (text.len >= 8) /* check the last 8 bytes, which may overlap those already seen */
        return !((seen | base_get_le64(text.data + text.len - 8)) & high);
    for (; i < text.len; i++)
        seen |= text.data[i];
    return !(seen & high);
}
/* Classes of ASCII characters. Unlike those of <ctype.h>, they do not depend on the locale. */
static inline bool base_is_blank(uint8_t c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}
static inline bool base_is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}
static inline bool base_is_letter(uint8_t c)
{
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
}
static inline bool base_is_alphanumeric(uint8_t c)
{
    return base_is_letter(c) || base_is_digit(c);
}
static inline bool base_is_upper(uint8_t c)
{
    return c >= 'A' && c <= 'Z';
}
static inline uint8_t base_to_lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? c | 0x20 : c;
}
static inline void base_put_be16(uint8_t *p, uint16_t v)
{
    v = __builtin_bswap16(v);
    memcpy(p, &v, 2);
}
static inline void base_put_be32(uint8_t *p, uint32_t v)
{
    v = __builtin_bswap32(v);
    memcpy(p, &v, 4);
}
static inline void base_put_be64(uint8_t *p, uint64_t v)
{
    v = __builtin_bswap64(v);
    memcpy(p, &v, 8);
}
static inline uint16_t base_get_be16(const uint8_t *p)
{
    uint16_t v;
    memcpy(&v, p, 2);
    return __builtin_bswap16(v);
}
static inline uint32_t base_get_be32(const uint8_t *p)
{
    uint32_t v;
    memcpy(&v, p, 4);
    return __builtin_bswap32(v);
}
static inline uint64_t base_get_be64(const uint8_t *p)
{
    uint64_t v;
    memcpy(&v, p, 8);
    return __builtin_bswap64(v);
}
/* Reads an unsigned big-endian number of 0 to 8 bytes. */
static inline uint64_t base_get_be(const uint8_t *bytes, size_t len)
{
    if (len == 8)
        return base_get_be64(bytes);
    if (len >= 4) /* two loads, which overlap */
        return (uint64_t)base_get_be32(bytes) << 8 * (len - 4) | base_get_be32(bytes + len - 4);
    uint64_t number = 0;
    for (size_t i = 0; i < len; i++)
        number = number << 8 | bytes[i];
    return number;
}
/* Returns the first 8 bytes as a big-endian number, padded with zeros. If the numbers of two slices
 * differ, they order the slices as base_slice_compare() does. */
static inline uint64_t base_slice_prefix64(struct base_slice s)
{
    if (BASE_LIKELY(s.len >= 8))
        return base_get_be64(s.data);
    uint8_t padded[8] = {0};
    if (s.len)
        memcpy(padded, s.data, s.len);
    return base_get_be64(padded);
}

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__,
               "big-endian hosts need byte swaps in base/bytes.h");

/* Varints are unsigned LEB128, at most 10 bytes long. Signed numbers are zigzag-encoded. */
#define BASE_VARINT_LEN_MAX 10
static inline uint8_t *base_put_varint(uint8_t *p, uint64_t v)
{
    while (v >= 0x80) {
        *p++ = (uint8_t)(v | 0x80);
        v >>= 7;
    }
    *p++ = (uint8_t)v;
    return p;
}
/* Returns the number of bytes that base_put_varint() writes for `v`. */
static inline size_t base_varint_len(uint64_t v)
{
    return v < 0x80 ? 1 : (size_t)(70 - __builtin_clzll(v)) / 7;
}
/* Writes a varint length followed by the bytes. Returns the position after them. */
static inline uint8_t *base_put_bytes(uint8_t *p, struct base_slice s)
{
    p = base_put_varint(p, s.len);
    if (s.len)
        memcpy(p, s.data, s.len);
    return p + s.len;
}
static inline uint64_t base_zigzag(int64_t v)
{
    return ((uint64_t)v << 1) ^ (uint64_t)(v >> 63);
}
static inline int64_t base_unzigzag(uint64_t v)
{
    return (int64_t)(v >> 1) ^ -(int64_t)(v & 1);
}
BASE_MUST static inline int base_buf_put_varint(struct base_buf *buf, uint64_t v)
{
    int rc = base_buf_reserve(buf, BASE_VARINT_LEN_MAX);
    if (rc == BASE_OK)
        buf->len = (size_t)(base_put_varint(buf->data + buf->len, v) - buf->data);
    return rc;
}
/* Appends a varint length followed by the bytes. */
BASE_MUST int base_buf_put_bytes(struct base_buf *buf, struct base_slice s);
BASE_MUST static inline int base_buf_put_le32(struct base_buf *buf, uint32_t v)
{
    return base_buf_put(buf, &v, 4);
}
BASE_MUST static inline int base_buf_put_le64(struct base_buf *buf, uint64_t v)
{
    return base_buf_put(buf, &v, 8);
}
BASE_MUST static inline int base_buf_put_be16(struct base_buf *buf, uint16_t v)
{
    return base_buf_put(buf, &(uint16_t){__builtin_bswap16(v)}, sizeof v);
}
BASE_MUST static inline int base_buf_put_be32(struct base_buf *buf, uint32_t v)
{
    return base_buf_put(buf, &(uint32_t){__builtin_bswap32(v)}, sizeof v);
}
BASE_MUST static inline int base_buf_put_be64(struct base_buf *buf, uint64_t v)
{
    return base_buf_put(buf, &(uint64_t){__builtin_bswap64(v)}, sizeof v);
}

/* Appends whose failure the buffer remembers, as sqlite3_str does. Each add writes the same bytes
 * as the put of the same name.
 *
 * 1. A series of adds ends with base_buf_end() on every path. A function that adds either calls it,
 *    or returns void and leaves that to its caller. A failure therefore never outlives its series,
 *    and a buffer can be reused, or rolled back by assigning `len`.
 * 2. An add may succeed after an earlier one failed. Do not store or send the bytes of a series
 *    until base_buf_end() has returned BASE_OK. Test `failure` before patching them, and in a
 *    loop that only the buffer's limit would end.
 * 3. An encoder that is called during a series may report the failure of that series as its own.
 *    Pass its result to base_buf_record(). */

/* Remembers `rc`, unless it is BASE_OK or the buffer already has a failure. */
static inline void base_buf_record(struct base_buf *buf, int rc)
{
    if (BASE_UNLIKELY(rc != BASE_OK) && buf->failure == BASE_OK)
        buf->failure = rc;
}
static inline void base_buf_add(struct base_buf *buf, const void *data, size_t len)
{
    base_buf_record(buf, base_buf_put(buf, data, len));
}
static inline void base_buf_add_slice(struct base_buf *buf, struct base_slice s)
{
    base_buf_record(buf, base_buf_put_slice(buf, s));
}
static inline void base_buf_add_str(struct base_buf *buf, const char *text)
{
    base_buf_record(buf, base_buf_put_str(buf, text));
}
static inline void base_buf_add_u8(struct base_buf *buf, uint8_t v)
{
    base_buf_record(buf, base_buf_put_u8(buf, v));
}
static inline void base_buf_add_varint(struct base_buf *buf, uint64_t v)
{
    base_buf_record(buf, base_buf_put_varint(buf, v));
}
static inline void base_buf_add_bytes(struct base_buf *buf, struct base_slice s)
{
    base_buf_record(buf, base_buf_put_bytes(buf, s));
}
static inline void base_buf_add_le32(struct base_buf *buf, uint32_t v)
{
    base_buf_record(buf, base_buf_put_le32(buf, v));
}
static inline void base_buf_add_le64(struct base_buf *buf, uint64_t v)
{
    base_buf_record(buf, base_buf_put_le64(buf, v));
}
void base_buf_addf(struct base_buf *buf, const char *fmt, ...) BASE_PRINTF(2, 3);
/* Ends a series of adds. Returns its first failure, which the buffer then forgets, or BASE_OK. */
BASE_MUST static inline int base_buf_end(struct base_buf *buf)
{
    const int rc = buf->failure;
    if (BASE_UNLIKELY(rc != BASE_OK))
        buf->failure = BASE_OK;
    return rc;
}
/* Like base_buf_end(), but also truncates the buffer to `start` bytes if the series failed. */
BASE_MUST static inline int base_buf_end_or_undo(struct base_buf *buf, size_t start)
{
    if (BASE_UNLIKELY(buf->failure != BASE_OK))
        buf->len = start;
    return base_buf_end(buf);
}

/* A read cursor over untrusted bytes. A getter that runs past the end or finds an overlong varint
 * returns false, zeroes its output and exhausts the reader, so that later reads fail too. */
struct base_reader {
    const uint8_t *next;
    const uint8_t *end;
};

static inline struct base_reader base_reader(struct base_slice s)
{
    return (struct base_reader){s.data, s.data + s.len};
}
static inline size_t base_reader_left(const struct base_reader *r)
{
    return (size_t)(r->end - r->next);
}
/* Exhausts the reader and returns false. */
static inline bool base_reader_fail(struct base_reader *r)
{
    r->next = r->end = (const uint8_t *)"";
    return false;
}
bool base_get_varint_slow(struct base_reader *r, uint64_t *v);
BASE_MUST static inline bool base_get_varint(struct base_reader *r, uint64_t *v)
{
    if (BASE_LIKELY(r->next < r->end && *r->next < 0x80)) {
        *v = *r->next++;
        return true;
    }
    return base_get_varint_slow(r, v);
}
/* Reads a varint that holds the base_zigzag() form of a signed number. */
BASE_MUST static inline bool base_get_zigzag(struct base_reader *r, int64_t *v)
{
    uint64_t encoded;
    const bool is_valid = base_get_varint(r, &encoded);
    *v = base_unzigzag(encoded);
    return is_valid;
}
BASE_MUST static inline bool base_get_u8(struct base_reader *r, uint8_t *v)
{
    if (BASE_UNLIKELY(r->next >= r->end)) {
        *v = 0;
        return base_reader_fail(r);
    }
    *v = *r->next++;
    return true;
}
/* Reads exactly `len` bytes. `*s` borrows from the reader's input. */
BASE_MUST static inline bool base_get_raw(struct base_reader *r, size_t len, struct base_slice *s)
{
    if (BASE_UNLIKELY(base_reader_left(r) < len)) {
        *s = (struct base_slice){0};
        return base_reader_fail(r);
    }
    *s = (struct base_slice){r->next, len};
    r->next += len;
    return true;
}
BASE_MUST static inline bool base_get_u32le(struct base_reader *r, uint32_t *v)
{
    struct base_slice s;
    *v = 0;
    if (!base_get_raw(r, 4, &s))
        return false;
    *v = base_get_le32(s.data);
    return true;
}
BASE_MUST static inline bool base_get_u64le(struct base_reader *r, uint64_t *v)
{
    struct base_slice s;
    *v = 0;
    if (!base_get_raw(r, 8, &s))
        return false;
    *v = base_get_le64(s.data);
    return true;
}
BASE_MUST static inline bool base_get_i64le(struct base_reader *r, int64_t *v)
{
    return base_get_u64le(r, (uint64_t *)v);
}
/* Reads a varint length followed by that many bytes. `*s` borrows from the reader's input. */
BASE_MUST static inline bool base_get_bytes(struct base_reader *r, struct base_slice *s)
{
    uint64_t len;
    *s = (struct base_slice){0};
    return base_get_varint(r, &len) && base_get_raw(r, len, s);
}

/* A UUID in RFC 4122 byte order, such as a table id or a host id. */
struct base_uuid {
    uint8_t bytes[16];
};
static inline bool base_uuid_equal(struct base_uuid a, struct base_uuid b)
{
    return memcmp(a.bytes, b.bytes, 16) == 0;
}
/* Returns true if one of the `count` UUIDs in `all` equals `wanted`. */
bool base_uuids_contain(const struct base_uuid *all, size_t count, struct base_uuid wanted);
/* Returns a hash for tables in memory. It relies on the UUID's own randomness. */
static inline uint64_t base_uuid_hash(struct base_uuid id)
{
    return base_get_le64(id.bytes) ^ base_get_le64(id.bytes + 8);
}
/* Get and set the 60-bit time in the first 8 bytes of a version 1 UUID (RFC 9562), in units of
 * 100 ns since 1582-10-15. Setting it also sets the version. */
#define BASE_UUID_UNIX_EPOCH INT64_C(122192928000000000) /* the time of 1970-01-01 */
static inline uint64_t base_uuid_get_time(const uint8_t *id)
{
    return (uint64_t)(base_get_be16(id + 6) & 0x0FFF) << 48 |
           (uint64_t)base_get_be16(id + 4) << 32 | base_get_be32(id);
}
static inline void base_uuid_set_time(uint8_t *id, uint64_t time)
{
    base_put_be32(id, (uint32_t)time);
    base_put_be16(id + 4, (uint16_t)(time >> 32));
    base_put_be16(id + 6, (uint16_t)((time >> 48 & 0x0FFF) | 0x1000));
}
static inline void base_buf_add_uuid(struct base_buf *buf, struct base_uuid id)
{
    base_buf_add(buf, id.bytes, sizeof id.bytes);
}
/* Reads the 16 bytes of a UUID. */
BASE_MUST static inline bool base_get_uuid(struct base_reader *r, struct base_uuid *id)
{
    struct base_slice s;
    *id = (struct base_uuid){{0}};
    if (!base_get_raw(r, sizeof id->bytes, &s))
        return false;
    memcpy(id->bytes, s.data, sizeof id->bytes);
    return true;
}
/* Writes the 36-character 8-4-4-4-12 form and a NUL to `text`, which must hold 37 bytes. */
void base_uuid_print(struct base_uuid id, char *text);
/* Returns the same form by value, for use as an argument of a format string.
 * `base_uuid_text(id).text` is valid until the end of the full expression. */
struct base_uuid_text {
    char text[37];
};
struct base_uuid_text base_uuid_text(struct base_uuid id);
/* Parses the 8-4-4-4-12 form. Returns false if `text` is malformed. */
bool base_uuid_parse(struct base_slice text, struct base_uuid *id);

/* Finds the candidate that is closest to a misspelled word, for "Did you mean ...?" hints. */
struct base_nearest {
    struct base_slice word, found; /* `found` borrows the best candidate; empty if none is close */
    size_t distance; /* a better candidate must have a smaller edit distance than this */
};
/* Starts a search for the closest match to `word`. Pass each candidate to base_nearest_offer(). */
struct base_nearest base_nearest_begin(struct base_slice word);
/* Records `candidate` if it is the closest so far, ignoring case. Rejects it if its edit distance
 * exceeds a third of the word's length. */
void base_nearest_offer(struct base_nearest *n, struct base_slice candidate);

#endif
