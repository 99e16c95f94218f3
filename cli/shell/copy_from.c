/* COPY FROM: imports CSV files into a table by pipelining executions of one prepared statement. See
 * copy_private.h.
 *
 * 1. Each row is in exactly one state: in flight, imported or rejected. Rejected rows are written
 *    to the error file with their original fields.
 * 2. After a transient error a row is retried with the same values. A counter update that may have
 *    been applied is never retried.
 * 3. Ctrl-C stops reading the input, but the import still waits for the requests in flight.
 * 4. CQL cannot assign null to a column with a constraint. The INSERT leaves such a column unset,
 *    and a DELETE in the same batch removes its old value. */
#include "cli/shell/copy_private.h"
#include "cli/shell/shell_private.h"
#include "cql/core/ast.h"
#include "cql/cql.h"
#include "model/type/type.h"

#include <errno.h>
#include <glob.h>
#include <poll.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { IN_FLIGHT_MAX = 2048, ERRORS_SHOWN = 20 };
#define BACKOFF_NS UINT64_C(10000000) /* doubles with each attempt, up to a factor of 128 */

/* A slot for one row in flight. The slot's index determines the request's stream id. */
struct row_slot {
    /* `values` holds the serialized values for EXECUTE, concatenated. `raw` holds the original
     * fields as a CSV line. */
    struct base_buf values, raw;
    size_t *ends;         /* end offset of each value in `values`; SIZE_MAX for null */
    int64_t attempts;     /* times the row has been sent */
    uint64_t retry_at_ns; /* time of the retry after an OVERLOADED error; 0 once sent */
    bool busy;
};
/* The state of one COPY FROM. */
struct import {
    struct cli_copy *copy;
    struct base_arena arena; /* holds the prepared statement */
    struct base_arena reply; /* holds the response being decoded */
    struct cql_prepared_info prepared;
    size_t *bind_columns; /* index of the file column for each bind marker */
    bool has_counter;
    struct row_slot *slots;
    /* The number of slots, of those in use, and of those in use that wait for a retry. */
    size_t slot_count, in_flight, backoff_count;
    int16_t *free_list; /* stack of the indexes of unused slots */
    size_t free_count;
    struct cli_csv_record record;
    FILE *file, *error_file;
    char error_path[4096];
    int error_errno; /* errno of a failure to open or write error_file, or 0 */
    glob_t paths;
    size_t next_path; /* index in `paths` of the next file to open */
    /* `stopped` means that Ctrl-C or an error ended the reading early. `expects_header` means that
     * the next record is a header line. */
    bool at_end, is_stdin, stopped, expects_header;
    /* Totals for the report. `read` counts records, and `rejected` counts rejected rows. */
    uint64_t files, read, imported, skipped, parse_errors, insert_errors, rejected;
};

/* Rejected rows. */

/* Creates the error file. An existing regular file is first renamed with a timestamp suffix;
 * anything else, such as /dev/null, is left in place. */
static void open_error_file(struct import *im)
{
    char old[4200];
    struct stat st;
    time_t now = time(NULL);
    struct tm tm;
    if (stat(im->error_path, &st) == 0 && S_ISREG(st.st_mode) && localtime_r(&now, &tm)) {
        size_t n = (size_t)snprintf(old, sizeof old, "%s", im->error_path);
        strftime(old + n, sizeof old - n, ".%Y%m%d_%H%M%S", &tm);
        rename(im->error_path, old);
    }
    im->error_file = fopen(im->error_path, "we");
    if (!im->error_file)
        im->error_errno = errno;
}

/* Writes a row to the error file. Prints the error for the first ERRORS_SHOWN rows only. */
static void reject_row(struct import *im, const char *kind, const char *why, struct base_slice raw)
{
    struct cli_copy *c = im->copy;
    if (!im->error_file && !im->error_errno)
        open_error_file(im);
    if (im->error_file) {
        fwrite(raw.data, 1, raw.len, im->error_file);
        putc('\n', im->error_file);
    }
    if (im->rejected++ < ERRORS_SHOWN)
        cli_shell_fail(c->shell, "Failed to import 1 rows: %s - %s,  given up without retries",
                       kind, why);
    c->shell->failed = true;
}

