/* Tests the key, row and counter caches of a store. Without these tests a cache could stop caching,
 * outgrow its capacity or stay cold after a restart, and no read would fail. tests/sim checks the
 * results of reads through the caches against a model. */
#include "base/fs.h"
#include "lsm/cache/saved_keys.h"
#include "lsm/fence.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/unit/lsm/store_tables.h"

enum { KEYS = 1500 };
static const char value[] = "a value that is long enough to give each block only a few rows";

static struct store_tables w;
static struct lsm_table_caching caching;

static void apply_caching(void)
{
    struct lsm_table_desc desc = store_table(STORE_T1);
    desc.caching = caching;
    desc.compaction.enabled = false;
    ck_ok(lsm_table_alter(w.table, &desc, &w.s.err), w.s.err);
}

/* The simulated executor has not run yet when the option is applied, so nothing has been loaded. */
static void open_store(void)
{
    store_tables_open(&w);
    apply_caching();
}

static void flush(void)
{
    ck_ok(lsm_flush(w.s.store, NULL, NULL, &w.s.err), w.s.err);
}

static void quiesce(void)
{
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
}

/* Creates one SSTable whose index has more than one level. */
static void setup(void)
{
    store_tables_init(&w, 1);
    w.s.options.block_size = 256;
    w.s.options.cache_size_max = 1000 << 10; /* one shard */
    w.s.options.memtable_size_max = 8 << 20;
    w.s.options.commitlog_total_size = 8 << 20;
    caching = (struct lsm_table_caching){0};
    open_store();
    for (uint64_t key = 0; key < KEYS; key++)
        store_put(&w, key, 1, value);
    flush();
}

static void teardown(void)
{
    store_tables_close(&w, UINT64_MAX);
    store_tables_fini(&w);
}

static struct lsm_cache_stats get_stats(enum lsm_cache which)
{
    struct lsm_cache_stats stats;
    lsm_cache_get_stats(w.s.store, which, &stats);
    ck_assert_uint_le(stats.size_bytes, stats.capacity_bytes);
    return stats;
}

/* Reads every partition once, and returns the number of hits that this adds to a cache. */
static uint64_t read_all(enum lsm_cache which)
{
    const uint64_t before = get_stats(which).hits;
    for (uint64_t key = 0; key < KEYS; key++)
        ck_assert_str_eq(store_get(&w, key), value);
    return get_stats(which).hits - before;
}

/* Makes the table use one of the caches. */
static void use_cache(enum lsm_cache which)
{
    caching.rows_per_partition = which == LSM_CACHE_ROW ? 10 : 0;
    caching.has_counters = which == LSM_CACHE_COUNTER;
    apply_caching();
}

static bool has_file(const char *path)
{
    struct base_file *file;
    const bool exists = base_fs_open(w.s.options.fs, path, BASE_OPEN_READ, &file, NULL) == BASE_OK;
    base_file_close(file);
    return exists;
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 120);

TEST_LOOP(test_hits_capacity_and_invalidation, 0, LSM_CACHE_COUNT)
{
    const enum lsm_cache which = (enum lsm_cache)_i;
    use_cache(which);
    ck_assert_uint_lt(read_all(which), KEYS);
    ck_assert_uint_eq(get_stats(which).requests, KEYS);
    ck_assert_uint_eq(read_all(which), KEYS);
    const struct lsm_cache_stats full = get_stats(which);
    lsm_cache_invalidate(w.s.store, which);
    ck_assert_uint_eq(get_stats(which).entries, 0);
    ck_assert_uint_eq(get_stats(which).size_bytes, 0);
    ck_assert_uint_lt(read_all(which), KEYS);
    lsm_cache_set_capacity(w.s.store, which, full.size_bytes / 2);
    ck_assert_uint_gt(get_stats(which).entries, 0);
    ck_assert_uint_lt(read_all(which), KEYS);
    ck_assert_uint_lt(get_stats(which).entries, full.entries);
    lsm_cache_set_capacity(w.s.store, which, 0);
    ck_assert_uint_eq(read_all(which), 0);
    ck_assert_uint_eq(get_stats(which).entries, 0);
}

TEST(test_tables_opt_out)
{
    caching.skips_key_cache = true;
    apply_caching();
    for (enum lsm_cache which = 0; which < LSM_CACHE_COUNT; which++) {
        ck_assert_uint_eq(read_all(which), 0);
        ck_assert_uint_eq(get_stats(which).requests + get_stats(which).entries, 0);
    }
}

TEST(test_rows_follow_writes_and_flushes)
{
    use_cache(LSM_CACHE_ROW);
    read_all(LSM_CACHE_ROW);
    store_put(&w, 7, 2, "newer");
    ck_assert_str_eq(store_get(&w, 7), "newer");
    ck_assert_uint_eq(get_stats(LSM_CACHE_ROW).hits, 1); /* a write evicts nothing */
    flush();
    ck_assert_str_eq(store_get(&w, 7), "newer");
    ck_assert_uint_eq(get_stats(LSM_CACHE_ROW).hits, 1);
    ck_assert_str_eq(store_get(&w, 8), value);
    ck_assert_uint_eq(get_stats(LSM_CACHE_ROW).hits, 2); /* the new SSTable lacks this partition */
    ck_assert_str_eq(store_get(&w, KEYS), "");
    ck_assert_uint_eq(get_stats(LSM_CACHE_ROW).entries, KEYS);
    ck_ok(lsm_table_truncate(w.table, &w.s.err), w.s.err);
    ck_assert_uint_eq(get_stats(LSM_CACHE_ROW).entries, 0);
    ck_assert_str_eq(store_get(&w, 8), "");
}

