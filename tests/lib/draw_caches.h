/* Random cache settings for the simulators: disabled, tiny and ample caches. */
#ifndef TESTS_LIB_DRAW_CACHES_H
#define TESTS_LIB_DRAW_CACHES_H

#include "base/bytes.h"
#include "lsm/core/cache_options.h"
#include "tests/lib/rng.h"

static inline uint64_t draw_cache_size(struct rng *rng)
{
    static const uint64_t sizes[] = {0, 8 << 10, 8 << 10, 64 << 10, 64 << 10, 8 << 20, 8 << 20};
    return sizes[rng_below(rng, BASE_COUNT(sizes))];
}

static inline void draw_cache_options(struct rng *rng, struct lsm_cache_options *options)
{
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++) {
        options[i].size_max = draw_cache_size(rng);
        options[i].save_period_ns = rng_one_in(rng, 8) ? 0 : 1000000;
    }
    options[LSM_CACHE_KEY].save_period_ns = 0;
}

/* `has_counters` only selects the cache for a table's data blocks, so any table can have it. */
static inline struct lsm_table_caching draw_table_caching(struct rng *rng)
{
    static const uint32_t rows[] = {0, 1, 2, 10, UINT32_MAX, UINT32_MAX};
    struct lsm_table_caching caching = {.skips_key_cache = rng_one_in(rng, 4)};
    caching.has_counters = rng_one_in(rng, 3);
    caching.rows_per_partition = rows[rng_below(rng, BASE_COUNT(rows))];
    return caching;
}

#endif
