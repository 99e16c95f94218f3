/* Access control for table definitions: which directories and clusters a definition may use, and
 * with which credentials. docs/security.md states the rules; this file is their only
 * implementation.
 *
 * The host is the extension's state for one SQLite connection. A site is a data directory or
 * cluster as one SQLite connection uses it.
 *
 * A definition is untrusted, because it may come from a database file of unknown origin. Statements
 * that the application executes are trusted, and what they name is recorded on the site (see enum
 * vtabi_origin). Access only grows during the life of a connection, so callers may cache a positive
 * result. */
#include "vtab/pages/vfs.h"
#include "vtab/schema/partitioned.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/statement.h"

#include <stdio.h>
#include <sys/stat.h>

/* Returns the site on which the application has called ringlet_connect() with a URL that covers
 * this site's location, or NULL. That call grants access to the cluster. A site that names the same
 * user is preferred. */
static const struct vtabi_site *find_grant(const struct vtabi_site *site)
{
    const struct vtabi_site *found = NULL;
    if (site->origin == VTABI_ORIGIN_FUNCTION)
        return site;
    for (const struct vtabi_site *other = site->host->sites; other; other = other->next) {
        if (other->origin != VTABI_ORIGIN_FUNCTION || !other->location ||
            !node_location_covers(other->location, site->location))
            continue;
        if (strcmp(other->location->user, site->location->user) == 0)
            return other;
        found = other;
    }
    return found;
}

bool vtabi_is_own_directory(const struct vtabi_site *site, const char *schema)
{
    const char *file = vtabi_host_get_database_file(site->host, schema);
    char path[VTABI_PATH_SIZE];
    struct stat st;
    return file && snprintf(path, sizeof path, "%s" VTABI_STORE_SUFFIX, file) < (int)sizeof path &&
           !(lstat(path, &st) == 0 && S_ISLNK(st.st_mode)) &&
           vtabi_is_same_directory(path, site->dir);
}

enum vtabi_access vtabi_get_access(const struct vtabi_site *site, const char *schema)
{
    if (site->location) {
        if (find_grant(site) || node_allow_list_has_location(site->location))
            return VTABI_ACCESS_FULL;
        return node_location_is_loopback(site->location) ? VTABI_ACCESS_DIRECT : VTABI_ACCESS_NONE;
    }
    if (site->temporary || site->origin == VTABI_ORIGIN_FUNCTION ||
        vtabi_is_own_directory(site, schema) || node_allow_list_has_directory(site->dir))
        return VTABI_ACCESS_FULL;
    return site->origin == VTABI_ORIGIN_CREATE ? VTABI_ACCESS_DIRECT : VTABI_ACCESS_NONE;
}

int vtabi_refuse_access(const struct vtabi_site *site, struct base_err *err)
{
    if (site->location)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "a stored table definition is not allowed to connect to %s; call "
                            "ringlet_connect() with that URL first, or add it to " VTABI_ALLOW_LIST,
                            site->dir);
    return base_err_set(err, BASE_E_UNAUTHORIZED,
                        "%s is not this database's own data directory, or is a symbolic link; call "
                        "ringlet_open() with this path first, or add it to " VTABI_ALLOW_LIST,
                        site->dir);
}

/* Tests whether the virtual table `name` is one of ours, connecting it if necessary. */
static bool is_ringlet_table(struct vtabi_host *host, const char *schema, const char *name)
{
    /* Preparing the pragma connects the table. Running it would lock the file. */
    sqlite3_stmt *pragma = NULL;
    if (!vtabi_table_find(host, schema, name))
        (void)!vtabi_prepare(host->db, &pragma, NULL, "PRAGMA \"%w\".table_info(%Q)", schema, name);
    sqlite3_finalize(pragma);
    return vtabi_table_find(host, schema, name) != NULL;
}

