/* The reading side of a restore (docs/design/backups.md): it fetches files of a backup into a
 * staging directory, verifies them, and presents the nodes' data as one source for each table.
 *
 * A restore is either a copy, which turns the files of a single store into a data directory, or a
 * load, whose caller reads the rows and writes them to the target.
 *
 * Open a restore, fetch its files, and call backup_restore_recover() before reading. One thread at
 * a time may use it. After a failure it can only be closed. */
#ifndef FEATURES_BACKUP_RESTORE_RESTORE_H
#define FEATURES_BACKUP_RESTORE_RESTORE_H

#include "features/backup/repository/repository.h"

struct model_read;
struct model_source;
struct model_table;
struct backup_restore;

/* Everything is borrowed until the restore is closed. */
struct backup_restore_input {
    struct backup_objects *store;
    const struct backup_set *backup;
    /* The tables of backup->schema that will be read, of which none is a materialized view. */
    const struct model_table *const *tables;
    size_t table_count;
    /* Observes the fetching and the reading, and can end both. */
    struct backup_meter *meter;
    const char *target;   /* a data directory, or a cluster's URL */
    const char *work_dir; /* NULL makes the restore a copy */
    /* If this is set, a load does without a damaged replica where the others intersect every
     * quorum, and reports that here. Workers call it, one at a time. */
    void (*warn)(void *ctx, const char *text);
    void *ctx;
};

/* Returns $TMPDIR, or /var/tmp if that is not set. */
const char *backup_get_default_work_dir(void);
/* Returns CORRUPT, with the reason, if the files that have `is_damaged` prevent the restore of a
 * table. It fetches only the stores' manifests. If it cannot decrypt them, it assumes that a
 * damaged SSTable affects all tables of its node. */
BASE_MUST int backup_restore_assess(struct backup_objects *store, const struct backup_set *backup,
                                    struct backup_meter *meter, struct base_err *err);

/* Returns whether a copy accepts `dir`: it is missing, holds only a node's
 * configuration, or was left by an interrupted copy. */
bool backup_restore_can_copy_to(const char *dir);
/* Opens a restore. A copy takes all files of the backup's only node to the data directory `target`.
 * No node can open that directory before backup_restore_publish(). Returns BUSY if another restore
 * is writing to it, and EXISTS if it has become a data directory.
 *
 * Any other restore needs only the files of input->tables. It stages them in a private directory
 * below `work_dir`, whose name depends on `target`, and removes what a killed process has left
 * there. Returns BUSY if another restore is using that directory. */
BASE_MUST int backup_restore_open(const struct backup_restore_input *input,
                                  struct backup_restore **out, struct base_err *err);
/* Removes the staged files, and a directory that an unpublished copy has created. All sources must
 * be closed. Accepts NULL. */
void backup_restore_close(struct backup_restore *restore);

/* Fetches the files in parallel. Returns CORRUPT, naming a file that is missing or damaged,
 * unless other replicas make up for it. */
BASE_MUST int backup_restore_fetch(struct backup_restore *restore, struct base_err *err);
/* Applies the logs of a point. Then finds the mutations of the tables that were pending in batchlog
 * entries, hints and Paxos rounds (replication/core/offline.h), and sets *count to their number. */
BASE_MUST int backup_restore_recover(struct backup_restore *restore, uint64_t *count,
                                     struct base_err *err);

/* Returns the bytes that reading the table reports to the meter. */
uint64_t backup_restore_get_size(const struct backup_restore *restore,
                                 const struct model_table *table);
enum backup_restore_rows {
    BACKUP_RESTORE_ALL,       /* the nodes' rows and the recovered mutations, with tombstones */
    BACKUP_RESTORE_LIVE,      /* the same without tombstones and expired data */
    BACKUP_RESTORE_RECOVERED, /* only the recovered mutations, with tombstones */
};
/* Opens a source of a table, which the caller closes. Each node contributes only the token ranges
 * that it owned. `part` is NULL, or selects rows of one partition and outlives the source. Returns
 * NOTFOUND if the table is not one of input->tables. */
BASE_MUST int backup_restore_read(struct backup_restore *restore, const struct model_table *table,
                                  enum backup_restore_rows rows, const struct model_read *part,
                                  struct model_source **out, struct base_err *err);

/* Returns the staged data directory of a copy. After backup_restore_recover(), the caller may open
 * it as a node in order to write the recovered mutations. */
const char *backup_restore_get_staged_dir(const struct backup_restore *restore);
/* Sets *out to the greatest write timestamp in the fetched SSTables of a copy's input->tables, or
 * to INT64_MIN if there are none. Call it before the staged directory is opened as a node. */
BASE_MUST int backup_restore_find_newest_write(const struct backup_restore *restore, int64_t *out,
                                               struct base_err *err);
/* Counts the rows of a copy's table for which backup_row_has_expired() is true. Call it after the
 * recovery, and before the staged directory is opened as a node. */
BASE_MUST int backup_restore_count_expired(struct backup_restore *restore,
                                           const struct model_table *table, uint64_t *count,
                                           struct base_err *err);
/* Durably turns the directory of a copy into a data directory. */
BASE_MUST int backup_restore_publish(struct backup_restore *restore, struct base_err *err);

#endif
