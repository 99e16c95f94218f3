/* Tests clock skew detection. Without it, a node with a wrong clock silently overwrites later
 * writes or loses its own. One wrong clock must not stop the other nodes. */
#include "replication/core/core.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/lib/ck.h"
#include "tests/lib/sim_clock.h"
#include "tests/unit/replication/metadata/log_lib.h"

#define MS INT64_C(1000)
#define SECOND (1000 * MS)

static void begin(unsigned nodes, unsigned coordinator_only_count)
{
    struct cluster_options o;
    cluster_options_init(&o);
    o.nodes = nodes;
    o.coordinator_only_count = coordinator_only_count;
    o.seeds = 1;
    o.config.clock_fail_ns = 10 * CLUSTER_S;
    log_world_begin(&o, false);
    log_start_all();
    log_run_until_all_serve(5 * CLUSTER_S);
    cluster_run(&lw.w, 10 * CLUSTER_S);
}

/* Returns how far the clock of `node` is ahead, as estimated by node `by`. */
static int64_t ahead_ms(size_t by, size_t node)
{
    struct repl *repl = lw.w.nodes[by].repl;
    struct repl_peer_info info;
    int member = ring_member_find(repl_ring(repl), lw.w.nodes[node].host_id);
    ck_assert_int_ge(member, 0);
    repl_peer_get(repl, (size_t)member, &info);
    ck_assert(info.clock_known);
    return info.clock_ahead_us / MS;
}

static void write_done(struct repl_write *write)
{
    (void)write;
}

/* Returns whether the node passes the clock check for writes. The empty write always fails, but the
 * clock is checked first. */
static bool may_write(size_t node)
{
    struct repl_write write = {.done = write_done};
    cluster_node_sync_clock(&lw.w.nodes[node]);
    repl_write_start(lw.w.nodes[node].repl, &write);
    ck_assert_int_ne(write.outcome.rc, BASE_OK);
    bool clock = strstr(write.outcome.err.text, "clock") != NULL;
    ck_assert_int_eq(clock, write.outcome.rc == BASE_E_UNAVAILABLE);
    return !clock;
}

TEST_GROUP(.timeout_s = 60);

TEST(skewed_node_rejects_writes)
{
    begin(4, 0);
    for (size_t i = 0; i < 4; i++)
        for (size_t k = 0; k < 4; k++)
            ck_assert_int_lt(llabs(ahead_ms(i, k)), 10);
    const int64_t jumps[] = {300 * MS, 15 * SECOND, -40 * SECOND};
    int64_t ahead = 0;
    for (size_t n = 0; n < BASE_COUNT(jumps); n++) {
        sim_clock_jump_wall(&lw.w.nodes[2].clock, jumps[n] - ahead);
        ahead = jumps[n];
        cluster_run(&lw.w, 60 * CLUSTER_S);
        for (size_t i = 0; i < 4; i++) {
            ck_assert_int_lt(llabs(ahead_ms(i, 2) - ahead / MS), 10);
            ck_assert_int_lt(llabs(ahead_ms(i, 1)), 10);
            ck_assert_int_eq(may_write(i), i != 2 || llabs(ahead) < 10 * SECOND);
        }
    }
    sim_clock_jump_wall(&lw.w.nodes[2].clock, -ahead); /* a correction applies at once */
    ck_assert(may_write(2));
    log_world_end();
}

/* With two nodes it is unknown which clock is wrong, so both accept writes and report the skew. */
TEST(two_skewed_nodes_both_accept_writes)
{
    begin(2, 0);
    sim_clock_jump_wall(&lw.w.nodes[1].clock, 20 * SECOND);
    cluster_run(&lw.w, 60 * CLUSTER_S);
    ck_assert(may_write(0) && may_write(1));
    ck_assert_int_lt(llabs(ahead_ms(0, 1) - 20000), 10);
    ck_assert_int_lt(llabs(ahead_ms(1, 0) + 20000), 10);
    log_world_end();
}

/* A coordinator-only node receives the cluster's time, even from a contact whose clock is wrong. */
TEST(coordinator_only_node_detects_skew)
{
    begin(3, 1);
    ck_assert(may_write(3));
    sim_clock_jump_wall(&lw.w.nodes[0].clock, 30 * SECOND);
    cluster_run(&lw.w, 60 * CLUSTER_S);
    for (int i = 0; i < 5; i++) { /* it polls only when it is used */
        ck_assert(may_write(3));
        cluster_run(&lw.w, 2 * CLUSTER_S);
    }
    ck_assert_int_lt(llabs(lw.w.nodes[3].repl->clock_ahead_us), 10 * MS);
    sim_clock_jump_wall(&lw.w.nodes[3].clock, -30 * SECOND);
    (void)may_write(3);
    cluster_run(&lw.w, 2 * CLUSTER_S);
    ck_assert(!may_write(3));
    log_world_end();
}

