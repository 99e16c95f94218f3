/* Tests that reads skip SSTables by their clustering bounds and skip ranges without live rows. A
 * model checks that this changes no result, and counts of block accesses check that it saves the
 * work. The table has one partition, whose rows are numbered. */
#include "lsm/dead_ranges/cache.h"
#include "lsm/spill/spill.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"
#include "tests/lib/scale.h"
#include "tests/unit/lsm/store_tables.h"

enum { ROWS = 500, NONE = -1, KEY_LEN = 6, READERS = 3 };

struct model {
    struct {
        int64_t written_ts, expires_s, deleted_ts; /* 0 if absent */
    } rows[ROWS];
};

struct fixture {
    struct store_tables w;
    struct base_buf pkey, group;
    size_t mutation_count;
    int64_t last_ts;
    struct rng rng;
    struct model model;
};

static void open_fixture(struct fixture *f, uint64_t seed)
{
    *f = (struct fixture){.last_ts = 1000000};
    f->rng = rng_seeded(seed);
    store_tables_init(&f->w, seed);
    f->w.s.options.block_size = 512;
    f->w.s.options.columnar = MODEL_COLUMNAR_NEVER; /* the tests count blocks to measure work */
    store_tables_open(&f->w);
    base_buf_init(&f->pkey, 100);
    base_buf_init(&f->group, 1 << 24);
    ck_assert_int_eq(model_pkey_put(base_slice_str("queue"), &f->pkey), BASE_OK);
}

static void close_fixture(struct fixture *f)
{
    store_tables_close(&f->w, UINT64_MAX);
    store_tables_fini(&f->w);
    base_buf_fini(&f->pkey);
    base_buf_fini(&f->group);
}

static int64_t get_now_s(struct fixture *f)
{
    return base_clock_wall_s(&f->w.s.clock.base);
}

static struct base_slice make_key(uint8_t key[KEY_LEN], int row, uint8_t position)
{
    key[0] = MODEL_KEY_NEXT;
    base_put_be32(key + 1, (uint32_t)row);
    key[5] = position;
    return base_slice(key, row == NONE ? 0 : KEY_LEN);
}

/* Writes. They are collected in f->group. */

static void add_row(struct fixture *f, int row, int64_t ts, int32_t ttl, bool is_deletion)
{
    uint8_t key[KEY_LEN];
    struct base_buf bytes;
    struct model_row_builder b;
    base_buf_init(&bytes, 100);
    ck_assert_int_eq(model_row_begin(&b, &bytes, ts), BASE_OK);
    ck_assert_int_eq(is_deletion
                         ? model_row_put_deletion(&b, (struct model_deletion){ts, get_now_s(f)})
                         : model_row_put_liveness(&b, ttl, get_now_s(f) + ttl),
                     BASE_OK);
    model_row_end(&b);
    ck_assert_int_eq(model_mutation_put_row(&f->group, STORE_T1, base_buf_view(&f->pkey),
                                            make_key(key, row, MODEL_KEY_AT),
                                            base_buf_view(&bytes)),
                     BASE_OK);
    base_buf_fini(&bytes);
    f->mutation_count++;
}

static void insert_rows(struct fixture *f, int first, int end)
{
    for (int row = first; row < end; row++)
        add_row(f, row, ++f->last_ts, 0, false);
}

static void delete_rows(struct fixture *f, int first, int end)
{
    for (int row = first; row < end; row++)
        add_row(f, row, ++f->last_ts, 0, true);
}

static void delete_range(struct fixture *f, int first, int end, int64_t ts)
{
    uint8_t lo[KEY_LEN], hi[KEY_LEN];
    const struct model_range_deletion range = {make_key(lo, first, MODEL_KEY_BEFORE),
                                               make_key(hi, end, MODEL_KEY_BEFORE),
                                               {ts, get_now_s(f)}};
    ck_assert_int_eq(model_mutation_put(&f->group, STORE_T1, base_buf_view(&f->pkey),
                                        MODEL_DELETION_NONE, (struct base_slice){0}, &range, 1,
                                        NULL, 0),
                     BASE_OK);
    f->mutation_count++;
}

