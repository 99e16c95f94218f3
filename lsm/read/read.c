/* Read path: merges the memtable and SSTable sources (partition iterators) of a read command into
 * one source, a struct lsmi_read (lsm/lsm.h).
 *
 * A read pins one version of its table, that is, its memtables and SSTables at one moment. It owns
 * the storage of its sources and keeps it when it is reused, so a point read with `reuse` allocates
 * nothing. It releases its pins as soon as it has reported that there are no more partitions,
 * because the caller borrows no data at that point. partition.c reads one partition, and the merge
 * of sources a token range.
 *
 * A fence is a key range in which this store may have lost data (lsm/fence.h). It is pending while
 * the corrupt SSTable is still part of the table, and salvaged once that file has been replaced by
 * a copy of its readable blocks. A normal read fails when it reaches any fence.
 * lsm_read_salvaged, which serves repair, reads through salvaged fences and fails only at pending
 * ones.
 *
 * Invariant: between calls, `merge` holds exactly the sources of this read. They are closed before
 * their storage is reused. */
#include "base/assert_locked.h"
#include "lsm/cache/row_source.h"
#include "lsm/index/index.h"
#include "lsm/read/read_private.h"
#include "lsm/read/snapshot.h"
#include "lsm/sstable/format.h"
#include "lsm/store_private.h"
#include "model/row/span.h"
#include "model/type/key.h"

enum { DEAD_ITEMS_MAX = 10000 }; /* dead rows and markers that end a `live_only` read */

/* Counts the read, starts to record its activity, and reports a read of one partition to the
 * sampler. */
static inline void begin_activity(struct lsmi_read *s, const struct model_read *cmd)
{
    struct lsm_table *table = s->table;
    const uint64_t number = atomic_fetch_add_explicit(&table->reads, 1, memory_order_relaxed);
    if (BASE_UNLIKELY((number + 1) % LSMI_READS_PER_SAVE_CHECK == 0))
        lsmi_cache_job_schedule(s->store);

    s->dead = (struct model_dead_counts){0};
    s->activity = (struct lsmi_read_activity){
        .is_scan = !cmd->pkey.len, .weight = cmd->pkey.len ? lsmi_timing_weight(number) : 1};

    if (cmd->pkey.len)
        lsmi_sampler_note(&s->store->sampler, LSM_ACCESS_READ, &table->id, cmd->pkey);
    if (BASE_UNLIKELY(s->activity.weight))
        s->activity.began_ns = lsmi_now_ns(s->store);
}

static inline void end_activity(struct lsmi_read *s)
{
    if (BASE_UNLIKELY(s->activity.weight))
        s->activity.ended_ns = lsmi_now_ns(s->store);
    s->activity.rows = s->activity.rows > s->dead.rows ? s->activity.rows - s->dead.rows : 0;
    s->activity.tombstones = s->dead.tombstones;

    lsmi_timings_add_read(&s->table->timings, &s->activity);
}

void lsmi_read_close_sources(struct lsmi_read *s)
{
    static const struct model_merge_options none = {0};
    if (s->merge == &s->reader.merge.source)
        model_source_close(s->merge);
    else if (s->merge)
        (void)!model_merge_reopen(s->merge, NULL, 0, &none, NULL);

    s->merge = NULL;
    s->source_count = 0;
}

/* Ends the present command, but keeps the table's state pinned. */
static inline void end_command(struct lsmi_read *s)
{
    lsmi_read_close_sources(s);
    lsmi_dead_tracker_end(&s->tracker);
    if (s->indexed)
        lsmi_index_read_close(s);
    if (BASE_UNLIKELY(s->repair_state != NULL))
        lsmi_repair_state_release(s->repair_state);
    s->repair_state = NULL;
    end_activity(s);
}

/* Closes the sources and releases everything that the read pins. */
static void release_pins(struct lsmi_read *s)
{
    if (!s->version)
        return;

    end_command(s);
    lsmi_table_release(s->table);
    lsmi_version_release(s->version);
    if (BASE_UNLIKELY(s->desc != NULL))
        lsmi_desc_release(s->desc);
    s->table = NULL;
    s->version = NULL;
    s->desc = NULL;
    atomic_fetch_sub_explicit(&s->store->open_reads, 1, memory_order_release);
}

