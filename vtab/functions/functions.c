/* The extension's SQL functions. Those that access files or change state are SQLITE_DIRECTONLY, so
 * the views and triggers of an untrusted database cannot call them.
 *
 * The host is the extension's state for one SQLite connection. A link is a data directory or
 * cluster as one SQLite connection uses it. */
#include "vtab/functions/functions.h"
#include "model/schema/sql_definition.h"
#include "vtab/backup/backup.h"
#include "vtab/sqlite/collation.h"
#include "vtab/sqlite/time.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "config.h"

#include "admin/admin.h"
#include "backup/backup.h"
#include "base/consistency.h"
#include "cdc/events.h"
#include "cql/cql.h"
#include "model/row/multicell.h"
#include "model/type/key.h"

/* The user data of a registered function. It holds a reference to the host. */
struct registration {
    struct vtabi_host *host;
    const struct function *function;
};

struct vtabi_host *vtabi_function_host(sqlite3_context *context)
{
    return ((const struct registration *)sqlite3_user_data(context))->host;
}

/* Returns a path or a URL, or NULL if the value is not a string. */
static const char *location_argument(sqlite3_value *value)
{
    const int type = sqlite3_value_type(value);
    return type == SQLITE_TEXT || type == SQLITE_BLOB ? (const char *)sqlite3_value_text(value)
                                                      : NULL;
}

/* Statements. */

static void version_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    (void)argc;
    (void)argv;
    sqlite3_result_text(context, PACKAGE_VERSION, -1, SQLITE_STATIC);
}

static int read_file(const char *path, struct base_buf *out, struct base_err *err)
{
    FILE *file = fopen(path, "re");
    int rc = BASE_OK;
    if (!file)
        return base_err_set(err, base_err_from_errno(errno), "%s: %s", path, strerror(errno));
    for (size_t n = 1; rc == BASE_OK && n;) {
        rc = base_buf_reserve(out, 65536);
        n = rc == BASE_OK ? fread(out->data + out->len, 1, 65536, file) : 0;
        out->len += n;
    }
    if (rc == BASE_OK && ferror(file))
        rc = base_err_set(err, BASE_E_IO, "%s: %s", path, strerror(errno));
    else if (rc != BASE_OK)
        rc = base_err_set(err, rc, "%s: %s", path, base_err_describe(rc));
    fclose(file);
    return rc;
}

/* Returns true if the text has only whitespace and semicolons. cql_split() can return such a piece,
 * which holds no statement. */
static bool is_blank(struct base_slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (!strchr(" \t\r\n;", text.data[i]))
            return false;
    return true;
}

/* Executes the script's CQL statements until one fails, and counts the successful ones in *count.
 * `path` is used in error messages. */
static int run_script(struct vtabi_host *host, const char *path, struct base_slice script,
                      int *count, struct base_err *err)
{
    size_t len;
    int rc = BASE_OK, line = 1;
    while (rc == BASE_OK && (len = cql_split(script)) > 0) {
        struct base_slice statement = base_slice(script.data, len);
        struct base_buf result;
        bool has_rows;
        base_buf_init(&result, VTABI_BUF_MAX);
        if (!is_blank(statement)) {
            rc = vtabi_run_cql(host, statement, 0, NULL, &result, &has_rows, err);
            *count += rc == BASE_OK;
        }
        base_buf_fini(&result);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc, "%s, statement at line %d", path, line);
        for (size_t i = 0; i < len; i++)
            line += script.data[i] == '\n';
        script = base_slice(script.data + len, script.len - len);
    }
    return rc;
}

/* Implements ringlet_source(file), which executes a CQL script and returns the number of
 * statements. */
static void source_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct base_buf script;
    int count = 0;
    (void)argc;
    const char *path = location_argument(argv[0]);
    base_buf_init(&script, VTABI_BUF_MAX);
    int rc = path ? read_file(path, &script, &err)
                  : base_err_set(&err, BASE_E_INVALID, "ringlet_source(file)");
    if (rc == BASE_OK)
        rc = run_script(vtabi_function_host(context), path, base_buf_view(&script), &count, &err);
    if (rc == BASE_OK)
        sqlite3_result_int(context, count);
    else
        vtabi_fail_function(context, rc, &err);
    base_buf_fini(&script);
}

/* The session. */

#define OPTIONS_MAX 64

/* Splits 'name=value' in place. The option points into `text`. */
static int parse_option(char *text, struct node_option *option, struct base_err *err)
{
    char *equals = text ? strchr(text, '=') : NULL;
    if (!equals || equals == text)
        return base_err_set(err, BASE_E_INVALID, "invalid option '%s': expected 'name=value'",
                            text ? text : "NULL");
    *equals = 0;
    *option = (struct node_option){text, equals + 1};
    return BASE_OK;
}

/* Makes a path absolute, unless the working directory cannot be determined. The caller frees the
 * result with sqlite3_free. Returns NULL if memory is exhausted. */
