/* Lazy row decoding. A live row is decoded column by column, as SQLite requests the values.
 *
 * 1. Only what is requested is decoded. The partition key is decoded once per partition. Clustering
 *    values and cells are decoded in order, up to the requested column.
 * 2. Decoded data is tagged with the row number, so moving to the next row only increments that
 *    number.
 * 3. Static and regular columns share the slot array, because no column is both.
 * 4. If the row belongs to a batch, its clustering and regular values come from the batch's
 *    vectors. In a span, all its values do. */
#include "vtab/read/read.h"
#include "vtab/sqlite/time.h"
#include "vtab/sqlite/vector.h"

#include "model/row/multicell.h"
#include "model/sql/time.h"
#include "model/type/key.h"

int vtabi_row_init(struct vtabi_row *row, const struct vtabi_binding *binding)
{
    const struct model_table *schema = binding->table;
    *row =
        (struct vtabi_row){.binding = binding, .projection.columns_used = UINT64_MAX, .number = 1};

    model_vectors_init(&row->vectors, schema);
    base_buf_init(&row->pkey, VTABI_BUF_MAX);
    base_buf_init(&row->pk, VTABI_BUF_MAX);
    base_buf_init(&row->ck, VTABI_BUF_MAX);
    base_buf_init(&row->scratch, VTABI_BUF_MAX);
    base_buf_init(&row->value, VTABI_BUF_MAX);
    base_buf_init(&row->image, VTABI_BUF_MAX);

    /* One allocation holds the partition key values, the clustering end offsets, the slots and the
     * ids of the projection. */
    size_t keys = schema->partition_key_count * sizeof row->pk_values[0];
    size_t ends = (schema->clustering_count + 1) * sizeof row->ck_ends[0];
    size_t slots = binding->id_count * sizeof row->slots[0];
    uint8_t *block = sqlite3_malloc64(keys + ends + slots + binding->id_count * sizeof(uint32_t));
    if (!block)
        return BASE_E_NOMEM;

    row->pk_values = (struct base_slice *)(void *)block;
    row->ck_ends = (size_t *)(void *)(block + keys);
    row->slots = (struct vtabi_cell_slot *)(void *)(block + keys + ends);
    row->projection.ids = (uint32_t *)(void *)(block + keys + ends + slots);
    memset(row->slots, 0, slots);
    return BASE_OK;
}

void vtabi_row_fini(struct vtabi_row *row)
{
    for (int i = 0; i < row->batch_column_count; i++)
        base_buf_fini(&row->batch_columns[i].bytes);
    sqlite3_free(row->batch_columns);
    model_vectors_fini(&row->vectors);
    sqlite3_free(row->pk_values);
    base_buf_fini(&row->pkey);
    base_buf_fini(&row->pk);
    base_buf_fini(&row->ck);
    base_buf_fini(&row->scratch);
    base_buf_fini(&row->value);
    base_buf_fini(&row->image);
    *row = (struct vtabi_row){0};
}

static int fail_corrupt(const struct vtabi_row *row, const char *what, struct base_err *err)
{
    return base_err_set(err, BASE_E_CORRUPT, "%.*s.%.*s: corrupt %s",
                        BASE_SLICE_ARG(row->binding->table->keyspace),
                        BASE_SLICE_ARG(row->binding->table->name), what);
}

/* Returns the value of the partition key column at `position`, decoding the key if the partition
 * has changed. */
static int get_partition_key_value(struct vtabi_row *row, uint32_t position,
                                   struct base_slice *value, struct base_err *err)
{
    const struct model_table *schema = row->binding->table;
    if (!row->is_pk_decoded || !base_slice_equal(base_buf_view(&row->pkey), row->live.pkey)) {
        row->is_pk_decoded = false;
        base_buf_reset(&row->pkey);
        base_buf_reset(&row->pk);
        BASE_TRY(base_buf_put_slice(&row->pkey, row->live.pkey));
        BASE_TRY(model_pkey_decode(row->live.pkey, &row->pk, err));
        BASE_TRY(model_pk_split(base_buf_view(&row->pk), row->pk_values,
                                schema->partition_key_count, err));
        row->is_pk_decoded = true;
    }
    *value = row->pk_values[position];
    return BASE_OK;
}

