/* Memtable flush: writes a memtable to SSTables (lsm/store_private.h).
 *
 * A memtable switch installs a new memtable while no writer is between its log append and its
 * memtable update. All of the table's records before that log position are therefore in the older
 * memtables. One job per table writes the oldest memtable in bounded steps and commits it. Until
 * then, reads use the memtable.
 *
 * Crash safety: until the manifest edit is durable, the new files are unreferenced, so the next
 * open removes them, and the commit log still has the records. The edit atomically adds the files
 * and moves the table's replay position past those records. Only then is the log space released. A
 * failed commit may still be durable, so its files are kept and the same edit is retried. */
#include "base/assert_locked.h"
#include "base/clock.h"
#include "base/log.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/memtable/memtable.h"
#include "lsm/sstable/merge.h"
#include "lsm/store_private.h"

/* A flush separates time windows only while the table has fewer sorted runs than this. Otherwise
 * scattered timestamps would multiply the number of files when compaction falls behind. */
enum { WINDOW_SPLIT_RUNS_MAX = 512 };

/* Switching. */

/* Installs a new active memtable for the table's current indexes. An empty memtable is replaced
 * only if `force` is set. If the indexes changed concurrently, does nothing and sets *stale. */
static int try_switch_memtable(struct lsm_table *table, bool force, bool *switched, bool *stale,
                               struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    struct lsmi_memtable *fresh =
        lsmi_memtable_new(LSMI_SHARDS_MAX, &store->memtable_bytes, desc->desc.indexer);
    struct lsmi_version *old = NULL;
    bool post = false;
    *stale = false;
    if (!fresh) {
        lsmi_desc_release(desc);
        return base_err_no_memory(err, "flush");
    }

    lsmi_lock_exclusive(store);
    int rc = lsmi_apply_deferred_groups(store, err);
    pthread_mutex_lock(&table->lock);
    bool empty = lsmi_memtable_size(table->memtable) == 0;
    *stale = table->desc->desc.indexer != desc->desc.indexer;

    if (rc == BASE_OK && !*stale && !table->dropped && !table->truncating && (!empty || force)) {
        /* An empty memtable is dropped. */
        const struct lsmi_version_change change = {.active = fresh,
                                                   .retired = empty ? table->memtable : NULL};
        struct lsmi_version *next = lsmi_version_new(table->version, change);
        if (next) {
            if (!empty) {
                table->memtable->log_upto = lsmi_store_position(store);
                atomic_fetch_add(&store->flushing_bytes, lsmi_memtable_size(table->memtable));
                store->flush_threshold = store->flush_size;
                table->flush.job.requested++;
                *switched = true;
                post = lsmi_table_job_request(&table->flush.job);
            }

            table->memtable = fresh;
            old = lsmi_version_swap(table, next);
        } else {
            rc = base_err_no_memory(err, "flush");
        }
    }
    pthread_mutex_unlock(&table->lock);
    lsmi_unlock_exclusive(store);

    lsmi_memtable_release(fresh); /* if it was installed, the version holds a reference */
    lsmi_version_release(old);
    lsmi_desc_release(desc);
    if (post)
        lsmi_table_job_post(&table->flush.job);
    return rc;
}

int lsmi_table_switch_memtable(struct lsm_table *table, bool force, bool *switched,
                               struct base_err *err)
{
    bool ignored, stale;
    switched = switched ? switched : &ignored;
    *switched = false;
    do
        BASE_TRY(try_switch_memtable(table, force, switched, &stale, err));
    while (stale);
    return BASE_OK;
}

