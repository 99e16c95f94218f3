/* Tests multi-partition transactions with scripted cases and seeded fault injection, using
 * transfers between bank accounts. Guards against partial or duplicated transactions, write skew,
 * and reads of a total that never existed.
 *
 * The model is tests/lib/bank.h. Account k is row 1 of partition k. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/consistency.h"
#include "model/row/read.h"
#include "model/row/transaction.h"
#include "model/schema/change.h"
#include "model/type/key.h"
#include "replication/core/verbs.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/lib/bank.h"
#include "tests/lib/ck.h"
#include "tests/lib/rng.h"
#include "tests/lib/scale.h"
#include "tests/unit/replication/write/storm.h"

enum { ACCOUNTS = BANK_ACCOUNTS, CLIENTS = 6 };

struct job {
    struct repl_transaction transaction;
    struct model_transaction spec;
    struct model_transaction_read reads[ACCOUNTS];
    struct model_transaction_partition partitions[ACCOUNTS];
    struct model_read cmds[ACCOUNTS];
    uint8_t pkeys[ACCOUNTS][64];
    struct bank_transaction model;
    struct wt_write writes; /* builds the mutations */
    size_t node;
    int consistency;
    bool busy, done;
};

static struct bank bank;

static void read_account(const struct model_transaction_read *read, struct bank_account *out)
{
    struct model_rows rows = {0};
    struct model_live_row live;
    struct model_row row;
    struct model_cell cell;
    struct base_err err;
    *out = (struct bank_account){0};
    model_rows_open(&rows, read->cmd, read->table, read->rows);
    ck_ok(model_rows_next(&rows, &live, &err), err);
    if (live.pkey.len) {
        ck_assert(model_row_decode(live.row, &row));
        struct model_cells it = model_cells_begin(&row);
        ck_assert_int_eq(model_cells_next(&it, &cell), 1);
        char text[32];
        snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(cell.value));
        ck_assert_int_eq(sscanf(text, "%d %u", &out->gain, &out->version), 2);
    }
    model_rows_close(&rows);
}

static void put_account(struct job *j, int k, struct bank_account a)
{
    char text[32];
    snprintf(text, sizeof text, "%d %u", a.gain, a.version);
    wt_add(&j->writes, j->node, k, 1, text, 0);
}

static int decide(struct model_transaction *spec, struct base_err *err)
{
    struct job *j = BASE_CONTAINER(spec, struct job, spec);
    (void)err;
    for (int i = 0; i < j->model.count; i++) {
        read_account(&spec->reads[i], &j->model.values[i]);
        spec->reads[i].rows = NULL;
    }
    wt_write_fini(&j->writes);
    wt_write_init(&j->writes, BASE_CL_QUORUM);
    bank_decide(&j->model);
    for (int i = 0; i < j->model.count; i++)
        if (j->model.changed[i])
            put_account(j, j->model.accounts[i], j->model.values[i]);
    spec->mutations = base_buf_view(&j->writes.mutations);
    spec->mutation_count = j->writes.write.spec.mutation_count;
    return BASE_OK;
}

static void job_done(struct repl_transaction *transaction)
{
    BASE_CONTAINER(transaction, struct job, transaction)->done = true;
}

