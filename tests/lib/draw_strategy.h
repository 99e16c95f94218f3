/* Random compaction options for the simulations. */
#ifndef TESTS_LIB_DRAW_STRATEGY_H
#define TESTS_LIB_DRAW_STRATEGY_H

#include "model/schema/compaction.h"
#include "tests/lib/rng.h"

/* Switches to `strategy`, with sizes and windows so small that outputs are divided. The options of
 * size-tiered compaction keep their values. */
static inline void draw_strategy(struct model_compaction *c, enum model_strategy strategy,
                                 struct rng *rng)
{
    c->strategy = strategy;
    c->sstable_size = 512 << rng_below(rng, 8);
    c->fanout_size = rng_between(rng, 1, 4);
    c->window_unit_s = 1;
    c->window_size = 1 << rng_below(rng, 7);
    c->scaling = (struct model_scaling){.count = 2};
    for (size_t i = 0; i < c->scaling.count; i++)
        c->scaling.values[i] = (int32_t)rng_between(rng, -2, 2);
    c->target_sstable_size = 4096 << rng_below(rng, 5);
    c->base_shard_count = rng_between(rng, 1, 4);
    c->flush_size_override = rng_chance(rng, 50) ? 2048 : 0;
    c->max_sstables_to_compact = rng_between(rng, 0, 6);
    c->overlap_inclusion_method = rng_between(rng, 0, 2);
    if (strategy == MODEL_STRATEGY_UNIFIED)
        c->min_sstable_size = rng_chance(rng, 50) ? 0 : 2048;
}

#endif
