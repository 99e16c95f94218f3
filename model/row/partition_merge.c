/* The merge of one partition (model/row/partition_merge.h).
 *
 * Inputs must follow the contract in merge.h. Detectable violations are reported as CORRUPT:
 * inconsistent markers, a deletion left open at the end of a partition, or a row that does not
 * decode.
 *
 * A priority queue orders the inputs by their current ckey. Ties found on insertion are recorded,
 * so no two keys are compared twice, and only rows with equal keys are reconciled. A partition that
 * only one input has needs no queue or comparisons, and its rows are passed through.
 *
 * Invariants:
 *  1. `covering` is the deletion in effect at the current position: the greatest of the partition
 *     deletion and the inputs' open range deletions.
 *  2. A returned item borrows from the inputs in `group` or from `rows_scratch`. These are advanced
 *     or overwritten only when the next item is requested. The same holds for partitions and
 *     `static_scratch`.
 *  3. Expiry and purging are applied only to merged content.
 *  4. Nothing is allocated in the steady state, because arrays and scratch buffers only grow.
 *  5. No item or batch reaches `unopened_from`. */
#include "model/row/partition_merge.h"

#include "model/row/simple.h"
#include "model/type/key.h"

#define ROW_LEN_MAX ((size_t)1 << 30)
#define ROW_NEEDS_PURGE (MODEL_ROW_MORTAL | MODEL_ROW_DELETION | MODEL_ROW_LIVENESS_TTL)

/* The merge tries to skip dead rows after this many in a row, and then at this interval. */
enum { DEAD_RUN_MIN = 2, DEAD_RUN_INTERVAL = 32 };

/* Priority queue. */

static inline int entry_compare(const struct model_merge_entry *entry, uint64_t prefix,
                                struct base_slice key)
{
    if (BASE_LIKELY(entry->prefix != prefix))
        return entry->prefix < prefix ? -1 : 1;
    return base_slice_compare(entry->key, key);
}

/* The top is probed first, because keys tend to come in runs from one input. */
void model_merge_queue_put(struct model_merge_queue *q, struct model_merge_input *input,
                           struct base_slice key, bool descending)
{
    const uint64_t prefix = base_slice_prefix64(key);
    bool ties = false;
    size_t lo = 0, hi = q->count; /* insertion point is in lo..hi; keys below lo come later */
    size_t probe = hi - 1;

    while (lo < hi) {
        int c = entry_compare(&q->entries[probe], prefix, key);
        if (descending)
            c = -c;
        if (c == 0) {
            ties = q->entries[probe].ties;
            q->entries[probe].ties = true;
            lo = hi = probe + 1;
        } else if (c > 0) {
            lo = probe + 1;
        } else {
            hi = probe;
        }
        probe = lo + (hi - lo) / 2;
    }

    if (lo < q->count)
        memmove(q->entries + lo + 1, q->entries + lo, (q->count - lo) * sizeof *q->entries);
    q->entries[lo] = (struct model_merge_entry){prefix, {key.data, key.len}, input, ties};
    q->count++;
}

/* Row resolution. */

/* Returns the partition's purgeable timestamp. The callback runs at most once per partition, and
 * only when something might be purged. */
static int64_t merge_purgeable_ts(struct model_partition_merge *m)
{
    if (!m->options.purgeable_ts)
        return m->options.purge.purgeable_ts;
    if (!m->purgeable_known) {
        m->purgeable_ts = m->options.purgeable_ts(m->options.ctx, m->pkey);
        m->purgeable_known = true;
    }
    return m->purgeable_ts;
}

/* Returns whether `deletion` exists and may be omitted from the output. */
static bool merge_can_purge(struct model_partition_merge *m, struct model_deletion deletion)
{
    return !model_deletion_is_none(deletion) &&
           (!m->options.keep_tombstones || (deletion.local_s < m->options.purge.gc_before_s &&
                                            deletion.ts < merge_purgeable_ts(m)));
}

static bool has_too_many_tombstones(const struct model_partition_merge *m)
{
    const struct model_tombstone_counter *counter = m->options.tombstones;
    return counter && counter->count > counter->max;
}

