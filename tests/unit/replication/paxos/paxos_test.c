/* Tests lightweight transactions (LWT) on Paxos with scripted cases, races and seeded fault
 * injection. In the seeded runs, the history of compare-and-set operations on registers must be
 * linearizable. Each value is written once, so each register's history is a chain and the check is
 * exact. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/consistency.h"
#include "model/database/messages.h"
#include "model/page/page.h"
#include "model/row/condition.h"
#include "model/row/read.h"
#include "model/schema/change.h"
#include "model/type/key.h"
#include "replication/paxos/paxos_private.h"
#include "replication/paxos/standing.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/lib/ck.h"
#include "tests/lib/registers.h"
#include "tests/lib/rng.h"
#include "tests/lib/scale.h"
#include "tests/unit/replication/write/storm.h"

static struct base_slice ckey_of(int c)
{
    static uint8_t ckey[6];
    ckey[0] = MODEL_KEY_NEXT;
    base_put_be32(ckey + 1, (uint32_t)c ^ 0x80000000u);
    ckey[5] = MODEL_KEY_AT;
    return base_slice(ckey, sizeof ckey);
}

/* Starts a compare-and-set of row 1 of partition `k` from `expected` to `value`. If `expected` is
 * NULL, the row must not exist. */
static void begin_cas(struct wt_write *t, size_t node, int k, const char *expected,
                      const char *value, int consistency)
{
    wt_write_init(t, consistency);
    wt_add(t, node, k, 1, value, 0);
    ck_assert_int_eq(
        registers_put_condition(&t->condition, ckey_of(1), 3, expected ? expected : ""), BASE_OK);
    t->write.spec.condition = base_buf_view(&t->condition);
    wt_begin(t, node);
}

static int cas(size_t node, int k, const char *expected, const char *value)
{
    struct wt_write t;
    begin_cas(&t, node, k, expected, value, BASE_CL_QUORUM);
    int rc = wt_finish(&t);
    wt_write_fini(&t);
    return rc;
}

/* Scripted cases. */

TEST_GROUP(.name = "races", .timeout_s = 120);

#define RACERS 100

static void use_long_timeout(struct cluster_options *o)
{
    o->config.conditional_timeout_ns = 60 * CLUSTER_S;
}

/* One replica refuses the first ballot, and the third replica is silent. */
TEST(refused_proposer_does_not_wait_for_a_silent_replica)
{
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .seed = 1});
    wt_start_all();
    ck_assert_int_eq(cas(0, 1, NULL, "a"), BASE_OK);
    cluster_run(&w, CLUSTER_S);
    w.nodes[1].repl->paxos->floor = (uint64_t)repli_now_us(w.nodes[0].repl) + 5000000;

    const uint64_t began_ns = w.now_ns;
    w.options.refused_percent = 0;
    cluster_link(&w, 0, 2)->drops_requests = true;
    ck_assert_int_eq(cas(0, 1, "a", "b"), BASE_OK);
    ck_assert_uint_ge(w.now_ns - began_ns, CLUSTER_S / 10);
    ck_assert_uint_lt(w.now_ns - began_ns, CLUSTER_S / 4);
    wt_end();
}

/* A hundred clients race to insert one row. Exactly one wins, and all get a response. */
TEST_LOOP(racing_inserts_have_one_winner, 0, 5)
{
    static struct wt_write t[RACERS];
    static char values[RACERS][8];
    unsigned applied = 0;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .seed = (uint64_t)_i + 1});
    wt_start_all();
    const uint64_t began = w.now_ns;
    for (int i = 0; i < RACERS; i++) {
        snprintf(values[i], sizeof values[i], "%d", i);
        begin_cas(&t[i], (size_t)i % 3, 7, NULL, values[i], BASE_CL_QUORUM);
    }
    for (int i = 0; i < RACERS; i++) {
        int rc = wt_finish(&t[i]);
        ck_assert_msg(rc == BASE_OK || rc == BASE_E_CONDITION, "%d: %s", i, wt_outcome.err.text);
        applied += rc == BASE_OK;
        wt_write_fini(&t[i]);
    }
    ck_assert_uint_eq(applied, 1);
    if (getenv("RINGLET_TEST_SEED"))
        printf("race %d: %" PRIu64 " ms, %" PRIu64 " PREPAREs, %" PRIu64 " ACCEPTs\n", _i,
               (w.now_ns - began) / CLUSTER_MS, w.net.by_verb[REPL_VERB_PAXOS_PREPARE],
               w.net.by_verb[REPL_VERB_PAXOS_ACCEPT]);
    wt_end();
}

