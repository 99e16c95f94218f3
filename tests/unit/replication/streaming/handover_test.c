/* Replicas that leave a range hand over the writes that they acknowledged. Hinted handoff is off,
 * so only the range movement can bring a write to a replica that missed it. */
#include "tests/unit/replication/write/write_lib.h"

#include "base/consistency.h"
#include "model/schema/change.h"
#include "replication/gossip/rollback.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/lib/ck.h"

enum { ROWS = 20 };

static void disable_hints(struct cluster_options *o)
{
    o->config.hinted_handoff_enabled = false;
}

/* Sets NetworkTopologyStrategy with these factors, through node 1. */
static void set_factors(const char *dc1, const char *dc2)
{
    const struct model_option options[] = {
        {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("NetworkTopologyStrategy")},
        {BASE_SLICE_LIT("dc1"), base_slice_str(dc1)},
        {BASE_SLICE_LIT("dc2"), base_slice_str(dc2)}};
    const struct model_keyspace keyspace = {.name = wt_table->keyspace,
                                            .replication = {options, BASE_COUNT(options)},
                                            .durable_writes = true};
    wt_change(1, &(struct model_change){.kind = MODEL_CHANGE_KEYSPACE_ALTER,
                                        .keyspace = keyspace.name,
                                        .keyspace_new = &keyspace});
}

static bool is_still(struct cluster_world *world, void *ctx)
{
    (void)ctx;
    return repl_ring(world->nodes[1].repl)->moves_count == 0;
}

static void await_moves(void)
{
    ck_assert(cluster_run_until(&w, is_still, NULL, 120 * CLUSTER_S));
    cluster_run(&w, CLUSTER_S);
}

/* Starts six nodes. The even ones are in dc1, and the odd ones in dc2. */
static void start_cluster(const char *dc1, const char *dc2)
{
    wt_init(&(struct wt_options){.nodes = 6, .dcs = 2, .rf = 3, .tune = disable_hints});
    wt_start_all();
    set_factors(dc1, dc2);
    await_moves();
    for (int k = 0; k < ROWS; k++)
        ck_assert_int_eq(wt_put(0, k, 1, "old", BASE_CL_ALL), BASE_OK);
}

/* Kills the nodes whose bits are set in `nodes`. */
static void kill_nodes(unsigned nodes)
{
    for (size_t i = 0; i < w.node_count; i++)
        if (nodes >> i & 1)
            cluster_node_kill(&w.nodes[i], false);
    cluster_run(&w, 30 * CLUSTER_S);
}

static void start_nodes(unsigned nodes)
{
    for (size_t i = 0; i < w.node_count; i++)
        if (nodes >> i & 1)
            wt_start(i);
    wt_settle();
}

/* Overwrites the even rows and deletes the odd ones through node 0, while `absent` are down. */
static void write_without(unsigned absent, int consistency)
{
    kill_nodes(absent);
    for (int k = 0; k < ROWS; k++)
        ck_assert_int_eq(wt_put(0, k, 1, k % 2 ? NULL : "new", consistency), BASE_OK);
    start_nodes(absent);
}

static void check_every_replica(void)
{
    size_t owners[6];
    for (int k = 0; k < ROWS; k++)
        for (size_t i = 0, count = wt_owners(1, k, owners); i < count; i++)
            ck_assert_str_eq(wt_get(owners[i], k, 1), k % 2 ? "" : "new");
}

enum { DC1 = 0x15, DC2 = 0x2a, ALL_BUT_0 = 0x3e };

