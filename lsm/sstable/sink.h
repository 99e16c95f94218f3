/* An additional consumer of the data that is written to an SSTable. It receives the same partitions
 * and items (rows and range tombstone markers) as the writer, in file order. The secondary index
 * builder is a sink; streaming to another node could be another. */
#ifndef LSM_SSTABLE_SINK_H
#define LSM_SSTABLE_SINK_H

#include <stdbool.h>
#include <stddef.h>

struct base_err;
struct model_item;
struct model_partition;

struct lsmi_sink {
    int (*partition)(struct lsmi_sink *sink, const struct model_partition *partition,
                     struct base_err *err);
    int (*item)(struct lsmi_sink *sink, const struct model_item *item, struct base_err *err);
    /* Called repeatedly after the last item. Does about `step_bytes` of the remaining work and sets
     * *done when it is complete. */
    int (*finish)(struct lsmi_sink *sink, size_t step_bytes, bool *done, struct base_err *err);
};

#endif
