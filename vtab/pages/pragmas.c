/* The pragmas of a replicated database (docs/reference/ordinary-tables.md). SQLite offers each one
 * to the file when it prepares the statement. A handler returns NOTFOUND to leave it to SQLite. */
#include "vtab/pages/pages_private.h"
#include "vtab/sqlite/changed_files.h"
#include "vtab/sqlite/peek.h"

#define MIB ((size_t)1 << 20)

struct pragma {
    struct vtabi_file *file;
    const char *name, *value; /* `value` is NULL in a query */
    char *result;             /* from sqlite3_mprintf() */
    struct base_err err;
};

static int parse_number(struct pragma *pragma, const char *unit, uint32_t *out)
{
    char *end;
    const long long number = strtoll(pragma->value, &end, 10);
    *out = (uint32_t)number;
    if (!*end && number >= 1 && number <= UINT32_MAX)
        return BASE_OK;

    return base_err_set(&pragma->err, BASE_E_INVALID, "%s must be a number of %s from 1 to %u",
                        pragma->name, unit, UINT32_MAX);
}

/* The database behaves as in WAL mode, which some applications require by name. */
static int run_journal_mode(struct pragma *pragma)
{
    if (sqlite3_stricmp(pragma->value, "off") == 0)
        return base_err_set(&pragma->err, BASE_E_INVALID,
                            "a replicated database cannot use journal_mode=OFF, which breaks "
                            "rollbacks; remove the pragma");

    pragma->result = sqlite3_mprintf("wal");
    return BASE_OK;
}

static int refuse_exclusive_mode(struct base_err *err)
{
    return base_err_set(err, BASE_E_INVALID,
                        "a replicated database cannot use locking_mode=EXCLUSIVE, which would hide "
                        "other clients' commits; set it only for a local file, by its schema name");
}

int vtabi_check_default_locking_mode(sqlite3 *db, struct base_err *err)
{
    sqlite3_stmt *query = NULL;
    const bool is_exclusive =
        sqlite3_prepare_v2(db, "PRAGMA locking_mode", -1, &query, NULL) == SQLITE_OK &&
        sqlite3_step(query) == SQLITE_ROW &&
        sqlite3_stricmp((const char *)sqlite3_column_text(query, 0), "exclusive") == 0;
    sqlite3_finalize(query);
    return is_exclusive ? refuse_exclusive_mode(err) : BASE_OK;
}

static int run_locking_mode(struct pragma *pragma)
{
    if (sqlite3_stricmp(pragma->value, "exclusive") == 0)
        return refuse_exclusive_mode(&pragma->err);
    return BASE_E_NOTFOUND;
}

static int run_error(struct pragma *pragma)
{
    pragma->result = sqlite3_mprintf("%s", pragma->file->error.text);
    return BASE_OK;
}

static int run_cache_size(struct pragma *pragma)
{
    BASE_TRY(vtabi_file_ensure_connected(pragma->file, &pragma->err));
    struct pages_cache *cache = pages_get_process_cache();

    if (pragma->value) {
        uint32_t mebibytes;
        BASE_TRY(parse_number(pragma, "MiB", &mebibytes));
        pages_cache_set_limit(cache, mebibytes * MIB);
    }
    pragma->result = sqlite3_mprintf("%u", (unsigned)(pages_cache_get_limit(cache) / MIB));
    return BASE_OK;
}

static int run_history(struct pragma *pragma)
{
    struct vtabi_file *file = pragma->file;
    uint32_t seconds;
    BASE_TRY(vtabi_file_ensure_connected(file, &pragma->err));
    struct pages_connection *connection = pages_client_get_connection(file->client);

    if (pragma->value) {
        if (file->is_restricted)
            return base_err_set(&pragma->err, BASE_E_UNAUTHORIZED,
                                "cannot change the history" VTABI_NEEDS_ADMIN);
        if (file->is_read_only || vtabi_pragma_contains(*file->db, "main", "query_only", 0, "1"))
            return base_err_set(&pragma->err, BASE_E_READONLY,
                                "cannot change the history of a read-only database");
        BASE_TRY(parse_number(pragma, "seconds", &seconds));
        BASE_TRY(pages_set_retention(connection, seconds, &pragma->err));
    } else {
        BASE_TRY(pages_get_retention(connection, &seconds, &pragma->err));
    }
    pragma->result = sqlite3_mprintf("%u", seconds);
    return BASE_OK;
}

/* SQLite takes no lock for these pragmas if its schema has nothing to report, so names from the
 * local replicas (names.c) could make a table look empty. */
static int confirm_names(struct pragma *pragma)
{
    struct vtabi_file *file = pragma->file;
    if (!file->may_have_stale_names || vtabi_file_find(*file->db, "main") != file)
        return BASE_E_NOTFOUND;

    const int rc = vtabi_exec(*file->db, NULL, "SELECT 1 FROM main.sqlite_schema LIMIT 1");
    if (rc != BASE_OK)
        return base_err_set(&pragma->err, rc == BASE_E_INVALID ? BASE_E_IO : rc, "%s",
                            vtabi_describe_error(*file->db));

    file->may_have_stale_names = false;
    return BASE_E_NOTFOUND;
}

int vtabi_file_run_pragma(struct vtabi_file *file, char **arguments)
{
    static const struct {
        const char *name;
        int (*run)(struct pragma *pragma);
    } handlers[] = {
        {"journal_mode", run_journal_mode},     {"locking_mode", run_locking_mode},
        {"ringlet_cache_size", run_cache_size}, {"ringlet_error", run_error},
        {"ringlet_history", run_history},       {"foreign_key_list", confirm_names},
        {"index_info", confirm_names},          {"index_list", confirm_names},
        {"index_xinfo", confirm_names},
    };

    struct pragma pragma = {.file = file, .name = arguments[1], .value = arguments[2]};
    file->is_polled |= file->db && vtabi_is_polling(*file->db, pragma.name);

    int rc = BASE_E_NOTFOUND;
    for (size_t i = 0; i < BASE_COUNT(handlers); i++)
        if (sqlite3_stricmp(pragma.name, handlers[i].name) == 0)
            rc = handlers[i].run(&pragma);
    if (rc == BASE_E_NOTFOUND && !pragma.err.code)
        return SQLITE_NOTFOUND;

    arguments[0] = rc == BASE_OK ? pragma.result : sqlite3_mprintf("%s", pragma.err.text);
    return arguments[0] ? vtabi_sqlite_code(rc) : SQLITE_NOMEM;
}
