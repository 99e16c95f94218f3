/* The work of ringlet_import. ringlet_import('lab') creates a virtual table lab.<table> for every
 * table of the keyspace, in an attached in-memory database of that name. A later call adds new
 * tables, recreates those whose columns have changed, and drops those that no longer exist. */
#include "vtab/functions/functions.h"

#include "model/schema/database.h"
#include "model/schema/hidden.h"
#include "model/schema/sql_definition.h"
#include "node/query/verdicts.h"
#include "vtab/schema/mirror.h"
#include "vtab/schema/partitioned.h"

#define PAGE_COUNT_MAX 1000000 /* during an import; SQLite's default is higher */

/* Lets a database grow again. Returns false unless limit_growth() has stopped it. */
static bool allow_growth(sqlite3 *db, const char *name)
{
    sqlite3_stmt *row;
    (void)!vtabi_prepare(db, &row, NULL, "PRAGMA \"%w\".max_page_count", name);
    const bool is_limited =
        row && sqlite3_step(row) == SQLITE_ROW && sqlite3_column_int64(row, 0) <= PAGE_COUNT_MAX;
    sqlite3_finalize(row);
    return is_limited && vtabi_exec(db, NULL, "PRAGMA \"%w\".max_page_count = %d", name,
                                    PAGE_COUNT_MAX) == BASE_OK;
}

/* Makes SQLite refuse an ordinary table, whose rows would vanish with the connection. It needs a
 * page, whereas a virtual table does not. The table that ANALYZE needs is created first. An
 * authorizer may forbid this. */
static void limit_growth(sqlite3 *db, const char *name)
{
    if (sqlite3_table_column_metadata(db, name, "sqlite_stat1", NULL, NULL, NULL, NULL, NULL, NULL))
        (void)!vtabi_exec(db, NULL, "ANALYZE \"%w\".sqlite_master", name);
    (void)!vtabi_exec(db, NULL, "PRAGMA \"%w\".max_page_count = 1", name);
}

/* Attaches an in-memory database as `name`, unless one is attached already. Sets *is_own unless the
 * application has attached it. Returns EXISTS if the name is main, temp or that of a database
 * file. */
static int attach_memory_database(const struct vtabi_host *host, const char *name, bool *is_own,
                                  struct base_err *err)
{
    sqlite3 *db = host->db;
    const char *file = sqlite3_db_filename(db, name);
    if (!file && sqlite3_stricmp(name, "temp") != 0) {
        BASE_TRY(vtabi_exec(db, err, "ATTACH ':memory:' AS \"%w\"", name));
        *is_own = true;

        /* A large page leaves room for the definitions that change between imports. */
        (void)!vtabi_exec(db, NULL, "PRAGMA \"%w\".page_size = 65536", name);
        return BASE_OK;
    }

    /* SQLite ignores the case of a schema's name, but two keyspaces may differ only in case. */
    const char *schema;
    bool is_other = false;
    for (int i = 0; (schema = vtabi_get_schema_name(db, i)); i++)
        is_other |= sqlite3_stricmp(schema, name) == 0 && strcmp(schema, name) != 0;

    if (is_other || (file && file[0]) || sqlite3_stricmp(name, "main") == 0 ||
        sqlite3_stricmp(name, "temp") == 0 || vtabi_is_partitioned_schema(host, name))
        return base_err_set(
            err, BASE_E_EXISTS,
            "a database is already attached as %s; detach it, or attach the tables individually",
            name);
    *is_own = allow_growth(db, name);
    return BASE_OK;
}

/* Tests whether an imported table declares exactly the columns of `table`, in the order of ids, and
 * from the definition that it stores. */
