/* Snapshots of tables in the data directory, and their import (docs/formats/data_directory.md).
 *
 * The functions are thread-safe and block on the disk. Except for backup_snapshots_list(), the node
 * must own its directory until the call returns. admin_run() ensures that with owner_lock. */
#ifndef FEATURES_BACKUP_LOCAL_SNAPSHOTS_H
#define FEATURES_BACKUP_LOCAL_SNAPSHOTS_H

#include <limits.h>

#include "features/backup/local/load.h"

struct base_json_writer;
struct model_schema;
struct node;
struct node_snapshot_list;
struct node_table_snapshot;

/* shared.c. The node calls these two itself when it opens and closes its store. */

/* Sets node->backups, and removes what has expired. The store and the executor must be open. */
BASE_MUST int backup_local_open(struct node *node, struct base_err *err);
/* Frees node->backups, which may be NULL. The executor must be closed. */
void backup_local_close(struct node *node);

/* snapshots.c */

struct backup_snapshot_request {
    const char *tag;
    const struct base_uuid *table_ids; /* distinct */
    size_t table_count;
    uint64_t ttl_ns;      /* 0 keeps the snapshots */
    bool skips_memtables; /* leave out the rows that are not yet in SSTables */
};
/* Takes a snapshot of the tables at one instant. After a crash, either all of them have it or none
 * has. If a table has lost rows to corruption, the snapshot is taken and `warning` describes the
 * loss. Returns SYNTAX for an invalid tag, EXISTS if one of the tables already has a snapshot with
 * that tag, and NOTFOUND if one has been dropped. */
BASE_MUST int backup_snapshots_create(struct node *node,
                                      const struct backup_snapshot_request *request,
                                      struct base_err *warning, struct base_err *err);
/* Implements node_backups.save_tables. */
BASE_MUST int backupi_snapshots_save_tables(struct node *node,
                                            const struct model_table *const *tables, size_t count,
                                            const struct model_schema *after, struct base_err *err);

/* Sets *out to the snapshots on disk, sorted by tag, keyspace and table. The caller frees
 * out->items, also after a failure. *true_size_bytes is set to the space that removing all of them
 * would free, in which a file that several snapshots share counts once. */
BASE_MUST int backup_snapshots_list(struct node *node, struct node_snapshot_list *out,
                                    uint64_t *true_size_bytes, struct base_err *err);
/* Removes the snapshots for which `selects` returns true, and sets *count to their number. A crash
 * or failure leaves each of them either complete or removed. */
BASE_MUST int backup_snapshots_clear(struct node *node,
                                     bool (*selects)(void *ctx, const struct node_table_snapshot *),
                                     void *ctx, size_t *count, struct base_err *err);
/* Completes or undoes what a crash has interrupted, and fills node->backups->snapshots. Failures
 * are only logged. */
void backupi_snapshots_recover(struct node *node);
/* Returns CONFIG if files of a snapshot were copied into the directory of a table. Cassandra would
 * load them when it starts, so whoever put them there expects their rows. */
BASE_MUST int backup_snapshots_check_none_copied(const struct node *node, struct base_err *err);
/* Removes the snapshots that have expired, and returns whether any others have a TTL. */
bool backupi_snapshots_sweep(struct node *node);

/* These write a snapshot's directory, and data/KEYSPACE/TABLE-ID of a table, to `path` and return
 * it. The directory need not exist. A path that is too long becomes the empty string. */
const char *backup_snapshot_get_path(const struct node *node,
                                     const struct node_table_snapshot *snapshot,
                                     char path[PATH_MAX]);
const char *backup_table_get_path(const struct node *node, const struct model_table *table,
                                  char path[PATH_MAX]);

/* snapshot_files.c. Times are milliseconds since 1970, and their text is that of ISO 8601. */

/* Writes a member whose value is the time, or null if that is 0. */
void backup_put_json_time(struct base_json_writer *json, const char *key, int64_t ms);
/* Parses a time as CQL does. Returns false if it is malformed. */
bool backup_parse_time(struct base_slice text, int64_t *ms);

/* import.c */

struct backup_import {
    const struct model_table *table;
    bool skips_verification;
    bool accepts_future; /* timestamps that are ahead of the node's clock are not refused */
    /* The saved rows may lose protection, and their tombstones may remove data from the table. */
    bool accepts_losses;
    /* Polled during the import, which fails with INTERRUPTED if it returns false. */
    bool (*keep_going)(void *ctx);
    void *ctx;
    uint64_t sstable_count, row_count; /* results: what was read, and what was written */
    struct backup_load_notes notes;
};
/* Writes the rows of the snapshots in `dirs` to import->table through backup_load_source().
 * The files are left in place. All directories are checked before anything is
 * written: the result is INVALID if one is no snapshot, does not fit the table, would cause such a
 * loss or has a timestamp that is ahead of the clock, and CORRUPT if a file is missing or corrupt.
 * After a later failure, repeating the import completes it. */
BASE_MUST int backup_import_snapshots(struct node_session *session, struct backup_import *import,
                                      const char *const *dirs, size_t dir_count,
                                      struct base_err *err);
/* Imports the files of a snapshot that were copied into the directory of backup_table_get_path(),
 * and then removes them. Does nothing if that has no such files. */
BASE_MUST int backup_refresh_table(struct node_session *session, struct backup_import *import,
                                   struct base_err *err);

#endif