/* Returns the next partition. At the end, fails if the command was cut short at a fence, and
 * otherwise releases the pins. */
static int read_next_partition(struct model_source *base, struct model_partition *out,
                               struct base_err *err)
{
    struct lsmi_read *s = BASE_CONTAINER(base, struct lsmi_read, source);
    if (!s->version) {
        *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
        return BASE_OK;
    }
    int rc = BASE_UNLIKELY(s->indexed != NULL) ? lsmi_index_read_partition(s->indexed, s, out, err)
                                               : s->merge->ops->partition(s->merge, out, err);
    if (rc != BASE_OK || out->pkey.len > 0)
        return rc;
    if (BASE_UNLIKELY(s->fence.id != 0))
        return lsmi_fence_error(s->store, s->desc->desc.name, &s->fence, err);
    if (!s->keeps_pins)
        release_pins(s);
    return BASE_OK;
}

/* Advances a `live_only` read past dead items, until the read has seen DEAD_ITEMS_MAX of them. If
 * this loop were inlined, every other read would save and restore its registers for each row. */
__attribute__((noinline)) static int next_live_item(struct lsmi_read *s, struct model_item *out,
                                                    struct base_err *err)
{
    do
        BASE_TRY(s->merge->ops->next(s->merge, out, err));
    while (out->kind != MODEL_ITEM_END && out->row.len == 0 && ++s->dead_items < DEAD_ITEMS_MAX);
    return BASE_OK;
}

static int read_next_item(struct model_source *base, struct model_item *out, struct base_err *err)
{
    struct lsmi_read *s = BASE_CONTAINER(base, struct lsmi_read, source);
    if (!s->version) {
        *out = (struct model_item){.kind = MODEL_ITEM_END};
        return BASE_OK;
    }

    BASE_TRY(BASE_UNLIKELY(s->indexed != NULL)      ? lsmi_index_read_next(s->indexed, s, out, err)
             : BASE_UNLIKELY(s->options.keep_empty) ? next_live_item(s, out, err)
                                                    : s->merge->ops->next(s->merge, out, err));
    s->activity.rows += out->kind == MODEL_ITEM_ROW;
    if (BASE_UNLIKELY(s->tracker.dropped.count >= s->tracker.threshold) && !s->indexed)
        lsmi_dead_tracker_observe(&s->tracker, out);
    return BASE_OK;
}

static int read_next_batch(struct model_source *base, const struct model_batch_limits *limits,
                           struct model_batch *out, struct base_err *err)
{
    struct lsmi_read *s = BASE_CONTAINER(base, struct lsmi_read, source);
    *out = (struct model_batch){0};
    if (!s->version || s->indexed || !lsmi_dead_tracker_allows_batch(&s->tracker, limits))
        return BASE_OK;
    const int rc = s->merge->ops->batch(s->merge, limits, out, err);
    if (rc != BASE_OK || out->begin == out->end)
        return rc;
    s->activity.rows += out->end - out->begin;
    lsmi_dead_tracker_observe_batch(&s->tracker, out);
    if (out->block)
        atomic_fetch_add_explicit(&s->store->batch_rows, out->end - out->begin,
                                  memory_order_relaxed);
    return BASE_OK;
}

static int read_next_span(struct model_source *base, uint32_t rows_max, struct model_span *out,
                          struct base_err *err)
{
    struct lsmi_read *s = BASE_CONTAINER(base, struct lsmi_read, source);
    *out = (struct model_span){0};
    if (s->version && !s->indexed && s->merge->ops->span)
        BASE_TRY(s->merge->ops->span(s->merge, rows_max, out, err));
    s->activity.rows += out->count - out->dead_count;
    return BASE_OK;
}

