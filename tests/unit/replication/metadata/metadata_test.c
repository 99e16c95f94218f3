/* Tests consensus, catch-up and restarts in the metadata log. Guards against different schemas at
 * one epoch, a lost acknowledged change, a vote lost in a restart, a change made by a minority, and
 * a node that never catches up. */
#include <math.h>
#include <stdio.h>

#include "lsm/catalog/catalog.h"
#include "replication/metadata/metadata_private.h"
#include "replication/replication.h"
#include "tests/lib/ck.h"
#include "tests/unit/replication/metadata/log_lib.h"

static void begin_keeping(unsigned nodes, uint64_t entries)
{
    struct cluster_options o;
    cluster_options_init(&o);
    o.config.metadata_log_entries = entries;
    o.nodes = nodes;
    o.seeds = 1;
    o.stores = false;
    o.config.num_tokens = 4;
    log_world_begin(&o, true);
    log_start_all();
    log_run_until_all_serve(CLUSTER_S);
    cluster_run(&lw.w, 3 * CLUSTER_S); /* lets all nodes discover each other */
}

static void begin(unsigned nodes)
{
    begin_keeping(nodes, 1000);
}

static void expect(const struct log_change *c, int rc)
{
    ck_assert_msg(c->change.outcome.rc == rc, "%s: %s: %s", c->name,
                  base_err_describe(c->change.outcome.rc), c->change.outcome.err.text);
}

TEST_GROUP(.timeout_s = 120);

TEST(a_change_reaches_all)
{
    begin(5);
    struct log_change *c = log_create(3, "zoo");
    log_run_until_done(c);
    expect(c, BASE_OK);
    ck_assert_uint_eq(c->change.epoch, log_epoch(3));
    ck_assert(log_has_keyspace(3, "zoo"));
    log_run_until_even(2 * CLUSTER_S);
    for (size_t i = 0; i < 5; i++)
        ck_assert(log_has_keyspace(i, "zoo"));
    c = log_create(1, "zoo");
    log_run_until_done(c);
    expect(c, BASE_E_EXISTS);
    log_world_end();
}

/* The entries differ only in the proposal id, because CREATE KEYSPACE contains no other id. */
TEST(two_that_create_the_same_get_one_and_one_error)
{
    for (uint64_t gap = 0; gap < 40; gap++) {
        begin(3);
        struct log_change *a = log_create(0, "zoo");
        cluster_run(&lw.w, gap * CLUSTER_MS / 8);
        struct log_change *b = log_create(2, "zoo"), *d = log_create(2, "zoo");
        for (int i = 0; i < 3; i++)
            log_run_until_done(i == 0 ? a : i == 1 ? b : d);
        unsigned won = 0;
        const struct log_change *all[] = {a, b, d};
        for (int i = 0; i < 3; i++) {
            int rc = all[i]->change.outcome.rc;
            ck_assert_msg(rc == BASE_OK || rc == BASE_E_STALE || rc == BASE_E_EXISTS, "%s",
                          base_err_describe(rc));
            won += rc == BASE_OK;
            /* Even after STALE the winning entry is applied, so the client can analyse again. */
            ck_assert(log_has_keyspace(all[i]->node, "zoo"));
        }
        ck_assert_uint_eq(won, 1);
        log_world_end();
    }
}

TEST(a_minority_changes_nothing_and_says_so)
{
    begin(3);
    uint64_t epoch = log_epoch(0);
    cluster_node_kill(&lw.w.nodes[1], false);
    cluster_node_kill(&lw.w.nodes[2], true);
    struct log_change *c = log_create(0, "zoo");
    log_run_until_done(c);
    expect(c, BASE_E_UNAVAILABLE);
    ck_assert_uint_eq(c->change.outcome.required, 2);
    ck_assert_uint_eq(c->change.outcome.alive, 1);
    ck_assert_ptr_nonnull(strstr(c->change.outcome.err.text,
                                 "(2 of 3) of the metadata log's voters; not responding"));
    ck_assert_ptr_nonnull(strstr(c->change.outcome.err.text, lw.w.nodes[1].address));
    log_start(1);
    cluster_run(&lw.w, 5 * CLUSTER_S);
    ck_assert_uint_eq(log_epoch(0), epoch); /* a refused change never applies later */
    c = log_create(1, "ark");
    log_run_until_done(c);
    expect(c, BASE_OK);
    ck_assert(!log_has_keyspace(1, "zoo"));
    log_world_end();
}

