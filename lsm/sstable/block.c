/* Block search and access, and validation of index blocks. Data blocks are validated in
 * block_unpack.c, and both kinds are built in block_build.c.
 *
 * A key is stored in three parts: a prefix that it shares with its neighbours, a head of four bytes
 * in a dense array, and the remainder in a record, which also holds the value (the body).
 *
 * Invariants:
 *  1. Everything that an accessor can touch was checked when the block was decoded, so accessors
 *     perform no checks.
 *  2. heads[i] is the first four bytes of key i after the prefix, zero-padded. Keys with equal
 *     heads are ordered by the length and remaining bytes in their records (compare_suffix()). */
#include "lsm/sstable/block.h"

#include "lsm/sstable/block_layout.h"
#include "model/row/span.h"

enum { PREFETCH_BYTES_MAX = 8192 };

static uint32_t get_offset(const struct lsmi_block *b, const uint8_t *offsets, uint32_t i)
{
    return b->wide ? base_get_le32(offsets + (size_t)i * 4)
                   : base_get_le16(offsets + (size_t)i * 2);
}

struct lsmi_block *lsmi_block_new(uint32_t size)
{
    struct lsmi_block *b = malloc(sizeof *b + size + LSMI_WRITE_SLACK);
    if (b) {
        *b = (struct lsmi_block){.size = size, .capacity = size};
        atomic_init(&b->refs, 1);
    }
    return b;
}

struct lsmi_block *lsmi_block_reuse(struct lsmi_block **slot, uint32_t size)
{
    if (!slot)
        return lsmi_block_new(size);
    struct lsmi_block *spare = *slot;
    *slot = NULL;
    if (!spare || spare->capacity < size) {
        lsmi_block_unpin(spare);
        return lsmi_block_new(size);
    }
    BASE_ASSERT(lsmi_block_is_unshared(spare) && !spare->cached);
    uint32_t capacity = spare->capacity;
    free(spare->columnar);
    *spare = (struct lsmi_block){.size = size, .capacity = capacity};
    atomic_store_explicit(&spare->refs, 1, memory_order_relaxed);
    return spare;
}

void lsmi_block_free(struct lsmi_block *b)
{
    free(b->columnar);
    free(b);
}

/* Records. */

/* A decoded record of a validated block. A record begins with a varint (suffix length and one flag
 * bit), followed by the suffix without its first four bytes. */
struct record {
    uint32_t suffix_len;
    /* The row is a marker, the partition has flags and optional fields, or the index entry has an
     * outline. */
    bool flag_bit;
    const uint8_t *rest; /* suffix_len - 4 bytes, if more than 4 */
    const uint8_t *body, *end;
};

/* Returns the number of suffix bytes that follow the head and are stored in the record. */
static inline uint32_t rest_len(uint32_t suffix_len)
{
    return suffix_len > LSMI_HEAD_LEN ? suffix_len - LSMI_HEAD_LEN : 0;
}

static inline struct record get_record(const struct lsmi_block *b, const struct lsmi_keys *keys,
                                       uint32_t i)
{
    const uint8_t *p = b->bytes + get_offset(b, keys->offsets, i);
    struct record r = {.end = b->bytes + get_offset(b, keys->offsets, i + 1)};
    uint64_t v = *p;
    if (BASE_LIKELY(v < 0x80)) {
        p++;
    } else {
        struct base_reader in = {p, r.end};
        bool ok = base_get_varint(&in, &v);
        BASE_ASSERT(ok);
        p = in.next;
    }
    r.flag_bit = v & 1;
    r.suffix_len = (uint32_t)(v >> 1);
    r.rest = p;
    r.body = p + rest_len(r.suffix_len);
    return r;
}

static inline struct base_slice body_of(const struct record *r)
{
    return base_slice(r->body, (size_t)(r->end - r->body));
}

static inline uint32_t load_head(const struct lsmi_keys *keys, uint32_t i)
{
    return base_get_be32(keys->heads + (size_t)i * LSMI_HEAD_LEN);
}

/* Compares the suffix of key i with a target that has the same head. If either is shorter than a
 * head, the equal zero-padded heads mean that it is a prefix of the other, so the lengths
 * decide. */
