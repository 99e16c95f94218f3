/* Tests that spans do not change a page. Otherwise equal replicas would have different digests, or
 * a coordinator would miss a tombstone. */
#include "model/page/page.h"
#include "model/row/span.h"
#include "model/schema/table.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/unit/model/page/read_lib.h"

#define OK(call) ck_assert_int_eq(call, BASE_OK)
enum { INPUTS_MAX = 3, PARTITIONS = 300, BUFFER_BYTES = 1 << 22 };

/* Pairs of partitions share a token, and a few keys are long. */
static struct base_slice make_pkey(uint32_t number, uint8_t key[160])
{
    const size_t len = number % 50 == 49 ? 160 : 11 + number % 20;
    memset(key, 'a' + (int)(number % 2), len);
    base_put_be64(key, (uint64_t)(number / 2 + 1) << 50);
    key[len - 2] = 0;
    key[len - 1] = 1;
    return base_slice(key, len);
}

static void write_partition(struct rng *rng, uint32_t number, struct lib_store *store)
{
    struct model_mutation_row_part parts[3];
    struct base_buf rows[3], mutation;
    uint8_t key[160];
    char text[256];
    const uint32_t count = below(rng, 4) ? 1 : below(rng, 4);

    for (uint32_t i = 0; i < count; i++) {
        base_buf_init(&rows[i], BUFFER_BYTES);
        snprintf(text, sizeof text, "live@3 3=%0*d@3 4=b@3 100=c@3 200=d@3", (int)below(rng, 140),
                 0);
        if (below(rng, 3) == 0)
            row_random(rng, &rows[i]);
        else if (below(rng, 2))
            row_random_plain(rng, &rows[i]);
        else
            row_parse(text, &rows[i]);
        parts[i] = (struct model_mutation_row_part){lib_ckey(i), base_buf_view(&rows[i])};
    }

    const struct model_range_deletion range = {lib_bound(0, false), lib_bound(1, true),
                                               deletion_random(rng, 0)};
    const struct model_deletion deletion = deletion_random(rng, count ? 90 : 0);
    base_buf_init(&mutation, BUFFER_BYTES);
    OK(model_mutation_put(&mutation, lib_table_id, make_pkey(number, key), deletion,
                          (struct base_slice){0}, &range, below(rng, 100) == 0, parts, count));
    lib_store_apply(store, base_buf_view(&mutation));

    base_buf_fini(&mutation);
    for (uint32_t i = 0; i < count; i++)
        base_buf_fini(&rows[i]);
}

/* The inputs of the merge are pages, so that their gather() is tested too. */
static void make_input(struct rng *rng, const struct model_read *cmd, struct base_buf *out)
{
    struct lib_store store;
    const struct lib_store *stores = &store;
    struct model_page_end end;
    lib_store_init(&store);
    for (uint32_t i = 0; i < PARTITIONS; i++)
        if (below(rng, 2))
            write_partition(rng, i, &store);

    struct model_source *source = lib_store_read(&stores, 1, cmd, INT64_MIN);
    base_buf_init(out, BUFFER_BYTES);
    OK(model_page_write(source, false, 0, INT64_MIN, &MODEL_PAGE_LIMITS_NONE, out, NULL));
    ck_assert(model_page_check(base_buf_view(out), false, &end));
    source->ops->close(source);
    lib_store_fini(&store);
}

static const struct model_source_ops *merge_ops;
static uint64_t span_rows;

static int count_span(struct model_source *source, uint32_t rows_max, struct model_span *out,
                      struct base_err *err)
{
    const int rc = merge_ops->span(source, rows_max, out, err);
    span_rows += out->count;
    return rc;
}

/* Writes a page with settings that depend only on `rng`. Spans are allowed if `cmd` is not NULL. */
static void write_page(struct rng rng, const struct base_buf *inputs, const struct model_read *cmd,
                       struct base_buf *out)
{
    static const uint32_t columns[] = {1, 4, 5, 200};
    static const struct model_drop_filter dropped = {.id = 4};
    static const struct model_table table;
    struct model_source *sources[INPUTS_MAX], *merge;
    struct model_merge_options options = {
        .keep_tombstones = true, .purge = {.purgeable_ts = INT64_MAX, .drop_filters = &dropped}};
    options.purge.now_s = below(&rng, 60);
    options.purge.gc_before_s = below(&rng, 2) ? options.purge.now_s - 5 : INT64_MIN;
    options.purge.drop_filter_count = below(&rng, 5) == 0;

