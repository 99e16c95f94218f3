/* Sync barriers (sync.h), and the SYNC request with which they reach other nodes.
 *
 * Invariants:
 *  1. A receipt is covered only by a sync that started after it was added, and that the receipt's
 *     own process performed. Besides SYNC, any request that syncs the commit log can serve.
 *  2. At most one sync of each node is in flight, and it serves all receipts that were waiting. The
 *     cost is thus one message and one fsync for any number of writes. */
#include "replication/core/sync.h"

#include <stdlib.h>

#include "replication/replication.h"
#include "ring/members.h"

#define WAITERS_MAX 65536u /* for one node; only a stalled disk reaches it */
/* A slow disk still acknowledges writes, so its barriers must succeed eventually. The timeout of
 * SYNC therefore doubles after each expiry, this many times at most. */
#define DOUBLINGS_MAX 2u

struct waiter {
    struct repli_sync *sync;
    uint32_t generation;
    uint64_t added_ns;
};

/* The receipts of one node, which may be this one. Both buffers are arrays of struct waiter. */
struct host {
    struct host *next;
    struct base_uuid host_id;
    struct repli_call call;
    unsigned doublings;
    struct base_buf waiting; /* for the next sync */
    struct base_buf covered; /* by the sync in flight; empty if there is none */
};

struct repli_syncs {
    struct host *hosts;
    size_t waiter_count, urgent_count; /* receipts of all hosts; urgent barriers */
    struct repli_timer timer;          /* starts the syncs of the waiting receipts */
    bool is_hurried;                   /* those receipts count as urgent */
    struct repl_store_op store_op;
    uint64_t started_ns, durable_ns; /* starts of the last local sync and the last successful one */
};

static void start_syncs(struct repl *repl, struct repli_timer *timer);

static struct waiter get_waiter(const struct base_buf *waiters, size_t at)
{
    struct waiter waiter;
    memcpy(&waiter, waiters->data + at, sizeof waiter);
    return waiter;
}

/* Sets the timer for the oldest receipt whose node has no sync in flight. */
static void schedule_syncs(struct repl *repl)
{
    struct repli_syncs *syncs = repl->syncs;
    uint64_t oldest_ns = UINT64_MAX;
    bool has_waiting = false;
    for (const struct host *host = syncs->hosts; host; host = host->next) {
        has_waiting |= host->waiting.len > 0;
        if (host->waiting.len && !host->covered.len &&
            get_waiter(&host->waiting, 0).added_ns < oldest_ns)
            oldest_ns = get_waiter(&host->waiting, 0).added_ns;
    }

    syncs->is_hurried &= has_waiting;
    syncs->timer.fired = start_syncs;
    const bool is_urgent = syncs->urgent_count || syncs->is_hurried || repl->draining;
    if (oldest_ns == UINT64_MAX)
        repli_timer_disarm(repl, &syncs->timer);
    else
        repli_timer_arm(repl, &syncs->timer,
                        is_urgent ? repli_now(repl) : oldest_ns + REPLI_SYNC_LAZY_NS);
}

void repli_sync_hurry(struct repl *repl)
{
    if (repl->closing)
        return;

    repl->syncs->is_hurried = true;
    schedule_syncs(repl);
}

/* Completion. */

static void complete_if_ready(struct repl *repl, struct repli_sync *sync)
{
    const struct repli_sync finished = *sync;
    if (finished.pending || !finished.done)
        return;

    if (finished.is_urgent)
        repl->syncs->urgent_count--;
    *sync = (struct repli_sync){0};
    finished.done(repl, sync, finished.rc);
}

/* Gives the result of a sync by the process `generation` to the waiters, and empties `waiters`. */
static void release_waiters(struct repl *repl, struct base_buf *waiters, int rc,
                            uint32_t generation)
{
    for (size_t at = 0; at < waiters->len; at += sizeof(struct waiter)) {
        const struct waiter waiter = get_waiter(waiters, at);
        const bool has_restarted = waiter.generation && waiter.generation != generation;
        if (waiter.sync->rc == BASE_OK)
            waiter.sync->rc = rc == BASE_OK && has_restarted ? BASE_E_STALE : rc;

        repl->syncs->waiter_count--;
        waiter.sync->pending--;
        complete_if_ready(repl, waiter.sync);
    }
    base_buf_reset(waiters);
}

