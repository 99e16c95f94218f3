/* Verification of a store's files (lsm/fence.h): lsm_verify, lsm_scrub and the background scrubber
 * all run the same pass, which checks one SSTable and then its index files at a time. The tokens of
 * an unreadable block are fenced, that is, recorded as possibly lost, so that reads of them fail.
 * lsm_scrub then salvages each corrupt file (replaces it by a copy of its readable blocks) and
 * removes the fences.
 *
 * Each file is opened again by its name. The pass therefore sees what the next start would see, and
 * neither the block cache nor an open descriptor of a deleted file hides a fault. */
#include "lsm/store_private.h"

#include <inttypes.h>

#include "base/log.h"
#include "lsm/index/index.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/salvage.h"
#include "model/row/index_terms.h"

enum { STEP_BYTES = 256 << 10 };

struct pass {
    struct lsm_store *store;
    struct lsm_table *only_table; /* borrowed; NULL: all tables */
    struct lsm_verify_report *report;
    uint64_t last_id, end_id; /* the SSTables between these ids are yet to be checked */
    uint64_t bytes_done, bytes_total;
    uint64_t cancellations; /* the store's count when the pass began */
    /* The current SSTable, with references: */
    struct lsm_table *table;
    struct lsm_sstable *sst;
    size_t next_index;        /* position among the table's indexes */
    struct lsm_sstable *file; /* `sst` or one of its index files; NULL between files */
    struct lsmi_walk walk;    /* iterates over the blocks of `file` */
    struct base_err fault;    /* a fault in the file outside its blocks */
};

/* Moves the pass to the SSTable with the next id, and recomputes bytes_total. Leaves pass->sst NULL
 * at the end. */
static void select_sstable(struct pass *pass)
{
    struct lsm_store *store = pass->store;
    struct lsm_table *table = NULL;
    struct lsm_sstable *next = NULL;
    lsmi_sst_release(pass->sst);
    lsmi_table_release(pass->table);
    pass->bytes_total = pass->bytes_done;

    pthread_rwlock_rdlock(&store->switch_lock); /* prevents version changes */
    BASE_HASH_FOREACH (struct lsm_table, candidate, &store->tables, in_store) {
        if (pass->only_table && candidate != pass->only_table)
            continue;
        for (size_t i = 0; i < candidate->version->sstable_count; i++) {
            struct lsm_sstable *sst = candidate->version->sstables[i];
            if (sst->info.id <= pass->last_id || sst->info.id >= pass->end_id)
                continue;
            pass->bytes_total += sst->info.file_size;
            if (!next || sst->info.id < next->info.id) {
                next = sst;
                table = candidate;
            }
        }
    }

    if (next) {
        lsmi_sst_acquire(next);
        atomic_fetch_add(&table->refs, 1);
        pass->last_id = next->info.id;
    }
    pthread_rwlock_unlock(&store->switch_lock);

    pass->table = table;
    pass->sst = next;
    pass->next_index = 0;
}

/* Returns the next index file of the current SSTable with a reference, or NULL. */
static struct lsm_sstable *select_index_file(struct pass *pass)
{
    struct lsmi_desc *desc = lsmi_desc_acquire(pass->table);
    const struct model_indexer *indexer = desc->desc.indexer;
    struct lsm_sstable *file = NULL;
    while (!file && indexer && pass->next_index < model_indexer_count(indexer))
        file = lsmi_component_find(pass->sst, model_indexer_id(indexer, pass->next_index++));
    lsmi_desc_release(desc);
    return file;
}

/* Marks the current SSTable as suspect and fences the tokens [first, last], if there are any. Does
 * nothing while an index file is being checked. */
static int fence_tokens(struct pass *pass, int64_t first, int64_t last,
                        const struct base_err *cause, struct base_err *err)
{
    if (pass->file == pass->sst &&
        lsmi_fence_sstable(pass->table, pass->sst, first, last, cause) != BASE_OK)
        return base_err_no_memory(err, "verify");
    return BASE_OK;
}

/* Fences the tokens of an unreadable block that the walk has skipped. */
static int fence_unreadable_block(void *ctx, const struct model_key_range *keys,
                                  const struct base_err *cause, struct base_err *err)
{
    return fence_tokens(ctx, model_key_bound_get_token(&keys->first),
                        model_key_bound_get_token(&keys->last), cause, err);
}

/* Returns whether `fresh`, which was opened by the path of pass->file, belongs at that path. A
 * rebuild may have replaced an index file since the pass selected it. */
static bool is_expected_file(const struct pass *pass, const struct lsm_sstable *fresh)
{
    const struct lsm_sstable *file = pass->file;
    if (file != pass->sst)
        return lsmi_component_belongs_to(fresh, pass->sst, file->info.level);
    return fresh->footer.salt == file->footer.salt && fresh->info.file_size == file->info.file_size;
}

