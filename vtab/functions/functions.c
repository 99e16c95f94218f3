/* The extension's SQL functions. Those that access files or change state are SQLITE_DIRECTONLY, so
 * the views and triggers of an untrusted database cannot call them. One table registers them all,
 * and states which SQL may call each. For a large function, this file only checks the arguments and
 * sets the result, and import.c, script.c, push.c or query.c does the work.
 *
 * The host is the extension's state for one SQLite connection. A site is a data directory or
 * cluster as one SQLite connection uses it. */
#include "vtab/functions/functions.h"
#include "base/scoped.h"
#include "model/sql/text/times.h"
#include "model/sql/text/token.h"
#include "vtab/backup/backup.h"
#include "vtab/pages/vfs.h"
#include "vtab/sqlite/time.h"

#include <unistd.h>

#include "config.h"

#include "base/consistency.h"
#include "features/admin/admin.h"
#include "features/cdc/cdc.h"
#include "node/query/keyspace.h"
#include "vtab/connection/open.h"
#include "vtab/connection/txn.h"
#include "vtab/schema/alter.h"
#include "vtab/schema/owned.h"

/* One call of a function. If the function fails, call_function() replaces its result with the
 * error. */
struct call {
    const char *name;
    sqlite3_context *context;
    struct vtabi_host *host;
    int argc;
    sqlite3_value **argv;
    struct base_buf out; /* empty at first, and freed after the call */
};

/* Makes call->out the result, as MODEL_SQL_TEXT or MODEL_SQL_JSON, and returns BASE_OK. */
static int return_output(const struct call *call, enum model_sql_kind kind)
{
    vtabi_set_text_result(call->context, kind, base_buf_view(&call->out));
    return BASE_OK;
}

/* Makes a copy of `text` the result, and returns BASE_OK. */
static int return_text(const struct call *call, const char *text)
{
    sqlite3_result_text(call->context, text, -1, SQLITE_TRANSIENT);
    return BASE_OK;
}

/* Returns a path or a URL, or NULL if the value is not a string. */
static const char *location_argument(sqlite3_value *value)
{
    const int type = sqlite3_value_type(value);
    return type == SQLITE_TEXT || type == SQLITE_BLOB ? (const char *)sqlite3_value_text(value)
                                                      : NULL;
}

/* Statements. */

static int version_function(struct call *call, struct base_err *err)
{
    (void)err;
    return return_text(call, PACKAGE_VERSION);
}

static int location_function(struct call *call, struct base_err *err)
{
    (void)err;
    return call->host->default_site ? return_text(call, call->host->default_site->dir) : BASE_OK;
}

static int plain_cql_function(struct call *call, struct base_err *err)
{
    const struct vtabi_site *site = call->host->default_site;
    (void)err;
    sqlite3_result_int(call->context, site && site->node && node_is_cql_only(site->node));
    return BASE_OK;
}

static int table_location_function(struct call *call, struct base_err *err)
{
    const char *name = (const char *)sqlite3_value_text(call->argv[0]);
    sqlite3_stmt *pin; /* connects the table, even if its store cannot be opened */
    BASE_TRY(
        vtabi_prepare(call->host->db, &pin, err, "PRAGMA main.table_info(%Q)", name ? name : ""));
    struct vtabi_table *table = name ? vtabi_table_find(call->host, "main", name) : NULL;

    if (table) {
        /* Only the store knows the substitute for a name that is invalid in CQL. */
        const bool is_bound = table->is_owned && vtabi_table_bind(table, err) == BASE_OK;
        base_buf_addf(&call->out, "%.*s/\"%.*s\".\"%.*s\"", BASE_SLICE_ARG(table->node_spec),
                      BASE_SLICE_ARG(table->keyspace),
                      BASE_SLICE_ARG((is_bound ? table->binding->table->name : table->cql_name)));
        return_output(call, MODEL_SQL_TEXT);
    }
    sqlite3_finalize(pin);
    return base_buf_end(&call->out);
}

static int cql_function(struct call *call, struct base_err *err)
{
    bool has_rows;
    if (call->argc < 1 || sqlite3_value_type(call->argv[0]) != SQLITE_TEXT)
        return base_err_set(err, BASE_E_INVALID,
                            "usage: ringlet_cql(text [, value…]) with one CQL statement and one "
                            "value for each ? in it");

    struct base_slice text = vtabi_value_get_text(call->argv[0]);
    BASE_TRY(vtabi_run_cql(call->host, text, call->argc - 1, call->argv + 1, &call->out, &has_rows,
                           err));
    if (sql_token_is(sql_next_token(&text), "alter") ||
        sql_is_one_of(sql_next_token(&text), "index custom"))
        vtabi_correct_schema(call->host);
    return return_output(call, has_rows ? MODEL_SQL_JSON : MODEL_SQL_TEXT);
}

