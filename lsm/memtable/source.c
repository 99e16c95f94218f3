/* Memtable read path: a source (partition iterator, model/row/merge.h) over a snapshot of one
 * memtable, taken when the source is opened. It returns rows interleaved with markers, the bounds
 * of range tombstones.
 *
 * The shard's read lock is held while a page of rows is collected, never between calls. A page
 * holds only pointers, because versions never move or change. An insert between two pages
 * invalidates the tree cursor. The source detects this by the tree's item count, and then
 * repositions the cursor by the last key returned. Otherwise it continues from its position.
 *
 * Invariants:
 *  1. Only versions up to seq[shard] are visible.
 *  2. Within a slice, `open` is the range tombstone in effect at the last position emitted.
 *  3. A row and a marker never compare equal. The last byte of a clustering key is its position,
 *     which is MODEL_KEY_AT for a row and MODEL_KEY_BEFORE or MODEL_KEY_AFTER for a marker. If a
 *     slice bound is a row's key, the marker that cuts a range tombstone at that bound is therefore
 *     placed just before or after the row. */
#include "lsm/memtable/memtable.h"

#include "model/row/read.h"
#include "model/row/simple.h"
#include "model/row/span.h"
#include "model/type/key.h"

enum { BATCH_ROWS_MIN = 4 }; /* fewer rows do not repay the cost of setting up a batch */

/* Returns the newest version of the chain that is visible at `seq`, or NULL. */
static const struct lsmi_row_version *find_visible_version(const struct lsmi_row_version *version,
                                                           uint64_t seq)
{
    while (version && version->seq > seq)
        version = version->prev;
    return version;
}

/* Sets *row to the row of a version that is not whole, which it stores in `merged`. */
static int merge_parts(const struct lsmi_row_version *version, struct base_buf *merged,
                       struct base_slice *row)
{
    struct base_slice parts[LSMI_ROW_PARTS_MAX];
    size_t count = 0;
    for (; version; version = lsmi_row_version_get_rest(version))
        parts[count++] = base_slice(version->bytes, version->len);

    base_buf_reset(merged);
    merged->len_max = SIZE_MAX / 2; /* the parts bound it */
    BASE_TRY(model_row_merge(parts, count, MODEL_DELETION_NONE, merged));
    *row = base_buf_view(merged);
    return BASE_OK;
}

static void shard_lock(struct lsmi_mt_source *src)
{
    if (src->mt->shard_count > 1)
        pthread_rwlock_rdlock(&src->mt->shards[src->shard].lock);
}

static void shard_unlock(struct lsmi_mt_source *src)
{
    if (src->mt->shard_count > 1)
        pthread_rwlock_unlock(&src->mt->shards[src->shard].lock);
}

/* Returns the current slice. `src->slice` counts in read order. */
static const struct model_range *get_current_slice(const struct lsmi_mt_source *src)
{
    const struct model_slices *slices = &src->cmd->slices;
    BASE_ASSERT(src->slice < slices->count);
    return &slices->ranges[src->cmd->reversed ? slices->count - 1 - src->slice : src->slice];
}

/* Collecting rows. The caller holds the shard's read lock. */

/* Appends the row to the page, unless it has no visible version. */
static inline void page_add(struct lsmi_mt_source *src, struct lsmi_mt_row *row)
{
    const struct lsmi_row_version *version = find_visible_version(row->head, src->seq[src->shard]);
    if (!version)
        return;
    src->page[src->page_count].ckey = lsmi_btree_key(&row->item);
    src->page[src->page_count].row = BASE_LIKELY(lsmi_row_version_is_whole(version))
                                         ? base_slice(version->bytes, version->len)
                                         : base_slice(version, 0);
    src->page_count++;
    __builtin_prefetch(version->bytes + version->len - 1);
}

/* Fills the page with up to `cap` rows of `range` that follow the key `last`, or from the start of
 * the range if `last` is empty. */
static void page_fill_forward(struct lsmi_mt_source *src, struct model_range range, unsigned cap,
                              struct base_slice last)
{
    const struct lsmi_btree *rows = &src->part->rows;
    if (last.len == 0)
        lsmi_btree_seek(rows, range.lo, &src->row_cursor);
    else if (src->row_count != rows->count && lsmi_btree_seek(rows, last, &src->row_cursor))
        lsmi_btree_next(&src->row_cursor);
    src->page_more = false;

