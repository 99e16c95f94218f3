/* View build: scans the existing rows of a base table for a new view. Each read resumes after the
 * last row scanned, first within its partition and then at the next partition. */
#include "model/row/read.h"
#include "model/type/key.h"
#include "model/view/view_private.h"

/* The limit on rows, and on partitions, per read. The limit on the output size alone would not end
 * a read whose rows are all filtered out by the view. */
#define ROWS_MAX 4096u

void model_view_scan_fini(struct model_view_scan *scan)
{
    base_buf_fini(&scan->pkey);
    base_buf_fini(&scan->ckey);
    base_buf_fini(&scan->start);
}

int model_view_scan_prepare_read(struct model_view_scan *scan, int64_t after, int64_t upto,
                                 struct model_read *cmd)
{
    cmd->now_s = MODELI_VIEW_READ_TIME_S;
    cmd->slices = model_slices_all;

    if (scan->ckey.len) { /* resume after the last row */
        scan->ckey.data[scan->ckey.len - 1] = MODEL_KEY_AFTER;
        scan->rest = (struct model_range){.lo = base_buf_view(&scan->ckey)};
        cmd->slices = (struct model_slices){&scan->rest, 1};
        cmd->pkey = base_buf_view(&scan->pkey);
        return BASE_OK;
    }

    cmd->token_after = after;
    cmd->token_upto = upto;
    if (scan->pkey.len == 0)
        return BASE_OK;

    if (!scan->start.data)
        base_buf_init(&scan->start, MODEL_PKEY_LEN_MAX + 16);
    base_buf_reset(&scan->start);
    int rc = model_pkey_put_after(base_buf_view(&scan->pkey), &scan->start);
    cmd->start_pkey = base_buf_view(&scan->start);
    return rc;
}

static int copy_key(struct base_buf *to, struct base_slice bytes, size_t len_max)
{
    if (!to->data)
        base_buf_init(to, len_max);
    return base_buf_set(to, bytes);
}

/* Appends the view mutations for the rows of one partition. If the output reaches `size_bytes` or
 * scan->rows reaches `rows_max`, it stops and saves the last clustering key in scan->ckey. */
static int scan_partition(struct model_view_scan *scan, struct model_view_writer *w,
                          struct model_source *source, const struct model_partition *partition,
                          size_t size_bytes, uint64_t rows_max, struct base_err *err)
{
    struct model_deletion range_deletion = MODEL_DELETION_NONE;
    struct model_item item;
    for (;;) {
        BASE_TRY(source->ops->next(source, &item, err));
        if (item.kind == MODEL_ITEM_END)
            return BASE_OK;
        if (item.kind == MODEL_ITEM_MARKER) {
            range_deletion = item.after;
            continue;
        }
        scan->rows++;
        BASE_TRY(model_view_put_row(w, partition->pkey, item.ckey, item.row,
                                    model_deletion_max(range_deletion, partition->deletion), err));
        if (w->out->len >= size_bytes || scan->rows >= rows_max)
            return copy_key(&scan->ckey, item.ckey, MODEL_CKEY_LEN_MAX);
    }
}

int model_view_scan_rows(struct model_view_scan *scan, struct model_view_writer *w,
                         struct model_source *source, size_t size_bytes, bool *end,
                         struct base_err *err)
{
    bool is_single_partition = scan->ckey.len > 0; /* this read finishes a single partition */
    const uint64_t rows_max = scan->rows + ROWS_MAX;
    struct model_partition partition;
    base_buf_reset(&scan->ckey);
    *end = false;
    for (unsigned i = 0; i < ROWS_MAX && scan->ckey.len == 0 && w->out->len < size_bytes; i++) {
        BASE_TRY(source->ops->partition(source, &partition, err));
        if (partition.pkey.len == 0) {
            *end = !is_single_partition;
            return BASE_OK;
        }
        if (!is_single_partition) /* otherwise the key is unchanged */
            BASE_TRY(copy_key(&scan->pkey, partition.pkey, MODEL_PKEY_LEN_MAX));
        BASE_TRY(scan_partition(scan, w, source, &partition, size_bytes, rows_max, err));
    }
    return BASE_OK;
}