/* Decodes the next clustering value and appends it to row->ck. If the key encoding is lossy
 * (decimal 1.00), the value comes from the row, which then stores the values as written (its
 * `originals`). */
static int decode_next_clustering_value(struct vtabi_row *row, struct base_err *err)
{
    const struct model_table *schema = row->binding->table;
    BASE_ASSERT(row->ck_decoded_count < schema->clustering_count);
    const struct model_column *column =
        &schema->columns[schema->partition_key_count + row->ck_decoded_count];

    if (row->ck_reads_originals) {
        struct base_slice bytes;
        BASE_TRY(base_get_bytes(&row->ck_reader, &bytes)
                     ? base_buf_put_slice(&row->ck, bytes)
                     : fail_corrupt(row, "original clustering values", err));
    } else {
        uint8_t position;
        bool empty;
        BASE_TRY(model_ckey_get(column->type, column->descending, &row->ck_reader, &row->ck, &empty,
                                &position, err));
        if (position)
            return fail_corrupt(row, "clustering key", err);
    }

    row->ck_ends[++row->ck_decoded_count] = row->ck.len;
    return BASE_OK;
}

/* Starts decoding the clustering values of the current row. */
static int begin_clustering_decode(struct vtabi_row *row, struct base_err *err)
{
    row->ck_number = row->number;
    row->ck_decoded_count = 0;
    row->ck_ends[0] = 0;
    base_buf_reset(&row->ck);
    row->ck_reads_originals = row->live.row.len && (row->live.row.data[0] & MODEL_ROW_ORIGINALS);
    row->ck_reader = base_reader(row->live.ckey);
    if (row->ck_reads_originals) {
        struct model_row head;
        if (!model_row_decode(row->live.row, &head))
            return fail_corrupt(row, "row", err);
        row->ck_reader = base_reader(head.originals);
    }
    return BASE_OK;
}

static int get_clustering_value(struct vtabi_row *row, uint32_t position, struct base_slice *value,
                                struct base_err *err)
{
    if (row->ck_number != row->number)
        BASE_TRY(begin_clustering_decode(row, err));
    while (row->ck_decoded_count <= position)
        BASE_TRY(decode_next_clustering_value(row, err));
    size_t from = row->ck_ends[position];
    *value = base_slice(row->ck.data + from, row->ck_ends[position + 1] - from);
    return BASE_OK;
}

/* Cells. */

/* Continues the slots up to column `id`, over cells of any kind. */
__attribute__((noinline)) static bool index_any_cells(struct vtabi_row *row,
                                                      struct vtabi_cells *cells, uint32_t id)
{
    while (cells->upto < id) {
        const uint8_t *at = cells->it.reader.next;
        const uint32_t column_before = cells->it.column;
        struct model_cell cell;
        const int n = model_cells_next(&cells->it, &cell);
        if (n <= 0) {
            cells->upto = UINT32_MAX;
            cells->number = n ? 0 : cells->number; /* so that the next call fails too */
            return n == 0;
        }

        /* In a row that is being written, a collection's elements follow its tombstone. */
        if (cell.column >= row->binding->id_count || !model_cell_is_live(&cell))
            continue;
        cells->upto = cell.column;
        struct vtabi_cell_slot *slot = &row->slots[cell.column];
        if (slot->number != row->number)
            *slot = (struct vtabi_cell_slot){row->number, cell.value, at, column_before};
    }
    return true;
}

/* Starts at the first cell of a row whose header is not plain, or that is absent. */
__attribute__((noinline)) static bool index_any_row(struct vtabi_row *row,
                                                    struct vtabi_cells *cells,
                                                    struct base_slice encoded, uint32_t id)
{
    cells->it = (struct model_cells){.column = 0};
    if (encoded.len && !model_cells_open(encoded, &cells->it))
        return false;

    cells->number = row->number;
    cells->upto = 0;
    return index_any_cells(row, cells, id);
}

/* The loop over plain cells uses a local iterator that stays in registers. Copying a struct that
 * was just written field by field would stall on the store buffer, which costs a third of a scan's
 * time. */
