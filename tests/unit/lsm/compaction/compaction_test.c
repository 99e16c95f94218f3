/* Tests compaction. It must not lose a row, resurrect a deleted one, retain dropped or truncated
 * data, or leave a partly written file behind. */
#include <stdio.h>

#include "base/compress.h"
#include "base/fs.h"
#include "lsm/compaction/compaction.h"
#include "lsm/lsm.h"
#include "lsm/sstable/format.h"
#include "model/row/read.h"
#include "model/schema/table.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/lib/sim_fs.h"
#include "tests/unit/lsm/sstable/sst_lib.h"

enum { INPUTS = 4, NOW = 3000 };

struct world {
    struct rng rng;
    struct sim_fs *fs;
    struct lsm_sstable *inputs[INPUTS];
};

static const struct sst_model_shape shape = {.partitions = 60,
                                             .items_max = 60,
                                             .value_max = 80,
                                             .components = 2,
                                             .marker_percent = 25,
                                             .static_percent = 40,
                                             .deletion_percent = 20,
                                             .key_space = 90,
                                             .wide_first = true};

static void world_init(struct world *w, uint64_t seed)
{
    struct base_err err;
    w->rng = rng_seeded(seed);
    w->fs = sim_fs_new(seed);
    for (int i = 0; i < INPUTS; i++) {
        char path[32];
        struct model m;
        snprintf(path, sizeof path, "in-%d.sst", i);
        struct lsmi_sst_params params = test_params(sim_fs_port(w->fs), path);
        params.block_size = 500;
        sst_model_make(&m, &w->rng, &shape);
        sst_model_write(&m, &params, NULL);
        sst_model_free(&m);
        ck_ok(lsmi_sst_open(sim_fs_port(w->fs), path, NULL, &w->inputs[i], &err), err);
    }
}

static void world_fini(struct world *w)
{
    for (int i = 0; i < INPUTS; i++)
        lsmi_sst_release(w->inputs[i]);
    sim_fs_free(w->fs);
}

static struct lsmi_compaction_config config_of(struct world *w)
{
    return (struct lsmi_compaction_config){
        .out = test_params(sim_fs_port(w->fs), "out.sst"),
        .inputs = w->inputs,
        .input_count = INPUTS,
        .now_s = NOW,
        .gc_before_s = INT64_MIN,
    };
}

static bool exists(struct world *w, const char *path)
{
    struct base_file *f;
    if (base_fs_open(sim_fs_port(w->fs), path, BASE_OPEN_READ, &f, NULL))
        return false;
    base_file_close(f);
    return true;
}

/* Runs a compaction to completion. Returns its output, or NULL if no data remained. */
static struct lsm_sstable *compact(struct world *w, const struct lsmi_compaction_config *config,
                                   size_t step)
{
    struct base_err err;
    struct lsmi_compaction *c;
    struct lsm_sstable_info info;
    struct lsm_sstable *sst;
    bool done = false;
    double fraction = 0;
    ck_ok(lsmi_compaction_open(config, &c, &err), err);
    while (!done) {
        ck_ok(lsmi_compaction_step(c, step, &done, &info, &err), err);
        ck_assert(lsmi_compaction_get_progress(c) >= fraction &&
                  lsmi_compaction_get_progress(c) <= 1);
        fraction = lsmi_compaction_get_progress(c);
    }
    lsmi_compaction_close(c);
    ck_assert_int_eq(exists(w, config->out.path), info.partition_count > 0);
    if (info.partition_count == 0)
        return NULL;
    ck_ok(lsmi_sst_open(sim_fs_port(w->fs), config->out.path, NULL, &sst, &err), err);
    ck_ok(lsm_sstable_verify(sst, NULL, &err), err);
    return sst;
}

/* Dumps the merged SSTables as a reader sees them at `now_s`, or including all tombstones if
 * `tombstones` is set. */
static void dump(struct lsm_sstable *const *tables, size_t n, int64_t now_s, bool tombstones,
                 struct base_buf *out)
{
    struct base_err err;
    struct lsmi_sst_source streams[INPUTS] = {{.sst = NULL}};
    struct model_source *sources[INPUTS], *merge;
    struct model_read all = MODEL_READ_INIT;
    all.slices = model_slices_all;
    for (size_t i = 0; i < n; i++) {
        ck_ok(lsmi_sst_source_init_scan(&streams[i], tables[i], &all, &err), err);
        sources[i] = &streams[i].source;
    }
    struct model_merge_options options = {.purge = {.now_s = now_s,
                                                    .gc_before_s = INT64_MIN,
                                                    .purgeable_ts = INT64_MIN,
                                                    .live_only = !tombstones},
                                          .keep_tombstones = tombstones};
    ck_ok(model_merge_open(sources, n, &options, &merge, &err), err);
    base_buf_init(out, SIZE_MAX / 2);
    ck_ok(source_dump(merge, out, &err), err);
    merge->ops->close(merge);
    for (size_t i = 0; i < n; i++)
        lsmi_sst_source_fini(&streams[i]);
}

