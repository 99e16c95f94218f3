/* Finds out in xSync whether the transaction has changed a database file. SQLite opens a write
 * transaction on a file for every write to a virtual table that it defines, so that proves nothing.
 *
 * The exact test is a request to change the journal mode. SQLite ignores it if a page has been
 * changed, and otherwise refuses it because a transaction is open. The refusal appears in SQLite's
 * error log, so the test is made only if there are signs of a change. */
#ifndef VTAB_SQLITE_CHANGED_FILES_H
#define VTAB_SQLITE_CHANGED_FILES_H

#include <sqlite3ext.h>
#include <stdbool.h>
#include <stdint.h>

/* Returns false only if the transaction has changed no file. `ordinary_rows` must grow with the
 * connection's changes of ordinary rows. *signs remembers what the last call saw. It starts as 0,
 * and the caller resets it after a change or a PRAGMA that sets a value. */
bool vtabi_may_have_changed_files(sqlite3 *db, uint64_t ordinary_rows, uint64_t *signs);
/* Returns true if the transaction has changed the file of `schema`, or if that is not known. */
bool vtabi_has_changed_file(sqlite3 *db, const char *schema);
/* Returns the integer that PRAGMA `schema`.`name` returns, or -1 if it fails. */
int64_t vtabi_read_pragma(sqlite3 *db, const char *schema, const char *name);
/* Returns true if the pragma that SQLite is preparing is data_version, and is the application's.
 * FTS5 uses it too, but only while another statement runs. It runs no SQL. */
bool vtabi_is_polling(sqlite3 *db, const char *pragma);

#endif
