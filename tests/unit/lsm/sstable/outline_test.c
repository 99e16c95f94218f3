/* Tests outlines: a read that omits large values must return the same rows with the same times and
 * all requested values, must not read the blocks, and must not affect a read of all values. */
#include "base/compress.h"
#include "lsm/lsm.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/outline.h"
#include "lsm/sstable/runs.h"
#include "lsm/sstable/salvage.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/lib/sim_fs.h"
#include "tests/unit/lsm/sstable/sst_lib.h"

static const struct sst_model_shape shapes[] = {
    {.partitions = 60, .items_max = 1, .value_max = 20, .large_percent = 40},
    {.partitions = 6,
     .items_max = 40,
     .value_max = 20,
     .large_percent = 15,
     .marker_percent = 20,
     .static_percent = 70,
     .deletion_percent = 20,
     .wide_first = true,
     .components = 2},
};
static const uint32_t columns[] = {1, 2, 3, 4, 9}; /* the model has no column 9 */

struct fixture {
    struct rng rng;
    struct sim_fs *fs;
    struct lsmi_cache *cache;
    struct model model;
    struct lsm_sstable *sst;
    struct base_err err;
};

static void setup(struct fixture *f, uint64_t seed, const struct sst_model_shape *shape,
                  bool outlines)
{
    *f = (struct fixture){
        .rng = rng_seeded(seed), .fs = sim_fs_new(seed), .cache = lsmi_cache_new(16 << 20)};
    sst_model_make(&f->model, &f->rng, shape);
    struct lsmi_sst_params params = test_params(sim_fs_port(f->fs), "t.sst");
    params.compressor = seed % 2 ? BASE_COMPRESS_LZ4 : BASE_COMPRESS_NONE;
    params.outlines = outlines;
    sst_model_write(&f->model, &params, NULL);
    ck_ok(lsmi_sst_open(params.fs, "t.sst", f->cache, &f->sst, &f->err), f->err);
}

static void teardown(struct fixture *f)
{
    lsmi_sst_release(f->sst);
    lsmi_cache_free(f->cache);
    sst_model_free(&f->model);
    sim_fs_free(f->fs);
}

/* Returns a command for the whole table that needs only `column`. */
static struct model_read make_projection(const uint32_t *column)
{
    struct model_read cmd = MODEL_READ_INIT;
    cmd.slices = slices_whole;
    cmd.columns = column;
    cmd.column_count = 1;
    cmd.omits_values = true;
    return cmd;
}

/* Compares a row of a projected read with the whole row. Returns the number of omitted values. */
static size_t compare_rows(const struct model_read *cmd, struct base_slice whole,
                           struct base_slice got)
{
    struct model_row a, b;
    struct model_cell x, y;
    size_t omitted = 0;
    if (base_slice_equal(whole, got))
        return 0;
    ck_assert(model_row_check(got) && model_row_decode(whole, &a) && model_row_decode(got, &b));
    ck_assert(a.flags == b.flags && a.row_ts == b.row_ts && a.ttl == b.ttl &&
              a.expires_s == b.expires_s && model_deletion_equal(a.deletion, b.deletion) &&
              base_slice_equal(a.originals, b.originals));
    struct model_cells as = model_cells_begin(&a), bs = model_cells_begin(&b);
    while (model_cells_next(&as, &x) > 0) {
        ck_assert_int_eq(model_cells_next(&bs, &y), 1);
        if (x.value.len > 0 && y.value.len == 0) { /* as model_row_project() empties a cell */
            x.flags = (uint8_t)((x.flags | MODEL_CELL_EMPTY) & ~MODEL_CELL_PATH_ORIGINAL);
            x.path_original = (struct base_slice){0};
        }
        ck_assert(x.column == y.column && x.ts == y.ts && x.ttl == y.ttl &&
                  x.local_s == y.local_s && x.flags == y.flags &&
                  base_slice_equal(x.path, y.path) &&
                  base_slice_equal(x.path_original, y.path_original));
        if (base_slice_equal(x.value, y.value))
            continue;
        ck_assert(y.value.len == 0 && x.column != cmd->columns[0]);
        ck_assert(!cmd->filter_count || x.column != cmd->filters[0].column);
        omitted++;
    }
    ck_assert_int_eq(model_cells_next(&bs, &y), 0);
    return omitted;
}