static int alter_function(struct call *call, struct base_err *err)
{
    const char *text = (const char *)sqlite3_value_text(call->argv[0]);
    const int rc = vtabi_run_alter(call->host, text ? text : "", err);
    if (rc != BASE_E_CONDITION)
        return rc;

    vtabi_fail_function(call->context, rc, err);
    sqlite3_result_error_code(call->context, SQLITE_CONSTRAINT_UNIQUE);
    return BASE_OK;
}

/* Implements ringlet_source(file), which executes a CQL script and returns the number of
 * statements. */
static int source_function(struct call *call, struct base_err *err)
{
    int count;
    const char *path = location_argument(call->argv[0]);
    if (!path)
        return base_err_set(err, BASE_E_INVALID, "ringlet_source(file)");

    BASE_TRY(vtabi_run_script(call->host, path, &count, err));
    sqlite3_result_int(call->context, count);
    return BASE_OK;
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

/* Appends a path and a NUL. Makes the path absolute, unless the working directory cannot be
 * determined. Returns NOMEM if memory is exhausted. */
static int put_absolute_path(const char *path, struct base_buf *out)
{
    char *cwd = path[0] == '/' ? NULL : getcwd(NULL, 0);
    const int rc = base_buf_printf(out, "%s%s%s%c", cwd ? cwd : "", cwd ? "/" : "", path, 0);
    free(cwd);
    return rc;
}

/* Implements ringlet_open(dir [, 'name=value', …]), which makes the data directory the default for
 * tables without node= and returns its absolute path. */
static int open_function(struct call *call, struct base_err *err)
{
    struct node_option options[OPTIONS_MAX];
    char *texts[OPTIONS_MAX] = {0};
    const int count = call->argc - 1;
    const char *path = call->argc ? location_argument(call->argv[0]) : NULL;

    if (!path || !path[0])
        return base_err_set(err, BASE_E_INVALID, "ringlet_open(dir [, 'name=value', …])");
    if (count > OPTIONS_MAX)
        return base_err_set(err, BASE_E_INVALID, "ringlet_open: too many options (limit %d)",
                            OPTIONS_MAX);

    BASE_TRY(put_absolute_path(path, &call->out));
    const char *dir = (const char *)call->out.data;
    int rc = backup_check_directory_name(path, dir, err);

    for (int i = 0; rc == BASE_OK && i < count; i++) {
        texts[i] = vtabi_strdup(vtabi_value_get_text(call->argv[i + 1]));
        rc = parse_option(texts[i], &options[i], err);
    }

    if (rc == BASE_OK)
        rc = vtabi_host_open(call->host, dir, options, (size_t)count, err);
    for (int i = 0; i < count; i++)
        sqlite3_free(texts[i]);
    return rc == BASE_OK ? return_text(call, dir) : rc;
}

/* Parses the arguments of ringlet_connect that follow the address, such as 'secret_file=PATH' and
 * 'cacert=PATH'. */
static int parse_connect_options(int argc, sqlite3_value **argv,
                                 const char *options[VTABI_CONNECT_OPTIONS], struct base_err *err)
{
    static const char *const names[VTABI_CONNECT_OPTIONS] = {
        "secret_file=", "cacert=", "cert=", "key=", "password="};

    for (int i = 1; i < argc; i++) {
        const char *text = (const char *)sqlite3_value_text(argv[i]);
        int at = 0;
        while (at < VTABI_CONNECT_OPTIONS &&
               !(text && strncmp(text, names[at], strlen(names[at])) == 0))
            at++;

        if (at == VTABI_CONNECT_OPTIONS)
            return base_err_set(err, BASE_E_INVALID,
                                "argument %d of ringlet_connect is not a valid option; expected "
                                "secret_file=, cacert=, cert=, key= or password=",
                                /* The message omits the argument's text, which may be a
                                 * password. */
                                i + 1);
        options[at] = text + strlen(names[at]);
    }
    return BASE_OK;
}

/* Implements ringlet_connect('http://…' or 'cassandra://…' [, 'secret_file=PATH', …]). The
 * connection coordinates requests to that cluster, which becomes the default for tables without
 * node=. */
static int connect_function(struct call *call, struct base_err *err)
{
    const char *options[VTABI_CONNECT_OPTIONS] = {NULL};
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];
    BASE_SCOPED(struct node_location, location, 1, err);
    if (call->argc < 1 || !location_argument(call->argv[0]))
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_connect('http://HOST:PORT[,HOST:PORT…]', or "
                            "'cassandra://[USER@]HOST[:PORT],…' [, 'secret_file=PATH', "
                            "'cacert=PATH', 'cert=PATH', 'key=PATH'])");
    BASE_TRY(parse_connect_options(call->argc, call->argv, options, err));
    BASE_TRY(node_location_parse_with_keyspace(vtabi_value_get_text(call->argv[0]), location,
                                               keyspace, err));
    if (keyspace[0])
        return vtabi_refuse_url("ringlet_connect takes a URL without a keyspace",
                                vtabi_value_get_text(call->argv[0]), err);
    BASE_TRY(vtabi_host_connect(call->host, location, options, err));

    /* The result is the canonical URL without the default scheme. */
    const bool is_http = location->protocol == NODE_PROTOCOL_INTERNODE && !location->tls;
    return return_text(call, location->url + (is_http ? strlen("http://") : 0));
}