/* Reports dead data to the reader, and returns whether the read must end there. */
static bool must_stop_at(const struct model_partition_merge *m, struct base_slice ckey)
{
    struct model_tombstone_counter *counter = m->options.tombstones;
    return counter && !m->options.keep_tombstones && counter->stops_at &&
           counter->stops_at(counter, m->pkey, ckey);
}

/* Purges `row` and counts its tombstones. Sets `*out` unless the row is dead and unwanted. */
static int purge_row(struct model_partition_merge *m, struct base_slice row,
                     struct model_merge_scratch *scratch, struct base_slice *out)
{
    struct model_purge purge = m->options.purge;
    purge.live_only = !m->options.keep_tombstones;
    uint64_t tombstones = 0;
    purge.tombstone_count = &tombstones;
    if (!purge.live_only && m->options.purgeable_ts && purge.gc_before_s > 0)
        purge.purgeable_ts = merge_purgeable_ts(m);
    if (m->options.dropped && (row.data[0] & (MODEL_ROW_MORTAL | MODEL_ROW_LIVENESS_TTL)))
        m->options.dropped->depends_on_time = true;

    bool changed, live;
    base_buf_reset(&scratch->purged);
    BASE_TRY(model_row_purge(row, &purge, &scratch->purged, &changed, &live));

    if (purge.live_only && m->options.tombstones)
        m->options.tombstones->count += tombstones;
    if (m->options.dead) {
        m->options.dead->tombstones += tombstones;
        m->options.dead->rows += !live && !purge.live_only && scratch == &m->rows_scratch &&
                                 (!changed || scratch->purged.len);
    }

    if (has_too_many_tombstones(m))
        return BASE_E_LIMIT;
    if (purge.live_only && !live)
        return BASE_OK;
    *out = changed ? base_buf_view(&scratch->purged) : row;
    return BASE_OK;
}

/* Reconciles `n` versions of a row, applies `covering` and purges the result. `*out` is empty if
 * nothing remains. */
static int resolve_row_slow(struct model_partition_merge *m, const struct base_slice *versions,
                            size_t n, struct model_deletion covering,
                            struct model_merge_scratch *scratch, struct base_slice *out)
{
    struct base_slice row = versions[0];
    *out = (struct base_slice){0};

    if (n > 1 || !model_deletion_is_none(covering)) {
        base_buf_reset(&scratch->merged);
        BASE_TRY(model_row_merge(versions, n, covering, &scratch->merged));
        if (scratch->merged.len == 0)
            return BASE_OK;
        row = base_buf_view(&scratch->merged);
    }

    if (((row.data[0] & ROW_NEEDS_PURGE) || m->options.purge.drop_filter_count) &&
        !model_simple_is_intact(row, &m->options.purge))
        return purge_row(m, row, scratch, out);
    *out = row;
    return BASE_OK;
}

/* Returns whether a single version of a row is unaffected by deletions, expiry and dropped columns,
 * so that it can be passed through. */
static inline bool can_pass_through(const struct model_partition_merge *m, struct base_slice row,
                                    struct model_deletion covering)
{
    if (row.len < MODEL_ROW_HEAD_LEN || (row.data[0] & ROW_NEEDS_PURGE) ||
        m->options.purge.drop_filter_count)
        return false;
    return model_deletion_is_none(covering) || (!(row.data[0] & MODEL_ROW_OWN_TS) &&
                                                (int64_t)base_get_le64(row.data + 1) > covering.ts);
}

/* Returns whether a single version of a row is only a tombstone, which the merge must return and
 * need not count. */
static inline bool is_kept_tombstone(const struct model_partition_merge *m,
                                     struct base_slice encoded, struct model_deletion covering)
{
    const struct model_merge_options *options = &m->options;
    struct model_row row;
    return options->keep_tombstones && !options->dead && model_deletion_is_none(covering) &&
           encoded.len && encoded.data[0] == MODEL_ROW_DELETION &&
           model_row_decode_slow(encoded, &row) && row.cells.len == 0 &&
           row.deletion.local_s >= options->purge.gc_before_s;
}

