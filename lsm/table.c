/* Tables of a store: their descriptions and versions, and opening, altering, dropping and
 * truncating them (lsm/lsm.h).
 *
 * A version is the set of memtables and SSTables that a reader sees. It is immutable, replaced as a
 * whole, and freed when its last reader releases it. A table's SSTables change only under
 * manifest_lock, and its memtables only while switch_lock is held exclusively.
 *
 * Drop and truncate commit the manifest edit first. Once it is durable, the files are marked as
 * removed, and are deleted when their last reader finishes. A crash in between leaves unreferenced
 * files, which the next open removes. */
#include "base/assert_locked.h"
#include "base/checksum.h"
#include "base/container/compare.h"
#include "base/log.h"
#include "lsm/cache/row_cache.h"
#include "lsm/commitlog/commitlog.h"
#include "lsm/dead_ranges/cache.h"
#include "lsm/index/index.h"
#include "lsm/sstable/format.h"
#include "lsm/store_private.h"
#include "model/row/index_terms.h"

/* Versions. */

int lsmi_compare_sstable_ids(const void *a, const void *b)
{
    const struct lsm_sstable *const *x = a, *const *y = b;
    return base_compare_u64(&(*x)->info.id, &(*y)->info.id);
}

static int compare_least_tokens(const void *a, const void *b)
{
    const struct lsm_sstable *const *x = a, *const *y = b;
    const int64_t first = (*x)->info.token_min, second = (*y)->info.token_min;
    return first == second ? lsmi_compare_sstable_ids(a, b) : first < second ? -1 : 1;
}

/* A version is one allocation: the struct, the files of its runs, `memtables`, `sstables`,
 * `by_token`, `runs`, and the flags of build_runs(). A memtable or SSTable takes at most this. */
#define SLOT_SIZE (sizeof(struct lsmi_run_file) + 3 * sizeof(void *) + sizeof(bool))

/* Returns the first position from `at` on in v->by_token whose SSTable begins after `last`. */
static size_t find_after(const struct lsmi_version *v, size_t at, int64_t last)
{
    for (size_t end = v->sstable_count; at < end;) {
        const size_t middle = at + (end - at) / 2;
        if (v->by_token[middle]->info.token_min > last)
            end = middle;
        else
            at = middle + 1;
    }
    return at;
}

/* Sets `by_token` and `runs`. Each run takes the first unused SSTable that fits, which yields
 * as many runs as SSTables overlap at any one token. */
static void build_runs(struct lsmi_version *v)
{
    const size_t count = v->sstable_count;
    struct lsmi_run_file *end = (void *)(v + 1);
    v->by_token = memcpy(v->sstables + count, v->sstables, count * sizeof *v->sstables);
    v->runs = (void *)(v->by_token + count);
    bool *is_used = memset(v->runs + count + 1, 0, count * sizeof *is_used);
    qsort(v->by_token, count, sizeof *v->by_token, compare_least_tokens);

    v->runs[0] = end;
    for (size_t first = 0; first < count; first++) {
        if (is_used[first])
            continue;
        for (size_t at = first; at < count;) {
            struct lsm_sstable *sst = v->by_token[at];
            const int64_t min = sst->info.token_min, max = sst->info.token_max;
            *end = (struct lsmi_run_file){min, max < min ? min : max, sst}; /* it may be empty */
            is_used[at] = true;
            for (at = find_after(v, at, end++->token_max); at < count && is_used[at];)
                at++;
        }
        v->runs[++v->run_count] = end;
    }
}

struct lsmi_version *lsmi_version_new(const struct lsmi_version *from,
                                      struct lsmi_version_change change)
{
    static const struct lsmi_version empty;
    from = from ? from : &empty;
    const size_t slots = 1 + from->memtable_count + from->sstable_count + change.added_count;
    struct lsmi_version *next = malloc(sizeof *next + slots * SLOT_SIZE);
    if (!next)
        return NULL;
    *next = (struct lsmi_version){
        .refs = 1, .memtables = (void *)((struct lsmi_run_file *)(next + 1) + slots)};
    if (change.active)
        next->memtables[next->memtable_count++] = lsmi_memtable_acquire(change.active);
    for (size_t i = 0; i < from->memtable_count; i++)
        if (from->memtables[i] != change.retired)
            next->memtables[next->memtable_count++] = lsmi_memtable_acquire(from->memtables[i]);
    BASE_ASSERT(next->memtable_count >= 1);

    next->sstables = (void *)(next->memtables + next->memtable_count);
    for (size_t i = 0; i < from->sstable_count; i++)
        if (!change.removed || !bsearch(&from->sstables[i], change.removed, change.removed_count,
                                        sizeof *change.removed, lsmi_compare_sstable_ids))
            next->sstables[next->sstable_count++] = lsmi_sst_acquire(from->sstables[i]);
    BASE_ASSERT(next->sstable_count + change.removed_count == from->sstable_count);
    for (size_t i = 0; i < change.added_count; i++)
        next->sstables[next->sstable_count++] = lsmi_sst_acquire(change.added[i]);

