/* Compaction jobs: starts them, throttles their work and commits the results. compaction_choice.c
 * chooses the inputs, lsm/compaction/compaction.c merges them in steps, and lsm/output/ writes the
 * result.
 *
 * A table runs several compactions at once, on different SSTables. For each partition, overlap_ts()
 * checks the rest of the table's current data, so that a tombstone is purged only if no older data
 * can exist elsewhere. That includes the inputs of the other jobs, and the shards that a larger
 * merge has yet to reach. Each compaction is thus correct by itself, whatever happens to others.
 *
 * A corrupt SSTable is never merged with others. It is salvaged: a compaction of its own, which
 * takes precedence, copies its readable blocks. The edit of that compaction also records the key
 * ranges that were lost, which are called fences (lsm/fence.h).
 *
 * The inputs stay on disk until the output is complete, so the running compactions together are
 * limited to the free space and to about a fifth of the store.
 *
 * Crash safety: one manifest edit adds the outputs and removes the inputs. A crash before it leaves
 * the outputs unreferenced, and a crash after it leaves the inputs unreferenced. A failed commit
 * may still be durable, so the outputs are kept and the edit is retried. */
#include "lsm/store_private.h"

#include "base/assert_locked.h"
#include "base/clock.h"
#include "base/fs.h"
#include "base/log.h"
#include "lsm/compaction/compaction.h"
#include "lsm/memtable/memtable.h"
#include "lsm/sstable/hidden.h"
#include "lsm/sstable/salvage.h"

/* memtable_ts_min gives up on a partition after this many rows. */
enum { OVERLAP_ROWS_MAX = 10000 };
/* A compaction that has run out of space is repeated after this time even if none was freed,
 * because more of its data may have expired. */
#define SPACE_RETRY_NS UINT64_C(600000000000)

/* Tombstone purging. */

/* Returns the minimum timestamp of a partition in a memtable, INT64_MAX if the partition is absent,
 * or INT64_MIN if the minimum cannot be determined. */
static int64_t memtable_ts_min(struct lsmi_memtable *mt, struct base_slice pkey)
{
    struct model_read cmd = MODEL_READ_INIT;
    cmd.pkey = pkey;
    cmd.slices = model_slices_all;

    struct lsmi_mt_source *src = calloc(1, sizeof *src);
    if (!src)
        return INT64_MIN;

    int64_t ts_min = INT64_MAX;
    struct model_partition partition;
    if (lsmi_mt_source_init(src, mt, &cmd, NULL) &&
        src->source.ops->partition(&src->source, &partition, NULL) == BASE_OK &&
        partition.pkey.len) {
        struct model_row_stats stats = MODEL_ROW_STATS_INIT;
        if (!model_deletion_is_none(partition.deletion))
            stats.ts_min = partition.deletion.ts;
        bool ok = !partition.static_row.len || model_row_stats(partition.static_row, &stats);

        struct model_item item;
        for (int rows = 0; ok; rows++) {
            ok = rows < OVERLAP_ROWS_MAX &&
                 src->source.ops->next(&src->source, &item, NULL) == BASE_OK;
            if (!ok || item.kind == MODEL_ITEM_END)
                break;
            if (item.kind == MODEL_ITEM_ROW)
                ok = model_row_stats(item.row, &stats);
            else if (!model_deletion_is_none(item.after) && item.after.ts < stats.ts_min)
                stats.ts_min = item.after.ts;
        }
        ts_min = ok ? stats.ts_min : INT64_MIN;
    }

    lsmi_mt_source_fini(src);
    free(src);
    return ts_min;
}

static bool is_input(const struct lsmi_compact *c, const struct lsm_sstable *sst)
{
    return bsearch(&sst, c->inputs, c->input_count, sizeof *c->inputs, lsmi_compare_sstable_ids) !=
           NULL;
}

/* Makes c->version and c->neighbours current. Returns false if memory runs out. */
static bool update_neighbours(struct lsmi_compact *c)
{
    struct lsm_table *table = c->job.table;
    struct lsmi_version *version = lsmi_version_acquire(table);
    const bool is_current = version == c->version;
    lsmi_version_release(c->version);
    c->version = version;
    if (is_current)
        return true;

    if (base_array_reserve((void **)&c->neighbours, &c->neighbour_cap, version->sstable_count,
                           sizeof *c->neighbours) != BASE_OK) {
        lsmi_version_release(version);
        c->version = NULL;
        return false;
    }

    int64_t first = INT64_MAX, last = INT64_MIN;
    for (size_t i = 0; i < c->input_count; i++) {
        const struct lsm_sstable_info *info = lsmi_sst_info(c->inputs[i]);
        first = info->token_min < first ? info->token_min : first;
        last = info->token_max > last ? info->token_max : last;
    }

    c->neighbour_count = 0;
    for (size_t i = 0; i < version->sstable_count; i++) {
        const struct lsm_sstable_info *info = lsmi_sst_info(version->sstables[i]);
        if (info->token_min <= last && info->token_max >= first &&
            !is_input(c, version->sstables[i]))
            c->neighbours[c->neighbour_count++] = version->sstables[i];
    }
    return true;
}

