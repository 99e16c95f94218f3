/* The operator's interface to a table's secondary indexes: listing their files and rebuilding them.
 * It is part of the store's public interface (lsm/lsm.h), and lsm/jobs/index_job.c implements it.
 * Any thread may call these functions. */
#ifndef LSM_INDEX_ADMIN_H
#define LSM_INDEX_ADMIN_H

#include <stdbool.h>

#include "base/err.h"

struct lsm_table;
struct lsm_wait;

/* The file that holds one index of one SSTable. */
struct lsm_index_file {
    const char *sstable_path;
    int64_t token_min, token_max; /* of the SSTable's partitions, inclusive */
    uint32_t format_version;
    uint64_t entry_count; /* pairs of a term and a row key; 0 for a vector index */
    uint64_t size_bytes;
};
/* Calls `visit` for each SSTable of the table that has a file for the index. `file` is valid only
 * during the call, and no lock is held. */
void lsm_index_list_files(struct lsm_table *table, uint32_t index_id,
                          void (*visit)(void *ctx, const struct lsm_index_file *file), void *ctx);

/* Sets *is_running to whether the table's indexes are being built, and if so waits briefly. Returns
 * the error of a build that has failed. */
BASE_MUST int lsm_index_poll_build(struct lsm_table *table, bool *is_running, struct base_err *err);

/* Rebuilds these indexes for every SSTable that the table has now, and waits until that is done.
 * Each new file atomically replaces the old one, which serves reads until then. Ids that the table
 * does not have are ignored.
 *
 * Returns BUSY if the table already has a rebuild, and INTERRUPTED if `wait` (may be NULL) or
 * lsm_stop_tasks stops it. Corrupt SSTables are skipped, and the result is then CORRUPT. Any
 * failure, such as NOSPACE, ends the rebuild, and so does a restart. Each SSTable then has either
 * its old or its new file. */
BASE_MUST int lsm_index_rebuild(struct lsm_table *table, const uint32_t *index_ids, size_t count,
                                const struct lsm_wait *wait, struct base_err *err);

#endif
