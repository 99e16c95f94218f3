/* SSTable verification. Reads the whole file and checks the properties listed under "What must
 * hold" in docs/formats/sstable.md.
 *
 * The file is reopened without the block cache, so that its current contents are checked.
 * Traversing all data blocks through the index also visits every index block. Sections must be
 * contiguous, so every byte is read. */
#include "lsm/lsm.h"
#include "lsm/sstable/cursor.h"
#include "lsm/sstable/format.h"
#include "lsm/sstable/outline.h"

struct verify {
    struct lsm_sstable *sst;
    struct lsmi_sst_cursor *cursor;
    const struct lsm_wait *wait;
    struct lsm_sstable_info recomputed; /* statistics recomputed from the data */
    struct lsmi_stats_collector count;  /* accumulates `recomputed` */
    struct lsmi_filter *filter;
    uint64_t data_end;                     /* end of the data blocks seen so far */
    uint64_t index_begin[LSMI_LEVELS_MAX]; /* offset of each level's first block */
    uint64_t index_end[LSMI_LEVELS_MAX];   /* end of the last block seen at each level */
    bool index_seen[LSMI_LEVELS_MAX];
    /* pkey and ckey of the last entry seen; `ckey` is empty until the partition's first item. `key`
     * holds the key that is being checked. */
    struct base_buf pkey, ckey, key;
    bool continues; /* the previous block's last partition continues */
    struct model_deletion deletion,
        open; /* the partition tombstone, and the open range tombstone */
    bool has_static_row;
};

static int fail_corrupt_block(const struct verify *v, const char *what, struct base_err *err)
{
    return lsmi_sst_fail_corrupt(v->sst, "data block", v->cursor->data->offset, what, err);
}

/* Returns `rc`, the result of filling a buffer, and describes it in `err` if it is an error. */
static inline int explain(const struct verify *v, int rc, struct base_err *err)
{
    if (BASE_LIKELY(rc == BASE_OK))
        return rc;
    return base_err_set(err, rc, "sstable %s: verify: %s", v->sst->path, base_err_describe(rc));
}

static int set_buffer(const struct verify *v, struct base_buf *buf, struct base_slice s,
                      struct base_err *err)
{
    return explain(v, base_buf_set(buf, s), err);
}

/* Index. */

/* Checks a newly entered index block. It must directly follow the previous block of its level, its
 * separators must ascend, and the first must equal the separator in its parent. */
static int check_index_block(struct verify *v, uint32_t level, struct base_err *err)
{
    const struct lsmi_sst_path_entry *step = &v->cursor->path[level - 1];
    const struct lsmi_block *b = step->block;
    if (v->index_seen[level - 1] && b->offset != v->index_end[level - 1])
        return lsmi_sst_fail_corrupt(v->sst, "index block", b->offset,
                                     "unexpected gap before the block", err);

    if (!v->index_seen[level - 1])
        v->index_begin[level - 1] = b->offset;
    v->index_seen[level - 1] = true;
    v->index_end[level - 1] = b->offset + b->frame_len;

    if (!lsmi_block_has_padded_heads(b))
        return lsmi_sst_fail_corrupt(v->sst, "index block", b->offset,
                                     "invalid padding in key heads", err);

    for (uint32_t i = 0; i < b->keys.count; i++) {
        BASE_TRY(explain(v, lsmi_block_copy_pkey(b, i, &v->key), err));
        if (i > 0 && lsmi_index_compare(b, i - 1, base_buf_view(&v->key)) >= 0)
            return lsmi_sst_fail_corrupt(v->sst, "index block", b->offset,
                                         "separators out of order", err);
        if (i == 0 && level < v->sst->footer.levels) {
            const struct lsmi_sst_path_entry *parent = &v->cursor->path[level];
            if (lsmi_index_compare(parent->block, parent->at, base_buf_view(&v->key)) != 0)
                return lsmi_sst_fail_corrupt(v->sst, "index block", b->offset,
                                             "first separator does not match the parent block",
                                             err);
        }
    }
    return BASE_OK;
}

