/* Tests the guarantee of each compaction strategy on a model of a table that consists of metadata
 * only, so that it can be terabytes large. Without this test, a planner could let reads touch ever
 * more files, rewrite data too often, or never come to rest. */
#include <math.h>

#include "lsm/compaction/planner.h"
#include "lsm/compaction/window_split.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"

#define MIB (UINT64_C(1) << 20)
#define DAY (INT64_C(86400) * 1000000)
enum { FILES_MAX = 16384, FLUSH = 8 << 20, LAST_LEVEL = LSM_LEVEL_COUNT - 1 };

static struct model_compaction options;
static struct lsm_sstable_info infos[FILES_MAX];
static struct lsmi_candidate files[FILES_MAX];
static int64_t scratch[FILES_MAX];
static size_t count;
static uint64_t next_id, written, space, file_size, largest_input;

static void begin(enum model_strategy strategy)
{
    options = model_compaction_get_defaults(strategy);
    count = next_id = written = largest_input = 0;
    space = file_size = UINT64_MAX;
}

/* Adds a file that covers the whole token ring and the days from `first` to `last`. */
static struct lsm_sstable_info *add(uint64_t size, int64_t first, int64_t last)
{
    ck_assert_uint_lt(count, FILES_MAX);
    infos[count] = (struct lsm_sstable_info){.id = next_id++,
                                             .file_size = size,
                                             .partition_count = 1000,
                                             .token_min = INT64_MIN,
                                             .token_max = INT64_MAX,
                                             .ts_min = first * DAY,
                                             .ts_max = last * DAY + DAY - 1};
    return &infos[count++];
}

static struct lsmi_plan new_plan(void)
{
    for (size_t i = 0; i < count; i++)
        files[i] = (struct lsmi_candidate){.info = &infos[i]};
    return (struct lsmi_plan){.options = &options,
                              .files = files,
                              .count = count,
                              .scratch = scratch,
                              .now_s = INT32_MAX,
                              .flush_size = FLUSH,
                              .space = space,
                              .file_size = file_size};
}

/* Adds the outputs for data that is spread evenly over the tokens of `all`. */
static void write_ranges(const struct lsm_sstable_info *all, struct lsmi_layout layout)
{
    const uint64_t first = (uint64_t)all->token_min ^ UINT64_C(1) << 63,
                   last = (uint64_t)all->token_max ^ UINT64_C(1) << 63;
    const double per_token = (double)all->file_size / ((double)(last - first) + 1);
    for (uint64_t from = first, to;; from = to + 1) {
        uint64_t step = layout.shard_count > 1 ? UINT64_MAX / layout.shard_count + 1 : 0;
        while (step != 1 && layout.size_max &&
               (step ? (double)step : 0x1p64) * per_token > (double)layout.size_max &&
               all->file_size > layout.size_max / 2)
            step = step ? step / 2 : UINT64_C(1) << 63;
        to = !step || step - from % step > last - from ? last : from - from % step + step - 1;
        struct lsm_sstable_info *info = add((uint64_t)((double)(to - from) * per_token) + 1, 0, 0);
        info->token_min = (int64_t)(from ^ UINT64_C(1) << 63);
        info->token_max = (int64_t)(to ^ UINT64_C(1) << 63);
        info->ts_min = all->ts_min;
        info->ts_max = all->ts_max;
        info->level = layout.level;
        info->window_length = layout.window_length;
        if (to == last)
            return;
    }
}

/* Adds the outputs for data that is also spread evenly over the days of `all`. */
static void write_windows(const struct lsm_sstable_info *all, struct lsmi_layout layout)
{
    const int64_t first = all->ts_min / DAY, last = all->ts_max / DAY;
    struct lsm_sstable_info part = *all;
    for (int64_t day = first, end; day <= last; day = end + 1) {
        end = day - first < LSMI_WINDOW_WRITERS_MAX - 1 ? day : last;
        part.file_size = all->file_size / (uint64_t)(last - first + 1) * (uint64_t)(end - day + 1);
        part.ts_min = day * DAY;
        part.ts_max = end * DAY + DAY - 1;
        layout.window_length = day - first < LSMI_WINDOW_WRITERS_MAX - 1 ? DAY : 0;
        write_ranges(&part, layout);
    }
}

