/* Write path: back-pressure, commit log, memtables, durability (lsm/lsm.h).
 *
 * A group is a sequence of mutations that share one commit log record. It is validated as a whole,
 * appended to the log and applied, all under the write gate (store->write_gate, a shared lock that
 * excludes memtable switches). In batch mode it is synced before it is applied, so a reader never
 * sees a write that a power loss could undo. In periodic mode it is visible at once, and
 * LSM_DURABLE_SYNCED syncs it after the gate is released. */
#include "base/assert_locked.h"
#include "base/log.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/core/record.h"
#include "lsm/dead_ranges/cache.h"
#include "lsm/memtable/memtable.h"
#include "lsm/prepared.h"
#include "lsm/store_private.h"
#include "model/row/mutation.h"
#include "model/row/overwrite/overwrite.h"
#include "model/row/read.h"

/* Records that the table's active memtable depends on the commit log record at `position`, so that
 * the log keeps the record until the memtable is flushed. Position 0 instead marks the memtable as
 * holding unlogged writes. */
static void retain_log_position(struct lsm_table *table, uint64_t position)
{
    struct lsmi_memtable *mt = table->memtable;
    if (position == 0) {
        atomic_store_explicit(&mt->unlogged, true, memory_order_relaxed);
    } else {
        uint64_t from = atomic_load_explicit(&mt->log_from, memory_order_relaxed);
        while (position < from && !atomic_compare_exchange_weak(&mt->log_from, &from, position))
            ;
    }
}

/* The measurement of a write to the memtable, for tablehistograms. */
struct write_timing {
    uint64_t began_ns;
    unsigned weight; /* 0 if the write is not measured */
};

/* `number` is the count of the table's earlier writes. */
static inline struct write_timing begin_timing(struct lsm_table *table, uint64_t number)
{
    const unsigned weight = lsmi_timing_weight(number);
    return (struct write_timing){BASE_UNLIKELY(weight) ? lsmi_now_ns(table->store) : 0, weight};
}

/* Records the mean latency of the `count` mutations that were applied since begin_timing(). */
static inline void end_timing(struct lsm_table *table, struct write_timing timing, size_t count)
{
    if (BASE_LIKELY(!timing.weight) || !count)
        return;

    const uint64_t now_ns = lsmi_now_ns(table->store);
    lsmi_timings_add_write(&table->timings, now_ns, (now_ns - timing.began_ns) / count,
                           (uint64_t)timing.weight * count);
}

/* Begins a batch in the table's memtable whose sequence numbers follow all read snapshots. */
static inline struct lsmi_mt_batch begin_batch(struct lsm_table *table, struct base_slice pkey)
{
    lsmi_change_note_table(table);

    struct lsmi_mt_batch batch = lsmi_mt_batch_begin(table->memtable, pkey);
    if (batch.seq < table->store->floor)
        batch.seq = table->store->floor;
    return batch;
}

/* Adds a mutation to a batch in the table's memtable, and updates the table's dead ranges. */
static int add_to_batch(struct lsm_table *table, struct lsmi_mt_batch *batch,
                        const struct model_mutation *m, struct base_err *err)
{
    lsmi_sampler_note(&table->store->sampler, LSM_ACCESS_WRITE, &table->id, m->pkey);
    BASE_TRY(lsmi_mt_batch_add(batch, m, err));
    if (BASE_UNLIKELY(batch->shard->large_row_tokens))
        table->store->has_large_rows = true;
    lsmi_dead_cache_note_write(table->store->dead_ranges, m);
    return BASE_OK;
}

/* Starts the clock for the timed flushes of the active memtable, if this was its first write. */
static inline void note_write(struct lsm_table *table)
{
    if (BASE_UNLIKELY(
            !atomic_load_explicit(&table->memtable->first_write_ns, memory_order_relaxed)))
        lsmi_expiry_note_first_write(table);
}

int lsmi_apply(struct lsm_table *table, const struct model_mutation *m, uint64_t position,
               struct base_err *err)
{
    retain_log_position(table, position);
    const struct write_timing timing =
        begin_timing(table, atomic_fetch_add_explicit(&table->writes, 1, memory_order_relaxed));
    struct lsmi_mt_batch batch = begin_batch(table, m->pkey);
    const int rc = add_to_batch(table, &batch, m, err);
    lsmi_mt_batch_publish(&batch);
    end_timing(table, timing, 1);
    if (BASE_LIKELY(rc == BASE_OK))
        note_write(table);
    return rc;
}

/* Background syncs. */

/* Syncs the commit log when the period has elapsed, and repeats while the log has unsynced
 * records. */
static enum base_step sync_step(struct base_job *job)
{
    struct lsm_store *store = BASE_CONTAINER(job, struct lsm_store, sync_job.base);
    uint64_t now = lsmi_now_ns(store);
    if (now < store->sync_due_ns && !atomic_load(&store->closing)) {
        job->delay_ns =
            store->sync_due_ns - now < LSMI_POLL_NS ? store->sync_due_ns - now : LSMI_POLL_NS;
        return BASE_STEP_WAIT;
    }

    struct base_err err = {0};
    if (lsmi_log_sync(store->log, UINT64_MAX, &err) != BASE_OK)
        base_logf(store->options.log, BASE_LOG_ERROR,
                  "commit log: sync failed, writes are stopped: %s", err.text);

    atomic_store(&store->sync_job.is_posted, false);
    if (!atomic_load(&store->closing) && lsmi_log_is_dirty(store->log) &&
        !atomic_exchange(&store->sync_job.is_posted, true)) {
        const uint64_t period = store->options.sync_period_ns;
        store->sync_due_ns = lsmi_now_ns(store) + period;
        job->delay_ns = period < LSMI_POLL_NS ? period : LSMI_POLL_NS;
        return BASE_STEP_WAIT;
    }
    lsmi_job_done(store);
    return BASE_STEP_DONE;
}

