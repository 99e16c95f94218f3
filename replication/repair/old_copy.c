/* Detects a start from an old copy of the data directory, such as a backup, and has the node
 * rebuilt from the other replicas (docs/design/membership.md#outdated-replicas).
 *
 * The metadata log records each member's last complete repair as `repaired_s`, and only a member
 * itself advances its own. The lowest of them is the purge horizon: older tombstones may be purged.
 * The directory records in `current_s` the last time at which it was known to be up to date. A node
 * that was only stopped, however long, finds its repaired_s below that time. If it is above,
 * another incarnation of this node has completed a repair that this directory has no record of, and
 * tombstones that it lacks may have been purged. The same holds for its `short_grace_repaired_s`.
 *
 * Invariants:
 *  1. A repair is reported to the metadata log only after current_s covers it durably.
 *  2. current_s advances only on evidence that this node is up to date, or once its old rows are
 *     marked stale. The condition is therefore detected again after a crash, and needs no record of
 *     its own.
 *  3. While repl->is_too_old is set, the node reads and writes no user table and does not vote. */
#include "base/health/degraded.h"
#include "base/log.h"
#include "replication/gossip/gossip.h"
#include "replication/gossip/rollback.h"
#include "replication/repair/repair.h"
#include "replication/repair/repair_private.h"
#include "replication/replication.h"
#include "ring/members.h"

/* How often current_s is refreshed. A repair reports a repaired_s that is one hour before its
 * start, and a backup's current_s is normally at most ten minutes old. A backup is therefore not
 * considered too old unless a repair began more than 50 minutes after it was taken, so the backups
 * of a cluster's nodes may be that far apart. */
#define HEARTBEAT_NS UINT64_C(600000000000)
#define HEARTBEAT_RETRY_NS UINT64_C(2000000000)
#define RETRY_NS UINT64_C(200000000)

struct repli_old_copy {
    int64_t durable_s;       /* the value of repl->current_s that is on disk */
    struct repl_meta_op put; /* writes current_s to disk */
    uint8_t put_value[8];
    bool is_putting;
    /* `step` runs advance_recovery(), and `heartbeat` refreshes current_s. */
    struct repli_timer step, heartbeat;
    struct repli_topology_proposal
        rebuild; /* the proposal that takes this node out of its ranges */
    bool
        is_data_invalidated; /* the log has taken this node out of its ranges since the detection */
    struct base_err proposal_error; /* why the last proposal failed */
};

/* Recording current_s. */

static void on_put_done(struct repl_meta_op *op)
{
    struct repl *repl = op->ctx;
    struct repli_old_copy *subsystem = repl->old_copy;
    repli_event_begin(repl);
    subsystem->is_putting = false;
    repl->meta_ops--;
    if (subsystem->put.rc == BASE_OK)
        subsystem->durable_s = (int64_t)base_get_le64(subsystem->put_value);
    if (subsystem->durable_s != repl->current_s)
        repli_timer_arm_after(repl, &subsystem->step, RETRY_NS);
    repli_event_end(repl);
}

/* Starts writing current_s to disk, unless it is already there or a write is in flight. */
static void save_current_time(struct repl *repl)
{
    struct repli_old_copy *subsystem = repl->old_copy;
    if (subsystem->is_putting || subsystem->durable_s == repl->current_s || repl->draining ||
        repl->closing)
        return;
    base_put_le64(subsystem->put_value, (uint64_t)repl->current_s);
    subsystem->put = (struct repl_meta_op){
        .kind = REPL_META_PUT,
        .done = on_put_done,
        .key = REPL_CURRENT_KEY,
        .value = base_slice(subsystem->put_value, sizeof subsystem->put_value),
        .ctx = repl};
    subsystem->is_putting = true;
    repl->meta_ops++;
    if (repl->ports.meta->ops->submit(repl->ports.meta, &subsystem->put) == REPL_DONE)
        on_put_done(&subsystem->put);
}