/* Checks everything of pass->file but its blocks, and starts the walk over those. */
static int begin_file(struct pass *pass, struct base_err *err)
{
    struct lsm_sstable *file = pass->file, *fresh = NULL;
    struct lsmi_filter *filter = NULL;

    base_err_clear(&pass->fault);
    int rc = lsmi_sst_open(file->fs, file->path, NULL, &fresh, &pass->fault);
    if (rc == BASE_OK && !is_expected_file(pass, fresh))
        rc =
            lsmi_sst_fail_corrupt(file, "footer", 0, "it belongs to another SSTable", &pass->fault);
    if (rc == BASE_OK)
        rc = lsmi_sst_read_filter(fresh, &filter, &pass->fault);
    lsmi_filter_free(filter);

    if (rc == BASE_OK || rc == BASE_E_CORRUPT || rc == BASE_E_NOTFOUND)
        rc = lsmi_walk_init(&pass->walk, rc == BASE_OK ? fresh : file,
                            (struct lsmi_loss_sink){fence_unreadable_block, pass}, err);
    else
        base_err_set(err, rc, "verify: %s", pass->fault.text);
    lsmi_sst_release(fresh);
    return rc;
}

static void release_file(struct pass *pass)
{
    lsmi_walk_fini(&pass->walk);
    lsmi_sst_release(pass->file);
    pass->file = NULL;
}

/* Adds pass->file to the report and releases it. A corrupt index file is rebuilt, and a corrupt
 * SSTable is marked as suspect. */
static int end_file(struct pass *pass, struct base_err *err)
{
    const struct base_err *fault = pass->fault.code ? &pass->fault : &pass->walk.fault;
    int rc = BASE_OK, expected_health = LSMI_SALVAGE_BLOCKED;
    pass->report->bytes += pass->file->info.file_size;
    if (pass->file != pass->sst) {
        pass->report->index_files++;
        pass->report->corrupt_index_files += base_err_code(fault) != BASE_OK;
        if (base_err_code(fault))
            lsmi_index_report_corrupt(pass->table, pass->sst, pass->file);
    } else {
        /* LSMI_SALVAGE_BLOCKED means that an earlier rewrite of this file was abandoned at an
         * unreadable block. If this pass has read every block, that fault was transient or the file
         * has been restored. Marking it as suspect again schedules another rewrite without loss,
         * which removes its fences. */
        if (pass->walk.losses == 0 && pass->sst->file &&
            atomic_compare_exchange_strong(&pass->sst->health, &expected_health, LSMI_SUSPECT))
            lsmi_compact_schedule(pass->table);

        if (base_err_code(fault))
            rc = fence_tokens(pass, INT64_MAX, INT64_MIN, fault, err);
        pass->report->sstables++;
        pass->report->corrupt_sstables += lsmi_sstable_health(pass->sst) != LSMI_INTACT;
        pass->bytes_done += pass->sst->info.file_size;
    }

    release_file(pass);
    return rc;
}

/* Checks about STEP_BYTES. Sets *done at the end of the pass. */
static int step_pass(struct pass *pass, bool *done, struct base_err *err)
{
    *done = false;

    /* If the SSTable has been compacted away or dropped, stop checking it. The pass's reference
     * would keep the file on disk. */
    if (pass->sst && atomic_load(&pass->sst->removed))
        release_file(pass);
    else if (pass->sst && !pass->file && (pass->file = select_index_file(pass)))
        return begin_file(pass, err);

    if (!pass->file) {
        select_sstable(pass);
        *done = !pass->sst;
        pass->file = *done ? NULL : lsmi_sst_acquire(pass->sst);
        return *done ? BASE_OK : begin_file(pass, err);
    }

    for (uint64_t end = pass->walk.offset + STEP_BYTES; pass->walk.offset < end;) {
        struct lsmi_block *block;
        BASE_TRY(lsmi_walk_next(&pass->walk, &block, err));
        if (!block)
            return end_file(pass, err);
        lsmi_block_unpin(block);
    }
    return BASE_OK;
}

/* Returns how much of bytes_total has been checked. */
static uint64_t get_progress(const struct pass *pass)
{
    return pass->bytes_done + (pass->file == pass->sst ? pass->walk.offset : 0);
}

/* Excludes files that are written from now on from the pass. */
static void exclude_newer_sstables(struct pass *pass)
{
    pthread_mutex_lock(&pass->store->manifest_lock);
    pass->end_id = pass->store->next_id;
    pthread_mutex_unlock(&pass->store->manifest_lock);
}

