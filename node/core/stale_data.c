/* Removes stale data that could resurrect deleted rows
 * (docs/design/membership.md#outdated-replicas).
 *
 * A node's rows in a range are stale if it may have missed deletions whose tombstones have been
 * purged. That happens in three cases:
 *  - The node regains a range that it owned earlier.
 *  - The node is excluded (ring_member.excluded): the other replicas were repaired without it while
 *    it was down, or it started from an old copy of its data directory. It must stream its ranges
 *    again.
 *  - The node joins with rows from an earlier attempt.
 *
 * Invariants:
 *  1. Stale rows are removed before the node accepts a new write for their range.
 *  2. The rows of a range for which this node serves reads are never stale.
 *  3. Rows that may exist nowhere else are set aside before they are removed: their files are
 *     linked into a separate directory, from which an operator can recover them. */
#include <stdlib.h>

#include "base/log.h"
#include "lsm/core/shipping.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/core/core.h"
#include "ring/members.h"

/* Sorted, disjoint token ranges. */
struct token_set {
    struct lsm_token_range *ranges;
    size_t count, capacity;
};

/* How a change affects this node's rows in one keyspace. */
struct stale_ranges {
    struct token_set regained; /* other nodes owned these in the meantime */
    struct token_set orphaned; /* regained, but all other replicas are gone */
    struct token_set excluded; /* to be fetched again after exclusion from repair */
    bool has_valid_ranges;     /* this node owns a range that is in none of the sets */
    bool has_sole_ranges;      /* it is the only replica of such a range */
};

static void stale_ranges_fini(struct stale_ranges *found)
{
    free(found->regained.ranges);
    free(found->orphaned.ranges);
    free(found->excluded.ranges);
}

/* Appends the range (after, upto], merging it with the last one if they are adjacent. */
static int add_range(struct token_set *set, int64_t after, int64_t upto)
{
    if (set->count && set->ranges[set->count - 1].upto == after) {
        set->ranges[set->count - 1].upto = upto;
        return BASE_OK;
    }
    BASE_TRY(base_array_reserve((void **)&set->ranges, &set->capacity, set->count + 1,
                                sizeof *set->ranges));
    set->ranges[set->count++] = (struct lsm_token_range){after, upto};
    return BASE_OK;
}

/* Adds each range for which the member receives writes in the placement `now` to the matching set
 * of `out`, if its rows there are stale. `old` is the placement before the change. */
static int classify_ranges(const struct ring_placement *old, const struct ring_placement *now,
                           struct base_uuid host_id, struct stale_ranges *out)
{
    const int old_index = ring_member_find(old->state, host_id),
              self = ring_member_find(now->state, host_id);
    const bool skips_epochs = now->state->epoch > old->state->epoch + 1;

    for (int64_t after = INT64_MIN, upto; after < INT64_MAX; after = upto) {
        const struct ring_range *before = ring_placement_find(old, after + 1),
                                *range = ring_placement_find(now, after + 1);
        const struct ring_move *move = range->move;
        upto = before->upto < range->upto ? before->upto : range->upto;
        if (!ring_set_has(&range->write, self))
            continue;

        const bool is_new = before->write.count && !ring_set_has(&before->write, old_index);
        const bool must_stream =
            move && ring_set_has(&move->lacking, self) && !ring_set_has(&move->from, self);
        /* A metadata snapshot skips epochs. The node may have lost the range and regained it during
         * those, although both placements list it as a replica. Assume so if it has to stream the
         * range and the move changed after the old epoch. */
        const bool may_be_new = skips_epochs && must_stream && move->since > old->state->epoch;

        if (must_stream && now->state->members[self].excluded) {
            BASE_TRY(add_range(&out->excluded, after, upto));
        } else if (must_stream && (is_new || may_be_new)) {
            BASE_TRY(add_range(&out->regained, after, upto));
        } else if (is_new) {
            BASE_TRY(add_range(&out->orphaned, after, upto));
        } else {
            out->has_valid_ranges = true;
            out->has_sole_ranges |= range->read.count == 1;
        }
    }
    return BASE_OK;
}