    /* The rows lie in the order of their writes. A bounded slice may end after its first row. */
    const bool prefetches = cap > 1 && (last.len || !range.hi.len);
    if (prefetches && src->row_cursor.at)
        lsmi_btree_prefetch(&src->row_cursor, cap, false);

    for (;;) {
        if (src->row_cursor.at == 0 && prefetches)
            lsmi_btree_prefetch(&src->row_cursor, cap - src->page_count, false);
        struct lsmi_mt_row *row = (void *)lsmi_btree_get_current(&src->row_cursor);
        if (!row || (range.hi.len && base_slice_compare(lsmi_btree_key(&row->item), range.hi) > 0))
            return;
        if (src->page_count == cap) {
            src->page_more = true;
            return;
        }
        page_add(src, row);
        lsmi_btree_next(&src->row_cursor);
    }
}

/* Like page_fill_forward(), in descending order. */
static void page_fill_reverse(struct lsmi_mt_source *src, struct model_range range, unsigned cap,
                              struct base_slice last)
{
    const struct lsmi_btree *rows = &src->part->rows;
    bool has_row = true;
    if (last.len) {
        if (src->row_count != rows->count) {
            lsmi_btree_seek(rows, last, &src->row_cursor);
            has_row = lsmi_btree_prev(&src->row_cursor);
        }
    } else if (range.hi.len) {
        has_row =
            lsmi_btree_seek(rows, range.hi, &src->row_cursor) || lsmi_btree_prev(&src->row_cursor);
    } else {
        lsmi_btree_seek_end(rows, &src->row_cursor);
        has_row = lsmi_btree_prev(&src->row_cursor);
    }
    if (has_row && cap > 1 && (last.len || !range.lo.len))
        lsmi_btree_prefetch(&src->row_cursor, cap, true);

    src->page_more = false;
    while (has_row) {
        struct lsmi_mt_row *row = (void *)lsmi_btree_get_current(&src->row_cursor);
        if (range.lo.len && base_slice_compare(lsmi_btree_key(&row->item), range.lo) < 0)
            return;
        if (src->page_count == cap) {
            src->page_more = true;
            return;
        }
        page_add(src, row);
        has_row = lsmi_btree_prev(&src->row_cursor);
    }
}

/* Returns the number of rows for the next page. Each may cost a cache miss. A read of one partition
 * needs only the first if it ends there, as max() does, or if another source has the rows that it
 * returns. */
static unsigned get_page_capacity(const struct lsmi_mt_source *src, bool first)
{
    const uint64_t limit = src->cmd->row_limit;
    if (first)
        return src->cmd->pkey.len ? 1 : LSMI_PAGE_ROWS_FIRST;
    if (src->page_count > 1)
        return LSMI_PAGE_ROWS;
    return limit > 1 && limit <= LSMI_PAGE_ROWS ? (unsigned)limit : LSMI_PAGE_ROWS_FIRST;
}

/* Loads the slice's first page if `first` is true, and otherwise the next page. */
static void page_fill(struct lsmi_mt_source *src, bool first)
{
    struct base_slice last = {0};
    if (!first)
        last = src->page[src->page_count - 1].ckey;
    const unsigned cap = get_page_capacity(src, first);
    src->page_at = src->page_count = 0;
    if (src->cmd->reversed)
        page_fill_reverse(src, *get_current_slice(src), cap, last);
    else
        page_fill_forward(src, *get_current_slice(src), cap, last);
    src->row_count = src->part->rows.count;
}

static void lock_and_fill_page(struct lsmi_mt_source *src, bool first)
{
    shard_lock(src);
    page_fill(src, first);
    shard_unlock(src);
}

/* Slices and markers. */

/* Returns the number of markers that are < `key`, or <= `key` if `or_equal` is true. */
static size_t count_markers_below(const struct lsmi_mt_source *src, struct base_slice key,
                                  bool or_equal)
{
    size_t from = 0, upto = src->marker_count;
    while (from < upto) {
        size_t mid = from + (upto - from) / 2;
        int c = base_slice_compare(src->markers[mid].ckey, key);
        if (c < 0 || (c == 0 && or_equal))
            from = mid + 1;
        else
            upto = mid;
    }
    return from;
}

