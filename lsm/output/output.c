/* Writes the output of a flush or a compaction, divided as its layout says (output.h).
 *
 * Invariants:
 *  1. The files in [0, finished) are complete, those in [finished, ended) have received all
 *     their data, and the rest are being written.
 *  2. Division by size or shard happens only between two tokens, so the SSTables do not overlap.
 *  3. A file that has received only empty partitions is removed, so no SSTable is empty. */
#include "lsm/output/output.h"

#include <stdlib.h>

#include "lsm/compaction/window_split.h"
#include "lsm/index/index.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/sink.h"
#include "model/type/key.h"

/* The indexes of a time window get this fraction of index_memory_max, except for the first
 * window, which is usually the only one. */
enum { WINDOW_INDEX_MEMORY_DIVISOR = 8 };

/* An SSTable that is being written. */
struct file {
    struct lsmi_sink sink;
    uint64_t id;
    struct lsmi_sst_writer *writer;
    struct lsmi_index_build *index; /* NULL if the table has no indexes */
    struct lsmi_sink *terms;        /* the sink of `index` */
};

struct lsmi_output {
    struct lsmi_sink sink;
    struct lsmi_output_config config;
    struct lsmi_window_split *split; /* NULL unless the layout has time windows */
    struct file **files;             /* NULL once finished */
    struct lsm_sstable **sstables;
    size_t count, ended, finished, file_cap;
    size_t sstable_count, sstable_cap;
    int64_t last_token; /* of the previous partition */
    bool keeps_files;
};

/* One SSTable. */

static int write_partition(struct lsmi_sink *sink, const struct model_partition *partition,
                           struct base_err *err)
{
    struct file *file = BASE_CONTAINER(sink, struct file, sink);
    BASE_TRY(lsmi_sst_writer_partition(file->writer, partition, err));
    return file->terms ? file->terms->partition(file->terms, partition, err) : BASE_OK;
}

static int write_item(struct lsmi_sink *sink, const struct model_item *item, struct base_err *err)
{
    struct file *file = BASE_CONTAINER(sink, struct file, sink);
    BASE_TRY(lsmi_sst_writer_item(file->writer, item, err));
    return file->terms ? file->terms->item(file->terms, item, err) : BASE_OK;
}

static void free_file(struct file *file)
{
    if (!file)
        return;
    lsmi_index_build_close(file->index);
    lsmi_sst_writer_abort(file->writer);
    free(file);
}

/* Returns the false-positive rate for the Bloom filters. A leveled table defaults to 0.1, and a
 * read checks each level, so false positives alone would make many reads touch two SSTables. The
 * levels above the last hold a tenth of the data, so better filters cost little memory there. */
static double get_fp_chance(const struct lsmi_output_config *config)
{
    const double wanted = config->desc->bloom_fp_chance, upper_level_max = 0.01;
    const bool is_upper_level = config->desc->compaction.strategy == MODEL_STRATEGY_LEVELED &&
                                config->layout.level < LSM_LEVEL_COUNT - 1;
    return is_upper_level && wanted > upper_level_max && wanted < 1 ? upper_level_max : wanted;
}

