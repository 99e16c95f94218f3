/* Tests export and import of SSTable blocks for streaming. The receiver must get a readable SSTable
 * with all rows of the ranges, including those at the boundaries, and no others. It must reject
 * corrupt blocks.
 *
 * Random token ranges of random tables are transferred in pieces of random sizes. The result must
 * match the model and pass verification. */
#include <math.h>
#include <stdlib.h>

#include "base/compress.h"
#include "lsm/lsm.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/runs.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/lib/sim_fs.h"
#include "tests/unit/lsm/sstable/sst_lib.h"

enum { SPANS_MAX = 6 };

static int by_token(const void *a, const void *b)
{
    int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;
    return (x > y) - (x < y);
}

/* Generates token ranges whose bounds are at or next to partition tokens. Returns their number. */
static size_t random_spans(struct rng *rng, const struct model *m, struct lsm_token_range *spans)
{
    int64_t bounds[2 * SPANS_MAX];
    size_t wanted = 1 + rng_below(rng, SPANS_MAX), count = 0;
    if (m->count == 0 || rng_one_in(rng, 4)) {
        spans[0] = (struct lsm_token_range){INT64_MIN, INT64_MAX};
        return 1;
    }
    for (size_t i = 0; i < 2 * wanted; i++)
        bounds[i] = model_token_get(m->partitions[rng_below(rng, m->count)].pkey.data) -
                    (int64_t)rng_below(rng, 2);
    qsort(bounds, 2 * wanted, sizeof *bounds, by_token);
    for (size_t i = 0; i < wanted; i++)
        if (bounds[2 * i] < bounds[2 * i + 1])
            spans[count++] = (struct lsm_token_range){bounds[2 * i], bounds[2 * i + 1]};
    return count;
}

struct carried {
    uint64_t bytes, pieces;
};

/* Transfers the ranges from one file to another in pieces, as streaming does. Flips a bit of the
 * byte at stream offset `damage`, if there is one. */
static int carry(struct rng *rng, struct lsm_sstable *from, const struct lsm_token_range *spans,
                 size_t count, struct lsmi_sst_writer *to, uint64_t damage, struct carried *carried,
                 struct base_err *err)
{
    struct base_buf key, piece, again;
    struct lsmi_run_position place = {.key = &key};
    struct lsmi_run_importer in;
    int rc = BASE_OK;
    base_buf_init(&key, 1 << 20);
    base_buf_init(&piece, SIZE_MAX / 2);
    base_buf_init(&again, SIZE_MAX / 2);
    lsmi_run_importer_init(&in, spans, count);
    size_t size = (size_t)1 << rng_below(rng, 18);
    while (rc == BASE_OK && place.span < count) {
        struct base_buf key_before;
        base_buf_init(&key_before, 1 << 20);
        ck_assert_int_eq(base_buf_put_slice(&key_before, base_buf_view(&key)), BASE_OK);
        struct lsmi_run_position before = place;
        before.key = &key_before;
        base_buf_reset(&piece);
        base_buf_reset(&again);
        ck_assert_msg(!lsmi_runs_export(from, 7, spans, count, size, &place, &piece, err), "%s",
                      base_err_text(err));
        ck_assert_msg(!lsmi_runs_export(from, 7, spans, count, size, &before, &again, err), "%s",
                      base_err_text(err));
        ck_assert(base_slice_equal(base_buf_view(&piece), base_buf_view(&again)));
        base_buf_fini(&key_before);
        if (damage < carried->bytes + piece.len && damage >= carried->bytes)
            piece.data[damage - carried->bytes] ^= (uint8_t)(1 << rng_below(rng, 8));
        carried->bytes += piece.len;
        carried->pieces++;
        struct base_reader reader = base_reader(base_buf_view(&piece));
        while (rc == BASE_OK && base_reader_left(&reader)) {
            struct lsmi_run run;
            rc = lsmi_run_decode(&reader, &run, err);
            if (rc == BASE_OK)
                rc = lsmi_run_import(&in, &run, to, err);
        }
    }
    lsmi_run_importer_fini(&in);
    base_buf_fini(&key);
    base_buf_fini(&piece);
    base_buf_fini(&again);
    return rc;
}

/* Checks that the received SSTable passes verification and matches the model. */
static void check(struct sim_fs *fs, const struct model *m, const struct lsm_token_range *spans,
                  size_t count)
{
    struct base_err err;
    struct base_buf expected, got;
    struct lsm_sstable *sst;
    struct lsmi_sst_source src = {0};
    struct model_read cmd = MODEL_READ_INIT;
    base_buf_init(&expected, SIZE_MAX / 2);
    base_buf_init(&got, SIZE_MAX / 2);
    cmd.slices = slices_whole;
    for (size_t i = 0; i < count; i++) {
        cmd.token_after = spans[i].after;
        cmd.token_upto = spans[i].upto;
        sst_model_read(m, &cmd, &expected);
    }
    ck_ok(lsmi_sst_open(sim_fs_port(fs), "to.sst", NULL, &sst, &err), err);
    ck_ok(lsm_sstable_verify(sst, NULL, &err), err);
    cmd.token_after = INT64_MIN;
    cmd.token_upto = INT64_MAX;
    ck_ok(lsmi_sst_source_init(&src, sst, &cmd, &err), err);
    ck_ok(source_dump(&src.source, &got, &err), err);
    src.source.ops->close(&src.source);
    lsmi_sst_source_fini(&src);
    lsmi_sst_release(sst);
    ck_assert_msg(base_slice_equal(base_buf_view(&expected), base_buf_view(&got)),
                  "%zu bytes of text are expected, %zu came", expected.len, got.len);
    base_buf_fini(&expected);
    base_buf_fini(&got);
}

