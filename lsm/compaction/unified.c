/* Unified compaction strategy (Cassandra's CEP-26). An SSTable's level follows from its density,
 * which is its size divided by its share of the token ring. Each level's scaling parameter sets its
 * fanout, the ratio of its greatest density to its least, and its threshold. The strategy
 * guarantees that in every level fewer SSTables than the threshold contain any one token.
 *
 * Outputs are split at the boundaries of equal token shards, whose number grows with the density.
 * Large tables therefore compact one shard at a time. */
#include "lsm/compaction/planner.h"

#include <math.h>

enum {
    INPUTS_MAX = 256, /* applies unless max_sstables_to_compact is set */
    /* An output has more than SHARDS_ALWAYS_ALLOWED shards only if each gets SHARD_SIZE_MIN bytes,
     * whatever base_shard_count says. */
    SHARDS_ALWAYS_ALLOWED = 64,
    SHARD_SIZE_MIN = 256 << 10,
};

static int64_t get_scaling(const struct model_compaction *options, int64_t level)
{
    const size_t last = options->scaling.count - 1;
    return options->scaling.values[(size_t)level < last ? (size_t)level : last];
}

static double get_fanout(const struct model_compaction *options, int64_t level)
{
    return 2 + fabs((double)get_scaling(options, level));
}

static size_t get_threshold(const struct model_compaction *options, int64_t level)
{
    const int64_t scaling = get_scaling(options, level);
    return 2 + (size_t)(scaling > 0 ? scaling : 0);
}

static int64_t get_level(const struct lsmi_plan *plan, const struct lsm_sstable_info *info)
{
    const struct model_compaction *options = plan->options;
    const double density = lsmi_get_density(info),
                 flush_size = options->flush_size_override ? (double)options->flush_size_override
                                                           : (double)plan->flush_size;
    /* The margin lets a full level's output reach the next level even if the flushes were a little
     * smaller than usual. */
    double limit = flush_size * (1 - 0.9 / get_fanout(options, 0));
    int64_t level = 0;
    while (level < MODEL_SCALING_LEVELS_MAX && density >= (limit *= get_fanout(options, level)))
        level++;
    return level;
}

/* Returns the number of shards for data of this density. It is base_shard_count times a power of
 * two, or a divisor of it, so that the boundaries of one level are also boundaries of the next. */
static uint64_t count_shards(const struct model_compaction *options, double density)
{
    const uint64_t base = (uint64_t)options->base_shard_count;
    uint64_t count = 1;
    if (density < (double)options->min_sstable_size * (double)base) {
        while (base % (2 * count) == 0 &&
               density >= (double)options->min_sstable_size * (double)(2 * count))
            count *= 2;
    } else {
        /* sstable_growth is the share of the growth that goes into larger files, not more files. */
        double excess = fmax(density / ((double)options->target_sstable_size * (double)base), 1);
        count = base << (int)fmin(round(log2(excess) * (1 - options->sstable_growth)), 20);
    }
    while (count > SHARDS_ALWAYS_ALLOWED && density / (double)count < SHARD_SIZE_MIN)
        count /= 2;
    return count;
}

static void plan_rewrite(struct lsmi_plan *plan)
{
    const struct lsmi_span span = lsmi_get_input_span(plan);
    struct lsm_sstable_info output = {
        .file_size = plan->input_bytes, .token_min = span.first, .token_max = span.last};
    for (size_t i = 0; i < plan->count; i++)
        if (plan->files[i].is_input &&
            plan->files[i].info->partition_count > output.partition_count)
            output.partition_count = plan->files[i].info->partition_count;
    plan->layout.shard_count = count_shards(plan->options, lsmi_get_density(&output));
}

/* Adds the `files` that overlap `span`, as long as the plan has fewer than `limit` inputs. */
static void add_overlapping(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count,
                            struct lsmi_span span, size_t limit)
{
    for (size_t i = 0; i < count && plan->input_count < limit; i++)
        if (!files[i].is_input && lsmi_overlaps(&files[i], span) &&
            lsmi_plan_has_space(plan, &files[i]))
            lsmi_plan_add(plan, &files[i]);
}

/* Plans to merge the SSTables of one level that contain `token`, and those that overlap them as
 * overlap_inclusion_method says. Chooses nothing unless two of the former fit. */
static void plan_overlap(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count,
                         int64_t token)
{
    const struct model_compaction *options = plan->options;
    const size_t threshold = get_threshold(options, files[0].bucket),
                 wanted = options->max_sstables_to_compact > 0
                              ? (size_t)options->max_sstables_to_compact
                              : INPUTS_MAX,
                 limit = wanted > threshold ? wanted : threshold;

    lsmi_sort_by_size(files, count);
    add_overlapping(plan, files, count, (struct lsmi_span){token, token}, limit);
    if (plan->input_count < 2) {
        for (size_t i = 0; i < count; i++)
            files[i].is_input = false;
        plan->input_bytes = plan->input_count = 0;
        return;
    }

    for (size_t before = 0;
         options->overlap_inclusion_method != MODEL_INCLUSION_NONE && plan->input_count > before;) {
        before = plan->input_count;
        add_overlapping(plan, files, count, lsmi_get_input_span(plan), limit);
        if (options->overlap_inclusion_method == MODEL_INCLUSION_SINGLE)
            break;
    }

    plan_rewrite(plan);
}

/* Prefers the deepest overlap, whose merge helps reads the most, and then the lowest level. */
static void plan_next(struct lsmi_plan *plan)
{
    size_t best_begin = 0, best_count = 0, best_depth = 0;
    int64_t best_token = 0, token;

    for (size_t i = 0; i < plan->count; i++)
        plan->files[i].bucket = get_level(plan, plan->files[i].info);
    lsmi_sort_by_token(plan->files, plan->count);

    for (size_t begin = 0, end, level_end = 0; begin < plan->count; begin = end) {
        const struct lsmi_candidate *files = plan->files + begin;
        level_end = begin < level_end ? level_end : lsmi_find_bucket_end(plan, begin);
        end = begin + lsmi_find_shard_end(files, level_end - begin, 0);
        size_t depth = lsmi_find_deepest_overlap(plan, files, end - begin, &token);
        if (depth < get_threshold(plan->options, files[0].bucket))
            continue;

        plan->pending++;
        /* A shard that may not fit is tried only if there is no other. */
        depth = lsmi_sum_sizes(files, end - begin) <= plan->space ? depth : 1;
        if (depth > best_depth) {
            best_begin = begin;
            best_count = end - begin;
            best_depth = depth;
            best_token = token;
        }
    }

    if (best_count > 0)
        plan_overlap(plan, plan->files + best_begin, best_count, best_token);
}

static struct lsmi_layout plan_flush(const struct model_compaction *options, uint64_t size_bytes)
{
    return (struct lsmi_layout){.shard_count = count_shards(options, (double)size_bytes)};
}

const struct lsmi_strategy lsmi_unified = {plan_next, plan_rewrite, plan_flush};