static void clear_group(struct fixture *f)
{
    base_buf_reset(&f->group);
    f->mutation_count = 0;
}

static void commit(struct fixture *f)
{
    if (f->mutation_count)
        ck_ok(lsm_write(f->w.s.store, base_buf_view(&f->group), f->mutation_count, LSM_DURABLE_LOG,
                        UINT64_C(1) << 40, &f->w.s.err),
              f->w.s.err);
    clear_group(f);
}

static void flush(struct fixture *f)
{
    commit(f);
    ck_ok(lsm_flush(f->w.s.store, f->w.table, NULL, &f->w.s.err), f->w.s.err);
}

/* Commits the group as a bulk load, which bypasses the memtable. */
static void load(struct fixture *f)
{
    const struct lsm_options *o = &f->w.s.options;
    struct lsm_spill *spill =
        lsm_spill_new(&(struct lsm_spill_options){o->fs, o->random, o->dir, 1 << 20, 0});
    struct base_reader in = base_reader(base_buf_view(&f->group));
    struct base_err err;
    struct lsm_load *bulk;
    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m);)
        ck_ok(lsm_spill_stage(spill, &m, false, &err), err);
    ck_ok(lsm_spill_flush(spill, 0, &err), err);
    ck_ok(lsm_load_open(f->w.s.store, spill, &bulk, &err), err);
    ck_ok(lsm_load_write(bulk, NULL, &err), err);
    ck_ok(lsm_load_commit(bulk, &err), err);
    lsm_load_close(bulk);
    lsm_spill_release(spill);
    clear_group(f);
}

/* Moves the group to a new overlay. */
static struct lsm_overlay *make_overlay(struct fixture *f)
{
    struct lsm_overlay *overlay = lsm_overlay_new();
    struct base_reader in = base_reader(base_buf_view(&f->group));
    for (struct model_mutation m; base_reader_left(&in);) {
        const uint8_t *start = in.next;
        ck_assert(model_mutation_decode(&in, &m));
        ck_ok(lsm_overlay_apply(overlay, base_slice(start, (size_t)(in.next - start)), &f->w.s.err),
              f->w.s.err);
    }
    clear_group(f);
    return overlay;
}

/* Reads. */

struct reader {
    int first, last; /* the slice, or NONE for no bound */
    struct model_read cmd;
    struct model_range slice;
    uint8_t lo[KEY_LEN], hi[KEY_LEN];
    struct model_source *source;
    bool is_open;
    struct model snapshot;
    int at; /* the next row that the model examines */
};

static void prepare_reader(struct fixture *f, struct reader *r, int first, int last, bool reversed)
{
    r->first = first;
    r->last = last;
    r->slice = (struct model_range){make_key(r->lo, first, MODEL_KEY_AT),
                                    make_key(r->hi, last, MODEL_KEY_AT)};
    r->cmd = MODEL_READ_INIT;
    r->cmd.table_id = STORE_T1;
    r->cmd.pkey = base_buf_view(&f->pkey);
    r->cmd.slices = (struct model_slices){&r->slice, 1};
    r->cmd.reversed = reversed;
    r->cmd.now_s = get_now_s(f);
}

static void open_reader(struct fixture *f, struct reader *r, struct lsm_overlay *overlay)
{
    struct base_err err;
    struct model_source *own = NULL;
    struct model_partition partition;
    if (overlay)
        ck_ok(lsm_overlay_read(overlay, &r->cmd, &own, &err), err);
    ck_ok(lsm_read(f->w.table, &r->cmd, false, &own, own != NULL, r->source, &r->source, &err),
          err);
    ck_ok(r->source->ops->partition(r->source, &partition, &err), err);
    r->is_open = true;
}

static int next_row(struct fixture *f, struct reader *r)
{
    struct model_item item;
    if (r->source->ops->next(r->source, &item, &f->w.s.err) != BASE_OK)
        ck_abort_msg("%s", f->w.s.err.text);
    return item.kind == MODEL_ITEM_END ? NONE : (int)base_get_be32(item.ckey.data + 1);
}

static void close_reader(struct reader *r)
{
    if (r->source)
        r->source->ops->close(r->source);
    r->source = NULL;
    r->is_open = false;
}