/* A hundred clients each update the same row once, and all succeed. */
TEST_LOOP(contended_updates_all_succeed, 0, 5)
{
    static struct wt_write t[RACERS];
    static char values[RACERS][8];
    wt_init(&(struct wt_options){
        .nodes = 3, .rf = 3, .seed = (uint64_t)_i + 1, .tune = use_long_timeout});
    wt_start_all();
    ck_assert_int_eq(cas(0, 7, NULL, "first"), BASE_OK);
    const uint64_t began = w.now_ns;
    for (int i = 0; i < RACERS; i++) {
        struct base_buf *condition = &t[i].condition;
        snprintf(values[i], sizeof values[i], "%d", i);
        wt_write_init(&t[i], BASE_CL_QUORUM);
        wt_add(&t[i], (size_t)i % 3, 7, 1, values[i], 0);
        ck_assert_int_eq(base_buf_put_varint(condition, 1), BASE_OK);
        ck_assert_int_eq(model_condition_put_row(condition, MODEL_CONDITION_EXISTS, ckey_of(1)),
                         BASE_OK);
        t[i].write.spec.condition = base_buf_view(condition);
        wt_begin(&t[i], (size_t)i % 3);
    }
    for (int i = 0; i < RACERS; i++) {
        ck_assert_msg(wt_finish(&t[i]) == BASE_OK, "%d: %s", i, wt_outcome.err.text);
        wt_write_fini(&t[i]);
    }
    ck_assert_uint_lt(w.now_ns - began, RACERS * 30 * CLUSTER_MS);
    wt_end();
}

enum { LOAD_STEPS = 2000, HOT_STEPS = 1500, PLAIN_PER_STEP = 3 };

/* Load delays each message by 70 to 110 ms, so a partition takes only a few writes a second. It is
 * offered 100 a second through three nodes. Nearly all must either succeed or be refused. */
TEST_LOOP(hot_partition_of_a_loaded_cluster_finishes_what_it_admits, 0, 3)
{
    static struct wt_write plain[LOAD_STEPS * PLAIN_PER_STEP], hot[HOT_STEPS];
    unsigned applied = 0, refused = 0;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .seed = (uint64_t)_i + 1});
    wt_start_all();
    ck_assert_int_eq(cas(0, 7, NULL, "first"), BASE_OK);
    cluster_run(&w, 3 * CLUSTER_S);
    w.options.delay_min_ns = 70 * CLUSTER_MS;
    w.options.delay_max_ns = 40 * CLUSTER_MS;

    for (int step = 0; step < LOAD_STEPS; step++) {
        for (int i = step * PLAIN_PER_STEP; i < (step + 1) * PLAIN_PER_STEP; i++) {
            wt_write_init(&plain[i], BASE_CL_QUORUM);
            wt_add(&plain[i], (size_t)i % 3, 8, 1, "plain", 0);
            wt_begin(&plain[i], (size_t)i % 3);
        }

        const int i = step - (LOAD_STEPS - HOT_STEPS);
        if (i >= 0) {
            wt_write_init(&hot[i], BASE_CL_QUORUM);
            wt_add(&hot[i], (size_t)i % 3, 7, 2 + i, "hot", 0);
            ck_assert_int_eq(registers_put_condition(&hot[i].condition, ckey_of(1), 3, "first"),
                             BASE_OK);
            hot[i].write.spec.condition = base_buf_view(&hot[i].condition);
            wt_begin(&hot[i], (size_t)i % 3);
        }
        cluster_run(&w, 10 * CLUSTER_MS);
    }

    for (int i = 0; i < HOT_STEPS; i++) {
        const int rc = wt_finish(&hot[i]);
        applied += rc == BASE_OK;
        refused += rc == BASE_E_OVERLOADED;
        for (size_t node = 0; node < 3 && rc == BASE_E_OVERLOADED; node++)
            ck_assert_str_eq(wt_get(node, 7, 2 + i), "");
        wt_write_fini(&hot[i]);
    }
    for (size_t i = 0; i < BASE_COUNT(plain); i++) {
        (void)wt_finish(&plain[i]);
        wt_write_fini(&plain[i]);
    }

    ck_assert_uint_ge(applied, 50);
    ck_assert_uint_ge(applied + refused, HOT_STEPS - 4);
    wt_end();
}

TEST_GROUP(.name = "by_hand", .timeout_s = 120);

TEST(sequential_cas_from_any_node)
{
    wt_init(&(struct wt_options){.nodes = 5, .rf = 3, .coordinator_only_count = 1});
    wt_start_all();
    for (int k = 0; k < 10; k++) {
        const size_t node = (size_t)k % w.node_count; /* replica, non-replica or coordinator-only */
        ck_assert_int_eq(cas(node, k, NULL, "first"), BASE_OK);
        ck_assert_str_eq(wt_look((node + 1) % 5, k, BASE_CL_QUORUM), "first");
        ck_assert_int_eq(cas((node + 2) % 5, k, NULL, "second"), BASE_E_CONDITION);
        ck_assert_int_eq(cas((node + 3) % 5, k, "other", "second"), BASE_E_CONDITION);
        ck_assert_int_eq(cas((node + 2) % 5, k, "first", "second"), BASE_OK);
        ck_assert_str_eq(wt_look((node + 4) % 5, k, BASE_CL_SERIAL), "second");
        ck_assert_str_eq(wt_look((node + 4) % 5, k, BASE_CL_LOCAL_SERIAL), "second");
    }
    /* The state of completed rounds is pruned. */
    cluster_run(&w, 5 * CLUSTER_S);
    for (size_t i = 0; i < 5; i++)
        ck_assert_uint_le(wt_count(i, repl_paxos_table_id), 1); /* the reserved ballots */
    wt_end();
}

