/* Tests secondary indexes in the store. An indexed query must find every row that a scan finds,
 * including a row whose cells are in different files, or one that was updated, was reinserted, lost
 * its TTL or has a key of maximum length. The file of a dropped index must not serve a later index.
 *
 * The oracle is the same command without an index (index_lib.h). */
#include "tests/unit/lsm/index/index_lib.h"

#include <math.h>

#include "lsm/lsm.h"
#include "model/page/page.h"
#include "model/row/index_terms.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"

/* Reads by a list of row keys. */

static int compare_keys(const void *a, const void *b)
{
    return base_slice_compare(base_buf_view(a), base_buf_view(b));
}

/* Builds a random list of row keys in `list`, in the format of model/row/read.h. Reads each listed
 * partition separately and appends the rows to `rows` with ix_collect(). */
static void random_places(struct ix_world *w, const struct model_read *cmd, struct base_buf *list,
                          struct base_buf *rows)
{
    struct base_buf keys[36], ckey;
    base_buf_init(&ckey, 1 << 16);
    for (int32_t i = 0; i < 36; i++) {
        base_buf_init(&keys[i], 1 << 16);
        ix_pkey_of(w, i / 3, i % 3, &keys[i]);
    }
    qsort(keys, 36, sizeof keys[0], compare_keys);
    for (int i = 0; i < 36; i++) {
        bool whole = ix_below(w, 3) == 0;
        struct model_range ranges[20];
        struct base_buf ckeys[20];
        size_t n = 0;
        if (ix_below(w, 2))
            goto next;
        for (int32_t c = 0; c < 20; c++) {
            if (whole ? c > 0 : ix_below(w, 2) == 0)
                continue;
            base_buf_init(&ckeys[n], 1 << 16);
            if (!whole)
                ix_ckey_of(w, c, MODEL_KEY_AT, &ckeys[n]);
            ranges[n] = (struct model_range){base_buf_view(&ckeys[n]), base_buf_view(&ckeys[n])};
            ck_assert(base_buf_put_bytes(list, base_buf_view(&keys[i])) == BASE_OK &&
                      base_buf_put_bytes(list, base_buf_view(&ckeys[n])) == BASE_OK);
            n++;
        }
        int64_t token = model_token_get(keys[i].data);
        if (n && token > cmd->token_after && token <= cmd->token_upto) {
            struct model_read one = *cmd;
            uint64_t raw = 0;
            one.pkey = base_buf_view(&keys[i]);
            if (!whole)
                one.slices = (struct model_slices){ranges, n};
            ck_ok(ix_collect(w, &one, &one, &raw, rows), w->s.err);
        }
        for (size_t k = 0; k < n; k++)
            base_buf_fini(&ckeys[k]);
    next:
        base_buf_fini(&keys[i]);
    }
    base_buf_fini(&ckey);
}

static void check_places(struct ix_world *w)
{
    struct base_buf list, by_places, one_by_one;
    struct model_read cmd = MODEL_READ_INIT, without_keys;
    uint64_t raw = 0;
    base_buf_init(&list, 1 << 20);
    base_buf_init(&by_places, 1 << 24);
    base_buf_init(&one_by_one, 1 << 24);
    cmd.slices = model_slices_all;
    cmd.now_s = ix_now_s(w);
    cmd.reversed = ix_below(w, 2);
    if (ix_below(w, 2))
        cmd.token_after = (int64_t)rng_u64(&w->rng) / 2;
    /* The filter excludes results with only a static row, which some slices never return. */
    struct model_filter filter = {
        .column = C, .op = MODEL_FILTER_GE, .operand = ix_int_slice(w, 0)};
    cmd.filters = &filter;
    cmd.filter_count = 1;
    cmd.no_index = true;
    without_keys = cmd;
    random_places(w, &without_keys, &list, &one_by_one);
    cmd.row_keys = base_buf_view(&list);
    if (list.len)
        ck_ok(ix_collect(w, &without_keys, &cmd, &raw, &by_places), w->s.err);
    ck_assert_msg(base_slice_equal(base_buf_view(&by_places), base_buf_view(&one_by_one)),
                  "%zu bytes by places, %zu one by one", by_places.len, one_by_one.len);
    base_buf_fini(&list);
    base_buf_fini(&by_places);
    base_buf_fini(&one_by_one);
}

