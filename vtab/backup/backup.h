/* Backing up a database file together with its store, and checking the store
 * (docs/backup.md, "Embedded databases"). */
#ifndef VTAB_BACKUP_BACKUP_H
#define VTAB_BACKUP_BACKUP_H

#include <sqlite3ext.h>

#include "base/bytes.h"

struct base_err;
struct model_table;
struct node_session;

/* Writes the connection's main database to `path`, and the session's store to `path` followed by
 * `dir_suffix`. Sets *size_bytes to the size of both. The main database must have no write
 * transaction. After a failure neither exists. */
BASE_MUST int vtabi_backup_write(sqlite3 *db, struct node_session *session, const char *path,
                                 const char *dir_suffix, uint64_t *size_bytes,
                                 struct base_err *err);

/* Reads all files of a table and its materialized views in the session's store. Returns
 * CORRUPT, with the remedy, if a file is corrupt or rows have been lost. */
BASE_MUST int vtabi_verify_table(struct node_session *session, const struct model_table *table,
                                 struct base_err *err);

#endif
