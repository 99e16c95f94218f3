/* Tests that what a quorum has accepted can always be applied (docs/design/writes.md), and that a
 * partition which stays undecided is reported. Without these tests, a full change feed, a full
 * batchlog or large view updates could block a partition, or leave half of a batch. */
#include <string.h>

#include "base/clock.h"
#include "base/consistency.h"
#include "base/health/degraded.h"
#include "lsm/cdc/changes.h"
#include "model/row/condition.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "model/view/view.h"
#include "replication/core/core.h"
#include "replication/replication.h"
#include "tests/lib/ck.h"
#include "tests/sim/cluster_world.h"
#include "tests/unit/cql/parse/script.h"

enum { FEED_BYTES = 64 << 10, PIECE_BYTES = 2 << 10, ROWS = 1000, KEY = 7 };

static struct cluster_world w;
static size_t largest_piece;
static bool refuses_pieces; /* as Ringlet 0.8.0 does */

__typeof__(model_view_update) __real_model_view_update, __wrap_model_view_update;
int __wrap_model_view_update(struct model_view_writer *writer, struct base_slice mutations,
                             struct model_source *before, struct base_err *why)
{
    BASE_TRY(__real_model_view_update(writer, mutations, before, why));
    largest_piece = writer->out->len > largest_piece ? writer->out->len : largest_piece;
    return refuses_pieces && writer->cursor->ckey.len ? base_err_set(why, BASE_E_LIMIT, "too large")
                                                      : BASE_OK;
}

/* The cluster. */

static void define(const char *text)
{
    struct cql_statement *statement;
    struct cql_context at = context();
    ck_ok(cql_parse(&arena, S(text), &statement, &err), err);
    ck_ok(cql_analyze_ddl(&arena, statement, &at, &ddl, &err), err);
    cluster_world_change(&w, &ddl.change);
    ck_ok(finish(BASE_OK), err);
}

static void start_all(void)
{
    for (size_t i = 0; i < w.node_count; i++)
        if (!cluster_node_is_up(&w.nodes[i]))
            ck_assert_msg(cluster_node_start(&w.nodes[i], &err), "%s", err.text);
    ck_assert(cluster_run_until(&w, cluster_all_members_serve, NULL, 120 * CLUSTER_S));
    cluster_run(&w, 5 * CLUSTER_S);
}

static int note_log(void *ctx, const struct lsm_change_log *log)
{
    struct lsm_changes_at *at = ctx;
    at->log_id = log->id;
    return BASE_OK;
}

static int count_change(void *ctx, const struct lsm_change *change)
{
    struct base_reader in = base_reader(change->bytes);
    struct model_mutation m;
    *(size_t *)ctx += model_mutation_decode(&in, &m) && m.rows.end - m.rows.next < 1000;
    return BASE_OK;
}

/* Returns the number of changes in the node's feed, apart from those of fill_feed(). */
static size_t count_changes(struct cluster_node *node)
{
    struct lsm_changes_at at = {.table_id = table("fed")->id};
    size_t count = 0;
    cluster_node_sync_clock(node);
    ck_ok(lsm_changes_list_logs(node->store, at.table_id, note_log, &at, &err), err);
    ck_ok(lsm_changes_read(node->store, &at, SIZE_MAX, count_change, &count, &err), err);
    return count;
}

static void begin(unsigned nodes, unsigned copies, size_t batchlog_entries)
{
    struct cluster_options o;
    char text[128];
    cluster_options_init(&o);
    o.nodes = nodes;
    o.seed = 1;
    o.done_percent = 0;
    o.captures_changes = o.changes_block_writes = true;
    o.changes_size_max = FEED_BYTES;
    o.lsm.memtable_size_max = 16 * FEED_BYTES;
    o.config.view_updates_size_max = PIECE_BYTES;
    o.config.batchlog_entries_max = batchlog_entries;
    cluster_world_init(&w, &o, NULL);
    cluster_world_form(&w);

    snprintf(text, sizeof text,
             "CREATE KEYSPACE lab WITH replication = {'class': 'SimpleStrategy', "
             "'replication_factor': %u}",
             copies);
    define(text);
    define("CREATE TABLE plain (k int, c int, v blob, PRIMARY KEY (k, c))");
    define("CREATE TABLE fed (k int, c int, v blob, PRIMARY KEY (k, c)) WITH cdc = true");
    define("CREATE TABLE viewed (k int, c int, v blob, PRIMARY KEY (k, c))");
    define("CREATE MATERIALIZED VIEW by_v AS SELECT * FROM viewed WHERE v IS NOT NULL AND k IS NOT "
           "NULL AND c IS NOT NULL PRIMARY KEY (v, k, c)");
    start_all();

    for (size_t i = 0; i < w.node_count; i++)
        count_changes(&w.nodes[i]); /* A feed that nobody has read does not block writes. */
}

