/* The acceptor's rules for progress. Paxos alone lets proposers preempt each other forever, and
 * completes no value whose proposer has died. This file decides when the acceptor sees a PREPARE,
 * and when a recovery round starts.
 *
 * Safety depends on none of the rules below, so the models omit them. This file may delay or refuse
 * any request, as the network may. Of an instance, it changes only `progress`, the timer and the
 * reference count, and acceptor.c checks each request that it is offered.
 *
 * A change must nevertheless preserve these duties:
 *  - A PREPARE waits while repli_acceptor_find_blocker() returns a reason, and receives no rows
 *    without a promise while a value is open. acceptor.c asserts both (its invariants 8 and 5).
 *  - The timer drops an accepted value only if this node no longer replicates the partition. It
 *    stores a done ballot again if the first attempt has failed.
 *
 * Rules:
 *  1. A promise gives its proposer precedence for a short time. A PREPARE with a higher ballot
 *     waits for the end of that time or for the proposer's next step, or receives the rows without
 *     a promise. The acceptor rejects a lower ballot at once.
 *  2. Only higher ballots wait for lower ones, so there is no deadlock. A transaction that raises
 *     its ballot while it holds other partitions waits only for lower priorities (must_yield()).
 *  3. The lease of a standing ballot is not renewed while a PREPARE waits.
 *  4. If its disk is full, or the table has reached a soft limit (replication/core/space.h), the
 *     acceptor refuses a PREPARE that carries the mutation, or else the ACCEPT. It never refuses a
 *     round that only completes earlier values, or the write of an accepted one.
 *  5. Every accepted value has a time at which its recovery starts. */
#include "replication/core/space.h"
#include "replication/gossip/gossip.h"
#include "replication/gossip/rollback.h"
#include "replication/paxos/acceptor_private.h"
#include "replication/paxos/standing.h"
#include "replication/replication.h"

/* Admission. */

int repli_scheduler_admit(struct repl *repl, const struct repli_paxos_request *request,
                          struct base_err *err)
{
    struct repli_instance *i = request->instance;
    const struct base_slice mutation =
        request->accept ? request->value.mutation : request->mutation;
    if (request->ballot != i->progress.admitted) {
        if (request->accept ? request->value.has_changes && !repli_instance_holds(i, mutation)
                            : !model_mutation_is_empty(&request->footprint))
            BASE_TRY(repli_check_table_limits(repl, request->table_id, err));
        BASE_TRY(repli_check_space(repl, mutation, false, err));
    }

    if (repl->has_several_dcs && i->progress.distant_ns < request->precedence_ns)
        i->progress.distant_ns = request->precedence_ns < REPLI_PAXOS_PAUSE_NS
                                     ? request->precedence_ns
                                     : REPLI_PAXOS_PAUSE_NS;
    return BASE_OK;
}

static bool is_abandoned(const struct repli_instance *i, uint64_t ballot)
{
    for (size_t n = 0; n < BASE_COUNT(i->progress.abandoned_ballots); n++)
        if (i->progress.abandoned_ballots[n] == ballot)
            return true;
    return false;
}

void repli_scheduler_abandon(struct repl *repl, struct repli_instance *i, uint64_t ballot)
{
    if (i->promised == ballot) {
        i->progress.precedence_end_ns = 0;
        return;
    }

    struct repli_paxos_request **at = &i->progress.queue;
    while (*at && (*at)->ballot != ballot)
        at = &(*at)->next;

    struct repli_paxos_request *request = *at;
    if (request) {
        *at = request->next;
        repli_request_reject(repl, request, i->promised, "its proposer has abandoned it");
    } else if (i->promised < ballot) {
        i->progress.abandoned_ballots[i->progress.abandoned_count++ %
                                      BASE_COUNT(i->progress.abandoned_ballots)] = ballot;
        i->progress.keep_until_ns =
            repli_now(repl) + repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS);
    }
}

/* The queue of PREPAREs. */

/* Returns whether PREPAREs must wait until the accepted value is written or its recovery starts.
 * They do not wait again after that recovery has failed. It may need a data centre that is lost,
 * whereas a proposer at LOCAL_SERIAL can complete the value without it. */
