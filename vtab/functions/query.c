/* CQL statements with bind values from SQL: the function ringlet_cql(text, value…), and the
 * table-valued function ringlet_query(cql, value…), which reads its result one page at a time.
 * This file also gives ringlet_changes (vtab/changes/) access to the default link. */
#include "base/consistency.h"
#include "cql/exec.h"
#include "vtab/changes/changes.h"
#include "vtab/functions/functions.h"

#include <unistd.h>

#define VALUES_MAX 64
#define PAGE_ROWS 1000

/* Values. */

/* The serialized values for a statement's bind markers. The caller provides the struct, and `items`
 * point into `bytes`. */
struct values {
    struct cql_value items[VALUES_MAX];
    struct base_buf bytes;
};

static void values_init(struct values *v)
{
    base_buf_init(&v->bytes, VTABI_BUF_MAX);
}

static void values_fini(struct values *v)
{
    base_buf_fini(&v->bytes);
}

/* Serializes the SQL arguments as the types of the statement's bind markers. */
static int values_serialize(struct values *v, const struct node_query *query, int argc,
                            sqlite3_value **argv, struct base_err *err)
{
    const struct cql_column_spec *specs;
    size_t ends[VALUES_MAX], count = cql_prepared_binds(node_query_prepared(query), &specs);
    base_buf_reset(&v->bytes);
    if ((size_t)argc != count)
        return base_err_set(err, BASE_E_INVALID,
                            "the statement has %zu bind markers, but %d values were supplied",
                            count, argc);
    if (count > VALUES_MAX)
        return base_err_set(err, BASE_E_LIMIT, "too many values (limit %d)", VALUES_MAX);
    for (size_t i = 0; i < count; i++) {
        struct model_sql_value value;
        vtabi_value_get(argv[i], &value);
        v->items[i] = (struct cql_value){.state = value.kind == MODEL_SQL_NULL ? CQL_VALUE_NULL
                                                                               : CQL_VALUE_SET};
        int rc = value.kind == MODEL_SQL_NULL
                     ? BASE_OK
                     : model_value_from_sql(specs[i].type, &value, &v->bytes, err);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc, "value %zu (%.*s)", i + 1, BASE_SLICE_ARG(specs[i].name));
        ends[i] = v->bytes.len;
    }
    for (size_t i = 0; i < count; i++) { /* the buffer can no longer move */
        size_t start = i ? ends[i - 1] : 0;
        v->items[i].bytes = base_slice(v->bytes.data + start, ends[i] - start);
    }
    return BASE_OK;
}

/* ringlet_cql. */

static bool writes_rows(const struct node_query *query)
{
    const enum cql_statement_kind kind = cql_prepared_kind(node_query_prepared(query));
    return kind == CQL_INSERT || kind == CQL_UPDATE || kind == CQL_DELETE || kind == CQL_BATCH;
}

/* Returns INVALID for a TRUNCATE inside BEGIN. It would take effect at once, so ROLLBACK would not
 * restore the rows, and COMMIT would add those that the transaction wrote before it. */
static int refuse_truncate_in_transaction(const struct vtabi_host *host,
                                          const struct node_query *query, struct base_err *err)
{
    if (cql_prepared_kind(node_query_prepared(query)) != CQL_TRUNCATE ||
        sqlite3_get_autocommit(host->db))
        return BASE_OK;
    return base_err_set(err, BASE_E_INVALID,
                        "TRUNCATE cannot run inside a transaction, because it cannot be rolled "
                        "back: commit first, or use DELETE");
}

/* Returns true if the main database may have a virtual table of this module. */
static bool has_virtual_tables(sqlite3 *db)
{
    sqlite3_stmt *statement;
    if (vtabi_prepare(db, &statement, NULL,
                      "SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0 AND "
                      "instr(lower(sql), 'ringlet')") != BASE_OK)
        return false;
    const bool found = sqlite3_step(statement) == SQLITE_ROW;
    sqlite3_finalize(statement);
    return found;
}

