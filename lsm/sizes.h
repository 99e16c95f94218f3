/* Estimates of the sizes of tables and secondary indexes, for planning queries
 * (docs/design/reads.md#size-estimates). They come from counters in memory and need no I/O. */
#ifndef LSM_SIZES_H
#define LSM_SIZES_H

#include <stdint.h>

struct lsm_table;

/* A table has rows in partitions, and an index has entries under distinct values. A row counts once
 * for each memtable and SSTable that has a version of it, even if it was deleted. */
struct lsm_size {
    double items, groups; /* both are 0 if there are no data */
};

/* Estimates the size of the part of an index that has been built or, if `index_id` is 0, of the
 * table. The result is extrapolated to the whole ring, of which the store holds the fraction
 * `share`, in (0, 1]. Any thread may call it. */
struct lsm_size lsm_estimate_size(struct lsm_table *table, uint32_t index_id, double share);

#endif
