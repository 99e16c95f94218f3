/* Build progress of materialized views. Each view has one row in an internal table, which
 * standalone nodes write too. The partition key is the view's ID. The value is `done` (u8), `rows`
 * (varint), and then the built token ranges (after, upto] as pairs of le64, ascending and
 * non-adjacent. */
#include <stdlib.h>

#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "replication/core/core.h"
#include "replication/replication.h"

static const uint8_t ckey[1] = {MODEL_KEY_AT};

void repl_view_progress_fini(struct repl_view_progress *p)
{
    free(p->bounds);
    *p = (struct repl_view_progress){0};
}

int repl_view_progress_add(struct repl_view_progress *p, int64_t after, int64_t upto)
{
    int64_t *bounds = malloc((2 * p->count + 2) * sizeof *bounds);
    size_t n = 0, i = 0;
    if (!bounds)
        return BASE_E_NOMEM;
    for (; i < p->count && p->bounds[2 * i + 1] < after; i++, n++)
        memcpy(bounds + 2 * n, p->bounds + 2 * i, 2 * sizeof *bounds);
    for (; i < p->count && p->bounds[2 * i] <= upto; i++) { /* merge the ranges that touch it */
        after = p->bounds[2 * i] < after ? p->bounds[2 * i] : after;
        upto = p->bounds[2 * i + 1] > upto ? p->bounds[2 * i + 1] : upto;
    }
    bounds[2 * n] = after;
    bounds[2 * n + 1] = upto;
    n++;
    for (; i < p->count; i++, n++)
        memcpy(bounds + 2 * n, p->bounds + 2 * i, 2 * sizeof *bounds);
    free(p->bounds);
    p->bounds = bounds;
    p->count = n;
    return BASE_OK;
}

void repl_view_progress_retain_within(struct repl_view_progress *p, const int64_t *bounds,
                                      size_t count)
{
    size_t n = 0;
    for (size_t i = 0, k = 0; i < p->count; i++) {
        /* Keep a built range only if it lies entirely within one of the given ranges. One that is
         * only partly within them is dropped and built again, which avoids splitting it. */
        while (k < count && bounds[2 * k + 1] < p->bounds[2 * i + 1])
            k++;
        if (k < count && bounds[2 * k] <= p->bounds[2 * i]) {
            memmove(p->bounds + 2 * n, p->bounds + 2 * i, 2 * sizeof *p->bounds);
            n++;
        }
    }
    p->count = n;
}

bool repl_view_progress_find_unbuilt(const struct repl_view_progress *p, const int64_t *bounds,
                                     size_t count, int64_t *after, int64_t *upto)
{
    for (size_t i = 0, k = 0; i < count; i++) {
        *after = bounds[2 * i];
        *upto = bounds[2 * i + 1];
        while (k < p->count && p->bounds[2 * k + 1] <= *after)
            k++;
        if (k < p->count && p->bounds[2 * k] <= *after)
            *after = p->bounds[2 * k++ + 1];
        if (*after >= *upto)
            continue;
        if (k < p->count && p->bounds[2 * k] < *upto)
            *upto = p->bounds[2 * k];
        return true;
    }
    return false;
}

static int put_value(const struct repl_view_progress *p, struct base_buf *out)
{
    base_buf_add_u8(out, p->done);
    base_buf_add_varint(out, p->rows);
    for (size_t i = 0; i < 2 * p->count; i++)
        base_buf_add_le64(out, (uint64_t)p->bounds[i]);
    return base_buf_end(out);
}

static int put_pkey(struct base_uuid view_id, struct base_buf *out)
{
    return model_pkey_put(base_slice(view_id.b, sizeof view_id.b), out);
}

int repl_view_progress_put(struct base_buf *out, struct base_uuid view_id,
                           const struct repl_view_progress *p, int64_t ts_us)
{
    struct base_buf value, pkey;
    base_buf_init(&value, SIZE_MAX);
    base_buf_init(&pkey, 64);
    int rc = put_value(p, &value);
    if (rc == BASE_OK)
        rc = put_pkey(view_id, &pkey);
    if (rc == BASE_OK)
        rc = repli_internal_row_put(out, repl_views_table_id, base_buf_view(&pkey),
                                    base_slice(ckey, 1), ts_us, 0, base_buf_view(&value));
    base_buf_fini(&value);
    base_buf_fini(&pkey);
    return rc;
}

int repl_view_progress_delete(struct base_buf *out, struct base_uuid view_id, int64_t ts_us,
                              int64_t now_s)
{
    struct base_buf pkey;
    base_buf_init(&pkey, 64);
    int rc = put_pkey(view_id, &pkey);
    if (rc == BASE_OK)
        rc = model_mutation_put(out, repl_views_table_id, base_buf_view(&pkey),
                                (struct model_deletion){ts_us, now_s}, (struct base_slice){0}, NULL,
                                0, NULL, 0);
    base_buf_fini(&pkey);
    return rc;
}

/* Decodes a row's value. Returns false if it is malformed or memory runs out. */
static bool decode_value(struct base_slice value, struct repl_view_progress *out)
{
    struct base_reader in = base_reader(value);
    uint8_t done;
    if (!base_get_u8(&in, &done) || !base_get_varint(&in, &out->rows) ||
        base_reader_left(&in) % 16 != 0)
        return false;
    out->done = done != 0;
    out->count = base_reader_left(&in) / 16;
    out->bounds = malloc((2 * out->count + 2) * sizeof *out->bounds);
    for (size_t i = 0; out->bounds && i < 2 * out->count; i++)
        out->bounds[i] = (int64_t)base_get_le64(in.p + 8 * i);
    return out->bounds != NULL;
}

int repl_view_progress_read(struct model_source *source, int64_t now_s,
                            int (*each)(void *ctx, struct base_uuid view_id,
                                        struct repl_view_progress *progress),
                            void *ctx, struct base_err *err)
{
    struct model_partition partition;
    struct base_buf id;
    base_buf_init(&id, 256);
    int rc;
    while ((rc = source->ops->partition(source, &partition, err)) == BASE_OK &&
           partition.pkey.len) {
        struct model_item item;
        struct base_slice value;
        struct base_uuid view_id;
        struct repl_view_progress progress = {0};
        rc = source->ops->next(source, &item, err);
        if (rc != BASE_OK)
            break;
        base_buf_reset(&id);
        if (item.kind != MODEL_ITEM_ROW || !repli_internal_row_get(item.row, now_s, &value) ||
            model_pkey_decode(partition.pkey, &id, NULL) != BASE_OK || id.len != sizeof view_id.b)
            continue;
        memcpy(view_id.b, id.data, sizeof view_id.b);
        if (decode_value(value, &progress))
            rc = each(ctx, view_id, &progress);
        repl_view_progress_fini(&progress);
        if (rc != BASE_OK)
            break;
    }
    base_buf_fini(&id);
    return rc;
}