static void finish_sync(struct repl *repl, struct host *host, int rc, uint32_t generation)
{
    release_waiters(repl, &host->covered, rc, generation);
    schedule_syncs(repl);
}

void repli_sync_credit(struct repl *repl, struct repli_receipt receipt, uint64_t sent_ns)
{
    struct host *host = repl->closing ? NULL : repl->syncs->hosts;
    while (host && !base_uuid_equal(host->host_id, receipt.host_id))
        host = host->next;

    size_t len = 0;
    while (host && len < host->waiting.len && get_waiter(&host->waiting, len).added_ns < sent_ns)
        len += sizeof(struct waiter);

    /* The callbacks may add receipts, so these are first moved out of the way. */
    struct base_buf covered;
    base_buf_init(&covered, len);
    if (len == 0 || base_buf_put(&covered, host->waiting.data, len) != BASE_OK)
        return;
    host->waiting.len -= len;
    memmove(host->waiting.data, host->waiting.data + len, host->waiting.len);

    release_waiters(repl, &covered, BASE_OK, receipt.generation);
    base_buf_fini(&covered);
    schedule_syncs(repl);
}

static void on_peer_synced(struct repl *repl, struct repli_call *call, int rc,
                           const struct base_message *reply)
{
    struct host *host = BASE_CONTAINER(call, struct host, call);
    if (repli_now(repl) - call->sent_ns < repl->config.write_timeout_ns)
        host->doublings = 0;
    else if (rc == BASE_E_TIMEOUT && host->doublings < DOUBLINGS_MAX)
        host->doublings++;

    finish_sync(repl, host, rc, reply ? reply->generation : 0);
}

static void on_store_synced(struct repl_store_op *op)
{
    struct repl *repl = op->repl;

    if (op->rc == BASE_OK)
        repl->syncs->durable_ns = repl->syncs->started_ns;
    finish_sync(repl, op->ctx, op->rc, repl->config.generation);
}

/* Starting syncs. */

static void start_sync(struct repl *repl, struct host *host)
{
    struct repli_syncs *syncs = repl->syncs;
    const struct base_buf empty = host->covered;
    host->covered = host->waiting;
    host->waiting = empty;

    const int member = ring_member_find(repl->ring, host->host_id);
    if (repli_is_self(repl, host->host_id)) {
        syncs->started_ns = repli_now(repl);
        syncs->store_op =
            (struct repl_store_op){.kind = REPL_STORE_SYNC, .done = on_store_synced, .ctx = host};
        repli_store_run(repl, &syncs->store_op);
    } else if (member >= 0) {
        host->call.done = on_peer_synced;
        repli_call_start(repl, &host->call, repli_member_peer(repl, (size_t)member),
                         REPL_LANE_POINT, REPL_VERB_SYNC, (struct base_slice){0},
                         repl->config.write_timeout_ns << host->doublings);
    } else {
        finish_sync(repl, host, BASE_E_UNAVAILABLE, 0);
    }
}

static void start_syncs(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    for (struct host *host = repl->syncs->hosts; host; host = host->next)
        if (host->waiting.len && !host->covered.len)
            start_sync(repl, host);
}

/* Returns the state of the node, or NULL if memory runs out. */
static struct host *find_or_add_host(struct repli_syncs *syncs, struct base_uuid host_id)
{
    for (struct host *host = syncs->hosts; host; host = host->next)
        if (base_uuid_equal(host->host_id, host_id))
            return host;

    struct host *host = calloc(1, sizeof *host);
    if (!host)
        return NULL;

    host->host_id = host_id;
    base_buf_init(&host->waiting, WAITERS_MAX * sizeof(struct waiter));
    base_buf_init(&host->covered, WAITERS_MAX * sizeof(struct waiter));
    host->next = syncs->hosts;
    syncs->hosts = host;
    return host;
}

void repli_sync_add(struct repl *repl, struct repli_sync *sync, struct repli_receipt receipt)
{
    const struct waiter waiter = {sync, receipt.generation, repli_now(repl)};
    struct host *host = repl->closing ? NULL : find_or_add_host(repl->syncs, receipt.host_id);
    if (!host || base_buf_put(&host->waiting, &waiter, sizeof waiter) != BASE_OK) {
        sync->rc = repl->closing ? BASE_E_CLOSED : BASE_E_OVERLOADED;
        return;
    }

    sync->pending++;
    repl->syncs->waiter_count++;
    if (host->waiting.len == sizeof waiter)
        schedule_syncs(repl);
}

