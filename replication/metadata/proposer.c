/* The Paxos proposer of the metadata log (Lamport, "Paxos Made Simple"). It runs one instance for
 * the next entry, among the voters of the current ring.
 *
 * Invariants:
 *  1. Each round has a unique ballot that is higher than any this node has seen (repli_ballot).
 *  2. Phase 2 proposes the value with the highest ballot among a majority's promises, or this
 *     node's own value if they report none. So the successor of a failed proposer first completes
 *     that proposer's value, and its own client gets STALE.
 *  3. A value is chosen when a majority of the voters has accepted it at one ballot. It is then
 *     sent to all members and learned locally. The proposals for that entry end when it is applied
 *     here (repli_metadata_publish_entry()). They are matched by comparing bytes: each entry
 *     contains a unique ID (model_change.proposal), so equal bytes mean the same proposal,
 *     whichever node completed it.
 *  4. A sole voter whose acceptor has accepted nothing for the entry decides by making the entry
 *     durable. Its acceptor gives no vote meanwhile (acceptor.c, invariant 4), and the entry is not
 *     announced before the write completes. A cluster's first entry is decided in the same way.
 *  5. A recovery round is an empty proposal. Its phase 1 finds an accepted value and completes it,
 *     or finds none and ends. It serves a node that knows that an entry exists but cannot fetch it,
 *     because only the entry's proposer has it and that proposer's address is unknown.
 *  6. A quorum recovery (quorum_recovery.c) needs all surviving voters instead of a majority. Its
 *     quorum thus intersects every majority of the old group that includes a survivor. A value that
 *     they had accepted is found and completed first, and a proposer for the old group likewise
 *     finds and completes the recovery.
 *  7. A round ends when it has a majority, when a majority has become impossible, or when its RPCs
 *     time out. A failed round is followed by a randomized exponential backoff. */
#include "base/clock.h"
#include "base/log.h"
#include "replication/metadata/metadata_private.h"

#include <stdio.h>

#define WAIT_MIN_NS UINT64_C(4000000)
#define WAIT_SHIFT_MAX 7u
/* A node that reaches only a minority of the voters gives up before the deadline, after this many
 * rounds. */
#define MINORITY_ROUNDS_MAX 3u
#define MINORITY_MIN_NS UINT64_C(2000000000) /* minimum time before it does so */

static size_t majority_of(size_t voters)
{
    return voters / 2 + 1;
}

/* Returns the quorum size of the current round. */
static size_t quorum_size(const struct repli_proposer *p)
{
    return p->needs_all ? p->voter_count : majority_of(p->voter_count);
}

static size_t count_voters(const struct repli_proposer *p, enum repli_voter_state state)
{
    size_t n = 0;
    for (size_t i = 0; i < p->voter_count; i++)
        n += p->voters[i].state == state;
    return n;
}

static void cancel_calls(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    for (size_t i = 0; i < RING_VOTERS_MAX; i++)
        repli_call_cancel(repl, &p->voters[i].call);
}

void repli_proposer_reset(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    cancel_calls(repl);
    repli_timer_disarm(repl, &p->timer);
    p->round = REPLI_ROUND_NONE;
    p->tag++;
    p->attempts = p->minority_rounds = 0;
    p->responded = p->voter_count = 0;
    p->is_decided_locally = false;
    p->silent_addresses[0] = 0;
    base_buf_reset(&p->value);
}

/* Failed rounds. */

/* Records how many voters responded and the addresses of those that did not. If some RPCs have
 * failed, only those voters are listed, because the round did not wait for the rest. */
static void record_responses(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    size_t len = 0;
    enum repli_voter_state missing =
        count_voters(p, REPLI_VOTER_SILENT) ? REPLI_VOTER_SILENT : REPLI_VOTER_PENDING;
    p->responded = count_voters(p, REPLI_VOTER_YES) + count_voters(p, REPLI_VOTER_NO);
    p->silent_addresses[0] = 0;
    for (size_t i = 0; i < p->voter_count; i++) {
        int member = ring_member_find(repl->ring, p->voters[i].host_id);
        if (member < 0 || p->voters[i].state != missing)
            continue;
        int n = snprintf(p->silent_addresses + len, sizeof p->silent_addresses - len, "%s%.*s",
                         len ? ", " : "", BASE_SLICE_ARG(repl->ring->members[member].address));
        if (n > 0 && len + (size_t)n < sizeof p->silent_addresses)
            len += (size_t)n;
    }
}

static size_t count_live_voters(const struct repl *repl)
{
    size_t n = 0;
    for (size_t i = 0; i < repl->ring->member_count; i++)
        n += repl->ring->members[i].voter && repl_is_alive(repl, repl->ring->members[i].host_id);
    return n;
}

