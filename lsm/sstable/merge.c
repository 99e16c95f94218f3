/* Merges of SSTables (merge.h), including those that belong to no store (lsm/inspect/inspect.h),
 * and the copying of a source to a sink (sink.h). */
#include "lsm/sstable/merge.h"

#include "lsm/inspect/inspect.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/sink.h"
#include "model/row/read.h"

const struct model_merge_options lsmi_keep_everything = {
    .keep_tombstones = true,
    .purge = {.now_s = INT64_MIN, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN},
};

bool lsmi_sst_merge_reserve(struct lsmi_sst_merge *m, size_t count)
{
    BASE_ASSERT(m->count == 0);
    if (count <= m->cap)
        return true;
    lsmi_sst_merge_fini(m);
    if (!(m->files = calloc(count, sizeof *m->files + sizeof *m->inputs)))
        return false;
    m->inputs = (void *)(m->files + count);
    m->cap = count;
    return true;
}

int lsmi_sst_merge_add(struct lsmi_sst_merge *m, struct lsm_sstable *sst,
                       const struct model_read *cmd, bool scan, struct base_err *err)
{
    BASE_ASSERT(m->count < m->cap);
    struct lsmi_sst_source *file = &m->files[m->count];
    BASE_TRY(scan ? lsmi_sst_source_init_scan(file, sst, cmd, err)
                  : lsmi_sst_source_init(file, sst, cmd, err));
    m->inputs[m->count++] = &file->source;
    return BASE_OK;
}

int lsmi_sst_merge_start(struct lsmi_sst_merge *m, bool reversed, struct base_err *err)
{
    struct model_merge_options options = lsmi_keep_everything;
    const size_t count = m->count;
    options.reversed = reversed;
    m->count = 0; /* the merge takes the inputs even if it fails */
    return m->merge ? model_merge_reopen(m->merge, m->inputs, count, &options, err)
                    : model_merge_open(m->inputs, count, &options, &m->merge, err);
}

void lsmi_sst_merge_reset(struct lsmi_sst_merge *m)
{
    for (; m->count > 0; m->count--)
        m->inputs[m->count - 1]->ops->close(m->inputs[m->count - 1]);
    if (m->merge)
        (void)!model_merge_reopen(m->merge, NULL, 0, &lsmi_keep_everything, NULL);
}

void lsmi_sst_merge_fini(struct lsmi_sst_merge *m)
{
    model_source_close(m->merge);
    m->merge = NULL;
    lsmi_sst_merge_reset(m);
    for (size_t i = 0; i < m->cap; i++)
        if (m->files[i].cursor)
            lsmi_sst_source_fini(&m->files[i]);
    free(m->files);
    *m = (struct lsmi_sst_merge){0};
}

int lsmi_sst_merge_partition(struct model_source *source, struct model_partition *out,
                             struct base_err *err)
{
    struct model_source *merge = BASE_CONTAINER(source, struct lsmi_sst_merge, source)->merge;
    return merge->ops->partition(merge, out, err);
}

int lsmi_sst_merge_next(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct model_source *merge = BASE_CONTAINER(source, struct lsmi_sst_merge, source)->merge;
    return merge->ops->next(merge, out, err);
}

int lsmi_sink_copy(struct lsmi_sink *sink, struct model_source *source, size_t step_bytes,
                   struct lsmi_copy *copy, struct base_err *err)
{
    bool was_busy;
    BASE_TRY(lsmi_sink_catch_up(sink, step_bytes, &was_busy, err));
    if (was_busy)
        return BASE_OK;

    BASE_ASSERT(!copy->is_done);
    for (size_t bytes = 0; bytes < step_bytes;) {
        if (!copy->in_partition) {
            struct model_partition partition;
            BASE_TRY(source->ops->partition(source, &partition, err));
            if (partition.pkey.len == 0) {
                copy->is_done = true;
                return BASE_OK;
            }
            copy->in_partition = true;
            bytes += partition.pkey.len + partition.static_row.len;
            BASE_TRY(sink->partition(sink, &partition, err));
        } else {
            struct model_item item;
            BASE_TRY(source->ops->next(source, &item, err));
            if (item.kind == MODEL_ITEM_END) {
                copy->in_partition = false;
                continue;
            }
            bytes += item.ckey.len + item.row.len + 16;
            BASE_TRY(sink->item(sink, &item, err));
        }
    }
    return BASE_OK;
}

/* The source that lsm_sstables_read() returns. */
struct offline_read {
    struct lsmi_sst_merge files;
    struct model_read cmd;
};

static void close_offline_read(struct model_source *source)
{
    struct offline_read *r = BASE_CONTAINER(source, struct offline_read, files.source);
    lsmi_sst_merge_fini(&r->files);
    free(r);
}

int lsm_sstables_read(struct lsm_sstable *const *sstables, size_t count, int64_t token_after,
                      int64_t token_upto, struct model_source **out, struct base_err *err)
{
    static const struct model_source_ops ops = {.partition = lsmi_sst_merge_partition,
                                                .next = lsmi_sst_merge_next,
                                                .close = close_offline_read};
    struct offline_read *r = calloc(1, sizeof *r);
    *out = NULL;
    if (!r || !lsmi_sst_merge_reserve(&r->files, count)) {
        free(r);
        return base_err_no_memory(err, "read SSTables");
    }

    r->files.source.ops = &ops;
    r->cmd = MODEL_READ_INIT;
    r->cmd.slices = model_slices_all;
    r->cmd.token_after = token_after;
    r->cmd.token_upto = token_upto;

    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < count; i++)
        rc = lsmi_sst_merge_add(&r->files, sstables[i], &r->cmd, true, err);
    if (rc == BASE_OK && (rc = lsmi_sst_merge_start(&r->files, false, err)) == BASE_OK)
        *out = &r->files.source;
    else
        close_offline_read(&r->files.source);
    return rc;
}
