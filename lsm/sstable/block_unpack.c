/* Data block decoding. See "Data block" in docs/formats/sstable.md.
 *
 * A columnar block is copied and parsed, but not expanded. The rest of this comment is about row
 * blocks.
 *
 * A packed block consists of columns of numbers (lengths, flags and timestamps, not CQL columns)
 * followed by five runs of bytes: partition keys, clustering key prefixes, partition extras (flags,
 * tombstones and static row), clustering key suffixes and bodies. One pass over the partitions and
 * one over the rows read these in parallel and write records that are searched and read in place
 * (block.h) without further validation. The first four bytes of each key after the common prefix,
 * its head, go into a separate array for binary search.
 *
 * Invariants:
 *  1. Every length is checked against the remainder of its run before it is used. Reads may overrun
 *     by at most LSMI_READ_SLACK bytes, and writes by at most LSMI_WRITE_SLACK bytes.
 *  2. The size in the header determines the allocation. It is bounded by the largest size to which
 *     the packed bytes can expand, and the records must fill it exactly. */
#include "lsm/sstable/block.h"
#include "lsm/sstable/block_layout.h"
#include "model/row/span.h"

struct unpack {
    /* from the header: the two counts, and the unpacked size in bytes */
    uint64_t partitions, rows, size;
    int64_t ts_min; /* base of the timestamp column */
    uint8_t flags;
    enum lsmi_key_format key_format;
    uint64_t common; /* prefix that all rows share after their headers */
    uint8_t common_len;
    struct lsmi_column columns[LSMI_COLUMN_COUNT];
    /* The input: the read position in each run of bytes, the start of the bodies, and the end of
     * the packed block. */
    const uint8_t *pkeys, *prefixes, *extras, *suffixes, *bodies, *bodies_begin, *end;
    /* The output: its start, the next record, its end including slack, and the arrays. */
    uint8_t *memory, *at, *limit, *heads, *row_heads, *offsets, *row_offsets;
    bool wide; /* offsets are u32 */
};

size_t lsmi_common_prefix(const uint8_t *a, const uint8_t *b, size_t n)
{
    size_t i = 0;
    while (i + 8 <= n) {
        uint64_t difference = base_get_le64(a + i) ^ base_get_le64(b + i);
        if (difference)
            return i + (size_t)__builtin_ctzll(difference) / 8;
        i += 8;
    }
    while (i < n && a[i] == b[i])
        i++;
    return i;
}

/* Derived keys. */

/* Returns true if `s` contains a zero byte. Tests eight bytes at a time. */
static inline bool has_zero_byte(struct base_slice s)
{
    const uint64_t ones = 0x0101010101010101, tops = ones << 7;
    if (BASE_UNLIKELY(s.len < 8 || s.len > 64))
        return memchr(s.data, 0, s.len) != NULL;
    uint64_t last = base_get_le64(s.data + s.len - 8), found = (last - ones) & ~last & tops;
    for (size_t i = 0; i + 8 < s.len; i += 8) {
        uint64_t v = base_get_le64(s.data + i);
        found |= (v - ones) & ~v & tops;
    }
    return found != 0;
}

bool lsmi_key_derive(enum lsmi_key_format key_format, struct base_slice escaped, uint8_t out[8])
{
    uint8_t scratch[LSMI_KEY_DERIVED_MAX];
    if (escaped.len == 0 || escaped.len > sizeof scratch)
        return false;

    if (has_zero_byte(escaped)) { /* 00 is escaped as 00 ff */
        size_t len = 0;
        for (size_t i = 0; i < escaped.len; i++) {
            scratch[len++] = escaped.data[i];
            if (escaped.data[i] == 0 && (++i == escaped.len || escaped.data[i] != 0xff))
                return false;
        }
        escaped = base_slice(scratch, len);
    }

    if (key_format == LSMI_KEYS_TOKEN) {
        model_token_put(out, model_token(escaped));
    } else {
        memset(out, 0, 8);
        memcpy(out, escaped.data, escaped.len < 8 ? escaped.len : 8);
    }
    return true;
}

