/* The proposer's side of Multi-Paxos (standing.h). The acceptor's is in acceptor.c.
 *
 * Invariants:
 *  1. A majority has promised `ballot` to this proposer, and no value is open below it except this
 *     proposer's own. Each ballot carries at most one value, and none after a failure.
 *  2. The lease counts from before the request was sent, and the acceptors' from its receipt.
 *  3. There is no lease without a ballot. */
#include "replication/paxos/standing.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/consistency.h"
#include "model/database/messages.h"
#include "model/row/condition.h"
#include "model/row/mutation.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"
#include "ring/members.h"

/* Each PREPARE that breaks the ballot in vain adds this to the wait before the next acquisition. */
#define BACKOFF_STEP_NS UINT64_C(50000000)
#define CONTENTION_NS UINT64_C(2000000000) /* for which another proposer is expected back */
#define STRAGGLER_NS UINT64_C(400000000)   /* the wait for the vote that decides a split round */
#define HEAD_START_US UINT64_C(1000000)    /* by which a new leader outbids a running one */
#define FULL_NS UINT64_C(10000000000)      /* for which a full disk is remembered */

#define LOG(s, ...) REPLI_DATABASE_LOG((s)->repl, (s)->round.table_id, __VA_ARGS__)

#define TO(phase) (1u << REPLI_STANDING_##phase)
static const struct repli_state_rule phases[] = {
    [REPLI_STANDING_NONE] = {"none", TO(ACQUIRING)},
    [REPLI_STANDING_ACQUIRING] = {"acquiring", TO(READY) | TO(NONE)},
    [REPLI_STANDING_READY] = {"ready", TO(RENEWING) | TO(WRITING) | TO(NONE)},
    [REPLI_STANDING_RENEWING] = {"renewing", TO(READY) | TO(WRITING) | TO(NONE)},
    [REPLI_STANDING_WRITING] = {"writing", TO(READY)},
};

struct standing {
    struct repli_standing shared;
    struct repl *repl;
    struct repli_instance *instance; /* this node's acceptor, which `busy` keeps allocated */
    struct base_arena arena;         /* is reset by each acquisition */
    struct repl_write acquisition;
    struct repli_round round;
    struct repli_timer deadline;
    uint64_t started_ns;
    uint64_t asked_ns;        /* the length of the lease for which the latest round has asked */
    struct base_uuid assumed; /* the argument of repli_standing_lacks_only() */
    unsigned interruptions;   /* of other proposers, since one has last had a value accepted */
};

static struct standing *get_standing(const struct repli_standing *shared)
{
    return (struct standing *)(uintptr_t)shared;
}

struct base_slice repli_standing_get_database(const struct repl *repl, struct base_uuid head_id)
{
    const struct model_table *head = model_schema_table_by_id(repl->schema, head_id);
    return head ? head->keyspace : BASE_SLICE_LIT("(dropped)");
}

/* Phases. */

static void set_phase(struct standing *s, enum repli_standing_phase to)
{
    const enum repli_standing_phase from = s->shared.phase;
    const bool keeps_ballot = repli_standing_has_ballot(from) && repli_standing_has_ballot(to);
    BASE_ASSERT(phases[from].next & 1u << to);
    BASE_ASSERT(keeps_ballot || !s->shared.lease_until_ns); /* invariant 3 */

    LOG(s, keeps_ballot ? BASE_LOG_TRACE : BASE_LOG_DEBUG, "standing ballot %" PRIu64 ": %s -> %s",
        s->shared.ballot, phases[from].name, phases[to].name);
    s->shared.phase = to;
}

void repli_standing_break(struct repli_standing *shared, const char *cause)
{
    if (!shared->is_broken && shared->phase != REPLI_STANDING_NONE)
        LOG(get_standing(shared), BASE_LOG_DEBUG, "standing ballot %" PRIu64 " is broken: %s",
            shared->ballot, cause);
    shared->is_broken = true;
}

/* Begins a phase that has a round. */
static void begin_phase(struct standing *s, enum repli_standing_phase phase)
{
    set_phase(s, phase);
    s->shared.round_count++;
    s->repl->client_requests += phase == REPLI_STANDING_WRITING;
    s->shared.began_ns = repli_uptime(s->repl);
    s->started_ns = repli_now(s->repl);
    s->round.deadline_ns = s->started_ns + s->repl->config.conditional_timeout_ns;
}

