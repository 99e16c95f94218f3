/* Multi-partition transactions (docs/design/transactions.md): one Paxos round per partition, in
 * lockstep. This file sends the rounds of each phase, counts their votes, and writes the result.
 *
 *  1. PREPARE (first round trip). In each partition a majority promises and returns its rows. No
 *     other proposer can write any of the partitions at this point, and `decide` is called
 *     (execution.c).
 *  2. ACCEPT (second round trip). In each partition a majority stores the part: its mutation and a
 *     description of the transaction. The transaction is now committed.
 *  3. The client receives the result, and the mutations are applied as plain writes. Once they
 *     are durable on a majority of every partition, all acceptors receive DONE.
 *
 * If this is interrupted, a node that finds a part resolves the transaction (resolution.c).
 *
 * Invariants:
 *  1. A transaction is committed if and only if a majority of each partition has accepted its part.
 *     The ballots of the partitions need not be the same.
 *  2. A part is replaced only when the transaction is durable on majorities everywhere, or can no
 *     longer commit. So a missing part proves that the others need not be written. The client's
 *     transaction counts as aborted only if that is certain (VERDICT_RETRY).
 *  3. Partitions that are only read have parts too. Otherwise the rows read could change before the
 *     other parts are accepted. If nothing is written, it is enough that all promises still stand.
 *  4. Mutations get the time of the commit and are raised above what they overwrite on a majority
 *     (model/row/overwrite/overwrite.h), so the later transaction wins.
 *  5. Majorities are those of SERIAL in all partitions, or those of LOCAL_SERIAL in all.
 *  6. Writes to tables that are not transactional also meet the client's consistency level before
 *     the result is returned, because those tables can be read at any level.
 *  7. The votes of a majority count only if they arrived within `timeout_ns` of their request, or
 *     of its confirmation (round.c). An acceptor that has lost its state relies on that
 *     (recovery.c). */
#include <stdlib.h>

#include "base/clock.h"
#include "base/consistency.h"
#include "model/row/mutation.h"
#include "replication/core/request_counts.h"
#include "replication/core/space.h"
#include "replication/paxos/transaction_private.h"
#include "replication/write/write.h"
#include "ring/members.h"

/* The bytes of requests that may await a majority at once, of which each part counts for at least
 * PART_BYTES_MIN. More would exhaust the acceptors' admission limits and delay other requests. */
#define OPEN_BYTES_MAX ((size_t)4 << 20)
#define PART_BYTES_MIN ((size_t)4 << 10)
#define MESSAGE_BYTES 128u /* of a request without its rows */
#define DECIDE_NS_PER_BYTE 125u
#define SLOW_PHASES_MAX 16u   /* later ones do not postpone the deadline, so that retries end */
#define CHECKS_PER_TIMEOUT 4u /* see arm_deadline() */
/* A transaction that starts so soon after the previous commit belongs to a series. */
#define SERIES_GAP_NS UINT64_C(2000000)

/* The allowed transitions. Until it has committed, a transaction may also go from any phase to
 * PHASE_WAITING, in which it starts again or ends. */
static const struct repli_phase phases[] = {
    [PHASE_WAITING] = {"waiting", REPLI_TO(PHASE_PREPARE) | REPLI_TO(PHASE_RESOLVE)},
    [PHASE_PREPARE] = {"prepare",
                       REPLI_TO(PHASE_ACCEPT) | REPLI_TO(PHASE_CONFIRM) | REPLI_TO(PHASE_PAUSED)},
    [PHASE_CONFIRM] = {"confirm", REPLI_TO(PHASE_PAUSED)},
    [PHASE_PAUSED] = {"paused", REPLI_TO(PHASE_PREPARE)},
    [PHASE_ACCEPT] = {"accept", REPLI_TO(PHASE_COMMITTED) | REPLI_TO(PHASE_RESOLVE)},
    [PHASE_RESOLVE] = {"resolve", REPLI_TO(PHASE_ABORT_MISSING)},
    [PHASE_ABORT_MISSING] = {"abort missing",
                             REPLI_TO(PHASE_REACCEPT) | REPLI_TO(PHASE_ABORT_REST)},
    [PHASE_REACCEPT] = {"reaccept", REPLI_TO(PHASE_COMMITTED)},
    [PHASE_ABORT_REST] = {"abort rest", 0},
    [PHASE_COMMITTED] = {"committed", 0},
};

void repli_txn_set_phase(struct repli_txn *t, enum repli_txn_phase phase)
{
    base_trace(t->repl->ports.log, "transaction %08x, ballot %llu: %s -> %s",
               base_get_be32(t->id.bytes), (unsigned long long)t->ballot, phases[t->phase].name,
               phases[phase].name);
    BASE_ASSERT(phase == PHASE_WAITING ? t->phase != PHASE_COMMITTED
                                       : phases[t->phase].next & REPLI_TO(phase));
    t->phase = phase;
}

/* Completion. */

/* Disarms the timers and removes the transaction from the list of those in progress. */
static void unlist_transaction(struct repl *repl, struct repli_txn *t)
{
    repli_timer_disarm(repl, &t->deadline);
    repli_timer_disarm(repl, &t->retry_timer);
    repli_timer_disarm(repl, &t->straggler_timer);
    LIST_REMOVE(t, link);
}

static void leave_queues(struct repli_txn *t)
{
    for (size_t i = 0; i < t->part_count; i++)
        repli_contention_queue_leave(t->repl, &t->parts[i].round);
}

/* Cancels the requests of the current phase, and enters one that counts no votes. */
static void stop_rounds(struct repli_txn *t, enum repli_txn_phase phase)
{
    for (size_t i = 0; i < t->part_count; i++)
        repli_round_stop(t->repl, &t->parts[i].round);
    repli_txn_set_phase(t, phase);
}

