/* Internode RPC: sends requests, tracks them until their reply or timeout, and sends replies.
 *
 * A pending call is in the hash table under its id and has an armed timer. Its `done` runs once.
 * A call that moves a body in pieces (pieces.h) takes a new id for each, so that a late duplicate
 * of an earlier reply finds no call. */
#include "base/clock.h"
#include "replication/core/addresses.h"
#include "replication/core/core.h"
#include "replication/core/pieces.h"
#include "replication/core/subsystem.h"
#include "replication/replication.h"
#include "ring/members.h"

#include <stdlib.h>

#define PLAIN_NS UINT64_C(1000000000)

/* Outgoing requests. */

/* A request that is being sent in pieces, or a reply that is being received in pieces. */
struct repli_call_pieces {
    bool is_reply;
    /* The header of the request, whose epoch must stay that of its plan, or of the first reply. */
    struct base_message header;
    uint64_t number;
    struct repli_assembly reply;
    struct base_slice request; /* in `shared`, or else in `reply.body` */
    struct base_shared *shared;
    size_t sent; /* bytes of the request that have been sent or skipped */
    size_t address_len;
    uint8_t address[]; /* of the peer */
};

static void pieces_free(struct repli_call_pieces *pieces)
{
    if (BASE_LIKELY(!pieces))
        return;
    base_buf_fini(&pieces->reply.body);
    base_shared_release(pieces->shared);
    free(pieces);
}

struct repli_call *repli_call_find(const struct repl *repl, uint64_t id)
{
    BASE_HASH_FOREACH_MATCH (struct repli_call, call, &repl->calls, id, by_id)
        return call;
    return NULL;
}

/* Records that the call has a large message of `bytes` in flight, or none if that is 0. */
static void set_open_bytes(struct repl *repl, struct repli_call *call, size_t bytes)
{
    if (BASE_LIKELY(!bytes && !call->link_bytes))
        return;

    struct repli_link *link = repli_link_find(repl, call->to); /* It may have been replaced. */
    link->open_count -= call->link_bytes && link->open_count;
    link->open_count += bytes > 0;
    call->link_bytes = bytes * link->open_count;
}

static void unlink_call(struct repl *repl, struct repli_call *call)
{
    /* A large message that gets no reply may have met a link that has become slower. */
    if (BASE_UNLIKELY(call->link_bytes) &&
        repli_now(repl) - call->message_ns > repl->config.write_timeout_ns / 2)
        repli_link_find(repl, call->to)->pace = REPLI_PACE_INIT;
    set_open_bytes(repl, call, 0);
    BASE_ASSERT(call->pending);
    base_hash_remove(&repl->calls, &call->by_id);
    call->pending = false;
    pieces_free(call->pieces);
    call->pieces = NULL;
    repli_timer_disarm(repl, &call->timer);
}

/* Returns repl->usual_latency_ns, which fades to 0 within two seconds without a sample. A node that
 * goes quiet after an overload thus forgets it. */
static uint64_t get_usual_latency_ns(const struct repl *repl)
{
    const uint64_t steps = (repli_now(repl) - repl->usual_latency_at_ns) >> 27;
    return steps < 16 ? repl->usual_latency_ns - repl->usual_latency_ns / 16 * steps : 0;
}

/* Moves repl->usual_latency_ns one step towards the latency of a call. It is three times as large
 * downwards as upwards, so the estimate settles where a quarter of the samples are smaller. */
static void observe_latency(struct repl *repl, const struct repli_call *call)
{
    uint64_t *usual_ns = &repl->usual_latency_ns;
    if (call->lane == REPL_LANE_GOSSIP || call->is_held || call->advanced_ns)
        return;

    /* A sample that confirms the old value also keeps it from fading. */
    const uint64_t latency_ns = repli_now(repl) - call->sent_ns,
                   faded_ns = get_usual_latency_ns(repl);
    if (latency_ns < *usual_ns)
        *usual_ns = latency_ns > faded_ns ? latency_ns : faded_ns;
    repl->usual_latency_at_ns = repli_now(repl);

    if (latency_ns > *usual_ns)
        *usual_ns += *usual_ns / 64 + 1000;
    else
        *usual_ns -= *usual_ns / 22;
}

