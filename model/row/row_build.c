/* Row encoder, the counterpart of row.c.
 *
 * Invariants:
 *  1. model_row_end() derives the row's flags from its content, so they never understate it.
 *     Readers skip work when MORTAL and OWN_TS are clear.
 *  2. Each put reserves all the space it needs before writing, so a failure leaves no partial
 *     cell. */
#include "model/row/row.h"

static int discard_row(struct model_row_builder *b, int rc)
{
    b->out->len = b->start;
    return rc;
}

static int64_t cap_seconds(int64_t seconds)
{
    return seconds < 0 ? 0 : seconds > MODEL_EXPIRES_MAX ? MODEL_EXPIRES_MAX : seconds;
}

/* Writes `ts` as a delta from `row_ts`. Every delta fits; see invariant 2 in row.c. */
static uint8_t *put_ts(uint8_t *p, int64_t row_ts, int64_t ts)
{
    return base_put_varint(p, base_zigzag((int64_t)((uint64_t)row_ts - (uint64_t)ts)));
}

int model_row_begin(struct model_row_builder *b, struct base_buf *out, int64_t row_ts)
{
    if (row_ts == MODEL_TS_NONE)
        row_ts = 0; /* the row has no timestamp of its own, so any valid value will do */
    *b = (struct model_row_builder){.out = out, .start = out->len, .row_ts = row_ts};
    BASE_TRY(base_buf_reserve(out, MODEL_ROW_HEAD_LEN));
    out->data[out->len] = 0;
    base_put_le64(out->data + out->len + 1, (uint64_t)row_ts);
    out->len += MODEL_ROW_HEAD_LEN;
    b->cells_at = out->len;
    return BASE_OK;
}

int model_row_put_liveness(struct model_row_builder *b, int32_t ttl, int64_t expires_s)
{
    BASE_ASSERT(b->flags == 0 && b->out->len == b->start + MODEL_ROW_HEAD_LEN);
    BASE_ASSERT(ttl >= 0 && ttl <= MODEL_TTL_MAX);
    b->flags |= MODEL_ROW_LIVENESS;
    if (ttl == 0)
        return BASE_OK;
    int rc = base_buf_reserve(b->out, 2 * BASE_VARINT_LEN_MAX);
    if (rc != BASE_OK)
        return discard_row(b, rc);
    uint8_t *p = b->out->data + b->out->len;
    p = base_put_varint(p, (uint64_t)ttl);
    p = base_put_varint(p, (uint64_t)cap_seconds(expires_s));
    b->cells_at = b->out->len = (size_t)(p - b->out->data);
    b->flags |= MODEL_ROW_LIVENESS_TTL;
    return BASE_OK;
}

int model_row_put_deletion(struct model_row_builder *b, struct model_deletion deletion)
{
    BASE_ASSERT(!(b->flags & (MODEL_ROW_DELETION | MODEL_ROW_ORIGINALS)));
    BASE_ASSERT(b->out->len == b->cells_at);
    if (model_deletion_is_none(deletion))
        return BASE_OK;
    int rc = base_buf_reserve(b->out, 2 * BASE_VARINT_LEN_MAX);
    if (rc != BASE_OK)
        return discard_row(b, rc);
    uint8_t *p = b->out->data + b->out->len;
    p = put_ts(p, b->row_ts, deletion.ts);
    p = base_put_varint(p, (uint64_t)cap_seconds(deletion.local_s));
    b->cells_at = b->out->len = (size_t)(p - b->out->data);
    b->flags |= MODEL_ROW_DELETION;
    return BASE_OK;
}

int model_row_put_originals(struct model_row_builder *b, struct base_slice originals)
{
    BASE_ASSERT(!(b->flags & MODEL_ROW_ORIGINALS));
    BASE_ASSERT(b->out->len == b->cells_at);
    if (originals.len == 0)
        return BASE_OK;
    int rc = base_buf_put_bytes(b->out, originals);
    if (rc != BASE_OK)
        return discard_row(b, rc);
    b->cells_at = b->out->len;
    b->flags |= MODEL_ROW_ORIGINALS;
    return BASE_OK;
}

