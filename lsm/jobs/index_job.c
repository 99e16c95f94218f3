/* Background builds of secondary indexes. Builds the index files (components) that SSTables lack
 * after CREATE INDEX, after a restart that interrupted a build, or after corruption. One job per
 * table handles one SSTable at a time, and builds all of its missing indexes in one scan. When
 * none is missing, it serves an operator's request to rebuild indexes (lsm/index/admin.h).
 *
 * Crash safety: a component gets its final name only when it is complete and durable. Every
 * existing component is therefore valid, and a restart resumes with the SSTables that lack one. The
 * manifest does not record indexes. A rebuild renames each new file over the old one, and readers
 * that have the old one open continue with it.
 *
 * If an SSTable is compacted away during its build, it does not matter whether the build finishes.
 * The compaction's output has the indexes that the table had when the compaction began, and is
 * checked for missing ones when it ends. */
#include "lsm/store_private.h"

#include "base/assert_locked.h"
#include "base/container/listing.h"
#include "base/log.h"
#include "lsm/index/admin.h"
#include "lsm/index/index.h"
#include "lsm/sstable/format.h"
#include "model/row/index_terms.h"

/* Finding missing indexes. */

static bool needs_index_build(struct lsm_sstable *sst, const struct model_indexer *indexer)
{
    for (size_t i = 0; indexer && i < model_indexer_count(indexer); i++)
        if (!lsmi_component_exists(sst, model_indexer_id(indexer, i)))
            return true;
    return false;
}

/* Returns the largest intact SSTable that lacks an index, or NULL. Taking the largest first quickly
 * covers half of the table, at which point reads start to use the index
 * (lsm/read/read_by_index.c). */
static struct lsm_sstable *find_unindexed_sstable(const struct lsmi_version *version,
                                                  const struct model_indexer *indexer)
{
    struct lsm_sstable *largest = NULL;
    for (size_t i = 0; i < version->sstable_count; i++) {
        struct lsm_sstable *sst = version->sstables[i];
        bool larger = !largest || lsmi_sst_info(sst)->file_size > lsmi_sst_info(largest)->file_size;
        if (larger && lsmi_sstable_health(sst) == LSMI_INTACT && needs_index_build(sst, indexer))
            largest = sst;
    }
    return largest;
}

/* Rebuilds. */

/* Returns whether an unfinished rebuild includes the index. */
static bool is_index_in_rebuild(const struct lsm_table *table, uint32_t index_id)
{
    BASE_ASSERT_LOCKED(&table->lock);

    const struct lsmi_request *rebuild = table->index_job.job.request;
    for (size_t i = 0; rebuild && !rebuild->is_done && i < rebuild->index_count; i++)
        if (rebuild->index_ids[i] == index_id)
            return true;
    return false;
}

static bool awaits_rebuild(struct lsm_sstable *sst, const struct lsmi_request *rebuild)
{
    return sst->info.id >= rebuild->next_id && sst->info.id < rebuild->end_id &&
           lsmi_sstable_health(sst) == LSMI_INTACT;
}

/* Returns the next SSTable of the requested rebuild. Returns NULL if there is no request, or if it
 * is complete, which it then reports to the waiting thread. */
static struct lsm_sstable *pick_for_rebuild(struct lsm_table *table)
{
    struct lsmi_index_job *j = &table->index_job;
    const struct model_indexer *indexer = j->desc->desc.indexer;
    struct lsm_sstable *next = NULL;
    bool has_index = false; /* the indexes may have been dropped since the request */

    pthread_mutex_lock(&table->lock);
    for (size_t i = 0; indexer && i < model_indexer_count(indexer); i++)
        has_index |= is_index_in_rebuild(table, model_indexer_id(indexer, i));
    for (size_t i = 0; has_index && i < j->version->sstable_count; i++) {
        struct lsm_sstable *sst = j->version->sstables[i];
        if (awaits_rebuild(sst, j->job.request) && (!next || sst->info.id < next->info.id))
            next = sst;
    }

