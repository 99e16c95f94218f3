/* The spilled writes of a transaction (lsm/spill/spill.h): an external merge sort whose runs are
 * SSTables. Timestamps decide between mutations, so the order of the runs does not matter.
 *
 * Invariants:
 *  1. All mutations of a run lie on the same side of every position to which the caller can still
 *     roll back. A rollback therefore only discards whole runs.
 *  2. Merges keep all tombstones and expired cells, because they may shadow data in the store.
 *  3. An open source holds references to its SSTables and to the spill, which owns their cache.
 *  4. From RUNS_MANY runs on, the runs of one level that one call writes share a file, so that the
 *     descriptors do not grow with the number of tables. Such runs tend to be merged at the same
 *     time, which frees the file. No later call appends to it, because a forked child could too. */
#include "lsm/spill/spill.h"

#include "base/compress.h"
#include "lsm/compaction/compaction.h"
#include "lsm/memtable/memtable.h"
#include "lsm/spill/temp_file.h"
#include "lsm/sstable/merge.h"
#include "model/row/mutation.h"
#include "model/row/read.h"

/* The number of runs of one level that are merged into one of the next. A wide merge rewrites the
 * data least often. A narrow one leaves fewer runs for each read to search, and the narrowest saves
 * memory once there are RUNS_MANY runs. */
enum { FAN_IN_WIDE = 32, FAN_IN_READ = 4, FAN_IN_MANY = 2, RUNS_MANY = 64 };
enum { TAIL_COUNT = 32 };
enum { STEP_BYTES = 1 << 20 }; /* bytes merged between checks for an interrupt */
#define RUN_NAME "(temporary file of a transaction)" /* stands for the path in error messages */

/* The staged mutations of one future run. */
struct stage {
    struct base_uuid table_id;
    bool keeps_timestamps;
    struct lsmi_memtable *memtable;
};

struct lsm_spill {
    unsigned refs; /* one for the writer and one for each open source */
    struct base_fs *fs;
    struct base_random *random;
    struct lsmi_cache *cache;
    uint64_t filter_size_max; /* bytes in the Bloom filter of one run */
    struct stage *stages;
    size_t stage_count, stage_cap;
    struct lsm_spill_run *runs;
    size_t run_count, run_cap;
    struct lsmi_temp_file *tails[TAIL_COUNT]; /* by level: the last run of a shared file, or NULL */
    bool was_read;                            /* since the last lsm_spill_compact */
    lsm_spill_redate_fn *redate;              /* may be NULL */
    void *redate_ctx;
    struct model_read scan; /* reads the table that is being redated */
    char dir[];             /* where files are created */
};

struct lsm_spill *lsm_spill_new(const struct lsm_spill_options *options)
{
    const size_t dir_size = strlen(options->store_dir) + sizeof "/sst";
    struct lsm_spill *spill = calloc(1, sizeof *spill + dir_size);
    if (!spill || !(spill->cache = lsmi_cache_new(options->cache_size_max))) {
        free(spill);
        return NULL;
    }
    lsmi_cache_limit_filters(spill->cache, options->filter_size_max);
    spill->filter_size_max = options->filter_size_max / 2;
    spill->refs = 1;
    spill->fs = options->fs;
    spill->random = options->random;
    snprintf(spill->dir, dir_size, "%s/sst", options->store_dir);
    return spill;
}

static void drop_reference(struct lsm_spill *spill)
{
    if (--spill->refs > 0)
        return;
    lsmi_cache_free(spill->cache);
    free(spill->stages);
    free(spill->runs);
    free(spill);
}

static void remove_run(struct lsm_spill *spill, size_t index)
{
    lsmi_sst_release(spill->runs[index].sstable);
    spill->runs[index] = spill->runs[--spill->run_count];
}

void lsm_spill_rollback(struct lsm_spill *spill, uint64_t position)
{
    while (spill->stage_count)
        lsmi_memtable_release(spill->stages[--spill->stage_count].memtable);
    for (size_t i = spill->run_count; i-- > 0;)
        if (spill->runs[i].position >= position)
            remove_run(spill, i);
}

void lsm_spill_release(struct lsm_spill *spill)
{
    if (!spill)
        return;
    lsm_spill_rollback(spill, 0);
    drop_reference(spill);
}