    next->bounds = next->sstable_count ? next->sstables[0]->bounds : next->bounds;
    for (size_t i = 0; i < next->sstable_count; i++) {
        next->sstable_bytes += next->sstables[i]->info.file_size;
        lsmi_bounds_extend(&next->bounds, &next->sstables[i]->bounds);
    }

    build_runs(next);
    return next;
}

uint64_t lsmi_version_get_id_limit(const struct lsmi_version *version)
{
    uint64_t limit = 1;
    for (size_t i = 0; i < version->sstable_count; i++)
        if (version->sstables[i]->info.id >= limit)
            limit = version->sstables[i]->info.id + 1;
    return limit;
}

struct lsmi_version *lsmi_version_acquire(struct lsm_table *table)
{
    pthread_mutex_lock(&table->lock);
    struct lsmi_version *version = table->version;
    atomic_fetch_add_explicit(&version->refs, 1, memory_order_relaxed);
    pthread_mutex_unlock(&table->lock);
    return version;
}

void lsmi_version_release(struct lsmi_version *version)
{
    if (!version || atomic_fetch_sub_explicit(&version->refs, 1, memory_order_acq_rel) > 1)
        return;
    for (size_t i = 0; i < version->memtable_count; i++)
        lsmi_memtable_release(version->memtables[i]);
    for (size_t i = 0; i < version->sstable_count; i++)
        lsmi_sst_release(version->sstables[i]);
    free(version);
}

/* Applies the table's caching options to the blocks that are read from now on from the SSTables of
 * its version, and notes whether any has large rows. */
static void adopt_sstables(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->lock);

    const struct lsm_table_caching *caching = &table->desc->desc.caching;
    for (size_t i = 0; i < table->version->sstable_count; i++) {
        struct lsm_sstable *sst = table->version->sstables[i];
        atomic_store_explicit(&sst->skips_key_cache, caching->skips_key_cache,
                              memory_order_relaxed);
        atomic_store_explicit(&sst->has_counters, caching->has_counters, memory_order_relaxed);
        if (lsmi_estimate_sstable_row_size(sst, NULL))
            table->store->has_large_rows = true;
    }
}

struct lsmi_version *lsmi_version_swap(struct lsm_table *table, struct lsmi_version *version)
{
    BASE_ASSERT_LOCKED(&table->lock);
    BASE_ASSERT(version->memtables[0] == table->memtable);
    struct lsmi_version *old = table->version;
    lsmi_snapshots_pin_table(table);
    table->version = version;
    table->store->sstable_bytes += version->sstable_bytes - old->sstable_bytes;
    table->generation++;
    lsmi_fences_prune(table);
    adopt_sstables(table);
    return old;
}

struct lsmi_version *lsmi_version_swap_changed(struct lsm_table *table,
                                               struct lsmi_version *version)
{
    BASE_ASSERT_LOCKED(&table->lock);
    lsmi_change_note_table(table);
    lsmi_table_forget_dead_ranges(table);
    return lsmi_version_swap(table, version);
}

void lsmi_table_forget_dead_ranges(struct lsm_table *table)
{
    BASE_ASSERT_LOCKED(&table->lock);
    table->generation++;
    lsmi_dead_cache_forget_table(table->store->dead_ranges, table->id);
}

/* Descriptions. */

/* Returns a deep copy of the description, including its name and dropped columns, or NULL if memory
 * runs out. */
static struct lsmi_desc *desc_new(const struct lsm_table_desc *from)
{
    struct lsmi_desc *desc = calloc(1, sizeof *desc);
    if (!desc)
        return NULL;

    atomic_init(&desc->refs, 1);
    base_arena_init(&desc->arena);
    desc->desc = *from;
    desc->desc.name = base_arena_strdup(&desc->arena, base_slice_str(from->name ? from->name : ""));
    desc->desc.drop_filters = NULL;
    model_indexer_acquire(desc->desc.indexer);

    if (from->drop_filter_count) {
        size_t size = from->drop_filter_count * sizeof *from->drop_filters;
        struct model_drop_filter *drop_filters = base_arena_alloc(&desc->arena, size);
        if (drop_filters)
            memcpy(drop_filters, from->drop_filters, size);
        desc->desc.drop_filters = drop_filters;
    }

    if (!desc->desc.name || (from->drop_filter_count && !desc->desc.drop_filters)) {
        lsmi_desc_release(desc);
        return NULL;
    }
    return desc;
}

struct lsmi_desc *lsmi_desc_acquire(struct lsm_table *table)
{
    pthread_mutex_lock(&table->lock);
    struct lsmi_desc *desc = table->desc;
    atomic_fetch_add(&desc->refs, 1);
    pthread_mutex_unlock(&table->lock);
    return desc;
}