uint64_t lsmi_find_oldest_needed_position(struct lsm_store *store,
                                          const struct lsmi_memtable *except,
                                          const struct lsm_table *except_table)
{
    BASE_ASSERT_LOCKED(&store->manifest_lock);
    BASE_ASSERT_WRITE_LOCKED(&store->switch_lock);

    uint64_t low = lsmi_store_position(store);

    /* Recovery does not examine the log before this position, so a power cut would leave a gap in a
     * shipped log if any of that part were unsynced. */
    if (store->replayed && lsmi_log_is_shipping(store->log)) {
        const uint64_t synced = lsmi_log_get_synced(store->log);
        low = synced > store->manifest.log_low ? synced : store->manifest.log_low;
    }

    BASE_HASH_FOREACH (struct lsm_table, table, &store->tables, in_store) {
        if (table == except_table)
            continue;
        pthread_mutex_lock(&table->lock);
        for (size_t k = 0; k < table->version->memtable_count; k++) {
            struct lsmi_memtable *mt = table->version->memtables[k];
            if (mt != except && atomic_load(&mt->log_from) < low)
                low = atomic_load(&mt->log_from);
        }
        pthread_mutex_unlock(&table->lock);
    }
    return low;
}

/* Choosing what to flush. */

/* Returns a reference to the table with the largest active memtable or, with `for_log`, to the one
 * whose active memtable has the oldest log record. Returns NULL if everything that would free space
 * is already being flushed. Sets *best to the size of the chosen memtable in bytes. */
static struct lsm_table *choose_table(struct lsm_store *store, bool for_log, uint64_t *best)
{
    struct lsm_table *chosen = NULL;
    uint64_t oldest = lsmi_store_position(store) >> 32 << 32;
    *best = 0;
    pthread_rwlock_rdlock(&store->switch_lock);
    BASE_HASH_FOREACH (struct lsm_table, table, &store->tables, in_store) {
        uint64_t size = lsmi_memtable_size(table->memtable),
                 from = atomic_load(&table->memtable->log_from);
        if (for_log ? from < oldest : size > *best) {
            chosen = table;
            *best = size;
            oldest = from;
        }
    }
    if (chosen)
        atomic_fetch_add(&chosen->refs, 1);
    pthread_rwlock_unlock(&store->switch_lock);
    return chosen;
}

/* Returns the mean size in bytes at which a memtable is flushed. As much must stay free for the
 * writes that arrive during the flush. */
static uint64_t get_mean_flush_size(const struct lsm_store *store)
{
    const uint64_t limit = store->options.memtable_size_max, usual = 32u << 20;
    return limit < 2 * usual ? limit / 2 : limit < 8 * usual ? usual : limit / 8;
}

/* The size varies by up to an eighth in either direction. Replicas receive the same rows and would
 * otherwise flush at the same moment. The jitter keeps a quorum of them from flushing at once. */
void lsmi_flush_randomize_threshold(struct lsm_store *store)
{
    const uint64_t mean = get_mean_flush_size(store), spread = mean / 4;
    const uint64_t above = base_random_u64(store->options.random) % (spread + 1);
    store->flush_threshold = store->flush_size = mean - spread / 2 + above;
}

/* Returns a reference to the table that must be flushed to free memory, or NULL. If the memtables
 * are small and have room, the next check follows after a sixteenth of a flush's size. */
static struct lsm_table *choose_table_for_memory(struct lsm_store *store)
{
    const uint64_t used = store->memtable_bytes, flushing = store->flushing_bytes;
    const uint64_t reserve = lsmi_get_memtable_reserve(store);
    uint64_t largest;

    /* The flush that has filled the memtables may be slow, so the other tables free their
     * reserve. */
    if (used > store->options.memtable_size_max + reserve / 2 && used > flushing + reserve / 4)
        return choose_table(store, false, &largest);
    if (used <= flushing + store->flush_threshold)
        return NULL;

    const uint64_t size = store->flush_size,
                   spare = store->options.memtable_size_max - 2 * get_mean_flush_size(store);
    struct lsm_table *table = choose_table(store, false, &largest);
    if (!table || largest > size || used - flushing > size + spare)
        return table;

