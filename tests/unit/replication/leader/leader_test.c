/* Tests the leader of a replicated database with scripted requests (model/database/messages.h).
 * Each message takes exactly DELAY_NS, and disks take no time. `cluster_sim --scene database` has
 * the real clients and random faults. The file is not split, because its cases are independent, and
 * all share one scripted client. */
#include "base/consistency.h"
#include "model/row/condition.h"
#include "model/row/mutation.h"
#include "model/schema/change.h"
#include "model/schema/database.h"
#include "replication/core/delta.h"
#include "replication/leader/leader_private.h"
#include "replication/paxos/paxos_private.h"
#include "ring/members.h"
#include "tests/lib/alloc_fault.h"
#include "tests/lib/make_table.h"
#include "tests/unit/replication/write/write_lib.h"

#define DELAY_NS (10 * CLUSTER_MS)
#define TRIP_NS (2 * DELAY_NS)
#define LEASE_NS MODEL_DB_LEASE_NS

enum { LEADER = 0 }; /* the node that receives the first request */

static struct base_arena arena;
static const struct model_table *head;
static struct model_db_state state; /* the latest that a reply has shown */

/* Requests. */

struct call {
    struct repl_leader_call call;
    struct base_buf bytes;
    uint64_t sent_ns, done_ns;
    struct model_db_reply reply;
    struct model_db_state state;
    struct model_db_waitlist waitlist;
    bool is_done;
};

static void on_done(struct repl_leader_call *call)
{
    struct call *c = BASE_CONTAINER(call, struct call, call);
    ck_assert(!c->is_done);
    c->is_done = true;
    c->done_ns = w.now_ns;
    if (call->result.code != BASE_OK)
        return;

    struct base_reader in = base_reader(base_buf_view(&c->bytes));
    struct base_slice data;
    ck_assert(base_get_raw(&in, sizeof c->reply, &data));
    memcpy(&c->reply, data.data, data.len);

    for (uint64_t slot; base_get_varint(&in, &slot) && base_get_bytes(&in, &data);)
        if (slot <= MODEL_DB_SLOT_WAITLIST)
            ck_assert(
                !model_db_register_decode(slot, data, slot ? (void *)&c->waitlist : &c->state));
    if (c->state.version > state.version)
        state = c->state;
}

/* Returns a call that is yet to be started. It lives until the end of the test. */
static struct call *prepare(size_t node, struct model_db_request request)
{
    struct call *c = cluster_must(base_arena_zalloc(&arena, sizeof *c));
    struct base_buf bytes;
    base_buf_init_in_arena(&bytes, &arena, SIZE_MAX / 2);
    ck_assert_int_eq(model_db_request_encode(&request, &bytes), BASE_OK);

    c->bytes = base_buf_fixed(cluster_must(base_arena_alloc(&arena, 4096)), 4096);
    c->sent_ns = w.now_ns;
    c->call = (struct repl_leader_call){.table_id = head->id,
                                        .epoch = repl_epoch(w.nodes[node].repl),
                                        .client = 1,
                                        .timeout_ns = 5 * CLUSTER_S,
                                        .request = base_buf_view(&bytes),
                                        .reply = &c->bytes,
                                        .done = on_done};
    return c;
}

static struct call *start(size_t node, struct call *c)
{
    cluster_node_sync_clock(&w.nodes[node]);
    repl_leader_call_start(w.nodes[node].repl, &c->call);
    return c;
}

static struct call *begin(size_t node, struct model_db_request request)
{
    return start(node, prepare(node, request));
}

static bool is_set(struct cluster_world *world, void *flag)
{
    (void)world;
    return *(bool *)flag;
}

static int finish(struct call *c)
{
    ck_assert_msg(cluster_run_until(&w, is_set, &c->is_done, 30 * CLUSTER_S), "there is no reply");
    return c->call.result.code;
}

static struct call *succeed(struct call *c)
{
    ck_assert_msg(finish(c) == BASE_OK, "%s", c->call.result.text);
    return c;
}

/* Repeats a request until it succeeds, as a client does. */
static struct call *insist(size_t node, struct model_db_request request)
{
    for (int attempt = 0; attempt < 100; attempt++) {
        struct call *c = begin(node, request);
        if (finish(c) == BASE_OK)
            return c;
        cluster_run(&w, 50 * CLUSTER_MS);
    }
    ck_abort_msg("the request keeps failing");
    return NULL;
}

static uint64_t get_duration(const struct call *c)
{
    return c->done_ns - c->sent_ns;
}

/* Returns the time of the world until which the client relies on the lease. */
static uint64_t get_lease_end(const struct call *c)
{
    ck_assert_uint_gt(c->reply.lease_ns, 0);
    return c->sent_ns + model_db_shorten_lease(c->reply.lease_ns);
}

static struct base_slice encode_state(const struct model_db_state *value)
{
    uint8_t *bytes = cluster_must(base_arena_alloc(&arena, MODEL_DB_REGISTER_BYTES_MAX));
    return model_db_register_encode(MODEL_DB_SLOT_STATE, value, bytes);
}

static struct model_db_request make_read(uint64_t lease)
{
    return (struct model_db_request){.kind = MODEL_DB_READ, .lease = lease};
}

static struct model_db_request make_watch(uint64_t lease, uint64_t commit_id)
{
    return (struct model_db_request){MODEL_DB_WATCH, lease, .after = commit_id,
                                     .wait_ns = LEASE_NS};
}

static struct model_db_request make_await(uint64_t writer)
{
    return (struct model_db_request){
        .kind = MODEL_DB_AWAIT, .wait_ns = MODEL_DB_WAIT_NS_MAX, .ticket = {writer, 1, ""}};
}

/* Returns the state after a commit of the holder, if there is one, that ends its turn. */
static struct model_db_state draft_commit(void)
{
    struct model_db_state next = state;
    next.version++;
    next.database_id = 1;
    next.tip.commit_id = ++next.tip.sequence;
    next.queue.tickets[0] = next.queue.tickets[1];
    next.queue.count = next.queue.count > 1;
    return next;
}

static struct model_db_request make_swap(const struct model_db_state *next)
{
    return (struct model_db_request){.kind = MODEL_DB_SWAP,
                                     .ticket = state.queue.tickets[0],
                                     .expected = encode_state(&state),
                                     .data = encode_state(next),
                                     .commit = next->tip.sequence > state.tip.sequence
                                                   ? BASE_SLICE_LIT("a commit")
                                                   : BASE_SLICE_LIT("")};
}

static struct model_db_request make_commit(void)
{
    const struct model_db_state next = draft_commit();
    return make_swap(&next);
}