/* Returns a lower bound on the partition's timestamps outside the compaction's inputs. INT64_MIN
 * prevents all purging. */
static int64_t overlap_ts(void *ctx, struct base_slice pkey)
{
    struct lsmi_compact *c = ctx;
    struct lsm_table *table = c->job.table;
    int64_t token = model_token_get(pkey.data);

    /* A tombstone may be purged only if all older data that it shadows is known, and in two cases
     * it is not. During a salvage, the extent of the loss is still being determined. In a fenced
     * range, the lost data will be fetched from other replicas, and may include rows that the
     * tombstone must delete. */
    if (c->salvage || lsm_is_fenced(table->store, table->id, token, token))
        return INT64_MIN;
    if (!update_neighbours(c))
        return INT64_MIN;

    const struct lsmi_version *version = c->version;
    int64_t ts_min = INT64_MAX;
    for (size_t i = 0; i < version->memtable_count && ts_min > INT64_MIN; i++) {
        if (lsmi_memtable_size(version->memtables[i]) == 0)
            continue;
        int64_t ts = memtable_ts_min(version->memtables[i], pkey);
        if (ts == INT64_MIN)
            ts = atomic_load(&version->memtables[i]->ts_min);
        ts_min = ts < ts_min ? ts : ts_min;
    }

    for (size_t i = 0; i < c->neighbour_count; i++) {
        struct lsm_sstable *sst = c->neighbours[i];
        if (lsmi_sst_info(sst)->ts_min < ts_min && !lsmi_is_expired(sst, c->gc_before_s) &&
            lsmi_sst_may_contain(sst, pkey))
            ts_min = lsmi_sst_info(sst)->ts_min;
    }
    return ts_min;
}

/* Salvage. */

/* Handles an unreadable block during a salvage: fences its keys and adds them to c->lost. The first
 * rewrite of a suspect file must lose nothing, because this may be the only copy of the data.
 * Unless lsm_fences_salvage has permitted the loss, the file therefore becomes LSMI_SALVAGE_BLOCKED
 * and the rewrite is abandoned with INTERRUPTED. */
static int record_loss(void *ctx, const struct model_key_range *keys, const struct base_err *cause,
                       struct base_err *err)
{
    struct lsmi_compact *c = ctx;
    struct lsm_table *table = c->job.table;
    struct lsm_fence fence = lsmi_fence_make(table->id, *keys, 0);
    int suspect = LSMI_SUSPECT;
    if (lsmi_fence_sstable(table, c->inputs[0], fence.first, fence.last, cause) != BASE_OK ||
        lsmi_fences_add(table->store, &c->lost, fence) != BASE_OK)
        return base_err_no_memory(err, "salvage");
    if (atomic_compare_exchange_strong(&c->inputs[0]->health, &suspect, LSMI_SALVAGE_BLOCKED))
        return base_err_set(err, BASE_E_INTERRUPTED, "%s", base_err_text(cause));
    return BASE_OK;
}

/* Starting and ending. */

static struct lsmi_compact *get_compaction(struct lsmi_table_job *job)
{
    return BASE_CONTAINER(job, struct lsmi_compact, job);
}

static bool serves_requests(const struct lsmi_compact *c)
{
    return c == &c->job.table->compactions[LSMI_FOR_REQUESTS];
}

static bool is_salvage_due(struct lsm_table *table)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    const bool is_due = lsmi_find_sstable_to_salvage(version);
    lsmi_version_release(version);
    return is_due;
}

/* Returns whether a salvage needs this job or one of its inputs. */
static bool must_yield_to_salvage(struct lsmi_table_job *job)
{
    const struct lsmi_compact *c = get_compaction(job);
    bool yields = serves_requests(c) && is_salvage_due(job->table);
    for (size_t i = 0; i < c->input_count; i++)
        yields |= lsmi_sstable_health(c->inputs[i]) != LSMI_INTACT;
    return yields && !c->salvage;
}

static size_t count_hidden_ranges(const struct lsmi_compact *c)
{
    size_t count = 0;
    for (size_t i = 0; i < c->input_count; i++)
        for (const struct lsmi_hidden *at = c->inputs[i]->hidden; at; at = at->next)
            count++;
    return count;
}

/* Returns whether all inputs are still part of the table, and have gained no hidden range. The
 * output may have the rows of such a range, and the input has to be rewritten anyway. */
static bool has_live_inputs(const struct lsmi_compact *c)
{
    struct lsm_table *table = c->job.table;
    pthread_mutex_lock(&table->lock);
    size_t found = 0;
    for (size_t i = 0; i < table->version->sstable_count && !table->dropped; i++)
        found += is_input(c, table->version->sstables[i]);
    pthread_mutex_unlock(&table->lock);
    return found == c->input_count && count_hidden_ranges(c) == c->hidden_count;
}