static void read_close(struct model_source *base)
{
    struct lsmi_read *s = BASE_CONTAINER(base, struct lsmi_read, source);
    release_pins(s);
    model_source_close(s->range_merge);
    model_partition_merge_fini(&s->reader.merge);
    lsmi_index_read_free(s->spare_indexed);

    for (size_t i = 0; i < s->memtable_cap; i++) {
        lsmi_mt_source_fini(s->memtables[i]);
        free(s->memtables[i]);
    }
    for (size_t i = 0; i < s->sstable_cap; i++) {
        lsmi_sst_source_fini(s->sstables[i]);
        free(s->sstables[i]);
    }

    lsmi_row_source_free(s->row_source);
    lsmi_dead_tracker_fini(&s->tracker);
    free(s->memtables);
    free(s->sstables);
    free(s->sources);
    free(s->files);
    free(s);
}

static const struct model_source_ops read_ops = {.partition = read_next_partition,
                                                 .next = read_next_item,
                                                 .close = read_close,
                                                 .span = read_next_span,
                                                 .batch = read_next_batch};

uint64_t lsm_read_count_tombstones(struct model_source *source)
{
    return source->ops == &read_ops
               ? BASE_CONTAINER(source, struct lsmi_read, source)->dead.tombstones
               : 0;
}

void lsm_read_release_pins(struct model_source *source)
{
    BASE_ASSERT(source->ops == &read_ops);
    release_pins(BASE_CONTAINER(source, struct lsmi_read, source));
}

/* Ensures that `count` source structs of `size` bytes are allocated. New ones are zeroed, and
 * existing ones keep their addresses. Returns false if memory runs out. */
static inline bool storage_reserve(void ***items, size_t *cap, size_t count, size_t size)
{
    if (count <= *cap)
        return true;
    void **larger = realloc(*items, count * sizeof *larger);
    if (!larger)
        return false;
    *items = larger;
    for (; *cap < count; ++*cap)
        if (!(larger[*cap] = calloc(1, size)))
            return false;
    return true;
}

/* Allocates storage for the sources of the pinned version, and for `extra` more. */
static inline bool reserve_sources(struct lsmi_read *s, size_t extra)
{
    const struct lsmi_version *v = s->version;
    const size_t count = v->memtable_count + v->run_count + extra + 1; /* one is the row cache's */
    s->sources_max = count > s->sources_max ? count : s->sources_max;

    return storage_reserve((void ***)&s->memtables, &s->memtable_cap, v->memtable_count,
                           sizeof **s->memtables) &&
           storage_reserve((void ***)&s->sstables, &s->sstable_cap, v->run_count,
                           sizeof **s->sstables) &&
           base_array_reserve((void **)&s->files, &s->file_cap, v->sstable_count + v->run_count,
                              sizeof *s->files) == BASE_OK &&
           base_array_reserve((void **)&s->sources, &s->source_cap, s->sources_max,
                              sizeof *s->sources) == BASE_OK;
}

bool lsmi_read_is_repaired(const struct lsmi_read *s, const struct lsm_sstable *sst,
                           const struct model_read *cmd)
{
    int64_t upto = cmd->pkey.len ? model_token_get(cmd->pkey.data) : cmd->token_upto,
            after = cmd->pkey.len ? upto - 1 : cmd->token_after;
    return lsmi_is_repaired(s->repair_state, sst, cmd->unrepaired_s, after, upto);
}

bool lsmi_read_may_match_sstable(struct lsm_sstable *sst, const struct model_read *cmd)
{
    if (!lsmi_bounds_may_match(&sst->bounds, cmd->slices))
        return false;
    if (cmd->pkey.len)
        return lsmi_sst_may_contain(sst, cmd->pkey);
    return lsmi_lookup_covers(cmd, sst) && base_slice_compare(sst->pkey_max, cmd->start_pkey) >= 0;
}

static bool needs_sstable(const struct lsmi_read *s, struct lsm_sstable *sst,
                          const struct model_read *cmd)
{
    return lsmi_read_may_match_sstable(sst, cmd) &&
           !(BASE_UNLIKELY(s->repair_state != NULL) && lsmi_read_is_repaired(s, sst, cmd));
}

