/* Time-window compaction strategy. It guarantees that each SSTable holds the data of one window of
 * write timestamps, so that data with a TTL expires a whole file at a time.
 *
 * The planner wants three kinds of compactions, in this order:
 *  1. An SSTable that spans several windows is split. Such files come from streaming, bulk loads,
 *     another strategy, or a flush or compaction with more windows than it could write at once.
 *  2. The SSTables of one window are merged. The current window is size-tiered. An older window is
 *     merged into one sorted run, except that a large run is not rewritten for a few late writes.
 *  3. If there are more than WINDOWS_MAX windows, neighbouring ones are merged. Clients choose the
 *     timestamps, so nothing else limits the number of files.
 *
 * Splitting stops far enough below WINDOWS_MAX that the first and third kind cannot undo each
 * other. */
#include "lsm/compaction/planner.h"
#include "lsm/compaction/window_split.h"

enum {
    WINDOWS_MAX = 400,
    /* An old window's run is merged with the next smaller one if it is at most this many times as
     * large. */
    REWRITE_RATIO_MAX = 8,
};

static int64_t get_window_length(const struct model_compaction *options)
{
    int64_t length;
    return __builtin_mul_overflow(options->window_size * options->window_unit_s,
                                  options->timestamps_per_s, &length)
               ? INT64_MAX
               : length;
}

static bool is_mixed(const struct lsm_sstable_info *info, int64_t length)
{
    return info->window_length != length && !lsmi_is_one_window(info->ts_min, info->ts_max, length);
}

/* Puts each file into the window of its greatest timestamp, sorts the files by window and density,
 * and returns the number of windows. */
static size_t sort_into_windows(struct lsmi_plan *plan, int64_t length)
{
    size_t count = 0;
    for (size_t i = 0; i < plan->count; i++)
        plan->files[i].bucket = lsmi_get_window(plan->files[i].info->ts_max, length);
    lsmi_sort_by_density(plan->files, plan->count);
    for (size_t i = 0; i < plan->count; i = lsmi_find_bucket_end(plan, i))
        count++;
    return count;
}

/* Plans to split up to max_threshold mixed SSTables together. */
static void plan_split(struct lsmi_plan *plan, size_t window_count, int64_t length)
{
    const size_t limit = (size_t)plan->options->max_threshold;
    size_t mixed = 0;
    if (window_count + plan->busy_count + LSMI_WINDOW_WRITERS_MAX > WINDOWS_MAX)
        return;
    for (size_t i = 0; i < plan->count; i++) {
        if (!is_mixed(plan->files[i].info, length))
            continue;
        mixed++;
        if (plan->input_count < limit && lsmi_plan_has_space(plan, &plan->files[i]))
            lsmi_plan_add(plan, &plan->files[i]);
    }
    plan->pending += (mixed + limit - 1) / limit;
    plan->layout.window_length = plan->input_count ? length : 0;
}

/* Plans to merge the runs of a window that no longer receives regular writes. */
static void plan_old_window(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count)
{
    for (size_t begin = 0, end = 1; begin < count; begin = end++) {
        while (end < count && (lsmi_is_cheap(files[end].info, plan->options) ||
                               lsmi_get_density(files[end].info) / REWRITE_RATIO_MAX <=
                                   lsmi_get_density(files[end - 1].info)))
            end++;
        (void)lsmi_plan_shards(plan, files + begin, end - begin, 2,
                               (size_t)plan->options->max_threshold);
    }
}

/* Plans to merge the SSTables within a window, the newest window first. The current window is the
 * newest one that has begun. It is not taken from the clock, so that a load of historical data is
 * size-tiered too. */
static void plan_windows(struct lsmi_plan *plan, int64_t length)
{
    const struct model_compaction *options = plan->options;
    const int64_t now = plan->now_s / (options->window_size * options->window_unit_s);
    bool is_old = false;

    for (size_t end = plan->count, begin; end > 0; end = begin) {
        const int64_t window = plan->files[end - 1].bucket;
        for (begin = end - 1; begin > 0 && plan->files[begin - 1].bucket == window;)
            begin--;
        if (is_old)
            plan_old_window(plan, plan->files + begin, end - begin);
        else
            (void)lsmi_plan_size_tiers(plan, plan->files + begin, end - begin);
        is_old |= window <= now;
    }

    if (plan->layout.window_length) /* the inputs are those of a split */
        return;

    /* Mixed inputs remain only if there are too many windows, and then stay mixed. */
    bool has_mixed_input = false;
    for (size_t i = 0; i < plan->count; i++)
        has_mixed_input |= plan->files[i].is_input && is_mixed(plan->files[i].info, length);
    plan->layout.window_length = plan->input_count && !has_mixed_input ? length : 0;
}

/* Plans to merge the neighbouring windows that are smallest together into a single SSTable. Several
 * SSTables could belong to different windows again. */
static void plan_excess_windows(struct lsmi_plan *plan, size_t excess)
{
    const size_t limit = (size_t)plan->options->max_threshold,
                 count = excess < limit ? excess + 1 : limit;
    uint64_t best_sum = UINT64_MAX;
    size_t best = 0, best_end = 0, end = 0;
    for (size_t i = 1; i < count; i++)
        end = lsmi_find_bucket_end(plan, end);

    for (size_t begin = 0; end < plan->count; begin = lsmi_find_bucket_end(plan, begin)) {
        end = lsmi_find_bucket_end(plan, end);
        const uint64_t sum = lsmi_sum_sizes(plan->files + begin, end - begin);
        if (sum < best_sum) {
            best_sum = sum;
            best = begin;
            best_end = end;
        }
    }

    plan->pending += (excess + limit - 1) / limit;
    if (lsmi_plan_take(plan, plan->files + best, best_end - best, best_end - best))
        plan->layout.size_max = UINT64_MAX;
}

static void plan_next(struct lsmi_plan *plan)
{
    const int64_t length = get_window_length(plan->options);
    const size_t window_count = sort_into_windows(plan, length);
    plan_split(plan, window_count, length);
    plan_windows(plan, length);
    if (window_count > WINDOWS_MAX)
        plan_excess_windows(plan, window_count - WINDOWS_MAX);
}

void lsmi_plan_window_split(struct lsmi_plan *plan)
{
    const int64_t length = get_window_length(plan->options);
    lsmi_omit_busy(plan);
    if (plan->options->strategy == MODEL_STRATEGY_TIME_WINDOW)
        plan_split(plan, sort_into_windows(plan, length), length);
    plan->layout.size_max = lsmi_get_file_size(plan->options, plan->file_size);
}

static void plan_rewrite(struct lsmi_plan *plan)
{
    const int64_t length = get_window_length(plan->options);
    /* With too many windows, the pieces of a single SSTable would only be merged again. */
    if (plan->input_count > 1 ||
        sort_into_windows(plan, length) + LSMI_WINDOW_WRITERS_MAX <= WINDOWS_MAX)
        plan->layout.window_length = length;
}

static struct lsmi_layout plan_flush(const struct model_compaction *options, uint64_t size_bytes)
{
    (void)size_bytes;
    return (struct lsmi_layout){.window_length = get_window_length(options)};
}

const struct lsmi_strategy lsmi_time_window = {plan_next, plan_rewrite, plan_flush};