static void begin(struct job *j, size_t node)
{
    struct base_buf pkey;
    j->node = node;
    j->busy = true;
    j->done = false;
    bank_begin(&bank, &j->model);
    wt_write_init(&j->writes, BASE_CL_QUORUM);
    cluster_node_sync_clock(&w.nodes[node]);
    for (int i = 0; i < j->model.count; i++) {
        uint8_t value[4];
        base_put_be32(value, (uint32_t)j->model.accounts[i]);
        base_buf_init(&pkey, sizeof j->pkeys[0]);
        ck_assert_int_eq(model_pkey_put(base_slice(value, 4), &pkey), BASE_OK);
        memcpy(j->pkeys[i], pkey.data, pkey.len);
        const struct base_slice key = base_slice(j->pkeys[i], pkey.len);
        base_buf_fini(&pkey);
        j->cmds[i] = MODEL_READ_INIT;
        j->cmds[i].table_id = wt_table->id;
        j->cmds[i].pkey = key;
        j->cmds[i].slices = model_slices_all;
        j->cmds[i].now_s = base_clock_wall_s(&w.nodes[node].clock.base);
        j->reads[i] = (struct model_transaction_read){.table = wt_table, .cmd = &j->cmds[i]};
        j->partitions[i] = (struct model_transaction_partition){wt_table->id, key};
    }
    j->spec = (struct model_transaction){.reads = j->reads,
                                         .read_count = (size_t)j->model.count,
                                         .partitions = j->partitions,
                                         .partition_count = (size_t)j->model.count,
                                         .consistency = j->consistency,
                                         .decide = decide};
    j->transaction = (struct repl_transaction){.spec = &j->spec, .done = job_done};
    repl_transaction_start(w.nodes[node].repl, &j->transaction);
}

static bool is_done(struct cluster_world *world, void *ctx)
{
    (void)world;
    return ((struct job *)ctx)->done;
}

static void end(struct job *j, uint64_t seed)
{
    const int rc = j->transaction.outcome.rc;
    const bool unknown = rc == BASE_E_UNKNOWN || rc == BASE_E_TIMEOUT || rc == BASE_E_CLOSED;
    const enum bank_outcome outcome = rc == BASE_OK ? BANK_COMMITTED
                                      : unknown     ? BANK_UNKNOWN
                                                    : BANK_ABORTED;
    char complaint[BANK_COMPLAINT_SIZE];
    j->busy = false;
    ck_assert_msg(bank_end(&bank, &j->model, outcome, complaint), "seed %" PRIu64 ": %s", seed,
                  complaint);
    wt_write_fini(&j->writes);
}

static int run(struct job *j, size_t node, uint64_t seed)
{
    begin(j, node);
    ck_assert_msg(cluster_run_until(&w, is_done, j, 60 * CLUSTER_S),
                  "the operation did not finish");
    end(j, seed);
    return j->transaction.outcome.rc;
}

static void init_job(struct job *j, struct bank_transaction model)
{
    *j = (struct job){.model = model};
}

/* Starts a new history. Accounts that were never written have their initial balance. */
static void open_accounts(uint64_t seed)
{
    static struct job j;
    bank = (struct bank){0};
    init_job(&j, bank_make_audit());
    run(&j, 0, seed);
}

TEST_GROUP(.name = "by_hand", .timeout_s = 120);

TEST(transfers_from_any_node)
{
    static struct job j;
    wt_init(&(struct wt_options){.nodes = 4, .coordinator_only_count = 1, .rf = 3});
    wt_start_all();
    open_accounts(0);
    for (int i = 0; i < 4; i++) {
        init_job(&j, bank_make_transfer(2, 3, 40));
        const uint64_t from = w.now_ns;
        ck_assert_int_eq(run(&j, (size_t)i, 0), BASE_OK);
        ck_assert_uint_eq(j.spec.mutation_count, i < 2 ? 2 : 0);
        ck_assert_uint_lt(w.now_ns - from, 100 * CLUSTER_MS);
        init_job(&j, bank_make_audit());
        ck_assert_int_eq(run(&j, (size_t)(i + 1) % 4, 0), BASE_OK);
        ck_assert_int_eq(j.model.values[2].gain, i ? -80 : -40);
    }
    ck_assert_uint_eq(bank.applied, 2);
    wt_end();
}

