/* Tests building indexes on existing data. Queries must not miss rows when a build is in progress,
 * was interrupted or hit a full disk, or when an index file is corrupt. A build must terminate and
 * leave no temporary files. */
#include <stdio.h>

#include "lsm/fence.h"
#include "lsm/index/admin.h"
#include "tests/unit/lsm/index/index_lib.h"

#include "lsm/lsm.h"
#include "model/row/read.h"
#include "tests/lib/ck.h"

static void count_index_file(void *ctx, const char *path, uint64_t size)
{
    (void)size;
    *(size_t *)ctx += strstr(path, ".idx") != NULL;
}

static size_t index_files(struct ix_world *w)
{
    size_t n = 0;
    sim_fs_walk(w->s.fs, count_index_file, &n);
    return n;
}

static void count_other_file(void *ctx, const char *path, uint64_t size)
{
    (void)size;
    *(size_t *)ctx += strstr(path, ".run") != NULL || strstr(path, ".new") != NULL;
}

static size_t leftovers(struct ix_world *w)
{
    size_t n = 0;
    sim_fs_walk(w->s.fs, count_other_file, &n);
    return n;
}

TEST_GROUP(.timeout_s = 120);

TEST(test_build_on_existing_data_shows_progress)
{
    struct ix_world w;
    ix_world_init(&w, 1);
    ix_store_open(&w);
    for (int i = 0; i < 3; i++)
        ix_fill(&w, 300);
    ix_alter(&w, 1 << 3 | 1 << 5);
    struct lsm_index_stats s = ix_stats_of(&w, 0);
    ck_assert(!s.is_built && s.is_building);
    ck_assert_uint_eq(s.sstables_built, 0);
    ck_assert_uint_eq(s.sstable_count, 3);
    for (int i = 0; i < 50; i++) /* results are correct before the build completes */
        ix_query_random(&w);
    double before = 0;
    for (int steps = 0; !ix_stats_of(&w, 1).is_built; steps++) {
        ck_assert_int_lt(steps, 1000);
        double fraction = ix_stats_of(&w, 1).fraction;
        struct lsm_task tasks[LSM_TASKS_MAX];
        ck_assert_uint_eq(lsm_table_get_tasks(w.place, tasks), 1);
        ck_assert_int_eq(tasks[0].kind, LSM_TASK_INDEX_BUILD);
        ck_assert(tasks[0].completed <= tasks[0].total && tasks[0].sstables > 0);
        ck_assert(fraction >= before && fraction <= 1);
        before = fraction;
        sim_executor_run_for(&w.s.executor, 1, UINT64_C(1000000000));
        ix_query_random(&w);
    }
    s = ix_stats_of(&w, 0);
    ck_assert(s.is_built && s.fraction == 1);
    ck_assert_uint_eq(s.sstables_built, 3);
    ck_assert_uint_gt(s.entry_count, 100);
    ck_assert_uint_gt(s.disk_bytes, 1000);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    ck_assert(!ix_stats_of(&w, 0).is_building);
    ck_assert_uint_eq(index_files(&w), 6);
    ck_assert_uint_eq(leftovers(&w), 0);
    ix_alter(&w, 1 << 5);
    ck_assert_uint_eq(index_files(&w), 3);
    ck_ok(lsm_compact(w.s.store, w.place, NULL, &w.s.err), w.s.err);
    ck_assert(ix_stats_of(&w, 0).is_built);
    /* Only the output's index file remains. Those of the inputs were removed with their
     * SSTables. */
    ck_assert_uint_eq(index_files(&w), 1);
    ck_ok(lsm_table_truncate(w.place, &w.s.err), w.s.err);
    ck_assert_uint_eq(index_files(&w), 0);
    ix_fill(&w, 100);
    ck_assert_uint_eq(index_files(&w), 1);
    ck_ok(lsm_table_drop(w.s.store, w.place, &w.s.err), w.s.err);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    ck_assert_uint_eq(index_files(&w), 0);
    ix_store_close(&w);
    ix_world_fini(&w);
}

