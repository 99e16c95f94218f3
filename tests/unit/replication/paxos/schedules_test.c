/* Replays counterexamples of tests/models/ on the real code. Each test holds back chosen requests
 * between three replicas and three clients, which all use one partition. Release 0.7.0 lost an
 * update, repeated one, or returned rows that never existed. */
#include <stdio.h>
#include <stdlib.h>

#include "base/consistency.h"
#include "model/row/condition.h"
#include "model/row/mutation.h"
#include "model/row/transaction.h"
#include "model/type/key.h"
#include "replication/core/verbs.h"
#include "tests/unit/replication/write/write_lib.h"

enum { A, B, C, X, Y, Z, NODES }; /* the replicas and the clients */
enum { KEY = 7 };

/* Holding back requests. */

enum { PREPARE = 1, ACCEPT = 2, WRITE = 4, DONE = 8, READ = 16, ALL = 31, BROKEN = 32 };

static unsigned held_kinds[NODES][NODES];
static struct held_request {
    size_t from, to;
    struct base_message message; /* owns its body */
} held[4096];
static size_t held_count;

static unsigned get_kind(unsigned verb)
{
    return verb == REPL_VERB_PAXOS_PREPARE                       ? PREPARE
           : verb == REPL_VERB_PAXOS_ACCEPT                      ? ACCEPT
           : verb == REPL_VERB_WRITE || verb == REPL_VERB_HINTED ? WRITE
           : verb == REPL_VERB_PAXOS_DONE                        ? DONE
           : verb == REPL_VERB_READ                              ? READ
                                                                 : 0;
}

static int send_or_hold(struct repl_transport *t, struct base_slice address,
                        struct base_uuid host_id, enum repl_lane lane,
                        const struct base_message *message)
{
    const size_t from = BASE_CONTAINER(t, struct cluster_node, transport)->index;
    size_t to = A;
    while (to < C && !base_slice_equal(w.nodes[to].addresses, address))
        to++;

    if (get_kind(message->verb) && held_kinds[from][to] == BROKEN)
        return BASE_E_OVERLOADED;
    if (!(get_kind(message->verb) & held_kinds[from][to]))
        return cluster_transport_ops.send(t, address, host_id, lane, message);

    ck_assert_uint_lt(held_count, BASE_COUNT(held));
    held[held_count] = (struct held_request){from, to, *message};
    held[held_count++].message.body.data =
        memcpy(cluster_must(malloc(message->body.len)), message->body.data, message->body.len);
    return BASE_OK;
}

/* Sets the kinds of request that a link holds back, and sends the others that it has held. */
static void hold(size_t from, size_t to, unsigned kinds)
{
    size_t kept = 0;
    held_kinds[from][to] = kinds;
    for (const struct held_request *h = held; h < held + held_count; h++) {
        if (h->from != from || h->to != to || (get_kind(h->message.verb) & kinds)) {
            held[kept++] = *h;
            continue;
        }
        (void)cluster_transport_ops.send(&w.nodes[from].transport, w.nodes[to].addresses,
                                         w.nodes[to].host_id, REPL_LANE_POINT, &h->message);
        free((void *)(uintptr_t)h->message.body.data);
    }
    held_count = kept;
}

static void hold_from(size_t from, unsigned to_a, unsigned to_b, unsigned to_c)
{
    hold(from, A, to_a);
    hold(from, B, to_b);
    hold(from, C, to_c);
}

static void run_ms(uint64_t ms)
{
    cluster_run(&w, ms * CLUSTER_MS);
}

/* Holding back store operations. */

static bool (*is_slow_op)(const struct repl_store_op *op);
static bool fails_slow_ops;
static struct {
    struct repl_store *store;
    struct repl_store_op *op;
} slow_ops[64];
static size_t slow_op_count;

static enum repl_progress submit_or_hold(struct repl_store *store, struct repl_store_op *op)
{
    if (!is_slow_op || !is_slow_op(op))
        return cluster_store_ops.submit(store, op);
    if (fails_slow_ops) {
        op->rc = base_err_set(&op->err, BASE_E_OVERLOADED, "injected");
        return REPL_DONE;
    }

