/* DESCRIBE. The server executes the statement, as Cassandra 4 and later do, and this file formats
 * the result like cqlsh. */
#include "base/consistency.h"
#include "cli/shell/shell_private.h"
#include "cli/text/statement.h"
#include "model/type/type.h"

/* Prints the result of DESCRIBE TABLES, TYPES and similar as names grouped by keyspace. Each group
 * has a heading if no keyspace is in use. The result columns are keyspace_name, type and name. */
static void describe_list(struct cli_shell *shell, const struct cql_value *cells, size_t columns,
                          size_t rows, struct base_slice *names)
{
    size_t count = 0;
    for (size_t row = 0; row < rows; row++) {
        struct base_slice keyspace = cells[row * columns].bytes;
        names[count++] = cells[row * columns + 2].bytes;
        if (row + 1 < rows && base_slice_equal(cells[(row + 1) * columns].bytes, keyspace))
            continue;

        putc('\n', stdout);
        if (!shell->keyspace) {
            printf("Keyspace %.*s\n---------", BASE_SLICE_ARG(keyspace));
            for (size_t i = 0; i < keyspace.len; i++)
                putc('-', stdout);
            putc('\n', stdout);
        }
        cli_columnize(stdout, names, count);
        count = 0;
    }

    if (rows)
        putc('\n', stdout);
}

static void describe_keyspaces(const struct cql_value *cells, size_t columns, size_t rows,
                               struct base_slice *names)
{
    for (size_t row = 0; row < rows; row++)
        names[row] = cells[row * columns + 2].bytes;
    putc('\n', stdout);
    cli_columnize(stdout, names, rows);
    putc('\n', stdout);
}

/* Prints the result of DESCRIBE CLUSTER. Its columns are cluster, partitioner and snitch, followed
 * by range_ownership (map<text, list<text>>) if a keyspace is in use. */
static void describe_cluster(const struct driver_reply *reply, const struct cql_value *cells)
{
    struct model_elements ranges, hosts;
    struct base_slice token, list, host;
    bool is_null;

    printf("\nCluster: %.*s\nPartitioner: %.*s\nSnitch: %.*s\n\n", BASE_SLICE_ARG(cells[0].bytes),
           BASE_SLICE_ARG(cells[1].bytes), BASE_SLICE_ARG(cells[2].bytes));
    if (reply->result.column_count < 4 || cells[3].state != CQL_VALUE_SET ||
        reply->result.columns[3].type->kind != MODEL_TYPE_MAP)
        return;

    const struct model_type *type = reply->result.columns[3].type;
    if (!model_elements_begin(&ranges, type, cells[3].bytes))
        return;

    puts("Range ownership:");
    while (ranges.left && model_elements_next(&ranges, &token, &is_null) &&
           model_elements_next(&ranges, &list, &is_null)) {
        printf(" %39.*s  [", BASE_SLICE_ARG(token));
        const bool is_list = model_elements_begin(&hosts, type->params[1], list);
        for (int i = 0; is_list && hosts.left && model_elements_next(&hosts, &host, &is_null); i++)
            printf("%s%.*s", i ? ", " : "", BASE_SLICE_ARG(host));
        puts("]");
    }
    putc('\n', stdout);
}

/* Prints the result in the layout for `object_kind`, the word that follows DESCRIBE. */
static void show_rows(struct cli_shell *shell, struct base_arena *arena,
                      const struct cli_token *object_kind, const struct driver_reply *reply)
{
    const struct cql_result_info *r = &reply->result;
    size_t columns = r->column_count, count = 0;
    struct cql_value *cells =
        base_arena_alloc(arena, ((size_t)r->row_count + 1) * (columns + 1) * sizeof *cells);
    struct base_slice *names = base_arena_alloc(arena, ((size_t)r->row_count + 1) * sizeof *names);
    struct base_reader rows = base_reader(r->rows);

    if (!cells || !names) {
        cli_shell_fail(shell, "out of memory");
        return;
    }

    while (cql_next_row(&rows, cells + count * columns, columns))
        count++;
    if (columns < 3)
        return;

    if (cli_token_is(object_kind, "cluster")) {
        if (count)
            describe_cluster(reply, cells);
    } else if (cli_token_is(object_kind, "keyspaces")) {
        describe_keyspaces(cells, columns, count, names);
    } else if (cli_token_is(object_kind, "tables") || cli_token_is(object_kind, "columnfamilies") ||
               cli_token_is(object_kind, "types") || cli_token_is(object_kind, "functions") ||
               cli_token_is(object_kind, "aggregates")) {
        describe_list(shell, cells, columns, count, names);
    } else {
        for (size_t i = 0; i < count && columns >= 4; i++)
            fprintf(shell->out, "\n%.*s\n", BASE_SLICE_ARG(cells[i * columns + 3].bytes));
    }
}

void cli_shell_describe(struct cli_shell *shell, struct base_slice statement)
{
    BASE_AUTO_ARENA(arena);
    struct driver_reply reply;
    struct base_err err = {0};
    struct base_slice rest = statement;

    cli_token_next(&rest);
    struct cli_token object_kind = cli_token_next(&rest);
    if (object_kind.kind == CLI_TOKEN_END) {
        cli_shell_fail(shell, "Improper DESCRIBE command. Type HELP DESCRIBE for its syntax.");
        return;
    }

    struct cql_query query = cli_shell_make_query(shell, statement);
    query.options.consistency = BASE_CL_LOCAL_ONE;
    query.options.has_page_size = false; /* fetch the whole result without paging */

    int rc = driver_query(&shell->cql, &arena, &query, false, &reply, &err);
    if (rc != BASE_OK)
        cli_shell_report_request_failure(shell, rc, &err);
    else if (reply.is_error)
        cli_shell_fail(shell, "%.*s%s", BASE_SLICE_ARG(reply.error.message),
                       shell->tty && reply.error.code == CQL_ERROR_INVALID
                           ? "\nHint: DESCRIBE KEYSPACES or DESCRIBE SCHEMA shows what exists."
                           : "");
    else if (reply.result.kind == CQL_RESULT_ROWS && reply.result.columns) {
        show_rows(shell, &arena, &object_kind, &reply);
        cli_shell_print_warnings(shell, &reply.prefix);
    }

    fflush(shell->out);
}
