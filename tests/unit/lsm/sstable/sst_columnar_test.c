/* Tests which rows the writer stores in columnar blocks, and how large those are. Without these
 * tests, files could grow, point reads could decompress far more than a block, or a wrong summary
 * could make scans return deleted rows. sst_test.c tests that the rows read back. */
#include "base/compress.h"
#include "base/fs.h"
#include "lsm/core/visitors.h"
#include "lsm/inspect/inspect.h"
#include "lsm/lsm.h"
#include "lsm/sstable/block.h"
#include "lsm/sstable/format.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/sim_fs.h"
#include "tests/lib/typed_values.h"
#include "tests/unit/lsm/sstable/sst_lib.h"

enum { BLOCK_SIZE = 4096, TEXT_LEN_MAX = 4000, GROUP_LEN = 16, GROUP_ROWS = 8 };

/* One partition of rows with consecutive keys. */
struct series {
    uint32_t rows, numbers; /* the number of rows, and of their typed columns */
    uint32_t text_len;      /* of a further column of random bytes; 0 for none */
    uint32_t text_from;     /* the first row that has that column */
    bool has_groups;        /* the key begins with random bytes that GROUP_ROWS rows share */
};

static struct sim_fs *fs;

static void setup(void)
{
    fs = sim_fs_new(1);
}

static void teardown(void)
{
    sim_fs_free(fs);
}

static void make_row(const struct series *s, uint32_t i, struct rng *rng, struct base_buf *out)
{
    struct model_row_builder b;
    uint8_t value[TEXT_LEN_MAX];
    struct model_cell cell = {.ts = 1000000 + i};
    base_buf_reset(out);
    ck_assert(!model_row_begin(&b, out, cell.ts) && !model_row_put_liveness(&b, 0, 0));
    for (cell.column = 1; cell.column <= s->numbers; cell.column++) {
        cell.value = draw_typed_value(rng, cell.column, value);
        BASE_ASSERT(model_row_put_cell(&b, &cell) == BASE_OK);
    }
    rng_fill(rng, value, s->text_len);
    cell.value = base_slice(value, s->text_len);
    ck_assert(!s->text_len || i < s->text_from || model_row_put_cell(&b, &cell) == BASE_OK);
    model_row_end(&b);
}

static struct lsm_sstable_info write_series(const struct series *s, enum model_columnar_use use,
                                            int compressor, const char *path)
{
    static const uint8_t pkey[] = {0, 0, 0, 0, 0, 0, 0, 0, 'p', 0, 1};
    struct lsmi_sst_params params = test_params(sim_fs_port(fs), path);
    const struct model_partition head = {{pkey, sizeof pkey}, MODEL_DELETION_NONE, {0}};
    struct rng rng = rng_seeded(1);
    struct lsm_sstable_info info;
    struct lsmi_sst_writer *w;
    struct base_err err;
    struct base_buf row;
    uint8_t ckey[1 + GROUP_LEN + 4 + 1] = {MODEL_KEY_NEXT, [sizeof ckey - 1] = MODEL_KEY_AT};
    base_buf_init(&row, 1 << 20);
    params.columnar = use;
    params.compressor = compressor;
    ck_ok(lsmi_sst_writer_open(&params, &w, &err), err);
    ck_ok(lsmi_sst_writer_partition(w, &head, &err), err);
    for (uint32_t i = 0; i < s->rows; i++) {
        if (s->has_groups && i % GROUP_ROWS == 0) {
            rng_fill(&rng, ckey + 1, GROUP_LEN);
            base_put_be16(ckey + 1, (uint16_t)i);
        }
        base_put_be32(ckey + 1 + GROUP_LEN, i);
        make_row(s, i, &rng, &row);
        const struct model_item item = {
            .kind = MODEL_ITEM_ROW, .ckey = {ckey, sizeof ckey}, .row = base_buf_view(&row)};
        ck_ok(lsmi_sst_writer_item(w, &item, &err), err);
    }
    ck_ok(lsmi_sst_writer_finish(w, &info, &err), err);
    base_buf_fini(&row);
    return info;
}

/* Of the columnar blocks of a file. */
struct extremes {
    uint32_t rows_min, size_max;
    struct lsm_sstable_block last;
};

static int note_block(void *ctx, const struct lsm_sstable_block *block)
{
    struct extremes *e = ctx;
    if (block->is_columnar) {
        e->rows_min = block->rows < e->rows_min ? block->rows : e->rows_min;
        e->size_max = block->size > e->size_max ? block->size : e->size_max;
        e->last = *block;
    }
    return BASE_OK;
}

static int skip_partition(void *ctx, const struct model_partition *partition, bool continued)
{
    (void)ctx, (void)partition, (void)continued;
    return BASE_OK;
}

static int skip_item(void *ctx, const struct model_item *item)
{
    (void)ctx, (void)item;
    return BASE_OK;
}

static struct extremes find_extremes(const char *path)
{
    struct extremes e = {.rows_min = UINT32_MAX};
    const struct lsm_sstable_visitor visitor = {
        .block = note_block, .partition = skip_partition, .item = skip_item, .ctx = &e};
    struct base_err err;
    ck_ok(lsm_sstable_visit(sim_fs_port(fs), path, &visitor, &err), err);
    return e;
}

