/* Implements ringlet_changes (vtab/changes/changes.h). A scan is one pass over the feed, so it ends
 * even if the statement writes to the table. A column is formatted only when SQLite asks for it. */
#include "vtab/changes/changes.h"

#include "cdc/events.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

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
    COLUMN_SOURCE, /* the first argument */
    COLUMN_SINCE,
};
enum { ARGUMENT_COUNT = 2 };
#define DECLARATION                                                                                \
    "CREATE TABLE x(cursor TEXT, id TEXT, op TEXT, \"key\" TEXT, cells TEXT, writetime INTEGER, "  \
    "ttl INTEGER, event TEXT, position TEXT, end_position TEXT, source HIDDEN, since HIDDEN)"

struct changes_table {
    sqlite3_vtab base; /* must be first */
    struct vtabi_changes_port port;
};
struct changes_cursor {
    sqlite3_vtab_cursor base; /* must be first */
    struct vtabi_link *link;  /* NULL unless it has been acquired */
    struct cdc_events *feed;
    const struct model_event *event;          /* the current row; NULL at the end */
    sqlite3_int64 number;                     /* its rowid */
    sqlite3_value *arguments[ARGUMENT_COUNT]; /* copies; NULL if not given */
    struct base_buf text;                     /* the value of one column */
};

static const struct vtabi_changes_port *get_port(const struct changes_cursor *c)
{
    return &((const struct changes_table *)c->base.pVtab)->port;
}

static int connect_table(sqlite3 *db, void *arg, int argc, const char *const *argv,
                         sqlite3_vtab **out, char **message)
{
    (void)argc, (void)argv, (void)message;
    int rc = sqlite3_declare_vtab(db, DECLARATION);
    if (rc == SQLITE_OK) /* untrusted views must not query a cluster */
        rc = sqlite3_vtab_config(db, SQLITE_VTAB_DIRECTONLY);
    struct changes_table *table = rc == SQLITE_OK ? sqlite3_malloc64(sizeof *table) : NULL;
    if (!table)
        return rc == SQLITE_OK ? SQLITE_NOMEM : rc;
    *table = (struct changes_table){.port = *(const struct vtabi_changes_port *)arg};
    table->port.acquire_host(table->port.host);
    *out = &table->base;
    return SQLITE_OK;
}

static int disconnect_table(sqlite3_vtab *vtab)
{
    const struct vtabi_changes_port *port = &((struct changes_table *)vtab)->port;
    port->release_host(port->host);
    sqlite3_free(vtab);
    return SQLITE_OK;
}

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

/* Implements xBestIndex. xFilter receives the table's name, and the cursor if there is one. */
static int choose_plan(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    int at[ARGUMENT_COUNT] = {-1, -1};
    if (orders_cursors(info)) {
        sqlite3_free(vtab->zErrMsg);
        vtab->zErrMsg = sqlite3_mprintf(
            "ringlet_changes: cursors have no order; pass a cursor as the second argument to get "
            "the events after it, and use ORDER BY rowid to sort events");
        return SQLITE_ERROR;
    }
    for (int i = 0; i < info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &info->aConstraint[i];
        if (c->iColumn < COLUMN_SOURCE || c->op != SQLITE_INDEX_CONSTRAINT_EQ)
            continue;
        if (!c->usable)
            return SQLITE_CONSTRAINT;
        at[c->iColumn - COLUMN_SOURCE] = i;
    }
    if (at[0] < 0)
        return vtabi_plan_without_arguments(info);
    for (int i = 0; i < ARGUMENT_COUNT && at[i] >= 0; i++) {
        info->aConstraintUsage[at[i]].argvIndex = i + 1;
        info->aConstraintUsage[at[i]].omit = 1;
    }
    info->orderByConsumed =
        info->nOrderBy == 1 && info->aOrderBy[0].iColumn < 0 && !info->aOrderBy[0].desc;
    info->estimatedCost = 1e7; /* a join should read the feed once, in its outer loop */
    info->estimatedRows = 1000;
    return SQLITE_OK;
}

static int open_cursor(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    struct changes_cursor *c = sqlite3_malloc64(sizeof *c);
    (void)vtab;
    if (!c)
        return SQLITE_NOMEM;
    *c = (struct changes_cursor){0};
    base_buf_init(&c->text, VTABI_BUF_MAX);
    *out = &c->base;
    return SQLITE_OK;
}

static void reset_cursor(struct changes_cursor *c)
{
    cdc_events_close(c->feed);
    if (c->link)
        get_port(c)->release_link(c->link);
    for (int i = 0; i < ARGUMENT_COUNT; i++)
        sqlite3_value_free(c->arguments[i]);
    *c = (struct changes_cursor){.base = c->base, .text = c->text};
}

