/* Large writes between two data centres whose link needs longer than a timeout for them. Without
 * these tests, a value could cross that link several times, a rival could preempt it forever, a
 * silent replica could go unnoticed, or a vote could count after its acceptor had forgotten it. */
#include <stdlib.h>

#include "base/consistency.h"
#include "model/row/condition.h"
#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "model/schema/change.h"
#include "model/type/key.h"
#include "replication/core/pieces.h"
#include "replication/paxos/transaction_private.h"
#include "ring/members.h"
#include "tests/sim/cluster_wire.h"
#include "tests/unit/replication/write/write_lib.h"

enum { NEAR, FAR }; /* the first members of the two data centres */
enum { KEY = 7, VALUE_BYTES = 1000000, LINK_BYTES_S = 250000, PARTITIONS = 250 };
#define TRANSFER_NS (CLUSTER_S * VALUE_BYTES / LINK_BYTES_S)

/* Each test runs in a process of its own, and may change these before it starts its cluster. */
static uint64_t near_bytes_s = 100 << 20, far_bytes_s = LINK_BYTES_S, trip_ns = 30 * CLUSTER_MS;
static uint64_t write_timeout_ns; /* 0: the default */

static void tune(struct cluster_options *o)
{
    o->link_bytes_s = near_bytes_s;
    o->dc_link_bytes_s = far_bytes_s;
    o->dc_delay_ns = trip_ns / 2;
    if (write_timeout_ns)
        o->config.write_timeout_ns = write_timeout_ns;
    o->lsm.commitlog_segment_size = 16 << 20;
    o->lsm.commitlog_total_size = 256 << 20;
    o->lsm.memtable_size_max = 64 << 20;
}

static void start_cluster(unsigned rf)
{
    wt_init(&(struct wt_options){.nodes = 2 * rf, .dcs = 2, .rf = rf, .tune = tune});
    wt_start_all();
}

/* Returns a text of `len` bytes, at most six times VALUE_BYTES. */
static const char *get_text(size_t len)
{
    static char text[6 * VALUE_BYTES + 1];
    char *start = text + sizeof text - 1 - len;
    return memset(start, 'v', len);
}

static void begin_large_lwt(struct wt_write *t, int consistency)
{
    wt_init_if_not_exists(t, NEAR, KEY, get_text(VALUE_BYTES));
    t->write.spec.consistency = consistency;
    wt_begin(t, NEAR);
}

TEST_GROUP(.timeout_s = 120);

/* The link has no time for a second copy, whether for the PREPARE, the write or another replica. */
TEST_LOOP(value_crosses_the_link_once, 1, 4)
{
    struct wt_write t;
    start_cluster((unsigned)_i);
    const uint64_t began_ns = w.now_ns, before_bytes = cw_get_sent_bytes(&w);

    begin_large_lwt(&t, BASE_CL_QUORUM);
    ck_assert_msg(wt_finish(&t) == BASE_OK, "%s", t.write.outcome.err.text);
    ck_assert_uint_lt(w.now_ns - began_ns, 7 * TRANSFER_NS / 4);

    cluster_run(&w, 2 * TRANSFER_NS);
    if (_i == 1)
        ck_assert_uint_lt(cw_get_sent_bytes(&w) - before_bytes, 3 * VALUE_BYTES / 2);
    wt_write_fini(&t);
    wt_end();
}

TEST(rivals_wait_for_a_long_accept)
{
    struct wt_write t, rival;
    start_cluster(1);
    const uint64_t began_ns = w.now_ns;
    begin_large_lwt(&t, BASE_CL_QUORUM);
    cluster_run(&w, 200 * CLUSTER_MS);

    uint64_t ended_ns = 0;
    while (!t.done) { /* A rival may time out before the value has crossed. */
        wt_init_if_not_exists(&rival, FAR, KEY, "rival");
        for (wt_begin(&rival, FAR); !rival.done && !t.done; ended_ns = w.now_ns)
            cluster_run(&w, 10 * CLUSTER_MS);
        ck_assert_int_ne(wt_finish(&rival), BASE_OK);
        wt_write_fini(&rival);
    }
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    ck_assert_uint_lt(ended_ns - began_ns, 3 * TRANSFER_NS / 2);
    wt_write_fini(&t);
    wt_end();
}

