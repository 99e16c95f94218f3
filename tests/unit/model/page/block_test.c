/* Tests pages with columnar blocks against pages of rows. Guards against rows that are lost,
 * repeated or revived, wrong tombstone counts, and a peer's block crashing a coordinator. */
#include "model/columnar/columnar.h"
#include "model/page/command.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/unit/model/page/read_lib.h"

#define OK(call) ck_assert_int_eq(call, BASE_OK)

enum {
    BLOCK_ROWS = 24,
    BLOCKS = 4,
    PARTITIONS = 2,
    KEY_LEN_MAX = 16,
    NOW_S = 20,
    GC_BEFORE_S = 15
};
static const uint32_t requested[] = {4};

/* Returns key `k`, which has a word's length or, if `is_long`, is too irregular for a word. */
static struct base_slice make_key(uint32_t k, bool is_long, uint8_t position,
                                  uint8_t out[KEY_LEN_MAX])
{
    const size_t len = is_long ? 2 + k % 11 : 2;
    memset(out, 'x', len);
    out[0] = (uint8_t)(0x40 + k / 16);
    out[1] = (uint8_t)(0x40 + k % 16);
    out[len] = position;
    return base_slice(out, len + 1);
}

/* The rows of a block draw their texts from the first few of these, so that many blocks can be
 * batches. */
static const char *const row_texts[] = {
    "live@8 4=a@8 5=b@8",
    "live@9 4=cc@9 5=dd@9",
    "5=e@8",
    "live@7~30/37 4=f@7~30/37 5=g@7~30/37",
    "live@7 4=@7 5=h@9 6[p]=i@7",
    "live@8 4=j@8 5x@8/17",
    "live@8 4x@8/3 5=k@8",
    "live@7~5/12 4=l@7~5/12 5=m@8",
    "del@8/17",
};

/* Appends a block with the keys that begin at `first`. If `swaps` is set, two keys are out of
 * order. */
static void put_random_block(struct rng *rng, uint32_t first, bool is_long, bool reversed,
                             bool swaps, struct base_buf *page)
{
    const uint32_t text_count = 1 + below(rng, BASE_COUNT(row_texts));
    struct model_item rows[BLOCK_ROWS];
    struct base_buf encoded[BLOCK_ROWS];
    uint8_t keys[BLOCK_ROWS][KEY_LEN_MAX];
    for (uint32_t i = 0; i < BLOCK_ROWS; i++) {
        const uint32_t k = first + (swaps && i / 2 == 3 ? i ^ 1 : i);
        base_buf_init(&encoded[i], 1 << 10);
        row_parse(row_texts[below(rng, text_count)], &encoded[i]);
        rows[i] = (struct model_item){.ckey = make_key(k, is_long, MODEL_KEY_AT, keys[i]),
                                      .row = base_buf_view(&encoded[i])};
    }
    lib_put_block(rows, BLOCK_ROWS, reversed, page);
    for (uint32_t i = 0; i < BLOCK_ROWS; i++)
        base_buf_fini(&encoded[i]);
}

static void begin_partition(uint32_t p, struct base_buf *page)
{
    OK(model_page_put_partition(page, lib_pkey(p), (struct base_slice){0}));
}

/* Appends a marker that opens or closes `deletion` in the order of keys. */
static void put_marker(uint32_t k, bool is_long, bool opens, struct model_deletion deletion,
                       struct base_buf *page)
{
    uint8_t key[KEY_LEN_MAX], bytes[2 * BASE_VARINT_LEN_MAX];
    OK(base_buf_put_u8(page, MODEL_PAGE_MARKER | (opens ? MODEL_PAGE_AFTER : MODEL_PAGE_BEFORE)));
    OK(base_buf_put_bytes(page,
                          make_key(k, is_long, opens ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER, key)));
    OK(base_buf_put(page, bytes, (size_t)(model_deletion_put(bytes, deletion) - bytes)));
}

/* A replica's data: a page of blocks stands for an SSTable, and another page for a memtable with
 * an overwrite or a range deletion in each partition. */
struct replica {
    struct base_buf pages[2];
    bool reversed;
};