static void transaction_free(struct repl *repl, struct repli_txn *t)
{
    if (t->uncounted_ns) /* no request has followed the pause */
        repl_count_write(repl, BASE_OK, true, t->uncounted_ns);

    BASE_ASSERT(!t->client);
    repli_timer_disarm(repl, &t->heartbeat);
    if (t->phase == PHASE_COMMITTED && repl->paxos) /* Paxos is closed before the writes. */
        repl->paxos->commit_count--;
    if (t->phase == PHASE_COMMITTED)
        repli_timer_disarm(repl, &t->deadline);
    else
        unlist_transaction(repl, t);
    for (size_t i = 0; i < t->part_count; i++)
        repli_round_close(repl, &t->parts[i].round);

    repli_release_reservation(repl, &t->memory);
    if (t->admitted)
        repli_release_admission(repl, t->admitted);
    base_arena_fini(&t->arena);
    free(t);
}

void repli_txn_release(struct repli_txn *t, bool is_done)
{
    repli_timer_disarm(t->repl, &t->heartbeat);
    for (const struct repli_part *part = t->parts; part < t->parts + t->part_count; part++)
        if (part->round.ballot)
            repli_round_notify_acceptors(t->repl, &part->round, part->round.ballot,
                                         is_done && part->holds_own_value);
}

void repli_txn_respond(struct repli_txn *t, int rc)
{
    struct repl_transaction *client = t->client;
    if (!client)
        return;

    t->client = NULL;
    client->outcome.rc = rc;
    client->outcome.write_type = REPL_WRITE_CAS;
    if (t->parts[0].round.placement)
        client->outcome.consistency = t->parts[0].round.serial.consistency;

    const uint64_t elapsed_ns = t->uncounted_ns + repli_precise_now(t->repl) - t->started_ns;
    t->uncounted_ns = t->phase == PHASE_PAUSED ? elapsed_ns + 1 : 0;
    if (!t->uncounted_ns && !(rc == BASE_E_UNAVAILABLE && repl_is_optional_hold(client->spec)))
        repl_count_write(t->repl, rc, true, elapsed_ns);
    t->repl->client_requests--;

    if (rc == BASE_OK) { /* this includes the plain writes of transactional tables */
        const struct model_write written = {.mutations = client->spec->mutations,
                                            .mutation_count = client->spec->mutation_count};
        repli_record_write_latency(t->repl, &written, t->started_ns);
    }
    client->done(client);
}

void repli_txn_end(struct repli_txn *t, int rc)
{
    stop_rounds(t, PHASE_WAITING);
    leave_queues(t);
    repli_txn_respond(t, rc);
    transaction_free(t->repl, t);
}

void repli_txn_fail(struct repli_txn *t, int rc, const char *text)
{
    if (t->effect != REPLI_EFFECT_NONE && rc != BASE_E_CLOSED && rc != BASE_E_TIMEOUT)
        rc = BASE_E_UNKNOWN;

    const size_t len = strlen(text);
    const bool has_period = len > 0 && text[len - 1] == '.';
    const bool needs_serial = t->client && repli_txn_is_transactional(t);
    const char *advice = "";
    for (size_t i = 0; i < t->part_count && !advice[0]; i++)
        advice = repli_round_advise(t->repl, &t->parts[i].round, rc, needs_serial);

    if (t->client && rc == BASE_E_INVALID)
        (void)base_err_set(&t->client->outcome.err, rc, "%s", text);
    else if (t->client)
        (void)base_err_set(&t->client->outcome.err, rc, "transaction: %.*s; %s%s",
                           (int)(len - has_period), text, repli_effect_describe(t->effect), advice);

    base_trace(t->repl->ports.log, "transaction %08x fails: %s", base_get_be32(t->id.bytes), text);
    repli_txn_release(t, false);
    repli_txn_end(t, rc);
}

/* Fails a client's transaction and returns true if it needs a data centre that cannot be reached,
 * because a busy timeout is meant only for competitors. */
static bool fail_if_cut_off(struct repli_txn *t)
{
    for (size_t i = 0; t->client && i < t->part_count; i++) {
        if (!repli_round_is_cut_off(t->repl, &t->parts[i].round, &t->client->outcome))
            continue;

        repli_txn_fail(t, t->effect != REPLI_EFFECT_NONE ? BASE_E_TIMEOUT : BASE_E_UNAVAILABLE,
                       "Cannot achieve consistency level SERIAL: too few replicas respond");
        return true;
    }
    return false;
}

/* Arms the timer for the deadline, or for the next check of the replicas if that comes first. */
static void arm_deadline(struct repli_txn *t)
{
    const uint64_t check_ns = repli_now(t->repl) + t->timeout_ns / CHECKS_PER_TIMEOUT;
    repli_timer_arm(t->repl, &t->deadline, check_ns < t->deadline_ns ? check_ns : t->deadline_ns);
}

static void on_deadline(struct repl *repl, struct repli_timer *timer)
{
    struct repli_txn *t = BASE_CONTAINER(timer, struct repli_txn, deadline);
    if (t->phase != PHASE_PAUSED && fail_if_cut_off(t))
        return;

    const bool may_wait = t->client && t->effect == REPLI_EFFECT_NONE;
    for (size_t i = 0; i < t->part_count; i++) { /* a round may have postponed its own */
        struct repli_round *r = &t->parts[i].round;
        if (may_wait && t->deadline_ns <= repli_now(repl) &&
            repli_round_prolong_wait(repl, r, t->started_ns))
            t->propose_by_ns = r->deadline_ns;
        if (r->deadline_ns > t->deadline_ns)
            t->deadline_ns = r->deadline_ns;
    }

    if (t->deadline_ns > repli_now(repl) && t->phase != PHASE_PAUSED)
        arm_deadline(t);
    else if (t->memory.is_waiting)
        repli_txn_fail(t, BASE_E_OVERLOADED, REPLI_NO_READ_MEMORY);
    else if (t->client && t->client->spec->wait_ns && t->effect == REPLI_EFFECT_NONE)
        repli_txn_fail(t, BASE_E_BUSY, repli_round_describe_timeout(&t->parts[0].round));
    else
        repli_txn_fail(t, BASE_E_TIMEOUT, repli_round_describe_timeout(&t->parts[0].round));
}

