/* A Paxos round: selects the replicas of one partition, sends them PREPARE or ACCEPT, and counts
 * their votes.
 *
 * Invariant: a majority is a majority of all replicas, or at LOCAL_SERIAL of those in the local
 * data centre. A pending range needs a majority of both the old and the new replicas. */
#include "base/consistency.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/schema/database.h"
#include "model/type/key.h"
#include "replication/core/forward.h"
#include "replication/core/pieces.h"
#include "replication/core/reservations.h"
#include "replication/core/sync.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"
#include "ring/members.h"

/* So many requests of one round may postpone its deadline. Otherwise large rounds that keep
 * preempting each other would never time out. */
#define SLOW_REQUESTS_MAX 8u

/* Cleanup. */

void repli_round_stop(struct repl *repl, struct repli_round *r)
{
    for (size_t i = 0; i < r->vote_count; i++) {
        struct repli_vote *vote = &r->votes[i];
        repli_call_cancel(repl, &vote->call);
        repli_paxos_request_cancel(vote->own);
        vote->own = NULL;
        vote->is_confirming = vote->has_digest = false;
        vote->page_state = REPLI_PAGE_SETTLED;
        base_buf_reset(&vote->response);
    }
}

void repli_round_unplan(struct repl *repl, struct repli_round *r)
{
    repli_round_stop(repl, r);
    for (size_t i = 0; i < r->vote_count; i++)
        base_buf_fini(&r->votes[i].response);
    r->vote_count = 0;
    ring_placement_release(r->placement);
    r->placement = NULL;
    model_schema_release(r->schema);
    r->schema = NULL;
}

void repli_round_close(struct repl *repl, struct repli_round *r)
{
    repli_round_unplan(repl, r);
    base_shared_release(r->value);
    r->value = NULL;
    base_buf_fini(&r->renewal);
}

void repli_round_notify_acceptors(struct repl *repl, const struct repli_round *r, uint64_t ballot,
                                  bool is_done)
{
    for (size_t i = 0; i < r->vote_count; i++)
        if (r->votes[i].state != REPLI_VOTE_NOT_REQUESTED)
            repli_paxos_notify_done(repl, r->votes[i].host_id, ballot, &r->table_id, r->pkey,
                                    is_done);
}

void repli_round_send_heartbeats(struct repl *repl, const struct repli_round *r, uint64_t ns)
{
    for (size_t i = 0; i < r->vote_count; i++)
        if (r->votes[i].state != REPLI_VOTE_NOT_REQUESTED)
            repli_paxos_send_heartbeat(repl, r->votes[i].host_id, r->ballot, &r->table_id, r->pkey,
                                       ns);
}

void repli_round_suspend(struct repl *repl, struct repli_round *r)
{
    repli_round_notify_acceptors(repl, r, r->ballot, false);
    repli_round_stop(repl, r);
    repli_contention_queue_leave(repl, r);

    for (size_t i = 0; i < r->vote_count; i++) {
        base_buf_fini(&r->votes[i].response);
        r->votes[i].state = REPLI_VOTE_NOT_REQUESTED;
    }
}

/* Planning. */

size_t repli_round_estimate_rows(const struct repl *repl, const struct repli_round *r)
{
    const struct model_read cmd = {.table_id = r->table_id, .pkey = r->pkey};
    return r->vote_count * repli_estimate_response_size(repl, &cmd);
}

int repli_round_plan(struct repl *repl, struct repli_round *r, struct base_arena *arena, int level,
                     bool local, struct repl_outcome *outcome)
{
    struct base_err *err = &outcome->err;

    BASE_ASSERT(!r->schema && !r->placement && r->vote_count == 0);
    r->epoch = repl_epoch(repl);
    r->outdated = false;
    r->schema = model_schema_acquire(repl->schema);
    r->table = model_schema_table_by_id(repl->schema, r->table_id);
    if (!r->table)
        return base_err_set(
            err, BASE_E_STALE,
            "the target table is no longer in the schema; prepare the statement again");

    r->placement = (struct ring_placement *)repl_placement(repl, r->table->keyspace);
    if (!r->placement)
        return base_err_no_memory(err, "write");
    r->placement = ring_placement_acquire(r->placement);
    r->range = ring_placement_find(r->placement, model_token_get(r->pkey.data));

    local = local && !r->table->options.transactional;
    BASE_TRY(repli_get_requirement(
        repl, r->placement, local ? BASE_CL_LOCAL_SERIAL : BASE_CL_SERIAL, false, &r->serial, err));
    BASE_TRY(repli_get_requirement(repl, r->placement, level, true, &r->level, err));
    BASE_TRY(repli_check_alive(repl, &r->level, r->placement, r->range, true, outcome));
    BASE_TRY(repli_check_alive(repl, &r->serial, r->placement, r->range, true, outcome));

    const struct ring_set *set = &r->range->write;
    r->votes = base_arena_zalloc(arena, set->count * sizeof *r->votes);
    if (!r->votes)
        return base_err_no_memory(err, "write");
    r->vote_count = set->count;

    for (uint16_t i = 0; i < set->count; i++) {
        struct repli_vote *vote = &r->votes[i];
        vote->of = r;
        vote->member = set->members[i];
        vote->host_id = repl->ring->members[vote->member].host_id;
        vote->is_remote = repl->has_several_dcs &&
                          !base_slice_equal(repl->ring->members[vote->member].dc, repl->config.dc);
        base_buf_init(&vote->response, SIZE_MAX / 2);
    }
    return BASE_OK;
}