static void end(void)
{
    cluster_world_fini(&w);
    teardown();
}

/* Rows. */

static struct base_slice encode_pkey(int key)
{
    struct base_buf out;
    uint8_t value[4];
    base_put_be32(value, (uint32_t)key);
    base_buf_init_in_arena(&out, &arena, 64);
    ck_ok(model_pkey_put(base_slice(value, sizeof value), &out), err);
    return base_buf_view(&out);
}

static struct base_slice encode_ckey(unsigned row)
{
    struct base_buf out;
    uint8_t value[4];
    bool is_exact = true;
    base_put_be32(value, row);
    base_buf_init_in_arena(&out, &arena, 64);
    ck_ok(model_ckey_put(model_type_scalar(MODEL_TYPE_INT), false, base_slice(value, sizeof value),
                         &out, &is_exact, &err),
          err);
    ck_ok(model_ckey_end(MODEL_KEY_AT, &out), err);
    return base_buf_view(&out);
}

/* Appends a mutation that sets `count` rows to a value of `len` bytes. With a count of 0, it
 * deletes the partition. */
static void put_rows(struct base_buf *out, const char *name, int key, unsigned count, size_t len)
{
    static const uint8_t zeros[FEED_BYTES];
    const struct model_table *t = table(name);
    const int64_t ts = cluster_node_timestamp(&w.nodes[0]);
    const struct model_cell cell = {
        .column = model_table_column(t, S("v"))->id, .ts = ts, .value = {zeros, len}};
    struct model_row_builder builder;
    struct base_buf row;
    base_buf_init_in_arena(&row, &arena, len + 256);
    ck_ok(model_row_begin(&builder, &row, ts), err);
    ck_ok(model_row_put_cell(&builder, &cell), err);
    model_row_end(&builder);

    struct model_mutation_row_part *rows = base_arena_alloc(&arena, (count + 1) * sizeof *rows);
    for (unsigned i = 0; i < count; i++)
        rows[i] = (struct model_mutation_row_part){encode_ckey(i), base_buf_view(&row)};
    const struct model_deletion deletion =
        count ? MODEL_DELETION_NONE : (struct model_deletion){ts, ts / 1000000};
    ck_ok(model_mutation_put(out, t->id, encode_pkey(key), deletion, (struct base_slice){0}, NULL,
                             0, rows, count),
          err);
}

/* Returns the live rows of a table on all nodes together. A key of 0 selects all partitions. */
static size_t count_rows(const char *name, int key)
{
    size_t count = 0;
    for (struct cluster_node *node = w.nodes; node < w.nodes + w.node_count; node++) {
        struct model_read cmd = MODEL_READ_INIT;
        struct model_source *stored, *live;
        struct model_rows rows = {0};
        struct model_live_row row;
        cmd.table_id = table(name)->id;
        cmd.pkey = key ? encode_pkey(key) : cmd.pkey;
        cmd.slices = model_slices_all;
        cmd.now_s = base_clock_wall_s(&node->clock.base);
        const struct model_merge_options options = {
            .purge = {.now_s = cmd.now_s, .purgeable_ts = INT64_MAX, .live_only = true}};
        ck_ok(cluster_store_read(node, &cmd, &stored, &err), err);
        ck_ok(model_merge_open(&stored, 1, &options, &live, &err), err);

        model_rows_open(&rows, &cmd, table(name), live);
        do {
            ck_ok(model_rows_next(&rows, &row, &err), err);
            count += row.pkey.len > 0;
        } while (row.pkey.len);
        model_rows_close(&rows);
    }
    return count;
}

/* Fills the node's feed so far that it refuses even hints. */
static void fill_feed(struct cluster_node *node)
{
    cluster_node_sync_clock(node);
    for (int i = 0; i < 6; i++) {
        struct base_buf group;
        base_buf_init_in_arena(&group, &arena, SIZE_MAX);
        put_rows(&group, "fed", -1, 1, FEED_BYTES);
        ck_ok(lsm_write_owed_at(node->store, UINT64_MAX, base_buf_view(&group), 1, LSM_DURABLE_LOG,
                                0, &err),
              err);
    }
    cluster_work_post(node);
}

