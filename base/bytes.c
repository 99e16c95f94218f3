/* Growable buffers, shared bytes, varints, UUIDs and spelling suggestions. */
#include "base/arena.h"
#include "base/assert.h"
#include "base/c_locale.h"
#include "base/hex.h"

#include <nettle/memops.h>
#include <stdatomic.h>
#include <stdio.h>

bool base_slice_equal_nocase(struct base_slice a, struct base_slice b)
{
    if (a.len != b.len)
        return false;
    for (size_t i = 0; i < a.len; i++)
        if (base_to_lower(a.data[i]) != base_to_lower(b.data[i]))
            return false;
    return true;
}

bool base_slice_equal_in_constant_time(struct base_slice a, struct base_slice b)
{
    return a.len == b.len && memeql_sec(a.data, b.data, a.len);
}

bool base_slice_take_prefix(struct base_slice *text, const char *prefix)
{
    if (!base_slice_starts_with(*text, prefix))
        return false;
    *text = base_slice(text->data + strlen(prefix), text->len - strlen(prefix));
    return true;
}

bool base_parse_u64(struct base_slice text, uint64_t max, uint64_t *out)
{
    *out = 0;
    for (size_t i = 0; i < text.len; i++)
        if (!base_is_digit(text.data[i]) || __builtin_mul_overflow(*out, 10, out) ||
            __builtin_add_overflow(*out, text.data[i] - '0', out))
            return false;
    return text.len > 0 && *out <= max;
}

size_t base_utf8_count(struct base_slice text)
{
    size_t count = 0;
    for (size_t i = 0; i < text.len; i++)
        count += (text.data[i] & 0xc0) != 0x80;
    return count;
}

struct base_slice base_slice_cut(struct base_slice *rest, char separator)
{
    const struct base_slice all = *rest;
    const uint8_t *at = all.len ? memchr(all.data, separator, all.len) : NULL;
    const size_t len = at ? (size_t)(at - all.data) : all.len;
    *rest = at ? base_slice(at + 1, all.len - len - 1) : (struct base_slice){0};
    return base_slice(all.data, len);
}

bool base_slices_contain(const struct base_slice *all, size_t count, struct base_slice wanted)
{
    for (size_t i = 0; i < count; i++)
        if (base_slice_equal(all[i], wanted))
            return true;
    return false;
}

void base_buf_init(struct base_buf *buf, size_t len_max)
{
    *buf = (struct base_buf){.len_max = len_max};
}

void base_buf_init_in_arena(struct base_buf *buf, struct base_arena *arena, size_t len_max)
{
    *buf = (struct base_buf){.len_max = len_max, .arena = arena};
}

void base_buf_fini(struct base_buf *buf)
{
    if (!buf->arena && buf->data)
        free(buf->data - buf->head);
    *buf = (struct base_buf){.len_max = buf->len_max, .arena = buf->arena, .head = buf->head};
}

static uint8_t *grow_in_heap(struct base_buf *buf, size_t cap)
{
    uint8_t *block = realloc(buf->data ? buf->data - buf->head : NULL, buf->head + cap);
    return block ? block + buf->head : NULL;
}

/* Grows the buffer in place if it is the arena's latest allocation and fits; otherwise copies. */
static uint8_t *grow_in_arena(struct base_buf *buf, size_t cap)
{
    struct base_arena *arena = buf->arena;
    if (buf->data && buf->data + buf->cap == arena->next &&
        (size_t)(arena->end - arena->next) >= cap - buf->cap) {
        arena->next += cap - buf->cap;
        return buf->data;
    }
    uint8_t *data = base_arena_alloc_aligned(arena, cap, 1);
    if (data && buf->len)
        memcpy(data, buf->data, buf->len);
    return data;
}

int base_array_grow(void **items, size_t *cap, size_t count, size_t item_size)
{
    if (count > PTRDIFF_MAX / 2 / item_size)
        return BASE_E_NOMEM;
    size_t larger = count < 32 ? 64 : 2 * count;
    void *moved = realloc(*items, larger * item_size);
    if (!moved)
        return BASE_E_NOMEM;
    *items = moved;
    *cap = larger;
    return BASE_OK;
}