/* The client gets its response after two round trips, and later reads see the write. */
TEST(cas_takes_two_round_trips)
{
    struct wt_write t;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3});
    wt_start_all();
    ck_assert_int_eq(cas(0, 1, NULL, "a"), BASE_OK); /* ballots are reserved */
    cluster_run(&w, CLUSTER_S);
    uint64_t before = w.now_ns;
    begin_cas(&t, 0, 1, "a", "b", BASE_CL_QUORUM);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    uint64_t took = w.now_ns - before,
             trip = 2 * w.options.delay_max_ns + 2 * w.options.disk_max_ns;
    ck_assert_uint_le(took, 2 * trip);
    ck_assert_str_eq(wt_look(1, 1, BASE_CL_QUORUM), "b");
    ck_assert_str_eq(wt_look(2, 1, BASE_CL_QUORUM), "b");
    wt_write_fini(&t);
    wt_end();
}

/* A replica that has just started refuses ballots below its reservation. */
TEST(level_all_after_a_restart)
{
    struct wt_write t;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3});
    wt_start_all();
    ck_assert_int_eq(cas(0, 1, NULL, "a"), BASE_OK);
    cluster_run(&w, 100 * CLUSTER_MS);
    cluster_node_kill(&w.nodes[2], false);
    wt_start(2);
    wt_settle();
    begin_cas(&t, 0, 2, NULL, "b", BASE_CL_ALL);
    ck_assert_msg(wt_finish(&t) == BASE_OK, "%s", wt_outcome.err.text);
    ck_assert_str_eq(wt_look(2, 2, BASE_CL_ONE), "b");
    wt_write_fini(&t);
    wt_end();
}

static void slow_links(struct cluster_options *o)
{
    o->delay_max_ns = 150 * CLUSTER_MS; /* exceeds the precedence, so rounds interleave */
    o->config.conditional_timeout_ns = 20 * CLUSTER_S;
}

/* Reads at ONE do not wait for accepted values, so every replica must have written the value. */
TEST_LOOP(level_of_all_replicas_is_written_before_the_answer, 0, 4)
{
    static const struct {
        unsigned rf;
        int level;
    } cases[] = {
        {3, BASE_CL_ALL}, {3, BASE_CL_THREE}, {2, BASE_CL_QUORUM}, {2, BASE_CL_LOCAL_QUORUM}};
    struct wt_write t;
    wt_init(&(struct wt_options){.nodes = cases[_i].rf, .rf = cases[_i].rf});
    wt_start_all();
    for (int k = 0; k < 10; k++) {
        begin_cas(&t, 0, k, NULL, "a", cases[_i].level);
        ck_assert_msg(wt_finish(&t) == BASE_OK, "%s", wt_outcome.err.text);
        for (size_t node = 0; node < cases[_i].rf; node++)
            ck_assert_str_eq(wt_get(node, k, 1), "a");
        wt_write_fini(&t);
    }
    wt_end();
}

/* Requests with the same values and the same timestamp are still different requests. */
TEST_LOOP(identical_proposals_have_one_winner, 0, 10)
{
    struct wt_write t[3];
    wt_init(
        &(struct wt_options){.nodes = 3, .rf = 3, .seed = (uint64_t)_i + 1, .tune = slow_links});
    wt_start_all();
    for (int k = 0; k < 40; k++) {
        const int64_t ts = cluster_node_timestamp(&w.nodes[0]);
        unsigned winners = 0;
        for (size_t i = 0; i < BASE_COUNT(t); i++) {
            wt_write_init(&t[i], BASE_CL_QUORUM);
            wt_add(&t[i], i, k, 1, "same", ts);
            ck_assert_int_eq(registers_put_condition(&t[i].condition, ckey_of(1), 3, ""), BASE_OK);
            t[i].write.spec.condition = base_buf_view(&t[i].condition);
            wt_begin(&t[i], i);
            cluster_run(&w, cluster_draw_ns(&w, 200 * CLUSTER_MS));
        }
        for (size_t i = 0; i < BASE_COUNT(t); i++) {
            winners += wt_finish(&t[i]) == BASE_OK;
            wt_write_fini(&t[i]);
        }
        ck_assert_uint_le(winners, 1);
    }
    wt_end();
}

/* The coordinator dies after `_i` steps. The other nodes recover the round and agree on its
 * outcome. */
