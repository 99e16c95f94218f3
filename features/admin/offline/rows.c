/* Prints partitions, rows and mutations as output lines (features/admin/offline/rows.h). */
#include "features/admin/offline/rows.h"

#include <stdio.h>

#include "model/row/cell_path.h"
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "replication/replication.h"

void admini_rows_init(struct admini_rows *r, const struct model_schema *schema,
                      const struct admini_printer *printer, bool is_json)
{
    *r = (struct admini_rows){.schema = schema};
    admini_line_init(&r->line, printer, is_json);
    base_buf_init(&r->scratch, (size_t)1 << 30);
}

void admini_rows_fini(struct admini_rows *r)
{
    admini_line_fini(&r->line);
    base_buf_fini(&r->scratch);
}

void admini_rows_set_table(struct admini_rows *r, struct base_uuid id)
{
    r->table_id = id;
    r->table = r->schema ? model_schema_table_by_id(r->schema, id) : NULL;
}

static void put_deletion(struct admini_rows *r, const char *name, struct model_deletion deletion)
{
    if (model_deletion_is_none(deletion))
        return;
    admini_line_open_object(&r->line, name);
    admini_line_time_us(&r->line, "marked_deleted", deletion.ts);
    admini_line_time_s(&r->line, "local_delete_time", deletion.local_s);
    admini_line_close_object(&r->line);
}

/* Keys. */

void admini_rows_put_table(struct admini_rows *r, struct base_uuid id)
{
    const struct model_table *table = r->schema ? model_schema_table_by_id(r->schema, id) : NULL;
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    if (table) {
        snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
                 BASE_SLICE_ARG(table->name));
        admini_line_str(&r->line, "table", name);
    } else if (base_uuid_equal(id, repl_hints_table_id)) {
        admini_line_str(&r->line, "table", "system.hints");
    } else if (base_uuid_equal(id, repl_batches_table_id)) {
        admini_line_str(&r->line, "table", "system.batches");
    } else {
        admini_line_uuid(&r->line, "table", id);
    }
}

void admini_rows_put_key(struct admini_rows *r, struct base_slice pkey)
{
    struct base_slice *values = NULL;
    size_t n = r->table ? r->table->partition_key_count : 0;
    admini_line_open_list(&r->line, "key");
    base_buf_reset(&r->scratch);
    bool is_decoded = n && (values = calloc(n, sizeof *values)) &&
                      model_pkey_decode(pkey, &r->scratch, NULL) == BASE_OK &&
                      model_pk_split(base_buf_view(&r->scratch), values, n, NULL) == BASE_OK;
    for (size_t i = 0; is_decoded && i < n; i++)
        admini_line_value(&r->line, NULL, r->table->columns[i].type, values[i]);
    if (!is_decoded)
        admini_line_hex(&r->line, NULL, pkey);
    free(values);
    admini_line_close_list(&r->line);
    if (pkey.len >= 8)
        admini_line_i64(&r->line, "token", model_token_get(pkey.data));
}

/* Values in `originals`, as the client wrote them, take precedence over the normalized ones in
 * `ckey`. */
void admini_rows_put_clustering(struct admini_rows *r, struct base_slice ckey,
                                struct base_slice originals)
{
    struct base_reader in = base_reader(ckey), originals_reader = base_reader(originals);
    uint8_t position = 0;
    if (!r->table) {
        admini_line_hex(&r->line, "clustering", ckey);
        return;
    }

    admini_line_open_list(&r->line, "clustering");
    for (size_t i = 0; i < r->table->clustering_count; i++) {
        const struct model_column *column = &r->table->columns[r->table->partition_key_count + i];
        struct base_slice original;
        bool empty;
        base_buf_reset(&r->scratch);
        if (model_ckey_get(column->type, column->descending, &in, &r->scratch, &empty, &position,
                           NULL) != BASE_OK) {
            admini_line_hex(&r->line, NULL, ckey);
            break;
        }
        if (position)
            break;

        bool has_original = originals.len && base_get_bytes(&originals_reader, &original);
        admini_line_value(&r->line, NULL, column->type,
                          has_original ? original : base_buf_view(&r->scratch));
    }
    admini_line_close_list(&r->line);
}