/* Like resolve_row_slow(), but passes a single unaffected version through without copying it. */
static int resolve_row(struct model_partition_merge *m, const struct base_slice *versions, size_t n,
                       struct model_deletion covering, struct model_merge_scratch *scratch,
                       struct base_slice *out)
{
    if (BASE_LIKELY(n == 1 && (can_pass_through(m, versions[0], covering) ||
                               is_kept_tombstone(m, versions[0], covering)))) {
        *out = versions[0];
        return BASE_OK;
    }
    for (size_t i = 0; i < n; i++) {
        if (versions[i].len < MODEL_ROW_HEAD_LEN) {
            *out = (struct base_slice){0};
            return BASE_E_CORRUPT;
        }
    }
    const int rc = resolve_row_slow(m, versions, n, covering, scratch, out);
    if (m->options.dropped)
        m->options.dropped->count += out->len == 0;
    return rc;
}

/* Sets `err` for a failure of resolve_row(), and returns `rc`. */
static int report_row_error(const struct model_partition_merge *m, int rc, struct base_err *err)
{
    if (rc != BASE_E_LIMIT || has_too_many_tombstones(m))
        return base_err_set(err, rc, "merge of %zu sources: cannot read row", m->active_count);
    return base_err_set(err, rc,
                        "a row of the partition with token %lld exceeds the limit of %zu MiB; "
                        "delete the row or its largest collection",
                        (long long)model_token_get(m->pkey.data), ROW_LEN_MAX >> 20);
}

/* Items of a partition. */

/* Ends the merge permanently with `rc`, which it returns. */
static int merge_fail(struct model_partition_merge *m, int rc, struct model_item *out)
{
    m->failed = rc;
    *out = (struct model_item){.kind = MODEL_ITEM_END};
    return rc;
}

/* Like merge_fail(), but also sets `err`. */
static int merge_error(struct model_partition_merge *m, struct model_item *out,
                       struct base_err *err, int rc, const char *what)
{
    merge_fail(m, rc, out);
    return base_err_set(err, rc, "merge of %zu sources: %s", m->active_count, what);
}

/* Counts a step of a merge that must be brief. Returns BUSY if that was one too many. */
static inline int take_step(struct model_partition_merge *m, struct model_item *out,
                            struct base_err *err)
{
    if (BASE_LIKELY(!m->options.steps_left) || --m->options.steps_left)
        return BASE_OK;
    return merge_error(m, out, err, BASE_E_BUSY, "the read is not brief");
}

/* Updates the open deletions for a group of markers. Returns false if a marker is inconsistent with
 * its input's open deletion. */
static bool apply_markers(struct model_partition_merge *m, struct model_merge_input *const *group,
                          size_t n)
{
    bool reversed = m->options.reversed;
    for (size_t i = 0; i < n; i++) {
        const struct model_item *item = &group[i]->item;
        if (item->kind != MODEL_ITEM_MARKER ||
            !model_deletion_equal(group[i]->open, reversed ? item->after : item->before))
            return false;
        if (m->options.dropped)
            m->options.dropped->count += !model_deletion_equal(item->before, item->after);
        group[i]->open = reversed ? item->before : item->after;
    }
    m->open = MODEL_DELETION_NONE;
    for (size_t i = 0; i < m->active_count; i++)
        m->open = model_deletion_max(m->open, m->active[i]->open);
    m->covering = model_deletion_max(m->partition_deletion, m->open);
    return true;
}

/* Returns the range deletion, or none if the partition deletion covers it or it can be purged. */
static struct model_deletion get_visible_deletion(struct model_partition_merge *m,
                                                  struct model_deletion open)
{
    const bool supersedes = model_deletion_supersedes(open, m->partition_deletion);
    return !supersedes || merge_can_purge(m, open) ? MODEL_DELETION_NONE : open;
}

/* Counts a marker at which the open deletion changes from `previous_open` to m->open. Returns false
 * if a read of live rows has then passed too many tombstones. */
static bool count_marker(struct model_partition_merge *m, struct model_deletion previous_open)
{
    const int64_t gc_before_s = m->options.purge.gc_before_s;
    const bool is_tombstone =
        !model_deletion_equal(previous_open, m->open) &&
        ((!model_deletion_is_none(previous_open) && previous_open.local_s >= gc_before_s) ||
         (!model_deletion_is_none(m->open) && m->open.local_s >= gc_before_s));

    if (m->options.dead)
        m->options.dead->tombstones += is_tombstone;
    if (!m->options.tombstones || m->options.keep_tombstones)
        return true;
    m->options.tombstones->count += is_tombstone;
    return !has_too_many_tombstones(m) && !must_stop_at(m, (struct base_slice){0});
}

