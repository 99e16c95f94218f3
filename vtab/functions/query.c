/* CQL statements with bind values from SQL: the function ringlet_cql(text, value…), and the
 * table-valued function ringlet_query(cql, value…), which reads its result one page at a time. */
#include "cql/exec.h"
#include "vtab/connection/mixed.h"
#include "vtab/connection/txn.h"
#include "vtab/functions/functions.h"
#include "vtab/schema/owned.h"
#include "vtab/schema/steps.h"
#include "vtab/sqlite/peek.h"

#define VALUES_MAX (VTABI_ARGUMENTS_MAX - 1)
#define PAGE_ROWS 1000

/* Values. */

/* The serialized values for a statement's bind markers. The caller provides the struct, and `items`
 * point into `bytes`. */
struct values {
    struct cql_value items[VALUES_MAX];
    size_t count;
    struct base_buf bytes;
};

/* Serializes the SQL arguments as the types of the statement's bind markers. The caller frees
 * v->bytes, even after a failure. */
static int values_serialize(struct values *v, const struct node_query *query, int argc,
                            sqlite3_value **argv, struct base_err *err)
{
    const struct cql_column_spec *specs;
    size_t ends[VALUES_MAX], count = cql_prepared_binds(node_query_prepared(query), &specs);

    base_buf_init(&v->bytes, VTABI_BUF_MAX);
    v->count = count;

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
 * restore the rows, and COMMIT would add those that the transaction wrote before it. An open query
 * is refused too, because its snapshot would go on showing the rows. */
static int refuse_truncate_in_transaction(const struct vtabi_site *site,
                                          const struct node_query *query, struct base_err *err)
{
    if (cql_prepared_kind(node_query_prepared(query)) != CQL_TRUNCATE)
        return BASE_OK;

    if (!sqlite3_get_autocommit(site->host->db))
        return base_err_set(err, BASE_E_INVALID,
                            "TRUNCATE cannot run inside a transaction, because it cannot be rolled "
                            "back: commit first, or use DELETE");
    if (node_session_has_snapshot(site->session))
        return base_err_set(err, BASE_E_INVALID,
                            "TRUNCATE cannot run while a query of this connection is open: finish "
                            "the query first, or use DELETE");
    return BASE_OK;
}

/* Returns true if the main database may have a virtual table of this module. */
static bool has_virtual_tables(sqlite3 *db)
{
    sqlite3_stmt *statement;
    sqlite3 *reader = vtabi_peek_begin(db, "main");
    const bool found =
        vtabi_prepare(reader, &statement, NULL,
                      "SELECT 1 FROM main.sqlite_schema WHERE type = 'table' AND rootpage = 0 AND "
                      "instr(lower(sql), 'ringlet')") == BASE_OK &&
        sqlite3_step(statement) == SQLITE_ROW;

    sqlite3_finalize(statement);
    vtabi_peek_end(db, reader);
    return found;
}

/* Changes the schema version of the database file, so that its other connections declare their
 * tables again, as they would after SQLite's own ALTER TABLE. Nothing is committed under a running
 * statement. After a failure, those connections keep their columns. */
static void notify_other_connections(sqlite3 *db)
{
    const bool commits = sqlite3_get_autocommit(db);
    if (!vtabi_get_path(db, "main") ||
        (commits && sqlite3_txn_state(db, NULL) != SQLITE_TXN_NONE) || !has_virtual_tables(db) ||
        vtabi_exec(db, NULL, "SAVEPOINT ringlet_notify") != BASE_OK)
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

static int prepare_query(struct vtabi_site *site, struct base_slice text, struct node_query **out,
                         struct base_err *err)
{
    BASE_TRY(vtabi_owned_check_cql(site, text, err));
    int rc = node_query_prepare(site->session, text, out, err);

    /* CQL cannot use a hidden table, even in the transaction that has created it. */
    if (rc == BASE_E_INVALID && site->steps) {
        base_err_clear(err);
        BASE_TRY(vtabi_steps_reveal(site, true, err));
        rc = node_query_prepare(site->session, text, out, err);
    }
    return vtabi_suggest_connect(site, rc, err);
}

static int run_query(struct vtabi_site *site, struct node_query *query, const struct values *values,
                     struct base_buf *out, bool *rows, struct base_err *err)
{
    struct vtabi_host *host = site->host;
    const struct node_query_options options = {.consistency = host->consistency,
                                               .serial_consistency = host->serial_consistency};
    const struct cql_result *result;

    vtabi_txn_discard_ended_reads(host);
    BASE_TRY(refuse_truncate_in_transaction(site, query, err));
    const enum cql_statement_kind kind = cql_prepared_kind(node_query_prepared(query));
    const bool drops_column =
        kind == CQL_ALTER_TABLE && node_query_prepared(query)->statement->alter == CQL_ALTER_DROP;
    if (drops_column || kind == CQL_DROP_TABLE || kind == CQL_DROP_KEYSPACE ||
        kind == CQL_TRUNCATE || kind == CQL_TRANSACTION)
        BASE_TRY(vtabi_mixed_check_write(site, true, err));
    if (writes_rows(query))
        BASE_TRY(vtabi_txn_prepare_cql_write(site, err));

    const int rc = node_query_run(query, values->items, values->count, &options, &result, err);
    if (rc != BASE_OK) /* DDL resolves its names only now */
        return rc == BASE_E_NOTFOUND ? vtabi_suggest_connect(site, rc, err) : rc;
    if (kind != CQL_SELECT)
        BASE_TRY(vtabi_txn_finish_cql_write(site, err));

    log_warnings(query);
    *rows = result->kind == CQL_RESULT_ROWS;
    BASE_TRY(node_query_text(query, result, out, err));
    return reload_altered_tables(host, query, out, err);
}

int vtabi_run_cql(struct vtabi_host *host, struct base_slice text, int argc, sqlite3_value **argv,
                  struct base_buf *out, bool *rows, struct base_err *err)
{
    struct node_query *query;
    struct vtabi_site *site;
    struct values values;
    BASE_TRY(vtabi_host_open_default_site(host, true, &site, err));
    BASE_TRY(prepare_query(site, text, &query, err));
    int rc = values_serialize(&values, query, argc, argv, err);
    if (rc == BASE_OK)
        rc = run_query(site, query, &values, out, rows, err);
    base_buf_fini(&values.bytes);
    node_query_free(query);
    return rc;
}

/* ringlet_query. */

struct query_cursor {
    struct vtabi_function_cursor base; /* must be first; `scratch` holds the current row */
    struct node_query *query;
    const struct cql_result *result; /* the current page; valid until the query runs again */
    struct values values;
    struct base_buf paging_state;
    uint32_t page_row; /* rows of the current page returned so far */
    size_t at;         /* position of the next row in the page */
};

static void stop_query(void *cursor)
{
    struct query_cursor *c = cursor;
    node_query_free(c->query);
    base_buf_fini(&c->values.bytes);
    base_buf_fini(&c->paging_state);
}

/* Fetches the page that starts at c->paging_state. */
static int fetch_page(struct query_cursor *c, struct base_err *err)
{
    const struct vtabi_host *host = c->base.host;
    const struct node_query_options options = {.consistency = host->consistency,
                                               .serial_consistency = host->serial_consistency,
                                               .page_size = PAGE_ROWS,
                                               .paging_state = base_buf_view(&c->paging_state)};
    c->page_row = 0;
    c->at = 0;
    BASE_TRY(node_query_run(c->query, c->values.items, c->values.count, &options, &c->result, err));
    log_warnings(c->query);
    return BASE_OK;
}

/* Formats the next row as JSON in `scratch`, fetching further pages as needed. */
static int advance_cursor(void *cursor, struct base_err *err)
{
    struct query_cursor *c = cursor;
    base_buf_reset(&c->base.scratch);
    while (c->page_row == c->result->row_count && c->result->has_more) {
        base_buf_reset(&c->paging_state); /* copied, because the next run invalidates the result */
        if (base_buf_put_slice(&c->paging_state, base_buf_view(&c->result->paging_state)) !=
            BASE_OK)
            return base_err_no_memory(err, NULL);
        BASE_TRY(fetch_page(c, err));
    }
    c->base.has_row = c->page_row++ < c->result->row_count;
    return c->base.has_row ? node_query_row_json(c->result, &c->at, &c->base.scratch, err)
                           : BASE_OK;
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

static int start_query(void *cursor, int argc, sqlite3_value **argv, struct base_err *err)
{
    struct query_cursor *c = cursor;
    if (argc == 0)
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_query('SELECT …' [, value…]): the statement is missing");
    BASE_TRY(vtabi_function_cursor_open_site(&c->base, true, err));
    BASE_TRY(prepare_query(c->base.site, vtabi_value_get_text(argv[0]), &c->query, err));
    if (!returns_rows(node_query_prepared(c->query)))
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_query requires a statement that returns rows; use SELECT "
                            "ringlet_cql('…') for other statements");
    BASE_TRY(values_serialize(&c->values, c->query, argc - 1, argv + 1, err));
    base_buf_init(&c->paging_state, VTABI_BUF_MAX);
    c->base.rowid = 1;

    const struct model_table *table = NULL;
    if (vtabi_site_can(c->base.site, VTABI_PREPARE_CQL))
        table = cql_prepared_table(node_query_prepared(c->query));
    BASE_TRY(vtabi_function_cursor_hold_snapshot(&c->base, table, err));
    return fetch_page(c, err);
}

static int get_row(void *cursor, sqlite3_context *context, int column)
{
    const struct query_cursor *c = cursor;
    (void)column;
    vtabi_set_text_result(context, MODEL_SQL_JSON, base_buf_view(&c->base.scratch));
    return SQLITE_OK;
}

/** `ringlet_query(cql [, value…])`: Returns the rows of a CQL SELECT as JSON objects in the column
 * `row`. It takes up to 15 values. */
const struct vtabi_table_function vtabi_query_function = {
    .name = "ringlet_query",
    .columns = "\"row\" TEXT, cql TEXT HIDDEN",
    .result_count = 1,
    .argument_count = 1 + VALUES_MAX,
    .numbered_count = VALUES_MAX,
    .holds_snapshot = true,
    .estimated_cost = 1000,
    .estimated_rows = 100,
    .cursor_size = sizeof(struct query_cursor),
    .start = start_query,
    .next = advance_cursor,
    .get_column = get_row,
    .stop = stop_query,
};