bool vtabi_row_index_cells(struct vtabi_row *row, bool is_static, uint32_t id)
{
    struct vtabi_cells *cells = &row->cells[is_static];
    if (cells->number != row->number) {
        const struct base_slice encoded = is_static ? row->live.static_row : row->live.row;
        if (!model_cells_begin_plain(encoded, &cells->it))
            return index_any_row(row, cells, encoded, id);
        cells->number = row->number;
    } else if (cells->upto >= id) {
        return true;
    }

    struct model_cells it = {.reader = {cells->it.reader.next, cells->it.reader.end},
                             .column = cells->it.column};
    const uint8_t *at = it.reader.next;
    uint32_t upto = it.column;
    for (struct base_slice value;
         upto < id && model_cells_next_plain(&it, &value) && it.column <= id;) {
        row->slots[it.column] = (struct vtabi_cell_slot){row->number, value, at, upto};
        at = it.reader.next;
        upto = it.column;
    }

    cells->it.reader.next = at;
    cells->it.column = cells->upto = upto;
    return upto >= id || index_any_cells(row, cells, id);
}

/* Assembles the cells of a multi-cell column into its serialized value. */
static int assemble_multicell_value(struct vtabi_row *row, const struct vtabi_cell_slot *slot,
                                    const struct model_column *column, struct base_slice *value,
                                    bool *present, struct base_err *err)
{
    struct model_cells it = row->cells[column->kind == MODEL_COLUMN_STATIC].it;
    struct model_cell_assembler assembler;
    struct model_cell cell;
    bool is_null = true;
    int n = 0;

    it.reader.next = slot->at;
    it.column = slot->column_before;

    base_buf_reset(&row->value);
    int rc = model_cell_assembler_begin(&assembler, column->type, &row->value, err);
    while (rc == BASE_OK && (n = model_cells_next(&it, &cell)) > 0 && cell.column == column->id)
        rc = model_cell_assembler_add(&assembler, &cell, err);
    if (n < 0)
        return fail_corrupt(row, "cells", err);

    if (rc == BASE_OK)
        rc = model_cell_assembler_end(&assembler, &is_null, err);
    *present = !is_null;
    *value = base_buf_view(&row->value);
    return rc;
}

/* Replaces *value, which holds a counter's shards, with their sum as a big-endian 64-bit
 * integer. */
static int sum_counter_shards(struct vtabi_row *row, struct base_slice *value, struct base_err *err)
{
    uint8_t bytes[8];
    int64_t sum;
    if (!model_counter_total(*value, &sum))
        return fail_corrupt(row, "counter", err);
    base_put_be64(bytes, (uint64_t)sum);
    base_buf_reset(&row->value);
    int rc = base_buf_put(&row->value, bytes, sizeof bytes);
    *value = base_buf_view(&row->value);
    return rc;
}

static int get_cell_value(struct vtabi_row *row, const struct model_column *column,
                          struct base_slice *value, bool *present, struct base_err *err)
{
    const struct vtabi_cell_slot *slot = &row->slots[column->id];
    if (!vtabi_row_index_cells(row, column->kind == MODEL_COLUMN_STATIC, column->id))
        return fail_corrupt(row, "cells", err);
    if (slot->number != row->number)
        return BASE_OK;
    if (BASE_UNLIKELY(model_type_is_multicell(column->type)))
        return assemble_multicell_value(row, slot, column, value, present, err);
    *present = true;
    *value = slot->value;
    return BASE_LIKELY(column->type->kind != MODEL_TYPE_COUNTER)
               ? BASE_OK
               : sum_counter_shards(row, value, err);
}

/* Values. */

static bool is_in_vectors(const struct vtabi_row *row, const struct model_column *column)
{
    return row->vectors.count && model_vectors_has_column(&row->vectors, column);
}

int vtabi_row_get_value(struct vtabi_row *row, const struct model_column *column,
                        struct base_slice *value, bool *present, struct base_err *err)
{
    *value = (struct base_slice){0};
    *present = false;
    if (!column)
        return BASE_OK; /* dropped */