/* The PREPARE of a large LWT has a footprint without timestamps. */
TEST(large_lwt_overwrites_a_row_from_the_future)
{
    struct wt_write t;
    start_cluster(1);
    wt_write_init(&t, BASE_CL_ALL);
    wt_add(&t, NEAR, KEY, 1, NULL, cluster_node_timestamp(&w.nodes[NEAR]) + 60000000);
    wt_begin(&t, NEAR);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);

    begin_large_lwt(&t, BASE_CL_QUORUM);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);

    wt_init_if_not_exists(&t, NEAR, KEY, "again");
    wt_begin(&t, NEAR);
    ck_assert_int_eq(wt_finish(&t), BASE_E_CONDITION);
    wt_write_fini(&t);
    wt_end();
}

TEST_LOOP(silence_ends_a_transfer_after_one_timeout, 0, 2)
{
    struct wt_write t;
    start_cluster(1);
    if (_i) {
        begin_large_lwt(&t, BASE_CL_QUORUM);
    } else {
        wt_write_init(&t, BASE_CL_QUORUM);
        wt_add(&t, NEAR, KEY, 1, get_text(VALUE_BYTES), 0);
        wt_begin(&t, NEAR);
    }
    cluster_run(&w, 3 * TRANSFER_NS / 4);
    ck_assert(!t.done);

    const uint64_t silent_ns = w.now_ns;
    wt_isolate(FAR, true);
    ck_assert_int_ne(wt_finish(&t), BASE_OK);
    ck_assert_uint_le(w.now_ns - silent_ns, w.options.config.write_timeout_ns + 100 * CLUSTER_MS);
    wt_write_fini(&t);
    wt_end();
}

/* A replica accepts at once and dies. It may return without its state before the last one has the
 * value, so its vote must not count then. The majority of four replicas is three. */