TEST(partitioned_node_catches_up)
{
    begin(5);
    cluster_node_kill(&lw.w.nodes[4], false);
    log_isolate(3, true);
    for (int i = 0; i < 30; i++) {
        char name[16];
        snprintf(name, sizeof name, "ks%d", i);
        struct log_change *c = log_create((size_t)i % 3, name);
        log_run_until_done(c);
        while (c->change.outcome.rc == BASE_E_STALE) {
            c = log_create((size_t)i % 3, name);
            log_run_until_done(c);
        }
        expect(c, BASE_OK);
        log_run_until_done(c);
    }
    ck_assert(!log_has_keyspace(3, "ks29"));
    log_isolate(3, false);
    log_start(4);
    log_run_until_even(20 * CLUSTER_S);
    ck_assert(log_has_keyspace(3, "ks29") && log_has_keyspace(4, "ks29"));
    log_world_end();
}

/* Creates `n` keyspaces one at a time, alternating between the first two nodes. */
static void create_many(int n)
{
    for (int i = 0; i < n; i++) {
        char name[24];
        struct log_change *c;
        snprintf(name, sizeof name, "ks%d", i);
        do
            log_run_until_done(c = log_create((size_t)i % 2, name));
        while (c->change.outcome.rc == BASE_E_STALE);
        expect(c, BASE_OK);
    }
}

static uint64_t kept_from(size_t node)
{
    struct base_err err;
    uint64_t first;
    ck_ok(cat_log_first(lw.w.nodes[node].catalog, &first, &err), err);
    return first;
}

/* Creates tables so large that a metadata snapshot needs several pieces. */
static void create_large_tables(int n)
{
    char *comment = malloc(400001);
    memset(comment, 'c', 400000);
    comment[400000] = 0;
    for (int i = 0; i < n; i++) {
        char name[24];
        snprintf(name, sizeof name, "large%d", i);
        struct model_table *table =
            make_table(&lw.arena, "ks0", base_arena_strdup(&lw.arena, base_slice_str(name)),
                       "p k int; r v text");
        table->options.comment = base_slice_str(comment);
        struct log_change *c;
        do {
            struct model_change change = make_create_table(repl_schema(lw.w.nodes[0].repl), table);
            log_run_until_done(c = log_change(0, &change));
        } while (c->change.outcome.rc == BASE_E_STALE);
        expect(c, BASE_OK);
    }
    free(comment);
}

/* A node installs a metadata snapshot if the entries that it lacks have been truncated on all
 * peers. */
TEST(node_behind_truncation_installs_checkpoint)
{
    begin_keeping(5, 5);
    cluster_node_kill(&lw.w.nodes[3], false);
    log_isolate(2, true);
    create_many(12);
    create_large_tables(6);
    ck_assert_uint_eq(kept_from(0), log_epoch(0) - 4);
    ck_assert_uint_eq(lw.w.installs, 0);
    log_isolate(2, false);
    log_start(3);
    log_run_until_even(20 * CLUSTER_S);
    ck_assert_uint_eq(lw.w.installs, 2);
    ck_assert(log_has_keyspace(2, "ks11") && log_has_keyspace(3, "ks11"));
    /* It then follows the log normally. */
    struct log_change *c = log_create(3, "zoo");
    log_run_until_done(c);
    expect(c, BASE_OK);
    log_run_until_even(5 * CLUSTER_S);
    ck_assert_uint_eq(lw.w.installs, 2);
    ck_assert_uint_eq(kept_from(3), log_epoch(3));
    /* The state survives a restart. */
    cluster_node_kill(&lw.w.nodes[3], true);
    log_start(3);
    ck_assert(log_has_keyspace(3, "zoo") && log_has_keyspace(3, "ks11"));
    log_world_end();
}

