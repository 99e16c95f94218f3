/* Materialized view update generation: derives the view mutations for one changed base row.
 *
 * A "moving column" is a key column of the view that is not in the base table's primary key, so a
 * write to it moves the row within the view. In such a view, a hidden view liveness cell with that
 * column's timestamp keeps each row alive; the variables called `place` are such cells. A
 * clustering key does not distinguish equal values with different bytes ("spellings", such as 1.5
 * and 1.50), so a row stores the bytes as written, in `originals`.
 *
 * Invariants:
 *  1. The output depends only on versions of the base row. Replicas that have seen the same writes,
 *     in any order, eventually write the same data to the views.
 *  2. A view row is written in full whenever its liveness cell is new, because the merge may
 *     discard the earlier contents. While the liveness cell is unchanged, the changed columns
 *     suffice, and of a collection the changed elements.
 *  3. Liveness cells are ordered like the moving column's cells (model_cell_compare()). The path
 *     encodes the tie-breakers for equal timestamps, so a row is never removed by a version that
 *     its own value has superseded.
 *  4. Any replica that finds a value of the moving column superseded removes the view row for that
 *     value, whether the value is from the old row or from a write that arrived late.
 *  5. Versions of one row can spell a clustering value differently, and each spelling is a
 *     different partition of a view. The row belongs under the spelling of the merged row, and is
 *     removed under the spellings of the other versions. */
#include "model/row/mutation.h"
#include "model/schema/table.h"
#include "model/type/key.h"
#include "model/view/view_private.h"

/* The local deletion time of a removal is rounded up to a multiple of this, so that replicas that
 * remove the same row at about the same time write identical bytes. */
#define REMOVAL_GRANULARITY_S 64

/* The primary key of a row in a view. `originals` holds the clustering values as they were written,
 * and is empty if `ckey` preserves them. */
struct place {
    bool exists; /* the row satisfies the view's WHERE clause and its key is within the limits */
    struct base_slice pkey, ckey, originals;
};
/* The state of translating one change of a base row into mutations of the current view. */
struct change {
    struct model_view_writer *writer;
    const struct modeli_view_change *input; /* the base row before and after the write */
    struct base_arena *arena;
    const struct model_column *moving; /* NULL if the view has no moving column */
    const struct model_table *view;
    struct base_slice *keys;     /* the base row's primary key values, by column */
    struct base_slice originals; /* of the version whose clustering values are in `keys` */
    uint8_t *written;            /* bitmap of the columns that the mutations wrote */
    bool is_over_limit;          /* the mutations for earlier base rows exceed w->size_max */
    struct base_err *err;
};

static int report_no_memory(struct change *c)
{
    return base_err_no_memory(c->err, "update a materialized view");
}

static int report_corrupt(struct change *c)
{
    return base_err_set(c->err, BASE_E_CORRUPT, "table %.*s.%.*s: corrupt row",
                        BASE_SLICE_ARG(c->writer->table->keyspace),
                        BASE_SLICE_ARG(c->writer->table->name));
}

/* Keys. */

/* Decodes the clustering values. Uses the original bytes stored in the row if the key does not
 * preserve them. */
static int read_clustering(struct change *c, struct base_slice row, struct base_slice *values)
{
    const struct model_table *table = c->writer->table;
    const struct model_column *columns = table->columns + table->partition_key_count;
    struct model_row head;
    struct base_reader in = base_reader(c->input->ckey);

    if (row.len && !model_row_decode(row, &head))
        return report_corrupt(c);
    c->originals = row.len ? head.originals : (struct base_slice){0};

    if (row.len && head.originals.len) {
        in = base_reader(head.originals);
        for (size_t i = 0; i < table->clustering_count; i++)
            if (!base_get_bytes(&in, &values[i]))
                return report_corrupt(c);
        return BASE_OK;
    }

    for (size_t i = 0; i < table->clustering_count; i++) {
        struct base_buf value;
        uint8_t position = 0;
        bool empty;
        base_buf_init_in_arena(&value, c->arena, MODEL_CKEY_LEN_MAX);
        BASE_TRY(model_ckey_get(columns[i].type, columns[i].descending, &in, &value, &empty,
                                &position, c->err));
        if (position)
            return report_corrupt(c);
        values[i] = base_buf_view(&value);
    }
    return BASE_OK;
}