/* Classifies this node's ranges of one keyspace. The caller frees `out` with stale_ranges_fini(),
 * also after a failure. */
static int find_stale_ranges(const struct nodei_ring_change *change,
                             const struct model_keyspace *old_keyspace,
                             const struct model_keyspace *keyspace, struct stale_ranges *out,
                             struct base_err *err)
{
    struct ring_placement *old = NULL, *now = NULL;
    *out = (struct stale_ranges){0};
    int rc = ring_placement_new(change->ring_before, keyspace->name, &old_keyspace->replication,
                                change->host_id, &old, NULL);
    if (rc == BASE_OK)
        rc = ring_placement_new(change->ring_after, keyspace->name, &keyspace->replication,
                                change->host_id, &now, NULL);
    if (rc == BASE_OK)
        rc = classify_ranges(old, now, change->host_id, out);
    ring_placement_release(old);
    ring_placement_release(now);
    /* INVALID: a keyspace with unusable options has no replicas, and therefore no rows. */
    return rc == BASE_E_NOMEM ? base_err_no_memory(err, "find outdated ranges") : BASE_OK;
}

static bool is_empty(struct lsm_table *table)
{
    struct lsm_table_stats stats;
    lsm_table_get_stats(table, &stats);
    return stats.sstable_count == 0 && stats.memtable_rows == 0 && stats.memtable_bytes == 0;
}

/* Removes the keyspace's rows in `set`, or all of them if `set` is NULL. */
static int discard_rows(const struct nodei_ring_change *change,
                        const struct model_keyspace *keyspace, const struct token_set *set,
                        struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < keyspace->table_count; i++) {
        struct lsm_table *table = lsm_table_find(change->store, keyspace->tables[i]->id);
        if (table && !is_empty(table))
            rc = set ? lsm_table_discard(table, set->ranges, set->count, err)
                     : lsm_table_truncate(table, err);
    }
    return rc == BASE_OK ? rc
                         : base_err_wrap(err, rc, "remove outdated rows of keyspace %.*s",
                                         BASE_SLICE_ARG(keyspace->name));
}

/* Preserves the keyspace's files that have rows in `set` (invariant 3), and logs `reason` for each
 * affected table. */
static int set_aside_files(const struct nodei_ring_change *change,
                           const struct model_keyspace *keyspace, const struct token_set *set,
                           const char *reason, struct base_err *err)
{
    for (size_t i = 0; set->count && i < keyspace->table_count; i++) {
        struct lsm_table *table = lsm_table_find(change->store, keyspace->tables[i]->id);
        bool linked = false;
        if (table)
            BASE_TRY(lsm_table_set_aside(table, set->ranges, set->count, &linked, err));
        if (linked)
            base_logf(change->log, BASE_LOG_WARN,
                      "table %.*s.%.*s: its files are set aside in store/" LSM_SET_ASIDE_DIR
                      " of the data directory, because %s; delete them when no rows are missing",
                      BASE_SLICE_ARG(keyspace->name), BASE_SLICE_ARG(keyspace->tables[i]->name),
                      reason);
    }
    return BASE_OK;
}

static bool is_member_excluded(const struct ring_state *ring, struct base_uuid host_id)
{
    const int member = ring_member_find(ring, host_id);
    return member >= 0 && ring->members[member].excluded;
}

/* Preserves and removes one keyspace's stale rows before a change is recorded. `old` is the
 * keyspace before the change. */
