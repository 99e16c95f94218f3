/* Gossip protocol and liveness decisions (Cassandra: Gossiper, FailureDetector).
 *
 * Once per gossip interval a node increments its version and exchanges states with one live member,
 * and occasionally with a dead member and a seed. The syn carries the sender's state and the
 * generation and version of every member. The ack returns newer states and requests outdated ones,
 * which the ack2 supplies. Schema and membership are distributed by the metadata log; gossip
 * carries only their epoch.
 *
 * Invariants:
 *  1. Unless `stale` is set, `peers` lists the ring's members in the same order. At most one of
 *     them is this node.
 *  2. A peer is marked alive only when it replies to an ECHO or a syn from this node. Reports from
 *     other nodes and the peer's own requests do not prove that it is reachable, so a peer that is
 *     only heard about stays dead.
 *  3. A peer is marked dead when phi exceeds the threshold, when it announces its shutdown, or when
 *     it has restarted with a new generation. The generation whose reply marked it alive does not
 *     count as new, although gossip may report it only later. A peer is also marked dead when a
 *     message and, a round later, an ECHO were certainly not delivered. A killed process refuses
 *     connections, so this detects it in 2 seconds, whereas phi needs 18.
 *  4. A live peer has a generation above 0 and at least one heartbeat in its failure detector.
 *  5. At most one call per peer and ECHOES_MAX ECHOs in total are in flight. Further ECHOs are
 *     queued. */
#include "replication/gossip/gossip_private.h"

#include "base/checksum.h"
#include "base/clock.h"
#include "base/log.h"
#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "ring/members.h"

#define ECHOES_MAX 64
#define BODY_LEN_MAX ((size_t)1 << 20)
#define CALL_INTERVALS 5 /* a call's timeout, in gossip intervals */
/* A gap of more intervals between rounds means that this node was paused (Cassandra:
 * max_local_pause, 5 s). */
#define PAUSE_INTERVALS 5
#define ECHO_BACKOFF_MAX 3 /* doublings of the wait for an ECHO, up to 4 intervals */
/* Number of fast rounds after startup or a membership change. These are extra rounds in which a
 * node of a small cluster contacts the members that it has not heard from. */
#define FAST_ROUNDS 10
#define FAST_ROUNDS_PER_INTERVAL 4 /* fast rounds per gossip interval */
#define SHUTDOWN_NOTICES_MAX 64
#define PRESUMED_ALIVE_INTERVALS                                                                   \
    3 /* how long a peer that has not responded yet is presumed alive */

/* Handles the end of a syn or ECHO. Processes the reply, if any, and then sends what was waiting
 * for this call to end. */
static void call_done(struct repl *repl, struct repli_call *call, int rc,
                      const struct base_message *reply);

static bool is_member(const struct repli_gossip *gossip, const struct repli_gossip_peer *peer)
{
    return repli_gossip_find(gossip, peer->host_id) < gossip->count;
}

static struct repli_peer peer_address(const struct repl *repl, const struct repli_gossip_peer *peer)
{
    int member = ring_member_find(repl->ring, peer->host_id);
    static const struct repli_peer no_peer;
    return member < 0 ? no_peer : repli_member_peer(repl, (size_t)member);
}

/* Marking peers UP and DOWN. */

static void set_liveness(struct repl *repl, struct repli_gossip_peer *peer, bool alive,
                         const char *why)
{
    BASE_ASSERT(peer->alive != alive && !peer->self);
    BASE_ASSERT(!alive || (peer->state.generation > 0 && !peer->state.shutdown));
    peer->alive = alive;
    if (peer->state.shutdown)
        peer->presumed_alive_until_ns = 0;
    peer->suspect = false;
    peer->down_since_ns = alive ? 0 : repli_now(repl);
    struct base_slice address = peer_address(repl, peer).address;
    base_logf(repl->ports.log, BASE_LOG_INFO, "gossip: node %s (%.*s) is now %s: %s",
              base_uuid_text(peer->host_id).text, BASE_SLICE_ARG(address), alive ? "UP" : "DOWN",
              why);
    int member = ring_member_find(repl->ring, peer->host_id);
    if (member >= 0)
        repli_liveness_changed(repl, (size_t)member, alive);
}

/* Handles a reply from the peer, and marks it alive if it has a state and has not shut down. */
static void note_reply(struct repl *repl, struct repli_gossip_peer *peer, uint32_t generation)
{
    peer->suspect = false;
    peer->echo_attempts = 0;
    if (peer->alive || peer->state.generation == 0 || peer->state.shutdown)
        return;
    repli_phi_touch(&peer->phi, repli_now(repl));
    peer->alive_generation = generation;
    /* The stored endpoint belongs to an earlier process, and the new one may not listen yet. */
    if (generation > peer->state.generation)
        peer->state.native = (struct repl_native){0};
    set_liveness(repl, peer, true, "it responded");
}