    ck_assert_uint_lt(slow_op_count, BASE_COUNT(slow_ops));
    slow_ops[slow_op_count].store = store;
    slow_ops[slow_op_count++].op = op;
    return REPL_PENDING;
}

static void release_ops(void)
{
    is_slow_op = NULL;
    for (size_t i = 0; i < slow_op_count; i++)
        if (cluster_store_ops.submit(slow_ops[i].store, slow_ops[i].op) == REPL_DONE)
            slow_ops[i].op->done(slow_ops[i].op);
    slow_op_count = 0;
}

/* Clients. Rows 1 and 2 hold counters. */

static struct base_slice pkey;
static struct model_range rows[3];

static struct client {
    struct repl_transaction transaction;
    struct model_transaction spec;
    struct model_transaction_partition partition;
    struct model_transaction_read reads[2];
    struct model_read cmds[2];
    struct wt_write write;
    int row;         /* that the transaction increments, or 0 */
    int counters[3]; /* that it has read */
    bool is_local;   /* it uses LOCAL_SERIAL */
    bool pauses;     /* it keeps its promises, as the read of an UPDATE does */
    bool is_done;
} clients[NODES];

static void read_counters(struct client *c, struct model_transaction_read *read)
{
    struct model_rows cursor = {0};
    struct model_live_row live;
    struct model_row row;
    struct model_cell cell;
    struct base_err err;
    model_rows_open(&cursor, read->cmd, read->table, read->rows);
    read->rows = NULL;

    while (model_rows_next(&cursor, &live, &err) == BASE_OK && live.pkey.len) {
        ck_assert(model_row_decode(live.row, &row));
        struct model_cells cells = model_cells_begin(&row);
        ck_assert_int_eq(model_cells_next(&cells, &cell), 1);
        c->counters[base_slice_equal(live.ckey, rows[1].lo) ? 1 : 2] = cell.value.data[0] - '0';
    }
    model_rows_close(&cursor);
}

static int decide(struct model_transaction *spec, struct base_err *err)
{
    struct client *c = BASE_CONTAINER(spec, struct client, spec);
    (void)err;
    memset(c->counters, 0, sizeof c->counters);
    for (size_t i = 0; i < spec->read_count; i++)
        read_counters(c, &spec->reads[i]);

    wt_write_fini(&c->write);
    wt_write_init(&c->write, BASE_CL_ONE);
    if (c->row)
        wt_add(&c->write, (size_t)(c - clients), KEY, c->row,
               (char[]){(char)('1' + c->counters[c->row]), 0}, 0);
    spec->mutations = base_buf_view(&c->write.mutations);
    spec->mutation_count = c->write.write.spec.mutation_count;
    return BASE_OK;
}

static void on_done(struct repl_transaction *transaction)
{
    BASE_CONTAINER(transaction, struct client, transaction)->is_done = true;
}

/* Starts a transaction that reads both rows, in one or two reads, and increments `row` if not 0. */
static void begin_transaction(size_t node, int row, size_t read_count)
{
    struct client *c = &clients[node];
    for (size_t i = 0; i < read_count; i++) {
        c->cmds[i] = MODEL_READ_INIT;
        c->cmds[i].table_id = wt_table->id;
        c->cmds[i].pkey = pkey;
        c->cmds[i].slices = (struct model_slices){&rows[1 + i], 2 / read_count};
        c->cmds[i].now_s = base_clock_wall_s(&w.nodes[node].clock.base);
        c->reads[i] = (struct model_transaction_read){.table = wt_table, .cmd = &c->cmds[i]};
    }

    c->row = row;
    c->is_done = false;
    c->partition = (struct model_transaction_partition){wt_table->id, pkey};
    c->spec = (struct model_transaction){.reads = c->reads,
                                         .read_count = read_count,
                                         .partitions = &c->partition,
                                         .partition_count = 1,
                                         .consistency = BASE_CL_ONE,
                                         .local_serial = c->is_local,
                                         .pauses = c->pauses,
                                         .decide = decide};
    c->transaction = (struct repl_transaction){.spec = &c->spec, .done = on_done};
    cluster_node_sync_clock(&w.nodes[node]);
    repl_transaction_start(w.nodes[node].repl, &c->transaction);
}