static bool has_space(const struct repli_vote *vote)
{
    return vote->state != REPLI_VOTE_NOT_REQUESTED &&
           (vote->state != REPLI_VOTE_FAILED || !vote->is_full);
}

bool repli_round_lacks_space(struct repl *repl, struct repli_round *r, struct repl_outcome *outcome,
                             struct base_err *cause)
{
    const struct repli_vote *full = r->votes;
    while (full < r->votes + r->vote_count && (full->state != REPLI_VOTE_FAILED || !full->is_full))
        full++;
    if (full == r->votes + r->vote_count || repli_round_is_met(repl, r, &r->serial, has_space))
        return false;

    outcome->required = r->serial.required;
    outcome->failures = 1;
    outcome->failed[0] = (struct repl_replica_failure){full->host_id, BASE_E_NOSPACE};
    (void)base_err_set(cause, BASE_E_NOSPACE, "a replica reported: %.*s",
                       BASE_SLICE_ARG(base_buf_view(&full->response)));
    return true;
}

/* A read has no ballot, so it cannot rule out a value that only a minority has accepted. Only a
 * later chosen round does (docs/design/transactions.md#the-response-after-two-round-trips). */
const char *repli_effect_describe(enum repli_effect effect)
{
    if (effect == REPLI_EFFECT_POSSIBLE)
        return "it may still take effect, even after a read, until a later conditional write or "
               "transaction has changed the partition";
    return effect == REPLI_EFFECT_FINAL ? "it may have taken effect; read at SERIAL to check"
                                        : "nothing was written";
}

/* An acceptor does not respond to a PREPARE that waits behind a competitor, so silence may have
 * either cause. */
const char *repli_round_describe_timeout(const struct repli_round *r)
{
    return r->has_competitor ? "timed out waiting for other writers of the partition"
                             : "timed out waiting for other writers or for the replicas";
}

const char *repli_round_advise(const struct repl *repl, const struct repli_round *r, int rc,
                               bool needs_serial)
{
    struct repli_requirement local;
    struct repl_outcome outcome = {0};
    if (r->has_full_replica && (rc == BASE_E_TIMEOUT || rc == BASE_E_BUSY))
        return r->table && r->table->options.cdc
                   ? ". A replica has no space left in its change feeds or on its disk; see "
                     "`ringlet status`"
                   : ". A replica has no space left; free some on its disk";
    if (r->has_partial_vote && (rc == BASE_E_TIMEOUT || rc == BASE_E_BUSY))
        return ". A replica may have lost votes, so all replicas must respond; see `ringlet "
               "status`";

    if ((rc != BASE_E_UNAVAILABLE && rc != BASE_E_TIMEOUT && rc != BASE_E_BUSY) || !r->placement ||
        r->serial.local_only || !repli_spans_dcs(r->placement, &r->range->write) ||
        base_slice_equal(r->table->keyspace, BASE_SLICE_LIT("system_auth")) ||
        model_is_database_table(r->table->name))
        return "";
    if (repli_get_requirement(repl, r->placement, BASE_CL_LOCAL_SERIAL, false, &local, NULL) !=
            BASE_OK ||
        repli_check_alive(repl, &local, r->placement, r->range, true, &outcome) != BASE_OK)
        return ""; /* this data centre has no majority either */
    if (rc != BASE_E_UNAVAILABLE && r->is_connected)
        return ""; /* nothing is down, and LOCAL_SERIAL would ignore the other writers */

    if (needs_serial || r->table->options.transactional)
        return ". Transactional tables need a majority across all data centres, "
               "even at LOCAL_SERIAL (in SQL, ringlet_serial_consistency)";
    return ". SERIAL needs a majority across all data centres; to write in this one alone, use "
           "LOCAL_SERIAL (in SQL, ringlet_serial_consistency('LOCAL_SERIAL')) with LOCAL_QUORUM";
}

