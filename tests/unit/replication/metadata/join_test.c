/* Tests cluster formation and bootstrap. Guards against two clusters forming instead of one,
 * incomplete joins, rows left without a replica by a join, a copied data directory that
 * impersonates another node, and a coordinator-only node that never becomes ready. */
#include <stdio.h>
#include <unistd.h>

#include "base/consistency.h"
#include "lsm/catalog/catalog.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/row/row.h"
#include "model/type/key.h"
#include "replication/core/verbs.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/lib/ck.h"
#include "tests/unit/replication/metadata/log_lib.h"

static struct cluster_options options(unsigned nodes, unsigned seeds)
{
    struct cluster_options o;
    cluster_options_init(&o);
    o.nodes = nodes;
    o.seeds = seeds;
    o.config.num_tokens = 4;
    return o;
}

static void expect_one_cluster(size_t nodes)
{
    log_run_until_even(30 * CLUSTER_S);
    struct ring_state *first = repl_ring(lw.w.nodes[0].repl);
    ck_assert_uint_eq(first->member_count, nodes);
    for (size_t i = 0; i < nodes; i++) {
        struct ring_state *ring = repl_ring(lw.w.nodes[i].repl);
        ck_assert(base_uuid_equal(ring->cluster_id, first->cluster_id));
        ck_assert_uint_eq(first->members[i].state, RING_MEMBER_NORMAL);
        ck_assert(ring_state_check(ring));
    }
}

TEST_GROUP(.timeout_s = 120);

TEST(a_node_alone_serves_at_once)
{
    struct cluster_options o = options(1, 1);
    o.done_percent = 100;
    log_world_begin(&o, false);
    log_start(0);
    log_run_until_all_serve(CLUSTER_MS);
    expect_one_cluster(1);
    ck_assert_uint_eq(log_epoch(0), 1);
    struct log_change *c = log_create(0, "zoo");
    ck_assert(c->done); /* completes without any message */
    ck_assert_int_eq(c->change.outcome.rc, BASE_OK);
    log_world_end();
}

TEST(three_new_nodes_form_one_cluster)
{
    for (unsigned seeds = 1; seeds <= 3; seeds++)
        for (uint64_t seed = 1; seed <= 10; seed++) {
            struct cluster_options o = options(3, seeds);
            o.seed = seed;
            log_world_begin(&o, false);
            log_start_all();
            log_run_until_all_serve(CLUSTER_S / 2); /* less than a gossip interval */
            log_run_until_even(2 * CLUSTER_S);
            expect_one_cluster(3);
            ck_assert_uint_eq(ring_voter_count(repl_ring(lw.w.nodes[0].repl)), 3);
            log_world_end();
        }
}

/* No other node forms a cluster while the first seed is down. */
TEST(only_the_first_seed_forms)
{
    struct cluster_options o = options(4, 3);
    log_world_begin(&o, false);
    for (size_t i = 1; i < 4; i++)
        log_start(i);
    cluster_run(&lw.w, 30 * CLUSTER_S);
    for (size_t i = 1; i < 4; i++) {
        ck_assert_int_eq(repl_stage(lw.w.nodes[i].repl), REPL_STARTING);
        ck_assert_ptr_nonnull(strstr(repl_stage_text(lw.w.nodes[i].repl), lw.w.nodes[0].address));
    }
    log_start(0);
    log_run_until_all_serve(5 * CLUSTER_S);
    expect_one_cluster(4);
    log_world_end();
}

/* If the other seeds do not respond, the first seed forms a cluster after a delay. They join it
 * later. */
TEST(the_first_seed_alone)
{
    struct cluster_options o = options(3, 3);
    log_world_begin(&o, false);
    log_start(0);
    cluster_run(&lw.w, 3 * CLUSTER_S);
    ck_assert_int_eq(repl_stage(lw.w.nodes[0].repl), REPL_STARTING);
    log_run_until_all_serve(5 * CLUSTER_S);
    log_start(1);
    log_start(2);
    log_run_until_all_serve(5 * CLUSTER_S);
    expect_one_cluster(3);
    log_world_end();
}

