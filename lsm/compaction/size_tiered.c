/* Size-tiered compaction strategy (Cassandra: o.a.c.db.compaction.SizeTieredCompactionStrategy,
 * getBuckets and mostInterestingBucket). SSTables of similar size form a bucket, and a bucket with
 * at least min_threshold SSTables is eligible for compaction.
 *
 * Cassandra ranks buckets by reads per key and breaks ties by the smallest mean size. Ringlet keeps
 * no read rates per SSTable, so it always picks the smallest mean size, which is the cheapest to
 * compact. */
#include "lsm/compaction/compaction.h"

#include <stdlib.h>

enum { MIN_THRESHOLD, MAX_THRESHOLD, BUCKET_LOW, BUCKET_HIGH, MIN_SSTABLE_SIZE };

struct sstable_size {
    uint64_t size;
    size_t index; /* into infos */
};

static int compare_sizes(const void *a, const void *b)
{
    const struct sstable_size *x = a, *y = b;
    return x->size != y->size ? (x->size > y->size) - (x->size < y->size)
                              : (x->index > y->index) - (x->index < y->index);
}

static bool fits_bucket(uint64_t size, double mean, const double *options)
{
    double s = (double)size, min = options[MIN_SSTABLE_SIZE];
    return (s > mean * options[BUCKET_LOW] && s < mean * options[BUCKET_HIGH]) ||
           (s < min && mean < min);
}

/* Chooses up to max_threshold SSTables from the eligible bucket with the smallest mean size. */
static size_t pick(const struct lsm_sstable_info *infos, size_t n, const double *options,
                   size_t *chosen)
{
    size_t min_threshold = (size_t)options[MIN_THRESHOLD],
           max_threshold = (size_t)options[MAX_THRESHOLD];
    struct sstable_size *sorted = malloc((n + 1) * sizeof *sorted);
    if (!sorted || min_threshold == 0) {
        free(sorted);
        return 0; /* out of memory: try again later */
    }
    for (size_t i = 0; i < n; i++)
        sorted[i] = (struct sstable_size){infos[i].file_size, i};
    qsort(sorted, n, sizeof *sorted, compare_sizes);
    /* In size order, an SSTable can only join the most recent bucket, so buckets are contiguous
     * ranges. Their means ascend, so the first eligible bucket has the smallest mean. */
    size_t begin = 0, picked = 0;
    while (begin < n && picked == 0) {
        double mean = (double)sorted[begin].size;
        size_t end = begin + 1;
        while (end < n && fits_bucket(sorted[end].size, mean, options)) {
            double count = (double)(end - begin);
            mean = (mean * count + (double)sorted[end].size) / (count + 1);
            end++;
        }
        size_t count = end - begin < max_threshold ? end - begin : max_threshold;
        if (count >= min_threshold && count > 1)
            for (; picked < count; picked++)
                chosen[picked] = sorted[begin + picked].index;
        begin = end;
    }
    free(sorted);
    return picked;
}

const struct lsmi_strategy lsmi_size_tiered = {
    .name = "SizeTieredCompactionStrategy",
    .options = {[MIN_THRESHOLD] = {"min_threshold", 4},
                [MAX_THRESHOLD] = {"max_threshold", 32},
                [BUCKET_LOW] = {"bucket_low", 0.5},
                [BUCKET_HIGH] = {"bucket_high", 1.5},
                [MIN_SSTABLE_SIZE] = {"min_sstable_size", 50 << 20}},
    .pick = pick,
};
