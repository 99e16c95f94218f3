/* Finds the rows of a live table from which saved tombstones or TTLs would remove data
 * (protection.h). Both sides are in ring order, so one scan of each suffices. */
#include "base/consistency.h"
#include "features/backup/local/protection.h"
#include "model/row/merge.h"
#include "model/row/read.h"
#include "model/schema/table.h"
#include "node/client.h"

/* A position in the saved rows. */
struct saved_cursor {
    const struct model_table *from, *to;
    struct model_source *source;
    struct model_partition partition;
    struct model_item item;
    int64_t range_ts; /* of the range tombstone that is open before `item` */
};

static int64_t get_later(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

/* Returns the time at which a cell ceases to be live. */
static int64_t get_cell_end_s(const struct model_cell *cell)
{
    if (cell->flags & MODEL_CELL_DEAD)
        return INT64_MIN;
    return cell->flags & MODEL_CELL_EXPIRING ? cell->local_s : INT64_MAX;
}

static int64_t get_marker_end_s(const struct model_row *row)
{
    return row->flags & MODEL_ROW_LIVENESS_TTL ? row->expires_s : INT64_MAX;
}

/* Returns true if a merge with the row `saved`, which may be empty, leaves no value in the place of
 * a cell of `live`, or deletes that row, now or by an earlier expiry. A tombstone at `deleted_ts`
 * covers both. */
static bool loses_data(const struct saved_cursor *c, struct base_slice live,
                       struct base_slice saved, int64_t deleted_ts)
{
    struct model_row row, other = {.deletion = MODEL_DELETION_NONE};
    if (!live.len || !model_row_decode(live, &row) ||
        (saved.len && !model_row_decode(saved, &other)))
        return false;
    deleted_ts = get_later(deleted_ts, other.deletion.ts);
    const bool replaces_marker = other.flags & MODEL_ROW_LIVENESS && other.row_ts >= row.row_ts;
    if (row.flags & MODEL_ROW_LIVENESS &&
        (replaces_marker ? get_marker_end_s(&other) < get_marker_end_s(&row)
                         : row.row_ts <= deleted_ts))
        return true;

    struct model_cells cells = model_cells_begin(&row), others = {0};
    struct model_cell cell, next = {0};
    uint32_t column = 0, saved_column = 0;
    int64_t column_ts = deleted_ts;
    bool has_next = false;
    while (model_cells_next(&cells, &cell) > 0) {
        /* The IDs of the columns, and so their order, may differ between the tables. */
        if (cell.column != column) {
            const struct model_column *own = model_table_column_by_id(c->to, cell.column);
            const struct model_column *origin = own ? model_table_column(c->from, own->name) : NULL;
            column = cell.column;
            saved_column = origin ? origin->id : 0;
            column_ts = deleted_ts;
            others = model_cells_begin(&other);
            has_next = saved.len && model_cells_next(&others, &next) > 0;
        }

        for (; has_next && next.column <= saved_column;
             has_next = model_cells_next(&others, &next) > 0) {
            if (next.column == saved_column && next.flags & MODEL_CELL_COMPLEX_DELETION)
                column_ts = get_later(column_ts, next.ts);
            else if (next.column == saved_column && base_slice_compare(next.path, cell.path) >= 0)
                break;
        }

        const bool has_twin =
            has_next && next.column == saved_column && base_slice_equal(next.path, cell.path);
        if (has_twin && next.ts >= cell.ts ? get_cell_end_s(&next) < get_cell_end_s(&cell)
                                           : cell.ts <= column_ts)
            return true;
    }
    return false;
}

static int enter_next_partition(struct saved_cursor *c, struct base_err *err)
{
    c->range_ts = MODEL_TS_NONE;
    BASE_TRY(c->source->ops->partition(c->source, &c->partition, err));
    return c->partition.pkey.len ? c->source->ops->next(c->source, &c->item, err) : BASE_OK;
}

/* Advances the cursor to `live`, and adds 1 to *count if that row would lose data. */
static int check_row(struct saved_cursor *c, const struct model_live_row *live, uint64_t *count,
                     struct base_err *err)
{
    while (c->partition.pkey.len && base_slice_compare(c->partition.pkey, live->pkey) < 0)
        BASE_TRY(enter_next_partition(c, err));
    if (!base_slice_equal(c->partition.pkey, live->pkey))
        return BASE_OK;

    while (c->item.kind != MODEL_ITEM_END && base_slice_compare(c->item.ckey, live->ckey) < 0) {
        if (c->item.kind == MODEL_ITEM_MARKER)
            c->range_ts = c->item.after.ts;
        BASE_TRY(c->source->ops->next(c->source, &c->item, err));
    }

    const int64_t partition_ts = c->partition.deletion.ts;
    const bool is_saved =
        c->item.kind == MODEL_ITEM_ROW && base_slice_equal(c->item.ckey, live->ckey);
    *count += loses_data(c, live->static_row, c->partition.static_row, partition_ts) ||
              loses_data(c, live->row, is_saved ? c->item.row : (struct base_slice){0},
                         get_later(partition_ts, c->range_ts));
    return BASE_OK;
}

int backup_count_deleted_rows(struct node_session *session, const struct model_table *from,
                              const struct model_table *to, struct model_source *source,
                              const int64_t bounds[2], uint64_t *count, struct base_err *err)
{
    struct saved_cursor c = {.from = from, .to = to, .source = source};
    BASE_TRY(enter_next_partition(&c, err));
    if (!c.partition.pkey.len)
        return BASE_OK;

    struct node_read *read = NULL;
    struct model_live_row live;
    struct model_read cmd = MODEL_READ_INIT;
    cmd.table_id = to->id;
    cmd.slices = model_slices_all;
    cmd.token_after = bounds[0];
    cmd.token_upto = bounds[1];
    cmd.times = cmd.spares_cache = true;

    int rc = node_read_open(session, to, &cmd, BASE_CL_QUORUM, &read, err);
    while (rc == BASE_OK && c.partition.pkey.len &&
           (rc = node_read_next(read, &live, err)) == BASE_OK && live.pkey.len)
        rc = check_row(&c, &live, count, err);
    node_read_free(read);
    return rc;
}
