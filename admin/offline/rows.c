/* Prints partitions, rows and mutations as output lines (admin/offline/rows.h). */
#include "admin/offline/rows.h"

#include <stdio.h>

#include "model/row/cell_path.h"
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "replication/replication.h"

void toolsi_rows_init(struct toolsi_rows *r, const struct base_schema *schema,
                      const struct toolsi_printer *printer, bool is_json)
{
    *r = (struct toolsi_rows){.schema = schema};
    toolsi_line_init(&r->line, printer, is_json);
    base_buf_init(&r->scratch, (size_t)1 << 30);
}

void toolsi_rows_fini(struct toolsi_rows *r)
{
    toolsi_line_fini(&r->line);
    base_buf_fini(&r->scratch);
}

void toolsi_rows_set_table(struct toolsi_rows *r, struct base_uuid id)
{
    r->table_id = id;
    r->table = r->schema ? base_schema_table_by_id(r->schema, id) : NULL;
}

static void put_deletion(struct toolsi_rows *r, const char *name, struct base_deletion deletion)
{
    if (base_deletion_is_none(deletion))
        return;
    toolsi_line_open_object(&r->line, name);
    toolsi_line_time_us(&r->line, "marked_deleted", deletion.ts);
    toolsi_line_time_s(&r->line, "local_delete_time", deletion.local_s);
    toolsi_line_close_object(&r->line);
}

/* Keys. */

void toolsi_rows_put_table(struct toolsi_rows *r, struct base_uuid id)
{
    const struct base_table *table = r->schema ? base_schema_table_by_id(r->schema, id) : NULL;
    char name[2 * BASE_NAME_LEN_MAX + 2];
    if (table) {
        snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
                 BASE_SLICE_ARG(table->name));
        toolsi_line_str(&r->line, "table", name);
    } else if (base_uuid_equal(id, repl_hints_table_id)) {
        toolsi_line_str(&r->line, "table", "system.hints");
    } else if (base_uuid_equal(id, repl_batches_table_id)) {
        toolsi_line_str(&r->line, "table", "system.batches");
    } else {
        toolsi_line_uuid(&r->line, "table", id);
    }
}

void toolsi_rows_put_key(struct toolsi_rows *r, struct base_slice pkey)
{
    struct base_slice *values = NULL;
    size_t n = r->table ? r->table->partition_key_count : 0;
    toolsi_line_open_list(&r->line, "key");
    base_buf_reset(&r->scratch);
    bool is_decoded = n && (values = calloc(n, sizeof *values)) &&
                      base_pkey_decode(pkey, &r->scratch, NULL) == BASE_OK &&
                      base_pk_split(base_buf_view(&r->scratch), values, n, NULL) == BASE_OK;
    for (size_t i = 0; is_decoded && i < n; i++)
        toolsi_line_value(&r->line, NULL, r->table->columns[i].type, values[i]);
    if (!is_decoded)
        toolsi_line_hex(&r->line, NULL, pkey);
    free(values);
    toolsi_line_close_list(&r->line);
    if (pkey.len >= 8)
        toolsi_line_i64(&r->line, "token", base_token_get(pkey.data));
}

/* Values in `originals`, as the client wrote them, take precedence over the normalized ones in
 * `ckey`. */
void toolsi_rows_put_clustering(struct toolsi_rows *r, struct base_slice ckey,
                                struct base_slice originals)
{
    struct base_reader in = base_reader(ckey), originals_reader = base_reader(originals);
    uint8_t position = 0;
    if (!r->table) {
        toolsi_line_hex(&r->line, "clustering", ckey);
        return;
    }
    toolsi_line_open_list(&r->line, "clustering");
    for (size_t i = 0; i < r->table->clustering_count; i++) {
        const struct base_column *column = &r->table->columns[r->table->partition_key_count + i];
        struct base_slice original;
        bool empty;
        base_buf_reset(&r->scratch);
        if (base_ckey_get(column->type, column->descending, &in, &r->scratch, &empty, &position,
                          NULL) != BASE_OK) {
            toolsi_line_hex(&r->line, NULL, ckey);
            break;
        }
        if (position)
            break;
        bool has_original = originals.len && base_get_bytes(&originals_reader, &original);
        toolsi_line_value(&r->line, NULL, column->type,
                          has_original ? original : base_buf_view(&r->scratch));
    }
    toolsi_line_close_list(&r->line);
}

