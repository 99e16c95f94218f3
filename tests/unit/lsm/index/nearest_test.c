/* Tests vector searches in the store against an array of rows, through updates, deletions, expiry,
 * index builds, disk faults and corruption. Every search must return just as many current, matching
 * rows as it should. An exact search must find the nearest, and the others nearly always. */
#include "tests/unit/lsm/index/index_lib.h"

#include <math.h>
#include <stdio.h>

#include "lsm/fence.h"
#include "model/row/rank.h"

enum { ROWS = 1500, DIMENSIONS = 12, SMALL_PARTITIONS = 30 };

struct world {
    struct ix_world ix;
    enum model_metric metric;
    float scale; /* of the components */
    struct row {
        float v[DIMENSIONS];
        int64_t until_s; /* the vector is live and usable before this time */
        int32_t a;       /* 0 for null */
    } rows[ROWS];        /* by clustering value */
    unsigned returned, missed;
};

/* Partition 0 has half of the rows. */
static int32_t get_partition(int32_t c)
{
    return c % 2 ? 1 + c / 2 % SMALL_PARTITIONS : 0;
}

/* Draws a vector, which is sometimes a frequent duplicate, and returns it serialized. */
static struct base_slice draw_vector(struct world *w, float *v, bool has_nan)
{
    uint8_t *bytes = base_arena_alloc(&w->ix.arena, 4 * DIMENSIONS);
    const bool is_duplicate = ix_below(&w->ix, 20) == 0;
    for (size_t i = 0; i < DIMENSIONS; i++) {
        uint32_t bits;
        v[i] = has_nan ? NAN : w->scale * (is_duplicate ? 9 : (float)ix_below(&w->ix, 99) - 30);
        memcpy(&bits, &v[i], 4);
        base_put_be32(bytes + 4 * i, bits);
    }
    return base_slice(bytes, 4 * DIMENSIONS);
}

static void write_row(struct world *w)
{
    struct ix_world *ix = &w->ix;
    const int32_t c = (int32_t)ix_below(ix, ROWS);
    const uint32_t kind = ix_below(ix, 20);
    struct row *r = &w->rows[c];
    struct model_row_builder b;
    struct base_buf pkey, ckey, row;
    if (kind > 14) {
        ix_write_a(ix, get_partition(c), c, r->a = 1 + (int32_t)ix_below(ix, 50));
        return;
    }
    base_buf_init_in_arena(&pkey, &ix->arena, 1024);
    base_buf_init_in_arena(&ckey, &ix->arena, 1024);
    base_buf_init_in_arena(&row, &ix->arena, 1024);
    ix_pkey_of(ix, get_partition(c), 1, &pkey);
    ix_ckey_of(ix, c, MODEL_KEY_AT, &ckey);
    struct model_cell cell = {
        .column = V, .ts = ++ix->ts, .value = draw_vector(w, r->v, kind == 1)};
    r->until_s = kind < 2 ? 0 : INT64_MAX;
    if (kind == 2) {
        cell.flags = MODEL_CELL_EXPIRING;
        cell.ttl = 1000;
        r->until_s = cell.local_s = ix_now_s(ix) + cell.ttl;
    }
    r->a = kind ? r->a : 0;
    ck_assert(!model_row_begin(&b, &row, ix->ts));
    ck_assert(kind ? !model_row_put_cell(&b, &cell)
                   : !model_row_put_deletion(&b, (struct model_deletion){ix->ts, ix_now_s(ix)}));
    model_row_end(&b);
    ix_apply(ix, base_buf_view(&pkey), MODEL_DELETION_NONE, (struct base_slice){0}, NULL,
             base_buf_view(&ckey), base_buf_view(&row));
}

static double measure(enum model_metric metric, const float *x, const float *y)
{
    double xx = 0, xy = 0, yy = 0;
    for (size_t i = 0; i < DIMENSIONS; i++) {
        xx += (double)x[i] * x[i];
        xy += (double)x[i] * y[i];
        yy += (double)y[i] * y[i];
    }
    return metric == MODEL_METRIC_COSINE      ? -xy / sqrt(xx * yy)
           : metric == MODEL_METRIC_EUCLIDEAN ? xx + yy - 2 * xy
                                              : -xy;
}

