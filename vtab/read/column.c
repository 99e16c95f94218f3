/* xColumn, which returns the values of a cursor's current row. The slow paths are not inlined, so
 * that the paths within a batch need no stack frame. */
#include "vtab/search/search.h"

#include "model/row/cell_times.h"

/* Returns the value of the hidden column ttl or writetime. */
static int get_ttl_or_writetime(struct cursor *c, bool want_ttl, struct model_sql_value *out,
                                struct base_err *err)
{
    const struct model_live_row *live = &c->row.live;
    int64_t expires_s, writetime_us;
    if (c->now_s == 0)
        c->now_s = node_now_s(c->link->node);
    if (!model_row_get_times(live->ckey.len ? live->row : live->static_row, &expires_s,
                             &writetime_us))
        return base_err_set(err, BASE_E_CORRUPT, "%s: corrupt row", get_table(c)->name);
    if (c->cmd.prefers_own_writes && writetime_us >= MODEL_OWN_WRITE_SHIFT_US)
        writetime_us -= MODEL_OWN_WRITE_SHIFT_US;
    /* A visible row has at least one second left. Assigning 0 would make it permanent. */
    const int64_t ttl_s = expires_s > c->now_s ? expires_s - c->now_s : 1;
    const bool is_known =
        writetime_us > MODEL_TS_UNKNOWN && !(want_ttl && expires_s == MODEL_EXPIRY_NEVER);
    *out = (struct model_sql_value){.kind = is_known ? MODEL_SQL_INTEGER : MODEL_SQL_NULL,
                                    .integer = want_ttl ? ttl_s : writetime_us};
    return BASE_OK;
}

/* Returns the value of a hidden column NAME_blob. */
static int get_blob(struct cursor *c, int column, struct model_sql_value *out, struct base_err *err)
{
    const struct vtabi_table *table = get_table(c);
    int vector = table->first_user_column;
    while (table->declared[vector - table->first_user_column].blob_column != column)
        vector++;
    if (c->notes_values)
        BASE_TRY(vtabi_cursor_note_value(c, vector, err));
    return vtabi_row_get_sql_value(&c->row, c->binding->columns[vector], SQL_FORMAT_BLOB, out, err);
}

/* Returns the value of a user's column, of NAME_blob, or of one of the kinds in enum
 * vtabi_hidden_column. */
static int get_value(struct cursor *c, int column, struct model_sql_value *out,
                     struct base_err *err)
{
    const struct vtabi_table *table = get_table(c);
    const int index = column - table->first_user_column;
    if (index >= 0 && index < table->column_count)
        return vtabi_row_get_sql_value(&c->row, c->binding->columns[column],
                                       table->declared[index].format, out, err);

    const enum vtabi_hidden_column kind = vtabi_get_hidden_kind(table, column);
    switch (kind) {
    case VTABI_HIDDEN_KINDS:
        return get_blob(c, column, out, err);
    case VTABI_K:
    case VTABI_EFFORT:
    case VTABI_DISTANCE:
        return vtabi_search_get_value(c, kind, out, err);
    case VTABI_ALLOW_FILTERING:
        *out = (struct model_sql_value){.kind = MODEL_SQL_INTEGER, .integer = 1};
        return BASE_OK;
    case VTABI_CONSISTENCY:
        *out = (struct model_sql_value){.kind = MODEL_SQL_NULL};
        if (c->consistency_value)
            vtabi_value_get(c->consistency_value, out);
        return BASE_OK;
    default:
        return get_ttl_or_writetime(c, kind == VTABI_TTL, out, err);
    }
}

/* Returns true if the row has a permanent row marker and no static values. Most rows do, so xUpdate
 * assumes this state if it receives none. */
static bool has_default_state(const struct cursor *c)
{
    struct model_row head;
    return !c->row.live.static_row.len && model_row_decode(c->row.live.row, &head) &&
           model_row_liveness_ts(&head) > MODEL_TS_UNKNOWN &&
           !(head.flags & MODEL_ROW_LIVENESS_TTL) && !model_table_has_counters(c->binding->table);
}

/* Sets SQLite's result to the row's state, which reaches xUpdate even though SET does not name this
 * column. In UPDATE ... FROM, older versions of SQLite pass every column to xUpdate as if SET had
 * assigned it. The state is then followed by the row image, a digest of each value that SQLite has
 * fetched from this row, by which xUpdate recognizes the unchanged ones
 * (vtab/sqlite/update_from.h). SQLite fetches this column after all the columns that it
 * describes. */
