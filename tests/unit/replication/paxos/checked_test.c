/* Tests the transactions of checked commits (docs/design/transactions.md#contention): large ones,
 * paused ones, those at LOCAL_SERIAL, and those that meet lightweight transactions on a single
 * replica.
 *
 * Each job adds one to a counter in each of a run of partitions. The counters of a run must
 * therefore always be equal, and count the jobs that have committed. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/row/transaction.h"
#include "model/type/key.h"
#include "replication/core/verbs.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"
#include "tests/lib/ck.h"
#include "tests/lib/make_table.h"
#include "tests/lib/rng.h"
#include "tests/unit/replication/write/storm.h"

enum { LARGE = 1000 };

struct job {
    /* The row `c` of `count` partitions from `first` on. */
    int first, count, c;
    bool only_reads;
    struct repl_transaction transaction;
    struct model_transaction spec;
    struct model_transaction_read reads[LARGE];
    struct model_transaction_partition partitions[LARGE + 1];
    struct model_read cmds[LARGE];
    struct model_range row;
    struct wt_write footprint, writes;
    int lowest, highest; /* of the counters that it has read */
    size_t node;
    bool busy, done;
};

static int read_counter(struct model_transaction_read *read)
{
    struct model_rows rows = {0};
    struct model_live_row live;
    struct model_row row;
    struct model_cell cell;
    struct base_err err;
    char text[32] = "0";

    model_rows_open(&rows, read->cmd, read->table, read->rows);
    read->rows = NULL;
    ck_ok(model_rows_next(&rows, &live, &err), err);
    if (live.pkey.len && model_row_decode(live.row, &row)) {
        struct model_cells cells = model_cells_begin(&row);
        if (model_cells_next(&cells, &cell) == 1)
            snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(cell.value));
    }

    model_rows_close(&rows);
    return atoi(text);
}

static int decide(struct model_transaction *spec, struct base_err *err)
{
    struct job *j = BASE_CONTAINER(spec, struct job, spec);
    (void)err;
    wt_write_fini(&j->writes);
    wt_write_init(&j->writes, BASE_CL_QUORUM);
    j->lowest = INT32_MAX;
    j->highest = 0;

    for (int i = 0; i < j->count; i++) {
        const int counter = read_counter(&spec->reads[i]);
        char text[32];
        j->lowest = counter < j->lowest ? counter : j->lowest;
        j->highest = counter > j->highest ? counter : j->highest;
        snprintf(text, sizeof text, "%d", counter + 1);
        if (!j->only_reads && !spec->pauses)
            wt_add(&j->writes, j->node, j->first + i, j->c, text, 0);
    }

    spec->mutations = base_buf_view(&j->writes.mutations);
    spec->mutation_count = j->writes.write.spec.mutation_count;
    return BASE_OK;
}

static void job_done(struct repl_transaction *transaction)
{
    BASE_CONTAINER(transaction, struct job, transaction)->done = true;
}

/* Describes the job. The caller may then set the options of j->spec. */
static struct job *make(struct job *j, size_t node, int first, int count, int c)
{
    wt_write_fini(&j->footprint);
    wt_write_fini(&j->writes);
    wt_write_init(&j->footprint, BASE_CL_QUORUM);
    wt_write_init(&j->writes, BASE_CL_QUORUM);
    j->node = node;
    j->first = first;
    j->count = count;
    j->c = c;
    j->only_reads = false;

    /* The keys are borrowed from the footprint. */
    for (int i = 0; i < count; i++)
        wt_add(&j->footprint, node, first + i, c, "", 1);
    struct base_reader in = base_reader(base_buf_view(&j->footprint.mutations));
    for (int i = 0; i < count; i++) {
        struct model_mutation m;
        struct base_slice row;
        ck_assert(model_mutation_decode(&in, &m) &&
                  model_mutation_next_row(&m.rows, &j->row.lo, &row));
        j->row.hi = j->row.lo;
        j->cmds[i] = MODEL_READ_INIT;
        j->cmds[i].table_id = wt_table->id;
        j->cmds[i].pkey = m.pkey;
        j->cmds[i].slices = (struct model_slices){&j->row, 1};
        j->cmds[i].now_s = base_clock_wall_s(&w.nodes[node].clock.base);
        j->reads[i] = (struct model_transaction_read){.table = wt_table, .cmd = &j->cmds[i]};
        j->partitions[i] = (struct model_transaction_partition){wt_table->id, m.pkey};
    }

