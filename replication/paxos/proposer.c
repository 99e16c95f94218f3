/* The Paxos proposer for one partition. It runs a client's lightweight transaction (LWT; compare
 * Cassandra's StorageProxy.cas), or a recovery round for another proposer's unfinished value.
 *
 *  1. PREPARE (first round trip). A majority promises and returns its rows. An accepted value that
 *     no majority has written is completed first. Otherwise the conditions are evaluated.
 *  2. ACCEPT (second round trip). Once a majority has stored the mutation, it is chosen and the
 *     client receives the result.
 *  3. The mutation is applied as a plain write, including hinted handoff. Once it is durable on
 *     a majority, the replicas receive DONE.
 *
 * If a read that does not wait for accepted values may have to see the mutation, the result is
 * returned only after the write (repli_round_must_write_first()).
 *
 * Invariants:
 *  1. Majorities are as defined in round.c.
 *  2. An ACCEPT is sent only after a majority has promised its ballot. It carries the accepted
 *     value with the highest ballot that the promises report and that is not known to be done, or
 *     our own mutation if there is none.
 *  3. Our mutation's timestamps are raised above the data that it overwrites on a majority, so the
 *     value chosen later wins (model/row/overwrite/overwrite.h). Ballots never become timestamps.
 *  4. After an ACCEPT of our own mutation, the operation starts afresh only if no acceptor can have
 *     accepted it. If nothing has been chosen since, the same mutation is proposed again. Otherwise
 *     the outcome is unknown. The client is notified of that only once a later ballot has been
 *     chosen, so that a minority that holds our mutation can no longer bring it into effect.
 *  5. A result without a write rests on equal rows from a majority, or on promises that a majority
 *     has confirmed after all rows had arrived.
 *
 * The file is not split, because it is one state machine, whose steps all change the private
 * struct repli_proposal. */
#include <stdlib.h>

#include "base/checksum.h"
#include "base/consistency.h"
#include "model/row/condition.h"
#include "model/row/mutation.h"
#include "model/row/overwrite/overwrite.h"
#include "model/schema/database.h"
#include "model/schema/system_keyspaces.h"
#include "replication/core/reservations.h"
#include "replication/core/space.h"
#include "replication/lwt/evaluate.h"
#include "replication/paxos/paxos_private.h"
#include "replication/paxos/standing.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define REQUEST_OVERHEAD_BYTES 2048u
#define STRAGGLER_NS UINT64_C(100000000)
#define RETRY_NS (UINT64_C(5) * 1000000u)

enum phase {
    PHASE_WAITING, /* for a retry, for memory, or for its turn in the contention queue */
    PHASE_PREPARE, /* it collects promises and rows */
    PHASE_CONFIRM, /* it has nothing to write, and checks that the promises stand (invariant 5) */
    PHASE_ACCEPT,  /* it proposes a value */
    PHASE_WRITING, /* the client's value is chosen, and is being written at the client's level */
};

/* The allowed transitions. A proposal may end in any phase. Until it is writing, it may start again
 * at any time, because the contention queue also wakes a proposal that has stopped waiting for
 * it. */
#define RESTART (REPLI_TO(PHASE_WAITING) | REPLI_TO(PHASE_PREPARE))
static const struct repli_phase phases[] = {
    [PHASE_WAITING] = {"waiting", RESTART},
    [PHASE_PREPARE] = {"prepare", RESTART | REPLI_TO(PHASE_CONFIRM) | REPLI_TO(PHASE_ACCEPT)},
    [PHASE_CONFIRM] = {"confirm", RESTART},
    [PHASE_ACCEPT] = {"accept", RESTART | REPLI_TO(PHASE_WRITING)},
    [PHASE_WRITING] = {"writing", 0},
};

/* The value that PHASE_ACCEPT proposes. */
enum proposed {
    PROPOSED_OTHER, /* the open value of another proposer */
    PROPOSED_OWN,   /* the client's mutation */
    PROPOSED_NO_OP, /* an empty value, which makes the outcome of the client's mutation final */
};

/* A lightweight transaction or a recovery round in progress. A value is "open" if it has been
 * accepted but is not known to be "done", that is, written by a majority. A "deep" round also reads
 * the last done ballot from each acceptor's disk. */
struct repli_proposal {
    struct repli_round round;
    LIST_ENTRY(repli_proposal) link;
    struct repl_write *write;        /* NULL after the response, and in a recovery round */
    bool is_recovery;                /* a recovery round for the local acceptor */
    struct base_uuid transaction;    /* of that acceptor's part, or zeros */
    struct repli_standing *standing; /* see repli_proposal_acquire() */
    bool is_for_local_client;        /* see repli_paxos_recover_partition() */
    struct base_arena arena;
    struct base_slice conditions, mutation;
    struct base_slice footprint; /* see get_footprint() */
    enum phase phase;
    struct base_slice current;             /* in PHASE_CONFIRM, the rows for the client */
    bool deep;                             /* send REPLI_PREPARE_DEEP */
    bool waits;                            /* send REPLI_PREPARE_WAITS */
    bool holds;                            /* the conditions hold on the rows returned so far */
    enum proposed proposed;                /* valid in PHASE_ACCEPT */
    enum repli_effect effect;              /* of the client's mutation */
    struct base_slice own_mutation;        /* our own value, as proposed */
    uint64_t last_own_ballot;              /* the last ballot under which we proposed it */
    struct repli_level_write *level_write; /* or NULL; it may outlive the proposal */
    /* The ballot under which we first proposed it, and hash_replicas at that time. */
    uint64_t first_own_ballot, own_replicas_hash;
    struct repli_timer deadline, retry_timer, straggler_timer, heartbeat;
    uint64_t started_ns, propose_by_ns; /* see postpone_deadline() */
    bool must_renew;                    /* the PREPARE has outlasted a deadline */
    size_t admitted;                    /* bytes charged by repli_admit() */
    struct repl_reservation memory;     /* for the rows in the promises */
    /* These belong to admit_proposal(). `queue` counts this proposal, or is NULL. */
    struct repl *repl;
    struct repli_contention_queue *queue;
    struct repl_ticket ticket;
};

/* Sends PREPARE with a new ballot, planning again first if the plan is outdated. */
static void begin_round(struct repl *repl, struct repli_proposal *p);

static void set_phase(struct repl *repl, struct repli_proposal *p, enum phase phase)
{
    REPLI_ROUND_TRACE(repl, &p->round, "proposal: %s -> %s", phases[p->phase].name,
                      phases[phase].name);
    BASE_ASSERT(phases[p->phase].next & REPLI_TO(phase));
    p->phase = phase;
}