/* A kill or a power failure interrupts a build after `_i` steps. The build resumes on restart. */
TEST_LOOP(test_build_resumes_after_a_restart, 0, 24)
{
    struct ix_world w;
    ix_world_init(&w, 40 + (uint64_t)_i);
    ix_store_open(&w);
    for (int i = 0; i < 4; i++)
        ix_fill(&w, 200);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    ix_alter(&w, 1 << 3 | 1 << 4 | 1 << 7);
    sim_executor_run_for(&w.s.executor, (size_t)_i, UINT64_C(100000000000));
    uint64_t built = ix_stats_of(&w, 0).sstables_built;
    ix_store_die(&w, _i % 2);
    ix_store_open(&w);
    ck_assert_uint_ge(ix_stats_of(&w, 0).sstables_built, built); /* finished files are kept */
    ck_assert_uint_eq(leftovers(&w), 0);
    for (int i = 0; i < 20; i++)
        ix_query_random(&w);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    ck_assert(ix_stats_of(&w, 0).is_built && ix_stats_of(&w, 2).is_built);
    w.raw_indexed = w.raw_scanned = 0;
    for (int i = 0; i < 100; i++)
        ix_query_random(&w);
    /* The files of indexes that were dropped while the store was closed are removed. */
    w.index_mask = 1 << 4;
    ix_store_close(&w);
    ix_store_open(&w);
    ck_assert_uint_eq(index_files(&w), ix_stats_of(&w, 0).sstable_count);
    for (int i = 0; i < 50; i++)
        ix_query_random(&w);
    ix_store_close(&w);
    ix_world_fini(&w);
}

struct first_index {
    char path[256];
    uint64_t size;
};
static void find_index_file(void *ctx, const char *path, uint64_t size)
{
    struct first_index *f = ctx;
    if (strstr(path, ".idx") && !f->size) {
        snprintf(f->path, sizeof f->path, "%s", path);
        f->size = size;
    }
}

/* A flipped bit anywhere in an index component must never hide a row. A checksum mismatch is
 * reported, and the file is rebuilt. */
TEST(test_corrupt_component_is_reported_and_rebuilt)
{
    unsigned named = 0, noticed = 0;
    for (uint64_t at = 0;; at += 61) {
        struct ix_world w;
        struct first_index file = {{0}, 0};
        ix_world_init(&w, 77);
        w.ts = 1;
        w.index_mask = 1 << 3;
        ix_store_open(&w);
        ix_fill(&w, 150);
        ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
        ix_store_close(&w);
        sim_fs_walk(w.s.fs, find_index_file, &file);
        ck_assert_uint_gt(file.size, 500);
        bool end = at >= file.size;
        if (!end)
            ck_assert(sim_fs_flip(w.s.fs, file.path, at, (unsigned)(at % 8)));
        ix_store_open(&w);
        noticed += ix_stats_of(&w, 0).sstables_built == 0;
        for (int32_t v = 0; v < 6; v++) {
            struct model_read cmd = MODEL_READ_INIT;
            struct model_filter filter = {.column = A,
                                          .op = at % 2 ? MODEL_FILTER_EQ : MODEL_FILTER_GE,
                                          .operand = ix_int_slice(&w, v)};
            cmd.slices = model_slices_all;
            cmd.now_s = ix_now_s(&w);
            cmd.filters = &filter;
            cmd.filter_count = 1;
            ix_check_query(&w, &cmd); /* the query that finds the fault continues by a scan */
        }
        struct lsm_verify_report report = {0};
        struct lsm_scrubber_stats stats;
        lsm_scrubber_get_stats(w.s.store, &stats);
        named += stats.corrupt_files > 0;
        ck_ok(lsm_verify(w.s.store, w.table->id, NULL, &report, &w.s.err), w.s.err);
        ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
        report = (struct lsm_verify_report){0};
        ck_ok(lsm_verify(w.s.store, w.table->id, NULL, &report, &w.s.err), w.s.err);
        ck_assert(report.index_files > 0 && report.corrupt_index_files == 0);
        ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
        ck_assert(ix_stats_of(&w, 0).is_built);
        for (int i = 0; i < 10; i++)
            ix_query_random(&w);
        ix_store_close(&w);
        ix_world_fini(&w);
        if (end)
            break;
    }
    ck_assert_uint_gt(named, 5);
    ck_assert_uint_gt(noticed, 1);
}

/* Runs a flush, an index build and a compaction while `arm` injects a fault at disk operation `k`.
 * Returns false if the fault was not reached. */
