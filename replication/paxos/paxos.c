/* The Paxos subsystem: lifecycle, message dispatch, and the hooks for the read and write paths
 * (struct repli_paxos_hooks). Lightweight transactions use it above replication factor 1. */
#include "replication/paxos/paxos.h"

#include <stdlib.h>

#include "base/checksum.h"
#include "base/health/degraded.h"
#include "model/database/messages.h"
#include "model/database/rows.h"
#include "model/schema/database.h"
#include "model/type/key.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"
#include "ring/members.h"

#define STALLED_NS UINT64_C(10000000000) /* after which an undecided value is reported */

/* Returns whether the read covers the instance's partition. */
static bool reads(const struct model_read *cmd, const struct repli_instance *i)
{
    if (!base_uuid_equal(cmd->table_id, i->table_id))
        return false;
    if (cmd->pkey.len)
        return base_slice_equal(cmd->pkey, repli_instance_pkey(i));
    const int64_t token = model_token_get(i->pkey);
    return token > cmd->token_after && token <= cmd->token_upto;
}

/* Queues `wait` until the acceptor's state is loaded or, after that, until `i` is decided. Returns
 * false if the state is loaded and `i` is NULL. */
static bool queue_waiter(struct repli_paxos *subsystem, struct repli_instance *i,
                         struct repli_paxos_waiter *wait)
{
    if (subsystem->loaded && !i)
        return false;

    BASE_ASSERT(!subsystem->loaded || i->state == REPLI_VALUE_UNDECIDED);
    struct repli_paxos_waiter **queue =
        subsystem->loaded ? &i->reads : &subsystem->reads_awaiting_load;
    wait->next = *queue;
    *queue = wait;
    return true;
}

/* Queues `wait` and returns true if the acceptor's state is not loaded yet, or if the read covers a
 * value that is accepted but not yet written here. Values that arrive while the read waits do not
 * count, or a steady stream of commits would starve a scan.
 *
 * Safeguard NO_READ_WAIT: A read waits for an undecided value, because its client may already have
 * been notified of success. */
static bool defer_read(struct repl *repl, const struct model_read *cmd,
                       struct repli_paxos_waiter *wait)
{
    struct repli_paxos *subsystem = repl->paxos;
    struct repli_instance *i = cmd->pkey.len ? repli_instance_find(repl, &cmd->table_id, cmd->pkey)
                                             : LIST_FIRST(&subsystem->undecided);
    if (subsystem->loaded && !wait->since_ns)
        wait->since_ns = repli_now(repl);

    while (i && !(i->state == REPLI_VALUE_UNDECIDED && i->undecided_ns <= wait->since_ns &&
                  reads(cmd, i)))
        i = cmd->pkey.len ? NULL : LIST_NEXT(i, undecided_link);
    return queue_waiter(subsystem, i, wait);
}

static bool await_accepted(struct repl *repl, struct base_uuid table_id, uint64_t since_ns,
                           struct repli_paxos_waiter *wait)
{
    struct repli_paxos *subsystem = repl->paxos;
    struct repli_instance *i = LIST_FIRST(&subsystem->undecided);
    while (i && !(base_uuid_equal(i->table_id, table_id) && i->first_accepted_ns <= since_ns))
        i = LIST_NEXT(i, undecided_link);
    return queue_waiter(subsystem, i, wait);
}

/* Returns whether a value accepted before the last change of range ownership (the ring's placement
 * epoch) may still be unresolved. */
static bool has_unresolved_before_move(const struct repl *repl)
{
    const struct repli_paxos *subsystem = repl->paxos;
    BASE_HASH_FOREACH (const struct repli_instance, i, &subsystem->instances, by_key)
        if (repli_instance_predates_ring_change(repl, i))
            return true;
    return !subsystem->loaded || repli_paxos_awaits_live_members(repl);
}

/* Schedules the deletion of every accepted value. Returns true once none is left. */
static bool drop_accepted(struct repl *repl)
{
    struct repli_paxos *subsystem = repl->paxos;
    bool is_empty = subsystem->loaded;
    BASE_HASH_FOREACH (struct repli_instance, i, &subsystem->instances, by_key) {
        if (!i->accepted)
            continue;
        is_empty = false;
        repli_instance_drop_value(repl, i);
    }
    return is_empty;
}

