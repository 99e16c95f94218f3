/* The sending side of CHANGES requests, and the subsystem's lifecycle.
 *
 * Consumers poll, so a member that hangs must not cost each poll a timeout. The failure detector is
 * not enough: a member whose disk has stalled still gossips. After a timeout, calls to the member
 * therefore fail at once, while a probe checks in the background whether it responds again. */
#include "model/schema/schema.h"
#include "replication/cdc/cdc.h"
#include "replication/cdc/cdc_private.h"
#include "replication/replication.h"
#include "ring/members.h"

enum { CALL_COST = 2048 };

struct repli_cdc_call {
    struct repli_call rpc;
    struct repl_log_call *client; /* NULL in a probe */
    struct base_uuid table_id;
    LIST_ENTRY(repli_cdc_call) link;
};

static void free_call(struct repl *repl, struct repli_cdc_call *c)
{
    repli_call_cancel(repl, &c->rpc);
    LIST_REMOVE(c, link);
    free(c);
}

/* Probes. */

static struct repli_cdc_call *find_probe(const struct repl *repl, struct base_uuid host_id)
{
    struct repli_cdc_call *probe = LIST_FIRST(&repl->cdc->probes);
    while (probe && !base_uuid_equal(probe->rpc.to, host_id))
        probe = LIST_NEXT(probe, link);
    return probe;
}

/* A probe that has timed out stays in the list, and the next call to the member sends it again. */
static void on_probe_done(struct repl *repl, struct repli_call *rpc, int rc,
                          const struct base_message *reply)
{
    (void)reply;
    if (rc != BASE_E_TIMEOUT || rpc->unanswered)
        free_call(repl, BASE_CONTAINER(rpc, struct repli_cdc_call, rpc));
}

static void send_probe(struct repl *repl, struct repli_cdc_call *probe, struct base_uuid table_id)
{
    const int member = ring_member_find(repl->ring, probe->rpc.to);
    const struct repl_log_request request = {.verb = REPL_LOG_LIST, .table_id = table_id};
    struct base_buf body;
    base_buf_init(&body, SIZE_MAX / 2);
    probe->rpc.done = on_probe_done;
    if (member >= 0 && !probe->rpc.pending && repl_log_request_put(&body, &request) == BASE_OK)
        repli_call_start(repl, &probe->rpc, repli_member_peer(repl, (size_t)member), REPL_LANE_BULK,
                         REPL_VERB_CHANGES, base_buf_view(&body), repl->config.read_timeout_ns);
    base_buf_fini(&body);
}

static void drop_probes_of_former_members(struct repl *repl)
{
    for (struct repli_cdc_call *probe = LIST_FIRST(&repl->cdc->probes), *next; probe;
         probe = next) {
        next = LIST_NEXT(probe, link);
        if (ring_member_find(repl->ring, probe->rpc.to) < 0)
            free_call(repl, probe);
    }
}

/* Calls. */

static int take_reply(struct repl_log_call *call, int rc, const struct base_message *reply)
{
    struct base_slice detail, text;
    if (!reply)
        return base_err_set(&call->err, rc, "%s",
                            rc == BASE_E_TIMEOUT       ? "the node did not respond"
                            : rc == BASE_E_UNAVAILABLE ? "the node cannot be reached"
                                                       : base_err_describe(rc));
    call->epoch = reply->epoch;
    if (rc != BASE_OK) {
        rc = repli_failure_get(reply, &detail, &text);
        return base_err_set(&call->err, rc, "%.*s", (int)text.len,
                            text.len ? (const char *)text.data : "");
    }
    return base_buf_put_slice(call->response, reply->body) == BASE_OK
               ? BASE_OK
               : base_err_no_memory(&call->err, NULL);
}

static void on_call_done(struct repl *repl, struct repli_call *rpc, int rc,
                         const struct base_message *reply)
{
    struct repli_cdc_call *c = BASE_CONTAINER(rpc, struct repli_cdc_call, rpc);
    struct repl_log_call *call = c->client;
    call->rc = take_reply(call, rc, reply);
    repli_release_admission(repl, CALL_COST);
    if (!reply && rc == BASE_E_TIMEOUT && !rpc->unanswered && !find_probe(repl, rpc->to)) {
        c->client = NULL;
        LIST_REMOVE(c, link);
        LIST_INSERT_HEAD(&repl->cdc->probes, c, link);
        send_probe(repl, c, c->table_id);
    } else {
        free_call(repl, c);
    }
    call->done(call);
}

static int send_call(struct repl *repl, struct repl_log_call *call,
                     const struct repl_log_request *request)
{
    const int member = ring_member_find(repl->ring, call->host_id);
    if (member < 0)
        return base_err_set(&call->err, BASE_E_UNAVAILABLE, "the node has left the cluster");
    if (!repl_is_alive(repl, call->host_id))
        return base_err_set(&call->err, BASE_E_UNAVAILABLE, "the node is down");

    struct repli_cdc_call *c = find_probe(repl, call->host_id);
    if (c) {
        send_probe(repl, c, request->table_id);
        return base_err_set(&call->err, BASE_E_UNAVAILABLE, "the node has stopped responding");
    }

    if (!(c = calloc(1, sizeof *c)))
        return base_err_no_memory(&call->err, NULL);
    repli_admit_unconditionally(repl, CALL_COST);
    c->client = call;
    c->table_id = request->table_id;
    c->rpc.done = on_call_done;
    LIST_INSERT_HEAD(&repl->cdc->calls, c, link);

    repli_call_start(repl, &c->rpc, repli_member_peer(repl, (size_t)member), REPL_LANE_BULK,
                     REPL_VERB_CHANGES, call->request,
                     request->verb == REPL_LOG_LIST ? repl->config.read_timeout_ns
                                                    : repl->config.range_timeout_ns);
    return BASE_OK;
}

