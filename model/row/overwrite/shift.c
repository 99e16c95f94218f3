/* A source (partition iterator) that adds a constant to the timestamps of another source
 * (model_overwrite_shift). */
#include "model/row/overwrite/overwrite.h"

struct shifted_source {
    struct model_source source;
    struct model_source *inner;
    uint64_t shift_us;
    struct base_buf static_row, row; /* shifted copies of the current static row and row */
};

/* Returns `ts` plus the shift, saturating at INT64_MAX. MODEL_TS_NONE is unchanged. */
static int64_t shift_time(const struct shifted_source *s, int64_t ts)
{
    int64_t sum;
    if (ts == MODEL_TS_NONE)
        return ts;
    return __builtin_add_overflow(ts, s->shift_us, &sum) ? INT64_MAX : sum;
}

/* Replaces *encoded with a shifted copy in `copy`. */
static int shift_row(const struct shifted_source *s, struct base_slice *encoded,
                     struct base_buf *copy, struct base_err *err)
{
    struct model_row_builder builder;
    struct model_row row;
    struct model_cell cell;
    int more = 0;
    if (!model_row_decode(*encoded, &row))
        return base_err_set(err, BASE_E_CORRUPT, "read buffered writes: a row is corrupt");

    base_buf_reset(copy);
    struct model_cells it = model_cells_begin(&row); /* with the unshifted `row_ts` */
    row.row_ts = shift_time(s, row.row_ts);
    row.deletion.ts = shift_time(s, row.deletion.ts);

    int rc = model_row_begin_like(&builder, copy, &row);
    while (rc == BASE_OK && (more = model_cells_next(&it, &cell)) > 0) {
        cell.ts = shift_time(s, cell.ts);
        rc = model_row_put_cell(&builder, &cell);
    }
    BASE_TRY(base_err_explain(err, more < 0 ? BASE_E_CORRUPT : rc, "read buffered writes"));

    model_row_end(&builder);
    *encoded = base_buf_view(copy);
    return BASE_OK;
}

static int next_partition(struct model_source *source, struct model_partition *out,
                          struct base_err *err)
{
    struct shifted_source *s = BASE_CONTAINER(source, struct shifted_source, source);
    const int rc = s->inner->ops->partition(s->inner, out, err);
    if (rc != BASE_OK || out->pkey.len == 0)
        return rc;
    out->deletion.ts = shift_time(s, out->deletion.ts);
    return out->static_row.len ? shift_row(s, &out->static_row, &s->static_row, err) : BASE_OK;
}

static int next_item(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct shifted_source *s = BASE_CONTAINER(source, struct shifted_source, source);
    const int rc = s->inner->ops->next(s->inner, out, err);
    if (rc != BASE_OK || out->kind == MODEL_ITEM_END)
        return rc;
    if (out->kind == MODEL_ITEM_ROW)
        return shift_row(s, &out->row, &s->row, err);
    out->before.ts = shift_time(s, out->before.ts);
    out->after.ts = shift_time(s, out->after.ts);
    return BASE_OK;
}

static void close_source(struct model_source *source)
{
    struct shifted_source *s = BASE_CONTAINER(source, struct shifted_source, source);
    s->inner->ops->close(s->inner);
    base_buf_fini(&s->static_row);
    base_buf_fini(&s->row);
    free(s);
}

int model_overwrite_shift(struct model_source **source, uint64_t shift_us)
{
    static const struct model_source_ops ops = {
        .partition = next_partition, .next = next_item, .close = close_source};
    struct shifted_source *s = malloc(sizeof *s);
    if (!s)
        return BASE_E_NOMEM;
    *s = (struct shifted_source){.source.ops = &ops, .inner = *source, .shift_us = shift_us};
    base_buf_init(&s->static_row, SIZE_MAX / 2);
    base_buf_init(&s->row, SIZE_MAX / 2);
    *source = &s->source;
    return BASE_OK;
}