static int close_function(struct call *call, struct base_err *err)
{
    return vtabi_host_close(call->host, err);
}

static int consistency_function(struct call *call, struct base_err *err)
{
    if (call->argc > 1)
        return base_err_set(err, BASE_E_INVALID, "ringlet_consistency([level])");
    const int code = call->argc ? base_consistency_parse(vtabi_value_get_text(call->argv[0]))
                                : call->host->consistency;
    if (code < 0)
        return base_err_set(
            err, BASE_E_INVALID,
            "ringlet_consistency: unknown consistency level; expected ANY, ONE, TWO, THREE, "
            "QUORUM, ALL, LOCAL_QUORUM, EACH_QUORUM, SERIAL, LOCAL_SERIAL or LOCAL_ONE");
    call->host->consistency = code;
    return return_text(call, base_consistency_name(code));
}

static int serial_consistency_function(struct call *call, struct base_err *err)
{
    const int code = call->argc ? base_consistency_parse(vtabi_value_get_text(call->argv[0]))
                                : call->host->serial_consistency;
    if (call->argc > 1 || (code != BASE_CL_SERIAL && code != BASE_CL_LOCAL_SERIAL))
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_serial_consistency: pass 'SERIAL' or 'LOCAL_SERIAL'");
    call->host->serial_consistency = code;
    return return_text(call, base_consistency_name(code));
}

/* Selects logged or unlogged batches for all current and future sessions of the connection. */
static int set_batch_mode(struct vtabi_host *host, struct base_slice mode, struct base_err *err)
{
    bool unlogged = base_slice_equal_nocase(mode, BASE_SLICE_LIT("unlogged"));
    if (!unlogged && !base_slice_equal_nocase(mode, BASE_SLICE_LIT("logged")))
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_batch: the mode must be 'logged' or 'unlogged'");
    for (struct vtabi_site *site = host->sites; site; site = site->next) {
        if (site->session)
            BASE_TRY(node_session_set_batch(site->session, unlogged, err));
    }
    host->unlogged = unlogged;
    return BASE_OK;
}

static int batch_function(struct call *call, struct base_err *err)
{
    if (call->argc > 1)
        return base_err_set(err, BASE_E_INVALID, "ringlet_batch([mode])");
    if (call->argc == 1)
        BASE_TRY(set_batch_mode(call->host, vtabi_value_get_text(call->argv[0]), err));
    return return_text(call, call->host->unlogged ? "unlogged" : "logged");
}

/* Implements a function that returns a flag of the connection and may set it first. */
static int access_flag(const struct call *call, bool *flag, struct base_err *err)
{
    if (call->argc > 1 ||
        (call->argc == 1 && sqlite3_value_numeric_type(call->argv[0]) != SQLITE_INTEGER))
        return base_err_set(err, BASE_E_INVALID, "%s: pass 1 to enable it or 0 to disable it",
                            call->name);
    if (call->argc == 1)
        *flag = sqlite3_value_int64(call->argv[0]) != 0;
    sqlite3_result_int(call->context, *flag);
    return BASE_OK;
}

static int allow_filtering_function(struct call *call, struct base_err *err)
{
    struct vtabi_host *host = call->host;
    const bool was_allowed = host->allows_filtering;
    BASE_TRY(access_flag(call, &host->allows_filtering, err));
    if (was_allowed == host->allows_filtering)
        return BASE_OK;

    /* A prepared statement may have preferred a scan to a plan that needs no permission. If the
     * caller reads tables, expiry could abort it, and is left to the end of the next query. */
    for (const struct vtabi_table *table = host->tables; table; table = table->next)
        host->has_stale_plans |= table->has_filtering_plan;
    if (vtabi_is_select_without_table(host->db))
        vtabi_host_expire_plans(host);
    return BASE_OK;
}

