/* Builds the rows and cells of a write from xUpdate's arguments (update.c).
 *
 * A declared index is a column's position in the table as it is declared to SQLite.
 *
 * A non-frozen collection or UDT is stored as one cell per element, but appears to SQL as one
 * serialized value (model/row/multicell.h converts both ways). An assignment replaces the whole
 * value: as in Cassandra, it writes a tombstone one microsecond earlier and then the elements. An
 * empty collection is the same as NULL, so a NOT NULL column refuses it.
 *
 * For a counter, `SET hits = hits + 1` must add one regardless of concurrent increments, but SQLite
 * passes only the result of the expression. Therefore the scan passes on the counter values that it
 * read (vtabi_row_put_state()), and the write is an increment by the difference. Assigning a
 * constant likewise adds the difference between that constant and the value that was read. */
#include "vtab/write/write.h"

#include "model/row/cell_times.h"
#include "model/row/index_terms.h"
#include "model/row/multicell.h"
#include "model/row/row.h"
#include "model/sql/column.h"
#include "vtab/schema/owned.h"

/* Expiry. */

int64_t vtabi_write_get_now_s(struct vtabi_write *w)
{
    if (w->now_s == 0)
        w->now_s = node_now_s(w->table->site->node);
    return w->now_s;
}

/* Returns the TTL to store with an expiry time, or 0 for none. An inherited time may have passed
 * since the scan. It is still written, so that the value does not outlive its row. */
static int32_t get_ttl(struct vtabi_write *w, int64_t expires_s)
{
    return expires_s == MODEL_EXPIRY_NEVER ? 0 : model_get_ttl(expires_s, vtabi_write_get_now_s(w));
}

static void set_cell_expiry(struct vtabi_write *w, struct model_cell *cell, int64_t expires_s)
{
    cell->ttl = get_ttl(w, expires_s);
    cell->local_s = cell->ttl ? expires_s : 0;
    cell->flags = cell->ttl ? MODEL_CELL_EXPIRING : 0;
}

static int fail_unknown_expiry(const struct vtabi_write *w)
{
    return base_err_set(w->err, BASE_E_INVALID,
                        "CQL does not report when this row expires, because it has no value with a "
                        "known TTL: also SET ringlet_ttl to its lifetime in seconds, or to 0 to "
                        "keep it");
}

/* Tombstones. */

/* Writes a tombstone for the column, with the timestamp `ts`. */
static int put_tombstone(struct vtabi_write *w, struct model_row_builder *row,
                         const struct model_column *c, int64_t ts)
{
    struct model_cell cell = {.column = c->id, .ts = ts, .local_s = vtabi_write_get_now_s(w)};
    cell.flags = model_type_is_multicell(c->type) ? MODEL_CELL_COMPLEX_DELETION : MODEL_CELL_DEAD;
    return model_row_put_cell(row, &cell);
}

/* Collections. */

/* Writes one cell per element. List positions come from the node's clock, regardless of the write's
 * timestamp, so that later appends and prepends land at the right end. Adds the number of
 * cells to *count. */
static int put_elements(const struct vtabi_write *w, struct model_row_builder *row,
                        struct model_cell_splitter *it, const struct model_cell *prototype,
                        size_t *count)
{
    enum { TICKS_PER_US = 10 };
    bool is_list = it->type->kind == MODEL_TYPE_LIST, end = false;
    uint8_t node[8];
    int64_t ticks = 0;

    if (is_list)
        node_random(node, sizeof node);
    for (;; ticks++, ++*count) {
        struct model_cell cell = *prototype;
        struct base_uuid position;

        if (is_list && ticks % TICKS_PER_US == 0)
            ticks = node_table_timestamp(w->table->site->node, w->schema->id) * TICKS_PER_US;
        if (is_list)
            position = model_list_position(ticks, node);

        BASE_TRY(model_cell_splitter_next(it, is_list ? &position : NULL, &cell, &end, w->err));
        if (end)
            return BASE_OK;
        BASE_TRY(model_row_put_cell(row, &cell));
    }
}

