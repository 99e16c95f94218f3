/* The dead ranges that one transaction sees, in the partitions where it has deleted rows. They
 * depend on its uncommitted writes, so the store's cache (cache.h) cannot hold them. The caller
 * frees the set whenever the stored data that it sees may change, or it undoes a write.
 *
 * A failed allocation only makes later reads slower. A set is not thread-safe. */
#ifndef LSM_DEAD_RANGES_GAPS_H
#define LSM_DEAD_RANGES_GAPS_H

#include "model/row/mutation.h"
#include "model/row/read.h"

struct lsm_gaps;

/* Must be called for each write. If `deletes` is set, the set begins to track the partition, and is
 * created if *gaps is NULL. */
void lsm_gaps_note_write(struct lsm_gaps **gaps, struct model_mutation mutation, bool deletes);
void lsm_gaps_free(struct lsm_gaps *gaps); /* accepts NULL */

/* Sets *out to the only slice of `cmd` without its known gaps, in memory of `arena`. Returns false
 * if the partition is not tracked. */
bool lsm_gaps_narrow(struct lsm_gaps *gaps, const struct model_read *cmd, struct base_arena *arena,
                     struct model_slices *out);
/* Records that the only slice of `cmd` has no live row before `ckey` in reading order, or none at
 * all if `ckey` is empty. */
void lsm_gaps_add(struct lsm_gaps *gaps, const struct model_read *cmd, struct base_slice ckey);

#endif
