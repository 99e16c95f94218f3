/* Decides which tables get a snapshot before a schema change removes their rows, and what happens
 * if that fails (backups.h). features/backup/local/snapshots.c writes the snapshots. */
#include "base/assert_locked.h"
#include "base/log.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/core/backups.h"
#include "node/core/core.h"
#include "node/os/testing.h"

/* A truncated materialized view needs no snapshot, because importing its base table fills it. */
static bool needs_snapshot(const struct model_table *table, const struct model_schema *after)
{
    const struct model_table *next = model_schema_table_by_id(after, table->id);
    return table->options.allow_auto_snapshot &&
           (!next || (!table->view && nodei_was_truncated(table, next)));
}

/* Views are left out, because their base table must stay writable when only a view is dropped. */
static void set_write_error(struct node *node, const struct model_table *table, int rc)
{
    struct lsm_table *stored = lsm_table_find(node->store, table->id);
    if (stored && !table->view)
        lsm_table_set_write_error(stored, rc);
}

static int save_tables(struct node *node, const struct model_schema *after, struct base_err *err)
{
    const struct model_schema *before = node->schema;
    const struct model_table **tables = NULL;
    size_t count = 0;
    struct model_schema_position at = {0};
    for (const struct model_table *table;
         (table = model_schema_next_unshared(before, after, &at));) {
        if (!needs_snapshot(table, after))
            continue;
        if (!tables && !(tables = calloc(before->table_count, sizeof(struct model_table *))))
            return base_err_no_memory(err, NULL);
        tables[count++] = table;
        set_write_error(node, table, BASE_E_STALE);
    }
    if (count)
        node_pause_point("auto-snapshot");
    const int rc = count ? node->backups->save_tables(node, tables, count, after, err) : BASE_OK;
    free(tables);
    return rc;
}

int nodei_auto_snapshot_begin(struct node *node, const struct model_schema *after,
                              struct base_err *err)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);

    const bool is_member = node->settings.is_cluster_member;
    /* A member repeats a change that it could not record, and has rejected writes meanwhile. */
    if (!node->settings.auto_snapshot || node->backups->saved_epoch == after->epoch)
        return BASE_OK;

    const int rc = save_tables(node, after, err);
    if (rc == BASE_OK && is_member)
        node->backups->saved_epoch = after->epoch;
    if (rc == BASE_OK)
        return rc;

    if (!is_member)
        return base_err_set(err, rc,
                            "cannot take the automatic snapshot, so nothing was removed: %s; "
                            "correct that, or alter the table WITH allow_auto_snapshot = false",
                            base_err_text(err));
    if (rc != BASE_E_NOSPACE) /* the remedy comes first, because `status` may cut long paths off */
        return base_err_set(err, rc,
                            "cannot take the automatic snapshot (correct the cause, or restart the "
                            "node with auto_snapshot: false): %s",
                            base_err_text(err));

    /* The cluster has already chosen the change, and it may be the way to free the disk. */
    base_logf(node->log, BASE_LOG_ERROR,
              "the disk is full, so a DROP or TRUNCATE proceeds without its automatic snapshot: %s",
              base_err_text(err));
    base_err_clear(err);
    return BASE_OK;
}

void nodei_auto_snapshot_end(struct node *node, const struct model_schema *before,
                             const struct model_schema *after)
{
    BASE_ASSERT_LOCKED(&node->ddl_mutex);
    struct model_schema_position at = {0};
    for (const struct model_table *table; (table = model_schema_next_unshared(before, after, &at));)
        if (node->settings.auto_snapshot && needs_snapshot(table, after))
            set_write_error(node, table, BASE_OK);
}
