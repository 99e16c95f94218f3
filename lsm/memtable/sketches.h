/* The vector index of a memtable: for each shard, an append-only list of the vectors that were
 * written, with a sketch of each. A sketch has about one bit a dimension and gives a probable lower
 * bound on the distance from a query, so a search reads all sketches but few vectors. */
#ifndef LSM_MEMTABLE_SKETCHES_H
#define LSM_MEMTABLE_SKETCHES_H

#include "lsm/memtable/memtable.h"

struct model_nearest;

/* A vector that a row has or once had. Everything is valid for the lifetime of the memtable. */
struct lsmi_mt_vector {
    const struct lsmi_mt_partition *partition;
    const struct lsmi_mt_row *row;
    const uint8_t *value; /* serialized, usable, and of the index's dimensions */
};

/* Lists the vector of the row's newest part in each index whose column the encoded row `written`
 * sets. Call it under the shard's write lock, after merging `written` into that part. Fails with
 * CORRUPT or NOMEM. */
BASE_MUST int lsmi_mt_sketches_add(struct lsmi_memtable *mt, struct lsmi_mt_shard *shard,
                                   const struct lsmi_mt_partition *partition,
                                   const struct lsmi_mt_row *row, struct base_slice written);

struct lsmi_sketch_query {
    const struct model_nearest *nearest; /* approximate, with the index's metric and dimensions */
    const double *limit;                 /* a distance or INFINITY, which `visit` may lower */
    int (*visit)(void *ctx, const struct lsmi_mt_vector *vector);
    void *ctx;
};
/* Visits the vectors that may be within the limit, once each, beginning with some of the nearest.
 * `index` is a position in the memtable's own indexer. The search takes no lock, and needs four
 * bytes for each vector. Fails with NOMEM or the result of `visit`. */
BASE_MUST int lsmi_mt_sketches_search(struct lsmi_memtable *mt, size_t index,
                                      const struct lsmi_sketch_query *query);

#endif
