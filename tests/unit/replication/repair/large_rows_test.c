/* Tests rows that small writes have grown beyond the size of a message, which is scaled down to
 * 1 KiB. A model holds the merge of all writes to each row. tests/proc/large_row_test covers the
 * real size. */
#include "tests/unit/replication/write/write_lib.h"

#include <inttypes.h>

#include "base/consistency.h"
#include "model/page/page.h"
#include "model/row/mutation.h"
#include "model/type/key.h"
#include "replication/core/core.h"
#include "replication/replication.h"
#include "tests/lib/ck.h"
#include "tests/lib/make_table.h"
#include "tests/lib/rng.h"

enum { MESSAGE_BYTES = 1024, PARTITIONS = 40, LARGE_PARTITIONS = 2, ELEMENTS = 60 };
enum { STATIC_COLUMN = 3, MAP_COLUMN = 4 };

static struct base_arena arena;
static struct model_table *table;
static struct rng rng;
static struct base_slice ckey;
static struct partition {
    struct base_slice pkey, static_row, row;
} model[PARTITIONS];

static void scale_down(struct cluster_options *o)
{
    o->config.hinted_handoff_enabled = false;
    o->config.repair_interval_ns = 0;
    o->config.num_tokens = 1;
    o->config.message_size_max = MESSAGE_BYTES;
    o->config.page_size_bytes = MESSAGE_BYTES / 4;
}

static struct base_buf new_buffer(void)
{
    struct base_buf buf;
    base_buf_init_in_arena(&buf, &arena, SIZE_MAX / 2);
    return buf;
}

/* Returns `n` as a clustering component or a map key. */
static struct base_buf encode_int(uint32_t n)
{
    struct base_buf key = new_buffer();
    struct base_err err;
    uint8_t value[4];
    bool exact = true;
    base_put_be32(value, n);
    ck_ok(model_ckey_put(table->columns[1].type, false, base_slice(value, 4), &key, &exact, &err),
          err);
    return key;
}

static void begin(const struct wt_options *options)
{
    wt_init(options);
    rng = rng_seeded(options->seed);
    base_arena_init(&arena);
    table =
        make_table(&arena, "wt", "large", "p k int; c c int; s s map<int,text>; r m map<int,text>");
    cluster_world_change(&w, &(struct model_change){.kind = MODEL_CHANGE_TABLE_CREATE,
                                                    .keyspace = table->keyspace,
                                                    .name = table->name,
                                                    .table_new = table,
                                                    .table_id = table->id});
    struct base_buf key = encode_int(0);
    ck_assert_int_eq(model_ckey_end(MODEL_KEY_AT, &key), BASE_OK);
    ckey = base_buf_view(&key);
    for (uint8_t k = 0; k < PARTITIONS; k++) {
        key = new_buffer();
        ck_assert_int_eq(model_pkey_put(base_slice((uint8_t[4]){0, 0, 0, k}, 4), &key), BASE_OK);
        model[k] = (struct partition){.pkey = base_buf_view(&key)};
    }
    for (size_t node = 0; node < options->nodes; node++)
        wt_start(node);
    wt_settle();
}

static void end(void)
{
    wt_end();
    base_arena_fini(&arena);
}

/* Returns the canonical merge of two versions of a row, either of which may be empty. */
static struct base_slice merge(struct base_slice a, struct base_slice b)
{
    const struct base_slice versions[] = {a.len ? a : b, b.len ? b : a};
    struct base_buf merged = new_buffer();
    if (versions[0].len)
        ck_assert_int_eq(model_row_merge(versions, 2, MODEL_DELETION_NONE, &merged), BASE_OK);
    return base_buf_view(&merged);
}