static uint64_t get_holder(void)
{
    return state.queue.count ? state.queue.tickets[0].connection : 0;
}

/* Lets the leader's quiet period pass, and obtains a lease of nearly the full length. */
static struct call *take_lease(uint64_t id)
{
    cluster_run(&w, LEASE_NS);
    struct call *c = succeed(begin(LEADER, make_read(id)));
    ck_assert_uint_gt(c->reply.lease_ns, LEASE_NS * 3 / 4);
    return c;
}

/* Writes a row as a client of plain CQL does, with a clock that is `ahead_us` fast. */
static int write_directly(size_t node, unsigned slot, struct base_slice data, int64_t ahead_us,
                          bool is_conditional)
{
    const uint32_t column = head->columns[MODEL_DB_COLUMN_DATA].id;
    struct model_db_key keys[2];
    const struct base_slice ckey = model_db_encode_key(head, slot, MODEL_KEY_AT, keys);
    struct wt_write t;
    wt_write_init(&t, is_conditional ? BASE_CL_QUORUM : BASE_CL_ALL);

    struct base_buf row;
    struct model_row_builder builder;
    base_buf_init_in_arena(&row, &arena, SIZE_MAX / 2);
    cluster_node_sync_clock(&w.nodes[node]);
    ck_assert(!model_row_begin(&builder, &row, cluster_node_timestamp(&w.nodes[node]) + ahead_us) &&
              !model_row_put_value(&builder, column, data));
    model_row_end(&builder);
    ck_assert(!model_mutation_put_row(&t.mutations, head->id,
                                      model_db_encode_key(head, 0, 0, keys + 1), ckey,
                                      base_buf_view(&row)));
    t.write.spec.mutation_count = 1;

    if (is_conditional)
        ck_assert(!base_buf_put_varint(&t.condition, 1) &&
                  !model_condition_put_row(&t.condition, MODEL_CONDITION_EXISTS, ckey));
    t.write.spec.condition = base_buf_view(&t.condition);
    wt_begin(&t, node);
    const int rc = wt_finish(&t);
    wt_write_fini(&t);
    return rc;
}

/* Commits as a client of plain CQL does, with or without a condition. */
static int commit_directly(size_t node, bool is_conditional)
{
    const struct model_db_state next = draft_commit();
    return write_directly(node, MODEL_DB_SLOT_STATE, encode_state(&next), 0, is_conditional);
}

/* The fixture. */

static void tune(struct cluster_options *o)
{
    o->delay_min_ns = DELAY_NS;
    o->delay_max_ns = o->disk_max_ns = 0;
    o->late_max_ns = 100000 * CLUSTER_S;
    o->done_percent = 0;
    o->suspends = o->has_exact_timers = true;
}

static struct repli_leader *get_leader(size_t node)
{
    return LIST_FIRST(&w.nodes[node].repl->leaders->all);
}

static struct repli_instance *get_acceptor(size_t node)
{
    struct model_db_key key;
    return repli_instance_find(w.nodes[node].repl, &head->id,
                               model_db_encode_key(head, 0, 0, &key));
}

static void restart(size_t node)
{
    cluster_node_kill(&w.nodes[node], false);
    wt_start(node);
}

/* Starts a cluster whose database has one commit and a leader. */
static void set_up_cluster(const struct wt_options *options)
{
    wt_init(options);
    base_arena_init(&arena);
    head = make_table(&arena, "wt", MODEL_DATABASE_HEAD, "p id int; c slot int; r data blob");
    cluster_world_change(&w, &(struct model_change){.kind = MODEL_CHANGE_TABLE_CREATE,
                                                    .keyspace = head->keyspace,
                                                    .name = head->name,
                                                    .table_new = head,
                                                    .table_id = head->id});
    wt_start_all();
    cluster_run(&w, 5 * CLUSTER_S);

    state = (struct model_db_state){0};
    insist(LEADER, make_commit());
}

static void set_up_with(unsigned nodes, void (*tuner)(struct cluster_options *o))
{
    set_up_cluster(&(struct wt_options){.nodes = nodes, .rf = nodes, .tune = tuner});
}

static void set_up(unsigned nodes)
{
    set_up_with(nodes, tune);
}

static void tear_down(void)
{
    wt_end();
    base_arena_fini(&arena);
}

/* Writers. */

TEST_GROUP(.name = "writers", .timeout_s = 120);

TEST(a_turn_and_a_commit_take_one_round_trip_each)
{
    set_up(3);
    const uint64_t prepares = w.net.by_verb[REPL_VERB_PAXOS_PREPARE];
    for (uint64_t writer = 1; writer <= 10; writer++) {
        ck_assert_uint_eq(get_duration(succeed(begin(LEADER, make_await(writer)))), TRIP_NS);
        ck_assert_uint_eq(get_holder(), writer);
        ck_assert_uint_eq(get_duration(succeed(begin(LEADER, make_commit()))), TRIP_NS);
        ck_assert_uint_eq(state.tip.sequence, 1 + writer);
    }

    /* Each CHAIN has promised the ballot of the next. */
    ck_assert_uint_eq(w.net.by_verb[REPL_VERB_PAXOS_PREPARE], prepares);
    for (size_t node = 0; node < 3; node++)
        ck_assert_uint_eq(get_acceptor(node)->promised, get_leader(LEADER)->standing->ballot);
    tear_down();
}

TEST(a_commit_gives_the_turn_to_the_longest_waiter)
{
    enum { WRITERS = 6 };
    struct call *waits[WRITERS];
    set_up(3);
    succeed(begin(LEADER, make_await(100)));

    /* The last to arrive has waited the longest, at another leader. */
    for (size_t i = 1; i <= WRITERS; i++) {
        struct model_db_request request = make_await(1 + i % WRITERS);
        request.waited_ns = i == WRITERS ? CLUSTER_S : 0;
        waits[i % WRITERS] = begin(LEADER, request);
        cluster_run(&w, CLUSTER_MS);
    }

    for (size_t i = 0; i < WRITERS; i++) {
        ck_assert(!waits[i]->is_done);
        ck_assert_uint_eq(get_duration(succeed(begin(LEADER, make_commit()))), TRIP_NS);
        ck_assert(waits[i]->is_done);
        ck_assert_uint_eq(waits[i]->state.queue.tickets[0].connection, 1 + i);
    }
    tear_down();
}

/* Gives writer 1 a turn, and commits with the wish to keep it, through connection 7. */
static const struct call *keep_turn(size_t node)
{
    succeed(begin(LEADER, make_await(1)));

    struct model_db_state next = draft_commit();
    next.queue = state.queue;
    struct model_db_request request = make_swap(&next);
    request.wait_ns = LEASE_NS;
    request.lease = 1;
    struct call *commit = prepare(node, request);
    commit->call.connection = 7;
    return succeed(start(node, commit));
}