    store->flush_threshold = used - flushing + size / 16;
    lsmi_table_release(table);
    return NULL;
}

bool lsmi_is_log_too_large(struct lsm_store *store)
{
    const uint64_t size = lsmi_log_size(store->log);
    return size > store->options.commitlog_total_size &&
           (!store->options.commitlog_grows || size > 2 * store->memtable_bytes);
}

void lsmi_flush_for_space(struct lsm_store *store)
{
    if (pthread_mutex_trylock(&store->choose_lock) != 0)
        return; /* another thread is already choosing */

    for (int i = 0; i < 64; i++) { /* only a safety bound: every iteration makes progress */
        struct lsm_table *table = choose_table_for_memory(store);
        if (!table && store->replayed && lsmi_is_log_too_large(store))
            table = choose_table(store, true, &(uint64_t){0});
        if (!table)
            break;

        bool switched;
        int rc = lsmi_table_switch_memtable(table, false, &switched, NULL);
        lsmi_table_release(table);
        if (rc != BASE_OK || !switched)
            break;
        lsmi_flush_randomize_threshold(store);
    }

    pthread_mutex_unlock(&store->choose_lock);
}

/* Writing. */

static void flush_reset(struct lsmi_table_job *job)
{
    struct lsm_table *table = job->table;
    struct lsmi_flush *f = &table->flush;
    model_source_close(f->merge);
    f->merge = NULL;
    if (f->source)
        lsmi_mt_source_fini(f->source);
    free(f->source);
    f->source = NULL;

    lsmi_output_close(f->output);
    f->output = NULL;
    lsmi_desc_release(f->desc);
    f->desc = NULL;

    f->memtable = NULL;
    f->copy = (struct lsmi_copy){0};
    lsmi_version_release(f->version);
    f->version = NULL;
    f->job.phase = LSMI_PICK;
}

/* Opens the output, which is divided as the table's compaction strategy wants. */
static int open_output(struct lsm_table *table, uint64_t partitions, struct base_err *err)
{
    struct lsmi_flush *f = &table->flush;
    f->desc = lsmi_desc_acquire(table);
    const struct lsm_table_desc *desc = &f->desc->desc;
    const uint64_t from = atomic_load(&f->memtable->log_from);
    struct lsmi_output_config config = lsmi_output_config_init(table, desc);
    config.layout = lsmi_plan_flush(&desc->compaction, lsmi_memtable_size(f->memtable),
                                    lsmi_get_file_size_limit(table->store, desc, 0));
    if (f->version->run_count >= WINDOW_SPLIT_RUNS_MAX)
        config.window_writers_max = 1;
    config.partition_count = partitions;
    config.commitlog_from = from == UINT64_MAX ? f->memtable->log_upto : from;
    config.commitlog_upto = f->memtable->log_upto;
    base_trace(table->store->options.log, "flushing %s: %llu partitions", desc->name,
               (unsigned long long)partitions);
    return lsmi_output_open(&config, &f->output, err);
}

/* Pins the oldest memtable and opens the source and output for it. The active memtable is never
 * chosen, because it still receives writes. It may be the only one left if a truncation has removed
 * the others since the job was requested. */
static int flush_pick(struct lsmi_table_job *job, struct base_err *err)
{
    struct lsm_table *table = job->table;
    struct lsmi_flush *f = &table->flush;
    f->version = lsmi_version_acquire(table);
    if (f->version->memtable_count == 1) {
        flush_reset(job);
        return BASE_OK;
    }

    f->memtable = f->version->memtables[f->version->memtable_count - 1];
    BASE_ASSERT(!f->source && !f->output);
    uint64_t partitions, rows;
    lsmi_memtable_count(f->memtable, &partitions, &rows);

    f->cmd = MODEL_READ_INIT;
    f->cmd.slices = model_slices_all;
    f->source = calloc(1, sizeof *f->source);
    if (!f->source)
        return base_err_no_memory(err, "flush");

    struct model_source *source = &f->source->source;
    bool any = lsmi_mt_source_init(f->source, f->memtable, &f->cmd, NULL);
    BASE_TRY(model_merge_open(&source, any ? 1 : 0, &lsmi_keep_everything, &f->merge, err));
    BASE_TRY(open_output(table, partitions, err));
    f->job.phase = LSMI_COPY;
    return BASE_OK;
}

