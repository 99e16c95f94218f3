/* Tests lsm/vector/ against exact searches. Without it, a vector index could lose entries, miss the
 * nearest vectors of unusual data, or differ between CPUs and releases. */
#include <unistd.h>

#include "base/arena.h"
#include "lsm/vector/codes.h"
#include "lsm/vector/vector.h"
#include "node/os/os.h"
#include "tests/lib/alloc_fault.h"
#include "tests/lib/ck.h"
#include "tests/lib/sim_fs.h"

enum { K = 10, QUERY_COUNT = 20, FILE_COUNT = 2 };

/* A coordinate is (center + noise * random + offset) * scale, and `spread` varies the lengths. */
static const struct shape {
    enum model_metric metric;
    uint32_t dimensions, count, cluster_count;
    double noise, offset, scale, spread;
} shapes[] = {
    {MODEL_METRIC_COSINE, 100, 4000, 40, 1, 0, 1, 20},
    {MODEL_METRIC_EUCLIDEAN, 64, 4000, 1, 1, 0, 1e38, 0},  /* no clusters */
    {MODEL_METRIC_EUCLIDEAN, 2, 20000, 3, 0.01, 50, 1, 0}, /* two segments in a file */
    {MODEL_METRIC_EUCLIDEAN, 1, 1000, 1, 1, 0, 1e-30, 0},
    {MODEL_METRIC_EUCLIDEAN, 8, 3000, 3, 0, 0, 1, 0}, /* duplicates */
    {MODEL_METRIC_EUCLIDEAN, 8, 100, 1, 0, 0, 0, 0},  /* zeros */
    {MODEL_METRIC_COSINE, 8, 3000, 3, 0, 0, 1, 0},
    {MODEL_METRIC_DOT_PRODUCT, 8, 3000, 3, 0, 0, 1, 0},
    {MODEL_METRIC_DOT_PRODUCT, 30, 4000, 20, 1, 0, 1e25, 3},
    {MODEL_METRIC_COSINE, MODEL_INDEX_DIMENSIONS_MAX, 40, 2, 1, 0, 1, 0},
};

static struct shape shape;
static struct base_arena arena;
static struct sim_fs *fs;
static struct base_fs *port;
static char paths[FILE_COUNT + 1][40]; /* the last is the spool */
static uint8_t *values;                /* the indexed vectors, and then the queries */
static struct lsm_sstable *files[FILE_COUNT];
static unsigned busy_steps; /* of indexing a segment before the last vector */

static double draw(struct rng *rng)
{
    return (double)(int64_t)rng_u64(rng) * 0x1p-63;
}

static void set_up(struct shape chosen)
{
    struct rng rng = rng_seeded(1);
    shape = chosen;
    busy_steps = 0;
    fs = sim_fs_new(1);
    port = sim_fs_port(fs);
    for (int i = 0; i <= FILE_COUNT; i++)
        snprintf(paths[i], sizeof paths[i], "vector_file_%d_%d", (int)getpid(), i);
    base_arena_init(&arena);
    uint8_t *p = values =
        base_arena_alloc(&arena, (shape.count + QUERY_COUNT) * shape.dimensions * 4);
    for (uint32_t i = 0; i < shape.count + QUERY_COUNT; i++) {
        struct rng center = rng_seeded(2 + rng_below(&rng, shape.cluster_count));
        const double scale = shape.scale * exp(shape.spread * draw(&rng));
        for (uint32_t d = 0; d < shape.dimensions; d++, p += 4) {
            const float x =
                (float)((draw(&center) + shape.noise * draw(&rng) + shape.offset) * scale);
            base_put_be32(p, base_get_le32((const uint8_t *)&x));
        }
    }
}

static void tear_down(void)
{
    for (size_t i = 0; i < FILE_COUNT; i++) {
        lsmi_sst_release(files[i]);
        files[i] = NULL;
    }
    for (size_t i = 0; i <= FILE_COUNT; i++)
        (void)base_fs_remove(port, paths[i], NULL);
    ck_assert_uint_eq(sim_fs_open_files(fs), 0);
    sim_fs_free(fs);
    base_arena_fini(&arena);
}

