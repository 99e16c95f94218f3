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

enum { COLUMN_ROW, COLUMN_DONE, RESULT_COUNT };
enum { TABLE, SELECTED, CONDITION, JOBS, ROWS_PER_SECOND, BYTES_PER_SECOND, ARGUMENT_COUNT };

#define DEFAULT_JOBS 4

struct scan_cursor {
    struct vtabi_function_cursor base; /* must be first */
    struct node_scan *scan;
    struct base_slice row; /* the current row as JSON; empty at the end */
    double done;           /* fraction of the ring that has been read, from 0 to 1 */
};

static void stop_scan(void *cursor)
{
    node_scan_free(((struct scan_cursor *)cursor)->scan);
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

/* Opens the scan with the cursor's arguments. */
static int start_scan(void *cursor, int argc, sqlite3_value **argv, struct base_err *err)
{
    struct scan_cursor *c = cursor;
    argv = c->base.arguments; /* these keep their places if some are skipped */
    if (argc == 0)
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_scan('KEYSPACE.TABLE' [, 'count(*) AS n' [, 'condition']]): "
                            "no table specified");

    struct node_scan_options options = {.table = text_of(argv[TABLE], ""),
                                        .selected = text_of(argv[SELECTED], "*"),
                                        .condition = text_of(argv[CONDITION], ""),
                                        .consistency = c->base.host->consistency};

    uint64_t jobs = 0;
    BASE_TRY(read_limit(argv[JOBS], "jobs", &jobs, err));
    BASE_TRY(read_limit(argv[ROWS_PER_SECOND], "rows_per_second", &options.rows_per_second, err));
    BASE_TRY(
        read_limit(argv[BYTES_PER_SECOND], "bytes_per_second", &options.bytes_per_second, err));
    options.jobs = jobs == 0 ? DEFAULT_JOBS : jobs < UINT32_MAX ? (unsigned)jobs : UINT32_MAX;

    BASE_TRY(vtabi_function_cursor_open_site(&c->base, true, err));
    BASE_TRY(vtabi_function_cursor_hold_snapshot(&c->base, NULL, err));
    return node_scan_open(c->base.site->session, &options, &c->scan, err);
}

static int advance_cursor(void *cursor, struct base_err *err)
{
    struct scan_cursor *c = cursor;
    BASE_TRY(node_scan_next(c->scan, &c->row, &c->done, err));
    c->base.has_row = c->row.len > 0;
    return BASE_OK;
}

static int get_column(void *cursor, sqlite3_context *context, int column)
{
    const struct scan_cursor *c = cursor;
    if (column == COLUMN_ROW)
        vtabi_set_text_result(context, MODEL_SQL_JSON, c->row);
    else
        sqlite3_result_double(context, c->done);
    return SQLITE_OK;
}

/** `ringlet_scan('ks.table' [, selected [, condition]])`: Reads a whole table by token ranges, and
 * returns JSON objects in the column `row`. The CQL select list and condition are evaluated for
 * each range, where its rows are stored. */
const struct vtabi_table_function vtabi_scan_function = {
    .name = "ringlet_scan",
    .columns = "\"row\" TEXT, done REAL, source HIDDEN, selected HIDDEN, condition HIDDEN, "
               "jobs HIDDEN, rows_per_second HIDDEN, bytes_per_second HIDDEN",
    .result_count = RESULT_COUNT,
    .argument_count = ARGUMENT_COUNT,
    .holds_snapshot = true,
    .estimated_cost = 1e7,
    .estimated_rows = 1000000,
    .cursor_size = sizeof(struct scan_cursor),
    .start = start_scan,
    .next = advance_cursor,
    .get_column = get_column,
    .stop = stop_scan,
};
