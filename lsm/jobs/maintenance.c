/* Operators' requests to a table's compaction jobs: major compactions, rewrites of single SSTables,
 * stopping, the switch for automatic compaction and the rate limit (lsm/lsm.h). This file also
 * slows down writers when compaction is behind. The jobs themselves are in
 * lsm/jobs/compaction_schedule.c. */
#include "lsm/store_private.h"

#include "base/assert_locked.h"
#include "base/clock.h"
#include "lsm/sstable/format.h"

/* Without a pause, a table would restart a stopped automatic compaction at once. */
#define PAUSE_AFTER_STOP_NS (60 * LSMI_SECOND_NS)
#define BIT(kind) (1u << (kind))
#define AUTOMATIC_KINDS (BIT(LSM_TASK_COMPACTION) | BIT(LSM_TASK_TOMBSTONE_COMPACTION))
#define MAJOR_KINDS (LSMI_MERGING_KINDS | BIT(LSM_TASK_CLEANUP))

/* Automatic compaction. */

void lsm_table_set_auto_compaction(struct lsm_table *table, bool is_enabled)
{
    pthread_mutex_lock(&table->lock);
    table->maintenance.is_auto_enabled = is_enabled;
    table->maintenance.paused_until_ns = 0;
    pthread_mutex_unlock(&table->lock);
    lsmi_compact_schedule(table);
}

bool lsm_table_get_auto_compaction(struct lsm_table *table)
{
    pthread_mutex_lock(&table->lock);
    const bool is_enabled = table->maintenance.is_auto_enabled;
    pthread_mutex_unlock(&table->lock);
    return is_enabled;
}

bool lsmi_may_compact_automatically(struct lsm_table *table)
{
    pthread_mutex_lock(&table->lock);
    const bool is_enabled = table->maintenance.is_auto_enabled;
    const uint64_t until_ns = table->maintenance.paused_until_ns;
    pthread_mutex_unlock(&table->lock);
    if (!is_enabled || !until_ns || lsmi_now_ns(table->store) >= until_ns)
        return is_enabled;
    lsmi_timer_arm(table, until_ns);
    return false;
}

/* Major compactions. One serves all requests that were made before it began. */

static struct lsmi_table_job *get_request_job(struct lsm_table *table)
{
    return &table->compactions[LSMI_FOR_REQUESTS].job;
}

static int report_stop(struct base_err *err)
{
    return base_err_set(err, BASE_E_INTERRUPTED,
                        "stopped on request before it was complete; run it again to finish");
}

void lsmi_request_major(struct lsm_table *table, enum lsm_task_kind kind)
{
    BASE_ASSERT_LOCKED(&table->lock);
    table->maintenance.major_kinds |= BIT(kind);
    table->maintenance.next_kinds |= BIT(kind);
    get_request_job(table)->requested++;
}

enum lsm_task_kind lsmi_get_major_kind(unsigned kinds)
{
    return kinds & BIT(LSM_TASK_REQUIRED_COMPACTION) ? LSM_TASK_REQUIRED_COMPACTION
           : kinds & BIT(LSM_TASK_MAJOR_COMPACTION)  ? LSM_TASK_MAJOR_COMPACTION
           : kinds & BIT(LSM_TASK_CLEANUP)           ? LSM_TASK_CLEANUP
                                                     : LSM_TASK_TOMBSTONE_COMPACTION;
}

struct major_wait {
    struct lsm_table *table;
    enum lsm_task_kind kind;
    uint32_t stops;              /* at the time of the request */
    const struct lsm_wait *wait; /* the caller's; may be NULL */
};

static bool was_stopped(const struct major_wait *w)
{
    pthread_mutex_lock(&w->table->lock);
    const bool stopped = w->table->maintenance.stops[w->kind] != w->stops;
    pthread_mutex_unlock(&w->table->lock);
    return stopped;
}

static bool keep_waiting(void *ctx, double fraction)
{
    const struct major_wait *w = ctx;
    return !was_stopped(w) && lsmi_may_continue(w->wait, fraction);
}

int lsmi_run_major(struct lsm_table *table, enum lsm_task_kind kind, const struct lsm_wait *wait,
                   struct base_err *err)
{
    pthread_mutex_lock(&table->lock);
    struct major_wait w = {table, kind, table->maintenance.stops[kind], wait};
    lsmi_request_major(table, kind);
    pthread_mutex_unlock(&table->lock);
    lsmi_compact_schedule(table);
    int rc = lsmi_table_job_wait(get_request_job(table), &(struct lsm_wait){keep_waiting, &w}, err);
    return was_stopped(&w) ? report_stop(err) : rc;
}

