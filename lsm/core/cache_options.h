/* Options and statistics of a store's key, row and counter caches (lsm/cache/README.md). */
#ifndef LSM_CORE_CACHE_OPTIONS_H
#define LSM_CORE_CACHE_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

/* The key and counter caches are parts of the block cache. The row cache has its own memory. */
enum lsm_cache {
    LSM_CACHE_KEY,     /* the nodes of SSTable indexes */
    LSM_CACHE_ROW,     /* the first rows of partitions, merged from the SSTables */
    LSM_CACHE_COUNTER, /* the data blocks of counter tables */
    LSM_CACHE_COUNT
};

struct lsm_cache_options {
    /* Capacity in bytes; 0 disables the cache. The size of the block cache also limits the key and
     * counter caches. */
    uint64_t size_max;
    /* Minimum time between two background saves of the cache's keys. With 0, the keys are neither
     * saved nor loaded. It must be 0 for the key cache. */
    uint64_t save_period_ns;
};

/* How one table uses the caches. A zeroed struct is CQL's default for a table without counters. */
struct lsm_table_caching {
    bool skips_key_cache;
    bool has_counters;
    uint32_t rows_per_partition; /* 0: the row cache is not used; UINT32_MAX: all rows */
};

/* `hits` and `requests` count from the opening of the store. A request is one search for a key in
 * an SSTable's index, one read of a partition from SSTables, or one read of a counter table's data
 * block. It is a hit if the cache had everything that was needed. */
struct lsm_cache_stats {
    uint64_t entries, size_bytes, capacity_bytes, hits, requests;
};

#endif
