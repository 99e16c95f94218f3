/* Dispatch to the planner of a table's strategy, and the functions that the planners share
 * (planner.h). */
#include "lsm/compaction/planner.h"

#include "base/container/compare.h"

#include <stdlib.h>

/* With fewer partitions, an SSTable's first and last token do not show which part of the ring it
 * was written for. */
enum { SPAN_PARTITIONS_MIN = 8 };
#define FILE_SIZE_MAX (UINT64_C(1) << 30)

static const struct lsmi_strategy *const strategies[MODEL_STRATEGY_COUNT] = {
    [MODEL_STRATEGY_SIZE_TIERED] = &lsmi_size_tiered,
    [MODEL_STRATEGY_LEVELED] = &lsmi_leveled,
    [MODEL_STRATEGY_TIME_WINDOW] = &lsmi_time_window,
    [MODEL_STRATEGY_UNIFIED] = &lsmi_unified,
};

uint64_t lsmi_get_file_size(const struct model_compaction *options, uint64_t file_size)
{
    /* The unified strategy has options for the size of its largest files. */
    return file_size < FILE_SIZE_MAX || options->strategy == MODEL_STRATEGY_UNIFIED ? file_size
                                                                                    : FILE_SIZE_MAX;
}

/* Gives the layout a size limit, unless the strategy has decided on one. */
static void limit_size(struct lsmi_plan *plan)
{
    if (!plan->layout.size_max)
        plan->layout.size_max = lsmi_get_file_size(plan->options, plan->file_size);
}

void lsmi_omit_busy(struct lsmi_plan *plan)
{
    size_t kept = 0;
    for (size_t i = 0; i < plan->count; i++)
        if (!plan->files[i].is_busy)
            plan->files[kept++] = plan->files[i];
    plan->busy_count += plan->count - kept;
    plan->count = kept;
}

void lsmi_plan_next(struct lsmi_plan *plan)
{
    BASE_ASSERT(plan->input_count == 0);
    if (plan->options->strategy != MODEL_STRATEGY_LEVELED) /* its levels include busy files */
        lsmi_omit_busy(plan);
    if (plan->count > 0)
        strategies[plan->options->strategy]->plan_next(plan);

    limit_size(plan);
    BASE_ASSERT(plan->input_bytes <= plan->space);
}

void lsmi_plan_rewrite(struct lsmi_plan *plan)
{
    const struct lsmi_strategy *strategy = strategies[plan->options->strategy];
    BASE_ASSERT(plan->input_count > 0);
    if (strategy->plan_rewrite)
        strategy->plan_rewrite(plan);
    limit_size(plan);
}

void lsmi_plan_major(struct lsmi_plan *plan)
{
    size_t count = 0;
    for (size_t i = 0; i < plan->count; i++) {
        plan->files[i].bucket = plan->files[i].is_busy;
        count += !plan->files[i].is_busy;
    }
    lsmi_sort_by_token(plan->files, plan->count);

    plan->row_bytes_max = UINT64_MAX;
    if (!lsmi_plan_shards(plan, plan->files, count, 1, SIZE_MAX))
        return;

    const uint64_t shard_count = plan->layout.shard_count;
    lsmi_plan_rewrite(plan);
    if (plan->extent == LSMI_EXTENT_DIVISION)
        plan->layout.shard_count = shard_count;
}

struct lsmi_layout lsmi_plan_flush(const struct model_compaction *options, uint64_t size_bytes,
                                   uint64_t file_size)
{
    const struct lsmi_strategy *strategy = strategies[options->strategy];
    struct lsmi_layout layout =
        strategy->plan_flush ? strategy->plan_flush(options, size_bytes) : (struct lsmi_layout){0};
    layout.size_max = lsmi_get_file_size(options, file_size);
    return layout;
}

/* Choosing inputs. */

void lsmi_plan_add(struct lsmi_plan *plan, struct lsmi_candidate *file)
{
    BASE_ASSERT(!file->is_input && !file->is_busy);
    file->is_input = true;
    plan->input_count++;
    plan->input_bytes += file->info->file_size;
}

bool lsmi_plan_has_space(const struct lsmi_plan *plan, const struct lsmi_candidate *file)
{
    return plan->input_bytes + file->info->file_size <= plan->space;
}

