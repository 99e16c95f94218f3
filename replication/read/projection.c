/* Column projection. Chooses the columns whose values the replicas put into their pages and
 * digests (docs/decisions/0071).
 *
 * A projected page is returned only if no other replica's response differs from it. It is never
 * merged, so read repair cannot write a value that was omitted (fetch.c).
 *
 * This file also decides whether a page may contain columnar blocks (docs/decisions/0068). Replicas
 * with equal data have different blocks, so that is possible only if one response is enough. */
#include "replication/read/read_private.h"

void repli_choose_page_form(struct repli_fetch *f, uint64_t rows_min)
{
    struct model_read *cmd = &f->request.cmd;
    if (f->required == 1)
        f->request.blocks = model_command_choose_blocks(&f->request, f->table);
    /* After a mismatch, the rest of the read is not projected. A complete page may cover far fewer
     * rows than a projected one, so the same difference would be found again for each of them. */
    const bool has_differed = rows_min > 1;
    f->request.is_projected = cmd->columns && !has_differed &&
                              base_array_reserve((void **)&f->columns, &f->column_cap,
                                                 cmd->column_count + cmd->filter_count + 1,
                                                 sizeof *f->columns) == BASE_OK &&
                              model_read_project(cmd, f->table, f->columns);
}