static void create_table_with_factor(size_t node, const char *factor)
{
    log_run_until_even(5 * CLUSTER_S);
    const struct model_option options[] = {
        {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("SimpleStrategy")},
        {BASE_SLICE_LIT("replication_factor"), base_slice_str(factor)}};
    struct model_keyspace ks = {
        .name = BASE_SLICE_LIT("lab"), .replication = {options, 2}, .durable_writes = true};
    struct model_change make_ks = {.kind = MODEL_CHANGE_KEYSPACE_CREATE,
                                   .expected_epoch = log_epoch(node),
                                   .keyspace = ks.name,
                                   .keyspace_new = &ks};
    struct log_change *c = log_change(node, &make_ks);
    log_run_until_done(c);
    ck_assert_int_eq(c->change.outcome.rc, BASE_OK);
    struct model_table *table = make_table(&lw.arena, "lab", "readings", "p k int; r v text");
    struct model_change spec = make_create_table(repl_schema(lw.w.nodes[node].repl), table);
    c = log_change(node, &spec);
    log_run_until_done(c);
    ck_assert_int_eq(c->change.outcome.rc, BASE_OK);
}

static void create_table(size_t node)
{
    create_table_with_factor(node, "2");
}

TEST(nodes_join_cluster_with_schema)
{
    struct cluster_options o = options(3, 1);
    log_world_begin(&o, false);
    log_start(0);
    log_run_until_all_serve(CLUSTER_S);
    create_table(0);
    log_start(1);
    log_start(2);
    log_run_until_all_serve(5 * CLUSTER_S);
    expect_one_cluster(3);
    ck_assert_uint_eq(repl_schema(lw.w.nodes[2].repl)->table_count, 1);
    log_world_end();
}

static void write_done(struct repl_write *write)
{
    *(bool *)write->ctx = true;
}

static bool is_true(struct cluster_world *w, void *ctx)
{
    (void)w;
    return *(const bool *)ctx;
}

/* Writes a row to lab.readings and returns the result code. */
static int put_row_of(size_t node, uint8_t key, int consistency)
{
    struct base_buf mutations, pkey, ckey, row;
    struct model_row_builder b;
    bool done = false;
    const struct model_table *table = repl_schema(lw.w.nodes[node].repl)->tables_by_id[0];
    uint8_t four[4] = {0, 0, 0, key};
    base_buf_init(&mutations, 1 << 20);
    base_buf_init(&pkey, 1 << 20);
    base_buf_init(&ckey, 1 << 20);
    base_buf_init(&row, 1 << 20);
    ck_assert_int_eq(model_ckey_end(MODEL_KEY_AT, &ckey), BASE_OK);
    ck_assert_int_eq(model_pkey_put(base_slice(four, 4), &pkey), BASE_OK);
    ck_assert_int_eq(model_row_begin(&b, &row, cluster_node_timestamp(&lw.w.nodes[node])), BASE_OK);
    ck_assert_int_eq(model_row_put_liveness(&b, 0, 0), BASE_OK);
    ck_assert_int_eq(model_row_put_value(&b, 2, base_slice_str("x")), BASE_OK);
    model_row_end(&b);
    ck_assert_int_eq(model_mutation_put_row(&mutations, table->id, base_buf_view(&pkey),
                                            base_buf_view(&ckey), base_buf_view(&row)),
                     BASE_OK);
    struct repl_write write = {.spec = {.mutations = base_buf_view(&mutations),
                                        .mutation_count = 1,
                                        .consistency = consistency},
                               .done = write_done,
                               .ctx = &done};
    cluster_node_sync_clock(&lw.w.nodes[node]);
    repl_write_start(lw.w.nodes[node].repl, &write);
    ck_assert(cluster_run_until(&lw.w, is_true, &done, 30 * CLUSTER_S));
    base_buf_fini(&mutations);
    base_buf_fini(&pkey);
    base_buf_fini(&ckey);
    base_buf_fini(&row);
    return write.outcome.rc;
}

static int put_row(size_t node, int consistency)
{
    return put_row_of(node, 7, consistency);
}

/* Writes enough partitions that every node owns some. */
static void put_rows(size_t node)
{
    for (uint8_t key = 0; key < 20; key++)
        ck_assert_int_eq(put_row_of(node, key, BASE_CL_ALL), BASE_OK);
}