/* Opens one source for each run that may hold data for a read of a token range. */
static int open_runs(struct lsmi_read *s, const struct model_read *cmd, struct base_err *err)
{
    const struct lsmi_version *version = s->version;
    size_t used = 0, listed = 0;
    int64_t first, last;
    lsmi_get_token_bounds(cmd, &first, &last);

    for (size_t i = 0; i < version->run_count; i++) {
        struct lsm_sstable **files = &s->files[listed];
        for (const struct lsmi_run_file *at = lsmi_version_seek(version, i, first);
             at < version->runs[i + 1] && at->token_min <= last; at++)
            if (needs_sstable(s, at->sst, cmd))
                s->files[listed++] = at->sst;
        s->files[listed++] = NULL;
        if (!*files)
            continue;

        s->sstables[used]->hidden_before = s->generation + 1;
        BASE_TRY(lsmi_sst_source_init(s->sstables[used], *files, cmd, err));
        lsmi_sst_source_set_followers(s->sstables[used], files + 1);
        s->sources[s->source_count++] = &s->sstables[used++]->source;
    }

    for (size_t i = 0; i < used; i++)
        lsmi_sst_source_share_read_ahead(s->sstables[i], used);
    return BASE_OK;
}

void lsmi_read_open_memtables(struct lsmi_read *s, const struct model_read *cmd,
                              const uint64_t (*snapshot_seq)[LSMI_SHARDS_MAX])
{
    for (size_t i = 0; i < s->version->memtable_count; i++) {
        struct lsmi_memtable *mt = s->version->memtables[i];
        struct lsmi_mt_source *src = s->memtables[i];
        const uint64_t *seq = snapshot_seq                       ? snapshot_seq[i]
                              : s->seq[0] != LSMI_SEQ_PRESENT    ? s->seq
                              : i == 0 && s->tracker.watch.shard ? s->watched_seq
                                                                 : NULL;
        if (lsmi_memtable_size(mt) && lsmi_mt_source_init(src, mt, cmd, seq))
            s->sources[s->source_count++] = &src->source;
    }
}

/* Opens the merge of a token range. On failure, all sources are closed. */
static int open_range(struct lsmi_read *s, const struct model_read *cmd, struct base_err *err)
{
    int rc = open_runs(s, cmd, err);
    if (rc != BASE_OK)
        model_sources_close(s->sources, s->source_count);
    else if (s->range_merge)
        rc = model_merge_reopen(s->range_merge, s->sources, s->source_count, &s->options, err);
    else
        rc = model_merge_open(s->sources, s->source_count, &s->options, &s->range_merge, err);

    s->merge = rc == BASE_OK ? s->range_merge : NULL;
    s->source_count = rc == BASE_OK ? s->source_count : 0;
    return rc;
}

int lsmi_read_open_sources(struct lsmi_read *s, const struct model_read *cmd,
                           const uint64_t (*snapshot_seq)[LSMI_SHARDS_MAX], struct base_err *err)
{
    BASE_ASSERT(s->version && !s->merge);
    if (!cmd->pkey.len) {
        lsmi_read_open_memtables(s, cmd, snapshot_seq);
        return open_range(s, cmd, err);
    }

    if (BASE_LIKELY(lsmi_partition_reader_open(s, cmd, snapshot_seq) == BASE_OK))
        return BASE_OK;
    lsmi_read_close_sources(s);
    return base_err_no_memory(err, "read");
}

/* Returns the read `reuse` with its pins released, or allocates a new read if it is NULL. */
static struct lsmi_read *reuse_or_allocate_read(struct model_source *reuse)
{
    if (reuse) {
        BASE_ASSERT(reuse->ops == &read_ops);
        struct lsmi_read *s = BASE_CONTAINER(reuse, struct lsmi_read, source);
        release_pins(s);
        return s;
    }
    struct lsmi_read *s = calloc(1, sizeof *s);
    if (s) {
        s->source.ops = &read_ops;
        lsmi_partition_reader_init(&s->reader);
        lsmi_dead_tracker_init(&s->tracker);
    }
    return s;
}

bool lsmi_read_apply_deferred_writes(struct lsm_store *store)
{
    if (BASE_LIKELY(!atomic_load(&store->has_unapplied)))
        return true;
    pthread_rwlock_rdlock(&store->switch_lock);
    const int rc = lsmi_apply_deferred_groups(store, NULL);
    pthread_rwlock_unlock(&store->switch_lock);
    return rc == BASE_OK;
}

