/* Which token ranges the nodes of a backup own, and whether they are enough (repository.h).
 *
 * A write is acknowledged only when it meets its consistency level in the read set of its range,
 * even while the range is moving (ring/members.h). The read sets therefore decide. In a range that
 * it has gained since the base of a point, a node counts as missing
 * (docs/design/backups.md#range-movements). */
#include <stdio.h>

#include "features/backup/repository/repository.h"
#include "model/schema/schema.h"
#include "node/core/gains.h"
#include "ring/members.h"

int backup_get_ranges(const struct backup_set *backup, const struct backup_node *node,
                      const struct model_keyspace *keyspace, int64_t **bounds, size_t *count,
                      struct base_err *err)
{
    struct ring_placement *placement = NULL;
    *bounds = NULL;
    *count = 0;

    if (backup->member_count != 1)
        BASE_TRY(ring_placement_new(backup->ring, keyspace->name, &keyspace->replication,
                                    node->host_id, &placement, err));

    /* Each gain can split one range in two. */
    *bounds = calloc((placement ? placement->range_count : 1) + node->gains.len / NODE_GAIN_SIZE,
                     2 * sizeof **bounds);
    const int member = placement ? ring_member_find(backup->ring, node->host_id) : -1;

    for (int64_t after = INT64_MIN, upto; *bounds && after < INT64_MAX; after = upto) {
        const struct ring_range *range =
            placement ? ring_placement_find(placement, after + 1) : NULL;
        upto = range ? range->upto : INT64_MAX;
        if ((range &&
             (!ring_set_has(&range->read, member) || backup->ring->members[member].excluded)) ||
            node_gains_contain(node->gains, keyspace->name, after, &upto))
            continue;
        (*bounds)[2 * *count] = after;
        (*bounds)[2 * (*count)++ + 1] = upto;
    }

    ring_placement_release(placement);
    return *bounds ? BASE_OK : base_err_no_memory(err, "compute token ranges");
}

/* Returns true if the backup lacks a whole quorum of the replicas that some range has in `dc`, or
 * in all data centres if `dc` is NULL. In that case `names` lists those that it lacks. A replica
 * that was excluded from repair may have acknowledged writes, but its rows cannot be used.
 * `saved` has the node of each member, or NULL. */
static bool find_missing_quorum(const struct ring_placement *placement, struct base_slice keyspace,
                                const struct backup_node *const *saved, const struct ring_dc_rf *dc,
                                char *names, size_t size)
{
    for (int64_t after = INT64_MIN, upto; after < INT64_MAX; after = upto) {
        const struct ring_range *range = ring_placement_find(placement, after + 1);
        upto = range->upto;
        unsigned replicas = 0, readable = 0, missing = 0;
        names[0] = 0;

        for (uint16_t k = 0; k < range->write.count; k++) {
            const uint16_t index = range->write.members[k];
            const struct ring_member *m = &placement->state->members[index];
            if ((dc && !base_slice_equal(m->dc, dc->dc)) ||
                (!m->excluded && !ring_set_has(&range->read, index)))
                continue;
            replicas++;
            readable += !m->excluded;
            if (saved[index] && !m->excluded &&
                !node_gains_contain(saved[index]->gains, keyspace, after, &upto))
                continue;
            const size_t len = strlen(names);
            snprintf(names + len, size - len, "%s%.*s%s", missing++ ? ", " : "",
                     BASE_SLICE_ARG(m->address),
                     m->excluded    ? " (excluded from repair)"
                     : saved[index] ? " (its new ranges await a base)"
                                    : "");
        }

        /* A replica that was removed or replaced has left the sets, but it may have been in a
         * write's quorum. Only a strict majority of the rest surely has that write, and after
         * several losses even more are needed. Lowering the factor does not change that. */
        const unsigned rf = dc ? dc->rf : placement->rf_total;
        if (missing > (replicas < rf ? replicas : rf) / 2 ||
            (replicas < rf && missing > 0 && 2 * missing == replicas) ||
            (range->read.lost > 0 && missing > 0 &&
             replicas - missing < ring_set_quorum(&range->read, readable)))
            return true;
    }
    return false;
}