void lsmi_desc_release(struct lsmi_desc *desc)
{
    if (!desc || atomic_fetch_sub(&desc->refs, 1) > 1)
        return;
    model_indexer_release(desc->desc.indexer);
    base_arena_fini(&desc->arena);
    free(desc);
}

/* The map of tables. */

struct lsm_table *lsmi_table_lookup(struct lsm_store *store, struct base_uuid id)
{
    BASE_HASH_FOREACH_MATCH (struct lsm_table, table, &store->tables, base_uuid_hash(id), in_store)
        if (base_uuid_equal(table->id, id))
            return table;
    return NULL;
}

static struct lsm_table *find_open(struct lsm_store *store, struct base_uuid id)
{
    pthread_rwlock_rdlock(&store->switch_lock);
    struct lsm_table *table = lsmi_table_lookup(store, id);
    pthread_rwlock_unlock(&store->switch_lock);
    return table;
}

struct lsm_table *lsm_table_find(struct lsm_store *store, struct base_uuid id)
{
    pthread_rwlock_rdlock(&store->switch_lock);
    struct lsm_table *table = lsmi_table_lookup(store, id);
    const bool is_hidden = table && table->is_hidden; /* without the lock, it may be freed */
    pthread_rwlock_unlock(&store->switch_lock);
    return is_hidden ? NULL : table;
}

struct lsm_table *lsm_table_hide(struct lsm_store *store, struct base_uuid id)
{
    struct lsm_table *table = find_open(store, id);
    if (table)
        table->is_hidden = true;
    return table;
}

struct lsm_table *lsmi_table_acquire(struct lsm_store *store, struct base_uuid id)
{
    pthread_rwlock_rdlock(&store->switch_lock);
    struct lsm_table *table = lsmi_table_lookup(store, id);
    if (table)
        atomic_fetch_add(&table->refs, 1);
    pthread_rwlock_unlock(&store->switch_lock);
    return table;
}

struct lsmi_tables lsmi_tables_acquire(struct lsm_store *store)
{
    size_t count = 0;
    pthread_rwlock_rdlock(&store->switch_lock);
    /* The extra element keeps the result non-NULL for a store without tables. */
    struct lsm_table **tables = malloc((store->tables.count + 1) * sizeof(struct lsm_table *));
    if (tables)
        BASE_HASH_FOREACH (struct lsm_table, table, &store->tables, in_store) {
            atomic_fetch_add(&table->refs, 1);
            tables[count++] = table;
        }
    pthread_rwlock_unlock(&store->switch_lock);
    return (struct lsmi_tables){tables, count};
}

void lsmi_tables_release(struct lsmi_tables tables)
{
    for (size_t i = 0; i < tables.count; i++)
        lsmi_table_release(tables.items[i]);
    free(tables.items);
}

void lsm_table_keep_deletions(struct lsm_table *table, int64_t from_s)
{
    if (atomic_exchange(&table->keep_tombstones_from_s, from_s) < from_s && table->store->replayed)
        lsmi_compact_schedule(table);
}

void lsm_hold_deletions(struct lsm_store *store, bool is_held)
{
    atomic_fetch_add(&store->deletion_holds, is_held ? 1 : -1);
}

int64_t lsmi_get_kept_from_s(struct lsm_table *table)
{
    return atomic_load(&table->store->deletion_holds) ? 0
                                                      : atomic_load(&table->keep_tombstones_from_s);
}

int64_t lsmi_get_gc_before(struct lsm_table *table, int32_t gc_grace_s, int64_t now_s)
{
    /* The rest of the commit log may hold writes that are older than a tombstone in an SSTable. */
    if (!table->store->replayed)
        return 0;
    int64_t by_time = now_s - gc_grace_s, kept = lsmi_get_kept_from_s(table);
    return by_time < kept ? by_time : kept;
}

void lsm_table_retain(struct lsm_table *table)
{
    atomic_fetch_add(&table->refs, 1);
}

void lsm_table_release(struct lsm_table *table)
{
    lsmi_table_release(table);
}

void lsmi_table_release(struct lsm_table *table)
{
    if (!table || atomic_fetch_sub(&table->refs, 1) > 1)
        return;
    BASE_ASSERT(!table->flush.job.posted && !table->index_job.job.posted);
    for (size_t i = 0; i < LSMI_COMPACTION_JOBS; i++)
        BASE_ASSERT(!table->compactions[i].job.posted);

    lsmi_set_compaction_lag(table, 0);
    table->store->sstable_bytes -= table->version ? table->version->sstable_bytes : 0;
    lsmi_version_release(table->version);
    lsmi_desc_release(table->desc);
    lsmi_owned_release(table->owned);
    lsmi_repair_state_release(table->repair_state);
    lsmi_owned_release(table->kept);
    lsm_overlay_release(table->erasure.tombstones);
    lsmi_fences_fini(&table->salvaged);
    lsmi_fences_fini(&table->pending);
    pthread_mutex_destroy(&table->lock);
    lsmi_timings_fini(&table->timings);
    free(table);
}