static const struct {
    const char *before[2], *after[2];
    unsigned absent;
    int consistency;
} changes[] = {
    {{"3", "3"}, {"0", "3"}, DC2, BASE_CL_LOCAL_QUORUM},
    {{"3", "1"}, {"0", "1"}, DC2, BASE_CL_QUORUM},
    {{"1", "2"}, {"0", "2"}, DC2, BASE_CL_LOCAL_QUORUM}, /* a majority stays as large as it was */
    {{"1", "2"}, {"0", "3"}, DC2, BASE_CL_LOCAL_QUORUM}, /* the number of replicas stays */
    {{"3", "0"}, {"0", "3"}, ALL_BUT_0, BASE_CL_ONE},
    {{"3", "3"}, {"0", "3"}, ALL_BUT_0, BASE_CL_ONE},
    {{"3", "0"}, {"2", "0"}, ALL_BUT_0, BASE_CL_ONE},
    {{"3", "0"}, {"1", "0"}, ALL_BUT_0, BASE_CL_ONE},
};

TEST_LOOP(departing_replicas_hand_over_their_writes, 0, BASE_COUNT(changes))
{
    start_cluster(changes[_i].before[0], changes[_i].before[1]);
    write_without(changes[_i].absent, changes[_i].consistency);
    set_factors(changes[_i].after[0], changes[_i].after[1]);
    await_moves();
    check_every_replica();
    wt_end();
}

/* The two nodes that acknowledged the writes are down, and the third node of dc1 is stale. */
TEST(a_partly_down_dc_is_awaited)
{
    enum { WRITERS = 0x05, STALE = 0x10 };
    start_cluster("3", "3");
    write_without(DC2 | STALE, BASE_CL_LOCAL_QUORUM);
    kill_nodes(WRITERS);
    set_factors("0", "3");
    cluster_run(&w, 120 * CLUSTER_S);
    start_nodes(WRITERS);
    await_moves();
    check_every_replica();
    wt_end();
}

/* All of dc1 goes down after the ALTER, so nobody has been warned. */
TEST(a_wholly_down_dc_is_awaited)
{
    start_cluster("3", "3");
    write_without(DC2, BASE_CL_LOCAL_QUORUM);
    w.options.lost_verb = REPL_VERB_COPY;
    set_factors("0", "3");
    cluster_run(&w, CLUSTER_S);
    kill_nodes(DC1);
    w.options.lost_verb = 0;
    cluster_run(&w, 300 * CLUSTER_S);

    start_nodes(DC1);
    await_moves();
    check_every_replica();
    wt_end();
}

TEST(a_dead_minority_is_not_awaited)
{
    start_cluster("3", "3");
    write_without(DC2, BASE_CL_LOCAL_QUORUM);
    kill_nodes(0x01);
    set_factors("0", "3");
    await_moves();
    check_every_replica();
    wt_end();
}

static bool has_a_row(size_t node)
{
    for (int k = 0; k < ROWS; k++)
        if (*wt_get(node, k, 1))
            return true;
    return false;
}

/* Node 3 copies a range of which it will be the only replica. It then misses writes while it is one
 * of three future replicas, and becomes the only one again before it has announced its copy. */
TEST(a_copy_restarts_when_the_future_replicas_change)
{
    const size_t node = 3;
    start_cluster("3", "0");
    set_factors("0", "1");
    while (!has_a_row(node))
        cluster_step(&w);
    wt_isolate(node, true);
    set_factors("0", "3");
    for (int k = 0; k < ROWS; k++)
        ck_assert_int_eq(wt_put(1, k, 1, k % 2 ? NULL : "new", BASE_CL_QUORUM), BASE_OK);
    set_factors("0", "1");
    wt_isolate(node, false);
    await_moves();
    check_every_replica();
    wt_end();
}

/* Node 3 has copied a range, and then misses a write that all previous replicas get. They agree,
 * so they would need no read repair. The move cannot end meanwhile, because node 5 is cut off. */
TEST(a_quorum_read_reaches_the_future_replicas)
{
    start_cluster("3", "0");
    wt_isolate(5, true);
    set_factors("0", "3");
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert(has_a_row(3) && !is_still(&w, NULL));
    cluster_link(&w, 0, 3)->blocked = true;
    ck_assert_int_eq(wt_put(0, 0, 1, "new", BASE_CL_ONE), BASE_OK);
    cluster_run(&w, CLUSTER_S);
    ck_assert_str_eq(wt_get(3, 0, 1), "old");
    ck_assert_str_eq(wt_look(2, 0, BASE_CL_QUORUM), "new");
    ck_assert_str_eq(wt_get(3, 0, 1), "new");
    wt_end();
}

