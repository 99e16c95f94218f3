/* The reachability check. Before a node takes over ranges or records a new address, it requests
 * that the members connect to it (docs/design/membership.md#node-identity).
 *
 * Connections are one-way. A node with a wrong certificate, a wrong broadcast address or a firewall
 * in front of it can fetch the log, propose changes and stream rows, although no other node can
 * read from it.
 *
 * A check succeeds when at least one member has connected and no live member has failed to. A
 * member that does not respond is ignored. One that reports a failure is retried until it succeeds
 * or is down, so the node continues by itself once the cause is removed. */
#include "base/clock.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "replication/core/addresses.h"
#include "replication/metadata/join_private.h"

#include <stdio.h>

#define CALLERS_MAX 32 /* maximum number of members in one check */
#define SERVING_MAX 64
#define WAKE_MAX 2 /* maximum number of waiters: join.c and streaming */
#define CONNECT_TIMEOUT_NS UINT64_C(2500000000)  /* longer than the transport's own */
#define RESPONSE_TIMEOUT_NS UINT64_C(3500000000) /* of CALL_BACK */
#define RETRY_NS UINT64_C(500000000)
#define VALID_NS UINT64_C(3000000000)   /* how long a success is relied on */
#define REPORT_NS UINT64_C(30000000000) /* between log lines */

enum caller_state { CALLER_SILENT, CALLER_CONNECTED, CALLER_FAILED };
/* A member that has been asked to connect to this node. */
struct caller {
    struct repli_call call;
    struct base_uuid host_id;
    enum caller_state state;
};
/* A CALL_BACK that this node is serving. The slot is free while `in` is NULL. */
struct call_back {
    struct repli_call call;
    struct repl_inbound *in;
};
struct repli_reachability {
    struct caller callers[CALLERS_MAX];
    size_t caller_count;
    struct repli_timer retry;           /* armed while a check is in progress */
    struct repli_timer *wake[WAKE_MAX]; /* the waiters' timers, fired when the check ends */
    uint64_t valid_until_ns, next_report_ns;
    char failure[400]; /* the last failure that a member reported in this check, or empty */
    struct call_back serving[SERVING_MAX];
};

/* Checking. */

static void wake_waiters(struct repl *repl)
{
    struct repli_reachability *r = repl->reachability;
    for (size_t i = 0; i < WAKE_MAX && r->wake[i]; i++) {
        repli_timer_arm_after(repl, r->wake[i], 0);
        r->wake[i] = NULL;
    }
}

/* Ends the check successfully if one member has connected and no live member is pending or has
 * failed. */
static void conclude_if_confirmed(struct repl *repl)
{
    struct repli_reachability *r = repl->reachability;
    bool connected = false;

    for (size_t i = 0; i < r->caller_count; i++) {
        const struct caller *c = &r->callers[i];
        if ((c->call.pending || c->state == CALLER_FAILED) && repl_is_alive(repl, c->host_id))
            return;
        connected |= c->state == CALLER_CONNECTED;
    }
    if (!connected)
        return;

    for (size_t i = 0; i < r->caller_count; i++)
        repli_call_cancel(repl, &r->callers[i].call);
    repli_timer_disarm(repl, &r->retry);

    if (r->failure[0])
        base_logf(repl->ports.log, BASE_LOG_INFO, "cluster: the members can now reach this node");
    r->failure[0] = 0;
    r->caller_count = 0;
    r->next_report_ns = 0;

    r->valid_until_ns = repli_now(repl) + VALID_NS;
    wake_waiters(repl);
}

static void report_failure(struct repl *repl, struct base_uuid host_id, struct base_slice cause)
{
    struct repli_reachability *r = repl->reachability;
    snprintf(r->failure, sizeof r->failure, "member %.*s cannot connect to this node at %.*s: %.*s",
             BASE_SLICE_ARG(repli_member_address(repl, host_id)), BASE_SLICE_ARG(repl->own_address),
             BASE_SLICE_ARG(cause));
    if (repli_now(repl) < r->next_report_ns)
        return;
    r->next_report_ns = repli_now(repl) + REPORT_NS;
    base_logf(repl->ports.log, BASE_LOG_WARN,
              "cluster: %s. This node will not take over any ranges until it is reachable; check "
              "its certificate, broadcast_address and firewall",
              r->failure);
}

static void on_call_back_response(struct repl *repl, struct repli_call *call, int rc,
                                  const struct base_message *reply)
{
    struct caller *c = BASE_CONTAINER(call, struct caller, call);
    struct base_slice detail, cause;
    if (reply && rc == BASE_OK) {
        c->state = CALLER_CONNECTED;
    } else if (reply && rc == BASE_E_UNAVAILABLE) {
        (void)repli_failure_get(reply, &detail, &cause);
        c->state = CALLER_FAILED;
        report_failure(repl, c->host_id, cause);
    }
    conclude_if_confirmed(repl);
}

/* Returns whether the member may be asked to connect to this node. */
static bool can_call_back(const struct repl *repl, const struct ring_member *member)
{
    return member->state == RING_MEMBER_NORMAL && !repli_is_self(repl, member->host_id);
}

static void request_call_back(struct repl *repl, struct caller *c)
{
    int member = ring_member_find(repl->ring, c->host_id);
    c->call.done = on_call_back_response;
    if (member >= 0)
        repli_call_start(repl, &c->call, repli_member_peer(repl, (size_t)member), REPL_LANE_GOSSIP,
                         REPL_VERB_CALL_BACK, repl->own_address, RESPONSE_TIMEOUT_NS);
}