TEST(a_silent_writer_keeps_its_turn_while_it_is_connected)
{
    set_up(3);
    keep_turn(LEADER);
    repl_on_disconnect(w.nodes[LEADER].repl, 8);
    for (int i = 0; i < 4; i++)
        succeed(begin(LEADER, make_await(2)));
    ck_assert_uint_eq(get_holder(), 1);
    tear_down();
}

TEST(a_writer_whose_exit_the_leader_would_miss_keeps_no_turn)
{
    set_up(3);
    keep_turn(1);
    ck_assert_uint_eq(get_holder(), 0);
    tear_down();
}

/* In the second case the leader needs a new ballot, as after a schema change. */
TEST_LOOP(a_writer_that_exits_keeps_its_turn_for_its_lease_and_no_longer, 0, 2)
{
    set_up(3);
    const struct call *commit = keep_turn(LEADER);
    ck_assert_uint_eq(get_holder(), 1);
    repl_on_disconnect(w.nodes[LEADER].repl, 7);
    if (_i)
        repli_leader_reset(get_leader(LEADER));

    const struct call *wait = succeed(begin(LEADER, make_await(2)));
    ck_assert_uint_eq(get_holder(), 2);
    ck_assert_uint_ge(wait->done_ns, get_lease_end(commit));
    ck_assert_uint_le(get_duration(wait), LEASE_NS + 2 * TRIP_NS);
    tear_down();
}

TEST_LOOP(a_waiter_that_has_given_up_does_not_keep_the_turn, 0, 2)
{
    set_up(3);
    succeed(begin(LEADER, make_await(1)));
    struct model_db_request request = make_await(2);
    request.wait_ns = 0;
    succeed(begin(LEADER, request));

    /* The renewals of a long turn name the successor. */
    for (int i = 0; i < 4 * _i; i++) {
        struct model_db_state next = state;
        next.renewed_ms = ++next.version;
        succeed(begin(LEADER, make_swap(&next)));
        cluster_run(&w, LEASE_NS);
    }
    succeed(begin(LEADER, make_commit()));
    ck_assert_uint_eq(get_holder(), 2);

    for (int i = 0; i < 2; i++)
        succeed(begin(LEADER, make_await(3)));
    ck_assert_uint_eq(get_holder(), 3);
    tear_down();
}

TEST(the_turn_outlasts_the_leader)
{
    set_up(3);
    succeed(begin(LEADER, make_await(1)));
    cluster_node_kill(&w.nodes[LEADER], false);

    insist(1, make_await(2));
    ck_assert_uint_eq(get_holder(), 1);
    succeed(begin(1, make_commit()));
    ck_assert_uint_eq(state.tip.sequence, 2);
    ck_assert_uint_eq(get_holder(), 2);
    tear_down();
}

TEST(a_late_request_does_not_restore_a_turn_that_was_ended)
{
    set_up(3);
    succeed(begin(LEADER, make_await(1)));
    struct model_db_state next = state;
    next.version++;
    next.renewed_ms = 1;
    succeed(begin(LEADER, make_swap(&next)));

    next = state;
    next.version++;
    next.renewed_ms = next.queue.count = 0;
    struct model_db_request request = make_swap(&next);
    request.ticket = (struct model_db_ticket){2, 1, ""};
    succeed(begin(LEADER, request));

    succeed(begin(LEADER, make_await(1)));
    ck_assert_uint_eq(get_holder(), 0);
    tear_down();
}

/* A client of plain CQL that has seen no writer takes the turn by replacing the waitlist. */
TEST(the_first_writer_changes_the_waitlist)
{
    set_up(3);
    const struct call *wait = succeed(begin(LEADER, make_await(1)));
    ck_assert_uint_eq(wait->waitlist.version, 1);
    ck_assert_uint_eq(wait->state.admitted, 1);
    tear_down();
}

TEST(a_new_leader_does_not_queue_a_ticket_that_it_has_forwarded)
{
    set_up(3);
    succeed(begin(1, make_await(1)));
    succeed(begin(LEADER, make_commit()));
    cluster_node_kill(&w.nodes[LEADER], false);
    cluster_run(&w, LEASE_NS);

    insist(1, make_await(2));
    ck_assert_uint_eq(get_holder(), 2);
    tear_down();
}

/* A replica announces the turn of a writer as soon as it has accepted the commit before it, but not
 * if it has missed that commit. */
TEST_LOOP(a_replica_announces_a_turn_once_it_has_accepted_it, 0, 2)
{
    set_up(3);
    succeed(begin(LEADER, make_await(1)));
    struct call *wait = begin(1, make_await(2));
    cluster_run(&w, TRIP_NS);

    w.options.lost_verb = _i ? REPL_VERB_PAXOS_CHAIN : 0;
    const struct call *commit = begin(LEADER, make_commit());
    ck_assert_int_eq(finish(wait), _i ? BASE_E_UNAVAILABLE : BASE_OK);
    ck_assert(!commit->is_done);
    ck_assert_uint_eq(get_holder(), _i ? 1 : 2);
    tear_down();
}

/* The commit reaches no table but the leader's, which then fails. The second case is a canary. */
TEST_LOOP(a_chain_repeats_the_rows_that_are_not_durable, 0, 2)
{
    set_up(3);
    w.options.canary = _i ? CLUSTER_CANARY_UNREPEATED : CLUSTER_CANARY_NONE;
    w.options.lost_verb = REPL_VERB_WRITE;
    succeed(begin(LEADER, make_commit()));

    const struct model_db_history history = {.version = 1};
    uint8_t bytes[MODEL_DB_REGISTER_BYTES_MAX];
    succeed(begin(LEADER, (struct model_db_request){.kind = MODEL_DB_SWAP,
                                                    .slot = MODEL_DB_SLOT_HISTORY,
                                                    .data = model_db_register_encode(
                                                        MODEL_DB_SLOT_HISTORY, &history, bytes)}));
    cluster_node_kill(&w.nodes[LEADER], true);
    w.options.lost_verb = 0;

    ck_assert_int_eq(insist(1, make_read(0))->state.tip.sequence < 2, _i);
    tear_down();
}

static void on_read(struct repl_read *read)
{
    *(bool *)read->ctx = true;
}

static void slow_down_disks(struct cluster_options *o)
{
    tune(o);
    o->disk_max_ns = 2 * CLUSTER_MS;
}