TEST_GROUP(.timeout_s = 120);

/* Random histories. */

static void step(struct ix_world *w)
{
    uint32_t kind = ix_below(w, 200);
    if (kind < 120)
        ix_write_random(w);
    else if (kind < 160)
        ix_query_random(w);
    else if (kind < 172)
        sim_executor_run(&w->s.executor, 1 + ix_below(w, 5));
    else if (kind < 180)
        sim_clock_advance(&w->s.clock, UINT64_C(1000000000) * (1 + ix_below(w, 20)));
    else if (kind < 186)
        ck_ok(lsm_flush(w->s.store, w->place, NULL, &w->s.err), w->s.err);
    else if (kind < 188)
        ck_ok(lsm_compact(w->s.store, w->place, NULL, &w->s.err), w->s.err);
    else if (kind < 190)
        ck_ok(lsm_quiesce(w->s.store, &w->s.err), w->s.err);
    else if (kind < 194) {
        ix_alter(w, ix_below(w, 4) ? w->index_mask | 1u << ix_below(w, IX_INDEXES)
                                   : w->index_mask & ~(1u << ix_below(w, IX_INDEXES)));
    } else if (kind < 197) {
        ix_store_close(w);
        ix_store_open(w);
    } else if (kind < 199) {
        ix_store_die(w, false);
        ix_store_open(w);
    }
}

TEST_LOOP(test_index_reads_what_a_scan_reads, 0, scale_divisor() > 1 ? 4 : 12)
{
    struct ix_world w;
    ix_world_init(&w, 1000 + (uint64_t)_i);
    w.shard_count = _i % 3 ? 0 : 4;
    sim_fs_delay_reads(w.s.fs, &w.s.clock, _i % 4 < 2 ? 0 : 1000000); /* lookups then prefetch */
    w.index_mask = _i % 2 ? (1u << IX_INDEXES) - 1 : 0;
    ix_store_open(&w);
    for (int i = 0; i < 3000; i++)
        step(&w);
    ck_assert_uint_gt(w.queries, 300);
    ix_alter(&w, (1u << IX_INDEXES) - 1);
    ck_ok(lsm_flush(w.s.store, w.place, NULL, &w.s.err), w.s.err);
    ck_ok(lsm_quiesce(w.s.store, &w.s.err), w.s.err);
    w.raw_indexed = w.raw_scanned = 0;
    for (int i = 0; i < 200; i++)
        ix_query_random(&w);
    ck_assert_uint_gt(w.raw_scanned, 1000);
    /* Most queries must have used an index. */
    ck_assert_msg(w.raw_indexed < w.raw_scanned / 2, "%llu rows looked at by index, %llu by scan",
                  (unsigned long long)w.raw_indexed, (unsigned long long)w.raw_scanned);
    ix_store_close(&w);
    ix_world_fini(&w);
}

/* The snapshot is held across writes, flushes, compactions, and the creation, build and removal of
 * indexes. Its scan must not change, and its indexes must agree with its scan. */