bool repli_paxos_has_local_replica(struct repl *repl, struct base_uuid table_id,
                                   struct base_slice pkey)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, table_id);
    const struct ring_placement *placement = table ? repl_placement(repl, table->keyspace) : NULL;
    if (!placement)
        return true; /* planning is going to fail */

    const struct ring_range *range = ring_placement_find(placement, model_token_get(pkey.data));
    const struct ring_set *set = range->move ? &range->move->to : &range->write;
    for (uint16_t i = 0; i < set->count; i++)
        if (base_slice_equal(repl->ring->members[set->members[i]].dc, repl->config.dc))
            return true;
    return false;
}

/* Returns the number that this node's ballots equal modulo REPLI_BALLOT_NODE_SLOTS. A promise is
 * released by naming its ballot. If two nodes picked the same ballot, the one that lost could
 * release the promise that the other holds. Nodes whose numbers coincide cost each other at most
 * one round. */
static uint64_t get_ballot_node_slot(const struct repl *repl)
{
    const int member = ring_member_find(repl->ring, repl->config.host_id);
    return member >= 0 ? (uint64_t)member : repl->config.host_id.bytes[0];
}

uint64_t repli_paxos_pick_ballot(struct repl *repl, uint64_t rejected)
{
    struct repli_paxos *subsystem = repl->paxos;
    uint64_t ballot = (uint64_t)repli_now_us(repl);
    if (ballot <= rejected)
        ballot = rejected + 1;
    if (ballot <= subsystem->last_ballot)
        ballot = subsystem->last_ballot + 1;

    subsystem->last_ballot =
        ballot + (get_ballot_node_slot(repl) - ballot) % REPLI_BALLOT_NODE_SLOTS;
    return subsystem->last_ballot;
}

void repli_round_next_ballot(struct repl *repl, struct repli_round *r)
{
    r->previous_ballot = r->ballot;
    r->ballot = repli_paxos_pick_ballot(repl, r->highest_rejected);
}

/* Counting votes. */

unsigned repli_round_count_votes(const struct repli_round *r, enum repli_vote_state state)
{
    unsigned n = 0;
    for (size_t i = 0; i < r->vote_count; i++)
        n += r->votes[i].state == state;
    return n;
}

bool repli_vote_agreed(const struct repli_vote *vote)
{
    return vote->state == REPLI_VOTE_AGREED;
}
bool repli_vote_has_rows(const struct repli_vote *vote)
{
    return vote->state == REPLI_VOTE_AGREED || vote->state == REPLI_VOTE_ROWS_ONLY;
}
bool repli_vote_is_cast(const struct repli_vote *vote)
{
    return repli_vote_has_rows(vote) || vote->state == REPLI_VOTE_REFUSED;
}
bool repli_vote_has_current_rows(const struct repli_vote *vote)
{
    /* Safeguard NO_CURRENT_ROWS: The rows of a promise count only if its accepted value was written
     * on that replica, or was known to be done before the request was sent. */
    return repli_vote_has_rows(vote) &&
           (vote->promise.accepted <= vote->of->known_done || vote->promise.written);
}
bool repli_vote_may_agree(const struct repli_vote *vote)
{
    return vote->state == REPLI_VOTE_AGREED || vote->state == REPLI_VOTE_REQUESTED;
}
bool repli_vote_written(const struct repli_vote *vote)
{
    return vote->state == REPLI_VOTE_AGREED && vote->promise.written &&
           vote->promise.accepted == vote->of->found_accepted;
}

/* Counts the votes that `counts` selects among the replicas in `replica_set`, which is the range's
 * write set or, while the range moves, its old or new replica set. `dc`, if not NULL, restricts
 * them to one data centre.
 *
 * An acceptor that has lost state marks its promise as partial (recovery.c), because it may have
 * forgotten a chosen value. A majority that relied on it could miss that value although another
 * replica still holds it. Partial promises therefore count only if the votes of all the replicas
 * are selected, except those of members that were removed, replaced or excluded. They never
 * suffice for LOCAL_SERIAL by themselves, because another data centre may hold the value.
 *
 * Safeguard NO_PARTIAL_ACCEPTANCE: The same rule applies to the partial vote of a rolled-back
 * acceptor on an ACCEPT, a CHAIN or a RENEW. */
