/* Replicas that leave a range hand over the writes that they acknowledged. Hinted handoff is off,
 * so only the range movement can bring a write to a replica that missed it. */
#include "tests/unit/replication/write/write_lib.h"

#include "base/consistency.h"
#include "model/schema/change.h"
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

enum { DC2 = 0x2a, ALL_BUT_0 = 0x3e };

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