/* Removes the lines of empty partitions, because a source may either return or skip them. */
static void drop_empty_partitions(struct base_buf *b)
{
    size_t to = 0;
    for (size_t at = 0; at < b->len;) {
        uint8_t *end = memchr(b->data + at, '\n', b->len - at);
        size_t next = (size_t)(end - b->data) + 1;
        static const char nothing[] = "-  \n"; /* no deletion, no static row */
        bool empty = b->data[at] == 'P' && (next == b->len || b->data[next] == 'P') &&
                     next - at > 4 && memcmp(b->data + next - 4, nothing, 4) == 0;
        if (!empty) {
            memmove(b->data + to, b->data + at, next - at);
            to += next - at;
        }
        at = next;
    }
    b->len = to;
}

static void check_same(struct base_buf *expected, struct base_buf *got, const char *what)
{
    drop_empty_partitions(expected);
    drop_empty_partitions(got);
    size_t at = 0;
    while (at < expected->len && at < got->len && expected->data[at] == got->data[at])
        at++;
    while (at && expected->data[at - 1] != '\n')
        at--;
    ck_assert_msg(base_slice_equal(base_buf_view(expected), base_buf_view(got)),
                  "%s: expected\n%.300s\ngot\n%.300s", what, (char *)expected->data + at,
                  (char *)got->data + at);
    base_buf_fini(expected);
    base_buf_fini(got);
}

TEST_GROUP(.timeout_s = 60);

TEST_LOOP(readers_see_no_difference, 0, 3)
{
    for (uint64_t seed = test_seed(1); test_has_seed(seed, 4); seed++) {
        struct world w;
        world_init(&w, seed * 10 + (uint64_t)_i);
        struct lsmi_compaction_config config = config_of(&w);
        config.gc_before_s = _i == 0 ? INT64_MIN : _i == 1 ? 101 : INT64_MAX;
        struct lsm_sstable *out = compact(&w, &config, 1 + rng_skewed(&w.rng, 100000));
        ck_assert_ptr_nonnull(out);
        for (int64_t now = NOW; now < 12000; now += 2500) {
            struct base_buf expected, got;
            dump(w.inputs, INPUTS, now, false, &expected);
            dump(&out, 1, now, false, &got);
            ck_assert_uint_gt(expected.len, 1000);
            check_same(&expected, &got, "live");
        }
        if (_i == 0) { /* with purging disabled, all tombstones must remain too */
            struct base_buf expected, got;
            dump(w.inputs, INPUTS, NOW, true, &expected);
            dump(&out, 1, NOW, true, &got);
            check_same(&expected, &got, "all");
        }
        lsmi_sst_release(out);
        world_fini(&w);
    }
}

static int64_t overlap_everywhere(void *ctx, struct base_slice pkey)
{
    ck_assert_uint_gt(pkey.len, 8);
    ++*(int *)ctx;
    return INT64_MIN; /* older data may be anywhere */
}

TEST(tombstones_go_only_when_nothing_older_is_elsewhere)
{
    struct world w;
    world_init(&w, 3);
    struct lsmi_compaction_config config = config_of(&w);
    config.gc_before_s = INT64_MAX;
    struct lsm_sstable *out = compact(&w, &config, 1 << 20);
    ck_assert_uint_eq(lsmi_sst_info(out)->marker_count, 0);
    uint64_t without = lsmi_sst_info(out)->tombstone_count;
    lsmi_sst_mark_removed(out);
    lsmi_sst_release(out);
    int calls = 0;
    config.overlap_ts = overlap_everywhere;
    config.ctx = &calls;
    out = compact(&w, &config, 1 << 20);
    ck_assert_int_gt(calls, 0);
    ck_assert_uint_gt(lsmi_sst_info(out)->marker_count, 0);
    ck_assert_uint_gt(lsmi_sst_info(out)->tombstone_count, without);
    struct base_buf expected, got;
    dump(w.inputs, INPUTS, NOW, true, &expected);
    dump(&out, 1, NOW, true, &got);
    check_same(&expected, &got, "all");
    lsmi_sst_release(out);
    world_fini(&w);
}

/* Dropped columns and truncation. */

enum { DROPPED_COLUMN = 2 };

static void put(struct base_buf *out, const char *kind, int64_t ts, struct base_slice bytes)
{
    ck_assert_int_eq(base_buf_printf(out, "%s %lld %zu ", kind, (long long)ts, bytes.len), BASE_OK);
    for (size_t i = 0; i < bytes.len && i < 20; i++)
        ck_assert_int_eq(base_buf_printf(out, "%02x", bytes.data[i]), BASE_OK);
    ck_assert_int_eq(base_buf_printf(out, "\n"), BASE_OK);
}

/* Dumps an SSTable cell by cell, omitting the cells of DROPPED_COLUMN written up to
 * `dropped_us`. */