bool lsmi_plan_take(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count,
                    size_t count_min)
{
    if (plan->input_count > 0 || count < count_min ||
        lsmi_sum_sizes(files, count_min) > plan->space)
        return false;

    uint64_t row_bytes = 0;
    for (size_t i = 0; i < count && lsmi_plan_has_space(plan, &files[i]); i++) {
        row_bytes += files[i].info->large_row_size_max;
        if (i >= count_min && row_bytes > plan->row_bytes_max)
            break;
        lsmi_plan_add(plan, &files[i]);
    }
    return true;
}

uint64_t lsmi_sum_sizes(const struct lsmi_candidate *files, size_t count)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++)
        sum += files[i].info->file_size;
    return sum;
}

/* Sorting. The id breaks ties, so that a plan does not depend on the order of the files. */

#define COMPARE(a, b) (((a) > (b)) - ((a) < (b)))

static int compare_sizes(const void *a, const void *b)
{
    const struct lsmi_candidate *x = a, *y = b;
    return x->bucket != y->bucket ? COMPARE(x->bucket, y->bucket)
           : x->info->file_size != y->info->file_size
               ? COMPARE(x->info->file_size, y->info->file_size)
               : COMPARE(x->info->id, y->info->id);
}

static int compare_densities(const void *a, const void *b)
{
    const struct lsmi_candidate *x = a, *y = b;
    const double first = lsmi_get_density(x->info), second = lsmi_get_density(y->info);
    const int order = x->bucket == y->bucket ? COMPARE(first, second) : 0;
    return order ? order : compare_sizes(a, b);
}

static int compare_first_tokens(const void *a, const void *b)
{
    const struct lsmi_candidate *x = a, *y = b;
    return x->bucket == y->bucket && x->info->token_min != y->info->token_min
               ? COMPARE(x->info->token_min, y->info->token_min)
               : compare_sizes(a, b);
}

void lsmi_sort_by_size(struct lsmi_candidate *files, size_t count)
{
    qsort(files, count, sizeof *files, compare_sizes);
}

void lsmi_sort_by_density(struct lsmi_candidate *files, size_t count)
{
    qsort(files, count, sizeof *files, compare_densities);
}

void lsmi_sort_by_token(struct lsmi_candidate *files, size_t count)
{
    qsort(files, count, sizeof *files, compare_first_tokens);
}

size_t lsmi_find_bucket_end(const struct lsmi_plan *plan, size_t begin)
{
    size_t end = begin + 1;
    while (end < plan->count && plan->files[end].bucket == plan->files[begin].bucket)
        end++;
    return end;
}

/* Token spans. */

struct lsmi_span lsmi_get_span(const struct lsmi_candidate *files, size_t count, bool only_inputs)
{
    struct lsmi_span span = {INT64_MAX, INT64_MIN};
    for (size_t i = 0; i < count; i++) {
        const struct lsm_sstable_info *info = files[i].info;
        if (only_inputs && !files[i].is_input)
            continue;
        span.first = info->token_min < span.first ? info->token_min : span.first;
        span.last = info->token_max > span.last ? info->token_max : span.last;
    }
    return span;
}

double lsmi_get_density(const struct lsm_sstable_info *info)
{
    if (info->partition_count < SPAN_PARTITIONS_MIN || info->token_min >= info->token_max)
        return (double)info->file_size;
    double share = (double)((uint64_t)info->token_max - (uint64_t)info->token_min) / 0x1p64;
    return (double)info->file_size / share;
}

/* The cost of a rewrite depends on the rows, of which a columnar file holds far more per byte. Such
 * a file therefore counts as at least a third of its rows' bytes, which is about what row blocks
 * compress to. */
bool lsmi_is_cheap(const struct lsm_sstable_info *info, const struct model_compaction *options)
{
    const uint64_t as_rows = info->columnar_block_count ? info->data_bytes_uncompressed / 3 : 0;
    const double factor = as_rows > info->file_size ? (double)as_rows / (double)info->file_size : 1;
    return lsmi_get_density(info) * factor < (double)options->min_sstable_size;
}

size_t lsmi_find_deepest_overlap(const struct lsmi_plan *plan, const struct lsmi_candidate *files,
                                 size_t count, int64_t *token)
{
    int64_t *ends = plan->scratch;
    for (size_t i = 0; i < count; i++)
        ends[i] = files[i].info->token_max;
    qsort(ends, count, sizeof *ends, base_compare_i64);
    size_t deepest = 0;
    *token = 0;
    for (size_t i = 0, ended = 0; i < count; i++) {
        while (ended < i && ends[ended] < files[i].info->token_min)
            ended++;
        if (i + 1 - ended > deepest) {
            deepest = i + 1 - ended;
            *token = files[i].info->token_min;
        }
    }
    return deepest;
}
