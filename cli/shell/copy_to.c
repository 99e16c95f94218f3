/* COPY TO: reads a table page by page and writes its rows as CSV. See copy_private.h. */
#include "cli/shell/copy_private.h"
#include "cli/shell/shell_private.h"

#include <errno.h>

struct output {
    FILE *file;
    struct base_buf line, value; /* scratch buffers for one line and one field */
    uint64_t rows, rows_in_file;
    unsigned files; /* number of files opened so far */
};

/* Closes the current output file and opens the next: PATH, then PATH.1, PATH.2 and so on. */
static int open_next_file(struct cli_copy *c, struct output *out, struct base_err *err)
{
    char path[4096];
    out->rows_in_file = 0;

    if (!c->path) {
        out->file = stdout;
        return BASE_OK;
    }

    FILE *previous = out->file;
    out->file = NULL;
    if (previous && fclose(previous) != 0)
        return base_err_set(err, BASE_E_IO, "%s: %s", c->path, strerror(errno));

    if (out->files == 0)
        snprintf(path, sizeof path, "%s", c->path);
    else
        snprintf(path, sizeof path, "%s.%u", c->path, out->files);

    out->file = fopen(path, "we");
    if (!out->file)
        return base_err_set(err, BASE_E_IO, "Can't open '%s' for writing: %s", path,
                            strerror(errno));
    out->files++;
    return BASE_OK;
}

/* Writes `out->line` and a newline to the file. */
static int write_line(struct output *out, struct base_err *err)
{
    int rc = base_buf_put_u8(&out->line, '\n');
    if (rc == BASE_OK && fwrite(out->line.data, 1, out->line.len, out->file) != out->line.len)
        return base_err_set(err, BASE_E_IO, "write: %s", strerror(errno));
    return rc == BASE_OK ? rc : base_err_set(err, rc, "a row is too long");
}

static int write_header(const struct cli_copy *c, struct output *out, struct base_err *err)
{
    base_buf_reset(&out->line);
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < c->column_count; i++)
        rc =
            cli_csv_put(&c->dialect, base_slice_str(c->columns[i].name), i == 0, false, &out->line);
    return rc == BASE_OK ? write_line(out, err) : base_err_set(err, rc, "the header is too long");
}

/* Writes the rows of one page, starting a new file after every MAXOUTPUTSIZE rows. */
static int write_rows(struct cli_copy *c, const struct cql_result_info *result, struct output *out,
                      struct base_err *err)
{
    struct cql_value cells[CLI_COPY_COLUMNS_MAX];
    struct base_reader rows = base_reader(result->rows);
    int rc = BASE_OK;
    while (rc == BASE_OK && cql_next_row(&rows, cells, result->column_count)) {
        if (c->output_size_max > 0 && out->rows_in_file == (uint64_t)c->output_size_max) {
            rc = open_next_file(c, out, err);
            if (rc == BASE_OK && c->header)
                rc = write_header(c, out, err);
        }

        base_buf_reset(&out->line);
        for (size_t i = 0; rc == BASE_OK && i < result->column_count; i++) {
            struct cli_text text = {.out = &out->value};
            base_buf_reset(&out->value);
            rc = cli_format_value(&c->format, result->columns[i].type, &cells[i], &text);

            /* Quotes distinguish a value from a null, and an only field from a blank line. */
            const struct base_slice field = base_buf_view(&out->value);
            const bool needs_quotes = cells[i].state == CQL_VALUE_SET &&
                                      (base_slice_equal(field, base_slice_str(c->format.null)) ||
                                       (!field.len && c->column_count == 1));
            if (rc == BASE_OK)
                rc = cli_csv_put(&c->dialect, field, i == 0, needs_quotes, &out->line);
        }

        if (rc == BASE_OK)
            rc = write_line(out, err);
        else if (!base_err_text(err)[0])
            base_err_set(err, rc, "a row is too long");
        out->rows += rc == BASE_OK;
        out->rows_in_file += rc == BASE_OK;
    }
    return rc;
}

/* Builds the SELECT statement, restricted to the range of BEGINTOKEN and ENDTOKEN. */
static int make_query(const struct cli_copy *c, struct base_buf *text)
{
    const char *const tokens[] = {c->begin_token, c->end_token};
    for (size_t i = 0; i < c->column_count; i++)
        base_buf_addf(text, "%s%s", i ? ", " : "SELECT ", c->columns[i].cql);
    base_buf_addf(text, " FROM \"%s\".\"%s\"", c->keyspace, c->table);
    for (int is_end = 0; is_end < 2; is_end++) {
        if (!tokens[is_end])
            continue;
        base_buf_addf(text, " %s token(", is_end && c->begin_token ? "AND" : "WHERE");
        for (size_t i = 0; i < c->key_count && c->keys[i].kind == CLI_COPY_PARTITION_KEY; i++)
            base_buf_addf(text, "%s%s", i ? ", " : "", c->keys[i].cql);
        base_buf_addf(text, ") %s %s", is_end ? "<=" : ">", tokens[is_end]);
    }
    return base_buf_end(text);
}

