/* Execution of CQL statements: fetches results page by page and prints rows, warnings and the
 * trace. Errors are worded as in the Python driver.
 *
 * As in cqlsh, each page is formatted separately, so a result of any size needs memory for only the
 * first page and the current one. */
#include <fnmatch.h>
#include <strings.h>

#include "base/consistency.h"
#include "cli/shell/shell_private.h"
#include "cli/text/format.h"

struct cql_query cli_shell_make_query(const struct cli_shell *shell, struct base_slice statement)
{
    return (struct cql_query){
        .text = statement,
        .options = {.consistency = (uint16_t)shell->consistency,
                    .has_page_size = shell->paging,
                    .page_size = shell->paging ? shell->page_size : 0,
                    .has_serial_consistency = shell->serial_consistency != BASE_CL_SERIAL,
                    .serial_consistency = (uint16_t)shell->serial_consistency}};
}

int cli_shell_select(struct cli_shell *shell, struct base_arena *arena, size_t width,
                     struct base_reader *rows, struct base_err *err, const char *fmt, ...)
{
    char text[1024];
    struct driver_reply reply;
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    const int rc = driver_simple_query(&shell->cql, arena, text, &reply, err);
    const bool has_rows = rc == BASE_OK && reply.result.column_count == width;
    *rows = base_reader(has_rows ? reply.result.rows : BASE_SLICE_LIT(""));
    return rc;
}

void cli_shell_print_warnings(struct cli_shell *shell, const struct cql_prefix *prefix)
{
    if (prefix->warning_count == 0)
        return;
    fputs("\nWarnings :\n", shell->out);
    for (size_t i = 0; i < prefix->warning_count; i++)
        fprintf(shell->out, "%.*s\n\n", BASE_SLICE_ARG(prefix->warnings[i]));
}

/* Errors. */

/* Returns the name of the Python driver's exception class for a protocol error code. */
static const char *error_class_name(int32_t code)
{
    static const struct {
        int32_t code;
        const char *name;
    } classes[] = {
        {CQL_ERROR_SERVER, "ServerError"},
        {CQL_ERROR_PROTOCOL, "ProtocolException"},
        {CQL_ERROR_CREDENTIALS, "AuthenticationFailed"},
        {CQL_ERROR_UNAVAILABLE, "Unavailable"},
        {CQL_ERROR_OVERLOADED, "OverloadedErrorMessage"},
        {CQL_ERROR_BOOTSTRAPPING, "IsBootstrappingErrorMessage"},
        {CQL_ERROR_TRUNCATE, "TruncateError"},
        {CQL_ERROR_WRITE_TIMEOUT, "WriteTimeout"},
        {CQL_ERROR_READ_TIMEOUT, "ReadTimeout"},
        {CQL_ERROR_READ_FAILURE, "ReadFailure"},
        {CQL_ERROR_FUNCTION_FAILURE, "FunctionFailure"},
        {CQL_ERROR_WRITE_FAILURE, "WriteFailure"},
        {CQL_ERROR_CDC_WRITE_FAILURE, "CDCWriteFailure"},
        {CQL_ERROR_CAS_WRITE_UNKNOWN, "CasWriteUnknown"},
        {CQL_ERROR_SYNTAX, "SyntaxException"},
        {CQL_ERROR_UNAUTHORIZED, "Unauthorized"},
        {CQL_ERROR_INVALID, "InvalidRequest"},
        {CQL_ERROR_CONFIG, "ConfigurationException"},
        {CQL_ERROR_ALREADY_EXISTS, "AlreadyExists"},
        {CQL_ERROR_UNPREPARED, "PreparedQueryNotFound"},
    };

    for (size_t i = 0; i < BASE_COUNT(classes); i++)
        if (classes[i].code == code)
            return classes[i].name;
    return "ErrorMessage";
}

/* Formats the Python driver's " info={...}" suffix, or an empty string for errors that have
 * none. */
static void format_error_info(const struct cql_error *error, char text[256])
{
    const struct cql_outcome *o = &error->outcome;
    const char *level = base_consistency_name(o->consistency);

    text[0] = 0;
    if (error->code == CQL_ERROR_UNAVAILABLE)
        snprintf(text, 256,
                 " info={'consistency': '%s', 'required_replicas': %u, 'alive_replicas': %u}",
                 level ? level : "?", o->required, o->alive);
    else if (error->code == CQL_ERROR_WRITE_TIMEOUT)
        snprintf(text, 256,
                 " info={'consistency': '%s', 'required_responses': %u, 'received_responses': %u, "
                 "'write_type': '%s'}",
                 level ? level : "?", o->required, o->received, cql_write_type_name(o->write_type));
    else if (error->code == CQL_ERROR_READ_TIMEOUT)
        snprintf(text, 256,
                 " info={'consistency': '%s', 'required_responses': %u, 'received_responses': %u}",
                 level ? level : "?", o->required, o->received);
    else if (error->code == CQL_ERROR_READ_FAILURE || error->code == CQL_ERROR_WRITE_FAILURE)
        snprintf(text, 256,
                 " info={'consistency': '%s', 'required_responses': %u, 'received_responses': %u, "
                 "'failures': %u}",
                 level ? level : "?", o->required, o->received, o->failures);
}