/* Checks a search, given each row's distance, which is INFINITY if it must not be returned. */
static void check_search(struct world *w, const struct model_read *cmd, double *distances)
{
    struct ix_world *ix = &w->ix;
    struct model_source *source;
    struct model_rows rows;
    struct model_live_row row;
    struct base_buf scratch;
    struct base_slice c;
    unsigned count = 0, omitted = 0, missed = 0, ties = 0;
    double worst = -INFINITY;
    base_buf_init_in_arena(&scratch, &ix->arena, 1024);
    ck_ok(lsm_read_at(ix->snapshot, ix->place, cmd, false, NULL, 0, NULL, &source, &ix->s.err),
          ix->s.err);
    model_rows_open(&rows, cmd, ix->table, source);
    for (; model_rows_next(&rows, &row, NULL) == BASE_OK && row.pkey.len; count++) {
        ck_assert(!model_rank_get_value(ix->table, model_table_column_by_id(ix->table, C), &row,
                                        &scratch, &c));
        worst = fmax(worst, distances[base_get_be32(c.data)]);
        distances[base_get_be32(c.data)] = INFINITY;
    }
    model_rows_close(&rows);
    for (size_t i = 0; i < ROWS; i++) {
        omitted += distances[i] < INFINITY;
        missed += distances[i] < worst;
        ties += distances[i] == worst;
    }
    ck_assert(worst < INFINITY && (count >= cmd->rank->count || !omitted));
    ck_assert(count <= cmd->rank->count || cmd->rank->keeps_ties);
    if (model_order_is_approximate(&cmd->rank->order)) {
        w->returned += cmd->rank->count;
        w->missed += missed < count ? missed : count;
    } else {
        ck_assert(!missed && !(ties && cmd->rank->keeps_ties));
    }
}

static void search(struct world *w)
{
    struct ix_world *ix = &w->ix;
    const int32_t a_max = 1 + (int32_t)ix_below(ix, 50),
                  c_min = ix_below(ix, 4) ? 0 : (int32_t)ix_below(ix, ROWS),
                  partition = ix_below(ix, 4) ? -1 : (int32_t)ix_below(ix, 2);
    struct model_nearest nearest;
    struct model_filter filter;
    struct model_read cmd = ix_read_a(ix, &filter, a_max);
    struct base_buf key;
    float query[DIMENSIONS];
    double distances[ROWS];
    bool is_included[1 + SMALL_PARTITIONS];
    ck_assert(!model_nearest_init(&nearest, w->metric, DIMENSIONS, draw_vector(w, query, false),
                                  &ix->arena, NULL));
    nearest.effort = ix_below(ix, 4) > 0;
    struct model_rank_limit limit = {
        ix->table, {V, false, &nearest}, 1 + ix_below(ix, 6), false, true};
    limit.keeps_ties = ix_below(ix, 4) == 0;
    cmd.rank = &limit;
    filter.op = MODEL_FILTER_LE;
    cmd.filter_count = ix_below(ix, 3) == 0;
    cmd.token_after = ix_below(ix, 4) ? INT64_MIN : (int64_t)rng_u64(&ix->rng);
    for (int32_t k = 0; k <= SMALL_PARTITIONS; k++) {
        base_buf_init_in_arena(&key, &ix->arena, 1024);
        ix_pkey_of(ix, k, 1, &key);
        is_included[k] =
            partition < 0 ? model_token_get(key.data) > cmd.token_after : k == partition;
        cmd.pkey = k == partition ? base_buf_view(&key) : cmd.pkey;
    }
    base_buf_init_in_arena(&key, &ix->arena, 1024);
    if (c_min)
        ix_ckey_of(ix, c_min, MODEL_KEY_BEFORE, &key);
    cmd.slices = (struct model_slices){&(struct model_range){.lo = base_buf_view(&key)}, 1};
    for (int32_t c = 0; c < ROWS; c++) {
        const struct row *r = &w->rows[c];
        const bool matches = r->until_s > cmd.now_s && c >= c_min &&
                             is_included[get_partition(c)] &&
                             (!cmd.filter_count || (r->a && r->a <= a_max));
        distances[c] = matches ? measure(w->metric, query, r->v) : INFINITY;
    }
    check_search(w, &cmd, distances);
}