/* Kills the sender or the receiver of a metadata snapshot at each point of the transfer. */
TEST(a_checkpoint_that_is_cut_short)
{
    unsigned installed = 0;
    for (uint64_t at = 0; at < 40; at++) {
        begin_keeping(4, 3);
        cluster_node_kill(&lw.w.nodes[3], false);
        create_many(8);
        create_large_tables(6);
        log_start(3);
        cluster_run(&lw.w, at * CLUSTER_MS / 2);
        size_t victim = at % 4 == 3 ? 3 : at % 2;
        cluster_node_kill(&lw.w.nodes[victim], at & 4);
        cluster_run(&lw.w, 100 * CLUSTER_MS);
        log_start(victim);
        log_run_until_all_serve(20 * CLUSTER_S);
        log_run_until_even(60 * CLUSTER_S);
        ck_assert(log_has_keyspace(3, "ks7"));
        installed += lw.w.installs > 0;
        log_world_end();
    }
    ck_assert_uint_eq(installed, 40);
}

/* A metadata snapshot skips the epoch for which a change is waiting. The change was never proposed
 * to any node, so it never applies, and the client gets BASE_E_STALE. */
TEST(change_skipped_by_checkpoint_is_stale)
{
    begin_keeping(3, 2);
    log_isolate(2, true);
    struct log_change *c = log_create(2, "zoo");
    cluster_run(&lw.w, 100 * CLUSTER_MS);
    create_many(6);
    ck_assert(!c->done);
    log_isolate(2, false);
    log_run_until_done(c);
    expect(c, BASE_E_STALE);
    ck_assert_uint_eq(lw.w.installs, 1);
    cluster_run(&lw.w, 5 * CLUSTER_S);
    ck_assert(!log_has_keyspace(0, "zoo"));
    log_world_end();
}

static void reply_damaged(struct repl_transport *transport, struct repl_inbound *in,
                          const struct base_message *message)
{
    struct base_message bent = *message;
    uint8_t *body = malloc(message->body.len + 1);
    if (message->body.len)
        memcpy(body, message->body.data, message->body.len);
    if (message->verb == REPL_VERB_META_FETCH && message->body.len > 100 && body[0] == 1)
        body[message->body.len - 1] ^= 1;
    bent.body.data = body;
    cluster_transport_ops.reply(transport, in, &bent);
    free(body);
}

/* Corrupt metadata snapshots are retried with increasing backoff. The node catches up once a peer
 * sends a valid one. */
TEST(damaged_checkpoints)
{
    struct repl_transport_ops ops = cluster_transport_ops;
    ops.reply = reply_damaged;
    begin_keeping(4, 3);
    cluster_node_kill(&lw.w.nodes[3], false);
    create_many(8);
    for (size_t i = 0; i < 3; i++)
        lw.w.nodes[i].transport.ops = &ops;
    log_start(3);
    cluster_run(&lw.w, 60 * CLUSTER_S);
    ck_assert_uint_eq(lw.w.installs, 0);
    uint64_t asked = repl_get_stats(lw.w.nodes[3].repl)->metadata_fetches;
    ck_assert_uint_ge(asked, 12);
    ck_assert_uint_le(asked, 200);
    lw.w.nodes[1].transport.ops = &cluster_transport_ops;
    log_run_until_even(60 * CLUSTER_S);
    ck_assert(log_has_keyspace(3, "ks7"));
    log_world_end();
}

