/* Conversion of counter increments to the leader's shards (model/row/counter_add.h).
 *
 * Invariants:
 *  1. A shard's clock only increases, so an updated shard wins every merge with its predecessor.
 *  2. A counter that a deletion in the same mutation shadows restarts from zero, as it will in the
 *     store. */
#include "model/row/counter_add.h"

#include "base/arena.h"
#include "base/checksum.h"
#include "model/schema/schema.h"

static int fail(struct base_err *err, int rc)
{
    return base_err_set(err, rc, "counters: %s", base_err_describe(rc));
}

struct base_uuid base_counters_get_shard_id(struct base_uuid counter_id,
                                            const struct base_table *table)
{
    const uint64_t hash =
        base_checksum_seeded(table->id.b, sizeof table->id.b, (uint64_t)table->truncated_us);
    base_put_le64(counter_id.b + 8, base_get_le64(counter_id.b + 8) ^ hash);
    return counter_id;
}

bool base_counters_has_only_increments(const struct base_mutation *m)
{
    struct base_reader rows = m->rows;
    struct base_slice ckey, row = m->static_row;
    if (!base_deletion_is_none(m->deletion) || m->range_count)
        return false;
    for (uint64_t i = 0; i <= m->row_count; i++) { /* the static row first */
        if (row.len && row.data[0] & (BASE_ROW_DELETION | BASE_ROW_MORTAL))
            return false;
        if (i < m->row_count && !base_mutation_next_row(&rows, &ckey, &row))
            return false;
    }
    return true;
}

/* Lists the mutation's rows in key order, in an array allocated in `arena`. */
static int list_rows(struct base_arena *arena, const struct base_mutation *m,
                     struct base_mutation_row_part **out)
{
    struct base_reader rows = m->rows;
    *out = base_arena_alloc(arena, ((size_t)m->row_count + 1) * sizeof **out);
    if (!*out)
        return BASE_E_NOMEM;
    for (uint64_t i = 0; i < m->row_count; i++)
        if (!base_mutation_next_row(&rows, &(*out)[i].ckey, &(*out)[i].row))
            return BASE_E_CORRUPT;
    return BASE_OK;
}

int base_counters_compute_slices(struct base_arena *arena, const struct base_mutation *m,
                                 struct base_slices *out, struct base_err *err)
{
    struct base_mutation_row_part *rows;
    *out = (struct base_slices){0};
    int rc = list_rows(arena, m, &rows);
    struct base_range *ranges =
        rc == BASE_OK ? base_arena_alloc(arena, ((size_t)m->row_count + 1) * sizeof *ranges) : NULL;
    if (!ranges)
        return fail(err, rc == BASE_OK ? BASE_E_NOMEM : rc);
    for (uint64_t i = 0; i < m->row_count; i++)
        ranges[i] = (struct base_range){rows[i].ckey, rows[i].ckey};
    *out = (struct base_slices){ranges, (size_t)m->row_count};
    return BASE_OK;
}

/* Rows. */

struct counter_update {
    struct base_arena *arena;
    struct base_uuid host;         /* the leader, whose shard is updated */
    int64_t now;                   /* the minimum clock of an updated shard */
    struct base_deletion deletion; /* the mutation's partition deletion */
};

/* Appends a cell with this host's shard after adding `delta`. `existing` is the stored cell,
 * or NULL. */
static int put_updated_shard(struct counter_update *a, struct base_row_builder *b,
                             const struct base_cell *delta, const struct base_cell *existing)
{
    uint8_t context[BASE_COUNTER_SHARD_LEN_MAX];
    struct base_cell cell = *delta;
    int64_t clock = 0, count = 0, sum;
    bool is_stored = existing && existing->flags & BASE_CELL_COUNTER;
    if (!base_counter_total(delta->value, &sum) ||
        (is_stored && !base_counter_get_shard(existing->value, a->host.b, &clock, &count)))
        return BASE_E_CORRUPT;
    clock = clock < a->now ? a->now : clock + 1;
    cell.value = base_slice(
        context,
        base_counter_encode(a->host.b, clock, (int64_t)((uint64_t)count + (uint64_t)sum), context));
    return base_row_put_cell(b, &cell);
}

/* Appends the cells of `deltas`, replacing each increment with the leader's updated shard.
 * Tombstones are copied unchanged. */
