/* The member's side of CHANGES requests, which the store executes.
 *
 * Invariants:
 *  1. A lightweight transaction is acknowledged before it is written, so a LIST first waits for the
 *     values that this node has accepted. It waits at most PAXOS_WAIT_NS. A value that takes longer
 *     appears in a later pass of the reader.
 *  2. A leaving node adopts no log, because it may have handed over its own already. */
#include "replication/cdc/cdc.h"
#include "replication/cdc/cdc_private.h"
#include "replication/replication.h"

#define PAXOS_WAIT_NS UINT64_C(1000000000)
enum { PAXOS_WAITERS_MAX = 4096, REQUEST_COST = 4096 };

/* Paxos cannot cancel a waiter, so this struct may outlive its request. */
struct paxos_waiter {
    struct repli_paxos_waiter wait;
    struct repli_cdc_request *request; /* NULL once the request has stopped waiting */
};

struct repli_cdc_request {
    struct repl_inbound *in;    /* the peer's request, or NULL */
    struct repl_log_call *call; /* the local client's request, or NULL */
    struct repl_log_request decoded;
    struct repl_store_op op;
    struct base_buf response; /* for a peer */
    size_t admitted;
    uint64_t arrived_ns;
    /* While the request waits for Paxos: */
    struct paxos_waiter *waiter;
    struct repli_timer timer;
    LIST_ENTRY(repli_cdc_request) link;
};

static void respond(struct repl *repl, struct repl_inbound *in, struct repl_log_call *call, int rc,
                    const char *text, struct base_slice response)
{
    if (call) {
        call->rc = rc == BASE_OK ? rc : base_err_set(&call->err, rc, "%s", text);
        call->epoch = repl_epoch(repl);
        call->done(call);
    } else {
        repli_respond(repl, in, rc, response, text);
    }
}

static void finish_request(struct repl_store_op *op)
{
    struct repli_cdc_request *r = BASE_CONTAINER(op, struct repli_cdc_request, op);
    struct repl *repl = op->repl;
    repl->cdc->adoption_count -= r->decoded.verb == REPL_LOG_ADOPT;
    repli_release_admission(repl, r->admitted);
    respond(repl, r->in, r->call, op->rc, op->err.text, base_buf_view(&r->response));
    base_buf_fini(&r->response);
    free(r);
}

static void submit_request(struct repl *repl, struct repli_cdc_request *r)
{
    if (repl->closing)
        r->op.rc = base_err_set(&r->op.err, BASE_E_CLOSED, "the node is shutting down");
    repli_store_run(repl, &r->op);
}

/* Waiting for Paxos (invariant 1). */

static void stop_waiting(struct repl *repl, struct repli_cdc_request *r)
{
    r->waiter->request = NULL;
    LIST_REMOVE(r, link);
    repli_timer_disarm(repl, &r->timer);
    submit_request(repl, r);
}

static void on_wait_expired(struct repl *repl, struct repli_timer *timer)
{
    stop_waiting(repl, BASE_CONTAINER(timer, struct repli_cdc_request, timer));
}

static bool await_accepted(struct repl *repl, struct paxos_waiter *waiter)
{
    const struct repli_cdc_request *r = waiter->request;
    return r && !repl->closing &&
           repl->paxos_hooks->await_accepted(repl, r->decoded.table_id, r->arrived_ns,
                                             &waiter->wait);
}

static void on_value_decided(struct repl *repl, struct repli_paxos_waiter *wait)
{
    struct paxos_waiter *waiter = BASE_CONTAINER(wait, struct paxos_waiter, wait);
    if (await_accepted(repl, waiter))
        return;
    repl->cdc->paxos_waiter_count--;
    if (waiter->request)
        stop_waiting(repl, waiter->request);
    free(waiter);
}

/* Returns false if the request need not wait, or if it cannot for lack of memory. */
static bool start_waiting(struct repl *repl, struct repli_cdc_request *r)
{
    struct repli_cdc *cdc = repl->cdc;

    if (r->decoded.verb != REPL_LOG_LIST || !repl->undecided ||
        cdc->paxos_waiter_count >= PAXOS_WAITERS_MAX)
        return false;

    struct paxos_waiter *waiter = malloc(sizeof *waiter);
    if (!waiter)
        return false;
    *waiter = (struct paxos_waiter){.wait.resume = on_value_decided, .request = r};
    if (!await_accepted(repl, waiter)) {
        free(waiter);
        return false;
    }

    cdc->paxos_waiter_count++;
    r->waiter = waiter;
    repli_timer_start(repl, &r->timer, on_wait_expired, PAXOS_WAIT_NS);
    LIST_INSERT_HEAD(&cdc->waiting, r, link);
    return true;
}

/* Accepting requests. */

static void serve(struct repl *repl, struct base_slice bytes, struct repl_inbound *in,
                  struct repl_log_call *call)
{
    static const struct base_slice none;
    struct repl_log_request decoded;

    if (!repl_log_request_get(bytes, &decoded) || decoded.verb == REPL_LOG_MEMBERS) {
        respond(repl, in, call, BASE_E_CORRUPT, "the change log request is malformed", none);
        return;
    }
    if (decoded.verb == REPL_LOG_ADOPT && repli_is_leaving(repl)) {
        respond(repl, in, call, BASE_E_BUSY, "the node is leaving the cluster", none);
        return;
    }

    const size_t cost = REQUEST_COST + bytes.len + (size_t)decoded.size_max;
    if (!repli_admit(repl, cost)) {
        respond(repl, in, call, BASE_E_OVERLOADED, "too many requests are in flight", none);
        return;
    }
    struct repli_cdc_request *r = calloc(1, sizeof *r);
    if (!r) {
        repli_release_admission(repl, cost);
        respond(repl, in, call, BASE_E_NOMEM, "out of memory", none);
        return;
    }

    r->in = in;
    r->call = call;
    r->decoded = decoded;
    r->admitted = cost;
    r->arrived_ns = repli_now(repl);
    base_buf_init(&r->response, SIZE_MAX / 2);

    r->op.kind = REPL_STORE_CHANGES;
    r->op.done = finish_request;
    r->op.group = bytes;
    r->op.response = call ? call->response : &r->response;
    repl->cdc->adoption_count += decoded.verb == REPL_LOG_ADOPT;

    if (!start_waiting(repl, r))
        submit_request(repl, r);
}

void repli_cdc_handle(struct repl *repl, struct repl_inbound *in)
{
    serve(repl, in->message.body, in, NULL);
}

void repli_cdc_serve_locally(struct repl *repl, struct repl_log_call *call)
{
    serve(repl, call->request, NULL, call);
}

bool repli_cdc_is_adopting(const struct repl *repl)
{
    return repl->cdc->adoption_count > 0;
}

void repli_cdc_abort_waits(struct repl *repl)
{
    for (struct repli_cdc_request *r; (r = LIST_FIRST(&repl->cdc->waiting)) != NULL;) {
        r->op.rc = base_err_set(&r->op.err, BASE_E_CLOSED, "the node is shutting down");
        stop_waiting(repl, r);
    }
}
