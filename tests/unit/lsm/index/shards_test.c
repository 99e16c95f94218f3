/* Tests reads of a table with many disjoint SSTables, on a slow disk. Without these tests, a short
 * page could read a block of every file, and a lookup could wait for one block after another. */
#include "tests/unit/lsm/index/index_lib.h"

#include "lsm/store_private.h"
#include "model/row/rank.h"

enum { ROWS = 6000, SHARDS = 64, RUNS = 2, TERMS = 10, DELAY_NS = 5000000 };

static struct ix_world w;

/* Row k is partition k, and has A = k % TERMS. No block is cached at the start of a test. */
static void setup(void)
{
    ix_world_init(&w, 3);
    w.index_mask = IX_A;
    w.shard_count = SHARDS;
    ix_store_open(&w);
    for (int32_t k = 0; k < ROWS; k++) {
        ix_write_a(&w, k, 0, k % TERMS);
        if ((k + 1) % (ROWS / RUNS) == 0)
            ck_ok(lsm_flush(w.s.store, w.place, NULL, &w.s.err), w.s.err);
    }

    ix_store_close(&w);
    ix_store_open(&w);
    ck_assert_uint_eq(w.place->version->sstable_count, SHARDS * RUNS);
    ck_assert_uint_eq(w.place->version->run_count, RUNS);
}

static void teardown(void)
{
    ix_store_close(&w);
    ix_world_fini(&w);
}

struct cost {
    uint64_t rows, reads, waits; /* reads that overlap count as one wait */
};

static struct cost measure(const struct model_read *cmd)
{
    const uint64_t reads = sim_fs_count(w.s.fs, SIM_FS_READ), began_ns = w.s.clock.mono_ns;
    uint64_t rows = 0;
    struct base_buf out;
    base_buf_init(&out, 1 << 24);
    ck_ok(ix_collect(&w, cmd, cmd, &rows, &out), w.s.err);
    base_buf_fini(&out);
    return (struct cost){rows, sim_fs_count(w.s.fs, SIM_FS_READ) - reads,
                         (w.s.clock.mono_ns - began_ns) / DELAY_NS};
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 120);

/* The iterations are a scan and a lookup by index. */
TEST_LOOP(a_short_page_reads_few_files, 0, 2)
{
    struct model_filter filter;
    struct model_read cmd = ix_read_a(&w, &filter, 3);
    cmd.filter_count = (size_t)_i;
    cmd.token_after = 0;
    cmd.row_limit = 3;
    ck_assert_uint_le(measure(&cmd).reads, 8 * RUNS);
}

TEST_LOOP(ranges_that_end_at_the_bounds_of_files_cover_all_rows, 0, 2)
{
    struct model_filter filter;
    struct model_read cmd = ix_read_a(&w, &filter, 3);
    const struct lsmi_version *version = w.place->version;
    uint64_t rows = 0;
    cmd.filter_count = (size_t)_i;

    for (size_t i = 0; i < SHARDS; i += 3, cmd.token_after = cmd.token_upto) {
        const struct lsmi_run_file *file = &version->runs[0][i];
        cmd.token_upto = (i & 1 ? file->token_min : file->token_max) - (i & 2 ? 1 : 0);
        rows += measure(&cmd).rows;
    }

    cmd.token_upto = INT64_MAX;
    ck_assert_uint_eq(rows + measure(&cmd).rows, _i ? ROWS / TERMS : ROWS);
}

/* The iterations look up one term, and the first rows in the order of the index. */
TEST_LOOP(a_lookup_overlaps_its_reads, 0, 2)
{
    struct model_filter filter;
    struct model_read cmd = ix_read_a(&w, &filter, 3);
    const struct model_rank_limit rank = {
        w.table, {.column = A}, .count = 300, .omits_nulls = true};
    cmd.rank = _i ? &rank : NULL;
    cmd.filter_count = !_i;
    sim_fs_delay_reads(w.s.fs, &w.s.clock, DELAY_NS);

    const struct cost cost = measure(&cmd);
    ck_assert_uint_eq(cost.rows, _i ? rank.count : ROWS / TERMS);
    ck_assert_uint_gt(cost.reads, 300);
    ck_assert_uint_lt(cost.waits, cost.reads / 5);

    ck_assert(lsm_is_disk_slow(w.s.store));
    sim_clock_advance(&w.s.clock, 2 * LSMI_SECOND_NS);
    ck_assert(!lsm_is_disk_slow(w.s.store));
}

TEST(a_failed_prefetch_does_not_fail_the_read)
{
    struct model_filter filter;
    const struct model_read cmd = ix_read_a(&w, &filter, 3);
    sim_fs_delay_reads(w.s.fs, &w.s.clock, DELAY_NS);
    sim_fs_fail(w.s.fs, SIM_FS_READ, 20, 10, BASE_E_OVERLOADED);
    ck_assert_uint_eq(measure(&cmd).rows, ROWS / TERMS);
    ck_assert_uint_eq(sim_fs_clear_faults(w.s.fs), 10);
}

TEST(filters_tell_similar_terms_apart)
{
    char text[32];
    ix_alter(&w, IX_B);
    for (int32_t k = 0; k < 1000; k++) {
        snprintf(text, sizeof text, "a common prefix %d", k);
        ix_write_value(&w, k, 0, B, base_slice_str(text));
    }
    ck_ok(lsm_flush(w.s.store, w.place, NULL, &w.s.err), w.s.err);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);

    struct model_filter filter;
    struct lsm_cache_stats before, after;
    const struct model_read cmd = ix_read_a(&w, &filter, 0);
    filter.column = B;
    filter.operand = base_slice_str(text);
    lsm_cache_get_stats(w.s.store, LSM_CACHE_KEY, &before);
    ck_assert_uint_eq(measure(&cmd).rows, 1);
    lsm_cache_get_stats(w.s.store, LSM_CACHE_KEY, &after);
    ck_assert_uint_lt(after.requests - before.requests, SHARDS / 4);
}