uint64_t repli_get_load_delay_ns(const struct repl *repl)
{
    const uint64_t usual_ns = get_usual_latency_ns(repl);
    return usual_ns > repl->round_trip_ns ? usual_ns - repl->round_trip_ns : 0;
}

uint64_t repli_stretch_for_load(const struct repl *repl, uint64_t delay_ns, uint64_t limit_ns)
{
    const uint64_t load_ns = 8 * repli_get_load_delay_ns(repl);
    const uint64_t stretched_ns = load_ns < limit_ns ? load_ns : limit_ns;
    return stretched_ns > delay_ns ? stretched_ns : delay_ns;
}

void repli_call_end(struct repl *repl, struct repli_call *call, int rc,
                    const struct base_message *reply)
{
    /* The request has been executed, whatever became of a later request for a piece. */
    if (BASE_UNLIKELY(call->pieces) && call->pieces->is_reply) {
        rc = BASE_E_TIMEOUT;
        reply = NULL;
    }
    if (rc == BASE_OK)
        observe_latency(repl, call);

    unlink_call(repl, call);
    uint64_t observer = repl_trace_observer_set(repl, call->observer);
    if (BASE_UNLIKELY(call->observer))
        repli_trace_response(repl, call->observer, repli_verb_name(call->verb), call->to, rc);
    call->done(repl, call, rc, reply); /* may free the call */
    repl_trace_observer_set(repl, observer);
}

void repli_call_end_undelivered(struct repl *repl, struct repli_call *call)
{
    struct base_uuid to = call->to;
    repli_call_end(repl, call, BASE_E_UNAVAILABLE, NULL);
    REPLI_EACH_SUBSYSTEM (repl, subsystem, on_undelivered)
        subsystem->on_undelivered(repl, to);
}

/* Ends a call whose deadline has passed, or whose request could not be sent. */
static void call_timer_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_call *call = BASE_CONTAINER(timer, struct repli_call, timer);
    if (call->send_rc == BASE_E_UNAVAILABLE)
        repli_call_end_undelivered(repl, call);
    else
        repli_call_end(repl, call, call->send_rc ? call->send_rc : BASE_E_TIMEOUT, NULL);
}

static struct base_message new_message(struct repl *repl, enum repl_verb verb, uint64_t id,
                                       struct base_slice body)
{
    return (struct base_message){
        .verb = (uint8_t)verb,
        .id = id,
        .sender = repl->config.host_id,
        .generation = repl->config.generation,
        .epoch = repl_epoch(repl),
        .entry_hash = ring_history_get_hash(repl->ring, repl_epoch(repl)),
        .body = body,
    };
}

static uint32_t timeout_ms(uint64_t ns)
{
    uint64_t ms = (ns + 999999) / 1000000;
    return ms == 0 ? 1 : ms > UINT32_MAX ? UINT32_MAX : (uint32_t)ms;
}

/* Passes the message to the transport. A route, which records the new address of a member that has
 * moved (addresses.h), overrides the address in `to`. Returns UNAVAILABLE if the member has only a
 * placeholder address, because another member has taken its real one. */
static int send_message(struct repl *repl, struct repli_peer to, enum repl_lane lane,
                        const struct base_message *message)
{
    const struct repli_route *route = repl->route_count ? repli_route_find(repl, to.host_id) : NULL;
    struct base_slice address = route ? base_slice_str(route->address) : to.address;
    if (ring_address_is_placeholder(address))
        return BASE_E_UNAVAILABLE;
    return repl->ports.transport->ops->send(repl->ports.transport, address, to.host_id, lane,
                                            message);
}

