/* Tests that a record which protects a write outlives a power cut until that write is durable
 * (replication/core/sync.h). The commit logs are synced every ten seconds.
 *
 * Each scenario is run with the power cut at many moments. It is also run with stores that only
 * pretend to sync, and must then lose something, so that it cannot pass for the wrong reason. */
#include "tests/unit/replication/write/write_lib.h"

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "model/schema/change.h"
#include "replication/core/sync.h"
#include "replication/replication.h"

enum { MOMENTS = 40, ROWS = 12 };

static enum cluster_canary canary;
static bool has_hints, is_fast;

static void tune(struct cluster_options *o)
{
    o->lsm.sync = LSM_SYNC_PERIODIC;
    o->lsm.sync_period_ns = 10 * CLUSTER_S;
    o->config.hinted_handoff_enabled = has_hints;
    o->canary = canary;
    if (is_fast)
        o->delay_min_ns = o->delay_max_ns = CLUSTER_MS / 20;
}

static void begin(unsigned nodes, unsigned rf, unsigned moment)
{
    wt_init(&(struct wt_options){.nodes = nodes, .rf = rf, .tune = tune, .seed = 1 + moment});
    wt_start_all();
    ck_assert(cluster_run_until(&w, cluster_all_members_serve, NULL, 120 * CLUSTER_S));
}

static void cut_power(size_t first, size_t count)
{
    for (size_t node = first; node < first + count; node++)
        cluster_node_kill(&w.nodes[node], true);
    for (size_t node = first; node < first + count; node++)
        wt_start(node);
}

static void put_rows(int consistency)
{
    for (int k = 0; k < ROWS; k++)
        ck_assert_int_eq(wt_put(0, k, 1, "x", consistency), BASE_OK);
}

static int count_rows(size_t first, size_t count)
{
    int rows = 0;
    for (size_t node = first; node < first + count; node++)
        for (int k = 0; k < ROWS; k++)
            rows += wt_get(node, k, 1)[0] != 0;
    return rows;
}

/* Leaves nodes 0 and 1 with durable rows that node 2, which is up again, has missed. */
static void miss_rows(void)
{
    cluster_node_kill(&w.nodes[2], false);
    wt_settle();
    put_rows(BASE_CL_QUORUM);
    cluster_run(&w, 15 * CLUSTER_S);
    wt_start(2);
}

static bool has_row(struct cluster_world *world, void *ctx)
{
    (void)world, (void)ctx;
    return count_rows(2, 1) > 0;
}

/* The scenarios. Each returns whether nothing was lost. */

static bool hints_reach_their_replica(unsigned moment)
{
    has_hints = true;
    begin(3, 3, moment);
    miss_rows();

    ck_assert(cluster_run_until(&w, has_row, NULL, 60 * CLUSTER_S));
    cluster_run(&w, moment * CLUSTER_MS / 2);
    cut_power(2, 1);

    cluster_run(&w, 60 * CLUSTER_S);
    return count_rows(2, 1) == ROWS;
}

static bool batch_is_atomic(unsigned moment)
{
    struct wt_write batch;
    has_hints = true;
    begin(4, 1, moment);

    wt_write_init(&batch, BASE_CL_ONE);
    batch.write.spec.logged = true;
    for (int k = 0; k < ROWS; k++)
        wt_add(&batch, 0, k, 1, "x", 0);
    wt_begin(&batch, 0);
    cluster_run(&w, moment * moment * CLUSTER_MS / 4);
    cut_power(moment % 2, 4 - moment % 2);

    cluster_run(&w, 60 * CLUSTER_S);
    const bool is_acknowledged = batch.done && batch.write.outcome.rc == BASE_OK;
    wt_write_fini(&batch);
    return count_rows(0, 4) == ROWS || (count_rows(0, 4) == 0 && !is_acknowledged);
}

/* Node 2 misses the first of two conditional writes to a partition, and node 1 loses power during
 * the second, which replaces the accepted value. */
