/* Randomized test of materialized view updates. Three replicas of a base table receive the same
 * writes in any order, and their view updates also arrive in any order. Either some writes reach a
 * replica only through repair, or one replica is permanently lost partway and the others receive
 * every write. In the end each view must have exactly the base table's live rows, with their
 * values, timestamps and TTLs. The same must hold for a view that is built in pieces from existing
 * rows. Without this test, a stale row could stay in a view, or a row that reappears could lack its
 * earlier cells.
 *
 * Many histories have only one or two timestamps, and they end while some cells have expired and
 * others have not, so that live, expiring, expired and deleted cells tie in every combination. */
#include <stdio.h>
#include <string.h>

#include "lsm/lsm.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "model/view/view.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"
#include "tests/lib/scale.h"
#include "tests/lib/view_lib.h"
#include "tests/unit/cql/parse/script.h"

enum { REPLICAS = 3, WRITES_MAX = 24, UPDATES_MAX = 4096 };

struct bytes {
    uint8_t *data;
    size_t len;
};
static struct bytes updates[UPDATES_MAX];
static size_t update_count;
static uint64_t rows_compared;

static void begin(uint64_t seed)
{
    vl.rng = rng_seeded(seed);
    vl.now_s = 1000;
    vl.ties = rng_one_in(&vl.rng, 2);
    vl.ts_max = vl.ties ? rng_between(&vl.rng, 1, 2) : 12;
    update_count = 0;
}

/* Reading. */

static struct model_source *open_read(struct lsm_overlay *store, const struct model_read *cmd,
                                      bool keep)
{
    struct model_source *raw, *merged;
    const struct model_merge_options options = {
        .purge = {.now_s = cmd->now_s, .purgeable_ts = INT64_MAX, .live_only = !keep},
        .keep_tombstones = keep};
    ck_ok(lsm_overlay_read(store, cmd, &raw, &err), err);
    ck_ok(model_merge_open(&raw, 1, &options, &merged, &err), err);
    return merged;
}

static void remember(const struct base_buf *out)
{
    struct base_reader in = base_reader(base_buf_view(out));
    struct model_mutation m;
    while (base_reader_left(&in)) {
        const uint8_t *start = in.next;
        ck_assert(model_mutation_decode(&in, &m) && model_mutation_check(&m));
        size_t len = (size_t)(in.next - start);
        ck_assert_uint_lt(update_count, UPDATES_MAX);
        updates[update_count].data = malloc(len);
        memcpy(updates[update_count].data, start, len);
        updates[update_count++].len = len;
    }
}

/* Applies mutations to a replica and records the resulting view updates. */
static void write_to(struct lsm_overlay *store, struct base_slice mutations)
{
    struct model_view_partition *partition;
    struct base_arena scratch;
    struct base_buf out;
    base_arena_init(&scratch);
    base_buf_init(&out, 1 << 20);
    ck_assert_int_eq(model_view_find_partitions(schema, mutations, &scratch, &partition), BASE_OK);
    for (; partition; partition = partition->next) {
        struct model_read cmd = MODEL_READ_INIT;
        struct model_view_writer w = {.table = partition->table, .now_s = vl.now_s, .out = &out};
        ck_assert_int_eq(model_view_prepare_read(&scratch, partition, &cmd), BASE_OK);
        struct model_source *before = open_read(store, &cmd, true);
        ck_ok(model_view_update(&w, base_buf_view(&partition->mutations), before, &err), err);
        before->ops->close(before);
    }
    remember(&out);
    struct base_reader in = base_reader(mutations);
    struct model_mutation m;
    while (base_reader_left(&in)) {
        const uint8_t *start = in.next;
        ck_assert(model_mutation_decode(&in, &m));
        ck_ok(lsm_overlay_apply(store, base_slice(start, (size_t)(in.next - start)), &err), err);
    }
    base_buf_fini(&out);
    base_arena_fini(&scratch);
}