/* Replaces a collection with the serialized value of `whole`, which also supplies the timestamp and
 * the expiry of the elements. */
static int put_collection(struct vtabi_write *w, struct model_row_builder *row,
                          const struct model_column *column, struct model_cell whole)
{
    struct model_cell_splitter it = {0};
    size_t count = 0;
    int rc = put_tombstone(w, row, column, w->ts - 1);
    if (rc == BASE_OK)
        rc = model_cell_splitter_begin(&it, column->type, whole.value, w->err);
    whole.value = (struct base_slice){0};
    if (rc == BASE_OK)
        rc = put_elements(w, row, &it, &whole, &count);
    model_cell_splitter_fini(&it);

    /* This is no constraint error, because OR IGNORE must not skip a row that SQLite would
     * store. */
    if (rc == BASE_OK && count == 0 && vtabi_get_declaration(w->table, column)->is_not_null)
        return base_err_set(w->err, BASE_E_INVALID,
                            "an empty value is stored as NULL, but the column is NOT NULL; declare "
                            "it as FROZEN<…>, or without NOT NULL");
    return rc;
}

/* Copies the live cells of a column from w->old, with the write's timestamp. If the statement sets
 * ttl, the cells take the row's new expiry time, except that static cells, which other rows share,
 * never take an earlier one. Otherwise they keep theirs. Returns CORRUPT, NOMEM or LIMIT. */
static int copy_cells(struct vtabi_write *w, struct model_row_builder *row,
                      const struct model_column *column, bool *wrote)
{
    const struct model_live_row *old = &w->old->live;
    const bool is_static = column->kind == MODEL_COLUMN_STATIC;
    bool needs_deletion = model_type_is_multicell(column->type); /* as in an assignment */
    struct model_row head;
    struct model_cell cell;
    int n;

    if (!model_row_decode(is_static ? old->static_row : old->row, &head))
        return BASE_E_CORRUPT;

    struct model_cells it = model_cells_begin(&head);
    while ((n = model_cells_next(&it, &cell)) > 0 && cell.column <= column->id) {
        if (cell.column < column->id ||
            cell.flags & (MODEL_CELL_DEAD | MODEL_CELL_COMPLEX_DELETION))
            continue;

        if (needs_deletion)
            BASE_TRY(put_tombstone(w, row, column, w->ts - 1));
        needs_deletion = false;

        const bool lives_longer =
            !(cell.flags & MODEL_CELL_EXPIRING) || cell.local_s > w->expires_s;
        if (is_static && old->ckey.len ? !lives_longer : w->has_ttl || lives_longer)
            set_cell_expiry(w, &cell, w->expires_s);

        cell.ts = w->ts;
        *wrote = true;
        BASE_TRY(model_row_put_cell(row, &cell));
    }
    return n < 0 ? BASE_E_CORRUPT : BASE_OK;
}

/* Counters. */

/* Returns the value that the statement read from a counter: 0 for NULL, and in an INSERT. */
static uint64_t get_old_counter_value(const struct vtabi_write *w, int column)
{
    for (int i = 0; i < w->binding->cell_count && w->state.len; i++)
        if (w->binding->cells[i] == column)
            return base_get_be64(w->state.data + (size_t)i * sizeof(int64_t));
    return 0;
}

/* Subtracts from *increment what the statement's earlier rows have already added to a static
 * counter. All rows of a partition share that counter, and SQLite computes each row's new value
 * from the same old one. Without this, `SET s = s + 1` on three rows would add 3, whereas SQL
 * requires the value of the last row. Does nothing for other counters. Returns NOMEM on failure. */
