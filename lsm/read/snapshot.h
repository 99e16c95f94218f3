/* Read snapshots: the state of a whole store at one instant, for any number of reads
 * (docs/design/transactions.md#snapshots). This header is part of the store's public interface
 * (lsm/lsm.h). The snapshots that are saved as files are in lsm/core/snapshot.h.
 *
 * A snapshot contains every group of mutations, load, import and truncation whose call had returned
 * before it was taken. It contains each concurrent one, over all its tables, entirely or not at
 * all. Writers, flushes, compactions, DROP and TRUNCATE never wait for the release of a snapshot.
 *
 * A snapshot is immutable, thread-safe and reference-counted. It may outlive its store: lsm_close
 * frees what it pins, and for the tables of any other store it is never current and cannot be read.
 * It must still be released. Read-only stores have snapshots too, which lsm_catch_up leaves
 * unchanged. */
#ifndef LSM_READ_SNAPSHOT_H
#define LSM_READ_SNAPSHOT_H

#include "base/bytes.h"

struct base_pager;
struct lsm_read_snapshot;
struct lsm_store;
struct lsm_table;
struct model_read;
struct model_source;

/* Takes a snapshot with one reference, in constant time. It may wait for the groups that are being
 * copied into the memtables, but never for the disk. Fails with NOMEM. */
BASE_MUST int lsm_read_snapshot_take(struct lsm_store *store, struct lsm_read_snapshot **out,
                                     struct base_err *err);
/* Adds a reference and returns `snapshot`, which may be NULL. */
struct lsm_read_snapshot *lsm_read_snapshot_acquire(struct lsm_read_snapshot *snapshot);
/* Drops a reference. Accepts NULL. Sources that were opened on the snapshot stay valid. */
void lsm_read_snapshot_release(struct lsm_read_snapshot *snapshot);

/* Reads like lsm_read, from the state at the snapshot, or from the present state if `snapshot` is
 * NULL. The rows of a table that was truncated later are still returned. The table's description is
 * the present one, so a column that was dropped later is hidden (lsm_table_get_removal_epoch).
 *
 * A table that was opened after the snapshot is empty until it changes. The result is then
 * CONFLICT, as it is if the snapshot belongs to another store. */
BASE_MUST int lsm_read_at(struct lsm_read_snapshot *snapshot, struct lsm_table *table,
                          const struct model_read *cmd, bool keep_tombstones,
                          struct model_source *const *extra, size_t extra_count,
                          struct model_source *reuse, struct model_source **out,
                          struct base_err *err);

/* Returns false if a write, load, import or truncation of the table that the snapshot lacks is
 * visible, or is about to be. Flushes and compactions do not count. Takes no lock. [loop] */
bool lsm_read_snapshot_is_current(struct lsm_read_snapshot *snapshot, struct lsm_table *table);

/* Bounds the memory of the flushed memtables that snapshots and open sources pin. Apart from the
 * latest one, they may take a quarter of memtable_size_max, and older ones are moved to temporary
 * files through `pager` (base/pager.h). Call it at most once, after lsm_open. */
void lsm_set_pager(struct lsm_store *store, const struct base_pager *pager);

#endif