/* Just after its start, the contact has measured no clock but its own. */
TEST(a_contact_with_a_wrong_clock_restarts)
{
    struct base_err err;
    begin(3, 1);
    cluster_node_kill(&lw.w.nodes[3], false);
    cluster_node_kill(&lw.w.nodes[0], false);
    sim_clock_jump_wall(&lw.w.nodes[0].clock, 30 * SECOND);
    ck_assert(cluster_node_start(&lw.w.nodes[0], &err) && cluster_node_start(&lw.w.nodes[3], &err));
    for (int i = 0; i < 50; i++) {
        cluster_run(&lw.w, 100 * CLUSTER_MS);
        ck_assert(may_write(3));
    }
    log_world_end();
}

/* The contact has just started and reports no time at first. It is alone in the first run, and
 * has one of its two peers in the second. */
TEST_LOOP(new_coordinator_only_node_waits_for_cluster_time, 0, 2)
{
    struct base_err err;
    struct cluster_node *coordinator_only;
    begin(3, 1);
    coordinator_only = &lw.w.nodes[3];
    for (size_t node = 0; node < 4; node++)
        cluster_node_kill(&lw.w.nodes[node], false);
    sim_clock_jump_wall(&coordinator_only->clock, 3600 * SECOND);
    ck_assert(cluster_node_start(&lw.w.nodes[0], &err) &&
              cluster_node_start(coordinator_only, &err));
    if (_i)
        ck_assert(cluster_node_start(&lw.w.nodes[1], &err));
    for (int i = 0; repl_stage(coordinator_only->repl) != REPL_MEMBER; i++) {
        ck_assert_int_lt(i, _i ? 150 : 500);
        cluster_run(&lw.w, 10 * CLUSTER_MS);
    }
    ck_assert(!may_write(3));
    log_world_end();
}

/* Returns how many seconds a node's trusted time is ahead of the system clock of `other`. */
static int64_t get_trusted_offset_s(size_t node, size_t other)
{
    (void)may_write(node); /* an event, which reads the monotonic clock */
    cluster_node_sync_clock(&lw.w.nodes[other]);
    const int64_t other_us = base_clock_wall(&lw.w.nodes[other].clock.base).us;
    return (repli_now_us(lw.w.nodes[node].repl) - other_us + SECOND / 2) / SECOND;
}

static void step_clock(size_t node, int64_t seconds)
{
    sim_clock_jump_wall(&lw.w.nodes[node].clock, seconds * SECOND);
}

/* The nodes step in turn, so the last measurement of the previous one shows the same error. */
TEST(a_step_never_shows_in_trusted_time)
{
    begin(3, 0);
    for (size_t node = 0; node < 3; node++) {
        step_clock(node, 3600);
        for (int i = 0; i < 50; i++) {
            ck_assert(!may_write(node));
            ck_assert_int_eq(get_trusted_offset_s(node, (node + 1) % 3), 0);
            cluster_run(&lw.w, CLUSTER_S / 5);
        }
        step_clock(node, -3600);
        ck_assert(may_write(node));
    }
    log_world_end();
}

/* All four clocks differ, and the two in the middle change places. */
TEST(some_node_always_writes)
{
    begin(4, 0);
    step_clock(0, -100);
    step_clock(3, 100);
    cluster_run(&lw.w, 10 * CLUSTER_S);
    step_clock(2, 30);
    cluster_run(&lw.w, 10 * CLUSTER_S);
    step_clock(1, 30);
    step_clock(2, -30);
    cluster_run(&lw.w, 10 * CLUSTER_S);
    ck_assert(may_write(1) && may_write(2));
    log_world_end();
}

TEST_LOOP(clocks_that_step_together_are_trusted, 0, 4)
{
    const unsigned count = (unsigned[]){1, 2, 3, 7}[_i];
    begin(count, 1);
    for (size_t node = 0; node <= count; node++)
        step_clock(node, 3600);
    cluster_run(&lw.w, 3 * CLUSTER_S);
    for (size_t node = 0; node < count; node++) {
        ck_assert(may_write(node));
        ck_assert_int_eq(get_trusted_offset_s(node, 0), 0);
    }
    /* The coordinator-only node must not accept a write that has the earlier time. */
    ck_assert(!may_write(count));
    uint64_t since_ns = 0; /* a session asks for the liveness after a refusal */
    ck_assert(repl_await_liveness(lw.w.nodes[count].repl, &since_ns));
    cluster_run(&lw.w, CLUSTER_S / 2);
    ck_assert(!may_write(count));
    cluster_run(&lw.w, CLUSTER_S);
    ck_assert(may_write(count));
    log_world_end();
}