TEST_LOOP(coordinator_dies, 0, 60)
{
    struct wt_write t;
    char seen[32];
    wt_init(&(struct wt_options){
        .nodes = 3, .rf = 3, .coordinator_only_count = 1, .seed = (uint64_t)_i + 1});
    wt_start_all();
    ck_assert_int_eq(cas(0, 1, NULL, "a"), BASE_OK);
    begin_cas(&t, 3, 1, "a", "b", BASE_CL_QUORUM);
    for (int i = 0; i < _i; i++)
        cluster_step(&w);
    const bool acknowledged = t.done && t.write.outcome.rc == BASE_OK;
    cluster_node_kill(&w.nodes[3], false);
    snprintf(seen, sizeof seen, "%s", wt_look(1, 1, BASE_CL_QUORUM));
    ck_assert(!acknowledged || strcmp(seen, "b") == 0);
    for (int i = 0; i < 6; i++) { /* the in-flight write may still take effect, once */
        const char *now = wt_look((size_t)i % 3, 1, i % 2 ? BASE_CL_QUORUM : BASE_CL_SERIAL);
        ck_assert(strcmp(now, seen) == 0 || strcmp(seen, "a") == 0);
        snprintf(seen, sizeof seen, "%s", now);
        cluster_run(&w, CLUSTER_S);
    }
    ck_assert_int_eq(cas(2, 1, seen, "c"), BASE_OK);
    wt_write_fini(&t);
    wt_end();
}

/* The table is dropped while replicas hold an accepted proposal that a read is waiting for. They
 * must discard it. (Found by tests/sim/cluster_sim.) */
TEST_LOOP(table_drop_discards_accepted_proposals, 0, 10)
{
    static struct wt_write t;
    static struct wt_look look;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .seed = (uint64_t)_i + 1});
    wt_start_all();
    begin_cas(&t, 0, 7, NULL, "first", BASE_CL_QUORUM);
    cluster_run(&w, (uint64_t)_i * CLUSTER_MS / 2);
    struct model_change change = {.kind = MODEL_CHANGE_TABLE_DROP,
                                  .keyspace = wt_table->keyspace,
                                  .name = wt_table->name,
                                  .table_id = wt_table->id,
                                  .time_us = cluster_node_timestamp(&w.nodes[1])};
    cluster_node_kill(&w.nodes[0], false); /* the replicas never learn the outcome */
    wt_look_begin(&look, 1, 7, BASE_CL_QUORUM);
    wt_change(1, &change);
    wt_write_fini(&t);
    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert(look.done);
    repl_read_close(w.nodes[1].repl, &look.read);
    for (size_t i = 1; i < 3; i++)
        ck_assert_msg(repl_is_idle(w.nodes[i].repl), "%zu", i);
    wt_end();
}

static bool appends;
static void on_append(struct cluster_node *node, uint64_t epoch, struct base_slice entry)
{
    (void)epoch, (void)entry;
    appends |= node->index == 1;
}

static bool is_appending(struct cluster_world *world, void *ctx)
{
    (void)world, (void)ctx;
    /* The last append may have begun during the previous writes. */
    return appends || repl_ring(w.nodes[1].repl)->member_count < 5;
}

static void slow_log(struct cluster_options *o)
{
    o->done_percent = 0;
}

static void left(struct repl_change *change)
{
    ck_assert_int_eq(change->outcome.rc, BASE_OK);
}

/* A member leaves between a write's two round trips. The second must go to the same replicas as the
 * first. (Found by tests/sim/cluster_sim.) */
TEST_LOOP(member_leaves, 0, 10)
{
    enum { WRITES = 20 };
    static struct wt_write t[WRITES];
    static char last[WRITES][16];
    struct base_buf topology;
    wt_init(&(struct wt_options){.nodes = 5, .rf = 3, .seed = (uint64_t)_i + 1, .tune = slow_log});
    wt_start_all();
    cluster_run(&w, 10 * CLUSTER_S); /* no other changes */
    memset(last, 0, sizeof last);
    base_buf_init(&topology, 1u << 20);
    ck_assert_int_eq(ring_change_encode(&(struct ring_change){.kind = RING_CHANGE_LEAVE,
                                                              .host_id = w.nodes[0].host_id},
                                        &topology),
                     BASE_OK);
    const struct model_change body = {.kind = MODEL_CHANGE_TOPOLOGY,
                                      .expected_epoch = repl_epoch(w.nodes[1].repl),
                                      .topology = base_buf_view(&topology)};
    struct repl_change change = {.change = &body, .done = left};
    w.on_append = on_append;
    cluster_node_sync_clock(&w.nodes[1]);
    repl_change_start(w.nodes[1].repl, &change);
    for (int n = 0; repl_ring(w.nodes[1].repl)->member_count == 5; n++) {
        appends = false;
        ck_assert(cluster_run_until(&w, is_appending, NULL, 120 * CLUSTER_S));
        char next[16];
        snprintf(next, sizeof next, "%d", n);
        for (int k = 0; k < WRITES; k++)
            begin_cas(&t[k], 1, k, *last[k] ? last[k] : NULL, next, BASE_CL_QUORUM);
        for (int k = 0; k < WRITES; k++) {
            int rc = wt_finish(&t[k]);
            ck_assert_msg(rc == BASE_OK || rc == BASE_E_UNKNOWN, "%s", wt_outcome.err.text);
            snprintf(last[k], sizeof last[k], "%s",
                     rc == BASE_OK ? next : wt_look(1, k, BASE_CL_SERIAL));
            wt_write_fini(&t[k]);
        }
    }
    cluster_run(&w, 5 * CLUSTER_S); /* acceptors complete whatever they still hold */
    for (int k = 0; k < WRITES; k++)
        ck_assert_str_eq(wt_look(1, k, BASE_CL_SERIAL), last[k]);
    base_buf_fini(&topology);
    wt_end();
}

