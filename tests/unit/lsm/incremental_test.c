/* Tests incremental compaction in a whole store (docs/design/storage.md#compaction).
 * Without this test, maintenance could need a second copy of a table, repeat finished work, bring
 * deleted rows back after a crash, or let small merges wait for a large or failing one. */
#include <stdio.h>

#include "base/compress.h"
#include "lsm/store_private.h"
#include "model/row/mutation.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/store_tables.h"

#define DAY (INT64_C(86400) * 1000000)
#define SECOND UINT64_C(1000000000)
enum { ROWS = 8000, ROWS_PER_FLUSH = 250, VALUE_LEN = 400 };

static struct store_tables w;
static struct lsm_table_desc desc;
static char value[VALUE_LEN + 1];
static uint64_t peak_bytes;

static void flush(void)
{
    ck_ok(lsm_flush(w.s.store, w.table, NULL, &w.s.err), w.s.err);
}

static void alter(void)
{
    ck_ok(lsm_table_alter(w.table, &desc, &w.s.err), w.s.err);
}

static void restart(bool cuts_power)
{
    if (cuts_power)
        store_tables_die(&w, true);
    else
        store_tables_close(&w, 0);
    store_tables_open(&w);
    alter();
}

static void set_up(void)
{
    memset(value, 'v', VALUE_LEN);
    store_tables_init(&w, 1);
    w.s.options.commitlog_segment_size = 8 << 10;
    w.s.options.commitlog_total_size = w.s.options.memtable_size_max = 64 << 20;
    w.s.options.file_size_min = 16 << 10;
    w.s.options.block_size = 1024;
    store_tables_open(&w);

    desc = store_table(STORE_T1);
    desc.compressor = BASE_COMPRESS_NONE;
    desc.gc_grace_s = 0;
    desc.compaction.min_sstable_size = 1 << 10;
    alter();
}