static int deduct_earlier_increments(struct vtabi_write *w, int column, uint64_t *increment)
{
    if (w->insert || vtabi_write_get_column(w, column)->kind != MODEL_COLUMN_STATIC)
        return BASE_OK;
    uint64_t *added = vtabi_key_set_get_value(&w->table->static_increments, w->old_pkey, column);
    if (!added)
        return BASE_E_NOMEM;
    *increment -= *added;
    *added += *increment;
    return BASE_OK;
}

int vtabi_check_counter_insert(struct vtabi_write *w)
{
    const struct vtabi_table *table = w->table;
    const struct vtabi_binding *binding = w->binding;
    if (!model_table_has_counters(binding->table))
        return BASE_OK;
    if (w->conflict != SQLITE_ABORT || w->insert_flags & VTABI_INSERT_OR_ABORT)
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s: INSERT OR … is not supported on counter tables; a plain INSERT "
                            "adds to the current value",
                            table->name);

    for (int i = 0; i < binding->cell_count; i++)
        if (!vtabi_is_new_value_null(w, binding->cells[i]))
            return BASE_OK;
    return base_err_set(w->err, BASE_E_INVALID,
                        "%s: a row of a counter table requires at least one non-NULL counter value",
                        table->name);
}

/* Rows. */

/* Returns true if the statement gives the column a value. In UPDATE ... FROM, older versions of
 * SQLite pass every column as if SET had assigned it. The value is then compared with `w->image`, a
 * digest of what the scan read, and counts as assigned only if it differs. */
bool vtabi_is_assigned(const struct vtabi_write *w, int column)
{
    struct model_sql_value value;
    if (w->insert)
        return true;
    if (sqlite3_value_nochange(w->argv[column]))
        return false;
    if (BASE_LIKELY(w->image.len == 0))
        return true;
    vtabi_value_get(w->argv[column], &value);
    const bool differs = !vtabi_image_matches(w->image, column, &value);
    /* A column that has differed in one row is in the SET list, and so is assigned in all rows. */
    uint64_t *has_differed =
        vtabi_key_set_get_value(&w->table->updated_keys, BASE_SLICE_LIT(""), column);
    if (has_differed)
        *has_differed |= differs;
    return has_differed ? *has_differed : differs;
}

/* Returns INVALID if the statement gives a value to a hidden column that a vector adds. */
static int check_no_search_column_assigned(const struct vtabi_write *w)
{
    const struct vtabi_table *table = w->table;
    for (int i = table->hidden[VTABI_K][0]; i >= 0 && i < table->row_image_column; i++)
        if ((i < table->first_user_column || i >= table->first_user_column + table->column_count) &&
            (w->insert ? sqlite3_value_type(w->argv[i]) != SQLITE_NULL : vtabi_is_assigned(w, i)))
            return base_err_set(w->err, BASE_E_INVALID,
                                "%s: the hidden columns distance, k, search_effort and NAME_blob "
                                "cannot be written; the vector column itself accepts a BLOB",
                                table->name);
    return BASE_OK;
}

int vtabi_check_assignable(const struct vtabi_write *w)
{
    for (int i = 0; i < w->table->column_count; i++) {
        int column = i + w->table->first_user_column;
        if (!w->binding->columns[column] && vtabi_is_assigned(w, column) &&
            sqlite3_value_type(w->argv[column]) != SQLITE_NULL)
            return vtabi_wrap_write_error(
                w, column, base_err_set(w->err, BASE_E_INVALID, "the column was dropped"));
    }
    return check_no_search_column_assigned(w);
}

bool vtabi_takes_default(struct vtabi_write *w, int column)
{
    const struct vtabi_table *table = w->table;
    if (w->conflict == SQLITE_REPLACE &&
        (table->declared[column - table->first_user_column].is_not_null ||
         model_check_is_not_null(vtabi_write_get_column(w, column))))
        return true;

    return w->insert && w->naming[column - table->first_user_column] != VTABI_NAMED &&
           !(w->has_static_values &&
             vtabi_write_get_column(w, column)->kind == MODEL_COLUMN_STATIC);
}

