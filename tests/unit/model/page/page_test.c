/* Tests the page format of replica reads: canonical encoding, page ends, continuation and malformed
 * input. Guards against permanent digest mismatches between equal replicas, rows lost or repeated
 * across pages, and a peer's bytes crashing a coordinator. */
#include <math.h>

#include "base/arena.h"
#include "model/page/delta.h"
#include "model/page/page.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/unit/model/page/read_lib.h"

#define STORES_MAX 4
#define MUTATIONS_MAX 14

struct world {
    struct lib_store whole, replicas[STORES_MAX];
    size_t replica_count;
    struct model_range ranges[2];
    struct model_read cmd;
    int64_t gc_before_s;
};

static void world_init(struct rng *rng, struct world *w)
{
    struct base_buf buf;
    base_buf_init(&buf, 1 << 20);
    lib_store_init(&w->whole);
    w->replica_count = 1 + below(rng, STORES_MAX);
    for (size_t i = 0; i < w->replica_count; i++)
        lib_store_init(&w->replicas[i]);
    for (size_t n = below(rng, MUTATIONS_MAX + 1); n > 0; n--) {
        base_buf_reset(&buf);
        lib_mutation_random(rng, &buf);
        lib_store_apply(&w->whole, base_buf_view(&buf));
        lib_store_apply(&w->replicas[below(rng, (uint32_t)w->replica_count)], base_buf_view(&buf));
        if (below(rng, 3) == 0) /* duplicates must not matter */
            lib_store_apply(&w->replicas[below(rng, (uint32_t)w->replica_count)],
                            base_buf_view(&buf));
    }
    base_buf_fini(&buf);
    w->cmd = MODEL_READ_INIT;
    w->cmd.table_id = lib_table_id;
    lib_slices_random(rng, w->ranges, &w->cmd.slices);
    w->cmd.reversed = below(rng, 2);
    w->cmd.now_s = below(rng, 60);
    if (below(rng, 3) == 0)
        w->cmd.pkey = lib_pkey(below(rng, LIB_PARTITIONS));
    w->gc_before_s = below(rng, 2) ? w->cmd.now_s - 5 : INT64_MIN;
}

static void world_fini(struct world *w)
{
    lib_store_fini(&w->whole);
    for (size_t i = 0; i < w->replica_count; i++)
        lib_store_fini(&w->replicas[i]);
}

static void write_parts(struct world *w, const struct model_page_limits *limits,
                        struct base_buf *out)
{
    const struct lib_store *stores[STORES_MAX];
    for (size_t i = 0; i < w->replica_count; i++)
        stores[i] = &w->replicas[i];
    struct model_source *source = lib_store_read(stores, w->replica_count, &w->cmd, INT64_MIN);
    ck_assert_int_eq(
        model_page_write(source, w->cmd.reversed, w->cmd.now_s, w->gc_before_s, limits, out, NULL),
        BASE_OK);
    source->ops->close(source);
}

static void write_whole(struct world *w, const struct model_read *cmd,
                        const struct model_page_limits *limits, struct base_buf *out)
{
    const struct lib_store *store = &w->whole;
    struct model_source *source = lib_store_read(&store, 1, cmd, w->gc_before_s);
    ck_assert_int_eq(
        model_page_write(source, cmd->reversed, cmd->now_s, w->gc_before_s, limits, out, NULL),
        BASE_OK);
    source->ops->close(source);
}

static struct model_page_limits limits_random(struct rng *rng)
{
    struct model_page_limits limits = MODEL_PAGE_LIMITS_NONE;
    if (below(rng, 2))
        limits.rows_max = 1 + below(rng, 8);
    if (below(rng, 3) == 0)
        limits.partition_rows_max = 1 + below(rng, 3);
    if (below(rng, 3) == 0)
        limits.bytes_max = 1 + below(rng, 200);
    return limits;
}

TEST_GROUP(.timeout_s = 300);

