/* Reads the data blocks of format version 1 (docs/formats/sstable.md#version-1), by packing them as
 * the writer would and unpacking the result. This file checks only bounds, and leaves the rest of
 * the validation to lsmi_block_unpack(). */
#include "lsm/sstable/block.h"
#include "lsm/sstable/block_layout.h"
#include "model/row/merge.h"

/* The keys and records of a block's partitions, or of its rows. */
struct records {
    struct base_slice block, heads, offsets;
    uint32_t count;
    size_t offset_size;
};

struct repacker {
    struct records partitions, rows;
    struct base_slice pkey_prefix;
    struct base_buf key;
    struct lsmi_block_builder builder;
};

static size_t get_offset(const struct records *all, size_t i)
{
    const uint8_t *at = all->offsets.data + i * all->offset_size;
    return all->offset_size == 2 ? base_get_le16(at) : base_get_le32(at);
}

/* Puts the key of record i into `key`, and sets *bit and *body. */
static int read_record(const struct records *all, size_t i, struct base_slice prefix,
                       struct base_buf *key, bool *bit, struct base_reader *body)
{
    const size_t begin = get_offset(all, i), end = get_offset(all, i + 1);
    uint64_t header;
    if (begin > end || end > all->block.len)
        return BASE_E_CORRUPT;
    *body = base_reader(base_slice(all->block.data + begin, end - begin));
    if (!base_get_varint(body, &header))
        return BASE_E_CORRUPT;

    const uint64_t head_len = header / 2 < LSMI_HEAD_LEN ? header / 2 : LSMI_HEAD_LEN;
    struct base_slice rest;
    if (!base_get_raw(body, header / 2 - head_len, &rest))
        return BASE_E_CORRUPT;

    *bit = header & 1;
    base_buf_reset(key);
    base_buf_add_slice(key, prefix);
    base_buf_add(key, all->heads.data + i * LSMI_HEAD_LEN, head_len);
    base_buf_add_slice(key, rest);
    return base_buf_end(key);
}

/* Returns the extras without the location of a static row, which version 2 does not have. It is two
 * varints at the end, after the flags and two for each deletion. */
static struct base_slice trim_extras(struct base_reader in)
{
    const struct base_slice all = base_slice(in.next, base_reader_left(&in));
    uint8_t flags;
    if (!base_get_u8(&in, &flags) || !(flags & LSMI_PARTITION_STATIC_ELSEWHERE))
        return all;

    int count = (flags & LSMI_PARTITION_DELETION ? 2 : 0) + (flags & LSMI_PARTITION_OPEN ? 2 : 0);
    for (uint64_t ignored; count > 0 && base_get_varint(&in, &ignored);)
        count--;
    return base_slice(all.data, (size_t)(in.next - all.data));
}

/* Decodes partition i, whose key stays in r->key. */
static int read_partition(struct repacker *r, size_t i, struct lsmi_block_partition *out)
{
    struct base_reader body;
    struct base_slice ckey_prefix;
    uint64_t row_begin;
    bool has_extras;
    BASE_TRY(read_record(&r->partitions, i, r->pkey_prefix, &r->key, &has_extras, &body));
    if (!base_get_varint(&body, &row_begin) || row_begin > r->rows.count ||
        !base_get_bytes(&body, &ckey_prefix) || !lsmi_extras_decode(trim_extras(body), out))
        return BASE_E_CORRUPT;

    out->pkey = base_buf_view(&r->key);
    out->row_begin = (uint32_t)row_begin;
    out->ckey_prefix = ckey_prefix;
    return BASE_OK;
}

static int add_item(struct repacker *r, size_t i, struct base_slice ckey_prefix)
{
    struct base_reader body;
    bool is_marker;
    BASE_TRY(read_record(&r->rows, i, ckey_prefix, &r->key, &is_marker, &body));

    struct model_item item = {.kind = is_marker ? MODEL_ITEM_MARKER : MODEL_ITEM_ROW,
                              .ckey = base_buf_view(&r->key),
                              .row = base_slice(body.next, base_reader_left(&body))};
    if (!item.ckey.len || (is_marker && !lsmi_marker_decode(item.row, &item.before, &item.after)))
        return BASE_E_CORRUPT;
    return lsmi_builder_add(&r->builder, &item);
}

/* A partition's rows end where those of the next one begin. */
static int add_partitions(struct repacker *r)
{
    for (size_t i = 0, row = 0; i < r->partitions.count; i++) {
        struct lsmi_block_partition partition, next = {.row_begin = r->rows.count};
        if (i + 1 < r->partitions.count)
            BASE_TRY(read_partition(r, i + 1, &next));
        BASE_TRY(read_partition(r, i, &partition));
        if (partition.row_begin != row)
            return BASE_E_CORRUPT;

        BASE_TRY(lsmi_builder_add_partition(&r->builder, &partition));
        for (; row < next.row_begin; row++)
            BASE_TRY(add_item(r, row, partition.ckey_prefix));
    }
    return BASE_OK;
}

/* Locates the arrays and the prefix that follow the header. Returns false if they do not fit. */
static bool read_header(struct base_slice block, struct repacker *r, uint8_t *flags)
{
    enum { HEADER_LEN = 12 };
    struct base_reader in = base_reader(block);
    struct base_slice header;
    if (!base_get_raw(&in, HEADER_LEN, &header) || header.data[0] != LSMI_BLOCK_DATA)
        return false;

    *flags = header.data[1];
    const size_t size = *flags & LSMI_BLOCK_WIDE ? 4 : 2;
    struct records *partitions = &r->partitions, *rows = &r->rows;
    *partitions = (struct records){block, .count = base_get_le32(header.data + 4), size};
    *rows = (struct records){block, .count = base_get_le32(header.data + 8), size};

    return partitions->count > 0 &&
           base_get_raw(&in, (uint64_t)partitions->count * LSMI_HEAD_LEN, &partitions->heads) &&
           base_get_raw(&in, (uint64_t)rows->count * LSMI_HEAD_LEN, &rows->heads) &&
           base_get_raw(&in, ((uint64_t)partitions->count + 1) * size, &partitions->offsets) &&
           base_get_raw(&in, ((uint64_t)rows->count + 1) * size, &rows->offsets) &&
           base_get_raw(&in, base_get_le16(header.data + 2), &r->pkey_prefix);
}

int lsmi_block_unpack_version1(struct base_slice block, struct lsmi_block **spare,
                               struct lsmi_block **out)
{
    struct repacker r = {.key.len_max = INT32_MAX};
    BASE_AUTO_BUF(packed, SIZE_MAX / 2);
    uint8_t flags;
    if (!read_header(block, &r, &flags))
        return BASE_E_CORRUPT;

    lsmi_builder_init(&r.builder);
    int rc = add_partitions(&r);
    if (rc == BASE_OK) /* this leaves the slack that the unpacking needs */
        rc = lsmi_builder_finish(&r.builder, flags & LSMI_BLOCK_CONTINUES, &packed);
    lsmi_builder_fini(&r.builder);
    base_buf_fini(&r.key);

    if (rc == BASE_OK)
        return lsmi_block_unpack(base_buf_view(&packed), spare, out);
    return rc == BASE_E_NOMEM ? rc : BASE_E_CORRUPT;
}