static void dump_cells(struct lsm_sstable *sst, int64_t dropped_us, struct base_buf *out)
{
    struct base_err err;
    struct model_read all = MODEL_READ_INIT;
    struct lsmi_sst_source stream = {.sst = NULL};
    struct model_source *src = &stream.source;
    struct model_partition p;
    struct model_item item;
    all.slices = model_slices_all;
    base_buf_init(out, SIZE_MAX / 2);
    ck_ok(lsmi_sst_source_init_scan(&stream, sst, &all, &err), err);
    for (;;) {
        ck_ok(src->ops->partition(src, &p, &err), err);
        if (p.pkey.len == 0)
            break;
        if (p.deletion.ts > INT64_MIN)
            put(out, "partition", p.deletion.ts, p.pkey);
        struct base_slice row = p.static_row, key = p.pkey;
        for (;;) {
            struct model_row decoded;
            struct model_cell cell;
            if (row.len) {
                ck_assert(model_row_decode(row, &decoded));
                if (model_row_liveness_ts(&decoded) > INT64_MIN)
                    put(out, "liveness", decoded.row_ts, key);
                if (decoded.deletion.ts > INT64_MIN)
                    put(out, "deletion", decoded.deletion.ts, key);
                struct model_cells it = model_cells_begin(&decoded);
                while (model_cells_next(&it, &cell) > 0)
                    if (!(cell.column == DROPPED_COLUMN && cell.ts <= dropped_us))
                        put(out, "cell", cell.ts, cell.value);
            }
            ck_ok(src->ops->next(src, &item, &err), err);
            if (item.kind == MODEL_ITEM_END)
                break;
            row = item.row;
            key = item.ckey;
            if (item.kind == MODEL_ITEM_MARKER && item.before.ts != item.after.ts) {
                put(out, "before", item.before.ts, key);
                put(out, "after", item.after.ts, key);
            }
        }
    }
    src->ops->close(src);
    lsmi_sst_source_fini(&stream);
}

TEST(dropped_columns_are_purged)
{
    struct world w;
    world_init(&w, 40);
    struct lsmi_compaction_config config = config_of(&w);
    struct lsm_sstable *plain = compact(&w, &config, 1 << 20);
    int64_t dropped_us = 500000;
    struct model_drop_filter drop_filters[] = {{.id = DROPPED_COLUMN, .ts_max = dropped_us},
                                               {.id = 77, .ts_max = 9999999}};
    config.out.path = "pruned.sst";
    config.drop_filters = drop_filters;
    config.drop_filter_count = 2;
    struct lsm_sstable *pruned = compact(&w, &config, 1 << 20);
    struct base_buf expected, got, all;
    dump_cells(plain, dropped_us, &expected);
    dump_cells(pruned, INT64_MIN, &got);
    dump_cells(plain, INT64_MIN, &all);
    ck_assert_uint_lt(expected.len, all.len); /* the input had cells to prune */
    base_buf_fini(&all);
    check_same(&expected, &got, "cells");
    lsmi_sst_release(plain);
    lsmi_sst_release(pruned);
    world_fini(&w);
}

TEST(nothing_left_leaves_no_file)
{
    struct world w;
    world_init(&w, 50);
    struct lsmi_compaction_config config = config_of(&w);
    config.tokens = &(struct lsm_token_range){0, 1}; /* No partition has this token. */
    config.token_count = 1;
    ck_assert_ptr_null(compact(&w, &config, 1000));
    world_fini(&w);
}

TEST_LOOP(giving_up_leaves_no_file, 0, 2)
{
    struct world w;
    struct base_err err;
    struct lsmi_compaction *c;
    struct lsm_sstable_info info;
    bool done;
    world_init(&w, 51);
    struct lsmi_compaction_config config = config_of(&w);
    ck_ok(lsmi_compaction_open(&config, &c, &err), err);
    ck_ok(lsmi_compaction_step(c, 100, &done, &info, &err), err);
    ck_assert(!done);
    lsmi_compaction_close(c);
    ck_assert(!exists(&w, "out.sst"));
    /* Fails each file operation in turn. The error must be returned, and closing must remove the
     * output. Reads are retried, so only a persistent read fault is reported, as corruption. */
    bool reads = _i == 1;
    for (uint64_t k = 0;; k++) {
        int rc;
        if (reads)
            sim_fs_fail(w.fs, SIM_FS_READ, k, 1000, BASE_E_IO);
        else
            sim_fs_fail(w.fs, SIM_FS_WRITE | SIM_FS_CREATE | SIM_FS_SYNC, k, 1, BASE_E_IO);
        rc = lsmi_compaction_open(&config, &c, &err);
        for (done = false; !rc && !done;)
            rc = lsmi_compaction_step(c, 10000, &done, &info, &err);
        bool hit = sim_fs_clear_faults(w.fs) > 0;
        ck_assert_int_eq(rc, !hit ? BASE_OK : reads ? BASE_E_CORRUPT : BASE_E_IO);
        lsmi_compaction_close(c);
        ck_assert_int_eq(exists(&w, "out.sst"), !hit);
        if (!hit)
            break;
        ck_assert_uint_lt(k, 1000);
    }
    world_fini(&w);
}
