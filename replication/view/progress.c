/* Build progress of materialized views. Each view has one row in an internal table, which
 * standalone nodes write too. The partition key is the view's ID. The value is `done` (u8), `rows`
 * (varint), and then the built token ranges (after, upto] as pairs of le64, ascending and
 * non-adjacent. */
#include <stdlib.h>

#include "model/row/mutation.h"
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

int repl_view_progress_put(struct base_buf *out, struct base_uuid view_id,
                           const struct repl_view_progress *p, int64_t ts_us)
{
    uint8_t storage[REPLI_INTERNAL_PKEY_MAX];
    const struct base_slice pkey =
        repli_internal_pkey(storage, view_id.bytes, sizeof view_id.bytes);
    struct base_buf value;
    base_buf_init(&value, SIZE_MAX);
    base_buf_add_u8(&value, p->done);
    base_buf_add_varint(&value, p->rows);
    for (size_t i = 0; i < 2 * p->count; i++)
        base_buf_add_le64(&value, (uint64_t)p->bounds[i]);
    int rc = base_buf_end(&value);
    if (rc == BASE_OK)
        rc = repli_internal_row_put(out, repl_views_table_id, pkey, base_slice(ckey, 1), ts_us, 0,
                                    base_buf_view(&value));
    base_buf_fini(&value);
    return rc;
}

int repl_view_progress_delete(struct base_buf *out, struct base_uuid view_id, int64_t ts_us,
                              int64_t now_s)
{
    uint8_t storage[REPLI_INTERNAL_PKEY_MAX];
    const struct base_slice pkey =
        repli_internal_pkey(storage, view_id.bytes, sizeof view_id.bytes);
    return model_mutation_put(out, repl_views_table_id, pkey, (struct model_deletion){ts_us, now_s},
                              (struct base_slice){0}, NULL, 0, NULL, 0);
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
        out->bounds[i] = (int64_t)base_get_le64(in.next + 8 * i);
    return out->bounds != NULL;
}

int repl_view_progress_read(struct model_source *source, int64_t now_s,
                            int (*each)(void *ctx, struct base_uuid view_id,
                                        struct repl_view_progress *progress),
                            void *ctx, struct base_err *err)
{
    struct repli_rows rows = {source, now_s, .err = err};
    while (repli_rows_next_partition(&rows)) {
        struct base_uuid view_id;
        struct repl_view_progress progress = {0};
        if (repli_rows_next(&rows) && repli_internal_pkey_get(rows.pkey, &view_id) &&
            decode_value(rows.value, &progress))
            rows.rc = each(ctx, view_id, &progress);
        repl_view_progress_fini(&progress);
    }
    return rows.rc;
}
