/* `ringlet check`, which lists what Ringlet refuses or ignores in CQL files. The statements run on
 * a temporary store, so the findings are the errors and warnings that a client would receive. The
 * exception is that a keyspace which the files use without creating it is assumed to exist. */
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/consistency.h"
#include "base/json.h"
#include "cli/backup/copy.h"
#include "cli/command_table.h"
#include "cli/core/wait.h"
#include "cli/text/statement.h"
#include "cql/auth/requirements.h"
#include "cql/cql.h"
#include "cql/ddl/foreign.h"
#include "cql/exec.h"
#include "node/client.h"

enum { FILE_SIZE_MAX = 256 << 20 };

struct check {
    struct node_session *session;
    bool json;
    const char *path;
    unsigned line;                         /* where the current statement begins, from 1 */
    char keyspace[MODEL_NAME_LEN_MAX + 1]; /* the current one, or empty */
    /* Each keyspace that the files have dropped and not tried to create since, between slashes. */
    struct base_buf dropped;
    unsigned statement_count, error_count, warning_count, skipped_count;
};

static void print_json_string(const char *text)
{
    BASE_AUTO_BUF(quoted, FILE_SIZE_MAX);
    if (base_json_put_string(&quoted, base_slice_str(text)) == BASE_OK)
        fwrite(quoted.data, 1, quoted.len, stdout);
    else
        fputs("null", stdout);
}

static void report(const struct check *c, const char *level, const char *message)
{
    /* A syntax error begins with its position in the statement. */
    unsigned line = c->line, relative_line;
    int prefix_len = 0;
    if (sscanf(message, "line %9u:%*9u %n", &relative_line, &prefix_len) == 1 && prefix_len)
        line += relative_line - 1;
    if (!c->json) {
        printf("%s:%u: %s: %s\n", c->path, line, level, message + prefix_len);
        return;
    }
    fputs("{\"file\":", stdout);
    print_json_string(c->path);
    printf(",\"line\":%u,\"level\":\"%s\",\"message\":", line, level);
    print_json_string(message + prefix_len);
    puts("}");
}

static void skip(struct check *c, const char *reason)
{
    c->skipped_count++;
    report(c, "skipped", reason);
}

/* Executes a prepared statement, if that is possible without a cluster, and reports its
 * warnings. */
static int run_query(struct check *c, struct node_query *query, struct base_err *err)
{
    const struct cql_statement *statement = cql_prepared_statement(node_query_prepared(query));
    if (cql_is_role_statement(statement->kind)) {
        for (const struct cql_property *p = statement->properties; p; p = p->next)
            BASE_TRY(cql_check_role_option(p, err));
        skip(c, "the syntax is valid, but only a node can check roles and permissions");
        return BASE_OK;
    }
    const struct node_query_options options = {.consistency = BASE_CL_ONE,
                                               .serial_consistency = BASE_CL_SERIAL};
    const struct cql_result *result;
    const int rc = node_query_run(query, NULL, 0, &options, &result, err);
    if (rc == BASE_E_NOTFOUND && statement->kind == CQL_ALTER_KEYSPACE &&
        cql_keyspace_is_system(statement->target.name)) {
        skip(c, "the syntax is valid, but only a node has this keyspace");
        return BASE_OK;
    }
    BASE_TRY(rc);
    if (statement->kind == CQL_USE)
        snprintf(c->keyspace, sizeof c->keyspace, "%.*s", BASE_SLICE_ARG(statement->target.name));

    const char *const *warnings;
    const size_t count = node_query_get_warnings(query, &warnings);
    for (size_t i = 0; i < count; i++)
        report(c, "warning", warnings[i]);
    c->warning_count += (unsigned)count;
    return BASE_OK;
}

static int run_statement(struct check *c, struct base_slice text, struct base_err *err)
{
    struct base_slice rest = text;
    const struct cli_token first = cli_token_next(&rest);
    if (cli_statement_is_shell_command(first.text) || cli_token_is(&first, "copy")) {
        skip(c, "this is a command of the shell");
        return BASE_OK;
    }
    struct node_query *query;
    BASE_TRY(node_query_prepare(c->session, text, &query, err));
    const int rc = run_query(c, query, err);
    node_query_free(query);
    return rc;
}