/* Changes the schema version of the database file, so that its other connections declare their
 * tables again, as they would after SQLite's own ALTER TABLE. Nothing is committed under a running
 * statement. After a failure, those connections keep their columns. */
static void notify_other_connections(sqlite3 *db)
{
    const char *file = sqlite3_db_filename(db, "main");
    const bool commits = sqlite3_get_autocommit(db);
    if (!file || !file[0] || (commits && sqlite3_txn_state(db, NULL) != SQLITE_TXN_NONE) ||
        !has_virtual_tables(db) || vtabi_exec(db, NULL, "SAVEPOINT ringlet_notify") != BASE_OK)
        return;
    if (vtabi_exec(db, NULL,
                   "CREATE VIEW main.ringlet_notify AS SELECT 1; "
                   "DROP VIEW main.ringlet_notify; RELEASE ringlet_notify") != BASE_OK)
        (void)!vtabi_exec(db, NULL, "%s",
                          commits ? "ROLLBACK"
                                  : "ROLLBACK TO ringlet_notify; RELEASE ringlet_notify");
}

/* Reloads the virtual tables if the statement has changed their columns or plans. If that is not
 * possible now, appends the remedy to the statement's result in `out`, because SQLite does not call
 * an extension when the running statements end. */
static int reload_altered_tables(struct vtabi_host *host, const struct node_query *query,
                                 struct base_buf *out, struct base_err *err)
{
    const enum cql_statement_kind kind = cql_prepared_kind(node_query_prepared(query));
    if (kind != CQL_ALTER_TABLE && kind != CQL_CREATE_INDEX && kind != CQL_DROP_INDEX)
        return BASE_OK;
    if (kind == CQL_ALTER_TABLE)
        notify_other_connections(host->db);
    if (vtabi_host_reload_tables(host) || kind != CQL_ALTER_TABLE || !out->len)
        return BASE_OK;
    const int rc = base_buf_put_str(
        out, "; this connection keeps the old columns until you open the database again, or run "
             "PRAGMA writable_schema = RESET when no statement or transaction is active");
    return rc == BASE_OK ? rc : base_err_no_memory(err, NULL);
}

/* Passes the client warnings of the query's latest execution to SQLite's error log. */
static void log_warnings(const struct node_query *query)
{
    const char *const *texts;
    for (size_t i = 0, count = node_query_get_warnings(query, &texts); i < count; i++)
        sqlite3_log(SQLITE_WARNING, "ringlet: %s", texts[i]);
}

int vtabi_run_cql(struct vtabi_host *host, struct base_slice text, int argc, sqlite3_value **argv,
                  struct base_buf *out, bool *rows, struct base_err *err)
{
    const struct node_query_options options = {.consistency = host->consistency,
                                               .serial_consistency = host->serial_consistency};
    const struct cql_result *result;
    struct node_query *query;
    struct vtabi_link *link;
    struct values values;
    BASE_TRY(vtabi_host_open_default_link(host, true, &link, err));
    BASE_TRY(vtabi_owned_check_cql(link, text, err));
    BASE_TRY(
        vtabi_suggest_connect(link, node_query_prepare(link->session, text, &query, err), err));
    values_init(&values);
    int rc = values_serialize(&values, query, argc, argv, err);
    if (rc == BASE_OK)
        rc = refuse_truncate_in_transaction(host, query, err);
    if (rc == BASE_OK && writes_rows(query))
        rc = vtabi_txn_prepare_cql_write(link, err);
    if (rc == BASE_OK) {
        rc = node_query_run(query, values.items, (size_t)argc, &options, &result, err);
        if (rc == BASE_E_NOTFOUND) /* DDL resolves its names only now */
            rc = vtabi_suggest_connect(link, rc, err);
    }
    if (rc == BASE_OK) {
        log_warnings(query);
        *rows = result->kind == CQL_RESULT_ROWS;
        rc = node_query_text(query, result, out, err);
    }
    if (rc == BASE_OK)
        rc = reload_altered_tables(host, query, out, err);
    values_fini(&values);
    node_query_free(query);
    return rc;
}

