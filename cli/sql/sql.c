/* Entry point of `ringlet sql`. Opens a database file or a replicated database with the Ringlet
 * extension, or an in-memory database that it connects to one cluster or data directory.
 *
 * 1. A keyspace is imported when a statement fails to compile without it. Tables therefore have
 *    their CQL names, and unused keyspaces cost nothing (names.c).
 * 2. The first failure ends the run, because later statements may depend on the failed one.
 * 3. With --safe the connection is confined (safe.c) as soon as the cluster or data directory is
 *    open, before the keyspace, the consistency level or any statement is used. */
#include <errno.h>
#include <getopt.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/redact/redact.h"
#include "base/scoped.h"
#include "cli/core/database.h"
#include "cli/core/wait.h"
#include "cli/sql/sql_private.h"
#include "model/sql/text/token.h"
#include "node/client.h"
#include "node/query/keyspace.h"
#include "vtab/extension.h"
#include "vtab/pages/link.h"

enum { BUSY_TIMEOUT_MS = 5000 };

static sqlite3 *volatile interrupted_db;

static void on_interrupt(int signal)
{
    (void)signal;
    sqlite3_interrupt(interrupted_db);
}

/* Calling the extension. */

int cli_sql_query(struct cli_sql *sql, const char *text, const char *const *values, int count,
                  struct base_buf *out, struct base_err *err)
{
    sqlite3_stmt *statement = NULL;
    int rc = sqlite3_prepare_v2(sql->db, text, -1, &statement, NULL), step = SQLITE_DONE,
        result = BASE_OK;
    for (int i = 0; i < count && rc == SQLITE_OK; i++)
        rc = sqlite3_bind_text(statement, i + 1, values[i], -1, SQLITE_STATIC);
    while (rc == SQLITE_OK && result == BASE_OK && (step = sqlite3_step(statement)) == SQLITE_ROW)
        if (out && (result = base_buf_put_str(
                        out, (const char *)sqlite3_column_text(statement, 0))) == BASE_OK)
            result = base_buf_put_u8(out, 0);
    if (result != BASE_OK)
        result = base_err_set(err, result, "%s", base_err_describe(result));
    else if (rc != SQLITE_OK || step != SQLITE_DONE)
        result = base_err_set(err, BASE_E_INVALID, "%s", sqlite3_errmsg(sql->db));
    sqlite3_finalize(statement);
    return result;
}

/* Sets `path` to the data directory beside a database file, and returns true if it exists. */
static bool find_store(const char *database_file, char path[PATH_MAX])
{
    return snprintf(path, PATH_MAX, "%s-ringlet", database_file) < PATH_MAX &&
           access(path, F_OK) == 0;
}

/* Imports the keyspaces that `text` may need. A file without a data directory has none. */
static int import_keyspaces(struct cli_sql *sql, const char *text, struct base_err *err)
{
    char store[PATH_MAX];
    const int rc = cli_sql_import_referenced(sql, text, err);
    return sql->database_file && !sqlite3_db_filename(sql->db, NODE_BARRIER_SCHEMA) &&
                   !find_store(sqlite3_db_filename(sql->db, "main"), store)
               ? BASE_OK
               : rc;
}

/* Statements. */

/* Returns the advice for a user who wants an ordinary table where there can be none. */
static const char *get_ordinary_advice(const struct cli_sql *sql)
{
    return sql->is_console ? "; for an ordinary table, choose its keyspace and use its plain name"
           : sql->is_cluster
               ? "; for an ordinary table, run `ringlet sql URL/KEYSPACE` and use its plain name"
               : "; for an ordinary table, run `ringlet sql FILE` and use its plain name";
}

/* Returns the first word of the first statement in *rest, and advances past it. */
static struct base_slice take_verb(struct base_slice *rest)
{
    struct base_slice verb;
    while (sql_token_is(verb = sql_next_token(rest), ";"))
        ;
    return verb;
}

