/* The Paxos acceptor (Lamport, "Paxos Made Simple"), with one instance per partition.
 *
 * On PREPARE the acceptor promises to reject lower ballots. It returns the requested rows and any
 * accepted value that it does not know to be written by a majority. On ACCEPT it stores the value
 * on disk until it learns that a majority has written it. The mutation reaches the table through a
 * plain write that follows (proposer.c), or through a hint or a repair.
 *
 * This file decides on each request and changes the instance. request.c decodes the requests and
 * sends the responses, and promise.c reads the rows that a promise returns.
 *
 * Invariants:
 *  1. No ballot lower than a promised one is accepted. Promises are held in memory, in the
 *     partition's instance if it has one and otherwise in `promises`. After a restart, `floor`
 *     stands for all earlier promises.
 *  2. No ballot above `reserved`, which is on disk, is promised.
 *  3. An accepted value is retained until DONE reports that a majority has written it, or until a
 *     higher ballot is accepted. In that case its proposer found the value, or it was not chosen.
 *     Either way, the local table has the rows of a chosen value before the acceptor forgets it,
 *     unless the next value repeats them (catch_up.c). The other replicas of a majority may have
 *     responded to a read or PREPARE before they had those rows.
 *  4. What a response reports about the accepted value is not newer than the rows in the response.
 *  5. A promise grants a lease. A PREPARE with a higher ballot waits for the lease to end or for
 *     the holder's next step, or receives the rows without a promise. A lower ballot is rejected at
 *     once. Only higher ballots wait for lower ones, so there is no deadlock (but see
 *     REPLI_PREPARE_HOLDS_LEASES).
 *  6. While a mutation is accepted but not written here, reads of its partition wait. A majority
 *     may have accepted it, in which case the client has been notified of success. The reads that
 *     repli_read_skips_paxos_wait() names are exempt.
 *  7. A promise reports a value as written only if that write is durable, because the proposer then
 *     replaces the value with its own.
 *  8. If its disk is full, or the table has reached a soft limit (replication/core/space.h), the
 *     acceptor refuses a PREPARE that carries the mutation, or else the ACCEPT. It never refuses a
 *     round that only completes earlier values, or the write of an accepted one.
 *  9. Nothing is promised during the lease of a standing ballot (standing.h), or while such a lease
 *     may exist unknown to this acceptor. The lease is not renewed while a PREPARE waits, or
 *     for an earlier epoch. */
#include <stdlib.h>

#include "model/database/messages.h"
#include "replication/core/space.h"
#include "replication/gossip/rollback.h"
#include "replication/paxos/acceptor_private.h"
#include "replication/paxos/standing.h"
#include "replication/replication.h"
#include "ring/members.h"

/* Promises are not written to disk one by one. The acceptor stores an upper limit for them, the
 * reservation, which it sets RESERVE_US ahead of the clock. After a restart, new ballots must
 * exceed the stored limit and are thus ahead of the clock too. For such a ballot the limit is set
 * only RESERVE_STEP_US above it, so that repeated restarts do not push ballots ever further into
 * the future. */
#define RESERVE_US UINT64_C(10000000)
#define RESERVE_STEP_US UINT64_C(500000)

/* Returns the highest ballot that this acceptor has promised, or may have promised and
 * forgotten. */
static uint64_t get_promised(const struct repl *repl, const struct repli_instance *i)
{
    return i->promised > repl->paxos->floor ? i->promised : repl->paxos->floor;
}

/* Rejects a ballot under invariant 1. */
static void reject_as_too_low(struct repl *repl, struct repli_paxos_request *request)
{
    const uint64_t promised = get_promised(repl, request->instance);
    repli_request_reject(repl, request, promised,
                         promised == request->instance->promised ? "it is too low"
                                                                 : "it is below the floor");
}

/* PREPARE. */

/* Records a promise to the resolver of another node's transaction. A coordinator that resolves its
 * own receives the highest such ballot instead (is_resolution_conclusive() in resolution.c). */
static void track_resolvers(struct repl *repl, struct repli_paxos_request *request)
{
    uint64_t *resolver = &repli_instance_get_slot(repl, request->instance)->resolver;
    const uint64_t floor = repl->paxos->floor;

    if (request->is_own_transaction)
        request->promise.resolver_ballot = *resolver > floor ? *resolver : floor;
    else if (*resolver < request->ballot)
        *resolver = request->ballot;
}

/* Copies the accepted value for a promise. Only a deep round proposes the value that it finds, so
 * the others get a large one without its changes. */
static int copy_value(struct repli_paxos_request *request, struct base_slice *out)
{
    const struct repli_instance *i = request->instance;
    struct repli_value value;
    struct base_buf brief;
    if (request->deep || i->mutation_len <= REPLI_SMALL_BYTES_MAX ||
        !repli_value_get(i->value_bytes, &value))
        return base_arena_copy(&request->arena, i->value_bytes, out);

    BASE_TRY(repli_make_empty_mutation(&request->arena, i->table_id, value.pkey, out));
    base_buf_init_in_arena(&brief, &request->arena, SIZE_MAX / 2);
    BASE_TRY(model_mutations_put_with_epoch(&brief, *out, value.epoch));
    base_buf_add(&brief, i->value_bytes.data + i->mutation_len,
                 i->value_bytes.len - i->mutation_len);
    *out = base_buf_view(&brief);
    return base_buf_end(&brief);
}

/* Grants the promise and responds with the rows. If `without_promise` is set, responds with the
 * rows only. */