int lsm_compact(struct lsm_store *store, struct lsm_table *table, const struct lsm_wait *wait,
                struct base_err *err)
{
    if (table)
        return lsmi_run_major(table, LSM_TASK_MAJOR_COMPACTION, wait, err);
    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    if (!tables.items)
        return base_err_no_memory(err, "compact");
    int rc = BASE_OK;
    for (size_t i = 0; i < tables.count && rc == BASE_OK; i++)
        rc = lsmi_run_major(tables.items[i], LSM_TASK_MAJOR_COMPACTION, wait, err);
    lsmi_tables_release(tables);
    return rc;
}

/* The history of compactions. */

/* Returns a version 1 UUID (RFC 4122) with `number` in place of the clock sequence and node. */
static struct base_uuid make_record_id(int64_t now_us, uint64_t number)
{
    struct base_uuid id;
    base_uuid_set_time(id.bytes, (uint64_t)now_us * 10 + BASE_UUID_UNIX_EPOCH);
    base_put_be64(id.bytes + 8, UINT64_C(1) << 63 | number);
    return id;
}

void lsmi_record_compaction(const struct lsmi_compact *c, uint64_t output_bytes)
{
    struct lsm_table *table = c->job.table;
    struct lsm_store *store = table->store;
    const int64_t now_us = base_clock_wall(store->options.clock).us;
    pthread_mutex_lock(&store->queue_lock);
    const uint64_t number = atomic_fetch_add(&store->compactions, 1);
    store->history[number % LSM_HISTORY_MAX] = (struct lsm_compaction_record){
        .id = make_record_id(now_us, number),
        .table_id = c->desc->desc.id,
        .finished_ms = now_us / 1000,
        .input_bytes = c->input_bytes,
        .output_bytes = output_bytes,
    };
    pthread_mutex_unlock(&store->queue_lock);
    atomic_fetch_add(&store->compacted_read, c->input_bytes);
    atomic_fetch_add(&table->compacted_bytes, c->input_bytes);
    atomic_fetch_add(&store->compacted_written, output_bytes);
}

size_t lsm_get_compaction_history(struct lsm_store *store,
                                  struct lsm_compaction_record records[LSM_HISTORY_MAX])
{
    size_t count = 0;
    pthread_mutex_lock(&store->queue_lock);
    for (uint64_t n = atomic_load(&store->compactions); n > 0 && count < LSM_HISTORY_MAX; n--)
        records[count++] = store->history[(n - 1) % LSM_HISTORY_MAX];
    pthread_mutex_unlock(&store->queue_lock);
    return count;
}

/* Rewrites of single SSTables. */

/* Abandons the running compactions whose kind is one of `kinds`, and returns their number. */
static size_t abandon_compactions(struct lsm_table *table, unsigned kinds)
{
    BASE_ASSERT_LOCKED(&table->lock);

    size_t count = 0;
    for (struct lsmi_compact *c = table->compactions; c < table->compactions + LSMI_COMPACTION_JOBS;
         c++) {
        const bool matches = c->task.sstables && (kinds & BIT(c->task.kind));
        c->job.is_abandoned |= matches;
        count += matches;
    }
    return count;
}

/* `failures` is job->failures at the time of the request. */
static int await_request(const struct lsmi_table_job *job, const struct lsmi_request *request,
                         uint64_t failures, const struct lsm_wait *wait, struct base_err *err)
{
    struct lsm_table *table = job->table;
    for (;;) {
        int rc = BASE_OK;
        pthread_mutex_lock(&table->lock);
        const bool is_done = request->is_done || table->dropped;
        const double fraction = job->fraction;
        if (!is_done && job->request != request)
            rc = report_stop(err);
        else if (!is_done && (job->failures != failures || job->stopped))
            rc = base_err_set(err, job->err.code, "%s", job->err.text);
        pthread_mutex_unlock(&table->lock);

        if (is_done || rc != BASE_OK)
            return rc;
        if (lsmi_is_stopping(table->store))
            return base_err_set(err, BASE_E_CLOSED, "background work has stopped");
        if (!lsmi_may_continue(wait, fraction))
            return report_stop(err);
        base_executor_wait(table->store->options.executor, LSMI_WAIT_NS);
    }
}