TEST(a_read_at_two_needs_no_more_future_replicas_than_a_write)
{
    start_cluster("3", "0");
    wt_isolate(5, true);
    set_factors("3", "3");
    cluster_run(&w, 30 * CLUSTER_S);
    kill_nodes(1 << 1 | 1 << 3 | 1 << 4);
    ck_assert(repl_ring(w.nodes[0].repl)->moves_count);
    ck_assert_int_eq(wt_put(0, 0, 1, "new", BASE_CL_TWO), BASE_OK);
    ck_assert_str_eq(wt_look(0, 0, BASE_CL_TWO), "new");
    wt_end();
}

/* A write that was planned for three replicas needs only two, so the one that remains may miss it.
 * It must therefore be rejected from the moment at which that replica can begin its copy. */
TEST(a_change_of_the_future_replicas_raises_the_fence)
{
    static const char *const factors[] = {"2", "1", "2"};
    start_cluster("3", "0");
    wt_isolate(0, true); /* keeps the moves from finishing */
    for (size_t i = 0; i < BASE_COUNT(factors); i++) {
        const uint64_t epoch = repl_epoch(w.nodes[1].repl);
        set_factors(factors[i], "0");
        ck_assert_uint_gt(repl_ring(w.nodes[1].repl)->placement_epoch, epoch);
    }
    wt_isolate(0, false);
    await_moves();
    wt_end();
}

static bool is_moving(struct cluster_world *world, void *ctx)
{
    return !is_still(world, ctx);
}

static bool is_successor_down(struct cluster_world *world, void *ctx)
{
    (void)ctx;
    return !repl_is_alive(world->nodes[1].repl, world->nodes[0].host_id);
}

/* Node 1 leaves and cannot reach its successor, which may already have copied the range. The write
 * must fail without hinted handoff (_i is 0), and must reach the successor with it. */
TEST_LOOP(a_departing_replica_alone_does_not_meet_any, 0, 2)
{
    size_t owners[2];
    int k = 0;
    wt_init(&(struct wt_options){.nodes = 2, .rf = 1, .tune = _i ? NULL : disable_hints});
    wt_start_all();
    while (wt_owners(1, k, owners) != 1 || owners[0] != 1)
        k++;
    wt_begin_leave(1);
    ck_assert(cluster_run_until(&w, is_moving, NULL, 10 * CLUSTER_S));
    wt_isolate(0, true);
    if (!_i)
        ck_assert_int_eq(wt_put(1, k, 1, "early", BASE_CL_ANY), BASE_E_TIMEOUT);
    ck_assert(cluster_run_until(&w, is_successor_down, NULL, 300 * CLUSTER_S));
    ck_assert_int_eq(wt_put(1, k, 2, "late", BASE_CL_ANY), _i ? BASE_OK : BASE_E_UNAVAILABLE);
    wt_isolate(0, false);
    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert_str_eq(wt_get(0, k, 2), _i ? "late" : "");
    wt_end();
}

/* Lost and rolled-back replicas (docs/design/membership.md#new-quorums). */

static void change_member(enum ring_change_kind kind, size_t node)
{
    uint8_t bytes[64];
    struct base_buf topology = base_buf_fixed(bytes, sizeof bytes);
    const struct ring_change change = {.kind = kind, .host_id = w.nodes[node].host_id};
    ck_assert_int_eq(ring_change_encode(&change, &topology), BASE_OK);
    wt_change(1, &(struct model_change){.kind = MODEL_CHANGE_TOPOLOGY,
                                        .topology = base_buf_view(&topology)});
}

static void end_recovery(struct repl_quorum_recovery *recovery)
{
    ck_assert_msg(recovery->outcome.rc == BASE_OK, "%s", recovery->outcome.err.text);
    free(recovery->lost);
    recovery->done = NULL;
}

enum { DC2_BUT_1 = 0x28 };