int base_buf_grow(struct base_buf *buf, size_t extra)
{
    BASE_ASSERT(buf->len <= buf->cap);
    BASE_ASSERT(buf->cap <= buf->len_max || buf->cap == 0);
    if (buf->cap - buf->len >= extra)
        return BASE_OK;
    if (buf->len > buf->len_max || extra > buf->len_max - buf->len)
        return BASE_E_LIMIT;

    size_t need = buf->len + extra, cap = buf->cap ? buf->cap : 64;
    while (cap < need)
        cap = cap > buf->len_max / 2 ? buf->len_max : cap * 2;
    if (cap > buf->len_max)
        cap = buf->len_max;

    uint8_t *data = buf->arena ? grow_in_arena(buf, cap) : grow_in_heap(buf, cap);
    if (!data)
        return BASE_E_NOMEM;
    buf->data = data;
    buf->cap = cap;
    return BASE_OK;
}

int base_buf_put_bytes(struct base_buf *buf, struct base_slice s)
{
    BASE_TRY(base_buf_reserve(buf, BASE_VARINT_LEN_MAX + s.len));
    buf->len = (size_t)(base_put_varint(buf->data + buf->len, s.len) - buf->data);
    return base_buf_put(buf, s.data, s.len);
}

int base_buf_vprintf(struct base_buf *buf, const char *fmt, va_list ap)
{
    BASE_USE_C_LOCALE();
    va_list copy;
    va_copy(copy, ap);
    int need = vsnprintf(NULL, 0, fmt, copy);
    va_end(copy);
    if (need < 0)
        return BASE_E_INTERNAL;
    BASE_TRY(base_buf_reserve(buf, (size_t)need + 1));
    vsnprintf((char *)buf->data + buf->len, (size_t)need + 1, fmt, ap);
    buf->len += (size_t)need;
    return BASE_OK;
}

int base_buf_printf(struct base_buf *buf, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    const int rc = base_buf_vprintf(buf, fmt, ap);
    va_end(ap);
    return rc;
}

void base_buf_addf(struct base_buf *buf, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    base_buf_record(buf, base_buf_vprintf(buf, fmt, ap));
    va_end(ap);
}

void base_buf_hand_over(struct base_buf *to, struct base_buf *from, struct base_slice part)
{
    const struct base_buf old = *to;
    const size_t offset = (uintptr_t)part.data - (uintptr_t)from->data;
    BASE_ASSERT(!to->arena && !from->arena && from->data);
    BASE_ASSERT(offset <= from->len && part.len <= from->len - offset && part.len <= to->len_max);

    base_buf_init(to, to->len_max);
    to->data = from->data + offset;
    to->head = from->head + (uint32_t)offset;
    to->len = part.len;
    to->cap = from->cap - offset < to->len_max ? from->cap - offset : to->len_max;

    base_buf_init(from, from->len_max);
    if (old.data) {
        from->data = old.data - old.head;
        from->cap = old.head + old.cap < from->len_max ? old.head + old.cap : from->len_max;
    }
}

void base_buf_take(struct base_buf *buf, uint8_t **data, size_t *len)
{
    BASE_ASSERT(buf->head == 0);
    BASE_ASSERT(buf->failure == BASE_OK);
    *data = buf->data;
    *len = buf->len;
    base_buf_init(buf, buf->len_max);
}

/* Shared bytes. */

/* The header that precedes the data in the same allocation. */
struct base_shared {
    atomic_size_t refs;
    size_t unused; /* padding, so that the data keeps malloc()'s alignment */
};

void base_buf_init_shared(struct base_buf *buf, size_t len_max)
{
    *buf = (struct base_buf){.len_max = len_max, .head = sizeof(struct base_shared)};
}

struct base_shared *base_buf_share(struct base_buf *buf)
{
    BASE_ASSERT(buf->head == sizeof(struct base_shared));
    BASE_ASSERT(buf->failure == BASE_OK);
    if (!buf->data)
        return NULL;
    struct base_shared *shared = (struct base_shared *)(void *)(buf->data - buf->head);
    atomic_init(&shared->refs, 1);
    base_buf_init_shared(buf, buf->len_max);
    return shared;
}

struct base_shared *base_shared_acquire(struct base_shared *shared)
{
    if (shared)
        atomic_fetch_add_explicit(&shared->refs, 1, memory_order_relaxed);
    return shared;
}

void base_shared_release(struct base_shared *shared)
{
    if (shared && atomic_fetch_sub_explicit(&shared->refs, 1, memory_order_acq_rel) == 1)
        free(shared);
}