/* Builds the output for an input's `marker`, at which the open deletion changes from
 * `previous_open` to m->open. Returns false if no marker is needed there. */
static bool build_marker(struct model_partition_merge *m, struct model_deletion previous_open,
                         const struct model_item *marker, struct model_item *out)
{
    if (!m->options.keep_tombstones) {
        *out = (struct model_item){.kind = MODEL_ITEM_MARKER,
                                   .ckey = marker->ckey,
                                   .before = MODEL_DELETION_NONE,
                                   .after = MODEL_DELETION_NONE};
        return m->options.keep_empty;
    }

    struct model_deletion old_deletion = get_visible_deletion(m, previous_open),
                          new_deletion = get_visible_deletion(m, m->open);
    if (model_deletion_equal(old_deletion, new_deletion))
        return false;

    bool reversed = m->options.reversed;
    *out = (struct model_item){.kind = MODEL_ITEM_MARKER,
                               .ckey = marker->ckey,
                               .before = reversed ? new_deletion : old_deletion,
                               .after = reversed ? old_deletion : new_deletion};
    return true;
}

/* Returns whether `key` comes before `limit` in reading order. An empty limit is the end. */
static inline bool precedes(const struct model_partition_merge *m, struct base_slice key,
                            struct base_slice limit)
{
    if (!limit.len)
        return true;
    const int c = base_slice_compare(key, limit);
    return m->options.reversed ? c > 0 : c < 0;
}

/* Returns the next key of the queue of rows, or an empty slice. */
static inline struct base_slice peek_queue(const struct model_partition_merge *m)
{
    return m->rows.count ? m->rows.entries[m->rows.count - 1].key : (struct base_slice){0};
}

/* Returns the position up to which no input outside `group` has an item, or an empty slice. */
static inline struct base_slice get_run_limit(const struct model_partition_merge *m)
{
    return m->rows.count && precedes(m, peek_queue(m), m->unopened_from) ? peek_queue(m)
                                                                         : m->unopened_from;
}

/* Asks the only input of `group` for a batch. Its rows need no merging as long as they precede the
 * next key of every other input, because no other version of them exists and `covering` cannot
 * change. */
static int request_batch(struct model_partition_merge *m, struct model_batch_limits limits,
                         struct model_batch *out, struct base_err *err)
{
    struct model_source *input = m->group[0]->src;
    if (!input->ops->batch)
        return BASE_OK;
    limits.purge = &m->options.purge;
    limits.excludes_tombstones |= m->options.tombstones != NULL;
    if (m->covering.ts > limits.deleted_ts)
        limits.deleted_ts = m->covering.ts;
    const struct base_slice run_limit = get_run_limit(m);
    if (!limits.ckey.len || !precedes(m, limits.ckey, run_limit))
        limits.ckey = run_limit;
    return m->failed = input->ops->batch(input, &limits, out, err);
}

/* Skips the dead rows that follow a dropped row in its input, unless the reader needs or counts
 * tombstones. */
static int skip_dead_rows(struct model_partition_merge *m, struct model_item *out,
                          struct base_err *err)
{
    const struct model_batch_limits limits = {
        .deleted_ts = MODEL_TS_NONE, .rows_max = UINT64_MAX, .wants_dead = true};
    if (m->group_count != 1 || m->options.keep_tombstones || m->options.tombstones)
        return BASE_OK;

    for (;;) {
        struct model_batch dead = {0};
        BASE_TRY(take_step(m, out, err));
        const int rc = request_batch(m, limits, &dead, err);
        if (rc != BASE_OK)
            return merge_fail(m, rc, out);
        if (dead.begin == dead.end)
            return BASE_OK;

        if (m->options.dead)
            m->options.dead->tombstones += dead.end - dead.begin;
        if (m->options.dropped) {
            m->options.dropped->count += dead.end - dead.begin;
            m->options.dropped->depends_on_time = true;
        }
    }
}