/* Keyspaces that the files do not create. */

/* Runs CREATE KEYSPACE or USE. `name` is CQL text, which `quote` is to enclose. */
static int run_keyspace_statement(struct check *c, enum cql_statement_kind kind,
                                  struct base_slice name, const char *quote, struct base_err *err)
{
    char text[256];
    snprintf(text, sizeof text, "%s %s%.*s%s%s", kind == CQL_USE ? "USE" : "CREATE KEYSPACE", quote,
             name.len > 100 ? 100 : (int)name.len, (const char *)name.data, quote,
             kind == CQL_USE ? "" : " WITH replication = {'class': 'NetworkTopologyStrategy'}");
    return run_statement(c, base_slice_str(text), err);
}

/* Returns the keyspace's entry in c->dropped, or NULL. */
static char *find_dropped(const struct check *c, struct base_slice name)
{
    char entry[128];
    snprintf(entry, sizeof entry, "/%.*s/", BASE_SLICE_ARG(name));
    return c->dropped.len ? memmem(c->dropped.data, c->dropped.len, entry, strlen(entry)) : NULL;
}

/* Creates a missing keyspace, unless the files have dropped it. Returns whether it did. */
static bool assume_keyspace(struct check *c, struct base_slice name)
{
    struct base_err err = {0};
    char note[256];
    if (cql_keyspace_is_system(name) || find_dropped(c, name) ||
        run_keyspace_statement(c, CQL_CREATE_KEYSPACE, name, "\"", &err) != BASE_OK)
        return false;

    snprintf(note, sizeof note, "keyspace %.*s has not been created, and is assumed to exist",
             BASE_SLICE_ARG(name));
    report(c, "note", note);
    return true;
}

/* Selects the keyspace for unqualified names: the only one that exists, or else the default one.
 * Returns whether it did. */
static bool assume_current_keyspace(struct check *c)
{
    struct model_schema *schema = node_schema(node_session_node(c->session));
    struct base_slice name = BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE);
    struct base_err err = {0};
    char note[256];

    if (schema->keyspace_count == 1)
        name = schema->keyspaces[0].name;
    else
        (void)run_keyspace_statement(c, CQL_CREATE_KEYSPACE, name, "\"", &err); /* it may exist */

    snprintf(note, sizeof note,
             "no keyspace has been selected, so %.*s is assumed; --keyspace selects another",
             BASE_SLICE_ARG(name));
    if (run_keyspace_statement(c, CQL_USE, name, "\"", &err) == BASE_OK)
        report(c, "note", note);
    model_schema_release(schema);
    return c->keyspace[0];
}

/* Supplies the keyspace that a failed statement lacks. Returns whether there was one to supply. */
static bool supply_keyspace(struct check *c, const struct cql_statement *s)
{
    if (s->kind == CQL_CREATE_KEYSPACE || cql_is_role_statement(s->kind) || !s->target.name.len)
        return false;
    if (s->target.keyspace.len)
        return assume_keyspace(c, s->target.keyspace);

    const bool names_keyspace = s->kind == CQL_USE || s->kind == CQL_ALTER_KEYSPACE ||
                                s->kind == CQL_DROP_KEYSPACE ||
                                ((s->kind == CQL_COMMENT || s->kind == CQL_SECURITY_LABEL) &&
                                 s->annotation.object == CQL_OBJECT_KEYSPACE);
    return names_keyspace ? assume_keyspace(c, s->target.name)
                          : !c->keyspace[0] && assume_current_keyspace(c);
}

/* Adapts a statement that has failed with `rc` as `ringlet copy` would, and reports the difference.
 * The error stays if the statement may be a mistake rather than the output of another server. */
