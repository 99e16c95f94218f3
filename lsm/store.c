/* Store lifecycle: options, opening, commit log replay, closing and statistics (lsm/lsm.h).
 *
 * Opening takes two calls, because the store does not know the schema. lsm_open reads the manifest
 * and scans the log's segments. The caller then opens its tables, and lsm_replay applies the log
 * and removes the data that belongs to none of them. */
#include "base/scoped.h"
#include "lsm/sstable/prefetch.h"
#include "lsm/store_private.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/compress.h"
#include "base/container/listing.h"
#include "base/log.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/compaction/window_split.h"
#include "lsm/core/record.h"
#include "lsm/dead_ranges/cache.h"
#include "lsm/index/index.h"
#include "lsm/prepared.h"
#include "lsm/read/log_copy.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/top_partitions.h"
#include "model/row/mutation.h"

#define HOUR_NS UINT64_C(3600000000000)

void lsm_options_init(struct lsm_options *options)
{
    *options = (struct lsm_options){
        .columnar = MODEL_COLUMNAR_IF_SMALLER,
        .sync = LSM_SYNC_PERIODIC,
        .sync_period_ns = 10u * 1000 * 1000,
        .commitlog_segment_size = 32u << 20,
        .commitlog_total_size = 256u << 20,
        .memtable_size_max = 64u << 20,
        .cache_size_max = 64u << 20,
        .compaction_rate_bytes_s = 64u << 20,
        .block_size = 4096,
        .file_size_min = 4u << 20,
        .index_build_size_max = 16u << 20,
        .caches = {[LSM_CACHE_KEY] = {UINT64_MAX, 0},
                   [LSM_CACHE_ROW] = {64u << 20, 4 * HOUR_NS},
                   [LSM_CACHE_COUNTER] = {UINT64_MAX, 2 * HOUR_NS}},
    };
}

struct lsm_table_desc lsm_table_desc(struct base_uuid id, const char *name)
{
    return (struct lsm_table_desc){
        .id = id,
        .name = name,
        .gc_grace_s = 864000,
        .bloom_fp_chance = 0.01,
        .compressor = BASE_COMPRESS_LZ4,
        .compaction = model_compaction_get_defaults(MODEL_STRATEGY_SIZE_TIERED),
    };
}

/* Helpers shared by the store's files. */

void lsmi_sstable_path(const struct lsm_store *store, uint64_t id, char path[LSMI_PATH_MAX])
{
    snprintf(path, LSMI_PATH_MAX, "%s/sst/%010llu.sst", store->dir, (unsigned long long)id);
}

/* Allocates an id for a new SSTable of the table and returns the parameters for writing it. The
 * result points into `desc` and `path`. */
static struct lsmi_sst_params make_sstable_params(struct lsm_table *table,
                                                  const struct lsm_table_desc *desc,
                                                  char path[LSMI_PATH_MAX])
{
    struct lsm_store *store = table->store;
    pthread_mutex_lock(&store->manifest_lock);
    const uint64_t id = store->next_id++;
    pthread_mutex_unlock(&store->manifest_lock);
    lsmi_sstable_path(store, id, path);

    return (struct lsmi_sst_params){
        .fs = store->options.fs,
        .path = path,
        .id = id,
        .table_id = table->id,
        .host_id = store->options.host_id,
        .table_name = desc->name,
        .compressor = desc->compressor,
        .compression_level = desc->compression_level,
        .block_size = desc->block_size ? desc->block_size : store->options.block_size,
        .columnar = store->options.columnar,
        .outlines = true,
        .streams = true, /* one large sync would stall the reads of clients */
        .bloom_fp_chance = desc->bloom_fp_chance,
        .written_s = base_clock_wall_s(store->options.clock),
        .size_watch = store->options.size_watch,
        .filter_size_max = store->options.filter_size_max / 2,
    };
}

/* Opens a newly written SSTable and attaches the index files of `index` (may be NULL), which then
 * belong to the SSTable. On failure the SSTable's file is removed. */
static int open_new_sstable(struct lsm_store *store, uint64_t id, struct lsmi_index_build *index,
                            struct lsm_sstable **out, struct base_err *err)
{
    char path[LSMI_PATH_MAX];
    lsmi_sstable_path(store, id, path);
    int rc = base_fs_sync_dir(store->options.fs, store->sstable_dir, err);
    if (rc == BASE_OK)
        rc = lsmi_sst_open(store->options.fs, path, store->cache, out, err);
    if (rc == BASE_OK)
        lsmi_sstable_watch(store, *out);
    if (rc == BASE_OK && index)
        rc = lsmi_index_build_attach(index, *out, store->cache, err);
    if (rc != BASE_OK)
        (void)!base_fs_remove(store->options.fs, path, NULL);
    return rc;
}

struct lsmi_output_config lsmi_output_config_init(struct lsm_table *table,
                                                  const struct lsm_table_desc *desc)
{
    return (struct lsmi_output_config){
        .window_writers_max = LSMI_WINDOW_WRITERS_MAX,
        .store = table->store,
        .table = table,
        .desc = desc,
        .index_memory_max = table->store->options.index_build_size_max,
        .make_params = make_sstable_params,
        .open_sstable = open_new_sstable,
    };
}

void lsmi_job_post(struct lsm_store *store, struct base_job *job)
{
    atomic_fetch_add(&store->jobs, 1);
    base_executor_post(store->options.executor, job);
}