static unsigned count_set_votes(const struct repl *repl, const struct repli_round *r,
                                const struct repli_requirement *need,
                                const struct ring_set *replica_set, const struct base_slice *dc,
                                repli_vote_predicate *counts)
{
    unsigned missing = 0, counted = 0, partial = 0;
    for (size_t i = 0; i < r->vote_count; i++) {
        const struct repli_vote *vote = &r->votes[i];
        if (!ring_set_has(replica_set, vote->member) ||
            !(dc ? base_slice_equal(r->placement->state->members[vote->member].dc, *dc)
                 : repli_counts_toward_level(repl, need, r->placement, r->range, replica_set,
                                             vote->member)))
            continue;
        if (counts(vote)) {
            counted++;
            partial += repli_vote_has_rows(vote) && vote->promise.is_partial;
        } else {
            const struct ring_member *member = &r->placement->state->members[vote->member];
            missing += !member->gone && !member->excluded;
        }
    }

    /* A recovery round, which has no client, must proceed, because repair waits for it. */
    if (partial && partial == counted && r->has_client && r->serial.local_only &&
        repli_spans_dcs(r->placement, replica_set))
        return 0;
    return missing ? counted - partial : counted;
}

static bool is_met_in_set(const struct repl *repl, const struct repli_round *r,
                          const struct repli_requirement *need, const struct ring_set *replica_set,
                          repli_vote_predicate *counts)
{
    if (!need->each_dc)
        return count_set_votes(repl, r, need, replica_set, NULL, counts) >=
               repli_count_required(repl, need, r->placement, r->range, replica_set, NULL);
    for (size_t i = 0; i < r->placement->dc_count; i++) {
        const struct base_slice *dc = &r->placement->dcs[i].dc;
        if (count_set_votes(repl, r, need, replica_set, dc, counts) <
            repli_count_required(repl, need, r->placement, r->range, replica_set, dc))
            return false;
    }
    return true;
}

bool repli_round_is_met(const struct repl *repl, const struct repli_round *r,
                        const struct repli_requirement *need, repli_vote_predicate *counts)
{
    BASE_ASSERT(r->placement && (need == &r->serial || need == &r->level));
    const struct ring_move *move = r->range->move;
    if (!move)
        return is_met_in_set(repl, r, need, &r->range->write, counts);

    /* Safeguard NO_JOINT_QUORUM: While the range moves, a round needs its votes among both the old
     * and the new replicas. */
    return is_met_in_set(repl, r, need, &move->from, counts) &&
           is_met_in_set(repl, r, need, &move->to, counts);
}

static bool has_promised_with_current_rows(const struct repli_vote *vote)
{
    return repli_vote_agreed(vote) && repli_vote_has_current_rows(vote);
}

bool repli_round_has_current_rows(const struct repl *repl, const struct repli_round *r)
{
    return repli_round_is_met(repl, r, &r->serial, has_promised_with_current_rows);
}

static bool is_any_vote(const struct repli_vote *vote)
{
    (void)vote;
    return true;
}

/* Returns whether the client's level needs every replica of `replica_set` that counts towards it.
 * `dc` is NULL except at EACH_QUORUM. */
static bool needs_all(const struct repl *repl, const struct repli_round *r,
                      const struct ring_set *replica_set, const struct base_slice *dc)
{
    const unsigned count = count_set_votes(repl, r, &r->level, replica_set, dc, is_any_vote);
    return count > 0 &&
           count <= repli_count_required(repl, &r->level, r->placement, r->range, replica_set, dc);
}

static bool set_needs_all(const struct repl *repl, const struct repli_round *r,
                          const struct ring_set *replica_set)
{
    if (!r->level.each_dc)
        return needs_all(repl, r, replica_set, NULL);
    for (size_t i = 0; i < r->placement->dc_count; i++)
        if (needs_all(repl, r, replica_set, &r->placement->dcs[i].dc))
            return true;
    return false;
}

bool repli_round_must_sync_first(const struct repli_round *r)
{
    return !r->table->options.transactional && repli_spans_dcs(r->placement, &r->range->write);
}

bool repli_round_must_write_first(const struct repl *repl, const struct repli_round *r)
{
    const struct ring_move *move = r->range->move;
    if (repli_round_must_sync_first(r) ||
        (r->table->view_count && !r->table->options.transactional))
        return true;
    if (!move)
        return set_needs_all(repl, r, &r->range->write);
    return set_needs_all(repl, r, &move->from) || set_needs_all(repl, r, &move->to);
}

const struct repli_vote *repli_round_find_accepted(struct repli_round *r)
{
    const struct repli_vote *last = NULL;
    r->found_done = 0;
    for (size_t i = 0; i < r->vote_count; i++) {
        const struct repli_vote *vote = &r->votes[i];
        if (vote->state != REPLI_VOTE_AGREED)
            continue;
        r->found_done = vote->promise.done > r->found_done ? vote->promise.done : r->found_done;
        if (vote->promise.accepted && (!last || vote->promise.accepted > last->promise.accepted))
            last = vote;
    }
    r->found_accepted = last ? last->promise.accepted : 0;
    return r->found_accepted > r->found_done ? last : NULL;
}

/* Sending requests. */

