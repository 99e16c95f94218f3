/* The use of the cache of dead ranges by one read (lsm/dead_ranges/tracker.h).
 *
 * A read of a partition that is not in the cache only counts the rows that the merge drops, and
 * admits the partition if there are many. Later reads are watched. The gap between two consecutive
 * live rows is then a dead range, which is reported if the merge had to drop enough rows in it. */
#include "lsm/dead_ranges/tracker.h"

#include "model/columnar/columnar.h"
#include "model/type/key.h"

enum {
    ADMIT_ROWS = 32, /* dropped rows that admit a partition */
    /* Dropped rows that make a gap worth reporting. The gap before the first row costs no extra
     * seek, and every read with a LIMIT passes it. */
    FIRST_GAP_ROWS = 8,
    OTHER_GAP_ROWS = 64,
    KEEP_BYTES_MAX = 64 << 10, /* largest buffer of keys that is kept for the next read */
};

void lsmi_dead_tracker_init(struct lsmi_dead_tracker *t)
{
    *t = (struct lsmi_dead_tracker){.threshold = UINT64_MAX};
    lsmi_dead_watch_init(&t->watch);
    lsmi_range_set_init(&t->known);
    lsmi_range_set_init(&t->scratch);
    struct base_buf *buffers[] = {&t->gap_start, &t->start, &t->end, &t->batch_key, &t->keys};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_init(buffers[i], SIZE_MAX);
}

void lsmi_dead_tracker_fini(struct lsmi_dead_tracker *t)
{
    lsmi_dead_watch_fini(&t->watch);
    lsmi_range_set_fini(&t->known);
    lsmi_range_set_fini(&t->scratch);
    struct base_buf *buffers[] = {&t->gap_start, &t->start, &t->end, &t->batch_key, &t->keys};
    for (size_t i = 0; i < BASE_COUNT(buffers); i++)
        base_buf_fini(buffers[i]);
    free(t->slices);
}

void lsmi_dead_tracker_end(struct lsmi_dead_tracker *t)
{
    if (t->threshold == UINT64_MAX)
        return;
    t->threshold = UINT64_MAX;
    lsmi_dead_watch_close(&t->watch);
    base_buf_free_if_large(&t->keys, KEEP_BYTES_MAX);
}

/* Sets `out` to the position of the lower or upper bound of the read's only slice. */
static bool get_slice_bound(const struct lsmi_dead_tracker *t, bool is_upper, struct base_buf *out)
{
    const struct model_range slice = lsmi_range_fill_bounds(t->cmd->slices.ranges[0]);
    return is_upper ? model_position_set(out, slice.hi, MODEL_KEY_AFTER)
                    : model_position_set(out, slice.lo, MODEL_KEY_BEFORE);
}

static bool admits_partition(const struct lsmi_dead_tracker *t)
{
    return t->collects_keys || (t->cmd->agreement && t->cmd->agreement->gap_hash);
}

bool lsmi_dead_tracker_begin(struct lsmi_dead_tracker *t, struct lsmi_dead_cache *cache,
                             const struct model_read *cmd)
{
    const struct model_range *slice = cmd->slices.ranges;
    if (!cmd->pkey.len || cmd->slices.count != 1 ||
        (slice->lo.len && slice->hi.len && base_slice_compare(slice->lo, slice->hi) >= 0))
        return false;
    t->dropped = (struct model_dropped){0};
    t->threshold = ADMIT_ROWS;
    t->cache = cache;
    t->cmd = cmd;
    t->collects_keys = cmd->precedes_deletion && !cmd->reversed;
    return admits_partition(t) || lsmi_dead_cache_may_have(cache, cmd->table_id, cmd->pkey);
}

/* Implements model_agreement.agree. */
static void report_agreement(void *ctx)
{
    struct lsmi_dead_tracker *t = ctx;
    const struct model_agreement *agreement = t->cmd->agreement;
    if (t->watch.shard && get_slice_bound(t, false, &t->start) && get_slice_bound(t, true, &t->end))
        lsmi_dead_watch_report_dead(
            &t->watch, (struct model_range){base_buf_view(&t->start), base_buf_view(&t->end)},
            agreement->dropped.depends_on_time ? t->cmd->now_s : INT64_MIN, agreement->scope);
}