/* Returns the full pkey of a stored key, rebuilt in `scratch` if necessary. Returns an empty slice
 * if the key is invalid. */
static inline struct base_slice restore_key(enum lsmi_key_format key_format, const uint8_t *key,
                                            size_t len, uint8_t scratch[LSMI_KEY_DERIVED_MAX + 10])
{
    if (key_format == LSMI_KEYS_WHOLE)
        return base_slice(key, len);
    if (!lsmi_key_derive(key_format, base_slice(key, len), scratch))
        return (struct base_slice){0};
    memcpy(scratch + 8, key, len);
    scratch[8 + len] = 0;
    scratch[9 + len] = 1;
    return base_slice(scratch, len + 10);
}

/* Header and columns. */

static bool get_column(struct base_reader *in, uint64_t count, struct lsmi_column *c)
{
    uint8_t width;
    struct base_slice numbers;
    if (!base_get_u8(in, &width) || width > 8 || !base_get_varint(in, &c->least) ||
        !base_get_raw(in, count * width, &numbers))
        return false;
    c->at = in->next - numbers.len;
    c->width = width;
    c->mask = width == 8 ? UINT64_MAX : ((uint64_t)1 << 8 * width) - 1;
    return true;
}

/* Sums a column. Returns false if a value exceeds `limit`, which must be less than 2^32. */
static bool sum_column(const struct lsmi_column *c, uint64_t count, uint64_t limit, uint64_t *sum)
{
    *sum = 0;
    if (count == 0)
        return true;
    if (c->least > limit)
        return false;
    if (c->width == 0) {
        *sum = c->least * count;
        return true;
    }
    uint64_t greatest = 0;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t v = lsmi_column_get(c, i);
        greatest = v > greatest ? v : greatest;
        *sum += v;
    }
    return greatest <= limit;
}

/* Parses the header and the columns and locates the runs of bytes. Returns false if the block is
 * malformed. */
static bool parse_header(struct base_slice packed, struct unpack *u)
{
    struct base_reader in = base_reader(packed);
    struct base_slice common;
    uint8_t kind;
    u->end = packed.data + packed.len;
    if (packed.len > INT32_MAX || !base_get_u8(&in, &kind) || kind != LSMI_BLOCK_DATA ||
        !base_get_u8(&in, &u->flags) || (u->flags & ~LSMI_BLOCK_DATA_FLAGS) ||
        !base_get_varint(&in, &u->partitions) || !base_get_varint(&in, &u->rows) ||
        !base_get_varint(&in, &u->size) || !base_get_zigzag(&in, &u->ts_min) ||
        !base_get_u8(&in, &u->common_len) || u->common_len > LSMI_SHARED_ROW_PREFIX_MAX ||
        !base_get_raw(&in, u->common_len, &common))
        return false;

    u->common = base_get_le64(in.next - u->common_len);
    u->key_format = (u->flags & LSMI_BLOCK_KEY_FORMAT_MASK) >> 3;

    /* Bound the counts and the unpacked size by the packed length, so that a malformed header
     * cannot cause a huge allocation or loop. Each partition takes at least one byte of key, and
     * all but two of its rows take at least one byte each. */
    if (u->key_format >= LSMI_KEYS_FORMAT_COUNT || u->partitions == 0 ||
        u->partitions > packed.len || u->rows > packed.len + 2 * u->partitions ||
        u->size > packed.len + 64 * u->partitions + 40 * u->rows + 64 || u->size > INT32_MAX)
        return false;

    for (int i = 0; i < LSMI_COLUMN_COUNT; i++)
        if (!get_column(&in, i < LSMI_COLUMN_SUFFIX_LEN ? u->partitions : u->rows, &u->columns[i]))
            return false;

    /* Locate the runs. The suffixes take the space between the extras and the bodies, and the pass
     * over the rows must consume it exactly. */
    uint64_t keys, prefixes, extras, bodies, left = base_reader_left(&in);
    if (!sum_column(&u->columns[LSMI_COLUMN_KEY_LEN], u->partitions, left, &keys) ||
        !sum_column(&u->columns[LSMI_COLUMN_PREFIX_LEN], u->partitions, left, &prefixes) ||
        !sum_column(&u->columns[LSMI_COLUMN_EXTRA_LEN], u->partitions, left, &extras) ||
        !sum_column(&u->columns[LSMI_COLUMN_BODY_LEN], u->rows, left, &bodies) ||
        keys + prefixes + extras + bodies > left)
        return false;

    u->pkeys = in.next;
    u->prefixes = u->pkeys + keys;
    u->extras = u->prefixes + prefixes;
    u->suffixes = u->extras + extras;
    u->bodies = u->bodies_begin = u->end - bodies;
    return true;
}