/* Returns the length of the first statement of `text`, with its semicolon, if that is ALTER TABLE,
 * CREATE INDEX or DROP INDEX. Otherwise returns 0. */
static size_t measure_alteration(const char *text)
{
    struct base_slice rest = base_slice_str(text);
    const struct base_slice verb = take_verb(&rest);
    if (!sql_token_is(verb, "alter") && !(sql_is_one_of(verb, "create drop") &&
                                          sql_is_one_of(sql_next_token(&rest), "index unique")))
        return 0;
    return sql_skip_past(&rest, ";") ? (size_t)((const char *)rest.data - text) : strlen(text);
}

/* Returns true if a statement may name a table of another keyspace that has a partitioned namesake
 * in the connection's own. SQLite compiles that even without the keyspace
 * (docs/design/ordinary-tables.md#aliases). */
static bool may_name_namesake(const struct cli_sql *sql, const char *text)
{
    struct base_slice rest = base_slice_str(sql->is_replicated ? text : "");
    bool is_found = false;
    while (!is_found && sql_skip_past(&rest, ".")) {
        const struct base_slice token = sql_strip_quotes(sql_next_token(&rest));
        char *name = sqlite3_mprintf("%.*s", BASE_SLICE_ARG(token));
        is_found = name && !sqlite3_table_column_metadata(sql->db, "partitioned", name, NULL, NULL,
                                                          NULL, NULL, NULL, NULL);
        sqlite3_free(name);
    }
    return is_found;
}

/* Compiles the first statement of `text` and sets `*rest` to the text after it. */
static int compile(struct cli_sql *sql, const char *text, sqlite3_stmt **out, const char **rest,
                   struct base_err *err)
{
    sql->is_preparing = true;
    sql->has_action = sql->has_import = false;
    const int code = sqlite3_prepare_v2(sql->db, text, -1, out, rest);
    sql->is_preparing = false;
    if (code == SQLITE_OK)
        return BASE_OK;
    if (sql->is_definition_refused)
        return base_err_set(err, BASE_E_INVALID,
                            "this connection cannot drop or alter that table; use ringlet_cql(), "
                            "or open its keyspace as URL/KEYSPACE and use its plain name");

    const char *message = vtab_describe_error(sql->db);
    const bool no_table = strncmp(message, "no such table: ", 15) == 0;
    const bool may_be_elsewhere = no_table && !sql->is_replicated;
    const bool is_unqualified = may_be_elsewhere && !sql->keyspace && !strchr(message, '.');
    const bool may_be_ordinary = may_be_elsewhere && (sql->is_cluster || sql->is_console);
    base_err_set(err, BASE_E_INVALID, "%s%s%s", message,
                 is_unqualified ? " (use KEYSPACE.TABLE, or specify -k KEYSPACE)" : "",
                 may_be_ordinary ? get_ordinary_advice(sql) : "");
    if (!no_table)
        base_redact_error(err, base_slice_str(text));
    return BASE_E_INVALID;
}

/* Passes the first `len` bytes of `text` to ringlet_alter(). */
static int run_alteration(struct cli_sql *sql, const char *text, size_t len, struct base_err *err)
{
    const struct base_slice statement = base_slice(text, len);
    char *copy = strndup(text + strspn(text, "; \t\r\n"), len - strspn(text, "; \t\r\n"));
    const int rc =
        copy ? cli_sql_query(sql, "SELECT ringlet_alter(?1)", (const char *[]){copy}, 1, NULL, err)
             : base_err_no_memory(err, NULL);
    if (rc == BASE_OK && sql->json)
        cli_sql_print_done(copy);
    else if (rc != BASE_OK)
        base_redact_error(err, statement);
    free(copy);
    return rc;
}

/* Returns the result of an alteration under --safe, which lacks ringlet_alter(). `rc` is the result
 * of compiling it. A DROP INDEX that SQLite ignores may have named a partitioned table's index. */
