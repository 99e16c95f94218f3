/* The SQL function ringlet_import. ringlet_import('lab') creates a virtual table lab.<table> for
 * every table of the keyspace, in an attached in-memory database of that name. A later call adds
 * new tables, recreates those whose columns have changed, and drops those that no longer exist. */
#include "base/schema/schema.h"
#include "vtab/vtab_private.h"

#include <unistd.h>

/* Attaches an in-memory database as `name`, unless one is attached already. Returns EXISTS if the
 * name is main, temp or that of a database file. */
static int attach_memory_database(sqlite3 *db, const char *name, struct base_err *err)
{
    const char *file = sqlite3_db_filename(db, name);
    if (!file && sqlite3_stricmp(name, "temp") != 0)
        return vtabi_exec(db, err, "ATTACH ':memory:' AS \"%w\"", name);
    if ((file && file[0]) || sqlite3_stricmp(name, "main") == 0 ||
        sqlite3_stricmp(name, "temp") == 0)
        return base_err_set(
            err, BASE_E_EXISTS,
            "a database is already attached as %s; detach it, or attach the tables individually",
            name);
    return BASE_OK;
}

/* Tests whether an imported table declares exactly the columns of `table`, in the order of ids. */
static bool has_same_columns(const struct vtabi_table *imported, const struct base_table *table)
{
    int count = 0;
    for (uint32_t id = 0; id < table->next_column_id; id++) {
        const struct base_column *column = base_table_column_by_id(table, id);
        if (!column)
            continue;
        if (count == imported->column_count)
            return false;
        const struct vtabi_declared_column *declared = &imported->declared[count++];
        if (!base_slice_equal(declared->name, column->name) ||
            !vtabi_is_declared_as(declared, column->type))
            return false;
    }
    return count == imported->column_count;
}

/* Returns the imported table of this name, or NULL. Preparing a statement makes SQLite connect the
 * table. */
static const struct vtabi_table *find_imported(struct vtabi_host *host, const char *schema,
                                               const char *name)
{
    sqlite3_stmt *statement;
    const bool exists = vtabi_prepare(host->db, &statement, NULL, "SELECT 1 FROM \"%w\".\"%w\"",
                                      schema, name) == BASE_OK;
    sqlite3_finalize(statement);
    return exists ? vtabi_table_find(host, schema, name) : NULL;
}

/* Creates the virtual table for `table`, or recreates it if its columns have changed. */
static int import_table(struct vtabi_host *host, const char *schema, const struct base_table *table,
                        struct base_err *err)
{
    char *name = vtabi_strdup(table->name);
    if (!name)
        return base_err_no_memory(err, NULL);
    const struct vtabi_table *imported = find_imported(host, schema, name);
    const bool keep = imported && has_same_columns(imported, table);
    int rc = BASE_OK;
    if (imported && !keep)
        rc = vtabi_exec(host->db, err, "DROP TABLE \"%w\".\"%w\"", schema, name);
    if (rc == BASE_OK && !keep)
        rc = vtabi_exec(host->db, err,
                        "CREATE VIRTUAL TABLE \"%w\".\"%w\" USING ringlet(\"%.*w\".\"%w\")", schema,
                        name, BASE_SLICE_ARG(table->keyspace), name);
    sqlite3_free(name);
    return rc;
}

/* Drops the imported tables whose CQL tables no longer exist. */
static int drop_obsolete_tables(sqlite3 *db, const char *schema,
                                const struct base_keyspace *keyspace,
                                const struct base_schema *snapshot, struct base_err *err)
{
    sqlite3_stmt *statement = NULL;
    char *sql =
        sqlite3_mprintf("SELECT name FROM \"%w\".sqlite_schema WHERE type = 'table' AND sql LIKE "
                        "'%%USING ringlet(%%'",
                        schema);
    int rc = BASE_OK;
    struct base_buf drops;
    base_buf_init(&drops, VTABI_BUF_MAX);
    if (!sql || sqlite3_prepare_v2(db, sql, -1, &statement, NULL) != SQLITE_OK)
        rc = base_err_set(err, BASE_E_INVALID, "%s", sqlite3_errmsg(db));
    while (rc == BASE_OK && sqlite3_step(statement) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(statement, 0);
        if (base_schema_table(snapshot, keyspace->name, base_slice_str(name)))
            continue;
        char *drop = sqlite3_mprintf("DROP TABLE \"%w\".\"%w\";", schema, name);
        rc = drop ? base_buf_put_str(&drops, drop) : BASE_E_NOMEM;
        sqlite3_free(drop);
    }
    sqlite3_finalize(statement);
    sqlite3_free(sql);
    if (rc == BASE_OK && drops.len) {
        rc = base_buf_put_u8(&drops, 0);
        rc = rc == BASE_OK ? vtabi_exec(db, err, "%s", (const char *)drops.data) : rc;
    }
    base_buf_fini(&drops);
    return rc;
}

/* Appends the qualified names of the keyspace's tables, as in "lab.readings, lab.stations". */
static int put_table_names(const struct base_keyspace *keyspace, struct base_buf *out)
{
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < keyspace->table_count; i++)
        rc = base_buf_printf(out, "%s%.*s.%.*s", i ? ", " : "", BASE_SLICE_ARG(keyspace->name),
                             BASE_SLICE_ARG(keyspace->tables[i]->name));
    return rc;
}

/* Imports all tables of the keyspace `name` and appends their qualified names to `names`. */
static int import_keyspace(struct vtabi_host *host, const char *name, struct base_buf *names,
                           struct base_err *err)
{
    struct vtabi_link *link;
    int rc = vtabi_host_open_default_link(host, true, &link, err);
    if (rc != BASE_OK)
        return rc;
    struct base_schema *schema = node_schema(link->node);
    const struct base_keyspace *keyspace = base_schema_keyspace(schema, base_slice_str(name));
    rc = keyspace
             ? attach_memory_database(host->db, name, err)
             : base_err_set(err, BASE_E_NOTFOUND,
                            "ringlet_import: keyspace %s does not exist in %s", name, link->dir);
    for (size_t i = 0; rc == BASE_OK && i < keyspace->table_count; i++)
        rc = import_table(host, name, keyspace->tables[i], err);
    if (rc == BASE_OK)
        rc = drop_obsolete_tables(host->db, name, keyspace, schema, err);
    if (rc == BASE_E_READONLY)
        base_err_wrap(err, rc,
                      "ringlet_import: SQLite refuses to create tables in schema %s (turn PRAGMA "
                      "query_only off for the call, or create virtual tables in temp)",
                      name);
    if (rc == BASE_OK)
        rc = put_table_names(keyspace, names);
    base_schema_release(schema);
    return rc;
}

void vtabi_import_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct base_buf names;
    (void)argc;
    char *name = sqlite3_mprintf("%s", sqlite3_value_text(argv[0]));
    base_buf_init(&names, VTABI_BUF_MAX);
    int rc = name ? import_keyspace(vtabi_function_host(context), name, &names, &err)
                  : base_err_no_memory(&err, NULL);
    if (rc == BASE_OK)
        sqlite3_result_text64(context, names.len ? (const char *)names.data : "", names.len,
                              SQLITE_TRANSIENT, SQLITE_UTF8);
    else
        vtabi_fail_function(context, rc, &err);
    base_buf_fini(&names);
    sqlite3_free(name);
}
