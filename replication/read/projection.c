/* Column projection. Chooses the columns whose values the replicas put into their pages and
 * digests (docs/design/reads.md#reads-in-a-cluster).
 *
 * A projected page is returned only if no other replica's response differs from it. It is never
 * merged, so read repair cannot write a value that was omitted (fetch.c).
 *
 * This file also decides whether a page may contain columnar blocks
 * (docs/design/reads.md#batches-in-pages). Replicas with equal data have different blocks, so they
 * compare content digests (docs/design/reads.md#content-digests). */
#include "replication/read/read_private.h"

/* A content digest of rows costs more than a digest of their bytes, so this many pages go without
 * one after a page that had no blocks. */
#define ROW_PAGES 3

/* Returns whether the read may yield blocks that the replicas can compare. */
static bool can_compare_blocks(const struct repli_fetch *f)
{
    return f->table->clustering_count > 0 && f->row_page_count == 0 &&
           !model_command_names_rows(&f->request.cmd) && !repli_uses_index(f);
}

void repli_choose_page_form(struct repli_fetch *f)
{
    struct model_read *cmd = &f->request.cmd;
    /* The rest of a page that differed is read in complete pages. These may cover far fewer rows
     * than a projected one, so the same difference would be found again for each of them. */
    if (f->suspect_rows > 0)
        return;
    if (!repli_fetch_compares(f) || can_compare_blocks(f))
        f->request.blocks = model_command_choose_blocks(&f->request, f->table);
    f->request.has_content_digest =
        repli_fetch_compares(f) && f->request.blocks != MODEL_PAGE_BLOCKS_NONE;
    f->request.is_projected = cmd->columns &&
                              base_array_reserve((void **)&f->columns, &f->column_cap,
                                                 cmd->column_count + cmd->filter_count + 1,
                                                 sizeof *f->columns) == BASE_OK &&
                              model_read_project(cmd, f->table, f->columns);
}

void repli_record_page_form(struct repli_fetch *f)
{
    /* Once at most one more such page is suspect, finding the difference again costs little. */
    f->suspect_rows = f->suspect_rows / 2 > f->end.rows ? f->suspect_rows - f->end.rows : 0;
    if (f->request.has_content_digest && f->end.block_rows == 0)
        f->row_page_count = ROW_PAGES;
    else if (f->row_page_count > 0)
        f->row_page_count--;
}