static bool awaits_completion(const struct repl *repl, const struct repli_instance *i)
{
    return repli_instance_is_open(i) && !i->progress.is_recovering && !i->progress.is_overdue &&
           i->progress.recover_at_ns > repli_now(repl);
}

/* Returns whether even a deep PREPARE waits, because the ballot with precedence belongs to a
 * resolver or to a proposer that is known to be alive. */
static bool has_firm_precedence(const struct repl *repl, const struct repli_instance *i)
{
    return repli_has_precedence(repl, i) &&
           (i->progress.priority == REPLI_PRIORITY_RESOLVER || i->progress.beating == i->promised);
}

/* Returns the reason why the PREPARE must wait even if no ballot has precedence, or NULL.
 *
 * A deep PREPARE is sent to complete an accepted value, so it normally does not wait for one. It
 * does wait for a recent part of another coordinator's transaction, which is probably still running
 * and would be aborted. A coordinator that resolves its own transaction does not wait for that
 * either: it may not learn whether the transaction has committed once other nodes resolve it
 * too. */
static const char *find_delay(const struct repl *repl, const struct repli_instance *i,
                              const struct repli_paxos_request *request)
{
    const char *blocker = repli_acceptor_find_blocker(repl, i);
    const bool is_fresh = i->is_part && i->progress.fresh_until_ns > repli_now(repl) &&
                          i->accepted != request->previous_ballot && !request->is_own_transaction;

    if (blocker || !STAILQ_EMPTY(&i->waiting_accepts))
        return blocker ? blocker : "an ACCEPT is waiting";
    return awaits_completion(repl, i) && (!request->deep || is_fresh) ? "a value is open" : NULL;
}

/* Returns whether the PREPARE is distant (distance.c), and no other such PREPARE waits. It keeps
 * its place in the queue, because rows without a promise would cost it a round trip, after which
 * another ballot would have precedence again. Further ones do get the rows, in case their
 * conditions fail. */
static bool is_first_distant(const struct repli_instance *i,
                             const struct repli_paxos_request *request)
{
    const struct repli_paxos_request *other = request->precedence_ns ? i->progress.queue : NULL;
    while (other && !other->precedence_ns)
        other = other->next;
    return request->precedence_ns && !other;
}

/* Returns whether a PREPARE waits behind a competitor. Otherwise it overtakes the competitor, or
 * receives only the rows. */
static bool waits_for_competitor(const struct repl *repl, const struct repli_instance *i,
                                 const struct repli_paxos_request *request)
{
    if (!request->deep)
        return request->waits || repli_instance_is_open(i) || is_first_distant(i, request);

    /* Neither a recovery round nor a resolver overtakes a distant proposer whose ACCEPT is due.
     * Once its precedence ends they must not wait, because the PREPAREs ahead of them wait for
     * their work. */
    const bool awaits_distant_accept = i->progress.distant_ns && repli_has_precedence(repl, i) &&
                                       i->progress.precedence_ns > REPLI_PRECEDENCE_NS &&
                                       i->accepted < i->promised &&
                                       i->progress.priority == REPLI_PRIORITY_ORDINARY;
    return request->waits ||
           ((awaits_distant_accept || has_firm_precedence(repl, i)) &&
            !request->is_own_transaction && request->previous_ballot != i->promised);
}

/* Returns whether the request has precedence in other partitions and would wait for a priority that
 * is at least its own, which could deadlock. */
static bool must_yield(const struct repl *repl, const struct repli_instance *i,
                       const struct repli_paxos_request *request)
{
    if (!request->holds_others || request->is_own_transaction ||
        (request->deep && request->previous_ballot == i->promised))
        return false;

    for (const struct repli_paxos_request *ahead = i->progress.queue;
         ahead && ahead->ballot < request->ballot; ahead = ahead->next)
        if (ahead->priority >= request->priority)
            return true;
    return repli_has_precedence(repl, i) && i->progress.priority >= request->priority;
}

/* Returns whether another proposer has precedence or is waiting with a lower ballot. */
static bool has_competitor(const struct repl *repl, const struct repli_instance *i,
                           const struct repli_paxos_request *request)
{
    return repli_has_precedence(repl, i) ||
           (i->progress.queue && i->progress.queue->ballot < request->ballot);
}

