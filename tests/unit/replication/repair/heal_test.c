/* Healing of corrupt replicas in the simulated cluster (docs/design/storage.md#healing). Hints and
 * auto repair are off, so nothing else can restore a row. */
#include "ring/members.h"
#include "tests/unit/replication/write/write_lib.h"

#include "base/consistency.h"
#include "base/health/degraded.h"
#include "lsm/fence.h"
#include "model/row/condition.h"
#include "model/schema/change.h"
#include "replication/paxos/paxos_private.h"
#include "replication/repair/rebuild.h"
#include "replication/replication.h"
#include "tests/lib/ck.h"
#include "tests/sim/cluster_corrupt.h"

enum { ROWS = 300 };

static char value[200];
static bool is_wide; /* all rows are in one partition */
static bool is_local_serial;
static int commit_level; /* of conditional inserts */

static void tune(struct cluster_options *o)
{
    o->config.hinted_handoff_enabled = false;
    o->config.repair_interval_ns = 0;
    o->lsm.cache_size_max = 0;
    /* Nothing is flushed early, so replicas with the same rows have the same blocks. */
    o->lsm.memtable_size_max = o->lsm.commitlog_total_size = 16 << 20;
}

static void start(struct wt_options options)
{
    options.tune = tune;
    memset(value, 'v', sizeof value - 1);
    is_wide = is_local_serial = false;
    commit_level = BASE_CL_QUORUM;
    wt_init(&options);
    wt_start_all();
}

/* The values of a wide partition differ, because equal ones would all fit into one block. */
static void put_rows(size_t coordinator, const char *v, int level)
{
    char numbered[sizeof value];
    for (int i = 0; i < ROWS; i++) {
        if (is_wide)
            snprintf(numbered, sizeof numbered, "%.180s%d", v, i);
        const int rc = is_wide ? wt_put(coordinator, 0, i, numbered, level)
                               : wt_put(coordinator, i, 1, v, level);
        ck_assert_msg(rc == BASE_OK, "%s", wt_outcome.err.text);
    }
}

static int count_rows(size_t node)
{
    int count = 0;
    for (int i = 0; i < ROWS; i++)
        count += wt_get(node, is_wide ? 0 : i, is_wide ? i : 1)[0] != 0;
    return count;
}

/* Flips a bit `percent` of the way into the data of the table's n-th SSTable, without notifying the
 * node. */
static void flip(size_t node, struct base_uuid table_id, unsigned n, unsigned percent)
{
    char path[CC_PATH_LEN];
    const uint64_t size = cc_find_sstable(&w.nodes[node], table_id, n, path);
    ck_assert(size && sim_fs_flip(w.nodes[node].fs, path, size * percent / 100, 3));
}

static void corrupt(size_t node, unsigned percent)
{
    flip(node, wt_table->id, 0, percent);
    ck_assert(!cc_verify(&w.nodes[node]));
}

static void stop(size_t node)
{
    cluster_node_kill(&w.nodes[node], false);
    wt_settle();
}

static void restart(size_t node)
{
    wt_start(node);
    wt_settle();
}

static bool heals(void)
{
    return cluster_run_until(&w, cc_no_fences, NULL, 60 * CLUSTER_S);
}

static bool has_looked(struct cluster_world *world, void *ctx)
{
    (void)world;
    return ((struct wt_look *)ctx)->done;
}

static void read_partition(struct wt_look *look, size_t coordinator, int k, int level)
{
    wt_look_begin(look, coordinator, k, level);
    ck_assert(cluster_run_until(&w, has_looked, look, 60 * CLUSTER_S));
    repl_read_close(w.nodes[coordinator].repl, &look->read);
}

static bool is_degraded(size_t node, enum base_degraded_state state)
{
    struct base_degraded report;
    repl_get_degraded(w.nodes[node].repl, &report);
    return base_degraded_has(report.states, state);
}

/* Reads every partition. Returns the number of reads that fail, and the last error in *err. */
static int count_read_errors(size_t coordinator, int level, struct base_err *err)
{
    int errors = 0;
    for (int k = 0; k < ROWS; k++) {
        struct wt_look look;
        read_partition(&look, coordinator, k, level);
        ck_assert(look.rc != BASE_OK || look.value[0] == 'v');
        errors += look.rc != BASE_OK;
        if (look.rc != BASE_OK)
            base_err_copy(err, &look.read.outcome.err);
    }
    return errors;
}

TEST_LOOP(reads_detect_and_do_not_fail, 0, 4)
{
    static const int levels[] = {BASE_CL_ONE, BASE_CL_QUORUM, BASE_CL_LOCAL_QUORUM, BASE_CL_ALL};
    start((struct wt_options){.nodes = 3, .rf = 3});
    put_rows(0, value, BASE_CL_ALL);
    flip(0, wt_table->id, 0, 50);
    ck_assert_int_eq(count_read_errors(0, levels[_i], NULL), 0);
    ck_assert(heals());
    cluster_run(&w, CLUSTER_S);
    ck_assert_uint_eq(wt_stats(0)->fences_healed, 1);
    ck_assert_uint_lt(wt_stats(0)->refetch_bytes, ROWS * sizeof value);
    ck_assert_int_eq(count_rows(0), ROWS);
    wt_end();
}

