/* The write coordinator (Cassandra: StorageProxy). Sends a planned write to the replicas, counts
 * acknowledgments, answers the client and stores hints for replicas that missed it
 * (replication/write/README.md). start.c creates the ops, and shares the invariants below.
 *
 * Invariants:
 *  1. A request is answered exactly once, and never before its consistency level is met or can no
 *     longer be met.
 *  2. An op lives until it has been answered and has nothing in flight. op->pending counts the
 *     operations in flight and the callers that are using the op.
 *  3. A replica that was down, was unreachable, timed out or returned a temporary error gets a hint
 *     if it is eligible for one.
 *  4. A rejected request (INVALID, STALE, UNAVAILABLE, BUSY, OVERLOADED, CLOSED) sends nothing and
 *     stores no hints.
 *  5. A write that was planned before an ownership change is replanned as a new op with the same
 *     mutations. The old op sends no response, and stores its hints only if the new op is refused.
 *  6. A logged batch is not sent to the replicas until its batchlog endpoints have it. If the
 *     replicas are the endpoints, no hint is stored until one of them has it, because a hint does
 *     not carry the batchlog entry. The endpoints are notified to delete the entry only when the
 *     write or a hint is durable for every replica.
 *  7. Writes that have been answered do not keep new requests out by waiting for a silent replica.
 *     A replica that is only slow does hold its coordinators back.
 *  8. A coordinator-only node responds only once another node is responsible for the replicas in
 *     other data centres: a batchlog endpoint, a custodian (custody.c) or the holder of a hint.
 *  9. Before a batch goes to its endpoints, its replicas check their soft limits (batch_check.c).
 *     If they refuse it nevertheless, the endpoints keep it, and their replay is an owed write.
 *
 * The file is one state machine: each callback releases a reference and may complete or free the
 * op. Planning, outcomes and the custodian's side, which do not, have files of their own. */
#include "base/consistency.h"
#include "base/log.h"
#include "replication/core/advice.h"
#include "replication/core/forward.h"
#include "replication/core/request_counts.h"
#include "replication/core/space.h"
#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "replication/write/write_private.h"
#include "ring/members.h"

#include <stdio.h>
#include <stdlib.h>

#define FREE_OPS_MAX 256u

static void op_timed_out(struct repl *repl, struct repli_timer *timer);

/* Op allocation. An op is the coordinator's state for one write. It has a unit (replica batch) for
 * each group of mutations with the same replicas, and each unit has a slot for each replica. */

struct repli_write_op *repli_op_new(struct repl *repl, struct repl_write *write, size_t cost)
{
    struct repli_writes *write_state = repl->writes;
    struct repli_write_op *op = write_state->free_ops;
    struct base_arena arena;

    /* A recycled op keeps its arena. */
    if (op) {
        write_state->free_ops = op->next_free;
        write_state->free_op_count--;
        arena = op->arena;
    } else {
        op = malloc(sizeof *op);
        if (!op)
            return NULL;
        base_arena_init(&arena);
    }

    memset(op, 0, offsetof(struct repli_write_op, first_store_op));
    op->arena = arena;
    op->write = write;
    op->units_end = &op->units;
    op->timer.fired = op_timed_out;
    op->admitted = cost;
    op->started_ns = repli_now(repl);
    op->deadline_ns =
        op->started_ns + (write->timeout_ns ? write->timeout_ns : repl->config.write_timeout_ns);
    op->consistency = write->spec.consistency;

    LIST_INSERT_HEAD(&write_state->ops, op, link);
    return op;
}

void repli_op_free(struct repl *repl, struct repli_write_op *op)
{
    struct repli_writes *write_state = repl->writes;

    BASE_ASSERT(!op->write);
    BASE_ASSERT(op->pending == 0);

    repli_timer_disarm(repl, &op->timer);
    if (op->batch)
        repli_batch_cancel(repl, op->batch);
    if (op->admitted)
        repli_release_admission(repl, op->admitted);
    LIST_REMOVE(op, link);
    for (struct repli_write_unit *unit = op->units; unit; unit = unit->next)
        base_shared_release(unit->bytes);

    base_arena_reset(&op->arena);
    if (write_state->free_op_count < FREE_OPS_MAX) {
        op->next_free = write_state->free_ops;
        write_state->free_ops = op;
        write_state->free_op_count++;
    } else {
        base_arena_fini(&op->arena);
        free(op);
    }
}

/* Returns the timeout for a replica request that starts now. Once the client has been answered or
 * its deadline has passed, the rest of a batch still proceeds, with a full write timeout. */
static uint64_t get_replica_timeout_ns(const struct repl *repl, const struct repli_write_op *op)
{
    uint64_t now = repli_now(repl);
    return op->write && now < op->deadline_ns ? op->deadline_ns - now
                                              : repl->config.write_timeout_ns;
}