/* Records. */

static inline bool has_capacity(const struct unpack *u, const uint8_t *at, uint64_t len)
{
    return len + 40 <= (uint64_t)(u->limit - at); /* 40 covers varints and copy overruns */
}

static inline void put_offset(const struct unpack *u, uint8_t *offsets, uint64_t i,
                              const uint8_t *at)
{
    size_t offset = (size_t)(at - u->memory);
    if (u->wide)
        base_put_le32(offsets + i * 4, (uint32_t)offset);
    else
        base_put_le16(offsets + i * 2, (uint16_t)offset);
}

/* Copies a typically short string eight bytes at a time. May read and write up to seven bytes too
 * many. */
static inline uint8_t *copy_by_words(uint8_t *at, const uint8_t *data, size_t len)
{
    if (BASE_UNLIKELY(len > 64))
        return lsmi_put_raw(at, data, len);
    for (size_t i = 0; i < len; i += 8)
        memcpy(at + i, data + i, 8);
    return at + len;
}

/* Lays out the arrays and writes the common prefix of the first and last partition keys. */
static bool lay_out_arrays(struct unpack *u, struct base_slice *prefix)
{
    uint8_t one[LSMI_KEY_DERIVED_MAX + 10], two[LSMI_KEY_DERIVED_MAX + 10];
    const struct lsmi_column *lens = &u->columns[LSMI_COLUMN_KEY_LEN];
    size_t last_len = lsmi_column_get(lens, u->partitions - 1);
    struct base_slice first = restore_key(u->key_format, u->pkeys, lsmi_column_get(lens, 0), one),
                      last = restore_key(u->key_format, u->prefixes - last_len, last_len, two);
    size_t n = first.len < last.len ? first.len : last.len, width = u->wide ? 4 : 2;
    size_t same = lsmi_common_prefix(first.data, last.data, n < UINT16_MAX ? n : UINT16_MAX);

    uint64_t arrays = (u->partitions + u->rows) * (LSMI_HEAD_LEN + width) + 2 * width;
    if (arrays + same > u->size)
        return false;

    u->heads = u->memory;
    u->row_heads = u->heads + u->partitions * LSMI_HEAD_LEN;
    u->offsets = u->row_heads + u->rows * LSMI_HEAD_LEN;
    u->row_offsets = u->offsets + (u->partitions + 1) * width;
    u->at = u->row_offsets + (u->rows + 1) * width;

    *prefix = base_slice(u->at, same);
    u->at = lsmi_put_raw(u->at, first.data, same);
    return true;
}

/* Writes the head and record of a full pkey. Returns the end of the record, or NULL if the key is
 * invalid. */