static bool is_before_proposal(const struct repli_txn *t)
{
    return t->phase == PHASE_PREPARE || t->phase == PHASE_PAUSED;
}

/* Returns the time for which the acceptors wait after a heartbeat. Before the proposal, it also
 * covers the time for which `decide` occupies this thread. */
static uint64_t get_heartbeat_ns(const struct repli_txn *t)
{
    const uint64_t decide_ns = is_before_proposal(t) ? t->size_bytes * DECIDE_NS_PER_BYTE : 0;
    return REPLI_PAXOS_HEARTBEAT_NS + repli_paxos_get_allowance_ns(t->total) / 4 +
           (decide_ns < t->precedence_ns ? decide_ns : t->precedence_ns);
}

/* Renews the precedence of a large transaction until it has ended. One that waits for its client or
 * for a competitor keeps it only for `precedence_ns` after its last progress. */
static void on_heartbeat(struct repl *repl, struct repli_timer *timer)
{
    const struct repli_txn *t = BASE_CONTAINER(timer, struct repli_txn, heartbeat);
    if (t->phase == PHASE_WAITING)
        return;

    repli_timer_arm_after(repl, timer, REPLI_PAXOS_HEARTBEAT_NS / REPLI_PAXOS_HEARTBEAT_COUNT);
    bool is_busy = !is_before_proposal(t) ||
                   repli_now(repl) - t->burst_ns < repli_paxos_scale(repl, t->precedence_ns);
    for (size_t i = 0; i < t->part_count && !is_busy; i++)
        is_busy = t->parts[i].state == PART_PENDING && t->parts[i].round.is_slow;

    for (size_t i = 0; i < t->part_count && is_busy; i++)
        repli_round_send_heartbeats(repl, &t->parts[i].round, get_heartbeat_ns(t));
}

static void on_retry(struct repl *repl, struct repli_timer *timer)
{
    struct repli_txn *t = BASE_CONTAINER(timer, struct repli_txn, retry_timer);
    (void)repl;

    /* A contention queue also wakes a transaction that has stopped waiting for it. */
    if (t->phase == PHASE_WAITING)
        (t->effect != REPLI_EFFECT_NONE ? repli_txn_begin_resolution : repli_txn_begin_attempt)(t);
}

void repli_txn_retry(struct repli_txn *t, uint64_t after_ns)
{
    stop_rounds(t, PHASE_WAITING);
    for (size_t i = 0; i < t->part_count; i++)
        t->parts[i].is_held = false;
    t->is_renewed = false;

    repli_timer_arm_after(t->repl, &t->retry_timer, after_ns);
}

/* Committing. */

/* A plain write of the committed mutations, which `group` holds. It keeps a reference to the
 * transaction. The write to a majority uses only `write` and `sync` of `base`. */
struct commit_write {
    struct repli_level_write base;
    struct base_buf group;
    struct repli_txn *of; /* its rounds list the acceptors to notify */
    bool must_sync;       /* a client that waits for it also waits for its syncs */
    bool responds;        /* the client waits for this write */
};

static void release_transaction(struct repl *repl, struct repli_txn *t)
{
    BASE_ASSERT(t->phase == PHASE_COMMITTED && t->references > 0);
    if (--t->references == 0)
        transaction_free(repl, t);
}

/* Frees a commit write and drops its reference to the transaction. */
static void free_commit_write(struct repl *repl, struct commit_write *w)
{
    release_transaction(repl, w->of);
    base_buf_fini(&w->group);
    free(w);
}

static void respond_committed(struct repli_txn *t, bool is_level_met)
{
    if (t->client && !is_level_met)
        (void)base_err_set(&t->client->outcome.err, BASE_E_TIMEOUT,
                           "transaction: committed, but too few replicas acknowledged it for "
                           "consistency level %s; do not retry it",
                           base_consistency_name(t->level));
    repli_txn_respond(t, is_level_met ? BASE_OK : BASE_E_TIMEOUT);
}

static void on_level_deadline(struct repl *repl, struct repli_timer *timer)
{
    struct repli_txn *t = BASE_CONTAINER(timer, struct repli_txn, deadline);
    if (t->client && t->level_write->extended_ns > repli_now(repl))
        repli_timer_arm(repl, timer, t->level_write->extended_ns);
    else
        respond_committed(t, false);
}

static void on_majority_synced(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct commit_write *w = BASE_CONTAINER(sync, struct commit_write, base.sync);

    const bool is_durable = rc == BASE_OK && w->base.write.outcome.rc == BASE_OK;
    if (w->responds)
        respond_committed(w->of, is_durable);

    /* Safeguard NO_COMMON_BARRIER: No partition receives DONE until the mutations of all partitions
     * are durable. After a failure, the acceptors resolve the transaction themselves. */
    if (is_durable)
        repli_txn_release(w->of, true);
    free_commit_write(repl, w);
}

/* Starts the sync barrier that precedes DONE. The next transaction on these partitions waits for
 * DONE, so the barrier is normally urgent. In a series of transactions on different partitions it
 * is lazy, because the next ACCEPT syncs the same commit logs anyway. */