/* Checks that the index levels are contiguous from the end of the data to the root. */
static int check_index_extent(const struct verify *v, struct base_err *err)
{
    const struct lsmi_footer *f = &v->sst->footer;
    uint64_t at = f->index_offset;
    for (uint32_t level = 1; level <= f->levels; level++) {
        if (v->index_seen[level - 1] && v->index_begin[level - 1] != at)
            return lsmi_sst_fail_corrupt(v->sst, "index", at, "found bytes outside any block", err);
        at = v->index_seen[level - 1] ? v->index_end[level - 1] : at;
    }
    return v->data_end == f->index_offset
               ? BASE_OK
               : lsmi_sst_fail_corrupt(v->sst, "data", v->data_end, "found bytes outside any block",
                                       err);
}

/* Data. */

/* Checks that the block's separator is greater than all earlier keys and not greater than the
 * block's first key. */
static int check_separator(struct verify *v, struct base_err *err)
{
    const struct lsmi_sst_path_entry *leaf = &v->cursor->path[0];
    struct lsmi_sst_cursor *c = v->cursor;
    if (v->recomputed.block_count > 1) {
        BASE_TRY(explain(
            v, lsmi_cursor_set_target(c, base_buf_view(&v->pkey), base_buf_view(&v->ckey), false),
            err));
        if (lsmi_index_compare(leaf->block, leaf->at, base_buf_view(&c->target)) <= 0)
            return fail_corrupt_block(v, "separator does not sort after the previous block", err);
    }
    BASE_TRY(explain(v, lsmi_block_copy_first_key(c->data, &v->key), err));
    if (lsmi_index_compare(leaf->block, leaf->at, base_buf_view(&v->key)) > 0)
        return fail_corrupt_block(v, "separator sorts after the first key of the block", err);
    return BASE_OK;
}

static int end_partition(struct verify *v, struct base_err *err)
{
    if (v->pkey.len == 0)
        return BASE_OK;
    if (!model_deletion_is_none(v->open))
        return fail_corrupt_block(v, "unterminated range tombstone", err);
    lsmi_collector_end_partition(&v->count);
    return BASE_OK;
}

/* Checks that a partition continued from the previous block repeats its key, deletions and static
 * row flag correctly. */
static int check_continued(struct verify *v, const struct lsmi_block_partition *head,
                           struct base_err *err)
{
    if (!base_slice_equal(base_buf_view(&v->key), base_buf_view(&v->pkey)))
        return fail_corrupt_block(v, "continued partition has a different key", err);
    if (!model_deletion_equal(head->deletion, v->deletion) ||
        !model_deletion_equal(head->open, v->open))
        return fail_corrupt_block(v, "continued partition has different tombstones", err);
    if (head->static_elsewhere != v->has_static_row)
        return fail_corrupt_block(v, "continued partition has an inconsistent static row flag",
                                  err);
    return head->row_end > head->row_begin
               ? BASE_OK
               : fail_corrupt_block(v, "continued partition has no rows", err);
}

/* Ends the previous partition, checks the one whose key is in v->key, and makes it current. */
static int check_new_partition(struct verify *v, const struct lsmi_block_partition *head,
                               struct base_err *err)
{
    struct base_slice pkey = base_buf_view(&v->key);
    BASE_TRY(end_partition(v, err));

    if (base_slice_compare(pkey, base_buf_view(&v->pkey)) <= 0)
        return fail_corrupt_block(v, "partitions out of order", err);
    if (model_pkey_len(pkey) != pkey.len)
        return fail_corrupt_block(v, "malformed partition key", err);
    if (v->filter->bytes &&
        !lsmi_bloom_may_contain(&v->filter->bloom, lsmi_get_filter_key(&v->sst->info, pkey)))
        return lsmi_sst_fail_corrupt(v->sst, "filter", v->sst->footer.filter_offset,
                                     "a partition is missing from the Bloom filter", err);

    BASE_TRY(set_buffer(v, &v->pkey, pkey, err));
    v->has_static_row = head->static_row.len > 0;
    v->deletion = head->deletion;
    v->open = MODEL_DELETION_NONE;
    base_buf_reset(&v->ckey);

    if (v->recomputed.partition_count == 0 && !base_slice_equal(pkey, v->sst->pkey_min))
        return lsmi_sst_fail_corrupt(v->sst, "metadata", v->sst->footer.metadata_offset,
                                     "pkey_min is not the first partition", err);