/* Each CHAIN reaches a replica before the value of the previous one is in its table. */
TEST(a_series_of_commits_does_not_starve_a_read_of_the_table)
{
    set_up_with(3, slow_down_disks);
    struct model_db_key key;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = head->id;
    cmd.pkey = model_db_encode_key(head, 0, 0, &key);
    cmd.slices = model_slices_all;
    cmd.epoch = repl_epoch(w.nodes[1].repl);

    for (int i = 0; i < 10; i++) {
        bool is_done = false;
        struct repl_read read = {
            .cmd = &cmd,
            .table = model_schema_table_by_id(repl_schema(w.nodes[1].repl), head->id),
            .consistency = BASE_CL_QUORUM,
            .page_rows_max = 5000,
            .done = on_read,
            .ctx = &is_done};
        cluster_node_sync_clock(&w.nodes[1]);
        repl_read_start(w.nodes[1].repl, &read);

        const uint64_t before = state.tip.sequence;
        while (!is_done)
            succeed(begin(LEADER, make_commit()));
        ck_assert_msg(read.outcome.rc == BASE_OK, "%s", read.outcome.err.text);
        ck_assert_uint_le(state.tip.sequence - before, 8);
        repl_read_close(w.nodes[1].repl, &read);
    }
    tear_down();
}

/* Leases. */

TEST_GROUP(.name = "leases", .timeout_s = 120);

TEST(a_read_needs_a_round_only_if_it_distrusts_the_clock)
{
    set_up(3);
    struct model_db_request request = make_read(0);
    ck_assert_uint_eq(get_duration(succeed(begin(LEADER, request))), 0);

    request.distrusts_clock = true;
    ck_assert_uint_eq(get_duration(succeed(begin(LEADER, request))), TRIP_NS);
    tear_down();
}

TEST(a_commit_waits_until_a_reader_has_ended_its_lease)
{
    set_up(3);
    take_lease(1);
    const struct call *watch = begin(LEADER, make_watch(1, 1));
    struct call *commit = begin(LEADER, make_commit());
    ck_assert(watch->is_done && !watch->reply.lease_ns);

    cluster_run(&w, 2 * TRIP_NS);
    begin(LEADER, (struct model_db_request){.kind = MODEL_DB_WATCH, .ended_lease = 1});
    ck_assert_uint_eq(get_duration(succeed(commit)), 3 * TRIP_NS);
    tear_down();
}

/* Other readers die too, during the wait. */
TEST_LOOP(dead_readers_delay_one_commit_by_at_most_a_lease, 0, 4)
{
    set_up(3);
    const struct call *read = take_lease(1);
    struct call *commit = begin(LEADER, make_commit());
    for (uint64_t id = 2; !commit->is_done; id++) {
        cluster_run(&w, (uint64_t)(55 + 35 * _i) * CLUSTER_MS);
        begin(LEADER, make_read(id));
    }

    ck_assert_uint_gt(succeed(commit)->done_ns - TRIP_NS, get_lease_end(read));
    ck_assert_uint_le(get_duration(commit), LEASE_NS + TRIP_NS);
    tear_down();
}

TEST(a_hostile_reader_loses_its_leases)
{
    uint64_t delay_ns = 0;
    set_up(3);
    for (uint64_t id = 1; id <= 30; id++) {
        cluster_run(&w, LEASE_NS);
        succeed(begin(LEADER, make_read(id)));
        delay_ns += get_duration(succeed(begin(LEADER, make_commit()))) - TRIP_NS;
    }
    ck_assert_uint_gt(delay_ns, LEASE_NS / 2);
    ck_assert_uint_le(delay_ns, 3 * LEASE_NS);

    struct call *other = prepare(LEADER, make_read(100));
    other->call.client = 2;
    ck_assert_uint_gt(succeed(start(LEADER, other))->reply.lease_ns, 0);
    tear_down();
}

TEST(one_client_has_a_limited_share_of_the_leases_and_of_the_waiting_reads)
{
    set_up(3);
    take_lease(1);
    for (uint64_t id = 2; id <= REPLI_LEADER_SHARE_MAX + 1; id++)
        ck_assert_int_eq(!succeed(begin(LEADER, make_read(id)))->reply.lease_ns,
                         id > REPLI_LEADER_SHARE_MAX);
    for (int i = 0; i <= 2 * REPLI_LEADER_SHARE_MAX; i++)
        ck_assert_int_eq(begin(LEADER, make_watch(1, 1))->is_done, i == 2 * REPLI_LEADER_SHARE_MAX);

    succeed(begin(LEADER, make_commit()));
    ck_assert_uint_eq(w.nodes[LEADER].repl->stats.leases_recalled, REPLI_LEADER_SHARE_MAX);
    tear_down();
}

/* The reader asks the other replicas whenever the leader's lease has ended. */
TEST_LOOP(a_reader_does_not_take_the_ballot_between_two_commits, 0, 2)
{
    const struct model_db_request request = {.kind = _i ? MODEL_DB_LIST : MODEL_DB_READ};
    set_up(3);
    for (size_t i = 0; i < 20; i++) {
        finish(begin(1 + i % 2, request));
        finish(begin(2 - i % 2, request));
        ck_assert_uint_eq(get_duration(succeed(begin(LEADER, make_commit()))), TRIP_NS);
        cluster_run(&w, 2 * LEASE_NS);
    }
    ck_assert_uint_eq(w.nodes[LEADER].repl->stats.leader_changes, 1);
    tear_down();
}

TEST(readers_are_not_charged_for_a_commit_that_has_given_up)
{
    set_up(3);
    take_lease(1);
    struct call *commit = prepare(LEADER, make_commit());
    commit->call.timeout_ns = DELAY_NS;
    ck_assert_int_eq(finish(start(LEADER, commit)), BASE_E_UNAVAILABLE);

    for (uint64_t id = 2; id < 10; id++)
        take_lease(id);
    tear_down();
}

/* The duplicate of a READ arrives after its lease has expired, and after a commit. */
TEST(a_watch_does_not_extend_a_lease_across_a_commit)
{
    set_up(3);
    take_lease(1);
    ck_assert_uint_gt(succeed(begin(LEADER, make_watch(1, 1)))->reply.lease_ns, 0);
    succeed(begin(LEADER, make_commit()));

    take_lease(1);
    ck_assert_uint_eq(succeed(begin(LEADER, make_watch(1, 1)))->reply.lease_ns, 0);
    tear_down();
}

/* The leader is cut off or dead, and the acceptors may have restarted. With one replica, a
 * conditional write does not use Paxos. */