/* In these two runs a minority holds a write whose outcome is reported as unknown. */
TEST_REPEAT(member_leaves, 24, 25);
TEST_REPEAT(member_leaves, 68, 69);

TEST_GROUP(.name = "data_centres", .timeout_s = 120);

/* Two data centres have three replicas each. The even nodes are in the first one, and so is the
 * coordinator-only node. */
enum { DC_NODES = 6, DC_CLIENT = 6 };

static void use_periodic_sync(struct cluster_options *o)
{
    o->lsm.sync = LSM_SYNC_PERIODIC;
    o->lsm.sync_period_ns = 10 * CLUSTER_S;
}

static void begin_two_dcs(uint64_t seed, void (*tune)(struct cluster_options *o))
{
    wt_init(&(struct wt_options){.nodes = DC_NODES,
                                 .dcs = 2,
                                 .rf = 3,
                                 .coordinator_only_count = 1,
                                 .seed = seed,
                                 .tune = tune});
    wt_start_all();
}

/* Silently drops all messages between the data centres. */
static void cut_dcs(void)
{
    for (size_t from = 0; from < w.node_count; from++)
        for (size_t to = 0; to < w.node_count; to++)
            cluster_link(&w, from, to)->blocked = from % 2 != to % 2;
}

/* Compares and sets partition 1 at the commit level LOCAL_QUORUM. */
static int cas_in_dc(size_t node, const char *expected, const char *value, bool local_serial)
{
    struct wt_write t;
    wt_write_init(&t, BASE_CL_LOCAL_QUORUM);
    wt_add(&t, node, 1, 1, value, 0);
    ck_assert_int_eq(registers_put_condition(&t.condition, ckey_of(1), 3, expected), BASE_OK);
    t.write.spec.condition = base_buf_view(&t.condition);
    t.write.spec.local_serial = local_serial;

    wt_begin(&t, node);
    const int rc = wt_finish(&t);
    wt_write_fini(&t);
    return rc;
}

static bool is_looked(struct cluster_world *world, void *look)
{
    (void)world;
    return ((struct wt_look *)look)->done;
}

/* Returns the result code of a read of partition 1. */
static int try_look(size_t node, int consistency)
{
    static struct wt_look look;
    wt_look_begin(&look, node, 1, consistency);
    ck_assert(cluster_run_until(&w, is_looked, &look, 60 * CLUSTER_S));
    repl_read_close(w.nodes[node].repl, &look.read);
    return look.rc;
}

/* Leaves a value that the first data centre has accepted and cannot resolve without the second. */
static void strand_value(void)
{
    ck_assert_int_eq(cas(0, 1, NULL, "a"), BASE_OK);
    cluster_run(&w, CLUSTER_S);

    const uint64_t accepts = w.net.by_verb[REPL_VERB_PAXOS_ACCEPT];
    static struct wt_write t;
    begin_cas(&t, 0, 1, "a", "b", BASE_CL_LOCAL_QUORUM);
    while (w.net.by_verb[REPL_VERB_PAXOS_ACCEPT] == accepts)
        ck_assert(cluster_step(&w));
    cut_dcs();

    ck_assert_int_eq(wt_finish(&t), BASE_E_TIMEOUT);
    ck_assert_ptr_nonnull(strstr(wt_outcome.err.text, "use LOCAL_SERIAL"));
    wt_write_fini(&t);
}

/* Plain local reads ignore the stranded value, before and after the other data centre is marked
 * down, and after a restart. Serial reads still wait for it, and LOCAL_SERIAL can complete it. */
