/* Entry points of the metadata log: client changes and their outcomes, dispatch of peer requests,
 * and the subsystem's lifecycle.
 *
 * Two mechanisms have "recovery" in their name. A recovery round is an ordinary Paxos round without
 * a value of its own, which completes a value that the voters have already accepted. A quorum
 * recovery is the forced reconfiguration after most voters are lost (quorum_recovery.c). A node
 * that has accepted one but does not know whether it was chosen is "in doubt", and finds out with a
 * recovery round.
 *
 * Invariants:
 *  1. A change is proposed only if it applies to the current snapshots, and only for the next
 *     entry. Otherwise it fails immediately.
 *  2. All waiting proposals compete for the next entry. When that entry is applied, each ends as OK
 *     or STALE.
 *  3. Every proposal has a deadline timer and ends exactly once. */
#include "base/clock.h"
#include "base/log.h"
#include "model/schema/guardrails.h"
#include "replication/gossip/gossip.h"
#include "replication/metadata/join_private.h"

#include <stdio.h>

#define PROPOSALS_MAX 256
#define SERVING_MAX 64
#define EPOCH_CHECK_INTERVAL_NS UINT64_C(10000000000)

bool repli_cluster_is_ours(const struct repl *repl, struct base_uuid cluster_id)
{
    return repl->ring->member_count > 0 && base_uuid_equal(repl->ring->cluster_id, cluster_id);
}

/* Proposals. */

/* Frees a proposal that has begun and is no longer queued. */
static void proposal_free(struct repl *repl, struct repli_proposal *proposal)
{
    repli_timer_disarm(repl, &proposal->timer);
    repl->client_requests--;
    proposal->change->state = NULL;
    base_buf_fini(&proposal->entry);
    free(proposal);
}

/* Frees the proposal and completes its change, whose outcome must already be set. If the change
 * succeeded and has `agreed` set, completion first waits for schema agreement, that is, until the
 * other live members have applied the change. */
static void proposal_finish(struct repl *repl, struct repli_proposal *proposal)
{
    struct repl_change *change = proposal->change;
    proposal_free(repl, proposal);
    if (change->outcome.rc != BASE_OK || !change->agreed || !repli_agreement_begin(repl, change))
        change->done(change);
}

static void outcome_set(struct repl_change *change, int rc, const char *text)
{
    change->outcome = (struct repl_outcome){.rc = rc};
    if (rc != BASE_OK)
        base_err_set(&change->outcome.err, rc, "%s", text);
}

/* Completes a change that has not been proposed. */
static void reject_change(struct repl_change *change, int rc, const char *text)
{
    outcome_set(change, rc, text);
    change->done(change);
}

/* Removes the proposal from the queue, and cancels the current round if it was the active one. */
static void proposal_unlink(struct repl *repl, struct repli_proposal *proposal)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    if (proposal == p->first)
        repli_proposer_reset(repl);
    struct repli_proposal **at = &p->first;
    while (*at != proposal)
        at = &(*at)->next;
    *at = proposal->next;
    proposal->next = NULL;
    p->count--;
}

void repli_proposal_abandon(struct repl *repl, struct repli_proposal *proposal)
{
    proposal->change->outcome = (struct repl_outcome){0};
    repli_proposer_describe_failure(repl, proposal, &proposal->change->outcome);
    proposal_unlink(repl, proposal);
    proposal_finish(repl, proposal);
    repli_proposer_start_if_idle(repl);
}

static void deadline_passed(struct repl *repl, struct repli_timer *timer)
{
    repli_proposal_abandon(repl, BASE_CONTAINER(timer, struct repli_proposal, timer));
}

/* Detaches and returns all proposals in order, so that new ones can be queued while they are
 * completed. */
static struct repli_proposal *detach_proposals(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    struct repli_proposal *list = p->first;
    p->first = NULL;
    p->count = 0;
    repli_proposer_reset(repl);
    return list;
}

/* A sole voter decides an entry by its own durable write, without Paxos (`is_decided_locally`). The
 * other members have not heard of such an entry yet, so it is announced to them here. */
