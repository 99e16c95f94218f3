/* Removal of shadowed data (shadowed.h). For each partition of the output, the filter reads the
 * same partition from the other SSTables that may contain it, and follows it row by row.
 *
 * Invariant: only data that loses in model_row_merge() against the other SSTables is removed. On a
 * tie of timestamps, and for counters and the rows of materialized views, which merge by rules of
 * their own, the cell is kept. */
#include "lsm/compaction/shadowed.h"

#include "lsm/sstable/format.h"
#include "lsm/sstable/merge.h"
#include "model/row/read.h"

enum { ROW_SIZE_MAX = 1 << 30 };

struct lsmi_shadow_filter {
    enum model_overlapping granularity;
    size_t count;
    struct lsm_sstable **others;
    struct model_read cmd; /* selects the current partition */
    struct base_buf pkey;
    struct lsmi_sst_merge rivals; /* the current partition in the others */
    bool has_rivals;              /* they have that partition */
    struct model_item ahead;      /* its next item */
    struct model_deletion partition_deletion, range_deletion; /* in effect before `ahead` */
    struct base_buf undeleted, remaining;
};

struct lsmi_shadow_filter *lsmi_shadow_filter_new(struct lsm_sstable *const *others, size_t count,
                                                  enum model_overlapping granularity)
{
    struct lsmi_shadow_filter *f = calloc(1, sizeof *f);
    if (!f)
        return NULL;

    f->granularity = granularity;
    f->cmd = MODEL_READ_INIT;
    f->cmd.slices = model_slices_all;
    base_buf_init(&f->pkey, ROW_SIZE_MAX);
    base_buf_init(&f->undeleted, ROW_SIZE_MAX);
    base_buf_init(&f->remaining, ROW_SIZE_MAX);

    f->others = calloc(count + 1, sizeof *f->others);
    if (!f->others || !lsmi_sst_merge_reserve(&f->rivals, count)) {
        lsmi_shadow_filter_free(f);
        return NULL;
    }

    for (size_t i = 0; i < count; i++)
        if (granularity == MODEL_OVERLAPPING_CELL || lsmi_sst_info(others[i])->tombstone_count)
            f->others[f->count++] = lsmi_sst_acquire(others[i]);
    return f;
}

void lsmi_shadow_filter_free(struct lsmi_shadow_filter *f)
{
    if (!f)
        return;
    lsmi_sst_merge_fini(&f->rivals);
    for (size_t i = 0; i < f->count; i++)
        lsmi_sst_release(f->others[i]);
    base_buf_fini(&f->pkey);
    base_buf_fini(&f->undeleted);
    base_buf_fini(&f->remaining);
    free(f->others);
    free(f);
}

/* Rows. */

/* A cursor over the cells of the other SSTables' version of a row. */
struct rival {
    struct model_cells cells;
    struct model_cell cell; /* valid if `more` is positive */
    int more;
    uint32_t deleted_column; /* the column and timestamp of the last complex deletion passed */
    int64_t deleted_ts;
};

/* Returns whether the rival deletes or overwrites `cell`. Cells must be passed in row order. */
static bool is_superseded(struct rival *r, const struct model_cell *cell)
{
    for (; r->more > 0 && r->cell.column <= cell->column;
         r->more = model_cells_next(&r->cells, &r->cell)) {
        if (r->cell.flags & MODEL_CELL_COMPLEX_DELETION) {
            r->deleted_column = r->cell.column;
            r->deleted_ts = r->cell.ts;
        } else if (r->cell.column == cell->column &&
                   base_slice_compare(r->cell.path, cell->path) >= 0) {
            break;
        }
    }

    const bool is_deletion = cell->flags & MODEL_CELL_COMPLEX_DELETION;
    if (r->deleted_column == cell->column &&
        (is_deletion ? cell->ts < r->deleted_ts : cell->ts <= r->deleted_ts))
        return true;
    return !is_deletion && r->more > 0 && r->cell.column == cell->column &&
           base_slice_equal(r->cell.path, cell->path) && r->cell.ts > cell->ts &&
           !((r->cell.flags | cell->flags) & MODEL_CELL_COUNTER);
}

/* Appends `row` to `out` without the cells and the liveness that `other` supersedes. */
static int put_unsuperseded(const struct model_row *row, const struct model_row *other,
                            struct base_buf *out)
{
    struct rival rival = {.cells = model_cells_begin(other), .deleted_ts = MODEL_TS_NONE};
    struct model_cells cells = model_cells_begin(row);
    struct model_cell cell;
    struct model_row_builder builder;
    int more;