static int finish_transaction(size_t node)
{
    while (!clients[node].is_done)
        ck_assert(cluster_step(&w));
    return clients[node].transaction.outcome.rc;
}

static void increment(size_t node, int row)
{
    begin_transaction(node, row, 1);
    ck_assert_msg(finish_transaction(node) == BASE_OK, "node %zu: %s", node,
                  clients[node].transaction.outcome.err.text);
}

/* Starts `t` on condition that the first `count` rows all exist, or that none does. */
static void begin_conditional(struct wt_write *t, size_t node, enum model_condition_kind kind,
                              size_t count)
{
    ck_assert_int_eq(base_buf_put_varint(&t->condition, count), BASE_OK);
    for (size_t i = 1; i <= count; i++)
        ck_assert_int_eq(model_condition_put_row(&t->condition, kind, rows[i].lo), BASE_OK);
    t->write.spec.condition = base_buf_view(&t->condition);
    wt_begin(t, node);
}

/* Makes the only mutation of `t`, which writes the first row, write the same to the second. */
static void add_second_row(struct wt_write *t)
{
    struct base_buf first = t->mutations;
    struct base_reader in = base_reader(base_buf_view(&first));
    struct model_mutation m;
    struct base_slice ckey, row;
    ck_assert(model_mutation_decode(&in, &m) && model_mutation_next_row(&m.rows, &ckey, &row));

    const struct model_mutation_row_part both[] = {{rows[1].lo, row}, {rows[2].lo, row}};
    base_buf_init(&t->mutations, SIZE_MAX / 2);
    ck_assert_int_eq(model_mutation_put(&t->mutations, wt_table->id, pkey, MODEL_DELETION_NONE,
                                        (struct base_slice){0}, NULL, 0, both, 2),
                     BASE_OK);
    t->write.spec.mutations = base_buf_view(&t->mutations);
    base_buf_fini(&first);
}

/* The cluster. */

static void tune(struct cluster_options *o)
{
    o->delay_max_ns = o->disk_max_ns = CLUSTER_MS / 4;
    o->suspends = o->has_exact_timers = true;
    o->config.conditional_timeout_ns = o->config.write_timeout_ns = 10 * CLUSTER_S;
    o->config.page_size_bytes = 1024;
}

static void make_keys(void)
{
    static struct wt_write keys;
    wt_write_init(&keys, BASE_CL_ONE);
    for (int i = 0; i < 3; i++)
        wt_add(&keys, A, KEY, i, "", 1);

    struct base_reader in = base_reader(base_buf_view(&keys.mutations));
    for (int i = 0; i < 3; i++) {
        struct model_mutation m;
        struct base_slice row;
        ck_assert(model_mutation_decode(&in, &m) &&
                  model_mutation_next_row(&m.rows, &rows[i].lo, &row));
        rows[i].hi = rows[i].lo;
        pkey = m.pkey;
    }
}

/* Starts a cluster in which the replicas' recovery rounds and hints are held back. */
static void start_cluster_with(struct wt_options options)
{
    static struct repl_transport_ops transport_ops;
    static struct repl_store_ops store_ops;
    transport_ops = cluster_transport_ops;
    transport_ops.send = send_or_hold;
    store_ops = cluster_store_ops;
    store_ops.submit = submit_or_hold;

    options.nodes = options.coordinator_only_count = 3;
    options.tune = tune;
    wt_init(&options);
    wt_start_all();
    make_keys();
    for (size_t node = 0; node < NODES; node++) {
        w.nodes[node].transport.ops = &transport_ops;
        w.nodes[node].store_port.ops = &store_ops;
        increment(node, 0);
    }

    run_ms(1000);
    for (size_t node = A; node <= C; node++)
        hold_from(node, PREPARE | WRITE, PREPARE | WRITE, PREPARE | WRITE);
}

