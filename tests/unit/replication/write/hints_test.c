/* Tests hinted handoff and the batchlog in the simulated cluster. Guards against a replica that
 * permanently misses a write, the replay of expired or truncated hints, and partially applied
 * batches. */
#include "tests/unit/replication/write/write_lib.h"

#include "base/consistency.h"
#include "model/schema/change.h"
#include "replication/core/verbs.h"
#include "replication/replication.h"
#include "replication/write/hints_private.h"
#include "replication/write/write.h"
#include "ring/members.h"
#include "tests/lib/ck.h"

static void begin(const struct wt_options *o, unsigned started)
{
    wt_init(o);
    for (size_t i = 0; i < started; i++)
        wt_start(i);
    wt_settle();
}

static uint64_t hints_for(size_t at, size_t target)
{
    struct repl_peer_info info;
    int member = ring_member_find(repl_ring(w.nodes[at].repl), w.nodes[target].host_id);
    repl_peer_get(w.nodes[at].repl, (size_t)member, &info);
    return info.hint_count;
}

static void put_many(size_t node, int from, int n, int level)
{
    for (int k = from; k < from + n; k++)
        ck_assert_msg(wt_put(node, k, 1, "x", level) == BASE_OK, "%s", wt_outcome.err.text);
    cluster_run(&w, 100 * CLUSTER_MS);
}

static int count_rows(size_t node, int from, int n)
{
    int there = 0;
    for (int k = from; k < from + n; k++)
        there += wt_get(node, k, 1)[0] != 0;
    return there;
}

/* Hint creation. */

static void short_window(struct cluster_options *o)
{
    o->config.max_hint_window_ns = 30 * CLUSTER_S;
}

TEST_GROUP(.name = "hints");

TEST(no_hints_after_hint_window)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3, .tune = short_window}, 3);
    cluster_node_kill(&w.nodes[2], false);
    wt_settle();
    put_many(0, 0, 3, BASE_CL_QUORUM);
    ck_assert_uint_eq(wt_stats(0)->hints_created, 3);
    cluster_run(&w, 31 * CLUSTER_S);
    put_many(0, 3, 3, BASE_CL_QUORUM);
    ck_assert_uint_eq(wt_stats(0)->hints_created, 3);
    wt_start(2);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_int_eq(count_rows(2, 0, 3), 3);
    ck_assert_int_eq(count_rows(2, 3, 3), 0);
    wt_end();
}

static void limit_hint_size(struct cluster_options *o)
{
    o->config.hints_size_max = 1000;
}

TEST(hint_size_is_limited)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3, .tune = limit_hint_size}, 2);
    put_many(0, 0, 50, BASE_CL_QUORUM);
    ck_assert_uint_gt(wt_stats(0)->hints_created, 3);
    ck_assert_uint_lt(wt_stats(0)->hints_created, 20);
    ck_assert_uint_le(wt_stats(0)->hints_bytes, 1000);
    uint64_t created = wt_stats(0)->hints_created;
    wt_start(2);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_int_eq(count_rows(2, 0, 50), (int)created);
    ck_assert_uint_eq(wt_stats(0)->hints_bytes, 0); /* the budget is free again */
    cluster_node_kill(&w.nodes[2], false);
    wt_settle();
    put_many(0, 50, 1, BASE_CL_QUORUM);
    ck_assert_uint_eq(wt_stats(0)->hints_created, created + 1);
    wt_end();
}

static void no_handoff(struct cluster_options *o)
{
    o->config.hinted_handoff_enabled = false;
}

TEST(no_hints_when_disabled)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3, .tune = no_handoff}, 2);
    put_many(0, 0, 3, BASE_CL_ANY);
    ck_assert_uint_eq(wt_stats(0)->hints_created, 0);
    ck_assert(!repl_hints_enabled(w.nodes[0].repl));
    wt_end();
}

