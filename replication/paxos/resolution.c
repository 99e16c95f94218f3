/* Resolution of an interrupted transaction (transaction.c), by its coordinator or by a node that
 * has found one of its parts.
 *
 * The resolver obtains promises under its own ballots. If every partition has its part, the parts
 * are proposed again and then written. If a partition lacks its part, it first accepts a later
 * value so that it can never accept the part: an abort record, or once more the value that it holds
 * from another proposer. The other partitions then accept abort records.
 *
 * Only the first part of each table, its "primary" (as in Percolator), lists all partitions. The
 * other parts are "linked" and name their primary. Each table has a primary of its own because DROP
 * TABLE deletes the table's parts. The resolver of a linked part first asks the primary and the
 * partitions whose parts this node holds. If the primary has its part, the resolver starts again
 * with the whole list. Otherwise the transaction is complete or will never commit (invariant 2 of
 * transaction.c), and these partitions can be resolved without the others. */
#include "base/consistency.h"
#include "replication/paxos/transaction_private.h"
#include "ring/members.h"

/* Returns whether a data centre that is cut off may complete the client's transaction by itself
 * (resolve_part() in proposer.c), with a majority that need not overlap with ours. */
static bool may_miss_local_resolver(const struct repli_txn *t)
{
    const struct repli_round *r = &t->parts[0].round;
    return t->client && t->total == 1 && !t->is_local && !r->serial.each_dc &&
           r->placement->per_dc && repli_round_must_sync_first(r);
}

/* Makes the round wait for a majority in each data centre, provided that these are alive. */
static void require_each_dc(struct repl *repl, struct repli_round *r)
{
    struct repli_requirement each;
    struct repl_outcome outcome = {0};
    if (repli_get_requirement(repl, r->placement, BASE_CL_EACH_QUORUM, false, &each, NULL) ==
            BASE_OK &&
        repli_check_alive(repl, &each, r->placement, r->range, true, &outcome) == BASE_OK)
        r->serial = each;
}

void repli_txn_begin_resolution(struct repli_txn *t)
{
    BASE_ASSERT(t->effect == REPLI_EFFECT_POSSIBLE);
    if (!repli_txn_plan(t))
        return;
    if (may_miss_local_resolver(t))
        require_each_dc(t->repl, &t->parts[0].round);

    t->retries_in_place = true;
    t->priority = REPLI_PRIORITY_RESOLVER;
    t->precedence_ns = REPLI_PRECEDENCE_NS + repli_paxos_get_allowance_ns(t->total);
    repli_txn_enter(t, PHASE_RESOLVE);
}

/* Sets the part's `found`, `holds_own_value` and `value` from the promises. Sets *is_written if an
 * acceptor has already written the part to its table. */
static int classify_promises(struct repli_txn *t, struct repli_part *part, bool *is_written)
{
    struct repli_value value;
    const struct repli_vote *last = repli_round_find_accepted(&part->round);
    part->found = FOUND_NOTHING;
    part->holds_own_value = !last;
    part->value = (struct base_slice){0};
    if (!last || !repli_value_get(last->promise.value, &value))
        return BASE_OK;

    part->holds_own_value = value.transaction.len && base_uuid_equal(value.id, t->id);
    if (part->holds_own_value)
        part->found = value.aborted ? FOUND_ABORT : FOUND_PART;
    *is_written |= part->found == FOUND_PART && value.has_changes && last->promise.written;
    return base_arena_copy(&t->arena, last->promise.value, &part->value);
}

static bool has_promised_no_resolver(const struct repli_vote *vote)
{
    const struct repli_part *part = BASE_CONTAINER(vote->of, struct repli_part, round);
    return repli_vote_agreed(vote) && vote->promise.resolver_ballot < part->proposed_ballot;
}

/* Returns whether an abort under the present ballots proves that the client's transaction has not
 * committed, so that it is safe to retry.
 *
 * A part is also missing if another node has completed the transaction and the acceptors have
 * pruned it. That node would have had the part chosen again in every partition. One partition
 * therefore rules it out, if since our ACCEPT a majority has promised nothing to a resolver, or has
 * accepted no later ballot. New replicas copy the ballots of completed rounds (handover.c), but no
 * promises, which therefore count only if the replicas have changed at most once. So do the
 * ballots until all members are upgraded, because a new replica of 0.7.0 may copy too few.
 *
 * An abort record is no proof. A node that starts to resolve the transaction after it was completed
 * finds no part, and proposes abort records too. */