    j->serves_rebuild = next != NULL;
    if (j->job.request && !next) {
        if (j->version == table->version && j->desc == table->desc)
            j->job.request->is_done = true;
        else /* the request may be newer than what the job has seen */
            j->job.again = true;
    }
    pthread_mutex_unlock(&table->lock);
    return next;
}

void lsmi_index_stop_rebuild(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->lock);

    struct lsmi_index_job *j = &table->index_job;
    j->job.is_abandoned |= j->serves_rebuild;
    j->serves_rebuild = false;
    j->job.request = NULL;
}

int lsm_index_rebuild(struct lsm_table *table, const uint32_t *index_ids, size_t count,
                      const struct lsm_wait *wait, struct base_err *err)
{
    struct lsmi_request request = {
        .kind = LSM_TASK_INDEX_BUILD, .index_ids = index_ids, .index_count = count};
    return lsmi_run_request(&table->index_job.job, &request, lsmi_index_stop_rebuild,
                            "an index of the table is already being rebuilt; try again when that "
                            "has finished",
                            wait, err);
}

/* Steps. */

/* Returns whether the job of the table at `ctx` builds this index for its current SSTable. */
static bool is_index_wanted(void *ctx, uint32_t index_id)
{
    struct lsm_table *table = ctx;
    pthread_mutex_lock(&table->lock);
    const bool is_rebuilt = table->index_job.serves_rebuild && is_index_in_rebuild(table, index_id);
    pthread_mutex_unlock(&table->lock);
    return is_rebuilt || !lsmi_component_exists(table->index_job.sst, index_id);
}

static void job_reset(struct lsmi_table_job *job)
{
    struct lsm_table *table = job->table;
    struct lsmi_index_job *j = &table->index_job;
    j->copy = (struct lsmi_copy){0};
    lsmi_sst_source_fini(&j->source);
    j->source = (struct lsmi_sst_source){0};

    lsmi_index_build_close(j->build);
    j->build = NULL;
    j->sst = NULL;
    lsmi_version_release(j->version);
    j->version = NULL;
    lsmi_desc_release(j->desc);
    j->desc = NULL;
    j->job.phase = LSMI_PICK;

    pthread_mutex_lock(&table->lock);
    table->indexing_sstable_id = 0;
    j->serves_rebuild = false;
    table->index_job.job.fraction = 0;
    pthread_mutex_unlock(&table->lock);
}

/* Chooses an SSTable that lacks an index or awaits a rebuild, and opens its scan and the build. */
static int pick_sstable(struct lsmi_table_job *job, struct base_err *err)
{
    struct lsm_table *table = job->table;
    struct lsm_store *store = table->store;
    struct lsmi_index_job *j = &table->index_job;
    j->version = lsmi_version_acquire(table);
    j->desc = lsmi_desc_acquire(table);
    j->sst = find_unindexed_sstable(j->version, j->desc->desc.indexer);
    if (!j->sst)
        j->sst = pick_for_rebuild(table);
    if (!j->sst)
        return BASE_OK;

    const struct lsm_sstable_info *info = lsmi_sst_info(j->sst);
    const struct lsm_table_desc *desc = &j->desc->desc;
    struct lsmi_index_config config = {
        .sst = {.fs = store->options.fs,
                .id = info->id,
                .table_id = table->id,
                .host_id = info->host_id,
                .table_name = desc->name,
                .compressor = desc->compressor,
                .compression_level = desc->compression_level,
                .block_size = store->options.block_size,
                .bloom_fp_chance = desc->bloom_fp_chance,
                .filter_size_max = store->options.filter_size_max / 2},
        .dir = store->sstable_dir,
        .indexer = desc->indexer,
        .wanted = is_index_wanted,
        .ctx = table,
        .existing = j->sst,
        .memory_max = store->options.index_build_size_max,
    };

    int rc = lsmi_index_build_open(&config, &j->build, err);
    j->cmd = MODEL_READ_INIT;
    j->cmd.slices = model_slices_all;
    if (rc == BASE_OK)
        rc = lsmi_sst_source_init_scan(&j->source, j->sst, &j->cmd, err);
    if (rc == BASE_OK)
        j->job.phase = LSMI_COPY;

    pthread_mutex_lock(&table->lock);
    table->indexing_sstable_id = info->id;
    table->index_job.job.fraction = 0;
    pthread_mutex_unlock(&table->lock);
    return rc;
}