/* A stored hint satisfies ANY. Without one, the write fails. */
TEST_LOOP(any_by_a_hint, 0, 2)
{
    size_t owner = 0;
    int k = 0;
    begin(&(struct wt_options){.nodes = 2, .rf = 1, .gc_grace_s = _i ? -1 : 0}, 1);
    while (owner != 1)
        ck_assert_uint_eq(wt_owners(0, ++k, &owner), 1);
    ck_assert_int_eq(wt_put(0, k, 1, "x", BASE_CL_ONE), BASE_E_UNAVAILABLE);
    int rc = wt_put(0, k, 1, "x", BASE_CL_ANY);
    if (_i) { /* gc_grace 0 forbids hints */
        ck_assert_int_ne(rc, BASE_OK);
        ck_assert_uint_eq(wt_count(0, repl_hints_table_id), 0);
    } else {
        ck_assert_int_eq(rc, BASE_OK);
        ck_assert_uint_eq(wt_count(0, repl_hints_table_id), 1); /* stored before the response */
        wt_start(1);
        wt_settle();
        cluster_run(&w, 5 * CLUSTER_S);
        ck_assert_str_eq(wt_get(1, k, 1), "x");
    }
    wt_end();
}

/* The coordinator can store neither the write nor a hint, for itself or for a dead replica. */
TEST(full_coordinator_forwards_its_hints)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3}, 2);
    sim_fs_fail(w.nodes[0].fs, SIM_FS_WRITE, 0, UINT64_MAX, BASE_E_NOSPACE);
    put_many(0, 0, 5, BASE_CL_ONE);
    ck_assert_int_eq(count_rows(0, 0, 5), 0);
    ck_assert_uint_eq(hints_for(1, 0), 5);
    ck_assert_uint_eq(hints_for(1, 2), 5);
    sim_fs_clear_faults(w.nodes[0].fs);
    wt_start(2);
    wt_settle();
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_int_eq(count_rows(0, 0, 5), 5);
    ck_assert_int_eq(count_rows(2, 0, 5), 5);
    wt_end();
}

TEST(hints_do_not_circle_among_full_disks)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3}, 3);
    for (size_t i = 0; i < 3; i++)
        sim_fs_fail(w.nodes[i].fs, SIM_FS_WRITE, 0, UINT64_MAX, BASE_E_NOSPACE);
    ck_assert_int_ne(wt_put(0, 0, 1, "x", BASE_CL_ANY), BASE_OK);
    cluster_run(&w, 5 * CLUSTER_S);
    ck_assert_uint_eq(w.net.by_verb[REPL_VERB_HINT], 2 * 4); /* requests and replies */
    for (size_t i = 0; i < 3; i++)
        sim_fs_clear_faults(w.nodes[i].fs);
    wt_end();
}

/* Hint delivery. */

TEST(expiry)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3, .gc_grace_s = 40}, 2);
    put_many(0, 0, 5, BASE_CL_QUORUM);
    ck_assert_uint_eq(hints_for(0, 2), 5);
    cluster_run(&w, 150 * CLUSTER_S);
    ck_assert_uint_eq(hints_for(0, 2), 0); /* expired while the target was down */
    ck_assert_uint_eq(wt_stats(0)->hints_bytes, 0);
    put_many(0, 5, 5, BASE_CL_QUORUM);
    ck_assert_uint_eq(hints_for(0, 2), 5);
    wt_start(2);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_int_eq(count_rows(2, 0, 5), 0);
    ck_assert_int_eq(count_rows(2, 5, 5), 5);
    wt_end();
}

static void no_repair(struct cluster_options *o)
{
    o->config.repair_interval_ns = 0;
}

static bool may_leave(struct cluster_world *world, void *ctx)
{
    (void)ctx;
    return !repli_may_store_undelivered_writes(world->nodes[0].repl);
}

/* The count of a queue is too low after a clock step has revived expired hints. It then reaches
 * zero during a pass that succeeds (0) or fails (1). A leaving node must not conclude that it
 * has no hints. */
TEST_LOOP(a_low_count_does_not_hide_hints, 0, 2)
{
    enum { COUNT = 200 }; /* several pages */
    static char value[16001];
    memset(value, 'v', sizeof value - 1);
    begin(&(struct wt_options){.nodes = 2, .rf = 2, .tune = no_repair}, 1);
    for (int k = 0; k < COUNT; k++)
        ck_assert_int_eq(wt_put(0, k, 1, value, BASE_CL_ONE), BASE_OK);
    cluster_run(&w, CLUSTER_S);

    struct repli_hint_queue *queue = w.nodes[0].repl->hints->queues;
    repli_hint_subtract(w.nodes[0].repl, queue, COUNT - 1, queue->bytes - 1);
    wt_start(1);
    if (_i) {
        while (queue->count > 0)
            cluster_run(&w, CLUSTER_MS / 10);
        wt_isolate(1, true);
        ck_assert(!cluster_run_until(&w, may_leave, NULL, 10 * CLUSTER_S));
        wt_isolate(1, false);
    }

    ck_assert(cluster_run_until(&w, may_leave, NULL, 60 * CLUSTER_S));
    ck_assert_int_eq(count_rows(1, 0, COUNT), COUNT);
    wt_end();
}

