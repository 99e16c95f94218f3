/* The table-valued function ringlet_scan('shop.orders' [, selected [, condition]]), which scans a
 * whole table by token ranges, several in parallel. `selected` is a CQL selection, so aggregates
 * are computed where the rows are stored, and SQL combines the results of the ranges:
 *
 *   SELECT sum(row ->> 'n') FROM ringlet_scan('shop.orders', 'count(*) AS n')
 *
 * Other hidden columns set the concurrency and the rate limits:
 *
 *   WHERE jobs = 8 AND rows_per_second = 10000 */
#include "vtab/functions/functions.h"

#include <unistd.h>

enum {
    COLUMN_ROW,
    COLUMN_DONE, /* fraction of the ring that has been read, from 0 to 1 */
    COLUMN_TABLE,
    COLUMN_SELECTED,
    COLUMN_CONDITION,
    COLUMN_JOBS,
    COLUMN_ROWS_PER_SECOND,
    COLUMN_BYTES_PER_SECOND,
    COLUMNS
};
#define DECLARATION                                                                                \
    "CREATE TABLE x(\"row\" TEXT, done REAL, source HIDDEN, selected HIDDEN, condition HIDDEN, "   \
    "jobs HIDDEN, rows_per_second HIDDEN, bytes_per_second HIDDEN)"
#define DEFAULT_JOBS 4

struct scan_table {
    sqlite3_vtab base; /* must be first */
    struct vtabi_host *host;
};
struct scan_cursor {
    sqlite3_vtab_cursor base; /* must be first */
    struct node_scan *scan;
    struct base_slice row;             /* the current row as JSON; empty at the end */
    double done;                       /* the value of COLUMN_DONE */
    sqlite3_int64 number;              /* the current row's rowid */
    sqlite3_value *arguments[COLUMNS]; /* copies of the arguments, for xColumn */
};

static void scan_release(void *host)
{
    vtabi_host_release(host);
}

static int scan_connect(sqlite3 *db, void *arg, int argc, const char *const *argv,
                        sqlite3_vtab **out, char **message)
{
    (void)argc, (void)argv, (void)message;
    int rc = sqlite3_declare_vtab(db, DECLARATION);
    if (rc == SQLITE_OK) /* untrusted views must not query a cluster */
        rc = sqlite3_vtab_config(db, SQLITE_VTAB_DIRECTONLY);
    struct scan_table *table = rc == SQLITE_OK ? sqlite3_malloc64(sizeof *table) : NULL;
    if (!table)
        return rc == SQLITE_OK ? SQLITE_NOMEM : rc;
    *table = (struct scan_table){.host = arg};
    vtabi_host_acquire(table->host);
    *out = &table->base;
    return SQLITE_OK;
}

static int scan_disconnect(sqlite3_vtab *vtab)
{
    vtabi_host_release(((struct scan_table *)vtab)->host);
    sqlite3_free(vtab);
    return SQLITE_OK;
}

/* Implements xBestIndex. idxNum has a bit for each hidden column that is given, and xFilter
 * receives their values in column order. */
static int scan_best_index(sqlite3_vtab *vtab, sqlite3_index_info *info)
{
    int at[COLUMNS] = {0}, count = 0; /* constraint index plus 1; 0 if there is none */
    (void)vtab;
    for (int i = 0; i < info->nConstraint; i++) {
        const struct sqlite3_index_constraint *c = &info->aConstraint[i];
        if (c->iColumn < COLUMN_TABLE || c->op != SQLITE_INDEX_CONSTRAINT_EQ)
            continue;
        if (!c->usable)
            return SQLITE_CONSTRAINT;
        at[c->iColumn] = i + 1;
    }
    if (!at[COLUMN_TABLE])
        return vtabi_plan_without_arguments(info);
    for (int column = COLUMN_TABLE; column < COLUMNS; column++) {
        if (!at[column])
            continue;
        info->aConstraintUsage[at[column] - 1].argvIndex = ++count;
        info->aConstraintUsage[at[column] - 1].omit = 1;
        info->idxNum |= 1 << column;
    }
    info->estimatedCost = 1e7;
    info->estimatedRows = 1000000;
    return SQLITE_OK;
}

static int scan_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    struct base_err err = {0};
    const int rc = vtabi_check_caller(((struct scan_table *)vtab)->host->db, "ringlet_scan", &err);
    if (rc != BASE_OK)
        return vtabi_report_status(vtab, rc, &err);
    struct scan_cursor *c = sqlite3_malloc64(sizeof *c);
    if (!c)
        return SQLITE_NOMEM;
    *c = (struct scan_cursor){0};
    *out = &c->base;
    return SQLITE_OK;
}

static void scan_reset(struct scan_cursor *c)
{
    node_scan_free(c->scan);
    for (int i = 0; i < COLUMNS; i++)
        sqlite3_value_free(c->arguments[i]);
    *c = (struct scan_cursor){.base = c->base};
}

static int scan_close(sqlite3_vtab_cursor *cursor)
{
    scan_reset((struct scan_cursor *)cursor);
    sqlite3_free(cursor);
    return SQLITE_OK;
}