/* Inserts the PREPARE into the instance's queue, in ballot order. */
static void enqueue(struct repl *repl, struct repli_paxos_request *request, const char *reason)
{
    struct repli_instance *i = request->instance;
    repli_request_set_phase(repl, request, REQUEST_QUEUED, reason);

    struct repli_paxos_request **at = &i->progress.queue;
    while (*at && (*at)->ballot < request->ballot)
        at = &(*at)->next;
    request->next = *at;
    *at = request;
    repli_scheduler_arm_timer(repl, i);
}

bool repli_scheduler_intercept(struct repl *repl, struct repli_paxos_request *request)
{
    const struct repli_instance *i = request->instance;
    const char *delay = find_delay(repl, i, request);
    const bool is_behind = has_competitor(repl, i, request);

    if (is_abandoned(i, request->ballot)) {
        repli_request_reject(repl, request, repli_instance_get_promised(repl, i),
                             "its proposer has abandoned it");
    } else if (must_yield(repl, i, request)) {
        request->promise =
            (struct repli_promise){.rows_only = true, .has_pages = true, .ballot = i->promised};
        repli_request_respond(repl, request, "waiting could deadlock");
    } else if (delay || (is_behind && waits_for_competitor(repl, i, request))) {
        enqueue(repl, request, delay ? delay : "another proposer has precedence");
    } else if (is_behind && !request->deep && request->read_spec.len) {
        repli_acceptor_return_rows(repl, request);
    } else {
        return false;
    }
    return true;
}

void repli_scheduler_offer(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;
    struct repli_progress *p = &i->progress;
    if (request->ballot > repli_instance_get_promised(repl, i) && (request->in || request->vote))
        repli_standing_interrupt(repl, i, REPLI_BY_PREPARE);

    /* The load of a large transaction can delay a proposer with a short precedence, whose outcome
     * would become unknown if it were overtaken. That precedence is therefore extended once. */
    if (request->priority == REPLI_PRIORITY_LARGE && p->precedence_end_ns &&
        p->precedence_ns <= REPLI_PRECEDENCE_NS) {
        p->precedence_ns = REPLI_PAXOS_PAUSE_NS;
        p->precedence_end_ns += repli_paxos_scale(repl, p->precedence_ns - REPLI_PRECEDENCE_NS);
    }

    if (request->in ? repli_is_expired(repl, request->in) : !request->vote)
        repli_request_fail(repl, request, BASE_E_TIMEOUT, ""); /* expired or cancelled */
    else
        repli_acceptor_try_promise(repl, request);
}

void repli_scheduler_begin_prepare(struct repl *repl, struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;
    if (request->deep && request->previous_ballot && request->previous_ballot == i->promised) {
        request->waits = false; /* the proposer keeps its precedence */
    } else if (request->previous_ballot) {
        repli_scheduler_abandon(repl, i, request->previous_ballot);
        repli_scheduler_serve(repl, i, false);
    }
    repli_scheduler_offer(repl, request);
}

/* If the partition has just been written, the PREPAREs that get no promise receive the new rows
 * instead of waiting further. Most of their proposers will find that their conditions now fail, and
 * then need no promise. Under load, those that have asked to wait continue to do so. */
void repli_scheduler_serve(struct repl *repl, struct repli_instance *i, bool changed)
{
    repli_instance_resume_accepts(repl, i, 0, BASE_OK);

    struct repli_paxos_request **at = &i->progress.queue;
    size_t left = 0; /* bounds the loop, since a request may be requeued */
    for (const struct repli_paxos_request *request = i->progress.queue; request;
         request = request->next)
        left++;

    i->busy++; /* keeps the instance allocated */
    i->progress.recheck_ns = 0;

    while (*at && left > 0 && !repli_has_precedence(repl, i)) {
        struct repli_paxos_request *request = *at;
        if (find_delay(repl, i, request)) {
            at = &request->next;
            continue;
        }
        *at = request->next;
        request->next = NULL;
        left--;
        repli_scheduler_offer(repl, request);
        at = &i->progress.queue;
    }

    struct repli_paxos_request *others =
        changed && !awaits_completion(repl, i) ? i->progress.queue : NULL;
    if (others)
        i->progress.queue = NULL;
    for (struct repli_paxos_request *next; others; others = next) {
        next = others->next;
        others->next = NULL;
        /* A deep round or a transaction still needs a promise. Under load, a proposer has time
         * for only a few turns, so it must not lose its place. */
        others->waits &= others->deep || others->has_reads || repl_is_loaded(repl);
        repli_scheduler_offer(repl, others);
    }

    i->busy--;
    repli_scheduler_arm_timer(repl, i);
    repli_instance_free_if_idle(repl, i);
}