/* Sends CALL_BACK to the live members, or to a random run of them in a large cluster. */
static void start_check(struct repl *repl)
{
    struct repli_reachability *r = repl->reachability;
    size_t count = repl->ring->member_count;
    size_t first = count > CALLERS_MAX ? (size_t)(base_random_u64(repl->ports.random) % count) : 0;
    r->caller_count = 0;
    for (size_t i = 0; i < count && r->caller_count < CALLERS_MAX; i++) {
        const struct ring_member *member = &repl->ring->members[(first + i) % count];
        if (!can_call_back(repl, member) || !repl_is_alive(repl, member->host_id))
            continue;
        struct caller *c = &r->callers[r->caller_count++];
        *c = (struct caller){.host_id = member->host_id};
        request_call_back(repl, c);
    }
    repli_timer_arm_after(repl, &r->retry, RETRY_NS);
}

/* Repeats CALL_BACK to the live members that failed to connect, and ends the check if nothing is
 * left to wait for. */
static void retry_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_reachability *r = repl->reachability;
    bool in_progress = false;

    if (repl->is_refused)
        return;
    repli_timer_arm_after(repl, timer, RETRY_NS);

    for (size_t i = 0; i < r->caller_count; i++) {
        struct caller *c = &r->callers[i];
        if (!c->call.pending && c->state == CALLER_FAILED && repl_is_alive(repl, c->host_id))
            request_call_back(repl, c);
        in_progress |= c->call.pending;
    }

    conclude_if_confirmed(repl);
    if (in_progress || !repli_timer_is_armed(timer))
        return;

    /* No member has responded. The waiters start another check if they still need one. */
    repli_timer_disarm(repl, timer);
    wake_waiters(repl);
}

bool repli_reachability_confirm(struct repl *repl, struct repli_timer *wake)
{
    struct repli_reachability *r = repl->reachability;
    bool has_callers = false;
    for (size_t i = 0; i < repl->ring->member_count; i++)
        has_callers |= can_call_back(repl, &repl->ring->members[i]);
    if (!has_callers || repli_now(repl) < r->valid_until_ns)
        return true;
    size_t slot = 0;
    while (r->wake[slot] && r->wake[slot] != wake) {
        slot++;
        BASE_ASSERT(slot < WAKE_MAX);
    }
    r->wake[slot] = wake;
    if (!repli_timer_is_armed(&r->retry))
        start_check(repl);
    return false;
}

/* Serving CALL_BACK. */

/* Replies to a CALL_BACK once the attempt to connect to the requester has ended. The reply is a
 * success only if the requester itself responded at its address. */
static void call_back_ended(struct repl *repl, struct repli_call *call, int rc,
                            const struct base_message *reply)
{
    struct call_back *back = BASE_CONTAINER(call, struct call_back, call);
    struct repl_inbound *in = back->in;
    struct base_err err = {0};
    back->in = NULL;
    if (reply && base_uuid_equal(reply->sender, in->message.sender)) {
        repli_reply(repl, in, (struct base_slice){0});
        return;
    }
    if (reply)
        base_err_set(&err, BASE_E_UNAVAILABLE, "another node responds at that address");
    else if (repli_get_connect_error(repl, in->message.body, &err) == BASE_OK)
        base_err_set(&err, rc, "%s", base_err_describe(rc));
    repli_refuse(repl, in, BASE_E_UNAVAILABLE, err.text);
}

/* Handles CALL_BACK by sending a request to the address in its body. */
static void reachability_handle(struct repl *repl, struct repl_inbound *in)
{
    struct call_back *back = repl->reachability->serving, *end = back + SERVING_MAX;
    while (back < end && back->in)
        back++;
    int rc = !ring_address_is_valid(in->message.body) ? BASE_E_CORRUPT
             : back == end                            ? BASE_E_OVERLOADED
                                                      : BASE_OK;
    if (rc == BASE_OK) {
        back->call.done = call_back_ended;
        rc = repli_seed_query(repl, &back->call, in->message.body, CONNECT_TIMEOUT_NS);
    }
    if (rc == BASE_OK)
        back->in = in;
    else
        repli_refuse(repl, in, rc, base_err_describe(rc));
}

/* The subsystem. */

static void reachability_report(const struct repl *repl, struct base_degraded *report)
{
    const struct repli_reachability *r = repl->reachability;
    if (r->failure[0] && repli_timer_is_armed(&r->retry))
        base_degraded_add(report, BASE_DEGRADED_UNREACHABLE, "%s", r->failure);
}

static int reachability_open(struct repl *repl, struct base_err *err)
{
    if (repli_is_coordinator_only(repl))
        return BASE_OK;
    repl->reachability = calloc(1, sizeof *repl->reachability);
    if (!repl->reachability)
        return base_err_no_memory(err, "cluster");
    repl->reachability->retry.fired = retry_fired;
    return BASE_OK;
}

static void reachability_close(struct repl *repl)
{
    struct repli_reachability *r = repl->reachability;
    if (!r)
        return;
    repli_timer_disarm(repl, &r->retry);
    for (size_t i = 0; i < CALLERS_MAX; i++)
        repli_call_cancel(repl, &r->callers[i].call);
    for (size_t i = 0; i < SERVING_MAX; i++) {
        repli_call_cancel(repl, &r->serving[i].call);
        if (r->serving[i].in)
            repli_drop(repl, r->serving[i].in);
    }
    free(r);
    repl->reachability = NULL;
}

const struct repli_subsystem repli_reachability_subsystem = {
    .open = reachability_open,
    .close = reachability_close,
    .handle = reachability_handle,
    .report_degraded = reachability_report,
};