/* Moves on from the dropped row `out`, which is the last of `dead_run` consecutive ones. */
static inline int pass_dead_row(struct model_partition_merge *m, size_t dead_run,
                                struct model_item *out, struct base_err *err)
{
    if (must_stop_at(m, out->ckey))
        return merge_error(m, out, err, BASE_E_LIMIT, "too many tombstones");
    if (dead_run % DEAD_RUN_INTERVAL == DEAD_RUN_MIN)
        return skip_dead_rows(m, out, err);
    return BASE_OK;
}

/* Returns the next item of a partition that only one input has. Rows are decoded only if needed. */
static int next_single(struct model_partition_merge *m, struct model_item *out,
                       struct base_err *err)
{
    struct model_merge_input *input = m->active[0];
    for (size_t dead_run = 0;;) {
        BASE_TRY(take_step(m, out, err));
        int rc = input->src->ops->next(input->src, out, err);
        if (BASE_UNLIKELY(rc != BASE_OK))
            return merge_fail(m, rc, out);

        if (BASE_LIKELY(out->kind == MODEL_ITEM_ROW)) {
            if (BASE_LIKELY(can_pass_through(m, out->row, m->covering)))
                return BASE_OK;

            struct base_slice row = out->row;
            rc = resolve_row(m, &row, 1, m->covering, &m->rows_scratch, &out->row);
            if (rc != BASE_OK)
                return merge_fail(m, report_row_error(m, rc, err), out);
            if (out->row.len || m->options.keep_empty)
                return BASE_OK;
            BASE_TRY(pass_dead_row(m, ++dead_run, out, err));
        } else if (out->kind == MODEL_ITEM_MARKER) {
            struct model_deletion previous_open = m->open;
            input->item = *out;
            if (!apply_markers(m, &input, 1))
                return merge_error(m, out, err, BASE_E_CORRUPT,
                                   "mismatched range tombstone markers");
            if (!count_marker(m, previous_open))
                return merge_error(m, out, err, BASE_E_LIMIT, "too many tombstones");
            if (build_marker(m, previous_open, &input->item, out))
                return BASE_OK;
        } else {
            if (!model_deletion_is_none(input->open))
                return merge_error(m, out, err, BASE_E_CORRUPT, "unterminated range tombstone");
            m->at_end = true;
            return BASE_OK;
        }
    }
}

/* Queues an input that has been advanced, unless its partition has ended. */
static inline int queue_item(struct model_partition_merge *m, struct model_merge_input *input,
                             struct model_item *out, struct base_err *err)
{
    if (input->item.kind != MODEL_ITEM_END)
        model_merge_queue_put(&m->rows, input, input->item.ckey, m->options.reversed);
    else if (!model_deletion_is_none(input->open))
        return merge_error(m, out, err, BASE_E_CORRUPT, "unterminated range tombstone");
    return BASE_OK;
}

/* Advances the inputs of the last returned item, and makes `group` the inputs that have the next
 * key. An input that leads again is not queued, because keys tend to come in runs. */
static int advance_group(struct model_partition_merge *m, struct model_item *out,
                         struct base_err *err)
{
    for (size_t i = 0; i < m->group_count; i++) {
        struct model_merge_input *input = m->group[i];
        int rc = input->src->ops->next(input->src, &input->item, err);
        if (BASE_UNLIKELY(rc != BASE_OK))
            return merge_fail(m, rc, out);
        if (m->group_count == 1 && input->item.kind == MODEL_ITEM_ROW &&
            precedes(m, input->item.ckey, get_run_limit(m)))
            return BASE_OK;
        BASE_TRY(queue_item(m, input, out, err));
    }

    while (m->unopened_from.len &&
           !(m->rows.count && precedes(m, peek_queue(m), m->unopened_from))) {
        const int rc = m->open_inputs(m, err);
        if (BASE_UNLIKELY(rc != BASE_OK))
            return merge_fail(m, rc, out);
    }

    m->group_count = model_merge_queue_take(&m->rows, m->group);
    return BASE_OK;
}

/* Lets the inputs of the dropped row `ckey` skip what the covering deletion hides. A range deletion
 * lasts at least until the next item of the input that has opened it. */