TEST_LOOP(another_proposer_waits_for_the_lease, 0, 4)
{
    const unsigned nodes = _i < 2 ? 3 : 1;
    set_up(nodes);
    const struct call *read = take_lease(1);
    if (nodes > 1)
        wt_isolate(LEADER, true);
    for (size_t node = nodes > 1; _i % 2 && node < nodes; node++)
        restart(node);

    while (commit_directly(nodes - 1, true) != BASE_OK)
        cluster_run(&w, CLUSTER_MS);
    ck_assert_uint_gt(w.now_ns - (nodes > 1 ? TRIP_NS : 0), get_lease_end(read));
    tear_down();
}

TEST(another_proposer_does_not_wait_for_an_unused_lease)
{
    set_up(3);
    const uint64_t began_ns = w.now_ns;
    ck_assert_int_eq(commit_directly(1, true), BASE_OK);
    ck_assert_uint_lt(w.now_ns - began_ns, LEASE_NS * 3 / 4);
    ck_assert_uint_eq(insist(LEADER, make_await(1))->state.tip.sequence, 2);
    tear_down();
}

TEST(a_plain_write_makes_the_leader_read_again)
{
    set_up(3);
    take_lease(1);
    const struct call *watch = begin(LEADER, make_watch(1, 1));
    ck_assert_int_eq(commit_directly(1, false), BASE_OK);

    cluster_run(&w, CLUSTER_MS);
    ck_assert(watch->is_done && !watch->reply.lease_ns);
    ck_assert_uint_eq(insist(LEADER, make_read(0))->state.tip.sequence, 2);
    tear_down();
}

/* The acquisition does not read the log, but must learn its timestamps. Otherwise an old row in the
 * slot of the next commit would hide that commit. */
TEST(a_commit_supersedes_a_row_of_the_log_from_the_future)
{
    const unsigned slot = MODEL_DB_SLOT_LOG + 1;
    const int64_t hour_us = INT64_C(3600000000);
    set_up(3);
    const int64_t future_us = cluster_node_timestamp(&w.nodes[1]) + hour_us;
    ck_assert_int_eq(write_directly(1, slot, BASE_SLICE_LIT("old"), hour_us + 1000000, false),
                     BASE_OK);

    ck_assert_uint_eq(insist(LEADER, make_commit())->state.tip.sequence, 2);
    ck_assert_int_gt(get_leader(LEADER)->rows[slot].ts_us, future_us + 1000000);
    tear_down();
}

static char logged[4096];

static void append_line(struct base_log *log, enum base_log_level level, const char *text)
{
    (void)log;
    (void)level;
    snprintf(logged + strlen(logged), sizeof logged - strlen(logged), "%s\n", text);
}

TEST(the_debug_log_shows_why_a_ballot_was_replaced_and_omits_the_rounds)
{
    static const char *const lines[] = {"database wt: standing ballot",
                                        "is broken: a write has bypassed Paxos", "ready -> none",
                                        "none -> acquiring", "acquiring -> ready"};
    static struct base_log log;
    set_up(3);
    base_log_init(&log, BASE_LOG_DEBUG, append_line);
    w.nodes[LEADER].repl->ports.log = &log;
    ck_assert_int_eq(commit_directly(1, false), BASE_OK);
    insist(LEADER, make_await(1));

    const char *at = logged;
    for (size_t i = 0; i < BASE_COUNT(lines); i++)
        ck_assert_msg((at = strstr(at, lines[i])), "no \"%s\" in: %s", lines[i], logged);
    ck_assert_ptr_null(strstr(logged, "writing"));
    tear_down();
}

/* The second case is a canary, in which the leader's uptime stops too. */
TEST_LOOP(a_suspension_ends_the_lease_of_the_leader, 0, 2)
{
    set_up(3);
    take_lease(1);
    wt_isolate(LEADER, true);
    cluster_node_pause(&w.nodes[LEADER]);
    while (commit_directly(1, true) != BASE_OK)
        cluster_run(&w, CLUSTER_MS);

    cluster_node_resume(&w.nodes[LEADER]);
    if (_i)
        w.nodes[LEADER].suspended_ns = 0;
    ck_assert_int_eq(finish(begin(LEADER, make_read(2))) == BASE_OK, _i);
    tear_down();
}

static void on_changed(struct repl_change *change)
{
    *(bool *)change->ctx = true;
}

/* The cases are DROP and TRUNCATE, on three nodes, on one, and on one that has just restarted. */
TEST_LOOP(a_removal_of_the_head_is_confirmed_after_the_leases, 0, 6)
{
    const size_t node = _i < 2 ? 1 : LEADER;
    set_up(_i < 2 ? 3 : 1);
    const struct call *read = take_lease(1);
    if (_i >= 4)
        restart(node);
    while (repl_stage(w.nodes[node].repl) != REPL_MEMBER)
        cluster_step(&w);

    bool is_done = false;
    cluster_node_sync_clock(&w.nodes[node]);
    const struct model_change body = {.kind = _i % 2 ? MODEL_CHANGE_TABLE_TRUNCATE
                                                     : MODEL_CHANGE_TABLE_DROP,
                                      .expected_epoch = repl_epoch(w.nodes[node].repl),
                                      .keyspace = head->keyspace,
                                      .name = head->name,
                                      .table_id = head->id,
                                      .time_us = cluster_node_timestamp(&w.nodes[node])};
    struct repl_change change = {
        .change = &body, .agreed = true, .done = on_changed, .ctx = &is_done};
    repl_change_start(w.nodes[node].repl, &change);

    ck_assert(cluster_run_until(&w, is_set, &is_done, 30 * CLUSTER_S));
    ck_assert_int_eq(change.outcome.rc, BASE_OK);
    ck_assert_uint_gt(w.now_ns, get_lease_end(read));
    ck_assert_uint_lt(w.now_ns, get_lease_end(read) + LEASE_NS);

    /* A writer of the old head is refused. */
    struct call *commit = prepare(LEADER, make_commit());
    commit->call.epoch = read->call.epoch;
    ck_assert_int_eq(finish(start(LEADER, commit)), BASE_E_STALE);
    tear_down();
}

/* Several data centres. The even nodes are in dc1, as is the client, and the odd ones in dc2. */

TEST_GROUP(.name = "regions", .timeout_s = 120);

enum { FAR = 1, MEMBERS = 6, CLIENT = MEMBERS, COMMIT_LEN = 12000 };
#define OCEAN_NS (300 * CLUSTER_MS) /* the round trip */

static void tune_regions(struct cluster_options *o)
{
    tune(o);
    o->dc_delay_ns = OCEAN_NS / 2 - DELAY_NS;
}

static void set_up_regions(unsigned nodes)
{
    set_up_cluster(&(struct wt_options){.nodes = nodes,
                                        .coordinator_only_count = 1,
                                        .dcs = 2,
                                        .rf = nodes / 2,
                                        .tune = tune_regions});
}