static int refuse_alteration(const char *text, int rc, struct base_err *err)
{
    struct base_slice rest = base_slice_str(text);
    if (rc == BASE_OK && !sql_token_is(take_verb(&rest), "drop"))
        return BASE_OK;

    return base_err_set(err, BASE_E_INVALID,
                        "%s; to alter a partitioned table or its indexes, use `ringlet sql` "
                        "without --safe",
                        rc == BASE_OK ? "no ordinary table has this index" : base_err_text(err));
}

/* Compiles a statement with the keyspaces that it needs. One that alters or indexes a table, and
 * that SQLite refuses or ignores, is run by ringlet_alter() instead, and *out is then NULL. */
static int prepare_statement(struct cli_sql *sql, const char *text, sqlite3_stmt **out,
                             const char **rest, struct base_err *err)
{
    struct base_err ignored = {0};
    int rc = compile(sql, text, out, rest, &ignored);
    const size_t alteration_len = rc == BASE_OK && sql->has_action ? 0 : measure_alteration(text);
    if (rc == BASE_OK && !alteration_len &&
        (!*out || sql->database_file ||
         (sql->has_action && !may_name_namesake(sql, sqlite3_sql(*out)))))
        return BASE_OK;

    /* DROP TABLE IF EXISTS compiles to no action as long as its table has not been imported. */
    rc = import_keyspaces(sql, *out ? sqlite3_sql(*out) : text, err);
    sqlite3_finalize(*out);
    *out = NULL;
    BASE_TRY(rc);

    rc = compile(sql, text, out, rest, err);
    if (alteration_len && !sql->is_definition_refused) {
        if (sql->safe)
            return rc == BASE_OK && sql->has_action ? rc : refuse_alteration(text, rc, err);

        sqlite3_finalize(*out);
        *out = NULL;
        *rest = text + alteration_len;
        return run_alteration(sql, text, alteration_len, err);
    }
    if (rc == BASE_OK || sql->is_definition_refused || !cli_sql_detach_others(sql))
        return rc;
    return compile(sql, text, out, rest, &ignored);
}

/* Compiles the query of the command .tables. */
static int prepare_table_list(struct cli_sql *sql, sqlite3_stmt **out, struct base_err *err)
{
#define LIST_OF(schema)                                                                            \
    "SELECT name, CASE WHEN sql LIKE '%SQL cannot serve it%' THEN 'unavailable' "                  \
    "WHEN type = 'view' THEN type WHEN NOT rootpage AND sql LIKE "                                 \
    "'%USING ringlet%' THEN 'partitioned' ELSE 'ordinary' END AS kind FROM " schema                \
    ".sqlite_schema WHERE type IN ('table', 'view') AND name NOT GLOB 'sqlite_*' AND "             \
    "name NOT IN ('ringlet_owned_tables', 'ringlet_notice')"

    const char *query =
        sql->is_replicated   ? LIST_OF("main") " UNION ALL " LIST_OF("partitioned") " ORDER BY 1"
        : sql->database_file ? LIST_OF("main") " ORDER BY 1"
                             : "SELECT keyspace || '.' || name AS name, 'partitioned' AS kind "
                               "FROM ringlet_tables ORDER BY 1";
    if (sql->is_cluster && !sql->is_replicated)
        fputs("ringlet: to list ordinary tables too, open URL/KEYSPACE\n", stderr);
    return compile(sql, query, out, NULL, err);
}

/* Returns INVALID if a database in memory has an ordinary table. Such a database stands for the
 * cluster, a store or a keyspace, so the user would expect the table to last. The console looks
 * like a session, but runs each request in a new process, so it refuses temporary tables too. */