static int result_row_image(struct cursor *c, sqlite3_context *context, struct base_err *err)
{
    const struct vtabi_table *table = get_table(c);
    struct base_buf *image = &c->image;

    /* If no UPDATE can be running, the column has the times of the row's cells instead. */
    if (!table->joined) {
        base_buf_reset(image);
        BASE_TRY(model_cell_times_encode(c->binding->table, &c->row.live, image, err));
        sqlite3_result_blob64(context, image->data, image->len, SQLITE_TRANSIENT);
        return BASE_OK;
    }

    const int count = sqlite3_vtab_nochange(context) ? 0 : table->row_image_column;
    if (count == 0 && has_default_state(c))
        return BASE_OK;

    base_buf_reset(image);
    int rc = vtabi_row_put_state(&c->row, image, err);
    for (int column = 0; rc == BASE_OK && column < count; column++) {
        uint8_t entry[VTABI_IMAGE_ENTRY_LEN] = {0};
        struct model_sql_value value;
        if (c->fetched_row_numbers[column] == c->row.number &&
            (rc = get_value(c, column, &value, err)) == BASE_OK)
            vtabi_image_put_entry(&value, entry);
        if (rc == BASE_OK)
            rc = base_buf_put(image, entry, sizeof entry);
    }

    sqlite3_result_blob64(context, image->data, image->len, SQLITE_TRANSIENT);
    return rc;
}

/* Implements xColumn for the columns that vtabi_row_try_fast_result() does not handle. */
__attribute__((noinline)) static int result_column_slow(struct cursor *c, sqlite3_context *context,
                                                        int column)
{
    const struct vtabi_table *table = get_table(c);
    struct model_sql_value value;
    struct base_err err;
    base_err_clear(&err);
    int rc;
    if (column == table->row_key_column || column == table->hex_key_column)
        rc = vtabi_row_result_key(&c->row, context, column == table->hex_key_column, &err);
    else if (column == table->row_image_column)
        rc = result_row_image(c, context, &err);
    else if ((rc = get_value(c, column, &value, &err)) == BASE_OK)
        vtabi_set_result(context, &value);
    return rc == BASE_OK ? SQLITE_OK : vtabi_report_status(c->base.pVtab, rc, &err);
}

/* Implements xColumn for a user column on which a write to a cluster may depend. */
__attribute__((noinline)) static int result_noted_column(struct cursor *c, sqlite3_context *context,
                                                         int column)
{
    struct base_err err;
    base_err_clear(&err);
    const int rc = vtabi_cursor_note_value(c, column, &err);
    return rc == BASE_OK ? result_column_slow(c, context, column)
                         : vtabi_report_status(c->base.pVtab, rc, &err);
}

/* Implements xColumn for a value of a batch that vtabi_row_try_batch_result() does not handle. */
__attribute__((noinline)) static int result_batch_value(struct cursor *c, sqlite3_context *context,
                                                        int column)
{
    const struct vtabi_batch_column *prepared = &c->row.batch_columns[column];
    const struct base_slice value = prepared->values[c->row.batch_row];
    if (prepared->kind != MODEL_TYPE_TEXT || !base_ascii_valid(value))
        return result_column_slow(c, context, column);
    sqlite3_result_text(context, (const char *)value.data, (int)value.len, SQLITE_TRANSIENT);
    return SQLITE_OK;
}

/* Implements the first xColumn call for a user column in a batch. */
__attribute__((noinline)) static int prepare_batch_column(struct cursor *c,
                                                          sqlite3_context *context, int column)
{
    struct base_err err;
    base_err_clear(&err);
    const int rc = vtabi_row_prepare_batch_column(&c->row, get_table(c), column, &err);
    return rc == BASE_OK ? vtabi_cursor_column(&c->base, context, column)
                         : vtabi_report_status(c->base.pVtab, rc, &err);
}

/* Implements xColumn, except for a column of a batch that has been prepared. */
__attribute__((noinline)) static int result_column(struct cursor *c, sqlite3_context *context,
                                                   int column)
{
    struct vtabi_table *table = get_table(c);
    const int index = column - table->first_user_column;
    const bool is_hidden = index < 0 || index >= table->column_count;

    if (table->joined) {
        if (sqlite3_vtab_nochange(context) && column != table->row_image_column)
            return SQLITE_OK; /* UPDATE will not write it */
        c->fetched_row_numbers[column] = c->row.number;
        if (!is_hidden && !c->binding->columns[column])
            table->dropped_column_read = &table->declared[index].name;
    }

    if (BASE_UNLIKELY(is_hidden))
        return result_column_slow(c, context, column);
    if (c->row.vectors.count)
        return prepare_batch_column(c, context, column);
    if (BASE_UNLIKELY(c->notes_values))
        return result_noted_column(c, context, column);
    if (BASE_LIKELY(table->declared[index].format == SQL_FORMAT_STANDARD &&
                    vtabi_row_try_fast_result(&c->row, c->binding->columns[column], context)))
        return SQLITE_OK;
    return result_column_slow(c, context, column);
}

int vtabi_cursor_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column)
{
    struct cursor *c = (struct cursor *)cursor;
    const struct vtabi_row *row = &c->row;
    if (row->vectors.count == 0 || column >= row->batch_column_count ||
        row->batch_columns[column].number != row->vectors.number)
        return result_column(c, context, column);
    return vtabi_row_try_batch_result(row, &row->batch_columns[column], context)
               ? SQLITE_OK
               : result_batch_value(c, context, column);
}
