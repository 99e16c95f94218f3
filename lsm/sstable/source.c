/* Partition iterator over an SSTable. It implements the source interface of model/row/merge.h on
 * top of lsm/sstable/cursor.h.
 *
 * A block that begins inside a partition repeats the partition tombstone, the open range tombstone
 * and whether there is a static row. Iteration can therefore start at any block that the index
 * leads to.
 *
 * A slice's "near" bound is the one at which reading starts, and its "far" bound the one at which
 * it ends. A marker is a bound of a range tombstone, and carries the deletions in effect before and
 * after it. Range tombstones are clipped to each slice by generating markers at its bounds.
 *
 * Partitions in the SSTable's hidden ranges (hidden.h) are skipped.
 *
 * Invariants while a partition is open:
 *  1. The partition is at index `part` in `data`, `head` is its record there, and `ckey` begins
 *     with its prefix.
 *  2. `open` is the range tombstone in effect just before `row`.
 *  3. `target` may be used as scratch between slices. `pkey` is the partition's key. */
#include "lsm/sstable/block_map.h"
#include "lsm/sstable/cursor.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/hidden.h"
#include "lsm/sstable/outline.h"
#include "model/row/read.h"
#include "model/row/span.h"

enum {
    KEY_CAPACITY_MIN = 4096,      /* base_array_grow() doubles it */
    COLUMNAR_PREFETCH_LINES = 20, /* a parsed block of a few columns */
};

static struct lsmi_sst_source *to_sst_source(struct model_source *src)
{
    return BASE_CONTAINER(src, struct lsmi_sst_source, source);
}

/* Records a failure, after which every call on the source fails. */
static int record_failure(struct lsmi_sst_cursor *c, int rc)
{
    c->failed = rc;
    return rc;
}

static int fail_after_earlier_error(const struct lsmi_sst_cursor *c, struct base_err *err)
{
    return base_err_set(err, c->failed,
                        "sstable %s: cannot continue reading after an earlier error", c->sst->path);
}

/* Returns `rc`, the result of filling a buffer, and describes it in `err` if it is an error. */
static inline int explain(const struct lsmi_sst_cursor *c, int rc, struct base_err *err)
{
    if (BASE_LIKELY(rc == BASE_OK))
        return rc;
    return base_err_set(err, rc, "sstable %s: read: %s", c->sst->path, base_err_describe(rc));
}

static int fail_corrupt(const struct lsmi_sst_cursor *c, const char *what, struct base_err *err)
{
    int rc = lsmi_sst_fail_corrupt(c->sst, "data block", c->data->offset, what, err);
    if (!c->is_mapped)
        return lsmi_cursor_report_corruption(c, 1, rc, err);

    const int64_t token = model_token_get(c->pkey.data);
    lsmi_sst_report_corruption(c->sst, token, token, err);
    return rc;
}

/* Positioning within a partition. */

/* Makes partition `part` of the current block the current partition. */
static inline int select_partition(struct lsmi_sst_cursor *c, uint32_t part, struct base_err *err)
{
    const size_t size = lsmi_block_item_capacity(c->data);
    if (BASE_UNLIKELY(size > c->ckey_cap) &&
        base_array_grow((void **)&c->ckey, &c->ckey_cap,
                        size < KEY_CAPACITY_MIN ? KEY_CAPACITY_MIN : size, 1) != BASE_OK)
        return explain(c, BASE_E_NOMEM, err);
    c->part = part;
    lsmi_block_get_partition(c->data, part, &c->head);
    memcpy(c->ckey, c->head.ckey_prefix.data, c->head.ckey_prefix.len);
    return BASE_OK;
}

static bool continues_in_next_block(const struct lsmi_sst_cursor *c)
{
    return c->part + 1 == c->data->keys.count && lsmi_block_continues(c->data);
}

/* Prefetches the descriptions of a columnar block's vectors, which refer to each other. */
__attribute__((always_inline)) static inline void prefetch_columnar(const struct lsmi_block *b)
{
    for (uintptr_t line = 0; b->columnar && line < COLUMNAR_PREFETCH_LINES; line++)
        __builtin_prefetch((const void *)((uintptr_t)b->columnar + 64 * line));
}

