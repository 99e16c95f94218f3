/* The entry points of the write coordinator. This file admits a write and creates its op, which
 * coordinator.c then runs. It also acts on all ops of the node: it replaces those whose plan is
 * outdated, gives up on silent replicas, and ends the others at shutdown. The invariants are those
 * of coordinator.c. */
#include "base/consistency.h"
#include "replication/core/advice.h"
#include "replication/core/request_counts.h"
#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "replication/write/write_private.h"

#include <stdlib.h>

#define DRAIN_POLL_NS (UINT64_C(300) * 1000000u)
#define CROWDED_POLL_NS (UINT64_C(5) * 1000000u)

static void arm_give_up_timer(struct repl *repl);

/* Starting a write. */

int repli_write_check_allowed(const struct repl *repl, bool client, struct base_err *err)
{
    if (repl->closing || (client && repl->draining))
        return base_err_set(err, BASE_E_CLOSED, "write: this node is %s; nothing was written",
                            repl->closing ? "closing" : "drained");
    if (client && repl->is_departing) /* drivers then try another node */
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "write: this node is about to leave the cluster; use another node");
    if (client &&
        /* the cluster may have been upgraded past a coordinator-only node */
        repli_check_cluster_version(repl, err) != BASE_OK)
        return base_err_wrap(err, BASE_E_UNAVAILABLE, "write");
    return client ? repli_clocks_check_writable(repl, err) : BASE_OK;
}

void repli_write_reset_outcome(struct repl_write *write)
{
    struct repl_outcome *outcome = &write->outcome;
    outcome->rc = BASE_OK;
    outcome->consistency = write->spec.consistency;
    outcome->required = outcome->received = outcome->alive = outcome->failures = 0;
    outcome->write_type = REPL_WRITE_SIMPLE;
    outcome->data_present = outcome->repeat_safe = false;
    base_err_clear(&outcome->err);
    write->state = NULL;
}

void repli_write_refuse(struct repl *repl, struct repl_write *write, int rc)
{
    BASE_ASSERT(rc != BASE_OK);
    if (write->outcome.err.code == BASE_OK)
        (void)base_err_explain(&write->outcome.err, rc, "write");
    write->outcome.rc = rc;
    if (rc == BASE_E_UNAVAILABLE) {
        repl_count_write(repl, rc, false, 0);
        repli_advise_write(repl, write, rc);
    }
    write->done(write);
}

/* The kind of a write: a client's, one that Paxos has committed (repli_write_start_committed()), an
 * internal one (repli_write_deliver_or_hint()), one in custody (repli_write_to_remote()), or a
 * counter write that this node leads (repli_write_replicate_counter()). A client's logged batch may
 * become a check and then a checked write (batch_check.c). */
enum origin {
    ORIGIN_CLIENT,
    ORIGIN_CHECK,
    ORIGIN_CHECKED,
    ORIGIN_COMMITTED,
    ORIGIN_INTERNAL,
    ORIGIN_CUSTODY,
    ORIGIN_COUNTER_LEADER
};

/* Checks that the write may start, charges it to the node's request memory and creates its op. */
static int admit_write(struct repl *repl, struct repl_write *write, enum origin origin,
                       bool is_replanned, int64_t deferred_us, struct repli_write_op **out)
{
    struct base_err *err = &write->outcome.err;
    const size_t cost = write->spec.mutations.len + REPLI_WRITE_OP_COST;

    BASE_TRY(repli_write_check_allowed(repl, origin == ORIGIN_CLIENT, err));
    if (is_replanned && deferred_us && !repli_may_replay(repl, write, deferred_us))
        return base_err_set(err, BASE_E_STALE, "the replayed mutations have become obsolete");

    if (origin == ORIGIN_COUNTER_LEADER || origin == ORIGIN_CUSTODY)
        repli_admit_unconditionally(repl, cost); /* It was admitted when its request arrived. */
    else if (!repli_admit(repl, cost))
        return base_err_set(err, BASE_E_OVERLOADED, REPLI_WRITE_OVERLOADED);

    *out = repli_op_new(repl, write, cost);
    if (!*out)
        repli_release_admission(repl, cost);
    return *out ? BASE_OK : BASE_E_NOMEM;
}