/* Decodes the base row's primary key values into c->keys. */
static int read_keys(struct change *c)
{
    const struct model_table *table = c->writer->table;
    struct base_buf pk;
    const struct modeli_view_change *input = c->input;
    c->keys = base_arena_zalloc(c->arena, (table->partition_key_count + table->clustering_count) *
                                              sizeof *c->keys);
    if (!c->keys)
        return report_no_memory(c);
    base_buf_init_in_arena(&pk, c->arena, MODEL_PKEY_LEN_MAX);
    BASE_TRY(model_pkey_decode(input->pkey, &pk, c->err));
    BASE_TRY(model_pk_split(base_buf_view(&pk), c->keys, table->partition_key_count, c->err));
    struct base_slice row = input->after.len       ? input->after
                            : input->before.len    ? input->before
                            : input->written_count ? input->written[0]
                                                   : (struct base_slice){0};
    return read_clustering(c, row, c->keys + table->partition_key_count);
}

/* Sets the keys of *out from `values`, which has one value for each key column of `table`. Sets
 * out->originals to the clustering values as written if the key does not preserve them. */
static int encode_key(struct change *c, const struct model_table *table,
                      const struct base_slice *values, struct place *out)
{
    const size_t first = table->partition_key_count, end = first + table->clustering_count;
    struct base_buf pk, pkey, ckey, originals;
    bool exact = true;

    base_buf_init_in_arena(&pk, c->arena, MODEL_KEY_LEN_MAX);
    base_buf_init_in_arena(&pkey, c->arena, MODEL_PKEY_LEN_MAX);
    base_buf_init_in_arena(&ckey, c->arena, MODEL_CKEY_LEN_MAX);
    base_buf_init_in_arena(&originals, c->arena, MODEL_CKEY_LEN_MAX);

    BASE_TRY(model_pk_compose(values, first, &pk, c->err));
    for (size_t i = first; i < end; i++)
        BASE_TRY(model_ckey_put(table->columns[i].type, table->columns[i].descending, values[i],
                                &ckey, &exact, c->err));

    for (size_t i = first; !exact && i < end; i++)
        base_buf_add_bytes(&originals, values[i]);

    if (base_buf_end(&originals) != BASE_OK || model_ckey_end(MODEL_KEY_AT, &ckey) != BASE_OK ||
        model_pkey_put(base_buf_view(&pk), &pkey) != BASE_OK)
        return report_no_memory(c);
    out->pkey = base_buf_view(&pkey);
    out->ckey = base_buf_view(&ckey);
    out->originals = base_buf_view(&originals);
    return BASE_OK;
}

/* Returns the values of the key columns of c->view, or NULL if memory is exhausted. `moving` is the
 * value of the moving column. */
static struct base_slice *list_key_values(const struct change *c, struct base_slice moving)
{
    const struct model_table *table = c->writer->table;
    const size_t count = c->view->partition_key_count + c->view->clustering_count;
    struct base_slice *values = base_arena_alloc(c->arena, count * sizeof *values);
    for (size_t i = 0; values && i < count; i++) {
        const struct model_column *column = model_table_column_by_id(table, c->view->columns[i].id);
        values[i] = column == c->moving ? moving : c->keys[column - table->columns];
    }
    return values;
}

/* Returns whether the view key satisfies Cassandra's limits on keys. A row whose key does not is
 * omitted from the view. */
static bool is_key_within_limits(const struct model_table *view, const struct base_slice *values)
{
    size_t partition = 0, clustering = 0;
    for (size_t i = 0; i < view->partition_key_count; i++)
        partition += values[i].len + (view->partition_key_count > 1 ? 3 : 0);
    for (size_t i = 0; i < view->clustering_count; i++)
        clustering += values[view->partition_key_count + i].len;
    return partition > 0 && partition <= MODEL_KEY_LEN_MAX && clustering <= MODEL_KEY_LEN_MAX;
}

/* Computes the row's key in the view. `moving` is the value of the moving column, if there is
 * one. */