static void send_one_way(struct repl *repl, struct repli_peer to, enum repl_lane lane,
                         enum repl_verb verb, struct base_slice body, uint64_t timeout_ns)
{
    struct base_message message = new_message(repl, verb, repl->next_id++, body);
    message.flags = BASE_MESSAGE_ONE_WAY;
    message.timeout_ms = timeout_ms(timeout_ns);
    repl->stats.messages_sent++;
    (void)send_message(repl, to, lane, &message); /* The sender must expect its loss anyway. */
}

/* Sends `message` for the pending call, and starts its timeout. `rc` is the result of building the
 * message. */
static void send_for_call(struct repl *repl, struct repli_call *call, struct base_slice address,
                          struct base_message *message, int rc)
{
    message->timeout_ms = timeout_ms(call->timeout_ns);
    message->is_held = call->is_held;
    if (rc == BASE_OK) /* Small requests must neither queue behind pieces nor share their POSTs. */
        rc = send_message(repl, (struct repli_peer){call->to, address},
                          call->pieces ? REPL_LANE_BULK : call->lane, message);
    repl->stats.messages_sent++;
    call->message_ns = repli_now(repl);
    set_open_bytes(repl, call, message->body.len > REPLI_SMALL_BYTES_MAX ? message->body.len : 0);
    call->timer.fired = call_timer_fired;
    call->send_rc = rc;
    repli_timer_arm_after(repl, &call->timer, rc ? 0 : call->timeout_ns);
}

/* Makes call->pieces an empty body of `total` bytes, in place of any earlier one. Returns NOMEM on
 * failure. */
static int begin_pieces(struct repli_call *call, struct base_slice address,
                        const struct base_message *header, uint64_t number, size_t total)
{
    struct repli_call_pieces *pieces = malloc(sizeof *pieces + address.len);
    if (!pieces)
        return BASE_E_NOMEM;
    *pieces = (struct repli_call_pieces){.is_reply = header->flags & BASE_MESSAGE_REPLY,
                                         .header = *header,
                                         .number = number,
                                         .address_len = address.len};
    if (address.len)
        memcpy(pieces->address, address.data, address.len);
    base_buf_init(&pieces->reply.body, total);
    pieces_free(call->pieces);
    call->pieces = pieces;
    return BASE_OK;
}

/* Gives the call's next message an id of its own, so that a late reply to an earlier one is
 * ignored. */
static void renew_id(struct repl *repl, struct repli_call *call)
{
    base_hash_remove(&repl->calls, &call->by_id);
    call->id = repl->next_id++;
    base_hash_insert(&repl->calls, &call->by_id, call->id);
}

/* Sends the next piece of the request, or asks for the next piece of the reply. */
static void send_piece(struct repl *repl, struct repli_call *call, bool may_stripe)
{
    struct repli_call_pieces *pieces = call->pieces;
    const struct repli_peer to = {call->to, base_slice(pieces->address, pieces->address_len)};
    struct repli_piece piece = {.number = pieces->number,
                                .total = pieces->reply.body.len_max,
                                .offset = pieces->reply.body.len - pieces->reply.offered,
                                .bytes = repli_assembly_get_offer(&pieces->reply)};
    struct base_buf body;

    if (!pieces->is_reply) {
        piece.verb = pieces->header.verb;
        piece.offset = pieces->sent;
        piece.bytes = repli_piece_cut(repl, call->to, pieces->request, pieces->sent);
        pieces->sent += piece.bytes.len;
    }

    /* If a stripe is lost, the last one gets no reply. */
    const size_t len = piece.bytes.len;
    const size_t size = may_stripe ? repli_get_stripe_size(repl, call->to, len) : len;
    for (; piece.bytes.len > size; piece.offset += size) {
        struct repli_piece stripe = piece;
        stripe.bytes.len = size;
        if (repli_piece_encode(&stripe, &body) == BASE_OK)
            send_one_way(repl, to, REPL_LANE_BULK, REPL_VERB_PIECE, base_buf_view(&body),
                         call->timeout_ns);
        base_buf_fini(&body);
        piece.bytes = base_slice(piece.bytes.data + size, piece.bytes.len - size);
    }

    renew_id(repl, call);
    const int rc = repli_piece_encode(&piece, &body);
    struct base_message message =
        new_message(repl, REPL_VERB_PIECE, call->id, base_buf_view(&body));
    if (!pieces->is_reply) {
        message.epoch = pieces->header.epoch;
        message.entry_hash = pieces->header.entry_hash;
    }
    send_for_call(repl, call, to.address, &message, rc);
    set_open_bytes(repl, call, pieces->is_reply ? 0 : len);
    base_buf_fini(&body);
}

