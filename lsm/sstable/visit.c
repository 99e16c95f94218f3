/* SSTable inspection (lsm/inspect/inspect.h). Visits everything that is readable, in file order.
 *
 * It traverses the index directly, because a source (source.c) stops at the first corrupt block,
 * whereas inspection continues with the next. A block that begins inside a partition repeats the
 * state that precedes it, so each block can be reported independently. */
#include "base/fs.h"
#include "lsm/inspect/inspect.h"
#include "lsm/sstable/cursor.h"
#include "lsm/sstable/format.h"
#include "model/type/key.h"

struct visit {
    const struct lsm_sstable_visitor *visitor;
    struct lsm_sstable *sst;
    struct lsmi_sst_cursor *cursor; /* reads blocks */
    struct base_buf pkey, item;     /* `item` is the buffer of lsmi_block_get_item() */
};

/* Passes a CORRUPT or VERSION error to the visitor's fault callback, which decides whether to
 * continue. Any other error, or a missing callback, ends the traversal. */
static int report_fault(const struct visit *v, int rc, const struct base_err *cause,
                        struct base_err *err)
{
    if (v->visitor->fault && (rc == BASE_E_CORRUPT || rc == BASE_E_VERSION))
        return v->visitor->fault(v->visitor->ctx, cause);
    return base_err_set(err, rc, "%s", base_err_message(cause, rc));
}

/* Blocks. */

static int report_block(const struct visit *v, const struct lsmi_block *b)
{
    struct lsm_sstable_block block = {.level = b->level,
                                      .offset = b->offset,
                                      .len = b->frame_len,
                                      .size = b->size,
                                      .keys = b->keys.count,
                                      .rows = b->rows.count,
                                      .is_columnar = b->columnar != NULL};
    return v->visitor->block ? v->visitor->block(v->visitor->ctx, &block) : BASE_OK;
}

static int visit_data(struct visit *v, struct lsmi_block *b)
{
    BASE_TRY(report_block(v, b));
    for (uint32_t i = 0; i < b->keys.count; i++) {
        struct lsmi_block_partition head;
        struct model_item item;
        lsmi_block_get_partition(b, i, &head);
        BASE_TRY(lsmi_block_begin_items(b, &head, &v->item));
        BASE_TRY(lsmi_block_copy_pkey(b, i, &v->pkey));
        struct model_partition p = {base_buf_view(&v->pkey), head.deletion, head.static_row};
        BASE_TRY(v->visitor->partition(v->visitor->ctx, &p, head.continued));
        for (uint32_t row = head.row_begin; row < head.row_end; row++) {
            lsmi_block_get_item(b, row, v->item.data, head.ckey_prefix.len, &item);
            BASE_TRY(v->visitor->item(v->visitor->ctx, &item));
        }
    }
    return BASE_OK;
}

/* Visits an index block and its descendants. The recursion is at most LSMI_LEVELS_MAX deep, because
 * each block's level is checked when it is read. */
static int visit_index(struct visit *v, const struct lsmi_block *b, struct base_err *err)
{
    BASE_TRY(report_block(v, b));
    int rc = BASE_OK;

    for (uint32_t i = 0; i < b->keys.count && rc == BASE_OK; i++) {
        struct base_err cause = {0};
        struct lsmi_block *child;
        uint64_t offset;
        uint32_t len;

        lsmi_index_child(b, i, &offset, &len);
        rc = lsmi_cursor_fetch_by_offset(v->cursor, b->level - 1, offset, len, &child, &cause);
        if (rc != BASE_OK) {
            rc = report_fault(v, rc, &cause, err);
            continue;
        }

        rc = child->level ? visit_index(v, child, err) : visit_data(v, child);
        lsmi_block_unpin(child);
    }
    return rc;
}

/* Other sections. */

/* Returns true for a secondary index file, whose keys begin with the term's first bytes instead of
 * a token (lsm/core/index_key.h). */