/* Answering the client. */

/* A write with spec.is_synced that has met its consistency level. */
struct unsynced_write {
    struct repli_sync sync;
    struct repli_timer timer; /* the client's own timeout, if it has set one */
    struct repl_write *write; /* NULL once that has expired */
};

static void complete_synced(struct repl *repl, struct repl_write *write, int rc)
{
    repl->client_requests--;
    write->outcome.repeat_safe = rc != BASE_OK;
    if (rc != BASE_OK)
        write->outcome.rc = base_err_set(&write->outcome.err, BASE_E_TIMEOUT,
                                         "write: a replica did not sync it (%s); retrying is safe",
                                         base_err_describe(rc));
    write->done(write);
}

static void on_write_synced(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct unsynced_write *unsynced = BASE_CONTAINER(sync, struct unsynced_write, sync);
    struct repl_write *write = unsynced->write;
    repli_timer_disarm(repl, &unsynced->timer);
    free(unsynced);
    if (write)
        complete_synced(repl, write, rc);
}

/* A replica that stops after its acknowledgment holds the barrier for a long time, whereas a
 * repeated write would succeed on the others. */
static void on_sync_timeout(struct repl *repl, struct repli_timer *timer)
{
    struct unsynced_write *unsynced = BASE_CONTAINER(timer, struct unsynced_write, timer);
    struct repl_write *write = unsynced->write;
    unsynced->write = NULL;
    complete_synced(repl, write, BASE_E_TIMEOUT);
}

/* Completes a successful write once the replicas that have acknowledged it have synced. */
static void await_sync(struct repl *repl, const struct repli_write_op *op, struct repl_write *write)
{
    struct unsynced_write *unsynced = calloc(1, sizeof *unsynced);
    repl->client_requests++;
    if (!unsynced) {
        complete_synced(repl, write, BASE_E_NOMEM);
        return;
    }

    unsynced->write = write;
    unsynced->timer.fired = on_sync_timeout;
    if (write->timeout_ns)
        repli_timer_arm_after(repl, &unsynced->timer, write->timeout_ns);

    repli_write_add_receipts(repl, op, &unsynced->sync);
    if (op->is_counter_leader) /* It has written its own copy before the op began. */
        repli_sync_add(repl, &unsynced->sync, repli_own_receipt(repl));
    repli_sync_wait(repl, &unsynced->sync, REPLI_SYNC_URGENT, on_write_synced);
}

/* Counts a completed write in the statistics, and ends it as a client request. */
static void count_completed_write(struct repl *repl, const struct repli_write_op *op,
                                  const struct repl_write *write)
{
    /* The coordinator of a counter update counts it. A batch follows a check that passes. */
    if (!op->is_counter_leader && !(op->is_check && write->outcome.rc == BASE_OK))
        repl_count_write(repl, write->outcome.rc, false, repli_precise_now(repl) - op->started_ns);
    if (!op->is_committed && !op->is_check)
        repli_record_write_latency(repl, &write->spec, op->started_ns);

    BASE_ASSERT(repl->client_requests > 0);
    repl->client_requests--;
}

/* Completes the write with `rc`, reporting the replica counts of `unit`. */
static void complete_write(struct repl *repl, struct repli_write_op *op, int rc,
                           const struct repli_write_unit *unit)
{
    struct repl_write *write = op->write;
    struct repl_outcome *outcome = &write->outcome;
    BASE_ASSERT(write);

    if (op->is_replanned && rc != BASE_OK && rc != BASE_E_UNKNOWN)
        rc = BASE_E_TIMEOUT; /* the first attempt may have taken effect */
    op->write = NULL;
    repli_timer_disarm(repl, &op->timer);
    repli_write_get_counts(unit, outcome);

    /* The leader of a counter write (the replica that applies it first) returns only an error code
     * to the client's coordinator, without the errors of individual replicas. If a replica reported
     * a dropped table, that must therefore become the code. */
    for (uint16_t i = 0; rc != BASE_OK && op->is_counter_leader && i < unit->slot_count; i++)
        if (unit->slots[i].rc == BASE_E_NOTFOUND)
            rc = base_err_set(&outcome->err, BASE_E_NOTFOUND, "write: the table was dropped");

    outcome->rc = rc;
    if (op->log != REPLI_LOG_NONE && !op->logged && rc == BASE_E_TIMEOUT)
        op->type = REPL_WRITE_BATCH_LOG;
    outcome->write_type = op->type;
    base_trace(repl->ports.log, "write: %s, %u of %u acknowledged", base_err_describe(rc),
               outcome->received, outcome->required);

    outcome->repeat_safe = rc == BASE_E_TIMEOUT || rc == BASE_E_UNKNOWN;
    if (outcome->repeat_safe)
        repli_write_set_error_message(repl, op, outcome, rc);
    else if (rc != BASE_OK && outcome->err.code == BASE_OK)
        (void)base_err_explain(&outcome->err, rc, "write");
    if (rc != BASE_OK && !op->is_committed && !op->deliver_or_hint)
        repli_advise_write(repl, write, rc);

    if (op->is_counter_leader) {
        outcome->write_type = REPL_WRITE_COUNTER;
        outcome->repeat_safe = false;
        repl->client_requests--;
    } else if (!op->deliver_or_hint) {
        count_completed_write(repl, op, write);
    }

    op->retry = NULL;
    if (rc == BASE_OK && op->sync)
        repli_write_add_receipts(repl, op, op->sync);
    if (rc == BASE_OK && op->is_synced)
        await_sync(repl, op, write);
    else
        write->done(write);
}