/* The rows are on nodes 0 and 1 only. Node 2 alone must not lift node 0's fence. */
TEST(waits_for_a_quorum)
{
    start((struct wt_options){.nodes = 3, .rf = 3});
    stop(2);
    put_rows(0, value, BASE_CL_QUORUM);
    restart(2);
    stop(1);
    corrupt(0, 50);
    ck_assert(!heals());
    cluster_node_kill(&w.nodes[0], true);
    restart(0);
    ck_assert(!heals());
    ck_assert_int_gt(count_read_errors(2, BASE_CL_QUORUM, NULL), 0);
    ck_assert(is_degraded(0, BASE_DEGRADED_HEALING_BLOCKED));
    restart(1);
    ck_assert(heals());
    cluster_run(&w, CLUSTER_S);
    ck_assert(!is_degraded(0, BASE_DEGRADED_HEALING_BLOCKED));
    ck_assert_int_eq(count_rows(0), ROWS);
    wt_end();
}

/* Four of seven replicas have the rows, and two of those are removed. Nodes 2, 3 and 4 are then a
 * majority, but must not lift node 0's fence without node 1. */
TEST(waits_for_a_larger_quorum_after_several_losses)
{
    start((struct wt_options){.nodes = 7, .rf = 7});
    for (size_t node = 2; node < 5; node++)
        stop(node);
    put_rows(0, value, BASE_CL_QUORUM);
    for (size_t node = 2; node < 5; node++)
        restart(node);

    w.options.lost_verb = REPL_VERB_COPY;
    for (size_t node = 5; node < 7; node++) {
        uint8_t bytes[64];
        struct base_buf topology = base_buf_fixed(bytes, sizeof bytes);
        const struct ring_change removal = {.kind = RING_CHANGE_REMOVE,
                                            .host_id = w.nodes[node].host_id};
        stop(node);
        ck_assert_int_eq(ring_change_encode(&removal, &topology), BASE_OK);
        wt_change(0, &(struct model_change){.kind = MODEL_CHANGE_TOPOLOGY,
                                            .topology = base_buf_view(&topology)});
    }
    stop(1);
    corrupt(0, 50);
    ck_assert(!heals());

    restart(1);
    ck_assert(heals());
    ck_assert_int_eq(count_rows(0), ROWS);
    wt_end();
}

/* Nodes 0, 2 and 4 form one data centre. */
TEST(needs_the_local_quorum_but_not_every_replica)
{
    start((struct wt_options){.nodes = 6, .rf = 3, .dcs = 2});
    put_rows(0, value, BASE_CL_ALL);
    stop(2);
    corrupt(0, 50);
    ck_assert(!heals());
    stop(1);
    restart(2);
    ck_assert(heals());
    ck_assert_int_eq(count_rows(0), ROWS);
    wt_end();
}

TEST_LOOP(every_replica_is_corrupt, 0, 4)
{
    const unsigned rf = _i / 2 ? 2 : 3;
    start((struct wt_options){.nodes = rf, .rf = rf});
    is_wide = _i % 2;
    put_rows(0, value, BASE_CL_ALL);
    for (unsigned node = 0; node < rf; node++)
        corrupt(node, 10 + 35 * node);
    ck_assert(heals());
    for (unsigned node = 0; node < rf; node++)
        ck_assert_int_eq(count_rows(node), ROWS);
    wt_end();
}

/* With one replica, and with three that have lost the same block. */
TEST_LOOP(data_that_no_replica_has_stays_fenced, 0, 2)
{
    const unsigned rf = _i ? 3 : 1;
    struct base_err err;
    start((struct wt_options){.nodes = rf, .rf = rf});
    put_rows(0, value, BASE_CL_ALL);
    for (unsigned node = 0; node < rf; node++)
        corrupt(node, 50);
    ck_assert(!heals());
    const int errors = count_read_errors(0, BASE_CL_ONE, &err);
    ck_assert(errors > 0 && errors < ROWS / 2);
    ck_assert_msg(err.code == BASE_E_CORRUPT && strstr(err.text, "scrub"), "%s", err.text);
    wt_end();
}

static void remove_sstable(size_t node)
{
    char path[CC_PATH_LEN];
    struct base_err err;
    ck_assert(cc_find_sstable(&w.nodes[node], wt_table->id, 0, path));
    stop(node);
    ck_ok(base_fs_remove(sim_fs_port(w.nodes[node].fs), path, &err), err);
    restart(node);
}

static void ignore_loss(void *ctx, const struct lsm_fence *fence)
{
    (void)ctx;
    (void)fence;
}

