/* Tests SSTable writing and reading against a model. Rows must not be altered, lost or duplicated
 * at block boundaries, under range deletions or in reverse order. A flipped bit on disk must never
 * be returned as data. */
#include <math.h>
#include <stdio.h>

#include "base/arena.h"
#include "base/checksum.h"
#include "base/compress.h"
#include "base/fs.h"
#include "lsm/lsm.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/top_partitions.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/columnar_census.h"
#include "tests/lib/scale.h"
#include "tests/lib/sim_fs.h"
#include "tests/unit/lsm/sstable/sst_lib.h"

static const char path[] = "t.sst";

static struct lsm_sstable *open_sst(struct sim_fs *fs, struct lsmi_cache *cache)
{
    struct base_err err;
    struct lsm_sstable *sst;
    ck_ok(lsmi_sst_open(sim_fs_port(fs), path, cache, &sst, &err), err);
    return sst;
}

static void check_read(struct lsm_sstable *sst, struct lsmi_sst_source *src, const struct model *m,
                       const struct model_read *cmd, const char *what)
{
    struct base_err err;
    struct base_buf expected, got;
    base_buf_init(&expected, SIZE_MAX / 2);
    base_buf_init(&got, SIZE_MAX / 2);
    sst_model_read(m, cmd, &expected);
    ck_ok(lsmi_sst_source_init(src, sst, cmd, &err), err);
    ck_ok(source_dump(&src->source, &got, &err), err);
    src->source.ops->close(&src->source);
    if (!base_slice_equal(base_buf_view(&expected), base_buf_view(&got))) {
        size_t at = 0;
        while (at < expected.len && at < got.len && expected.data[at] == got.data[at])
            at++;
        while (at && expected.data[at - 1] != '\n')
            at--;
        ck_abort_msg("%s%s: expected\n%.*s\ngot\n%.*s", what, cmd->reversed ? " reversed" : "",
                     (int)(expected.len - at < 400 ? expected.len - at : 400),
                     (char *)expected.data + at, (int)(got.len - at < 400 ? got.len - at : 400),
                     (char *)got.data + at);
    }
    base_buf_fini(&expected);
    base_buf_fini(&got);
}

static void random_reads(struct rng *rng, struct lsm_sstable *sst, const struct model *m,
                         size_t count)
{
    struct lsmi_sst_source src = {0};
    struct base_arena arena;
    base_arena_init(&arena);
    for (size_t i = 0; i < count; i++) {
        struct model_read cmd = MODEL_READ_INIT;
        const struct sst_model_partition *p =
            m->count ? &m->partitions[rng_below(rng, m->count)] : NULL;
        cmd.reversed = rng_chance(rng, 50);
        cmd.slices = rng_chance(rng, 25) ? slices_whole : random_slices(rng, &arena, p);
        if (p && rng_chance(rng, 70)) {
            cmd.pkey = p->pkey;
            ck_assert(lsmi_sst_may_contain(sst, p->pkey));
            check_read(sst, &src, m, &cmd, "one partition");
        } else {
            if (p && rng_chance(rng, 70))
                cmd.token_after =
                    model_token_get(m->partitions[rng_below(rng, m->count)].pkey.data) -
                    (int64_t)rng_below(rng, 2);
            if (p && rng_chance(rng, 70))
                cmd.token_upto =
                    model_token_get(m->partitions[rng_below(rng, m->count)].pkey.data) -
                    (int64_t)rng_below(rng, 2);
            if (p && rng_chance(rng, 30))
                cmd.start_pkey = p->pkey;
            check_read(sst, &src, m, &cmd, "token range");
        }
        base_arena_reset(&arena);
    }
    base_arena_fini(&arena);
    lsmi_sst_source_fini(&src);
}

