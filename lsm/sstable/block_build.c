/* Block builders. Entries are buffered with their full keys, and the block is packed in one step
 * when it is finished, because only then is it known what the entries share. block_unpack.c is the
 * inverse.
 *
 * A packed block stores lengths, flags and timestamps in columns, which are arrays of numbers with
 * one entry per partition or per row, not CQL columns. A key's head is its first four bytes after
 * the common prefix. A pkey is a token with its partition key, and a ckey is a clustering key.
 *
 * Invariants:
 *  1. Keys arrive in order (the writer checks this). A partition's common prefix is therefore that
 *     of its first and last ckey, and a block's is that of its first and last pkey.
 *  2. A block is smaller than 2 GiB, so offsets and lengths fit in a u32. */
#include "lsm/sstable/block.h"

#include "lsm/sstable/block_layout.h"
#include "model/row/merge.h"

#define BLOCK_LEN_MAX 0x7fffff00u
#define DELETION_LEN_MAX (2 * BASE_VARINT_LEN_MAX)
#define HEADER_LEN_MAX 64
#define ENTRY_OVERHEAD 8 /* estimated bytes for an entry's head, offset and lengths */
#define PARTITION_OVERHEAD 14

void lsmi_builder_init(struct lsmi_block_builder *b)
{
    *b = (struct lsmi_block_builder){0};
    base_buf_init(&b->bytes, BLOCK_LEN_MAX);
    base_buf_init(&b->extras, BLOCK_LEN_MAX);
}

void lsmi_builder_fini(struct lsmi_block_builder *b)
{
    base_buf_fini(&b->bytes);
    base_buf_fini(&b->extras);
    free(b->numbers);
    free(b->rows);
    free(b->partitions);
    lsmi_builder_init(b);
}

size_t lsmi_builder_size(const struct lsmi_block_builder *b)
{
    return b->payload_bytes + b->key_bytes + b->row_count * ENTRY_OVERHEAD;
}

int lsmi_builder_add_partition(struct lsmi_block_builder *b, const struct lsmi_block_partition *p)
{
    BASE_TRY(base_array_reserve((void **)&b->partitions, &b->partition_cap, b->partition_count + 1,
                                sizeof *b->partitions));
    BASE_TRY(base_buf_reserve(&b->bytes, p->pkey.len + p->static_row.len));
    struct lsmi_builder_partition *buffered = &b->partitions[b->partition_count];
    *buffered = (struct lsmi_builder_partition){.head = *p, .row_begin = (uint32_t)b->row_count};
    buffered->key_at = (uint32_t)b->bytes.len;
    buffered->key_len = (uint32_t)p->pkey.len;
    buffered->static_at = buffered->key_at + buffered->key_len;
    buffered->static_len = (uint32_t)p->static_row.len;
    BASE_TRY(base_buf_put_slice(&b->bytes, p->pkey));
    BASE_TRY(base_buf_put_slice(&b->bytes, p->static_row));
    b->payload_bytes += p->pkey.len + p->static_row.len + PARTITION_OVERHEAD;
    b->partition_count++;
    return BASE_OK;
}

static uint8_t *put_deletion(uint8_t *at, struct model_deletion d)
{
    return base_put_varint(base_put_varint(at, base_zigzag(d.ts)), base_zigzag(d.local_s));
}

/* Updates the partition's common prefix and the size estimate for a new row key. */
static void account_row_key(struct lsmi_block_builder *b, struct base_slice ckey)
{
    struct lsmi_builder_partition *p = &b->partitions[b->partition_count - 1];
    size_t before = b->row_count - p->row_begin;
    size_t prefix = ckey.len;
    if (before) {
        const struct lsmi_builder_row *first = &b->rows[p->row_begin];
        size_t n = p->prefix_len < ckey.len ? p->prefix_len : ckey.len;
        prefix = lsmi_common_prefix(b->bytes.data + first->key_at, ckey.data, n);
        b->key_bytes += (p->prefix_len - prefix) * before; /* earlier suffixes grow */
        b->key_bytes -= p->prefix_len - prefix;            /* the prefix shrinks */
    } else {
        b->key_bytes += prefix;
    }
    b->key_bytes += ckey.len - prefix;
    p->prefix_len = (uint32_t)prefix;
}

