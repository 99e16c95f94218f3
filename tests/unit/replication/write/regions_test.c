/* Tests writes across data centres in the simulated cluster: forwarding, custody of a client's
 * remote copies, and the reported lag. Guards against a write that crosses once for each replica,
 * an acknowledgment that no replica gave, and a data centre that misses a write unnoticed. */
#include "tests/unit/replication/write/write_lib.h"

#include "base/consistency.h"
#include "model/schema/change.h"
#include "replication/core/core.h"
#include "replication/core/verbs.h"
#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "replication/write/hints_private.h"
#include "replication/write/write.h"
#include "ring/members.h"

/* The even members are in dc1, as is the client. The odd ones are in dc2. */
enum { MEMBERS = 6, CLIENT = MEMBERS, VALUE_LEN = 4000 };

static char value[VALUE_LEN + 1];

static void begin(void (*tune)(struct cluster_options *o))
{
    memset(value, 'x', VALUE_LEN);
    wt_init(&(struct wt_options){
        .nodes = MEMBERS, .coordinator_only_count = 1, .dcs = 2, .rf = 3, .tune = tune});
    wt_start_all();
    cluster_run(&w, 5 * CLUSTER_S);
    ck_assert(base_slice_equal(w.nodes[CLIENT].repl->config.dc, BASE_SLICE_LIT("dc1")));
}

static void block(size_t a, size_t b)
{
    cluster_link(&w, a, b)->blocked = cluster_link(&w, b, a)->blocked = true;
}

static void cut_from_dc2(size_t node)
{
    for (size_t remote = 1; remote < MEMBERS; remote += 2)
        block(node, remote);
}

static void kill_dc2(void)
{
    for (size_t remote = 1; remote < MEMBERS; remote += 2)
        cluster_node_kill(&w.nodes[remote], false);
    cluster_run(&w, 30 * CLUSTER_S);
}

static void start_dc2(void)
{
    for (size_t remote = 1; remote < MEMBERS; remote += 2)
        wt_start(remote);
    cluster_run(&w, 5 * CLUSTER_S);
}

/* Returns the number of running members that have partition `k`. */
static unsigned count_copies(int k)
{
    unsigned count = 0;
    for (size_t i = 0; i < MEMBERS; i++)
        count += cluster_node_is_up(&w.nodes[i]) && wt_get(i, k, 1)[0] == 'x';
    return count;
}

static uint64_t count_hints(void)
{
    uint64_t count = 0;
    for (size_t i = 0; i < MEMBERS; i++)
        count += cluster_node_is_up(&w.nodes[i]) ? wt_stats(i)->hints_created : 0;
    return count;
}

static void assert_nothing_in_flight(void)
{
    for (size_t i = 0; i < MEMBERS; i++)
        ck_assert_uint_eq(wt_stats(i)->requests_in_flight_bytes, 0);
}

TEST_GROUP(.name = "forwarding");

static const int levels[] = {BASE_CL_LOCAL_QUORUM, BASE_CL_LOCAL_ONE,   BASE_CL_ONE, BASE_CL_ANY,
                             BASE_CL_QUORUM,       BASE_CL_EACH_QUORUM, BASE_CL_ALL};

TEST_LOOP(write_crosses_once, 0, 2 * BASE_COUNT(levels))
{
    const size_t node = _i % 2 ? CLIENT : 0;
    begin(NULL);

    ck_assert_int_eq(wt_put(node, 1, 1, value, levels[_i / 2]), BASE_OK);
    cluster_run(&w, 10 * CLUSTER_S);

    ck_assert_uint_eq(count_copies(1), MEMBERS);
    ck_assert_uint_eq(w.net.bytes_by_verb[REPL_VERB_FORWARD] / VALUE_LEN, 1);
    ck_assert_uint_eq(w.net.bytes_by_verb[REPL_VERB_WRITE] / VALUE_LEN, node == CLIENT ? 3 : 2);
    ck_assert_uint_eq(count_hints(), 0);
    assert_nothing_in_flight();
    wt_end();
}

/* The value crosses for its ACCEPT and for its write to a majority, but not for that at the
 * level. */