/* `scanned` is the fraction of the SSTable that the build has received. */
static void publish_progress(struct lsm_table *table, double scanned)
{
    struct lsmi_index_job *j = &table->index_job;
    pthread_mutex_lock(&table->lock);
    j->job.fraction = scanned * lsmi_index_build_get_progress(j->build);
    pthread_mutex_unlock(&table->lock);
}

/* Passes about LSMI_STEP_BYTES of the SSTable's rows to the build. */
static int scan_rows(struct lsmi_table_job *job, struct base_err *err)
{
    struct lsm_table *table = job->table;
    struct lsmi_index_job *j = &table->index_job;
    const int rc = lsmi_sink_copy(lsmi_index_build_sink(j->build), &j->source.source,
                                  LSMI_STEP_BYTES, &j->copy, err);
    if (j->copy.is_done)
        j->job.phase = LSMI_INDEX;
    uint64_t size = j->sst->footer.index_offset, at = lsmi_sst_source_position(&j->source);
    publish_progress(table, size ? (double)at / (double)size : 1);
    return rc;
}

/* Runs one step of writing the index files, and attaches them to the SSTable after the last one. */
static int finish_build(struct lsmi_table_job *job, struct base_err *err)
{
    struct lsm_table *table = job->table;
    struct lsmi_index_job *j = &table->index_job;
    struct lsmi_sink *sink = lsmi_index_build_sink(j->build);
    bool done;
    BASE_TRY(sink->finish(sink, LSMI_STEP_BYTES, &done, err));
    publish_progress(table, 1);
    if (!done)
        return BASE_OK;

    BASE_TRY(lsmi_index_build_attach(j->build, j->sst, table->store->cache, err));
    pthread_mutex_lock(&table->store->manifest_lock);
    lsmi_index_prune(table, j->sst);
    pthread_mutex_unlock(&table->store->manifest_lock);

    pthread_mutex_lock(&table->lock);
    if (j->serves_rebuild)
        j->job.request->next_id = j->sst->info.id + 1;
    pthread_mutex_unlock(&table->lock);
    job_reset(job);
    return BASE_OK;
}

/* The job. */

static uint64_t get_bytes_read(struct lsmi_table_job *job)
{
    return lsmi_sst_source_position(&job->table->index_job.source);
}

void lsmi_index_job_init(struct lsm_table *table)
{
    static const struct lsmi_table_job_ops ops = {
        .name = "index build",
        .lane = BASE_LANE_COMPACT,
        .steps = {[LSMI_PICK] = pick_sstable, [LSMI_COPY] = scan_rows, [LSMI_INDEX] = finish_build},
        .reset = job_reset,
        .bytes_moved = get_bytes_read,
    };
    lsmi_table_job_init(&table->index_job.job, table, &ops);
}

void lsmi_index_schedule_build(struct lsm_table *table)
{
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    bool due = false;
    if (desc->desc.indexer) {
        struct lsmi_version *version = lsmi_version_acquire(table);
        due = find_unindexed_sstable(version, desc->desc.indexer) != NULL;
        lsmi_version_release(version);
    }
    lsmi_desc_release(desc);
    if (due)
        lsmi_table_job_schedule(&table->index_job.job);
}

