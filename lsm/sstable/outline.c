/* Encoding, decoding and verification of outlines (outline.h). An outline is the set of
 * the columns whose values it omits (le64), followed by an ordinary packed row block.
 *
 * Invariant: an outline has the same partitions, rows, markers and cells as its block, with the
 * same times. Only values differ, so both make the same rows live in any merge. */
#include "lsm/sstable/outline.h"

#include "lsm/sstable/block.h"
#include "lsm/sstable/block_layout.h"
#include "model/page/projection.h"
#include "model/row/read.h"

enum {
    /* A block must be this many times as large as its outline. This bounds the growth of the index,
     * which every read of the file has to cache. */
    BLOCK_TO_OUTLINE_MIN = 32,
    OUTLINE_LEN_MAX = 64 * 1024,
    TOTAL_LEN_MAX = 64 << 20, /* per file, because the writer holds the index in memory */
};

static uint64_t column_bit(uint32_t column)
{
    return (uint64_t)1 << column % 64;
}

uint64_t lsmi_outline_get_needed_columns(const struct model_read *cmd)
{
    uint64_t needed = 0;
    if (!cmd->omits_values || !cmd->columns)
        return UINT64_MAX;
    for (size_t i = 0; i < cmd->column_count; i++)
        needed |= column_bit(cmd->columns[i]);
    for (size_t i = 0; i < cmd->filter_count; i++)
        needed |= column_bit(cmd->filters[i].column);
    return needed;
}

/* Encoding. */

struct encoder {
    struct lsmi_block_builder builder;
    struct base_buf pkey, ckey, row; /* scratch */
    uint64_t omitted;
};

/* Empties a large value, and adds its column to the set at `ctx`. */
static enum model_cell_fate choose_fate(void *ctx, const struct model_cell *cell)
{
    uint64_t *omitted = ctx;
    if (cell->value.len < LSMI_LARGE_VALUE_MIN)
        return MODEL_CELL_FATE_KEEP;
    *omitted |= column_bit(cell->column);
    return MODEL_CELL_FATE_EMPTY;
}

/* If the row has large values, points *encoded to a copy in e->row in which they are empty. */
static int empty_large_values(struct encoder *e, struct base_slice *encoded)
{
    struct model_row row;
    uint64_t omitted = 0;
    if (encoded->len < LSMI_LARGE_VALUE_MIN)
        return BASE_OK;
    if (!model_row_decode(*encoded, &row))
        return BASE_E_CORRUPT;
    BASE_TRY(model_row_project(&row, choose_fate, &omitted, &e->row));
    if (omitted)
        *encoded = base_buf_view(&e->row);
    e->omitted |= omitted;
    return BASE_OK;
}

/* Adds partition `i` of the block and its items to the outline. */
static int add_partition(struct encoder *e, const struct lsmi_block *b, uint32_t i)
{
    struct lsmi_block_partition p;
    lsmi_block_get_partition(b, i, &p);
    BASE_TRY(lsmi_block_copy_pkey(b, i, &e->pkey));
    p.pkey = base_buf_view(&e->pkey);
    BASE_TRY(empty_large_values(e, &p.static_row));
    BASE_TRY(lsmi_builder_add_partition(&e->builder, &p));
    BASE_TRY(lsmi_block_begin_items(b, &p, &e->ckey));
    for (uint32_t row = p.row_begin; row < p.row_end; row++) {
        struct model_item item;
        lsmi_block_get_item(b, row, e->ckey.data, p.ckey_prefix.len, &item);
        if (item.kind == MODEL_ITEM_ROW)
            BASE_TRY(empty_large_values(e, &item.row));
        BASE_TRY(lsmi_builder_add(&e->builder, &item));
    }
    return BASE_OK;
}

/* Replaces the contents of `out` with the outline of `b`, or with nothing if it has no large
 * value. */
