/* The coordinator side of the batchlog, for a logged batch. Two live members, the batchlog
 * endpoints, store the batch durably before anything is sent to the replicas, and are notified when
 * it is complete. batchlog.c has the endpoint side and explains why a batch stays atomic when nodes
 * crash.
 *
 * Invariants:
 *  1. Each member is tried at most once. An endpoint that fails or is slow is joined by another,
 *     and the first two that store the batch suffice. If there are fewer, and another one may have
 *     stored it, the batch fails with TIMEOUT: nothing has been sent to the replicas, and any
 *     endpoint that has the batch will replay it.
 *  2. If repli_batch_store() returned PENDING, `done` is called exactly once, from a later event.
 *  3. BATCH_DONE is asynchronous and carries many ids in one message. Only node shutdown waits for
 *     it. If it is lost, the endpoint replays the batch, which is harmless.
 *  4. A batch at LOCAL_ONE or LOCAL_QUORUM does not depend on another data centre, which may be
 *     unreachable although it is not marked down yet. If its own has a single live member, that
 *     endpoint therefore suffices. */
#include "base/clock.h"
#include "model/row/mutation.h"
#include "replication/replication.h"
#include "replication/write/write_private.h"
#include "ring/members.h"

#include <stdlib.h>

#define NOTIFY_DELAY_NS (UINT64_C(100) * 1000000u)
/* Bytes of queued batch ids at which a notification is sent without delay. */
#define ID_BYTES_FLUSH (4096u * REPLI_BATCH_ID_LEN)
/* Maximum bytes of queued batch ids, which only an unresponsive endpoint reaches. */
#define ID_BYTES_MAX (65536u * REPLI_BATCH_ID_LEN)

static bool was_tried(const struct repli_logged_batch *batch, struct base_uuid host_id)
{
    for (size_t i = 0; i < batch->tried_count; i++)
        if (base_uuid_equal(batch->endpoints[i].host_id, host_id))
            return true;
    return false;
}

/* Scores a candidate endpoint; higher is better. A rack other than this node's counts most, then a
 * rack other than those of the endpoints already tried. */
static unsigned score_endpoint(const struct repl *repl, const struct repli_logged_batch *batch,
                               const struct ring_member *m)
{
    unsigned score = base_slice_equal(m->rack, repl->config.rack) ? 0 : 2;
    bool same = false;
    for (size_t i = 0; i < batch->tried_count; i++) {
        int other = ring_member_find(repl->ring, batch->endpoints[i].host_id);
        same |= other >= 0 && base_slice_equal(repl->ring->members[other].rack, m->rack);
    }
    return score + !same;
}

/* Returns the index of a live member that has not been tried yet, or -1. Prefers the local data
 * centre, then other racks, and breaks ties randomly (Cassandra:
 * ReplicaPlans.filterBatchlogEndpoints). */
static int find_endpoint(struct repl *repl, const struct repli_logged_batch *batch)
{
    const struct ring_state *ring = repl->ring;
    unsigned best = 0, tie_count = 0;
    int found = -1;

    for (size_t i = 0; i < ring->member_count; i++) {
        const struct ring_member *m = &ring->members[i];
        if (m->state != RING_MEMBER_NORMAL || repli_is_self(repl, m->host_id) ||
            was_tried(batch, m->host_id) || !repl_is_alive(repl, m->host_id))
            continue;

        unsigned score =
            1 + score_endpoint(repl, batch, m) + (base_slice_equal(m->dc, repl->config.dc) ? 4 : 0);
        if (score < best)
            continue;

        /* Reservoir sampling gives each of the best members the same chance. */
        tie_count = score > best ? 1 : tie_count + 1;
        best = score;
        if (base_random_u64(repl->ports.random) % tie_count == 0)
            found = (int)i;
    }
    return found;
}

/* Returns true if the error proves that the endpoint did not store the batch. */
static bool is_certainly_not_stored(int rc, bool responded)
{
    if (!responded)
        return rc != BASE_E_TIMEOUT;
    return rc != BASE_E_IO && rc != BASE_E_INTERNAL && rc != BASE_E_TIMEOUT && rc != BASE_E_UNKNOWN;
}

static void endpoint_call_done(struct repl *repl, struct repli_call *call, int rc,
                               const struct base_message *reply)
{
    struct repli_batch_endpoint *endpoint = BASE_CONTAINER(call, struct repli_batch_endpoint, call);
    repli_batch_endpoint_ended(repl, endpoint, rc, is_certainly_not_stored(rc, reply != NULL));
}

