/* Tests the extraction of secondary index terms. Without these tests, an index could miss rows that
 * match its filter. The cases include equal values with different bytes, collection elements,
 * static rows, long values and empty values. */
#include <math.h>
#include <stdio.h>

#include "model/row/cell_path.h"
#include "model/row/index_terms.h"
#include "model/row/multicell.h"
#include "model/row/ranking.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/make_table.h"
#include "tests/unit/model/type/value_random.h"

static struct base_arena arena;
static struct base_err err;
static struct rng rng = {1};

static void setup(void)
{
    base_arena_init(&arena);
}

static void teardown(void)
{
    base_arena_fini(&arena);
}

#define S(text) base_slice_str(text)

/* The emitted terms, grouped by index. */

struct seen {
    struct base_buf terms[8];
    size_t count[8];
};
static struct seen seen;

static int note(void *ctx, size_t index, struct base_slice term)
{
    struct seen *s = ctx;
    ck_assert_uint_lt(index, BASE_COUNT(s->terms));
    ck_assert_uint_gt(term.len, 0);
    ck_assert_uint_le(term.len, MODEL_INDEX_TERM_LEN_MAX);
    ck_assert_int_eq(base_buf_put_bytes(&s->terms[index], term), BASE_OK);
    s->count[index]++;
    return BASE_OK;
}

static void seen_begin(void)
{
    for (size_t i = 0; i < BASE_COUNT(seen.terms); i++) {
        base_buf_fini(&seen.terms[i]);
        base_buf_init(&seen.terms[i], 1 << 24);
        seen.count[i] = 0;
    }
}

static bool has_term(size_t index, struct base_slice term)
{
    struct base_reader in = base_reader(base_buf_view(&seen.terms[index]));
    struct base_slice one;
    while (base_reader_left(&in) && base_get_bytes(&in, &one))
        if (base_slice_equal(one, term))
            return true;
    return false;
}

static struct model_indexer *indexer(struct model_table *table, const struct model_index *indexes,
                                     size_t count)
{
    struct model_indexer *ix;
    table->indexes = indexes;
    table->index_count = count;
    ck_assert_msg(model_indexer_new(table, &ix, &err) == BASE_OK, "%s", err.text);
    ck_assert_uint_eq(model_indexer_count(ix), count);
    return ix;
}

/* Collects in `seen` all terms of a partition with one row. */
static void walk(const struct model_indexer *ix, struct base_slice pkey,
                 struct base_slice static_row, struct base_slice ckey, struct base_slice row)
{
    struct base_buf scratch;
    base_buf_init(&scratch, 1 << 24);
    struct model_index_emit emit = {note, &seen, &scratch};
    seen_begin();
    if (pkey.len)
        ck_assert_int_eq(model_indexer_emit_key_terms(ix, pkey, &emit), BASE_OK);
    ck_assert_int_eq(model_indexer_emit_static_terms(ix, static_row, &emit), BASE_OK);
    if (row.len)
        ck_assert_int_eq(model_indexer_emit_row_terms(ix, ckey, row, &emit), BASE_OK);
    base_buf_fini(&scratch);
}

static struct model_index_lookup find_lookup(const struct model_indexer *ix,
                                             const struct model_filter *filters, size_t count)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_index_lookup lookup;
    cmd.filters = filters;
    cmd.filter_count = count;
    ck_assert_int_eq(model_indexer_find_lookup(ix, &cmd, 0, &arena, &lookup), BASE_OK);
    return lookup;
}

/* Returns true if the filter's only term is among the collected terms. */
static bool finds_term(const struct model_indexer *ix, struct model_filter filter)
{
    const struct model_index_lookup lookup = find_lookup(ix, &filter, 1);
    ck_assert(model_index_lookup_is_single(&lookup));
    return has_term(lookup.index, lookup.ranges[0].lo);
}

static bool finds(const struct model_indexer *ix, uint32_t column, enum model_filter_op op,
                  struct base_slice operand)
{
    return finds_term(ix, (struct model_filter){.column = column, .op = op, .operand = operand});
}

static bool finds_entry(const struct model_indexer *ix, uint32_t column, struct base_slice key,
                        struct base_slice value)
{
    return finds_term(
        ix, (struct model_filter){
                .column = column, .op = MODEL_FILTER_ENTRY, .operand = value, .element = key});
}

static struct base_slice int32(int32_t v)
{
    uint8_t *p = base_arena_alloc(&arena, 4);
    base_put_be32(p, (uint32_t)v);
    return base_slice(p, 4);
}