void vtabi_cql_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct base_buf out;
    bool rows = false;
    if (argc < 1 || sqlite3_value_type(argv[0]) != SQLITE_TEXT) {
        sqlite3_result_error(context,
                             "usage: ringlet_cql(text [, value…]) with one CQL statement and one "
                             "value for each ? in it",
                             -1);
        return;
    }
    base_buf_init(&out, VTABI_BUF_MAX);
    int rc = vtabi_run_cql(vtabi_function_host(context), vtabi_value_get_text(argv[0]), argc - 1,
                           argv + 1, &out, &rows, &err);
    if (rc == BASE_OK)
        vtabi_set_result(context,
                         &(struct model_sql_value){.kind = rows ? MODEL_SQL_JSON : MODEL_SQL_TEXT,
                                                   .bytes = base_buf_view(&out)});
    else
        vtabi_fail_function(context, rc, &err);
    base_buf_fini(&out);
}

/* ringlet_query. */

struct query_table {
    sqlite3_vtab base; /* must be first */
    struct vtabi_host *host;
};
struct query_cursor {
    sqlite3_vtab_cursor base; /* must be first */
    struct node_query *query;
    const struct cql_result *result; /* the current page; valid until the query runs again */
    struct values values;
    size_t value_count;
    struct base_buf paging_state, row;
    uint32_t page_row;    /* rows of the current page returned so far */
    size_t at;            /* position of the next row in the page */
    sqlite3_int64 number; /* rows returned so far, which serves as the rowid */
    bool eof;
};
enum { COLUMN_ROW, COLUMN_CQL, COLUMN_VALUES };

static void query_table_release(void *host)
{
    vtabi_host_release(host);
}

static int query_connect(sqlite3 *db, void *arg, int argc, const char *const *argv,
                         sqlite3_vtab **out, char **message)
{
    struct base_buf text;
    (void)argc, (void)argv, (void)message;
    base_buf_init(&text, 4096);
    int rc = base_buf_printf(&text, "CREATE TABLE x(\"row\" TEXT, cql TEXT HIDDEN");
    for (int i = 1; i <= VALUES_MAX && rc == BASE_OK; i++)
        rc = base_buf_printf(&text, ", v%d HIDDEN", i);
    if (rc == BASE_OK)
        rc = base_buf_put(&text, ")", 2);
    rc = rc == BASE_OK ? sqlite3_declare_vtab(db, (const char *)text.data) : SQLITE_NOMEM;
    base_buf_fini(&text);
    if (rc == SQLITE_OK)
        rc = sqlite3_vtab_config(
            db, SQLITE_VTAB_DIRECTONLY); /* untrusted views must not query a cluster */
    struct query_table *table = rc == SQLITE_OK ? sqlite3_malloc64(sizeof *table) : NULL;
    if (!table)
        return rc == SQLITE_OK ? SQLITE_NOMEM : rc;
    *table = (struct query_table){.host = arg};
    vtabi_host_acquire(table->host);
    *out = &table->base;
    return SQLITE_OK;
}

static int query_disconnect(sqlite3_vtab *vtab)
{
    vtabi_host_release(((struct query_table *)vtab)->host);
    sqlite3_free(vtab);
    return SQLITE_OK;
}

/* Implements xBestIndex. A plan is accepted only if all arguments are usable. idxNum is the number
 * of arguments, of which the first is the CQL text. */
