/* Entry points of the SQLite extension. SQLite calls sqlite3_ringlet_init() for .load, or through
 * sqlite3_auto_extension in a program that is linked with the extension. */
#ifndef VTAB_EXTENSION_H
#define VTAB_EXTENSION_H

#include "vtab/sqlite/row_counts.h"

struct sqlite3;
struct sqlite3_api_routines;

/* Registers the module, functions and tables in `db`, and the VFS "ringlet" in the process. Every
 * connection to a replicated database then loads the extension by itself. It may be called from any
 * thread, and a second call for the same connection changes nothing. Returns SQLITE_ERROR and sets
 * *message (allocated with sqlite3_malloc) if another copy of SQLite has already loaded the
 * extension. */
__attribute__((visibility("default"))) int
sqlite3_ringlet_init(struct sqlite3 *db, char **message, const struct sqlite3_api_routines *api);

/* Works like sqlite3_errmsg(), but knows the cause of a failure in a replicated database. */
const char *vtab_describe_error(struct sqlite3 *db);

/* Sets the keyspace of the table definitions that name none and are not stored in a file. The name
 * must outlive the connection, which must have the extension. */
void vtab_imply_keyspace(struct sqlite3 *db, const char *keyspace);

/* Lets the databases of ringlet_import have ordinary tables, which the caller refuses itself. */
void vtab_permit_transient_tables(struct sqlite3 *db);

/* Returns the counts of a connection that has the extension. They live as long as it does. */
struct vtab_row_counts *vtab_get_row_counts(struct sqlite3 *db);

/* Lets views and triggers use partitioned tables again after sqlite3_drop_modules(). Returns an
 * SQLite result code. */
int vtab_restore_aliases(struct sqlite3 *db);

/* Confines a connection to the data directory or cluster that ringlet_open or ringlet_connect has
 * opened. From then on, a table definition cannot use node=, and the extension's functions that
 * read files, switch to another directory or cluster, or administer the node do not exist. This
 * cannot be undone. SQLite's own functions, modules and statements are not affected.
 *
 * Call it from the connection's thread while no statement is running. Returns an SQLite result
 * code; after a failure the connection must not run untrusted SQL. */
int vtab_confine(struct sqlite3 *db);

#endif