static int last_write_wins_function(struct call *call, struct base_err *err)
{
    return access_flag(call, &call->host->last_write_wins, err);
}

/* Identifiers and tokens. */

static int uuid_function(struct call *call, struct base_err *err)
{
    (void)err;
    vtabi_set_uuid_result(call->context, vtabi_make_random_uuid());
    return BASE_OK;
}

static int timeuuid_function(struct call *call, struct base_err *err)
{
    int64_t time_ms;
    if (call->argc == 1) {
        const int rc = vtabi_get_timeuuid_time(call->argv[0], &time_ms, err);
        if (rc != BASE_OK)
            return base_err_wrap(err, rc, "ringlet_timeuuid");
    }

    vtabi_set_uuid_result(call->context,
                          vtabi_make_timeuuid(call->host, call->argc ? &time_ms : NULL));
    return BASE_OK;
}

/* Returns the token of the partition that the arguments name, or else its replicas. */
static int locate_partition(struct call *call, bool wants_token, struct base_err *err)
{
    struct vtabi_site *site;
    int64_t token = 0;

    if (call->argc < 2)
        return base_err_set(err, BASE_E_INVALID, "%s('keyspace.table', key, …)", call->name);
    BASE_TRY(vtabi_host_open_default_site(call->host, true, &site, err));

    const struct base_slice name = vtabi_value_get_text(call->argv[0]);
    struct model_schema *schema = node_schema(site->node);
    const struct model_table *table = model_schema_resolve_table(schema, name, "", NULL);
    const struct model_type **types;
    BASE_AUTO_ARENA(arena);
    int rc;
    if (!table)
        rc = base_err_set(err, BASE_E_NOTFOUND,
                          "%s: table %.*s does not exist; ringlet_cql('DESCRIBE TABLES') lists the "
                          "tables",
                          call->name, BASE_SLICE_ARG(name));
    else if (sql_list_types(&arena, schema, table, &types) != BASE_OK)
        rc = base_err_no_memory(err, NULL);
    else
        rc = vtabi_compute_token(schema, table, types, call->argc - 1, call->argv + 1, &token, err);

    if (rc == BASE_OK && !wants_token)
        rc = admin_endpoints(site->node, schema, table->keyspace, token, &call->out, err);
    model_schema_release(schema);

    if (!wants_token)
        return rc == BASE_OK ? return_output(call, MODEL_SQL_JSON) : rc;
    sqlite3_result_int64(call->context, token);
    return vtabi_suggest_connect(site, rc, err);
}

/* Implements ringlet_token('keyspace.table', key, …), which returns the token of a partition
 * key. */
static int token_function(struct call *call, struct base_err *err)
{
    return locate_partition(call, true, err);
}

/* Implements ringlet_endpoints('keyspace.table', key, …), which returns the replicas' addresses as
 * a JSON array, starting with the nearest on the ring. */
static int endpoints_function(struct call *call, struct base_err *err)
{
    return locate_partition(call, false, err);
}

/* Change feeds. */

/* Implements ringlet_changes_cursor(table), which returns a cursor for the present, and
 * ringlet_changes_cursor(table, cursor), which renews a cursor. */
static int changes_cursor_function(struct call *call, struct base_err *err)
{
    const struct base_slice table = vtabi_value_get_text(call->argv[0]);
    struct vtabi_site *site;
    BASE_TRY(vtabi_host_open_default_site(call->host, false, &site, err));
    BASE_TRY(vtabi_owned_check_cql(site, table, err));
    if (call->argc == 1)
        BASE_TRY(cdc_events_put_current_cursor(site->session, table, &call->out, err));
    else
        BASE_TRY(cdc_events_put_renewed_cursor(
            site->session, table, vtabi_value_get_text(call->argv[1]), &call->out, err));

    BASE_TRY(vtabi_txn_advance_snapshot(site, err));
    return call->out.len ? return_output(call, MODEL_SQL_TEXT) : BASE_OK;
}

/* Implements ringlet_changes_trim(table, cursor), which releases the changes up to the cursor. */
static int changes_trim_function(struct call *call, struct base_err *err)
{
    const struct base_slice table = vtabi_value_get_text(call->argv[0]);
    struct vtabi_site *site;
    BASE_TRY(vtabi_host_open_default_site(call->host, false, &site, err));
    BASE_TRY(vtabi_owned_check_cql(site, table, err));
    if (!sqlite3_get_autocommit(call->host->db))
        return base_err_set(err, BASE_E_INVALID,
                            "ringlet_changes_trim: cannot run in a transaction, because ROLLBACK "
                            "would not bring the changes back; COMMIT first");
    return cdc_events_trim(site->session, table, vtabi_value_get_text(call->argv[1]), err);
}