static struct base_slice row_of(uint32_t column, struct base_slice value, bool dead)
{
    struct base_buf *out = base_arena_zalloc(&arena, sizeof *out);
    struct model_row_builder b;
    base_buf_init(out, 1 << 24);
    struct model_cell cell = {.column = column, .ts = 10, .value = value};
    if (dead)
        cell =
            (struct model_cell){.column = column, .ts = 10, .flags = MODEL_CELL_DEAD, .local_s = 1};
    ck_assert_int_eq(model_row_begin(&b, out, 10), BASE_OK);
    ck_assert_int_eq(model_row_put_cell(&b, &cell), BASE_OK);
    model_row_end(&b);
    struct base_slice copy;
    ck_assert_int_eq(base_arena_copy(&arena, base_buf_view(out), &copy), BASE_OK);
    base_buf_fini(out);
    return copy;
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 60);

TEST(every_kind_of_column_gives_its_terms)
{
    struct model_table *t =
        make_table(&arena, "lab", "t", "p a int; p b text; d c int; c e text; s st int; r v int");
    struct model_index indexes[] = {{7, S("i7"), 6, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
                                    {1, S("i1"), 1, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
                                    {2, S("i2"), 2, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
                                    {3, S("i3"), 3, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
                                    {4, S("i4"), 4, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
                                    {5, S("i5"), 5, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}}};
    struct model_indexer *ix = indexer(t, indexes, 6);
    struct base_buf pk, pkey, ckey;
    base_buf_init(&pk, 1 << 16);
    base_buf_init(&pkey, 1 << 16);
    base_buf_init(&ckey, 1 << 16);
    struct base_slice key[2] = {int32(5), S("five")};
    ck_assert_int_eq(model_pk_compose(key, 2, &pk, &err), BASE_OK);
    ck_assert_int_eq(model_pkey_put(base_buf_view(&pk), &pkey), BASE_OK);
    ck_assert_int_eq(
        model_ckey_put(model_type_scalar(MODEL_TYPE_INT), true, int32(-3), &ckey, NULL, &err),
        BASE_OK);
    ck_assert_int_eq(
        model_ckey_put(model_type_scalar(MODEL_TYPE_TEXT), false, S(""), &ckey, NULL, &err),
        BASE_OK);
    ck_assert_int_eq(model_ckey_end(MODEL_KEY_AT, &ckey), BASE_OK);
    walk(ix, base_buf_view(&pkey), row_of(5, int32(8), false), base_buf_view(&ckey),
         row_of(6, int32(9), false));
    ck_assert(finds(ix, 1, MODEL_FILTER_EQ, int32(5)) && !finds(ix, 1, MODEL_FILTER_EQ, int32(6)));
    ck_assert(finds(ix, 2, MODEL_FILTER_EQ, S("five")) && !finds(ix, 2, MODEL_FILTER_EQ, S("fiv")));
    ck_assert(finds(ix, 3, MODEL_FILTER_EQ, int32(-3)) && !finds(ix, 3, MODEL_FILTER_EQ, int32(3)));
    ck_assert(finds(ix, 4, MODEL_FILTER_EQ, S("")) && !finds(ix, 4, MODEL_FILTER_EQ, S("x")));
    ck_assert(finds(ix, 5, MODEL_FILTER_EQ, int32(8)) && !finds(ix, 5, MODEL_FILTER_EQ, int32(9)));
    ck_assert(finds(ix, 6, MODEL_FILTER_EQ, int32(9)) && !finds(ix, 6, MODEL_FILTER_EQ, int32(8)));
    for (size_t i = 0; i < 6; i++) {
        ck_assert_uint_eq(seen.count[i], 1);
        ck_assert_uint_eq(model_indexer_id(ix, i), i < 5 ? i + 1 : 7);
        ck_assert(model_indexer_is_partition_level(ix, i) == (i < 2 || i == 4));
    }
    /* A tombstone has no term. A row with only tombstones has none either, even for its key. */
    walk(ix, (struct base_slice){0}, row_of(5, int32(8), true), base_buf_view(&ckey),
         row_of(6, int32(9), true));
    for (size_t i = 0; i < 6; i++)
        ck_assert_uint_eq(seen.count[i], 0);
    base_buf_fini(&pk);
    base_buf_fini(&pkey);
    base_buf_fini(&ckey);
    model_indexer_release(ix);
}

/* Builds the row that an INSERT of a multi-cell value writes. */
static struct base_slice exploded_row(uint32_t column, const struct model_type *type,
                                      struct base_slice value)
{
    struct base_buf out;
    struct model_row_builder b;
    struct model_cell_splitter it;
    base_buf_init(&out, 1 << 24);
    ck_assert_int_eq(model_row_begin(&b, &out, 10), BASE_OK);
    ck_assert_int_eq(model_row_put_liveness(&b, 0, 0), BASE_OK);
    ck_assert_msg(model_cell_splitter_begin(&it, type, value, &err) == BASE_OK, "%s", err.text);
    for (uint8_t i = 0;; i++) {
        struct base_uuid item = {{0, 0, 0, i, 0, 0, 0x10, 0, 0x80}};
        struct model_cell cell = {.column = column, .ts = 10};
        bool end;
        ck_assert_msg(model_cell_splitter_next(&it, type->kind == MODEL_TYPE_LIST ? &item : NULL,
                                               &cell, &end, &err) == BASE_OK,
                      "%s", err.text);
        if (end)
            break;
        ck_assert_int_eq(model_row_put_cell(&b, &cell), BASE_OK);
    }
    model_cell_splitter_fini(&it);
    model_row_end(&b);
    struct base_slice copy;
    ck_assert_int_eq(base_arena_copy(&arena, base_buf_view(&out), &copy), BASE_OK);
    base_buf_fini(&out);
    return copy;
}

static struct base_slice random_normal(const struct model_type *type)
{
    struct base_buf raw, normal;
    struct base_slice copy;
    base_buf_init(&raw, 1 << 24);
    base_buf_init(&normal, 1 << 24);
    random_value(&rng, type, false, &raw);
    ck_assert_msg(model_value_normalize(type, base_buf_view(&raw), &normal, &err) == BASE_OK, "%s",
                  err.text);
    ck_assert_int_eq(base_arena_copy(&arena, base_buf_view(&normal), &copy), BASE_OK);
    base_buf_fini(&raw);
    base_buf_fini(&normal);
    return copy;
}

static void check_collection(struct model_table *t, const struct model_type *type)
{
    bool map = type->kind == MODEL_TYPE_MAP;
    struct model_index indexes[] = {
        {1, S("values"), 2, MODEL_INDEX_VALUES, {0}, 0, 0, 0, 0, {0}},
        {2, S("keys"), 2, MODEL_INDEX_KEYS, {0}, 0, 0, 0, 0, {0}},
        {3, S("entries"), 2, MODEL_INDEX_ENTRIES, {0}, 0, 0, 0, 0, {0}}};
    ((struct model_column *)(uintptr_t)&t->columns[1])->type = type;
    struct model_indexer *ix = indexer(t, indexes, map ? 3 : 1);
    struct base_slice value = random_normal(type), element;
    walk(ix, (struct base_slice){0}, (struct base_slice){0}, S("\x20"),
         exploded_row(2, type, value));
    struct model_elements it;
    ck_assert(model_elements_begin(&it, type, value));
    uint32_t count = it.left;
    struct base_slice before = {0};
    for (uint32_t i = 0; i < count; i++) {
        bool is_null, key = map && i % 2 == 0;
        ck_assert(model_elements_next(&it, &element, &is_null) && !is_null);
        ck_assert(finds(ix, 2, key ? MODEL_FILTER_CONTAINS_KEY : MODEL_FILTER_CONTAINS, element));
        ck_assert(!map || key || finds_entry(ix, 2, before, element));
        before = element;
    }
    ck_assert_uint_eq(seen.count[0], map ? count / 2 : count);
    model_indexer_release(ix);
}

TEST(elements_of_collections_are_found)
{
    struct model_table *t = make_table(&arena, "lab", "t", "p k int; r v int");
    for (int i = 0; i < 300; i++) {
        struct model_type *type = base_arena_zalloc(&arena, sizeof *type);
        const struct model_type **params = base_arena_zalloc(&arena, 2 * sizeof *params);
        static const enum model_type_kind kinds[] = {MODEL_TYPE_LIST, MODEL_TYPE_SET,
                                                     MODEL_TYPE_MAP};
        params[0] = model_type_freeze(&arena, random_type(&rng, &arena, 1, true));
        params[1] = model_type_freeze(&arena, random_type(&rng, &arena, 1, true));
        *type = (struct model_type){
            .kind = kinds[i % 3], .params = params, .param_count = i % 3 == 2 ? 2 : 1};
        check_collection(t, type);
    }
}

/* Values that are equal by model_value_compare() have equal terms. Short unequal values have
 * unequal terms. */
TEST(terms_are_equal_as_values_are)
{
    struct model_table *t = make_table(&arena, "lab", "t", "p k int; r v int");
    struct model_index index = {1, S("i"), 2, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}};
    int equal = 0;
    for (int i = 0; i < 3000; i++) {
        const struct model_type *type =
            model_type_freeze(&arena, random_type(&rng, &arena, 2, true));
        ((struct model_column *)(uintptr_t)&t->columns[1])->type = type;
        struct model_indexer *ix = indexer(t, &index, 1);
        struct base_buf a, b;
        base_buf_init(&a, 1 << 24);
        base_buf_init(&b, 1 << 24);
        random_value(&rng, type, true, &a);
        random_value(&rng, type, true, &b);
        int c = model_value_compare(type, base_buf_view(&a), base_buf_view(&b));
        walk(ix, (struct base_slice){0}, (struct base_slice){0}, S("\x20"),
             row_of(2, base_buf_view(&a), false));
        ck_assert_uint_eq(seen.count[0], 1);
        ck_assert(finds(ix, 2, MODEL_FILTER_EQ, base_buf_view(&a)));
        bool found = finds(ix, 2, MODEL_FILTER_EQ, base_buf_view(&b));
        equal += c == 0;
        ck_assert_msg(c != 0 || found, "equal values, unequal terms");
        ck_assert_msg(c == 0 || !found || a.len > 300 || b.len > 300,
                      "unequal values, equal terms");
        base_buf_fini(&a);
        base_buf_fini(&b);
        model_indexer_release(ix);
    }
    ck_assert_int_gt(equal, 20);
}

TEST(long_values_are_cut_alike_on_both_sides)
{
    struct model_table *t = make_table(&arena, "lab", "t", "p k int; r v text; r s set<text>");
    struct model_index indexes[] = {{1, S("i"), 2, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
                                    {2, S("j"), 3, MODEL_INDEX_VALUES, {0}, 0, 0, 0, 0, {0}}};
    struct model_indexer *ix = indexer(t, indexes, 2);
    for (size_t len = 1000; len < 1100; len++) {
        char *text = base_arena_zalloc(&arena, 4 + 4 + len);
        for (size_t i = 0; i < len; i++)
            text[8 + i] = (char)(i % 3 ? 'a' : 0); /* escaping lengthens the term */
        base_put_be32((uint8_t *)text, 1);
        base_put_be32((uint8_t *)text + 4, (uint32_t)len);
        struct base_slice value = base_slice(text + 8, len);
        walk(ix, (struct base_slice){0}, (struct base_slice){0}, S("\x20"),
             row_of(2, value, false));
        ck_assert(finds(ix, 2, MODEL_FILTER_EQ, value));
        walk(ix, (struct base_slice){0}, (struct base_slice){0}, S("\x20"),
             exploded_row(3, model_table_column(t, S("s"))->type, base_slice(text, 8 + len)));
        ck_assert(finds(ix, 3, MODEL_FILTER_CONTAINS, value));
    }
    model_indexer_release(ix);
}

TEST(what_no_index_serves_is_not_looked_up)
{
    struct model_table *t = make_table(&arena, "lab", "t", "p k int; r v int; r m map<int, int>");
    struct model_index indexes[] = {{1, S("i"), 2, MODEL_INDEX_VALUE, {0}, 0, 0, 0, 0, {0}},
                                    {2, S("j"), 3, MODEL_INDEX_KEYS, {0}, 0, 0, 0, 0, {0}}};
    struct model_indexer *ix = indexer(t, indexes, 2);
    struct model_filter filters[] = {
        {.column = 2, .op = MODEL_FILTER_LT, .operand = S("not an int")},
        {.column = 2, .op = MODEL_FILTER_NE, .operand = int32(1)},
        {.column = 3, .op = MODEL_FILTER_CONTAINS, .operand = int32(1)},
        {.column = 9, .op = MODEL_FILTER_EQ, .operand = int32(1)},
        {.column = 2, .op = MODEL_FILTER_EQ, .operand = S("not an int")}};
    for (size_t i = 0; i < BASE_COUNT(filters); i++)
        ck_assert_msg(!find_lookup(ix, &filters[i], 1).ranges, "filter %zu", i);
    /* A stored value that is not a valid int yields no term and no error. */
    walk(ix, (struct base_slice){0}, (struct base_slice){0}, S("\x20"),
         row_of(2, S("not an int"), false));
    ck_assert_uint_eq(seen.count[0], 0);
    model_indexer_release(ix);
    t->index_count = 0;
    ck_assert_int_eq(model_indexer_new(t, &ix, &err), BASE_OK);
    ck_assert_ptr_null(ix);
}

/* Vectors. */

static struct base_slice vector_of(const float *components, uint32_t count)
{
    uint8_t *bytes = base_arena_alloc(&arena, 4 * count);
    for (size_t i = 0; i < count; i++) {
        uint32_t bits;
        memcpy(&bits, &components[i], sizeof bits);
        base_put_be32(bytes + 4 * i, bits);
    }
    return base_slice(bytes, 4 * count);
}

TEST(distances_agree_with_their_definitions_at_any_scale)
{
    for (uint32_t n = 1; n <= 70; n++) {
        const float scale = (const float[]){1, 1e35f, 1e-40f}[n % 3];
        float a[70], b[70];
        double ab = 0, aa = 0, bb = 0, distance;
        for (size_t i = 0; i < n; i++) {
            const double x = a[i] = scale * ((float)rng_below(&rng, 1000) - 499.3f);
            const double y = b[i] = scale * ((float)rng_below(&rng, 1000) - 499.7f);
            ab += x * y;
            aa += x * x;
            bb += y * y;
        }
        const double expected[] = {0, 1 - ab / sqrt(aa * bb), -ab, sqrt(aa + bb - 2 * ab)};
        const struct base_slice usable = vector_of(b, n);
        b[rng_below(&rng, n)] = n % 2 ? NAN : INFINITY;
        for (enum model_metric m = MODEL_METRIC_COSINE; m <= MODEL_METRIC_EUCLIDEAN; m++) {
            struct model_nearest q;
            ck_assert_int_eq(model_nearest_init(&q, m, n, vector_of(a, n), &arena, &err), BASE_OK);
            ck_assert(model_nearest_measure(&q, usable, &distance));
            ck_assert(fabs(distance - expected[m]) <=
                      1e-9 * (fabs(expected[m]) + (m == MODEL_METRIC_COSINE)));
            ck_assert(model_nearest_measure(&q, vector_of(a, n), &distance));
            ck_assert(distance == 0 || m == MODEL_METRIC_DOT_PRODUCT);
            ck_assert(!model_nearest_measure(&q, vector_of(b, n), &distance));
            ck_assert_int_eq(model_nearest_check(m, n, vector_of(b, n), &err), BASE_E_INVALID);
            ck_assert(model_nearest_measure(&q, vector_of((const float[70]){0}, n), &distance) ==
                      (m != MODEL_METRIC_COSINE));
        }
    }
}

TEST(a_search_continues_in_order_after_it_has_missed_a_row)
{
    struct model_nearest q;
    struct model_ranking ranking;
    struct model_live_row row;
    const struct model_order order = {.column = 2, .nearest = &q};
    const struct model_ranking_config config = {
        .table = make_table(&arena, "lab", "t", "p k int; r v vector<float, 1>"),
        .orders = &order,
        .order_count = 1,
        .wanted = 2,
        .bytes_max = 1 << 20};
    ck_assert_int_eq(model_nearest_init(&q, MODEL_METRIC_DOT_PRODUCT, 1, vector_of(&(float){-1}, 1),
                                        &arena, &err),
                     BASE_OK);
    model_ranking_init(&ranking, &config);
    for (int next = -4, rounds = 0; next <= 30; next++) {
        for (const struct model_rank_limit *limit; !model_ranking_next(&ranking, &row); rounds++) {
            ck_assert_int_eq(model_ranking_begin_round(&ranking, &limit), BASE_OK);
            for (int k = rounds ? -5 : -4; k < 30; k++) {
                row = (struct model_live_row){
                    .pkey = int32(k), .row = row_of(2, vector_of(&(float){(float)k}, 1), false)};
                ck_assert_int_eq(model_ranking_add(&ranking, &row, true), BASE_OK);
            }
            model_ranking_end_round(&ranking);
        }
        ck_assert(base_slice_equal(row.pkey, next < 30 ? int32(next) : S("")));
    }
    model_ranking_fini(&ranking);
}
