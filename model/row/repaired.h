/* Types that incremental repair exchanges with the store. See lsm_repair_begin() and
 * lsm_repair_end() in lsm/lsm.h. */
#ifndef MODEL_ROW_REPAIRED_H
#define MODEL_ROW_REPAIRED_H

#include "base/bytes.h"

/* Identifies the contents of a store at one moment. Valid until the store is closed. */
struct model_repair_watermark {
    /* A random id that changes when the store is reopened, and the sequence number of its most
     * recently added SSTable. */
    uint64_t store, place;
};
struct model_repair_bytes { /* approximate sizes for a table */
    uint64_t total, left;   /* `left`: not repaired since the given time */
};
/* A completed repair: all data that the tables held in these token ranges at the watermark is
 * durable on all replicas. */
struct model_repaired {
    const struct base_uuid *tables;
    size_t table_count;
    const int64_t *bounds; /* (after, upto] token pairs, ascending and disjoint */
    size_t count;          /* number of pairs */
};

#endif
