/* Forwarding: a request to several members of another data centre carries its body there once
 * (docs/design/regions.md).
 *
 * One of those members, the relay, gets FORWARD with the body. Each of the others gets
 * FORWARD_AWAIT without it, and the relay passes the body on in FORWARD_BODY. Every member then
 * handles the request as if it had arrived whole, and replies to the caller itself. A reply is
 * therefore always the member's own, and subsystems see only a delay. If the body does not arrive
 * in time, the member says so and the caller sends it directly.
 *
 * All functions must be called inside an event. */
#ifndef REPLICATION_CORE_FORWARD_H
#define REPLICATION_CORE_FORWARD_H

#include "replication/core/core.h"
#include "replication/core/subsystem.h"

/* The calls of one request to several members. */
struct repli_fanout {
    size_t count;
    struct repli_fanout_call {
        struct repli_call *call;
        const struct ring_member *member; /* borrowed from any snapshot of the ring */
    } calls[16];
    enum repl_verb verb;
    struct base_slice body;
    uint64_t timeout_ns;
    /* These are false unless they are set. */
    bool is_paced;      /* the body may queue behind a burst of others */
    bool is_accepted;   /* the members have probably accepted the body's mutations in Paxos */
    bool is_background; /* no client waits for the other data centres */
};
/* Prepares a request, with the arguments of repli_call_start() that all its calls share. */
static inline void repli_fanout_init(struct repli_fanout *fanout, enum repl_verb verb,
                                     struct base_slice body, uint64_t timeout_ns)
{
    fanout->count = 0;
    fanout->verb = verb;
    fanout->body = body;
    fanout->timeout_ns = timeout_ns;
    fanout->is_paced = fanout->is_accepted = fanout->is_background = false;
}
/* Starts `call` to `member` on REPL_LANE_POINT as repli_call_start() does, now or in
 * repli_fanout_flush(). The request is forwarded only if call->bytes holds the body, which must
 * then stay valid while the call is pending. */
void repli_fanout_add(struct repl *repl, struct repli_fanout *fanout, struct repli_call *call,
                      const struct ring_member *member);
/* Starts the calls that have been added but not started. Call it before the event ends. */
void repli_fanout_flush(struct repl *repl, struct repli_fanout *fanout);

/* Handles FORWARD, FORWARD_DELTA (delta.h), FORWARD_AWAIT and FORWARD_BODY. A request whose body is
 * complete enters repl_on_request() again, with its own verb. */
extern const struct repli_subsystem repli_forward_subsystem;

#endif