    j->spec = (struct model_transaction){.reads = j->reads,
                                         .read_count = (size_t)count,
                                         .partitions = j->partitions,
                                         .partition_count = (size_t)count,
                                         .consistency = BASE_CL_LOCAL_QUORUM,
                                         .decide = decide};
    return j;
}

static void begin(struct job *j)
{
    j->busy = true;
    j->done = false;
    j->spec.footprint =
        j->spec.pauses ? (struct base_slice){0} : base_buf_view(&j->footprint.mutations);
    j->transaction = (struct repl_transaction){.spec = &j->spec, .done = job_done};
    cluster_node_sync_clock(&w.nodes[j->node]);
    repl_transaction_start(w.nodes[j->node].repl, &j->transaction);
}

static bool is_done(struct cluster_world *world, void *job)
{
    (void)world;
    return ((struct job *)job)->done;
}

static int finish(struct job *j)
{
    ck_assert(cluster_run_until(&w, is_done, j, 120 * CLUSTER_S));
    j->busy = false;
    if (j->transaction.outcome.rc == BASE_OK && !j->spec.pauses)
        ck_assert_msg(j->lowest == j->highest, "seed %" PRIu64 ": counters from %d to %d",
                      w.options.seed, j->lowest, j->highest);
    return j->transaction.outcome.rc;
}

static void finish_ok(struct job *j)
{
    ck_assert_msg(finish(j) == BASE_OK, "seed %" PRIu64 ", %d partitions: %s", w.options.seed,
                  j->count, j->transaction.outcome.err.text);
}

static void run_ok(struct job *j)
{
    begin(j);
    finish_ok(j);
}

/* Returns the value of the counters, which must be equal. */
static int audit(size_t node, int first, int count, int c)
{
    static struct job j;
    make(&j, node, first, count, c)->only_reads = true;
    run_ok(&j);
    return j.lowest;
}

/* Reads the job's counters and pauses. begin() then continues the job. */
static void pause_job(struct job *j)
{
    j->spec.pauses = true;
    run_ok(j);
    ck_assert(j->spec.hold != 0);
    j->spec.pauses = false;
}

static void step_until_sent(enum repl_verb verb, uint64_t count)
{
    for (const uint64_t end = w.net.by_verb[verb] + count; w.net.by_verb[verb] < end;)
        ck_assert(cluster_step(&w));
}

static void start_cluster(struct wt_options options)
{
    wt_init(&options);
    wt_start_all();
    (void)audit(0, 0, 1, 1);
    cluster_run(&w, CLUSTER_S);
}

static struct job jobs[8];

TEST_GROUP(.name = "large", .timeout_s = 300);

static size_t count_accepted_bytes(size_t node)
{
    size_t bytes = 0;
    BASE_HASH_FOREACH (const struct repli_instance, i, &w.nodes[node].repl->paxos->instances,
                       by_key)
        bytes += i->value_bytes.len;
    return bytes;
}

TEST(parts_take_linear_space)
{
    start_cluster((struct wt_options){.nodes = 3, .rf = 3});
    begin(make(jobs, 0, 0, LARGE, 1));
    step_until_sent(REPL_VERB_PAXOS_ACCEPT, 2 * LARGE);
    ck_assert_uint_gt(count_accepted_bytes(0), 50 * LARGE);
    ck_assert_uint_lt(count_accepted_bytes(0), 200 * LARGE);

    finish_ok(jobs);
    ck_assert_int_eq(audit(1, 0, LARGE, 1), 1);
    wt_end();
}

/* Small transactions keep writing other rows of some of the partitions, and in the odd runs a
 * second large transaction competes too. All of them succeed. */
TEST_LOOP(rivals_starve_nobody, 0, 2)
{
    enum { RIVALS = 6 };
    struct job *large = &jobs[RIVALS];
    start_cluster((struct wt_options){.nodes = 3, .rf = 3, .seed = (uint64_t)_i + 1});
    for (int i = 0; i <= _i % 2; i++)
        begin(make(&large[i], (size_t)i, 0, LARGE, 1));

    while (!large[0].done || !large[_i % 2].done) {
        for (int i = 0; i < RIVALS; i++) {
            if (jobs[i].busy && jobs[i].done)
                finish_ok(&jobs[i]);
            if (!jobs[i].busy)
                begin(make(&jobs[i], 1 + (size_t)i % 2, 150 * i, 1 + i % 2, 2));
        }
        cluster_step(&w);
    }

    for (int i = 0; i <= RIVALS + _i % 2; i++)
        finish_ok(&jobs[i]);
    ck_assert_int_eq(audit(2, 0, LARGE, 1), 1 + _i % 2);
    wt_end();
}