static bool should_contact(const struct repl *repl, const struct repli_round *r,
                           const struct repli_vote *vote)
{
    const struct ring_member *member = &r->placement->state->members[vote->member];
    return (repli_is_self(repl, vote->host_id) || repl_is_alive(repl, vote->host_id)) &&
           (!r->serial.local_only || base_slice_equal(member->dc, repl->config.dc));
}

/* Asks the replicas that agreed more than a timeout ago whether they still know the ballot. An
 * acceptor that has lost its state relies on it that no older vote counts (recovery.c), and a slow
 * transfer can take longer than that. A vote fails if the request cannot be built. */
static void confirm_old_votes(struct repl *repl, struct repli_round *r)
{
    const uint64_t timeout_ns = repl->config.conditional_timeout_ns;
    r->busy++;
    for (struct repli_vote *vote = r->votes; vote < r->votes + r->vote_count; vote++) {
        if (!repli_vote_agreed(vote) || repli_now(repl) - vote->asked_ns <= timeout_ns)
            continue;

        uint8_t head[2 * REPLI_BALLOT_LEN + 2] = {[2 * REPLI_BALLOT_LEN] =
                                                      REPLI_PREPARE_CONFIRM | REPLI_PREPARE_DEEP};
        const struct ring_member *m = &r->placement->state->members[vote->member];
        BASE_AUTO_BUF(body, SIZE_MAX / 2);
        base_put_le64(head, r->ballot);
        vote->state = REPLI_VOTE_REQUESTED;
        vote->is_confirming = true;
        vote->asked_ns = repli_now(repl);
        vote->call.bytes = NULL;

        if (base_buf_put(&body, head, sizeof head) != BASE_OK ||
            model_mutation_put(&body, r->table_id, r->pkey, MODEL_DELETION_NONE,
                               (struct base_slice){0}, NULL, 0, NULL, 0) != BASE_OK)
            vote->state = REPLI_VOTE_FAILED;
        else if (repli_is_self(repl, vote->host_id))
            repli_paxos_submit_local(repl, REPL_VERB_PAXOS_PREPARE, base_buf_view(&body), NULL,
                                     vote);
        else
            repli_call_start(repl, &vote->call, (struct repli_peer){m->host_id, m->address},
                             REPL_LANE_POINT, REPL_VERB_PAXOS_PREPARE, base_buf_view(&body),
                             timeout_ns);
    }
    r->busy--;
}

/* Returns another vote that has the rows of which `vote` has the digest, or NULL. */
static const struct repli_vote *find_same_page(struct repli_round *r, const struct repli_vote *vote)
{
    for (struct repli_vote *other = r->votes; other < r->votes + r->vote_count; other++) {
        if (!repli_vote_has_rows(other) && !other->is_confirming)
            continue;

        if (!other->has_digest)
            model_page_digest(other->promise.page, other->digest);
        other->has_digest = true;
        if (memcmp(other->digest, vote->digest, sizeof vote->digest) == 0)
            return other;
    }
    return NULL;
}

/* Asks a replica that has sent a digest to give its promise again with the rows, unless another
 * replica with the same digest is being asked. The response replaces the first one. */
static void fetch_page(struct repl *repl, struct repli_round *r, struct repli_vote *vote)
{
    for (const struct repli_vote *other = r->votes; other < r->votes + r->vote_count; other++)
        if (other->page_state == REPLI_PAGE_FETCHING &&
            memcmp(other->digest, vote->digest, sizeof vote->digest) == 0)
            return;

    REPLI_ROUND_TRACE(repl, r, "member %u: its page is fetched", vote->member);
    vote->page_state = REPLI_PAGE_FETCHING;
    r->has_fetched = true;
    repli_round_start_heartbeats(repl, r);

    const struct ring_member *m = &r->placement->state->members[vote->member];
    const uint64_t now_ns = repli_now(repl), least_ns = repl->config.conditional_timeout_ns;
    repli_call_start(repl, &vote->call, (struct repli_peer){m->host_id, m->address},
                     REPL_LANE_POINT, REPL_VERB_PAXOS_PREPARE, base_buf_view(&r->renewal),
                     r->deadline_ns > now_ns + least_ns ? r->deadline_ns - now_ns : least_ns);
}

/* Completes each vote that has only a digest with the equal page of another vote. Until then the
 * vote does not count, exactly as if its response were still in flight.
 *
 * A missing page is fetched at once, because a nearby replica may never respond. If one does
 * respond with that page, the transfer is cancelled. Rows without a promise cannot be requested
 * again, so such a vote counts as a rejection. */