    const size_t count = 1 + below(&rng, INPUTS_MAX);
    for (size_t i = 0; i < count; i++)
        OK(model_page_open_source(base_buf_view(&inputs[i]), false, NULL, &sources[i], NULL));
    OK(model_merge_open(sources, count, &options, &merge, NULL));
    struct model_source_ops ops = *(merge_ops = merge->ops);
    ops.span = count_span;
    merge->ops = &ops;

    struct model_page_writer w;
    struct model_page_limits limits = MODEL_PAGE_LIMITS_NONE;
    limits.rows_max = 1 + below(&rng, 2 * PARTITIONS);
    limits.bytes_max = 1 + below(&rng, 100 * PARTITIONS);
    base_buf_init(out, below(&rng, 4) ? BUFFER_BYTES : 2000 + below(&rng, 8000));
    model_page_begin(&w, false, options.purge.now_s, below(&rng, 30), &limits, out);
    if (below(&rng, 4))
        model_page_project(&w, columns, below(&rng, BASE_COUNT(columns) + 1));
    if (below(&rng, 4) == 0)
        model_page_hash_content(&w, below(&rng, 2) ? MODEL_PAGE_HASHING_APPEND
                                                   : MODEL_PAGE_HASHING_ONLY);
    if (cmd)
        model_page_allow_spans(&w, cmd, &table);

    /* A buffer that fills up directly after a partition's tombstone must fail either way. */
    const int rc = model_page_add(&w, merge, (struct base_slice){0}, 0, NULL);
    if (rc == BASE_E_LIMIT) {
        model_page_abandon(&w);
    } else {
        OK(rc);
        OK(model_page_finish(&w, NULL, NULL));
    }
    merge->ops->close(merge);
}

TEST_GROUP(.timeout_s = 300);

TEST(spans_yield_the_same_bytes)
{
    struct rng rng = rng_seeded(test_seed(1));
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = lib_table_id;
    cmd.slices = model_slices_all;

    for (unsigned round = 0; round < test_rounds(30); round++) {
        struct base_buf inputs[INPUTS_MAX], plain, spanned;
        for (size_t i = 0; i < INPUTS_MAX; i++)
            make_input(&rng, &cmd, &inputs[i]);

        span_rows = 0;
        for (unsigned i = 0; i < 60; i++) {
            const struct rng settings = rng_seeded(below(&rng, UINT32_MAX));
            write_page(settings, inputs, NULL, &plain);
            write_page(settings, inputs, &cmd, &spanned);
            ck_assert_msg(base_slice_equal(base_buf_view(&plain), base_buf_view(&spanned)),
                          "round %u, page %u", round, i);
            base_buf_fini(&plain);
            base_buf_fini(&spanned);
        }
        ck_assert_uint_gt(span_rows, 1000);

        for (size_t i = 0; i < INPUTS_MAX; i++)
            base_buf_fini(&inputs[i]);
    }
}

/* Validation has a shortcut for the partitions after the first. */
TEST_LOOP(later_partitions_are_validated, 0, 6)
{
    struct model_page_end end = {0};
    struct base_buf page;
    base_buf_init(&page, BUFFER_BYTES);

    for (uint32_t i = 1; i <= 3; i++) {
        const int fault = i == 3 ? _i : 0;
        uint8_t key[160], row[MODEL_ROW_HEAD_LEN] = {fault == 1 ? 0 : MODEL_ROW_LIVENESS};
        row[MODEL_ROW_HEAD_LEN - 1] = fault == 2 ? 0x80 : 0; /* MODEL_TS_NONE */
        struct base_slice pkey = make_pkey(fault == 3 ? 4 : 2 * i, key);
        pkey.len -= fault == 4;
        OK(model_page_put_partition(&page, pkey, (struct base_slice){0}));
        OK(model_page_put_row(&page, fault == 5 ? lib_bound(0, true) : lib_ckey(0),
                              base_slice(row, sizeof row)));
    }

    OK(model_page_put_end(&page, &end));
    ck_assert(model_page_check(base_buf_view(&page), false, &end) == (_i == 0));
    base_buf_fini(&page);
}