static bool is_secondary_index_file(const struct lsm_sstable *sst)
{
    struct base_buf term;
    base_buf_init(&term, MODEL_PKEY_LEN_MAX);
    uint8_t first[8] = {0};
    bool found = sst->pkey_min.len > 8 && model_pkey_decode(sst->pkey_min, &term, NULL) == BASE_OK;
    if (found) {
        memcpy(first, term.data, term.len < 8 ? term.len : 8);
        found = memcmp(first, sst->pkey_min.data, 8) == 0;
    }
    base_buf_fini(&term);
    return found;
}

/* Reads the Bloom filter and stores its probe count and its fraction of set bits in `section`. */
static int visit_filter(const struct visit *v, struct lsm_sstable_section *section,
                        struct base_err *err)
{
    struct lsmi_filter *filter;
    struct base_err cause = {0};
    int rc = lsmi_sst_read_filter(v->sst, &filter, &cause);
    if (rc != BASE_OK)
        return report_fault(v, rc, &cause, err);
    size_t len = (size_t)filter->bloom.line_count * LSMI_BLOOM_LINE;
    uint64_t set = 0;
    for (size_t i = 0; i < len && filter->bytes; i++)
        set += (uint64_t)__builtin_popcount(filter->bloom.lines[i]);
    section->probes = filter->bloom.probes;
    section->fill = len ? (double)set / (double)len / 8 : 0;
    lsmi_filter_free(filter);
    return BASE_OK;
}

static int visit_sections(const struct visit *v, struct base_err *err)
{
    const struct lsmi_footer *f = &v->sst->footer;
    uint64_t end = f->metadata_offset + f->metadata_len;
    struct lsm_sstable_section sections[] = {
        {.name = "data", .len = f->index_offset},
        {.name = "index",
         .offset = f->index_offset,
         .len = f->root_offset + f->root_len - f->index_offset,
         .levels = f->levels},
        {.name = "filter", .offset = f->filter_offset, .len = f->filter_len},
        {.name = "metadata", .offset = f->metadata_offset, .len = f->metadata_len},
        {.name = "footer", .offset = end, .len = v->sst->info.file_size - end},
    };
    BASE_TRY(visit_filter(v, &sections[2], err));
    for (size_t i = 0; i < BASE_COUNT(sections); i++)
        BASE_TRY(v->visitor->section(v->visitor->ctx, &sections[i]));
    return BASE_OK;
}

int lsm_sstable_visit(struct base_fs *fs, const char *path,
                      const struct lsm_sstable_visitor *visitor, struct base_err *err)
{
    struct visit v = {.visitor = visitor};
    struct base_err metadata = {0}, root = {0};
    BASE_TRY(lsmi_sst_open_corrupt(fs, path, &v.sst, &metadata, &root, err));
    base_buf_init(&v.pkey, (size_t)4 << 30);
    base_buf_init(&v.item, (size_t)4 << 30);

    int rc = BASE_OK;
    if (metadata.code)
        rc = report_fault(&v, metadata.code, &metadata, err);
    else if (visitor->info)
        rc = visitor->info(visitor->ctx, &v.sst->info, is_secondary_index_file(v.sst));
    if (rc == BASE_OK && visitor->section)
        rc = visit_sections(&v, err);
    if (rc == BASE_OK && root.code)
        rc = report_fault(&v, root.code, &root, err);

    if (rc == BASE_OK && v.sst->root && (rc = lsmi_cursor_new(&v.cursor)) == BASE_OK) {
        lsmi_cursor_attach(v.cursor, v.sst, true);
        rc = visit_index(&v, v.sst->root, err);
    }

    if (rc == BASE_E_NOMEM)
        base_err_no_memory(err, path);
    lsmi_cursor_free(v.cursor);
    lsmi_sst_release(v.sst);
    base_buf_fini(&v.pkey);
    base_buf_fini(&v.item);
    return rc;
}
