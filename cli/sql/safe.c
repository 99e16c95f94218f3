/* The sandbox of `ringlet sql --safe`, which also runs the dashboard's SQL console.
 * docs/security.md, "Untrusted SQL", states what it allows.
 *
 * Features that untrusted SQL must not use are removed rather than denied. Every list here is an
 * allow-list, so a feature added by another build or release of SQLite is unavailable.
 *
 * 1. SQLite cannot access files, because it has no VFS that opens one. This covers ATTACH, VACUUM
 *    INTO, temporary files and shared libraries.
 * 2. Only the listed functions and virtual-table modules exist.
 * 3. The extension can access only the cluster or data directory that is already open
 *    (vtab_confine).
 * 4. Pragmas cannot be removed, so the authorizer denies those that are not listed. Rules 1 to 3 do
 *    not depend on the authorizer. */
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/arena.h"
#include "cli/sql/sql_private.h"
#include "vtab/extension.h"

enum {
    HEAP_BYTES_MAX = 256 << 20,
    NICE_INCREMENT = 10,
};

/* SQLite's functions that compute a value and have no other effect, up to release 3.51. The
 * extension's functions are classified in vtab/functions/functions.c. */
/* clang-format off */
static const char *const allowed_functions[] = {
    /* Core */
    "abs", "changes", "char", "coalesce", "concat", "concat_ws", "format", "glob", "hex", "if",
    "ifnull", "iif", "instr", "last_insert_rowid", "length", "like", "likelihood", "likely",
    "lower", "ltrim", "max", "min", "nullif", "octet_length", "printf", "quote", "random",
    "randomblob", "replace", "round", "rtrim", "sign", "soundex", "sqlite_compileoption_get",
    "sqlite_compileoption_used", "sqlite_source_id", "sqlite_version", "substr", "substring",
    "subtype", "total_changes", "trim", "typeof", "unhex", "unicode", "unistr", "unistr_quote",
    "unlikely", "upper", "zeroblob",
    /* Aggregate and window */
    "avg", "count", "cume_dist", "dense_rank", "first_value", "group_concat", "lag", "last_value",
    "lead", "median", "nth_value", "ntile", "percent_rank", "percentile", "percentile_cont",
    "percentile_disc", "rank", "row_number", "string_agg", "sum", "total",
    /* Date and time */
    "current_date", "current_time", "current_timestamp", "date", "datetime", "julianday",
    "strftime", "time", "time_bucket", "timediff", "unixepoch",
    /* vtab/functions/cql_names.c */
    "currentdate", "currenttimestamp", "currenttimeuuid", "maxtimeuuid", "mintimeuuid", "todate",
    "totimestamp", "tounixtimestamp", "uuid",
    /* Mathematics */
    "acos", "acosh", "asin", "asinh", "atan", "atan2", "atanh", "ceil", "ceiling", "cos", "cosh",
    "degrees", "exp", "floor", "ln", "log", "log10", "log2", "mod", "pi", "pow", "power", "radians",
    "sin", "sinh", "sqrt", "tan", "tanh", "trunc",
    /* JSON */
    "->", "->>", "json", "json_array", "json_array_length", "json_error_position", "json_extract",
    "json_group_array", "json_group_object", "json_insert", "json_object", "json_patch",
    "json_pretty", "json_quote", "json_remove", "json_replace", "json_set", "json_type",
    "json_valid", "jsonb", "jsonb_array", "jsonb_extract", "jsonb_group_array",
    "jsonb_group_object", "jsonb_insert", "jsonb_object", "jsonb_patch", "jsonb_remove",
    "jsonb_replace", "jsonb_set",
    NULL,
};

/* sqlite3_drop_modules does not take a constant array. */
static const char *allowed_modules[] = {
    "json_each", "json_tree",
    "ringlet", "ringlet_changes", "ringlet_enlist", "ringlet_metrics", "ringlet_peers",
    "ringlet_push_rejects", "ringlet_pushes",
    "ringlet_query", "ringlet_ring", "ringlet_scan", "ringlet_status", "ringlet_tables",
    NULL,
};