static bool disturbed(uint64_t k, uint32_t mask, void (*arm)(struct sim_fs *fs, uint64_t k),
                      bool power)
{
    struct ix_world w;
    ix_world_init(&w, 5 + power);
    w.s.options.index_build_size_max = 2048;
    ix_store_open(&w);
    ix_fill(&w, 100);
    for (int i = 0; i < 100; i++)
        ix_write_random(&w);
    ck_ok(lsm_sync(w.s.store, &w.s.err), w.s.err);
    ix_alter(&w, mask);
    arm(w.s.fs, k);
    (void)!lsm_flush(w.s.store, w.place, NULL, &w.s.err);
    (void)!lsm_compact(w.s.store, w.place, NULL, &w.s.err);
    sim_executor_run_for(&w.s.executor, 10000, UINT64_C(100000000000));
    bool hit = sim_fs_clear_faults(w.s.fs) > 0;
    if (power) {
        ix_store_die(&w, true);
        ix_store_open(&w);
        ck_assert_uint_eq(leftovers(&w), 0);
    }
    for (int i = 0; i < 10; i++)
        ix_query_random(&w);
    ck_ok(lsm_flush(w.s.store, w.place, NULL, &w.s.err), w.s.err);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    for (size_t i = 0; i < w.table->index_count; i++)
        ck_assert_msg(ix_stats_of(&w, i).is_built, "k %llu", (unsigned long long)k);
    for (int i = 0; i < 10; i++)
        ix_query_random(&w);
    ix_store_close(&w);
    ix_store_open(&w);
    ck_assert_uint_eq(leftovers(&w), 0);
    for (int i = 0; i < 10; i++)
        ix_query_random(&w);
    ix_store_close(&w);
    ix_world_fini(&w);
    return hit;
}

static void arm_failure(struct sim_fs *fs, uint64_t k)
{
    sim_fs_fail(fs, SIM_FS_ANY & ~(unsigned)(SIM_FS_READ | SIM_FS_SYNC), k, 1, BASE_E_NOSPACE);
}

static void arm_power_cut(struct sim_fs *fs, uint64_t k)
{
    sim_fs_cut_power(fs, SIM_FS_CHANGING, k);
}

/* A retry succeeds after any failed operation. */
TEST(test_every_failure_of_the_disk)
{
    uint64_t k = 0;
    while (disturbed(k, IX_A, arm_failure, false))
        k++;
    ck_assert_uint_gt(k, 20);
}

/* After a power failure, every index file that has its final name is complete. */
TEST(test_every_power_cut)
{
    uint64_t k = 0;
    while (disturbed(k, IX_A | 1 << 10, arm_power_cut, true))
        k++;
    ck_assert_uint_gt(k, 20);
}

/* Checks during a rebuild that the index stays complete and that a verification accepts its files,
 * whether they are old or new. */
static bool check_during_rebuild(void *ctx, double fraction)
{
    struct ix_world *w = ctx;
    struct lsm_verify_report report = {0};
    (void)fraction;
    ck_assert(ix_stats_of(w, 0).is_built && ix_stats_of(w, 0).is_building);
    ck_assert(!ix_stats_of(w, 1).is_building);
    ix_query_random(w);
    ck_ok(lsm_verify(w->s.store, w->table->id, NULL, &report, &w->s.err), w->s.err);
    ck_assert_uint_eq(report.corrupt_index_files, 0);
    return true;
}

/* Rebuilds one of two indexes while `arm` injects a fault at disk operation `k`. Every SSTable must
 * keep a file for each index. Returns false if the fault was not reached. */
static bool disturb_rebuild(uint64_t k, void (*arm)(struct sim_fs *fs, uint64_t k), bool power)
{
    struct ix_world w;
    ix_world_init(&w, 8);
    w.s.options.index_build_size_max = 2048;
    w.index_mask = IX_A | IX_B;
    ix_store_open(&w);
    ix_fill(&w, 100);
    ix_fill(&w, 30);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    const struct lsm_index_stats before = ix_stats_of(&w, 0);
    arm(w.s.fs, k);
    const int rc = lsm_index_rebuild(w.place, &before.id, 1, NULL, &w.s.err);
    const bool hit = sim_fs_clear_faults(w.s.fs) > 0;
    ck_assert(hit || rc == BASE_OK);
    if (power) {
        ix_store_die(&w, true);
        ix_store_open(&w);
    }
    ck_assert_msg(index_files(&w) == 4, "k %llu", (unsigned long long)k);
    ck_assert(ix_stats_of(&w, 0).is_built && !ix_stats_of(&w, 0).is_building);
    for (int i = 0; i < 5; i++)
        ix_query_random(&w);
    sim_executor_run_for(&w.s.executor, 10000, UINT64_C(100000000000)); /* the job's backoff */
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    const struct lsm_wait wait = {check_during_rebuild, &w};
    ck_ok(lsm_index_rebuild(w.place, &before.id, 1, hit ? NULL : &wait, &w.s.err), w.s.err);
    ck_assert_uint_eq(ix_stats_of(&w, 0).entry_count, before.entry_count);
    ix_store_close(&w);
    ix_world_fini(&w);
    return hit;
}

static void arm_any_failure(struct sim_fs *fs, uint64_t k)
{
    sim_fs_fail(fs, SIM_FS_ANY & ~(unsigned)SIM_FS_READ, k, 1, BASE_E_NOSPACE);
}

