/* The row cache's container (lsm/cache/row_cache.h): a sharded hash table with LRU eviction.
 *
 * Invariants, for each shard under its lock:
 *  1. An entry is in the hash table and in the LRU list, and the cache holds one reference to it.
 *  2. size_bytes is the sum of the entries' costs, and at most the shard's share of the capacity.
 *     An evicted entry lives on, uncounted, until the reads that use it are closed. */
#include "lsm/cache/row_cache.h"

#include <pthread.h>

#include "base/checksum.h"
#include "lsm/core/cache_options.h"
#include "model/type/key.h"

enum {
    SHARDS = 8,
    ENTRY_OVERHEAD = 32,     /* bytes for the allocator's header and the entry's buckets */
    ENTRY_SIZE_MAX = 4 << 20 /* bounds the work that one read spends on filling the cache */
};

struct shard {
    _Alignas(64) pthread_mutex_t lock;
    struct base_hash_table table;
    TAILQ_HEAD(, lsmi_row_entry) lru; /* least recently used first */
    uint64_t size_bytes;
    _Atomic uint64_t hits, misses;
};

struct lsmi_row_cache {
    struct shard shards[SHARDS];
    _Atomic uint64_t capacity;
};

void lsmi_row_entry_release(struct lsmi_row_entry *entry)
{
    if (entry && atomic_fetch_sub_explicit(&entry->refs, 1, memory_order_acq_rel) == 1)
        free(entry);
}

static uint64_t hash_key(struct base_uuid table_id, struct base_slice pkey)
{
    return base_checksum_seeded(pkey.data, pkey.len,
                                base_get_le64(table_id.bytes) ^ base_get_le64(table_id.bytes + 8));
}

static struct shard *get_shard(struct lsmi_row_cache *cache, struct base_slice pkey)
{
    return &cache->shards[(uint64_t)model_token_get(pkey.data) % SHARDS];
}

uint64_t lsmi_row_cache_get_capacity(const struct lsmi_row_cache *cache)
{
    return atomic_load_explicit(&cache->capacity, memory_order_relaxed);
}

static uint64_t get_shard_limit(const struct lsmi_row_cache *cache)
{
    return lsmi_row_cache_get_capacity(cache) / SHARDS;
}

static uint64_t get_cost(const struct lsmi_row_entry *entry)
{
    return entry->size + ENTRY_OVERHEAD;
}

static struct lsmi_row_entry *find_entry(const struct shard *s, uint64_t hash,
                                         struct base_uuid table_id, struct base_slice pkey)
{
    BASE_HASH_FOREACH_MATCH (struct lsmi_row_entry, entry, &s->table, hash, in_table)
        if (base_uuid_equal(entry->table_id, table_id) &&
            base_slice_equal(entry->partition.pkey, pkey))
            return entry;
    return NULL;
}

static void remove_entry(struct shard *s, struct lsmi_row_entry *entry)
{
    base_hash_remove(&s->table, &entry->in_table);
    TAILQ_REMOVE(&s->lru, entry, in_lru);
    s->size_bytes -= get_cost(entry);
    lsmi_row_entry_release(entry);
}

static void shrink_shard(struct shard *s, uint64_t size_bytes)
{
    while (s->size_bytes > size_bytes)
        remove_entry(s, TAILQ_FIRST(&s->lru));
}

struct lsmi_row_cache *lsmi_row_cache_new(void)
{
    struct lsmi_row_cache *cache = aligned_alloc(64, sizeof *cache);
    if (!cache)
        return NULL;
    memset(cache, 0, sizeof *cache);
    for (size_t i = 0; i < SHARDS; i++) {
        pthread_mutex_init(&cache->shards[i].lock, NULL);
        TAILQ_INIT(&cache->shards[i].lru);
    }
    return cache;
}

void lsmi_row_cache_free(struct lsmi_row_cache *cache)
{
    if (!cache)
        return;
    for (struct shard *s = cache->shards; s < cache->shards + SHARDS; s++) {
        shrink_shard(s, 0);
        BASE_ASSERT(s->table.count == 0);
        base_hash_fini(&s->table);
        pthread_mutex_destroy(&s->lock);
    }
    free(cache);
}

void lsmi_row_cache_set_capacity(struct lsmi_row_cache *cache, uint64_t capacity)
{
    atomic_store(&cache->capacity, capacity);
    for (struct shard *s = cache->shards; s < cache->shards + SHARDS; s++) {
        pthread_mutex_lock(&s->lock);
        shrink_shard(s, get_shard_limit(cache));
        pthread_mutex_unlock(&s->lock);
    }
}