TEST(equal_content_is_equal_bytes)
{
    struct rng rng = rng_seeded(test_seed(1) ^ 11);
    struct base_buf a, b;
    base_buf_init(&a, 1 << 20);
    base_buf_init(&b, 1 << 20);
    unsigned more = 0;
    for (unsigned round = 0; round < test_rounds(3000); round++) {
        struct world w;
        world_init(&rng, &w);
        struct model_page_limits limits = limits_random(&rng);
        base_buf_reset(&a);
        base_buf_reset(&b);
        write_whole(&w, &w.cmd, &limits, &a);
        write_parts(&w, &limits, &b);
        ck_assert_msg(base_slice_equal(base_buf_view(&a), base_buf_view(&b)), "round %u", round);
        struct model_page_end end;
        ck_assert_msg(model_page_check(base_buf_view(&a), w.cmd.reversed, &end), "round %u", round);
        ck_assert(end.rows <= limits.rows_max);
        more += end.more;
        uint8_t digest[2][MODEL_PAGE_DIGEST_LEN];
        model_page_digest(base_buf_view(&a), digest[0]);
        model_page_digest(base_buf_view(&b), digest[1]);
        ck_assert_mem_eq(digest[0], digest[1], sizeof digest[0]);
        world_fini(&w);
    }
    ck_assert_uint_gt(more, 0);
    base_buf_fini(&a);
    base_buf_fini(&b);
}

/* Merges the sources and writes them as one page without limits. */
static void rewrite(struct model_source **sources, size_t n, const struct model_read *cmd,
                    struct base_buf *out)
{
    struct model_source *merge;
    struct model_merge_options options = {
        .reversed = cmd->reversed,
        .keep_tombstones = true,
        .purge = {.now_s = cmd->now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MAX},
    };
    ck_assert_int_eq(model_merge_open(sources, n, &options, &merge, NULL), BASE_OK);
    ck_assert_int_eq(model_page_write(merge, cmd->reversed, cmd->now_s, INT64_MIN,
                                      &MODEL_PAGE_LIMITS_NONE, out, NULL),
                     BASE_OK);
    merge->ops->close(merge);
}

static struct base_slice body(struct base_slice page, bool reversed)
{
    struct model_page_end end;
    ck_assert(model_page_check(page, reversed, &end));
    return base_slice(page.data, end.body_len);
}

#define PAGES_MAX 512

/* Reads to the end in pages with `limits`, and checks that together they equal one unlimited
 * page. */
static void check_paging(struct world *w, const struct model_page_limits *limits, unsigned round)
{
    struct base_buf whole, glued, pages[PAGES_MAX];
    struct model_source *sources[PAGES_MAX];
    struct model_page_end end = {0};
    struct base_arena arena;
    size_t n = 0;
    uint64_t rows = 0;
    base_arena_init(&arena);
    base_buf_init(&whole, 1 << 20);
    base_buf_init(&glued, 1 << 20);
    write_whole(w, &w->cmd, &MODEL_PAGE_LIMITS_NONE, &whole);
    do {
        ck_assert_uint_lt(n, PAGES_MAX);
        base_buf_init(&pages[n], 1 << 20);
        struct model_read partition, range;
        bool has_partition = false, has_range = n == 0;
        if (n == 0)
            range = w->cmd;
        else
            ck_assert_int_eq(model_page_continue(&w->cmd, end.pkey, end.ckey, &arena, &partition,
                                                 &has_partition, &range, &has_range),
                             BASE_OK);
        ck_assert(!w->cmd.pkey.len || n == 0 || !has_range);
        /* The range must start after every row of the partition, even where whole keys are
         * compared, as in an SSTable's index. */
        if (n && has_range)
            ck_assert_int_gt(range.start_pkey.data[end.pkey.len - 1],
                             end.pkey.data[end.pkey.len - 1]);
        struct model_page_end last = end;
        struct model_page_writer writer;
        model_page_begin(&writer, w->cmd.reversed, w->cmd.now_s, w->gc_before_s, limits, &pages[n]);
        const struct lib_store *store = &w->whole;
        for (int i = 0; i < 2; i++) {
            if (i ? !has_range : !has_partition)
                continue;
            struct model_source *source =
                lib_store_read(&store, 1, i ? &range : &partition, w->gc_before_s);
            ck_assert_int_eq(model_page_add(&writer, source, last.pkey, last.partition_rows, NULL),
                             BASE_OK);
            source->ops->close(source);
        }
        ck_assert_int_eq(model_page_finish(&writer, NULL, NULL), BASE_OK);
        ck_assert(model_page_check(base_buf_view(&pages[n]), w->cmd.reversed, &end));
        ck_assert_msg(n == 0 || model_page_end_compare(&last, &end, w->cmd.reversed) < 0,
                      "round %u: no progress", round);
        rows += end.rows;
        ck_assert_int_eq(model_page_open_source(base_buf_view(&pages[n]), w->cmd.reversed, NULL,
                                                &sources[n], NULL),
                         BASE_OK);
        n++;
    } while (end.more);
    rewrite(sources, n, &w->cmd, &glued);
    struct base_slice a = body(base_buf_view(&whole), w->cmd.reversed),
                      b = body(base_buf_view(&glued), w->cmd.reversed);
    ck_assert_msg(base_slice_equal(a, b), "round %u: %zu pages are not the whole", round, n);
    struct model_page_end all;
    ck_assert(model_page_check(base_buf_view(&whole), w->cmd.reversed, &all));
    if (model_page_counts_static_only(&w->cmd))
        ck_assert_uint_eq(rows, all.rows);
    for (size_t i = 0; i < n; i++)
        base_buf_fini(&pages[i]);
    base_buf_fini(&whole);
    base_buf_fini(&glued);
    base_arena_fini(&arena);
}