static void replica_init(struct rng *rng, struct replica *r)
{
    const bool is_long = below(rng, 2);
    struct base_buf *blocks = &r->pages[0], *newer = &r->pages[1], row;
    r->reversed = below(rng, 2);
    base_buf_init(blocks, 1 << 20);
    base_buf_init(newer, 1 << 20);
    base_buf_init(&row, 1 << 10);
    row_parse("4=new@11", &row);
    for (uint32_t p = 0; p < PARTITIONS; p++) {
        const uint32_t lo = below(rng, BLOCKS * BLOCK_ROWS), hi = lo + below(rng, 2 * BLOCK_ROWS);
        const struct model_deletion deletion = {5 + below(rng, 5), 17};
        uint8_t key[KEY_LEN_MAX];
        begin_partition(p, blocks);
        for (uint32_t i = 0; i < BLOCKS; i++)
            put_random_block(rng, (r->reversed ? BLOCKS - 1 - i : i) * BLOCK_ROWS, is_long,
                             r->reversed, false, blocks);
        begin_partition(p, newer);
        if (below(rng, 2)) {
            OK(model_page_put_row(newer, make_key(lo, is_long, MODEL_KEY_AT, key),
                                  base_buf_view(&row)));
        } else {
            put_marker(r->reversed ? hi : lo, is_long, !r->reversed, deletion, newer);
            put_marker(r->reversed ? lo : hi, is_long, r->reversed, deletion, newer);
        }
    }
    for (size_t i = 0; i < BASE_COUNT(r->pages); i++)
        OK(model_page_put_end(&r->pages[i], &(struct model_page_end){0}));
    base_buf_fini(&row);
}

static void replica_fini(struct replica *r)
{
    for (size_t i = 0; i < BASE_COUNT(r->pages); i++)
        base_buf_fini(&r->pages[i]);
}

/* Replaces `out` with the replica's response to `request`. */
static void respond(const struct replica *r, const struct model_command *request,
                    struct base_buf *out)
{
    const struct model_merge_options options = {
        .reversed = r->reversed,
        .keep_tombstones = true,
        .purge = {.now_s = NOW_S, .gc_before_s = GC_BEFORE_S, .purgeable_ts = INT64_MAX}};
    struct model_source *sources[BASE_COUNT(r->pages)], *merge;
    struct model_page_writer w;
    for (size_t i = 0; i < BASE_COUNT(sources); i++)
        OK(model_page_open_source(base_buf_view(&r->pages[i]), r->reversed, NULL, &sources[i],
                                  NULL));
    OK(model_merge_open(sources, BASE_COUNT(sources), &options, &merge, NULL));
    base_buf_reset(out);
    model_page_begin(&w, r->reversed, NOW_S, GC_BEFORE_S, &request->limits, out);
    if (request->is_projected)
        model_page_project(&w, requested, BASE_COUNT(requested));
    model_page_allow_blocks(&w, request->blocks);
    OK(model_page_add(&w, merge, (struct base_slice){0}, 0, NULL));
    OK(model_page_finish(&w, NULL, NULL));
    merge->ops->close(merge);
}

/* What the reader of a page sees. */
struct result {
    struct base_buf text; /* the keys and the requested values of the live rows */
    struct model_tombstone_counter tombstones;
    uint64_t batch_rows;
};

static void record_row(struct result *r, struct base_slice ckey, struct base_slice value)
{
    OK(base_buf_put_bytes(&r->text, ckey));
    OK(base_buf_put_u8(&r->text, value.data != NULL));
    OK(base_buf_put_bytes(&r->text, value));
}

static void record_item(struct result *r, const struct model_item *item)
{
    struct model_row row;
    struct model_cell cell;
    struct base_slice value = {0};
    ck_assert(model_row_decode(item->row, &row));
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;)
        if (cell.column == requested[0])
            value = cell.value.len ? cell.value : BASE_SLICE_LIT("");
    record_row(r, item->ckey, value);
}

static void record_batch(struct result *r, struct model_batch batch, bool reversed)
{
    const struct model_columnar *b = batch.block;
    const uint32_t count = batch.end - batch.begin;
    struct base_slice values[BLOCK_ROWS];
    struct base_buf scratch;
    uint8_t key[2 * KEY_LEN_MAX + MODEL_COLUMNAR_PADDING];
    base_buf_init(&scratch, 1 << 20);
    OK(model_columnar_decode_column(model_columnar_find_column(b, requested[0]), batch.begin,
                                    batch.end, values, &scratch));
    memcpy(key, b->ckey_prefix.data, b->ckey_prefix.len);
    for (uint32_t n = 0; n < count; n++) {
        const uint32_t i = reversed ? count - 1 - n : n;
        record_row(r, model_columnar_get_ckey(b, batch.begin + i, key), values[i]);
    }
    r->batch_rows += count;
    base_buf_fini(&scratch);
}