/* The table is not transactional, so it can be read at ONE, which waits for no accepted value. */
TEST_LOOP(level_of_all_replicas_is_written_before_the_answer, 0, 3)
{
    static const struct {
        unsigned rf;
        int level;
    } cases[] = {{1, BASE_CL_ONE}, {2, BASE_CL_LOCAL_QUORUM}, {3, BASE_CL_ALL}};
    static struct job j;
    size_t owners[3];
    wt_init(&(struct wt_options){.nodes = 3, .coordinator_only_count = 1, .rf = cases[_i].rf});
    wt_start_all();
    open_accounts(0);
    init_job(&j, bank_make_transfer(2, 3, 40));
    j.consistency = cases[_i].level;
    ck_assert_int_eq(run(&j, 3, 0), BASE_OK);
    for (int k = 2; k <= 3; k++)
        for (size_t n = wt_owners(0, k, owners); n-- > 0;)
            ck_assert_str_ne(wt_get(owners[n], k, 1), "");
    wt_end();
}

static void use_long_timeout(struct cluster_options *o)
{
    o->config.conditional_timeout_ns = 60 * CLUSTER_S;
}

/* Many clients transfer money between the same few accounts, and all succeed. */
TEST_LOOP(contended_transfers_all_succeed, 0, 5)
{
    enum { CROWD = 60 };
    static struct job jobs[CROWD];
    static struct job audit;
    wt_init(&(struct wt_options){
        .nodes = 3, .rf = 3, .seed = (uint64_t)_i + 1, .tune = use_long_timeout});
    wt_start_all();
    open_accounts(0);
    const uint64_t from = w.now_ns;
    for (int i = 0; i < CROWD; i++) {
        init_job(&jobs[i], bank_make_transfer(i % ACCOUNTS, (i + 1 + i % 3) % ACCOUNTS, 1));
        begin(&jobs[i], (size_t)i % 3);
    }
    for (int i = 0; i < CROWD; i++) {
        ck_assert(cluster_run_until(&w, is_done, &jobs[i], 60 * CLUSTER_S));
        ck_assert_msg(jobs[i].transaction.outcome.rc == BASE_OK, "%d: %s", i,
                      jobs[i].transaction.outcome.err.text);
        end(&jobs[i], 0);
    }
    ck_assert_uint_lt(w.now_ns - from, CROWD * 50 * CLUSTER_MS);
    init_job(&audit, bank_make_audit());
    ck_assert_int_eq(run(&audit, 1, 0), BASE_OK);
    ck_assert_uint_eq(bank.applied, CROWD);
    wt_end();
}

/* The transaction is atomic whenever its coordinator dies. */
TEST_LOOP(coordinator_dies, 0, 60)
{
    static struct job j;
    wt_init(&(struct wt_options){
        .nodes = 4, .coordinator_only_count = 1, .rf = 3, .seed = (uint64_t)_i + 1});
    wt_start_all();
    open_accounts(0);
    init_job(&j, bank_make_transfer(2, 3, 40));
    begin(&j, 4);
    for (int i = 0; i < _i * 2; i++)
        cluster_step(&w);
    cluster_node_kill(&w.nodes[4], false);
    ck_assert(j.done);
    end(&j, 0);
    for (int i = 0; i < 4; i++) {
        init_job(&j, bank_make_audit());
        ck_assert_msg(run(&j, (size_t)i, 0) == BASE_OK, "%s", j.transaction.outcome.err.text);
    }
    wt_end();
}

static void limit_clock_offset(struct cluster_options *o)
{
    o->config.clock_fail_ns = 10 * CLUSTER_S;
}

/* A wrong clock stops new transactions, but not the writes of one that has its timestamps. */
TEST(node_with_wrong_clock_completes_commit)
{
    static struct job j;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .tune = limit_clock_offset});
    wt_start_all();
    cluster_run(&w, 10 * CLUSTER_S);
    open_accounts(0);
    init_job(&j, bank_make_transfer(2, 3, 40));
    j.consistency = BASE_CL_ALL;
    begin(&j, 0);
    while (!w.net.by_verb[REPL_VERB_PAXOS_ACCEPT])
        cluster_step(&w);
    sim_clock_jump_wall(&w.nodes[0].clock, INT64_C(60) * 1000000);
    ck_assert(cluster_run_until(&w, is_done, &j, 60 * CLUSTER_S));
    ck_assert_msg(j.transaction.outcome.rc == BASE_OK, "%s", j.transaction.outcome.err.text);
    end(&j, 0);
    init_job(&j, bank_make_transfer(2, 3, 40));
    ck_assert_int_eq(run(&j, 0, 0), BASE_E_UNAVAILABLE);
    wt_end();
}

