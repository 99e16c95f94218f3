/* Tests the timestamp rule (model/row/overwrite/) on random partitions. A mutation whose timestamps
 * were raised must have the same visible effect as that mutation written far in the future.
 * Overlays serve as a small store. */
#include <stdio.h>

#include "base/arena.h"
#include "lsm/lsm.h"
#include "model/row/overwrite/overwrite.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"

enum { ROWS = 4, TIMES = 12, FAR_FUTURE = 1000 };

static struct base_err err;
static struct base_arena arena;
static const uint8_t pkey_bytes[] = {0, 0, 0, 0, 0, 0, 0, 1, 'k', 0, 1};
static const struct base_uuid table_id = {{1}};

#define OK(call) BASE_ASSERT((call) == BASE_OK) /* ck_assert would log each of a million calls */

static struct base_slice make_ckey(uint64_t row, uint8_t position)
{
    const uint8_t bytes[] = {MODEL_KEY_NEXT, (uint8_t)row, position};
    struct base_slice ckey;
    OK(base_arena_copy(&arena, base_slice(bytes, sizeof bytes), &ckey));
    return ckey;
}

static struct model_deletion draw_deletion(struct rng *rng, int64_t offset)
{
    return (struct model_deletion){offset + (int64_t)rng_below(rng, TIMES), 1};
}

/* Columns 1 and 2 are simple, and column 3 is a collection of up to three elements. */
static struct base_slice draw_row(struct rng *rng, int64_t offset, bool is_static)
{
    static const uint8_t paths[] = {1, 2, 3};
    struct model_row_builder builder;
    struct base_buf row;
    base_buf_init_in_arena(&row, &arena, 4096);
    OK(model_row_begin(&builder, &row, offset + (int64_t)rng_below(rng, TIMES)));
    if (!is_static && rng_one_in(rng, 2))
        OK(model_row_put_liveness(&builder, 0, 0));
    if (!is_static && rng_one_in(rng, 5))
        OK(model_row_put_deletion(&builder, draw_deletion(rng, offset)));
    for (uint32_t i = 1; i <= 6; i++) {
        const uint64_t value = rng_u64(rng);
        struct model_cell cell = {.column = i < 3 ? i : 3, .ts = draw_deletion(rng, offset).ts};
        if (i == 3)
            cell.flags = MODEL_CELL_COMPLEX_DELETION;
        else if (rng_one_in(rng, 4))
            cell.flags = MODEL_CELL_DEAD;
        else
            cell.value = base_slice((const uint8_t *)&value, sizeof value);
        if (i > 3)
            cell.path = base_slice(&paths[i - 4], 1);
        if (rng_one_in(rng, 2))
            OK(model_row_put_cell(&builder, &cell));
    }
    model_row_end(&builder);
    return base_buf_view(&row);
}

/* The same seed gives the same mutation, with `offset` added to its timestamps. */
static struct base_slice draw_mutation(uint64_t seed, int64_t offset)
{
    struct rng rng = rng_seeded(seed);
    struct model_range_deletion ranges[2];
    struct model_mutation_row_part rows[ROWS];
    struct base_buf out;
    size_t range_count = 0, row_count = 0;
    const struct model_deletion deletion =
        rng_one_in(&rng, 8) ? draw_deletion(&rng, offset) : MODEL_DELETION_NONE;
    while (range_count < BASE_COUNT(ranges) && rng_one_in(&rng, 3)) {
        const uint64_t lo = rng_below(&rng, ROWS), hi = lo + rng_below(&rng, 2);
        ranges[range_count++] = (struct model_range_deletion){make_ckey(lo, MODEL_KEY_BEFORE),
                                                              make_ckey(hi, MODEL_KEY_AFTER),
                                                              draw_deletion(&rng, offset)};
    }
    for (uint64_t i = 0; i < ROWS; i++) {
        rows[row_count] = (struct model_mutation_row_part){make_ckey(i, MODEL_KEY_AT),
                                                           draw_row(&rng, offset, false)};
        row_count += rows[row_count].row.len && rng_one_in(&rng, 2);
    }
    base_buf_init_in_arena(&out, &arena, 65536);
    OK(model_mutation_put(&out, table_id, base_slice(pkey_bytes, sizeof pkey_bytes), deletion,
                          draw_row(&rng, offset, true), ranges, range_count, rows, row_count));
    return base_buf_view(&out);
}