/* Gives up the dead dc1 by a quorum recovery. */
static void recover_without_dc1(void)
{
    struct repl_quorum_recovery recovery = {.done = end_recovery};
    cluster_node_sync_clock(&w.nodes[1]);
    repl_quorum_recovery_start(w.nodes[1].repl, &recovery);
    while (recovery.done)
        cluster_step(&w);
}

static int insert_if_absent(size_t node, int k, const char *value)
{
    struct wt_write write;
    wt_init_if_not_exists(&write, node, k, value);
    wt_begin(&write, node);
    const int rc = wt_finish(&write);
    wt_write_fini(&write);
    return rc;
}

static int try_read(size_t node, int k, int consistency)
{
    struct wt_look look;
    wt_look_begin(&look, node, k, consistency);
    while (!look.done)
        cluster_step(&w);
    return look.rc;
}

/* Node 1 is the only survivor with the writes. Until the others have copied them, they form no
 * quorum without it. The members go by a recovery (_i is 0), or one at a time while they run. */
TEST_LOOP(survivors_copy_before_they_form_a_quorum, 0, 2)
{
    start_cluster("3", "3");
    write_without(DC2_BUT_1, BASE_CL_QUORUM);
    w.options.lost_verb = REPL_VERB_COPY;
    if (_i == 0) {
        kill_nodes(DC1);
        recover_without_dc1();
    }
    for (size_t node = 0; _i == 1 && node < 6; node += 2) {
        change_member(RING_CHANGE_REMOVE, node);
        kill_nodes(1u << node);
    }
    set_factors("0", "3");
    while (repl_epoch(w.nodes[3].repl) < repl_epoch(w.nodes[1].repl))
        cluster_step(&w);
    ck_assert_str_eq(wt_look(3, 2, BASE_CL_QUORUM), "new");

    kill_nodes(1 << 1);
    w.options.lost_verb = 0;
    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert_int_eq(try_read(3, 0, BASE_CL_QUORUM), BASE_E_UNAVAILABLE);
    ck_assert_int_eq(try_read(3, 0, BASE_CL_LOCAL_QUORUM), BASE_E_UNAVAILABLE);
    ck_assert_int_eq(try_read(3, 0, BASE_CL_LOCAL_SERIAL), BASE_E_UNAVAILABLE);
    ck_assert_int_eq(insert_if_absent(3, 1, "rival"), BASE_E_UNAVAILABLE);
    ck_assert_int_eq(wt_put(3, 0, 2, "plain", BASE_CL_QUORUM), BASE_OK);

    wt_start(1);
    await_moves();
    check_every_replica();
    wt_end();
}

/* Four replicas have accepted a value, and the one that survives has not written it. */
TEST(a_chosen_value_and_its_record_survive_a_recovery)
{
    start_cluster("3", "3");
    kill_nodes(DC2_BUT_1);
    struct wt_write write;
    wt_init_if_not_exists(&write, 0, ROWS, "chosen");
    wt_begin(&write, 0);
    w.options.lost_verb = REPL_VERB_WRITE;
    while (!*wt_get(0, ROWS, 1))
        cluster_step(&w);
    kill_nodes(DC1);
    wt_write_fini(&write);
    w.options.lost_verb = 0;
    start_nodes(DC2_BUT_1);
    ck_assert_str_eq(wt_get(1, ROWS, 1), "");

    recover_without_dc1();
    await_moves();
    for (size_t node = 1; node < 6; node += 2) {
        ck_assert_str_eq(wt_get(node, ROWS, 1), "chosen");
        ck_assert_uint_eq(wt_count(node, repl_paxos_done_table_id), 1);
    }
    wt_end();
}

/* One of two replicas is half of them, which logins trust. */
TEST(both_remaining_replicas_get_a_write)
{
    start_cluster("3", "0");
    write_without(1 << 2, BASE_CL_QUORUM);
    kill_nodes(1 << 0);
    change_member(RING_CHANGE_REMOVE, 0);
    set_factors("2", "0");
    await_moves();
    check_every_replica();
    wt_end();
}

