/* Schema agreement, as Cassandra's drivers wait for it. A client's change completes when the live
 * members have applied it too, or after WAIT_NS, so that a following request to another node sees
 * the change.
 *
 * Each member is sent an ECHO. It carries this node's epoch, and the receiver responds only after
 * it has reached that epoch (replication/core/rpc.c). Every member, including this one, also waits
 * for the schema leases that it granted before the change
 * (docs/design/membership.md#schema-leases).
 *
 * A statement that finds its work done, as with IF NOT EXISTS, waits in the same way, because the
 * change that did the work may still be on its way. Its `model_change` has kind 0.
 *
 * TRUNCATE has stricter rules, because a replica that has not applied it still returns the old rows
 * and acknowledges writes that it will discard (docs/design/storage.md#truncate). As in
 * Cassandra, it succeeds only if every replica has confirmed it.
 *
 * Invariant: every agreement has an RPC or its timer pending, and ends in the event that completes
 * the last of them. All RPCs have timeouts. */
#include "base/consistency.h"
#include "model/database/messages.h"
#include "model/schema/schema.h"
#include "replication/metadata/metadata_private.h"
#include "ring/members.h"

#define WAIT_NS UINT64_C(800000000) /* beyond the longest lease of a database's leader */
#define LEASE_POLL_NS UINT64_C(1000000)

/* The ECHO to one member, and its result. */
struct probe {
    struct repli_call call;
    struct repli_agreement *agreement;
    struct base_uuid host_id;
    bool has_applied, retried;
};
/* A committed change whose `done` waits for schema agreement. */
struct repli_agreement {
    struct repl *repl;
    struct repl_change *change; /* its outcome is already set */
    uint64_t epoch, deadline_ns;
    size_t pending; /* outstanding RPCs, plus one for the lease timer */
    struct repli_timer lease_timer;
    LIST_ENTRY(repli_agreement) link;
    size_t count;
    struct probe probes[];
};

static struct repli_agreements *get_agreements(struct repl *repl)
{
    return repl->metadata ? &repl->metadata->agreements
                          : repli_coordinator_only_get_agreements(repl);
}

/* Returns true for a TRUNCATE that waits for schema agreement. */
static bool is_truncate(const struct repl_change *change)
{
    return change->agreed && change->change->kind == MODEL_CHANGE_TABLE_TRUNCATE;
}

/* Returns true if a member has applied the change. If `agreement` is NULL, assumes that every live
 * member will. */
static bool has_applied(const struct repl *repl, const struct repli_agreement *agreement,
                        struct base_uuid host_id)
{
    if (repli_is_self(repl, host_id))
        return true;
    if (!agreement)
        return repl_is_alive(repl, host_id);

    for (size_t i = 0; i < agreement->count; i++)
        if (base_uuid_equal(agreement->probes[i].host_id, host_id))
            return agreement->probes[i].has_applied;
    return false;
}

/* Returns a replica that keeps the TRUNCATE from succeeding, or NULL. If there is one, fills in the
 * replica counts of the change's outcome for its range. */
static const struct ring_member *find_blocking_replica(struct repl *repl,
                                                       struct repl_change *change,
                                                       const struct repli_agreement *agreement)
{
    const struct model_table *table =
        model_schema_table_by_id(repl->schema, change->change->table_id);
    const struct ring_placement *placement = table ? repl_placement(repl, table->keyspace) : NULL;

    bool is_applied[RING_MEMBERS_MAX];
    for (size_t i = 0; i < repl->ring->member_count; i++)
        is_applied[i] = has_applied(repl, agreement, repl->ring->members[i].host_id);

    for (size_t r = 0; placement && r < placement->range_count; r++) {
        const struct ring_range *range = &placement->ranges[r];
        const struct ring_member *blocking = NULL;
        unsigned applied = 0;
        for (uint16_t i = 0; i < range->write.count; i++) {
            uint16_t member = range->write.members[i];
            if (is_applied[member])
                applied++;
            else
                blocking = &repl->ring->members[member];
        }
        if (blocking) {
            change->outcome = (struct repl_outcome){.consistency = BASE_CL_ALL,
                                                    .required = range->write.count,
                                                    .received = applied,
                                                    .alive = applied};
            return blocking;
        }
    }

    return NULL;
}

bool repli_agreement_reject_truncate(struct repl *repl, struct repl_change *change)
{
    if (!is_truncate(change) || change->change->expected_epoch != repl_epoch(repl))
        return false;
    const struct ring_member *replica = find_blocking_replica(repl, change, NULL);
    if (replica)
        change->outcome.rc = base_err_set(
            &change->outcome.err, BASE_E_UNAVAILABLE,
            "Cannot TRUNCATE: every replica of the table must be up, but %.*s is down. "
            "Nothing was truncated; start or remove it and retry",
            BASE_SLICE_ARG(repli_member_address(repl, replica->host_id)));
    return replica != NULL;
}

/* Turns the outcome of a committed TRUNCATE into a timeout unless all replicas confirmed it.
 * `agreement` is NULL if the members could not be queried. */
static void check_truncate(struct repl *repl, struct repl_change *change,
                           const struct repli_agreement *agreement)
{
    struct base_slice name = BASE_SLICE_LIT("other replicas");

    if (!is_truncate(change))
        return;

    if (agreement && !repl->closing) {
        const struct ring_member *replica = find_blocking_replica(repl, change, agreement);
        if (!replica)
            return;
        name = repli_member_address(repl, replica->host_id);
    }

    change->outcome.rc =
        base_err_set(&change->outcome.err, BASE_E_TIMEOUT,
                     "TRUNCATE was not confirmed by %.*s. It has taken effect on the replicas that "
                     "responded, and the rest will follow; repeat it before writing to the table",
                     BASE_SLICE_ARG(name));
}