int lsmi_builder_add(struct lsmi_block_builder *b, const struct model_item *item)
{
    BASE_ASSERT(b->partition_count > 0);
    BASE_ASSERT(item->kind == MODEL_ITEM_ROW || item->kind == MODEL_ITEM_MARKER);
    BASE_TRY(base_array_reserve((void **)&b->rows, &b->row_cap, b->row_count + 1, sizeof *b->rows));

    bool marker = item->kind == MODEL_ITEM_MARKER;
    uint8_t body[1 + 2 * DELETION_LEN_MAX], *end = body;
    struct base_slice payload = item->row;
    if (marker) {
        bool before = !model_deletion_is_none(item->before),
             after = !model_deletion_is_none(item->after);
        BASE_ASSERT(before || after);
        *end++ = (uint8_t)((before ? LSMI_MARKER_BEFORE : 0) | (after ? LSMI_MARKER_AFTER : 0));
        end = before ? put_deletion(end, item->before) : end;
        end = after ? put_deletion(end, item->after) : end;
        payload = base_slice(body, (size_t)(end - body));
        b->partitions[b->partition_count - 1].head.has_markers = true;
    } else if (payload.len < LSMI_ROW_HEADER_LEN) {
        return BASE_E_CORRUPT;
    }

    BASE_TRY(base_buf_reserve(&b->bytes, item->ckey.len + payload.len));
    account_row_key(b, item->ckey);

    struct lsmi_builder_row *row = &b->rows[b->row_count++];
    *row = (struct lsmi_builder_row){(uint32_t)b->bytes.len, (uint32_t)item->ckey.len, 0,
                                     (uint32_t)payload.len, marker};
    row->payload_at = row->key_at + row->key_len;
    memcpy(b->bytes.data + row->key_at, item->ckey.data, item->ckey.len);
    memcpy(b->bytes.data + row->payload_at, payload.data, payload.len);
    b->bytes.len += item->ckey.len + payload.len;
    b->payload_bytes += payload.len;
    return BASE_OK;
}

/* Packing. */

static uint8_t partition_flags(const struct lsmi_block_partition *p, struct base_slice static_row)
{
    return (uint8_t)((model_deletion_is_none(p->deletion) ? 0 : LSMI_PARTITION_DELETION) |
                     (model_deletion_is_none(p->open) ? 0 : LSMI_PARTITION_OPEN) |
                     (static_row.len ? LSMI_PARTITION_STATIC : 0) |
                     (p->static_elsewhere ? LSMI_PARTITION_STATIC_ELSEWHERE : 0) |
                     (p->continued ? LSMI_PARTITION_CONTINUED : 0) |
                     (p->has_markers ? LSMI_PARTITION_MARKERS : 0));
}

/* Appends the partition's flags, deletions and static row to `out`. Most partitions have none. */
static int put_extras(struct base_buf *out, const struct lsmi_block_partition *p,
                      struct base_slice static_row)
{
    uint8_t flags = partition_flags(p, static_row), head[1 + 2 * DELETION_LEN_MAX], *at = head;
    if (!flags)
        return BASE_OK;
    *at++ = flags;
    if (flags & LSMI_PARTITION_DELETION)
        at = put_deletion(at, p->deletion);
    if (flags & LSMI_PARTITION_OPEN)
        at = put_deletion(at, p->open);
    int rc = base_buf_put(out, head, (size_t)(at - head));
    return !rc && static_row.len ? base_buf_put_bytes(out, static_row) : rc;
}

static struct base_slice partition_key_at(const struct lsmi_block_builder *b, size_t partition)
{
    const struct lsmi_builder_partition *p = &b->partitions[partition];
    return base_slice(b->bytes.data + p->key_at, p->key_len);
}

/* Returns true if the first 8 bytes of `pkey` can be derived from the rest in this format, and the
 * key ends with the two-byte terminator, so that those 10 bytes need not be stored. The first 8
 * bytes are the token or, in a secondary index file, the beginning of the indexed value. */