/* The replicas settle all parts promptly, however many of them the coordinator has sent. */
TEST_LOOP(coordinator_dies, 0, 4)
{
    enum { COUNT = 600 };
    static const unsigned accepts[] = {1, COUNT, 3 * COUNT, 3 * COUNT};
    start_cluster((struct wt_options){
        .nodes = 3, .coordinator_only_count = 1, .rf = 3, .seed = (uint64_t)_i + 1});
    begin(make(jobs, 3, 0, COUNT, 1));
    step_until_sent(REPL_VERB_PAXOS_ACCEPT, accepts[_i]);
    if (_i == 3)
        finish_ok(jobs);
    cluster_node_kill(&w.nodes[3], false);

    cluster_run(&w, 8 * CLUSTER_S);
    for (size_t node = 0; node < 3; node++)
        ck_assert_uint_eq(count_accepted_bytes(node), 0);
    const int counter = audit(0, 0, COUNT, 1);
    ck_assert(_i == 2 || counter == (_i == 3));
    wt_end();
}

static void lose_writes(struct cluster_options *o)
{
    o->lost_verb = REPL_VERB_WRITE;
}

/* The ID of the other table depends on the seed, so either table may sort first. */
TEST_LOOP(commit_survives_the_drop_of_another_table, 0, 4)
{
    struct base_arena arena;
    start_cluster(
        (struct wt_options){.nodes = 4, .rf = 3, .seed = (uint64_t)_i + 1, .tune = lose_writes});
    base_arena_init(&arena);
    struct model_table *other = make_table(&arena, "wt", "other", "p k int; c c int; r v text");
    struct model_change change = {.kind = MODEL_CHANGE_TABLE_CREATE,
                                  .keyspace = other->keyspace,
                                  .name = other->name,
                                  .table_new = other,
                                  .table_id = other->id};
    wt_change(0, &change);
    cluster_run(&w, 5 * CLUSTER_S);

    change.table_id =
        model_schema_table(repl_schema(w.nodes[0].repl), other->keyspace, other->name)->id;
    make(jobs, 3, 0, 5, 1);
    jobs->partitions[jobs->spec.partition_count++] =
        (struct model_transaction_partition){change.table_id, jobs->partitions[0].pkey};
    run_ok(jobs);
    cluster_node_kill(&w.nodes[3], false);
    change.kind = MODEL_CHANGE_TABLE_DROP;
    change.table_new = NULL;
    wt_change(0, &change);
    cluster_run(&w, 3 * CLUSTER_S);

    w.options.lost_verb = 0;
    cluster_run(&w, 20 * CLUSTER_S);
    ck_assert_int_eq(audit(1, 0, 5, 1), 1);
    wt_end();
    base_arena_fini(&arena);
}

TEST_GROUP(.name = "paused", .timeout_s = 120);

TEST(commit_needs_no_second_prepare)
{
    start_cluster((struct wt_options){.nodes = 3, .rf = 3});
    pause_job(make(jobs, 0, 5, 1, 1));
    cluster_run(&w, 50 * CLUSTER_MS); /* replies are counted too */
    const uint64_t prepares = w.net.by_verb[REPL_VERB_PAXOS_PREPARE];
    run_ok(jobs);
    ck_assert_uint_eq(w.net.by_verb[REPL_VERB_PAXOS_PREPARE], prepares);
    ck_assert_int_eq(audit(1, 5, 1, 1), 1);
    wt_end();
}

/* The commit wins although the stored counter has a timestamp from the future. */
TEST(commit_overwrites_later_timestamps)
{
    struct wt_write write;
    start_cluster((struct wt_options){.nodes = 3, .rf = 3});
    wt_write_init(&write, BASE_CL_ALL);
    wt_add(&write, 0, 5, 1, "7", cluster_node_timestamp(&w.nodes[0]) + 30000000);
    wt_begin(&write, 0);
    ck_assert_int_eq(wt_finish(&write), BASE_OK);
    wt_write_fini(&write);

    pause_job(make(jobs, 0, 5, 1, 1));
    run_ok(jobs);
    ck_assert_int_eq(audit(1, 5, 1, 1), 8);
    wt_end();
}

/* A rival waits for the paused transaction to commit, to commit after half of its precedence, to
 * grow, to release its promise, or to lose it. */