int lsm_index_poll_build(struct lsm_table *table, bool *is_running, struct base_err *err)
{
    const struct lsmi_table_job *job = &table->index_job.job;
    pthread_mutex_lock(&table->lock);
    const int rc = job->failing || job->stopped ? job->err.code : BASE_OK;
    if (rc != BASE_OK)
        base_err_copy(err, &job->err);
    *is_running = job->posted && rc == BASE_OK && !lsmi_is_stopping(table->store);
    pthread_mutex_unlock(&table->lock);
    if (*is_running)
        base_executor_wait(table->store->options.executor, LSMI_WAIT_NS);
    return rc;
}

/* Components of a table. */

void lsmi_index_prune(struct lsm_table *table, struct lsm_sstable *sst)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    lsmi_components_prune(sst, desc->desc.indexer);
    lsmi_desc_release(desc);
}

void lsmi_index_report_corrupt(struct lsm_table *table, struct lsm_sstable *sst,
                               const struct lsm_sstable *component)
{
    atomic_fetch_add(&table->store->corrupt_files, 1);
    base_logf(table->store->options.log, BASE_LOG_ERROR,
              "index file %s is missing or corrupt and will be rebuilt", component->path);
    lsmi_component_drop(sst, component);
    lsmi_index_schedule_build(table);
}

/* Removing orphaned index files. */

/* Removes the file `name` if it is an index file whose SSTable or index no longer exists. */
static int remove_if_orphaned(struct lsm_store *store, const char *name, struct base_err *err)
{
    char path[LSMI_PATH_MAX];
    uint64_t sstable_id;
    uint32_t index_id;
    if (!lsmi_index_name_parse(name, &sstable_id, &index_id))
        return BASE_OK;
    const struct lsmi_manifest_sstable *sst = lsmi_manifest_find(&store->manifest, sstable_id);
    struct lsm_table *table = sst ? lsmi_table_lookup(store, sst->table_id) : NULL;
    if (table && lsmi_indexer_has_index(table->desc->desc.indexer, index_id))
        return BASE_OK;
    lsmi_index_path(store->sstable_dir, sstable_id, index_id, path, sizeof path);
    BASE_TRY(base_fs_remove(store->options.fs, path, err));
    base_logf(store->options.log, BASE_LOG_INFO, "removed %s, which belonged to a dropped index",
              path);
    return BASE_OK;
}

int lsmi_index_remove_orphans(struct lsm_store *store, struct base_err *err)
{
    struct base_listing files;
    int rc = base_listing_read(store->options.fs, store->sstable_dir, &files, err);
    for (const char *name; rc == BASE_OK && (name = base_listing_next(&files));)
        rc = remove_if_orphaned(store, name, err);
    base_listing_fini(&files);
    return rc;
}

/* Statistics. */