static void resolve_digests(struct repl *repl, struct repli_round *r)
{
    r->busy++;
    for (struct repli_vote *vote = r->votes; vote < r->votes + r->vote_count; vote++) {
        if (vote->page_state == REPLI_PAGE_SETTLED)
            continue;

        const struct repli_vote *same = find_same_page(r, vote);
        if (same) {
            REPLI_ROUND_TRACE(repl, r, "member %u: its page is that of member %u", vote->member,
                              same->member);
            repli_call_cancel(repl, &vote->call);
            vote->promise.page = same->promise.page;
            vote->promise.is_digest = false;
            vote->page_state = REPLI_PAGE_SETTLED;
            vote->state = vote->promise.agreed ? REPLI_VOTE_AGREED : REPLI_VOTE_ROWS_ONLY;
        } else if (!vote->promise.agreed) {
            vote->page_state = REPLI_PAGE_SETTLED;
            vote->state = REPLI_VOTE_REFUSED;
        }
    }

    /* Only a distant round may wait for more than a majority (distance.c). */
    for (struct repli_vote *vote = r->votes; vote < r->votes + r->vote_count; vote++)
        if (vote->page_state == REPLI_PAGE_MISSING &&
            (r->round_trip_ns || !repli_round_is_met(repl, r, &r->serial, repli_vote_agreed)))
            fetch_page(repl, r, vote);
    r->busy--;
}

/* Stores the response to a request other than a confirmation. */
static void store_response(struct repl *repl, struct repli_vote *vote, int rc,
                           struct base_slice body)
{
    struct repli_round *r = vote->of;
    const bool allows_digest =
        r->renewal.len && vote->is_remote && vote->page_state == REPLI_PAGE_SETTLED;

    vote->promise = (struct repli_promise){0};
    base_buf_reset(&vote->response);
    if (rc == BASE_OK && r->has_rows && !repli_charge_response(repl, r->memory, body.len))
        rc = BASE_E_OVERLOADED;
    if ((rc == BASE_OK || rc == BASE_E_NOSPACE) &&
        base_buf_put_slice(&vote->response, body) != BASE_OK)
        rc = BASE_E_NOMEM;
    if (rc == BASE_OK && (!repli_promise_get(base_buf_view(&vote->response), &vote->promise) ||
                          (vote->promise.is_digest && !allows_digest)))
        rc = BASE_E_CORRUPT;

    vote->state = rc != BASE_OK             ? REPLI_VOTE_FAILED
                  : vote->promise.agreed    ? REPLI_VOTE_AGREED
                  : vote->promise.rows_only ? REPLI_VOTE_ROWS_ONLY
                                            : REPLI_VOTE_REFUSED;
    REPLI_ROUND_TRACE(repl, r, "member %u: %s", vote->member,
                      rc != BASE_OK ? base_err_describe(rc)
                                    : repli_promise_describe(&vote->promise));

    if (r->has_rows && body.len > 0 && rc != BASE_E_NOSPACE && !vote->promise.is_digest &&
        (rc != BASE_OK || repli_vote_has_rows(vote)))
        repli_note_response_size(
            repl, &(struct model_read){.table_id = r->table_id, .pkey = r->pkey}, body.len);

    const uint64_t promised = repli_vote_predict_promised(repl, vote);
    if (promised > r->highest_rejected)
        r->highest_rejected = promised;
    r->has_competitor |= promised && (vote->is_remote || !r->round_trip_ns);
    if (repli_vote_agreed(vote) && vote->promise.done > r->highest_done)
        r->highest_done = vote->promise.done;
    r->outdated |= rc == BASE_E_STALE;
    r->exceeds_limit |= rc == BASE_E_LIMIT;
    vote->is_full = rc == BASE_E_NOSPACE;
    r->has_full_replica |= vote->is_full;
    r->has_partial_vote |= vote->promise.is_partial;

    vote->has_digest = rc == BASE_OK && vote->promise.is_digest;
    vote->page_state = vote->has_digest ? REPLI_PAGE_MISSING : REPLI_PAGE_SETTLED;
    if (vote->has_digest) {
        memcpy(vote->digest, vote->promise.page.data, sizeof vote->digest);
        vote->state = REPLI_VOTE_REQUESTED;
    }
}

void repli_vote_record(struct repl *repl, struct repli_vote *vote, int rc, struct base_slice body)
{
    struct repli_round *r = vote->of;
    struct repli_promise answer;

    BASE_ASSERT(vote->state == REPLI_VOTE_REQUESTED); /* a replica votes once on a request */

    /* A majority that has been counted stays intact. A transaction reads its promises only when all
     * its partitions have one, and would otherwise overlook an accepted value. */
    const bool may_confirm = BASE_UNLIKELY(r->is_slow || r->has_fetched) && !r->busy &&
                             !repli_round_is_met(repl, r, &r->serial, repli_vote_agreed);
    if (!vote->is_confirming)
        store_response(repl, vote, rc, body);
    else if (rc == BASE_OK && repli_promise_get(body, &answer) && answer.agreed)
        vote->state = REPLI_VOTE_AGREED;
    else
        vote->state = REPLI_VOTE_FAILED;

    if (r->renewal.len)
        resolve_digests(repl, r);
    if (may_confirm)
        confirm_old_votes(repl, r);
    if (!r->busy)
        r->on_response(repl, r);
}

