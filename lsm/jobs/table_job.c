/* Common driver for a table's background jobs (lsm/store_private.h). A job is posted only once
 * however often it is requested, and handles work items until none is left. The driver throttles it
 * to the compaction rate, retries failures with exponential backoff, and lets callers wait for
 * it. */
#include "base/assert_locked.h"
#include "base/log.h"
#include "lsm/store_private.h"

#define RETRY_MIN_NS UINT64_C(50000000) /* doubles after each failure */
#define RETRY_MAX_NS UINT64_C(10000000000)

/* Logs and records a failed step and schedules its retry, or stops the job if its input is
 * corrupt. */
static void note_failure(struct lsmi_table_job *job, const struct base_err *err)
{
    struct lsm_table *table = job->table;
    bool stops = job->ops->stops_if_corrupt && base_err_code(err) == BASE_E_CORRUPT;
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    base_logf(table->store->options.log, stops ? BASE_LOG_ERROR : BASE_LOG_WARN,
              "%s of %s failed, %s: %s", job->base.name, desc->desc.name,
              stops ? "suspended until the file is repaired and the store is restarted"
                    : "will retry",
              base_err_text(err));
    lsmi_desc_release(desc);

    /* Discard the work item and start again, except in LSMI_COMMIT. A failed manifest edit may have
     * reached the disk and then refers to the new file, so the file is kept and the commit is
     * retried. */
    if (job->phase != LSMI_COMMIT)
        (job->ops->back_off ? job->ops->back_off : job->ops->reset)(job);

    uint64_t delay_ns = job->retry_ns ? job->retry_ns * 2 : RETRY_MIN_NS;
    job->retry_ns = delay_ns < RETRY_MAX_NS ? delay_ns : RETRY_MAX_NS;
    job->retry_due_ns = lsmi_now_ns(table->store) + job->retry_ns;

    pthread_mutex_lock(&table->lock);
    job->failures++;
    base_err_copy(&job->err, err);
    job->stopped |= stops;
    job->failing = true;
    job->fails_to_commit = job->phase == LSMI_COMMIT;
    lsmi_set_compaction_lag(table, 0); /* slower writers would not help */
    pthread_mutex_unlock(&table->lock);
    lsmi_space_note_job_error(table->store, base_err_code(err), err);
}

static void note_success(struct lsmi_table_job *job)
{
    job->retry_ns = 0;
    pthread_mutex_lock(&job->table->lock);
    job->failing = false;
    pthread_mutex_unlock(&job->table->lock);
    lsmi_space_note_success(job->table->store, false);
}

/* Returns how long to sleep before retrying a failed item, at most LSMI_POLL_NS, or 0 to run
 * now. */
static uint64_t retry_delay_ns(const struct lsmi_table_job *job)
{
    uint64_t now_ns = job->retry_ns ? lsmi_now_ns(job->table->store) : 0;
    if (job->retry_ns == 0 || now_ns >= job->retry_due_ns)
        return 0;
    uint64_t left_ns = job->retry_due_ns - now_ns;
    return left_ns < LSMI_POLL_NS ? left_ns : LSMI_POLL_NS;
}

/* Returns how long to sleep to stay within the compaction rate, at most LSMI_POLL_NS, or 0. */
static uint64_t throttle_delay_ns(const struct lsmi_table_job *job)
{
    if (!job->ops->bytes_moved || job->phase != LSMI_COPY)
        return 0;
    uint64_t delay_ns = lsmi_throttle_charge(job->table->store, 0);
    return delay_ns < LSMI_POLL_NS ? delay_ns : LSMI_POLL_NS;
}

/* Charges the throttle for what the current item has read since the last call. */
static void charge_throttle(struct lsmi_table_job *job)
{
    uint64_t bytes = job->ops->bytes_moved(job);
    if (bytes > job->charged_bytes) {
        lsmi_throttle_charge(job->table->store, bytes - job->charged_bytes);
        job->charged_bytes = bytes;
    }
}

/* Returns whether the job may pick a work item. If not, it keeps its place in the queue. Flushes
 * need no turn, because the size of the memtables bounds their memory. The last turn is kept for
 * small merges, so that they never wait for long work. */