static const char *position_name(struct base_slice ckey)
{
    switch (ckey.len ? ckey.data[ckey.len - 1] : 0) {
    case MODEL_KEY_BEFORE:
        return "before";
    case MODEL_KEY_AFTER:
        return "after";
    default:
        return "at";
    }
}

/* Cells. */

/* Adds the column's name as the cell's label, or its id if it is unknown. Returns its type, or
 * NULL. */
static const struct model_type *put_column_name(struct admini_rows *r, uint32_t id)
{
    const struct model_column *column = r->table ? model_table_column_by_id(r->table, id) : NULL;
    if (column) {
        admini_line_label(&r->line, "name", column->name);
        return column->type;
    }

    /* Otherwise the cell may belong to a column that has been dropped. */
    for (size_t i = 0; r->table && i < r->table->dropped_count; i++)
        if (r->table->dropped[i].id == id) {
            admini_line_label(&r->line, "name", r->table->dropped[i].name);
            if (r->line.is_json)
                admini_line_flag(&r->line, "dropped");
            return r->table->dropped[i].type;
        }

    char text[32];
    int len =
        snprintf(text, sizeof text, r->line.is_json ? "column %u" : "column_%u", (unsigned)id);
    admini_line_label(&r->line, "name", base_slice(text, (size_t)len));
    return NULL;
}

/* Adds the cell's path. Returns the type of the cell's value, or NULL if it is unknown. */
static const struct model_type *put_path(struct admini_rows *r, const struct model_type *type,
                                         const struct model_cell *cell)
{
    struct base_slice element;
    uint16_t field;
    const struct model_type *value_type = NULL;

    admini_line_open_list(&r->line, "path");
    base_buf_reset(&r->scratch);
    if (type && type->kind == MODEL_TYPE_UDT && model_path_get_field(cell->path, &field) &&
        field < type->param_count) {
        admini_line_text(&r->line, NULL, type->field_names[field]);
        value_type = type->params[field];
    } else if (type &&
               (type->kind == MODEL_TYPE_SET || type->kind == MODEL_TYPE_MAP ||
                type->kind == MODEL_TYPE_LIST) &&
               model_path_get(type, cell, &r->scratch, &element, NULL) == BASE_OK) {
        admini_line_value(&r->line, NULL,
                          type->kind == MODEL_TYPE_LIST ? model_type_scalar(MODEL_TYPE_TIMEUUID)
                                                        : type->params[0],
                          element);
        value_type = type->kind == MODEL_TYPE_SET   ? model_type_scalar(MODEL_TYPE_TEXT)
                     : type->kind == MODEL_TYPE_MAP ? type->params[1]
                                                    : type->params[0];
    } else {
        admini_line_hex(&r->line, NULL, cell->path);
    }

    admini_line_close_list(&r->line);
    return value_type;
}

static void put_expiry(struct admini_rows *r, int32_t ttl, int64_t expires_s)
{
    admini_line_i64(&r->line, "ttl", ttl);
    admini_line_time_s(&r->line, "expires_at", expires_s);
}

static void put_cell(struct admini_rows *r, const struct model_row *row,
                     const struct model_cell *cell)
{
    admini_line_open_object(&r->line, NULL);
    const struct model_type *type = put_column_name(r, cell->column);
    if (cell->flags & MODEL_CELL_COMPLEX_DELETION) {
        put_deletion(r, "deletion_info", (struct model_deletion){cell->ts, cell->local_s});
        admini_line_close_object(&r->line);
        return;
    }

    if (cell->path.len)
        type = put_path(r, type, cell);

    if (cell->flags & MODEL_CELL_DEAD) {
        admini_line_open_object(&r->line, "deletion_info");
        admini_line_time_s(&r->line, "local_delete_time", cell->local_s);
        admini_line_close_object(&r->line);
    } else {
        admini_line_value(&r->line, "value", cell->flags & MODEL_CELL_COUNTER ? NULL : type,
                          cell->value);
    }

    /* Text mode omits a timestamp that equals the row's, which is printed before the cells. */
    if (r->line.is_json || cell->ts != model_row_liveness_ts(row))
        admini_line_time_us(&r->line, "tstamp", cell->ts);
    if (cell->flags & MODEL_CELL_EXPIRING)
        put_expiry(r, cell->ttl, cell->local_s);
    admini_line_close_object(&r->line);
}

