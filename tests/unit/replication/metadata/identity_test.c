/* Tests that a node is identified by its host ID, not its address. Guards against a cluster that
 * never reconnects after its addresses change, a replacement that forms a new cluster, an
 * unreachable node that owns ranges, and two nodes that serve different schemas at one epoch. */
#include "base/health/degraded.h"
#include "replication/core/verbs.h"
#include "ring/members.h"
#include "tests/lib/ck.h"
#include "tests/sim/cluster_addresses.h"
#include "tests/unit/replication/metadata/log_lib.h"

#define NODE(i) (&lw.w.nodes[i])

/* Starts a cluster of `members`, with one spare machine after them. Node 0 is the only seed. */
static void begin_with(unsigned members, uint64_t log_entries, uint8_t version)
{
    struct cluster_options o;
    cluster_options_init(&o);
    o.nodes = members + 1;
    o.late = 1;
    o.config.metadata_log_entries = log_entries;
    log_world_begin(&o, false);
    cad_name_seeds(&lw.w);
    for (size_t i = 0; i < members; i++)
        NODE(i)->versions.greatest = version;
    cluster_world_form(&lw.w);
    for (size_t i = 0; i < members; i++)
        log_start(i);
    cluster_run(&lw.w, 3 * CLUSTER_S);
}

static void begin(unsigned members)
{
    begin_with(members, 1000, BASE_VERSION_GREATEST);
}

static void stop_range(size_t first, size_t end)
{
    for (size_t i = first; i < end; i++)
        cluster_node_kill(NODE(i), false);
    cluster_run(&lw.w, CLUSTER_S);
}

static void start_range(size_t first, size_t end)
{
    for (size_t i = first; i < end; i++)
        log_start(i);
    cluster_run(&lw.w, 10 * CLUSTER_S);
}

static void create_keyspace(size_t node, const char *name)
{
    struct log_change *c = log_create(node, name);
    log_run_until_done(c);
    ck_assert_msg(c->change.outcome.rc == BASE_OK, "%s", c->change.outcome.err.text);
    cluster_run(&lw.w, CLUSTER_S / 2);
}

static void create_keyspaces(size_t node, const char *prefix, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char name[32];
        snprintf(name, sizeof name, "%s%u", prefix, i);
        create_keyspace(node, name);
    }
}

static const struct ring_member *find_member(size_t observer, size_t node)
{
    const struct ring_state *ring = repl_ring(NODE(observer)->repl);
    int at = ring_member_find(ring, NODE(node)->host_id);
    return at < 0 ? NULL : &ring->members[at];
}

static void expect_connected(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        ck_assert_msg(repl_stage(NODE(i)->repl) == REPL_MEMBER, "%s",
                      repl_stage_text(NODE(i)->repl));
        for (size_t k = 0; k < count; k++) {
            ck_assert(repl_is_alive(NODE(i)->repl, NODE(k)->host_id));
            ck_assert(base_slice_equal(find_member(i, k)->address, NODE(k)->addresses));
        }
    }
}

static bool is_degraded(size_t node, enum base_degraded_state state)
{
    struct base_degraded report;
    repl_get_degraded(NODE(node)->repl, &report);
    return base_degraded_has(report.states, state);
}

static void move_to(size_t node, size_t last_byte)
{
    char address[32];
    snprintf(address, sizeof address, "10.0.0.%zu:7000", last_byte);
    cluster_node_move(NODE(node), address);
}

/* Addresses. */

TEST_GROUP(.timeout_s = 120);

/* With _i == 1 the nodes are upgraded at the same time. */
TEST_LOOP(all_nodes_move, 0, 2)
{
    begin_with(7, 1000, BASE_VERSION_GREATEST);
    stop_range(0, 7);
    for (size_t i = 0; i < 7; i++) {
        move_to(i, 100 + i);
        NODE(i)->versions.greatest = (uint8_t)(BASE_VERSION_GREATEST + _i);
    }
    start_range(0, 7);
    expect_connected(7);
    uint64_t sent = lw.w.net.by_verb[REPL_VERB_LOCATE];
    cluster_run(&lw.w, 30 * CLUSTER_S);
    ck_assert_uint_eq(lw.w.net.by_verb[REPL_VERB_LOCATE], sent);
    log_world_end();
}