/* Returns whether the node's local store has any rows. */
static bool has_rows(size_t node)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *source;
    struct model_partition partition;
    struct base_err err;
    cmd.table_id = repl_schema(lw.w.nodes[node].repl)->tables_by_id[0]->id;
    cmd.slices = model_slices_all;
    ck_ok(cluster_store_read(&lw.w.nodes[node], &cmd, &source, &err), err);
    ck_ok(source->ops->partition(source, &partition, &err), err);
    bool found = partition.pkey.len > 0;
    source->ops->close(source);
    return found;
}

static bool nothing_moves(struct cluster_world *w, void *ctx)
{
    (void)ctx;
    return repl_ring(w->nodes[0].repl)->moves_count == 0;
}

TEST(joining_node_receives_rows)
{
    struct cluster_options o = options(3, 1);
    log_world_begin(&o, false);
    log_start(0);
    log_start(1);
    log_run_until_all_serve(5 * CLUSTER_S);
    create_table(0);
    log_run_until_even(5 * CLUSTER_S);
    put_rows(0);
    log_start(2);
    log_run_until_all_serve(10 * CLUSTER_S);
    ck_assert(cluster_run_until(&lw.w, nothing_moves, NULL, 10 * CLUSTER_S));
    expect_one_cluster(3);
    ck_assert(has_rows(2));
    ck_assert_int_eq(put_row(1, BASE_CL_ALL), BASE_OK);
    log_world_end();
}

static bool has_joining_member(struct cluster_world *w, void *ctx)
{
    const struct ring_state *ring = repl_ring(w->nodes[0].repl);
    (void)ctx;
    for (size_t i = 0; i < ring->member_count; i++)
        if (ring->members[i].state == RING_MEMBER_JOINING)
            return true;
    return false;
}

TEST(dead_joining_node_is_removed)
{
    struct cluster_options o = options(3, 1);
    log_world_begin(&o, false);
    log_start(0);
    log_start(1);
    log_run_until_all_serve(5 * CLUSTER_S);
    create_table(0);
    log_run_until_even(5 * CLUSTER_S);
    put_rows(0);
    log_start(2);
    ck_assert(cluster_run_until(&lw.w, has_joining_member, NULL, 10 * CLUSTER_S));
    cluster_node_kill(&lw.w.nodes[2], false);
    cluster_run(&lw.w, 60 * CLUSTER_S);
    ck_assert_uint_eq(repl_ring(lw.w.nodes[0].repl)->member_count, 2);
    ck_assert_uint_eq(repl_ring(lw.w.nodes[0].repl)->moves_count, 0);
    put_rows(0);
    log_start(2); /* it joins on the second attempt */
    log_run_until_all_serve(60 * CLUSTER_S);
    ck_assert(cluster_run_until(&lw.w, nothing_moves, NULL, 10 * CLUSTER_S));
    expect_one_cluster(3);
    ck_assert(has_rows(2));
    log_world_end();
}

static bool join_is_cancelled(struct cluster_world *w, void *ctx)
{
    (void)ctx;
    const struct ring_state *ring = repl_ring(w->nodes[2].repl);
    const int member = ring_member_find(ring, w->nodes[2].host_id);
    return member >= 0 && ring->members[member].gone;
}

/* Blocks one pending range of three replicas: stops the replica that is to be displaced, and one of
 * those that stay. Node 0 keeps running. */
static void stop_owners_of_one_move(void)
{
    const struct ring_state *ring = repl_ring(lw.w.nodes[0].repl);
    const int spared = ring_member_find(ring, lw.w.nodes[0].host_id);
    const struct ring_move *move = ring->moves[0].moves;
    while (ring_set_has(&move->from, spared))
        ck_assert(++move < ring->moves[0].moves + ring->moves[0].count);
    for (size_t i = 1; i < lw.w.node_count; i++) {
        const int member = ring_member_find(ring, lw.w.nodes[i].host_id);
        if (member == move->from.members[1] || member == move->from.members[2])
            cluster_node_kill(&lw.w.nodes[i], false);
    }
}