static void start_cluster(void)
{
    start_cluster_with((struct wt_options){.rf = 3});
}

/* Delivers everything, and checks that all rounds end and leave `expected` in the first row. */
static void end_cluster(const char *expected)
{
    release_ops();
    for (size_t node = 0; node < NODES; node++)
        hold_from(node, 0, 0, 0);
    run_ms(15000);

    ck_assert_str_eq(wt_look(A, KEY, BASE_CL_ALL), expected);
    for (size_t node = A; node <= C; node++)
        ck_assert_uint_le(wt_count(node, repl_paxos_table_id), 1); /* the reserved ballots */
    wt_end();
}

TEST_GROUP(.name = "schedules", .timeout_s = 120);

/* C promises before it has the first increment, and B after a later value has replaced that. */
TEST(promise_includes_a_replaced_value)
{
    start_cluster();
    hold_from(X, 0, WRITE | DONE, ALL);
    increment(X, 1);

    hold_from(Y, ALL, PREPARE, 0);
    begin_transaction(Y, 2, 1);
    run_ms(10);
    hold_from(Z, ALL, ALL, 0);
    begin_transaction(Z, 1, 1);
    run_ms(120);

    hold(X, C, ACCEPT);
    hold(Y, A, 0);
    ck_assert_int_eq(finish_transaction(Y), BASE_OK);
    run_ms(30);

    hold(Z, B, 0);
    ck_assert_int_eq(finish_transaction(Z), BASE_OK);
    end_cluster("2");
}

/* The same for a read. B sees the later value's ACCEPT or only its DONE, and may then restart. */
TEST_LOOP(read_includes_a_replaced_or_pruned_value, 0, 4)
{
    struct wt_look look;
    start_cluster();
    hold_from(X, 0, WRITE | DONE, ALL);
    increment(X, 1);

    hold_from(Z, BROKEN, ALL, 0);
    wt_look_begin(&look, Z, KEY, BASE_CL_QUORUM);
    run_ms(10);

    struct wt_write t;
    hold(X, C, PREPARE | ACCEPT);
    hold_from(Y, 0, _i & 1 ? PREPARE | ACCEPT : PREPARE, 0);
    wt_write_init(&t, BASE_CL_ONE);
    wt_add(&t, Y, KEY, 2, "later", 0);
    begin_conditional(&t, Y, MODEL_CONDITION_EXISTS, 1);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
    run_ms(50);

    if (_i & 2) {
        cluster_node_kill(&w.nodes[B], true);
        wt_start(B);
    }
    ck_assert_str_eq(wt_get(B, KEY, 1), "1");
    hold(Z, B, 0);
    while (!look.done)
        ck_assert(cluster_step(&w));
    ck_assert_int_eq(look.rc, BASE_OK);
    ck_assert_str_eq(look.value, "1");
    end_cluster("1");
}

/* The unwritten value deletes the partition, or a range that later gets many pages of rows. B
 * cannot read from its peers at first, and keeps the value until it can. */