static const char *position_name(struct base_slice ckey)
{
    switch (ckey.len ? ckey.data[ckey.len - 1] : 0) {
    case BASE_KEY_BEFORE:
        return "before";
    case BASE_KEY_AFTER:
        return "after";
    default:
        return "at";
    }
}

/* Cells. */

/* Adds the column's name as the cell's label, or its id if it is unknown. Returns its type, or
 * NULL. */
static const struct base_type *put_column_name(struct toolsi_rows *r, uint32_t id)
{
    const struct base_column *column = r->table ? base_table_column_by_id(r->table, id) : NULL;
    if (column) {
        toolsi_line_label(&r->line, "name", column->name);
        return column->type;
    }
    for (size_t i = 0; r->table && i < r->table->dropped_count; i++)
        if (r->table->dropped[i].id == id) {
            toolsi_line_label(&r->line, "name", r->table->dropped[i].name);
            if (r->line.is_json)
                toolsi_line_flag(&r->line, "dropped");
            return r->table->dropped[i].type;
        }
    char text[32];
    int len =
        snprintf(text, sizeof text, r->line.is_json ? "column %u" : "column_%u", (unsigned)id);
    toolsi_line_label(&r->line, "name", base_slice(text, (size_t)len));
    return NULL;
}

/* Adds the cell's path. Returns the type of the cell's value, or NULL if it is unknown. */
static const struct base_type *put_path(struct toolsi_rows *r, const struct base_type *type,
                                        const struct base_cell *cell)
{
    struct base_slice element;
    uint16_t field;
    const struct base_type *value_type = NULL;
    toolsi_line_open_list(&r->line, "path");
    base_buf_reset(&r->scratch);
    if (type && type->kind == BASE_TYPE_UDT && base_path_get_field(cell->path, &field) &&
        field < type->param_count) {
        toolsi_line_text(&r->line, NULL, type->field_names[field]);
        value_type = type->params[field];
    } else if (type &&
               (type->kind == BASE_TYPE_SET || type->kind == BASE_TYPE_MAP ||
                type->kind == BASE_TYPE_LIST) &&
               base_path_get(type, cell, &r->scratch, &element, NULL) == BASE_OK) {
        toolsi_line_value(&r->line, NULL,
                          type->kind == BASE_TYPE_LIST ? base_type_scalar(BASE_TYPE_TIMEUUID)
                                                       : type->params[0],
                          element);
        value_type = type->kind == BASE_TYPE_SET   ? base_type_scalar(BASE_TYPE_TEXT)
                     : type->kind == BASE_TYPE_MAP ? type->params[1]
                                                   : type->params[0];
    } else {
        toolsi_line_hex(&r->line, NULL, cell->path);
    }
    toolsi_line_close_list(&r->line);
    return value_type;
}

static void put_expiry(struct toolsi_rows *r, int32_t ttl, int64_t expires_s)
{
    toolsi_line_i64(&r->line, "ttl", ttl);
    toolsi_line_time_s(&r->line, "expires_at", expires_s);
}

static void put_cell(struct toolsi_rows *r, const struct base_row *row,
                     const struct base_cell *cell)
{
    toolsi_line_open_object(&r->line, NULL);
    const struct base_type *type = put_column_name(r, cell->column);
    if (cell->flags & BASE_CELL_COMPLEX_DELETION) {
        put_deletion(r, "deletion_info", (struct base_deletion){cell->ts, cell->local_s});
        toolsi_line_close_object(&r->line);
        return;
    }
    if (cell->path.len)
        type = put_path(r, type, cell);
    if (cell->flags & BASE_CELL_DEAD) {
        toolsi_line_open_object(&r->line, "deletion_info");
        toolsi_line_time_s(&r->line, "local_delete_time", cell->local_s);
        toolsi_line_close_object(&r->line);
    } else {
        toolsi_line_value(&r->line, "value", cell->flags & BASE_CELL_COUNTER ? NULL : type,
                          cell->value);
    }
    /* Text mode omits a timestamp that equals the row's, which is printed before the cells. */
    if (r->line.is_json || cell->ts != base_row_liveness_ts(row))
        toolsi_line_time_us(&r->line, "tstamp", cell->ts);
    if (cell->flags & BASE_CELL_EXPIRING)
        put_expiry(r, cell->ttl, cell->local_s);
    toolsi_line_close_object(&r->line);
}