TEST(conditional_write_crosses_twice)
{
    struct wt_write t;
    begin(NULL);

    wt_init_if_not_exists(&t, 0, 1, value);
    t.write.spec.consistency = BASE_CL_LOCAL_QUORUM;
    wt_begin(&t, 0);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);

    ck_assert_uint_eq(w.net.bytes_by_verb[REPL_VERB_PAXOS_ACCEPT] / VALUE_LEN, 2);
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_uint_eq(w.net.bytes_by_verb[REPL_VERB_FORWARD] / VALUE_LEN, 2);
    ck_assert_uint_eq(count_copies(1), MEMBERS);
    wt_end();
}

/* Whichever member is the relay, a dead or unreachable one costs neither the level nor a copy. */
TEST_LOOP(relay_fails, 0, 2)
{
    begin(NULL);
    if (_i)
        cluster_node_kill(&w.nodes[1], true);
    else
        block(0, 1);

    for (int k = 0; k < 8; k++)
        ck_assert_int_eq(wt_put(0, k, 1, value, BASE_CL_EACH_QUORUM), BASE_OK);
    ck_assert_uint_gt(w.net.bytes_by_verb[REPL_VERB_WRITE] / VALUE_LEN, 2 * 8);

    cluster_run(&w, 5 * CLUSTER_S);
    cluster_heal_links(&w);
    if (_i)
        wt_start(1);
    cluster_run(&w, 70 * CLUSTER_S);
    for (int k = 0; k < 8; k++)
        ck_assert_uint_eq(count_copies(k), MEMBERS);
    wt_end();
}

/* The relay has the write, but its reply says nothing about the others. */
TEST(only_replicas_acknowledge)
{
    begin(NULL);
    block(0, 3);
    block(0, 5);

    for (int k = 0; k < 3; k++)
        ck_assert_int_ne(wt_put(0, k, 1, value, BASE_CL_EACH_QUORUM), BASE_OK);
    wt_end();
}

TEST(lost_bodies_are_sent_directly)
{
    begin(NULL);
    w.options.lost_verb = REPL_VERB_FORWARD_BODY;

    ck_assert_int_eq(wt_put(0, 1, 1, value, BASE_CL_ALL), BASE_OK);
    ck_assert_uint_eq(count_copies(1), MEMBERS);
    wt_end();
}

TEST(large_background_write_is_not_sent_again)
{
    static char large[40000];
    memset(large, 'x', sizeof large - 1);
    begin(NULL);
    w.options.lost_verb = REPL_VERB_FORWARD_BODY;

    ck_assert_int_eq(wt_put(0, 1, 1, large, BASE_CL_LOCAL_QUORUM), BASE_OK);
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_uint_eq(w.net.bytes_by_verb[REPL_VERB_WRITE] / (sizeof large - 1), 2);
    ck_assert_uint_eq(count_copies(1), MEMBERS);
    wt_end();
}

/* The hint needs several write timeouts to cross. */
TEST(large_hint_crosses_a_slow_link)
{
    static char large[1000000];
    memset(large, 'x', sizeof large - 1);
    begin(NULL);
    for (size_t remote = 1; remote < MEMBERS; remote += 2)
        cluster_link(&w, 0, remote)->ns_per_byte = 25000;

    ck_assert_int_eq(wt_put(0, 1, 1, large, BASE_CL_LOCAL_QUORUM), BASE_OK);
    w.options.lost_verb = REPL_VERB_PIECE; /* The write itself would cross in pieces. */
    cluster_run(&w, w.options.config.write_timeout_ns);
    w.options.lost_verb = 0;
    cluster_run(&w, 150 * CLUSTER_S);
    ck_assert_uint_eq(wt_stats(0)->hints_dispatched, 3);
    wt_end();
}

TEST_GROUP(.name = "custody");

/* Nothing that the client sends reaches dc2, and it is killed as soon as it has its response. In
 * the second half of the cases, no member gets its CUSTODY either. */
TEST_LOOP(killed_client_loses_nothing, 0, 8)
{
    begin(NULL);
    cut_from_dc2(CLIENT);
    w.options.lost_verb = _i < 4 ? 0 : REPL_VERB_CUSTODY;

    ck_assert_int_eq(wt_put(CLIENT, 1, 1, value, levels[_i % 4]), BASE_OK);
    cluster_node_kill(&w.nodes[CLIENT], false);
    cluster_run(&w, 10 * CLUSTER_S);

    for (size_t remote = 1; remote < MEMBERS; remote += 2)
        ck_assert_int_eq(wt_get(remote, 1, 1)[0], 'x');
    assert_nothing_in_flight();
    wt_end();
}