/* Answers the write if this unit was the last to meet its consistency level, or can no longer meet
 * it. */
static void check_unit_progress(struct repl *repl, struct repli_write_unit *unit)
{
    struct repli_write_op *op = unit->op;
    bool met = true, possible = true, open = false;

    if (!op->write || unit->met || op->deliver_or_hint)
        return;

    for (uint16_t i = 0; i < unit->scope_count; i++) {
        const struct repli_scope *scope = &unit->scopes[i];
        met &= scope->received >= scope->required;
        possible &= scope->received + scope->open >= scope->required;
        open |= scope->open > 0;
    }

    /* A coordinator-only node does not fail the write while responses are outstanding. Its ring may
     * be outdated, and the unreachable replica may have left. Another replica would then respond
     * with STALE, and the write would be replanned (invariant 5). */
    if (!possible && !op->outdated && !(open && repli_is_coordinator_only(repl))) {
        const int rc = repli_write_get_failure_code(unit);
        const bool is_refused =
            rc == BASE_E_UNKNOWN && op->write && repli_write_is_refused_upload(repl, op, unit);
        complete_write(repl, op, is_refused ? BASE_E_NOSPACE : rc, unit);
    } else if (met) {
        unit->met = true;
        if (--op->unmet == 0 && op->awaited == 0)
            complete_write(repl, op, BASE_OK, op->units);
    }
}

static void op_timed_out(struct repl *repl, struct repli_timer *timer)
{
    struct repli_write_op *op = BASE_CONTAINER(timer, struct repli_write_op, timer);
    BASE_ASSERT(op->write);
    const struct repli_write_unit *unit = op->units;
    while (unit && unit->met)
        unit = unit->next;
    op->pending++;
    if (unit)
        complete_write(repl, op, BASE_E_TIMEOUT, unit);
    else
        complete_write(repl, op, BASE_OK, op->units); /* the level is met; only a hint is pending */
    repli_op_release(repl, op);
}

/* Hints. */

/* Ends the response's wait for a hint or a custodian. */
static void end_wait(struct repl *repl, struct repli_write_op *op)
{
    if (--op->awaited == 0 && op->write && op->unmet == 0)
        complete_write(repl, op, BASE_OK, op->units);
}

/* Returns whether the write delivers hints that this node stores for the slot's replica. */
static bool is_source(const struct repli_slot *slot)
{
    const struct repli_write_op *op = slot->unit->op;
    return op->retry && base_uuid_equal(op->retry->source, slot->host_id);
}

/* Records whether the slot's hint was stored. At consistency level ANY, a stored hint counts as an
 * acknowledgment. */
static void hint_done(struct repl *repl, void *ctx, int rc, struct repli_receipt holder)
{
    struct repli_slot *slot = ctx;
    struct repli_write_unit *unit = slot->unit;
    struct repli_write_op *op = unit->op;

    BASE_ASSERT(slot->hint == REPLI_HINT_PENDING);
    slot->hint = rc == BASE_OK                            ? REPLI_HINT_STORED
                 : rc == BASE_E_LIMIT && !is_source(slot) ? REPLI_HINT_NO_SPACE
                                                          : REPLI_HINT_FAILED;
    if (rc == BASE_OK)
        slot->receipt = holder;

    /* While a range moves, a hint counts for its old and its new replicas: it is sent to both. */
    for (uint16_t i = 0; op->consistency == BASE_CL_ANY && i < unit->scope_count; i++) {
        unit->scopes[i].open--;
        unit->scopes[i].received += rc == BASE_OK;
    }

    if (slot->delays_response) {
        slot->delays_response = false;
        end_wait(repl, op);
    }

    check_unit_progress(repl, unit);
    repli_op_release(repl, op);
}

/* Returns the index of the slot's replica in the current ring, or -1 if it has left. */
static int find_slot_member(const struct repl *repl, const struct repli_slot *slot)
{
    return slot->unit->op->epoch == repl_epoch(repl) ? slot->member
                                                     : ring_member_find(repl->ring, slot->host_id);
}