int vtabi_prepare_defaults(struct vtabi_write *w)
{
    for (int i = 0; i < w->table->column_count; i++) {
        struct sql_default *clause = &w->table->declared[i].default_value;
        const int column = w->table->first_user_column + i;
        if (BASE_LIKELY(!sql_default_varies_by_row(clause->kind)) ||
            !vtabi_write_get_column(w, column))
            continue;

        if (clause->kind == SQL_DEFAULT_UUID)
            base_uuid_print(vtabi_make_random_uuid(), clause->uuid);
        else if (clause->kind == SQL_DEFAULT_TIMEUUID)
            base_uuid_print(vtabi_make_timeuuid(w->table->host, NULL), clause->uuid);
        else if (vtabi_is_assigned(w, column) && vtabi_is_new_value_null(w, column) &&
                 vtabi_takes_default(w, column))
            return vtabi_wrap_write_error(
                w, column,
                base_err_set(w->err, BASE_E_INVALID,
                             "a partitioned table no longer evaluates this DEFAULT expression; "
                             "supply a value, or use an ordinary table"));
    }
    return BASE_OK;
}

void vtabi_get_new_value(struct vtabi_write *w, int column, struct model_sql_value *out)
{
    const struct sql_declared_column *declared =
        &w->table->declared[column - w->table->first_user_column];
    sqlite3_value *in = w->argv[column];
    if (declared->format == SQL_FORMAT_NUMBER)
        vtabi_value_get_numeric(in, out);
    else
        vtabi_value_get(in, out);

    /* Comparisons convert a REAL to SQLite's text, so a write must store that text too. */
    if (out->kind == MODEL_SQL_REAL && vtabi_write_get_column(w, column) &&
        model_type_is_textual(vtabi_write_get_column(w, column)->type))
        *out = (struct model_sql_value){.kind = MODEL_SQL_TEXT, .bytes = vtabi_value_get_text(in)};

    /* A CSV file has an empty field for NULL, which an import passes as empty text. */
    if (out->kind == MODEL_SQL_TEXT && out->bytes.len == 0 && w->insert &&
        !model_type_is_textual(vtabi_write_get_column(w, column)->type))
        out->kind = MODEL_SQL_NULL;
    if (BASE_LIKELY(out->kind != MODEL_SQL_NULL))
        return;
    if (declared->default_value.kind != SQL_DEFAULT_NONE && vtabi_takes_default(w, column))
        sql_default_evaluate(&declared->default_value, node_wall_us() / 1000000, &w->current_time,
                             out);
}

bool vtabi_is_new_value_null(struct vtabi_write *w, int column)
{
    const int type = sqlite3_value_type(w->argv[column]);
    if (type != SQLITE_NULL && (type != SQLITE_TEXT || !w->insert ||
                                model_type_is_textual(vtabi_write_get_column(w, column)->type)))
        return false;

    struct model_sql_value value;
    vtabi_get_new_value(w, column, &value);
    return value.kind == MODEL_SQL_NULL;
}

static int serialize(struct vtabi_write *w, int column, const struct model_sql_value *value)
{
    static const struct model_sql_value zero = {.kind = MODEL_SQL_INTEGER};
    const struct model_type *type =
        vtabi_get_sql_type(w->binding, vtabi_write_get_column(w, column));
    const enum sql_format format = w->table->declared[column - w->table->first_user_column].format;

    if (type->kind == MODEL_TYPE_DOUBLE && value->kind == MODEL_SQL_INTEGER &&
        format == SQL_FORMAT_NUMBER && (__int128)(double)value->integer != value->integer)
        return base_err_set(w->err, BASE_E_INVALID,
                            "NUMERIC is stored as a double, which would round %lld: declare the "
                            "column as INTEGER, or as DECIMAL without a size",
                            (long long)value->integer);

    /* NUMERIC returns -0.0 as the integer 0, so it must not be another key. */
    if (format == SQL_FORMAT_NUMBER && value->kind == MODEL_SQL_REAL && value->real == 0)
        value = &zero;

    struct base_buf *out = &w->writer->value;
    const size_t start = out->len;
    BASE_TRY(
        model_sql_convert(type, value, vtabi_get_value_check(w->binding, format), out, w->err));
    if (model_column_is_key(vtabi_write_get_column(w, column)))
        BASE_TRY(model_sql_check_key(type, value, w->err));

    if (format != SQL_FORMAT_BLOB || value->kind == MODEL_SQL_BLOB)
        return BASE_OK;
    /* JSON must not store an infinity, because the BLOB that is read could not be written. */
    return model_nearest_check(MODEL_METRIC_EUCLIDEAN, type->dimension,
                               base_slice(out->data + start, out->len - start), w->err);
}