static void round_trip(uint64_t seed, const struct sst_model_shape *shape, int compressor,
                       uint32_t block_size, size_t cache_size, size_t reads)
{
    struct rng rng = rng_seeded(seed);
    struct sim_fs *fs = sim_fs_new(seed);
    struct lsmi_cache *cache = cache_size ? lsmi_cache_new(cache_size) : NULL;
    struct model m;
    struct base_err err;
    struct lsm_sstable_info info, again;
    sst_model_make(&m, &rng, shape);
    struct lsmi_sst_params params = test_params(sim_fs_port(fs), path);
    params.compressor = compressor;
    params.block_size = block_size;
    params.columnar = (enum model_columnar_use)(seed % 3);
    params.bloom_fp_chance = seed % 5 == 0 ? 1 : 0.01;
    sst_model_write(&m, &params, &info);
    struct lsm_sstable *sst = open_sst(fs, cache);
    lsm_sstable_get_info(sst, &again);
    ck_assert_mem_eq(&info, &again, sizeof info);
    ck_assert_uint_eq(info.partition_count, m.count);
    ck_ok(lsm_sstable_verify(sst, NULL, &err), err);
    struct lsmi_sst_source src = {0};
    struct model_read all = MODEL_READ_INIT;
    all.slices = slices_whole;
    check_read(sst, &src, &m, &all, "everything");
    all.reversed = true;
    check_read(sst, &src, &m, &all, "everything");
    for (size_t i = 0; i < m.count && i < 20; i++) {
        all.pkey = m.partitions[i].pkey;
        check_read(sst, &src, &m, &all, "one partition");
    }
    lsmi_sst_source_fini(&src);
    random_reads(&rng, sst, &m, reads);
    lsmi_sst_release(sst);
    lsmi_cache_free(cache);
    sst_model_free(&m);
    sim_fs_free(fs);
}

TEST_GROUP(.timeout_s = 120);

TEST_LOOP(random_tables_read_back, 0, 6)
{
    uint64_t rounds = test_rounds(6), seed = test_seed(1) + (uint64_t)_i * 1000;
    static const struct sst_model_shape shapes[] = {
        {.partitions = 300,
         .items_max = 1,
         .value_max = 60,
         .components = 0,
         .static_percent = 10,
         .deletion_percent = 5},
        {.partitions = 60,
         .items_max = 40,
         .value_max = 60,
         .components = 2,
         .marker_percent = 30,
         .static_percent = 30,
         .deletion_percent = 20},
        {.partitions = 3,
         .items_max = 3000,
         .value_max = 60,
         .components = 2,
         .marker_percent = 10,
         .static_percent = 50,
         .wide_first = true},
        {.partitions = 5,
         .items_max = 500,
         .value_max = 20,
         .components = 1,
         .marker_percent = 90,
         .static_percent = 50,
         .wide_first = true},
        {.partitions = 10,
         .items_max = 60,
         .value_max = 100000,
         .components = 1,
         .marker_percent = 20,
         .static_percent = 20,
         .wide_first = true},
        {.partitions = 40,
         .items_max = 3,
         .value_max = 10,
         .components = 2,
         .deletion_percent = 90,
         .static_percent = 50},
    };
    for (uint64_t round = 0; round < rounds; round++) {
        static const uint32_t block_sizes[] = {64, 300, 4096, 16384};
        struct rng rng = rng_seeded(seed + round);
        int compressor = (int)rng_below(&rng, 5);
        uint32_t block_size = block_sizes[rng_below(&rng, 4)];
        size_t cache = rng_chance(&rng, 50) ? 0 : rng_chance(&rng, 50) ? 20000 : 8 << 20;
        round_trip(seed + round, &shapes[_i], compressor, block_size, cache, 60);
    }
}