void repli_metadata_publish_entry(struct repl *repl, struct base_slice entry,
                                  struct model_schema *schema, struct ring_state *ring)
{
    uint64_t epoch = ring->epoch;
    bool announces =
        repl->metadata->proposer.is_decided_locally && ring_cluster_version(ring) == repl->version;

    /* Detach the proposals first, because publishing may start new ones for the next entry. */
    struct repli_proposal *list = detach_proposals(repl);
    repli_publish_snapshots(repl, schema, ring);
    if (announces)
        repli_proposer_announce(repl, epoch, entry);

    for (struct repli_proposal *next; list; list = next) {
        next = list->next;
        /* less if the entry is a quorum recovery, which skips epochs */
        BASE_ASSERT(list->epoch <= epoch);
        list->change->epoch = epoch;
        bool ours = base_slice_equal(base_buf_view(&list->entry), entry);
        outcome_set(list->change, ours ? BASE_OK : BASE_E_STALE,
                    "a concurrent schema or membership change was committed first");
        proposal_finish(repl, list);
    }

    repli_proposer_start_if_idle(repl);
}

void repli_metadata_publish_snapshot(struct repl *repl, struct model_schema *schema,
                                     struct ring_state *ring)
{
    uint64_t epoch = ring->epoch;
    struct repli_proposal *list = detach_proposals(repl);

    repl->stats.metadata_checkpoints++;
    repli_publish_snapshots(repl, schema, ring);

    for (struct repli_proposal *next; list; list = next) {
        next = list->next;
        list->change->epoch = epoch;
        if (list->accept_sent)
            outcome_set(list->change, BASE_E_UNKNOWN,
                        "the change was proposed to the voters of the metadata log, but this node "
                        "fell too far behind to learn the outcome; it may have taken effect");
        else
            outcome_set(list->change, BASE_E_STALE,
                        "concurrent schema or membership changes were committed first");
        proposal_finish(repl, list);
    }

    repli_proposer_start_if_idle(repl);
}

void repli_metadata_fail_proposals(struct repl *repl, int rc, const char *text)
{
    struct repli_proposal *list = detach_proposals(repl);
    for (struct repli_proposal *next; list; list = next) {
        next = list->next;
        outcome_set(list->change, list->accept_sent ? BASE_E_UNKNOWN : rc, text);
        if (list->accept_sent)
            base_err_wrap(&list->change->outcome.err, BASE_E_UNKNOWN,
                          "the change is not confirmed and may still take effect");
        proposal_finish(repl, list);
    }
    repli_acceptor_process_queue(repl);
}

void repli_metadata_stop(struct repl *repl, enum base_log_level level, const char *text)
{
    struct repli_metadata *m = repl->metadata;
    m->stopped = true;
    snprintf(m->stopped_text, sizeof m->stopped_text, "%s", text);
    base_logf(repl->ports.log, level,
              "metadata: %s; this node no longer participates in the metadata log", text);
    repli_metadata_fail_proposals(repl, BASE_E_STOPPED, m->stopped_text);
}

/* Changes. */

int repli_change_encode(struct repl *repl, const struct model_change *change,
                        struct base_buf *entry, struct base_err *err)
{
    struct repli_applied applied;
    struct model_change proposed = *change;

    if (change->expected_epoch != repl_epoch(repl))
        return base_err_set(
            err, BASE_E_STALE,
            "the schema changed concurrently: expected epoch %llu, current epoch is %llu",
            (unsigned long long)change->expected_epoch, (unsigned long long)repl_epoch(repl));
    BASE_TRY(repli_check_change_supported(repl, change, err));

    if (model_uuid_is_zero(proposed.proposal)) {
        repl->ports.random->ops->fill(repl->ports.random, proposed.proposal.bytes,
                                      sizeof proposed.proposal.bytes);
        proposed.proposal.bytes[0] |= 1; /* never zero */
    }

    int rc = model_change_encode(&proposed, entry);
    if (rc == BASE_E_LIMIT)
        return base_err_set(err, rc, "the change is larger than %zu MiB",
                            REPLI_PROPOSAL_SIZE_MAX >> 20);
    BASE_TRY(base_err_explain(err, rc, "cannot encode the schema change"));

