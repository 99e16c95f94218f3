/* Tests the encoding and validation of mutations. Without these tests, a torn commit log record or
 * a hostile peer could store a mutation that no reader can merge. */
#include "model/row/mutation.h"

#include <math.h>

#include "base/arena.h"
#include "model/row/merge.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/scale.h"
#include "tests/unit/model/row/row_lib.h"

static const struct base_uuid table_id = {{1, 2, 3}};
#define PKEY BASE_SLICE_LIT("tokentokpk\0\1")
#define CKEY(text) BASE_SLICE_LIT(text "\x20")

static void put_example(struct base_buf *out)
{
    struct base_buf rows[2], static_row;
    base_buf_init(&rows[0], 1000);
    base_buf_init(&rows[1], 1000);
    base_buf_init(&static_row, 1000);
    row_parse("live@5 1=a@5 2x@6/9", &rows[0]);
    row_parse("del@7/8", &rows[1]);
    row_parse("9=s@4", &static_row);
    const struct model_range_deletion ranges[] = {
        {BASE_SLICE_LIT("\x10"), BASE_SLICE_LIT("\x30g\x40"), {3, 2}},
        {BASE_SLICE_LIT("\x30"
                        "c\x10"),
         BASE_SLICE_LIT("\x40"),
         {-9, 4}},
    };
    const struct model_mutation_row_part parts[] = {{CKEY("\x30"
                                                          "a"),
                                                     base_buf_view(&rows[0])},
                                                    {CKEY("\x30"
                                                          "b"),
                                                     base_buf_view(&rows[1])}};
    ck_assert_int_eq(model_mutation_put(out, table_id, PKEY, (struct model_deletion){-2, 1},
                                        base_buf_view(&static_row), ranges, 2, parts, 2),
                     BASE_OK);
    base_buf_fini(&rows[0]);
    base_buf_fini(&rows[1]);
    base_buf_fini(&static_row);
}

TEST_GROUP(.timeout_s = 60);

TEST(round_trip)
{
    struct base_buf out, text;
    base_buf_init(&out, 10000);
    base_buf_init(&text, 10000);
    put_example(&out);
    size_t first = out.len;
    put_example(&out); /* mutations can be concatenated */
    struct base_reader in = base_reader(base_buf_view(&out));
    for (int i = 0; i < 2; i++) {
        struct model_mutation m;
        ck_assert(model_mutation_decode(&in, &m));
        ck_assert_uint_eq(base_reader_left(&in), i ? 0 : first);
        ck_assert(model_mutation_check(&m));
        ck_assert(base_uuid_equal(m.table_id, table_id));
        ck_assert(base_slice_equal(m.pkey, PKEY));
        ck_assert(model_deletion_equal(m.deletion, (struct model_deletion){-2, 1}));
        ck_assert_uint_eq(m.range_count, 2);
        ck_assert_uint_eq(m.row_count, 2);
        struct model_range_deletion range;
        ck_assert(model_mutation_next_range(&m.ranges, &range) &&
                  model_mutation_next_range(&m.ranges, &range));
        ck_assert(base_slice_equal(range.hi, BASE_SLICE_LIT("\x40")));
        ck_assert(model_deletion_equal(range.deletion, (struct model_deletion){-9, 4}));
        ck_assert(!model_mutation_next_range(&m.ranges, &range));
        struct base_slice ckey, row;
        ck_assert(model_mutation_next_row(&m.rows, &ckey, &row));
        ck_assert(base_slice_equal(ckey, CKEY("\x30"
                                              "a")));
        base_buf_reset(&text);
        row_print(row, &text);
        ck_assert_str_eq((char *)text.data, "live@5 1=a@5 2x@6/9");
        ck_assert(model_mutation_next_row(&m.rows, &ckey, &row));
        ck_assert(!model_mutation_next_row(&m.rows, &ckey, &row));
    }
    base_buf_fini(&out);
    base_buf_fini(&text);
}