static int refuse_transient_tables(struct cli_sql *sql, struct base_err *err)
{
    sqlite3_stmt *list = NULL;
    int rc = BASE_OK;
    sqlite3_prepare_v2(sql->db, "PRAGMA database_list", -1, &list, NULL);

    while (rc == BASE_OK && list && sqlite3_step(list) == SQLITE_ROW) {
        const char *schema = (const char *)sqlite3_column_text(list, 1);
        const bool is_temp = sqlite3_stricmp(schema, "temp") == 0;
        if (is_temp ? !sql->is_console : sqlite3_column_bytes(list, 2) > 0)
            continue;

        struct base_buf name = {.len_max = 1 << 20};
        char *query = sqlite3_mprintf(
            "SELECT name FROM \"%w\".sqlite_schema WHERE type = 'table' AND (rootpage OR %d) AND "
            "name <> 'ringlet_owned_tables' AND name NOT GLOB 'sqlite_*'",
            schema, is_temp);
        rc = cli_sql_query(sql, query, NULL, 0, &name, err);
        if (rc == BASE_OK && name.len)
            rc = base_err_set(err, BASE_E_INVALID,
                              "table %s would vanish at the end of this command%s, or use %s",
                              (const char *)name.data, get_ordinary_advice(sql),
                              sql->is_console ? "a WITH clause" : "CREATE TEMP TABLE");
        sqlite3_free(query);
        base_buf_fini(&name);
    }

    sqlite3_finalize(list);
    return rc;
}

/* Runs all statements in `text` and prints their results. Stops at the first failure. */
static int run_statements(struct cli_sql *sql, const char *text, struct base_err *err)
{
    int rc = BASE_OK;
    for (const char *rest = text; rc == BASE_OK && *rest;) {
        sqlite3_stmt *statement = NULL;
        int command_len = 0;
        if (rest[strspn(rest, " \t\r\n")] == '.')
            sscanf(rest, " .tables%n", &command_len);
        rest += command_len;
        rc = command_len ? prepare_table_list(sql, &statement, err)
                         : prepare_statement(sql, rest, &statement, &rest, err);

        const bool needs_barrier = sql->has_import && (sql->is_replicated || sql->keyspace);
        if (rc == BASE_OK && needs_barrier)
            rc = cli_sql_attach_barrier(sql, err);
        if (rc == BASE_OK && statement) {
            cli_sql_progress_begin(sql);
            rc = cli_sql_run_and_print(sql, statement, err);
            cli_sql_progress_end();
            fflush(stdout); /* --timeout may end the process during the next statement */
        }
        if (rc == BASE_OK && needs_barrier)
            rc = cli_sql_hide_imports(sql, err);

        if (rc == BASE_OK && statement && !sqlite3_stmt_readonly(statement) &&
            sqlite3_strlike("%create%table%", sqlite3_sql(statement), 0) == 0)
            rc = refuse_transient_tables(sql, err);
        sqlite3_finalize(statement);
    }
    return rc;
}

/* Runs each statement of `file` as soon as it is complete, so the file may be larger than
 * memory. */
static int run_file(struct cli_sql *sql, FILE *file, const char *name, struct base_err *err)
{
    BASE_AUTO_BUF(pending, 1 << 30);
    BASE_AUTO_FREE char *line = NULL;
    size_t cap = 0;
    ssize_t n;

    while ((n = getline(&line, &cap, file)) > 0) {
        const int rc = base_buf_put(&pending, line, (size_t)n + 1);
        if (rc != BASE_OK)
            return base_err_set(err, rc, "%s: read statement: %s", name, base_err_describe(rc));
        if (strchr(line, ';') && sqlite3_complete((const char *)pending.data)) {
            BASE_TRY(run_statements(sql, (const char *)pending.data, err));
            base_buf_reset(&pending);
        } else {
            pending.len--; /* the next line overwrites the terminating NUL */
        }
    }

    if (ferror(file))
        return base_err_set(err, BASE_E_IO, "%s: %s", name, strerror(errno));
    return pending.len ? run_statements(sql, (const char *)pending.data, err) : BASE_OK;
}

/* Opening the cluster or data directory. */