static int discard_stale_ranges(const struct nodei_ring_change *change,
                                const struct model_keyspace *old,
                                const struct model_keyspace *keyspace, struct base_err *err)
{
    struct stale_ranges found;
    const bool begins_rebuild = is_member_excluded(change->ring_after, change->host_id) &&
                                !is_member_excluded(change->ring_before, change->host_id);
    int rc = find_stale_ranges(change, old, keyspace, &found, err);

    if (rc == BASE_OK && begins_rebuild)
        rc = set_aside_files(change, keyspace, &found.excluded,
                             "they are too old and the rows are fetched from the other replicas",
                             err);
    if (rc == BASE_OK && begins_rebuild && found.has_sole_ranges && keyspace->table_count)
        base_logf(change->log, BASE_LOG_WARN,
                  "keyspace %.*s: this node has the only copy of some ranges, and keeps serving "
                  "them as they are; if it was restored from a backup, later changes are lost",
                  BASE_SLICE_ARG(keyspace->name));

    if (rc == BASE_OK)
        rc = set_aside_files(change, keyspace, &found.orphaned,
                             "they have old rows of ranges whose last replica was removed", err);
    if (rc == BASE_OK && found.orphaned.count)
        rc = discard_rows(change, keyspace, &found.orphaned, err);
    if (rc == BASE_OK && found.regained.count)
        rc = discard_rows(change, keyspace, &found.regained, err);

    stale_ranges_fini(&found);
    return rc;
}

/* A joining node discards all of its rows. A member has to examine its ranges only if the change
 * moves some. The ring's `placement_epoch` is the last epoch at which any member gained or lost a
 * range, so that is the case if the new placement epoch is later than the old epoch. */
int nodei_discard_before_change(const struct nodei_ring_change *change, struct base_err *err)
{
    const struct ring_state *before = change->ring_before, *after = change->ring_after;
    if (!before || !before->member_count || ring_member_find(after, change->host_id) < 0)
        return BASE_OK; /* a node that forms a cluster has the only copy of its rows */
    const bool joins = ring_member_find(before, change->host_id) < 0;
    if (joins)
        BASE_TRY(lsm_shipping_stop(change->store, err));

    for (size_t i = 0; i < change->schema_before->keyspace_count; i++) {
        const struct model_keyspace *old = &change->schema_before->keyspaces[i],
                                    *keyspace =
                                        model_schema_keyspace(change->schema_after, old->name);
        if (joins)
            BASE_TRY(discard_rows(change, old, NULL, err));
        else if (keyspace && after->placement_epoch > before->epoch)
            BASE_TRY(discard_stale_ranges(change, old, keyspace, err));
    }
    return BASE_OK;
}

/* Classifies the ranges against the new ring alone, by passing it as both the old and the new one.
 * If no range of a keyspace is valid, its tables are truncated as a whole. */
int nodei_discard_after_change(const struct nodei_ring_change *change, struct base_err *err)
{
    struct nodei_ring_change unchanged = *change;
    int rc = BASE_OK;
    unchanged.ring_before = change->ring_after;
    if (!is_member_excluded(change->ring_after, change->host_id))
        return BASE_OK;

    for (size_t i = 0; rc == BASE_OK && i < change->schema_after->keyspace_count; i++) {
        const struct model_keyspace *keyspace = &change->schema_after->keyspaces[i];
        struct stale_ranges found;
        if (!ring_is_data_stale(change->ring_before, change->ring_after, change->host_id,
                                keyspace->name))
            continue;

        rc = find_stale_ranges(&unchanged, keyspace, keyspace, &found, err);
        if (rc == BASE_OK && found.excluded.count)
            rc = discard_rows(change, keyspace, found.has_valid_ranges ? &found.excluded : NULL,
                              err);
        stale_ranges_fini(&found);
    }
    return rc;
}

bool nodei_was_truncated(const struct model_table *before, const struct model_table *after)
{
    return before->truncated_us != after->truncated_us ||
           before->truncated_epoch != after->truncated_epoch;
}

void nodei_refuse_truncated_writes(struct lsm_store *store, const struct model_schema *before,
                                   const struct model_schema *after)
{
    struct model_schema_position at = {0};
    for (const struct model_table *table;
         (table = model_schema_next_unshared(after, before, &at));) {
        const struct model_table *old = model_schema_table_by_id(before, table->id);
        struct lsm_table *stored = lsm_table_find(store, table->id);
        /* The schema may show a truncation only by its time, without its epoch. The first epoch
         * after `before` is then used, which is the earliest at which it can have happened. */
        if (old && stored && nodei_was_truncated(old, table))
            lsm_table_set_truncated_epoch(stored, table->truncated_epoch > before->epoch
                                                      ? table->truncated_epoch
                                                      : before->epoch + 1);
    }
}