static inline int compare_suffix(const struct lsmi_block *b, const struct lsmi_keys *keys,
                                 uint32_t i, struct base_slice target)
{
    struct record r = get_record(b, keys, i);
    if (r.suffix_len < LSMI_HEAD_LEN || target.len < LSMI_HEAD_LEN)
        return (r.suffix_len > target.len) - (r.suffix_len < target.len);
    return base_slice_compare(base_slice(r.rest, r.suffix_len - LSMI_HEAD_LEN),
                              base_slice(target.data + LSMI_HEAD_LEN, target.len - LSMI_HEAD_LEN));
}

bool lsmi_block_has_padded_heads(const struct lsmi_block *b)
{
    for (uint32_t i = 0; i < b->keys.count; i++) {
        uint32_t len = get_record(b, &b->keys, i).suffix_len;
        if (len < LSMI_HEAD_LEN && (load_head(&b->keys, i) & (UINT32_MAX >> 8 * len)) != 0)
            return false;
    }
    return true;
}

/* Returns the index of the first head in [lo, hi) that is >= head. */
static inline uint32_t heads_lower_bound(const struct lsmi_keys *keys, uint32_t lo, uint32_t hi,
                                         uint32_t head)
{
    const uint8_t *at = keys->heads + (size_t)lo * LSMI_HEAD_LEN;
    size_t n = hi - lo;
    if (n == 0)
        return lo;
    while (n > 1) { /* branchless: the compiler emits a conditional move */
        const size_t half = n / 2;
        const uint8_t *middle = at + half * LSMI_HEAD_LEN;
        at = base_get_be32(middle - LSMI_HEAD_LEN) < head ? middle : at;
        n -= half;
    }
    return (uint32_t)((size_t)(at - keys->heads) / LSMI_HEAD_LEN) + (base_get_be32(at) < head);
}

/* Completes keys_lower_bound() among the keys from `at` on that have the target's head, by
 * comparing whole suffixes. */
static uint32_t search_equal_heads(const struct lsmi_block *b, const struct lsmi_keys *keys,
                                   uint32_t at, uint32_t hi, struct base_slice target, bool past,
                                   bool *equal)
{
    const uint32_t head = load_head(keys, at);
    uint32_t upto = at + 1;
    if (upto < hi && load_head(keys, upto) == head)
        upto = head == UINT32_MAX ? hi : heads_lower_bound(keys, upto, hi, head + 1);

    while (at < upto) {
        uint32_t middle = at + (upto - at) / 2;
        int c = compare_suffix(b, keys, middle, target);
        if (c == 0) {
            *equal = true;
            return middle + past;
        }
        if (c < 0)
            at = middle + 1;
        else
            upto = middle;
    }
    return at;
}

/* Returns the index of the first key in [lo, hi) that is >= target, or > target if `past`. `target`
 * excludes the common prefix. */
static inline uint32_t keys_lower_bound(const struct lsmi_block *b, const struct lsmi_keys *keys,
                                        uint32_t lo, uint32_t hi, struct base_slice target,
                                        bool past, bool *equal)
{
    const uint32_t head = lsmi_key_head(target), at = heads_lower_bound(keys, lo, hi, head);
    *equal = false;
    if (at == hi || load_head(keys, at) != head)
        return at;

    /* If the partitions have one row each, that of this key is fetched beside its record. */
    if (keys == &b->keys && at < b->rows.count) {
        __builtin_prefetch(b->bytes + get_offset(b, b->rows.offsets, at));
        __builtin_prefetch(b->bytes + get_offset(b, b->rows.offsets, at + 1));
    }
    return search_equal_heads(b, keys, at, hi, target, past, equal);
}

/* If `target` begins with `prefix`, stores the remainder in *suffix and returns 0. Otherwise
 * returns a negative value if it sorts before all keys with that prefix, or a positive value if it
 * sorts after them. */
static inline int strip_prefix(struct base_slice prefix, struct base_slice target,
                               struct base_slice *suffix)
{
    const size_t n = prefix.len < target.len ? prefix.len : target.len;
    if (n > LSMI_HEAD_LEN) {
        const int c = memcmp(target.data, prefix.data, n);
        if (c)
            return c;
    } else { /* the prefix of a block of tokens has a byte or two, which do not repay a call */
        for (size_t i = 0; i < n; i++)
            if (target.data[i] != prefix.data[i])
                return target.data[i] - prefix.data[i];
    }

    if (target.len < prefix.len)
        return -1;
    *suffix = base_slice(target.data + prefix.len, target.len - prefix.len);
    return 0;
}

/* Data blocks. */