/* What the acceptor reports. */

void repli_scheduler_on_promised(struct repl *repl, const struct repli_paxos_request *request)
{
    struct repli_progress *p = &request->instance->progress;
    const uint64_t ns = request->precedence_ns;
    if (request->deep || !model_mutation_is_empty(&request->footprint))
        p->admitted = request->ballot; /* rule 4 */

    p->precedence_end_ns =
        repli_now(repl) + repli_paxos_stretch(repl, ns ? ns : REPLI_PRECEDENCE_NS);
    p->precedence_ns = ns;
    p->priority = request->priority;

    /* Other recovery rounds would keep preempting a distant one, which needs a long time. */
    if (request->deep && ns && request->priority == REPLI_PRIORITY_ORDINARY)
        p->beating = request->ballot;
    repli_scheduler_arm_timer(repl, request->instance);
}

void repli_scheduler_on_standing(struct repl *repl, const struct repli_paxos_request *request)
{
    struct repli_instance *i = request->instance;
    struct repli_progress *p = &i->progress;
    const bool follows = request->in && repl->has_several_dcs;

    p->precedence_end_ns = 0;
    p->leader = request->in ? request->in->message.sender : repl->config.host_id;
    p->followed_until_ns = follows ? repli_now(repl) + REPLI_STANDING_IDLE_NS : 0;
    if (request->in)
        repli_standing_interrupt(repl, i, REPLI_BY_LEADER);

    /* A leader in another data centre needs longer than the usual recovery delay to write. */
    if (request->value.lease_ms && request->verb == REPL_VERB_PAXOS_CHAIN &&
        p->recover_at_ns < i->lease.end_ns)
        p->recover_at_ns += i->lease.end_ns - repli_now(repl);
    repli_scheduler_arm_timer(repl, i);
}

void repli_scheduler_on_accepted(struct repl *repl, struct repli_instance *i,
                                 const struct repli_value *value, bool is_repeated)
{
    struct repli_progress *p = &i->progress;
    const uint64_t delay_ns = repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS);
    p->is_overdue = false;
    if (!is_repeated) {
        repl->paxos->busy_until_ns = repli_now(repl) + REPLI_PAXOS_RECOVER_NS;
        repli_scheduler_on_write_ended(i, BASE_OK);
    }

    /* A large transaction gets more time before it is resolved. A part records only the number of
     * partitions, but the length of the precedence also reflects their bytes
     * (choose_precedence()). */
    const uint64_t by_count = i->is_part ? repli_paxos_get_allowance_ns(value->partition_count) : 0;
    const uint64_t by_bytes =
        i->is_part && p->beating != i->accepted && p->precedence_ns > REPLI_PAXOS_PAUSE_NS
            ? (p->precedence_ns - REPLI_PAXOS_RECOVER_NS) / 2
            : 0;
    p->allowance_ns = repli_paxos_scale(repl, by_count > by_bytes ? by_count : by_bytes);
    p->fresh_until_ns = repli_now(repl) + delay_ns + p->allowance_ns;

    /* Between data centres, a recovery may need longer than the initial delay. */
    repli_scheduler_plan_recovery(
        repl, i, is_repeated && repl->has_several_dcs ? p->recovery_delay_ns : delay_ns);
    p->recover_at_ns += p->allowance_ns;
}