/* Compares a projected read with a read of all values that bypasses the cache. Returns the number
 * of omitted values. */
static size_t compare_reads(struct lsm_sstable *sst, const struct model_read *cmd)
{
    struct model_read all = *cmd;
    struct lsmi_sst_source one = {0}, two = {0};
    struct model_source *whole = &one.source, *got = &two.source;
    struct model_partition p, q;
    struct model_item a, b;
    struct base_err err;
    size_t omitted = 0;
    all.omits_values = false;
    ck_ok(lsmi_sst_source_init_scan(&one, sst, &all, &err), err);
    ck_ok(lsmi_sst_source_init(&two, sst, cmd, &err), err);
    do {
        ck_ok(whole->ops->partition(whole, &p, &err), err);
        ck_ok(got->ops->partition(got, &q, &err), err);
        ck_assert(base_slice_equal(p.pkey, q.pkey) && model_deletion_equal(p.deletion, q.deletion));
        omitted += compare_rows(cmd, p.static_row, q.static_row);
        for (bool more = p.pkey.len > 0; more;) {
            ck_ok(whole->ops->next(whole, &a, &err), err);
            ck_ok(got->ops->next(got, &b, &err), err);
            more = a.kind != MODEL_ITEM_END;
            ck_assert(a.kind == b.kind && base_slice_equal(a.ckey, b.ckey));
            if (a.kind == MODEL_ITEM_ROW)
                omitted += compare_rows(cmd, a.row, b.row);
            else if (more)
                ck_assert(model_deletion_equal(a.before, b.before) &&
                          model_deletion_equal(a.after, b.after));
        }
    } while (p.pkey.len);
    whole->ops->close(whole);
    got->ops->close(got);
    lsmi_sst_source_fini(&one);
    lsmi_sst_source_fini(&two);
    return omitted;
}

/* Appends the result of `cmd` to `out` as text. */
static int dump(struct lsm_sstable *sst, const struct model_read *cmd, struct base_buf *out,
                struct base_err *err)
{
    struct lsmi_sst_source src = {0};
    base_buf_init(out, SIZE_MAX / 2);
    ck_assert_int_eq(lsmi_sst_source_init(&src, sst, cmd, err), BASE_OK);
    const int rc = source_dump(&src.source, out, err);
    src.source.ops->close(&src.source);
    lsmi_sst_source_fini(&src);
    return rc;
}

/* Checks that `got`, which it frees, is the whole model. */
static void check_whole(const struct fixture *f, struct base_buf *got)
{
    struct model_read all = MODEL_READ_INIT;
    struct base_buf expected;
    all.slices = slices_whole;
    base_buf_init(&expected, SIZE_MAX / 2);
    sst_model_read(&f->model, &all, &expected);
    ck_assert(base_slice_equal(base_buf_view(&expected), base_buf_view(got)));
    base_buf_fini(&expected);
    base_buf_fini(got);
}

TEST_GROUP(.timeout_s = 120);

TEST_LOOP(projected_reads_keep_rows_times_and_needed_values, 0, BASE_COUNT(shapes))
{
    for (uint64_t seed = test_seed(1); test_has_seed(seed, 4); seed++) {
        struct fixture f;
        struct base_buf text;
        size_t omitted = 0;
        setup(&f, seed, &shapes[_i], true);
        ck_ok(lsm_sstable_verify(f.sst, NULL, &f.err), f.err);
        for (size_t i = 0; i < 40; i++) {
            const struct sst_model_partition *p =
                &f.model.partitions[rng_below(&f.rng, f.model.count)];
            const struct model_filter filter = {.column = 1 + (uint32_t)rng_below(&f.rng, 3)};
            struct model_read cmd = make_projection(&columns[i % BASE_COUNT(columns)]);
            cmd.reversed = rng_chance(&f.rng, 50);
            cmd.filters = &filter;
            cmd.filter_count = rng_chance(&f.rng, 30);
            if (rng_chance(&f.rng, 60))
                cmd.pkey = p->pkey;
            if (shapes[_i].components && rng_chance(&f.rng, 60))
                cmd.slices = random_slices(&f.rng, &f.model.arena, p);
            omitted += compare_reads(f.sst, &cmd);
        }
        ck_assert_uint_gt(omitted, 0);
        /* No outline has entered the cache, and `columns` alone omits nothing. */
        struct model_read all = make_projection(columns);
        all.omits_values = false;
        ck_ok(dump(f.sst, &all, &text, &f.err), f.err);
        check_whole(&f, &text);
        teardown(&f);
    }
}