static bool has_same_columns(const struct vtabi_table *imported, const struct model_table *table)
{
    int count = 0;
    if (!base_slice_equal(imported->definition_declared, model_table_get_sql_definition(table)))
        return false;
    for (uint32_t id = 0; id < table->next_column_id; id++) {
        const struct model_column *column = model_table_column_by_id(table, id);
        if (!column || model_sql_is_hidden_column(column))
            continue;
        if (count == imported->column_count)
            return false;
        const struct sql_declared_column *declared = &imported->declared[count++];
        if (!base_slice_equal(declared->name, column->name) ||
            !vtabi_is_declared_as(declared, column->type))
            return false;
    }
    return count == imported->column_count;
}

struct vtabi_table *vtabi_connect_table(struct vtabi_host *host, const char *schema,
                                        const char *name)
{
    sqlite3_stmt *statement;
    const bool exists = vtabi_prepare(host->db, &statement, NULL, "SELECT 1 FROM \"%w\".\"%w\"",
                                      schema, name) == BASE_OK;
    sqlite3_finalize(statement);
    return exists ? vtabi_table_find(host, schema, name) : NULL;
}

/* Creates the virtual table for `table`, or recreates it if its columns have changed. */
static int import_table(struct vtabi_host *host, const char *schema,
                        const struct model_table *table, struct base_err *err)
{
    char *name = vtabi_strdup(table->name);
    if (!name)
        return base_err_no_memory(err, NULL);
    const struct vtabi_table *imported = vtabi_connect_table(host, schema, name);
    const bool keep = imported && has_same_columns(imported, table);
    int rc = BASE_OK;
    if (imported && !keep)
        rc = vtabi_exec(host->db, err, "DROP TABLE \"%w\".\"%w\"", schema, name);
    else if (!imported) /* See import_verdict(). IF EXISTS would find an alias. */
        rc = vtabi_exec(
            host->db, err,
            "CREATE VIEW IF NOT EXISTS \"%w\".\"%w\" AS SELECT 1; DROP VIEW \"%w\".\"%w\"", schema,
            name, schema, name);
    if (rc == BASE_OK && !keep)
        rc = vtabi_exec(host->db, err,
                        "CREATE VIRTUAL TABLE \"%w\".\"%w\" USING ringlet(\"%.*w\".\"%w\")", schema,
                        name, BASE_SLICE_ARG(table->keyspace), name);
    sqlite3_free(name);
    return rc;
}

/* Drops the imported tables whose CQL tables no longer exist. */
static int drop_obsolete_tables(sqlite3 *db, const char *schema,
                                const struct model_keyspace *keyspace,
                                const struct model_schema *snapshot, struct base_err *err)
{
    sqlite3_stmt *statement;
    BASE_TRY(vtabi_prepare(db, &statement, err,
                           "SELECT name FROM \"%w\".sqlite_schema WHERE type = 'table' AND sql "
                           "LIKE '%%USING ringlet(%%'",
                           schema));

    sqlite3_str *drops = sqlite3_str_new(NULL);
    while (sqlite3_step(statement) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(statement, 0);
        if (!model_schema_table(snapshot, keyspace->name, base_slice_str(name)))
            sqlite3_str_appendf(drops, "DROP TABLE \"%w\".\"%w\";", schema, name);
    }
    sqlite3_finalize(statement);

    int rc = sqlite3_str_errcode(drops) == SQLITE_OK ? BASE_OK : BASE_E_NOMEM;
    if (rc == BASE_OK && sqlite3_str_length(drops))
        rc = vtabi_exec(db, err, "%s", sqlite3_str_value(drops));
    sqlite3_free(sqlite3_str_finish(drops));
    return rc;
}

/* Appends the qualified names of the keyspace's tables, as in "lab.readings, lab.stations". */
static int put_table_names(const struct model_keyspace *keyspace, struct base_buf *out)
{
    for (size_t i = 0; i < keyspace->table_count; i++)
        if (!model_is_database_table(keyspace->tables[i]->name) &&
            !model_table_is_hidden(keyspace->tables[i]))
            BASE_TRY(base_buf_printf(out, "%s%.*s.%.*s", out->len ? ", " : "",
                                     BASE_SLICE_ARG(keyspace->name),
                                     BASE_SLICE_ARG(keyspace->tables[i]->name)));
    return BASE_OK;
}