/* Replaces *cmd by the part of it that precedes s->fence. Returns CORRUPT if there is no such part.
 * With `allow_salvaged` the read ignores salvaged fences, so s->fence is a pending one, and the
 * result is BUSY. */
static int clip_at_fence(struct lsmi_read *s, const struct model_read **cmd, bool allow_salvaged,
                         struct base_err *err)
{
    int64_t first, last;
    lsmi_get_token_bounds(*cmd, &first, &last);
    if (allow_salvaged)
        return base_err_set(err, BASE_E_BUSY,
                            "read %s: corrupt data is still being removed; try again later",
                            s->desc->desc.name);
    if (s->fence.first <= first)
        return lsmi_fence_error(s->store, s->desc->desc.name, &s->fence, err);
    s->clipped = **cmd;
    s->clipped.token_upto = s->fence.first - 1;
    *cmd = &s->clipped;
    return BASE_OK;
}

/* Lets a read use and extend the table's dead ranges, and returns the command for the
 * store's sources. */
static const struct model_read *skip_dead_ranges(struct lsmi_read *s, struct lsm_table *table,
                                                 const struct model_read *cmd,
                                                 struct model_source *const *extra,
                                                 size_t extra_count)
{
    struct lsmi_dead_tracker *tracker = &s->tracker;
    struct model_range uncommitted = {{0}, {0}};
    s->options.dropped = cmd->agreement ? &cmd->agreement->dropped : &tracker->dropped;
    if (!lsmi_dead_tracker_begin(tracker, s->store->dead_ranges, cmd) || extra_count > 1 ||
        (extra_count && !lsmi_overlay_get_row_span(extra[0], cmd->pkey, &uncommitted)))
        return cmd;

    /* The ranges describe the present, which a snapshot equals until the shard is written. */
    struct lsmi_memtable *active = s->version->memtables[0];
    const unsigned shard = lsmi_mt_shard_number(active, cmd->pkey.data);
    lsmi_memtable_lock_shard(active, cmd->pkey, s->watched_seq);
    const bool is_watched =
        s->watched_seq[shard] <= s->seq[shard] && lsmi_dead_tracker_watch(tracker, uncommitted);
    lsmi_memtable_unlock_shard(active, cmd->pkey);
    if (!is_watched)
        return cmd;
    if (tracker->collects_keys)
        tracker->ts_max = lsm_table_get_timestamp_bound(table);

    /* The ranges, the watch and the bound belong to the pinned version only if that was still
     * current. */
    pthread_mutex_lock(&table->lock);
    const bool is_current = table->generation == s->generation;
    pthread_mutex_unlock(&table->lock);
    if (is_current)
        return lsmi_dead_tracker_narrow(tracker);
    lsmi_dead_tracker_end(tracker);
    return cmd;
}

/* Pins the state of the table at the snapshot, which may be NULL, and finds the first fence in the
 * command's range. The description is pinned too if the read needs its name or its list of dropped
 * columns, whose cells the merge hides.
 *
 * A table is suspended while its TRUNCATE cannot be recorded. Its rows are logically deleted, so no
 * version is pinned and it reads as empty. */