TEST_LOOP(test_snapshot_reads_by_index, 0, 4)
{
    struct ix_world w;
    struct base_buf before, now;
    struct model_read all = MODEL_READ_INIT;
    uint64_t raw = 0;

    ix_world_init(&w, 2000 + (uint64_t)_i);
    w.shard_count = _i % 3 ? 0 : 4;
    sim_fs_delay_reads(w.s.fs, &w.s.clock, _i % 4 < 2 ? 0 : 1000000); /* lookups then prefetch */
    w.index_mask = _i % 2 ? (1u << IX_INDEXES) - 1 : 0;
    ix_store_open(&w);
    ix_fill(&w, 200);
    for (int i = 0; i < 100; i++)
        ix_write_random(&w);
    all.slices = model_slices_all;
    all.now_s = ix_now_s(&w);
    base_buf_init(&before, 1 << 24);
    base_buf_init(&now, 1 << 24);
    ck_ok(ix_collect(&w, &all, &all, &raw, &before), w.s.err);
    ck_ok(lsm_read_snapshot_take(w.s.store, &w.snapshot, &w.s.err), w.s.err);

    for (int round = 0; round < 20; round++) {
        for (int i = 0; i < 20; i++) {
            ix_write_random(&w);
            ix_query_random(&w);
        }
        check_places(&w);
        base_buf_reset(&now);
        ck_ok(ix_collect(&w, &all, &all, &raw, &now), w.s.err);
        ck_assert(base_slice_equal(base_buf_view(&before), base_buf_view(&now)));

        if (round % 3 == 2)
            ix_alter(&w, ix_below(&w, 1u << IX_INDEXES));
        if (round % 7 == 6)
            ck_ok(lsm_compact(w.s.store, w.place, NULL, &w.s.err), w.s.err);
        sim_executor_run(&w.s.executor, ix_below(&w, 30));
    }

    lsm_read_snapshot_release(w.snapshot);
    base_buf_fini(&before);
    base_buf_fini(&now);
    ix_store_close(&w);
    ix_world_fini(&w);
}

TEST_LOOP(test_key_list_read_matches_single_reads, 0, 4)
{
    struct ix_world w;
    ix_world_init(&w, 500 + (uint64_t)_i);
    ix_store_open(&w);
    for (int i = 0; i < 40; i++) {
        for (int k = 0; k < 40; k++)
            ix_write_random(&w);
        if (i % 9 == 8)
            ck_ok(lsm_flush(w.s.store, w.place, NULL, &w.s.err), w.s.err);
        sim_clock_advance(&w.s.clock, UINT64_C(1000000000));
        check_places(&w);
    }
    ix_store_close(&w);
    ix_world_fini(&w);
}

/* Wide partitions and long keys. */

/* Reads a wide partition forwards in batches, and backwards, where the matching keys may be too
 * many to buffer. */
TEST(test_a_wide_partition)
{
    struct ix_world w;
    ix_world_init(&w, 9);
    w.index_mask = 1 << 3;
    ix_store_open(&w);
    struct base_buf pkey, ckey, row;
    base_buf_init(&pkey, 1 << 16);
    base_buf_init(&ckey, 1 << 16);
    base_buf_init(&row, 1 << 16);
    ix_pkey_of(&w, 1, 1, &pkey);
    for (int32_t c = 0; c < 20000; c++) {
        struct model_row_builder b;
        base_buf_reset(&ckey);
        base_buf_reset(&row);
        ix_ckey_of(&w, c, MODEL_KEY_AT, &ckey);
        ck_assert_int_eq(model_row_begin(&b, &row, 10), BASE_OK);
        ck_assert_int_eq(model_row_put_value(&b, A,
                                             ix_int_slice(&w, c % 1000 == 7 ? 1
                                                              : c % 2       ? 2
                                                                            : 3)),
                         BASE_OK);
        model_row_end(&b);
        ix_apply(&w, base_buf_view(&pkey), MODEL_DELETION_NONE, (struct base_slice){0}, NULL,
                 base_buf_view(&ckey), base_buf_view(&row));
        if (c == 11000)
            ck_ok(lsm_flush(w.s.store, w.place, NULL, &w.s.err), w.s.err);
    }
    for (int32_t v = 1; v < 4; v++)
        for (int reversed = 0; reversed < 2; reversed++)
            for (int point = 0; point < 2; point++) {
                struct model_filter filter = {
                    .column = A, .op = MODEL_FILTER_EQ, .operand = ix_int_slice(&w, v)};
                struct model_read cmd = MODEL_READ_INIT;
                cmd.slices = model_slices_all;
                cmd.filters = &filter;
                cmd.filter_count = 1;
                cmd.reversed = reversed;
                if (point)
                    cmd.pkey = base_buf_view(&pkey);
                ix_check_query(&w, &cmd);
            }
    ck_assert_uint_lt(w.raw_indexed, w.raw_scanned);
    base_buf_fini(&pkey);
    base_buf_fini(&ckey);
    base_buf_fini(&row);
    ix_store_close(&w);
    ix_world_fini(&w);
}