static uint64_t count_block_accesses(struct fixture *f)
{
    struct lsm_stats stats;
    lsm_get_stats(f->w.s.store, &stats);
    return stats.cache_hits + stats.cache_misses;
}

/* Checks the first row of a slice, and returns the number of blocks that were needed to find it. */
static uint64_t check_first_row(struct fixture *f, int first, int last, bool reversed, int expected)
{
    struct reader r = {0};
    const uint64_t before = count_block_accesses(f);
    prepare_reader(f, &r, first, last, reversed);
    open_reader(f, &r, NULL);
    ck_assert_int_eq(next_row(f, &r), expected);
    close_reader(&r);
    return count_block_accesses(f) - before;
}

/* The work that reads do. An SSTable here has at most two levels of index below its root. */

enum { SEEK_BLOCKS = 3 };

static void disable_compaction(struct fixture *f)
{
    struct lsm_table_desc desc = store_table(STORE_T1);
    desc.compaction.enabled = false;
    ck_ok(lsm_table_alter(f->w.table, &desc, &f->w.s.err), f->w.s.err);
}

TEST_GROUP(.timeout_s = 240);

TEST(test_reads_touch_one_of_many_sstables)
{
    struct fixture f;
    open_fixture(&f, 1);
    disable_compaction(&f);
    for (int file = 0; file < 20; file++) {
        insert_rows(&f, 100 * file, 100 * file + 100);
        flush(&f);
    }
    ck_assert_uint_eq(store_sstables(&f.w), 20);
    ck_assert_uint_le(check_first_row(&f, 1050, 1050, false, 1050), SEEK_BLOCKS);
    ck_assert_uint_le(check_first_row(&f, NONE, NONE, false, 0), SEEK_BLOCKS);
    ck_assert_uint_le(check_first_row(&f, NONE, NONE, true, 1999), SEEK_BLOCKS);
    ck_assert_uint_le(check_first_row(&f, NONE, 750, true, 750), SEEK_BLOCKS);
    ck_assert_uint_eq(check_first_row(&f, 2001, NONE, false, NONE), 0);
    close_fixture(&f);
}

/* A partition tombstone has no clustering key, but applies to every slice. */
TEST(test_partition_tombstone_is_not_skipped)
{
    struct fixture f;
    open_fixture(&f, 1);
    insert_rows(&f, 0, 10);
    flush(&f);
    ck_assert_int_eq(model_mutation_put(&f.group, STORE_T1, base_buf_view(&f.pkey),
                                        (struct model_deletion){++f.last_ts, get_now_s(&f)},
                                        (struct base_slice){0}, NULL, 0, NULL, 0),
                     BASE_OK);
    f.mutation_count++;
    insert_rows(&f, 100, 110);
    flush(&f);
    check_first_row(&f, 5, 5, false, NONE);
    check_first_row(&f, NONE, NONE, false, 100);
    close_fixture(&f);
}

/* A file is skipped under a newer range tombstone (0 and 1), but not if one of its rows is newer
 * than that (2 and 3). Each is read in either direction. */
TEST_LOOP(test_first_read_skips_covered_files, 0, 4)
{
    const bool reversed = _i % 2, has_newer_row = _i / 2;
    struct fixture f;
    open_fixture(&f, 1);
    disable_compaction(&f);
    insert_rows(&f, 0, 3002);
    const int64_t deleted_ts = ++f.last_ts;
    if (has_newer_row)
        insert_rows(&f, 1500, 1501);
    flush(&f);
    delete_range(&f, 1, 3001, deleted_ts);
    flush(&f);

    const uint64_t block_count =
        check_first_row(&f, reversed ? NONE : 1, reversed ? 3000 : NONE, reversed,
                        has_newer_row ? 1500
                        : reversed    ? 0
                                      : 3001);
    if (!has_newer_row)
        ck_assert_uint_le(block_count, 3 * SEEK_BLOCKS);
    close_fixture(&f);
}