/* The host returns after the hints have expired (0) or before (1), by their original age. */
TEST_LOOP(forwarded_hints_keep_their_age, 0, 2)
{
    begin(
        &(struct wt_options){
            .nodes = 4, .rf = 4, .gc_grace_s = 200, .tombstone_gc = "timeout", .tune = no_repair},
        3);
    put_many(1, 0, 5, BASE_CL_QUORUM);
    const uint64_t written_ns = w.now_ns;
    cluster_run(&w, 100 * CLUSTER_S);
    wt_begin_leave(1); /* it cannot finish while a member is down, but it forwards its hints */
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_uint_eq(hints_for(1, 3), 0);
    ck_assert_uint_gt(hints_for(0, 3) + hints_for(2, 3), 0);
    cluster_node_kill(&w.nodes[1], false);
    cluster_run(&w, written_ns + (_i ? 150 : 220) * CLUSTER_S - w.now_ns);
    wt_start(3);
    cluster_run(&w, 20 * CLUSTER_S);
    /* The host streams the rows anyway, because its ranges are moving. */
    ck_assert_uint_eq(hints_for(0, 3) + hints_for(2, 3), 0);
    ck_assert_int_eq(wt_stats(0)->hints_dispatched + wt_stats(2)->hints_dispatched > 0, _i);
    wt_end();
}

TEST_LOOP(truncated_and_dropped, 0, 2)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3}, 2);
    put_many(0, 0, 5, BASE_CL_QUORUM);
    struct model_change change = {.kind =
                                      _i ? MODEL_CHANGE_TABLE_DROP : MODEL_CHANGE_TABLE_TRUNCATE,
                                  .keyspace = wt_table->keyspace,
                                  .name = wt_table->name,
                                  .table_id = wt_table->id,
                                  .time_us = cluster_node_timestamp(&w.nodes[0])};
    wt_change(0, &change);
    if (!_i)
        put_many(0, 5, 5, BASE_CL_QUORUM);
    wt_start(2);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_uint_eq(wt_stats(0)->hints_expired, 5);
    ck_assert_uint_eq(wt_count(0, repl_hints_table_id), 0);
    ck_assert_uint_eq(wt_stats(0)->hints_dispatched, _i ? 0 : 5);
    if (!_i) {
        ck_assert_int_eq(count_rows(2, 0, 5), 0);
        ck_assert_int_eq(count_rows(2, 5, 5), 5);
    }
    wt_end();
}

static void put_at(int k, int64_t ts)
{
    struct wt_write t;
    wt_write_init(&t, BASE_CL_QUORUM);
    wt_add(&t, 0, k, 1, "x", ts);
    wt_begin(&t, 0);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
}

/* A TRUNCATE removes the hints of earlier writes and keeps those of later ones, whatever their
 * timestamps are. */
TEST(truncation_ignores_timestamps)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3}, 2);
    put_at(0, cluster_node_timestamp(&w.nodes[0]) + 3600000000);
    struct model_change change = {.kind = MODEL_CHANGE_TABLE_TRUNCATE,
                                  .keyspace = wt_table->keyspace,
                                  .name = wt_table->name,
                                  .table_id = wt_table->id,
                                  .time_us = cluster_node_timestamp(&w.nodes[0])};
    wt_change(0, &change);
    put_at(1, 1);
    wt_start(2);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_str_eq(wt_get(2, 0, 1), "");
    ck_assert_str_eq(wt_get(2, 1, 1), "x");
    wt_end();
}

/* A replica that missed a TRUNCATE restarts, and its peers respond late. It immediately coordinates
 * a plain write (0) or a counter update (1), or receives a write from a coordinator-only node that
 * also missed the TRUNCATE (2). */