static int find_view_key(struct change *c, struct base_slice moving, struct place *out)
{
    const struct base_slice *values = list_key_values(c, moving);
    *out = (struct place){0};
    if (!values)
        return report_no_memory(c);
    out->exists = modeli_view_selects_row(c->view->view, c->writer->table, c->keys) &&
                  is_key_within_limits(c->view, values);
    return out->exists ? encode_key(c, c->view, values, out) : BASE_OK;
}

/* Like find_view_key, but spells the clustering values as `version` of the row does. */
static int find_version_view_key(struct change *c, struct base_slice version,
                                 struct base_slice moving, struct place *out)
{
    const struct model_table *table = c->writer->table;
    const size_t count = table->partition_key_count + table->clustering_count;
    struct model_row head;
    *out = (struct place){0};
    if (!model_row_decode(version, &head))
        return report_corrupt(c);
    if (base_slice_equal(head.originals, c->originals))
        return find_view_key(c, moving, out);
    struct change other = *c;
    other.keys = base_arena_alloc(c->arena, count * sizeof *other.keys);
    if (!other.keys)
        return report_no_memory(c);
    memcpy(other.keys, c->keys, count * sizeof *other.keys);
    BASE_TRY(read_clustering(&other, version, other.keys + table->partition_key_count));
    return find_view_key(&other, moving, out);
}

/* Returns whether the view's partition key includes a clustering column of the base table whose
 * values have several spellings, which is true of decimals. 1.5 and 1.50 are the same base row, but
 * different partitions of the view. Any write to the row can change its spelling, and so move it to
 * another partition. */
static bool is_partitioned_by_spelling(const struct change *c)
{
    for (size_t i = 0; i < c->view->partition_key_count; i++) {
        const struct model_column *table_column =
            model_table_column_by_id(c->writer->table, c->view->columns[i].id);
        if (table_column->kind == MODEL_COLUMN_CLUSTERING &&
            model_key_contains_decimal(table_column->type))
            return true;
    }
    return false;
}

/* Cells. */

/* Sets *ts to the greatest timestamp in `version`, which may be empty, and in the deletions that
 * cover the row. */
static int find_latest_timestamp(struct change *c, struct base_slice version, int64_t *ts)
{
    struct model_row head;
    struct model_cell cell;
    int more;
    *ts = c->input->deletion.ts;
    if (version.len == 0)
        return BASE_OK;
    if (!model_row_decode(version, &head))
        return report_corrupt(c);
    if (model_row_liveness_ts(&head) > *ts)
        *ts = model_row_liveness_ts(&head);
    struct model_cells it = model_cells_begin(&head);
    while ((more = model_cells_next(&it, &cell)) > 0)
        if (cell.ts > *ts)
            *ts = cell.ts;
    return more == 0 ? BASE_OK : report_corrupt(c);
}

/* Returns the local deletion time for the removal of a view row. */
static int64_t get_removal_time(const struct change *c)
{
    return (c->writer->now_s | (REMOVAL_GRANULARITY_S - 1)) + 1;
}

/* Returns whether the cell was written before its column was dropped and added again. */
static bool is_dropped_cell(const struct change *c, const struct model_cell *cell)
{
    const struct model_dropped_column *drop =
        model_table_find_dropped(c->writer->table, cell->column);
    return drop && cell->ts <= drop->dropped_us;
}

/* Finds the moving column's cell in an encoded row. Returns false if there is none. */
static bool find_moving_cell(const struct change *c, struct base_slice row, struct model_cell *out)
{
    struct model_cells it;
    if (!row.len || !model_cells_open(row, &it))
        return false;
    while (model_cells_next(&it, out) > 0)
        if (out->column == c->moving->id)
            return !is_dropped_cell(c, out);
    return false;
}

static bool has_value(const struct model_cell *cell)
{
    return !(cell->flags & MODEL_CELL_DEAD);
}

static bool was_written(const struct change *c, const struct model_column *column)
{
    size_t at = (size_t)(column - c->writer->table->columns);
    return c->written[at / 8] >> at % 8 & 1;
}

/* Returns whether the cell belongs in the view row. Unless `full_row` is set, only the columns that
 * the mutations wrote do. Clears the value of a cell that the view keeps only for liveness. */