/* Raises repl->current_s to at least `current_s` and starts saving it. */
static void advance_current_time(struct repl *repl, int64_t current_s)
{
    if (repl->current_s < current_s)
        repl->current_s = current_s;
    save_current_time(repl);
}

bool repli_old_copy_record_repair(struct repl *repl, int64_t began_s)
{
    if (repl->is_too_old)
        return false;
    advance_current_time(repl, began_s);
    return repl->old_copy->durable_s >= began_s;
}

/* Returns whether there are other members, and all of them are up and at this node's epoch. */
static bool are_all_peers_at_epoch(const struct repl *repl)
{
    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct base_uuid host_id = repl->ring->members[i].host_id;
        const struct repl_peer_info peer = repli_gossip_get(repl, host_id);
        if (!repli_is_self(repl, host_id) && (!peer.alive || peer.epoch != repl_epoch(repl)))
            return false;
    }
    return repl->ring->member_count > 1;
}

/* Advances current_s to the present if this node is up to date. */
static void on_heartbeat(struct repl *repl, struct repli_timer *timer)
{
    const bool is_current = !repl->is_too_old && are_all_peers_at_epoch(repl);
    if (is_current)
        advance_current_time(repl, repli_now_s(repl));
    if (repl->ring->member_count > 1) /* a single node stays idle */
        repli_timer_arm_after(repl, timer, is_current ? HEARTBEAT_NS : HEARTBEAT_RETRY_NS);
}

/* Rebuilding. */

/* Raises current_s to this member's repaired_s or the purge horizon, whichever is later. Call it
 * only when the node has no outdated rows, that is, while it joins or after its rows were marked
 * stale. The metadata log sets the repaired_s of a joining member to the horizon although the
 * member has run no repair. If current_s stayed below that, the node would mistake its directory
 * for an old copy. */
static void advance_to_horizon(struct repl *repl, const struct ring_member *self)
{
    const int64_t horizon_s = ring_repaired_s(repl->ring);
    advance_current_time(repl, horizon_s != INT64_MAX && horizon_s > self->repaired_s
                                   ? horizon_s
                                   : self->repaired_s);
    advance_current_time(repl, self->short_grace_repaired_s);
    advance_current_time(repl, repl->ring->short_grace.repaired_s);
}

static void on_rebuild_decided(struct repl *repl, struct repli_topology_proposal *topology,
                               const struct repl_outcome *outcome)
{
    struct repli_old_copy *subsystem = repl->old_copy;
    (void)topology;
    /* Record the success here, because detect_old_copy() may never see this member excluded: one
     * that shares no range with another has nothing to rebuild and is a normal member again at
     * once. */
    subsystem->is_data_invalidated |= outcome->rc == BASE_OK;
    subsystem->proposal_error = outcome->err;
    if (!repl->closing)
        repli_timer_arm_after(repl, &subsystem->step, outcome->rc == BASE_OK ? 0 : RETRY_NS);
}

/* Retries saving current_s. If the data is too old, also advances the recovery: drops the accepted
 * Paxos proposals, proposes to take this node out of its ranges, and clears `is_too_old` once that
 * has happened. */
static void advance_recovery(struct repl *repl, struct repli_timer *timer)
{
    struct repli_old_copy *subsystem = repl->old_copy;
    const int self = repli_self_index(repl);
    save_current_time(repl);
    if (!repl->is_too_old || self < 0 || subsystem->rebuild.pending || repl->draining)
        return;
    if (!repl->paxos_hooks->drop_accepted(repl)) {
        repli_timer_arm_after(repl, timer, RETRY_NS);
    } else if (subsystem->is_data_invalidated) {
        repl->is_too_old = false;
        repli_rollback_clear(repl, repli_rollback_get_detection(repl));
        advance_to_horizon(repl, &repl->ring->members[self]);
    } else {
        const struct ring_change change = {.kind = RING_CHANGE_REBUILD,
                                           .host_id = repl->config.host_id};
        repli_topology_propose(repl, &subsystem->rebuild, &change);
    }
}