/* Sets *out to `bound`, with a final MODEL_KEY_AT replaced by `position`. A modified bound is
 * copied to the source's arena. */
static int set_bound_position(struct lsmi_mt_source *src, struct base_slice bound, uint8_t position,
                              struct base_slice *out)
{
    *out = bound;
    if (bound.len == 0 || bound.data[bound.len - 1] != MODEL_KEY_AT)
        return BASE_OK;
    uint8_t *copy = base_arena_alloc_aligned(&src->arena, bound.len, 1);
    if (!copy)
        return BASE_E_NOMEM;
    memcpy(copy, bound.data, bound.len);
    copy[bound.len - 1] = position;
    *out = base_slice(copy, bound.len);
    return BASE_OK;
}

/* Locates the slice's first marker and the range tombstone in effect where the slice begins. A
 * slice whose bounds are the same position between two rows is empty and opens no tombstone. */
static int seek_slice_markers(struct lsmi_mt_source *src)
{
    src->open = MODEL_DELETION_NONE;
    if (src->marker_count == 0)
        return BASE_OK;

    const struct model_range *range = get_current_slice(src);
    struct base_slice lo, hi;
    BASE_TRY(set_bound_position(src, range->lo, MODEL_KEY_BEFORE, &lo));
    BASE_TRY(set_bound_position(src, range->hi, MODEL_KEY_AFTER, &hi));

    if (lo.len && base_slice_equal(lo, hi)) {
        src->bound_first = src->bound_last = src->slice_last = lo;
        src->marker_at = count_markers_below(src, lo, !src->cmd->reversed);
        return BASE_OK;
    }

    if (src->cmd->reversed) {
        src->bound_first = hi;
        src->bound_last = lo;
        src->slice_last = range->lo;
        src->marker_at = hi.len ? count_markers_below(src, range->hi, false) : src->marker_count;
        if (src->marker_at < src->marker_count)
            src->open = src->markers[src->marker_at].before;
    } else {
        src->bound_first = lo;
        src->bound_last = hi;
        src->slice_last = range->hi;
        src->marker_at = lo.len ? count_markers_below(src, range->lo, true) : 0;
        if (src->marker_at > 0)
            src->open = src->markers[src->marker_at - 1].after;
    }
    return BASE_OK;
}

/* Returns the next marker inside the slice, or NULL. */
static const struct model_marker *marker_peek(const struct lsmi_mt_source *src)
{
    const struct model_marker *marker;
    if (src->cmd->reversed) {
        if (src->marker_count == 0 || src->marker_at == 0)
            return NULL;
        marker = &src->markers[src->marker_at - 1];
        if (src->slice_last.len && base_slice_compare(marker->ckey, src->slice_last) <= 0)
            return NULL;
    } else {
        if (src->marker_at >= src->marker_count)
            return NULL;
        marker = &src->markers[src->marker_at];
        if (src->slice_last.len && base_slice_compare(marker->ckey, src->slice_last) >= 0)
            return NULL;
    }
    return marker;
}

/* Sets *out to a marker at which the range tombstone changes from `from` to `to` in read order. */
static void emit_marker(struct lsmi_mt_source *src, struct base_slice ckey,
                        struct model_deletion from, struct model_deletion to,
                        struct model_item *out)
{
    *out = (struct model_item){.kind = MODEL_ITEM_MARKER, .ckey = ckey};
    out->before = src->cmd->reversed ? to : from;
    out->after = src->cmd->reversed ? from : to;
    src->open = to;
}