/* All replicas lose one block. Node 0 also loses another block, or the whole file. */
TEST_LOOP(only_the_common_loss_stays_fenced, 0, 4)
{
    struct lsm_fence fences[3];
    struct base_err err;
    start((struct wt_options){.nodes = 3, .rf = 3});
    is_wide = _i % 2;
    put_rows(0, value, BASE_CL_ALL);
    for (size_t node = 0; node < 3; node++)
        flip(node, wt_table->id, 0, 50);
    if (_i / 2)
        remove_sstable(0);
    else
        corrupt(0, 20);
    ck_assert(!heals());
    for (size_t node = 0; node < 3; node++) {
        ck_assert_uint_eq(lsm_fences_list(w.nodes[node].store, &fences[node], 1), 1);
        ck_assert_mem_eq(&fences[node].keys, &fences[0].keys, sizeof fences[0].keys);
        ck_assert(is_degraded(node, BASE_DEGRADED_HEALING_BLOCKED));
    }
    struct wt_look look;
    read_partition(&look, 0, 0, BASE_CL_QUORUM);
    err = look.read.outcome.err;
    ck_assert(is_wide || count_read_errors(0, BASE_CL_QUORUM, &err) < ROWS / 4);
    ck_assert_msg(err.code == BASE_E_CORRUPT && strstr(err.text, "scrub"), "%s", err.text);

    ck_ok(lsm_scrub(w.nodes[0].store, wt_table->id, NULL, &(struct lsm_verify_report){0},
                    ignore_loss, NULL, &err),
          err);
    ck_assert(heals());
    ck_assert(count_rows(0) > ROWS * 3 / 4 && count_rows(0) < ROWS);
    ck_assert_int_eq(count_rows(0), count_rows(1));
    wt_end();
}

/* Node 0 has lost every key, but no key is lost on both other nodes. */
TEST_LOOP(missing_file_heals_from_corrupt_replicas, 0, 2)
{
    start((struct wt_options){.nodes = 3, .rf = 3});
    is_wide = _i;
    put_rows(0, value, BASE_CL_ALL);
    flip(1, wt_table->id, 0, 30);
    flip(2, wt_table->id, 0, 70);
    remove_sstable(0);
    ck_assert(heals());
    for (size_t node = 0; node < 3; node++)
        ck_assert_int_eq(count_rows(node), ROWS);
    wt_end();
}

static void change_member(size_t coordinator, enum ring_change_kind kind, size_t node)
{
    struct base_buf topology;
    const struct ring_change change = {.kind = kind, .host_id = w.nodes[node].host_id};
    base_buf_init(&topology, 1000);
    ck_assert_int_eq(ring_change_encode(&change, &topology), BASE_OK);
    wt_change(coordinator, &(struct model_change){.kind = MODEL_CHANGE_TOPOLOGY,
                                                  .topology = base_buf_view(&topology)});
    base_buf_fini(&topology);
}

/* Node 2 loses its file while node 1 is dead. Node 1 is then removed. */
TEST_LOOP(dead_node_blocks_only_its_own_ranges, 0, 2)
{
    const unsigned rf = _i ? 3 : 2;
    bool on_dead[ROWS] = {0}, on_corrupt[ROWS] = {0};
    struct wt_look look;
    start((struct wt_options){.nodes = rf + 1, .rf = rf});
    put_rows(0, value, BASE_CL_ALL);
    for (int k = 0; k < ROWS; k++) {
        size_t owners[3];
        for (size_t i = wt_owners(0, k, owners); i-- > 0;) {
            on_dead[k] |= owners[i] == 1;
            on_corrupt[k] |= owners[i] == 2;
        }
    }
    stop(1);
    remove_sstable(2);
    ck_assert(!heals());
    for (int k = 0; k < ROWS; k++)
        ck_assert(on_dead[k] || wt_look(0, k, BASE_CL_ALL)[0] == 'v');

    change_member(0, RING_CHANGE_REMOVE, 1);
    ck_assert(heals() == (rf == 3));
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert(ring_is_stable(repl_ring(w.nodes[0].repl)));
    for (int k = 0; k < ROWS; k++) {
        const bool is_lost = rf == 2 && on_dead[k] && on_corrupt[k];
        read_partition(&look, 0, k, k % 2 ? BASE_CL_ONE : BASE_CL_ALL);
        ck_assert_int_eq(look.rc, is_lost ? BASE_E_CORRUPT : BASE_OK);
        ck_assert(is_lost ? strstr(look.read.outcome.err.text, "scrub") != NULL
                          : look.value[0] == 'v');
    }
    struct base_err err;
    ck_ok(lsm_scrub(w.nodes[2].store, wt_table->id, NULL, &(struct lsm_verify_report){0},
                    ignore_loss, NULL, &err),
          err);
    ck_assert(heals());
    wt_end();
}

static void use_many_tokens(struct cluster_options *o)
{
    tune(o);
    o->config.num_tokens = 64;
}