/* Administration. */

#define NODETOOL_WORDS_MAX 33

static int nodetool_function(struct call *call, struct base_err *err)
{
    struct vtabi_site *site;
    const char *words[NODETOOL_WORDS_MAX];
    if (!call->argc || sqlite3_value_type(call->argv[0]) == SQLITE_NULL ||
        call->argc > NODETOOL_WORDS_MAX)
        return base_err_set(err, BASE_E_INVALID, "ringlet_nodetool(command [, argument, …])");
    for (int i = 0; i < call->argc; i++) {
        const char *text = (const char *)sqlite3_value_text(call->argv[i]);
        words[i] = text ? text : "";
    }

    BASE_TRY(vtabi_host_open_default_site(call->host, true, &site, err));
    BASE_TRY(admin_execute(site->session, words, (size_t)call->argc, &call->out, err));
    return return_output(call, MODEL_SQL_JSON);
}

static int import_function(struct call *call, struct base_err *err)
{
    const char *name = (const char *)sqlite3_value_text(call->argv[0]);
    BASE_TRY(vtabi_import_keyspace(call->host, name ? name : "", &call->out, err));
    return return_output(call, MODEL_SQL_TEXT);
}

static int write_backup(struct vtabi_host *host, const char *path, uint64_t *size_bytes,
                        struct base_err *err)
{
    if (sqlite3_txn_state(host->db, "main") == SQLITE_TXN_WRITE)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot run in a transaction that writes; COMMIT first");
    if (!sqlite3_get_autocommit(host->db))
        return base_err_set(err, BASE_E_INVALID,
                            "cannot run inside BEGIN, because the copy would not have the "
                            "transaction's snapshot; COMMIT first");

    if (host->default_site && host->default_site->location)
        return base_err_set(err, BASE_E_INVALID,
                            "the connection uses a cluster; use `ringlet backup create URL DEST`, "
                            "or `ringlet db export` for one keyspace");
    return vtabi_backup_write(host->db, path, size_bytes, err);
}

static int backup_function(struct call *call, struct base_err *err)
{
    uint64_t size_bytes = 0;
    const char *path = location_argument(call->argv[0]);
    const int rc = path && path[0]
                       ? write_backup(call->host, path, &size_bytes, err)
                       : base_err_set(err, BASE_E_INVALID, "the argument must be a file name");
    sqlite3_result_int64(call->context, (sqlite3_int64)size_bytes);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "ringlet_backup");
}

/* Pushing. */

/* Returns the Ringlet table that `name` or schema.name stands for in SQL, or NULL. */
static struct vtabi_table *resolve_table(struct vtabi_host *host, const char *name)
{
    /* SQLite searches temp, which is database 1, before main. */
    for (int i = 0;; i++) {
        const char *schema = i == 0 ? "temp" : vtabi_get_schema_name(host->db, i == 1 ? 0 : i);
        if (!schema)
            break;
        if (sqlite3_table_column_metadata(host->db, schema, name, NULL, NULL, NULL, NULL, NULL,
                                          NULL) == SQLITE_OK)
            return vtabi_connect_table(host, schema, name);
    }

    const char *dot = strchr(name, '.');
    char *schema = dot ? sqlite3_mprintf("%.*s", (int)(dot - name), name) : NULL;
    struct vtabi_table *table = schema ? vtabi_connect_table(host, schema, dot + 1) : NULL;
    sqlite3_free(schema);
    return table;
}

static int find_pushed_table(struct call *call, int index, struct vtabi_table **out,
                             struct base_err *err)
{
    const char *name = (const char *)sqlite3_value_text(call->argv[index]);
    *out = name ? resolve_table(call->host, name) : NULL;

    /* The message omits the argument, which may be a misplaced URL with a password. */
    return *out ? BASE_OK
                : base_err_set(err, BASE_E_NOTFOUND,
                               "%s: argument %d is not the name of a Ringlet table", call->name,
                               index + 1);
}

static int push_function(struct call *call, struct base_err *err)
{
    struct vtabi_table *table;
    int64_t sent_rows = 0;
    const char *url = call->argc >= 2 ? location_argument(call->argv[0]) : NULL;
    if (!url)
        return base_err_set(err, BASE_E_INVALID, "ringlet_push(url, table [, 'option=value', …])");
    BASE_TRY(find_pushed_table(call, 1, &table, err));

    const int rc = vtabi_push(sqlite3_user_data(call->context), table, url, call->argc - 2,
                              call->argv + 2, &sent_rows, err);
    sqlite3_result_int64(call->context, sent_rows);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "ringlet_push");
}