TEST(stranded_value_does_not_block_the_data_centre)
{
    begin_two_dcs(1, NULL);
    strand_value();
    for (int pass = 0; pass < 2; pass++) {
        for (size_t node = 0; node <= DC_CLIENT; node += 2)
            ck_assert_str_eq(wt_look(node, 1, BASE_CL_LOCAL_QUORUM), "a");
        ck_assert_int_eq(try_look(0, BASE_CL_LOCAL_SERIAL), BASE_E_TIMEOUT);

        cluster_node_kill(&w.nodes[2], false);
        wt_start(2);
        cluster_run(&w, 60 * CLUSTER_S);
    }

    ck_assert_int_eq(cas_in_dc(0, "a", "c", false), BASE_E_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(wt_outcome.err.text, "use LOCAL_SERIAL"));
    ck_assert_int_eq(cas_in_dc(0, "a", "c", true), BASE_E_CONDITION);
    ck_assert_int_eq(cas_in_dc(0, "b", "c", true), BASE_OK);

    cluster_heal_links(&w);
    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert_str_eq(wt_look(1, 1, BASE_CL_SERIAL), "c");
    wt_end();
}

/* Recovery backs off during an outage, for longer than a read may take. */
TEST_LOOP(stranded_value_is_resolved_when_the_majority_returns, 0, 12)
{
    begin_two_dcs(1 + (uint64_t)_i, NULL);
    strand_value();
    cluster_run(&w, (uint64_t)(120 + _i) * CLUSTER_S);

    cluster_heal_links(&w);
    ck_assert_uint_gt(w.nodes[0].repl->undecided, 0);
    cluster_run(&w, 3 * CLUSTER_S);
    ck_assert_uint_eq(w.nodes[0].repl->undecided, 0);
    wt_end();
}

/* The data centre loses power right after the acknowledgment, and returns without the other one. */
TEST_LOOP(local_read_sees_the_write_after_a_power_cut, 0, 5)
{
    begin_two_dcs((uint64_t)_i + 1, use_periodic_sync);
    ck_assert_int_eq(cas_in_dc(0, "", "a", _i % 2), BASE_OK);
    cut_dcs();
    for (size_t node = 0; node < DC_NODES; node += 2)
        cluster_node_kill(&w.nodes[node], true);

    for (size_t node = 0; node < DC_NODES; node += 2)
        wt_start(node);
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_str_eq(wt_look(0, 1, BASE_CL_LOCAL_QUORUM), "a");
    wt_end();
}

/* A round trip between the data centres outlasts the precedence of a promise. Two proposers start
 * at various intervals, in one data centre or in both, and must not keep overtaking each other. */
TEST_LOOP(distant_proposers_do_not_overtake_each_other_forever, 0, 4)
{
    static const size_t coordinators[][2] = {{0, 0}, {0, 2}, {DC_CLIENT, DC_CLIENT}, {0, 1}};
    begin_two_dcs(1, use_long_timeout);
    w.options.dc_delay_ns = 125 * CLUSTER_MS;
    for (int k = 0; k < 25; k++) {
        struct wt_write t[2];
        const uint64_t began_ns = w.now_ns;
        begin_cas(&t[0], coordinators[_i][0], k, NULL, "a", BASE_CL_QUORUM);
        cluster_run(&w, (uint64_t)k * 10 * CLUSTER_MS);
        begin_cas(&t[1], coordinators[_i][1], k, NULL, "b", BASE_CL_QUORUM);

        const int first = wt_finish(&t[0]), second = wt_finish(&t[1]);
        ck_assert_uint_lt(w.now_ns - began_ns, 10 * CLUSTER_S);
        ck_assert(first != BASE_OK || second != BASE_OK);
        ck_assert_str_ne(wt_look(0, k, BASE_CL_SERIAL), "");
        wt_write_fini(&t[0]);
        wt_write_fini(&t[1]);
    }
    wt_end();
}

/* Local reads do not wait for accepted values, so an acknowledged write must be in the tables of as
 * many replicas as its level says. */
TEST_LOOP(level_is_written_before_the_answer_in_two_dcs, 0, 4)
{
    static const struct {
        int level;
        unsigned first, second, all; /* the replicas that must have it, by data centre */
    } cases[] = {{BASE_CL_LOCAL_QUORUM, 2, 0, 2},
                 {BASE_CL_EACH_QUORUM, 2, 2, 4},
                 {BASE_CL_QUORUM, 1, 1, 4},
                 {BASE_CL_LOCAL_ONE, 1, 0, 1}};
    begin_two_dcs((uint64_t)_i + 1, NULL);
    for (int k = 0; k < 10; k++) {
        struct wt_write t;
        unsigned have[2] = {0};
        wt_init_if_not_exists(&t, DC_CLIENT, k, "a");
        t.write.spec.consistency = cases[_i].level;
        t.write.spec.local_serial = k % 2;
        wt_begin(&t, DC_CLIENT);
        ck_assert_msg(wt_finish(&t) == BASE_OK, "%s", wt_outcome.err.text);
        wt_write_fini(&t);

        for (size_t node = 0; node < DC_NODES; node++)
            have[node % 2] += wt_get(node, k, 1)[0] != 0;
        ck_assert_uint_ge(have[0], cases[_i].first);
        ck_assert_uint_ge(have[1], cases[_i].second);
        ck_assert_uint_ge(have[0] + have[1], cases[_i].all);
    }
    wt_end();
}