/* Fetches one page. Retries transient errors, for up to MAXATTEMPTS attempts in total. */
static int fetch_page(struct cli_copy *c, struct base_arena *arena, const struct cql_query *query,
                      struct driver_reply *reply, struct base_err *err)
{
    for (int64_t attempt = 1;; attempt++) {
        base_arena_reset(arena);
        base_err_clear(err);
        int rc = driver_query(&c->shell->cql, arena, query, false, reply, err);
        if (rc == BASE_OK && !reply->is_error)
            return BASE_OK;

        if (rc == BASE_OK)
            base_err_set(err, BASE_E_INVALID, "%.*s%s", BASE_SLICE_ARG(reply->error.message),
                         cli_shell_is_page_too_large(&reply->error)
                             ? " Use WITH PAGESIZE = n, where n is at most the threshold."
                             : "");

        bool is_transient =
            rc == BASE_E_TIMEOUT || (rc == BASE_OK && reply->error.code >= CQL_ERROR_UNAVAILABLE &&
                                     reply->error.code < CQL_ERROR_SYNTAX);
        if (!is_transient || attempt >= c->attempts_max)
            return rc == BASE_OK ? BASE_E_INVALID : rc;

        const bool failed = c->shell->failed;
        cli_shell_fail(c->shell, "%s (retrying, attempt %lld of %lld)", base_err_text(err),
                       (long long)attempt, (long long)c->attempts_max);
        c->shell->failed = failed; /* only the last attempt decides the exit status */
    }
}

static int copy_pages(struct cli_copy *c, struct output *out, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    BASE_AUTO_BUF(text, 1 << 20);
    BASE_AUTO_BUF(paging_state_copy, 1 << 20);
    struct driver_reply reply;

    c->format.float_digits = (unsigned)c->float_digits;
    c->format.double_digits = (unsigned)c->double_digits;

    int rc = make_query(c, &text), timeout_ms = c->shell->cql.config.request_timeout_ms;
    c->shell->cql.config.request_timeout_ms = (int)(c->page_timeout_s * 1000);
    struct cql_query query = cli_shell_make_query(c->shell, base_buf_view(&text));
    query.options.has_page_size = true;
    query.options.page_size = (int32_t)c->page_size;

    while (rc == BASE_OK) {
        rc = fetch_page(c, &arena, &query, &reply, err);
        if (rc == BASE_OK)
            rc = write_rows(c, &reply.result, out, err);
        cli_copy_report_progress(c, out->rows, false);

        if (rc != BASE_OK || !reply.result.has_more)
            break;
        rc = base_buf_set(&paging_state_copy, reply.result.paging_state);
        query.options.paging_state = base_buf_view(&paging_state_copy);
        if (cli_interrupted)
            rc = base_err_set(err, BASE_E_INTERRUPTED,
                              "interrupted; the file contains only the rows read so far");
    }

    c->shell->cql.config.request_timeout_ms = timeout_ms;
    return rc;
}

/* Warns about each exported column that has a mask. A result does not show whether it is masked. */
static void warn_about_masks(struct cli_copy *c)
{
    struct base_reader rows;
    struct cql_value name;
    struct base_err ignored = {0};
    if (cli_shell_select(c->shell, &c->arena, 1, &rows, &ignored,
                         "SELECT column_name FROM system_schema.column_masks WHERE "
                         "keyspace_name = '%s' AND table_name = '%s'",
                         c->keyspace, c->table) != BASE_OK)
        return; /* servers before Cassandra 5 lack the table */
    while (cql_next_row(&rows, &name, 1))
        for (size_t i = 0; i < c->column_count; i++)
            if (base_slice_equal(name.bytes, base_slice_str(c->columns[i].name)))
                fprintf(stderr,
                        "Warning: column %s is masked. Unless your role has the UNMASK "
                        "permission, the export contains masks instead of its values.\n",
                        c->columns[i].name);
}

void cli_copy_to(struct cli_copy *c)
{
    struct output out = {0};
    struct base_err err = {0};
    char elapsed[96];

    base_buf_init(&out.line, CLI_CSV_RECORD_SIZE_MAX);
    base_buf_init(&out.value, CLI_CSV_RECORD_SIZE_MAX);
    warn_about_masks(c);

    int rc = c->page_size > 0
                 ? open_next_file(c, &out, &err)
                 : base_err_set(&err, BASE_E_INVALID, "the page size must be at least 1");
    if (rc == BASE_OK && c->header)
        rc = write_header(c, &out, &err);
    if (rc == BASE_OK)
        rc = copy_pages(c, &out, &err);

    if (c->path && out.file && fclose(out.file) != 0 && rc == BASE_OK)
        rc = base_err_set(&err, BASE_E_IO, "%s: %s", c->path, strerror(errno));
    if (!c->path && fflush(stdout) != 0 && rc == BASE_OK)
        rc = base_err_set(&err, BASE_E_IO, "write: %s", strerror(errno));

    if (rc != BASE_OK)
        cli_shell_fail(c->shell, "%s", err.text);
    if (out.file) { /* otherwise the export never started */
        cli_copy_report_progress(c, out.rows, true);
        cli_copy_format_elapsed(c, elapsed);
        cli_copy_print_status(c, "%llu rows exported to %u files in %s.\n",
                              (unsigned long long)out.rows, out.files, elapsed);
    }

    if (rc == BASE_E_CLOSED)
        c->shell->lost = true;
    base_buf_fini(&out.line);
    base_buf_fini(&out.value);
}