/* Ends the phase. A failure breaks the ballot, unless there is none yet. */
static void end_phase(struct standing *s, const struct base_err *result, struct base_slice rows)
{
    const enum repli_standing_phase phase = s->shared.phase;
    const bool has_ballot = base_err_code(result) == BASE_OK || phase != REPLI_STANDING_ACQUIRING;
    repli_timer_disarm(s->repl, &s->deadline);

    if (base_err_code(result) == BASE_OK) {
        s->shared.confirmed = s->shared.round_count;
        s->shared.round_ns = repli_now(s->repl) - s->started_ns;
    } else {
        repli_standing_break(&s->shared, base_err_text(result));
    }
    set_phase(s, has_ballot ? REPLI_STANDING_READY : REPLI_STANDING_NONE);

    if (phase == REPLI_STANDING_WRITING)
        repli_count_write_result(s->repl, base_err_code(result),
                                 &s->repl->stats.conditional_latency, s->started_ns);
    s->shared.done(s->repl, s->shared.ctx, phase, result, rows);
}

static void fail_phase(struct standing *s, int rc, const char *text)
{
    struct base_err err = {0};
    base_err_set(&err, rc, "%s", text);
    end_phase(s, &err, (struct base_slice){0});
}

/* Appends a mutation of the partition that has no rows. */
static int put_mutation(const struct standing *s, struct model_deletion deletion,
                        struct base_buf *out)
{
    return model_mutation_put(out, s->round.table_id, s->round.pkey, deletion,
                              (struct base_slice){0}, NULL, 0, NULL, 0);
}

/* Acquiring. */

static void finish_acquisition(struct repl_write *write)
{
    struct standing *s = write->ctx;
    struct repl_outcome outcome = {0};
    BASE_ASSERT(s->shared.phase == REPLI_STANDING_ACQUIRING);
    if (write->outcome.rc != BASE_OK) {
        fail_phase(s, BASE_E_UNAVAILABLE, write->outcome.err.text);
        return;
    }

    /* All later rounds of this ballot use the same plan. A new epoch makes the owner break it. */
    if (repli_round_plan(s->repl, &s->round, &s->arena, BASE_CL_ONE, false, &outcome) == BASE_OK)
        end_phase(s, &outcome.err, write->current);
    else
        fail_phase(s, BASE_E_UNAVAILABLE, outcome.err.text);
}

/* Encodes what the PREPARE of an acquisition asks for: the rows with the given clustering keys, and
 * the newest timestamp in the whole partition.
 *
 * PREPARE has no field for the latter, and acceptors of release 0.7.0 must understand it. They do
 * report the newest timestamp that a mutation would overwrite (REPLI_PREPARE_SUMMARY), so the
 * request has a deletion of the partition as its footprint. No ACCEPT ever carries that deletion,
 * because repli_proposal_acquire() proposes no value of its own. */
static int encode_empty_proposal(struct standing *s, const struct base_slice *ckeys, size_t count,
                                 struct model_write *out)
{
    struct base_buf fetches, footprint;
    base_buf_init_in_arena(&fetches, &s->arena, SIZE_MAX / 2);
    base_buf_add_varint(&fetches, count);
    for (size_t i = 0; i < count; i++)
        BASE_TRY(model_condition_put_row(&fetches, MODEL_CONDITION_FETCH, ckeys[i]));

    const struct model_deletion everything = {repli_now_us(s->repl), repli_now_s(s->repl)};
    base_buf_init_in_arena(&footprint, &s->arena, SIZE_MAX / 2);
    BASE_TRY(put_mutation(s, everything, &footprint));

    *out = (struct model_write){.mutations = base_buf_view(&footprint),
                                .mutation_count = 1,
                                .condition = base_buf_view(&fetches),
                                .consistency = BASE_CL_ONE};
    return base_buf_end(&fetches);
}