/* Opening. */

/* Opens the file that a manifest entry names. If it is missing, corrupt or another file, returns a
 * placeholder that is marked as suspect. lsmi_fences_load then fences its tokens, that is, records
 * them as possibly lost so that reads of them fail (lsm/fence.h). */
static int open_sstable(struct lsm_store *store, const struct lsmi_manifest_sstable *entry,
                        struct lsm_sstable **out, struct base_err *err)
{
    char path[LSMI_PATH_MAX];
    struct base_err cause = {0};
    struct lsm_sstable_info known = {
        .id = entry->id,
        .table_id = entry->table_id,
        .host_id = store->options.host_id,
        .file_size = entry->file_size,
        .token_min = entry->has_bounds ? entry->token_min : INT64_MIN,
        .token_max = entry->has_bounds ? entry->token_max : INT64_MAX,
    };

    lsmi_sstable_path(store, entry->id, path);
    int rc = lsmi_sst_open(store->options.fs, path, store->cache, out, &cause);
    const bool is_intact = rc == BASE_OK;
    if (is_intact) {
        const struct lsm_sstable_info *info = lsmi_sst_info(*out);
        if (info->id == known.id && info->file_size == known.file_size &&
            base_uuid_equal(info->table_id, known.table_id)) {
            lsmi_sstable_watch(store, *out);
            return BASE_OK;
        }
        base_err_set(&cause, BASE_E_CORRUPT,
                     "%s does not match its manifest entry (found id %llu, %llu bytes)", path,
                     (unsigned long long)info->id, (unsigned long long)info->file_size);
        lsmi_sst_release(*out);
    } else if (rc != BASE_E_NOTFOUND && rc != BASE_E_CORRUPT) {
        return base_err_set(err, rc, "%s", cause.text);
    }

    /* If the file is intact but is not the expected one, the placeholder treats it as missing, so
     * that no blocks are recovered from it. It might, for example, be one of this SSTable's index
     * files. Their blocks would pass the checksums, and the index entries would become rows of the
     * table. */
    BASE_TRY(lsmi_sst_open_placeholder(store->options.fs, path, &known, !is_intact, out, err));

    atomic_store(&(*out)->health, LSMI_SUSPECT);
    atomic_fetch_add(&store->corrupt_files, 1);
    /* A read-only store logs this only at debug level. The writing process may have compacted the
     * file away since the manifest was read, which is not a fault. */
    base_logf(store->options.log, store->options.read_only ? BASE_LOG_DEBUG : BASE_LOG_ERROR,
              "an SSTable is missing or corrupt, and its token range is fenced: %s", cause.text);
    return BASE_OK;
}

/* Opens the SSTables that the manifest lists for the table, and their indexes. Even after a
 * failure, the caller releases the *count SSTables and frees *out. */
static int open_sstables(struct lsm_store *store, const struct lsm_table_desc *desc,
                         struct lsm_sstable ***out, size_t *count, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&store->manifest_lock);

    const struct lsmi_manifest *m = &store->manifest;
    if (!(*out = calloc(m->sstable_count + 1, sizeof **out)))
        return base_err_no_memory(err, NULL);
    for (size_t i = 0; i < m->sstable_count; i++) {
        struct lsm_sstable *sst;
        if (!base_uuid_equal(m->sstables[i].table_id, desc->id))
            continue;
        BASE_TRY(open_sstable(store, &m->sstables[i], &sst, err));
        (*out)[(*count)++] = sst;
        BASE_TRY(lsmi_load_hidden(store, sst, 0, err));
        if (lsmi_sstable_health(sst) == LSMI_INTACT)
            BASE_TRY(lsmi_components_open(store->options.fs, store->sstable_dir, store->options.log,
                                          store->cache, sst, desc->indexer, err));
    }
    return BASE_OK;
}

static struct lsm_table *table_new(struct lsm_store *store, const struct lsm_table_desc *desc,
                                   struct lsm_sstable *const *sstables, size_t sstable_count)
{
    struct lsm_table *table = calloc(1, sizeof *table);
    if (!table)
        return NULL;

    atomic_init(&table->refs, 1);
    table->store = store;
    table->id = desc->id;
    atomic_init(&table->keep_tombstones_from_s, desc->keep_deletions ? 0 : INT64_MAX);
    atomic_init(&table->maintenance.wake_ns, LSMI_NEVER_NS);
    table->maintenance.is_auto_enabled = desc->compaction.enabled;