    if (row->live.values) {
        *value = row->live.values[column->id];
        *present = value->data != NULL;
        return BASE_OK;
    }

    if (is_in_vectors(row, column)) {
        const struct base_slice *values;
        BASE_TRY(model_vectors_get_column(&row->vectors, column, &values, err));
        *value = values[row->batch_row];
        *present = value->data != NULL;
        return BASE_OK;
    }

    if (!model_column_is_key(column))
        return get_cell_value(row, column, value, present, err);
    *present = column->kind == MODEL_COLUMN_PARTITION_KEY || row->live.ckey.len > 0;
    if (column->kind == MODEL_COLUMN_PARTITION_KEY)
        return get_partition_key_value(row, column->position, value, err);
    return *present ? get_clustering_value(row, column->position, value, err) : BASE_OK;
}

static int convert_to_standard(struct vtabi_row *row, const struct model_column *column,
                               struct base_slice value, struct model_sql_value *out,
                               struct base_err *err)
{
    const struct model_type *type = vtabi_get_sql_type(row->binding, column);
    if (BASE_LIKELY(model_value_to_sql_quick(type, value, out)))
        return BASE_OK;

    base_buf_reset(&row->scratch);
    int rc = model_sql_from_column(type, value, out, &row->scratch, err);
    /* As NULL, a NaN in the key would be out of order and could not identify its row. */
    if (rc == BASE_OK && out->kind == MODEL_SQL_NULL && value.len && model_column_is_key(column))
        rc = base_err_set(err, BASE_E_INVALID,
                          "a key is NaN, which SQLite lacks: exclude the row with a range such as "
                          "<= 9e999, or read or delete it with ringlet_cql");
    if (rc != BASE_OK)
        rc = base_err_wrap(err, rc, "%.*s.%.*s", BASE_SLICE_ARG(row->binding->table->name),
                           BASE_SLICE_ARG(column->name));
    return rc;
}

/* Replaces *value, a REAL or the text of a decimal, with the INTEGER that equals it or else with
 * the nearest REAL. */
static int convert_to_number(struct vtabi_row *row, struct model_sql_value *value,
                             struct base_err *err)
{
    const struct model_type *type = model_type_scalar(MODEL_TYPE_BIGINT);
    enum model_operand operand;
    base_buf_reset(&row->value);
    BASE_TRY(model_operand_from_sql(type, value, &operand, &row->value, err));
    if (operand != MODEL_OPERAND_EXACT) {
        type = model_type_scalar(MODEL_TYPE_DOUBLE);
        base_buf_reset(&row->value);
        BASE_TRY(model_value_from_sql(type, value, &row->value, err));
    }
    return model_value_to_sql(type, base_buf_view(&row->value), value, &row->scratch, err);
}

int vtabi_row_get_sql_value(struct vtabi_row *row, const struct model_column *column,
                            enum sql_format format, struct model_sql_value *out,
                            struct base_err *err)
{
    struct base_slice value;
    bool present;
    out->kind = MODEL_SQL_NULL;
    BASE_TRY(vtabi_row_get_value(row, column, &value, &present, err));
    if (!present || (format == SQL_FORMAT_BLOB && !value.len))
        return BASE_OK;

    if (format == SQL_FORMAT_BLOB)
        return value.len == model_type_get_float_dimensions(column->type) * sizeof(float)
                   ? vtabi_vector_to_blob(value, &row->scratch, out, err)
                   : fail_corrupt(row, "vector", err);

    BASE_TRY(convert_to_standard(row, column, value, out, err));
    if (out->kind == MODEL_SQL_NULL || format == SQL_FORMAT_STANDARD)
        return BASE_OK;
    if (format == SQL_FORMAT_NUMBER)
        return convert_to_number(row, out, err);
    if (vtabi_get_sql_type(row->binding, column) != column->type)
        return BASE_OK;

    /* The DATETIME of an earlier release always has milliseconds. */
    BASE_ASSERT(column->type->kind == MODEL_TYPE_TIMESTAMP && out->bytes.data == row->scratch.data);
    out->bytes.len = vtabi_rewrite_as_datetime(row->scratch.data, out->bytes.len);
    return BASE_OK;
}