TEST_GROUP(.name = "restarts", .timeout_s = 120);

static void report_broken_connections(struct cluster_options *o)
{
    o->refused_percent = 100;
}

/* One replica stops and another restarts at some moment of a transaction. The coordinator needs
 * several rounds to learn the outcome, and must not wait for its own parts to grow old. */
TEST_LOOP(restarts_leave_no_outcome_unknown, 0, 24)
{
    static struct job j;
    wt_init(&(struct wt_options){.nodes = 3,
                                 .coordinator_only_count = 1,
                                 .rf = 3,
                                 .seed = (uint64_t)_i + 1,
                                 .tune = report_broken_connections});
    wt_start_all();
    open_accounts(0);
    const uint64_t from_ns = w.now_ns;
    init_job(&j, bank_make_transfer(2, 3, 40));
    begin(&j, 3);
    while (!w.net.by_verb[REPL_VERB_PAXOS_ACCEPT])
        cluster_step(&w);
    for (int i = 0; i < _i % 6; i++)
        cluster_step(&w);
    cluster_node_kill(&w.nodes[1], false);
    cluster_node_kill(&w.nodes[2], false);
    wt_start(2);
    ck_assert(cluster_run_until(&w, is_done, &j, 60 * CLUSTER_S));
    ck_assert_msg(j.transaction.outcome.rc == BASE_OK, "%s", j.transaction.outcome.err.text);
    ck_assert_uint_lt(w.now_ns - from_ns, REPLI_PAXOS_RECOVER_NS);
    end(&j, 0);
    init_job(&j, bank_make_audit());
    ck_assert_int_eq(run(&j, 0, 0), BASE_OK);
    ck_assert_int_eq(j.model.values[2].gain, -40);
    wt_end();
}

static bool has_no_moves(struct cluster_world *world, void *ctx)
{
    (void)ctx;
    return repl_ring(world->nodes[1].repl)->moves_count == 0;
}

/* Moves all replicas of the keyspace into one data centre. */
static void move_replicas(const char *dc)
{
    const struct model_option options[] = {
        {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("NetworkTopologyStrategy")},
        {base_slice_str(dc), BASE_SLICE_LIT("3")}};
    const struct model_keyspace keyspace = {.name = wt_table->keyspace,
                                            .replication = {options, BASE_COUNT(options)},
                                            .durable_writes = true};
    wt_change(1, &(struct model_change){.kind = MODEL_CHANGE_KEYSPACE_ALTER,
                                        .keyspace = keyspace.name,
                                        .keyspace_new = &keyspace});
    ck_assert(cluster_run_until(&w, has_no_moves, NULL, 120 * CLUSTER_S));
}

static void wait_longer(struct cluster_options *o)
{
    o->delay_min_ns = o->delay_max_ns = CLUSTER_MS;
    o->config.conditional_timeout_ns = 20 * CLUSTER_S;
}

static size_t prompt_replicas;

/* Delays the coordinator's next messages by seconds, except to the first `prompt_replicas`. */
static int decide_and_delay(struct model_transaction *spec, struct base_err *err)
{
    for (size_t i = prompt_replicas; i < 6; i++)
        cluster_link(&w, BASE_CONTAINER(spec, struct job, spec)->node, i)->slow = 5000;
    spec->decide = decide;
    return decide(spec, err);
}

/* All replicas change while ACCEPT is in transit. If it had reached none of them (_i is 0), the
 * coordinator must repeat the transaction. If one of them has completed it, it must not. */