void lsmi_job_done(struct lsm_store *store)
{
    int before = atomic_fetch_sub(&store->jobs, 1);
    BASE_ASSERT(before > 0);
}

static void remove_sstable(struct base_job *job)
{
    struct lsm_sstable *sst = BASE_CONTAINER(job, struct lsm_sstable, removal);
    struct lsm_store *store = sst->store;
    lsmi_sst_release_in_place(sst);
    lsmi_job_done(store);
}

static enum base_step run_removal(struct base_job *job)
{
    remove_sstable(job);
    return BASE_STEP_DONE;
}

/* A full disk is an exception, because the write that follows a DROP must find its space. */
bool lsmi_defer_removal(struct lsm_sstable *sst)
{
    struct lsm_store *store = sst->store;
    if (sst->info.file_size <= LSMI_STEP_BYTES || atomic_load(&store->disk_full_logged) ||
        lsmi_is_stopping(store))
        return false;

    sst->removal = (struct base_job){.step = run_removal,
                                     .cancelled = remove_sstable,
                                     .name = "remove an SSTable",
                                     .lane = BASE_LANE_CATCH_UP};
    lsmi_job_post(store, &sst->removal);
    return true;
}

void lsmi_store_job_init(struct lsmi_store_job *job, struct lsm_store *store, const char *name,
                         int lane, enum base_step (*step)(struct base_job *base))
{
    job->base = (struct base_job){
        .step = step, .cancelled = lsmi_store_job_end, .name = name, .lane = lane};
    job->store = store;
}

void lsmi_store_job_end(struct base_job *base)
{
    struct lsmi_store_job *job = BASE_CONTAINER(base, struct lsmi_store_job, base);
    struct lsm_store *store = job->store;
    atomic_store(&job->is_posted, false);
    lsmi_job_done(store);
}

bool lsmi_is_stopping(struct lsm_store *store)
{
    return atomic_load(&store->closing) || base_executor_stopping(store->options.executor);
}

uint64_t lsmi_now_ns(struct lsm_store *store)
{
    return base_clock_mono(store->options.clock).ns;
}

uint64_t lsmi_store_position(struct lsm_store *store)
{
    return store->replayed ? lsmi_log_position(store->log) : store->replay_position;
}

/* Opening. */

/* Returns whether the file `name` in sst/ is to be removed, like an SSTable left by a crash between
 * its writing and its commit. Sets store->has_index_files if it is an index file that stays. */
static bool classify_sstable_file(struct lsm_store *store, const char *name)
{
    char expected[64];
    uint64_t id = strtoull(name, NULL, 10);
    uint32_t index_id;
    if (!lsmi_manifest_find(&store->manifest, id))
        return true;
    snprintf(expected, sizeof expected, "%010llu.sst", (unsigned long long)id);
    const bool is_index = lsmi_index_name_parse(name, &id, &index_id);
    store->has_index_files |= is_index;
    return !is_index && strcmp(name, expected) != 0;
}

/* Returns whether the file `name` in the store's directory is to be removed, as an old manifest.
 * Also passes the name to the caches, whose saved keys the file may hold. */
static bool classify_store_file(struct lsm_store *store, const char *name)
{
    char current[64];
    lsmi_caches_note_file(&store->caches, name);
    snprintf(current, sizeof current, "MANIFEST-%010llu",
             (unsigned long long)store->manifest.number);
    return strcmp(name, "CURRENT.new") == 0 ||
           (strncmp(name, "MANIFEST-", 9) == 0 && strcmp(name, current) != 0);
}

/* Removes the files in `dir` that `classify` finds to be unreferenced. */
static int remove_unreferenced_files(struct lsm_store *store, const char *dir,
                                     bool (*classify)(struct lsm_store *store, const char *name),
                                     struct base_err *err)
{
    BASE_SCOPED(char, path, 2 * LSMI_PATH_MAX, err);
    struct base_listing files;
    int rc = base_listing_read(store->options.fs, dir, &files, err);
    for (const char *name; rc == BASE_OK && (name = base_listing_next(&files));) {
        if (!classify(store, name))
            continue;
        snprintf(path, 2 * LSMI_PATH_MAX, "%s/%s", dir, name);
        rc = base_fs_remove(store->options.fs, path, err);
        if (rc == BASE_E_NOTFOUND)
            rc = BASE_OK;
        if (rc == BASE_OK)
            base_logf(store->options.log, BASE_LOG_INFO,
                      "removed %s, which is not referenced by the manifest", path);
    }
    base_listing_fini(&files);
    return rc;
}

/* The cache of dead ranges may grow to this fraction of the block cache's limit. */
enum { DEAD_RANGES_DIVISOR = 16 };