/* Preallocates the next commit log segment. */
static enum base_step spare_step(struct base_job *job)
{
    struct lsm_store *store = BASE_CONTAINER(job, struct lsm_store, spare_job.base);
    if (!atomic_load(&store->closing))
        lsmi_log_prepare_spare(store->log);
    lsmi_store_job_end(job);
    return BASE_STEP_DONE;
}

void lsmi_sync_job_init(struct lsm_store *store)
{
    lsmi_store_job_init(&store->sync_job, store, "commit log sync", BASE_LANE_SYNC, sync_step);
    lsmi_store_job_init(&store->spare_job, store, "commit log segment", BASE_LANE_FLUSH,
                        spare_step);
}

/* Posts the periodic sync job, unless it is already posted. */
static void schedule_sync(struct lsm_store *store)
{
    if (atomic_load_explicit(&store->sync_job.is_posted, memory_order_relaxed) ||
        atomic_load(&store->closing) || atomic_exchange(&store->sync_job.is_posted, true))
        return;
    uint64_t period = store->options.sync_period_ns;
    store->sync_due_ns = lsmi_now_ns(store) + period;
    store->sync_job.base.delay_ns = period < LSMI_POLL_NS ? period : LSMI_POLL_NS;
    lsmi_job_post(store, &store->sync_job.base);
}

/* Writing a mutation group. */

/* Returns the error for a write that timed out on full memtables: NOSPACE if a flush is failing
 * because the disk is full, otherwise OVERLOADED. */
static int fail_memtables_full(struct lsm_store *store, uint64_t used, struct base_err *err)
{
    struct base_err cause = {0};
    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    for (size_t i = 0; i < tables.count; i++) {
        pthread_mutex_lock(&tables.items[i]->lock);
        if (tables.items[i]->flush.job.failing)
            cause = tables.items[i]->flush.job.err;
        pthread_mutex_unlock(&tables.items[i]->lock);
    }
    lsmi_tables_release(tables);
    if (cause.code == BASE_OK)
        return base_err_set(
            err, BASE_E_OVERLOADED,
            "memtables hold %llu of %llu bytes and flushing cannot keep up; try again later",
            (unsigned long long)used, (unsigned long long)store->options.memtable_size_max);
    return base_err_set(err, cause.code == BASE_E_NOSPACE ? BASE_E_NOSPACE : BASE_E_OVERLOADED,
                        "memtables are full and cannot be flushed: %s", cause.text);
}

static uint64_t sum_memtable_bytes(struct lsm_table *table)
{
    uint64_t bytes = 0;
    pthread_mutex_lock(&table->lock);
    for (size_t i = 0; i < table->version->memtable_count; i++)
        bytes += lsmi_memtable_size(table->version->memtables[i]);
    pthread_mutex_unlock(&table->lock);
    return bytes;
}

/* Returns whether the memtables are full, and the table holds more than a quarter of their
 * limit. */
static bool fills_memtables(struct lsm_table *table)
{
    const uint64_t limit = table->store->options.memtable_size_max;
    return table->store->memtable_bytes >= limit && sum_memtable_bytes(table) > limit / 4;
}

/* Returns whether the memtables of this table and of all smaller ones together exceed the
 * reserve. */
static bool exceeds_reserve(struct lsm_table *table)
{
    BASE_ASSERT_READ_LOCKED(&table->store->switch_lock);

    const uint64_t own = sum_memtable_bytes(table);
    uint64_t total = 0;
    BASE_HASH_FOREACH (struct lsm_table, other, &table->store->tables, in_store) {
        const uint64_t bytes = sum_memtable_bytes(other);
        total += bytes <= own ? bytes : 0;
    }
    return total > lsmi_get_memtable_reserve(table->store);
}

static bool is_throttled(struct lsm_table *table)
{
    return table->maintenance.lag > LSMI_LAG_SLOWS_WRITERS || fills_memtables(table) ||
           (table->capture.is_on && lsmi_changes_needs_drain(&table->store->changes));
}

/* Returns whether `test` holds for the table of any mutation of the group. */
static bool has_table(struct lsm_store *store, struct base_slice group,
                      bool (*test)(struct lsm_table *table))
{
    struct base_reader in = base_reader(group);
    struct lsm_table *table = NULL;
    bool found = false;
    pthread_rwlock_rdlock(&store->switch_lock);
    for (struct model_mutation m;
         !found && base_reader_left(&in) && model_mutation_decode(&in, &m);)
        if (!table || !base_uuid_equal(table->id, m.table_id))
            found = (table = lsmi_table_lookup(store, m.table_id)) && test(table);
    pthread_rwlock_unlock(&store->switch_lock);
    return found;
}

bool lsm_write_is_throttled(struct lsm_store *store, struct base_slice group)
{
    return (store->lagging_tables > 0 || lsmi_changes_needs_drain(&store->changes) ||
            store->memtable_bytes >= store->options.memtable_size_max) &&
           has_table(store, group, is_throttled);
}

/* Returns whether memtables of `used` bytes have room for the group. Several busy tables, or one
 * large write, can use up the reserve. A small write to the smallest tables passes even then. */
static bool has_room(struct lsm_store *store, struct base_slice group, uint64_t used)
{
    const uint64_t limit = store->options.memtable_size_max;
    const uint64_t reserve = lsmi_get_memtable_reserve(store);
    if (used < limit + reserve)
        return !has_table(store, group, fills_memtables);
    return used < 2 * limit && group.len < reserve / 16 &&
           !has_table(store, group, exceeds_reserve);
}

