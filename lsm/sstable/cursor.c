/* Block cursor (lsm/sstable/cursor.h).
 *
 * Invariants:
 *  1. After a successful seek or move, path[0..levels-1] leads from the root to `data`, unless the
 *     block map has supplied that block.
 *  2. Index and data blocks are pinned while they are on the path. The root is owned by the
 *     SSTable, to which the cursor holds a reference.
 *  3. `window` holds the file's bytes [window_at, window_at + window_len). They are verified each
 *     time a block is decoded from them.
 *  4. An outline never enters the block cache, where a read that needs all values could find it. */
#include "lsm/sstable/cursor.h"
#include "lsm/sstable/block_map.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/outline.h"
#include "lsm/sstable/prefetch.h"
#include "model/row/read.h"

enum {
    WINDOW_MIN = 64 * 1024, /* read-ahead sizes in bytes */
    WINDOW_MAX = 256 * 1024,
    MERGE_WINDOWS_MAX = 2 << 20,       /* of all inputs of a merge together */
    BLOCKS_BEFORE_READ_AHEAD = 2,      /* consecutive blocks after which WINDOW_MIN is read ahead */
    BLOCKS_BEFORE_MAX_READ_AHEAD = 32, /* consecutive blocks after which WINDOW_MAX is read ahead */
    SPARE_MAX = 64 * 1024,             /* largest block that is kept for reuse */
};

int lsmi_cursor_new(struct lsmi_sst_cursor **out)
{
    struct lsmi_sst_cursor *c = *out = calloc(1, sizeof *c);
    if (!c)
        return BASE_E_NOMEM;
    base_buf_init(&c->target, MODEL_PKEY_LEN_MAX + MODEL_CKEY_LEN_MAX + 1);
    base_buf_init(&c->pkey_copy, MODEL_PKEY_LEN_MAX + 64);
    base_buf_init(&c->bound, MODEL_CKEY_LEN_MAX);
    return BASE_OK;
}

void lsmi_cursor_free(struct lsmi_sst_cursor *c)
{
    if (!c)
        return;
    lsmi_cursor_detach(c);
    base_buf_fini(&c->target);
    base_buf_fini(&c->pkey_copy);
    base_buf_fini(&c->bound);
    lsmi_block_unpin(c->spare);
    free(c->ckey);
    free(c->window);
    free(c);
}

void lsmi_cursor_attach(struct lsmi_sst_cursor *c, struct lsm_sstable *sst, bool scan)
{
    BASE_ASSERT(!c->sst && !c->data && !c->static_block);
    c->sst = lsmi_sst_acquire(sst);
    c->cmd = NULL;
    c->scan = scan;
    c->read_ahead_max = WINDOW_MAX;
    c->spares_cache = c->is_mapped = false;
    c->needed_columns = UINT64_MAX;
    c->run = 0;
    c->window_len = 0;
    c->path[sst->footer.levels - 1] = (struct lsmi_sst_path_entry){sst->root, 0};
}

/* Unpins the data block, or keeps it as the spare if neither the cache nor another reader holds
 * it. */
static void release_data_block(struct lsmi_sst_cursor *c)
{
    if (c->data && !c->spare && c->data->capacity <= SPARE_MAX && lsmi_block_is_unshared(c->data))
        c->spare = c->data;
    else
        lsmi_block_unpin(c->data);
    c->data = NULL;
}

/* Frees the window if it is larger than `cap_max` bytes. */
static void trim_window(struct lsmi_sst_cursor *c, size_t cap_max)
{
    if (c->window_cap <= cap_max)
        return;

    free(c->window);
    c->window = NULL;
    c->window_cap = c->window_len = 0;
}

void lsmi_cursor_detach(struct lsmi_sst_cursor *c)
{
    if (!c->sst)
        return;
    c->path[c->sst->footer.levels - 1].block = NULL;
    for (uint32_t i = 0; i + 1 < c->sst->footer.levels; i++) {
        lsmi_block_unpin(c->path[i].block);
        c->path[i].block = NULL;
    }
    lsmi_block_unpin(c->static_block);
    c->static_block = NULL;
    release_data_block(c);
    lsmi_sst_release(c->sst);
    c->sst = NULL;
    trim_window(c, WINDOW_MIN);
}

