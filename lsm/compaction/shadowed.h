/* Removal of shadowed data: a filter on a compaction's output that drops what SSTables outside the
 * inputs have deleted or overwritten. Reads return the same rows with and without it. */
#ifndef LSM_COMPACTION_SHADOWED_H
#define LSM_COMPACTION_SHADOWED_H

#include "lsm/core/table_desc.h"
#include "lsm/sstable/sstable.h"

struct lsmi_shadow_filter;

/* Returns a filter against the `count` SSTables in `others`, or NULL if memory runs out. It takes
 * its own references, and ignores an SSTable that is known to be corrupt. */
struct lsmi_shadow_filter *lsmi_shadow_filter_new(struct lsm_sstable *const *others, size_t count,
                                                  enum model_overlapping granularity);
void lsmi_shadow_filter_free(struct lsmi_shadow_filter *filter); /* accepts NULL */

/* The next two functions must be called in key order. They replace a row by what remains of it,
 * which may be empty and is valid until the next call. They fail like a read of the SSTables. */

/* Starts a partition and filters its static row. */
BASE_MUST int lsmi_shadow_filter_partition(struct lsmi_shadow_filter *filter,
                                           struct model_partition *partition, struct base_err *err);
/* Filters a row of the current partition. */
BASE_MUST int lsmi_shadow_filter_row(struct lsmi_shadow_filter *filter, struct base_slice ckey,
                                     struct base_slice *row, struct base_err *err);

#endif