/* Returns the result of a brief read of the first row from `first` on. */
static int read_briefly(struct fixture *f, int first)
{
    struct reader r = {0};
    struct model_partition partition;
    struct model_item item;
    prepare_reader(f, &r, first, NONE, false);
    r.cmd.steps_max = 20;

    int rc = lsm_read(f->w.table, &r.cmd, false, NULL, 0, NULL, &r.source, &f->w.s.err);
    if (rc == BASE_OK)
        rc = r.source->ops->partition(r.source, &partition, &f->w.s.err);
    if (rc == BASE_OK)
        rc = r.source->ops->next(r.source, &item, &f->w.s.err);
    close_reader(&r);
    return rc;
}

TEST(test_brief_read_gives_up_at_the_disk_and_among_dead_rows)
{
    struct fixture f;
    open_fixture(&f, 1);
    insert_rows(&f, 0, 3000);
    flush(&f);
    ck_assert_int_eq(read_briefly(&f, 2000), BASE_E_BUSY);
    check_first_row(&f, 2000, NONE, false, 2000);
    ck_assert_int_eq(read_briefly(&f, 2000), BASE_OK);

    insert_rows(&f, 4000, 4100);
    delete_range(&f, 3999, 4090, ++f.last_ts);
    commit(&f);
    ck_assert_int_eq(read_briefly(&f, 4085), BASE_OK);
    ck_assert_int_eq(read_briefly(&f, 4000), BASE_E_BUSY);
    close_fixture(&f);
}

/* Rows die by row tombstones, a range tombstone or expiry, and are read in either direction. */
TEST_LOOP(test_dead_rows_are_visited_twice, 0, 6)
{
    const bool reversed = _i % 2;
    const int first = reversed ? 1 : 0, survivor = reversed ? 0 : 3000;
    struct fixture f;
    open_fixture(&f, 1);
    add_row(&f, survivor, 2 * f.last_ts, 0, false); /* no deletion covers the whole file */
    for (int row = first; row < first + 3000; row++)
        add_row(&f, row, ++f.last_ts, _i / 2 == 2 ? 10 : 0, false);
    flush(&f);
    if (_i / 2 == 0)
        delete_rows(&f, first, first + 3000);
    else if (_i / 2 == 1)
        delete_range(&f, first, first + 3000, ++f.last_ts);
    flush(&f);
    sim_clock_advance(&f.w.s.clock, UINT64_C(20000000000));
    ck_assert_uint_gt(check_first_row(&f, NONE, NONE, reversed, survivor), 50);
    check_first_row(&f, NONE, NONE, reversed, survivor);
    ck_assert_uint_le(check_first_row(&f, NONE, NONE, reversed, survivor), 2 * SEEK_BLOCKS);
    insert_rows(&f, 1500, 1501); /* splits the range */
    commit(&f);
    ck_assert_uint_le(check_first_row(&f, NONE, NONE, reversed, 1500), 4 * SEEK_BLOCKS);
    close_fixture(&f);
}

/* Reads `live_only` pages up to the first live row, and returns their number. */
static int count_pages(struct fixture *f, bool reversed, int expected)
{
    struct reader r = {0};
    struct model_item item;
    uint8_t position[KEY_LEN];
    int pages = 0;
    prepare_reader(f, &r, NONE, NONE, reversed);
    r.cmd.live_only = true;
    for (;; pages++) {
        open_reader(f, &r, NULL);
        ck_ok(r.source->ops->next(r.source, &item, &f->w.s.err), f->w.s.err);
        ck_assert_int_ne(item.kind, MODEL_ITEM_END);
        if (item.row.len)
            break;
        memcpy(position, item.ckey.data, KEY_LEN);
        if (item.kind == MODEL_ITEM_ROW)
            position[KEY_LEN - 1] = reversed ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER;
        close_reader(&r);
        *(reversed ? &r.slice.hi : &r.slice.lo) = base_slice(position, KEY_LEN);
    }
    ck_assert_int_eq((int)base_get_be32(item.ckey.data + 1), expected);
    close_reader(&r);
    return pages + 1;
}