/* Publishes the progress of the running merge, from 0 to 1. That of a request covers all of its
 * SSTables. */
static void publish_progress(struct lsmi_compact *c, double fraction)
{
    const uint64_t left = c->mark ? c->remaining_bytes : c->input_bytes,
                   total = c->mark && c->request_bytes > left ? c->request_bytes : left;
    const double share = c->mark && c->extent != LSMI_EXTENT_WHOLE ? 0 : fraction;
    const uint64_t completed = total - left + (uint64_t)(share * (double)c->input_bytes);

    pthread_mutex_lock(&c->job.table->lock);
    c->task = (struct lsm_task){c->kind, completed, total, c->input_count};
    c->job.fraction = total ? (double)completed / (double)total : 0;
    pthread_mutex_unlock(&c->job.table->lock);
}

/* Sets the compaction's parts of the store's totals. */
static void set_reservation(struct lsmi_compact *c, uint64_t reserved, uint64_t unwritten)
{
    BASE_ASSERT_LOCKED(&c->job.table->store->queue_lock);

    struct lsm_store *store = c->job.table->store;
    store->reserved_bytes += reserved - c->reserved_bytes;
    store->unwritten_bytes += unwritten - c->unwritten_bytes;
    c->reserved_bytes = reserved;
    c->unwritten_bytes = unwritten;
}

/* Ends the effect of reserve_space() or wait_for_space(). */
static void release_space(struct lsmi_compact *c)
{
    struct lsm_store *store = c->job.table->store;
    pthread_mutex_lock(&store->queue_lock);
    set_reservation(c, 0, 0);
    store->next_compaction = store->next_compaction == c ? NULL : store->next_compaction;
    pthread_mutex_unlock(&store->queue_lock);
}

/* Closes the merge and its output, and gives up their disk space. Keeps the inputs. */
static void close_merge(struct lsmi_compact *c)
{
    struct lsm_table *table = c->job.table;
    lsmi_compaction_close(c->compaction);
    c->compaction = NULL;

    if (c->salvage)
        lsmi_walk_fini(c->salvage);
    free(c->salvage);
    c->salvage = NULL;
    lsmi_fences_fini(&c->lost);

    lsmi_output_close(c->output);
    c->output = NULL;

    free(c->neighbours);
    c->neighbours = NULL;
    c->neighbour_cap = c->neighbour_count = 0;

    release_space(c);
    pthread_mutex_lock(&table->lock);
    c->task = (struct lsm_task){0};
    pthread_mutex_unlock(&table->lock);
    c->job.phase = LSMI_PICK;
}

/* Takes these lsmi_claim bits from the inputs. A removed SSTable keeps them, so that a job with an
 * older version cannot choose it. */
static void unclaim_inputs(struct lsmi_compact *c, unsigned claims)
{
    pthread_mutex_lock(&c->job.table->lock);
    for (size_t i = 0; i < c->input_count; i++)
        if (!c->inputs[i]->removed)
            c->inputs[i]->claims &= ~claims;
    pthread_mutex_unlock(&c->job.table->lock);
}

static void compact_reset(struct lsmi_table_job *job)
{
    struct lsmi_compact *c = get_compaction(job);
    unclaim_inputs(c, LSMI_CLAIM_INPUT);
    while (c->input_count > 0) /* The next compaction may need their space. */
        lsmi_sst_release_in_place(c->inputs[--c->input_count]);
    free(c->inputs);
    c->inputs = NULL;
    close_merge(c);

    c->input_bytes = c->mark = 0;
    c->is_salvage = c->is_erasure = c->drops_unread = c->merges_shards = c->only_outdated = false;
    c->shadowed = MODEL_OVERLAPPING_NONE;
    c->layout = (struct lsmi_layout){0};
    c->extent = LSMI_EXTENT_WHOLE;

    lsmi_desc_release(c->desc);
    c->desc = NULL;
    lsmi_owned_release(c->owned);
    c->owned = NULL;
}

/* A failed compaction keeps its inputs until its retry, so that the other jobs do other work
 * instead of failing too. It gives them up if they were removed, or if a request or a salvage
 * needs them. */
static void compact_back_off(struct lsmi_table_job *job)
{
    struct lsmi_compact *c = get_compaction(job);
    bool is_wanted = serves_requests(c) || must_yield_to_salvage(job);
    for (size_t i = 0; i < c->input_count; i++)
        is_wanted |= c->inputs[i]->claims != LSMI_CLAIM_INPUT;

    if (is_wanted || (c->input_count && !has_live_inputs(c)))
        compact_reset(job);
    else
        close_merge(c);
}

/* Reserves disk space for the output, and returns whether the compaction may start. It always may
 * if no other is running. Only small merges overtake the job that has waited longest. */