/* Reads a page as a coordinator does, and asks for batches of random sizes at random times. */
static void consume(struct rng *rng, struct base_slice page, bool reversed,
                    const struct model_page_end *upto, struct result *r)
{
    const struct model_merge_options options = {.reversed = reversed,
                                                .purge = {.now_s = NOW_S, .gc_before_s = INT64_MIN},
                                                .tombstones = &r->tombstones};
    struct model_source *source, *merge;
    struct model_partition partition;
    *r = (struct result){.tombstones.max = UINT64_MAX};
    base_buf_init(&r->text, 1 << 20);
    OK(model_page_open_source(page, reversed, upto, &source, NULL));
    OK(model_merge_open(&source, 1, &options, &merge, NULL));
    for (;;) {
        OK(merge->ops->partition(merge, &partition, NULL));
        if (!partition.pkey.len)
            break;
        for (struct model_item item = {.kind = MODEL_ITEM_ROW}; item.kind != MODEL_ITEM_END;) {
            const struct model_batch_limits limits = {.deleted_ts = MODEL_TS_NONE,
                                                      .rows_max = 1 + below(rng, 2 * BLOCK_ROWS)};
            struct model_batch batch = {0};
            if (below(rng, 3))
                OK(merge->ops->batch(merge, &limits, &batch, NULL));
            if (batch.begin < batch.end) {
                record_batch(r, batch, reversed);
                continue;
            }
            OK(merge->ops->next(merge, &item, NULL));
            if (item.kind == MODEL_ITEM_ROW)
                record_item(r, &item);
        }
    }
    merge->ops->close(merge);
}

/* Checks that both pages have the same rows up to `upto`, and returns the rows of `blocks` that
 * were read in batches. */
static uint64_t compare_pages(struct rng *rng, const struct base_buf *rows,
                              const struct base_buf *blocks, bool reversed,
                              const struct model_page_end *upto, bool counts_tombstones)
{
    struct result expected, actual;
    consume(rng, base_buf_view(rows), reversed, upto, &expected);
    consume(rng, base_buf_view(blocks), reversed, upto, &actual);
    ck_assert(base_slice_equal(base_buf_view(&expected.text), base_buf_view(&actual.text)));
    if (counts_tombstones)
        ck_assert_uint_eq(actual.tombstones.count, expected.tombstones.count);
    base_buf_fini(&expected.text);
    base_buf_fini(&actual.text);
    return actual.batch_rows;
}

TEST_GROUP(.timeout_s = 300);

TEST(blocks_have_the_rows_of_a_plain_page)
{
    struct rng rng = rng_seeded(test_seed(1));
    struct base_buf rows, blocks;
    uint64_t batch_rows = 0;
    base_buf_init(&rows, 1 << 20);
    base_buf_init(&blocks, 1 << 20);
    for (int round = 0; round < 300; round++) {
        struct model_command request = {.limits = MODEL_PAGE_LIMITS_NONE,
                                        .is_projected = below(&rng, 2)};
        struct model_page_end expected, actual;
        struct replica replica;
        replica_init(&rng, &replica);
        const bool reversed = replica.reversed, counts = below(&rng, 2);
        if (below(&rng, 2))
            request.limits.rows_max = 1 + below(&rng, PARTITIONS * BLOCKS * BLOCK_ROWS);
        if (below(&rng, 3) == 0)
            request.limits.partition_rows_max = 1 + below(&rng, BLOCKS * BLOCK_ROWS);
        respond(&replica, &request, &rows);
        request.blocks = counts ? MODEL_PAGE_BLOCKS_WITHOUT_TOMBSTONES : MODEL_PAGE_BLOCKS_ANY;
        respond(&replica, &request, &blocks);
        ck_assert(model_page_check(base_buf_view(&rows), reversed, &expected));
        OK(model_page_validate(base_buf_view(&blocks), reversed, true, &actual));
        ck_assert_int_eq(model_page_end_compare(&expected, &actual, reversed), 0);
        ck_assert_uint_eq(actual.rows, expected.rows);
        ck_assert_uint_eq(actual.partition_rows, expected.partition_rows);
        batch_rows += compare_pages(&rng, &rows, &blocks, reversed, NULL, counts);

        /* A page that its size ends is a prefix of the whole result. */
        request.limits.bytes_max = 1 + below(&rng, (uint32_t)blocks.len);
        struct base_buf prefix;
        base_buf_init(&prefix, 1 << 20);
        respond(&replica, &request, &prefix);
        OK(model_page_validate(base_buf_view(&prefix), reversed, true, &actual));
        compare_pages(&rng, &rows, &prefix, reversed, &actual, counts);
        base_buf_fini(&prefix);
        replica_fini(&replica);
    }
    ck_assert_uint_gt(batch_rows, 3000);
    base_buf_fini(&rows);
    base_buf_fini(&blocks);
}

