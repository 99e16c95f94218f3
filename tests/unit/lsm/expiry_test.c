/* Tests the removal of expired data and the control of compactions (lsm/lsm.h). Without them
 * a table could keep its expired rows for ever, bring deleted rows back, or rewrite a file without
 * end. */
#include <stdio.h>

#include "base/clock.h"
#include "base/compress.h"
#include "base/fs.h"
#include "lsm/fence.h"
#include "lsm/lsm.h"
#include "lsm/sstable/format.h"
#include "lsm/store_private.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/store_tables.h"

#define SECOND_NS UINT64_C(1000000000)
#define OK(call) ck_ok(call, w.s.err)
enum { DAY_S = 86400 };

static struct store_tables w;
static struct lsm_table_desc desc;

static void open_store(void)
{
    OK(lsm_open(&w.s.options, &w.s.store, &w.s.err));
    OK(lsm_table_open(w.s.store, &desc, &w.table, &w.s.err));
    OK(lsm_replay(w.s.store, &w.s.err));
}

static void set_up(void)
{
    store_tables_init(&w, 1);
    desc = store_table(STORE_T1);
    desc.gc_grace_s = 0;
    open_store();
}

static void tear_down(void)
{
    store_tables_close(&w, UINT64_MAX);
    ck_assert_uint_eq(w.s.executor.job_count, 0);
    store_tables_fini(&w);
}

static void alter(void)
{
    OK(lsm_table_alter(w.table, &desc, &w.s.err));
}

static int64_t now_us(void)
{
    return base_clock_wall(&w.s.clock.base).us;
}

/* Writes the rows [from, from + count) with a TTL and the timestamp `ts`. */
static void put_expiring_at(uint64_t from, uint64_t count, int32_t ttl, int64_t ts)
{
    static const uint8_t ckey[] = {MODEL_KEY_AT};
    const int64_t expires_s = now_us() / 1000000 + ttl;
    const struct model_cell cell = {.column = 1,
                                    .flags = MODEL_CELL_EXPIRING,
                                    .ts = ts,
                                    .ttl = ttl,
                                    .local_s = expires_s,
                                    .value = BASE_SLICE_LIT("expiring")};
    for (uint64_t key = from; key < from + count; key++) {
        struct base_buf pkey, row, m;
        struct model_row_builder b;
        base_buf_init(&pkey, 100);
        base_buf_init(&row, 100);
        base_buf_init(&m, 1000);
        OK(model_pkey_put(base_slice(&key, 8), &pkey));
        OK(model_row_begin(&b, &row, ts));
        OK(model_row_put_liveness(&b, ttl, expires_s));
        OK(model_row_put_cell(&b, &cell));
        model_row_end(&b);
        OK(model_mutation_put_row(&m, STORE_T1, base_buf_view(&pkey), base_slice(ckey, 1),
                                  base_buf_view(&row)));
        OK(lsm_write(w.s.store, base_buf_view(&m), 1, LSM_DURABLE_LOG, 10 * SECOND_NS, &w.s.err));
        base_buf_fini(&pkey);
        base_buf_fini(&row);
        base_buf_fini(&m);
    }
}

static void put_expiring(uint64_t from, uint64_t count, int32_t ttl)
{
    sim_clock_advance(&w.s.clock, 1000);
    put_expiring_at(from, count, ttl, now_us());
}

/* Writes the rows [from, from + count), or deletes them if `value` is NULL. */
static void put(uint64_t from, uint64_t count, const char *value)
{
    sim_clock_advance(&w.s.clock, 1000);
    for (uint64_t key = from; key < from + count; key++)
        store_put(&w, key, now_us(), value);
}

static void flush(void)
{
    OK(lsm_flush(w.s.store, w.table, NULL, &w.s.err));
}

/* Lets time pass with nothing but the store's own jobs running. */
static void idle(uint64_t seconds)
{
    const uint64_t end_ns = base_clock_mono(&w.s.clock.base).ns + seconds * SECOND_NS;
    ck_assert_uint_lt(sim_executor_run_for(&w.s.executor, 100000, seconds * SECOND_NS), 100000);
    sim_clock_advance(&w.s.clock, end_ns - base_clock_mono(&w.s.clock.base).ns);
}

static struct lsm_stats get_stats(void)
{
    struct lsm_stats stats;
    lsm_get_stats(w.s.store, &stats);
    return stats;
}

static struct lsm_table_stats get_table_stats(void)
{
    struct lsm_table_stats stats;
    lsm_table_get_stats(w.table, &stats);
    return stats;
}