static bool is_resolution_conclusive(struct repl *repl, struct repli_txn *t)
{
    const bool do_promises_count = repl->ring->placement_epoch <= t->proposed_epoch + 1;
    if (may_miss_local_resolver(t) ||
        (!do_promises_count && !repl_has_feature(repl, REPL_FEATURE_LOSS_COUNTS)))
        return false;

    for (struct repli_part *part = t->parts; part < t->parts + t->part_count; part++) {
        struct repli_round *r = &part->round;
        (void)repli_round_find_accepted(r);
        if ((r->found_accepted <= part->proposed_ballot && r->found_done < part->proposed_ballot) ||
            (do_promises_count &&
             repli_round_is_met(repl, r, &r->serial, has_promised_no_resolver)))
            return true;
    }
    return false;
}

/* Completes an abort. Retries the client's transaction if it certainly did not commit, and
 * otherwise reports an unknown outcome. */
static void finish_abort(struct repli_txn *t)
{
    repli_txn_release(t, true);
    if (!t->client) {
        repli_txn_end(t, BASE_OK);
    } else if (t->verdict == VERDICT_RETRY) {
        t->effect = REPLI_EFFECT_NONE;
        t->has_unsent_part = false;
        repli_txn_retry(t, 0);
    } else {
        t->effect = REPLI_EFFECT_FINAL;
        repli_txn_fail(t, BASE_E_UNKNOWN,
                       "interrupted by a concurrent write or a change of replicas");
    }
}

static int put_abort_record(struct repli_txn *t, struct repli_part *part)
{
    part->value = part->empty_mutation;
    return repli_txn_describe(t, part, true);
}

static void start_resolver(struct repl *repl, const struct repli_value *value, bool is_local);

/* Replaces a resolver that knows only some partitions by one that has the list of its primary. */
static void follow_primary(struct repli_txn *t)
{
    struct repli_value primary;
    repli_txn_release(t, false);
    if (repli_value_get(t->parts[0].value, &primary) && !primary.is_linked)
        start_resolver(t->repl, &primary, t->is_local);
    repli_txn_end(t, BASE_OK);
}

/* Decides from the promises whether to commit or abort, and proposes a later value wherever the
 * part is missing. Until that is chosen, a delayed ACCEPT or another resolver may still supply the
 * part there, and the other parts must stay (invariant 2 of transaction.c). */
static void rule_out_missing_parts(struct repli_txn *t)
{
    size_t parts = 0;
    bool is_written = false;
    int rc = BASE_OK;
    for (size_t i = 0; i < t->part_count && rc == BASE_OK; i++) {
        rc = classify_promises(t, &t->parts[i], &is_written);
        parts += t->parts[i].found == FOUND_PART;
    }
    if (rc == BASE_OK && !t->has_all && t->parts[0].found == FOUND_PART) {
        follow_primary(t);
        return;
    }

    /* Safeguard NO_PROOF_OF_ABORT: The client's transaction runs again only if it provably has not
     * committed, because a part is also missing after it has been pruned. */
    if (parts == t->part_count || is_written)
        t->verdict = VERDICT_COMMIT;
    else if (t->client && (t->has_unsent_part || is_resolution_conclusive(t->repl, t)))
        t->verdict = VERDICT_RETRY;
    else
        t->verdict = VERDICT_ABORT;

    for (size_t i = 0; i < t->part_count && rc == BASE_OK; i++)
        if (t->parts[i].found == FOUND_NOTHING && t->parts[i].holds_own_value)
            rc = put_abort_record(t, &t->parts[i]);

    /* Safeguard NO_ABORT_MISSING: A later value is chosen wherever the part is missing, before any
     * other part is replaced.
     *
     * Safeguard NO_ABORT_MISSING_IF_WRITTEN: This also holds if a written part proves the commit.
     * Another resolver may have supplied the missing part since the promise, and not have written
     * it yet. The proposal then fails, so the other parts are not pruned. */
    if (rc == BASE_OK)
        repli_txn_enter(t, PHASE_ABORT_MISSING);
    else
        repli_txn_fail(t, rc, "out of memory");
}

/* Proposes the parts again, or abort records in their place, after the other partitions have ruled
 * out theirs. */
static void commit_or_abort(struct repli_txn *t)
{
    int rc = BASE_OK;
    for (size_t i = 0; i < t->part_count && rc == BASE_OK; i++)
        if (t->parts[i].found == FOUND_PART && t->verdict != VERDICT_COMMIT)
            rc = put_abort_record(t, &t->parts[i]);

    /* Safeguard NO_REACCEPT: The parts are chosen again before they are written, because a part
     * that the promises report may have reached only a minority. */
    if (rc == BASE_OK)
        repli_txn_enter(t, t->verdict == VERDICT_COMMIT ? PHASE_REACCEPT : PHASE_ABORT_REST);
    else
        repli_txn_fail(t, rc, "out of memory");
}

