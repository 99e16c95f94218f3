/* xColumn, which returns the values of a cursor's current row. Each column has a decoder, which is
 * chosen once for a binding. The general paths are not inlined, so that the others stay short. */
#include "vtab/search/search.h"

#include "base/json.h"
#include "model/row/cell_times.h"
#include "vtab/connection/txn.h"

#define TERMINATED_TEXT_MAX 1023 /* bytes of a text that is passed to SQLite with a final NUL */

/* Returns the value of the hidden column ttl or writetime. */
static int get_ttl_or_writetime(struct cursor *c, bool want_ttl, struct model_sql_value *out,
                                struct base_err *err)
{
    const struct model_live_row *live = &c->row.live;
    int64_t expires_s, writetime_us;
    if (c->run.now_s == 0)
        c->run.now_s = node_now_s(c->site->node);
    if (!model_row_get_times(live->ckey.len ? live->row : live->static_row, &expires_s,
                             &writetime_us))
        return base_err_set(err, BASE_E_CORRUPT, "%s: corrupt row", c->table->name);

    /* An UPDATE may fetch a column that it does not use, and checks the expiry itself. */
    if (want_ttl && expires_s == MODEL_EXPIRY_UNKNOWN && c->role != VTABI_UPDATED &&
        node_is_cql_only(c->site->node) && !model_table_has_counters(c->binding->table))
        return base_err_set(err, BASE_E_INVALID,
                            "%s.ttl: CQL does not report when a row without values expires; omit "
                            "ttl for such rows, or give the table a column that is never NULL",
                            c->table->name);

    if (c->cmd.prefers_own_writes && writetime_us >= MODEL_OWN_WRITE_SHIFT_US)
        writetime_us -= MODEL_OWN_WRITE_SHIFT_US;
    /* A visible row has at least one second left. Assigning 0 would make it permanent. */
    const int64_t ttl_s = expires_s > c->run.now_s ? expires_s - c->run.now_s : 1;
    const bool is_known =
        writetime_us > MODEL_TS_UNKNOWN && !(want_ttl && expires_s == MODEL_EXPIRY_NEVER);
    *out = (struct model_sql_value){.kind = is_known ? MODEL_SQL_INTEGER : MODEL_SQL_NULL,
                                    .integer = want_ttl ? ttl_s : writetime_us};
    return BASE_OK;
}

/* Returns the value of a hidden column NAME_blob. */
static int get_blob(struct cursor *c, int column, struct model_sql_value *out, struct base_err *err)
{
    const struct vtabi_table *table = c->table;
    int vector = table->first_user_column;
    while (table->declared[vector - table->first_user_column].blob_column != column)
        vector++;
    if (c->route.notes_values)
        BASE_TRY(vtabi_cursor_note_value(c, vector, err));
    return vtabi_row_get_sql_value(&c->row, c->binding->columns[vector], SQL_FORMAT_BLOB, out, err);
}

/* Returns the value of a user's column, of NAME_blob, or of one of the kinds in enum
 * vtabi_hidden_column. */
static int get_value(struct cursor *c, int column, struct model_sql_value *out,
                     struct base_err *err)
{
    const struct vtabi_table *table = c->table;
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
        if (c->route.consistency_value)
            vtabi_value_get(c->route.consistency_value, out);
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
    const struct vtabi_table *table = c->table;
    struct base_buf *image = &c->row.image;

    /* If no UPDATE can be running, the column has the times of the row's cells instead. */
    if (!table->joined) {
        base_buf_reset(image);
        BASE_TRY(model_cell_times_encode(c->binding->table, &c->row.live, image, err));
        sqlite3_result_blob64(context, image->data, image->len, SQLITE_TRANSIENT);
        return BASE_OK;
    }

    /* xUpdate turns the difference from one read of each counter into an increment. */
    if (model_table_has_counters(c->binding->table))
        for (int i = 0; i < c->binding->cell_count; i++)
            c->table->counter_reads -=
                c->outputs[c->binding->cells[i]].fetched_row_number == c->row.number;

