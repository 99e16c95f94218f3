/* The pages of a vector index (lsm/vector/page.h). Each is the only cell of a static row. */
#include "lsm/vector/page.h"

#include "lsm/sstable/cursor.h"
#include "lsm/sstable/format.h"

enum { PAGE_VERSION = 1 };

struct __attribute__((packed)) header {
    uint8_t version, metric;
    uint16_t count;
    uint32_t dimensions;
};

/* The row's flags and timestamp, and the cell's column and flags. */
static const uint8_t row_prefix[MODEL_ROW_HEAD_LEN + 2] = {[MODEL_ROW_HEAD_LEN] = 1};

/* Returns an empty partition key whose token is the page's number. */
static struct base_slice make_key(uint32_t number, uint8_t key[LSMI_PKEY_LEN_MIN])
{
    base_put_be64(key, (uint64_t)1 << 63 | number);
    base_put_be16(key + 8, 1);
    return base_slice(key, LSMI_PKEY_LEN_MIN);
}

/* Returns the offset of the payloads in a page of `count` entries. */
static size_t get_fixed_size(const struct lsmi_quantizer *q, size_t count)
{
    return sizeof(struct header) + q->width * sizeof(float) +
           count * (q->code_size + sizeof(uint32_t));
}

int lsmi_page_add(struct lsmi_page_draft *draft, const struct lsmi_quantizer *q, const float *point,
                  struct base_slice payload)
{
    BASE_ASSERT(draft->count < LSMI_PAGE_ENTRIES_MAX && payload.len > 0);
    BASE_TRY(base_buf_put_slice(&draft->payloads, payload));
    memcpy(draft->points + draft->count * q->width, point, q->width * sizeof *point);
    draft->ends[draft->count++] = (uint32_t)draft->payloads.len;
    return BASE_OK;
}

int lsmi_page_encode(struct lsmi_page_draft *draft, struct lsmi_quantizer *q, struct base_buf *out,
                     float *radius)
{
    const struct header header = {PAGE_VERSION, (uint8_t)q->metric, (uint16_t)draft->count,
                                  q->dimensions};
    const size_t size = get_fixed_size(q, draft->count) + draft->payloads.len;

    *radius = 0;
    base_buf_reset(out);
    BASE_TRY(base_buf_reserve(out, sizeof row_prefix + BASE_VARINT_LEN_MAX + size));

    lsmi_quantizer_find_center(q, draft->points, draft->count, q->point);
    base_buf_add(out, row_prefix, sizeof row_prefix);
    base_buf_add_varint(out, size);
    base_buf_add(out, &header, sizeof header);
    base_buf_add(out, q->point, q->width * sizeof(float));

    for (size_t i = 0; i < draft->count; i++, out->len += q->code_size) {
        const double length = lsmi_quantizer_subtract(q, draft->points + i * q->width, q->point);
        lsmi_quantizer_encode(q, (struct lsmi_code *)(out->data + out->len));
        *radius = fmaxf(*radius, (float)length);
    }

    base_buf_add(out, draft->ends, draft->count * sizeof *draft->ends);
    base_buf_add(out, draft->payloads.data, draft->payloads.len);
    base_buf_reset(&draft->payloads);
    draft->count = 0;
    return base_buf_end(out);
}

int lsmi_page_write(struct lsmi_sst_writer *w, uint32_t number, struct base_slice encoded,
                    struct base_err *err)
{
    uint8_t key[LSMI_PKEY_LEN_MIN];
    const struct model_partition partition = {
        .pkey = make_key(number, key), .deletion = MODEL_DELETION_NONE, .static_row = encoded};
    return lsmi_sst_writer_partition(w, &partition, err);
}

static bool parse_page(struct base_slice row, const struct lsmi_quantizer *q, struct lsmi_page *out)
{
    struct base_reader in = base_reader(row);
    struct base_slice prefix, value;
    if (!base_get_raw(&in, sizeof row_prefix, &prefix) || !base_get_bytes(&in, &value) ||
        value.len < sizeof(struct header))
        return false;

    const struct header *header = (const struct header *)value.data;
    const size_t fixed_size = get_fixed_size(q, header->count);
    if (header->version != PAGE_VERSION || header->metric != q->metric ||
        header->dimensions != q->dimensions || header->count == 0 ||
        header->count > LSMI_PAGE_ENTRIES_MAX || value.len < fixed_size)
        return false;

    out->count = header->count;
    out->center = (const void *)(value.data + sizeof *header);
    out->codes = value.data + get_fixed_size(q, 0);
    out->ends = out->codes + out->count * q->code_size;
    out->payloads = base_slice(value.data + fixed_size, value.len - fixed_size);
    return true;
}

int lsmi_page_read(struct lsmi_sst_cursor *c, const struct lsmi_quantizer *q, uint32_t number,
                   struct lsmi_page *out, struct base_err *err)
{
    uint8_t bytes[LSMI_PKEY_LEN_MIN];
    const struct base_slice key = make_key(number, bytes);
    struct lsmi_block_partition partition;
    bool is_found;
    if (c->sst->root->keys.count == 0)
        return lsmi_page_fail(c, err);
    BASE_TRY(lsmi_cursor_seek(c, key, err));
    const uint32_t at = lsmi_block_find_partition(c->data, key, &is_found);
    if (!is_found)
        return lsmi_page_fail(c, err);
    lsmi_block_get_partition(c->data, at, &partition);
    if (!partition.static_row.len || !parse_page(partition.static_row, q, out))
        return lsmi_page_fail(c, err);
    return BASE_OK;
}

struct base_slice lsmi_page_get_payload(const struct lsmi_page *page, size_t i)
{
    const uint32_t start = i ? base_get_le32(page->ends + 4 * (i - 1)) : 0;
    const uint32_t end = base_get_le32(page->ends + 4 * i);
    if (start > end || end > page->payloads.len)
        return (struct base_slice){0};
    return base_slice(page->payloads.data + start, end - start);
}

int lsmi_page_fail(const struct lsmi_sst_cursor *c, struct base_err *err)
{
    return lsmi_sst_fail_corrupt(c->sst, "data block", c->data ? c->data->offset : 0,
                                 "missing or malformed page of a vector index", err);
}