/* The node restarts after it has recorded that its join is cancelled, while the ring lists it. */
TEST(a_cancelled_join_is_repeated_after_a_restart)
{
    struct cluster_options o = options(7, 1);
    struct base_buf bytes;
    log_world_begin(&o, false);
    for (size_t i = 0; i < 7; i++) {
        if (i != 2)
            log_start(i);
        log_run_until_all_serve(5 * CLUSTER_S);
    }
    create_table_with_factor(0, "3");
    log_run_until_even(5 * CLUSTER_S);
    put_rows(0);
    log_start(2);
    ck_assert(cluster_run_until(&lw.w, has_joining_member, NULL, 10 * CLUSTER_S));
    stop_owners_of_one_move();
    cluster_run(&lw.w, 20 * CLUSTER_S);
    ck_assert_int_eq(repl_stage(lw.w.nodes[2].repl), REPL_JOINING);
    base_buf_init(&bytes, 1 << 20);
    struct ring_change leave = {.kind = RING_CHANGE_LEAVE, .host_id = lw.w.nodes[2].host_id};
    ck_assert_int_eq(ring_change_encode(&leave, &bytes), BASE_OK);
    log_change(0, &(struct model_change){.kind = MODEL_CHANGE_TOPOLOGY,
                                         .expected_epoch = log_epoch(0),
                                         .topology = base_buf_view(&bytes)});
    ck_assert(cluster_run_until(&lw.w, join_is_cancelled, NULL, 10 * CLUSTER_S));
    cluster_node_kill(&lw.w.nodes[2], false);
    log_start(2);
    ck_assert(join_is_cancelled(&lw.w, NULL));
    ck_assert_int_ne(repl_stage(lw.w.nodes[2].repl), REPL_MEMBER);
    for (size_t i = 0; i < 7; i++)
        if (!cluster_node_is_up(&lw.w.nodes[i]))
            log_start(i);
    log_run_until_all_serve(60 * CLUSTER_S);
    ck_assert(cluster_run_until(&lw.w, nothing_moves, NULL, 10 * CLUSTER_S));
    expect_one_cluster(7);
    ck_assert(has_rows(2));
    base_buf_fini(&bytes);
    log_world_end();
}

/* A node that dies during bootstrap and restarts resumes its join. */
TEST(join_resumes_after_crash_at_any_point)
{
    for (unsigned at = 0; at < 60; at++) {
        struct cluster_options o = options(3, 1);
        o.stores = at % 2;
        log_world_begin(&o, false);
        log_start(0);
        log_start(1);
        log_run_until_all_serve(5 * CLUSTER_S);
        log_start(2);
        cluster_run(&lw.w, at * CLUSTER_MS);
        cluster_node_kill(&lw.w.nodes[2], at % 3 == 0);
        cluster_run(&lw.w, (at % 4) * 20 * CLUSTER_S);
        log_start(2);
        log_run_until_all_serve(60 * CLUSTER_S);
        expect_one_cluster(3);
        log_world_end();
    }
}

/* A dead replica may have rows that the other replica lacks, so a bootstrap waits for it until it
 * is removed from the cluster. */
TEST(a_dead_member_is_removed)
{
    struct cluster_options o = options(5, 1);
    struct base_buf bytes;
    log_world_begin(&o, false);
    for (size_t i = 0; i < 4; i++)
        log_start(i);
    log_run_until_all_serve(5 * CLUSTER_S);
    create_table(0);
    log_run_until_even(5 * CLUSTER_S);
    put_rows(0);
    cluster_node_kill(&lw.w.nodes[3], false);
    cluster_run(&lw.w, 30 * CLUSTER_S);
    log_start(4);
    cluster_run(&lw.w, 20 * CLUSTER_S);
    ck_assert_int_eq(repl_stage(lw.w.nodes[4].repl), REPL_JOINING);
    base_buf_init(&bytes, 1 << 20);
    ck_assert_int_eq(ring_change_encode(&(struct ring_change){.kind = RING_CHANGE_REMOVE,
                                                              .host_id = lw.w.nodes[3].host_id},
                                        &bytes),
                     BASE_OK);
    struct model_change spec = {.kind = MODEL_CHANGE_TOPOLOGY,
                                .expected_epoch = log_epoch(0),
                                .topology = base_buf_view(&bytes)};
    struct log_change *c = log_change(0, &spec);
    log_run_until_done(c);
    ck_assert_int_eq(c->change.outcome.rc, BASE_OK);
    ck_assert(cluster_run_until(&lw.w, nothing_moves, NULL, 60 * CLUSTER_S));
    cluster_run(&lw.w, CLUSTER_S);
    ck_assert_int_eq(repl_stage(lw.w.nodes[4].repl), REPL_MEMBER);
    ck_assert_uint_eq(repl_ring(lw.w.nodes[0].repl)->member_count, 4);
    ck_assert(has_rows(4));
    put_rows(1);
    log_start(3); /* it restarts and learns of its removal */
    log_expect_refused(3, "this node was removed from the cluster");
    base_buf_fini(&bytes);
    log_world_end();
}