/* Frees the agreement and calls its change's `done`, after checking the outcome of a TRUNCATE. */
static void agreement_end(struct repli_agreement *agreement)
{
    struct repl *repl = agreement->repl;
    struct repl_change *change = agreement->change;
    LIST_REMOVE(agreement, link);

    bool is_confirmed = agreement->epoch == repl_epoch(repl) && !repli_has_outdated_leases(repl);
    for (size_t i = 0; i < agreement->count; i++) {
        is_confirmed &= agreement->probes[i].has_applied;
        repli_call_cancel(repl, &agreement->probes[i].call);
    }
    if (is_confirmed)
        get_agreements(repl)->confirmed_epoch = agreement->epoch;

    repli_timer_disarm(repl, &agreement->lease_timer);
    check_truncate(repl, change, agreement);
    free(agreement);
    repl->client_requests--;
    change->done(change);
}

static void send_echo(struct repl *repl, struct probe *probe, size_t member)
{
    repli_call_start(repl, &probe->call, repli_member_peer(repl, member), REPL_LANE_GOSSIP,
                     REPL_VERB_ECHO, (struct base_slice){0},
                     probe->agreement->deadline_ns - repli_now(repl));
}

static void on_echo_response(struct repl *repl, struct repli_call *call, int rc,
                             const struct base_message *reply)
{
    struct probe *probe = BASE_CONTAINER(call, struct probe, call);
    struct repli_agreement *agreement = probe->agreement;
    int member = ring_member_find(repl->ring, probe->host_id);
    const bool is_down = rc == BASE_E_UNAVAILABLE && !reply;
    probe->has_applied = rc == BASE_OK;
    if (rc != BASE_OK && !is_down && is_truncate(agreement->change) && !probe->retried &&
        member >= 0 && !repl->closing && repli_now(repl) < agreement->deadline_ns) {
        /* The connection may have broken although the member is up. */
        probe->retried = true;
        send_echo(repl, probe, (size_t)member);
        return;
    }
    BASE_ASSERT(agreement->pending > 0);
    if (--agreement->pending == 0)
        agreement_end(agreement);
}

static void poll_leases(struct repl *repl, struct repli_timer *timer)
{
    struct repli_agreement *agreement = BASE_CONTAINER(timer, struct repli_agreement, lease_timer);
    if (repli_has_outdated_leases(repl) && repli_now(repl) < agreement->deadline_ns)
        repli_timer_arm_after(repl, timer, LEASE_POLL_NS);
    else if (--agreement->pending == 0)
        agreement_end(agreement);
}

static bool needs_probe(const struct repl *repl, size_t member)
{
    struct base_uuid host_id = repl->ring->members[member].host_id;
    return !repli_is_self(repl, host_id) && repl_is_alive(repl, host_id);
}

bool repli_agreement_begin(struct repl *repl, struct repl_change *change)
{
    if (repl->closing) {
        check_truncate(repl, change, NULL);
        return false;
    }

    if (!change->change->kind && get_agreements(repl)->confirmed_epoch == repl_epoch(repl))
        return false;

    size_t count = 0;
    for (size_t i = 0; i < repl->ring->member_count; i++)
        count += needs_probe(repl, i);
    const bool has_leases = repli_has_outdated_leases(repl);
    struct repli_agreement *agreement =
        count || has_leases ? calloc(1, sizeof *agreement + count * sizeof agreement->probes[0])
                            : NULL;
    if (!agreement) {
        check_truncate(repl, change, count ? NULL : &(struct repli_agreement){0});
        return false;
    }

    /* A TRUNCATE waits for only half of the timeout. If a coordinator-only node forwarded it,
     * the error that names the missing replica then arrives before that node's own request times
     * out. */
    uint64_t timeout_ns =
        change->timeout_ns ? change->timeout_ns : repl->config.metadata_timeout_ns;
    const uint64_t wait_ns = model_db_get_longest_lease_ns(repl->has_several_dcs) + WAIT_NS;
    agreement->deadline_ns = repli_now(repl) + (is_truncate(change) ? timeout_ns / 2 + 1 : wait_ns);

    agreement->repl = repl;
    agreement->change = change;
    agreement->epoch = repl_epoch(repl);
    agreement->count = count;
    agreement->pending = count + has_leases;
    agreement->lease_timer.fired = poll_leases;

    if (has_leases)
        repli_timer_arm_after(repl, &agreement->lease_timer, LEASE_POLL_NS);
    LIST_INSERT_HEAD(&get_agreements(repl)->waiting, agreement, link);
    repl->client_requests++;

    for (size_t i = 0, n = 0; i < repl->ring->member_count; i++) {
        if (!needs_probe(repl, i))
            continue;
        struct probe *probe = &agreement->probes[n++];
        probe->agreement = agreement;
        probe->call.done = on_echo_response;
        probe->host_id = repl->ring->members[i].host_id;
        send_echo(repl, probe, i);
    }
    return true;
}

void repli_agreements_close(struct repl *repl)
{
    while (!LIST_EMPTY(&get_agreements(repl)->waiting))
        agreement_end(LIST_FIRST(&get_agreements(repl)->waiting));
}