/* Returns the time at which the last lease of a standing ballot from an earlier epoch ends. */
static uint64_t get_outdated_lease_end(const struct repl *repl)
{
    if (repli_now(repl) > repl->paxos->epoch_began_ns + MODEL_DB_LEASE_NS_MAX)
        return 0;

    uint64_t end_ns = repl->paxos->forgotten_leases_until_ns;
    BASE_HASH_FOREACH (const struct repli_instance, i, &repl->paxos->instances, by_key)
        if (i->lease.epoch < repl_epoch(repl) && i->lease.end_ns > end_ns)
            end_ns = i->lease.end_ns;
    return end_ns;
}

/* A wrong guess costs only a digest, which the sender checks (replication/core/pieces.h). */
static struct base_slice find_continuation(const struct repl *repl, struct base_slice piece)
{
    enum { HEADER_LEN_MAX = 512, SAMPLE_LEN = 64 };
    BASE_HASH_FOREACH (const struct repli_instance, i, &repl->paxos->instances, by_key)
        for (size_t at = 0;
             i->mutation.len > piece.len && at < HEADER_LEN_MAX && at + SAMPLE_LEN <= piece.len;
             at++)
            if (memcmp(piece.data + at, i->value_bytes.data, SAMPLE_LEN) == 0)
                return base_slice(i->value_bytes.data + piece.len - at,
                                  i->mutation.len - (piece.len - at));
    return BASE_SLICE_LIT("");
}

static const struct repli_paxos_hooks paxos_hooks = {
    .find_continuation = find_continuation,
    .get_outdated_lease_end = get_outdated_lease_end,
    .decode_records = repli_paxos_decode_records,
    .drop_accepted = drop_accepted,
    .has_unresolved_before_move = has_unresolved_before_move,
    .defer_read = defer_read,
    .await_accepted = await_accepted,
    .claim = repli_paxos_claim,
    .release_claim = repli_paxos_release_claim,
    .may_read = repli_paxos_may_read,
    .writing = repli_paxos_on_writing,
    .written = repli_paxos_on_written,
    .get_accepted = repli_paxos_get_accepted,
    .start = repli_proposal_start,
};

static void handle(struct repl *repl, struct repl_inbound *in)
{
    if (in->message.verb == REPL_VERB_PAXOS_STATUS) {
        repli_paxos_handle_status(repl, in);
    } else if (in->message.verb == REPL_VERB_PAXOS_RECORDS) {
        repli_paxos_handle_records(repl, in);
    } else if (in->message.verb == REPL_VERB_PAXOS_DONE) {
        if (repl->paxos->loaded)
            repli_paxos_end_rounds(repl, in->message.body, false);
        repli_drop(repl, in);
    } else {
        repli_paxos_handle_request(repl, in);
    }
}

static void on_load_retry(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    repli_paxos_load(repl);
}

static int paxos_open(struct repl *repl, struct base_err *err)
{
    struct repli_paxos *subsystem = repl->paxos = calloc(1, sizeof *subsystem);
    if (subsystem && !repli_is_coordinator_only(repl))
        subsystem->promises = calloc(REPLI_PAXOS_PROMISE_SLOTS, sizeof *subsystem->promises);
    if (!subsystem || (!repli_is_coordinator_only(repl) && !subsystem->promises))
        return base_err_no_memory(err, "cluster: conditional writes");
    subsystem->awaiting_reservation_end = &subsystem->awaiting_reservation;
    for (size_t i = 0; i < REPLI_PAXOS_QUEUES; i++)
        TAILQ_INIT(&subsystem->queues[i].rounds);
    subsystem->placement_epoch = repl->ring->placement_epoch;
    subsystem->load_retry_timer.fired = on_load_retry;
    repl->paxos_hooks = &paxos_hooks;
    return BASE_OK;
}

/* Leases of standing ballots that may exist without this acceptor's knowledge (invariant 8 of
 * acceptor.c). A lease is "long" if it exceeds MODEL_DB_LEASE_NS, which needs several data centres.
 * A "head" is the row of a replicated database on which its leader holds the standing ballot. */

