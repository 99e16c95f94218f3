/* Makes the .dump of the sqlite3 shell include the partitioned tables of an embedded store
 * (docs/design/backups.md#dumps). */
#ifndef VTAB_BACKUP_DUMP_H
#define VTAB_BACKUP_DUMP_H

#include <sqlite3ext.h>

/* Does nothing unless `db`, which has the extension, is a local database of that shell. */
void vtabi_watch_dumps(sqlite3 *db);

#endif