    pthread_mutex_init(&table->lock, NULL);
    lsmi_timings_init(&table->timings);
    lsmi_flush_init(table);
    lsmi_compact_init(table);
    lsmi_index_job_init(table);

    table->desc = desc_new(desc);
    table->memtable = lsmi_memtable_new(LSMI_SHARDS_MAX, &store->memtable_bytes, desc->indexer);
    const struct lsmi_version_change contents = {
        .active = table->memtable, .added = sstables, .added_count = sstable_count};
    if (table->desc && table->memtable)
        table->version = lsmi_version_new(NULL, contents);
    lsmi_memtable_release(table->memtable); /* the version holds a reference */

    if (!table->version) {
        lsmi_table_release(table);
        return NULL;
    }
    store->sstable_bytes += table->version->sstable_bytes;
    table->maintenance.runs_at_rest = table->version->run_count;
    pthread_mutex_lock(&table->lock);
    adopt_sstables(table);
    pthread_mutex_unlock(&table->lock);
    return table;
}

/* Returns the word of store->dropped_ids for this id, and sets *bit to its bit there. */
static _Atomic uint64_t *find_dropped_bit(struct lsm_store *store, struct base_uuid id,
                                          uint64_t *bit)
{
    const uint64_t hash = base_checksum(id.bytes, sizeof id.bytes);
    *bit = UINT64_C(1) << hash % 64;
    return &store->dropped_ids[hash / 64 % BASE_COUNT(store->dropped_ids)];
}

void lsmi_note_dropped_table(struct lsm_store *store, struct base_uuid id)
{
    uint64_t bit;
    _Atomic uint64_t *word = find_dropped_bit(store, id, &bit);
    atomic_fetch_or(word, bit);
}

/* If a new table may have the id of a dropped one (CREATE TABLE … WITH ID), makes every replay skip
 * the existing log records of that id, as a truncation does. */
static int skip_records_of_dropped_table(struct lsm_store *store, struct base_uuid id,
                                         struct base_err *err)
{
    BASE_ASSERT_LOCKED(&store->manifest_lock);

    uint64_t bit;
    _Atomic uint64_t *word = find_dropped_bit(store, id, &bit);
    if (!store->replayed || store->options.read_only || !(atomic_load(word) & bit))
        return BASE_OK;
    struct base_buf edit = LSMI_EDIT_INIT;
    lsmi_lock_exclusive(store);
    const uint64_t upto = lsmi_store_position(store);
    lsmi_unlock_exclusive(store);
    BASE_TRY(lsmi_log_check_usable(store->log, err));
    BASE_TRY(lsmi_log_sync(store->log, upto, err));
    lsmi_edit_flushed(&edit, id, upto);
    return lsmi_edit_commit(&edit, &store->manifest, NULL, err);
}

int lsm_table_open(struct lsm_store *store, const struct lsm_table_desc *desc,
                   struct lsm_table **out, struct base_err *err)
{
    *out = NULL;
    if (find_open(store, desc->id))
        return base_err_set(err, BASE_E_EXISTS, "open table %s: the table is already open",
                            desc->name);

    struct lsm_sstable **sstables = NULL;
    size_t n = 0;
    pthread_mutex_lock(&store->manifest_lock);
    int rc = skip_records_of_dropped_table(store, desc->id, err);
    if (rc == BASE_OK)
        rc = open_sstables(store, desc, &sstables, &n, err);
    if (rc == BASE_OK && store->replayed && n == 0) /* a dropped table may have had the same ID */
        rc = lsmi_ship_truncation(store, desc->id, NULL, err);
    uint64_t replay_from = lsmi_manifest_flushed_upto(&store->manifest, desc->id);
    pthread_mutex_unlock(&store->manifest_lock);

    struct lsm_table *table = rc == BASE_OK ? table_new(store, desc, sstables, n) : NULL;
    while (n > 0)
        lsmi_sst_release(sstables[--n]);
    free(sstables);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "open table %s", desc->name);
    if (!table)
        return base_err_set(err, BASE_E_NOMEM, "open table %s: out of memory", desc->name);

    table->replay_from = replay_from;
    pthread_mutex_lock(&store->manifest_lock);
    rc = lsmi_fences_load(table, err);
    pthread_mutex_unlock(&store->manifest_lock);
    if (rc == BASE_OK && desc->captures_changes)
        rc = lsmi_changes_start(table, err);
    if (rc != BASE_OK) {
        lsmi_table_release(table);
        return base_err_wrap(err, rc, "open table %s", desc->name);
    }

    lsmi_lock_exclusive(store);
    table->number = lsmi_change_begin(store, 1);
    lsmi_change_end(store);
    base_hash_insert(&store->tables, &table->in_store, base_uuid_hash(table->id));
    lsmi_unlock_exclusive(store);

    pthread_mutex_lock(&store->manifest_lock);
    lsmi_repair_state_publish(table);
    pthread_mutex_unlock(&store->manifest_lock);

    *out = table;
    if (store->replayed) {
        lsmi_compact_schedule(table);
        lsmi_index_schedule_build(table);
    }
    return BASE_OK;
}