TEST(test_cached_row_does_not_block)
{
    static const uint8_t ckey[] = {MODEL_KEY_AT};
    const struct model_range row = {base_slice(ckey, 1), base_slice(ckey, 1)};
    const uint64_t key = 7;
    struct base_buf pkey;
    base_buf_init(&pkey, 100);
    ck_assert_int_eq(model_pkey_put(base_slice(&key, 8), &pkey), BASE_OK);
    struct model_read cmd = MODEL_READ_INIT;
    cmd.pkey = base_buf_view(&pkey);
    cmd.slices = (struct model_slices){&row, 1};
    caching.skips_key_cache = true;
    use_cache(LSM_CACHE_ROW);
    store_get(&w, key + 1);
    ck_assert(lsm_read_may_wait(w.table, &cmd));
    store_get(&w, key);
    ck_assert(!lsm_read_may_wait(w.table, &cmd));
    ck_assert_uint_eq(get_stats(LSM_CACHE_ROW).requests, 2); /* a prediction is not a request */
    base_buf_fini(&pkey);
}

TEST_LOOP(test_warm_after_restart, LSM_CACHE_ROW, LSM_CACHE_COUNT)
{
    const enum lsm_cache which = (enum lsm_cache)_i;
    use_cache(which);
    read_all(which);
    const uint64_t entries = get_stats(which).entries;
    store_tables_close(&w, UINT64_MAX);
    open_store();
    ck_assert_uint_eq(get_stats(which).entries, 0); /* opening does not wait for the load */
    store_tables_close(&w, UINT64_MAX);             /* keeps the keys that it has not loaded */
    open_store();
    quiesce();
    ck_assert_uint_eq(get_stats(which).entries, entries);
    ck_assert_uint_eq(read_all(which), KEYS);
    store_tables_close(&w, UINT64_MAX);
    w.s.options.caches[which].save_period_ns = 0;
    open_store();
    quiesce();
    ck_assert_uint_lt(read_all(which), KEYS);
}

TEST(test_periodic_save_survives_a_kill)
{
    use_cache(LSM_CACHE_ROW);
    read_all(LSM_CACHE_ROW);
    quiesce();
    ck_assert(!has_file("store/ROW_CACHE"));
    sim_clock_advance(&w.s.clock, w.s.options.caches[LSM_CACHE_ROW].save_period_ns);
    read_all(LSM_CACHE_ROW);
    quiesce();
    store_tables_die(&w, false);
    open_store();
    quiesce();
    ck_assert_uint_eq(read_all(LSM_CACHE_ROW), KEYS);
}

TEST(test_nothing_is_saved_needlessly)
{
    store_tables_close(&w, UINT64_MAX);
    ck_ok(lsmi_saved_keys_write(w.s.options.fs, "store/KEY_CACHE", BASE_SLICE_LIT("of 0.3.0"),
                                &w.s.err),
          w.s.err);
    open_store();
    read_all(LSM_CACHE_KEY);
    store_tables_close(&w, UINT64_MAX);
    w.s.options.read_only = true;
    open_store();
    use_cache(LSM_CACHE_ROW);
    read_all(LSM_CACHE_ROW);
    ck_assert_uint_eq(read_all(LSM_CACHE_ROW), KEYS);
    store_tables_close(&w, UINT64_MAX);
    ck_assert(!has_file("store/KEY_CACHE") && !has_file("store/ROW_CACHE") &&
              !has_file("store/COUNTER_CACHE"));
    w.s.options.read_only = false;
    open_store();
}

/* Changes bytes of the saved keys, first with a valid checksum and then without. */
TEST_LOOP(test_wrong_keys_are_ignored, LSM_CACHE_ROW, LSM_CACHE_COUNT)
{
    static const char *const paths[] = {"store/KEY_CACHE", "store/ROW_CACHE",
                                        "store/COUNTER_CACHE"};
    const enum lsm_cache which = (enum lsm_cache)_i;
    struct base_fs *fs = w.s.options.fs;
    struct base_file *file;
    struct base_buf keys;
    use_cache(which);
    read_all(which);
    store_tables_close(&w, UINT64_MAX);
    base_buf_init(&keys, LSMI_SAVED_KEYS_SIZE_MAX);
    ck_ok(lsmi_saved_keys_read(fs, paths[which], &keys, &w.s.err), w.s.err);
    for (size_t at = 14; at < 100; at++) {
        keys.data[at] ^= (uint8_t)(1u << at % 8);
        ck_ok(lsmi_saved_keys_write(fs, paths[which], base_slice(keys.data, 120), &w.s.err),
              w.s.err);
        keys.data[at] ^= (uint8_t)(1u << at % 8);
        open_store();
        quiesce();
        ck_assert_uint_eq(lsm_fences_list(w.s.store, NULL, 0), 0);
        if (at % 16 == 0)
            read_all(which);
        store_tables_close(&w, UINT64_MAX);
    }
    ck_ok(lsmi_saved_keys_write(fs, paths[which], base_buf_view(&keys), &w.s.err), w.s.err);
    ck_ok(base_fs_open(fs, paths[which], BASE_OPEN_WRITE, &file, &w.s.err), w.s.err);
    ck_ok(base_file_write(file, 16 + keys.len, "x", 1, &w.s.err), w.s.err);
    base_file_close(file);
    base_buf_fini(&keys);
    open_store();
    quiesce();
    ck_assert_uint_eq(get_stats(which).entries, 0);
}