static struct base_slice text_of(sqlite3_value *value, const char *fallback)
{
    const unsigned char *text = value ? sqlite3_value_text(value) : NULL;
    return text ? base_slice(text, (size_t)sqlite3_value_bytes(value)) : base_slice_str(fallback);
}

/* Reads a limit. An absent or NULL value yields 0, which means that no limit is specified. Returns
 * INVALID if it is negative. */
static int read_limit(sqlite3_value *value, const char *name, uint64_t *out, struct base_err *err)
{
    sqlite3_int64 number = value ? sqlite3_value_int64(value) : 0;
    if (number < 0)
        return base_err_set(err, BASE_E_INVALID, "ringlet_scan: %s must not be negative", name);
    *out = (uint64_t)number;
    return BASE_OK;
}

/* Opens the scan with the cursor's arguments and fetches its first row. */
static int start_scan(struct scan_cursor *c, struct base_err *err)
{
    struct vtabi_host *host = ((struct scan_table *)c->base.pVtab)->host;
    struct node_scan_options options = {.table = text_of(c->arguments[COLUMN_TABLE], ""),
                                        .selected = text_of(c->arguments[COLUMN_SELECTED], "*"),
                                        .condition = text_of(c->arguments[COLUMN_CONDITION], ""),
                                        .consistency = host->consistency};
    struct vtabi_link *link;
    uint64_t jobs = 0;
    int rc = read_limit(c->arguments[COLUMN_JOBS], "jobs", &jobs, err);
    if (rc == BASE_OK)
        rc = read_limit(c->arguments[COLUMN_ROWS_PER_SECOND], "rows_per_second",
                        &options.rows_per_second, err);
    if (rc == BASE_OK)
        rc = read_limit(c->arguments[COLUMN_BYTES_PER_SECOND], "bytes_per_second",
                        &options.bytes_per_second, err);
    options.jobs = jobs == 0 ? DEFAULT_JOBS : jobs < UINT32_MAX ? (unsigned)jobs : UINT32_MAX;
    if (rc == BASE_OK)
        rc = vtabi_host_open_default_link(host, true, &link, err);
    if (rc == BASE_OK)
        rc = node_scan_open(link->session, &options, &c->scan, err);
    return rc == BASE_OK ? node_scan_next(c->scan, &c->row, &c->done, err) : rc;
}

static int scan_filter(sqlite3_vtab_cursor *cursor, int idx_num, const char *idx_str, int argc,
                       sqlite3_value **argv)
{
    struct scan_cursor *c = (struct scan_cursor *)cursor;
    struct base_err err = {0};
    (void)idx_str;
    scan_reset(c);
    if (argc == 0) {
        const int rc = base_err_set(&err, BASE_E_INVALID,
                                    "ringlet_scan('KEYSPACE.TABLE' [, 'count(*) AS n' [, "
                                    "'condition']]): no table specified");
        return vtabi_report_status(cursor->pVtab, rc, &err);
    }
    for (int column = COLUMN_TABLE, i = 0; column < COLUMNS && i < argc; column++) {
        if (!(idx_num >> column & 1))
            continue;
        c->arguments[column] = sqlite3_value_dup(argv[i++]);
        if (!c->arguments[column])
            return SQLITE_NOMEM;
    }
    return vtabi_report_status(cursor->pVtab, start_scan(c, &err), &err);
}

static int scan_next(sqlite3_vtab_cursor *cursor)
{
    struct scan_cursor *c = (struct scan_cursor *)cursor;
    struct base_err err = {0};
    c->number++;
    return vtabi_report_status(cursor->pVtab, node_scan_next(c->scan, &c->row, &c->done, &err),
                               &err);
}

static int scan_eof(sqlite3_vtab_cursor *cursor)
{
    return ((struct scan_cursor *)cursor)->row.len == 0;
}

static int scan_column(sqlite3_vtab_cursor *cursor, sqlite3_context *context, int column)
{
    struct scan_cursor *c = (struct scan_cursor *)cursor;
    if (column == COLUMN_ROW)
        vtabi_set_result(context,
                         &(struct model_sql_value){.kind = MODEL_SQL_JSON, .bytes = c->row});
    else if (column == COLUMN_DONE)
        sqlite3_result_double(context, c->done);
    else if (c->arguments[column])
        sqlite3_result_value(context, c->arguments[column]);
    return SQLITE_OK;
}

static int scan_rowid(sqlite3_vtab_cursor *cursor, sqlite3_int64 *rowid)
{
    *rowid = ((struct scan_cursor *)cursor)->number;
    return SQLITE_OK;
}

static const sqlite3_module scan_module = {
    .xConnect = scan_connect,
    .xBestIndex = scan_best_index,
    .xDisconnect = scan_disconnect,
    .xOpen = scan_open,
    .xClose = scan_close,
    .xFilter = scan_filter,
    .xNext = scan_next,
    .xEof = scan_eof,
    .xColumn = scan_column,
    .xRowid = scan_rowid,
};

int vtabi_scan_register(struct vtabi_host *host)
{
    vtabi_host_acquire(host);
    return sqlite3_create_module_v2(host->db, "ringlet_scan", &scan_module, host, scan_release);
}