/* Stores a hint for the slot's replica if it is eligible. The response waits for the hint at
 * consistency level ANY, and on a coordinator-only node, whose process may exit at any time. */
static void store_slot_hint(struct repl *repl, struct repli_slot *slot)
{
    struct repli_write_unit *unit = slot->unit;
    struct repli_write_op *op = unit->op;
    int member = find_slot_member(repl, slot);

    if (op->log == REPLI_LOG_REPLICAS && !op->logged)
        return; /* postponed until a replica has the batchlog entry (invariant 6) */

    /* A write that its only replica, this node, has refused must not take effect later. */
    const bool is_refused = slot->self && slot->rc != BASE_E_STALE && unit->slot_count == 1;
    if (is_refused || op->is_check || op->dropped || (op->outdated && op->write) ||
        slot->failed_permanently || slot->hint != REPLI_HINT_NONE)
        return;
    if (is_source(slot) && !repli_is_leaving(repl)) {
        slot->hint = REPLI_HINT_FAILED; /* The stored hints stay. */
        return;
    }
    if (member >= 0 && !repli_hints_allowed(repl, (size_t)member)) {
        repli_lag_note_missed(repl, slot->host_id);
        return;
    }

    bool any = op->consistency == BASE_CL_ANY,
         hold = op->write && repli_is_coordinator_only(repl) && !op->deliver_or_hint;
    struct repli_hint hint = {slot->host_id,
                              unit->body,
                              unit->mutation_count,
                              op->deferred_us,
                              .ctx = slot,
                              .is_retried = op->is_in_custody,
                              .is_stored = is_source(slot)};
    if (!hold && !op->deliver_or_hint && op->log == REPLI_LOG_NONE && !(any && op->write)) {
        slot->hint = REPLI_HINT_STORED; /* nothing waits for the result */
        repli_hint_put(repl, hint, op->epoch, true);
        return;
    }

    slot->hint = REPLI_HINT_PENDING;
    slot->delays_response = hold;
    op->awaited += hold;
    op->pending++;
    op->needs_timer = true;
    for (uint16_t i = 0; any && i < unit->scope_count; i++)
        unit->scopes[i].open++;
    if (op->write && !op->deliver_or_hint) /* the client's deadline also applies to its hints */
        repli_timer_arm(repl, &op->timer, op->deadline_ns);

    hint.done = hint_done;
    repli_hint_put(repl, hint, op->epoch, true);
}

/* Sending. */

/* Stores the hints that were postponed for the replicas that have missed the unit. */
static void store_postponed_hints(struct repl *repl, struct repli_write_unit *unit)
{
    for (uint16_t i = 0; i < unit->slot_count; i++) {
        struct repli_slot *slot = &unit->slots[i];
        if (slot->state == REPLI_SLOT_DEAD || slot->state == REPLI_SLOT_FAILED ||
            slot->state == REPLI_SLOT_LOST)
            store_slot_hint(repl, slot);
    }
}

/* Records the replica's final state, stores a hint unless it acknowledged, and answers the write if
 * that decides it. Releases the slot's reference to the op. */
static void finish_slot(struct repl *repl, struct repli_slot *slot, enum repli_slot_state state)
{
    struct repli_write_unit *unit = slot->unit;
    struct repli_write_op *op = unit->op;

    BASE_ASSERT(slot->state == REPLI_SLOT_SENT);
    slot->state = (uint8_t)state;

    for (size_t side = 0; side < BASE_COUNT(slot->scopes); side++) {
        if (slot->scopes[side] == REPLI_SCOPE_NONE)
            continue;
        struct repli_scope *scope = &unit->scopes[slot->scopes[side]];
        BASE_ASSERT(scope->open > 0);
        scope->open--;
        scope->received += state == REPLI_SLOT_ACKED;
    }

    if (state != REPLI_SLOT_ACKED) {
        store_slot_hint(repl, slot);
    } else if (op->log == REPLI_LOG_REPLICAS && !op->logged) {
        op->logged = true; /* This replica has the batchlog entry. */
        store_postponed_hints(repl, unit);
    }

    check_unit_progress(repl, unit);
    repli_op_release(repl, op);
}