/* Appends the store's whole partition `k` as one mutation, as repair would send it. */
static void content(struct lsm_overlay *store, int k, struct base_buf *out)
{
    struct model_range_deletion ranges[64];
    struct model_mutation_row_part rows[64];
    struct base_arena scratch;
    struct model_read cmd = MODEL_READ_INIT;
    struct base_buf pkey;
    struct model_partition partition;
    struct model_item item;
    size_t range_count = 0, row_count = 0;
    base_arena_init(&scratch);
    base_buf_init(&pkey, 64);
    vl_put_pkey(k, &pkey);
    cmd.table_id = vl.table->id;
    cmd.pkey = base_buf_view(&pkey);
    cmd.slices = model_slices_all;
    cmd.now_s = vl.now_s;
    struct model_source *source = open_read(store, &cmd, true);
    ck_ok(source->ops->partition(source, &partition, &err), err);
    while (partition.pkey.len) {
        ck_ok(source->ops->next(source, &item, &err), err);
        if (item.kind == MODEL_ITEM_END)
            break;
        struct base_slice ckey, row;
        ck_assert_int_eq(base_arena_copy(&scratch, item.ckey, &ckey), BASE_OK);
        if (item.kind == MODEL_ITEM_ROW) {
            ck_assert_int_eq(base_arena_copy(&scratch, item.row, &row), BASE_OK);
            rows[row_count++] = (struct model_mutation_row_part){ckey, row};
            continue;
        }
        if (!model_deletion_is_none(item.before))
            ranges[range_count - 1].hi = ckey;
        if (!model_deletion_is_none(item.after))
            ranges[range_count++] =
                (struct model_range_deletion){.lo = ckey, .deletion = item.after};
    }
    if (partition.pkey.len)
        ck_assert_int_eq(model_mutation_put(out, vl.table->id, base_buf_view(&pkey),
                                            partition.deletion, (struct base_slice){0}, ranges,
                                            range_count, rows, row_count),
                         BASE_OK);
    source->ops->close(source);
    base_buf_fini(&pkey);
    base_arena_fini(&scratch);
}

static void read_lines(struct lsm_overlay *store, const struct model_table *of,
                       const struct model_table *view, struct vl_lines *out)
{
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = of->id;
    cmd.slices = model_slices_all;
    cmd.now_s = vl.now_s;
    vl_read_lines(open_read(store, &cmd, false), &cmd, of, view, out);
}

static void compare(uint64_t seed, struct lsm_overlay *truth)
{
    static struct vl_lines expected, found;
    char what[32];
    snprintf(what, sizeof what, "seed %llu", (unsigned long long)seed);
    for (size_t v = 0; v < vl.table->view_count; v++) {
        const struct model_table *view = vl.table->views[v];
        struct lsm_overlay *store = lsm_overlay_new();
        for (size_t i = 0; i < update_count; i++) {
            struct base_slice bytes = base_slice(updates[i].data, updates[i].len);
            struct base_reader in = base_reader(bytes);
            struct model_mutation m;
            ck_assert(model_mutation_decode(&in, &m));
            if (base_uuid_equal(m.table_id, view->id))
                ck_ok(lsm_overlay_apply(store, bytes, &err), err);
        }
        read_lines(truth, vl.table, view, &expected);
        read_lines(store, view, view, &found);
        ck_assert(vl_equal(what, view, &expected, &found));
        rows_compared += expected.count;
        lsm_overlay_release(store);
    }
}

static void forget(void)
{
    for (size_t i = 0; i < update_count; i++)
        free(updates[i].data);
    update_count = 0;
}

/* Builds each view from the existing base rows and records the view updates. */
static void build(struct lsm_overlay *store)
{
    for (size_t v = 0; v < vl.table->view_count; v++) {
        struct model_view_scan scan = {0};
        struct base_buf out;
        const struct model_view_writer start = {
            .table = vl.table, .only = vl.table->views[v], .now_s = vl.now_s, .out = &out};
        base_buf_init(&out, 1 << 20);
        for (bool end = false; !end;) {
            struct model_read cmd = MODEL_READ_INIT;
            struct model_view_writer w = start;
            cmd.table_id = vl.table->id;
            ck_assert_int_eq(model_view_scan_prepare_read(&scan, INT64_MIN, INT64_MAX, &cmd),
                             BASE_OK);
            struct model_source *rows = open_read(store, &cmd, true);
            ck_ok(
                model_view_scan_rows(&scan, &w, rows, rng_below(&vl.rng, 3) * 100 + 1, &end, &err),
                err);
            rows->ops->close(rows);
            remember(&out);
            base_buf_reset(&out);
        }
        base_buf_fini(&out);
        model_view_scan_fini(&scan);
    }
}