static void end_pass(struct pass *pass)
{
    release_file(pass);
    lsmi_sst_release(pass->sst);
    lsmi_table_release(pass->table);
}

/* Verification and scrubbing on request. */

/* Returns INTERRUPTED if lsm_scrubber_cancel was called since the count `cancellations` was read,
 * or if `wait` asks to stop. */
static int check_interrupt(struct lsm_store *store, uint64_t cancellations,
                           const struct lsm_wait *wait, double fraction, struct base_err *err)
{
    if (atomic_load(&store->cancellations) != cancellations || !lsmi_may_continue(wait, fraction))
        return base_err_set(err, BASE_E_INTERRUPTED, "cancelled before all files were checked");
    return BASE_OK;
}

static void publish_progress(struct lsm_table *table, uint64_t completed, uint64_t total)
{
    pthread_mutex_lock(&table->lock);
    table->verification =
        (struct lsm_task){LSM_TASK_VERIFY, completed, total, table->version->sstable_count};
    pthread_mutex_unlock(&table->lock);
}

int lsm_verify(struct lsm_store *store, struct base_uuid table_id, const struct lsm_wait *wait,
               struct lsm_verify_report *report, struct base_err *err)
{
    struct pass pass = {store, lsmi_table_acquire(store, table_id), report,
                        .cancellations = atomic_load(&store->cancellations)};
    if (!pass.only_table)
        return base_err_set(err, BASE_E_NOTFOUND, "verify: no such table");
    exclude_newer_sstables(&pass);
    bool done = false;
    int rc = BASE_OK;
    while (rc == BASE_OK && (rc = step_pass(&pass, &done, err)) == BASE_OK && !done) {
        double fraction = (double)get_progress(&pass) / (double)(pass.bytes_total + 1);
        publish_progress(pass.only_table, get_progress(&pass), pass.bytes_total);
        rc = check_interrupt(store, pass.cancellations, wait, fraction, err);
    }
    publish_progress(pass.only_table, 0, 0);
    end_pass(&pass);
    lsmi_table_release(pass.only_table);
    return rc;
}

static void log_loss(struct lsm_table *table, const struct lsm_fence *fence)
{
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    base_logf(table->store->options.log, BASE_LOG_WARN,
              "scrub of %s: data in tokens %" PRId64 " to %" PRId64
              " was lost, and deleted rows in that range may reappear",
              desc->desc.name, fence->first, fence->last);
    lsmi_desc_release(desc);
}

/* Permits the salvage of the table's corrupt SSTables, and waits until none is left. The permission
 * is renewed in every iteration to cover files that are found corrupt meanwhile. Fails if the
 * compaction job, which does the salvage, fails. */
static int await_salvage(struct lsm_table *table, const struct lsm_wait *wait, struct base_err *err)
{
    struct lsm_store *store = table->store;
    const struct lsmi_table_job *job = &table->compactions[LSMI_FOR_REQUESTS].job;
    const uint64_t cancellations = atomic_load(&store->cancellations);
    pthread_mutex_lock(&table->lock);
    uint64_t failures = job->failures;
    pthread_mutex_unlock(&table->lock);

    for (;;) {
        bool done = true;
        int rc = BASE_OK;
        lsm_fences_salvage(store, table->id, false);
        pthread_mutex_lock(&table->lock);
        for (size_t i = 0; i < table->version->sstable_count && !table->dropped; i++)
            done &= lsmi_sstable_health(table->version->sstables[i]) == LSMI_INTACT;
        if (!done && (job->failures != failures || job->stopped))
            rc = base_err_set(err, job->err.code, "%s", job->err.text);
        pthread_mutex_unlock(&table->lock);

        if (done || rc != BASE_OK ||
            (rc = check_interrupt(store, cancellations, wait, 1, err)) != BASE_OK)
            return rc;
        if (lsmi_is_stopping(store))
            return base_err_set(err, BASE_E_CLOSED, "background work has stopped");
        base_executor_wait(store->options.executor, LSMI_WAIT_NS);
    }
}

int lsm_scrub(struct lsm_store *store, struct base_uuid table_id, const struct lsm_wait *wait,
              struct lsm_verify_report *report,
              void (*lost)(void *ctx, const struct lsm_fence *fence), void *ctx,
              struct base_err *err)
{
    struct lsm_table *table;
    BASE_TRY(lsmi_table_acquire_writable(store, table_id, "scrub", &table, err));