/* Replaces the plan's inputs by its outputs. No data is overwritten. */
static void apply(const struct lsmi_plan *plan)
{
    const struct lsmi_span span = lsmi_get_input_span(plan);
    struct lsm_sstable_info all = {.file_size = plan->input_bytes,
                                   .token_min = span.first,
                                   .token_max = span.last,
                                   .ts_min = INT64_MAX};
    for (size_t i = 0; i < count; i++) {
        struct lsm_sstable_info *info = &infos[files[i].info - infos];
        if (!files[i].is_input)
            continue;
        all.ts_min = info->ts_min < all.ts_min ? info->ts_min : all.ts_min;
        all.ts_max = info->ts_max > all.ts_max ? info->ts_max : all.ts_max;
        info->partition_count = 0;
    }
    size_t kept = 0;
    for (size_t i = 0; i < count; i++)
        if (infos[i].partition_count)
            infos[kept++] = infos[i];
    count = kept;
    written += all.file_size;
    largest_input = all.file_size > largest_input ? all.file_size : largest_input;
    if (plan->layout.window_length)
        write_windows(&all, plan->layout);
    else
        write_ranges(&all, plan->layout);
}

/* Runs compactions until none is planned, and returns their number. */
static size_t settle(void)
{
    for (size_t done = 0; done < 10000; done++) {
        struct lsmi_plan plan = new_plan();
        lsmi_plan_next(&plan);
        ck_assert(space < UINT64_MAX || (plan.pending > 0) == (plan.input_count > 0));
        if (plan.input_count == 0)
            return done;
        apply(&plan);
    }
    ck_abort_msg("the planner does not come to rest");
    return 0;
}

/* Returns the greatest number of files of this level, or of all if it is -1, with one token. */
static size_t count_overlap(int level)
{
    size_t deepest = 0;
    for (size_t i = 0; i < count; i++) {
        size_t depth = 0;
        for (size_t k = 0; k < count; k++)
            depth += (level < 0 || infos[k].level == (uint32_t)level) &&
                     infos[k].token_min <= infos[i].token_min &&
                     infos[k].token_max >= infos[i].token_min;
        deepest = depth > deepest ? depth : deepest;
    }
    return deepest;
}

static void check_levels(void)
{
    uint64_t last = 0, upper = 0;
    for (size_t i = 0; i < count; i++)
        *(infos[i].level == LAST_LEVEL ? &last : &upper) += infos[i].file_size;
    ck_assert_uint_le(upper, last / (uint64_t)options.fanout_size);
    for (int level = 1; level <= LAST_LEVEL; level++)
        ck_assert_uint_le(count_overlap(level), 1);
    ck_assert_uint_lt(count_overlap(0), (size_t)options.min_threshold);
}

TEST_GROUP(.timeout_s = 120);

TEST(leveled_keeps_nine_tenths_in_the_last_level)
{
    enum { FLUSHES = 1500 };
    begin(MODEL_STRATEGY_LEVELED);
    for (int i = 0; i < FLUSHES; i++) {
        add(FLUSH, 0, 0);
        settle();
        if (i > 0 && (i < 100 || i % 10 == 0))
            check_levels();
    }
    ck_assert_uint_lt(written / (FLUSHES * (uint64_t)FLUSH), 30);
    ck_assert_uint_le(largest_input, (uint64_t)(options.sstable_size * 14));
}

TEST(leveled_works_off_a_backlog)
{
    begin(MODEL_STRATEGY_LEVELED);
    for (int i = 0; i < 500; i++)
        add(FLUSH, 0, 0);
    struct lsmi_plan plan = new_plan();
    lsmi_plan_next(&plan);
    ck_assert_uint_eq(plan.input_count, 32);
    ck_assert_uint_ge(plan.pending, 500 / 32);
    settle();
    check_levels();
    ck_assert_uint_le(written, 3 * 500 * (uint64_t)FLUSH);
}

/* A repair moves the last level of the unrepaired SSTables next to that of the repaired ones. */
TEST(leveled_resolves_overlap_in_favour_of_the_larger_run)
{
    begin(MODEL_STRATEGY_LEVELED);
    add(4000 * MIB, 0, 0);
    settle();
    written = 0;
    for (int i = 0; i < 4; i++)
        add(FLUSH, 0, 0)->level = LAST_LEVEL;
    ck_assert_uint_eq(settle(), 1);
    check_levels();
    ck_assert_uint_eq(written, 4 * FLUSH);
}