static void on_peer_response(struct repl *repl, struct repli_call *call, int rc,
                             const struct base_message *reply)
{
    struct repli_vote *vote = BASE_CONTAINER(call, struct repli_vote, call);
    struct repli_promise promise;
    const uint64_t sent_ns = call->sent_ns;

    /* An acceptor votes after the last piece. A confirmation needs pieces only for a large key. It
     * counts as a slow request, because two replicas could otherwise take turns to be too old. */
    if ((call->verb == REPL_VERB_PAXOS_ACCEPT || vote->is_confirming) && !call->relay)
        vote->asked_ns = call->message_ns;
    vote->of->slow_count += vote->is_confirming && call->advanced_ns;

    const bool has_synced =
        rc == BASE_OK &&
        (call->verb == REPL_VERB_PAXOS_ACCEPT || call->verb == REPL_VERB_PAXOS_CHAIN) &&
        repli_promise_get(reply->body, &promise) && promise.agreed;

    struct base_slice detail, body = rc == BASE_OK ? reply->body : (struct base_slice){0};
    if (rc == BASE_E_NOSPACE && reply)
        (void)repli_failure_get(reply, &detail, &body);

    if (rc == BASE_OK && vote->is_remote && call->verb == REPL_VERB_PAXOS_PREPARE)
        repli_paxos_measure_round_trip(repl, call, reply);
    repli_vote_record(repl, vote, rc, body);
    if (has_synced)
        repli_sync_credit(repl, repli_receipt_of(reply), sent_ns);
}

void repli_round_start_heartbeats(struct repl *repl, const struct repli_round *r)
{
    if (r->heartbeat && !repli_timer_is_armed(r->heartbeat))
        repli_timer_arm_after(repl, r->heartbeat, 0);
}

static void on_call_extended(struct repl *repl, struct repli_call *call, uint64_t deadline_ns)
{
    struct repli_round *r = BASE_CONTAINER(call, struct repli_vote, call)->of;
    r->slow_count += !r->is_slow;
    r->is_slow = true;
    repli_round_start_heartbeats(repl, r);

    /* The timeout of a PREPARE includes the wait for competitors, which must not start again. */
    const uint64_t limit_ns = repli_now(repl) + repli_link_get_timeout_ns(repl, call->to);
    deadline_ns = call->verb == REPL_VERB_PAXOS_PREPARE ? limit_ns : deadline_ns;
    if (deadline_ns > r->deadline_ns && r->slow_count <= SLOW_REQUESTS_MAX)
        r->deadline_ns = deadline_ns;
}

/* Sends `body` to the live replicas in scope, discarding earlier responses, and then calls
 * `on_response`. Other data centres get `distant_body` instead, unless that is empty. The requests
 * expire `grace_ns` after the round's deadline. */
static void send_requests(struct repl *repl, struct repli_round *r, enum repl_verb verb,
                          struct base_slice body, struct base_slice distant_body,
                          struct base_shared *shared, uint64_t grace_ns)
{
    const uint64_t now = repli_now(repl), left = r->deadline_ns > now ? r->deadline_ns - now : 1;
    struct repli_vote *self = NULL;
    struct repli_fanout fanout, distant;

    r->busy++;
    r->exceeds_limit = r->is_slow = r->has_fetched = false;
    r->known_done = r->highest_done;
    repli_round_stop(repl, r);
    if (body.len > REPLI_SMALL_BYTES_MAX)
        repli_round_start_heartbeats(repl, r);

    repli_fanout_init(&fanout, verb, body, left + grace_ns);
    repli_fanout_init(&distant, verb, distant_body, left + grace_ns);
    fanout.is_paced = distant.is_paced = r->heartbeat && repli_timer_is_armed(r->heartbeat);
    for (size_t i = 0; i < r->vote_count; i++) {
        struct repli_vote *vote = &r->votes[i];
        vote->asked_ns = now;
        vote->state =
            should_contact(repl, r, vote) ? REPLI_VOTE_REQUESTED : REPLI_VOTE_NOT_REQUESTED;
        if (vote->state == REPLI_VOTE_REQUESTED && repli_is_self(repl, vote->host_id)) {
            self = vote;
        } else if (vote->state == REPLI_VOTE_REQUESTED) {
            /* Use the plan's ring snapshot, because members may have left since. */
            const struct ring_member *m = &r->placement->state->members[vote->member];
            vote->call.done = on_peer_response;
            vote->call.extended = on_call_extended;
            vote->call.bytes = shared;
            repli_fanout_add(repl, vote->is_remote && distant_body.len ? &distant : &fanout,
                             &vote->call, m);
        }
    }
    repli_fanout_flush(repl, &fanout);
    repli_fanout_flush(repl, &distant);

