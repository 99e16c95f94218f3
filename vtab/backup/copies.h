/* Adds the store to the copies that VACUUM INTO and SQLite's backup API make of a database file
 * (docs/design/backups.md#sqlites-own-copies). */
#ifndef VTAB_BACKUP_COPIES_H
#define VTAB_BACKUP_COPIES_H

#include <sqlite3ext.h>

/* Watches the connection's main file, and all database files that the process opens from now on.
 * Call it before the VFS "ringlet" is registered, which copies the methods of SQLite's own. */
void vtabi_watch_copies(sqlite3 *db);

#endif