static int adapt_statement(struct check *c, struct cql_statement *s, struct base_arena *arena,
                           int rc, struct base_err *err)
{
    struct model_schema *schema = node_schema(node_session_node(c->session));
    const struct cql_context context = {.schema = schema, .keyspace = base_slice_str(c->keyspace)};
    struct cql_removed_options removed;
    struct cql_ddl ddl;
    struct base_err note = {0};
    struct base_buf text;
    base_buf_init_in_arena(&text, arena, FILE_SIZE_MAX);

    if (cql_analyze_foreign_ddl(arena, s, &context, &ddl, &removed, &note) == BASE_OK &&
        !ddl.nothing && (removed.names[0] || s->compact_storage)) {
        base_err_set(&note, rc, "%s; with `ringlet copy`, %.*s " BACKUP_COPY_LACKS_OPTIONS ": %s",
                     base_err_text(err), BASE_SLICE_ARG(s->target.name), removed.names);
        if (removed.has_unfamiliar) {
            base_err_copy(err, &note);
        } else {
            if (removed.names[0])
                report(c, "warning", note.text);
            c->warning_count += removed.names[0] != 0;

            /* Later statements need the table. A keyspace is assumed to exist. */
            rc = s->kind == CQL_CREATE_TABLE ? cql_describe_table(ddl.change.table_new, &text)
                                             : BASE_OK;
            if (text.len)
                rc = run_statement(c, base_buf_view(&text), err);
        }
    }
    model_schema_release(schema);
    return rc;
}

/* Runs a statement of a file, and runs it again if it has failed for lack of a keyspace. */
static int check_statement(struct check *c, struct base_slice text, struct base_err *err)
{
    struct cql_statement *s;
    struct base_err ignored = {0};
    BASE_AUTO_ARENA(arena);
    int rc = run_statement(c, text, err);

    if (cql_parse(&arena, text, &s, &ignored) == BASE_OK) {
        if (rc != BASE_OK && supply_keyspace(c, s)) {
            base_err_clear(err);
            rc = run_statement(c, text, err);
        }
        if (rc != BASE_OK)
            rc = adapt_statement(c, s, &arena, rc, err);

        if (s->kind == CQL_DROP_KEYSPACE && rc == BASE_OK)
            rc = base_buf_printf(&c->dropped, "/%.*s/", BASE_SLICE_ARG(s->target.name));
        for (char *entry;
             s->kind == CQL_CREATE_KEYSPACE && (entry = find_dropped(c, s->target.name));)
            *entry = ' ';
    }
    return rc;
}

/* Files. */

/* Reports the findings of a script. Returns an error only if the temporary store fails. */
static int check_script(struct check *c, struct base_slice rest, struct base_err *failure)
{
    const uint8_t *counted = rest.data;
    c->line = 1;
    while (rest.len && !cli_interrupted) {
        struct base_slice text = cql_unwrap_compact_table(rest);
        enum cli_statement_step step = CLI_STATEMENT_READY;
        if (text.data == rest.data) {
            step = cli_statement_next(&rest, &text);
        } else {
            const uint8_t *end = rest.data + rest.len, *next = text.data + text.len;
            next += end - next >= 3 && memcmp(next, "\n*/", 3) == 0 ? 3 : 0;
            rest = base_slice(next, (size_t)(end - next));
        }
        if (step == CLI_STATEMENT_NONE)
            break;

        if (step ==
            CLI_STATEMENT_INCOMPLETE) { /* The parser decides whether more than ';' is missing. */
            const uint8_t *end = rest.data + rest.len, *start = cli_token_next(&rest).text.data;
            text = base_slice(start, (size_t)(end - start));
            rest.len = 0;
        }

        for (; counted < text.data; counted++)
            c->line += *counted == '\n';

        struct base_err err = {0};
        const int rc = check_statement(c, text, &err);
        if (rc == BASE_E_NOSPACE || rc == BASE_E_IO)
            return base_err_set(failure, rc,
                                "the temporary store failed; free some space or set TMPDIR: %s",
                                base_err_message(&err, rc));

        if (rc != BASE_OK)
            report(c, "error", base_err_message(&err, rc));
        c->error_count += rc != BASE_OK;
        c->statement_count++;
    }
    return BASE_OK;
}

