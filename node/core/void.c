/* Rows that are void: others repaired without this node while it was away, and may have forgotten
 * deletions that it never had; or it begins to join, and has some of an earlier try. What was
 * deleted meanwhile must not come back by this node. */
#include "base/log.h"
#include "base/schema/schema.h"
#include "lsm/lsm.h"
#include "node/core/core.h"
#include "ring/members.h"

static bool is_empty(struct lsm_table *table)
{
    struct lsm_table_stats stats;
    lsm_table_get_stats(table, &stats);
    return stats.sstable_count == 0 && stats.memtable_rows == 0 && stats.memtable_bytes == 0;
}

int nodei_forget_void(struct lsm_store *store, struct base_log *log, struct base_uuid host_id,
                      const struct base_schema *schema, const struct ring_state *before,
                      const struct ring_state *after, struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t k = 0; k < schema->keyspace_count; k++) {
        const struct base_keyspace *keyspace = &schema->keyspaces[k];
        bool any = false;
        if (!ring_is_void(before, after, host_id, keyspace->name))
            continue;
        for (size_t t = 0; t < keyspace->table_count && rc == BASE_OK; t++) {
            struct lsm_table *table = lsm_table_find(store, keyspace->tables[t]->id);
            if (!table || is_empty(table))
                continue;
            any = true;
            rc = lsm_table_truncate(table, err);
        }
        if (any)
            base_logf(log, BASE_LOG_WARN,
                      "keyspace %.*s: its rows here are dropped, and come anew from the other "
                      "replicas, which repaired without this node, or had not got it yet",
                      BASE_SLICE_ARG(keyspace->name));
    }
    return rc;
}

bool nodei_was_truncated(const struct base_table *before, const struct base_table *after)
{
    return before->truncated_us != after->truncated_us ||
           before->truncated_epoch != after->truncated_epoch;
}

void nodei_refuse_truncated_writes(struct lsm_store *store, const struct base_schema *before,
                                   const struct base_schema *after)
{
    for (size_t i = 0; i < after->table_count; i++) {
        const struct base_table *table = after->tables_by_id[i];
        const struct base_table *old = base_schema_table_by_id(before, table->id);
        struct lsm_table *stored = lsm_table_find(store, table->id);
        /* If the schema does not record the epoch, the earliest possible one is used. */
        if (old && stored && nodei_was_truncated(old, table))
            lsm_table_set_truncated_epoch(stored, table->truncated_epoch > before->epoch
                                                      ? table->truncated_epoch
                                                      : before->epoch + 1);
    }
}