/* Applies index changes after the description has been replaced: removes the files of dropped
 * indexes, and switches to a memtable that maintains the current ones. If the switch fails (NOMEM),
 * queries do not use a new index until the next switch. */
static int alter_indexes(struct lsm_table *table, struct model_indexer *before,
                         struct model_indexer *now, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    if (!before && !now)
        return BASE_OK;
    /* Dropping an index cancels its build. The job starts again if other indexes need it. */
    pthread_mutex_lock(&table->lock);
    for (size_t i = 0; before && i < model_indexer_count(before); i++)
        table->index_job.job.is_abandoned |=
            !lsmi_indexer_has_index(now, model_indexer_id(before, i));
    pthread_mutex_unlock(&table->lock);
    struct lsmi_version *version = lsmi_version_acquire(table);
    for (size_t i = 0; i < version->sstable_count; i++)
        lsmi_components_prune(version->sstables[i], now);
    lsmi_version_release(version);
    return lsmi_table_switch_memtable(table, true, NULL, err);
}

int lsm_table_alter(struct lsm_table *table, const struct lsm_table_desc *desc,
                    struct base_err *err)
{
    struct lsm_store *store = table->store;
    if (!base_uuid_equal(table->id, desc->id))
        return base_err_set(err, BASE_E_INVALID, "alter table %s: table id mismatch", desc->name);

    struct lsmi_desc *next = desc_new(desc);
    if (!next)
        return base_err_set(err, BASE_E_NOMEM, "alter table %s: out of memory", desc->name);

    pthread_mutex_lock(&store->manifest_lock);
    lsmi_lock_exclusive(store);
    pthread_mutex_lock(&table->lock);
    struct lsmi_desc *old = table->desc;
    table->desc = next;
    adopt_sstables(table);
    if (old->desc.drop_filter_count) /* cells of a dropped column can become visible again */
        lsmi_table_forget_dead_ranges(table);
    if (old->desc.compaction.enabled != desc->compaction.enabled)
        table->maintenance.is_auto_enabled = desc->compaction.enabled;
    pthread_mutex_unlock(&table->lock);
    lsmi_unlock_exclusive(store);

    if (old->desc.caching.rows_per_partition != desc->caching.rows_per_partition)
        lsmi_row_cache_evict(store->caches.rows, &table->id);
    int rc = alter_indexes(table, old->desc.indexer, desc->indexer, err);
    pthread_mutex_unlock(&store->manifest_lock);
    lsmi_desc_release(old);

    if (!desc->captures_changes)
        lsmi_changes_stop(table);
    else if (lsmi_changes_start(table, err) != BASE_OK)
        rc = BASE_E_NOMEM;

    lsmi_compact_schedule(table);
    lsmi_index_schedule_build(table);
    return rc;
}

/* Dropping and truncating. */

/* Retires the version's memtables from index `from` on, which will never be flushed. */
static void retire_memtables(struct lsm_store *store, const struct lsmi_version *version,
                             size_t from)
{
    for (size_t i = from; i < version->memtable_count; i++)
        lsmi_memtable_retire(store, version->memtables[i], i == 0);
}

int lsm_table_drop(struct lsm_store *store, struct lsm_table *table, struct base_err *err)
{
    struct base_buf edit = LSMI_EDIT_INIT;

    pthread_mutex_lock(&store->manifest_lock);
    lsmi_lock_exclusive(store);
    uint64_t low = lsmi_find_oldest_needed_position(store, NULL, table);
    lsmi_unlock_exclusive(store);

    lsmi_edit_drop(&edit, table->id);
    if (store->replayed)
        lsmi_edit_log_low(&edit, low);
    const int rc = lsmi_edit_commit(&edit, &store->manifest, NULL, err);

    if (rc == BASE_OK) {
        (void)!lsmi_ship_truncation(store, table->id, NULL, NULL); /* opening it again does too */
        lsmi_lock_exclusive(store);
        pthread_mutex_lock(&table->lock);
        table->dropped = true;
        lsmi_note_dropped_table(store, table->id);
        lsmi_fences_replace(table, NULL);
        base_hash_remove(&store->tables, &table->in_store);
        retire_memtables(store, table->version, 0);
        for (size_t i = 0; i < table->version->sstable_count; i++)
            lsmi_sst_mark_removed(table->version->sstables[i]);
        pthread_mutex_unlock(&table->lock);
        lsmi_unlock_exclusive(store);
    }
    pthread_mutex_unlock(&store->manifest_lock);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "drop table");

    if (store->replayed)
        lsmi_log_discard(store->log, low);
    lsmi_changes_stop(table);
    lsmi_row_cache_evict(store->caches.rows, &table->id);
    lsmi_table_release(table);
    return BASE_OK;
}