/* Starts flushes and waits up to timeout_ns until the memtables have room for the group. */
static int wait_for_space(struct lsm_store *store, struct base_slice group, uint64_t timeout_ns,
                          struct base_err *err)
{
    uint64_t start = lsmi_now_ns(store);
    for (;;) {
        lsmi_flush_for_space(store);
        uint64_t used = atomic_load_explicit(&store->memtable_bytes, memory_order_relaxed);
        if (has_room(store, group, used))
            return BASE_OK;
        BASE_TRY(lsmi_log_check_usable(store->log, err));
        uint64_t waited = lsmi_now_ns(store) - start;
        if (waited >= timeout_ns || lsmi_is_stopping(store))
            return fail_memtables_full(store, used, err);
        uint64_t left = timeout_ns - waited;
        base_executor_wait(store->options.executor, left < LSMI_WAIT_NS ? left : LSMI_WAIT_NS);
    }
}

/* A reader must see all of a group's mutations of one partition or none, but they may lie anywhere
 * in the group (an SQL transaction has one mutation per row). The mutations are therefore sorted
 * into buckets by the top bits of their token, and each table's share of a bucket is published as
 * one memtable batch. A bucket lies within one shard, and usually holds few partitions. */
enum { INLINE_ENTRIES = 32, BUCKET_BITS_MIN = 3, BUCKET_BITS_MAX = 16 };
_Static_assert(1 << BUCKET_BITS_MIN >= LSMI_SHARDS_MAX, "a bucket must not span two shards");

struct group_index {
    struct lsmi_group_entry *entries; /* one per mutation, in the group's order */
    struct lsmi_group_entry **sorted; /* the same by bucket; set by sort_index() */
    size_t *bucket_sizes;
    unsigned bucket_bits;
    size_t truncated_count;      /* mutations that are stamped before their table's truncation */
    unsigned lag;                /* the greatest compaction lag of their tables */
    bool has_cdc_table;          /* a mutation's table captures changes */
    bool has_undecided;          /* such a mutation has no epoch stamp */
    struct model_mutation first; /* saves decoding a group of one mutation twice */
    struct lsmi_group_entry inline_entries[INLINE_ENTRIES];
    struct lsmi_group_entry *inline_sorted[INLINE_ENTRIES];
    size_t inline_bucket_sizes[INLINE_ENTRIES];
};

static void free_index(struct group_index *index)
{
    if (index->entries == index->inline_entries)
        return;
    free(index->entries);
    free(index->sorted);
    free(index->bucket_sizes);
}

/* Prepares an empty index for `count` mutations. Returns false if memory runs out. */
static bool init_index(struct group_index *index, size_t count)
{
    unsigned bits = BUCKET_BITS_MIN;
    while (bits < BUCKET_BITS_MAX && (size_t)1 << bits < count)
        bits++;

    index->bucket_bits = bits;
    index->truncated_count = index->lag = 0;
    index->has_cdc_table = index->has_undecided = false;

    if (count <= INLINE_ENTRIES) {
        index->entries = index->inline_entries;
        index->sorted = index->inline_sorted;
        index->bucket_sizes = memset(index->inline_bucket_sizes, 0, sizeof(size_t) << bits);
        return true;
    }

    index->entries = malloc(count * sizeof *index->entries);
    index->sorted = malloc(count * sizeof(struct lsmi_group_entry *));
    index->bucket_sizes = calloc((size_t)1 << bits, sizeof *index->bucket_sizes);
    if (index->entries && index->sorted && index->bucket_sizes)
        return true;
    free_index(index);
    return false;
}

/* Fills index->sorted by a counting sort, which keeps the order within each bucket. The bucket
 * sizes are overwritten. */
static void sort_index(struct group_index *index, size_t count)
{
    size_t *positions = index->bucket_sizes;
    for (size_t bucket = 0, position = 0; bucket < (size_t)1 << index->bucket_bits; bucket++) {
        const size_t size = positions[bucket];
        positions[bucket] = position;
        position += size;
    }
    for (struct lsmi_group_entry *e = index->entries; e < index->entries + count; e++)
        index->sorted[positions[e->bucket]++] = e;
}

/* Checks that every mutation decodes, that its table is open and was not truncated after `epoch`,
 * and that there are `count` of them. Fills the index. */
static int validate_group(struct lsm_store *store, uint64_t epoch, struct base_slice group,
                          size_t count, struct group_index *index, struct base_err *err)
{
    BASE_ASSERT_READ_LOCKED(&store->write_gate);

    struct base_reader in = base_reader(group);
    size_t n = 0;
    struct lsm_table *table = NULL;
    for (; base_reader_left(&in); n++) {
        const uint8_t *start = in.next;
        struct model_mutation m;
        if (!model_mutation_decode(&in, &m) || m.pkey.len <= 8)
            return base_err_set(err, BASE_E_CORRUPT, "write: mutation %zu is malformed", n);

        if (!table || !base_uuid_equal(table->id, m.table_id))
            table = lsmi_table_lookup(store, m.table_id);
        if (!table) {
            return base_err_set(
                err, BASE_E_NOTFOUND,
                "write: the table with id %s was dropped or replaced; roll back, and "
                "repeat the writes if a table of its name exists",
                base_uuid_text(m.table_id).text);
        }

        const uint64_t truncated =
            atomic_load_explicit(&table->truncated_epoch, memory_order_relaxed);
        if (BASE_UNLIKELY(epoch < truncated ||
                          atomic_load_explicit(&table->write_error, memory_order_relaxed)))
            return lsm_table_check_epoch(table, epoch, err);
        BASE_TRY(lsmi_table_check_suspended(table, err));

        const unsigned lag = atomic_load_explicit(&table->maintenance.lag, memory_order_relaxed);
        index->lag = lag > index->lag ? lag : index->lag;
        index->truncated_count += model_mutation_is_truncated(&m, truncated);
        if (BASE_UNLIKELY(table->capture.log != NULL)) {
            index->has_cdc_table = true;
            index->has_undecided |= m.epoch == 0;
        }

        if (n == 0)
            index->first = m;
        if (n < count) {
            const uint32_t bucket =
                (uint32_t)base_get_be16(m.pkey.data) >> (16 - index->bucket_bits);
            index->entries[n] = (struct lsmi_group_entry){start, table, bucket};
            index->bucket_sizes[bucket]++;
        }
    }

    if (n == 0 || n != count)
        return base_err_set(err, BASE_E_INVALID, "write: found %zu mutations, expected %zu", n,
                            count);
    return BASE_OK;
}