static int query_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    int at[VALUES_MAX + 1], count = 0;
    (void)vtab;
    for (int i = 0; i <= VALUES_MAX; i++)
        at[i] = -1;
    for (int i = 0; i < info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &info->aConstraint[i];
        if (c->iColumn < COLUMN_CQL || c->op != SQLITE_INDEX_CONSTRAINT_EQ)
            continue;
        if (!c->usable)
            return SQLITE_CONSTRAINT;
        at[c->iColumn - COLUMN_CQL] = i;
    }
    while (count <= VALUES_MAX && at[count] >= 0) {
        info->aConstraintUsage[at[count]].argvIndex = count + 1;
        info->aConstraintUsage[at[count]].omit = 1;
        count++;
    }
    if (count == 0)
        return vtabi_plan_without_arguments(info);
    info->idxNum = count;
    info->estimatedCost = 1000;
    info->estimatedRows = 100;
    return SQLITE_OK;
}

static int query_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    struct base_err err = {0};
    const int rc =
        vtabi_check_caller(((struct query_table *)vtab)->host->db, "ringlet_query", &err);
    if (rc != BASE_OK)
        return vtabi_report_status(vtab, rc, &err);
    struct query_cursor *c = sqlite3_malloc64(sizeof *c);
    if (!c)
        return SQLITE_NOMEM;
    *c = (struct query_cursor){.eof = true};
    values_init(&c->values);
    base_buf_init(&c->paging_state, VTABI_BUF_MAX);
    base_buf_init(&c->row, VTABI_BUF_MAX);
    *out = &c->base;
    return SQLITE_OK;
}

static int query_close(sqlite3_vtab_cursor *cursor)
{
    struct query_cursor *c = (struct query_cursor *)cursor;
    node_query_free(c->query);
    values_fini(&c->values);
    base_buf_fini(&c->paging_state);
    base_buf_fini(&c->row);
    sqlite3_free(c);
    return SQLITE_OK;
}

/* Fetches the page that starts at c->paging_state. */
static int fetch_page(struct query_cursor *c, struct base_err *err)
{
    const struct query_table *table = (const struct query_table *)c->base.pVtab;
    const struct node_query_options options = {.consistency = table->host->consistency,
                                               .serial_consistency =
                                                   table->host->serial_consistency,
                                               .page_size = PAGE_ROWS,
                                               .paging_state = base_buf_view(&c->paging_state)};
    c->page_row = 0;
    c->at = 0;
    BASE_TRY(node_query_run(c->query, c->values.items, c->value_count, &options, &c->result, err));
    log_warnings(c->query);
    return BASE_OK;
}

/* Formats the next row as JSON in c->row, fetching further pages as needed. */
static int advance(struct query_cursor *c, struct base_err *err)
{
    int rc = BASE_OK;
    base_buf_reset(&c->row);
    while (rc == BASE_OK && c->page_row == c->result->row_count) {
        if (!c->result->has_more) {
            c->eof = true;
            return BASE_OK;
        }
        base_buf_reset(&c->paging_state); /* copied, because the next run invalidates the result */
        rc = base_buf_put_slice(&c->paging_state, base_buf_view(&c->result->paging_state));
        rc =
            rc == BASE_OK ? fetch_page(c, err) : base_err_set(err, rc, "%s", base_err_describe(rc));
    }
    if (rc != BASE_OK)
        return rc;
    c->page_row++;
    c->number++;
    return node_query_row_json(c->result, &c->at, &c->row, err);
}

static bool returns_rows(const struct cql_prepared *prepared)
{
    enum cql_statement_kind kind = cql_prepared_kind(prepared);
    const struct cql_column_spec *columns;
    if (kind == CQL_TRANSACTION)
        return cql_prepared_columns(prepared, &columns) > 0;
    return kind == CQL_SELECT || kind == CQL_DESCRIBE || kind == CQL_LIST_ROLES ||
           kind == CQL_LIST_PERMISSIONS;
}

