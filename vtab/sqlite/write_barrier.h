/* Orders the durability of a store with that of SQLite's files
 * (docs/design/transactions.md#the-order-of-syncs).
 *
 * SQLite does not tell a virtual table whether the transaction has changed a database file: it
 * opens a write transaction on the file for every write to a virtual table that is defined in it. A
 * write barrier finds out from the files themselves. It is set in xSync, and runs a callback just
 * before SQLite first writes to or syncs one of them, which a commit that has changed nothing does
 * not do. */
#ifndef VTAB_SQLITE_WRITE_BARRIER_H
#define VTAB_SQLITE_WRITE_BARRIER_H

#include <sqlite3ext.h>
#include <stdbool.h>

#include "base/err.h"
#include "vtab/sqlite/methods.h"

struct vtabi_watched_file {
    struct vtabi_layer layer; /* must be first */
    struct vtabi_write_barrier *barrier;
};

/* The owner zeroes it and sets `before_write` and `arg`. It must not move while it is set. */
struct vtabi_write_barrier {
    /* Returns false to fail SQLite's write with an I/O error. It must not use the connection. */
    bool (*before_write)(void *arg);
    void *arg;
    size_t count;
    struct vtabi_watched_file files[24]; /* two for each database, at SQLite's default limit */
};

/* Sets the barrier on the files on which `db` has a write transaction, except temporary ones.
 * Returns false, and leaves it cleared, if it might miss a commit. Call it only from xSync. */
bool vtabi_write_barrier_set(struct vtabi_write_barrier *barrier, sqlite3 *db);
/* Removes the barrier if it is still set. Call it in xCommit and xRollback at the latest, because
 * SQLite may free the files afterwards. */
void vtabi_write_barrier_clear(struct vtabi_write_barrier *barrier);

/* Makes the commits of the database `schema` durable, whatever its journal mode and PRAGMA
 * synchronous. It runs no SQL, and does nothing for a database without a file. Returns IO on
 * failure. */
BASE_MUST int vtabi_sync_database(sqlite3 *db, const char *schema, struct base_err *err);

#endif