static void store_free(struct lsm_store *store)
{
    lsmi_manifest_close(&store->manifest);
    lsmi_caches_fini(&store->caches);
    lsmi_changes_fini(store);
    lsmi_cache_free(store->cache);
    lsmi_dead_cache_free(store->dead_ranges);

    pthread_mutex_destroy(&store->transfers_lock);
    pthread_mutex_destroy(&store->fence_lock);
    pthread_mutex_destroy(&store->queue_lock);
    pthread_mutex_destroy(&store->timer.lock);
    pthread_mutex_destroy(&store->throttle.lock);
    pthread_mutex_destroy(&store->choose_lock);
    pthread_mutex_destroy(&store->retired_lock);
    lsmi_sampler_fini(&store->sampler);
    pthread_mutex_destroy(&store->unapplied_lock);
    base_buf_fini(&store->unapplied);
    pthread_mutex_destroy(&store->manifest_lock);

    pthread_rwlock_destroy(&store->write_gate);
    pthread_rwlock_destroy(&store->switch_lock);
    pthread_rwlock_destroy(&store->change_lock);

    lsmi_snapshots_release(store->snapshots);
    base_hash_fini(&store->tables);
    base_hash_fini(&store->exports);
    base_hash_fini(&store->imports);
    free(store->dir);
    free(store);
}

static struct lsm_store *store_new(const struct lsm_options *options)
{
    struct lsm_store *store = calloc(1, sizeof *store);
    if (!store)
        return NULL;

    store->options = *options;

    pthread_mutex_init(&store->manifest_lock, NULL);
    pthread_mutex_init(&store->choose_lock, NULL);
    pthread_mutex_init(&store->retired_lock, NULL);
    TAILQ_INIT(&store->retired);
    lsmi_sampler_init(&store->sampler);
    pthread_mutex_init(&store->fence_lock, NULL);
    pthread_mutex_init(&store->queue_lock, NULL);
    TAILQ_INIT(&store->compaction_queue);
    pthread_mutex_init(&store->unapplied_lock, NULL);
    base_buf_init(&store->unapplied, SIZE_MAX / 2);
    lsmi_flush_randomize_threshold(store);
    pthread_mutex_init(&store->transfers_lock, NULL);

