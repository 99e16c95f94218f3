/* Leveled compaction strategy. The SSTables of each level above 0 do not overlap, and all levels
 * but the last hold together at most 1 / fanout_size as much data as the last one. With the default
 * fanout, at least 90 % of the data therefore has its only version in the last level.
 *
 * Cassandra fixes the size of level 1 and adds levels below it, which gives that guarantee only
 * when the last level happens to be full. Here, as with RocksDB's dynamic level sizes, LAST_LEVEL
 * is always the last, and the limits of the others follow from its size. Timestamps decide between
 * versions, so data may skip levels.
 *
 * An SSTable's level is part of its metadata. Files that record the same level can overlap when a
 * repair has moved them into one group. The sparser one then counts as level 0. */
#include "lsm/compaction/planner.h"

enum {
    LAST_LEVEL = LSM_LEVEL_COUNT - 1,
    /* SSTables become larger than sstable_size_in_mb if the table would need more than this. */
    FILES_MAX = 2048,
};

struct level {
    struct lsmi_candidate *files; /* sorted by token */
    size_t count;
    uint64_t size, size_max; /* size_max is 0 for the first and the last level */
};

static void sort_into_levels(struct lsmi_plan *plan, struct level levels[LSM_LEVEL_COUNT])
{
    struct lsmi_candidate *files = plan->files, *previous = NULL;
    for (size_t i = 0; i < plan->count; i++)
        files[i].bucket = files[i].info->level <= LAST_LEVEL ? files[i].info->level : 0;

    /* The SSTables of a level must not overlap. Of two that do, the less dense one moves to level
     * 0. */
    lsmi_sort_by_token(files, plan->count);
    for (struct lsmi_candidate *file = files; file < files + plan->count; file++) {
        if (file->bucket == 0)
            continue;
        bool overlaps = previous && previous->bucket == file->bucket &&
                        previous->info->token_max >= file->info->token_min;
        if (overlaps && lsmi_get_density(file->info) <= lsmi_get_density(previous->info)) {
            file->bucket = 0;
            continue;
        }
        if (overlaps)
            previous->bucket = 0;
        previous = file;
    }

    lsmi_sort_by_token(files, plan->count);
    for (size_t n = 0, begin = 0; n < LSM_LEVEL_COUNT; begin += levels[n++].count) {
        levels[n] = (struct level){.files = files + begin};
        if (begin < plan->count && files[begin].bucket == (int64_t)n)
            levels[n].count = lsmi_find_bucket_end(plan, begin) - begin;
        levels[n].size = lsmi_sum_sizes(levels[n].files, levels[n].count);
    }

    /* With this ratio, the limits add up to 1 / fanout_size of the last level. */
    uint64_t size_max = levels[LAST_LEVEL].size;
    for (size_t n = LAST_LEVEL - 1; n > 0; n--)
        levels[n].size_max = size_max /= (uint64_t)plan->options->fanout_size + 1;
}

static uint64_t get_sstable_size(const struct lsmi_plan *plan)
{
    uint64_t least = lsmi_sum_sizes(plan->files, plan->count) / FILES_MAX,
             size = (uint64_t)plan->options->sstable_size;
    return size > least ? size : least;
}

/* Returns the layout for level `n`. A file of an upper level overlaps about ten times its size in
 * the next one, so it must be smaller than the store's limit for one file. */
static struct lsmi_layout get_layout(const struct lsmi_plan *plan, size_t n)
{
    const uint64_t size = get_sstable_size(plan),
                   limit = n == LAST_LEVEL ? plan->file_size : plan->file_size / 4 + 1;
    return (struct lsmi_layout){.level = (uint32_t)n, .size_max = size < limit ? size : limit};
}

static bool has_busy_file(const struct lsmi_candidate *files, size_t count)
{
    while (count > 0 && !files[count - 1].is_busy)
        count--;
    return count > 0;
}

/* Plans to merge `files` with the SSTables that they overlap in level `n`, if they all fit and none
 * is busy. */
static bool plan_merge_into(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count,
                            const struct level *levels, size_t n)
{
    const struct level *level = &levels[n];
    const struct lsmi_span span = lsmi_get_span(files, count, false);

    size_t begin = 0, end;
    while (begin < level->count && level->files[begin].info->token_max < span.first)
        begin++;
    for (end = begin; end < level->count && lsmi_overlaps(&level->files[end], span);)
        end++;

    if (has_busy_file(files, count) || has_busy_file(level->files + begin, end - begin) ||
        lsmi_sum_sizes(files, count) + lsmi_sum_sizes(level->files + begin, end - begin) >
            plan->space)
        return false;

    for (size_t i = 0; i < count; i++)
        lsmi_plan_add(plan, &files[i]);
    for (size_t i = begin; i < end; i++)
        lsmi_plan_add(plan, &level->files[i]);
    plan->layout = get_layout(plan, n);
    return true;
}

/* Returns whether the first `count` files of level 0 may leave it without the rest. Two files that
 * count as level 0 because they overlap must leave together, or they would overlap again. */
static bool is_separable(const struct level *first, size_t count)
{
    int64_t last = INT64_MIN;
    for (size_t i = 0; i < first->count; i++) {
        const struct lsm_sstable_info *info = first->files[i].info;
        if (info->level > 0 && i >= count)
            return info->token_min > last;
        last = info->level > 0 && info->token_max > last ? info->token_max : last;
    }
    return true;
}

/* Plans to merge level 0, or as much of it as fits, into the smallest level whose limit it does not
 * exceed. If the last level is too large for that, the one above takes the data and passes it on
 * file by file. If too many SSTables of level 0 overlap, or one is busy, or the disk is too full,
 * merges some of them with each other instead. */