/* Reports the number of rejected rows and the file that holds them, or why it could not be
 * written. */
static void report_rejected_rows(struct import *im, uint64_t failed)
{
    struct cli_shell *shell = im->copy->shell;
    if (im->error_file && fflush(im->error_file) != 0)
        im->error_errno = errno;
    if (im->error_errno)
        cli_shell_fail(shell, "Failed to process %llu rows; they could not be written to %s: %s",
                       (unsigned long long)failed, im->error_path, strerror(im->error_errno));
    else
        cli_shell_fail(shell, "Failed to process %llu rows; failed rows written to %s",
                       (unsigned long long)failed, im->error_path);
}

/* Rejects a row that cannot be converted, and stops the import beyond MAXPARSEERRORS. */
static void count_parse_error(struct import *im, const char *why, struct base_slice raw)
{
    im->parse_errors++;
    reject_row(im, "ParseError", why, raw);
    if (im->copy->parse_errors_max >= 0 &&
        im->parse_errors > (uint64_t)im->copy->parse_errors_max) {
        cli_shell_fail(im->copy->shell, "Exceeded maximum number of parse errors %lld",
                       (long long)im->copy->parse_errors_max);
        im->stopped = true;
    }
}

/* Rejects a row that the server refused, and stops the import beyond MAXINSERTERRORS. */
static void count_insert_error(struct import *im, const char *kind, const char *why,
                               struct base_slice raw)
{
    im->insert_errors++;
    reject_row(im, kind, why, raw);
    if (im->copy->insert_errors_max >= 0 &&
        im->insert_errors > (uint64_t)im->copy->insert_errors_max && !im->stopped) {
        cli_shell_fail(im->copy->shell, "Exceeded maximum number of insert errors %lld",
                       (long long)im->copy->insert_errors_max);
        im->stopped = true;
    }
}

/* The prepared statement. */

/* Builds the INSERT statement, or an UPDATE for a counter table, and fills `bind_columns`. Returns
 * the number of bind markers. */
static size_t put_statement(struct import *im, struct base_buf *text)
{
    const struct cli_copy *c = im->copy;
    size_t bind = 0;

    if (!im->has_counter) {
        base_buf_addf(text, "INSERT INTO \"%s\".\"%s\" (", c->keyspace, c->table);
        for (size_t i = 0; i < c->column_count; i++) {
            if (c->columns[i].skip)
                continue;
            base_buf_addf(text, "%s%s", bind ? ", " : "", c->columns[i].cql);
            im->bind_columns[bind++] = i;
        }
        for (size_t i = 0; i < bind; i++)
            base_buf_addf(text, "%s?", i ? ", " : ") VALUES (");
        base_buf_add_u8(text, ')');
        if (c->ttl > 0)
            base_buf_addf(text, " USING TTL %lld", (long long)c->ttl);
        return bind;
    }

    base_buf_addf(text, "UPDATE \"%s\".\"%s\"", c->keyspace, c->table);
    for (int keys = 0; keys < 2; keys++) {
        for (size_t i = 0, count = 0; i < c->column_count; i++) {
            const char *name = c->columns[i].cql;
            if (c->columns[i].skip || (c->columns[i].kind != CLI_COPY_REGULAR) != (keys == 1))
                continue;
            if (keys)
                base_buf_addf(text, "%s %s = ?", count++ ? " AND" : " WHERE", name);
            else
                base_buf_addf(text, "%s %s = %s + ?", count++ ? "," : " SET", name, name);
            im->bind_columns[bind++] = i;
        }
    }
    return bind;
}

/* Marks the columns that have constraints, which only DESCRIBE shows. If that fails, as it does
 * before Cassandra 4, nulls are sent as usual and the server reports any that it refuses. */