static void respond_with_rows(struct repl *repl, struct repli_paxos_request *request,
                              bool without_promise)
{
    struct repli_instance *i = request->instance;
    int rc = BASE_OK;

    if (without_promise) {
        BASE_ASSERT(i->state != REPLI_VALUE_UNDECIDED); /* invariant 6 */
        request->promise = (struct repli_promise){
            .rows_only = true, .ballot = i->promised, .newest_us = MODEL_TS_NONE};
    } else {
        BASE_ASSERT(request->ballot >= i->promised);           /* invariant 1 */
        BASE_ASSERT(request->ballot <= repl->paxos->reserved); /* invariant 2 */
        i->promised = request->ballot;
        if (request->deep || !model_mutation_is_empty(&request->footprint))
            i->admitted = request->ballot; /* invariant 8 */
        i->lease_until_ns =
            repli_now(repl) +
            repli_paxos_stretch(repl, request->lease_ns ? request->lease_ns : REPLI_PAXOS_LEASE_NS);
        i->lease_ns = request->lease_ns;
        i->lease_priority = request->priority;
        /* Other recovery rounds would keep preempting a distant one, which needs a long time. */
        if (request->deep && request->lease_ns && request->priority == REPLI_PRIORITY_ORDINARY)
            i->beating = request->ballot;
        repli_instance_arm_timer(repl, i);
        request->promise = (struct repli_promise){.agreed = true,
                                                  .done = i->done,
                                                  .accepted = i->accepted,
                                                  .written = i->state == REPLI_VALUE_WRITTEN ||
                                                             i->state == REPLI_VALUE_PRUNED,
                                                  .newest_us = MODEL_TS_NONE};
        request->promise.is_partial =
            BASE_UNLIKELY(repl->is_abstaining) && !repli_paxos_may_vote(repl, i, false);
        if (request->priority == REPLI_PRIORITY_RESOLVER)
            track_resolvers(repl, request);
        if (i->accepted)
            rc = copy_value(request, &request->promise.value);
    }
    request->promise.is_partial |= repli_rollback_is_suspected(repl);

    if (rc == BASE_OK)
        repli_request_read_rows(repl, request);
    else
        repli_request_fail(repl, request, rc, "out of memory");
}

static bool is_abandoned(const struct repli_instance *i, uint64_t ballot)
{
    for (size_t n = 0; n < BASE_COUNT(i->abandoned_ballots); n++)
        if (i->abandoned_ballots[n] == ballot)
            return true;
    return false;
}

void repli_instance_abandon_ballot(struct repl *repl, struct repli_instance *i, uint64_t ballot)
{
    if (i->promised == ballot) {
        i->lease_until_ns = 0;
        return;
    }

    struct repli_paxos_request **at = &i->waiting_prepares;
    while (*at && (*at)->ballot != ballot)
        at = &(*at)->next;

    struct repli_paxos_request *request = *at;
    if (request) {
        *at = request->next;
        repli_request_reject(repl, request, i->promised, "its proposer has abandoned it");
    } else if (i->promised < ballot) {
        i->abandoned_ballots[i->abandoned_count++ % BASE_COUNT(i->abandoned_ballots)] = ballot;
        i->done_until_ns = repli_now(repl) + repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS);
    }
}

/* A write that raises `reserved`. Ballots are reserved in bulk so that a promise needs no disk
 * I/O. */
struct reserving {
    struct repl_store_op store_op;
    uint64_t upto;
    bool allows_long_leases;
    struct base_buf group;
};

/* Decides a PREPARE: fails or rejects it, makes it wait, returns only the rows, or promises. The
 * ring's placement epoch is the last epoch in which range ownership changed. */
static void try_promise(struct repl *repl, struct repli_paxos_request *request);

/* Completes the write of a reservation and frees it. The PREPAREs that waited for it are tried
 * again, or failed if the write failed. */
static void finish_reservation(struct repl_store_op *op)
{
    struct reserving *r = BASE_CONTAINER(op, struct reserving, store_op);
    struct repl *repl = op->repl;
    struct repli_paxos *subsystem = repl->paxos;
    struct repli_paxos_request *waiting_prepares = subsystem->awaiting_reservation;
    const int rc = r->store_op.rc;

    BASE_ASSERT(subsystem->reserving);
    subsystem->reserving = false;
    subsystem->awaiting_reservation = NULL;
    subsystem->awaiting_reservation_end = &subsystem->awaiting_reservation;
    if (rc == BASE_OK && r->upto > subsystem->reserved) {
        subsystem->reserved = r->upto;
        subsystem->allows_long_leases = r->allows_long_leases;
    }

    for (struct repli_paxos_request *next; waiting_prepares; waiting_prepares = next) {
        next = waiting_prepares->next;
        waiting_prepares->next = NULL;
        if (rc == BASE_OK && !repl->closing)
            try_promise(repl, waiting_prepares);
        else
            repli_request_fail(repl, waiting_prepares, rc == BASE_OK ? BASE_E_CLOSED : rc,
                               op->err.text);
    }

    base_buf_fini(&r->group);
    free(r);
}

/* Starts a write that raises the reservation beyond `ballot`, unless one is in flight. */
static void reserve_ballots(struct repl *repl, uint64_t ballot)
{
    struct repli_paxos *subsystem = repl->paxos;
    if (subsystem->reserving)
        return;

    struct reserving *r = calloc(1, sizeof *r);
    if (!r)
        return; /* The requests wait for the next reservation or time out. */
    r->upto = (uint64_t)repli_now_us(repl) + RESERVE_US;
    if (r->upto < ballot + RESERVE_STEP_US)
        r->upto = ballot + RESERVE_STEP_US;

    r->allows_long_leases = subsystem->long_leases_until_ns > repli_now(repl);
    subsystem->allows_long_leases &= r->allows_long_leases;
    base_buf_init(&r->group, SIZE_MAX);
    r->store_op.rc = repli_paxos_put_reserved(&r->group, r->upto, r->allows_long_leases);
    subsystem->reserving = true;
    repli_store_write(repl, &r->store_op, &r->group, 1, REPL_DURABLE_SYNCED, finish_reservation);
}

/* Returns whether the local rows are inconclusive, because a value that may have been chosen is not
 * written here, or because the value is a part (one partition's share) of a multi-partition
 * transaction that is not yet complete in all its partitions. */