static void on_majority_written(struct repl_write *write)
{
    struct commit_write *w = BASE_CONTAINER(write, struct commit_write, base.write);
    struct repli_txn *t = w->of;
    if (w->responds && !w->must_sync)
        respond_committed(t, write->outcome.rc == BASE_OK);

    /* The write also fails when the node closes, and the queues have been freed by then. */
    bool is_lazy =
        t->is_in_series && !(w->responds && w->must_sync) && write->outcome.rc == BASE_OK;
    for (size_t i = 0; is_lazy && i < t->part_count; i++)
        is_lazy = repli_contention_queue_allow_delay(t->repl, &t->parts[i].round);
    repli_sync_wait(t->repl, &w->base.sync, is_lazy ? REPLI_SYNC_LAZY : REPLI_SYNC_URGENT,
                    on_majority_synced);
}

static void on_level_write_done(struct repl *repl, struct repli_level_write *base,
                                bool is_level_met)
{
    struct commit_write *w = BASE_CONTAINER(base, struct commit_write, base);
    respond_committed(w->of, is_level_met);
    free_commit_write(repl, w);
}

/* Returns whether the partition's mutation must be written at the client's consistency level before
 * the client gets its result (invariant 6). That applies only to a table that is not transactional,
 * in two cases: reads that do not wait for accepted values may have to see the mutation, or
 * fewer replicas have accepted the part than the level needs. */
static bool needs_level_write(const struct repl *repl, const struct repli_round *r)
{
    return !r->table->options.transactional &&
           (repli_round_must_write_first(repl, r) ||
            !repli_round_is_met(repl, r, &r->level, repli_vote_agreed));
}

/* Returns whether invariant 6 needs a write, and the write to a majority can serve as that, because
 * the level is a quorum or a majority is all replicas. A second write would also appear a second
 * time in a change feed. Between data centres the client must also wait for the syncs, which only a
 * write of its own repeats after a failure. That is not worth sending a large commit twice. */
static bool is_majority_the_level(const struct repl *repl, const struct repli_txn *t)
{
    const bool is_quorum = t->level == BASE_CL_QUORUM || t->level == BASE_CL_LOCAL_QUORUM;
    const bool may_sync =
        t->level == BASE_CL_QUORUM && !t->is_local && repli_timer_is_armed(&t->heartbeat);
    bool is_needed = false;
    for (const struct repli_part *part = t->parts; part < t->parts + t->part_count; part++) {
        const struct repli_round *r = &part->round;
        if (!needs_level_write(repl, r))
            continue;
        if (r->range->move || (r->range->write.count > 2 && !is_quorum) ||
            (repli_round_must_sync_first(r) && !may_sync))
            return false;
        is_needed = true;
    }
    return is_needed;
}

/* Writes all mutations to a majority, or with `at_level` those that invariant 6 needs. Returns
 * NOTFOUND if there are none, or NOMEM; the write's callback is not called then. */
static int write_parts(struct repl *repl, struct repli_txn *t, bool at_level, bool responds)
{
    struct base_buf group;
    struct repli_value value;
    size_t count = 0;
    bool must_sync = false;
    bool is_accepted =
        repli_timer_is_armed(&t->heartbeat) && repl_has_feature(repl, REPL_FEATURE_SLOW_LINKS);
    int rc = BASE_OK, majority = BASE_CL_LOCAL_QUORUM;
    base_buf_init(&group, SIZE_MAX / 2);
    for (size_t i = 0; i < t->part_count && rc == BASE_OK; i++) {
        const struct repli_part *part = &t->parts[i];
        if (!part->holds_own_value || (at_level && !needs_level_write(repl, &part->round)) ||
            !repli_value_get(part->value, &value) || !value.has_changes)
            continue;
        rc = base_buf_put_slice(&group, value.mutation);
        must_sync = must_sync || repli_round_must_sync_first(&part->round);
        majority = part->round.serial.local_only ? majority : BASE_CL_QUORUM;
        count++;

        /* The pace follows the majority, so a data centre that it does not need may lag behind. */
        is_accepted &= !repl->has_several_dcs || part->round.round_trip_ns;
    }

    struct commit_write *w = rc == BASE_OK && count ? calloc(1, sizeof *w) : NULL;
    if (!w) {
        base_buf_fini(&group);
        return count ? BASE_E_NOMEM : BASE_E_NOTFOUND;
    }
    *w = (struct commit_write){
        .group = group, .of = t, .must_sync = must_sync, .responds = responds};
    w->base.write.spec = (struct model_write){.mutations = base_buf_view(&w->group),
                                              .mutation_count = count,
                                              .consistency = at_level ? t->level : majority};
    w->base.write.is_accepted = is_accepted;
    w->base.done = on_level_write_done;
    w->base.write.done = on_majority_written;
    if (responds) {
        t->level_write = &w->base.write;
        w->base.write.timeout_ns =
            t->deadline_ns > repli_now(repl) ? t->deadline_ns - repli_now(repl) : 1;
    }

    /* The write's timeout covers neither the wait for syncs nor a repetition. */
    if (must_sync && responds)
        repli_timer_start(repl, &t->deadline, on_level_deadline, w->base.write.timeout_ns);

    w->base.write.has_twin = at_level && t->is_being_written;
    t->references++;
    t->is_being_written = at_level
                              ? repli_level_write_start(repl, &w->base, must_sync)
                              : repli_write_start_committed(repl, &w->base.write, &w->base.sync);
    return BASE_OK;
}