/* The acquisition is an empty proposal: the first phase of Paxos, without a value of its own. */
void repli_standing_acquire(struct repl *repl, struct repli_standing *shared,
                            const struct base_slice *ckeys, size_t count)
{
    struct standing *s = get_standing(shared);
    BASE_ASSERT(count > 0);
    repli_round_close(repl, &s->round);
    base_arena_reset(&s->arena);

    shared->is_broken = false;
    begin_phase(s, REPLI_STANDING_ACQUIRING);
    s->acquisition = (struct repl_write){.done = finish_acquisition, .ctx = s};
    if (encode_empty_proposal(s, ckeys, count, &s->acquisition.spec) != BASE_OK) {
        fail_phase(s, BASE_E_NOMEM, "out of memory");
        return;
    }

    /* The new ballot must exceed those with which a restarted acceptor has refused the old one. */
    (void)repli_paxos_pick_ballot(repl, s->round.highest_rejected);

    /* A leader that does not hear this PREPARE keeps raising its ballot until its lease ends. */
    if (repli_standing_find_other(repl, s->round.table_id, s->round.pkey) >= 0)
        (void)repli_paxos_pick_ballot(repl, s->instance->promised + HEAD_START_US);

    repli_proposal_acquire(repl, &s->acquisition, s->round.deadline_ns, shared);
}

/* Proposing. */

static bool has_leased(const struct repli_vote *vote)
{
    return repli_vote_agreed(vote) && vote->promise.is_leased;
}

static bool is_agreed_or_assumed(const struct repli_vote *vote)
{
    const struct standing *s = BASE_CONTAINER(vote->of, struct standing, round);

    /* Safeguard NO_OWN_VOTE: The leader's own vote counts towards an early reply only once it has
     * been cast, so that the forwarder's vote makes the value chosen. */
    return repli_is_self(s->repl, vote->host_id) ? repli_vote_agreed(vote)
                                                 : base_uuid_equal(vote->host_id, s->assumed);
}

bool repli_standing_lacks_only(const struct repli_standing *shared, struct base_uuid host_id)
{
    struct standing *s = get_standing(shared);
    s->assumed = host_id;
    return shared->phase == REPLI_STANDING_WRITING &&
           repli_round_is_met(s->repl, &s->round, &s->round.serial, is_agreed_or_assumed);
}

/* Finds the peer whose vote, with this node's own, has sufficed for the write. */
static void find_fastest_peer(struct standing *s)
{
    s->shared.fastest_peer = (struct base_uuid){0};
    for (const struct repli_vote *v = s->round.votes; v < s->round.votes + s->round.vote_count; v++)
        if (repli_vote_agreed(v) && !repli_is_self(s->repl, v->host_id) &&
            repli_standing_lacks_only(&s->shared, v->host_id))
            s->shared.fastest_peer = v->host_id;
}

/* A node that its peers cannot reach learns of its successor only from the ballot in a refusal,
 * which has the number of its proposer (repli_paxos_pick_ballot()). A node's promise to itself
 * proves nothing, because it may reach no peer. */
static void find_successor(struct standing *s, const struct repli_vote *refusal)
{
    const uint64_t ballot = refusal->promise.ballot;
    for (const struct repli_vote *v = s->round.votes; v < s->round.votes + s->round.vote_count;
         v++) {
        if (v != refusal && ballot > s->instance->promised && !repli_is_self(s->repl, v->host_id) &&
            (ballot - v->member) % REPLI_BALLOT_NODE_SLOTS == 0) {
            s->shared.successor = v->host_id;
            s->shared.successor_seen_ns = repli_uptime(s->repl);
        }
    }
}

/* Counts the votes of a RENEW or a CHAIN, and ends its phase once they decide it. */
static void check_votes(struct repl *repl, struct repli_round *r)
{
    struct standing *s = BASE_CONTAINER(r, struct standing, round);
    struct repli_standing *shared = &s->shared;
    if (shared->phase != REPLI_STANDING_RENEWING && shared->phase != REPLI_STANDING_WRITING)
        return;

    BASE_ASSERT(r->ballot == shared->ballot); /* invariant 1 */
    for (const struct repli_vote *v = r->votes; v < r->votes + r->vote_count; v++) {
        if (v->state == REPLI_VOTE_REFUSED) {
            repli_standing_break(shared, "an acceptor has refused it");
            find_successor(s, v);
        }
    }

    if (repli_round_is_met(repl, r, &r->serial, repli_vote_agreed)) {
        /* The lease counts from the start of the round (invariant 2).
         *
         * Safeguard NO_LEASED_MAJORITY: The leader has a lease only if a majority has granted one,
         * because an acceptor may agree without doing so. */
        const uint64_t end_ns = shared->began_ns + model_db_shorten_lease(s->asked_ns);
        if (end_ns > shared->lease_until_ns && repli_round_is_met(repl, r, &r->serial, has_leased))
            shared->lease_until_ns = end_ns;
        if (shared->phase == REPLI_STANDING_WRITING) {
            find_fastest_peer(s);
            repli_paxos_commit(repl, r);
            shared->ballot += REPLI_BALLOT_NODE_SLOTS;
        }
        struct base_err success;
        base_err_clear(&success);
        end_phase(s, &success, (struct base_slice){0});
    } else if (!repli_round_is_met(repl, r, &r->serial, repli_vote_may_agree)) {
        if (r->has_full_replica)
            shared->full_until_ns = repli_uptime(repl) + FULL_NS;
        fail_phase(s, BASE_E_UNKNOWN, "too few replicas have accepted the leader's ballot");
    } else {
        /* The remaining voter may be frozen, and a new ballot can succeed without it. */
        if (repli_round_count_votes(r, REPLI_VOTE_REFUSED) ||
            repli_round_count_votes(r, REPLI_VOTE_FAILED))
            repli_timer_arm_after(repl, &s->deadline, STRAGGLER_NS);
        if (shared->phase == REPLI_STANDING_WRITING &&
            repli_round_count_votes(r, REPLI_VOTE_AGREED))
            repli_timer_arm_after(repl, shared->wake, 0);
    }
}

