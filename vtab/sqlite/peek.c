/* Reads that leave no lock on the database file (peek.h). */
#include "vtab/sqlite/peek.h"

#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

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
    const char *path = sqlite3_db_filename(db, schema);
    if (sqlite3_get_autocommit(db) || sqlite3_txn_state(db, schema) != SQLITE_TXN_NONE || !path ||
        !path[0] || sqlite3_db_readonly(db, schema))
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