/* Reads [offset, offset + len) of the file into the window. */
static int fill_window(struct lsmi_sst_cursor *c, const char *section, uint64_t offset, size_t len,
                       struct base_err *err)
{
    c->window_len = 0;
    if (c->window_cap < len) {
        size_t cap = len < 8192 ? 8192 : len;
        uint8_t *window = malloc(cap);
        if (!window)
            return base_err_set(err, BASE_E_NOMEM, "sstable %s: out of memory reading %zu bytes",
                                c->sst->path, len);
        free(c->window);
        c->window = window;
        c->window_cap = cap;
    }
    BASE_TRY((c->scan ? lsmi_sst_read : lsmi_sst_read_timed)(c->sst, section, offset, c->window,
                                                             len, err));
    c->window_at = offset;
    c->window_len = len;
    return BASE_OK;
}

static bool is_in_window(const struct lsmi_sst_cursor *c, uint64_t offset, uint32_t len)
{
    return c->window_len && offset >= c->window_at && offset + len <= c->window_at + c->window_len;
}

void lsmi_sst_source_share_read_ahead(struct lsmi_sst_source *src, size_t count)
{
    if (count > MERGE_WINDOWS_MAX / WINDOW_MAX)
        src->cursor->read_ahead_max = MERGE_WINDOWS_MAX / count;
}

/* Returns the read-ahead size in bytes, which grows with the number of consecutive blocks read. */
static size_t get_read_ahead_size(const struct lsmi_sst_cursor *c)
{
    if (c->scan)
        return c->read_ahead_max;
    if (c->run < BLOCKS_BEFORE_READ_AHEAD)
        return 0;
    return c->run < BLOCKS_BEFORE_MAX_READ_AHEAD && c->read_ahead_max > WINDOW_MIN
               ? WINDOW_MIN
               : c->read_ahead_max;
}

/* Returns true if the outline of child i of the index block can stand in for that child. */
static bool is_outline_usable(const struct lsmi_sst_cursor *c, const struct lsmi_block *index,
                              uint32_t i)
{
    return BASE_UNLIKELY(c->needed_columns != UINT64_MAX) &&
           lsmi_outline_suffices(lsmi_index_outline(index, i), c->needed_columns);
}

/* Returns true if the cursor reads one partition, which ends before child i of the index block. */
static bool is_past_partition(const struct lsmi_sst_cursor *c, const struct lsmi_block *index,
                              uint32_t i)
{
    return c->cmd && c->cmd->pkey.len &&
           lsmi_index_token(index, i) > model_token_get(c->cmd->pkey.data);
}

/* Extends [*from, *upto), the extent of the current data block, over the blocks that follow it in
 * `direction`, up to the first that need not be read. */
static void extend_for_read_ahead(const struct lsmi_sst_cursor *c, int direction, uint64_t *from,
                                  uint64_t *upto)
{
    const struct lsmi_sst_path_entry *leaf = &c->path[0];
    size_t wanted = get_read_ahead_size(c);
    uint64_t other;
    uint32_t len;

    if (direction > 0) {
        for (uint32_t i = leaf->at + 1;
             *upto - *from < wanted && i < leaf->block->keys.count &&
             !is_outline_usable(c, leaf->block, i) && !is_past_partition(c, leaf->block, i);
             i++) {
            lsmi_index_child(leaf->block, i, &other, &len);
            *upto = other + len;
        }
    } else {
        for (uint32_t i = leaf->at;
             *upto - *from < wanted && i > 0 && !is_outline_usable(c, leaf->block, i - 1); i--) {
            lsmi_index_child(leaf->block, i - 1, &other, &len);
            *from = other;
        }
    }
}

/* Implements fetch_block() for a block that `cache`, which may be NULL, does not have. */
__attribute__((noinline)) static int read_block(struct lsmi_sst_cursor *c, struct lsmi_cache *cache,
                                                uint32_t level, uint64_t offset, uint32_t len,
                                                int direction, struct lsmi_block **out,
                                                struct base_err *err)
{
    if (c->cmd && c->cmd->steps_max)
        return base_err_set(err, BASE_E_BUSY, "sstable %s: a block is not cached", c->sst->path);

    c->has_read_index |= level > 0;
    if (!is_in_window(c, offset, len)) {
        uint64_t from = offset, upto = offset + len;
        if (direction)
            extend_for_read_ahead(c, direction, &from, &upto);
        const char *section = level ? "index block" : "data block";
        int rc = fill_window(c, section, from, (size_t)(upto - from), err);
        /* The unreadable bytes may belong to a neighbouring block that was only read ahead, so
         * retry with this block alone. */
        if (rc == BASE_E_CORRUPT && upto - from > len)
            rc = fill_window(c, section, offset, len, err);
        BASE_TRY(rc);
    }