TEST_LOOP(replica_catches_up_with_a_deletion, 0, 2)
{
    enum { LAST = 200 };
    struct wt_write t;
    start_cluster();
    ck_assert_int_eq(wt_put(X, KEY, LAST, "old", BASE_CL_ALL), BASE_OK);

    const struct model_deletion deletion = {cluster_node_timestamp(&w.nodes[X]),
                                            base_clock_wall_s(&w.nodes[X].clock.base)};
    const uint8_t after_row_2[] = {MODEL_KEY_NEXT, 0x80, 0, 0, 2, MODEL_KEY_AFTER},
                  end[] = {MODEL_KEY_AFTER};
    const struct model_range_deletion range = {.lo = base_slice(after_row_2, sizeof after_row_2),
                                               .hi = base_slice(end, sizeof end),
                                               .deletion = deletion};
    hold_from(X, 0, WRITE | DONE, 0);
    wt_write_init(&t, BASE_CL_ONE);
    ck_assert_int_eq(model_mutation_put(&t.mutations, wt_table->id, pkey,
                                        _i ? MODEL_DELETION_NONE : deletion, (struct base_slice){0},
                                        &range, (size_t)_i, NULL, 0),
                     BASE_OK);
    t.write.spec.mutations = base_buf_view(&t.mutations);
    t.write.spec.mutation_count = 1;
    begin_conditional(&t, X, MODEL_CONDITION_NOT_EXISTS, 1);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
    for (int row = 3; row < LAST; row++)
        ck_assert_int_eq(wt_put(Y, KEY, row, "a later row", BASE_CL_ALL), BASE_OK);

    hold_from(B, BROKEN, 0, BROKEN);
    increment(Y, 1);
    run_ms(50);
    ck_assert_str_eq(wt_get(B, KEY, LAST), "old");
    ck_assert_uint_eq(w.nodes[B].repl->undecided, 1);

    hold_from(B, PREPARE, 0, PREPARE);
    increment(Y, 1);
    run_ms(100);
    ck_assert_str_eq(wt_get(B, KEY, LAST), "");
    ck_assert_uint_eq(w.nodes[B].repl->undecided, 0);
    end_cluster("2");
}

/* B promises before it has written a value, and C after it has heard only that the value is
 * done. */
TEST_LOOP(rows_from_before_a_done_are_read_again, 0, 2)
{
    struct wt_write t;
    start_cluster();
    hold_from(X, WRITE, WRITE, ALL & ~DONE);
    increment(X, 1);
    run_ms(1000); /* PREPAREs no longer wait for the value */

    hold_from(Z, ALL, 0, ALL);
    wt_init_if_not_exists(&t, Z, KEY, "second");
    if (_i)
        wt_begin(&t, Z);
    else
        begin_transaction(Z, 1, 1);
    run_ms(10);

    hold_from(X, 0, 0, ALL & ~DONE);
    run_ms(20);
    hold(Z, C, 0);
    ck_assert_int_eq(_i ? wt_finish(&t) : finish_transaction(Z), _i ? BASE_E_CONDITION : BASE_OK);
    wt_write_fini(&t);
    end_cluster(_i ? "1" : "2");
}

/* A responds before two writes, and C after it has received only the second. The reader is a
 * transaction, a condition (_i is 1), or a transaction that pauses (_i is 2). */
TEST_LOOP(result_never_shows_only_the_later_write, 0, 3)
{
    struct wt_write t;
    start_cluster();
    hold_from(Z, 0, BROKEN, ALL);
    wt_write_init(&t, BASE_CL_ONE);
    wt_add(&t, Z, KEY, 3, "both exist", 0);
    clients[Z].pauses = _i == 2;
    if (_i == 1)
        begin_conditional(&t, Z, MODEL_CONDITION_EXISTS, 2);
    else
        begin_transaction(Z, 0, 1);
    run_ms(10);

    hold(X, C, ALL);
    increment(X, 1);
    hold(Y, C, ALL & ~WRITE);
    increment(Y, 2);
    run_ms(20);

    hold(Z, C, 0);
    ck_assert_int_eq(_i == 1 ? wt_finish(&t) : finish_transaction(Z), BASE_OK);
    ck_assert_int_ge(clients[Z].counters[1], clients[Z].counters[2]);
    wt_write_fini(&t);
    end_cluster("1");
}

static bool reads_second_row(const struct repl_store_op *op)
{
    return op->kind == REPL_STORE_READ && op->cmd->slices.count == 1 &&
           base_slice_equal(op->cmd->slices.ranges->lo, rows[2].lo);
}

/* All replicas read the first row before two writes, and the second row after them. */
TEST(reads_of_one_promise_show_one_state)
{
    start_cluster();
    is_slow_op = reads_second_row;
    begin_transaction(Z, 0, 2);
    run_ms(10);
    ck_assert_uint_eq(slow_op_count, 3);

    increment(X, 1);
    increment(Y, 2);
    run_ms(20);

    release_ops();
    ck_assert_int_eq(finish_transaction(Z), BASE_OK);
    ck_assert_int_ge(clients[Z].counters[1], clients[Z].counters[2]);
    end_cluster("1");
}