static char *absolute_path(const char *path)
{
    if (path[0] == '/')
        return sqlite3_mprintf("%s", path);
    char *cwd = getcwd(NULL, 0);
    char *absolute = cwd ? sqlite3_mprintf("%s/%s", cwd, path) : sqlite3_mprintf("%s", path);
    free(cwd);
    return absolute;
}

/* Implements ringlet_open(dir [, 'name=value', …]), which makes the data directory the default for
 * tables without node= and returns its absolute path. */
static void open_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct node_option options[OPTIONS_MAX];
    char *texts[OPTIONS_MAX] = {0};
    const char *path = argc ? location_argument(argv[0]) : NULL;
    char *dir = path && path[0] ? absolute_path(path) : NULL;
    int rc =
        dir ? BASE_OK : base_err_set(&err, BASE_E_INVALID, "ringlet_open(dir [, 'name=value', …])");
    if (rc == BASE_OK && argc - 1 > OPTIONS_MAX)
        rc = base_err_set(&err, BASE_E_INVALID, "ringlet_open: too many options (limit %d)",
                          OPTIONS_MAX);
    if (rc == BASE_OK)
        rc = backup_check_directory_name(path, dir, &err);
    int count = rc == BASE_OK ? argc - 1 : 0;
    for (int i = 0; rc == BASE_OK && i < count; i++) {
        texts[i] = vtabi_strdup(vtabi_value_get_text(argv[i + 1]));
        rc = parse_option(texts[i], &options[i], &err);
    }
    if (rc == BASE_OK)
        rc = vtabi_host_open(vtabi_function_host(context), dir, options, (size_t)count, &err);
    if (rc == BASE_OK)
        sqlite3_result_text(context, dir, -1, SQLITE_TRANSIENT);
    else
        vtabi_fail_function(context, rc, &err);
    for (int i = 0; i < count; i++)
        sqlite3_free(texts[i]);
    sqlite3_free(dir);
}

/* Parses the arguments of ringlet_connect that follow the address, such as 'secret_file=PATH' and
 * 'cacert=PATH'. */
static int parse_connect_options(int argc, sqlite3_value **argv,
                                 const char *options[VTABI_CONNECT_OPTIONS], struct base_err *err)
{
    static const char *const names[VTABI_CONNECT_OPTIONS] = {
        "secret_file=", "cacert=", "cert=", "key="};
    for (int i = 1; i < argc; i++) {
        const char *text = (const char *)sqlite3_value_text(argv[i]);
        int at = 0;
        while (at < VTABI_CONNECT_OPTIONS &&
               !(text && strncmp(text, names[at], strlen(names[at])) == 0))
            at++;
        if (at == VTABI_CONNECT_OPTIONS)
            return base_err_set(err, BASE_E_INVALID,
                                "argument %d of ringlet_connect is not a valid option; expected "
                                "secret_file=, cacert=, cert= or key=",
                                /* The message omits the argument's text, which may be a
                                 * password. */
                                i + 1);
        options[at] = text + strlen(names[at]);
    }
    return BASE_OK;
}

/* Refuses options that would have no effect. A certificate file may hold its own key. */
static int check_connect_options(const struct node_location *location,
                                 const char *const options[VTABI_CONNECT_OPTIONS],
                                 struct base_err *err)
{
    if (!location->tls && (options[VTABI_CONNECT_CA] || options[VTABI_CONNECT_CERTIFICATE] ||
                           options[VTABI_CONNECT_KEY]))
        return base_err_set(
            err, BASE_E_INVALID,
            "cacert=, cert= and key= apply only to https:// and cassandra://…?tls=1, not to %s",
            location->url);
    if (options[VTABI_CONNECT_KEY] && !options[VTABI_CONNECT_CERTIFICATE])
        return base_err_set(err, BASE_E_INVALID, "key= requires cert=");
    return BASE_OK;
}

/* Implements ringlet_connect('http://…' or 'cassandra://…' [, 'secret_file=PATH', …]). The
 * connection coordinates requests to that cluster, which becomes the default for tables without
 * node=. */
static void connect_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    const char *options[VTABI_CONNECT_OPTIONS] = {NULL};
    struct vtabi_host *host = vtabi_function_host(context);
    struct base_err err = {0};
    struct node_location location;
    int rc = argc >= 1 && location_argument(argv[0])
                 ? parse_connect_options(argc, argv, options, &err)
                 : base_err_set(&err, BASE_E_INVALID,
                                "ringlet_connect('http://HOST:PORT[,HOST:PORT…]', or "
                                "'cassandra://[USER@]HOST[:PORT],…' [, 'secret_file=PATH', "
                                "'cacert=PATH', 'cert=PATH', 'key=PATH'])");
    if (rc == BASE_OK)
        rc = node_location_parse(vtabi_value_get_text(argv[0]), &location, &err);
    if (rc == BASE_OK)
        rc = check_connect_options(&location, options, &err);
    if (rc == BASE_OK)
        rc = vtabi_host_connect(host, &location, options, &err);
    if (rc != BASE_OK) {
        vtabi_fail_function(context, rc, &err);
        return;
    }
    /* The result is the canonical URL without the default scheme. */
    const bool is_http = location.protocol == NODE_PROTOCOL_INTERNODE && !location.tls;
    sqlite3_result_text(context, location.url + (is_http ? strlen("http://") : 0), -1,
                        SQLITE_TRANSIENT);
}