static void find_constraints(struct cli_copy *c)
{
    struct base_reader rows;
    struct cql_value cells[4];
    struct cql_statement *create;
    struct base_err ignored = {0};

    cli_shell_select(c->shell, &c->arena, 4, &rows, &ignored, "DESCRIBE TABLE \"%s\".\"%s\"",
                     c->keyspace, c->table);
    if (!cql_next_row(&rows, cells, 4))
        return;

    const struct base_slice text = base_slice(cells[3].bytes.data, cql_split(cells[3].bytes));
    if (cql_parse(&c->arena, text, &create, &ignored) != BASE_OK)
        return;

    for (const struct cql_column_def *def = create->columns; def; def = def->next)
        for (size_t i = 0; i < c->column_count; i++)
            if (base_slice_equal(def->name, base_slice_str(c->columns[i].name))) {
                c->columns[i].is_static = def->is_static;
                c->columns[i].has_check = def->constraints != NULL;
            }
}

static int prepare_insert(struct import *im, struct base_err *err)
{
    struct cli_copy *c = im->copy;
    struct base_buf text;
    struct driver_reply reply;

    for (size_t i = 0; i < c->column_count; i++)
        im->has_counter = im->has_counter || c->columns[i].is_counter;
    im->bind_columns = base_arena_zalloc(&im->arena, c->column_count * sizeof *im->bind_columns);
    if (!im->bind_columns)
        return base_err_set(err, BASE_E_NOMEM, "columns");

    base_buf_init_in_arena(&text, &im->arena, 1 << 20);
    const size_t used = put_statement(im, &text);
    BASE_TRY(base_buf_end(&text));
    BASE_TRY(driver_prepare(&c->shell->cql, &im->arena, base_buf_view(&text), &reply, err));

    if (reply.is_error)
        return base_err_set(err, BASE_E_INVALID, "%.*s", BASE_SLICE_ARG(reply.error.message));
    im->prepared = reply.result.prepared;
    return used == im->prepared.bind_count
               ? BASE_OK
               : base_err_set(err, BASE_E_INVALID,
                              "the prepared statement has %zu bind markers, expected %zu",
                              im->prepared.bind_count, used);
}

static int alloc_slots(struct import *im, struct base_err *err)
{
    int64_t wanted = im->copy->in_flight_max;

    im->slot_count = wanted < 1 ? 1 : wanted > IN_FLIGHT_MAX ? IN_FLIGHT_MAX : (size_t)wanted;
    im->slots = base_arena_zalloc(&im->arena, im->slot_count * sizeof *im->slots);
    im->free_list = base_arena_alloc(&im->arena, im->slot_count * sizeof *im->free_list);
    size_t *ends = base_arena_zalloc(&im->arena,
                                     im->slot_count * (im->prepared.bind_count + 1) * sizeof *ends);
    if (!im->slots || !im->free_list || !ends) {
        im->slots = NULL;
        return base_err_set(err, BASE_E_NOMEM, "requests");
    }

    for (size_t i = 0; i < im->slot_count; i++) {
        base_buf_init(&im->slots[i].values, CLI_CSV_RECORD_SIZE_MAX);
        base_buf_init(&im->slots[i].raw, CLI_CSV_RECORD_SIZE_MAX);
        im->slots[i].ends = ends + i * (im->prepared.bind_count + 1);
        im->free_list[im->free_count++] = (int16_t)i;
    }
    return BASE_OK;
}

/* Files. */

/* Expands the path, a comma-separated list of glob patterns, into `im->paths`. */
static int find_files(struct import *im, struct base_err *err)
{
    struct cli_copy *c = im->copy;
    if (!c->path) {
        im->is_stdin = true;
        return BASE_OK;
    }

    for (const char *at = c->path; *at;) {
        size_t len = strcspn(at, ",");
        const char *begin = at + strspn(at, " ");

        char *pattern =
            base_arena_strdup(&im->arena, base_slice(begin, len - (size_t)(begin - at)));
        if (!pattern)
            return base_err_set(err, BASE_E_NOMEM, "paths");

        if (*pattern &&
            glob(pattern, GLOB_TILDE | GLOB_NOCHECK | (im->paths.gl_pathc ? GLOB_APPEND : 0), NULL,
                 &im->paths) != 0)
            return base_err_set(err, BASE_E_INVALID, "cannot expand the file pattern '%s'",
                                pattern);
        at += len + (at[len] == ',');
    }
    return im->paths.gl_pathc ? BASE_OK : base_err_set(err, BASE_E_INVALID, "No file specified");
}

