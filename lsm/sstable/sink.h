/* An additional consumer of the data that is written to an SSTable. It receives the same partitions
 * and items (rows and range tombstone markers) as the writer, in file order. The secondary index
 * builder is a sink; streaming to another node could be another. */
#ifndef LSM_SSTABLE_SINK_H
#define LSM_SSTABLE_SINK_H

#include "model/row/merge.h"

struct lsmi_sink {
    int (*partition)(struct lsmi_sink *sink, const struct model_partition *partition,
                     struct base_err *err);
    int (*item)(struct lsmi_sink *sink, const struct model_item *item, struct base_err *err);
    /* Called repeatedly after the last item. Does about `step_bytes` of the remaining work and sets
     * *done when it is complete. */
    int (*finish)(struct lsmi_sink *sink, size_t step_bytes, bool *done, struct base_err *err);
    /* May be NULL. See lsmi_sink_catch_up(). */
    int (*catch_up)(struct lsmi_sink *sink, size_t step_bytes, bool *was_busy,
                    struct base_err *err);
};

/* If the sink has put off work, does about `step_bytes` of it and sets *was_busy. The sink then
 * accepts no data until another call has cleared *was_busy. A producer calls this at the start of
 * each step, which keeps its steps short. `sink` may be NULL. */
BASE_MUST static inline int lsmi_sink_catch_up(struct lsmi_sink *sink, size_t step_bytes,
                                               bool *was_busy, struct base_err *err)
{
    *was_busy = false;
    return sink && sink->catch_up ? sink->catch_up(sink, step_bytes, was_busy, err) : BASE_OK;
}

/* The progress of lsmi_sink_copy(). A zeroed struct stands for the start of the source. */
struct lsmi_copy {
    bool in_partition, is_done;
};
/* Passes about `step_bytes` of the source's data to the sink, or lets the sink catch up. Sets
 * copy->is_done at the end of the source. It does not finish the sink. */
BASE_MUST int lsmi_sink_copy(struct lsmi_sink *sink, struct model_source *source, size_t step_bytes,
                             struct lsmi_copy *copy, struct base_err *err);

#endif