static void close_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    (void)argc;
    (void)argv;
    int rc = vtabi_host_close(vtabi_function_host(context), &err);
    if (rc != BASE_OK)
        vtabi_fail_function(context, rc, &err);
}

static void consistency_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct vtabi_host *host = vtabi_function_host(context);
    if (argc > 1) {
        sqlite3_result_error(context, "ringlet_consistency([level])", -1);
        return;
    }
    if (argc == 1) {
        int code = base_consistency_parse(vtabi_value_get_text(argv[0]));
        if (code < 0) {
            sqlite3_result_error(
                context,
                "ringlet_consistency: unknown consistency level; expected ANY, ONE, TWO, THREE, "
                "QUORUM, ALL, LOCAL_QUORUM, EACH_QUORUM, SERIAL, LOCAL_SERIAL or LOCAL_ONE",
                -1);
            return;
        }
        host->consistency = code;
    }
    sqlite3_result_text(context, base_consistency_name(host->consistency), -1, SQLITE_TRANSIENT);
}

static void serial_consistency_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct vtabi_host *host = vtabi_function_host(context);
    const int code = argc == 1 ? base_consistency_parse(vtabi_value_get_text(argv[0]))
                               : host->serial_consistency;
    if (argc > 1 || (code != BASE_CL_SERIAL && code != BASE_CL_LOCAL_SERIAL)) {
        sqlite3_result_error(context, "ringlet_serial_consistency: pass 'SERIAL' or 'LOCAL_SERIAL'",
                             -1);
        return;
    }
    host->serial_consistency = code;
    sqlite3_result_text(context, base_consistency_name(code), -1, SQLITE_STATIC);
}

/* Selects logged or unlogged batches for all current and future sessions of the connection. */
static int set_batch_mode(struct vtabi_host *host, struct base_slice mode, struct base_err *err)
{
    bool unlogged = base_slice_equal_nocase(mode, BASE_SLICE_LIT("unlogged"));
    if (!unlogged && !base_slice_equal_nocase(mode, BASE_SLICE_LIT("logged")))
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_batch: the mode must be 'logged' or 'unlogged'");
    for (struct vtabi_link *link = host->links; link; link = link->next) {
        if (link->session)
            BASE_TRY(node_session_set_batch(link->session, unlogged, err));
    }
    host->unlogged = unlogged;
    return BASE_OK;
}

static void batch_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct vtabi_host *host = vtabi_function_host(context);
    int rc = argc == 0   ? BASE_OK
             : argc == 1 ? set_batch_mode(host, vtabi_value_get_text(argv[0]), &err)
                         : base_err_set(&err, BASE_E_INVALID, "ringlet_batch([mode])");
    if (rc != BASE_OK)
        vtabi_fail_function(context, rc, &err);
    else
        sqlite3_result_text(context, host->unlogged ? "unlogged" : "logged", -1, SQLITE_STATIC);
}

/* Implements the function `name`, which returns a flag of the connection and may set it first. */
static void access_flag(sqlite3_context *context, int argc, sqlite3_value **argv, const char *name,
                        bool *flag)
{
    struct base_err err = {0};
    if (argc > 1 || (argc == 1 && sqlite3_value_numeric_type(argv[0]) != SQLITE_INTEGER)) {
        const int rc =
            base_err_set(&err, BASE_E_INVALID, "%s: pass 1 to enable it or 0 to disable it", name);
        vtabi_fail_function(context, rc, &err);
        return;
    }
    if (argc == 1)
        *flag = sqlite3_value_int64(argv[0]) != 0;
    sqlite3_result_int(context, *flag);
}

static void allow_filtering_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    access_flag(context, argc, argv, "ringlet_allow_filtering",
                &vtabi_function_host(context)->allows_filtering);
}

static void last_write_wins_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    access_flag(context, argc, argv, "ringlet_last_write_wins",
                &vtabi_function_host(context)->last_write_wins);
}

/* Identifiers and tokens. */

static void uuid_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_uuid id;
    (void)argc;
    (void)argv;
    node_random(id.b, sizeof id.b);
    id.b[6] = (uint8_t)((id.b[6] & 0x0F) | 0x40);
    id.b[8] = (uint8_t)((id.b[8] & 0x3F) | 0x80);
    vtabi_set_uuid_result(context, id);
}

/* Implements ringlet_timeuuid, which returns a version 1 UUID. The clock sequence and the node are
 * random, and the node has the multicast bit set because it is not a hardware address. */
