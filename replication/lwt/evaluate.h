/* Evaluation of the conditions of a lightweight transaction (LWT) against stored rows. Paxos and
 * single_replica.c share it. */
#ifndef REPLICATION_LWT_EVALUATE_H
#define REPLICATION_LWT_EVALUATE_H

#include "base/bytes.h"

struct model_mutation;
struct model_source;
struct model_table;

/* The input and result of an evaluation. The caller initializes and frees `current`. */
struct repli_evaluation {
    struct base_slice conditions, mutation; /* already validated */
    const struct model_table *table;
    int64_t now_s;
    bool only_reads; /* the conditions only name the rows for `current`, and `holds` is set */
    bool holds;      /* the conditions are true */
    /* The conditions are false, but the mutation itself is already stored. The request may then be
     * a duplicate whose own earlier write made its conditions false, so the caller cannot simply
     * report that it was not applied. */
    bool is_stored;
    int64_t newest_us;       /* greatest timestamp in the data read, or MODEL_TS_NONE */
    struct base_buf current; /* the values that the conditions saw (model/row/condition.h) */
};
/* Evaluates the conditions and sets `holds`, `is_stored`, `newest_us` and `current`. `source` must
 * yield the rows selected by model_conditions_compute_slices(), including tombstones. May block, so
 * it must not run on the event loop. */
BASE_MUST int repli_lwt_evaluate(struct repli_evaluation *evaluation, struct model_source *source,
                                 struct base_err *err);

/* Returns whether `m` may have to be adjusted to the stored data before it is written
 * (model/row/overwrite/overwrite.h). A conditional write must supersede the data that it has read,
 * even if that was written by a node with a faster clock. `newest_us` is the newest timestamp in
 * the rows read. The result is true in these cases:
 *  - `newest_us`, or the time at which a column was dropped, is not older than all of `m`. The
 *    timestamps of `m` may have to be raised.
 *  - `m` deletes a range or the partition, which may cover newer rows that were not read.
 *  - `m` appends or prepends to a list. The new elements must be placed beyond the stored ones.
 *
 * Sets *since_us to the oldest timestamp of `m`, for model_overwrite_summarize(). */
bool repli_lwt_may_conflict(const struct model_table *table, const struct model_mutation *m,
                            int64_t newest_us, int64_t *since_us);

#endif