int vtabi_serialize_new_value(struct vtabi_write *w, int column,
                              const struct model_sql_value *value)
{
    const int rc = serialize(w, column, value);
    w->has_bad_value = rc == BASE_E_INVALID;
    return rc;
}

int vtabi_wrap_write_error(const struct vtabi_write *w, int column, int rc)
{
    return base_err_wrap(w->err, rc, "%s.%.*s", w->table->name,
                         BASE_SLICE_ARG(vtabi_column_name(w->table, column)));
}

/* Adds a serialized value of the column `c` to a row, with the write's timestamp and expiry time.
 * Returns INVALID if the latter is unknown. */
static int put_value(struct vtabi_write *w, struct model_row_builder *row,
                     const struct model_column *c, struct base_slice value)
{
    const int64_t expires_s = c->kind == MODEL_COLUMN_STATIC ? w->static_expires_s : w->expires_s;
    const bool is_multicell = model_type_is_multicell(c->type);
    if (expires_s == MODEL_EXPIRY_NEVER && !is_multicell)
        return model_row_put_value(row, c->id, value);
    if (expires_s == MODEL_EXPIRY_UNKNOWN)
        return fail_unknown_expiry(w);
    struct model_cell cell = {.column = c->id, .ts = w->ts, .value = value};
    set_cell_expiry(w, &cell, expires_s);
    if (is_multicell)
        return put_collection(w, row, c, cell);
    return model_row_put_cell(row, &cell);
}

/* Writes the increment that changes a counter from the value that the statement read to `count`. */
static int put_counter(struct vtabi_write *w, struct model_row_builder *row, int column,
                       uint64_t count, bool *wrote)
{
    struct base_buf *value = &w->writer->value;
    uint8_t host[16];

    uint64_t increment = count - get_old_counter_value(w, column);
    int rc = deduct_earlier_increments(w, column, &increment);
    /* An increment of 0 is normally skipped. But a counter that was NULL also reads as 0 here, and
     * only a write turns it into 0. It is therefore written for an INSERT or an assignment of 0. */
    const bool may_create = w->insert || (count == 0 && vtabi_is_assigned(w, column));
    if (rc != BASE_OK || (increment == 0 && !may_create))
        return rc;

    node_random(host, sizeof host);
    base_buf_reset(value);
    rc = model_counter_put(host, 1, (int64_t)increment, value);

    const struct model_cell cell = {.column = vtabi_write_get_column(w, column)->id,
                                    .ts = w->ts,
                                    .flags = MODEL_CELL_COUNTER,
                                    .value = base_buf_view(value)};
    *wrote = true;
    BASE_TRY(rc);
    return model_row_put_cell(row, &cell);
}

/* Returns true if the NULL that an INSERT has for the column needs a tombstone. It does not if the
 * row is new or is replaced as a whole. For a counter, NULL means no increment. */
static bool clears_column(const struct vtabi_write *w, int column)
{
    const struct model_column *c = vtabi_write_get_column(w, column);
    return w->naming[column - w->table->first_user_column] == VTABI_NAMED &&
           c->type->kind != MODEL_TYPE_COUNTER &&
           (c->kind == MODEL_COLUMN_STATIC || !(w->needs_absence || w->conflict == SQLITE_REPLACE));
}