/* Starts loading the entries and mutations that are applied some time after *at. They are scattered
 * over the group, which may be larger than the processor's cache. */
static inline void prefetch_ahead(struct lsmi_group_entry **at, struct lsmi_group_entry **end)
{
    enum { DISTANCE = 4, CACHE_LINE = 64 };
    if (end - at <= 2 * DISTANCE)
        return;
    __builtin_prefetch(at[2 * DISTANCE]);
    __builtin_prefetch(at[DISTANCE]->start);
    __builtin_prefetch((const void *)((uintptr_t)at[DISTANCE]->start + CACHE_LINE));
}

/* Applies the first of the sorted entries [at, end) and the later ones of its table in its bucket
 * as one memtable batch, and adds their number to *applied. */
static int apply_bucket(struct base_slice group, struct lsmi_group_entry **at,
                        struct lsmi_group_entry **end, uint64_t position, size_t *applied,
                        struct base_err *err)
{
    const struct lsmi_group_entry *first = *at;
    struct lsm_table *table = first->table;
    struct lsmi_mt_batch batch = {0};
    size_t count = 0;
    int rc = BASE_OK;

    retain_log_position(table, position);
    const struct write_timing timing =
        begin_timing(table, atomic_load_explicit(&table->writes, memory_order_relaxed));

    for (; at < end && (*at)->bucket == first->bucket && rc == BASE_OK; at++) {
        struct lsmi_group_entry *entry = *at;
        if (entry->table != table)
            continue;

        prefetch_ahead(at, end);
        struct base_reader in =
            base_reader(base_slice(entry->start, (size_t)(group.data + group.len - entry->start)));
        struct model_mutation m;
        model_mutation_decode_valid(&in, &m); /* validated by validate_group */

        if (entry == first)
            batch = begin_batch(table, m.pkey);
        rc = add_to_batch(table, &batch, &m, err);
        count += rc == BASE_OK;
        entry->table = NULL;
    }

    lsmi_mt_batch_publish(&batch);
    end_timing(table, timing, count);
    if (BASE_LIKELY(count))
        note_write(table);
    atomic_fetch_add_explicit(&table->writes, count, memory_order_relaxed);
    *applied += count;
    return rc;
}

/* Applies a group of several mutations. *applied counts those that succeeded. The buckets are taken
 * in token order, so that consecutive searches share their path in the memtable, and a flush finds
 * the rows of consecutive partitions next to each other. */
static int apply_group(struct base_slice group, size_t count, struct group_index *index,
                       uint64_t position, size_t *applied, struct base_err *err)
{
    sort_index(index, count);
    for (struct lsmi_group_entry **at = index->sorted, **end = at + count; at < end; at++)
        if ((*at)->table)
            BASE_TRY(apply_bucket(group, at, end, position, applied, err));
    return BASE_OK;
}

/* Applies each mutation of a checked group again. Those that were already applied have no
 * effect. */
static int reapply_group(struct lsm_store *store, struct base_slice group, uint64_t position,
                         struct base_err *err)
{
    struct base_reader in = base_reader(group);
    struct model_mutation m;
    while (base_reader_left(&in) && model_mutation_decode(&in, &m)) {
        struct lsm_table *table = lsmi_table_lookup(store, m.table_id); /* NULL: dropped since */
        if (table)
            BASE_TRY(lsmi_apply(table, &m, position, err));
    }
    return BASE_OK;
}

int lsmi_apply_deferred_groups(struct lsm_store *store, struct base_err *err)
{
    BASE_ASSERT(base_rwlock_is_locked(&store->write_gate) ||
                base_rwlock_is_locked(&store->switch_lock));

    int rc = BASE_OK;
    if (BASE_LIKELY(!atomic_load(&store->has_unapplied)))
        return rc;

    lsmi_change_begin(store, 0);
    pthread_mutex_lock(&store->unapplied_lock);
    struct base_buf *all = &store->unapplied;
    while (rc == BASE_OK && all->len) {
        const size_t len = (size_t)base_get_le64(all->data + 8);
        atomic_fetch_add(&store->sequence, len);
        rc = reapply_group(store, base_slice(all->data + 16, len), base_get_le64(all->data), err);
        if (rc == BASE_OK) {
            all->len -= 16 + len;
            memmove(all->data, all->data + 16 + len, all->len);
        }
    }
    atomic_store(&store->has_unapplied, rc != BASE_OK);
    pthread_mutex_unlock(&store->unapplied_lock);
    lsmi_change_end(store);
    return rc;
}

/* If a memtable runs out of memory halfway through a logged group, the group is "deferred":
 * defer_group() copies it to store->unapplied, and it is completed before the next read or write.
 * The space for the copy must exist beforehand. Groups up to this size share
 * LSMI_UNAPPLIED_RESERVE, which suffices for 64 concurrent writers. Larger ones reserve their
 * own. */
enum { SMALL_GROUP_SIZE = 16 << 10 };

/* Makes sure that defer_group will not have to allocate for a large group. Returns false if memory
 * runs out. Otherwise the caller must call release_deferral_space when the write ends. */