/* Sends the request `message` for the pending call, as a whole or in pieces. */
static void send_request(struct repl *repl, struct repli_call *call, struct base_slice address,
                         struct base_message *message)
{
    const struct base_slice body = message->body;
    if (BASE_LIKELY(!repli_needs_pieces(repl, call->to, message->verb, body)) ||
        (call->is_paced_by_caller && body.len <= repl->config.message_size_max)) {
        send_for_call(repl, call, address, message, BASE_OK);
    } else if (begin_pieces(call, address, message, call->id, body.len) != BASE_OK ||
               (!message->shared &&
                base_buf_put_slice(&call->pieces->reply.body, body) != BASE_OK)) {
        send_for_call(repl, call, address, message, BASE_E_OVERLOADED);
    } else {
        call->pieces->shared = base_shared_acquire(message->shared);
        call->pieces->request = message->shared ? body : base_buf_view(&call->pieces->reply.body);
        send_piece(repl, call, false);
    }
}

/* Appends a piece of the reply to call->pieces. Returns false if it is not the expected one or
 * memory is exhausted. */
static bool add_reply_piece(struct repl *repl, struct repli_call *call,
                            const struct base_message *reply)
{
    struct repli_piece piece;
    if (!repli_piece_decode(reply->body, &piece) || piece.bytes.len == 0)
        return false;
    if (!call->pieces || !call->pieces->is_reply) {
        const int member = ring_member_find(repl->ring, reply->sender);
        if (member < 0 || begin_pieces(call, repl->ring->members[member].address, reply,
                                       piece.number, (size_t)piece.total) != BASE_OK)
            return false;
    }
    struct repli_call_pieces *pieces = call->pieces;
    return reply->generation == pieces->header.generation && piece.number == pieces->number &&
           repli_assembly_add(repl, &pieces->reply, &piece,
                              repl_has_feature(repl, REPL_FEATURE_SLOW_LINKS)) == BASE_OK;
}

/* Completes the call with the reply that call->pieces holds. */
static void end_with_pieces(struct repl *repl, struct repli_call *call)
{
    struct repli_call_pieces *pieces = call->pieces;
    call->pieces = NULL;
    pieces->header.verb = call->verb;
    pieces->header.body = base_buf_view(&pieces->reply.body);
    pieces->header.buffer = &pieces->reply.body;
    pieces->header.shared = NULL;
    repli_call_end(repl, call, BASE_OK, &pieces->header);
    pieces_free(pieces);
}

/* Starts the timeout again, because a piece of the request or the reply has arrived. A call that
 * began with only the remainder of a timeout gets a whole one. That of the link follows the
 * timeouts of writes, so a read must not get more than its own. */