static void repeat(struct world *w, unsigned count, void (*step)(struct world *w))
{
    while (count--)
        step(w);
}

static void open_world(struct world *w, unsigned seed, uint32_t index_mask)
{
    static const float scales[] = {1, 0x1p100f, 0x1p-100f};
    *w = (struct world){.metric = 1 + seed % 3, .scale = scales[seed / 3 % 3]};
    ix_world_init(&w->ix, seed);
    w->ix.metric = (uint8_t)w->metric;
    w->ix.index_mask = index_mask;
    ix_store_open(&w->ix);
}

static void close_world(struct world *w)
{
    ck_assert_uint_le(w->missed, 2 + w->returned / 25);
    ix_store_close(&w->ix);
    ix_world_fini(&w->ix);
}

TEST_GROUP(.timeout_s = 120);

TEST_LOOP(test_searches_match_the_model, 0, 9)
{
    struct world w;
    struct ix_world *ix = &w.ix;
    open_world(&w, (unsigned)_i, IX_V);
    for (int round = 0; round < 20; round++) {
        repeat(&w, round ? ix_below(ix, 300) : 2000, write_row);
        repeat(&w, round ? 15 : 60, search);
        const uint32_t kind = ix_below(ix, 8);
        if (kind < 3) {
            ck_ok((kind ? lsm_flush : lsm_compact)(ix->s.store, ix->place, NULL, &ix->s.err),
                  ix->s.err);
        } else if (kind < 5) {
            ix_alter(ix, ix_below(ix, 2) ? IX_A : 0);
            repeat(&w, 3, search);
            ix_alter(ix, ix->index_mask | IX_V);
        } else if (kind == 5) {
            ix_store_die(ix, false);
            ix_store_open(ix);
        }
        sim_clock_advance(&ix->s.clock, UINT64_C(200000000000));
        sim_executor_run(&ix->s.executor, ix_below(ix, 20));
    }
    close_world(&w);
}

/* With _i, the index is created after the snapshot. */
TEST_LOOP(test_searches_of_a_snapshot, 0, 2)
{
    static struct world w;
    static struct row rows[ROWS];
    struct ix_world *ix = &w.ix;

    open_world(&w, (unsigned)_i, _i ? 0 : IX_V);
    repeat(&w, 2000, write_row);
    memcpy(rows, w.rows, sizeof rows);
    ck_ok(lsm_read_snapshot_take(ix->s.store, &ix->snapshot, &ix->s.err), ix->s.err);

    for (int round = 0; round < 4; round++) {
        repeat(&w, 300, write_row);
        memcpy(w.rows, rows, sizeof rows);
        repeat(&w, 20, search);
        ix_alter(ix, IX_V);
        ck_ok((round ? lsm_compact : lsm_flush)(ix->s.store, ix->place, NULL, &ix->s.err),
              ix->s.err);
    }

    lsm_read_snapshot_release(ix->snapshot);
    close_world(&w);
}

/* The files have two segments. With wide rows, the first is indexed between the steps of the copy,
 * and with narrow rows within one. The rows outside the model are too far away to be returned. */
TEST_LOOP(test_large_file_is_indexed_in_segments, 0, 2)
{
    struct world w;
    struct ix_world *ix = &w.ix;
    struct model_nearest nearest;
    uint8_t far[600];
    float query[DIMENSIONS];
    double distances[ROWS];
    open_world(&w, 2, IX_V);
    repeat(&w, 1000, write_row);
    memset(far, 'P', sizeof far);
    for (int32_t c = ROWS; c < ROWS + 17000; c++) {
        ix_write_value(ix, get_partition(c), c, V, base_slice(far, 4 * DIMENSIONS));
        if (_i)
            ix_write_value(ix, get_partition(c), c, B, base_slice(far, sizeof far));
    }
    for (int round = 0; round < 2; round++) {
        ck_ok((round ? lsm_compact : lsm_flush)(ix->s.store, ix->place, NULL, &ix->s.err),
              ix->s.err);
        ck_assert(!model_nearest_init(&nearest, w.metric, DIMENSIONS, draw_vector(&w, query, false),
                                      &ix->arena, NULL));
        struct model_read cmd = ix_read_a(ix, &(struct model_filter){0}, 0);
        cmd.filter_count = 0;
        cmd.rank = &(struct model_rank_limit){ix->table, {V, false, &nearest}, 50, false, true};
        for (size_t c = 0; c < ROWS; c++)
            distances[c] = w.rows[c].until_s ? measure(w.metric, query, w.rows[c].v) : INFINITY;
        check_search(&w, &cmd, distances);
    }
    close_world(&w);
}