static int pin_table(struct lsmi_read *s, struct lsm_read_snapshot *snapshot,
                     struct lsm_table *table, const struct model_read *cmd, bool allow_salvaged,
                     struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->lock);

    struct lsmi_table_state state = {table->version, LSMI_SEQ_PRESENT,
                                     atomic_load(&table->is_suspended)};
    if (snapshot)
        BASE_TRY(lsmi_snapshot_get_state(snapshot, table, &state, err));
    if (BASE_UNLIKELY(state.is_suspended))
        return BASE_OK;

    s->store = table->store;
    s->table = table;
    s->version = state.version;
    s->generation = table->generation;
    s->is_latest_version = state.version == table->version;
    s->has_fences = table->is_fenced;
    atomic_fetch_add_explicit(&table->refs, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&s->store->open_reads, 1, memory_order_relaxed);
    atomic_fetch_add_explicit(&s->version->refs, 1, memory_order_relaxed);
    for (size_t i = 0; i < LSMI_SHARDS_MAX; i++)
        s->seq[i] = state.seq;
    s->cached_rows = table->desc->desc.caching.rows_per_partition;

    s->fence.id = 0;
    if (BASE_UNLIKELY(table->is_fenced)) {
        int64_t first, last;
        lsmi_get_token_bounds(cmd, &first, &last);
        /* An erasure blocks the reads of salvaged data, as a pending fence does. */
        lsmi_fence_find(table, first, last, allow_salvaged && !lsmi_is_erasing(table, first, last),
                        &s->fence);
    }
    if (BASE_UNLIKELY(table->desc->desc.drop_filter_count || s->fence.id)) {
        s->desc = table->desc;
        atomic_fetch_add(&s->desc->refs, 1);
    }
    return BASE_OK;
}

/* The merge covers all of the table's data, so it may purge the tombstones before `gc_before_s`.
 * One that is dated in the future would still hide a new write, so a writer must learn of it. */
static inline void set_merge_options(struct lsmi_read *s, const struct model_read *cmd,
                                     bool keep_tombstones, int64_t gc_before_s)
{
    s->options = (struct model_merge_options){
        .reversed = cmd->reversed,
        .keep_tombstones = keep_tombstones,
        .purge = {.now_s = cmd->now_s,
                  .gc_before_s = gc_before_s,
                  .purgeable_ts = keep_tombstones && cmd->now_s < INT64_MAX / 1000000
                                      ? cmd->now_s * 1000000
                                      : INT64_MAX,
                  .live_only = !keep_tombstones},
        .tombstones = cmd->tombstones,
        .dead = &s->dead,
        .steps_left = cmd->steps_max,
    };

    if (BASE_UNLIKELY(s->desc != NULL)) {
        s->options.purge.drop_filters = s->desc->desc.drop_filters;
        s->options.purge.drop_filter_count = s->desc->desc.drop_filter_count;
    }
}

/* Selects the rows by the command's list of row keys or by a secondary index, if either applies,
 * and otherwise opens all sources. `indexed` is the table's description if an index may be used.
 * Takes ownership of `extra`. */
static inline int open_rows(struct lsmi_read *s, struct lsmi_desc *indexed,
                            const struct model_read *cmd, struct model_source *const *extra,
                            size_t extra_count, struct base_err *err)
{
    const bool has_row_keys = cmd->row_keys.len && !extra_count;
    s->keeps_pins = cmd->keeps_pins;
    s->options.keep_empty = false;
    if (BASE_UNLIKELY(has_row_keys || indexed))
        BASE_TRY(lsmi_index_read_open(s, has_row_keys ? NULL : indexed, cmd, err));

    s->options.keep_empty = cmd->live_only && !s->indexed && !s->options.keep_tombstones;
    s->dead_items = 0;
    if (s->indexed)
        return BASE_OK;

    /* An incremental repair omits the SSTables that are already repaired. A read of live rows omits
     * the ranges that are known to have none, unless it counts tombstones: the count must not
     * depend on what earlier reads have found. A replica may omit those that a quorum knows. */
    if (BASE_UNLIKELY(cmd->unrepaired_s != 0))
        s->repair_state = lsmi_repair_state_acquire(s->table);
    else if (s->is_latest_version &&
             (cmd->agreement || (!s->options.keep_tombstones && !cmd->tombstones)))
        cmd = skip_dead_ranges(s, s->table, cmd, extra, extra_count);

    for (size_t i = 0; i < extra_count; i++)
        s->sources[s->source_count++] = extra[i];
    return lsmi_read_open_sources(s, cmd, NULL, err);
}

/* Implements lsm_read_at, and with `allow_salvaged` lsm_read_salvaged. `extra` holds sources of a
 * transaction's uncommitted writes, which are merged in. */
