/* Bounds on the clustering keys of an SSTable, over all its partitions. They let a read skip the
 * file, or open it only when the merge gets there. */
#ifndef LSM_CORE_CLUSTERING_BOUNDS_H
#define LSM_CORE_CLUSTERING_BOUNDS_H

#include "model/row/merge.h"

enum { LSMI_BOUND_LEN_MAX = 48 };

/* A prefix of a clustering key. */
struct lsmi_key_prefix {
    uint8_t len;
    uint8_t bytes[LSMI_BOUND_LEN_MAX];
};
static inline struct base_slice lsmi_key_prefix_view(const struct lsmi_key_prefix *prefix)
{
    return base_slice(prefix->bytes, prefix->len);
}

/* The key of every row and range tombstone marker is greater than `below` and less than `above`.
 * Neither is the key of a row. Both are empty if there are no bounds: the file is from an older
 * release, or it has a partition tombstone or a static row, which affect every slice. */
struct lsmi_clustering_bounds {
    struct lsmi_key_prefix below, above;
};

/* Accumulates the bounds of a file. A zeroed struct is ready for use. */
struct lsmi_bounds_collector {
    struct lsmi_key_prefix min, max;
    bool is_unbounded;
    bool is_first_item; /* the next item is the first of its partition */
};
void lsmi_bounds_add_partition(struct lsmi_bounds_collector *c, const struct model_partition *p);
void lsmi_bounds_add_key(struct lsmi_bounds_collector *c, struct base_slice ckey);
struct lsmi_clustering_bounds lsmi_bounds_finish(const struct lsmi_bounds_collector *c);

/* Returns false if a file with these bounds has no data for the slices. */
bool lsmi_bounds_may_match(const struct lsmi_clustering_bounds *bounds, struct model_slices slices);
/* Widens `bounds` so that they include `other`. If either is empty, so is the result. */
void lsmi_bounds_extend(struct lsmi_clustering_bounds *bounds,
                        const struct lsmi_clustering_bounds *other);

/* Encodes the bounds for the metadata section (docs/formats/sstable.md) and returns a view of
 * `out`. */
enum { LSMI_BOUNDS_ENCODED_MAX = 2 * (1 + LSMI_BOUND_LEN_MAX) };
struct base_slice lsmi_bounds_encode(const struct lsmi_clustering_bounds *bounds,
                                     uint8_t out[LSMI_BOUNDS_ENCODED_MAX]);
/* Returns false if `bytes` is malformed. */
BASE_MUST bool lsmi_bounds_decode(struct base_slice bytes, struct lsmi_clustering_bounds *out);

#endif
