/* Result output of `ringlet sql` (sql_private.h). Rows are printed as SQLite produces them, so a
 * result of any length needs memory for only one page. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/hex.h"
#include "base/json.h"
#include "base/redact/redact.h"
#include "cli/sql/sql_private.h"
#include "cli/text/csv.h"
#include "cli/text/format.h"
#include "cli/text/table.h"
#include "vtab/extension.h"

enum { PAGE_ROWS = 1000, CELL_SIZE_MAX = 1 << 30 };

struct result_printer {
    struct cli_sql *sql;
    sqlite3_stmt *statement;
    struct base_arena arena;
    struct base_slice *names; /* column names */
    int column_count;
    bool more;            /* the result has more than `rows_max` rows */
    struct base_buf text; /* scratch buffer, e.g. for a blob's hex digits */
};

/* Steps the statement and sets `*row` if there is a row to print. A row beyond `rows_max` sets
 * `printer->more` instead. */
static int step_statement(struct result_printer *printer, bool *row, struct base_err *err)
{
    int rc = sqlite3_step(printer->statement);
    *row = rc == SQLITE_ROW;
    if (rc != SQLITE_ROW && rc != SQLITE_DONE)
        return base_err_set(err, BASE_E_INVALID, "%s", vtab_describe_error(printer->sql->db));
    if (*row && printer->sql->rows_max && printer->sql->row_count == printer->sql->rows_max) {
        printer->more = true;
        *row = false;
    }
    printer->sql->row_count += *row;
    return BASE_OK;
}

/* Collects the column names, made unique and redacted. SQLite names a result column by the text of
 * its expression, which may contain a password. */
static int collect_column_names(struct result_printer *printer)
{
    printer->names =
        base_arena_zalloc(&printer->arena, (size_t)printer->column_count * sizeof *printer->names);
    const char **redacted =
        base_arena_alloc(&printer->arena, (size_t)printer->column_count * sizeof *redacted);
    if (!printer->names || !redacted)
        return BASE_E_NOMEM;

    for (int i = 0; i < printer->column_count; i++) {
        const char *name = sqlite3_column_name(printer->statement, i);
        if (!name || !(redacted[i] = base_redact_statement(&printer->arena, base_slice_str(name))))
            return BASE_E_NOMEM;

        int duplicates = 0;
        for (int k = 0; k < i; k++)
            duplicates += strcmp(redacted[k], redacted[i]) == 0;

        base_buf_reset(&printer->text);
        BASE_TRY(duplicates ? base_buf_printf(&printer->text, "%s:%d", redacted[i], duplicates)
                            : base_buf_put_str(&printer->text, redacted[i]));
        BASE_TRY(
            base_arena_copy(&printer->arena, base_buf_view(&printer->text), &printer->names[i]));
    }
    return BASE_OK;
}

/* Sets `*out` to the column's value as text. A blob becomes 0x followed by hexadecimal digits. */
static int get_column_text(struct result_printer *printer, int column, struct base_slice *out)
{
    bool is_blob = sqlite3_column_type(printer->statement, column) == SQLITE_BLOB;
    const uint8_t *bytes = is_blob ? sqlite3_column_blob(printer->statement, column)
                                   : sqlite3_column_text(printer->statement, column);
    size_t len = (size_t)sqlite3_column_bytes(printer->statement, column);
    *out = base_slice(bytes, len);
    if (!is_blob)
        return bytes ? BASE_OK : BASE_E_NOMEM;
    base_buf_reset(&printer->text);
    const int rc = base_hex_put(&printer->text, "0x", *out);
    *out = base_buf_view(&printer->text);
    return rc;
}

/* Table output. */

static void add_cell(struct result_printer *printer, struct cli_table *table, int column)
{
    struct base_slice text = BASE_SLICE_LIT("null");
    int type = sqlite3_column_type(printer->statement, column);
    if (type != SQLITE_NULL && table->rc == BASE_OK)
        table->rc = get_column_text(printer, column, &text);
    const char *colour = type == SQLITE_NULL   ? CLI_RED
                         : type == SQLITE_TEXT ? CLI_YELLOW
                         : type == SQLITE_BLOB ? CLI_MAGENTA
                                               : CLI_GREEN;
    cli_table_add_name(table, text, colour);
}

/* Prints up to PAGE_ROWS rows, starting at the current one. On return `*row` is true if more rows
 * remain. */