TEST(columnar_blocks_read_back_in_every_encoding)
{
    struct sst_model_shape shape = {.partitions = 8,
                                    .items_max = 1500,
                                    .value_max = 6,
                                    .static_percent = 50,
                                    .deletion_percent = 30,
                                    .wide_first = true,
                                    .components = 2,
                                    .has_typed_values = true};
    /* The seeds select MODEL_COLUMNAR_IF_SMALLER and MODEL_COLUMNAR_ALWAYS in turn. */
    static const uint64_t seeds[] = {1, 2, 4, 5};
    for (unsigned i = 0; i < BASE_COUNT(seeds); i++) {
        shape.marker_percent = 2 * i;
        round_trip(seeds[i], &shape, BASE_COMPRESS_LZ4, 4096, i % 2 ? 0 : 1 << 20, 60);
    }
    ck_assert(columnar_census_has(CENSUS_ALL));
}

TEST(index_grows_levels)
{
    /* One row per block and long keys in the index blocks produce three index levels. */
    static const struct sst_model_shape shape = {.partitions = 12000,
                                                 .items_max = 1,
                                                 .value_max = 4,
                                                 .components = 0,
                                                 .static_percent = 100};
    round_trip(99, &shape, BASE_COMPRESS_NONE, 16, 1 << 20, 200);
    static const struct sst_model_shape wide = {.partitions = 1,
                                                .items_max = 6000,
                                                .value_max = 4,
                                                .components = 2,
                                                .wide_first = true,
                                                .static_percent = 100};
    round_trip(98, &wide, BASE_COMPRESS_NONE, 16, 1 << 20, 200);
}

/* With separators of many kilobytes, upper index blocks fill up while their level is being
 * written. */
TEST(index_of_long_keys)
{
    for (size_t items = 60; items <= 130; items += 10) {
        struct sst_model_shape shape = {.partitions = 2,
                                        .items_max = items,
                                        .value_max = 4,
                                        .components = 2,
                                        .common = 20000,
                                        .wide_first = true};
        round_trip(items, &shape, BASE_COMPRESS_NONE, 4096, 0, 2);
    }
}

TEST(empty_table)
{
    static const struct sst_model_shape shape = {.partitions = 0};
    round_trip(1, &shape, BASE_COMPRESS_LZ4, 4096, 0, 5);
}

/* Corruption. */

enum { COLUMNAR_SEED = 100 }; /* from this seed on, make_small() writes columnar blocks */

static void make_small(struct sim_fs *fs, struct model *m, uint64_t seed)
{
    static const struct sst_model_shape shape = {.partitions = 6,
                                                 .items_max = 12,
                                                 .value_max = 20,
                                                 .components = 2,
                                                 .marker_percent = 20,
                                                 .static_percent = 50,
                                                 .deletion_percent = 30,
                                                 .wide_first = true};
    struct rng rng = rng_seeded(seed);
    sst_model_make(m, &rng, &shape);
    struct lsmi_sst_params params = test_params(sim_fs_port(fs), path);
    params.block_size = 200;
    params.columnar = seed >= COLUMNAR_SEED ? MODEL_COLUMNAR_ALWAYS : MODEL_COLUMNAR_NEVER;
    sst_model_write(m, &params, NULL);
}

static struct base_file *open_raw(struct sim_fs *fs)
{
    struct base_err err;
    struct base_file *f;
    ck_ok(base_fs_open(sim_fs_port(fs), path, BASE_OPEN_READ | BASE_OPEN_WRITE, &f, &err), err);
    return f;
}

/* Checks a file that is corrupt at byte `at`. Opening or verification must fail and name the file.
 * A read must either report corruption or return the correct rows. */