static void timeuuid_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct vtabi_host *host = vtabi_function_host(context);
    uint8_t node[8];
    int64_t ticks; /* in units of 100 ns since 1970 */
    if (argc == 1) {
        struct base_err err = {0};
        const int rc = vtabi_get_timeuuid_time(argv[0], &ticks, &err);
        if (rc != BASE_OK) {
            vtabi_fail_function(context, base_err_wrap(&err, rc, "ringlet_timeuuid"), &err);
            return;
        }
        ticks *= 10000;
    } else {
        const uint64_t now = (uint64_t)node_wall_us() * 10;
        host->uuid_ticks = now > host->uuid_ticks ? now : host->uuid_ticks + 1;
        ticks = (int64_t)host->uuid_ticks;
    }
    node_random(node, sizeof node);
    node[2] |= 1;
    vtabi_set_uuid_result(context, model_list_position(ticks, node));
}

/* Returns the table named "keyspace.table", or NULL. The name is split at the first dot and both
 * parts are used as given, without unquoting or case folding. */
static const struct model_table *find_table(const struct model_schema *schema,
                                            struct base_slice name)
{
    const uint8_t *dot = name.len ? memchr(name.data, '.', name.len) : NULL;
    if (!dot)
        return NULL;
    size_t at = (size_t)(dot - name.data);
    return model_schema_table(schema, base_slice(name.data, at),
                              base_slice(dot + 1, name.len - at - 1));
}

/* Implements ringlet_token('keyspace.table', key, …), which returns the token of a partition
 * key. */
static void token_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct vtabi_link *link;
    int64_t token = 0;
    struct base_slice name = argc ? vtabi_value_get_text(argv[0]) : (struct base_slice){0};
    int rc = argc >= 2
                 ? vtabi_host_open_default_link(vtabi_function_host(context), true, &link, &err)
                 : base_err_set(&err, BASE_E_INVALID, "ringlet_token('keyspace.table', key, …)");
    if (rc == BASE_OK) {
        struct model_schema *schema = node_schema(link->node);
        const struct model_table *table = find_table(schema, name);
        rc = table ? vtabi_compute_partition_token(table, argc - 1, argv + 1, &token, &err)
                   : base_err_set(&err, BASE_E_NOTFOUND, "ringlet_token: table %.*s does not exist",
                                  BASE_SLICE_ARG(name));
        model_schema_release(schema);
        rc = vtabi_suggest_connect(link, rc, &err);
    }
    if (rc == BASE_OK)
        sqlite3_result_int64(context, token);
    else
        vtabi_fail_function(context, rc, &err);
}

/* Sets the function's result to the JSON text, or to the error if `rc` is not BASE_OK. Frees the
 * buffer. */
static void json_result(sqlite3_context *context, int rc, struct base_buf *json,
                        const struct base_err *err)
{
    struct model_sql_value value = {.kind = MODEL_SQL_JSON, .bytes = base_buf_view(json)};
    if (rc == BASE_OK)
        vtabi_set_result(context, &value);
    else
        vtabi_fail_function(context, rc, err);
    base_buf_fini(json);
}

/* Implements ringlet_endpoints('keyspace.table', key, …), which returns the replicas' addresses as
 * a JSON array, starting with the nearest on the ring. */
static void endpoints_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct base_buf json;
    struct vtabi_link *link;
    int64_t token = 0;
    struct base_slice name = argc ? vtabi_value_get_text(argv[0]) : (struct base_slice){0};
    int rc =
        argc >= 2
            ? vtabi_host_open_default_link(vtabi_function_host(context), true, &link, &err)
            : base_err_set(&err, BASE_E_INVALID, "ringlet_endpoints('keyspace.table', key, …)");
    base_buf_init(&json, VTABI_BUF_MAX);
    if (rc == BASE_OK) {
        struct model_schema *schema = node_schema(link->node);
        const struct model_table *table = find_table(schema, name);
        rc = table ? vtabi_compute_partition_token(table, argc - 1, argv + 1, &token, &err)
                   : base_err_set(&err, BASE_E_NOTFOUND,
                                  "ringlet_endpoints: table %.*s does not exist",
                                  BASE_SLICE_ARG(name));
        if (rc == BASE_OK)
            rc = admin_endpoints(link->node, schema, table->keyspace, token, &json, &err);
        model_schema_release(schema);
    }
    json_result(context, rc, &json, &err);
}

/* Change feeds. */

static int open_feed_link(sqlite3_context *context, sqlite3_value *table, struct vtabi_link **link,
                          struct base_err *err)
{
    BASE_TRY(vtabi_host_open_default_link(vtabi_function_host(context), false, link, err));
    return vtabi_owned_check_cql(*link, vtabi_value_get_text(table), err);
}

/* Implements ringlet_changes_cursor(table), which returns a cursor for the present, and
 * ringlet_changes_cursor(table, cursor), which renews a cursor. */