    /* Apply the entry to a copy, so that a change that cannot be applied never enters the log. */
    BASE_TRY(repli_entry_apply(repl->schema, repl->ring, base_buf_view(entry), &applied, err));
    repli_applied_fini(&applied);
    return BASE_OK;
}

/* Checks that this node may propose `change` now, and encodes it into `entry`. */
static int prepare_entry(struct repl *repl, const struct model_change *change,
                         struct base_buf *entry, struct base_err *err)
{
    if (repl->metadata->stopped)
        return base_err_set(err, BASE_E_STOPPED, "the metadata log has stopped on this node: %s",
                            repl->metadata->stopped_text);
    if (repli_learner_get_failure(repl))
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "this node cannot change the schema or the ring now (%s); use another "
                            "node, or retry when the cause is removed",
                            repli_learner_get_failure(repl));

    /* Refuse schema changes if this node is the only member and has seen a rival, that is, another
     * cluster of the same name. The node has then probably lost its data directory and formed a new
     * cluster by mistake. As long as no table can be created in that cluster, clients cannot write
     * data to it. */
    if (change->kind != MODEL_CHANGE_TOPOLOGY && repl->ring->member_count == 1 &&
        repli_discovery_check_no_rival(repl, err) != BASE_OK)
        return base_err_wrap(err, BASE_E_UNAVAILABLE, "cannot change the schema");

    if (repl->metadata->proposer.count >= PROPOSALS_MAX)
        return base_err_set(err, BASE_E_OVERLOADED,
                            "too many pending schema or membership changes (limit %d)",
                            PROPOSALS_MAX);
    return repli_change_encode(repl, change, entry, err);
}

/* Queues `proposal` for the next entry on behalf of `change`, arms its deadline, and starts the
 * proposer if it is idle. */
static void proposal_begin(struct repl *repl, struct repli_proposal *proposal,
                           struct repl_change *change)
{
    struct repli_proposer *p = &repl->metadata->proposer;

    change->state = proposal;
    proposal->change = change;
    proposal->epoch = repl_epoch(repl) + 1;
    proposal->began_ns = repli_now(repl);
    proposal->deadline_ns =
        repli_now(repl) +
        (change->timeout_ns ? change->timeout_ns : repl->config.metadata_timeout_ns);

    proposal->timer.fired = deadline_passed;
    repli_timer_arm(repl, &proposal->timer, proposal->deadline_ns);

    struct repli_proposal **at = &p->first;
    while (*at)
        at = &(*at)->next;
    *at = proposal;
    p->count++;
    repl->client_requests++;

    repli_proposer_start_if_idle(repl);
}

void repli_change_submit(struct repl *repl, struct repl_change *change)
{
    change->epoch = 0;
    change->state = NULL;

    if (repli_agreement_reject_truncate(repl, change)) {
        change->done(change);
        return;
    }

    struct repli_proposal *proposal = calloc(1, sizeof *proposal);
    struct base_err err = {0};
    int rc = proposal ? BASE_OK : base_err_no_memory(&err, NULL);
    if (rc == BASE_OK) {
        base_buf_init(&proposal->entry, REPLI_PROPOSAL_SIZE_MAX);
        rc = model_change_check_guardrails(repl->schema, change->change,
                                           repl->config.forbidden_changes, &err);
    }
    if (rc == BASE_OK)
        rc = prepare_entry(repl, change->change, &proposal->entry, &err);

    if (rc != BASE_OK) {
        if (proposal)
            base_buf_fini(&proposal->entry);
        free(proposal);
        reject_change(change, rc, err.text);
        return;
    }

    proposal->needs_sync = model_change_can_remove_data(change->change);
    proposal_begin(repl, proposal, change);
}

/* Does nothing, because no client waits for a recovery round. */
static void on_recovery_round_done(struct repl_change *change)
{
    (void)change;
}