TEST_LOOP(test_rebuild_survives_every_fault, 0, 2)
{
    uint64_t k = 0;
    while (disturb_rebuild(k, _i ? arm_power_cut : arm_any_failure, _i))
        k++;
    ck_assert_uint_gt(k, 8);
}

/* Writes `tables` SSTables in which one row in 500 has A = 1 and the others have A = 0. */
static void write_tables(struct ix_world *w, int tables)
{
    for (int32_t t = 0, c = 0; t < tables; t++) {
        for (int32_t i = 0; i < 1000; i++, c++)
            ix_write_a(w, 1, c, c % 500 == 77);
        ck_ok(lsm_flush(w->s.store, w->place, NULL, &w->s.err), w->s.err);
    }
}

/* During a build, queries use the finished index files and scan only the remaining SSTables.
 * Otherwise, after CREATE INDEX on a large table, every query would scan until the last file is
 * built. */
TEST(test_partly_built_index_is_used)
{
    struct ix_world w;
    struct model_filter filter;
    ix_world_init(&w, 21);
    ix_store_open(&w);
    write_tables(&w, 3);
    ix_write_a(&w, 1, 77, 0); /* makes the index entry of the old SSTable stale */
    ix_write_a(&w, 1, 78, 1);
    ix_alter(&w, IX_A);
    uint64_t built = 0, by_part = 0;
    do {
        uint64_t scanned = w.raw_scanned, indexed = w.raw_indexed;
        struct lsm_index_stats stats = ix_stats_of(&w, 0);
        struct model_read cmd = ix_read_a(&w, &filter, 1);
        /* The memtable's rows form a fourth, tiny SSTable at some point. */
        bool half = stats.sstables_built + 1 >= stats.sstable_count;
        uint64_t done_before = stats.sstables_built;
        ix_check_query(&w, &cmd);
        cmd.reversed = true;
        ix_check_query(&w, &cmd);
        scanned = w.raw_scanned - scanned;
        indexed = w.raw_indexed - indexed;
        if (half && done_before >= 2) {
            by_part += done_before < stats.sstable_count;
            ck_assert_msg(indexed * 20 < scanned, "%llu of %llu rows looked at",
                          (unsigned long long)indexed, (unsigned long long)scanned);
        }
        ck_assert_uint_ge(done_before, built);
        built = done_before;
        sim_executor_run_for(&w.s.executor, 1, UINT64_C(1000000000));
    } while (!ix_stats_of(&w, 0).is_built);
    ck_assert_uint_gt(by_part, 0);
    ix_store_close(&w);
    ix_world_fini(&w);
}

/* Tests the match counts used to choose an index. Small counts are exact, large ones are estimated,
 * and a filter that no index serves yields UINT64_MAX. */
TEST(test_counts)
{
    struct ix_world w;
    struct model_filter filters[3];
    uint64_t counts[3];
    ix_world_init(&w, 22);
    w.index_mask = IX_A | IX_C;
    ix_store_open(&w);
    for (int32_t k = 0; k < 3000; k++)
        ix_write_a(&w, k, 5, k % 1000 == 3);
    ck_ok(lsm_flush(w.s.store, w.place, NULL, &w.s.err), w.s.err);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    struct model_read cmd = ix_read_a(&w, &filters[0], 1);
    filters[1] = filters[0];
    filters[1].operand = ix_int_slice(&w, 0);
    filters[2] =
        (struct model_filter){.column = B, .op = MODEL_FILTER_EQ, .operand = BASE_SLICE_LIT("a")};
    cmd.filters = filters;
    cmd.filter_count = 3;
    ck_ok(lsm_index_estimate_rows(w.place, &cmd, counts, &w.s.err), w.s.err);
    ck_assert_uint_eq(counts[0], 3);
    ck_assert_msg(counts[1] > 1500 && counts[1] < 6000, "%llu", (unsigned long long)counts[1]);
    ck_assert_uint_eq(counts[2], UINT64_MAX);
    /* The store picks the most selective index, regardless of the order of the filters. */
    filters[1] =
        (struct model_filter){.column = C, .op = MODEL_FILTER_EQ, .operand = ix_int_slice(&w, 5)};
    cmd.filter_count = 2;
    ix_check_query(&w, &cmd);
    ck_assert_uint_eq(w.raw_indexed, 3);
    struct model_filter swap = filters[0];
    filters[0] = filters[1];
    filters[1] = swap;
    ix_check_query(&w, &cmd);
    ck_assert_uint_eq(w.raw_indexed, 6);
    ix_store_close(&w);
    ix_world_fini(&w);
}