static int close_cursor(sqlite3_vtab_cursor *cursor)
{
    struct changes_cursor *c = (struct changes_cursor *)cursor;
    reset_cursor(c);
    base_buf_fini(&c->text);
    sqlite3_free(c);
    return SQLITE_OK;
}

static int advance_cursor(sqlite3_vtab_cursor *cursor)
{
    struct changes_cursor *c = (struct changes_cursor *)cursor;
    struct base_err err;
    base_err_clear(&err);
    c->number++;
    return vtabi_report_status(cursor->pVtab, cdc_events_next(c->feed, &c->event, &err), &err);
}

static int start_scan(sqlite3_vtab_cursor *cursor, int idx_num, const char *idx_str, int argc,
                      sqlite3_value **argv)
{
    struct changes_cursor *c = (struct changes_cursor *)cursor;
    struct base_slice texts[ARGUMENT_COUNT] = {{0}};
    struct node_session *session = NULL;
    struct base_err err = {0};
    (void)idx_num, (void)idx_str;
    reset_cursor(c);
    for (int i = 0; i < argc && i < ARGUMENT_COUNT; i++) {
        c->arguments[i] = sqlite3_value_dup(argv[i]);
        if (!c->arguments[i])
            return SQLITE_NOMEM;
        texts[i] = vtabi_value_get_text(argv[i]);
    }
    int rc = texts[0].len
                 ? get_port(c)->acquire_link(get_port(c)->host, texts[0], &c->link, &session, &err)
                 : base_err_set(&err, BASE_E_INVALID,
                                "ringlet_changes('KEYSPACE.TABLE' [, cursor]): no table specified");
    if (rc == BASE_OK)
        rc = cdc_events_open(session, texts[0], texts[1], &c->feed, &err);
    return rc == BASE_OK ? advance_cursor(cursor) : vtabi_report_status(cursor->pVtab, rc, &err);
}

static int is_at_end(sqlite3_vtab_cursor *cursor)
{
    return ((struct changes_cursor *)cursor)->event == NULL;
}

/* Appends the value of a column that is computed as text to c->text, or nothing if it is NULL. */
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
        return cdc_events_put_cursor(c->feed, &c->text, err);
    const bool is_present =
        column == COLUMN_ID || column == COLUMN_EVENT ||
        (column == COLUMN_CELLS ? model_event_has_cells(c->event) : model_event_has_key(c->event));
    return is_present ? cdc_events_format(c->feed, forms[column], &c->text, err) : BASE_OK;
}

static int set_text_result(struct changes_cursor *c, sqlite3_context *context, int column)
{
    const bool is_json = column == COLUMN_KEY || column == COLUMN_CELLS || column == COLUMN_EVENT;
    struct base_err err;
    base_err_clear(&err);
    base_buf_reset(&c->text);
    const int rc = format_column(c, column, &err);
    if (rc == BASE_OK && c->text.len)
        vtabi_set_result(context, &(struct model_sql_value){
                                      .kind = is_json ? MODEL_SQL_JSON : MODEL_SQL_TEXT,
                                      .bytes = base_buf_view(&c->text),
                                  });
    return vtabi_report_status(c->base.pVtab, rc, &err);
}

static int get_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column)
{
    struct changes_cursor *c = (struct changes_cursor *)cursor;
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
    case COLUMN_SOURCE:
    case COLUMN_SINCE:
        if (c->arguments[column - COLUMN_SOURCE])
            sqlite3_result_value(context, c->arguments[column - COLUMN_SOURCE]);
        return SQLITE_OK;
    default:
        return set_text_result(c, context, column);
    }
}

static int get_rowid(sqlite3_vtab_cursor *cursor, sqlite3_int64 *rowid)
{
    *rowid = ((struct changes_cursor *)cursor)->number;
    return SQLITE_OK;
}

static const sqlite3_module changes_module = {
    .xConnect = connect_table,
    .xBestIndex = choose_plan,
    .xDisconnect = disconnect_table,
    .xOpen = open_cursor,
    .xClose = close_cursor,
    .xFilter = start_scan,
    .xNext = advance_cursor,
    .xEof = is_at_end,
    .xColumn = get_column,
    .xRowid = get_rowid,
};

static void free_port(void *arg)
{
    struct vtabi_changes_port *port = arg;
    port->release_host(port->host);
    sqlite3_free(port);
}

int vtabi_changes_register(sqlite3 *db, const struct vtabi_changes_port *port)
{
    struct vtabi_changes_port *copy = sqlite3_malloc64(sizeof *copy);
    if (!copy)
        return SQLITE_NOMEM;
    *copy = *port;
    copy->acquire_host(copy->host);
    return sqlite3_create_module_v2(db, "ringlet_changes", &changes_module, copy, free_port);
}