int backup_check_survivors(const struct backup_set *backup, const bool *is_lost,
                           const struct model_keyspace *keyspace,
                           void (*warn)(void *ctx, const char *text), void *ctx,
                           struct base_err *err)
{
    const struct backup_node *saved[RING_MEMBERS_MAX] = {NULL};
    if (backup->member_count == 1 && (!backup->ring || backup->nodes[0].gains.len == 0))
        return is_lost && is_lost[0]
                   ? base_err_set(err, BASE_E_UNAVAILABLE, "the backup has no other replica")
                   : BASE_OK;

    for (size_t i = 0; i < backup->node_count; i++) {
        const int member = ring_member_find(backup->ring, backup->nodes[i].host_id);
        if (member >= 0 && (!is_lost || !is_lost[i]))
            saved[member] = &backup->nodes[i];
    }

    char names[512], text[BASE_ERR_TEXT_SIZE];
    struct ring_placement *placement;
    BASE_TRY(ring_placement_new(backup->ring, keyspace->name, &keyspace->replication,
                                backup->nodes[0].host_id, &placement, err));

    int rc = BASE_OK;
    if (find_missing_quorum(placement, keyspace->name, saved, NULL, names, sizeof names))
        rc = base_err_set(err, BASE_E_UNAVAILABLE,
                          "without %s, the backup could lack writes to keyspace %.*s that were "
                          "acknowledged at QUORUM",
                          names, BASE_SLICE_ARG(keyspace->name));

    for (size_t i = 0; rc == BASE_OK && warn && i < placement->dc_count; i++) {
        if (!find_missing_quorum(placement, keyspace->name, saved, &placement->dcs[i], names,
                                 sizeof names))
            continue;
        snprintf(text, sizeof text,
                 "without %s, the backup may lack recent writes to keyspace %.*s that were "
                 "acknowledged at LOCAL_QUORUM in %.*s",
                 names, BASE_SLICE_ARG(keyspace->name), BASE_SLICE_ARG(placement->dcs[i].dc));
        warn(ctx, text);
    }

    ring_placement_release(placement);
    return rc;
}

int backup_check_keyspace(const struct backup_set *backup, const struct model_keyspace *keyspace,
                          void (*warn)(void *ctx, const char *text), void *ctx,
                          struct base_err *err)
{
    return backup_check_survivors(backup, NULL, keyspace, warn, ctx, err);
}

bool backup_lacks_keyspace(const struct backup_set *backup, const struct model_keyspace *keyspace)
{
    return backup->complete_id &&
           backup_check_keyspace(backup, keyspace, NULL, NULL, NULL) == BASE_E_UNAVAILABLE;
}

int backup_check_coverage(const struct backup_set *backup,
                          void (*warn)(void *ctx, const char *text), void *ctx,
                          struct base_err *err)
{
    if (backup->node_count == 0)
        return base_err_set(err, BASE_E_UNAVAILABLE, "no node could be backed up");

    for (size_t i = 0; i < backup->schema->keyspace_count; i++) {
        const struct model_keyspace *keyspace = &backup->schema->keyspaces[i];
        if (keyspace->table_count > 0 && !model_keyspace_is_diagnostic(keyspace->name))
            BASE_TRY(backup_check_keyspace(backup, keyspace, warn, ctx, err));
    }
    return BASE_OK;
}

bool backup_covers_any_keyspace(const struct backup_set *backup)
{
    for (size_t i = 0; backup->node_count > 0 && i < backup->schema->keyspace_count; i++) {
        const struct model_keyspace *keyspace = &backup->schema->keyspaces[i];
        if (keyspace->table_count > 0 && !model_keyspace_is_diagnostic(keyspace->name) &&
            !base_slice_equal(keyspace->name, BASE_SLICE_LIT("system_auth")) &&
            backup_check_keyspace(backup, keyspace, NULL, NULL, NULL) == BASE_OK)
            return true;
    }
    return false;
}