TEST(old_vote_needs_confirmation)
{
    struct wt_write t;
    start_cluster(2);
    cluster_node_kill(&w.nodes[FAR + 2], false);
    cluster_run(&w, 30 * CLUSTER_S);

    begin_large_lwt(&t, BASE_CL_ONE);
    cluster_run(&w, TRANSFER_NS / 4);
    cluster_node_kill(&w.nodes[NEAR + 2], false);
    ck_assert_int_ne(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
    wt_end();
}

/* The row fits in one message. The distant replica lacks it, so a page or a repair must cross. */
TEST_LOOP(read_of_a_large_row_follows_its_pieces, NEAR, FAR + 1)
{
    start_cluster(1);
    repl_hints_enable(w.nodes[NEAR].repl, false);
    wt_isolate(FAR, true);
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_int_eq(wt_put(NEAR, KEY, 1, get_text(3 * VALUE_BYTES), BASE_CL_ONE), BASE_OK);
    wt_isolate(FAR, false);
    cluster_run(&w, 30 * CLUSTER_S);

    const uint64_t before_bytes = cw_get_sent_bytes(&w);
    ck_assert_int_eq(wt_look((size_t)_i, KEY, BASE_CL_QUORUM)[0], 'v');
    ck_assert_uint_gt(cw_get_sent_bytes(&w) - before_bytes, 3 * VALUE_BYTES);
    ck_assert_uint_lt(cw_get_sent_bytes(&w) - before_bytes, 4 * VALUE_BYTES);
    wt_end();
}

/* Three of five replicas are close together, and change the row many times in each round trip. */
TEST_LOOP(distant_serial_read_passes_steady_writes, 1, 5)
{
    trip_ns = (uint64_t)_i * 75 * CLUSTER_MS;
    wt_init(&(struct wt_options){.nodes = 6, .dcs = 2, .rf = 3, .last_rf = 2, .tune = tune});
    wt_start_all();

    for (int reads = 0, written = 0; reads < 5; reads++) {
        struct wt_look look;
        const int written_before = written;
        for (wt_look_begin(&look, FAR, KEY, BASE_CL_SERIAL); !look.done;) {
            char text[16];
            snprintf(text, sizeof text, "%d", ++written);
            ck_assert_int_eq(wt_put(NEAR, KEY, 1, text, BASE_CL_LOCAL_QUORUM), BASE_OK);
            cluster_run(&w, 20 * CLUSTER_MS);
        }
        ck_assert_int_eq(look.rc, BASE_OK);
        ck_assert_int_ge(atoi(look.value), written_before);
        repl_read_close(w.nodes[FAR].repl, &look.read);
    }
    wt_end();
}

/* The reader's replicas have missed a write that changed only the start of a large value. */
TEST_LOOP(distant_read_fetches_only_the_changes_of_a_large_row, 0, 2)
{
    static char text[VALUE_BYTES / 4];
    uint64_t random = 1;
    for (size_t i = 0; i + 1 < sizeof text; i++)
        text[i] = (char)('a' + ((random = random * 6364136223846793005u + 1) >> 60));

    wt_init(&(struct wt_options){
        .nodes = 6, .dcs = 2, .rf = 3, .last_rf = 2, .read_repair = "NONE", .tune = tune});
    wt_start_all();
    ck_assert_int_eq(wt_put(NEAR, KEY, 1, text, BASE_CL_LOCAL_QUORUM), BASE_OK);
    cluster_run(&w, 30 * CLUSTER_S);

    for (size_t node = 0; node < 6; node++) {
        repl_hints_enable(w.nodes[node].repl, false);
        if (node % 2 == FAR)
            wt_isolate(node, true);
    }
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_int_eq(wt_put(NEAR, KEY, 1, text + 1, BASE_CL_LOCAL_QUORUM), BASE_OK);
    for (size_t node = FAR; node < 6; node += 2)
        wt_isolate(node, false);
    cluster_run(&w, 30 * CLUSTER_S);

    const uint64_t began_ns = w.now_ns;
    ck_assert_mem_eq(wt_look(FAR, KEY, _i ? BASE_CL_SERIAL : BASE_CL_QUORUM), text + 1, 16);
    ck_assert_uint_lt(w.now_ns - began_ns, 3 * CLUSTER_S * sizeof text / LINK_BYTES_S / 4);
    wt_end();
}

/* Two of five replicas are near the proposer, whose condition reads a large row. If they have that
 * row, no copy of it crosses the link. If they have missed it or are silent, one copy does. */
TEST_LOOP(promises_carry_a_large_row_at_most_once, 0, 3)
{
    enum { CURRENT, OUTDATED, SILENT };
    struct wt_write t;
    wt_init(&(struct wt_options){.nodes = 6, .dcs = 2, .rf = 3, .last_rf = 2, .tune = tune});
    wt_start_all();

    size_t owners[6], proposer = FAR + (FAR + 2) + (FAR + 4);
    const size_t owner_count = wt_owners(NEAR, KEY, owners);
    for (size_t node = 0; node < 6 && _i == OUTDATED; node++) {
        repl_hints_enable(w.nodes[node].repl, false);
        if (node % 2 == FAR)
            wt_isolate(node, true);
    }
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_int_eq(wt_put(NEAR, KEY, 1, get_text(VALUE_BYTES), BASE_CL_LOCAL_QUORUM), BASE_OK);
    for (size_t node = FAR; node < 6; node += 2)
        wt_isolate(node, false);
    cluster_run(&w, 30 * CLUSTER_S);

    /* The proposer is the node of its data centre that is no replica. */
    for (size_t i = 0; i < owner_count; i++) {
        proposer -= owners[i] % 2 == FAR ? owners[i] : 0;
        if (owners[i] % 2 == FAR && _i == SILENT)
            wt_isolate(owners[i], true);
    }

    const uint64_t began_ns = w.now_ns;
    wt_init_if_not_exists(&t, proposer, KEY, "again");
    wt_begin(&t, proposer);
    ck_assert_int_eq(wt_finish(&t), BASE_E_CONDITION);
    ck_assert_uint_gt(t.current.len, VALUE_BYTES);
    ck_assert_uint_lt(w.now_ns - began_ns, _i == CURRENT ? TRANSFER_NS / 8 : 7 * TRANSFER_NS / 4);
    wt_write_fini(&t);
    wt_end();
}

/* Starts an LWT that changes the second row, on the condition that the first one is missing. */
static void begin_update(struct wt_write *t, int number)
{
    char text[16];
    snprintf(text, sizeof text, "%d", number);
    wt_init_if_not_exists(t, NEAR, KEY, "");
    base_buf_reset(&t->mutations);
    t->write.spec.mutation_count = 0;
    wt_add(t, NEAR, KEY, 2, text, 0);
    wt_begin(t, NEAR);
}

/* Neither data centre has a majority, and an LWT is always in progress in one of them. */
TEST_LOOP(serial_read_passes_writes_that_need_both_data_centres, 1, 5)
{
    struct wt_write t;
    int written = 0;
    trip_ns = (uint64_t)_i * 75 * CLUSTER_MS;
    start_cluster(3);
    begin_update(&t, 1);

    for (int reads = 0; reads < 16; reads++) {
        struct wt_look look;
        const size_t reader = reads < 12 ? FAR : NEAR;
        const int written_before = written;
        for (wt_look_begin(&look, reader, KEY, BASE_CL_SERIAL); !look.done;) {
            cluster_run(&w, 10 * CLUSTER_MS);
            if (t.done) {
                ck_assert_int_eq(wt_finish(&t), BASE_OK);
                wt_write_fini(&t);
                begin_update(&t, ++written + 1);
            }
        }
        ck_assert_int_eq(look.rc, BASE_OK);
        ck_assert_int_ge(atoi(look.value), written_before);
        repl_read_close(w.nodes[reader].repl, &look.read);
    }
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
    wt_end();
}

static void write_small_row(uint64_t max_ns)
{
    const uint64_t sent_ns = w.now_ns;
    ck_assert_int_eq(wt_put(NEAR, -1, 1, "small", BASE_CL_QUORUM), BASE_OK);
    ck_assert_uint_lt(w.now_ns - sent_ns, max_ns);
}

static bool is_committed;
static uint64_t committed_ns;
static size_t coordinator = NEAR;

static void on_committed(struct repl_transaction *transaction)
{
    (void)transaction;
    is_committed = true;
    committed_ns = w.now_ns;
}

static int decide(struct model_transaction *spec, struct base_err *err)
{
    (void)err;
    spec->mutations = spec->footprint;
    spec->mutation_count = spec->partition_count;
    return BASE_OK;
}

/* Starts a transaction that commits the mutations of `t`, each for a partition of its own. */
static const struct repl_transaction *begin_commit(const struct wt_write *t)
{
    static struct model_transaction_partition partitions[MODEL_TRANSACTION_PARTITIONS_MAX];
    static struct model_transaction spec;
    static struct repl_transaction transaction;
    struct base_reader in = base_reader(base_buf_view(&t->mutations));
    size_t count = 0;
    for (struct model_mutation m; base_reader_left(&in) && model_mutation_decode(&in, &m); count++)
        partitions[count] = (struct model_transaction_partition){m.table_id, m.pkey};

    spec = (struct model_transaction){.partitions = partitions,
                                      .partition_count = count,
                                      .footprint = base_buf_view(&t->mutations),
                                      .consistency = BASE_CL_QUORUM,
                                      .decide = decide};
    transaction = (struct repl_transaction){.spec = &spec, .done = on_committed};
    is_committed = false;
    repl_transaction_start(w.nodes[coordinator].repl, &transaction);
    return &transaction;
}

/* The distant replica responds for the small part long after the nearby majority. A transaction
 * reads the votes of all parts at the end of a phase, and would overlook those being confirmed. */
TEST_LOOP(late_vote_leaves_a_counted_majority_intact, 0, 2)
{
    struct wt_write t;
    near_bytes_s = 125000;
    far_bytes_s = 70000;
    wt_init(&(struct wt_options){.nodes = 3, .dcs = 2, .rf = 2, .last_rf = 1, .tune = tune});
    wt_start_all();
    wt_write_init(&t, BASE_CL_QUORUM);
    for (int k = 0; k < 2; k++)
        wt_add(&t, NEAR, k, 1, get_text(k == _i ? VALUE_BYTES / 8 : VALUE_BYTES), 0);

    const struct repl *repl = w.nodes[NEAR].repl;
    for (begin_commit(&t); !is_committed; cluster_run(&w, CLUSTER_MS)) {
        const struct repli_txn *txn = LIST_FIRST(&repl->paxos->transactions);
        for (size_t i = 0; txn && txn->phase == PHASE_ACCEPT && i < txn->part_count; i++) {
            const struct repli_round *r = &txn->parts[i].round;
            for (size_t v = 0; txn->parts[i].state == PART_AGREED && v < r->vote_count; v++)
                ck_assert(r->votes[v].is_remote || repli_vote_agreed(&r->votes[v]));
        }
    }
    wt_write_fini(&t);
    wt_end();
}

/* The bound is three times the transfer time plus a timeout. */
TEST_LOOP(commit_on_a_long_link_meets_its_bound, 1, 4)
{
    struct wt_write t;
    far_bytes_s = 2500000;
    trip_ns = 300 * CLUSTER_MS;
    start_cluster((unsigned)_i);
    wt_write_init(&t, BASE_CL_QUORUM);
    wt_add(&t, NEAR, KEY, 1, get_text(6 * VALUE_BYTES), 0);

    const uint64_t began_ns = w.now_ns;
    const struct repl_transaction *transaction = begin_commit(&t);
    while (!is_committed)
        write_small_row(CLUSTER_S);
    ck_assert_msg(transaction->outcome.rc == BASE_OK, "%s", transaction->outcome.err.text);
    ck_assert_uint_lt(w.now_ns - began_ns, 9 * CLUSTER_S);
    wt_write_fini(&t);
    wt_end();
}

/* Only the first write explores the link. The others follow after pauses. */
TEST(medium_writes_need_few_round_trips)
{
    static const struct {
        size_t bytes, trips;
    } writes[] = {{300000, 3}, {300000, 1}, {800000, 2}, {100000, 1}};
    far_bytes_s = 100 << 20;
    trip_ns = 150 * CLUSTER_MS;
    start_cluster(1);

    for (size_t i = 0; i < BASE_COUNT(writes); i++) {
        const uint64_t began_ns = w.now_ns;
        ck_assert_int_eq(wt_put(NEAR, KEY, 1, get_text(writes[i].bytes), BASE_CL_ALL), BASE_OK);
        ck_assert_uint_le((w.now_ns - began_ns) / trip_ns, writes[i].trips);
        cluster_run(&w, 5 * CLUSTER_S);
    }
    wt_end();
}

enum { PART_BYTES = VALUE_BYTES / PARTITIONS };

static const struct repl_transaction *begin_parts(struct wt_write *t, int count, size_t bytes)
{
    wt_write_init(t, BASE_CL_QUORUM);
    for (int k = 0; k < count; k++)
        wt_add(t, NEAR, k, 1, get_text(bytes), 0);
    return begin_commit(t);
}

static uint64_t get_bound_ns(size_t bytes)
{
    return 3 * bytes * CLUSTER_S / far_bytes_s + w.options.config.write_timeout_ns;
}

/* Returns the most recovery rounds that one member is running. */
static size_t count_recoveries(void)
{
    size_t most = 0;
    for (size_t n = 0; n < w.options.nodes; n++)
        if (w.nodes[n].repl->paxos->proposal_count > most)
            most = w.nodes[n].repl->paxos->proposal_count;
    return most;
}

/* No part is large enough for pieces, but together they could fill the link's queue. So could
 * their PREPAREs, their heartbeats, or a second copy for the write. */
TEST_LOOP(many_small_parts_leave_room_for_other_requests, 0, 16)
{
    const int count = _i & 1 ? 4 * PARTITIONS : PARTITIONS;
    struct wt_write t;
    trip_ns = (_i & 2 ? 300 : 30) * CLUSTER_MS;
    far_bytes_s = _i & 4 ? 10 * LINK_BYTES_S : LINK_BYTES_S;
    start_cluster(_i & 8 ? 3 : 1);

    const size_t bytes = (size_t)count * PART_BYTES;
    const uint64_t began_ns = w.now_ns, before_bytes = cw_get_sent_bytes(&w);
    const struct repl_transaction *transaction = begin_parts(&t, count, PART_BYTES);
    while (!is_committed) {
        write_small_row(CLUSTER_S);
        ck_assert_uint_eq(count_recoveries(), 0);
    }
    ck_assert_msg(transaction->outcome.rc == BASE_OK, "%s", transaction->outcome.err.text);
    ck_assert_uint_lt(committed_ns - began_ns, get_bound_ns(bytes));
    if (w.node_count == 2)
        ck_assert_uint_lt(cw_get_sent_bytes(&w) - before_bytes, 3 * bytes / 2);
    wt_write_fini(&t);
    wt_end();
}

/* The replica cannot restore the write from its accepted values, and must get the plain one. */
TEST(write_reaches_a_replica_that_lacks_the_parts)
{
    struct wt_write t;
    wt_init(&(struct wt_options){.nodes = 3, .rf = 3, .tune = tune});
    wt_start_all();
    wt_isolate(2, true);
    begin_parts(&t, PARTITIONS, PART_BYTES);

    const struct repli_txn *txn = LIST_FIRST(&w.nodes[NEAR].repl->paxos->transactions);
    while (txn->phase != PHASE_ACCEPT || txn->next_part < PARTITIONS / 2)
        cluster_step(&w);
    cluster_run(&w, w.options.delay_max_ns);
    wt_isolate(2, false);

    cluster_run(&w, CLUSTER_S);
    for (int k = 0; k < PARTITIONS; k++)
        ck_assert_int_eq(wt_get(2, k, 1)[0], 'v');
    wt_write_fini(&t);
    wt_end();
}

/* Starts two data centres that are 300 ms apart, and a client in the first. */
static void start_cluster_with_client(unsigned rf)
{
    trip_ns = 300 * CLUSTER_MS;
    wt_init(&(struct wt_options){
        .nodes = 2 * rf, .coordinator_only_count = 1, .dcs = 2, .rf = rf, .tune = tune});
    wt_start_all();
    coordinator = 2 * rf;
    ck_assert_int_eq(wt_put(coordinator, -2, 1, "small", BASE_CL_QUORUM), BASE_OK);
}

/* Returns whether a member has a value or a promise that would hold up another writer. */
static bool is_any_partition_held(void)
{
    for (size_t n = 0; n < w.options.nodes; n++)
        BASE_HASH_FOREACH (const struct repli_instance, i, &w.nodes[n].repl->paxos->instances,
                           by_key)
            if (i->accepted || i->progress.precedence_end_ns > repli_now(w.nodes[n].repl))
                return true;
    return false;
}

TEST(client_that_dies_before_it_proposes_holds_its_partition_briefly)
{
    struct wt_write t;
    start_cluster_with_client(1);
    begin_parts(&t, 1, 3 * VALUE_BYTES);
    cluster_run(&w, 2 * trip_ns / 3);
    ck_assert(is_any_partition_held());

    cluster_node_kill(&w.nodes[coordinator], false);
    cluster_run(&w, w.options.config.write_timeout_ns);
    ck_assert(!is_any_partition_held());
    wt_write_fini(&t);
    wt_end();
}

static unsigned passes;

__typeof__(repli_scheduler_on_heartbeat) __real_repli_scheduler_on_heartbeat,
    __wrap_repli_scheduler_on_heartbeat;
void __wrap_repli_scheduler_on_heartbeat(struct repl *repl, struct repli_instance *named,
                                         uint64_t ballot, uint64_t ns, bool is_for_all)
{
    passes += is_for_all;
    __real_repli_scheduler_on_heartbeat(repl, named, ballot, ns, is_for_all);
}

/* Pairs of parts alternate between two ballots, or each pair has its own. */
TEST_LOOP(heartbeats_need_few_passes_over_the_instances, 0, 2)
{
    start_cluster(1);
    struct repl *repl = w.nodes[NEAR].repl;
    const uint8_t key[] = {1, 1};
    struct base_buf pkey;
    base_buf_init(&pkey, 64);
    ck_assert_int_eq(model_pkey_put(base_slice(key, sizeof key), &pkey), BASE_OK);

    repli_event_begin(repl);
    for (uint64_t part = 0; part < 2048; part++)
        repli_paxos_send_heartbeat(repl, repl->config.host_id, 1 + part / 2 % (_i ? 1024 : 2),
                                   &wt_table->id, base_buf_view(&pkey), CLUSTER_S);
    repli_event_end(repl);
    cluster_run(&w, CLUSTER_S);

    ck_assert_uint_eq(passes, _i ? 16 : 2);
    base_buf_fini(&pkey);
    wt_end();
}

/* Each member finds many parts that are overdue, and all members find them at the same time. */
TEST_LOOP(parts_of_a_dead_client_are_resolved_together, 0, 2)
{
    struct wt_write t;
    start_cluster_with_client(_i ? 3 : 1);
    const uint64_t began_ns = w.now_ns;
    begin_parts(&t, PARTITIONS, PART_BYTES);
    cluster_run(&w, 2 * CLUSTER_S);

    cluster_node_kill(&w.nodes[coordinator], false);
    while (is_any_partition_held()) {
        write_small_row(CLUSTER_S);
        ck_assert_uint_le(count_recoveries(), 1);
        ck_assert_uint_lt(w.now_ns - began_ns, get_bound_ns(VALUE_BYTES));
    }
    wt_write_fini(&t);
    wt_end();
}

/* A large batch is cut into many messages, which share the link. */
TEST(messages_of_one_write_leave_room_for_other_requests)
{
    struct wt_write t;
    start_cluster(1);
    wt_write_init(&t, BASE_CL_QUORUM);
    for (int k = 0; k < PARTITIONS; k++)
        wt_add(&t, NEAR, k, 1, get_text(6 * VALUE_BYTES / PARTITIONS), 0);

    const uint64_t began_ns = w.now_ns;
    wt_begin(&t, NEAR);
    while (!t.done)
        write_small_row(CLUSTER_S);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    ck_assert_uint_lt(w.now_ns - began_ns, 2 * 6 * TRANSFER_NS);
    wt_write_fini(&t);
    wt_end();
}

enum { ROWS = 8, TOTAL_BYTES = 3 * VALUE_BYTES };

/* Starts a logged batch of one partition, with a mutation for each row, as a COMMIT makes it. */
static void begin_rows(struct wt_write *t, size_t node, int consistency)
{
    wt_write_init(t, consistency);
    t->write.spec.logged = true;
    for (int c = 0; c < ROWS; c++)
        wt_add(t, node, KEY, c, get_text(TOTAL_BYTES / ROWS - 1000 * (size_t)c), 0);
    wt_begin(t, node);
}

/* Changes the replicas of another keyspace, which outdates all requests in flight. */
static void change_placement(void)
{
    static char name[] = "a";
    const uint64_t before = w.nodes[NEAR].repl->ring->placement_epoch;
    struct model_option options[] = {{BASE_SLICE_LIT("class"), BASE_SLICE_LIT("SimpleStrategy")},
                                     {BASE_SLICE_LIT("replication_factor"), BASE_SLICE_LIT("1")}};
    name[0]++;
    const struct model_keyspace keyspace = {.name = base_slice_str(name),
                                            .replication = {options, BASE_COUNT(options)}};
    struct model_change change = {
        .kind = MODEL_CHANGE_KEYSPACE_CREATE, .keyspace = keyspace.name, .keyspace_new = &keyspace};
    wt_change(NEAR, &change);

    options[1].value = BASE_SLICE_LIT("2");
    change.kind = MODEL_CHANGE_KEYSPACE_ALTER;
    wt_change(NEAR, &change);
    ck_assert_uint_gt(w.nodes[NEAR].repl->ring->placement_epoch, before);
}

/* Runs until the distant replica has the rows, of which it must never show only some. */
static void await_rows(void)
{
    const uint64_t began_ns = w.now_ns;
    for (int count = 0; count < ROWS; cluster_run(&w, 50 * CLUSTER_MS)) {
        for (int c = 0; c < ROWS; c++)
            count += wt_get(FAR, KEY, c)[0] == 'v';
        ck_assert_int_eq(count % ROWS, 0);
        ck_assert_uint_lt(w.now_ns - began_ns, 120 * CLUSTER_S);
    }
    cluster_run(&w, 60 * CLUSTER_S);
}

/* The hint goes to its host, or to all replicas because ownership has changed since it was stored.
 * Its delivery is undisturbed, outdated by another change, or interrupted. */
TEST_LOOP(large_hint_crosses_once_and_is_applied_whole, 0, 6)
{
    struct wt_write t;
    start_cluster(1);
    cluster_run(&w, 30 * CLUSTER_S);
    repl_hints_pause(w.nodes[NEAR].repl, true);
    wt_isolate(FAR, true);
    cluster_run(&w, 30 * CLUSTER_S);
    begin_rows(&t, NEAR, BASE_CL_ONE);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_isolate(FAR, false);
    cluster_run(&w, 30 * CLUSTER_S);
    if (_i % 2)
        change_placement();
    cluster_run(&w, 30 * CLUSTER_S);

    const uint64_t before_bytes = cw_get_sent_bytes(&w);
    repl_hints_pause(w.nodes[NEAR].repl, false);
    cluster_run(&w, 2 * TRANSFER_NS);
    if (_i / 2 == 1)
        change_placement();
    if (_i / 2 == 2) {
        w.options.lost_verb = REPL_VERB_PIECE;
        cluster_run(&w, w.options.config.write_timeout_ns);
        w.options.lost_verb = 0;
    }

    await_rows();
    ck_assert_uint_lt(cw_get_sent_bytes(&w) - before_bytes, 5 * TOTAL_BYTES / 4);
    wt_write_fini(&t);
    wt_end();
}

/* Ownership changes during a client's write, or one piece takes longer than a custodian's usual
 * wait. The client sends two copies in its own data centre, and one to a new custodian. */
TEST_LOOP(large_write_of_a_client_crosses_once, 0, 2)
{
    struct wt_write t;
    write_timeout_ns = 10 * CLUSTER_S;
    start_cluster_with_client(1);
    const uint64_t before_bytes = cw_get_sent_bytes(&w);
    begin_rows(&t, coordinator, BASE_CL_QUORUM);
    cluster_run(&w, 2 * TRANSFER_NS);
    if (_i) {
        change_placement();
    } else {
        cluster_node_pause(&w.nodes[FAR]);
        cluster_run(&w, 3 * CLUSTER_S);
        cluster_node_resume(&w.nodes[FAR]);
    }

    ck_assert_msg(wt_finish(&t) == BASE_OK, "%s", t.write.outcome.err.text);
    await_rows();
    ck_assert_uint_lt(cw_get_sent_bytes(&w) - before_bytes, (_i ? 21 : 13) * TOTAL_BYTES / 4);
    wt_write_fini(&t);
    wt_end();
}

/* The page has the usual size, but needs longer than the read's timeout to cross. */
TEST(read_repair_follows_its_pieces)
{
    far_bytes_s = LINK_BYTES_S / 2;
    start_cluster(1);
    repl_hints_enable(w.nodes[NEAR].repl, false);
    wt_isolate(FAR, true);
    cluster_run(&w, 30 * CLUSTER_S);
    ck_assert_int_eq(wt_put(NEAR, KEY, 1, get_text(VALUE_BYTES), BASE_CL_ONE), BASE_OK);
    wt_isolate(FAR, false);
    cluster_run(&w, 30 * CLUSTER_S);

    ck_assert_int_eq(wt_look(NEAR, KEY, BASE_CL_QUORUM)[0], 'v');
    wt_end();
}

/* A stripe cannot confirm an offer, so none is made for it. */
static struct base_slice find_anything(const struct repl *repl, struct base_slice piece)
{
    (void)repl;
    return piece.data[0] == 'x' ? BASE_SLICE_LIT("held") : BASE_SLICE_LIT("");
}

TEST(offer_follows_only_a_piece_that_travels_alone)
{
    static const struct repli_paxos_hooks hooks = {.find_continuation = find_anything};
    static struct repl repl = {.paxos_hooks = &hooks};
    static const struct {
        const char *bytes;
        size_t offered;
    } pieces[] = {{"x", 4}, {"x", 4}, {"y", 0}, {"x", 0}};
    struct repli_assembly a = {0};
    base_buf_init(&a.body, 100);

    for (size_t i = 0; i < BASE_COUNT(pieces); i++) {
        const struct repli_piece piece = {.offset = i, .bytes = base_slice_str(pieces[i].bytes)};
        ck_assert_int_eq(repli_assembly_add(&repl, &a, &piece, true), BASE_OK);
        ck_assert_uint_eq(a.offered, pieces[i].offered);
    }
    base_buf_fini(&a.body);
}

TEST(sender_skips_only_equal_bytes)
{
    const struct base_slice body = BASE_SLICE_LIT("0123456789");
    uint8_t offer[8 + BASE_DIGEST_LEN];
    base_put_le64(offer, 4);
    base_digest("2345", 4, offer + 8);
    ck_assert_uint_eq(repli_skip_offered(body, 2, base_slice(offer, sizeof offer)), 6);
    ck_assert_uint_eq(repli_skip_offered(body, 3, base_slice(offer, sizeof offer)), 3);
    ck_assert_uint_eq(repli_skip_offered(body, 2, base_slice(offer, sizeof offer - 1)), 2);

    /* The last piece, which gets the reply, cannot be skipped. */
    base_digest("6789", 4, offer + 8);
    ck_assert_uint_eq(repli_skip_offered(body, 6, base_slice(offer, sizeof offer)), 6);
}