    BASE_TRY(lsmi_sst_decode_block(c->sst, level, offset,
                                   base_slice(c->window + (offset - c->window_at), len), &c->spare,
                                   out, err));
    trim_window(c, MERGE_WINDOWS_MAX); /* it would keep a second copy of a large row */

    const bool is_spared = c->spares_cache && level == 0 && c->run >= BLOCKS_BEFORE_MAX_READ_AHEAD;
    const bool is_scanned = level == 0 && c->run >= BLOCKS_BEFORE_READ_AHEAD;
    if (cache && !is_spared)
        lsmi_cache_offer(cache, lsmi_sst_get_cache_part(c->sst, level), *out,
                         is_scanned ? LSMI_ADMIT_IF_FREE : LSMI_ADMIT_SECOND_OFFER);
    return BASE_OK;
}

/* Returns a pinned block from the cache, the window or the file. `direction` is +1 or -1 to allow
 * read-ahead if this is the leaf's current child, and 0 otherwise. */
static inline int fetch_block(struct lsmi_sst_cursor *c, uint32_t level, uint64_t offset,
                              uint32_t len, int direction, struct lsmi_block **out,
                              struct base_err *err)
{
    struct lsmi_cache *cache = c->scan && level == 0 ? NULL : lsmi_sst_get_cache(c->sst, level);
    const enum lsmi_cache_part part = lsmi_sst_get_cache_part(c->sst, level);
    *out = cache ? lsmi_cache_find(cache, part, c->sst->file_no, offset) : NULL;
    if (!*out)
        return read_block(c, cache, level, offset, len, direction, out, err);
    if (BASE_LIKELY((*out)->level == level))
        return BASE_OK;

    lsmi_block_unpin(*out);
    *out = NULL;
    return lsmi_sst_fail_corrupt(c->sst, "index", offset,
                                 "entry points to a block at the wrong level", err);
}

/* Returns child i of an index block, pinned, or its outline if that suffices. `direction` is as for
 * fetch_block(). */
static inline int fetch_child(struct lsmi_sst_cursor *c, const struct lsmi_block *index, uint32_t i,
                              int direction, struct lsmi_block **out, struct base_err *err)
{
    uint64_t offset;
    uint32_t len;
    lsmi_index_child(index, i, &offset, &len);
    if (!is_outline_usable(c, index, i))
        return fetch_block(c, index->level - 1, offset, len, direction, out, err);
    const int rc = lsmi_outline_unpack(lsmi_index_outline(index, i), &c->spare, out);
    if (rc == BASE_E_CORRUPT)
        return lsmi_sst_fail_corrupt(c->sst, "index block", index->offset, "malformed outline",
                                     err);
    if (rc != BASE_OK)
        return base_err_no_memory(err, c->sst->path);
    (*out)->offset = offset;
    (*out)->frame_len = len;
    return BASE_OK;
}

int lsmi_cursor_fetch_by_offset(struct lsmi_sst_cursor *c, uint32_t level, uint64_t offset,
                                uint32_t len, struct lsmi_block **out, struct base_err *err)
{
    uint64_t end = level ? c->sst->footer.root_offset : c->sst->footer.index_offset;
    *out = NULL;
    if (len > end || offset > end - len)
        return lsmi_sst_fail_corrupt(c->sst, level ? "index block" : "data block", offset,
                                     "block is outside its section", err);
    return fetch_block(c, level, offset, len, 0, out, err);
}

int lsmi_cursor_fetch_by_key(struct lsmi_sst_cursor *c, struct base_slice key,
                             struct lsmi_block **out, struct base_err *err)
{
    struct lsmi_block *at = c->sst->root;
    int rc = BASE_OK;
    *out = NULL;
    for (uint32_t level = c->sst->footer.levels; level >= 1 && !rc; level--) {
        rc = fetch_child(c, at, lsmi_index_find(at, key), 0, out, err);
        if (at != c->sst->root)
            lsmi_block_unpin(at);
        at = *out;
    }
    if (rc == BASE_E_CORRUPT)
        lsmi_sst_report_corruption(c->sst, model_token_get(key.data), model_token_get(key.data),
                                   err);
    return rc;
}

