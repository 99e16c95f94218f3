/* Parallel prefetching of blocks, and the detection of a slow disk
 * (docs/design/reads.md#data-beyond-memory).
 *
 * A reader that knows its next keys loads their blocks into the block cache on several threads, and
 * then reads them in the ordinary way. Prefetching never affects a result. It ignores errors, which
 * the ordinary read meets again and reports. */
#ifndef LSM_SSTABLE_PREFETCH_H
#define LSM_SSTABLE_PREFETCH_H

#include <stdatomic.h>

#include "lsm/sstable/sstable.h"

struct base_clock;
struct base_executor;

/* The recent latency of the block reads of queries. Any thread may use it. */
struct lsmi_disk {
    /* The store sets both ports before the cache is shared. Without them, no read is measured. */
    struct base_clock *clock;
    struct base_executor *executor;
    _Atomic int64_t excess_ns;      /* what recent reads took beyond a hit in the page cache */
    _Atomic uint64_t slow_until_ns; /* monotonic; 0 if the disk does not count as slow */
};
/* Returns the state of the disk behind a block cache, which owns it. */
struct lsmi_disk *lsmi_cache_get_disk(struct lsmi_cache *cache);
/* Returns whether queries have waited for the disk within the last second. Never blocks. */
bool lsmi_disk_is_slow(struct lsmi_disk *disk);
/* Like lsmi_sst_read(), but records the latency. */
BASE_MUST int lsmi_sst_read_timed(struct lsm_sstable *sst, const char *section, uint64_t offset,
                                  void *buf, size_t len, struct base_err *err);

/* A position in an SSTable that has a block cache. */
struct lsmi_sst_target {
    struct lsm_sstable *sst;
    struct base_slice key; /* a partition key and an optional clustering key, or a bound */
    size_t pkey_len;       /* the bytes of `key` to test against the Bloom filter; 0 for no test */
    const struct model_read *cmd; /* names the columns that are needed; NULL for all */
};
/* Descends from the root of the index to the target's data block, and returns whether nothing was
 * missing. If `may_load` is set, it reads the filter and the blocks that are not cached. Otherwise
 * it never blocks. */
bool lsmi_sst_descend(const struct lsmi_sst_target *target, bool may_load);

enum { LSMI_PREFETCH_MAX = 64 };
/* Targets that are loaded together. Set `count` to 0 before use. */
struct lsmi_prefetch {
    size_t count;
    struct lsmi_sst_target targets[LSMI_PREFETCH_MAX];
};
/* Adds the target unless it is cached, and runs the batch if it is then full. The batch takes a
 * reference to the SSTable, and borrows the key and the command until it has run. */
void lsmi_prefetch_add(struct lsmi_prefetch *batch, struct lsmi_sst_target target);
/* Loads the filters and blocks of all targets, waits for them, and empties the batch. Call it only
 * for the SSTables of a store. */
void lsmi_prefetch_run(struct lsmi_prefetch *batch);

#endif