/* Continues the history on views that were built after some cells had expired. */
static void write_after_build(uint64_t seed, struct lsm_overlay *store)
{
    struct base_buf write;
    base_buf_init(&write, 1 << 16);
    for (unsigned i = 0; i < 4; i++) {
        vl.now_s += (int64_t)rng_below(&vl.rng, 10);
        base_buf_reset(&write);
        vl_draw_write(&write);
        if (write.len)
            write_to(store, base_buf_view(&write));
    }
    compare(seed, store);
    base_buf_fini(&write);
}

static void run_seed(uint64_t seed)
{
    struct base_buf writes[WRITES_MAX];
    struct lsm_overlay *stores[REPLICAS], *truth = lsm_overlay_new();
    begin(seed);
    int64_t latest_s = vl.now_s;
    bool loses = rng_one_in(&vl.rng, 2); /* the first replica is lost */
    size_t count = 1 + (size_t)rng_below(&vl.rng, WRITES_MAX);
    for (size_t i = 0; i < count; i++) {
        base_buf_init(&writes[i], 1 << 16);
        vl_draw_write(&writes[i]);
        if (rng_one_in(&vl.rng, 4)) /* a batch */
            vl_draw_write(&writes[i]);
        struct base_reader in = base_reader(base_buf_view(&writes[i]));
        struct model_mutation m;
        while (base_reader_left(&in)) {
            const uint8_t *start = in.next;
            ck_assert(model_mutation_decode(&in, &m));
            ck_ok(lsm_overlay_apply(truth, base_slice(start, (size_t)(in.next - start)), &err),
                  err);
        }
    }
    for (size_t r = 0; r < REPLICAS; r++) {
        stores[r] = lsm_overlay_new();
        for (size_t i = 0; i < count; i++) { /* shuffle the writes for each replica */
            size_t with = (size_t)rng_below(&vl.rng, count);
            struct base_buf swap = writes[i];
            writes[i] = writes[with];
            writes[with] = swap;
        }
        vl.now_s = 1000;
        size_t end = loses && r == 0 ? (size_t)rng_below(&vl.rng, count + 1) : count;
        for (size_t i = 0; i < end; i++) {
            vl.now_s += (int64_t)rng_below(&vl.rng, 3);
            for (unsigned n = !loses && rng_one_in(&vl.rng, 5) ? 0
                              : rng_one_in(&vl.rng, 8)         ? 2
                                                               : 1;
                 n; n--)
                if (writes[i].len)
                    write_to(stores[r], base_buf_view(&writes[i]));
        }
        latest_s = vl.now_s > latest_s ? vl.now_s : latest_s;
    }
    vl.now_s = latest_s + (int64_t)rng_below(&vl.rng, 20);
    for (size_t r = loses; r < REPLICAS; r++)
        for (int k = 0; k < 2; k++) {
            struct base_buf all;
            base_buf_init(&all, 1 << 16);
            content(truth, k, &all);
            if (all.len)
                write_to(stores[r], base_buf_view(&all));
            base_buf_fini(&all);
        }
    for (size_t i = 0; i < update_count; i++) {
        size_t with = (size_t)rng_below(&vl.rng, update_count);
        struct bytes swap = updates[i];
        updates[i] = updates[with];
        updates[with] = swap;
    }
    compare(seed, truth);
    forget();
    build(truth);
    compare(seed, truth);
    write_after_build(seed, truth);
    forget();
    for (size_t i = 0; i < count; i++)
        base_buf_fini(&writes[i]);
    for (size_t r = 0; r < REPLICAS; r++)
        lsm_overlay_release(stores[r]);
    lsm_overlay_release(truth);
}