/* Handles a message that certainly did not reach the peer. The first failure makes a live peer
 * suspect, and another one at least half a gossip interval later marks it DOWN. */
static void note_undelivered(struct repl *repl, struct repli_gossip_peer *peer)
{
    peer->is_startup_wait_over = true;
    /* During the startup period the peer may be starting too, so it stays presumed alive. */
    if (repli_now(repl) >= repl->gossip->startup_end_ns)
        peer->presumed_alive_until_ns = 0;
    if (!peer->alive)
        return;
    if (!peer->suspect) {
        peer->suspect = true;
        peer->suspect_ns = repli_now(repl);
    } else if (repli_now(repl) - peer->suspect_ns >= repl->config.gossip_interval_ns / 2) {
        set_liveness(repl, peer, false, "connection failed");
    }
}

static void gossip_on_undelivered(struct repl *repl, struct base_uuid host_id)
{
    if (repli_is_coordinator_only(repl))
        return;
    struct repli_gossip *gossip = repl->gossip;
    size_t at = repli_gossip_find(gossip, host_id);
    if (at < gossip->count)
        note_undelivered(repl, gossip->peers[at]);
}

/* ECHO. */

/* Sends a syn or an ECHO to the peer. An ECHO is an empty request whose reply proves that the peer
 * is reachable. */
static void call_start(struct repl *repl, struct repli_gossip_peer *peer, enum repl_verb verb,
                       struct base_slice body)
{
    BASE_ASSERT(!peer->call.pending);
    struct repli_peer to = peer_address(repl, peer);
    if (to.address.len == 0)
        return;
    peer->call.done = call_done;
    peer->call_is_echo = verb == REPL_VERB_ECHO;
    repl->gossip->echo_count += peer->call_is_echo;
    repl->stats.gossip_bytes += body.len;
    repli_call_start(repl, &peer->call, to, REPL_LANE_GOSSIP, verb, body,
                     repl->config.gossip_interval_ns * CALL_INTERVALS);
}

static void cancel_peer_call(struct repl *repl, struct repli_gossip_peer *peer)
{
    if (peer->call.pending && peer->call_is_echo)
        repl->gossip->echo_count--;
    repli_call_cancel(repl, &peer->call);
}

static void send_echo(struct repl *repl, struct repli_gossip_peer *peer)
{
    call_start(repl, peer, REPL_VERB_ECHO, (struct base_slice){0});
}

/* Sends or queues an ECHO to a peer that is marked DOWN but shows a heartbeat, so that its reply
 * can mark it UP (invariant 2). Nothing is sent if the last call to the peer can still have that
 * effect. It cannot if it was sent before the peer restarted or was marked DOWN, or so long ago
 * that it is presumed lost. That age limit doubles with each attempt, so that a slow peer has time
 * to reply. */
static void request_echo(struct repl *repl, struct repli_gossip_peer *peer, bool restarted)
{
    struct repli_gossip *gossip = repl->gossip;

    if (peer->alive || peer->state.shutdown || peer->queued || peer == gossip->ack_sender)
        return;

    uint64_t wait_limit_ns = (repl->config.gossip_interval_ns / 2) << peer->echo_attempts;
    bool old = repli_now(repl) - peer->call.sent_ns >= wait_limit_ns;
    if (!old && !restarted && peer->call.sent_ns >= peer->down_since_ns)
        return;

    cancel_peer_call(repl, peer);
    peer->echo_attempts = restarted ? 0
                          : peer->echo_attempts < ECHO_BACKOFF_MAX
                              ? (uint8_t)(peer->echo_attempts + 1)
                              : ECHO_BACKOFF_MAX;

    if (gossip->echo_count < ECHOES_MAX) {
        send_echo(repl, peer);
        return;
    }
    peer->queued = true;
    TAILQ_INSERT_TAIL(&gossip->queue, peer, queue_link);
}

/* Sends queued ECHOs while fewer than ECHOES_MAX are in flight. */
static void send_queued_echoes(struct repl *repl)
{
    struct repli_gossip *gossip = repl->gossip;
    while (!TAILQ_EMPTY(&gossip->queue) && gossip->echo_count < ECHOES_MAX) {
        struct repli_gossip_peer *peer = TAILQ_FIRST(&gossip->queue);
        TAILQ_REMOVE(&gossip->queue, peer, queue_link);
        peer->queued = false;
        if (!peer->alive && !peer->state.shutdown && !peer->call.pending)
            send_echo(repl, peer);
    }
}

/* Applying received states. */

/* Handles a report of this node's own state. If it is newer than the local one, the data directory
 * is an older copy or the generation counter was lost. The node then continues from the reported
 * state, because peers would otherwise ignore its updates. */