TEST(pieces_are_checked)
{
    struct rng rng = rng_seeded(5);
    struct repli_snapshot served;
    struct repli_incoming_snapshot incoming;
    struct model_schema *schema;
    struct ring_state *ring;
    struct base_err err;
    struct base_buf body;
    static const struct base_uuid any;
    struct base_uuid other = {{9}};
    begin(3);
    struct repl *repl = lw.w.nodes[0].repl;
    base_buf_init(&body, 1 << 20);
    for (int round = 0; round < 3000; round++) {
        enum repli_piece_result piece = REPLI_PIECE_MORE;
        bool bent = false;
        repli_snapshot_open(&served);
        repli_incoming_init(&incoming);
        repli_event_begin(repl);
        served.expiry.fired = repl->metadata->learner.snapshot.expiry.fired;
        while (piece == REPLI_PIECE_MORE && !bent) {
            base_buf_reset(&body);
            ck_assert_int_eq(repli_snapshot_put(repl, &served, 0, incoming.epoch,
                                                incoming.bytes.len, 1 + rng_below(&rng, 200),
                                                &body),
                             BASE_OK);
            bent = rng_one_in(&rng, 4);
            if (bent && rng_one_in(&rng, 2))
                body.len = rng_below(&rng, body.len);
            else if (bent)
                body.data[rng_below(&rng, body.len)] ^= (uint8_t)(1 + rng_below(&rng, 255));
            struct base_reader in = base_reader(base_buf_view(&body));
            piece = repli_incoming_add_piece(&incoming, &in);
            ck_assert_uint_le(incoming.bytes.len, served.bytes.len);
        }
        if (bent)
            ck_assert_int_ne(piece, REPLI_PIECE_COMPLETE);
        if (piece == REPLI_PIECE_COMPLETE) {
            ck_ok(repli_incoming_decode(&incoming, any, &schema, &ring, &err), err);
            ck_assert_uint_eq(schema->epoch, log_epoch(0));
            model_schema_release(schema);
            ring_state_release(ring);
            ck_fails(repli_incoming_decode(&incoming, other, &schema, &ring, &err), BASE_E_INVALID,
                     err);
            incoming.epoch++;
            ck_fails(repli_incoming_decode(&incoming, any, &schema, &ring, &err), BASE_E_CORRUPT,
                     err);
        }
        repli_snapshot_close(repl, &served);
        repli_event_end(repl);
        base_buf_fini(&incoming.bytes);
    }
    base_buf_fini(&body);
    log_world_end();
}

TEST(all_restart_at_once)
{
    begin(3);
    log_run_until_done(log_create(1, "zoo"));
    for (size_t i = 0; i < 3; i++)
        cluster_node_kill(&lw.w.nodes[i], i & 1);
    log_start_all();
    log_run_until_all_serve(2 * CLUSTER_S);
    log_run_until_even(10 * CLUSTER_S);
    for (size_t i = 0; i < 3; i++)
        ck_assert(log_has_keyspace(i, "zoo"));
    struct log_change *c = log_create(2, "ark");
    log_run_until_done(c);
    expect(c, BASE_OK);
    log_world_end();
}

/* Kills the proposer at each point of its proposal. Either another node completes the accepted
 * proposal, or it has no effect. */
TEST(a_proposer_that_dies)
{
    unsigned happened = 0, not = 0;
    for (uint64_t at = 0; at < 60; at++) {
        begin(3);
        uint64_t epoch = log_epoch(0);
        struct log_change *c = log_create(0, "zoo");
        cluster_run(&lw.w, at * CLUSTER_MS / 8);
        bool acknowledged = c->done && c->change.outcome.rc == BASE_OK;
        c->done = false; /* it may be completed again by the kill */
        cluster_node_kill(&lw.w.nodes[0], at & 1);
        struct log_change *d = log_create(1, "ark");
        log_run_until_done(d);
        if (d->change.outcome.rc == BASE_E_STALE) {
            ck_assert_uint_eq(log_epoch(1), epoch + 1);
            ck_assert(log_has_keyspace(1, "zoo")); /* completed for the dead proposer */
            happened++;
            d = log_create(1, "ark");
            log_run_until_done(d);
        }
        expect(d, BASE_OK);
        bool there = log_has_keyspace(1, "zoo");
        not += !there;
        ck_assert(there || !acknowledged);
        log_start(0);
        log_run_until_even(20 * CLUSTER_S);
        ck_assert(log_has_keyspace(0, "zoo") == there && log_has_keyspace(2, "zoo") == there);
        log_world_end();
    }
    ck_assert_uint_gt(happened, 0);
    ck_assert_uint_gt(not, 0);
}

TEST(stale_change_fails_immediately)
{
    begin(3);
    struct model_change old =
        make_create_keyspace(&lw.arena, repl_schema(lw.w.nodes[0].repl), "zoo");
    log_run_until_done(log_create(0, "ark"));
    struct log_change *c = log_change(0, &old);
    ck_assert(c->done);
    expect(c, BASE_E_STALE);
    log_world_end();
}

