/* Size-tiered compaction strategy (Cassandra: o.a.c.db.compaction.SizeTieredCompactionStrategy,
 * getBuckets and mostInterestingBucket). SSTables of similar size form a tier, and a tier with at
 * least min_threshold SSTables is eligible for compaction.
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
    double s = (double)info->file_size, min = (double)options->min_sstable_size;
    return (s > mean * options->bucket_low && s < mean * options->bucket_high) ||
           ((double)lsmi_get_rewrite_size(info) < min && mean < min &&
            (s < mean * SMALL_RATIO_MAX || s < CHEAP_SIZE));
}

bool lsmi_plan_size_tiers(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count)
{
    const size_t min_threshold = (size_t)plan->options->min_threshold,
                 max_threshold = (size_t)plan->options->max_threshold;
    bool taken = false;
    /* In size order, an SSTable can only join the most recent tier, so tiers are contiguous ranges.
     * Their means ascend, so the first eligible tier has the smallest mean. */
    for (size_t begin = 0, end; begin < count; begin = end) {
        double mean = (double)files[begin].info->file_size;
        for (end = begin + 1; end < count && fits_tier(files[end].info, mean, plan->options); end++)
            mean += ((double)files[end].info->file_size - mean) / (double)(end - begin + 1);
        size_t size = end - begin, limit = size < max_threshold ? size : max_threshold;
        if (limit < min_threshold || limit < 2)
            continue;
        plan->pending += (size + limit - 1) / limit;
        taken |= lsmi_plan_take(plan, files + begin, limit, 2);
    }
    return taken;
}

void lsmi_plan_halves(struct lsmi_plan *plan)
{
    const uint64_t size_min = 64 << 10; /* applies even if min_sstable_size is 0 */
    if (plan->options->strategy != MODEL_STRATEGY_SIZE_TIERED)
        return;
    for (uint64_t size = plan->input_bytes / 2;
         size >= size_min && size >= (uint64_t)plan->options->min_sstable_size; size /= 2)
        plan->layout.halvings++;
    plan->layout.size_max = plan->layout.halvings ? plan->input_bytes / 2 : 0;
}

static void plan_next(struct lsmi_plan *plan)
{
    for (size_t i = 0; i < plan->count; i++)
        plan->files[i].bucket = 0;
    lsmi_sort_by_size(plan->files, plan->count);
    (void)lsmi_plan_size_tiers(plan, plan->files, plan->count);
}

const struct lsmi_strategy lsmi_size_tiered = {.plan_next = plan_next};
