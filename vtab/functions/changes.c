/* The table-valued function ringlet_changes('KEYSPACE.TABLE' [, cursor]), which returns the events
 * of a table's change feed (docs/cdc.md). A scan is one pass over the feed, so it ends even if the
 * statement writes to the table. A column is formatted only when SQLite asks for it. */
#include "features/cdc/cdc.h"
#include "model/sql/text/times.h"
#include "vtab/connection/txn.h"
#include "vtab/functions/functions.h"
#include "vtab/schema/owned.h"

enum {
    COLUMN_CURSOR,
    COLUMN_ID,
    COLUMN_OP,
    COLUMN_KEY,
    COLUMN_CELLS,
    COLUMN_WRITETIME,
    COLUMN_TTL,
    COLUMN_EVENT,
    COLUMN_POSITION,
    COLUMN_END_POSITION,
    RESULT_COUNT,
};

struct changes_cursor {
    struct vtabi_function_cursor base; /* must be first; `scratch` holds the value of one column */
    struct cdc_events *feed;
    const struct model_event *event; /* the current row; NULL at the end */
};

/* Returns true if the query depends on the order of the cursors' texts, which has no meaning.
 * SQLite passes min() and max() of a column as an ORDER BY. */
static bool orders_cursors(sqlite3_index_info *info)
{
    for (int i = 0; i < info->nConstraint; i++) {
        const int op = info->aConstraint[i].op;
        if (info->aConstraint[i].iColumn == COLUMN_CURSOR &&
            (op == SQLITE_INDEX_CONSTRAINT_GT || op == SQLITE_INDEX_CONSTRAINT_GE ||
             op == SQLITE_INDEX_CONSTRAINT_LT || op == SQLITE_INDEX_CONSTRAINT_LE))
            return true;
    }
    return info->nOrderBy > 0 && info->aOrderBy[0].iColumn == COLUMN_CURSOR &&
           sqlite3_vtab_distinct(info) == 0;
}

static int plan_order(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    if (orders_cursors(info)) {
        sqlite3_free(vtab->zErrMsg);
        vtab->zErrMsg = sqlite3_mprintf(
            "ringlet_changes: cursors have no order; pass a cursor as the second argument to get "
            "the events after it, and use ORDER BY rowid to sort events");
        return SQLITE_ERROR;
    }
    info->orderByConsumed =
        info->nOrderBy == 1 && info->aOrderBy[0].iColumn < 0 && !info->aOrderBy[0].desc;
    return SQLITE_OK;
}

static void stop_scan(void *cursor)
{
    cdc_events_close(((struct changes_cursor *)cursor)->feed);
}

static int advance_cursor(void *cursor, struct base_err *err)
{
    struct changes_cursor *c = cursor;
    const bool is_first = !c->event;
    BASE_TRY(cdc_events_next(c->feed, &c->event, err));
    if (is_first && c->event) /* the end of the pass is now fixed */
        BASE_TRY(vtabi_txn_advance_snapshot(c->base.site, err));

    c->base.has_row = c->event != NULL;
    return BASE_OK;
}

static int start_scan(void *cursor, int argc, sqlite3_value **argv, struct base_err *err)
{
    struct changes_cursor *c = cursor;
    const struct base_slice table = argc > 0 ? vtabi_value_get_text(argv[0]) : BASE_SLICE_LIT("");
    const struct base_slice since = argc > 1 ? vtabi_value_get_text(argv[1]) : BASE_SLICE_LIT("");
    if (!table.len)
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_changes('KEYSPACE.TABLE' [, cursor]): no table specified");
    BASE_TRY(vtabi_function_cursor_open_site(&c->base, false, err));
    BASE_TRY(vtabi_owned_check_cql(c->base.site, table, err));
    c->base.rowid = 1;
    c->event = NULL;
    BASE_TRY(cdc_events_open(c->base.site->session, table, since, &c->feed, err));
    cdc_events_use_sql_types(c->feed, sql_list_types);
    return BASE_OK;
}

/* Appends the value of a column that is computed as text to `scratch`, or nothing if it is NULL. */
static int format_column(struct changes_cursor *c, int column, struct base_err *err)
{
    static const enum model_event_form forms[] = {
        [COLUMN_ID] = MODEL_EVENT_ID,
        [COLUMN_KEY] = MODEL_EVENT_KEY,
        [COLUMN_CELLS] = MODEL_EVENT_CELLS,
        [COLUMN_EVENT] = MODEL_EVENT_ENVELOPE,
        [COLUMN_POSITION] = MODEL_EVENT_POSITION,
        [COLUMN_END_POSITION] = MODEL_EVENT_END_POSITION,
    };
    if (column == COLUMN_CURSOR)
        return cdc_events_put_cursor(c->feed, &c->base.scratch, err);
    const bool is_present =
        column == COLUMN_ID || column == COLUMN_EVENT ||
        (column == COLUMN_CELLS ? model_event_has_cells(c->event) : model_event_has_key(c->event));
    return is_present ? cdc_events_format(c->feed, forms[column], &c->base.scratch, err) : BASE_OK;
}

static int set_text_result(struct changes_cursor *c, sqlite3_context *context, int column)
{
    const bool is_json = column == COLUMN_KEY || column == COLUMN_CELLS || column == COLUMN_EVENT;
    struct base_err err;
    base_err_clear(&err);
    base_buf_reset(&c->base.scratch);
    const int rc = format_column(c, column, &err);
    if (rc == BASE_OK && c->base.scratch.len)
        vtabi_set_text_result(context, is_json ? MODEL_SQL_JSON : MODEL_SQL_TEXT,
                              base_buf_view(&c->base.scratch));
    return vtabi_report_status(c->base.base.pVtab, rc, &err);
}

static int get_column(void *cursor, sqlite3_context *context, int column)
{
    struct changes_cursor *c = cursor;
    switch (column) {
    case COLUMN_OP:
        sqlite3_result_text(context, model_event_get_op_name(c->event->op), -1, SQLITE_STATIC);
        return SQLITE_OK;
    case COLUMN_WRITETIME:
        if (model_event_has_key(c->event))
            sqlite3_result_int64(context, c->event->writetime_us);
        return SQLITE_OK;
    case COLUMN_TTL:
        if (c->event->ttl_s)
            sqlite3_result_int(context, c->event->ttl_s);
        return SQLITE_OK;
    default:
        return set_text_result(c, context, column);
    }
}

/** `ringlet_changes('ks.table' [, cursor])`: Returns the events of a table's change feed. */
const struct vtabi_table_function vtabi_changes_function = {
    .name = "ringlet_changes",
    .columns = "cursor TEXT, id TEXT, op TEXT, \"key\" TEXT, cells TEXT, writetime INTEGER, ttl "
               "INTEGER, event TEXT, position TEXT, end_position TEXT, source HIDDEN, since HIDDEN",
    .result_count = RESULT_COUNT,
    .argument_count = 2,
    .estimated_cost = 1e7, /* a join should read the feed once, in its outer loop */
    .estimated_rows = 1000,
    .cursor_size = sizeof(struct changes_cursor),
    .plan_order = plan_order,
    .start = start_scan,
    .next = advance_cursor,
    .get_column = get_column,
    .stop = stop_scan,
};