static bool reads_table(const struct repl_store_op *op)
{
    return op->kind == REPL_STORE_READ && base_uuid_equal(op->cmd->table_id, wt_table->id);
}

/* A read of the first `count` rows. */
struct reader {
    struct repl_read read;
    struct model_read cmd;
    bool is_done;
};

static void on_read_done(struct repl_read *read)
{
    BASE_CONTAINER(read, struct reader, read)->is_done = true;
}

static void begin_read(struct reader *r, size_t node, int level, size_t count)
{
    *r = (struct reader){
        .cmd = MODEL_READ_INIT,
        .read = {.cmd = &r->cmd, .table = wt_table, .consistency = level, .done = on_read_done}};
    r->cmd.table_id = wt_table->id;
    r->cmd.pkey = pkey;
    r->cmd.slices = (struct model_slices){&rows[1], count};
    r->cmd.epoch = repl_epoch(w.nodes[node].repl);
    r->cmd.now_s = base_clock_wall_s(&w.nodes[node].clock.base);
    cluster_node_sync_clock(&w.nodes[node]);
    repl_read_start(w.nodes[node].repl, &r->read);
}

/* Returns the number of rows. */
static uint64_t finish_read(struct reader *r, size_t node)
{
    while (!r->is_done)
        ck_assert(cluster_step(&w));
    ck_assert_int_eq(r->read.outcome.rc, BASE_OK);

    const uint64_t count = r->read.rows;
    repl_read_close(w.nodes[node].repl, &r->read);
    return count;
}

/* The stores of A and B are slow to read two rows. Meanwhile one value writes both on C, and a read
 * repair copies only the first to A and B. The slow reader is a read at SERIAL, by a client or by
 * the only one of the two that has accepted the value, or a transaction. */
TEST_LOOP(result_never_shows_a_part_of_a_write, 0, 3)
{
    const size_t node = _i == 1 ? A : Z;
    struct reader repairing, slow;
    struct wt_write t;
    start_cluster();
    hold(A, C, ALL);
    begin_read(&repairing, A, BASE_CL_ALL, 1);
    run_ms(10);

    is_slow_op = reads_table;
    held_kinds[node][C] = BROKEN;
    if (_i == 2)
        begin_transaction(node, 0, 1);
    else
        begin_read(&slow, node, BASE_CL_SERIAL, 2);
    run_ms(10);
    ck_assert_uint_eq(slow_op_count, 2);
    is_slow_op = NULL;

    hold_from(X, WRITE, ALL, 0);
    wt_init_if_not_exists(&t, X, KEY, "1");
    add_second_row(&t);
    wt_begin(&t, X);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
    hold(A, C, 0);
    ck_assert_uint_eq(finish_read(&repairing, A), 1);

    release_ops();
    run_ms(10);
    hold_from(X, 0, 0, 0);
    if (_i == 2) {
        ck_assert_int_eq(finish_transaction(node), BASE_OK);
        ck_assert_int_eq(clients[node].counters[1], clients[node].counters[2]);
    } else {
        ck_assert_uint_ne(finish_read(&slow, node), 1);
    }
    end_cluster("1");
}

/* B catches up with a row that a later write of two rows has overwritten on its peers. */
TEST(catching_up_keeps_writes_whole_without_read_repair)
{
    struct wt_write t;
    start_cluster_with((struct wt_options){.rf = 3, .read_repair = "NONE"});
    hold_from(X, 0, WRITE | DONE, 0);
    increment(X, 1);
    run_ms(20);

    wt_write_init(&t, BASE_CL_QUORUM);
    wt_add(&t, X, KEY, 1, "5", 0);
    add_second_row(&t);
    wt_begin(&t, X);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);

    wt_write_init(&t, BASE_CL_ONE);
    wt_add(&t, Y, KEY, 3, "later", 0);
    begin_conditional(&t, Y, MODEL_CONDITION_EXISTS, 1);
    ck_assert_int_eq(wt_finish(&t), BASE_OK);
    wt_write_fini(&t);
    run_ms(50);

    ck_assert_str_eq(wt_get(B, KEY, 1), "5");
    ck_assert_str_eq(wt_get(B, KEY, 2), "5");
    end_cluster("5");
}