static int push_forget_function(struct call *call, struct base_err *err)
{
    struct vtabi_table *table;
    BASE_TRY(find_pushed_table(call, 0, &table, err));
    return vtabi_push_forget(table, err);
}

/* Errors. */

static int errcode_function(struct call *call, struct base_err *err)
{
    const int code = vtabi_take_noted_code();
    (void)err;

    if (code)
        sqlite3_result_int(call->context, code);
    return BASE_OK;
}

static int last_error_function(struct call *call, struct base_err *err)
{
    const char *message = vtabi_vfs_get_last_error();
    (void)err;
    return message[0] ? return_text(call, message) : BASE_OK;
}

static int restrict_function(struct call *call, struct base_err *err)
{
    (void)err;
    vtabi_restrict(call->host);
    return BASE_OK;
}

/* The kinds of untrusted SQL that may call a function. */
enum trust_level {
    TRUSTED_SQL = 0,     /* none: it may take a path or an address, or administer the node */
    CONSOLE_SQL = 1,     /* after vtab_confine(): it reaches only the default site */
    APPLICATION_SQL = 2, /* after vtabi_restrict(): it reaches only the connection's own tables */
    ANY_SQL = CONSOLE_SQL | APPLICATION_SQL,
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
    int (*run)(struct call *call, struct base_err *err);
    enum trust_level trust_level;
} functions[] = {
    /** `ringlet_version()`: Returns Ringlet's version. */
    {"ringlet_version", 0, SQLITE_INNOCUOUS, version_function, ANY_SQL},
    /** `ringlet_cql(text [, value…])`: Runs a CQL statement with one value for each `?`. Rows are
     * returned as a JSON array. */
    {"ringlet_cql", -1, SQLITE_DIRECTONLY | SQLITE_SUBTYPE | SQLITE_RESULT_SUBTYPE, cql_function,
     CONSOLE_SQL},
    /** `ringlet_alter(statement)`: Runs SQLite's `ALTER TABLE`, `CREATE INDEX` or `DROP INDEX`,
     * and returns NULL. On a partitioned table it makes one atomic change, which in a cluster
     * must be outside transactions. */
    {"ringlet_alter", 1, SQLITE_DIRECTONLY, alter_function, APPLICATION_SQL},
    /** `ringlet_source(file)`: Runs a file of CQL statements. */
    {"ringlet_source", 1, SQLITE_DIRECTONLY, source_function, TRUSTED_SQL},
    /** `ringlet_backup(file)`: Copies the database and its store to `file` and `file-ringlet/`, and
     * returns their size in bytes. */
    {"ringlet_backup", 1, SQLITE_DIRECTONLY, backup_function, TRUSTED_SQL},
    /** `ringlet_open(dir [, 'option=value' …])`, `ringlet_close()`: Opens or closes the session's
     * data directory. With `listen=` and `seeds=`, the process becomes a member of a cluster. */
    {"ringlet_open", -1, SQLITE_DIRECTONLY, open_function, TRUSTED_SQL},
    {"ringlet_close", 0, SQLITE_DIRECTONLY, close_function, TRUSTED_SQL},
    /** `ringlet_connect(url [, 'option=PATH' …])`: Connects to a Ringlet cluster as a coordinator
     * (`http://`) or to Apache Cassandra (`cassandra://`), and waits until the cluster responds.
     * `secret_file` holds the cluster secret (not a node's token) or, for `cassandra://`, the
     * password, which `password` gives directly. With `https://`, `cacert` is the certificate
     * authority that verifies the nodes (by default, those of the system). `cert` and `key` are the
     * client's certificate and key for mutual TLS. A URL with a keyspace is refused; open that as
     * a database instead. */
    {"ringlet_connect", -1, SQLITE_DIRECTONLY, connect_function, TRUSTED_SQL},
    /** `ringlet_restrict()`: Takes the administrative functions from the connection permanently, as
     * the option `admin=0` of a replicated database does. */
    {"ringlet_restrict", 0, SQLITE_DIRECTONLY, restrict_function, APPLICATION_SQL},
    /** `ringlet_location()`: Returns the directory or URL that `ringlet_open` or `ringlet_connect`
     * has selected, or NULL. */
    {"ringlet_location", 0, SQLITE_DIRECTONLY, location_function, APPLICATION_SQL},
    /** `ringlet_location(table)`: Returns `NODE/"KEYSPACE"."TABLE"` for a Ringlet table of the main
     * database, or else NULL. `NODE` is empty unless the table has the option `node`. */
    {"ringlet_location", 1, SQLITE_DIRECTONLY, table_location_function, APPLICATION_SQL},
    /** `ringlet_plain_cql()`: Returns 1 if the connection has the limits of plain CQL, as over
     * Apache Cassandra, and otherwise 0. */
    {"ringlet_plain_cql", 0, SQLITE_DIRECTONLY, plain_cql_function, ANY_SQL},
    /** `ringlet_consistency([level])`: Returns or sets the session's consistency level. The default
     * is LOCAL_QUORUM. */
    {"ringlet_consistency", -1, SQLITE_DIRECTONLY, consistency_function, ANY_SQL},
    /** `ringlet_serial_consistency([level])`: Returns or sets the session's level for lightweight
     * transactions and checked commits: SERIAL (the default) or LOCAL_SERIAL. */
    {"ringlet_serial_consistency", -1, SQLITE_DIRECTONLY, serial_consistency_function, ANY_SQL},
    /** `ringlet_batch([mode])`: Returns or sets the transaction mode: `logged` or `unlogged`. */
    {"ringlet_batch", -1, SQLITE_DIRECTONLY, batch_function, ANY_SQL},
    /** `ringlet_allow_filtering([0 or 1])`: Returns or sets whether every statement of the
     * connection may scan whole tables. The default is 0. */
    {"ringlet_allow_filtering", -1, SQLITE_DIRECTONLY, allow_filtering_function, ANY_SQL},
    /** `ringlet_last_write_wins([0 or 1])`: Returns or sets whether the connection writes to a
     * cluster without checking what it reads from now on. `INSERT OR IGNORE` of several rows or
     * inside `BEGIN` is then not checked again either. The default is 0. */
    {"ringlet_last_write_wins", -1, SQLITE_DIRECTONLY, last_write_wins_function, ANY_SQL},
    /** `ringlet_uuid()`, `ringlet_timeuuid([time])`: Returns a new UUID, or a new time UUID for the
     * present or the given time. */
    {"ringlet_uuid", 0, SQLITE_INNOCUOUS, uuid_function, ANY_SQL},
    {"ringlet_timeuuid", 0, SQLITE_INNOCUOUS, timeuuid_function, ANY_SQL},
    {"ringlet_timeuuid", 1, SQLITE_INNOCUOUS, timeuuid_function, ANY_SQL},
    /** `ringlet_errcode()`: Returns the extended result code of Ringlet's latest error in this
     * thread, or NULL, and forgets it. If your host reports no such codes, call it after every
     * error. */
    {"ringlet_errcode", 0, SQLITE_DIRECTONLY, errcode_function, APPLICATION_SQL},
    /** `ringlet_last_error()`: Returns the message of this thread's latest failure in a replicated
     * database, or NULL. SQLite itself reports only a text such as "disk I/O error". */
    {"ringlet_last_error", 0, SQLITE_DIRECTONLY, last_error_function, APPLICATION_SQL},
    /** `ringlet_token('ks.table', key…)`: Returns the Murmur3 token of a partition key. */
    {"ringlet_token", -1, SQLITE_DIRECTONLY | SQLITE_SUBTYPE, token_function, ANY_SQL},
    /** `ringlet_endpoints('ks.table', key…)`: Returns the addresses of a partition's replicas as a
     * JSON array. It fails over `cassandra://`. */
    {"ringlet_endpoints", -1, SQLITE_DIRECTONLY | SQLITE_SUBTYPE | SQLITE_RESULT_SUBTYPE,
     endpoints_function, CONSOLE_SQL},
    /** `ringlet_changes_cursor('ks.table' [, cursor])`: Returns a cursor for the present end of the
     * table's change feed, or renews a cursor. */
    {"ringlet_changes_cursor", 1, SQLITE_DIRECTONLY, changes_cursor_function, CONSOLE_SQL},
    {"ringlet_changes_cursor", 2, SQLITE_DIRECTONLY, changes_cursor_function, CONSOLE_SQL},
    /** `ringlet_changes_trim('ks.table', cursor)`: Releases the changes up to a cursor. */
    {"ringlet_changes_trim", 2, SQLITE_DIRECTONLY, changes_trim_function, CONSOLE_SQL},
    /** `ringlet_push(url, table [, option…])`: Sends the table's unsent changes to a cluster, and
     * returns the number of rows sent. The options are `keep=7d`, `consistency=ONE`,
     * `backlog_limit=1GiB`, `retry_rejected`, `discard_rejected`, `resend`, `adopt`, `yes`, and
     * those of `ringlet_connect`. The connection to the cluster stays open for the next call. */
    {"ringlet_push", -1, SQLITE_DIRECTONLY, push_function, TRUSTED_SQL},
    /** `ringlet_push_forget(table)`: Stops recording the table's changes for `ringlet_push`, and
     * discards those that are unsent. */
    {"ringlet_push_forget", 1, SQLITE_DIRECTONLY, push_forget_function, TRUSTED_SQL},
    /** `ringlet_nodetool(command, arg…)`: Runs a nodetool command, such as `status` or `repair`,
     * waits for its end, and returns JSON. In a cluster, `'--host=ADDRESS'` or `'--host=all'`
     * selects the nodes. */
    {"ringlet_nodetool", -1, SQLITE_DIRECTONLY | SQLITE_RESULT_SUBTYPE, nodetool_function,
     TRUSTED_SQL},
    /** `ringlet_import(keyspace)`: Attaches all tables of the keyspace. */
    {"ringlet_import", 1, SQLITE_DIRECTONLY, import_function, CONSOLE_SQL},
};