static void round_trip(uint64_t seed, const struct sst_model_shape *shape, bool damage)
{
    struct rng rng = rng_seeded(seed);
    struct sim_fs *fs = sim_fs_new(seed);
    struct model m;
    struct base_err err;
    struct lsm_sstable *from;
    struct lsmi_sst_writer *to;
    struct lsm_sstable_info info;
    struct lsm_token_range spans[SPANS_MAX];
    struct carried carried = {0};
    sst_model_make(&m, &rng, shape);
    struct lsmi_sst_params params = test_params(sim_fs_port(fs), "from.sst");
    params.compressor = rng_chance(&rng, 50) ? BASE_COMPRESS_LZ4 : BASE_COMPRESS_NONE;
    params.block_size = 256u << rng_below(&rng, 5);
    params.columnar = (enum model_columnar_use)(seed % 3);
    sst_model_write(&m, &params, &info);
    ck_ok(lsmi_sst_open(sim_fs_port(fs), "from.sst", NULL, &from, &err), err);
    size_t count = random_spans(&rng, &m, spans);
    params.path = "to.sst";
    params.id++;
    params.columnar = (enum model_columnar_use)(seed / 3 % 3);
    ck_ok(lsmi_sst_writer_open(&params, &to, &err), err);
    if (lsmi_runs_estimate_size(from, spans, count) == 0) { /* the ranges must then be empty */
        struct model_read none = MODEL_READ_INIT;
        struct base_buf text;
        base_buf_init(&text, SIZE_MAX / 2);
        none.slices = slices_whole;
        for (size_t i = 0; i < count; i++) {
            none.token_after = spans[i].after;
            none.token_upto = spans[i].upto;
            sst_model_read(&m, &none, &text);
        }
        ck_assert_uint_eq(text.len, 0);
        base_buf_fini(&text);
    }
    uint64_t at = damage ? rng_below(&rng, info.file_size) : UINT64_MAX;
    int rc = carry(&rng, from, spans, count, to, at, &carried, &err);
    if (damage && (rc != BASE_OK || at >= carried.bytes)) {
        ck_assert_msg(rc == BASE_OK || rc == BASE_E_CORRUPT || rc == BASE_E_VERSION, "%s",
                      err.text);
        lsmi_sst_writer_abort(to);
    } else {
        /* Undetected corruption can only be in the file number, which merely distinguishes runs. */
        ck_ok(rc, err);
        ck_ok(lsmi_sst_writer_finish(to, &info, &err), err);
        check(fs, &m, spans, count);
    }
    if (!damage && count == 1 && spans[0].after == INT64_MIN)
        ck_assert_uint_lt(carried.bytes, from->footer.index_offset * 11 / 10 + 64 * carried.pieces);
    lsmi_sst_release(from);
    sst_model_free(&m);
    sim_fs_free(fs);
}

static const struct sst_model_shape shapes[] = {
    {.partitions = 300, .items_max = 3, .value_max = 40, .components = 1, .deletion_percent = 10},
    {.partitions = 40,
     .items_max = 200,
     .value_max = 100,
     .marker_percent = 20,
     .deletion_percent = 10,
     .components = 2},
    {.partitions = 40,
     .items_max = 200,
     .value_max = 100,
     .marker_percent = 10,
     .static_percent = 50,
     .components = 2,
     .wide_first = true},
    {.partitions = 8,
     .items_max = 6,
     .value_max = 20,
     .large_percent = 30,
     .static_percent = 40,
     .components = 1},
    {.partitions = 1, .items_max = 500, .value_max = 30, .marker_percent = 30, .components = 1},
    {.partitions = 12,
     .items_max = 700,
     .marker_percent = 1,
     .static_percent = 30,
     .components = 2,
     .has_typed_values = true},
};

TEST_GROUP(.timeout_s = 120);

TEST_LOOP(transferred_tables_match_the_model, 0, BASE_COUNT(shapes))
{
    for (uint64_t seed = test_seed(1); test_has_seed(seed, 30); seed++)
        round_trip(seed, &shapes[_i], false);
}

TEST_LOOP(damage_is_found, 0, BASE_COUNT(shapes))
{
    for (uint64_t i = 0; i < scale_rounds(40); i++)
        round_trip(1000 + i, &shapes[_i], true);
}