static void skip_covered_rows(struct model_partition_merge *m, struct base_slice ckey)
{
    struct base_slice position = {0};
    if (!model_deletion_equal(m->covering, m->partition_deletion)) {
        struct model_merge_input **owner = m->active;
        while (!model_deletion_equal((*owner)->open, m->covering))
            owner++;
        position = (*owner)->item.ckey;
        if (!precedes(m, ckey, position))
            return;
    }

    for (size_t i = 0; i < m->group_count; i++) {
        struct model_source *src = m->group[i]->src;
        if (src->ops->skip_covered && src->ops->skip_covered(src, m->covering.ts, position))
            m->group[i]->open = MODEL_DELETION_NONE;
    }
}

/* Returns the next item of a partition that several inputs have. */
static int next_merged(struct model_partition_merge *m, struct model_item *out,
                       struct base_err *err)
{
    for (size_t dead_run = 0;;) {
        BASE_TRY(take_step(m, out, err));
        BASE_TRY(advance_group(m, out, err));

        size_t n = m->group_count;
        if (n == 0) {
            m->at_end = true;
            *out = (struct model_item){.kind = MODEL_ITEM_END};
            return BASE_OK;
        }

        const struct model_item *item = &m->group[0]->item;
        if (BASE_UNLIKELY(item->kind == MODEL_ITEM_MARKER)) {
            struct model_deletion previous_open = m->open;
            if (!apply_markers(m, m->group, n))
                return merge_error(m, out, err, BASE_E_CORRUPT,
                                   "mismatched range tombstone markers");
            if (!count_marker(m, previous_open))
                return merge_error(m, out, err, BASE_E_LIMIT, "too many tombstones");
            if (build_marker(m, previous_open, item, out))
                return BASE_OK;
            continue;
        }

        for (size_t i = 0; i < n; i++) {
            if (m->group[i]->item.kind != MODEL_ITEM_ROW)
                return merge_error(m, out, err, BASE_E_CORRUPT,
                                   "range tombstone marker has the same key as a row");
            m->versions[i] = m->group[i]->item.row;
        }

        *out = (struct model_item){.kind = MODEL_ITEM_ROW, .ckey = item->ckey};
        int rc = resolve_row(m, m->versions, n, m->covering, &m->rows_scratch, &out->row);
        if (BASE_UNLIKELY(rc != BASE_OK))
            return merge_fail(m, report_row_error(m, rc, err), out);
        if (!out->row.len && !model_deletion_is_none(m->covering))
            skip_covered_rows(m, out->ckey);
        if (out->row.len || m->options.keep_empty)
            return BASE_OK;
        BASE_TRY(pass_dead_row(m, ++dead_run, out, err));
    }
}

int model_partition_merge_next(struct model_source *src, struct model_item *out,
                               struct base_err *err)
{
    struct model_partition_merge *m = BASE_CONTAINER(src, struct model_partition_merge, source);
    if (BASE_UNLIKELY(m->failed)) {
        *out = (struct model_item){.kind = MODEL_ITEM_END};
        return base_err_set(err, m->failed, "cannot continue reading after an earlier error");
    }
    if (BASE_UNLIKELY(m->at_end)) {
        *out = (struct model_item){.kind = MODEL_ITEM_END};
        return BASE_OK;
    }
    if (BASE_UNLIKELY(m->has_first)) {
        m->has_first = false;
        *out = m->first;
        return BASE_OK;
    }
    return m->is_single ? next_single(m, out, err) : next_merged(m, out, err);
}

/* If `group` has the input that supplied the last batch, advances and queues its other inputs, so
 * that batches resume directly after a row with several versions. */
static int reduce_group(struct model_partition_merge *m, struct base_err *err)
{
    struct model_item ignored;
    size_t at = 0;
    while (at < m->group_count && m->group[at] != m->batch_input)
        at++;
    if (at == m->group_count)
        return BASE_OK;
    m->group[at] = m->group[0];
    m->group[0] = m->batch_input;
    while (m->group_count > 1) {
        struct model_merge_input *input = m->group[--m->group_count];
        BASE_TRY(m->failed = input->src->ops->next(input->src, &input->item, err));
        BASE_TRY(queue_item(m, input, &ignored, err));
    }
    return BASE_OK;
}