static void fill_all_feeds(void)
{
    for (size_t i = 0; i < w.node_count; i++)
        fill_feed(&w.nodes[i]);
}

/* Requests. */

struct request {
    struct repl_write write;
    bool is_done;
};

static void on_done(struct repl_write *write)
{
    BASE_CONTAINER(write, struct request, write)->is_done = true;
}

static struct request *start(struct model_write spec)
{
    struct request *r = base_arena_zalloc(&arena, sizeof *r);
    r->write = (struct repl_write){.spec = spec, .done = on_done};
    r->write.spec.consistency = BASE_CL_QUORUM;
    cluster_node_sync_clock(&w.nodes[0]);
    repl_write_start(w.nodes[0].repl, &r->write);
    return r;
}

/* The condition of a conditional write always holds. */
static struct request *start_write(const char *name, int key, unsigned rows, bool is_conditional)
{
    struct base_buf mutation, condition;
    base_buf_init_in_arena(&mutation, &arena, SIZE_MAX);
    base_buf_init_in_arena(&condition, &arena, SIZE_MAX);
    put_rows(&mutation, name, key, rows, 4);
    if (is_conditional) {
        ck_ok(base_buf_put_varint(&condition, 1), err);
        ck_ok(model_condition_put_row(&condition, MODEL_CONDITION_NOT_EXISTS, encode_ckey(ROWS)),
              err);
    }
    return start((struct model_write){.mutations = base_buf_view(&mutation),
                                      .mutation_count = 1,
                                      .condition = base_buf_view(&condition)});
}

/* Starts a logged batch of one row of `name`, and of ten partitions of another table. */
static struct request *start_batch(const char *name)
{
    struct base_buf mutations;
    base_buf_init_in_arena(&mutations, &arena, SIZE_MAX);
    put_rows(&mutations, name, KEY, 1, 4);
    for (int key = 1; key <= 10; key++)
        put_rows(&mutations, "plain", key, 1, 4);
    return start((struct model_write){
        .mutations = base_buf_view(&mutations), .mutation_count = 11, .logged = true});
}

static bool is_done(struct cluster_world *world, void *request)
{
    (void)world;
    return ((struct request *)request)->is_done;
}

static const struct repl_outcome *await(struct request *r)
{
    ck_assert(cluster_run_until(&w, is_done, r, 60 * CLUSTER_S));
    return &r->write.outcome;
}

static void expect_success(struct request *r)
{
    const struct repl_outcome *outcome = await(r);
    ck_assert_msg(outcome->rc == BASE_OK, "%s", outcome->err.text);
}

static void expect_feed_error(struct request *r)
{
    const struct repl_outcome *outcome = await(r);
    const char *text = outcome->err.text;
    ck_assert_msg(outcome->rc == BASE_E_NOSPACE && strstr(text, "lab.fed") &&
                      strstr(text, "cdc_total_space") && strstr(text, "nothing was written") &&
                      !strstr(text, "disk"),
                  "%s", text);
}

/* Conditions. */

static size_t count_undecided(void)
{
    size_t count = 0;
    for (size_t i = 0; i < w.node_count; i++)
        count += cluster_node_is_up(&w.nodes[i]) ? w.nodes[i].repl->undecided : 0;
    return count;
}

static size_t count_entries(void)
{
    size_t count = 0;
    for (size_t i = 0; i < w.node_count; i++)
        count += repl_get_stats(w.nodes[i].repl)->batches_kept;
    return count;
}

static bool has_accepted(struct cluster_world *world, void *unused)
{
    (void)world, (void)unused;
    return count_undecided() > 0;
}

static bool has_entries(struct cluster_world *world, void *count)
{
    (void)world;
    return count_entries() >= *(size_t *)count;
}

static bool is_complete(struct cluster_world *world, void *unused)
{
    (void)world, (void)unused;
    return count_undecided() == 0 && count_entries() == 0;
}

static void settle(void)
{
    cluster_run(&w, CLUSTER_S);
    ck_assert(cluster_run_until(&w, is_complete, NULL, 600 * CLUSTER_S));
}