TEST(leveled_rewrites_keep_the_level_unless_they_would_overlap)
{
    begin(MODEL_STRATEGY_LEVELED);
    add(1000 * MIB, 0, 0);
    settle();
    for (size_t other = 1; other <= 2; other++) {
        struct lsmi_plan plan = new_plan();
        lsmi_plan_add(&plan, &files[0]);
        lsmi_plan_add(&plan, &files[other]);
        lsmi_plan_rewrite(&plan);
        ck_assert_uint_eq(plan.layout.level, other == 1 ? LAST_LEVEL : 0);
    }
}

static void check_one_file_per_day(size_t days)
{
    ck_assert_uint_eq(count, days);
    for (size_t i = 0; i < count; i++)
        ck_assert_int_eq(infos[i].ts_min / DAY, infos[i].ts_max / DAY);
}

TEST(time_window_ends_with_one_file_per_window)
{
    begin(MODEL_STRATEGY_TIME_WINDOW);
    for (int day = 0; day < 20; day++) {
        for (int i = 0; i < 21; i++) {
            add(FLUSH, day, day);
            settle();
        }
    }
    add(FLUSH, 20, 20);
    settle();
    check_one_file_per_day(21);
    ck_assert_uint_lt(written / (20 * 21 * (uint64_t)FLUSH), 4);
}

TEST(time_window_does_not_rewrite_a_large_window_for_late_writes)
{
    begin(MODEL_STRATEGY_TIME_WINDOW);
    add(10000 * MIB, 0, 0);
    add(FLUSH, 1, 1);
    for (int i = 0; i < 50; i++) {
        add(MIB, 0, 0);
        settle();
    }
    ck_assert_uint_le(count,
                      4); /* the latest writes may be less than an eighth of the earlier ones */
    ck_assert_uint_le(largest_input, 50 * MIB);
}

TEST(time_window_splits_in_several_passes)
{
    begin(MODEL_STRATEGY_TIME_WINDOW);
    add(1000 * MIB, 0, 99);
    ck_assert_uint_eq(settle(), 4);
    check_one_file_per_day(100);
    /* The rows of a view cannot be divided, so its files are taken as they were written. */
    infos[50].ts_min = 0;
    ck_assert_uint_eq(settle(), 0);
}

TEST(time_window_limits_the_number_of_files)
{
    begin(MODEL_STRATEGY_TIME_WINDOW);
    add(1000000 * MIB, 0, 999999);
    settle();
    ck_assert_uint_le(count_overlap(-1), 400);
    for (int i = 0; i < 100; i++) {
        write_windows(&(struct lsm_sstable_info){.file_size = FLUSH,
                                                 .ts_min = (2000000 + i * 50) * DAY,
                                                 .ts_max = (2000049 + i * 50) * DAY,
                                                 .token_min = INT64_MIN,
                                                 .token_max = INT64_MAX},
                      (struct lsmi_layout){0});
        settle();
        ck_assert_uint_le(count_overlap(-1), 400);
    }
}

/* T4 and L10 with 2,000 flushes have 6 and 4 levels. */
TEST_LOOP(unified_limits_overlap_and_shards_large_outputs, 0, 2)
{
    enum { FLUSHES = 2000 };
    const bool is_tiered = _i == 0;
    begin(MODEL_STRATEGY_UNIFIED);
    options.scaling.values[0] = is_tiered ? 2 : -8;
    options.target_sstable_size = 200 * MIB;
    options.sstable_growth = 0;
    for (int i = 0; i < FLUSHES; i++) {
        add(FLUSH, 0, 0);
        settle();
        if (i % 25 == 0)
            ck_assert_uint_le(count_overlap(-1), is_tiered ? 6 * 3 : 4);
    }
    for (size_t i = 0; i < count; i++)
        ck_assert_uint_le(infos[i].file_size, 300 * MIB);
    ck_assert_uint_lt(written / (FLUSHES * (uint64_t)FLUSH), is_tiered ? 6 : 20);
}

