/* Late mutations and their effects (lsm/cdc/effect.h). */
#include "lsm/cdc/effect.h"

#include "base/arena.h"
#include "base/timestamp/timestamp.h"
#include "model/row/merge.h"

/* By how much the effect of a mutation with given timestamps may exceed it (effect.h). */
enum { SURVIVOR_BYTES_MAX = 8 << 20 };

/* The newest timestamps. */

bool lsmi_bounds_add_range(struct lsmi_bounds *bounds, int64_t oldest_us, int64_t newest_us)
{
    bool is_late = false;
    for (size_t i = 0; i < BASE_COUNT(bounds->newest_us); i++) {
        is_late |= oldest_us <= atomic_load(&bounds->newest_us[i]);
        base_timestamp_raise(&bounds->newest_us[i], newest_us);
    }
    return is_late;
}

/* Returns whether the row has a counter, which loses to a deleted cell of any age. */
static bool has_counter(struct base_slice encoded)
{
    struct model_cells cells;
    struct model_cell cell;
    if (!encoded.len || !model_cells_open(encoded, &cells))
        return false;
    while (model_cells_next(&cells, &cell) > 0)
        if (!(cell.flags & MODEL_CELL_DEAD))
            return cell.flags & MODEL_CELL_COUNTER;
    return false;
}

bool lsmi_bounds_add_mutation(struct lsmi_bounds *bounds, struct model_mutation m)
{
    struct base_slice ckey, row;
    int64_t oldest, newest;
    if (!model_mutation_get_timestamp_range(&m, &oldest, &newest))
        return false; /* the write rejects it */
    _Atomic int64_t *bound = &bounds->newest_us[m.pkey.data[7] % BASE_COUNT(bounds->newest_us)];
    bool is_late = oldest <= atomic_load(bound) || has_counter(m.static_row);
    while (!is_late && m.row_count-- && model_mutation_next_row(&m.rows, &ckey, &row))
        is_late = has_counter(row);
    base_timestamp_raise(bound, newest);
    return is_late;
}

/* Effects. */

/* Orders cells as a row does. A complex deletion has no path, so it precedes the elements. */
static int compare_places(const struct model_cell *a, const struct model_cell *b)
{
    return a->column != b->column ? (a->column < b->column ? -1 : 1)
                                  : base_slice_compare(a->path, b->path);
}

static bool is_winner(const struct model_cell *written, const struct model_cell *merged)
{
    return (written->flags & merged->flags & MODEL_CELL_COUNTER) ||
           model_cell_compare(written, merged) == 0;
}

/* Adds the cells of `own` that have won in `merged`, and all that `merged` has of the collections
 * that `own` deletes. */
static int put_winning_cells(const struct model_row *own, const struct model_row *merged,
                             struct model_row_builder *out)
{
    struct model_cells own_cells = model_cells_begin(own), merged_cells = model_cells_begin(merged);
    struct model_cell written, cell;
    uint64_t deleted_column = UINT64_MAX;
    int has_written = model_cells_next(&own_cells, &written), more = 0, rc = BASE_OK;

    while (rc == BASE_OK && (more = model_cells_next(&merged_cells, &cell)) > 0) {
        bool has_won = false;
        for (; has_written > 0 && compare_places(&written, &cell) <= 0;
             has_written = model_cells_next(&own_cells, &written))
            if (compare_places(&written, &cell) == 0 && is_winner(&written, &cell)) {
                has_won = true;
                cell = written; /* of a counter, only the shards that have changed */
            }

        if (has_won && (cell.flags & MODEL_CELL_COMPLEX_DELETION))
            deleted_column = cell.column;
        if (has_won || cell.column == deleted_column)
            rc = model_row_put_cell(out, &cell);
    }
    return more < 0 || has_written < 0 ? BASE_E_CORRUPT : rc;
}

/* Sets *out to the effect of the row `own`, which may be empty. `merged` is the row as it is after
 * the write, and `is_covered` says that the mutation deletes a partition or range around it. */
static int make_row_effect(struct base_slice own, struct base_slice merged, bool is_covered,
                           struct base_arena *arena, struct base_slice *out)
{
    struct model_row written, result;
    struct model_row_builder builder;
    struct base_buf effect;
    *out = (struct base_slice){0};

    if (!merged.len || (!own.len && !is_covered))
        return BASE_OK;
    if (!is_covered && !(model_row_decode(own, &written) && model_row_decode(merged, &result)))
        return BASE_E_CORRUPT;
    if (is_covered ||
        ((written.flags & MODEL_ROW_DELETION) && written.deletion.ts == result.deletion.ts))
        return base_arena_copy(arena, merged, out);

    base_buf_init_in_arena(&effect, arena, SIZE_MAX / 2);
    BASE_TRY(model_row_begin(&builder, &effect, written.row_ts));
    if (model_row_liveness_ts(&result) == written.row_ts && (written.flags & MODEL_ROW_LIVENESS))
        BASE_TRY(model_row_put_liveness(
            &builder, result.flags & MODEL_ROW_LIVENESS_TTL ? result.ttl : 0, result.expires_s));
    if (result.originals.len)
        BASE_TRY(model_row_put_originals(&builder, result.originals));

