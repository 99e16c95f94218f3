/* Tests the parser of the `compaction` option against what Cassandra 5.0 accepts and refuses.
 * Without this test, a schema from Cassandra could be refused, or a stored one could change its
 * meaning. */
#include "model/schema/compaction.h"
#include "model/schema/table.h"
#include "tests/lib/ck.h"

#define STCS MODEL_STRATEGY_SIZE_TIERED
#define LCS MODEL_STRATEGY_LEVELED
#define TWCS MODEL_STRATEGY_TIME_WINDOW
#define UCS MODEL_STRATEGY_UNIFIED

static struct model_options make_map(enum model_strategy strategy, const char *name,
                                     const char *value)
{
    static const char *const strategy_names[MODEL_STRATEGY_COUNT] = {
        [MODEL_STRATEGY_SIZE_TIERED] = "SizeTieredCompactionStrategy",
        [MODEL_STRATEGY_LEVELED] = "LeveledCompactionStrategy",
        [MODEL_STRATEGY_TIME_WINDOW] = "TimeWindowCompactionStrategy",
        [MODEL_STRATEGY_UNIFIED] = "UnifiedCompactionStrategy",
    };
    static struct model_option items[2];
    items[0] =
        (struct model_option){BASE_SLICE_LIT("class"), base_slice_str(strategy_names[strategy])};
    items[1] = (struct model_option){base_slice_str(name), base_slice_str(value)};
    return (struct model_options){items, 2};
}

static struct model_compaction parse(enum model_strategy strategy, const char *name,
                                     const char *value)
{
    struct model_options map = make_map(strategy, name, value);
    struct model_compaction c;
    struct base_err err = {0};
    ck_ok(model_compaction_parse(&map, &c, &err), err);
    return c;
}

static struct model_compaction parse_stored(enum model_strategy strategy, const char *name,
                                            const char *value)
{
    struct model_options map = make_map(strategy, name, value);
    return model_compaction_parse_stored(&map);
}

TEST(accepted_values)
{
    ck_assert(!parse(UCS, "enabled", "FALSE").enabled);
    ck_assert_double_eq(parse(STCS, "tombstone_threshold", "1.5").tombstone_threshold, 1.5);
    ck_assert_double_eq(parse(LCS, "bucket_low", "0.25").bucket_low, 0.25);
    ck_assert_int_eq(parse(LCS, "sstable_size_in_mb", "5").sstable_size, 5 << 20);
    ck_assert_int_eq(parse(TWCS, "compaction_window_unit", "HOURS").window_unit_s, 3600);
    ck_assert_int_eq(parse(TWCS, "timestamp_resolution", "SECONDS").timestamps_per_s, 1);
    ck_assert_int_eq(parse(UCS, "target_sstable_size", "1GB").target_sstable_size, 1000000000);
    ck_assert_int_eq(parse(UCS, "target_sstable_size", "1.5 GiB").target_sstable_size, 3 << 29);
    ck_assert_int_eq(parse(UCS, "target_sstable_size", "1MiB").target_sstable_size, 1 << 20);
    ck_assert_int_eq(parse(UCS, "min_sstable_size", "0B").min_sstable_size, 0);
    ck_assert_int_eq(parse(UCS, "base_shard_count", "3").base_shard_count, 3);
    ck_assert_double_eq(parse(UCS, "sstable_growth", "50%").sstable_growth, 0.5);
    ck_assert_int_eq(parse(UCS, "overlap_inclusion_method", "single").overlap_inclusion_method,
                     MODEL_INCLUSION_SINGLE);
    const struct model_scaling s = parse(UCS, "scaling_parameters", "T4, L10,N, -3").scaling;
    ck_assert(s.count == 4 && s.values[0] == 2 && s.values[1] == -8 && s.values[2] == 0 &&
              s.values[3] == -3);
}

static const struct {
    enum model_strategy strategy;
    const char *name, *value;
} refused[] = {
    {STCS, "enabled", "yes"},
    {STCS, "min_threshold", "4.0"},
    {STCS, "min_sstable_size", "50MB"},
    {STCS, "bucket_high", "0.5"},
    {STCS, "tombstone_threshold", "NaN"},
    {LCS, "fanout_size", "0"},
    {LCS, "sstable_size_in_mb", "3000000000"},
    {TWCS, "compaction_window_unit", "hours"},
    {TWCS, "compaction_window_unit", "SECONDS"},
    {TWCS, "compaction_window_size", ""},
    {UCS, "min_threshold", "4"},
    {UCS, "scaling_parameters", "t4"},
    {UCS, "scaling_parameters", "L1"},
    {UCS, "scaling_parameters", ""},
    {UCS, "target_sstable_size", "1G"},
    {UCS, "target_sstable_size", "1073741824"},
    {UCS, "target_sstable_size", "1MB"},
    {UCS, "min_sstable_size", "1GiB"},
    {UCS, "min_sstable_size", "1iB"},
    {UCS, "sstable_growth", "150%"},
    {UCS, "expired_sstable_check_frequency_seconds", "0"},
};

TEST_LOOP(a_refused_value_does_not_break_a_stored_schema, 0, BASE_COUNT(refused))
{
    struct model_options map = make_map(refused[_i].strategy, refused[_i].name, refused[_i].value);
    struct model_compaction c;
    ck_assert_int_eq(model_compaction_parse(&map, &c, NULL), BASE_E_CONFIG);
    c = model_compaction_parse_stored(&map);
    ck_assert(c.strategy == refused[_i].strategy && c.min_threshold == 4 && c.fanout_size == 10 &&
              c.window_size == 1 && c.scaling.count == 1 && c.target_sstable_size == 1 << 30);
}

TEST(earlier_spellings_keep_their_meaning)
{
    ck_assert(!parse_stored(STCS, "enabled", "no").enabled);
    ck_assert(!parse_stored(STCS, "enabled", "0").enabled);
    ck_assert_int_eq(parse_stored(TWCS, "compaction_window_unit", "hours").window_unit_s, 3600);
    ck_assert_int_eq(model_compaction_parse_stored(&(struct model_options){0}).strategy, STCS);
}