TEST(pages_together_are_the_whole)
{
    struct rng rng = rng_seeded(test_seed(1) ^ 12);
    for (unsigned round = 0; round < test_rounds(1500); round++) {
        struct world w;
        world_init(&rng, &w);
        struct model_page_limits limits = limits_random(&rng);
        limits.partition_rows_max = UINT64_MAX;
        check_paging(&w, &limits, round);
        limits = MODEL_PAGE_LIMITS_NONE; /* break after every row, then every item */
        limits.rows_max = 1;
        check_paging(&w, &limits, round);
        limits = MODEL_PAGE_LIMITS_NONE;
        limits.bytes_max = 1;
        check_paging(&w, &limits, round);
        world_fini(&w);
    }
}

/* A full page, read only up to the end position of a shorter page, equals the shorter page. */
TEST(source_stops_at_given_end)
{
    struct rng rng = rng_seeded(test_seed(1) ^ 13);
    struct base_buf whole, piece, again;
    base_buf_init(&whole, 1 << 20);
    base_buf_init(&piece, 1 << 20);
    base_buf_init(&again, 1 << 20);
    for (unsigned round = 0; round < test_rounds(1500); round++) {
        struct world w;
        world_init(&rng, &w);
        struct model_page_limits limits = limits_random(&rng);
        limits.partition_rows_max = UINT64_MAX;
        base_buf_reset(&whole);
        base_buf_reset(&piece);
        base_buf_reset(&again);
        write_whole(&w, &w.cmd, &MODEL_PAGE_LIMITS_NONE, &whole);
        write_whole(&w, &w.cmd, &limits, &piece);
        struct model_page_end end;
        struct model_source *source;
        ck_assert(model_page_check(base_buf_view(&piece), w.cmd.reversed, &end));
        ck_assert_int_eq(
            model_page_open_source(base_buf_view(&whole), w.cmd.reversed, &end, &source, NULL),
            BASE_OK);
        rewrite(&source, 1, &w.cmd, &again);
        ck_assert_msg(base_slice_equal(body(base_buf_view(&piece), w.cmd.reversed),
                                       body(base_buf_view(&again), w.cmd.reversed)),
                      "round %u", round);
        world_fini(&w);
    }
    base_buf_fini(&whole);
    base_buf_fini(&piece);
    base_buf_fini(&again);
}

TEST(every_truncation_is_refused)
{
    struct rng rng = rng_seeded(test_seed(1) ^ 14);
    struct base_buf page;
    base_buf_init(&page, 1 << 20);
    for (unsigned round = 0; round < test_rounds(200); round++) {
        struct world w;
        struct model_page_end end;
        world_init(&rng, &w);
        struct model_page_limits limits = limits_random(&rng);
        base_buf_reset(&page);
        write_whole(&w, &w.cmd, &limits, &page);
        for (size_t len = 0; len < page.len; len++)
            ck_assert_msg(!model_page_check(base_slice(page.data, len), w.cmd.reversed, &end),
                          "round %u: %zu of %zu bytes", round, len, page.len);
        ck_assert_int_eq(base_buf_put_u8(&page, 0), BASE_OK);
        ck_assert(!model_page_check(base_buf_view(&page), w.cmd.reversed, &end));
        world_fini(&w);
    }
    base_buf_fini(&page);
}