static int check_nothing_skipped(struct lsm_table *table, struct base_err *err)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    int rc = BASE_OK;
    for (size_t i = 0; i < version->sstable_count && rc == BASE_OK; i++)
        if (lsmi_sstable_health(version->sstables[i]) != LSMI_INTACT)
            rc = base_err_set(err, BASE_E_CORRUPT,
                              "the corrupt SSTable %s was skipped; run scrub and try again",
                              version->sstables[i]->path);
    lsmi_version_release(version);
    return rc;
}

int lsmi_run_request(struct lsmi_table_job *job, struct lsmi_request *request,
                     void (*withdraw)(struct lsm_table *table), const char *busy_text,
                     const struct lsm_wait *wait, struct base_err *err)
{
    struct lsm_table *table = job->table;
    if (table->store->options.read_only)
        return base_err_set(err, BASE_E_READONLY, "the store is open read-only");

    pthread_mutex_lock(&table->lock);
    /* Later SSTables need no rebuild, because their indexes are computed from their rows. */
    if (request->kind == LSM_TASK_INDEX_BUILD)
        request->end_id = lsmi_version_get_id_limit(table->version);
    const uint64_t failures = job->failures;
    const bool is_busy = job->request != NULL;
    if (!is_busy)
        job->request = request;
    pthread_mutex_unlock(&table->lock);
    if (is_busy)
        return base_err_set(err, BASE_E_BUSY, "%s", busy_text);

    lsmi_table_job_schedule(job);
    const int rc = await_request(job, request, failures, wait, err);

    pthread_mutex_lock(&table->lock);
    if (job->request == request)
        withdraw(table);
    BASE_ASSERT(job->request != request);
    pthread_mutex_unlock(&table->lock);
    return rc == BASE_OK ? check_nothing_skipped(table, err) : rc;
}

static void stop_rewrite(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->lock);
    struct lsmi_table_job *job = get_request_job(table);
    abandon_compactions(table, BIT(job->request->kind));
    job->request = NULL;
}

static const char rewrite_busy_text[] = "a garbage collection or upgrade of the table is already "
                                        "running; try again when it has finished";

int lsm_collect_garbage(struct lsm_table *table, enum model_overlapping granularity,
                        const struct lsm_wait *wait, struct base_err *err)
{
    BASE_ASSERT(granularity != MODEL_OVERLAPPING_NONE);
    struct lsmi_request request = {.kind = LSM_TASK_GARBAGE_COLLECTION, .shadowed = granularity};
    if (!table->store->options.read_only)
        BASE_TRY(lsm_flush(table->store, table, wait, err));
    return lsmi_run_request(get_request_job(table), &request, stop_rewrite, rewrite_busy_text, wait,
                            err);
}

int lsm_upgrade_sstables(struct lsm_table *table, bool all, const struct lsm_wait *wait,
                         struct base_err *err)
{
    struct lsmi_request request = {.kind = LSM_TASK_UPGRADE, .only_outdated = !all};
    return lsmi_run_request(get_request_job(table), &request, stop_rewrite, rewrite_busy_text, wait,
                            err);
}

/* Stopping. */

/* Returns the number of tasks that were stopped. */
static size_t stop_table_tasks(struct lsm_table *table, unsigned kinds)
{
    BASE_ASSERT_LOCKED(&table->lock);

    struct lsmi_maintenance *m = &table->maintenance;
    struct lsmi_table_job *job = get_request_job(table);

    for (unsigned kind = 0; kind < LSM_TASK_KIND_COUNT; kind++)
        m->stops[kind] += (kinds & MAJOR_KINDS & BIT(kind)) != 0;

    size_t count = abandon_compactions(table, kinds & AUTOMATIC_KINDS);
    if (count || (m->major_kinds & kinds & AUTOMATIC_KINDS))
        m->paused_until_ns = lsmi_now_ns(table->store) + PAUSE_AFTER_STOP_NS;

    if (job->request && !job->request->is_done && (kinds & BIT(job->request->kind))) {
        stop_rewrite(table);
        count++;
    }

    if (job->requested > job->done && (m->major_kinds & kinds & MAJOR_KINDS)) {
        m->major_kinds &= ~(kinds & MAJOR_KINDS);
        m->next_kinds &= m->major_kinds;
        if (!m->major_kinds) { /* no other request needs it */
            job->done = job->requested;
            abandon_compactions(table, kinds & MAJOR_KINDS);
        }
        count++;
    }

    if (kinds & BIT(LSM_TASK_INDEX_BUILD)) {
        count += table->index_job.job.request && !table->index_job.job.request->is_done;
        lsmi_index_stop_rebuild(table);
    }
    return count;
}

