/* Refuses the INSERTs that would silently store or return something else than they specify, because
 * SQLite passes too little to xUpdate (docs/design/sql.md). */
#include "vtab/write/write.h"

static bool is_from_changeset(struct vtabi_table *table)
{
    if (BASE_LIKELY(table->plan_count_without_changeset == table->host->plan_count))
        return false;

    /* The session extension plans a read of the table before it inserts. */
    sqlite3_stmt *insert = vtabi_find_changeset_insert(table->host->db, table->name);
    if (!insert)
        table->plan_count_without_changeset = table->host->plan_count;
    return insert && sqlite3_stmt_busy(insert);
}

/* Over cassandra://, a mirror shows a table without a stored definition in CQL's order of columns,
 * which need not be that of its CREATE statement. */
static int check_order_is_known(struct vtabi_write *w)
{
    const struct vtabi_table *table = w->table;
    if (!table->is_mirrored || !table->attached || table->column_count == 1 ||
        vtabi_site_can(table->site, VTABI_ORDER_COLUMNS) ||
        model_table_has_column_order(w->schema) || !(w->insert_flags & VTABI_INSERT_BY_POSITION))
        return BASE_OK;

    return base_err_set(w->err, BASE_E_INVALID,
                        "the cluster does not store the order of the columns of %s; list them in "
                        "the INSERT",
                        table->name);
}

int vtabi_check_insert(struct vtabi_write *w)
{
    BASE_TRY(vtabi_find_named_columns(w));
    w->is_from_changeset = is_from_changeset(w->table);
    return check_order_is_known(w);
}

/* The row as the INSERT has built it, and the one that it overwrites, which is read on demand. */
struct versions {
    struct vtabi_row new, old;
    bool is_blind, has_read, exists;
};

/* Sets *is_kept if the column has a value that the INSERT does not replace unless it names it. */
static int find_kept_value(struct vtabi_write *w, struct versions *rows,
                           const struct model_column *c, bool *is_kept)
{
    struct base_slice value;
    *is_kept = false;
    if (model_column_is_key(c) || (c->kind == MODEL_COLUMN_REGULAR && !rows->is_blind))
        return BASE_OK;

    /* A new row shares the static values of its partition. */
    const bool is_static = c->kind == MODEL_COLUMN_STATIC;
    if (is_static || !rows->has_read) {
        vtabi_close_probe(w);
        vtabi_row_invalidate(&rows->old);
        BASE_TRY(vtabi_probe(w, rows->new.live.pkey,
                             is_static ? (struct base_slice){0} : rows->new.live.ckey, 0,
                             &rows->old.live, &rows->exists));
        rows->has_read = !is_static;
    }
    return rows->exists ? vtabi_row_get_value(&rows->old, c, &value, is_kept, w->err) : BASE_OK;
}

static bool is_same_value(const struct model_sql_value *a, const struct model_sql_value *b)
{
    const bool are_numbers = (a->kind == MODEL_SQL_INTEGER || a->kind == MODEL_SQL_REAL) &&
                             (b->kind == MODEL_SQL_INTEGER || b->kind == MODEL_SQL_REAL);
    if (are_numbers)
        return (a->kind == MODEL_SQL_REAL ? a->real : (long double)a->integer) ==
               (b->kind == MODEL_SQL_REAL ? b->real : (long double)b->integer);
    return (a->kind == MODEL_SQL_JSON ? MODEL_SQL_TEXT : a->kind) ==
               (b->kind == MODEL_SQL_JSON ? MODEL_SQL_TEXT : b->kind) &&
           (a->kind == MODEL_SQL_NULL || base_slice_equal(a->bytes, b->bytes));
}

/* Removes the zeros at the end of a time's fraction, which many hosts always write in full. */
static void trim_fraction(struct model_sql_value *time)
{
    struct base_slice *text = &time->bytes;
    const uint8_t *point = time->kind == MODEL_SQL_TEXT ? memchr(text->data, '.', text->len) : NULL;
    while (point && text->data + text->len > point && strchr("0.", text->data[text->len - 1]))
        text->len--;
}

/* SQLite evaluates RETURNING on the values as supplied. Returns INVALID if the column will read as
 * something else. */
