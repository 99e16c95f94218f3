/* The resolution of table names in `ringlet sql` (docs/design/sql.md).
 *
 * KEYSPACE.TABLE needs an attached database for the keyspace, and SQLite seeks an unqualified name
 * in all attached databases, in the order of their attachment. The barrier (NODE_BARRIER_SCHEMA)
 * ends that search. It has an unusable view for each table of another keyspace.
 *
 * Invariants:
 *  1. The connection's own keyspace precedes the barrier, and the barrier precedes every other
 *     keyspace that this file has attached.
 *  2. Those keyspaces have no imported table without its view, and no statement drops a view. */
#include <stdarg.h>
#include <string.h>

#include "cli/sql/sql_private.h"
#include "node/query/keyspace.h"
#include "vtab/extension.h"

/* Visits the strings of a buffer, each of which ends with a NUL. */
#define FOREACH_STRING(s, buf)                                                                     \
    for (const char *s = (const char *)(buf).data; s && s < (const char *)(buf).data + (buf).len;  \
         s += strlen(s) + 1)

/* Runs one statement, which has the format of sqlite3_mprintf(). */
static int run(struct cli_sql *sql, struct base_err *err, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    char *text = sqlite3_vmprintf(format, arguments);
    va_end(arguments);

    const int rc =
        text ? cli_sql_query(sql, text, NULL, 0, NULL, err) : base_err_no_memory(err, NULL);
    sqlite3_free(text);
    return rc;
}

static int attach(struct cli_sql *sql, const char *schema, struct base_err *err)
{
    return sqlite3_db_filename(sql->db, schema) ? BASE_OK
                                                : run(sql, err, "ATTACH ':memory:' AS %Q", schema);
}

static bool is_hidden(const struct cli_sql *sql, const char *keyspace)
{
    FOREACH_STRING (name, sql->hidden)
        if (strcmp(name, keyspace) == 0)
            return true;
    return false;
}

static bool is_own(const struct cli_sql *sql, const char *keyspace)
{
    return sql->own_keyspace && strcmp(keyspace, sql->own_keyspace) == 0;
}

/* Hides the tables of another keyspace from unqualified names. */
static int hide_keyspace(struct cli_sql *sql, const char *keyspace, struct base_err *err)
{
    struct base_buf tables = {.len_max = 1 << 20};
    char query[256];
    if (!is_hidden(sql, keyspace) &&
        base_buf_put(&sql->hidden, keyspace, strlen(keyspace) + 1) != BASE_OK)
        return base_err_no_memory(err, NULL);

    sqlite3_snprintf(sizeof query, query,
                     "SELECT name FROM \"%w\".sqlite_schema WHERE NOT rootpage", keyspace);

    int rc = cli_sql_query(sql, query, NULL, 0, &tables, err);
    FOREACH_STRING (table, tables)
        if (rc == BASE_OK)
            rc = run(sql, err,
                     "CREATE VIEW IF NOT EXISTS \"%w\".\"%w\" AS SELECT * FROM "
                     "\"%w (use KEYSPACE.TABLE for another)\"",
                     NODE_BARRIER_SCHEMA, table, table);
    base_buf_fini(&tables);
    return rc;
}

/* Returns INVALID if SQLite, which ignores case, would take another keyspace for this one. */
static int refuse_namesake(struct cli_sql *sql, const char *keyspace, struct base_err *err)
{
    BASE_AUTO_BUF(other, 1 << 20);
    int rc = cli_sql_query(sql,
                           "SELECT keyspace FROM ringlet_tables WHERE keyspace = ?1 COLLATE NOCASE "
                           "AND keyspace <> ?1 LIMIT 1",
                           &keyspace, 1, &other, err);
    if (rc == BASE_OK && other.len)
        rc = base_err_set(err, BASE_E_INVALID,
                          "the name of keyspace %s differs only in case from %s; open one as "
                          "URL/KEYSPACE and use plain table names",
                          keyspace, (const char *)other.data);
    return rc;
}