size_t lsm_table_get_index_stats(struct lsm_table *table, struct lsm_index_stats *stats, size_t max)
{
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    struct lsmi_version *version = lsmi_version_acquire(table);
    const struct model_indexer *indexer = desc->desc.indexer;
    size_t count = indexer ? model_indexer_count(indexer) : 0;

    pthread_mutex_lock(&table->lock);
    uint64_t in_flight = table->indexing_sstable_id;
    double fraction = table->index_job.job.fraction;
    bool posted = table->index_job.job.posted;
    pthread_mutex_unlock(&table->lock);

    for (size_t i = 0; i < count && i < max; i++) {
        struct lsm_index_stats *s = &stats[i];
        *s = (struct lsm_index_stats){.id = model_indexer_id(indexer, i),
                                      .sstable_count = version->sstable_count};

        bool memtables = true;
        for (size_t k = 0; k < version->memtable_count; k++)
            memtables &= lsmi_memtable_size(version->memtables[k]) == 0 ||
                         lsmi_indexer_has_index(version->memtables[k]->indexer, s->id);

        for (size_t k = 0; k < version->sstable_count; k++) {
            const struct lsm_sstable_info *info = lsmi_sst_info(version->sstables[k]);
            struct lsm_sstable *component = lsmi_component_find(version->sstables[k], s->id);
            s->bytes_total += info->file_size;
            if (component) {
                s->sstables_built++;
                s->disk_bytes += lsmi_sst_info(component)->file_size;
                s->entry_count += lsmi_component_count_values(component);
                s->bytes_done += info->file_size;
            } else if (info->id == in_flight) {
                s->bytes_done += (uint64_t)(fraction * (double)info->file_size);
            }
            lsmi_sst_release(component);
        }

        s->is_built = memtables && s->sstables_built == s->sstable_count;
        pthread_mutex_lock(&table->lock);
        const bool is_rebuilding = is_index_in_rebuild(table, s->id);
        pthread_mutex_unlock(&table->lock);
        /* A memtable that predates the index is indexed by its flush, which is due. */
        s->is_building =
            is_rebuilding || !memtables || (posted && s->sstables_built < s->sstable_count);
        s->fraction = s->bytes_total ? (double)s->bytes_done / (double)s->bytes_total : 1;
    }

    lsmi_version_release(version);
    lsmi_desc_release(desc);
    return count;
}

void lsm_index_list_files(struct lsm_table *table, uint32_t index_id,
                          void (*visit)(void *ctx, const struct lsm_index_file *file), void *ctx)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    for (size_t i = 0; i < version->sstable_count; i++) {
        struct lsm_sstable *sst = version->sstables[i];
        struct lsm_sstable *component = lsmi_component_find(sst, index_id);
        if (component)
            visit(ctx,
                  &(struct lsm_index_file){.sstable_path = sst->path,
                                           .token_min = sst->info.token_min,
                                           .token_max = sst->info.token_max,
                                           .format_version = component->info.format_version,
                                           .entry_count = lsmi_component_count_values(component),
                                           .size_bytes = component->info.file_size});
        lsmi_sst_release(component);
    }
    lsmi_version_release(version);
}

size_t lsm_table_get_tasks(struct lsm_table *table, struct lsm_task tasks[LSM_TASKS_MAX])
{
    _Static_assert(LSM_TASKS_MAX == LSMI_COMPACTION_JOBS + 2, "a task for each job");
    size_t n = 0;

    pthread_mutex_lock(&table->lock);
    uint64_t in_flight = table->indexing_sstable_id;
    bool building = table->index_job.job.posted;
    double fraction = table->index_job.job.fraction;
    struct lsmi_request rebuild = {0}; /* only its range of SSTables is used */
    if (table->index_job.job.request && !table->index_job.job.request->is_done)
        rebuild = *table->index_job.job.request;
    if (table->verification.total)
        tasks[n++] = table->verification;
    for (size_t i = 0; i < LSMI_COMPACTION_JOBS; i++)
        if (table->compactions[i].task.sstables)
            tasks[n++] = table->compactions[i].task;
    pthread_mutex_unlock(&table->lock);

    if (!building)
        return n;

    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    struct lsmi_version *version = lsmi_version_acquire(table);
    struct lsm_task task = {.kind = LSM_TASK_INDEX_BUILD};
    for (size_t i = 0; i < version->sstable_count; i++) {
        const struct lsm_sstable_info *info = lsmi_sst_info(version->sstables[i]);
        bool done = !needs_index_build(version->sstables[i], desc->desc.indexer) &&
                    !awaits_rebuild(version->sstables[i], &rebuild);
        task.total += info->file_size;
        task.sstables += !done;
        task.completed += done                    ? info->file_size
                          : info->id == in_flight ? (uint64_t)(fraction * (double)info->file_size)
                                                  : 0;
    }

    lsmi_version_release(version);
    lsmi_desc_release(desc);
    if (task.sstables)
        tasks[n++] = task;
    return n;
}