static int source_next(struct model_source *base, struct model_item *out, struct base_err *err)
{
    struct lsmi_mt_source *src = BASE_CONTAINER(base, struct lsmi_mt_source, source);
    for (;;) {
        if (src->state == LSMI_MT_SLICE_ENTER) {
            if (!src->part || src->slice == src->cmd->slices.count) {
                *out = (struct model_item){.kind = MODEL_ITEM_END};
                return BASE_OK;
            }
            lock_and_fill_page(src, true);
            if (seek_slice_markers(src) != BASE_OK)
                return base_err_no_memory(err, "memtable");
            src->state = LSMI_MT_SLICE_OPEN;
        }

        if (src->state == LSMI_MT_SLICE_OPEN) {
            src->state = LSMI_MT_SLICE_INSIDE;
            if (!model_deletion_is_none(src->open)) {
                BASE_ASSERT(src->bound_first.len);
                emit_marker(src, src->bound_first, MODEL_DELETION_NONE, src->open, out);
                return BASE_OK;
            }
        }

        if (src->page_at == src->page_count && src->page_more) {
            lock_and_fill_page(src, false);
            continue;
        }

        const struct model_marker *marker = src->marker_count ? marker_peek(src) : NULL;
        if (src->page_at < src->page_count) {
            struct base_slice ckey = src->page[src->page_at].ckey;
            int c = marker ? base_slice_compare(ckey, marker->ckey) : -1;
            if (!marker || (src->cmd->reversed ? c > 0 : c < 0)) {
                *out = (struct model_item){
                    .kind = MODEL_ITEM_ROW, .ckey = ckey, .row = src->page[src->page_at].row};
                src->page_at++;
                if (BASE_LIKELY(out->row.len))
                    return BASE_OK;
                const int rc =
                    merge_parts((const void *)out->row.data, &src->merged_row, &out->row);
                return rc == BASE_OK ? rc : base_err_explain(err, rc, "memtable");
            }
        }

        if (marker) {
            src->marker_at += src->cmd->reversed ? (size_t)-1 : 1;
            if (src->cmd->reversed)
                emit_marker(src, marker->ckey, marker->after, marker->before, out);
            else
                emit_marker(src, marker->ckey, marker->before, marker->after, out);
            return BASE_OK;
        }

        /* The slice has ended. A range tombstone that is still open is closed at its bound. */
        src->slice++;
        src->state = LSMI_MT_SLICE_ENTER;
        if (!model_deletion_is_none(src->open)) {
            BASE_ASSERT(src->bound_last.len);
            emit_marker(src, src->bound_last, src->open, MODEL_DELETION_NONE, out);
            return BASE_OK;
        }
    }
}

/* Returns how many of the page's next `count` rows precede `ckey` in reading order. */
static size_t count_rows_before(const struct lsmi_mt_source *src, size_t count,
                                struct base_slice ckey)
{
    size_t from = 0;
    while (from < count) {
        const size_t mid = (from + count) / 2;
        const int order = base_slice_compare(src->page[src->page_at + mid].ckey, ckey);
        if (src->cmd->reversed ? order > 0 : order < 0)
            from = mid + 1;
        else
            count = mid;
    }
    return from;
}

/* Returns the simple or the rejected rows that come next in the page, up to the next marker. A row
 * that is not whole appears empty, and so is neither. */
static int source_batch(struct model_source *base, const struct model_batch_limits *limits,
                        struct model_batch *out, struct base_err *err)
{
    struct lsmi_mt_source *src = BASE_CONTAINER(base, struct lsmi_mt_source, source);
    (void)err;
    *out = (struct model_batch){0};

    const struct model_rejected_rows *rejected = limits->rejected;
    if ((rejected ? rejected->block != NULL : !limits->accepts_rows) || !limits->purge ||
        limits->wants_dead || src->state != LSMI_MT_SLICE_INSIDE)
        return BASE_OK;

    if (src->page_at == src->page_count && src->page_more)
        lock_and_fill_page(src, false);

    const size_t left = src->page_count - src->page_at,
                 wanted = left < limits->rows_max ? left : (size_t)limits->rows_max;
    if (wanted < BATCH_ROWS_MIN && !src->page_more)
        return BASE_OK;

    const struct model_marker *marker = marker_peek(src);
    size_t count = marker ? count_rows_before(src, wanted, marker->ckey) : wanted;
    if (limits->ckey.len)
        count = count_rows_before(src, count, limits->ckey);
    count = rejected ? model_simple_count_rejected(src->page + src->page_at, count, rejected)
                     : model_simple_count(src->page + src->page_at, count, limits);
    if (count < BATCH_ROWS_MIN && count < wanted)
        return BASE_OK;