/* Compares this member's repaired_s with current_s, and starts the recovery if the data is too
 * old. */
static void detect_old_copy(struct repl *repl)
{
    struct repli_old_copy *subsystem = repl->old_copy;
    const int index = repli_self_index(repl);
    if (index < 0)
        return;

    const struct ring_member *self = &repl->ring->members[index];
    if (repl->ring->member_count > 1 && !repli_timer_is_armed(&subsystem->heartbeat))
        repli_timer_arm_after(repl, &subsystem->heartbeat, HEARTBEAT_RETRY_NS);

    if (repl->is_too_old) {
        subsystem->is_data_invalidated = self->excluded;
    } else if (self->state == RING_MEMBER_JOINING) {
        advance_to_horizon(repl, self);
    } else if (self->state == RING_MEMBER_NORMAL &&
               (self->repaired_s > repl->current_s ||
                self->short_grace_repaired_s > repl->current_s)) {
        repl->is_too_old = true;
        subsystem->is_data_invalidated = false;
        base_err_clear(&subsystem->proposal_error);
        base_logf(
            repl->ports.log, BASE_LOG_WARN,
            "this node started from a copy of its data directory that is too old: the cluster "
            "has repaired since and may have purged tombstones that the copy lacks. The node "
            "sets its replicated data aside and rebuilds it from the other replicas; ranges "
            "that have no other replica are kept as they are");
    }

    if (repl->is_too_old)
        repli_timer_arm_after(repl, &subsystem->step, 0);
}

/* Lifecycle. */

static int old_copy_open(struct repl *repl, struct base_err *err)
{
    if (repli_is_coordinator_only(repl))
        return BASE_OK;
    struct repli_old_copy *subsystem = repl->old_copy = calloc(1, sizeof *subsystem);
    if (!subsystem)
        return base_err_no_memory(err, "repair");
    const int self = repli_self_index(repl);
    subsystem->step.fired = advance_recovery;
    subsystem->heartbeat.fired = on_heartbeat;
    subsystem->rebuild.done = on_rebuild_decided;
    repl->current_s = subsystem->durable_s = repl->initial->current_s;
    if (self < 0) /* it has no rows that could be too old */
        repl->current_s = repli_now_s(repl);
    else if (repl->current_s == 0) /* an older version has written the directory */
        repl->current_s = repl->ring->members[self].repaired_s + 1;
    return BASE_OK;
}

static void old_copy_start(struct repl *repl)
{
    if (!repl->old_copy)
        return;
    save_current_time(repl);
    detect_old_copy(repl);
}

static void report_degraded(const struct repl *repl, struct base_degraded *report)
{
    const struct base_err *proposal_error = &repl->old_copy->proposal_error;
    if (repl->is_too_old)
        base_degraded_add(report, BASE_DEGRADED_DATA_TOO_OLD,
                          "this node started from a copy that is older than the purge horizon%s%s",
                          base_err_text(proposal_error)[0] ? ", and cannot begin to rebuild: " : "",
                          base_err_text(proposal_error));
}

static void old_copy_close(struct repl *repl)
{
    struct repli_old_copy *subsystem = repl->old_copy;
    if (!subsystem)
        return;
    repli_topology_close(repl, &subsystem->rebuild);
    repli_timer_disarm(repl, &subsystem->step);
    repli_timer_disarm(repl, &subsystem->heartbeat);
    free(subsystem);
    repl->old_copy = NULL;
}

const struct repli_subsystem repli_old_copy_subsystem = {
    .open = old_copy_open,
    .start = old_copy_start,
    .on_epoch = detect_old_copy,
    .report_degraded = report_degraded,
    .close = old_copy_close,
};
