/* Decides which work becomes due as time passes: dropping expired SSTables, tombstone compactions
 * and timed flushes (docs/design/storage.md#expiry). It reads only statistics. The compaction job
 * and the flush job do the work.
 *
 * An SSTable is "expired" if all its data expired or was deleted before the table's purge limit
 * (lsmi_get_gc_before). It is "blocked" if a memtable, or an SSTable that overlaps its token range
 * and is not expired, has a timestamp at or below its greatest one.
 *
 * Invariants:
 *  1. Only an SSTable that is expired, not blocked and outside all fences is dropped unread. A
 *     compaction of it alone would have written nothing.
 *  2. Tombstone compactions end. That of an SSTable that is not blocked purges at least one
 *     element. For a blocked one, only elements count that were not yet purgeable when a compaction
 *     wrote it (`purged_before_s`). */
#include "lsm/store_private.h"

#include "base/assert_locked.h"
#include "base/clock.h"
#include "lsm/memtable/memtable.h"
#include "lsm/sstable/format.h"

#define NEVER_S INT64_MAX
#define HOLD_POLL_S 10 /* the interval of surveys during lsm_hold_deletions */
/* The least age of a memtable that is flushed because it blocks an expired SSTable, and because all
 * its data has expired. They limit the rate of such flushes. */
#define BLOCKING_AGE_MIN_NS LSMI_SECOND_NS
#define EXPIRED_AGE_MIN_NS (60 * LSMI_SECOND_NS)

/* A table at one moment, and what has been found out about it. */
struct survey {
    struct lsm_table *table;
    const struct lsmi_version *version;
    const struct lsm_table_desc *desc;
    int64_t interval_s; /* tombstone_compaction_interval */
    int64_t now_s, gc_before_s;
    int64_t keep_from_s;     /* lsmi_get_kept_from_s */
    int64_t memtable_ts_min; /* of all memtables */
    struct lsmi_expiry_work work;
    bool is_blocked_by_memtable; /* nothing else keeps some expired SSTable */
    int64_t next_s;              /* when more work may become due, or NEVER_S */
};