/* Expired SSTables. */

TEST_GROUP(.setup = set_up, .teardown = tear_down, .timeout_s = 120);

TEST_LOOP(test_expired_sstable_is_dropped_unread_and_the_timer_ends, 0, 2)
{
    desc.gc_grace_s = 30;
    alter();
    put_expiring(0, 100, 100);
    flush();
    if (_i == 1) {
        store_tables_close(&w, UINT64_MAX);
        open_store();
    }
    idle(129);
    ck_assert_uint_eq(store_sstables(&w), 1);
    idle(3);
    ck_assert_uint_eq(store_sstables(&w), 0);
    ck_assert_uint_eq(get_stats().expired_sstables, 1);
    ck_assert_uint_eq(get_stats().compacted_bytes_read, 0);
    ck_assert_uint_eq(w.s.executor.job_count, 0);
}

TEST(test_permanent_data_needs_no_timer)
{
    put(0, 100, "x");
    idle(1);
    ck_assert_uint_eq(w.s.executor.job_count, 0);
    flush();
    idle(1);
    ck_assert_uint_eq(w.s.executor.job_count, 0);
}

/* With _i == 1 the SSTable lacks the expiry statistics, like one of an older release. */
TEST_LOOP(test_one_permanent_row_prevents_the_drop, 0, 2)
{
    put_expiring(0, 100, 10);
    put(100, 1, "x");
    flush();
    if (_i == 1) {
        w.table->version->sstables[0]->info.expiry = (struct lsm_expiry_stats){0};
        alter();
    }
    idle(2 * DAY_S);
    ck_assert_uint_eq(get_stats().expired_sstables, 0);
    OK(lsm_upgrade_sstables(w.table, false, NULL, &w.s.err));
    ck_assert_uint_eq(store_merges(&w), 1);
    ck_assert_uint_eq(get_table_stats().row_count_estimate, 1);
    ck_assert_str_eq(store_get(&w, 100), "x");
}

/* The older row is in an SSTable, in the memtable, or only in the commit log at a restart. */
TEST_LOOP(test_expired_cell_keeps_shadowing_an_older_one, 0, 3)
{
    if (_i == 0) {
        store_put(&w, 7, 1, "old");
        flush();
    }
    put_expiring(0, 100, 10);
    flush();
    if (_i > 0)
        store_put(&w, 7, 1, "old");
    if (_i == 2) {
        store_tables_close(&w, UINT64_MAX);
        sim_clock_advance(&w.s.clock, 100 * SECOND_NS);
        open_store();
    }
    idle(10 * DAY_S);
    ck_assert_str_eq(store_get(&w, 7), "");
    ck_assert_uint_eq(store_merges(&w), 1);
    ck_assert_uint_eq(get_table_stats().row_count_estimate, 2); /* only key 7 is left */
    ck_assert_uint_eq(w.s.executor.job_count, 0);
    OK(lsm_collect_garbage(w.table, MODEL_OVERLAPPING_CELL, NULL, &w.s.err));
    ck_assert_uint_eq(store_sstables(&w), 0);
}

/* A replay that has to flush also compacts, before it has seen the rest of the log. */
TEST(test_nothing_is_purged_during_the_replay)
{
    for (int i = 0; i < 3; i++) {
        put(7, 1, NULL);
        flush();
    }
    w.s.options.memtable_size_max = 64 << 20;
    w.s.options.commitlog_total_size = 64 << 20;
    store_tables_close(&w, UINT64_MAX);
    open_store();
    put(100, 20000, "filler");
    store_put(&w, 7, 1, "old");
    store_tables_close(&w, UINT64_MAX);
    sim_clock_advance(&w.s.clock, 100 * SECOND_NS);
    w.s.options.memtable_size_max = 256 << 10;
    open_store();
    ck_assert_uint_gt(store_merges(&w), 0);
    ck_assert_str_eq(store_get(&w, 7), "");
}

TEST(test_older_rows_with_other_keys_do_not_block)
{
    put(1000, 100, "x");
    flush();
    put_expiring(0, 100, 80);
    flush();
    idle(95);
    ck_assert_uint_eq(get_table_stats().row_count_estimate, 100);
}

TEST(test_older_expiring_rows_in_the_memtable_do_not_block)
{
    put_expiring(0, 100, 10);
    flush();
    put_expiring_at(0, 1, 10, 1);
    idle(15);
    ck_assert_uint_eq(get_stats().expired_sstables, 2);
    ck_assert_uint_eq(get_table_stats().row_count_estimate, 0);
}

