/* Counter updates: conversion of increments to shards on the leader replica (Cassandra's
 * CounterMutation).
 *
 * A writer does not know a counter's value, so its mutation contains deltas. Each delta is a
 * counter context (model/row/row.h) under a random host id of its own, so several deltas in one row
 * merge to their sum. One replica, the leader, adds the delta to its own shard and produces a
 * mutation with the shard's new state. Only that mutation is stored and replicated. It is
 * idempotent and may be delivered any number of times. */
#ifndef MODEL_ROW_COUNTER_ADD_H
#define MODEL_ROW_COUNTER_ADD_H

#include "model/row/merge.h"
#include "model/row/mutation.h"

struct base_arena;
struct model_table;

/* One shard of a counter context. The slices borrow from the context. */
struct model_counter_shard {
    struct base_slice host; /* 16 bytes */
    int64_t clock, count;
    struct base_slice encoded; /* the whole encoded shard */
};
/* Decodes the next shard of a context. `*shard` must be zeroed before the first call. Returns 1 for
 * a shard, 0 at the end, or -1 if the input is corrupt or the host ids do not ascend. */
int model_counter_next_shard(struct base_reader *in, struct model_counter_shard *shard);

/* Returns whether the mutation contains only increments. Such mutations of one partition may be
 * applied as one (model_mutation_put_merged()). A mutation that deletes must be applied
 * separately. */
BASE_MUST bool model_counters_has_only_increments(const struct model_mutation *m);

/* Computes, in `arena`, the slices that select the rows that `m` updates. There are none if it
 * updates only the static row. Fails with CORRUPT or NOMEM. */
BASE_MUST int model_counters_compute_slices(struct base_arena *arena,
                                            const struct model_mutation *m,
                                            struct model_slices *out, struct base_err *err);

/* Returns the host id of the shards that a leader with `counter_id` updates in `table`. It differs
 * between tables and changes with each TRUNCATE. Imported shards therefore add to those that were
 * started from zero in the meantime, instead of being superseded by them. */
struct base_uuid model_counters_get_shard_id(struct base_uuid counter_id,
                                             const struct model_table *table);

/* Appends to `out` a copy of `m` in which each delta is replaced by the resulting shard of `host`.
 * `source` must yield the stored rows for model_counters_compute_slices(), including deletions; the
 * caller keeps ownership of it. `now` is a clock value greater than any that this host has issued.
 * `arena` is needed only during the call. Fails with CORRUPT, NOMEM, LIMIT or an error from
 * `source`. */
BASE_MUST int model_counters_add(const struct model_mutation *m, struct model_source *source,
                                 struct base_uuid host, int64_t now, struct base_arena *arena,
                                 struct base_buf *out, struct base_err *err);

#endif