static bool reserve_deferral_space(struct lsm_store *store, size_t group_len)
{
    if (BASE_LIKELY(group_len <= SMALL_GROUP_SIZE))
        return true;
    pthread_mutex_lock(&store->unapplied_lock);
    const size_t reserved_bytes = store->unapplied_reserved + 16 + group_len;
    const bool ok =
        base_buf_reserve(&store->unapplied, LSMI_UNAPPLIED_RESERVE + reserved_bytes) == BASE_OK;
    if (ok)
        store->unapplied_reserved = reserved_bytes;
    pthread_mutex_unlock(&store->unapplied_lock);
    return ok;
}

/* Undoes reserve_deferral_space(), and shrinks the buffer to its initial size if nothing needs it
 * any more. */
static void release_deferral_space(struct lsm_store *store, size_t group_len)
{
    struct base_buf *all = &store->unapplied, smaller;
    if (BASE_LIKELY(group_len <= SMALL_GROUP_SIZE))
        return;
    pthread_mutex_lock(&store->unapplied_lock);
    BASE_ASSERT(store->unapplied_reserved >= 16 + group_len);
    store->unapplied_reserved -= 16 + group_len;
    base_buf_init(&smaller, all->len_max);
    if (!store->unapplied_reserved && !all->len && all->cap > 2 * LSMI_UNAPPLIED_RESERVE &&
        base_buf_reserve(&smaller, LSMI_UNAPPLIED_RESERVE) == BASE_OK) {
        base_buf_fini(all);
        *all = smaller;
    }
    pthread_mutex_unlock(&store->unapplied_lock);
}

/* Keeps a copy of the group for lsmi_apply_deferred_groups. Returns false if memory runs out. */
static bool defer_group(struct lsm_store *store, struct base_slice group, uint64_t position)
{
    struct base_buf *all = &store->unapplied;
    pthread_mutex_lock(&store->unapplied_lock);
    const bool kept = base_buf_reserve(all, 16 + group.len) == BASE_OK &&
                      base_buf_put_le64(all, position) == BASE_OK &&
                      base_buf_put_le64(all, group.len) == BASE_OK &&
                      base_buf_put_slice(all, group) == BASE_OK;
    if (kept)
        atomic_store(&store->has_unapplied, true);
    pthread_mutex_unlock(&store->unapplied_lock);
    struct base_reader in = base_reader(group);
    struct model_mutation m;
    while (kept && base_reader_left(&in) && model_mutation_decode(&in, &m))
        retain_log_position(lsmi_table_lookup(store, m.table_id),
                            position); /* retains the log record */
    return kept;
}

/* Handles a group whose application to the memtables failed with `rc` after `applied` of its
 * mutations, and returns the write's result. A group must take effect entirely or not at all:
 *  1. If nothing was applied, its log record is cancelled so that a replay skips it, and the write
 *     fails. A captured group cannot be cancelled.
 *  2. Otherwise, or if the cancellation fails, a group that ran out of memory is deferred and the
 *     write succeeds. Every read first completes the deferred groups.
 *  3. If that is impossible too, the store stops writing. The replay after a restart applies the
 *     whole group. */
static int recover_group(struct lsm_store *store, struct base_slice group, uint64_t position,
                         size_t applied, bool is_captured, int rc, struct base_err *err)
{
    if (applied == 0 && position == 0)
        return rc;

    if (applied == 0 && !is_captured && lsmi_log_cancel(store->log, position, NULL) == BASE_OK) {
        /* In batch mode the record is durable already, so its cancellation must be too. */
        const int synced = store->options.sync == LSM_SYNC_BATCH
                               ? lsmi_log_sync(store->log, UINT64_MAX, err)
                               : BASE_OK;
        return synced == BASE_OK ? rc : synced;
    }

    if (rc == BASE_E_NOMEM && lsmi_log_check_usable(store->log, NULL) == BASE_OK &&
        defer_group(store, group, position))
        return BASE_OK;

    struct base_err cause = {0};
    base_err_set(&cause, BASE_E_STOPPED,
                 "a write group in the commit log was only partially applied (%s)",
                 base_err_text(err));
    lsmi_log_stop(store->log, &cause);
    base_logf(store->options.log, BASE_LOG_ERROR, "%s", cause.text);
    return rc;
}

enum write_flag {
    WRITE_IS_COPY = 1,     /* it is not captured */
    WRITE_IS_OWED = 2,     /* it may exceed the limit on the change logs */
    WRITE_HAS_DRAINED = 4, /* its writer has just drained the buffers of changes */
    WRITE_IS_TRIAL = 8,    /* it is only checked */
};

/* The state of a group while it is validated, logged and applied. */
struct write {
    struct lsmi_write_group group;
    struct group_index *index;
    enum lsm_durability durability;
    bool is_postponed; /* the last attempt found the group valid, but did not try to commit it */
    bool is_captured;
    unsigned generation; /* of the change buffers, if the group is captured */
    uint64_t position;   /* of its commit log record, or 0 if it has none */
};

/* Checks that the store accepts writes, and waits up to timeout_ns if the memtables are full. */
static inline int admit_write(struct lsm_store *store, struct base_slice group, uint64_t timeout_ns,
                              struct base_err *err)
{
    if (BASE_UNLIKELY(!store->replayed))
        return base_err_set(err, BASE_E_INVALID,
                            "cannot write before the commit log has been replayed");
    if (BASE_UNLIKELY(store->options.read_only))
        return base_err_set(err, BASE_E_READONLY, "cannot write: the store is open read-only");

    const uint64_t used = atomic_load_explicit(&store->memtable_bytes, memory_order_relaxed);
    if (BASE_LIKELY(used < store->options.memtable_size_max))
        return BASE_OK;

    const int rc = wait_for_space(store, group, timeout_ns, err);
    if (rc == BASE_E_NOSPACE)
        lsmi_space_note_rejected_write(store, err);
    return rc;
}