TEST_LOOP(interrupted_transaction_outlasts_its_replicas, 0, 2)
{
    enum { COORDINATOR = 6 };
    static struct job j, audit;
    wt_init(&(struct wt_options){
        .nodes = 6, .coordinator_only_count = 1, .dcs = 2, .rf = 3, .tune = wait_longer});
    wt_start_all();
    move_replicas("dc1");
    open_accounts(0);

    prompt_replicas = (size_t)_i;
    init_job(&j, bank_make_transfer(2, 3, 40));
    begin(&j, COORDINATOR);
    j.spec.decide = decide_and_delay;
    cluster_run(&w, 2 * CLUSTER_S);
    for (size_t i = 0; i < COORDINATOR; i++)
        cluster_link(&w, COORDINATOR, i)->slow = 0;

    move_replicas("dc2");
    ck_assert(!j.done);
    ck_assert(cluster_run_until(&w, is_done, &j, 60 * CLUSTER_S));
    ck_assert_msg(j.transaction.outcome.rc == (_i == 0 ? BASE_OK : BASE_E_UNKNOWN), "%s",
                  j.transaction.outcome.err.text);
    end(&j, 0);

    init_job(&audit, bank_make_audit());
    ck_assert_int_eq(run(&audit, 0, 0), BASE_OK);
    ck_assert_int_eq(audit.model.values[2].gain, -40);
    wt_end();
}

TEST_GROUP(.name = "seeds", .timeout_s = 600);

/* Seeded fault injection. */

static uint64_t seeded;
static bool lacks_read_memory;
static void tune(struct cluster_options *o)
{
    wt_storm_tune(o, seeded);
    o->lacks_read_memory = lacks_read_memory;
    o->lsm.sync = LSM_SYNC_BATCH;
}

static void run_seed(uint64_t seed)
{
    static struct job jobs[CLIENTS], audit;
    struct rng rng = rng_seeded(seed ^ 0x62616e6b);
    struct wt_storm storm = {0};
    seeded = seed;
    wt_storm_begin(&storm, &rng, seed, &(struct wt_options){.tune = tune});
    open_accounts(seed);
    memset(jobs, 0, sizeof jobs);
    while (wt_storm_goes_on(&storm))
        for (size_t i = 0; i < CLIENTS; i++) {
            size_t node = wt_storm_node(&rng);
            if (jobs[i].busy && jobs[i].done)
                end(&jobs[i], seed);
            if (jobs[i].busy || node == SIZE_MAX || !rng_one_in(&rng, 3))
                continue;
            init_job(&jobs[i], bank_draw_transaction(&rng));
            begin(&jobs[i], node);
        }
    wt_storm_end();
    for (size_t i = 0; i < CLIENTS; i++)
        if (jobs[i].busy) {
            ck_assert_msg(jobs[i].done, "seed %" PRIu64 ": a client is not answered", seed);
            end(&jobs[i], seed);
        }
    init_job(&audit, bank_make_audit());
    ck_assert_msg(run(&audit, 0, seed) == BASE_OK, "seed %" PRIu64 ": %s", seed,
                  audit.transaction.outcome.err.text);
    ck_assert_msg(bank.applied > 0, "seed %" PRIu64 ": nothing was written", seed);
    if (getenv("RINGLET_TEST_SEED") && fflush(stdout) == 0)
        printf("seed %" PRIu64 ": %" PRIu64 " written, %" PRIu64 " unknown\n", seed, bank.applied,
               bank.undecided);
    wt_end();
}

TEST_LOOP(money_moves, 0, 5)
{
    uint64_t seed, upto;
    for (wt_storm_seeds(_i, 4, &seed, &upto); seed <= upto; seed++)
        run_seed(seed);
}

/* The same guarantees hold while rounds and the acceptors' reads wait for memory. */
TEST_LOOP(rounds_wait_for_memory, 0, 3)
{
    uint64_t seed, upto;
    lacks_read_memory = true;
    for (wt_storm_seeds(_i, 2, &seed, &upto); seed <= upto; seed++)
        run_seed(seed);
    lacks_read_memory = false;
}
