/* Tests lightweight transactions (LWT) that a single replica decides, in the simulated cluster.
 * Guards against two winners of a race, a duplicate message that changes the result, and an applied
 * write that older timestamps hide. */
#include "tests/unit/replication/write/write_lib.h"

#include <stdio.h>

#include "base/consistency.h"
#include "model/row/condition.h"
#include "model/row/mutation.h"
#include "replication/core/core.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/lib/ck.h"

static void begin(unsigned nodes, unsigned rf, unsigned started)
{
    wt_init(&(struct wt_options){.nodes = nodes, .rf = rf});
    for (size_t i = 0; i < started; i++)
        wt_start(i);
    wt_settle();
}

static void begin_condition(struct wt_write *t, size_t node, int k, const char *v)
{
    wt_init_if_not_exists(t, node, k, v);
    wt_begin(t, node);
}

/* Many concurrent inserts come from all nodes. Exactly one per row is applied, and its value is
 * stored. */
TEST_LOOP(conditions_race, 0, 5)
{
    wt_init(&(struct wt_options){.nodes = 3, .rf = 1, .seed = (uint64_t)_i + 1});
    wt_start_all();
    enum { ROWS = 5, TRIES = 40 };
    struct wt_write t[ROWS * TRIES];
    char values[ROWS * TRIES][8];
    for (int i = 0; i < ROWS * TRIES; i++) {
        snprintf(values[i], sizeof values[i], "v%d", i);
        begin_condition(&t[i], (size_t)i % 3, i % ROWS, values[i]);
    }
    int winners[ROWS] = {0}, won[ROWS] = {0};
    for (int i = 0; i < ROWS * TRIES; i++) {
        int rc = wt_finish(&t[i]);
        ck_assert_msg(rc == BASE_OK || rc == BASE_E_CONDITION, "%s", wt_outcome.err.text);
        ck_assert_int_eq(wt_outcome.write_type, REPL_WRITE_CAS);
        if (rc == BASE_OK) {
            winners[i % ROWS]++;
            won[i % ROWS] = i;
        }
        wt_write_fini(&t[i]);
    }
    for (int k = 0; k < ROWS; k++) {
        size_t owner;
        ck_assert_int_eq(winners[k], 1);
        ck_assert_uint_eq(wt_owners(0, k, &owner), 1);
        ck_assert_str_eq(wt_get(owner, k, 1), values[won[k]]);
    }
    wt_end();
}

/* Two coordinators send the same values with the same timestamp. Only the first is applied. */
TEST_LOOP(identical_conditions_have_one_winner, 0, 9)
{
    struct wt_write first, second;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 1, .seed = 1});
    wt_start_all();
    wt_init_if_not_exists(&first, 0, 1, "same");
    wt_init_if_not_exists(&second, 0, 1, "same");
    base_buf_reset(&second.mutations);
    ck_assert_int_eq(base_buf_put_slice(&second.mutations, base_buf_view(&first.mutations)),
                     BASE_OK);
    wt_begin(&first, (size_t)_i % 3);
    ck_assert_int_eq(wt_finish(&first), BASE_OK);
    wt_begin(&second, (size_t)_i / 3);
    ck_assert_int_eq(wt_finish(&second), BASE_E_CONDITION);
    wt_write_fini(&first);
    wt_write_fini(&second);
    wt_end();
}

/* Every message is duplicated, and the copies may be reordered. An applied write must still be
 * reported as applied. (Found by tests/sim/cluster_sim.) */
TEST_LOOP(condition_that_comes_twice, 0, 5)
{
    wt_init(&(struct wt_options){.nodes = 3, .rf = 1, .seed = (uint64_t)_i + 1});
    w.options.repeat_permille = 1000;
    wt_start_all();
    w.quiet_net = false;
    for (int k = 0; k < 20; k++) {
        struct wt_write first, again;
        size_t owner;
        ck_assert_uint_eq(wt_owners(0, k, &owner), 1);
        begin_condition(&first, (owner + 1) % 3, k, "first");
        ck_assert_int_eq(wt_finish(&first), BASE_OK);
        begin_condition(&again, (owner + 2) % 3, k, "again");
        ck_assert_int_eq(wt_finish(&again), BASE_E_CONDITION);
        ck_assert_str_eq(wt_get(owner, k, 1), "first");
        wt_write_fini(&first);
        wt_write_fini(&again);
    }
    wt_end();
}

/* Every message is duplicated, and the replica is overloaded for only one of the two copies: the
 * first in even iterations, the second in odd ones. The reported outcome must match the store. */