/* Creates the next SSTable. With `is_mixed`, it may receive the data of several time windows. */
static int open_file(void *ctx, bool is_mixed, struct lsmi_sink **out, struct base_err *err)
{
    struct lsmi_output *o = ctx;
    const struct lsmi_output_config *config = &o->config;
    struct file *file = NULL;
    if (base_array_reserve((void **)&o->files, &o->file_cap, o->count + 1, sizeof *o->files) ||
        base_array_reserve((void **)&o->sstables, &o->sstable_cap, o->count + 1,
                           sizeof *o->sstables) ||
        !(file = calloc(1, sizeof *file)))
        return base_err_no_memory(err, "write sstable");

    char path[LSMI_OUTPUT_PATH_MAX];
    struct lsmi_sst_params params = config->make_params(config->table, config->desc, path);
    params.level = config->layout.level;
    params.bloom_fp_chance = get_fp_chance(config);
    params.window_length = is_mixed ? 0 : config->layout.window_length;
    params.partition_count_hint = config->partition_count;
    for (size_t i = 1; i <= o->count && i < config->layout.halvings; i++)
        params.partition_count_hint -= params.partition_count_hint / 2;
    params.commitlog_from = config->commitlog_from;
    params.commitlog_upto = config->commitlog_upto;
    params.purged_before_s = config->purged_before_s;

    *file = (struct file){.sink = {write_partition, write_item, NULL, NULL}, .id = params.id};
    o->files[o->count++] = file;
    *out = &file->sink;
    BASE_TRY(lsmi_sst_writer_open(&params, &file->writer, err));

    if (!config->desc->indexer)
        return BASE_OK;
    *strrchr(path, '/') = '\0';
    struct lsmi_index_config index = {.sst = params,
                                      .dir = path,
                                      .indexer = config->desc->indexer,
                                      .memory_max = config->index_memory_max};
    if (o->split && o->count > 1 && !is_mixed)
        index.memory_max /= WINDOW_INDEX_MEMORY_DIVISOR;

    BASE_TRY(lsmi_index_build_open(&index, &file->index, err));
    file->terms = lsmi_index_build_sink(file->index);
    return BASE_OK;
}

/* Returns whether an SSTable has received all of its data but is not finished. */
static bool has_backlog(const struct lsmi_output *o)
{
    return o->finished < o->ended;
}

/* Does one step of finishing a file. After the last, its writer is NULL and its SSTable is open. */
static int finish_file(struct lsmi_output *o, struct file *file, size_t step_bytes,
                       struct base_err *err)
{
    struct lsm_sstable_info info;
    struct lsm_sstable *sst = NULL;
    bool is_indexed = true;

    if (file->terms)
        BASE_TRY(file->terms->finish(file->terms, step_bytes, &is_indexed, err));
    if (!is_indexed)
        return BASE_OK;

    BASE_TRY(lsmi_sst_writer_finish(file->writer, &info, err));
    file->writer = NULL;
    const int rc = o->config.open_sstable(o->config.store, file->id, file->index, &sst, err);
    if (rc != BASE_OK) {
        lsmi_sst_release(sst);
        /* CORRUPT would stop a compaction until a restart, which is meant for corrupt inputs. Here
         * only the new file is unreadable, so report IO and let the job be retried. */
        return rc == BASE_E_CORRUPT ? base_err_wrap(err, BASE_E_IO, "open a new SSTable") : rc;
    }

    BASE_ASSERT(o->sstable_count <= o->finished);
    o->sstables[o->sstable_count++] = sst;
    return BASE_OK;
}

static int finish_next(struct lsmi_output *o, size_t step_bytes, struct base_err *err)
{
    BASE_ASSERT(has_backlog(o));
    struct file *file = o->files[o->finished];
    if (!lsmi_sst_writer_is_empty(file->writer)) {
        BASE_TRY(finish_file(o, file, step_bytes, err));
        if (file->writer)
            return BASE_OK;
    }
    free_file(file);
    o->files[o->finished++] = NULL;
    return BASE_OK;
}

/* The sink. */

static uint64_t get_shard(int64_t token, uint64_t shard_count)
{
    return ((uint64_t)token ^ UINT64_C(1) << 63) / (UINT64_MAX / shard_count + 1);
}

/* Returns whether a partition with this token begins a new SSTable. */
static bool begins_file(const struct lsmi_output *o, int64_t token)
{
    const struct lsmi_layout *layout = &o->config.layout;
    if (o->count == 0)
        return true;
    if (layout->shard_count > 1 &&
        get_shard(token, layout->shard_count) != get_shard(o->last_token, layout->shard_count))
        return true;
    if (layout->halvings && o->count > layout->halvings)
        return false;
    const uint64_t size_max = layout->size_max >> (layout->halvings ? o->count - 1 : 0);
    return size_max && token != o->last_token &&
           lsmi_sst_writer_get_size(o->files[o->count - 1]->writer) >= size_max;
}

