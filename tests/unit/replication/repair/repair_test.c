/* Tests anti-entropy repair in the simulated cluster, without hints. Without repair, a replica that
 * missed a write keeps the old row permanently, and one that missed a deletion resurrects the row
 * once the others have purged the tombstone. */
#include "lsm/fence.h"
#include "replication/repair/repair_private.h"
#include "tests/unit/replication/write/write_lib.h"

#include "base/consistency.h"
#include "lsm/lsm.h"
#include "model/schema/change.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/lib/ck.h"

enum { ROWS = 300 };

static void no_hints(struct cluster_options *o)
{
    o->config.hinted_handoff_enabled = false;
    o->config.repair_interval_ns = 0;
}

static void put(size_t node, int k, const char *v, int level)
{
    ck_assert_msg(wt_put(node, k, 1, v, level) == BASE_OK, "%s", wt_outcome.err.text);
}

static int count_rows(size_t node, const char *v)
{
    int there = 0;
    for (int k = 0; k < ROWS; k++)
        there += strcmp(wt_get(node, k, 1), v) == 0;
    return there;
}

struct one {
    struct repl_repair repair;
    bool over;
};

static void over(struct repl_repair *repair)
{
    ((struct one *)repair->ctx)->over = true;
}

static bool is_over(struct cluster_world *world, void *ctx)
{
    (void)world;
    return ((struct one *)ctx)->over;
}

static struct repl_repair repair(size_t node, bool primary)
{
    struct one one = {.repair = {.after = INT64_MIN,
                                 .upto = INT64_MAX,
                                 .keyspace = wt_table->keyspace,
                                 .primary = primary,
                                 .done = over,
                                 .ctx = &one}};
    cluster_node_sync_clock(&w.nodes[node]);
    repl_repair_start(w.nodes[node].repl, &one.repair);
    ck_assert_msg(cluster_run_until(&w, is_over, &one, 600 * CLUSTER_S), "a repair did not finish");
    return one.repair;
}

/* Starts three replicas, of which nodes 1 and 2 each miss different updates and deletions. */
static void differ(void)
{
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .tune = no_hints});
    wt_start_all();
    for (int k = 0; k < ROWS; k++)
        put(0, k, "old", BASE_CL_ALL);
    for (size_t away = 1; away < 3; away++) {
        cluster_node_kill(&w.nodes[away], false);
        wt_settle();
        for (int k = (int)away; k < ROWS; k += 30) {
            put(0, k, "new", BASE_CL_QUORUM);
            put(0, k + 10, NULL, BASE_CL_QUORUM);
        }
        wt_start(away);
        wt_settle();
    }
    ck_assert_int_eq(count_rows(0, "old"), ROWS - 40);
    ck_assert_int_eq(count_rows(1, "old"), ROWS - 20);
    ck_assert_int_eq(count_rows(2, "old"), ROWS - 20);
}

static void assert_equal(void)
{
    for (size_t node = 0; node < 3; node++) {
        ck_assert_int_eq(count_rows(node, "old"), ROWS - 40);
        ck_assert_int_eq(count_rows(node, "new"), 20);
    }
}

TEST(repair_makes_replicas_equal)
{
    differ();
    struct repl_repair done = repair(0, false);
    ck_assert_int_eq(done.outcome.rc, BASE_OK);
    ck_assert_uint_gt(done.ranges, 0);
    ck_assert_uint_eq(done.ranges_done, done.ranges);
    ck_assert_uint_eq(done.repaired, 40);
    assert_equal();
    ck_assert_uint_eq(repair(1, false).repaired, 0);
    wt_end();
}

/* Repairing each node's primary ranges covers the ring exactly once. */
TEST(primary_ranges)
{
    differ();
    uint64_t repaired = 0;
    for (size_t node = 0; node < 3; node++)
        repaired += repair(node, true).repaired;
    ck_assert_uint_eq(repaired, 40);
    assert_equal();
    wt_end();
}

TEST(repair_fails_if_a_replica_is_down)
{
    differ();
    cluster_node_kill(&w.nodes[1], false);
    wt_settle();
    struct repl_repair done = repair(0, false);
    ck_assert_int_eq(done.outcome.rc, BASE_E_UNAVAILABLE);
    ck_assert_uint_eq(done.ranges_failed, done.ranges);
    ck_assert(strstr(done.outcome.err.text, "ALL"));
    wt_end();
}