static int put_cells(struct counter_update *a, struct base_row_builder *b,
                     const struct base_row *deltas, const struct base_row *stored)
{
    const struct base_deletion deletion = base_deletion_max(a->deletion, deltas->deletion);
    struct base_cells in = base_cells_begin(deltas), stored_cells = base_cells_begin(stored);
    struct base_cell cell, stored_item;
    int rc = BASE_OK, more, more_stored = base_cells_next(&stored_cells, &stored_item);
    while (rc == BASE_OK && (more = base_cells_next(&in, &cell)) != 0) {
        if (more < 0)
            return BASE_E_CORRUPT;
        while (more_stored > 0 && stored_item.column < cell.column)
            more_stored = base_cells_next(&stored_cells, &stored_item);
        if (more_stored < 0)
            return BASE_E_CORRUPT;
        bool is_unshadowed =
            more_stored > 0 && stored_item.column == cell.column && stored_item.ts > deletion.ts;
        rc = cell.flags & BASE_CELL_COUNTER
                 ? put_updated_shard(a, b, &cell, is_unshadowed ? &stored_item : NULL)
                 : base_row_put_cell(b, &cell);
    }
    return rc;
}

/* Builds the row that results from applying the deltas in `deltas` to `stored`, which may be
 * empty. */
static int add_to_row(struct counter_update *a, struct base_slice deltas, struct base_slice stored,
                      struct base_slice *out)
{
    struct base_row_builder b;
    struct base_row row, stored_item = {0};
    struct base_buf result;
    base_buf_init_in_arena(&result, a->arena, SIZE_MAX / 4);
    if (!base_row_decode(deltas, &row) || (stored.len && !base_row_decode(stored, &stored_item)))
        return BASE_E_CORRUPT;
    int rc = base_row_begin(&b, &result, row.row_ts);
    if (rc == BASE_OK && row.flags & BASE_ROW_LIVENESS)
        rc = base_row_put_liveness(&b, row.ttl, row.expires_s);
    if (rc == BASE_OK && !base_deletion_is_none(row.deletion))
        rc = base_row_put_deletion(&b, row.deletion);
    if (rc == BASE_OK)
        rc = base_row_put_originals(&b, row.originals);
    if (rc == BASE_OK)
        rc = put_cells(a, &b, &row, &stored_item);
    if (rc == BASE_OK)
        base_row_end(&b);
    *out = base_buf_view(&result);
    return rc;
}

/* Partitions. */

/* Replaces each of `rows` with the result of applying its deltas to the stored row in `source`. */
static int add_to_rows(struct counter_update *a, struct base_mutation_row_part *rows, size_t count,
                       struct base_source *source, bool is_stored, struct base_err *err)
{
    struct base_item item = {.kind = BASE_ITEM_END};
    int rc = is_stored && count ? source->ops->next(source, &item, err) : BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < count; i++) {
        struct base_slice stored = {0};
        while (rc == BASE_OK && item.kind != BASE_ITEM_END &&
               base_slice_compare(item.ckey, rows[i].ckey) < 0)
            rc = source->ops->next(source, &item, err);
        if (rc != BASE_OK)
            return rc;
        if (item.kind == BASE_ITEM_ROW && base_slice_equal(item.ckey, rows[i].ckey))
            stored = item.row;
        rc = add_to_row(a, rows[i].row, stored, &rows[i].row);
        if (rc != BASE_OK)
            return fail(err, rc);
    }
    return rc;
}

/* Lists the mutation's range deletions in an array allocated in `arena`. */
static int list_ranges(struct base_arena *arena, const struct base_mutation *m,
                       struct base_range_deletion **out)
{
    struct base_reader ranges = m->ranges;
    *out = base_arena_alloc(arena, (size_t)(m->range_count + 1) * sizeof **out);
    if (!*out)
        return BASE_E_NOMEM;
    for (uint64_t i = 0; i < m->range_count; i++)
        if (!base_mutation_next_range(&ranges, &(*out)[i]))
            return BASE_E_CORRUPT;
    return BASE_OK;
}

int base_counters_add(const struct base_mutation *m, struct base_source *source,
                      struct base_uuid host, int64_t now, struct base_arena *arena,
                      struct base_buf *out, struct base_err *err)
{
    struct counter_update a = {arena, host, now, m->deletion};
    struct base_partition partition;
    struct base_mutation_row_part *rows;
    struct base_range_deletion *ranges;
    struct base_slice static_row = {0};
    int rc = source->ops->partition(source, &partition, err);
    if (rc != BASE_OK)
        return rc;
    const bool is_stored = partition.pkey.len != 0;
    rc = list_rows(arena, m, &rows);
    if (rc == BASE_OK && m->static_row.len)
        rc = add_to_row(&a, m->static_row, is_stored ? partition.static_row : static_row,
                        &static_row);
    if (rc == BASE_OK)
        rc = list_ranges(arena, m, &ranges);
    if (rc != BASE_OK)
        return fail(err, rc);
    rc = add_to_rows(&a, rows, (size_t)m->row_count, source, is_stored, err);
    if (rc != BASE_OK)
        return rc;
    rc = base_mutation_put(out, m->table_id, m->pkey, m->deletion, static_row, ranges,
                           (size_t)m->range_count, rows, (size_t)m->row_count);
    return rc == BASE_OK ? rc : fail(err, rc);
}