static int put_cells(struct admini_rows *r, const struct model_row *row, struct base_err *err)
{
    struct model_cells cells = model_cells_begin(row);
    struct model_cell cell;
    int more;
    admini_line_open_list(&r->line, "cells");
    while ((more = model_cells_next(&cells, &cell)) > 0)
        put_cell(r, row, &cell);
    admini_line_close_list(&r->line);
    return more == 0 ? BASE_OK : base_err_set(err, BASE_E_CORRUPT, "malformed cells in row");
}

/* Lines. */

/* Starts a line of the given type with the current partition's key and deletion. */
static void begin_line(struct admini_rows *r, const char *type)
{
    admini_line_begin(&r->line, type);
    if (r->prints_table_name)
        admini_rows_put_table(r, r->table_id);
    admini_line_open_object(&r->line, "partition");
    admini_rows_put_key(r, r->partition.pkey);
    put_deletion(r, "deletion_info", r->partition.deletion);
    admini_line_close_object(&r->line);
}

/* Prints a row of the hints or batchlog table, then the mutations that its value holds
 * (docs/formats/messages.md). */
static int print_deferred_mutations(struct admini_rows *r, const struct model_row *row,
                                    bool is_hint, struct base_err *err)
{
    struct model_cells cells = model_cells_begin(row);
    struct model_cell cell;
    uint64_t created, count;
    if (model_cells_next(&cells, &cell) != 1)
        return base_err_set(err, BASE_E_CORRUPT, "malformed cells in row");

    if (cell.flags & MODEL_CELL_DEAD) {
        begin_line(r, "row");
        return admini_line_end(&r->line, err);
    }

    struct base_reader in = base_reader(cell.value);
    struct base_slice pkey = r->partition.pkey;
    if (!base_get_u64le(&in, &created) || !base_get_varint(&in, &count))
        return base_err_set(err, BASE_E_CORRUPT, "malformed hint or batchlog entry");

    BASE_AUTO_BUF(id, MODEL_PKEY_LEN_MAX);
    admini_line_begin(&r->line, is_hint ? "hint" : "batch");
    if (model_pkey_decode(pkey, &id, NULL) == BASE_OK && id.len == 16) {
        struct base_uuid uuid;
        memcpy(uuid.bytes, id.data, sizeof uuid.bytes);
        admini_line_uuid(&r->line, is_hint ? "for" : "id", uuid);
    } else {
        admini_line_hex(&r->line, "key", pkey);
    }

    admini_line_time_us(&r->line, "created", (int64_t)created);
    admini_line_u64(&r->line, "mutations", count);
    if (cell.flags & MODEL_CELL_EXPIRING)
        put_expiry(r, cell.ttl, cell.local_s);
    BASE_TRY(admini_line_end(&r->line, err));

    /* Save the table and partition. The copy shares the buffers with `r`. */
    struct admini_rows outer = *r;
    r->is_in_deferred_mutation = true;
    int rc = admini_rows_print_mutations(r, base_slice(in.next, base_reader_left(&in)), err);
    r->is_in_deferred_mutation = false;
    r->table = outer.table;
    r->table_id = outer.table_id;
    r->prints_table_name = outer.prints_table_name;
    r->partition = outer.partition;
    return rc;
}

/* Prints a row. An empty `ckey` denotes the static row. */
static int print_row(struct admini_rows *r, struct base_slice ckey, struct base_slice encoded,
                     struct base_err *err)
{
    struct model_row row;
    if (!model_row_decode(encoded, &row))
        return base_err_set(err, BASE_E_CORRUPT, "malformed row");

    /* The rows of the hints and batchlog tables contain mutations, which are printed too. */
    bool is_hint = base_uuid_equal(r->table_id, repl_hints_table_id);
    if (!r->is_in_deferred_mutation &&
        (is_hint || base_uuid_equal(r->table_id, repl_batches_table_id)))
        return print_deferred_mutations(r, &row, is_hint, err);