TEST_LOOP(overload_rejects_one_of_two_copies, 0, 4)
{
    wt_init(&(struct wt_options){.nodes = 3, .rf = 1, .seed = (uint64_t)_i + 1});
    w.options.repeat_permille = 1000;
    wt_start_all();
    w.quiet_net = false;
    for (int k = 0; k < 20; k++) {
        struct wt_write t;
        size_t owner;
        ck_assert_uint_eq(wt_owners(0, k, &owner), 1);
        struct repl *replica = w.nodes[owner].repl;
        const size_t limit = replica->config.requests_max_bytes;
        const uint64_t received = wt_stats(owner)->messages_received;
        replica->config.requests_max_bytes = _i % 2 ? limit : 0;
        ck_assert(repli_admit(replica, 1)); /* an idle node admits any request */
        begin_condition(&t, (owner + 1) % 3, k, "x");
        while (wt_stats(owner)->messages_received == received)
            ck_assert(cluster_step(&w));
        replica->config.requests_max_bytes = _i % 2 ? 0 : limit;
        const int rc = wt_finish(&t);
        cluster_run(&w, 100 * CLUSTER_MS);
        replica->config.requests_max_bytes = limit;
        repli_release_admission(replica, 1);
        ck_assert_msg(rc == BASE_OK || rc == BASE_E_OVERLOADED, "%s", wt_outcome.err.text);
        ck_assert_str_eq(wt_get(owner, k, 1), rc == BASE_OK ? "x" : "");
        wt_write_fini(&t);
    }
    wt_end();
}

/* Starts UPDATE … IF v = 'expected'. A failed condition must return the current value through any
 * coordinator, and duplicated messages must have no effect. */
static void begin_update(struct wt_write *t, size_t node, int k, const char *expected,
                         const char *v)
{
    struct model_mutation m;
    struct base_slice ckey, row;
    const struct model_condition_operand operand = {.value = base_slice_str(expected)};
    wt_write_init(t, BASE_CL_ONE);
    wt_add(t, node, k, 1, v, 0);
    struct base_reader in = base_reader(base_buf_view(&t->mutations));
    ck_assert(model_mutation_decode(&in, &m) && model_mutation_next_row(&m.rows, &ckey, &row));
    ck_assert_int_eq(base_buf_put_varint(&t->condition, 1), BASE_OK);
    ck_assert_int_eq(model_condition_put_column(
                         &t->condition, ckey, model_table_column(wt_table, base_slice_str("v"))->id,
                         MODEL_CONDITION_EQ, MODEL_CONDITION_WHOLE, (struct base_slice){0}, 0,
                         &operand, 1),
                     BASE_OK);
    t->write.spec.condition = base_buf_view(&t->condition);
    wt_begin(t, node);
}

TEST_LOOP(condition_on_a_column, 0, 6)
{
    wt_init(&(struct wt_options){.nodes = 3, .rf = 1, .seed = (uint64_t)_i + 1});
    w.options.repeat_permille = _i % 2 ? 1000 : 0;
    wt_start_all();
    w.quiet_net = _i % 2 == 0;
    for (int k = 0; k < 12; k++) {
        size_t owner;
        struct wt_write t;
        ck_assert_uint_eq(wt_owners(0, k, &owner), 1);
        begin_update(&t, (owner + (size_t)k) % 3, k, "old", "new");
        ck_assert_int_eq(wt_finish(&t), BASE_E_CONDITION); /* there is no row */
        ck_assert_uint_eq(t.current.len, 1);
        ck_assert_uint_eq(t.current.data[0], 0);
        wt_write_fini(&t);
        ck_assert_int_eq(wt_put((owner + 1) % 3, k, 1, "old", BASE_CL_ONE), BASE_OK);
        begin_update(&t, (owner + (size_t)k) % 3, k, "old", "new");
        ck_assert_int_eq(wt_finish(&t), BASE_OK);
        wt_write_fini(&t);
        ck_assert_str_eq(wt_get(owner, k, 1), "new");
        begin_update(&t, (owner + (size_t)k + 1) % 3, k, "old", "newer");
        ck_assert_int_eq(wt_finish(&t), BASE_E_CONDITION);
        ck_assert(model_conditions_check_current_rows(base_buf_view(&t.current)));
        ck_assert_ptr_nonnull(memmem(t.current.data, t.current.len, "new", 3));
        wt_write_fini(&t);
        ck_assert_str_eq(wt_get(owner, k, 1), "new");
    }
    wt_end();
}

/* A conditional update supersedes a value written by a node whose clock is ahead. */
TEST_LOOP(condition_behind_a_fast_clock, 0, 6)
{
    wt_init(&(struct wt_options){.nodes = 3, .rf = 1, .seed = (uint64_t)_i + 1});
    w.options.repeat_permille = _i % 2 ? 1000 : 0;
    sim_clock_jump_wall(&w.nodes[0].clock, 5000000);
    wt_start_all();
    w.quiet_net = false;
    for (int k = 0; k < 10; k++) {
        struct wt_write t;
        size_t owner;
        ck_assert_uint_eq(wt_owners(0, k, &owner), 1);
        ck_assert_int_eq(wt_put(0, k, 1, "first", BASE_CL_ONE), BASE_OK);
        for (size_t node = 1; node < 3; node++) {
            begin_update(&t, node, k, node == 1 ? "first" : "second",
                         node == 1 ? "second" : "third");
            ck_assert_msg(wt_finish(&t) == BASE_OK, "%s", wt_outcome.err.text);
            wt_write_fini(&t);
        }
        ck_assert_str_eq(wt_get(owner, k, 1), "third");
    }
    wt_end();
}