size_t lsmi_row_cache_get_entry_limit(const struct lsmi_row_cache *cache)
{
    const uint64_t limit = get_shard_limit(cache) / 2;
    return limit < ENTRY_SIZE_MAX ? (size_t)limit : ENTRY_SIZE_MAX;
}

struct lsmi_row_entry *lsmi_row_cache_find(struct lsmi_row_cache *cache, struct base_uuid table_id,
                                           struct base_slice pkey)
{
    const uint64_t hash = hash_key(table_id, pkey);
    struct shard *s = get_shard(cache, pkey);
    pthread_mutex_lock(&s->lock);
    struct lsmi_row_entry *entry = find_entry(s, hash, table_id, pkey);
    if (entry) {
        atomic_fetch_add_explicit(&entry->refs, 1, memory_order_relaxed);
        TAILQ_REMOVE(&s->lru, entry, in_lru);
        TAILQ_INSERT_TAIL(&s->lru, entry, in_lru);
    }
    pthread_mutex_unlock(&s->lock);
    return entry;
}

void lsmi_row_cache_insert(struct lsmi_row_cache *cache, struct lsmi_row_entry *entry)
{
    const struct base_slice pkey = entry->partition.pkey;
    struct shard *s = get_shard(cache, pkey);
    const uint64_t hash = hash_key(entry->table_id, pkey);
    pthread_mutex_lock(&s->lock);
    struct lsmi_row_entry *previous = find_entry(s, hash, entry->table_id, pkey);
    if (previous)
        remove_entry(s, previous);
    const uint64_t limit = get_shard_limit(cache), cost = get_cost(entry);
    if (cost <= limit) {
        shrink_shard(s, limit - cost);
        atomic_fetch_add_explicit(&entry->refs, 1, memory_order_relaxed);
        base_hash_insert(&s->table, &entry->in_table, hash);
        TAILQ_INSERT_TAIL(&s->lru, entry, in_lru);
        s->size_bytes += cost;
    }
    pthread_mutex_unlock(&s->lock);
}

void lsmi_row_cache_evict(struct lsmi_row_cache *cache, const struct base_uuid *table_id)
{
    for (struct shard *s = cache->shards; s < cache->shards + SHARDS; s++) {
        pthread_mutex_lock(&s->lock);
        for (struct lsmi_row_entry *entry = TAILQ_FIRST(&s->lru), *next; entry; entry = next) {
            next = TAILQ_NEXT(entry, in_lru);
            if (!table_id || base_uuid_equal(entry->table_id, *table_id))
                remove_entry(s, entry);
        }
        pthread_mutex_unlock(&s->lock);
    }
}

void lsmi_row_cache_visit(struct lsmi_row_cache *cache,
                          bool (*visit)(void *ctx, const struct lsmi_row_entry *entry), void *ctx)
{
    bool more = true;
    for (struct shard *s = cache->shards; more && s < cache->shards + SHARDS; s++) {
        pthread_mutex_lock(&s->lock);
        for (const struct lsmi_row_entry *entry = TAILQ_FIRST(&s->lru); more && entry;
             entry = TAILQ_NEXT(entry, in_lru))
            more = visit(ctx, entry);
        pthread_mutex_unlock(&s->lock);
    }
}

void lsmi_row_cache_count_request(struct lsmi_row_cache *cache, struct base_slice pkey, bool is_hit)
{
    struct shard *s = get_shard(cache, pkey);
    atomic_fetch_add_explicit(is_hit ? &s->hits : &s->misses, 1, memory_order_relaxed);
}

void lsmi_row_cache_get_stats(struct lsmi_row_cache *cache, struct lsm_cache_stats *stats)
{
    *stats = (struct lsm_cache_stats){.capacity_bytes = lsmi_row_cache_get_capacity(cache)};
    for (struct shard *s = cache->shards; s < cache->shards + SHARDS; s++) {
        pthread_mutex_lock(&s->lock);
        stats->entries += s->table.count;
        stats->size_bytes += s->size_bytes;
        pthread_mutex_unlock(&s->lock);
        const uint64_t hits = atomic_load_explicit(&s->hits, memory_order_relaxed);
        stats->hits += hits;
        stats->requests += hits + atomic_load_explicit(&s->misses, memory_order_relaxed);
    }
}