/* The dead items are row tombstones or range tombstones, and are read in either direction. */
TEST_LOOP(test_live_only_reads_stop_in_a_long_dead_run, 0, 4)
{
    const bool reversed = _i % 2;
    const int survivor = reversed ? 0 : 40000;
    struct fixture f;
    open_fixture(&f, 1);
    insert_rows(&f, survivor, survivor + 1);
    for (int row = 1; row < 35000; row += 2) {
        if (_i / 2 == 0)
            delete_rows(&f, row, row + 2);
        else
            delete_range(&f, row, row + 1, ++f.last_ts);
        if (f.mutation_count >= 200)
            commit(&f);
    }
    flush(&f);
    ck_assert_int_eq(count_pages(&f, reversed, survivor), 4);
    ck_assert_int_le(count_pages(&f, reversed, survivor), 2); /* the first page was not watched */
    ck_assert_int_eq(count_pages(&f, reversed, survivor), 1);
    ck_assert_uint_le(check_first_row(&f, NONE, NONE, reversed, survivor), 2 * SEEK_BLOCKS);
    close_fixture(&f);
}

TEST(test_rows_deleted_after_their_scan_are_never_visited)
{
    struct fixture f;
    struct reader r = {0};
    open_fixture(&f, 1);
    insert_rows(&f, 0, 4000);
    flush(&f);
    prepare_reader(&f, &r, NONE, 2999, false);
    r.cmd.precedes_deletion = true;
    open_reader(&f, &r, NULL);
    for (int row; (row = next_row(&f, &r)) != NONE;)
        delete_rows(&f, row, row + 1);
    close_reader(&r);
    flush(&f);
    ck_assert_uint_le(check_first_row(&f, NONE, NONE, false, 3000), 2 * SEEK_BLOCKS);
    close_fixture(&f);
}

static int read_first_row(struct fixture *f, int first, int last)
{
    struct reader r = {0};
    prepare_reader(f, &r, first, last, false);
    open_reader(f, &r, NULL);
    const int row = next_row(f, &r);
    close_reader(&r);
    return row;
}

/* A write that is older than a tombstone arrives after `_i` steps of the compaction that purges it.
 * The row may then come to life, as in Cassandra, but a slice and a point read must agree. */
TEST_LOOP(test_purge_during_a_late_write_ends_the_dead_range, 0, 8)
{
    struct fixture f;
    struct lsm_table_desc desc = store_table(STORE_T1);
    open_fixture(&f, 1);
    disable_compaction(&f);
    insert_rows(&f, 3000, 3001);
    for (int file = 0; file < 4; file++) {
        delete_rows(&f, 100 * file, 100 * file + 100);
        flush(&f);
    }
    sim_clock_advance(&f.w.s.clock, UINT64_C(20000000000));
    desc.gc_grace_s = 0;
    ck_ok(lsm_table_alter(f.w.table, &desc, &f.w.s.err), f.w.s.err);
    sim_executor_run(&f.w.s.executor, (size_t)_i);
    add_row(&f, 5, 1, 0, false);
    commit(&f);
    for (int i = 0; i < 3; i++)
        read_first_row(&f, NONE, NONE);
    ck_ok(lsm_quiesce(f.w.s.store, &f.w.s.err), f.w.s.err);
    check_first_row(&f, NONE, NONE, false, read_first_row(&f, 5, 5) == 5 ? 5 : 3000);
    close_fixture(&f);
}

/* Each job is inserted in a transaction that also reads the head of the queue. */
TEST(test_queue_has_constant_cost)
{
    struct fixture f;
    struct reader r = {0};
    uint64_t accesses = 0;
    open_fixture(&f, 1);
    for (int job = 0; job < 3000; job++) {
        insert_rows(&f, job, job + 1);
        struct lsm_overlay *overlay = make_overlay(&f);
        const uint64_t before = count_block_accesses(&f);
        prepare_reader(&f, &r, NONE, NONE, false);
        open_reader(&f, &r, overlay);
        ck_assert_int_eq(next_row(&f, &r), job);
        lsm_read_release_pins(r.source);
        accesses += count_block_accesses(&f) - before;
        lsm_overlay_release(overlay);
        insert_rows(&f, job, job + 1);
        delete_rows(&f, job, job + 1);
        job % 500 ? commit(&f) : flush(&f);
    }
    ck_assert_uint_lt(accesses, 3000);
    close_reader(&r);
    close_fixture(&f);
}