/* Only the custodian remembers the other data centre, because a majority has written the value. */
TEST(killed_client_loses_no_conditional_write)
{
    struct wt_write t;
    begin(NULL);
    cut_from_dc2(CLIENT);

    wt_init_if_not_exists(&t, CLIENT, 1, value);
    t.write.spec.consistency = BASE_CL_LOCAL_QUORUM;
    t.write.spec.local_serial = true;
    wt_begin(&t, CLIENT);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
    cluster_node_kill(&w.nodes[CLIENT], false);
    cluster_run(&w, 10 * CLUSTER_S);

    ck_assert_uint_eq(count_copies(1), MEMBERS);
    wt_end();
}

TEST(custodian_stores_the_hints)
{
    begin(NULL);
    for (size_t local = 0; local <= CLIENT; local += 2)
        cut_from_dc2(local);

    const uint64_t began_ns = w.now_ns;
    ck_assert_int_eq(wt_put(CLIENT, 1, 1, value, BASE_CL_LOCAL_QUORUM), BASE_OK);
    ck_assert_uint_lt(w.now_ns - began_ns, 100 * CLUSTER_MS);
    cluster_node_kill(&w.nodes[CLIENT], false);
    cluster_run(&w, 20 * CLUSTER_S);
    ck_assert_uint_eq(count_hints(), 3);

    cluster_heal_links(&w);
    cluster_run(&w, 70 * CLUSTER_S);
    ck_assert_uint_eq(count_copies(1), MEMBERS);
    wt_end();
}

static void set_pending_hint_bytes(uint64_t bytes)
{
    for (size_t local = 0; local < MEMBERS; local += 2)
        w.nodes[local].repl->hints->pending_bytes = bytes;
}

TEST(custodian_outlasts_a_busy_hint_store)
{
    begin(NULL);
    kill_dc2();
    set_pending_hint_bytes(32 << 20);

    ck_assert_int_eq(wt_put(CLIENT, 1, 1, value, BASE_CL_LOCAL_QUORUM), BASE_OK);
    cluster_run(&w, CLUSTER_S);
    ck_assert_uint_eq(count_hints(), 0);
    set_pending_hint_bytes(0);
    cluster_run(&w, 10 * CLUSTER_S);

    ck_assert_uint_eq(count_hints(), 3);
    ck_assert_uint_eq(repl_get_lag(w.nodes[2].repl, BASE_SLICE_LIT("dc2")).missed_s, 0);
    wt_end();
}

static bool are_local_members_idle(struct cluster_world *world, void *ctx)
{
    (void)ctx;
    return repl_is_idle(world->nodes[0].repl) && repl_is_idle(world->nodes[2].repl) &&
           repl_is_idle(world->nodes[4].repl);
}

TEST(draining_custodian_writes_first)
{
    begin(NULL);
    cut_from_dc2(CLIENT);
    ck_assert_int_eq(wt_put(CLIENT, 1, 1, value, BASE_CL_ONE), BASE_OK);
    cluster_node_kill(&w.nodes[CLIENT], false);

    for (size_t local = 0; local < MEMBERS; local += 2) {
        cluster_node_sync_clock(&w.nodes[local]);
        repl_drain(w.nodes[local].repl);
    }
    ck_assert(cluster_run_until(&w, are_local_members_idle, NULL, CLUSTER_S));
    ck_assert_int_eq(wt_get(1, 1, 1)[0], 'x');
    wt_end();
}

TEST(standby_does_not_undo_truncate)
{
    begin(NULL);
    cut_from_dc2(CLIENT);
    ck_assert_int_eq(wt_put(CLIENT, 1, 1, value, BASE_CL_ONE), BASE_OK);
    cluster_node_kill(&w.nodes[CLIENT], false);

    wt_change(0, &(struct model_change){.kind = MODEL_CHANGE_TABLE_TRUNCATE,
                                        .keyspace = wt_table->keyspace,
                                        .name = wt_table->name,
                                        .table_id = wt_table->id});
    cluster_run(&w, 10 * CLUSTER_S);

    ck_assert_uint_gt(w.net.by_verb[REPL_VERB_FORWARD], 0);
    ck_assert_uint_eq(count_copies(1), 0);
    wt_end();
}