/* Gives the keyspace this many replicas in each data centre, without waiting for the move. */
static void replicate(struct base_slice keyspace, enum model_change_kind kind, const char *dc1,
                      const char *dc2)
{
    const struct model_option options[] = {
        {BASE_SLICE_LIT("class"), BASE_SLICE_LIT("NetworkTopologyStrategy")},
        {BASE_SLICE_LIT("dc1"), base_slice_str(dc1)},
        {BASE_SLICE_LIT("dc2"), base_slice_str(dc2)}};
    const struct model_keyspace changed = {
        .name = keyspace, .replication = {options, dc2[0] ? 3 : 2}, .durable_writes = true};
    wt_change(LEADER,
              &(struct model_change){.kind = kind, .keyspace = keyspace, .keyspace_new = &changed});
}

/* Obtains a lease of at least three round trips, for a reader that is across the ocean. */
static struct call *take_long_lease(size_t node)
{
    struct call *c = NULL;
    for (uint64_t id = 1; !c || c->reply.lease_ns < 3 * OCEAN_NS; id++) {
        struct model_db_request request = make_read(id);
        request.ended_lease = id - 1;
        request.waited_ns = OCEAN_NS;
        ck_assert_uint_le(id, 10);
        cluster_run(&w, LEASE_NS);
        c = insist(node, request);
    }
    return c;
}

static bool is_leading(size_t node)
{
    return get_leader(node) && get_leader(node)->standing->phase > REPLI_STANDING_ACQUIRING;
}

/* The reader is on either side. The leader's majority is across the ocean, or beside it. */
TEST_LOOP(a_lease_has_no_gaps_across_an_ocean, 0, 4)
{
    const size_t node = (size_t)_i % 2;
    set_up_regions(MEMBERS);
    if (_i >= 2)
        replicate(head->keyspace, MODEL_CHANGE_KEYSPACE_ALTER, "3", "2");
    cluster_run(&w, 10 * CLUSTER_S);
    insist(LEADER, make_commit());

    const struct call *held = take_long_lease(node);
    struct model_db_request watch;
    ck_assert(model_db_request_decode(held->call.request, &watch));
    watch = make_watch(watch.lease, state.tip.commit_id);
    watch.waited_ns = node == FAR ? OCEAN_NS : 0;

    for (const uint64_t end_ns = w.now_ns + 10 * CLUSTER_S; w.now_ns < end_ns;) {
        const struct call *next = succeed(begin(node, watch));
        ck_assert_uint_lt(w.now_ns, get_lease_end(held));
        held = next;
    }

    /* The reader dies. */
    const struct call *commit = succeed(begin(LEADER, make_commit()));
    ck_assert_uint_gt(w.now_ns, get_lease_end(held));
    ck_assert_uint_lt(get_duration(commit), 7 * OCEAN_NS);
    tear_down();
}

/* The only replica restarts, and the other data centre may have left just before. */
TEST_LOOP(a_restarted_acceptor_waits_for_a_long_lease, 0, 2)
{
    set_up_regions(2);
    replicate(head->keyspace, MODEL_CHANGE_KEYSPACE_ALTER, "1", "");
    cluster_run(&w, 10 * CLUSTER_S);
    w.options.dc_delay_ns = 0;

    const struct call *read = take_long_lease(LEADER);
    if (_i)
        wt_begin_leave(FAR);
    while (_i && w.nodes[LEADER].repl->has_several_dcs)
        cluster_step(&w);
    restart(LEADER);
    ck_assert(w.nodes[LEADER].repl->has_several_dcs == !_i);
    ck_assert_uint_lt(w.now_ns + 2 * LEASE_NS, get_lease_end(read));

    insist(LEADER, make_commit());
    ck_assert_uint_gt(w.now_ns, get_lease_end(read));
    tear_down();
}

TEST(only_a_move_of_a_head_makes_its_acceptors_wait_for_a_long_lease)
{
    const struct base_slice other = BASE_SLICE_LIT("other");
    set_up_regions(MEMBERS);
    replicate(other, MODEL_CHANGE_KEYSPACE_CREATE, "1", "1");

    for (int moves_head = 0; moves_head < 2; moves_head++) {
        const struct repl *repl = w.nodes[LEADER].repl;
        const uint64_t before_ns = repl->paxos->unknown_leases_until_ns;
        replicate(moves_head ? head->keyspace : other, MODEL_CHANGE_KEYSPACE_ALTER, "2", "2");
        while (repl->paxos->unknown_leases_until_ns == before_ns)
            cluster_step(&w);

        const uint64_t until_ns = repl->paxos->unknown_leases_until_ns;
        ck_assert_int_eq(until_ns > repli_now(repl) + OCEAN_NS, moves_head);
        cluster_run(&w, 10 * CLUSTER_S);
    }
    tear_down();
}

/* The commits come through one replica, or through all three. */
TEST_LOOP(the_leader_moves_to_the_data_centre_of_all_commits, 0, 2)
{
    set_up_regions(MEMBERS);
    for (size_t i = 0; i < 10; i++)
        succeed(begin(FAR + (_i ? 2 * (i % 3) : 0), make_commit()));
    ck_assert(!is_leading(LEADER));

    /* Readers do not take it back. */
    for (int i = 0; i < 3; i++) {
        cluster_run(&w, 10 * CLUSTER_S);
        succeed(begin(LEADER, make_read(0)));
        ck_assert(!is_leading(LEADER));
    }
    ck_assert_uint_lt(get_duration(succeed(begin(FAR, make_commit()))), OCEAN_NS + 4 * TRIP_NS);
    tear_down();
}

TEST(the_leader_stays_between_writers_on_both_sides)
{
    set_up_regions(MEMBERS);
    const uint64_t prepares = w.net.by_verb[REPL_VERB_PAXOS_PREPARE];
    for (size_t i = 0; i < 40; i++) {
        succeed(begin(i % 5 ? FAR : LEADER + 2, make_commit()));
        cluster_run(&w, i % 3 * CLUSTER_S);
    }

    ck_assert(is_leading(LEADER));
    ck_assert_uint_eq(w.net.by_verb[REPL_VERB_PAXOS_PREPARE], prepares);
    tear_down();
}

TEST(a_driver_learns_the_place_of_the_leader_in_its_own_data_centre)
{
    set_up_regions(MEMBERS);
    for (size_t leader = 0; leader < MEMBERS; leader++) {
        cluster_run(&w, 61 * CLUSTER_S);
        struct call *c = prepare(leader, make_read(0));
        c->call.connection = 1;
        succeed(start(leader, c));

        const struct repl *repl = w.nodes[leader].repl;
        const uint16_t *replica = repli_leader_get_replicas(w.nodes[leader].repl, head)->members;
        uint64_t place = 1;
        for (; *replica != repli_self_index(repl); replica++)
            place += !repli_is_remote(repl, &repl->ring->members[*replica]);
        ck_assert_uint_eq(c->reply.replica, place);
    }
    tear_down();
}

