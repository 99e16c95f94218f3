/* The membership state machine of this node: bootstrap, replacement, restart and leaving.
 *
 * Each step examines the current ring and phase and takes the next action. join_start() runs the
 * first step directly if the ring has members. All other steps run from a timer, so that none runs
 * while snapshots are being published.
 *
 * A seed card (struct repli_seed_card) is a node's description of itself: its cluster and address.
 * Nodes exchange cards in META_SEED requests and responses. An objection is the message that
 * explains why this node must not serve because of a conflict that divergence.c has recorded.
 *
 * Invariants:
 *  1. A JOINING member already has its tokens. The ring makes it NORMAL when its rows have arrived.
 *     Nothing in this file waits for them.
 *  2. A starting member first queries the others and briefly waits for their responses. A node that
 *     was removed, or excluded by a quorum recovery (quorum_recovery.c), while it was down
 *     therefore does not serve from its old state.
 *  3. A member whose address has changed first probes the old one. If a node responds there with
 *     the same host ID, this node's directory is a copy.
 *  4. JOIN, REPLACE and a new address are proposed only after the members have connected to this
 *     node (reachability.c). That also proves that a member which the ring lists at this node's
 *     address is no longer there, so its address may be set to unknown. */
#include "base/c_locale.h"
#include "base/clock.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "replication/core/addresses.h"
#include "replication/gossip/gossip.h"
#include "replication/metadata/join_private.h"
#include "ring/dc_name.h"

#include <stdio.h>

#define RETRY_NS UINT64_C(500000000)
#define CHECK_TIMEOUT_NS UINT64_C(1000000000)
#define CHECKS_MAX 3u
#define JOINS_MAX 4u
#define REPLACE_WAIT_NS UINT64_C(30000000000)
#define CATCH_UP_NS UINT64_C(3000000000) /* maximum wait for catch-up after a restart */
#define CATCH_UP_POLL_NS UINT64_C(5000000)
#define JOIN_RF 3u /* replication factor for which token allocation balances */

/* Stages. */

static void set_phase(struct repl *repl, enum repli_join_phase phase, enum base_log_level level,
                      const char *fmt, va_list args)
{
    struct repli_join *j = repl->join;
    bool moved = j->phase != phase;
    j->phase = phase;
    base_vformat(j->text, sizeof j->text, fmt, args);
    if (!moved)
        return;
    base_logf(repl->ports.log, level, "cluster: %s", j->text);
    if (repl->ports.changed)
        repl->ports.changed(repl->ports.ctx);
}

void repli_join_set_phase(struct repl *repl, enum repli_join_phase phase, const char *fmt, ...)
{
    va_list args;
    BASE_ASSERT(repl->join->phase != REPLI_JOIN_REFUSED && phase != REPLI_JOIN_REFUSED);
    va_start(args, fmt);
    set_phase(repl, phase, BASE_LOG_INFO, fmt, args);
    va_end(args);
}

/* Cancels the RPCs and timers of the state machine. The membership monitor and requests from peers
 * are not affected. */
static void cancel_pending_work(struct repl *repl)
{
    struct repli_join *j = repl->join;
    repli_discovery_stop(repl);
    repli_timer_disarm(repl, &j->timer);
    repli_call_cancel(repl, &j->check_call);
    repli_call_cancel(repl, &j->epoch_poll_call);
    repli_call_cancel(repl, &j->seed_poll_call);
    for (size_t i = 0; i < REPLI_CATCH_UP_CALLS_MAX; i++)
        repli_call_cancel(repl, &j->catch_up_calls[i]);
    for (size_t i = 0; i < j->discovery.count; i++)
        repli_call_cancel(repl, &j->seed_calls[i]);
    repli_topology_close(repl, &j->topology);
}

void repli_join_refuse(struct repl *repl, const char *fmt, ...)
{
    va_list args;
    if (repl->join->phase == REPLI_JOIN_REFUSED)
        return;
    cancel_pending_work(repl);
    repl->is_refused = true;
    va_start(args, fmt);
    set_phase(repl, REPLI_JOIN_REFUSED, BASE_LOG_ERROR, fmt, args);
    va_end(args);
}

static void on_retirement_persisted(struct repl *repl, struct repli_acceptor_request *request,
                                    const struct repli_acceptor_response *response)
{
    (void)request;
    if (response->rc != BASE_OK && response->rc != BASE_E_CLOSED)
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "cluster: cannot persist the removal of this node: %s", response->text);
}

/* Permanently retires this data directory after the node has ceased to be a member, because its
 * rows are stale. The acceptor durably refuses all votes, which the next start detects. */