static void changes_cursor_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct base_buf cursor;
    struct vtabi_link *link;
    base_buf_init(&cursor, VTABI_BUF_MAX);
    int rc = open_feed_link(context, argv[0], &link, &err);
    if (rc == BASE_OK && argc == 1)
        rc = cdc_events_put_current_cursor(link->session, vtabi_value_get_text(argv[0]), &cursor,
                                           &err);
    else if (rc == BASE_OK)
        rc = cdc_events_put_renewed_cursor(link->session, vtabi_value_get_text(argv[0]),
                                           vtabi_value_get_text(argv[1]), &cursor, &err);
    if (rc != BASE_OK)
        vtabi_fail_function(context, rc, &err);
    else if (cursor.len)
        vtabi_set_result(context, &(struct model_sql_value){.kind = MODEL_SQL_TEXT,
                                                            .bytes = base_buf_view(&cursor)});
    base_buf_fini(&cursor);
}

/* Implements ringlet_changes_trim(table, cursor), which releases the changes up to the cursor. */
static void changes_trim_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct vtabi_link *link;
    (void)argc;
    int rc = open_feed_link(context, argv[0], &link, &err);
    if (rc == BASE_OK && !sqlite3_get_autocommit(sqlite3_context_db_handle(context)))
        rc = base_err_set(&err, BASE_E_INVALID,
                          "ringlet_changes_trim: cannot run in a transaction, because ROLLBACK "
                          "would not bring the changes back; COMMIT first");
    if (rc == BASE_OK)
        rc = cdc_events_trim(link->session, vtabi_value_get_text(argv[0]),
                             vtabi_value_get_text(argv[1]), &err);
    if (rc != BASE_OK)
        vtabi_fail_function(context, rc, &err);
}

/* Administration. */

#define NODETOOL_ARGS_MAX 32

static void nodetool_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct base_buf json;
    struct vtabi_link *link;
    const char *args[NODETOOL_ARGS_MAX];
    const char *command = argc ? (const char *)sqlite3_value_text(argv[0]) : NULL;
    int rc = command && argc - 1 <= NODETOOL_ARGS_MAX
                 ? BASE_OK
                 : base_err_set(&err, BASE_E_INVALID, "ringlet_nodetool(command [, argument, …])");
    base_buf_init(&json, VTABI_BUF_MAX);
    for (int i = 1; rc == BASE_OK && i < argc; i++) {
        const char *text = (const char *)sqlite3_value_text(argv[i]);
        args[i - 1] = text ? text : "";
    }
    if (rc == BASE_OK)
        rc = vtabi_host_open_default_link(vtabi_function_host(context), true, &link, &err);
    if (rc == BASE_OK && admin_changes_state(command, args, (size_t)(argc - 1)))
        rc = node_prepare_write(link->session, &err);
    if (rc == BASE_OK)
        rc = admin_run(link->node, link->session, command, args, (size_t)(argc - 1), &json, &err);
    json_result(context, rc, &json, &err);
}

/* The SQL function ringlet_import. ringlet_import('lab') creates a virtual table lab.<table> for
 * every table of the keyspace, in an attached in-memory database of that name. A later call adds
 * new tables, recreates those whose columns have changed, and drops those that no longer exist. */

/* Attaches an in-memory database as `name`, unless one is attached already. Returns EXISTS if the
 * name is main, temp or that of a database file. */
static int attach_memory_database(sqlite3 *db, const char *name, struct base_err *err)
{
    const char *file = sqlite3_db_filename(db, name);
    if (!file && sqlite3_stricmp(name, "temp") != 0)
        return vtabi_exec(db, err, "ATTACH ':memory:' AS \"%w\"", name);
    if ((file && file[0]) || sqlite3_stricmp(name, "main") == 0 ||
        sqlite3_stricmp(name, "temp") == 0)
        return base_err_set(
            err, BASE_E_EXISTS,
            "a database is already attached as %s; detach it, or attach the tables individually",
            name);
    return BASE_OK;
}

/* Tests whether an imported table declares exactly the columns of `table`, in the order of ids, and
 * from the definition that it stores. */
static bool has_same_columns(const struct vtabi_table *imported, const struct model_table *table)
{
    int count = 0;
    if (!base_slice_equal(imported->definition_declared, model_table_get_sql_definition(table)))
        return false;
    for (uint32_t id = 0; id < table->next_column_id; id++) {
        const struct model_column *column = model_table_column_by_id(table, id);
        if (!column)
            continue;
        if (count == imported->column_count)
            return false;
        const struct vtabi_declared_column *declared = &imported->declared[count++];
        if (!base_slice_equal(declared->name, column->name) ||
            !vtabi_is_declared_as(declared, column->type))
            return false;
    }
    return count == imported->column_count;
}

/* Returns the imported table of this name, or NULL. Preparing a statement makes SQLite connect the
 * table. */
static const struct vtabi_table *find_imported(struct vtabi_host *host, const char *schema,
                                               const char *name)
{
    sqlite3_stmt *statement;
    const bool exists = vtabi_prepare(host->db, &statement, NULL, "SELECT 1 FROM \"%w\".\"%w\"",
                                      schema, name) == BASE_OK;
    sqlite3_finalize(statement);
    return exists ? vtabi_table_find(host, schema, name) : NULL;
}

