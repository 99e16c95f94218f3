/* The cache of verified objects. A key includes the checksum of the contents, so an entry never
 * becomes invalid. All functions are thread-safe. */
#ifndef FEATURES_PAGES_PROTOCOL_CACHE_H
#define FEATURES_PAGES_PROTOCOL_CACHE_H

#include <stdalign.h>
#include <sys/queue.h>

#include "base/container/hash_table.h"
#include "features/pages/protocol/protocol.h"

struct pagesi_key {
    uint64_t scope; /* as in struct pages_config */
    uint64_t name;  /* combines the database and the object's position */
    uint64_t checksum;
};

/* Reference-counted bytes. They must not change once they have been inserted. */
struct pagesi_entry {
    struct base_hash_entry by_key;
    TAILQ_ENTRY(pagesi_entry) unused;
    struct pagesi_key key;
    unsigned references;
    bool is_inserted;
    size_t len;
    alignas(uint64_t) uint8_t data[];
};

/* Returns a copy of `data`, or `len` zeros if that is NULL, with one reference. Returns NULL if
 * memory is exhausted. */
struct pagesi_entry *pagesi_entry_new(const void *data, size_t len);
/* Offers an entry to the cache, which ignores a duplicate. The caller keeps its reference. */
void pagesi_cache_insert(struct pages_cache *cache, struct pagesi_key key,
                         struct pagesi_entry *entry);
/* Returns a new reference, or NULL. */
struct pagesi_entry *pagesi_cache_find(struct pages_cache *cache, struct pagesi_key key);
/* Releases a reference, which may be NULL. */
void pagesi_cache_release(struct pages_cache *cache, struct pagesi_entry *entry);
/* Does the same, and frees the entry if that was the last reference. */
void pagesi_cache_discard(struct pages_cache *cache, struct pagesi_entry *entry);

#endif
