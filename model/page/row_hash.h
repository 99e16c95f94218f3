/* Hashes of rows for the content digest of a page (docs/formats/digest.md). A row has the same hash
 * and size whether it is encoded or part of a columnar block, and whether or not its source has
 * omitted the values that were not requested. This header is private to model/page/. */
#ifndef MODEL_PAGE_ROW_HASH_H
#define MODEL_PAGE_ROW_HASH_H

#include "model/row/merge.h"

/* Selects the parts of a row that are hashed. */
struct model_row_hasher {
    const uint32_t *columns; /* ascending ids of the requested columns, or NULL for all */
    size_t column_count;
    int64_t gc_before_s;            /* earlier tombstones are ignored */
    struct model_deletion covering; /* a row deletion is ignored unless it supersedes this */
};

struct model_row_hash {
    uint64_t hash;
    uint64_t size; /* the nominal size in bytes, which counts towards the limit of a page */
};

/* Hashes a row to which expiry has been applied. Returns false if the row is malformed. */
BASE_MUST bool model_hash_row(const struct model_row_hasher *h, struct base_slice ckey,
                              struct base_slice row, struct model_row_hash *out);
/* Sets out[i] for each row i of a batch that is not empty. The contents of `scratch` are replaced.
 * Fails with CORRUPT, NOMEM or LIMIT. */
BASE_MUST int model_hash_batch(const struct model_row_hasher *h, const struct model_batch *batch,
                               struct base_buf *scratch, struct model_row_hash *out);

/* Combines a hash with a number. For a given hash, different numbers have different results. This
 * is the output function of SplitMix64. */
static inline uint64_t model_hash_mix(uint64_t hash, uint64_t number)
{
    uint64_t x = hash + number + UINT64_C(0x9E3779B97F4A7C15);
    x = (x ^ x >> 30) * UINT64_C(0xBF58476D1CE4E5B9);
    x = (x ^ x >> 27) * UINT64_C(0x94D049BB133111EB);
    return x ^ x >> 31;
}

#endif