/* The leaving node has fenced more ranges than another node copies at once. */
TEST(blocked_copies_do_not_starve_the_others)
{
    struct base_err err;
    wt_init(&(struct wt_options){.nodes = 2, .rf = 1, .tune = use_many_tokens});
    wt_start_all();
    is_wide = false;
    put_rows(0, "v", BASE_CL_ALL);
    const int before = count_rows(0);
    ck_ok(lsm_fence_add(w.nodes[1].store, wt_table->id, INT64_MIN + 1, INT64_MAX / 2, &err), err);
    wt_begin_leave(1);
    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert_int_gt(count_rows(0), before + ROWS / 20);
    ck_assert(!ring_is_stable(repl_ring(w.nodes[0].repl)));
    wt_end();
}

static bool has_fetched(struct cluster_world *world, void *ctx)
{
    (void)world;
    (void)ctx;
    return wt_stats(0)->refetch_bytes > 0;
}

/* Node 1 reports that it has node 0's lost keys, and loses them before they are fetched. */
TEST(source_loses_more_during_the_refetch)
{
    struct lsm_fence fence;
    struct base_err err;
    start((struct wt_options){.nodes = 2, .rf = 2});
    is_wide = true;
    put_rows(0, value, BASE_CL_ALL);
    for (size_t node = 0; node < 2; node++) {
        w.nodes[node].repl->config.page_size_bytes = 4096;
        w.nodes[node].repl->config.stream_bytes_s = 16384;
        corrupt(node, node ? 50 : 90);
    }
    ck_assert(cluster_run_until(&w, has_fetched, NULL, 60 * CLUSTER_S));
    ck_assert_uint_eq(lsm_fences_list(w.nodes[1].store, &fence, 1), 1);
    ck_ok(lsm_fence_add(w.nodes[1].store, wt_table->id, fence.first, fence.last, &err), err);
    ck_assert(!heals());
    ck_assert_uint_eq(wt_stats(0)->fences_healed, 0);
    wt_end();
}

/* Node 0 loses tombstones that the others have purged, but keeps the rows that they deleted. */
TEST(deleted_rows_do_not_return)
{
    char path[CC_PATH_LEN];
    struct base_err err;
    start((struct wt_options){.nodes = 3, .rf = 3, .gc_grace_s = 10, .tombstone_gc = "timeout"});
    put_rows(0, value, BASE_CL_ALL);
    ck_assert(cc_find_sstable(&w.nodes[0], wt_table->id, 0, path));
    put_rows(0, NULL, BASE_CL_ALL);
    ck_assert(cc_find_sstable(&w.nodes[0], wt_table->id, 1, path));
    stop(0);
    ck_ok(base_fs_remove(sim_fs_port(w.nodes[0].fs), path, &err), err);
    cluster_run(&w, 30 * CLUSTER_S);
    restart(0);
    ck_assert(heals());
    ck_assert_int_eq(count_rows(0), 0);
    for (int k = 0; k < ROWS; k++)
        ck_assert_str_eq(wt_look(0, k, BASE_CL_ALL), "");
    ck_assert_uint_eq(wt_stats(0)->read_repairs, 0);
    wt_end();
}

static void put_at(int k, int c, const char *v, int64_t ts, int level)
{
    struct wt_write t;
    wt_write_init(&t, level);
    wt_add(&t, 0, k, c, v, ts);
    wt_begin(&t, 0);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
}

/* Only node 0 receives a later version of the first row, and a second row. All timestamps are below
 * the purge horizon. The second row looks like one whose tombstone was lost, so healing removes it,
 * but it must leave nothing that would hide a repetition of that write. */
TEST(healing_leaves_no_tombstones)
{
    enum { KEYS = 50 };
    char path[CC_PATH_LEN];
    struct lsm_table_stats stats;
    start((struct wt_options){.nodes = 3, .rf = 3, .gc_grace_s = 10, .tombstone_gc = "timeout"});
    for (int k = 0; k < KEYS; k++)
        put_at(k, 1, "first", 10, BASE_CL_ALL);
    ck_assert(cc_find_sstable(&w.nodes[0], wt_table->id, 0, path));

    stop(1);
    stop(2);
    for (int k = 0; k < KEYS; k += 2) {
        put_at(k, 1, "later", 20, BASE_CL_ONE);
        put_at(k, 2, "only here", 20, BASE_CL_ONE);
    }
    wt_start(1);
    wt_start(2);
    remove_sstable(0);
    ck_assert(heals());

    lsm_table_get_stats(lsm_table_find(w.nodes[0].store, wt_table->id), &stats);
    ck_assert_uint_eq(stats.tombstone_count, 0);
    for (int k = 0; k < KEYS; k++) {
        ck_assert_str_eq(wt_get(0, k, 1), k % 2 ? "first" : "later");
        ck_assert_str_eq(wt_get(0, k, 2), "");
        put_at(k, 2, "again", 20, BASE_CL_ALL);
        ck_assert_str_eq(wt_get(0, k, 2), "again");
    }
    wt_end();
}