/* Returns true only if the item is a version of a row that cannot make it pass the filter. */
static bool is_rejected(const struct model_item *item, const struct model_rejected_rows *rejected)
{
    struct model_row row;
    struct model_cell cell;
    int more;
    bool holds;
    if (item->kind != MODEL_ITEM_ROW || !model_row_decode(item->row, &row))
        return false;
    for (struct model_cells it = model_cells_begin(&row);
         (more = model_cells_next(&it, &cell)) > 0;)
        if (cell.column >= rejected->column)
            return cell.column > rejected->column || !model_cell_is_live(&cell) ||
                   (rejected->test(rejected->ctx, cell.value, &holds) == BASE_OK && !holds);
    return more == 0;
}

/* Discards the queued rows up to rejected->last_ckey, as long as all their versions fail the
 * filter. The only versions that this exposes are the rejected rows, which fail it too. An input
 * that is denser than the block is better read in batches of its own, so the work is limited. */
static int discard_rejected_rows(struct model_partition_merge *m,
                                 const struct model_rejected_rows *rejected, struct base_err *err)
{
    for (uint32_t left = rejected->count / 4 + 1;
         left && !precedes(m, rejected->last_ckey, peek_queue(m)); left--) {
        size_t at = m->rows.count;
        do {
            if (!is_rejected(&m->rows.entries[--at].input->item, rejected))
                return BASE_OK;
        } while (at > 0 && m->rows.entries[at - 1].ties);
        m->group_count += model_merge_queue_take(&m->rows, m->group + 1);
        BASE_TRY(reduce_group(m, err));
    }
    return BASE_OK;
}

/* Passes the request to an input of the last item. */
int model_partition_merge_batch(struct model_source *src, const struct model_batch_limits *limits,
                                struct model_batch *out, struct base_err *err)
{
    struct model_partition_merge *m = BASE_CONTAINER(src, struct model_partition_merge, source);
    *out = (struct model_batch){0};
    if (m->failed || m->at_end || m->has_first || limits->purge)
        return BASE_OK;

    if (limits->rejected) {
        if (m->options.tombstones || m->group_count != 1 || m->group[0] != m->batch_input)
            return BASE_OK;
        if (limits->rejected->block)
            BASE_TRY(discard_rejected_rows(m, limits->rejected, err));
    }

    if (m->group_count > 1)
        BASE_TRY(reduce_group(m, err));
    if (m->group_count == 1)
        BASE_TRY(request_batch(m, *limits, out, err));
    if (out->begin < out->end)
        m->batch_input = m->group[0];
    return BASE_OK;
}

/* Partitions. */

static int merge_static_rows(struct model_partition_merge *m, struct model_partition *out,
                             struct base_err *err)
{
    size_t n = 0;
    for (size_t i = 0; i < m->active_count; i++) {
        if (m->active[i]->partition.static_row.len)
            m->versions[n++] = m->active[i]->partition.static_row;
    }
    if (BASE_LIKELY(n == 0))
        return BASE_OK;
    int rc =
        resolve_row(m, m->versions, n, m->partition_deletion, &m->static_scratch, &out->static_row);
    return rc == BASE_OK ? rc : report_row_error(m, rc, err);
}

/* Sets the partition's deletion and static row. Sets `at_end` if the partition is to be skipped. */
__attribute__((noinline)) static int
resolve_header(struct model_partition_merge *m, struct model_partition *out, struct base_err *err)
{
    if (m->options.keep_tombstones && !merge_can_purge(m, m->partition_deletion))
        out->deletion = m->partition_deletion;
    if (!model_deletion_is_none(m->partition_deletion) && must_stop_at(m, (struct base_slice){0}))
        return base_err_set(err, BASE_E_LIMIT, "too many tombstones");
    BASE_TRY(merge_static_rows(m, out, err));

    if (!m->options.keep_tombstones || m->options.keep_empty ||
        !model_deletion_is_none(out->deletion) || out->static_row.len)
        return BASE_OK;
    BASE_TRY(model_partition_merge_next(&m->source, &m->first, err));
    m->has_first = !m->at_end;
    return BASE_OK;
}