/* The batchlog completes a logged batch, and only one of its holders replays it. In the second
 * case that replay lasts until its timeout. */
TEST_LOOP(batch_is_replayed_once, 0, 2)
{
    struct wt_write t;
    begin(NULL);
    cut_from_dc2(CLIENT);

    wt_write_init(&t, BASE_CL_LOCAL_QUORUM);
    t.write.spec.logged = true;
    wt_add(&t, CLIENT, 1, 1, value, 0);
    wt_add(&t, CLIENT, 2, 1, value, 0);
    wt_begin(&t, CLIENT);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
    cluster_run(&w, 100 * CLUSTER_MS);
    cluster_node_kill(&w.nodes[CLIENT], false);
    w.options.lost_verb = _i ? REPL_VERB_WRITE : 0;
    cluster_run(&w, w.options.config.write_timeout_ns);
    ck_assert(_i || wt_get(1, 1, 1)[0] == 'x');
    cluster_run(&w, 60 * CLUSTER_S);

    ck_assert_uint_eq(count_copies(1) + count_copies(2), 2 * MEMBERS);
    ck_assert_uint_eq(wt_stats(0)->batches_replayed + wt_stats(2)->batches_replayed +
                          wt_stats(4)->batches_replayed,
                      1);
    for (size_t i = 0; i < MEMBERS; i++)
        ck_assert_uint_eq(wt_stats(i)->batches_kept, 0);
    wt_end();
}

TEST_GROUP(.name = "replanning");

/* Changes the replicas of another keyspace, so that the writes in transit are rejected. */
static void outdate_writes(void)
{
    struct model_option options[] = {
        {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("NetworkTopologyStrategy")},
        {BASE_SLICE_LIT("dc1"), BASE_SLICE_LIT("1")}};
    struct model_keyspace other = {.name = BASE_SLICE_LIT("other"),
                                   .replication = {options, BASE_COUNT(options)}};
    struct model_change change = {
        .kind = MODEL_CHANGE_KEYSPACE_CREATE, .keyspace = other.name, .keyspace_new = &other};
    wt_change(1, &change);

    options[1].value = BASE_SLICE_LIT("2");
    change.kind = MODEL_CHANGE_KEYSPACE_ALTER;
    wt_change(1, &change);
}

static void note_done(struct repl_write *write)
{
    BASE_CONTAINER(write, struct wt_write, write)->done++;
}

/* Has node 0 write partition 1 as it writes the mutations of a transaction that has committed. */
static void begin_committed(struct wt_write *t, int consistency, bool has_twin)
{
    wt_write_init(t, consistency);
    wt_add(t, 0, 1, 1, value, 0);
    t->write.spec.mutations = base_buf_view(&t->mutations);
    t->write.has_twin = has_twin;
    t->write.done = note_done;

    cluster_node_sync_clock(&w.nodes[0]);
    repli_event_begin(w.nodes[0].repl);
    ck_assert(repli_write_start_committed(w.nodes[0].repl, &t->write, NULL));
    repli_event_end(w.nodes[0].repl);
}

enum { REQUESTS_MAX_BYTES = 1 << 20, SMALL_REQUESTS = 64 /* which together reach it */ };

static void limit_requests(struct cluster_options *o)
{
    o->config.requests_max_bytes = REQUESTS_MAX_BYTES;
    o->config.repair_interval_ns = 0;
}

TEST(large_requests_leave_small_ones_a_quarter_of_the_limit)
{
    const size_t small = REQUESTS_MAX_BYTES / SMALL_REQUESTS;
    size_t count = 0;
    begin(limit_requests);
    struct repl *repl = w.nodes[0].repl;

    repli_admit_unconditionally(repl, REQUESTS_MAX_BYTES);
    ck_assert(!repli_admit(repl, REQUESTS_MAX_BYTES / 8));
    while (count < SMALL_REQUESTS && repli_admit(repl, small))
        count++;
    ck_assert(count > 0 && count <= SMALL_REQUESTS / 4);

    while (count-- > 0)
        repli_release_admission(repl, small);
    repli_release_admission(repl, REQUESTS_MAX_BYTES);
    assert_nothing_in_flight();
    wt_end();
}