/* Merges the example, an update of one of its rows and a new row into one mutation. */
TEST(mutations_merge_into_one)
{
    struct base_buf out, row, merged, text;
    struct base_arena arena;
    struct model_mutation all[3], m;
    base_arena_init(&arena);
    base_buf_init(&out, 10000);
    base_buf_init(&row, 1000);
    base_buf_init(&merged, 10000);
    base_buf_init(&text, 10000);
    put_example(&out);
    row_parse("1=b@9", &row);
    ck_assert_int_eq(model_mutation_put_row(&out, table_id, PKEY,
                                            CKEY("\x30"
                                                 "a"),
                                            base_buf_view(&row)),
                     BASE_OK);
    ck_assert_int_eq(
        model_mutation_put_row(&out, table_id, PKEY, CKEY("\x30"), base_buf_view(&row)), BASE_OK);
    struct base_reader in = base_reader(base_buf_view(&out));
    for (size_t i = 0; i < 3; i++)
        ck_assert(model_mutation_decode(&in, &all[i]));
    ck_assert_int_eq(model_mutation_put_merged(&merged, all, 3, &arena), BASE_OK);
    in = base_reader(base_buf_view(&merged));
    ck_assert(model_mutation_decode(&in, &m));
    ck_assert(model_mutation_check(&m));
    ck_assert_uint_eq(base_reader_left(&in), 0);
    ck_assert(model_deletion_equal(m.deletion, (struct model_deletion){-2, 1}));
    ck_assert_uint_eq(m.range_count, 2);
    ck_assert(base_slice_equal(m.static_row, all[0].static_row));
    static const char *const rows[] = {"1=b@9", "live@5 1=b@9 2x@6/9", "del@7/8"};
    ck_assert_uint_eq(m.row_count, BASE_COUNT(rows));
    for (size_t i = 0; i < BASE_COUNT(rows); i++) {
        struct base_slice ckey, got;
        ck_assert(model_mutation_next_row(&m.rows, &ckey, &got));
        base_buf_reset(&text);
        row_print(got, &text);
        ck_assert_str_eq((char *)text.data, rows[i]);
    }
    base_buf_fini(&out);
    base_buf_fini(&row);
    base_buf_fini(&merged);
    base_buf_fini(&text);
    base_arena_fini(&arena);
}

TEST(one_row_is_the_same_bytes)
{
    struct base_buf a, b, row;
    base_buf_init(&a, 1000);
    base_buf_init(&b, 1000);
    base_buf_init(&row, 1000);
    row_parse("live@5 1=a@5", &row);
    struct model_mutation_row_part part = {CKEY("\x30"
                                                "a"),
                                           base_buf_view(&row)};
    ck_assert_int_eq(model_mutation_put_row(&a, table_id, PKEY, part.ckey, part.row), BASE_OK);
    ck_assert_int_eq(model_mutation_put(&b, table_id, PKEY, MODEL_DELETION_NONE,
                                        (struct base_slice){0}, NULL, 0, &part, 1),
                     BASE_OK);
    ck_assert(base_slice_equal(base_buf_view(&a), base_buf_view(&b)));
    base_buf_fini(&a);
    base_buf_fini(&b);
    base_buf_fini(&row);
}

static int append_part(void *ctx, struct base_slice mutation)
{
    return base_buf_put_slice(ctx, mutation);
}

/* Appends the canonical merge of `mutations`, and returns their number. */
static size_t put_canonical(struct base_slice mutations, struct base_arena *arena,
                            struct base_buf *out)
{
    struct model_mutation all[200];
    size_t count = 0;
    for (struct base_reader in = base_reader(mutations); base_reader_left(&in); count += 2) {
        ck_assert_uint_lt(count, BASE_COUNT(all));
        ck_assert(model_mutation_decode(&in, &all[count]) && model_mutation_check(&all[count]));
        all[count + 1] = all[count]; /* a single version of a row would not be normalized */
        all[count + 1].range_count = 0;
    }
    ck_assert_int_eq(model_mutation_put_merged(out, all, count, arena), BASE_OK);
    return count / 2;
}

TEST(parts_merge_into_the_whole)
{
    struct rng rng = rng_seeded(1);
    size_t part_count = 0;
    for (int round = 0; round < 500; round++) {
        struct base_arena arena;
        struct base_buf random, row, whole, parts, expected, merged;
        struct base_buf *bufs[] = {&random, &row, &whole, &parts, &expected, &merged};
        struct model_mutation m;
        struct base_err err;
        base_arena_init(&arena);
        for (size_t i = 0; i < BASE_COUNT(bufs); i++)
            base_buf_init_in_arena(bufs[i], &arena, 100000);
        row_random(&rng, &random);
        const struct base_slice version = base_buf_view(&random);
        if (version.len)
            ck_assert_int_eq(model_row_merge(&version, 1, MODEL_DELETION_NONE, &row), BASE_OK);
        if (round && row.len)
            ck_assert_int_eq(
                model_mutation_put_row(&whole, table_id, PKEY, CKEY("\x30"), base_buf_view(&row)),
                BASE_OK);
        else
            put_example(&whole);
        struct base_reader in = base_reader(base_buf_view(&whole));
        ck_assert(model_mutation_decode(&in, &m));
        ck_ok(model_mutation_split(&m, below(&rng, 12), append_part, &parts, &err), err);
        put_canonical(base_buf_view(&whole), &arena, &expected);
        part_count += put_canonical(base_buf_view(&parts), &arena, &merged);
        ck_assert(base_slice_equal(base_buf_view(&merged), base_buf_view(&expected)));
        base_arena_fini(&arena);
    }
    ck_assert_uint_gt(part_count, 700);
}