TEST(cancelled)
{
    differ();
    struct one one = {
        .repair = {
            .after = INT64_MIN, .upto = INT64_MAX, .bytes_s = 100, .done = over, .ctx = &one}};
    struct repl *repl = w.nodes[0].repl;
    cluster_node_sync_clock(&w.nodes[0]);
    repl_repair_start(repl, &one.repair);
    cluster_run(&w, 5 * CLUSTER_S);
    ck_assert(!one.over && repl_repair_next(repl, NULL) == &one.repair);
    cluster_node_sync_clock(&w.nodes[0]);
    ck_assert(!repl_repair_stop(repl, one.repair.number + 1));
    ck_assert(repl_repair_stop(repl, one.repair.number));
    ck_assert(one.over && !repl_repair_next(repl, NULL));
    ck_assert_int_eq(one.repair.outcome.rc, BASE_E_INTERRUPTED);
    cluster_run(&w, 5 * CLUSTER_S);
    wt_end();
}

/* Incremental repair does not compare repaired data again. */

static void small_memtables(struct cluster_options *o)
{
    no_hints(o);
    o->lsm.memtable_size_max = 64 << 10; /* repair flushes all but nearly empty memtables */
}

static uint64_t compared(size_t node)
{
    struct repl_repair done = repair(node, false);
    ck_assert_msg(done.outcome.rc == BASE_OK, "%s", done.outcome.err.text);
    return done.bytes_compared;
}

static void restart(size_t node)
{
    cluster_node_kill(&w.nodes[node], false);
    wt_settle();
    wt_start(node);
    wt_settle();
}

TEST(incremental_repair_skips_repaired_data)
{
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .tune = small_memtables});
    wt_start_all();
    for (int k = 0; k < ROWS; k++)
        put(0, k, "old", BASE_CL_ALL);
    uint64_t first = compared(0);
    ck_assert_uint_gt(first, ROWS * 10);
    ck_assert_uint_lt(compared(1), first / 10);
    restart(1); /* the repaired state is in the manifest */
    ck_assert_uint_lt(compared(1), first / 10);
    /* Only new data is compared, and only differences are repaired. */
    cluster_node_kill(&w.nodes[2], false);
    wt_settle();
    for (int k = 0; k < 5; k++)
        put(0, 7 * k, k % 2 ? NULL : "new", BASE_CL_QUORUM);
    wt_start(2);
    wt_settle();
    for (int k = 0; k < 10; k++)
        put(0, 100 + k, "new", BASE_CL_ALL);
    struct repl_repair done = repair(1, false);
    ck_assert_int_eq(done.outcome.rc, BASE_OK);
    ck_assert_uint_eq(done.repaired, 5);
    ck_assert_uint_lt(done.bytes_compared, first / 4);
    for (size_t node = 0; node < 3; node++) {
        ck_assert_int_eq(count_rows(node, "new"), 13);
        ck_assert_int_eq(count_rows(node, "old"), ROWS - 15);
    }
    /* Node 2 received the rows after its repair watermark, so they are compared once more and found
     * equal. */
    done = repair(0, false);
    ck_assert_uint_eq(done.repaired, 0);
    ck_assert_uint_lt(compared(0), first / 10);
    wt_end();
}

/* Only a full repair detects that a replica has lost repaired data. */
TEST(full)
{
    struct base_err err;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .tune = small_memtables});
    wt_start_all();
    for (int k = 0; k < ROWS; k++)
        put(0, k, "old", BASE_CL_ALL);
    (void)compared(0);
    ck_ok(lsm_table_truncate(lsm_table_find(w.nodes[2].store, wt_table->id), &err), err);
    ck_assert_int_eq(count_rows(2, "old"), 0);
    ck_assert_uint_eq(repair(0, false).repaired, 0);
    struct one one = {
        .repair = {.after = INT64_MIN, .upto = INT64_MAX, .full = true, .done = over, .ctx = &one}};
    cluster_node_sync_clock(&w.nodes[0]);
    repl_repair_start(w.nodes[0].repl, &one.repair);
    ck_assert(cluster_run_until(&w, is_over, &one, 600 * CLUSTER_S));
    ck_assert_uint_eq(one.repair.repaired, ROWS);
    ck_assert_int_eq(count_rows(2, "old"), ROWS);
    wt_end();
}