int model_partition_merge_enter(struct model_partition_merge *m, struct base_slice pkey,
                                struct model_partition *out, struct base_err *err)
{
    bool has_static_row = false;
    m->pkey = pkey;
    m->partition_deletion = m->open = MODEL_DELETION_NONE;
    m->purgeable_known = m->has_first = m->at_end = false;
    m->is_single = m->active_count == 1 && !m->unopened_from.len;
    m->rows.count = 0;
    m->group_count = m->active_count;
    m->batch_input = NULL;

    for (size_t i = 0; i < m->active_count; i++) {
        struct model_merge_input *input = m->group[i] =
            m->active[i]; /* each must fetch its first item */
        m->partition_deletion =
            model_deletion_max(m->partition_deletion, input->partition.deletion);
        input->open = MODEL_DELETION_NONE;
        has_static_row |= input->partition.static_row.len > 0;
    }
    m->covering = m->partition_deletion;

    *out = (struct model_partition){.pkey = pkey, .deletion = MODEL_DELETION_NONE};
    if (BASE_LIKELY(!m->options.keep_tombstones && !has_static_row &&
                    model_deletion_is_none(m->partition_deletion)))
        return BASE_OK;

    m->failed = resolve_header(m, out, err);
    if (m->failed || m->at_end)
        *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    return m->failed;
}

int model_partition_merge_add(struct model_partition_merge *m, struct model_merge_input *input,
                              struct base_err *err)
{
    BASE_ASSERT(m->active_count < m->input_cap && !m->is_single);
    m->active[m->active_count++] = input;
    input->open = MODEL_DELETION_NONE;

    BASE_TRY(input->src->ops->next(input->src, &input->item, err));
    return queue_item(m, input, &(struct model_item){0}, err);
}

/* Memory. */

void model_partition_merge_init(struct model_partition_merge *m, const struct model_source_ops *ops)
{
    *m = (struct model_partition_merge){.source.ops = ops, .at_end = true};
    base_buf_init(&m->rows_scratch.merged, ROW_LEN_MAX);
    base_buf_init(&m->rows_scratch.purged, ROW_LEN_MAX);
    base_buf_init(&m->static_scratch.merged, ROW_LEN_MAX);
    base_buf_init(&m->static_scratch.purged, ROW_LEN_MAX);
}

void model_partition_merge_fini(struct model_partition_merge *m)
{
    free(m->inputs);
    base_buf_fini(&m->rows_scratch.merged);
    base_buf_fini(&m->rows_scratch.purged);
    base_buf_fini(&m->static_scratch.merged);
    base_buf_fini(&m->static_scratch.purged);
}

/* Replaces the arrays, which share one allocation, by ones for at least `n` inputs. */
__attribute__((noinline)) static int grow_arrays(struct model_partition_merge *m, size_t n)
{
    const size_t cap = n < 8 ? 8 : n + n / 2;
    free(m->inputs);
    m->inputs = calloc(cap, sizeof *m->inputs + sizeof *m->rows.entries + sizeof *m->active +
                                sizeof *m->group + sizeof *m->versions);
    m->input_cap = m->inputs ? cap : 0;
    if (!m->inputs)
        return BASE_E_NOMEM;

    m->rows.entries = (void *)(m->inputs + cap);
    m->active = (void *)(m->rows.entries + cap);
    m->group = m->active + cap;
    m->versions = (void *)(m->group + cap);
    return BASE_OK;
}

int model_partition_merge_reset(struct model_partition_merge *m, size_t input_count,
                                const struct model_merge_options *options)
{
    m->failed = BASE_OK;
    m->at_end = true;
    m->active_count = m->unopened_from.len = 0;

    /* A merge of live rows drops all tombstones, so `gc_before_s` only decides which ones count. */
    m->options = *options;
    if (options->tombstones && !options->keep_tombstones &&
        options->purge.gc_before_s < options->tombstones->counts_from_s)
        m->options.purge.gc_before_s = options->tombstones->counts_from_s;

    return BASE_LIKELY(input_count <= m->input_cap) ? BASE_OK : grow_arrays(m, input_count);
}
