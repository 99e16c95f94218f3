/* The connection for untrusted expressions (sandbox.h).
 *
 * What SQLite lets a schema call depends on its version, so each proxy tests its function's flags
 * itself. Proxies also replace the functions that automatic extensions add to a new connection. */
#include "vtab/sqlite/sandbox.h"

#include "vtab/sqlite/collation.h"

SQLITE_EXTENSION_INIT3

/* Stands for a function of the host. */
struct proxy {
    struct proxy *next;
    sqlite3 *host;
    bool *is_calling;
    int argc, flags;
    char name[];
};

/* These always run on the host, even if it cannot list its functions. */
static const char *const host_functions[] = {"changes", "last_insert_rowid", "total_changes",
                                             "ringlet_timeuuid", "ringlet_uuid"};

static int trusts_schema(sqlite3 *db)
{
    int is_trusted = 0;
    sqlite3_db_config(db, SQLITE_DBCONFIG_TRUSTED_SCHEMA, -1, &is_trusted);
    return is_trusted;
}

/* The statement is not kept, because applications finalize those that they find on their
 * connection. */
static void call_host(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    const struct proxy *proxy = sqlite3_user_data(context);
    struct base_err err = {0};
    sqlite3_stmt *call = NULL;
    char *arguments = sqlite3_mprintf("%s", "");
    for (int i = 0; arguments && i < argc; i++)
        arguments = sqlite3_mprintf("%z%s", arguments, i ? ",?" : "?");

    const bool is_safe = !(proxy->flags & SQLITE_DIRECTONLY) &&
                         (proxy->flags & SQLITE_INNOCUOUS || trusts_schema(proxy->host));
    int rc = !is_safe     ? base_err_set(&err, BASE_E_INVALID, "unsafe use of %s()", proxy->name)
             : !arguments ? BASE_E_NOMEM
                          : vtabi_prepare(proxy->host, &call, &err, "SELECT \"%w\"(%s)",
                                          proxy->name, arguments);
    for (int i = 0; rc == BASE_OK && i < argc; i++)
        rc = sqlite3_bind_value(call, i + 1, argv[i]) == SQLITE_OK ? BASE_OK : BASE_E_NOMEM;
    sqlite3_free(arguments);

    const bool was_calling = *proxy->is_calling;
    *proxy->is_calling = true;
    if (rc == BASE_OK && sqlite3_step(call) == SQLITE_ROW)
        sqlite3_result_value(context, sqlite3_column_value(call, 0));
    *proxy->is_calling = was_calling;

    if ((rc = vtabi_finalize(proxy->host, call, rc, &err)) != BASE_OK)
        vtabi_fail_function(context, rc, &err);
}

/* Appends a proxy to the list at *end, and advances that. */
static int add_proxy(struct proxy ***end, const char *name, int argc, int flags)
{
    struct proxy *proxy = name ? sqlite3_malloc64(sizeof *proxy + strlen(name) + 1) : NULL;
    if (!proxy)
        return BASE_E_NOMEM;

    *proxy = (struct proxy){.argc = argc < 0 ? -1 : argc, .flags = flags};
    strcpy(proxy->name, name);
    **end = proxy;
    *end = &proxy->next;
    return BASE_OK;
}

/* Appends proxies, with `extra_flags`, for the scalar functions that have been added to `db` or are
 * DIRECTONLY. It appends none if an authorizer denies the pragma. */
static int list_functions(sqlite3 *db, int extra_flags, struct proxy ***end)
{
    enum { NAME, IS_BUILTIN, TYPE, ENCODING, ARGC, FLAGS };
    sqlite3_stmt *row = NULL;
    int rc = BASE_OK, step = sqlite3_prepare_v2(db, "PRAGMA function_list", -1, &row, NULL);

    while (row && rc == BASE_OK && (step = sqlite3_step(row)) == SQLITE_ROW) {
        const unsigned char *type = sqlite3_column_text(row, TYPE);
        const int flags = sqlite3_column_int(row, FLAGS) &
                          (SQLITE_DETERMINISTIC | SQLITE_DIRECTONLY | SQLITE_INNOCUOUS);
        if (!type)
            rc = BASE_E_NOMEM;
        else if (type[0] == 's' &&
                 (!sqlite3_column_int(row, IS_BUILTIN) || flags & SQLITE_DIRECTONLY))
            rc = add_proxy(end, (const char *)sqlite3_column_text(row, NAME),
                           sqlite3_column_int(row, ARGC), flags | extra_flags);
    }

    sqlite3_finalize(row);
    return step == SQLITE_NOMEM ? BASE_E_NOMEM : step == SQLITE_INTERRUPT ? BASE_E_INTERRUPTED : rc;
}

int vtabi_sandbox_open(sqlite3 *host, bool *is_calling, sqlite3 **out, struct base_err *err)
{
    if (sqlite3_open_v2(":memory:", out, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL) !=
            SQLITE_OK ||
        vtabi_collations_register(*out) != SQLITE_OK)
        return base_err_set(err, BASE_E_NOMEM, "cannot open a connection for expressions: %s",
                            sqlite3_errmsg(*out));
    sqlite3_db_config(*out, SQLITE_DBCONFIG_TRUSTED_SCHEMA, trusts_schema(host), NULL);
    sqlite3_limit(*out, SQLITE_LIMIT_LENGTH, sqlite3_limit(host, SQLITE_LIMIT_LENGTH, -1));

    /* A later proxy replaces an earlier one with the same name and number of arguments. */
    struct proxy *list = NULL, **end = &list;
    int rc = list_functions(*out, SQLITE_DIRECTONLY, &end);
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(host_functions); i++)
        rc = add_proxy(&end, host_functions[i], 0, SQLITE_INNOCUOUS);
    if (rc == BASE_OK) /* PRAGMA case_sensitive_like may replace it at any time */
        rc = add_proxy(&end, "like", -1, SQLITE_DETERMINISTIC | SQLITE_INNOCUOUS);
    if (rc == BASE_OK)
        rc = list_functions(host, 0, &end);

    for (struct proxy *next; list; list = next) {
        next = list->next;
        list->host = host;
        list->is_calling = is_calling;
        if (sqlite3_create_function_v2(*out, list->name, list->argc,
                                       SQLITE_UTF8 | SQLITE_RESULT_SUBTYPE | list->flags, list,
                                       call_host, NULL, NULL, sqlite3_free) != SQLITE_OK)
            rc = BASE_E_NOMEM;
    }
    return base_err_explain(err, rc, "list the connection's functions");
}
