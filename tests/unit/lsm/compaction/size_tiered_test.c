/* Tests size-tiered compaction (STCS). Picking the wrong SSTables causes write amplification, and
 * picking none makes reads touch ever more files. The cases are adapted from Cassandra's
 * SizeTieredCompactionStrategyTest. */
#include "base/schema/schema.h"
#include "lsm/compaction/compaction.h"
#include "lsm/lsm.h"
#include "tests/lib/ck.h"

#define MiB ((uint64_t)1 << 20)

static struct lsm_compaction options_of(double min, double max, uint64_t min_size)
{
    struct lsm_compaction compaction;
    lsm_compaction_parse_options(&(struct base_options){0}, &compaction);
    *lsm_compaction_find_option(&compaction, "min_threshold") = min;
    *lsm_compaction_find_option(&compaction, "max_threshold") = max;
    *lsm_compaction_find_option(&compaction, "min_sstable_size") = (double)min_size;
    return compaction;
}

/* Returns the number of SSTables picked, and stores their total size in `sum`. */
static size_t pick(const uint64_t *sizes, size_t n, struct lsm_compaction by, uint64_t *sum)
{
    struct lsm_sstable_info infos[64] = {{0}};
    size_t chosen[64];
    for (size_t i = 0; i < n; i++)
        infos[i].file_size = sizes[i];
    size_t count = by.strategy->pick(infos, n, by.options, chosen);
    *sum = 0;
    for (size_t i = 0; i < count; i++) {
        ck_assert_uint_lt(chosen[i], n);
        for (size_t j = 0; j < i; j++)
            ck_assert_uint_ne(chosen[i], chosen[j]);
        *sum += sizes[chosen[i]];
    }
    return count;
}

/* Options come from the table's CQL definition. An unimplemented strategy falls back to STCS. */
START_TEST(options_come_from_the_table)
{
    const struct base_option items[] = {
        {BASE_SLICE_LIT("bucket_high"), BASE_SLICE_LIT("1.75")},
        {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("LeveledCompactionStrategy")},
        {BASE_SLICE_LIT("min_threshold"), BASE_SLICE_LIT("6")},
        {BASE_SLICE_LIT("sstable_size_in_mb"), BASE_SLICE_LIT("160")}};
    struct lsm_compaction by;
    lsm_compaction_parse_options(&(struct base_options){items, BASE_COUNT(items)}, &by);
    ck_assert_str_eq(by.strategy->name, "SizeTieredCompactionStrategy");
    ck_assert_double_eq(*lsm_compaction_find_option(&by, "bucket_high"), 1.75);
    ck_assert_double_eq(*lsm_compaction_find_option(&by, "min_threshold"), 6);
    ck_assert_double_eq(*lsm_compaction_find_option(&by, "max_threshold"), 32);
    ck_assert_double_eq(*lsm_compaction_find_option(&by, "bucket_low"), 0.5);
    ck_assert_double_eq(*lsm_compaction_find_option(&by, "min_sstable_size"), 52428800);
    ck_assert_ptr_null(lsm_compaction_find_option(&by, "sstable_size_in_mb"));
}
END_TEST

START_TEST(nothing_to_do)
{
    uint64_t sum, sizes[] = {100 * MiB, 1000 * MiB, 10000 * MiB, 90 * MiB};
    ck_assert_uint_eq(pick(sizes, 0, options_of(4, 32, 50 * MiB), &sum), 0);
    ck_assert_uint_eq(pick(sizes, 4, options_of(4, 32, 50 * MiB), &sum), 0);
    /* A single SSTable is never rewritten. */
    ck_assert_uint_eq(pick(sizes, 1, options_of(1, 32, 50 * MiB), &sum), 0);
}
END_TEST

START_TEST(similar_sizes_make_a_bucket)
{
    uint64_t sum,
        sizes[] = {100 * MiB, 1000 * MiB, 110 * MiB, 1100 * MiB, 90 * MiB, 120 * MiB, 900 * MiB};
    ck_assert_uint_eq(pick(sizes, 7, options_of(4, 32, 50 * MiB), &sum), 4);
    ck_assert_uint_eq(sum, 420 * MiB);
}
END_TEST

START_TEST(small_tables_belong_together)
{
    uint64_t sum, sizes[] = {1, 4 * MiB, 49 * MiB, 10000, 2 * MiB, 400 * MiB};
    ck_assert_uint_eq(pick(sizes, 6, options_of(4, 32, 50 * MiB), &sum), 5);
    /* Without min_sstable_size, they fall into separate buckets. */
    ck_assert_uint_eq(pick(sizes, 6, options_of(4, 32, 1), &sum), 0);
}
END_TEST

START_TEST(bucket_with_smaller_mean_is_preferred)
{
    uint64_t sum, sizes[] = {500 * MiB, 510 * MiB, 500 * MiB, 500 * MiB,
                             60 * MiB,  61 * MiB,  62 * MiB,  63 * MiB};
    ck_assert_uint_eq(pick(sizes, 8, options_of(4, 32, 50 * MiB), &sum), 4);
    ck_assert_uint_eq(sum, 246 * MiB);
}
END_TEST

START_TEST(at_most_max_threshold)
{
    uint64_t sum, sizes[40];
    for (size_t i = 0; i < 40; i++)
        sizes[i] = 100 * MiB;
    ck_assert_uint_eq(pick(sizes, 40, options_of(4, 32, 50 * MiB), &sum), 32);
    ck_assert_uint_eq(pick(sizes, 40, options_of(4, 4, 50 * MiB), &sum), 4);
    ck_assert_uint_eq(pick(sizes, 40, options_of(4, 3, 50 * MiB), &sum), 0);
}
END_TEST

START_TEST(a_bucket_drifts_with_its_mean)
{
    /* 160 is beyond 1.5 × 100, but not beyond 1.5 × the mean of 100, 140. */
    uint64_t sum, sizes[] = {100 * MiB, 140 * MiB, 160 * MiB, 190 * MiB};
    ck_assert_uint_eq(pick(sizes, 4, options_of(4, 32, 50 * MiB), &sum), 4);
}
END_TEST

int main(void)
{
    Suite *suite = suite_create("stcs");
    TCase *tc = tcase_create("all");
    tcase_add_test(tc, options_come_from_the_table);
    tcase_add_test(tc, nothing_to_do);
    tcase_add_test(tc, similar_sizes_make_a_bucket);
    tcase_add_test(tc, small_tables_belong_together);
    tcase_add_test(tc, bucket_with_smaller_mean_is_preferred);
    tcase_add_test(tc, at_most_max_threshold);
    tcase_add_test(tc, a_bucket_drifts_with_its_mean);
    suite_add_tcase(suite, tc);
    return ck_main(suite);
}
