/* Detects the end of an explicit transaction in which no virtual table was written. SQLite calls
 * xCommit and xRollback only on tables that were written, and the commit and rollback hooks belong
 * to the application.
 *
 * A sentinel is a lock on a private in-memory database, attached at first use. SQLite releases the
 * lock when the transaction ends. See
 * docs/design/transactions.md#the-start-and-end-of-a-transaction. */
#ifndef VTAB_SQLITE_BOUNDARY_H
#define VTAB_SQLITE_BOUNDARY_H

#include <sqlite3ext.h>
#include <stdbool.h>

#include "vtab/sqlite/methods.h"

/* One per connection. Zero-initialize it. */
struct vtabi_txn_sentinel {
    bool is_set;   /* the other members describe a transaction */
    bool is_exact; /* The end of the transaction is certain to be detected. */
    int lock;      /* the lock on the private database when the sentinel was set (SQLITE_TXN_*) */
    unsigned version; /* the database's data version when the sentinel was set */
    /* The caller sets these. `on_end` is usually called as soon as the transaction has ended, from
     * within SQLite, and must not use the connection. */
    void (*on_end)(void *arg);
    void *arg;
    const sqlite3_io_methods *original; /* of the private database's file; NULL if it has none */
    struct vtabi_layer layer;           /* reports the unlocking of that file */
    /* The statement that takes the read lock, or NULL. It would make sqlite3_close() fail, so it is
     * kept only while the table ringlet_enlist is connected, which SQLite disconnects first. The
     * caller counts the connected instances. A host may finalize the statement at any time. */
    sqlite3_stmt *statement;
    unsigned holder_count;
};

/* Sets the sentinel in the current transaction. It cannot fail, but leaves is_exact false if the
 * connection does not allow the lock that is needed. It does not affect changes(). */
void vtabi_txn_sentinel_set(struct vtabi_txn_sentinel *sentinel, sqlite3 *db);
/* Decrements `holder_count` and finalizes the kept statement. Call it from xDisconnect. */
void vtabi_txn_sentinel_remove_holder(struct vtabi_txn_sentinel *sentinel, sqlite3 *db);
/* Returns true if the transaction in which the sentinel was set has ended, or if it was never set.
 * The result true is certain. The result false is certain only if the sentinel is exact. */
bool vtabi_txn_sentinel_has_ended(const struct vtabi_txn_sentinel *sentinel, sqlite3 *db);
/* Returns true if the transaction may have begun with BEGIN IMMEDIATE or EXCLUSIVE. These lock
 * every attached database, so two such transactions in a row look the same to the sentinel. */
bool vtabi_txn_sentinel_is_ambiguous(sqlite3 *db);

/* Opens the database `temp`, which vtabi_is_immediate_transaction() needs, if that is possible. */
void vtabi_open_temp_database(sqlite3 *db);
/* Returns true if the explicit transaction has begun with BEGIN IMMEDIATE or EXCLUSIVE, which lock
 * even `temp`. It also returns true if the transaction has written both `main` and `temp`. If
 * `temp` was closed, it opens it and returns whether `main` is locked for writing. */
bool vtabi_is_immediate_transaction(sqlite3 *db);

#endif