/* Writes one column if the statement assigns it. Sets *wrote if it wrote something. */
static int put_column(struct vtabi_write *w, struct model_row_builder *row, int column, bool *wrote)
{
    const struct model_column *c = vtabi_write_get_column(w, column);
    struct model_sql_value sql;
    struct base_slice value = {0};
    uint8_t scratch[sizeof(uint64_t)];
    const bool is_counter = c->type->kind == MODEL_TYPE_COUNTER;

    /* In UPDATE ... FROM, a counter that is assigned its old value looks unassigned. If it is
     * static, earlier rows of the partition may have changed it, and this row must then change it
     * back. In all other cases put_counter() finds an increment of 0 and writes nothing. */
    if (!vtabi_is_assigned(w, column)) {
        if (!is_counter || sqlite3_value_nochange(w->argv[column]))
            return BASE_OK;
        return put_counter(w, row, column, get_old_counter_value(w, column), wrote);
    }

    if (vtabi_value_serialize_quick(w->argv[column], vtabi_get_sql_type(w->binding, c), scratch,
                                    &value)) {
        *wrote = true;
        const int rc = put_value(w, row, c, value);
        return rc == BASE_OK ? rc : vtabi_wrap_write_error(w, column, rc);
    }

    base_buf_reset(&w->writer->value);
    vtabi_get_new_value(w, column, &sql);
    if (sql.kind == MODEL_SQL_NULL && w->insert && !clears_column(w, column))
        return BASE_OK;
    if (sql.kind != MODEL_SQL_NULL) {
        int rc = vtabi_serialize_new_value(w, column, &sql);
        if (rc != BASE_OK)
            return vtabi_wrap_write_error(w, column, rc);
        value = base_buf_view(&w->writer->value);
    }

    if (is_counter && sql.kind != MODEL_SQL_NULL)
        return put_counter(w, row, column, base_get_be64(value.data), wrote);
    if (is_counter)
        return vtabi_wrap_write_error(
            w, column,
            base_err_set(w->err, BASE_E_INVALID,
                         "cannot set a counter to NULL, because it would ignore later increments: "
                         "set it to 0, or add to coalesce(counter, 0)"));

    *wrote = true;
    const int rc =
        sql.kind == MODEL_SQL_NULL ? put_tombstone(w, row, c, w->ts) : put_value(w, row, c, value);
    return rc == BASE_OK ? rc : vtabi_wrap_write_error(w, column, rc);
}

/* Writes the assigned columns of one kind, regular or static. */
static int put_columns(struct vtabi_write *w, struct model_row_builder *row,
                       enum model_column_kind kind, bool *wrote)
{
    for (int i = 0; i < w->binding->cell_count; i++)
        if (vtabi_write_get_column(w, w->binding->cells[i])->kind == kind)
            BASE_TRY(put_column(w, row, w->binding->cells[i], wrote));
    return BASE_OK;
}

/* Writes all columns of one kind. Those that the statement does not assign are copied
 * from w->old, even if they were added after the virtual table was declared. */
static int put_all_columns(struct vtabi_write *w, struct model_row_builder *row,
                           enum model_column_kind kind, bool *wrote)
{
    for (uint32_t id = 0; id < w->binding->id_count; id++) {
        const struct model_column *c = model_table_column_by_id(w->schema, id);
        const int column = w->binding->declared_by_id[id];
        if (!c || c->kind != kind)
            continue;

        if (column >= 0 && vtabi_is_assigned(w, column))
            BASE_TRY(put_column(w, row, column, wrote));
        else
            BASE_TRY(copy_cells(w, row, c, wrote));
    }
    return BASE_OK;
}

