/* Decides whether this node's schema and ring can be trusted to be current, and reports the
 * degraded states `isolated` and `metadata_stale` (base/health/degraded.h).
 *
 * Every change leaves each member behind for a moment, so a lag counts only after LAG_GRACE_NS. A
 * node that has not been current once since it started gets no such allowance. */
#include "base/health/degraded.h"
#include "replication/gossip/gossip.h"
#include "replication/metadata/metadata_private.h"

#define LAG_GRACE_NS UINT64_C(3000000000)
/* Shorter than the time that a schema change waits for a silent member (schema_agreement.c). */
#define MEMBER_LEASE_NS UINT64_C(900000000)
#define PROBE_TIMEOUT_NS UINT64_C(200000000)
#define CATCH_UP_NS UINT64_C(1000000000) /* a member that cannot catch up serves again after this */

/* Returns true if the ring has a serving member other than this node. */
static bool has_peers(const struct repl *repl)
{
    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct ring_member *member = &repl->ring->members[i];
        if (member->state != RING_MEMBER_JOINING && !repli_is_self(repl, member->host_id))
            return true;
    }
    return false;
}

/* Returns the greatest epoch of this node and of the members that are up. */
static uint64_t find_cluster_epoch(const struct repl *repl)
{
    uint64_t epoch = repl_epoch(repl);
    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct repl_peer_info info = repli_gossip_get(repl, repl->ring->members[i].host_id);
        if (info.alive && info.epoch > epoch)
            epoch = info.epoch;
    }
    return epoch;
}

static void schedule_renewal(struct repl *repl);

void repli_freshness_start(struct repl *repl)
{
    struct repli_freshness *f = &repl->metadata->freshness;
    f->has_contact = f->was_current = !has_peers(repl);
}

void repli_freshness_update(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        return;
    struct repli_freshness *f = &repl->metadata->freshness;
    schedule_renewal(repl);
    if (f->wanted_epoch > repl_epoch(repl))
        return;
    f->wanted_epoch = find_cluster_epoch(repl);
    f->wanted_since_ns = repli_now(repl);
    f->was_current |= f->has_contact && f->wanted_epoch == repl_epoch(repl);
}

void repli_freshness_on_alive(struct repl *repl, struct base_uuid host_id)
{
    (void)host_id;
    if (repli_is_coordinator_only(repl))
        return;
    repl->metadata->freshness.has_contact = true;
    repli_freshness_update(repl);
}

void repl_report_metadata_delay(const struct repl_meta_op *op, const char *reason,
                                struct base_degraded *report)
{
    const bool has_table = op->change && op->change->keyspace.len && op->change->name.len;
    const struct base_slice keyspace = has_table ? op->change->keyspace : BASE_SLICE_LIT(""),
                            table = has_table ? op->change->name : BASE_SLICE_LIT("");
    base_degraded_add(report, BASE_DEGRADED_METADATA_STALE,
                      "metadata entry %llu%s%.*s%s%.*s is not applied yet: %s",
                      (unsigned long long)op->epoch, has_table ? " for " : "",
                      BASE_SLICE_ARG(keyspace), has_table ? "." : "", BASE_SLICE_ARG(table),
                      reason);
    base_degraded_name_table(report, BASE_DEGRADED_METADATA_STALE, keyspace, table, reason);
}

/* Adds the reason for `metadata_stale` to the metric, without a table. */
static void name_reason(struct base_degraded *report, const char *reason)
{
    base_degraded_name_table(report, BASE_DEGRADED_METADATA_STALE, BASE_SLICE_LIT(""),
                             BASE_SLICE_LIT(""), reason);
}

void repli_freshness_report(const struct repl *repl, struct base_degraded *report)
{
    const struct repli_metadata *m = repl->metadata;
    const struct repli_freshness *f = &m->freshness;

    if (repli_acceptor_is_retired(repl) || repli_self_index(repl) < 0)
        return; /* the stage already shows that this node is not a member */

    if (!f->has_contact && has_peers(repl))
        base_degraded_add(report, BASE_DEGRADED_ISOLATED,
                          "no other member has responded since this node started, so its schema "
                          "and ring may be out of date");
    if (m->stopped) {
        base_degraded_add(report, BASE_DEGRADED_METADATA_STALE, "the metadata log has stopped: %s",
                          m->stopped_text);
        name_reason(report, "the log has stopped");
    }
    if (repli_learner_get_failure(repl)) {
        base_degraded_add(report, BASE_DEGRADED_METADATA_STALE, "%s",
                          repli_learner_get_failure(repl));
        repl_report_metadata_delay(&m->learner.append, m->learner.failure_reason, report);
    }

    if (f->wanted_epoch <= repl_epoch(repl) ||
        (f->was_current && repli_now(repl) - f->wanted_since_ns < LAG_GRACE_NS))
        return;
    const uint64_t cluster_epoch = find_cluster_epoch(repl);
    if (cluster_epoch <= repl_epoch(repl) ||
        base_degraded_has(report->states, BASE_DEGRADED_METADATA_STALE))
        return;

    const char *reason = m->learner.current ? "applying entries" : "fetching entries";
    base_degraded_add(report, BASE_DEGRADED_METADATA_STALE,
                      "this node is at metadata epoch %llu, the cluster at %llu; it is %s",
                      (unsigned long long)repl_epoch(repl), (unsigned long long)cluster_epoch,
                      reason);
    name_reason(report, reason);
}

