/* Writes the output of a flush or a compaction, divided as its layout says (output.h).
 *
 * Invariants:
 *  1. A file is being written by its run, or has received all its data and is in `files`. Of
 *     these, the first `finished` are complete.
 *  2. A run is divided only between two tokens, so its SSTables do not overlap.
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
    uint64_t id;
    struct lsmi_sst_writer *writer;
    struct lsmi_index_build *index; /* NULL if the table has no indexes */
    struct lsmi_sink *terms;        /* the sink of `index` */
};

/* A sorted run that is being written: the whole output, or one of its time windows. */
struct run {
    struct lsmi_sink sink;
    struct lsmi_output *output;
    bool is_mixed;        /* it may receive the data of several time windows */
    struct file *file;    /* NULL before the first partition and at the end */
    uint64_t first, last; /* the file's first and latest token, as offsets in the ring */
};

struct lsmi_output {
    struct lsmi_sink sink;
    struct lsmi_output_config config;
    struct lsmi_window_split *split; /* NULL unless the layout has time windows */
    struct run runs[LSMI_WINDOW_WRITERS_MAX];
    size_t run_count;
    struct file **files; /* each is NULL once it is finished */
    struct lsm_sstable **sstables;
    size_t count, finished, file_cap;
    size_t sstable_count, sstable_cap;
    bool keeps_files;
};

/* One SSTable. */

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

/* Queues the run's file, if it has one, for being finished. */
static void end_file(struct run *run)
{
    if (run->file)
        run->output->files[run->output->count++] = run->file;
    run->file = NULL;
}

/* Ends the run's SSTable, and creates the next one. */
static int begin_file(struct run *run, struct base_err *err)
{
    struct lsmi_output *o = run->output;
    const struct lsmi_output_config *config = &o->config;
    end_file(run);

    const size_t count = o->count + o->run_count;
    if (base_array_reserve((void **)&o->files, &o->file_cap, count, sizeof *o->files) ||
        base_array_reserve((void **)&o->sstables, &o->sstable_cap, count, sizeof *o->sstables) ||
        !(run->file = calloc(1, sizeof *run->file)))
        return base_err_no_memory(err, "write sstable");

    char path[LSMI_OUTPUT_PATH_MAX];
    struct lsmi_sst_params params = config->make_params(config->table, config->desc, path);
    params.level = config->layout.level;
    params.bloom_fp_chance = get_fp_chance(config);
    params.window_length = run->is_mixed ? 0 : config->layout.window_length;
    params.partition_count_hint = config->partition_count;
    params.commitlog_from = config->commitlog_from;
    params.commitlog_upto = config->commitlog_upto;
    params.purged_before_s = config->purged_before_s;
    params.major_id = config->major_id;

    struct file *file = run->file;
    file->id = params.id;
    BASE_TRY(lsmi_sst_writer_open(&params, &file->writer, err));

    if (!config->desc->indexer)
        return BASE_OK;
    *strrchr(path, '/') = '\0';
    struct lsmi_index_config index = {.sst = params,
                                      .dir = path,
                                      .indexer = config->desc->indexer,
                                      .memory_max = config->index_memory_max};
    if (run != o->runs && !run->is_mixed)
        index.memory_max /= WINDOW_INDEX_MEMORY_DIVISOR;

    BASE_TRY(lsmi_index_build_open(&index, &file->index, err));
    file->terms = lsmi_index_build_sink(file->index);
    return BASE_OK;
}