static int show_page(struct result_printer *printer, bool first, bool *row, struct base_err *err)
{
    struct cli_table table;
    int rc = BASE_OK;

    cli_table_init(&table, (size_t)printer->column_count, printer->sql->colours);
    for (int i = 0; i < printer->column_count; i++)
        cli_table_add_name(&table, printer->names[i], CLI_MAGENTA);

    for (int n = 0; n < PAGE_ROWS && *row && table.rc == BASE_OK; n++) {
        for (int i = 0; i < printer->column_count; i++)
            add_cell(printer, &table, i);
        if (table.rc == BASE_OK)
            rc = step_statement(printer, row, err); /* a failure clears *row */
    }

    if (table.rc != BASE_OK)
        rc = base_err_set(err, table.rc, "format row: %s", base_err_describe(table.rc));
    if (rc == BASE_OK) {
        cli_sql_progress_pause();
        cli_table_print(&table, stdout, first, false);
    }

    cli_table_fini(&table);
    return rc;
}

static int show_table(struct result_printer *printer, struct base_err *err)
{
    bool row = false;
    BASE_TRY(step_statement(printer, &row, err));
    for (bool first = true; first || row; first = false)
        BASE_TRY(show_page(printer, first, &row, err));
    printf("\n(%" PRIu64 " row%s%s)\n", printer->sql->row_count,
           printer->sql->row_count == 1 ? "" : "s", printer->more ? "; more rows not shown" : "");
    return BASE_OK;
}

/* JSON output. Each row is built in `line` and then printed. */

/* Writes a number that reads back as `real`. SQLite's own text may have only 15 digits. */
static void put_real(struct base_json_writer *w, double real)
{
    if (isinf(real))
        base_json_raw(w, NULL, base_slice_str(real > 0 ? "9e999" : "-9e999"));
    else
        base_json_double(w, NULL, real);
}

static int put_row(struct result_printer *printer, struct base_buf *line)
{
    struct base_json_writer w;
    struct base_slice text;
    int rc = BASE_OK;

    base_json_writer_init(&w, line);
    base_json_open_object(&w, NULL);

    for (int i = 0; i < printer->column_count && rc == BASE_OK; i++) {
        base_json_key_slice(&w, printer->names[i]);
        switch (sqlite3_column_type(printer->statement, i)) {
        case SQLITE_INTEGER:
            base_json_i64(&w, NULL, sqlite3_column_int64(printer->statement, i));
            break;
        case SQLITE_FLOAT:
            put_real(&w, sqlite3_column_double(printer->statement, i));
            break;
        case SQLITE_NULL:
            base_json_null(&w, NULL);
            break;
        default:
            rc = get_column_text(printer, i, &text);
            base_json_string(&w, NULL, text);
        }
    }

    base_json_close_object(&w);
    return rc == BASE_OK ? base_json_finish(&w) : rc;
}

static int put_columns(const struct result_printer *printer, struct base_buf *line)
{
    struct base_json_writer w;
    int rc = base_buf_put_str(line, ",\"columns\":");
    base_json_writer_init(&w, line);
    base_json_open_array(&w, NULL);
    for (int i = 0; i < printer->column_count; i++) {
        base_json_open_object(&w, NULL);
        base_json_string(&w, "name", printer->names[i]);
        base_json_close_object(&w);
    }
    base_json_close_array(&w);
    return rc == BASE_OK ? base_json_finish(&w) : rc;
}

/* Writes `line` to stdout and empties it. */
static void flush_line(struct base_buf *line)
{
    fwrite(line->data, 1, line->len, stdout);
    base_buf_reset(line);
}

/* Prints the "columns" and "rows" members, which follow "statement". Closes the array even if a row
 * fails, so that the line remains valid JSON. */
static int show_rows(struct result_printer *printer, struct base_buf *line, struct base_err *err)
{
    bool row;
    int rc = put_columns(printer, line);
    flush_line(line);
    fputs(",\"rows\":[", stdout);
    for (const char *comma = ""; rc == BASE_OK; comma = ",") {
        if ((rc = step_statement(printer, &row, err)) != BASE_OK || !row)
            break;
        rc = put_row(printer, line);
        if (rc != BASE_OK)
            base_err_explain(err, rc, "format row");
        else if (fputs(comma, stdout) >= 0)
            flush_line(line);
    }
    fputs(printer->more ? "],\"more\":true" : "]", stdout);
    return rc;
}

/* Runs a statement that has no result columns and prints the "changes" member. */
static int show_changes(struct result_printer *printer, struct base_err *err)
{
    bool row;
    sqlite3_int64 before = sqlite3_total_changes64(printer->sql->db);
    BASE_TRY(step_statement(printer, &row, err));
    printf(",\"changes\":%" PRId64, (int64_t)(sqlite3_total_changes64(printer->sql->db) - before));
    return BASE_OK;
}