TEST_LOOP(write_after_a_missed_truncation_survives, 0, 3)
{
    const size_t coordinator = _i == 2 ? 3 : 2;
    struct wt_write t;
    begin(
        &(struct wt_options){.nodes = 3, .coordinator_only_count = 1, .rf = 3, .counters = _i == 1},
        4);
    cluster_node_kill(&w.nodes[2], false);
    wt_isolate(3, true);
    struct model_change change = {.kind = MODEL_CHANGE_TABLE_TRUNCATE,
                                  .keyspace = wt_table->keyspace,
                                  .name = wt_table->name,
                                  .table_id = wt_table->id,
                                  .time_us = cluster_node_timestamp(&w.nodes[0])};
    wt_change(0, &change);
    cluster_run(&w, 100 * CLUSTER_MS); /* wt_change does not wait for the other replica */
    wt_isolate(3, false);
    cluster_node_pause(&w.nodes[0]);
    cluster_node_pause(&w.nodes[1]);
    wt_start(2);
    ck_assert_uint_lt(repl_epoch(w.nodes[coordinator].repl), repl_epoch(w.nodes[0].repl));
    wt_write_init(&t, BASE_CL_ONE);
    if (_i == 1)
        wt_add_count(&t, coordinator, 1, 1, 7);
    else
        wt_add(&t, coordinator, 1, 1, "7", 0);
    wt_begin(&t, coordinator);
    cluster_run(&w, 200 * CLUSTER_MS);
    cluster_node_resume(&w.nodes[0]);
    cluster_node_resume(&w.nodes[1]);
    ck_assert_msg(wt_finish(&t) == BASE_OK, "%s", wt_outcome.err.text);
    wt_write_fini(&t);
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_str_eq(wt_look(0, 1, BASE_CL_ALL), "7");
    wt_end();
}

static enum repl_progress refuse_writes(struct repl_store *port, struct repl_store_op *op)
{
    if (op->kind != REPL_STORE_WRITE)
        return cluster_store_ops.submit(port, op);
    op->rc = base_err_set(&op->err, BASE_E_NOSPACE, "the test refuses it");
    return REPL_DONE;
}

/* Delivered hints whose deletion failed are deleted later. (Found by tests/sim/cluster_sim.) */
TEST(deletion_fails_for_a_while)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3}, 2);
    put_many(0, 0, 5, BASE_CL_QUORUM);
    static const struct repl_store_ops refusing = {.submit = refuse_writes};
    w.nodes[0].store_port.ops = &refusing;
    wt_start(2);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_int_eq(count_rows(2, 0, 5), 5);
    ck_assert_uint_eq(wt_count(0, repl_hints_table_id), 5);
    ck_assert_uint_eq(hints_for(0, 2), 5);
    w.nodes[0].store_port.ops = &cluster_store_ops;
    cluster_run(&w, 120 * CLUSTER_S);
    ck_assert_uint_eq(wt_count(0, repl_hints_table_id), 0);
    ck_assert_uint_eq(hints_for(0, 2), 0);
    wt_end();
}

TEST_LOOP(paused_resumed_truncated, 0, 2)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3}, 2);
    put_many(0, 0, 5, BASE_CL_QUORUM);
    repl_hints_pause(w.nodes[0].repl, true);
    ck_assert(repl_hints_paused(w.nodes[0].repl));
    wt_start(2);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_int_eq(count_rows(2, 0, 5), 0);
    cluster_node_sync_clock(&w.nodes[0]);
    repl_hints_pause(w.nodes[0].repl, false);
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_int_eq(count_rows(2, 0, 5), 5);
    cluster_node_kill(&w.nodes[2], false);
    wt_settle();
    put_many(0, 5, 5, BASE_CL_QUORUM);
    ck_assert_uint_eq(hints_for(0, 2), 5);
    cluster_node_sync_clock(&w.nodes[0]);
    repl_hints_truncate(w.nodes[0].repl, _i ? w.nodes[2].host_id : (struct base_uuid){{0}});
    cluster_run(&w, 1 * CLUSTER_S);
    ck_assert_uint_eq(hints_for(0, 2), 0);
    ck_assert_uint_eq(wt_count(0, repl_hints_table_id), 0);
    wt_start(2);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_int_eq(count_rows(2, 5, 5), 0);
    wt_end();
}

static void slow_dispatch(struct cluster_options *o)
{
    o->config.hint_dispatch_bytes_s = 20000;
    o->loss_permille = 20;
}