TEST(outlines_are_optional)
{
    struct fixture f;
    const struct model_read cmd = make_projection(&columns[4]);
    setup(&f, 1, &shapes[0], false);
    ck_assert_uint_eq(f.sst->info.features & LSM_SSTABLE_OUTLINES, 0);
    ck_ok(lsm_sstable_verify(f.sst, NULL, &f.err), f.err);
    ck_assert_uint_eq(compare_reads(f.sst, &cmd), 0);
    teardown(&f);
}

/* Corrupts every block that has an outline. Only a read that needs their values may notice. */
TEST_LOOP(projected_reads_do_not_read_large_values, 0, BASE_COUNT(shapes))
{
    struct fixture f;
    struct base_buf before, after;
    struct model_read cmd = make_projection(&columns[4]);
    struct lsmi_sst_cursor *c;
    bool moved = true;
    setup(&f, 2, &shapes[_i], true);
    ck_ok(dump(f.sst, &cmd, &before, &f.err), f.err);
    ck_assert_int_eq(lsmi_cursor_new(&c), BASE_OK);
    lsmi_cursor_attach(c, f.sst, true);
    ck_ok(lsmi_cursor_seek(c, BASE_SLICE_LIT(""), &f.err), f.err);
    while (moved) {
        if (lsmi_index_outline(c->path[0].block, c->path[0].at).len)
            ck_assert(sim_fs_flip(f.fs, "t.sst", c->data->offset + c->data->frame_len / 2, 0));
        ck_ok(lsmi_cursor_move(c, 1, &moved, &f.err), f.err);
    }
    lsmi_cursor_detach(c);
    lsmi_cursor_free(c);
    ck_ok(dump(f.sst, &cmd, &after, &f.err), f.err);
    ck_assert(base_slice_equal(base_buf_view(&before), base_buf_view(&after)));
    base_buf_fini(&after);
    cmd.omits_values = false;
    ck_assert_int_eq(dump(f.sst, &cmd, &after, &f.err), BASE_E_CORRUPT);
    ck_assert_int_eq(lsm_sstable_verify(f.sst, NULL, &f.err), BASE_E_CORRUPT);
    base_buf_fini(&before);
    base_buf_fini(&after);
    teardown(&f);
}

static int fail_on_loss(void *ctx, const struct model_key_range *keys, const struct base_err *cause,
                        struct base_err *err)
{
    (void)ctx, (void)keys, (void)err;
    ck_abort_msg("data was lost: %s", base_err_text(cause));
}

TEST(a_corrupt_outline_is_an_error_and_loses_no_data)
{
    struct fixture f;
    struct base_buf text;
    struct lsmi_walk walk;
    struct model_source *salvaged;
    const struct model_read cmd = make_projection(&columns[4]);
    struct sst_model_shape shape = shapes[0];
    shape.partitions = 600;
    setup(&f, 3, &shape, true);
    ck_assert_uint_eq(f.sst->footer.levels, 2);
    ck_assert(sim_fs_flip(f.fs, "t.sst", f.sst->footer.index_offset + 2000, 3));
    ck_assert_int_eq(dump(f.sst, &cmd, &text, &f.err), BASE_E_CORRUPT);
    ck_assert_int_eq(lsm_sstable_verify(f.sst, NULL, &f.err), BASE_E_CORRUPT);
    base_buf_reset(&text);
    ck_ok(lsmi_walk_init(&walk, f.sst, (struct lsmi_loss_sink){fail_on_loss, NULL}, &f.err), f.err);
    ck_ok(lsmi_salvage_source_open(&walk, &salvaged, &f.err), f.err);
    ck_ok(source_dump(salvaged, &text, &f.err), f.err);
    salvaged->ops->close(salvaged);
    lsmi_walk_fini(&walk);
    check_whole(&f, &text);
    teardown(&f);
}