/* The cost of a repair of many pages. */

enum { MANY = 4000, VALUE_BYTES = 200, TABLE_BYTES = MANY * VALUE_BYTES, PAGE_BYTES = 16 << 10 };

static void small_pages(struct cluster_options *o)
{
    no_hints(o);
    o->config.page_size_bytes = PAGE_BYTES;
    o->lsm.memtable_size_max = 1 << 20;
}

static void without_deltas(struct cluster_options *o)
{
    small_pages(o);
    o->config.versions.greatest = 8;
}

/* Writes every `step`-th row through node 0. A partition has `width` rows. */
static void put_many(int width, int step, char letter, int level)
{
    char value[VALUE_BYTES + 1] = "";
    memset(value, letter, VALUE_BYTES);
    for (int i = 0; i < MANY;) {
        struct wt_write t;
        wt_write_init(&t, level);
        for (int n = 0; n < 20 && i < MANY; n++, i += step)
            wt_add(&t, 0, i / width, i % width, value, 0);
        wt_begin(&t, 0);
        ck_assert_msg(wt_finish(&t) == BASE_OK, "%s", wt_outcome.err.text);
        wt_write_fini(&t);
    }
}

/* Lets the node miss an update of every `step`-th row. */
static void miss_updates(size_t node, int width, int step)
{
    if (cluster_node_is_up(&w.nodes[node]))
        cluster_node_kill(&w.nodes[node], false);
    wt_settle();
    put_many(width, step, 'n', BASE_CL_QUORUM);
    wt_start(node);
    wt_settle();
    cluster_run(&w, 2 * CLUSTER_S);
}

static void assert_updated(int width, int step)
{
    for (size_t node = 0; node < 3; node++)
        for (int i = 0; i < MANY; i += step)
            ck_assert_int_eq(wt_get(node, i / width, i % width)[0], 'n');
}

/* Messages follow the pages, bytes follow the differences, and nothing is left for the next
 * repair. */
TEST_LOOP(differences_cost_no_extra_exchanges, 0, 6)
{
    static const struct {
        int width, step;
        size_t coordinator;
        bool has_deltas;
    } cases[] = {{1, 50, 0, true}, {MANY, 50, 0, true}, {10, 50, 2, true},
                 {1, 2, 0, true},  {MANY, 1, 2, true},  {1, 50, 0, false}};
    const int width = cases[_i].width, step = cases[_i].step;
    wt_init(&(struct wt_options){
        .nodes = 3, .rf = 3, .tune = cases[_i].has_deltas ? small_pages : without_deltas});
    wt_start_all();
    if (step > 1)
        put_many(width, 1, 'o', BASE_CL_ALL);
    miss_updates(2, width, step);

    const struct repl_repair done = repair(cases[_i].coordinator, false);
    const uint64_t pages = 5 * TABLE_BYTES / 4 / PAGE_BYTES + done.ranges;
    ck_assert_int_eq(done.outcome.rc, BASE_OK);
    assert_updated(width, step);
    ck_assert_uint_le(w.net.by_verb[REPL_VERB_REPAIR], 2 * pages);
    ck_assert_uint_le(w.net.by_verb[REPL_VERB_READ], 10 * pages);
    if (cases[_i].has_deltas && step == 50)
        ck_assert_uint_lt(w.net.bytes_by_verb[REPL_VERB_READ], TABLE_BYTES / 2);

    ck_assert_uint_lt(compared(1), 1000);
    ck_assert_uint_eq(wt_stats(1)->digest_mismatches, 0);
    wt_end();
}

static void start_slow_repair(struct one *one, bool is_full)
{
    *one = (struct one){.repair = {.after = INT64_MIN,
                                   .upto = INT64_MAX,
                                   .keyspace = wt_table->keyspace,
                                   .full = is_full,
                                   .bytes_s = TABLE_BYTES / 10,
                                   .done = over,
                                   .ctx = one}};
    cluster_node_sync_clock(&w.nodes[0]);
    repl_repair_start(w.nodes[0].repl, &one->repair);
}