/* Ends a failed round and schedules the next, or abandons the proposal if this node is in a
 * minority. */
static void retry_round(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    size_t majority = quorum_size(p);

    record_responses(repl);
    base_trace(repl->ports.log,
               "entry %llu: attempt %u did not reach a majority: %zu of %zu voters responded",
               (unsigned long long)repl_epoch(repl) + 1, (unsigned)p->attempts, p->responded,
               p->voter_count);

    cancel_calls(repl);
    p->round = REPLI_ROUND_WAIT;
    p->tag++;
    p->minority_rounds = p->responded < majority ? p->minority_rounds + 1 : 0;
    repl->stats.metadata_conflicts += p->responded >= majority;

    if (p->minority_rounds >= MINORITY_ROUNDS_MAX && !p->first->accept_sent &&
        repli_now(repl) - p->first->began_ns >= MINORITY_MIN_NS &&
        count_live_voters(repl) < majority) {
        repli_proposal_abandon(repl, p->first);
        return;
    }

    /* A random, growing delay separates competing proposers. */
    uint64_t span = WAIT_MIN_NS << (p->attempts < WAIT_SHIFT_MAX ? p->attempts : WAIT_SHIFT_MAX);
    repli_timer_arm_after(repl, &p->timer,
                          WAIT_MIN_NS / 2 + base_random_u64(repl->ports.random) % span);
}

void repli_proposer_describe_failure(struct repl *repl, const struct repli_proposal *proposal,
                                     struct repl_outcome *outcome)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    size_t voters = ring_voter_count(repl->ring), majority = majority_of(voters);
    bool is_first = proposal == p->first;

    if (is_first && p->attempts == 1 && p->voter_count)
        record_responses(repl);
    outcome->required = (unsigned)majority;
    outcome->received = outcome->alive = is_first ? (unsigned)p->responded : 0;

    if (proposal->accept_sent)
        outcome->rc = base_err_set(
            &outcome->err, BASE_E_UNKNOWN,
            "the change was proposed to the voters of the metadata log, but a majority (%zu of "
            "%zu) did not confirm it in time; it may still take effect",
            majority, voters);
    else if (p->is_syncing)
        outcome->rc = base_err_set(&outcome->err, BASE_E_UNAVAILABLE,
                                   "timed out waiting for the members to sync their commit logs; "
                                   "nothing was changed, try again");
    else if (!is_first || p->responded >= majority)
        outcome->rc = base_err_set(&outcome->err, BASE_E_UNAVAILABLE,
                                   "timed out because of concurrent changes to the metadata log; "
                                   "nothing was changed, try again");
    else
        outcome->rc = base_err_set(
            &outcome->err, BASE_E_UNAVAILABLE,
            "a schema or membership change requires a majority (%zu of %zu) "
            "of the metadata log's voters; not responding: %s. Nothing was changed; "
            "start them, or run `ringlet cluster recover` if they are permanently lost",
            majority, voters, p->silent_addresses[0] ? p->silent_addresses : "none");
}

/* Phases. */

/* Advances the round if it has a quorum, and retries it if a quorum has become impossible. */
static void count_votes(struct repl *repl);

void repli_proposer_announce(struct repl *repl, uint64_t epoch, struct base_slice entry)
{
    struct base_buf body;
    base_buf_init(&body, REPLI_PROPOSAL_SIZE_MAX + 64);
    int rc = base_buf_put(&body, repl->ring->cluster_id.bytes, sizeof repl->ring->cluster_id.bytes);
    if (rc == BASE_OK)
        rc = repl_entry_put(&body, epoch, entry);
    for (size_t i = 0; i < repl->ring->member_count && rc == BASE_OK; i++)
        if (!repli_is_self(repl, repl->ring->members[i].host_id))
            repli_send_one_way(repl, repli_member_peer(repl, i), REPL_LANE_GOSSIP,
                               REPL_VERB_META_LEARN, base_buf_view(&body));
    base_buf_fini(&body); /* a member that misses this fetches once it sees the epoch */
}

/* Classifies a failed response, and records the higher round that it may carry. Only BUSY and STALE
 * are rejections; any other error counts as no response. */
static enum repli_voter_state classify_failure(struct repli_proposer *p, int rc,
                                               struct base_slice detail)
{
    struct repli_ballot promised;
    struct base_reader in = base_reader(detail);
    if (rc == BASE_E_BUSY && repli_ballot_get(&in, &promised) &&
        promised.round > p->greatest_round && promised.round != REPLI_ROUND_NEVER)
        p->greatest_round = promised.round;
    return rc == BASE_E_BUSY || rc == BASE_E_STALE ? REPLI_VOTER_NO : REPLI_VOTER_SILENT;
}