static void note_progress(struct repl *repl, struct repli_call *call)
{
    uint64_t least_ns = repli_link_get_timeout_ns(repl, call->to);
    if ((call->verb == REPL_VERB_READ || call->verb == REPL_VERB_READ_OUTDATED) &&
        least_ns > repl->config.read_timeout_ns)
        least_ns = repl->config.read_timeout_ns;
    call->timeout_ns = call->timeout_ns > least_ns ? call->timeout_ns : least_ns;
    call->advanced_ns = repli_now(repl);
    if (call->extended)
        call->extended(repl, call, repli_now(repl) + call->timeout_ns);
}

/* Sends a wrapped request as it is, within its deadline and at the epoch of its plan. While its
 * relay keeps receiving the body, the member is instead asked to go on waiting, under the same
 * id. */
static void send_unwrapped(struct repl *repl, struct repli_call *call)
{
    const uint64_t deadline_ns = call->message_ns + call->timeout_ns;
    const int member = ring_member_find(repl->ring, call->to);
    if (member < 0 || deadline_ns <= repli_now(repl)) {
        repli_call_end(repl, call, BASE_E_TIMEOUT, NULL);
        return;
    }

    uint8_t await[1 + BASE_VARINT_LEN_MAX] = {call->verb};
    const uint8_t *end = base_put_varint(await + 1, timeout_ms(call->timeout_ns / 2));
    struct base_message message = new_message(repl, REPL_VERB_FORWARD_AWAIT, call->id,
                                              base_slice(await, (size_t)(end - await)));
    message.epoch = call->epoch;
    message.entry_hash = ring_history_get_hash(repl->ring, call->epoch);

    if (call->relay && call->relay->advanced_ns > call->message_ns) {
        note_progress(repl, call);
    } else {
        /* The member may lack the bases of the next deltas too. Plain requests replace them. */
        repl->plain_until_ns = repli_now(repl) + PLAIN_NS;

        renew_id(repl, call);
        message.id = call->id;
        message.verb = call->verb;
        message.body = call->wrapped;
        message.shared = call->bytes;
        call->wrapped = (struct base_slice){0};
        call->timeout_ns = deadline_ns - repli_now(repl);
    }
    send_request(repl, call, repl->ring->members[member].address, &message);
}

void repli_call_on_reply(struct repl *repl, struct repli_call *call,
                         const struct base_message *reply)
{
    struct repli_call_pieces *pieces = call->pieces;
    const bool is_sending = pieces && pieces->sent < pieces->request.len;
    struct base_slice detail, text;
    if (reply->flags & BASE_MESSAGE_FAILED) {
        repli_call_end(repl, call, repli_failure_get(reply, &detail, &text), reply);
        return;
    }

    /* A whole message can use up much of a timeout too, which the request's next steps need. */
    const bool was_slow = BASE_UNLIKELY(call->link_bytes) &&
                          repli_now(repl) - call->message_ns > repl->config.write_timeout_ns / 8;
    if (BASE_UNLIKELY(call->link_bytes))
        repli_link_observe(repl, call->to, call->link_bytes, call->message_ns, !is_sending);
    set_open_bytes(repl, call, 0);
    if (BASE_UNLIKELY(pieces || reply->verb == REPL_VERB_PIECE || was_slow))
        note_progress(repl, call);

    if (is_sending) {
        pieces->sent = repli_skip_offered(pieces->request, pieces->sent, reply->body);
        send_piece(repl, call, reply->body.len == 0); /* The piece after an offer travels alone. */
    } else if (reply->verb == REPL_VERB_FORWARD_AWAIT && call->wrapped.len) {
        send_unwrapped(repl, call);
    } else if (BASE_LIKELY(reply->verb != REPL_VERB_PIECE)) {
        repli_call_end(repl, call, BASE_OK, reply);
    } else if (!add_reply_piece(repl, call, reply)) {
        repli_call_end(repl, call, BASE_E_TIMEOUT, NULL);
    } else if (call->pieces->reply.body.len == call->pieces->reply.body.len_max) {
        end_with_pieces(repl, call);
    } else {
        send_piece(repl, call, false);
    }
}

