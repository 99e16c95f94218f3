/* Old rows, and rebuilds into ordinary tables (lifetime.h).
 *
 * A claim is an empty file in the store, named after a table's ID. It outlives a deleted database
 * file, but no backup has it, so the tables of a restored store are free for a new definition. */
#include "vtab/schema/lifetime.h"

#include <fcntl.h>
#include <stdio.h>

#include "node/query/owned_tables.h"
#include "vtab/connection/txn.h"
#include "vtab/pages/vfs.h"
#include "vtab/schema/registry.h"

/* Old rows. */

/* Sets the path of the claim. Returns false if the definition only refers to a table, or is not in
 * the file beside the store. */
static bool get_claim(const struct vtabi_table *table, struct base_uuid id,
                      char path[VTABI_PATH_SIZE])
{
    return !table->attached && !table->is_renamable && !table->site->location &&
           vtabi_get_path(table->host->db, table->schema) &&
           vtabi_is_own_directory(table->site, table->schema) &&
           snprintf(path, VTABI_PATH_SIZE, "%s/catalog/claim-%s", table->site->dir,
                    base_uuid_text(id).text) < VTABI_PATH_SIZE;
}

void vtabi_lifetime_claim(const struct vtabi_table *table, bool is_created)
{
    struct model_schema *schema;
    const struct model_table *found;
    char path[VTABI_PATH_SIZE];
    if (table->site->location)
        return;

    /* A ROLLBACK would undo an adoption, but not its claim, so a later connection makes that. */
    const bool may_roll_back =
        is_created && table->is_owned && !sqlite3_get_autocommit(table->host->db);
    if (vtabi_table_look_up(table, &schema, &found, NULL) == BASE_OK &&
        (!may_roll_back || node_is_uncommitted_table(found)) && get_claim(table, found->id, path) &&
        access(path, F_OK) != 0 && vtabi_check_writable(table->site, NULL) == BASE_OK) {
        const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        if (fd >= 0)
            close(fd);
    }
    model_schema_release(schema);
}

/* One replica of a cluster cannot prove that a table is empty. */
static bool may_have_rows(const struct vtabi_table *table, const struct model_table *found)
{
    bool is_empty = false;
    return !vtabi_site_can(table->site, VTABI_OWN_TABLES) ||
           node_test_table_empty(table->site->node, found, &is_empty, NULL) != BASE_OK || !is_empty;
}

static int refuse_old_rows(const struct model_table *found, const char *cause, struct base_err *err)
{
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(found->keyspace),
             BASE_SLICE_ARG(found->name));
    return base_err_set(err, BASE_E_EXISTS,
                        "table %s still has the rows of %s; keep them with USING ringlet(%s), or "
                        "delete them with SELECT ringlet_cql('DROP TABLE %s')",
                        name, cause, name, name);
}

int vtabi_lifetime_check_claim(const struct vtabi_table *table, const struct model_table *found,
                               struct base_err *err)
{
    char path[VTABI_PATH_SIZE];
    return get_claim(table, found->id, path) && access(path, F_OK) == 0 &&
                   may_have_rows(table, found)
               ? refuse_old_rows(found, "an earlier definition or database file", err)
               : BASE_OK;
}

/* The registry knows a table that a definition has named explicitly as KEYSPACE.TABLE. */
static struct base_slice qualify_name(const struct vtabi_table *table, char out[VTABI_PATH_SIZE])
{
    snprintf(out, VTABI_PATH_SIZE, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
             BASE_SLICE_ARG(table->cql_name));
    return base_slice_str(out);
}

int vtabi_lifetime_check_shared(const struct vtabi_table *table, struct base_err *err)
{
    sqlite3 *db = table->host->db;
    char name[VTABI_PATH_SIZE];
    struct vtabi_records records;
    BASE_AUTO_ARENA(arena);
    BASE_TRY(vtabi_registry_read(db, table->schema, &arena, &records, err));

    struct model_schema *schema = node_schema(table->site->node);
    const struct model_table *found = model_schema_table(schema, table->keyspace, table->cql_name);
    int rc = vtabi_registry_check_detached(
        db, table->schema, &records, qualify_name(table, name), table->node_spec,
        found && records.count && may_have_rows(table, found), err);
    if (found && rc == BASE_E_EXISTS)
        rc = refuse_old_rows(found, "a definition whose DROP TABLE has only detached it", err);
    else if (found && rc == BASE_OK)
        rc = vtabi_lifetime_check_claim(table, found, err);

    model_schema_release(schema);
    return rc;
}

/* Rebuilds. */

int vtabi_lifetime_note_change(struct vtabi_table *table, bool is_drop, struct base_err *err)
{
    struct vtabi_site *site = table->site;
    sqlite3 *db = table->host->db;
    char text[VTABI_PATH_SIZE];
    if (is_drop && !table->attached && !table->is_anonymous && !table->is_mirrored &&
        !vtabi_file_find(db, table->schema))
        BASE_TRY(vtabi_registry_put_detached(db, table->schema, qualify_name(table, text),
                                             table->node_spec, err));
    if (!site || !site->node)
        return BASE_OK;

    /* After a ROLLBACK, the table is claimed again when SQLite connects it. */
    if (is_drop && table->is_owned && get_claim(table, table->id, text))
        (void)unlink(text);
    if (sqlite3_get_autocommit(db) || (is_drop && !table->was_copied))
        return BASE_OK;

    BASE_TRY(vtabi_txn_enlist(site, err)); /* the table itself will get no xSync */
    site->has_dropped_copy |= is_drop;
    base_buf_addf(&site->vacated_names, "%s%c%s%c", table->is_mirrored ? "main" : table->schema, 0,
                  table->name, 0);
    return base_err_explain(err, site->vacated_names.failure, "record the change");
}

int vtabi_lifetime_check_commit(const struct vtabi_site *site, struct base_err *err)
{
    sqlite3 *db = site->host->db;
    for (size_t at = 0; site->has_dropped_copy && at < site->vacated_names.len;) {
        const char *schema = (const char *)site->vacated_names.data + at,
                   *name = schema + strlen(schema) + 1;
        at += strlen(schema) + strlen(name) + 2;

        sqlite3_stmt *row;
        int rc = vtabi_prepare(db, &row, err,
                               "SELECT 1 FROM \"%w\".sqlite_schema WHERE type = 'table' AND "
                               "rootpage > 0 AND name = %Q COLLATE NOCASE",
                               schema, name);
        if (rc == BASE_OK && sqlite3_step(row) == SQLITE_ROW)
            rc =
                base_err_set(err, BASE_E_INVALID,
                             "nothing was committed: the rebuild would make the partitioned table "
                             "%s an ordinary one, whose rows do not expire; use ringlet_alter() or "
                             "CREATE VIRTUAL TABLE, or to convert it, commit the DROP before the "
                             "ordinary table takes its name",
                             name);
        BASE_TRY(vtabi_finalize(db, row, rc, err));
    }
    return BASE_OK;
}