/* The kind of catalog operation that fails on one node, such as storing a vote or an entry. The
 * other nodes continue. The failing node reports the cause and resumes without a restart. */
static enum repl_meta_kind failing;
static enum repl_progress fail_some(struct repl_meta *meta, struct repl_meta_op *op)
{
    if (op->kind != failing)
        return cluster_meta_ops.submit(meta, op);
    op->rc = base_err_set(&op->err, BASE_E_IO, "the disk says no");
    return REPL_DONE;
}

TEST(a_catalog_that_fails)
{
    static const struct repl_meta_ops ops = {fail_some};
    static const enum repl_meta_kind kinds[] = {REPL_META_PUT, REPL_META_APPEND};
    for (size_t k = 0; k < BASE_COUNT(kinds); k++) {
        begin(3);
        failing = kinds[k];
        struct repl_meta_ops const *good = lw.w.nodes[1].meta_port.ops;
        lw.w.nodes[1].meta_port.ops = &ops;
        struct log_change *c = log_create(0, "zoo");
        log_run_until_done(c);
        expect(c, BASE_OK);
        cluster_run(&lw.w, CLUSTER_S);
        ck_assert(log_has_keyspace(2, "zoo"));
        ck_assert(log_has_keyspace(1, "zoo") == (failing != REPL_META_APPEND));
        c = log_create(1, "ark");
        log_run_until_done(c);
        if (failing == REPL_META_APPEND) {
            expect(c, BASE_E_UNAVAILABLE);
            ck_assert_ptr_nonnull(strstr(c->change.outcome.err.text, "the disk says no"));
        } else {
            expect(c, BASE_OK); /* it cannot vote, but may propose */
        }
        lw.w.nodes[1].meta_port.ops = good;
        log_run_until_even(20 * CLUSTER_S);
        ck_assert(log_has_keyspace(1, "zoo"));
        cluster_node_kill(&lw.w.nodes[2], false); /* the majority now needs its vote */
        c = log_create(0, "farm");
        log_run_until_done(c);
        expect(c, BASE_OK);
        log_world_end();
    }
}

/* The catalog fails while a metadata snapshot is being installed. */
TEST(a_checkpoint_that_cannot_be_made_durable)
{
    static const struct repl_meta_ops ops = {fail_some};
    begin_keeping(4, 2);
    cluster_node_kill(&lw.w.nodes[3], false);
    create_many(6);
    failing = REPL_META_INSTALL;
    const struct repl_meta_ops *good = lw.w.nodes[3].meta_port.ops;
    lw.w.nodes[3].meta_port.ops = &ops;
    log_start(3);
    cluster_run(&lw.w, 10 * CLUSTER_S);
    ck_assert(!log_has_keyspace(3, "ks5"));
    struct log_change *c = log_create(3, "zoo");
    log_run_until_done(c);
    expect(c, BASE_E_UNAVAILABLE);
    ck_assert_ptr_nonnull(strstr(c->change.outcome.err.text, "the disk says no"));
    lw.w.nodes[3].meta_port.ops = good;
    log_run_until_even(20 * CLUSTER_S);
    ck_assert(log_has_keyspace(3, "ks5"));
    log_world_end();
}

static void quorum_recovery_done(struct repl_quorum_recovery *quorum_recovery)
{
    free(quorum_recovery->lost);
}

/* The survivors choose a RECOVER, and none of them can install it. The members that they declared
 * lost are alive and choose another entry. After a restart the survivors must keep their choice. */