    pthread_rwlockattr_t attr;
    pthread_rwlockattr_init(&attr);
    pthread_rwlockattr_setkind_np(&attr, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    pthread_rwlock_init(&store->write_gate, &attr);
    pthread_rwlock_init(&store->switch_lock, &attr);
    pthread_rwlock_init(&store->change_lock, &attr);
    pthread_rwlockattr_destroy(&attr);

    lsmi_sync_job_init(store);
    lsmi_timer_init(store);
    lsmi_changes_init(store);
    pthread_mutex_init(&store->throttle.lock, NULL);
    store->throttle.rate_bytes_s = options->compaction_rate_bytes_s;

    store->dir = strdup(options->dir);
    snprintf(store->sstable_dir, sizeof store->sstable_dir, "%s/sst", options->dir);
    store->cache = lsmi_cache_new(options->cache_size_max);
    store->dead_ranges = lsmi_dead_cache_new(options->cache_size_max / DEAD_RANGES_DIVISOR);
    store->snapshots = lsmi_snapshots_new(store);
    store->caches = (struct lsmi_caches){
        .fs = options->fs, .log = options->log, .dir = store->dir, .blocks = store->cache};

    if (!store->dir || !store->cache || !store->dead_ranges || !store->snapshots ||
        !lsmi_caches_init(&store->caches, options->caches, lsmi_now_ns(store)) ||
        (!options->read_only &&
         base_buf_reserve(&store->unapplied, LSMI_UNAPPLIED_RESERVE) != BASE_OK)) {
        store_free(store);
        return NULL;
    }

    store->options.dir = store->dir;
    lsmi_cache_get_disk(store->cache)->clock = options->clock;
    lsmi_cache_get_disk(store->cache)->executor = options->executor;
    lsmi_cache_limit_filters(store->cache, options->filter_size_max);
    return store;
}

/* Returns CORRUPT if a store without CURRENT has SSTables. The first SSTable is written after
 * CURRENT, so CURRENT was lost, and a new manifest would have all SSTables removed. */
static int check_store_is_new(struct lsm_store *store, struct base_err *err)
{
    struct base_listing files;
    BASE_TRY(base_listing_read(store->options.fs, store->sstable_dir, &files, err));
    const bool is_empty = files.count == 0;
    base_listing_fini(&files);
    if (is_empty)
        return BASE_OK;
    return base_err_set(err, BASE_E_CORRUPT,
                        "CURRENT is missing, but sst/ contains data; " LSMI_MANIFEST_REMEDY);
}

static int sync_parent(struct base_fs *fs, const char *dir, struct base_err *err)
{
    size_t len = strlen(dir);
    while (len > 1 && dir[len - 1] == '/')
        len--;
    while (len > 0 && dir[len - 1] != '/')
        len--;
    while (len > 1 && dir[len - 1] == '/')
        len--;

    BASE_SCOPED(char, path, LSMI_PATH_MAX, err);
    snprintf(path, LSMI_PATH_MAX, "%.*s", len ? (int)len : 1, len ? dir : ".");
    const int rc = base_fs_sync_dir(fs, path, err);

    /* The parent may be searchable but not readable. */
    return rc == BASE_E_UNAUTHORIZED ? BASE_OK : rc;
}

/* Creates the store's directories and makes their entries durable, including the store's own entry
 * in its parent. */
static int create_directories(struct lsm_store *store, struct base_err *err)
{
    BASE_SCOPED(char, path, LSMI_PATH_MAX, err);
    struct base_fs *fs = store->options.fs;
    struct base_file *current;
    snprintf(path, LSMI_PATH_MAX, "%s/CURRENT", store->dir);
    int rc = base_fs_open(fs, path, BASE_OPEN_READ, &current, err);
    if (rc == BASE_OK)
        base_file_close(current); /* CURRENT is written only after the steps below */
    if (rc != BASE_E_NOTFOUND)
        return rc;

    base_err_clear(err);
    BASE_TRY(base_fs_mkdir(fs, store->dir, err));
    BASE_TRY(base_fs_mkdir(fs, store->sstable_dir, err));
    BASE_TRY(check_store_is_new(store, err));
    snprintf(path, LSMI_PATH_MAX, "%s/commitlog", store->dir);
    BASE_TRY(base_fs_mkdir(fs, path, err));
    BASE_TRY(base_fs_sync_dir(fs, store->dir, err));
    return sync_parent(fs, store->dir, err);
}

/* Opens the manifest and the commit log, and removes the files that the manifest does not name. */
static int open_files(struct lsm_store *store, struct base_err *err)
{
    const struct lsm_options *options = &store->options;
    if (options->read_only) {
        BASE_TRY(lsmi_manifest_open_read_only(options->fs, store->dir, &store->manifest, err));
    } else {
        BASE_TRY(create_directories(store, err));
        BASE_TRY(
            lsmi_manifest_open(options->fs, options->random, store->dir, &store->manifest, err));
    }
    store->first_new_id = store->next_id = store->manifest.next_id;
    store->replay_position = store->manifest.log_low;

    BASE_SCOPED(char, dir, LSMI_PATH_MAX, err);
    snprintf(dir, LSMI_PATH_MAX, "%s/commitlog", store->dir);
    struct lsmi_log_config config = {.fs = options->fs,
                                     .random = options->random,
                                     .dir = dir,
                                     .segment_size = options->commitlog_segment_size,
                                     .starts_small = options->commitlog_starts_small,
                                     .low = store->manifest.log_low,
                                     .read_only = options->read_only,
                                     .retained_bytes_max = 4 * options->commitlog_total_size};
    BASE_TRY(lsmi_log_open(&config, &store->log, err));
    if (options->read_only)
        return BASE_OK;

    BASE_TRY(remove_unreferenced_files(store, store->sstable_dir, classify_sstable_file, err));
    return remove_unreferenced_files(store, store->dir, classify_store_file, err);
}

int lsm_open(const struct lsm_options *options, struct lsm_store **out, struct base_err *err)
{
    *out = NULL;
    BASE_ASSERT(options->fs && options->clock && options->random && options->executor);
    if (strlen(options->dir) > LSMI_PATH_MAX - 64)
        return base_err_set(err, BASE_E_INVALID, "open store: the path is too long");

    struct lsm_store *store = store_new(options);
    if (!store)
        return base_err_no_memory(err, "open store");

    /* Start the export and import numbers above those of any earlier process. After a restart, a
     * peer may still request pieces of an old export, and must get NOTFOUND instead of the data of
     * a new export with the same number. The numbers therefore start from the time, which grows
     * faster than they do: a store opens far fewer than one transfer per microsecond. Both clocks
     * are added, because the wall clock reads 0 until peers have confirmed it, and the monotonic
     * clock restarts at a reboot. */
    store->last_transfer_number =
        (uint64_t)base_clock_wall(options->clock).us + base_clock_mono(options->clock).ns;

    const int rc = open_files(store, err);
    if (rc != BASE_OK) {
        (void)!lsmi_log_close(store->log, NULL);
        store_free(store);
        return base_err_wrap(err, rc, "open store %s", options->dir);
    }

    *out = store;
    return BASE_OK;
}

/* Replay. */

/* Starts flushes during replay, and waits until the memtables are below their limit. */
static int wait_for_memtable_space(struct lsm_store *store, struct base_err *err)
{
    lsmi_flush_for_space(store);

    while (atomic_load(&store->memtable_bytes) >= store->options.memtable_size_max) {
        bool is_stuck = false;
        struct base_err cause = {0};
        BASE_HASH_FOREACH (struct lsm_table, table, &store->tables, in_store) {
            pthread_mutex_lock(&table->lock);
            if (table->flush.job.posted && table->flush.job.failures > 3) {
                is_stuck = true;
                cause = table->flush.job.err;
            }
            pthread_mutex_unlock(&table->lock);
        }

        if (cause.code == BASE_E_NOSPACE)
            /* The disk is full, so no flush can succeed. Let the replay exceed the memtable limit,
             * so that the store can open and serve reads. The size of the log bounds the excess. */
            return BASE_OK;
        if (is_stuck)
            return base_err_set(err, cause.code, "flush while replaying: %s", cause.text);
        if (lsmi_is_stopping(store))
            return base_err_set(err, BASE_E_CLOSED, "background work has stopped");

        base_executor_wait(store->options.executor, LSMI_WAIT_NS);
    }
    return BASE_OK;
}

/* A read-only store cannot flush. Its writer's limit bounds the memtables. */
static bool needs_flush(struct lsm_store *store)
{
    return !store->options.read_only &&
           atomic_load_explicit(&store->memtable_bytes, memory_order_relaxed) >
               store->flush_threshold;
}

/* Applies the mutations of a log record, except those of dropped tables and those already flushed.
 * Stops early once the memtables have grown by a quarter of their limit. */
static int apply_mutations(struct lsm_store *store, uint64_t position, struct base_reader *in,
                           struct base_err *err)
{
    const uint64_t used_max = store->memtable_bytes + store->options.memtable_size_max / 4;
    while (base_reader_left(in) &&
           (store->options.read_only || store->memtable_bytes <= used_max)) {
        struct model_mutation m;
        if (!model_mutation_decode(in, &m))
            return base_err_set(err, BASE_E_CORRUPT, "malformed mutation");
        struct lsm_table *table = lsmi_table_lookup(store, m.table_id);
        if (!table)
            lsmi_note_dropped_table(store, m.table_id);
        if (!table || position < table->replay_from)
            continue;
        BASE_TRY(lsmi_apply(table, &m, position, err));
    }
    return BASE_OK;
}

/* A record may need more memory than the memtables have, so they can be flushed in its middle. That
 * is safe, because replay_position is still its beginning: after a crash, all of it is applied
 * again. Nothing reads a store that writes until its replay has ended. */
static int replay_group(void *ctx, uint64_t position, struct base_slice group, struct base_err *err)
{
    struct lsm_store *store = ctx;
    struct base_reader in = base_reader(group);

    store->replay_position = position;
    do {
        lsmi_change_begin(store, base_reader_left(&in));
        const int rc = apply_mutations(store, position, &in, err);
        lsmi_change_end(store);
        BASE_TRY(rc);

        if (!base_reader_left(&in))
            store->replay_position = position + lsmi_record_size(group.len);
        if (BASE_UNLIKELY(needs_flush(store)))
            BASE_TRY(wait_for_memtable_space(store, err));
    } while (base_reader_left(&in));
    return BASE_OK;
}

int lsm_show_group(struct lsm_store *store, struct base_slice group, struct base_err *err)
{
    BASE_ASSERT(store->options.read_only);
    return replay_group(store, INT64_MAX, group, err);
}

static int capture_group(void *ctx, uint64_t position, struct base_slice group,
                         struct base_err *err)
{
    return lsmi_changes_replay_group(ctx, position, position + lsmi_record_size(group.len), group,
                                     err);
}

/* Drops the tables that are in the manifest but were not opened. They were dropped from the schema
 * while the store was closed. */
static int drop_unopened_tables(struct lsm_store *store, struct base_err *err)
{
    struct base_buf edit = LSMI_EDIT_INIT;
    const struct lsmi_manifest *m = &store->manifest;
    uint64_t *files = malloc((m->sstable_count + 1) * sizeof *files);
    size_t file_count = 0;
    if (!files)
        return base_err_no_memory(err, NULL);

    for (size_t i = 0; i < m->sstable_count + m->table_count; i++) {
        bool file = i < m->sstable_count;
        struct base_uuid id = file ? m->sstables[i].table_id : m->tables[i - m->sstable_count].id;
        if (lsmi_table_lookup(store, id))
            continue;
        lsmi_edit_drop(&edit, id);
        if (file)
            files[file_count++] = m->sstables[i].id;
    }

    const int rc = lsmi_edit_commit(&edit, &store->manifest, NULL, err);
    for (size_t i = 0; i < file_count && rc == BASE_OK; i++) {
        char path[LSMI_PATH_MAX];
        lsmi_sstable_path(store, files[i], path);
        /* If this fails, the next open removes the file. */
        (void)!base_fs_remove(store->options.fs, path, NULL);
    }

    free(files);
    return rc;
}

/* Rewrites the table's SSTables if one has an earlier format version, whose blocks are slow to read
 * and cannot be streamed. After a failure they stay readable, and the next open tries again. */
static void upgrade_format(struct lsm_table *table)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    bool is_outdated = false;
    for (size_t i = 0; i < version->sstable_count; i++)
        is_outdated |= lsmi_sst_info(version->sstables[i])->format_version == 1;
    lsmi_version_release(version);