/* Committing. */

/* Installs the version `next` and retires the flushed memtable. */
static void install_version(struct lsm_table *table, struct lsmi_version *next)
{
    struct lsmi_flush *f = &table->flush;
    pthread_mutex_lock(&table->lock);
    struct lsmi_version *old = lsmi_version_swap(table, next);
    BASE_ASSERT(next->memtable_count + 1 == old->memtable_count);
    table->flush.job.done++;
    pthread_mutex_unlock(&table->lock);
    lsmi_version_release(old);
    lsmi_memtable_retire(table->store, f->memtable, false);
}

/* Returns whether `mt` is still part of the table, that is, not truncated or dropped. */
static bool is_memtable_live(struct lsm_table *table, const struct lsmi_memtable *mt)
{
    pthread_mutex_lock(&table->lock);
    bool found = false;
    for (size_t i = 0; i < table->version->memtable_count && !table->dropped; i++)
        found |= table->version->memtables[i] == mt;
    pthread_mutex_unlock(&table->lock);
    return found;
}

/* Commits the manifest edit that adds the SSTables, advances the table's replay position, and
 * records that the commit log is needed from position *low on. Then installs the new version. */
static int commit_locked(struct lsm_table *table, uint64_t *low, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    struct lsm_store *store = table->store;
    struct lsmi_flush *f = &table->flush;
    struct lsmi_version_change change = {.retired = f->memtable};
    change.added = lsmi_output_get_sstables(f->output, &change.added_count);

    lsmi_lock_exclusive(store);
    *low = lsmi_find_oldest_needed_position(store, f->memtable, NULL);
    lsmi_unlock_exclusive(store);

    /* Skip the edit if an earlier attempt committed it but could not allocate the version. */
    if (!change.added_count ||
        !lsmi_manifest_find(&store->manifest, lsmi_sst_info(change.added[0])->id)) {
        struct base_buf edit = LSMI_EDIT_INIT;
        lsmi_edit_flushed(&edit, table->id, f->memtable->log_upto);
        for (size_t i = 0; i < change.added_count; i++)
            lsmi_edit_add_file(&edit, lsmi_sst_info(change.added[i]));
        lsmi_edit_log_low(&edit, *low);
        BASE_TRY(lsmi_edit_commit(&edit, &store->manifest, "flush", err));
    }

    /* The new version is built only after the commit, just before it is installed. manifest_lock
     * keeps the table's SSTables from changing, but a memtable switch may add a memtable while the
     * edit is being written. */
    lsmi_lock_exclusive(store);
    struct lsmi_version *next = lsmi_version_new(table->version, change);
    if (next)
        install_version(table, next);
    lsmi_unlock_exclusive(store);

    for (size_t i = 0; next && i < change.added_count; i++)
        lsmi_index_prune(table, change.added[i]);
    return next ? BASE_OK : base_err_no_memory(err, "flush");
}