static char large[2001];

static bool has_no_hints(struct cluster_world *world, void *ctx)
{
    (void)world;
    (void)ctx;
    return wt_stats(0)->hints_bytes == 0;
}

/* An idle node delivers 5 MB/s, even with round trips of 150 ms. A busy one holds back. */
TEST_LOOP(delivery_rate_follows_the_load, 0, 4)
{
    enum { NEAR, FAR, BUSY, FAR_REWRITTEN, COUNT = 1000 };
    static char value[16001];
    begin(&(struct wt_options){.nodes = 2, .rf = 2}, 1);
    memset(value, 'v', sizeof value - 1);
    repl_hints_pause(w.nodes[0].repl, true);
    for (int k = 0; k < COUNT; k++)
        ck_assert_int_eq(wt_put(0, k, 1, value, BASE_CL_ONE), BASE_OK);
    wt_start(1);
    wt_settle();
    cluster_run(&w, 5 * CLUSTER_S);
    ck_assert_uint_eq(hints_for(0, 1), COUNT);

    if (_i == FAR_REWRITTEN) /* as if ranges had moved */
        w.nodes[0].repl->hints->placement_changed_us = INT64_MAX;
    if (_i == FAR || _i == FAR_REWRITTEN)
        w.options.delay_min_ns = w.options.delay_max_ns = 75 * CLUSTER_MS;
    cluster_node_sync_clock(&w.nodes[0]);
    repl_hints_pause(w.nodes[0].repl, false);
    for (int i = 0; _i == BUSY && i < 20; i++)
        put_many(0, COUNT, 1, BASE_CL_ONE);
    ck_assert_uint_gt(hints_for(0, 1), COUNT / 2);
    ck_assert(cluster_run_until(&w, has_no_hints, NULL, 3200 * CLUSTER_MS));
    ck_assert_uint_eq(wt_stats(0)->hints_dispatched, COUNT);
    wt_end();
}

/* During a long hint delivery, the coordinator and the target crash, messages are lost and new
 * hints are created. Eventually all rows arrive and no hint remains. */
TEST_LOOP(delivery_survives_crashes, 0, 4)
{
    begin(
        &(struct wt_options){.nodes = 3, .rf = 3, .tune = slow_dispatch, .seed = (uint64_t)_i + 1},
        2);
    memset(large, 'l', sizeof large - 1);
    for (int k = 0; k < 120; k++)
        while (wt_put(0, k, 1, large, BASE_CL_ONE) != BASE_OK)
            continue;
    cluster_run(&w, 3 * CLUSTER_S);
    wt_start(2);
    wt_settle();
    cluster_run(&w, (2 + (uint64_t)_i) * CLUSTER_S);
    int some = count_rows(2, 0, 120);
    ck_assert_int_lt(some, 120);
    cluster_node_kill(&w.nodes[0], _i % 2);
    cluster_run(&w, 1 * CLUSTER_S);
    wt_start(0);
    wt_settle();
    cluster_run(&w, 2 * CLUSTER_S);
    cluster_node_kill(&w.nodes[2], _i % 2);
    wt_settle();
    for (int k = 120; k < 140; k++)
        while (wt_put(0, k, 1, large, BASE_CL_ONE) != BASE_OK)
            continue;
    wt_start(2);
    cluster_run(&w, 200 * CLUSTER_S);
    ck_assert_int_eq(count_rows(2, 0, 140), 140);
    for (size_t i = 0; i < 3; i++) {
        ck_assert_uint_eq(wt_count(i, repl_hints_table_id), 0);
        ck_assert_uint_eq(wt_stats(i)->hints_bytes, 0);
    }
    wt_end();
}

/* A coordinator-only node forwards its hints to a member. */

TEST(coordinator_only_node_forwards_hints)
{
    begin(&(struct wt_options){.nodes = 3, .coordinator_only_count = 1, .rf = 3}, 2);
    wt_start(3);
    wt_settle();
    ck_assert_msg(wt_put(3, 1, 1, "x", BASE_CL_QUORUM) == BASE_OK, "%s", wt_outcome.err.text);
    /* The hint is stored before the client gets its response. */
    ck_assert_uint_eq(wt_count(0, repl_hints_table_id) + wt_count(1, repl_hints_table_id), 1);
    cluster_node_kill(&w.nodes[3], false);
    wt_start(2);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_str_eq(wt_get(2, 1, 1), "x");
    wt_end();
}