    const int count = sqlite3_vtab_nochange(context) ? 0 : table->row_image_column;
    if (count == 0 && has_default_state(c))
        return BASE_OK;

    base_buf_reset(image);
    int rc = vtabi_row_put_state(&c->row, image, err);
    for (int column = 0; rc == BASE_OK && column < count; column++) {
        uint8_t entry[VTABI_IMAGE_ENTRY_LEN] = {0};
        struct model_sql_value value;
        if (c->outputs[column].fetched_row_number == c->row.number &&
            (rc = get_value(c, column, &value, err)) == BASE_OK)
            vtabi_image_put_entry(&value, entry);
        if (rc == BASE_OK)
            rc = base_buf_put(image, entry, sizeof entry);
    }

    sqlite3_result_blob64(context, image->data, image->len, SQLITE_TRANSIENT);
    return rc;
}

/* Results. */

/* Copies ASCII text without a NUL to `out`. Returns false for any other text. The top bit of
 * `byte | (byte - 1)` is set exactly for a NUL and for the bytes that are not ASCII. */
static inline bool copy_plain_text(struct base_slice text, char *out)
{
    typedef uint8_t bytes16 __attribute__((vector_size(16)));
    const uint64_t ones = UINT64_C(0x0101010101010101);
    uint64_t seen = 0;

    if (text.len >= sizeof(bytes16)) {
        union {
            bytes16 bytes;
            uint64_t words[2];
        } all = {{0}};
        bytes16 piece;
        const size_t last = text.len - sizeof piece;
        for (size_t at = 0;; at += sizeof piece) {
            at = at < last ? at : last;
            memcpy(&piece, text.data + at, sizeof piece);
            memcpy(out + at, &piece, sizeof piece);
            all.bytes |= piece | (piece - 1);
            if (at == last)
                break;
        }
        seen = all.words[0] | all.words[1];
    } else if (text.len >= sizeof seen) {
        const size_t last = text.len - sizeof seen;
        const uint64_t head = base_get_le64(text.data), tail = base_get_le64(text.data + last);
        base_put_le64((uint8_t *)out, head);
        base_put_le64((uint8_t *)out + last, tail);
        seen = head | (head - ones) | tail | (tail - ones);
    } else {
        for (size_t i = 0; i < text.len; i++) {
            out[i] = (char)text.data[i];
            seen |= (uint8_t)(text.data[i] | (text.data[i] - 1));
        }
    }
    return !(seen & 0x80 * ones);
}

/* Sets SQLite's result to a text, or returns false if it is not UTF-8. SQLite learns that a text
 * ends with a NUL only if it gets no length, and otherwise may reallocate it to append one. That
 * costs little beside the copy of a long text. */
__attribute__((always_inline)) static inline bool try_text_result(sqlite3_context *context,
                                                                  struct base_slice text)
{
    char copy[TERMINATED_TEXT_MAX + 1];
    const bool fits = text.len <= TERMINATED_TEXT_MAX;
    const bool is_plain = fits && copy_plain_text(text, copy);
    if (!is_plain && !base_ascii_valid(text) && !base_utf8_valid(text))
        return false;

    if (is_plain || (fits && !memchr(copy, 0, text.len))) {
        copy[text.len] = 0;
        sqlite3_result_text(context, copy, -1, SQLITE_TRANSIENT);
    } else {
        vtabi_set_text_result(context, MODEL_SQL_TEXT, text);
    }
    return true;
}