    BASE_TRY(model_row_begin(&builder, out, row->row_ts));
    rival.more = model_cells_next(&rival.cells, &rival.cell);
    if ((row->flags & MODEL_ROW_LIVENESS) && row->row_ts >= model_row_liveness_ts(other))
        BASE_TRY(model_row_put_liveness(&builder, row->ttl, row->expires_s));
    BASE_TRY(model_row_put_deletion(&builder, row->deletion));
    BASE_TRY(model_row_put_originals(&builder, row->originals));

    while ((more = model_cells_next(&cells, &cell)) > 0)
        if (!is_superseded(&rival, &cell))
            BASE_TRY(model_row_put_cell(&builder, &cell));
    if (more < 0)
        return BASE_E_CORRUPT;

    model_row_end(&builder);
    return BASE_OK;
}

/* Filters `*row` against `covering` and the others' version of the row, which may be empty. */
static int filter_row(struct lsmi_shadow_filter *f, struct base_slice other_version,
                      struct model_deletion covering, struct base_slice *row, struct base_err *err)
{
    struct model_row own, other;
    bool is_changed = false;
    int rc = BASE_OK;
    if (other_version.len &&
        (!model_row_decode(*row, &own) || !model_row_decode(other_version, &other)))
        rc = BASE_E_CORRUPT;

    if (rc == BASE_OK && other_version.len && !model_row_has_view_liveness(&own) &&
        !model_row_has_view_liveness(&other)) {
        covering = model_deletion_max(covering, other.deletion);
        if (f->granularity == MODEL_OVERLAPPING_CELL) {
            base_buf_reset(&f->undeleted);
            rc = put_unsuperseded(&own, &other, &f->undeleted);
            *row = base_buf_view(&f->undeleted);
            is_changed = true;
        }
    }

    /* The merge also restores the canonical encoding of a changed row. */
    if (rc == BASE_OK && row->len && (is_changed || !model_deletion_is_none(covering))) {
        base_buf_reset(&f->remaining);
        rc = model_row_merge(row, 1, covering, &f->remaining);
        *row = base_buf_view(&f->remaining);
    }
    return base_err_explain(err, rc, "remove shadowed data");
}

int lsmi_shadow_filter_row(struct lsmi_shadow_filter *f, struct base_slice ckey,
                           struct base_slice *row, struct base_err *err)
{
    int order = 1;
    if (!f->has_rivals)
        return BASE_OK;
    while (f->ahead.kind != MODEL_ITEM_END &&
           (order = base_slice_compare(f->ahead.ckey, ckey)) < 0) {
        if (f->ahead.kind == MODEL_ITEM_MARKER)
            f->range_deletion = f->ahead.after;
        BASE_TRY(f->rivals.merge->ops->next(f->rivals.merge, &f->ahead, err));
    }
    const bool has_rival = f->ahead.kind == MODEL_ITEM_ROW && order == 0;
    return filter_row(f, has_rival ? f->ahead.row : (struct base_slice){0},
                      model_deletion_max(f->partition_deletion, f->range_deletion), row, err);
}

/* Partitions. */

int lsmi_shadow_filter_partition(struct lsmi_shadow_filter *f, struct model_partition *partition,
                                 struct base_err *err)
{
    struct model_partition other;

    lsmi_sst_merge_reset(&f->rivals);
    f->has_rivals = false;
    if (base_buf_set(&f->pkey, partition->pkey) != BASE_OK)
        return base_err_no_memory(err, "remove shadowed data");
    f->cmd.pkey = base_buf_view(&f->pkey);

    for (size_t i = 0; i < f->count; i++)
        if (!atomic_load(&f->others[i]->health) && lsmi_sst_may_contain(f->others[i], f->cmd.pkey))
            BASE_TRY(lsmi_sst_merge_add(&f->rivals, f->others[i], &f->cmd, false, err));
    if (f->rivals.count == 0)
        return BASE_OK;

    BASE_TRY(lsmi_sst_merge_start(&f->rivals, false, err));
    BASE_TRY(f->rivals.merge->ops->partition(f->rivals.merge, &other, err));
    if (!other.pkey.len)
        return BASE_OK;

    f->has_rivals = true;
    f->partition_deletion = other.deletion;
    f->range_deletion = MODEL_DELETION_NONE;
    if (partition->static_row.len)
        BASE_TRY(filter_row(f, other.static_row, other.deletion, &partition->static_row, err));
    return f->rivals.merge->ops->next(f->rivals.merge, &f->ahead, err);
}