/* Writes or deletes a random element through node 0, and repeats that until it is acknowledged. */
static void write_element(size_t k, bool is_static)
{
    struct base_buf row = new_buffer(), path = encode_int((uint32_t)rng_below(&rng, ELEMENTS));
    struct model_row_builder b;
    char value[100];
    memset(value, 'a' + (int)rng_below(&rng, 26), sizeof value);
    const struct model_cell cell = {.column = is_static ? STATIC_COLUMN : MAP_COLUMN,
                                    .flags = rng_one_in(&rng, 10) ? MODEL_CELL_DEAD : 0,
                                    .ts = cluster_node_timestamp(&w.nodes[0]),
                                    .local_s = base_clock_wall_s(&w.nodes[0].clock.base),
                                    .path = base_buf_view(&path),
                                    .value = base_slice(value, sizeof value)};
    ck_assert(model_row_begin(&b, &row, cell.ts) == BASE_OK &&
              model_row_put_cell(&b, &cell) == BASE_OK);
    model_row_end(&b);
    const struct model_mutation_row_part part = {ckey, base_buf_view(&row)};
    for (int rc = BASE_E_TIMEOUT, tries = 0; rc != BASE_OK; tries++) {
        struct wt_write t;
        ck_assert_int_lt(tries, 100);
        wt_write_init(&t, BASE_CL_QUORUM);
        ck_assert_int_eq(model_mutation_put(&t.mutations, table->id, model[k].pkey,
                                            MODEL_DELETION_NONE,
                                            is_static ? part.row : (struct base_slice){0}, NULL, 0,
                                            &part, !is_static),
                         BASE_OK);
        t.write.spec.mutation_count = 1;
        wt_begin(&t, 0);
        rc = wt_finish(&t);
        wt_write_fini(&t);
    }
    struct base_slice *expected = is_static ? &model[k].static_row : &model[k].row;
    *expected = merge(*expected, part.row);
}

/* Grows the large partitions and writes to all others while `node` is down. */
static void write_without(size_t node, bool has_statics)
{
    cluster_node_kill(&w.nodes[node], false);
    wt_settle();
    for (size_t k = 0; k < PARTITIONS; k++)
        for (int i = 0; i < (k < LARGE_PARTITIONS ? ELEMENTS : 1); i++)
            write_element(k, has_statics && rng_one_in(&rng, 2));
    wt_start(node);
    wt_settle();
}

static struct model_read make_read(size_t node, size_t k)
{
    struct model_read cmd = MODEL_READ_INIT;
    cluster_node_sync_clock(&w.nodes[node]);
    cmd.table_id = table->id;
    cmd.pkey = model[k].pkey;
    cmd.slices = model_slices_all;
    cmd.now_s = base_clock_wall_s(&w.nodes[node].clock.base);
    return cmd;
}

/* Returns whether `source`, which it closes, has partition `k` of the model. */
static bool matches_model(struct model_source *source, size_t k)
{
    static const struct base_slice none;
    struct model_partition partition;
    struct model_item item = {0};
    struct base_err err;
    ck_ok(source->ops->partition(source, &partition, &err), err);
    if (partition.pkey.len)
        ck_ok(source->ops->next(source, &item, &err), err);
    const bool is_equal =
        base_slice_equal(merge(partition.static_row, none), model[k].static_row) &&
        base_slice_equal(merge(item.row, none), model[k].row);
    source->ops->close(source);
    return is_equal;
}

static bool is_stored(size_t node, size_t k)
{
    const struct model_read cmd = make_read(node, k);
    struct model_source *source;
    struct base_err err;
    ck_ok(cluster_store_read(&w.nodes[node], &cmd, &source, &err), err);
    return matches_model(source, k);
}

static bool is_done;

static bool has_ended(struct cluster_world *world, void *ctx)
{
    (void)world, (void)ctx;
    return is_done;
}

static void wait_for_end(void)
{
    ck_assert(cluster_run_until(&w, has_ended, NULL, 3600 * CLUSTER_S));
    is_done = false;
}

static void end_read(struct repl_read *read)
{
    (void)read;
    is_done = true;
}

static void end_repair(struct repl_repair *repair)
{
    (void)repair;
    is_done = true;
}

/* Reads a partition through `node`, and returns the result code. A result must match the model. */
static int read_partition(size_t node, size_t k, int consistency)
{
    const struct model_read cmd = make_read(node, k);
    struct repl_read read = {
        .cmd = &cmd, .table = table, .consistency = consistency, .done = end_read};
    struct model_source *page;
    struct base_err err;
    repl_read_start(w.nodes[node].repl, &read);
    wait_for_end();
    if (read.outcome.rc == BASE_OK) {
        ck_ok(model_page_open_source(read.page, false, NULL, &page, &err), err);
        ck_assert(matches_model(page, k));
    }
    repl_read_close(w.nodes[node].repl, &read);
    return read.outcome.rc;
}

static struct repl_outcome repair(size_t node, bool full)
{
    struct repl_repair request = {
        .after = INT64_MIN, .upto = INT64_MAX, .full = full, .done = end_repair};
    cluster_node_sync_clock(&w.nodes[node]);
    repl_repair_start(w.nodes[node].repl, &request);
    wait_for_end();
    return request.outcome;
}

