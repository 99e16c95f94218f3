/* Copies a row without the values that a reader does not need. Projected pages (page.h) and the
 * outlines of SSTable blocks consist of such rows. */
#ifndef MODEL_PAGE_PROJECTION_H
#define MODEL_PAGE_PROJECTION_H

#include "model/row/row.h"

enum base_cell_fate {
    BASE_CELL_FATE_KEEP,
    BASE_CELL_FATE_EMPTY, /* the cell loses `value` and `path_original` */
    BASE_CELL_FATE_DROP,
};

/* Replaces the contents of `out` with a copy of `row` in which `choose` has decided the fate of
 * each cell. `choose` sees the cells in their order. It is not called for counters, which a merge
 * combines even if no reader wants the result, or for a view's liveness cell. These cells and the
 * row's header are always kept. `row` must not point into `out`.
 *
 * Returns CORRUPT if a cell is malformed, or the error of `out`. */
static inline int base_row_project(const struct base_row *row,
                                   enum base_cell_fate (*choose)(void *ctx,
                                                                 const struct base_cell *cell),
                                   void *ctx, struct base_buf *out)
{
    struct base_row_builder b;
    struct base_cells cells = base_cells_begin(row);
    struct base_cell cell;
    int found = 0;
    base_buf_reset(out);
    int rc = base_row_begin(&b, out, row->row_ts);
    if (rc == BASE_OK && (row->flags & BASE_ROW_LIVENESS))
        rc = base_row_put_liveness(&b, row->ttl, row->expires_s);
    if (rc == BASE_OK && (row->flags & BASE_ROW_DELETION))
        rc = base_row_put_deletion(&b, row->deletion);
    if (rc == BASE_OK)
        rc = base_row_put_originals(&b, row->originals);
    while (rc == BASE_OK && (found = base_cells_next(&cells, &cell)) > 0) {
        const bool is_exempt =
            (cell.flags & BASE_CELL_COUNTER) || cell.column == BASE_COLUMN_VIEW_LIVENESS;
        const enum base_cell_fate fate = is_exempt ? BASE_CELL_FATE_KEEP : choose(ctx, &cell);
        if (fate == BASE_CELL_FATE_EMPTY)
            cell.value = cell.path_original = (struct base_slice){0};
        if (fate != BASE_CELL_FATE_DROP)
            rc = base_row_put_cell(&b, &cell);
    }
    if (rc != BASE_OK || found < 0)
        return rc != BASE_OK ? rc : BASE_E_CORRUPT;
    base_row_end(&b);
    return BASE_OK;
}

#endif
