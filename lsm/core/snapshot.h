/* Snapshots: the contents of several tables at one instant (docs/design/backups.md). This header is
 * part of the store's public interface (lsm/lsm.h), and lsm/transfer/snapshot.c implements it.
 *
 * A snapshot pins memtables and SSTables, and contains each group of mutations and each load wholly
 * or not at all. Saving it hard-links the SSTables, which never change, and writes the memtables to
 * additional SSTables. The live store is not affected. One thread at a time may use a snapshot. */
#ifndef LSM_CORE_SNAPSHOT_H
#define LSM_CORE_SNAPSHOT_H

#include "base/bytes.h"

struct lsm_snapshot;
struct lsm_store;

/* Takes a snapshot of `count` tables, or of all tables if `table_ids` is NULL. Waits for the writes
 * in progress, but does no I/O. Like an open read, the snapshot makes lsm_close return BUSY.
 * Returns NOTFOUND for an unknown table, and NOSPACE for a suspended one. */
BASE_MUST int lsm_snapshot_open(struct lsm_store *store, const struct base_uuid *table_ids,
                                size_t count, struct lsm_snapshot **out, struct base_err *err);
void lsm_snapshot_close(struct lsm_snapshot *snapshot); /* accepts NULL */
/* Returns CORRUPT, naming the table and the range, if a table had a fence (lsm/fence.h) when the
 * snapshot was taken, so that the snapshot may lack rows. */
BASE_MUST int lsm_snapshot_check_complete(const struct lsm_snapshot *snapshot,
                                          struct base_err *err);

struct lsm_snapshot_target {
    /* An existing, empty directory on the store's file system. After a failure it may hold some
     * files, which the caller removes. */
    const char *dir;
    bool skips_memtables;
    /* Called for each file, with its path relative to `dir`; may be NULL. A result other than OK
     * ends the operation. */
    int (*visit)(void *ctx, const char *name);
    void *ctx;
    /* Called by lsm_snapshot_save_table for each token range (after, upto] in which the data of the
     * last visited SSTable was discarded (lsm_table_discard). The caller must keep these ranges
     * with the file, and pass them to lsm_sstable_hide before it reads the file. */
    void (*hide)(void *ctx, int64_t after, int64_t upto);
};
/* Durably saves the SSTables of one table in the target, without their index files. Returns
 * NOTFOUND if the snapshot does not have the table. */
BASE_MUST int lsm_snapshot_save_table(struct lsm_snapshot *snapshot, struct base_uuid table_id,
                                      const struct lsm_snapshot_target *target,
                                      struct base_err *err);
/* Durably saves all tables as a store that lsm_open accepts: SSTables, index files and a manifest.
 * That store has no commit log, and none of its data is marked as repaired. */
BASE_MUST int lsm_snapshot_save_store(struct lsm_snapshot *snapshot,
                                      const struct lsm_snapshot_target *target,
                                      struct base_err *err);

/* Makes lsm_write wait, for `duration_ns` at most, until lsm_resume_writes is called. Reads
 * continue. A snapshot that is opened afterwards contains all writes that did not wait. Calls must
 * not nest. If an event loop writes to the store, call this on its thread, so that
 * lsm_write_may_wait is reliable there. [loop] */
void lsm_hold_writes(struct lsm_store *store, uint64_t duration_ns);
/* Ends the hold, and returns whether it has lasted without a break until now. [loop] */
bool lsm_resume_writes(struct lsm_store *store);

#endif