static void with_faults(struct cluster_options *o)
{
    scale_down(o);
    o->done_percent = 50;
    o->loss_permille = 2;
    o->repeat_permille = 50;
    o->late_permille = 2;
    o->late_max_ns = 3 * CLUSTER_S;
}

TEST_GROUP(.timeout_s = 600);

/* Node 4 is a coordinator-only node, which accepts no requests. */
TEST_LOOP(reads_repairs_and_streaming_match_the_model, 0, 6)
{
    begin(&(struct wt_options){.nodes = 4,
                               .coordinator_only_count = 1,
                               .rf = 3,
                               .tune = with_faults,
                               .seed = 1u + (unsigned)_i});
    write_without(1, true);
    write_without(2, true);
    wt_start(4);
    cluster_run(&w, 10 * CLUSTER_S);
    for (int tries = 0; read_partition(4, 0, BASE_CL_QUORUM) != BASE_OK; tries++)
        ck_assert_int_lt(tries, 20);
    for (size_t node = 0; node < 4; node++)
        for (int tries = 0; repair(node, _i % 2).rc != BASE_OK; tries++)
            ck_assert_int_lt(tries, 5);
    wt_leave(3);
    for (size_t node = 0; node < 3; node++)
        for (size_t k = 0; k < PARTITIONS; k++)
            ck_assert_msg(is_stored(node, k), "node %zu, partition %zu", node, k);
    ck_assert_uint_gt(w.net.by_verb[REPL_VERB_PIECE], 0);
    ck_assert_uint_le(w.net.data_len_max, MESSAGE_BYTES);
    end();
}

/* The pieces of a row take several times as long as a read or a repair may wait for a reply. */
TEST(progress_postpones_the_deadline)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3, .tune = scale_down});
    write_without(2, false);
    w.options.delay_min_ns = 400 * CLUSTER_MS;
    const uint64_t began_ns = w.now_ns;
    ck_assert_int_eq(read_partition(1, 0, BASE_CL_ALL), BASE_OK);
    ck_assert_uint_gt(w.now_ns - began_ns, 2 * w.options.config.read_timeout_ns);
    ck_assert(is_stored(2, 0));
    ck_assert_int_eq(repair(0, true).rc, BASE_OK);
    ck_assert(is_stored(2, 1));
    end();
}

static bool limits_pages;

/* Scales the limit on the size of a page down from REPLI_BODY_SIZE_MAX. */
__typeof__(model_page_begin) __real_model_page_begin, __wrap_model_page_begin;
void __wrap_model_page_begin(struct model_page_writer *writer, bool reversed, int64_t now_s,
                             int64_t gc_before_s, const struct model_page_limits *limits,
                             struct base_buf *out)
{
    if (limits_pages && out->len_max == REPLI_BODY_SIZE_MAX) {
        base_buf_fini(out);
        base_buf_init(out, MESSAGE_BYTES);
    }
    __real_model_page_begin(writer, reversed, now_s, gc_before_s, limits, out);
}

/* A row that fits into no page cannot be repaired. */
TEST_LOOP(repair_skips_and_reports_a_bad_partition, 0, 3)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3, .tune = scale_down});
    write_without(2, false);
    limits_pages = true;
    const struct repl_outcome outcome = repair((size_t)_i, false);
    const int64_t a = model_token_get(model[0].pkey.data), b = model_token_get(model[1].pkey.data);
    char expected[100];
    snprintf(expected, sizeof expected, "wt.large: tokens (%" PRId64 ", %" PRId64 "]",
             (a < b ? a : b) - 1, a < b ? a : b);
    ck_assert_int_eq(outcome.rc, BASE_E_LIMIT);
    ck_assert_msg(strstr(outcome.err.text, expected), "%s", outcome.err.text);
    for (size_t k = 0; k < PARTITIONS; k++)
        ck_assert_msg(is_stored(2, k) == (k >= LARGE_PARTITIONS), "partition %zu", k);
    ck_assert_int_eq(repair((size_t)_i, false).rc, BASE_E_LIMIT); /* it was not marked repaired */
    limits_pages = false;
    end();
}

/* Each attempt succeeds with the page before the large row, which must not count as progress. */
TEST(repair_ends_if_a_page_always_times_out)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3, .tune = scale_down});
    write_without(2, false);
    w.options.lost_verb = REPL_VERB_PIECE;
    ck_assert_int_eq(repair(0, true).rc, BASE_E_TIMEOUT);
    end();
}
