/* Tests the store, with one short case for each guarantee of lsm/lsm.h. Acknowledged writes must
 * survive a restart, a full disk must not lose data or stop the store permanently, truncated or
 * dropped data must not reappear, and files must be neither leaked nor removed too early.
 *
 * The long randomized runs are in tests/sim. */
#include <math.h>
#include <pthread.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/log.h"
#include "lsm/lsm.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/store_tables.h"

/* Basic reads and writes. */

TEST_GROUP(.timeout_s = 240);

TEST(test_write_read_restart)
{
    struct store_tables w;
    store_tables_init(&w, 1);
    store_tables_open(&w);
    for (uint64_t k = 0; k < 300; k++)
        store_put(&w, k, 10, "first");
    for (uint64_t k = 0; k < 300; k += 3)
        store_put(&w, k, 20, k % 2 ? "second" : NULL);
    for (int round = 0; round < 5; round++) {
        for (uint64_t k = 0; k < 300; k++)
            ck_assert_str_eq(store_get(&w, k), k % 3 ? "first" : k % 2 ? "second" : "");
        ck_assert_uint_eq(store_count(&w, w.table), 250);
        switch (round) {
        case 0:
            ck_ok(lsm_flush(w.s.store, NULL, NULL, &w.s.err), w.s.err);
            ck_assert_uint_eq(store_sstables(&w), 1);
            break;
        case 1:
            store_tables_close(&w, UINT64_MAX);
            store_tables_open(&w);
            break;
        case 2:
            store_put(&w, 1000, 1, "x");
            store_put(&w, 1000, 2, NULL);
            store_tables_close(&w, UINT64_MAX);
            store_tables_open(&w);
            break;
        case 3:
            ck_ok(lsm_compact(w.s.store, w.table, NULL, &w.s.err), w.s.err);
            break;
        }
    }
    store_tables_close(&w, 0);
    store_tables_open(&w);
    ck_assert_uint_eq(store_count(&w, w.table), 250);
    store_tables_close(&w, UINT64_MAX);
    store_tables_fini(&w);
}