static int encode_outline(const struct lsmi_block *b, struct base_buf *out)
{
    struct encoder e = {0};
    lsmi_builder_init(&e.builder);
    base_buf_init(&e.pkey, MODEL_PKEY_LEN_MAX + 64);
    base_buf_init(&e.ckey, INT32_MAX);
    base_buf_init(&e.row, INT32_MAX);
    base_buf_reset(out);
    int rc = BASE_OK;
    for (uint32_t i = 0; i < b->keys.count && rc == BASE_OK; i++)
        rc = add_partition(&e, b, i);
    if (rc == BASE_OK && e.omitted && (rc = base_buf_put_le64(out, e.omitted)) == BASE_OK)
        rc = lsmi_builder_finish(&e.builder, lsmi_block_continues(b), out);
    lsmi_builder_fini(&e.builder);
    base_buf_fini(&e.pkey);
    base_buf_fini(&e.ckey);
    base_buf_fini(&e.row);
    return rc;
}

void lsmi_outliner_init(struct lsmi_outliner *o)
{
    *o = (struct lsmi_outliner){0};
    base_buf_init(&o->outline, INT32_MAX);
}

void lsmi_outliner_fini(struct lsmi_outliner *o)
{
    base_buf_fini(&o->outline);
    lsmi_outliner_free_spare(o);
}

void lsmi_outliner_free_spare(struct lsmi_outliner *o)
{
    lsmi_block_unpin(o->spare);
    o->spare = NULL;
}

int lsmi_outliner_make(struct lsmi_outliner *o, const struct lsmi_block *b, struct base_slice *out)
{
    const int rc = encode_outline(b, &o->outline);
    const size_t len = o->outline.len;
    const bool is_kept = rc == BASE_OK && len <= b->size / BLOCK_TO_OUTLINE_MIN &&
                         len <= OUTLINE_LEN_MAX && len <= TOTAL_LEN_MAX - o->total_len;
    *out = is_kept ? base_buf_view(&o->outline) : (struct base_slice){0};
    o->total_len += out->len;
    return rc;
}

int lsmi_outliner_make_from_packed(struct lsmi_outliner *o, struct base_slice packed,
                                   struct base_slice *out)
{
    struct lsmi_block *b;
    BASE_TRY(lsmi_block_unpack(packed, &o->spare, &b));
    o->spare = b;
    return lsmi_outliner_make(o, b, out);
}

/* Reading and verification. */

bool lsmi_outline_suffices(struct base_slice outline, uint64_t needed)
{
    return outline.len > 0 && (base_get_le64(outline.data) & needed) == 0;
}

int lsmi_outline_unpack(struct base_slice outline, struct lsmi_block **spare,
                        struct lsmi_block **out)
{
    const struct base_slice packed = {outline.data + LSMI_OUTLINE_HEADER_LEN,
                                      outline.len - LSMI_OUTLINE_HEADER_LEN};
    *out = NULL;
    return packed.data[0] == LSMI_BLOCK_DATA ? lsmi_block_unpack(packed, spare, out)
                                             : BASE_E_CORRUPT;
}

/* Returns true if two row blocks have the same contents. The layout in memory depends only on the
 * contents, whereas a writer has choices in packing them. */
static bool are_blocks_equal(const struct lsmi_block *a, const struct lsmi_block *b)
{
    return a->keys.count == b->keys.count && a->rows.count == b->rows.count &&
           lsmi_block_continues(a) == lsmi_block_continues(b) &&
           base_slice_equal(base_slice(a->bytes, a->size), base_slice(b->bytes, b->size));
}

int lsmi_outline_check(struct base_slice outline, const struct lsmi_block *b)
{
    struct lsmi_block *stored = NULL, *expected = NULL;
    struct base_buf encoded;
    base_buf_init(&encoded, INT32_MAX);

    int rc = encode_outline(b, &encoded);
    if (rc == BASE_OK &&
        (!encoded.len || memcmp(encoded.data, outline.data, LSMI_OUTLINE_HEADER_LEN) != 0))
        rc = BASE_E_CORRUPT;

    if (rc == BASE_OK)
        rc = lsmi_outline_unpack(base_buf_view(&encoded), NULL, &expected);
    if (rc == BASE_OK)
        rc = lsmi_outline_unpack(outline, NULL, &stored);
    if (rc == BASE_OK && !are_blocks_equal(stored, expected))
        rc = BASE_E_CORRUPT;

    lsmi_block_unpin(stored);
    lsmi_block_unpin(expected);
    base_buf_fini(&encoded);
    return rc;
}