/* Returns a hash of the replicas that decide on the heads of all databases. */
static uint64_t hash_heads(struct repl *repl)
{
    uint64_t hash = 0;
    for (size_t t = 0; t < repl->schema->table_count; t++) {
        const struct model_table *table = repl->schema->tables_by_id[t];
        if (!model_is_database_table(table->name) || !model_db_has_shape(table, MODEL_TYPE_INT))
            continue;

        struct model_db_key key;
        const struct ring_placement *placement = repl_placement(repl, table->keyspace);
        if (!placement)
            return repl_epoch(repl); /* This differs from the previous hash and the next. */

        const struct ring_range *range = ring_placement_find(
            placement, model_token_get(model_db_encode_key(table, 0, 0, &key).data));
        const struct ring_set *sets[] = {range->move ? &range->move->from : &range->write,
                                         range->move ? &range->move->to : &range->write};
        for (size_t s = 0; s < BASE_COUNT(sets); s++) {
            for (uint16_t i = 0; i < sets[s]->count; i++) {
                const struct base_uuid ids[] = {table->id,
                                                repl->ring->members[sets[s]->members[i]].host_id};
                hash += base_checksum(ids, sizeof ids) << s;
            }
        }
    }
    return hash;
}

static void extend(uint64_t *until_ns, uint64_t end_ns)
{
    *until_ns = end_ns > *until_ns ? end_ns : *until_ns;
}

void repli_paxos_await_forgotten_leases(struct repl *repl, bool is_long)
{
    struct repli_paxos *subsystem = repl->paxos;
    const uint64_t end_ns = repli_precise_now(repl) + model_db_get_longest_lease_ns(is_long);

    extend(&subsystem->long_leases_until_ns, is_long ? end_ns : 0);
    extend(&subsystem->unknown_leases_until_ns, end_ns);
    for (size_t i = 0; i < repl->schema->table_count; i++)
        if (model_is_database_table(repl->schema->tables_by_id[i]->name))
            subsystem->forgotten_leases_until_ns = end_ns;
}

/* Records the current epoch. Returns true if a long lease may exist, and a head's replicas
 * may have changed since the previous call. */
static bool track_long_leases(struct repl *repl)
{
    struct repli_paxos *subsystem = repl->paxos;
    const uint64_t now_ns = repli_precise_now(repl), previous_hash = subsystem->heads_hash;
    const bool has_skipped = subsystem->epoch + 1 < repl_epoch(repl);

    /* Long leases outlast the departure of the last other data centre. */
    if (repl->has_several_dcs)
        subsystem->long_leases_until_ns = UINT64_MAX;
    else if (subsystem->long_leases_until_ns == UINT64_MAX ||
             (has_skipped && repl->ring->former_member_count))
        subsystem->long_leases_until_ns = now_ns + MODEL_DB_LEASE_NS_MAX;

    const bool may_be_long = subsystem->long_leases_until_ns > now_ns;
    subsystem->epoch = repl_epoch(repl);
    subsystem->heads_hash = may_be_long ? hash_heads(repl) : 0;
    return may_be_long && (has_skipped || subsystem->heads_hash != previous_hash);
}

static void paxos_start(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        return;
    /* Reads check for accepted but unwritten values only while this count is nonzero. The extra
     * count makes them wait until those values are loaded from disk. */
    repl->undecided++;

    repl->paxos->epoch = repl_epoch(repl);
    (void)track_long_leases(repl);

    /* Safeguard NO_WAIT_AFTER_RESTART: A starting acceptor promises nothing for a head until any
     * lease that it has forgotten has ended.
     *
     * Safeguard NO_LONG_WAIT: With several data centres, it waits for the length of a long
     * lease. */
    repli_paxos_await_forgotten_leases(repl, repl->has_several_dcs);
    repli_paxos_load(repl);
}

/* New replicas do not know the leases of standing ballots, and neither does a head that replaces
 * another. They therefore wait out any such lease. */
static void paxos_on_epoch(struct repl *repl)
{
    struct repli_paxos *subsystem = repl->paxos;
    const uint64_t now_ns = subsystem->epoch_began_ns = repli_precise_now(repl);
    const bool is_long = track_long_leases(repl);

    if (subsystem->placement_epoch != repl->ring->placement_epoch)
        extend(&subsystem->unknown_leases_until_ns,
               now_ns + model_db_get_longest_lease_ns(is_long));
    subsystem->placement_epoch = repl->ring->placement_epoch;

    BASE_HASH_FOREACH (const struct repli_instance, i, &subsystem->instances, by_key) {
        if (i->lease.end_ns > repli_now(repl) &&
            !model_schema_table_by_id(repl->schema, i->table_id)) {
            extend(&subsystem->unknown_leases_until_ns, now_ns + MODEL_DB_LEASE_NS);
            extend(&subsystem->unknown_leases_until_ns, i->lease.end_ns);
        }
    }
}