/* A transport that drops forwarded hints. */
static int send_no_hints(struct repl_transport *transport, struct base_slice address,
                         struct base_uuid to, enum repl_lane lane,
                         const struct base_message *message)
{
    return message->verb == REPL_VERB_HINT
               ? BASE_OK
               : cluster_transport_ops.send(transport, address, to, lane, message);
}

static void always_refused(struct cluster_options *o)
{
    o->refused_percent = 100;
}

/* A replica is found dead during the write, and no member stores its hint. The level is met, so the
 * client gets its response at the write timeout, not after a further timeout for each member
 * tried. */
TEST(hint_forwarding_ends_at_write_timeout)
{
    struct repl_transport_ops ops = cluster_transport_ops;
    ops.send = send_no_hints;
    /* With this seed, the failure is detected before the level is met. */
    begin(
        &(struct wt_options){
            .nodes = 4, .coordinator_only_count = 1, .rf = 3, .tune = always_refused, .seed = 3},
        4);
    wt_start(4);
    wt_settle();
    size_t owners[4];
    ck_assert_uint_eq(wt_owners(0, 1, owners), 3);
    cluster_node_kill(&w.nodes[owners[2]], false);
    w.nodes[4].transport.ops = &ops;
    uint64_t limit = w.options.config.write_timeout_ns, longest = 0;
    for (int k = 0; k < 16; k++) { /* some complete before the failure is detected */
        uint64_t from = w.now_ns;
        ck_assert_msg(wt_put(4, k, 1, "x", BASE_CL_QUORUM) == BASE_OK, "%s", wt_outcome.err.text);
        longest = w.now_ns - from > longest ? w.now_ns - from : longest;
    }
    ck_assert_uint_ge(longest, limit / 2); /* it did wait for the hint */
    ck_assert_uint_le(longest, limit + 100 * CLUSTER_MS);
    wt_end();
}

/* Hints must be stored early, because the coordinator may stop long before the write times out. */

static void long_writes(struct cluster_options *o)
{
    o->refused_percent = 100;
    o->config.write_timeout_ns = 10 * CLUSTER_S;
}

/* A replica is killed while a write to it is in flight. The coordinator sees the connection break
 * and stores a hint, without marking the replica down. */
TEST_LOOP(connection_breaks, 0, 3)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3, .tune = long_writes}, 3);
    w.options.delay_min_ns = 100000; /* the write must not have arrived at the time of the kill */
    struct wt_write t;
    wt_write_init(&t, BASE_CL_QUORUM);
    wt_add(&t, 0, 1, 1, "x", 0);
    wt_begin(&t, 0);
    cluster_run(&w, (uint64_t)_i * 40000);
    ck_assert_str_eq(wt_get(2, 1, 1), "");
    cluster_node_kill(&w.nodes[2], false);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
    cluster_run(&w, 50 * CLUSTER_MS);
    ck_assert_uint_eq(wt_count(0, repl_hints_table_id), 1);
    cluster_node_kill(&w.nodes[0], false);
    wt_start(2);
    wt_start(0);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_str_eq(wt_get(2, 1, 1), "x");
    wt_end();
}

/* A node that drains while a replica hangs becomes idle once the hint is in its commit log. */
TEST_LOOP(drained_with_a_hint, 0, 2)
{
    begin(&(struct wt_options){.nodes = 3, .rf = 3, .tune = long_writes}, 3);
    wt_isolate(2, true);
    int level = _i ? BASE_CL_ALL : BASE_CL_QUORUM; /* at ALL it is still pending */
    struct wt_write t;
    wt_write_init(&t, level);
    wt_add(&t, 0, 1, 1, "x", 0);
    wt_begin(&t, 0);
    cluster_run(&w, 100 * CLUSTER_MS);
    ck_assert_uint_eq(t.done, !_i);
    cluster_node_sync_clock(&w.nodes[0]);
    repl_drain(w.nodes[0].repl);
    ck_assert(!repl_is_idle(w.nodes[0].repl));
    cluster_run(&w, _i ? REPL_DRAIN_NS + CLUSTER_S : CLUSTER_S);
    ck_assert(repl_is_idle(w.nodes[0].repl));
    ck_assert_int_eq(wt_finish(&t), _i ? BASE_E_TIMEOUT : BASE_OK);
    wt_write_fini(&t);
    ck_assert_uint_eq(wt_count(0, repl_hints_table_id), 1);
    cluster_node_stop(&w.nodes[0]);
    wt_isolate(2, false);
    wt_start(0);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    ck_assert_str_eq(wt_get(2, 1, 1), "x");
    wt_end();
}

