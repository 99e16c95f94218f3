/* Reads that leave no lock on the database file (peek.h). */
#include "vtab/sqlite/peek.h"

#include "vtab/sqlite/methods.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

/* SQLite keeps the text of every statement except those that are prepared while it loads a schema.
 * The probe never runs. It is the one statement that needs neither a schema nor the authorizer. */
bool vtabi_is_loading_schema(sqlite3 *db)
{
    sqlite3_stmt *probe = NULL;
    const bool is_loading = sqlite3_prepare_v2(db, "VACUUM", -1, &probe, NULL) == SQLITE_OK &&
                            probe && !sqlite3_sql(probe);
    sqlite3_finalize(probe);
    return is_loading;
}

int vtabi_get_busy_timeout_ms(sqlite3 *db)
{
    sqlite3_stmt *pragma = NULL;
    const int ms = sqlite3_prepare_v2(db, "PRAGMA busy_timeout", -1, &pragma, NULL) == SQLITE_OK &&
                           sqlite3_step(pragma) == SQLITE_ROW
                       ? sqlite3_column_int(pragma, 0)
                       : 0;
    sqlite3_finalize(pragma);
    return ms;
}

bool vtabi_pragma_contains(sqlite3 *db, const char *schema, const char *name, int column,
                           const char *text)
{
    sqlite3_stmt *pragma;
    bool is_found = false;
    const int rc = vtabi_prepare(db, &pragma, NULL, "PRAGMA \"%w\".%s", schema, name);

    while (rc == BASE_OK && !is_found && sqlite3_step(pragma) == SQLITE_ROW)
        is_found = sqlite3_stricmp((const char *)sqlite3_column_text(pragma, column), text) == 0;

    sqlite3_finalize(pragma);
    return is_found;
}

sqlite3 *vtabi_peek_begin(sqlite3 *db, const char *schema)
{
    const char *path = vtabi_get_path(db, schema);
    if (sqlite3_get_autocommit(db) || sqlite3_txn_state(db, schema) != SQLITE_TXN_NONE || !path ||
        sqlite3_db_readonly(db, schema))
        return db;

    /* The path must still name the same file, and `db` must not keep that locked. */
    sqlite3_vfs *vfs = NULL;
    int has_moved = 1;
    (void)sqlite3_file_control(db, schema, SQLITE_FCNTL_VFS_POINTER, &vfs);
    (void)sqlite3_file_control(db, schema, SQLITE_FCNTL_HAS_MOVED, &has_moved);
    if (!vfs || has_moved || !vtabi_pragma_contains(db, schema, "locking_mode", 0, "normal"))
        return db;

    sqlite3 *reader = NULL;
    const int flags = SQLITE_OPEN_READONLY | SQLITE_OPEN_PRIVATECACHE;
    if (sqlite3_open_v2(path, &reader, flags, vfs->zName) == SQLITE_OK &&
        sqlite3_db_config(reader, SQLITE_DBCONFIG_MAINDBNAME, schema) == SQLITE_OK &&
        sqlite3_busy_timeout(reader, vtabi_get_busy_timeout_ms(db)) == SQLITE_OK &&
        vtabi_exec(reader, NULL,
                   "PRAGMA trusted_schema = 0; BEGIN; SELECT 1 FROM sqlite_schema LIMIT 1") ==
            BASE_OK)
        return reader;

    sqlite3_close(reader);
    return db;
}

void vtabi_peek_end(sqlite3 *db, sqlite3 *reader)
{
    if (reader != db)
        sqlite3_close(reader);
}

/* The methods of an empty file in memory that shows the contents of `target`. */
struct proxy {
    struct vtabi_layer layer; /* must be first */
    sqlite3_file *target;
    bool is_written;
};

static const char proxy_kind[] = "proxy";

static struct proxy *get_proxy(const sqlite3_file *file)
{
    return (struct proxy *)vtabi_layer_find(file, proxy_kind);
}

static int read_target(sqlite3_file *file, void *out, int len, sqlite3_int64 offset)
{
    sqlite3_file *target = get_proxy(file)->target;
    return target->pMethods->xRead(target, out, len, offset);
}

static int get_target_size(sqlite3_file *file, sqlite3_int64 *size)
{
    sqlite3_file *target = get_proxy(file)->target;
    return target->pMethods->xFileSize(target, size);
}

static int write_target(sqlite3_file *file, const void *data, int len, sqlite3_int64 offset)
{
    struct proxy *proxy = get_proxy(file);
    proxy->is_written = true;
    return proxy->target->pMethods->xWrite(proxy->target, data, len, offset);
}

static int truncate_target(sqlite3_file *file, sqlite3_int64 size)
{
    sqlite3_file *target = get_proxy(file)->target;
    return target->pMethods->xTruncate(target, size);
}

/* Opens a private connection to proxy->target. The caller closes *db even if this returns false. */
static bool open_proxy(struct proxy *proxy, int flags, sqlite3 **db)
{
    if (sqlite3_open_v2("proxy", db, flags | SQLITE_OPEN_PRIVATECACHE, "memdb") != SQLITE_OK ||
        !vtabi_layer_add(&proxy->layer, vtabi_get_file(*db, NULL), proxy_kind))
        return false;

    proxy->layer.methods.iVersion = 1; /* without xFetch */
    proxy->layer.methods.xRead = read_target;
    proxy->layer.methods.xWrite = write_target;
    proxy->layer.methods.xTruncate = truncate_target;
    proxy->layer.methods.xFileSize = get_target_size;
    return true;
}

int vtabi_edit_file(sqlite3_file *target, const char *sql, struct base_err *err)
{
    struct proxy proxy = {.target = target};
    sqlite3 *db = NULL;
    const bool is_done = open_proxy(&proxy, SQLITE_OPEN_READWRITE, &db) &&
                         sqlite3_db_config(db, SQLITE_DBCONFIG_DEFENSIVE, 0, NULL) == SQLITE_OK &&
                         sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK;
    sqlite3_close(db);
    return is_done || !proxy.is_written ? BASE_OK
                                        : base_err_set(err, BASE_E_IO, "cannot write the schema");
}

int vtabi_peek_names(sqlite3_file *target, const char *condition, struct base_buf *out,
                     struct base_err *err)
{
    struct proxy proxy = {.target = target};
    sqlite3 *db = NULL;
    sqlite3_stmt *row = NULL;

    if (open_proxy(&proxy, SQLITE_OPEN_READONLY, &db))
        (void)!vtabi_prepare(db, &row, NULL, "SELECT name FROM sqlite_schema WHERE %s", condition);
    while (row && sqlite3_step(row) == SQLITE_ROW && sqlite3_column_text(row, 0))
        base_buf_addf(out, "%s%c", sqlite3_column_text(row, 0), 0);

    const int code = out->failure ? SQLITE_NOMEM : sqlite3_errcode(db);
    sqlite3_finalize(row);
    sqlite3_close(db);
    if (code == SQLITE_DONE || code == SQLITE_CORRUPT || code == SQLITE_NOTADB)
        return BASE_OK;
    return base_err_set(err, BASE_E_IO, "cannot read the schema: %s", sqlite3_errstr(code));
}