/* The other replicas never had the second row of each partition. */
TEST(readable_rows_are_kept)
{
    start((struct wt_options){.nodes = 3, .rf = 3});
    put_rows(0, value, BASE_CL_ALL);
    flip(0, wt_table->id, 0, 50);
    stop(1);
    stop(2);
    for (int k = 0; k < ROWS; k++)
        ck_assert_int_eq(wt_put(0, k, 2, "only here", BASE_CL_ONE), BASE_OK);
    wt_start(1);
    restart(2);
    ck_assert(!cc_verify(&w.nodes[0]));
    ck_assert(heals());
    for (int k = 0; k < ROWS; k++)
        ck_assert_str_eq(wt_get(0, k, 2), "only here");
    wt_end();
}

static void end_repair(struct repl_repair *repair)
{
    *(bool *)repair->ctx = true;
}

static bool is_set(struct cluster_world *world, void *ctx)
{
    (void)world;
    return *(bool *)ctx;
}

static int repair(size_t node, bool full)
{
    bool over = false;
    struct repl_repair r = {
        .after = INT64_MIN, .upto = INT64_MAX, .full = full, .done = end_repair, .ctx = &over};
    cluster_node_sync_clock(&w.nodes[node]);
    repl_repair_start(w.nodes[node].repl, &r);
    ck_assert(cluster_run_until(&w, is_set, &over, 600 * CLUSTER_S));
    return r.outcome.rc;
}

static bool has_copy_reply(struct cluster_world *world, void *bytes)
{
    return world->net.bytes_by_verb[REPL_VERB_COPY] > *(uint64_t *)bytes + sizeof value;
}

/* The page with the row takes four seconds. Meanwhile the row is deleted, and node 0 compacts. */
TEST(rebuild_revives_no_deleted_row)
{
    bool over = false;
    struct base_err err;
    struct wt_write deletion;
    struct repl_repair r = {
        .after = INT64_MIN, .upto = INT64_MAX, .done = end_repair, .ctx = &over};
    start((struct wt_options){.nodes = 2, .rf = 2, .gc_grace_s = -1, .tombstone_gc = "timeout"});
    stop(0);
    ck_assert_int_eq(wt_put(1, 0, 1, value, BASE_CL_ONE), BASE_OK);
    restart(0);

    cluster_link(&w, 1, 0)->ns_per_byte = 4 * CLUSTER_S / 300;
    cluster_node_sync_clock(&w.nodes[0]);
    repl_rebuild_start(w.nodes[0].repl, &r);
    for (uint64_t bytes = 0; !has_copy_reply(&w, &bytes);) {
        bytes = w.net.bytes_by_verb[REPL_VERB_COPY];
        ck_assert(!over);
        cluster_run(&w, CLUSTER_S / 10000);
    }

    cluster_link(&w, 1, 0)->ns_per_byte = 0;
    wt_write_init(&deletion, BASE_CL_ALL);
    wt_add(&deletion, 0, 0, 1, NULL, 0);
    wt_begin(&deletion, 0);
    ck_assert_int_eq(wt_finish(&deletion), BASE_OK);
    wt_write_fini(&deletion);
    cluster_run(&w, 2 * CLUSTER_S);
    cluster_node_sync_clock(&w.nodes[0]);
    ck_ok(lsm_flush(w.nodes[0].store, NULL, NULL, &err), err);
    ck_ok(lsm_compact(w.nodes[0].store, NULL, NULL, &err), err);

    ck_assert(!over && cluster_run_until(&w, is_set, &over, 600 * CLUSTER_S));
    ck_assert_int_eq(r.outcome.rc, BASE_OK);
    ck_assert_str_eq(wt_get(0, 0, 1), "");
    wt_end();
}

TEST(repair_succeeds_only_without_fences)
{
    start((struct wt_options){.nodes = 3, .rf = 3});
    put_rows(0, value, BASE_CL_ALL);
    flip(2, wt_table->id, 0, 20);
    ck_assert_int_eq(repair(0, true), BASE_OK);
    ck_assert(cc_verify(&w.nodes[2]));
    ck_assert_int_eq(count_rows(2), ROWS);
    wt_end();

    start((struct wt_options){.nodes = 3, .rf = 3});
    put_rows(0, value, BASE_CL_ALL);
    ck_assert_int_eq(repair(0, false), BASE_OK);
    for (size_t node = 0; node < 3; node++)
        corrupt(node, 70);
    ck_assert_int_eq(repair(0, false), BASE_E_CORRUPT);
    wt_end();
}

TEST(corrupt_node_is_decommissioned)
{
    start((struct wt_options){.nodes = 4, .rf = 3});
    put_rows(0, value, BASE_CL_ALL);
    flip(3, wt_table->id, 0, 50);
    wt_leave(3);
    for (size_t node = 0; node < 3; node++)
        ck_assert_int_eq(count_rows(node), ROWS);
    wt_end();
}

static void add(size_t coordinator, int level)
{
    struct wt_write write;
    wt_write_init(&write, level);
    wt_add_count(&write, coordinator, 0, 1, 1);
    wt_begin(&write, coordinator);
    ck_assert_msg(wt_finish(&write) == BASE_OK, "%s", wt_outcome.err.text);
    wt_write_fini(&write);
}