TEST_LOOP(rival_waits, 0, 5)
{
    enum { COMMITS, RENEWS, GROWS, RELEASES, EXPIRES };
    struct job *rival = &jobs[1];
    start_cluster((struct wt_options){.nodes = 3, .rf = 3});
    pause_job(make(jobs, 0, 5, 1, 1));
    const uint64_t hold = jobs->spec.hold;
    begin(make(rival, 1, 5, 1, 1));
    cluster_run(&w, (_i == EXPIRES ? 1500 : _i == RENEWS ? 700 : 200) * CLUSTER_MS);
    ck_assert(rival->done == (_i == EXPIRES));

    if (_i == GROWS)
        make(jobs, 0, 5, 2, 1)->spec.hold = hold;
    if (_i == RELEASES)
        jobs->spec.partition_count = 0;
    const uint64_t from_ns = w.now_ns;
    run_ok(jobs);
    finish_ok(rival);

    ck_assert_uint_lt(w.now_ns - from_ns, 100 * CLUSTER_MS);
    ck_assert_int_eq(jobs->lowest, _i == EXPIRES);
    ck_assert_int_eq(audit(2, 5, 1, 1), _i == RELEASES ? 1 : 2);
    wt_end();
}

TEST(waiter_can_be_cancelled)
{
    start_cluster((struct wt_options){.nodes = 3, .rf = 3});
    pause_job(make(jobs, 0, 5, 1, 1));
    begin(make(&jobs[1], 1, 5, 1, 1));
    cluster_run(&w, 50 * CLUSTER_MS);
    repl_transaction_cancel(w.nodes[1].repl, &jobs[1].transaction);
    ck_assert_int_eq(finish(&jobs[1]), BASE_E_INTERRUPTED);

    run_ok(jobs);
    ck_assert_int_eq(audit(2, 5, 1, 1), 1);
    wt_end();
}

/* No rival ever comes between a job's read and its commit, not even while a replica is silent. */
TEST_LOOP(crowd_takes_turns, 0, 4)
{
    enum { CROWD = BASE_COUNT(jobs), TURNS = 10 };
    int seen[CROWD], turns[CROWD] = {0}, total = 0;
    start_cluster((struct wt_options){
        .nodes = 3, .coordinator_only_count = 2, .rf = 3, .seed = (uint64_t)_i + 1});
    if (_i % 2)
        cluster_node_pause(&w.nodes[2]);

    const uint64_t from_ns = w.now_ns;
    for (; total < CROWD * TURNS; cluster_step(&w))
        for (int i = 0; i < CROWD; i++) {
            struct job *j = &jobs[i];
            if (!j->busy && turns[i] < TURNS) {
                make(j, (size_t[]){0, 1, 3, 4}[i % 4], 5, 1, 1)->spec.pauses = true;
                begin(j);
            } else if (j->busy && j->done && j->spec.pauses) {
                finish_ok(j);
                seen[i] = j->lowest;
                j->spec.pauses = false;
                begin(j);
            } else if (j->busy && j->done) {
                finish_ok(j);
                ck_assert_int_eq(j->lowest, seen[i]);
                turns[i]++;
                total++;
            }
        }

    ck_assert_uint_lt(w.now_ns - from_ns, CROWD * TURNS * 40 * CLUSTER_MS);
    ck_assert_int_eq(audit(0, 5, 1, 1), total);
    wt_end();
}

TEST_GROUP(.name = "non_transactional_tables", .timeout_s = 120);

/* Either the insert sees the counter, or the transaction sees the insert. */
TEST_LOOP(single_replica_orders_both_kinds, 0, 2)
{
    const bool expires = _i;
    struct wt_write insert;
    start_cluster((struct wt_options){.nodes = 3, .rf = 1});
    for (int k = 10; k < 50; k++) {
        make(jobs, (size_t)k % 3, k, 1, 1);
        if (expires || k % 2)
            pause_job(jobs);
        if (expires)
            cluster_run(&w, (uint64_t)(950 + 2 * k) * CLUSTER_MS);

        wt_init_if_not_exists(&insert, (size_t)k / 3 % 3, k, "100");
        wt_begin(&insert, (size_t)k / 3 % 3);
        for (int i = 0; i < k % 7; i++)
            cluster_step(&w);
        run_ok(jobs);

        const int rc = wt_finish(&insert);
        ck_assert_int_eq(rc, jobs->lowest == 100 ? BASE_OK : BASE_E_CONDITION);
        ck_assert_int_eq(audit(0, k, 1, 1), jobs->lowest + 1);
        wt_write_fini(&insert);
    }
    wt_end();
}