/* Starts a recovery round by queueing a proposal with an empty entry. */
void repli_metadata_start_recovery_round(struct repl *repl)
{
    struct repl_change *change = &repl->metadata->recovery;
    if (repl->metadata->proposer.first || repl->metadata->stopped || repl->closing ||
        repli_learner_get_failure(repl) || ring_voter_count(repl->ring) == 0)
        return;
    struct repli_proposal *proposal = calloc(1, sizeof *proposal);
    if (!proposal)
        return; /* the caller retries */
    *change = (struct repl_change){.done = on_recovery_round_done};
    proposal_begin(repl, proposal, change);
}

void repli_change_cancel(struct repl *repl, struct repl_change *change)
{
    struct repli_proposal *proposal = change->state;
    if (!proposal)
        return;
    proposal_unlink(repl, proposal);
    proposal_free(repl, proposal);
    repli_proposer_start_if_idle(repl);
}

void repl_change_start(struct repl *repl, struct repl_change *change)
{
    repli_event_begin(repl);
    if (!change->change->kind) {
        outcome_set(change, BASE_OK, NULL);
        if (repl->draining || !repli_agreement_begin(repl, change))
            change->done(change);
    } else if (repl->closing || repl->draining) {
        reject_change(change, BASE_E_CLOSED, "this node is shutting down");
    } else if (repli_is_coordinator_only(repl)) {
        repli_coordinator_only_change_start(repl, change);
    } else if (repl_stage(repl) != REPL_MEMBER) {
        char text[600];
        snprintf(text, sizeof text, "this node is not (yet) a member of a cluster: %s",
                 repl_stage_text(repl));
        reject_change(change, BASE_E_UNAVAILABLE, text);
    } else {
        repli_change_submit(repl, change);
    }
    repli_event_end(repl);
}

/* META_PROPOSE: changes forwarded by coordinator-only nodes. */

/* A forwarded change that this node is proposing. `in` gets the reply. */
struct repli_forwarded_proposal {
    struct repl *repl;
    struct repl_inbound *in;
    struct base_arena arena;
    struct model_change decoded;
    struct repl_change change;
};

static void on_forwarded_change_done(struct repl_change *change)
{
    struct repli_forwarded_proposal *forwarded = change->ctx;
    uint8_t epoch[BASE_VARINT_LEN_MAX];
    size_t len = (size_t)(base_put_varint(epoch, change->epoch) - epoch);
    if (change->outcome.rc == BASE_OK)
        repli_reply(forwarded->repl, forwarded->in, base_slice(epoch, len));
    else
        repli_refuse(forwarded->repl, forwarded->in, change->outcome.rc, change->outcome.err.text);
    forwarded->repl->metadata->serving_count--;
    base_arena_fini(&forwarded->arena);
    free(forwarded);
}

/* Returns true if this request was received before, and otherwise records it. A duplicate must not
 * be proposed: the sender may already have learned that the original failed and changed nothing.
 *
 * The records do not survive a restart. Each request therefore names this node's generation (its
 * number of starts), and handle_propose() rejects one that was meant for an earlier run. */
static bool check_duplicate(struct repl *repl, const struct base_message *message)
{
    struct repli_metadata *m = repl->metadata;
    for (size_t i = 0; i < REPLI_PROPOSED_MAX; i++)
        if (m->proposed[i].id == message->id && m->proposed[i].generation == message->generation &&
            base_uuid_equal(m->proposed[i].sender, message->sender))
            return true;
    m->proposed[m->proposed_next++ % REPLI_PROPOSED_MAX] =
        (struct repli_proposal_message_id){message->sender, message->generation, message->id};
    return false;
}

/* Handles META_PROPOSE: proposes a coordinator-only node's schema change, and replies when it has
 * completed. */