    *out = (struct model_batch){
        .rows = src->page + src->page_at, .end = (uint32_t)count, .is_interrupted = count < wanted};
    src->page_at += out->end;
    return BASE_OK;
}

/* Partitions. */

/* Loads the partition's tombstones, static row and first page of rows. The caller holds the shard's
 * read lock. */
static void partition_load(struct lsmi_mt_source *src, struct lsmi_mt_partition *part,
                           const struct lsmi_mt_run **runs)
{
    uint64_t seq = src->seq[src->shard];
    src->part = part;
    src->head = (struct model_partition){.pkey = lsmi_btree_key(&part->item),
                                         .deletion = MODEL_DELETION_NONE};

    src->slice = 0;
    src->state = LSMI_MT_SLICE_ENTER;
    src->marker_count = 0;
    src->page_at = src->page_count = 0;
    src->page_more = false;

    *runs = NULL;
    src->static_row = NULL;
    if (part->extra) {
        const struct lsmi_row_version *version = find_visible_version(part->extra->deletion, seq);
        if (version)
            memcpy(&src->head.deletion, version->bytes, sizeof src->head.deletion);
        src->static_row = find_visible_version(part->extra->static_row, seq);
        version = find_visible_version(part->extra->ranges, seq);
        if (version && src->cmd->slices.count)
            memcpy(runs, version->bytes, sizeof *runs);
    }

    if (src->cmd->slices.count)
        page_fill(src, true);
}

/* Computes the static row and the markers of a partition after partition_load(), and skips leading
 * slices without rows if the partition has nothing else to return. Called without the lock. Sets
 * *any to false if the partition has no data for the command. */
static int partition_open(struct lsmi_mt_source *src, const struct lsmi_mt_run *runs, bool *any)
{
    const struct model_slices *slices = &src->cmd->slices;
    if (src->static_row && lsmi_row_version_is_whole(src->static_row))
        src->head.static_row = base_slice(src->static_row->bytes, src->static_row->len);
    else if (src->static_row)
        BASE_TRY(merge_parts(src->static_row, &src->merged_static_row, &src->head.static_row));

    base_arena_reset(&src->arena);
    if (runs)
        BASE_TRY(lsmi_mt_run_get_markers(runs, NULL, slices->ranges[0].lo,
                                         slices->ranges[slices->count - 1].hi, &src->arena,
                                         &src->markers, &src->marker_count));

    if (slices->count) {
        src->state = LSMI_MT_SLICE_OPEN;
        BASE_TRY(seek_slice_markers(src));
    }

    bool head = src->head.static_row.len || src->marker_count ||
                !model_deletion_is_none(src->head.deletion);
    while (!head && slices->count && src->page_count == 0 && src->slice + 1 < slices->count) {
        src->slice++;
        lock_and_fill_page(src, true);
    }

    *any = head || src->page_count > 0;
    return BASE_OK;
}

/* Returns the key at which a range read begins. The result may point into `token`. */
static struct base_slice get_range_start(const struct model_read *cmd, uint8_t token[8])
{
    model_token_put(token, cmd->token_after + 1);
    struct base_slice start = base_slice(token, 8);
    return base_slice_compare(cmd->start_pkey, start) > 0 ? cmd->start_pkey : start;
}

/* Loads the next partition of the token range, moving on to later shards as needed. Sets src->part
 * to NULL at the end. */
static void load_next_partition(struct lsmi_mt_source *src, const struct lsmi_mt_run **runs)
{
    for (; src->shard < src->mt->shard_count; src->shard++, src->part = NULL) {
        struct lsmi_btree *tree = &src->mt->shards[src->shard].partitions;
        shard_lock(src);
        if (!src->part) {
            uint8_t token[8];
            lsmi_btree_seek(tree, get_range_start(src->cmd, token), &src->part_cursor);
        } else if (src->part_count == tree->count) {
            lsmi_btree_next(&src->part_cursor);
        } else {
            lsmi_btree_seek(tree, src->head.pkey, &src->part_cursor);
            lsmi_btree_next(&src->part_cursor);
        }

        src->part_count = tree->count;
        struct lsmi_mt_partition *part = (void *)lsmi_btree_get_current(&src->part_cursor);
        bool past = part && model_token_get(part->key) > src->cmd->token_upto;
        if (part && !past)
            partition_load(src, part, runs);
        shard_unlock(src);

        if (past)
            break;
        if (part)
            return;
    }

    src->part = NULL;
    src->exhausted = true;
}

