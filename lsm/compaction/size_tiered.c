/* Size-tiered compaction strategy (Cassandra: o.a.c.db.compaction.SizeTieredCompactionStrategy,
 * getBuckets and mostInterestingBucket). Sorted runs of similar size form a tier, and a tier is
 * compacted wherever min_threshold of its runs overlap. A run's size is that of one SSTable in
 * Cassandra. Here it is the density of its files, and the runs are merged by shards (shards.c).
 *
 * Cassandra ranks tiers by reads per key and breaks ties by the smallest mean size. Ringlet keeps
 * no read rates per SSTable, so it always picks the smallest mean size, which is the cheapest to
 * compact.
 *
 * Cassandra puts all SSTables below min_sstable_size in one tier. Ringlet excludes those that are
 * SMALL_RATIO_MAX times the tier's mean, or a few flushes of single rows would rewrite them all. */
#include "lsm/compaction/planner.h"

#define SMALL_RATIO_MAX 64
#define CHEAP_SIZE (128 << 10) /* the ratio does not apply to a smaller file */

static bool fits_tier(const struct lsm_sstable_info *info, double mean,
                      const struct model_compaction *options)
{
    const double s = lsmi_get_density(info);
    return (s > mean * options->bucket_low && s < mean * options->bucket_high) ||
           (lsmi_is_cheap(info, options) && mean < (double)options->min_sstable_size &&
            (s < mean * SMALL_RATIO_MAX || s < CHEAP_SIZE));
}

bool lsmi_plan_size_tiers(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count)
{
    const size_t threshold = (size_t)plan->options->min_threshold;
    bool taken = false;
    lsmi_sort_by_density(files, count);

    /* In this order, an SSTable can only join the most recent tier, so tiers are contiguous ranges.
     * Their means ascend, so the first eligible tier has the smallest mean. */
    for (size_t begin = 0, end; begin < count; begin = end) {
        double mean = lsmi_get_density(files[begin].info);
        for (end = begin + 1; end < count && fits_tier(files[end].info, mean, plan->options); end++)
            mean += (lsmi_get_density(files[end].info) - mean) / (double)(end - begin + 1);
        taken |= lsmi_plan_shards(plan, files + begin, end - begin, threshold < 2 ? 2 : threshold,
                                  (size_t)plan->options->max_threshold);
    }
    return taken;
}

static void plan_next(struct lsmi_plan *plan)
{
    for (size_t i = 0; i < plan->count; i++)
        plan->files[i].bucket = 0;
    (void)lsmi_plan_size_tiers(plan, plan->files, plan->count);
}

const struct lsmi_strategy lsmi_size_tiered = {.plan_next = plan_next};