/* Voters die one at a time and live members replace them. Changes still succeed after three of the
 * original five are gone. */
TEST(voters_that_stay_dead_are_replaced)
{
    struct cluster_options o = options(8, 1);
    o.stores = false;
    log_world_begin(&o, true);
    log_start_all();
    log_run_until_all_serve(10 * CLUSTER_S);
    size_t alive = 8;
    for (size_t dead = 0; dead < 3; dead++) {
        struct ring_state *ring = repl_ring(lw.w.nodes[7].repl);
        size_t i = 0;
        while (i < 7 && (!cluster_node_is_up(&lw.w.nodes[i]) ||
                         !ring->members[ring_member_find(ring, lw.w.nodes[i].host_id)].voter))
            i++;
        cluster_node_kill(&lw.w.nodes[i], false);
        alive--;
        cluster_run(&lw.w, 900 * CLUSTER_S);
        ring = repl_ring(lw.w.nodes[7].repl);
        ck_assert(!ring->members[ring_member_find(ring, lw.w.nodes[i].host_id)].voter);
        ck_assert_uint_eq(ring_voter_count(ring), RING_VOTERS_MAX);
    }
    ck_assert_uint_eq(alive, 5);
    struct log_change *c = log_create(7, "zoo");
    log_run_until_done(c);
    ck_assert_int_eq(c->change.outcome.rc, BASE_OK);
    log_world_end();
}

static size_t voters_in(const char *dc)
{
    const struct ring_state *ring = repl_ring(lw.w.nodes[0].repl);
    size_t n = 0;
    for (size_t i = 0; i < ring->member_count; i++)
        n += ring->members[i].voter && base_slice_equal(ring->members[i].dc, base_slice_str(dc));
    return n;
}

/* The first five voters are all in one data centre, whose loss would block all changes. */
TEST(voters_are_spread_when_data_centres_come)
{
    struct cluster_options o = options(9, 1);
    o.stores = false;
    log_world_begin(&o, false);
    for (size_t i = 0; i < 9; i++)
        snprintf(lw.w.nodes[i].dc, sizeof lw.w.nodes[i].dc, "%s",
                 i < 5   ? "first"
                 : i < 7 ? "second"
                         : "third");
    cluster_world_form(&lw.w);
    log_start_all();
    log_run_until_all_serve(10 * CLUSTER_S);
    ck_assert_uint_eq(voters_in("first"), 5);
    cluster_run(&lw.w, 600 * CLUSTER_S);
    ck_assert_uint_le(voters_in("first"), 2);
    ck_assert_uint_le(voters_in("second"), 2);
    ck_assert_uint_le(voters_in("third"), 2);
    for (size_t i = 1; i < 5; i++) /* the whole data centre fails; changes still succeed */
        cluster_node_kill(&lw.w.nodes[i], false);
    cluster_node_kill(&lw.w.nodes[0], false);
    cluster_run(&lw.w, 30 * CLUSTER_S);
    struct log_change *c = log_create(8, "zoo");
    log_run_until_done(c);
    ck_assert_int_eq(c->change.outcome.rc, BASE_OK);
    log_world_end();
}