TEST_GROUP(.name = "batchlog");

/* The batchlog. */

static void add_batch(struct wt_write *t, size_t node, int from, int n)
{
    wt_write_init(t, BASE_CL_QUORUM);
    t->write.spec.logged = true;
    int64_t ts = cluster_node_timestamp(&w.nodes[node]);
    for (int k = from; k < from + n; k++)
        wt_add(t, node, k, 1, "x", ts);
}

/* Returns how many of the batch's partitions are on all their replicas, ignoring node `without`.
 * Returns -1 if the replicas of a partition disagree. */
static int batch_seen(int from, int n, size_t without)
{
    int seen = 0;
    size_t any = without == 0 ? 1 : 0;
    for (int k = from; k < from + n; k++) {
        size_t owners[8], count = wt_owners(any, k, owners);
        int there = 0, asked = 0;
        for (size_t i = 0; i < count; i++) {
            if (owners[i] == without)
                continue;
            asked++;
            there += wt_get(owners[i], k, 1)[0] != 0;
        }
        if (there != 0 && there != asked)
            return -1;
        seen += there > 0;
    }
    return seen;
}

TEST(batchlog_entry_is_stored_and_deleted)
{
    struct wt_write t;
    begin(&(struct wt_options){.nodes = 4, .rf = 2}, 4);
    add_batch(&t, 0, 0, 10);
    wt_begin(&t, 0);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    ck_assert_int_eq(wt_outcome.write_type, REPL_WRITE_BATCH);
    wt_write_fini(&t);
    ck_assert_uint_eq(w.net.by_verb[REPL_VERB_BATCH], 4); /* two requests and their replies */
    cluster_run(&w, 1 * CLUSTER_S);
    ck_assert_uint_eq(w.net.by_verb[REPL_VERB_BATCH_DONE], 4);
    ck_assert_int_eq(batch_seen(0, 10, 99), 10);
    for (size_t i = 0; i < 4; i++)
        ck_assert_uint_eq(wt_count(i, repl_batches_table_id), 0);
    cluster_run(&w, 20 * CLUSTER_S);
    for (size_t i = 0; i < 4; i++)
        ck_assert_uint_eq(wt_stats(i)->batches_replayed, 0);
    add_batch(&t, 0, 0, 1); /* one partition needs no batchlog */
    wt_add(&t, 0, 0, 2, "y", 0);
    wt_begin(&t, 0);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    ck_assert_uint_eq(w.net.by_verb[REPL_VERB_BATCH], 4);
    wt_write_fini(&t);
    wt_end();
}

/* Kills the coordinator at steps of 150 µs. Eventually the batch is applied completely or not at
 * all. */
TEST_LOOP(coordinator_dies, 0, 4)
{
    bool whole_seen = false, replayed = false, done_first = false;
    for (uint64_t step = 0; step < 24; step++) {
        struct wt_write t;
        begin(&(struct wt_options){.nodes = 4, .rf = 2, .seed = 100 * (uint64_t)_i + step + 1}, 4);
        if (step == 23) /* none of its messages arrive in time */
            wt_isolate(0, true);
        add_batch(&t, 0, 0, 8);
        wt_begin(&t, 0);
        cluster_run(&w, step * 150000);
        bool acked = t.done && t.write.outcome.rc == BASE_OK;
        cluster_node_kill(&w.nodes[0], _i % 2);
        cluster_run(&w, 30 * CLUSTER_S);
        wt_isolate(0, false);
        int seen = batch_seen(0, 8, 0);
        ck_assert_msg(seen == 0 || seen == 8, "step %d: %d of 8 partitions are there", (int)step,
                      seen);
        ck_assert(!acked || seen == 8);
        uint64_t replays = wt_stats(1)->batches_replayed + wt_stats(2)->batches_replayed +
                           wt_stats(3)->batches_replayed;
        whole_seen |= seen == 8;
        replayed |= replays > 0;
        done_first |= replays == 0;
        for (size_t i = 1; i < 4; i++)
            ck_assert_uint_eq(wt_count(i, repl_batches_table_id), 0);
        wt_start(0); /* it receives the writes that it missed */
        cluster_run(&w, 30 * CLUSTER_S);
        ck_assert_int_eq(batch_seen(0, 8, 99), seen);
        wt_write_fini(&t);
        wt_end();
    }
    ck_assert(whole_seen && replayed && done_first);
}