void repli_sync_add_members(struct repl *repl, struct repli_sync *sync)
{
    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct base_uuid host_id = repl->ring->members[i].host_id;
        if (repli_is_self(repl, host_id) || repl_is_alive(repl, host_id))
            repli_sync_add(repl, sync, (struct repli_receipt){.host_id = host_id});
    }
}

void repli_sync_wait(struct repl *repl, struct repli_sync *sync, enum repli_sync_pace pace,
                     void (*done)(struct repl *repl, struct repli_sync *sync, int rc))
{
    BASE_ASSERT(!sync->done);
    sync->done = done;

    if (sync->pending && pace == REPLI_SYNC_URGENT && !repl->closing) {
        sync->is_urgent = true;
        repl->syncs->urgent_count++;
        schedule_syncs(repl);
    }
    complete_if_ready(repl, sync);
}

void repli_sync_local(struct repl *repl, struct repli_sync *sync,
                      void (*done)(struct repl *repl, struct repli_sync *sync, int rc))
{
    repli_sync_add(repl, sync, repli_own_receipt(repl));
    repli_sync_wait(repl, sync, REPLI_SYNC_URGENT, done);
}

uint64_t repli_sync_get_durable_ns(const struct repl *repl)
{
    return repl->syncs->durable_ns;
}

/* Requests of the embedder. */

struct client_request {
    struct repli_sync sync;
    void (*done)(void *ctx, int rc);
    void *ctx;
};

static void answer_client(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct client_request *request = BASE_CONTAINER(sync, struct client_request, sync);

    (void)repl;
    request->done(request->ctx, rc);
    free(request);
}

void repl_sync_members(struct repl *repl, void (*done)(void *ctx, int rc), void *ctx)
{
    struct client_request *request = malloc(sizeof *request);
    if (!request) {
        done(ctx, BASE_E_NOMEM);
        return;
    }

    *request = (struct client_request){.done = done, .ctx = ctx};
    repli_event_begin(repl);
    repli_sync_add_members(repl, &request->sync);
    repli_sync_wait(repl, &request->sync, REPLI_SYNC_URGENT, answer_client);
    repli_event_end(repl);
}

/* SYNC requests of peers. The header of the reply carries this node's generation. */

struct peer_request {
    struct repli_sync sync;
    struct repl_inbound *in;
};

static void answer_peer(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct peer_request *request = BASE_CONTAINER(sync, struct peer_request, sync);

    if (repl->closing)
        repli_drop(repl, request->in);
    else
        repli_respond(repl, request->in, rc, (struct base_slice){0}, "cannot sync the commit log");
    free(request);
}

static void syncs_handle(struct repl *repl, struct repl_inbound *in)
{
    struct peer_request *request = calloc(1, sizeof *request);
    if (!request) {
        repli_refuse(repl, in, BASE_E_NOMEM, "out of memory");
        return;
    }

    request->in = in;
    repli_sync_local(repl, &request->sync, answer_peer);
}

/* Subsystem lifecycle. */

static int syncs_open(struct repl *repl, struct base_err *err)
{
    repl->syncs = calloc(1, sizeof *repl->syncs);
    return repl->syncs ? BASE_OK : base_err_no_memory(err, "cluster: sync barriers");
}

static bool syncs_are_idle(const struct repl *repl)
{
    return repl->syncs->waiter_count == 0;
}

static void syncs_close(struct repl *repl)
{
    struct repli_syncs *syncs = repl->syncs;
    if (!syncs)
        return;

    for (struct host *host; (host = syncs->hosts) != NULL;) {
        syncs->hosts = host->next;
        repli_call_cancel(repl, &host->call);
        release_waiters(repl, &host->covered, BASE_E_CLOSED, 0);
        release_waiters(repl, &host->waiting, BASE_E_CLOSED, 0);
        base_buf_fini(&host->covered);
        base_buf_fini(&host->waiting);
        free(host);
    }

    repli_timer_disarm(repl, &syncs->timer);
    free(syncs);
    repl->syncs = NULL;
}

const struct repli_subsystem repli_sync_subsystem = {
    .open = syncs_open,
    .is_idle = syncs_are_idle,
    .close = syncs_close,
    .handle = syncs_handle,
};