static bool is_counting_votes(const struct repli_proposal *p)
{
    return p->phase != PHASE_WAITING && p->phase != PHASE_WRITING;
}

/* Completion. */

static void proposal_free(struct repl *repl, struct repli_proposal *p)
{
    BASE_ASSERT(!p->write);
    repli_timer_disarm(repl, &p->deadline);
    repli_timer_disarm(repl, &p->retry_timer);
    repli_timer_disarm(repl, &p->straggler_timer);
    repli_timer_disarm(repl, &p->heartbeat);
    if (p->level_write) {
        p->level_write->write.ctx = NULL;
        p->level_write->repeats_left = 0;
    }
    repli_round_close(repl, &p->round);
    repli_release_reservation(repl, &p->memory);
    LIST_REMOVE(p, link);
    repl->paxos->proposal_count--;
    if (p->admitted)
        repli_release_admission(repl, p->admitted);
    base_arena_fini(&p->arena);
    free(p);
}

/* Releases our promises so that the acceptors do not keep other proposers waiting. */
static void release_promises(struct repl *repl, struct repli_proposal *p)
{
    repli_round_notify_acceptors(repl, &p->round, p->round.ballot, false);
}

static void respond_to_client(struct repl *repl, struct repli_proposal *p, int rc)
{
    struct repl_write *write = p->write;
    if (!write)
        return;
    p->write = NULL;
    write->outcome.rc = rc;
    write->outcome.write_type = REPL_WRITE_CAS;
    write->outcome.consistency = p->round.serial.consistency;
    repli_count_write_result(repl, rc, &repl->stats.conditional_latency, p->started_ns);
    write->done(write);
}

/* Reports `rc` to the client, if any, and frees the proposal. For a recovery round, OK means that
 * no value is left open. */
static void end_proposal(struct repl *repl, struct repli_proposal *p, int rc)
{
    REPLI_ROUND_TRACE(repl, &p->round, "proposal ends: %s", base_err_describe(rc));
    repli_round_stop(repl, &p->round);
    repli_contention_queue_leave(repl, &p->round);
    if (p->queue)
        p->queue->client_count--;
    repl_ticket_cancel(repl, &p->ticket);
    repl_permit_release(repl, &p->ticket.permit, true);

    /* Free the rows early, because building the client's result makes further copies of them. */
    for (size_t i = 0; i < p->round.vote_count; i++)
        base_buf_fini(&p->round.votes[i].response);

    respond_to_client(repl, p, rc);
    if (p->is_recovery)
        repli_scheduler_on_recovery_done(repl, &p->round.table_id, p->round.pkey);
    proposal_free(repl, p);
}

/* Ends the proposal with an error whose text states whether the write may have taken effect. If it
 * may have, any error but TIMEOUT and CLOSED becomes UNKNOWN. */
static void fail_proposal(struct repl *repl, struct repli_proposal *p, int rc, const char *text)
{
    const bool needed_other_dcs = p->effect != REPLI_EFFECT_FINAL || !p->round.level.local_only;
    if (p->write && p->effect != REPLI_EFFECT_NONE && rc != BASE_E_CLOSED)
        rc = rc == BASE_E_TIMEOUT ? rc : BASE_E_UNKNOWN;
    if (p->write)
        (void)base_err_set(&p->write->outcome.err, rc, "conditional write: %s; %s%s", text,
                           repli_effect_describe(p->effect),
                           needed_other_dcs ? repli_round_advise(repl, &p->round, rc, false) : "");
    end_proposal(repl, p, rc);
}

static void on_deadline(struct repl *repl, struct repli_timer *timer)
{
    struct repli_proposal *p = BASE_CONTAINER(timer, struct repli_proposal, deadline);
    struct repl_outcome unused_outcome = {0};
    if (p->level_write && p->level_write->write.extended_ns > p->round.deadline_ns)
        p->round.deadline_ns = p->level_write->write.extended_ns;

    /* With several data centres, the first call comes at half the timeout and starts the probes. */
    if (p->write && !p->standing && p->effect == REPLI_EFFECT_NONE &&
        !repli_round_is_cut_off(repl, &p->round, &unused_outcome) &&
        p->round.deadline_ns <= repli_now(repl) &&
        repli_round_prolong_wait(repl, &p->round, p->started_ns)) {
        p->propose_by_ns = p->round.deadline_ns;
        p->must_renew = true;
    }

    if (p->round.deadline_ns > repli_now(repl)) {
        repli_timer_arm(repl, timer, p->round.deadline_ns);
        return;
    }
    if (p->memory.is_waiting && p->effect == REPLI_EFFECT_NONE) {
        fail_proposal(repl, p, BASE_E_OVERLOADED, REPLI_NO_READ_MEMORY);
        return;
    }
    if (p->write) {
        p->write->outcome.required = p->round.serial.required;
        p->write->outcome.received = repli_round_count_votes(&p->round, REPLI_VOTE_AGREED);
    }
    if (p->phase == PHASE_PREPARE || p->phase == PHASE_CONFIRM)
        release_promises(repl, p);

    const bool is_busy = p->write && p->write->spec.reports_busy && p->effect == REPLI_EFFECT_NONE;
    fail_proposal(repl, p, is_busy ? BASE_E_BUSY : BASE_E_TIMEOUT,
                  repli_round_describe_timeout(&p->round));
}

static void on_heartbeat(struct repl *repl, struct repli_timer *timer)
{
    const struct repli_proposal *p = BASE_CONTAINER(timer, struct repli_proposal, heartbeat);
    if (!is_counting_votes(p))
        return;

    repli_round_send_heartbeats(repl, &p->round, REPLI_PAXOS_HEARTBEAT_NS);
    repli_timer_arm_after(repl, timer, REPLI_PAXOS_HEARTBEAT_NS / REPLI_PAXOS_HEARTBEAT_COUNT);
}

static void on_retry(struct repl *repl, struct repli_timer *timer)
{
    struct repli_proposal *p = BASE_CONTAINER(timer, struct repli_proposal, retry_timer);
    const uint64_t wait_ns = repli_contention_queue_wait_ns(repl, &p->round);
    if (wait_ns)
        repli_timer_arm_after(repl, timer, wait_ns);
    else
        begin_round(repl, p);
}

/* Rounds. */

/* Returns whether a recovery round must run at LOCAL_SERIAL, because this node's acceptor holds a
 * value that was proposed at that level. Such a value was chosen or superseded by a majority of
 * this data centre only. A majority of the whole cluster need not overlap with that majority, so it
 * could complete a value that has been superseded. The exception is a range that is moving out of
 * this data centre altogether: its value is completed by a global majority. */