TEST(a_partition_limit_skips_the_rest)
{
    struct lib_store store;
    struct base_buf m, row, page;
    const struct lib_store *stores = &store;
    base_buf_init(&m, 1 << 16);
    base_buf_init(&row, 1 << 16);
    base_buf_init(&page, 1 << 20);
    lib_store_init(&store);
    row_parse("live@3 4=a@3", &row);
    for (uint32_t p = 0; p < 3; p++) {
        for (uint32_t k = 0; k < LIB_KEYS; k++)
            ck_assert_int_eq(model_mutation_put_row(&m, lib_table_id, lib_pkey(p), lib_ckey(k),
                                                    base_buf_view(&row)),
                             BASE_OK);
    }
    lib_store_apply(&store, base_buf_view(&m));
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = lib_table_id;
    cmd.slices = model_slices_all;
    struct model_page_limits limits = {
        .rows_max = 4, .partition_rows_max = 2, .bytes_max = UINT64_MAX};
    struct model_source *source = lib_store_read(&stores, 1, &cmd, INT64_MIN);
    ck_assert_int_eq(model_page_write(source, false, 0, INT64_MIN, &limits, &page, NULL), BASE_OK);
    source->ops->close(source);
    struct model_page_end end;
    ck_assert(model_page_check(base_buf_view(&page), false, &end));
    ck_assert(end.more);
    ck_assert_uint_eq(end.rows, 4);
    ck_assert(base_slice_equal(end.pkey, lib_pkey(1)) && end.ckey.len == 0);
    lib_store_fini(&store);
    base_buf_fini(&m);
    base_buf_fini(&row);
    base_buf_fini(&page);
}

/* A page that continues a partition must repeat its deletion even if it has no rows, because the
 * deletion may cover another replica's rows. (Found by tests/sim/cluster_sim.) */
TEST(a_deletion_is_in_each_page)
{
    struct lib_store store;
    struct base_buf m, page;
    const struct lib_store *stores = &store;
    struct model_page_writer w;
    struct model_partition part;
    struct model_read cmd = MODEL_READ_INIT;
    base_buf_init(&m, 1 << 20);
    base_buf_init(&page, 1 << 20);
    lib_store_init(&store);
    ck_assert_int_eq(model_mutation_put(&m, lib_table_id, lib_pkey(2),
                                        (struct model_deletion){7, 20}, (struct base_slice){0},
                                        NULL, 0, NULL, 0),
                     BASE_OK);
    lib_store_apply(&store, base_buf_view(&m));
    cmd.table_id = lib_table_id;
    cmd.pkey = lib_pkey(2);
    cmd.slices = model_slices_all;
    struct model_source *source = lib_store_read(&stores, 1, &cmd, INT64_MIN);
    model_page_begin(&w, false, 25, INT64_MIN, &MODEL_PAGE_LIMITS_NONE, &page);
    ck_assert_int_eq(model_page_add(&w, source, cmd.pkey, 3, NULL), BASE_OK);
    ck_assert_int_eq(model_page_finish(&w, NULL, NULL), BASE_OK);
    source->ops->close(source);
    ck_assert_int_eq(model_page_open_source(base_buf_view(&page), false, NULL, &source, NULL),
                     BASE_OK);
    ck_assert_int_eq(source->ops->partition(source, &part, NULL), BASE_OK);
    ck_assert(base_slice_equal(part.pkey, lib_pkey(2)) && part.deletion.ts == 7);
    source->ops->close(source);
    lib_store_fini(&store);
    base_buf_fini(&m);
    base_buf_fini(&page);
}

/* A page ends before a row that is too large for any message. The next page fails with an error
 * that gives the row's size. */