/* A search probes every file, so a table with a vector index is divided only on a small disk. */
TEST(test_files_are_as_large_as_the_disk_allows)
{
    struct world w;
    struct ix_world *ix = &w.ix;
    struct lsm_table_stats stats;
    open_world(&w, 3, IX_V);
    ix_store_close(ix);
    ix->s.options.file_size_min = 1024;
    ix_store_open(ix);

    repeat(&w, 2000, write_row);
    ck_ok(lsm_flush(ix->s.store, ix->place, NULL, &ix->s.err), ix->s.err);
    ck_ok(lsm_compact(ix->s.store, ix->place, NULL, &ix->s.err), ix->s.err);
    lsm_table_get_stats(ix->place, &stats);
    ck_assert_uint_eq(stats.sstable_count, 1);

    sim_fs_set_capacity(ix->s.fs, sim_fs_used_bytes(ix->s.fs) + 4 * stats.disk_bytes);
    ck_ok(lsm_compact(ix->s.store, ix->place, NULL, &ix->s.err), ix->s.err);
    lsm_table_get_stats(ix->place, &stats);
    ck_assert_uint_gt(stats.sstable_count, 2);
    repeat(&w, 30, search);
    close_world(&w);
}

static float draw_uniform(struct world *w)
{
    return (float)ix_below(&w->ix, 2001) / 1000 - 1;
}

static struct base_slice serialize_vector(struct world *w, const float *v)
{
    uint8_t *bytes = base_arena_alloc(&w->ix.arena, 4 * DIMENSIONS);
    for (size_t i = 0; i < DIMENSIONS; i++) {
        uint32_t bits;
        memcpy(&bits, &v[i], 4);
        base_put_be32(bytes + 4 * i, bits);
    }
    return base_slice(bytes, 4 * DIMENSIONS);
}

/* The unflushed vectors drift, jump away from the first rows, or form clusters of very different
 * lengths. Their sketches then share their errors, which must not cost a query its results. */
TEST_LOOP(test_recall_of_similar_unflushed_vectors, 0, 9)
{
    enum { QUERIES = 200, COUNT = 10, CLUSTERS = 8 };
    static struct world w;
    struct ix_world *ix = &w.ix;
    const int shape = _i / 3;
    float centres[CLUSTERS][DIMENSIONS], query[DIMENSIONS];
    double distances[ROWS];

    open_world(&w, (unsigned)_i, IX_V);
    for (size_t i = 0; i < CLUSTERS * DIMENSIONS; i++)
        centres[i / DIMENSIONS][i % DIMENSIONS] = draw_uniform(&w);
    for (int32_t c = 0; c < ROWS; c++) {
        const float *centre = centres[shape == 2 ? c % CLUSTERS : 0];
        const int length = shape == 0   ? c / 50
                           : shape == 1 ? 30 * (c > 300)
                                        : 10 * (1 + c % CLUSTERS);
        for (size_t i = 0; i < DIMENSIONS; i++)
            w.rows[c].v[i] = centre[i] * (float)length + draw_uniform(&w);
        ix_write_value(ix, get_partition(c), c, V, serialize_vector(&w, w.rows[c].v));
    }

    unsigned bad_queries = 0;
    for (int q = 0; q < QUERIES; q++) {
        struct model_nearest nearest;
        struct model_read cmd = ix_read_a(ix, &(struct model_filter){0}, 0);
        for (size_t i = 0; i < DIMENSIONS; i++)
            query[i] = 100 * draw_uniform(&w);
        ck_assert(!model_nearest_init(&nearest, w.metric, DIMENSIONS, serialize_vector(&w, query),
                                      &ix->arena, NULL));
        cmd.filter_count = 0;
        cmd.rank = &(struct model_rank_limit){ix->table, {V, false, &nearest}, COUNT, false, true};
        for (size_t c = 0; c < ROWS; c++)
            distances[c] = measure(w.metric, query, w.rows[c].v);

        const unsigned missed_before = w.missed;
        check_search(&w, &cmd, distances);
        bad_queries += w.missed - missed_before > COUNT / 2;
    }

    ck_assert_uint_le(bad_queries, 1);
    ck_assert_uint_le(w.missed, QUERIES * COUNT / 100);
    close_world(&w);
}