/* Admits, plans and sends a write. `deadline_ns` is the original deadline of a replanned write, or
 * 0 for a new write, which uses its own timeout. `deferred_us`, `sync` and `retry` are as for
 * repli_write_retry(). Returns false if the write was refused. */
static bool start_write(struct repl *repl, struct repl_write *write, enum origin origin,
                        uint64_t deadline_ns, int64_t deferred_us, struct repli_sync *sync,
                        struct repli_retry *retry)
{
    struct repli_write_op *op = NULL;
    const bool may_need_check = origin == ORIGIN_CLIENT && !deadline_ns;
    origin = origin == ORIGIN_CHECKED ? ORIGIN_CLIENT : origin;

    int rc = admit_write(repl, write, origin, deadline_ns > 0, deferred_us, &op);
    if (rc == BASE_OK) {
        op->is_in_custody = origin == ORIGIN_CUSTODY;
        op->deliver_or_hint = origin == ORIGIN_INTERNAL || op->is_in_custody;
        op->is_counter_leader = origin == ORIGIN_COUNTER_LEADER;
        op->is_committed = origin == ORIGIN_COMMITTED;
        op->is_check = origin == ORIGIN_CHECK;
        op->is_owed = origin == ORIGIN_INTERNAL && write->is_owed;
        op->is_synced = (origin == ORIGIN_CLIENT || op->is_counter_leader) && write->spec.is_synced;
        op->deferred_us = deferred_us;
        op->sync = sync;
        op->retry = retry;
        op->is_replanned = deadline_ns > 0;
        /* If this write was delayed, so was its twin, which may end without sending anything. */
        op->has_twin = op->is_committed && write->has_twin && !op->is_replanned;
        if (deadline_ns)
            op->deadline_ns = deadline_ns;
        rc = repli_write_plan(repl, op, &write->outcome);
    }

    /* At ANY, hints alone satisfy a batch, so no replica has to admit it. */
    const bool needs_check = rc == BASE_OK && may_need_check && op->has_soft_limits &&
                             op->log == REPLI_LOG_ENDPOINTS && op->consistency != BASE_CL_ANY;
    if (rc != BASE_OK || needs_check) {
        if (op) {
            op->write = NULL;
            repli_op_free(repl, op);
        }
        if (needs_check && (rc = repli_batch_check(repl, write)) == BASE_OK)
            return true;
        if (deadline_ns) { /* an earlier attempt may have been sent */
            rc = base_err_wrap(&write->outcome.err, BASE_E_TIMEOUT,
                               "write: range ownership changed while the write was in flight, so "
                               "it may have taken effect; retrying is safe");
            write->outcome.repeat_safe = true;
        }
        repli_write_refuse(repl, write, rc);
        return false;
    }

    op->type = op->mutation_count == 1 ? REPL_WRITE_SIMPLE
               : write->spec.logged    ? REPL_WRITE_BATCH
                                       : REPL_WRITE_UNLOGGED_BATCH;
    repl->client_requests += !op->deliver_or_hint;
    if (origin == ORIGIN_CLIENT || origin == ORIGIN_COMMITTED)
        repl->stats.batches += op->log != REPLI_LOG_NONE;

    if (retry)
        repli_write_skip_settled(op);

    arm_give_up_timer(repl);
    repli_op_start(repl, op);
    return true;
}

void repli_write_start_plain(struct repl *repl, struct repl_write *write)
{
    BASE_ASSERT(repl->depth > 0 && write->done);
    repli_write_reset_outcome(write);
    start_write(repl, write, ORIGIN_CLIENT, 0, 0, NULL, NULL);
}

void repli_write_start_check(struct repl *repl, struct repl_write *write)
{
    repli_write_reset_outcome(write);
    start_write(repl, write, ORIGIN_CHECK, 0, 0, NULL, NULL);
}

void repli_write_start_checked(struct repl *repl, struct repl_write *write)
{
    start_write(repl, write, ORIGIN_CHECKED, 0, 0, NULL, NULL);
}

