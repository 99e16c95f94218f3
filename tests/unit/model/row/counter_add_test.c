/* Tests the conversion of counter increments into the shard of the node that applies them. Without
 * these tests, a counter could reset after a backward clock step, include deleted counts, or lose
 * one of two increments in a mutation. */
#include <stdlib.h>

#include "base/arena.h"
#include "model/row/counter_add.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"

#define OK(expr) ck_assert_int_eq(expr, BASE_OK)

static const struct base_uuid table_id = {{1}}, own = {{2}}, other = {{3}};
static const uint8_t pkey_bytes[] = {0x80, 0, 0, 0, 0, 0, 0, 1, 7, 0x00, 0x01};
static const uint8_t ckey_bytes[] = {MODEL_KEY_AT};
static struct base_slice pkey, ckey;
static struct base_arena arena;
static struct base_err err;

/* A source of one partition, with at most one row and one static row. */
struct one_source {
    struct model_source source;
    struct base_slice row, static_row;
    bool row_returned;
};

static int one_partition(struct model_source *source, struct model_partition *out,
                         struct base_err *e)
{
    const struct one_source *s = (const struct one_source *)source;
    (void)e;
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    if (s->row.len || s->static_row.len) {
        out->pkey = pkey;
        out->static_row = s->static_row;
    }
    return BASE_OK;
}

static int one_next(struct model_source *source, struct model_item *out, struct base_err *e)
{
    struct one_source *s = (struct one_source *)source;
    (void)e;
    *out = (struct model_item){.kind = MODEL_ITEM_END};
    if (s->row.len && !s->row_returned)
        *out = (struct model_item){.kind = MODEL_ITEM_ROW, .ckey = ckey, .row = s->row};
    s->row_returned = true;
    return BASE_OK;
}

static const struct model_source_ops one_ops = {.partition = one_partition, .next = one_next};

/* Builds a row with one counter cell of one shard. */
static struct base_slice make_row(int64_t ts, struct base_uuid host, int64_t clock, int64_t count,
                                  struct model_deletion deletion)
{
    uint8_t context[MODEL_COUNTER_SHARD_LEN_MAX];
    struct model_row_builder b;
    struct base_buf out;
    const struct model_cell cell = {
        .column = 3,
        .ts = ts,
        .flags = MODEL_CELL_COUNTER,
        .value = {context, model_counter_encode(host.bytes, clock, count, context)}};
    base_buf_init_in_arena(&out, &arena, 1000);
    OK(model_row_begin(&b, &out, ts));
    if (!model_deletion_is_none(deletion))
        OK(model_row_put_deletion(&b, deletion));
    OK(model_row_put_cell(&b, &cell));
    model_row_end(&b);
    return base_buf_view(&out);
}

static struct base_slice make_mutation(struct base_slice row, struct base_slice static_row)
{
    struct base_buf out;
    const struct model_mutation_row_part part = {ckey, row};
    base_buf_init_in_arena(&out, &arena, 1000);
    OK(model_mutation_put(&out, table_id, pkey, MODEL_DELETION_NONE, static_row, NULL, 0, &part,
                          row.len ? 1 : 0));
    return base_buf_view(&out);
}

static struct model_mutation decode(struct base_slice mutation)
{
    struct base_reader in = base_reader(mutation);
    struct model_mutation m;
    ck_assert(model_mutation_decode(&in, &m));
    return m;
}

/* Applies the mutation to the stored row and returns the local shard's clock and count. */
static void add(struct base_slice mutation, struct base_slice stored, int64_t now, int64_t *clock,
                int64_t *count)
{
    struct one_source source = {.source.ops = &one_ops, .row = stored};
    struct base_arena scratch;
    struct base_buf out;
    struct model_mutation m;
    struct base_slice key, row;
    struct model_row decoded;
    struct model_cell cell;
    base_arena_init(&scratch);
    base_buf_init_in_arena(&out, &arena, 1000);
    m = decode(mutation);
    OK(model_counters_add(&m, &source.source, own, now, &scratch, &out, &err));
    base_arena_fini(&scratch);
    struct base_reader in = base_reader(base_buf_view(&out));
    ck_assert(model_mutation_decode(&in, &m) && model_mutation_check(&m) && m.row_count == 1);
    ck_assert(model_mutation_next_row(&m.rows, &key, &row) && model_row_decode(row, &decoded));
    struct model_cells it = model_cells_begin(&decoded);
    ck_assert_int_eq(model_cells_next(&it, &cell), 1);
    ck_assert(model_counter_get_shard(cell.value, own.bytes, clock, count));
    int64_t total;
    ck_assert(model_counter_total(cell.value, &total));
    ck_assert_int_eq(total, *count); /* no other shard contributes */
}