/* An endpoint is not slow while the pieces of a large batch keep arriving there. */
static void on_call_extended(struct repl *repl, struct repli_call *call, uint64_t deadline_ns)
{
    struct repli_logged_batch *batch =
        BASE_CONTAINER(call, struct repli_batch_endpoint, call)->batch;
    batch->deadline_ns = deadline_ns > batch->deadline_ns ? deadline_ns : batch->deadline_ns;
    repli_timer_arm_after(repl, &batch->speculation, call->timeout_ns / 2);
    batch->extended(repl, batch);
}

/* Sends the batch to the next candidate endpoint, unless none is left or the deadline has passed.
 * The last resort is this node, if it stores data. At a local consistency level this node precedes
 * the members of other data centres. */
static void add_endpoint(struct repl *repl, struct repli_logged_batch *batch)
{
    const uint64_t now = repli_now(repl);
    const bool self = repli_self_index(repl) >= 0 && !was_tried(batch, repl->config.host_id);
    if (batch->tried_count == REPLI_BATCH_TRIES_MAX ||
        (!batch->is_starting && now >= batch->deadline_ns))
        return;
    int member = batch->tried_count < REPLI_BATCH_TRIES_MAX - 1 ? find_endpoint(repl, batch) : -1;
    if (member < 0 && !self)
        return;
    if (member >= 0 && self && batch->is_local &&
        !base_slice_equal(repl->ring->members[member].dc, repl->config.dc))
        member = -1;

    struct repli_batch_endpoint *endpoint = &batch->endpoints[batch->tried_count++];
    endpoint->batch = batch;
    endpoint->self = member < 0;
    endpoint->host_id = endpoint->self ? repl->config.host_id : repl->ring->members[member].host_id;
    batch->in_flight++;
    if (!endpoint->self) {
        const uint64_t left = now < batch->deadline_ns ? batch->deadline_ns - now : 1;
        endpoint->call.done = endpoint_call_done;
        endpoint->call.extended = on_call_extended;
        repli_call_start(repl, &endpoint->call, repli_member_peer(repl, (size_t)member),
                         REPL_LANE_POINT, REPL_VERB_BATCH, base_buf_view(&batch->body), left);
        repli_timer_arm_after(repl, &batch->speculation, repli_slow_threshold_ns(repl, left));
        return;
    }
    const bool was_starting = batch->is_starting;
    batch->is_starting = batch->is_storing_locally = true;
    int rc = repli_batchlog_store_local(repl, endpoint);
    if (rc != BASE_OK)
        repli_batch_endpoint_ended(repl, endpoint, rc, true);
    batch->is_starting = was_starting;
}

static void cancel_endpoints(struct repl *repl, struct repli_logged_batch *batch)
{
    repli_timer_disarm(repl, &batch->speculation);
    for (size_t i = 0; i < batch->tried_count; i++)
        repli_call_cancel(repl, &batch->endpoints[i].call);
    batch->in_flight = 0;
}

/* Once enough endpoints have the batch or all have a result, sets batch->rc and calls `done` if the
 * caller is waiting for it. A local write is always awaited, because it cannot be cancelled. */
static void finish_batch_if_complete(struct repl *repl, struct repli_logged_batch *batch)
{
    const bool is_stored = batch->stored_count >= batch->required;
    if (batch->is_starting || batch->is_storing_locally || (batch->in_flight > 0 && !is_stored))
        return;
    cancel_endpoints(repl, batch);
    /* As in Cassandra, a single endpoint is enough only if there was no other candidate. */
    batch->rc = is_stored                   ? BASE_OK
                : batch->is_outcome_unknown ? BASE_E_TIMEOUT
                : batch->stored_count       ? BASE_OK
                : batch->overloaded         ? BASE_E_OVERLOADED
                                            : BASE_E_UNAVAILABLE;
    if (batch->pending)
        batch->done(repl, batch);
}

static void on_speculation_timer(struct repl *repl, struct repli_timer *timer)
{
    struct repli_logged_batch *batch =
        BASE_CONTAINER(timer, struct repli_logged_batch, speculation);
    if (batch->stored_count < batch->required)
        add_endpoint(repl, batch);
    finish_batch_if_complete(repl, batch);
}

