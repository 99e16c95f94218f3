/* K-way merge of partition iterators (model/row/merge.h).
 *
 * A priority queue orders the inputs by their current pkey. Those with the least key are active,
 * and partition_merge.c merges their contents. A single input needs no queue. */
#include "model/row/merge.h"
#include "model/row/lookahead.h"
#include "model/row/partition_merge.h"

const struct model_slices model_slices_all = {.ranges = &(const struct model_range){{0}, {0}},
                                              .count = 1};

int model_compare_ranges(const void *a, const void *b)
{
    return base_slice_compare(((const struct model_range *)a)->lo,
                              ((const struct model_range *)b)->lo);
}

bool model_slices_contain(const struct model_slices *slices, struct base_slice ckey)
{
    size_t lo = 0, hi = slices->count;
    while (lo < hi) { /* find the first slice that does not end before ckey */
        size_t mid = (lo + hi) / 2;
        struct base_slice end = slices->ranges[mid].hi;
        if (end.len && base_slice_compare(end, ckey) < 0)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo < slices->count &&
           (!slices->ranges[lo].lo.len || base_slice_compare(slices->ranges[lo].lo, ckey) <= 0);
}

struct merge {
    struct model_partition_merge current; /* has the inputs, and is the source */
    size_t input_count;
    struct model_merge_queue partitions;
    size_t partition_cap;
    struct model_span_merger *spans; /* if not NULL, the inputs are its lookaheads */
};

static struct merge *to_merge(struct model_source *src)
{
    return BASE_CONTAINER(src, struct merge, current.source);
}

/* Partitions. */

/* Advances the active inputs to their next partitions, then activates the inputs that have the
 * smallest pkey. */
static int activate_next_partition(struct merge *merge, struct base_err *err)
{
    struct model_partition_merge *m = &merge->current;
    for (size_t i = 0; i < m->active_count; i++) {
        struct model_merge_input *input = m->active[i];
        BASE_TRY(input->src->ops->partition(input->src, &input->partition, err));
        if (input->partition.pkey.len && merge->input_count > 1)
            model_merge_queue_put(&merge->partitions, input, input->partition.pkey, false);
    }

    if (merge->input_count == 1)
        m->active_count = m->inputs[0].partition.pkey.len ? 1 : 0;
    else
        m->active_count = model_merge_queue_take(&merge->partitions, m->active);
    return BASE_OK;
}

static int merge_partition(struct model_source *src, struct model_partition *out,
                           struct base_err *err)
{
    struct model_partition_merge *m = &to_merge(src)->current;
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    if (m->failed)
        return base_err_set(err, m->failed, "cannot continue reading after an earlier error");

    m->at_end = true;
    do {
        BASE_TRY(m->failed = activate_next_partition(to_merge(src), err));
        if (m->active_count)
            BASE_TRY(model_partition_merge_enter(m, m->active[0]->partition.pkey, out, err));
    } while (m->active_count && !out->pkey.len);
    return BASE_OK;
}

/* Spans. */

/* Puts a lookahead in front of every input. */
static int begin_spans(struct merge *merge, struct base_err *err)
{
    struct model_partition_merge *m = &merge->current;
    struct model_purge purge = m->options.purge;
    purge.live_only = !m->options.keep_tombstones;
    purge.tombstone_count = m->options.dead ? &m->options.dead->tombstones : NULL;

    if (!(merge->spans = model_span_merger_new(merge->input_count, &purge)))
        return base_err_no_memory(err, "merge");
    for (size_t i = 0; i < merge->input_count; i++) {
        struct model_lookahead *lookahead = model_span_merger_get_input(merge->spans, i);
        model_lookahead_init(lookahead, m->inputs[i].src, &m->inputs[i].partition);
        m->inputs[i].src = &lookahead->source;
    }
    return BASE_OK;
}

/* The active inputs leave the current partition, and the others give back the one that they have
 * queued. All become active, so that merge_partition() advances them. */
static int merge_span(struct model_source *src, uint32_t rows_max, struct model_span *out,
                      struct base_err *err)
{
    struct merge *merge = to_merge(src);
    struct model_partition_merge *m = &merge->current;
    const struct model_merge_options *options = &m->options;
    *out = (struct model_span){0};
    if (m->failed || options->purgeable_ts || options->keep_empty || options->tombstones)
        return BASE_OK;

    if (!merge->spans)
        BASE_TRY(m->failed = begin_spans(merge, err));

    for (size_t i = 0; i < m->active_count; i++) {
        struct model_lookahead *active =
            BASE_CONTAINER(m->active[i]->src, struct model_lookahead, source);
        BASE_TRY(m->failed = model_lookahead_skip_partition(active, err));
    }

    for (size_t i = 0; i < merge->input_count; i++) {
        model_lookahead_unread_partition(model_span_merger_get_input(merge->spans, i));
        m->active[i] = &m->inputs[i];
    }
    m->active_count = merge->input_count;
    merge->partitions.count = 0;
    m->at_end = true;
    return m->failed = model_span_merger_next(merge->spans, rows_max, out, err);
}

/* Opening and closing. */

void model_sources_close(struct model_source *const *sources, size_t count)
{
    for (size_t i = 0; i < count; i++)
        sources[i]->ops->close(sources[i]);
}

static void close_inputs(struct merge *merge)
{
    for (size_t i = 0; i < merge->input_count; i++)
        model_source_close(merge->current.inputs[i].src);
    if (merge->spans)
        model_span_merger_free(merge->spans);
    merge->spans = NULL;
    merge->input_count = merge->partitions.count = 0;
}

static void merge_close(struct model_source *src)
{
    struct merge *merge = to_merge(src);
    close_inputs(merge);
    model_partition_merge_fini(&merge->current);
    free(merge->partitions.entries);
    free(merge);
}

static const struct model_source_ops merge_ops = {.partition = merge_partition,
                                                  .next = model_partition_merge_next,
                                                  .close = merge_close,
                                                  .batch = model_partition_merge_batch,
                                                  .span = merge_span};

int model_merge_reopen(struct model_source *src, struct model_source *const *sources, size_t n,
                       const struct model_merge_options *options, struct base_err *err)
{
    BASE_ASSERT(src->ops == &merge_ops);
    struct merge *merge = to_merge(src);
    struct model_partition_merge *m = &merge->current;

    close_inputs(merge);
    if (model_partition_merge_reset(m, n, options) != BASE_OK ||
        (n > 1 && base_array_reserve((void **)&merge->partitions.entries, &merge->partition_cap, n,
                                     sizeof *merge->partitions.entries) != BASE_OK)) {
        model_sources_close(sources, n);
        return base_err_set(err, BASE_E_NOMEM, "merge of %zu sources: out of memory", n);
    }

    merge->input_count = m->active_count = n;
    for (size_t i = 0; i < n; i++) {
        m->inputs[i].src = sources[i];
        m->active[i] = &m->inputs[i]; /* every input must fetch its first partition */
    }
    return BASE_OK;
}

int model_merge_open(struct model_source *const *sources, size_t n,
                     const struct model_merge_options *options, struct model_source **out,
                     struct base_err *err)
{
    *out = NULL;
    struct merge *merge = calloc(1, sizeof *merge);
    if (!merge) {
        model_sources_close(sources, n);
        return base_err_set(err, BASE_E_NOMEM, "merge of %zu sources: out of memory", n);
    }

    struct model_source *src = &merge->current.source;
    model_partition_merge_init(&merge->current, &merge_ops);
    const int rc = model_merge_reopen(src, sources, n, options, err);
    if (rc != BASE_OK)
        merge_close(src);
    else
        *out = src;
    return rc;
}
