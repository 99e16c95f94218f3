/* Tests snapshots of a store (lsm/core/snapshot.h): their contents while the store changes, their
 * durability under power failures and disk faults, and the hold on writes. */
#include "base/clock.h"
#include "lsm/core/snapshot.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/store_tables.h"

enum { FLUSHED_KEY = 1, UNFLUSHED_KEY, DELETED_KEY, LATER_KEY };

static const struct lsm_snapshot_target target = {.dir = "copy"};

/* Opens a store with rows in an SSTable and in memtables, and takes a snapshot of it. */
static struct lsm_snapshot *open_world(struct store_tables *w, uint64_t seed)
{
    struct lsm_snapshot *snapshot;
    store_tables_init(w, seed);
    ck_ok(base_fs_mkdir(w->s.options.fs, target.dir, &w->s.err), w->s.err);
    store_tables_open(w); /* syncs the parent of both directories */
    store_put(w, FLUSHED_KEY, 1, "flushed");
    store_put(w, DELETED_KEY, 1, "deleted");
    ck_ok(lsm_flush(w->s.store, NULL, NULL, &w->s.err), w->s.err);
    store_put(w, UNFLUSHED_KEY, 2, "unflushed");
    store_put(w, DELETED_KEY, 2, NULL);
    ck_ok(store_write(w, STORE_T2, 1, 2, "other", LSM_DURABLE_LOG), w->s.err);
    ck_ok(lsm_sync(w->s.store, &w->s.err), w->s.err);
    ck_ok(lsm_snapshot_open(w->s.store, NULL, 0, &snapshot, &w->s.err), w->s.err);
    return snapshot;
}

/* Checks that the store in `dir` has exactly the rows that open_world wrote. */
static void check_store(struct store_tables *w, const char *dir)
{
    w->s.options.dir = dir;
    store_tables_open(w);
    ck_assert_str_eq(store_get(w, FLUSHED_KEY), "flushed");
    ck_assert_str_eq(store_get(w, UNFLUSHED_KEY), "unflushed");
    ck_assert_uint_eq(store_count(w, w->table), 2);
    ck_assert_uint_eq(store_count(w, w->other), 1);
    store_tables_close(w, UINT64_MAX);
}

TEST_GROUP(.timeout_s = 120);

/* _i is the number of steps that follow the writes: a flush, a compaction and a truncation. */
TEST_LOOP(test_later_changes_are_absent, 0, 4)
{
    struct store_tables w;
    struct lsm_snapshot *snapshot = open_world(&w, 1);
    store_put(&w, LATER_KEY, 3, "later");
    store_put(&w, UNFLUSHED_KEY, 3, "overwritten");
    store_put(&w, FLUSHED_KEY, 3, NULL);
    if (_i >= 1)
        ck_ok(lsm_flush(w.s.store, NULL, NULL, &w.s.err), w.s.err);
    if (_i >= 2)
        ck_ok(lsm_compact(w.s.store, NULL, NULL, &w.s.err), w.s.err);
    if (_i >= 3)
        ck_ok(lsm_table_truncate(w.other, &w.s.err), w.s.err);
    ck_ok(lsm_snapshot_save_store(snapshot, &target, &w.s.err), w.s.err);
    lsm_snapshot_close(snapshot);
    ck_assert_str_eq(store_get(&w, UNFLUSHED_KEY), "overwritten");
    store_tables_die(&w, true);
    check_store(&w, target.dir);
    store_tables_fini(&w);
}

/* _i selects a power failure or a full disk, which strikes at each step in turn. */
TEST_LOOP(test_failure_leaves_the_store_intact, 0, 2)
{
    bool has_failed = true;
    for (uint64_t step = 0; has_failed; step++) {
        struct store_tables w;
        struct lsm_snapshot *snapshot = open_world(&w, step);
        if (_i == 0)
            sim_fs_cut_power(w.s.fs, SIM_FS_CHANGING, step);
        else
            sim_fs_fail(w.s.fs, SIM_FS_CHANGING, step, 1, BASE_E_NOSPACE);
        const int rc = lsm_snapshot_save_store(snapshot, &target, &w.s.err);
        has_failed = _i == 0 ? sim_fs_is_off(w.s.fs) : sim_fs_clear_faults(w.s.fs) > 0;
        ck_assert(has_failed || rc == BASE_OK);
        lsm_snapshot_close(snapshot);
        store_tables_die(&w, true);
        sim_fs_clear_faults(w.s.fs);
        check_store(&w, "store");
        if (rc == BASE_OK)
            check_store(&w, target.dir);
        store_tables_fini(&w);
    }
}

TEST(test_hold_delays_writes_until_it_expires)
{
    const uint64_t hold_ns = 1000000000;
    struct store_tables w;
    lsm_snapshot_close(open_world(&w, 1));
    const uint64_t start_ns = base_clock_mono(&w.s.clock.base).ns;
    lsm_hold_writes(w.s.store, hold_ns);
    ck_assert(lsm_resume_writes(w.s.store));
    store_put(&w, LATER_KEY, 3, "at once");
    ck_assert_uint_lt(base_clock_mono(&w.s.clock.base).ns - start_ns, hold_ns);

    lsm_hold_writes(w.s.store, hold_ns);
    ck_assert_str_eq(store_get(&w, LATER_KEY), "at once");
    store_put(&w, LATER_KEY, 4, "delayed");
    ck_assert_uint_ge(base_clock_mono(&w.s.clock.base).ns - start_ns, hold_ns);
    ck_assert(!lsm_resume_writes(w.s.store));
    store_tables_close(&w, UINT64_MAX);
    store_tables_fini(&w);
}