static void tear_down(void)
{
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

TEST_GROUP(.setup = set_up, .teardown = tear_down, .timeout_s = 300);

static struct lsm_table_stats get_stats(void)
{
    struct lsm_table_stats stats;
    lsm_table_get_stats(w.table, &stats);
    return stats;
}

static void add_size(void *ctx, const char *path, uint64_t size)
{
    *(uint64_t *)ctx += strstr(path, "/sst/") ? size : 0;
}

/* Updates the greatest size that the directory of SSTables has had. */
static bool note_peak(void *ctx, double fraction)
{
    uint64_t size = 0;
    (void)ctx;
    ck_assert(fraction >= 0 && fraction <= 1);
    sim_fs_walk(w.s.fs, add_size, &size);
    peak_bytes = size > peak_bytes ? size : peak_bytes;
    return true;
}

static const struct lsm_wait watch = {note_peak, NULL};

static void settle(void)
{
    for (int i = 0; w.s.store->jobs > 0; i++) {
        ck_assert_msg(i < 100000, "compaction does not come to rest");
        base_executor_wait(w.s.store->options.executor, LSMI_WAIT_NS);
        note_peak(NULL, 0);
    }
}

/* Writes and flushes the keys [first, last) with this timestamp. NULL deletes them. */
static void write_file(uint64_t first, uint64_t last, int64_t ts, const char *text)
{
    for (uint64_t key = first; key < last; key++)
        store_put(&w, key, ts, text);
    flush();
}

/* Fills the table over three days. From its second half on, checks that compaction needs at most a
 * quarter of its size on top, which is a fifth of the disk. */
static void load(enum model_strategy strategy)
{
    desc.compaction = model_compaction_get_defaults(strategy);
    desc.compaction.min_sstable_size = 1 << 10;
    alter();

    for (uint64_t key = 0; key < ROWS; key += ROWS_PER_FLUSH) {
        write_file(key, key + ROWS_PER_FLUSH, (int64_t)(3 * key / ROWS) * DAY + 1, value);
        peak_bytes = 0;
        settle();
        ck_assert(key < ROWS / 2 || peak_bytes <= get_stats().disk_bytes * 5 / 4);
    }
}

static void disable_compaction(void)
{
    desc.compaction.enabled = false;
    alter();
}

TEST_LOOP(maintenance_needs_a_fifth_of_the_disk, 0, MODEL_STRATEGY_COUNT)
{
    static const struct lsm_token_range owned[] = {{INT64_MIN, -(INT64_C(1) << 50)},
                                                   {INT64_C(1) << 61, INT64_MAX}};
    load((enum model_strategy)_i);
    write_file(0, 100, 3 * DAY, value);
    settle();
    const uint64_t size = get_stats().disk_bytes;
    ck_assert_uint_le(get_stats().sstable_count, 400);

    peak_bytes = 0;
    disable_compaction();
    ck_ok(lsm_compact(w.s.store, w.table, &watch, &w.s.err), w.s.err);
    ck_assert_uint_le(peak_bytes, size * 5 / 4);
    ck_assert_uint_eq(get_stats().row_count_estimate, ROWS);
    ck_assert_uint_le(w.table->version->run_count, _i == MODEL_STRATEGY_TIME_WINDOW ? 4 : 1);
    ck_assert_uint_eq(store_count(&w, w.table), ROWS);

    /* An eighth of the ring is lost. The files of the rest stay as they are. */
    const size_t lost = store_count_of(&w, w.table, owned[0].upto, owned[1].after);
    const uint64_t compacted = get_stats().compacted_bytes;
    lsm_table_set_owned_ranges(w.table, owned, 2);
    ck_ok(lsm_cleanup(w.s.store, w.table, &watch, &w.s.err), w.s.err);
    ck_assert_uint_le(peak_bytes, size * 5 / 4);
    ck_assert_uint_le(get_stats().compacted_bytes - compacted, size / 4);
    ck_assert_uint_eq(store_count(&w, w.table), ROWS - lost);
}

TEST(a_large_file_of_an_older_release_is_divided_once)
{
    w.s.options.file_size_min = 1 << 30;
    restart(false);
    write_file(0, ROWS, 1, value);
    settle();
    ck_assert_uint_eq(store_sstables(&w), 1);

    w.s.options.file_size_min = 16 << 10;
    restart(false);
    settle();
    ck_assert_uint_ge(store_sstables(&w), 32);
    ck_assert_uint_le(store_sstables(&w), 64);

    restart(false);
    settle();
    ck_assert_uint_eq(store_merges(&w), 0);
    ck_assert_uint_eq(store_count(&w, w.table), ROWS);
}

static bool is_before_commit(void *ctx, double fraction)
{
    (void)fraction;
    return store_merges(&w) < *(uint64_t *)ctx;
}

/* The tombstones are in a file that overlaps every shard, and may be purged at once. */
TEST_LOOP(no_deleted_row_returns_after_a_crash_between_shards, 0, MODEL_STRATEGY_COUNT)
{
    enum { DELETED = 500 };
    load((enum model_strategy)_i);
    disable_compaction();
    write_file(0, DELETED, 3 * DAY, NULL);
    sim_executor_run_for(&w.s.executor, 100000, 2 * SECOND);

    const uint64_t size = get_stats().disk_bytes;
    uint64_t compacted = 0, commits, crashes = 0;
    for (int rc = BASE_E_INTERRUPTED; rc != BASE_OK; crashes++) {
        ck_assert_msg(crashes < 200, "the compaction starts from the beginning");
        const uint64_t before = get_stats().compacted_bytes;
        commits = store_merges(&w) + 1;
        rc = lsm_compact(w.s.store, w.table, &(struct lsm_wait){is_before_commit, &commits}, NULL);
        ck_assert(rc == BASE_OK || rc == BASE_E_INTERRUPTED);
        compacted += get_stats().compacted_bytes - before;

        const bool is_complete = get_stats().tombstone_count == 0;
        restart(true);
        ck_assert_uint_eq(store_count(&w, w.table), ROWS - DELETED);
        rc = is_complete ? BASE_OK : rc;
    }

    ck_assert_uint_gt(crashes, 6);
    ck_assert_uint_eq(get_stats().tombstone_count, 0);
    ck_assert_uint_le(compacted, 2 * size);
}

TEST(a_second_major_compaction_rewrites_everything)
{
    load(MODEL_STRATEGY_SIZE_TIERED);
    ck_ok(lsm_compact(w.s.store, w.table, NULL, &w.s.err), w.s.err);

    const struct lsm_table_stats before = get_stats();
    desc.bloom_fp_chance = 0.5;
    alter();
    ck_ok(lsm_compact(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    ck_assert_uint_eq(get_stats().compacted_bytes - before.compacted_bytes, before.disk_bytes);
}

static size_t count_tasks(enum lsm_task_kind kind)
{
    struct lsm_task tasks[LSM_TASKS_MAX];
    size_t found = 0;
    for (size_t count = lsm_table_get_tasks(w.table, tasks); count > 0; count--)
        found += tasks[count - 1].kind == kind;
    return found;
}

static bool has_no_major(void *ctx, double fraction)
{
    (void)ctx;
    (void)fraction;
    return count_tasks(LSM_TASK_MAJOR_COMPACTION) == 0;
}

/* The major compaction is one merge of several steps, and there are only two turns. */
TEST(small_merges_proceed_beside_a_large_one)
{
    w.s.options.file_size_min = 1 << 30;
    w.s.options.compactions_max = 2;
    restart(false);
    write_file(0, 2 * ROWS, 1, value);
    lsm_set_compaction_rate(w.s.store, 1 << 20);
    ck_assert_int_eq(lsm_compact(w.s.store, w.table, &(struct lsm_wait){has_no_major, NULL}, NULL),
                     BASE_E_INTERRUPTED);

    for (uint64_t key = 0; key < 4; key++)
        write_file(key, key + 1, 2, value);
    while (store_merges(&w) == 0)
        sim_executor_run_for(&w.s.executor, 1, SECOND);
    ck_assert_uint_eq(store_sstables(&w), 2);
    ck_assert_uint_eq(count_tasks(LSM_TASK_MAJOR_COMPACTION), 1);
}

/* The disk has no room for a merge of two of the large files. */
TEST(small_merges_proceed_beside_a_failing_one)
{
    w.s.options.file_size_min = 1 << 30;
    disable_compaction();
    restart(false);
    for (uint64_t key = 0; key < ROWS; key += ROWS / 4)
        write_file(key, key + ROWS / 4, 1, value);
    sim_fs_set_capacity(w.s.fs, sim_fs_used_bytes(w.s.fs) + get_stats().disk_bytes / 4);
    lsm_table_set_auto_compaction(w.table, true);
    sim_executor_run_for(&w.s.executor, 100000, 60 * SECOND);
    ck_assert(lsmi_find_failing_job(w.s.store, BASE_E_NOSPACE, NULL));

    for (uint64_t key = 0; key < 4; key++)
        write_file(key, key + 1, 2, value);
    sim_executor_run_for(&w.s.executor, 100000, SECOND);
    ck_assert_uint_eq(store_sstables(&w), 5);
    sim_fs_set_capacity(w.s.fs, UINT64_MAX);
}

/* The throttle stands for anything that holds compaction back. */
TEST(compaction_that_is_behind_gets_priority_and_then_slows_writers)
{
    struct base_buf group = {.len_max = SIZE_MAX};
    uint64_t key = 0;
    bool has_priority = false;
    w.s.options.file_size_min = 1 << 30;
    restart(false);
    lsm_set_compaction_rate(w.s.store, 100);
    lsmi_throttle_charge(w.s.store, 1 << 20);

    for (; w.table->maintenance.lag <= LSMI_LAG_SLOWS_WRITERS + 8; key += 10) {
        ck_assert_uint_lt(key, 1000);
        write_file(key, key + 10, 1, value);
        sim_executor_run_for(&w.s.executor, 1000, SECOND);
        has_priority |=
            w.table->compactions[LSMI_FOR_SMALL_MERGES].job.base.lane == BASE_LANE_CATCH_UP;
        ck_assert(has_priority == (w.table->maintenance.lag > LSMI_LAG_RAISES_PRIORITY));
    }

    /* Once the credit is used up, writes to this table wait but succeed. Others do not wait. */
    while (w.s.store->write_deficit <= 0)
        store_put(&w, 0, 2, value);
    for (int i = 0; i < 2; i++) {
        const uint64_t began_ns = lsmi_now_ns(w.s.store);
        base_buf_reset(&group);
        store_mutation(&group, i ? STORE_T2 : STORE_T1, 0, 3, value);
        ck_assert(lsm_write_is_throttled(w.s.store, base_buf_view(&group)) == !i);
        ck_ok(lsm_write(w.s.store, base_buf_view(&group), 1, LSM_DURABLE_LOG, SECOND, &w.s.err),
              w.s.err);
        ck_assert_uint_eq((lsmi_now_ns(w.s.store) - began_ns) / LSMI_POLL_NS, i ? 0 : 1);
    }

    lsm_set_compaction_rate(w.s.store, 0);
    settle();
    ck_assert(w.table->maintenance.lag == 0 && w.s.store->lagging_tables == 0);
    base_buf_fini(&group);
}

/* Writes a row without waiting, and returns whether it was accepted and was not throttled. */
static bool try_write(struct base_uuid table, uint64_t key)
{
    struct base_buf group = {.len_max = SIZE_MAX};
    store_mutation(&group, table, key, 1, value);
    const bool is_throttled = lsm_write_is_throttled(w.s.store, base_buf_view(&group));
    const int rc = lsm_write(w.s.store, base_buf_view(&group), 1, LSM_DURABLE_MEMORY, 0, NULL);
    ck_assert_int_eq(rc, is_throttled ? BASE_E_OVERLOADED : BASE_OK);
    base_buf_fini(&group);
    return !is_throttled;
}

/* The first table's flush never runs. The other table writes twice the limit meanwhile. */
TEST(a_table_that_fills_the_memtables_does_not_stop_the_others)
{
    const uint64_t limit = w.s.options.memtable_size_max = 16 << 20;
    restart(false);
    lsm_table_set_auto_compaction(w.other, false); /* so that it has no lag */
    w.table->flush.job.stopped = true;
    for (uint64_t key = 0; try_write(STORE_T1, key); key++)
        ck_assert_uint_lt(w.s.store->memtable_bytes, limit + limit / 16);

    for (uint64_t key = 0; key < 2 * limit / strlen(value); key++) {
        ck_assert(try_write(STORE_T2, key));
        ck_assert_uint_le(w.s.store->memtable_bytes, limit + limit / 8);
        sim_executor_run(&w.s.executor, 10);
    }

    ck_assert(!try_write(STORE_T1, 0));
    w.table->flush.job.stopped = false;
    lsmi_table_job_schedule(&w.table->flush.job);
    settle();
    ck_assert(try_write(STORE_T1, 0));
}

/* One write takes the first table beyond the reserve, and neither table is flushed. */
TEST(a_small_table_keeps_a_reserve_of_its_own)
{
    const uint64_t limit = w.s.options.memtable_size_max = 16 << 20;
    restart(false);
    w.table->flush.job.stopped = w.other->flush.job.stopped = true;

    uint64_t key = 0, count = 0;
    while (w.s.store->memtable_bytes < limit - limit / 16)
        ck_assert(try_write(STORE_T1, key++));

    struct base_buf group = {.len_max = SIZE_MAX};
    for (; group.len < limit / 4; count++)
        store_mutation(&group, STORE_T1, key++, 1, value);
    ck_assert(!lsm_write(w.s.store, base_buf_view(&group), count, LSM_DURABLE_MEMORY, 0, NULL));
    const uint64_t used = w.s.store->memtable_bytes;
    ck_assert_uint_gt(used, limit + limit / 8);

    for (int rc = BASE_OK; rc == BASE_OK; key++) {
        base_buf_reset(&group);
        store_mutation(&group, STORE_T2, key, 1, value);
        rc = lsm_write(w.s.store, base_buf_view(&group), 1, LSM_DURABLE_MEMORY, 0, NULL);
    }
    ck_assert_uint_gt(w.s.store->memtable_bytes, used + limit / 16);
    ck_assert_uint_lt(w.s.store->memtable_bytes, used + limit / 4);

    w.table->flush.job.stopped = w.other->flush.job.stopped = false;
    lsmi_table_job_schedule(&w.table->flush.job);
    lsmi_table_job_schedule(&w.other->flush.job);
    base_buf_fini(&group);
}

/* The oldest file, from an older release, is larger than the free space. */
TEST(a_file_that_does_not_fit_does_not_hold_up_a_cleanup)
{
    static const struct lsm_token_range owned = {INT64_MIN, 0};
    w.s.options.file_size_min = 1 << 30;
    disable_compaction();
    restart(false);
    write_file(0, ROWS, 1, value);
    write_file(ROWS, ROWS + 100, 2, value);

    const size_t count = store_count(&w, w.table);
    sim_fs_set_capacity(w.s.fs, sim_fs_used_bytes(w.s.fs) + get_stats().disk_bytes / 8);
    lsm_table_set_owned_ranges(w.table, &owned, 1);
    ck_assert_int_eq(lsm_cleanup(w.s.store, w.table, NULL, NULL), BASE_E_NOSPACE);
    ck_assert_uint_lt(store_count(&w, w.table), count);
    sim_fs_set_capacity(w.s.fs, UINT64_MAX);
}