/* Replaces the empty database with the replicated one of a link or a URL. */
static int open_replicated(struct cli_sql *sql, const struct cli_options *options,
                           const char *target, struct base_err *err)
{
    sqlite3 *empty = sql->db;
    const int rc = cli_open_database(options, target, NULL, &sql->db, err);
    sql->is_replicated = sql->is_cluster = true;
    interrupted_db = sql->db;
    sqlite3_close(empty);
    if (rc == BASE_OK)
        vtab_permit_transient_tables(sql->db);
    return rc;
}

/* Opens the URL `target` with the secret and TLS options. Unless it names a keyspace, this calls
 * ringlet_connect(). */
static int connect_to_url(struct cli_sql *sql, const struct cli_options *options,
                          const char *target, struct base_err *err)
{
    /* $RINGLET_SECRET_FILE holds a cluster secret, which must not be sent as a password. */
    struct node_location location;
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];
    const struct base_slice address = base_slice(target, strcspn(target, "?"));
    const bool is_valid =
        node_location_parse_with_keyspace(address, &location, keyspace, NULL) == BASE_OK;
    const bool uses_secret = options->has_secret_file_argument || options->username ||
                             (is_valid && location.protocol == NODE_PROTOCOL_INTERNODE);

    const char *const given[][2] = {
        {"secret_file", uses_secret ? cli_get_client_secret_file(options) : NULL},
        {"cacert", options->cacert},
        {"cert", options->cert},
        {"key", options->key}};
    if (is_valid && keyspace[0])
        return open_replicated(sql, options, target, err);

    char text[160] = "SELECT ringlet_connect(?";
    const char *values[1 + BASE_COUNT(given)] = {target};
    int count = 1;
    for (size_t i = 0; i < BASE_COUNT(given); i++) {
        if (given[i][1]) {
            snprintf(text + strlen(text), sizeof text - strlen(text), ", '%s=' || ?", given[i][0]);
            values[count++] = given[i][1];
        }
    }

    return cli_sql_query(sql, strcat(text, ")"), values, count, NULL, err);
}

/* Opens the data directory `path`. If there is none, opens that of the database file `path`, which
 * a program that uses no SQL never creates. */
static int open_directory(struct cli_sql *sql, const char *path, struct base_err *err)
{
    char beside[PATH_MAX];
    const char *directory = access(path, F_OK) == 0 ? path : beside;
    if (directory == beside && !find_store(path, beside))
        return base_err_set(err, BASE_E_NOTFOUND, "%s: no such database file or data directory%s",
                            path,
                            strchr(path, ' ') ? "; to run a statement, put -e before it" : "");
    return cli_sql_query(sql, "SELECT ringlet_open(?1)", &directory, 1, NULL, err);
}

/* Opens `target`, which is a URL, a path, or NULL for the node at --host and --port. */
static int open_location(struct cli_sql *sql, const struct cli_options *options, const char *target,
                         struct base_err *err)
{
    if (target && options->username)
        return base_err_set(err, BASE_E_INVALID,
                            "--username applies only to the node at --host; omit the directory or "
                            "URL, or use cassandra://ROLE@HOST with --secret-file");

    if (sql->database_file) /* its definitions say where the tables are */
        return BASE_OK;
    if (sql->is_replicated)
        return open_replicated(sql, options, target, err);
    if (target && !strstr(target, "://"))
        return open_directory(sql, target, err);

    sql->is_cluster = true;
    BASE_AUTO_BUF(url, 4096);
    int rc = target ? base_buf_put_str(&url, target) : cli_put_client_url(options, &url);
    if (rc == BASE_OK)
        rc = base_buf_put_u8(&url, 0);
    if (rc != BASE_OK)
        rc = base_err_explain(err, rc, "build the node's URL");
    else
        rc = connect_to_url(sql, options, (const char *)url.data, err);

    return rc;
}