/* Skips a UTF-8 byte order mark, so that it does not become part of the first field. */
static int skip_byte_order_mark(FILE *file)
{
    static const uint8_t mark[3] = {0xEF, 0xBB, 0xBF};
    int c[3], n = 0;
    while (n < 3 && (c[n] = getc(file)) == mark[n])
        n++;
    if (n == 3)
        return BASE_OK;
    for (int back = n; back >= 0; back--) /* glibc can push back all the bytes read */
        if (c[back] != EOF && ungetc(c[back], file) == EOF)
            return BASE_E_IO;
    return BASE_OK;
}

/* Closes the current file and opens the next. Sets `*more` to false if there is none. */
static int open_next_file(struct import *im, bool *more, struct base_err *err)
{
    struct cli_shell *shell = im->copy->shell;

    *more = true;
    if (im->file && !im->is_stdin)
        fclose(im->file);
    bool was_open = im->file != NULL;
    im->file = NULL;
    im->expects_header = im->copy->header;
    im->record.lines = 0;

    if (im->is_stdin) {
        *more = !was_open;
        im->file = was_open ? NULL : shell->input->file ? shell->input->file : stdin;
        if (!was_open && shell->tty)
            puts("[Use . on a line by itself to end input]");
    } else if (im->next_path == im->paths.gl_pathc) {
        *more = false;
    } else {
        const char *path = im->paths.gl_pathv[im->next_path++];
        im->file = fopen(path, "re");
        if (!im->file)
            return base_err_set(err, BASE_E_NOTFOUND, "Can't open '%s' for reading: %s", path,
                                strerror(errno));
        if (skip_byte_order_mark(im->file) != BASE_OK)
            return base_err_set(err, BASE_E_IO, "cannot read '%s'", path);
    }

    im->files += *more;
    return BASE_OK;
}

/* Reads the next record into `im->record`, moving on to the next file as needed and skipping
 * headers and SKIPROWS. Sets `*more` to false at the end of the input. */
static int read_next_record(struct import *im, bool *more, struct base_err *err)
{
    struct cli_copy *c = im->copy;
    for (;;) {
        *more = im->file != NULL;
        int rc = im->file ? cli_csv_read(&c->dialect, im->file, &im->record, more, err) : BASE_OK;
        if (rc != BASE_OK)
            return im->is_stdin
                       ? rc
                       : base_err_wrap(err, rc, "%s", im->paths.gl_pathv[im->next_path - 1]);

        if (*more && im->is_stdin && im->record.count == 1 &&
            base_slice_equal(cli_csv_field(&im->record, 0), BASE_SLICE_LIT(".")))
            *more = false;

        if (!*more) {
            rc = open_next_file(im, more, err);
            if (rc != BASE_OK || !*more)
                return rc;
        } else if (im->expects_header) {
            im->expects_header = false;
        } else if (c->skip_rows > 0) {
            c->skip_rows--;
            im->skipped++;
        } else {
            return BASE_OK;
        }
    }
}

/* Rows. */

/* Formats the current record as a CSV line in `raw`, for the error file. */
static int format_raw_record(struct import *im, struct base_buf *raw)
{
    base_buf_reset(raw);
    for (size_t i = 0; i < im->record.count; i++)
        BASE_TRY(cli_csv_put(&im->copy->dialect, cli_csv_field(&im->record, i), i == 0,
                             im->record.fields[i].is_quoted, raw));
    return BASE_OK;
}

/* Converts the field for bind marker `bind` and appends it to `f->values`. The value is null if the
 * field equals the NULL option and is not quoted text, or if it is empty and the type has no empty
 * representation. */