/* Creates the virtual table for `table`, or recreates it if its columns have changed. */
static int import_table(struct vtabi_host *host, const char *schema,
                        const struct model_table *table, struct base_err *err)
{
    char *name = vtabi_strdup(table->name);
    if (!name)
        return base_err_no_memory(err, NULL);
    const struct vtabi_table *imported = find_imported(host, schema, name);
    const bool keep = imported && has_same_columns(imported, table);
    int rc = BASE_OK;
    if (imported && !keep)
        rc = vtabi_exec(host->db, err, "DROP TABLE \"%w\".\"%w\"", schema, name);
    if (rc == BASE_OK && !keep)
        rc = vtabi_exec(host->db, err,
                        "CREATE VIRTUAL TABLE \"%w\".\"%w\" USING ringlet(\"%.*w\".\"%w\")", schema,
                        name, BASE_SLICE_ARG(table->keyspace), name);
    sqlite3_free(name);
    return rc;
}

/* Drops the imported tables whose CQL tables no longer exist. */
static int drop_obsolete_tables(sqlite3 *db, const char *schema,
                                const struct model_keyspace *keyspace,
                                const struct model_schema *snapshot, struct base_err *err)
{
    sqlite3_stmt *statement = NULL;
    char *sql =
        sqlite3_mprintf("SELECT name FROM \"%w\".sqlite_schema WHERE type = 'table' AND sql LIKE "
                        "'%%USING ringlet(%%'",
                        schema);
    int rc = BASE_OK;
    struct base_buf drops;
    base_buf_init(&drops, VTABI_BUF_MAX);
    if (!sql || sqlite3_prepare_v2(db, sql, -1, &statement, NULL) != SQLITE_OK)
        rc = base_err_set(err, BASE_E_INVALID, "%s", sqlite3_errmsg(db));
    while (rc == BASE_OK && sqlite3_step(statement) == SQLITE_ROW) {
        const char *name = (const char *)sqlite3_column_text(statement, 0);
        if (model_schema_table(snapshot, keyspace->name, base_slice_str(name)))
            continue;
        char *drop = sqlite3_mprintf("DROP TABLE \"%w\".\"%w\";", schema, name);
        rc = drop ? base_buf_put_str(&drops, drop) : BASE_E_NOMEM;
        sqlite3_free(drop);
    }
    sqlite3_finalize(statement);
    sqlite3_free(sql);
    if (rc == BASE_OK && drops.len) {
        rc = base_buf_put_u8(&drops, 0);
        rc = rc == BASE_OK ? vtabi_exec(db, err, "%s", (const char *)drops.data) : rc;
    }
    base_buf_fini(&drops);
    return rc;
}

/* Appends the qualified names of the keyspace's tables, as in "lab.readings, lab.stations". */
static int put_table_names(const struct model_keyspace *keyspace, struct base_buf *out)
{
    for (size_t i = 0; i < keyspace->table_count; i++)
        BASE_TRY(base_buf_printf(out, "%s%.*s.%.*s", i ? ", " : "", BASE_SLICE_ARG(keyspace->name),
                                 BASE_SLICE_ARG(keyspace->tables[i]->name)));
    return BASE_OK;
}

/* Returns true if a table of the keyspace stores no definition, like those of release 0.3.0. */
static bool lacks_definitions(struct node *node, const char *name)
{
    struct model_schema *schema = node_schema(node);
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, base_slice_str(name));
    bool is_missing = false;
    for (size_t i = 0; keyspace && i < keyspace->table_count; i++)
        is_missing |= !model_table_get_sql_definition(keyspace->tables[i]).len;
    model_schema_release(schema);
    return is_missing;
}

/* Imports all tables of the keyspace `name` and appends their qualified names to `names`. */
static int import_keyspace(struct vtabi_host *host, const char *name, struct base_buf *names,
                           struct base_err *err)
{
    struct vtabi_link *link;
    BASE_TRY(vtabi_host_open_default_link(host, true, &link, err));
    if (node_is_standalone(link->node) && lacks_definitions(link->node, name))
        vtabi_store_definitions(link, "main");
    struct model_schema *schema = node_schema(link->node);
    const struct model_keyspace *keyspace = model_schema_keyspace(schema, base_slice_str(name));
    int rc = keyspace ? attach_memory_database(host->db, name, err)
                      : base_err_set(err, BASE_E_NOTFOUND,
                                     "ringlet_import: keyspace %s does not exist in %s", name,
                                     link->dir);
    rc = vtabi_suggest_connect(link, rc, err);
    for (size_t i = 0; rc == BASE_OK && i < keyspace->table_count; i++)
        rc = import_table(host, name, keyspace->tables[i], err);
    if (rc == BASE_OK)
        rc = drop_obsolete_tables(host->db, name, keyspace, schema, err);
    if (rc == BASE_E_READONLY)
        base_err_wrap(err, rc,
                      "ringlet_import: SQLite refuses to create tables in schema %s (turn PRAGMA "
                      "query_only off for the call, or create virtual tables in temp)",
                      name);
    if (rc == BASE_OK)
        rc = put_table_names(keyspace, names);
    model_schema_release(schema);
    return rc;
}

