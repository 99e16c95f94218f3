/* Applies the timestamp rule of overwrite.h to a mutation: each timestamp is raised above the
 * stored data that it overwrites. Replicas report that data in summaries, which are mutations with
 * timestamps but no values.
 *
 * The mutation is processed from the outside in: partition, ranges, rows, collections, cells. Data
 * that one of the mutation's own tombstones shadows is dropped first. Everything that is left must
 * then stay above those tombstones after they have been raised. */
#include "base/arena.h"
#include "model/row/overwrite/lists.h"
#include "model/row/overwrite/overwrite.h"
#include "model/schema/table.h"

/* The state of raising the timestamps of one mutation. */
struct raiser {
    const struct model_overwrite *rule;
    struct base_arena *arena;
    struct model_mutation stored; /* the merged summaries; its rows are consumed in order */
    struct base_slice stored_ckey, stored_row; /* the summary row that was read last */
    bool overflowed;                           /* a value would have to be above INT64_MAX */
};

static int64_t max_time(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

/* What a timestamp belongs to: a live cell or row marker, a cell tombstone, or the tombstone of a
 * partition, range, row or collection. */
enum kind { KIND_VALUE, KIND_DEAD_CELL, KIND_DELETION };

/* Returns the new timestamp for a cell, row marker or tombstone that has `ts`. It starts from `ts`
 * or the commit time, as the rule specifies, and is then raised above `floor_us` if necessary. */
static int64_t raise_time(struct raiser *r, enum kind kind, int64_t ts, int64_t floor_us)
{
    if (r->rule->time != MODEL_OVERWRITE_OWN_TIME) {
        const int64_t commit_us = r->rule->commit_us - (kind == KIND_DELETION);
        ts = r->rule->time == MODEL_OVERWRITE_COMMIT_TIME ? commit_us : max_time(ts, commit_us);
    }
    if (floor_us < INT64_MAX)
        return max_time(ts, floor_us + 1);
    /* No timestamp is greater than INT64_MAX. A tombstone still wins with an equal one, but a value
     * may not. */
    r->overflowed |= kind == KIND_VALUE;
    return INT64_MAX;
}

/* Returns `deletion` with its timestamp raised above `floor_us`, unless it is empty. */
static struct model_deletion raise_deletion(struct raiser *r, struct model_deletion deletion,
                                            int64_t floor_us)
{
    if (!model_deletion_is_none(deletion))
        deletion.ts = raise_time(r, KIND_DELETION, deletion.ts, floor_us);
    return deletion;
}

/* Returns the strongest partition or range deletion of `m` that overlaps the keys `lo` to `hi`. */
static struct model_deletion find_deletion(const struct model_mutation *m, struct base_slice lo,
                                           struct base_slice hi)
{
    struct model_deletion found = m->deletion;
    struct base_reader in = m->ranges;
    struct model_range_deletion range;
    for (uint64_t i = 0; i < m->range_count && model_mutation_next_range(&in, &range); i++)
        if (base_slice_compare(range.lo, hi) < 0 && base_slice_compare(lo, range.hi) < 0)
            found = model_deletion_max(found, range.deletion);
    return found;
}

/* A position among the cells of a stored row. */
struct cursor {
    struct model_cells it;
    struct model_cell cell;
    bool has_cell;
};

static void advance_cursor(struct cursor *c)
{
    c->has_cell = model_cells_next(&c->it, &c->cell) > 0;
}

/* Moves to the column, and returns the timestamp of its collection tombstone or MODEL_TS_NONE. */
static int64_t seek_column(struct cursor *c, uint32_t column)
{
    while (c->has_cell && c->cell.column < column)
        advance_cursor(c);
    if (!c->has_cell || c->cell.column > column || !(c->cell.flags & MODEL_CELL_COMPLEX_DELETION))
        return MODEL_TS_NONE;
    const int64_t ts = c->cell.ts;
    advance_cursor(c);
    return ts;
}

/* Returns the newest timestamp of the stored cells that `cell` replaces, or MODEL_TS_NONE. */
static int64_t find_replaced_time(struct cursor *c, const struct model_cell *cell)
{
    if (cell->flags & MODEL_CELL_COMPLEX_DELETION) {
        int64_t newest = MODEL_TS_NONE;
        for (struct cursor all = *c; all.has_cell && all.cell.column == cell->column;
             advance_cursor(&all))
            newest = max_time(newest, all.cell.ts);
        return newest;
    }
    for (; c->has_cell && c->cell.column == cell->column; advance_cursor(c)) {
        const int order = base_slice_compare(c->cell.path, cell->path);
        if (order >= 0)
            return order == 0 ? c->cell.ts : MODEL_TS_NONE;
    }
    return MODEL_TS_NONE;
}

int64_t model_overwrite_find_drop_time(const struct model_table *table, uint32_t column)
{
    int64_t newest = MODEL_TS_NONE;
    for (size_t i = 0; table && i < table->dropped_count; i++) {
        const struct model_dropped_column *dropped = &table->dropped[i];
        if ((column == 0 || dropped->id == column) && model_table_column_by_id(table, dropped->id))
            newest = max_time(newest, dropped->dropped_us);
    }
    return newest;
}

/* Returns whether the column was dropped and has not been added again. */
static bool is_dropped(const struct model_table *table, uint32_t column)
{
    return table && model_table_find_dropped(table, column) &&
           !model_table_column_by_id(table, column);
}

/* Appends the cells of `row` to `out`. Each is raised above `row_floor_us`, the tombstone and drop
 * time of its column, and the cells of `stored` that it replaces. */
static int raise_cells(struct raiser *r, const struct model_row *row,
                       const struct model_row *stored, int64_t row_floor_us,
                       struct model_row_builder *out)
{
    struct model_cells it = model_cells_begin(row);
    struct cursor cursor = {0};
    struct model_cell cell;
    int64_t column = -1, floor_us = row_floor_us;
    int more;

    if (stored->cells.len) {
        cursor.it = model_cells_begin(stored);
        advance_cursor(&cursor);
    }

    while ((more = model_cells_next(&it, &cell)) > 0) {
        const enum kind kind = cell.flags & MODEL_CELL_COMPLEX_DELETION ? KIND_DELETION
                               : cell.flags & MODEL_CELL_DEAD           ? KIND_DEAD_CELL
                                                                        : KIND_VALUE;
        if (is_dropped(r->rule->table, cell.column))
            /* Omit the cell of a dropped column. If it were raised above the time of the DROP, it
             * would reappear when the column is added again. */
            continue;

        if (cell.column != column) {
            floor_us = max_time(row_floor_us, seek_column(&cursor, cell.column));
            floor_us =
                max_time(floor_us, model_overwrite_find_drop_time(r->rule->table, cell.column));
        }
        column = cell.column;

        cell.ts =
            raise_time(r, kind, cell.ts, max_time(floor_us, find_replaced_time(&cursor, &cell)));
        if (kind == KIND_DELETION)
            floor_us = cell.ts;
        BASE_TRY(model_row_put_cell(out, &cell));
    }
    return more < 0 ? BASE_E_CORRUPT : BASE_OK;
}

/* Replaces *encoded with a copy of the row whose timestamps are raised. `stored_row` is the row's
 * summary and may be empty.
 *
 * `own_deletion` is the mutation's own partition or range tombstone over the row, before raising.
 * Data that it shadows is dropped, so the result may be empty. `floor_us` is the timestamp of the
 * newest tombstone, stored or raised, that will cover the row. The remaining data is raised above
 * it. */
static int raise_row(struct raiser *r, struct base_slice *encoded, struct base_slice stored_row,
                     struct model_deletion own_deletion, int64_t floor_us)
{
    struct model_row row, stored = {.deletion = MODEL_DELETION_NONE};
    struct model_row_stats stats = MODEL_ROW_STATS_INIT;
    struct model_row_builder builder;
    struct base_buf visible, raised;
    base_buf_init_in_arena(&visible, r->arena, SIZE_MAX / 2);

    if (r->rule->time != MODEL_OVERWRITE_LATER_OF_BOTH)
        BASE_TRY(modeli_reposition_list_elements(r->rule->table, encoded, stored_row, r->arena));

    /* Only a tombstone can shadow data, and only if the row has some. */
    const bool is_all_visible = model_deletion_is_none(own_deletion) &&
                                encoded->len > MODEL_ROW_HEAD_LEN &&
                                (!(encoded->data[0] & ~MODEL_ROW_LIVENESS) ||
                                 (encoded->data[0] == MODEL_ROW_DELETION &&
                                  model_row_decode(*encoded, &row) && !row.cells.len));
    if (!is_all_visible) {
        BASE_TRY(model_row_merge(encoded, 1, own_deletion, &visible));
        *encoded = base_buf_view(&visible);
    }
    if (encoded->len == 0)
        return BASE_OK;

    if (!model_row_decode(*encoded, &row) ||
        (stored_row.len &&
         !(model_row_decode(stored_row, &stored) && model_row_stats(stored_row, &stats))))
        return BASE_E_CORRUPT;

    /* The row's own deletion is raised first, because its data must end up above it. */
    struct model_row header = row;
    header.deletion = raise_deletion(r, row.deletion, max_time(floor_us, stats.ts_max));
    floor_us = max_time(floor_us, max_time(header.deletion.ts, stored.deletion.ts));
    const int64_t marker_floor_us = max_time(floor_us, model_row_liveness_ts(&stored));
    header.row_ts = row.flags & MODEL_ROW_LIVENESS
                        ? raise_time(r, KIND_VALUE, row.row_ts, marker_floor_us)
                        : raise_time(r, KIND_DEAD_CELL, row.row_ts, floor_us);

    base_buf_init_in_arena(&raised, r->arena, SIZE_MAX / 2);
    BASE_TRY(model_row_begin_like(&builder, &raised, &header));
    BASE_TRY(raise_cells(r, &row, &stored, floor_us, &builder));
    model_row_end(&builder);
    *encoded = base_buf_view(&raised);
    return BASE_OK;
}

/* Returns the summary of a row, or an empty slice. Calls must have ascending keys. */
static struct base_slice find_stored_row(struct raiser *r, struct base_slice ckey)
{
    while (base_slice_compare(r->stored_ckey, ckey) < 0 && r->stored.row_count > 0 &&
           model_mutation_next_row(&r->stored.rows, &r->stored_ckey, &r->stored_row))
        r->stored.row_count--;
    return base_slice_equal(r->stored_ckey, ckey) ? r->stored_row : (struct base_slice){0};
}

/* Appends a copy of `m` with all timestamps raised to `out`. */
static int raise_mutation(struct raiser *r, const struct model_mutation *m, struct base_buf *out)
{
    struct model_mutation_parts parts;
    BASE_TRY(model_mutation_list_parts(m, 1, r->arena, &parts));
    struct model_range_deletion *ranges = parts.ranges;

    const struct model_deletion deletion = raise_deletion(r, m->deletion, r->stored.deletion.ts);
    const int64_t partition_us = max_time(deletion.ts, r->stored.deletion.ts);
    struct base_slice static_row = m->static_row;
    size_t row_count = 0;

    if (static_row.len)
        BASE_TRY(raise_row(r, &static_row, r->stored.static_row, m->deletion, partition_us));

    for (struct model_range_deletion *range = ranges; range < ranges + m->range_count; range++)
        range->deletion =
            raise_deletion(r, range->deletion, find_deletion(&r->stored, range->lo, range->hi).ts);

    for (size_t i = 0; i < m->row_count; i++) {
        struct model_mutation_row_part *row = &parts.rows[row_count];
        *row = parts.rows[i];
        int64_t floor_us =
            max_time(partition_us, find_deletion(&r->stored, row->ckey, row->ckey).ts);
        for (size_t k = 0; k < m->range_count; k++)
            if (base_slice_compare(ranges[k].lo, row->ckey) < 0 &&
                base_slice_compare(row->ckey, ranges[k].hi) < 0)
                floor_us = max_time(floor_us, ranges[k].deletion.ts);

        BASE_TRY(raise_row(r, &row->row, find_stored_row(r, row->ckey),
                           find_deletion(m, row->ckey, row->ckey), floor_us));
        row_count += row->row.len > 0;
    }

    return model_mutation_put(out, m->table_id, m->pkey, deletion, static_row, ranges,
                              m->range_count, parts.rows, row_count);
}

static bool decode_mutation(struct base_slice encoded, struct model_mutation *out)
{
    struct base_reader in = base_reader(encoded);
    return model_mutation_decode(&in, out) && base_reader_left(&in) == 0;
}

/* Merges the replicas' summaries into r->stored. */
static int merge_summaries(struct raiser *r)
{
    struct model_mutation *all =
        base_arena_alloc(r->arena, (r->rule->summary_count + 1) * sizeof *all);
    struct base_buf merged;
    size_t count = 0;
    if (!all)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < r->rule->summary_count; i++)
        if (r->rule->summaries[i].len && !decode_mutation(r->rule->summaries[i], &all[count++]))
            return BASE_E_CORRUPT;
    if (count == 0)
        return BASE_OK;
    base_buf_init_in_arena(&merged, r->arena, SIZE_MAX / 2);
    BASE_TRY(model_mutation_put_merged(&merged, all, count, r->arena));
    return decode_mutation(base_buf_view(&merged), &r->stored) ? BASE_OK : BASE_E_CORRUPT;
}