static uint8_t *put_key(uint8_t *at, uint8_t *head, struct base_slice key, size_t prefix_len,
                        bool extra)
{
    if (key.len < LSMI_PKEY_LEN_MIN || key.len < prefix_len || key.len > MODEL_PKEY_LEN_MAX)
        return NULL;
    struct base_slice suffix = base_slice(key.data + prefix_len, key.len - prefix_len);
    base_put_be32(head, lsmi_key_head(suffix));
    at = base_put_varint(at, (uint64_t)suffix.len << 1 | extra);
    return suffix.len > LSMI_HEAD_LEN
               ? lsmi_put_raw(at, suffix.data + LSMI_HEAD_LEN, suffix.len - LSMI_HEAD_LEN)
               : at;
}

/* Fast path of put_key() for a key stored without its token. Requires that at most 4 bytes of the
 * token are in the prefix, which is nearly always true. */
static inline uint8_t *put_token_key(uint8_t *at, uint8_t *head, const uint8_t *key, size_t len,
                                     size_t prefix_len, bool extra)
{
    uint8_t bytes[8];
    if (!lsmi_key_derive(LSMI_KEYS_TOKEN, base_slice(key, len), bytes))
        return NULL;
    uint64_t token = base_get_le64(bytes) >> 8 * prefix_len;
    base_put_le32(head, (uint32_t)token);
    at = base_put_varint(at, (uint64_t)(len + 10 - prefix_len) << 1 | extra);
    base_put_le32(at, (uint32_t)(token >> 32));
    at = copy_by_words(at + 4 - prefix_len, key, len);
    base_put_le16(at, 0x100);
    return at + 2;
}

/* Writes the partition records. Here and below, columns and run pointers are copied to locals
 * because the compiler must assume that any byte store may alias *u, and would reload them. */
static bool put_partitions(struct unpack *u, size_t prefix_len)
{
    const struct lsmi_column key_lens = u->columns[LSMI_COLUMN_KEY_LEN],
                             row_counts = u->columns[LSMI_COLUMN_ROWS],
                             ckey_lens = u->columns[LSMI_COLUMN_PREFIX_LEN],
                             extra_lens = u->columns[LSMI_COLUMN_EXTRA_LEN];
    const uint8_t *pkeys = u->pkeys, *prefixes = u->prefixes, *extras = u->extras;
    const uint64_t partitions = u->partitions, rows = u->rows;
    const bool use_fast_path = u->key_format == LSMI_KEYS_TOKEN && prefix_len <= 4;
    uint8_t *at = u->at, *head = u->heads, scratch[LSMI_KEY_DERIVED_MAX + 10];
    uint64_t row = 0;

    for (uint64_t i = 0; i < partitions; i++, head += LSMI_HEAD_LEN) {
        size_t key_len = lsmi_column_get(&key_lens, i), ckey_len = lsmi_column_get(&ckey_lens, i),
               extra_len = lsmi_column_get(&extra_lens, i);
        put_offset(u, u->offsets, i, at);

        /* A restored key has up to 10 more bytes than the stored one: its token and terminator. Its
         * common prefix is stored once for the block, so only the rest needs space here. Asking for
         * the whole key could reject a valid block, because the output has no spare room. */
        size_t key_capacity = key_len + 10 > prefix_len ? key_len + 10 - prefix_len : 0;
        if (ckey_len > MODEL_CKEY_LEN_MAX ||
            !has_capacity(u, at, key_capacity + ckey_len + extra_len))
            return false;

        at = use_fast_path ? put_token_key(at, head, pkeys, key_len, prefix_len, extra_len > 0)
                           : put_key(at, head, restore_key(u->key_format, pkeys, key_len, scratch),
                                     prefix_len, extra_len > 0);
        if (!at)
            return false;

        const uint8_t *body = at;
        at = base_put_varint(at, row);
        at = base_put_varint(at, ckey_len);
        at = copy_by_words(at, prefixes, ckey_len);
        if (BASE_UNLIKELY(extra_len)) {
            struct lsmi_block_partition p;
            at = lsmi_put_raw(at, extras, extra_len);
            if (!lsmi_partition_decode(base_slice(body, (size_t)(at - body)), true, &p) ||
                (p.continued && i > 0))
                return false;
            extras += extra_len;
        }

        pkeys += key_len;
        prefixes += ckey_len;
        uint64_t row_count = lsmi_column_get(&row_counts, i);
        if (row_count > rows - row)
            return false;
        row += row_count;
    }

    put_offset(u, u->offsets, partitions, at);
    u->at = at;
    return row == rows;
}