static void import_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    struct base_buf names;
    (void)argc;
    char *name = sqlite3_mprintf("%s", sqlite3_value_text(argv[0]));
    base_buf_init(&names, VTABI_BUF_MAX);
    int rc = name ? import_keyspace(vtabi_function_host(context), name, &names, &err)
                  : base_err_no_memory(&err, NULL);
    if (rc == BASE_OK)
        sqlite3_result_text64(context, names.len ? (const char *)names.data : "", names.len,
                              SQLITE_TRANSIENT, SQLITE_UTF8);
    else
        vtabi_fail_function(context, rc, &err);
    base_buf_fini(&names);
    sqlite3_free(name);
}

/* Returns INVALID if the main database has a table in a directory that a backup would not include,
 * and sets *has_tables to whether it has any table in the default store. */
static int check_tables_for_backup(struct vtabi_host *host, bool *has_tables, struct base_err *err)
{
    int rc = vtabi_exec(host->db, err, "PRAGMA main.table_list"); /* connects the tables */
    *has_tables = false;
    for (const struct vtabi_table *t = host->tables; rc == BASE_OK && t; t = t->next) {
        if (strcmp(t->schema, "main") != 0 || node_is_url(t->node_spec))
            continue;
        *has_tables = true;
        if (t->node_spec.len)
            rc = base_err_set(err, BASE_E_INVALID,
                              "table %s is stored in node='%.*s', so a copy would share its data; "
                              "use `ringlet backup create DIR DEST` and VACUUM INTO",
                              t->name, BASE_SLICE_ARG(t->node_spec));
    }
    return rc;
}

static int write_backup(struct vtabi_host *host, const char *path, uint64_t *size_bytes,
                        struct base_err *err)
{
    struct vtabi_link *link;
    bool has_tables;
    if (sqlite3_txn_state(host->db, "main") == SQLITE_TXN_WRITE)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot run in a transaction that writes; COMMIT first");
    BASE_TRY(check_tables_for_backup(host, &has_tables, err));
    if (host->default_link && host->default_link->location)
        return base_err_set(err, BASE_E_INVALID,
                            "the connection uses a cluster; use `ringlet backup create URL DEST`");
    BASE_TRY(vtabi_host_open_default_link(host, !has_tables, &link, err));
    if (vtabi_check_files_writable(link, NULL) == BASE_OK)
        (void)!node_enable_writes(link->node, NULL); /* without it, only an owner can help */
    return vtabi_backup_write(host->db, link->session, path, VTABI_STORE_SUFFIX, size_bytes, err);
}

static void backup_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct base_err err = {0};
    uint64_t size_bytes = 0;
    (void)argc;
    const char *path = location_argument(argv[0]);
    const int rc = path && path[0]
                       ? write_backup(vtabi_function_host(context), path, &size_bytes, &err)
                       : base_err_set(&err, BASE_E_INVALID, "the argument must be a file name");
    if (rc == BASE_OK)
        sqlite3_result_int64(context, (sqlite3_int64)size_bytes);
    else
        vtabi_fail_function(context, base_err_wrap(&err, rc, "ringlet_backup"), &err);
}

/* SQLite 3.45 added this flag; older versions ignore it. */
#ifndef SQLITE_RESULT_SUBTYPE
#define SQLITE_RESULT_SUBTYPE 0x001000000
#endif

/* Which SQL may call a function. A connection that vtab_confine() has restricted to one directory
 * or cluster has only the functions marked ANY_SQL. */
enum trust_level {
    TRUSTED_SQL, /* the default: it may take a path or an address, or administer the node */
    ANY_SQL,     /* it reaches only the default link's tables and the connection's settings */
};

/* The SQL functions. Their flags have these meanings:
 *  - DIRECTONLY: it reads or changes files, a cluster or the state of the connection.
 *  - INNOCUOUS: it does none of that, so a DEFAULT, a view or a trigger may call it even when
 *    PRAGMA trusted_schema is off.
 *  - SUBTYPE: it converts an argument with vtabi_value_get, which distinguishes JSON from text.
 *  - RESULT_SUBTYPE: it may return JSON through vtabi_set_result.
 * None is DETERMINISTIC. Even ringlet_version changes with an upgrade, which would corrupt an index
 * on it. */