/* Ends the backoff of the recovery rounds that reads depend on, because the peer may complete a
 * majority. */
static void paxos_on_alive(struct repl *repl, struct base_uuid host_id)
{
    const uint64_t delay_ns = repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS);
    (void)host_id;

    for (struct repli_instance *i = LIST_FIRST(&repl->paxos->undecided); i;
         i = LIST_NEXT(i, undecided_link)) {
        if (i->progress.recovery_delay_ns > delay_ns) {
            repli_scheduler_plan_recovery(repl, i, delay_ns);
            repli_scheduler_arm_timer(repl, i);
        }
    }
}

static bool paxos_idle(const struct repl *repl)
{
    return !repl->paxos->batches && !repl->paxos->proposal_count &&
           LIST_EMPTY(&repl->paxos->transactions);
}

bool repl_finish_commits(struct repl *repl)
{
    repli_event_begin(repl);
    repli_sync_hurry(repl);
    repli_event_end(repl);
    return !repl->paxos->commit_count && !repl->paxos->batches;
}

/* Returns why a value is still undecided here, as a label for the metric. */
static const char *explain_stall(const struct repli_instance *i)
{
    if (i->progress.write_rc == BASE_E_NOSPACE) /* no soft limit refuses an accepted value */
        return "the disk is full";
    if (i->progress.write_rc == BASE_E_UNAVAILABLE)
        return "the local data is corrupt or outdated";
    if (i->progress.write_rc != BASE_OK)
        return base_err_describe(i->progress.write_rc);

    return i->progress.stage == REPLI_UPDATES_VIEWS  ? "its view updates are being written"
           : i->progress.stage == REPLI_AWAITS_STORE ? "its write waits for the store"
                                                     : "no majority has decided it";
}

static void report_stalls(const struct repl *repl, struct base_degraded *report)
{
    for (const struct repli_instance *i = LIST_FIRST(&repl->paxos->undecided); i;
         i = LIST_NEXT(i, undecided_link)) {
        const struct model_table *table = model_schema_table_by_id(repl->schema, i->table_id);
        const uint64_t age_ns = repli_now(repl) - i->undecided_ns;
        if (!table || age_ns < STALLED_NS)
            continue;

        base_degraded_add(report, BASE_DEGRADED_PARTITION_STALLED,
                          "a write to a partition of %.*s.%.*s has been pending for %.0f s: %s",
                          BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                          (double)age_ns / 1e9, explain_stall(i));
        base_degraded_name_table(report, BASE_DEGRADED_PARTITION_STALLED, table->keyspace,
                                 table->name, explain_stall(i));
    }
}

static void paxos_report_degraded(const struct repl *repl, struct base_degraded *report)
{
    report_stalls(repl, report);
    if (repl->is_abstaining)
        base_degraded_add(report, BASE_DEGRADED_PAXOS_ABSTAINING, "%s",
                          base_degraded_states[BASE_DEGRADED_PAXOS_ABSTAINING].cause);
}

static void paxos_close(struct repl *repl)
{
    struct repli_paxos *subsystem = repl->paxos;
    if (!subsystem)
        return;
    repli_proposals_close(repl);
    repli_transactions_close(repl);
    repli_probes_close(repl);
    repli_paxos_notify_close(repl);
    repli_paxos_recovery_close(repl);
    repli_timer_disarm(repl, &subsystem->load_retry_timer);
    repli_paxos_resume_reads(repl, &subsystem->reads_awaiting_load);
    repli_paxos_free_instances(repl);
    repl->paxos_hooks = NULL;
    repl->undecided = 0;
    free(subsystem->promises);
    free(subsystem);
    repl->paxos = NULL;
}

const struct repli_subsystem repli_paxos_subsystem = {
    .open = paxos_open,
    .start = paxos_start,
    .is_idle = paxos_idle,
    .close = paxos_close,
    .handle = handle,
    .on_epoch = paxos_on_epoch,
    .on_alive = paxos_on_alive,
    .report_degraded = paxos_report_degraded,
    .on_fences = repli_paxos_on_fences,
};