    begin_line(r, ckey.len ? "row" : "static_block");
    if (ckey.len)
        admini_rows_put_clustering(r, ckey, row.originals);
    if (row.flags & MODEL_ROW_LIVENESS) {
        admini_line_open_object(&r->line, "liveness_info");
        admini_line_time_us(&r->line, "tstamp", row.row_ts);
        if (row.flags & MODEL_ROW_LIVENESS_TTL)
            put_expiry(r, row.ttl, row.expires_s);
        admini_line_close_object(&r->line);
    }

    put_deletion(r, "deletion_info", row.deletion);
    BASE_TRY(put_cells(r, &row, err));
    return admini_line_end(&r->line, err);
}

int admini_rows_begin_partition(struct admini_rows *r, const struct model_partition *partition,
                                struct base_err *err)
{
    r->partition = *partition;
    if (!model_deletion_is_none(partition->deletion)) {
        begin_line(r, "partition");
        BASE_TRY(admini_line_end(&r->line, err));
    }
    if (partition->static_row.len)
        BASE_TRY(print_row(r, (struct base_slice){0}, partition->static_row, err));
    return BASE_OK;
}

int admini_rows_print_item(struct admini_rows *r, const struct model_item *item,
                           struct base_err *err)
{
    if (item->kind == MODEL_ITEM_ROW)
        return print_row(r, item->ckey, item->row, err);
    begin_line(r, "range_tombstone_bound");
    admini_rows_put_clustering(r, item->ckey, (struct base_slice){0});
    admini_line_str(&r->line, "position", position_name(item->ckey));
    put_deletion(r, "deletion_before", item->before);
    put_deletion(r, "deletion_after", item->after);
    return admini_line_end(&r->line, err);
}

/* Mutations. */

/* Prints a range tombstone as its two bounds. */
static int print_range_tombstone(struct admini_rows *r, const struct model_range_deletion *range,
                                 struct base_err *err)
{
    struct model_item lo = {.kind = MODEL_ITEM_MARKER,
                            .ckey = range->lo,
                            .before = MODEL_DELETION_NONE,
                            .after = range->deletion},
                      hi = {.kind = MODEL_ITEM_MARKER,
                            .ckey = range->hi,
                            .before = range->deletion,
                            .after = MODEL_DELETION_NONE};
    BASE_TRY(admini_rows_print_item(r, &lo, err));
    return admini_rows_print_item(r, &hi, err);
}

static int print_mutation(struct admini_rows *r, struct model_mutation *m, struct base_err *err)
{
    struct model_partition partition = {m->pkey, m->deletion, m->static_row};
    admini_rows_set_table(r, m->table_id);
    r->prints_table_name = true;
    int rc = admini_rows_begin_partition(r, &partition, err);

    for (uint64_t i = 0; i < m->range_count && rc == BASE_OK; i++) {
        struct model_range_deletion range;
        rc = model_mutation_next_range(&m->ranges, &range)
                 ? print_range_tombstone(r, &range, err)
                 : base_err_set(err, BASE_E_CORRUPT, "malformed range tombstone in mutation");
    }

    for (uint64_t i = 0; i < m->row_count && rc == BASE_OK; i++) {
        struct model_item row = {.kind = MODEL_ITEM_ROW};
        rc = model_mutation_next_row(&m->rows, &row.ckey, &row.row)
                 ? admini_rows_print_item(r, &row, err)
                 : base_err_set(err, BASE_E_CORRUPT, "malformed row in mutation");
    }

    r->prints_table_name = false;
    return rc;
}

int admini_rows_print_mutations(struct admini_rows *r, struct base_slice mutations,
                                struct base_err *err)
{
    struct base_reader in = base_reader(mutations);
    struct model_mutation m;
    int rc = BASE_OK;
    while (base_reader_left(&in) && rc == BASE_OK)
        rc = model_mutation_decode(&in, &m)
                 ? print_mutation(r, &m, err)
                 : base_err_set(err, BASE_E_CORRUPT, "malformed mutation");
    return rc;
}