static bool is_mostly_compared(struct cluster_world *world, void *ctx)
{
    (void)world;
    return ((struct one *)ctx)->repair.bytes_compared > TABLE_BYTES;
}

/* The coordinator or a replica dies during an incremental or a full repair. The next attempt
 * compares little of the completed ranges, but delivers the writes that they have missed since. */
TEST_LOOP(interrupted_repair_resumes, 0, 4)
{
    const bool is_full = _i & 1;
    const size_t victim = (size_t)_i & 2;
    struct one one;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .tune = small_pages});
    wt_start_all();
    put_many(1, 1, 'o', BASE_CL_ALL);

    start_slow_repair(&one, is_full);
    ck_assert(cluster_run_until(&w, is_mostly_compared, &one, 600 * CLUSTER_S));
    cluster_node_kill(&w.nodes[victim], true);
    if (victim)
        ck_assert(cluster_run_until(&w, is_over, &one, 600 * CLUSTER_S));
    else
        wt_start(victim);
    miss_updates(2, 1, 100);

    start_slow_repair(&one, is_full);
    ck_assert(cluster_run_until(&w, is_over, &one, 600 * CLUSTER_S));
    ck_assert_int_eq(one.repair.outcome.rc, BASE_OK);
    ck_assert_uint_lt(one.repair.bytes_compared, 2 * TABLE_BYTES / 3);
    assert_updated(1, 100);

    /* A repair that has finished leaves no progress behind. */
    restart(0);
    start_slow_repair(&one, true);
    ck_assert(cluster_run_until(&w, is_over, &one, 600 * CLUSTER_S));
    ck_assert_uint_gt(one.repair.bytes_compared, TABLE_BYTES);
    wt_end();
}

static bool has_failed(struct cluster_world *world, void *ctx)
{
    (void)world;
    return ((struct one *)ctx)->repair.outcome.rc != BASE_OK;
}

/* The operator may discard corrupt data after cancelling the repair that has found it. */
TEST(a_repair_that_met_corruption_is_not_resumed)
{
    struct one one;
    struct base_err err;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .tune = small_pages});
    wt_start_all();
    put_many(1, 1, 'o', BASE_CL_ALL);

    start_slow_repair(&one, true);
    ck_assert(cluster_run_until(&w, is_mostly_compared, &one, 600 * CLUSTER_S));
    const struct repl_repair_progress *progress = &w.nodes[0].repl->repairs->saved[true];
    ck_assert_uint_ne(base_get_le64(progress->plan), 0);
    for (size_t node = 0; node < 3; node++)
        ck_ok(lsm_fence_add(w.nodes[node].store, wt_table->id, INT64_MIN, INT64_MAX, &err), err);

    ck_assert(cluster_run_until(&w, has_failed, &one, 600 * CLUSTER_S));
    cluster_node_sync_clock(&w.nodes[0]);
    ck_assert(repl_repair_stop(w.nodes[0].repl, one.repair.number));
    cluster_run(&w, CLUSTER_S);
    ck_assert_uint_eq(base_get_le64(progress->plan), 0);
    wt_end();
}

/* Auto repair and tombstone purging. */

static void often(struct cluster_options *o)
{
    no_hints(o);
    o->config.repair_interval_ns = 400 * CLUSTER_S;
}

static uint64_t tombstones(size_t node)
{
    struct base_err err;
    struct lsm_table_stats stats;
    struct lsm_table *table = lsm_table_find(w.nodes[node].store, wt_table->id);
    ck_ok(lsm_flush(w.nodes[node].store, table, NULL, &err), err);
    ck_ok(lsm_compact(w.nodes[node].store, table, NULL, &err), err);
    lsm_table_get_stats(table, &stats);
    return stats.tombstone_count;
}

/* The replication factor exceeds the number of members. Clients cannot use ALL, but manual and
 * automatic repair compare the replicas that exist, and still need every one of them. */