/* Records a replica's error in the slot, and its text in the op if it is the first. */
static void note_failure(const struct repl *repl, struct repli_slot *slot, int rc,
                         struct base_slice text)
{
    struct repli_write_op *op = slot->unit->op;
    int member = find_slot_member(repl, slot);
    struct base_slice replica_name =
        member < 0 ? BASE_SLICE_LIT("a replica") : repl->ring->members[member].address;
    /* NOTFOUND means that a table was dropped. That is final only for a single mutation. A larger
     * unit may include other tables, which still need a hint; hint delivery and batchlog replay
     * skip the dropped table. */
    bool dropped = rc == BASE_E_NOTFOUND && slot->unit->mutation_count == 1;
    slot->rc = rc;
    /* A hint that exceeds a limit of its own target has nowhere else to go. */
    const bool is_rejected = rc == BASE_E_CORRUPT || rc == BASE_E_INVALID || rc == BASE_E_VERSION ||
                             (rc == BASE_E_LIMIT && is_source(slot));
    slot->failed_permanently =
        dropped || (is_rejected && !(op->retry && op->retry->keeps_rejected));
    if (!op->failure[0])
        (void)snprintf(op->failure, sizeof op->failure, "%.*s reported: %s%s%.*s",
                       BASE_SLICE_ARG(replica_name), base_err_describe(rc), text.len ? ": " : "",
                       BASE_SLICE_ARG(text));
}

/* Marks the op for replanning once this node knows the new epoch (invariant 5). Called when
 * ownership has changed or a table was truncated since planning. */
static void op_mark_outdated(struct repl *repl, struct repli_write_op *op)
{
    op->outdated = true;
    repl->stats.stale_epochs++;
    repli_timer_arm(repl, &op->timer, op->deadline_ns);
    if (repl_epoch(repl) > op->epoch)
        repli_timer_arm_after(repl, &repl->writes->replan, 0);
    else if (repli_is_coordinator_only(repl) && !repli_timer_is_armed(&repl->writes->replan))
        repli_timer_arm_after(repl, &repl->writes->replan, REPLI_EPOCH_POLL_NS);
}

/* Postpones the op until this node, which has just started, has caught up with the cluster. The op
 * is marked as outdated, so that replan_outdated_ops() restarts it then. */
static void op_delay(struct repl *repl, struct repli_write_op *op)
{
    op->outdated = op->is_delayed = true;
    repli_timer_arm(repl, &op->timer, op->deadline_ns);
    if (!repli_timer_is_armed(&repl->writes->replan))
        repli_timer_arm_after(repl, &repl->writes->replan, REPLI_CATCH_UP_POLL_NS);
}

static void call_done(struct repl *repl, struct repli_call *call, int rc,
                      const struct base_message *reply)
{
    struct repli_slot *slot = BASE_CONTAINER(call, struct repli_slot, call);
    if (reply)
        repl->writes->replied_ns[slot->member % REPLI_REPLY_TIMES] = repli_now(repl);

    if (rc == BASE_OK) {
        slot->receipt = repli_receipt_of(reply);
        finish_slot(repl, slot, REPLI_SLOT_ACKED);
        return;
    }
    if (reply) {
        struct base_slice detail, text;
        (void)repli_failure_get(reply, &detail, &text);
        note_failure(repl, slot, rc, text);
        if (rc == BASE_E_STALE && slot->unit->op->write)
            op_mark_outdated(repl, slot->unit->op);
    }
    finish_slot(repl, slot, reply ? REPLI_SLOT_FAILED : REPLI_SLOT_LOST);
}

/* Postpones the deadline while the pieces of a large write keep arriving. The holders of its
 * batchlog entry are notified from time to time that a replay would only compete for the link. */
static void extend_op(struct repl *repl, struct repli_write_op *op, uint64_t deadline_ns)
{
    if (deadline_ns > op->deadline_ns) {
        op->deadline_ns = deadline_ns;
        if (op->write)
            op->write->extended_ns = deadline_ns;
        if (repli_timer_is_armed(&op->timer))
            repli_timer_arm(repl, &op->timer, deadline_ns);
    }

    const uint8_t *id = op->log == REPLI_LOG_REPLICAS ? op->units->message.data
                        : op->batch                   ? op->batch->head
                        : op->write                   ? op->write->batch_id
                                                      : NULL;
    const uint64_t since_ns = op->announced_ns ? op->announced_ns : op->started_ns;
    if (id && repli_now(repl) - since_ns > repl->config.write_timeout_ns / 8) {
        op->announced_ns = repli_now(repl);
        repli_custody_announce_progress(repl, id);
    }
}

static void on_call_extended(struct repl *repl, struct repli_call *call, uint64_t deadline_ns)
{
    const struct repli_slot *slot = BASE_CONTAINER(call, struct repli_slot, call);
    repl->writes->replied_ns[slot->member % REPLI_REPLY_TIMES] = repli_now(repl);
    extend_op(repl, slot->unit->op, deadline_ns);

    const struct repli_custody_call *custody = slot->unit->custody;
    if (custody && custody->stands_by && slot->is_remote)
        repli_custody_renew(repl, custody);
}