static void retire_permanently(struct repl *repl)
{
    struct repli_acceptor_request *request = repli_acceptor_request_new(REPLI_ACCEPTOR_RETIRE);
    if (request) { /* otherwise the node finds out again after a restart */
        request->responded = on_retirement_persisted;
        repli_acceptor_submit(repl, request);
    }
    repli_metadata_stop(repl, BASE_LOG_INFO, "this node is no longer a member");
}

void repli_join_handle_exclusion(struct repl *repl)
{
    repli_join_refuse(repl, "this node has been removed permanently: while it was down, its "
                            "cluster lost a majority and the surviving members continued without "
                            "it (ringlet cluster recover). To rejoin, start it with an empty data "
                            "directory; keep this one if it may have rows that no other node has");
    retire_permanently(repl);
}

enum repl_stage repl_stage(const struct repl *repl)
{
    if (repl->draining)
        return REPL_DRAINED;
    if (repli_is_coordinator_only(repl))
        return repli_divergence_get_refusal_reason(repl) ? REPL_REFUSED
                                                         : repli_coordinator_only_stage(repl);

    switch (repl->join->phase) {
    case REPLI_JOIN_DISCOVERING:
    case REPLI_JOIN_FORMING:
    case REPLI_JOIN_FETCHING:
    case REPLI_JOIN_PROPOSING:
    case REPLI_JOIN_CHECKING:
        return REPL_STARTING;
    case REPLI_JOIN_COPYING:
        return REPL_JOINING;
    case REPLI_JOIN_MEMBER:
    case REPLI_JOIN_LEAVING:
        return REPL_MEMBER;
    case REPLI_JOIN_LEFT:
        return REPL_LEFT;
    case REPLI_JOIN_REFUSED:
        return REPL_REFUSED;
    }
    return REPL_STARTING;
}

const char *repl_stage_text(const struct repl *repl)
{
    if (repl->draining)
        return "drained";
    if (!repli_is_coordinator_only(repl))
        return repl->join->text;
    const char *objection = repli_divergence_get_refusal_reason(repl);
    return objection ? objection : repli_coordinator_only_stage_text(repl);
}

void repli_join_step_after(struct repl *repl, uint64_t after_ns)
{
    struct repli_timer *timer = &repl->join->timer;
    uint64_t due = repli_now(repl) + after_ns;
    if (repl->closing || !repl->started ||
        (repli_timer_is_armed(timer) && timer->entry.due_ns <= due))
        return;
    repli_timer_arm(repl, timer, due);
}

/* Returns a random duration between 0.5 and 1.5 times `ns`. */
static uint64_t add_jitter(struct repl *repl, uint64_t ns)
{
    return ns / 2 + base_random_u64(repl->ports.random) % ns;
}

/* Proposing. */

/* Does nothing, because the reply has already had its effect. Every message carries its sender's
 * epoch, and a higher one triggers a fetch of the missing entries. */
static void on_epoch_poll_response(struct repl *repl, struct repli_call *call, int rc,
                                   const struct base_message *reply)
{
    (void)repl, (void)call, (void)rc, (void)reply;
}

/* Requests the epoch of a random member. A node that is not a member must poll, because new entries
 * are announced (META_LEARN) only to members. */
static void poll_member_epoch(struct repl *repl)
{
    struct repli_join *j = repl->join;
    size_t n = repl->ring->member_count;
    if (j->epoch_poll_call.pending || n == 0)
        return;
    j->epoch_poll_call.done = on_epoch_poll_response;
    repli_seed_query_peer(
        repl, &j->epoch_poll_call,
        repli_member_peer(repl, (size_t)(base_random_u64(repl->ports.random) % n)),
        CHECK_TIMEOUT_NS);
}

/* Handles the response to poll_seed_epoch(). If the seed is in this node's cluster, fetches the
 * metadata log from it up to the seed's epoch. */
static void on_seed_poll_response(struct repl *repl, struct repli_call *call, int rc,
                                  const struct base_message *reply)
{
    struct repli_seed_card card;
    (void)call;
    if (rc == BASE_OK && repli_seed_card_get(reply->body, &card) &&
        base_uuid_equal(card.cluster_id, repl->ring->cluster_id) &&
        ring_address_is_valid(card.address))
        repli_learner_fetch_from(repl, (struct repli_peer){reply->sender, card.address},
                                 reply->epoch);
}

/* Queries the next seed for newer log entries, except on the first call while waiting for the
 * reachability check. A node that is not a member yet is not notified when members move. If the
 * check makes no progress, all member addresses in this node's copy of the log may thus be
 * outdated, and only a seed can supply the new ones. */
