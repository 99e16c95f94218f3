/* Conversion of counter increments to the leader's shards (model/row/counter_add.h).
 *
 * Invariants:
 *  1. A shard's clock only increases, so an updated shard wins every merge with its predecessor.
 *  2. A counter that a deletion in the same mutation shadows restarts from zero, as it will in the
 *     store. */
#include "model/row/counter_add.h"

#include "base/arena.h"
#include "base/checksum.h"
#include "model/schema/table.h"

struct base_uuid model_counters_get_shard_id(struct base_uuid counter_id,
                                             const struct model_table *table)
{
    const uint64_t hash = base_checksum_seeded(table->id.bytes, sizeof table->id.bytes,
                                               (uint64_t)table->truncated_us);
    base_put_le64(counter_id.bytes + 8, base_get_le64(counter_id.bytes + 8) ^ hash);
    return counter_id;
}

bool model_counters_has_only_increments(const struct model_mutation *m)
{
    struct base_reader rows = m->rows;
    struct base_slice ckey, row = m->static_row;
    if (!model_deletion_is_none(m->deletion) || m->range_count)
        return false;
    for (uint64_t i = 0; i <= m->row_count; i++) { /* the static row first */
        if (row.len && row.data[0] & (MODEL_ROW_DELETION | MODEL_ROW_MORTAL))
            return false;
        if (i < m->row_count && !model_mutation_next_row(&rows, &ckey, &row))
            return false;
    }
    return true;
}

int model_counters_compute_slices(struct base_arena *arena, const struct model_mutation *m,
                                  struct model_slices *out, struct base_err *err)
{
    struct base_reader rows = m->rows;
    struct base_slice ckey, row;
    *out = (struct model_slices){0};
    struct model_range *ranges = base_arena_alloc(arena, (m->row_count + 1) * sizeof *ranges);
    if (!ranges)
        return base_err_no_memory(err, "counters");
    for (uint64_t i = 0; i < m->row_count; i++) {
        if (!model_mutation_next_row(&rows, &ckey, &row))
            return base_err_explain(err, BASE_E_CORRUPT, "counters");
        ranges[i] = (struct model_range){ckey, ckey};
    }
    *out = (struct model_slices){ranges, (size_t)m->row_count};
    return BASE_OK;
}

/* Rows. */

struct counter_update {
    struct base_arena *arena;
    struct base_uuid host;          /* the leader, whose shard is updated */
    int64_t now;                    /* the minimum clock of an updated shard */
    struct model_deletion deletion; /* the mutation's partition deletion */
};

/* Appends a cell with this host's shard after adding `delta`. `existing` is the stored cell,
 * or NULL. */
static int put_updated_shard(struct counter_update *a, struct model_row_builder *b,
                             const struct model_cell *delta, const struct model_cell *existing)
{
    uint8_t context[MODEL_COUNTER_SHARD_LEN_MAX];
    struct model_cell cell = *delta;
    int64_t clock = 0, count = 0, sum;
    bool is_stored = existing && existing->flags & MODEL_CELL_COUNTER;
    if (!model_counter_total(delta->value, &sum) ||
        (is_stored && !model_counter_get_shard(existing->value, a->host.bytes, &clock, &count)))
        return BASE_E_CORRUPT;
    clock = clock < a->now ? a->now : clock + 1;
    cell.value = base_slice(
        context, model_counter_encode(a->host.bytes, clock,
                                      (int64_t)((uint64_t)count + (uint64_t)sum), context));
    return model_row_put_cell(b, &cell);
}

/* Appends the cells of `deltas`, replacing each increment with the leader's updated shard.
 * Tombstones are copied unchanged. */