static bool reserve_space(struct lsmi_compact *c)
{
    struct lsm_store *store = c->job.table->store;
    const uint64_t one = lsmi_get_compaction_size_limit(store), all = one + 2 * one / 5;

    pthread_mutex_lock(&store->queue_lock);
    const uint64_t counted = c->input_bytes < one ? c->input_bytes : one;
    const bool fits = store->reserved_bytes == 0 ||
                      (store->unwritten_bytes + c->input_bytes <= lsmi_get_usable_space(c) &&
                       store->reserved_bytes + counted <= all);
    const bool may_start =
        c->is_salvage || (fits && (!store->next_compaction || c->job.has_short_items));
    if (may_start)
        set_reservation(c, counted, c->input_bytes);
    pthread_mutex_unlock(&store->queue_lock);
    return may_start;
}

/* Gives up the inputs, and makes the job choose again soon. */
static void wait_for_space(struct lsmi_compact *c)
{
    struct lsm_store *store = c->job.table->store;
    compact_reset(&c->job);
    c->job.is_blocked = true;

    pthread_mutex_lock(&store->queue_lock);
    store->next_compaction = store->next_compaction ? store->next_compaction : c;
    pthread_mutex_unlock(&store->queue_lock);
}

static uint64_t get_free_space(struct lsm_store *store)
{
    return store->options.fs->ops->get_free_space(store->options.fs, store->dir);
}

/* Returns NOSPACE if this very compaction has run out of space and would do so again. */
static int check_space(const struct lsmi_compact *c, struct base_err *err)
{
    struct lsm_table *table = c->job.table;
    const struct lsmi_space_limit *space = &c->space;
    if (c->input_bytes != space->failed_bytes || c->input_bytes <= lsmi_get_usable_space(c) ||
        lsmi_get_usable_space(c) > space->failed_free_bytes ||
        lsmi_now_ns(table->store) - space->failed_ns > SPACE_RETRY_NS)
        return BASE_OK;
    return base_err_set(err, BASE_E_NOSPACE,
                        "compact %s: no space left for up to %llu bytes of output, only %llu bytes "
                        "are free; free some disk space",
                        c->desc->desc.name, (unsigned long long)c->input_bytes,
                        (unsigned long long)c->free_bytes);
}

/* Returns an upper estimate of the number of partitions in one output SSTable. */
static uint64_t estimate_partitions(const struct lsmi_compact *c)
{
    double total = 0;
    for (size_t i = 0; i < c->input_count; i++) {
        const struct lsm_sstable_info *info = lsmi_sst_info(c->inputs[i]);
        /* An SSTable that could not be opened has no partition count. */
        total += (double)(info->partition_count ? info->partition_count : info->file_size / 32);
    }
    return (uint64_t)(total * fmin(1, 2 * (double)c->layout.size_max / (double)c->input_bytes));
}

/* Opens the tombstones of the table's erasure (lsmi_compaction_config.open_source). */
static int open_erasure(void *ctx, struct model_source **out, struct base_err *err)
{
    const struct lsmi_erasure *erasure = &((struct lsmi_compact *)ctx)->job.table->erasure;
    return lsm_overlay_read(erasure->tombstones, &erasure->cmd, out, err);
}

/* Opens the output and the merge of the chosen inputs. */
static int compaction_open(struct lsmi_compact *c, struct base_err *err)
{
    struct lsm_table *table = c->job.table;
    struct lsm_store *store = table->store;
    const struct lsm_table_desc *desc = &c->desc->desc;
    const int64_t now_s = base_clock_wall_s(store->options.clock);

    struct lsmi_output_config output = lsmi_output_config_init(table, desc);
    /* An erasure purges its own tombstones, whatever other SSTables hold, and no others. */
    output.purged_before_s = c->gc_before_s =
        c->is_erasure ? LSM_ERASURE_S + 1 : lsmi_get_gc_before(table, desc->gc_grace_s, now_s);
    output.layout = c->layout;
    output.partition_count = estimate_partitions(c);
    output.commitlog_from = UINT64_MAX;
    if (c->mark && c->merges_shards && c->extent == LSMI_EXTENT_WHOLE)
        output.major_id = table->maintenance.major_id;

    for (size_t i = 0; i < c->input_count; i++) {
        const struct lsm_sstable_info *info = lsmi_sst_info(c->inputs[i]);
        if (info->commitlog_from < output.commitlog_from)
            output.commitlog_from = info->commitlog_from;
        if (info->commitlog_upto > output.commitlog_upto)
            output.commitlog_upto = info->commitlog_upto;
    }

    BASE_TRY(lsmi_output_open(&output, &c->output, err));
    if (c->shadowed != MODEL_OVERLAPPING_NONE && !update_neighbours(c))
        return base_err_no_memory(err, "compaction");

    struct lsmi_compaction_config config = {
        .sink = lsmi_output_get_sink(c->output),
        .inputs = c->inputs,
        .input_count = c->input_count,
        .salvage = c->salvage,
        .now_s = desc->keep_expired_cells ? now_s - desc->gc_grace_s : now_s,
        .gc_before_s = c->gc_before_s,
        .overlap_ts = c->is_erasure ? NULL : overlap_ts,
        .open_source = c->is_erasure ? open_erasure : NULL,
        .also_reads_input = c->is_erasure,
        .ctx = c,
        .drop_filters = desc->drop_filters,
        .drop_filter_count = desc->drop_filter_count,
        .tokens = c->owned ? c->owned->tokens : NULL,
        .token_count = c->owned ? c->owned->count : 0,
        .shadowed = c->shadowed,
        .others = c->neighbours,
        .other_count = c->neighbour_count,
    };

    c->started_ns = lsmi_now_ns(store);
    int rc = lsmi_compaction_open(&config, &c->compaction, err);
    lsmi_version_release(c->version);
    c->version = NULL;
    return rc;
}

