/* Tests compactions and flushes with several outputs in a whole store, and compaction on a nearly
 * full disk. Without this test, time windows could be mixed, a switch of strategy could leave the
 * old files as they are, and a full disk could stop compaction permanently. */
#include <stdio.h>

#include "base/compress.h"
#include "lsm/compaction/window_split.h"
#include "lsm/store_private.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/store_tables.h"

#define DAY (INT64_C(86400) * 1000000)
#define VALUE "a value that is long enough to fill some blocks, and is stored without compression"

static struct store_tables w;
static struct lsm_table_desc desc;

static void quiesce(void)
{
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
}

static void flush(void)
{
    ck_ok(lsm_flush(w.s.store, w.table, NULL, &w.s.err), w.s.err);
}

static void alter(void)
{
    ck_ok(lsm_table_alter(w.table, &desc, &w.s.err), w.s.err);
}

static void use_strategy(enum model_strategy strategy, bool enabled)
{
    desc.compaction = model_compaction_get_defaults(strategy);
    desc.compaction.enabled = enabled;
    desc.compaction.sstable_size = 16 << 10;
    alter();
}

static void set_up(void)
{
    store_tables_init(&w, 1);
    w.s.options.commitlog_segment_size = 8 << 10;
    w.s.options.memtable_size_max = 8 << 20;
    store_tables_open(&w);
    desc = store_table(STORE_T1);
    desc.compressor = BASE_COMPRESS_NONE;
    desc.gc_grace_s = 0;
    use_strategy(MODEL_STRATEGY_SIZE_TIERED, false);
}