static bool records_done(const struct repl_store_op *op)
{
    struct base_reader in = base_reader(op->group);
    struct model_mutation m;
    while (op->kind == REPL_STORE_WRITE && model_mutation_decode(&in, &m))
        if (base_uuid_equal(m.table_id, repl_paxos_done_table_id))
            return true;
    return false;
}

/* Only C accepts a value. The record of the round that supersedes it is slow, or fails. */
TEST_LOOP(superseded_value_stays_so_without_the_record, 0, 2)
{
    start_cluster();
    hold_from(X, ACCEPT, ACCEPT, 0);
    begin_transaction(X, 2, 1);
    run_ms(10);
    cluster_node_kill(&w.nodes[X], false);

    is_slow_op = records_done;
    fails_slow_ops = _i;
    hold(Y, C, ALL);
    increment(Y, 1);
    run_ms(1000);

    hold(Z, A, BROKEN);
    increment(Z, 0);
    ck_assert_int_eq(clients[Z].counters[2], 0);
    run_ms(50);
    ck_assert_str_eq(wt_get(C, KEY, 2), "");
    end_cluster("1");
}

/* The replicas complete a transaction while its coordinator's clock stands still. */
TEST(completed_transaction_is_not_run_again)
{
    start_cluster();
    hold_from(X, 0, ACCEPT, ACCEPT);
    begin_transaction(X, 1, 1);
    run_ms(10);

    cluster_node_pause(&w.nodes[X]);
    hold_from(A, 0, 0, BROKEN);
    run_ms(1500);
    increment(Y, 1);
    cluster_node_resume(&w.nodes[X]);

    hold_from(X, 0, 0, 0);
    ck_assert_int_eq(finish_transaction(X), BASE_E_UNKNOWN);
    end_cluster("2");
}

/* Each replica is a data centre. Only C accepts a transaction at SERIAL, and completes it for a
 * client at LOCAL_SERIAL while it is cut off. The coordinator later hears first from A and B. */
TEST(transaction_that_a_data_centre_completed_alone_is_not_run_again)
{
    start_cluster_with((struct wt_options){.rf = 1, .dcs = 3});
    hold_from(X, ACCEPT, ACCEPT, 0);
    begin_transaction(X, 1, 1);
    run_ms(10);
    cluster_node_pause(&w.nodes[X]);

    for (size_t from = A; from < NODES; from++)
        for (size_t to = A; to < NODES; to++)
            cluster_link(&w, from, to)->blocked = (from % 3 == C) != (to % 3 == C);
    run_ms(60000);
    clients[C].is_local = true;
    increment(C, 0);
    ck_assert_int_eq(clients[C].counters[1], 1);
    increment(Y, 0);

    cluster_heal_links(&w);
    hold_from(C, PREPARE, PREPARE, 0);
    run_ms(30000);
    ck_assert_str_eq(wt_look(A, KEY, BASE_CL_ALL), "1");

    cluster_node_resume(&w.nodes[X]);
    hold_from(X, 0, 0, ALL);
    run_ms(50);
    hold(X, C, 0);
    (void)finish_transaction(X);
    end_cluster("1");
}

/* A rival overtakes a transaction. However much later the coordinator finds out, it can retry. */
TEST(overtaken_transaction_is_run_again)
{
    start_cluster();
    hold_from(X, ACCEPT, ACCEPT, ACCEPT);
    begin_transaction(X, 1, 1);
    run_ms(1500);
    increment(Y, 1);

    hold_from(X, 0, 0, 0);
    ck_assert_int_eq(finish_transaction(X), BASE_OK);
    end_cluster("2");
}