static void check_damaged(struct sim_fs *fs, const struct model *m, uint64_t at,
                          struct base_slice expected)
{
    struct base_err err = {0};
    struct base_buf got;
    struct lsm_sstable *sst;
    base_buf_init(&got, SIZE_MAX / 2);
    int rc = lsm_sstable_open_file(sim_fs_port(fs), path, &sst, &err);
    if (rc) {
        ck_assert_msg(rc == BASE_E_CORRUPT && strstr(err.text, path) && strstr(err.text, "offset"),
                      "byte %llu: %d %s", (unsigned long long)at, rc, err.text);
        return;
    }
    rc = lsm_sstable_verify(sst, NULL, &err);
    ck_assert_msg(rc == BASE_E_CORRUPT && strstr(err.text, path) && strstr(err.text, "offset"),
                  "byte %llu: verify said %d %s", (unsigned long long)at, rc, err.text);
    struct model_read all = MODEL_READ_INIT;
    all.slices = slices_whole;
    for (size_t i = 0; i <= m->count;
         i++) { /* probe the filter for each partition; scan before and after */
        struct lsmi_sst_source stream = {.sst = NULL};
        struct model_source *src = &stream.source;
        if (i < m->count)
            (void)lsmi_sst_may_contain(sst, m->partitions[i].pkey);
        if (i > 0 && i < m->count)
            continue;
        base_buf_reset(&got);
        ck_ok(lsmi_sst_source_init_scan(&stream, sst, &all, &err), err);
        rc = source_dump(src, &got, &err);
        ck_assert_msg(rc == BASE_OK ? base_slice_equal(base_buf_view(&got), expected)
                                    : rc == BASE_E_CORRUPT,
                      "byte %llu: read: %d %s", (unsigned long long)at, rc, err.text);
        struct model_partition p;
        if (rc) /* the error is sticky */
            ck_fails(src->ops->partition(src, &p, &err), BASE_E_CORRUPT, err);
        src->ops->close(src);
        lsmi_sst_source_fini(&stream);
    }
    lsm_sstable_close(sst);
    base_buf_fini(&got);
}

TEST_LOOP(every_flipped_bit_is_found, 0, 2)
{
    struct sim_fs *fs = sim_fs_new(1);
    struct model m;
    struct base_err err;
    struct base_buf expected;
    uint64_t size;
    base_buf_init(&expected, SIZE_MAX / 2);
    make_small(fs, &m, _i ? COLUMNAR_SEED : 5);
    struct model_read all = MODEL_READ_INIT;
    all.slices = slices_whole;
    sst_model_read(&m, &all, &expected);
    struct base_file *f = open_raw(fs);
    ck_ok(base_file_size(f, &size, &err), err);
    for (uint64_t at = 0; at < size; at++) {
        uint8_t byte, flipped;
        size_t got;
        ck_ok(base_file_read(f, at, &byte, 1, &got, &err), err);
        flipped = (uint8_t)(byte ^ 1u << (at * 7 % 8));
        ck_ok(base_file_write(f, at, &flipped, 1, &err), err);
        check_damaged(fs, &m, at, base_buf_view(&expected));
        ck_ok(base_file_write(f, at, &byte, 1, &err), err);
    }
    base_file_close(f);
    struct lsm_sstable *sst = open_sst(fs, NULL);
    ck_ok(lsm_sstable_verify(sst, NULL, &err), err); /* the restored file must verify */
    lsm_sstable_close(sst);
    sst_model_free(&m);
    base_buf_fini(&expected);
    sim_fs_free(fs);
}

TEST(truncated_files_are_refused)
{
    struct sim_fs *fs = sim_fs_new(1);
    struct model m;
    struct base_err err;
    struct lsm_sstable *sst;
    uint64_t size;
    make_small(fs, &m, 6);
    struct base_file *f = open_raw(fs);
    ck_ok(base_file_size(f, &size, &err), err);
    while (size > 0) {
        size--;
        ck_ok(base_file_truncate(f, size, &err), err);
        ck_fails(lsm_sstable_open_file(sim_fs_port(fs), path, &sst, &err), BASE_E_CORRUPT, err);
        ck_assert_ptr_null(sst);
    }
    base_file_close(f);
    sst_model_free(&m);
    sim_fs_free(fs);
}