/* These describe the schema or the library. The extension sets user_version in a database of its
 * own to detect the end of a transaction (vtab/sqlite/boundary.h). SQLite runs quick_check
 * itself when ALTER TABLE adds a column with a constraint. CREATE VIRTUAL TABLE in a replicated
 * database sets schema_version, which defensive mode keeps other statements from doing. */
static const char *const allowed_pragmas[] = {
    "compile_options", "database_list", "function_list", "module_list", "quick_check", "table_info",
    "table_list", "table_xinfo", "schema_version", "user_version",
    NULL,
};
/* clang-format on */

/* The extension reads these settings. They cannot be changed. */
static const char *const readable_pragmas[] = {"encoding", "query_only", NULL};

static bool is_listed(const char *const *list, const char *name)
{
    while (*list && sqlite3_stricmp(*list, name) != 0)
        list++;
    return *list != NULL;
}

/* A VFS without files. */

static int refuse_open(sqlite3_vfs *vfs, const char *path, sqlite3_file *file, int flags,
                       int *out_flags)
{
    (void)vfs, (void)path, (void)flags, (void)out_flags;
    file->pMethods = NULL;
    return SQLITE_CANTOPEN;
}

static int refuse_delete(sqlite3_vfs *vfs, const char *path, int sync_dir)
{
    (void)vfs, (void)path, (void)sync_dir;
    return SQLITE_IOERR_DELETE;
}

static int refuse_access(sqlite3_vfs *vfs, const char *path, int flags, int *accessible)
{
    (void)vfs, (void)path, (void)flags;
    *accessible = 0;
    return SQLITE_OK;
}

/* Implements xFullPathname as a plain copy. The default method would resolve the path and so reveal
 * whether it exists. */
static int copy_path(sqlite3_vfs *vfs, const char *path, int size, char *out)
{
    (void)vfs;
    sqlite3_snprintf(size, out, "%s", path);
    return SQLITE_OK;
}

static void *refuse_dlopen(sqlite3_vfs *vfs, const char *path)
{
    (void)vfs, (void)path;
    return NULL;
}

/* Replaces the registered VFSes with one that has only the system's clock and randomness. "memdb"
 * stays, because sqlite3_deserialize needs it; it keeps its databases in memory. */
static int replace_file_systems(void)
{
    static sqlite3_vfs no_files;
    sqlite3_vfs *memory = sqlite3_vfs_find("memdb"), *vfs = sqlite3_vfs_find(NULL);
    if (!vfs)
        return SQLITE_ERROR;

    no_files = *vfs;
    no_files.zName = "no-files";
    no_files.xOpen = refuse_open;
    no_files.xDelete = refuse_delete;
    no_files.xAccess = refuse_access;
    no_files.xFullPathname = copy_path;
    no_files.xDlOpen = refuse_dlopen;

    while ((vfs = sqlite3_vfs_find(NULL)))
        BASE_TRY(sqlite3_vfs_unregister(vfs));
    BASE_TRY(sqlite3_vfs_register(&no_files, 1));
    if (memory)
        BASE_TRY(sqlite3_vfs_register(memory, 0));
    return SQLITE_OK;
}

int cli_sql_confine_process(void)
{
    (void)!nice(NICE_INCREMENT);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    BASE_TRY(sqlite3_config(SQLITE_CONFIG_URI, 0));
    /* The heap limit has no effect without memory statistics, which some builds turn off. */
    BASE_TRY(sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 1));
    BASE_TRY(replace_file_systems());
    sqlite3_hard_heap_limit64(HEAP_BYTES_MAX);
    return SQLITE_OK;
}

/* Functions. */

/* An SQL function to remove, identified by name, argument count and text encoding. */
struct function {
    struct function *next;
    const char *name;
    int argc, encoding;
    bool is_builtin;
};