static struct model_source *open_merged(const struct base_slice *mutations, size_t count,
                                        struct model_slices slices, bool keep_tombstones)
{
    const struct model_merge_options options = {
        .keep_tombstones = keep_tombstones,
        .purge = {.gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    struct lsm_overlay *overlay = lsm_overlay_new();
    struct model_read *cmd = base_arena_alloc(&arena, sizeof *cmd);
    struct model_source *source, *merged;
    *cmd = MODEL_READ_INIT;
    cmd->table_id = table_id;
    cmd->pkey = base_slice(pkey_bytes, sizeof pkey_bytes);
    cmd->slices = slices;
    for (size_t i = 0; i < count; i++)
        ck_ok(lsm_overlay_apply(overlay, mutations[i], &err), err);
    ck_ok(lsm_overlay_read(overlay, cmd, &source, &err), err);
    lsm_overlay_release(overlay);
    ck_ok(model_merge_open(&source, source != NULL, &options, &merged, &err), err);
    return merged;
}

static void describe_row(struct base_slice ckey, struct base_slice encoded, struct base_buf *out)
{
    struct model_row row;
    struct model_cell cell;
    ck_assert(model_row_decode(encoded, &row));
    OK(base_buf_put_bytes(out, ckey));
    OK(base_buf_put_u8(out, row.flags & MODEL_ROW_LIVENESS));
    for (struct model_cells it = model_cells_begin(&row); model_cells_next(&it, &cell) > 0;)
        OK(base_buf_put_bytes(out, cell.value));
}

/* Returns the live data without timestamps. */
static struct base_slice describe(const struct base_slice *mutations, size_t count)
{
    struct model_source *source = open_merged(mutations, count, model_slices_all, false);
    struct model_partition partition;
    struct model_item item = {.kind = MODEL_ITEM_ROW};
    struct base_buf out;
    base_buf_init_in_arena(&out, &arena, 65536);
    ck_ok(source->ops->partition(source, &partition, &err), err);
    if (partition.pkey.len && partition.static_row.len)
        describe_row((struct base_slice){0}, partition.static_row, &out);
    while (partition.pkey.len && item.kind != MODEL_ITEM_END) {
        ck_ok(source->ops->next(source, &item, &err), err);
        if (item.kind == MODEL_ITEM_ROW)
            describe_row(item.ckey, item.row, &out);
    }
    source->ops->close(source);
    return base_buf_view(&out);
}

static struct model_mutation decode(struct base_slice encoded)
{
    struct base_reader in = base_reader(encoded);
    struct model_mutation m;
    ck_assert(model_mutation_decode(&in, &m) && model_mutation_check(&m));
    return m;
}

/* Two replicas hold one mutation each and summarize it for the footprint of the write. */
static void check_seed(uint64_t seed, enum model_overwrite_time time)
{
    struct base_slice all[] = {draw_mutation(3 * seed, 0), draw_mutation(3 * seed + 1, 0),
                               draw_mutation(3 * seed + 2, FAR_FUTURE)};
    const struct base_slice expected = describe(all, 3), write = draw_mutation(3 * seed + 2, 4);
    struct base_slice summaries[2], footprint;
    const struct model_overwrite rule = {
        .time = time, .commit_us = 5, .summaries = summaries, .summary_count = 2};
    struct model_mutation m = decode(write);
    struct model_slices slices;
    OK(model_overwrite_make_footprint(NULL, &m, false, &arena, &footprint));
    m = decode(footprint);
    OK(model_overwrite_find_slices(&m, 1, &arena, &slices));
    for (size_t i = 0; i < 2; i++) {
        struct model_source *stored = open_merged(&all[i], 1, slices, true);
        ck_ok(model_overwrite_summarize(NULL, &m, stored, 4, &arena, &summaries[i], &err), err);
        stored->ops->close(stored);
        if (summaries[i].len)
            (void)decode(summaries[i]);
    }
    ck_ok(model_overwrite_apply(write, &rule, &arena, &all[2], &err), err);
    (void)decode(all[2]);
    ck_assert_msg(base_slice_equal(describe(all, 3), expected), "seed %d", (int)seed);
}

TEST_GROUP(.timeout_s = 120);

TEST_LOOP(a_raised_write_is_wholly_visible, MODEL_OVERWRITE_OWN_TIME,
          MODEL_OVERWRITE_LATER_OF_BOTH + 1)
{
    for (uint64_t seed = 0; seed < 1000; seed++) {
        base_arena_init(&arena);
        check_seed(seed, (enum model_overwrite_time)_i);
        base_arena_fini(&arena);
    }
}