void vtabi_row_set_projection(struct vtabi_row *row, uint64_t columns_used)
{
    const struct vtabi_binding *binding = row->binding;
    struct vtabi_projection *p = &row->projection;
    *p = (struct vtabi_projection){
        .columns_used = columns_used, .ids = p->ids, .supports_batches = true};
    for (uint32_t id = 0; id < binding->id_count; id++) {
        const int column = binding->declared_by_id[id];
        if (column < 0 || !vtabi_is_column_used(columns_used, column))
            continue;
        p->ids[p->count++] = id;
        p->supports_batches &= model_vectors_supports(binding->columns[column]);
    }
}

/* Converts a column that has the same value throughout a partition, once for the whole batch. */
static int prepare_constant(struct vtabi_row *row, const struct model_column *column,
                            enum sql_format format, struct vtabi_batch_column *out,
                            struct base_err *err)
{
    struct model_sql_value *value = &out->constant;
    const int rc = vtabi_row_get_sql_value(row, column, format, value, err);
    out->values = NULL;
    out->is_terminated = false;
    if (rc != BASE_OK || value->kind == MODEL_SQL_NULL || value->kind == MODEL_SQL_INTEGER ||
        value->kind == MODEL_SQL_REAL)
        return rc;
    base_buf_reset(&out->bytes);
    if (base_buf_put_slice(&out->bytes, value->bytes) != BASE_OK ||
        base_buf_put_u8(&out->bytes, 0) != BASE_OK)
        return base_err_no_memory(err, NULL);
    value->bytes.data = out->bytes.data;
    out->is_terminated =
        value->kind == MODEL_SQL_TEXT && !memchr(value->bytes.data, 0, value->bytes.len);
    return BASE_OK;
}

/* Converts a column of a span if it has only integers. Its values are scattered in memory, and
 * their cache misses overlap here, which they would not in xColumn. Returns NULL for other columns,
 * or if out of memory. */
static const int64_t *convert_integers(const struct model_vectors *v,
                                       struct vtabi_batch_column *column)
{
    const size_t len = column->kind == MODEL_TYPE_INT ? sizeof(int32_t) : sizeof(int64_t);
    if (!v->span.count || !column->values ||
        (column->kind != MODEL_TYPE_INT && column->kind != MODEL_TYPE_BIGINT))
        return NULL;

    base_buf_reset(&column->bytes);
    if (base_buf_reserve(&column->bytes, v->count * sizeof(int64_t)) != BASE_OK)
        return NULL;

    int64_t *integers = (void *)column->bytes.data;
    const struct base_slice *values = column->values;
    const uint16_t *rows = v->rows;
    for (size_t i = 0, count = v->count; i < count; i++) {
        const struct base_slice value = values[rows[i]];
        if (value.len != len)
            return NULL;
        integers[i] = len == sizeof(int32_t) ? (int32_t)base_get_be32(value.data)
                                             : (int64_t)base_get_be64(value.data);
    }
    return integers;
}

int vtabi_row_prepare_batch_column(struct vtabi_row *row, const struct vtabi_table *table,
                                   int declared, struct base_err *err)
{
    const int index = declared - table->first_user_column;
    const int count = table->first_user_column + table->column_count;
    BASE_ASSERT(index >= 0 && declared < count);

    if (!row->batch_columns) {
        row->batch_columns = sqlite3_malloc64((size_t)count * sizeof *row->batch_columns);
        if (!row->batch_columns)
            return base_err_no_memory(err, NULL);
        row->batch_column_count = count;
        for (int i = 0; i < count; i++) {
            row->batch_columns[i] = (struct vtabi_batch_column){0};
            base_buf_init(&row->batch_columns[i].bytes, VTABI_BUF_MAX);
        }
    }

    const struct model_column *column = row->binding->columns[declared];
    struct vtabi_batch_column *out = &row->batch_columns[declared];
    const int rc = column && is_in_vectors(row, column)
                       ? model_vectors_get_column(&row->vectors, column, &out->values, err)
                       : prepare_constant(row, column, table->declared[index].format, out, err);

    if (column) /* NUMERIC must not take the fast path of doubles */
        out->kind = table->declared[index].format == SQL_FORMAT_NUMBER
                        ? MODEL_TYPE_DECIMAL
                        : vtabi_get_sql_type(row->binding, column)->kind;
    out->integers = rc == BASE_OK ? convert_integers(&row->vectors, out) : NULL;
    out->number = rc == BASE_OK ? row->vectors.number : 0;
    return rc;
}