/* Opens the database with the extension loaded, and makes SIGINT interrupt its statements. */
static int open_db(struct cli_sql *sql, struct base_err *err)
{
    int rc = sql->safe ? cli_sql_confine_process() : SQLITE_OK;
    if (rc == SQLITE_OK)
        rc = sqlite3_auto_extension((void (*)(void))sqlite3_ringlet_init);
    if (rc == SQLITE_OK)
        rc = sqlite3_open(sql->database_file ? sql->database_file : ":memory:", &sql->db);
    /* The extension opens private connections. */
    sqlite3_cancel_auto_extension((void (*)(void))sqlite3_ringlet_init);

    if (rc == SQLITE_OK) {
        vtab_permit_transient_tables(sql->db); /* see refuse_transient_tables() */
        rc = sqlite3_busy_timeout(sql->db, BUSY_TIMEOUT_MS);
    }
    if (rc == SQLITE_OK && sql->database_file) /* fails if the file is not a database */
        rc = sqlite3_exec(sql->db, "PRAGMA schema_version", NULL, NULL, NULL);

    if (rc != SQLITE_OK)
        return base_err_set(err, BASE_E_INVALID, "%s: %s",
                            sql->database_file ? sql->database_file : "SQLite",
                            sql->db ? sqlite3_errmsg(sql->db) : sqlite3_errstr(rc));

    interrupted_db = sql->db;
    sigaction(SIGINT,
              &(struct sigaction){.sa_handler = on_interrupt, .sa_flags = (int)SA_RESETHAND}, NULL);
    return BASE_OK;
}

/* The command line. */

struct arguments {
    const char *target, *file, *consistency;
    char *execute; /* points into argv */
};

static int parse_arguments(struct cli_sql *sql, struct arguments *a,
                           const struct cli_command *command, int argc, char **argv)
{
    static const struct option options[] = {{"execute", required_argument, NULL, 'e'},
                                            {"file", required_argument, NULL, 'f'},
                                            {"keyspace", required_argument, NULL, 'k'},
                                            {"consistency", required_argument, NULL, 'c'},
                                            {"rows", required_argument, NULL, 'r'},
                                            {"csv", no_argument, NULL, 'v'},
                                            {"safe", no_argument, NULL, 's'},
                                            {"console", no_argument, NULL, 'o'},
                                            {NULL, 0, NULL, 0}};

    char **words = argv - 1, *end; /* getopt skips the first element, the program name */
    int option;
    optind = 0;
    while ((option = getopt_long(argc + 1, words, "e:f:k:", options, NULL)) != -1) {
        if (option == 'e')
            a->execute = optarg;
        else if (option == 'f')
            a->file = optarg;
        else if (option == 'k')
            sql->keyspace = optarg;
        else if (option == 'c')
            a->consistency = optarg;
        else if (option == 's')
            sql->safe = true;
        else if (option == 'o')
            sql->is_console = true;
        else if (option == 'v')
            sql->csv = true;
        else if (option != 'r')
            return cli_reject_option(command, words);
        else if ((sql->rows_max = strtoull(optarg, &end, 10)) == 0 || *end || *optarg == '-')
            return cli_usage(command, "--rows must be a positive integer, not \"%s\"", optarg);
    }

    if (optind < argc + 1)
        a->target = words[optind++];
    if (optind < argc + 1)
        return cli_usage(command,
                         "unexpected argument \"%s\"; to run a statement, put -e before it",
                         words[optind]);

    struct stat st;
    if (a->target && stat(a->target, &st) == 0 && S_ISREG(st.st_mode))
        sql->database_file = a->target;

    if (sql->safe && sql->database_file)
        return cli_usage(command, "--safe opens no files; specify the data directory, %s-ringlet",
                         a->target);

    struct vtab_link_file link;
    if ((a->target && vtab_link_is_marked(a->target)) ||
        (sql->database_file && vtab_link_read(a->target, &link, NULL) != BASE_E_NOTFOUND)) {
        sql->database_file = NULL;
        sql->is_replicated = true;
    }

    if (sql->csv && sql->json)
        return cli_usage(command, "--csv and --json cannot be used together");
    if (a->execute && a->file)
        return cli_usage(command, "-e and -f cannot be used together");

    if (!a->execute && !a->file && isatty(STDIN_FILENO)) {
        char path[4096];
        return cli_usage(command,
                         "no statements given; use -e, -f or standard input. For an interactive "
                         "session, run: sqlite3 -cmd \".load %s\"",
                         cli_find_extension(path));
    }
    return CLI_OK;
}