TEST(the_other_side_takes_over_from_a_dead_leader)
{
    set_up_regions(MEMBERS);
    take_long_lease(FAR);
    cluster_run(&w, LEASE_NS);
    cluster_node_kill(&w.nodes[LEADER], false);

    const uint64_t began_ns = w.now_ns;
    insist(FAR, make_await(1));
    ck_assert_uint_lt(w.now_ns - began_ns, 12 * OCEAN_NS);
    tear_down();
}

/* Commits random bytes through the node, which asks for the replica `leader`. */
static void commit_noise(size_t node, size_t leader)
{
    struct model_db_request request = make_commit();
    uint8_t *noise = cluster_must(base_arena_alloc(&arena, COMMIT_LEN));
    for (size_t i = 0; i < COMMIT_LEN; i++)
        noise[i] = (uint8_t)rng_below(&w.rng, 256);
    request.commit = base_slice(noise, COMMIT_LEN);

    struct call *c = prepare(node, request);
    const struct ring_set *replicas = repli_leader_get_replicas(w.nodes[LEADER].repl, head);
    while (replicas->members[c->call.replica] != repli_self_index(w.nodes[leader].repl))
        c->call.replica++;
    succeed(start(node, c));
}

/* The writer is beside the leader, at a replica across the ocean, or a client across the ocean. */
TEST_LOOP(a_commit_crosses_the_ocean_once, 0, 3)
{
    static const size_t writers[] = {FAR, LEADER, CLIENT};
    enum { COMMITS = 6 };
    set_up_regions(MEMBERS);
    while (!is_leading(FAR))
        succeed(begin(FAR, make_commit()));

    const uint64_t before = w.net.bytes_between_dcs;
    for (int i = 0; i < COMMITS; i++)
        commit_noise(writers[_i], FAR);
    cluster_run(&w, CLUSTER_S);
    ck_assert_uint_gt(w.net.bytes_between_dcs - before, COMMITS * COMMIT_LEN);
    ck_assert_uint_lt(w.net.bytes_between_dcs - before, COMMITS * COMMIT_LEN * 3 / 2);
    tear_down();
}

/* The write of the value arrives late, as it does on a connection that is still cold. */
TEST(acceptors_do_not_recover_the_value_of_a_distant_leader_during_its_lease)
{
    set_up_regions(MEMBERS);
    succeed(begin(LEADER, make_commit()));

    const uint64_t prepares = w.net.by_verb[REPL_VERB_PAXOS_PREPARE];
    w.options.dc_delay_ns *= 3;
    succeed(begin(LEADER, make_commit()));
    w.options.dc_delay_ns /= 3;
    cluster_run(&w, 5 * CLUSTER_S);
    ck_assert_uint_eq(w.net.by_verb[REPL_VERB_PAXOS_PREPARE], prepares);
    tear_down();
}

/* The bases of the other side are missing, or have the right length and other bytes. */
TEST_LOOP(a_relay_with_other_bases_gets_the_plain_request, 0, 2)
{
    set_up_regions(MEMBERS);
    commit_noise(LEADER, LEADER);
    for (size_t node = FAR; node < MEMBERS; node += 2) {
        const struct base_buf *base = &w.nodes[node].repl->bases->bytes[REPLI_BASE_CHAIN];
        memset(base->data, 0, base->len);
        if (_i)
            repli_delta_close(w.nodes[node].repl);
    }

    commit_noise(LEADER, LEADER);
    ck_assert_uint_gt(w.nodes[LEADER].repl->plain_until_ns, 0);

    size_t count = 0;
    const struct base_slice sent = base_buf_view(w.nodes[LEADER].repl->bases->bytes);
    for (size_t node = FAR; node < MEMBERS; node += 2)
        count += w.nodes[node].repl->bases &&
                 base_slice_equal(base_buf_view(w.nodes[node].repl->bases->bytes), sent);
    ck_assert_uint_gt(count, 0);
    tear_down();
}

/* Failures. */

TEST_GROUP(.name = "failures", .timeout_s = 120);

/* The leader still reaches its peers, and a reader or a writer keeps it at work. */
TEST_LOOP(an_unreachable_leader_is_replaced_and_follows_its_successor, 0, 4)
{
    const struct model_db_request local = {.kind = _i % 2 ? MODEL_DB_LEAVE : MODEL_DB_READ};
    set_up(3);
    w.options.refused_percent = _i < 2 ? 0 : 100;
    for (size_t node = 1; node < 3; node++)
        cluster_link(&w, node, LEADER)->drops_requests = true;

    for (int i = 0; i < 100 && state.tip.sequence < 31; i++) {
        struct call *commit = begin(1, make_commit());
        while (!commit->is_done) {
            begin(LEADER, local);
            cluster_run(&w, 2 * TRIP_NS);
        }
        ck_assert_uint_le(get_duration(commit), state.tip.sequence > 2 ? TRIP_NS : CLUSTER_S);
    }
    ck_assert_uint_eq(succeed(begin(LEADER, local))->state.tip.sequence, 31);
    ck_assert_uint_eq(w.nodes[1].repl->stats.leader_changes, 1);
    tear_down();
}

/* The old leader's connections are refused, so it keeps promising higher ballots to itself. */
TEST(a_node_that_reaches_no_peer_does_not_outbid_the_leader)
{
    set_up(3);
    w.options.refused_percent = 100;
    for (size_t node = 1; node < 3; node++)
        cluster_link(&w, LEADER, node)->drops_requests = true;
    cluster_link(&w, 2, 1)->slow = 2; /* so that the refusal arrives first */
    cluster_run(&w, LEASE_NS);

    for (int i = 0; i < 20; i++) {
        begin(LEADER, (struct model_db_request){.kind = MODEL_DB_LEAVE});
        ck_assert_uint_le(get_duration(succeed(begin(1, make_commit()))), 2 * LEASE_NS);
    }
    tear_down();
}

/* The leader applies the commit, but its replies are lost. */
TEST(a_commit_that_is_taken_back_from_a_leader_is_not_reported_as_refused)
{
    set_up(3);
    cluster_link(&w, LEADER, 1)->blocked = true;
    ck_assert_int_eq(finish(begin(1, make_commit())), BASE_E_UNKNOWN);
    ck_assert_uint_eq(insist(2, make_read(0))->state.tip.sequence, 2);
    tear_down();
}