static void poll_seed_epoch(struct repl *repl)
{
    struct repli_join *j = repl->join;
    const size_t attempt = j->unconfirmed_attempts++, count = repli_seed_count(repl);
    if (attempt == 0 || count == 0 || j->seed_poll_call.pending)
        return;
    j->seed_poll_call.done = on_seed_poll_response;
    if (repli_seed_query(repl, &j->seed_poll_call, repli_seed_address(repl, attempt % count),
                         CHECK_TIMEOUT_NS) != BASE_OK)
        repli_join_step_after(repl, RETRY_NS);
}

/* Schedules the next step after a topology proposal. A permanent error in a change for this node
 * makes it REFUSED. */
static void on_proposal_done(struct repl *repl, struct repli_topology_proposal *topology,
                             const struct repl_outcome *outcome)
{
    struct repli_join *j = repl->join;
    (void)topology;

    switch (outcome->rc) {
    case BASE_OK:
    case BASE_E_CLOSED:
        repli_join_step_after(repl, 0);
        return;

    case BASE_E_STALE: /* another change won; jitter separates the competing retries */
        poll_member_epoch(repl);
        repli_join_step_after(repl, add_jitter(repl, RETRY_NS / 20));
        return;

    case BASE_E_UNAVAILABLE:
    case BASE_E_UNKNOWN:
    case BASE_E_TIMEOUT:
    case BASE_E_OVERLOADED:
    case BASE_E_NOMEM:
        if (!j->is_for_other_member && j->phase != REPLI_JOIN_MEMBER)
            repli_join_set_phase(repl, j->phase, "joining cluster \"%.*s\": %.400s",
                                 BASE_SLICE_ARG(repl->config.cluster_name), outcome->err.text);
        repli_join_step_after(repl, add_jitter(repl, RETRY_NS));
        return;

    default:
        if (j->is_for_other_member)
            repli_join_step_after(repl, add_jitter(repl, RETRY_NS));
        else
            repli_join_refuse(repl, "%s", outcome->err.text);
    }
}

void repli_join_propose(struct repl *repl, const struct ring_change *what)
{
    struct repli_join *j = repl->join;
    j->is_for_other_member = !repli_is_self(repl, what->host_id);
    repli_topology_propose(repl, &j->topology, what);
}

static struct ring_change describe_self(const struct repl *repl, enum ring_change_kind kind)
{
    return (struct ring_change){.kind = kind,
                                .host_id = repl->config.host_id,
                                .address = repl->own_address,
                                .dc = repl->config.dc,
                                .rack = repl->config.rack,
                                .version = repl->config.versions.greatest};
}

/* Proposes a change for this node, with its address, location and tokens as `kind` requires. */
static void propose_own_change(struct repl *repl, enum ring_change_kind kind)
{
    struct repli_join *j = repl->join;
    struct ring_change change = describe_self(repl, kind);
    struct base_err err = {0};

    const int self = repli_self_index(repl);
    if (ring_dc_is_reserved(change.dc) &&
        (self < 0 || !base_slice_equal(repl->ring->members[self].dc, change.dc))) {
        repli_join_refuse(repl, "the data centre name \"%.*s\" is reserved; choose another dc",
                          BASE_SLICE_ARG(change.dc));
        return;
    }

    if (kind == RING_CHANGE_FORM) {
        repl->ports.random->ops->fill(repl->ports.random, change.cluster_id.bytes,
                                      sizeof change.cluster_id.bytes);
        change.cluster_id.bytes[0] |= 1; /* never zero */
        change.cluster_name = repl->config.cluster_name;
    }

    if (kind == RING_CHANGE_FORM || kind == RING_CHANGE_JOIN) {
        int rc = ring_allocate(repl->ring, repl->config.dc, repl->config.rack,
                               repl->config.num_tokens, JOIN_RF, j->tokens, &err);
        if (rc != BASE_OK) {
            repli_join_refuse(repl, "tokens: %s", err.text);
            return;
        }
        change.tokens = j->tokens;
        change.token_count = repl->config.num_tokens;
    }

    repli_join_propose(repl, &change);
}

void repli_join_form_cluster(struct repl *repl)
{
    repli_discovery_stop(repl);
    repli_join_set_phase(repl, REPLI_JOIN_FORMING, "forming cluster \"%.*s\"",
                         BASE_SLICE_ARG(repl->config.cluster_name));
    propose_own_change(repl, RING_CHANGE_FORM);
}

/* Returns true if this node may now propose a change that registers its address (invariant 4). The
 * members must have connected to this node, and no other member may be listed at the address,
 * except the one with index `replaced_member` (-1 for none), which this node replaces.
 *
 * If another member is listed there, proposes to set that member's address to a placeholder.
 * Whenever the result is false, another step of the state machine follows. */
