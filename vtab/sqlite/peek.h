/* Reads of a database file that leave no lock behind (docs/design/storage.md#small-devices).
 *
 * After BEGIN, a connection keeps every read lock until its transaction ends, and SQLite does not
 * call the busy handler when a reader tries to write. If xConnect read the file through the
 * application's connection, the first write would therefore fail instead of waiting. */
#ifndef VTAB_SQLITE_PEEK_H
#define VTAB_SQLITE_PEEK_H

#include <sqlite3ext.h>
#include <stdbool.h>

#include "base/bytes.h"
#include "base/err.h"

/* Returns a connection through which to read the ordinary tables of the database `schema`, under
 * that name. If a read through `db` would leave a new lock, this is a temporary connection to the
 * same file. Otherwise, or if a second connection cannot read the file, it is `db`. The call may
 * wait for the busy timeout of `db`. `schema` must stay valid until vtabi_peek_end(). */
sqlite3 *vtabi_peek_begin(sqlite3 *db, const char *schema);
/* Releases `reader`, which vtabi_peek_begin() has returned for `db`. The caller has finalized its
 * statements. */
void vtabi_peek_end(sqlite3 *db, sqlite3 *reader);

/* Appends the names of the rows of sqlite_schema that satisfy the SQL `condition`, each with a NUL,
 * in the order of their creation. It uses only xRead and xFileSize of `file`, which the caller has
 * locked, so a VFS may call it. A malformed database yields no error. Returns IO otherwise. */
BASE_MUST int vtabi_peek_names(sqlite3_file *file, const char *condition, struct base_buf *out,
                               struct base_err *err);

/* Returns true if SQLite is loading a schema, during which it runs no statement of the application.
 * Returns false if that cannot be determined. A VFS may call it. It restarts the busy timeout. */
bool vtabi_is_loading_schema(sqlite3 *db);

/* Returns the connection's busy timeout in milliseconds, or 0 if it has none. */
int vtabi_get_busy_timeout_ms(sqlite3 *db);
/* Returns true if the given column, counted from 0, equals `text` in any row of PRAGMA
 * `schema`.`name`. Returns false if the pragma fails. */
bool vtabi_pragma_contains(sqlite3 *db, const char *schema, const char *name, int column,
                           const char *text);
/* Runs one transaction on a file that is locked for writing, through a private connection. A
 * failure is reported, as IO, only if it has left the file partly changed. */
BASE_MUST int vtabi_edit_file(sqlite3_file *target, const char *sql, struct base_err *err);

#endif