const struct lsm_spill_run *lsm_spill_get_runs(const struct lsm_spill *spill, size_t *count)
{
    *count = spill->run_count;
    return spill->runs;
}

/* Writing runs. */

/* Creates the file for a run of this level. */
static int create_file(struct lsm_spill *spill, unsigned level, struct lsmi_temp_file **out,
                       struct base_err *err)
{
    struct lsmi_temp_file **tail = &spill->tails[level % TAIL_COUNT];
    if (!*tail)
        BASE_TRY(lsmi_temp_file_create(spill->fs, spill->random, spill->dir, out, err));
    else if (!(*out = lsmi_temp_file_append(*tail)))
        return base_err_no_memory(err, NULL);
    if (*tail || spill->run_count >= RUNS_MANY) {
        lsmi_temp_file_release(*tail);
        *tail = *out;
        (*tail)->refs++;
    }
    return BASE_OK;
}

/* Ends the writing of the shared files. */
static void release_tails(struct lsm_spill *spill)
{
    for (size_t i = 0; i < TAIL_COUNT; i++) {
        lsmi_temp_file_release(spill->tails[i]);
        spill->tails[i] = NULL;
    }
}

/* Opens the SSTable in `temp` and appends it as a run. `run` supplies
 * keeps_timestamps, the position and the level. */
static int append_run(struct lsm_spill *spill, struct lsmi_temp_file *temp,
                      struct lsm_spill_run run, struct base_err *err)
{
    if (base_array_reserve((void **)&spill->runs, &spill->run_cap, spill->run_count + 1,
                           sizeof *spill->runs) != BASE_OK)
        return base_err_no_memory(err, NULL);
    BASE_TRY(lsmi_sst_open(&temp->fs, RUN_NAME, spill->cache, &run.sstable, err));
    run.table_id = lsmi_sst_info(run.sstable)->table_id;
    run.oldest_us = lsmi_sst_info(run.sstable)->ts_min;
    run.newest_us = lsmi_sst_info(run.sstable)->ts_max;
    run.temp = temp;
    run.file = temp->file;
    run.offset = temp->offset;
    run.size = temp->size;
    spill->runs[spill->run_count++] = run;
    return BASE_OK;
}

int lsm_spill_add_run(struct lsm_spill *spill, struct base_file *file, uint64_t offset,
                      uint64_t size, bool keeps_timestamps, struct base_err *err)
{
    size_t i = 0;
    while (i < spill->run_count && spill->runs[i].file != file)
        i++;
    struct lsmi_temp_file *temp = i < spill->run_count ? lsmi_temp_file_append(spill->runs[i].temp)
                                                       : lsmi_temp_file_wrap(file);
    if (!temp)
        return base_err_no_memory(err, NULL);
    temp->offset = offset;
    temp->size = size;
    const struct lsm_spill_run run = {.keeps_timestamps = keeps_timestamps};
    const int rc = append_run(spill, temp, run, err);
    lsmi_temp_file_release(temp);
    return rc;
}

static struct lsmi_sst_params make_run_params(const struct lsm_spill *spill,
                                              struct lsmi_temp_file *temp,
                                              struct base_uuid table_id)
{
    return (struct lsmi_sst_params){.fs = &temp->fs,
                                    .path = RUN_NAME,
                                    .table_id = table_id,
                                    .table_name = "",
                                    .compressor = BASE_COMPRESS_LZ4,
                                    .bloom_fp_chance = 0.01,
                                    .filter_size_max = spill->filter_size_max};
}

/* Returns the memtable for these mutations, creating it on first use, or NULL if memory runs
 * out. */
static struct lsmi_memtable *get_stage(struct lsm_spill *spill, struct base_uuid table_id,
                                       bool keeps_timestamps)
{
    for (size_t i = spill->stage_count; i-- > 0;)
        if (spill->stages[i].keeps_timestamps == keeps_timestamps &&
            base_uuid_equal(spill->stages[i].table_id, table_id))
            return spill->stages[i].memtable;
    if (base_array_reserve((void **)&spill->stages, &spill->stage_cap, spill->stage_count + 1,
                           sizeof *spill->stages) != BASE_OK)
        return NULL;
    struct lsmi_memtable *memtable = lsmi_memtable_new(1, NULL, NULL);
    if (memtable)
        spill->stages[spill->stage_count++] = (struct stage){table_id, keeps_timestamps, memtable};
    return memtable;
}