static bool acquire_address(struct repl *repl, int replaced_member)
{
    char text[RING_ADDRESS_LEN_MAX + 1];
    int holder = ring_member_find_address(repl->ring, repl->own_address);

    if (!repli_reachability_confirm(repl, &repl->join->timer)) {
        if (repli_self_index(repl) < 0)
            poll_seed_epoch(repl);
        return false;
    }

    repl->join->unconfirmed_attempts = 0;
    if (holder < 0 || holder == replaced_member)
        return true;

    const struct ring_member *m = &repl->ring->members[holder];
    unsigned version = m->gone ? ring_cluster_version(repl->ring) : m->version;
    repli_join_propose(
        repl, &(struct ring_change){.kind = RING_CHANGE_ADDRESS,
                                    .host_id = m->host_id,
                                    .address = ring_address_make_placeholder(m->host_id, text),
                                    .dc = m->dc,
                                    .rack = m->rack,
                                    .version = (uint8_t)version});
    return false;
}

/* Records this member's address and version in the log, if they have changed. */
static void update_member(struct repl *repl, const struct ring_member *self)
{
    bool moved = !base_slice_equal(self->address, repl->own_address);
    bool relocated = !base_slice_equal(self->dc, repl->config.dc) ||
                     !base_slice_equal(self->rack, repl->config.rack);
    bool upgraded = self->version != repl->config.versions.greatest;
    if (self->gone || !(moved || relocated || upgraded))
        return;
    if (!moved || acquire_address(repl, -1))
        propose_own_change(repl, RING_CHANGE_ADDRESS);
}

/* Steps. */

/* Probes `address`, which the ring records for this node, for another process with the same host ID
 * (invariant 3). */
static void check_old_address(struct repl *repl, struct base_slice address);

/* Another node with this host ID could be running at the address that the ring records for it. That
 * is ruled out if the address is this node's own, is unknown, or has been probed without finding
 * such a node (`verified_address`, invariant 3). */
bool repli_join_owns_host_id(const struct repl *repl)
{
    int self = repli_self_index(repl);
    if (self < 0 || repl->is_refused)
        return false;
    struct base_slice recorded = repl->ring->members[self].address;
    return base_slice_equal(recorded, repl->own_address) || ring_address_is_placeholder(recorded) ||
           base_slice_equal(recorded, base_slice_str(repl->join->verified_address));
}

/* Runs a step for a node that the ring lists as JOINING. */
static void step_as_joining(struct repl *repl, const struct ring_member *self)
{
    repl->join->is_bootstrapping = !self->excluded;
    if (repl->join->phase != REPLI_JOIN_COPYING)
        repli_join_set_phase(repl, REPLI_JOIN_COPYING,
                             self->excluded
                                 ? "cluster \"%.*s\" was repaired without this node while "
                                   "it was down: streaming its rows again"
                                 : "joining cluster \"%.*s\": streaming rows",
                             BASE_SLICE_ARG(repl->ring->cluster_name));
    if (repli_join_owns_host_id(repl))
        update_member(repl, self);
    else
        check_old_address(repl, self->address);
}

/* Returns true if the member `other` may have the only copy of a write that a quorum of `set`
 * acknowledged, in its data centre or overall. */
static bool is_only_current_replica(const struct repl *repl, const struct ring_set *set, int other,
                                    bool is_local)
{
    unsigned count = 0, intact = 0;
    for (uint16_t i = 0; ring_set_has(set, other) && i < set->count; i++) {
        const struct ring_member *m = &repl->ring->members[set->members[i]];
        if (is_local && !base_slice_equal(m->dc, repl->ring->members[other].dc))
            continue;
        count++;
        intact += set->members[i] != other &&
                  !(repli_gossip_get(repl, m->host_id).degraded & BASE_DEGRADED_INCOMPLETE);
    }
    return count && intact <= ring_set_max_stale(set, count);
}

/* Refuses the join and returns true if that holds for any range. */
static bool refuse_lossy_replacement(struct repl *repl, int other, const char *name)
{
    for (size_t k = 0; k < repl->schema->keyspace_count; k++) {
        const struct base_slice keyspace = repl->schema->keyspaces[k].name;
        const struct ring_placement *placement =
            model_keyspace_is_diagnostic(keyspace) ? NULL : repl_placement(repl, keyspace);
        /* Roles are written at QUORUM, so a data centre's only replica of them is dispensable. */
        const bool is_auth = base_slice_equal(keyspace, BASE_SLICE_LIT("system_auth"));
        for (size_t i = 0; placement && i < placement->range_count; i++) {
            const struct ring_set *set = &placement->ranges[i].read;
            if (!is_only_current_replica(repl, set, other, false) &&
                (is_auth || !is_only_current_replica(repl, set, other, true)))
                continue;
            repli_join_refuse(
                repl,
                "cannot replace %s: it may have the only intact copy of quorum writes "
                "to keyspace %.*s; restart it, or accept their loss with "
                "--replace=%s,force",
                name, BASE_SLICE_ARG(keyspace), name);
            return true;
        }
    }
    return false;
}