static void on_deadline(struct repl *repl, struct repli_timer *timer)
{
    (void)repl;
    fail_phase(BASE_CONTAINER(timer, struct standing, deadline), BASE_E_TIMEOUT,
               "timed out waiting for the replicas to agree");
}

/* Sends a value under the ballot. An empty mutation is replaced by one that names the partition. */
static int send_value(struct standing *s, enum repl_verb verb, struct base_slice mutation)
{
    struct base_buf value;
    base_buf_init(&value, SIZE_MAX / 2);
    base_buf_record(&value, mutation.len
                                ? model_mutations_put_with_epoch(&value, mutation, s->round.epoch)
                                : put_mutation(s, MODEL_DELETION_NONE, &value));
    base_buf_add_le64(&value, s->shared.ballot);
    s->asked_ns = s->shared.lease_ns;
    if (s->asked_ns > MODEL_DB_LEASE_NS)
        base_buf_add_le32(&value, (uint32_t)(s->asked_ns / 1000000));

    int rc = base_buf_end(&value);
    s->round.ballot = s->shared.ballot;
    s->round.has_full_replica = false;
    if (rc == BASE_OK)
        rc = repli_round_send_value(s->repl, &s->round, verb, base_buf_view(&value));
    base_buf_fini(&value);
    return rc;
}

void repli_standing_propose(struct repl *repl, struct repli_standing *shared,
                            struct base_slice mutation)
{
    struct standing *s = get_standing(shared);
    BASE_ASSERT(shared->ballot && !shared->is_broken); /* invariant 1 */
    BASE_ASSERT(shared->lease_ns >= MODEL_DB_LEASE_NS && shared->lease_ns <= MODEL_DB_LEASE_NS_MAX);

    begin_phase(s, mutation.len ? REPLI_STANDING_WRITING : REPLI_STANDING_RENEWING);
    repli_timer_arm(repl, &s->deadline, s->round.deadline_ns);
    if (send_value(s, mutation.len ? REPL_VERB_PAXOS_CHAIN : REPL_VERB_PAXOS_RENEW, mutation))
        fail_phase(s, BASE_E_NOMEM, "out of memory");
}

uint64_t repli_standing_get_durable(const struct repli_standing *shared)
{
    return get_standing(shared)->instance->done;
}

void repli_standing_release(struct repl *repl, struct repli_standing *shared)
{
    struct standing *s = get_standing(shared);
    BASE_ASSERT(shared->phase != REPLI_STANDING_ACQUIRING); /* only its own failure ends that */
    shared->lease_until_ns = 0;
    set_phase(s, REPLI_STANDING_NONE);
    repli_timer_disarm(repl, &s->deadline);

    /* If this fails, the lease expires. */
    s->round.deadline_ns = repli_now(repl) + model_db_get_longest_lease_ns(repl->has_several_dcs);
    (void)send_value(s, REPL_VERB_PAXOS_RELEASE, (struct base_slice){0});
}

/* Other proposers. */

void repli_standing_interrupt(struct repl *repl, struct repli_instance *i,
                              enum repli_interruption cause)
{
    static const char *const causes[] = {
        [REPLI_BY_PREPARE] = "another proposer waits for a promise",
        [REPLI_BY_ACCEPT] = "another proposer's value has been accepted",
        [REPLI_BY_WRITE] = "a write has bypassed Paxos",
        [REPLI_BY_LEADER] = "another leader has used its ballot"};
    struct standing *s = get_standing(i->standing);
    if (!s || (s->shared.phase == REPLI_STANDING_ACQUIRING && cause != REPLI_BY_WRITE))
        return;