static void adopt_newer_own_state(struct repl *repl, const struct repli_gossip_state *state)
{
    struct repli_gossip_state *own = &repl->gossip->own;
    if (!repli_gossip_is_newer(state, own) || state->generation == UINT32_MAX)
        return;
    base_logf(repl->ports.log, BASE_LOG_WARN,
              "gossip: peers report generation %u, version %u for this node, which is at %u, %u; "
              "continuing from the reported values (is a copy of this node's data directory in use "
              "elsewhere?)",
              state->generation, state->version, own->generation, own->version);
    bool version_fits = state->version < UINT32_MAX / 2; /* the version must never wrap */
    own->generation = state->generation + !version_fits;
    own->version = version_fits ? state->version : 0;
    repli_gossip_bump_own_version(repl);
}

static bool is_different_endpoint(const struct repl_native *a, const struct repl_native *b)
{
    return a->port != b->port || a->address_len != b->address_len ||
           memcmp(a->address, b->address, sizeof a->address) != 0;
}

/* Stores a received state if it is newer than the known one, counts it as a heartbeat, and handles
 * a shutdown or restart of the peer. */
static void apply_state(struct repl *repl, struct repli_gossip_peer *peer,
                        const struct repli_gossip_entry *entry)
{
    struct repli_gossip_state *stored = &peer->state;

    if (peer->self)
        adopt_newer_own_state(repl, &entry->state);
    if (peer->self || !repli_gossip_is_newer(&entry->state, stored))
        return;

    bool restarted = stored->generation != entry->state.generation;
    if (restarted && !entry->has_detail)
        /* A state of a new generation is useless without its details (epoch, load and so on). The
         * sender omitted them because it assumed that this node has them. */
        return;

    stored->generation = entry->state.generation;
    stored->version = entry->state.version;
    stored->shutdown = entry->state.shutdown;
    base_trace(repl->ports.log, "%.*s: generation %u, heartbeat %llu%s",
               BASE_SLICE_ARG(peer_address(repl, peer).address), (unsigned)stored->generation,
               (unsigned long long)stored->version, stored->shutdown ? ", shut down" : "");

    bool moved = entry->has_detail && is_different_endpoint(&stored->native, &entry->state.native);
    if (entry->has_detail)
        *stored = entry->state;

    if (restarted)
        repli_phi_reset(&peer->phi);
    repli_phi_record_heartbeat(&peer->phi, repli_now(repl));

    if (peer->alive && stored->shutdown)
        set_liveness(repl, peer, false, "it shut down");
    else if (peer->alive && restarted && stored->generation != peer->alive_generation)
        set_liveness(repl, peer, false, "it restarted");
    request_echo(repl, peer, restarted);

    if (moved && repl->ports.changed) /* so that clients are notified */
        repl->ports.changed(repl->ports.ctx);
}

/* Reports the highest epoch gossiped by a live member, so that missed log entries are fetched from
 * that member. */
static void report_highest_epoch(struct repl *repl)
{
    const struct repli_gossip *gossip = repl->gossip;
    const struct repli_gossip_peer *first = NULL;
    for (size_t i = 0; i < gossip->count; i++)
        if (gossip->peers[i]->alive &&
            gossip->peers[i]->state.epoch > (first ? first->state.epoch : repl_epoch(repl)))
            first = gossip->peers[i];
    if (first)
        repli_note_peer_epoch(repl, first->host_id, first->state.epoch);
}

/* Decodes the remaining entries of a message. Applies the states, and appends the requested ones to
 * `response`, which may be NULL. Returns false if the message is malformed. */
static bool process_entries(struct repl *repl, struct base_reader *in,
                            struct repli_gossip_cursor *cursor, struct base_buf *response,
                            struct repli_gossip_cursor *response_cursor)
{
    struct repli_gossip *gossip = repl->gossip;
    while (base_reader_left(in)) {
        struct repli_gossip_entry entry;
        if (!repli_gossip_get_entry(gossip, in, cursor, &entry))
            return false;
        if (!entry.peer)
            continue;

        size_t at = repli_gossip_find(gossip, entry.peer->host_id);
        if (!entry.wanted) {
            apply_state(repl, entry.peer, &entry);
        } else if (response && at >= response_cursor->next &&
                   repli_gossip_is_newer(repli_gossip_state_at(gossip, at), &entry.state)) {
            if (repli_gossip_put_state(gossip, response, response_cursor, at, &entry.state) !=
                BASE_OK)
                return true; /* out of memory; a later round sends it */
        }
    }
    return true;
}

/* The syn, ack and ack2 exchange. */

