/* The row cache, which holds the merged content of the SSTables for the first rows of partitions.
 * lsm/cache/README.md explains why it needs no invalidation. All functions are thread-safe. */
#ifndef LSM_CACHE_ROW_CACHE_H
#define LSM_CACHE_ROW_CACHE_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "base/container/hash_table.h"
#include "model/row/merge.h"

struct lsm_cache_stats;
struct lsmi_row_cache;

/* A row or range tombstone marker of an entry. Its clustering key is at offset `at` of the entry's
 * `bytes`, followed by the encoded row or by the marker's two deletions. */
struct lsmi_row_item {
    uint32_t at, key_len;
    uint32_t row_len;     /* 0 for a marker */
    uint32_t last_marker; /* 1 + index of the last marker at or before this item, or 0 */
};

/* The head of one partition, in a single allocation. It is immutable once it has been inserted, and
 * is freed with its last reference. */
struct lsmi_row_entry {
    /* Owned by the cache, under the lock of the entry's shard: */
    struct base_hash_entry in_table;
    TAILQ_ENTRY(lsmi_row_entry) in_lru;

    _Atomic uint32_t refs;
    size_t size; /* bytes allocated */
    struct base_uuid table_id;
    struct model_partition partition;
    uint32_t rows_per_partition; /* the table option with which the entry was built */
    bool is_complete;            /* the partition has no further items */
    /* The block cache's file numbers of the SSTables that were merged, in the version's order. */
    const uint64_t *files;
    size_t file_count;
    const struct lsmi_row_item *items; /* in ascending order of clustering key */
    uint32_t item_count;
    const uint8_t *bytes;
};
void lsmi_row_entry_release(struct lsmi_row_entry *entry); /* accepts NULL */

/* Creates an empty cache with a capacity of 0. Returns NULL if out of memory. */
struct lsmi_row_cache *lsmi_row_cache_new(void);
void lsmi_row_cache_free(struct lsmi_row_cache *cache); /* accepts NULL */
/* Changes the capacity, and evicts the entries that no longer fit. */
void lsmi_row_cache_set_capacity(struct lsmi_row_cache *cache, uint64_t capacity);
uint64_t lsmi_row_cache_get_capacity(const struct lsmi_row_cache *cache);
/* Returns the size in bytes of the largest entry that the cache accepts; 0 if it is disabled. */
size_t lsmi_row_cache_get_entry_limit(const struct lsmi_row_cache *cache);

/* Returns a reference to the partition's entry and marks it as recently used, or returns NULL. The
 * caller must check that the entry was built from the SSTables that it is reading. */
struct lsmi_row_entry *lsmi_row_cache_find(struct lsmi_row_cache *cache, struct base_uuid table_id,
                                           struct base_slice pkey);
/* Inserts an entry in place of the partition's previous one, evicting the least recently used
 * entries if necessary. Does nothing if it is too large or memory is short. The caller keeps its
 * reference. */
void lsmi_row_cache_insert(struct lsmi_row_cache *cache, struct lsmi_row_entry *entry);
/* Evicts the entries of one table, or all entries if `table_id` is NULL. */
void lsmi_row_cache_evict(struct lsmi_row_cache *cache, const struct base_uuid *table_id);
/* Calls `visit` for each entry until it returns false. `visit` runs under a lock of the cache. */
void lsmi_row_cache_visit(struct lsmi_row_cache *cache,
                          bool (*visit)(void *ctx, const struct lsmi_row_entry *entry), void *ctx);

/* Counts one request for the partition `pkey`. */
void lsmi_row_cache_count_request(struct lsmi_row_cache *cache, struct base_slice pkey,
                                  bool is_hit);
void lsmi_row_cache_get_stats(struct lsmi_row_cache *cache, struct lsm_cache_stats *stats);

#endif