TEST(a_row_may_be_too_large)
{
    struct lib_store store;
    struct base_buf m, row, page;
    const struct lib_store *stores = &store;
    static uint8_t value[2000000];
    base_buf_init(&m, 8 << 20);
    base_buf_init(&row, 8 << 20);
    base_buf_init(&page, 1 << 20);
    lib_store_init(&store);
    row_parse("live@3 4=a@3", &row);
    ck_assert_int_eq(
        model_mutation_put_row(&m, lib_table_id, lib_pkey(0), lib_ckey(0), base_buf_view(&row)),
        BASE_OK);
    struct model_row_builder b;
    base_buf_reset(&row);
    ck_assert_int_eq(model_row_begin(&b, &row, 3), BASE_OK);
    ck_assert_int_eq(model_row_put_value(&b, 4, base_slice(value, sizeof value)), BASE_OK);
    model_row_end(&b);
    ck_assert_int_eq(
        model_mutation_put_row(&m, lib_table_id, lib_pkey(0), lib_ckey(1), base_buf_view(&row)),
        BASE_OK);
    lib_store_apply(&store, base_buf_view(&m));
    struct model_read cmd = MODEL_READ_INIT;
    cmd.pkey = lib_pkey(0);
    cmd.table_id = lib_table_id;
    cmd.slices = model_slices_all;
    struct model_source *source = lib_store_read(&stores, 1, &cmd, INT64_MIN);
    ck_assert_int_eq(
        model_page_write(source, false, 0, INT64_MIN, &MODEL_PAGE_LIMITS_NONE, &page, NULL),
        BASE_OK);
    source->ops->close(source);
    struct model_page_end end;
    ck_assert(model_page_check(base_buf_view(&page), false, &end));
    ck_assert(end.more && base_slice_equal(end.ckey, lib_ckey(0)));
    struct model_read partition, range;
    struct base_arena arena;
    bool has_partition, has_range;
    base_arena_init(&arena);
    ck_assert_int_eq(model_page_continue(&cmd, end.pkey, end.ckey, &arena, &partition,
                                         &has_partition, &range, &has_range),
                     BASE_OK);
    ck_assert(has_partition && !has_range);
    source = lib_store_read(&stores, 1, &partition, INT64_MIN);
    struct base_err err = {0};
    size_t before = page.len;
    ck_assert_int_eq(
        model_page_write(source, false, 0, INT64_MIN, &MODEL_PAGE_LIMITS_NONE, &page, &err),
        BASE_E_LIMIT);
    ck_assert_uint_eq(page.len, before);
    ck_assert_msg(strstr(err.text, "2000") && strstr(err.text, "token"), "%s", err.text);
    source->ops->close(source);
    base_arena_fini(&arena);
    lib_store_fini(&store);
    base_buf_fini(&m);
    base_buf_fini(&row);
    base_buf_fini(&page);
}

static void put_numbered_rows(struct base_buf *page, uint64_t missing)
{
    base_buf_init(page, 1 << 20);
    for (uint64_t i = 0; i < 2000; i++)
        if (i != missing)
            ck_assert_int_eq(
                model_page_put_row(page, base_slice(&i, sizeof i), BASE_SLICE_LIT("a row")),
                BASE_OK);
}

/* A delta is short, and yields its page or an error, whichever of its bytes is damaged. */
TEST(delta_restores_its_page)
{
    struct model_page_basis basis = {0};
    struct base_buf first, second, delta, copy;
    put_numbered_rows(&first, 500);
    put_numbered_rows(&second, 1500);
    put_numbered_rows(&delta, 1500);
    ck_assert_int_eq(model_page_basis_set(&basis, base_buf_view(&first)), BASE_OK);
    model_page_encode_delta(&delta, base_buf_view(&basis.signature));
    ck_assert_uint_lt(delta.len, second.len / 4);

    for (size_t i = 1; i < delta.len; i++) {
        base_buf_init(&copy, 1 << 20);
        ck_assert_int_eq(base_buf_put_slice(&copy, base_buf_view(&delta)), BASE_OK);
        copy.data[i] ^= (uint8_t)(1u << i % 8);
        ck_assert_int_eq(model_page_apply_delta(&basis, &copy), BASE_E_CORRUPT);
        base_buf_fini(&copy);
    }
    ck_assert_int_eq(model_page_apply_delta(&basis, &delta), BASE_OK);
    ck_assert(base_slice_equal(base_buf_view(&delta), base_buf_view(&second)));

    /* References to the first chunk cannot make a short delta expand without limit. */
    base_buf_init(&copy, SIZE_MAX);
    for (size_t i = 0; i < 1 << 20; i++)
        ck_assert_int_eq(base_buf_put(&copy, &(uint8_t){i > MODEL_PAGE_DIGEST_LEN}, 1), BASE_OK);
    ck_assert_int_eq(model_page_apply_delta(&basis, &copy), BASE_E_LIMIT);
    base_buf_fini(&copy);

    model_page_basis_fini(&basis);
    base_buf_fini(&first);
    base_buf_fini(&second);
    base_buf_fini(&delta);
}