/* Appends the group to the commit log, if it is durable, captured or shipped. */
static inline int log_group(struct lsm_store *store, struct write *w, struct base_err *err)
{
    if (w->is_captured)
        return lsmi_changes_begin_write(store, &w->group, &w->position, &w->generation, err);
    if (w->durability == LSM_DURABLE_MEMORY && !lsmi_log_is_shipping(store->log))
        return lsmi_log_check_usable(store->log, err);

    const uint32_t count =
        (uint32_t)w->group.count | (w->index->has_cdc_table ? LSM_GROUP_IS_COPY : 0);
    return lsmi_log_append(store->log, w->group.bytes, count, &w->position, err);
}

/* Makes a logged group visible to readers. In batch mode, syncs its record first. */
static inline int publish_group(struct lsm_store *store, const struct write *w,
                                struct base_err *err)
{
    const struct lsmi_write_group *group = &w->group;
    if (w->position && store->options.sync == LSM_SYNC_BATCH) {
        /* Tie the record to the memtables before the sync. If the sync fails, nothing is applied,
         * but the group may reappear after a restart, so the log must still keep its record. */
        for (size_t i = 0; i < group->count; i++)
            retain_log_position(group->entries[i].table, w->position);
        BASE_TRY(lsmi_log_sync(store->log, w->position + 1, err));
    }

    size_t applied = 0;
    lsmi_change_begin(store, group->count);
    int rc = group->count == 1
                 ? lsmi_apply(group->entries[0].table, &w->index->first, w->position, err)
                 : apply_group(group->bytes, group->count, w->index, w->position, &applied, err);

    /* A partly applied group must be deferred before a snapshot can be taken. The recovery of any
     * other may sync the log, for which no snapshot must wait. */
    const bool is_partial = rc != BASE_OK && applied > 0;
    if (BASE_LIKELY(!is_partial))
        lsmi_change_end(store);
    if (BASE_UNLIKELY(rc != BASE_OK))
        rc = recover_group(store, group->bytes, w->position, applied, w->is_captured, rc, err);
    if (BASE_UNLIKELY(is_partial))
        lsmi_change_end(store);
    return rc;
}

/* Logs and applies the group, after any deferred ones. */
static inline int commit_group(struct lsm_store *store, struct write *w, struct base_err *err)
{
    BASE_ASSERT_READ_LOCKED(&store->write_gate);

    BASE_TRY(lsmi_apply_deferred_groups(store, err));
    if (!reserve_deferral_space(store, w->group.bytes.len))
        return base_err_no_memory(err, "write");

    int rc = log_group(store, w, err);
    if (rc == BASE_OK) {
        rc = publish_group(store, w, err);
        if (w->is_captured)
            lsmi_changes_end_write(store, w->generation);
    }

    release_deferral_space(store, w->group.bytes.len);
    return rc;
}

/* Replaces the contents of `out` by the mutations of a validated group that no TRUNCATE has
 * removed. The group may itself be in `out`. */
static int copy_untruncated(struct lsm_store *store, const struct write *w, struct base_buf *out)
{
    BASE_ASSERT_READ_LOCKED(&store->write_gate);

    struct base_buf rest = {.len_max = SIZE_MAX};
    struct base_reader in = base_reader(w->group.bytes);
    for (const struct lsmi_group_entry *e = w->group.entries; base_reader_left(&in); e++) {
        struct model_mutation m;
        model_mutation_decode_valid(&in, &m); /* validated by validate_group */
        if (!model_mutation_is_truncated(&m, atomic_load(&e->table->truncated_epoch)))
            base_buf_add(&rest, e->start, (size_t)(in.next - e->start));
    }

    base_buf_fini(out);
    *out = rest;
    return base_buf_end(out);
}

/* Validates the group and commits it, or sets w->is_postponed for one of three reasons:
 *  1. It has truncated mutations, which must not reach the commit log. The others are copied
 *     to `storage`.
 *  2. The change logs have no space for it, which is an error.
 *  3. The change buffers must be drained first, for which the caller must release write_gate. */
static inline int try_commit(struct lsm_store *store, unsigned flags, uint64_t epoch,
                             struct write *w, struct base_buf *storage, struct base_err *err)
{
    BASE_ASSERT_READ_LOCKED(&store->write_gate);

    if (BASE_UNLIKELY(atomic_load(&store->held_until_ns)))
        lsmi_wait_while_held(store);
    BASE_TRY(validate_group(store, epoch, w->group.bytes, w->group.count, w->index, err));

    w->is_postponed = true;
    w->is_captured = w->index->has_cdc_table && !(flags & WRITE_IS_COPY);
    if (BASE_UNLIKELY(w->index->truncated_count))
        return copy_untruncated(store, w, storage) ? base_err_no_memory(err, "write") : BASE_OK;
    if (BASE_UNLIKELY(w->is_captured) && !(flags & WRITE_IS_OWED))
        BASE_TRY(lsmi_changes_admit(store, &w->group, !w->index->has_undecided, err));

    if (BASE_UNLIKELY(flags & WRITE_IS_TRIAL)) {
        w->is_postponed = false;
        return lsmi_log_check_usable(store->log, err);
    }

    w->is_postponed =
        w->is_captured && !(flags & WRITE_HAS_DRAINED) && lsmi_changes_needs_drain(&store->changes);
    return w->is_postponed ? BASE_OK : commit_group(store, w, err);
}

/* Completes a write whose last attempt has returned `rc`, after write_gate has been released. In
 * periodic mode, syncs its record or schedules the sync. Then starts the background work that has
 * become due, and delays the writer if compaction lags. */
