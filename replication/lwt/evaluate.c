/* Condition evaluation for lightweight transactions (LWT). Runs on a store thread of the replica,
 * over the partition's stored data including tombstones.
 *
 * If the conditions are false, it also checks whether the mutation is already stored (`is_stored`).
 * The request may then be a duplicate whose own earlier write made its conditions false.
 *
 * Invariants:
 *  1. Conditions are evaluated over the live rows at a single `now`. The check for whether the
 *     mutation is already stored uses all stored data, because the mutation may consist of
 *     tombstones.
 *  2. A row is examined only if the conditions or the mutation refer to it.
 *  3. `is_stored` is set only if all of the mutation's rows and deletions are stored with its
 *     timestamp. Even that does not prove a duplicate, because another coordinator may have written
 *     the same data. */
#include "replication/lwt/evaluate.h"

#include "base/arena.h"
#include "model/row/condition.h"
#include "model/row/merge.h"
#include "model/row/mutation.h"
#include "model/row/overwrite/overwrite.h"

/* Detecting a mutation that is already stored. */

static bool has_cell(const struct model_row *row, const struct model_cell *wanted)
{
    const uint8_t kind = MODEL_CELL_DEAD | MODEL_CELL_COMPLEX_DELETION;
    struct model_cells it = model_cells_begin(row);
    struct model_cell cell;
    while (model_cells_next(&it, &cell) > 0)
        if (cell.column == wanted->column && (cell.flags & kind) == (wanted->flags & kind) &&
            base_slice_equal(cell.path, wanted->path) && model_cell_compare(&cell, wanted) == 0)
            return true;
    return false;
}

/* Returns true if the `stored` row contains everything in the `written` row. */
static bool contains_row(struct base_slice stored, struct base_slice written)
{
    struct model_row a, b;
    struct model_cell cell;
    if (!stored.len || !model_row_decode(stored, &a) || !model_row_decode(written, &b))
        return false;
    if (b.flags & MODEL_ROW_LIVENESS &&
        !(a.flags & MODEL_ROW_LIVENESS && a.row_ts == b.row_ts && a.ttl == b.ttl))
        return false;
    if (!model_deletion_is_none(b.deletion) && !model_deletion_equal(a.deletion, b.deletion))
        return false;
    struct model_cells it = model_cells_begin(&b);
    int more;
    while ((more = model_cells_next(&it, &cell)) > 0)
        if (!has_cell(&a, &cell))
            return false;
    return more == 0;
}

static struct base_slice find_row(const struct model_condition_row *rows, size_t count,
                                  struct base_slice ckey)
{
    for (size_t i = 0; i < count; i++)
        if (base_slice_equal(rows[i].ckey, ckey))
            return rows[i].row;
    return (struct base_slice){0};
}

/* Returns whether the mutation's partition deletion, static row and rows are all present in the
 * stored `partition` and its `rows`. Returns false for a mutation that has none of these. */
static bool contains_mutation(const struct repli_evaluation *evaluation,
                              const struct model_partition *partition,
                              const struct model_condition_row *rows, size_t count)
{
    struct base_reader reader = base_reader(evaluation->mutation);
    struct model_mutation m;
    struct base_slice ckey, row;
    if (!model_mutation_decode(&reader, &m))
        return false;
    bool any = !model_deletion_is_none(m.deletion) || m.static_row.len || m.row_count;
    if (!model_deletion_is_none(m.deletion) &&
        !model_deletion_equal(partition->deletion, m.deletion))
        return false;
    if (m.static_row.len && !contains_row(partition->static_row, m.static_row))
        return false;
    while (m.row_count-- > 0)
        if (!model_mutation_next_row(&m.rows, &ckey, &row) ||
            !contains_row(find_row(rows, count, ckey), row))
            return false;
    return any;
}

/* Returns whether `m` may have to be adjusted so that it supersedes the stored data. That is so if
 * stored cells or a column drop are not older than `m`, if `m` deletes rows that may not have been
 * read, or if it adds list elements, which must be placed beyond the stored ones. */
bool repli_lwt_may_conflict(const struct model_table *table, const struct model_mutation *m,
                            int64_t newest_us, int64_t *since_us)
{
    int64_t own_newest_us;
    (void)model_mutation_get_timestamp_range(m, since_us,
                                             &own_newest_us); /* the mutation has been checked */
    return newest_us >= *since_us || m->range_count || !model_deletion_is_none(m->deletion) ||
           model_overwrite_extends_list(table, m) ||
           model_overwrite_find_drop_time(table, 0) >= *since_us;
}