/* A batchlog entry survives a crash of its endpoint. */
TEST(batchlog_endpoint_restarts)
{
    struct wt_write t;
    begin(&(struct wt_options){.nodes = 4, .rf = 2}, 4);
    add_batch(&t, 0, 0, 8);
    wt_begin(&t, 0);
    for (int i = 0;
         i < 1000 && wt_count(1, repl_batches_table_id) + wt_count(2, repl_batches_table_id) +
                             wt_count(3, repl_batches_table_id) <
                         2;
         i++)
        cluster_run(&w, 20000);
    for (size_t i = 0; i < 4; i++)
        cluster_node_kill(&w.nodes[i], true);
    for (size_t i = 1; i < 4; i++)
        wt_start(i);
    cluster_run(&w, 40 * CLUSTER_S);
    ck_assert_int_eq(batch_seen(0, 8, 0), 8);
    for (size_t i = 1; i < 4; i++)
        ck_assert_uint_eq(wt_count(i, repl_batches_table_id), 0);
    wt_write_fini(&t);
    wt_end();
}

/* A batchlog endpoint is replaced if it refuses the connection (0) or does not respond (1). With
 * two silent endpoints (2), only the coordinator has the entry and the batch times out. */
TEST_LOOP(batchlog_endpoint_is_unreachable, 0, 3)
{
    struct wt_write t;
    begin(&(struct wt_options){.nodes = 3, .rf = 2}, 3);
    if (_i)
        wt_isolate(2, true);
    else
        /* its port is closed, but it is not marked down yet */
        cluster_node_kill(&w.nodes[2], false);
    if (_i == 2)
        wt_isolate(1, true);
    w.options.refused_percent = 100;
    add_batch(&t, 0, 0, 8);
    t.write.spec.consistency = BASE_CL_ONE;
    wt_begin(&t, 0);
    cluster_run(&w, 200 * CLUSTER_MS);
    ck_assert_int_eq(t.done, _i != 2);
    int rc = wt_finish(&t);
    if (_i == 2) {
        ck_assert_int_eq(rc, BASE_E_TIMEOUT);
        ck_assert_int_eq(wt_outcome.write_type, REPL_WRITE_BATCH_LOG);
        ck_assert(strstr(wt_outcome.err.text, "nothing was sent to replicas"));
        ck_assert_int_eq(batch_seen(0, 8, 99), 0);
        wt_isolate(1, false);
        cluster_run(&w, 30 * CLUSTER_S); /* the coordinator replays it */
        ck_assert_int_eq(batch_seen(0, 8, 2), 8);
    } else {
        ck_assert_msg(rc == BASE_OK, "%s", wt_outcome.err.text);
        cluster_run(&w, 50 * CLUSTER_MS); /* lets the second replicas catch up */
        ck_assert_int_eq(batch_seen(0, 8, 2), 8);
        cluster_run(&w, 15 * CLUSTER_S);
        for (size_t i = 0; i < 2; i++)
            ck_assert_uint_eq(wt_count(i, repl_batches_table_id), 0);
    }
    wt_write_fini(&t);
    wt_end();
}

static void small_batches(struct cluster_options *o)
{
    o->config.batch_size_max = 1000;
}

TEST(batch_size)
{
    struct wt_write t;
    begin(&(struct wt_options){.nodes = 3, .rf = 3, .tune = small_batches}, 3);
    add_batch(&t, 0, 0, 50);
    wt_begin(&t, 0);
    ck_assert_int_eq(wt_finish(&t), BASE_E_INVALID);
    ck_assert(strstr(wt_outcome.err.text, "batch_size_max"));
    ck_assert_uint_eq(w.net.by_verb[REPL_VERB_BATCH], 0);
    wt_write_fini(&t);
    wt_end();
}
