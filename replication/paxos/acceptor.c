/* The Paxos acceptor (Lamport, "Paxos Made Simple"), with one instance per partition.
 *
 * On PREPARE the acceptor promises to reject lower ballots. It returns the requested rows and any
 * accepted value that it does not know to be written by a majority. On ACCEPT it stores the value
 * on disk until it learns that a majority has written it. The mutation reaches the table through a
 * plain write that follows (proposer.c), or through a hint or a repair.
 *
 * This file has the rules for safety, which the models in tests/models check. scheduler.c has the
 * rules for progress. It may delay or refuse a request, but only this file promises or accepts.
 * This file never reads repli_instance.progress. tests/lint/safeguards checks both rules. For
 * invariants 5 and 8, scheduler.c makes the PREPARE wait, and this file asserts that it has.
 *
 * request.c decodes the requests and sends the responses, and promise.c reads the rows that a
 * promise returns.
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
 *  5. Rows are returned without a promise only if no accepted value can still change them.
 *  6. While a mutation is accepted but not written here, reads of its partition wait. A majority
 *     may have accepted it, in which case the client has been notified of success. The reads that
 *     repli_read_skips_paxos_wait() names are exempt.
 *  7. A promise reports a value as written only if that write is durable, because the proposer then
 *     replaces the value with its own.
 *  8. Nothing is promised during the lease of a standing ballot (standing.h), or while such a lease
 *     may exist unknown to this acceptor. No lease is granted for an earlier epoch. */
#include <stdlib.h>

#include "model/database/messages.h"
#include "replication/gossip/rollback.h"
#include "replication/paxos/acceptor_private.h"
#include "replication/replication.h"
#include "ring/members.h"

/* Promises are not written to disk one by one. The acceptor stores an upper limit for them, the
 * reservation, which it sets RESERVE_US ahead of the clock. After a restart, new ballots must
 * exceed the stored limit and are thus ahead of the clock too. For such a ballot the limit is set
 * only RESERVE_STEP_US above it, so that repeated restarts do not push ballots ever further into
 * the future. */
#define RESERVE_US UINT64_C(10000000)
#define RESERVE_STEP_US UINT64_C(500000)

/* Rejects a ballot under invariant 1. */
static void reject_as_too_low(struct repl *repl, struct repli_paxos_request *request)
{
    const uint64_t promised = repli_instance_get_promised(repl, request->instance);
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
    if (request->deep || i->mutation.len <= REPLI_SMALL_BYTES_MAX ||
        !repli_value_get(i->value_bytes, &value))
        return base_arena_copy(&request->arena, i->value_bytes, out);

    BASE_TRY(repli_make_empty_mutation(&request->arena, i->table_id, value.pkey, out));
    base_buf_init_in_arena(&brief, &request->arena, SIZE_MAX / 2);
    BASE_TRY(model_mutations_put_with_epoch(&brief, *out, value.epoch));
    base_buf_add(&brief, i->value_bytes.data + i->mutation.len,
                 i->value_bytes.len - i->mutation.len);
    *out = base_buf_view(&brief);
    return base_buf_end(&brief);
}

/* Promises the ballot, and responds with the accepted value and the rows. */
static void promise(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;
    BASE_ASSERT(request->ballot >= i->promised && request->ballot > repl->paxos->floor);
    BASE_ASSERT(request->ballot <= repl->paxos->reserved); /* invariants 1 and 2 */
    i->promised = request->ballot;
    repli_scheduler_on_promised(repl, request);

    request->promise = (struct repli_promise){
        .agreed = true,
        .is_partial = repli_rollback_is_suspected(repl) ||
                      (BASE_UNLIKELY(repl->is_abstaining) && !repli_paxos_may_vote(repl, i, false)),
        .done = i->done,
        .accepted = i->accepted,
        .written = i->state == REPLI_VALUE_WRITTEN || i->state == REPLI_VALUE_PRUNED,
        .newest_us = MODEL_TS_NONE};
    if (request->priority == REPLI_PRIORITY_RESOLVER)
        track_resolvers(repl, request);

    if (i->accepted && copy_value(request, &request->promise.value) != BASE_OK)
        repli_request_fail(repl, request, BASE_E_NOMEM, "out of memory");
    else
        repli_request_read_rows(repl, request);
}