#define ADDS(mutation, stored, now, clock_, count_)                                                \
    do {                                                                                           \
        int64_t clock, count;                                                                      \
        add(mutation, stored, now, &clock, &count);                                                \
        ck_assert_int_eq(clock, clock_);                                                           \
        ck_assert_int_eq(count, count_);                                                           \
    } while (0)

static const struct base_slice nothing;

static void setup(void)
{
    base_arena_init(&arena);
    pkey = base_slice(pkey_bytes, sizeof pkey_bytes);
    ckey = base_slice(ckey_bytes, sizeof ckey_bytes);
}

static void teardown(void)
{
    base_arena_fini(&arena);
}

TEST_GROUP(.setup = setup, .teardown = teardown);

TEST(increment_adds_to_local_shard)
{
    const struct model_deletion none = MODEL_DELETION_NONE;
    struct base_slice m = make_mutation(make_row(50, (struct base_uuid){{9}}, 1, 5, none), nothing);
    ADDS(m, nothing, 100, 100, 5);
    ADDS(m, make_row(40, own, 90, 10, none), 100, 100, 15);
    ADDS(m, make_row(40, own, 120, 10, none), 100, 121, 15); /* the clock went back */
    ADDS(m, make_row(40, other, 90, 10, none), 100, 100, 5);
}

TEST(merged_increments_are_summed)
{
    const struct model_deletion none = MODEL_DELETION_NONE;
    struct model_mutation m[20];
    struct base_buf merged;
    for (uint8_t i = 0; i < 20; i++) /* more than are merged at once */
        m[i] = decode(
            make_mutation(make_row(50 + i, (struct base_uuid){{9, i}}, 1, i, none), nothing));
    base_buf_init_in_arena(&merged, &arena, 10000);
    OK(model_mutation_put_merged(&merged, m, 20, &arena));
    ADDS(base_buf_view(&merged), make_row(40, own, 90, 10, none), 100, 100, 200);
}

/* An increment does not build on a count that the same mutation deletes. */
TEST(deletions)
{
    const struct base_uuid drawn = {{9}};
    const struct model_deletion none = MODEL_DELETION_NONE, deletion = {45, 1};
    struct base_slice m = make_mutation(make_row(50, drawn, 1, 5, deletion), nothing);
    ADDS(m, make_row(40, own, 90, 10, none), 100, 100, 5);
    ADDS(m, make_row(46, own, 90, 10, none), 100, 100, 15);
    struct model_mutation decoded = decode(m);
    ck_assert(!model_counters_has_only_increments(&decoded));
    m = make_mutation(make_row(50, drawn, 1, 5, none), make_row(50, drawn, 1, 5, none));
    decoded = decode(m);
    ck_assert(model_counters_has_only_increments(&decoded));
}

TEST(static_counter_and_corrupt_row)
{
    const struct model_deletion none = MODEL_DELETION_NONE;
    struct base_slice row = make_row(50, (struct base_uuid){{9}}, 1, 5, none),
                      m_bytes = make_mutation(nothing, row);
    struct model_mutation m = decode(m_bytes);
    struct one_source source = {.source.ops = &one_ops,
                                .static_row = make_row(40, own, 90, 10, none)};
    struct base_buf out;
    struct model_mutation made;
    struct model_slices slices;
    int64_t total;
    base_buf_init_in_arena(&out, &arena, 1000);
    OK(model_counters_compute_slices(&arena, &m, &slices, &err));
    ck_assert_uint_eq(slices.count, 0);
    OK(model_counters_add(&m, &source.source, own, 100, &arena, &out, &err));
    struct base_reader in = base_reader(base_buf_view(&out));
    ck_assert(model_mutation_decode(&in, &made) && made.row_count == 0);
    struct model_row decoded;
    struct model_cell cell;
    ck_assert(model_row_decode(made.static_row, &decoded));
    struct model_cells it = model_cells_begin(&decoded);
    ck_assert_int_eq(model_cells_next(&it, &cell), 1);
    ck_assert(model_counter_total(cell.value, &total));
    ck_assert_int_eq(total, 15);
    source.static_row.len--;
    ck_assert_int_eq(model_counters_add(&m, &source.source, own, 100, &arena, &out, &err),
                     BASE_E_CORRUPT);
}
