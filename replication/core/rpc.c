/* Internode RPC: sends requests, tracks them until their reply or timeout, and sends replies.
 *
 * A pending call is in the hash table under its id and has an armed timer. Its `done` runs once. */
#include "base/clock.h"
#include "replication/core/addresses.h"
#include "replication/core/core.h"
#include "replication/core/subsystem.h"
#include "replication/replication.h"
#include "ring/members.h"

#include <stdlib.h>

/* Outgoing requests. */

struct repli_call *repli_call_find(const struct repl *repl, uint64_t id)
{
    BASE_HASH_FOREACH_MATCH (struct repli_call, call, &repl->calls, id, by_id)
        return call;
    return NULL;
}

static void unlink_call(struct repl *repl, struct repli_call *call)
{
    BASE_ASSERT(call->pending);
    base_hash_remove(&repl->calls, &call->by_id);
    call->pending = false;
    repli_timer_disarm(repl, &call->timer);
}

void repli_call_end(struct repl *repl, struct repli_call *call, int rc,
                    const struct base_message *reply)
{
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

void repli_call_start(struct repl *repl, struct repli_call *call, struct repli_peer to,
                      enum repl_lane lane, enum repl_verb verb, struct base_slice body,
                      uint64_t timeout_ns)
{
    BASE_ASSERT(call->done && !call->pending);
    BASE_ASSERT(repl->depth > 0);
    call->to = to.host_id;
    call->id = repl->next_id++;
    call->sent_ns = repl->now_ns;
    call->send_rc = 0;
    call->unanswered = false;
    call->pending = true;
    call->verb = (uint8_t)verb;
    call->observer = repl->observer;
    if (BASE_UNLIKELY(call->observer))
        repli_trace_request(repl, call->observer, repli_verb_name(verb), call->to);
    BASE_ASSERT(!repli_call_find(repl, call->id));
    base_hash_insert(&repl->calls, &call->by_id, call->id);
    struct base_message message = new_message(repl, verb, call->id, body);
    message.shared = call->bytes;
    message.timeout_ms = timeout_ms(timeout_ns);
    int rc = send_message(repl, to, lane, &message);
    repl->stats.messages_sent++;
    call->timer.fired = call_timer_fired;
    call->send_rc = rc;
    repli_timer_arm_after(repl, &call->timer, rc ? 0 : timeout_ns);
}

void repli_call_cancel(struct repl *repl, struct repli_call *call)
{
    if (call->pending)
        unlink_call(repl, call);
}

void repli_send_one_way(struct repl *repl, struct repli_peer to, enum repl_lane lane,
                        enum repl_verb verb, struct base_slice body)
{
    struct base_message message = new_message(repl, verb, repl->next_id++, body);
    message.flags = BASE_MESSAGE_ONE_WAY;
    message.timeout_ms = timeout_ms(repl->config.write_timeout_ns);
    repl->stats.messages_sent++;
    if (send_message(repl, to, lane, &message) != BASE_OK)
        return; /* nothing depends on the delivery of a one-way message */
}

struct repli_peer repli_member_peer(const struct repl *repl, size_t member)
{
    BASE_ASSERT(member < repl->ring->member_count);
    const struct ring_member *m = &repl->ring->members[member];
    return (struct repli_peer){m->host_id, m->address};
}

/* Replies. */

void repli_drop(struct repl *repl, struct repl_inbound *in)
{
    repl->ports.transport->ops->drop(repl->ports.transport, in);
}

/* Adds timestamps for clock skew measurement to a reply. GOSSIP and ECHO replies carry the local
 * wall clock. LIVENESS replies, which go to coordinator-only nodes, carry the cluster time (the
 * median of the members' clocks), or no time while this node has measured too few clocks to know
 * it. */
static void add_clock_sample(const struct repl *repl, const struct repl_inbound *in,
                             struct base_message *message)
{
    uint8_t verb = in->message.verb;
    if (verb != REPL_VERB_GOSSIP && verb != REPL_VERB_ECHO && verb != REPL_VERB_LIVENESS)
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

/* Sends a reply with the additional `flags` and releases `in`. A one-way request is only
 * released. */
static void reply(struct repl *repl, struct repl_inbound *in, unsigned flags,
                  struct base_slice body)
{
    if (in->message.flags & BASE_MESSAGE_ONE_WAY) {
        repli_drop(repl, in);
        return;
    }
    struct base_message message =
        new_message(repl, (enum repl_verb)in->message.verb, in->message.id, body);
    message.flags = (uint8_t)(BASE_MESSAGE_REPLY | flags);
    message.trace_id = in->message.trace_id;
    add_clock_sample(repl, in, &message);
    repl->ports.transport->ops->reply(repl->ports.transport, in, &message);
}

void repli_reply(struct repl *repl, struct repl_inbound *in, struct base_slice body)
{
    reply(repl, in, 0, body);
}

void repli_reply_failure(struct repl *repl, struct repl_inbound *in, int code,
                         struct base_slice detail, const char *text)
{
    struct base_buf body;
    base_buf_init(&body, 65536);
    BASE_ASSERT(code > 0 && code < 256);
    int rc = base_buf_put_u8(&body, (uint8_t)code);
    if (rc == BASE_OK)
        rc = base_buf_put_bytes(&body, detail);
    if (rc == BASE_OK)
        rc = base_buf_put_bytes(&body, base_slice_str(text ? text : ""));
    if (rc == BASE_OK)
        reply(repl, in, BASE_MESSAGE_FAILED, base_buf_view(&body));
    else
        repli_drop(repl, in);
    base_buf_fini(&body);
}

int repli_failure_get(const struct base_message *message, struct base_slice *detail,
                      struct base_slice *text)
{
    struct base_reader in = base_reader(message->body);
    uint8_t code;
    *detail = *text = (struct base_slice){0};
    if (!base_get_u8(&in, &code) || !base_get_bytes(&in, detail) || !base_get_bytes(&in, text) ||
        code == 0 || base_reader_left(&in)) {
        *detail = *text = (struct base_slice){0};
        return BASE_E_CORRUPT;
    }
    return code;
}