int vtabi_row_put_key(struct vtabi_row *row, struct base_buf *out, struct base_err *err)
{
    const struct model_table *table = row->binding->table;
    const struct base_slice ckey =
        row->vectors.count ? model_vectors_get_ckey(&row->vectors, row->batch_row) : row->live.ckey;
    BASE_TRY(row->vectors.count && row->vectors.span.count
                 ? model_entry_put_pkey(row->vectors.span.rows[row->batch_row], out)
                 : base_buf_put_slice(out, row->live.pkey));
    for (size_t i = 0; row->live.values && i < table->clustering_count; i++) {
        const struct model_column *column = &table->columns[table->partition_key_count + i];
        bool exact;
        BASE_TRY(model_ckey_put(column->type, column->descending, row->live.values[column->id], out,
                                &exact, err));
    }
    return row->live.values ? model_ckey_end(MODEL_KEY_AT, out) : base_buf_put_slice(out, ckey);
}

int vtabi_row_check_past_key(struct vtabi_row *row, struct base_slice key, bool reversed,
                             bool *is_new, struct base_err *err)
{
    const struct base_slice pkey = row->live.pkey;
    int order = base_slice_compare(pkey, base_slice(key.data, model_pkey_len(key)));
    int rc = BASE_OK;
    if (order == 0) {
        base_buf_reset(&row->scratch);
        rc = vtabi_row_put_key(row, &row->scratch, err);
        order = base_slice_compare(base_buf_view(&row->scratch), key);
        order = reversed ? -order : order;
    }
    *is_new = order > 0;
    return rc;
}

int vtabi_row_result_key(struct vtabi_row *row, sqlite3_context *context, bool as_hex,
                         struct base_err *err)
{
    struct model_live_row *live = &row->live;
    struct base_slice key;
    if (live->ckey.len && live->pkey.data + live->pkey.len == live->ckey.data) {
        key = base_slice(live->pkey.data, live->pkey.len + live->ckey.len); /* already contiguous */
    } else {
        base_buf_reset(&row->scratch);
        BASE_TRY(vtabi_row_put_key(row, &row->scratch, err));
        key = base_buf_view(&row->scratch);
    }
    if (as_hex)
        vtabi_set_hex_result(context, key);
    else
        sqlite3_result_blob64(context, key.data, key.len, SQLITE_TRANSIENT);
    return BASE_OK;
}

static int put_counter_values(struct vtabi_row *row, struct base_buf *out, struct base_err *err)
{
    static const uint8_t zero[sizeof(int64_t)];
    const struct vtabi_binding *binding = row->binding;
    for (int i = 0; i < binding->cell_count; i++) {
        struct base_slice value;
        bool present;
        BASE_TRY(
            vtabi_row_get_value(row, binding->columns[binding->cells[i]], &value, &present, err));
        BASE_TRY(base_buf_put(out, value.len == sizeof zero ? value.data : zero, sizeof zero));
    }
    return BASE_OK;
}

int vtabi_row_put_state(struct vtabi_row *row, struct base_buf *out, struct base_err *err)
{
    uint8_t state[2 * sizeof(int64_t)];
    int64_t expires_s, static_expires_s, writetime_us;
    if (model_table_has_counters(row->binding->table))
        return put_counter_values(row, out, err);
    if (!model_row_get_times(row->live.row, &expires_s, &writetime_us) ||
        !model_row_get_times(row->live.static_row, &static_expires_s, &writetime_us))
        return fail_corrupt(row, "row", err);
    base_put_be64(state, (uint64_t)expires_s);
    base_put_be64(state + sizeof(int64_t), (uint64_t)static_expires_s);
    return base_buf_put(out, state, sizeof state);
}