TEST_GROUP(.name = "linearizable", .timeout_s = 600);

/* Seeded fault injection. */

enum { REGISTERS = 3, CLIENTS = 6, EVENTS_MAX = 1500 };

struct client {
    struct wt_write write;
    struct wt_look look;
    bool busy, looks;
    int k;
    size_t node;
    char from[24], to[16], last[REGISTERS][24];
    uint64_t begin;
};

struct history {
    struct registers registers;
    unsigned applied, unknown;
};

static void client_begin(struct history *h, struct client *c, struct rng *rng)
{
    c->node = wt_storm_node(rng);
    if (c->node == SIZE_MAX)
        return;
    c->k = (int)rng_below(rng, REGISTERS);
    c->begin = registers_begin(&h->registers);
    c->busy = true;
    c->looks = rng_one_in(rng, 4);
    if (c->looks) {
        wt_look_begin(&c->look, c->node, c->k,
                      rng_one_in(rng, 2) ? BASE_CL_SERIAL : BASE_CL_QUORUM);
        return;
    }
    snprintf(c->from, sizeof c->from, "%s", c->last[c->k]);
    registers_next_value(&h->registers, c->to);
    begin_cas(&c->write, c->node, c->k, c->from[0] ? c->from : NULL, c->to,
              rng_one_in(rng, 2) ? BASE_CL_QUORUM : BASE_CL_ONE);
}

static void client_end(struct history *h, struct client *c)
{
    char value[REGISTER_VALUE_SIZE];
    const unsigned k = (unsigned)c->k;
    c->busy = false;
    if (c->looks) {
        if (c->look.rc == BASE_OK) {
            registers_read(&h->registers, k, c->begin, c->look.value);
            snprintf(c->last[c->k], sizeof c->last[0], "%s", c->look.value);
        }
        if (cluster_node_is_up(&w.nodes[c->node]) && c->look.rc != BASE_E_CLOSED)
            repl_read_close(w.nodes[c->node].repl, &c->look.read);
        return;
    }
    switch (c->write.write.outcome.rc) {
    case BASE_OK:
        registers_wrote(&h->registers, k, c->begin, c->from, c->to, true);
        snprintf(c->last[c->k], sizeof c->last[0], "%s", c->to);
        h->applied++;
        break;
    case BASE_E_CONDITION:
        ck_assert(registers_found(base_buf_view(&c->write.current), 3, value));
        ck_assert_str_ne(value, c->from);
        registers_read(&h->registers, k, c->begin, value);
        snprintf(c->last[c->k], sizeof c->last[0], "%s", value);
        break;
    case BASE_E_TIMEOUT:
    case BASE_E_UNKNOWN:
    case BASE_E_CLOSED:
        registers_wrote(&h->registers, k, c->begin, c->from, c->to, false);
        h->unknown++;
        break;
    default:
        if (getenv("PAXOS_NEEDLE"))
            printf("%s: %s\n", c->to, c->write.write.outcome.err.text);
        break; /* the write had no effect */
    }
    wt_write_fini(&c->write);
}

static uint64_t seeded;
static bool lacks_read_memory;
static void tune(struct cluster_options *o)
{
    wt_storm_tune(o, seeded);
    o->lacks_read_memory = lacks_read_memory;
    o->lsm.sync = LSM_SYNC_BATCH;
    if (getenv("PAXOS_NEEDLE"))
        o->needle = base_get_be64((const uint8_t *)getenv("PAXOS_NEEDLE"));
}

static void run_seed(uint64_t seed)
{
    static struct history h;
    static struct client clients[CLIENTS];
    struct rng rng = rng_seeded(seed ^ 0x7061786f73);
    struct wt_storm storm = {0};
    char text[256];
    memset(&h, 0, sizeof h);
    memset(clients, 0, sizeof clients);
    seeded = seed;
    wt_storm_begin(&storm, &rng, seed, &(struct wt_options){.tune = tune});
    while (wt_storm_goes_on(&storm))
        for (size_t i = 0; i < CLIENTS; i++) {
            struct client *c = &clients[i];
            if (c->busy && (c->looks ? c->look.done : c->write.done))
                client_end(&h, c);
            if (!c->busy && rng_one_in(&rng, 3) && h.registers.count + CLIENTS < EVENTS_MAX)
                client_begin(&h, c, &rng);
        }
    wt_storm_end();
    for (size_t i = 0; i < CLIENTS; i++)
        if (clients[i].busy) {
            ck_assert_msg(clients[i].looks ? clients[i].look.done : clients[i].write.done > 0,
                          "seed %" PRIu64 ": a client is not answered", seed);
            client_end(&h, &clients[i]);
        }
    for (int k = 0; k < REGISTERS; k++)
        ck_assert_msg(registers_check(&h.registers, (unsigned)k,
                                      wt_look((size_t)k % 3, k, BASE_CL_SERIAL), text),
                      "seed %" PRIu64 ": %s", seed, text);
    ck_assert_msg(h.applied > 0, "seed %" PRIu64 ": nothing was written", seed);
    if (getenv("RINGLET_TEST_SEED") && fflush(stdout) == 0)
        printf("seed %" PRIu64 ": %zu events, %u written, %u unknown\n", seed, h.registers.count,
               h.applied, h.unknown);
    registers_fini(&h.registers);
    wt_end();
}