TEST(names_and_directories_that_do_not_fit)
{
    struct cluster_options o = options(4, 1);
    log_world_begin(&o, false);
    log_start(0);
    log_start(1);
    log_run_until_all_serve(5 * CLUSTER_S);
    lw.w.nodes[2].cluster_name = "elsewhere";
    log_start(2);
    log_expect_refused(
        2, "belongs to cluster \"simulated\", but this node is configured for \"elsewhere\"");
    lw.w.nodes[3].host_id = lw.w.nodes[0].host_id;
    log_start(3);
    log_expect_refused(3, "this data directory is a copy");
    cluster_node_kill(&lw.w.nodes[1], false);
    lw.w.nodes[1].cluster_name = "elsewhere";
    log_start(1);
    log_expect_refused(1, "this data directory belongs to cluster \"simulated\"");
    log_world_end();
}

static void move(size_t node, const char *address)
{
    cluster_node_move(&lw.w.nodes[node], address);
}

TEST(a_member_moves)
{
    struct cluster_options o = options(3, 1);
    o.stores = false;
    log_world_begin(&o, true);
    log_start_all();
    log_run_until_all_serve(5 * CLUSTER_S);
    cluster_node_kill(&lw.w.nodes[1], false);
    move(1, "10.0.0.77:7000");
    log_start(1);
    log_run_until_all_serve(10 * CLUSTER_S);
    cluster_run(&lw.w, 10 * CLUSTER_S);
    log_run_until_even(10 * CLUSTER_S);
    for (size_t i = 0; i < 3; i++)
        ck_assert_int_ge(ring_member_find_address(repl_ring(lw.w.nodes[i].repl),
                                                  base_slice_str("10.0.0.77:7000")),
                         0);
    log_world_end();
}

/* Node 2 acts as the original, with node 1's identity and address. Node 1 is the copy. */
TEST(a_copy_that_moved_is_refused)
{
    struct cluster_options o = options(3, 1);
    char old[32];
    o.stores = false;
    log_world_begin(&o, true);
    snprintf(old, sizeof old, "%s", lw.w.nodes[1].address);
    move(1, "10.0.0.77:7000");
    move(2, old);
    lw.w.nodes[2].host_id = lw.w.nodes[1].host_id;
    log_start(0);
    log_start(2);
    log_run_until_all_serve(5 * CLUSTER_S);
    log_start(1);
    log_expect_refused(1, "this data directory is a copy");
    log_world_end();
}

/* Starts node 1 on a copy of the directory of node 0, which is a single-node cluster that no other
 * node knows. */
static void copy_of_a_lone_node(bool original_moves)
{
    struct cluster_options o = options(2, 1);
    struct base_slice seeds[1];
    o.stores = false;
    log_world_begin(&o, false);
    log_start(0);
    log_run_until_all_serve(20 * CLUSTER_S);
    cluster_node_kill(&lw.w.nodes[0], false);
    log_copy_catalog(lw.w.nodes[0].disk_catalog, lw.w.nodes[1].disk_catalog);
    lw.w.nodes[1].host_id = lw.w.nodes[0].host_id;
    if (original_moves) /* after the copy was made, so the copy has the old address */
        move(0, "10.0.0.99:7000");
    log_start(0);
    log_run_until_all_serve(10 * CLUSTER_S);
    cluster_run(&lw.w, 5 * CLUSTER_S);
    seeds[0] = lw.w.nodes[0].addresses;
    lw.w.nodes[1].own_seeds = seeds;
    lw.w.nodes[1].own_seed_count = original_moves;
    log_start(1);
    log_expect_refused(1, "this data directory is a copy");
    cluster_run(&lw.w, 5 * CLUSTER_S);
    ck_assert_int_eq(repl_stage(lw.w.nodes[0].repl), REPL_MEMBER);
    log_world_end();
}

TEST(a_copy_of_a_lone_node_is_refused)
{
    copy_of_a_lone_node(false);
}

TEST(a_copy_of_a_lone_node_that_moved_is_refused)
{
    copy_of_a_lone_node(true);
}