bool repli_write_start_committed(struct repl *repl, struct repl_write *write,
                                 struct repli_sync *sync)
{
    BASE_ASSERT(repl->depth > 0 && write->done);
    repli_write_reset_outcome(write);
    return start_write(repl, write, ORIGIN_COMMITTED, 0, 0, sync, NULL);
}

bool repli_write_deliver_or_hint(struct repl *repl, struct repl_write *write, int64_t deferred_us,
                                 struct repli_sync *sync)
{
    BASE_ASSERT(repl->depth > 0 && write->done && !write->spec.logged &&
                !write->spec.condition.len);
    repli_write_reset_outcome(write);
    return start_write(repl, write, ORIGIN_INTERNAL, 0, deferred_us, sync, NULL);
}

void repli_write_retry(struct repl *repl, struct repl_write *write, int64_t deferred_us,
                       struct repli_sync *sync, struct repli_retry *retry)
{
    repli_write_reset_outcome(write);
    start_write(repl, write, ORIGIN_INTERNAL, 0, deferred_us, sync, retry);
}

void repli_write_to_remote(struct repl *repl, struct repl_write *write, struct repli_retry *retry)
{
    repli_write_reset_outcome(write);
    start_write(repl, write, ORIGIN_CUSTODY, 0, 0, NULL, retry);
}

void repli_write_replicate_counter(struct repl *repl, struct repl_write *write)
{
    BASE_ASSERT(repl->depth > 0 && write->done);
    repli_write_reset_outcome(write);
    start_write(repl, write, ORIGIN_COUNTER_LEADER, 0, 0, NULL, NULL);
}

/* Restarts the write in the current epoch. Replicas that already have it apply it again. If the
 * restart is refused, the old op stores hints for the other replicas, as it does after a
 * timeout. */
static void op_replan(struct repl *repl, struct repli_write_op *op)
{
    struct repl_write *write = op->write;
    const uint64_t deadline_ns = op->deadline_ns;
    const int64_t deferred_us = op->deferred_us;
    struct repli_sync *sync = op->sync;
    struct repli_retry *retry = op->retry;
    const enum origin origin = op->is_in_custody       ? ORIGIN_CUSTODY
                               : op->deliver_or_hint   ? ORIGIN_INTERNAL
                               : op->is_counter_leader ? ORIGIN_COUNTER_LEADER
                               : op->is_check          ? ORIGIN_CHECK
                               : op->is_committed      ? ORIGIN_COMMITTED
                                                       : ORIGIN_CLIENT;
    op->write = NULL;
    op->retry = NULL;
    repli_timer_disarm(repl, &op->timer);
    repl->client_requests -= !op->deliver_or_hint;

    /* An idle op must not keep its own replacement from being admitted. */
    if (op->pending == 0) {
        repli_release_admission(repl, op->admitted);
        op->admitted = 0;
    }

    op->pending++;
    op->dropped = start_write(repl, write, origin, deadline_ns, deferred_us, sync, retry);
    if (op->dropped) /* Its transfers would only compete with those of the new op. */
        repli_op_stop_waiting(repl, op);
    repli_op_release(repl, op);
}

/* Replans the outdated ops for which a newer epoch has arrived, and the delayed ops once writes are
 * allowed. */
static void replan_outdated_ops(struct repl *repl, struct repli_timer *timer)
{
    const bool allows_writes = repli_gossip_allows_writes(repl);
    for (struct repli_write_op *op = LIST_FIRST(&repl->writes->ops); op;) {
        if (op->is_delayed && !allows_writes)
            repli_timer_arm_after(repl, timer, REPLI_CATCH_UP_POLL_NS);

        const bool is_due = op->is_delayed ? allows_writes : repl_epoch(repl) > op->epoch;
        if (op->write && op->outdated && !is_due && repli_is_coordinator_only(repl)) {
            /* Poll a member; its reply carries the cluster's current epoch. */
            REPLI_EACH_SUBSYSTEM (repl, subsystem, await_liveness)
                (void)subsystem->await_liveness(repl, repli_now(repl));
            repli_timer_arm_after(repl, timer, REPLI_EPOCH_POLL_NS);
        }

        if (!op->write || !op->outdated || !is_due) {
            op = LIST_NEXT(op, link);
            continue;
        }
        op_replan(repl, op);
        op = LIST_FIRST(&repl->writes->ops); /* the `done` callback may have freed any op */
    }
}