/* Starts an exchange by sending a syn, unless a recent call to the peer still awaits its reply. */
static void send_syn(struct repl *repl, struct repli_gossip_peer *peer)
{
    struct repli_gossip *gossip = repl->gossip;
    struct repli_gossip_cursor cursor;
    static const struct repli_gossip_state no_state;
    size_t self = repli_gossip_find(gossip, repl->config.host_id);

    if (repli_gossip_is_reply_awaited(repl, peer))
        return;

    base_trace(repl->ports.log, "starting exchange with %.*s",
               BASE_SLICE_ARG(peer_address(repl, peer).address));
    cancel_peer_call(repl, peer);
    peer->syn_ns = repli_now(repl);

    int rc = repli_gossip_put_header(
        gossip, peer->by_id ? REPLI_GOSSIP_BY_ID : REPLI_GOSSIP_BY_INDEX, &cursor);
    if (rc == BASE_OK)
        rc = base_buf_put_u8(&gossip->body, self < gossip->count);
    if (rc == BASE_OK && self < gossip->count)
        rc = repli_gossip_put_state(gossip, &gossip->body, &cursor, self, &no_state);
    if (rc == BASE_OK)
        rc = repli_gossip_put_digests(gossip, &gossip->body, &cursor);
    if (rc == BASE_OK)
        call_start(repl, peer, REPL_VERB_GOSSIP, base_buf_view(&gossip->body));
}

/* Applies the states in an ack, and sends the requested ones in an ack2. If the peer has a
 * different member list, repeats the syn with host IDs. */
static void on_ack(struct repl *repl, struct repli_gossip_peer *peer,
                   const struct base_message *reply)
{
    struct repli_gossip *gossip = repl->gossip;
    struct base_reader in = base_reader(reply->body);
    struct repli_gossip_cursor cursor, response_cursor;
    bool is_decodable;

    if (!repli_gossip_get_header(gossip, &in, &cursor, &is_decodable))
        return;

    if (cursor.form == REPLI_GOSSIP_MISMATCH && !peer->by_id) {
        peer->by_id = true;
        note_reply(repl, peer, reply->generation);
        send_syn(repl, peer);
        return;
    }
    if (cursor.form == REPLI_GOSSIP_BY_INDEX)
        peer->by_id = false;

    if (repli_gossip_put_header(gossip, cursor.form, &response_cursor) != BASE_OK)
        return;
    size_t head_len = gossip->body.len;
    gossip->ack_sender = peer;
    bool readable =
        !is_decodable || process_entries(repl, &in, &cursor, &gossip->body, &response_cursor);
    gossip->ack_sender = NULL;
    note_reply(repl, peer, reply->generation);

    if (!readable)
        base_logf(repl->ports.log, BASE_LOG_WARN, "gossip: received a malformed response");

    if (gossip->body.len == head_len)
        return;
    repl->stats.gossip_bytes += gossip->body.len;
    repli_send_one_way(repl, peer_address(repl, peer), REPL_LANE_GOSSIP, REPL_VERB_GOSSIP_ACK2,
                       base_buf_view(&gossip->body));
}

/* Sends this node's changed state to a live peer in a syn. Only one call per peer may be in flight,
 * and a pending one was sent before the change. In that case `peer->push_state` stays set, and
 * call_done() calls this function again. */
static void push_state(struct repl *repl, struct repli_gossip_peer *peer)
{
    if (!peer->alive || repli_gossip_is_reply_awaited(repl, peer))
        return;
    peer->push_state = false;
    send_syn(repl, peer);
}

void repli_gossip_probe(struct repl *repl, struct base_uuid host_id)
{
    size_t at = repli_gossip_find(repl->gossip, host_id);
    if (at == repl->gossip->count)
        return;
    cancel_peer_call(repl, repl->gossip->peers[at]);
    send_syn(repl, repl->gossip->peers[at]);
}

void repli_gossip_announce(struct repl *repl)
{
    struct repli_gossip *gossip = repl->gossip;
    if (gossip->count > REPLI_SMALL_CLUSTER_MAX)
        return;
    for (size_t i = 0; i < gossip->count; i++) {
        gossip->peers[i]->push_state = !gossip->peers[i]->self;
        if (gossip->peers[i]->push_state)
            push_state(repl, gossip->peers[i]);
    }
}

static void call_done(struct repl *repl, struct repli_call *call, int rc,
                      const struct base_message *reply)
{
    struct repli_gossip_peer *peer = BASE_CONTAINER(call, struct repli_gossip_peer, call);
    BASE_ASSERT(is_member(repl->gossip, peer));
    if (peer->call_is_echo)
        repl->gossip->echo_count--;
    if (rc == BASE_OK)
        repli_clock_record_sample(repl, &peer->clock, call->sent_ns, reply);
    if (rc == BASE_OK && peer->call_is_echo)
        note_reply(repl, peer, reply->generation);
    else if (rc == BASE_OK)
        on_ack(repl, peer, reply);
    if (rc == BASE_OK)
        repli_clocks_on_response(repl);
    if (peer->push_state)
        push_state(repl, peer);
    send_queued_echoes(repl);
}