/* Prefetches the next block, and the cache's slot for the one after it. */
static void prefetch_next_blocks(const struct lsmi_sst_cursor *c)
{
    const struct lsmi_sst_path_entry *leaf = &c->path[0];
    struct lsmi_cache *cache = lsmi_sst_get_cache(c->sst, 0);
    for (uint32_t ahead = 2; cache && ahead > 0 && leaf->at + ahead < leaf->block->keys.count;
         ahead--) {
        uint64_t offset;
        uint32_t len;
        lsmi_index_child(leaf->block, leaf->at + ahead, &offset, &len);
        lsmi_cache_prefetch(cache, c->sst->file_no, offset, ahead == 1);
    }
}

/* Moves to the adjacent block of the same partition. */
static int move_within_partition(struct lsmi_sst_cursor *c, int direction, struct base_err *err)
{
    bool moved, equal;
    BASE_TRY(lsmi_cursor_move(c, direction, &moved, err));
    if (!moved)
        return fail_corrupt(c, "missing continuation block for partition", err);
    prefetch_columnar(c->data);
    if (direction > 0 && !c->scan)
        prefetch_next_blocks(c);
    uint32_t at = lsmi_block_find_partition(c->data, c->pkey, &equal);
    if (!equal || (direction > 0 && at != 0))
        return fail_corrupt(c, "partition does not continue in the adjacent block", err);
    BASE_TRY(select_partition(c, at, err));
    if (direction > 0 ? !c->head.continued : !continues_in_next_block(c))
        return fail_corrupt(c, "inconsistent partition continuation flags", err);
    return BASE_OK;
}

/* Seeks through the index to the block of this partition to which `ckey` belongs. With `past` and
 * an empty `ckey`, that is the partition's last block. */
static int seek_within_partition(struct lsmi_sst_cursor *c, struct base_slice ckey, bool past,
                                 struct base_err *err)
{
    bool equal;
    BASE_TRY(explain(c, lsmi_cursor_set_target(c, c->pkey, ckey, past), err));
    BASE_TRY(lsmi_cursor_seek(c, base_buf_view(&c->target), err));
    uint32_t at = lsmi_block_find_partition(c->data, c->pkey, &equal);
    if (!equal)
        return fail_corrupt(c, "the index points to a block that does not contain the partition",
                            err);
    return select_partition(c, at, err);
}

/* Returns the range tombstone in effect just before `row`. */
static struct model_deletion tombstone_open_before(const struct lsmi_sst_cursor *c, uint32_t row)
{
    while (c->head.has_markers && row-- > c->head.row_begin)
        if (lsmi_block_is_marker(c->data, row))
            return lsmi_block_get_deletion_after(c->data, row);
    return c->head.open;
}

/* Slices. */

static const struct model_range *current_slice(const struct lsmi_sst_cursor *c)
{
    return &c->cmd->slices.ranges[c->slice];
}

/* Advances to the next slice in reading order, if there is one. */
static void next_slice(struct lsmi_sst_cursor *c)
{
    c->phase = LSMI_SLICE_ENTER;
    c->is_at_start_block = false;
    if (c->cmd->reversed ? c->slice == 0 : c->slice + 1 == c->cmd->slices.count)
        c->phase = LSMI_SLICE_NONE;
    else
        c->slice += c->cmd->reversed ? (size_t)-1 : 1;
}

/* Generates a marker at a slice bound. If the bound is a row's key, the marker is placed before the
 * row for a lower bound (`lo`) and after it for an upper bound. `open` is the range tombstone on
 * the side that faces into the slice. */
static int make_bound_marker(struct lsmi_sst_cursor *c, struct base_slice bound, bool lo,
                             struct model_deletion open, struct model_item *out,
                             struct base_err *err)
{
    BASE_ASSERT(bound.len > 0);
    BASE_TRY(explain(c, base_buf_set(&c->bound, bound), err));
    uint8_t *position = &c->bound.data[c->bound.len - 1];
    if (*position == MODEL_KEY_AT)
        *position = lo ? MODEL_KEY_BEFORE : MODEL_KEY_AFTER;
    *out = (struct model_item){MODEL_ITEM_MARKER, base_buf_view(&c->bound),
                               .before = lo ? MODEL_DELETION_NONE : open,
                               .after = lo ? open : MODEL_DELETION_NONE};
    return BASE_OK;
}

