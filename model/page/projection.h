/* Copies a row without the values that a reader does not need. Projected pages (page.h) and the
 * outlines of SSTable blocks consist of such rows. */
#ifndef MODEL_PAGE_PROJECTION_H
#define MODEL_PAGE_PROJECTION_H

#include "model/row/row.h"

enum model_cell_fate {
    MODEL_CELL_FATE_KEEP,
    MODEL_CELL_FATE_EMPTY, /* the cell loses `value` and `path_original` */
    MODEL_CELL_FATE_DROP,
};

/* Replaces the contents of `out` with a copy of `row` in which `choose` has decided the fate of
 * each cell. `choose` sees the cells in their order. It is not called for counters, which a merge
 * combines even if no reader wants the result, or for a view's liveness cell. These cells and the
 * row's header are always kept. `row` must not point into `out`.
 *
 * Returns CORRUPT if a cell is malformed, or the error of `out`. */
static inline int model_row_project(const struct model_row *row,
                                    enum model_cell_fate (*choose)(void *ctx,
                                                                   const struct model_cell *cell),
                                    void *ctx, struct base_buf *out)
{
    struct model_row_builder b;
    struct model_cells cells = model_cells_begin(row);
    struct model_cell cell;
    int found = 0;

    base_buf_reset(out);
    BASE_TRY(model_row_begin_like(&b, out, row));

    while ((found = model_cells_next(&cells, &cell)) > 0) {
        const bool is_exempt =
            (cell.flags & MODEL_CELL_COUNTER) || cell.column == MODEL_COLUMN_VIEW_LIVENESS;
        const enum model_cell_fate fate = is_exempt ? MODEL_CELL_FATE_KEEP : choose(ctx, &cell);
        if (fate == MODEL_CELL_FATE_EMPTY)
            cell.value = cell.path_original = (struct base_slice){0};
        if (fate != MODEL_CELL_FATE_DROP)
            BASE_TRY(model_row_put_cell(&b, &cell));
    }

    if (found < 0)
        return BASE_E_CORRUPT;
    model_row_end(&b);
    return BASE_OK;
}

#endif