bool cli_shell_is_page_too_large(const struct cql_error *error)
{
    static const char text[] = "Guardrail page_size violated";
    return error->code == CQL_ERROR_INVALID && error->message.len >= strlen(text) &&
           memcmp(error->message.data, text, strlen(text)) == 0;
}

/* Prints a remedy for a common error whose text is Cassandra's, and which the server therefore
 * cannot extend. */
static void print_hint(struct cli_shell *shell, struct base_slice message)
{
    static const struct {
        const char *pattern, *text;
    } hints[] = {
        {"[Kk]eyspace * does*t exist", "DESCRIBE KEYSPACES lists the keyspaces"},
        {"[Tt]able * does*t exist", "DESCRIBE TABLES lists the tables"},
        {"Column * doesn't exist*", "DESCRIBE TABLE name lists the columns"},
        {"Undefined column name *", "DESCRIBE TABLE name lists the columns"},
        {"Invalid STRING constant *",
         "write numbers, booleans, UUIDs and collections without quotes"},
        {"Some * are missing: *", "give a value for every column of the primary key"},
        {"ORDER BY is only supported *", "add WHERE key = …, or sort with `ringlet sql`"},
        {"* by is currently only supported *", "`ringlet sql` sorts and groups by any column"},
    };

    char text[256];
    snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(message));
    for (size_t i = 0; i < BASE_COUNT(hints); i++)
        if (fnmatch(hints[i].pattern, text, 0) == 0)
            cli_shell_fail(shell, "Hint: %s.", hints[i].text);
}

/* Reports an error response from the server in the format of the Python driver. */
static void report_server_error(struct cli_shell *shell, const struct cql_error *error)
{
    char info[256];

    format_error_info(error, info);
    shell->has_syntax_error = error->code == CQL_ERROR_SYNTAX;
    if (shell->has_syntax_error)
        cli_shell_fail(shell, "SyntaxException: %.*s", BASE_SLICE_ARG(error->message));
    else if (error->code == CQL_ERROR_ALREADY_EXISTS && error->name.len)
        cli_shell_fail(shell, "AlreadyExists: Table '%.*s.%.*s' already exists",
                       BASE_SLICE_ARG(error->keyspace), BASE_SLICE_ARG(error->name));
    else if (error->code == CQL_ERROR_ALREADY_EXISTS)
        cli_shell_fail(shell, "AlreadyExists: Keyspace '%.*s' already exists",
                       BASE_SLICE_ARG(error->keyspace));
    else
        cli_shell_fail(shell, "%s: Error from server: code=%04x [%s] message=\"%.*s\"%s",
                       error_class_name(error->code), (unsigned)error->code,
                       driver_error_description(error->code), BASE_SLICE_ARG(error->message), info);

    if (shell->tty) /* The output of scripts is the same as in cqlsh. */
        print_hint(shell, error->message);
    if (cli_shell_is_page_too_large(error))
        cli_shell_fail(shell,
                       "Run PAGING n, where n is at most the threshold, and repeat the query.");
}

/* Runs a query. Returns false after reporting a failure or an error response. */
static bool fetch_page(struct cli_shell *shell, struct base_arena *arena,
                       const struct cql_query *query, bool tracing, struct driver_reply *reply)
{
    struct base_err err = {0};
    const int rc = driver_query(&shell->cql, arena, query, tracing, reply, &err);
    if (rc != BASE_OK)
        cli_shell_report_request_failure(shell, rc, &err);
    else if (reply->is_error)
        report_server_error(shell, &reply->error);
    return rc == BASE_OK && !reply->is_error;
}

/* Rows. */

/* Returns the header colour of a column: red for partition key, cyan for clustering, white for
 * static and magenta for other columns. */
static const char *colour_of_column(struct base_reader kinds, struct base_slice name)
{
    struct cql_value cells[2];
    while (cql_next_row(&kinds, cells, 2)) {
        if (!base_slice_equal(cells[0].bytes, name))
            continue;
        return base_slice_equal(cells[1].bytes, BASE_SLICE_LIT("partition_key")) ? CLI_RED
               : base_slice_equal(cells[1].bytes, BASE_SLICE_LIT("clustering"))  ? CLI_CYAN
               : base_slice_equal(cells[1].bytes, BASE_SLICE_LIT("static"))      ? CLI_WHITE
                                                                                 : CLI_MAGENTA;
    }
    return CLI_MAGENTA;
}

/* Queries the (column_name, kind) rows of the table. Returns an empty reader if colours are off or
 * the query fails, in which case all headers get the default colour. */
static struct base_reader query_column_kinds(struct cli_shell *shell, struct base_arena *arena,
                                             const struct cql_column_spec *spec)
{
    struct base_reader rows = base_reader(BASE_SLICE_LIT(""));
    if (shell->colours && spec->table.len && !memchr(spec->table.data, '\'', spec->table.len))
        cli_shell_select(
            shell, arena, 2, &rows, NULL,
            "SELECT column_name, kind FROM system_schema.columns WHERE keyspace_name = '%.*s' AND "
            "table_name = '%.*s'",
            BASE_SLICE_ARG(spec->keyspace), BASE_SLICE_ARG(spec->table));
    return rows;
}

