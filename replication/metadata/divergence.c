/* Detection of diverged metadata logs (docs/design/membership.md#diverged-logs).
 *
 * Paxos keeps logs equal only while the voters keep their state. After a restore from backups of
 * different ages, two nodes can have different entries for one epoch. Every entry contains a random
 * ID, and the learner applies it only on top of its own predecessor, so two logs that agree in one
 * entry agree in all earlier ones (the Log Matching property of Raft). Every message carries the
 * hash of its sender's last entry, and the node that is not behind compares it with its history.
 *
 * Invariants:
 *  1. No request from a diverged log is executed and no reply from one is used, so each side
 *     regards the other as down.
 *  2. A node gives up only if a majority of its voters conflict with it. Its log can then never
 *     grow again, and a minority can never stop a majority.
 *  3. A member that detects a conflict before a majority of the voters has agreed with it since its
 *     start does not serve until the majority is known. */
#include "base/health/degraded.h"
#include "base/log.h"
#include "replication/gossip/gossip.h"
#include "replication/metadata/join_private.h"

#include <stdio.h>

#define CONFLICTS_MAX 64
#define CONFLICT_NS UINT64_C(15000000000) /* a conflict that is not seen again expires */

#define REJECTION_DETAIL BASE_SLICE_LIT("diverged")

/* A member whose log differs from this node's, and when that was last observed. */
struct conflict {
    struct base_uuid host_id;
    uint64_t seen_ns;
};
struct repli_divergence {
    struct conflict conflicts[CONFLICTS_MAX];
    size_t count;
    bool confirmed; /* a majority of the voters has agreed with this node since its start */
    char refusal_reason[500]; /* why this node does not serve, or empty */
};

/* Returns the index of the member's conflict, or d->count if there is none. */
static size_t find_conflict(const struct repli_divergence *d, struct base_uuid host_id)
{
    size_t at = 0;
    while (at < d->count && !base_uuid_equal(d->conflicts[at].host_id, host_id))
        at++;
    return at;
}

bool repli_divergence_involves(const struct repl *repl, struct base_uuid host_id)
{
    const struct repli_divergence *d = repl->divergence;
    size_t at = find_conflict(d, host_id);
    return at < d->count && repli_now(repl) - d->conflicts[at].seen_ns < CONFLICT_NS;
}

const char *repli_divergence_get_refusal_reason(const struct repl *repl)
{
    return repl->divergence->refusal_reason[0] ? repl->divergence->refusal_reason : NULL;
}

/* Deciding which side keeps serving. */

/* Returns whether the member's log is known to match this node's. A member becomes alive only
 * through a reply that has passed repli_divergence_check(). */
static bool has_matching_log(const struct repl *repl, struct base_uuid host_id)
{
    const struct repl_peer_info info = repli_gossip_get(repl, host_id);
    return info.alive && !repli_divergence_involves(repl, host_id);
}

/* Returns true if `predicate` holds for a majority of the voters. */
static bool is_voter_majority(const struct repl *repl,
                              bool (*predicate)(const struct repl *repl, struct base_uuid host_id))
{
    size_t count = 0;
    for (size_t i = 0; i < repl->ring->member_count; i++)
        count += repl->ring->members[i].voter && predicate(repl, repl->ring->members[i].host_id);
    return count > ring_voter_count(repl->ring) / 2;
}

/* Sets `confirmed` once a majority of the voters agrees with this node, which may then serve
 * again. */
static void update_confirmation(struct repl *repl)
{
    struct repli_divergence *d = repl->divergence;
    if (d->confirmed || repli_is_coordinator_only(repl) || repl->is_refused ||
        !is_voter_majority(repl, has_matching_log))
        return;
    d->confirmed = true;
    if (d->refusal_reason[0])
        repli_join_step_after(repl, 0);
    d->refusal_reason[0] = 0;
}

/* Stops this node from serving, because its log is in the minority (invariant 2). */
static void stop_serving(struct repl *repl)
{
    struct repli_divergence *d = repl->divergence;

    if (repli_is_coordinator_only(repl)) {
        snprintf(d->refusal_reason, sizeof d->refusal_reason,
                 "this connection's schema has diverged from the cluster's, probably because the "
                 "cluster was restored from a backup; close all connections to the cluster and "
                 "reconnect");
        if (repl->ports.changed)
            repl->ports.changed(repl->ports.ctx);
        return;
    }

    snprintf(d->refusal_reason, sizeof d->refusal_reason,
             "this node's metadata log has diverged from that of the majority, probably because "
             "nodes were restored from backups of different ages. To recover, move its data "
             "directory aside (keep it: it may hold tables or rows that no other node has) and "
             "start it with an empty one and --replace=%s",
             base_uuid_text(repl->config.host_id).text);

    repli_join_refuse(repl, "%s", d->refusal_reason);
    repli_metadata_stop(repl, BASE_LOG_INFO, "the log has diverged");
}

