/* Makes a store agree with a committed registry (reconcile.h). */
#include "vtab/schema/reconcile.h"

#include <stdio.h>

#include "node/client.h"
#include "node/query/owned_tables.h"
#include "vtab/schema/ownership.h"

SQLITE_EXTENSION_INIT3

#define ORPHAN_PREFIX "orphan_"

bool vtabi_needs_reconciling(const struct model_schema *schema, const struct vtabi_record *record,
                             const char *owning_db)
{
    const struct model_table *table = vtabi_find_recorded_table(schema, record);
    if (!table || !node_is_owned_by(table, owning_db))
        return false;
    if (!record->name || node_is_uncommitted_table(table) ||
        !node_has_sql_name(table, record->name))
        return true;
    const struct node_cql_name preferred = node_make_preferred_name(record->name, record->id);
    return !base_slice_equal(table->name, base_slice_str(preferred.text));
}

int vtabi_set_orphan_aside(struct node *node, const struct model_table *orphan,
                           const char *owning_db, struct base_err *err)
{
    char stem[sizeof ORPHAN_PREFIX + MODEL_NAME_LEN_MAX];
    snprintf(stem, sizeof stem, ORPHAN_PREFIX "%.*s", BASE_SLICE_ARG(orphan->name));
    const struct node_cql_name name = node_make_provisional_name(stem, orphan->id);
    sqlite3_log(
        SQLITE_WARNING,
        "ringlet: no definition owns table %.*s in %s; its rows are kept as " NODE_DEFAULT_KEYSPACE
        ".%s",
        BASE_SLICE_ARG(orphan->name), node_dir(node), name.text);
    return node_rename_owned_table(node, orphan->id, owning_db, base_slice_str(name.text), err);
}

/* Sets aside a table without a record that has the name which the record's table needs. An older
 * copy of the database file takes its names back in this way. */
static int free_preferred_name(struct node *node, const struct vtabi_records *records,
                               const struct vtabi_record *record, const char *owning_db,
                               struct base_err *err)
{
    struct model_schema *schema = node_schema(node);
    const struct node_cql_name name = node_make_preferred_name(record->name, record->id);
    const struct model_table *holder = model_schema_table(
        schema, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE), base_slice_str(name.text));
    const int rc = holder && vtabi_needs_reconciling(schema, record, owning_db) &&
                           vtabi_lacks_record(holder, records, owning_db) &&
                           !node_is_restored_table(holder)
                       ? vtabi_set_orphan_aside(node, holder, owning_db, err)
                       : BASE_OK;
    model_schema_release(schema);
    return rc;
}

/* Gives the table its preferred name if that is free, and otherwise its provisional one. */
static int rename_table(struct node *node, const struct vtabi_record *record, const char *owning_db,
                        struct base_err *err)
{
    struct model_schema *schema = node_schema(node);
    struct node_cql_name name = node_make_preferred_name(record->name, record->id);
    const struct model_table *table = vtabi_find_recorded_table(schema, record),
                             *holder =
                                 model_schema_table(schema, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE),
                                                    base_slice_str(name.text));
    if (holder && holder != table)
        name = node_make_provisional_name(record->name, record->id);

    int rc = BASE_OK;
    if (vtabi_needs_reconciling(schema, record, owning_db)) {
        rc = node_rename_owned_table(node, table->id, owning_db, base_slice_str(name.text), err);
        if (rc == BASE_OK)
            rc = node_record_sql_name(node, table->id, owning_db, record->name, err);
    }
    model_schema_release(schema);
    return rc;
}

int vtabi_reconcile(struct node *node, const struct vtabi_records *records, const char *owning_db,
                    struct base_err *err)
{
    struct model_schema *schema = node_schema(node);
    bool renames = false;
    for (size_t i = 0; !renames && i < records->count; i++)
        renames = records->items[i].name &&
                  vtabi_needs_reconciling(schema, &records->items[i], owning_db);
    model_schema_release(schema);

    for (size_t i = 0; i < records->count; i++) {
        if (!records->items[i].name)
            BASE_TRY(node_drop_owned_table(node, records->items[i].id, owning_db, err));
        else if (renames)
            BASE_TRY(free_preferred_name(node, records, &records->items[i], owning_db, err));
    }

    /* Tables may have exchanged their names. After the first pass, none has another's name. */
    for (int pass = 0; renames && pass < 2; pass++)
        for (size_t i = 0; i < records->count; i++)
            if (records->items[i].name)
                BASE_TRY(rename_table(node, &records->items[i], owning_db, err));
    return BASE_OK;
}