/* Adds the header and the formatted rows of `result` to `table`. */
static int fill_table(struct cli_shell *shell, struct base_arena *arena,
                      const struct cql_result_info *result, struct cli_table *table)
{
    struct cql_value *cells = base_arena_alloc(arena, result->column_count * sizeof *cells);
    struct base_reader rows = base_reader(result->rows),
                       kinds = query_column_kinds(shell, arena, &result->columns[0]);
    if (!cells)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < result->column_count; i++)
        cli_table_add_name(table, result->columns[i].name,
                           colour_of_column(kinds, result->columns[i].name));
    while (cql_next_row(&rows, cells, result->column_count))
        for (size_t i = 0; i < result->column_count; i++)
            cli_table_add_value(table, &cli_format_shell, result->columns[i].type, &cells[i]);
    return table->rc;
}

/* Prints one page. `rows_before` is the number of rows on earlier pages, by which EXPAND numbers
 * its rows. */
static void show_page(struct cli_shell *shell, struct base_arena *arena,
                      const struct cql_result_info *result, bool with_header, size_t rows_before)
{
    struct cli_table table;
    if (result->column_count == 0 || !result->columns)
        return;
    cli_table_init(&table, result->column_count, shell->colours);
    int rc = fill_table(shell, arena, result, &table);
    if (rc != BASE_OK)
        cli_shell_fail(shell, "the page is too large to show: %s", base_err_describe(rc));
    else if (shell->expand && result->row_count)
        cli_table_print_expanded(&table, shell->out, rows_before);
    else
        cli_table_print(&table, shell->out, with_header, shell->tty);
    cli_table_fini(&table);
}

/* Prints ---MORE--- and waits for Enter if the output goes to a terminal. Returns false on
 * Ctrl-C. */
static bool prompt_next_page(struct cli_shell *shell)
{
    int c;
    if (!shell->tty || shell->capture)
        return true;
    fputs("---MORE---", stdout);
    fflush(stdout);
    do
        c = getc(stdin);
    while (c != '\n' && c != EOF);
    if (c == EOF)
        clearerr(stdin);
    return !cli_interrupted;
}

/* Prints all pages of a result. `reply` holds the first page on entry. */
static void show_rows(struct cli_shell *shell, struct base_arena *arena, struct cql_query *query,
                      struct driver_reply *reply)
{
    size_t rows = 0;
    putc('\n', shell->out);

    for (;;) {
        /* A page can be empty although more follow. */
        const bool has_rows = reply->result.row_count > 0;
        if (has_rows || (!rows && !reply->result.has_more))
            show_page(shell, arena, &reply->result, !rows || shell->tty, rows);
        rows += reply->result.row_count;
        fflush(shell->out);
        if (!reply->result.has_more || cli_interrupted || (has_rows && !prompt_next_page(shell)))
            break;

        char *state = malloc(reply->result.paging_state.len + 1); /* must survive the arena reset */
        if (!state)
            break;
        memcpy(state, reply->result.paging_state.data, reply->result.paging_state.len);
        query->options.paging_state = base_slice(state, reply->result.paging_state.len);
        base_arena_reset(arena);
        const bool has_page = fetch_page(shell, arena, query, false, reply);
        free(state);
        if (!has_page)
            return;
    }

    if (!shell->tty)
        putc('\n', shell->out);
    fprintf(shell->out, "(%zu rows)\n", rows);
}

static bool begins_with(struct base_slice s, const char *word)
{
    size_t len = strlen(word);
    return s.len >= len && strncasecmp((const char *)s.data, word, len) == 0;
}

void cli_shell_query(struct cli_shell *shell, struct base_slice statement)
{
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;
    struct cql_query query = cli_shell_make_query(shell, statement);
    bool in_traces = shell->keyspace && strcmp(shell->keyspace, "system_traces") == 0;

    bool tracing =
        shell->tracing && !in_traces && !memmem(statement.data, statement.len, "system_traces", 13);

    if (fetch_page(shell, &arena, &query, tracing, &reply)) {
        const struct cql_prefix prefix = reply.prefix;
        if (reply.result.kind == CQL_RESULT_SET_KEYSPACE) {
            cli_shell_set_string(&shell->keyspace, reply.result.keyspace);
        } else if (reply.result.kind == CQL_RESULT_ROWS &&
                   (begins_with(statement, "select") || begins_with(statement, "list"))) {
            BASE_AUTO_ARENA(page_arena); /* the warnings must outlive the later pages */
            show_rows(shell, &page_arena, &query, &reply);
        } else if (reply.result.kind == CQL_RESULT_ROWS &&
                   reply.result.row_count) { /* result of a lightweight transaction */
            putc('\n', shell->out);
            show_page(shell, &arena, &reply.result, true, 0);
        }

        cli_shell_print_warnings(shell, &prefix);
        if (prefix.has_tracing_id && !shell->lost)
            cli_shell_show_trace(shell, prefix.tracing_id, true);
    }

    fflush(shell->out);
}