/* Proposes REPLACE once the member to be replaced is marked down. A new node initially regards all
 * members as up, so it waits up to REPLACE_WAIT_NS before it refuses. */
static void replace(struct repl *repl)
{
    struct repli_join *j = repl->join;
    const struct ring_state *ring = repl->ring;
    char name[128];

    snprintf(name, sizeof name, "%.*s", BASE_SLICE_ARG(repl->config.replace));
    char *suffix = strchr(name, ',');
    const bool is_forced = suffix && strcmp(suffix, ",force") == 0;
    if (is_forced)
        *suffix = 0;

    int other = ring_member_find_by_name(ring, name);
    if (!j->replace_since_ns)
        j->replace_since_ns = repli_now(repl);

    /* The estimate of the loss needs the gossip state of every live member. */
    bool lacks_states = false;
    for (size_t i = 0; i < ring->member_count; i++) {
        const struct base_uuid host_id = ring->members[i].host_id;
        lacks_states |= (int)i != other && repl_is_alive(repl, host_id) &&
                        !repli_gossip_get(repl, host_id).version;
    }

    if (other < 0) {
        repli_join_refuse(repl, "cannot replace %s: it is not a member of the cluster", name);
    } else if (lacks_states) {
        repli_join_step_after(repl, RETRY_NS);
    } else if (!repl_is_alive(repl, ring->members[other].host_id)) {
        if ((!is_forced && refuse_lossy_replacement(repl, other, name)) ||
            !acquire_address(repl, other))
            return;
        struct ring_change change = describe_self(repl, RING_CHANGE_REPLACE);
        change.other = ring->members[other].host_id;
        repli_join_propose(repl, &change);
    } else if (repli_now(repl) - j->replace_since_ns < REPLACE_WAIT_NS) {
        repli_join_step_after(repl, RETRY_NS);
    } else {
        repli_join_refuse(repl, "cannot replace %s: it is alive; decommission it, or stop it first",
                          name);
    }
}

/* Handles another member that has this node's address. Waits if that member has moved or is an
 * unfinished join, which membership_monitor.c soon removes. Otherwise refuses to join. */
static void wait_for_address(struct repl *repl, const struct ring_member *other)
{
    char text[37];
    base_uuid_print(other->host_id, text);

    if (other->state == RING_MEMBER_NORMAL && repli_route_find(repl, other->host_id)) {
        repli_join_step_after(repl, RETRY_NS); /* it has moved, and is about to record that */
        poll_member_epoch(repl);
        return;
    }

    if (other->state == RING_MEMBER_NORMAL) {
        repli_join_refuse(repl,
                          "address %.*s belongs to member %s; start this node with that member's "
                          "data directory or, if it is lost, with --replace=%.*s and an empty one",
                          BASE_SLICE_ARG(other->address), text, BASE_SLICE_ARG(other->address));
        return;
    }

    repli_join_set_phase(
        repl, REPLI_JOIN_PROPOSING,
        "joining cluster \"%.*s\": waiting for the removal of member %s, which had "
        "this address and did not finish joining (use removenode to remove it now)",
        BASE_SLICE_ARG(repl->ring->cluster_name), text);
    repli_join_step_after(repl, RETRY_NS);
}

/* Runs a step for a node that the ring does not list: it has left, was removed, or has yet to
 * join. */