void repli_batch_endpoint_ended(struct repl *repl, struct repli_batch_endpoint *endpoint, int rc,
                                bool is_not_stored)
{
    struct repli_logged_batch *batch = endpoint->batch;
    BASE_ASSERT(batch->in_flight > 0);
    batch->in_flight--;
    batch->is_storing_locally &= !endpoint->self;
    if (rc == BASE_OK) {
        batch->stored_count++;
    } else {
        endpoint->has_refused = is_not_stored;
        batch->is_outcome_unknown |= !is_not_stored;
        batch->overloaded |= rc == BASE_E_OVERLOADED;
        if (batch->stored_count < batch->required)
            add_endpoint(repl, batch);
    }
    finish_batch_if_complete(repl, batch);
}

void repli_batch_put_header(struct repl *repl, uint8_t out[REPLI_BATCH_HEADER_LEN])
{
    repl->ports.random->ops->fill(repl->ports.random, out, REPLI_BATCH_ID_LEN);
    repli_batch_time_put(repl, out);
}

void repli_batch_time_put(struct repl *repl, uint8_t out[REPLI_BATCH_HEADER_LEN])
{
    base_put_le64(out + REPLI_BATCH_ID_LEN, (uint64_t)repl->ports.timestamp(repl->ports.ctx));
}

/* Returns how many endpoints must store the batch (invariant 4). */
static size_t count_required_endpoints(const struct repl *repl,
                                       const struct repli_logged_batch *batch)
{
    size_t local_count = 0;
    for (size_t i = 0; batch->is_local && i < repl->ring->member_count; i++) {
        const struct ring_member *m = &repl->ring->members[i];
        local_count += m->state == RING_MEMBER_NORMAL && base_slice_equal(m->dc, repl->config.dc) &&
                       repl_is_alive(repl, m->host_id);
    }
    return local_count == 1 ? 1 : REPLI_BATCH_ENDPOINTS;
}

enum repl_progress repli_batch_store(struct repl *repl, struct repli_logged_batch *batch,
                                     struct base_slice mutations, size_t mutation_count,
                                     uint64_t deadline_ns)
{
    base_buf_init(&batch->body, SIZE_MAX);
    repli_batch_put_header(repl, batch->head);
    batch->mutation_count = mutation_count;
    batch->deadline_ns = deadline_ns;
    batch->required = count_required_endpoints(repl, batch);

    batch->rc = base_buf_put(&batch->body, batch->head, sizeof batch->head);
    if (batch->rc == BASE_OK)
        batch->rc = model_mutations_put_with_epoch(&batch->body, mutations, repl_epoch(repl));
    if (batch->rc != BASE_OK)
        return REPL_DONE;

    batch->speculation.fired = on_speculation_timer;
    batch->is_starting = true;
    for (size_t i = 0; i < batch->required; i++)
        add_endpoint(repl, batch);
    batch->is_starting = false;

    finish_batch_if_complete(repl, batch);
    batch->pending = batch->in_flight > 0;
    return batch->pending ? REPL_PENDING : REPL_DONE;
}

/* A batch that is complete but not yet durable, and the nodes that may have its entry. */
struct unsynced_batch {
    struct repli_sync sync;
    uint8_t id[REPLI_BATCH_ID_LEN];
    size_t holder_count;
    struct base_uuid holders[];
};

static void on_batch_synced(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct unsynced_batch *batch = BASE_CONTAINER(sync, struct unsynced_batch, sync);

    for (size_t i = 0; rc == BASE_OK && i < batch->holder_count; i++)
        repli_batch_notify_done(repl, batch->holders[i], batch->id);
    free(batch);
}

void repli_batch_finish(struct repl *repl, const struct repli_write_op *op)
{
    const bool has_endpoints = op->log == REPLI_LOG_ENDPOINTS;
    const size_t count = has_endpoints ? op->batch->tried_count : op->units->slot_count;
    struct unsynced_batch *batch = calloc(1, sizeof *batch + count * sizeof batch->holders[0]);
    if (!batch)
        return; /* the batch will be replayed instead */

    /* A node that did not respond may have the entry too. */
    memcpy(batch->id, has_endpoints ? op->batch->head : op->units->message.data, sizeof batch->id);
    for (size_t i = 0; i < count; i++)
        if (has_endpoints && !op->batch->endpoints[i].has_refused)
            batch->holders[batch->holder_count++] = op->batch->endpoints[i].host_id;
        else if (!has_endpoints && op->units->slots[i].state != REPLI_SLOT_DEAD)
            batch->holders[batch->holder_count++] = op->units->slots[i].host_id;

    repli_write_add_receipts(repl, op, &batch->sync);
    repli_sync_wait(repl, &batch->sync, REPLI_SYNC_LAZY, on_batch_synced);
}

