/* The aliases of partitioned tables (aliases.h). */
#include "vtab/schema/aliases.h"

#include "model/sql/text/token.h"
#include "vtab/pages/vfs.h"
#include "vtab/schema/mirror.h"
#include "vtab/schema/partitioned.h"
#include "vtab/sqlite/names.h"
#include "vtab/sqlite/statement.h"

enum { SPARE_ALIASES_MAX = 256 }; /* of tables that other clients have dropped */

/* Modules. */

static void unlink_alias(const struct vtabi_alias *alias)
{
    struct vtabi_alias **at = &alias->host->aliases;
    while (*at && *at != alias)
        at = &(*at)->next;
    if (*at)
        *at = alias->next;
}

/* SQLite calls this when the module has been removed or replaced, and no statement uses it. */
static void free_alias(void *arg)
{
    struct vtabi_alias *alias = arg;
    unlink_alias(alias);
    vtabi_host_release(alias->host);
    sqlite3_free(alias);
}

/* Registers a module in place of any other of that name. */
static int add_alias(struct vtabi_host *host, const char *name, bool is_new)
{
    struct vtabi_alias *alias = sqlite3_malloc64(sizeof *alias + strlen(name) + 1);
    if (!alias)
        return BASE_E_NOMEM;

    *alias = (struct vtabi_alias){.next = host->aliases, .host = host, .is_new = is_new};
    strcpy(alias->name, name);
    host->aliases = alias;
    vtabi_host_acquire(host);
    return sqlite3_create_module_v2(host->db, alias->name, host->alias_module, alias, free_alias)
               ? BASE_E_NOMEM
               : BASE_OK;
}

static void remove_alias(struct vtabi_alias *alias)
{
    /* SQLite frees the alias before it has finished with the name. */
    sqlite3 *db = alias->host->db;
    char *name = sqlite3_mprintf("%s", alias->name);
    unlink_alias(alias);
    if (name)
        sqlite3_create_module(db, name, NULL, NULL);
    sqlite3_free(name);
}

/* Makes SQLite forget the alias's virtual table. */
static void renew_alias(struct vtabi_alias *alias, bool is_dropped)
{
    struct vtabi_host *host = alias->host;
    unlink_alias(alias); /* a statement may keep it alive */
    if (add_alias(host, alias->name, false) == BASE_OK)
        host->aliases->is_dropped = is_dropped;
}

void vtabi_aliases_note_drop(struct vtabi_host *host, const char *name)
{
    struct vtabi_alias *alias = host->aliases;
    while (alias && sqlite3_stricmp(name, alias->name) != 0)
        alias = alias->next;
    if (alias)
        renew_alias(alias, true);
}

void vtabi_aliases_finish_drops(struct vtabi_host *host)
{
    const struct vtabi_alias *alias = host->has_connected_alias ? host->aliases : NULL;
    while (alias && !alias->is_dropped)
        alias = alias->next;
    if (alias)
        (void)vtabi_host_reset_schema(host);
}

static bool is_listed(const struct base_buf *list, const char *name)
{
    for (size_t at = 0; at < list->len; at += strlen((const char *)list->data + at) + 1)
        if (sqlite3_stricmp((const char *)list->data + at, name) == 0)
            return true;
    return false;
}

/* Adds an alias for each of the NUL-terminated names that no module has. */
static int add_aliases(struct vtabi_host *host, const struct base_buf *names)
{
    BASE_AUTO_BUF(modules, VTABI_BUF_MAX);
    sqlite3_stmt *row = NULL;
    if (names->len)
        sqlite3_prepare_v2(host->db, "PRAGMA module_list", -1, &row, NULL);
    while (row && sqlite3_step(row) == SQLITE_ROW && sqlite3_column_text(row, 0))
        base_buf_addf(&modules, "%s%c", sqlite3_column_text(row, 0), 0);
    if (sqlite3_finalize(row) == SQLITE_NOMEM || modules.failure || names->failure)
        return BASE_E_NOMEM;

    /* Without the list, as under an authorizer, an alias could replace the application's module.
     * SQLite registers some of its own only at their first use. */
    for (size_t at = 0; modules.len && at < names->len;) {
        const char *name = (const char *)names->data + at;
        at += strlen(name) + 1;
        if (!is_listed(&modules, name) && sqlite3_strlike("pragma!_%", name, '!') &&
            !sql_is_one_of(base_slice_str(name),
                           "json_each json_tree jsonb_each jsonb_tree carray"))
            BASE_TRY(add_alias(host, name, true));
    }
    return BASE_OK;
}

int vtabi_aliases_update(struct vtabi_host *host)
{
    BASE_AUTO_BUF(names, VTABI_BUF_MAX);
    unsigned spare_count = host->has_triggers ? SPARE_ALIASES_MAX : 0;
    vtabi_mirror_list_names(host, &names);

    for (struct vtabi_alias *alias = host->aliases, *next; alias; alias = next) {
        next = alias->next;
        alias->is_dropped = false;
        if (is_listed(&names, alias->name))
            continue;
        if (spare_count)
            spare_count--;
        else
            remove_alias(alias);
    }
    return add_aliases(host, &names);
}

bool vtabi_aliases_are_outdated(const struct vtabi_host *host)
{
    return host->has_connected_alias && host->aliases_hash != vtabi_partitioned_get_hash(host);
}