static int put_cells(struct toolsi_rows *r, const struct base_row *row, struct base_err *err)
{
    struct base_cells cells = base_cells_begin(row);
    struct base_cell cell;
    int more;
    toolsi_line_open_list(&r->line, "cells");
    while ((more = base_cells_next(&cells, &cell)) > 0)
        put_cell(r, row, &cell);
    toolsi_line_close_list(&r->line);
    return more == 0 ? BASE_OK : base_err_set(err, BASE_E_CORRUPT, "malformed cells in row");
}

/* Lines. */

/* Starts a line of the given type with the current partition's key and deletion. */
static void begin_line(struct toolsi_rows *r, const char *type)
{
    toolsi_line_begin(&r->line, type);
    if (r->prints_table_name)
        toolsi_rows_put_table(r, r->table_id);
    toolsi_line_open_object(&r->line, "partition");
    toolsi_rows_put_key(r, r->partition.pkey);
    put_deletion(r, "deletion_info", r->partition.deletion);
    toolsi_line_close_object(&r->line);
}

/* Prints a row of the hints or batchlog table, then the mutations that its value holds
 * (docs/formats/messages.md). */
static int print_deferred_mutations(struct toolsi_rows *r, const struct base_row *row, bool is_hint,
                                    struct base_err *err)
{
    struct base_cells cells = base_cells_begin(row);
    struct base_cell cell;
    struct base_buf id;
    uint64_t created, count;
    if (base_cells_next(&cells, &cell) != 1)
        return base_err_set(err, BASE_E_CORRUPT, "malformed cells in row");
    if (cell.flags & BASE_CELL_DEAD) {
        begin_line(r, "row");
        return toolsi_line_end(&r->line, err);
    }
    struct base_reader in = base_reader(cell.value);
    struct base_slice pkey = r->partition.pkey;
    if (!base_get_u64le(&in, &created) || !base_get_varint(&in, &count))
        return base_err_set(err, BASE_E_CORRUPT, "malformed hint or batchlog entry");
    base_buf_init(&id, BASE_PKEY_LEN_MAX);
    toolsi_line_begin(&r->line, is_hint ? "hint" : "batch");
    if (base_pkey_decode(pkey, &id, NULL) == BASE_OK && id.len == 16) {
        struct base_uuid uuid;
        memcpy(uuid.b, id.data, sizeof uuid.b);
        toolsi_line_uuid(&r->line, is_hint ? "for" : "id", uuid);
    } else {
        toolsi_line_hex(&r->line, "key", pkey);
    }
    base_buf_fini(&id);
    toolsi_line_time_us(&r->line, "created", (int64_t)created);
    toolsi_line_u64(&r->line, "mutations", count);
    if (cell.flags & BASE_CELL_EXPIRING)
        put_expiry(r, cell.ttl, cell.local_s);
    int rc = toolsi_line_end(&r->line, err);
    /* Save the table and partition. The copy shares the buffers with `r`. */
    struct toolsi_rows outer = *r;
    r->is_in_deferred_mutation = true;
    if (rc == BASE_OK)
        rc = toolsi_rows_print_mutations(r, base_slice(in.p, base_reader_left(&in)), err);
    r->is_in_deferred_mutation = false;
    r->table = outer.table;
    r->table_id = outer.table_id;
    r->prints_table_name = outer.prints_table_name;
    r->partition = outer.partition;
    return rc;
}