static void slot_send(struct repl *repl, struct repli_slot *slot, struct repli_fanout *fanout)
{
    struct repli_write_unit *unit = slot->unit;
    int member = find_slot_member(repl, slot);
    unit->op->pending++;
    slot->state = REPLI_SLOT_SENT;
    if (member < 0) { /* it left the ring while the batchlog was being written */
        finish_slot(repl, slot, REPLI_SLOT_LOST);
        return;
    }
    slot->call.done = call_done;
    slot->call.extended = on_call_extended;
    /* Hinted handoff fits its steps to the link, but cannot divide one large hint. */
    slot->call.is_paced_by_caller = unit->op->retry && unit->op->retry->fits_link;
    slot->call.bytes = unit->bytes;
    repli_fanout_add(repl, fanout, &slot->call, &repl->ring->members[member]);
}

/* Ends a custody request. If it has failed, hints take the custodian's place. */
static void on_custody_reply(struct repl *repl, struct repli_call *call, int rc,
                             const struct base_message *reply)
{
    struct repli_write_unit *unit = BASE_CONTAINER(call, struct repli_custody_call, call)->unit;
    (void)reply;

    for (uint16_t i = 0; rc != BASE_OK && i < unit->slot_count; i++) {
        struct repli_slot *slot = &unit->slots[i];
        if (slot->state == REPLI_SLOT_CEDED)
            slot->state = REPLI_SLOT_LOST;
        if (slot->is_remote && slot->state != REPLI_SLOT_ACKED)
            store_slot_hint(repl, slot);
    }

    end_wait(repl, unit->op);
    repli_op_release(repl, unit->op);
}

/* Asks a member to take over the unit's replicas in other data centres, if invariant 8 needs that.
 * Returns whether it has asked. */
static bool request_custody(struct repl *repl, struct repli_write_unit *unit, bool stands_by)
{
    struct repli_write_op *op = unit->op;
    if (op->deliver_or_hint || op->log != REPLI_LOG_NONE ||
        !repl_has_feature(repl, REPL_FEATURE_FORWARDING))
        return false;

    struct repli_custody_call *custody = base_arena_zalloc(&op->arena, sizeof *custody);
    if (!custody)
        return false;
    *custody = (struct repli_custody_call){
        .call.done = on_custody_reply, .unit = unit, .stands_by = stands_by};
    if (!repli_custody_request(repl, unit, custody))
        return false;

    unit->custody = custody;
    op->awaited++;
    op->pending++;
    op->needs_timer = true;
    return true;
}

/* Leaves the unit's replicas in other data centres to a custodian or to the write's twin, unless
 * the consistency level counts one of them. */
static void cede_remote_slots(struct repl *repl, struct repli_write_unit *unit)
{
    const bool has_twin = unit->op->has_twin;
    bool has_remote = false, counts_remote = false;

    for (const struct repli_slot *slot = unit->slots; slot < unit->slots + unit->slot_count;
         slot++) {
        has_remote |= slot->is_remote;
        counts_remote |= slot->is_remote && (slot->scopes[0] != REPLI_SCOPE_NONE ||
                                             slot->scopes[1] != REPLI_SCOPE_NONE);
    }

    const bool is_taken = has_remote && repli_is_coordinator_only(repl)
                              ? request_custody(repl, unit, counts_remote || has_twin)
                              : has_twin;
    for (uint16_t i = 0; is_taken && !counts_remote && i < unit->slot_count; i++)
        if (unit->slots[i].is_remote)
            unit->slots[i].state = REPLI_SLOT_CEDED;
}

static void finish_local_write(struct repl_store_op *store_op)
{
    struct repl *repl = store_op->repl;
    struct repli_slot *slot = store_op->ctx;
    if (slot->unit->kept)
        repli_batchlog_on_written(repl, slot->unit->kept, store_op->rc);
    slot->unit->kept = NULL;
    if (store_op->rc == BASE_OK)
        slot->receipt = repli_own_receipt(repl);
    else
        note_failure(repl, slot, store_op->rc, base_slice_str(store_op->err.text));
    if (store_op->rc == BASE_E_STALE && slot->unit->op->write)
        op_mark_outdated(repl, slot->unit->op);
    finish_slot(repl, slot, store_op->rc == BASE_OK ? REPLI_SLOT_ACKED : REPLI_SLOT_FAILED);
}