static void step_as_non_member(struct repl *repl)
{
    struct repli_join *j = repl->join;
    int other = ring_member_find_address(repl->ring, repl->own_address);
    struct base_err err = {0};

    if (j->phase == REPLI_JOIN_LEAVING) {
        repli_join_set_phase(repl, REPLI_JOIN_LEFT, "this node has left cluster \"%.*s\"",
                             BASE_SLICE_ARG(repl->ring->cluster_name));
        retire_permanently(repl);
    } else if (j->phase == REPLI_JOIN_MEMBER || j->phase == REPLI_JOIN_CHECKING) {
        repli_join_refuse(repl, "this node was removed from the cluster; to rejoin, start it with "
                                "an empty data directory");
        retire_permanently(repl);
    } else if (j->joins >= JOINS_MAX && j->phase != REPLI_JOIN_PROPOSING) {
        repli_join_refuse(
            repl,
            "the cluster cancelled this node's join %u times because the members consider it down",
            j->joins);
    } else if (repli_check_oldest_member(repl, &err) != BASE_OK) {
        /* The refusal is not final, because this node may lack the entries of the upgrade. */
        repli_join_set_phase(repl, REPLI_JOIN_PROPOSING, "waiting to join: %s", err.text);
        poll_member_epoch(repl);
        poll_seed_epoch(repl);
        repli_join_step_after(repl, RETRY_NS);
    } else if (other >= 0 && !repl->config.replace.len) {
        wait_for_address(repl, &repl->ring->members[other]);
    } else {
        if (j->phase != REPLI_JOIN_PROPOSING) {
            j->joins++;
            repli_join_set_phase(repl, REPLI_JOIN_PROPOSING, "joining cluster \"%.*s\"",
                                 BASE_SLICE_ARG(repl->ring->cluster_name));
        }
        if (repl->config.replace.len)
            replace(repl);
        else if (acquire_address(repl, -1) && !repli_join_confine_keyspace(repl))
            propose_own_change(repl, RING_CHANGE_JOIN);
    }
}

bool repli_join_refuse_if_copy(struct repl *repl, int rc, const struct base_message *reply)
{
    struct repli_seed_card card;
    if (rc != BASE_OK || !repli_is_self(repl, reply->sender) ||
        !repli_seed_card_get(reply->body, &card) ||
        base_slice_equal(card.address, repl->own_address))
        return false;
    repli_join_refuse(
        repl, "this node's host id is in use at %.*s: this data directory is a copy of that node's",
        BASE_SLICE_ARG(card.address));
    return true;
}

static void on_old_address_response(struct repl *repl, struct repli_call *call, int rc,
                                    const struct base_message *reply)
{
    (void)call;
    struct repli_join *j = repl->join;
    if (repli_join_refuse_if_copy(repl, rc, reply))
        return;
    /* The check passes if another node responds, nothing listens, or CHECKS_MAX attempts fail. */
    if (rc == BASE_OK || rc == BASE_E_UNAVAILABLE || ++j->checks >= CHECKS_MAX) {
        memcpy(j->verified_address, j->checking_address, sizeof j->verified_address);
        j->checks = 0;
    }
    repli_join_step_after(repl, 0);
}

static void check_old_address(struct repl *repl, struct base_slice address)
{
    struct repli_join *j = repl->join;
    if (j->check_call.pending)
        return;
    snprintf(j->checking_address, sizeof j->checking_address, "%.*s", BASE_SLICE_ARG(address));
    j->check_call.done = on_old_address_response;
    if (repli_seed_query(repl, &j->check_call, address, CHECK_TIMEOUT_NS) != BASE_OK)
        repli_join_step_after(repl, RETRY_NS);
}

static void on_seed_response(struct repl *repl, struct repli_call *call, int rc,
                             const struct base_message *reply)
{
    (void)call;
    if (!repli_join_refuse_if_copy(repl, rc, reply))
        repli_join_step_after(repl, 0);
}

static bool has_pending_seed_queries(const struct repl *repl)
{
    const struct repli_join *j = repl->join;
    for (size_t i = 0; i < j->discovery.count; i++)
        if (j->seed_calls[i].pending)
            return true;
    return false;
}

/* Queries the seeds once if this node is the cluster's only member, to detect that it was started
 * on a copy of a running node's data directory. A seed that responds with this node's host ID from
 * another address is the original. The queries run while the node serves, and must end before it
 * records a new address. */
static void query_seeds_as_sole_member(struct repl *repl)
{
    struct repli_join *j = repl->join;
    if (j->seeds_queried || repl->ring->member_count > 1)
        return;
    j->seeds_queried = true;
    for (size_t i = 0; i < j->discovery.count; i++) {
        j->seed_calls[i].done = on_seed_response;
        if (j->discovery.seeds[i].state != REPLI_SEED_SELF &&
            repli_seed_query(repl, &j->seed_calls[i], repl->config.seeds[i], CHECK_TIMEOUT_NS) !=
                BASE_OK)
            return;
    }
}

/* Schedules a step. Only the epoch in the reply's frame matters. */
static void on_catch_up_response(struct repl *repl, struct repli_call *call, int rc,
                                 const struct base_message *reply)
{
    (void)call, (void)rc, (void)reply;
    repli_join_step_after(repl, 0);
}