/* Returns the reason for which the first node reports a partition of `name`, or "". */
static const char *get_stall(const char *name)
{
    static struct base_degraded report;
    repl_get_degraded(w.nodes[0].repl, &report);
    ck_assert(!base_degraded_has(report.states, BASE_DEGRADED_DISK_FULL));
    if (!base_degraded_has(report.states, BASE_DEGRADED_PARTITION_STALLED))
        return "";

    ck_assert_str_eq(report.stalls->keyspace, "lab");
    ck_assert_str_eq(report.stalls->table, name);
    ck_assert(strstr(report.causes[BASE_DEGRADED_PARTITION_STALLED], name));
    ck_assert(strstr(report.causes[BASE_DEGRADED_PARTITION_STALLED], report.stalls->reason));
    return report.stalls->reason;
}

TEST_GROUP(.name = "feeds", .setup = setup, .teardown = end, .timeout_s = 120);

TEST(a_full_feed_refuses_a_value_before_it_is_accepted)
{
    begin(3, 3, 1000);
    fill_all_feeds();
    expect_feed_error(start_write("fed", KEY, 1, true));
    ck_assert_uint_eq(count_undecided(), 0);
    expect_success(start_write("plain", KEY, 1, true));
}

TEST(an_accepted_value_exceeds_a_feed)
{
    begin(3, 3, 1000);
    struct request *r = start_write("fed", KEY, 1, true);
    ck_assert(cluster_run_until(&w, has_accepted, NULL, CLUSTER_S));
    fill_all_feeds();
    expect_success(r);

    settle();
    ck_assert_uint_eq(count_rows("fed", KEY), 3);
    for (size_t i = 0; i < w.node_count; i++)
        ck_assert_uint_ge(count_changes(&w.nodes[i]), 1);
}

/* The replica whose feed is full neither blocks the others nor grows. */
TEST(one_full_feed_blocks_no_majority)
{
    begin(4, 3, 1000);
    fill_feed(&w.nodes[1]);
    for (int key = 1; key <= 8; key++)
        expect_success(start_write("fed", key, 1, true));
    expect_success(start_batch("fed"));

    settle();
    ck_assert_uint_eq(count_changes(&w.nodes[1]), 0);
}

TEST(a_full_feed_refuses_a_batch_before_it_is_logged)
{
    begin(4, 3, 1000);
    fill_all_feeds();
    expect_feed_error(start_batch("fed"));

    settle();
    ck_assert_uint_eq(count_rows("plain", 0), 0);
    ck_assert_uint_eq(repl_get_stats(w.nodes[0].repl)->hints_created, 0);
}

/* The replicas store the entry themselves. The last one responds after the client's error. */
TEST(a_batch_that_two_full_feeds_refuse_may_take_effect)
{
    begin(3, 3, 1000);
    fill_feed(&w.nodes[0]);
    fill_feed(&w.nodes[1]);
    cluster_node_pause(&w.nodes[2]);
    const struct repl_outcome *outcome = await(start_batch("fed"));
    ck_assert_ptr_nonnull(strstr(outcome->err.text, "may still take effect as a whole"));

    cluster_node_resume(&w.nodes[2]);
    settle();
    ck_assert_uint_ge(count_rows("fed", KEY), 1);
    ck_assert_uint_ge(count_rows("plain", 0), 10);
}

TEST(a_logged_batch_exceeds_a_feed)
{
    begin(4, 3, 1000);
    struct request *r = start_batch("fed");
    ck_assert(cluster_run_until(&w, has_entries, &(size_t){1}, CLUSTER_S));
    fill_all_feeds();
    await(r);

    settle();
    ck_assert_uint_eq(count_rows("fed", KEY), 3);
    ck_assert_uint_eq(count_rows("plain", 0), 3 * 10);
}

TEST_GROUP(.name = "views", .setup = setup, .teardown = end, .timeout_s = 120);

/* Plain and conditional writes, with one replica and with three. */
TEST_LOOP(a_large_deletion_needs_little_memory, 0, 4)
{
    const unsigned copies = _i & 1 ? 3 : 1;
    begin(3, copies, 1000);
    expect_success(start_write("viewed", KEY, ROWS, _i & 2));
    settle();
    ck_assert_uint_eq(count_rows("by_v", 0), copies * ROWS);

    expect_success(start_write("viewed", KEY, 0, _i & 2));
    settle();
    ck_assert_uint_eq(count_rows("viewed", 0) + count_rows("by_v", 0), 0);
    ck_assert_uint_le(largest_piece, PIECE_BYTES + 256);
}

/* Nobody repeats the write, so only the replica itself can make the table follow its view. A
 * conditional write must be complete before its partition is read, so it has to use Paxos. */