static const struct function {
    const char *name;
    int argc, flags;
    void (*function)(sqlite3_context *, int, sqlite3_value **);
    enum trust_level trust_level;
} functions[] = {
    {"ringlet_version", 0, SQLITE_INNOCUOUS, version_function, ANY_SQL},
    {"ringlet_cql", -1, SQLITE_DIRECTONLY | SQLITE_SUBTYPE | SQLITE_RESULT_SUBTYPE,
     vtabi_cql_function, ANY_SQL},
    {"ringlet_source", 1, SQLITE_DIRECTONLY, source_function, TRUSTED_SQL},
    {"ringlet_backup", 1, SQLITE_DIRECTONLY, backup_function, TRUSTED_SQL},
    {"ringlet_open", -1, SQLITE_DIRECTONLY, open_function, TRUSTED_SQL},
    {"ringlet_close", 0, SQLITE_DIRECTONLY, close_function, TRUSTED_SQL},
    {"ringlet_connect", -1, SQLITE_DIRECTONLY, connect_function, TRUSTED_SQL},
    {"ringlet_consistency", -1, SQLITE_DIRECTONLY, consistency_function, ANY_SQL},
    {"ringlet_serial_consistency", -1, SQLITE_DIRECTONLY, serial_consistency_function, ANY_SQL},
    {"ringlet_batch", -1, SQLITE_DIRECTONLY, batch_function, ANY_SQL},
    {"ringlet_allow_filtering", -1, SQLITE_DIRECTONLY, allow_filtering_function, ANY_SQL},
    {"ringlet_last_write_wins", -1, SQLITE_DIRECTONLY, last_write_wins_function, ANY_SQL},
    {"ringlet_uuid", 0, SQLITE_INNOCUOUS, uuid_function, ANY_SQL},
    {"ringlet_timeuuid", 0, SQLITE_INNOCUOUS, timeuuid_function, ANY_SQL},
    {"ringlet_timeuuid", 1, SQLITE_INNOCUOUS, timeuuid_function, ANY_SQL},
    {"ringlet_token", -1, SQLITE_DIRECTONLY | SQLITE_SUBTYPE, token_function, ANY_SQL},
    {"ringlet_endpoints", -1, SQLITE_DIRECTONLY | SQLITE_SUBTYPE | SQLITE_RESULT_SUBTYPE,
     endpoints_function, ANY_SQL},
    {"ringlet_changes_cursor", 1, SQLITE_DIRECTONLY, changes_cursor_function, ANY_SQL},
    {"ringlet_changes_cursor", 2, SQLITE_DIRECTONLY, changes_cursor_function, ANY_SQL},
    {"ringlet_changes_trim", 2, SQLITE_DIRECTONLY, changes_trim_function, ANY_SQL},
    {"ringlet_nodetool", -1, SQLITE_DIRECTONLY | SQLITE_RESULT_SUBTYPE, nodetool_function,
     TRUSTED_SQL},
    {"ringlet_import", 1, SQLITE_DIRECTONLY, import_function, ANY_SQL},
};

/* Checks that the function is not being called from SQL that is stored in a database
 * (vtabi_check_caller()). That check may read the schema, so its success is cached as auxiliary
 * data for this run of the statement. SQLite keeps auxiliary data with a negative index until the
 * statement ends; if it did not, the check would merely be repeated. */
static int check_caller_once(sqlite3_context *context, struct registration *registration,
                             struct base_err *err)
{
    enum { AUXDATA_BASE = -0x52696e67 }; /* arbitrary, so that no other extension uses it */
    const int index = AUXDATA_BASE - (int)(registration->function - functions);
    if (sqlite3_get_auxdata(context, index) == registration)
        return BASE_OK;
    BASE_TRY(vtabi_check_caller(registration->host->db, registration->function->name, err));
    sqlite3_set_auxdata(context, index, registration, NULL);
    return BASE_OK;
}

/* The entry point of every registered function. For a DIRECTONLY function, it first checks that the
 * call does not come from SQL that is stored in a database. */
static void call_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct registration *registration = sqlite3_user_data(context);
    const struct function *function = registration->function;
    struct base_err err;
    base_err_clear(&err);
    const int rc = function->flags & SQLITE_DIRECTONLY
                       ? check_caller_once(context, registration, &err)
                       : BASE_OK;
    if (rc == BASE_OK)
        function->function(context, argc, argv);
    else
        vtabi_fail_function(context, rc, &err);
}

static void free_registration(void *arg)
{
    struct registration *registration = arg;
    vtabi_host_release(registration->host);
    sqlite3_free(registration);
}

int vtabi_functions_register(struct vtabi_host *host)
{
    for (size_t i = 0; i < BASE_COUNT(functions); i++) {
        struct registration *registration = sqlite3_malloc64(sizeof *registration);
        if (!registration)
            return SQLITE_NOMEM;
        *registration = (struct registration){host, &functions[i]};
        vtabi_host_acquire(host);
        BASE_TRY(sqlite3_create_function_v2(host->db, functions[i].name, functions[i].argc,
                                            SQLITE_UTF8 | functions[i].flags, registration,
                                            call_function, NULL, NULL, free_registration));
    }
    return SQLITE_OK;
}

int vtabi_functions_confine(struct vtabi_host *host)
{
    for (size_t i = 0; i < BASE_COUNT(functions); i++)
        if (functions[i].trust_level != ANY_SQL)
            BASE_TRY(sqlite3_create_function(host->db, functions[i].name, functions[i].argc,
                                             SQLITE_UTF8, NULL, NULL, NULL, NULL));
    return SQLITE_OK;
}