static bool holds_local_serial_value(struct repl *repl, const struct repli_round *round)
{
    const struct repli_instance *i = repli_instance_find(repl, &round->table_id, round->pkey);
    struct repli_value value;
    return i && i->accepted && repli_value_get(i->value_bytes, &value) && value.is_local &&
           repli_paxos_has_local_replica(repl, round->table_id, round->pkey);
}

/* Validates the request and plans the round with the current schema and ring. */
static int plan_round(struct repl *repl, struct repli_proposal *p, struct repl_outcome *outcome)
{
    struct base_reader in = base_reader(p->mutation);
    struct model_mutation m;

    if (!model_mutation_decode(&in, &m) || base_reader_left(&in) > 0 || !model_mutation_check(&m))
        return base_err_set(
            &outcome->err, BASE_E_INVALID,
            "a conditional write must consist of one valid mutation of a single partition");

    int64_t newest_us;
    (void)model_mutation_get_timestamp_range(&m, &p->round.since_us, &newest_us);
    p->round.pkey = m.pkey;
    p->round.table_id = m.table_id;
    p->round.has_client = p->write != NULL;

    const int level = !p->write || p->write->spec.consistency == BASE_CL_ANY
                          ? BASE_CL_ONE
                          : p->write->spec.consistency;
    const bool local = p->write
                           ? p->write->spec.local_serial
                           : p->is_for_local_client || holds_local_serial_value(repl, &p->round);
    BASE_TRY(repli_round_plan(repl, &p->round, &p->arena, level, local, outcome));
    return p->conditions.len ? model_conditions_check(p->conditions, p->round.table, &outcome->err)
                             : BASE_OK;
}

/* Returns the mutation for a PREPARE. The acceptors need only the keys of a large one. */
static struct base_slice get_footprint(const struct repl *repl, struct repli_proposal *p)
{
    struct base_reader in = base_reader(p->mutation);
    struct model_mutation m;
    if (p->mutation.len > REPLI_SMALL_BYTES_MAX && !p->footprint.len &&
        repl_has_feature(repl, REPL_FEATURE_SLOW_LINKS) && model_mutation_decode(&in, &m) &&
        model_overwrite_make_footprint(p->round.table, &m, false, &p->arena, &p->footprint) !=
            BASE_OK)
        p->footprint = p->mutation;

    /* A full disk admits deletions, which their footprint would disguise. */
    return p->footprint.len && p->footprint.len < p->mutation.len / 4 ? p->footprint : p->mutation;
}

static void send_prepare(struct repl *repl, struct repli_proposal *p, unsigned flags)
{
    flags |= (p->deep ? REPLI_PREPARE_DEEP : 0u) | (p->write ? REPLI_PREPARE_SUMMARY : 0u);
    p->must_renew = false;
    if (repli_round_prepare(repl, &p->round, flags, p->conditions, get_footprint(repl, p)) !=
        BASE_OK)
        fail_proposal(repl, p, BASE_E_NOMEM, "out of memory");
}

static void begin_round(struct repl *repl, struct repli_proposal *p)
{
    struct repl_outcome unused_outcome = {0};
    set_phase(repl, p, PHASE_PREPARE);
    p->holds = false;
    if (p->round.outdated && repl_epoch(repl) <= p->round.epoch) {
        set_phase(repl, p, PHASE_WAITING);
        repli_timer_arm_after(repl, &p->retry_timer, RETRY_NS);
        return;
    }
    if (repli_is_outdated(repl, p->round.epoch)) {
        repli_round_unplan(repl, &p->round);
        int rc = plan_round(repl, p, p->write ? &p->write->outcome : &unused_outcome);
        if (rc != BASE_OK) {
            const struct base_err why = p->write ? p->write->outcome.err : unused_outcome.err;
            fail_proposal(repl, p, rc, why.text);
            return;
        }
    }

    if (p->write && !repli_reserve(repl, &p->memory, repli_round_estimate_rows(repl, &p->round))) {
        set_phase(repl, p, PHASE_WAITING);
        repli_round_suspend(repl, &p->round);
        repli_timer_disarm(repl, &p->retry_timer);
        return;
    }

    repli_round_next_ballot(repl, &p->round);
    send_prepare(repl, p, p->waits ? REPLI_PREPARE_WAITS : 0u);
}

static void on_memory_granted(struct repl *repl, struct repl_reservation *memory)
{
    begin_round(repl, BASE_CONTAINER(memory, struct repli_proposal, memory));
}

static void schedule_retry(struct repl *repl, struct repli_proposal *p, uint64_t after_ns)
{
    repli_round_stop(repl, &p->round);
    set_phase(repl, p, PHASE_WAITING);
    repli_timer_arm_after(repl, &p->retry_timer, after_ns);
}

/* Gives a distant proposal the time for its ACCEPT, its write and its sync, and a spare round trip.
 * Load earns a proposal time in the same way. The wait for its turn would otherwise end in an
 * unknown outcome, and in an open value that blocks the partition until its recovery. No request
 * gets more than the configured timeout, on which recovery.c relies. */
static void postpone_deadline(struct repl *repl, struct repli_proposal *p)
{
    const uint64_t needed_ns = p->round.round_trip_ns ? 4 * repl->paxos->round_trip_ns : 0,
                   limit_ns = repl->config.conditional_timeout_ns;
    const uint64_t end_ns =
        repli_now(repl) +
        repli_stretch_for_load(repl, needed_ns < limit_ns ? needed_ns : limit_ns, limit_ns);
    if (repli_now(repl) <= p->propose_by_ns && p->round.deadline_ns < end_ns)
        p->round.deadline_ns = end_ns;
}

static void propose(struct repl *repl, struct repli_proposal *p, enum proposed proposed,
                    struct base_slice mutation)
{
    /* Invariant 2. The table of phases also ensures that these votes are promises. */
    BASE_ASSERT(repli_round_is_met(repl, &p->round, &p->round.serial, repli_vote_agreed));

    set_phase(repl, p, PHASE_ACCEPT);
    p->proposed = proposed;
    if (proposed == PROPOSED_OWN) {
        p->effect = REPLI_EFFECT_POSSIBLE;
        p->last_own_ballot = p->round.ballot;
        postpone_deadline(repl, p);
    }

