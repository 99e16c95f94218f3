/* Tests the block cache. It must not return a block of another file, free a pinned block, exceed
 * its size limit, or let a scan evict hot blocks. */
#include <pthread.h>

#include "lsm/sstable/block.h"
#include "lsm/sstable/format.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"

enum { SIZE = 4000 };

static struct lsmi_block *block_of(uint64_t file, uint64_t offset)
{
    struct lsmi_block *b = lsmi_block_new(SIZE);
    b->file = file;
    b->offset = offset;
    base_put_le64(b->bytes, file);
    base_put_le64(b->bytes + 8, offset);
    return b;
}

static void offer(struct lsmi_cache *cache, uint64_t file, uint64_t offset, bool scan)
{
    struct lsmi_block *b = block_of(file, offset);
    lsmi_cache_offer(cache, LSMI_PART_DATA, b, scan);
    lsmi_block_unpin(b);
}

static bool has(struct lsmi_cache *cache, uint64_t file, uint64_t offset)
{
    struct lsmi_block *b = lsmi_cache_find(cache, LSMI_PART_DATA, file, offset);
    if (b)
        ck_assert(base_get_le64(b->bytes) == file && base_get_le64(b->bytes + 8) == offset);
    lsmi_block_unpin(b);
    return b != NULL;
}

static struct lsmi_cache_stats stats_of(struct lsmi_cache *cache)
{
    struct lsmi_cache_stats stats;
    lsmi_cache_get_stats(cache, &stats);
    return stats;
}

TEST_GROUP(.timeout_s = 60);

TEST(finds_what_was_offered)
{
    struct lsmi_cache *cache = lsmi_cache_new(64 << 20);
    for (uint64_t i = 0; i < 3000; i++)
        offer(cache, i % 3, i * 100, false);
    for (uint64_t i = 0; i < 3000; i++)
        ck_assert(has(cache, i % 3, i * 100) && !has(cache, i % 3 + 1, i * 100) &&
                  !has(cache, i % 3, i * 100 + 1));
    struct lsmi_cache_stats stats = stats_of(cache);
    ck_assert_uint_eq(stats.entries, 3000);
    ck_assert_uint_eq(stats.hits, 3000);
    ck_assert_uint_eq(stats.misses, 6000);
    ck_assert_uint_ge(stats.size_bytes, 3000 * SIZE);
    offer(cache, 1, 100, false); /* a duplicate changes nothing */
    ck_assert_uint_eq(stats_of(cache).entries, 3000);
    lsmi_cache_evict_file(cache, 1);
    ck_assert_uint_eq(stats_of(cache).entries, 2000);
    ck_assert(!has(cache, 1, 100) && has(cache, 2, 200));
    lsmi_cache_free(cache);
}

TEST(capacity_zero_evicts_hot_blocks)
{
    struct lsmi_cache *cache = lsmi_cache_new(64 << 20);
    for (uint64_t i = 0; i < 3000; i++)
        offer(cache, 1, i, false);
    for (uint64_t i = 0; i < 10 * 3000; i++)
        ck_assert(has(cache, 1, i % 3000));
    lsmi_cache_set_part_capacity(cache, LSMI_PART_DATA, 0);
    ck_assert_uint_eq(stats_of(cache).entries, 0);
    lsmi_cache_free(cache);
}

TEST(stays_within_its_limit)
{
    for (size_t limit = 10000; limit <= 16u << 20; limit *= 7) {
        struct lsmi_cache *cache = lsmi_cache_new(limit);
        for (uint64_t i = 0; i < 9000; i++) {
            offer(cache, 1, i, false);
            ck_assert_uint_le(stats_of(cache).size_bytes, limit);
        }
        ck_assert_uint_ge(stats_of(cache).size_bytes, limit / 2 < SIZE ? 0 : limit / 2 - SIZE);
        lsmi_cache_charge(cache, (int64_t)limit / 2); /* Bloom filters count against the limit */
        for (uint64_t i = 0; i < 9000; i++)
            offer(cache, 2, i, false);
        ck_assert_uint_le(stats_of(cache).size_bytes, limit + SIZE);
        lsmi_cache_charge(cache, -(int64_t)limit / 2);
        lsmi_cache_free(cache);
    }
}

TEST(scan_does_not_evict_hot_blocks)
{
    struct lsmi_cache *cache = lsmi_cache_new(1 << 20);
    for (uint64_t i = 0; i < 100; i++)
        offer(cache, 1, i, false);
    for (uint64_t i = 100; i < 100000; i++)
        offer(cache, 2, i, true); /* a scan only fills free capacity */
    for (uint64_t i = 0; i < 100; i++)
        ck_assert(has(cache, 1, i));
    for (uint64_t i = 0; i < 1000;
         i++) { /* point reads of cold blocks evict other cold blocks first */
        offer(cache, 3, i, false);
        ck_assert(has(cache, 1, i % 20));
    }
    lsmi_cache_free(cache);
}

TEST(blocks_read_once_evict_nothing)
{
    struct lsmi_cache *cache = lsmi_cache_new(1 << 20);
    for (uint64_t i = 0; i < 10000; i++) /* each block once, far beyond the capacity */
        offer(cache, 1, i, false);
    size_t left = 0;
    for (uint64_t i = 0; i < 100; i++)
        left += has(cache, 1, i);
    ck_assert_uint_eq(left, 100); /* the first blocks are still cached */
    offer(cache, 2, 7, false);
    ck_assert(!has(cache, 2, 7));
    offer(cache, 2, 7, false); /* admitted on the second request */
    ck_assert(has(cache, 2, 7));
    lsmi_cache_free(cache);
}

TEST(a_pinned_block_outlives_its_eviction)
{
    struct lsmi_cache *cache = lsmi_cache_new(100000);
    offer(cache, 1, 5, false);
    struct lsmi_block *b = lsmi_cache_find(cache, LSMI_PART_DATA, 1, 5);
    for (uint64_t i = 0; i < 1000; i++)
        offer(cache, 2, i, false);
    lsmi_cache_evict_file(cache, 1);
    ck_assert(!has(cache, 1, 5));
    ck_assert_uint_eq(base_get_le64(b->bytes + 8), 5);
    lsmi_block_unpin(b);
    lsmi_cache_free(cache);
}

static void *hammer(void *arg)
{
    struct lsmi_cache *cache = arg;
    struct rng rng = rng_seeded((uint64_t)(uintptr_t)&rng);
    for (int i = 0; i < 40000; i++) {
        uint64_t offset = rng_below(&rng, 600), file = rng_below(&rng, 2);
        if (!has(cache, file, offset))
            offer(cache, file, offset, rng_chance(&rng, 20));
        if (rng_one_in(&rng, 5000))
            lsmi_cache_evict_file(cache, file);
    }
    return NULL;
}

TEST(many_threads)
{
    struct lsmi_cache *cache = lsmi_cache_new(1 << 20);
    pthread_t threads[4];
    for (int i = 0; i < 4; i++)
        ck_assert_int_eq(pthread_create(&threads[i], NULL, hammer, cache), 0);
    for (int i = 0; i < 4; i++)
        pthread_join(threads[i], NULL);
    ck_assert_uint_le(stats_of(cache).size_bytes, 1 << 20);
    lsmi_cache_free(cache);
}