TEST_LOOP(a_chosen_recovery_survives_a_failed_install, 1, 3)
{
    static const struct repl_meta_ops ops = {fail_some};
    const size_t survivors = (size_t)_i, nodes = 2 * survivors + 1;
    struct repl_quorum_recovery order = {.done = quorum_recovery_done};
    begin((unsigned)nodes);
    failing = REPL_META_INSTALL;
    for (size_t i = 0; i < survivors; i++) {
        lw.w.nodes[i].apart = true;
        lw.w.nodes[i].meta_port.ops = &ops;
    }
    lw.w.options.late_max_ns = 1000000 * CLUSTER_S; /* blocked messages never arrive */
    cluster_node_sync_clock(&lw.w.nodes[0]);
    repl_quorum_recovery_start(lw.w.nodes[0].repl, &order);
    cluster_run(&lw.w, 30 * CLUSTER_S);
    ck_assert_int_eq(order.outcome.rc, BASE_E_UNKNOWN);
    struct log_change *c = log_create(survivors, "old_group");
    log_run_until_done(c);
    expect(c, BASE_OK);
    for (size_t i = 0; i < survivors; i++)
        cluster_node_kill(&lw.w.nodes[i], false);
    for (size_t i = 0; i < survivors; i++) {
        lw.w.nodes[i].apart = false;
        lw.w.nodes[i].meta_port.ops = &cluster_meta_ops;
        log_start(i);
        cluster_run(&lw.w, 30 * CLUSTER_S);
        ck_assert(!log_has_keyspace(i, "old_group"));
    }
    for (size_t i = 0; i < nodes; i++) {
        ck_assert_uint_eq(ring_group(log_epoch(i)), i < survivors);
        ck_assert_int_eq(repl_stage(lw.w.nodes[i].repl),
                         i < survivors ? REPL_MEMBER : REPL_REFUSED);
    }
    log_world_end();
}

/* The node that runs the recovery has missed the removal of a member, and learns of it from the
 * other survivor. The removed node must not count as a lost member. */
TEST(recovery_follows_a_missed_membership_change)
{
    struct repl_quorum_recovery order = {.done = quorum_recovery_done};
    struct base_buf bytes;
    begin(7);
    log_isolate(0, true);
    cluster_node_kill(&lw.w.nodes[6], false);
    cluster_run(&lw.w, 30 * CLUSTER_S);
    const struct ring_change removal = {.kind = RING_CHANGE_REMOVE,
                                        .host_id = lw.w.nodes[6].host_id};
    base_buf_init(&bytes, 1 << 20);
    ck_assert_int_eq(ring_change_encode(&removal, &bytes), BASE_OK);
    struct log_change *c = log_change(1, &(struct model_change){.kind = MODEL_CHANGE_TOPOLOGY,
                                                                .expected_epoch = log_epoch(1),
                                                                .topology = base_buf_view(&bytes)});
    log_run_until_done(c);
    expect(c, BASE_OK);
    cluster_run(&lw.w, 10 * CLUSTER_S);
    for (size_t i = 2; i < 6; i++)
        cluster_node_kill(&lw.w.nodes[i], false);
    ck_assert_uint_lt(log_epoch(0), log_epoch(1));
    log_isolate(0, false);
    cluster_node_sync_clock(&lw.w.nodes[0]);
    repl_quorum_recovery_start(lw.w.nodes[0].repl, &order);
    cluster_run(&lw.w, 60 * CLUSTER_S);
    ck_assert_msg(order.outcome.rc == BASE_OK, "%s", order.outcome.err.text);
    ck_assert_uint_eq(order.lost_count, 4);
    ck_assert_uint_eq(ring_group(log_epoch(0)), 1);
    base_buf_fini(&bytes);
    log_world_end();
}

/* A vote must be durable before it is sent, so this test cuts power at each point of a change. With
 * 2 of 3 voters, every vote is needed. */
TEST(power_goes_at_every_moment)
{
    for (uint64_t at = 0; at < 80; at++) {
        begin(3);
        struct log_change *c = log_create(0, "zoo");
        cluster_run(&lw.w, at * CLUSTER_MS / 8);
        bool acknowledged = c->done && c->change.outcome.rc == BASE_OK;
        c->done = false;
        for (size_t i = 0; i < 3; i++)
            cluster_node_kill(&lw.w.nodes[i], true);
        for (size_t i = 1; i < 3; i++)
            log_start(i); /* not the proposer */
        log_run_until_all_serve(5 * CLUSTER_S);
        struct log_change *d = log_create(1 + at % 2, "ark");
        log_run_until_done(d);
        ck_assert(d->change.outcome.rc == BASE_OK || d->change.outcome.rc == BASE_E_STALE);
        ck_assert(!acknowledged || log_has_keyspace(1 + at % 2, "zoo"));
        log_start(0);
        log_run_until_even(20 * CLUSTER_S);
        log_world_end();
    }
}