/* Commits after every part has been accepted: responds to the client and writes the mutations. */
static void commit(struct repl *repl, struct repli_txn *t)
{
    BASE_ASSERT(t->open_bytes == 0 && t->next_part == t->part_count); /* invariant 1 */
    repli_txn_pause_point(t, "transaction-accepted");
    stop_rounds(t, PHASE_COMMITTED);
    leave_queues(t);
    unlist_transaction(repl, t);
    repl->paxos->commit_count++;

    t->is_in_series &= t->client != NULL;
    if (t->client)
        t->client->is_in_series = t->is_in_series;
    repl->paxos->series_until_ns = repli_now(repl) + SERIES_GAP_NS;

    t->references++;
    const bool writes_once = t->client && is_majority_the_level(repl, t);

    /* If the write to a majority starts first, the one at the client's level can leave the other
     * data centres to it (repl_write.has_twin). */
    const bool is_majority_first = writes_once || repl->has_several_dcs;
    int rc = is_majority_first ? write_parts(repl, t, false, writes_once) : BASE_OK;

    const int level_rc = writes_once ? rc
                         : t->client ? write_parts(repl, t, true, true)
                                     : BASE_E_NOTFOUND;
    if (level_rc != BASE_OK)
        respond_committed(t, level_rc == BASE_E_NOTFOUND);

    if (!is_majority_first)
        rc = write_parts(repl, t, false, false);
    if (rc != BASE_OK)
        repli_txn_release(t, rc == BASE_E_NOTFOUND);
    release_transaction(repl, t);
}

/* Rounds in lockstep. */

bool repli_txn_is_transactional(const struct repli_txn *t)
{
    for (size_t i = 0; i < t->part_count; i++) {
        const struct model_table *table =
            model_schema_table_by_id(t->repl->schema, t->partitions[i].table_id);
        if (table && table->options.transactional)
            return true;
    }
    return false;
}

bool repli_txn_plan(struct repli_txn *t)
{
    struct repl *repl = t->repl;
    struct repl_outcome unused_outcome = {0},
                        *outcome = t->client ? &t->client->outcome : &unused_outcome;
    uint64_t rejected = 0;

    for (size_t i = 0; i < t->part_count; i++) {
        struct repli_round *r = &t->parts[i].round;
        r->has_client = t->client != NULL;
        rejected = r->highest_rejected > rejected ? r->highest_rejected : rejected;
        if (r->outdated && repl_epoch(repl) <= r->epoch) {
            repli_txn_retry(t, REPLI_TXN_RETRY_NS);
            return false;
        }
        if (r->placement && !r->outdated && !repli_is_outdated(repl, r->epoch))
            continue;

        /* A range that is leaving this data centre is resolved by a global majority. */
        const bool local =
            t->is_local && (t->client || repli_paxos_has_local_replica(repl, r->table_id, r->pkey));
        const struct model_table *table = model_schema_table_by_id(repl->schema, r->table_id);
        const int level =
            t->client && table && !table->options.transactional ? t->level : BASE_CL_ONE;
        repli_round_unplan(repl, r);
        const int rc = repli_round_plan(repl, r, &t->arena, level, local, outcome);
        if (rc != BASE_OK) {
            const struct base_err why = outcome->err;
            repli_txn_fail(t, rc, why.text);
            return false;
        }
    }

    t->ballot = repli_paxos_pick_ballot(repl, rejected);
    return true;
}

int repli_txn_describe(struct repli_txn *t, struct repli_part *part, bool is_aborted)
{
    const bool is_linked = is_aborted || part != &t->parts[part->primary];
    const unsigned flags = (is_aborted ? REPLI_PART_ABORTED : 0u) |
                           (t->is_local ? REPLI_PART_LOCAL : 0u) |
                           (is_linked ? REPLI_PART_LINKED : 0u);
    struct base_buf value;

    base_buf_init_in_arena(&value, &t->arena, SIZE_MAX / 2);
    BASE_TRY(model_mutations_put_with_epoch(&value, part->value, part->round.epoch));
    BASE_TRY(repli_value_put_transaction(&value, t->id, flags,
                                         &t->partitions[is_linked ? part->primary : 0],
                                         is_linked ? t->total : t->part_count));
    part->value = base_buf_view(&value);
    return BASE_OK;
}

/* Returns the time that the size of the transaction adds to its timeout. */
static uint64_t get_extra_time_ns(const struct repli_txn *t)
{
    return repli_paxos_scale(t->repl, 4 * repli_paxos_get_allowance_ns(t->total + t->size_units));
}

static bool is_preparing(const struct repli_txn *t)
{
    return t->phase == PHASE_PREPARE || t->phase == PHASE_RESOLVE;
}

/* Returns the flags of the part's next PREPARE. A resolution is "deep": the acceptors also report
 * the last ballot whose value a majority has written. */
static unsigned get_prepare_flags(const struct repli_txn *t, const struct repli_part *part)
{
    if (t->phase == PHASE_CONFIRM)
        return REPLI_PREPARE_CONFIRM;

    const unsigned flags =
        REPLI_PREPARE_PRECEDENCE | (part->is_held ? REPLI_PREPARE_CONFIRM : 0u) |
        (part->repetitions && t->priority != REPLI_PRIORITY_ORDINARY ? REPLI_PREPARE_HOLDS_OTHERS
                                                                     : 0u);
    if (t->phase == PHASE_RESOLVE)
        return flags | REPLI_PREPARE_DEEP | (t->client ? REPLI_PREPARE_OWN_TRANSACTION : 0u);
    return flags | REPLI_PREPARE_WAITS | REPLI_PREPARE_READS |
           (part->footprint.len ? REPLI_PREPARE_SUMMARY : 0u);
}

/* Sets the ballot of a part that needs a new promise. If competitors keep getting higher ballots
 * promised while its requests are in flight, the ballot is set ahead of the clock by the time that
 * the last request took. */