static bool take_turn(struct lsmi_table_job *job)
{
    struct lsm_store *store = job->table->store;
    if (job->ops->lane != BASE_LANE_COMPACT || !store->options.compactions_max)
        return true;
    pthread_mutex_lock(&store->queue_lock);
    if (!job->is_queued)
        TAILQ_INSERT_TAIL(&store->compaction_queue, job, in_queue);
    job->is_queued = true;

    unsigned turns = store->options.compactions_max, long_turns = turns > 1 ? turns - 1 : 1;
    const struct lsmi_table_job *at = TAILQ_FIRST(&store->compaction_queue);
    for (; at != job && turns > 0; at = TAILQ_NEXT(at, in_queue)) {
        turns -= at->has_short_items || long_turns > 0;
        long_turns -= !at->has_short_items && long_turns > 0;
    }
    pthread_mutex_unlock(&store->queue_lock);

    return (turns > 0 && (job->has_short_items || long_turns > 0)) ||
           (job->ops->is_urgent && job->ops->is_urgent(job));
}

/* Takes the job out of the queue, unless it is producing files. A commit needs no turn, and would
 * block all other jobs for as long as it fails. */
static void end_turn(struct lsmi_table_job *job)
{
    struct lsm_store *store = job->table->store;
    if (!job->is_queued || (job->phase != LSMI_PICK && job->phase != LSMI_COMMIT))
        return;
    pthread_mutex_lock(&store->queue_lock);
    TAILQ_REMOVE(&store->compaction_queue, job, in_queue);
    pthread_mutex_unlock(&store->queue_lock);
    job->is_queued = false;
}

/* Ends the job, unless it was requested again in the meantime and `force` is false. */
static enum base_step job_end(struct lsmi_table_job *job, bool force)
{
    struct lsm_table *table = job->table;
    struct lsm_store *store = table->store;
    job->ops->reset(job);
    end_turn(job);
    pthread_mutex_lock(&table->lock);
    BASE_ASSERT(job->posted && job->phase == LSMI_PICK);
    bool ends = force || table->dropped || job->stopped || !job->again;
    job->again = false;
    job->posted = !ends;
    job->failing &= !ends;
    pthread_mutex_unlock(&table->lock);
    if (!ends)
        return BASE_STEP_AGAIN;
    lsmi_table_release(table);
    lsmi_job_done(store);
    return BASE_STEP_DONE;
}

/* Runs one step of the job's current phase on behalf of the executor. The job ends when LSMI_PICK
 * finds no work. */
static enum base_step job_step(struct base_job *base)
{
    struct lsmi_table_job *job = BASE_CONTAINER(base, struct lsmi_table_job, base);
    struct lsm_table *table = job->table;
    bool stop = lsmi_is_stopping(table->store), was_picking = job->phase == LSMI_PICK;
    if (job->ops->lane == BASE_LANE_COMPACT)
        base->lane = table->store->lagging_tables > 0 ? BASE_LANE_CATCH_UP : BASE_LANE_COMPACT;

    if (!stop && (base->delay_ns = retry_delay_ns(job)) > 0) {
        if (was_picking && job->ops->back_off)
            job->ops->back_off(job);
        return BASE_STEP_WAIT;
    }

    pthread_mutex_lock(&table->lock);
    /* A dropped table needs no more work, so the job ends. LSMI_COMMIT still runs, because that
     * step notices the drop and removes the file that the job has written. */
    stop |= job->stopped || (table->dropped && job->phase != LSMI_COMMIT);
    const bool is_abandoned = job->is_abandoned && !was_picking && job->phase != LSMI_COMMIT;
    job->is_abandoned = false;
    pthread_mutex_unlock(&table->lock);
    if (stop)
        return job_end(job, true);

    if (is_abandoned) {
        job->ops->reset(job);
        end_turn(job);
        return BASE_STEP_AGAIN;
    }

    if (was_picking && !take_turn(job)) {
        base->delay_ns = LSMI_WAIT_NS;
        return BASE_STEP_WAIT;
    }
    if ((base->delay_ns = throttle_delay_ns(job)) > 0)
        return BASE_STEP_WAIT;

    const bool was_copying = job->phase == LSMI_COPY;
    struct base_err err;
    base_err_clear(&err);
    job->is_blocked = false;
    if (job->ops->steps[job->phase](job, &err) != BASE_OK) {
        note_failure(job, &err);
        end_turn(job);
        return BASE_STEP_AGAIN;
    }