static bool is_key_derivable(enum lsmi_key_format key_format, struct base_slice pkey)
{
    uint8_t first[8];
    return pkey.len > 10 && pkey.data[pkey.len - 2] == 0 && pkey.data[pkey.len - 1] == 1 &&
           lsmi_key_derive(key_format, base_slice(pkey.data + 8, pkey.len - 10), first) &&
           memcmp(first, pkey.data, 8) == 0;
}

/* Returns the most compact form from which every partition key of the block can be restored. */
static enum lsmi_key_format choose_key_format(const struct lsmi_block_builder *b)
{
    enum lsmi_key_format key_format = is_key_derivable(LSMI_KEYS_TOKEN, partition_key_at(b, 0))
                                          ? LSMI_KEYS_TOKEN
                                          : LSMI_KEYS_TERM;
    for (size_t i = key_format == LSMI_KEYS_TOKEN; i < b->partition_count; i++)
        if (!is_key_derivable(key_format, partition_key_at(b, i)))
            return LSMI_KEYS_WHOLE;
    return key_format;
}

/* Returns the in-memory size of a key's record, excluding its body and its head. */
static inline size_t record_len(size_t suffix_len)
{
    return base_varint_len((uint64_t)suffix_len << 1) +
           (suffix_len > LSMI_HEAD_LEN ? suffix_len - LSMI_HEAD_LEN : 0);
}

/* The layout that lsmi_builder_finish() computes before it writes the block. */
struct plan {
    /* the values of each column; point into the builder's `numbers` */
    uint64_t *columns[LSMI_COLUMN_COUNT];
    enum lsmi_key_format key_format;
    size_t pkey_prefix;   /* length of the common prefix of the partition keys */
    size_t unpacked_size; /* unpacked size of the block */
    /* `first_flags`, `first_ts` and `first_bytes` are the flags, the timestamp and the 8 bytes
     * after the header of the first row. Range tombstone markers have no flags or timestamp of
     * their own, and repeat these values so that the columns do not get wider. `mismatch` has the
     * bits in which any row's first bytes differ from `first_bytes`, and `shortest` is the minimum
     * row length after the header. Together these two determine `common_len`. */
    uint64_t first_flags, first_ts, first_bytes, mismatch, shortest;
    int64_t ts_min;
    size_t common_len; /* length of the prefix that all rows share after their headers */
    bool at;           /* every row's ckey ends with MODEL_KEY_AT, which can then be omitted */
};

/* Returns the first 8 bytes after a row's header, zero-padded. */
static inline uint64_t first_bytes(const uint8_t *payload, size_t len)
{
    if (BASE_LIKELY(len >= LSMI_ROW_HEADER_LEN + 8))
        return base_get_le64(payload + LSMI_ROW_HEADER_LEN);
    uint8_t padded[8] = {0};
    memcpy(padded, payload + LSMI_ROW_HEADER_LEN, len - LSMI_ROW_HEADER_LEN);
    return base_get_le64(padded);
}

/* Adds rows [begin, end) of one partition, whose ckeys share `cut` bytes, to the plan. */
static void plan_rows(const struct lsmi_block_builder *b, size_t begin, size_t end, size_t cut,
                      struct plan *plan)
{
    uint64_t *const *columns = plan->columns;
    for (size_t i = begin; i < end; i++) {
        const struct lsmi_builder_row *r = &b->rows[i];
        const uint8_t *payload = b->bytes.data + r->payload_at;
        size_t len = r->key_len - cut;
        columns[LSMI_COLUMN_SUFFIX_LEN][i] = (uint64_t)len << 1 | r->marker;
        columns[LSMI_COLUMN_BODY_LEN][i] = r->payload_len;
        plan->unpacked_size += record_len(len) + r->payload_len;

        if (BASE_UNLIKELY(r->marker)) {
            columns[LSMI_COLUMN_FLAGS][i] = plan->first_flags;
            columns[LSMI_COLUMN_TS][i] = plan->first_ts;
            continue;
        }

        uint64_t ts = base_get_le64(payload + 1), after = r->payload_len - LSMI_ROW_HEADER_LEN;
        columns[LSMI_COLUMN_FLAGS][i] = payload[0];
        columns[LSMI_COLUMN_TS][i] = ts;
        plan->ts_min = (int64_t)ts < plan->ts_min ? (int64_t)ts : plan->ts_min;

        /* The ckey directly precedes the payload in `bytes`, so payload[-1] is its last byte. */
        plan->at &= len == 0 || payload[-1] == MODEL_KEY_AT;
        plan->mismatch |= first_bytes(payload, r->payload_len) ^ plan->first_bytes;
        plan->shortest = after < plan->shortest ? after : plan->shortest;
    }
}