/* Commits the edit that removes the table's SSTables and fences and makes a replay skip its log
 * records before `upto`. */
static int commit_truncation(struct lsm_table *table, const struct lsmi_version *version,
                             uint64_t upto, struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct base_buf edit = LSMI_EDIT_INIT;

    /* Refuse to truncate if the commit log has stopped after a failed write. That write's record
     * may have reached the disk at or after `upto`. A replay would then apply it, although it
     * precedes the truncation. */
    if (store->replayed)
        BASE_TRY(lsmi_log_check_usable(store->log, err));

    /* The edit makes every later replay skip the table's records before `upto`, so the log must be
     * durable up to there. Otherwise a power loss could shorten the log, new writes would reuse
     * positions below `upto`, and a replay would skip them. */
    if (store->replayed)
        BASE_TRY(lsmi_log_sync(store->log, upto, err));
    BASE_TRY(lsmi_changes_save_upto(table, upto, err));
    BASE_TRY(lsmi_ship_truncation(store, table->id, version->memtables[0], err));

    lsmi_edit_flushed(&edit, table->id, upto);
    lsmi_edit_unfence(&edit, &store->manifest, table->id);
    for (size_t i = 0; i < version->sstable_count; i++)
        lsmi_edit_remove(&edit, version->sstables[i]->info.id);

    const int rc = lsmi_edit_commit(&edit, &store->manifest, NULL, err);
    if (rc != BASE_OK) /* the shipped log has a truncation that did not happen */
        (void)!lsmi_log_set_shipping(store->log, false, NULL);
    return rc;
}

/* Disables or enables memtable switches. They are disabled while a truncation's edit is being
 * committed, because the version that follows the edit is built in advance. */
static void set_truncating(struct lsm_table *table, bool truncating)
{
    pthread_mutex_lock(&table->lock);
    table->truncating = truncating;
    pthread_mutex_unlock(&table->lock);
}

/* Discards the table's SSTables and all memtables but the active one. The caller has switched the
 * memtable, so these contain everything written before the switch. */
static int truncate_locked(struct lsm_table *table, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&table->store->manifest_lock);

    struct lsm_store *store = table->store;
    set_truncating(table, true);
    lsmi_lock_exclusive(store);
    struct lsmi_version *version = table->version;
    uint64_t upto = lsmi_store_position(store), from = atomic_load(&table->memtable->log_from);
    if (version->memtable_count > 1)
        upto = version->memtables[1]->log_upto;
    else if (from < upto) /* Keep the writes that arrived after the truncation began. */
        upto = from;
    struct lsmi_version *next =
        lsmi_version_new(NULL, (struct lsmi_version_change){.active = table->memtable});
    lsmi_unlock_exclusive(store);
    const int rc =
        next ? commit_truncation(table, version, upto, err) : base_err_no_memory(err, NULL);
    if (rc == BASE_OK) {
        lsmi_lock_exclusive(store);
        BASE_ASSERT(version == table->version);
        retire_memtables(store, version, 1);
        for (size_t i = 0; i < version->sstable_count; i++)
            lsmi_sst_mark_removed(version->sstables[i]);

        lsmi_change_begin(store, 1);
        pthread_mutex_lock(&table->lock);
        table->flush.job.done += version->memtable_count - 1;
        next = lsmi_version_swap_changed(table, next);
        lsmi_fences_replace(table, NULL);
        pthread_mutex_unlock(&table->lock);
        lsmi_change_end(store);
        lsmi_unlock_exclusive(store);
    }
    set_truncating(table, false);
    lsmi_version_release(next);
    return rc;
}

/* Hides the table's rows from this read-only store. The files stay as they are. */
static int truncate_in_memory(struct lsm_table *table, struct base_err *err)
{
    struct lsm_store *store = table->store;
    struct lsmi_memtable *empty =
        lsmi_memtable_new(LSMI_SHARDS_MAX, &store->memtable_bytes, table->desc->desc.indexer);
    struct lsmi_version *version =
        empty ? lsmi_version_new(NULL, (struct lsmi_version_change){.active = empty}) : NULL;
    lsmi_memtable_release(empty); /* the version holds a reference */
    if (!version)
        return base_err_no_memory(err, "truncate");

    pthread_mutex_lock(&store->manifest_lock);
    lsmi_change_begin(store, 1);
    pthread_mutex_lock(&table->lock);
    table->memtable = empty;
    table->replay_from = store->replay_position;
    version = lsmi_version_swap_changed(table, version);
    lsmi_fences_replace(table, NULL);
    pthread_mutex_unlock(&table->lock);
    lsmi_change_end(store);
    pthread_mutex_unlock(&store->manifest_lock);

    lsmi_version_release(version);
    return BASE_OK;
}