    if (repli_round_send_value(repl, &p->round, REPL_VERB_PAXOS_ACCEPT, mutation) != BASE_OK) {
        release_promises(repl, p);
        fail_proposal(repl, p, BASE_E_NOMEM, "out of memory");
    }
}

/* Evaluating conditions. */

/* Ends a proposal that has nothing to write, because its conditions failed or its mutation is
 * empty. `current` holds the rows on which the conditions were evaluated. */
static void respond_with_result(struct repl *repl, struct repli_proposal *p, bool conditions_hold,
                                struct base_slice current)
{
    release_promises(repl, p);
    p->write->outcome.required = p->round.serial.required;
    p->write->outcome.received = repli_round_count_votes(&p->round, REPLI_VOTE_AGREED) +
                                 repli_round_count_votes(&p->round, REPLI_VOTE_ROWS_ONLY);
    p->write->current = current;
    if (!conditions_hold)
        (void)base_err_set(&p->write->outcome.err, BASE_E_CONDITION,
                           "the condition was not met; nothing was written");
    end_proposal(repl, p, conditions_hold ? BASE_OK : BASE_E_CONDITION);
}

/* Replaces *value, a mutation, with a copy that ends with the id of the proposal. */
static int append_id(struct repli_proposal *p, struct base_slice *value)
{
    const uint64_t scope = p->round.serial.local_only ? REPLI_PROPOSAL_ID_LOCAL : 0;
    struct base_buf copy;
    base_buf_init_in_arena(&copy, &p->arena, SIZE_MAX / 2);
    BASE_TRY(base_buf_reserve(&copy, value->len + REPLI_PROPOSAL_ID_LEN));
    base_buf_add_slice(&copy, *value);
    base_buf_add_le64(&copy, p->round.ballot | scope);
    *value = base_buf_view(&copy);
    return base_buf_end(&copy);
}

/* Sets *out to the value to propose: the mutation with its timestamps raised (invariant 3),
 * followed by the id of the proposal. */
static int make_value(struct repli_proposal *p, struct base_slice *out, struct base_err *err)
{
    const struct model_overwrite rule = {.time = MODEL_OVERWRITE_OWN_TIME,
                                         .floor_us = MODEL_TS_NONE};
    BASE_TRY(repli_round_raise_timestamps(&p->round, p->mutation, rule, &p->arena, out, err));
    /* A proposer stamps its own mutation with the round's epoch. If the table is truncated and a
     * recovery round completes the value afterwards, the stamp shows that the mutation predates the
     * TRUNCATE, so its rows do not come back. */
    struct base_buf stamped;
    base_buf_init_in_arena(&stamped, &p->arena, SIZE_MAX / 2);
    BASE_TRY(model_mutations_put_with_epoch(&stamped, *out, p->round.epoch));
    *out = base_buf_view(&stamped);
    return append_id(p, out);
}

/* Passes on the promised ballot, and the timestamp that the mutation would have been raised to. */
static int hand_over_ballot(struct repli_proposal *p, struct base_err *err)
{
    const struct model_overwrite rule = {.floor_us = MODEL_TS_NONE};
    struct base_slice raised;
    struct model_mutation m;
    BASE_TRY(repli_round_raise_timestamps(&p->round, p->mutation, rule, &p->arena, &raised, err));

    struct base_reader in = base_reader(raised);
    const bool is_decoded = model_mutation_decode(&in, &m);
    BASE_ASSERT(is_decoded && p->effect == REPLI_EFFECT_NONE);
    p->standing->newest_us = m.deletion.ts;
    p->standing->ballot = p->round.ballot;
    return BASE_OK;
}

/* Returns a hash of the replicas' host ids, which shows whether two rounds had the same replicas.
 * Returns 0 if the range is pending, that is, moving to other replicas. */
static uint64_t hash_replicas(const struct repli_round *round)
{
    uint64_t hash = 0;
    for (size_t i = 0; !round->range->move && i < round->vote_count; i++)
        hash += base_checksum(round->votes[i].host_id.bytes, sizeof round->votes[i].host_id.bytes);
    return hash;
}

/* Returns true if the promises show that no value, ours included, has been chosen since we first
 * proposed ours. A chosen value was accepted by a majority, which overlaps with the majority that
 * has now promised. So at least one promise would report its ballot, either as accepted or, in a
 * deep round, as done. The majorities are certain to overlap only if both rounds have the same
 * replicas. */
static bool is_nothing_chosen_since(struct repli_proposal *p)
{
    (void)repli_round_find_accepted(&p->round);
    return p->deep && p->own_replicas_hash && p->own_replicas_hash == hash_replicas(&p->round) &&
           p->round.found_accepted < p->first_own_ballot &&
           p->round.found_done < p->first_own_ballot;
}

/* Asks whether the promises still stand, before `current` is reported (invariant 5). */
static void confirm_promises(struct repl *repl, struct repli_proposal *p, struct base_slice current)
{
    struct base_slice empty;
    set_phase(repl, p, PHASE_CONFIRM);
    if (base_arena_copy(&p->arena, current, &p->current) != BASE_OK ||
        repli_make_empty_mutation(&p->arena, p->round.table_id, p->round.pkey, &empty) != BASE_OK ||
        repli_round_prepare(repl, &p->round, REPLI_PREPARE_CONFIRM, (struct base_slice){0},
                            empty) != BASE_OK)
        fail_proposal(repl, p, BASE_E_NOMEM, "out of memory");
}

/* Reports an unknown but final outcome: our mutation has either taken effect already or never
 * will. */
static void fail_as_superseded(struct repl *repl, struct repli_proposal *p)
{
    p->effect = REPLI_EFFECT_FINAL;
    fail_proposal(repl, p, BASE_E_UNKNOWN,
                  "interrupted by a concurrent write or a change of replicas");
}

/* Ends a proposal whose outcome cannot be determined: our mutation may have been written and then
 * overwritten (invariant 4). Requires promises from a majority that report no open value.
 *
 * A minority of the acceptors may still hold our mutation, and a later round could complete it
 * after the client has been given the error. To prevent that, an empty value is first chosen under
 * the current, higher ballot. That step is skipped if the promises show that our last ballot or a
 * later one has been chosen already. */
static void finalize_unknown_outcome(struct repl *repl, struct repli_proposal *p)
{
    struct base_slice empty;
    (void)repli_round_find_accepted(&p->round);
    if (p->round.found_done >= p->last_own_ballot ||
        p->round.found_accepted >= p->last_own_ballot) {
        release_promises(repl, p);
        fail_as_superseded(repl, p);
    } else if (repli_make_empty_mutation(&p->arena, p->round.table_id, p->round.pkey, &empty) ==
                   BASE_OK &&
               append_id(p, &empty) == BASE_OK) {
        propose(repl, p, PROPOSED_NO_OP, empty);
    } else {
        release_promises(repl, p);
        fail_proposal(repl, p, BASE_E_NOMEM, "out of memory");
    }
}