/* Sets c->stop to the row of the current block at which the slice ends in reading order. */
static void set_stop(struct lsmi_sst_cursor *c)
{
    const struct model_range *slice = current_slice(c);
    if (c->cmd->reversed)
        c->stop = slice->lo.len ? lsmi_block_find_row(c->data, &c->head, slice->lo, false)
                                : c->head.row_begin;
    else
        c->stop = slice->hi.len ? lsmi_block_find_row(c->data, &c->head, slice->hi, true)
                                : c->head.row_end;
}

/* Moves to the adjacent block if, given its far bound, the slice may continue there. Sets *crossed
 * if it moved. */
static int cross_block_boundary(struct lsmi_sst_cursor *c, bool *crossed, struct base_err *err)
{
    bool reversed = c->cmd->reversed;
    int direction = reversed ? -1 : 1;
    struct base_slice far = reversed ? current_slice(c)->lo : current_slice(c)->hi;
    *crossed = false;
    if (reversed ? !c->head.continued : !continues_in_next_block(c))
        return BASE_OK;

    if (far.len) {
        BASE_TRY(explain(c, lsmi_cursor_set_target(c, c->pkey, far, false), err));
        if (!lsmi_cursor_neighbour_may_hold(c, direction))
            return BASE_OK;
    }

    BASE_TRY(move_within_partition(c, direction, err));
    c->row = reversed ? c->head.row_end : c->head.row_begin;
    set_stop(c);
    *crossed = true;
    return BASE_OK;
}

/* Moves to the block that contains the slice's near bound and positions `row` there. */
static int seek_slice_start(struct lsmi_sst_cursor *c, struct base_slice near, struct base_err *err)
{
    bool reversed = c->cmd->reversed, crossed;
    for (;;) {
        if (near.len)
            c->row = lsmi_block_find_row(c->data, &c->head, near, reversed);
        else
            c->row = reversed ? c->head.row_end : c->head.row_begin;

        bool is_in_other_block;
        if (near.len)
            is_in_other_block = (c->row == c->head.row_end && continues_in_next_block(c)) ||
                                (reversed && c->row == c->head.row_begin && c->head.continued);
        else
            is_in_other_block = reversed ? continues_in_next_block(c) : c->head.continued;
        if (!is_in_other_block || c->is_at_start_block)
            break;
        c->is_at_start_block = true;
        BASE_TRY(seek_within_partition(c, near, reversed && near.len == 0, err));
    }

    set_stop(c);
    c->open = tombstone_open_before(c, c->row);

    /* The first entry may be in an adjacent block. Move there so that a marker exactly at the bound
     * is not missed. */
    while (c->row == (reversed ? c->head.row_begin : c->head.row_end)) {
        BASE_TRY(cross_block_boundary(c, &crossed, err));
        if (!crossed)
            break;
    }
    return BASE_OK;
}

/* Begins a slice. Sets *emitted if *out is a marker for a range tombstone that is open at the near
 * bound. */
static int enter_slice(struct lsmi_sst_cursor *c, struct model_item *out, bool *emitted,
                       struct base_err *err)
{
    struct model_range slice = *current_slice(c);
    const bool reversed = c->cmd->reversed;
    if (BASE_UNLIKELY(c->skipped_to.len))
        *(reversed ? &slice.hi : &slice.lo) = c->skipped_to;
    const struct base_slice near = reversed ? slice.hi : slice.lo;
    c->skipped_to.len = 0;
    *emitted = false;

    int width = slice.lo.len && slice.hi.len ? base_slice_compare(slice.hi, slice.lo) : 1;
    if (width < 0 || (width == 0 && slice.lo.data[slice.lo.len - 1] != MODEL_KEY_AT)) {
        next_slice(c); /* the slice is empty */
        return BASE_OK;
    }

    BASE_TRY(seek_slice_start(c, near, err));
    c->phase = LSMI_SLICE_ROWS;
    if (near.len == 0)
        return BASE_OK;

    uint32_t first = reversed ? c->row - 1 : c->row;
    bool any = reversed ? c->row > c->head.row_begin : c->row < c->head.row_end;
    if (any && lsmi_block_is_marker(c->data, first)) {
        lsmi_block_get_item(c->data, first, c->ckey, c->head.ckey_prefix.len, out);
        /* A stored marker lies exactly at the bound. Skip it, and keep only its deletion on the
         * side that faces into the slice, which the generated marker then opens. */
        if (base_slice_equal(out->ckey, near)) {
            c->open = reversed ? out->before : out->after;
            c->row = reversed ? first : first + 1;
        }
    }