/* Computes the block's column values, shared prefixes and unpacked size, and encodes b->extras.
 * Fails with NOMEM, or with LIMIT if the block is too large. */
static int plan_block(struct lsmi_block_builder *b, struct plan *plan)
{
    size_t np = b->partition_count, nr = b->row_count;
    BASE_TRY(base_array_reserve((void **)&b->numbers, &b->number_cap, 4 * (np + nr),
                                sizeof *b->numbers));

    *plan = (struct plan){.shortest = LSMI_SHARED_ROW_PREFIX_MAX, .at = true};
    for (size_t i = 0; i < 4; i++) {
        plan->columns[i] = b->numbers + i * np;
        plan->columns[4 + i] = b->numbers + 4 * np + i * nr;
    }

    size_t first_row_index = 0;
    while (first_row_index < nr && b->rows[first_row_index].marker)
        first_row_index++;
    if (first_row_index < nr) {
        const struct lsmi_builder_row *r = &b->rows[first_row_index];
        const uint8_t *payload = b->bytes.data + r->payload_at;
        plan->first_flags = payload[0];
        plan->first_ts = base_get_le64(payload + 1);
        plan->ts_min = (int64_t)plan->first_ts;
        plan->first_bytes = first_bytes(payload, r->payload_len);
    }

    struct base_slice first = partition_key_at(b, 0), last = partition_key_at(b, np - 1);
    size_t shorter = first.len < last.len ? first.len : last.len;
    plan->key_format = choose_key_format(b);
    plan->pkey_prefix =
        lsmi_common_prefix(first.data, last.data, shorter < UINT16_MAX ? shorter : UINT16_MAX);
    plan->unpacked_size = (np + nr) * LSMI_HEAD_LEN + plan->pkey_prefix;

    base_buf_reset(&b->extras);
    for (size_t i = 0; i < np; i++) {
        const struct lsmi_builder_partition *p = &b->partitions[i];
        size_t end = i + 1 < np ? b->partitions[i + 1].row_begin : nr;
        uint64_t *extra = &plan->columns[LSMI_COLUMN_EXTRA_LEN][i];
        const size_t extras_before = b->extras.len;
        BASE_TRY(put_extras(&b->extras, &p->head,
                            base_slice(b->bytes.data + p->static_at, p->static_len)));
        *extra = b->extras.len - extras_before;

        plan->columns[LSMI_COLUMN_KEY_LEN][i] =
            plan->key_format == LSMI_KEYS_WHOLE ? p->key_len : p->key_len - 10;
        plan->columns[LSMI_COLUMN_ROWS][i] = end - p->row_begin;
        plan->columns[LSMI_COLUMN_PREFIX_LEN][i] = p->prefix_len;
        plan->unpacked_size += record_len(p->key_len - plan->pkey_prefix) +
                               base_varint_len(p->row_begin) + base_varint_len(p->prefix_len) +
                               p->prefix_len + *extra;
        plan_rows(b, p->row_begin, end, p->prefix_len, plan);
    }

    size_t offsets = np + nr + 2;
    plan->unpacked_size += offsets * 2;
    if (plan->unpacked_size > UINT16_MAX)
        plan->unpacked_size += offsets * 2;

    size_t same = plan->mismatch ? (size_t)__builtin_ctzll(plan->mismatch) / 8 : 8;
    plan->common_len = first_row_index == nr ? 0 : same < plan->shortest ? same : plan->shortest;
    return plan->unpacked_size > BLOCK_LEN_MAX ? BASE_E_LIMIT : BASE_OK;
}