size_t lsm_stop_tasks(struct lsm_store *store, unsigned kinds)
{
    size_t count = 0;
    pthread_rwlock_rdlock(&store->switch_lock);
    BASE_HASH_FOREACH (struct lsm_table, table, &store->tables, in_store) {
        pthread_mutex_lock(&table->lock);
        count += stop_table_tasks(table, kinds & ~BIT(LSM_TASK_REQUIRED_COMPACTION));
        pthread_mutex_unlock(&table->lock);
    }
    pthread_rwlock_unlock(&store->switch_lock);
    return count;
}

/* Compaction that is behind. A writer to such a table adds a multiple of its bytes to the store's
 * deficit, and compactions subtract what they read. The multiple grows with the lag, so the writers
 * settle at the rate that compaction sustains, whatever limits it. */

enum {
    LAG_PER_BYTE = 8, /* each written byte needs one byte of compaction for this much excess lag */
    WRITE_CREDIT_MAX = 2 * LSMI_STEP_BYTES, /* lets writers continue between two steps */
    WRITE_DEFICIT_MAX = 64 * LSMI_STEP_BYTES,
};

void lsmi_set_compaction_lag(struct lsm_table *table, unsigned lag)
{
    const unsigned before = atomic_exchange(&table->maintenance.lag, lag);
    table->store->lagging_tables +=
        (lag > LSMI_LAG_RAISES_PRIORITY) - (before > LSMI_LAG_RAISES_PRIORITY);
}

void lsmi_slow_down_writer(struct lsm_store *store, unsigned lag, size_t bytes, uint64_t timeout_ns)
{
    const uint64_t end_ns =
        lsmi_now_ns(store) + (timeout_ns < LSMI_POLL_NS ? timeout_ns : LSMI_POLL_NS);
    while (store->write_deficit > 0 && lsmi_now_ns(store) < end_ns && !lsmi_is_stopping(store))
        base_executor_wait(store->options.executor, LSMI_WAIT_NS / 4);

    if (store->write_deficit < WRITE_DEFICIT_MAX)
        store->write_deficit += (int64_t)(bytes * (lag - LSMI_LAG_SLOWS_WRITERS) / LAG_PER_BYTE);
}

/* The limit on the rate of compactions and index builds, which all tables share. It is a token
 * bucket that may go into debt, because a job knows what a step has read only afterwards. The debt
 * is kept in bytes, so that a new rate applies to it at once. */

/* The credit that idle time can build up. It lets the time that a step takes count as waiting. */
#define CREDIT_MAX_S 0.1

/* Pays off the debt for the time that has passed. */
static void update_debt(struct lsm_store *store)
{
    BASE_ASSERT_LOCKED(&store->throttle.lock);

    struct lsmi_throttle *t = &store->throttle;
    const uint64_t now_ns = lsmi_now_ns(store);
    const double rate = (double)t->rate_bytes_s;
    t->debt_bytes = t->rate_bytes_s
                        ? fmax(t->debt_bytes - (double)(now_ns - t->updated_ns) / 1e9 * rate,
                               -CREDIT_MAX_S * rate)
                        : 0;
    t->updated_ns = now_ns;
}

uint64_t lsmi_throttle_charge(struct lsm_store *store, uint64_t bytes)
{
    struct lsmi_throttle *t = &store->throttle;
    double delay_s = 0;
    if (store->write_deficit > -WRITE_CREDIT_MAX)
        store->write_deficit -= (int64_t)bytes;

    pthread_mutex_lock(&t->lock);
    if (t->rate_bytes_s) {
        update_debt(store);
        t->debt_bytes += (double)bytes;
        delay_s = t->debt_bytes / (double)t->rate_bytes_s;
    }
    pthread_mutex_unlock(&t->lock);
    return delay_s > 0 ? (uint64_t)(fmin(delay_s, 1e9) * 1e9) : 0;
}

void lsm_set_compaction_rate(struct lsm_store *store, uint64_t bytes_s)
{
    pthread_mutex_lock(&store->throttle.lock);
    update_debt(store);
    store->throttle.rate_bytes_s = bytes_s;
    store->throttle.debt_bytes = fmax(store->throttle.debt_bytes, 0);
    pthread_mutex_unlock(&store->throttle.lock);
}

uint64_t lsm_get_compaction_rate(struct lsm_store *store)
{
    pthread_mutex_lock(&store->throttle.lock);
    const uint64_t bytes_s = store->throttle.rate_bytes_s;
    pthread_mutex_unlock(&store->throttle.lock);
    return bytes_s;
}