static struct base_slice get_value(uint32_t i)
{
    return base_slice(values + i * shape.dimensions * 4, shape.dimensions * 4);
}

/* Builds and opens a file. The second has every eighth vector, and the first has the others. */
static int build(size_t file)
{
    const struct lsmi_vector_config config = {
        .file = {.fs = port, .path = paths[file], .table_name = "t"},
        .spool_path = paths[FILE_COUNT],
        .metric = shape.metric,
        .dimensions = shape.dimensions};
    struct lsmi_vector_builder *b;
    int rc = lsmi_vector_builder_open(&config, &b, NULL);
    for (uint32_t i = 0; rc == BASE_OK && i < shape.count; i++) {
        if ((i % 8 == 0) == file)
            rc = lsmi_vector_builder_add(b, base_slice(&i, sizeof i), get_value(i), NULL);
        for (bool is_busy = i % 1000 == 0; rc == BASE_OK && is_busy; busy_steps += is_busy)
            rc = lsmi_vector_builder_catch_up(b, 10000, &is_busy, NULL);
    }
    for (bool done = false; rc == BASE_OK && !done;)
        rc = lsmi_vector_builder_finish(b, 10000, &done, NULL);
    lsmi_vector_builder_close(b);
    return rc ? rc : lsmi_sst_open(config.file.fs, config.file.path, NULL, &files[file], NULL);
}

static struct model_nearest make_query(uint32_t number)
{
    struct model_nearest nearest;
    ck_assert_int_eq(model_nearest_init(&nearest, shape.metric, shape.dimensions,
                                        get_value(shape.count + number), &arena, NULL),
                     BASE_OK);
    return nearest;
}

/* Adds the distance of vector i to the K least. */
static void rank(const struct model_nearest *nearest, uint32_t i, double top[K])
{
    double distance;
    BASE_ASSERT(model_nearest_measure(nearest, get_value(i), &distance));
    for (size_t at = K; at > 0 && distance < top[at - 1]; at--)
        top[at - 1] = at > 1 ? fmax(top[at - 2], distance) : distance;
}

static bool is_multiple(void *ctx, struct base_slice row_key)
{
    return base_get_le32(row_key.data) % *(uint32_t *)ctx == 0;
}

struct tally {
    bool keeps_ties; /* an input */
    size_t hits, candidates;
};

/* Searches among the multiples of `stride`. If `exhausts`, it then checks that all others
 * follow. */
static int search(const struct model_nearest *nearest, uint32_t stride, bool exhausts,
                  struct tally *tally)
{
    const struct lsmi_vector_query query = {nearest,     files,   FILE_COUNT,
                                            is_multiple, &stride, tally->keeps_ties};
    struct lsmi_vector_search *s;
    struct lsmi_vector_candidate c;
    double found[K], exact[K];
    bool is_seen[20000] = {0};
    for (size_t i = 0; i < K; i++)
        found[i] = exact[i] = INFINITY;
    int rc = lsmi_vector_search_open(&query, &s, NULL);
    for (int pass = 0; rc == BASE_OK && pass <= exhausts; pass += !c.row_key.len) {
        rc = lsmi_vector_search_next(s, pass ? INFINITY : found[K - 1], &c, NULL);
        if (!c.row_key.len)
            continue;
        const uint32_t i = base_get_le32(c.row_key.data);
        BASE_ASSERT(!is_seen[i] && i % stride == 0 && c.component == (i % 8 == 0));
        is_seen[i] = true;
        tally->candidates += pass == 0;
        if (pass == 0)
            rank(nearest, i, found);
    }
    lsmi_vector_search_close(s);
    for (uint32_t i = 0; rc == BASE_OK && i < shape.count; i += stride) {
        BASE_ASSERT(is_seen[i] || !exhausts);
        rank(nearest, i, exact);
    }
    for (size_t i = 0; i < K; i++)
        tally->hits += found[i] <= exact[K - 1];
    return rc;
}

TEST_GROUP(.timeout_s = 120);