    struct model_partition p = {pkey, head->deletion, head->static_row};
    if ((p.static_row.len && !model_row_check(p.static_row)) ||
        !lsmi_collector_add_partition(&v->count, &p))
        return fail_corrupt_block(v, "malformed static row", err);
    return BASE_OK;
}

static int check_item(struct verify *v, const struct model_item *item, struct base_err *err)
{
    if (v->ckey.len && base_slice_compare(item->ckey, base_buf_view(&v->ckey)) <= 0)
        return fail_corrupt_block(v, "rows out of order", err);

    uint8_t position = item->ckey.data[item->ckey.len - 1];
    if (item->kind == MODEL_ITEM_ROW) {
        if (!model_row_check(item->row))
            return fail_corrupt_block(v, "malformed row", err);
        if (position != MODEL_KEY_AT)
            return fail_corrupt_block(v, "invalid position byte in row key", err);
    } else {
        if (!model_deletion_equal(item->before, v->open) ||
            model_deletion_equal(item->before, item->after))
            return fail_corrupt_block(v, "mismatched range tombstone markers", err);
        if (position != MODEL_KEY_BEFORE && position != MODEL_KEY_AFTER)
            return fail_corrupt_block(v, "invalid position byte in range tombstone marker", err);
        v->open = item->after;
    }

    if (!lsmi_collector_add_item(&v->count, item))
        return fail_corrupt_block(v, "malformed row", err);
    return set_buffer(v, &v->ckey, item->ckey, err);
}

static int check_columnar_block(struct verify *v, const struct model_columnar *b,
                                struct base_err *err)
{
    if (!(v->sst->info.features & LSM_SSTABLE_COLUMNAR))
        return fail_corrupt_block(v, "the metadata does not declare columnar blocks", err);
    const int rc = model_columnar_verify(b);
    if (rc == BASE_E_CORRUPT)
        return fail_corrupt_block(v, "the rows do not match the block's statistics", err);
    return explain(v, rc, err);
}

static int check_data_block(struct verify *v, struct base_err *err)
{
    const struct lsmi_block *b = v->cursor->data;
    if (b->offset != v->data_end)
        return fail_corrupt_block(v, "unexpected gap before the block", err);

    v->data_end = b->offset + b->frame_len;
    lsmi_collector_add_block(&v->count, b->expanded_size, b->columnar != NULL);

    if (b->columnar)
        BASE_TRY(check_columnar_block(v, b->columnar, err));
    BASE_TRY(check_separator(v, err));

    for (uint32_t i = 0; i < b->keys.count; i++) {
        struct lsmi_block_partition head;
        struct model_item item;
        bool any_marker = false;

        lsmi_block_get_partition(b, i, &head);
        BASE_TRY(explain(v, lsmi_block_copy_pkey(b, i, &v->key), err));
        if (head.continued != (i == 0 && v->continues))
            return fail_corrupt_block(v, "inconsistent partition continuation flags", err);
        BASE_TRY(head.continued ? check_continued(v, &head, err)
                                : check_new_partition(v, &head, err));
        BASE_TRY(explain(v, lsmi_block_begin_items(b, &head, &v->key), err));
        for (uint32_t row = head.row_begin; row < head.row_end; row++) {
            lsmi_block_get_item(b, row, v->key.data, head.ckey_prefix.len, &item);
            any_marker |= item.kind == MODEL_ITEM_MARKER;
            BASE_TRY(check_item(v, &item, err));
        }
        if (any_marker != head.has_markers)
            return fail_corrupt_block(v, "invalid partition flags", err);
    }

    v->continues = lsmi_block_continues(b);
    return BASE_OK;
}

/* Checks that the current block's outline, if it has one, matches the block. */
static int check_outline(struct verify *v, struct base_err *err)
{
    const struct lsmi_sst_path_entry *leaf = &v->cursor->path[0];
    const struct base_slice outline = lsmi_index_outline(leaf->block, leaf->at);
    if (outline.len == 0)
        return BASE_OK;
    if (!(v->sst->info.features & LSM_SSTABLE_OUTLINES))
        return fail_corrupt_block(v, "the metadata does not declare outlines", err);
    const int rc = lsmi_outline_check(outline, v->cursor->data);
    if (rc == BASE_E_CORRUPT)
        return fail_corrupt_block(v, "the outline in the index does not match the block", err);
    return explain(v, rc, err);
}