static int source_partition(struct model_source *base, struct model_partition *out,
                            struct base_err *err)
{
    struct lsmi_mt_source *src = BASE_CONTAINER(base, struct lsmi_mt_source, source);
    *out = (struct model_partition){.deletion = MODEL_DELETION_NONE};
    if (src->failed)
        return base_err_no_memory(err, "memtable");

    bool any = src->ready;
    src->ready = false;
    while (!any && !src->exhausted) {
        const struct lsmi_mt_run *runs = NULL;
        load_next_partition(src, &runs);
        if (src->part && partition_open(src, runs, &any) != BASE_OK) {
            src->failed = true;
            return base_err_no_memory(err, "memtable");
        }
    }

    if (any)
        *out = src->head;
    else
        src->part = NULL, src->state = LSMI_MT_SLICE_ENTER;
    return BASE_OK;
}

/* Appends a row unless it has no visible version. `key` has the key of its partition. Returns false
 * if the row is not whole. */
static inline bool gather_row(const struct lsmi_mt_row *row, uint64_t seq,
                              const struct model_entry *key, struct model_entries *list)
{
    const struct lsmi_row_version *version = find_visible_version(row->head, seq);
    if (!version)
        return true;
    model_entry_set_row(&list->items[list->count++], key, lsmi_btree_key(&row->item),
                        base_slice(version->bytes, version->len),
                        model_entry_flags_are_permanent(version->bytes[0]));
    list->size_bytes += version->len;
    return lsmi_row_version_is_whole(version);
}

/* Appends the entries of a partition. Returns false if it must be read item by item, in which case
 * the caller removes them. */
static bool gather_partition(const struct lsmi_mt_partition *part, uint64_t seq,
                             struct model_entries *list)
{
    const struct model_entry key = {.token = base_get_be64(part->key),
                                    .key = part->key + sizeof key.token,
                                    .key_len = part->item.key_len - (uint32_t)sizeof key.token};

    if (part->rows.count > MODEL_NARROW_ROWS_MAX ||
        part->rows.count >= list->count_max - list->count)
        return false;

    if (part->extra) {
        if (part->extra->static_row || part->extra->ranges)
            return false;
        const struct lsmi_row_version *deletion = find_visible_version(part->extra->deletion, seq);
        if (deletion) {
            list->items[list->count] = key;
            list->items[list->count++].row = deletion->bytes;
        }
    }

    if (part->rows.height == 0)
        return !part->rows.root || gather_row(part->rows.root, seq, &key, list);

    struct lsmi_btree_cursor at;
    lsmi_btree_seek(&part->rows, (struct base_slice){0}, &at);
    for (const void *row; (row = lsmi_btree_get_current(&at)) != NULL; lsmi_btree_next(&at))
        if (!gather_row(row, seq, &key, list))
            return false;
    return true;
}

/* Prefetches a partition with its key, or a row with the beginning of its first version. */
static inline void prefetch_item(const void *item)
{
    __builtin_prefetch(item);
    __builtin_prefetch((const void *)((uintptr_t)item + 63));
}

/* Gathers within the current shard. Partitions lie in the order of their writes, so they are
 * prefetched, and then their first rows, from which index entries may separate them. */
static int source_gather(struct model_source *base, struct model_entries *list,
                         struct base_err *err)
{
    enum { DISTANCE = 24 };
    struct lsmi_mt_source *src = BASE_CONTAINER(base, struct lsmi_mt_source, source);
    const struct lsmi_btree *tree = &src->mt->shards[src->shard].partitions;
    struct lsmi_btree_item *items[MODEL_SPAN_ROWS_MAX];
    (void)err;
    if (model_entries_are_full(list))
        return BASE_OK;

    shard_lock(src);
    if (src->part_count != tree->count)
        lsmi_btree_seek(tree, src->head.pkey, &src->part_cursor);
    const size_t count =
        lsmi_btree_list_following(&src->part_cursor, items, list->count_max - list->count);

