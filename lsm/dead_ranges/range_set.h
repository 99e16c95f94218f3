/* A small set of clustering ranges.
 *
 * The bounds of a range are positions (model/type/key.h), and it contains the rows
 * between them. The set may forget ranges, or parts of them, to stay within its limits or
 * when memory runs out. It never covers a row that was not added, or that was subtracted. */
#ifndef LSM_DEAD_RANGES_RANGE_SET_H
#define LSM_DEAD_RANGES_RANGE_SET_H

#include "model/row/merge.h"
#include "model/type/key.h"

enum { LSMI_RANGE_SET_MAX = 32, LSMI_POSITION_LEN_MAX = 1024 };

/* Holds ascending ranges that neither overlap nor touch. It is not thread-safe. */
struct lsmi_range_set {
    struct base_buf bytes; /* both bounds of each range, as varint length and bytes */
    size_t count;
};
void lsmi_range_set_init(struct lsmi_range_set *set);
void lsmi_range_set_fini(struct lsmi_range_set *set);
void lsmi_range_set_clear(struct lsmi_range_set *set);
/* Reads the next range from a reader over set->bytes. Returns false at the end. */
static inline bool lsmi_range_set_next(struct base_reader *in, struct model_range *out)
{
    return base_reader_left(in) && base_get_bytes(in, &out->lo) && base_get_bytes(in, &out->hi);
}
/* Returns whether the set covers the row with this key. */
bool lsmi_range_set_contains(const struct lsmi_range_set *set, struct base_slice ckey);
/* Replaces the ranges of `set` with those of `from`. */
void lsmi_range_set_copy(struct lsmi_range_set *set, const struct lsmi_range_set *from);
/* These two add and remove a range, which must not point into `set`. They overwrite `scratch`. */
void lsmi_range_set_add(struct lsmi_range_set *set, struct model_range range,
                        struct lsmi_range_set *scratch);
void lsmi_range_set_subtract(struct lsmi_range_set *set, struct model_range range,
                             struct lsmi_range_set *scratch);

/* Returns the slice with infinite positions in place of its empty bounds. */
static inline struct model_range lsmi_range_fill_bounds(struct model_range slice)
{
    return (struct model_range){slice.lo.len ? slice.lo : model_position_first,
                                slice.hi.len ? slice.hi : model_position_last};
}
/* Stores the parts of `slice` that lie outside a set in `out`, and returns their number. `ranges`
 * is the set's bytes, into which they may point. There is at most one more than it has ranges. */
size_t lsmi_ranges_exclude(struct base_slice ranges, struct model_range slice,
                           struct model_range *out);

#endif
