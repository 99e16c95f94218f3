/* Conversion of a set of range tombstones to sorted, non-overlapping markers, each of which changes
 * the deletion in effect.
 *
 * A sweep-line algorithm visits the bounds in key order and keeps a heap of the deletions that
 * cover the current position. Deletions that have ended are discarded when they reach the top. It
 * takes O(n log n) time. */
#include "base/arena.h"
#include "model/row/merge.h"

struct sweep {
    const struct model_range_deletion **by_lo; /* all deletions, by lower bound */
    size_t count;
    const struct base_slice **bounds;         /* all bounds, ascending, with duplicates */
    const struct model_range_deletion **heap; /* max-heap by (ts, local_s) */
    size_t heap_count;
};

static int compare_lo(const void *a, const void *b)
{
    const struct model_range_deletion *const *x = a, *const *y = b;
    return base_slice_compare((*x)->lo, (*y)->lo);
}

static int compare_bound(const void *a, const void *b)
{
    const struct base_slice *const *x = a, *const *y = b;
    return base_slice_compare(**x, **y);
}

static void heap_push(struct sweep *s, const struct model_range_deletion *range)
{
    size_t i = s->heap_count++;
    while (i > 0 && model_deletion_supersedes(range->deletion, s->heap[(i - 1) / 2]->deletion)) {
        s->heap[i] = s->heap[(i - 1) / 2];
        i = (i - 1) / 2;
    }
    s->heap[i] = range;
}

static void heap_pop(struct sweep *s)
{
    BASE_ASSERT(s->heap_count > 0);
    const struct model_range_deletion *last = s->heap[--s->heap_count];
    size_t i = 0, child;
    while ((child = 2 * i + 1) < s->heap_count) {
        if (child + 1 < s->heap_count &&
            model_deletion_supersedes(s->heap[child + 1]->deletion, s->heap[child]->deletion))
            child++;
        if (!model_deletion_supersedes(s->heap[child]->deletion, last->deletion))
            break;
        s->heap[i] = s->heap[child];
        i = child;
    }
    s->heap[i] = last;
}

/* Collects and sorts the ranges that delete something. Returns false if memory is exhausted. */
static bool sweep_init(struct sweep *s, struct base_arena *arena,
                       const struct model_range_deletion *ranges, size_t n)
{
    s->by_lo = base_arena_alloc(arena, n * sizeof *s->by_lo);
    s->heap = base_arena_alloc(arena, n * sizeof *s->heap);
    s->bounds = base_arena_alloc(arena, 2 * n * sizeof *s->bounds);
    if (!s->by_lo || !s->heap || !s->bounds)
        return false;

    s->count = s->heap_count = 0;
    for (size_t i = 0; i < n; i++) {
        const struct model_range_deletion *range = &ranges[i];
        if (model_deletion_is_none(range->deletion) ||
            base_slice_compare(range->lo, range->hi) >= 0)
            continue; /* deletes nothing */
        s->bounds[2 * s->count] = &range->lo;
        s->bounds[2 * s->count + 1] = &range->hi;
        s->by_lo[s->count++] = range;
    }

    if (s->count > 1) {
        qsort(s->by_lo, s->count, sizeof *s->by_lo, compare_lo);
        qsort(s->bounds, 2 * s->count, sizeof *s->bounds, compare_bound);
    }
    return true;
}

int model_markers_normalize(struct base_arena *arena, const struct model_range_deletion *ranges,
                            size_t n, struct model_marker **out, size_t *out_count)
{
    *out = NULL;
    *out_count = 0;
    if (n == 0)
        return BASE_OK;

    struct sweep s;
    struct model_marker *markers = base_arena_alloc(arena, 2 * n * sizeof *markers);
    if (!markers || !sweep_init(&s, arena, ranges, n))
        return BASE_E_NOMEM;

    size_t count = 0, begun = 0;
    struct model_deletion open = MODEL_DELETION_NONE;
    for (size_t i = 0; i < 2 * s.count; i++) {
        struct base_slice at = *s.bounds[i];
        if (i + 1 < 2 * s.count && base_slice_equal(at, *s.bounds[i + 1]))
            continue; /* handle equal bounds together, at the last of them */

        /* The heap's top must be the newest deletion that is open after this bound. */
        while (begun < s.count && base_slice_compare(s.by_lo[begun]->lo, at) <= 0)
            heap_push(&s, s.by_lo[begun++]);
        while (s.heap_count > 0 && base_slice_compare(s.heap[0]->hi, at) <= 0)
            heap_pop(&s);

        struct model_deletion after = s.heap_count ? s.heap[0]->deletion : MODEL_DELETION_NONE;
        if (model_deletion_equal(open, after))
            continue;
        markers[count++] = (struct model_marker){.ckey = at, .before = open, .after = after};
        open = after;
    }

    BASE_ASSERT(model_deletion_is_none(open));
    *out = markers;
    *out_count = count;
    return BASE_OK;
}