/* Evaluates the conditions on the rows of a majority, then proposes a value or responds to the
 * client. Without a majority of promises (`majority_promised` is false) nothing can be proposed,
 * but failed conditions are still reported. Returns true if the round must keep waiting for
 * promises. Otherwise `p` may have been freed. */
static bool evaluate_conditions(struct repl *repl, struct repli_proposal *p, bool majority_promised)
{
    const int64_t now_s = repli_now_s(repl);
    const struct model_merge_options options = {
        .keep_tombstones = true, .purge = {.now_s = now_s, .gc_before_s = INT64_MIN}};
    struct base_err err = {0};
    struct model_source *source = NULL;
    struct base_slice mutation = {0};
    struct repli_evaluation evaluation = {.conditions = p->conditions,
                                          .mutation = p->mutation,
                                          .table = p->round.table,
                                          .now_s = now_s,
                                          .only_reads = p->standing != NULL};
    struct base_reader in = base_reader(p->mutation);
    struct model_mutation m;
    const bool is_empty =
        p->standing || (model_mutation_decode(&in, &m) && model_mutation_is_empty(&m));

    base_buf_init(&evaluation.current, SIZE_MAX / 2);
    int rc = repli_round_merge_rows(&p->round, &p->arena, 0, &options, &source, &err);
    if (rc == BASE_OK) {
        rc = repli_lwt_evaluate(&evaluation, source, &err);
        source->ops->close(source);
    }

    const bool proposes = evaluation.holds && !is_empty,
               waits = proposes && !majority_promised && rc == BASE_OK;
    p->holds = evaluation.holds;
    if (rc == BASE_OK && proposes && majority_promised && p->effect == REPLI_EFFECT_NONE)
        rc = make_value(p, &mutation, &err);
    if (rc == BASE_OK && p->standing)
        rc = hand_over_ballot(p, &err);

    if (rc != BASE_OK) {
        release_promises(repl, p);
        fail_proposal(repl, p, rc, err.text[0] ? err.text : base_err_describe(rc));
    } else if (mutation.len) {
        p->own_mutation = mutation;
        p->first_own_ballot = p->round.ballot;
        p->own_replicas_hash = hash_replicas(&p->round);
        propose(repl, p, PROPOSED_OWN, mutation);
    } else if (proposes && majority_promised &&
               is_nothing_chosen_since(p)) { /* our ACCEPT was lost */
        propose(repl, p, PROPOSED_OWN, p->own_mutation);
    } else if (majority_promised && p->effect != REPLI_EFFECT_NONE && !is_empty) {
        finalize_unknown_outcome(repl, p);
    } else if (!proposes && !repli_round_has_equal_rows(&p->round)) {
        /* Safeguard NO_CONFIRMATION: A result from differing rows is reported only after a majority
         * has confirmed its promises, because the rows may predate and follow another round. */
        BASE_ASSERT(majority_promised);
        confirm_promises(repl, p, base_buf_view(&evaluation.current));
    } else if (!proposes) {
        respond_with_result(repl, p, evaluation.holds, base_buf_view(&evaluation.current));
    }

    base_buf_fini(&evaluation.current);
    return waits;
}

/* State transitions. */

/* Returns whether the round is at LOCAL_SERIAL and a majority of all replicas is not alive. */
static bool is_cut_off(const struct repl *repl, const struct repli_round *r)
{
    struct repli_requirement serial;
    struct repl_outcome outcome = {0};
    return r->serial.local_only &&
           repli_get_requirement(repl, r->placement, BASE_CL_SERIAL, false, &serial, NULL) ==
               BASE_OK &&
           repli_check_alive(repl, &serial, r->placement, r->range, true, &outcome) != BASE_OK;
}

/* Starts to resolve the transaction whose part `holder` has reported. Only the holder's data centre
 * can resolve a transaction at LOCAL_SERIAL. One at SERIAL needs all data centres, unless it has a
 * single partition and is thus no different from a lightweight transaction. */
static void resolve_part(struct repl *repl, const struct repli_round *r,
                         const struct repli_vote *holder, const struct repli_value *part)
{
    if (!part->is_local)
        repli_transaction_resolve(repl, part, part->partition_count == 1 && is_cut_off(repl, r));
    else if (base_slice_equal(r->placement->state->members[holder->member].dc, repl->config.dc))
        repli_transaction_resolve(repl, part, true);
}

/* Proposes the open value again under our ballot. `value` is its decoded form, and `last` is the
 * vote that reported it. */
static void complete_open_value(struct repl *repl, struct repli_proposal *p,
                                const struct repli_vote *last, const struct repli_value *value)
{
    /* Determine whether the open value is our own earlier proposal. If our value ends with a
     * proposal id, equal bytes prove that. Without an id, another client may have proposed an
     * identical mutation, so the ballot must be ours too. */
    const bool is_own =
        p->effect != REPLI_EFFECT_NONE && base_slice_equal(last->promise.value, p->own_mutation) &&
        (value->mutation.len < p->own_mutation.len || last->promise.accepted == p->last_own_ballot);

    struct base_slice mutation;
    int rc = base_arena_copy(&p->arena, last->promise.value, &mutation);
    if (rc == BASE_OK && value->is_local && !p->round.serial.local_only) {
        /* A global round is completing a LOCAL_SERIAL value, so acceptors in other data centres
         * will hold it too. Replace its id with one that is not marked as local. */
        mutation.len = value->mutation.len;
        rc = append_id(p, &mutation);
    }

    if (rc == BASE_OK)
        propose(repl, p, is_own ? PROPOSED_OWN : PROPOSED_OTHER, mutation);
    else
        fail_proposal(repl, p, BASE_E_NOMEM, "out of memory");
}

/* Continues after a majority has promised. Completes an open value if there is one, and otherwise
 * evaluates the client's conditions. */