static int start_query(struct query_cursor *c, int argc, sqlite3_value **argv, struct base_err *err)
{
    const struct query_table *table = (const struct query_table *)c->base.pVtab;
    struct vtabi_link *link;
    if (argc == 0)
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_query('SELECT …' [, value…]): the statement is missing");
    int rc = vtabi_host_open_default_link(table->host, true, &link, err);
    if (rc == BASE_OK)
        rc = vtabi_owned_check_cql(link, vtabi_value_get_text(argv[0]), err);
    if (rc == BASE_OK)
        rc = vtabi_suggest_connect(
            link, node_query_prepare(link->session, vtabi_value_get_text(argv[0]), &c->query, err),
            err);
    if (rc == BASE_OK && !returns_rows(node_query_prepared(c->query)))
        rc = base_err_set(err, BASE_E_INVALID,
                          "ringlet_query requires a statement that returns rows; use SELECT "
                          "ringlet_cql('…') for other statements");
    c->value_count = (size_t)argc - 1;
    if (rc == BASE_OK)
        rc = values_serialize(&c->values, c->query, argc - 1, argv + 1, err);
    if (rc == BASE_OK)
        rc = fetch_page(c, err);
    if (rc != BASE_OK)
        return rc;
    c->eof = false;
    return advance(c, err);
}

static int query_filter(sqlite3_vtab_cursor *cursor, int idx_num, const char *idx_str, int argc,
                        sqlite3_value **argv)
{
    struct query_cursor *c = (struct query_cursor *)cursor;
    struct base_err err = {0};
    (void)idx_num, (void)idx_str;
    node_query_free(c->query);
    c->query = NULL;
    c->eof = true;
    c->number = 0;
    base_buf_reset(&c->paging_state);
    return vtabi_report_status(c->base.pVtab, start_query(c, argc, argv, &err), &err);
}

static int query_next(sqlite3_vtab_cursor *cursor)
{
    struct query_cursor *c = (struct query_cursor *)cursor;
    struct base_err err = {0};
    return vtabi_report_status(c->base.pVtab, advance(c, &err), &err);
}

static int query_eof(sqlite3_vtab_cursor *cursor)
{
    return ((struct query_cursor *)cursor)->eof;
}

static int query_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column)
{
    struct query_cursor *c = (struct query_cursor *)cursor;
    if (column == COLUMN_ROW)
        vtabi_set_result(context, &(struct model_sql_value){.kind = MODEL_SQL_JSON,
                                                            .bytes = base_buf_view(&c->row)});
    return SQLITE_OK;
}

static int query_rowid(sqlite3_vtab_cursor *cursor, sqlite3_int64 *rowid)
{
    *rowid = ((struct query_cursor *)cursor)->number;
    return SQLITE_OK;
}

static const sqlite3_module query_module = {
    .xConnect = query_connect,
    .xBestIndex = query_best_index,
    .xDisconnect = query_disconnect,
    .xOpen = query_open,
    .xClose = query_close,
    .xFilter = query_filter,
    .xNext = query_next,
    .xEof = query_eof,
    .xColumn = query_column,
    .xRowid = query_rowid,
};

/* ringlet_changes. */

static int acquire_feed_link(struct vtabi_host *host, struct base_slice table,
                             struct vtabi_link **out, struct node_session **session,
                             struct base_err *err)
{
    struct vtabi_link *link;
    BASE_TRY(vtabi_check_caller(host->db, "ringlet_changes", err));
    BASE_TRY(vtabi_host_open_default_link(host, false, &link, err));
    BASE_TRY(vtabi_owned_check_cql(link, table, err));
    link->cursor_count++;
    *out = link;
    *session = link->session;
    return BASE_OK;
}

static void release_feed_link(struct vtabi_link *link)
{
    BASE_ASSERT(link->cursor_count > 0);
    link->cursor_count--;
}

int vtabi_query_register(struct vtabi_host *host)
{
    const struct vtabi_changes_port port = {host, acquire_feed_link, release_feed_link,
                                            vtabi_host_acquire, vtabi_host_release};
    BASE_TRY(vtabi_changes_register(host->db, &port));
    vtabi_host_acquire(host);
    return sqlite3_create_module_v2(host->db, "ringlet_query", &query_module, host,
                                    query_table_release);
}