/* Queries up to REPLI_CATCH_UP_CALLS_MAX other members for their epochs, voters first. */
static void query_member_epochs(struct repl *repl)
{
    struct repli_join *j = repl->join;
    size_t n = 0;
    for (int voters = 1; voters >= 0; voters--)
        for (size_t i = 0; i < repl->ring->member_count && n < REPLI_CATCH_UP_CALLS_MAX; i++) {
            const struct ring_member *m = &repl->ring->members[i];
            if (m->voter != voters || repli_is_self(repl, m->host_id))
                continue;
            j->catch_up_calls[n].done = on_catch_up_response;
            repli_seed_query_peer(repl, &j->catch_up_calls[n++], repli_member_peer(repl, i),
                                  CHECK_TIMEOUT_NS);
        }
}

static bool has_live_peer(const struct repl *repl)
{
    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct repl_peer_info info = repli_gossip_get(repl, repl->ring->members[i].host_id);
        if (info.alive && !repli_is_self(repl, repl->ring->members[i].host_id))
            return true;
    }
    return false;
}

/* Advances the catch-up of a restarted member (invariant 2), and returns true once it has the
 * changes that it missed, or CATCH_UP_NS have passed. Also returns true if the node is past
 * startup.
 *
 * The first call enters the CHECKING phase and queries the other members. A false result schedules
 * another step, and completion is remembered in j->has_caught_up. */
static bool advance_catch_up(struct repl *repl)
{
    struct repli_join *j = repl->join;
    bool waits = repl->metadata->learner.target > repl_epoch(repl);

    if (j->has_caught_up || (j->phase != REPLI_JOIN_DISCOVERING && j->phase != REPLI_JOIN_CHECKING))
        return true;

    if (!j->catch_up_until_ns) {
        j->catch_up_until_ns = repli_now(repl) + CATCH_UP_NS;
        repli_join_set_phase(repl, REPLI_JOIN_CHECKING, "catching up with the other members");
        query_member_epochs(repl);
    }

    for (size_t i = 0; i < REPLI_CATCH_UP_CALLS_MAX; i++)
        waits |= j->catch_up_calls[i].pending;
    /* A checked old address means that this node has moved. The other members may have moved too,
     * so wait until one of them has been found. */
    waits |= j->verified_address[0] && !has_live_peer(repl);

    j->has_caught_up = !waits || repli_now(repl) >= j->catch_up_until_ns;
    if (!j->has_caught_up)
        repli_join_step_after(repl, CATCH_UP_POLL_NS);
    return j->has_caught_up;
}

/* Runs a step for a node that the ring lists as a full member. */
static void step_as_member(struct repl *repl, const struct ring_member *self)
{
    struct repli_join *j = repl->join;
    const char *objection = repli_divergence_get_refusal_reason(repl);

    if (!repli_join_owns_host_id(repl)) {
        if (j->phase != REPLI_JOIN_CHECKING)
            repli_join_set_phase(
                repl, REPLI_JOIN_CHECKING,
                "checking whether a node is still running at this node's previous address %.*s",
                BASE_SLICE_ARG(self->address));
        check_old_address(repl, self->address);
        return;
    }

    if (objection) {
        if (strcmp(j->text, objection) != 0 && j->phase == REPLI_JOIN_CHECKING)
            base_logf(repl->ports.log, BASE_LOG_WARN, "cluster: %s", objection);
        repli_join_set_phase(repl, REPLI_JOIN_CHECKING, "%s", objection);
        return;
    }

    if (repl->ring->member_count > 1 && self->state == RING_MEMBER_NORMAL &&
        !advance_catch_up(repl))
        return;

    if (self->state == RING_MEMBER_LEAVING && j->phase != REPLI_JOIN_LEAVING)
        repli_join_set_phase(repl, REPLI_JOIN_LEAVING,
                             "leaving cluster \"%.*s\": streaming rows to other nodes",
                             BASE_SLICE_ARG(repl->ring->cluster_name));
    else if (self->state == RING_MEMBER_NORMAL && j->phase != REPLI_JOIN_MEMBER)
        repli_join_set_phase(repl, REPLI_JOIN_MEMBER, "member of cluster \"%.*s\"",
                             BASE_SLICE_ARG(repl->ring->cluster_name));

    query_seeds_as_sole_member(repl);
    if (!has_pending_seed_queries(repl))
        update_member(repl, self);
}

/* Fetches the log up to the epoch that the seed had when it was discovered. */
static void fetch_to_seed_epoch(struct repl *repl)
{
    const struct repli_discovery *discovery = &repl->join->discovery;
    repli_learner_fetch_from(repl, discovery->peer, discovery->peer_epoch);
    repli_join_step_after(repl, RETRY_NS);
}

/* Runs a step for a node whose join the members have cancelled. The ring still lists the node until
 * its pending ranges have been rolled back, so it polls until then and afterwards joins again. */