    if (model_deletion_is_none(c->open))
        return BASE_OK;
    *emitted = true;
    return make_bound_marker(c, near, !reversed, c->open, out, err);
}

/* Ends a slice, emitting a marker that closes any range tombstone open at the far bound. */
static int leave_slice(struct lsmi_sst_cursor *c, struct model_item *out, bool *emitted,
                       struct base_err *err)
{
    bool reversed = c->cmd->reversed;
    struct base_slice far = reversed ? current_slice(c)->lo : current_slice(c)->hi;
    struct model_deletion open = c->open;
    *emitted = !model_deletion_is_none(open);
    c->open = MODEL_DELETION_NONE;
    next_slice(c);
    if (!*emitted)
        return BASE_OK;
    if (far.len == 0)
        return fail_corrupt(c, "unterminated range tombstone", err);
    return make_bound_marker(c, far, reversed, open, out, err);
}

/* Updates the open range tombstone for a marker inside the slice. If the marker lies exactly at the
 * far bound, its deletion on the side outside the slice is cleared, so that it only closes a
 * tombstone. Returns false if that leaves nothing to emit. */
static bool track_marker(struct lsmi_sst_cursor *c, struct model_item *item)
{
    bool reversed = c->cmd->reversed;
    struct base_slice far = reversed ? current_slice(c)->lo : current_slice(c)->hi;
    if (far.len && base_slice_equal(item->ckey, far)) {
        struct model_deletion *outside = reversed ? &item->before : &item->after;
        *outside = c->open = MODEL_DELETION_NONE;
        return !model_deletion_is_none(reversed ? item->after : item->before);
    }
    c->open = reversed ? item->before : item->after;
    return true;
}

/* Returns whether the slice has further items in the current block. */
static inline bool has_row_in_block(const struct lsmi_sst_cursor *c)
{
    return c->cmd->reversed ? c->row > c->stop : c->row < c->stop;
}

/* Returns the next row or marker of the current partition, or MODEL_ITEM_END. */
static int source_next(struct model_source *src, struct model_item *out, struct base_err *err)
{
    struct lsmi_sst_cursor *c = to_sst_source(src)->cursor;
    bool emitted = false;
    int rc = BASE_OK;
    while (c->state == LSMI_SST_PARTITION && !c->failed) {
        if (BASE_LIKELY(c->phase == LSMI_SLICE_ROWS)) {
            if (BASE_LIKELY(has_row_in_block(c))) {
                uint32_t row = c->cmd->reversed ? --c->row : c->row++;
                lsmi_block_get_item(c->data, row, c->ckey, c->head.ckey_prefix.len, out);
                if (BASE_LIKELY(out->kind == MODEL_ITEM_ROW) || track_marker(c, out))
                    return BASE_OK;
                continue;
            }

            bool crossed = false;
            if (c->stop == (c->cmd->reversed ? c->head.row_begin : c->head.row_end))
                rc = cross_block_boundary(c, &crossed, err);
            if (!rc && !crossed)
                c->phase = LSMI_SLICE_LEAVE;
        } else if (c->phase == LSMI_SLICE_ENTER) {
            rc = enter_slice(c, out, &emitted, err);
        } else if (c->phase == LSMI_SLICE_LEAVE) {
            rc = leave_slice(c, out, &emitted, err);
        } else {
            break;
        }

        if (rc) {
            *out = (struct model_item){.kind = MODEL_ITEM_END};
            return record_failure(c, rc);
        }
        if (emitted)
            return BASE_OK;
    }

    *out = (struct model_item){.kind = MODEL_ITEM_END};
    return c->failed ? fail_after_earlier_error(c, err) : BASE_OK;
}

/* A scan does not skip, because source_gather() needs the partition's last block. */
static bool source_skip_covered(struct model_source *src, int64_t deleted_ts,
                                struct base_slice position)
{
    struct lsmi_sst_cursor *c = to_sst_source(src)->cursor;
    if (!c->cmd->pkey.len || c->sst->info.ts_max >= deleted_ts)
        return false;