/* Rewrites the file's footer and metadata with `version` and `needs`, and valid checksums. */
static void rewrite_end(struct sim_fs *fs, uint32_t version, const char *needs)
{
    struct base_err err;
    struct lsm_sstable *sst = open_sst(fs, NULL);
    struct lsmi_footer footer = sst->footer;
    struct lsmi_metadata m = {.info = sst->info,
                              .pkey_min = sst->pkey_min,
                              .pkey_max = sst->pkey_max,
                              .needs = base_slice_str(needs)};
    struct base_buf bytes;
    uint8_t tail[LSMI_FOOTER_LEN];
    uint64_t at = footer.metadata_offset;
    base_buf_init(&bytes, 1 << 20);
    ck_assert_int_eq(lsmi_metadata_encode(&m, &bytes), BASE_OK);
    ck_assert_int_eq(lsmi_frame_append_trailer(&bytes, 0, BASE_COMPRESS_NONE, (uint32_t)bytes.len,
                                               footer.salt, at),
                     BASE_OK);
    footer.metadata_len = bytes.len;
    lsmi_footer_encode(&footer, at + bytes.len, tail);
    base_put_le32(tail + 80, version);
    memset(tail + 72, 0, 8);
    base_put_le64(tail + 72, base_checksum_seeded(tail, sizeof tail, at + bytes.len));
    ck_assert_int_eq(base_buf_put(&bytes, tail, sizeof tail), BASE_OK);
    lsmi_sst_release(sst);
    struct base_file *f = open_raw(fs);
    ck_ok(base_file_truncate(f, at, &err), err);
    ck_ok(base_file_write(f, at, bytes.data, bytes.len, &err), err);
    base_file_close(f);
    base_buf_fini(&bytes);
}

TEST(a_file_without_top_partitions_is_reported_without_a_key)
{
    struct sim_fs *fs = sim_fs_new(1);
    struct model m;
    struct lsm_top_partitions top;
    BASE_AUTO_ARENA(arena);
    make_small(fs, &m, 9);

    for (int is_old = 0; is_old < 2; is_old++) {
        struct lsm_sstable *sst = open_sst(fs, NULL);
        ck_assert_int_eq(lsmi_top_sum(&sst, 1, 0, &arena, &top), BASE_OK);
        ck_assert_uint_eq(top.lists[LSM_TOP_SIZES][0].value, sst->info.partition_size_max);
        ck_assert_int_eq(top.lists[LSM_TOP_SIZES][0].key.len == 0, is_old);
        if (is_old)
            ck_assert_uint_eq(top.lists[LSM_TOP_TOMBSTONES][0].value, sst->info.tombstone_count);
        lsmi_sst_release(sst);
        rewrite_end(fs, LSMI_SST_VERSION, "columnar"); /* which omits the lists */
    }
    sst_model_free(&m);
    sim_fs_free(fs);
}

/* Far more partitions are listed than the sums have room for. Partition 0 is in every file, where
 * it is never the first, and each of the others is in one. */
TEST(top_partitions_are_found_among_many_files)
{
    enum { FILES = 3000 };
    BASE_AUTO_ARENA(arena);
    BASE_AUTO_BUF(pkey, 64);
    struct lsm_sstable **files = base_arena_alloc(&arena, FILES * sizeof *files);
    for (uint32_t i = 0; i < FILES; i++) {
        struct lsmi_top_list list = {0};
        for (uint32_t n = 0; n < LSMI_TOP_TRACKED; n++) {
            const uint32_t key = n ? i * LSMI_TOP_TRACKED + n : 0;
            const uint64_t value = n == 1 ? 5000 + i : n ? 1000 + n : 1020;
            base_buf_reset(&pkey);
            ck_assert_int_eq(model_pkey_put(base_slice(&key, sizeof key), &pkey), BASE_OK);
            ck_assert_int_eq(lsmi_top_list_offer(&list, base_buf_view(&pkey), value, 0), BASE_OK);
        }

        struct base_buf bytes;
        base_buf_init_in_arena(&bytes, &arena, 4096);
        base_buf_add_varint(&bytes, 0);
        lsmi_top_list_encode(&list, LSM_TOP_SIZES, &bytes);
        lsmi_top_list_fini(&list);
        files[i] = base_arena_zalloc(&arena, sizeof **files);
        files[i]->top_partitions = base_buf_view(&bytes);
    }

    struct lsm_top_partitions top;
    ck_assert_int_eq(lsmi_top_sum(files, FILES, 0, &arena, &top), BASE_OK);
    ck_assert_uint_eq(top.lists[LSM_TOP_SIZES][0].value, UINT64_C(1020) * FILES);
    for (size_t i = 1; i < LSM_TOP_COUNT; i++)
        ck_assert_uint_eq(top.lists[LSM_TOP_SIZES][i].value, 5000 + FILES - i);
}