    /* A commit takes locks for which all writers wait, so it must not have a low priority. */
    if (job->phase == LSMI_COMMIT && job->ops->lane == BASE_LANE_COMPACT)
        base->lane = BASE_LANE_CATCH_UP;

    end_turn(job);
    if (was_picking)
        job->charged_bytes = 0;
    else if (was_copying && job->phase != LSMI_PICK && job->ops->bytes_moved)
        charge_throttle(job);

    if (job->is_blocked) {
        base->delay_ns = LSMI_POLL_NS / 4;
        return BASE_STEP_WAIT;
    }
    if (was_picking && job->phase == LSMI_PICK)
        return job_end(job, false);
    if (job->retry_ns && job->phase == LSMI_PICK)
        note_success(job);
    return BASE_STEP_AGAIN;
}

static void cancelled(struct base_job *base)
{
    job_end(BASE_CONTAINER(base, struct lsmi_table_job, base), true);
}

void lsmi_table_job_init(struct lsmi_table_job *job, struct lsm_table *table,
                         const struct lsmi_table_job_ops *ops)
{
    *job = (struct lsmi_table_job){
        .base = {.step = job_step, .cancelled = cancelled, .name = ops->name, .lane = ops->lane},
        .ops = ops,
        .table = table};
}

bool lsmi_table_job_request(struct lsmi_table_job *job)
{
    BASE_ASSERT_LOCKED(&job->table->lock);

    job->again = job->posted;
    job->posted = true;
    if (!job->again)
        atomic_fetch_add(&job->table->refs, 1);
    return !job->again;
}

void lsmi_table_job_post(struct lsmi_table_job *job)
{
    job->base.delay_ns = 0;
    lsmi_job_post(job->table->store, &job->base);
}

void lsmi_table_job_schedule(struct lsmi_table_job *job)
{
    struct lsm_table *table = job->table;
    if (table->store->options.read_only)
        return;
    pthread_mutex_lock(&table->lock);
    bool post = !table->dropped && !job->stopped && !lsmi_is_stopping(table->store) &&
                lsmi_table_job_request(job);
    pthread_mutex_unlock(&table->lock);
    if (post)
        lsmi_table_job_post(job);
}

int lsmi_table_job_wait(struct lsmi_table_job *job, const struct lsm_wait *wait,
                        struct base_err *err)
{
    struct lsm_table *table = job->table;
    struct base_executor *executor = table->store->options.executor;
    const char *name = job->base.name;

    pthread_mutex_lock(&table->lock);
    uint64_t target = job->requested, from = job->done, failures = job->failures;
    pthread_mutex_unlock(&table->lock);

    for (;;) {
        struct base_err failed = {0};
        pthread_mutex_lock(&table->lock);
        bool done = job->done >= target || table->dropped;
        double now = (double)(job->done - from) + job->fraction;
        if (job->failures != failures || job->stopped)
            failed = job->err;
        pthread_mutex_unlock(&table->lock);

        if (done)
            return BASE_OK;
        if (failed.code)
            return base_err_set(err, failed.code, "%s: %s", name, failed.text);
        if (base_executor_stopping(executor))
            return base_err_set(err, BASE_E_CLOSED, "%s: background work has stopped", name);
        if (!lsmi_may_continue(wait, now / (double)(target - from)))
            return base_err_set(err, BASE_E_INTERRUPTED,
                                "%s: interrupted; the operation continues in the background", name);
        base_executor_wait(executor, LSMI_WAIT_NS);
    }
}

bool lsmi_find_failing_job(struct lsm_store *store, int code, struct base_err *err)
{
    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    bool failing = false;
    for (size_t t = 0; t < tables.count; t++) {
        struct lsm_table *table = tables.items[t];
        const struct lsmi_table_job *jobs[2 + LSMI_COMPACTION_JOBS] = {&table->flush.job,
                                                                       &table->index_job.job};
        for (size_t i = 0; i < LSMI_COMPACTION_JOBS; i++)
            jobs[2 + i] = &table->compactions[i].job;

        pthread_mutex_lock(&table->lock);
        for (size_t i = 0; i < BASE_COUNT(jobs); i++)
            if (jobs[i]->failing && (code == BASE_OK || jobs[i]->err.code == code)) {
                failing = true;
                base_err_copy(err, &jobs[i]->err);
            }
        pthread_mutex_unlock(&table->lock);
    }
    lsmi_tables_release(tables);
    return failing;
}