/* Node 0 loses its shard, whose latest value only node 4 still has. */
TEST(counter_shard_is_not_reused)
{
    start((struct wt_options){.nodes = 5, .rf = 5, .counters = true});
    add(0, BASE_CL_ALL);
    for (size_t node = 1; node < 4; node++)
        stop(node);
    for (int i = 0; i < 10; i++)
        add(0, BASE_CL_TWO);
    stop(4);
    for (size_t node = 1; node < 4; node++)
        restart(node);
    flip(0, wt_table->id, 0, 50);
    add(0, BASE_CL_QUORUM); /* Another replica has to lead. */
    ck_assert(heals());
    add(0, BASE_CL_QUORUM);
    restart(4);
    ck_assert_str_eq(wt_look(0, 0, BASE_CL_ALL), "13");
    wt_end();
}

TEST(corrupt_hints_do_not_stall_delivery)
{
    struct wt_options options = {.nodes = 3, .rf = 3};
    memset(value, 'v', sizeof value - 1);
    is_wide = false;
    wt_init(&options);
    wt_start_all();
    stop(2);
    put_rows(0, value, BASE_CL_QUORUM);
    cluster_run(&w, 5 * CLUSTER_S);
    flip(0, repl_hints_table_id, 0, 50);
    restart(2);
    cluster_run(&w, 120 * CLUSTER_S);
    ck_assert(cc_verify(&w.nodes[0]));
    ck_assert_int_gt(count_rows(2), ROWS / 2);
    ck_assert_int_lt(count_rows(2), ROWS);
    ck_assert_uint_eq(wt_stats(0)->hints_bytes, 0);
    wt_end();
}

/* The second SSTable of the batchlog holds the tombstone of the entry in the first. */
TEST(batch_that_lost_its_tombstone_is_finished_again)
{
    struct wt_write write;
    char first[CC_PATH_LEN], second[CC_PATH_LEN];
    start((struct wt_options){.nodes = 3, .rf = 3});
    wt_write_init(&write, BASE_CL_ALL);
    write.write.spec.logged = true;
    wt_add(&write, 0, 0, 1, "v", 0);
    wt_add(&write, 0, 1, 1, "v", 0);
    wt_begin(&write, 0);
    ck_assert_int_eq(wt_finish(&write), BASE_OK);
    wt_write_fini(&write);
    ck_assert_uint_eq(wt_count(1, repl_batches_table_id), 1);
    ck_assert(cc_find_sstable(&w.nodes[1], repl_batches_table_id, 0, first));
    cluster_run(&w, CLUSTER_S);
    ck_assert_uint_eq(wt_count(1, repl_batches_table_id), 0);
    ck_assert(cc_find_sstable(&w.nodes[1], repl_batches_table_id, 0, second));
    flip(1, repl_batches_table_id, strcmp(first, second) == 0, 50);
    ck_assert(!cc_verify(&w.nodes[1]));
    ck_assert(heals());
    ck_assert_uint_eq(wt_count(1, repl_batches_table_id), 1);
    cluster_run(&w, 20 * CLUSTER_S);
    ck_assert_uint_eq(wt_count(1, repl_batches_table_id), 0);
    wt_end();
}

/* Paxos. */

/* A timestamp of 0 is the coordinator's next one. */
static void begin_insert(struct wt_write *write, size_t coordinator, int k, const char *v,
                         int64_t ts)
{
    wt_write_init(write, commit_level);
    wt_add(write, coordinator, k, 1, v, ts);
    struct base_reader in = base_reader(base_buf_view(&write->mutations));
    struct model_mutation m;
    struct base_slice ckey, row;
    ck_assert(model_mutation_decode(&in, &m) && model_mutation_next_row(&m.rows, &ckey, &row));
    ck_assert_int_eq(base_buf_put_varint(&write->condition, 1), BASE_OK);
    ck_assert_int_eq(model_condition_put_row(&write->condition, MODEL_CONDITION_NOT_EXISTS, ckey),
                     BASE_OK);
    write->write.spec.condition = base_buf_view(&write->condition);
    write->write.spec.local_serial = is_local_serial;
    wt_begin(write, coordinator);
}

static int insert_if_absent(size_t coordinator, int k, const char *v)
{
    struct wt_write write;
    begin_insert(&write, coordinator, k, v, 0);
    int rc = wt_finish(&write);
    wt_write_fini(&write);
    return rc;
}

static void lose_paxos_state(size_t node)
{
    char path[CC_PATH_LEN];
    struct base_err err;
    ck_assert(cc_find_sstable(&w.nodes[node], repl_paxos_table_id, 0, path));
    cluster_node_kill(&w.nodes[node], false);
    ck_ok(base_fs_remove(sim_fs_port(w.nodes[node].fs), path, &err), err);
}

/* Nodes 0 and 1 accept a value, and both stop before they write it. Node 0 loses its Paxos
 * state. */