/* Proceeds to the commit of an empty output in place of the expired inputs. */
static int begin_drop(struct lsmi_compact *c, struct base_err *err)
{
    struct lsm_table *table = c->job.table;
    const struct lsmi_output_config output = lsmi_output_config_init(table, &c->desc->desc);
    BASE_TRY(lsmi_output_open(&output, &c->output, err));
    c->job.phase = LSMI_COMMIT;
    return BASE_OK;
}

static enum base_log_level get_log_level(const struct lsmi_compact *c)
{
    return c->desc->desc.compaction.log_all ? BASE_LOG_INFO : BASE_LOG_TRACE;
}

/* Updates the table's lag. Compaction has caught up if no merge is due and no small one is running.
 * If it fails, neither priority nor slower writers would help. */
static void update_lag(struct lsm_table *table, uint64_t merge_count)
{
    BASE_ASSERT_LOCKED(&table->lock);

    struct lsmi_maintenance *m = &table->maintenance;
    const size_t runs = table->version->run_count;
    bool is_behind = merge_count > 0, is_failing = false;
    for (size_t i = LSMI_FOR_REQUESTS + 1; i < LSMI_COMPACTION_JOBS; i++) {
        const struct lsmi_compact *c = &table->compactions[i];
        is_behind |= c->task.sstables && c->task.total <= lsmi_get_small_merge_limit(table->store);
        is_failing |= c->job.failing || c->job.stopped;
    }

    if (!is_behind || is_failing || runs < m->runs_at_rest)
        m->runs_at_rest = runs;
    m->pending = merge_count;
    lsmi_set_compaction_lag(table, (unsigned)(runs - m->runs_at_rest));
}

/* Starts the jobs from the index `first` on for which work is due. Of those for automatic
 * compactions it starts the first idle one, which starts the next once it has its inputs. The work
 * is found before a job is posted, so that opening a store with nothing to compact starts no
 * thread. */
static void schedule_jobs(struct lsm_table *table, size_t first)
{
    const struct lsmi_due_compactions due = lsmi_find_due_compactions(table);
    struct lsmi_table_job *requests = &table->compactions[LSMI_FOR_REQUESTS].job, *idle = NULL;

    pthread_mutex_lock(&table->lock);
    update_lag(table, due.merge_count);
    const bool is_requested =
        due.has_salvage || requests->requested > requests->done || table->fences_unsaved;
    for (size_t i = first > 0 ? first : 1; due.has_automatic && !idle && i < LSMI_COMPACTION_JOBS;
         i++) {
        struct lsmi_table_job *job = &table->compactions[i].job;
        job->again |= job->posted;
        if (!table->compactions[i].task.sstables && !job->failing && !job->stopped)
            idle = job;
    }
    pthread_mutex_unlock(&table->lock);

    if (is_requested && first == LSMI_FOR_REQUESTS)
        lsmi_table_job_schedule(requests);
    if (idle)
        lsmi_table_job_schedule(idle);
}

/* Returns the error of another job that cannot commit, and so keeps its inputs, or else OK. */
static int check_other_jobs(struct lsm_table *table, struct base_err *err)
{
    int rc = BASE_OK;
    pthread_mutex_lock(&table->lock);
    for (size_t i = LSMI_FOR_REQUESTS + 1; i < LSMI_COMPACTION_JOBS; i++) {
        const struct lsmi_table_job *job = &table->compactions[i].job;
        if (job->failing && job->fails_to_commit)
            rc = base_err_set(err, job->err.code, "%s", job->err.text);
    }
    pthread_mutex_unlock(&table->lock);
    return rc;
}

/* Chooses and claims the job's next inputs, if there are any. */
static int choose_inputs(struct lsmi_compact *c, struct base_err *err)
{
    struct lsm_table *table = c->job.table;
    if (serves_requests(c)) {
        BASE_TRY(lsmi_fences_save(table, err));
        pthread_mutex_lock(&table->lock);
        lsmi_update_requests(c);
        pthread_mutex_unlock(&table->lock);
    }

    struct lsmi_version *version = lsmi_version_acquire(table);
    c->desc = lsmi_desc_acquire(table);
    /* This must be read after the version. A range is declared as owned before its rows are
     * written, so the set then covers every owned row of the inputs (cleanup.c). */
    c->owned = lsmi_owned_acquire(table);
    c->free_bytes = get_free_space(table->store);
    c->id_limit = lsmi_version_get_id_limit(version);

    const int rc = lsmi_choose_compaction(c, version, err);
    c->hidden_count = count_hidden_ranges(c);
    lsmi_version_release(version);
    return rc == BASE_OK && serves_requests(c) && c->job.is_blocked ? check_other_jobs(table, err)
                                                                    : rc;
}

