/* The store's use of its caches (lsm/cache/): reading through the row cache, predicting whether the
 * caches can serve a read, and the background job that loads and saves their keys. */
#include "lsm/cache/row_cache.h"
#include "lsm/cache/row_source.h"
#include "lsm/cache/saved_keys.h"
#include "lsm/read/read_private.h"
#include "lsm/sstable/block_map.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/prefetch.h"
#include "lsm/store_private.h"
#include "model/type/key.h"

enum { KEYS_PER_STEP = 16 }; /* each may need a disk read, and lsm_close waits for the step */

/* Options and statistics. */

void lsm_cache_get_stats(struct lsm_store *store, enum lsm_cache which,
                         struct lsm_cache_stats *stats)
{
    if (which == LSM_CACHE_ROW)
        lsmi_row_cache_get_stats(store->caches.rows, stats);
    else
        lsmi_cache_get_part_stats(store->cache, lsmi_cache_get_part(which), stats);
}

void lsm_cache_set_capacity(struct lsm_store *store, enum lsm_cache which, uint64_t bytes)
{
    lsmi_caches_set_capacity(&store->caches, which, bytes);
}

void lsm_cache_invalidate(struct lsm_store *store, enum lsm_cache which)
{
    atomic_store(&store->caches.states[which].needs_load, false); /* cancels the loading of keys */
    if (which == LSM_CACHE_ROW)
        lsmi_row_cache_evict(store->caches.rows, NULL);
    else
        lsmi_cache_evict_part(store->cache, lsmi_cache_get_part(which));
}

/* The row cache. */

/* Returns a reference to the table's version, and sets *cached_rows to its row cache option. */
static struct lsmi_version *acquire_version(struct lsm_table *table, uint32_t *cached_rows)
{
    pthread_mutex_lock(&table->lock);
    struct lsmi_version *version = table->version;
    atomic_fetch_add_explicit(&version->refs, 1, memory_order_relaxed);
    *cached_rows = table->desc->desc.caching.rows_per_partition;
    pthread_mutex_unlock(&table->lock);
    return version;
}

/* Returns the row cache's view of the version for one partition. `near` receives the SSTables at
 * its token, unless there are too many runs. */
static struct lsmi_row_table get_row_table(struct lsm_store *store,
                                           const struct lsmi_version *version, uint32_t cached_rows,
                                           struct base_slice pkey,
                                           struct lsm_sstable *near[LSMI_NEAR_SSTABLES_MAX])
{
    struct lsmi_row_table table = {store->caches.rows, version->sstables, version->sstable_count,
                                   cached_rows};
    if (!pkey.len || version->run_count > LSMI_NEAR_SSTABLES_MAX)
        return table;

    table.sstables = near;
    table.sstable_count = 0;
    for (size_t i = 0; i < version->run_count; i++)
        if ((near[table.sstable_count] = lsmi_version_find(version, i, model_token_get(pkey.data))))
            table.sstable_count++;
    return table;
}

/* An incremental repair reads only some of the SSTables, so it cannot use their cached merge. */
bool lsmi_read_open_row_cache(struct lsmi_read *s, const struct model_read *cmd)
{
    const struct lsmi_row_table table =
        get_row_table(s->store, s->version, s->cached_rows, cmd->pkey, s->near);
    struct model_source *source;
    if (!cmd->pkey.len || cmd->unrepaired_s ||
        !lsmi_row_source_open(&s->row_source, &table, cmd, &source))
        return false;
    if (source)
        s->sources[s->source_count++] = source;
    return true;
}

/* Returns whether a read of the partition may have to load a Bloom filter. */
static bool lacks_filter(const struct lsmi_version *version, struct base_slice pkey)
{
    for (size_t i = 0; i < version->run_count; i++) {
        struct lsm_sstable *sst = lsmi_version_find(version, i, model_token_get(pkey.data));
        if (sst && !atomic_load_explicit(&sst->filter, memory_order_acquire))
            return true;
    }
    return false;
}

/* Returns whether the row cache has everything that `cmd` needs from the version's SSTables. */
static bool is_row_cached(struct lsm_store *store, const struct lsmi_version *version,
                          uint32_t cached_rows, const struct model_read *cmd)
{
    struct lsm_sstable *near[LSMI_NEAR_SSTABLES_MAX];
    const struct lsmi_row_table table = get_row_table(store, version, cached_rows, cmd->pkey, near);
    return !cmd->unrepaired_s && !lacks_filter(version, cmd->pkey) &&
           lsmi_row_source_is_cached(&table, cmd);
}

/* Saving and loading keys. */

static void save_keys(struct lsm_store *store, bool all)
{
    struct base_buf list; /* references to the SSTables of all tables */
    const struct lsmi_tables tables = lsmi_tables_acquire(store);
    if (!tables.items)
        return;

    base_buf_init(&list, SIZE_MAX / 2);
    for (size_t i = 0; i < tables.count; i++) {
        struct lsmi_version *version = lsmi_version_acquire(tables.items[i]);
        for (size_t k = 0; k < version->sstable_count; k++)
            if (base_buf_put(&list, &version->sstables[k], sizeof(struct lsm_sstable *)) == BASE_OK)
                lsmi_sst_acquire(version->sstables[k]);
        lsmi_version_release(version);
    }
    lsmi_tables_release(tables);

    struct lsm_sstable **sstables = (struct lsm_sstable **)(void *)list.data;
    const size_t count = list.len / sizeof(struct lsm_sstable *);
    lsmi_caches_save(&store->caches, sstables, count, lsmi_now_ns(store), all);
    for (size_t i = 0; i < count; i++)
        lsmi_sst_release(sstables[i]);
    base_buf_fini(&list);
}