void vtabi_aliases_reconnect(struct vtabi_host *host)
{
    for (struct vtabi_alias *alias = host->aliases, *next; alias; alias = next) {
        next = alias->next;
        if (alias->is_connected)
            renew_alias(alias, false);
    }
    host->has_connected_alias = false;
}

/* Statements. */

int vtabi_alias_connect(struct vtabi_alias *alias, const char *schema, const char *name,
                        struct base_err *err)
{
    if (strcmp(schema, "main") != 0 || sqlite3_stricmp(name, alias->name) != 0)
        return base_err_set(err, BASE_E_NOTFOUND, "no such module: %s", alias->name);

    /* The keyspace keeps a dropped table until the transaction commits. */
    struct vtabi_host *host = alias->host;
    if ((alias->is_dropped && sqlite3_txn_state(host->db, VTABI_PARTITIONED) == SQLITE_TXN_WRITE) ||
        !vtabi_partitioned_find(host, name))
        return base_err_set(err, BASE_E_NOTFOUND, "no such table: main.%s", name);

    if (!host->has_connected_alias)
        host->aliases_hash = vtabi_partitioned_get_hash(host);
    host->has_connected_alias = alias->is_connected = true;
    return BASE_OK;
}

/* Returns whether the database `schema` has an object that satisfies the SQL `condition`, and none
 * with the table's name. Returns true if that cannot be read, as under an authorizer. */
static bool may_use_alias(const struct vtabi_table *table, const char *schema,
                          const char *condition)
{
    sqlite3_stmt *row;
    (void)!vtabi_prepare(
        table->host->db, &row, NULL,
        "SELECT 1 FROM \"%w\".sqlite_schema WHERE %s AND NOT EXISTS (SELECT 1 FROM "
        "\"%w\".sqlite_schema WHERE type IN ('table', 'view') AND name = %Q "
        "COLLATE NOCASE)",
        schema, condition, schema, table->name);
    const int code = sqlite3_step(row);
    sqlite3_finalize(row);
    return code != SQLITE_DONE;
}

static int refuse_use(struct vtabi_table *table, struct base_err *err)
{
    table->is_outdated |= table->alias->is_new;
    return base_err_set(err, BASE_E_NOTFOUND,
                        "no such table: %s in that database; the partitioned table is %s "
                        "or " VTABI_PARTITIONED ".%s",
                        table->name, table->name, table->name);
}

/* Returns true if the calling statement seeks the table in a database that lacks it. */
static bool names_wrong_database(const struct vtabi_table *table)
{
    sqlite3 *db = table->host->db;
    struct vtabi_qualified_names it = {.text = vtabi_find_caller(db, table->name)};
    bool is_wrong = false;
    for (struct base_slice schema;
         !is_wrong && (schema = vtabi_next_database_of(&it, table->name)).len;) {
        if (sql_is_one_of(schema, "main " VTABI_PARTITIONED))
            continue;

        sqlite3_stmt *row;
        (void)!vtabi_prepare(db, &row, NULL,
                             "SELECT 1 FROM \"%.*w\".sqlite_master WHERE type IN ('table', 'view') "
                             "AND name = %Q COLLATE NOCASE",
                             BASE_SLICE_ARG(schema), table->name);
        is_wrong = !row || sqlite3_step(row) == SQLITE_DONE;
        sqlite3_finalize(row);
    }
    return is_wrong;
}

int vtabi_alias_check_use(struct vtabi_table *table, struct base_err *err)
{
    sqlite3 *db = table->host->db;
    const char *schema;
    if (names_wrong_database(table))
        return refuse_use(table, err);

    for (int i = 2; (schema = vtabi_get_schema_name(db, i)); i++)
        if ((vtabi_get_path(db, schema) || vtabi_file_find(db, schema)) &&
            may_use_alias(table, schema, "type = 'trigger'"))
            return base_err_set(err, BASE_E_NOTFOUND,
                                "no such table: %s.%s; views and triggers cannot use a partitioned "
                                "table while a file with triggers is attached, so detach it",
                                schema, table->name);

    return may_use_alias(table, "main",
                         "type IN ('view', 'trigger') AND name <> '" VTABI_NOTICE "'")
               ? BASE_OK
               : refuse_use(table, err);
}

int vtabi_alias_check_write(struct vtabi_table *table, struct base_err *err)
{
    const struct vtabi_write_facts facts = vtabi_table_classify_write(table);
    if (!facts.may_be_target || facts.is_direct || facts.is_insert)
        return facts.may_be_target ? refuse_use(table, err) : BASE_OK;

    table->is_outdated |= table->alias->is_new;
    return base_err_set(err, BASE_E_NOTFOUND,
                        "no such table: %s in that database; if a trigger writes it, replace the "
                        "WITH of this statement by a subquery",
                        table->name);
}

int vtabi_alias_check_read(const struct vtabi_table *table, struct base_err *err)
{
    const struct vtabi_table *twin = vtabi_table_find(table->host, table->schema, table->name);
    if (!twin || !twin->joined || !twin->has_statement_write)
        return BASE_OK;

    const struct vtabi_write_facts facts = vtabi_table_classify_write(table);
    if (!facts.is_insert || facts.is_single_row_insert)
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "this INSERT would read its own rows of %s through a view; put its query "
                        "in WITH source AS MATERIALIZED (...), or name the table instead",
                        table->name);
}