static void majority_promised(struct repl *repl, struct repli_proposal *p)
{
    struct repli_value value = {0};
    const struct repli_vote *last = repli_round_find_accepted(&p->round);

    /* Safeguard NO_COMMON_BARRIER: A part is left to a resolver even if a majority has written it,
     * because the other parts may not be durable yet. */
    if (last && repli_value_get(last->promise.value, &value) && value.transaction.len) {
        resolve_part(repl, &p->round, last, &value);
        release_promises(repl, p);
        if (p->write)
            schedule_retry(repl, p, RETRY_NS);
        else
            end_proposal(repl, p, BASE_OK);
        return;
    }

    if (last && !p->write && !p->is_for_local_client && p->round.serial.local_only &&
        !value.is_local) {
        /* This recovery round has only a majority of the data centre, but the value was proposed at
         * SERIAL. The acceptor that holds it will complete it with a global majority. */
        release_promises(repl, p);
        end_proposal(repl, p, BASE_OK);
        return;
    }

    const bool open =
        last && !repli_round_is_met(repl, &p->round, &p->round.serial, repli_vote_written);
    if (open && !p->deep) {
        /* Safeguard NO_DONE_RECORD: Only a deep round completes a value, because only it shows
         * reliably whether the value is done or obsolete. The proposer's precedence carries
         * over to the new ballot. */
        p->deep = p->waits = true;
        begin_round(repl, p);
    } else if (open) {
        complete_open_value(repl, p, last, &value);
    } else if (!p->write) {
        const uint64_t ballot = last ? p->round.found_accepted : p->round.found_done;
        if (ballot)
            repli_round_notify_acceptors(repl, &p->round, ballot, true);
        repl->paxos->ended_transaction = p->transaction;
        release_promises(repl, p);
        end_proposal(repl, p, BASE_OK);
    } else if (!repli_round_has_current_rows(repl, &p->round)) {
        /* Safeguard NO_CURRENT_ROWS: The round starts again if its rows may lack a value that is
         * done. */
        repli_round_notify_acceptors(repl, &p->round, p->round.found_done, true);
        begin_round(repl, p);
    } else {
        (void)evaluate_conditions(repl, p, true);
    }
}

static void on_level_write_done(struct repl *repl, struct repli_level_write *w, bool is_level_met)
{
    struct repli_proposal *p = w->write.ctx; /* NULL if the proposal has ended */
    if (p) {
        p->level_write = NULL;
        p->write->outcome.required = w->write.outcome.required;
        p->write->outcome.received = w->write.outcome.received;
        if (is_level_met)
            end_proposal(repl, p, BASE_OK);
        else
            fail_proposal(repl, p, BASE_E_TIMEOUT,
                          "too few replicas acknowledged the commit for the consistency level");
    }

    base_shared_release(w->write.spec.bytes);
    free(w);
}

/* Writes our chosen mutation at the client's consistency level, and responds to the client when
 * that write completes. The acceptances alone are not enough in two cases. First, reads that do not
 * wait for accepted values may have to see the mutation. Second, fewer replicas than the level
 * needs may have accepted it. A replica that rejected the ballot, after a restart or a promise to a
 * competitor, still applies a plain write. `has_twin` is true if repli_paxos_commit() has started
 * its own write of the mutation (repl_write.has_twin). */
static void write_at_level(struct repl *repl, struct repli_proposal *p, bool has_twin)
{
    struct repli_value value;
    struct repli_level_write *w = calloc(1, sizeof *w);

    if (!w || !repli_value_get(p->round.value_bytes, &value)) {
        free(w);
        fail_proposal(repl, p, BASE_E_NOMEM, "out of memory");
        return;
    }

    repli_round_stop(repl, &p->round);
    repli_contention_queue_leave(repl, &p->round);
    repli_timer_disarm(repl, &p->retry_timer);
    set_phase(repl, p, PHASE_WRITING);
    p->level_write = w;

    w->done = on_level_write_done;
    w->write.ctx = p;
    w->write.spec = (struct model_write){.mutations = value.mutation,
                                         .mutation_count = 1,
                                         .bytes = base_shared_acquire(p->round.value),
                                         .consistency = p->round.level.consistency};
    w->write.has_twin = has_twin;
    repli_level_write_start(repl, w, repli_round_must_sync_first(&p->round));
}

/* Continues after a majority has accepted. Commits the value, and then responds to the client or,
 * if the value was another proposer's, starts the next round. `level_met` is true if the
 * acceptances also satisfy the client's consistency level. */
static void finish_accept(struct repl *repl, struct repli_proposal *p, bool level_met)
{
    BASE_ASSERT(p->phase == PHASE_ACCEPT);

    const bool is_being_written = repli_paxos_commit(repl, &p->round);
    if (p->write && p->proposed == PROPOSED_OWN && level_met &&
        !repli_round_must_write_first(repl, &p->round)) {
        p->write->outcome.required = p->round.serial.required;
        p->write->outcome.received = repli_round_count_votes(&p->round, REPLI_VOTE_AGREED);
        end_proposal(repl, p, BASE_OK);
    } else if (p->write && p->proposed == PROPOSED_OWN) {
        p->effect = REPLI_EFFECT_FINAL;
        write_at_level(repl, p, is_being_written);
    } else if (p->proposed == PROPOSED_NO_OP) {
        fail_as_superseded(repl, p);
    } else if (p->write) {
        /* We have completed another proposer's value, so start again with ours. The replicas
         * respond once they have written that value. */
        p->deep = false;
        begin_round(repl, p);
    } else {
        end_proposal(repl, p, BASE_OK);
    }
}

/* Handles a phase that can no longer reach a majority, usually by retrying with a higher ballot. */
static void on_rejected(struct repl *repl, struct repli_proposal *p)
{
    const bool has_competitor = repli_round_count_votes(&p->round, REPLI_VOTE_REFUSED) +
                                    repli_round_count_votes(&p->round, REPLI_VOTE_ROWS_ONLY) >
                                0;

    /* A promise's precedence may be shorter than the round trip to another data centre, so two
     * recovery rounds could preempt each other forever. A round that is rejected twice therefore
     * ends, and its acceptor starts another after a longer delay. */
    const bool yields = p->is_recovery && p->waits && repl->has_several_dcs;

    p->waits = true;
    if (p->phase == PHASE_ACCEPT && p->proposed == PROPOSED_OWN) {
        /* Our mutation is certainly not accepted anywhere only if this was its first ACCEPT and
         * every replica that was contacted has rejected it. */
        const unsigned possible_holders = repli_round_count_votes(&p->round, REPLI_VOTE_AGREED) +
                                          repli_round_count_votes(&p->round, REPLI_VOTE_REQUESTED) +
                                          repli_round_count_votes(&p->round, REPLI_VOTE_FAILED);
        if (p->round.ballot == p->first_own_ballot && possible_holders == 0)
            p->effect = REPLI_EFFECT_NONE;
        else
            p->deep = true;
    }

    struct base_err cause = {0};
    if (p->write && p->effect == REPLI_EFFECT_NONE &&
        repli_round_lacks_space(repl, &p->round, &p->write->outcome, &cause)) {
        release_promises(repl, p);
        fail_proposal(repl, p, BASE_E_NOSPACE, cause.text);
    } else if (!p->write && (!has_competitor || yields) && !p->round.outdated) {
        release_promises(repl, p);
        end_proposal(repl, p, BASE_E_UNAVAILABLE);
    } else {
        if (p->write && has_competitor)
            repli_contention_queue_enter(repl, &p->round, &p->retry_timer);
        const uint64_t wait_ns = repli_contention_queue_wait_ns(repl, &p->round);
        if (wait_ns)
            release_promises(repl, p);
        schedule_retry(repl, p,
                       wait_ns || (has_competitor && !p->round.outdated) ? wait_ns : RETRY_NS);
    }
}

