/* Reading the rows of SSTables that belong to no open store (inspect.h). */
#include "model/row/read.h"
#include "lsm/inspect/inspect.h"
#include "lsm/sstable/format.h"

/* A merge together with the storage of its inputs. */
struct merged_files {
    struct model_source source;
    struct model_source *merge;
    struct model_read cmd;
    size_t count;
    struct lsmi_sst_source inputs[];
};

static struct merged_files *to_merged_files(struct model_source *source)
{
    return BASE_CONTAINER(source, struct merged_files, source);
}

static int next_partition(struct model_source *source, struct model_partition *out,
                          struct base_err *err)
{
    struct model_source *merge = to_merged_files(source)->merge;
    return merge->ops->partition(merge, out, err);
}

static int next_item(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct model_source *merge = to_merged_files(source)->merge;
    return merge->ops->next(merge, out, err);
}

static void close_files(struct model_source *source)
{
    struct merged_files *files = to_merged_files(source);
    if (files->merge)
        files->merge->ops->close(files->merge);
    for (size_t i = 0; i < files->count; i++)
        lsmi_sst_source_fini(&files->inputs[i]);
    free(files);
}

static const struct model_source_ops merged_files_ops = {
    .partition = next_partition, .next = next_item, .close = close_files};

/* Opens the inputs, and the merge of them. `sources` has space for all inputs. */
static int open_merge(struct merged_files *files, struct lsm_sstable *const *sstables,
                      struct model_source **sources, struct base_err *err)
{
    for (size_t i = 0; i < files->count; i++) {
        const int rc = lsmi_sst_source_init_scan(&files->inputs[i], sstables[i], &files->cmd, err);
        if (rc != BASE_OK) {
            while (i-- > 0)
                sources[i]->ops->close(sources[i]);
            return rc;
        }
        sources[i] = &files->inputs[i].source;
    }
    static const struct model_merge_options keeps_all = {
        .keep_tombstones = true,
        .purge = {.now_s = INT64_MIN, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    return model_merge_open(sources, files->count, &keeps_all, &files->merge, err);
}

int lsm_sstables_read(struct lsm_sstable *const *sstables, size_t count, int64_t token_after,
                      int64_t token_upto, struct model_source **out, struct base_err *err)
{
    struct merged_files *files = calloc(1, sizeof *files + count * sizeof *files->inputs);
    struct model_source **sources = calloc(count + 1, sizeof(struct model_source *));
    *out = NULL;
    if (!files || !sources) {
        free(files);
        free(sources);
        return base_err_no_memory(err, "read SSTables");
    }
    files->source.ops = &merged_files_ops;
    files->count = count;
    files->cmd = MODEL_READ_INIT;
    files->cmd.slices = model_slices_all;
    files->cmd.token_after = token_after;
    files->cmd.token_upto = token_upto;
    const int rc = open_merge(files, sstables, sources, err);
    free(sources);
    if (rc == BASE_OK)
        *out = &files->source;
    else
        close_files(&files->source);
    return rc;
}