/* Syncs the log, commits the manifest edit, installs the new version and releases the log space. */
static int commit_output(struct lsm_table *table, struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct lsmi_flush *f = &table->flush;
    uint64_t low = 0;
    size_t count;

    /* One commit log record (a group) may hold mutations of several tables, and this flush makes
     * only one table's part durable. The log is therefore synced first. Otherwise a power loss
     * could leave a partial group, or a later group without an earlier one. */
    pthread_rwlock_rdlock(&store->switch_lock);
    bool replayed = store->replayed; /* records being replayed are already durable */
    pthread_rwlock_unlock(&store->switch_lock);
    if (replayed && f->memtable->log_upto)
        BASE_TRY(lsmi_log_sync(store->log, f->memtable->log_upto, err));
    BASE_TRY(lsmi_changes_save_upto(table, f->memtable->log_upto, err));

    pthread_mutex_lock(&store->manifest_lock);
    const bool is_live = is_memtable_live(table, f->memtable);
    const int rc = is_live ? commit_locked(table, &low, err) : BASE_OK;
    pthread_mutex_unlock(&store->manifest_lock);

    if (!is_live) /* truncated or dropped meanwhile */
        lsmi_output_discard(f->output);
    if (!is_live || rc != BASE_OK)
        return rc;

    if (replayed)
        lsmi_log_discard(store->log, low);

    lsmi_output_get_sstables(f->output, &count);
    atomic_fetch_add(&store->flushed_bytes, lsmi_output_get_size(f->output));
    atomic_fetch_add(&store->flushes, 1);
    base_trace(store->options.log,
               "flushed %zu SSTables, %llu bytes; the commit log is needed from %llu:%llu", count,
               (unsigned long long)lsmi_output_get_size(f->output), (unsigned long long)(low >> 32),
               (unsigned long long)(uint32_t)low);
    return BASE_OK;
}

/* The job. */

/* Runs the LSMI_COPY phase, which writes the rows and then completes the SSTables and indexes. */
static int flush_copy(struct lsmi_table_job *job, struct base_err *err)
{
    struct lsm_table *table = job->table;
    struct lsmi_flush *f = &table->flush;
    struct lsmi_sink *sink = lsmi_output_get_sink(f->output);
    bool done = false;
    if (!is_memtable_live(table, f->memtable)) {
        flush_reset(job);
        return BASE_OK;
    }
    if (!f->copy.is_done)
        return lsmi_sink_copy(sink, f->merge, LSMI_STEP_BYTES, &f->copy, err);
    BASE_TRY(sink->finish(sink, LSMI_STEP_BYTES, &done, err));
    if (done)
        f->job.phase = LSMI_COMMIT;
    return BASE_OK;
}

static int flush_commit(struct lsmi_table_job *job, struct base_err *err)
{
    struct lsm_table *table = job->table;
    BASE_TRY(commit_output(table, err));
    flush_reset(job);
    pthread_mutex_lock(&table->lock);
    if (table->clean_after_flush)
        lsmi_request_major(table, LSM_TASK_CLEANUP);
    table->clean_after_flush = false;
    pthread_mutex_unlock(&table->lock);
    lsmi_compact_schedule(table);
    lsmi_index_schedule_build(table);
    return BASE_OK;
}

void lsmi_flush_init(struct lsm_table *table)
{
    static const struct lsmi_table_job_ops ops = {
        .name = "flush",
        .lane = BASE_LANE_FLUSH,
        .steps = {[LSMI_PICK] = flush_pick, [LSMI_COPY] = flush_copy, [LSMI_COMMIT] = flush_commit},
        .reset = flush_reset,
    };
    lsmi_table_job_init(&table->flush.job, table, &ops);
}

int lsm_flush(struct lsm_store *store, struct lsm_table *table, const struct lsm_wait *wait,
              struct base_err *err)
{
    const struct lsmi_tables tables =
        table ? (struct lsmi_tables){&table, 1} : lsmi_tables_acquire(store);
    if (!tables.items)
        return base_err_no_memory(err, "flush");
    int rc = BASE_OK;
    for (size_t i = 0; i < tables.count && rc == BASE_OK; i++)
        rc = lsmi_table_switch_memtable(tables.items[i], false, NULL, err);
    for (size_t i = 0; i < tables.count && rc == BASE_OK; i++)
        rc = lsmi_table_job_wait(&tables.items[i]->flush.job, wait, err);
    if (!table)
        lsmi_tables_release(tables);
    return rc;
}