    c->phase = position.len ? LSMI_SLICE_ENTER : LSMI_SLICE_NONE;
    c->skipped_to = position;
    c->is_at_start_block = false;
    return true;
}

/* Returns the next rows of the slice as a batch if they are in a columnar block. Such a block has
 * no markers, so `open` does not change. */
static int source_batch(struct model_source *src, const struct model_batch_limits *limits,
                        struct model_batch *out, struct base_err *err)
{
    struct lsmi_sst_cursor *c = to_sst_source(src)->cursor;
    const bool reversed = c->cmd->reversed;
    *out = (struct model_batch){0};
    if (c->state != LSMI_SST_PARTITION || c->failed || c->phase != LSMI_SLICE_ROWS)
        return BASE_OK;

    if (!has_row_in_block(c) && c->stop == (reversed ? c->head.row_begin : c->head.row_end)) {
        bool crossed;
        const int rc = cross_block_boundary(c, &crossed, err);
        if (rc)
            return record_failure(c, rc);
    }

    if (!c->data->columnar || !has_row_in_block(c))
        return BASE_OK;
    *out = model_columnar_get_batch(c->data->columnar, reversed ? c->stop : c->row,
                                    reversed ? c->row : c->stop, reversed, limits);
    if (out->begin < out->end)
        c->row = reversed ? out->begin : out->end;
    return BASE_OK;
}

/* Partitions. */

/* Returns the current partition's static row, fetching the partition's first block if necessary.
 * The block that holds the row stays pinned. */
static int load_static_row(struct lsmi_sst_cursor *c, struct base_slice *out, struct base_err *err)
{
    *out = c->head.static_row;
    lsmi_block_unpin(c->static_block);
    c->static_block = NULL;

    if (out->len) {
        lsmi_block_pin(c->data);
        c->static_block = c->data;
    }
    if (!c->head.static_elsewhere)
        return BASE_OK;

    BASE_TRY(lsmi_cursor_fetch_by_key(c, c->pkey, &c->static_block, err));
    bool equal;
    uint32_t at = lsmi_block_find_partition(c->static_block, c->pkey, &equal);
    if (equal) {
        struct lsmi_block_partition first;
        lsmi_block_get_partition(c->static_block, at, &first);
        *out = first.static_row;
    }
    return out->len ? BASE_OK : fail_corrupt(c, "missing static row", err);
}

/* Starts reading the partition at `part`. c->pkey must already be set. */
static inline int open_partition(struct lsmi_sst_cursor *c, uint32_t part,
                                 struct model_partition *out, struct base_err *err)
{
    BASE_TRY(select_partition(c, part, err));
    c->state = LSMI_SST_PARTITION;
    c->open = MODEL_DELETION_NONE;
    c->skipped_to.len = 0;
    c->phase = c->cmd->slices.count ? LSMI_SLICE_ENTER : LSMI_SLICE_NONE;
    c->slice = c->cmd->reversed && c->cmd->slices.count ? c->cmd->slices.count - 1 : 0;

    const bool is_whole = !c->head.continued && !continues_in_next_block(c);
    if (BASE_UNLIKELY(c->is_mapped && !is_whole))
        return fail_corrupt(c, "a partition continues beyond its range in the index", err);

    /* An unbounded slice of a partition that has only this block needs no search. */
    const struct model_range *slice = c->cmd->slices.ranges;
    if (is_whole && c->cmd->slices.count && !slice->lo.len && !slice->hi.len) {
        c->row = c->cmd->reversed ? c->head.row_end : c->head.row_begin;
        c->stop = c->cmd->reversed ? c->head.row_begin : c->head.row_end;
        c->phase = LSMI_SLICE_ROWS;
    }

    *out = (struct model_partition){c->pkey, c->head.deletion, {0}};
    if (c->static_block || c->head.static_row.len || c->head.static_elsewhere)
        return load_static_row(c, &out->static_row, err);
    return BASE_OK;
}

/* Opens the partition of a single-partition read, seeking directly to the start of its first slice
 * in reading order, unless the block map has supplied its only block. */
static int open_single_partition(struct lsmi_sst_cursor *c, struct model_partition *out,
                                 struct base_err *err)
{
    const struct model_read *cmd = c->cmd;
    if (BASE_UNLIKELY(c->hidden != NULL) &&
        lsmi_hidden_find(c->hidden, model_token_get(cmd->pkey.data))) {
        c->state = LSMI_SST_END;
        return BASE_OK;
    }