/* Traversal. */

/* Checks every data block in file order, and each index block when the cursor enters it. */
static int check_all_blocks(struct verify *v, struct base_err *err)
{
    struct lsmi_sst_cursor *c = v->cursor;
    const struct lsmi_footer *f = &v->sst->footer;
    bool moved = v->sst->root->keys.count > 0;
    if (moved)
        BASE_TRY(lsmi_cursor_seek(c, BASE_SLICE_LIT(""), err));

    while (moved) {
        for (uint32_t level = f->levels; level >= 1; level--) {
            const struct lsmi_block *b = c->path[level - 1].block;
            bool entered =
                !v->index_seen[level - 1] || b->offset + b->frame_len != v->index_end[level - 1];
            if (entered)
                BASE_TRY(check_index_block(v, level, err));
        }

        BASE_TRY(check_data_block(v, err));
        BASE_TRY(check_outline(v, err));

        double fraction = (double)v->data_end / (double)f->index_offset;
        if (!lsmi_may_continue(v->wait, fraction))
            return base_err_set(err, BASE_E_INTERRUPTED, "sstable %s: verify: interrupted",
                                v->sst->path);
        BASE_TRY(lsmi_cursor_move(c, 1, &moved, err));
    }

    if (v->continues)
        return fail_corrupt_block(v, "the last partition is incomplete", err);
    if (c->data)
        BASE_TRY(end_partition(v, err));
    return check_index_extent(v, err);
}

/* Returns false if the file records other clustering bounds than its data have. */
static bool has_valid_bounds(const struct verify *v)
{
    const struct lsmi_clustering_bounds actual = lsmi_bounds_finish(&v->count.bounds);
    uint8_t one[LSMI_BOUNDS_ENCODED_MAX], two[LSMI_BOUNDS_ENCODED_MAX];
    return !v->sst->bounds.below.len || base_slice_equal(lsmi_bounds_encode(&v->sst->bounds, one),
                                                         lsmi_bounds_encode(&actual, two));
}

static int compare_statistics(const struct verify *v, struct base_err *err)
{
    struct lsm_sstable_info recomputed = v->recomputed;
    if (v->sst->footer.version == 1) /* it counts blocks of another layout */
        recomputed.data_bytes_uncompressed = v->sst->info.data_bytes_uncompressed;

    const char *name = lsmi_metadata_difference(&v->sst->info, &recomputed);
    if (!name && !base_slice_equal(base_buf_view(&v->pkey), v->sst->pkey_max))
        name = "pkey_max";
    if (!name && !has_valid_bounds(v))
        name = "clustering_bounds";
    if (!name)
        return BASE_OK;
    return base_err_set(err, BASE_E_CORRUPT,
                        "sstable %s: metadata at offset %llu: %s does not match the data",
                        v->sst->path, (unsigned long long)v->sst->footer.metadata_offset, name);
}

int lsm_sstable_verify(struct lsm_sstable *sst, const struct lsm_wait *wait, struct base_err *err)
{
    struct verify v = {.wait = wait, .deletion = MODEL_DELETION_NONE, .open = MODEL_DELETION_NONE};
    struct base_buf *bufs[] = {&v.pkey, &v.ckey, &v.key};
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_init(bufs[i], (size_t)4 << 30);
    lsmi_collector_begin(&v.count, &v.recomputed);

    int rc = lsmi_sst_open(sst->fs, sst->path, NULL, &v.sst, err);
    if (!rc)
        rc = lsmi_sst_read_filter(v.sst, &v.filter, err);
    if (!rc)
        rc = explain(&v, lsmi_cursor_new(&v.cursor), err);
    if (!rc) {
        lsmi_cursor_attach(v.cursor, v.sst, true);
        rc = check_all_blocks(&v, err);
    }
    if (!rc) {
        lsmi_collector_finish(&v.count);
        rc = compare_statistics(&v, err);
    }

    lsmi_cursor_free(v.cursor);
    lsmi_filter_free(v.filter);
    lsmi_sst_release(v.sst);
    for (size_t i = 0; i < BASE_COUNT(bufs); i++)
        base_buf_fini(bufs[i]);
    return rc;
}