static int convert_field(struct import *im, struct row_slot *f, size_t bind, struct base_err *err)
{
    struct cli_copy *c = im->copy;
    const struct cli_copy_column *column = &c->columns[im->bind_columns[bind]];
    struct base_slice field = cli_csv_field(&im->record, im->bind_columns[bind]);
    const enum model_type_kind kind = im->prepared.binds[bind].type->kind;
    const bool is_quoted_text = im->record.fields[im->bind_columns[bind]].is_quoted &&
                                !strchr(c->format.null, c->dialect.delimiter) &&
                                (kind == MODEL_TYPE_TEXT || kind == MODEL_TYPE_ASCII);
    const bool null = !is_quoted_text && base_slice_equal(field, base_slice_str(c->format.null));
    size_t at = f->values.len;

    f->ends[bind] = SIZE_MAX;
    if (null && column->kind != CLI_COPY_REGULAR)
        return base_err_set(err, BASE_E_INVALID,
                            "Cannot insert null value for primary key column '%s'.%s", column->name,
                            c->format.null[0]
                                ? ""
                                : " If you want to insert empty strings, consider using the "
                                  "WITH NULL=<marker> option for COPY.");

    if (null && column->is_counter)
        field = BASE_SLICE_LIT("0");
    else if (null)
        return BASE_OK;

    int rc = cli_csv_parse_value(&c->format, im->prepared.binds[bind].type, field, &f->values, err);
    if (rc != BASE_OK && field.len == 0 && column->kind == CLI_COPY_REGULAR) {
        f->values.len = at;
        return BASE_OK;
    }
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "Failed to parse %.*s",
                             (int)(field.len < 80 ? field.len : 80), (const char *)field.data);

    f->ends[bind] = f->values.len;
    return BASE_OK;
}

/* Appends to `statements` a DELETE of the static or the regular columns that the INSERT,
 * statements[0], leaves unset, if there are any. */
static int add_delete(const struct import *im, struct base_arena *arena, bool is_static,
                      struct cql_batch_statement *statements, size_t *count)
{
    const struct cli_copy *c = im->copy;
    const struct cql_value *values = statements[0].values;
    struct cql_value *keys = base_arena_alloc(arena, im->prepared.bind_count * sizeof *keys);
    size_t key_count = 0;
    struct base_buf text;
    if (!keys)
        return BASE_E_NOMEM;

    base_buf_init_in_arena(&text, arena, 1 << 20);
    for (size_t i = 0; i < im->prepared.bind_count; i++) {
        const struct cli_copy_column *column = &c->columns[im->bind_columns[i]];
        if (values[i].state == CQL_VALUE_UNSET && column->is_static == is_static)
            base_buf_addf(&text, "%s %s", text.len ? "," : "DELETE", column->cql);
    }

    if (!text.len)
        return base_buf_end(&text);

    base_buf_addf(&text, " FROM \"%s\".\"%s\"", c->keyspace, c->table);
    for (size_t i = 0; i < im->prepared.bind_count; i++) {
        const struct cli_copy_column *column = &c->columns[im->bind_columns[i]];
        if (column->kind == CLI_COPY_REGULAR || (is_static && column->kind == CLI_COPY_CLUSTERING))
            continue;
        base_buf_addf(&text, " %s %s = ?", key_count ? "AND" : "WHERE", column->cql);
        keys[key_count++] = values[i];
    }

    statements[(*count)++] = (struct cql_batch_statement){
        .text = base_buf_view(&text), .values = keys, .value_count = key_count};
    return base_buf_end(&text);
}

/* Appends the body of a BATCH that executes `insert` and deletes the columns that it leaves
 * unset. */
static int put_batch(const struct import *im, const struct cql_execute *insert)
{
    struct driver_connection *cql = &im->copy->shell->cql;
    struct cql_batch_statement statements[3] = {{.id = insert->id,
                                                 .values = insert->options.values,
                                                 .value_count = insert->options.value_count}};
    struct cql_batch_request batch = {.kind = CQL_BATCH_UNLOGGED,
                                      .statements = statements,
                                      .statement_count = 1,
                                      .options.consistency = insert->options.consistency};

    BASE_AUTO_ARENA(arena);
    BASE_TRY(add_delete(im, &arena, true, statements, &batch.statement_count));
    BASE_TRY(add_delete(im, &arena, false, statements, &batch.statement_count));
    return cql_put_batch(&cql->out.bytes, cql->version, &batch);
}

