/* The schema changes of a restore that CQL cannot express (load.h). */
#include "features/backup/local/load.h"
#include "model/schema/change.h"
#include "node/client.h"
#include "node/core/parts.h"
#include "node/query/owned_tables.h"

/* Returns EXISTS if the definition that is to own `table` uses a table of another name. */
static int check_not_renamed(const struct model_schema *schema, const struct model_table *table,
                             struct base_err *err)
{
    const struct model_table *twin = node_find_by_original_id(schema, node_get_original_id(table));
    if (!twin || base_slice_equal(twin->name, table->name) || base_uuid_equal(twin->id, table->id))
        return BASE_OK;
    return base_err_set(err, BASE_E_EXISTS, "%.*s was renamed to %.*s meanwhile",
                        BASE_SLICE_ARG(table->name), BASE_SLICE_ARG(twin->name));
}

static struct model_change make_change(enum model_change_kind kind, const struct model_table *table)
{
    return (struct model_change){.kind = kind,
                                 .keyspace = table->keyspace,
                                 .name = table->name,
                                 .table_new = kind == MODEL_CHANGE_TABLE_DROP ? NULL : table,
                                 .table_id = table->id};
}

/* Creating a table. */

/* Implements node_ddl_fn for the table at `ctx`. */
static int build_creation(struct node_session *session, struct base_arena *arena,
                          const struct model_schema *schema, void *ctx, struct model_change *change,
                          bool *nothing, struct base_err *err)
{
    (void)session, (void)arena;
    *change = make_change(MODEL_CHANGE_TABLE_CREATE, ctx);
    change->expected_epoch = schema->epoch;
    *nothing = false;
    return check_not_renamed(schema, ctx, err);
}

/* A load leaves out the cells that a drop hides, so the time of the drop can be lowered. */
static int lower_drop_times(struct base_arena *arena, struct model_table *table, int64_t now_us)
{
    struct model_dropped_column *dropped =
        base_arena_alloc(arena, (table->dropped_count + 1) * sizeof *dropped);
    if (!dropped)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < table->dropped_count; i++) {
        dropped[i] = table->dropped[i];
        if (dropped[i].dropped_us > now_us)
            dropped[i].dropped_us = now_us;
    }
    table->dropped = dropped;
    return BASE_OK;
}

int backup_load_create_table(struct node_session *session, const struct model_table *table,
                             struct base_err *err)
{
    struct model_table copy = *table;
    BASE_AUTO_ARENA(arena);
    copy.truncated_us = INT64_MIN;
    copy.truncated_epoch = 0;
    int rc = node_assign_restored_id(&arena, &copy,
                                     node_uuid_v4(node_get_random(node_session_node(session))));
    if (rc == BASE_OK)
        rc = lower_drop_times(&arena, &copy, node_cluster_timestamp(node_session_node(session)));
    return rc == BASE_OK ? node_run_ddl(session, build_creation, &copy, err)
                         : base_err_no_memory(err, NULL);
}

/* Replacing tables. */

struct replacement {
    const struct model_table *tables;
    size_t count;
};

/* Returns whether one of the new tables takes the name of `old`, or of its base table. */
static bool is_replaced(const struct replacement *r, const struct model_schema *schema,
                        const struct model_table *old)
{
    const struct model_table *table =
        old->view ? model_schema_table_by_id(schema, old->view->table_id) : old;
    for (const struct model_table *t = r->tables; t < r->tables + r->count; t++)
        if (!t->view && base_slice_equal(t->keyspace, old->keyspace) &&
            (base_slice_equal(t->name, old->name) || base_slice_equal(t->name, table->name)))
            return true;
    return false;
}

/* Implements node_ddl_fn for the replacement at `ctx`. */
static int build_replacement(struct node_session *session, struct base_arena *arena,
                             const struct model_schema *schema, void *ctx,
                             struct model_change *change, bool *nothing, struct base_err *err)
{
    const struct replacement *r = ctx;
    struct model_change *parts =
        base_arena_alloc(arena, (schema->table_count + r->count + 1) * sizeof *parts);
    size_t count = 0;
    (void)session;
    if (!parts)
        return base_err_no_memory(err, NULL);

    for (size_t i = 0; i < schema->table_count; i++)
        if (is_replaced(r, schema, schema->tables_by_id[i]))
            parts[count++] = make_change(MODEL_CHANGE_TABLE_DROP, schema->tables_by_id[i]);
    for (const struct model_table *t = r->tables; t < r->tables + r->count; t++) {
        BASE_TRY(check_not_renamed(schema, t, err));
        parts[count++] = make_change(MODEL_CHANGE_TABLE_ALTER, t);
    }

    *change = (struct model_change){.kind = MODEL_CHANGE_TABLES_REPLACE,
                                    .expected_epoch = schema->epoch,
                                    .parts = parts,
                                    .part_count = count};
    *nothing = false;
    return BASE_OK;
}

int backup_load_replace_tables(struct node_session *session, const struct model_table *tables,
                               size_t count, struct base_err *err)
{
    return node_run_ddl(session, build_replacement, &(struct replacement){tables, count}, err);
}
