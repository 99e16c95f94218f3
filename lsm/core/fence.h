/* A fence: a key range of a table in which the store may have lost data (lsm/fence.h). */
#ifndef LSM_CORE_FENCE_H
#define LSM_CORE_FENCE_H

#include "model/type/key_range.h"

struct lsm_fence {
    /* Nonzero, and unique until the store is closed. A fence gets a new id whenever further loss
     * overlaps it. A caller that has fetched the range of an old id therefore cannot clear, by
     * accident, loss that occurred while it was fetching. */
    uint64_t id;
    struct base_uuid table_id;
    int64_t first, last; /* the tokens of `keys`; first > INT64_MIN, so first - 1 is valid */
    /* The corrupt SSTable while the fence is pending, or 0 once it is salvaged. Salvaged fences of
     * a table have disjoint keys, but may share a token; pending fences may overlap any others. */
    uint64_t sstable_id;
    /* The fenced keys, which may cover only part of the tokens `first` and `last`. */
    struct model_key_range keys;
};

#endif