/* Two nodes list the seeds in different orders, so each considers itself the first seed. */
TEST(two_first_seeds_form_one_cluster)
{
    for (uint64_t run = 0; run <= 50; run++) {
        const uint64_t seed = run ? run : 448; /* which once formed two clusters */
        struct cluster_options o = options(2, 2);
        o.seed = seed;
        o.loss_permille = seed % 2 ? 0 : 200;
        log_world_begin(&o, false);
        struct base_slice other[2] = {lw.w.seeds[1], lw.w.seeds[0]};
        lw.w.nodes[1].own_seeds = other;
        lw.w.nodes[1].own_seed_count = 2;
        log_start(0);
        cluster_run(&lw.w, (seed % 10) * 30 * CLUSTER_MS);
        log_start(1);
        /* A reachability check needs four messages in a row, and a lost one costs about 3 s. */
        log_run_until_all_serve((o.loss_permille ? 120 : 30) * CLUSTER_S);
        expect_one_cluster(2);
        log_world_end();
    }
}

/* The node with the greater host ID has yielded, and then receives nothing for a minute. */
TEST(a_first_seed_that_yielded_does_not_form)
{
    struct cluster_options o = options(3, 3);
    log_world_begin(&o, false);
    const size_t first = memcmp(&lw.w.nodes[0].host_id, &lw.w.nodes[1].host_id, 16) > 0;
    struct cluster_node *founder = &lw.w.nodes[first], *other = &lw.w.nodes[!first];
    /* Node 2 never starts. Only the founder has the other node among its seeds. */
    struct base_slice seeds[3] = {founder->addresses, other->addresses, lw.w.nodes[2].addresses};
    founder->own_seeds = seeds;
    founder->own_seed_count = 2;
    other->own_seeds = seeds + 1;
    other->own_seed_count = 2;
    founder->unreachable = true;
    log_start(other->index);
    log_start(founder->index);
    cluster_run(&lw.w, 60 * CLUSTER_S);
    ck_assert_uint_eq(log_epoch(other->index), 0);
    founder->unreachable = false;
    log_run_until_all_serve(30 * CLUSTER_S);
    expect_one_cluster(2);
    log_world_end();
}

TEST(coordinator_only_node_changes_schema)
{
    struct cluster_options o = options(3, 2);
    o.coordinator_only_count = 1;
    log_world_begin(&o, true);
    log_start(3); /* the coordinator-only node; no member is running yet */
    cluster_run(&lw.w, 5 * CLUSTER_S);
    ck_assert_int_eq(repl_stage(lw.w.nodes[3].repl), REPL_STARTING);
    ck_assert_ptr_nonnull(strstr(repl_stage_text(lw.w.nodes[3].repl), lw.w.nodes[1].address));
    struct log_change *c = log_create(3, "zoo");
    ck_assert(c->done && c->change.outcome.rc == BASE_E_UNAVAILABLE);
    for (size_t i = 0; i < 3; i++)
        log_start(i);
    log_run_until_all_serve(5 * CLUSTER_S);
    log_run_until_even(5 * CLUSTER_S);
    c = log_create(3, "zoo");
    log_run_until_done(c);
    ck_assert_msg(c->change.outcome.rc == BASE_OK, "%s", c->change.outcome.err.text);
    ck_assert(log_has_keyspace(3, "zoo"));
    cluster_run(&lw.w, CLUSTER_S);
    c = log_create(0, "ark");
    log_run_until_done(c);
    struct log_change *d = log_create(3, "ark"); /* its schema is stale */
    log_run_until_done(d);
    ck_assert_int_eq(d->change.outcome.rc, BASE_E_STALE);
    ck_assert(log_has_keyspace(3, "ark"));
    /* Its contact dies. */
    cluster_node_kill(&lw.w.nodes[0], false);
    d = log_create(3, "sea");
    log_run_until_done(d);
    if (d->change.outcome.rc == BASE_E_UNKNOWN) {
        d = log_create(3, "sky");
        log_run_until_done(d);
    }
    ck_assert_msg(d->change.outcome.rc == BASE_OK || d->change.outcome.rc == BASE_E_STALE, "%s",
                  d->change.outcome.err.text);
    log_world_end();
}