    struct base_err err = {0};
    if (is_outdated && lsm_upgrade_sstables(table, false, NULL, &err) != BASE_OK)
        base_logf(table->store->options.log, BASE_LOG_WARN,
                  "cannot rewrite SSTables of format version 1; run `ringlet upgradesstables`: %s",
                  err.text);
}

int lsm_replay(struct lsm_store *store, struct base_err *err)
{
    if (store->replayed)
        return base_err_set(err, BASE_E_INVALID, "the commit log has already been replayed");

    struct lsmi_log_sink sink = {replay_group, store, capture_group};
    BASE_TRY(lsmi_log_replay(store->log, &sink, err));
    if (store->options.read_only) {
        store->replayed = true;
        return lsmi_manifest_check_unchanged(&store->manifest, err);
    }

    pthread_mutex_lock(&store->manifest_lock);
    lsmi_lock_exclusive(store);
    store->replayed = true;
    lsmi_unlock_exclusive(store);

    int rc = drop_unopened_tables(store, err);
    if (rc == BASE_E_NOSPACE) /* nothing reads these files, and the next open tries again */
        rc = BASE_OK;
    if (rc == BASE_OK && store->has_index_files)
        rc = lsmi_index_remove_orphans(store, err);
    pthread_mutex_unlock(&store->manifest_lock);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "replay");

    lsmi_changes_finish_replay(store);
    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    for (size_t i = 0; i < tables.count; i++) {
        upgrade_format(tables.items[i]);
        lsmi_compact_schedule(tables.items[i]);
        lsmi_index_schedule_build(tables.items[i]);
    }
    lsmi_tables_release(tables);
    lsmi_cache_job_schedule(store);
    return BASE_OK;
}

