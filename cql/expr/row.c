/* Decoding of a live row into the values of the columns that a SELECT reads.
 *
 * The input must be a live row (model_rows), in which every cell that is present has a value.
 * Values borrow from the encoded row where possible. Those that must be assembled (clustering
 * values, multi-cell collections, counters) are built in the scratch buffer. The buffer can move
 * when it grows, so slots hold offsets that become pointers only after the whole row is loaded. */
#include "cql/expr/row.h"
#include "cql/expr/expr.h"
#include "model/row/cell_path.h"
#include "model/row/multicell.h"
#include "model/schema/table.h"
#include "model/type/key.h"

#define SCRATCH_LEN_MAX ((size_t)1 << 30)

/* Column selection. */

int cqli_fetch_init(struct base_arena *arena, const struct model_table *table,
                    struct cqli_fetch *out)
{
    *out = (struct cqli_fetch){.table = table};
    out->wanted = base_arena_zalloc(arena, table->column_count * sizeof *out->wanted);
    out->statics = base_arena_alloc(arena, table->column_count * sizeof *out->statics);
    out->regulars = base_arena_alloc(arena, table->column_count * sizeof *out->regulars);
    out->ids = base_arena_alloc(arena, table->column_count * sizeof *out->ids);
    return out->wanted && out->statics && out->regulars && out->ids ? BASE_OK : BASE_E_NOMEM;
}

void cqli_fetch_add(struct cqli_fetch *fetch, const struct model_column *column)
{
    size_t i = (size_t)(column - fetch->table->columns);
    BASE_ASSERT(i < fetch->table->column_count);
    fetch->wanted[i] = true;
}

void cqli_fetch_finish(struct cqli_fetch *fetch)
{
    const struct model_table *table = fetch->table;
    BASE_ASSERT(fetch->id_count == 0 && table->columns_by_id);
    for (size_t n = 0; n < table->column_count; n++) {
        const uint32_t i = table->columns_by_id[n];
        const struct model_column *column = &table->columns[i];
        if (!fetch->wanted[i])
            continue;

        switch (column->kind) {
        case MODEL_COLUMN_PARTITION_KEY:
            fetch->partition_key = true;
            break;
        case MODEL_COLUMN_CLUSTERING:
            if (column->position >= fetch->clustering_count)
                fetch->clustering_count = column->position + 1;
            break;
        case MODEL_COLUMN_STATIC:
            fetch->statics[fetch->static_count++] = i;
            break;
        case MODEL_COLUMN_REGULAR:
            fetch->regulars[fetch->regular_count++] = i;
            break;
        }

        if (!model_column_is_key(column))
            fetch->ids[fetch->id_count++] = column->id;
    }
}

/* Decoding. */

int cqli_row_init(struct cqli_row *row, const struct cqli_fetch *fetch, struct base_arena *arena,
                  struct base_arena *row_arena, int64_t now_s)
{
    const struct model_table *table = fetch->table;
    *row = (struct cqli_row){.fetch = fetch, .arena = row_arena, .now_s = now_s};
    row->slots = base_arena_alloc(arena, table->column_count * sizeof *row->slots);
    row->pk_values = base_arena_alloc(arena, table->partition_key_count * sizeof *row->pk_values);
    if (!row->slots || !row->pk_values)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < table->column_count; i++)
        row->slots[i] = (struct cqli_row_slot){.value = {.state = CQL_VALUE_NULL}};
    base_buf_init_in_arena(&row->pkey, arena, MODEL_PKEY_LEN_MAX);
    base_buf_init_in_arena(&row->pk, arena, MODEL_KEY_LEN_MAX);
    base_buf_init_in_arena(&row->scratch, arena, SCRATCH_LEN_MAX);
    return BASE_OK;
}