/* Writes a column of `n` numbers: the entry width, the minimum, and each number's difference from
 * the minimum. Returns the end of the column. */
static uint8_t *put_column(uint8_t *at, const uint64_t *numbers, size_t n)
{
    uint64_t least = n ? numbers[0] : 0, greatest = least;
    for (size_t i = 1; i < n; i++) {
        least = numbers[i] < least ? numbers[i] : least;
        greatest = numbers[i] > greatest ? numbers[i] : greatest;
    }
    uint64_t range = greatest - least;
    size_t width = range ? 8 - (size_t)__builtin_clzll(range) / 8 : 0;
    *at++ = (uint8_t)width;
    at = base_put_varint(at, least);
    for (size_t i = 0; i < n && width; i++, at += width)
        /* This writes 8 bytes although the entry has only `width`. The excess bytes are zero, and
         * the next write overwrites them. */
        base_put_le64(at, numbers[i] - least);
    return at;
}

/* Writes all columns. First makes the timestamps relative to the minimum, and subtracts the header
 * and the shared prefix from the body length of each row. */
static uint8_t *put_columns(const struct lsmi_block_builder *b, const struct plan *plan,
                            uint8_t *at)
{
    uint64_t *bodies = plan->columns[LSMI_COLUMN_BODY_LEN], *ts = plan->columns[LSMI_COLUMN_TS];
    const uint64_t *suffixes = plan->columns[LSMI_COLUMN_SUFFIX_LEN];
    for (size_t i = 0; i < b->row_count; i++) {
        bodies[i] -= suffixes[i] & 1 ? 0 : LSMI_ROW_HEADER_LEN + plan->common_len;
        ts[i] -= (uint64_t)plan->ts_min;
    }
    for (int i = 0; i < LSMI_COLUMN_COUNT; i++)
        at = put_column(at, plan->columns[i],
                        i < LSMI_COLUMN_SUFFIX_LEN ? b->partition_count : b->row_count);
    return at;
}

/* Writes the five byte sections that follow the columns: partition keys, ckey prefixes, partition
 * extras, ckey suffixes and bodies. */
static uint8_t *put_byte_sections(const struct lsmi_block_builder *b, const struct plan *plan,
                                  uint8_t *at)
{
    size_t np = b->partition_count, cut = plan->key_format == LSMI_KEYS_WHOLE ? 0 : 8;
    for (size_t i = 0; i < np; i++)
        at = lsmi_put_raw(at, partition_key_at(b, i).data + cut,
                          plan->columns[LSMI_COLUMN_KEY_LEN][i]);

    for (size_t i = 0; i < np; i++)
        if (b->partitions[i].prefix_len)
            at = lsmi_put_raw(at, b->bytes.data + b->rows[b->partitions[i].row_begin].key_at,
                              b->partitions[i].prefix_len);

    at = lsmi_put_raw(at, b->extras.data, b->extras.len);
    for (size_t i = 0; i < np; i++) {
        size_t end = i + 1 < np ? b->partitions[i + 1].row_begin : b->row_count,
               prefix = b->partitions[i].prefix_len;
        for (size_t row = b->partitions[i].row_begin; row < end; row++) {
            const struct lsmi_builder_row *r = &b->rows[row];
            size_t len = r->key_len - prefix;
            at = lsmi_put_raw(at, b->bytes.data + r->key_at + prefix,
                              len - (plan->at && !r->marker && len));
        }
    }

    for (size_t row = 0; row < b->row_count; row++) {
        const struct lsmi_builder_row *r = &b->rows[row];
        size_t len = plan->columns[LSMI_COLUMN_BODY_LEN][row];
        at = lsmi_put_raw(at, b->bytes.data + r->payload_at + r->payload_len - len, len);
    }
    return at;
}