/* A member's lease on its schema: for MEMBER_LEASE_NS after it has asked other members for their
 * epochs, it may rely on its schema without asking again. */

static bool is_probing(const struct repli_freshness *f)
{
    for (size_t i = 0; i < BASE_COUNT(f->probes); i++)
        if (f->probes[i].pending)
            return true;
    return false;
}

void repli_freshness_cancel_probes(struct repl *repl)
{
    struct repli_freshness *f = &repl->metadata->freshness;
    for (size_t i = 0; i < BASE_COUNT(f->probes); i++)
        repli_call_cancel(repl, &f->probes[i]);
}

/* Handles the end of one probe. The first successful response renews the lease and records the
 * responder's epoch. If all probes fail, the lease is renewed anyway, because a member that is cut
 * off from the others continues to serve with the schema that it has. */
static void probe_ended(struct repl *repl, struct repli_call *call, int rc,
                        const struct base_message *reply)
{
    struct repli_freshness *f = &repl->metadata->freshness;
    (void)call;
    if (rc != BASE_OK && is_probing(f))
        return;
    if (rc == BASE_OK && reply->epoch > f->probed_epoch) {
        if (f->probed_epoch <= repl_epoch(repl))
            f->probed_epoch_ns = repli_now(repl);
        f->probed_epoch = reply->epoch;
    }
    f->verified_ns = f->probed_ns;
    repli_freshness_cancel_probes(repl);
    /* LIVENESS requests from coordinator-only nodes may have been deferred until this lease was
     * renewed */
    if (repl->deferred)
        repli_timer_arm_after(repl, &repl->deferred_timer, 0);
}

/* Probes the next few live members for their epochs. Those of its own data centre come first, so
 * that no statement waits for another one. Returns false if there is none to probe. */
static bool send_probes(struct repl *repl)
{
    struct repli_freshness *f = &repl->metadata->freshness;
    const size_t count = repl->ring->member_count, self = (size_t)repli_self_index(repl);
    size_t sent = 0;
    if (is_probing(f))
        return true;
    f->probed_ns = repli_now(repl);

    /* The first lap around the members takes the local ones. If there are none, a second lap takes
     * the others. */
    for (size_t i = 1; i < 2 * count && (i != count || sent == 0) && sent < BASE_COUNT(f->probes);
         i++) {
        const size_t at = (self + i) % count;
        const struct repli_peer peer = repli_member_peer(repl, at);
        if (at == self || repli_is_remote(repl, &repl->ring->members[at]) != (i > count) ||
            !repl_is_alive(repl, peer.host_id))
            continue;
        f->probes[sent].done = probe_ended;
        repli_call_start(repl, &f->probes[sent++], peer, REPL_LANE_GOSSIP, REPL_VERB_ECHO,
                         (struct base_slice){0}, PROBE_TIMEOUT_NS);
    }
    return sent > 0;
}

static void renew_lease(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    if (repl_stage(repl) == REPL_MEMBER && repli_self_index(repl) >= 0)
        (void)send_probes(repl);
    schedule_renewal(repl);
}

/* The only member of a data centre renews its lease even while it is idle, because its next
 * statement would otherwise wait for another data centre. */
static void schedule_renewal(struct repl *repl)
{
    struct repli_timer *timer = &repl->metadata->freshness.renewal_timer;
    size_t local_count = 0;
    for (size_t i = 0; repl->has_several_dcs && i < repl->ring->member_count; i++)
        local_count += !repli_is_remote(repl, &repl->ring->members[i]);
    if (local_count != 1 || !repl->config.schema_lease_ns || repl->closing ||
        repli_timer_is_armed(timer))
        return;

    timer->fired = renew_lease;
    repli_timer_arm_after(repl, timer, MEMBER_LEASE_NS / 2);
}

bool repli_freshness_await_schema(struct repl *repl, uint64_t since_ns, bool force,
                                  uint64_t *recheck_ns)
{
    const struct repli_freshness *f = &repl->metadata->freshness;
    const uint64_t now_ns = repli_now(repl), renew_ns = f->verified_ns + MEMBER_LEASE_NS / 2;
    *recheck_ns = now_ns + repl->config.schema_lease_ns;
    if (!repl->config.schema_lease_ns || repl->closing || repli_self_index(repl) < 0 ||
        repl_stage(repl) != REPL_MEMBER)
        return false;
    if (f->verified_ns + (force ? 0 : MEMBER_LEASE_NS) < since_ns)
        return send_probes(repl);
    if (now_ns >= renew_ns)
        (void)send_probes(repl); /* in the background, so that a busy member does not wait */
    if (*recheck_ns > f->verified_ns + MEMBER_LEASE_NS)
        *recheck_ns = f->verified_ns + MEMBER_LEASE_NS;
    return repl_epoch(repl) < f->probed_epoch && now_ns - f->probed_epoch_ns < CATCH_UP_NS;
}