/* If a key is too long for an index entry, the whole partition or token is read instead. */
TEST(test_the_longest_keys)
{
    static const size_t lens[] = {10, 30000, 32000, 65000};
    struct base_arena a;
    struct ix_world w;
    base_arena_init(&a);
    ix_world_init(&w, 11);
    w.table = make_table(&a, "lab", "t", "p k blob; c c blob; r v int; r a int");
    struct model_index index = {4, BASE_SLICE_LIT("a"), 4, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}};
    struct model_indexer *indexer;
    struct lsm_table_desc desc = ix_desc_of(&w, &indexer);
    model_indexer_release(indexer);
    w.table->indexes = &index;
    w.table->index_count = 1;
    ck_ok(model_indexer_new(w.table, &indexer, &w.s.err), w.s.err);
    desc.indexer = indexer;
    ck_ok(lsm_open(&w.s.options, &w.s.store, &w.s.err), w.s.err);
    ck_ok(lsm_table_open(w.s.store, &desc, &w.place, &w.s.err), w.s.err);
    ck_ok(lsm_replay(w.s.store, &w.s.err), w.s.err);
    model_indexer_release(indexer);
    struct base_buf pkey, ckey, row;
    base_buf_init(&pkey, 1 << 20);
    base_buf_init(&ckey, 1 << 20);
    base_buf_init(&row, 1 << 16);
    for (int round = 0; round < 2; round++) {
        for (size_t i = 0; i < BASE_COUNT(lens); i++)
            for (size_t k = 0; k < BASE_COUNT(lens); k++) {
                struct model_row_builder b;
                uint8_t *bytes = base_arena_zalloc(&a, 65536);
                memset(bytes, (int)i + 1, 65536);
                if (i == 3)
                    memset(bytes, 0, 65000); /* escaping doubles the length */
                base_buf_reset(&pkey);
                base_buf_reset(&ckey);
                base_buf_reset(&row);
                ck_assert_int_eq(model_pkey_put(base_slice(bytes, lens[i]), &pkey), BASE_OK);
                memset(bytes, (int)k + 10, 65536);
                ck_ok(model_ckey_put(model_type_scalar(MODEL_TYPE_BLOB), false,
                                     base_slice(bytes, lens[k]), &ckey, NULL, &w.s.err),
                      w.s.err);
                ck_assert_int_eq(model_ckey_end(MODEL_KEY_AT, &ckey), BASE_OK);
                ck_assert_int_eq(model_row_begin(&b, &row, 10), BASE_OK);
                ck_assert_int_eq(model_row_put_value(&b, 4, ix_int_slice(&w, (int32_t)(k % 2))),
                                 BASE_OK);
                model_row_end(&b);
                ix_apply(&w, base_buf_view(&pkey), MODEL_DELETION_NONE, (struct base_slice){0},
                         NULL, base_buf_view(&ckey), base_buf_view(&row));
            }
        for (int32_t v = 0; v < 3; v++)
            for (int reversed = 0; reversed < 2; reversed++) {
                struct model_filter filter = {
                    .column = 4, .op = MODEL_FILTER_EQ, .operand = ix_int_slice(&w, v)};
                struct model_read cmd = MODEL_READ_INIT;
                cmd.slices = model_slices_all;
                cmd.filters = &filter;
                cmd.filter_count = 1;
                cmd.reversed = reversed;
                ix_check_query(&w, &cmd);
                cmd.pkey = base_buf_view(&pkey);
                ix_check_query(&w, &cmd);
            }
        ck_ok(lsm_flush(w.s.store, w.place, NULL, &w.s.err), w.s.err);
    }
    ck_assert_uint_lt(w.raw_indexed, w.raw_scanned);
    base_buf_fini(&pkey);
    base_buf_fini(&ckey);
    base_buf_fini(&row);
    ix_store_close(&w);
    ix_world_fini(&w);
    base_arena_fini(&a);
}