uint64_t lsm_get_log_end(struct lsm_store *store)
{
    return store->replayed ? lsmi_log_get_end(store->log) : 0;
}

void lsm_expect_log_end(struct lsm_store *store, uint64_t position)
{
    lsmi_log_expect_end(store->log, position);
}

/* Replaces a corrupt commit log by an empty one: fences all tables, applies and flushes the
 * readable records, and then discards the log. Because of this order, a crash cannot hide the loss.
 * Either the fences are durable already, or the next start finds the same corrupt log. */
static int salvage_log(struct lsm_store *store, struct base_err *err)
{
    const struct lsmi_log_sink sink = {replay_group, store, capture_group};
    uint64_t flushed_upto = 0, end;
    for (size_t i = 0; i < store->manifest.table_count; i++)
        if (store->manifest.tables[i].flushed_upto > flushed_upto)
            flushed_upto = store->manifest.tables[i].flushed_upto;

    /* Fence all tokens of every table, that is, record that any of their data may be lost. */
    BASE_HASH_FOREACH (struct lsm_table, table, &store->tables, in_store)
        BASE_TRY(lsm_fence_add(store, table->id, INT64_MIN, INT64_MAX, err));
    BASE_TRY(lsmi_changes_note_salvage(store, err));

    BASE_TRY(lsmi_log_salvage(store->log, &sink, flushed_upto, &end, err));
    BASE_HASH_FOREACH (struct lsm_table, table, &store->tables, in_store)
        BASE_TRY(lsm_flush(store, table, NULL, err));

    struct base_buf edit = LSMI_EDIT_INIT;
    pthread_mutex_lock(&store->manifest_lock);
    lsmi_edit_log_low(&edit, end);
    const int rc = lsmi_edit_commit(&edit, &store->manifest, NULL, err);
    pthread_mutex_unlock(&store->manifest_lock);

    store->replay_position = end;
    return rc == BASE_OK ? lsmi_log_remove_segments(store->log, end, err) : rc;
}

int lsm_replay_salvaging(struct lsm_store *store, struct base_err *err)
{
    struct base_err cause = {0};
    int rc = lsm_replay(store, &cause);
    if (rc == BASE_OK)
        return rc;
    if (rc != BASE_E_CORRUPT || store->replayed || store->options.read_only ||
        lsmi_log_verify(store->log, NULL) != BASE_E_CORRUPT)
        return base_err_set(err, rc, "%s", cause.text);
    base_logf(store->options.log, BASE_LOG_ERROR,
              "the commit log is corrupt; its readable records are kept and all tables are fenced "
              "(%s)",
              cause.text);
    rc = salvage_log(store, err);
    return rc == BASE_OK ? lsm_replay(store, err)
                         : base_err_wrap(err, rc, "salvage the commit log");
}

/* The writing process may delete or reuse a segment while this one reads it, so records can be
 * missed. It does so only after a manifest edit that makes the segment obsolete. If the manifest is
 * still unchanged after the log has been read, nothing was missed. */
int lsm_catch_up(struct lsm_store *store, struct base_err *err)
{
    BASE_ASSERT(store->options.read_only && store->replayed);
    const struct lsmi_log_sink sink = {replay_group, store, NULL};
    BASE_TRY(lsmi_log_catch_up(store->log, &sink, err));
    return lsmi_manifest_check_unchanged(&store->manifest, err);
}

static int copy_group(void *ctx, uint64_t position, struct base_slice group, struct base_err *err)
{
    struct base_buf *groups = ctx;
    return base_buf_put_varint(groups, position) == BASE_OK &&
                   base_buf_put_bytes(groups, group) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(err, NULL);
}

int lsm_log_copy_extend(struct lsm_log_copy *copy, struct lsm_store *store, struct base_err *err)
{
    const struct lsmi_log_sink sink = {copy_group, &copy->groups, NULL};
    if (copy->end <= store->manifest.log_low)
        lsm_log_copy_clear(copy);
    copy->groups.len_max = SIZE_MAX / 2;

    const int rc = lsmi_log_read_from(store->log, &copy->end, &sink, err);
    if (rc != BASE_OK) {
        lsm_log_copy_clear(copy);
        return rc;
    }

    store->replay_position = copy->end;
    BASE_TRY(lsmi_manifest_check_unchanged(&store->manifest, err));
    return lsmi_log_verify(store->log, err);
}

int lsm_log_copy_replay(const struct lsm_log_copy *copy, struct lsm_store *store,
                        struct base_err *err)
{
    struct base_reader in = base_reader(base_buf_view(&copy->groups));
    struct base_slice group;
    uint64_t position;

    while (base_get_varint(&in, &position) && base_get_bytes(&in, &group))
        if (position + lsmi_record_size(group.len) > store->manifest.log_low)
            BASE_TRY(replay_group(store, position, group, err));

    store->replayed = true;
    return BASE_OK;
}

/* Closing. */

/* Opening a segment counts as much as replaying this many bytes. Each run that writes leaves a
 * segment, so this also limits their number. */
#define SEGMENT_REPLAY_COST (UINT64_C(32) << 10)