static void cut_between_dcs(void)
{
    for (size_t from = 0; from < w.node_count; from++)
        for (size_t to = 0; to < w.node_count; to++)
            cluster_link(&w, from, to)->blocked = from % 2 != to % 2;
}

/* A heartbeat that crosses a blocked link late postpones this. */
static bool is_second_dc_down(struct cluster_world *world, void *ctx)
{
    (void)ctx;
    for (size_t remote = 1; remote < world->node_count; remote += 2)
        if (repl_is_alive(world->nodes[0].repl, world->nodes[remote].host_id))
            return false;
    return true;
}

/* Nodes 0, 2 and 4 are in the first data centre. */
TEST_LOOP(local_serial_needs_only_its_data_centre, 0, 6)
{
    start_cluster((struct wt_options){.nodes = 6, .dcs = 2, .rf = 3, .seed = (uint64_t)_i + 1});
    cut_between_dcs();
    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert(cluster_run_until(&w, is_second_dc_down, NULL, 120 * CLUSTER_S));
    begin(make(jobs, 0, 0, 4, 1));
    ck_assert_int_eq(finish(jobs), BASE_E_UNAVAILABLE);
    ck_assert_ptr_nonnull(
        strstr(jobs->transaction.outcome.err.text, "ringlet_serial_consistency('LOCAL_SERIAL')"));

    make(jobs, 0, 0, 4, 1)->spec.local_serial = true;
    run_ok(jobs);

    /* The remaining two replicas also resolve a transaction whose coordinator has died. */
    begin(jobs);
    step_until_sent(REPL_VERB_PAXOS_ACCEPT, 1);
    for (int i = 0; i < 3 * _i; i++)
        cluster_step(&w);
    cluster_node_kill(&w.nodes[0], false);
    cluster_run(&w, 10 * CLUSTER_S);

    make(jobs, 2, 0, 4, 1)->spec.local_serial = true;
    run_ok(jobs);
    ck_assert(jobs->lowest == 1 || jobs->lowest == 2);
    wt_end();
}

/* The failure detector has not noticed the loss yet, and the busy timeout is long. */
TEST_LOOP(lost_data_centre_ends_the_wait, 0, 2)
{
    start_cluster((struct wt_options){.nodes = 6, .dcs = 2, .rf = 3});
    cut_between_dcs();
    for (size_t remote = 1; _i && remote < 6; remote += 2)
        cluster_node_kill(&w.nodes[remote], false);

    const uint64_t began_ns = w.now_ns;
    make(jobs, 0, 0, 2, 1)->spec.wait_ns = 60 * CLUSTER_S;
    begin(jobs);
    ck_assert_int_eq(finish(jobs), BASE_E_UNAVAILABLE);
    ck_assert_uint_lt(w.now_ns - began_ns, 3 * CLUSTER_S);
    ck_assert_ptr_nonnull(strstr(jobs->transaction.outcome.err.text, "use LOCAL_SERIAL"));

    cluster_heal_links(&w);
    for (size_t remote = 1; _i && remote < 6; remote += 2)
        wt_start(remote);
    wt_settle();
    run_ok(make(jobs, 0, 0, 2, 1));
    wt_end();
}

/* Probes do not end the wait while the reachable data centres have a majority. */
TEST(wait_for_a_rival_outlasts_a_lost_minority)
{
    start_cluster((struct wt_options){.nodes = 3, .dcs = 3, .rf = 1});
    wt_isolate(2, true);
    make(jobs, 0, 0, 2, 1)->spec.wait_ns = 60 * CLUSTER_S;

    /* Only the PREPAREs go unanswered, as if they waited for a rival. */
    w.options.lost_verb = REPL_VERB_PAXOS_PREPARE;
    begin(jobs);
    cluster_run(&w, 50 * CLUSTER_S);
    ck_assert(!jobs->done);
    ck_assert_int_eq(finish(jobs), BASE_E_BUSY);
    wt_end();
}

TEST(local_serial_completes_a_stranded_single_partition)
{
    start_cluster((struct wt_options){.nodes = 6, .dcs = 2, .rf = 3});
    begin(make(jobs, 0, 5, 1, 1));
    step_until_sent(REPL_VERB_PAXOS_ACCEPT, 1);
    cut_between_dcs();
    (void)finish(jobs);
    cluster_run(&w, 60 * CLUSTER_S);

    make(jobs, 2, 5, 1, 1)->spec.local_serial = true;
    run_ok(jobs);
    ck_assert_int_eq(jobs->lowest, 1);
    wt_end();
}