/* Lists SQLite's functions that are not allowed. Fails if this build cannot list its functions. */
static int list_forbidden_functions(sqlite3 *db, struct base_arena *arena, struct function **list)
{
    static const char query[] = "SELECT name, max(narg, -1), enc, builtin FROM "
                                "pragma_function_list WHERE name NOT GLOB 'ringlet_*'";
    sqlite3_stmt *rows = NULL;
    BASE_TRY(sqlite3_prepare_v2(db, query, -1, &rows, NULL));

    int rc = SQLITE_OK;
    while ((rc = sqlite3_step(rows)) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(rows, 0);
        const char *encoding = (const char *)sqlite3_column_text(rows, 2);
        if (name && is_listed(allowed_functions, name))
            continue;

        struct function *function = base_arena_alloc(arena, sizeof *function);
        name = name ? base_arena_strdup(arena, base_slice_str(name)) : NULL;
        if (!function || !name || !encoding) {
            rc = SQLITE_NOMEM;
            break;
        }
        *function = (struct function){
            .next = *list,
            .name = name,
            .argc = sqlite3_column_int(rows, 1),
            .encoding = strcmp(encoding, "utf16le") == 0   ? SQLITE_UTF16LE
                        : strcmp(encoding, "utf16be") == 0 ? SQLITE_UTF16BE
                                                           : SQLITE_UTF8,
            .is_builtin = sqlite3_column_int(rows, 3) != 0,
        };
        *list = function;
    }

    sqlite3_finalize(rows);
    return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

static void fail_call(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    char message[128];
    (void)argc, (void)argv;
    sqlite3_snprintf(sizeof message, message, "function %s is not available with --safe",
                     (const char *)sqlite3_user_data(context));
    sqlite3_result_error(context, message, -1);
}

/* Deletes a function. SQLite cannot delete a built-in function, so one of those is replaced with a
 * stub that fails. */
static int remove_function(sqlite3 *db, const struct function *function)
{
    if (!function->is_builtin)
        return sqlite3_create_function(db, function->name, function->argc, function->encoding, NULL,
                                       NULL, NULL, NULL);
    char *name = sqlite3_mprintf("%s", function->name);
    if (!name)
        return SQLITE_NOMEM;
    return sqlite3_create_function_v2(db, function->name, function->argc, function->encoding, name,
                                      fail_call, NULL, NULL, sqlite3_free);
}

static int remove_forbidden_functions(sqlite3 *db)
{
    BASE_AUTO_ARENA(arena);
    struct function *list = NULL;
    int rc = list_forbidden_functions(db, &arena, &list);
    for (; list && rc == SQLITE_OK; list = list->next)
        rc = remove_function(db, list);
    return rc;
}

/* Pragmas. */

bool cli_sql_is_safe_pragma(const char *name, const char *argument)
{
    return is_listed(allowed_pragmas, name) || (!argument && is_listed(readable_pragmas, name));
}

/* Implements cli_sql_confine_connection(). Returns a SQLite result code. */
static int confine_connection(sqlite3 *db)
{
    BASE_TRY(vtab_confine(db));
    BASE_TRY(remove_forbidden_functions(db));
    BASE_TRY(sqlite3_drop_modules(db, allowed_modules));
    BASE_TRY(vtab_restore_aliases(db));
    BASE_TRY(sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, 1, NULL));

    /* Sorts and temporary tables then count against the heap limit instead of needing a file. */
    return sqlite3_exec(db, "PRAGMA temp_store = memory", NULL, NULL, NULL);
}

int cli_sql_confine_connection(sqlite3 *db, struct base_err *err)
{
    const int rc = confine_connection(db);
    if (rc == SQLITE_OK)
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID, "cannot apply --safe with SQLite %s: %s",
                        sqlite3_libversion(),
                        sqlite3_errcode(db) == rc ? sqlite3_errmsg(db) : sqlite3_errstr(rc));
}