int lsmi_builder_finish(struct lsmi_block_builder *b, bool continues, struct base_buf *out)
{
    BASE_ASSERT(b->partition_count > 0);
    struct plan plan;
    BASE_TRY(plan_block(b, &plan));

    size_t bound = HEADER_LEN_MAX + 8 * (1 + BASE_VARINT_LEN_MAX) +
                   4 * sizeof *b->numbers * (b->partition_count + b->row_count) + b->bytes.len +
                   b->extras.len + LSMI_WRITE_SLACK;
    BASE_TRY(base_buf_reserve(out, bound));

    uint8_t *start = out->data + out->len, *at = start, common[8];
    *at++ = LSMI_BLOCK_DATA;
    *at++ = (uint8_t)((continues ? LSMI_BLOCK_CONTINUES : 0) |
                      (plan.at ? LSMI_BLOCK_OMITS_KEY_AT : 0) | plan.key_format << 3);
    at = base_put_varint(at, b->partition_count);
    at = base_put_varint(at, b->row_count);
    at = base_put_varint(at, plan.unpacked_size);
    at = base_put_varint(at, base_zigzag(plan.ts_min));
    *at++ = (uint8_t)plan.common_len;
    base_put_le64(common, plan.first_bytes);
    at = lsmi_put_raw(at, common, plan.common_len);

    at = put_columns(b, &plan, at);
    at = put_byte_sections(b, &plan, at);
    size_t len = (size_t)(at - start);
    BASE_ASSERT(len + LSMI_WRITE_SLACK <= bound);
    out->len += len;

    base_buf_reset(&b->bytes);
    b->row_count = b->partition_count = 0;
    b->payload_bytes = b->key_bytes = 0;
    b->unpacked_len = plan.unpacked_size;
    return BASE_OK;
}

int lsmi_put_columnar_block(struct base_buf *out, const struct lsmi_block_partition *p,
                            bool continues, size_t expanded_size, struct base_slice columnar)
{
    uint8_t header[2 + BASE_VARINT_LEN_MAX] = {LSMI_BLOCK_COLUMNAR,
                                               continues ? LSMI_BLOCK_CONTINUES : 0};
    const uint8_t *end = base_put_varint(header + 2, expanded_size);
    struct base_buf extras;
    base_buf_init(&extras, BLOCK_LEN_MAX);
    base_buf_record(out, put_extras(&extras, p, p->static_row));
    base_buf_add(out, header, (size_t)(end - header));
    base_buf_add_bytes(out, p->pkey);
    base_buf_add_bytes(out, base_buf_view(&extras));
    base_buf_add_slice(out, columnar);
    base_buf_fini(&extras);
    return base_buf_end(out);
}

/* Index. */

/* Write position in an index block that is being encoded. */
struct index_layout {
    uint8_t *block; /* space for the whole block is reserved */
    uint8_t *at;    /* next record */
    bool wide;
};

/* Stores the offset of the next record as entry i of `offsets`. */
static void put_offset(struct index_layout *l, uint8_t *offsets, size_t i)
{
    size_t offset = (size_t)(l->at - l->block);
    if (l->wide)
        base_put_le32(offsets + i * 4, (uint32_t)offset);
    else
        base_put_le16(offsets + i * 2, (uint16_t)offset);
}

/* Writes a separator's head and its record, whose body is the outline. */
static void put_separator(struct index_layout *l, uint8_t *heads, size_t i,
                          struct base_slice suffix, struct base_slice outline)
{
    base_put_be32(heads + i * LSMI_HEAD_LEN, lsmi_key_head(suffix));
    l->at = base_put_varint(l->at, (uint64_t)suffix.len << 1 | (outline.len > 0));
    if (suffix.len > LSMI_HEAD_LEN)
        l->at = lsmi_put_raw(l->at, suffix.data + LSMI_HEAD_LEN, suffix.len - LSMI_HEAD_LEN);
    l->at = lsmi_put_raw(l->at, outline.data, outline.len);
}

void lsmi_index_builder_init(struct lsmi_index_builder *b)
{
    *b = (struct lsmi_index_builder){0};
    base_buf_init(&b->keys, BLOCK_LEN_MAX);
}

void lsmi_index_builder_fini(struct lsmi_index_builder *b)
{
    base_buf_fini(&b->keys);
    free(b->entries);
    lsmi_index_builder_init(b);
}