/* Makes the call pending, without sending anything. */
static void link_call(struct repl *repl, struct repli_call *call, struct repli_peer to,
                      enum repl_lane lane, enum repl_verb verb, uint64_t timeout_ns)
{
    BASE_ASSERT(call->done && !call->pending);
    BASE_ASSERT(repl->depth > 0);

    call->to = to.host_id;
    call->id = repl->next_id++;
    call->sent_ns = repl->now_ns;
    call->timeout_ns = timeout_ns;
    call->lane = lane;
    call->pieces = NULL;
    call->wrapped = (struct base_slice){0};
    call->relay = NULL;
    call->advanced_ns = call->link_bytes = 0;
    call->unanswered = false;
    call->pending = true;
    call->verb = (uint8_t)verb;
    call->observer = repl->observer;

    if (BASE_UNLIKELY(call->observer))
        repli_trace_request(repl, call->observer, repli_verb_name(verb), call->to);

    BASE_ASSERT(!repli_call_find(repl, call->id));
    base_hash_insert(&repl->calls, &call->by_id, call->id);
}

void repli_call_start_wrapped(struct repl *repl, struct repli_call *call, struct repli_peer to,
                              enum repl_verb verb, struct base_slice body, uint64_t timeout_ns,
                              enum repl_verb as, struct base_slice wrapper)
{
    link_call(repl, call, to, REPL_LANE_POINT, verb, timeout_ns);
    call->wrapped = body;
    call->epoch = repl_epoch(repl);

    struct base_message message = new_message(repl, as, call->id, wrapper);
    send_request(repl, call, to.address, &message);
}

void repli_call_start(struct repl *repl, struct repli_call *call, struct repli_peer to,
                      enum repl_lane lane, enum repl_verb verb, struct base_slice body,
                      uint64_t timeout_ns)
{
    link_call(repl, call, to, lane, verb, timeout_ns);

    struct base_message message = new_message(repl, verb, call->id, body);
    message.shared = call->bytes;
    send_request(repl, call, to.address, &message);
}

void repli_call_cancel(struct repl *repl, struct repli_call *call)
{
    if (call->pending)
        unlink_call(repl, call);
}

void repli_send_one_way(struct repl *repl, struct repli_peer to, enum repl_lane lane,
                        enum repl_verb verb, struct base_slice body)
{
    send_one_way(repl, to, lane, verb, body, repl->config.write_timeout_ns);
}

struct repli_peer repli_member_peer(const struct repl *repl, size_t member)
{
    BASE_ASSERT(member < repl->ring->member_count);
    const struct ring_member *m = &repl->ring->members[member];
    return (struct repli_peer){m->host_id, m->address};
}

/* Replies. */

/* Releases `in` with the reply `message`, which may borrow from the request, or without a reply if
 * that is NULL. */
static void release_request(struct repl *repl, struct repl_inbound *in,
                            const struct base_message *message)
{
    struct base_buf request =
        repli_pieces_detach(repl, in, message && (message->flags & BASE_MESSAGE_FAILED));
    struct base_shared *forwarded = in->forwarded;

    repl_permit_release(repl, &in->ticket.permit, true);
    if (message)
        repl->ports.transport->ops->reply(repl->ports.transport, in, message);
    else
        repl->ports.transport->ops->drop(repl->ports.transport, in);
    base_buf_fini(&request);
    base_shared_release(forwarded);
}

void repli_drop(struct repl *repl, struct repl_inbound *in)
{
    release_request(repl, in, NULL);
}

void repli_drop_expired(struct repl *repl, struct repl_inbound *in)
{
    repl->stats.messages_expired++;
    repli_drop(repl, in);
}

/* Adds timestamps for clock skew measurement to a reply. GOSSIP and ECHO replies carry the local
 * wall clock. LIVENESS replies, which go to coordinator-only nodes, carry the cluster time (the
 * median of the members' clocks), or no time while this node has measured too few clocks to know
 * it. With several data centres, a proposer measures its round trips by the replies to PREPARE. */