/* Adopts the accepted value in a promise if its ballot is the highest so far. Returns false if the
 * value cannot be copied. */
static bool record_promise(struct repli_proposer *p, const struct repli_ballot *accepted,
                           struct base_slice value)
{
    if (accepted->round > p->greatest_round)
        p->greatest_round = accepted->round;
    if (accepted->round == 0 || repli_ballot_compare(accepted, &p->highest_accepted) <= 0)
        return true;
    p->highest_accepted = *accepted;
    return base_buf_set(&p->value, value) == BASE_OK;
}

static void on_voter_response(struct repl *repl, struct repli_call *call, int rc,
                              const struct base_message *reply)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    struct repli_voter *voter = BASE_CONTAINER(call, struct repli_voter, call);
    struct base_slice detail = {0}, text, value = {0};
    struct repli_ballot accepted;

    if (rc != BASE_OK && reply)
        rc = repli_failure_get(reply, &detail, &text);
    if (rc != BASE_OK) {
        voter->state = classify_failure(p, rc, detail);
    } else if (p->round == REPLI_ROUND_PREPARE) {
        struct base_reader in = base_reader(reply->body);
        bool good = repli_ballot_get(&in, &accepted) && base_get_bytes(&in, &value) &&
                    !base_reader_left(&in) && (accepted.round == 0) == (value.len == 0) &&
                    record_promise(p, &accepted, value);
        voter->state = good ? REPLI_VOTER_YES : REPLI_VOTER_SILENT;
    } else {
        voter->state = REPLI_VOTER_YES;
    }

    count_votes(repl);
}

/* Returns true if the round is in the first phase of a client's change. That phase waits for the
 * local promise, which tests the disk. A node that could not apply the change thus refuses it while
 * the client can still turn to another. */
static bool tests_disk(const struct repli_proposer *p)
{
    return p->round == REPLI_ROUND_PREPARE && p->first->change->agreed && !p->first->accept_sent;
}

/* Handles the response of the local acceptor. */
static void on_local_response(struct repl *repl, struct repli_acceptor_request *request,
                              const struct repli_acceptor_response *response)
{
    struct repli_proposer *p = &repl->metadata->proposer;

    if (request->tag != p->tag)
        return;

    struct repli_voter *voter = NULL;
    for (size_t i = 0; i < p->voter_count; i++)
        if (repli_is_self(repl, p->voters[i].host_id))
            voter = &p->voters[i];
    BASE_ASSERT(voter && voter->state == REPLI_VOTER_PENDING);

    if (response->rc == BASE_E_STOPPED && tests_disk(p)) {
        repli_metadata_fail_proposals(repl, BASE_E_UNAVAILABLE,
                                      "this node cannot write its metadata, because its disk is "
                                      "full or failing; use another node, or free some space");
        return;
    }

    if (response->rc != BASE_OK) {
        if (response->rc == BASE_E_BUSY && response->promised.round > p->greatest_round)
            p->greatest_round = response->promised.round;
        voter->state = response->rc == BASE_E_BUSY || response->rc == BASE_E_STALE
                           ? REPLI_VOTER_NO
                           : REPLI_VOTER_SILENT;
    } else if (p->round == REPLI_ROUND_PREPARE) {
        voter->state = record_promise(p, &response->accepted, response->value) ? REPLI_VOTER_YES
                                                                               : REPLI_VOTER_SILENT;
    } else {
        voter->state = REPLI_VOTER_YES;
    }

    count_votes(repl);
}

/* Submits the current phase to the local acceptor, which may respond and end the round before this
 * function returns. */
static void send_phase_to_self(struct repl *repl, struct repli_voter *voter)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    bool accepts = p->round == REPLI_ROUND_ACCEPT;
    struct repli_acceptor_request *request =
        repli_acceptor_request_new(accepts ? REPLI_ACCEPTOR_ACCEPT : REPLI_ACCEPTOR_PREPARE);

    if (request && accepts &&
        base_buf_put_slice(&request->value, base_buf_view(&p->value)) != BASE_OK) {
        base_buf_fini(&request->value);
        free(request);
        request = NULL;
    }
    if (!request) {
        voter->state = REPLI_VOTER_SILENT;
        count_votes(repl);
        return;
    }

    request->epoch = repl_epoch(repl) + 1;
    request->ballot = p->ballot;
    request->tag = p->tag;
    request->responded = on_local_response;
    repli_acceptor_submit(repl, request);
}