/* Checks that the function is not being called from SQL that is stored in a database
 * (vtabi_check_caller()). That check may read the schema, so its success is cached as auxiliary
 * data for this run of the statement. SQLite keeps auxiliary data with a negative index until the
 * statement ends; if it did not, the check would merely be repeated. */
static int check_caller_once(sqlite3_context *context, struct vtabi_registration *registration,
                             struct base_err *err)
{
    enum { AUXDATA_BASE = -0x52696e67 }; /* arbitrary, so that no other extension uses it */
    const struct function *function = registration->function;
    const int index = AUXDATA_BASE - (int)(function - functions);
    if (sqlite3_get_auxdata(context, index) == registration)
        return BASE_OK;
    BASE_TRY(vtabi_check_caller(registration->host->db, function->name, err));
    sqlite3_set_auxdata(context, index, registration, NULL);
    return BASE_OK;
}

/* The entry point of every registered function. For a DIRECTONLY function, it first checks that the
 * call does not come from SQL that is stored in a database. */
static void call_function(sqlite3_context *context, int argc, sqlite3_value **argv)
{
    struct vtabi_registration *registration = sqlite3_user_data(context);
    const struct function *function = registration->function;
    struct base_err err;
    base_err_clear(&err);
    struct call call = {.name = function->name,
                        .context = context,
                        .host = registration->host,
                        .argc = argc,
                        .argv = argv,
                        .out.len_max = VTABI_BUF_MAX};

    int rc = function->flags & SQLITE_DIRECTONLY ? check_caller_once(context, registration, &err)
                                                 : BASE_OK;
    if (rc == BASE_OK && !(function->trust_level & APPLICATION_SQL))
        rc = vtabi_check_admin(call.host, call.name, &err);
    if (rc == BASE_OK)
        rc = function->run(&call, &err);
    if (rc != BASE_OK)
        vtabi_fail_function(context, rc, &err);
    base_buf_fini(&call.out);
}