/* No file that a writer made has so many entries, or a truncated one. */
TEST(malformed_top_partitions_are_ignored)
{
    BASE_AUTO_ARENA(arena);
    BASE_AUTO_BUF(bytes, 1 << 20);
    BASE_AUTO_BUF(pkey, 64);
    base_buf_add_varint(&bytes, 0);
    for (uint32_t i = 1; i <= 8 * LSMI_TOP_TRACKED; i++) {
        struct lsmi_top_list list = {0};
        base_buf_reset(&pkey);
        ck_assert_int_eq(model_pkey_put(base_slice(&i, sizeof i), &pkey), BASE_OK);
        ck_assert_int_eq(lsmi_top_list_offer(&list, base_buf_view(&pkey), i, 0), BASE_OK);
        lsmi_top_list_encode(&list, i % 8 ? LSM_TOP_SIZES : LSM_TOP_KINDS, &bytes);
        lsmi_top_list_fini(&list);
    }

    struct lsm_sstable file = {0}, *files = &file;
    struct lsm_top_partitions top;
    for (size_t len = 0; len <= bytes.len; len++) {
        file.top_partitions = base_slice(bytes.data, len);
        ck_assert_int_eq(lsmi_top_sum(&files, 1, 0, &arena, &top), BASE_OK);
        ck_assert_uint_eq(top.counts[LSM_TOP_TOMBSTONES], 0);
        for (size_t i = 0; i < top.counts[LSM_TOP_SIZES]; i++)
            ck_assert(model_pkey_is_valid(top.lists[LSM_TOP_SIZES][i].key));
    }
    ck_assert_uint_eq(top.counts[LSM_TOP_SIZES], LSM_TOP_COUNT);
}

TEST(other_versions_are_not_reported_as_corrupt)
{
    static const struct {
        uint32_t version;
        const char *needs, *text;
    } cases[] = {
        {LSMI_SST_VERSION + 1, "", "upgrade this node"},
        {LSMI_SST_VERSION, "folded-keys", "requires folded-keys; upgrade this node"},
        {LSMI_SST_VERSION, "columnar column", "requires column; upgrade this node"},
        {LSMI_SST_VERSION, "columnar", NULL},
        {LSMI_SST_VERSION, "", NULL},
    };
    for (size_t i = 0; i < BASE_COUNT(cases); i++) {
        struct sim_fs *fs = sim_fs_new(1);
        struct model m;
        struct base_err err;
        struct lsm_sstable *sst;
        make_small(fs, &m, 7);
        rewrite_end(fs, cases[i].version, cases[i].needs);
        if (cases[i].text) {
            ck_fails(lsm_sstable_open_file(sim_fs_port(fs), path, &sst, &err), BASE_E_VERSION, err);
            ck_assert_msg(strstr(err.text, cases[i].text) && strstr(err.text, path), "%s",
                          err.text);
        } else {
            sst = open_sst(fs, NULL);
            ck_ok(lsm_sstable_verify(sst, NULL, &err), err);
            lsmi_sst_release(sst);
        }
        sst_model_free(&m);
        sim_fs_free(fs);
    }
}

