/* Token ownership of the local store. Passes it the owned ranges, so that it can drop unowned rows,
 * and the repair state, so that it can purge tombstones that all replicas have. */
#include <stdlib.h>

#include "lsm/lsm.h"
#include "model/schema/change.h"
#include "model/schema/tombstone_gc.h"
#include "node/cluster/owned_ranges.h"
#include "ring/members.h"

/* Converts `count` pairs of bounds to token ranges. */
static void bounds_to_ranges(const int64_t *bounds, size_t count, struct lsm_token_range *tokens)
{
    for (size_t i = 0; i < count; i++)
        tokens[i] = (struct lsm_token_range){bounds[2 * i], bounds[2 * i + 1]};
}

/* Gives each table of the keyspace the ranges for which this node receives writes, those for which
 * it serves reads, and the repair time that limits the purging of tombstones. */
static void update_keyspace_ranges(struct lsm_store *store, struct base_uuid host_id,
                                   const struct model_keyspace *keyspace, struct ring_state *ring)
{
    struct ring_placement *placement = NULL;
    int64_t *bounds = NULL;
    struct lsm_token_range *tokens = NULL, *read = NULL;

    /* Defaults if memory runs out or there is no placement: no rows are dropped and nothing counts
     * as repaired. */
    size_t count = LSM_TOKENS_ALL, read_count = LSM_TOKENS_ALL;
    if (ring_placement_new(ring, keyspace->name, &keyspace->replication, host_id, &placement,
                           NULL) == BASE_OK) {
        bounds = malloc(2 * placement->range_count * sizeof *bounds);
        tokens = malloc(placement->range_count * sizeof *tokens);
        read = malloc(placement->range_count * sizeof *read);
    }

    if (bounds && tokens && read) {
        count = ring_placement_get_write_ranges(placement, host_id, bounds);
        bounds_to_ranges(bounds, count, tokens);
        read_count = ring_placement_get_read_ranges(placement, host_id, bounds);
        bounds_to_ranges(bounds, read_count, read);
    }

    /* While ranges move, no mode purges a tombstone that is newer than the last repair, and no
     * repair completes. A new replica needs the tombstone for the older rows that are still in
     * flight, and its sources need it in case that replica misses the deletion. The
     * ranges of an excluded member count as stable, and it starts over after a restart. */
    const bool is_receiving = ring->members[ring_member_find(ring, host_id)].excluded;
    const bool is_moving = is_receiving || !ring_is_keyspace_stable(ring, keyspace->name);

    for (size_t i = 0; i < keyspace->table_count; i++) {
        struct lsm_table *table = lsm_table_find(store, keyspace->tables[i]->id);
        if (!table)
            continue;
        lsm_table_set_owned_ranges(table, tokens, count);
        lsm_table_restrict_repaired(table, read, read_count);

        const struct model_table *own = keyspace->tables[i];
        const int64_t repaired_s = ring_get_table_repaired_s(ring, own,
                                                             placement ? placement->repaired_s : 0),
                      limit_s = model_gc_get_repair_limit_s(&own->options, repaired_s);
        lsm_table_keep_deletions(table, is_moving && repaired_s < limit_s ? repaired_s : limit_s);
    }

    free(bounds);
    free(tokens);
    free(read);
    ring_placement_release(placement);
}

/* Also schedules a cleanup, which removes unowned rows, if some range has changed replicas in the
 * past and none is moving now. The ring's `placement_epoch` is the last epoch at which a member
 * gained or lost a range. */
void nodei_update_owned_ranges(struct lsm_store *store, const struct base_uuid *host_id,
                               const struct model_schema *schema, struct ring_state *ring,
                               const struct model_change *change)
{
    if (ring_member_find(ring, *host_id) < 0)
        return; /* a node that is not a member (yet) drops nothing */

    /* Creating, altering or dropping a table or a type affects the ranges of no other table. */
    if (change && change->kind >= MODEL_CHANGE_TYPE_CREATE &&
        change->kind <= MODEL_CHANGE_TABLE_DROP) {
        const struct model_table *table =
            model_schema_table(schema, change->keyspace, change->name);
        struct model_keyspace part = *model_schema_keyspace(schema, change->keyspace);
        part.tables = &table;
        part.table_count = table != NULL;
        update_keyspace_ranges(store, *host_id, &part, ring);
        return;
    }

    for (size_t i = 0; i < schema->keyspace_count; i++)
        if (schema->keyspaces[i].table_count)
            update_keyspace_ranges(store, *host_id, &schema->keyspaces[i], ring);
    if (ring->moves_count == 0 && ring->placement_epoch)
        lsm_schedule_cleanup(store);
}