/* A replica encodes a page together with the content digest that follows it, which is no record. */
TEST_LOOP(delta_covers_bytes_after_the_page, 0, 8)
{
    const uint8_t digest[MODEL_PAGE_DIGEST_LEN] = {(uint8_t)_i, 100};
    struct model_page_basis basis = {0};
    struct base_buf page, delta;
    put_numbered_rows(&page, 500);
    put_numbered_rows(&delta, 500);
    ck_assert_int_eq(base_buf_put(&delta, digest, sizeof digest), BASE_OK);
    ck_assert_int_eq(model_page_basis_set(&basis, base_buf_view(&page)), BASE_OK);

    model_page_encode_delta(&delta, base_buf_view(&basis.signature));
    ck_assert_uint_lt(delta.len, page.len / 4);
    ck_assert_int_eq(model_page_apply_delta(&basis, &delta), BASE_OK);
    ck_assert_int_eq(base_buf_put(&page, digest, sizeof digest), BASE_OK);
    ck_assert(base_slice_equal(base_buf_view(&delta), base_buf_view(&page)));

    model_page_basis_fini(&basis);
    base_buf_fini(&page);
    base_buf_fini(&delta);
}

/* Returns whether a page is accepted whose second partition has this key and row. */
static bool is_accepted(struct base_slice pkey, struct base_slice row)
{
    static const uint8_t first[11] = {[8] = 'k', [10] = 1}, bare[9] = {MODEL_ROW_LIVENESS, 1};
    struct model_page_end end = {0};
    struct base_buf page;
    base_buf_init(&page, 1 << 10);

    for (int i = 0; i < 2; i++) {
        ck_assert(!model_page_put_partition(&page, i ? pkey : base_slice(first, sizeof first),
                                            (struct base_slice){0}));
        ck_assert(!model_page_put_row(&page, lib_ckey(0), i ? row : base_slice(bare, sizeof bare)));
    }
    ck_assert(!model_page_put_end(&page, &end));

    const bool is_valid = model_page_check(base_buf_view(&page), false, &end);
    base_buf_fini(&page);
    return is_valid;
}

/* Two adjacent bytes take every combination of the values that have a meaning. */
TEST(shortcuts_agree_with_the_full_validation)
{
    static const uint8_t values[] = {0, 1, 0x7f, 0x80, 0xff};
    static const uint8_t plain[] = {MODEL_ROW_LIVENESS, 1, [9] = 1, 0, 1, 'a', 1, 0, 1, 'b'};

    for (size_t len = 11; len < 32; len++)
        for (size_t at = 1; at + 1 < len; at++)
            for (size_t i = 0; i < 25; i++) {
                uint8_t key[32], row[sizeof plain];
                memset(key, 'k', len);
                base_put_be16(key + len - 2, 1);
                memcpy(row, plain, sizeof row);
                key[at] = row[at % sizeof row] = values[i / 5];
                key[at + 1] = row[(at + 1) % sizeof row] = values[i % 5];

                const struct base_slice pkey = {key, len}, changed = {row, sizeof row};
                const bool is_valid = model_pkey_is_valid(pkey);
                ck_assert(is_accepted(pkey, base_slice(plain, sizeof plain)) == is_valid);
                ck_assert(is_accepted(pkey, changed) == (is_valid && model_row_check(changed)));
            }
}