/* The memtable blocks the drop, and cannot be flushed until the expired SSTable is gone. */
TEST(test_late_write_does_not_keep_a_full_disk_full)
{
    put_expiring(0, 3000, 10);
    flush();
    for (uint64_t key = 5000; key < 5500; key++)
        store_put(&w, key, 1, "late");
    sim_fs_set_capacity(w.s.fs, sim_fs_used_bytes(w.s.fs) + 1000);
    idle(60);
    ck_assert(!get_stats().disk_full);
    ck_assert_uint_eq(get_table_stats().row_count_estimate, 500);
}

TEST(test_rewrite_reports_a_corrupt_sstable)
{
    struct lsm_verify_report report = {0};
    put(0, 1000, "x");
    flush();
    struct lsmi_version *version = lsmi_version_acquire(w.table);
    ck_assert(sim_fs_flip(w.s.fs, version->sstables[0]->path, 100, 0));
    lsmi_version_release(version);
    OK(lsm_verify(w.s.store, STORE_T1, NULL, &report, &w.s.err));
    ck_fails(lsm_upgrade_sstables(w.table, true, NULL, &w.s.err), BASE_E_CORRUPT, w.s.err);
    ck_assert_ptr_nonnull(strstr(w.s.err.text, "scrub"));
}

TEST(test_expired_memtable_is_released)
{
    put_expiring(0, 100, 100);
    idle(95);
    ck_assert_uint_eq(get_table_stats().memtable_rows, 100);
    idle(10);
    ck_assert_uint_eq(get_table_stats().row_count_estimate, 0);
}

TEST(test_write_between_choice_and_commit_cancels_the_drop)
{
    lsm_table_set_auto_compaction(w.table, false);
    put_expiring(0, 100, 10);
    flush();
    idle(100);
    ck_assert_uint_eq(store_sstables(&w), 1);
    lsm_table_set_auto_compaction(w.table, true);
    ck_assert_uint_eq(sim_executor_run(&w.s.executor, 1), 1);
    store_put(&w, 7, 1, "old");
    idle(100);
    ck_assert_str_eq(store_get(&w, 7), "");
}

TEST_LOOP(test_repair_horizon_and_fences_hold_expired_data, 0, 2)
{
    struct lsm_fence fence;
    put_expiring(0, 100, 10);
    flush();
    if (_i == 0)
        lsm_table_keep_deletions(w.table, now_us() / 1000000);
    else
        OK(lsm_fence_add(w.s.store, STORE_T1, INT64_MIN, INT64_MAX, &w.s.err));
    idle(2 * DAY_S);
    ck_assert_uint_eq(get_table_stats().row_count_estimate, 100);
    ck_assert_uint_eq(store_merges(&w), 0);
    ck_assert_uint_eq(w.s.executor.job_count, 0);
    if (lsm_fences_list(w.s.store, &fence, 1))
        OK(lsm_fence_clear(w.s.store, STORE_T1, fence.id, NULL, &w.s.err));
    else
        lsm_table_keep_deletions(w.table, now_us() / 1000000);
    idle(1);
    ck_assert_uint_eq(get_stats().expired_sstables, 1);
}

TEST(test_timer_survives_clock_steps)
{
    const int64_t start_us = now_us();
    put_expiring(0, 100, 10 * DAY_S);
    flush();
    atomic_store(&w.s.clock.wall_us, start_us - DAY_S * INT64_C(1000000));
    idle(10 * DAY_S + 100);
    ck_assert_uint_eq(store_sstables(&w), 1);
    atomic_store(&w.s.clock.wall_us, start_us + 20 * DAY_S * INT64_C(1000000));
    idle(601);
    ck_assert_uint_eq(store_sstables(&w), 0);
}

/* Tombstone compaction and timed flushes. */

TEST(test_tombstone_compaction_obeys_threshold_and_interval)
{
    desc.compaction.tombstone_compaction_interval_s = 1000;
    desc.compaction.tombstone_threshold = 0.4;
    alter();
    put(0, 70, "x");
    put_expiring(100, 30, 10);
    flush();
    idle(2000);
    ck_assert_uint_eq(store_merges(&w), 0);
    OK(lsm_upgrade_sstables(w.table, false, NULL, &w.s.err));
    ck_assert_uint_eq(store_merges(&w), 0);
    OK(lsm_table_truncate(w.table, &w.s.err));
    put(0, 50, "x");
    put_expiring(100, 50, 10);
    flush();
    idle(990);
    ck_assert_uint_eq(store_merges(&w), 0);
    idle(20);
    ck_assert_uint_eq(get_table_stats().row_count_estimate, 50);
}