static void choose_ballot(struct repli_txn *t, struct repli_part *part)
{
    struct repli_round *r = &part->round;
    const uint64_t took_ns = repli_now(t->repl) - part->sent_ns;
    const uint64_t ahead = (uint64_t)repli_now_us(t->repl) +
                           (took_ns < REPLI_PRECEDENCE_NS ? took_ns : REPLI_PRECEDENCE_NS) / 1000;
    if (part->repetitions > 1 && r->highest_rejected < ahead)
        r->highest_rejected = ahead;

    /* The parts of a large transaction share a ballot if they can, and thus their heartbeats. */
    const bool may_share = repli_timer_is_armed(&t->heartbeat) && t->ballot > r->ballot &&
                           t->ballot > r->highest_rejected;
    if (part->repetitions && !may_share)
        t->ballot = repli_paxos_pick_ballot(t->repl, r->highest_rejected);
    r->previous_ballot = r->ballot;
    r->ballot = t->ballot;
}

/* Sends the request of the current phase to the part's replicas. */
static int send_request(struct repl *repl, struct repli_txn *t, struct repli_part *part)
{
    struct repli_round *r = &part->round;
    BASE_ASSERT(part->state == PART_DUE);
    if (is_preparing(t) && !part->is_held)
        choose_ballot(t, part);

    /* Only a request for a new promise may have to wait for competitors (invariant 7). */
    const bool waits = t->phase == PHASE_PREPARE && !part->is_held;
    const uint64_t limit_ns = repli_precise_now(repl) + t->timeout_ns;
    r->deadline_ns = waits || t->deadline_ns < limit_ns ? t->deadline_ns : limit_ns;
    part->sent_ns = repli_now(repl);
    part->state = PART_PENDING;
    if (!is_preparing(t) && t->phase != PHASE_CONFIRM)
        return repli_round_send_value(repl, r, REPL_VERB_PAXOS_ACCEPT, part->value);

    /* A long precedence would outlast this node, so heartbeats renew a shorter one. */
    const bool beats =
        t->precedence_ns > get_heartbeat_ns(t) && repl_has_feature(repl, REPL_FEATURE_SLOW_LINKS);
    if (beats)
        repli_round_start_heartbeats(repl, r);

    const unsigned flags = get_prepare_flags(t, part);
    r->precedence_ns = beats ? get_heartbeat_ns(t) : t->precedence_ns;
    r->priority = t->priority;
    r->since_us = t->since_us;
    return repli_round_prepare(
        repl, r, flags,
        flags & REPLI_PREPARE_READS ? base_buf_view(&part->read_spec) : (struct base_slice){0},
        flags & REPLI_PREPARE_SUMMARY ? part->footprint : part->empty_mutation);
}

/* Returns the bytes that the part's request and its response are expected to put on a link. */
static size_t estimate_transfer(const struct repli_txn *t, const struct repli_part *part)
{
    if (t->phase == PHASE_PREPARE)
        return MESSAGE_BYTES + part->read_spec.len + part->footprint.len;
    if (t->phase == PHASE_RESOLVE && !t->client) /* A larger value travels in pieces. */
        return t->size_bytes < PART_BYTES_MIN          ? PART_BYTES_MIN
               : t->size_bytes < REPLI_SMALL_BYTES_MAX ? t->size_bytes
                                                       : REPLI_SMALL_BYTES_MAX;
    return MESSAGE_BYTES + (t->phase == PHASE_CONFIRM ? 0 : part->value.len);
}

/* Returns what the part's request in the current phase counts for in OPEN_BYTES_MAX. */
static size_t get_request_size(const struct repli_txn *t, const struct repli_part *part)
{
    const size_t len = estimate_transfer(t, part);
    return len > PART_BYTES_MIN ? len : PART_BYTES_MIN;
}

/* Returns the next part that needs a request and may have it now, or NULL. */
static struct repli_part *take_next_part(struct repli_txn *t)
{
    struct repli_part *part = t->repeated;
    if (part) {
        t->repeated = part->next_repeated;
        return part;
    }

    while (t->next_part < t->part_count && t->parts[t->next_part].state == PART_SKIPPED)
        t->next_part++;
    if (t->next_part == t->part_count || t->open_bytes >= OPEN_BYTES_MAX)
        return NULL;

    /* Many small values must follow the pace of the link just as the pieces of a large one do. A
     * sliding window would let later requests overtake an early one until it times out. */
    if (t->burst_bytes >= t->pace.bytes) {
        repli_round_start_heartbeats(t->repl, &t->parts->round);
        return NULL;
    }

    part = &t->parts[t->next_part++];
    t->open_bytes += get_request_size(t, part);
    t->burst_bytes += estimate_transfer(t, part);
    return part;
}

/* Returns whether no live replica of the first partition precedes this node. */
static bool is_first_replica(const struct repl *repl, const struct repli_txn *t)
{
    const struct repli_round *r = &t->parts[0].round;
    for (uint16_t i = 0; i < r->range->write.count; i++) {
        const struct base_uuid id =
            r->placement->state->members[r->range->write.members[i]].host_id;
        if (repl_is_alive(repl, id))
            return repli_is_self(repl, id);
    }
    return false;
}

