/* An LRU cache (cache.h). An inserted entry is in the list `unused` while it has no reference. */
#include "features/pages/protocol/cache.h"

#include <pthread.h>

struct pages_cache {
    pthread_mutex_t mutex;
    struct base_hash_table entries;
    TAILQ_HEAD(, pagesi_entry) unused; /* the least recently used comes first */
    size_t bytes, bytes_max;
};

struct pages_cache *pages_cache_new(size_t bytes_max)
{
    struct pages_cache *cache = calloc(1, sizeof *cache);
    if (!cache)
        return NULL;

    pthread_mutex_init(&cache->mutex, NULL);
    TAILQ_INIT(&cache->unused);
    cache->bytes_max = bytes_max;
    return cache;
}

void pages_cache_free(struct pages_cache *cache)
{
    pages_cache_set_limit(cache, 0);
    BASE_ASSERT(cache->entries.count == 0);
    base_hash_fini(&cache->entries);
    pthread_mutex_destroy(&cache->mutex);
    free(cache);
}

void pages_cache_lock(struct pages_cache *cache)
{
    pthread_mutex_lock(&cache->mutex);
}

void pages_cache_unlock(struct pages_cache *cache)
{
    pthread_mutex_unlock(&cache->mutex);
}

static void free_entry(struct pages_cache *cache, struct pagesi_entry *entry)
{
    if (entry->is_inserted) {
        base_hash_remove(&cache->entries, &entry->by_key);
        cache->bytes -= sizeof *entry + entry->len;
    }
    free(entry);
}

static void evict(struct pages_cache *cache)
{
    while (cache->bytes > cache->bytes_max && !TAILQ_EMPTY(&cache->unused)) {
        struct pagesi_entry *oldest = TAILQ_FIRST(&cache->unused);
        TAILQ_REMOVE(&cache->unused, oldest, unused);
        free_entry(cache, oldest);
    }
}

void pages_cache_set_limit(struct pages_cache *cache, size_t bytes_max)
{
    pages_cache_lock(cache);
    cache->bytes_max = bytes_max;
    evict(cache);
    pages_cache_unlock(cache);
}

size_t pages_cache_get_limit(struct pages_cache *cache)
{
    pages_cache_lock(cache);
    const size_t bytes_max = cache->bytes_max;
    pages_cache_unlock(cache);
    return bytes_max;
}

struct pagesi_entry *pagesi_entry_new(const void *data, size_t len)
{
    struct pagesi_entry *entry = malloc(sizeof *entry + len);
    if (!entry)
        return NULL;

    *entry = (struct pagesi_entry){.references = 1, .len = len};
    if (data)
        memcpy(entry->data, data, len);
    else
        memset(entry->data, 0, len);
    return entry;
}

static struct pagesi_entry *find_entry(struct pages_cache *cache, struct pagesi_key key)
{
    BASE_HASH_FOREACH_MATCH (struct pagesi_entry, entry, &cache->entries, key.checksum, by_key) {
        if (entry->key.name == key.name && entry->key.scope == key.scope)
            return entry;
    }
    return NULL;
}

void pagesi_cache_insert(struct pages_cache *cache, struct pagesi_key key,
                         struct pagesi_entry *entry)
{
    pages_cache_lock(cache);
    if (!entry->is_inserted) {
        entry->key = key;
        entry->is_inserted = !find_entry(cache, key);
        if (entry->is_inserted) {
            base_hash_insert(&cache->entries, &entry->by_key, key.checksum);
            cache->bytes += sizeof *entry + entry->len;
            evict(cache);
        }
    }
    pages_cache_unlock(cache);
}

struct pagesi_entry *pagesi_cache_find(struct pages_cache *cache, struct pagesi_key key)
{
    pages_cache_lock(cache);
    struct pagesi_entry *entry = find_entry(cache, key);
    if (entry && entry->references++ == 0)
        TAILQ_REMOVE(&cache->unused, entry, unused);
    pages_cache_unlock(cache);
    return entry;
}

static void release(struct pages_cache *cache, struct pagesi_entry *entry, bool keeps)
{
    if (!entry)
        return;

    pages_cache_lock(cache);
    BASE_ASSERT(entry->references > 0);
    if (--entry->references == 0) {
        if (keeps && entry->is_inserted)
            TAILQ_INSERT_TAIL(&cache->unused, entry, unused);
        else
            free_entry(cache, entry);
        evict(cache);
    }
    pages_cache_unlock(cache);
}

void pagesi_cache_release(struct pages_cache *cache, struct pagesi_entry *entry)
{
    release(cache, entry, true);
}

void pagesi_cache_discard(struct pages_cache *cache, struct pagesi_entry *entry)
{
    release(cache, entry, false);
}