TEST(test_tombstone_counts_do_not_depend_on_the_cache)
{
    struct fixture f;
    struct reader r = {0};
    open_fixture(&f, 1);
    delete_rows(&f, 0, 200);
    commit(&f);
    for (int i = 0; i < 4; i++) {
        struct model_tombstone_counter counter = {.max = UINT64_MAX};
        check_first_row(&f, NONE, NONE, false, NONE);
        prepare_reader(&f, &r, NONE, NONE, false);
        r.cmd.tombstones = &counter;
        open_reader(&f, &r, NULL);
        ck_assert_int_eq(next_row(&f, &r), NONE);
        ck_assert_uint_eq(counter.count, 200);
        close_reader(&r);
    }
    close_fixture(&f);
}

/* Eviction keeps the cache within its limit, and disables the watch of an evicted partition. */
TEST(test_cache_is_bounded)
{
    enum { SIZE_MAX_BYTES = 64 << 10 };
    struct lsmi_dead_cache *cache = lsmi_dead_cache_new(SIZE_MAX_BYTES);
    struct lsmi_dead_watch watch;
    struct lsmi_range_set ranges;
    uint8_t pkey[10] = {0};
    struct lsmi_dead_query query = {.pkey = {pkey, sizeof pkey}, .admits = true};
    lsmi_dead_watch_init(&watch);
    lsmi_range_set_init(&ranges);
    ck_assert(lsmi_dead_watch_open(&watch, cache, &query, &ranges));
    for (uint32_t i = 1; i <= 10000; i++) {
        base_put_le32(pkey, i);
        lsmi_dead_cache_admit(cache, query.table_id, query.pkey);
    }
    ck_assert_uint_le(lsmi_dead_cache_get_size(cache), SIZE_MAX_BYTES);
    lsmi_dead_watch_report_dead(
        &watch, (struct model_range){model_position_first, model_position_last}, INT64_MIN, 0);
    lsmi_dead_watch_close(&watch);
    base_put_le32(pkey, 0);
    ck_assert(lsmi_dead_watch_open(&watch, cache, &query, &ranges));
    ck_assert_uint_eq(ranges.count, 0);
    lsmi_dead_watch_close(&watch);
    lsmi_dead_watch_fini(&watch);
    lsmi_range_set_fini(&ranges);
    lsmi_dead_cache_free(cache);
}

/* The model. */

static int draw(struct fixture *f, int below)
{
    return (int)rng_below(&f->rng, (uint64_t)below);
}

/* Returns a new timestamp, which is sometimes older than the recent ones. */
static int64_t draw_ts(struct fixture *f)
{
    f->last_ts += 1000;
    return f->last_ts - (draw(f, 5) ? 0 : draw(f, 200000));
}

static void sim_model_delete(struct model *model, int row, int64_t ts)
{
    if (ts > model->rows[row].deleted_ts)
        model->rows[row].deleted_ts = ts;
}

/* Adds a random write to the group and applies it to `model`. */
static void draw_write(struct fixture *f, struct model *model)
{
    const int kind = draw(f, 10), first = draw(f, ROWS);
    const int length = 1 + (kind < 4 ? 0 : draw(f, ROWS / 2));
    const int end = first + length < ROWS ? first + length : ROWS;
    const int32_t ttl = draw(f, 3) ? 0 : 1 + draw(f, 20);
    const int64_t ts = draw_ts(f);
    if (kind == 9)
        delete_range(f, first, end, ts);
    for (int row = first; row < end; row++) {
        if (kind >= 6) {
            sim_model_delete(model, row, ts);
            if (kind != 9)
                add_row(f, row, ts, 0, true);
        } else if (ts != model->rows[row].written_ts) { /* the model does not break ties */
            add_row(f, row, ts, ttl, false);
            if (ts < model->rows[row].written_ts)
                continue;
            model->rows[row].written_ts = ts;
            model->rows[row].expires_s = ttl ? get_now_s(f) + ttl : 0;
        }
    }
}

