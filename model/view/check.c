/* Checking a row of a materialized view against its base row (docs/design/views.md), and deleting
 * the data that the base row does not have.
 *
 * A "moving column" is a key column of the view that is not in the base table's primary key. In a
 * view that has one, a hidden view liveness cell with that column's timestamp keeps each row alive.
 *
 * Invariant: a tombstone that is written here has the timestamp of the data that it deletes, so it
 * never hides a later update of the view. */
#include "model/row/mutation.h"
#include "model/schema/table.h"
#include "model/view/view_private.h"

/* The comparison of one view row, `found`, with its base row. */
struct comparison {
    const struct model_view_check *check;
    struct model_row found, base;         /* `base` is blank if there is no base row */
    struct model_deletion deletion;       /* of the base row */
    struct modeli_view_location expected; /* where the base row belongs in the view */
    bool is_misplaced; /* the base row belongs under another key of the view, or under none */
    struct model_row_builder out; /* builds the row of tombstones */
    /* The results. `deletes` is set if `out` deletes something, and `is_ahead` if the view has a
     * newer version of some data than the base row. */
    bool deletes, is_ahead;
};

/* Adds a tombstone for `cell`, at that cell's own timestamp. */
static int put_tombstone(struct comparison *c, const struct model_cell *cell)
{
    c->deletes = true;
    return model_row_put_cell(&c->out, &(struct model_cell){.column = cell->column,
                                                            .flags = MODEL_CELL_DEAD,
                                                            .ts = cell->ts,
                                                            .local_s = c->check->writer.now_s,
                                                            .path = cell->path,
                                                            .path_original = cell->path_original});
}

/* Advances `cells` past the cell with the column and path of `wanted`, and returns it in *out.
 * Returns false if there is none. */
static bool find_cell(struct model_cells *cells, const struct model_cell *wanted,
                      struct model_cell *out)
{
    for (struct model_cells next = *cells; model_cells_next(&next, out) > 0; *cells = next) {
        if (out->flags & MODEL_CELL_COMPLEX_DELETION || out->column < wanted->column)
            continue;
        const int order =
            out->column > wanted->column ? 1 : base_slice_compare(out->path, wanted->path);
        if (order >= 0)
            return order == 0;
    }
    return false;
}

/* Returns whether view data with the timestamp `ts`, which the base row lacks, may be deleted. That
 * is safe if the base table has superseded the data, by a deletion or by a write that put the row
 * elsewhere in the view. Otherwise the write may still be in flight to the base table, and the
 * data is deleted only if `deletes_unmatched` is set. */
static bool may_delete(const struct comparison *c, int64_t ts)
{
    return c->check->deletes_unmatched || ts <= (c->is_misplaced ? c->expected.ts : c->deletion.ts);
}

/* Adds a tombstone for each of the view row's `cells` that the base row lacks, if may_delete()
 * allows it. */
static int compare_cells(struct comparison *c, struct model_cells cells)
{
    struct model_cells base_cells = model_cells_begin(&c->base);
    struct model_cell cell, base_cell;
    while (model_cells_next(&cells, &cell) > 0) {
        if (!c->is_misplaced && find_cell(&base_cells, &cell, &base_cell))
            c->is_ahead |= base_cell.ts < cell.ts;
        else if (may_delete(c, cell.ts))
            BASE_TRY(put_tombstone(c, &cell));
    }
    return BASE_OK;
}

/* Compares a row of a view with a moving column. Its first cell is the view liveness cell, which
 * determines whether the row is live. */
static int compare_with_moving_column(struct comparison *c, struct base_buf *out)
{
    struct model_cells cells = model_cells_begin(&c->found);
    struct model_cell liveness_cell;
    if (model_cells_next(&cells, &liveness_cell) <= 0 ||
        liveness_cell.column != MODEL_COLUMN_VIEW_LIVENESS)
        return BASE_E_CORRUPT;
    const bool is_newer = liveness_cell.ts != c->expected.ts
                              ? liveness_cell.ts > c->expected.ts
                              : base_slice_compare(liveness_cell.path, c->expected.order) > 0;
    c->is_ahead = is_newer && c->expected.pkey.len;
    BASE_TRY(model_row_begin(&c->out, out, liveness_cell.ts));
    if (c->is_misplaced)
        return !is_newer || c->check->deletes_unmatched ? put_tombstone(c, &liveness_cell)
                                                        : BASE_OK;
    BASE_TRY(model_row_put_originals(&c->out, c->found.originals));
    BASE_TRY(model_row_put_cell(&c->out, &liveness_cell));
    return compare_cells(c, cells);
}