/* Implements xColumn for every column and value. The decoders below are its shorter forms. */
__attribute__((noinline)) static int result_any(struct cursor *c, sqlite3_context *context,
                                                int column)
{
    struct vtabi_table *table = c->table;
    struct model_sql_value value;
    struct base_err err;
    base_err_clear(&err);
    const int index = column - table->first_user_column;
    const struct model_column *stored =
        index >= 0 && index < table->column_count ? c->binding->columns[column] : NULL;
    if (BASE_UNLIKELY(stored && stored->type->kind == MODEL_TYPE_COUNTER))
        vtabi_txn_note_counter_read(table);

    int rc;
    if (column == table->row_key_column || column == table->hex_key_column)
        rc = vtabi_row_result_key(&c->row, context, column == table->hex_key_column, &err);
    else if (column == table->row_image_column)
        rc = result_row_image(c, context, &err);
    else if ((rc = get_value(c, column, &value, &err)) == BASE_OK &&
             (value.kind != MODEL_SQL_TEXT || !try_text_result(context, value.bytes)))
        vtabi_set_result(context, &value);
    return rc == BASE_OK ? SQLITE_OK : vtabi_report_status(&table->base, rc, &err);
}

__attribute__((noinline)) static int result_text(struct cursor *c, sqlite3_context *context,
                                                 int column, struct base_slice text)
{
    return try_text_result(context, text) ? SQLITE_OK : result_any(c, context, column);
}

/* Sets SQLite's result to the column's serialized value, which is NULL if it has no data. */
__attribute__((always_inline)) static inline int
result_serialized(struct cursor *c, sqlite3_context *context, int column, enum model_type_kind kind,
                  struct base_slice value)
{
    if (kind == MODEL_TYPE_DOUBLE && value.len == sizeof(double)) {
        const union {
            uint64_t bits;
            double real;
        } number = {base_get_be64(value.data)};
        if (__builtin_isnan(number.real))
            return result_any(c, context, column);
        sqlite3_result_double(context, number.real);
    } else if (kind == MODEL_TYPE_BIGINT && value.len == sizeof(int64_t)) {
        sqlite3_result_int64(context, (int64_t)base_get_be64(value.data));
    } else if (kind == MODEL_TYPE_INT && value.len == sizeof(int32_t)) {
        sqlite3_result_int64(context, (int32_t)base_get_be32(value.data));
    } else if (value.data) {
        return kind == MODEL_TYPE_TEXT ? result_text(c, context, column, value)
                                       : result_any(c, context, column);
    }
    return SQLITE_OK;
}

/* Decoders. */

/* Decodes a user column of a common type, wherever the row has it. */
static int result_value(struct cursor *c, sqlite3_context *context, int column)
{
    const struct model_column *stored = c->binding->columns[column];
    struct base_slice value;
    bool is_present;
    if (vtabi_row_get_value(&c->row, stored, &value, &is_present, NULL) != BASE_OK ||
        (is_present && !value.data))
        return result_any(c, context, column);
    return result_serialized(c, context, column, stored->type->kind, value);
}

/* Decodes a regular column of a common type from the encoded row. */
static int result_cell(struct cursor *c, sqlite3_context *context, int column)
{
    struct vtabi_row *row = &c->row;
    const struct model_column *stored = c->binding->columns[column];
    const struct vtabi_cell_slot *slot = &row->slots[stored->id];
    if (!vtabi_row_index_cells(row, false, stored->id))
        return result_any(c, context, column);

    if (slot->number != row->number)
        return SQLITE_OK; /* SQLite's result is NULL by default */
    if (!slot->value.data)
        return result_any(c, context, column);
    return result_serialized(c, context, column, stored->type->kind, slot->value);
}

/* Decodes the first clustering column, which is an integer, from the encoded key. */
static int result_first_integer(struct cursor *c, sqlite3_context *context, int column)
{
    const struct model_column *stored = c->binding->columns[column];
    int64_t integer;
    if (!model_ckey_first_integer(stored->type, stored->descending, c->row.live.ckey, &integer))
        return result_any(c, context, column);

    sqlite3_result_int64(context, integer);
    return SQLITE_OK;
}