static void draw_reader(struct fixture *f, struct reader *r)
{
    const int first = draw(f, 2) ? NONE : draw(f, ROWS);
    const int last = draw(f, 2) ? NONE : (first == NONE ? 0 : first) + draw(f, ROWS);
    prepare_reader(f, r, first, last, draw(f, 3) == 0);
    r->cmd.now_s += draw(f, 8) ? 0 : draw(f, 20);
    r->snapshot = f->model;
    r->at = r->cmd.reversed ? ROWS - 1 : 0;
}

/* Reads the next row and compares it with the reader's snapshot of the model. */
static int check_next_row(struct fixture *f, struct reader *r)
{
    int expected = NONE;
    for (; expected == NONE && r->at >= 0 && r->at < ROWS; r->at += r->cmd.reversed ? -1 : 1) {
        const int64_t expires_s = r->snapshot.rows[r->at].expires_s;
        if (r->at >= r->first && (r->last == NONE || r->at <= r->last) &&
            r->snapshot.rows[r->at].written_ts > r->snapshot.rows[r->at].deleted_ts &&
            (!expires_s || expires_s > r->cmd.now_s))
            expected = r->at;
    }
    const int row = next_row(f, r);
    if (row != expected)
        ck_abort_msg("read row %d instead of %d", row, expected);
    return row;
}

/* Advances a reader that stays open across other operations, or opens it. */
static void step_reader(struct fixture *f, struct reader *r)
{
    if (!r->is_open) {
        draw_reader(f, r);
        open_reader(f, r, NULL);
    }
    for (int rows = draw(f, 3) ? draw(f, 4) : ROWS; rows > 0 && r->is_open; rows--)
        r->is_open = check_next_row(f, r) != NONE && draw(f, 50);
    if (!r->is_open)
        lsm_read_release_pins(r->source);
}

/* Deletes most rows of a scan, as DELETE does, while another write may come in between. */
static void scan_and_delete(struct fixture *f)
{
    struct reader r = {0};
    int rows[ROWS], count = 0;
    draw_reader(f, &r);
    r.cmd.precedes_deletion = true;
    open_reader(f, &r, NULL);
    for (int phase = 0; phase < 2; phase++) {
        if (draw(f, 3) == 0)
            draw_write(f, &f->model);
        commit(f);
        for (int row; phase == 0 && (row = check_next_row(f, &r)) != NONE;)
            rows[count++] = row;
    }
    close_reader(&r);
    const int64_t ts = draw_ts(f);
    for (int i = 0; i < count; i++) {
        if (draw(f, 300) == 0)
            continue;
        add_row(f, rows[i], ts, 0, true);
        sim_model_delete(&f->model, rows[i], ts);
    }
    commit(f);
}

/* Reads over uncommitted writes, which are then rolled back. */
static void read_in_transaction(struct fixture *f)
{
    struct reader r = {0};
    draw_reader(f, &r);
    r.cmd.precedes_deletion = draw(f, 2);
    for (int writes = 1 + draw(f, 2); writes > 0; writes--)
        draw_write(f, &r.snapshot);
    struct lsm_overlay *overlay = make_overlay(f);
    open_reader(f, &r, overlay);
    while (check_next_row(f, &r) != NONE)
        continue;
    close_reader(&r);
    lsm_overlay_release(overlay);
}

TEST_LOOP(test_model, 0, 4)
{
    static struct reader readers[READERS];
    struct fixture f;
    open_fixture(&f, test_seed(100) + (uint64_t)_i);
    for (size_t op = 0; op < scale_rounds(4000); op++) {
        const int what = draw(&f, 100);
        if (what < 60) {
            step_reader(&f, &readers[draw(&f, READERS)]);
        } else if (what < 80) {
            draw_write(&f, &f.model);
            what == 60 && f.mutation_count ? load(&f) : commit(&f);
        } else if (what < 86) {
            scan_and_delete(&f);
        } else if (what < 95) {
            read_in_transaction(&f);
        } else if (what < 98) {
            flush(&f);
        } else {
            sim_clock_advance(&f.w.s.clock, UINT64_C(1000000000) * (uint64_t)draw(&f, 8));
            sim_executor_run(&f.w.s.executor, 20);
        }
    }
    for (size_t i = 0; i < READERS; i++)
        close_reader(&readers[i]);
    close_fixture(&f);
}