static void report_broken_connections(struct cluster_options *o)
{
    o->refused_percent = 100;
}

/* A replica acknowledges the write of a transaction or a conditional insert, and dies before its
 * sync. Five of the six replicas remain, so the client must not get an error. */
TEST_LOOP(replica_dies_before_its_sync, 0, 10)
{
    struct wt_write insert;
    const bool is_transaction = _i % 2;
    start_cluster(
        (struct wt_options){.nodes = 6, .dcs = 2, .rf = 3, .tune = report_broken_connections});
    wt_init_if_not_exists(&insert, 0, 9, "new");
    insert.write.spec.consistency = BASE_CL_QUORUM;

    if (is_transaction)
        begin(make(jobs, 0, 5, 1, 1));
    else
        wt_begin(&insert, 0);
    step_until_sent(REPL_VERB_SYNC, 1);
    cluster_node_kill(&w.nodes[1 + _i / 2], false);

    if (is_transaction)
        finish_ok(jobs);
    else
        ck_assert_msg(wt_finish(&insert) == BASE_OK, "%s", wt_outcome.err.text);
    wt_write_fini(&insert);
    wt_end();
}

/* The coordinator is cut off before its replicas confirm their syncs. Neither that wait nor the
 * repeated writes may outlast the timeout. */
TEST(lost_syncs_do_not_extend_the_timeout)
{
    start_cluster((struct wt_options){.nodes = 6, .dcs = 2, .rf = 3});
    w.options.lost_verb = REPL_VERB_SYNC;
    const uint64_t began_ns = w.now_ns;

    begin(make(jobs, 0, 5, 1, 1));
    step_until_sent(REPL_VERB_SYNC, 1);
    wt_isolate(0, true);
    ck_assert_int_eq(finish(jobs), BASE_E_TIMEOUT);
    ck_assert_uint_lt(w.now_ns - began_ns, w.options.config.write_timeout_ns * 3 / 2);
    w.options.lost_verb = 0;
    wt_end();
}

TEST_GROUP(.name = "fairness", .timeout_s = 600);

enum writer_kind { LWT, COMMIT, HELD, SEVERAL }; /* HELD pauses, and SEVERAL has 3 partitions */

/* A client that starts its next write as soon as the last one has ended. */
struct writer {
    enum writer_kind kind;
    size_t node;
    int row;
    struct job *job;
    struct wt_write lwt;
    unsigned applied, failed;
};

static void begin_write(struct writer *c)
{
    if (c->kind != LWT) {
        make(c->job, c->node, 0, c->kind == SEVERAL ? 3 : 1, c->row);
        c->job->spec.consistency = BASE_CL_QUORUM;
        c->job->spec.pauses = c->kind == HELD;
        begin(c->job);
        return;
    }

    /* The condition concerns a row that nobody writes, so it always holds. */
    wt_write_fini(&c->lwt);
    wt_init_if_not_exists(&c->lwt, c->node, 0, "");
    base_buf_reset(&c->lwt.mutations);
    c->lwt.write.spec.mutation_count = 0;
    c->lwt.write.spec.consistency = BASE_CL_QUORUM;
    wt_add(&c->lwt, c->node, 0, c->row, "0", 0);
    wt_begin(&c->lwt, c->node);
}

/* Counts the client's write if it has ended, and returns whether it has. */
static bool end_write(struct writer *c)
{
    if (c->kind == LWT ? !c->lwt.done : !c->job->done)
        return false;

    const int rc = c->kind == LWT ? c->lwt.write.outcome.rc : c->job->transaction.outcome.rc;
    if (rc == BASE_OK && c->kind == HELD && c->job->spec.pauses) {
        c->job->spec.pauses = false;
        begin(c->job);
        return false;
    }

    c->applied += rc == BASE_OK;
    c->failed += rc != BASE_OK;
    return true;
}

/* Runs the clients for `for_ns`, and then until their last writes have ended. */
static void run_writers(struct writer *writers, size_t count, uint64_t for_ns)
{
    const uint64_t end_ns = w.now_ns + for_ns;
    for (size_t i = 0; i < count; i++) {
        writers[i].job = &jobs[i];
        begin_write(&writers[i]);
    }

    for (size_t left = count; left > 0;) {
        ck_assert(cluster_step(&w));
        for (struct writer *c = writers; c < writers + count; c++) {
            if (!c->job || !end_write(c))
                continue;
            if (w.now_ns < end_ns) {
                begin_write(c);
            } else {
                wt_write_fini(&c->lwt);
                c->job = NULL;
                left--;
            }
        }
    }
}