void repli_acceptor_return_rows(struct repl *repl, struct repli_paxos_request *request)
{
    BASE_ASSERT(!repli_instance_is_open(request->instance)); /* invariant 5 */
    request->promise = (struct repli_promise){.rows_only = true,
                                              .is_partial = repli_rollback_is_suspected(repl),
                                              .ballot = request->instance->promised,
                                              .newest_us = MODEL_TS_NONE};
    repli_request_read_rows(repl, request);
}

/* A write that raises `reserved`. Ballots are reserved in bulk so that a promise needs no disk
 * I/O. */
struct reserving {
    struct repl_store_op store_op;
    uint64_t upto;
    bool allows_long_leases;
    struct base_buf group;
};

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
            repli_scheduler_offer(repl, waiting_prepares);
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

const char *repli_acceptor_find_blocker(const struct repl *repl, const struct repli_instance *i)
{
    if (i->is_claimed)
        return "a write without Paxos is in progress";
    if (repli_rollback_is_checking(repl))
        return "this node is checking for a rollback";

    /* Safeguard NO_ACCEPTOR_LEASE: The acceptor promises nothing while a leader may hold a lease,
     * because that leader answers reads from memory (invariant 8). */
    return repli_instance_get_lease_end(repl, i) > repli_now(repl) ? "a leader may hold a lease"
                                                                   : NULL;
}

/* Makes the PREPARE wait until the reservation covers its ballot.
 *
 * Safeguard NO_RESERVATION: A ballot is promised only once the reservation on disk covers it, so
 * that a restart cannot undo the promise (invariant 2). */
static void await_reservation(struct repl *repl, struct repli_paxos_request *request)
{
    repli_request_set_phase(repl, request, REQUEST_AWAITS_RESERVATION, "the ballot is new");
    *repl->paxos->awaiting_reservation_end = request;
    repl->paxos->awaiting_reservation_end = &request->next;
    reserve_ballots(repl, request->ballot);
}

void repli_acceptor_try_promise(struct repl *repl, struct repli_paxos_request *request)
{
    /* Safeguard NO_PLACEMENT_EPOCH: A PREPARE that has waited is refused if the replicas have
     * changed meanwhile. The placement epoch is the last one in which they did. */
    if (request->epoch < repl->ring->placement_epoch) {
        repli_request_fail(repl, request, BASE_E_STALE,
                           "range ownership changed after the request was planned");
        return;
    }
    if (request->ballot <= repli_instance_get_promised(repl, request->instance)) {
        reject_as_too_low(repl, request);
        return;
    }

    if (repli_scheduler_intercept(repl, request))
        return;
    BASE_ASSERT(!repli_acceptor_find_blocker(repl, request->instance));

    if (request->ballot > repl->paxos->reserved)
        await_reservation(repl, request);
    else
        promise(repl, request);
}

/* Answers a PREPARE that asks whether its promise still stands. One that also asks for precedence
 * gets that promise again, with the rows, unless the round has gone further. */