TEST(unified_shard_counts)
{
    begin(MODEL_STRATEGY_UNIFIED);
    ck_assert_uint_eq(lsmi_plan_flush(&options, MIB, MIB).shard_count, 1);
    ck_assert_uint_eq(lsmi_plan_flush(&options, 250 * MIB, MIB).shard_count, 2);
    ck_assert_uint_eq(lsmi_plan_flush(&options, 4096 * MIB, MIB).shard_count, 4);
    ck_assert_uint_eq(lsmi_plan_flush(&options, 8 * 4096 * MIB, MIB).shard_count, 16);
    options.min_sstable_size = 0;
    ck_assert_uint_eq(lsmi_plan_flush(&options, 100, MIB).shard_count, 4);
    options.base_shard_count = INT32_MAX;
    ck_assert_uint_le(lsmi_plan_flush(&options, MIB, MIB).shard_count, 64);
}

TEST_LOOP(a_plan_fits_into_the_free_space, 0, MODEL_STRATEGY_COUNT)
{
    begin((enum model_strategy)_i);
    for (int i = 0; i < 16; i++)
        add(FLUSH, 0, 0);
    space = 3 * FLUSH;
    ck_assert_uint_gt(settle(), 0);
    ck_assert_uint_le(largest_input, space);
    ck_assert_uint_le(count, 8);
}

TEST_LOOP(any_files_and_options_come_to_rest, 0, 60)
{
    struct rng rng = rng_seeded((uint64_t)_i);
    begin(MODEL_STRATEGY_SIZE_TIERED);
    for (int round = 0; round < 24; round++) {
        options.strategy = (enum model_strategy)rng_below(&rng, MODEL_STRATEGY_COUNT);
        options.min_threshold = rng_between(&rng, 2, 4);
        options.max_threshold = rng_between(&rng, 4, 8);
        options.fanout_size = rng_between(&rng, 1, 10);
        options.scaling.values[0] = (int32_t)rng_between(&rng, -4, 4);
        options.max_sstables_to_compact = rng_between(&rng, 0, 5);
        options.overlap_inclusion_method = rng_between(&rng, 0, 2);
        file_size = rng_chance(&rng, 50) ? 50 * MIB : UINT64_MAX;
        space = rng_chance(&rng, 50) ? 300 * MIB : UINT64_MAX;
        for (int i = 0; i < 6; i++) {
            int64_t day = rng_between(&rng, 0, 5);
            struct lsm_sstable_info *info = add(MIB << rng_below(&rng, 9), day, day + i % 3);
            info->level = (uint32_t)rng_below(&rng, LSM_LEVEL_COUNT + 1);
            info->token_min = rng_between(&rng, -7, 6) * (INT64_C(1) << 60);
            info->token_max = info->token_min + (INT64_C(1) << rng_between(&rng, 58, 60));
        }
        settle();
    }
}

/* The limits are those of a store that has only this table (lsm/jobs/compaction_choice.c). */
TEST_LOOP(a_terabyte_needs_only_small_compactions, 0, MODEL_STRATEGY_COUNT)
{
    enum { FLUSHES = 1000 };
    static const uint64_t amplification_max[MODEL_STRATEGY_COUNT] = {
        [MODEL_STRATEGY_SIZE_TIERED] = 5,
        [MODEL_STRATEGY_LEVELED] = 30,
        [MODEL_STRATEGY_TIME_WINDOW] = 5,
        [MODEL_STRATEGY_UNIFIED] = 5};
    begin((enum model_strategy)_i);
    options.flush_size_override = 1000 * MIB;
    options.sstable_size = 2000 * MIB;

    for (uint64_t i = 1; i <= FLUSHES; i++) {
        file_size = (i < 32 ? 32 : i) * 1000 * MIB / 32;
        space = 5 * file_size;
        add(1000 * MIB, (int64_t)i / 100, (int64_t)i / 100);
        settle();
        ck_assert(i % 111 || count_overlap(-1) <= 24);
        ck_assert_uint_le(count, 3000);
    }

    ck_assert_uint_le(written / (FLUSHES * 1000 * MIB), amplification_max[_i]);
    space = UINT64_MAX;
    ck_assert_uint_eq(settle(), 0);
}