static const struct {
    struct series series;
    uint32_t rows_min;    /* of every columnar block; 0 if there must be none */
    uint32_t percent_max; /* of the size of the file with row blocks */
} choices[] = {
    {{.rows = MODEL_CUTTER_ROWS_MIN - 1, .numbers = 20}, 0, 101},
    {{.rows = MODEL_CUTTER_ROWS_MIN, .numbers = 20}, MODEL_CUTTER_ROWS_MIN, 100},
    {{.rows = 31, .numbers = 3}, 0, 101},
    {{.rows = 32, .numbers = 3}, 32, 100},
    {{.rows = 512, .numbers = 3}, 512, 50},
    {{.rows = 513, .numbers = 3}, 256, 50},
    {{.rows = 5121, .numbers = 3}, 256, 40},
    {{.rows = 2000, .numbers = 90}, MODEL_CUTTER_ROWS_MIN, 50},
    {{.rows = 2000, .numbers = 3, .text_len = 100}, MODEL_CUTTER_ROWS_MIN, 95},
    {{.rows = 2000, .numbers = 3, .text_len = 200, .text_from = 1000}, MODEL_CUTTER_ROWS_MIN, 95},
    {{.rows = 2000, .numbers = 3, .has_groups = true}, 32, 100},
    {{.rows = 2000, .text_len = 20}, MODEL_CUTTER_ROWS_MIN, 100},
    {{.rows = 2000, .text_len = 100}, 0, 101},
    {{.rows = 200, .numbers = 3, .text_len = 1000}, 0, 101},
    {{.rows = 200, .numbers = 3, .text_len = TEXT_LEN_MAX}, 0, 101},
};

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 120);

TEST_LOOP(columnar_blocks_save_space_and_are_near_the_block_size, 0, BASE_COUNT(choices))
{
    const struct series *s = &choices[_i].series;
    const struct lsm_sstable_info rows = write_series(s, MODEL_COLUMNAR_NEVER, BASE_COMPRESS_LZ4,
                                                      "rows.sst"),
                                  info = write_series(s, MODEL_COLUMNAR_IF_SMALLER,
                                                      BASE_COMPRESS_LZ4, "t.sst");
    const bool is_columnar = choices[_i].rows_min > 0;
    const struct extremes e = find_extremes("t.sst");
    ck_assert(rows.features == 0 && rows.columnar_block_count == 0 && !rows.is_columnar_validated);
    ck_assert(info.is_columnar_validated);
    ck_assert_uint_eq(info.features, is_columnar ? LSM_SSTABLE_COLUMNAR : 0);
    ck_assert_uint_eq(info.columnar_block_count, is_columnar ? info.block_count : 0);
    ck_assert_uint_ge(e.rows_min, choices[_i].rows_min);
    ck_assert_uint_le(e.size_max, BLOCK_SIZE * 3 / 2);
    ck_assert_uint_le(info.file_size * 100, rows.file_size * choices[_i].percent_max);
}

/* The checksum is valid, as it would be after a fault of the writer or in a peer's stream. */
TEST(a_false_summary_is_corruption)
{
    struct lsm_sstable *sst;
    struct lsmi_sst_writer *w;
    struct lsmi_block *b;
    struct lsmi_frame frame;
    struct base_file *file;
    struct base_err err;
    struct base_buf forged;
    const char *problem;
    const struct lsm_sstable_info info =
        write_series(&(struct series){.rows = 40, .numbers = 3}, MODEL_COLUMNAR_ALWAYS,
                     BASE_COMPRESS_NONE, "t.sst");
    const struct lsm_sstable_block block = find_extremes("t.sst").last;
    const uint64_t salt = lsmi_sst_salt(&info);
    base_buf_init(&forged, 1 << 20);
    ck_assert(!base_buf_put(&forged, sim_fs_bytes(fs, "t.sst").data, block.size));
    /* The summary follows the pkey, the length of the extras and three counts. */
    const uint8_t *name = memchr(forged.data + 4, 'p', forged.len - 4);
    forged.data[name - forged.data + 3 + 1 + 6] ^= MODEL_COLUMNAR_HAS_TOMBSTONES;
    ck_assert(!lsmi_frame_append_trailer(&forged, 0, BASE_COMPRESS_NONE, block.size, salt, 0));
    ck_ok(base_fs_open(sim_fs_port(fs), "t.sst", BASE_OPEN_WRITE, &file, &err), err);
    ck_ok(base_file_write(file, 0, forged.data, forged.len, &err), err);
    base_file_close(file);
    ck_ok(lsm_sstable_open_file(sim_fs_port(fs), "t.sst", &sst, &err), err);
    ck_fails(lsm_sstable_verify(sst, NULL, &err), BASE_E_CORRUPT, err);
    ck_assert_msg(strstr(err.text, "the block's statistics"), "%s", err.text);
    lsm_sstable_close(sst);

    const struct lsmi_sst_params params = test_params(sim_fs_port(fs), "copy.sst");
    ck_assert(!lsmi_frame_open(base_buf_view(&forged), salt, 0, &frame));
    ck_assert_int_eq(lsmi_frame_decode_block(&frame, 0, NULL, &b, &problem), BASE_OK);
    ck_ok(lsmi_sst_writer_open(&params, &w, &err), err);
    ck_fails(lsmi_sst_writer_copy_block(w, b, &frame, &err), BASE_E_CORRUPT, err);
    lsmi_sst_writer_abort(w);
    lsmi_block_unpin(b);
    base_buf_fini(&forged);
}