static const struct repl *rolled_back;

/* The node `rolled_back` is suspected only after its first promise, which counts in full. */
static uint64_t first_promise_ns;
bool __real_repli_rollback_is_suspected(const struct repl *repl);
bool __wrap_repli_rollback_is_suspected(const struct repl *repl);
bool __wrap_repli_rollback_is_suspected(const struct repl *repl)
{
    if (repl == rolled_back)
        BASE_HASH_FOREACH (const struct repli_instance, i, &repl->paxos->instances, by_key)
            if (i->promised && !first_promise_ns)
                first_promise_ns = w.now_ns;
    if (repl == rolled_back && first_promise_ns && w.now_ns > first_promise_ns)
        return true;
    return __real_repli_rollback_is_suspected(repl);
}

/* A replica that is rolled back while an ACCEPT is in flight may have forgotten a higher promise.
 * Its acceptance must not complete a majority while another replica is silent. */
TEST_LOOP(acceptance_of_a_rolled_back_replica_is_partial, 0, 2)
{
    struct wt_write t;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .seed = 1});
    wt_start_all();
    cluster_run(&w, 10 * CLUSTER_S);
    wt_isolate(2, true);
    rolled_back = _i ? w.nodes[1].repl : NULL;
    first_promise_ns = 0;

    begin_cas(&t, 0, 1, NULL, "a", BASE_CL_ONE);
    ck_assert_msg((wt_finish(&t) == BASE_OK) == !rolled_back, "%s", wt_outcome.err.text);
    rolled_back = NULL;
    wt_write_fini(&t);
    wt_end();
}

static void note_standing_result(struct repl *repl, void *rc, enum repli_standing_phase phase,
                                 const struct base_err *result, struct base_slice rows)
{
    (void)repl, (void)phase, (void)rows;
    *(int *)rc = base_err_code(result);
}

static void ignore_wake(struct repl *repl, struct repli_timer *timer)
{
    (void)repl, (void)timer;
}

/* The PREPARE of a standing ballot may likewise have been in flight during the rollback, so the
 * replica's promise of that ballot does not make its vote on a RENEW or a CHAIN whole. */
TEST_LOOP(standing_vote_of_a_rolled_back_replica_is_partial, 0, 4)
{
    struct wt_write t;
    struct model_mutation m;
    struct repli_timer wake = {.fired = ignore_wake};
    int rc = BASE_E_INTERNAL;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .seed = 1});
    wt_start_all();
    cluster_run(&w, 10 * CLUSTER_S);
    wt_isolate(2, true);

    wt_write_init(&t, BASE_CL_QUORUM);
    wt_add(&t, 0, 1, 1, "a", 0);
    const struct base_slice mutation = base_buf_view(&t.mutations);
    struct base_reader in = base_reader(mutation);
    struct base_slice ckey, row;
    ck_assert(model_mutation_decode(&in, &m) && model_mutation_next_row(&m.rows, &ckey, &row));

    struct repl *repl = w.nodes[0].repl;
    repli_event_begin(repl);
    struct repli_standing *standing = repli_standing_new(repl, m.table_id, m.pkey);
    standing->done = note_standing_result;
    standing->ctx = &rc;
    standing->wake = &wake;
    standing->lease_ns = MODEL_DB_LEASE_NS;
    repli_standing_acquire(repl, standing, &ckey, 1);
    repli_event_end(repl);
    while (rc == BASE_E_INTERNAL)
        cluster_run(&w, CLUSTER_MS);
    ck_assert_int_eq(rc, BASE_OK);

    rolled_back = _i & 1 ? w.nodes[1].repl : NULL;
    first_promise_ns = w.now_ns;
    rc = BASE_E_INTERNAL;
    repli_event_begin(repl);
    repli_standing_propose(repl, standing, _i & 2 ? mutation : (struct base_slice){0});
    repli_event_end(repl);
    while (rc == BASE_E_INTERNAL)
        cluster_run(&w, CLUSTER_MS);
    ck_assert((rc == BASE_OK) == !rolled_back);
    rolled_back = NULL;

    repli_event_begin(repl);
    if (standing->phase != REPLI_STANDING_NONE)
        repli_standing_release(repl, standing);
    repli_standing_free(repl, standing);
    repli_timer_disarm(repl, &wake);
    repli_event_end(repl);
    wt_write_fini(&t);
    wt_end();
}

TEST_LOOP(linearizable, 0, 5)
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
