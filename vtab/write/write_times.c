/* Chooses the timestamp and the expiry times of a write, from the hidden columns writetime and ttl,
 * the existing row and the table's default (docs/design/sql.md). */
#include "vtab/write/write.h"

sqlite3_value *vtabi_get_hidden_value(const struct vtabi_write *w, enum vtabi_hidden_column kind)
{
    for (int i = VTABI_HIDDEN_NAMES - 1; w->argv && i >= 0; i--) {
        const int column = w->table->hidden[kind][i];
        if (column >= 0 && (w->insert ? sqlite3_value_type(w->argv[column]) != SQLITE_NULL
                                      : vtabi_is_assigned(w, column)))
            return w->argv[column];
    }
    return NULL;
}

/* Converts a value by the rules of a bigint column. Returns false if it is not an integer. */
static bool get_integer(sqlite3_value *value, int64_t *out)
{
    struct model_sql_value number;
    vtabi_value_get_numeric(value, &number);
    *out = number.kind == MODEL_SQL_INTEGER ? number.integer : 0;
    return number.kind == MODEL_SQL_INTEGER;
}

/* Returns the expiry time for a TTL in seconds, of which 0 means none. */
static int64_t compute_expiry(struct vtabi_write *w, int64_t ttl)
{
    return ttl ? vtabi_write_get_now_s(w) + ttl : MODEL_EXPIRY_NEVER;
}

/* Sets the write's expiry times to those of the existing row and its static row. */
static int inherit_expiry(struct vtabi_write *w)
{
    int64_t writetime_us;
    if (w->old)
        return model_row_get_times(w->old->live.row, &w->expires_s, &writetime_us) &&
                       model_row_get_times(w->old->live.static_row, &w->static_expires_s,
                                           &writetime_us)
                   ? BASE_OK
                   : base_err_set(w->err, BASE_E_CORRUPT, "%s: corrupt row", w->table->name);
    w->expires_s = (int64_t)base_get_be64(w->state.data);
    w->static_expires_s = (int64_t)base_get_be64(w->state.data + sizeof(int64_t));
    return BASE_OK;
}

/* Sets the write's expiry times from the hidden column. Without it, an UPDATE keeps those that
 * exist, and the table's default applies to the rest. */
static int set_expiry(struct vtabi_write *w)
{
    sqlite3_value *value = vtabi_get_hidden_value(w, VTABI_TTL);
    int64_t ttl = value ? 0 : w->schema->options.default_time_to_live_s;
    if (w->insert_flags & VTABI_INSERT_SELECTS_TTL) /* NULL is what a permanent row reads as */
        ttl = 0;

    w->has_bad_value = value && sqlite3_value_type(value) != SQLITE_NULL &&
                       (!get_integer(value, &ttl) || ttl < 0 || ttl > MODEL_TTL_MAX);
    if (w->has_bad_value)
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s.ttl: must be a whole number of seconds between 0 and %d",
                            w->table->name, MODEL_TTL_MAX);

    const int64_t expires_s = compute_expiry(w, ttl);
    w->expires_s = w->static_expires_s = expires_s;
    if (w->insert || model_table_has_counters(w->schema))
        return BASE_OK;

    const int rc = inherit_expiry(w);
    if (w->static_expires_s == MODEL_EXPIRY_UNKNOWN)
        w->static_expires_s = expires_s;

    /* A NULL may have been computed from a ttl that is unknown, and must not end the expiry. */
    if (w->has_ttl && !(w->expires_s == MODEL_EXPIRY_UNKNOWN && w->old->live.ckey.len &&
                        sqlite3_value_type(value) == SQLITE_NULL))
        w->expires_s = expires_s;
    /* Static values must last as long as this row, and as long as the others expect. */
    if (w->static_expires_s < w->expires_s || (w->has_ttl && !w->old->live.ckey.len))
        w->static_expires_s = w->expires_s;
    return rc;
}

/* Sets the write's timestamp from the hidden column, or else from the clock. */
static int set_writetime(struct vtabi_write *w)
{
    sqlite3_value *value = vtabi_get_hidden_value(w, VTABI_WRITETIME);
    w->has_writetime = value && sqlite3_value_type(value) != SQLITE_NULL;
    w->ts = node_table_timestamp(w->table->site->node, w->schema->id);
    if (!w->has_writetime)
        return BASE_OK;

    if (w->schema->options.transactional)
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s.writetime: a transactional table orders writes by their commits; "
                            "remove writetime, and compare a version column instead",
                            w->table->name);

    /* A BLOB has a time for each cell. update.c applies those once the row is built. */
    if (w->insert && sqlite3_value_type(value) == SQLITE_BLOB)
        return BASE_OK;
    w->has_bad_value = !get_integer(value, &w->ts) || w->ts <= MODEL_TS_UNKNOWN;
    if (w->has_bad_value)
        return base_err_set(w->err, BASE_E_INVALID, "%s.writetime: must be microseconds since 1970",
                            w->table->name);
    BASE_TRY(vtabi_check_time_unit(w->table, VTABI_WRITETIME, value, w->err));
    return node_timestamp_check(w->table->site->node, w->binding->table, w->ts, w->err);
}

int vtabi_set_write_times(struct vtabi_write *w)
{
    BASE_TRY(set_writetime(w));
    BASE_TRY(set_expiry(w));
    if ((w->has_writetime || w->expires_s != MODEL_EXPIRY_NEVER) &&
        model_table_has_counters(w->schema))
        return base_err_set(w->err, BASE_E_INVALID,
                            "%s: cannot set ttl or writetime on a counter table", w->table->name);
    return BASE_OK;
}
