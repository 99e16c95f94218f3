/* Tests size-tiered compaction (STCS). Picking the wrong SSTables causes write amplification, and
 * picking none makes reads touch ever more files. The cases are adapted from Cassandra's
 * SizeTieredCompactionStrategyTest. */
#include "lsm/compaction/planner.h"
#include "tests/lib/ck.h"

#define MiB ((uint64_t)1 << 20)

static int64_t scratch[64];

static struct model_compaction options_of(int64_t min, int64_t max, uint64_t min_size)
{
    struct model_compaction options = model_compaction_get_defaults(MODEL_STRATEGY_SIZE_TIERED);
    options.min_threshold = min;
    options.max_threshold = max;
    options.min_sstable_size = (int64_t)min_size;
    return options;
}

/* Returns the number of SSTables picked, and stores their total size in `sum`. */
static size_t pick(const uint64_t *sizes, size_t n, struct model_compaction options, uint64_t *sum)
{
    struct lsm_sstable_info infos[64];
    struct lsmi_candidate files[64];
    for (size_t i = 0; i < n; i++) {
        infos[i] = (struct lsm_sstable_info){.id = i, .file_size = sizes[i]};
        files[i] = (struct lsmi_candidate){.info = &infos[i]};
    }
    struct lsmi_plan plan = {.options = &options,
                             .files = files,
                             .count = n,
                             .scratch = scratch,
                             .space = UINT64_MAX,
                             .file_size = 1 << 30};
    lsmi_plan_next(&plan);
    *sum = plan.input_bytes;
    return plan.input_count;
}

TEST(nothing_to_do)
{
    uint64_t sum, sizes[] = {100 * MiB, 1000 * MiB, 10000 * MiB, 90 * MiB};
    ck_assert_uint_eq(pick(sizes, 0, options_of(4, 32, 50 * MiB), &sum), 0);
    ck_assert_uint_eq(pick(sizes, 4, options_of(4, 32, 50 * MiB), &sum), 0);
    /* A single SSTable is never rewritten. */
    ck_assert_uint_eq(pick(sizes, 1, options_of(1, 32, 50 * MiB), &sum), 0);
}

TEST(similar_sizes_make_a_bucket)
{
    uint64_t sum,
        sizes[] = {100 * MiB, 1000 * MiB, 110 * MiB, 1100 * MiB, 90 * MiB, 120 * MiB, 900 * MiB};
    ck_assert_uint_eq(pick(sizes, 7, options_of(4, 32, 50 * MiB), &sum), 4);
    ck_assert_uint_eq(sum, 420 * MiB);
}

TEST(small_tables_belong_together)
{
    uint64_t sum, sizes[] = {10000, 4 * MiB, 49 * MiB, 500000, 2 * MiB, 400 * MiB};
    ck_assert_uint_eq(pick(sizes, 6, options_of(4, 32, 50 * MiB), &sum), 5);
    /* Without min_sstable_size, they fall into separate buckets. */
    ck_assert_uint_eq(pick(sizes, 6, options_of(4, 32, 1), &sum), 0);
}

TEST(tiny_tables_do_not_rewrite_a_larger_one)
{
    uint64_t sum, sizes[] = {4 * MiB, 400, 500, 600, 9000};
    ck_assert_uint_eq(pick(sizes, 4, options_of(4, 32, 8 * MiB), &sum), 0);
    ck_assert_uint_eq(pick(sizes, 5, options_of(4, 32, 8 * MiB), &sum), 4);
    ck_assert_uint_eq(sum, 10500);
}

TEST_LOOP(a_small_file_of_many_rows_is_not_rewritten_with_every_flush, 0, 2)
{
    const struct model_compaction options = options_of(4, 32, 8 * MiB);
    struct lsm_sstable_info infos[4];
    struct lsmi_candidate files[4];
    for (size_t i = 0; i < 4; i++) {
        const uint64_t size = i < 3 ? MiB : 4 * MiB;
        infos[i] = (struct lsm_sstable_info){.id = i,
                                             .file_size = size,
                                             .data_bytes_uncompressed = 12 * size,
                                             .columnar_block_count = (uint64_t)_i};
        files[i] = (struct lsmi_candidate){.info = &infos[i]};
    }
    struct lsmi_plan plan = {.options = &options,
                             .files = files,
                             .count = 4,
                             .scratch = scratch,
                             .space = UINT64_MAX,
                             .file_size = 1 << 30};
    lsmi_plan_next(&plan);
    ck_assert_uint_eq(plan.input_count, _i ? 0 : 4);
}

TEST_LOOP(the_largest_rows_of_the_inputs_fit_into_memory, 0, 3)
{
    static const uint64_t row_sizes[] = {MiB, 8 * MiB, 40 * MiB}, input_counts[] = {6, 3, 2};
    const struct model_compaction options = options_of(4, 32, 50 * MiB);
    struct lsm_sstable_info infos[6];
    struct lsmi_candidate files[6];
    for (size_t i = 0; i < 6; i++) {
        infos[i] = (struct lsm_sstable_info){
            .id = i, .file_size = 40 * MiB, .large_row_size_max = row_sizes[_i]};
        files[i] = (struct lsmi_candidate){.info = &infos[i]};
    }

    struct lsmi_plan plan = {.options = &options,
                             .files = files,
                             .count = 6,
                             .scratch = scratch,
                             .space = UINT64_MAX,
                             .file_size = 1 << 30,
                             .row_bytes_max = 24 * MiB};
    lsmi_plan_next(&plan);
    ck_assert_uint_eq(plan.input_count, input_counts[_i]);
}

TEST(bucket_with_smaller_mean_is_preferred)
{
    uint64_t sum, sizes[] = {500 * MiB, 510 * MiB, 500 * MiB, 500 * MiB,
                             60 * MiB,  61 * MiB,  62 * MiB,  63 * MiB};
    ck_assert_uint_eq(pick(sizes, 8, options_of(4, 32, 50 * MiB), &sum), 4);
    ck_assert_uint_eq(sum, 246 * MiB);
}

TEST(at_most_max_threshold)
{
    uint64_t sum, sizes[40];
    for (size_t i = 0; i < 40; i++)
        sizes[i] = 100 * MiB;
    ck_assert_uint_eq(pick(sizes, 40, options_of(4, 32, 50 * MiB), &sum), 32);
    ck_assert_uint_eq(pick(sizes, 40, options_of(4, 4, 50 * MiB), &sum), 4);
}

TEST(a_bucket_drifts_with_its_mean)
{
    /* 160 is beyond 1.5 × 100, but not beyond 1.5 × the mean of 100, 140. */
    uint64_t sum, sizes[] = {100 * MiB, 140 * MiB, 160 * MiB, 190 * MiB};
    ck_assert_uint_eq(pick(sizes, 4, options_of(4, 32, 50 * MiB), &sum), 4);
}