static inline int finish_write(struct lsm_store *store, const struct write *w, int rc,
                               uint64_t timeout_ns, struct base_err *err)
{
    if (BASE_UNLIKELY(rc == BASE_E_NOSPACE))
        lsmi_space_note_rejected_write(store, err);
    BASE_TRY(rc);
    if (BASE_UNLIKELY(atomic_load_explicit(&store->disk_full_logged, memory_order_relaxed)))
        lsmi_space_note_success(store, true);

    const bool is_unsynced = w->position && store->options.sync != LSM_SYNC_BATCH;
    if (is_unsynced && w->durability == LSM_DURABLE_SYNCED)
        rc = lsmi_log_sync(store->log, w->position + 1, err);
    else if (is_unsynced)
        schedule_sync(store);

    if (BASE_UNLIKELY(lsmi_log_wants_spare(store->log)) && !atomic_load(&store->closing) &&
        !atomic_exchange(&store->spare_job.is_posted, true))
        lsmi_job_post(store, &store->spare_job.base);

    const uint64_t used = atomic_load_explicit(&store->memtable_bytes, memory_order_relaxed) -
                          atomic_load_explicit(&store->flushing_bytes, memory_order_relaxed);
    if (BASE_UNLIKELY(used > atomic_load_explicit(&store->flush_threshold, memory_order_relaxed) ||
                      lsmi_is_log_too_large(store)))
        lsmi_flush_for_space(store);

    if (BASE_UNLIKELY(w->index->lag > LSMI_LAG_SLOWS_WRITERS) && rc == BASE_OK)
        lsmi_slow_down_writer(store, w->index->lag, w->group.bytes.len, timeout_ns);
    return rc;
}

/* Writes a group. Each pass of the loop is one attempt, which holds write_gate once. */
static int write_group(struct lsm_store *store, unsigned flags, uint64_t epoch,
                       struct base_slice group, size_t count, enum lsm_durability durability,
                       uint64_t timeout_ns, struct base_err *err)
{
    struct base_err own;
    base_err_clear(&own);
    err = err ? err : &own;
    BASE_AUTO_BUF(untruncated, SIZE_MAX);

    for (;;) {
        BASE_TRY(admit_write(store, group, timeout_ns, err));

        /* No group has more mutations than bytes, so a wrong count cannot allocate much. */
        struct group_index index;
        if (!init_index(&index, count < group.len ? count : group.len))
            return base_err_no_memory(err, "write");

        struct write w = {{group, index.entries, count}, &index, .durability = durability};
        pthread_rwlock_rdlock(&store->write_gate);
        const int rc = try_commit(store, flags, epoch, &w, &untruncated, err);
        pthread_rwlock_unlock(&store->write_gate);
        free_index(&index);

        if (BASE_LIKELY(!w.is_postponed))
            return finish_write(store, &w, rc, timeout_ns, err);
        if (rc != BASE_OK || index.truncated_count == count)
            return rc;

        /* Prepare the next attempt. */
        if (index.truncated_count) {
            group = base_buf_view(&untruncated);
            count -= index.truncated_count;
        } else {
            BASE_TRY(lsmi_changes_make_room(store, err));
            flags |= WRITE_HAS_DRAINED;
        }
    }
}

int lsm_write(struct lsm_store *store, struct base_slice group, size_t mutation_count,
              enum lsm_durability durability, uint64_t timeout_ns, struct base_err *err)
{
    return lsm_write_at(store, UINT64_MAX, group, mutation_count, durability, timeout_ns, err);
}

int lsm_write_at(struct lsm_store *store, uint64_t epoch, struct base_slice group,
                 size_t mutation_count, enum lsm_durability durability, uint64_t timeout_ns,
                 struct base_err *err)
{
    return write_group(store, 0, epoch, group, mutation_count, durability, timeout_ns, err);
}

int lsm_write_copy_at(struct lsm_store *store, uint64_t epoch, struct base_slice group,
                      size_t mutation_count, enum lsm_durability durability, uint64_t timeout_ns,
                      struct base_err *err)
{
    return write_group(store, WRITE_IS_COPY, epoch, group, mutation_count, durability, timeout_ns,
                       err);
}

int lsm_write_owed_at(struct lsm_store *store, uint64_t epoch, struct base_slice group,
                      size_t mutation_count, enum lsm_durability durability, uint64_t timeout_ns,
                      struct base_err *err)
{
    return write_group(store, WRITE_IS_OWED, epoch, group, mutation_count, durability, timeout_ns,
                       err);
}

int lsm_check_write_at(struct lsm_store *store, uint64_t epoch, struct base_slice group,
                       size_t mutation_count, uint64_t timeout_ns, struct base_err *err)
{
    return write_group(store, WRITE_IS_TRIAL, epoch, group, mutation_count, LSM_DURABLE_LOG,
                       timeout_ns, err);
}

bool lsm_write_may_wait(struct lsm_store *store, size_t size_bytes)
{
    uint64_t used = atomic_load_explicit(&store->memtable_bytes, memory_order_relaxed);
    if (!store->replayed || store->options.sync == LSM_SYNC_BATCH ||
        used >= store->options.memtable_size_max || atomic_load(&store->held_until_ns) ||
        lsmi_changes_needs_drain(&store->changes) ||
        (store->lagging_tables > 0 && store->write_deficit > 0))
        return true;
    if (pthread_rwlock_tryrdlock(&store->write_gate) != 0)
        return true;
    pthread_rwlock_unlock(&store->write_gate);
    return !lsmi_log_has_space(store->log, size_bytes);
}

int lsm_sync(struct lsm_store *store, struct base_err *err)
{
    return store->replayed ? lsmi_log_sync(store->log, UINT64_MAX, err) : BASE_OK;
}

/* Ordering the changes of a standalone store (lsm/cdc/effect.h). */

/* Makes the bounds cover the data that the table had before its first ordered write. A memtable
 * does not know its greatest timestamp, so `now_us` stands for it. */