TEST(fewer_members_than_the_replication_factor)
{
    wt_init(&(struct wt_options){.nodes = 2, .rf = 3, .tune = often});
    wt_start_all();
    ck_assert_int_eq(wt_put(0, 1, 1, "x", BASE_CL_ALL), BASE_E_UNAVAILABLE);
    cluster_node_kill(&w.nodes[1], false);
    wt_settle();
    put(0, 1, "x", BASE_CL_ONE);
    ck_assert_int_eq(repair(0, false).outcome.rc, BASE_E_UNAVAILABLE);
    wt_start(1);
    wt_settle();
    ck_assert_int_eq(repair(0, false).outcome.rc, BASE_OK);
    ck_assert_str_eq(wt_get(1, 1, 1), "x");
    cluster_run(&w, 900 * CLUSTER_S);
    ck_assert_int_gt(ring_repaired_s(repl_ring(w.nodes[0].repl)), 0);
    wt_end();
}

/* A tombstone outlives gc_grace_seconds while a replica has not seen it, and is purged
 * afterwards. */
TEST(tombstone_is_purged_after_repair)
{
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .gc_grace_s = 40, .tune = often});
    wt_start_all();
    put(0, 1, "x", BASE_CL_ALL);
    cluster_run(&w, 900 * CLUSTER_S);
    ck_assert_int_gt(ring_repaired_s(repl_ring(w.nodes[0].repl)), 0);
    cluster_node_kill(&w.nodes[2], false);
    wt_settle();
    put(0, 1, NULL, BASE_CL_QUORUM);
    cluster_run(&w, 3000 * CLUSTER_S);
    ck_assert_uint_eq(tombstones(0), 1);
    ck_assert_uint_eq(tombstones(1), 1);
    wt_start(2);
    wt_settle();
    ck_assert_str_eq(wt_get(2, 1, 1), "x");
    cluster_run(&w, 1200 * CLUSTER_S);
    ck_assert_str_eq(wt_get(2, 1, 1), "");
    cluster_run(&w, 3600 * CLUSTER_S); /* margin for a clock that is behind */
    for (size_t node = 0; node < 3; node++) {
        ck_assert_str_eq(wt_get(node, 1, 1), "");
        ck_assert_uint_eq(tombstones(node), 0);
    }
    wt_end();
}

/* Returns whether all range movements have finished. */
static bool is_whole(struct cluster_world *world, void *ctx)
{
    (void)ctx;
    return repl_ring(world->nodes[0].repl)->moves_count == 0;
}

static void leave_out(struct base_uuid host_id)
{
    const struct ring_state *ring = repl_ring(w.nodes[0].repl);
    struct base_buf bytes;
    if (ring->members[ring_member_find(ring, host_id)].excluded)
        return;
    base_buf_init(&bytes, 4096);
    ck_assert_int_eq(
        ring_change_encode(&(struct ring_change){.kind = RING_CHANGE_EXCLUDE, .host_id = host_id},
                           &bytes),
        BASE_OK);
    wt_change(0, &(struct model_change){.kind = MODEL_CHANGE_TOPOLOGY,
                                        .topology = base_buf_view(&bytes)});
    base_buf_fini(&bytes);
}

/* Repair proceeds without an excluded node. That node returns, fails again before or while it
 * streams its rows, and then returns permanently. It must not resurrect rows whose tombstones were
 * purged meanwhile. */
TEST_LOOP(excluded, 0, 8)
{
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .gc_grace_s = 40, .tune = often});
    wt_start_all();
    for (int k = 0; k < ROWS; k++)
        put(0, k, "x", BASE_CL_ALL);
    cluster_run(&w, 900 * CLUSTER_S);
    for (int time = 0; time < 2; time++) {
        cluster_node_kill(&w.nodes[2], _i % 2);
        wt_settle();
        leave_out(w.nodes[2].host_id);
        put(0, 1 + time, NULL, BASE_CL_QUORUM);
        cluster_run(&w, 5000 * CLUSTER_S);
        (void)(tombstones(0) + tombstones(1)); /* flush, so that they can be marked repaired */
        cluster_run(&w, 2000 * CLUSTER_S);
        ck_assert_uint_eq(tombstones(0) + tombstones(1), 0);
        wt_start(2);
        cluster_run(&w, CLUSTER_S / 100 * (1 + (uint64_t)_i));
    }
    ck_assert(cluster_run_until(&w, is_whole, NULL, 600 * CLUSTER_S));
    for (size_t node = 0; node < 3; node++)
        ck_assert_int_eq(count_rows(node, "x"), ROWS - 2);
    wt_end();
}