TEST(acceptor_abstains_until_it_is_safe)
{
    struct wt_look look;
    start((struct wt_options){.nodes = 3, .rf = 3, .coordinator_only_count = 1});
    cluster_node_kill(&w.nodes[2], false);
    ck_assert_int_eq(insert_if_absent(3, 7, "first"), BASE_OK);
    cluster_node_kill(&w.nodes[3], true);
    cluster_node_kill(&w.nodes[1], false);
    ck_assert_str_eq(wt_get(0, 7, 1), "");
    lose_paxos_state(0);
    wt_start(0);
    wt_start(2);
    ck_assert(!heals());
    ck_assert_int_eq(insert_if_absent(2, 7, "second"), BASE_E_TIMEOUT);
    ck_assert(is_degraded(0, BASE_DEGRADED_PAXOS_ABSTAINING));
    read_partition(&look, 2, 7, BASE_CL_SERIAL);
    ck_assert_int_eq(look.rc, BASE_E_TIMEOUT);
    restart(1);
    ck_assert(heals());
    stop(1);
    ck_assert_int_eq(insert_if_absent(2, 7, "second"), BASE_E_CONDITION);
    ck_assert_str_eq(wt_look(2, 7, BASE_CL_SERIAL), "first");
    ck_assert_int_eq(insert_if_absent(2, 8, "third"), BASE_OK);
    wt_end();
}

/* The open round cannot be completed without the node that has lost its state. */
TEST(acceptor_recovers_with_two_replicas)
{
    start((struct wt_options){.nodes = 2, .rf = 2, .coordinator_only_count = 1});
    ck_assert_int_eq(insert_if_absent(2, 7, "first"), BASE_OK);
    cluster_node_kill(&w.nodes[2], true);
    cluster_node_kill(&w.nodes[1], false);
    lose_paxos_state(0);
    wt_start(0);
    restart(1);
    ck_assert(heals());
    ck_assert_int_eq(insert_if_absent(0, 7, "second"), BASE_E_CONDITION);
    wt_end();
}

/* Leaves an insert that only `holder` has accepted, with a timestamp that would hide later ones.
 * Afterwards `holder` is down. */
static void leave_unchosen_value(size_t holder, size_t other, size_t third, int k)
{
    struct wt_write write;
    const uint64_t accepts = w.net.by_verb[REPL_VERB_PAXOS_ACCEPT];
    begin_insert(&write, holder, k, "unchosen",
                 cluster_node_timestamp(&w.nodes[holder]) + 600000000);
    while (w.net.by_verb[REPL_VERB_PAXOS_ACCEPT] == accepts)
        cluster_step(&w);
    cluster_node_kill(&w.nodes[other], false);
    cluster_node_kill(&w.nodes[third], false);
    cluster_run(&w, 100 * CLUSTER_MS);
    cluster_node_kill(&w.nodes[holder], false);
    wt_write_fini(&write);
    wt_start(other);
    wt_start(third);
    cluster_run(&w, 30 * CLUSTER_S);
}

/* Nodes 0 and 2 have lost state and must vote, but only node 1 knows of the chosen value. */
TEST_LOOP(abstaining_majority_hears_the_intact_replica, 0, 6)
{
    char path[CC_PATH_LEN];
    struct base_err err;
    start((struct wt_options){
        .nodes = 3, .rf = 3, .coordinator_only_count = 1, .seed = (uint64_t)_i + 1});
    ck_assert_int_eq(insert_if_absent(3, 1, "earlier"), BASE_OK);
    cluster_run(&w, CLUSTER_S);
    ck_assert(cc_find_sstable(&w.nodes[2], repl_paxos_done_table_id, 0, path));
    leave_unchosen_value(2, 0, 1, 7);
    ck_ok(base_fs_remove(sim_fs_port(w.nodes[2].fs), path, &err), err);
    ck_assert_int_eq(insert_if_absent(3, 7, "first"), BASE_OK);
    cluster_node_kill(&w.nodes[3], true);
    cluster_node_kill(&w.nodes[1], false);
    lose_paxos_state(0);
    cluster_link(&w, 1, 0)->slow = cluster_link(&w, 1, 2)->slow = 50;
    for (size_t node = 0; node < 3; node++)
        wt_start(node);
    ck_assert(heals());
    ck_assert_str_eq(wt_look(0, 7, BASE_CL_SERIAL), "first");
    wt_end();
}

/* Returns the instance of the node's only accepted value, or NULL if it holds none. */
static const struct repli_instance *find_accepted(const struct repl *repl)
{
    BASE_HASH_FOREACH (const struct repli_instance, i, &repl->paxos->instances, by_key)
        if (i->accepted)
            return i;
    return NULL;
}

/* Returns whether the abstaining acceptor would vote in a round that completes its value. */
static bool may_complete_value(struct cluster_world *world, void *repl)
{
    const struct repli_instance *instance = find_accepted(repl);
    (void)world;
    return instance && repli_paxos_may_vote(repl, instance, true);
}

/* Node 2 has lost state and holds a value that no other replica holds. Once both others have
 * responded, it votes in the round that completes the value, but not in an ordinary round. */