/* dc1 has the write, dc2 rejects it as outdated, and the coordinator is then too busy to replan it.
 * In the first case the commit has been acknowledged, and Paxos sees nothing to recover. */
TEST_LOOP(refused_replan_leaves_hints, 0, 2)
{
    struct wt_write t;
    begin(limit_requests);
    struct repl *repl = w.nodes[0].repl;
    for (size_t remote = 1; remote < MEMBERS; remote += 2)
        cluster_link(&w, 0, remote)->ns_per_byte = 200 * CLUSTER_MS / VALUE_LEN;

    if (_i == 0) {
        wt_init_if_not_exists(&t, 0, 1, value);
        t.write.spec.consistency = BASE_CL_LOCAL_QUORUM;
        t.write.spec.local_serial = true;
        wt_begin(&t, 0);
        ck_assert_int_eq(wt_finish(&t), BASE_OK);
    } else {
        begin_committed(&t, BASE_CL_QUORUM, false);
    }

    /* The rejections arrive before the acceptors begin their recovery. */
    outdate_writes();
    for (size_t i = 0; i < SMALL_REQUESTS; i++)
        repli_admit_unconditionally(repl, REQUESTS_MAX_BYTES / SMALL_REQUESTS);
    cluster_run(&w, 600 * CLUSTER_MS);
    for (size_t i = 0; i < SMALL_REQUESTS; i++)
        repli_release_admission(repl, REQUESTS_MAX_BYTES / SMALL_REQUESTS);
    ck_assert_uint_eq(count_copies(1), 3);

    cluster_run(&w, 70 * CLUSTER_S);
    ck_assert_uint_eq(repl_get_lag(repl, BASE_SLICE_LIT("dc2")).missed_s, 0);
    ck_assert_uint_eq(count_copies(1), MEMBERS);
    assert_nothing_in_flight();
    wt_write_fini(&t);
    wt_end();
}

/* A node that has just started delays both writes, and the twin may then be refused or time out
 * before it has sent anything. */
TEST(delayed_write_does_not_rely_on_its_twin)
{
    struct wt_write t;
    begin(NULL);
    cluster_node_kill(&w.nodes[0], false);
    wt_start(0);
    while (!repl_is_alive(w.nodes[0].repl, w.nodes[2].host_id) &&
           !repl_is_alive(w.nodes[0].repl, w.nodes[4].host_id))
        cluster_step(&w);
    ck_assert(!repli_gossip_allows_writes(w.nodes[0].repl));

    begin_committed(&t, BASE_CL_LOCAL_QUORUM, true);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    cluster_run(&w, 10 * CLUSTER_S);

    ck_assert_uint_eq(count_copies(1), MEMBERS);
    wt_write_fini(&t);
    wt_end();
}

TEST_GROUP(.name = "lag");

/* Returns the lag of a data centre as a member sees it that has coordinated no write. */
static struct repl_lag get_lag(const char *dc)
{
    return repl_get_lag(w.nodes[2].repl, base_slice_str(dc));
}

static int64_t get_now_s(void)
{
    cluster_node_sync_clock(&w.nodes[2]);
    return base_clock_wall_s(&w.nodes[2].clock.base);
}

TEST(lag_is_the_age_of_the_oldest_hint)
{
    begin(NULL);
    kill_dc2();

    const int64_t written_s = get_now_s();
    for (int k = 0; k < 2; k++) {
        ck_assert_int_eq(wt_put(0, k, 1, value, BASE_CL_LOCAL_QUORUM), BASE_OK);
        cluster_run(&w, 30 * CLUSTER_S);
    }
    ck_assert_int_le(llabs(get_lag("dc2").behind_s - written_s), 1);
    ck_assert_uint_eq(get_lag("dc1").behind_s, 0);

    cluster_node_kill(&w.nodes[0], false);
    wt_start(0);
    cluster_run(&w, 15 * CLUSTER_S);
    ck_assert_int_le(llabs(get_lag("dc2").behind_s - written_s), 1);

    start_dc2();
    cluster_run(&w, 15 * CLUSTER_S);
    ck_assert_uint_eq(get_lag("dc2").behind_s, 0);
    ck_assert_uint_eq(get_lag("dc2").missed_s, 0);
    wt_end();
}