static bool plan_level_0(struct lsmi_plan *plan, const struct level *levels)
{
    const struct level *first = &levels[0];
    const size_t limit = (size_t)plan->options->max_threshold;
    int64_t token;
    size_t n = 1;
    while (n < LAST_LEVEL && levels[n].size_max < first->size)
        n++;

    const bool may_leave =
        !has_busy_file(first->files, first->count) &&
        lsmi_find_deepest_overlap(plan, first->files, first->count, &token) <= limit;
    for (size_t count = first->count; may_leave && count > 0; count /= 2)
        if (is_separable(first, count) &&
            (plan_merge_into(plan, first->files, count, levels, n) ||
             (n == LAST_LEVEL && plan_merge_into(plan, first->files, count, levels, n - 1))))
            return true;

    size_t idle = 0;
    for (size_t i = 0; i < first->count; i++) {
        first->files[i].bucket = first->files[i].is_busy;
        idle += !first->files[i].is_busy;
    }
    lsmi_sort_by_size(first->files, first->count);
    return lsmi_plan_size_tiers(plan, first->files, idle) ||
           lsmi_plan_shards(plan, first->files, idle, limit + 1, limit);
}

/* Plans to move the SSTable of level `n` down that overlaps the fewest bytes per byte moved. */
static bool plan_level(struct lsmi_plan *plan, const struct level *levels, size_t n)
{
    const struct level *from = &levels[n], *to = &levels[n + 1];
    struct lsmi_candidate *best = NULL;
    double best_cost = 0;
    size_t begin = 0;

    for (struct lsmi_candidate *file = from->files; file < from->files + from->count; file++) {
        uint64_t size = file->info->file_size;
        bool is_busy = file->is_busy;
        while (begin < to->count && to->files[begin].info->token_max < file->info->token_min)
            begin++;
        for (size_t i = begin;
             i < to->count && to->files[i].info->token_min <= file->info->token_max; i++) {
            size += to->files[i].info->file_size;
            is_busy |= to->files[i].is_busy;
        }

        double cost = (double)size / (double)file->info->file_size;
        if (!is_busy && size <= plan->space && (!best || cost < best_cost)) {
            best = file;
            best_cost = cost;
        }
    }

    return best && plan_merge_into(plan, best, 1, levels, n + 1);
}

/* Sets urgency[n] to at least 1 if a compaction of level `n` is due, and otherwise to 0. */
static void rate_levels(struct lsmi_plan *plan, const struct level *levels,
                        double urgency[LAST_LEVEL])
{
    const uint64_t sstable_size = get_sstable_size(plan);
    uint64_t upper_size = levels[0].size;
    size_t lowest = 0;

    for (size_t n = 1; n < LAST_LEVEL; n++) {
        const struct level *level = &levels[n];
        urgency[n] = 0;
        if (level->size > level->size_max) {
            urgency[n] = (double)level->size / ((double)level->size_max + 0.5);
            plan->pending += (level->size - level->size_max - 1) / sstable_size + 1;
        }
        upper_size += level->size;
        lowest = level->count ? n : lowest;
    }

    /* A table's only SSTable is in order unless it is much too large. */
    bool is_alone = plan->count == 1 && levels[0].size / 2 < sstable_size;
    urgency[0] = (double)levels[0].count / (double)plan->options->min_threshold;
    if (urgency[0] < 1)
        urgency[0] = levels[0].size > levels[LAST_LEVEL - 1].size_max && !is_alone ? 1 : 0;
    plan->pending += urgency[0] > 0;

    /* Level 0 has no share of its own, so the lowest level makes room for it. */
    if (plan->pending == 0 && lowest > 0 &&
        upper_size > levels[LAST_LEVEL].size / (uint64_t)plan->options->fanout_size) {
        urgency[lowest] = 1;
        plan->pending++;
    }
}

static void plan_next(struct lsmi_plan *plan)
{
    struct level levels[LSM_LEVEL_COUNT];
    double urgency[LAST_LEVEL];
    sort_into_levels(plan, levels);
    rate_levels(plan, levels, urgency);
    for (;;) {
        size_t n = 0;
        for (size_t i = 1; i < LAST_LEVEL; i++)
            n = urgency[i] > urgency[n] ? i : n;
        if (urgency[n] == 0 || (n == 0 ? plan_level_0(plan, levels) : plan_level(plan, levels, n)))
            return;
        urgency[n] = 0; /* it does not fit, or its files are busy */
    }
}

/* The output of a compaction that no other file overlaps belongs to the last level. Other outputs
 * go to the lowest level of the inputs if they cannot overlap the rest of that level, and otherwise
 * to level 0. Files that were flushed during a major compaction do not count. */
static void plan_rewrite(struct lsmi_plan *plan)
{
    struct level levels[LSM_LEVEL_COUNT];
    sort_into_levels(plan, levels);
    const struct lsmi_span span = lsmi_get_input_span(plan);
    bool is_overlapped[LSM_LEVEL_COUNT] = {0}, is_alone = true;
    size_t n = 0;

    for (const struct lsmi_candidate *f = plan->files; f < plan->files + plan->count; f++) {
        if (f->is_input) {
            n = (size_t)f->bucket > n ? (size_t)f->bucket : n;
        } else if (lsmi_overlaps(f, span)) {
            is_overlapped[f->bucket] = true;
            is_alone &= f->is_busy && f->bucket < LAST_LEVEL;
        }
    }

    n = is_alone ? LAST_LEVEL : n;
    if (n > 0 && !is_overlapped[n])
        plan->layout = get_layout(plan, n);
}

const struct lsmi_strategy lsmi_leveled = {.plan_next = plan_next, .plan_rewrite = plan_rewrite};