static bool has_inconclusive_rows(const struct repli_instance *i)
{
    return i->state == REPLI_VALUE_UNDECIDED || repli_instance_is_part(i);
}

/* Returns whether PREPAREs must wait until the accepted value is written or its recovery starts.
 * They do not wait again after that recovery has failed. It may need a data centre that is lost,
 * whereas a proposer at LOCAL_SERIAL can complete the value without it. */
static bool awaits_completion(const struct repl *repl, const struct repli_instance *i)
{
    return has_inconclusive_rows(i) && !i->recovering && !i->is_overdue &&
           i->recover_at_ns > repli_now(repl);
}

/* Returns whether even a deep PREPARE waits for the lease, because its holder is a resolver or is
 * known to be alive. */
static bool is_firmly_leased(const struct repl *repl, const struct repli_instance *i)
{
    return i->lease_until_ns > repli_now(repl) &&
           (i->lease_priority == REPLI_PRIORITY_RESOLVER || i->beating == i->promised);
}

/* Returns the reason why the PREPARE must wait even if the lease is free, or NULL if there is none.
 *
 * A deep PREPARE is sent to complete an accepted value, so it normally does not wait for one. It
 * does wait for a recent part of another coordinator's transaction, which is probably still running
 * and would be aborted. A coordinator that resolves its own transaction does not wait for that
 * either: it may not learn whether the transaction has committed once other nodes resolve it
 * too. */
static const char *find_blocker(const struct repl *repl, const struct repli_instance *i,
                                const struct repli_paxos_request *request)
{
    const bool is_fresh = repli_instance_is_part(i) && i->fresh_until_ns > repli_now(repl) &&
                          i->accepted != request->previous_ballot && !request->is_own_transaction;

    if (i->is_claimed)
        return "a write without Paxos is in progress";
    if (!STAILQ_EMPTY(&i->waiting_accepts))
        return "an ACCEPT is waiting";
    if (repli_rollback_is_checking(repl))
        return "this node is checking for a rollback";

    /* Safeguard NO_ACCEPTOR_LEASE: The acceptor promises nothing while a leader may hold a lease,
     * because that leader answers reads from memory (invariant 9). */
    if (repli_instance_get_leader_until(repl, i) > repli_now(repl))
        return "a leader may hold a lease";
    return awaits_completion(repl, i) && (!request->deep || is_fresh) ? "a value is open" : NULL;
}

/* Returns whether the PREPARE is distant (distance.c), and no other such PREPARE waits. It keeps
 * its place in the queue, because rows without a promise would cost it a round trip, after which
 * the lease would be taken again. Further ones do get the rows, in case their conditions fail. */
static bool is_first_distant(const struct repli_instance *i,
                             const struct repli_paxos_request *request)
{
    const struct repli_paxos_request *other = request->lease_ns ? i->waiting_prepares : NULL;
    while (other && !other->lease_ns)
        other = other->next;
    return request->lease_ns && !other;
}

/* Returns whether a PREPARE waits if the lease is taken. Otherwise it takes the lease over, or
 * receives only the rows. */
static bool waits_for_lease(const struct repl *repl, const struct repli_instance *i,
                            const struct repli_paxos_request *request)
{
    if (!request->deep)
        return request->waits || has_inconclusive_rows(i) || is_first_distant(i, request);

    /* Neither a recovery round nor a resolver overtakes a distant proposer whose ACCEPT is due.
     * After its lease they must not wait, because the PREPAREs ahead of them wait for their
     * work. */
    if (i->distant_lease_ns && i->lease_until_ns > repli_now(repl) &&
        i->lease_ns > REPLI_PAXOS_LEASE_NS && i->accepted < i->promised &&
        i->lease_priority == REPLI_PRIORITY_ORDINARY && !request->is_own_transaction &&
        request->previous_ballot != i->promised)
        return true;
    return request->waits || (is_firmly_leased(repl, i) && !request->is_own_transaction &&
                              request->previous_ballot != i->promised);
}

/* Returns whether the request holds leases in other partitions and would wait for a priority that
 * is at least its own, which could deadlock. */
static bool must_yield(const struct repl *repl, const struct repli_instance *i,
                       const struct repli_paxos_request *request)
{
    if (!request->holds_leases || request->is_own_transaction ||
        (request->deep && request->previous_ballot == i->promised))
        return false;

    for (const struct repli_paxos_request *ahead = i->waiting_prepares;
         ahead && ahead->ballot < request->ballot; ahead = ahead->next)
        if (ahead->priority >= request->priority)
            return true;
    return i->lease_until_ns > repli_now(repl) && i->lease_priority >= request->priority;
}

/* Returns whether another proposer holds the lease or is waiting with a lower ballot. */
static bool is_lease_taken(const struct repl *repl, const struct repli_instance *i,
                           const struct repli_paxos_request *request)
{
    return i->lease_until_ns > repli_now(repl) ||
           (i->waiting_prepares && i->waiting_prepares->ballot < request->ballot);
}

/* Inserts the PREPARE into the instance's waiting list, in ballot order. */
static void wait_for_lease(struct repli_instance *i, struct repli_paxos_request *request)
{
    struct repli_paxos_request **at = &i->waiting_prepares;
    while (*at && (*at)->ballot < request->ballot)
        at = &(*at)->next;
    request->next = *at;
    *at = request;
}