/* Compares the digests of a syn with the local states. Appends to the ack each state that is newer
 * here, and a request for each one that is newer at the sender. Returns CORRUPT if a digest is
 * malformed. */
static int compare_digests(struct repl *repl, struct base_reader *in,
                           struct repli_gossip_cursor *cursor, struct base_buf *ack,
                           struct repli_gossip_cursor *ack_cursor)
{
    struct repli_gossip *gossip = repl->gossip;
    while (base_reader_left(in)) {
        struct repli_gossip_state remote;
        size_t at;
        if (!repli_gossip_get_digest(gossip, in, cursor, &at, &remote))
            return BASE_E_CORRUPT;
        if (at == gossip->count || at < ack_cursor->next)
            continue;

        const struct repli_gossip_state *local = repli_gossip_state_at(gossip, at);
        if (gossip->peers[at]->self)
            adopt_newer_own_state(repl, &remote);
        if (repli_gossip_is_newer(local, &remote))
            BASE_TRY(repli_gossip_put_state(gossip, ack, ack_cursor, at, &remote));
        else if (repli_gossip_is_newer(&remote, local))
            BASE_TRY(repli_gossip_put_request(gossip, ack, ack_cursor, at));
    }
    return BASE_OK;
}

/* Applies the sender's own state from a syn, and builds an ack with compare_digests(). If the syn
 * names members by index into a different member list, the ack only asks for a retry with host
 * IDs. */
static int build_ack(struct repl *repl, struct base_reader syn)
{
    struct repli_gossip *gossip = repl->gossip;
    struct repli_gossip_cursor cursor, ack_cursor;
    struct repli_gossip_entry entry;
    bool is_decodable;
    uint8_t has_self;

    if (!repli_gossip_get_header(gossip, &syn, &cursor, &is_decodable))
        return BASE_E_CORRUPT;
    if (!is_decodable)
        return repli_gossip_put_header(gossip, REPLI_GOSSIP_MISMATCH, &ack_cursor);

    struct repli_gossip_cursor digests = cursor;
    if (!base_get_u8(&syn, &has_self) || has_self > 1 ||
        (has_self && !repli_gossip_get_entry(gossip, &syn, &cursor, &entry)))
        return BASE_E_CORRUPT;
    if (has_self && entry.peer && !entry.wanted)
        apply_state(repl, entry.peer, &entry);

    BASE_TRY(repli_gossip_put_header(
        gossip, cursor.same_list ? REPLI_GOSSIP_BY_INDEX : REPLI_GOSSIP_BY_ID, &ack_cursor));
    return compare_digests(repl, &syn, &digests, &gossip->body, &ack_cursor);
}

static void handle_syn(struct repl *repl, struct repl_inbound *in)
{
    const int rc = build_ack(repl, base_reader(in->message.body));
    if (rc != BASE_OK) {
        repli_refuse(repl, in, rc,
                     rc == BASE_E_CORRUPT ? "gossip: malformed digests" : base_err_describe(rc));
        return;
    }
    repl->stats.gossip_bytes += repl->gossip->body.len;
    repli_reply(repl, in, base_buf_view(&repl->gossip->body));
}

static void handle_ack2(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader reader = base_reader(in->message.body);
    struct repli_gossip_cursor cursor;
    bool is_decodable;
    if (repli_gossip_get_header(repl->gossip, &reader, &cursor, &is_decodable) && is_decodable &&
        !process_entries(repl, &reader, &cursor, NULL, NULL))
        base_logf(repl->ports.log, BASE_LOG_WARN, "gossip: received a malformed message");
    repli_drop(repl, in);
}

static void gossip_handle(struct repl *repl, struct repl_inbound *in)
{
    const size_t sender = repli_gossip_find(repl->gossip, in->message.sender);
    if (sender < repl->gossip->count &&
        (in->message.verb == REPL_VERB_GOSSIP || in->message.verb == REPL_VERB_ECHO))
        repl->gossip->peers[sender]->is_startup_wait_over = true;

    switch ((enum repl_verb)in->message.verb) {
    case REPL_VERB_GOSSIP:
        handle_syn(repl, in);
        return;
    case REPL_VERB_GOSSIP_ACK2:
        handle_ack2(repl, in);
        return;
    case REPL_VERB_LIVENESS:
        if (!in->message.body.len) /* a body declines the lease */
            repli_lease_grant(repl);
        repli_liveness_handle(repl, in);
        return;
    default:
        BASE_ASSERT(in->message.verb == REPL_VERB_ECHO);
        repli_reply(repl, in, (struct base_slice){0});
    }
}

/* Gossip rounds. */

/* Returns true with probability `of` / `in`. */
static bool with_probability(struct repl *repl, size_t of, size_t in)
{
    return of > 0 && (of >= in || base_random_u64(repl->ports.random) % in < of);
}