/* Nodes 0 and 2 are a majority of dc1, but not with respect to the writes that dc2 and node 4
 * have. */
TEST(dropping_a_dead_dc_awaits_the_replica_with_its_writes)
{
    start_cluster("3", "3");
    kill_nodes(1 << 0 | 1 << 2);
    for (int k = 0; k < ROWS; k++)
        ck_assert_int_eq(wt_put(4, k, 1, k % 2 ? NULL : "new", BASE_CL_QUORUM), BASE_OK);
    start_nodes(1 << 0 | 1 << 2);

    w.options.lost_verb = REPL_VERB_COPY;
    set_factors("3", "0");
    cluster_run(&w, CLUSTER_S);
    kill_nodes(DC2 | 1 << 4);
    w.options.lost_verb = 0;
    cluster_run(&w, 300 * CLUSTER_S);
    start_nodes(DC2 | 1 << 4);
    await_moves();
    check_every_replica();
    wt_end();
}

/* Restarts the node with a record of a detected rollback. */
static void mark_rolled_back(size_t node)
{
    uint8_t record[16];
    base_put_le64(record, UINT64_C(1) << 60);
    base_put_le64(record + 8, 1);
    ck_assert_int_eq(cat_local_put(w.nodes[node].catalog, REPL_VOTES_KEY,
                                   base_slice(record, sizeof record), NULL),
                     BASE_OK);
    kill_nodes(1u << node);
    start_nodes(1u << node);
    ck_assert(repl_is_rolled_back(w.nodes[node].repl));
}

/* Starts four nodes. Only node 0 gets the rows whose replicas are nodes 0, 1 and 2. */
static void write_to_node_0(bool is_written[ROWS])
{
    size_t owners[4];
    wt_init(&(struct wt_options){.nodes = 4, .rf = 3, .tune = disable_hints});
    wt_start_all();
    kill_nodes(0x0e);
    for (int k = 0; k < ROWS; k++)
        if (wt_owners(0, k, owners) == 3 && owners[0] + owners[1] + owners[2] == 3)
            is_written[k] = wt_put(0, k, 1, "new", BASE_CL_ONE) == BASE_OK;
    ck_assert(memchr(is_written, true, ROWS));
    start_nodes(0x0e);
}

/* Node 2 leaves. It has forgotten writes that only node 0 still has. Its successor either never
 * gets a reply to its request for blocks (_i is 0), or begins while node 0 is down. */
TEST_LOOP(a_copy_does_not_rely_on_a_rolled_back_source, 0, 2)
{
    bool is_written[ROWS] = {false};
    write_to_node_0(is_written);
    mark_rolled_back(2);

    w.options.lost_verb = _i ? 0 : REPL_VERB_BLOCKS;
    kill_nodes(_i ? 1 << 0 : 0);
    change_member(RING_CHANGE_LEAVE, 2);
    cluster_run(&w, 600 * CLUSTER_S);
    if (_i)
        wt_start(0);
    await_moves();
    for (int k = 0; k < ROWS; k++)
        ck_assert_str_eq(wt_get(3, k, 1), is_written[k] ? "new" : "");
    wt_end();
}

/* Stops `observer` with a record of votes that `node` has forgotten, and restarts `node`. */
static void roll_back_unnoticed(size_t node, size_t observer)
{
    enum { PEERS_AT = 16 + 16 * 16 };
    uint8_t record[PEERS_AT + 24] = {0};
    memcpy(record + PEERS_AT, w.nodes[node].host_id.bytes, 16);
    base_put_le64(record + PEERS_AT + 16, UINT64_C(1) << 60);
    ck_assert_int_eq(cat_local_put(w.nodes[observer].catalog, REPL_VOTES_KEY,
                                   base_slice(record, sizeof record), NULL),
                     BASE_OK);
    kill_nodes(1u << node | 1u << observer);
    start_nodes(1u << node);
    ck_assert(!repl_is_rolled_back(w.nodes[node].repl));
}