    struct base_slice near = {0};
    if (cmd->slices.count)
        near =
            cmd->reversed ? cmd->slices.ranges[cmd->slices.count - 1].hi : cmd->slices.ranges[0].lo;

    c->pkey = cmd->pkey;
    c->is_mapped = c->data != NULL;
    if (!c->is_mapped) {
        const bool is_past = cmd->reversed && !near.len;
        BASE_TRY(explain(c, lsmi_cursor_set_target(c, cmd->pkey, near, is_past), err));
        BASE_TRY(lsmi_cursor_seek(c, base_buf_view(&c->target), err));
        lsmi_cursor_offer_to_map(c);
    }

    bool equal;
    uint32_t at = lsmi_block_find_partition(c->data, cmd->pkey, &equal);
    if (!equal) {
        const struct lsmi_filter *filter =
            atomic_load_explicit(&c->sst->filter, memory_order_acquire);
        if (filter && filter->bytes)
            atomic_fetch_add_explicit(&c->sst->bloom_false_positives, 1, memory_order_relaxed);
        c->state = LSMI_SST_END;
        return BASE_OK;
    }

    c->is_at_start_block = true;
    return open_partition(c, at, out, err);
}

/* Seeks to the command's first partition whose token is above `after`. *part may be one past the
 * block's last partition. */
static int seek_range(struct lsmi_sst_cursor *c, int64_t after, uint32_t *part,
                      struct base_err *err)
{
    const struct model_read *cmd = c->cmd;
    uint8_t first[8];
    bool equal;
    model_token_put(first, after + 1);
    struct base_slice start = base_slice(first, sizeof first);
    if (cmd->start_pkey.len && base_slice_compare(cmd->start_pkey, start) > 0)
        start = cmd->start_pkey;
    BASE_TRY(lsmi_cursor_seek(c, start, err));
    *part = lsmi_block_find_partition(c->data, start, &equal);
    return BASE_OK;
}

/* Returns true if, according to the index, the next block can hold tokens of the command. Without
 * this check, a scan would read one block past its range, and would fail if that block were corrupt
 * although all the data that it needs is intact. */
static bool range_continues(const struct lsmi_sst_cursor *c)
{
    for (uint32_t level = 1; level <= c->sst->footer.levels; level++) {
        const struct lsmi_sst_path_entry *step = &c->path[level - 1];
        if (step->at + 1 < step->block->keys.count)
            return c->cmd->token_upto == INT64_MAX ||
                   lsmi_index_token(step->block, step->at + 1) <= c->cmd->token_upto;
    }
    return false;
}

/* Opens the next partition of a token range scan, skipping the rest of the current one. Sets the
 * state to LSMI_SST_END if there is none. If that partition is hidden, sets the state to
 * LSMI_SST_START instead, and c->after to the end of its hidden range. */
static int open_next_in_range(struct lsmi_sst_cursor *c, struct model_partition *out,
                              struct base_err *err)
{
    uint32_t part = 0;
    const bool is_first = c->state == LSMI_SST_START;
    c->state = LSMI_SST_END; /* until open_partition() */

    if (is_first) {
        if (c->after == INT64_MAX)
            return BASE_OK;
        BASE_TRY(seek_range(c, c->after, &part, err));
    } else {
        if (continues_in_next_block(c))
            BASE_TRY(seek_within_partition(c, (struct base_slice){0}, true, err));
        part = c->part + 1;
    }

    if (part == c->data->keys.count) {
        bool moved = false;
        if (lsmi_block_continues(c->data))
            return fail_corrupt(c, "the index points past the end of a partition", err);
        if (range_continues(c))
            BASE_TRY(lsmi_cursor_move(c, 1, &moved, err));
        if (!moved)
            return BASE_OK;
        prefetch_columnar(c->data);
        if (c->data->columnar && !c->scan)
            prefetch_next_blocks(c);
        part = 0;
    }
    BASE_TRY(explain(c, lsmi_block_copy_pkey(c->data, part, &c->pkey_copy), err));
    c->pkey = base_buf_view(&c->pkey_copy);
    const int64_t token = model_token_get(c->pkey.data);
    if (token > c->cmd->token_upto)
        return BASE_OK;