/* Handles a phase that cannot reach a majority in the partition t->failed. */
static void on_rejected(struct repl *repl, struct repli_txn *t)
{
    struct repli_round *r = &t->failed->round;
    struct base_err cause = {0};
    if (t->phase == PHASE_PREPARE && r->exceeds_limit) {
        repli_txn_fail(t, BASE_E_LIMIT, REPLI_PAXOS_READ_TOO_LARGE);
        return;
    }
    if (t->phase == PHASE_PREPARE && t->client && t->effect == REPLI_EFFECT_NONE &&
        repli_round_lacks_space(repl, r, &t->client->outcome, &cause)) {
        repli_txn_fail(t, BASE_E_NOSPACE, cause.text);
        return;
    }
    if (t->phase == PHASE_ACCEPT) {
        t->has_unsent_part = t->next_part < t->part_count;
        repli_txn_begin_resolution(t);
        return;
    }

    /* The next PREPARE abandons the earlier ballot, but it may be long in coming. */
    const bool is_large = repli_timer_is_armed(&t->heartbeat);
    if (t->priority != REPLI_PRIORITY_ORDINARY)
        repli_txn_release(t, false);

    /* Two large transactions would keep displacing each other if the loser came back at once. */
    const bool must_yield =
        t->retries_in_place && repli_round_count_votes(r, REPLI_VOTE_ROWS_ONLY) > 0;
    const bool is_preempted = repli_round_count_votes(r, REPLI_VOTE_REFUSED) > 0 && !must_yield &&
                              !r->outdated && t->effect == REPLI_EFFECT_NONE;

    /* The resolvers on several nodes all do the same work, so a loser ends. The acceptors start
     * another unless the winner keeps its precedence. All may lose at once, so one tries again. */
    if (!t->client && !r->outdated && (must_yield || is_large) && !is_first_replica(repl, t)) {
        repli_txn_end(t, BASE_OK);
        return;
    }

    const uint64_t delay_ns =
        REPLI_TXN_RETRY_NS + (must_yield ? repli_paxos_get_allowance_ns(t->total) / 16 : 0);
    repli_txn_retry(t,
                    is_preempted ? 0 : delay_ns + base_random_u64(repl->ports.random) % delay_ns);
}

/* Sends the requests that are due, and continues the transaction if its phase has ended. */
static void advance(struct repl *repl, struct repli_txn *t)
{
    int rc = BASE_OK;
    if (t->is_sending)
        return;

    t->is_sending = true;
    for (struct repli_part *part; rc == BASE_OK && !t->failed && (part = take_next_part(t));)
        rc = send_request(repl, t, part);
    t->is_sending = false;

    if (rc != BASE_OK)
        repli_txn_fail(t, rc, "out of memory");
    else if (t->failed)
        on_rejected(repl, t);
    else if (t->open_bytes > 0)
        return;
    else if (t->phase == PHASE_PREPARE)
        repli_txn_on_promised(t);
    else if (t->phase == PHASE_CONFIRM)
        repli_txn_finish_reading(t);
    else if (t->phase == PHASE_ACCEPT || t->phase == PHASE_REACCEPT)
        commit(repl, t);
    else
        repli_txn_continue_resolution(t);
}

static bool is_counting_votes(const struct repli_txn *t)
{
    return t->phase != PHASE_WAITING && t->phase != PHASE_PAUSED && t->phase != PHASE_COMMITTED;
}

/* Returns whether a majority has voted but not agreed, so that the result depends on a replica that
 * may never respond. */
static bool awaits_straggler(const struct repl *repl, const struct repli_part *part)
{
    return part->state == PART_PENDING &&
           repli_round_is_met(repl, &part->round, &part->round.serial, repli_vote_is_cast);
}

static void on_straggler_timer(struct repl *repl, struct repli_timer *timer)
{
    struct repli_txn *t = BASE_CONTAINER(timer, struct repli_txn, straggler_timer);
    if (!is_counting_votes(t))
        return;

    for (size_t i = 0; i < t->part_count && !t->failed; i++)
        if (awaits_straggler(repl, &t->parts[i]))
            t->failed = &t->parts[i];
    advance(repl, t);
}

/* Returns whether a part whose ballot was rejected tries a higher one while the others keep their
 * promises. Starting all over would starve a transaction with many competitors. */
static bool may_retry_in_place(const struct repli_txn *t, const struct repli_part *part)
{
    const struct repli_round *r = &part->round;
    return t->retries_in_place && is_preparing(t) && !part->is_held && !r->outdated &&
           !t->memory.is_short && repli_round_count_votes(r, REPLI_VOTE_REFUSED) > 0 &&
           repli_round_count_votes(r, REPLI_VOTE_ROWS_ONLY) == 0;
}

static void repeat_request(struct repli_txn *t, struct repli_part *part)
{
    part->state = PART_DUE;
    part->repetitions++;
    part->next_repeated = t->repeated;
    t->repeated = part;
}

/* Adapts the pace to the agreement of a part, and gives the remaining work a full timeout if the
 * link has delayed it. */
static void note_progress(struct repli_txn *t, const struct repli_part *part)
{
    const uint64_t now_ns = repli_now(t->repl);
    if (now_ns - part->sent_ns < t->pace.fastest_ns)
        t->pace.fastest_ns = now_ns - part->sent_ns;
    if (t->open_bytes == 0) {
        repli_pace_observe(t->repl, &t->pace, t->burst_bytes, now_ns - t->burst_ns,
                           REPLI_SAMPLE_BURST);
        t->burst_bytes = 0;
        t->burst_ns = now_ns;
    }

    if (repli_timer_is_armed(&t->heartbeat) && t->phase_count <= SLOW_PHASES_MAX &&
        t->deadline_ns < now_ns + t->timeout_ns)
        t->deadline_ns = now_ns + t->timeout_ns;
}