int model_overwrite_apply(struct base_slice mutation, const struct model_overwrite *rule,
                          struct base_arena *arena, struct base_slice *out, struct base_err *err)
{
    struct raiser r = {.rule = rule, .arena = arena, .stored.deletion = MODEL_DELETION_NONE};
    struct model_mutation m;
    struct base_buf raised;
    *out = mutation;

    int rc = decode_mutation(mutation, &m) ? merge_summaries(&r) : BASE_E_CORRUPT;
    if (rule->has_floor && rule->floor_us < INT64_MAX)
        r.stored.deletion.ts = max_time(r.stored.deletion.ts, rule->floor_us);

    /* With nothing stored and no dropped column, no timestamp needs to be raised. */
    if (rc == BASE_OK && rule->time == MODEL_OVERWRITE_OWN_TIME &&
        model_mutation_is_empty(&r.stored) &&
        model_overwrite_find_drop_time(rule->table, 0) == MODEL_TS_NONE)
        return BASE_OK;

    base_buf_init_in_arena(&raised, arena, SIZE_MAX / 2);
    if (rc == BASE_OK)
        rc = raise_mutation(&r, &m, &raised);
    *out = rc == BASE_OK && !r.overflowed ? base_buf_view(&raised) : (struct base_slice){0};
    if (rc != BASE_OK)
        return base_err_explain(err, rc, "assign write timestamps");
    return r.overflowed ? base_err_set(err, BASE_E_INVALID,
                                       "cannot overwrite data that has the greatest possible "
                                       "timestamp: use another key, or TRUNCATE the table")
                        : BASE_OK;
}