TEST_GROUP(.name = "import", .timeout_s = 120);

/* Streams a leveled table into its own store, as blocks (_i is 0) or as a page. No background job
 * runs afterwards. */
TEST_LOOP(test_imported_files_have_indexes_and_levels, 0, 2)
{
    const struct lsm_token_range tokens = {INT64_MIN, INT64_MAX};
    struct ix_world w;
    struct base_buf piece, next;
    struct model_indexer *indexer;
    struct lsm_table_stats stats;
    uint64_t import;

    ix_world_init(&w, 7);
    w.index_mask = (1u << IX_INDEXES) - 1;
    ix_store_open(&w);
    struct lsm_table_desc desc = ix_desc_of(&w, &indexer);
    desc.compaction = (struct model_compaction){.strategy = MODEL_STRATEGY_LEVELED,
                                                .min_threshold = 4,
                                                .max_threshold = 32,
                                                .fanout_size = 10,
                                                .sstable_size = 1 << 20};
    ck_ok(lsm_table_alter(w.place, &desc, &w.s.err), w.s.err);
    model_indexer_release(indexer);
    ix_fill(&w, 500);
    ix_fill(&w, 500);
    ck_ok(lsm_compact(w.s.store, w.place, NULL, &w.s.err), w.s.err);

    base_buf_init(&piece, 1 << 24);
    base_buf_init(&next, 1 << 20);
    ck_ok(lsm_import_open(w.s.store, desc.id, &tokens, 1, &import, &w.s.err), w.s.err);
    if (_i == 0) {
        struct lsm_export_info info;
        ck_ok(lsm_export_open(w.s.store, desc.id, &tokens, 1, NULL, &info, &w.s.err), w.s.err);
        ck_ok(lsm_export_read(w.s.store, info.number, base_slice(NULL, 0), 1 << 23, &piece, &next,
                              &w.s.err),
              w.s.err);
        ck_ok(lsm_import_add_piece(w.s.store, import, base_buf_view(&piece), &w.s.err), w.s.err);
    } else {
        struct model_read all = MODEL_READ_INIT;
        struct model_source *rows;
        all.slices = model_slices_all;
        ck_ok(lsm_read(w.place, &all, true, NULL, 0, NULL, &rows, &w.s.err), w.s.err);
        ck_ok(
            model_page_write(rows, false, 0, INT64_MIN, &MODEL_PAGE_LIMITS_NONE, &piece, &w.s.err),
            w.s.err);
        rows->ops->close(rows);
        ck_ok(lsm_import_add_page(w.s.store, import, base_buf_view(&piece), INT64_MAX, &w.s.err),
              w.s.err);
    }
    ck_ok(lsm_table_truncate(w.place, &w.s.err), w.s.err);
    ck_ok(lsm_import_commit(w.s.store, import, 0, &w.s.err), w.s.err);

    lsm_table_get_stats(w.place, &stats);
    ck_assert(stats.is_leveled && stats.sstable_count > 0 && stats.sstables_per_level[0] == 0);
    for (size_t i = 0; i < IX_INDEXES; i++)
        ck_assert_uint_eq(ix_stats_of(&w, i).sstables_built, stats.sstable_count);
    for (int i = 0; i < 200; i++)
        ix_query_random(&w);

    base_buf_fini(&piece);
    base_buf_fini(&next);
    ix_store_close(&w);
    ix_world_fini(&w);
}
