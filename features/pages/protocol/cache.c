/* An LRU cache (cache.h). An inserted entry is in the list `unused` while it has no reference. */
#include "features/pages/protocol/cache.h"

#include <pthread.h>

struct db_cache {
    pthread_mutex_t mutex;
    struct base_hash_table entries;
    TAILQ_HEAD(, dbi_entry) unused; /* the least recently used comes first */
    size_t bytes, bytes_max;
};

struct db_cache *db_cache_new(size_t bytes_max)
{
    struct db_cache *cache = calloc(1, sizeof *cache);
    if (!cache)
        return NULL;

    pthread_mutex_init(&cache->mutex, NULL);
    TAILQ_INIT(&cache->unused);
    cache->bytes_max = bytes_max;
    return cache;
}

void db_cache_free(struct db_cache *cache)
{
    db_cache_set_limit(cache, 0);
    BASE_ASSERT(cache->entries.count == 0);
    base_hash_fini(&cache->entries);
    pthread_mutex_destroy(&cache->mutex);
    free(cache);
}

void db_cache_lock(struct db_cache *cache)
{
    pthread_mutex_lock(&cache->mutex);
}

void db_cache_unlock(struct db_cache *cache)
{
    pthread_mutex_unlock(&cache->mutex);
}

static void free_entry(struct db_cache *cache, struct dbi_entry *entry)
{
    if (entry->is_inserted) {
        base_hash_remove(&cache->entries, &entry->by_key);
        cache->bytes -= sizeof *entry + entry->len;
    }
    free(entry);
}

static void evict(struct db_cache *cache)
{
    while (cache->bytes > cache->bytes_max && !TAILQ_EMPTY(&cache->unused)) {
        struct dbi_entry *oldest = TAILQ_FIRST(&cache->unused);
        TAILQ_REMOVE(&cache->unused, oldest, unused);
        free_entry(cache, oldest);
    }
}

void db_cache_set_limit(struct db_cache *cache, size_t bytes_max)
{
    db_cache_lock(cache);
    cache->bytes_max = bytes_max;
    evict(cache);
    db_cache_unlock(cache);
}

size_t db_cache_get_limit(struct db_cache *cache)
{
    db_cache_lock(cache);
    const size_t bytes_max = cache->bytes_max;
    db_cache_unlock(cache);
    return bytes_max;
}

struct dbi_entry *dbi_entry_new(const void *data, size_t len)
{
    struct dbi_entry *entry = malloc(sizeof *entry + len);
    if (!entry)
        return NULL;

    *entry = (struct dbi_entry){.references = 1, .len = len};
    if (data)
        memcpy(entry->data, data, len);
    else
        memset(entry->data, 0, len);
    return entry;
}

static struct dbi_entry *find_entry(struct db_cache *cache, struct dbi_key key)
{
    BASE_HASH_FOREACH_MATCH (struct dbi_entry, entry, &cache->entries, key.checksum, by_key) {
        if (entry->key.name == key.name && entry->key.scope == key.scope)
            return entry;
    }
    return NULL;
}

void dbi_cache_insert(struct db_cache *cache, struct dbi_key key, struct dbi_entry *entry)
{
    db_cache_lock(cache);
    if (!entry->is_inserted) {
        entry->key = key;
        entry->is_inserted = !find_entry(cache, key);
        if (entry->is_inserted) {
            base_hash_insert(&cache->entries, &entry->by_key, key.checksum);
            cache->bytes += sizeof *entry + entry->len;
            evict(cache);
        }
    }
    db_cache_unlock(cache);
}

struct dbi_entry *dbi_cache_find(struct db_cache *cache, struct dbi_key key)
{
    db_cache_lock(cache);
    struct dbi_entry *entry = find_entry(cache, key);
    if (entry && entry->references++ == 0)
        TAILQ_REMOVE(&cache->unused, entry, unused);
    db_cache_unlock(cache);
    return entry;
}

static void release(struct db_cache *cache, struct dbi_entry *entry, bool keeps)
{
    if (!entry)
        return;

    db_cache_lock(cache);
    BASE_ASSERT(entry->references > 0);
    if (--entry->references == 0) {
        if (keeps && entry->is_inserted)
            TAILQ_INSERT_TAIL(&cache->unused, entry, unused);
        else
            free_entry(cache, entry);
        evict(cache);
    }
    db_cache_unlock(cache);
}

void dbi_cache_release(struct db_cache *cache, struct dbi_entry *entry)
{
    release(cache, entry, true);
}

void dbi_cache_discard(struct db_cache *cache, struct dbi_entry *entry)
{
    release(cache, entry, false);
}