uint32_t lsmi_block_find_partition(const struct lsmi_block *b, struct base_slice pkey, bool *equal)
{
    struct base_slice suffix = {0};
    int c = strip_prefix(b->prefix, pkey, &suffix);
    *equal = false;
    if (c)
        return c < 0 ? 0 : b->keys.count;
    if (b->columnar) {
        *equal = suffix.len == 0;
        return !*equal;
    }
    return keys_lower_bound(b, &b->keys, 0, b->keys.count, suffix, false, equal);
}

int lsmi_block_copy_pkey(const struct lsmi_block *b, uint32_t i, struct base_buf *buf)
{
    BASE_ASSERT(i < b->keys.count);
    base_buf_reset(buf);
    if (b->columnar)
        return base_buf_put_slice(buf, b->prefix);
    struct record r = get_record(b, &b->keys, i);
    BASE_TRY(base_buf_reserve(buf, b->prefix.len + LSMI_HEAD_LEN + r.suffix_len));
    memcpy(buf->data, b->prefix.data, b->prefix.len);
    memcpy(buf->data + b->prefix.len, b->keys.heads + (size_t)i * LSMI_HEAD_LEN, LSMI_HEAD_LEN);
    memcpy(buf->data + b->prefix.len + LSMI_HEAD_LEN, r.rest, rest_len(r.suffix_len));
    buf->len = b->prefix.len + r.suffix_len;
    return BASE_OK;
}

size_t lsmi_index_copy_separator(const struct lsmi_block *b, uint32_t i, uint8_t *out, size_t size)
{
    struct record r = get_record(b, &b->keys, i);
    const uint8_t *head = b->keys.heads + (size_t)i * LSMI_HEAD_LEN;
    size_t len = b->prefix.len + r.suffix_len;
    memset(out, 0, size);
    for (size_t k = 0; k < len && k < size; k++) {
        size_t in_suffix = k - b->prefix.len;
        out[k] = k < b->prefix.len           ? b->prefix.data[k]
                 : in_suffix < LSMI_HEAD_LEN ? head[in_suffix]
                                             : r.rest[in_suffix - LSMI_HEAD_LEN];
    }
    return len;
}

int64_t lsmi_index_token(const struct lsmi_block *b, uint32_t i)
{
    uint8_t token[8];
    lsmi_index_copy_separator(b, i, token, sizeof token);
    return model_token_get(token);
}

/* Decodes a tombstone. Returns false if it is truncated or denotes no deletion. */
static bool get_deletion(struct base_reader *in, struct model_deletion *d)
{
    uint64_t ts, local_s;
    *d = MODEL_DELETION_NONE;
    if (!base_get_varint(in, &ts) || !base_get_varint(in, &local_s))
        return false;
    *d = (struct model_deletion){base_unzigzag(ts), base_unzigzag(local_s)};
    return !model_deletion_is_none(*d);
}

bool lsmi_extras_decode(struct base_slice extras, struct lsmi_block_partition *p)
{
    struct base_reader in = base_reader(extras);
    uint8_t flags = 0;
    *p =
        (struct lsmi_block_partition){.deletion = MODEL_DELETION_NONE, .open = MODEL_DELETION_NONE};
    if (!base_get_u8(&in, &flags))
        return true;
    if (flags == 0 || (flags & ~LSMI_PARTITION_FLAGS))
        return false;

    p->continued = flags & LSMI_PARTITION_CONTINUED;
    p->has_markers = flags & LSMI_PARTITION_MARKERS;
    p->static_elsewhere = flags & LSMI_PARTITION_STATIC_ELSEWHERE;

    if ((flags & LSMI_PARTITION_DELETION) && !get_deletion(&in, &p->deletion))
        return false;
    if ((flags & LSMI_PARTITION_OPEN) && !get_deletion(&in, &p->open))
        return false;
    if ((flags & LSMI_PARTITION_STATIC) &&
        (!base_get_bytes(&in, &p->static_row) || p->static_row.len == 0))
        return false;

    bool needs_continued = flags & (LSMI_PARTITION_STATIC_ELSEWHERE | LSMI_PARTITION_OPEN);
    return base_reader_left(&in) == 0 && !(p->continued && p->static_row.len) &&
           (p->continued || !needs_continued);
}