/* Node i is in data centre i % dcs. The last nodes, one in each, store no data. */
enum { THREE_AND_TWO, THREE_AND_THREE, THREE_REGIONS };
static const struct wt_options layouts[] = {
    {.nodes = 5, .dcs = 2, .rf = 3, .last_rf = 2, .coordinator_only_count = 2},
    {.nodes = 6, .dcs = 2, .rf = 3, .coordinator_only_count = 2},
    {.nodes = 6, .dcs = 3, .rf = 2, .last_rf = 1, .coordinator_only_count = 3},
};

static uint64_t distance_ms, skew_ms; /* the round trip between data centres, and the clock error */

static void set_distance(struct cluster_options *o)
{
    o->dc_delay_ns = distance_ms * CLUSTER_MS / 2;
    o->skew_max_us = skew_ms * 1000;
}

static void start_regions(size_t layout, uint64_t round_trip_ms, uint64_t clock_error_ms)
{
    struct wt_options options = layouts[layout];
    options.tune = set_distance;
    distance_ms = round_trip_ms;
    skew_ms = clock_error_ms;
    start_cluster(options);
}

static const struct contest {
    size_t layout;
    uint64_t round_trip_ms, skew_ms;
    enum writer_kind first, others; /* in the first data centre, and in each of the others */
    size_t first_count;
    bool shares_row;
} contests[] = {
    {THREE_AND_TWO, 20, 0, LWT, LWT, 1, false},
    {THREE_AND_TWO, 150, 0, LWT, LWT, 1, false},
    {THREE_AND_TWO, 300, 0, LWT, LWT, 3, true},
    {THREE_AND_TWO, 300, 500, LWT, LWT, 1, false},
    {THREE_AND_TWO, 300, 0, LWT, COMMIT, 1, false},
    {THREE_AND_TWO, 300, 0, COMMIT, COMMIT, 3, true},
    {THREE_AND_TWO, 300, 0, HELD, HELD, 1, true},
    {THREE_AND_TWO, 300, 0, SEVERAL, SEVERAL, 2, false},
    {THREE_AND_THREE, 300, 0, LWT, LWT, 3, false},
    {THREE_AND_THREE, 300, 0, COMMIT, COMMIT, 2, true},
    {THREE_AND_THREE, 150, 0, SEVERAL, HELD, 1, false},
    {THREE_REGIONS, 300, 0, LWT, LWT, 1, true},
    {THREE_REGIONS, 300, 0, SEVERAL, SEVERAL, 1, false},
};

/* All clients write one partition without a break, with the default timeouts. Three quarters of the
 * writes of each must succeed. */
TEST_LOOP(every_region_gets_its_turns, 0, (int)BASE_COUNT(contests))
{
    const struct contest *contest = &contests[_i];
    const size_t dcs = layouts[contest->layout].dcs;
    struct writer writers[BASE_COUNT(jobs)] = {0};
    size_t count = 0;
    start_regions(contest->layout, contest->round_trip_ms, contest->skew_ms);

    /* The clients of the other data centres are coordinators without data. */
    for (; count < contest->first_count; count++)
        writers[count] = (struct writer){.kind = contest->first, .node = count * dcs, .row = 2};
    for (size_t node = w.options.nodes; node < w.node_count; node++)
        if (node % dcs)
            writers[count++] = (struct writer){
                .kind = contest->others, .node = node, .row = contest->shares_row ? 2 : 3};
    run_writers(writers, count, contest->round_trip_ms * 60 * CLUSTER_MS);

    for (const struct writer *c = writers; c < writers + count; c++)
        ck_assert_msg(c->applied >= 4 && c->applied >= 3 * c->failed,
                      "node %zu: %u writes applied, and %u failed", c->node, c->applied, c->failed);
    wt_end();
}

/* The proposer dies after it has obtained its promises, and perhaps sent its ACCEPT. */
TEST_LOOP(dead_distant_proposer_costs_less_than_a_timeout, 0, 4)
{
    start_regions(THREE_AND_TWO, 300, 0);
    begin(make(jobs, 1, 0, 1, 2));
    cluster_run(&w, (_i % 2 ? 400 : 200) * CLUSTER_MS);
    cluster_node_kill(&w.nodes[1], false);

    const uint64_t began_ns = w.now_ns;
    struct writer near = {.kind = _i / 2 ? LWT : COMMIT, .row = 2};
    run_writers(&near, 1, 0);
    ck_assert_uint_eq(near.applied, 1);
    ck_assert_uint_lt(w.now_ns - began_ns, w.options.config.conditional_timeout_ns);
    wt_end();
}