/* A read can reuse the memory of an earlier source, and an open source sees a stable snapshot. */
TEST(test_reuse)
{
    struct store_tables w;
    store_tables_init(&w, 2);
    store_tables_open(&w);
    struct model_source *src = NULL;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.slices = model_slices_all;
    for (uint64_t k = 0; k < 200; k++) {
        store_put(&w, k, 1, "v");
        if (k % 50 == 25)
            ck_ok(lsm_flush(w.s.store, w.table, NULL, &w.s.err), w.s.err);
        struct model_source *next;
        ck_ok(lsm_read(w.table, &cmd, k % 2, NULL, 0, src, &next, &w.s.err), w.s.err);
        ck_assert(!src || next == src);
        src = next;
        if (k == 100)
            lsm_read_release_pins(src);
        size_t n = 0;
        for (;; n++) {
            struct model_partition p;
            ck_ok(src->ops->partition(src, &p, &w.s.err), w.s.err);
            if (!p.pkey.len)
                break;
            if (n == 5)
                store_put(&w, 10000 + k, 1, "later");
        }
        ck_assert_uint_eq(n, k == 100 ? 0 : k + 1 + (k > 5 ? k - 5 : 0) - (k > 100));
    }
    src->ops->close(src);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

TEST(test_group_is_refused_whole)
{
    struct store_tables w;
    store_tables_init(&w, 3);
    store_tables_open(&w);
    struct base_buf m;
    base_buf_init(&m, 1 << 20);
    store_mutation(&m, STORE_T1, 1, 1, "a");
    store_mutation(&m, (struct base_uuid){{9}}, 2, 1, "b");
    ck_fails(lsm_write(w.s.store, base_buf_view(&m), 2, LSM_DURABLE_LOG, 0, &w.s.err),
             BASE_E_NOTFOUND, w.s.err);
    ck_assert_str_eq(store_get(&w, 1), "");
    base_buf_reset(&m);
    store_mutation(&m, STORE_T1, 1, 1, "a");
    store_mutation(&m, STORE_T2, 2, 1, "b");
    ck_fails(lsm_write(w.s.store, base_buf_view(&m), 3, LSM_DURABLE_LOG, 0, &w.s.err),
             BASE_E_INVALID, w.s.err);
    m.len--;
    ck_fails(lsm_write(w.s.store, base_buf_view(&m), 2, LSM_DURABLE_LOG, 0, &w.s.err),
             BASE_E_CORRUPT, w.s.err);
    m.len++;
    ck_ok(lsm_write(w.s.store, base_buf_view(&m), 2, LSM_DURABLE_LOG, 0, &w.s.err), w.s.err);
    store_tables_die(&w, false);
    store_tables_open(&w);
    ck_assert_str_eq(store_get(&w, 1), "a");
    ck_assert_str_eq(store_get_from(&w, w.other, 2), "b");
    base_buf_fini(&m);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* Tables. */

static void count_file(void *ctx, const char *path, uint64_t size)
{
    (void)size;
    size_t len = strlen(path);
    if (len > 4 && strcmp(path + len - 4, ".sst") == 0)
        ++*(size_t *)ctx;
}

static size_t sst_files(struct store_tables *w)
{
    size_t n = 0;
    sim_fs_walk(w->s.fs, count_file, &n);
    return n;
}

/* Writes one SSTable of 2 MB that does not compress. */
static void flush_large_file(struct store_tables *w)
{
    static char value[20000];
    struct rng rng = rng_seeded(1);
    for (uint64_t k = 0; k < 100; k++) {
        for (size_t i = 0; i + 1 < sizeof value; i++)
            value[i] = (char)(1 + rng_below(&rng, 255));
        store_put(w, k, 1, value);
    }
    ck_ok(lsm_flush(w->s.store, w->table, NULL, &w->s.err), w->s.err);
    ck_ok(lsm_quiesce(w->s.store, &w->s.err), w->s.err);
}

/* The caller may be a thread that all tables share (docs/design/overload.md). */
TEST_LOOP(large_files_are_removed_in_the_background, 0, 4)
{
    const bool drops = _i & 1, is_full = _i & 2;
    struct store_tables w;
    store_tables_init(&w, 8);
    w.s.options.memtable_size_max = w.s.options.commitlog_total_size = 16 << 20;
    store_tables_open(&w);
    flush_large_file(&w);

    lsm_set_disk_full(w.s.store, is_full, 0);
    ck_ok(drops ? lsm_table_drop(w.s.store, w.table, &w.s.err)
                : lsm_table_truncate(w.table, &w.s.err),
          w.s.err);
    ck_assert_uint_eq(sst_files(&w), !is_full);

    store_tables_close(&w, UINT64_MAX);
    ck_assert_uint_eq(sst_files(&w), 0);
    store_tables_fini(&w);
}

TEST(test_truncate)
{
    struct store_tables w;
    store_tables_init(&w, 8);
    store_tables_open(&w);
    for (uint64_t k = 0; k < 100; k++) {
        store_put(&w, k, 1, "old");
        if (k % 30 == 10)
            ck_ok(lsm_flush(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    }
    ck_ok(store_write(&w, STORE_T2, 7, 1, "other", LSM_DURABLE_LOG), w.s.err);
    ck_ok(lsm_table_truncate(w.table, &w.s.err), w.s.err);
    ck_assert_uint_eq(store_count(&w, w.table), 0);
    ck_assert_uint_eq(sst_files(&w), 0);
    store_put(&w, 5, 1, "new");
    ck_ok(lsm_sync(w.s.store, &w.s.err), w.s.err);
    for (int i = 0; i < 2; i++) {
        store_tables_die(&w, i);
        store_tables_open(&w);
        ck_assert_uint_eq(store_count(&w, w.table), 1);
        ck_assert_str_eq(store_get(&w, 5), "new");
        ck_assert_str_eq(store_get_from(&w, w.other, 7), "other");
    }
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

TEST(test_drop)
{
    struct store_tables w;
    store_tables_init(&w, 9);
    store_tables_open(&w);
    for (uint64_t k = 0; k < 100; k++)
        store_put(&w, k, 1, "old");
    ck_ok(lsm_flush(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    store_put(&w, 100, 1, "in the log");
    struct model_source *src;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.slices = model_slices_all;
    ck_ok(lsm_read(w.table, &cmd, false, NULL, 0, NULL, &src, &w.s.err), w.s.err);
    ck_ok(lsm_table_drop(w.s.store, w.table, &w.s.err), w.s.err);
    ck_assert_ptr_null(lsm_table_find(w.s.store, STORE_T1));
    ck_assert_uint_eq(sst_files(&w), 1); /* the open source still reads the file */
    struct model_partition p;
    ck_ok(src->ops->partition(src, &p, &w.s.err), w.s.err);
    ck_assert_uint_gt(p.pkey.len, 0);
    src->ops->close(src);
    sim_executor_run(&w.s.executor, 10); /* a finished flush job still references the table */
    ck_assert_uint_eq(sst_files(&w), 0);
    ck_assert_int_eq(store_write(&w, STORE_T1, 1, 1, "x", LSM_DURABLE_LOG), BASE_E_NOTFOUND);
    store_tables_close(&w, UINT64_MAX);
    store_tables_open(&w);
    /* The table was declared again, but even the row in the commit log must not reappear. */
    ck_assert_uint_eq(store_count(&w, w.table), 0);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* A table that is created with the id of a dropped one does not get its rows from the log. */
TEST(test_drop_and_reuse_the_id)
{
    const struct lsm_table_desc desc = lsm_table_desc(STORE_T1, "t");
    const struct lsm_table_desc other_desc = lsm_table_desc((struct base_uuid){{99}}, "other");
    struct lsm_table *other;
    struct store_tables w;
    store_tables_init(&w, 9);
    store_tables_open(&w);
    ck_ok(lsm_table_open(w.s.store, &other_desc, &other, &w.s.err), w.s.err);
    ck_ok(store_write(&w, other_desc.id, 1, 1, "keeps the log", LSM_DURABLE_LOG), w.s.err);
    store_put(&w, 1, 1, "old");
    ck_ok(lsm_table_drop(w.s.store, w.table, &w.s.err), w.s.err);
    ck_ok(lsm_table_open(w.s.store, &desc, &w.table, &w.s.err), w.s.err);
    store_put(&w, 2, 1, "new");
    store_tables_close(&w, UINT64_MAX);
    store_tables_open(&w);
    ck_assert_uint_eq(store_count(&w, w.table), 1);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

TEST(test_lost_current_file_keeps_the_sstables)
{
    struct store_tables w;
    store_tables_init(&w, 10);
    store_tables_open(&w);
    store_put(&w, 1, 1, "v");
    store_tables_close(&w, 0);
    ck_ok(base_fs_remove(w.s.options.fs, "store/CURRENT", &w.s.err), w.s.err);
    ck_assert_int_eq(lsm_open(&w.s.options, &w.s.store, &w.s.err), BASE_E_CORRUPT);
    ck_assert_ptr_nonnull(strstr(w.s.err.text, "CURRENT is missing"));
    ck_assert_uint_eq(sst_files(&w), 1);
    store_tables_fini(&w);
}

/* Replay removes tables that are no longer declared, including their files. */
TEST(test_undeclared)
{
    struct store_tables w;
    store_tables_init(&w, 10);
    store_tables_open(&w);
    store_put(&w, 1, 1, "v");
    store_tables_close(&w, 0);
    ck_assert_uint_eq(sst_files(&w), 1);
    ck_ok(lsm_open(&w.s.options, &w.s.store, &w.s.err), w.s.err);
    ck_ok(lsm_replay(w.s.store, &w.s.err), w.s.err);
    ck_assert_uint_eq(sst_files(&w), 0);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* Four flushed SSTables are compacted into one. Tombstones past gc_grace_seconds are purged
 * together with the data that they shadow. */
TEST(test_compaction)
{
    struct store_tables w;
    store_tables_init(&w, 11);
    store_tables_open(&w);
    for (uint64_t round = 0; round < 4; round++) {
        for (uint64_t k = 0; k < 50; k++)
            store_put(&w, k, (int64_t)round + 1, round == 3 && k < 10 ? NULL : "v");
        ck_ok(lsm_flush(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    }
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    ck_assert_uint_eq(store_sstables(&w), 1);
    ck_assert_uint_eq(sst_files(&w), 1);
    ck_assert_uint_eq(store_count(&w, w.table), 40);
    struct lsm_table_stats stats;
    lsm_table_get_stats(w.table, &stats);
    /* The deletions are dated 1970, far beyond gc_grace_seconds. */
    ck_assert_uint_eq(stats.row_count_estimate, 40);
    store_tables_close(&w, 0);
    store_tables_open(&w);
    ck_assert_uint_eq(store_count(&w, w.table), 40);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* Cleanup removes unowned rows, either in the background or immediately on request. */
TEST(test_cleanup)
{
    static const struct lsm_token_range half = {INT64_MIN, 0},
                                        parts[] = {{-(INT64_C(1) << 62), -1000}, {0, INT64_MAX}};
    struct store_tables w;
    store_tables_init(&w, 12);
    store_tables_open(&w);
    for (uint64_t k = 0; k < 400; k++)
        store_put(&w, k, 1, "v");
    size_t kept = store_count_of(&w, w.table, parts[0].after, parts[0].upto);
    ck_assert_uint_gt(kept, 0);

    lsm_table_set_owned_ranges(w.table, parts, 2); /* rows in memory */
    lsm_schedule_cleanup(w.s.store);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    size_t upper = store_count_of(&w, w.table, 0, INT64_MAX);
    ck_assert_uint_eq(store_count(&w, w.table), kept + upper);
    uint64_t merges = store_merges(&w);
    lsm_schedule_cleanup(w.s.store);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    ck_assert_uint_eq(store_merges(&w), merges); /* no unowned rows, so no compaction */

    lsm_table_set_owned_ranges(w.table, &half, 1); /* rows in SSTables */
    ck_ok(lsm_cleanup(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    ck_assert_uint_eq(store_count(&w, w.table), kept);

    lsm_table_set_owned_ranges(w.table, NULL, LSM_TOKENS_ALL);
    ck_ok(lsm_cleanup(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    ck_assert_uint_eq(store_count(&w, w.table), kept);
    lsm_table_set_owned_ranges(w.table, NULL, 0);
    ck_ok(lsm_cleanup(w.s.store, w.table, NULL, &w.s.err), w.s.err);
    ck_assert_uint_eq(store_count(&w, w.table), 0);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* Under sustained writes, memtables are flushed automatically, commit log segments are released,
 * memory stays bounded and no write is rejected. */
TEST(test_back_pressure)
{
    struct store_tables w;
    store_tables_init(&w, 12);
    w.s.options.memtable_size_max = 1 << 18;
    w.s.options.commitlog_total_size = 1 << 18;
    store_tables_open(&w);
    char value[200];
    memset(value, 'b', sizeof value);
    value[sizeof value - 1] = 0;
    for (uint64_t k = 0; k < 5000; k++) {
        store_put(&w, k, 1, value);
        struct lsm_stats stats;
        lsm_get_stats(w.s.store, &stats);
        ck_assert_uint_lt(stats.memtable_bytes, 2u << 18);
        if (k % 64 == 0)
            sim_executor_run(&w.s.executor, 20);
    }
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    struct lsm_stats stats;
    lsm_get_stats(w.s.store, &stats);
    ck_assert_uint_gt(stats.flushes, 3);
    ck_assert_uint_le(stats.commitlog_bytes, 2u << 18);
    ck_assert_uint_eq(store_count(&w, w.table), 5000);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* A write that bypasses the commit log survives a clean close, but not a crash. */
TEST(test_unlogged)
{
    struct store_tables w;
    store_tables_init(&w, 13);
    store_tables_open(&w);
    ck_ok(store_write(&w, STORE_T1, 1, 1, "v", LSM_DURABLE_MEMORY), w.s.err);
    store_tables_close(&w, UINT64_MAX);
    store_tables_open(&w);
    ck_assert_str_eq(store_get(&w, 1), "v");
    ck_ok(store_write(&w, STORE_T1, 2, 1, "v", LSM_DURABLE_MEMORY), w.s.err);
    store_tables_die(&w, false);
    store_tables_open(&w);
    ck_assert_str_eq(store_get(&w, 2), "");
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* During replay, each commit log record fills a memtable, which is flushed before the next record.
 * No data may be lost if the process then crashes again. */
TEST(test_dies_after_replay)
{
    enum { RECORDS = 5 };
    static char value[100000];
    struct store_tables w;
    store_tables_init(&w, 15);
    store_tables_open(&w);
    memset(value, 'v', sizeof value - 1);
    for (uint64_t k = 0; k < RECORDS; k++)
        store_put(&w, k, 1, value);
    for (int times = 0; times < 4; times++) {
        store_tables_die(&w, times % 2);
        w.s.options.memtable_size_max = times ? 1 << 20 : sizeof value / 2;
        store_tables_open(&w);
        ck_assert_uint_eq(store_count(&w, w.table), RECORDS);
        store_put(&w, 0, 2 + times, "more");
    }
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* Appends a mutation that sets one column of the row of key 0. */
static void put_column(struct base_buf *group, uint32_t column, int64_t ts, struct base_slice value)
{
    static const uint8_t ckey[] = {MODEL_KEY_AT};
    BASE_AUTO_BUF(pkey, 100);
    BASE_AUTO_BUF(row, 1 << 20);
    struct model_row_builder b;
    ck_assert_int_eq(model_pkey_put(base_slice(&(uint64_t){0}, 8), &pkey), BASE_OK);
    ck_assert_int_eq(model_row_begin(&b, &row, ts), BASE_OK);
    ck_assert_int_eq(model_row_put_value(&b, column, value), BASE_OK);
    model_row_end(&b);
    ck_assert_int_eq(model_mutation_put_row(group, STORE_T1, base_buf_view(&pkey),
                                            base_slice(ckey, 1), base_buf_view(&row)),
                     BASE_OK);
}

static uint64_t get_memtable_bytes(struct store_tables *w)
{
    struct lsm_stats stats;
    lsm_get_stats(w->s.store, &stats);
    return stats.memtable_bytes;
}

/* One group changes a large row many times, in one column or in ever new ones. */
TEST_LOOP(small_writes_do_not_copy_their_row, 0, 2)
{
    enum { WRITES = 3000 };
    static const uint8_t blob[200000];
    struct store_tables w;
    BASE_AUTO_BUF(group, 1 << 20);
    store_tables_init(&w, 16);
    w.s.options.memtable_size_max = 64 << 20;
    store_tables_open(&w);

    put_column(&group, WRITES + 2, 1, base_slice(blob, sizeof blob));
    for (uint32_t n = 0; n < WRITES; n++)
        put_column(&group, _i ? WRITES + 1 - n : 1, 2 + n, BASE_SLICE_LIT("earlier"));
    put_column(&group, 1, WRITES + 2, BASE_SLICE_LIT("last"));
    ck_ok(lsm_write(w.s.store, base_buf_view(&group), WRITES + 2, LSM_DURABLE_LOG, 0, &w.s.err),
          w.s.err);

    for (int restarts = 0; restarts < 2; restarts++) {
        ck_assert_uint_lt(get_memtable_bytes(&w), 8 * group.len);
        ck_assert_str_eq(store_get(&w, 0), "last");
        store_tables_die(&w, false);
        store_tables_open(&w);
    }
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* A record is larger than the memtables, and the power fails at the _i-th sync of its replay. */
TEST_LOOP(a_replay_flushes_within_a_record, 0, 40)
{
    enum { ROWS = 8000, LIMIT = 256 << 10 };
    struct store_tables w;
    BASE_AUTO_BUF(group, 1 << 20);
    store_tables_init(&w, (uint64_t)_i);
    w.s.options.memtable_size_max = 64 << 20;
    store_tables_open(&w);
    for (uint64_t k = 0; k < ROWS; k++)
        store_mutation(&group, k % 2 ? STORE_T1 : STORE_T2, k, 1, "value");
    ck_ok(lsm_write(w.s.store, base_buf_view(&group), ROWS, LSM_DURABLE_SYNCED, 0, &w.s.err),
          w.s.err);
    ck_assert_uint_gt(get_memtable_bytes(&w), 4 * LIMIT);
    store_tables_die(&w, false);

    w.s.options.memtable_size_max = LIMIT;
    sim_fs_cut_power(w.s.fs, SIM_FS_SYNC, (uint64_t)_i);
    if (store_tables_try(&w) == BASE_OK) {
        struct lsm_stats stats;
        lsm_get_stats(w.s.store, &stats);
        ck_assert_uint_gt(stats.flushes, 3);
        store_tables_die(&w, true);
    } else {
        sim_fs_crash(w.s.fs);
    }

    store_tables_open(&w);
    ck_assert_uint_eq(store_count(&w, w.table), ROWS / 2);
    ck_assert_uint_eq(store_count(&w, w.other), ROWS / 2);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

TEST(test_close_busy)
{
    struct store_tables w;
    store_tables_init(&w, 15);
    store_tables_open(&w);
    store_put(&w, 1, 1, "v");
    struct model_source *src;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.slices = model_slices_all;
    ck_ok(lsm_read(w.table, &cmd, false, NULL, 0, NULL, &src, &w.s.err), w.s.err);
    ck_fails(lsm_close(w.s.store, 0, &w.s.err), BASE_E_BUSY, w.s.err);
    store_put(&w, 2, 1, "v"); /* the store is still open */
    lsm_read_release_pins(src);
    src->ops->close(src);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* One large row among small ones is known without I/O, also after a restart. */
TEST(test_large_rows_are_estimated)
{
    static char large[200000];
    struct store_tables w;
    struct base_buf pkey;
    store_tables_init(&w, 21);
    store_tables_open(&w);
    for (uint64_t k = 0; k < 200; k++)
        store_put(&w, k, 1, "small");
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = STORE_T1;
    ck_assert_uint_eq(lsm_estimate_row_size(w.s.store, &cmd), 0);

    memset(large, 'x', sizeof large - 1);
    store_put(&w, 7, 2, large);
    base_buf_init(&pkey, 100);
    for (int restarts = 0; restarts < 2; restarts++) {
        cmd.pkey = (struct base_slice){0};
        ck_assert_uint_ge(lsm_estimate_row_size(w.s.store, &cmd), sizeof large);

        unsigned large_count = 0;
        for (uint64_t k = 0; k < 200; k++) {
            base_buf_reset(&pkey);
            ck_assert_int_eq(model_pkey_put(base_slice(&k, 8), &pkey), BASE_OK);
            cmd.pkey = base_buf_view(&pkey);
            const uint64_t size = lsm_estimate_row_size(w.s.store, &cmd);
            ck_assert(k != 7 || (size >= sizeof large && size < sizeof large + 100));
            large_count += size > 0;
        }
        ck_assert_uint_lt(large_count, 20);

        store_tables_close(&w, 0);
        store_tables_open(&w);
    }

    base_buf_fini(&pkey);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* lsm_read_may_wait() returns false only for a few named rows that can be served from memory, that
 * is, from the memtable or from cached blocks. */
TEST(test_may_wait)
{
    static const uint8_t at[] = {MODEL_KEY_AT};
    const struct model_range row = {{at, 1}, {at, 1}};
    struct store_tables w;
    uint64_t key = 7, nobody = 123456;
    struct base_buf pkey, other;
    store_tables_init(&w, 21);
    store_tables_open(&w);
    for (uint64_t k = 0; k < 2000; k++)
        store_put(&w, k, 1, "some value that fills blocks");
    base_buf_init(&pkey, 100);
    base_buf_init(&other, 100);
    ck_assert_int_eq(model_pkey_put(base_slice(&key, 8), &pkey), BASE_OK);
    ck_assert_int_eq(model_pkey_put(base_slice(&nobody, 8), &other), BASE_OK);
    struct model_read cmd = MODEL_READ_INIT;
    cmd.pkey = base_buf_view(&pkey);
    cmd.slices = (struct model_slices){&row, 1};
    ck_assert(!lsm_read_may_wait(w.table, &cmd)); /* the row is in the memtable */
    store_tables_close(&w, 0);
    store_tables_open(&w); /* the row is on disk and the cache is cold */
    ck_assert_uint_eq(store_sstables(&w), 1);
    ck_assert(lsm_read_may_wait(w.table, &cmd));
    ck_assert_str_eq(store_get(&w, key), "some value that fills blocks");
    ck_assert_str_eq(store_get(&w, key), "some value that fills blocks");
    ck_assert(!lsm_read_may_wait(w.table, &cmd));
    cmd.pkey = base_buf_view(&other);
    ck_assert(!lsm_read_may_wait(w.table, &cmd)); /* the loaded Bloom filter excludes the key */
    cmd.pkey = base_buf_view(&pkey);
    cmd.slices = model_slices_all;
    ck_assert(lsm_read_may_wait(w.table, &cmd));
    cmd.pkey = (struct base_slice){0};
    ck_assert(lsm_read_may_wait(w.table, &cmd));
    base_buf_fini(&pkey);
    base_buf_fini(&other);
    store_tables_close(&w, 0);
    store_tables_fini(&w);
}

/* Two memtables may exceed half of the limit together, and the log grows with them. */
TEST(large_limits_postpone_flushes)
{
    static char value[60000];
    struct store_tables w;
    struct lsm_stats stats = {0};
    uint64_t peak = 0;
    memset(value, 'x', sizeof value - 1);
    store_tables_init(&w, 1);
    w.s.options.memtable_size_max = 90u << 20;
    w.s.options.commitlog_segment_size = 1u << 20;
    w.s.options.commitlog_total_size = 8u << 20;
    w.s.options.commitlog_grows = true;
    store_tables_open(&w);

    for (uint64_t key = 0; stats.flushes == 0; key++) {
        peak = stats.memtable_bytes;
        ck_ok(store_write(&w, key % 2 ? STORE_T1 : STORE_T2, key, 1, value, LSM_DURABLE_LOG),
              w.s.err);
        sim_executor_run(&w.s.executor, 1000);
        lsm_get_stats(w.s.store, &stats);
    }

    ck_assert_uint_gt(peak, 52u << 20);
    ck_assert_uint_lt(peak, 66u << 20);
    store_tables_close(&w, UINT64_MAX);
    store_tables_fini(&w);
}