static void await_removal(struct repl *repl)
{
    if (repl->join->phase != REPLI_JOIN_COPYING)
        repli_join_set_phase(
            repl, REPLI_JOIN_COPYING,
            "joining cluster \"%.*s\": waiting for this node's cancelled join to be rolled back",
            BASE_SLICE_ARG(repl->ring->cluster_name));
    repl->join->is_bootstrapping = true;
    poll_member_epoch(repl);
    repli_join_step_after(repl, RETRY_NS);
}

/* Returns true if the phase shows that this process has seen the node as a full member. COPYING
 * counts only if the node is not bootstrapping but streaming again after missing a repair.
 *
 * run_step() uses this when the ring marks the node as `gone`, to distinguish a removed member from
 * a cancelled join, which is tried again. A node that is already marked at startup counts as a
 * cancelled join: only those stay listed in that state. */
static bool was_full_member(const struct repli_join *j)
{
    return j->phase == REPLI_JOIN_CHECKING || j->phase == REPLI_JOIN_MEMBER ||
           j->phase == REPLI_JOIN_LEAVING ||
           (j->phase == REPLI_JOIN_COPYING && !j->is_bootstrapping);
}

/* Takes the next action of the state machine, depending on how the ring lists this node. Does
 * nothing while a topology proposal is pending. */
static void run_step(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    struct repli_join *j = repl->join;
    struct ring_state *ring = repl->ring;
    int self = repli_self_index(repl);
    struct base_uuid followed = repli_acceptor_get_followed_cluster(repl);

    if (j->phase == REPLI_JOIN_REFUSED || j->phase == REPLI_JOIN_LEFT || j->topology.pending ||
        repl->closing || ring->member_count == 0)
        return;

    repli_discovery_stop(repl);
    if (!base_slice_equal(ring->cluster_name, repl->config.cluster_name))
        repli_join_refuse(repl,
                          "this data directory belongs to cluster \"%.*s\", but this node is "
                          "configured for \"%.*s\"",
                          BASE_SLICE_ARG(ring->cluster_name),
                          BASE_SLICE_ARG(repl->config.cluster_name));
    else if (!model_uuid_is_zero(followed) && !base_uuid_equal(followed, ring->cluster_id))
        repli_join_refuse(repl, "the fetched metadata log belongs to another cluster");
    else if (self >= 0 && ring->members[self].gone && !was_full_member(j))
        await_removal(repl);
    else if (self >= 0 && ring->members[self].state != RING_MEMBER_JOINING)
        step_as_member(repl, &ring->members[self]);
    else if (self >= 0)
        step_as_joining(repl, &ring->members[self]);
    else if (repl_epoch(repl) >= j->discovery.peer_epoch)
        step_as_non_member(repl);
    else
        fetch_to_seed_epoch(repl);
}

/* Lifecycle. */

static void join_on_epoch(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        return;
    repli_join_schedule_monitor(repl);
    if (repl->join->phase != REPLI_JOIN_REFUSED)
        repli_join_step_after(repl, 0);
}

static int join_open(struct repl *repl, struct base_err *err)
{
    if (repli_is_coordinator_only(repl))
        return BASE_OK;
    struct repli_join *j = repl->join = calloc(1, sizeof *j);
    if (!j)
        return base_err_no_memory(err, "cluster");
    j->topology.done = on_proposal_done;
    j->timer.fired = run_step;
    j->tokens = calloc(repl->config.num_tokens + 1, sizeof *j->tokens);
    repli_discovery_open(repl);
    return j->tokens ? BASE_OK : base_err_no_memory(err, "cluster");
}

static void join_start(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        return;
    if (repli_acceptor_is_retired(repl)) {
        repli_join_refuse(repl, "this node has left its cluster or was permanently removed; to "
                                "rejoin, start it with an empty data directory");
        repli_metadata_stop(repl, BASE_LOG_INFO, "this node is no longer a member");
        return;
    }
    repli_join_schedule_monitor(repl);
    if (repl->ring->member_count > 0)
        run_step(repl, NULL);
    else
        repli_discovery_begin(repl);
}

static void join_close(struct repl *repl)
{
    struct repli_join *j = repl->join;
    if (!j)
        return;
    cancel_pending_work(repl);
    repli_timer_disarm(repl, &j->monitor_timer);
    free(j->tokens);
    free(j);
    repl->join = NULL;
}

const struct repli_subsystem repli_join_subsystem = {
    .open = join_open,
    .start = join_start,
    .close = join_close,
    .handle = repli_seed_handle,
    .on_epoch = join_on_epoch,
    .report_degraded = repli_discovery_report_degraded,
};