/* The tombstones shadow rows in an older SSTable, so no rewrite can purge them. */
TEST_LOOP(test_blocked_tombstones_are_tried_at_most_once, 0, 2)
{
    desc.compaction.tombstone_compaction_interval_s = 0;
    desc.compaction.unchecked_tombstone_compaction = _i;
    alter();
    put(0, 100, "old");
    flush();
    put(0, 100, NULL);
    put(100, 1, "x");
    flush();
    idle(DAY_S);
    ck_assert_uint_eq(store_merges(&w), (unsigned)_i);
    store_tables_close(&w, UINT64_MAX);
    open_store();
    idle(DAY_S);
    ck_assert_uint_eq(store_merges(&w), 0);
    ck_assert_uint_eq(store_count(&w, w.table), 1);
}

TEST(test_flush_period_counts_from_the_first_write)
{
    desc.flush_period_ms = 5000;
    alter();
    idle(100);
    ck_assert_uint_eq(w.s.executor.job_count, 0);
    put(0, 1, "x");
    idle(4);
    put(1, 1, "x");
    ck_assert_uint_eq(store_sstables(&w), 0);
    idle(2);
    ck_assert_uint_eq(store_sstables(&w), 1);
    ck_assert_uint_eq(w.s.executor.job_count, 0);
}

/* Commands. */

TEST(test_garbage_collection_by_row_and_by_cell)
{
    desc.gc_grace_s = DAY_S;
    alter();
    put(0, 100, "old");
    flush();
    put(0, 30, NULL);
    put(30, 20, "new");
    OK(lsm_collect_garbage(w.table, MODEL_OVERLAPPING_ROW, NULL, &w.s.err));
    ck_assert_uint_eq(get_table_stats().row_count_estimate, 70 + 50);
    OK(lsm_collect_garbage(w.table, MODEL_OVERLAPPING_CELL, NULL, &w.s.err));
    ck_assert_uint_eq(get_table_stats().row_count_estimate, 50 + 50);
    ck_assert_uint_eq(store_sstables(&w), 2);
    ck_assert_uint_eq(store_count(&w, w.table), 70);
}

TEST(test_upgrade_rewrites_outdated_sstables)
{
    put(0, 100, "x");
    flush();
    desc.compressor = BASE_COMPRESS_NONE;
    alter();
    put(100, 100, "x");
    flush();
    OK(lsm_upgrade_sstables(w.table, false, NULL, &w.s.err));
    ck_assert_uint_eq(store_merges(&w), 1);
    OK(lsm_upgrade_sstables(w.table, true, NULL, &w.s.err));
    ck_assert_uint_eq(store_merges(&w), 3);
    ck_assert_uint_eq(store_count(&w, w.table), 200);
}

/* Writes about 4 MB that take several steps to compact, and limits the rate to 100 kB/s. */
static void put_slow_data(void)
{
    static char value[4000];
    memset(value, 'v', sizeof value - 1);
    desc.compressor = BASE_COMPRESS_NONE;
    alter();
    lsm_table_set_auto_compaction(w.table, false);
    put(0, 1000, value);
    flush();
    OK(lsm_compact(w.s.store, w.table, NULL, &w.s.err));
    lsm_set_compaction_rate(w.s.store, 100000);
}

static bool lift_limit_after_five_seconds(void *ctx, double fraction)
{
    (void)fraction;
    if (now_us() > *(int64_t *)ctx + 5000000)
        lsm_set_compaction_rate(w.s.store, 0);
    return true;
}

TEST(test_rate_limit_applies_at_once)
{
    put_slow_data();
    int64_t start_us = now_us();
    OK(lsm_compact(w.s.store, w.table, NULL, &w.s.err));
    ck_assert_int_gt(now_us() - start_us, 25000000);
    start_us = now_us();
    OK(lsm_compact(w.s.store, w.table, &(struct lsm_wait){lift_limit_after_five_seconds, &start_us},
                   &w.s.err));
    ck_assert_int_gt(now_us() - start_us, 5000000);
    ck_assert_int_lt(now_us() - start_us, 5500000);
}

static bool stop_when_running(void *ctx, double fraction)
{
    const unsigned kind = 1u << *(enum lsm_task_kind *)ctx;
    if (fraction > 0.3 && fraction < 1) {
        ck_assert_uint_eq(lsm_stop_tasks(w.s.store, ~kind), 0);
        ck_assert_uint_eq(lsm_stop_tasks(w.s.store, kind), 1);
    }
    return true;
}