static int put_row_marker(struct vtabi_write *w, struct model_row_builder *row)
{
    if (w->expires_s == MODEL_EXPIRY_UNKNOWN)
        return base_err_wrap(w->err, fail_unknown_expiry(w), "%s", w->table->name);
    return model_row_put_liveness(row, get_ttl(w, w->expires_s), w->expires_s);
}

/* Returns true if the UPDATE sets ttl and may thereby change the expiry of unassigned static
 * values. Permanent ones can change only if the partition has no rows. */
static bool renews_static_row(const struct vtabi_write *w)
{
    const struct model_live_row *old = w->old && w->has_ttl ? &w->old->live : NULL;
    return old && old->static_row.len &&
           (!old->ckey.len || old->static_row.data[0] & MODEL_ROW_MORTAL);
}

int vtabi_build_static_row(struct vtabi_write *w, bool *wrote)
{
    struct model_row_builder row;
    *wrote = false;
    base_buf_reset(&w->writer->static_row);
    if (!w->binding->has_static)
        return BASE_OK;
    BASE_TRY(model_row_begin(&row, &w->writer->static_row, w->ts));
    if (renews_static_row(w))
        BASE_TRY(put_all_columns(w, &row, MODEL_COLUMN_STATIC, wrote));
    else
        BASE_TRY(put_columns(w, &row, MODEL_COLUMN_STATIC, wrote));
    model_row_end(&row);
    BASE_TRY(model_index_check_row(w->schema, base_buf_view(&w->writer->static_row), w->err));
    if (!*wrote)
        base_buf_reset(&w->writer->static_row);
    return BASE_OK;
}

int vtabi_build_row(struct vtabi_write *w, enum vtabi_extent extent, bool *wrote)
{
    const bool is_whole = extent != VTABI_ASSIGNED_COLUMNS;
    struct model_row_builder row;
    *wrote = is_whole;

    base_buf_reset(&w->writer->row);
    BASE_TRY(model_row_begin(&row, &w->writer->row, w->ts));
    if (is_whole && !model_table_has_counters(w->schema))
        BASE_TRY(put_row_marker(w, &row));
    if (extent == VTABI_REPLACING_ROW)
        BASE_TRY(model_row_put_deletion(
            &row, (struct model_deletion){w->ts - 1, vtabi_write_get_now_s(w)}));
    if (w->writer->originals.len)
        BASE_TRY(model_row_put_originals(&row, base_buf_view(&w->writer->originals)));

    if (is_whole && w->old)
        BASE_TRY(put_all_columns(w, &row, MODEL_COLUMN_REGULAR, wrote));
    else
        BASE_TRY(put_columns(w, &row, MODEL_COLUMN_REGULAR, wrote));

    model_row_end(&row);
    BASE_TRY(model_index_check_row(w->schema, base_buf_view(&w->writer->row), w->err));
    if (!*wrote)
        base_buf_reset(&w->writer->row);
    return BASE_OK;
}

int vtabi_build_row_deletion(struct vtabi_write *w)
{
    struct model_row_builder row;
    base_buf_reset(&w->writer->row);
    base_buf_reset(&w->writer->static_row);
    BASE_TRY(model_row_begin(&row, &w->writer->row, w->ts));
    BASE_TRY(
        model_row_put_deletion(&row, (struct model_deletion){w->ts, vtabi_write_get_now_s(w)}));
    model_row_end(&row);
    return BASE_OK;
}

int vtabi_build_static_deletion(struct vtabi_write *w)
{
    struct model_row_builder row;
    base_buf_reset(&w->writer->row);
    base_buf_reset(&w->writer->static_row);
    BASE_TRY(model_row_begin(&row, &w->writer->static_row, w->ts));
    for (size_t i = 0; i < w->schema->column_count; i++) {
        const struct model_column *c = &w->schema->columns[w->schema->columns_by_id[i]];
        if (c->kind == MODEL_COLUMN_STATIC)
            BASE_TRY(put_tombstone(w, &row, c, w->ts));
    }
    model_row_end(&row);
    return BASE_OK;
}