static void short_hints(struct cluster_options *o)
{
    o->config.max_hint_window_ns = 2 * CLUSTER_S;
    o->config.repair_interval_ns = 400 * CLUSTER_S;
}

/* A data centre is down for longer than the hint window and gc_grace_seconds. Without a manual
 * repair, it receives the writes that it missed and resurrects no deleted row. */
TEST(data_centre_was_away)
{
    wt_init(
        &(struct wt_options){.nodes = 4, .dcs = 2, .rf = 2, .gc_grace_s = 40, .tune = short_hints});
    wt_start_all();
    for (int k = 0; k < 20; k++)
        put(0, k, "old", BASE_CL_ALL);
    cluster_run(&w, 900 * CLUSTER_S);
    for (size_t node = 1; node < 4; node += 2)
        cluster_node_kill(&w.nodes[node], false);
    wt_settle();
    cluster_run(&w, 10 * CLUSTER_S);
    for (int k = 0; k < 20; k += 2)
        put(k % 4 ? 2 : 0, k, k % 4 ? "new" : NULL, BASE_CL_LOCAL_QUORUM);
    cluster_run(&w, 5000 * CLUSTER_S);
    ck_assert_uint_gt(tombstones(0), 0);
    ck_assert_uint_gt(tombstones(2), 0);
    wt_start(1);
    wt_start(3);
    wt_settle();
    ck_assert_int_eq(count_rows(1, "old"), 20); /* no hints */
    cluster_run(&w, 600 * CLUSTER_S);           /* one interval, plus half for the start */
    for (size_t node = 0; node < 4; node++) {
        ck_assert_int_eq(count_rows(node, "old"), 10);
        ck_assert_int_eq(count_rows(node, "new"), 5);
        ck_assert_int_eq(count_rows(node, ""), ROWS - 15);
    }
    wt_end();
}

/* The tombstone_gc mode "timeout" purges by age without waiting for replicas, and "disabled" never
 * purges. */
TEST_LOOP(tombstone_gc_mode_is_respected, 0, 2)
{
    bool never = _i;
    wt_init(&(struct wt_options){.nodes = 3,
                                 .rf = 3,
                                 .gc_grace_s = 40,
                                 .tombstone_gc = never ? "disabled" : "timeout",
                                 .tune = never ? often : no_hints});
    wt_start_all();
    put(0, 1, "x", BASE_CL_ALL);
    if (!never)
        cluster_node_kill(&w.nodes[2], false);
    wt_settle();
    put(0, 1, NULL, BASE_CL_QUORUM);
    cluster_run(&w, 8000 * CLUSTER_S);
    ck_assert_str_eq(wt_get(0, 1, 1), "");
    ck_assert_uint_eq(tombstones(0), never);
    ck_assert_uint_eq(tombstones(1), never);
    wt_end();
}

static void slowly(struct cluster_options *o)
{
    often(o);
    o->config.repair_bytes_s = 10;
}

static bool is_repairing(struct cluster_world *world, void *ctx)
{
    (void)ctx;
    return repl_repair_next(world->nodes[0].repl, NULL);
}

/* An ownership change invalidates a running auto repair, which stops and later restarts. */
TEST(auto_repair_restarts_on_ownership_change)
{
    wt_init(&(struct wt_options){.nodes = 4, .rf = 2, .tune = slowly});
    wt_start_all();
    for (int k = 0; k < ROWS; k++)
        put(0, k, "x", BASE_CL_ALL);
    ck_assert(cluster_run_until(&w, is_repairing, NULL, 900 * CLUSTER_S));
    wt_leave(3);
    ck_assert(!is_repairing(&w, NULL));
    ck_assert(cluster_run_until(&w, is_repairing, NULL, 900 * CLUSTER_S));
    wt_end();
}