/* Sends this round's syns: to one live peer and, at random, to a dead peer and a seed. */
static void send_round_syns(struct repl *repl)
{
    const struct repli_gossip *gossip = repl->gossip;
    size_t live = repli_gossip_count(gossip, REPLI_GOSSIP_LIVE),
           dead = repli_gossip_count(gossip, REPLI_GOSSIP_DEAD),
           seeds = repli_gossip_count(gossip, REPLI_GOSSIP_SEED);
    struct repli_gossip_peer *peer = repli_gossip_pick_live(repl);
    if (peer)
        send_syn(repl, peer);
    bool seeded = peer && peer->seed;
    if (with_probability(repl, dead, live + 1))
        send_syn(repl, repli_gossip_pick_random(repl, REPLI_GOSSIP_DEAD, dead));
    if ((!seeded || live < seeds) &&
        (live == 0 ? seeds > 0 : with_probability(repl, seeds, live + dead)))
        send_syn(repl, repli_gossip_pick_random(repl, REPLI_GOSSIP_SEED, seeds));

    /* A peer that starts again tells only the members, so a node that has yet to join must ask. */
    const size_t stopped = live ? 0 : repli_gossip_count(gossip, REPLI_GOSSIP_STOPPED);
    if (stopped && repli_self_index(repl) < 0)
        send_syn(repl, repli_gossip_pick_random(repl, REPLI_GOSSIP_STOPPED, stopped));
}

/* Marks live peers DOWN whose phi exceeds the threshold, unless this node was paused recently.
 * Sends an ECHO to suspect peers, and to dead ones that still have a heartbeat. */
static void update_liveness(struct repl *repl)
{
    struct repli_gossip *gossip = repl->gossip;
    uint64_t now = repli_now(repl), interval = repl->config.gossip_interval_ns;

    if (gossip->round_ns && now - gossip->round_ns > interval * PAUSE_INTERVALS) {
        base_logf(
            repl->ports.log, BASE_LOG_WARN,
            "gossip: this node was paused for %.1f s; not marking nodes down because of the pause",
            (double)(now - gossip->round_ns) / 1e9);
        gossip->no_conviction_until_ns = now + interval * PAUSE_INTERVALS;
    }

    for (size_t i = 0; i < gossip->count; i++) {
        struct repli_gossip_peer *peer = gossip->peers[i];
        bool silent = repli_phi_value(&peer->phi, now) > repl->config.phi_convict_threshold;
        if (peer->alive && silent && now >= gossip->no_conviction_until_ns)
            set_liveness(repl, peer, false, "no heartbeat (phi)");
        else if (peer->alive && peer->suspect && !peer->call.pending)
            send_echo(repl, peer);
        else if (!peer->alive && !silent && peer->state.generation)
            request_echo(repl, peer, false); /* the previous ECHO was lost */
    }
}

/* Sends a syn to every member that this node has not heard from or has not contacted yet. This
 * happens only in the fast rounds of a small cluster. Returns true if another fast round should
 * follow. */
static bool contact_new_peers(struct repl *repl)
{
    struct repli_gossip *gossip = repl->gossip;
    bool any = false;
    if (gossip->fast_rounds_left == 0 || gossip->count > REPLI_SMALL_CLUSTER_MAX)
        return false;
    gossip->fast_rounds_left--;
    for (size_t i = 0; i < gossip->count; i++) {
        struct repli_gossip_peer *peer = gossip->peers[i];
        if (peer->self || (peer->state.generation && peer->syn_ns))
            continue;
        any = true;
        send_syn(repl, peer);
    }
    return any && gossip->fast_rounds_left > 0;
}

/* Sends ECHOs to the live peers, whose replies carry their wall clocks. This is done in every round
 * while the cluster time is disputed (clock_skew.c). A large cluster is covered in several
 * rounds. */
static void measure_clocks(struct repl *repl)
{
    const struct repli_gossip *gossip = repl->gossip;
    const size_t first = (size_t)gossip->own.version * ECHOES_MAX;
    for (size_t i = 0; i < gossip->count && gossip->echo_count < ECHOES_MAX; i++) {
        struct repli_gossip_peer *peer = gossip->peers[(first + i) % gossip->count];
        if (peer->alive && !peer->call.pending)
            send_echo(repl, peer);
    }
}

static bool rebuild_peers(struct repl *repl);