static void try_promise(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_paxos *subsystem = repl->paxos;
    struct repli_instance *i = request->instance;
    const uint64_t promised_ballot = get_promised(repl, i);

    if (request->ballot > promised_ballot && (request->in || request->vote))
        repli_standing_interrupt(repl, i, REPLI_BY_PREPARE);

    /* The load of a large transaction can delay the holder of a short lease, whose outcome would
     * become unknown if it lost the lease. The lease is therefore extended, but only once. */
    if (request->priority == REPLI_PRIORITY_LARGE && i->lease_until_ns &&
        i->lease_ns <= REPLI_PAXOS_LEASE_NS) {
        i->lease_ns = REPLI_PAXOS_PAUSE_NS;
        i->lease_until_ns += repli_paxos_scale(repl, i->lease_ns - REPLI_PAXOS_LEASE_NS);
    }

    const char *blocker = find_blocker(repl, i, request);
    if (request->in ? repli_is_expired(repl, request->in) : !request->vote) {
        repli_request_fail(repl, request, BASE_E_TIMEOUT, ""); /* expired or cancelled */
    } else if (request->epoch < repl->ring->placement_epoch) {
        /* Safeguard NO_PLACEMENT_EPOCH: A PREPARE that has waited is refused if the replicas have
         * changed meanwhile. */
        repli_request_fail(repl, request, BASE_E_STALE,
                           "range ownership changed after the request was planned");
    } else if (request->ballot <= promised_ballot) {
        reject_as_too_low(repl, request);
    } else if (is_abandoned(i, request->ballot)) {
        repli_request_reject(repl, request, promised_ballot, "its proposer has abandoned it");
    } else if (must_yield(repl, i, request)) {
        request->promise =
            (struct repli_promise){.rows_only = true, .has_pages = true, .ballot = i->promised};
        repli_request_respond(repl, request, "waiting could deadlock");
    } else if (blocker || (is_lease_taken(repl, i, request) && waits_for_lease(repl, i, request))) {
        repli_request_set_phase(repl, request, REQUEST_AWAITS_LEASE,
                                blocker ? blocker : "another proposer has the lease");
        wait_for_lease(i, request);
        repli_instance_arm_timer(repl, i);
    } else if (!request->deep && is_lease_taken(repl, i, request) && request->read_spec.len) {
        respond_with_rows(repl, request, true);
    } else if (request->ballot > subsystem->reserved) {
        /* Safeguard NO_RESERVATION: A ballot is promised only once the reservation on disk covers
         * it, so that a restart cannot undo the promise (invariant 2). */
        repli_request_set_phase(repl, request, REQUEST_AWAITS_RESERVATION, "the ballot is new");
        *subsystem->awaiting_reservation_end = request;
        subsystem->awaiting_reservation_end = &request->next;
        reserve_ballots(repl, request->ballot);
    } else {
        respond_with_rows(repl, request, false);
    }
}

/* Leases. */

/* Offers the free lease to the waiting PREPAREs in ballot order, until one takes it. If the
 * partition has just been written (`changed`), the remaining ones receive the new rows without a
 * promise instead of waiting further. Most of their proposers will find that their conditions now
 * fail, and then need no promise. Under load, those that have asked to wait continue to do so. */
void repli_instance_grant_next_lease(struct repl *repl, struct repli_instance *i, bool changed)
{
    repli_instance_resume_accepts(repl, i, 0, BASE_OK);

    struct repli_paxos_request **at = &i->waiting_prepares;
    size_t left = 0; /* bounds the loop, since a request may be requeued */
    for (const struct repli_paxos_request *request = i->waiting_prepares; request;
         request = request->next)
        left++;

    i->busy++; /* keeps the instance allocated */
    i->recheck_ns = 0;

    while (*at && left > 0 && i->lease_until_ns <= repli_now(repl)) {
        struct repli_paxos_request *request = *at;
        if (find_blocker(repl, i, request)) {
            at = &request->next;
            continue;
        }
        *at = request->next;
        request->next = NULL;
        left--;
        try_promise(repl, request);
        at = &i->waiting_prepares;
    }

    struct repli_paxos_request *others =
        changed && !awaits_completion(repl, i) ? i->waiting_prepares : NULL;
    if (others)
        i->waiting_prepares = NULL;
    for (struct repli_paxos_request *next; others; others = next) {
        next = others->next;
        others->next = NULL;
        /* A deep round or a transaction still needs a promise. Under load, a proposer has time
         * for only a few turns, so it must not lose its place. */
        others->waits &= others->deep || others->has_reads || repl_is_loaded(repl);
        try_promise(repl, others);
    }

    i->busy--;
    repli_instance_arm_timer(repl, i);
    repli_instance_free_if_idle(repl, i);
}

/* The time of a heartbeat replaces those that were derived from the size of the transaction, so it
 * may also shorten them. */
static void apply_heartbeat(struct repl *repl, struct repli_instance *i, uint64_t ballot,
                            uint64_t end_ns, bool is_being_resolved)
{
    if (i->promised == ballot && i->done < ballot &&
        (i->accepted < ballot || i->state == REPLI_VALUE_UNDECIDED)) {
        i->beating = ballot;
        i->lease_until_ns = end_ns;
    }
    if (i->accepted == ballot || is_being_resolved) {
        repli_instance_schedule_recovery(repl, i, repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS));
        i->recover_at_ns += end_ns - repli_now(repl) - i->recovery_delay_ns;
    }
    if (i->accepted == ballot)
        i->fresh_until_ns = end_ns;

    repli_instance_arm_timer(repl, i);
    repli_instance_free_if_idle(repl, i);
}

void repli_instance_on_heartbeat(struct repl *repl, struct repli_instance *named, uint64_t ballot,
                                 uint64_t ns, bool is_for_all)
{
    const uint64_t end_ns = repli_now(repl) + repli_paxos_scale(repl, ns);
    const bool is_resolver =
        named->promised == ballot && named->lease_priority == REPLI_PRIORITY_RESOLVER;
    const struct base_uuid id = repli_instance_get_transaction(named);

    apply_heartbeat(repl, named, ballot, end_ns, false);
    if (!is_for_all)
        return;

    /* A resolver follows the pace of its link, so it may not have reached all parts yet. */
    BASE_HASH_FOREACH (struct repli_instance, i, &repl->paxos->instances, by_key) {
        const bool is_being_resolved = is_resolver && repli_instance_is_part_of(i, id);
        if (i->promised == ballot || i->accepted == ballot || is_being_resolved)
            apply_heartbeat(repl, i, ballot, end_ns, is_being_resolved);
    }
}