/* Queues the request for the row in slot `index`, and counts the attempt. */
static int send_row(struct import *im, int16_t index, struct base_err *err)
{
    struct row_slot *f = &im->slots[index];
    struct driver_connection *cql = &im->copy->shell->cql;
    struct cql_value values[CLI_COPY_COLUMNS_MAX];
    size_t at = 0;
    bool needs_batch = false;

    for (size_t i = 0; i < im->prepared.bind_count; i++) {
        bool null = f->ends[i] == SIZE_MAX;
        values[i].state = null ? CQL_VALUE_NULL : CQL_VALUE_SET;
        values[i].bytes =
            null ? (struct base_slice){0} : base_slice(f->values.data + at, f->ends[i] - at);
        at = null ? at : f->ends[i];
        if (null && im->copy->columns[im->bind_columns[i]].has_check) {
            values[i].state = CQL_VALUE_UNSET;
            needs_batch = true;
        }
    }

    struct cql_execute execute = {.id = im->prepared.id,
                                  .result_metadata_id = im->prepared.result_metadata_id,
                                  .options = {.consistency = (uint16_t)im->copy->shell->consistency,
                                              .values = values,
                                              .value_count = im->prepared.bind_count,
                                              .serial_consistency = CQL_SERIAL_DEFAULT}};

    int rc = cql_wire_begin(&cql->out, needs_batch ? CQL_OPCODE_BATCH : CQL_OPCODE_EXECUTE,
                            (int16_t)(DRIVER_CALL_STREAM_MAX + 1 + index), 0);
    if (rc == BASE_OK) {
        rc = needs_batch ? put_batch(im, &execute)
                         : cql_put_execute(&cql->out.bytes, cql->version, &execute);
        rc = cql_wire_finish(&cql->out, rc);
    }

    f->attempts++;
    f->retry_at_ns = 0;
    return rc == BASE_OK ? rc : base_err_set(err, rc, "the row is too large to be sent");
}

/* Converts the current record into a free slot and sends it. If either step fails, rejects the
 * record as a parse error. */
static void submit_record(struct import *im)
{
    BASE_ASSERT(im->free_count > 0);
    struct cli_copy *c = im->copy;
    int16_t index = im->free_list[im->free_count - 1];
    struct row_slot *f = &im->slots[index];
    struct base_err err = {0};

    int rc = format_raw_record(im, &f->raw);
    base_buf_reset(&f->values);
    f->attempts = 0;
    if (rc == BASE_OK && im->record.count != c->column_count)
        rc = base_err_set(&err, BASE_E_INVALID, "Invalid row length %zu should be %zu",
                          im->record.count, c->column_count);
    for (size_t i = 0; rc == BASE_OK && i < im->prepared.bind_count; i++)
        rc = convert_field(im, f, i, &err);
    if (rc == BASE_OK)
        rc = send_row(im, index, &err);

    if (rc != BASE_OK) {
        count_parse_error(im, base_err_message(&err, rc), base_buf_view(&f->raw));
        return;
    }

    f->busy = true;
    im->free_count--;
    im->in_flight++;
}

static void release_slot(struct import *im, int16_t index)
{
    BASE_ASSERT(im->slots[index].busy);
    BASE_ASSERT(im->in_flight + im->free_count == im->slot_count);
    im->slots[index].busy = false;
    im->free_list[im->free_count++] = index;
    im->in_flight--;
}

/* Returns true if the request may be retried after this error. */
static bool is_retryable(const struct import *im, const struct cql_error *e)
{
    if (e->code == CQL_ERROR_UNAVAILABLE || e->code == CQL_ERROR_OVERLOADED ||
        e->code == CQL_ERROR_BOOTSTRAPPING)
        return true;
    return e->code == CQL_ERROR_WRITE_TIMEOUT && !im->has_counter;
}