    BASE_TRY(put_winning_cells(&written, &result, &builder));
    model_row_end(&builder);
    *out = base_buf_view(&effect);
    return BASE_OK;
}

/* The parts of a mutation's effect. */
struct effect {
    struct base_arena arena;
    struct base_slice static_row;
    struct model_range_deletion *ranges; /* those of the mutation */
    struct model_mutation_row_part *rows;
    size_t row_count, row_cap;
    size_t size_bytes;
};

static bool is_covered(const struct effect *e, const struct model_mutation *m,
                       struct base_slice ckey)
{
    for (size_t i = 0; i < m->range_count; i++)
        if (base_slice_compare(e->ranges[i].lo, ckey) < 0 &&
            base_slice_compare(ckey, e->ranges[i].hi) < 0)
            return true;
    return !model_deletion_is_none(m->deletion);
}

/* Collects the effect of `m` from `merged`, which has the slices of `m` as they are after the
 * write. It stops once e->size_bytes exceeds `size_max`. */
static int collect_effect(struct effect *e, struct model_mutation m, struct model_source *merged,
                          size_t size_max, struct base_err *err)
{
    struct model_partition partition;
    struct model_item item;
    struct base_slice ckey = {0}, own = {0};
    BASE_TRY(merged->ops->partition(merged, &partition, err));
    if (!partition.pkey.len)
        return BASE_OK;

    int rc = make_row_effect(m.static_row, partition.static_row,
                             !model_deletion_is_none(m.deletion), &e->arena, &e->static_row);
    e->size_bytes = e->static_row.len;

    while (rc == BASE_OK && e->size_bytes <= size_max &&
           (rc = merged->ops->next(merged, &item, err)) == BASE_OK && item.kind != MODEL_ITEM_END) {
        struct model_mutation_row_part part;
        if (item.kind != MODEL_ITEM_ROW)
            continue;

        while (m.row_count && base_slice_compare(ckey, item.ckey) < 0 &&
               model_mutation_next_row(&m.rows, &ckey, &own))
            m.row_count--;
        rc = make_row_effect(base_slice_equal(ckey, item.ckey) ? own : (struct base_slice){0},
                             item.row, is_covered(e, &m, item.ckey), &e->arena, &part.row);
        if (rc != BASE_OK || !part.row.len)
            continue;

        if (base_arena_copy(&e->arena, item.ckey, &part.ckey) != BASE_OK ||
            base_array_reserve((void **)&e->rows, &e->row_cap, e->row_count + 1, sizeof part) !=
                BASE_OK)
            return BASE_E_NOMEM;
        e->rows[e->row_count++] = part;
        e->size_bytes += part.ckey.len + part.row.len;
    }
    return rc;
}

/* Returns whether a deletion's timestamp precedes the second in which its statement began. The
 * store never assigns such a timestamp, because a statement reads the clock first. */
static bool is_backdated(struct model_deletion d)
{
    return !model_deletion_is_none(d) && d.ts / 1000000 < d.local_s;
}

int lsmi_put_effect(const struct model_mutation *m, struct base_slice encoded,
                    bool keeps_timestamps, struct model_source *merged, struct base_buf *out,
                    struct base_err *err)
{
    bool has_given_timestamps = keeps_timestamps || is_backdated(m->deletion);
    struct base_reader ranges = m->ranges;
    struct effect e = {0};
    struct base_err cause = {0};

    base_arena_init(&e.arena);
    e.ranges = base_arena_alloc(&e.arena, (m->range_count + 1) * sizeof *e.ranges);
    int rc = e.ranges ? BASE_OK : BASE_E_NOMEM;
    for (size_t i = 0; rc == BASE_OK && i < m->range_count; i++) {
        rc = model_mutation_next_range(&ranges, &e.ranges[i]) ? BASE_OK : BASE_E_CORRUPT;
        has_given_timestamps |= rc == BASE_OK && is_backdated(e.ranges[i].deletion);
    }

    const size_t size_max = has_given_timestamps ? encoded.len + SURVIVOR_BYTES_MAX : SIZE_MAX;
    if (rc == BASE_OK)
        rc = collect_effect(&e, *m, merged, size_max, &cause);
    if (rc == BASE_OK && e.size_bytes > size_max)
        rc = base_buf_put_slice(out, encoded);
    else if (rc == BASE_OK &&
             (e.size_bytes || m->range_count || !model_deletion_is_none(m->deletion)))
        rc = model_mutation_put(out, m->table_id, m->pkey, m->deletion, e.static_row, e.ranges,
                                m->range_count, e.rows, e.row_count);

    free(e.rows);
    base_arena_fini(&e.arena);
    return rc == BASE_OK
               ? rc
               : base_err_set(err, rc, "capture changes: %s", base_err_message(&cause, rc));
}