static int put_cells(struct counter_update *a, struct model_row_builder *b,
                     const struct model_row *deltas, const struct model_row *stored)
{
    const struct model_deletion deletion = model_deletion_max(a->deletion, deltas->deletion);
    struct model_cells in = model_cells_begin(deltas), stored_cells = model_cells_begin(stored);
    struct model_cell cell, stored_item;
    int more, more_stored = model_cells_next(&stored_cells, &stored_item);

    while ((more = model_cells_next(&in, &cell)) > 0) {
        while (more_stored > 0 && stored_item.column < cell.column)
            more_stored = model_cells_next(&stored_cells, &stored_item);
        if (more_stored < 0)
            return BASE_E_CORRUPT;

        bool is_unshadowed =
            more_stored > 0 && stored_item.column == cell.column && stored_item.ts > deletion.ts;
        if (cell.flags & MODEL_CELL_COUNTER)
            BASE_TRY(put_updated_shard(a, b, &cell, is_unshadowed ? &stored_item : NULL));
        else
            BASE_TRY(model_row_put_cell(b, &cell));
    }
    return more < 0 ? BASE_E_CORRUPT : BASE_OK;
}

/* Builds the row that results from applying the deltas in `deltas` to `stored`, which may be
 * empty. */
static int add_to_row(struct counter_update *a, struct base_slice deltas, struct base_slice stored,
                      struct base_slice *out)
{
    struct model_row_builder b;
    struct model_row row, stored_item = {0};
    struct base_buf result;
    base_buf_init_in_arena(&result, a->arena, SIZE_MAX / 4);
    if (!model_row_decode(deltas, &row) || (stored.len && !model_row_decode(stored, &stored_item)))
        return BASE_E_CORRUPT;
    BASE_TRY(model_row_begin_like(&b, &result, &row));
    BASE_TRY(put_cells(a, &b, &row, &stored_item));
    model_row_end(&b);
    *out = base_buf_view(&result);
    return BASE_OK;
}

/* Partitions. */

/* Replaces each of `rows` with the result of applying its deltas to the stored row in `source`. */
static int add_to_rows(struct counter_update *a, struct model_mutation_row_part *rows, size_t count,
                       struct model_source *source, bool is_stored, struct base_err *err)
{
    struct model_item item = {.kind = MODEL_ITEM_END};
    if (is_stored && count)
        BASE_TRY(source->ops->next(source, &item, err));
    for (size_t i = 0; i < count; i++) {
        struct base_slice stored = {0};
        while (item.kind != MODEL_ITEM_END && base_slice_compare(item.ckey, rows[i].ckey) < 0)
            BASE_TRY(source->ops->next(source, &item, err));
        if (item.kind == MODEL_ITEM_ROW && base_slice_equal(item.ckey, rows[i].ckey))
            stored = item.row;
        BASE_TRY(
            base_err_explain(err, add_to_row(a, rows[i].row, stored, &rows[i].row), "counters"));
    }
    return BASE_OK;
}

int model_counters_add(const struct model_mutation *m, struct model_source *source,
                       struct base_uuid host, int64_t now, struct base_arena *arena,
                       struct base_buf *out, struct base_err *err)
{
    struct counter_update a = {arena, host, now, m->deletion};
    struct model_partition partition;
    struct model_mutation_parts parts;
    struct base_slice static_row = {0};
    BASE_TRY(source->ops->partition(source, &partition, err));
    const bool is_stored = partition.pkey.len != 0;
    int rc = model_mutation_list_parts(m, 1, arena, &parts);
    if (rc == BASE_OK && m->static_row.len)
        rc = add_to_row(&a, m->static_row, is_stored ? partition.static_row : static_row,
                        &static_row);
    BASE_TRY(base_err_explain(err, rc, "counters"));
    BASE_TRY(add_to_rows(&a, parts.rows, parts.row_count, source, is_stored, err));
    rc = model_mutation_put(out, m->table_id, m->pkey, m->deletion, static_row, parts.ranges,
                            parts.range_count, parts.rows, parts.row_count);
    return base_err_explain(err, rc, "counters");
}