    for (size_t i = 0, fetched = 0; i < count && !model_entries_are_full(list); i++) {
        for (; fetched < count && fetched < i + DISTANCE; fetched++)
            prefetch_item(items[fetched]);
        if (i + DISTANCE / 2 < count)
            prefetch_item(((struct lsmi_mt_partition *)(void *)items[i + DISTANCE / 2])->rows.root);

        struct lsmi_mt_partition *part = (void *)items[i];
        const uint32_t count_before = list->count;
        const size_t size_before = list->size_bytes;
        if (model_token_get(part->key) > src->cmd->token_upto ||
            !gather_partition(part, src->seq[src->shard], list)) {
            list->count = count_before;
            list->size_bytes = size_before;
            break;
        }
        src->part = part;
    }

    src->head.pkey = lsmi_btree_key(&src->part->item);
    src->part_count = 0; /* the cursor has not moved, so its next use must seek */
    shard_unlock(src);
    return BASE_OK;
}

static void free_merged_rows(struct lsmi_mt_source *src)
{
    base_buf_fini(&src->merged_row);
    base_buf_fini(&src->merged_static_row);
}

static void source_close(struct model_source *base)
{
    struct lsmi_mt_source *src = BASE_CONTAINER(base, struct lsmi_mt_source, source);
    src->part = NULL;
    src->exhausted = true;
    if (BASE_UNLIKELY(src->merged_row.cap || src->merged_static_row.cap))
        free_merged_rows(src);
}

static const struct model_source_ops source_ops = {.partition = source_partition,
                                                   .next = source_next,
                                                   .close = source_close,
                                                   .batch = source_batch,
                                                   .gather = source_gather};

void lsmi_memtable_take_snapshot(struct lsmi_memtable *mt, uint64_t seq[LSMI_SHARDS_MAX])
{
    for (unsigned i = 0; i < mt->shard_count; i++)
        seq[i] = atomic_load_explicit(&mt->shards[i].seq, memory_order_acquire);
}

bool lsmi_mt_source_init(struct lsmi_mt_source *src, struct lsmi_memtable *mt,
                         const struct model_read *cmd, const uint64_t seq[LSMI_SHARDS_MAX])
{
    src->source.ops = &source_ops;
    src->mt = mt;
    src->cmd = cmd;
    src->part = NULL;
    src->exhausted = src->ready = src->failed = false;
    src->state = LSMI_MT_SLICE_ENTER;
    if (!src->arena.chunk_size)
        base_arena_init(&src->arena);

    if (cmd->pkey.len) {
        src->shard = lsmi_mt_shard_number(mt, cmd->pkey.data);
        src->exhausted = true;
        struct lsmi_mt_shard *shard = &mt->shards[src->shard];
        const struct lsmi_mt_run *runs = NULL;
        if (!lsmi_mt_filter_may_have(&shard->filter, lsmi_mt_filter_hash(cmd->pkey, false)))
            return false;

        shard_lock(src);
        src->seq[src->shard] =
            seq ? seq[src->shard] : atomic_load_explicit(&shard->seq, memory_order_relaxed);
        struct lsmi_mt_partition *part = (void *)lsmi_btree_find(&shard->partitions, cmd->pkey);
        if (part)
            partition_load(src, part, &runs);
        shard_unlock(src);

        if (!part)
            return false;
        src->failed = partition_open(src, runs, &src->ready) != BASE_OK;
        return src->ready || src->failed;
    }

    if (cmd->token_after == INT64_MAX || cmd->token_after >= cmd->token_upto)
        return false;
    uint8_t token[8];
    src->shard = lsmi_mt_shard_number(mt, get_range_start(cmd, token).data);

    bool any = false;
    for (unsigned i = src->shard; i < mt->shard_count; i++) {
        src->seq[i] = seq ? seq[i] : atomic_load_explicit(&mt->shards[i].seq, memory_order_acquire);
        any |= src->seq[i] > 0;
    }
    return any;
}

void lsmi_mt_source_fini(struct lsmi_mt_source *src)
{
    base_arena_fini(&src->arena);
    free_merged_rows(src);
    src->part = NULL;
}