int lsm_spill_stage(struct lsm_spill *spill, const struct model_mutation *m, bool keeps_timestamps,
                    struct base_err *err)
{
    struct lsmi_memtable *memtable = get_stage(spill, m->table_id, keeps_timestamps);
    return memtable ? lsmi_memtable_apply(memtable, m, err) : base_err_no_memory(err, NULL);
}

static int copy_source(struct model_source *source, struct lsmi_sst_writer *writer,
                       struct base_err *err)
{
    struct model_partition partition;
    struct model_item item;
    int rc;
    while ((rc = source->ops->partition(source, &partition, err)) == BASE_OK &&
           partition.pkey.len) {
        BASE_TRY(lsmi_sst_writer_partition(writer, &partition, err));
        while ((rc = source->ops->next(source, &item, err)) == BASE_OK &&
               item.kind != MODEL_ITEM_END)
            BASE_TRY(lsmi_sst_writer_item(writer, &item, err));
        BASE_TRY(rc);
    }
    return rc;
}

/* Copies the memtable through a merge, which drops the data that its own tombstones shadow. */
static int copy_memtable(struct lsmi_memtable *memtable, struct lsmi_sst_writer *writer,
                         struct base_err *err)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct lsmi_mt_source rows = {0};
    struct model_source *source = &rows.source, *merge;
    cmd.slices = model_slices_all;
    const bool has_data = lsmi_mt_source_init(&rows, memtable, &cmd, NULL);
    int rc = model_merge_open(&source, has_data ? 1 : 0, &lsmi_keep_everything, &merge, err);
    if (rc == BASE_OK) {
        rc = copy_source(merge, writer, err);
        merge->ops->close(merge);
    }
    lsmi_mt_source_fini(&rows);
    return rc;
}

static int write_stage(struct lsm_spill *spill, const struct stage *stage, uint64_t position,
                       struct base_err *err)
{
    struct lsmi_temp_file *temp;
    struct lsmi_sst_writer *writer;
    struct lsm_sstable_info info;
    uint64_t row_count;

    BASE_TRY(create_file(spill, 0, &temp, err));
    struct lsmi_sst_params params = make_run_params(spill, temp, stage->table_id);
    lsmi_memtable_count(stage->memtable, &params.partition_count_hint, &row_count);

    int rc = lsmi_sst_writer_open(&params, &writer, err);
    if (rc == BASE_OK)
        rc = copy_memtable(stage->memtable, writer, err);
    if (rc == BASE_OK && (rc = lsmi_sst_writer_finish(writer, &info, err)) == BASE_OK)
        writer = NULL;
    if (rc == BASE_OK && info.partition_count > 0)
        rc = append_run(spill, temp,
                        (struct lsm_spill_run){.keeps_timestamps = stage->keeps_timestamps,
                                               .position = position},
                        err);

    lsmi_sst_writer_abort(writer);
    lsmi_temp_file_release(temp);
    return rc;
}

int lsm_spill_flush(struct lsm_spill *spill, uint64_t position, struct base_err *err)
{
    int rc = BASE_OK;
    while (rc == BASE_OK && spill->stage_count) {
        const struct stage *stage = &spill->stages[--spill->stage_count];
        rc = write_stage(spill, stage, position, err);
        lsmi_memtable_release(stage->memtable);
    }
    release_tails(spill);
    return rc;
}

/* Merging runs. */

int lsmi_spill_check_interrupt(const struct lsm_wait *wait, struct base_err *err)
{
    return lsmi_may_continue(wait, 0)
               ? BASE_OK
               : base_err_set(err, BASE_E_INTERRUPTED, "interrupted; nothing was written");
}

static int open_redated(void *ctx, struct model_source **out, struct base_err *err);

/* Merges the SSTables into `sink`, or if that is NULL into the file `out`, which exists only unless
 * *is_empty is set. If `redated` is not NULL, they are its runs of one table, and are redated. */
