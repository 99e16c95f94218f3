/* Range tombstones of a memtable partition, stored as a persistent (immutable) list of runs
 * (lsm/memtable/memtable.h).
 *
 * A marker is a clustering position at which the deletion in effect changes. A run is an immutable
 * array of markers that is normalized: sorted, with overlaps between ranges resolved. Adding a
 * range prepends a run with that single range. When the first FANOUT runs have the same level, they
 * are merged into one run of the next level. Adding n ranges thus costs O(n log n), and a reader
 * searches at most FANOUT * log n runs. A list that a reader holds never changes; newer lists share
 * its tail. */
#include "lsm/memtable/memtable.h"

enum { FANOUT = 8 };

struct lsmi_mt_run {
    const struct lsmi_mt_run *next; /* has the same or a higher level */
    unsigned level;
    size_t count;
    struct model_marker markers[];
};

static const struct lsmi_mt_run *run_new(struct base_arena *arena, const struct lsmi_mt_run *next,
                                         unsigned level, const struct model_marker *markers,
                                         size_t count)
{
    struct lsmi_mt_run *run = base_arena_alloc(arena, sizeof *run + count * sizeof *markers);
    if (!run)
        return NULL;
    *run = (struct lsmi_mt_run){next, level, count};
    memcpy(run->markers, markers, count * sizeof *markers);
    return run;
}

/* Returns the index of the run's first interval that ends at or after `lo`. Interval i lies between
 * markers i and i + 1. */
static size_t run_seek(const struct lsmi_mt_run *run, struct base_slice lo)
{
    size_t from = 0, upto = run->count;
    while (from < upto) {
        size_t mid = from + (upto - from) / 2;
        if (base_slice_compare(run->markers[mid].ckey, lo) < 0)
            from = mid + 1;
        else
            upto = mid;
    }
    return from > 0 ? from - 1 : 0;
}

/* Returns the number of the run's range tombstones that intersect [lo, hi], and stores them in
 * `out` unless it is NULL. */
static size_t collect_run_ranges(const struct lsmi_mt_run *run, struct base_slice lo,
                                 struct base_slice hi, struct model_range_deletion *out)
{
    size_t n = 0;
    for (size_t i = lo.len ? run_seek(run, lo) : 0; i + 1 < run->count; i++) {
        const struct model_marker *from = &run->markers[i], *upto = &run->markers[i + 1];
        if (hi.len && base_slice_compare(from->ckey, hi) > 0)
            break;
        if (model_deletion_is_none(from->after))
            continue;
        if (out)
            out[n] = (struct model_range_deletion){from->ckey, upto->ckey, from->after};
        n++;
    }
    return n;
}

int lsmi_mt_run_get_markers(const struct lsmi_mt_run *list, const struct lsmi_mt_run *end,
                            struct base_slice lo, struct base_slice hi, struct base_arena *arena,
                            struct model_marker **out, size_t *out_count)
{
    *out = NULL;
    *out_count = 0;
    size_t n = 0;
    for (const struct lsmi_mt_run *run = list; run != end; run = run->next)
        n += collect_run_ranges(run, lo, hi, NULL);
    if (n == 0)
        return BASE_OK;
    struct model_range_deletion *ranges = base_arena_alloc(arena, n * sizeof *ranges);
    if (!ranges)
        return BASE_E_NOMEM;
    size_t at = 0;
    for (const struct lsmi_mt_run *run = list; run != end; run = run->next)
        at += collect_run_ranges(run, lo, hi, ranges + at);
    BASE_ASSERT(at == n);
    return model_markers_normalize(arena, ranges, n, out, out_count);
}

/* Merges the first FANOUT runs for as long as they have the same level. Returns the new list, or
 * NULL if out of memory. */
static const struct lsmi_mt_run *merge_leading_runs(struct base_arena *arena,
                                                    const struct lsmi_mt_run *list)
{
    struct base_arena scratch;
    base_arena_init(&scratch);

    for (;;) {
        unsigned n = 0;
        const struct lsmi_mt_run *end = list;
        for (; end && end->level == list->level && n < FANOUT; end = end->next)
            n++;
        if (n < FANOUT)
            break;

        struct model_marker *markers;
        size_t count;
        const struct base_slice open = {0};
        int rc = lsmi_mt_run_get_markers(list, end, open, open, &scratch, &markers, &count);
        list = rc == BASE_OK ? run_new(arena, end, list->level + 1, markers, count) : NULL;
        if (!list)
            break;
        base_arena_reset(&scratch);
    }

    base_arena_fini(&scratch);
    return list;
}

const struct lsmi_mt_run *lsmi_mt_run_push(struct base_arena *arena, const struct lsmi_mt_run *list,
                                           const struct model_range_deletion *range)
{
    struct base_slice lo, hi;
    if (base_arena_copy(arena, range->lo, &lo) != BASE_OK ||
        base_arena_copy(arena, range->hi, &hi) != BASE_OK)
        return NULL;
    struct model_marker markers[2] = {{lo, MODEL_DELETION_NONE, range->deletion},
                                      {hi, range->deletion, MODEL_DELETION_NONE}};
    list = run_new(arena, list, 0, markers, BASE_COUNT(markers));
    return list ? merge_leading_runs(arena, list) : NULL;
}