/* Node 2 has streamed all its rows when node 0 returns and proves its rollback. */
TEST(a_decommission_awaits_the_observer_of_a_rollback)
{
    bool is_written[ROWS] = {false};
    write_to_node_0(is_written);
    roll_back_unnoticed(2, 0);
    change_member(RING_CHANGE_LEAVE, 2);
    cluster_run(&w, 30 * CLUSTER_S);

    wt_start(0);
    await_moves();
    for (int k = 0; k < ROWS; k++)
        ck_assert_str_eq(wt_get(3, k, 1), is_written[k] ? "new" : "");
    wt_end();
}

/* Nodes 0 and 2 have acknowledged the writes, node 2 has forgotten them, and only node 0 can prove
 * that. Nodes 2 and 4 seem to be a quorum, but the new replicas must wait for node 0. If _i is 2,
 * node 2 is its own source. If _i is 3, the wait ends because node 0 is removed. */
TEST_LOOP(a_move_awaits_the_observer_of_a_rollback, 0, 4)
{
    static const char *const factors[][2] = {{"0", "3"}, {"3", "3"}, {"2", "0"}, {"0", "3"}};
    start_cluster("3", "0");
    write_without(1 << 2 | 1 << 4, BASE_CL_ONE);
    roll_back_unnoticed(2, 0);
    set_factors(factors[_i][0], factors[_i][1]);
    cluster_run(&w, 300 * CLUSTER_S);

    if (_i == 3)
        change_member(RING_CHANGE_REMOVE, 0);
    else
        start_nodes(1 << 0);
    await_moves();
    for (int k = 0; _i < 3 && k < ROWS; k++) {
        size_t owners[6];
        for (size_t i = 0, count = wt_owners(1, k, owners); i < count; i++)
            if (_i != 1 || owners[i] % 2)
                ck_assert_str_eq(wt_get(owners[i], k, 1), k % 2 ? "" : "new");
    }
    wt_end();
}

/* Node 2 has not heard from node 5, but cannot have formed a majority with it alone. */
TEST(a_source_does_not_await_a_distant_minority)
{
    start_cluster("3", "3");
    kill_nodes(1 << 2 | 1 << 5);
    start_nodes(1 << 2);
    set_factors("2", "3");
    cluster_run(&w, CLUSTER_S);
    ck_assert_uint_gt(repl_ring(w.nodes[2].repl)->moves_count, 0);
    ck_assert_int_eq(repli_rollback_find_unchecked(w.nodes[2].repl), -1);
    wt_end();
}

/* The new replicas have read nodes 2 and 4, which seemed to be a quorum, because only node 5 knows
 * better. If _i is 1, node 2 is down again before it can refuse a request, so only gossip reports
 * its rollback. */
TEST_LOOP(a_late_detection_restarts_a_copy_by_rows, 0, 2)
{
    start_cluster("3", "0");
    write_without(1 << 2 | 1 << 4, BASE_CL_ONE);
    roll_back_unnoticed(2, 5);
    kill_nodes(1 << 0);
    w.options.lost_verb = REPL_VERB_PAXOS_RECORDS;
    set_factors("0", "3");
    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert(has_a_row(1));

    start_nodes(1 << 0 | 1 << 5);
    cluster_run(&w, 5 * CLUSTER_S);
    kill_nodes(_i ? 1 << 2 : 0);
    w.options.lost_verb = 0;
    await_moves();
    check_every_replica();
    wt_end();
}

/* Node 0 is a future replica. The decommission ends when it returns (_i is 0) or is removed. */
TEST_LOOP(a_decommission_names_the_dead_member_that_it_needs, 0, 2)
{
    wt_init(&(struct wt_options){.nodes = 5, .rf = 3});
    wt_start_all();
    kill_nodes(1 << 0);
    change_member(RING_CHANGE_LEAVE, 2);
    cluster_run(&w, 90 * CLUSTER_S);
    const struct repl *leaving = w.nodes[2].repl;
    ck_assert_int_eq(repl_find_decommission_blocker(leaving),
                     ring_member_find(repl_ring(leaving), w.nodes[0].host_id));

    if (_i)
        change_member(RING_CHANGE_REMOVE, 0);
    else
        wt_start(0);
    await_moves();
    ck_assert_int_lt(ring_member_find(repl_ring(w.nodes[1].repl), w.nodes[2].host_id), 0);
    wt_end();
}