/* Conditions that are malformed or do not match the table are rejected before anything is sent. */
TEST(conditions_are_checked)
{
    static const char *const bad[] = {
        "", "\x01", "\x01\x07", "\x01\x02\x01\x10", "\x02\x02", "\x01\x03\x00\x63\x00\x00\x01\x00"};
    static const size_t lens[] = {1, 1, 2, 4, 2, 8};
    struct wt_write t;
    begin(3, 1, 3);
    for (size_t i = 0; i < BASE_COUNT(bad); i++) {
        wt_write_init(&t, BASE_CL_ONE);
        wt_add(&t, 0, 1, 1, "x", 0);
        t.write.spec.condition = base_slice(bad[i], lens[i]);
        wt_begin(&t, 0);
        ck_assert_int_eq(wt_finish(&t), BASE_E_INVALID);
        wt_write_fini(&t);
    }
    size_t owner;
    ck_assert_uint_eq(wt_owners(0, 1, &owner), 1);
    ck_assert_str_eq(wt_get(owner, 1, 1), "");
    wt_end();
}

/* A replica with a full disk writes nothing, so the outcome is known. The coordinator is the
 * replica itself in one iteration and another node in the other. */
TEST_LOOP(condition_on_a_full_disk, 0, 2)
{
    struct wt_write t;
    size_t owner;
    begin(3, 1, 3);
    cluster_run(&w, CLUSTER_S); /* until its state is loaded, a replica leaves writes to Paxos */
    ck_assert_uint_eq(wt_owners(0, 7, &owner), 1);
    const size_t coordinator = (owner + (size_t)_i) % 3;
    sim_fs_fail(w.nodes[owner].fs, SIM_FS_WRITE, 0, UINT64_MAX, BASE_E_NOSPACE);
    begin_condition(&t, coordinator, 7, "x");
    ck_assert_int_eq(wt_finish(&t), BASE_E_NOSPACE);
    ck_assert_ptr_nonnull(strstr(wt_outcome.err.text, "nothing was written"));
    ck_assert_uint_eq(wt_outcome.failures, 1);
    ck_assert(base_uuid_equal(wt_outcome.failed[0].host_id, w.nodes[owner].host_id));
    ck_assert_uint_eq(wt_stats(coordinator)->write_failures, 1);
    wt_write_fini(&t);
    sim_fs_clear_faults(w.nodes[owner].fs);
    ck_assert_str_eq(wt_get(owner, 7, 1), "");
    wt_end();
}

TEST(condition_without_its_replica)
{
    struct wt_write t;
    size_t owner;
    begin(3, 1, 3);
    ck_assert_uint_eq(wt_owners(0, 7, &owner), 1);
    size_t other = owner == 0 ? 1 : 0;
    wt_isolate(owner, true);
    begin_condition(&t, other, 7, "x");
    ck_assert_int_eq(wt_finish(&t), BASE_E_TIMEOUT);
    ck_assert(!wt_outcome.repeat_safe && wt_outcome.required == 1 && wt_outcome.received == 0);
    wt_write_fini(&t);
    wt_isolate(owner, false);
    cluster_node_kill(&w.nodes[owner], false);
    wt_settle();
    begin_condition(&t, other, 7, "x");
    ck_assert_int_eq(wt_finish(&t), BASE_E_UNAVAILABLE);
    wt_write_fini(&t);
    wt_end();
}

/* The replica keeps answering STALE, and the coordinator stalls until after the deadline, at
 * various points of its retry cycle. It must not send the write again when it resumes. */
TEST(no_retry_after_the_deadline)
{
    begin(3, 1, 3);
    for (int k = 0; k < 10; k++) {
        struct wt_write t;
        size_t owner;
        ck_assert_uint_eq(wt_owners(0, k, &owner), 1);
        const size_t coordinator = (owner + 1) % 3;
        struct ring_state *ring = w.nodes[owner].repl->ring;
        const uint64_t placement_epoch = ring->placement_epoch;
        ring->placement_epoch = UINT64_MAX;
        wt_init_if_not_exists(&t, coordinator, k, "x");
        t.write.timeout_ns = 100 * CLUSTER_MS;
        wt_begin(&t, coordinator);
        cluster_run(&w, (uint64_t)k * CLUSTER_MS);
        cluster_node_pause(&w.nodes[coordinator]);
        cluster_run(&w, 200 * CLUSTER_MS);
        ring->placement_epoch = placement_epoch;
        cluster_node_resume(&w.nodes[coordinator]);
        const int rc = wt_finish(&t);
        ck_assert_msg(rc == BASE_E_TIMEOUT || rc == BASE_E_STALE, "%s", base_err_describe(rc));
        cluster_run(&w, 100 * CLUSTER_MS);
        ck_assert_str_eq(wt_get(owner, k, 1), "");
        wt_write_fini(&t);
    }
    wt_end();
}