struct model_key_range lsmi_cursor_get_key_range(const struct lsmi_sst_cursor *c, uint32_t level)
{
    const struct lsmi_sst_path_entry *step = &c->path[level - 1];
    struct model_key_range keys = {.last = model_key_bound_end_token(c->sst->info.token_max)};
    lsmi_index_copy_separator(step->block, step->at, keys.first.bytes, MODEL_KEY_BOUND_LEN);

    for (; level <= c->sst->footer.levels; level++, step++) {
        if (step->at + 1 >= step->block->keys.count)
            continue;
        /* The child's keys end just before the next separator, but a bound holds only
         * MODEL_KEY_BOUND_LEN bytes. If the separator fits, the inclusive upper bound is its
         * predecessor. If it was truncated, keys of this child may begin with the same bytes, so
         * the truncated value itself is the bound. */
        if (lsmi_index_copy_separator(step->block, step->at + 1, keys.last.bytes,
                                      MODEL_KEY_BOUND_LEN) <= MODEL_KEY_BOUND_LEN &&
            model_key_bound_compare(&keys.last, &keys.first) > 0)
            keys.last = model_key_bound_decrement(&keys.last);
        break;
    }

    if (model_key_bound_compare(&keys.last, &keys.first) < 0) /* the index is malformed */
        keys.last = keys.first;
    return keys;
}

int lsmi_cursor_report_corruption(const struct lsmi_sst_cursor *c, uint32_t level, int rc,
                                  struct base_err *err)
{
    if (rc == BASE_E_CORRUPT) {
        const struct model_key_range keys = lsmi_cursor_get_key_range(c, level);
        lsmi_sst_report_corruption(c->sst, model_key_bound_get_token(&keys.first),
                                   model_key_bound_get_token(&keys.last), err);
    }
    return rc;
}

/* Loads the leaf's current child into `data`. */
static inline int fetch_data(struct lsmi_sst_cursor *c, int direction, struct base_err *err)
{
    const struct lsmi_sst_path_entry *leaf = &c->path[0];
    uint64_t offset;
    uint32_t len;
    lsmi_index_child(leaf->block, leaf->at, &offset, &len);
    if (c->data && c->data->offset == offset)
        return BASE_OK;
    struct lsmi_block *block;
    int rc = fetch_child(c, leaf->block, leaf->at, direction, &block, err);
    if (rc)
        return lsmi_cursor_report_corruption(c, 1, rc, err);
    release_data_block(c);
    c->data = block;
    return BASE_OK;
}

/* Loads the current child of path[level - 1] into path[level - 2].block. */
static inline int fetch_index(struct lsmi_sst_cursor *c, uint32_t level, struct base_err *err)
{
    const struct lsmi_sst_path_entry *parent = &c->path[level - 1];
    struct lsmi_sst_path_entry *child = &c->path[level - 2];
    uint64_t offset;
    uint32_t len;
    lsmi_index_child(parent->block, parent->at, &offset, &len);
    if (child->block && child->block->offset == offset)
        return BASE_OK;
    struct lsmi_block *block;
    int rc = fetch_block(c, level - 1, offset, len, 0, &block, err);
    if (rc)
        return lsmi_cursor_report_corruption(c, level, rc, err);
    lsmi_block_unpin(child->block);
    child->block = block;
    return BASE_OK;
}

int lsmi_cursor_set_target(struct lsmi_sst_cursor *c, struct base_slice pkey,
                           struct base_slice ckey, bool past)
{
    base_buf_reset(&c->target);
    BASE_TRY(base_buf_reserve(&c->target, pkey.len + ckey.len + 1));
    uint8_t *at = lsmi_put_raw(c->target.data, pkey.data, pkey.len);
    at = lsmi_put_raw(at, ckey.data, ckey.len);
    if (past)
        *at++ = 0xff;
    c->target.len = (size_t)(at - c->target.data);
    return BASE_OK;
}

int lsmi_cursor_seek(struct lsmi_sst_cursor *c, struct base_slice target, struct base_err *err)
{
    BASE_ASSERT(c->sst->root->keys.count > 0);
    c->run = 0;
    c->has_read_index = false;
    for (uint32_t level = c->sst->footer.levels; level >= 1; level--) {
        struct lsmi_sst_path_entry *step = &c->path[level - 1];
        step->at = lsmi_index_find(step->block, target);
        BASE_TRY(level > 1 ? fetch_index(c, level, err) : fetch_data(c, 1, err));
    }
    if (!c->scan && lsmi_sst_get_cache(c->sst, 1))
        lsmi_cache_count_search(c->sst->cache, c->data,
                                c->has_read_index ? LSMI_SEARCH_READ : LSMI_SEARCH_CACHED);
    return BASE_OK;
}