/* The batch is never known to be durable, so its entries stay. */
TEST(overdue_batch_is_a_lag)
{
    struct wt_write t;
    begin(NULL);
    w.options.lost_verb = REPL_VERB_SYNC;

    wt_write_init(&t, BASE_CL_LOCAL_QUORUM);
    t.write.spec.logged = true;
    wt_add(&t, CLIENT, 1, 1, value, 0);
    wt_add(&t, CLIENT, 2, 1, value, 0);
    wt_begin(&t, CLIENT);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_uint_ne(get_lag("dc2").behind_s, 0);

    w.options.lost_verb = 0;
    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert_uint_eq(get_lag("dc2").behind_s, 0);
    wt_end();
}

/* The members refuse custody, and the client's hints do not arrive. */
TEST(client_reports_a_write_without_a_hint)
{
    begin(NULL);
    cut_from_dc2(CLIENT);
    w.options.lost_verb = REPL_VERB_HINT;
    for (size_t local = 0; local < MEMBERS; local += 2)
        w.nodes[local].repl->draining = true;

    (void)wt_put(CLIENT, 1, 1, value, BASE_CL_LOCAL_QUORUM);
    for (size_t local = 0; local < MEMBERS; local += 2)
        w.nodes[local].repl->draining = false;
    cluster_run(&w, 15 * CLUSTER_S);
    ck_assert_uint_ne(get_lag("dc2").missed_s, 0);
    wt_end();
}

/* The table is dropped while the client waits for dc2, with a plain write or a logged batch. */
TEST_LOOP(dropped_table_is_not_missed, 0, 2)
{
    struct wt_write t;
    begin(NULL);
    cut_from_dc2(CLIENT);
    w.options.lost_verb = REPL_VERB_CUSTODY;
    struct model_change drop = {.kind = MODEL_CHANGE_TABLE_DROP,
                                .keyspace = wt_table->keyspace,
                                .name = wt_table->name,
                                .table_id = wt_table->id};

    wt_write_init(&t, BASE_CL_LOCAL_QUORUM);
    t.write.spec.logged = _i;
    wt_add(&t, CLIENT, 1, 1, value, 0);
    wt_add(&t, CLIENT, 2, 1, value, 0);
    wt_begin(&t, CLIENT);
    cluster_run(&w, 20 * CLUSTER_MS);
    w.options.lost_verb = 0;
    wt_change(0, &drop);
    (void)wt_finish(&t);
    wt_write_fini(&t);

    cluster_run(&w, 20 * CLUSTER_S);
    ck_assert_uint_eq(get_lag("dc2").missed_s, 0);
    ck_assert_uint_eq(get_lag("dc2").behind_s, 0);
    wt_end();
}

static void disable_auto_repair(struct cluster_options *o)
{
    o->config.repair_interval_ns = 0;
}

/* With six members no range moves, so the removal takes a single epoch. In the last case, the
 * member stops before it has reported any lag. */
TEST_LOOP(removed_member_takes_hints_along, 0, 3)
{
    const unsigned count = _i ? 8 : 6;
    wt_init(&(struct wt_options){.nodes = count, .dcs = 2, .rf = 3, .tune = disable_auto_repair});
    wt_start_all();
    cluster_run(&w, 5 * CLUSTER_S);
    repl_hints_pause(w.nodes[0].repl, true);
    for (size_t remote = 1; remote < count; remote += 2)
        block(0, remote);
    ck_assert_int_eq(wt_put(0, 1, 1, "x", BASE_CL_LOCAL_QUORUM), BASE_OK);
    cluster_run(&w, _i < 2 ? 30 * CLUSTER_S : CLUSTER_MS);
    cluster_node_kill(&w.nodes[0], false);
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_uint_eq(get_lag("dc2").missed_s, 0);

    struct base_buf topology;
    base_buf_init(&topology, SIZE_MAX);
    ck_assert_int_eq(ring_change_encode(&(struct ring_change){.kind = RING_CHANGE_REMOVE,
                                                              .host_id = w.nodes[0].host_id},
                                        &topology),
                     BASE_OK);
    wt_change(2, &(struct model_change){.kind = MODEL_CHANGE_TOPOLOGY,
                                        .topology = base_buf_view(&topology)});
    base_buf_fini(&topology);

    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert_uint_eq(repl_ring(w.nodes[2].repl)->member_count, count - 1);
    ck_assert_uint_ne(get_lag("dc2").missed_s, 0);
    wt_end();
}