static int add_partition(struct lsmi_sink *sink, const struct model_partition *partition,
                         struct base_err *err)
{
    struct lsmi_output *o = BASE_CONTAINER(sink, struct lsmi_output, sink);
    if (o->split)
        return lsmi_window_split_partition(o->split, partition, err);
    const int64_t token = model_token_get(partition->pkey.data);
    if (begins_file(o, token)) {
        o->ended = o->count;
        BASE_TRY(open_file(o, false, &sink, err));
    }
    o->last_token = token;
    return write_partition(&o->files[o->count - 1]->sink, partition, err);
}

static int add_item(struct lsmi_sink *sink, const struct model_item *item, struct base_err *err)
{
    struct lsmi_output *o = BASE_CONTAINER(sink, struct lsmi_output, sink);
    return o->split ? lsmi_window_split_item(o->split, item, err)
                    : write_item(&o->files[o->count - 1]->sink, item, err);
}

static int finish_files(struct lsmi_sink *sink, size_t step_bytes, bool *done, struct base_err *err)
{
    struct lsmi_output *o = BASE_CONTAINER(sink, struct lsmi_output, sink);
    o->ended = o->count;
    int rc = has_backlog(o) ? finish_next(o, step_bytes, err) : BASE_OK;
    *done = o->keeps_files = !has_backlog(o);
    return rc;
}

/* Finishing SSTables before more data arrives limits the number of open writers. */
static int catch_up(struct lsmi_sink *sink, size_t step_bytes, bool *was_busy, struct base_err *err)
{
    struct lsmi_output *o = BASE_CONTAINER(sink, struct lsmi_output, sink);
    *was_busy = has_backlog(o);
    if (*was_busy)
        return finish_next(o, step_bytes, err);
    for (size_t i = o->ended; i < o->count && !*was_busy; i++)
        BASE_TRY(lsmi_sink_catch_up(o->files[i]->terms, step_bytes, was_busy, err));
    return BASE_OK;
}

struct lsmi_sink *lsmi_output_get_sink(struct lsmi_output *o)
{
    return &o->sink;
}

int lsmi_output_open_writer(struct lsmi_output *o, struct lsmi_sst_writer **writer,
                            struct lsmi_sink **terms, struct base_err *err)
{
    BASE_TRY(open_file(o, false, terms, err));
    *writer = o->files[0]->writer;
    *terms = o->files[0]->terms;
    return BASE_OK;
}

/* The result. */

struct lsm_sstable *const *lsmi_output_get_sstables(const struct lsmi_output *o, size_t *count)
{
    *count = o->sstable_count;
    return o->sstables;
}

uint64_t lsmi_output_get_size(const struct lsmi_output *o)
{
    uint64_t size = 0;
    for (size_t i = 0; i < o->sstable_count; i++)
        size += lsmi_sst_info(o->sstables[i])->file_size;
    return size;
}

/* Opening and closing. */

int lsmi_output_open(const struct lsmi_output_config *config, struct lsmi_output **out,
                     struct base_err *err)
{
    struct lsmi_output *o = calloc(1, sizeof *o);
    *out = NULL;
    if (o && config->layout.window_length)
        o->split = lsmi_window_split_new(&(struct lsmi_window_split_config){
            config->layout.window_length, config->window_writers_max, open_file, o});
    if (!o || (config->layout.window_length && !o->split)) {
        free(o);
        return base_err_no_memory(err, "write sstable");
    }
    o->sink = (struct lsmi_sink){add_partition, add_item, finish_files, catch_up};
    o->config = *config;
    *out = o;
    return BASE_OK;
}

void lsmi_output_discard(struct lsmi_output *o)
{
    o->keeps_files = false;
}

void lsmi_output_close(struct lsmi_output *o)
{
    if (!o)
        return;
    for (size_t i = 0; i < o->sstable_count; i++) {
        if (!o->keeps_files)
            lsmi_sst_mark_removed(o->sstables[i]);
        lsmi_sst_release(o->sstables[i]);
    }
    for (size_t i = o->finished; i < o->count; i++)
        free_file(o->files[i]);
    lsmi_window_split_free(o->split);
    free(o->files);
    free(o->sstables);
    free(o);
}