/* The versions are too many to be merged at once, and together exceed the limit on the result. */
TEST(an_oversized_row_can_be_deleted)
{
    enum { VERSIONS = 40 };
    struct base_arena arena;
    struct base_buf buf;
    struct base_slice versions[VERSIONS];
    char text[64];
    base_arena_init(&arena);
    for (int i = 0; i < VERSIONS; i++) {
        snprintf(text, sizeof text, "1[%d]=a_long_value@5", i);
        base_buf_init_in_arena(&buf, &arena, 1000);
        row_parse(i + 1 < VERSIONS ? text : "del@7/8", &buf);
        versions[i] = base_buf_view(&buf);
    }
    base_buf_init_in_arena(&buf, &arena, 200);
    ck_assert_int_eq(model_row_merge(versions, VERSIONS, MODEL_DELETION_NONE, &buf), BASE_OK);
    struct model_row merged;
    ck_assert(model_row_decode(base_buf_view(&buf), &merged));
    ck_assert(merged.deletion.ts == 7 && merged.cells.len == 0);
    base_arena_fini(&arena);
}

static bool accepted(struct base_slice pkey, const char *static_row,
                     const struct model_range_deletion *range,
                     const struct model_mutation_row_part *rows, size_t row_count)
{
    struct base_buf out, static_buf;
    base_buf_init(&out, 10000);
    base_buf_init(&static_buf, 10000);
    if (static_row)
        row_parse(static_row, &static_buf);
    ck_assert_int_eq(model_mutation_put(&out, table_id, pkey, MODEL_DELETION_NONE,
                                        base_buf_view(&static_buf), range, range ? 1 : 0, rows,
                                        row_count),
                     BASE_OK);
    struct base_reader in = base_reader(base_buf_view(&out));
    struct model_mutation m;
    bool ok = model_mutation_decode(&in, &m) && model_mutation_check(&m);
    base_buf_fini(&out);
    base_buf_fini(&static_buf);
    return ok;
}

TEST(check_refuses)
{
    struct base_buf row;
    base_buf_init(&row, 1000);
    row_parse("live@5 1=a@5", &row);
    struct base_slice good = base_buf_view(&row), cut = base_slice(row.data, row.len - 1);
    struct model_mutation_row_part part = {CKEY("\x30"
                                                "a"),
                                           good};
    ck_assert(accepted(PKEY, "1=a@5", NULL, &part, 1));
    ck_assert(!accepted(BASE_SLICE_LIT("tokentokpk"), NULL, NULL, &part, 1)); /* no terminator */
    /* a static row has cells only */
    ck_assert(!accepted(PKEY, "live@5 1=a@5", NULL, &part, 1));
    ck_assert(!accepted(PKEY, "del@5/1", NULL, &part, 1));
    part.row = cut;
    ck_assert(!accepted(PKEY, NULL, NULL, &part, 1));
    /* A range bound is not a valid row key. */
    part = (struct model_mutation_row_part){BASE_SLICE_LIT("\x30"
                                                           "a\x10"),
                                            good};
    ck_assert(!accepted(PKEY, NULL, NULL, &part, 1));
    struct model_range_deletion range = {BASE_SLICE_LIT("\x30"
                                                        "a\x10"),
                                         BASE_SLICE_LIT("\x30"
                                                        "a\x40"),
                                         {3, 2}};
    ck_assert(accepted(PKEY, NULL, &range, NULL, 0));
    range.lo = range.hi;
    ck_assert(!accepted(PKEY, NULL, &range, NULL, 0));
    range.lo = CKEY("\x30"
                    "a"); /* a row key is not a valid bound */
    ck_assert(!accepted(PKEY, NULL, &range, NULL, 0));
    base_buf_fini(&row);
}

/* Every truncation is rejected. Corrupt input is rejected or decoded within bounds, which ASan
 * checks. */
TEST(damage_is_survived)
{
    struct rng rng = rng_seeded(test_seed(1));
    struct base_buf out;
    base_buf_init(&out, 10000);
    put_example(&out);
    struct model_mutation m;
    for (size_t cut = 0; cut < out.len; cut++) {
        struct base_reader in = base_reader(base_slice(out.data, cut));
        ck_assert(!model_mutation_decode(&in, &m));
        ck_assert_uint_eq(base_reader_left(&in), 0);
    }
    for (unsigned round = 0; round < test_rounds(30000); round++) {
        uint8_t *bytes = malloc(out.len);
        memcpy(bytes, out.data, out.len);
        for (uint32_t flips = 1 + below(&rng, 3); flips > 0; flips--)
            bytes[below(&rng, (uint32_t)out.len)] = (uint8_t)rng_u64(&rng);
        struct base_reader in = base_reader(base_slice(bytes, out.len));
        if (model_mutation_decode(&in, &m))
            (void)!model_mutation_check(&m);
        free(bytes);
    }
    base_buf_fini(&out);
}