/* MEMBERS. */

static int put_members(const struct ring_state *ring, struct base_buf *out)
{
    const struct repl_log_cluster cluster = {.former_member_count = ring->former_member_count,
                                             .member_count = ring->member_count};
    BASE_TRY(repl_log_cluster_put(out, &cluster));
    for (size_t i = 0; i < ring->member_count; i++) {
        const struct ring_member *m = &ring->members[i];
        const struct repl_log_member member = {.host_id = m->host_id,
                                               .address = m->address,
                                               .state = m->gone ? REPL_LOG_MEMBER_GONE
                                                        : m->state == RING_MEMBER_LEAVING
                                                            ? REPL_LOG_MEMBER_LEAVING
                                                            : REPL_LOG_MEMBER_ACTIVE};
        BASE_TRY(repl_log_member_put(out, &member));
    }
    return BASE_OK;
}

/* Appends the replicas of each range. For a pending range those are its previous replicas, which
 * have taken part in its writes both before and during the move, unless it gets more replicas, as
 * after a removal. A write then waits for a quorum of those, so the fewer previous replicas would
 * understate the number of its logs. */
static int put_replica_sets(const struct ring_placement *placement, struct base_buf *out)
{
    for (size_t i = 0; i < placement->range_count; i++) {
        const struct ring_range *range = &placement->ranges[i];
        const struct ring_move *move = range->move;
        const struct ring_set *set = !move                               ? &range->read
                                     : move->to.count > move->from.count ? &move->to
                                                                         : &move->from;
        if (set->count)
            base_buf_add_varint(out, set->count);
        for (uint16_t k = 0; k < set->count; k++)
            base_buf_add_varint(out, set->members[k]);
    }
    return base_buf_end(out);
}

static int describe_members(struct repl *repl, struct base_uuid table_id,
                            struct repl_log_call *call)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, table_id);
    if (!table)
        return base_err_set(&call->err, BASE_E_NOTFOUND, "the table was dropped");
    const struct ring_placement *placement = repl_placement(repl, table->keyspace);
    if (!placement || put_members(repl->ring, call->response) != BASE_OK ||
        put_replica_sets(placement, call->response) != BASE_OK)
        return base_err_no_memory(&call->err, NULL);
    return BASE_OK;
}

/* Returns true if the call is in progress. Otherwise sets its result. */
static bool dispatch_call(struct repl *repl, struct repl_log_call *call)
{
    struct repl_log_request request;
    if (repl->draining || repl->closing) {
        call->rc = base_err_set(&call->err, BASE_E_CLOSED, "this node is shutting down");
    } else if (!repl_log_request_get(call->request, &request)) {
        call->rc = base_err_set(&call->err, BASE_E_CORRUPT, "the change log request is malformed");
    } else if (request.verb == REPL_LOG_MEMBERS) {
        REPLI_EACH_SUBSYSTEM (repl, subsystem, on_request)
            subsystem->on_request(repl);
        call->rc = describe_members(repl, request.table_id, call);
    } else if (repli_is_self(repl, call->host_id) && !repli_is_coordinator_only(repl)) {
        repli_cdc_serve_locally(repl, call);
        return true;
    } else {
        call->rc = send_call(repl, call, &request);
        return call->rc == BASE_OK;
    }
    return false;
}

void repl_log_call_start(struct repl *repl, struct repl_log_call *call)
{
    BASE_ASSERT(call->done && call->response);
    repli_event_begin(repl);
    base_buf_reset(call->response);
    base_err_clear(&call->err);
    call->epoch = 0;
    if (!dispatch_call(repl, call))
        call->done(call);
    repli_event_end(repl);
}

/* Lifecycle. */

static int open_cdc(struct repl *repl, struct base_err *err)
{
    repl->cdc = calloc(1, sizeof *repl->cdc);
    return repl->cdc ? BASE_OK : base_err_no_memory(err, "cluster: change data capture");
}

void repli_cdc_abort_calls(struct repl *repl)
{
    repli_cdc_abort_waits(repl);
    for (struct repli_cdc_call *c; (c = LIST_FIRST(&repl->cdc->calls)) != NULL;)
        repli_call_end(repl, &c->rpc, BASE_E_CLOSED, NULL);
}

static void close_cdc(struct repl *repl)
{
    if (!repl->cdc)
        return;
    repli_cdc_abort_calls(repl);
    while (!LIST_EMPTY(&repl->cdc->probes))
        free_call(repl, LIST_FIRST(&repl->cdc->probes));
    BASE_ASSERT(repl->cdc->paxos_waiter_count == 0);
    free(repl->cdc);
    repl->cdc = NULL;
}

const struct repli_subsystem repli_cdc_subsystem = {
    .open = open_cdc,
    .drain = repli_cdc_abort_calls,
    .close = close_cdc,
    .handle = repli_cdc_handle,
    .on_epoch = drop_probes_of_former_members,
};