/* Decodes the partition key into its slots, unless the previous row had the same key. */
static int load_partition_key(struct cqli_row *row, struct base_err *err)
{
    const struct model_table *table = row->fetch->table;
    if (base_slice_equal(row->live.pkey, base_buf_view(&row->pkey)))
        return BASE_OK;
    base_buf_reset(&row->pkey);
    base_buf_reset(&row->pk);
    BASE_TRY(model_pkey_decode(row->live.pkey, &row->pk, err));
    BASE_TRY(
        model_pk_split(base_buf_view(&row->pk), row->pk_values, table->partition_key_count, err));
    BASE_TRY(base_buf_put_slice(&row->pkey, row->live.pkey));
    for (size_t i = 0; i < table->partition_key_count; i++)
        row->slots[i].value = (struct cql_value){CQL_VALUE_SET, row->pk_values[i]};
    return BASE_OK;
}

static void set_slot_null(struct cqli_row_slot *slot)
{
    slot->value = (struct cql_value){.state = CQL_VALUE_NULL};
    slot->at = 0;
}

/* Sets the slot to the bytes from offset `at` to the end of the scratch buffer. */
static void set_slot_from_scratch(struct cqli_row *row, struct cqli_row_slot *slot, size_t at)
{
    slot->value = (struct cql_value){CQL_VALUE_SET, {NULL, row->scratch.len - at}};
    slot->at = at + 1;
}

/* Loads the original clustering values, which a row carries when its key does not decode to the
 * bytes that were written. */
static int load_original_clustering(struct cqli_row *row, struct base_slice originals)
{
    const struct cqli_fetch *fetch = row->fetch;
    struct base_reader in = base_reader(originals);
    for (size_t i = 0; i < fetch->clustering_count; i++) {
        struct cqli_row_slot *slot = &row->slots[fetch->table->partition_key_count + i];
        slot->value.state = CQL_VALUE_SET;
        slot->at = 0;
        if (!base_get_bytes(&in, &slot->value.bytes))
            return BASE_E_CORRUPT;
    }
    return BASE_OK;
}

static int load_clustering(struct cqli_row *row, struct base_err *err)
{
    const struct cqli_fetch *fetch = row->fetch;
    const struct model_table *table = fetch->table;
    struct base_reader in = base_reader(row->live.ckey);
    for (size_t i = 0; i < fetch->clustering_count; i++) {
        const struct model_column *column = &table->columns[table->partition_key_count + i];
        struct cqli_row_slot *slot = &row->slots[table->partition_key_count + i];
        size_t at = row->scratch.len;
        uint8_t position;
        bool empty;
        if (row->live.ckey.len == 0) {
            set_slot_null(slot);
            continue;
        }

        BASE_TRY(model_ckey_get(column->type, column->descending, &in, &row->scratch, &empty,
                                &position, err));
        if (position)
            return base_err_set(err, BASE_E_CORRUPT,
                                "corrupt clustering key in table %.*s: found only %zu components",
                                BASE_SLICE_ARG(table->name), i);
        set_slot_from_scratch(row, slot, at);
    }
    return BASE_OK;
}

/* Stores a single cell's value in `slot`. A counter is converted to its 8-byte total. */
static int load_cell(struct cqli_row *row, struct cqli_row_slot *slot,
                     const struct model_cell *cell)
{
    size_t at = row->scratch.len;
    int64_t total;
    slot->at = 0;
    slot->value = (struct cql_value){CQL_VALUE_SET, cell->value};
    if (BASE_LIKELY(!(cell->flags & MODEL_CELL_COUNTER)))
        return BASE_OK;
    BASE_TRY(base_buf_reserve(&row->scratch, 8));
    if (!model_counter_total(cell->value, &total))
        return BASE_E_CORRUPT;
    base_put_be64(row->scratch.data + at, (uint64_t)total);
    row->scratch.len += 8;
    set_slot_from_scratch(row, slot, at);
    return BASE_OK;
}

/* Reserves scratch space for the column that begins with `cell`, if the row is large. A buffer that
 * grew in steps would leave another copy of the value in its arena. */