void lsmi_cursor_offer_to_map(struct lsmi_sst_cursor *c)
{
    struct lsmi_block *b = c->data;
    if (atomic_load_explicit(&b->was_offered, memory_order_relaxed) || lsmi_block_is_unshared(b) ||
        !lsmi_sst_get_cache(c->sst, 1) || lsmi_sst_get_cache_part(c->sst, 0) != LSMI_PART_DATA)
        return;

    const struct model_key_range keys = lsmi_cursor_get_key_range(c, 1);
    atomic_store_explicit(&b->was_offered, true, memory_order_relaxed);
    lsmi_block_map_offer(c->sst, b, model_key_bound_get_token(&keys.first),
                         model_key_bound_get_token(&keys.last));
}

int lsmi_cursor_move(struct lsmi_sst_cursor *c, int direction, bool *moved, struct base_err *err)
{
    uint32_t levels = c->sst->footer.levels, level = 1;
    *moved = false;

    /* Ascend to the lowest index block that has another child in this direction. */
    while (level <= levels) {
        const struct lsmi_sst_path_entry *step = &c->path[level - 1];
        if (direction > 0 ? step->at + 1 < step->block->keys.count : step->at > 0)
            break;
        level++;
    }
    if (level > levels)
        return BASE_OK;

    c->path[level - 1].at += (uint32_t)direction;
    c->run++;
    for (; level > 1; level--) {
        BASE_TRY(fetch_index(c, level, err));
        c->path[level - 2].at = direction > 0 ? 0 : c->path[level - 2].block->keys.count - 1;
    }

    BASE_TRY(fetch_data(c, direction, err));
    *moved = true;
    return BASE_OK;
}

bool lsmi_cursor_neighbour_may_hold(const struct lsmi_sst_cursor *c, int direction)
{
    const struct lsmi_sst_path_entry *leaf = &c->path[0];
    struct base_slice target = base_buf_view(&c->target);
    if (direction < 0) /* all earlier keys are less than this block's separator */
        return lsmi_index_compare(leaf->block, leaf->at, target) > 0;
    return leaf->at + 1 >= leaf->block->keys.count ||
           lsmi_index_compare(leaf->block, leaf->at + 1, target) <= 0;
}

/* Sets *offset to the file offset at which the partition `pkey` starts or would start, as if the
 * rows of a block had equal sizes. */
static int estimate_offset(struct lsmi_sst_cursor *c, struct base_slice pkey, double *offset,
                           struct base_err *err)
{
    struct lsmi_block *block;
    struct lsmi_block_partition partition;
    bool equal;
    BASE_TRY(lsmi_cursor_fetch_by_key(c, pkey, &block, err));
    const uint32_t at = lsmi_block_find_partition(block, pkey, &equal);
    double share = 1;
    if (at < block->keys.count && block->rows.count) {
        lsmi_block_get_partition(block, at, &partition);
        share = (double)partition.row_begin / block->rows.count;
    }
    *offset = (double)block->offset + share * block->frame_len;
    lsmi_block_unpin(block);
    return BASE_OK;
}

int lsmi_sst_estimate_rows(struct lsm_sstable *sst, struct model_range pkeys, double *rows,
                           struct base_err *err)
{
    const double size = (double)sst->footer.index_offset;
    double from = 0, upto = size;
    struct lsmi_sst_cursor *c;
    *rows = 0;
    if (sst->root->keys.count == 0)
        return BASE_OK;
    if (lsmi_cursor_new(&c) != BASE_OK)
        return base_err_no_memory(err, "read");
    lsmi_cursor_attach(c, sst, false);
    int rc = pkeys.lo.len ? estimate_offset(c, pkeys.lo, &from, err) : BASE_OK;
    if (rc == BASE_OK && pkeys.hi.len)
        rc = estimate_offset(c, pkeys.hi, &upto, err);
    if (rc == BASE_OK && upto > from)
        *rows = (upto - from) / size * (double)sst->info.row_count;
    lsmi_cursor_free(c);
    return rc;
}
