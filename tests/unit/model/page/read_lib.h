/* Fixture for the read tests: a table, random mutations with few keys and small timestamps, and an
 * in-memory store (the overlay of lsm/). */
#ifndef TESTS_UNIT_MODEL_PAGE_READ_LIB_H
#define TESTS_UNIT_MODEL_PAGE_READ_LIB_H

#include "lsm/lsm.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "tests/unit/model/row/row_lib.h"

#define LIB_PARTITIONS 5
#define LIB_KEYS 6

/* These return partition key `p` (keys ascend with `p`), clustering key `k`, and the bound before
 * or after row `k`. The bytes are in static storage. */
struct base_slice lib_pkey(uint32_t p);
struct base_slice lib_ckey(uint32_t k);
struct base_slice lib_bound(uint32_t k, bool after);
extern const struct base_uuid lib_table_id;

/* Appends a mutation with a random mix of partition deletion, static row, range deletions and
 * rows. */
void lib_mutation_random(struct rng *rng, struct base_buf *out);
/* Sets `*out` to one or two random slices, stored in `ranges`, or to the whole partition. */
void lib_slices_random(struct rng *rng, struct model_range ranges[2], struct model_slices *out);

/* Appends a BLOCK record (docs/formats/messages.md) that has all of the `count` rows. */
void lib_put_block(const struct model_item *rows, size_t count, bool reversed,
                   struct base_buf *out);

/* The contents of one replica. */
struct lib_store {
    struct lsm_overlay *overlay;
};
void lib_store_init(struct lib_store *store);
void lib_store_fini(struct lib_store *store);
void lib_store_apply(struct lib_store *store, struct base_slice mutations);
/* Opens a merged source over `n` stores, like lsm_read() with tombstones kept. */
struct model_source *lib_store_read(const struct lib_store *const *stores, size_t n,
                                    const struct model_read *cmd, int64_t gc_before_s);

#endif