/* Returns whether no request waits for the accepted value, while newer values keep arriving. Its
 * proposer is then probably delayed by load, to which a recovery round would add. */
static bool is_probably_delayed(const struct repl *repl, const struct repli_instance *i)
{
    return !i->reads && !i->waiting_prepares && repli_now(repl) < repl->paxos->busy_until_ns &&
           repli_now(repl) < i->first_accepted_ns + REPLI_PAXOS_RECOVER_MAX_NS / 2;
}

/* Returns whether a recovery round would only disturb a resolution, would only repeat a write whose
 * view updates may take long, or could not start now. */
static bool must_postpone_recovery(const struct repl *repl, const struct repli_instance *i)
{
    return (i->state == REPLI_VALUE_UNDECIDED && i->progress == REPLI_UPDATES_VIEWS) ||
           is_firmly_leased(repl, i) || repli_transaction_is_resolving(repl, i) ||
           (repli_instance_is_part(i) &&
            (repl->paxos->proposal_count >= REPLI_PAXOS_RECOVERIES_MAX ||
             repli_paxos_is_recovering_transaction(repl, i)));
}

/* Runs when a lease ends or an accepted value is overdue. For an overdue value it starts a recovery
 * round, or drops the value if this node no longer replicates the partition. It then serves the
 * waiting PREPAREs. */
void repli_instance_on_timer(struct repl *repl, struct repli_timer *timer)
{
    struct repli_instance *i = BASE_CONTAINER(timer, struct repli_instance, timer);
    const bool is_due = i->accepted && i->recover_at_ns <= repli_now(repl);

    if (i->is_done_unrecorded)
        repli_paxos_notify_done(repl, repl->config.host_id, i->done, &i->table_id,
                                repli_instance_pkey(i), true);

    i->busy++;
    if (is_due && !repli_instance_is_locally_replicated(repl, i)) {
        repli_instance_schedule_recovery(repl, i, 2 * i->recovery_delay_ns);
        repli_instance_drop_value(repl, i);
    } else if (is_due && !i->recovering &&
               (is_probably_delayed(repl, i) || must_postpone_recovery(repl, i))) {
        i->recover_at_ns = repli_now(repl) + REPLI_PAXOS_LEASE_NS;
    } else if (is_due && !i->recovering) {
        repli_instance_schedule_recovery(repl, i, 2 * i->recovery_delay_ns);
        i->recovering = true;
        i->is_overdue = !i->allowance_ns;
        i->lease_until_ns = 0;
        if (!repli_paxos_recover_partition(repl, &i->table_id, repli_instance_pkey(i), false))
            i->recovering = false;
    }
    i->busy--;
    repli_instance_grant_next_lease(repl, i, false);
}

void repli_instance_on_recovery_done(struct repl *repl, const struct base_uuid *table_id,
                                     struct base_slice pkey)
{
    struct repli_instance *i = repli_instance_find(repl, table_id, pkey);
    if (!i)
        return;
    i->recovering = false;
    repli_instance_grant_next_lease(repl, i, false);
}

/* ACCEPT. */

/* Returns whether this acceptor may grant a lease of more than the usual length. If only the
 * flag on disk is missing (repli_paxos.allows_long_leases), it starts to write that.
 *
 * Safeguard NO_LONG_WAIT: A long lease is granted only once that flag is durable, because the flag
 * makes the next start wait for such a lease. */
static bool may_grant_long_lease(struct repl *repl, uint64_t length_ns)
{
    if (length_ns > model_db_get_longest_lease_ns(repl->has_several_dcs))
        return false;

    if (!repl->paxos->allows_long_leases)
        reserve_ballots(repl, repl->paxos->reserved);
    return repl->paxos->allows_long_leases;
}

/* Promises a standing ballot, which a majority has promised or is about to, and grants its
 * lease. */
static void promise_standing_ballot(struct repl *repl, struct repli_paxos_request *request,
                                    uint64_t ballot)
{
    struct repli_instance *i = request->instance;
    i->promised = i->standing_ballot = ballot;
    i->leader = request->in ? request->in->message.sender : repl->config.host_id;
    i->lease_until_ns = 0;
    if (request->in)
        repli_standing_interrupt(repl, i, REPLI_BY_LEADER);

    const bool follows = request->in && repl->has_several_dcs;
    i->followed_until_ns = follows ? repli_now(repl) + REPLI_STANDING_IDLE_NS : 0;

    const uint64_t asked_ns = request->value.lease_ms * UINT64_C(1000000);
    request->promise.is_leased = !i->waiting_prepares && request->epoch == repl_epoch(repl) &&
                                 (!asked_ns || may_grant_long_lease(repl, asked_ns));
    if (request->promise.is_leased) {
        /* Safeguard NO_LATEST_END: A short lease must not cut off a long one that was granted
         * before it. */
        const uint64_t end_ns = repli_precise_now(repl) + (asked_ns ? asked_ns : MODEL_DB_LEASE_NS);
        i->standing_epoch = request->epoch;
        i->leader_until_ns = end_ns > i->leader_until_ns ? end_ns : i->leader_until_ns;
    }

    /* A leader in another data centre needs longer than the usual recovery delay to write. */
    if (asked_ns && request->verb == REPL_VERB_PAXOS_CHAIN && i->recover_at_ns < i->leader_until_ns)
        i->recover_at_ns += i->leader_until_ns - repli_now(repl);
    repli_instance_arm_timer(repl, i);
}

/* Ends the lease of a standing ballot.
 *
 * Safeguard NO_RELEASE_BALLOT: A RELEASE has no effect if a later ballot has renewed the lease,
 * because the RELEASE may have been delayed. */
static void handle_release(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;
    if (i->standing_ballot <= request->ballot)
        i->leader_until_ns = 0;
    repli_instance_grant_next_lease(repl, i, false);
    repli_request_reject(repl, request, 0, "a release gets no vote");
}