TEST(a_block_of_another_table_is_refused)
{
    /* Simulates a misdirected write: the same block at the same offset, but in a file with another
     * id. */
    struct sim_fs *fs = sim_fs_new(1);
    struct model m;
    struct base_err err;
    size_t got;
    uint8_t block[200];
    make_small(fs, &m, 8);
    struct base_file *f = open_raw(fs);
    ck_ok(base_file_read(f, 0, block, sizeof block, &got, &err), err);
    base_file_close(f);
    ck_ok(base_fs_remove(sim_fs_port(fs), path, &err), err);
    struct lsmi_sst_params params = test_params(sim_fs_port(fs), path);
    params.block_size = 200;
    params.id = 18;
    sst_model_write(&m, &params, NULL);
    f = open_raw(fs);
    ck_ok(base_file_write(f, 0, block, sizeof block, &err), err);
    base_file_close(f);
    struct lsm_sstable *sst = open_sst(fs, NULL);
    ck_fails(lsm_sstable_verify(sst, NULL, &err), BASE_E_CORRUPT, err);
    lsm_sstable_close(sst);
    sst_model_free(&m);
    sim_fs_free(fs);
}

/* The writer's input validation. */

static struct base_slice pkey_of(uint8_t n, uint8_t buf[16])
{
    memset(buf, 0x80, 8);
    buf[8] = n;
    buf[9] = 0;
    buf[10] = 1;
    return base_slice(buf, 11);
}

TEST(the_writer_refuses_disorder)
{
    struct sim_fs *fs = sim_fs_new(1);
    struct base_err err;
    struct lsmi_sst_params params = test_params(sim_fs_port(fs), path);
    uint8_t one[16], two[16], row[] = {MODEL_ROW_LIVENESS, 1, 0, 0, 0, 0, 0, 0, 0},
                              a[] = {0x30, 1, 0x20}, b[] = {0x30, 2, 0x20}, lo[] = {0x30, 2, 0x10};
    struct model_partition p1 = {pkey_of(1, one), MODEL_DELETION_NONE, {0}},
                           p2 = {pkey_of(2, two), MODEL_DELETION_NONE, {0}};
    struct model_item ra = {MODEL_ITEM_ROW,
                            {a, 3},
                            {row, 9},
                            MODEL_DELETION_NONE,
                            MODEL_DELETION_NONE},
                      rb = ra, open = ra;
    rb.ckey = base_slice(b, 3);
    open = (struct model_item){MODEL_ITEM_MARKER, {lo, 3}, {0}, MODEL_DELETION_NONE, {5, 5}};
    for (int i = 0; i < 6; i++) {
        struct lsmi_sst_writer *w;
        struct lsm_sstable_info info;
        ck_ok(lsmi_sst_writer_open(&params, &w, &err), err);
        ck_ok(lsmi_sst_writer_partition(w, &p2, &err), err);
        ck_ok(lsmi_sst_writer_item(w, &ra, &err), err);
        struct model_item bad = i == 1 ? ra : open;
        if (i == 0) {
            ck_fails(lsmi_sst_writer_partition(w, &p1, &err), BASE_E_CORRUPT, err);
        } else if (i == 1) {
            ck_fails(lsmi_sst_writer_item(w, &bad, &err), BASE_E_CORRUPT, err);
        } else if (i == 2) { /* a range deletion that is never closed */
            ck_ok(lsmi_sst_writer_item(w, &open, &err), err);
            ck_fails(lsmi_sst_writer_finish(w, &info, &err), BASE_E_CORRUPT, err);
        } else if (i == 3) {
            bad.before = (struct model_deletion){9, 9};
            ck_fails(lsmi_sst_writer_item(w, &bad, &err), BASE_E_CORRUPT, err);
        } else if (i == 4) {
            bad.after = MODEL_DELETION_NONE;
            ck_fails(lsmi_sst_writer_item(w, &bad, &err), BASE_E_CORRUPT, err);
        } else {
            bad.ckey = rb.ckey;
            ck_fails(lsmi_sst_writer_item(w, &bad, &err), BASE_E_CORRUPT, err);
        }
        lsmi_sst_writer_abort(w);
        struct base_file *f;
        ck_fails(base_fs_open(sim_fs_port(fs), path, BASE_OPEN_READ, &f, &err), BASE_E_NOTFOUND,
                 err);
    }
    sim_fs_free(fs);
}