struct vtabi_output *vtabi_outputs_new(const struct vtabi_table *table)
{
    const int count = table->row_key_column + 1;
    struct vtabi_output *outputs = sqlite3_malloc64((size_t)count * sizeof *outputs);
    if (!outputs)
        return NULL;
    for (int i = 0; i < count; i++)
        outputs[i] = (struct vtabi_output){.decode = result_any};

    for (int i = 0; i < table->column_count; i++) {
        const struct model_column *stored = table->binding->columns[table->first_user_column + i];
        if (!stored || table->declared[i].format != SQL_FORMAT_STANDARD ||
            vtabi_get_sql_type(table->binding, stored) != stored->type)
            continue;

        const enum model_type_kind kind = stored->type->kind;
        const bool is_integer = kind == MODEL_TYPE_BIGINT || kind == MODEL_TYPE_INT;
        struct vtabi_output *output = &outputs[table->first_user_column + i];
        if (is_integer && stored->kind == MODEL_COLUMN_CLUSTERING && stored->position == 0)
            output->decode = result_first_integer;
        else if (is_integer || kind == MODEL_TYPE_DOUBLE || kind == MODEL_TYPE_TEXT)
            output->decode = stored->kind == MODEL_COLUMN_REGULAR ? result_cell : result_value;
    }
    return outputs;
}

/* Batches. */

/* Implements xColumn for a column that has been prepared for the current batch. */
__attribute__((always_inline)) static inline int
result_in_batch(struct cursor *c, sqlite3_context *context, int column)
{
    const struct vtabi_batch_column *prepared = &c->row.batch_columns[column];
    if (prepared->integers)
        sqlite3_result_int64(context, prepared->integers[c->row.batch_at]);
    else if (prepared->values)
        return result_serialized(c, context, column, prepared->kind,
                                 prepared->values[c->row.batch_row]);
    else if (prepared->is_terminated)
        sqlite3_result_text(context, (const char *)prepared->bytes.data, -1, SQLITE_TRANSIENT);
    else
        vtabi_set_result(context, &prepared->constant);
    return SQLITE_OK;
}

/* Implements xColumn where it involves more than decoding: in a write statement, for the first row
 * of a batch, and over cassandra://. */
__attribute__((noinline)) static int result_column(struct cursor *c, sqlite3_context *context,
                                                   int column)
{
    struct vtabi_table *table = c->table;
    const int index = column - table->first_user_column;
    const bool is_hidden = index < 0 || index >= table->column_count;

    if (table->joined) {
        if (sqlite3_vtab_nochange(context) && column != table->row_image_column) {
            c->outputs[column].fetched_row_number = 0;
            return SQLITE_OK; /* UPDATE will not write it */
        }
        c->outputs[column].fetched_row_number = c->row.number;
        if (!is_hidden && !c->binding->columns[column])
            table->dropped_column_read = &table->declared[index].name;
    }
    if (is_hidden)
        return result_any(c, context, column);

    struct base_err err;
    base_err_clear(&err);
    int rc = BASE_OK;
    if (c->row.vectors.count)
        rc = vtabi_row_prepare_batch_column(&c->row, table, column, &err);
    else if (c->route.notes_values)
        rc = vtabi_cursor_note_value(c, column, &err);
    if (rc != BASE_OK)
        return vtabi_report_status(&table->base, rc, &err);

    if (c->row.vectors.count)
        return result_in_batch(c, context, column);
    if (c->row.live.values && c->outputs[column].decode != result_any)
        return result_value(c, context, column);
    return c->outputs[column].decode(c, context, column);
}

int vtabi_cursor_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column)
{
    struct cursor *c = get_cursor(cursor);
    const struct vtabi_row *row = &c->row;
    if (row->vectors.count) {
        if (column < row->batch_column_count &&
            row->batch_columns[column].number == row->vectors.number)
            return result_in_batch(c, context, column);
    } else if (!c->table->joined && !c->route.notes_values && !row->live.values) {
        return c->outputs[column].decode(c, context, column);
    }
    return result_column(c, context, column);
}