/* Responds to an ACCEPT whose value the store has synced, or has failed to. */
static void on_value_stored(struct repl_store_op *op)
{
    struct repli_paxos_request *request = BASE_CONTAINER(op, struct repli_paxos_request, store_op);
    struct repl *repl = op->repl;
    if (op->rc != BASE_OK) {
        repli_request_fail(repl, request, op->rc, op->err.text);
        return;
    }

    repli_paxos_record_accept_latency(repl, repli_now(repl) - request->accepted_ns);
    repli_rollback_note_vote(repl);

    /* Safeguard NO_PARTIAL_ACCEPTANCE: A partial vote allows no early reply. */
    if (request->verb == REPL_VERB_PAXOS_CHAIN && !request->promise.is_partial) {
        request->instance->chained = request->ballot;
        repl->paxos->on_chained(repl);
    }
    repli_request_respond(repl, request, "the value is stored");
}

/* Handles an ACCEPT: rejects a superseded ballot, or stores the value and responds once it is
 * synced. A CHAIN also promises the next ballot, and a RENEW stores nothing. */
static void handle_accept(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;
    const bool is_standing = request->verb != REPL_VERB_PAXOS_ACCEPT;
    request->promise = (struct repli_promise){.agreed = true, .newest_us = MODEL_TS_NONE};

    /* The DONE notification for this ballot arrived before the ACCEPT, so a majority has already
     * written the value. The ACCEPT is acknowledged but not stored: storing it would make reads
     * wait for a round that has ended. */
    if (request->ballot == i->done && !is_standing) {
        repli_request_respond(repl, request, "the round is done already");
        return;
    }

    /* Safeguard NO_RESERVATION: A ballot up to `floor` is refused, because a higher one may have
     * been promised before the restart (invariant 1). */
    if (request->ballot < i->promised || request->ballot <= repl->paxos->floor ||
        (is_standing && request->ballot <= i->done)) {
        reject_as_too_low(repl, request);
        return;
    }

    /* Safeguard NO_PARTIAL_ACCEPTANCE: After a rollback, a standing ballot is refused unless it is
     * the one that was last promised here. It needs no new PREPARE, and a forgotten promise may
     * have superseded it. */
    if (is_standing && request->ballot != i->promised && repli_rollback_is_suspected(repl)) {
        repli_request_fail(repl, request, BASE_E_BUSY,
                           "this node may have forgotten a later promise");
        return;
    }

    /* Safeguard NO_PARTIAL_ACCEPTANCE: After a rollback, every vote is partial. The request, or the
     * PREPARE of its standing ballot, may have been in flight since before a forgotten promise. */
    request->promise.is_partial = repli_rollback_is_suspected(repl);

    const uint64_t next_ballot = request->ballot + REPLI_BALLOT_NODE_SLOTS;
    if (is_standing && next_ballot > repl->paxos->reserved) {
        /* Safeguard NO_RESERVATION: A CHAIN promises the next ballot, so the reservation must cover
         * that ballot too (invariant 2). */
        reserve_ballots(repl, next_ballot);
        repli_request_fail(repl, request, BASE_E_BUSY, "the ballot has not been reserved yet");
        return;
    }
    if (request->verb == REPL_VERB_PAXOS_RENEW) {
        promise_standing_ballot(repl, request, request->ballot);
        repli_request_respond(repl, request, "the standing ballot is renewed");
        return;
    }

    repli_request_set_phase(repl, request, REQUEST_STORES, "no higher ballot was promised");
    int rc = repli_paxos_put_accepted(&request->group, &i->table_id, repli_instance_pkey(i),
                                      request->ballot, request->value_bytes);
    if (rc == BASE_OK && !repli_instance_accept(repl, i, request->ballot, request->shared,
                                                request->value_bytes, &request->value))
        rc = BASE_E_NOMEM;

    /* Safeguard NO_NEXT_PROMISE: A CHAIN promises the leader's next ballot in the same step, so
     * that no other proposer can have a value chosen between the two ballots. */
    if (is_standing)
        promise_standing_ballot(repl, request, next_ballot);
    else
        repli_standing_interrupt(repl, i, REPLI_BY_ACCEPT);

    request->store_op.rc = rc;
    request->store_op.accepted_epoch = request->epoch;
    request->accepted_ns = repli_now(repl);
    repli_store_write(repl, &request->store_op, &request->group, 1, REPL_DURABLE_SYNCED,
                      on_value_stored);
}

static bool holds_mutation(const struct repli_instance *i, struct base_slice mutation)
{
    return i->accepted &&
           base_slice_equal(base_slice(i->value_bytes.data, i->mutation_len), mutation);
}

/* Returns whether handle_accept() would forget a value that is not written here (invariant 3). */
static bool would_forget_value(const struct repli_paxos_request *request)
{
    const struct repli_instance *i = request->instance;
    return (request->verb == REPL_VERB_PAXOS_ACCEPT || request->verb == REPL_VERB_PAXOS_CHAIN) &&
           i->state == REPLI_VALUE_UNDECIDED && request->ballot >= i->promised &&
           !holds_mutation(i, request->value.mutation);
}

uint64_t repli_instance_get_waiting_ballot(const struct repli_instance *i, bool *is_local)
{
    const struct repli_paxos_request *first = STAILQ_FIRST(&i->waiting_accepts);
    *is_local = first && first->value.is_local;
    return first ? first->ballot : 0;
}

static void dispatch_request(struct repl *repl, struct repli_paxos_request *request);
static void mark_written(struct repl *repl, struct repli_instance *i);

/* Handles a request that has waited as if it had just arrived, because the ring or the schema may
 * have changed. The caller keeps the instance allocated. */
static void resume_accept(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;
    const uint64_t written_ballot = request->is_written ? request->ballot : 0;
    struct base_err err = {0};

    const int rc = repli_request_decode(repl, request, &err);
    if (rc == BASE_OK)
        dispatch_request(repl, request);
    else
        repli_request_fail(repl, request, rc, err.text);

    if (i->state == REPLI_VALUE_UNDECIDED && i->accepted == written_ballot)
        mark_written(repl, i);
}