static void handle_confirmation(struct repl *repl, struct repli_paxos_request *request)
{
    const struct repli_instance *i = request->instance;
    const uint64_t ballot = request->ballot;

    if (!request->precedence_ns) {
        request->promise = (struct repli_promise){.agreed = i->promised == ballot,
                                                  .is_partial = repli_rollback_is_suspected(repl),
                                                  .ballot = i->promised,
                                                  .newest_us = MODEL_TS_NONE};
        repli_request_respond(repl, request, "it asks whether the promise stands");
    } else if (i->promised == ballot && i->accepted < ballot && i->done < ballot &&
               repl->paxos->floor < ballot && ballot <= repl->paxos->reserved) {
        promise(repl, request);
    } else {
        repli_request_reject(repl, request, i->promised, "the promise cannot be renewed");
    }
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

/* Promises a standing ballot, which a majority has promised or is about to. Also grants its lease,
 * unless a PREPARE waits, the epochs differ, or the length is not allowed. */
static void promise_standing_ballot(struct repl *repl, struct repli_paxos_request *request,
                                    uint64_t ballot)
{
    struct repli_instance *i = request->instance;
    BASE_ASSERT(ballot >= i->promised && ballot <= repl->paxos->reserved); /* invariants 1 and 2 */
    i->promised = i->lease.ballot = ballot;

    const uint64_t asked_ns = request->value.lease_ms * UINT64_C(1000000);
    request->promise.is_leased = repli_scheduler_allows_lease(i) &&
                                 request->epoch == repl_epoch(repl) &&
                                 (!asked_ns || may_grant_long_lease(repl, asked_ns));
    if (request->promise.is_leased) {
        /* Safeguard NO_LATEST_END: A short lease must not cut off a long one that was granted
         * before it. */
        const uint64_t end_ns = repli_precise_now(repl) + (asked_ns ? asked_ns : MODEL_DB_LEASE_NS);
        i->lease.epoch = request->epoch;
        i->lease.end_ns = end_ns > i->lease.end_ns ? end_ns : i->lease.end_ns;
    }
    repli_scheduler_on_standing(repl, request);
}

/* Ends the lease of a standing ballot.
 *
 * Safeguard NO_RELEASE_BALLOT: A RELEASE has no effect if a later ballot has renewed the lease,
 * because the RELEASE may have been delayed. */
static void handle_release(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;
    if (i->lease.ballot <= request->ballot)
        i->lease.end_ns = 0;
    repli_scheduler_serve(repl, i, false);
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

    repli_scheduler_on_stored(repl, request);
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

    /* This comes after the promise, because a resumed read may lead to a local PREPARE. */
    if (i->state == REPLI_VALUE_WRITTEN)
        repli_paxos_resume_reads(repl, &i->reads);

    request->store_op.rc = rc;
    request->store_op.accepted_epoch = request->epoch;
    request->accepted_ns = repli_now(repl);
    repli_store_write(repl, &request->store_op, &request->group, 1, REPL_DURABLE_SYNCED,
                      on_value_stored);
}

/* Returns whether handle_accept() would forget a value that is not written here (invariant 3). */
static bool would_forget_value(const struct repli_paxos_request *request)
{
    const struct repli_instance *i = request->instance;
    return (request->verb == REPL_VERB_PAXOS_ACCEPT || request->verb == REPL_VERB_PAXOS_CHAIN) &&
           i->state == REPLI_VALUE_UNDECIDED && request->ballot >= i->promised &&
           !repli_instance_holds(i, request->value.mutation);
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

    if (rc == BASE_OK)
        rc = repli_scheduler_admit(repl, request, &err);

    if (rc != BASE_OK)
        repli_request_fail(repl, request, rc, err.text);
    else if (request->verb == REPL_VERB_PAXOS_RELEASE)
        handle_release(repl, request);
    else if (request->accept)
        handle_accept(repl, request);
    else if (request->is_confirmation)
        handle_confirmation(repl, request);
    else
        repli_scheduler_begin_prepare(repl, request);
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
    if (!i || repli_instance_is_open(i) || repli_scheduler_is_contended(repl, i) ||
        repli_instance_get_lease_end(repl, i) > repli_now(repl))
        return BASE_E_STALE;

    /* A proposer whose precedence has ended may have read the rows that are about to change. */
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
        repli_scheduler_serve(repl, i, false);
}

/* Local writes. */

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

void repli_acceptor_sync_early(struct repl *repl, struct repli_instance *i)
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
    return i && i->accepted ? i->mutation : BASE_SLICE_LIT("");
}

/* Records that the store has applied the accepted value, and resumes the reads that wait for it. */
static void mark_written(struct repl *repl, struct repli_instance *i)
{
    BASE_ASSERT(i->state == REPLI_VALUE_UNDECIDED);
    repli_instance_set_state(repl, i, REPLI_VALUE_WRITTEN);

    i->busy++;
    repli_scheduler_on_written(repl, i);
    BASE_ASSERT(i->state != REPLI_VALUE_UNDECIDED); /* invariant 6 */
    repli_paxos_resume_reads(repl, &i->reads);
    i->busy--;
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
        const bool is_accepted = repli_instance_holds(i, mutation);
        if (is_accepted)
            repli_scheduler_on_write_ended(i, rc);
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
            repli_scheduler_serve(repl, i, true);
        }
    }
}