/* Opens the chosen compaction, which has its disk space. */
static int begin_merge(struct lsmi_compact *c, struct base_err *err)
{
    BASE_TRY(check_space(c, err));
    if (c->is_salvage && !(c->salvage = calloc(1, sizeof *c->salvage)))
        return base_err_no_memory(err, "salvage");
    if (c->is_salvage)
        BASE_TRY(
            lsmi_walk_init(c->salvage, c->inputs[0], (struct lsmi_loss_sink){record_loss, c}, err));
    BASE_TRY(compaction_open(c, err));

    base_log_of(BASE_LOG_OF_lsm_compaction, c->job.table->store->options.log, get_log_level(c),
                "%s: compacting %zu SSTables%s: %llu bytes", c->desc->desc.name, c->input_count,
                c->mark ? ", as requested" : "", (unsigned long long)c->input_bytes);
    c->job.phase = LSMI_COPY;
    publish_progress(c, 0);
    return BASE_OK;
}

/* Runs the LSMI_PICK phase. Leaves the phase unchanged if there is nothing to compact now. */
static int compact_pick(struct lsmi_table_job *job, struct base_err *err)
{
    struct lsmi_compact *c = get_compaction(job);
    struct lsm_table *table = job->table;
    compact_reset(job);
    BASE_TRY(choose_inputs(c, err));

    if (c->input_count == 0) {
        if (job->is_blocked)
            return BASE_OK;
        c->space = (struct lsmi_space_limit){0};

        /* The marks of a request may have held up other work, and the job for small merges ignores
         * the rest. After the other jobs, only the lag changes. */
        const size_t index = (size_t)(c - table->compactions);
        schedule_jobs(table, index <= LSMI_FOR_SMALL_MERGES ? index + 1 : LSMI_COMPACTION_JOBS);
    } else if (c->drops_unread) {
        return begin_drop(c, err);
    } else if (job->has_short_items && c->input_bytes > lsmi_get_small_merge_limit(table->store)) {
        compact_reset(job);
        schedule_jobs(table, LSMI_FOR_SMALL_MERGES + 1);
    } else if (!lsmi_is_compaction_needed(c)) {
        unclaim_inputs(c, c->mark);
        lsmi_table_job_schedule(job);
    } else if (!reserve_space(c)) {
        wait_for_space(c);
    } else {
        BASE_TRY(begin_merge(c, err));
        schedule_jobs(table, LSMI_FOR_SMALL_MERGES);
    }
    return BASE_OK;
}

/* Merging. */

/* Runs one step of the merge or of finishing an output SSTable. */
static int run_step(struct lsmi_compact *c, bool *done, struct base_err *err)
{
    struct lsm_table *table = c->job.table;
    struct lsm_sstable_info unused;
    if (c->input_bytes > lsmi_get_usable_space(c) &&
        get_free_space(table->store) < c->free_bytes - lsmi_get_usable_space(c))
        return base_err_set(err, BASE_E_NOSPACE,
                            "compact %s: no space left for the output; free some disk space",
                            c->desc->desc.name);
    int rc = lsmi_compaction_step(c->compaction, LSMI_STEP_BYTES, done, &unused, err);
    /* Between steps, the version would keep flushed memtables and removed files alive. */
    lsmi_version_release(c->version);
    c->version = NULL;
    return rc;
}

/* Runs the LSMI_COPY phase. */
static int compact_copy(struct lsmi_table_job *job, struct base_err *err)
{
    struct lsmi_compact *c = get_compaction(job);
    bool done = false;
    if (!has_live_inputs(c) || must_yield_to_salvage(job)) {
        compact_reset(job);
        return BASE_OK;
    }

    int rc = run_step(c, &done, err);
    if (rc == BASE_E_NOSPACE)
        c->space = (struct lsmi_space_limit){c->input_bytes / 2 + 1, c->input_bytes, c->free_bytes,
                                             c->started_ns};

    /* A major compaction has not failed as long as it can continue with fewer inputs. */
    if (rc == BASE_E_INTERRUPTED ||
        (rc == BASE_E_CORRUPT && !c->is_salvage && is_salvage_due(job->table)) ||
        (rc == BASE_E_NOSPACE && c->merges_shards && c->input_count > 1)) {
        compact_reset(job);
        return BASE_OK;
    }
    BASE_TRY(rc);

    const double progress = lsmi_compaction_get_progress(c->compaction);
    publish_progress(c, progress);
    pthread_mutex_lock(&job->table->store->queue_lock);
    set_reservation(c, c->reserved_bytes, (uint64_t)((1 - progress) * (double)c->input_bytes));
    pthread_mutex_unlock(&job->table->store->queue_lock);

    if (done)
        job->phase = LSMI_COMMIT;
    return BASE_OK;
}