    /* A distant proposer needs longer than its precedence lasts, so it is given ever more. */
    const uint64_t now_ns = repli_uptime(repl);
    if (cause == REPLI_BY_ACCEPT || now_ns > s->shared.contended_until_ns)
        s->shared.backoff_until_ns = s->interruptions = 0;
    if (cause == REPLI_BY_PREPARE && !s->shared.is_broken)
        s->shared.backoff_until_ns = now_ns + s->interruptions++ % 16 * BACKOFF_STEP_NS;
    if (cause == REPLI_BY_LEADER) {
        s->shared.successor = i->progress.leader;
        s->shared.successor_seen_ns = now_ns;
    } else {
        s->shared.contended_until_ns = now_ns + CONTENTION_NS;
    }

    repli_standing_break(&s->shared, causes[cause]);
    repli_timer_arm_after(repl, s->shared.wake, 0);
}

void repli_standing_note_write(struct repl *repl, struct repli_instance *i,
                               const struct model_mutation *m)
{
    int64_t oldest_us, newest_us;
    if (!model_mutation_get_timestamp_range(m, &oldest_us, &newest_us) ||
        newest_us > i->standing->newest_us || m->range_count ||
        !model_deletion_is_none(m->deletion))
        repli_standing_interrupt(repl, i, REPLI_BY_WRITE);
}

bool repli_standing_is_distant(const struct repl *repl, struct base_uuid host_id)
{
    const int member = ring_member_find(repl->ring, host_id);
    return member >= 0 && repli_is_remote(repl, &repl->ring->members[member]);
}

bool repli_standing_has_accepted(const struct repl *repl, struct base_uuid table_id,
                                 struct base_slice pkey, uint64_t ballot)
{
    const struct repli_instance *i = repli_instance_find(repl, &table_id, pkey);
    return i && i->chained == ballot;
}

void repli_standing_observe(struct repl *repl, void (*on_accepted)(struct repl *repl))
{
    repl->paxos->on_chained = on_accepted;
}

int repli_standing_find_other(const struct repl *repl, struct base_uuid table_id,
                              struct base_slice pkey)
{
    const struct repli_instance *i = repli_instance_find(repl, &table_id, pkey);
    if (!i || i->lease.end_ns <= repli_now(repl) || repli_is_self(repl, i->progress.leader))
        return -1;
    return ring_member_find(repl->ring, i->progress.leader);
}

/* Life cycle. */

struct repli_standing *repli_standing_new(struct repl *repl, struct base_uuid table_id,
                                          struct base_slice pkey)
{
    struct standing *s = repl->paxos->loaded ? calloc(1, sizeof *s) : NULL;
    struct repli_instance *i = s ? repli_instance_find_or_create(repl, &table_id, pkey) : NULL;
    if (!i) {
        free(s);
        return NULL;
    }

    BASE_ASSERT(!i->standing);
    i->standing = &s->shared;
    i->busy++;
    repl->standing_count++;

    if (i->progress.followed_until_ns > repli_now(repl)) {
        s->shared.successor = i->progress.leader;
        s->shared.successor_seen_ns = repli_uptime(repl) +
                                      (i->progress.followed_until_ns - repli_now(repl)) -
                                      REPLI_STANDING_IDLE_NS;
    }

    s->repl = repl;
    s->instance = i;
    s->round = (struct repli_round){
        .table_id = table_id, .pkey = repli_instance_pkey(i), .on_response = check_votes};
    s->deadline.fired = on_deadline;
    base_arena_init(&s->arena);
    return &s->shared;
}

void repli_standing_free(struct repl *repl, struct repli_standing *shared)
{
    struct standing *s = get_standing(shared);
    BASE_ASSERT(shared->phase == REPLI_STANDING_NONE || repl->closing);
    if (shared->phase == REPLI_STANDING_ACQUIRING)
        repli_proposals_close(repl);
    repli_round_close(repl, &s->round);
    repli_timer_disarm(repl, &s->deadline);

    s->instance->standing = NULL;
    s->instance->busy--;
    repl->standing_count--;
    if (!repl->closing)
        repli_instance_free_if_idle(repl, s->instance);
    base_arena_fini(&s->arena);
    free(s);
}