    const struct lsmi_hidden *hidden = lsmi_hidden_find(c->hidden, token);
    if (BASE_UNLIKELY(hidden != NULL)) {
        c->after = hidden->tokens.upto;
        c->state = c->after < c->cmd->token_upto ? LSMI_SST_START : LSMI_SST_END;
        return BASE_OK;
    }

    c->is_at_start_block = false;
    BASE_TRY(open_partition(c, part, out, err));
    return c->head.continued ? fail_corrupt(c, "the start of a partition is missing", err)
                             : BASE_OK;
}

/* Opens the next partition of the current SSTable. At its end, out->pkey is empty. */
static inline int open_next_partition(struct model_source *src, struct model_partition *out,
                                      struct base_err *err)
{
    struct lsmi_sst_cursor *c = to_sst_source(src)->cursor;
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    if (c->failed)
        return fail_after_earlier_error(c, err);

    if (c->sst->root->keys.count == 0 || (c->cmd->pkey.len && c->state == LSMI_SST_PARTITION))
        c->state = LSMI_SST_END;
    if (c->state == LSMI_SST_END)
        return BASE_OK;

    int rc =
        c->cmd->pkey.len ? open_single_partition(c, out, err) : open_next_in_range(c, out, err);
    if (rc) {
        *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
        return record_failure(c, rc);
    }
    return BASE_OK;
}

static int source_partition(struct model_source *src, struct model_partition *out,
                            struct base_err *err)
{
    struct lsmi_sst_cursor *c = to_sst_source(src)->cursor;
    for (;;) {
        BASE_TRY(open_next_partition(src, out, err));
        if (BASE_UNLIKELY(c->state == LSMI_SST_START))
            continue;

        struct lsm_sstable *const *followers = c->followers;
        if (out->pkey.len || !followers || !*followers)
            return BASE_OK;

        const size_t read_ahead_max = c->read_ahead_max;
        lsmi_cursor_detach(c);
        BASE_TRY((c->scan ? lsmi_sst_source_init_scan
                          : lsmi_sst_source_init)(to_sst_source(src), *followers, c->cmd, err));
        c->followers = followers + 1;
        c->read_ahead_max = read_ahead_max;
    }
}

void lsmi_sst_source_set_followers(struct lsmi_sst_source *src,
                                   struct lsm_sstable *const *followers)
{
    src->cursor->followers = followers;
}

static void unpin_block(void *block)
{
    lsmi_block_unpin(block);
}

/* Leaves c->part just before the next partition, which is UINT32_MAX at the start of a block.
 * Gathers nothing from an SSTable with hidden ranges. */
static int source_gather(struct model_source *src, struct model_entries *list, struct base_err *err)
{
    struct lsmi_sst_cursor *c = to_sst_source(src)->cursor;
    BASE_ASSERT(c->state == LSMI_SST_PARTITION && !continues_in_next_block(c));
    list->unpin = unpin_block;

    while (!c->hidden && !model_entries_are_full(list)) {
        uint32_t part = c->part + 1;
        if (part == c->data->keys.count) {
            bool moved = false;
            const int rc = range_continues(c) ? lsmi_cursor_move(c, 1, &moved, err) : BASE_OK;
            if (!moved)
                return record_failure(c, rc);
            prefetch_next_blocks(c);
            part = 0;
        }

        const uint32_t first = part;
        const int rc =
            lsmi_block_gather(c->data, &part, c->cmd->token_upto, c->cmd->column_count > 0, list);
        if (rc)
            return record_failure(c, explain(c, rc, err));
        if (part > first) {
            lsmi_block_pin(c->data);
            list->pins[list->pin_count++] = c->data;
            list->size_bytes += c->data->size;
        }

        c->part = part - 1;
        if (part < c->data->keys.count)
            break;
    }
    return BASE_OK;
}

/* Opening and closing. */

static void source_close(struct model_source *src)
{
    struct lsmi_sst_source *s = to_sst_source(src);
    if (s->cursor)
        lsmi_cursor_detach(s->cursor);
    s->sst = NULL;
}

static const struct model_source_ops source_ops = {.partition = source_partition,
                                                   .next = source_next,
                                                   .close = source_close,
                                                   .gather = source_gather,
                                                   .batch = source_batch,
                                                   .skip_covered = source_skip_covered};