TEST(malformed_requests_change_nothing)
{
    set_up(3);
    const size_t len = prepare(LEADER, make_commit())->call.request.len;
    for (size_t cut = 0; cut < len; cut += 7) {
        struct call *c = prepare(LEADER, make_commit());
        c->call.request.len = cut;
        ck_assert_int_eq(finish(start(LEADER, c)), BASE_E_INVALID);
    }

    const struct model_db_request invalid[] = {{.kind = MODEL_DB_SWAP + 1},
                                               {.kind = MODEL_DB_SWAP, .slot = MODEL_DB_SLOT_LOG},
                                               {.kind = MODEL_DB_AWAIT, .wait_ns = UINT64_MAX}};
    for (size_t i = 0; i < BASE_COUNT(invalid); i++)
        ck_assert_int_eq(finish(begin(LEADER, invalid[i])), BASE_E_INVALID);

    struct model_db_request request = make_commit();
    request.data.len--;
    ck_assert_int_eq(finish(begin(LEADER, request)), BASE_E_BUSY);
    request.expected.len--;
    ck_assert_int_eq(finish(begin(LEADER, request)), BASE_E_CONDITION);

    struct call *elsewhere = prepare(LEADER, make_read(0));
    elsewhere->call.table_id = wt_table->id;
    ck_assert_int_eq(finish(start(LEADER, elsewhere)), BASE_E_STALE);
    ck_assert_uint_eq(succeed(begin(LEADER, make_read(0)))->state.version, 1);
    tear_down();
}

static bool has_only_reserve(struct repl_store *store, size_t bytes, bool may_use_reserve)
{
    (void)store, (void)bytes;
    return may_use_reserve;
}

static void ignore_refusal(struct repl_store *store, size_t bytes)
{
    (void)store, (void)bytes;
}

/* The disk of the leader is full, or those of its peers. Only the client's own conditional write
 * can then tell for certain that nothing was committed. */
TEST_LOOP(full_disks_make_the_leader_decline_commits_but_not_turns, 0, 2)
{
    struct repl_store_ops full = cluster_store_ops;
    full.has_space = has_only_reserve;
    full.note_refusal = ignore_refusal;
    set_up(3);
    for (size_t node = 0; node < 3; node++)
        if ((node != LEADER) == _i)
            w.nodes[node].store_port.ops = &full;

    if (_i)
        ck_assert_int_eq(finish(begin(LEADER, make_commit())), BASE_E_UNKNOWN);
    insist(LEADER, make_await(1));
    ck_assert_uint_eq(get_holder(), 1);
    ck_assert_int_eq(finish(begin(LEADER, make_commit())), BASE_E_BUSY);
    tear_down();
}

/* The leader drains, or is closed at once. */
TEST_LOOP(a_node_that_stops_ends_the_requests_that_it_holds, 0, 2)
{
    set_up(3);
    succeed(begin(LEADER, make_await(1)));
    take_lease(1);
    struct call *forwarded = begin(1, make_await(2));
    cluster_run(&w, DELAY_NS);
    struct call *held[] = {begin(LEADER, make_await(3)), begin(LEADER, make_watch(1, 1)),
                           begin(LEADER, make_commit())};

    if (_i == 0) {
        repl_drain(w.nodes[LEADER].repl);
        cluster_run(&w, DELAY_NS);
        ck_assert(forwarded->is_done);
    } else {
        cluster_node_stop(&w.nodes[LEADER]);
    }
    for (size_t i = 0; i < BASE_COUNT(held); i++)
        ck_assert(held[i]->is_done);
    ck_assert_int_ne(finish(forwarded), BASE_OK);

    ck_assert_uint_eq(insist(1, make_read(0))->state.tip.sequence, 1);
    tear_down();
}

static void limit_clock_error(struct cluster_options *o)
{
    tune(o);
    o->config.clock_fail_ns = CLUSTER_S;
}

TEST(a_leader_with_a_wrong_clock_serves_other_coordinators)
{
    set_up_with(3, limit_clock_error);
    sim_clock_jump_wall(&w.nodes[LEADER].clock, 100000000);
    for (int i = 0; i < 200; i++) {
        cluster_run(&w, LEASE_NS / 4);
        succeed(begin(1, make_commit()));
    }

    ck_assert_uint_eq(get_leader(LEADER)->standing->phase, REPLI_STANDING_READY);
    ck_assert_int_eq(finish(begin(LEADER, make_commit())), BASE_E_UNAVAILABLE);
    tear_down();
}

TEST(an_idle_leader_is_freed)
{
    set_up(3);
    take_lease(1);
    cluster_run(&w, 60 * CLUSTER_S);
    for (size_t node = 0; node < 3; node++)
        ck_assert(!get_leader(node) && !get_acceptor(node) && repl_is_idle(w.nodes[node].repl));
    tear_down();
}

/* The simulated ports abort without memory, so the failures end when a request first uses one. */
static bool has_failed;

static int send_unharmed(struct repl_transport *t, struct base_slice address, struct base_uuid to,
                         enum repl_lane lane, const struct base_message *message)
{
    has_failed |= alloc_fault_clear();
    return cluster_transport_ops.send(t, address, to, lane, message);
}

static enum repl_progress submit_unharmed(struct repl_store *store, struct repl_store_op *op)
{
    has_failed |= alloc_fault_clear();
    return cluster_store_ops.submit(store, op);
}

/* The request is a commit at the leader, at a replica that forwards it, or at a new leader. */
TEST_LOOP(a_commit_without_memory_reports_its_outcome, 0, 3)
{
    const size_t node = _i ? 1 : LEADER;
    struct repl_transport_ops transport = cluster_transport_ops;
    struct repl_store_ops store = cluster_store_ops;
    transport.send = send_unharmed;
    store.submit = submit_unharmed;
    set_up(3);
    w.nodes[node].transport.ops = &transport;
    w.nodes[node].store_port.ops = &store;

    uint64_t k = 0;
    do {
        if (_i == 2)
            cluster_run(&w, 31 * CLUSTER_S);
        const uint64_t before = state.tip.sequence;
        struct call *c = prepare(node, make_commit());
        has_failed = false;
        alloc_fault_set(k++, 1);
        start(node, c);
        has_failed |= alloc_fault_clear();

        const int rc = finish(c);
        insist(LEADER, make_read(0));
        ck_assert(rc == BASE_OK || has_failed);
        ck_assert(rc == BASE_E_UNKNOWN || state.tip.sequence == before + (rc == BASE_OK));
    } while (has_failed);

    ck_assert_uint_gt(k, 2);
    tear_down();
}