/* Prints a row. An empty `ckey` denotes the static row. */
static int print_row(struct toolsi_rows *r, struct base_slice ckey, struct base_slice encoded,
                     struct base_err *err)
{
    struct base_row row;
    if (!base_row_decode(encoded, &row))
        return base_err_set(err, BASE_E_CORRUPT, "malformed row");
    bool is_hint = base_uuid_equal(r->table_id, repl_hints_table_id);
    if (!r->is_in_deferred_mutation &&
        (is_hint || base_uuid_equal(r->table_id, repl_batches_table_id)))
        return print_deferred_mutations(r, &row, is_hint, err);
    begin_line(r, ckey.len ? "row" : "static_block");
    if (ckey.len)
        toolsi_rows_put_clustering(r, ckey, row.originals);
    if (row.flags & BASE_ROW_LIVENESS) {
        toolsi_line_open_object(&r->line, "liveness_info");
        toolsi_line_time_us(&r->line, "tstamp", row.row_ts);
        if (row.flags & BASE_ROW_LIVENESS_TTL)
            put_expiry(r, row.ttl, row.expires_s);
        toolsi_line_close_object(&r->line);
    }
    put_deletion(r, "deletion_info", row.deletion);
    int rc = put_cells(r, &row, err);
    return rc == BASE_OK ? toolsi_line_end(&r->line, err) : rc;
}

int toolsi_rows_begin_partition(struct toolsi_rows *r, const struct base_partition *partition,
                                struct base_err *err)
{
    int rc = BASE_OK;
    r->partition = *partition;
    if (!base_deletion_is_none(partition->deletion)) {
        begin_line(r, "partition");
        rc = toolsi_line_end(&r->line, err);
    }
    if (rc == BASE_OK && partition->static_row.len)
        rc = print_row(r, (struct base_slice){0}, partition->static_row, err);
    return rc;
}

int toolsi_rows_print_item(struct toolsi_rows *r, const struct base_item *item,
                           struct base_err *err)
{
    if (item->kind == BASE_ITEM_ROW)
        return print_row(r, item->ckey, item->row, err);
    begin_line(r, "range_tombstone_bound");
    toolsi_rows_put_clustering(r, item->ckey, (struct base_slice){0});
    toolsi_line_str(&r->line, "position", position_name(item->ckey));
    put_deletion(r, "deletion_before", item->before);
    put_deletion(r, "deletion_after", item->after);
    return toolsi_line_end(&r->line, err);
}

/* Mutations. */

/* Prints a range tombstone as its two bounds. */
static int print_range_tombstone(struct toolsi_rows *r, const struct base_range_deletion *range,
                                 struct base_err *err)
{
    struct base_item lo = {.kind = BASE_ITEM_MARKER,
                           .ckey = range->lo,
                           .before = BASE_DELETION_NONE,
                           .after = range->deletion},
                     hi = {.kind = BASE_ITEM_MARKER,
                           .ckey = range->hi,
                           .before = range->deletion,
                           .after = BASE_DELETION_NONE};
    int rc = toolsi_rows_print_item(r, &lo, err);
    return rc == BASE_OK ? toolsi_rows_print_item(r, &hi, err) : rc;
}

static int print_mutation(struct toolsi_rows *r, struct base_mutation *m, struct base_err *err)
{
    struct base_partition partition = {m->pkey, m->deletion, m->static_row};
    toolsi_rows_set_table(r, m->table_id);
    r->prints_table_name = true;
    int rc = toolsi_rows_begin_partition(r, &partition, err);
    for (uint64_t i = 0; i < m->range_count && rc == BASE_OK; i++) {
        struct base_range_deletion range;
        rc = base_mutation_next_range(&m->ranges, &range)
                 ? print_range_tombstone(r, &range, err)
                 : base_err_set(err, BASE_E_CORRUPT, "malformed range tombstone in mutation");
    }
    for (uint64_t i = 0; i < m->row_count && rc == BASE_OK; i++) {
        struct base_item row = {.kind = BASE_ITEM_ROW};
        rc = base_mutation_next_row(&m->rows, &row.ckey, &row.row)
                 ? toolsi_rows_print_item(r, &row, err)
                 : base_err_set(err, BASE_E_CORRUPT, "malformed row in mutation");
    }
    r->prints_table_name = false;
    return rc;
}

int toolsi_rows_print_mutations(struct toolsi_rows *r, struct base_slice mutations,
                                struct base_err *err)
{
    struct base_reader in = base_reader(mutations);
    struct base_mutation m;
    int rc = BASE_OK;
    while (base_reader_left(&in) && rc == BASE_OK)
        rc = base_mutation_decode(&in, &m)
                 ? print_mutation(r, &m, err)
                 : base_err_set(err, BASE_E_CORRUPT, "malformed mutation");
    return rc;
}
