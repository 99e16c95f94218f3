/* Incremental compaction: divides a merge of sorted runs into merges of single shards, each of
 * which is committed by itself (docs/design/storage.md#compaction). ScyllaDB's
 * incremental compaction strategy has the same purpose.
 *
 * A shard is a set of SSTables that are connected by overlaps. Outputs end at the boundaries of
 * power-of-two token ranges (lsm/output/output.c), so runs of similar size have small shards.
 * If a shard is too large, some of its files are rewritten with finer boundaries, so that it falls
 * apart.
 *
 * Every automatic plan reduces an overlap or joins small files into one. Only a major compaction,
 * which no such plan can interfere with, also divides single files. */
#include "lsm/compaction/planner.h"

size_t lsmi_find_shard_end(const struct lsmi_candidate *files, size_t count, uint64_t joined_size)
{
    int64_t last = INT64_MIN;
    uint64_t size = 0;
    size_t end = 0;

    for (size_t i = 0; i < count; i++) {
        last = files[i].info->token_max > last ? files[i].info->token_max : last;
        size += files[i].info->file_size;
        if (end > 0 && size > joined_size)
            break;
        if (i + 1 == count || files[i + 1].info->token_min > last)
            end = i + 1;
    }
    return end;
}

/* Moves the files that contain all of `span` to the front, and returns their number. */
static size_t select_containing(struct lsmi_candidate *files, size_t count, struct lsmi_span span)
{
    size_t selected = 0;
    for (size_t i = 0; i < count; i++) {
        const struct lsmi_candidate file = files[i];
        if (file.info->token_min <= span.first && file.info->token_max >= span.last) {
            files[i] = files[selected];
            files[selected++] = file;
        }
    }
    return selected;
}

/* Chooses the inputs from a shard in which `depth` files contain `token`. */
static void plan_shard(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count,
                       size_t depth, int64_t token, size_t limit)
{
    const struct lsmi_span span = lsmi_get_span(files, count, false);
    const uint64_t size = lsmi_sum_sizes(files, count);
    uint64_t row_bytes = 0;
    for (size_t i = 0; i < count; i++)
        row_bytes += files[i].info->large_row_size_max;

    if (size <= plan->space && depth <= limit && row_bytes <= plan->row_bytes_max) {
        for (size_t i = 0; i < count; i++)
            lsmi_plan_add(plan, &files[i]);
        return;
    }

    /* The smallest power-of-two token range that contains the shard is 2^-bits of the ring. A major
     * compaction takes the files that cross its middle, and others those that overlap most. */
    const bool divides =
        size > plan->space && plan->space >= plan->file_size && span.first < span.last;
    const int bits = divides ? __builtin_clzll((uint64_t)span.first ^ (uint64_t)span.last) : 0;
    const int64_t middle = bits ? span.last & (INT64_MIN >> bits) : 0;
    const bool takes_crossing = divides && limit == SIZE_MAX;
    if (takes_crossing)
        depth = select_containing(files, count, (struct lsmi_span){middle - 1, middle});
    else if (depth < count)
        select_containing(files, count, (struct lsmi_span){token, token});

    lsmi_sort_by_size(files, depth);
    if (!lsmi_plan_take(plan, files, depth < limit ? depth : limit, takes_crossing ? 1 : 2))
        return;

    /* Small inputs are cheap to divide again, so they are only halved, and leave few files. */
    uint64_t parts = divides ? 2 : 0;
    while (parts && size / parts > plan->space / 2 && plan->input_bytes / parts > plan->file_size)
        parts *= 2;
    if (__builtin_mul_overflow(parts, UINT64_C(1) << bits, &plan->layout.shard_count))
        plan->layout.shard_count = UINT64_MAX;
    plan->extent = divides ? LSMI_EXTENT_DIVISION : LSMI_EXTENT_PART;
}

bool lsmi_plan_shards(struct lsmi_plan *plan, struct lsmi_candidate *files, size_t count,
                      size_t threshold, size_t limit)
{
    const bool had_inputs = plan->input_count > 0;
    const uint64_t small = lsmi_get_file_size(plan->options, plan->file_size) / LSMI_SMALL_DIVISOR,
                   joined_size = small < plan->space ? small : plan->space;
    lsmi_sort_by_token(files, count);

    for (size_t size; count > 0; files += size, count -= size) {
        int64_t token = 0;
        size = lsmi_find_shard_end(files, count, joined_size);
        const size_t depth = lsmi_sum_sizes(files, size) <= small
                                 ? size
                                 : lsmi_find_deepest_overlap(plan, files, size, &token);
        if (depth < threshold)
            continue;

        plan->pending += (depth - 1) / limit + 1;
        if (plan->input_count == 0)
            plan_shard(plan, files, size, depth, token, limit);
    }
    return !had_inputs && plan->input_count > 0;
}