void repli_instance_resume_accepts(struct repl *repl, struct repli_instance *i, uint64_t ballot,
                                   int rc)
{
    i->busy++;
    for (struct repli_paxos_request *request;
         !repl->closing && (request = STAILQ_FIRST(&i->waiting_accepts)); ballot = 0) {
        /* Safeguard NO_CATCH_UP_BEFORE_REPLACING: A request may replace an undecided value only
         * after a catch-up for its own ballot has succeeded. */
        const bool is_blocked =
            would_forget_value(request) && (rc != BASE_OK || request->ballot != ballot);
        if (is_blocked && rc == BASE_OK && repli_instance_catch_up(repl, i))
            break;

        STAILQ_REMOVE_HEAD(&i->waiting_accepts, accept_link);
        if (is_blocked)
            repli_request_fail(repl, request, BASE_E_BUSY,
                               "cannot fetch the rows of the previous value");
        else
            resume_accept(repl, request);
    }
    i->busy--;
}

/* Dispatch. */

/* Handles a PREPARE. Answers a confirmation at once. Otherwise it releases the proposer's previous
 * ballot and tries to promise the new one. */
static void handle_prepare(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;
    const uint64_t ballot = request->ballot;
    if (repl->has_several_dcs && i->distant_lease_ns < request->lease_ns)
        i->distant_lease_ns =
            request->lease_ns < REPLI_PAXOS_PAUSE_NS ? request->lease_ns : REPLI_PAXOS_PAUSE_NS;

    if (request->is_confirmation && request->lease_ns) {
        if (i->promised == ballot && i->accepted < ballot && i->done < ballot &&
            repl->paxos->floor < ballot && ballot <= repl->paxos->reserved)
            respond_with_rows(repl, request, false);
        else
            repli_request_reject(repl, request, i->promised, "the promise cannot be renewed");
        return;
    }

    if (request->is_confirmation) {
        request->promise = (struct repli_promise){.agreed = i->promised == ballot,
                                                  .is_partial = repli_rollback_is_suspected(repl),
                                                  .ballot = i->promised,
                                                  .newest_us = MODEL_TS_NONE};
        repli_request_respond(repl, request, "it asks whether the promise stands");
        return;
    }

    if (request->deep && request->previous_ballot &&
        request->previous_ballot == request->instance->promised) {
        request->waits = false; /* the proposer keeps its lease */
    } else if (request->previous_ballot) {
        repli_instance_abandon_ballot(repl, request->instance, request->previous_ballot);
        repli_instance_grant_next_lease(repl, request->instance, false);
    }
    try_promise(repl, request);
}

/* Refuses a request under invariant 8. */
static int check_limits(struct repl *repl, const struct repli_paxos_request *request,
                        struct base_err *err)
{
    const struct base_slice mutation =
        request->accept ? request->value.mutation : request->mutation;
    const bool is_new =
        request->accept ? request->value.has_changes && !holds_mutation(request->instance, mutation)
                        : !model_mutation_is_empty(&request->footprint);
    if (is_new)
        BASE_TRY(repli_check_table_limits(repl, request->table_id, err));
    return repli_check_space(repl, mutation, false, err);
}

/* Passes a decoded request to its handler. Fails it if a limit is reached, or if the acceptor has
 * lost state and may not vote on the partition. */
static void dispatch_request(struct repl *repl, struct repli_paxos_request *request)
{
    struct base_err err = {0};
    int rc = BASE_OK;

    if (BASE_UNLIKELY(repl->is_abstaining) &&
        !repli_paxos_may_vote(repl, request->instance,
                              request->verb == REPL_VERB_PAXOS_ACCEPT || request->deep))
        rc =
            base_err_set(&err, BASE_E_BUSY, "this node has lost Paxos state and does not vote yet");

    if (rc == BASE_OK && request->ballot != request->instance->admitted)
        rc = check_limits(repl, request, &err);

    if (rc != BASE_OK)
        repli_request_fail(repl, request, rc, err.text);
    else if (request->verb == REPL_VERB_PAXOS_RELEASE)
        handle_release(repl, request);
    else if (request->accept)
        handle_accept(repl, request);
    else
        handle_prepare(repl, request);
}

void repli_acceptor_handle_request(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;

    /* Safeguard NO_CATCH_UP_BEFORE_REPLACING: A request that would replace an undecided value waits
     * for a catch-up, because that value may have been chosen (invariant 3). */
    if (request->accept && (!STAILQ_EMPTY(&i->waiting_accepts) || would_forget_value(request))) {
        repli_request_set_phase(repl, request, REQUEST_AWAITS_CATCH_UP,
                                "an earlier value is not written");
        STAILQ_INSERT_TAIL(&i->waiting_accepts, request, accept_link);
        repli_instance_resume_accepts(repl, i, 0, BASE_OK);
    } else {
        dispatch_request(repl, request);
    }
}

/* Lightweight transactions without Paxos (replication/lwt/single_replica.c). */

int repli_paxos_claim(struct repl *repl, const struct model_read *cmd)
{
    struct repli_instance *i =
        repl->paxos->loaded ? repli_instance_find_or_create(repl, &cmd->table_id, cmd->pkey) : NULL;

    /* Safeguard NO_ACCEPTOR_LEASE: The claim fails while a leader may hold a lease, because the
     * write would make that leader's rows outdated. */
    if (!i || has_inconclusive_rows(i) || i->waiting_prepares ||
        i->lease_until_ns > repli_now(repl) ||
        repli_instance_get_leader_until(repl, i) > repli_now(repl))
        return BASE_E_STALE;

    /* A proposer whose lease has expired may have read the rows that are about to change. */
    BASE_ASSERT(!i->is_claimed);
    repli_standing_interrupt(repl, i, REPLI_BY_WRITE);
    i->promised++;
    i->is_claimed = true;
    i->busy++;
    return BASE_OK;
}