static int reserve_for_column(struct cqli_row *row, struct model_cells it, struct model_cell cell)
{
    enum { LARGE_ROW_BYTES = 1 << 20 };
    const uint32_t column = cell.column;
    size_t bytes = 0;
    if (BASE_LIKELY(base_reader_left(&it.reader) < LARGE_ROW_BYTES))
        return BASE_OK;

    for (int more = 1; more > 0 && cell.column == column; more = model_cells_next(&it, &cell))
        bytes += cell.path.len + cell.value.len + 2 * sizeof(int32_t);
    return base_buf_reserve(&row->scratch, bytes);
}

/* Assembles the cells of a multi-cell column, starting at *cell, into one value. Leaves *cell at
 * the first cell of the next column. */
static int load_multicell_column(struct cqli_row *row, const struct model_column *column,
                                 struct model_cells *it, struct model_cell *cell, int *more,
                                 struct base_err *err)
{
    struct cqli_row_slot *slot = &row->slots[column - row->fetch->table->columns];
    struct model_cell_assembler im;
    bool is_null;
    BASE_TRY(base_err_explain(err, reserve_for_column(row, *it, *cell), "read a collection"));
    BASE_TRY(model_cell_assembler_begin(&im, column->type, &row->scratch, err));
    for (; *more > 0 && cell->column == column->id; *more = model_cells_next(it, cell))
        BASE_TRY(model_cell_assembler_add(&im, cell, err));
    BASE_TRY(model_cell_assembler_end(&im, &is_null, err));
    if (!is_null)
        set_slot_from_scratch(row, slot, im.start);
    return BASE_OK;
}

/* Loads the wanted columns from a row's cells. Both are in ascending order of column id. */
static int load_columns(struct cqli_row *row, struct model_cells it, const uint32_t *columns,
                        size_t count, struct base_err *err)
{
    const struct model_table *table = row->fetch->table;
    struct model_cell cell;
    int rc = BASE_OK, more = model_cells_next(&it, &cell);

    for (size_t i = 0; rc == BASE_OK && more > 0 && i < count;) {
        const struct model_column *column = &table->columns[columns[i]];
        if (cell.column < column->id) {
            more = model_cells_next(&it, &cell);
        } else if (cell.column > column->id) {
            i++;
        } else if (model_type_is_multicell(column->type)) {
            rc = load_multicell_column(row, column, &it, &cell, &more, err);
        } else {
            if (model_cell_is_live(&cell))
                rc = load_cell(row, &row->slots[columns[i]], &cell);
            more = model_cells_next(&it, &cell);
        }
    }
    return rc == BASE_OK && more < 0 ? BASE_E_CORRUPT : rc;
}

/* Loads `columns` from one encoded regular or static row. If `clustered` is set, also loads the
 * clustering values. */
static int load_row(struct cqli_row *row, struct base_slice encoded, const uint32_t *columns,
                    size_t count, bool clustered, struct base_err *err)
{
    struct model_row head;
    for (size_t i = 0; i < count; i++)
        set_slot_null(&row->slots[columns[i]]);
    bool keys = clustered && row->fetch->clustering_count;
    if (encoded.len == 0)
        return keys ? load_clustering(row, err) : BASE_OK;
    if (!model_row_decode(encoded, &head))
        return BASE_E_CORRUPT;
    if (keys)
        BASE_TRY(head.originals.len ? load_original_clustering(row, head.originals)
                                    : load_clustering(row, err));
    return count ? load_columns(row, model_cells_begin(&head), columns, count, err) : BASE_OK;
}

/* Converts the scratch offsets of the slots in `columns` to pointers. If `columns` is NULL,
 * converts those of the first `count` clustering columns. */
static void resolve_scratch_offsets(struct cqli_row *row, const uint32_t *columns, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct cqli_row_slot *slot =
            &row->slots[columns ? columns[i] : row->fetch->table->partition_key_count + i];
        if (slot->at)
            slot->value.bytes.data = row->scratch.data + slot->at - 1;
    }
}