void repli_scheduler_on_stored(struct repl *repl, const struct repli_paxos_request *request)
{
    const uint64_t latency_ns = repli_now(repl) - request->accepted_ns;
    uint64_t *longest_ns = &repl->paxos->accept_latency_ns;
    *longest_ns -= *longest_ns / 16;
    if (*longest_ns < latency_ns)
        *longest_ns = latency_ns < REPLI_PAXOS_RECOVER_NS ? latency_ns : REPLI_PAXOS_RECOVER_NS;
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
            !repli_instance_holds(i, base_slice(at, (size_t)(in.next - at))))
            continue;

        const struct model_table *table = model_schema_table_by_id(repl->schema, m.table_id);
        i->progress.stage = table && table->view_count ? REPLI_UPDATES_VIEWS : REPLI_AWAITS_STORE;
        is_owed |= repli_has_soft_limits(table);
    }
    return is_owed;
}

void repli_scheduler_on_written(struct repl *repl, struct repli_instance *i)
{
    i->progress.precedence_end_ns = 0;

    /* DONE is expected soon, so postpone recovery. */
    repli_scheduler_plan_recovery(repl, i,
                                  i->is_part ? repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS)
                                             : 4 * REPLI_PAXOS_RECOVER_NS);
    i->progress.recover_at_ns += i->progress.allowance_ns;

    if (i->progress.is_in_series)
        repli_acceptor_sync_early(repl, i);
}

/* Heartbeats. */

/* The time of a heartbeat replaces those that were derived from the size of the transaction, so it
 * may also shorten them. */
static void apply_heartbeat(struct repl *repl, struct repli_instance *i, uint64_t ballot,
                            uint64_t end_ns, bool is_being_resolved)
{
    if (i->promised == ballot && i->done < ballot &&
        (i->accepted < ballot || i->state == REPLI_VALUE_UNDECIDED)) {
        i->progress.beating = ballot;
        i->progress.precedence_end_ns = end_ns;
    }
    if (i->accepted == ballot || is_being_resolved) {
        repli_scheduler_plan_recovery(repl, i, repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS));
        i->progress.recover_at_ns += end_ns - repli_now(repl) - i->progress.recovery_delay_ns;
    }
    if (i->accepted == ballot)
        i->progress.fresh_until_ns = end_ns;

    repli_scheduler_arm_timer(repl, i);
    repli_instance_free_if_idle(repl, i);
}

void repli_scheduler_on_heartbeat(struct repl *repl, struct repli_instance *named, uint64_t ballot,
                                  uint64_t ns, bool is_for_all)
{
    const uint64_t end_ns = repli_now(repl) + repli_paxos_scale(repl, ns);
    const bool is_resolver =
        named->promised == ballot && named->progress.priority == REPLI_PRIORITY_RESOLVER;
    const struct base_uuid id = named->transaction;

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

/* Recovery rounds and the timer. */

/* Returns the recovery delay plus a jitter that differs between replicas, so that their recovery
 * rounds do not compete. A running coordinator needs several syncs to finish, and a recovery would
 * end the next proposer's precedence, so a slow disk or a load lengthens the delay. */
static uint64_t get_recovery_delay_ns(const struct repl *repl, const struct repli_instance *i)
{
    uint64_t mixed =
        (base_get_le64(repl->config.host_id.bytes) ^ i->accepted) * UINT64_C(0x9e3779b97f4a7c15);

    /* A distant coordinator needs two more round trips to send DONE. No read waits meanwhile. */
    return i->progress.recovery_delay_ns + mixed % i->progress.recovery_delay_ns +
           4 * repl->paxos->accept_latency_ns +
           repli_stretch_for_load(repl, 0, REPLI_PAXOS_RECOVER_MAX_NS / 4) +
           (i->state == REPLI_VALUE_WRITTEN ? i->progress.distant_ns : 0);
}

void repli_scheduler_plan_recovery(struct repl *repl, struct repli_instance *i, uint64_t after_ns)
{
    const uint64_t max_ns = repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_MAX_NS);
    i->progress.recovery_delay_ns = after_ns < max_ns ? after_ns : max_ns;
    i->progress.recover_at_ns = repli_now(repl) + get_recovery_delay_ns(repl, i);
}

/* Returns whether no request waits for the accepted value, while newer values keep arriving. Its
 * proposer is then probably delayed by load, to which a recovery round would add. */