static bool replaced_proposal_stays_on_a_majority(unsigned moment)
{
    struct wt_write first, second;
    has_hints = false;
    begin(3, 3, moment);
    cluster_run(&w, CLUSTER_S); /* an acceptor refuses to vote until its state is loaded */

    w.options.lost_verb = REPL_VERB_READ; /* node 2 must not catch up after a late ACCEPT */
    wt_init_if_not_exists(&first, 0, 7, "unused");
    base_buf_reset(&first.mutations);
    first.write.spec.mutation_count = 0;
    wt_add(&first, 0, 7, 2, "first", 0);
    wt_isolate(2, true);
    wt_begin(&first, 0);
    ck_assert_int_eq(wt_finish(&first), BASE_OK);
    cluster_run(&w, 5 * CLUSTER_MS);

    wt_isolate(2, false);
    wt_init_if_not_exists(&second, 0, 7, "second");
    wt_begin(&second, 0);
    cluster_run(&w, moment * CLUSTER_MS / 8);
    cluster_node_kill(&w.nodes[1], true);
    (void)wt_finish(&second);
    wt_start(1);

    cluster_run(&w, 60 * CLUSTER_S);
    wt_write_fini(&first);
    wt_write_fini(&second);
    return wt_get(1, 7, 2)[0] || wt_get(2, 7, 2)[0];
}

static bool rows_are_durable_before_a_drop(unsigned moment)
{
    const struct model_option replication[] = {
        {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("SimpleStrategy")},
        {BASE_SLICE_LIT("replication_factor"), BASE_SLICE_LIT("1")}};
    const struct model_keyspace old = {.name = BASE_SLICE_LIT("old"),
                                       .replication = {replication, 2}};
    begin(3, 1, moment);
    wt_change(0, &(struct model_change){.kind = MODEL_CHANGE_KEYSPACE_CREATE,
                                        .keyspace = old.name,
                                        .keyspace_new = &old});

    put_rows(BASE_CL_ONE);
    wt_change(0, &(struct model_change){.kind = MODEL_CHANGE_KEYSPACE_DROP, .keyspace = old.name});
    cut_power(0, 3);
    return count_rows(0, 3) == ROWS;
}

static void note_end(struct repl_repair *repair)
{
    *(bool *)repair->ctx = true;
}

static bool has_ended(struct cluster_world *world, void *ctx)
{
    (void)world;
    return *(bool *)ctx;
}

/* The replica restarts in the middle of a slow repair, or loses power just after it. */
static bool successful_repair_is_durable(unsigned moment)
{
    bool is_over = false;
    struct repl_repair repair = {.after = INT64_MIN,
                                 .upto = INT64_MAX,
                                 .bytes_s = moment % 2 ? 10 : 0,
                                 .done = note_end,
                                 .ctx = &is_over};
    has_hints = false;
    begin(3, 3, moment);
    miss_rows();
    wt_settle();

    cluster_node_sync_clock(&w.nodes[0]);
    repl_repair_start(w.nodes[0].repl, &repair);
    ck_assert(cluster_run_until(&w, has_row, NULL, 60 * CLUSTER_S));
    if (moment % 2)
        cut_power(2, 1);
    ck_assert(cluster_run_until(&w, has_ended, &is_over, 600 * CLUSTER_S));
    cut_power(2, 1);

    ck_assert(moment % 2 || repair.outcome.rc == BASE_OK);
    return repair.outcome.rc != BASE_OK || count_rows(2, 1) == ROWS;
}

static bool (*const scenarios[])(unsigned moment) = {
    hints_reach_their_replica, batch_is_atomic, replaced_proposal_stays_on_a_majority,
    rows_are_durable_before_a_drop, successful_repair_is_durable};

/* Returns the first moment at which the scenario loses something, or MOMENTS. */
static unsigned find_loss(int scenario)
{
    for (unsigned moment = 0; moment < MOMENTS; moment++) {
        const bool is_intact = scenarios[scenario](moment);
        wt_end();
        if (!is_intact)
            return moment;
    }
    return MOMENTS;
}

TEST_LOOP(nothing_is_lost, 0, BASE_COUNT(scenarios))
{
    canary = CLUSTER_CANARY_NONE;
    ck_assert_uint_eq(find_loss(_i), MOMENTS);
}

TEST_LOOP(something_is_lost_without_syncs, 0, BASE_COUNT(scenarios))
{
    canary = CLUSTER_CANARY_UNSYNCED;
    ck_assert_uint_lt(find_loss(_i), MOMENTS);
}

/* Syncs that other requests perform. */

static int barrier_rc = -1;

static void note_barrier(struct repl *repl, struct repli_sync *sync, int rc)
{
    (void)repl, (void)sync;
    barrier_rc = rc;
}