TEST_LOOP(test_stop_ends_only_the_named_kind, 0, 4)
{
    enum lsm_task_kind kind =
        (const enum lsm_task_kind[]){LSM_TASK_MAJOR_COMPACTION, LSM_TASK_CLEANUP,
                                     LSM_TASK_GARBAGE_COLLECTION, LSM_TASK_UPGRADE}[_i];
    const struct lsm_wait wait = {stop_when_running, &kind};
    put_slow_data();
    const uint64_t merges = store_merges(&w);
    if (kind == LSM_TASK_CLEANUP)
        lsm_table_set_owned_ranges(w.table,
                                   &(struct lsm_token_range){INT64_MIN, INT64_MAX / 10 * 9}, 1);
    int rc = _i == 0   ? lsm_compact(w.s.store, w.table, &wait, &w.s.err)
             : _i == 1 ? lsm_cleanup(w.s.store, w.table, &wait, &w.s.err)
             : _i == 2 ? lsm_collect_garbage(w.table, MODEL_OVERLAPPING_ROW, &wait, &w.s.err)
                       : lsm_upgrade_sstables(w.table, true, &wait, &w.s.err);
    ck_assert_int_eq(rc, BASE_E_INTERRUPTED);
    ck_assert_ptr_nonnull(strstr(w.s.err.text, "stopped on request"));
    idle(1);
    ck_assert_uint_eq(w.s.executor.job_count, 0);
    ck_assert_uint_eq(store_merges(&w), merges);
    OK(lsm_compact(w.s.store, w.table, NULL, &w.s.err));
    ck_assert_uint_eq(store_merges(&w), merges + 1);
}

TEST(test_compaction_that_purges_everything_can_be_stopped)
{
    enum lsm_task_kind kind = LSM_TASK_MAJOR_COMPACTION;
    lsm_table_set_auto_compaction(w.table, false);
    put_expiring(0, 40000, 1);
    flush();
    idle(5);
    lsm_set_compaction_rate(w.s.store, 100000);
    ck_fails(
        lsm_compact(w.s.store, w.table, &(struct lsm_wait){stop_when_running, &kind}, &w.s.err),
        BASE_E_INTERRUPTED, w.s.err);
    OK(lsm_compact(w.s.store, w.table, NULL, &w.s.err));
    ck_assert_uint_eq(store_sstables(&w), 0);
}

TEST(test_stopped_automatic_compaction_resumes_after_a_minute)
{
    put_slow_data();
    for (uint64_t i = 0; i < 3; i++) {
        put(1000, 5000, "enough to share a tier with the slow data");
        flush();
    }
    const uint64_t merges = store_merges(&w);
    lsm_table_set_auto_compaction(w.table, true);
    idle(1);
    ck_assert_uint_eq(lsm_stop_tasks(w.s.store, 1u << LSM_TASK_COMPACTION), 1);
    lsm_set_compaction_rate(w.s.store, 0);
    idle(58);
    ck_assert_uint_eq(store_merges(&w), merges);
    idle(3);
    ck_assert_uint_eq(store_sstables(&w), 1);
}

TEST(test_statistics_survive_encoding)
{
    struct lsmi_expiry_sample sample = {0};
    struct lsm_expiry_stats in = {.is_known = true,
                                  .permanent_count = 3,
                                  .temporary_count = 100000,
                                  .written_s = 5,
                                  .purged_before_s = INT64_MIN},
                            out;
    uint8_t scratch[LSMI_EXPIRY_STATS_LEN_MAX];
    for (int64_t i = 0; i < 100000; i++)
        lsmi_expiry_sample_add(&sample, i % 4 ? MODEL_EXPIRES_MAX : i);
    lsmi_expiry_sample_finish(&sample, &in);
    ck_assert_uint_lt(in.quantiles_s[2], 100000);
    ck_assert_uint_eq(in.quantiles_s[5], MODEL_EXPIRES_MAX);
    struct base_slice bytes = lsmi_expiry_stats_encode(&in, scratch);
    ck_assert(lsmi_expiry_stats_decode(bytes, &out));
    ck_assert_mem_eq(in.quantiles_s, out.quantiles_s, sizeof in.quantiles_s);
    ck_assert_int_eq(out.purged_before_s, INT64_MIN);
    while (bytes.len-- > 0)
        ck_assert(!lsmi_expiry_stats_decode(bytes, &out));
}