TEST(projection_removes_values)
{
    struct model_item rows[BLOCK_ROWS];
    struct base_buf encoded[BLOCK_ROWS], block, projected, text;
    struct model_columnar *b, *copy;
    uint8_t keys[BLOCK_ROWS][KEY_LEN_MAX], row[512];
    base_buf_init(&block, 1 << 20);
    base_buf_init(&projected, 1 << 20);
    base_buf_init(&text, 1 << 10);
    for (uint32_t i = 0; i < BLOCK_ROWS; i++) {
        base_buf_init(&encoded[i], 1 << 10);
        row_parse(row_texts[i % 6], &encoded[i]);
        rows[i] = (struct model_item){.ckey = make_key(i, false, MODEL_KEY_AT, keys[i]),
                                      .row = base_buf_view(&encoded[i])};
    }
    OK(model_columnar_build(rows, BLOCK_ROWS, SIZE_MAX, &block));
    OK(model_columnar_parse(base_buf_view(&block), &b));
    OK(model_columnar_project(b, requested, BASE_COUNT(requested), &projected));
    ck_assert_uint_lt(projected.len, block.len);
    OK(model_columnar_parse(base_buf_view(&projected), &copy));
    OK(model_columnar_verify(copy));
    ck_assert_uint_le(copy->row_len_max, sizeof row);
    row_print(model_columnar_get_row(copy, 4, row), &text);
    ck_assert_str_eq((char *)text.data, "live@7 4=@7 5=@9 6[p]=i@7");
    free(b);
    free(copy);
    for (uint32_t i = 0; i < BLOCK_ROWS; i++)
        base_buf_fini(&encoded[i]);
    base_buf_fini(&block);
    base_buf_fini(&projected);
    base_buf_fini(&text);
}

enum defect { NO_DEFECT, SWAPPED_KEYS, OVERLAP, WRONG_LAST_KEY, NO_PARTITION, DEFECTS };

TEST_LOOP(misplaced_keys_are_rejected, 0, 4 * DEFECTS)
{
    const bool is_long = _i & 1, reversed = _i & 2;
    const enum defect defect = (enum defect)(_i / 4);
    const uint32_t upper = defect == OVERLAP ? BLOCK_ROWS - 1 : BLOCK_ROWS;
    struct rng rng = rng_seeded(1);
    struct model_page_end end;
    struct base_buf page;
    base_buf_init(&page, 1 << 20);
    if (defect != NO_PARTITION)
        begin_partition(0, &page);
    put_random_block(&rng, reversed ? upper : 0, is_long, reversed, defect == SWAPPED_KEYS, &page);
    const size_t second_at = page.len;
    put_random_block(&rng, reversed ? 0 : upper, is_long, reversed, false, &page);
    page.data[second_at + 3] ^= defect == WRONG_LAST_KEY;
    OK(model_page_put_end(&page, &(struct model_page_end){0}));
    ck_assert_int_eq(model_page_validate(base_buf_view(&page), reversed, true, &end),
                     defect == NO_DEFECT ? BASE_OK : BASE_E_CORRUPT);
    ck_assert(!model_page_check(base_buf_view(&page), reversed, &end));
    base_buf_fini(&page);
}

/* Reads all rows of a page. Returns whether that failed. */
static bool fails_to_read(struct base_slice page)
{
    struct model_source *source;
    struct model_partition partition;
    struct model_item item;
    int rc;
    OK(model_page_open_source(page, false, NULL, &source, NULL));
    OK(source->ops->partition(source, &partition, NULL));
    while ((rc = source->ops->next(source, &item, NULL)) == BASE_OK && item.kind != MODEL_ITEM_END)
        if (item.kind == MODEL_ITEM_ROW && !model_row_check(item.row))
            ck_abort_msg("a malformed row was returned");
    source->ops->close(source);
    return rc != BASE_OK;
}

TEST_LOOP(a_corrupt_block_yields_no_malformed_row, 0, 2)
{
    struct rng rng = rng_seeded(2);
    struct model_page_end end;
    struct base_buf page;
    size_t failures = 0;
    base_buf_init(&page, 1 << 20);
    begin_partition(0, &page);
    for (uint32_t i = 0; i < 3; i++)
        put_random_block(&rng, i * BLOCK_ROWS, _i, false, false, &page);
    OK(model_page_put_end(&page, &(struct model_page_end){0}));
    for (size_t bit = 0; bit < 8 * page.len; bit++) {
        page.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        if (model_page_validate(base_buf_view(&page), false, true, &end) == BASE_OK)
            failures += fails_to_read(base_buf_view(&page));
        page.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    ck_assert_uint_gt(failures, 0);
    base_buf_fini(&page);
}