static bool select_cell(const struct change *c, bool full_row, struct model_cell *cell)
{
    const struct model_column *column = model_table_column_by_id(c->writer->table, cell->column);
    if (!column || column == c->moving || (!full_row && !was_written(c, column)) ||
        is_dropped_cell(c, cell))
        return false;
    if (model_table_column_by_id(c->view, cell->column))
        return true;
    if (c->moving)
        return false;
    cell->value = (struct base_slice){0}; /* only the cell's existence matters */
    return true;
}

/* A position among the cells of a written version of the row. */
struct written_cursor {
    struct model_cells cells;
    struct model_cell cell;
    bool has_cell;
};

/* Returns a cursor for each written version, or NULL if memory is exhausted. */
static struct written_cursor *open_written_cursors(struct change *c)
{
    const size_t count = c->input->written_count;
    struct written_cursor *cursors = base_arena_zalloc(c->arena, (count + 1) * sizeof *cursors);
    struct model_row head;
    for (size_t i = 0; cursors && i < count; i++) {
        if (!model_row_decode(c->input->written[i], &head))
            continue; /* mark_written_columns() has reported it */
        cursors[i].cells = model_cells_begin(&head);
        cursors[i].has_cell = model_cells_next(&cursors[i].cells, &cursors[i].cell) > 0;
    }
    return cursors;
}

/* Returns whether the mutations wrote this element. Successive calls must pass ascending cells. */
static bool was_element_written(const struct change *c, struct written_cursor *cursors,
                                const struct model_cell *element)
{
    for (struct written_cursor *at = cursors; at < cursors + c->input->written_count; at++) {
        for (; at->has_cell && at->cell.column <= element->column;
             at->has_cell = model_cells_next(&at->cells, &at->cell) > 0) {
            const int order = at->cell.column < element->column
                                  ? -1
                                  : base_slice_compare(at->cell.path, element->path);
            if (order == 0)
                return true;
            if (order > 0)
                break;
        }
    }
    return false;
}

/* Encodes the view row from the base row after the change, with the liveness cell `place` if there
 * is a moving column. The output is empty if the row has no content. */
static int put_view_row(struct change *c, const struct place *to, const struct model_cell *place,
                        bool full_row, struct base_buf *out)
{
    struct model_row head = {.deletion = MODEL_DELETION_NONE};
    struct model_row_builder row;
    if (c->input->after.len && !model_row_decode(c->input->after, &head))
        return report_corrupt(c);

    struct written_cursor *written = open_written_cursors(c);
    if (!written)
        return report_no_memory(c);

    struct model_row header = head;
    header.row_ts = c->input->after.len ? head.row_ts : c->input->deletion.ts;
    if (place)
        header = (struct model_row){.row_ts = place->ts};
    header.deletion = c->input->deletion;
    header.originals = to->originals;

    int rc = model_row_begin_like(&row, out, &header);
    if (rc == BASE_OK && place)
        rc = model_row_put_cell(&row, place);

    struct model_cells it = model_cells_begin(&head);
    struct model_cell cell;
    int more = 0;
    while (rc == BASE_OK && c->input->after.len && (more = model_cells_next(&it, &cell)) > 0)
        if (select_cell(c, full_row, &cell) &&
            (full_row || !cell.path.len || was_element_written(c, written, &cell)))
            rc = model_row_put_cell(&row, &cell);

    if (rc == BASE_OK && more < 0)
        return report_corrupt(c);
    if (rc == BASE_OK)
        model_row_end(&row);
    return base_err_explain(c->err, rc, "build a materialized view row");
}

/* Appends a mutation that writes the encoded `row` under the view key `at`. Does nothing if `row`
 * is empty. */
static int put_mutation(struct change *c, const struct place *at, struct base_slice row)
{
    if (row.len == 0)
        return BASE_OK;
    int rc = c->is_over_limit
                 ? BASE_E_LIMIT
                 : model_mutation_put_row(c->writer->out, c->view->id, at->pkey, at->ckey, row);
    if (rc != BASE_OK)
        return base_err_set(
            c->err, rc, "materialized view %.*s.%.*s: a single write changes too many view rows",
            BASE_SLICE_ARG(c->view->keyspace), BASE_SLICE_ARG(c->view->name));
    c->writer->count++;
    return BASE_OK;
}