TEST_LOOP(few_candidates_include_the_nearest, 0, (int)BASE_COUNT(shapes))
{
    set_up(shapes[_i]);
    ck_assert(build(0) == BASE_OK && build(1) == BASE_OK);
    ck_assert(shape.count < 20000 || busy_steps > 100);
    for (uint32_t stride = 1; stride < 100; stride += 98) {
        struct tally tally = {0};
        for (uint32_t i = 0; i < QUERY_COUNT; i++) {
            const struct model_nearest nearest = make_query(i);
            ck_assert_int_eq(search(&nearest, stride, i == 0, &tally), BASE_OK);
        }
        ck_assert_uint_ge(tally.hits, QUERY_COUNT * K * 95 / 100);
        ck_assert_uint_le(tally.candidates, QUERY_COUNT * K * 4);
    }
    if (shape.noise == 0) {
        const struct model_nearest nearest = make_query(0);
        struct tally tally = {.keeps_ties = true};
        ck_assert_int_eq(search(&nearest, 1, false, &tally), BASE_OK);
        ck_assert_uint_ge(tally.candidates, shape.count / shape.cluster_count * 9 / 10);
    }
    tear_down();
}

TEST_LOOP(failure_is_reported_or_harmless, 0, 2)
{
    bool has_failed = true;
    for (uint64_t k = 0; has_failed; k += 1 + (_i ? k / 8 : 0)) {
        set_up((struct shape){MODEL_METRIC_COSINE, 3, 320, 1, 1, 0, 1, 0});
        const struct model_nearest nearest = make_query(0);
        port = _i ? port : node_posix_fs(); /* the simulated disk cannot run out of memory */
        if (_i)
            sim_fs_fail(fs, SIM_FS_ANY, k, 1, BASE_E_IO);
        else
            alloc_fault_set(k, 1);
        const bool is_refused =
            build(0) || build(1) || search(&nearest, 1, true, &(struct tally){0});
        has_failed = _i ? sim_fs_clear_faults(fs) > 0 : alloc_fault_clear();
        ck_assert(has_failed || !is_refused);
        tear_down();
    }
}

TEST(portable_code_gives_the_same_results)
{
    enum { COUNT = 9 };
    struct lsmi_quantizer q;
    uint8_t codes[2][COUNT * 100] = {0};
    double products[2][COUNT];
    set_up(shapes[0]);
    ck_assert_int_eq(lsmi_quantizer_init(&q, shape.metric, shape.dimensions, &arena), BASE_OK);
    for (size_t pass = 0; pass < 2; pass++, q.uses_avx2 = false) {
        for (uint32_t i = 0; i < COUNT; i++) {
            ck_assert(model_nearest_decode(shape.metric, shape.dimensions, get_value(i), q.point));
            lsmi_quantizer_rotate(&q);
            lsmi_quantizer_subtract(&q, q.point, q.zero);
            lsmi_quantizer_encode(&q, (struct lsmi_code *)(codes[pass] + i * q.code_size));
        }
        lsmi_quantizer_multiply(&q, codes[pass], COUNT, products[pass]);
    }
    ck_assert_mem_eq(codes[0], codes[1], sizeof codes[0]);
    ck_assert_mem_eq(products[0], products[1], sizeof products[0]);
    tear_down();
}

/* The expected numbers were computed from docs/formats/vector_index.md. */
TEST(rotation_follows_the_format)
{
    const double expected[] = {-0.0220909, -0.0215187, -0.0453568};
    struct lsmi_quantizer q;
    base_arena_init(&arena);
    ck_assert_int_eq(lsmi_quantizer_init(&q, MODEL_METRIC_EUCLIDEAN, 130, &arena), BASE_OK);
    for (size_t i = 0; i < q.dimensions; i++)
        q.point[i] = (float)i;
    lsmi_quantizer_rotate(&q);
    for (size_t i = 0; i < BASE_COUNT(expected); i++)
        ck_assert(fabs(q.point[70 * i] - expected[i]) < 1e-6);
    base_arena_fini(&arena);
}