static void round_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_gossip *gossip = repl->gossip;
    uint64_t now = repli_now(repl), interval = repl->config.gossip_interval_ns;

    /* The timer also fires for fast rounds, the extra rounds that contact new members
     * (contact_new_peers()). The heartbeat and the regular exchange still happen only once per
     * interval. */
    bool is_heartbeat_due =
        gossip->heartbeat_ns == 0 || now - gossip->heartbeat_ns >= interval - interval / 8;

    if (gossip->stale)
        (void)rebuild_peers(repl);
    if (is_heartbeat_due) {
        gossip->own.version++;
        repli_gossip_refresh_degraded(repl);
        gossip->heartbeat_ns = now;
        repl->stats.gossip_rounds++;
    }

    update_liveness(repl);
    bool needs_fast_round = contact_new_peers(repl);

    if (is_heartbeat_due) {
        send_round_syns(repl);
        report_highest_epoch(repl);
        repli_clocks_evaluate_skew(repl);
        if (repl->disputed_ns)
            measure_clocks(repl);
    }

    gossip->round_ns = now;
    repli_timer_arm_after(repl, timer,
                          needs_fast_round ? interval / FAST_ROUNDS_PER_INTERVAL : interval);
}

/* Membership changes. */

static bool is_seed(const struct repl *repl, const struct ring_member *member)
{
    return base_slices_contain(repl->config.seeds, repl->config.seed_count, member->address);
}

/* Returns whether `peers` lists exactly the ring's members. */
static bool matches_ring(const struct repl *repl)
{
    const struct repli_gossip *gossip = repl->gossip;
    if (gossip->count != repl->ring->member_count)
        return false;
    for (size_t i = 0; i < gossip->count; i++)
        if (!base_uuid_equal(gossip->peers[i]->host_id, repl->ring->members[i].host_id))
            return false;
    return true;
}

static void peer_free(struct repl *repl, struct repli_gossip_peer *peer)
{
    cancel_peer_call(repl, peer);
    if (peer->queued)
        TAILQ_REMOVE(&repl->gossip->queue, peer, queue_link);
    repli_phi_fini(&peer->phi);
    free(peer);
}

static uint64_t hash_member_list(const struct repli_gossip *gossip)
{
    uint64_t hash = gossip->count;
    for (size_t i = 0; i < gossip->count; i++)
        hash = base_checksum_seeded(gossip->peers[i]->host_id.bytes,
                                    sizeof gossip->peers[i]->host_id.bytes, hash);
    return hash;
}

static struct repli_gossip_peer *peer_new(const struct repl *repl, struct base_uuid host_id)
{
    struct repli_gossip_peer *peer = calloc(1, sizeof *peer);
    if (!peer)
        return NULL;
    peer->host_id = host_id;
    peer->self = repli_is_self(repl, host_id);
    peer->down_since_ns = repli_now(repl);
    repli_phi_init(&peer->phi, repl->config.gossip_interval_ns * 2);
    return peer;
}

/* Rebuilds `peers` from the ring: keeps the remaining members, adds the new ones and frees the
 * rest. If memory runs out, leaves the list unchanged, sets `stale` and returns false. */
static bool rebuild_peers(struct repl *repl)
{
    struct repli_gossip *gossip = repl->gossip;
    const struct ring_state *ring = repl->ring;
    struct repli_gossip_peer **before = gossip->peers;
    struct repli_gossip_peer **peers =
        calloc(ring->member_count + 1, sizeof(struct repli_gossip_peer *));
    size_t count = gossip->count, made = 0;
    bool ok = peers != NULL;

    /* Build the new list completely first, so that a failure leaves the old one intact. */
    for (; ok && made < ring->member_count; made += ok) {
        size_t at = repli_gossip_find(gossip, ring->members[made].host_id);
        peers[made] = at < count ? before[at] : peer_new(repl, ring->members[made].host_id);
        ok = peers[made] != NULL;
        if (ok && at == count && repl->started)
            peers[made]->presumed_alive_until_ns =
                repli_now(repl) + PRESUMED_ALIVE_INTERVALS * repl->config.gossip_interval_ns;
    }

    gossip->stale = !ok;
    if (!ok) {
        for (size_t i = 0; i < made; i++)
            if (repli_gossip_find(gossip, peers[i]->host_id) == count)
                peer_free(repl, peers[i]);
        free(peers);
        return false;
    }

    gossip->peers = peers;
    gossip->count = made;
    gossip->common_epoch = 0;
    for (size_t i = 0; i < count; i++)
        if (!is_member(gossip, before[i]))
            peer_free(repl, before[i]);
    free(before);

    for (size_t i = 0; i < made; i++) {
        peers[i]->seed = is_seed(repl, &ring->members[i]);
        peers[i]->by_id = false;
    }
    gossip->list_hash = hash_member_list(gossip);
    repli_clocks_on_members(repl);
    return true;
}

static size_t count_other_members(const struct repli_gossip *gossip)
{
    size_t n = 0;
    for (size_t i = 0; i < gossip->count; i++)
        n += !gossip->peers[i]->self;
    return n;
}

/* Arms the round timer if there are other members. A single node runs no rounds. */
static void schedule_rounds(struct repl *repl, bool at_once)
{
    struct repli_gossip *gossip = repl->gossip;
    if (!repl->started || repl->closing || gossip->own.shutdown)
        return;
    if (count_other_members(gossip) == 0 && !gossip->stale)
        repli_timer_disarm(repl, &gossip->round);
    else if (at_once || !repli_timer_is_armed(&gossip->round))
        repli_timer_arm_after(repl, &gossip->round, 0);
}