static int merge_sstables(struct lsm_spill *redated, struct lsm_sstable *const *inputs,
                          size_t count, const struct lsmi_sst_params *out, struct lsmi_sink *sink,
                          const struct lsm_wait *wait, bool *is_empty, struct base_err *err)
{
    const struct lsmi_compaction_config config = {.out = *out,
                                                  .inputs = inputs,
                                                  .input_count = count,
                                                  .open_source = redated ? open_redated : NULL,
                                                  .ctx = redated,
                                                  .now_s = INT64_MIN,
                                                  .gc_before_s = INT64_MIN,
                                                  .sink = sink};

    struct lsmi_compaction *compaction;
    struct lsm_sstable_info info = {0};
    int rc = lsmi_compaction_open(&config, &compaction, err);
    for (bool done = false; rc == BASE_OK && !done;)
        if ((rc = lsmi_spill_check_interrupt(wait, err)) == BASE_OK)
            rc = lsmi_compaction_step(compaction, STEP_BYTES, &done, &info, err);

    lsmi_compaction_close(compaction);
    *is_empty = info.partition_count == 0;
    return rc;
}

int lsmi_spill_write_table(struct lsm_spill *spill, struct base_uuid table_id,
                           struct lsmi_sink *sink, const struct lsm_wait *wait,
                           struct base_err *err)
{
    struct lsm_sstable **inputs = malloc((spill->run_count + 1) * sizeof *inputs);
    size_t count = 0;
    if (!inputs)
        return base_err_no_memory(err, NULL);
    for (size_t i = 0; i < spill->run_count; i++)
        if (base_uuid_equal(spill->runs[i].table_id, table_id))
            inputs[count++] = spill->runs[i].sstable;

    spill->scan = MODEL_READ_INIT;
    spill->scan.table_id = table_id;
    spill->scan.slices = model_slices_all;
    const int rc = merge_sstables(spill->redate ? spill : NULL, inputs, count,
                                  &(struct lsmi_sst_params){0}, sink, wait, &(bool){false}, err);
    free(inputs);
    return rc;
}

/* Replaces the runs with these ascending indexes by their merge. */
static int merge_runs(struct lsm_spill *spill, const size_t *chosen, size_t count,
                      const struct lsm_wait *wait, struct base_err *err)
{
    struct lsm_sstable *inputs[FAN_IN_WIDE];
    struct lsm_spill_run merged = spill->runs[chosen[0]];
    struct lsmi_temp_file *temp;
    bool is_empty;

    merged.level++;
    for (size_t i = 0; i < count; i++) {
        const struct lsm_spill_run *run = &spill->runs[chosen[i]];
        inputs[i] = run->sstable;
        merged.position = run->position < merged.position ? run->position : merged.position;
    }

    BASE_TRY(create_file(spill, merged.level, &temp, err));
    const struct lsmi_sst_params params = make_run_params(spill, temp, merged.table_id);
    int rc = merge_sstables(NULL, inputs, count, &params, NULL, wait, &is_empty, err);
    if (rc == BASE_OK && !is_empty)
        rc = append_run(spill, temp, merged, err);
    lsmi_temp_file_release(temp);

    while (rc == BASE_OK && count > 0)
        remove_run(spill, chosen[--count]);
    return rc;
}

static bool can_merge(const struct lsm_spill_run *a, const struct lsm_spill_run *b,
                      const uint64_t *savepoints, size_t savepoint_count)
{
    if (a->level != b->level || a->keeps_timestamps != b->keeps_timestamps ||
        !base_uuid_equal(a->table_id, b->table_id))
        return false;
    for (size_t i = 0; i < savepoint_count; i++)
        if ((a->position < savepoints[i]) != (b->position < savepoints[i]))
            return false;
    return true;
}

/* Stores the ascending indexes of the runs to merge with the run `first` in `chosen`, and returns
 * their number, or 0 if no such merge is due. */
static size_t choose_runs(const struct lsm_spill *spill, size_t first, const uint64_t *savepoints,
                          size_t savepoint_count, size_t chosen[FAN_IN_WIDE])
{
    const size_t fan_in = spill->run_count >= RUNS_MANY ? FAN_IN_MANY
                          : spill->was_read             ? FAN_IN_READ
                                                        : FAN_IN_WIDE;
    size_t count = 0;
    for (size_t i = first; i < spill->run_count && count < FAN_IN_WIDE; i++)
        if (can_merge(&spill->runs[first], &spill->runs[i], savepoints, savepoint_count))
            chosen[count++] = i;
    return count >= fan_in ? count : 0;
}