static void handle_propose(struct repl *repl, struct repl_inbound *in)
{
    struct base_slice entry;
    struct base_err err = {0};
    uint64_t generation;
    struct base_reader reader = base_reader(in->message.body);

    if (!base_get_varint(&reader, &generation) || !base_get_bytes(&reader, &entry) ||
        base_reader_left(&reader)) {
        repli_refuse(repl, in, BASE_E_CORRUPT, base_err_describe(BASE_E_CORRUPT));
        return;
    }

    if (generation != repl->config.generation) {
        repli_refuse(repl, in, BASE_E_CLOSED, "this node has restarted: retry the request");
        return;
    }
    if (check_duplicate(repl, &in->message)) {
        repli_drop(repl, in);
        return;
    }

    struct repli_forwarded_proposal *forwarded =
        repl->metadata->serving_count < SERVING_MAX ? calloc(1, sizeof *forwarded) : NULL;
    if (!forwarded) {
        repli_refuse(repl, in, BASE_E_OVERLOADED, "too many changes are queued on this node");
        return;
    }

    forwarded->repl = repl;
    forwarded->in = in;
    repl->metadata->serving_count++;

    base_arena_init(&forwarded->arena);
    int rc = model_change_decode(&forwarded->arena, entry, &forwarded->decoded, &err);
    if (rc == BASE_OK && repl->draining)
        rc = base_err_set(&err, BASE_E_CLOSED, "the contacted node is shutting down");
    if (rc == BASE_OK && repl_stage(repl) != REPL_MEMBER)
        rc = base_err_set(&err, BASE_E_UNAVAILABLE, "the contacted node is not a member: %s",
                          repl_stage_text(repl));
    if (rc == BASE_OK && forwarded->decoded.kind == MODEL_CHANGE_TOPOLOGY)
        rc = base_err_set(&err, BASE_E_INVALID, "only a member can propose a membership change");

    uint64_t now = repli_now(repl);
    forwarded->change = (struct repl_change){
        .change = &forwarded->decoded,
        .timeout_ns = in->deadline_ns > now ? in->deadline_ns - now : 1,
        .agreed = true,
        .done = on_forwarded_change_done,
        .ctx = forwarded,
    };

    if (rc == BASE_OK)
        repli_change_submit(repl, &forwarded->change);
    else
        reject_change(&forwarded->change, rc, err.text);
}

/* Requests from peers. */

/* Handles META_LEARN, the one-way announcement of a chosen entry. */
static void handle_learn(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader reader = base_reader(in->message.body);
    struct base_slice entry;
    struct base_uuid id;
    uint64_t epoch;
    if (base_get_uuid(&reader, &id) && repl_entry_get(&reader, &epoch, &entry) && entry.len &&
        !base_reader_left(&reader)) {
        /* The message header has the hash of the last entry that the sender has applied. The
         * learner compares it with the local predecessor of the new entry, to detect diverged logs.
         * That works only if the sender's last entry is that predecessor. If it is another one,
         * ignore the announcement; the entry is fetched later. If the sender supplies no hash,
         * there is nothing to compare, and the entry is accepted. */
        bool is_hash_usable = !in->message.entry_hash || in->message.epoch + 1 == epoch;
        if (repli_cluster_is_ours(repl, id) && is_hash_usable)
            repli_metadata_learn(repl, epoch, in->message.entry_hash, entry);
    }
    repli_drop(repl, in);
}

static void metadata_handle(struct repl *repl, struct repl_inbound *in)
{
    switch ((enum repl_verb)in->message.verb) {
    case REPL_VERB_META_PREPARE:
    case REPL_VERB_META_ACCEPT:
        repli_acceptor_handle(repl, in);
        return;
    case REPL_VERB_META_LEARN:
        handle_learn(repl, in);
        return;
    case REPL_VERB_META_FETCH:
        repli_fetch_handle(repl, in);
        return;
    case REPL_VERB_META_PROPOSE:
        handle_propose(repl, in);
        return;
    default:
        repli_drop(repl, in);
    }
}

/* Lifecycle. */

/* Returns true if this member has accepted a value for the next entry from a proposer that is now
 * down. The value may have been chosen without any live node knowing, as when a member records its
 * own departure and exits. */
static bool has_orphaned_value(const struct repl *repl)
{
    const struct repli_acceptor_record *now = &repl->metadata->acceptor.now;
    return now->epoch > repl_epoch(repl) && now->accepted.round &&
           !repl_is_alive(repl, now->accepted.host_id) && repli_join_owns_host_id(repl);
}