/* Builds the view row and appends it to the output as a mutation. */
static int put_row(struct change *c, const struct place *at, const struct model_cell *place,
                   bool full_row)
{
    BASE_AUTO_BUF(row, c->writer->out->len_max);
    BASE_TRY(put_view_row(c, at, place, full_row, &row));
    return put_mutation(c, at, base_buf_view(&row));
}

/* Views with a moving column. */

/* Tie-breakers for cells with equal timestamps. A tombstone wins over an expiring cell, and that
 * over a non-expiring one. After that the later expiry wins, and finally the greater value. */
enum { ORDER_LIVE = 1, ORDER_EXPIRING = 2, ORDER_DEAD = 3, ORDER_TIMESTAMP = 4 };
/* Sets *out to the path of a liveness cell: bytes that sort as the moving column's `cell` does
 * among cells with the same timestamp. A NULL `cell` counts as a tombstone. */
static int encode_tie_breakers(struct change *c, const struct model_cell *cell,
                               struct base_slice *out)
{
    uint8_t *p = base_arena_alloc(c->arena, 13 + (cell ? cell->value.len : 0)), *end = p;
    if (!p)
        return report_no_memory(c);

    if (!cell || !has_value(cell)) {
        *end++ = ORDER_DEAD;
    } else {
        bool expires = cell->flags & MODEL_CELL_EXPIRING;
        *end++ = expires ? ORDER_EXPIRING : ORDER_LIVE;
        if (expires) {
            base_put_be64(end, (uint64_t)cell->local_s);
            base_put_be32(end + 8, ~(uint32_t)cell->ttl);
            end += 12;
        }
        if (cell->value.len)
            memcpy(end, cell->value.data, cell->value.len);
        end += cell->value.len;
    }

    *out = base_slice(p, (size_t)(end - p));
    return BASE_OK;
}

/* Adjusts the timestamp and path of the liveness cell for a view that is partitioned by spelling.
 *
 * In such a view the latest write to any column decides the spelling, and thus the row's partition.
 * The liveness cell must win against those written for earlier spellings, even if the moving column
 * is unchanged. It therefore gets the timestamp of the latest write. On entry, *ts and *order are
 * the timestamp and tie-breakers of the moving column. Both are encoded into the new path, where
 * they break ties. */
static int rank_by_latest_write(struct change *c, int64_t *ts, struct base_slice *order)
{
    const size_t prefix = 1 + sizeof(uint64_t);
    uint8_t *path = base_arena_alloc(c->arena, prefix + order->len);
    if (!path)
        return report_no_memory(c);
    path[0] = ORDER_TIMESTAMP;
    base_put_be64(path + 1, (uint64_t)*ts ^ (uint64_t)1 << 63);
    memcpy(path + prefix, order->data, order->len);
    *order = base_slice(path, prefix + order->len);
    return find_latest_timestamp(c, c->input->after, ts);
}

/* Removes the view row that belongs to `version`, a version of the base row whose moving column is
 * `cell`, unless that view row has the current key `now`. The removal is a tombstone for the
 * liveness cell, with the timestamp `ts` and the path `order`. */
static int remove_stale_row(struct change *c, struct base_slice version,
                            const struct model_cell *cell, const struct place *now, int64_t ts,
                            struct base_slice order)
{
    struct place old;
    struct model_row_builder row;
    struct base_buf out;

    BASE_TRY(find_version_view_key(c, version, cell->value, &old));
    if (!old.exists || (now->exists && base_slice_equal(old.pkey, now->pkey) &&
                        base_slice_equal(old.ckey, now->ckey)))
        return BASE_OK;

    const struct model_cell place = {.column = MODEL_COLUMN_VIEW_LIVENESS,
                                     .flags = MODEL_CELL_DEAD,
                                     .ts = ts,
                                     .path = order,
                                     .local_s = get_removal_time(c)};

    base_buf_init_in_arena(&out, c->arena, 256 + MODEL_CKEY_LEN_MAX);
    if (model_row_begin(&row, &out, ts) != BASE_OK || model_row_put_cell(&row, &place) != BASE_OK)
        return report_no_memory(c);
    model_row_end(&row);
    return put_mutation(c, &old, base_buf_view(&out));
}