/* Writes a ckey suffix of `len` bytes: its first four bytes to `head` and the remainder to `at`. If
 * `lacks_position_byte`, the last byte is a MODEL_KEY_AT that was not stored. */
static inline uint8_t *put_suffix(uint8_t *at, uint8_t *head, const uint8_t *from, size_t len,
                                  bool lacks_position_byte)
{
    size_t stored = len - lacks_position_byte;
    if (BASE_LIKELY(len <= 8)) {
        uint64_t v = base_get_le64(from);
        v &= stored == 8 ? UINT64_MAX : ((uint64_t)1 << 8 * stored) - 1;
        v |= lacks_position_byte ? (uint64_t)MODEL_KEY_AT << 8 * stored : 0;
        base_put_le32(head, (uint32_t)v);
        base_put_le64(at, v >> 32);
        return at + (len > LSMI_HEAD_LEN ? len - LSMI_HEAD_LEN : 0);
    }
    memcpy(head, from, LSMI_HEAD_LEN);
    at = copy_by_words(at, from + LSMI_HEAD_LEN, stored - LSMI_HEAD_LEN);
    if (lacks_position_byte)
        *at++ = MODEL_KEY_AT;
    return at;
}

enum { ROW_BATCH = 32 };

/* Decodes entries [from, from + n) of a column. */
static inline void read_column(const struct lsmi_column *c, uint64_t from, size_t n, uint64_t *out)
{
    const uint64_t least = c->least, mask = c->mask;
    const size_t width = c->width;
    const uint8_t *at = c->at + from * width;
    if (width == 0) {
        for (size_t i = 0; i < n; i++)
            out[i] = least;
        return;
    }
    for (size_t i = 0; i < n; i++, at += width)
        out[i] = least + (base_get_le64(at) & mask);
}

/* Writes the records of `n` rows (at most ROW_BATCH) of one partition, starting at `row`. `markers`
 * is true if the partition's flags allow range tombstone markers. Returns false if the input is
 * malformed. */
static bool put_rows(struct unpack *u, uint64_t row, size_t n, size_t prefix_len, bool markers)
{
    uint64_t lens[ROW_BATCH], body_lens[ROW_BATCH], flags[ROW_BATCH], ts[ROW_BATCH];
    read_column(&u->columns[LSMI_COLUMN_SUFFIX_LEN], row, n, lens);
    read_column(&u->columns[LSMI_COLUMN_BODY_LEN], row, n, body_lens);
    read_column(&u->columns[LSMI_COLUMN_FLAGS], row, n, flags);
    read_column(&u->columns[LSMI_COLUMN_TS], row, n, ts);

    const uint8_t *suffixes = u->suffixes, *bodies = u->bodies, *const end = u->bodies_begin;
    const uint64_t common = u->common, ts_min = (uint64_t)u->ts_min;
    const size_t head_len = LSMI_ROW_HEADER_LEN + u->common_len;
    const bool omits_key_at = u->flags & LSMI_BLOCK_OMITS_KEY_AT;
    uint8_t *at = u->at, *head = u->row_heads + row * LSMI_HEAD_LEN;

    for (size_t i = 0; i < n; i++, head += LSMI_HEAD_LEN) {
        size_t len = lens[i] >> 1, body_len = body_lens[i];
        bool marker = lens[i] & 1, lacks_position_byte = omits_key_at && !marker && len > 0;
        if (prefix_len + len - 1 >= MODEL_CKEY_LEN_MAX ||
            len - lacks_position_byte > (size_t)(end - suffixes) ||
            !has_capacity(u, at, len + body_len))
            return false;

        put_offset(u, u->row_offsets, row + i, at);
        at = base_put_varint(at, lens[i]);
        at = put_suffix(at, head, suffixes, len, lacks_position_byte);
        suffixes += len - lacks_position_byte;

        if (BASE_LIKELY(!marker)) {
            *at = (uint8_t)flags[i];
            base_put_le64(at + 1, ts_min + ts[i]);
            base_put_le64(at + LSMI_ROW_HEADER_LEN, common);
            at += head_len;
        } else {
            struct model_deletion before, after;
            if (!markers || !lsmi_marker_decode(base_slice(bodies, body_len), &before, &after))
                return false;
        }

        at = copy_by_words(at, bodies, body_len);
        bodies += body_len;
    }

    u->at = at;
    u->suffixes = suffixes;
    u->bodies = bodies;
    return true;
}