TEST_GROUP(.setup = setup, .teardown = teardown, .timeout_s = 300);

TEST(views_equal_their_table)
{
    lab();
    must("CREATE TABLE lab.t (k int, c int, a int, b int, d int, PRIMARY KEY (k, c))");
    must(
        "CREATE MATERIALIZED VIEW lab.by_a AS SELECT * FROM lab.t WHERE a IS NOT NULL AND k IS NOT "
        "NULL AND c IS NOT NULL PRIMARY KEY (a, k, c)");
    must("CREATE MATERIALIZED VIEW lab.by_b AS SELECT k, c, b, d FROM lab.t WHERE k IS NOT NULL "
         "AND c "
         "IS NOT NULL AND b IS NOT NULL PRIMARY KEY (k, b, c) WITH CLUSTERING ORDER BY (b DESC, c "
         "ASC)");
    must("CREATE MATERIALIZED VIEW lab.by_c AS SELECT k, c, b FROM lab.t WHERE k IS NOT NULL AND c "
         "IS "
         "NOT NULL PRIMARY KEY (c, k)");
    vl.table = table("t");
    vl.partitions = 2;
    ck_assert_uint_eq(vl.table->view_count, 3);
    for (uint64_t seed = test_seed(1); test_has_seed(seed, 4000); seed++)
        run_seed(seed);
    ck_assert_uint_gt(rows_compared, scale_rounds(4000));
}

/* Rewriting the whole collection would make its growth quadratic. */
TEST(an_element_updates_only_itself)
{
    lab();
    must("CREATE TABLE lab.t (k int, c int, m map<int, text>, PRIMARY KEY (k, c))");
    must("CREATE MATERIALIZED VIEW lab.by_c AS SELECT * FROM lab.t WHERE k IS NOT NULL AND c IS "
         "NOT NULL PRIMARY KEY (c, k)");
    const struct model_table *base = table("t");
    struct lsm_overlay *store = lsm_overlay_new();
    struct base_buf pkey, ckey, row, mutation;
    struct base_buf *bufs[] = {&pkey, &ckey, &row, &mutation};
    struct model_row_builder b;
    bool exact = true;
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_init_in_arena(bufs[i], &arena, 1000);
    begin(1);
    vl_put_pkey(1, &pkey);
    ck_ok(model_ckey_put(base->columns[1].type, false, BASE_SLICE_LIT("four"), &ckey, &exact, &err),
          err);
    ck_assert_int_eq(model_ckey_end(MODEL_KEY_AT, &ckey), BASE_OK);
    for (uint8_t i = 0; i < 5; i++) {
        const uint8_t path = (uint8_t)(3 * i % 5);
        const struct model_cell cell = {.column = base->columns[2].id,
                                        .ts = 1,
                                        .path = {&path, 1},
                                        .value = BASE_SLICE_LIT("v")};
        struct model_mutation update;
        struct base_slice view_ckey, view_row;
        base_buf_reset(&row);
        base_buf_reset(&mutation);
        ck_assert(model_row_begin(&b, &row, 1) == BASE_OK &&
                  model_row_put_cell(&b, &cell) == BASE_OK);
        model_row_end(&b);
        ck_assert_int_eq(model_mutation_put_row(&mutation, base->id, base_buf_view(&pkey),
                                                base_buf_view(&ckey), base_buf_view(&row)),
                         BASE_OK);
        write_to(store, base_buf_view(&mutation));
        ck_assert_uint_eq(update_count, i + 1u);
        struct base_reader in = base_reader(base_slice(updates[i].data, updates[i].len));
        ck_assert(model_mutation_decode(&in, &update) &&
                  model_mutation_next_row(&update.rows, &view_ckey, &view_row));
        ck_assert(base_slice_equal(view_row, base_buf_view(&row)));
        free(updates[i].data);
    }
    lsm_overlay_release(store);
}