static int64_t min_i64(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t max_i64(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static struct survey begin_survey(struct lsm_table *table, const struct lsmi_version *version,
                                  const struct lsm_table_desc *desc)
{
    struct survey s = {
        .table = table,
        .version = version,
        .desc = desc,
        .interval_s = min_i64(desc->compaction.tombstone_compaction_interval_s, MODEL_EXPIRES_MAX),
        .now_s = base_clock_wall_s(table->store->options.clock),
        .keep_from_s = lsmi_get_kept_from_s(table),
        .memtable_ts_min = INT64_MAX,
        .next_s = NEVER_S};
    s.gc_before_s = lsmi_get_gc_before(table, desc->gc_grace_s, s.now_s);
    if (s.keep_from_s < atomic_load(&table->keep_tombstones_from_s))
        s.next_s = s.now_s + HOLD_POLL_S;

    for (size_t i = 0; i < version->memtable_count; i++)
        s.memtable_ts_min = min_i64(s.memtable_ts_min, atomic_load(&version->memtables[i]->ts_min));
    return s;
}

/* Returns when an element with this local deletion or expiry time becomes purgeable. That is
 * NEVER_S until a repair has covered it; lsm_table_keep_deletions then starts a new survey. */
static int64_t get_purge_time(const struct survey *s, int64_t local_s)
{
    return local_s >= 0 && local_s <= MODEL_EXPIRES_MAX && local_s < s->keep_from_s
               ? local_s + s->desc->gc_grace_s + 1
               : NEVER_S;
}

/* Returns whether the time `due_s` has come, and otherwise records it for the timer. */
static bool has_come(struct survey *s, int64_t due_s)
{
    if (due_s > s->now_s)
        s->next_s = min_i64(s->next_s, due_s);
    return due_s <= s->now_s;
}

/* Overlaps. */

static bool is_temporary(const struct lsm_sstable_info *info)
{
    return info->expiry.is_known && info->expiry.permanent_count == 0;
}

bool lsmi_is_expired(const struct lsm_sstable *sst, int64_t gc_before_s)
{
    return is_temporary(&sst->info) && sst->info.local_s_max < gc_before_s &&
           lsmi_sstable_health(sst) == LSMI_INTACT;
}

/* Returns the least timestamp of the other SSTables that overlap the token range of `sst` and are
 * not expired, or INT64_MAX if there is none. */
static int64_t find_overlap_ts(const struct survey *s, const struct lsm_sstable *sst)
{
    int64_t ts_min = INT64_MAX;
    for (size_t run = 0; run < s->version->run_count; run++) {
        const struct lsmi_run_file *at = lsmi_version_seek(s->version, run, sst->info.token_min);
        for (; at < s->version->runs[run + 1] && at->token_min <= sst->info.token_max; at++)
            if (at->sst != sst && at->token_max >= sst->info.token_min &&
                !lsmi_is_expired(at->sst, s->gc_before_s))
                ts_min = min_i64(ts_min, lsmi_sstable_health(at->sst) == LSMI_INTACT
                                             ? at->sst->info.ts_min
                                             : INT64_MIN);
    }
    return ts_min;
}

/* Returns whether tombstones in the SSTable may be purged at all. In a fenced range they may shadow
 * lost rows, which other replicas will send. */
static bool may_purge(const struct survey *s, const struct lsm_sstable *sst)
{
    struct lsm_fence fence;
    pthread_mutex_lock(&s->table->lock);
    const bool is_fenced =
        s->table->is_fenced &&
        lsmi_fence_find(s->table, sst->info.token_min, sst->info.token_max, false, &fence);
    pthread_mutex_unlock(&s->table->lock);
    return !is_fenced && lsmi_sstable_health(sst) == LSMI_INTACT;
}

static bool can_drop(const struct survey *s, const struct lsm_sstable *sst)
{
    return lsmi_is_expired(sst, s->gc_before_s) && may_purge(s, sst) &&
           s->memtable_ts_min > sst->info.ts_max && find_overlap_ts(s, sst) > sst->info.ts_max;
}

bool lsmi_expiry_can_drop(struct lsm_table *table, const struct lsm_table_desc *desc,
                          struct lsm_sstable *const *sstables, size_t count)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    struct lsmi_version *version = lsmi_version_acquire(table);
    const struct survey s = begin_survey(table, version, desc);
    size_t i = 0;
    while (i < count && can_drop(&s, sstables[i]))
        i++;
    lsmi_version_release(version);
    return i == count;
}

/* Tombstone compaction. */

/* Chooses the SSTable for a tombstone compaction, unless one with older data is due too. Its rows
 * may be what keeps this one's tombstones from being purged. */
static void propose_rewrite(struct survey *s, struct lsm_sstable *sst)
{
    if (!sst->claims && (!s->work.rewrite || sst->info.ts_min < s->work.rewrite->info.ts_min))
        s->work.rewrite = sst;
}

/* Returns when the purgeable part of an SSTable will exceed tombstone_threshold, or NEVER_S. Only
 * the temporary elements from the time `from_s` on count, and only `share` (0 to 1) of them. */
static int64_t find_threshold_time(const struct survey *s, const struct lsm_expiry_stats *stats,
                                   int64_t from_s, double share)
{
    const double temporary = (double)stats->temporary_count;
    const double step =
        share * temporary / (temporary + (double)stats->permanent_count) / LSM_EXPIRY_QUANTILES;
    unsigned steps = 0;
    for (size_t i = 0; i < LSM_EXPIRY_QUANTILES; i++)
        if (stats->quantiles_s[i] >= from_s &&
            ++steps * step > s->desc->compaction.tombstone_threshold)
            return get_purge_time(s, stats->quantiles_s[i]);
    return NEVER_S;
}

/* Estimates the share of the SSTable's elements whose timestamps are below `ts`. */
static double estimate_share_below(const struct lsm_sstable_info *info, int64_t ts)
{
    if (ts > info->ts_max || ts <= info->ts_min)
        return ts > info->ts_max;
    return (double)((uint64_t)ts - (uint64_t)info->ts_min) /
           (double)((uint64_t)info->ts_max - (uint64_t)info->ts_min);
}

/* Surveys an SSTable that is not expired. */
static void survey_live_sstable(struct survey *s, struct lsm_sstable *sst)
{
    const struct lsm_sstable_info *info = &sst->info;
    const struct lsm_expiry_stats stats = info->expiry;
    if (!stats.temporary_count)
        return;

    const int64_t expiry_s = is_temporary(info) ? get_purge_time(s, info->local_s_max) : NEVER_S;
    (void)has_come(s, expiry_s); /* for a corrupt SSTable, that time may have passed */
    int64_t due_s = find_threshold_time(s, &stats, 0, 1);
    /* A time of writing that lies in the future comes from a clock that has been corrected. */
    if (stats.written_s <= s->now_s)
        due_s = max_i64(due_s, stats.written_s + s->interval_s);

    /* It does not pay to rewrite an SSTable that will soon be dropped as a whole. */
    if (expiry_s != NEVER_S &&
        expiry_s - max_i64(due_s, s->now_s) <= max_i64(s->interval_s, info->ttl_max / 8))
        return;

    if (!has_come(s, due_s) || !may_purge(s, sst))
        return;

    const int64_t overlap_ts = find_overlap_ts(s, sst);
    const double share = s->desc->compaction.unchecked_tombstone_compaction
                             ? 1
                             : estimate_share_below(info, overlap_ts);
    if (min_i64(overlap_ts, s->memtable_ts_min) > info->ts_max ||
        has_come(s, find_threshold_time(s, &stats, stats.purged_before_s, share)))
        propose_rewrite(s, sst);
}

/* Returns whether the table's flush is waiting for a retry. While a flush is running that has not
 * failed, asks for another survey in a second. */
static bool is_flush_stuck(struct survey *s)
{
    pthread_mutex_lock(&s->table->lock);
    const bool is_failing = s->table->flush.job.failing;
    pthread_mutex_unlock(&s->table->lock);
    if (!is_failing && s->version->memtable_count > 1)
        s->next_s = min_i64(s->next_s, s->now_s + 1);
    return is_failing;
}

/* Surveys an expired SSTable that cannot be dropped. A compaction checks overlaps per partition and
 * may be able to purge it. That waits for an eighth of the TTL, because the usual obstacle is the
 * next time window, which expires soon. A memtable in the way is flushed instead, unless the flush
 * fails: on a full disk, it may need the very space that this SSTable occupies. */
static void survey_blocked_sstable(struct survey *s, struct lsm_sstable *sst)
{
    const struct lsm_sstable_info *info = &sst->info;
    const int64_t expiry_s = get_purge_time(s, info->local_s_max);
    if (!may_purge(s, sst))
        return;
    if (find_overlap_ts(s, sst) > info->ts_max) {
        s->is_blocked_by_memtable = true;
        if (!is_flush_stuck(s))
            return;
    }
    if (info->local_s_max >= info->expiry.purged_before_s && expiry_s != NEVER_S &&
        has_come(s, expiry_s + min_i64(s->interval_s, info->ttl_max / 8)))
        propose_rewrite(s, sst);
}

static void survey_sstables(struct survey *s, struct lsm_sstable **expired)
{
    if (!s->table->store->replayed || !lsmi_may_compact_automatically(s->table))
        return;
    for (size_t i = 0; i < s->version->sstable_count; i++) {
        struct lsm_sstable *sst = s->version->sstables[i];
        if (sst->claims & LSMI_CLAIM_INPUT) /* another survey follows that compaction */
            continue;

        if (!lsmi_is_expired(sst, s->gc_before_s)) {
            survey_live_sstable(s, sst);
        } else if (!can_drop(s, sst)) {
            survey_blocked_sstable(s, sst);
        } else {
            if (expired)
                expired[s->work.expired_count] = sst;
            s->work.expired_count++;
        }
    }
}

/* Timed work. */

/* Returns the monotonic time at which the active memtable is due for a flush, or LSMI_NEVER_NS.
 * While another flush is running none is due; the end of that flush starts a new survey. */
static uint64_t find_flush_time(struct survey *s)
{
    const struct lsmi_memtable *mt = s->version->memtables[0];
    const uint64_t first_write_ns = atomic_load(&mt->first_write_ns);
    uint64_t age_ns =
        s->desc->flush_period_ms ? s->desc->flush_period_ms * UINT64_C(1000000) : LSMI_NEVER_NS;
    if (!first_write_ns || s->version->memtable_count > 1)
        return LSMI_NEVER_NS;
    if (s->is_blocked_by_memtable && age_ns > BLOCKING_AGE_MIN_NS)
        age_ns = BLOCKING_AGE_MIN_NS;
    if (age_ns > EXPIRED_AGE_MIN_NS && lsm_table_get_auto_compaction(s->table) &&
        has_come(s, get_purge_time(s, atomic_load(&mt->local_s_max))))
        age_ns = EXPIRED_AGE_MIN_NS;
    return age_ns == LSMI_NEVER_NS ? LSMI_NEVER_NS : first_write_ns + age_ns;
}

/* Arms the timer for s->next_s. The timer runs on the monotonic clock, which neither follows a step
 * of the wall clock nor advances while the machine is suspended, so the wait has a limit. A wall
 * clock that reads 0 awaits confirmation (docs/design/writes.md) and may step at any time. */
static void arm_timer(const struct survey *s)
{
    if (s->next_s == NEVER_S)
        return;
    const int64_t now_us = base_clock_wall(s->table->store->options.clock).us;
    const int64_t frequency_s = s->desc->compaction.expired_sstable_check_frequency_s;
    const int64_t limit_s =
        s->now_s > 0 && frequency_s > 0 ? min_i64(frequency_s, MODEL_EXPIRES_MAX) : 1;
    const int64_t delay_us = min_i64(s->next_s, s->now_s + limit_s) * 1000000 - now_us;
    lsmi_timer_arm(s->table,
                   lsmi_now_ns(s->table->store) +
                       (uint64_t)min_i64(max_i64(delay_us, 1000), limit_s * 1000000) * 1000);
}

struct lsmi_expiry_work lsmi_expiry_find_work(struct lsm_table *table,
                                              const struct lsmi_version *version,
                                              const struct lsm_table_desc *desc,
                                              struct lsm_sstable **expired)
{
    struct survey s = begin_survey(table, version, desc);
    survey_sstables(&s, expired);
    lsmi_timer_arm(table, find_flush_time(&s));
    arm_timer(&s);
    return s.work;
}

void lsmi_expiry_note_first_write(struct lsm_table *table)
{
    const uint64_t now_ns = lsmi_now_ns(table->store) + 1;
    uint64_t none = 0;
    if (!atomic_compare_exchange_strong(&table->memtable->first_write_ns, &none, now_ns))
        return;
    const uint64_t period_ms = table->desc->desc.flush_period_ms; /* stable under write_gate */
    if (period_ms)
        lsmi_timer_arm(table, now_ns + period_ms * 1000000);
    if (atomic_load(&table->memtable->local_s_max) != INT64_MAX)
        lsmi_timer_arm(table, now_ns + EXPIRED_AGE_MIN_NS);
}

/* Starts the flush or compaction for which the table has armed the timer. */
static void wake_table(struct lsm_table *table)
{
    struct lsmi_version *version = lsmi_version_acquire(table);
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    struct survey s = begin_survey(table, version, &desc->desc);
    survey_sstables(&s, NULL);
    const uint64_t flush_ns = find_flush_time(&s), now_ns = lsmi_now_ns(table->store);
    bool is_flush_due = flush_ns <= now_ns, switched = false;
    if (is_flush_due)
        (void)!lsmi_table_switch_memtable(table, false, &switched, NULL);
    if (!switched)
        lsmi_timer_arm(table, is_flush_due ? now_ns + LSMI_SECOND_NS : flush_ns);
    arm_timer(&s);
    lsmi_desc_release(desc);
    lsmi_version_release(version);
    if (!is_flush_due || switched) /* otherwise it would arm the timer for an immediate retry */
        lsmi_compact_schedule(table);
}

/* The store's timer: one delayed job that serves all tables. It is posted only while some table has
 * work ahead, and holds no worker thread while it waits.
 *
 * Invariants:
 *  1. Only a wakeup postpones a table's `wake_ns`; everyone else can only advance it. The table
 *     then recomputes what is due, so a needless wakeup is harmless and none is missed.
 *  2. The job is not counted in store->jobs, because lsm_quiesce must not wait for it. */

/* Posts the job for timer->due_ns, if there is a need. The executor must not have the job. */
static void post_job(struct lsm_store *store)
{
    BASE_ASSERT_LOCKED(&store->timer.lock);

    struct lsmi_timer *timer = &store->timer;
    const uint64_t now_ns = lsmi_now_ns(store);
    timer->is_posted = timer->due_ns != LSMI_NEVER_NS && !lsmi_is_stopping(store);
    timer->job.delay_ns = timer->due_ns > now_ns ? timer->due_ns - now_ns : 0;
    if (timer->is_posted)
        base_executor_post(store->options.executor, &timer->job);
}

/* Advances the next wakeup to `due_ns`. A job that cannot be withdrawn is running or about to, and
 * posts itself again. */
static void advance_wakeup(struct lsm_store *store, uint64_t due_ns)
{
    struct lsmi_timer *timer = &store->timer;
    pthread_mutex_lock(&timer->lock);
    if (due_ns < timer->due_ns) {
        timer->due_ns = due_ns;
        if (!timer->is_posted || base_executor_withdraw(store->options.executor, &timer->job))
            post_job(store);
    }
    pthread_mutex_unlock(&timer->lock);
}

void lsmi_timer_arm(struct lsm_table *table, uint64_t due_ns)
{
    struct lsm_store *store = table->store;
    uint64_t known_ns = atomic_load(&table->maintenance.wake_ns);
    if (!store->replayed || store->options.read_only)
        return;
    while (due_ns < known_ns)
        if (atomic_compare_exchange_weak(&table->maintenance.wake_ns, &known_ns, due_ns)) {
            advance_wakeup(store, due_ns);
            return;
        }
}

/* Wakes the tables that are due, and arms the timer for the others. */
static void wake_tables(struct lsm_store *store)
{
    const uint64_t now_ns = lsmi_now_ns(store);
    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    if (!tables.items)
        advance_wakeup(store, now_ns + LSMI_SECOND_NS);
    for (size_t i = 0; i < tables.count; i++) {
        const uint64_t due_ns = atomic_load(&tables.items[i]->maintenance.wake_ns);
        if (due_ns > now_ns) {
            advance_wakeup(store, due_ns);
        } else {
            atomic_store(&tables.items[i]->maintenance.wake_ns, LSMI_NEVER_NS);
            wake_table(tables.items[i]);
        }
    }
    lsmi_tables_release(tables);
}

static enum base_step fire(struct base_job *job)
{
    struct lsm_store *store = BASE_CONTAINER(job, struct lsm_store, timer.job);
    pthread_mutex_lock(&store->timer.lock);
    store->timer.due_ns = LSMI_NEVER_NS;
    pthread_mutex_unlock(&store->timer.lock);
    if (!lsmi_is_stopping(store))
        wake_tables(store);
    pthread_mutex_lock(&store->timer.lock);
    post_job(store);
    pthread_mutex_unlock(&store->timer.lock);
    return BASE_STEP_DONE;
}

static void note_cancellation(struct base_job *job)
{
    struct lsmi_timer *timer = BASE_CONTAINER(job, struct lsmi_timer, job);
    pthread_mutex_lock(&timer->lock);
    timer->is_posted = false;
    pthread_mutex_unlock(&timer->lock);
}

void lsmi_timer_init(struct lsm_store *store)
{
    store->timer.job = (struct base_job){.step = fire,
                                         .cancelled = note_cancellation,
                                         .name = "timer",
                                         .lane = BASE_LANE_FLUSH,
                                         .is_timer = true};
    store->timer.due_ns = LSMI_NEVER_NS;
    pthread_mutex_init(&store->timer.lock, NULL);
}

void lsmi_timer_stop(struct lsm_store *store)
{
    struct lsmi_timer *timer = &store->timer;
    for (;;) {
        pthread_mutex_lock(&timer->lock);
        if (timer->is_posted && base_executor_withdraw(store->options.executor, &timer->job))
            timer->is_posted = false;
        const bool is_posted = timer->is_posted;
        pthread_mutex_unlock(&timer->lock);
        if (!is_posted)
            return;
        base_executor_wait(store->options.executor, LSMI_WAIT_NS);
    }
}
