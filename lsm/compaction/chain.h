/* Reading the inputs of a compaction. SSTables that do not overlap form a chain, which is read one
 * file after another. Memory use and the cost of the merge then depend on how many files overlap,
 * not on how many there are. */
#ifndef LSM_COMPACTION_CHAIN_H
#define LSM_COMPACTION_CHAIN_H

#include "lsm/sstable/sstable.h"

struct lsmi_chains;

/* Divides the SSTables into as few chains as possible, and takes a reference to each. Returns NULL
 * if memory runs out. */
struct lsmi_chains *lsmi_chains_new(struct lsm_sstable *const *sstables, size_t count);
/* Returns a source over all data of each chain, and sets *count. The sources stay valid until the
 * chains are freed. The caller may close them. */
struct model_source *const *lsmi_chains_get_sources(const struct lsmi_chains *chains,
                                                    size_t *count);
/* Returns the number of bytes of the data sections that have been consumed. */
uint64_t lsmi_chains_get_bytes_read(const struct lsmi_chains *chains);
void lsmi_chains_free(struct lsmi_chains *chains); /* accepts NULL */

#endif