void lsm_table_set_write_error(struct lsm_table *table, int rc)
{
    if (atomic_load(&table->write_error) == rc)
        return;
    lsmi_lock_exclusive(table->store); /* waits for the writes in progress */
    atomic_store(&table->write_error, rc);
    lsmi_unlock_exclusive(table->store);
}

void lsm_table_set_truncated_epoch(struct lsm_table *table, uint64_t epoch)
{
    lsmi_lock_exclusive(table->store); /* waits for the writes in progress */
    if (epoch > atomic_load(&table->truncated_epoch))
        atomic_store(&table->truncated_epoch, epoch);
    lsmi_unlock_exclusive(table->store);
}

void lsm_table_set_removal_epoch(struct lsm_table *table, uint64_t epoch)
{
    atomic_store(&table->removal_epoch, epoch);
}

int64_t lsm_table_get_timestamp_bound(struct lsm_table *table)
{
    if (atomic_load(&table->store->has_unapplied))
        return INT64_MAX;
    pthread_mutex_lock(&table->lock);
    const struct lsmi_version *version = table->version;
    int64_t bound_us = table->is_fenced ? INT64_MAX : INT64_MIN;
    for (size_t i = 0; i < version->memtable_count; i++) {
        const int64_t ts_us = lsmi_memtable_get_ts_max(version->memtables[i]);
        bound_us = ts_us > bound_us ? ts_us : bound_us;
    }
    for (size_t i = 0; i < version->sstable_count; i++) {
        const int64_t ts_us = lsmi_sst_info(version->sstables[i])->ts_max;
        bound_us = ts_us > bound_us ? ts_us : bound_us;
    }
    pthread_mutex_unlock(&table->lock);
    return bound_us;
}

uint64_t lsm_table_get_removal_epoch(struct lsm_table *table)
{
    return atomic_load(&table->removal_epoch);
}

/* Returns the error that was set with lsm_table_set_write_error, or OK. */
static int check_write_error(struct lsm_table *table, struct base_err *err)
{
    const int rc = atomic_load(&table->write_error);
    if (BASE_LIKELY(rc == BASE_OK))
        return rc;
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    base_err_set(err, rc, "%s accepts no writes until a pending schema change is recorded on disk",
                 desc->desc.name);
    lsmi_desc_release(desc);
    return rc;
}

int lsm_table_check_epoch(struct lsm_table *table, uint64_t epoch, struct base_err *err)
{
    const uint64_t truncated = atomic_load(&table->truncated_epoch);
    if (BASE_LIKELY(epoch >= truncated))
        return check_write_error(table, err);
    return base_err_set(
        err, BASE_E_STALE,
        "the request is from epoch %llu, but its table was truncated at epoch %llu; "
        "try again",
        (unsigned long long)epoch, (unsigned long long)truncated);
}

void lsm_table_set_suspended(struct lsm_table *table, bool is_suspended)
{
    if (atomic_load(&table->is_suspended) == is_suspended)
        return;

    lsmi_change_begin(table->store, 1);
    pthread_mutex_lock(&table->lock);
    lsmi_change_note_table(table);
    lsmi_snapshots_pin_table(table);
    atomic_store(&table->is_suspended, is_suspended);
    pthread_mutex_unlock(&table->lock);
    lsmi_change_end(table->store);
}

int lsmi_table_check_suspended(struct lsm_table *table, struct base_err *err)
{
    return BASE_UNLIKELY(atomic_load(&table->is_suspended)) ? lsmi_table_fail_suspended(table, err)
                                                            : BASE_OK;
}

int lsmi_table_fail_suspended(struct lsm_table *table, struct base_err *err)
{
    struct lsmi_desc *desc = lsmi_desc_acquire(table);
    int rc = base_err_set(err, BASE_E_NOSPACE,
                          "table %s is unavailable until its TRUNCATE is recorded on disk; free "
                          "some space and try again",
                          desc->desc.name);
    lsmi_desc_release(desc);
    return rc;
}

int lsm_table_truncate(struct lsm_table *table, struct base_err *err)
{
    struct lsm_store *store = table->store;
    if (store->options.read_only)
        return truncate_in_memory(table, err);
    pthread_mutex_lock(&store->manifest_lock);
    int rc = lsmi_table_switch_memtable(table, false, NULL, err);
    if (rc == BASE_OK)
        rc = truncate_locked(table, err);
    /* Under manifest_lock, no load can commit between the truncation and its change. */
    const struct lsm_changes_schema schema = {.truncated_epoch =
                                                  atomic_load(&table->truncated_epoch)};
    if (rc == BASE_OK)
        rc = lsm_changes_note_schema(table, &schema, err);
    pthread_mutex_unlock(&store->manifest_lock);
    lsmi_row_cache_evict(store->caches.rows, &table->id);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "truncate");
}