/* Suspends service until a majority of the voters has shown which log is right (invariant 3). */
static void await_majority(struct repl *repl, struct base_slice peer)
{
    struct repli_divergence *d = repl->divergence;
    snprintf(
        d->refusal_reason, sizeof d->refusal_reason,
        "the metadata logs of this node and of %.*s have diverged, and this node does not serve "
        "until a majority of the voters shows which one is right. Start the other members. If "
        "they are lost, stop both nodes, start the one to keep and run `ringlet cluster "
        "recover` there",
        BASE_SLICE_ARG(peer));
    repli_join_step_after(repl, 0);
}

/* Records that the log of `member` differs from this node's. Then stops or suspends this node's
 * service if invariant 2 or 3 requires it. */
static void record_conflict(struct repl *repl, const struct ring_member *member)
{
    struct repli_divergence *d = repl->divergence;

    size_t at = find_conflict(d, member->host_id);
    if (at == CONFLICTS_MAX) { /* evict a non-voter; there are fewer voters than slots */
        for (at = 0; at < CONFLICTS_MAX - 1; at++) {
            int other = ring_member_find(repl->ring, d->conflicts[at].host_id);
            if (other < 0 || !repl->ring->members[other].voter)
                break;
        }
    } else if (!repli_divergence_involves(repl, member->host_id)) {
        base_logf(
            repl->ports.log, BASE_LOG_WARN,
            "metadata: the logs of this node and of %.*s have diverged; the two nodes exchange no "
            "data, and the one in the minority will stop and log recovery instructions",
            BASE_SLICE_ARG(member->address));
    }

    d->count += at == d->count;
    d->conflicts[at] = (struct conflict){member->host_id, repli_now(repl)};
    if (repl->is_refused || repl->closing)
        return;

    update_confirmation(repl);
    if (is_voter_majority(repl, repli_divergence_involves))
        stop_serving(repl);
    else if (!repli_is_coordinator_only(repl) && !d->confirmed && !d->refusal_reason[0])
        await_majority(repl, member->address);
}

/* Messages. */

bool repli_divergence_is_rejection(const struct base_message *reply)
{
    struct base_slice detail, text;
    return (reply->flags & BASE_MESSAGE_FAILED) &&
           repli_failure_get(reply, &detail, &text) == BASE_E_INVALID &&
           base_slice_equal(detail, REJECTION_DETAIL);
}

void repli_divergence_reject(struct repl *repl, struct repl_inbound *in)
{
    repli_reply_failure(repl, in, BASE_E_INVALID, REJECTION_DETAIL,
                        "the metadata logs of the two nodes have diverged");
}

/* Returns whether epochs `a` and `b` result from two different quorum recoveries of the same
 * cluster state, whose logs have therefore diverged.
 *
 * An epoch consists of a group number, a branch number and a counter, from the high bits down. Each
 * recovery increments the group and picks a random branch (ring_next_group_epoch()), so two such
 * recoveries give the same group with different branches. The branch also changes within one log
 * when the counter overflows into it. To exclude that case, the epochs must be at least one whole
 * branch apart. */
static bool are_rival_groups(uint64_t a, uint64_t b)
{
    uint64_t distance = a > b ? a - b : b - a;
    return ring_group(a) > 0 && ring_group(a) == ring_group(b) &&
           a >> RING_BRANCH_SHIFT != b >> RING_BRANCH_SHIFT && distance >> RING_BRANCH_SHIFT > 0;
}

bool repli_divergence_check(struct repl *repl, const struct base_message *message)
{
    struct repli_divergence *d = repl->divergence;
    uint32_t own = ring_history_get_hash(repl->ring, message->epoch);

    if (!message->entry_hash)
        return false;

    if (BASE_LIKELY(own == message->entry_hash) && !repli_divergence_is_rejection(message)) {
        size_t at = find_conflict(d, message->sender);
        if (at < d->count && message->epoch == repl_epoch(repl))
            d->conflicts[at] = d->conflicts[--d->count];
        return false;
    }

    if (!own && !repli_divergence_is_rejection(message) &&
        !are_rival_groups(message->epoch, repl_epoch(repl)))
        return false;

    int member = ring_member_find(repl->ring, message->sender);
    if (member >= 0 && !repli_is_self(repl, message->sender))
        record_conflict(repl, &repl->ring->members[member]);
    else if (member < 0 && repli_is_coordinator_only(repl))
        repli_coordinator_only_record_other_cluster(repl);
    return true;
}

/* The subsystem. */

static void divergence_on_alive(struct repl *repl, struct base_uuid host_id)
{
    (void)host_id;
    update_confirmation(repl);
}

static void divergence_report(const struct repl *repl, struct base_degraded *report)
{
    if (repli_divergence_get_refusal_reason(repl))
        base_degraded_add(report, BASE_DEGRADED_DIVERGED,
                          "this node and another member have different entries in their metadata "
                          "logs, and no majority has confirmed this node's");
}

static int divergence_open(struct repl *repl, struct base_err *err)
{
    repl->divergence = calloc(1, sizeof *repl->divergence);
    return repl->divergence ? BASE_OK : base_err_no_memory(err, "metadata");
}

static void divergence_close(struct repl *repl)
{
    free(repl->divergence);
    repl->divergence = NULL;
}

const struct repli_subsystem repli_divergence_subsystem = {
    .open = divergence_open,
    .close = divergence_close,
    .on_alive = divergence_on_alive,
    .report_degraded = divergence_report,
};
