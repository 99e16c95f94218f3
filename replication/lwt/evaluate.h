/* Evaluation of the conditions of a lightweight transaction (LWT) against stored rows. Paxos and
 * single_replica.c share it. */
#ifndef REPLICATION_LWT_EVALUATE_H
#define REPLICATION_LWT_EVALUATE_H

#include "base/arena.h"

struct base_err;
struct base_mutation;
struct base_source;
struct base_table;

/* The input and result of an evaluation. The caller initializes and frees `arena` and `current`. */
struct repli_evaluation {
    struct base_slice conditions, mutation; /* already validated */
    const struct base_table *table;
    int64_t now_s;
    bool holds;        /* the conditions are true */
    bool is_stored;    /* the conditions are false, but the mutation itself is already stored */
    int64_t newest_us; /* greatest timestamp in the data read, or BASE_TS_NONE */
    struct base_buf current; /* the values that the conditions saw (base/row/condition.h) */
    struct base_arena arena;
};
/* Evaluates the conditions and sets `holds`, `is_stored`, `newest_us` and `current`. `source` must
 * yield the rows selected by base_conditions_compute_slices(), including tombstones. May block, so
 * it must not run on the event loop. */
BASE_MUST int repli_lwt_evaluate(struct repli_evaluation *evaluation, struct base_source *source,
                                 struct base_err *err);

/* Returns true if `m` extends a list, or may overwrite data at or after its own timestamps, given
 * that the newest timestamp in its rows is `newest_us`. Its timestamps may then have to be raised.
 * Sets *since_us to its oldest timestamp, for base_overwrite_summarize(). */
bool repli_lwt_may_conflict(const struct base_table *table, const struct base_mutation *m,
                            int64_t newest_us, int64_t *since_us);

#endif