int model_row_begin_like(struct model_row_builder *b, struct base_buf *out,
                         const struct model_row *header)
{
    BASE_TRY(model_row_begin(b, out, header->row_ts));
    if (header->flags & MODEL_ROW_LIVENESS)
        BASE_TRY(model_row_put_liveness(b, header->ttl, header->expires_s));
    if (!model_deletion_is_none(header->deletion))
        BASE_TRY(model_row_put_deletion(b, header->deletion));
    return header->originals.len ? model_row_put_originals(b, header->originals) : BASE_OK;
}

int model_row_put_cell(struct model_row_builder *b, const struct model_cell *cell)
{
    BASE_ASSERT(cell->column >= b->column);
    BASE_ASSERT(cell->ts != MODEL_TS_NONE);
    BASE_ASSERT(!(cell->flags & MODEL_CELL_EXPIRING) ||
                (cell->ttl > 0 && cell->ttl <= MODEL_TTL_MAX));

    /* Most flags follow from the cell's contents. */
    bool has_value = model_cell_is_live(cell);
    uint8_t flags = cell->flags & (MODEL_CELL_DEAD | MODEL_CELL_EXPIRING |
                                   MODEL_CELL_COMPLEX_DELETION | MODEL_CELL_COUNTER);
    if (cell->ts != b->row_ts)
        flags |= MODEL_CELL_OWN_TS;
    if (cell->path.len)
        flags |= MODEL_CELL_PATH;
    if (cell->path_original.len)
        flags |= MODEL_CELL_PATH_ORIGINAL;
    if (has_value && cell->value.len == 0 && !(flags & MODEL_CELL_COUNTER))
        flags |= MODEL_CELL_EMPTY;

    size_t need =
        7 * BASE_VARINT_LEN_MAX + 1 + cell->path.len + cell->path_original.len + cell->value.len;
    int rc = base_buf_reserve(b->out, need);
    if (rc != BASE_OK)
        return discard_row(b, rc);

    uint8_t *p = b->out->data + b->out->len;
    p = base_put_varint(p, cell->column - b->column);
    *p++ = flags;
    if (flags & MODEL_CELL_OWN_TS)
        p = put_ts(p, b->row_ts, cell->ts);
    if (flags & MODEL_CELL_EXPIRING)
        p = base_put_varint(p, (uint64_t)cell->ttl);
    if (flags & (MODEL_CELL_DEAD | MODEL_CELL_EXPIRING | MODEL_CELL_COMPLEX_DELETION))
        p = base_put_varint(p, (uint64_t)cap_seconds(cell->local_s));

    if (flags & MODEL_CELL_PATH)
        p = base_put_bytes(p, cell->path);
    if (flags & MODEL_CELL_PATH_ORIGINAL)
        p = base_put_bytes(p, cell->path_original);
    if (has_value && !(flags & MODEL_CELL_EMPTY))
        p = base_put_bytes(p, cell->value);
    b->out->len = (size_t)(p - b->out->data);

    /* The row's flags summarize those of its cells. */
    b->column = cell->column;
    if (flags & (MODEL_CELL_DEAD | MODEL_CELL_EXPIRING | MODEL_CELL_COMPLEX_DELETION))
        b->flags |= MODEL_ROW_MORTAL;
    if (flags & MODEL_CELL_OWN_TS)
        b->flags |= MODEL_ROW_OWN_TS;
    return BASE_OK;
}

int model_row_put_value(struct model_row_builder *b, uint32_t column, struct base_slice value)
{
    BASE_ASSERT(column >= b->column);
    int rc = base_buf_reserve(b->out, 2 * BASE_VARINT_LEN_MAX + 1 + value.len);
    if (BASE_UNLIKELY(rc != BASE_OK))
        return discard_row(b, rc);
    uint8_t *p = b->out->data + b->out->len;
    p = base_put_varint(p, column - b->column);
    if (value.len == 0) {
        *p++ = MODEL_CELL_EMPTY;
    } else {
        *p++ = 0;
        p = base_put_bytes(p, value);
    }
    b->out->len = (size_t)(p - b->out->data);
    b->column = column;
    return BASE_OK;
}

void model_row_end(struct model_row_builder *b)
{
    BASE_ASSERT(b->cells_at >= b->start + MODEL_ROW_HEAD_LEN);
    BASE_ASSERT(b->out->len >= b->cells_at);
    if (!(b->flags & (MODEL_ROW_LIVENESS | MODEL_ROW_DELETION)) && b->out->len == b->cells_at)
        b->out->len = b->start;
    else
        b->out->data[b->start] = b->flags;
}