int cli_sql_attach_barrier(struct cli_sql *sql, struct base_err *err)
{
    if (sql->own_keyspace) /* a later statement may create it */
        BASE_TRY(attach(sql, sql->own_keyspace, err));
    return attach(sql, NODE_BARRIER_SCHEMA, err);
}

int cli_sql_hide_imports(struct cli_sql *sql, struct base_err *err)
{
    BASE_AUTO_BUF(names, 1 << 20);
    int rc = cli_sql_query(sql,
                           "SELECT name FROM pragma_database_list WHERE file = '' AND seq > 1 AND "
                           "name IN (SELECT keyspace FROM ringlet_tables)",
                           NULL, 0, &names, err);

    FOREACH_STRING (name, names)
        if (rc == BASE_OK && (rc = refuse_namesake(sql, name, err)) == BASE_OK &&
            !is_own(sql, name))
            rc = hide_keyspace(sql, name, err);
    return rc;
}

static int import_keyspace(struct cli_sql *sql, const char *keyspace, struct base_err *err)
{
    const bool needs_barrier = is_hidden(sql, keyspace) ||
                               (!is_own(sql, keyspace) && !sqlite3_db_filename(sql->db, keyspace));
    if (needs_barrier)
        BASE_TRY(cli_sql_attach_barrier(sql, err));

    BASE_TRY(run(sql, err, "SELECT ringlet_import(%Q)", keyspace));
    BASE_TRY(refuse_namesake(sql, keyspace, err));
    return needs_barrier ? hide_keyspace(sql, keyspace, err) : BASE_OK;
}

int cli_sql_use_keyspace(struct cli_sql *sql, struct base_err *err)
{
    vtab_imply_keyspace(sql->db, sql->keyspace);
    BASE_TRY(import_keyspace(sql, sql->keyspace, err));
    return run(sql, err, "SELECT ringlet_cql('USE \"%q\"')", sql->keyspace);
}

int cli_sql_import_referenced(struct cli_sql *sql, const char *text, struct base_err *err)
{
    BASE_AUTO_BUF(names, 1 << 20);
    int rc =
        cli_sql_query(sql,
                      "SELECT DISTINCT keyspace FROM ringlet_tables WHERE instr(lower(?1), "
                      "lower(keyspace) || '.') OR instr(?1, keyspace || '\".') OR keyspace = ?2",
                      (const char *[]){text, sql->own_keyspace}, 2, &names, err);

    FOREACH_STRING (name, names)
        if (rc == BASE_OK)
            rc = import_keyspace(sql, name, err);
    return rc;
}

bool cli_sql_detach_others(struct cli_sql *sql)
{
    FOREACH_STRING (name, sql->hidden)
        if (run(sql, NULL, "DETACH %Q", name) != BASE_OK)
            return false;

    base_buf_reset(&sql->hidden);
    return run(sql, NULL, "DETACH %Q", NODE_BARRIER_SCHEMA) == BASE_OK;
}

int cli_sql_authorize(void *ctx, int action, const char *name, const char *argument,
                      const char *schema, const char *trigger)
{
    struct cli_sql *sql = ctx;
    (void)trigger;

    if (action == SQLITE_PRAGMA && sql->safe && !cli_sql_is_safe_pragma(name, argument))
        return SQLITE_DENY;
    if (!sql->is_preparing)
        return SQLITE_OK;
    sql->has_action = true;
    sql->has_import |= action == SQLITE_FUNCTION && strcmp(argument, "ringlet_import") == 0;

    /* These would change only the definition in memory, and leave the table as it is. */
    if (action == SQLITE_ALTER_TABLE)
        schema = name;
    if ((action == SQLITE_DROP_VTABLE || action == SQLITE_ALTER_TABLE) &&
        (is_own(sql, schema) || is_hidden(sql, schema))) {
        sql->is_definition_refused = true;
        return SQLITE_DENY;
    }
    return action == SQLITE_DROP_VIEW && strcmp(schema, NODE_BARRIER_SCHEMA) == 0 ? SQLITE_DENY
                                                                                  : SQLITE_OK;
}