/* Writes the row records of all partitions. Returns false unless they consume the input and fill
 * the output exactly. */
static bool put_all_rows(struct unpack *u)
{
    const uint8_t *extras = u->extras;
    uint64_t row = 0;
    for (uint64_t i = 0; i < u->partitions; i++) {
        uint64_t end = row + lsmi_column_get(&u->columns[LSMI_COLUMN_ROWS], i),
                 prefix_len = lsmi_column_get(&u->columns[LSMI_COLUMN_PREFIX_LEN], i),
                 extra_len = lsmi_column_get(&u->columns[LSMI_COLUMN_EXTRA_LEN], i);
        bool markers = extra_len && (*extras & LSMI_PARTITION_MARKERS);
        extras += extra_len;

        while (row < end) {
            size_t n = end - row < ROW_BATCH ? end - row : ROW_BATCH;
            if (!put_rows(u, row, n, prefix_len, markers))
                return false;
            row += n;
        }
    }

    put_offset(u, u->row_offsets, u->rows, u->at);
    return u->suffixes == u->bodies_begin && u->at == u->memory + u->size;
}

/* Does the work of put_all_rows() for a block with LSMI_SHAPE_SINGLE_ROWS. */
static bool put_single_rows(struct unpack *u)
{
    const struct lsmi_column prefix_lens = u->columns[LSMI_COLUMN_PREFIX_LEN],
                             body_lens = u->columns[LSMI_COLUMN_BODY_LEN],
                             flags = u->columns[LSMI_COLUMN_FLAGS], ts = u->columns[LSMI_COLUMN_TS];
    const uint8_t *bodies = u->bodies;
    uint8_t *at = u->at;
    memset(u->row_heads, 0, u->rows * LSMI_HEAD_LEN);

    for (uint64_t i = 0; i < u->rows; i++) {
        const size_t body_len = lsmi_column_get(&body_lens, i);
        if (lsmi_column_get(&prefix_lens, i) == 0 || !has_capacity(u, at, body_len))
            return false;

        put_offset(u, u->row_offsets, i, at);
        *at++ = 0; /* the length of the suffix */
        *at = (uint8_t)lsmi_column_get(&flags, i);
        base_put_le64(at + 1, (uint64_t)u->ts_min + lsmi_column_get(&ts, i));
        base_put_le64(at + LSMI_ROW_HEADER_LEN, u->common);
        at = copy_by_words(at + LSMI_ROW_HEADER_LEN + u->common_len, bodies, body_len);
        bodies += body_len;
    }

    put_offset(u, u->row_offsets, u->rows, at);
    return u->suffixes == u->bodies_begin && at == u->memory + u->size;
}

static bool is_constant(const struct lsmi_column *c, uint64_t value)
{
    return c->width == 0 && c->least == value;
}