/* Compares the local epoch with those in gossip, in case the messages that carried a higher one
 * were lost. Also completes an orphaned value, or a quorum recovery that this node has accepted and
 * whose outcome it does not know. */
static void epoch_check_fired(struct repl *repl, struct repli_timer *timer)
{
    repli_timer_arm_after(repl, timer, EPOCH_CHECK_INTERVAL_NS);
    if (repli_quorum_recovery_in_doubt(repl) || has_orphaned_value(repl))
        repli_metadata_start_recovery_round(repl);
    struct base_uuid peer_id = {0};
    uint64_t greatest = repl_epoch(repl);
    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct base_uuid host_id = repl->ring->members[i].host_id;
        const struct repl_peer_info info = repli_gossip_get(repl, host_id);
        if (info.epoch > greatest && !repli_divergence_involves(repl, host_id)) {
            greatest = info.epoch;
            peer_id = host_id;
        }
    }
    if (greatest > repl_epoch(repl))
        repli_metadata_catch_up(repl, peer_id, greatest);
}

/* Resumes a quorum recovery by firing the epoch check now, unless a proposal is in progress. */
void repli_metadata_resume_quorum_recovery(struct repl *repl)
{
    if (!repl->metadata->proposer.first)
        repli_timer_arm_after(repl, &repl->metadata->epoch_check_timer, 0);
}

static int metadata_open(struct repl *repl, struct base_err *err)
{
    const struct repl_initial *initial = repl->initial;
    if (repli_is_coordinator_only(repl))
        return BASE_OK;
    repl->metadata = calloc(1, sizeof *repl->metadata);
    if (!repl->metadata)
        return base_err_no_memory(err, "metadata");
    repl->metadata->epoch_check_timer.fired = epoch_check_fired;
    repli_proposer_open(repl);
    repli_learner_open(repl);
    return repli_acceptor_open(repl, initial->acceptor, err);
}

static void metadata_start(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        return;
    repli_timer_arm_after(repl, &repl->metadata->epoch_check_timer, EPOCH_CHECK_INTERVAL_NS);
    repli_freshness_start(repl);
    if (!repli_quorum_recovery_in_doubt(repl))
        return;
    base_logf(repl->ports.log, BASE_LOG_WARN,
              "metadata: resuming an interrupted `ringlet cluster recover`; this node applies no "
              "other change until all members that took part in it have responded");
    repli_metadata_resume_quorum_recovery(repl);
}

static void metadata_close(struct repl *repl)
{
    struct repli_metadata *m = repl->metadata;
    if (!m)
        return;

    struct repli_proposal *list = detach_proposals(repl);
    for (struct repli_proposal *next; list; list = next) {
        next = list->next;
        outcome_set(list->change, list->accept_sent ? BASE_E_UNKNOWN : BASE_E_CLOSED,
                    "this node is shutting down");
        proposal_finish(repl, list);
    }

    repli_agreements_close(repl);
    repli_freshness_cancel_probes(repl);
    repli_timer_disarm(repl, &m->freshness.renewal_timer);
    repli_quorum_recovery_close(repl);
    repli_timer_disarm(repl, &m->epoch_check_timer);
    repli_acceptor_close(repl);
    repli_proposer_close(repl);
    repli_learner_close(repl);

    free(m);
    repl->metadata = NULL;
}

static void metadata_on_peer_epoch(struct repl *repl, struct base_uuid peer_id, uint64_t epoch)
{
    if (repli_is_coordinator_only(repl) || epoch <= repl_epoch(repl))
        return;
    repli_metadata_catch_up(repl, peer_id, epoch);
    repli_freshness_update(repl);
}

const struct repli_subsystem repli_metadata_subsystem = {
    .open = metadata_open,
    .start = metadata_start,
    .close = metadata_close,
    .handle = metadata_handle,
    .on_epoch = repli_freshness_update,
    .peer_epoch = metadata_on_peer_epoch,
    .on_alive = repli_freshness_on_alive,
    .report_degraded = repli_freshness_report,
};