void repli_txn_continue_resolution(struct repli_txn *t)
{
    if (t->phase == PHASE_RESOLVE)
        rule_out_missing_parts(t);
    else if (t->phase == PHASE_ABORT_MISSING)
        commit_or_abort(t);
    else
        finish_abort(t);
}

/* Starting a resolver. */

/* Adds the partitions that `value` lists. Those of dropped tables have lost their parts and do not
 * count, as in offline.c. */
static int add_listed_parts(struct repli_txn *t, const struct repli_value *value)
{
    struct base_reader in = value->partitions;
    struct model_transaction_partition partition;
    while (base_reader_left(&in) && repli_value_next_partition(&in, &partition))
        if (model_schema_table_by_id(t->repl->schema, partition.table_id))
            BASE_TRY(repli_txn_add_part(t, partition));
    return t->part_count ? BASE_OK : BASE_E_NOTFOUND;
}

/* Adds a partition of the primary's table, unless it is the primary. */
static int add_linked_part(struct repli_txn *t, struct base_slice pkey)
{
    const struct model_transaction_partition primary = t->partitions[0];
    return t->part_count == t->total || base_slice_equal(primary.pkey, pkey)
               ? BASE_OK
               : repli_txn_add_part(t,
                                    (struct model_transaction_partition){primary.table_id, pkey});
}

/* Adds the partition of a linked value, and all others of its table whose parts this node holds.
 * Resolving them one at a time would take a recovery delay for each. */
static int add_linked_parts(struct repli_txn *t, const struct repli_value *value)
{
    BASE_TRY(add_linked_part(t, value->pkey));
    BASE_HASH_FOREACH (const struct repli_instance, i, &t->repl->paxos->instances, by_key)
        if (repli_instance_is_part_of(i, t->id) && base_uuid_equal(i->table_id, value->table_id) &&
            !base_slice_equal(repli_instance_pkey(i), value->pkey))
            BASE_TRY(add_linked_part(t, repli_instance_pkey(i)));
    return BASE_OK;
}

/* Does nothing after a failure, because the acceptors try again later. */
static void start_resolver(struct repl *repl, const struct repli_value *value, bool is_local)
{
    /* A node with an older schema would take a new table for a dropped one. */
    struct repli_txn *t =
        value->epoch <= repl_epoch(repl) ? repli_txn_new(repl, value->partition_count) : NULL;
    if (!t)
        return;

    t->id = value->id;
    t->total = value->partition_count;
    t->has_all = !value->is_linked;
    t->is_local = is_local;
    t->effect = REPLI_EFFECT_POSSIBLE;
    if (add_listed_parts(t, value) != BASE_OK ||
        (value->is_linked && add_linked_parts(t, value) != BASE_OK)) {
        repli_txn_end(t, BASE_OK);
        return;
    }

    for (const struct repli_part *part = t->parts; part < t->parts + t->part_count; part++) {
        const size_t len =
            repli_paxos_get_accepted(repl, part->round.table_id, part->round.pkey).len;
        t->size_bytes = len > t->size_bytes ? len : t->size_bytes;
    }

    repli_txn_set_timeout(t, 0, 0);
    repli_txn_begin_resolution(t);
}

void repli_transaction_resolve(struct repl *repl, const struct repli_value *value, bool is_local)
{
    const struct repli_txn *same = LIST_FIRST(&repl->paxos->transactions);
    while (same && !base_uuid_equal(same->id, value->id))
        same = LIST_NEXT(same, link);
    if (same)
        return;

    /* The list in this node's own primary saves a round that would fetch all linked parts. */
    struct base_reader in = value->partitions;
    struct model_transaction_partition first;
    struct repli_value primary;
    const struct repli_instance *i = value->is_linked && repli_value_next_partition(&in, &first)
                                         ? repli_instance_find(repl, &first.table_id, first.pkey)
                                         : NULL;
    const bool has_list = i && repli_instance_is_part_of(i, value->id) &&
                          repli_value_get(i->value_bytes, &primary) && !primary.is_linked;
    start_resolver(repl, has_list ? &primary : value, is_local);
}

bool repli_transaction_is_resolving(const struct repl *repl, const struct repli_instance *instance)
{
    const struct repli_txn *t = LIST_FIRST(&repl->paxos->transactions);
    while (t && (t->client || !repli_instance_is_part_of(instance, t->id)))
        t = LIST_NEXT(t, link);
    return t != NULL;
}