/* Committing. */

/* Commits the manifest edit that replaces the inputs by the outputs. */
static int commit_edit(const struct lsmi_compact *c, const struct lsmi_fences *salvaged,
                       struct base_err *err)
{
    struct lsm_table *table = c->job.table;
    struct base_buf edit = LSMI_EDIT_INIT;
    size_t count;
    struct lsm_sstable *const *outputs = lsmi_output_get_sstables(c->output, &count);
    for (size_t i = 0; i < c->input_count; i++)
        lsmi_edit_remove(&edit, c->inputs[i]->info.id);
    if (c->salvage)
        lsmi_fences_append_edit(table, salvaged, &edit);
    for (size_t i = 0; i < count; i++)
        lsmi_edit_add_file(&edit, &outputs[i]->info);
    const uint64_t added =
        lsmi_repaired_prepare_merge(table->store, c->inputs, c->input_count, c->output, &edit);
    BASE_TRY(lsmi_edit_commit(&edit, &table->store->manifest, "compaction", err));
    lsmi_repaired_finish_merge(table, c->output, added);
    return BASE_OK;
}

/* Returns whether data has arrived since the inputs were chosen that a purged tombstone may have
 * shadowed. */
static bool has_late_data(const struct lsmi_compact *c)
{
    BASE_ASSERT_LOCKED(&c->job.table->lock);

    struct lsm_table *table = c->job.table;
    const struct lsmi_version *version = table->version;
    int64_t input_ts_max = INT64_MIN;
    bool is_late = false;
    for (size_t i = 0; i < c->input_count; i++)
        if (c->inputs[i]->info.ts_max > input_ts_max)
            input_ts_max = c->inputs[i]->info.ts_max;
    for (size_t i = 0; i < version->memtable_count; i++)
        is_late |= atomic_load(&version->memtables[i]->ts_min) <= input_ts_max;
    for (size_t i = 0; i < version->sstable_count; i++)
        is_late |= version->sstables[i]->info.id >= c->id_limit &&
                   version->sstables[i]->info.ts_min <= input_ts_max;
    return is_late;
}

/* Gives the outputs the marks of the requests that still have to handle the inputs' data. The merge
 * of a part of a shard passes its own mark on only if it has reduced the number of files, so that
 * its request ends. */
static void pass_on_marks(const struct lsmi_compact *c, struct lsm_sstable *const *outputs,
                          size_t count)
{
    BASE_ASSERT_LOCKED(&c->job.table->lock);

    unsigned marks = 0;
    for (size_t i = 0; i < c->input_count; i++)
        marks |= c->inputs[i]->claims & ~(unsigned)LSMI_CLAIM_INPUT;
    if (c->extent == LSMI_EXTENT_WHOLE ||
        (c->extent == LSMI_EXTENT_PART && count >= c->input_count))
        marks &= ~c->mark;

    for (size_t i = 0; i < count; i++)
        outputs[i]->claims = marks;
}

/* Commits the compaction and installs the new version. `salvaged` holds the table's fences after a
 * salvage. Sets *out to the previous version, which the caller releases. */
static int commit_locked(struct lsmi_compact *c, struct lsmi_fences *salvaged,
                         struct lsmi_version **out, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&c->job.table->store->manifest_lock);

    struct lsm_table *table = c->job.table;
    struct lsm_store *store = table->store;
    struct lsmi_version_change change = {.removed = c->inputs, .removed_count = c->input_count};
    change.added = lsmi_output_get_sstables(c->output, &change.added_count);

    /* An input is absent if an earlier attempt committed the edit. */
    if (lsmi_manifest_find(&store->manifest, c->inputs[0]->info.id))
        BASE_TRY(commit_edit(c, salvaged, err));

    lsmi_lock_exclusive(store);
    struct lsmi_version *next = lsmi_version_new(table->version, change);
    if (next) {
        for (size_t i = 0; i < c->input_count; i++)
            lsmi_sst_mark_removed(c->inputs[i]);
        pthread_mutex_lock(&table->lock);
        /* Removing the corrupt input from the version also removes its fences. Install their
         * replacements first, so that the table never appears unfenced. */
        if (c->salvage)
            lsmi_fences_replace(table, salvaged);
        if (has_late_data(c))
            lsmi_table_forget_dead_ranges(table);
        pass_on_marks(c, change.added, change.added_count);
        *out = lsmi_version_swap(table, next);
        pthread_mutex_unlock(&table->lock);
    }

    lsmi_unlock_exclusive(store);
    return next ? BASE_OK : base_err_no_memory(err, "compaction");
}

/* Returns whether data has arrived since the expired inputs were chosen that they must go on
 * shadowing. */