void repli_batch_cancel(struct repl *repl, struct repli_logged_batch *batch)
{
    cancel_endpoints(repl, batch);
    base_buf_fini(&batch->body);
}

/* The ids of completed batches that are queued for one endpoint, and the BATCH_DONE request in
 * flight to it. */

struct repli_notification {
    struct repli_call call;
    struct repli_notification *next;
    struct base_uuid host_id;
    struct base_buf ids;
};

static void notify_timer_fired(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    repli_batch_notify_all(repl);
}

static void schedule_notifications(struct repl *repl)
{
    struct repli_writes *subsystem = repl->writes;
    subsystem->notify_done.fired = notify_timer_fired;
    if (!repli_timer_is_armed(&subsystem->notify_done))
        repli_timer_arm_after(repl, &subsystem->notify_done, repl->draining ? 0 : NOTIFY_DELAY_NS);
}

/* Ignores the result, because an endpoint that missed the notification just replays the batches. */
static void notify_call_done(struct repl *repl, struct repli_call *call, int rc,
                             const struct base_message *reply)
{
    const struct repli_notification *notifications =
        BASE_CONTAINER(call, struct repli_notification, call);
    (void)rc, (void)reply;
    if (notifications->ids.len > 0)
        schedule_notifications(repl);
}

/* Sends the queued ids to the endpoint, unless a request is in flight. Discards them if the
 * endpoint has left the ring. */
static void notify_done(struct repl *repl, struct repli_notification *notifications)
{
    int member = ring_member_find(repl->ring, notifications->host_id);
    if (notifications->ids.len == 0 || notifications->call.pending)
        return;
    if (repli_is_self(repl, notifications->host_id)) {
        (void)repli_batchlog_delete_completed(repl, base_buf_view(&notifications->ids));
    } else if (member >= 0) {
        notifications->call.done = notify_call_done;
        repli_call_start(repl, &notifications->call, repli_member_peer(repl, (size_t)member),
                         REPL_LANE_POINT, REPL_VERB_BATCH_DONE, base_buf_view(&notifications->ids),
                         repl->config.write_timeout_ns);
    }
    base_buf_reset(&notifications->ids);
}

void repli_batch_notify_all(struct repl *repl)
{
    for (struct repli_notification *t = repl->writes->notifications; t; t = t->next)
        notify_done(repl, t);
}

void repli_batch_notify_done(struct repl *repl, struct base_uuid host_id,
                             const uint8_t id[REPLI_BATCH_ID_LEN])
{
    struct repli_notification *notifications = repl->writes->notifications;

    while (notifications && !base_uuid_equal(notifications->host_id, host_id))
        notifications = notifications->next;
    if (!notifications) {
        notifications = calloc(1, sizeof *notifications);
        if (!notifications)
            return;
        notifications->host_id = host_id;
        base_buf_init(&notifications->ids, ID_BYTES_MAX);
        notifications->next = repl->writes->notifications;
        repl->writes->notifications = notifications;
    }

    if (base_buf_put(&notifications->ids, id, REPLI_BATCH_ID_LEN) != BASE_OK)
        return; /* the batch will be replayed instead */
    if (notifications->ids.len >= ID_BYTES_FLUSH)
        notify_done(repl, notifications);
    else
        schedule_notifications(repl);
}

bool repli_batch_notify_is_idle(const struct repl *repl)
{
    const struct repli_notification *notifications = repl->writes->notifications;
    while (notifications && notifications->ids.len == 0 && !notifications->call.pending)
        notifications = notifications->next;
    return notifications == NULL;
}

void repli_batch_notify_close(struct repl *repl)
{
    repli_timer_disarm(repl, &repl->writes->notify_done);
    for (struct repli_notification *t; (t = repl->writes->notifications) != NULL;) {
        repl->writes->notifications = t->next;
        repli_call_cancel(repl, &t->call);
        base_buf_fini(&t->ids);
        free(t);
    }
}