int vtabi_functions_register(struct vtabi_host *host)
{
    for (size_t i = 0; i < BASE_COUNT(functions); i++) {
        struct vtabi_registration *registration = vtabi_registration_new(host, &functions[i]);
        if (!registration)
            return SQLITE_NOMEM;
        BASE_TRY(sqlite3_create_function_v2(host->db, functions[i].name, functions[i].argc,
                                            SQLITE_UTF8 | functions[i].flags, registration,
                                            call_function, NULL, NULL, vtabi_registration_free));
    }
    BASE_TRY(vtabi_table_function_register(host, &vtabi_changes_function));
    BASE_TRY(vtabi_table_function_register(host, &vtabi_indexes_function));
    BASE_TRY(vtabi_table_function_register(host, &vtabi_columns_function));
    BASE_TRY(vtabi_table_function_register(host, &vtabi_definition_function));
    BASE_TRY(vtabi_table_function_register(host, &vtabi_query_function));
    BASE_TRY(vtabi_table_function_register(host, &vtabi_scan_function));
    BASE_TRY(vtabi_cql_names_register(host));
    return vtabi_eponymous_register(host);
}

int vtabi_functions_confine(struct vtabi_host *host)
{
    for (size_t i = 0; i < BASE_COUNT(functions); i++)
        if (!(functions[i].trust_level & CONSOLE_SQL))
            BASE_TRY(sqlite3_create_function(host->db, functions[i].name, functions[i].argc,
                                             SQLITE_UTF8, NULL, NULL, NULL, NULL));
    return SQLITE_OK;
}