/* Continues after a majority has promised. A recovery round also waits for the promise of the local
 * acceptor, and retries if that rejects the ballot. The round was started for the local acceptor's
 * value, which no other replica may hold. If the local acceptor is always the slowest, or after a
 * restart the only one to reject the ballot, a majority without it would report every time that
 * nothing is open, and the value would never be resolved. */
static void check_local_promise(struct repl *repl, struct repli_proposal *p)
{
    enum repli_vote_state own = REPLI_VOTE_NOT_REQUESTED;
    for (size_t i = 0; p->is_recovery && i < p->round.vote_count; i++)
        if (repli_is_self(repl, p->round.votes[i].host_id))
            own = p->round.votes[i].state;
    if (own == REPLI_VOTE_REFUSED) {
        release_promises(repl, p);
        schedule_retry(repl, p, RETRY_NS);
    } else if (p->must_renew) {
        send_prepare(repl, p, REPLI_PREPARE_CONFIRM | REPLI_PREPARE_PRECEDENCE);
    } else if (own != REPLI_VOTE_REQUESTED) {
        majority_promised(repl, p);
    }
}

/* Counts the votes and advances the proposal if its phase has succeeded or failed. */
static void check_votes(struct repl *repl, struct repli_round *r)
{
    struct repli_proposal *p = BASE_CONTAINER(r, struct repli_proposal, round);

    if (!is_counting_votes(p))
        return;

    const bool met = repli_round_is_met(repl, r, &r->serial, repli_vote_agreed);
    repli_timer_disarm(repl, &p->straggler_timer);
    if (p->phase == PHASE_PREPARE && met) {
        if (!p->deep && repli_round_awaits_more_promises(repl, r))
            repli_timer_arm_after(repl, &p->straggler_timer, r->round_trip_ns);
        else
            check_local_promise(repl, p);
        return;
    }

    if (p->phase == PHASE_CONFIRM && met) {
        respond_with_result(repl, p, p->holds, p->current);
        return;
    }

    /* Equal rows of a majority suffice to report failed conditions, even without its promises.
     *
     * Safeguard NO_CONFIRMATION: Differing rows do not suffice here.
     *
     * Safeguard NO_CURRENT_ROWS: The rows of that majority must be current. */
    if (p->phase == PHASE_PREPARE && repli_round_count_votes(r, REPLI_VOTE_ROWS_ONLY) &&
        !p->holds && p->effect == REPLI_EFFECT_NONE && !p->standing &&
        repli_round_is_met(repl, r, &r->serial, repli_vote_has_current_rows) &&
        repli_round_has_equal_rows(r) && !evaluate_conditions(repl, p, false))
        return;

    if (met) {
        const bool level_met = p->proposed != PROPOSED_OWN ||
                               repli_round_is_met(repl, r, &r->level, repli_vote_agreed);
        if (level_met || !repli_round_is_met(repl, r, &r->level, repli_vote_may_agree))
            finish_accept(repl, p, level_met);
    } else if (!repli_round_is_met(repl, r, &r->serial, repli_vote_may_agree)) {
        on_rejected(repl, p);
    } else if (p->standing && repli_round_count_votes(r, REPLI_VOTE_REFUSED)) {
        /* All clients of a database wait for its new leader, so the leader waits only briefly for
         * an unresponsive acceptor. It does wait, because the rejection may be due to an isolated
         * node that keeps raising its ballot. */
        repli_timer_arm_after(repl, &p->straggler_timer, STRAGGLER_NS);
    } else if (repli_round_is_met(repl, r, &r->serial, repli_vote_is_cast)) {
        if (p->phase == PHASE_PREPARE && repli_round_has_lost_nearby(repl, r)) {
            on_rejected(repl, p);
            return;
        }

        /* Giving up an ACCEPT can make the outcome unknown, whereas a PREPARE is just repeated. */
        const uint64_t wait_ns = p->phase == PHASE_ACCEPT ? REPLI_PAXOS_RECOVER_NS : STRAGGLER_NS;
        repli_timer_arm_after(repl, &p->straggler_timer, repli_paxos_stretch(repl, wait_ns));
    }
}

/* Gives up a phase whose result depends on a replica that may never respond. */
static void on_straggler_timer(struct repl *repl, struct repli_timer *timer)
{
    struct repli_proposal *p = BASE_CONTAINER(timer, struct repli_proposal, straggler_timer);
    if (p->phase == PHASE_PREPARE &&
        repli_round_is_met(repl, &p->round, &p->round.serial, repli_vote_agreed))
        check_local_promise(repl, p);
    else if (is_counting_votes(p))
        on_rejected(repl, p);
}

/* Starting a proposal. */

static struct repli_proposal *proposal_new(struct repl *repl)
{
    struct repli_paxos *subsystem = repl->paxos;
    struct repli_proposal *p = calloc(1, sizeof *p);
    if (!p)
        return NULL;
    p->round.on_response = check_votes;
    p->round.memory = &p->memory;
    p->memory.granted = on_memory_granted;
    base_arena_init(&p->arena);
    p->started_ns = repli_now(repl);
    p->deadline.fired = on_deadline;
    p->retry_timer.fired = on_retry;
    p->heartbeat.fired = on_heartbeat;
    p->round.heartbeat = &p->heartbeat;
    p->straggler_timer.fired = on_straggler_timer;
    LIST_INSERT_HEAD(&subsystem->proposals, p, link);
    subsystem->proposal_count++;
    return p;
}