static int show_json(struct result_printer *printer, struct base_err *err)
{
    BASE_AUTO_BUF(line, CELL_SIZE_MAX);

    const char *text = sqlite3_sql(printer->statement);
    text = base_redact_statement(&printer->arena, base_slice_str(text + strspn(text, " \t\r\n")));
    const int rc = text ? base_json_put_string(&line, base_slice_str(text)) : BASE_E_NOMEM;
    if (rc != BASE_OK)
        return base_err_set(err, rc, "%s", base_err_describe(rc));

    fputs("{\"statement\":", stdout);
    flush_line(&line);
    printer->sql->is_json_line_open = true;
    BASE_TRY(printer->column_count ? show_rows(printer, &line, err) : show_changes(printer, err));

    puts("}");
    printer->sql->is_json_line_open = false;
    return BASE_OK;
}

void cli_sql_print_error(const struct cli_sql *sql, const struct base_err *err)
{
    BASE_AUTO_BUF(text, CELL_SIZE_MAX);
    if (base_json_put_string(&text, base_slice_str(base_err_text(err))) == BASE_OK)
        printf("%s\"error\":%.*s}\n", sql->is_json_line_open ? "," : "{",
               BASE_SLICE_ARG(base_buf_view(&text)));
}

/* CSV output. As in PostgreSQL, NULL is an empty field and an empty string is quoted. */

static int put_csv_text(struct base_slice text, struct base_buf *line)
{
    static const struct cli_csv_dialect dialect = {.delimiter = ',', .quote = '"', .escape = '"'};
    return cli_csv_put(&dialect, text, true, text.len == 0, line);
}

static int put_csv_value(struct result_printer *printer, int column, struct base_buf *line)
{
    struct base_json_writer w;
    struct base_slice text;
    switch (sqlite3_column_type(printer->statement, column)) {
    case SQLITE_NULL:
        return BASE_OK;
    case SQLITE_FLOAT:
        base_json_writer_init(&w, line);
        put_real(&w, sqlite3_column_double(printer->statement, column));
        return base_json_finish(&w);
    default:
        BASE_TRY(get_column_text(printer, column, &text));
        return put_csv_text(text, line);
    }
}

/* Prints the column names if `is_header`, and otherwise the current row. */
static int print_csv_line(struct result_printer *printer, bool is_header, struct base_buf *line)
{
    for (int i = 0; i < printer->column_count; i++) {
        BASE_TRY(is_header ? put_csv_text(printer->names[i], line)
                           : put_csv_value(printer, i, line));
        BASE_TRY(base_buf_put_u8(line, i + 1 < printer->column_count ? ',' : '\n'));
    }
    cli_sql_progress_pause();
    flush_line(line);
    return ferror(stdout) ? BASE_E_IO : BASE_OK;
}

static int show_csv(struct result_printer *printer, struct base_err *err)
{
    BASE_AUTO_BUF(line, CELL_SIZE_MAX);
    bool row;
    int rc = step_statement(printer, &row, err);
    for (bool is_header = true; rc == BASE_OK && (is_header || row); is_header = false) {
        rc = print_csv_line(printer, is_header, &line);
        if (rc != BASE_OK)
            base_err_explain(err, rc, "print row");
        else if (!is_header)
            rc = step_statement(printer, &row, err);
    }
    return rc;
}

void cli_sql_print_done(const char *text)
{
    BASE_AUTO_BUF(quoted, CELL_SIZE_MAX);
    if (base_json_put_string(&quoted, base_slice_str(text)) == BASE_OK)
        printf("{\"statement\":%.*s,\"changes\":0}\n", BASE_SLICE_ARG(base_buf_view(&quoted)));
}

int cli_sql_run_and_print(struct cli_sql *sql, sqlite3_stmt *statement, struct base_err *err)
{
    struct result_printer printer = {
        .sql = sql, .statement = statement, .column_count = sqlite3_column_count(statement)};
    bool row;

    base_arena_init(&printer.arena);
    base_buf_init(&printer.text, CELL_SIZE_MAX);

    int rc = printer.column_count ? collect_column_names(&printer) : BASE_OK;
    if (rc != BASE_OK)
        base_err_set(err, rc, "%s", base_err_describe(rc));
    else if (sql->json)
        rc = show_json(&printer, err);
    else if (!printer.column_count)
        rc = step_statement(&printer, &row, err);
    else
        rc = sql->csv ? show_csv(&printer, err) : show_table(&printer, err);

    base_buf_fini(&printer.text);
    base_arena_fini(&printer.arena);
    return rc;
}