static int put_phase_request(struct repl *repl, struct base_buf *body)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    base_buf_add(body, repl->ring->cluster_id.bytes, sizeof repl->ring->cluster_id.bytes);
    base_buf_add_varint(body, repl_epoch(repl) + 1);
    base_buf_record(body, repli_ballot_put(body, &p->ballot));
    if (p->round == REPLI_ROUND_ACCEPT)
        base_buf_add_bytes(body, base_buf_view(&p->value));
    return base_buf_end(body);
}

/* Sends the current phase to all voters. The local one is last, because it may respond at once. */
static void send_phase(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    struct repli_voter *self = NULL;
    struct base_buf body;

    cancel_calls(repl);
    p->tag++;

    base_buf_init(&body, REPLI_ACCEPTOR_RECORD_SIZE_MAX);
    if (put_phase_request(repl, &body) != BASE_OK) {
        base_buf_fini(&body);
        retry_round(repl);
        return;
    }

    uint64_t now = repli_now(repl), timeout = repl->config.metadata_timeout_ns / 8,
             left = p->first->deadline_ns;
    left = left > now ? left - now : 1;
    for (size_t i = 0; i < p->voter_count; i++) {
        struct repli_voter *voter = &p->voters[i];
        int member = ring_member_find(repl->ring, voter->host_id);
        BASE_ASSERT(member >= 0);
        voter->state = REPLI_VOTER_PENDING;
        if (repli_is_self(repl, voter->host_id)) {
            self = voter;
            continue;
        }
        voter->call.done = on_voter_response;
        repli_call_start(
            repl, &voter->call, repli_member_peer(repl, (size_t)member), REPL_LANE_GOSSIP,
            p->round == REPLI_ROUND_ACCEPT ? REPL_VERB_META_ACCEPT : REPL_VERB_META_PREPARE,
            base_buf_view(&body), timeout < left ? timeout : left);
    }
    base_buf_fini(&body);

    if (self)
        send_phase_to_self(repl, self);
}

/* Returns false if the next entry certainly leaves the cluster version as it is. */
static bool may_raise_version(const struct repl *repl, struct base_slice entry)
{
    struct repli_applied applied;
    if (repl->version >= repl->config.versions.greatest)
        return false;

    const bool may_raise =
        repli_entry_apply(repl->schema, repl->ring, entry, &applied, NULL) != BASE_OK ||
        ring_cluster_version(applied.ring) > repl->version;
    repli_applied_fini(&applied);
    return may_raise;
}

/* Advances after a phase has reached its quorum: from PREPARE to ACCEPT, or from ACCEPT to
 * chosen. */
static void advance_phase(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    struct base_slice value = base_buf_view(&p->value);

    if (p->round == REPLI_ROUND_PREPARE &&
        !value.len) { /* a recovery round that found nothing to complete */
        repli_proposal_abandon(repl, p->first);
        return;
    }
    if (p->round == REPLI_ROUND_PREPARE && p->needs_all &&
        !repli_quorum_recovery_may_complete(repl, p->first->change, value)) {
        retry_round(repl);
        return;
    }

    if (p->round == REPLI_ROUND_PREPARE) {
        p->round = REPLI_ROUND_ACCEPT;
        for (struct repli_proposal *q = p->first; q; q = q->next)
            q->accept_sent |= base_slice_equal(base_buf_view(&q->entry), value);
        send_phase(repl);
        return;
    }

    p->round = REPLI_ROUND_CHOSEN;
    p->tag++;
    cancel_calls(repl);
    uint64_t epoch = repl_epoch(repl) + 1;
    base_trace(repl->ports.log, "entry %llu: chosen in round %llu", (unsigned long long)epoch,
               (unsigned long long)p->ballot.round);

    if (!may_raise_version(repl, value))
        repli_proposer_announce(repl, epoch, value);
    repli_metadata_learn(repl, epoch, 0, value);
}

static void count_votes(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    BASE_ASSERT(p->first && (p->round == REPLI_ROUND_PREPARE || p->round == REPLI_ROUND_ACCEPT));
    size_t majority = quorum_size(p), yes = count_voters(p, REPLI_VOTER_YES);
    for (size_t i = 0; yes >= majority && tests_disk(p) && i < p->voter_count; i++)
        if (repli_is_self(repl, p->voters[i].host_id) && p->voters[i].state == REPLI_VOTER_PENDING)
            return;

    if (yes >= majority)
        advance_phase(repl);
    else if (yes + count_voters(p, REPLI_VOTER_PENDING) < majority)
        retry_round(repl);
}

/* Rounds. */

/* Selects the acceptors of the round: the survivors in a quorum recovery, and otherwise the ring's
 * voters. */