/* Reading the rows. */

/* The rows of the partition as stored, and their live parts. */
struct rows {
    struct repli_evaluation *evaluation;
    struct model_condition_rows stored, live; /* `stored` excludes the static row */
    struct model_row_stats stats;
    struct base_arena arena;
};

/* Copies the row to *stored and appends it to r->stored. Appends its live part, if any, to
 * r->live. */
static int add_row(struct rows *r, struct base_slice ckey, struct base_slice row,
                   struct base_slice *stored)
{
    const struct model_purge purge = {.now_s = r->evaluation->now_s,
                                      .gc_before_s = INT64_MIN,
                                      .purgeable_ts = INT64_MIN,
                                      .live_only = true};
    struct base_buf live;
    struct base_slice key;
    bool is_live, is_changed;

    BASE_TRY(base_arena_copy(&r->arena, ckey, &key));
    BASE_TRY(base_arena_copy(&r->arena, row, stored));
    if (!model_row_stats(row, &r->stats))
        return BASE_E_CORRUPT;

    /* A buffer that grew in steps would leave another copy of the row in the arena. */
    base_buf_init_in_arena(&live, &r->arena, SIZE_MAX / 4);
    BASE_TRY(base_buf_reserve(&live, row.len));
    BASE_TRY(model_row_purge(*stored, &purge, &live, &is_changed, &is_live));
    if (is_live && (live.len || !is_changed))
        BASE_TRY(model_condition_rows_append(&r->live, &r->arena, key,
                                             is_changed ? base_buf_view(&live) : *stored));

    if (key.len)
        BASE_TRY(model_condition_rows_append(&r->stored, &r->arena, key, *stored));
    return BASE_OK;
}

/* Reads the first partition of `source` into `r`, and records the timestamps of its partition and
 * range deletions in `newest_us`. */
static int collect_rows(struct rows *r, struct model_source *source,
                        struct model_partition *partition, struct base_err *err)
{
    struct model_item item = {.kind = MODEL_ITEM_ROW};
    struct base_slice copy;

    BASE_TRY(source->ops->partition(source, partition, err));
    if (partition->pkey.len == 0)
        return BASE_OK;

    r->evaluation->newest_us = partition->deletion.ts;
    int rc = BASE_OK;
    if (partition->static_row.len) {
        rc = add_row(r, (struct base_slice){0}, partition->static_row, &copy);
        partition->static_row = copy;
    }

    while (rc == BASE_OK) {
        rc = source->ops->next(source, &item, err);
        if (rc != BASE_OK || item.kind == MODEL_ITEM_END)
            return rc;
        if (item.kind == MODEL_ITEM_ROW)
            rc = add_row(r, item.ckey, item.row, &copy);
        else if (item.before.ts > r->evaluation->newest_us)
            r->evaluation->newest_us = item.before.ts;
    }

    return rc == BASE_E_CORRUPT ? base_err_set(err, rc, "evaluate condition: corrupt row")
                                : base_err_no_memory(err, "condition");
}

int repli_lwt_evaluate(struct repli_evaluation *evaluation, struct model_source *source,
                       struct base_err *err)
{
    struct rows r = {.evaluation = evaluation, .stats = MODEL_ROW_STATS_INIT};
    struct model_partition partition = {.deletion = MODEL_DELETION_NONE};
    evaluation->holds = evaluation->only_reads;
    evaluation->is_stored = false;
    base_buf_reset(&evaluation->current);
    base_arena_init(&r.arena);
    evaluation->newest_us = MODEL_TS_NONE;
    int rc = collect_rows(&r, source, &partition, err);
    if (r.stats.ts_max > evaluation->newest_us)
        evaluation->newest_us = r.stats.ts_max;
    if (rc == BASE_OK && evaluation->only_reads)
        rc = model_conditions_put_rows(evaluation->conditions, r.live.items, r.live.count,
                                       &evaluation->current);
    else if (rc == BASE_OK)
        rc = model_conditions_evaluate(evaluation->conditions, evaluation->table, r.live.items,
                                       r.live.count, &evaluation->holds, &evaluation->current, err);
    if (rc == BASE_OK && !evaluation->holds)
        evaluation->is_stored =
            contains_mutation(evaluation, &partition, r.stored.items, r.stored.count);

    base_arena_fini(&r.arena);
    return rc;
}