static void end_repair(struct repl_repair *repair)
{
    ck_assert_msg(repair->outcome.rc == BASE_OK, "%s", repair->outcome.err.text);
    repair->done = NULL;
}

/* Node 4 is the only old replica that survives, and only the pending ones have the writes. The
 * report of such a removal prescribes this repair. */
TEST(a_repair_spreads_what_only_pending_replicas_had)
{
    start_cluster("3", "0");
    w.options.lost_verb = REPL_VERB_COPY;
    set_factors("3", "3");
    write_without(1 << 4, BASE_CL_QUORUM);
    for (size_t node = 0; node < 4; node += 2) {
        kill_nodes(1u << node);
        change_member(RING_CHANGE_REMOVE, node);
    }
    w.options.lost_verb = 0;
    await_moves();

    struct repl_repair repair = {
        .after = INT64_MIN, .upto = INT64_MAX, .full = true, .done = end_repair};
    cluster_node_sync_clock(&w.nodes[4]);
    repl_repair_start(w.nodes[4].repl, &repair);
    while (repair.done)
        cluster_step(&w);
    check_every_replica();
    wt_end();
}

static void use_version_8(struct cluster_options *o)
{
    disable_hints(o);
    o->config.versions.greatest = 8;
}

/* Only dc2 has been upgraded when dc1 is lost. */
TEST(upgraded_survivors_copy_after_the_loss_of_older_members)
{
    wt_init(&(struct wt_options){.nodes = 6, .dcs = 2, .rf = 3, .tune = use_version_8});
    for (size_t node = 1; node < 6; node += 2)
        w.nodes[node].versions.greatest = BASE_VERSION_GREATEST;
    wt_start_all();
    write_without(DC2_BUT_1, BASE_CL_QUORUM);
    kill_nodes(DC1);
    ck_assert_uint_eq(repl_version(w.nodes[1].repl), 8);

    recover_without_dc1();
    set_factors("0", "3");
    await_moves();
    check_every_replica();
    wt_end();
}

/* The replicas of dc1 accept a value at LOCAL_SERIAL and then all report a rollback. No client may
 * rely on them, but the round that completes the value must, or reads and repairs would hang. */
TEST(a_local_recovery_round_counts_rolled_back_replicas)
{
    struct wt_write write;
    start_cluster("3", "3");
    wt_init_if_not_exists(&write, 0, ROWS, "chosen");
    write.write.spec.local_serial = true;
    wt_begin(&write, 0);
    while (!wt_count(2, repl_paxos_table_id))
        cluster_step(&w);
    w.options.lost_verb = REPL_VERB_PAXOS_PREPARE;
    kill_nodes(1 << 0);
    wt_write_fini(&write);
    start_nodes(1 << 0);
    for (size_t node = 0; node < 6; node += 2)
        mark_rolled_back(node);
    ck_assert_str_eq(wt_get(2, ROWS, 1), "");

    w.options.lost_verb = 0;
    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert_str_eq(wt_look(1, ROWS, BASE_CL_ALL), "chosen");
    wt_end();
}

/* An excluded member's votes are void, so a round does not wait for them. */
TEST(a_rolled_back_replica_votes_once_the_absent_one_is_excluded)
{
    start_cluster("3", "0");
    mark_rolled_back(2);
    kill_nodes(1 << 4);
    ck_assert_int_ne(insert_if_absent(0, ROWS, "early"), BASE_OK);
    change_member(RING_CHANGE_EXCLUDE, 4);
    ck_assert_int_eq(insert_if_absent(1, ROWS, "late"), BASE_OK);
    wt_end();
}