TEST_LOOP(nodes_take_each_others_addresses, 1, 3)
{
    begin(5);
    stop_range(0, 5);
    for (size_t i = 0; i < 5; i++)
        move_to(i, 1 + (i + (size_t)_i) % 5);
    start_range(0, 5);
    expect_connected(5);
    log_world_end();
}

TEST(a_node_takes_a_dead_members_address)
{
    begin(3);
    stop_range(1, 3);
    move_to(2, 50);
    move_to(1, 3);
    start_range(1, 2);
    expect_connected(2);
    ck_assert(ring_address_is_placeholder(find_member(0, 2)->address));
    ck_assert(!repl_is_alive(NODE(0)->repl, NODE(2)->host_id));
    start_range(2, 3);
    expect_connected(3);
    log_world_end();
}

TEST(the_only_seed_joined_while_the_node_was_away)
{
    static const struct base_slice seed = {(const uint8_t *)"node3:7000", 10};
    begin(3);
    stop_range(2, 3);
    start_range(3, 4);
    stop_range(0, 2);
    stop_range(3, 4);
    for (size_t i = 0; i < 4; i++) {
        move_to(i, 100 + i);
        NODE(i)->own_seeds = &seed;
        NODE(i)->own_seed_count = 1;
    }
    start_range(0, 4);
    expect_connected(4);
    log_world_end();
}

/* A misconfigured node must not take the address of a live member. */
TEST(a_wrong_broadcast_address_is_not_recorded)
{
    begin(3);
    stop_range(2, 3);
    move_to(2, 2);
    start_range(2, 3);
    expect_connected(2);
    ck_assert(is_degraded(2, BASE_DEGRADED_UNREACHABLE));
    ck_assert_uint_eq(log_epoch(0), 3);
    log_world_end();
}

/* Joining. */

/* The spare machine replaces node 0, the only seed. With _i == 1 no member knows its address. */
TEST_LOOP(the_only_seed_is_replaced, 0, 2)
{
    begin(3);
    stop_range(0, 1);
    move_to(0, 50);
    move_to(3, _i ? 60 : 1);
    NODE(3)->replace = "10.0.0.1";
    NODE(3)->own_seeds = &NODE(3)->addresses;
    NODE(3)->own_seed_count = 1;
    start_range(3, 4);
    cluster_run(&lw.w, 30 * CLUSTER_S);
    if (_i) {
        log_expect_refused(3, "specify a live member in --seeds");
        ck_assert_uint_eq(log_epoch(3), 0);
    } else {
        ck_assert_int_eq(find_member(1, 3)->state, RING_MEMBER_NORMAL);
        ck_assert_ptr_null(find_member(1, 0));
    }
    log_world_end();
}

/* Node 0, the only seed, is lost, and a node without data starts at its address. */
static void start_wiped_seed(const struct base_slice *seeds, size_t seed_count)
{
    lw.w.on_append = NULL;
    lw.w.on_state = NULL;
    stop_range(0, 1);
    move_to(0, 50);
    move_to(3, 1);
    NODE(3)->own_seeds = seeds;
    NODE(3)->own_seed_count = seed_count;
    start_range(3, 4);
}

TEST(a_wiped_seed_that_is_contacted_does_not_form)
{
    const struct base_slice seeds[] = {base_slice_str("10.0.0.1:7000"),
                                       base_slice_str("10.0.0.99:7000")};
    begin(3);
    start_wiped_seed(seeds, 2);
    log_expect_refused(3, "--replace=10.0.0.1");
    log_world_end();
}

TEST(a_wiped_seed_that_has_formed_is_degraded)
{
    begin(3);
    start_wiped_seed(&NODE(3)->addresses, 1);
    ck_assert(is_degraded(3, BASE_DEGRADED_SECOND_CLUSTER));
    ck_assert(!is_degraded(1, BASE_DEGRADED_SECOND_CLUSTER));
    struct log_change *c = log_create(3, "zoo");
    log_run_until_done(c);
    ck_assert_int_eq(c->change.outcome.rc, BASE_E_UNAVAILABLE);
    create_keyspace(1, "zoo");
    stop_range(1, 3);
    cluster_run(&lw.w, 60 * CLUSTER_S);
    ck_assert(!is_degraded(3, BASE_DEGRADED_SECOND_CLUSTER));
    create_keyspace(3, "ark");
    log_world_end();
}