    int rc = lsm_verify(store, table_id, wait, report, err);
    while (rc == BASE_OK && (rc = await_salvage(table, wait, err)) == BASE_OK) {
        struct lsm_fence fence = {0};
        pthread_mutex_lock(&table->lock);
        if (table->is_fenced)
            lsmi_fence_find(table, INT64_MIN, INT64_MAX, false, &fence);
        pthread_mutex_unlock(&table->lock);
        if (!fence.id)
            break;

        rc = lsm_fence_clear(store, table_id, fence.id, NULL, err);
        if (rc == BASE_OK) {
            log_loss(table, &fence);
            lost(ctx, &fence);
        } else if (rc == BASE_E_NOTFOUND || rc == BASE_E_BUSY) { /* the fences have changed */
            rc = BASE_OK;
        }
    }

    lsmi_table_release(table);
    return rc;
}

/* The background scrubber. */

struct scrubber {
    struct base_job job;
    struct pass pass;
    struct lsm_verify_report report;
    uint64_t rate_bytes_s;
    uint64_t bytes;  /* read so far, index files included */
    uint64_t due_ns; /* time of the next step */
};

static void end_scrubber(struct base_job *job)
{
    struct scrubber *s = BASE_CONTAINER(job, struct scrubber, job);
    struct lsm_store *store = s->pass.store;
    end_pass(&s->pass);
    free(s);
    pthread_mutex_lock(&store->fence_lock);
    store->scrubber.running = false;
    pthread_mutex_unlock(&store->fence_lock);
    lsmi_job_done(store);
}

/* Takes one step and schedules the next. Returns false when the pass has ended. */
static bool advance_scrubber(struct scrubber *s, uint64_t now_ns)
{
    struct lsm_store *store = s->pass.store;
    struct base_err err = {0};
    bool done;

    if (!s->pass.end_id)
        exclude_newer_sstables(&s->pass);
    if (step_pass(&s->pass, &done, &err) != BASE_OK) {
        base_logf(store->options.log, BASE_LOG_WARN, "the scrubber skipped a file: %s", err.text);
        release_file(&s->pass);
    }

    uint64_t bytes = s->report.bytes + s->pass.walk.offset;
    uint64_t step_bytes = bytes > s->bytes ? bytes - s->bytes : 0;
    s->bytes = bytes;
    s->due_ns = now_ns + (uint64_t)((double)step_bytes / (double)s->rate_bytes_s * 1e9);

    pthread_mutex_lock(&store->fence_lock);
    store->scrubber.pass_bytes = get_progress(&s->pass);
    store->scrubber.pass_bytes_total = s->pass.bytes_total;
    store->scrubber.bytes += step_bytes;
    store->scrubber.passes += done;
    pthread_mutex_unlock(&store->fence_lock);
    return !done;
}

static enum base_step step_scrubber(struct base_job *job)
{
    struct scrubber *s = BASE_CONTAINER(job, struct scrubber, job);
    struct lsm_store *store = s->pass.store;
    uint64_t now_ns = lsmi_now_ns(store);
    if (lsmi_is_stopping(store) || atomic_load(&store->cancellations) != s->pass.cancellations ||
        (now_ns >= s->due_ns && !advance_scrubber(s, now_ns))) {
        end_scrubber(job);
        return BASE_STEP_DONE;
    }
    job->delay_ns = s->due_ns - now_ns < LSMI_POLL_NS ? s->due_ns - now_ns : LSMI_POLL_NS;
    return job->delay_ns ? BASE_STEP_WAIT : BASE_STEP_AGAIN;
}

void lsm_scrubber_start(struct lsm_store *store, uint64_t rate_bytes_s)
{
    BASE_ASSERT(rate_bytes_s > 0);
    struct scrubber *s = store->options.read_only ? NULL : calloc(1, sizeof *s);
    if (!s)
        return;

    pthread_mutex_lock(&store->fence_lock);
    bool was_running = store->scrubber.running;
    store->scrubber.running = true;
    pthread_mutex_unlock(&store->fence_lock);
    if (was_running) {
        free(s);
        return;
    }

    s->job = (struct base_job){.step = step_scrubber,
                               .cancelled = end_scrubber,
                               .name = "scrubber",
                               .lane = BASE_LANE_COMPACT};
    s->pass = (struct pass){
        .store = store, .report = &s->report, .cancellations = atomic_load(&store->cancellations)};
    s->rate_bytes_s = rate_bytes_s;
    lsmi_job_post(store, &s->job);
}

void lsm_scrubber_cancel(struct lsm_store *store)
{
    atomic_fetch_add(&store->cancellations, 1);
}

void lsm_scrubber_get_stats(struct lsm_store *store, struct lsm_scrubber_stats *stats)
{
    pthread_mutex_lock(&store->fence_lock);
    *stats = store->scrubber;
    pthread_mutex_unlock(&store->fence_lock);
    stats->corrupt_files = atomic_load(&store->corrupt_files);
}