static int open_read(struct lsm_read_snapshot *snapshot, struct lsm_table *table,
                     const struct model_read *cmd, bool keep_tombstones, bool allow_salvaged,
                     struct model_source *const *extra, size_t extra_count,
                     struct model_source *reuse, struct model_source **out, struct base_err *err)
{
    *out = NULL;
    struct lsmi_read *s = reuse_or_allocate_read(reuse);
    if (!s || (!snapshot && !lsmi_read_apply_deferred_writes(table->store))) {
        if (s)
            read_close(&s->source);
        model_sources_close(extra, extra_count);
        return base_err_no_memory(err, "read");
    }

    pthread_mutex_lock(&table->lock);
    int rc = pin_table(s, snapshot, table, cmd, allow_salvaged, err);
    struct lsmi_desc *indexed = NULL;
    const int32_t gc_grace_s = table->desc->desc.gc_grace_s;
    const bool wants_index =
        cmd->rank || (cmd->filter_count && !keep_tombstones && table->desc->desc.indexer);
    if (BASE_UNLIKELY(wants_index && !cmd->no_index && !extra_count && s->version)) {
        indexed = table->desc;
        atomic_fetch_add(&indexed->refs, 1);
    }
    pthread_mutex_unlock(&table->lock);

    if (BASE_LIKELY(s->version != NULL)) {
        begin_activity(s, cmd);
        set_merge_options(s, cmd, keep_tombstones,
                          allow_salvaged ? INT64_MIN
                                         : lsmi_get_gc_before(table, gc_grace_s, cmd->now_s));
        if (BASE_UNLIKELY(s->fence.id != 0))
            rc = clip_at_fence(s, &cmd, allow_salvaged, err);
        if (BASE_UNLIKELY(rc == BASE_OK && !reserve_sources(s, extra_count)))
            rc = base_err_no_memory(err, "read");
    } else if (rc == BASE_OK && extra_count) {
        /* A suspended table reads as empty, but it cannot accept the uncommitted writes. */
        rc = lsmi_table_fail_suspended(table, err);
    }

    if (BASE_LIKELY(rc == BASE_OK && s->version))
        rc = open_rows(s, indexed, cmd, extra, extra_count, err);
    else
        model_sources_close(extra, extra_count);
    if (BASE_UNLIKELY(indexed != NULL))
        lsmi_desc_release(indexed);

    if (rc == BASE_OK)
        *out = &s->source;
    else
        read_close(&s->source);
    return rc;
}

int lsm_read(struct lsm_table *table, const struct model_read *cmd, bool keep_tombstones,
             struct model_source *const *extra, size_t extra_count, struct model_source *reuse,
             struct model_source **out, struct base_err *err)
{
    return open_read(NULL, table, cmd, keep_tombstones, false, extra, extra_count, reuse, out, err);
}

int lsm_read_at(struct lsm_read_snapshot *snapshot, struct lsm_table *table,
                const struct model_read *cmd, bool keep_tombstones,
                struct model_source *const *extra, size_t extra_count, struct model_source *reuse,
                struct model_source **out, struct base_err *err)
{
    return open_read(snapshot, table, cmd, keep_tombstones, false, extra, extra_count, reuse, out,
                     err);
}

int lsm_read_move(struct model_source *source, const struct model_read *cmd, struct base_err *err)
{
    struct lsmi_read *s = BASE_CONTAINER(source, struct lsmi_read, source);
    BASE_ASSERT(cmd->pkey.len && !cmd->filter_count && !cmd->row_keys.len && !cmd->rank);
    if (source->ops != &read_ops || !s->version || s->seq[0] == LSMI_SEQ_PRESENT || s->has_fences)
        return BASE_E_STALE;

    end_command(s);
    begin_activity(s, cmd);
    set_merge_options(s, cmd, s->options.keep_tombstones, s->options.purge.gc_before_s);

    const int rc = open_rows(s, NULL, cmd, NULL, 0, err);
    if (rc != BASE_OK)
        release_pins(s);
    return rc;
}

int lsm_read_salvaged(struct lsm_table *table, const struct model_read *cmd,
                      struct model_source *reuse, struct model_source **out, struct base_err *err)
{
    return open_read(NULL, table, cmd, true, true, NULL, 0, reuse, out, err);
}