/* Each of two first seeds forms a cluster while the other is down. */
TEST(seeds_that_formed_apart_are_degraded)
{
    struct cluster_options o;
    cluster_options_init(&o);
    o.nodes = o.seeds = 2;
    log_world_begin(&o, false);
    lw.w.on_append = NULL;
    lw.w.on_state = NULL;
    const struct base_slice reversed[] = {lw.w.seeds[1], lw.w.seeds[0]};
    NODE(1)->own_seeds = reversed;
    NODE(1)->own_seed_count = 2;
    start_range(0, 1);
    NODE(0)->apart = true;
    start_range(1, 2);
    ck_assert_int_eq(repl_stage(NODE(1)->repl), REPL_MEMBER);
    NODE(0)->apart = false;
    cluster_run(&lw.w, 10 * CLUSTER_S);
    for (size_t i = 0; i < 2; i++)
        ck_assert(is_degraded(i, BASE_DEGRADED_SECOND_CLUSTER));
    log_world_end();
}

static bool spare_is_joining(struct cluster_world *w, void *unused)
{
    (void)w, (void)unused;
    return repl_stage(NODE(3)->repl) == REPL_JOINING;
}

/* With _i == 1 the node has been accepted, and is unreachable after a restart. */
TEST_LOOP(an_unreachable_node_takes_no_ranges, 0, 2)
{
    begin(3);
    create_keyspace(0, "zoo");
    struct model_table *table = make_table(&lw.arena, "zoo", "t", "p k int; r v text");
    struct model_change change = make_create_table(repl_schema(NODE(0)->repl), table);
    log_run_until_done(log_change(0, &change));
    if (_i) {
        log_start(3);
        ck_assert(cluster_run_until(&lw.w, spare_is_joining, NULL, 10 * CLUSTER_S));
        stop_range(3, 4);
    }
    NODE(3)->unreachable = true;
    start_range(3, 4);
    ck_assert(is_degraded(3, BASE_DEGRADED_UNREACHABLE));
    ck_assert(!find_member(0, 3) || (_i && find_member(0, 3)->state == RING_MEMBER_JOINING));
    NODE(3)->unreachable = false;
    cluster_run(&lw.w, 10 * CLUSTER_S);
    expect_connected(4);
    ck_assert(!is_degraded(3, BASE_DEGRADED_UNREACHABLE));
    log_world_end();
}

/* Diverged logs. */

/* Leaves three stopped nodes. Node 2 has `before` entries that nodes 0 and 1 have lost in a
 * restore, and those two have `after` other entries instead. */
static void fork_logs(unsigned before, unsigned after)
{
    struct mem_catalog *backups[2];
    lw.w.on_append = NULL;
    lw.w.on_state = NULL;
    stop_range(0, 2);
    for (size_t i = 0; i < 2; i++) {
        backups[i] = mem_catalog_new();
        log_copy_catalog(NODE(i)->disk_catalog, backups[i]);
    }
    start_range(0, 2);
    create_keyspaces(0, "before", before);
    stop_range(0, 3);
    for (size_t i = 0; i < 2; i++) {
        mem_catalog_free(NODE(i)->disk_catalog);
        NODE(i)->disk_catalog = backups[i];
    }
    start_range(0, 2);
    create_keyspaces(0, "after", after);
    stop_range(0, 2);
}

static void fail_if_node_2_serves(struct cluster_node *node)
{
    ck_assert(node->index != 2 || repl_stage(node->repl) != REPL_MEMBER);
}

static void expect_node_2_rejected(void)
{
    char id[37 + sizeof ",force"];
    log_expect_refused(2, "diverged");
    cluster_run(&lw.w, 20 * CLUSTER_S);
    expect_connected(2);
    ck_assert(!log_has_keyspace(2, "after0"));
    for (size_t i = 0; i < 2; i++) {
        ck_assert(log_has_keyspace(i, "after0") && !log_has_keyspace(i, "before0"));
        ck_assert(!log_has_keyspace(i, "before5"));
        ck_assert(!repl_is_alive(NODE(i)->repl, NODE(2)->host_id));
    }
    /* The recovery that the message describes. */
    base_uuid_print(NODE(2)->host_id, id);
    ck_assert_ptr_nonnull(strstr(repl_stage_text(NODE(2)->repl), id));
    stop_range(2, 3);
    NODE(3)->replace = strcat(id, ",force"); /* the keyspaces have one replica */
    start_range(3, 4);
    ck_assert_int_eq(repl_stage(NODE(3)->repl), REPL_MEMBER);
    ck_assert(log_has_keyspace(3, "after0"));
}