int cqli_row_load(struct cqli_row *row, const struct model_live_row *live, struct base_err *err)
{
    const struct cqli_fetch *fetch = row->fetch;
    row->live = *live;
    base_buf_reset(&row->scratch);
    int rc = fetch->partition_key ? load_partition_key(row, err) : BASE_OK;
    if (rc == BASE_OK)
        rc = load_row(row, live->row, fetch->regulars, fetch->regular_count, true, err);
    if (rc == BASE_OK && fetch->static_count)
        rc = load_row(row, live->static_row, fetch->statics, fetch->static_count, false, err);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "cannot read a row of table %.*s: %s",
                            BASE_SLICE_ARG(fetch->table->name), base_err_describe(rc));
    resolve_scratch_offsets(row, fetch->regulars, fetch->regular_count);
    resolve_scratch_offsets(row, fetch->statics, fetch->static_count);
    resolve_scratch_offsets(row, NULL, fetch->clustering_count);
    return BASE_OK;
}

/* Accessors. */

int cqli_row_value(struct cqli_row *row, const struct model_column *column, struct cql_value *out,
                   struct base_err *err)
{
    (void)err;
    *out = (struct cql_value){.state = CQL_VALUE_NULL};
    if (!row)
        return BASE_OK;
    size_t i = (size_t)(column - row->fetch->table->columns);
    BASE_ASSERT(i < row->fetch->table->column_count && row->fetch->wanted[i]);
    *out = row->slots[i].value;
    return BASE_OK;
}

/* An iterator over the live cells of one column. */
struct cell_iterator {
    struct model_cells it;
    uint32_t column;
};

static int cell_iterator_begin(const struct cqli_row *row, const struct model_column *column,
                               struct cell_iterator *iter, struct base_err *err)
{
    struct model_row head;
    struct base_slice encoded =
        column->kind == MODEL_COLUMN_STATIC ? row->live.static_row : row->live.row;
    *iter = (struct cell_iterator){.column = column->id};
    if (encoded.len == 0)
        return BASE_OK;
    if (!model_row_decode(encoded, &head))
        return base_err_set(err, BASE_E_CORRUPT, "corrupt row in table %.*s",
                            BASE_SLICE_ARG(row->fetch->table->name));
    iter->it = model_cells_begin(&head);
    return BASE_OK;
}

/* Reads the column's next live cell. Returns 1 for a cell, 0 at the end and -1 if the row is
 * corrupt. */
static int cell_iterator_next(struct cell_iterator *iter, struct model_cell *cell)
{
    int more = 0;
    while ((more = model_cells_next(&iter->it, cell)) > 0 && cell->column <= iter->column) {
        if (cell->column == iter->column && model_cell_is_live(cell))
            return 1;
    }
    return more < 0 ? -1 : 0;
}

static int32_t remaining_ttl(const struct cqli_row *row, const struct model_cell *cell)
{
    int64_t left = cell->local_s - row->now_s;
    return left > INT32_MAX ? INT32_MAX : left < 0 ? 0 : (int32_t)left;
}

/* Appends a cell's write time or remaining TTL, as a list element if `element` is set and as a bare
 * value otherwise. */
static int put_writetime_or_ttl(const struct cqli_row *row, const struct model_cell *cell, bool ttl,
                                bool element, struct base_buf *out)
{
    if (ttl && !(cell->flags & MODEL_CELL_EXPIRING))
        return element ? base_buf_put_be32(out, UINT32_MAX) : BASE_OK;
    if (element)
        BASE_TRY(base_buf_put_be32(out, ttl ? 4 : 8));
    return ttl ? base_buf_put_be32(out, (uint32_t)remaining_ttl(row, cell))
               : base_buf_put_be64(out, (uint64_t)cell->ts);
}

/* Appends the write times or TTLs of the cells of `iter`, as a list if the column is multi-cell.
 * Appends nothing if there is no cell. */