TEST(a_failing_disk_fails_the_write_and_leaves_nothing)
{
    struct rng rng = rng_seeded(3);
    static const struct sst_model_shape shape = {
        .partitions = 2000, .items_max = 4, .value_max = 400, .components = 1};
    struct model m;
    sst_model_make(&m, &rng, &shape);
    for (uint64_t k = 0;; k++) {
        struct sim_fs *fs = sim_fs_new(k);
        struct base_err err;
        struct lsmi_sst_params params = test_params(sim_fs_port(fs), path);
        struct lsmi_sst_writer *w;
        struct lsm_sstable_info info;
        params.compressor = BASE_COMPRESS_NONE;
        sim_fs_fail(fs, SIM_FS_CREATE | SIM_FS_WRITE | SIM_FS_SYNC, k, 1, BASE_E_NOSPACE);
        int rc = lsmi_sst_writer_open(&params, &w, &err);
        bool opened = rc == BASE_OK;
        for (size_t i = 0; i < m.count && !rc; i++) {
            struct model_partition head = {m.partitions[i].pkey, m.partitions[i].deletion,
                                           m.partitions[i].static_row};
            rc = lsmi_sst_writer_partition(w, &head, &err);
            for (size_t j = 0; j < m.partitions[i].item_count && !rc; j++)
                rc = lsmi_sst_writer_item(w, &m.partitions[i].items[j], &err);
        }
        if (!rc)
            rc = lsmi_sst_writer_finish(w, &info, &err);
        bool hit = sim_fs_clear_faults(fs) > 0;
        ck_assert_int_eq(rc, hit ? BASE_E_NOSPACE : BASE_OK);
        if (rc && opened)
            lsmi_sst_writer_abort(w);
        struct base_file *f = NULL;
        ck_assert_int_eq(base_fs_open(sim_fs_port(fs), path, BASE_OPEN_READ, &f, &err),
                         hit ? BASE_E_NOTFOUND : BASE_OK);
        base_file_close(f);
        sim_fs_free(fs);
        if (!hit) {
            ck_assert_uint_ge(k, 4); /* create, at least two writes, sync */
            break;
        }
    }
    sst_model_free(&m);
}

TEST(removal_waits_for_the_last_reference)
{
    struct sim_fs *fs = sim_fs_new(1);
    struct model m;
    struct base_err err;
    struct base_file *f;
    make_small(fs, &m, 9);
    struct lsm_sstable *sst = open_sst(fs, NULL);
    struct model_read all = MODEL_READ_INIT;
    all.slices = slices_whole;
    struct lsmi_sst_source src = {0};
    struct model_partition p;
    ck_ok(lsmi_sst_source_init(&src, sst, &all, &err), err);
    lsmi_sst_mark_removed(sst);
    lsmi_sst_release(sst);
    ck_ok(src.source.ops->partition(&src.source, &p, &err), err);
    ck_assert_uint_gt(p.pkey.len, 0);
    src.source.ops->close(&src.source);
    lsmi_sst_source_fini(&src);
    ck_fails(base_fs_open(sim_fs_port(fs), path, BASE_OPEN_READ, &f, &err), BASE_E_NOTFOUND, err);
    sst_model_free(&m);
    sim_fs_free(fs);
}
