/* Backing up a database file together with its store, and checking the store
 * (docs/backup.md, "Embedded databases"). */
#ifndef VTAB_BACKUP_BACKUP_H
#define VTAB_BACKUP_BACKUP_H

#include <sqlite3ext.h>

#include "base/bytes.h"
#include "vtab/backup/instant.h"

struct backup_store_copy;
struct model_table;
struct node_session;

/* Writes the connection's main database to `path`, and its store beside that. Sets *size_bytes to
 * the size of both. The main database must have no write transaction. After a failure neither
 * exists. */
BASE_MUST int vtabi_backup_write(sqlite3 *db, const char *path, uint64_t *size_bytes,
                                 struct base_err *err);
/* Stages the store of the open `source`. It also stages the file if `needs_file` is set, or if
 * source->is_contended is set afterwards. Sets *size_bytes to the size of the store. */
BASE_MUST int vtabi_backup_stage(struct vtab_instant *source, struct backup_store_copy *copy,
                                 bool needs_file, uint64_t *size_bytes, struct base_err *err);

/* Reads all files of a table and its materialized views in the session's store. Returns
 * CORRUPT, with the remedy, if a file is corrupt or rows have been lost. */
BASE_MUST int vtabi_verify_table(struct node_session *session, const struct model_table *table,
                                 struct base_err *err);

#endif