    if (self) /* last, because the local disk may be slower than the network */
        repli_paxos_submit_local(repl, verb, body, shared, self);
    r->busy--;
    r->on_response(repl, r);
}

static int put_prepare(struct base_buf *body, const struct repli_round *r, unsigned flags,
                       bool allows_digest, struct base_slice read_spec, struct base_slice mutation)
{
    /* The ACCEPT of a distant round needs one round trip, and another acceptor may delay it by one
     * more. */
    const uint64_t least_ns = REPLI_PRECEDENCE_NS + 2 * r->round_trip_ns;

    base_buf_init(body, SIZE_MAX / 2);
    base_buf_add_le64(body, r->ballot);
    base_buf_add_le64(body, r->previous_ballot);
    base_buf_add_u8(body, (uint8_t)flags);
    if (flags & REPLI_PREPARE_SUMMARY)
        base_buf_add_le64(body, (uint64_t)r->since_us);
    if (flags & REPLI_PREPARE_PRECEDENCE) {
        base_buf_add_varint(body,
                            (r->precedence_ns > least_ns ? r->precedence_ns : least_ns) / 1000000);
        base_buf_add_u8(
            body, (uint8_t)(r->priority | (allows_digest ? REPLI_PRIORITY_ALLOWS_DIGEST : 0u)));
    }
    base_buf_add_bytes(body, read_spec);
    base_buf_add_slice(body, mutation);
    return base_buf_end(body);
}

int repli_round_prepare(struct repl *repl, struct repli_round *r, unsigned flags,
                        struct base_slice read_spec, struct base_slice mutation)
{
    struct base_buf body, distant_body = {0};

    BASE_ASSERT(r->placement && r->ballot > 0);
    r->has_summaries = flags & REPLI_PREPARE_SUMMARY;
    r->has_rows = read_spec.len > 0;

    /* A distant round asks for a longer precedence. A confirmation that did so would be a
     * renewal. */
    r->round_trip_ns = repli_round_estimate_round_trip_ns(repl, r);
    if (r->round_trip_ns && !(flags & REPLI_PREPARE_CONFIRM))
        flags |= REPLI_PREPARE_PRECEDENCE;

    const bool allows_digest = repl->has_several_dcs && !r->serial.local_only && r->has_rows &&
                               (flags & REPLI_PREPARE_PRECEDENCE) &&
                               repl_has_feature(repl, REPL_FEATURE_SLOW_LINKS);
    base_buf_fini(&r->renewal);
    int rc = put_prepare(&body, r, flags, false, read_spec, mutation);
    if (rc == BASE_OK && allows_digest)
        rc = put_prepare(&distant_body, r, flags, true, read_spec, mutation);
    if (rc == BASE_OK && allows_digest)
        rc = put_prepare(&r->renewal, r, flags | REPLI_PREPARE_CONFIRM, false, read_spec, mutation);

    if (rc == BASE_OK)
        send_requests(repl, r, REPL_VERB_PAXOS_PREPARE, base_buf_view(&body),
                      base_buf_view(&distant_body), NULL,
                      flags & (REPLI_PREPARE_DEEP | REPLI_PREPARE_CONFIRM)
                          ? 0
                          : repli_round_get_grace_max_ns(repl, r));
    base_buf_fini(&body);
    base_buf_fini(&distant_body);
    return rc;
}

int repli_round_send_value(struct repl *repl, struct repli_round *r, enum repl_verb verb,
                           struct base_slice value)
{
    BASE_ASSERT(r->placement && r->ballot > 0 && verb != REPL_VERB_PAXOS_PREPARE);

    struct base_buf body;
    base_buf_init_shared(&body, SIZE_MAX / 2);
    BASE_TRY(base_buf_reserve(&body, REPLI_BALLOT_LEN + value.len));
    base_put_le64(body.data, r->ballot);
    memcpy(body.data + REPLI_BALLOT_LEN, value.data, value.len);
    body.len = REPLI_BALLOT_LEN + value.len;

    struct base_slice bytes = base_buf_view(&body);
    r->has_rows = r->has_competitor = false;
    base_buf_fini(&r->renewal);
    base_shared_release(r->value);
    r->value = base_buf_share(&body);
    r->value_bytes = base_slice(bytes.data + REPLI_BALLOT_LEN, bytes.len - REPLI_BALLOT_LEN);
    send_requests(repl, r, verb, bytes, (struct base_slice){0}, r->value, 0);
    return BASE_OK;
}