/* Counts the row as imported, retries it or rejects it, according to the response. */
static int handle_response(struct import *im, struct cql_message *m, struct base_err *err)
{
    struct cql_prefix prefix;
    struct cql_error error;

    int index = m->stream - (DRIVER_CALL_STREAM_MAX + 1);
    if (index < 0 || (size_t)index >= im->slot_count || !im->slots[index].busy)
        return BASE_OK; /* an event, or a late response to an abandoned request */

    struct row_slot *f = &im->slots[index];
    base_arena_reset(&im->reply);
    int rc = cql_get_prefix(m, &im->reply, &prefix, err);
    if (rc != BASE_OK || m->opcode != CQL_OPCODE_ERROR) {
        im->imported += rc == BASE_OK;
        release_slot(im, (int16_t)index);
        return rc;
    }

    BASE_TRY(cql_get_error(&im->reply, im->copy->shell->cql.version, m->body, &error, err));
    bool overloaded = error.code == CQL_ERROR_OVERLOADED;
    int64_t attempts_max = overloaded ? im->copy->backoff_attempts_max : im->copy->attempts_max;

    if (is_retryable(im, &error) && f->attempts < attempts_max && !im->stopped) {
        if (!overloaded)
            return send_row(im, (int16_t)index, err);
        unsigned shift = f->attempts < 7 ? (unsigned)f->attempts : 7;
        f->retry_at_ns = cli_now_ns() + (BACKOFF_NS << shift);
        im->backoff_count++;
        return BASE_OK;
    }

    char why[512];
    snprintf(why, sizeof why, "%s: %.*s", driver_error_description(error.code),
             BASE_SLICE_ARG(error.message));
    count_insert_error(im, "Error", why, base_buf_view(&f->raw));
    release_slot(im, (int16_t)index);
    return BASE_OK;
}

/* Main loop. */

/* Reads and sends rows while a slot is free and INGESTRATE permits. */
static int submit_rows(struct import *im, struct base_err *err)
{
    struct cli_copy *c = im->copy;
    double allowed = c->rate > 0 ? (double)c->rate * (cli_copy_elapsed_seconds(c) + 0.1) : 1e300;
    while (!im->at_end && !im->stopped && im->free_count > 0 && (double)im->read < allowed) {
        bool more = c->rows_max < 0 || im->read < (uint64_t)c->rows_max;
        if (more)
            BASE_TRY(read_next_record(im, &more, err));
        if (!more) {
            im->at_end = true;
            break;
        }
        im->read++;
        submit_record(im);
    }
    return BASE_OK;
}

/* Resends the rows that were rejected as OVERLOADED and whose backoff has expired. */
static int resend_due_rows(struct import *im, struct base_err *err)
{
    uint64_t now_ns = im->backoff_count ? cli_now_ns() : 0;
    for (size_t i = 0; im->backoff_count && i < im->slot_count; i++) {
        struct row_slot *f = &im->slots[i];
        if (!f->busy || !f->retry_at_ns || f->retry_at_ns > now_ns)
            continue;
        im->backoff_count--;
        BASE_TRY(send_row(im, (int16_t)i, err));
    }
    return BASE_OK;
}

/* Writes the queued requests, waits briefly for the socket and handles the responses that have
 * arrived. */
static int poll_connection(struct import *im, struct base_err *err)
{
    BASE_TRY(resend_due_rows(im, err));

    struct driver_connection *cql = &im->copy->shell->cql;
    int rc = driver_write(cql, err);
    if (rc != BASE_OK && rc != BASE_E_BUSY)
        return rc;

    struct pollfd p = {.fd = cql->fd,
                       .events = (short)(POLLIN | (rc == BASE_E_BUSY ? POLLOUT : 0))};
    bool idle = im->in_flight == im->backoff_count; /* waiting only for INGESTRATE or a backoff */
    if (poll(&p, 1, idle ? 5 : 100) < 0 && errno != EINTR)
        return base_err_set(err, BASE_E_IO, "poll: %s", strerror(errno));
    if (!(p.revents & ~POLLOUT))
        return BASE_OK;

    rc = driver_read(cql, err);
    while (rc == BASE_OK) {
        struct cql_message message;
        enum cql_wire_step step = driver_next_message(cql, &message, err);
        if (step == CQL_WIRE_MORE)
            return BASE_OK;
        rc = step == CQL_WIRE_BAD ? BASE_E_INVALID : handle_response(im, &message, err);
    }
    return rc == BASE_E_BUSY ? BASE_OK : rc;
}