/* Counts the votes of one part. */
static void on_response(struct repl *repl, struct repli_round *r)
{
    struct repli_part *part = BASE_CONTAINER(r, struct repli_part, round);
    struct repli_txn *t = part->of;
    if (!is_counting_votes(t) || part->state != PART_PENDING)
        return;

    /* If the result depends on a straggler, a request for a new promise is treated as rejected,
     * because it is cheap to repeat. Any other request waits for half of the precedence. */
    const bool is_agreed = repli_round_is_met(repl, r, &r->serial, repli_vote_agreed);
    const bool is_open =
        !is_agreed && repli_round_is_met(repl, r, &r->serial, repli_vote_may_agree);
    if (is_open && !awaits_straggler(repl, part))
        return;
    if (is_open
            ? !is_preparing(t) || part->is_held
            : is_agreed && t->phase == PHASE_PREPARE && repli_round_awaits_more_promises(repl, r)) {
        if (!repli_timer_is_armed(&t->straggler_timer))
            repli_timer_arm_after(repl, &t->straggler_timer,
                                  repli_paxos_scale(repl, t->precedence_ns / 2) + r->round_trip_ns);
        return;
    }

    if (is_agreed && t->phase == PHASE_PREPARE && !part->is_held && !r->is_slow &&
        repli_now(repl) - part->sent_ns > t->timeout_ns) {
        part->is_held = true; /* invariant 7 */
        repeat_request(t, part);
    } else if (is_agreed) {
        part->state = PART_AGREED;
        part->agreed_ns = repli_now(repl);
        t->open_bytes -= get_request_size(t, part);
        note_progress(t, part);
    } else if (may_retry_in_place(t, part)) {
        repeat_request(t, part);
    } else {
        part->state = PART_FAILED;
        t->failed = part;
    }
    advance(repl, t);
}

/* Returns whether the current phase sends a request to the part's partition. */
static bool is_concerned(const struct repli_txn *t, const struct repli_part *part)
{
    if (t->phase == PHASE_REACCEPT || t->phase == PHASE_ABORT_REST)
        return part->found == FOUND_PART;
    return t->phase != PHASE_ABORT_MISSING || part->found != FOUND_PART;
}

void repli_txn_enter(struct repli_txn *t, enum repli_txn_phase phase)
{
    struct repl *repl = t->repl;
    repli_txn_set_phase(t, phase);
    t->next_part = t->open_bytes = t->burst_bytes = 0;
    t->burst_ns = repli_now(repl);
    t->pace.bytes = REPLI_SMALL_BYTES_MAX;
    t->phase_count++;
    t->repeated = t->failed = NULL;
    repli_timer_disarm(repl, &t->straggler_timer);
    if (repli_timer_is_armed(&t->heartbeat)) /* Its precedence depends on the phase. */
        repli_timer_arm_after(repl, &t->heartbeat, 0);

    const bool proposes = !is_preparing(t) && phase != PHASE_CONFIRM;
    for (struct repli_part *part = t->parts; part < t->parts + t->part_count; part++) {
        part->state = is_concerned(t, part) ? PART_DUE : PART_SKIPPED;
        part->is_held &= phase == PHASE_PREPARE;
        part->repetitions = 0;
    }

    /* Time that was spent stalled or waiting for competitors must not turn into an unknown
     * outcome. */
    const uint64_t end_ns = repli_precise_now(repl) + t->timeout_ns + get_extra_time_ns(t);
    if (proposes && repli_now(repl) <= t->propose_by_ns && t->deadline_ns < end_ns)
        t->deadline_ns = end_ns;
    if (proposes)
        t->effect = REPLI_EFFECT_POSSIBLE;

    if (phase == PHASE_PREPARE)
        t->since_us = repli_date_write(repl, NULL, repl->ports.timestamp(repl->ports.ctx));
    advance(repl, t);
}

/* Creation and shutdown. */

struct repli_txn *repli_txn_new(struct repl *repl, size_t capacity)
{
    struct repli_paxos *subsystem = repl->paxos;
    struct repli_txn *t = calloc(1, sizeof *t);
    if (!t)
        return NULL;

    t->repl = repl;
    LIST_INSERT_HEAD(&subsystem->transactions, t, link);

    base_arena_init(&t->arena);
    t->parts = base_arena_zalloc(&t->arena, capacity * sizeof *t->parts);
    t->partitions = base_arena_zalloc(&t->arena, capacity * sizeof *t->partitions);
    if (!t->parts || !t->partitions) {
        transaction_free(repl, t);
        return NULL;
    }

    t->is_in_series = repli_now(repl) < subsystem->series_until_ns;
    t->pace = REPLI_PACE_INIT;
    t->deadline.fired = on_deadline;
    t->retry_timer.fired = on_retry;
    t->heartbeat.fired = on_heartbeat;
    t->straggler_timer.fired = on_straggler_timer;
    return t;
}

int repli_txn_add_part(struct repli_txn *t, struct model_transaction_partition partition)
{
    const size_t index = t->part_count;
    struct base_slice empty_mutation;
    BASE_TRY(base_arena_copy(&t->arena, partition.pkey, &partition.pkey));
    BASE_TRY(
        repli_make_empty_mutation(&t->arena, partition.table_id, partition.pkey, &empty_mutation));

    const bool is_primary =
        index == 0 || !base_uuid_equal(t->partitions[index - 1].table_id, partition.table_id);
    t->parts[index] =
        (struct repli_part){.of = t,
                            .primary = is_primary ? index : t->parts[index - 1].primary,
                            .empty_mutation = empty_mutation,
                            .round = {.table_id = partition.table_id,
                                      .pkey = partition.pkey,
                                      .memory = &t->memory,
                                      .heartbeat = &t->heartbeat,
                                      .on_response = on_response}};
    t->partitions[t->part_count++] = partition;
    return BASE_OK;
}

void repli_txn_set_timeout(struct repli_txn *t, uint64_t timeout_ns, uint64_t wait_ns)
{
    t->timeout_ns = timeout_ns ? timeout_ns : t->repl->config.conditional_timeout_ns;
    t->started_ns = repli_now(t->repl);
    t->propose_by_ns = t->deadline_ns =
        t->started_ns + t->timeout_ns + wait_ns + get_extra_time_ns(t);
    arm_deadline(t);
}

void repli_transactions_close(struct repl *repl)
{
    for (struct repli_txn *t; (t = LIST_FIRST(&repl->paxos->transactions)) != NULL;)
        repli_txn_fail(t, BASE_E_CLOSED, "this node is shutting down");
}