/* Returns whether an SSTable has received all of its data but is not finished. */
static bool has_backlog(const struct lsmi_output *o)
{
    return o->finished < o->count;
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

/* One run. */

/* Returns whether a partition at this offset in the ring begins a new SSTable.
 *
 * The highest bit in which two offsets differ is the width of the widest power-of-two range that
 * ends between them. The file ends there if, at its density, that range holds half of `size_max`.
 * Runs of similar density therefore have the same boundaries, and those of a denser run include
 * those of a sparser one. */
static bool begins_file(const struct run *run, uint64_t at)
{
    const struct lsmi_layout *layout = &run->output->config.layout;
    if (!run->file || at == run->last)
        return !run->file;

    const uint64_t shard_width = layout->shard_count > 1 ? UINT64_MAX / layout->shard_count + 1 : 0;
    if (shard_width && at / shard_width != run->last / shard_width)
        return true;

    const uint64_t size = lsmi_sst_writer_get_size(run->file->writer);
    if (!layout->size_max || size <= layout->size_max / LSMI_SMALL_DIVISOR)
        return false;

    const double width = (double)(UINT64_C(1) << (63 - __builtin_clzll(at ^ run->last)));
    return size / 2 >= layout->size_max ||
           2 * (double)size * width >= (double)layout->size_max * (double)(at - run->first);
}

static int write_partition(struct lsmi_sink *sink, const struct model_partition *partition,
                           struct base_err *err)
{
    struct run *run = BASE_CONTAINER(sink, struct run, sink);
    const uint64_t at = (uint64_t)model_token_get(partition->pkey.data) ^ UINT64_C(1) << 63;
    if (begins_file(run, at)) {
        BASE_TRY(begin_file(run, err));
        run->first = at;
    }
    run->last = at;

    const struct file *file = run->file;
    BASE_TRY(lsmi_sst_writer_partition(file->writer, partition, err));
    return file->terms ? file->terms->partition(file->terms, partition, err) : BASE_OK;
}

static int write_item(struct lsmi_sink *sink, const struct model_item *item, struct base_err *err)
{
    const struct file *file = BASE_CONTAINER(sink, struct run, sink)->file;
    BASE_TRY(lsmi_sst_writer_item(file->writer, item, err));
    return file->terms ? file->terms->item(file->terms, item, err) : BASE_OK;
}

static struct run *add_run(struct lsmi_output *o, bool is_mixed)
{
    BASE_ASSERT(o->run_count < LSMI_WINDOW_WRITERS_MAX);
    o->runs[o->run_count] = (struct run){
        .sink = {write_partition, write_item, NULL, NULL}, .output = o, .is_mixed = is_mixed};
    return &o->runs[o->run_count++];
}

static int open_window(void *ctx, bool is_mixed, struct lsmi_sink **out, struct base_err *err)
{
    (void)err;
    *out = &add_run(ctx, is_mixed)->sink;
    return BASE_OK;
}

/* The sink. */

static int add_partition(struct lsmi_sink *sink, const struct model_partition *partition,
                         struct base_err *err)
{
    struct lsmi_output *o = BASE_CONTAINER(sink, struct lsmi_output, sink);
    return o->split ? lsmi_window_split_partition(o->split, partition, err)
                    : write_partition(&o->runs[0].sink, partition, err);
}

static int add_item(struct lsmi_sink *sink, const struct model_item *item, struct base_err *err)
{
    struct lsmi_output *o = BASE_CONTAINER(sink, struct lsmi_output, sink);
    return o->split ? lsmi_window_split_item(o->split, item, err)
                    : write_item(&o->runs[0].sink, item, err);
}

static int finish_files(struct lsmi_sink *sink, size_t step_bytes, bool *done, struct base_err *err)
{
    struct lsmi_output *o = BASE_CONTAINER(sink, struct lsmi_output, sink);
    for (size_t i = 0; i < o->run_count; i++)
        end_file(&o->runs[i]);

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
    for (size_t i = 0; i < o->run_count && !*was_busy; i++)
        if (o->runs[i].file)
            BASE_TRY(lsmi_sink_catch_up(o->runs[i].file->terms, step_bytes, was_busy, err));
    return BASE_OK;
}

struct lsmi_sink *lsmi_output_get_sink(struct lsmi_output *o)
{
    return &o->sink;
}

int lsmi_output_open_writer(struct lsmi_output *o, struct lsmi_sst_writer **writer,
                            struct lsmi_sink **terms, struct base_err *err)
{
    struct run *run = o->split ? add_run(o, false) : &o->runs[0];
    BASE_TRY(begin_file(run, err));
    *writer = run->file->writer;
    *terms = run->file->terms;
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
            config->layout.window_length, config->window_writers_max, open_window, o});
    if (!o || (config->layout.window_length && !o->split)) {
        free(o);
        return base_err_no_memory(err, "write sstable");
    }
    o->sink = (struct lsmi_sink){add_partition, add_item, finish_files, catch_up};
    o->config = *config;
    if (!o->split)
        add_run(o, false);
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
    for (size_t i = 0; i < o->run_count; i++)
        free_file(o->runs[i].file);
    lsmi_window_split_free(o->split);
    free(o->files);
    free(o->sstables);
    free(o);
}