/* Runs the statements of -e from a copy, so that their secrets can be hidden from `ps`. */
static int run_execute_option(struct cli_sql *sql, char *argument, struct base_err *err)
{
    BASE_AUTO_FREE char *text = strdup(argument);
    if (!text)
        return base_err_no_memory(err, "copy statements");
    cli_hide_argument(argument, base_find_secret(base_slice_str(text)));
    return run_statements(sql, text, err);
}

static int run_input(struct cli_sql *sql, const struct arguments *a, struct base_err *err)
{
    FILE *file = a->file ? fopen(a->file, "re") : stdin;
    if (!file)
        return base_err_set(err, base_err_from_errno(errno), "%s: %s", a->file, strerror(errno));
    int rc = a->execute ? run_execute_option(sql, a->execute, err)
                        : run_file(sql, file, a->file ? a->file : "standard input", err);
    if (file != stdin)
        fclose(file);
    return rc;
}

/* Decides where unqualified names resolve, and installs the authorizer. */
static int choose_keyspace(struct cli_sql *sql, struct base_err *err)
{
    if (sql->is_replicated && sql->keyspace)
        return base_err_set(err, BASE_E_INVALID,
                            "the location already names a keyspace; omit -k, and write %s.TABLE",
                            sql->keyspace);

    if (!sql->is_replicated)
        sql->own_keyspace = sql->keyspace ? sql->keyspace : NODE_DEFAULT_KEYSPACE;
    sqlite3_set_authorizer(sql->db, cli_sql_authorize, sql);
    return sql->keyspace ? cli_sql_use_keyspace(sql, err) : BASE_OK;
}

int cli_sql(const struct cli_options *options, const struct cli_command *command, int argc,
            char **argv)
{
    struct cli_sql sql = {.hidden.len_max = 1 << 20,
                          .json = options->json,
                          .colours = isatty(STDOUT_FILENO) && !options->json};
    struct arguments a = {0};
    struct base_err err = {0};

    BASE_TRY(parse_arguments(&sql, &a, command, argc, argv));
    int rc = open_db(&sql, &err);

    cli_wait_begin(options, "the cluster or data directory to open", "no statement was run");
    if (rc == BASE_OK)
        rc = open_location(&sql, options, a.target, &err);
    cli_wait_end();

    cli_limit_time(options, "the statements to finish",
                   "a statement that has begun may still take effect");
    if (rc == BASE_OK && sql.safe)
        rc = cli_sql_confine_connection(sql.db, &err);
    if (rc == BASE_OK && a.consistency)
        rc = cli_sql_query(&sql, "SELECT ringlet_consistency(?1)", &a.consistency, 1, NULL, &err);
    if (rc == BASE_OK)
        rc = choose_keyspace(&sql, &err);

    if (rc == BASE_OK)
        rc = run_input(&sql, &a, &err);
    if (rc == BASE_OK && !sqlite3_get_autocommit(sql.db)) /* sqlite3_close rolls it back */
        rc = base_err_set(
            &err, BASE_E_INVALID,
            "the statements left a transaction open, so it was rolled back; end it with COMMIT");

    if (rc != BASE_OK && sql.json)
        cli_sql_print_error(&sql, &err);
    sqlite3_close(sql.db);
    base_buf_fini(&sql.hidden);
    return rc == BASE_OK ? CLI_OK : cli_fail(&err);
}