/* Compares a row of a view without a moving column. Its row marker and its cells determine whether
 * the row is live. */
static int compare_without_moving_column(struct comparison *c, struct base_buf *out)
{
    const int64_t now_s = c->check->writer.now_s, row_marker_ts = model_row_liveness_ts(&c->found);
    c->deletes = (c->found.flags & MODEL_ROW_LIVENESS) && may_delete(c, row_marker_ts) &&
                 (c->is_misplaced || !(c->base.flags & MODEL_ROW_LIVENESS));
    /* There are two ways to remove the view's row marker. A row deletion removes any marker, but
     * also hides all cells up to its timestamp. It is used if the whole view row is misplaced, or
     * if the base row has a deletion that is at least as new. Otherwise it could hide cells that
     * the base row still has, so an expired marker is written instead. That wins against a marker
     * without a TTL, but does not remove one with a TTL. */
    const bool deletes_row = c->deletes && (c->is_misplaced || row_marker_ts <= c->deletion.ts);
    BASE_TRY(model_row_begin(&c->out, out, c->found.row_ts));
    if (deletes_row)
        BASE_TRY(model_row_put_deletion(&c->out, (struct model_deletion){row_marker_ts, now_s}));
    else if (c->deletes)
        BASE_TRY(model_row_put_liveness(&c->out, 1, now_s));
    BASE_TRY(model_row_put_originals(&c->out, c->found.originals));
    return compare_cells(c, model_cells_begin(&c->found));
}

/* Compares the rows and appends a mutation if anything must be deleted. */
static int compare_rows(struct model_view_check *check, struct comparison *c,
                        const struct model_view_row *found, struct base_arena *arena)
{
    struct model_view_writer *w = &check->writer;
    struct base_buf row;
    base_buf_init_in_arena(&row, arena, w->out->len_max);
    c->is_misplaced = !base_slice_equal(c->expected.pkey, found->pkey) ||
                      !base_slice_equal(c->expected.ckey, found->ckey);
    int rc = model_view_extra_key_column(w->only, w->table)
                 ? compare_with_moving_column(c, &row)
                 : compare_without_moving_column(c, &row);
    check->ahead_count += c->is_ahead;
    if (rc != BASE_OK || !c->deletes)
        return rc;
    model_row_end(&c->out);
    rc = model_mutation_put_row(w->out, w->only->id, found->pkey, found->ckey, base_buf_view(&row));
    w->count += rc == BASE_OK;
    return rc;
}

int model_view_check_row(struct model_view_check *check, const struct model_view_row *found,
                         const struct model_view_row *base, struct model_deletion covering,
                         struct base_err *err)
{
    const struct model_table *view = check->writer.only;
    struct comparison c = {.check = check, .base.deletion = MODEL_DELETION_NONE};
    struct base_arena arena;
    int rc = BASE_E_CORRUPT;

    base_arena_init(&arena);
    if (model_row_decode(found->row, &c.found) &&
        (!base->row.len || model_row_decode(base->row, &c.base))) {
        c.deletion = model_deletion_max(c.base.deletion, covering);
        const struct modeli_view_change change = {
            .pkey = base->pkey, .ckey = base->ckey, .after = base->row, .deletion = c.deletion};
        rc = modeli_view_locate_row(&check->writer, &change, &arena, &c.expected, err);
    }

    if (rc == BASE_OK)
        rc = compare_rows(check, &c, found, &arena);
    base_arena_fini(&arena);

    if (rc != BASE_OK)
        return base_err_set(err, rc, "check a row of materialized view %.*s.%.*s: %s",
                            BASE_SLICE_ARG(view->keyspace), BASE_SLICE_ARG(view->name),
                            base_err_describe(rc));
    return BASE_OK;
}