static void init_bounds(struct lsm_table *table, int64_t now_us)
{
    if (BASE_LIKELY(atomic_load(&table->capture.bounds.is_known)))
        return;
    struct lsmi_version *version = lsmi_version_acquire(table);
    for (size_t i = 0; i < version->memtable_count; i++)
        if (atomic_load(&version->memtables[i]->ts_min) != INT64_MAX)
            lsmi_bounds_add_range(&table->capture.bounds, INT64_MAX, now_us);
    for (size_t i = 0; i < version->sstable_count; i++)
        lsmi_bounds_add_range(&table->capture.bounds, INT64_MAX,
                              lsmi_sst_info(version->sstables[i])->ts_max);
    lsmi_version_release(version);
    atomic_store(&table->capture.bounds.is_known, true);
}

/* Appends the effect of the encoded mutation `m`, or nothing if it has none. `overlay` holds it
 * together with the earlier mutations that are not yet in the table. */
static int put_effect(struct lsm_table *table, struct lsm_overlay *overlay,
                      const struct model_mutation *m, struct base_slice encoded,
                      bool keeps_timestamps, struct base_buf *out, struct base_err *err)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *own, *merged;
    struct base_arena arena;

    base_arena_init(&arena);
    cmd.table_id = m->table_id;
    cmd.pkey = m->pkey;
    cmd.now_s = 0; /* so that nothing expires and no tombstone is purged */

    int rc = model_overwrite_find_slices(m, 1, &arena, &cmd.slices);
    rc = rc == BASE_OK ? lsm_overlay_read(overlay, &cmd, &own, err)
                       : base_err_explain(err, rc, "capture changes");
    if (rc == BASE_OK)
        rc = lsm_read(table, &cmd, true, &own, own ? 1 : 0, NULL, &merged, err);
    if (rc == BASE_OK) {
        rc = lsmi_put_effect(m, encoded, keeps_timestamps, merged, out, err);
        merged->ops->close(merged);
    }

    base_arena_fini(&arena);
    return rc;
}

/* Creates an overlay with the mutations of `earlier`. */
static int open_overlay(struct base_slice earlier, struct lsm_overlay **out, struct base_err *err)
{
    struct base_reader in = base_reader(earlier);
    struct model_mutation m;
    BASE_TRY((*out = lsm_overlay_new()) ? BASE_OK : base_err_no_memory(err, "capture changes"));
    for (const uint8_t *at = in.next; base_reader_left(&in) && model_mutation_decode(&in, &m);
         at = in.next)
        BASE_TRY(lsm_overlay_apply(*out, base_slice(at, (size_t)(in.next - at)), err));
    return BASE_OK;
}

int lsm_changes_order_group(struct lsm_store *store, int64_t now_us, bool keeps_timestamps,
                            struct base_slice *group, size_t *mutation_count,
                            struct base_buf *storage, struct base_err *err)
{
    struct base_reader in = base_reader(*group);
    struct lsm_table *table = NULL;
    struct lsm_overlay *overlay = NULL; /* exists from the first late mutation on */
    int rc = BASE_OK;

    while (rc == BASE_OK && base_reader_left(&in)) {
        const struct base_slice earlier = base_slice(group->data, (size_t)(in.next - group->data));
        struct model_mutation m;
        if (!model_mutation_decode(&in, &m) || m.pkey.len <= 8) {
            rc = base_err_set(err, BASE_E_CORRUPT, "write: a mutation is malformed");
            break;
        }

        const struct base_slice encoded =
            base_slice(earlier.data + earlier.len, (size_t)(in.next - earlier.data) - earlier.len);

        if (table && !base_uuid_equal(table->id, m.table_id)) {
            lsmi_table_release(table);
            table = NULL;
        }
        table = table ? table : lsmi_table_acquire(store, m.table_id);

        const bool is_captured = table && atomic_load(&table->capture.is_on);
        if (is_captured)
            init_bounds(table, now_us);
        const bool is_late = is_captured && lsmi_bounds_add_mutation(&table->capture.bounds, m);
        if (is_late && !overlay)
            rc = base_buf_put_slice(storage, earlier) == BASE_OK
                     ? open_overlay(earlier, &overlay, err)
                     : base_err_no_memory(err, "capture changes");

        if (rc != BASE_OK || !overlay)
            continue;
        const size_t len = storage->len;
        if (is_captured)
            rc = lsm_overlay_apply(overlay, encoded, err);
        if (rc == BASE_OK && is_late)
            rc = put_effect(table, overlay, &m, encoded, keeps_timestamps, storage, err);
        else if (rc == BASE_OK && base_buf_put_slice(storage, encoded) != BASE_OK)
            rc = base_err_no_memory(err, "capture changes");
        *mutation_count -= storage->len == len;
    }

    lsmi_table_release(table);
    if (overlay) {
        lsm_overlay_release(overlay);
        *group = base_buf_view(storage);
    }
    return rc;
}

bool lsmi_changes_note_load(struct lsm_table *table, struct lsm_sstable *const *sstables,
                            size_t count, int64_t now_us)
{
    int64_t ts_min = INT64_MAX, ts_max = INT64_MIN;
    for (size_t i = 0; i < count; i++) {
        const struct lsm_sstable_info *info = lsmi_sst_info(sstables[i]);
        ts_min = info->ts_min < ts_min ? info->ts_min : ts_min;
        ts_max = info->ts_max > ts_max ? info->ts_max : ts_max;
    }

    init_bounds(table, now_us);
    return lsmi_bounds_add_range(&table->capture.bounds, ts_min, ts_max);
}

int lsmi_changes_put_effect(struct lsm_table *table, struct base_slice mutation,
                            struct base_buf *out, struct base_err *err)
{
    struct base_reader in = base_reader(mutation);
    struct model_mutation m;
    struct lsm_overlay *overlay;
    model_mutation_decode_valid(&in, &m); /* the load has just encoded it */
    int rc = open_overlay(mutation, &overlay, err);
    if (rc == BASE_OK)
        rc = put_effect(table, overlay, &m, mutation, false, out, err);
    if (overlay)
        lsm_overlay_release(overlay);
    return rc;
}