static bool is_drop_overtaken(const struct lsmi_compact *c)
{
    BASE_ASSERT_LOCKED(&c->job.table->store->manifest_lock);

    struct lsm_table *table = c->job.table;
    /* An input is absent if an earlier attempt committed the edit. */
    return c->drops_unread &&
           lsmi_manifest_find(&table->store->manifest, lsmi_sst_info(c->inputs[0])->id) &&
           !lsmi_expiry_can_drop(table, &c->desc->desc, c->inputs, c->input_count);
}

/* Logs and counts a committed compaction that has produced `count` SSTables. */
static void report_compaction(struct lsmi_compact *c, size_t count)
{
    struct lsm_table *table = c->job.table;
    struct lsm_store *store = table->store;
    if (c->salvage)
        base_logf(
            store->options.log, BASE_LOG_WARN,
            "table %s: replaced %s with a copy of its readable blocks; %zu token ranges were lost",
            c->desc->desc.name, c->inputs[0]->path, c->lost.count);

    if (c->drops_unread) {
        atomic_fetch_add(&store->expired_sstables, c->input_count);
        atomic_fetch_add(&store->expired_bytes, c->input_bytes);
        base_log_of(BASE_LOG_OF_lsm_compaction, store->options.log, get_log_level(c),
                    "%s: dropped %zu expired SSTables: %llu bytes", c->desc->desc.name,
                    c->input_count, (unsigned long long)c->input_bytes);
    } else {
        uint64_t left = lsmi_output_get_size(c->output);
        lsmi_record_compaction(c, left);
        base_log_of(BASE_LOG_OF_lsm_compaction, store->options.log, get_log_level(c),
                    "%s: compaction finished, %llu of %llu bytes remain in %zu SSTables",
                    c->desc->desc.name, (unsigned long long)left,
                    (unsigned long long)c->input_bytes, count);
        if (c->space.input_bytes_max < UINT64_MAX / 2)
            c->space.input_bytes_max *= 2;
    }
}

/* Runs the LSMI_COMMIT phase. The output is discarded unless the inputs are still live. */
static int compact_commit(struct lsmi_table_job *job, struct base_err *err)
{
    struct lsm_table *table = job->table;
    struct lsm_store *store = table->store;
    struct lsmi_compact *c = get_compaction(job);
    struct lsmi_version *old = NULL;
    size_t count;
    struct lsm_sstable *const *outputs = lsmi_output_get_sstables(c->output, &count);
    int rc = BASE_OK;

    if (job->retry_ns) /* a commit that keeps failing must not hold up other compactions */
        release_space(c);
    if (c->salvage && atomic_load(&c->inputs[0]->keep))
        BASE_TRY(lsmi_set_aside_corrupt(table, c->inputs[0], err));

    pthread_mutex_lock(&store->manifest_lock);
    if (!has_live_inputs(c) || is_drop_overtaken(c)) {
        lsmi_output_discard(c->output);
    } else {
        struct lsmi_fences salvaged = {0};
        if (c->salvage && lsmi_fences_union(table, &c->lost, &salvaged) != BASE_OK)
            rc = base_err_no_memory(err, "salvage");
        else
            rc = commit_locked(c, &salvaged, &old, err);
        lsmi_fences_fini(&salvaged);
        for (size_t i = 0; rc == BASE_OK && i < count; i++)
            lsmi_index_prune(table, outputs[i]);
    }
    pthread_mutex_unlock(&store->manifest_lock);
    lsmi_version_release(old);
    BASE_TRY(rc);

    if (old)
        report_compaction(c, count);
    compact_reset(job);
    schedule_jobs(table, LSMI_FOR_SMALL_MERGES);
    lsmi_index_schedule_build(table);
    return BASE_OK;
}

/* The jobs. */

static uint64_t get_bytes_processed(struct lsmi_table_job *job)
{
    return lsmi_compaction_get_bytes_read(get_compaction(job)->compaction);
}

void lsmi_compact_init(struct lsm_table *table)
{
    static const struct lsmi_table_job_ops ops = {
        .name = "compaction",
        .lane = BASE_LANE_COMPACT,
        .stops_if_corrupt = true,
        .steps = {[LSMI_PICK] = compact_pick,
                  [LSMI_COPY] = compact_copy,
                  [LSMI_COMMIT] = compact_commit},
        .reset = compact_reset,
        .back_off = compact_back_off,
        .bytes_moved = get_bytes_processed,
        .is_urgent = must_yield_to_salvage, /* reads of the fenced range fail meanwhile */
    };

    for (size_t i = 0; i < LSMI_COMPACTION_JOBS; i++)
        lsmi_table_job_init(&table->compactions[i].job, table, &ops);
    table->compactions[LSMI_FOR_SMALL_MERGES].job.has_short_items = true;
}

void lsmi_compact_schedule(struct lsm_table *table)
{
    schedule_jobs(table, LSMI_FOR_REQUESTS);
}