__attribute__((always_inline)) static inline bool
decode_partition(struct base_slice body, bool extra, struct lsmi_block_partition *p)
{
    struct base_reader in = base_reader(body);
    struct base_slice ckey_prefix;
    uint64_t row_begin;
    if (!base_get_varint(&in, &row_begin) || row_begin > UINT32_MAX ||
        !base_get_bytes(&in, &ckey_prefix) || ckey_prefix.len > MODEL_CKEY_LEN_MAX ||
        extra != (base_reader_left(&in) > 0) ||
        !lsmi_extras_decode(base_slice(in.next, base_reader_left(&in)), p))
        return false;
    p->row_begin = (uint32_t)row_begin;
    p->ckey_prefix = ckey_prefix;
    return true;
}

bool lsmi_partition_decode(struct base_slice body, bool extra, struct lsmi_block_partition *p)
{
    return decode_partition(body, extra, p);
}

/* Returns the index of partition i's first row, which is the first field of its record body. */
static inline uint32_t row_begin_of(const struct lsmi_block *b, uint32_t i)
{
    struct record r = get_record(b, &b->keys, i);
    struct base_reader in = {r.body, r.end};
    uint64_t v;
    bool ok = base_get_varint(&in, &v);
    BASE_ASSERT(ok);
    return (uint32_t)v;
}

void lsmi_block_get_partition(const struct lsmi_block *b, uint32_t i,
                              struct lsmi_block_partition *out)
{
    BASE_ASSERT(i < b->keys.count);
    bool ok;
    if (b->columnar) {
        ok = lsmi_extras_decode(b->extras, out);
        out->ckey_prefix = b->columnar->ckey_prefix;
    } else {
        struct record r = get_record(b, &b->keys, i);
        ok = decode_partition(body_of(&r), r.flag_bit, out);
    }
    BASE_ASSERT(ok);
    out->row_end = i + 1 < b->keys.count ? row_begin_of(b, i + 1) : b->rows.count;
}

bool lsmi_block_get_only_row(const struct lsmi_block *b, uint32_t i, struct model_keyed_row *out)
{
    if (b->columnar)
        return false;

    const struct record partition = get_record(b, &b->keys, i);
    struct base_reader in = {partition.body, partition.end};
    uint64_t row;
    if (partition.flag_bit || !base_get_varint(&in, &row) || !base_get_bytes(&in, &out->ckey) ||
        row + 1 != (i + 1 < b->keys.count ? row_begin_of(b, i + 1) : b->rows.count))
        return false;

    /* The common prefix of a single key is normally the whole key. */
    const struct record r = get_record(b, &b->rows, (uint32_t)row);
    out->row = body_of(&r);
    return !r.flag_bit && !r.suffix_len && (i + 1 < b->keys.count || !lsmi_block_continues(b));
}

uint32_t lsmi_block_find_row(const struct lsmi_block *b, const struct lsmi_block_partition *p,
                             struct base_slice ckey, bool past)
{
    struct base_slice suffix = {0};
    bool equal;
    if (b->columnar)
        return model_columnar_find_row(b->columnar, ckey, past);
    int c = strip_prefix(p->ckey_prefix, ckey, &suffix);
    if (c)
        return c < 0 ? p->row_begin : p->row_end;
    return keys_lower_bound(b, &b->rows, p->row_begin, p->row_end, suffix, past, &equal);
}

bool lsmi_block_is_marker(const struct lsmi_block *b, uint32_t row)
{
    /* The flag is the lowest bit of the record's varint. */
    return !b->columnar && b->bytes[get_offset(b, b->rows.offsets, row)] & 1;
}

bool lsmi_marker_decode(struct base_slice body, struct model_deletion *before,
                        struct model_deletion *after)
{
    struct base_reader in = base_reader(body);
    uint8_t flags;
    *before = *after = MODEL_DELETION_NONE;
    if (!base_get_u8(&in, &flags) || flags == 0 ||
        (flags & ~(LSMI_MARKER_BEFORE | LSMI_MARKER_AFTER)))
        return false;
    if ((flags & LSMI_MARKER_BEFORE) && !get_deletion(&in, before))
        return false;
    if ((flags & LSMI_MARKER_AFTER) && !get_deletion(&in, after))
        return false;
    return base_reader_left(&in) == 0;
}

struct model_deletion lsmi_block_get_deletion_after(const struct lsmi_block *b, uint32_t row)
{
    struct model_deletion before, after;
    struct record r = get_record(b, &b->rows, row);
    BASE_ASSERT(r.flag_bit);
    bool ok = lsmi_marker_decode(body_of(&r), &before, &after);
    BASE_ASSERT(ok);
    return after;
}