/* Tests whether SQLITE_VTAB_DIRECTONLY is enough to keep all SQL that is stored in the database
 * `schema` away from a table. The flag covers views and, since SQLite 3.40, all statements of
 * triggers. A virtual table of another module might run SQL of its own, so a database that has any
 * does not qualify. */
static bool is_direct_only_enforced(struct vtabi_host *host, const char *schema)
{
    enum { COLUMN_NAME = 1, COLUMN_TYPE = 2 };
    sqlite3_stmt *list;

    if (strcmp(schema, "temp") == 0)
        return true;
    if (sqlite3_libversion_number() < 3040000 || host->is_listing_tables)
        return false;

    /* The pragma below plans a query on each virtual table. That binds the table, which checks
     * access and would call this function again. */
    host->is_listing_tables = true;
    sqlite3 *reader = vtabi_peek_begin(host->db, schema);
    bool enforced =
        vtabi_prepare(reader, &list, NULL, "PRAGMA \"%w\".table_list", schema) == BASE_OK;

    int rc = SQLITE_OK, count = 0;
    for (; enforced && (rc = sqlite3_step(list)) == SQLITE_ROW; count++) {
        const char *name = (const char *)sqlite3_column_text(list, COLUMN_NAME);
        const char *type = (const char *)sqlite3_column_text(list, COLUMN_TYPE);
        enforced =
            name && type && (strcmp(type, "virtual") != 0 || is_ringlet_table(host, schema, name));
    }

    sqlite3_finalize(list);
    vtabi_peek_end(host->db, reader);
    host->is_listing_tables = false;
    /* The list is never really empty. If it seems so, an authorizer has suppressed the pragma. */
    return enforced && rc == SQLITE_DONE && count > 0;
}

int vtabi_check_access(const struct vtabi_table *table, const struct vtabi_site *site,
                       struct base_err *err)
{
    const enum vtabi_access access = vtabi_get_access(site, table->schema);
    if (access == VTABI_ACCESS_FULL || (access == VTABI_ACCESS_DIRECT && table->is_direct_only &&
                                        is_direct_only_enforced(table->host, table->schema)))
        return BASE_OK;
    return base_err_wrap(err, vtabi_refuse_access(site, err), "table %s", table->name);
}

/* Tests whether `name` occurs in `text`, other than as the start of a longer name. */
static bool contains_name(const char *text, const char *name)
{
    const int len = (int)strlen(name);
    while (*text && (sqlite3_strnicmp(text, name, len) != 0 || text[len] == '_'))
        text++;
    return *text != 0;
}

/* Tests whether `sql` defines a view or a trigger. These need no search, because SQLite itself
 * refuses their calls of SQLITE_DIRECTONLY functions. */
static bool is_view_or_trigger(const char *sql)
{
    return sqlite3_strglob("CREATE VIEW *", sql) == 0 ||
           sqlite3_strglob("CREATE TRIGGER *", sql) == 0;
}

/* Returns UNAUTHORIZED if the definition of a table or an index in the database contains `name`,
 * the name of a function. The text is searched for the substring instead of being parsed, so no
 * unusual quoting can hide a call. */
static int check_schema_text(sqlite3 *db, const char *schema, const char *name,
                             struct base_err *err)
{
    sqlite3_stmt *query;
    bool found = false, has_rows = false, has_text = false;

    int rc =
        vtabi_prepare(db, &query, err, "SELECT sql FROM \"%w\".sqlite_master NOT INDEXED", schema);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "%s: read the schema of database %s", name, schema);

    while (!found && sqlite3_step(query) == SQLITE_ROW) {
        const char *sql = (const char *)sqlite3_column_text(query, 0);
        found = sql ? !is_view_or_trigger(sql) && contains_name(sql, name)
                    : sqlite3_errcode(db) == SQLITE_NOMEM;
        has_rows = true;
        has_text |= sql != NULL;
    }
    rc = vtabi_finalize(db, query, BASE_OK, err);

    if (rc == BASE_OK && has_rows && !has_text)
        return base_err_set(
            err, BASE_E_UNAUTHORIZED,
            "cannot check the use of %s(): the authorizer must allow reading sqlite_master", name);
    if (!found)
        return rc;
    return base_err_set(
        err, BASE_E_UNAUTHORIZED,
        "unsafe use of %s(): the schema of database %s mentions it; drop or rename that object",
        name, schema);
}