/* Reduces the known ranges to those that the read may omit, and lists them for its reader. Returns
 * false if memory runs out. */
static bool list_omissions(struct lsmi_dead_tracker *t)
{
    struct model_agreement *agreement = t->cmd->agreement;
    const bool reversed = t->cmd->reversed;
    if (!get_slice_bound(t, false, &t->start) || !get_slice_bound(t, true, &t->end))
        return false;

    const struct model_range excluded[] = {{model_position_first, base_buf_view(&t->start)},
                                           {base_buf_view(&t->end), model_position_last},
                                           {reversed ? model_position_first : agreement->upto,
                                            reversed ? agreement->upto : model_position_last}};
    for (size_t i = 0; i < BASE_COUNT(excluded); i++)
        lsmi_range_set_subtract(&t->known, excluded[i], &t->scratch);

    struct model_range ranges[LSMI_RANGE_SET_MAX];
    struct base_reader in = base_reader(base_buf_view(&t->known.bytes));
    size_t count = 0;
    while (count < t->known.count && lsmi_range_set_next(&in, &ranges[count]))
        count++;
    for (size_t i = 0; i < count; i++) {
        const struct model_range range = ranges[reversed ? count - 1 - i : i];
        base_buf_add_bytes(agreement->omissions, reversed ? range.hi : range.lo);
        base_buf_add_bytes(agreement->omissions, reversed ? range.lo : range.hi);
    }

    agreement->agree = report_agreement;
    agreement->ctx = t;
    return base_buf_end_or_undo(agreement->omissions, 0) == BASE_OK;
}

bool lsmi_dead_tracker_watch(struct lsmi_dead_tracker *t, struct model_range uncommitted)
{
    const struct lsmi_dead_query query = {.table_id = t->cmd->table_id,
                                          .pkey = t->cmd->pkey,
                                          .now_s = t->cmd->now_s,
                                          .uncommitted = uncommitted,
                                          .admits = admits_partition(t),
                                          .scope =
                                              t->cmd->agreement ? t->cmd->agreement->scope : 0};
    if (!get_slice_bound(t, t->cmd->reversed, &t->gap_start) ||
        !lsmi_dead_watch_open(&t->watch, t->cache, &query, &t->known))
        return false;
    if (!query.scope) /* the merge of a read with an agreement does not count in t->dropped */
        t->threshold = 0;
    t->has_row = false;
    t->ts_max = INT64_MAX;
    base_buf_reset(&t->keys);
    return true;
}

const struct model_read *lsmi_dead_tracker_narrow(struct lsmi_dead_tracker *t)
{
    /* list_omissions() cuts ranges only at the ends, so it adds none. */
    if (base_array_reserve((void **)&t->slices, &t->slice_cap, t->known.count + 1,
                           sizeof *t->slices) != BASE_OK ||
        (t->cmd->agreement && !list_omissions(t)) || t->known.count == 0)
        return t->cmd;

    t->narrowed = *t->cmd;
    t->narrowed.slices.ranges = t->slices;
    t->narrowed.slices.count =
        lsmi_ranges_exclude(base_buf_view(&t->known.bytes), t->cmd->slices.ranges[0], t->slices);
    return &t->narrowed;
}

/* Returns the time from which the rows that the read has dropped are dead. */
static int64_t get_dead_from_s(const struct lsmi_dead_tracker *t)
{
    return t->dropped.depends_on_time ? t->cmd->now_s : INT64_MIN;
}

/* Sets t->end to the position just before a live row in reading order, or just after a dead item,
 * where the next page begins. */
static bool set_end(struct lsmi_dead_tracker *t, const struct model_item *item)
{
    const bool reversed = t->cmd->reversed, is_dead = item->row.len == 0;
    return item->kind == MODEL_ITEM_END
               ? get_slice_bound(t, !reversed, &t->end)
               : model_position_set(&t->end, item->ckey,
                                    reversed != is_dead ? MODEL_KEY_AFTER : MODEL_KEY_BEFORE);
}