static int init_source(struct lsmi_sst_source *src, struct lsm_sstable *sst,
                       const struct model_read *cmd, bool scan, struct base_err *err)
{
    if (!src->cursor && lsmi_cursor_new(&src->cursor) != BASE_OK)
        return base_err_set(err, BASE_E_NOMEM, "sstable %s: read: out of memory", sst->path);
    struct lsmi_sst_cursor *c = src->cursor;
    lsmi_cursor_attach(c, sst, scan);
    c->cmd = cmd;
    c->after = cmd->token_after;
    c->hidden = lsmi_sst_get_hidden(sst, src->hidden_before);
    c->spares_cache = cmd->spares_cache;
    if (sst->info.features & LSM_SSTABLE_OUTLINES)
        c->needed_columns = lsmi_outline_get_needed_columns(cmd);
    c->failed = 0;
    c->followers = NULL;
    c->state = LSMI_SST_START;
    c->is_at_start_block = false;
    src->source.ops = &source_ops;
    src->sst = sst;
    return BASE_OK;
}

int lsmi_sst_source_init(struct lsmi_sst_source *src, struct lsm_sstable *sst,
                         const struct model_read *cmd, struct base_err *err)
{
    return init_source(src, sst, cmd, false, err);
}

int lsmi_sst_source_init_scan(struct lsmi_sst_source *src, struct lsm_sstable *sst,
                              const struct model_read *cmd, struct base_err *err)
{
    return init_source(src, sst, cmd, true, err);
}

/* Most partitions of most tables have one row, which is returned without a cursor. */

static int return_only_row(struct model_source *src, struct model_item *out, struct base_err *err)
{
    struct model_keyed_row *row = &to_sst_source(src)->row;
    (void)err;
    *out = (struct model_item){.kind = row->ckey.len ? MODEL_ITEM_ROW : MODEL_ITEM_END,
                               .ckey = row->ckey,
                               .row = row->row};
    row->ckey.len = 0;
    return BASE_OK;
}

static int end_only_partition(struct model_source *src, struct model_partition *out,
                              struct base_err *err)
{
    (void)err;
    to_sst_source(src)->row.ckey.len = 0;
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    return BASE_OK;
}

static void unpin_only_row(struct model_source *src)
{
    struct lsmi_sst_source *s = to_sst_source(src);
    lsmi_block_unpin(s->block);
    s->block = NULL;
    s->sst = NULL;
}

int lsmi_sst_source_open_partition(struct lsmi_sst_source *src, struct lsm_sstable *sst,
                                   const struct model_read *cmd, struct model_partition *out,
                                   struct base_err *err)
{
    static const struct model_source_ops only_row_ops = {
        .partition = end_only_partition, .next = return_only_row, .close = unpin_only_row};
    const int64_t token = model_token_get(cmd->pkey.data);
    bool is_found;
    src->source.ops = &only_row_ops;
    src->sst = sst;
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};

    struct lsmi_block *b = src->block = lsmi_block_map_find(sst, token);
    if (b) {
        lsmi_cache_count_search(sst->cache, b, LSMI_SEARCH_MAPPED);
        const uint32_t at = lsmi_block_find_partition(b, cmd->pkey, &is_found);
        if (is_found && !sst->hidden && lsmi_block_get_only_row(b, at, &src->row)) {
            if (model_slices_contain(&cmd->slices, src->row.ckey))
                out->pkey = cmd->pkey;
            return BASE_OK;
        }
    }

    /* The cursor takes the block, if the map had it. */
    BASE_TRY(init_source(src, sst, cmd, false, err));
    src->cursor->data = b;
    src->block = NULL;
    return open_next_partition(&src->source, out, err);
}

void lsmi_sst_source_fini(struct lsmi_sst_source *src)
{
    lsmi_block_unpin(src->block);
    src->block = NULL;
    lsmi_cursor_free(src->cursor);
    src->cursor = NULL;
}

uint64_t lsmi_sst_source_position(const struct lsmi_sst_source *src)
{
    const struct lsmi_sst_cursor *c = src->cursor;
    if (!c || !c->sst || c->state == LSMI_SST_START || !c->data)
        return 0;
    return c->state == LSMI_SST_END && !c->failed ? c->sst->footer.index_offset : c->data->offset;
}