/* An idle coordinator-only node must notice that a node it saw down has come back. */
TEST(idle_coordinator_only_node_sees_restart)
{
    struct cluster_options o = options(3, 2);
    o.coordinator_only_count = 1;
    o.stores = false;
    log_world_begin(&o, true);
    for (size_t i = 0; i < 3; i++)
        log_start(i);
    log_run_until_all_serve(5 * CLUSTER_S);
    cluster_run(&lw.w, 5 * CLUSTER_S);
    cluster_node_kill(&lw.w.nodes[2], false);
    cluster_run(&lw.w, 60 * CLUSTER_S);
    log_start(3);
    log_run_until_all_serve(5 * CLUSTER_S);
    ck_assert(repl_is_alive(lw.w.nodes[3].repl, lw.w.nodes[1].host_id));
    ck_assert(!repl_is_alive(lw.w.nodes[3].repl, lw.w.nodes[2].host_id));
    log_start(2);
    cluster_run(&lw.w, 15 * CLUSTER_S);
    ck_assert(repl_is_alive(lw.w.nodes[3].repl, lw.w.nodes[2].host_id));
    uint64_t asked = lw.w.net.by_verb[REPL_VERB_LIVENESS];
    cluster_run(&lw.w, 60 * CLUSTER_S); /* no polling while idle and all are up */
    ck_assert_uint_eq(lw.w.net.by_verb[REPL_VERB_LIVENESS], asked);
    log_world_end();
}

static void create_keyspace(const char *name, const char *class)
{
    const struct model_option options[] = {
        {BASE_SLICE_LIT("class"), base_slice_str(class)},
        {BASE_SLICE_LIT("replication_factor"), BASE_SLICE_LIT("2")}};
    const struct model_keyspace ks = {.name = base_slice_str(name), .replication = {options, 2}};
    log_run_until_even(5 * CLUSTER_S);
    struct log_change *c =
        log_change(0, &(struct model_change){.kind = MODEL_CHANGE_KEYSPACE_CREATE,
                                             .expected_epoch = log_epoch(0),
                                             .keyspace = ks.name,
                                             .keyspace_new = &ks});
    log_run_until_done(c);
    ck_assert_int_eq(c->change.outcome.rc, BASE_OK);
}

static bool has_replica_in_dc2(const char *keyspace)
{
    const struct ring_placement *p = repl_placement(lw.w.nodes[0].repl, base_slice_str(keyspace));
    for (const struct ring_range *r = p->ranges; r < p->ranges + p->range_count; r++)
        for (size_t i = 0; i < r->write.count; i++)
            if (base_slice_equal(p->state->members[r->write.members[i]].dc, BASE_SLICE_LIT("dc2")))
                return true;
    return false;
}

/* Node i is in data centre 1 + i % 3. With several racks, the rows also move within the first. */
TEST_LOOP(keyspaces_stay_out_of_a_new_data_centre, 0, 6)
{
    struct cluster_options o = options(7, 1);
    o.dcs = 3;
    o.racks = 1 + (unsigned)_i % 2;
    o.seed = (uint64_t)_i + 1;
    log_world_begin(&o, false);
    for (size_t i = 0; i < 7; i += 3)
        log_start(i);
    log_run_until_all_serve(30 * CLUSTER_S);
    create_table_with_factor(0, "2");
    create_keyspace("everywhere", "NetworkTopologyStrategy");
    create_keyspace("system_auth", "SimpleStrategy");

    log_start(1);
    log_start(4);
    for (const uint64_t end_ns = lw.w.now_ns + 20 * CLUSTER_S; lw.w.now_ns < end_ns;) {
        cluster_step(&lw.w);
        ck_assert(!has_replica_in_dc2("lab") && !has_replica_in_dc2("everywhere"));
    }
    log_run_until_all_serve(30 * CLUSTER_S);
    ck_assert(has_replica_in_dc2("system_auth"));
    ck_assert_uint_eq(repl_placement(lw.w.nodes[0].repl, BASE_SLICE_LIT("lab"))->rf_total, 2);

    create_keyspace("scattered", "SimpleStrategy");
    log_start(2);
    log_expect_refused(2, "keyspace scattered has SimpleStrategy");
    log_world_end();
}