/* Only the PREPAREs go unanswered, as if they waited for rivals, or else all messages between the
 * data centres. Only the second case is an outage, and only the first is worth a longer wait. */
TEST_LOOP(timeout_tells_contention_from_an_outage, 0, 2)
{
    struct wt_write insert;
    start_regions(THREE_AND_THREE, 100, 0);
    if (_i)
        cut_between_dcs();
    else
        w.options.lost_verb = REPL_VERB_PAXOS_PREPARE;

    const uint64_t began_ns = w.now_ns;
    wt_init_if_not_exists(&insert, 0, 9, "new");
    wt_begin(&insert, 0);
    ck_assert_int_eq(wt_finish(&insert), BASE_E_TIMEOUT);
    ck_assert_int_eq(strstr(wt_outcome.err.text, "LOCAL_SERIAL") != NULL, _i);
    ck_assert_uint_lt(w.now_ns - began_ns, (_i ? 2000 : 4500) * CLUSTER_MS);
    wt_write_fini(&insert);
    wt_end();
}

TEST_GROUP(.name = "seeds", .timeout_s = 600);

static uint64_t seeded;
static void tune(struct cluster_options *o)
{
    wt_storm_tune(o, seeded);
    o->lsm.sync = LSM_SYNC_BATCH;
}

/* Row i of the partitions belongs to the jobs with runs[i] partitions. */
static void run_seed(uint64_t seed)
{
    const int runs[] = {1, 3, seed % 5 == 1 ? 300 : 40};
    int committed[BASE_COUNT(runs)] = {0}, unknown[BASE_COUNT(runs)] = {0};
    uint64_t due_ns[BASE_COUNT(jobs)] = {0};
    struct rng rng = rng_seeded(seed ^ 0x636865636b);
    struct wt_storm storm = {0};
    seeded = seed;
    for (size_t i = 0; i < BASE_COUNT(jobs); i++)
        jobs[i].spec.hold = 0;
    wt_storm_begin(&storm, &rng, seed, &(struct wt_options){.tune = tune});

    for (bool goes_on = true; goes_on;) {
        goes_on = wt_storm_goes_on(&storm);
        if (!goes_on)
            wt_storm_end();

        for (size_t i = 0; i < 5; i++) {
            struct job *j = &jobs[i];
            if (j->busy && (j->done || !goes_on)) {
                const int rc = finish(j);
                const bool writes = !j->spec.pauses;
                committed[j->c] += writes && rc == BASE_OK;
                unknown[j->c] += writes && rc != BASE_OK && rc != BASE_E_UNAVAILABLE &&
                                 !strstr(j->transaction.outcome.err.text, "nothing was written");
                /* Most pauses are brief, but some outlast their precedence. */
                const uint64_t delay_ms = writes ? 100 : rng_one_in(&rng, 20) ? 1500 : 0;
                due_ns[i] = w.now_ns + rng_below(&rng, delay_ms + 1) * CLUSTER_MS;
            }

            const size_t node = wt_storm_node(&rng);
            if (j->busy || !goes_on || w.now_ns < due_ns[i] || node == SIZE_MAX)
                continue;
            if (j->spec.hold && cluster_node_is_up(&w.nodes[j->node]) && !w.nodes[j->node].paused) {
                j->spec.pauses = false;
            } else {
                const int c = (int)rng_below(&rng, BASE_COUNT(runs));
                make(j, node, 0, runs[c], c)->spec.pauses = rng_one_in(&rng, 3);
            }
            begin(j);
        }
    }

    for (int c = 0; c < (int)BASE_COUNT(runs); c++) {
        const int counter = audit(0, 0, runs[c], c);
        ck_assert_msg(committed[c] <= counter && counter <= committed[c] + unknown[c],
                      "seed %" PRIu64 ": %d commits and %d unknown outcomes gave %d", seed,
                      committed[c], unknown[c], counter);
    }
    /* Lost messages can make a large job block the others for the whole run. */
    ck_assert_msg(w.options.loss_permille || committed[0] + committed[1] + committed[2] > 0,
                  "seed %" PRIu64 ": no commit", seed);
    wt_end();
}

TEST_LOOP(counters_stay_equal, 0, 3)
{
    uint64_t seed, upto;
    for (wt_storm_seeds(_i, 2, &seed, &upto); seed <= upto; seed++)
        run_seed(seed);
}