/* Estimates how many bytes of the commit log a restart would replay. */
static uint64_t estimate_replay_size(struct lsm_store *store)
{
    pthread_mutex_lock(&store->manifest_lock);
    lsmi_lock_exclusive(store);
    uint64_t position = lsmi_store_position(store),
             low = lsmi_find_oldest_needed_position(store, NULL, NULL);
    lsmi_unlock_exclusive(store);
    pthread_mutex_unlock(&store->manifest_lock);

    const uint64_t segments = (position >> 32) - (low >> 32);
    return segments ? lsmi_log_size(store->log) + segments * SEGMENT_REPLAY_COST : position - low;
}

/* Returns whether the table's memtables contain unlogged writes. */
static bool has_unlogged(struct lsm_table *table)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    bool unlogged = false;
    for (size_t i = 0; i < version->memtable_count; i++)
        unlogged |= atomic_load(&version->memtables[i]->unlogged);
    lsmi_version_release(version);
    return unlogged;
}

/* Flushes the tables that have unlogged writes, or all tables if a replay would exceed
 * `flush_over_bytes`. A failed flush is an error only for a table with unlogged writes, because the
 * others can be recovered from the log. */
int lsm_flush_before_close(struct lsm_store *store, uint64_t flush_over_bytes, struct base_err *err)
{
    if (!store->replayed || store->options.read_only)
        return BASE_OK;

    bool all = estimate_replay_size(store) > flush_over_bytes;
    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    if (!tables.items)
        return base_err_no_memory(err, "flush");
    struct base_err cause = {0};
    int first = BASE_OK;

    for (size_t i = 0; i < tables.count; i++) {
        bool unlogged = has_unlogged(tables.items[i]);
        if (lsmi_fences_save(tables.items[i], &cause) != BASE_OK)
            base_logf(store->options.log, BASE_LOG_WARN, "close: %s", cause.text);
        if (all || unlogged) {
            const int rc = lsm_flush(store, tables.items[i], NULL, &cause);
            if (rc != BASE_OK)
                base_logf(store->options.log, BASE_LOG_WARN, "close: %s", cause.text);
            if (rc != BASE_OK && unlogged && first == BASE_OK)
                first = base_err_set(err, rc, "unlogged writes were lost: %s", cause.text);
        }
    }

    lsmi_tables_release(tables);
    return first;
}

void lsm_forbid_writes(struct lsm_store *store)
{
    store->options.read_only = true;
}

int lsm_close(struct lsm_store *store, uint64_t flush_over_bytes, struct base_err *err)
{
    if (!store)
        return BASE_OK;

    int reads = atomic_load(&store->open_reads);
    if (reads > 0)
        return base_err_set(err, BASE_E_BUSY,
                            "close store: %d reads are still open; close them first", reads);

    lsmi_exports_close(store);
    lsmi_imports_close(store);
    int rc = lsm_flush_before_close(store, flush_over_bytes, err);

    atomic_store(&store->closing, true);
    lsmi_timer_stop(store);
    lsmi_snapshots_close(store->snapshots);
    if (atomic_load(&store->drain_job.is_posted) &&
        base_executor_withdraw(store->options.executor, &store->drain_job.base))
        lsmi_store_job_end(&store->drain_job.base);
    while (atomic_load(&store->jobs) > 0)
        base_executor_wait(store->options.executor, LSMI_WAIT_NS);

    lsmi_changes_close(store);
    lsm_save_caches(store);
    BASE_HASH_FOREACH (struct lsm_table, table, &store->tables, in_store)
        lsmi_table_release(table);

    struct base_err cause = {0};
    if (store->replayed && !store->options.read_only &&
        lsmi_manifest_consolidate(&store->manifest, &cause) != BASE_OK)
        base_logf(store->options.log, BASE_LOG_WARN, "close: %s", cause.text);
    int log_rc = lsmi_log_close(store->log, rc == BASE_OK ? err : NULL);
    rc = rc == BASE_OK ? log_rc : rc;

    store_free(store);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "close store");
}

int lsm_quiesce(struct lsm_store *store, struct base_err *err)
{
    while (atomic_load(&store->jobs) > 0) {
        struct base_err failed = {0};
        if (lsmi_find_failing_job(store, BASE_OK, &failed) ||
            lsmi_changes_get_failure(&store->changes, &failed))
            return base_err_set(err, failed.code, "%s", failed.text);
        if (base_executor_stopping(store->options.executor))
            return base_err_set(err, BASE_E_CLOSED, "background work has stopped");
        base_executor_wait(store->options.executor, LSMI_WAIT_NS);
    }
    return BASE_OK;
}

/* Statistics. */

/* Leveled compaction fills the levels from the last one upwards. They are shown from 1 on, as in
 * Cassandra. */
static void count_sstables_per_level(const struct lsmi_version *version,
                                     uint64_t counts[LSM_LEVEL_COUNT])
{
    uint32_t first = LSM_LEVEL_COUNT - 1;
    for (size_t i = 0; i < version->sstable_count; i++) {
        uint32_t level = lsmi_sst_info(version->sstables[i])->level;
        first = level > 0 && level < first ? level : first;
    }
    for (size_t i = 0; i < version->sstable_count; i++) {
        uint32_t level = lsmi_sst_info(version->sstables[i])->level;
        counts[level > 0 && level < LSM_LEVEL_COUNT ? level - first + 1 : 0]++;
    }
}