void lsm_save_caches(struct lsm_store *store)
{
    if (store->replayed && !store->options.read_only)
        save_keys(store, true);
}

/* Loads the data of the next saved key. Returns false if there is none. */
static bool load_next_key(struct lsm_store *store)
{
    struct lsmi_saved_key key;
    uint32_t cached_rows;
    if (!lsmi_caches_next_key(&store->caches, &key))
        return false;
    struct lsm_table *table = lsmi_table_acquire(store, key.table_id);
    if (table) {
        struct lsmi_version *version = acquire_version(table, &cached_rows);
        lsmi_caches_load_key(&store->caches, &key, version->sstables, version->sstable_count,
                             cached_rows);
        lsmi_version_release(version);
        lsmi_table_release(table);
    }
    return true;
}

static enum base_step run_cache_job(struct base_job *job)
{
    struct lsm_store *store = BASE_CONTAINER(job, struct lsm_store, cache_job.base);
    if (!lsmi_is_stopping(store)) {
        size_t loaded = 0;
        while (loaded < KEYS_PER_STEP && load_next_key(store))
            loaded++;
        if (loaded == KEYS_PER_STEP)
            return BASE_STEP_AGAIN;
        if (lsmi_caches_need_save(&store->caches, lsmi_now_ns(store)))
            save_keys(store, false);
    }
    lsmi_store_job_end(job);
    return BASE_STEP_DONE;
}

/* Only reads change what is worth saving, so reads trigger the periodic save. A timer would wake an
 * idle store. */
void lsmi_cache_job_schedule(struct lsm_store *store)
{
    if (!store->replayed || store->options.read_only || lsmi_is_stopping(store) ||
        !(lsmi_caches_need_load(&store->caches) ||
          lsmi_caches_need_save(&store->caches, lsmi_now_ns(store))) ||
        atomic_exchange(&store->cache_job.is_posted, true))
        return;
    lsmi_store_job_init(&store->cache_job, store, "saved caches", BASE_LANE_COMPACT, run_cache_job);
    lsmi_job_post(store, &store->cache_job.base);
}

/* Predicting whether a read may block on the disk. An event loop uses this to read a single row
 * inline when all of its data is in memory. */

bool lsm_is_disk_slow(struct lsm_store *store)
{
    return lsmi_disk_is_slow(lsmi_cache_get_disk(store->cache));
}

/* Returns whether reading one row from the SSTable may need the disk. `key` is the row's partition
 * key followed by its clustering key. The read needs the Bloom filter and, if that matches, the
 * blocks that hold the start of the partition and the row. */
static bool sstable_may_wait(struct lsm_sstable *sst, struct base_slice pkey, struct base_slice key)
{
    if (!sst->cache || !atomic_load_explicit(&sst->filter, memory_order_acquire))
        return true;
    if (!lsmi_sst_may_contain(sst, pkey))
        return false;

    struct lsmi_block *mapped = lsmi_block_map_find(sst, model_token_get(pkey.data));
    lsmi_block_unpin(mapped);
    return !mapped && (!lsmi_sst_descend(&(struct lsmi_sst_target){sst, .key = pkey}, false) ||
                       !lsmi_sst_descend(&(struct lsmi_sst_target){sst, .key = key}, false));
}

#define INLINE_ROWS_MAX 20

/* `cmd` has one slice of one partition. */
static bool slice_may_wait(struct lsm_table *table, const struct model_read *cmd)
{
    uint8_t key[LSM_READ_INLINE_KEY_MAX];
    const struct model_range *row = cmd->slices.ranges;
    if (!row->lo.len || !base_slice_equal(row->lo, row->hi) ||
        cmd->pkey.len + row->lo.len > sizeof key)
        return true;

    memcpy(key, cmd->pkey.data, cmd->pkey.len);
    memcpy(key + cmd->pkey.len, row->lo.data, row->lo.len);

    uint32_t cached_rows;
    struct lsmi_version *version = acquire_version(table, &cached_rows);
    const bool needs_blocks =
        !cached_rows || !is_row_cached(table->store, version, cached_rows, cmd);
    bool waits = false;
    for (size_t i = 0; needs_blocks && i < version->run_count && !waits; i++) {
        struct lsm_sstable *sst = lsmi_version_find(version, i, model_token_get(key));
        waits = sst && lsmi_bounds_may_match(&sst->bounds, cmd->slices) &&
                sstable_may_wait(sst, cmd->pkey, base_slice(key, cmd->pkey.len + row->lo.len));
    }

    lsmi_version_release(version);
    return waits;
}

/* A brief read fails at a block that is not cached. It would wait only for a Bloom filter, or for
 * the read that fills the row cache. */
static bool brief_read_may_wait(struct lsm_table *table, const struct model_read *cmd)
{
    uint32_t cached_rows;
    struct lsmi_version *version = acquire_version(table, &cached_rows);
    const bool waits = cached_rows ? !is_row_cached(table->store, version, cached_rows, cmd)
                                   : lacks_filter(version, cmd->pkey);
    lsmi_version_release(version);
    return waits;
}

bool lsm_read_may_wait(struct lsm_table *table, const struct model_read *cmd)
{
    if (!cmd->pkey.len)
        return !lsmi_index_read_is_empty(table, cmd);
    if (cmd->steps_max)
        return brief_read_may_wait(table, cmd);

    struct model_read one = *cmd;
    bool waits = cmd->slices.count == 0 || cmd->slices.count > INLINE_ROWS_MAX;
    for (size_t i = 0; i < cmd->slices.count && !waits; i++) {
        one.slices = (struct model_slices){&cmd->slices.ranges[i], 1};
        waits = slice_may_wait(table, &one);
    }
    return waits;
}