static bool is_probably_delayed(const struct repl *repl, const struct repli_instance *i)
{
    return !i->reads && !i->progress.queue && repli_now(repl) < repl->paxos->busy_until_ns &&
           repli_now(repl) < i->first_accepted_ns + REPLI_PAXOS_RECOVER_MAX_NS / 2;
}

/* Returns whether a recovery round would only disturb a resolution, would only repeat a write whose
 * view updates may take long, or could not start now. */
static bool must_postpone_recovery(const struct repl *repl, const struct repli_instance *i)
{
    return (i->state == REPLI_VALUE_UNDECIDED && i->progress.stage == REPLI_UPDATES_VIEWS) ||
           has_firm_precedence(repl, i) || repli_transaction_is_resolving(repl, i) ||
           (i->is_part && (repl->paxos->proposal_count >= REPLI_PAXOS_RECOVERIES_MAX ||
                           repli_paxos_is_recovering_transaction(repl, i)));
}

/* Runs when a precedence or a lease ends, or when an accepted value is overdue. For an overdue
 * value it starts a recovery round, or drops the value if this node no longer replicates the
 * partition. It then serves the waiting PREPAREs. */
void repli_scheduler_on_timer(struct repl *repl, struct repli_timer *timer)
{
    struct repli_instance *i = BASE_CONTAINER(timer, struct repli_instance, timer);
    const bool is_due = i->accepted && i->progress.recover_at_ns <= repli_now(repl);

    if (i->is_done_unrecorded)
        repli_paxos_notify_done(repl, repl->config.host_id, i->done, &i->table_id,
                                repli_instance_pkey(i), true);

    i->busy++;
    if (is_due && !repli_instance_is_locally_replicated(repl, i)) {
        repli_scheduler_plan_recovery(repl, i, 2 * i->progress.recovery_delay_ns);
        repli_instance_drop_value(repl, i);
    } else if (is_due && !i->progress.is_recovering &&
               (is_probably_delayed(repl, i) || must_postpone_recovery(repl, i))) {
        i->progress.recover_at_ns = repli_now(repl) + REPLI_PRECEDENCE_NS;
    } else if (is_due && !i->progress.is_recovering) {
        repli_scheduler_plan_recovery(repl, i, 2 * i->progress.recovery_delay_ns);
        i->progress.is_recovering = true;
        i->progress.is_overdue = !i->progress.allowance_ns;
        i->progress.precedence_end_ns = 0;
        if (!repli_paxos_recover_partition(repl, &i->table_id, repli_instance_pkey(i), false))
            i->progress.is_recovering = false;
    }
    i->busy--;
    repli_scheduler_serve(repl, i, false);
}

void repli_scheduler_on_recovery_done(struct repl *repl, const struct base_uuid *table_id,
                                      struct base_slice pkey)
{
    struct repli_instance *i = repli_instance_find(repl, table_id, pkey);
    if (!i)
        return;
    i->progress.is_recovering = false;
    repli_scheduler_serve(repl, i, false);
}

/* Returns `due_ns`, or `end_ns` if that is earlier but has not passed. */
static uint64_t get_earlier(const struct repl *repl, uint64_t due_ns, uint64_t end_ns)
{
    return end_ns > repli_now(repl) && end_ns < due_ns ? end_ns : due_ns;
}

void repli_scheduler_arm_timer(struct repl *repl, struct repli_instance *i)
{
    struct repli_progress *p = &i->progress;
    uint64_t due = i->accepted && !p->is_recovering ? p->recover_at_ns : UINT64_MAX;
    due = get_earlier(repl, due, p->precedence_end_ns);
    due = get_earlier(repl, due, p->queue && i->is_part ? p->fresh_until_ns : 0);
    due = get_earlier(repl, due, p->keep_until_ns);
    due = get_earlier(repl, due, repli_instance_get_lease_end(repl, i));
    due = get_earlier(repl, due, p->followed_until_ns);

    if (p->queue && !p->recheck_ns && repli_rollback_is_checking(repl))
        p->recheck_ns = repli_now(repl) + REPLI_CATCH_UP_POLL_NS;
    if (p->recheck_ns && p->recheck_ns < due)
        due = p->recheck_ns;

    if (due == UINT64_MAX)
        repli_timer_disarm(repl, &i->timer);
    else
        repli_timer_arm(repl, &i->timer, due);
}