void lsmi_block_get_item(const struct lsmi_block *b, uint32_t row, uint8_t *ckey, size_t prefix_len,
                         struct model_item *out)
{
    if (b->columnar) {
        out->kind = MODEL_ITEM_ROW;
        out->ckey = model_columnar_get_ckey(b->columnar, row, ckey);
        out->row = model_columnar_get_row(b->columnar, row,
                                          ckey + model_columnar_get_ckey_capacity(b->columnar));
        out->before = out->after = MODEL_DELETION_NONE;
        return;
    }

    struct record r = get_record(b, &b->rows, row);
    uint8_t *at = ckey + prefix_len;
    memcpy(at, b->rows.heads + (size_t)row * LSMI_HEAD_LEN, LSMI_HEAD_LEN);
    if (r.suffix_len > LSMI_HEAD_LEN)
        memcpy(at + LSMI_HEAD_LEN, r.rest, r.suffix_len - LSMI_HEAD_LEN);
    out->ckey = base_slice(ckey, prefix_len + r.suffix_len);

    if (BASE_LIKELY(!r.flag_bit)) {
        out->kind = MODEL_ITEM_ROW;
        out->row = body_of(&r);
        out->before = out->after = MODEL_DELETION_NONE;
    } else {
        out->kind = MODEL_ITEM_MARKER;
        out->row = (struct base_slice){0};
        bool ok = lsmi_marker_decode(body_of(&r), &out->before, &out->after);
        BASE_ASSERT(ok);
    }
}

int lsmi_block_begin_items(const struct lsmi_block *b, const struct lsmi_block_partition *p,
                           struct base_buf *buf)
{
    base_buf_reset(buf);
    BASE_TRY(base_buf_reserve(buf, lsmi_block_item_capacity(b)));
    return base_buf_put_slice(buf, p->ckey_prefix);
}

int lsmi_block_copy_first_key(const struct lsmi_block *b, struct base_buf *key)
{
    struct lsmi_block_partition head;
    struct model_item item;
    BASE_TRY(lsmi_block_copy_pkey(b, 0, key));
    lsmi_block_get_partition(b, 0, &head);
    if (!head.continued || head.row_begin == head.row_end)
        return BASE_OK;
    BASE_TRY(base_buf_reserve(key, lsmi_block_item_capacity(b)));
    uint8_t *ckey = key->data + key->len;
    lsmi_put_raw(ckey, head.ckey_prefix.data, head.ckey_prefix.len);
    lsmi_block_get_item(b, head.row_begin, ckey, head.ckey_prefix.len, &item);
    BASE_ASSERT(item.ckey.data == ckey);
    key->len += item.ckey.len;
    return BASE_OK;
}

/* Gathering. The block's prefix has at most four bytes here, so it and the head lie within the
 * token, and the record has the rest of the key in one piece. */

/* Returns an entry that has only the key of a partition. `high` is the part of its token that is in
 * the prefix. */
static inline struct model_entry get_key_entry(uint64_t high, uint32_t prefix_len, uint32_t head,
                                               const uint8_t *rest, uint32_t suffix_len)
{
    return (struct model_entry){.token = high | ((uint64_t)head << 32 | base_get_be32(rest)) >>
                                                    8 * prefix_len,
                                .key = rest + LSMI_HEAD_LEN - prefix_len,
                                .key_len = prefix_len + suffix_len - 8};
}

/* Gathers the partitions [i, end) of a block with LSMI_SHAPE_SINGLE_ROWS and 16-bit offsets, as far
 * as their keys' lengths take one byte. Returns the next partition. A count of permanent rows never
 * touches their memory. */