static uint8_t get_shape(const struct unpack *u)
{
    if (!is_constant(&u->columns[LSMI_COLUMN_ROWS], 1) ||
        !is_constant(&u->columns[LSMI_COLUMN_EXTRA_LEN], 0) ||
        !is_constant(&u->columns[LSMI_COLUMN_SUFFIX_LEN], 0))
        return 0;
    const struct lsmi_column *flags = &u->columns[LSMI_COLUMN_FLAGS];
    for (uint64_t i = 0; i < (flags->width ? u->rows : 1); i++)
        if (!model_entry_flags_are_permanent((uint8_t)lsmi_column_get(flags, i)))
            return LSMI_SHAPE_SINGLE_ROWS;
    return LSMI_SHAPE_SINGLE_ROWS | LSMI_SHAPE_PERMANENT;
}

/* Parses the columnar data block in b->bytes. Fails with CORRUPT or NOMEM. */
static int parse_columnar(struct lsmi_block *b)
{
    struct base_reader in = base_reader(base_slice(b->bytes + 1, b->size - 1));
    struct lsmi_block_partition p;
    uint64_t expanded_size;
    if (!base_get_u8(&in, &b->flags) || (b->flags & ~LSMI_BLOCK_CONTINUES) ||
        !base_get_varint(&in, &expanded_size) || expanded_size > INT32_MAX ||
        !base_get_bytes(&in, &b->prefix) || b->prefix.len < LSMI_PKEY_LEN_MIN ||
        b->prefix.len > MODEL_PKEY_LEN_MAX || !base_get_bytes(&in, &b->extras) ||
        !lsmi_extras_decode(b->extras, &p) || p.has_markers)
        return BASE_E_CORRUPT;
    BASE_TRY(model_columnar_parse(base_slice(in.next, base_reader_left(&in)), &b->columnar));
    b->expanded_size = (uint32_t)expanded_size;
    b->keys.count = 1;
    b->rows.count = b->columnar->row_count;
    return BASE_OK;
}

static int unpack_columnar(struct base_slice packed, struct lsmi_block **spare,
                           struct lsmi_block **out)
{
    if (packed.len > INT32_MAX)
        return BASE_E_CORRUPT;
    struct lsmi_block *b = lsmi_block_reuse(spare, (uint32_t)packed.len);
    if (!b)
        return BASE_E_NOMEM;
    memcpy(b->bytes, packed.data, packed.len);
    const int rc = parse_columnar(b);
    if (rc)
        lsmi_block_unpin(b);
    else
        *out = b;
    return rc;
}

int lsmi_block_unpack(struct base_slice packed, struct lsmi_block **spare, struct lsmi_block **out)
{
    struct unpack u;
    struct base_slice prefix;
    *out = NULL;
    if (packed.len > 0 && packed.data[0] == LSMI_BLOCK_COLUMNAR)
        return unpack_columnar(packed, spare, out);

    if (!parse_header(packed, &u))
        return BASE_E_CORRUPT;

    struct lsmi_block *b = lsmi_block_reuse(spare, (uint32_t)u.size);
    if (!b)
        return BASE_E_NOMEM;
    u.memory = b->bytes;
    u.limit = b->bytes + u.size + LSMI_WRITE_SLACK;
    u.wide = u.size > UINT16_MAX;

    b->shape = get_shape(&u);
    if (!lay_out_arrays(&u, &prefix) || !put_partitions(&u, prefix.len) ||
        !(b->shape & LSMI_SHAPE_SINGLE_ROWS ? put_single_rows(&u) : put_all_rows(&u))) {
        lsmi_block_unpin(b);
        return BASE_E_CORRUPT;
    }

    b->wide = u.wide;
    b->expanded_size = b->size;
    b->flags = u.flags;
    b->prefix = prefix;
    b->keys = (struct lsmi_keys){u.heads, u.offsets, (uint32_t)u.partitions};
    b->rows = (struct lsmi_keys){u.row_heads, u.row_offsets, (uint32_t)u.rows};
    *out = b;
    return BASE_OK;
}