void repli_paxos_release_claim(struct repl *repl, const struct model_read *cmd)
{
    struct repli_instance *i = repli_instance_find(repl, &cmd->table_id, cmd->pkey);
    BASE_ASSERT(i && i->is_claimed);

    i->is_claimed = false;
    i->busy--;
    if (!repl->closing)
        repli_instance_grant_next_lease(repl, i, false);
}

/* Local writes and shutdown. */

struct early_sync {
    struct repli_sync sync;
    struct repli_instance *instance;
    uint64_t ballot;
};

static void finish_early_sync(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct early_sync *early = BASE_CONTAINER(sync, struct early_sync, sync);
    struct repli_instance *i = early->instance;
    if (rc == BASE_OK)
        i->synced = early->ballot;
    free(early);

    i->busy--;
    if (!repl->closing)
        repli_instance_free_if_idle(repl, i);
}

/* Starts the sync of invariant 7 while the next proposer of a busy partition is still reading. */
static void start_early_sync(struct repl *repl, struct repli_instance *i)
{
    struct early_sync *early = malloc(sizeof *early);
    if (!early)
        return;

    *early = (struct early_sync){.instance = i, .ballot = i->accepted};
    i->busy++;
    repli_sync_local(repl, &early->sync, finish_early_sync);
}

struct base_slice repli_paxos_get_accepted(const struct repl *repl, struct base_uuid table_id,
                                           struct base_slice pkey)
{
    const struct repli_instance *i = repli_instance_find(repl, &table_id, pkey);
    return i && i->accepted ? base_slice(i->value_bytes.data, i->mutation_len) : BASE_SLICE_LIT("");
}

/* Records that the store has applied the accepted value, and resumes the reads that wait for it. */
static void mark_written(struct repl *repl, struct repli_instance *i)
{
    BASE_ASSERT(i->state == REPLI_VALUE_UNDECIDED);
    repli_instance_set_state(repl, i, REPLI_VALUE_WRITTEN);
    i->lease_until_ns = 0;

    /* DONE is expected soon, so postpone recovery. */
    repli_instance_schedule_recovery(repl, i,
                                     repli_instance_is_part(i)
                                         ? repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS)
                                         : 4 * REPLI_PAXOS_RECOVER_NS);
    i->recover_at_ns += i->allowance_ns;

    i->busy++;
    if (i->is_in_series)
        start_early_sync(repl, i);
    BASE_ASSERT(i->state != REPLI_VALUE_UNDECIDED); /* invariant 6 */
    repli_paxos_resume_reads(repl, &i->reads);
    i->busy--;
}

bool repli_paxos_on_writing(struct repl *repl, struct base_slice group)
{
    struct base_reader in = base_reader(group);
    struct model_mutation m;
    bool is_owed = false;

    for (const uint8_t *at = in.next; base_reader_left(&in) > 0 && model_mutation_decode(&in, &m);
         at = in.next) {
        struct repli_instance *i = repli_instance_find(repl, &m.table_id, m.pkey);
        if (!i || i->state != REPLI_VALUE_UNDECIDED ||
            !holds_mutation(i, base_slice(at, (size_t)(in.next - at))))
            continue;

        const struct model_table *table = model_schema_table_by_id(repl->schema, m.table_id);
        i->progress = table && table->view_count ? REPLI_UPDATES_VIEWS : REPLI_AWAITS_STORE;
        is_owed |= repli_has_soft_limits(table);
    }
    return is_owed;
}

void repli_paxos_on_written(struct repl *repl, struct base_slice group, int rc)
{
    struct base_reader in = base_reader(group);
    while (base_reader_left(&in) > 0) {
        const uint8_t *start = in.next;
        struct model_mutation m;
        if (!model_mutation_decode(&in, &m))
            return; /* the store's internal tables use other formats */

        struct repli_instance *i = repli_instance_find(repl, &m.table_id, m.pkey);
        if (!i)
            continue;

        const struct base_slice mutation = base_slice(start, (size_t)(in.next - start));
        const bool is_accepted = holds_mutation(i, mutation);
        if (is_accepted) {
            i->progress = REPLI_AWAITS_QUORUM;
            i->write_rc = rc;
        }
        if (rc != BASE_OK)
            continue;

        for (struct repli_paxos_request *request = STAILQ_FIRST(&i->waiting_accepts); request;
             request = STAILQ_NEXT(request, accept_link))
            request->is_written |=
                request->value.has_changes && base_slice_equal(request->value.mutation, mutation);

        if (i->standing && !is_accepted)
            repli_standing_note_write(repl, i, &m);
        if (is_accepted && i->state == REPLI_VALUE_UNDECIDED) {
            mark_written(repl, i);
            repli_instance_grant_next_lease(repl, i, true);
        }
    }
}

void repli_paxos_free_instances(struct repl *repl)
{
    struct repli_paxos *subsystem = repl->paxos;
    for (struct base_hash_entry *at = base_hash_next(&subsystem->instances, NULL); at;) {
        struct repli_instance *i = BASE_CONTAINER(at, struct repli_instance, by_key);
        while (i->waiting_prepares) {
            struct repli_paxos_request *request = i->waiting_prepares;
            i->waiting_prepares = request->next;
            repli_request_drop(repl, request);
        }
        for (struct repli_paxos_request *request; (request = STAILQ_FIRST(&i->waiting_accepts));) {
            STAILQ_REMOVE_HEAD(&i->waiting_accepts, accept_link);
            repli_request_drop(repl, request);
        }
        BASE_ASSERT(!i->busy);
        /* This may free other instances, so `at` advances afterwards. */
        repli_paxos_resume_reads(repl, &i->reads);
        at = base_hash_next(&subsystem->instances, at);
        repli_instance_free(repl, i);
    }
    base_hash_fini(&subsystem->instances);
}
