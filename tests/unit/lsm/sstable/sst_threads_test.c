/* Tests concurrent reads of one SSTable. It is a program of its own because it runs under TSan,
 * where the single-threaded cases of sst_test.c would take minutes. */
#include <pthread.h>

#include "lsm/lsm.h"
#include "lsm/sstable/format.h"
#include "model/row/read.h"
#include "tests/lib/ck.h"
#include "tests/lib/sim_fs.h"
#include "tests/unit/lsm/sstable/sst_lib.h"

static const char path[] = "t.sst";

TEST_GROUP(.timeout_s = 120);

struct reader {
    struct lsm_sstable *sst;
    const struct model *m;
    uint64_t seed;
    uint64_t rows;
};

/* Counts successful point reads for the main thread to check, because Check's assertions must not
 * run on other threads. */
static void *read_points(void *arg)
{
    struct reader *r = arg;
    struct rng rng = rng_seeded(r->seed);
    struct lsmi_sst_source src = {0};
    struct model_read cmd = MODEL_READ_INIT;
    struct model_partition p;
    struct model_item item;
    cmd.slices = slices_whole;
    for (int i = 0; i < 3000; i++) {
        const struct sst_model_partition *wanted = &r->m->partitions[rng_below(&rng, r->m->count)];
        cmd.pkey = wanted->pkey;
        cmd.reversed = i & 1;
        bool ok = lsmi_sst_may_contain(r->sst, cmd.pkey) &&
                  lsmi_sst_source_init(&src, r->sst, &cmd, NULL) == BASE_OK;
        ok = ok && src.source.ops->partition(&src.source, &p, NULL) == BASE_OK &&
             base_slice_equal(p.pkey, cmd.pkey);
        uint64_t rows = 0;
        while (ok && src.source.ops->next(&src.source, &item, NULL) == BASE_OK &&
               item.kind != MODEL_ITEM_END)
            rows++;
        src.source.ops->close(&src.source);
        r->rows += ok && rows == wanted->item_count;
    }
    lsmi_sst_source_fini(&src);
    return NULL;
}

TEST(many_threads_read_one_table)
{
    static const struct sst_model_shape shape = {
        .partitions = 500, .items_max = 30, .value_max = 60, .components = 2, .marker_percent = 10};
    struct rng rng = rng_seeded(21);
    struct sim_fs *fs = sim_fs_new(1);
    struct lsmi_cache *cache = lsmi_cache_new(100000);
    struct model m;
    sst_model_make(&m, &rng, &shape);
    struct lsmi_sst_params params = test_params(sim_fs_port(fs), path);
    sst_model_write(&m, &params, NULL);

    struct base_err err;
    struct lsm_sstable *sst;
    ck_ok(lsmi_sst_open(sim_fs_port(fs), path, cache, &sst, &err), err);

    pthread_t threads[4];
    struct reader readers[4];
    for (uint64_t i = 0; i < 4; i++) {
        readers[i] = (struct reader){sst, &m, i, 0};
        ck_assert_int_eq(pthread_create(&threads[i], NULL, read_points, &readers[i]), 0);
    }
    for (int i = 0; i < 4; i++) {
        pthread_join(threads[i], NULL);
        ck_assert_uint_eq(readers[i].rows, 3000);
    }
    lsmi_sst_release(sst);
    lsmi_cache_free(cache);
    sst_model_free(&m);
    sim_fs_free(fs);
}

enum { FILES = 6, READS = 20000 };

struct mapped_reader {
    struct lsm_sstable **files;
    const struct model *m;
    uint64_t seed, correct;
};

/* Returns whether the source has exactly the items of the partition. */
static bool has_items(struct model_source *src, const struct sst_model_partition *wanted)
{
    struct model_item item;
    for (size_t i = 0; i < wanted->item_count; i++)
        if (src->ops->next(src, &item, NULL) != BASE_OK || item.kind != wanted->items[i].kind ||
            !base_slice_equal(item.ckey, wanted->items[i].ckey) ||
            (item.kind == MODEL_ITEM_ROW && !base_slice_equal(item.row, wanted->items[i].row)))
            return false;
    return src->ops->next(src, &item, NULL) == BASE_OK && item.kind == MODEL_ITEM_END;
}

static void *read_mapped(void *arg)
{
    struct mapped_reader *r = arg;
    struct rng rng = rng_seeded(r->seed);
    struct lsmi_sst_source src = {0};
    struct model_read cmd = MODEL_READ_INIT;
    struct model_partition p;
    cmd.slices = slices_whole;

    for (int i = 0; i < READS; i++) {
        const struct sst_model_partition *wanted = &r->m->partitions[rng_below(&rng, r->m->count)];
        struct lsm_sstable *sst = r->files[rng_below(&rng, FILES)];
        cmd.pkey = wanted->pkey;
        r->correct += lsmi_sst_source_open_partition(&src, sst, &cmd, &p, NULL) == BASE_OK &&
                      base_slice_equal(p.pkey, cmd.pkey) &&
                      model_deletion_equal(p.deletion, wanted->deletion) &&
                      base_slice_equal(p.static_row, wanted->static_row) &&
                      has_items(&src.source, wanted);
        model_source_close(&src.source);
    }
    lsmi_sst_source_fini(&src);
    return NULL;
}

/* The cache can hold each file, but not all of them. Without the marks of the slots, it would free
 * a block that a reader is about to pin. */
TEST(mapped_blocks_are_evicted_under_readers)
{
    static const struct sst_model_shape shape = {.partitions = 1500,
                                                 .items_max = 2,
                                                 .value_max = 20,
                                                 .components = 1,
                                                 .marker_percent = 2,
                                                 .static_percent = 2,
                                                 .deletion_percent = 2};
    struct rng rng = rng_seeded(22);
    struct sim_fs *fs = sim_fs_new(1);
    struct model m;
    struct lsm_sstable_info info;
    sst_model_make(&m, &rng, &shape);
    struct lsmi_sst_params params = test_params(sim_fs_port(fs), path);
    params.block_size = 4096;
    sst_model_write(&m, &params, &info);

    struct base_err err;
    struct lsmi_cache *cache = lsmi_cache_new(FILES * info.data_bytes_uncompressed * 2 / 3);
    struct lsm_sstable *files[FILES];
    for (int i = 0; i < FILES; i++)
        ck_ok(lsmi_sst_open(sim_fs_port(fs), path, cache, &files[i], &err), err);

    pthread_t threads[4];
    struct mapped_reader readers[4];
    for (uint64_t i = 0; i < 4; i++) {
        readers[i] = (struct mapped_reader){files, &m, i, 0};
        ck_assert_int_eq(pthread_create(&threads[i], NULL, read_mapped, &readers[i]), 0);
    }
    for (int i = 0; i < 4; i++) {
        pthread_join(threads[i], NULL);
        ck_assert_uint_eq(readers[i].correct, READS);
    }

    struct lsmi_cache_stats stats;
    lsmi_cache_get_stats(cache, &stats);
    ck_assert_uint_gt(stats.map_hits, READS / 4);
    ck_assert_uint_gt(stats.misses, 4 * FILES * info.block_count);

    /* The maps give their memory back. */
    for (int i = 0; i < FILES; i++)
        lsmi_sst_release(files[i]);
    lsmi_cache_get_stats(cache, &stats);
    ck_assert_uint_eq(stats.size_bytes, 0);

    lsmi_cache_free(cache);
    sst_model_free(&m);
    sim_fs_free(fs);
}