bool base_get_varint_slow(struct base_reader *r, uint64_t *v)
{
    const uint64_t continues = UINT64_C(0x8080808080808080);
    uint64_t word = base_reader_left(r) >= sizeof word ? base_get_le64(r->next) : continues;
    const uint64_t stops = ~word & continues;
    if (stops) { /* The varint ends within the word. Its groups of 7 bits are joined in pairs. */
        r->next += (unsigned)__builtin_ctzll(stops) / 8 + 1;
        word &= stops ^ (stops - 1);
        word = (word & 0x007f007f007f007f) | (word & 0x7f007f007f007f00) >> 1;
        word = (word & 0x00003fff00003fff) | (word & 0x3fff00003fff0000) >> 2;
        *v = (uint32_t)word | word >> 32 << 28;
        return true;
    }

    uint64_t value = 0;
    *v = 0;
    for (unsigned shift = 0; shift < 70; shift += 7) {
        if (r->next >= r->end)
            return base_reader_fail(r);
        uint8_t byte = *r->next++;
        if (shift == 63 && byte > 1)
            return base_reader_fail(r);
        value |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) {
            *v = value;
            return true;
        }
    }
    return base_reader_fail(r);
}

void base_uuid_print(struct base_uuid id, char *text)
{
    static const char hex[] = "0123456789abcdef";
    for (int i = 0; i < 16; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            *text++ = '-';
        *text++ = hex[id.bytes[i] >> 4];
        *text++ = hex[id.bytes[i] & 15];
    }
    *text = 0;
}

struct base_uuid_text base_uuid_text(struct base_uuid id)
{
    struct base_uuid_text out;
    base_uuid_print(id, out.text);
    return out;
}

bool base_uuids_contain(const struct base_uuid *all, size_t count, struct base_uuid wanted)
{
    for (size_t i = 0; i < count; i++)
        if (base_uuid_equal(all[i], wanted))
            return true;
    return false;
}

bool base_uuid_parse(struct base_slice text, struct base_uuid *id)
{
    *id = (struct base_uuid){{0}};
    if (text.len != 36)
        return false;

    size_t at = 0;
    for (int i = 0; i < 16; i++) {
        if ((i == 4 || i == 6 || i == 8 || i == 10) && text.data[at++] != '-')
            return false;
        int hi = base_hex_digit(text.data[at]), lo = base_hex_digit(text.data[at + 1]);
        if (hi < 0 || lo < 0) {
            *id = (struct base_uuid){{0}};
            return false;
        }
        id->bytes[i] = (uint8_t)(hi << 4 | lo);
        at += 2;
    }
    return true;
}

/* Spelling suggestions. */

enum { WORD_MAX = 64 };

/* Returns the case-insensitive edit distance, counting insertions, deletions, substitutions and
 * transpositions of adjacent letters. Returns SIZE_MAX if a word is longer than WORD_MAX. */
static size_t distance(struct base_slice a, struct base_slice b)
{
    size_t rows[3][WORD_MAX + 1], *before = rows[0], *last = rows[1], *row = rows[2];
    if (a.len > WORD_MAX || b.len > WORD_MAX)
        return SIZE_MAX;
    for (size_t j = 0; j <= b.len; j++)
        last[j] = j;
    for (size_t i = 1; i <= a.len; i++) {
        row[0] = i;
        for (size_t j = 1; j <= b.len; j++) {
            const int x = base_to_lower(a.data[i - 1]), y = base_to_lower(b.data[j - 1]);
            size_t best = last[j - 1] + (x != y);
            if (last[j] + 1 < best)
                best = last[j] + 1;
            if (row[j - 1] + 1 < best)
                best = row[j - 1] + 1;
            if (i > 1 && j > 1 && x == base_to_lower(b.data[j - 2]) &&
                y == base_to_lower(a.data[i - 2]) && before[j - 2] + 1 < best)
                best = before[j - 2] + 1;
            row[j] = best;
        }
        size_t *free_row = before;
        before = last;
        last = row;
        row = free_row;
    }
    return last[b.len];
}

struct base_nearest base_nearest_begin(struct base_slice word)
{
    return (struct base_nearest){.word = word, .distance = word.len / 3 + 1};
}

void base_nearest_offer(struct base_nearest *n, struct base_slice candidate)
{
    size_t d = distance(n->word, candidate);
    if (d >= n->distance)
        return;
    n->distance = d;
    n->found = candidate;
}