/* Applies the unit to the local replica. */
static void apply_locally(struct repl *repl, struct repli_slot *slot)
{
    struct repli_write_unit *unit = slot->unit;
    struct repli_write_op *op = unit->op;
    struct repl_store_op *store_op =
        unit == op->units ? &op->first_store_op : base_arena_alloc(&op->arena, sizeof *store_op);
    struct base_buf group;
    int rc = store_op ? BASE_OK : BASE_E_NOMEM;

    op->pending++;
    slot->state = REPLI_SLOT_SENT;
    if (op->is_counter_leader) {
        finish_slot(repl, slot, REPLI_SLOT_ACKED);
        return;
    }

    base_buf_init_in_arena(&group, &op->arena, SIZE_MAX);
    if (rc == BASE_OK && op->log == REPLI_LOG_REPLICAS)
        rc = repli_batchlog_record(repl, unit->message.data, op->epoch, unit->mutation_count,
                                   unit->body, &group, &unit->kept);
    if (rc != BASE_OK) {
        note_failure(repl, slot, rc, (struct base_slice){0});
        finish_slot(repl, slot, REPLI_SLOT_FAILED);
        return;
    }

    repli_store_op_init(store_op, REPL_STORE_WRITE, finish_local_write);
    store_op->group = unit->kept ? base_buf_view(&group) : unit->body;
    store_op->mutation_count = unit->mutation_count + (unit->kept != NULL);
    store_op->durability = unit->durable || unit->kept ? REPL_DURABLE_LOG : REPL_DURABLE_MEMORY;
    store_op->timeout_ns = get_replica_timeout_ns(repl, op);
    store_op->is_owed = op->is_owed && op->has_soft_limits;
    store_op->ctx = slot;

    if (op->is_check) {
        store_op->repl = repl;
        store_op->rc = repli_check_soft_limits(repl, unit->body, &store_op->err);
    }
    if (op->is_check || repli_store_submit(repl, store_op) == REPL_DONE)
        finish_local_write(store_op);
    else
        op->needs_timer = true;
}

static enum repl_verb choose_verb(const struct repli_write_op *op)
{
    return op->is_check                         ? REPL_VERB_WRITE_CHECK
           : op->is_owed && op->has_soft_limits ? REPL_VERB_WRITE_OWED
           : op->log == REPLI_LOG_REPLICAS      ? REPL_VERB_WRITE_BATCH
                                                : REPL_VERB_WRITE;
}

/* Sends the unit to its live replicas and stores hints for the others. The local write comes last,
 * because the disk may be slower than the network. */
static void unit_send(struct repl *repl, struct repli_write_unit *unit)
{
    struct repli_slot *own = NULL;
    struct repli_fanout fanout;

    base_trace(repl->ports.log, "write: %zu mutations, %zu bytes to %u replicas at %s",
               (size_t)unit->mutation_count, unit->body.len, (unsigned)unit->slot_count,
               base_consistency_name(unit->op->consistency));
    if (repl->has_several_dcs && !unit->op->is_check)
        cede_remote_slots(repl, unit);

    repli_fanout_init(&fanout, choose_verb(unit->op), unit->message,
                      get_replica_timeout_ns(repl, unit->op));
    fanout.is_accepted = unit->op->is_committed && unit->op->write && unit->op->write->is_accepted;
    fanout.is_background = unit->op->deliver_or_hint || repli_is_local_level(unit->op->consistency);
    for (uint16_t i = 0; i < unit->slot_count; i++) {
        struct repli_slot *slot = &unit->slots[i];
        if (slot->state == REPLI_SLOT_DEAD)
            store_slot_hint(repl, slot);
        else if (slot->state == REPLI_SLOT_IDLE && slot->self)
            own = slot;
        else if (slot->state == REPLI_SLOT_IDLE)
            slot_send(repl, slot, &fanout);
    }
    repli_fanout_flush(repl, &fanout);

    if (own)
        apply_locally(repl, own);
}

static void send_all(struct repl *repl, struct repli_write_op *op)
{
    BASE_ASSERT(op->pending > 0); /* the caller's reference keeps the op alive */
    for (struct repli_write_unit *unit = op->units; unit; unit = unit->next)
        unit_send(repl, unit);
    if (op->write && op->needs_timer && !op->deliver_or_hint)
        repli_timer_arm(repl, &op->timer, op->deadline_ns);
}

/* Op completion. */

/* Stores the hints of an outdated write that was answered without being replanned. Returns true if
 * a hint write is in flight. */
static bool hint_stale_replicas(struct repl *repl, struct repli_write_op *op)
{
    const bool is_sent = !op->is_delayed && (op->log != REPLI_LOG_ENDPOINTS || op->logged);

    op->outdated = false;
    op->pending = 1;
    for (struct repli_write_unit *unit = op->units; is_sent && unit; unit = unit->next)
        store_postponed_hints(repl, unit);
    return --op->pending > 0;
}