void lsm_table_get_stats(struct lsm_table *table, struct lsm_table_stats *stats)
{
    *stats = (struct lsm_table_stats){0};
    struct lsmi_version *version = lsmi_version_acquire(table);

    for (size_t i = 0; i < version->sstable_count; i++) {
        const struct lsm_sstable_info *info = lsmi_sst_info(version->sstables[i]);
        stats->disk_bytes += info->file_size;
        stats->data_bytes_uncompressed += info->data_bytes_uncompressed;
        stats->partition_estimate += info->partition_count;
        stats->row_count_estimate += info->row_count;
        stats->tombstone_count += info->tombstone_count;
        if (info->partition_size_max > stats->partition_size_max)
            stats->partition_size_max = info->partition_size_max;
        stats->bloom_checks += atomic_load(&version->sstables[i]->bloom_checks);
        stats->bloom_false_positives += atomic_load(&version->sstables[i]->bloom_false_positives);
    }
    stats->sstable_count = version->sstable_count;
    if (stats->partition_estimate)
        stats->partition_size_mean = stats->data_bytes_uncompressed / stats->partition_estimate;

    for (size_t i = 0; i < version->memtable_count; i++) {
        uint64_t partitions, rows;
        lsmi_memtable_count(version->memtables[i], &partitions, &rows);
        stats->memtable_rows += rows;
        stats->memtable_bytes += lsmi_memtable_size(version->memtables[i]);
        stats->partition_estimate += partitions;
        stats->row_count_estimate += rows;
    }

    pthread_mutex_lock(&table->lock);
    stats->is_leveled = table->desc->desc.compaction.strategy == MODEL_STRATEGY_LEVELED;
    stats->memtable_switches = table->flush.job.requested;
    stats->fence_count = table->salvaged.count + table->pending.count;
    for (size_t i = 0; i < LSMI_COMPACTION_JOBS; i++)
        stats->compactions_pending += table->compactions[i].job.posted;
    if (stats->compactions_pending && table->maintenance.pending > stats->compactions_pending)
        stats->compactions_pending = table->maintenance.pending;
    pthread_mutex_unlock(&table->lock);

    if (stats->is_leveled)
        count_sstables_per_level(version, stats->sstables_per_level);
    lsmi_version_release(version);

    stats->reads = atomic_load(&table->reads);
    stats->writes = atomic_load(&table->writes);
    stats->compacted_bytes = atomic_load(&table->compacted_bytes);
    stats->batched_major_compactions = atomic_load(&table->batched_major_compactions);
}

int lsm_table_get_top_partitions(struct lsm_table *table, struct base_arena *arena,
                                 struct lsm_top_partitions *out)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    const int rc = lsmi_top_sum(version->sstables, version->sstable_count,
                                base_clock_wall_s(table->store->options.clock), arena, out);
    lsmi_version_release(version);
    return rc;
}

void lsm_table_get_histograms(struct lsm_table *table, struct lsm_latencies *latencies,
                              struct base_histogram *partition_sizes,
                              struct base_histogram *cell_counts)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    *partition_sizes = *cell_counts = (struct base_histogram){0};
    /* A file without valid histograms adds nothing. */
    for (size_t i = 0; i < version->sstable_count; i++) {
        (void)!base_histogram_add_encoded(partition_sizes, version->sstables[i]->partition_sizes);
        (void)!base_histogram_add_encoded(cell_counts, version->sstables[i]->cell_counts);
    }
    lsmi_version_release(version);
    lsmi_timings_get(&table->timings, latencies);
}

struct lsm_sampler *lsm_get_sampler(struct lsm_store *store)
{
    return &store->sampler;
}

void lsm_get_stats(struct lsm_store *store, struct lsm_stats *stats)
{
    *stats = (struct lsm_stats){0};
    struct lsmi_log_stats log;
    struct lsmi_cache_stats cache;
    lsmi_log_get_stats(store->log, &log);
    lsmi_cache_get_stats(store->cache, &cache);

    stats->commitlog_bytes = log.size_bytes;
    stats->commitlog_segments = log.segment_count;
    stats->commitlog_syncs = log.syncs;
    stats->commitlog_records = log.records;
    stats->open_reads = (uint64_t)atomic_load(&store->open_reads);
    stats->batch_rows = atomic_load(&store->batch_rows);
    stats->stopped = log.stopped;
    lsmi_space_get_stats(store, stats);

    stats->cache_bytes = cache.size_bytes;
    stats->cache_entries = cache.entries;
    stats->cache_hits = cache.hits;
    stats->cache_misses = cache.misses;

    stats->memtable_bytes = atomic_load(&store->memtable_bytes);
    stats->flushed_bytes = atomic_load(&store->flushed_bytes);
    stats->flushes = atomic_load(&store->flushes);
    stats->compactions = atomic_load(&store->compactions);
    stats->expired_sstables = atomic_load(&store->expired_sstables);
    stats->expired_bytes = atomic_load(&store->expired_bytes);
    stats->compacted_bytes_read = atomic_load(&store->compacted_read);
    stats->compacted_bytes_written = atomic_load(&store->compacted_written);

    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    for (size_t i = 0; i < tables.count; i++) {
        struct lsmi_version *version = lsmi_version_acquire(tables.items[i]);
        stats->sstable_count += version->sstable_count;
        for (size_t k = 0; k < version->sstable_count; k++)
            stats->disk_bytes += lsmi_sst_info(version->sstables[k])->file_size;
        lsmi_version_release(version);
    }
    lsmi_tables_release(tables);
    stats->table_count = tables.count;
}