/* Returns whether the view selects a column that the mutations wrote. */
static bool selects_written_column(const struct change *c)
{
    for (size_t i = c->view->partition_key_count + c->view->clustering_count;
         i < c->view->column_count; i++)
        if (was_written(c, model_table_column_by_id(c->writer->table, c->view->columns[i].id)))
            return true;
    return false;
}

/* Finds where the base row belongs in the view after the change. Sets *at to that key, and *ts and
 * *order to the timestamp and path of the liveness cell. *now is the moving column's cell, and is
 * valid if at->exists. */
static int find_current_view_key(struct change *c, struct model_cell *now, struct place *at,
                                 int64_t *ts, struct base_slice *order)
{
    const bool has_cell = find_moving_cell(c, c->input->after, now);
    *at = (struct place){0};
    *order = (struct base_slice){0};
    if (has_cell && has_value(now))
        BASE_TRY(find_view_key(c, now->value, at));
    /* without a cell, the row's deletion has superseded any earlier value */
    *ts = has_cell ? now->ts : c->input->deletion.ts;
    BASE_TRY(encode_tie_breakers(c, has_cell ? now : NULL, order));
    return is_partitioned_by_spelling(c) ? rank_by_latest_write(c, ts, order) : BASE_OK;
}

/* Updates a view with a moving column. Removes the rows for superseded values of that column, then
 * writes the row for its current value. */
static int update_with_moving_column(struct change *c)
{
    static const uint8_t exists = 1;
    const struct modeli_view_change *input = c->input;
    struct model_cell now, before, cell;
    const bool had_value = find_moving_cell(c, input->before, &before) && has_value(&before);
    const bool by_spelling = is_partitioned_by_spelling(c);
    struct place at;
    struct base_slice order;
    int64_t ts;

    BASE_TRY(find_current_view_key(c, &now, &at, &ts, &order));
    if (had_value && !input->full_row)
        BASE_TRY(remove_stale_row(c, input->before, &before, &at, ts, order));
    for (size_t i = 0; i < input->written_count; i++)
        if (find_moving_cell(c, input->written[i], &cell) && has_value(&cell))
            BASE_TRY(remove_stale_row(c, input->written[i], &cell, &at, ts, order));

    if (!at.exists)
        return BASE_OK;
    bool full_row =
        input->full_row || by_spelling || !had_value || model_cell_compare(&before, &now) != 0;
    if (!full_row && !input->deletes && !selects_written_column(c))
        return BASE_OK;

    const struct model_cell place = {.column = MODEL_COLUMN_VIEW_LIVENESS,
                                     .flags = now.flags & MODEL_CELL_EXPIRING,
                                     .ts = ts,
                                     .path = order,
                                     .ttl = now.ttl,
                                     .local_s = now.local_s,
                                     .value = {&exists, 1}};
    return put_row(c, &at, &place, full_row);
}

/* Views without a moving column. */

/* Deletes what `version` put into the view if its spelling selects another partition than `now`.
 * Sets *moved to true in that case. */
static int delete_other_spelling(struct change *c, struct base_slice version,
                                 const struct place *now, bool *moved)
{
    struct place old;
    struct model_row_builder row;
    struct base_buf out;
    int64_t ts;
    BASE_TRY(find_version_view_key(c, version, (struct base_slice){0}, &old));
    if (!old.exists || base_slice_equal(old.pkey, now->pkey))
        return BASE_OK;
    *moved = true;
    BASE_TRY(find_latest_timestamp(c, version, &ts));
    base_buf_init_in_arena(&out, c->arena, 256);
    if (model_row_begin(&row, &out, ts) != BASE_OK ||
        model_row_put_deletion(&row, (struct model_deletion){ts, get_removal_time(c)}) != BASE_OK)
        return report_no_memory(c);
    model_row_end(&row);
    return put_mutation(c, &old, base_buf_view(&out));
}

/* Updates a view without a moving column. Writes the row, after deleting it under any other
 * spellings of its key. */
static int update_without_moving_column(struct change *c)
{
    const struct modeli_view_change *input = c->input;
    struct place at;
    bool moved = false;
    BASE_TRY(find_view_key(c, (struct base_slice){0}, &at));
    if (is_partitioned_by_spelling(c)) {
        if (input->before.len)
            BASE_TRY(delete_other_spelling(c, input->before, &at, &moved));
        for (size_t i = 0; i < input->written_count; i++)
            BASE_TRY(delete_other_spelling(c, input->written[i], &at, &moved));
    }
    return at.exists ? put_row(c, &at, NULL, input->full_row || moved) : BASE_OK;
}