/* Appends the contents of a file, or of the standard input if `path` is "-". */
static int read_script(const char *path, struct base_buf *out, struct base_err *err)
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (!file)
        return base_err_errno(err, "open", path);
    char chunk[4096];
    int rc = BASE_OK;
    for (size_t len;
         rc == BASE_OK && !cli_interrupted && (len = fread(chunk, 1, sizeof chunk, file)) > 0;)
        rc = base_buf_put_slice(out, base_slice(chunk, len));
    if (rc != BASE_OK)
        rc = base_err_set(err, rc, "%s is too large (the limit is %d MiB); split it", path,
                          FILE_SIZE_MAX >> 20);
    else if (ferror(file))
        rc = base_err_errno(err, "read", path);
    if (file != stdin)
        fclose(file);
    return rc;
}

static int check_file(struct check *c, const char *path, struct base_err *err)
{
    BASE_AUTO_BUF(text, FILE_SIZE_MAX);
    c->path = path;
    int rc = read_script(path, &text, err);
    if (text.len >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0) /* a byte order mark */
        memset(text.data, ' ', 3);
    if (rc == BASE_OK)
        rc = check_script(c, base_buf_view(&text), err);
    return rc;
}

/* Opens a temporary store. If `keyspace` is not NULL, it is created and selected. */
static int open_store(struct check *c, const struct cli_options *options, const char *keyspace,
                      struct base_err *err)
{
    const char *root = getenv("TMPDIR");
    char dir[4096];
    snprintf(dir, sizeof dir, "%s/ringlet-XXXXXX", root && root[0] ? root : "/tmp");
    if (!mkdtemp(dir))
        return base_err_errno(err, "temporary directory", dir);
    struct node_config config = {.dir = dir, .temporary = true};
    BASE_TRY(cli_open_session(options, &config, cli_is_interrupted, &c->session, err));
    if (!keyspace)
        return BASE_OK;

    int rc = run_keyspace_statement(c, CQL_CREATE_KEYSPACE, base_slice_str(keyspace), "", err);
    if (rc == BASE_OK)
        rc = run_keyspace_statement(c, CQL_USE, base_slice_str(keyspace), "", err);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "--keyspace");
}

int cli_check(const struct cli_options *options, const struct cli_command *command, int argc,
              char **argv)
{
    static const struct option flags[] = {{"keyspace", required_argument, NULL, 'k'},
                                          {"from-secret", required_argument, NULL, 'f'},
                                          {0}};
    struct cli_options source = *options;
    char *keyspace = NULL;

    argc++; /* getopt_long() skips the first word */
    argv--;
    optind = 0;
    for (int flag; (flag = getopt_long(argc, argv, "k:", flags, NULL)) != -1;)
        if (flag == 'k')
            keyspace = optarg;
        else if (flag == 'f')
            source.secret_file = optarg;
        else
            return cli_reject_option(command, argv);
    if (optind == argc)
        return cli_usage(command, "missing file argument");
    if (node_is_url(base_slice_str(argv[optind])))
        return optind + 1 == argc && !options->json
                   ? cli_check_source(&source, argv[optind], keyspace)
                   : cli_usage(command, "a URL cannot be combined with files or --json");

    struct check c = {.json = options->json, .path = "--keyspace"};
    struct base_err err = {0};
    static const int signals[] = {SIGINT, SIGTERM, SIGPIPE};
    for (size_t i = 0; i < BASE_COUNT(signals); i++)
        cli_catch_signal(signals[i], 0); /* only closing the store removes its directory */

    base_buf_init(&c.dropped, FILE_SIZE_MAX);
    int rc = open_store(&c, options, keyspace, &err);
    for (int i = optind; rc == BASE_OK && i < argc; i++)
        rc = check_file(&c, argv[i], &err);
    node_session_free(c.session);
    base_buf_fini(&c.dropped);

    if (cli_interrupted)
        rc = base_err_set(&err, BASE_E_INTERRUPTED, "the check was interrupted");
    if (rc != BASE_OK)
        return cli_fail(&err);

    if (!c.json)
        printf("statements: %u, errors: %u, warnings: %u, skipped: %u\n", c.statement_count,
               c.error_count, c.warning_count, c.skipped_count);
    return c.error_count ? CLI_FAILED : CLI_OK;
}
