/* Transaction markers (boundary.h).
 *
 * A read lock is the usual marker: it needs no write permission and does not make the commit hook
 * fire. But SQLite keeps read locks across COMMIT while another statement is still running, so in
 * that case the marker is a write lock, which SQLite always gives up. */
#include "vtab/sqlite/boundary.h"

#include <stddef.h>

#include "vtab/sqlite/statement.h"

SQLITE_EXTENSION_INIT3

#define SCHEMA "ringlet_transaction"

static bool run(sqlite3 *db, const char *sql)
{
    return sqlite3_exec(db, sql, NULL, NULL, NULL) == SQLITE_OK;
}

/* Returns SQLITE_TXN_*, or -1 if the database is not attached. */
static int get_lock(sqlite3 *db)
{
    return sqlite3_txn_state(db, SCHEMA);
}

void vtabi_marker_set(struct vtabi_marker *marker, sqlite3 *db)
{
    const bool needs_write_lock = vtabi_running_statement_count(db) > 1;
    if (get_lock(db) < 0)
        (void)run(db, "ATTACH ':memory:' AS " SCHEMA);
    if (get_lock(db) == SQLITE_TXN_NONE)
        (void)run(db, "PRAGMA " SCHEMA ".user_version");
    if (get_lock(db) == SQLITE_TXN_READ && needs_write_lock)
        (void)run(db, "PRAGMA " SCHEMA ".user_version = 0");
    marker->is_set = true;
    marker->lock = get_lock(db);
    marker->is_exact = marker->lock == SQLITE_TXN_READ
                           ? !needs_write_lock
                           : marker->lock == SQLITE_TXN_WRITE && !vtabi_marker_is_ambiguous(db);
}

bool vtabi_marker_has_ended(const struct vtabi_marker *marker, sqlite3 *db)
{
    return !marker->is_set || (marker->lock > SQLITE_TXN_NONE && get_lock(db) != marker->lock);
}

bool vtabi_marker_is_ambiguous(sqlite3 *db)
{
    return get_lock(db) == SQLITE_TXN_WRITE && sqlite3_txn_state(db, "main") == SQLITE_TXN_WRITE;
}