/* Sends rows and handles responses until the input ends and no request is in flight. Fails if no
 * row completes within REQUESTTIMEOUT. */
static int import_rows(struct import *im, struct base_err *err)
{
    find_constraints(im->copy);
    BASE_TRY(prepare_insert(im, err));
    BASE_TRY(alloc_slots(im, err));
    BASE_TRY(find_files(im, err));

    uint64_t last_progress_ns = cli_now_ns(), last_completed = 0;
    bool more;
    struct base_err input_err = {0};
    int input_rc = BASE_OK, rc = open_next_file(im, &more, err);
    while (rc == BASE_OK && (!(im->at_end || im->stopped) || im->in_flight > 0)) {
        if (cli_interrupted)
            im->stopped = true;
        if (input_rc == BASE_OK)
            input_rc = submit_rows(im, &input_err);
        if (input_rc != BASE_OK) /* reported once the requests in flight have ended */
            im->stopped = true;
        if (im->in_flight > 0 || !(im->at_end || im->stopped))
            rc = poll_connection(im, err);

        uint64_t completed = im->imported + im->insert_errors + im->parse_errors;
        if (completed != last_completed || im->in_flight == 0) {
            last_completed = completed;
            last_progress_ns = cli_now_ns();
        }
        if (rc == BASE_OK &&
            (double)(cli_now_ns() - last_progress_ns) / 1e9 > im->copy->request_timeout_s)
            rc = base_err_set(err, BASE_E_TIMEOUT, "No records inserted in %g seconds, aborting",
                              im->copy->request_timeout_s);

        cli_copy_report_progress(im->copy, completed, false);
    }
    return input_rc == BASE_OK ? rc : base_err_set(err, input_rc, "%s", input_err.text);
}

/* Rejects the rows still in flight, frees the slots' buffers and prints the summary. */
static void report_import(struct import *im, int rc, const struct base_err *err)
{
    struct cli_copy *c = im->copy;
    char elapsed[96];

    for (size_t i = 0; im->slots && i < im->slot_count;
         i++) { /* The connection is lost, so the outcome of the rows still in flight is unknown. */
        if (im->slots[i].busy) {
            im->insert_errors++;
            reject_row(im, "Error", "no response received", base_buf_view(&im->slots[i].raw));
            c->shell->lost = true;
        }
        base_buf_fini(&im->slots[i].values);
        base_buf_fini(&im->slots[i].raw);
    }

    uint64_t failed = im->parse_errors + im->insert_errors;
    cli_copy_report_progress(c, im->imported + failed, true);
    if (rc != BASE_OK)
        cli_shell_fail(c->shell, "%s%s", base_err_text(err),
                       im->file && !im->at_end ? "; the rest of the file was not read" : "");
    if (im->rejected > ERRORS_SHOWN)
        cli_shell_fail(c->shell, "… and %llu more similar errors",
                       (unsigned long long)(im->rejected - ERRORS_SHOWN));
    if (failed)
        report_rejected_rows(im, failed);

    cli_copy_format_elapsed(c, elapsed);
    cli_copy_print_status(c, "%llu rows imported from %llu files in %s (%llu skipped).\n",
                          (unsigned long long)im->imported, (unsigned long long)im->files, elapsed,
                          (unsigned long long)im->skipped);
}

void cli_copy_from(struct cli_copy *c)
{
    struct import *im = calloc(1, sizeof *im);
    struct base_err err = {0};
    BASE_ASSERT(im);

    im->copy = c;
    base_arena_init(&im->arena);
    base_arena_init(&im->reply);
    cli_csv_record_init(&im->record);

    if (c->error_file)
        snprintf(im->error_path, sizeof im->error_path, "%s", c->error_file);
    else
        snprintf(im->error_path, sizeof im->error_path, "import_%.48s_%.160s.err", c->keyspace,
                 c->table);

    report_import(im, import_rows(im, &err), &err);

    if (im->file && !im->is_stdin)
        fclose(im->file);
    if (im->error_file)
        fclose(im->error_file);
    globfree(&im->paths);
    cli_csv_record_fini(&im->record);
    base_arena_fini(&im->reply);
    base_arena_fini(&im->arena);
    free(im);
}