/* The diverged log is equally long, longer or shorter, and the logs are complete or truncated. */
TEST_LOOP(the_minority_of_a_fork_stops, 0, 6)
{
    static const unsigned lengths[3][2] = {{1, 1}, {6, 1}, {1, 6}};
    begin_with(3, _i / 3 ? 1 : 1000, BASE_VERSION_GREATEST);
    fork_logs(lengths[_i % 3][0], lengths[_i % 3][1]);
    start_range(0, 2);
    lw.w.on_changed = fail_if_node_2_serves;
    log_start(2);
    expect_node_2_rejected();
    log_world_end();
}

TEST(a_fork_is_detected_after_an_upgrade)
{
    begin_with(3, 1000, 2);
    ck_assert(!repl_ring(NODE(0)->repl)->history_is_shared);
    for (size_t i = 0; i < 3; i++) {
        stop_range(i, i + 1);
        NODE(i)->versions = BASE_VERSIONS;
        start_range(i, i + 1);
    }
    fork_logs(1, 1);
    start_range(0, 3);
    expect_node_2_rejected();
    log_world_end();
}

static void quorum_recovery_done(struct repl_quorum_recovery *quorum_recovery)
{
    free(quorum_recovery->lost);
}

TEST(a_fork_is_detected_after_a_quorum_recovery)
{
    struct repl_quorum_recovery order = {.done = quorum_recovery_done};
    begin_with(3, 1000, BASE_VERSION_GREATEST);
    stop_range(1, 3);
    cluster_node_sync_clock(NODE(0));
    repl_quorum_recovery_start(NODE(0)->repl, &order);
    cluster_run(&lw.w, 20 * CLUSTER_S);
    ck_assert_uint_eq(ring_group(log_epoch(0)), 1);
    for (size_t i = 1; i < 3; i++) { /* they join as new nodes */
        mem_catalog_free(NODE(i)->disk_catalog);
        NODE(i)->disk_catalog = mem_catalog_new();
        NODE(i)->host_id.bytes[0]++;
    }
    start_range(1, 3);
    fork_logs(1, 1);
    start_range(0, 3);
    expect_node_2_rejected();
    log_world_end();
}

/* Node 2 is already serving when node 0 starts, and node 1 starts much later. */
TEST(neither_side_serves_until_the_majority_is_known)
{
    begin(3);
    fork_logs(1, 1);
    start_range(2, 3);
    start_range(0, 1);
    cluster_run(&lw.w, 60 * CLUSTER_S);
    for (size_t i = 0; i < 3; i += 2) {
        ck_assert_int_eq(repl_stage(NODE(i)->repl), REPL_STARTING);
        ck_assert(is_degraded(i, BASE_DEGRADED_DIVERGED));
    }
    log_start(1);
    expect_node_2_rejected();
    log_world_end();
}

TEST_LOOP(a_log_that_is_only_longer_is_followed, 0, 2)
{
    begin_with(3, _i ? 1 : 1000, BASE_VERSION_GREATEST);
    fork_logs(6, 0);
    start_range(0, 3);
    expect_connected(3);
    ck_assert(log_has_keyspace(0, "before5"));
    log_world_end();
}

TEST(the_history_is_bounded)
{
    struct ring_state *ring = ring_state_new(), *next;
    for (uint64_t epoch = 1; epoch <= RING_HISTORY_MAX + 10; epoch++, ring = next) {
        ck_assert_int_eq(ring_state_advance(ring, epoch, NULL, NULL, &next, NULL), BASE_OK);
        ck_assert_int_eq(ring_history_extend(ring, base_slice(&epoch, sizeof epoch), true, next),
                         BASE_OK);
        ring_state_release(ring);
    }
    uint64_t oldest = 11;
    ck_assert_uint_eq(ring_history_get_hash(ring, oldest), ring_hash_entry(base_slice(&oldest, 8)));
    ck_assert_uint_eq(ring_history_get_hash(ring, oldest - 1), 0);
    ck_assert_uint_eq(ring_history_get_hash(ring, ring->epoch + 1), 0);
    ring_state_release(ring);
}