/* A request covers a receipt only if it was sent later (0), and reached the same process (1). */
TEST_LOOP(only_a_later_sync_is_credited, 0, 2)
{
    struct repli_sync sync = {0};
    begin(3, 3, 0);
    struct repl *repl = w.nodes[0].repl;
    struct repli_receipt receipt = repli_own_receipt(w.nodes[1].repl);

    repli_event_begin(repl);
    repli_sync_add(repl, &sync, receipt);
    repli_sync_wait(repl, &sync, REPLI_SYNC_LAZY, note_barrier);
    repli_sync_credit(repl, receipt, repli_now(repl));
    repli_sync_credit(repl, repli_own_receipt(w.nodes[2].repl), repli_now(repl) + 1);
    ck_assert_int_eq(barrier_rc, -1);

    receipt.generation += (uint32_t)_i;
    repli_sync_credit(repl, receipt, repli_now(repl) + 1);
    repli_event_end(repl);
    ck_assert_int_eq(barrier_rc, _i ? BASE_E_STALE : BASE_OK);
    wt_end();
}

static int write_footprint(struct model_transaction *spec, struct base_err *err)
{
    (void)err;
    spec->mutations = spec->footprint;
    spec->mutation_count = 1;
    return BASE_OK;
}

static void note_commit(struct repl_transaction *transaction)
{
    *(bool *)transaction->ctx = true;
}

/* Writes a row of partition `k` in a transaction of node 3. Returns its `is_in_series`. */
static bool transact(int k)
{
    struct wt_write write;
    struct model_mutation m;
    wt_write_init(&write, BASE_CL_QUORUM);
    wt_add(&write, 3, k, 1, "x", 0);
    struct base_reader in = base_reader(base_buf_view(&write.mutations));
    ck_assert(model_mutation_decode(&in, &m));

    bool is_done = false;
    struct model_transaction spec = {.partitions =
                                         &(struct model_transaction_partition){m.table_id, m.pkey},
                                     .partition_count = 1,
                                     .footprint = base_buf_view(&write.mutations),
                                     .consistency = BASE_CL_QUORUM,
                                     .decide = write_footprint};
    struct repl_transaction transaction = {.spec = &spec, .done = note_commit, .ctx = &is_done};
    cluster_node_sync_clock(&w.nodes[3]);
    repl_transaction_start(w.nodes[3].repl, &transaction);
    ck_assert(cluster_run_until(&w, has_ended, &is_done, 10 * CLUSTER_S));

    ck_assert_int_eq(transaction.outcome.rc, BASE_OK);
    wt_write_fini(&write);
    return transaction.is_in_series;
}

TEST(series_of_transactions_shares_syncs)
{
    enum { COUNT = 60 };
    is_fast = true;
    wt_init(&(struct wt_options){.nodes = 3, .coordinator_only_count = 1, .rf = 3, .tune = tune});
    wt_start_all();
    wt_settle();
    ck_assert(!transact(0));

    const uint64_t before = w.net.by_verb[REPL_VERB_SYNC];
    for (int k = 1; k < COUNT; k++)
        ck_assert(transact(k));
    ck_assert_uint_lt(w.net.by_verb[REPL_VERB_SYNC] - before, COUNT / 2);

    /* The series ends at a partition that has just been written, and at a pause. */
    ck_assert(!transact(COUNT - 1));
    cluster_run(&w, CLUSTER_S);
    ck_assert(!transact(COUNT));
    wt_end();
}

/* The client has its result while the commit is still being written. Closing ends that write after
 * it has freed the state of Paxos. */
TEST(node_can_stop_during_a_series_of_transactions)
{
    is_fast = true;
    wt_init(&(struct wt_options){.nodes = 3, .coordinator_only_count = 1, .rf = 3, .tune = tune});
    wt_start_all();
    wt_settle();
    ck_assert(!transact(0));
    ck_assert(transact(1));

    cluster_node_kill(&w.nodes[3], false);
    wt_end();
}

static bool has_sent_sync(struct cluster_world *world, void *before)
{
    return world->net.by_verb[REPL_VERB_SYNC] > *(uint64_t *)before;
}

TEST(synced_write_keeps_its_timeout_if_a_replica_stops_before_the_sync)
{
    struct wt_write write;
    begin(3, 3, 0);
    uint64_t before = w.net.by_verb[REPL_VERB_SYNC];

    wt_write_init(&write, BASE_CL_ALL);
    write.write.spec.is_synced = true;
    write.write.timeout_ns = 200 * CLUSTER_MS;
    wt_add(&write, 0, 1, 1, "x", 0);
    wt_begin(&write, 0);
    ck_assert(cluster_run_until(&w, has_sent_sync, &before, CLUSTER_S));
    wt_isolate(2, true);

    cluster_run(&w, 300 * CLUSTER_MS);
    ck_assert(write.done);
    ck_assert_int_eq(write.write.outcome.rc, BASE_E_TIMEOUT);
    wt_write_fini(&write);
    cluster_run(&w, 30 * CLUSTER_S);
    wt_end();
}