static int check_returned_value(struct vtabi_write *w, struct versions *rows, int column)
{
    const int index = column - w->table->first_user_column;
    const struct model_column *c = vtabi_write_get_column(w, column);
    struct model_sql_value supplied, stored = {.kind = MODEL_SQL_NULL};
    bool is_kept = c->type->kind == MODEL_TYPE_COUNTER;
    vtabi_value_get(w->argv[column], &supplied);

    if (!is_kept)
        BASE_TRY(vtabi_row_get_sql_value(&rows->new, c, w->table->declared[index].format, &stored,
                                         w->err));
    if (!is_kept && w->naming[index] != VTABI_NAMED && stored.kind == MODEL_SQL_NULL)
        BASE_TRY(find_kept_value(w, rows, c, &is_kept));
    const enum model_type_kind kind = vtabi_get_sql_type(w->binding, c)->kind;
    if (kind == MODEL_TYPE_TIMESTAMP || kind == MODEL_TYPE_TIME) {
        trim_fraction(&supplied);
        trim_fraction(&stored);
    }
    if (!is_kept && is_same_value(&supplied, &stored))
        return BASE_OK;

    return base_err_set(w->err, BASE_E_INVALID,
                        "RETURNING cannot show %s of a virtual table's column: supply the value%s, "
                        "or SELECT it after the INSERT",
                        is_kept                           ? "the existing value"
                        : supplied.kind == MODEL_SQL_NULL ? "the default"
                                                          : "the converted value",
                        is_kept || supplied.kind == MODEL_SQL_NULL ? "" : " as the column reads");
}

/* Returns INVALID if the result depends on whether the INSERT names the column. */
static int check_doubt(struct vtabi_write *w, struct versions *rows, int column)
{
    bool matters = w->table->declared[column - w->table->first_user_column].default_value.kind !=
                   SQL_DEFAULT_NONE;
    if (!matters)
        BASE_TRY(find_kept_value(w, rows, vtabi_write_get_column(w, column), &matters));
    if (!matters)
        return BASE_OK;
    return base_err_set(w->err, BASE_E_INVALID,
                        "SQLite does not report which INSERT of a trigger is running, and only "
                        "some name this column; name it in all of them, or use UPDATE");
}

static int check_columns(struct vtabi_write *w, struct versions *rows, struct base_slice returning)
{
    const struct vtabi_table *table = w->table;
    for (int i = 0; i < table->column_count; i++) {
        const int column = table->first_user_column + i;
        int rc = BASE_OK;
        if (!vtabi_write_get_column(w, column))
            continue;
        if (w->naming[i] == VTABI_IN_DOUBT)
            rc = check_doubt(w, rows, column);
        if (rc == BASE_OK && vtabi_may_return_column(returning, vtabi_column_name(table, column),
                                                     !table->declared[i].is_hidden))
            rc = check_returned_value(w, rows, column);
        if (rc != BASE_OK)
            return vtabi_wrap_write_error(w, column, rc);
    }
    return BASE_OK;
}

/* Returns INVALID if RETURNING has a hidden column of which SQLite does not know the value. */
static int check_hidden_columns(const struct vtabi_write *w, struct base_slice returning)
{
    const struct vtabi_table *table = w->table;
    const int *ttl = table->hidden[VTABI_TTL], *writetime = table->hidden[VTABI_WRITETIME];
    const struct {
        const char *name;
        int column;
        bool is_null; /* the column will read as NULL */
    } all[] = {{"ringlet_ttl", ttl[0], w->expires_s == MODEL_EXPIRY_NEVER},
               {"ttl", ttl[1], w->expires_s == MODEL_EXPIRY_NEVER},
               {"ringlet_writetime", writetime[0], false},
               {"writetime", writetime[1], false},
               {"ringlet_key", table->row_key_column, false},
               {"ringlet_key_hex", table->hex_key_column, false},
               {"ringlet_row_image", table->row_image_column, false}};

    for (size_t i = 0; i < BASE_COUNT(all); i++)
        if (all[i].column >= 0 &&
            (sqlite3_value_type(w->argv[all[i].column]) == SQLITE_NULL) != all[i].is_null &&
            vtabi_may_return_column(returning, base_slice_str(all[i].name), false))
            return base_err_set(w->err, BASE_E_INVALID,
                                "%s.%s: RETURNING cannot show it; SELECT it after the INSERT",
                                table->name, all[i].name);
    return BASE_OK;
}

int vtabi_check_built_row(struct vtabi_write *w, bool is_blind)
{
    const struct vtabi_writer *b = w->writer;
    const struct base_slice returning =
        b->columns.has_results ? vtabi_write_get_statement(w)->returning : (struct base_slice){0};
    if (BASE_LIKELY(!returning.len && !w->may_be_in_doubt))
        return BASE_OK;

    struct versions rows = {.is_blind = is_blind};
    BASE_TRY(check_hidden_columns(w, returning));
    BASE_TRY(vtabi_row_init(&rows.new, w->binding));
    int rc = vtabi_row_init(&rows.old, w->binding);
    if (rc == BASE_OK) {
        rows.new.live = (struct model_live_row){.pkey = base_buf_view(&b->pkey),
                                                .ckey = base_buf_view(&b->ckey),
                                                .row = base_buf_view(&b->row),
                                                .static_row = base_buf_view(&b->static_row)};
        vtabi_row_invalidate(&rows.new);
        rc = check_columns(w, &rows, returning);
        vtabi_close_probe(w);
        vtabi_row_fini(&rows.old);
    }
    vtabi_row_fini(&rows.new);
    return rc;
}