static void writes_on_epoch(struct repl *repl)
{
    if (repl->writes && !LIST_EMPTY(&repl->writes->ops))
        repli_timer_arm_after(repl, &repl->writes->replan, 0);
}

/* Giving up on replicas before the timeout. */

/* Returns true if the op waits for a replica that has answered no write since the op started. */
static bool awaits_silent_replica(const struct repl *repl, const struct repli_write_op *op)
{
    for (const struct repli_write_unit *unit = op->units; unit; unit = unit->next)
        for (uint16_t i = 0; i < unit->slot_count; i++)
            if (unit->slots[i].call.pending &&
                repl->writes->replied_ns[unit->slots[i].member % REPLI_REPLY_TIMES] <
                    op->started_ns)
                return true;
    return false;
}

/* Stops waiting for the silent replicas of writes that have been answered (invariant 7). A draining
 * node may exit before its writes time out, so it stops waiting for all replicas of such writes.
 * Its other writes are given until REPL_DRAIN_NS after the start of the drain. */
static void on_give_up_timer(struct repl *repl, struct repli_timer *timer)
{
    const bool all =
        repl->draining && repli_now(repl) - repl->writes->drain_started_ns >= REPL_DRAIN_NS;
    (void)timer;

    for (struct repli_write_op *op = LIST_FIRST(&repl->writes->ops), *next; op; op = next) {
        next = LIST_NEXT(op, link);
        const bool is_answered = !op->write || op->is_in_custody;
        if (all || (is_answered && (repl->draining || awaits_silent_replica(repl, op))))
            repli_op_stop_waiting(repl, op);
    }
    arm_give_up_timer(repl);
}

/* The timer runs while the node drains, or while requests hold more than half of their memory. */
static void arm_give_up_timer(struct repl *repl)
{
    struct repli_writes *write_state = repl->writes;

    if ((repl->draining || repli_writes_are_crowded(repl)) && !LIST_EMPTY(&write_state->ops) &&
        !repli_timer_is_armed(&write_state->give_up))
        repli_timer_start(repl, &write_state->give_up, on_give_up_timer,
                          repl->draining ? DRAIN_POLL_NS : CROWDED_POLL_NS);
}

static void writes_drain(struct repl *repl)
{
    repl->writes->drain_started_ns = repli_now(repl);
    repli_batch_notify_all(repl);
    repli_custody_drain(repl);
    arm_give_up_timer(repl);
}

/* Subsystem lifecycle. */

static int writes_open(struct repl *repl, struct base_err *err)
{
    repl->writes = calloc(1, sizeof *repl->writes);
    if (!repl->writes)
        return base_err_no_memory(err, "cluster: writes");
    repl->writes->replan.fired = replan_outdated_ops;
    return BASE_OK;
}

static void writes_close(struct repl *repl)
{
    struct repli_writes *write_state = repl->writes;
    if (!write_state)
        return;
    repli_timer_disarm(repl, &write_state->give_up);
    repli_timer_disarm(repl, &write_state->replan);
    while (!LIST_EMPTY(&write_state->ops))
        repli_op_close(repl, LIST_FIRST(&write_state->ops));
    repli_custody_close(repl);
    repli_batch_notify_close(repl);
    repli_replica_write_close(repl);
    for (struct repli_write_op *op; (op = write_state->free_ops) != NULL;) {
        write_state->free_ops = op->next_free;
        base_arena_fini(&op->arena);
        free(op);
    }
    free(write_state);
    repl->writes = NULL;
}

const struct repli_subsystem repli_writes_subsystem = {
    .open = writes_open,
    .drain = writes_drain,
    .is_idle = repli_batch_notify_is_idle,
    .close = writes_close,
    .handle = repli_writes_handle,
    .on_epoch = writes_on_epoch,
};