static int put_cell_times(struct cqli_row *row, const struct model_type *type,
                          struct cell_iterator *iter, bool ttl, struct base_buf *out)
{
    const bool list = model_type_is_multicell(type), fields = list && type->kind == MODEL_TYPE_UDT;
    struct model_cell cell;
    uint32_t count = 0;
    int more;

    for (; (more = cell_iterator_next(iter, &cell)) > 0; count++) {
        uint16_t field = 0;
        if (fields && (!model_path_get_field(cell.path, &field) || field >= type->param_count))
            return BASE_E_CORRUPT;
        if (list && count == 0) /* room for the number of entries */
            BASE_TRY(base_buf_put_be32(out, 0));
        for (; count < field; count++) /* null fields also have an entry */
            BASE_TRY(base_buf_put_be32(out, UINT32_MAX));
        BASE_TRY(put_writetime_or_ttl(row, &cell, ttl, list, out));
    }

    for (; fields && count && count < type->param_count; count++)
        BASE_TRY(base_buf_put_be32(out, UINT32_MAX));
    if (list && count)
        base_put_be32(out->data, count);
    return more < 0 ? BASE_E_CORRUPT : BASE_OK;
}

/* Computes writetime or ttl: one value for a single-cell column, a list for a multi-cell one. */
static int get_cell_times(struct cqli_row *row, const struct model_column *column, bool ttl,
                          struct cql_value *out, struct base_err *err)
{
    struct cell_iterator iter;
    struct base_buf buf;
    *out = (struct cql_value){.state = CQL_VALUE_NULL};
    if (!row)
        return BASE_OK;

    base_buf_init_in_arena(&buf, row->arena, SCRATCH_LEN_MAX);
    int rc = cell_iterator_begin(row, column, &iter, err);
    if (rc == BASE_OK)
        rc = put_cell_times(row, column->type, &iter, ttl, &buf);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "cannot read the write times or TTLs of column %.*s: %s",
                            BASE_SLICE_ARG(column->name), base_err_describe(rc));

    if (buf.len)
        *out = (struct cql_value){CQL_VALUE_SET, base_buf_view(&buf)};
    return BASE_OK;
}

/* Computes maxwritetime, the greatest timestamp of the column's live cells, or null if it has
 * none. */
static int get_max_writetime(struct cqli_row *row, const struct model_column *column,
                             struct cql_value *out, struct base_err *err)
{
    struct cell_iterator iter;
    struct model_cell cell;
    int64_t greatest = INT64_MIN;
    bool any = false;
    int more = 0;
    *out = (struct cql_value){.state = CQL_VALUE_NULL};

    if (!row)
        return BASE_OK;

    BASE_TRY(cell_iterator_begin(row, column, &iter, err));
    for (; (more = cell_iterator_next(&iter, &cell)) > 0; any = true)
        greatest = cell.ts > greatest ? cell.ts : greatest;
    if (more < 0)
        return base_err_set(err, BASE_E_CORRUPT,
                            "cannot read the write times of column %.*s: corrupt cells",
                            BASE_SLICE_ARG(column->name));
    if (!any)
        return BASE_OK;

    uint8_t *bytes = base_arena_alloc(row->arena, 8);
    if (!bytes)
        return base_err_no_memory(err, NULL);
    base_put_be64(bytes, (uint64_t)greatest);
    *out = (struct cql_value){CQL_VALUE_SET, {bytes, 8}};
    return BASE_OK;
}

int cqli_row_writetime(struct cqli_row *row, const struct model_column *column, bool max,
                       struct cql_value *out, struct base_err *err)
{
    return max ? get_max_writetime(row, column, out, err)
               : get_cell_times(row, column, false, out, err);
}

int cqli_row_ttl(struct cqli_row *row, const struct model_column *column, struct cql_value *out,
                 struct base_err *err)
{
    return get_cell_times(row, column, true, out, err);
}
