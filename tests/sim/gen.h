/* Generator of random writes and reads for the store's tests. It produces all shapes of rows, cells
 * and tombstones, over a few hot keys and many cold ones. It builds keys byte by byte in the format
 * of model/type/key.h, so that the tests do not depend on the store's encoder. */
#ifndef TESTS_SIM_GEN_H
#define TESTS_SIM_GEN_H

#include <stdio.h>

#include "tests/lib/rng.h"
#include "tests/sim/model.h"

#include "base/arena.h"

struct model_read;
struct rng;
struct w_mutation;

struct gen_options {
    uint32_t partitions;       /* per table */
    uint32_t a_count, b_count; /* rows of a partition: (a, b), two clustering columns */
    uint32_t value_max;
    unsigned large_percent; /* of the values, which get 4 to 12 kB whatever `value_max` is */
    uint32_t rows_max;      /* per mutation */
    unsigned hot_percent;   /* share directed to the first three partitions */
    unsigned ttl_percent, tie_percent, tombstone_percent;
    bool has_typed_values; /* in the plain columns but the first; see tests/lib/typed_values.h */
};
void gen_options_draw(struct gen_options *o, struct rng *rng);
void gen_options_print(const struct gen_options *o, FILE *out);

/* Timestamp generator for one table. Timestamps are never older than data that gc_grace may have
 * purged. Two expiring writes never share a timestamp, because the winner would depend on when each
 * was compacted, as in Cassandra. */
struct gen_times {
    int64_t window_us; /* 0: strictly increasing */
    int64_t last_ts;
    uint64_t expiring_count;
    int64_t recent[16];
};
void gen_times_init(struct gen_times *times, int32_t gc_grace_s);

struct gen {
    struct rng rng;
    struct gen_options options;
    struct base_arena arena; /* holds generated mutations and commands; the caller resets it */
    int64_t now_us;
};

struct base_slice gen_pkey(struct gen *g, uint32_t number);
struct base_slice gen_random_pkey(struct gen *g);
void gen_mutation(struct gen *g, struct base_uuid table, struct gen_times *times,
                  struct w_mutation *out);
/* Generates a random read of a partition or a token range, whole or sliced, in either direction. */
void gen_read(struct gen *g, struct base_uuid table, struct model_read *cmd);
/* Generates a single-row write that sets column 10 to `v` at `ts`. */
void gen_simple(struct gen *g, struct base_uuid table, struct base_slice pkey, uint32_t row,
                uint64_t v, int64_t ts, struct w_mutation *out);

#endif