/* Reports the gap between the last live row and `item`. */
static void report_gap(struct lsmi_dead_tracker *t, const struct model_item *item)
{
    if (!set_end(t, item))
        return;
    const struct base_slice start = base_buf_view(&t->gap_start), end = base_buf_view(&t->end);
    lsmi_dead_watch_report_dead(&t->watch,
                                t->cmd->reversed ? (struct model_range){end, start}
                                                 : (struct model_range){start, end},
                                get_dead_from_s(t), 0);
}

/* Ends the collection, and reports its keys as the live rows from the start of the slice up to
 * t->end, if that could be set. */
static void report_keys(struct lsmi_dead_tracker *t, bool has_end)
{
    t->collects_keys = false;
    if (t->keys.len == 0 || !has_end || !get_slice_bound(t, false, &t->start))
        return;
    const struct lsmi_live_rows rows = {.range = {base_buf_view(&t->start), base_buf_view(&t->end)},
                                        .keys = base_buf_view(&t->keys),
                                        .ts_max = t->ts_max,
                                        .from_s = get_dead_from_s(t)};
    lsmi_dead_watch_report_live(&t->watch, &rows);
}

/* Adds a live row to the collected keys. If that is impossible, the collection ends before it. */
static void collect_key(struct lsmi_dead_tracker *t, struct base_slice ckey)
{
    if (t->keys.len + ckey.len >= lsmi_dead_watch_get_keys_max(&t->watch) ||
        base_buf_put_bytes(&t->keys, ckey) != BASE_OK)
        report_keys(t, model_position_set(&t->end, ckey, MODEL_KEY_BEFORE));
}

void lsmi_dead_tracker_observe(struct lsmi_dead_tracker *t, const struct model_item *item)
{
    if (!t->watch.shard) {
        lsmi_dead_cache_admit(t->cache, t->cmd->table_id, t->cmd->pkey);
        lsmi_dead_tracker_end(t);
        return;
    }

    const bool is_end = item->kind == MODEL_ITEM_END || item->row.len == 0;
    if (t->dropped.count >= (t->has_row ? OTHER_GAP_ROWS : FIRST_GAP_ROWS))
        report_gap(t, item);
    if (t->collects_keys && is_end)
        report_keys(t, set_end(t, item));
    else if (t->collects_keys)
        collect_key(t, item->ckey);

    t->dropped.count = 0;
    t->has_row = true;
    if (is_end || !model_position_set(&t->gap_start, item->ckey,
                                      t->cmd->reversed ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER))
        lsmi_dead_tracker_end(t);
}

/* Returns the key of a row of the batch. For a block, t->batch_key must begin with its prefix. */
static struct base_slice get_batch_key(struct lsmi_dead_tracker *t, const struct model_batch *batch,
                                       uint32_t row)
{
    return batch->block ? model_columnar_get_ckey(batch->block, row, t->batch_key.data)
                        : batch->rows[row].ckey;
}

void lsmi_dead_tracker_observe_batch(struct lsmi_dead_tracker *t, const struct model_batch *batch)
{
    if (t->threshold > 0) /* the read is not watched */
        return;

    const struct model_columnar *block = batch->block;
    const bool reversed = t->cmd->reversed;
    t->has_row = true;
    base_buf_reset(&t->batch_key);
    if (block &&
        (base_buf_reserve(&t->batch_key, model_columnar_get_ckey_capacity(block)) != BASE_OK ||
         base_buf_put_slice(&t->batch_key, block->ckey_prefix) != BASE_OK)) {
        lsmi_dead_tracker_end(t);
        return;
    }

    for (uint32_t row = batch->begin; t->collects_keys && row < batch->end; row++)
        collect_key(t, get_batch_key(t, batch, row));

    const struct base_slice last =
        get_batch_key(t, batch, block && reversed ? batch->begin : batch->end - 1);
    if (!model_position_set(&t->gap_start, last, reversed ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER))
        lsmi_dead_tracker_end(t);
}