int lsm_spill_compact(struct lsm_spill *spill, const uint64_t *savepoints, size_t savepoint_count,
                      const struct lsm_wait *wait, struct base_err *err)
{
    size_t chosen[FAN_IN_WIDE], count;
    int rc = BASE_OK;
    for (bool has_merged = true; rc == BASE_OK && has_merged;) {
        has_merged = false;
        for (size_t first = 0; rc == BASE_OK && first < spill->run_count; first++) {
            if ((count = choose_runs(spill, first, savepoints, savepoint_count, chosen)) == 0)
                continue;
            rc = merge_runs(spill, chosen, count, wait, err);
            has_merged = true;
        }
    }
    release_tails(spill);
    spill->was_read = false;
    return rc;
}

/* Reading. */

struct spill_source {
    struct lsmi_sst_merge runs;
    struct lsm_spill *spill;
};

static void close_source(struct model_source *base)
{
    struct spill_source *s = BASE_CONTAINER(base, struct spill_source, runs.source);
    lsmi_sst_merge_fini(&s->runs);
    drop_reference(s->spill);
    free(s);
}

static bool may_have_data(const struct lsm_spill_run *run, const struct model_read *cmd)
{
    return base_uuid_equal(run->table_id, cmd->table_id) &&
           (!cmd->pkey.len || lsmi_sst_may_contain(run->sstable, cmd->pkey));
}

enum run_choice { RUNS_ALL, RUNS_REDATED, RUNS_KEPT };

/* Replaces *source, which may be NULL, with its merge with the chosen runs, as lsm_spill_read does.
 * The runs before `first` have no data for `cmd`. */
static int open_runs(struct lsm_spill *spill, const struct model_read *cmd, size_t first,
                     enum run_choice choice, struct model_source **source, struct base_err *err)
{
    static const struct model_source_ops ops = {
        .partition = lsmi_sst_merge_partition, .next = lsmi_sst_merge_next, .close = close_source};
    struct model_source *other = *source;
    *source = NULL;
    struct spill_source *s = calloc(1, sizeof *s);
    if (!s || !lsmi_sst_merge_reserve(&s->runs, 1 + spill->run_count - first)) {
        free(s);
        model_source_close(other);
        return base_err_no_memory(err, NULL);
    }

    s->runs.source.ops = &ops;
    s->spill = spill;
    spill->refs++;
    if (other)
        s->runs.inputs[s->runs.count++] = other;

    int rc = BASE_OK;
    for (size_t i = first; rc == BASE_OK && i < spill->run_count; i++) {
        const struct lsm_spill_run *run = &spill->runs[i];
        if (may_have_data(run, cmd) &&
            (choice == RUNS_ALL || run->keeps_timestamps == (choice == RUNS_KEPT)))
            rc = lsmi_sst_merge_add(&s->runs, run->sstable, cmd, choice != RUNS_ALL, err);
    }

    if (rc == BASE_OK && (rc = lsmi_sst_merge_start(&s->runs, cmd->reversed, err)) == BASE_OK)
        *source = &s->runs.source;
    else
        close_source(&s->runs.source);
    return rc;
}

int lsm_spill_read(struct lsm_spill *spill, const struct model_read *cmd,
                   struct model_source **source, struct base_err *err)
{
    size_t first = 0;
    while (first < spill->run_count && !may_have_data(&spill->runs[first], cmd))
        first++;
    if (first == spill->run_count)
        return BASE_OK;

    spill->was_read = true;
    return open_runs(spill, cmd, first, RUNS_ALL, source, err);
}

void lsm_spill_set_redating(struct lsm_spill *spill, lsm_spill_redate_fn *redate, void *ctx)
{
    spill->redate = redate;
    spill->redate_ctx = ctx;
}

/* Implements lsmi_compaction_config.open_source for the table of spill->scan. */
static int open_redated(void *ctx, struct model_source **out, struct base_err *err)
{
    struct lsm_spill *spill = ctx;
    struct model_source *rows = NULL;
    BASE_TRY(open_runs(spill, &spill->scan, 0, RUNS_REDATED, &rows, err));

    if (!(*out = spill->redate(spill->redate_ctx, spill->scan.table_id, rows))) {
        rows->ops->close(rows);
        return base_err_no_memory(err, NULL);
    }
    return open_runs(spill, &spill->scan, 0, RUNS_KEPT, out, err);
}