/* Begins the first round. The wait for a ticket does not count towards the timeout. */
static void start_proposal(struct repl_ticket *ticket)
{
    struct repli_proposal *p = BASE_CONTAINER(ticket, struct repli_proposal, ticket);
    struct repl *repl = p->repl;

    const uint64_t deadline_ns = p->round.deadline_ns + (repli_now(repl) - p->started_ns);
    p->started_ns = repli_now(repl);
    p->round.deadline_ns = p->propose_by_ns = deadline_ns;
    repli_timer_arm(repl, &p->deadline,
                    repl->has_several_dcs ? (p->started_ns + deadline_ns) / 2 : deadline_ns);
    begin_round(repl, p);
}

static void on_refused(struct repl *repl, struct repli_timer *timer)
{
    fail_proposal(repl, BASE_CONTAINER(timer, struct repli_proposal, deadline), BASE_E_OVERLOADED,
                  "too many writers are waiting for the partition, so retry later");
}

/* Fails the proposal from a timer, because its client's callback may submit another ticket. */
static void refuse_proposal(struct repl_ticket *ticket)
{
    struct repli_proposal *p = BASE_CONTAINER(ticket, struct repli_proposal, ticket);
    p->deadline.fired = on_refused;
    repli_timer_arm_after(p->repl, &p->deadline, 0);
}

static void describe_proposal(const struct repl_ticket *ticket, struct repl_shed *out)
{
    const struct repli_proposal *p = BASE_CONTAINER(ticket, struct repli_proposal, ticket);
    strcpy(out->client, "writers of one partition");
    repl_shed_set_table(p->repl, p->round.table_id, out);
}

/* Starts a planned proposal, or makes it wait before it has sent anything. A loaded cluster
 * completes only a few rounds a second in one partition, which is less than the smallest limit of a
 * table admits. A partition with several proposals therefore becomes a class of overload control,
 * until none is left. The cluster's own writes are exempt, as are those with their own timeout. */
static void admit_proposal(struct repl *repl, struct repli_proposal *p)
{
    static const struct repl_ticket_ops ops = {start_proposal, refuse_proposal, describe_proposal};
    const struct repli_round *r = &p->round;

    p->repl = repl;
    if (!p->standing && !p->write->timeout_ns && !model_is_system_keyspace(r->table->keyspace) &&
        !model_is_database_table(r->table->name)) {
        struct repli_contention_queue *queue = p->queue = repli_contention_queue_find(repl, r);
        queue->needs_tickets =
            queue->client_count++ > 0 && (queue->needs_tickets || repl_is_loaded(repl));
    }
    if (!p->queue || !p->queue->needs_tickets) {
        start_proposal(&p->ticket);
        return;
    }

    const uint64_t class =
        base_checksum(&r->table_id, sizeof r->table_id) ^ (uint64_t)model_token_get(r->pkey.data);
    p->ticket =
        (struct repl_ticket){.ops = &ops, .class = class, .client = class, .is_serial = true};
    repl_ticket_submit(repl, &p->ticket);
}

void repli_proposal_start(struct repl *repl, struct repl_write *write, uint64_t deadline_ns)
{
    repli_proposal_acquire(repl, write, deadline_ns, NULL);
}

void repli_proposal_acquire(struct repl *repl, struct repl_write *write, uint64_t deadline_ns,
                            struct repli_standing *standing)
{
    const size_t cost =
        write->spec.condition.len + write->spec.mutations.len + REQUEST_OVERHEAD_BYTES;

    const bool admitted = repli_admit(repl, cost);
    struct repli_proposal *p = admitted ? proposal_new(repl) : NULL;
    if (!p) {
        if (admitted)
            repli_release_admission(repl, cost);
        base_err_set(&write->outcome.err, BASE_E_OVERLOADED, REPLI_WRITE_OVERLOADED);
        repli_write_refuse(repl, write, BASE_E_OVERLOADED);
        return;
    }

    p->admitted = cost;
    p->write = write;
    p->standing = standing;
    p->waits = standing != NULL;
    p->conditions = write->spec.condition;
    p->mutation = write->spec.mutations;

    const int rc = plan_round(repl, p, &write->outcome);
    if (rc != BASE_OK) {
        const struct base_err why = write->outcome.err;
        (void)base_err_set(&write->outcome.err, rc, "%s%s", why.text,
                           repli_round_advise(repl, &p->round, rc, false));
        p->write = NULL;
        proposal_free(repl, p);
        repli_write_refuse(repl, write, rc);
        return;
    }

    repl->client_requests++;
    p->round.deadline_ns = deadline_ns;
    admit_proposal(repl, p);
}

bool repli_paxos_recover_partition(struct repl *repl, const struct base_uuid *table_id,
                                   struct base_slice pkey, bool for_local_client)
{
    struct repl_outcome outcome = {0};
    struct repli_proposal *p;

    /* A second round would only preempt one that is moving a large value. */
    LIST_FOREACH (p, &repl->paxos->proposals, link)
        if (p->is_recovery && p->round.slow_count &&
            base_uuid_equal(p->round.table_id, *table_id) && base_slice_equal(p->round.pkey, pkey))
            return true;

    p = repl->paxos->proposal_count < REPLI_PAXOS_RECOVERIES_MAX ? proposal_new(repl) : NULL;
    if (!p)
        return false;

    int rc = repli_make_empty_mutation(&p->arena, *table_id, pkey, &p->mutation);
    p->deep = true;
    p->is_for_local_client = for_local_client;
    if (rc == BASE_OK)
        rc = plan_round(repl, p, &outcome);
    if (rc != BASE_OK) {
        proposal_free(repl, p);
        return false;
    }

    const struct repli_instance *i = repli_instance_find(repl, table_id, pkey);
    p->transaction = i ? i->transaction : (struct base_uuid){0};
    p->is_recovery = true;
    p->round.deadline_ns = p->started_ns + repl->config.conditional_timeout_ns;
    repli_timer_arm(repl, &p->deadline, p->round.deadline_ns);
    begin_round(repl, p);
    return true;
}

bool repli_paxos_is_recovering_transaction(const struct repl *repl, const struct repli_instance *i)
{
    if (repli_instance_is_part_of(i, repl->paxos->ended_transaction))
        return false;

    const struct repli_proposal *p = LIST_FIRST(&repl->paxos->proposals);
    while (p && !repli_instance_is_part_of(i, p->transaction))
        p = LIST_NEXT(p, link);
    return p != NULL;
}

void repli_proposals_close(struct repl *repl)
{
    for (struct repli_proposal *p; (p = LIST_FIRST(&repl->paxos->proposals)) != NULL;) {
        p->is_recovery = false;
        fail_proposal(repl, p, BASE_E_CLOSED, "this node is shutting down");
    }
}