/* Returns true if a table of the keyspace stores no definition, like those of release 0.3.0. */
static bool lacks_definitions(struct node *node, const char *name)
{
    struct model_schema *schema = node_schema(node);
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, base_slice_str(name));
    bool is_missing = false;
    for (size_t i = 0; keyspace && i < keyspace->table_count; i++)
        is_missing |= !model_table_get_sql_definition(keyspace->tables[i]).len;
    model_schema_release(schema);
    return is_missing;
}

struct import {
    sqlite3 *db;
    struct base_buf *names;
};

/* Adds a table that SQL cannot serve to the result of the struct import at `ctx`. An unusable view
 * takes its place, so that the error of each statement on it includes the reason. */
static int import_verdict(void *ctx, const struct node_verdict *v, struct base_err *err)
{
    const struct import *import = ctx;
    if (!v->is_missing || !v->has_rows)
        return BASE_OK;

    BASE_TRY(base_buf_printf(import->names, "%sSQL cannot serve %.*s.%.*s: %s",
                             import->names->len ? "; " : "", BASE_SLICE_ARG(v->keyspace),
                             BASE_SLICE_ARG(v->name), v->reason));
    return vtabi_exec(
        import->db, err, "CREATE VIEW IF NOT EXISTS \"%.*w\".\"%.*w\" AS " VTABI_UNSERVED_QUERY,
        BASE_SLICE_ARG(v->keyspace), BASE_SLICE_ARG(v->name), BASE_SLICE_ARG(v->name), v->reason);
}

int vtabi_import_keyspace(struct vtabi_host *host, const char *name, struct base_buf *names,
                          struct base_err *err)
{
    struct vtabi_site *site;
    bool is_own = false;

    BASE_TRY(vtabi_host_open_default_site(host, true, &site, err));
    if (vtabi_site_can(site, VTABI_ALTER_LOCALLY) && lacks_definitions(site->node, name))
        vtabi_store_definitions(site, "main");

    struct model_schema *schema = node_schema(site->node);
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, base_slice_str(name));
    int rc = keyspace ? attach_memory_database(host, name, &is_own, err)
                      : base_err_set(err, BASE_E_NOTFOUND,
                                     "ringlet_import: keyspace %s does not exist in %s; "
                                     "ringlet_cql('DESCRIBE KEYSPACES') lists the keyspaces",
                                     name, site->dir);
    rc = vtabi_suggest_connect(site, rc, err);

    for (size_t i = 0; rc == BASE_OK && i < keyspace->table_count; i++) {
        struct node_verdict verdict;
        if (vtabi_is_ambiguous(keyspace, keyspace->tables[i], &verdict))
            rc = import_verdict(&(struct import){host->db, names}, &verdict, err);
        else if (!model_is_database_table(keyspace->tables[i]->name) &&
                 !model_table_is_hidden(keyspace->tables[i]))
            rc = import_table(host, name, keyspace->tables[i], err);
    }
    if (rc == BASE_OK)
        rc = drop_obsolete_tables(host->db, name, keyspace, schema, err);
    if (rc == BASE_E_READONLY)
        base_err_wrap(err, rc,
                      "ringlet_import: SQLite refuses to create tables in schema %s (turn PRAGMA "
                      "query_only off for the call, or create virtual tables in temp)",
                      name);

    if (rc == BASE_OK)
        rc = put_table_names(keyspace, names);
    if (rc == BASE_OK)
        rc = node_list_verdicts(site->session, keyspace->name, import_verdict,
                                &(struct import){host->db, names}, err);
    if (is_own && !host->permits_transient_tables)
        limit_growth(host->db, name);
    model_schema_release(schema);
    return rc;
}