void repli_op_release(struct repl *repl, struct repli_write_op *op)
{
    BASE_ASSERT(op->pending > 0);
    if (--op->pending > 0)
        return;
    if (op->write && op->outdated)
        return; /* it waits for replanning or for its deadline */
    if (op->outdated && !op->dropped && hint_stale_replicas(repl, op))
        return;
    if (op->write) {
        const struct repli_write_unit *unit = repli_write_find_undelivered(op);
        /* A client's write was already answered when its last replica was counted. */
        BASE_ASSERT(op->deliver_or_hint);
        if (unit && op->retry)
            repli_write_note_settled(op);
        if (unit && op->retry && op->sync)
            repli_write_add_receipts(repl, op, op->sync);
        complete_write(repl, op, unit ? BASE_E_TIMEOUT : BASE_OK, unit ? unit : op->units);
    }

    /* A soft limit could refuse the hints as well (invariant 9). */
    const bool needs_replay =
        op->log == REPLI_LOG_ENDPOINTS && op->has_soft_limits && op->unmet && op->failure[0];
    if (op->logged && !op->dropped && !needs_replay && !repli_write_find_undelivered(op))
        repli_batch_finish(repl, op);
    for (const struct repli_write_unit *unit = op->units; unit; unit = unit->next)
        if (unit->custody && unit->custody->stands_by)
            repli_custody_release(repl, unit);
    repli_op_free(repl, op);
}

/* Logged batches. */

/* Continues a logged batch after the write to its batchlog endpoints has ended: sends the
 * mutations, waits for replanning, or fails. Releases that write's reference to the op. */
static void on_batchlog_done(struct repl *repl, struct repli_logged_batch *batch)
{
    struct repli_write_op *op = batch->ctx;
    int rc = batch->rc;
    BASE_ASSERT(op->pending > 0);

    if (rc == BASE_OK && repli_is_outdated(repl, op->epoch)) {
        /* If the write is not replanned, its batchlog endpoints replay it. */
        if (op->write)
            op_mark_outdated(repl, op);
    } else if (rc == BASE_OK) {
        /* The batch is applied even if the client has already received a timeout. */
        op->logged = true;
        repli_timer_disarm(repl, &op->timer);
        send_all(repl, op);
    } else if (op->write) {
        if (rc == BASE_E_TIMEOUT)
            op->type = REPL_WRITE_BATCH_LOG;
        else
            (void)base_err_set(
                &op->write->outcome.err, rc,
                "batch: no node could store the batchlog entry (%s); nothing was written",
                base_err_describe(rc));
        complete_write(repl, op, rc, op->units);
    }

    repli_op_release(repl, op);
}

static void on_batchlog_extended(struct repl *repl, struct repli_logged_batch *batch)
{
    extend_op(repl, batch->ctx, batch->deadline_ns);
}

static void start_batchlog_write(struct repl *repl, struct repli_write_op *op)
{
    struct repl_write *write = op->write;
    op->batch = base_arena_zalloc(&op->arena, sizeof *op->batch);
    if (!op->batch) {
        complete_write(repl, op, BASE_E_NOMEM, op->units);
        return;
    }
    op->batch->done = on_batchlog_done;
    op->batch->extended = on_batchlog_extended;
    op->batch->ctx = op;
    op->batch->is_local = repli_is_local_level(op->consistency);
    op->pending++;
    if (repli_batch_store(repl, op->batch, write->spec.mutations, write->spec.mutation_count,
                          op->deadline_ns) == REPL_PENDING)
        repli_timer_arm(repl, &op->timer, op->deadline_ns);
    else
        on_batchlog_done(repl, op->batch);
}

/* Starting and stopping an op. */

void repli_op_start(struct repl *repl, struct repli_write_op *op)
{
    op->pending = 1;
    if (!op->deliver_or_hint && !repli_gossip_allows_writes(repl))
        op_delay(repl, op);
    else if (op->log == REPLI_LOG_ENDPOINTS)
        start_batchlog_write(repl, op);
    else
        send_all(repl, op);
    repli_op_release(repl, op);
}

void repli_op_stop_waiting(struct repl *repl, struct repli_write_op *op)
{
    op->pending++; /* keeps the op alive during the loop */
    for (struct repli_write_unit *unit = op->units; unit; unit = unit->next)
        for (uint16_t i = 0; i < unit->slot_count; i++) {
            struct repli_slot *slot = &unit->slots[i];
            if (!slot->call.pending)
                continue;
            repli_call_cancel(repl, &slot->call);
            finish_slot(repl, slot, REPLI_SLOT_LOST);
        }
    repli_op_release(repl, op);
}

void repli_op_close(struct repl *repl, struct repli_write_op *op)
{
    for (struct repli_write_unit *unit = op->units; unit; unit = unit->next) {
        for (uint16_t i = 0; i < unit->slot_count; i++)
            repli_call_cancel(repl, &unit->slots[i].call);
        if (unit->custody)
            repli_call_cancel(repl, &unit->custody->call);
    }
    if (op->write) {
        (void)base_err_set(
            &op->write->outcome.err, BASE_E_CLOSED,
            "write: this node is shutting down; mutations already sent may still take effect");
        complete_write(repl, op, BASE_E_CLOSED, op->units);
    }
    op->pending = 0;
    repli_op_free(repl, op);
}
