/* Keeps the order of a standalone store's changes in agreement with their timestamps
 * (docs/design/feeds.md). Private to lsm/.
 *
 * A mutation is late if the table may have data in its partition that is at least as new. It is
 * then replaced by its effect: the cells that win against the stored ones, and its deletions
 * together with the data that survives them. Both leave the table with the same contents. */
#ifndef LSM_CDC_EFFECT_H
#define LSM_CDC_EFFECT_H

#include <stdatomic.h>

#include "base/err.h"
#include "model/row/mutation.h"

struct model_source;

/* Upper bounds of a table's timestamps, each for the partitions of some tokens. */
struct lsmi_bounds {
    _Atomic int64_t newest_us[64];
    atomic_bool is_known; /* they also cover the data from before the first ordered write */
};
/* These record the timestamps of a mutation that is about to be written, or of data in any
 * partitions, and return whether it is late. They are thread-safe. */
bool lsmi_bounds_add_mutation(struct lsmi_bounds *bounds, struct model_mutation m);
bool lsmi_bounds_add_range(struct lsmi_bounds *bounds, int64_t oldest_us, int64_t newest_us);

/* Appends the effect of `m`, whose encoding is `encoded`, or nothing if it has none. `merged`
 * yields the slices of `m` as they are after the write, with their tombstones; the caller still
 * owns it. Returns CORRUPT, NOMEM, or the error of the source.
 *
 * A deletion with the store's timestamp is survived by what was written while its transaction ran,
 * and the effect has all of that. One with a given timestamp may be survived by a whole partition
 * of any size. If its effect is more than 8 MiB larger than `m`, then `m` itself is appended. The
 * timestamps count as given if `keeps_timestamps` is set, as in struct model_write, or if that of a
 * partition or range deletion precedes its local deletion time. */
BASE_MUST int lsmi_put_effect(const struct model_mutation *m, struct base_slice encoded,
                              bool keeps_timestamps, struct model_source *merged,
                              struct base_buf *out, struct base_err *err);

#endif