static void choose_voters(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    struct base_uuid acceptors[RING_VOTERS_MAX];
    p->voter_count = repli_quorum_recovery_list_acceptors(repl, p->first->change, acceptors);
    p->needs_all = p->voter_count > 0;
    for (size_t i = 0; i < p->voter_count; i++)
        p->voters[i].host_id = acceptors[i];
    for (size_t i = 0; !p->needs_all && i < repl->ring->member_count; i++)
        if (repl->ring->members[i].voter && p->voter_count < RING_VOTERS_MAX)
            p->voters[p->voter_count++].host_id = repl->ring->members[i].host_id;
}

/* Returns true if this node may decide the entry without running Paxos (invariant 4). */
static bool is_sole_decider(const struct repl *repl)
{
    int self = repli_self_index(repl);
    if (repl->ring->member_count == 0)
        return true;
    return self >= 0 && repl->ring->members[self].voter && ring_voter_count(repl->ring) == 1 &&
           repli_acceptor_is_fresh(repl);
}

static void begin_round(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    uint64_t promised = repl->metadata->acceptor.now.promised.round;
    BASE_ASSERT(p->first && p->first->epoch == repl_epoch(repl) + 1);

    p->attempts++;
    repl->stats.metadata_proposals++;

    if (p->first->entry.len && is_sole_decider(repl)) {
        p->round = REPLI_ROUND_CHOSEN;
        p->is_decided_locally = true;
        p->first->accept_sent = true;
        repli_metadata_learn(repl, p->first->epoch, 0, base_buf_view(&p->first->entry));
        return;
    }

    /* The new ballot exceeds every ballot that this node has seen or promised. */
    p->greatest_round = (promised > p->greatest_round ? promised : p->greatest_round) + 1;
    p->ballot =
        (struct repli_ballot){p->greatest_round, repl->config.generation, repl->config.host_id};
    p->highest_accepted = (struct repli_ballot){0};
    choose_voters(repl);
    p->round = REPLI_ROUND_PREPARE;

    base_trace(repl->ports.log, "entry %llu: proposed in round %llu to %zu voters",
               (unsigned long long)p->first->epoch, (unsigned long long)p->ballot.round,
               p->voter_count);

    if (base_buf_set(&p->value, base_buf_view(&p->first->entry)) != BASE_OK)
        retry_round(repl);
    else
        send_phase(repl);
}

static void backoff_fired(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    struct repli_proposer *p = &repl->metadata->proposer;
    BASE_ASSERT(p->first && p->round == REPLI_ROUND_WAIT);
    begin_round(repl);
}

static void end_syncing(struct repl *repl, struct repli_timer *timer)
{
    repli_timer_disarm(repl, timer);
    repl->metadata->proposer.is_syncing = false;
    repli_proposer_start_if_idle(repl);
}

/* A member that does not respond cannot hold up a schema change, so `rc` is ignored. */
static void on_members_synced(struct repl *repl, struct repli_sync *sync, int rc)
{
    (void)sync, (void)rc;
    end_syncing(repl, &repl->metadata->proposer.sync_timer);
}

/* Makes the earlier writes durable on all live members. A migration copies rows and then drops
 * their source, and the metadata log makes that drop durable at once. The members get half of the
 * proposal's remaining time, so an earlier barrier may still be waiting for one of them. */
static void sync_members(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    for (struct repli_proposal *proposal = p->first; proposal; proposal = proposal->next)
        proposal->needs_sync = false;

    const uint64_t now_ns = repli_now(repl), deadline_ns = p->first->deadline_ns;
    p->is_syncing = true;
    repli_timer_start(repl, &p->sync_timer, end_syncing,
                      deadline_ns > now_ns ? (deadline_ns - now_ns) / 2 : 0);

    repli_sync_add_members(repl, &p->sync);
    if (!p->sync.done)
        repli_sync_wait(repl, &p->sync, REPLI_SYNC_URGENT, on_members_synced);
}

void repli_proposer_start_if_idle(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    if (!p->first || p->round != REPLI_ROUND_NONE || p->is_syncing || repl->closing)
        return;

    if (p->first->needs_sync)
        sync_members(repl);
    else
        begin_round(repl);
}

void repli_proposer_open(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    base_buf_init(&p->value, REPLI_PROPOSAL_SIZE_MAX);
    p->timer.fired = backoff_fired;
}

void repli_proposer_close(struct repl *repl)
{
    struct repli_proposer *p = &repl->metadata->proposer;
    BASE_ASSERT(!p->first);
    repli_proposer_reset(repl);
    base_buf_fini(&p->value);
}