static void shorten_window(struct cluster_options *o)
{
    o->config.max_hint_window_ns = CLUSTER_S;
    o->config.repair_interval_ns = 0;
}

static void limit_size(struct cluster_options *o)
{
    o->config.hints_size_max = VALUE_LEN;
    o->config.repair_interval_ns = 0;
}

static void disable_hints(struct cluster_options *o)
{
    o->config.hinted_handoff_enabled = false;
    o->config.repair_interval_ns = 0;
}

static void on_repaired(struct repl_repair *repair)
{
    repair->ctx = NULL;
}

static bool is_repaired(struct cluster_world *world, void *ctx)
{
    (void)world;
    return !((struct repl_repair *)ctx)->ctx;
}

static void run_repair(size_t node, bool is_primary)
{
    struct repl_repair repair = {.after = INT64_MIN,
                                 .upto = INT64_MAX,
                                 .primary = is_primary,
                                 .done = on_repaired,
                                 .ctx = &w};
    cluster_node_sync_clock(&w.nodes[node]);
    repl_repair_start(w.nodes[node].repl, &repair);
    ck_assert(cluster_run_until(&w, is_repaired, &repair, 600 * CLUSTER_S));
    ck_assert_msg(repair.outcome.rc == BASE_OK, "%s", repair.outcome.err.text);
    cluster_run(&w, 15 * CLUSTER_S);
}

/* The request outlives restarts, and ends only with the last of the repairs that are needed. */
TEST_LOOP(missed_write_asks_for_a_repair, 0, 6)
{
    static void (*const tunes[])(struct cluster_options *) = {shorten_window, limit_size,
                                                              disable_hints};
    const bool is_primary = _i % 2;
    begin(tunes[_i / 2]);
    kill_dc2();
    cluster_run(&w, 5 * CLUSTER_S);

    ck_assert_int_eq(wt_put(is_primary ? 0 : CLIENT, 1, 1, value, BASE_CL_LOCAL_QUORUM), BASE_OK);
    cluster_run(&w, 5 * CLUSTER_S);
    for (size_t local = 0; local < MEMBERS; local += 2) {
        cluster_node_kill(&w.nodes[local], false);
        wt_start(local);
    }
    start_dc2();
    cluster_run(&w, 15 * CLUSTER_S);
    ck_assert_uint_eq(count_copies(1), 3);
    ck_assert_uint_eq(get_lag("dc1").missed_s, 0);

    for (size_t node = !is_primary; node < MEMBERS; node += is_primary ? 1 : 2) {
        ck_assert_uint_ne(get_lag("dc2").missed_s, 0);
        run_repair(node, is_primary);
    }
    ck_assert_uint_eq(get_lag("dc2").missed_s, 0);
    ck_assert_uint_eq(count_copies(1), MEMBERS);
    wt_end();
}

TEST_GROUP(.name = "advice");

static void assert_advice(const char *text, bool is_expected)
{
    ck_assert_msg((strstr(text, "use LOCAL_QUORUM") != NULL) == is_expected, "%s", text);
}

/* A silent data centre causes timeouts, and one that is known to be down causes UNAVAILABLE. */
TEST_LOOP(error_names_the_local_level, 0, 2)
{
    struct wt_look look;
    begin(NULL);
    if (_i)
        kill_dc2();
    else
        cut_from_dc2(0);

    wt_look_begin(&look, 0, 1, BASE_CL_QUORUM);
    ck_assert_int_eq(wt_put(0, 1, 1, "v", BASE_CL_EACH_QUORUM),
                     _i ? BASE_E_UNAVAILABLE : BASE_E_TIMEOUT);
    assert_advice(wt_outcome.err.text, true);
    while (!look.done)
        cluster_step(&w);
    assert_advice(look.read.outcome.err.text, true);

    block(0, 2);
    block(0, 4);
    ck_assert_int_ne(wt_put(0, 1, 1, "v", BASE_CL_LOCAL_QUORUM), BASE_OK);
    assert_advice(wt_outcome.err.text, false);
    wt_end();
}