static void tear_down(void)
{
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* Writes the keys [first, first + count), spread over `days` days, and flushes them. */
static void write_file(uint64_t first, uint64_t count, uint64_t days)
{
    for (uint64_t key = first; key < first + count; key++)
        store_put(&w, key, (int64_t)(key % days) * DAY + 1, VALUE);
    flush();
}

static struct lsm_table_stats get_stats(void)
{
    struct lsm_table_stats stats;
    lsm_table_get_stats(w.table, &stats);
    return stats;
}

static const struct lsm_sstable_info *get_info(size_t i)
{
    return lsmi_sst_info(w.table->version->sstables[i]);
}

static void check_windows(uint64_t count)
{
    ck_assert_uint_eq(store_sstables(&w), count);
    for (size_t i = 0; i < count; i++)
        ck_assert(lsmi_is_one_window(get_info(i)->ts_min, get_info(i)->ts_max, DAY));
}

/* Time windows. */

/* Builds a row with liveness and one cell at `ts`, followed by `other`. */
static struct base_slice build_row(struct base_buf *row, uint32_t column, int64_t ts,
                                   struct model_cell other)
{
    struct model_row_builder b;
    base_buf_init(row, 1000);
    ck_assert(!model_row_begin(&b, row, ts) && !model_row_put_liveness(&b, 0, 0) &&
              !model_row_put_value(&b, column, BASE_SLICE_LIT("v")) &&
              !model_row_put_cell(&b, &other));
    model_row_end(&b);
    return base_buf_view(row);
}

static void write_partition(struct model_deletion deletion, struct base_slice static_row,
                            const struct model_range_deletion *ranges, size_t range_count,
                            struct base_slice row)
{
    static const uint8_t ckey[] = {MODEL_KEY_AT};
    const struct model_mutation_row_part part = {base_slice(ckey, 1), row};
    struct base_buf pkey, m;
    base_buf_init(&pkey, 100);
    base_buf_init(&m, 1000);
    ck_assert(!model_pkey_put(BASE_SLICE_LIT("key"), &pkey) &&
              !model_mutation_put(&m, STORE_T1, base_buf_view(&pkey), deletion, static_row, ranges,
                                  range_count, &part, 1));
    ck_ok(lsm_write(w.s.store, base_buf_view(&m), 1, LSM_DURABLE_LOG, 0, &w.s.err), w.s.err);
    base_buf_fini(&pkey);
    base_buf_fini(&m);
}

TEST_GROUP(.setup = set_up, .teardown = tear_down, .timeout_s = 120);

TEST(a_flush_separates_cells_and_tombstones_by_window)
{
    static const uint8_t before[] = {MODEL_KEY_BEFORE}, after[] = {MODEL_KEY_AFTER};
    const struct model_range_deletion range = {{before, 1}, {after, 1}, {0, 1}};
    struct base_buf row, static_row;
    use_strategy(MODEL_STRATEGY_TIME_WINDOW, false);
    write_partition((struct model_deletion){-2, 1},
                    build_row(&static_row, 1, DAY, (struct model_cell){.column = 2, .ts = 2 * DAY}),
                    &range, 1,
                    build_row(&row, 3, 3 * DAY, (struct model_cell){.column = 4, .ts = 4 * DAY}));
    flush();
    check_windows(6);
    base_buf_fini(&row);
    base_buf_fini(&static_row);
}

/* A collection's tombstone precedes its elements by one microsecond, and a view's row must keep its
 * liveness cell. */
TEST_LOOP(an_indivisible_row_is_written_once, 0, 2)
{
    const struct model_cell collection = {
        .column = 2, .flags = MODEL_CELL_COMPLEX_DELETION, .ts = 5 * DAY - 1, .local_s = 1};
    struct base_buf row;
    use_strategy(MODEL_STRATEGY_TIME_WINDOW, true);
    write_partition(MODEL_DELETION_NONE, (struct base_slice){0}, NULL, 0,
                    _i == 0 ? build_row(&row, 1, 5 * DAY, collection)
                            : build_row(&row, MODEL_COLUMN_VIEW_LIVENESS, 5 * DAY,
                                        (struct model_cell){.column = 2, .ts = DAY}));
    flush();
    store_tables_close(&w, 0);
    store_tables_open(&w);
    alter();
    quiesce();
    ck_assert_uint_eq(store_sstables(&w), 1);
    ck_assert_uint_eq(store_merges(&w), 0);
    base_buf_fini(&row);
}

TEST(a_switch_to_time_windows_splits_the_files)
{
    write_file(0, 700, 70);
    write_file(700, 700, 70);
    use_strategy(MODEL_STRATEGY_TIME_WINDOW, true);
    quiesce();
    check_windows(70);
    ck_assert_uint_eq(store_count(&w, w.table), 1400);
}

TEST(a_major_compaction_purges_and_keeps_windows_apart)
{
    use_strategy(MODEL_STRATEGY_TIME_WINDOW, false);
    write_file(0, 700, 70);
    for (uint64_t key = 0; key < 700; key += 70) /* all rows of day 0 */
        store_put(&w, key, 100 * DAY, NULL);
    flush();
    ck_ok(lsm_compact(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    check_windows(69);
    ck_assert_uint_eq(get_stats().tombstone_count, 0);
    ck_assert_uint_eq(store_count(&w, w.table), 690);
}

TEST(scattered_timestamps_do_not_multiply_the_files)
{
    use_strategy(MODEL_STRATEGY_TIME_WINDOW, true);
    write_file(0, 600, 1000000);
    write_file(600, 600, 1000000);
    quiesce();
    ck_assert_uint_le(store_sstables(&w), 400);
    ck_assert_uint_eq(store_count(&w, w.table), 1200);
}

/* Levels and shards. */

TEST(leveled_outputs_are_disjoint_and_stay_repaired)
{
    const int64_t bounds[] = {INT64_MIN, INT64_MAX};
    const struct base_uuid id = STORE_T1;
    const struct model_repaired all = {
        .tables = &id, .table_count = 1, .bounds = bounds, .count = 1};
    struct model_repair_watermark mark;
    struct model_repair_bytes bytes;
    write_file(0, 1000, 1);
    write_file(500, 1000, 1);
    lsm_repair_begin(w.s.store, &id, 1, 1, &mark, &bytes);
    ck_ok(lsm_repair_end(w.s.store, mark, 2, 1, &all, 1, &w.s.err), w.s.err);
    use_strategy(MODEL_STRATEGY_LEVELED, true);
    ck_assert_uint_eq(get_stats().compactions_pending, 1);
    quiesce();
    store_tables_die(&w, true);
    store_tables_open(&w);
    use_strategy(MODEL_STRATEGY_LEVELED, true);
    quiesce();
    const struct lsm_table_stats stats = get_stats();
    ck_assert(stats.is_leveled && stats.sstable_count > 4 && stats.compactions_pending == 0);
    ck_assert_uint_eq(store_merges(&w), 0);
    ck_assert_uint_eq(stats.sstables_per_level[1], stats.sstable_count);
    for (size_t i = 1; i < stats.sstable_count; i++) {
        ck_assert_int_lt(get_info(i - 1)->token_max, get_info(i)->token_min);
        ck_assert_uint_lt(get_info(i)->file_size, 24 << 10);
    }
    ck_assert_uint_eq(store_count(&w, w.table), 1500);
    lsm_repair_begin(w.s.store, &id, 1, 1, &mark, &bytes);
    ck_assert(bytes.total > 0 && bytes.left == 0);
}

TEST(unified_writes_one_file_per_shard)
{
    use_strategy(MODEL_STRATEGY_UNIFIED, true);
    write_file(0, 100, 1);
    ck_assert_uint_eq(store_sstables(&w), 1);
    desc.compaction.min_sstable_size = 0;
    alter();
    write_file(100, 100, 1);
    ck_assert_uint_eq(store_sstables(&w), 1 + 4);
    ck_ok(lsm_compact(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    ck_assert_uint_eq(store_sstables(&w), 4);
    for (size_t i = 0; i < 4; i++)
        ck_assert_uint_eq((uint64_t)get_info(i)->token_min >> 62,
                          (uint64_t)get_info(i)->token_max >> 62);
}

/* A nearly full disk. */

/* Writes eight SSTables with the keys [0, 1600), and returns the size of one. */
static uint64_t write_eight_files(void)
{
    for (uint64_t i = 0; i < 8; i++)
        write_file(i * 200, 200, 1);
    return get_stats().disk_bytes / 8;
}

static void leave_free(uint64_t bytes)
{
    sim_fs_set_capacity(w.s.fs, sim_fs_used_bytes(w.s.fs) + bytes);
}

static void run_for_seconds(uint64_t seconds)
{
    sim_executor_run_for(&w.s.executor, 100000, seconds * 1000000000);
}

TEST_LOOP(compaction_takes_the_inputs_that_fit, 0, MODEL_STRATEGY_COUNT)
{
    leave_free(write_eight_files() * 7 / 2);
    use_strategy((enum model_strategy)_i, true);
    run_for_seconds(5);
    ck_assert_uint_le(w.table->version->run_count, 4);
    ck_assert_uint_eq(store_count(&w, w.table), 1600);
}

/* A quota does not show in the free space. */
TEST(a_failed_compaction_is_followed_by_a_smaller_one)
{
    const uint64_t size = write_eight_files();
    sim_fs_fail(w.s.fs, SIM_FS_WRITE, 0, 1, BASE_E_NOSPACE);
    use_strategy(MODEL_STRATEGY_SIZE_TIERED, true);
    while (store_merges(&w) == 0)
        sim_executor_run_for(&w.s.executor, 1, 1000000000);
    ck_assert_uint_le(get_stats().compacted_bytes, 4 * size + size / 8);
    sim_fs_clear_faults(w.s.fs);
}

TEST(a_major_compaction_continues_in_batches)
{
    leave_free(write_eight_files() * 7 / 2);
    const uint64_t last_id = get_info(7)->id;
    ck_ok(lsm_compact(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    for (size_t i = 0; i < store_sstables(&w); i++)
        ck_assert_uint_gt(get_info(i)->id, last_id);
    ck_assert_uint_eq(get_stats().batched_major_compactions, 1);
    ck_assert_uint_eq(store_count(&w, w.table), 1600);
}

TEST(deleted_data_is_freed_although_the_inputs_do_not_fit)
{
    const uint64_t size = write_eight_files();
    for (uint64_t key = 10; key < 1600; key++)
        store_put(&w, key, 2, NULL);
    flush();
    leave_free(size / 2);
    ck_ok(lsm_compact(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    ck_assert_uint_lt(get_stats().disk_bytes, size);
    ck_assert_uint_eq(get_stats().batched_major_compactions, 0);
    ck_assert_uint_eq(store_count(&w, w.table), 10);
}

TEST(a_compaction_that_cannot_fit_waits_for_space)
{
    struct lsm_stats stats;
    leave_free(write_eight_files());
    use_strategy(MODEL_STRATEGY_SIZE_TIERED, true);
    run_for_seconds(5);
    const uint64_t next_id = w.s.store->next_id;
    run_for_seconds(60);
    lsm_get_stats(w.s.store, &stats);
    ck_assert(stats.disk_full && stats.sstable_count == 8);
    ck_assert_msg(w.s.store->next_id == next_id, "the compaction was repeated");
    sim_fs_set_capacity(w.s.fs, UINT64_MAX);
    run_for_seconds(20);
    lsm_get_stats(w.s.store, &stats);
    ck_assert(!stats.disk_full && stats.sstable_count < 4);
}
