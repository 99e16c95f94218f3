/* The routines of SQLite that are newer than 3.38, which is the oldest version that Ringlet
 * supports. An extension's table of routines ends where its host's version does, so calling a later
 * entry would execute arbitrary memory. tests/lint/sqlite_version allows such calls only in
 * versions.c. The caller holds the connection's mutex. */
#ifndef VTAB_SQLITE_VERSIONS_H
#define VTAB_SQLITE_VERSIONS_H

#include <sqlite3ext.h>
#include <stdbool.h>

/* Returns the name of the connection's i-th database, or NULL after the last. */
const char *vtabi_get_schema_name(sqlite3 *db, int i);

/* Returns 1 if an interrupt is pending, 0 if none is, and -1 before SQLite 3.41. */
int vtabi_is_interrupted(sqlite3 *db);

/* Returns a number that is equal for the connections whose main databases are one database in
 * memory. That is `fresh`, a random number, unless an earlier call has seen the database. */
sqlite3_uint64 vtabi_identify_memory(sqlite3 *db, sqlite3_uint64 fresh);

/* Ringlet's VFS opens a path that begins like this in memory. No such file can exist. */
#define VTABI_MEMORY_PREFIX "/proc/ringlet-memory/"

/* Attaches an empty, private database in memory as `schema`. Unlike ":memory:", it has a file,
 * which SQLite locks and reads through methods that the caller may call or replace. Sets *out to
 * that file. If this SQLite or its VFS cannot provide one, the database is ":memory:" and *out is
 * NULL. Returns an SQLite result code. */
int vtabi_attach_memory_file(sqlite3 *db, const char *schema, sqlite3_file **out);

#endif