TEST_LOOP(a_crash_between_pieces_completes_the_write, 0, 2)
{
    begin(1, 1, 1000);
    expect_success(start_write("viewed", KEY, ROWS, false));
    settle();

    start_write("viewed", KEY, 0, _i);
    ck_assert(cluster_run_until(&w, has_entries, &(size_t){4}, CLUSTER_S));
    ck_assert_uint_eq(count_rows("viewed", 0), ROWS);
    ck_assert_uint_lt(count_rows("by_v", 0), ROWS);
    ck_assert_uint_eq(count_undecided(), (size_t)_i);

    cluster_node_kill(&w.nodes[0], false);
    start_all();
    settle();
    ck_assert_uint_eq(count_rows("viewed", 0) + count_rows("by_v", 0), 0);
}

static unsigned piece_count;

/* Refuses two of three pieces, as a store does whose memtables are full. */
static enum repl_progress submit_overloaded(struct repl_store *store, struct repl_store_op *op)
{
    if (!op->includes_view_updates || piece_count++ % 3 == 0)
        return cluster_store_ops.submit(store, op);
    op->rc = base_err_set(&op->err, BASE_E_OVERLOADED, "the memtables are full");
    return REPL_DONE;
}

TEST(an_overloaded_store_wastes_no_piece)
{
    static struct repl_store_ops ops;
    begin(1, 1, 1000);
    ops = cluster_store_ops;
    ops.submit = submit_overloaded;
    w.nodes[0].store_port.ops = &ops;

    expect_success(start_write("viewed", KEY, ROWS, false));
    ck_assert_uint_eq(count_rows("by_v", 0), ROWS);
    settle();
}

/* So many partitions would collide with the long write in any small table of queues. */
TEST(a_long_write_delays_no_other_partition)
{
    struct request *others[1000];
    begin(1, 1, 100000);
    expect_success(start_write("viewed", KEY, 5 * ROWS, false));
    settle();

    start_write("viewed", KEY, 0, false);
    for (size_t i = 0; i < BASE_COUNT(others); i++)
        others[i] = start_write("viewed", KEY + 1 + (int)i, 1, false);
    for (size_t i = 0; i < BASE_COUNT(others); i++)
        expect_success(others[i]);
    ck_assert_uint_eq(count_rows("viewed", KEY), 5 * ROWS);
    settle();
}

/* The pieces of one write far exceed the batchlog's limit. New writes are refused meanwhile. */
TEST(an_accepted_value_exceeds_the_batchlog)
{
    begin(3, 3, 2);
    expect_success(start_write("viewed", KEY, ROWS, true));
    ck_assert(cluster_run_until(&w, has_entries, &(size_t){12}, CLUSTER_S));
    ck_assert_int_ne(await(start_write("viewed", KEY + 1, 1, false))->rc, BASE_OK);

    settle();
    ck_assert_uint_eq(count_rows("viewed", KEY), 3 * ROWS);
}

TEST_GROUP(.name = "stalls", .setup = setup, .teardown = end, .timeout_s = 120);

/* Ringlet 0.8.0 left such a value on the disks of all replicas. */
TEST(a_blocked_partition_is_reported_and_heals_at_the_upgrade)
{
    begin(3, 3, 1000);
    refuses_pieces = true;
    await(start_write("viewed", KEY, ROWS, true));
    ck_assert_str_eq(get_stall("viewed"), "");
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_uint_eq(count_undecided(), 3);
    ck_assert_str_eq(get_stall("viewed"), base_err_describe(BASE_E_LIMIT));

    for (size_t i = 0; i < w.node_count; i++)
        cluster_node_kill(&w.nodes[i], true);
    refuses_pieces = false;
    start_all();
    settle();
    ck_assert_uint_eq(count_rows("viewed", KEY), 3 * ROWS);
    ck_assert_uint_eq(count_rows("by_v", 0), 3 * ROWS);
    ck_assert_str_eq(get_stall("viewed"), "");
}

TEST(a_partition_without_a_majority_is_reported)
{
    begin(3, 3, 1000);
    start_write("plain", KEY, 1, true);
    ck_assert(cluster_run_until(&w, has_accepted, NULL, CLUSTER_S));
    cluster_node_kill(&w.nodes[1], false);
    cluster_node_kill(&w.nodes[2], false);
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_str_eq(get_stall("plain"), "no majority has decided it");
    ck_assert_ptr_nonnull(strstr(base_degraded_states[BASE_DEGRADED_PARTITION_STALLED].remedy,
                                 "replicas that are down"));

    start_all();
    settle();
    ck_assert_str_eq(get_stall("plain"), "");
}
