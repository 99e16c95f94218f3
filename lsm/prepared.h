/* What a store provides for a transaction that is kept elsewhere until it is decided. */
#ifndef LSM_PREPARED_H
#define LSM_PREPARED_H

#include "lsm/lsm.h"

/* Waits and fails like lsm_write_at(), but writes nothing. */
BASE_MUST int lsm_check_write_at(struct lsm_store *store, uint64_t epoch, struct base_slice group,
                                 size_t mutation_count, uint64_t timeout_ns, struct base_err *err);
/* Adds a group to the memtables of a read-only store, as if its commit log ended with it. */
BASE_MUST int lsm_show_group(struct lsm_store *store, struct base_slice group,
                             struct base_err *err);

/* Links the SSTables of a written load as `prefix` followed by 0, 1 and so on, and sets *count. */
BASE_MUST int lsm_load_link(struct lsm_load *load, const char *prefix, uint64_t *count,
                            struct base_err *err);
/* Works like lsm_load_open(), but omits the tables that have been dropped. */
BASE_MUST int lsm_load_open_remaining(struct lsm_store *store, struct lsm_spill *spill,
                                      struct lsm_load **out, struct base_err *err);

#endif