/* Returns the length of the common prefix of the buffered separators. */
static size_t separator_prefix_len(const struct lsmi_index_builder *b)
{
    if (b->count == 0)
        return 0;
    const struct lsmi_index_entry *first = &b->entries[0], *last = &b->entries[b->count - 1];
    size_t shorter = first->key_len < last->key_len ? first->key_len : last->key_len;
    return lsmi_common_prefix(b->keys.data + first->key_at, b->keys.data + last->key_at,
                              shorter < UINT16_MAX ? shorter : UINT16_MAX);
}

size_t lsmi_index_builder_size(const struct lsmi_index_builder *b)
{
    size_t cut = separator_prefix_len(b) + LSMI_HEAD_LEN; /* roughly what each key saves */
    size_t rests = b->keys.len > b->count * cut ? b->keys.len - b->count * cut : 0;
    return LSMI_INDEX_HEADER_LEN + b->count * (LSMI_HEAD_LEN + 4 + 2 + 1) + rests;
}

bool lsmi_index_builder_fits(const struct lsmi_index_builder *b, uint32_t child_len)
{
    return b->count == 0 || b->child_end - b->child_base + child_len <= UINT32_MAX;
}

int lsmi_index_builder_add(struct lsmi_index_builder *b, struct base_slice separator,
                           struct base_slice outline, uint64_t child_offset, uint32_t child_len)
{
    BASE_ASSERT(lsmi_index_builder_fits(b, child_len));
    BASE_ASSERT(b->count == 0 || child_offset == b->child_end);
    BASE_TRY(base_array_reserve((void **)&b->entries, &b->cap, b->count + 1, sizeof *b->entries));
    uint32_t at = (uint32_t)b->keys.len;
    BASE_TRY(base_buf_put_slice(&b->keys, separator));
    BASE_TRY(base_buf_put_slice(&b->keys, outline));
    if (b->count == 0)
        b->child_base = child_offset;
    b->child_end = child_offset + child_len;
    b->entries[b->count++] =
        (struct lsmi_index_entry){at, (uint32_t)separator.len, (uint32_t)outline.len,
                                  (uint32_t)(b->child_end - b->child_base)};
    return BASE_OK;
}

int lsmi_index_builder_finish(struct lsmi_index_builder *b, uint32_t level, struct base_buf *out)
{
    BASE_ASSERT(level >= 1 && level <= LSMI_LEVELS_MAX);

    size_t n = b->count, prefix = separator_prefix_len(b);
    size_t fixed = LSMI_INDEX_HEADER_LEN + n * (LSMI_HEAD_LEN + 4 + 5) + b->keys.len + prefix;
    struct index_layout l = {.wide = fixed + (n + 1) * 2 > UINT16_MAX};
    size_t width = l.wide ? 4 : 2, bound = fixed + (n + 1) * width;
    BASE_TRY(base_buf_reserve(out, bound));

    l.block = out->data + out->len;
    l.block[0] = LSMI_BLOCK_INDEX;
    l.block[1] = l.wide ? LSMI_BLOCK_WIDE : 0;
    base_put_le16(l.block + 2, (uint16_t)prefix);
    base_put_le32(l.block + 4, (uint32_t)n);
    base_put_le32(l.block + 8, level);
    base_put_le64(l.block + 12, b->child_base);

    uint8_t *heads = l.block + LSMI_INDEX_HEADER_LEN, *ends = heads + n * LSMI_HEAD_LEN,
            *offsets = ends + n * 4;
    l.at = lsmi_put_raw(offsets + (n + 1) * width, b->keys.data, prefix);
    for (size_t i = 0; i < n; i++) {
        const struct lsmi_index_entry *e = &b->entries[i];
        put_offset(&l, offsets, i);
        base_put_le32(ends + i * 4, e->child_end);
        put_separator(&l, heads, i,
                      base_slice(b->keys.data + e->key_at + prefix, e->key_len - prefix),
                      base_slice(b->keys.data + e->key_at + e->key_len, e->outline_len));
    }

    put_offset(&l, offsets, n);
    BASE_ASSERT((size_t)(l.at - l.block) <= bound);
    out->len += (size_t)(l.at - l.block);
    base_buf_reset(&b->keys);
    b->count = 0;
    return BASE_OK;
}