TEST(test_build_reports_its_progress_and_entries)
{
    struct world w;
    struct ix_world *ix = &w.ix;
    float v[DIMENSIONS];
    double last = 0;
    open_world(&w, 2, 0);
    for (int32_t c = 0; c < 100; c++)
        ix_write_value(ix, 0, c, V, draw_vector(&w, v, c == 0));
    ck_ok(lsm_flush(ix->s.store, ix->place, NULL, &ix->s.err), ix->s.err);
    ix_alter(ix, IX_V);
    while (ix_stats_of(ix, 0).fraction < 1) {
        last = ix_stats_of(ix, 0).fraction;
        sim_executor_run(&ix->s.executor, 1);
    }
    ck_assert(last > 0 && last < 0.5); /* the rows were scanned, but not yet clustered */
    ck_ok(lsm_quiesce(ix->s.store, &ix->s.err), ix->s.err);
    ck_assert_uint_eq(ix_stats_of(ix, 0).entry_count, 99);
    close_world(&w);
}

/* Disk operation `k` of a flush, a build and a compaction fails, or meets a power loss. */
TEST_LOOP(test_index_survives_every_fault, 0, 2)
{
    for (uint64_t k = 0, faults = 1; faults; k++) {
        struct world w;
        struct ix_world *ix = &w.ix;
        open_world(&w, 1, 0);
        repeat(&w, 200, write_row);
        ck_ok(lsm_flush(ix->s.store, ix->place, NULL, &ix->s.err), ix->s.err);
        repeat(&w, 50, write_row);
        ck_ok(lsm_sync(ix->s.store, &ix->s.err), ix->s.err);
        ix_alter(ix, IX_V);
        if (_i)
            sim_fs_cut_power(ix->s.fs, SIM_FS_CHANGING, k);
        else
            sim_fs_fail(ix->s.fs, SIM_FS_ANY & ~(unsigned)(SIM_FS_READ | SIM_FS_SYNC), k, 1,
                        BASE_E_NOSPACE);
        (void)!lsm_compact(ix->s.store, ix->place, NULL, &ix->s.err);
        sim_executor_run_for(&ix->s.executor, 10000, UINT64_C(100000000000));
        faults = sim_fs_clear_faults(ix->s.fs);
        if (_i) {
            ix_store_die(ix, true);
            ix_store_open(ix);
        }
        repeat(&w, 5, search);
        ck_ok(lsm_quiesce(ix->s.store, &ix->s.err), ix->s.err);
        ck_assert(ix_stats_of(ix, 0).is_built && (faults || k > 20));
        repeat(&w, 5, search);
        close_world(&w);
    }
}

static void find_index_file(void *ctx, const char *path, uint64_t size)
{
    if (size && strstr(path, ".idx"))
        snprintf(ctx, 256, "%s", path);
}

TEST_LOOP(test_search_reports_a_corrupt_component, 1, 4)
{
    struct world w;
    struct ix_world *ix = &w.ix;
    struct lsm_scrubber_stats stats;
    char path[256];
    open_world(&w, (unsigned)_i, IX_V);
    repeat(&w, 1000, write_row);
    ck_ok(lsm_flush(ix->s.store, ix->place, NULL, &ix->s.err), ix->s.err);
    sim_fs_walk(ix->s.fs, find_index_file, path);
    ck_assert(sim_fs_flip(ix->s.fs, path, ix_stats_of(ix, 0).disk_bytes / 4 * (unsigned)_i, 0));
    repeat(&w, 30, search);
    ck_ok(lsm_quiesce(ix->s.store, &ix->s.err), ix->s.err);
    repeat(&w, 30, search);
    lsm_scrubber_get_stats(ix->s.store, &stats);
    ck_assert(stats.corrupt_files == 1 && ix_stats_of(ix, 0).is_built);
    close_world(&w);
}