void repli_gossip_on_epoch(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        return;
    struct repli_gossip *gossip = repl->gossip;
    repli_gossip_bump_own_version(repl);
    if (!gossip->stale && matches_ring(repl))
        return;
    if (!rebuild_peers(repl))
        base_logf(repl->ports.log, BASE_LOG_ERROR,
                  "gossip: out of memory: new members are not known until the next round");
    gossip->fast_rounds_left = FAST_ROUNDS;
    schedule_rounds(repl, gossip->count <= REPLI_SMALL_CLUSTER_MAX);
}

/* Lifecycle. */

static int gossip_open(struct repl *repl, struct base_err *err)
{
    if (repli_is_coordinator_only(repl))
        return BASE_OK;
    repl->is_alive = repli_gossip_is_alive;
    struct repli_gossip *gossip = calloc(1, sizeof *gossip);
    if (!gossip)
        return base_err_no_memory(err, "gossip");
    repl->gossip = gossip;
    TAILQ_INIT(&gossip->queue);
    gossip->round.fired = round_fired;
    gossip->fast_rounds_left = FAST_ROUNDS;
    gossip->own.generation = repl->config.generation ? repl->config.generation : 1;
    base_buf_init(&gossip->body, BODY_LEN_MAX);
    repli_gossip_bump_own_version(repl);
    return rebuild_peers(repl) ? BASE_OK : base_err_no_memory(err, "gossip");
}

/* Starts gossip. Peers are presumed alive until they respond or the startup period ends, so this
 * node and its coordinator-only nodes send them requests meanwhile. */
static void gossip_start(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        return;
    struct repli_gossip *gossip = repl->gossip;
    gossip->started_ns = repli_now(repl);
    gossip->is_catching_up = count_other_members(gossip) > 0;
    gossip->startup_end_ns =
        repli_now(repl) + PRESUMED_ALIVE_INTERVALS * repl->config.gossip_interval_ns;
    for (size_t i = 0; i < gossip->count; i++)
        gossip->peers[i]->presumed_alive_until_ns = gossip->startup_end_ns;
    schedule_rounds(repl, true);
}

static void gossip_close(struct repl *repl)
{
    struct repli_gossip *gossip = repl->gossip;
    if (!gossip)
        return;
    repli_timer_disarm(repl, &gossip->round);
    for (size_t i = 0; i < gossip->count; i++)
        peer_free(repl, gossip->peers[i]);
    BASE_ASSERT(gossip->echo_count == 0 && TAILQ_EMPTY(&gossip->queue));
    free(gossip->peers);
    base_buf_fini(&gossip->body);
    free(gossip);
    repl->gossip = NULL;
}

/* Stops the rounds and announces the shutdown to at most SHUTDOWN_NOTICES_MAX live peers. */
static void announce_shutdown(struct repl *repl)
{
    if (repli_is_coordinator_only(repl) || repl->is_refused)
        return;

    struct repli_gossip *gossip = repl->gossip;
    struct repli_gossip_cursor cursor;
    static const struct repli_gossip_state no_state;
    size_t self = repli_gossip_find(gossip, repl->config.host_id);
    if (gossip->own.shutdown || self == gossip->count)
        return;

    gossip->own.shutdown = true;
    repli_gossip_bump_own_version(repl);
    repli_timer_disarm(repl, &gossip->round);

    if (repli_gossip_put_header(gossip, REPLI_GOSSIP_BY_ID, &cursor) != BASE_OK ||
        repli_gossip_put_state(gossip, &gossip->body, &cursor, self, &no_state) != BASE_OK)
        return; /* out of memory; the peers' failure detectors will notice */

    size_t notified = 0, first = (size_t)(base_random_u64(repl->ports.random) % gossip->count);
    for (size_t i = 0; i < gossip->count && notified < SHUTDOWN_NOTICES_MAX; i++) {
        const struct repli_gossip_peer *peer = gossip->peers[(first + i) % gossip->count];
        if (!peer->alive)
            continue;
        repli_send_one_way(repl, peer_address(repl, peer), REPL_LANE_GOSSIP, REPL_VERB_GOSSIP_ACK2,
                           base_buf_view(&gossip->body));
        repl->stats.gossip_bytes += gossip->body.len;
        notified++;
    }
}

const struct repli_subsystem repli_gossip_subsystem = {
    .open = gossip_open,
    .start = gossip_start,
    .drain = announce_shutdown,
    .close = gossip_close,
    .handle = gossip_handle,
    .on_epoch = repli_gossip_on_epoch,
    .peer_epoch = repli_gossip_on_peer_epoch,
    .on_undelivered = gossip_on_undelivered,
};