/* Returns UNAUTHORIZED if the current call of the SQL function `name` may come from SQL that is
 * stored in a database, such as a column default or a CHECK constraint. SQLITE_DIRECTONLY is meant
 * to prevent that, but what it covers depends on SQLite's version. Stored SQL runs only while its
 * database is in a transaction, and can call only a function that it names. The schema of each such
 * database is therefore searched for `name`. The usual call, a SELECT without a table, needs no
 * search. Neither does the attached mirror, whose definitions call no functions. */
int vtabi_check_caller(sqlite3 *db, const char *name, struct base_err *err)
{
    const char *schema;
    if (sqlite3_txn_state(db, NULL) == SQLITE_TXN_NONE || vtabi_is_select_without_table(db))
        return BASE_OK;

    for (int i = 0; (schema = vtabi_get_schema_name(db, i)); i++)
        if (strcmp(schema, "temp") != 0 && sqlite3_txn_state(db, schema) != SQLITE_TXN_NONE &&
            !vtabi_is_partitioned_schema(vtabi_host_find(db), schema))
            BASE_TRY(check_schema_text(db, schema, name, err));
    return BASE_OK;
}

void vtabi_restrict(struct vtabi_host *host)
{
    const char *schema;
    host->is_restricted = true;
    for (int i = 0; (schema = vtabi_get_schema_name(host->db, i)); i++)
        if (vtabi_file_find(host->db, schema))
            vtabi_file_restrict(vtabi_file_find(host->db, schema));
}

int vtabi_check_admin(const struct vtabi_host *host, const char *what, struct base_err *err)
{
    if (host->is_restricted)
        return base_err_set(err, BASE_E_UNAUTHORIZED, "cannot use %s" VTABI_NEEDS_ADMIN, what);
    return BASE_OK;
}

struct node_credentials vtabi_get_credentials(const struct vtabi_site *site)
{
    const struct vtabi_site *grant = find_grant(site);
    if (grant && strcmp(grant->location->user, site->location->user) == 0)
        return (struct node_credentials){.secret_file = grant->options[VTABI_CONNECT_SECRET],
                                         .ca = grant->options[VTABI_CONNECT_CA],
                                         .certificate = grant->options[VTABI_CONNECT_CERTIFICATE],
                                         .key = grant->options[VTABI_CONNECT_KEY],
                                         .password = grant->options[VTABI_CONNECT_PASSWORD],
                                         .uses_environment = true};
    /* The application has not connected as this user, so it passes on no secrets. The CA
     * certificate is not secret, and other users of the same server need it too. */
    return (struct node_credentials){.ca = grant ? grant->options[VTABI_CONNECT_CA] : NULL,
                                     .uses_environment = site->origin == VTABI_ORIGIN_CREATE ||
                                                         node_allow_list_has_login(site->location)};
}

/* Tests whether xConnect might now declare the table with fewer restrictions. */
static bool has_outdated_flags(const struct vtabi_table *table)
{
    if (table->is_direct_only)
        return vtabi_get_access(table->site, table->schema) == VTABI_ACCESS_FULL;
    return !table->node_spec.len && !table->innocuous_site && !table->host->default_site;
}

void vtabi_reconnect_tables(struct vtabi_host *host)
{
    const struct vtabi_table *table = host->tables;
    while (table && !has_outdated_flags(table))
        table = table->next;
    /* Reloading the schema under a statement that uses it would not be safe. */
    if (table && sqlite3_txn_state(host->db, NULL) == SQLITE_TXN_NONE)
        vtabi_host_reload_tables(host); /* if this fails, the tables merely stay restricted */
}