static void add_clock_sample(const struct repl *repl, const struct repl_inbound *in,
                             struct base_message *message)
{
    uint8_t verb = in->message.verb;
    if (verb != REPL_VERB_GOSSIP && verb != REPL_VERB_ECHO && verb != REPL_VERB_LIVENESS &&
        !(verb == REPL_VERB_PAXOS_PREPARE && repl->has_several_dcs))
        return;
    if (verb == REPL_VERB_LIVENESS && !repl->is_cluster_time_known && repl->ring->member_count > 1)
        return;
    uint64_t arrived_ns = in->deadline_ns - (uint64_t)in->message.timeout_ms * 1000000u,
             held_ns = repl->now_ns > arrived_ns ? repl->now_ns - arrived_ns : 0;
    message->sent_us = verb == REPL_VERB_LIVENESS && repl->cluster_wall_us
                           ? repl->cluster_wall_us + (int64_t)(repl->now_ns / 1000)
                           : base_clock_wall(repl->ports.clock).us;
    message->received_us = message->sent_us - (int64_t)(held_ns / 1000);
}

void repli_reply_as(struct repl *repl, struct repl_inbound *in, enum repl_verb verb, unsigned flags,
                    struct base_slice body)
{
    if (in->message.flags & BASE_MESSAGE_ONE_WAY) { /* it is only released */
        repli_drop(repl, in);
        return;
    }
    struct base_message message = new_message(repl, verb, in->message.id, body);
    message.flags = (uint8_t)(BASE_MESSAGE_REPLY | flags);
    message.trace_id = in->message.trace_id;
    message.skipped_tombstones = in->skipped_tombstones;
    message.overlaps_repair = in->overlaps_repair;
    add_clock_sample(repl, in, &message);
    release_request(repl, in, &message);
}

void repli_reply(struct repl *repl, struct repl_inbound *in, struct base_slice body)
{
    if (BASE_UNLIKELY(repli_needs_pieces(repl, in->message.sender, in->message.verb, body)))
        repli_pieces_reply(repl, in, body);
    else
        repli_reply_as(repl, in, (enum repl_verb)in->message.verb, 0, body);
}

void repli_reply_failure(struct repl *repl, struct repl_inbound *in, int code,
                         struct base_slice detail, const char *text)
{
    struct base_buf body;
    base_buf_init(&body, 65536);
    BASE_ASSERT(code > 0 && code < 256);
    base_buf_add_u8(&body, (uint8_t)code);
    base_buf_add_bytes(&body, detail);
    base_buf_add_bytes(&body, base_slice_str(text ? text : ""));
    if (base_buf_end(&body) == BASE_OK)
        repli_reply_as(repl, in, (enum repl_verb)in->message.verb, BASE_MESSAGE_FAILED,
                       base_buf_view(&body));
    else
        repli_drop(repl, in);
    base_buf_fini(&body);
}

void repli_refuse(struct repl *repl, struct repl_inbound *in, int code, const char *text)
{
    repli_reply_failure(repl, in, code, (struct base_slice){0}, text);
}

void repli_respond(struct repl *repl, struct repl_inbound *in, int rc, struct base_slice body,
                   const char *text)
{
    if (rc == BASE_OK)
        repli_reply(repl, in, body);
    else
        repli_refuse(repl, in, rc, text);
}

int repli_failure_get(const struct base_message *message, struct base_slice *detail,
                      struct base_slice *text)
{
    struct base_reader in = base_reader(message->body);
    uint8_t code;
    if (!base_get_u8(&in, &code) || !base_get_bytes(&in, detail) || !base_get_bytes(&in, text) ||
        code == 0 || base_reader_left(&in)) {
        *detail = *text = (struct base_slice){0};
        return BASE_E_CORRUPT;
    }
    return code;
}