__attribute__((noinline)) static uint32_t gather_single_rows(const struct lsmi_block *b, size_t i,
                                                             size_t end, uint64_t high,
                                                             bool prefetches,
                                                             struct model_entry *restrict out)
{
    const uint32_t prefix_len = (uint32_t)b->prefix.len;
    const bool are_permanent = b->shape & LSMI_SHAPE_PERMANENT;
    for (; i < end; i++, out++) {
        const uint8_t *record = b->bytes + base_get_le16(b->keys.offsets + 2 * i);
        if (*record >= 0x80)
            break;

        const uint32_t suffix_len = *record >> 1;
        const uint8_t *ckey = record + 1 + suffix_len - LSMI_HEAD_LEN + (i < 0x80 ? 1 : 2);
        if (*ckey >= 0x80)
            break;

        const uint32_t row_at = base_get_le16(b->rows.offsets + 2 * i) + 1u;
        const uint32_t row_end = base_get_le16(b->rows.offsets + 2 * i + 2);
        const struct model_entry key = get_key_entry(
            high, prefix_len, load_head(&b->keys, (uint32_t)i), record + 1, suffix_len);
        model_entry_set_row(out, &key, base_slice(ckey + 1, *ckey),
                            base_slice(b->bytes + row_at, row_end - row_at),
                            are_permanent || model_entry_flags_are_permanent(b->bytes[row_at]));
        if (prefetches)
            __builtin_prefetch(b->bytes + row_end, 0, 2);
    }
    return (uint32_t)i;
}

/* Appends the rows of a partition without markers. `key` is its result of get_key_entry(). */
static int gather_rows(const struct lsmi_block *b, const struct lsmi_block_partition *p,
                       const struct model_entry *key, struct model_entries *list)
{
    for (uint32_t row = p->row_begin; row < p->row_end; row++) {
        const struct record r = get_record(b, &b->rows, row);

        struct base_slice ckey = {p->ckey_prefix.data, p->ckey_prefix.len + r.suffix_len};
        if (r.suffix_len) {
            uint8_t *at = base_arena_alloc_aligned(&list->arena, ckey.len + LSMI_HEAD_LEN, 1);
            if (!at)
                return BASE_E_NOMEM;
            list->size_bytes += ckey.len;
            ckey.data = at;
            at = lsmi_put_raw(at, p->ckey_prefix.data, p->ckey_prefix.len);
            at = lsmi_put_raw(at, b->rows.heads + (size_t)row * LSMI_HEAD_LEN, LSMI_HEAD_LEN);
            lsmi_put_raw(at, r.rest, rest_len(r.suffix_len));
        }

        model_entry_set_row(&list->items[list->count++], key, ckey, body_of(&r),
                            model_entry_flags_are_permanent(*r.body));
    }
    return BASE_OK;
}

int lsmi_block_gather(const struct lsmi_block *b, uint32_t *part, int64_t token_upto,
                      bool prefetches, struct model_entries *list)
{
    uint32_t end = b->keys.count - lsmi_block_continues(b);
    const uint32_t prefix_len = (uint32_t)b->prefix.len, room = list->count_max - list->count;
    if (b->columnar || prefix_len > LSMI_HEAD_LEN)
        return BASE_OK;

    if (token_upto < INT64_MAX) {
        uint8_t token[8];
        bool equal;
        model_token_put(token, token_upto + 1);
        const uint32_t past = lsmi_block_find_partition(b, base_slice(token, sizeof token), &equal);
        end = past < end ? past : end;
    }

    const uint32_t used =
        b->shape & LSMI_SHAPE_PERMANENT ? get_offset(b, b->keys.offsets, b->keys.count) : b->size;
    for (uint32_t at = 0; *part == 0 && at < used && at < PREFETCH_BYTES_MAX; at += 64)
        __builtin_prefetch(b->bytes + at);

    const uint64_t high = base_get_be64(b->prefix.data) & ~(UINT64_MAX >> 8 * prefix_len);
    if ((b->shape & LSMI_SHAPE_SINGLE_ROWS) && !b->wide) {
        const uint32_t first = *part;
        *part = gather_single_rows(b, first, first + room < end ? first + room : end, high,
                                   prefetches, list->items + list->count);
        list->count += *part - first;
    }

    for (; *part < end; ++*part) {
        const struct record r = get_record(b, &b->keys, *part);
        struct lsmi_block_partition p;
        struct base_reader in = {r.body, r.end};
        uint64_t row_begin;
        if (r.flag_bit || !base_get_varint(&in, &row_begin) ||
            !base_get_bytes(&in, &p.ckey_prefix)) {
            lsmi_block_get_partition(b, *part, &p);
        } else {
            p.row_begin = (uint32_t)row_begin;
            p.row_end = *part + 1 < b->keys.count ? row_begin_of(b, *part + 1) : b->rows.count;
        }

        if ((r.flag_bit && (p.continued || p.has_markers || p.static_row.len)) ||
            p.row_end - p.row_begin >= list->count_max - list->count)
            break;
        const struct model_entry key =
            get_key_entry(high, prefix_len, load_head(&b->keys, *part), r.rest, r.suffix_len);
        if (r.flag_bit)
            BASE_TRY(model_entries_add_deletion(list, &key, p.deletion));
        BASE_TRY(gather_rows(b, &p, &key, list));
    }
    return BASE_OK;
}