/* Entry points. */

/* Fills in the bitmap c->written. */
static int mark_written_columns(struct change *c)
{
    c->written = base_arena_zalloc(c->arena, c->writer->table->column_count / 8 + 1);
    if (!c->written)
        return report_no_memory(c);

    for (size_t i = 0; i < c->input->written_count; i++) {
        struct model_cells it;
        struct model_cell cell;
        if (!model_cells_open(c->input->written[i], &it))
            return report_corrupt(c);

        while (model_cells_next(&it, &cell) > 0) {
            const struct model_column *column =
                model_table_column_by_id(c->writer->table, cell.column);
            size_t at = column ? (size_t)(column - c->writer->table->columns) : 0;
            if (column)
                c->written[at / 8] |= (uint8_t)(1u << at % 8);
        }
    }
    return BASE_OK;
}

int modeli_view_change(struct model_view_writer *w, const struct modeli_view_change *input,
                       struct base_err *err)
{
    struct base_arena arena;
    base_arena_init(&arena);
    struct change c = {.writer = w, .input = input, .arena = &arena, .err = err};
    struct model_view_cursor *cursor = w->cursor;
    c.is_over_limit = w->size_max && w->out->len > w->size_max;
    int rc = read_keys(&c);
    if (rc == BASE_OK)
        rc = mark_written_columns(&c);

    const size_t first = cursor && base_slice_equal(input->ckey, cursor->start) ? cursor->view : 0;
    for (size_t i = first; rc == BASE_OK && i < w->table->view_count; i++) {
        if (cursor && w->out->len > w->size_max) {
            cursor->view = i;
            rc = base_buf_set(&cursor->ckey, input->ckey) == BASE_OK ? rc : report_no_memory(&c);
            break;
        }

        c.view = w->table->views[i];
        c.moving = model_view_extra_key_column(c.view, w->table);
        if (!w->only || w->only == c.view)
            rc = c.moving ? update_with_moving_column(&c) : update_without_moving_column(&c);
    }
    base_arena_fini(&arena);
    return rc;
}

/* A view's key has all key columns of its base table, so the same mapping works with the roles of
 * the two exchanged, and without a moving column. */
int model_view_find_base_key(const struct model_table *table, const struct model_table *view,
                             const struct model_view_row *row, struct base_arena *arena,
                             struct model_view_row *out, struct base_err *err)
{
    struct model_view_writer w = {.table = view};
    const struct modeli_view_change input = {
        .pkey = row->pkey, .ckey = row->ckey, .after = row->row};
    struct change c = {.writer = &w, .input = &input, .arena = arena, .view = table, .err = err};
    struct place base = {0};
    BASE_TRY(read_keys(&c));
    const struct base_slice *values = list_key_values(&c, (struct base_slice){0});
    BASE_TRY(values ? encode_key(&c, table, values, &base) : report_no_memory(&c));
    *out = (struct model_view_row){.pkey = base.pkey, .ckey = base.ckey};
    return BASE_OK;
}

int modeli_view_locate_row(struct model_view_writer *w, const struct modeli_view_change *input,
                           struct base_arena *arena, struct modeli_view_location *out,
                           struct base_err *err)
{
    struct change c = {.writer = w,
                       .input = input,
                       .arena = arena,
                       .err = err,
                       .view = w->only,
                       .moving = model_view_extra_key_column(w->only, w->table)};
    struct model_cell now;
    struct place at = {0};
    *out = (struct modeli_view_location){0};

    BASE_TRY(read_keys(&c));
    if (c.moving)
        BASE_TRY(find_current_view_key(&c, &now, &at, &out->ts, &out->order));
    else
        BASE_TRY(find_latest_timestamp(&c, input->after, &out->ts));
    if (!c.moving && input->after.len)
        BASE_TRY(find_view_key(&c, (struct base_slice){0}, &at));

    out->pkey = at.pkey;
    out->ckey = at.ckey;
    return BASE_OK;
}