TEST(abstaining_acceptor_completes_a_value_that_only_it_holds)
{
    char path[CC_PATH_LEN];
    struct base_err err;
    start((struct wt_options){.nodes = 3, .rf = 3});
    ck_assert_int_eq(insert_if_absent(0, 1, "earlier"), BASE_OK);
    cluster_run(&w, CLUSTER_S);
    ck_assert(cc_find_sstable(&w.nodes[2], repl_paxos_done_table_id, 0, path));
    leave_unchosen_value(2, 0, 1, 7);
    ck_ok(base_fs_remove(sim_fs_port(w.nodes[2].fs), path, &err), err);
    stop(1);
    restart(2);
    struct repl *repl = w.nodes[2].repl;
    ck_assert(!cluster_run_until(&w, may_complete_value, repl, 30 * CLUSTER_S));
    ck_assert(repl->is_abstaining && find_accepted(repl));
    wt_start(1);
    ck_assert(cluster_run_until(&w, may_complete_value, repl, 60 * CLUSTER_S));
    ck_assert(!repli_paxos_may_vote(repl, find_accepted(repl), false));
    ck_assert(heals());
    ck_assert_str_eq(wt_look(0, 7, BASE_CL_SERIAL), "unchosen");
    wt_end();
}

/* A replica loses a chosen value and leaves, while the other replica that accepted it is down. */
TEST(range_is_not_handed_over_with_lost_state)
{
    struct wt_look look;
    size_t owners[3];
    start((struct wt_options){.nodes = 5, .rf = 3, .coordinator_only_count = 1});
    wt_owners(0, 7, owners);
    cluster_node_kill(&w.nodes[owners[2]], false);
    ck_assert_int_eq(insert_if_absent(5, 7, "first"), BASE_OK);
    cluster_node_kill(&w.nodes[5], true);
    cluster_node_kill(&w.nodes[owners[1]], false);
    lose_paxos_state(owners[0]);
    wt_start(owners[0]);
    restart(owners[2]);
    change_member(owners[2], RING_CHANGE_LEAVE, owners[0]);
    cluster_run(&w, 60 * CLUSTER_S);
    read_partition(&look, owners[2], 7, BASE_CL_SERIAL);
    ck_assert_int_ne(look.rc, BASE_OK);
    restart(owners[1]);
    cluster_run(&w, 60 * CLUSTER_S);
    ck_assert_str_eq(wt_look(owners[2], 7, BASE_CL_SERIAL), "first");
    wt_end();
}

/* A new replica must know which rounds are done, or it helps to choose a superseded value. In the
 * second case, the replica that it replaces has lost its records. */
TEST_LOOP(superseded_value_stays_dead_after_a_move, 0, 2)
{
    size_t owners[3];
    start((struct wt_options){.nodes = 5, .rf = 3, .coordinator_only_count = 1});
    wt_owners(0, 7, owners);
    leave_unchosen_value(owners[0], owners[1], owners[2], 7);
    ck_assert_int_eq(insert_if_absent(5, 7, "first"), BASE_OK);
    cluster_node_kill(&w.nodes[5], true);
    cluster_run(&w, 5 * CLUSTER_S);
    if (_i) {
        flip(owners[2], repl_paxos_done_table_id, 0, 50);
        ck_assert(!cc_verify(&w.nodes[owners[2]]));
    }
    wt_begin_leave(owners[2]);
    cluster_run(&w, 60 * CLUSTER_S);
    cluster_node_kill(&w.nodes[owners[1]], false);
    wt_start(owners[0]);
    cluster_run(&w, 30 * CLUSTER_S);
    wt_start(owners[1]);
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_str_eq(wt_look(owners[1], 7, BASE_CL_SERIAL), "first");
    wt_end();
}

/* Nodes 0, 2 and 4 form one data centre. Node 0 and the other data centre are a majority that does
 * not know the chosen value. */
TEST_LOOP(local_round_is_recovered_in_its_data_centre, 0, 2)
{
    start((struct wt_options){.nodes = 6, .rf = 3, .dcs = 2});
    is_local_serial = true;
    commit_level = _i ? BASE_CL_QUORUM : BASE_CL_LOCAL_QUORUM;
    leave_unchosen_value(0, 2, 4, 7);
    ck_assert_int_eq(insert_if_absent(2, 7, "first"), BASE_OK);
    cluster_run(&w, 5 * CLUSTER_S);
    stop(2);
    stop(4);
    wt_start(0);
    cluster_run(&w, 30 * CLUSTER_S);
    for (size_t node = 1; node < 6; node += 2)
        stop(node);
    restart(2);
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_str_eq(wt_look(0, 7, BASE_CL_LOCAL_SERIAL), "first");
    wt_end();
}

/* The open local round cannot be completed without node 0, which has lost its state. */
TEST(acceptor_recovers_with_two_local_replicas)
{
    start((struct wt_options){.nodes = 4, .rf = 2, .dcs = 2});
    ck_assert_int_eq(insert_if_absent(0, 1, "earlier"), BASE_OK);
    is_local_serial = true;
    leave_unchosen_value(2, 0, 1, 7);
    lose_paxos_state(0);
    wt_start(0);
    restart(2);
    ck_assert(heals());
    wt_end();
}