/* Index blocks. */

uint32_t lsmi_index_find(const struct lsmi_block *b, struct base_slice key)
{
    BASE_ASSERT(b->keys.count > 0);
    struct base_slice suffix = {0};
    bool equal;
    int c = strip_prefix(b->prefix, key, &suffix);
    if (c)
        return c < 0 ? 0 : b->keys.count - 1;
    uint32_t i = keys_lower_bound(b, &b->keys, 0, b->keys.count, suffix, true, &equal);
    return i ? i - 1 : 0;
}

int lsmi_index_compare(const struct lsmi_block *b, uint32_t i, struct base_slice key)
{
    struct base_slice suffix = {0};
    int c = strip_prefix(b->prefix, key, &suffix);
    if (c)
        return -c;
    uint32_t own_head = load_head(&b->keys, i), other_head = lsmi_key_head(suffix);
    return own_head != other_head ? (own_head > other_head) - (own_head < other_head)
                                  : compare_suffix(b, &b->keys, i, suffix);
}

struct base_slice lsmi_index_outline(const struct lsmi_block *b, uint32_t i)
{
    const struct record r = get_record(b, &b->keys, i);
    return body_of(&r);
}

/* Validation of index blocks. */

/* Checks that the records fill [begin, end) with ascending offsets, and that each suffix lies
 * within its record. */
static bool check_records(const struct lsmi_block *b, const struct lsmi_keys *keys, uint32_t begin,
                          uint32_t end)
{
    if (get_offset(b, keys->offsets, 0) != begin ||
        get_offset(b, keys->offsets, keys->count) != end)
        return false;
    for (uint32_t i = 0; i < keys->count; i++) {
        uint32_t from = get_offset(b, keys->offsets, i), upto = get_offset(b, keys->offsets, i + 1);
        if (from < begin || from >= upto || upto > end)
            return false;
        struct base_reader in = {b->bytes + from, b->bytes + upto};
        uint64_t v;
        struct base_slice rest;
        if (!base_get_varint(&in, &v) || (v >> 1) > MODEL_PKEY_LEN_MAX + MODEL_CKEY_LEN_MAX ||
            !base_get_raw(&in, rest_len((uint32_t)(v >> 1)), &rest))
            return false;
    }
    return true;
}

bool lsmi_block_parse_index(struct lsmi_block *b)
{
    if (b->size < LSMI_INDEX_HEADER_LEN || b->bytes[0] != LSMI_BLOCK_INDEX ||
        (b->bytes[1] & ~LSMI_BLOCK_WIDE))
        return false;

    b->flags = b->bytes[1];
    b->wide = b->flags & LSMI_BLOCK_WIDE;
    b->prefix.len = base_get_le16(b->bytes + 2);
    uint64_t count = base_get_le32(b->bytes + 4), width = b->wide ? 4 : 2;
    b->level = base_get_le32(b->bytes + 8);
    b->child_base = base_get_le64(b->bytes + 12);

    uint64_t heads = LSMI_INDEX_HEADER_LEN, ends = heads + count * LSMI_HEAD_LEN,
             offsets = ends + count * 4;
    uint64_t prefix = offsets + (count + 1) * width, at = prefix + b->prefix.len;
    if (at > b->size || b->level == 0 || b->level > LSMI_LEVELS_MAX)
        return false;

    b->keys = (struct lsmi_keys){b->bytes + heads, b->bytes + offsets, (uint32_t)count};
    b->child_ends = b->bytes + ends;
    b->prefix.data = b->bytes + prefix;
    if (!check_records(b, &b->keys, (uint32_t)at, b->size))
        return false;

    for (uint32_t i = 0, end = 0; i < count; i++) {
        uint32_t next = base_get_le32(b->child_ends + (size_t)i * 4);
        struct record r = get_record(b, &b->keys, i);
        const size_t body_len = body_of(&r).len;
        if (next <= end ||
            (r.flag_bit ? b->level != 1 || body_len <= LSMI_OUTLINE_HEADER_LEN : body_len != 0))
            return false;
        end = next;
    }
    return true;
}