/* Changes each byte of an outline, as if its checksum had not noticed. The check must fail unless
 * the changed outline still unpacks to the same block. */
TEST(verification_finds_an_outline_that_differs)
{
    struct fixture f;
    struct lsmi_sst_cursor *c;
    struct lsmi_block *original, *changed;
    struct base_slice outline;
    bool moved = true;
    setup(&f, 4, &shapes[0], true);
    ck_assert_int_eq(lsmi_cursor_new(&c), BASE_OK);
    lsmi_cursor_attach(c, f.sst, true);
    ck_ok(lsmi_cursor_seek(c, BASE_SLICE_LIT(""), &f.err), f.err);
    while (moved && (outline = lsmi_index_outline(c->path[0].block, c->path[0].at)).len == 0)
        ck_ok(lsmi_cursor_move(c, 1, &moved, &f.err), f.err);
    ck_assert(moved);
    ck_assert_int_eq(lsmi_outline_check(outline, c->data), BASE_OK);
    ck_assert_int_eq(lsmi_outline_unpack(outline, NULL, &original), BASE_OK);
    uint8_t *copy = calloc(1, outline.len + LSMI_READ_SLACK);
    for (size_t i = 0; i < outline.len; i++) {
        memcpy(copy, outline.data, outline.len);
        copy[i] ^= 2;
        if (lsmi_outline_check(base_slice(copy, outline.len), c->data) == BASE_E_CORRUPT)
            continue;
        ck_assert_uint_ge(i, LSMI_OUTLINE_HEADER_LEN);
        ck_assert_int_eq(lsmi_outline_unpack(base_slice(copy, outline.len), NULL, &changed),
                         BASE_OK);
        ck_assert(changed->flags == original->flags && changed->size == original->size);
        ck_assert_mem_eq(changed->bytes, original->bytes, original->size);
        lsmi_block_unpin(changed);
    }
    free(copy);
    lsmi_block_unpin(original);
    lsmi_cursor_detach(c);
    lsmi_cursor_free(c);
    teardown(&f);
}

/* Streaming sends only data blocks, so the receiver decides whether its file has outlines. */
TEST_LOOP(the_receiver_of_streamed_blocks_makes_their_outlines, 0, 2)
{
    struct fixture f;
    const struct lsm_token_range all = {INT64_MIN, INT64_MAX};
    const struct model_read cmd = make_projection(&columns[4]);
    struct base_buf key, piece;
    struct lsmi_run_position position = {.key = &key};
    struct lsmi_run_importer importer;
    struct lsmi_run run;
    struct lsmi_sst_writer *writer;
    struct lsm_sstable_info info;
    struct lsm_sstable *received;
    setup(&f, 5, &shapes[0], !_i);
    base_buf_init(&key, SIZE_MAX / 2);
    base_buf_init(&piece, SIZE_MAX / 2);
    ck_ok(lsmi_runs_export(f.sst, 1, &all, 1, SIZE_MAX / 4, &position, &piece, &f.err), f.err);
    struct lsmi_sst_params params = test_params(sim_fs_port(f.fs), "received.sst");
    params.outlines = _i;
    ck_ok(lsmi_sst_writer_open(&params, &writer, &f.err), f.err);
    lsmi_run_importer_init(&importer, &all, 1);
    for (struct base_reader in = base_reader(base_buf_view(&piece)); base_reader_left(&in);) {
        ck_ok(lsmi_run_decode(&in, &run, &f.err), f.err);
        ck_ok(lsmi_run_import(&importer, &run, writer, &f.err), f.err);
    }
    ck_ok(lsmi_sst_writer_finish(writer, &info, &f.err), f.err);
    ck_ok(lsmi_sst_open(params.fs, params.path, NULL, &received, &f.err), f.err);
    ck_ok(lsm_sstable_verify(received, NULL, &f.err), f.err);
    ck_assert_int_eq(compare_reads(received, &cmd) > 0, _i);
    ck_assert_int_eq((received->info.features & LSM_SSTABLE_OUTLINES) != 0, _i);
    lsmi_sst_release(received);
    lsmi_run_importer_fini(&importer);
    base_buf_fini(&key);
    base_buf_fini(&piece);
    teardown(&f);
}
