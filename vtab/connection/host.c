/* Per-connection state: resolves data directories and clusters to sites, and opens and closes their
 * nodes.
 *
 * The host is the extension's state for one SQLite connection. A site is a data directory or
 * cluster as one SQLite connection uses it. It holds the node, a session and the transaction.
 *
 * 1. A node is opened at first use. The registry of open nodes belongs to node/, so connections to
 *    the same directory share one node.
 * 2. A child of fork() keeps its sites, except that it must not touch a temporary node that the
 *    parent opened. Any use of that fails, and at the end it is abandoned instead of closed.
 * 3. Sites live as long as the host. Only their nodes are opened and closed. */
#include "base/c_locale.h"
#include "base/consistency.h"
#include "base/scoped.h"
#include "features/admin/admin.h"
#include "model/row/multicell.h"
#include "node/session/estimates.h"
#include "server/server.h"
#include "vtab/connection/decision.h"
#include "vtab/connection/forecaster.h"
#include "vtab/connection/memory.h"
#include "vtab/connection/txn.h"
#include "vtab/pages/dispatch.h"
#include "vtab/pages/vfs.h"
#include "vtab/schema/aliases.h"
#include "vtab/schema/owned.h"
#include "vtab/schema/partitioned.h"
#include "vtab/schema/steps.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/statement.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define INTERRUPT_CHECK_US 20000

/* All hosts of the process, newest first. vtabi_globals_lock() protects the list. */
static struct vtabi_host *hosts;

struct vtabi_host *vtabi_host_new(sqlite3 *db)
{
    struct vtabi_host *host = sqlite3_malloc64(sizeof *host);
    if (!host)
        return NULL;
    *host = (struct vtabi_host){.db = db,
                                .refs = 1,
                                .consistency = BASE_CL_LOCAL_QUORUM,
                                .serial_consistency = BASE_CL_SERIAL};
    node_random(&host->random_id, sizeof host->random_id);
    if (!vtabi_memory_join(host, vtabi_identify_memory(db, host->random_id))) {
        sqlite3_free(host);
        return NULL;
    }

    vtabi_globals_lock(sqlite3_api);
    host->next = hosts;
    hosts = host;
    vtabi_globals_unlock(sqlite3_api);
    return host;
}

struct vtabi_host *vtabi_host_find(const sqlite3 *db)
{
    vtabi_globals_lock(sqlite3_api);
    struct vtabi_host *host = hosts;
    while (host && host->db != db)
        host = host->next;
    vtabi_globals_unlock(sqlite3_api);
    return host;
}

void vtabi_host_acquire(struct vtabi_host *host)
{
    host->refs++;
}

struct node_read *vtabi_site_take_read(struct vtabi_site *site)
{
    return site->spare_read_count ? site->spare_reads[--site->spare_read_count] : NULL;
}

void vtabi_site_release_read(struct vtabi_site *site, struct node_read *read)
{
    node_read_close(read);
    if (read && site->spare_read_count < BASE_COUNT(site->spare_reads))
        site->spare_reads[site->spare_read_count++] = read;
    else
        node_read_free(read);
}

/* Closes the site's node and frees its session and cached reads. No cursor may be using the
 * site. */
static void site_close(struct vtabi_site *site)
{
    if (!site->node)
        return;
    if (!node_is_forked(site->node)) {
        node_read_free(site->probe);
        for (unsigned i = 0; i < site->spare_read_count; i++)
            node_read_free(site->spare_reads[i]);
        node_session_free(site->session);
        node_release(site->node);
    }
    BASE_ASSERT(site->cursor_count == 0); /* README.md, invariant 2 */
    site->probe = NULL;
    site->spare_read_count = 0;
    site->session = NULL;
    site->node = NULL;
    site->is_recovered = site->has_followed = false;
}

static void site_free(struct vtabi_site *site)
{
    for (int i = 0; i < VTABI_CONNECT_OPTIONS; i++)
        sqlite3_free(site->options[i]);
    vtabi_owned_free(site);
    base_buf_fini(&site->vacated_names);
    vtabi_steps_free(site);
    base_buf_fini(&site->copied_ids);
    sqlite3_free(site->participant);
    sqlite3_free(site->location);
    sqlite3_free(site->dir);
    sqlite3_free(site);
}

static void free_forecaster(struct vtabi_forecaster *forecaster)
{
    for (size_t i = 0; i < BASE_COUNT(forecaster->values); i++)
        sqlite3_value_free(forecaster->values[i]);
    for (size_t i = 0; i < BASE_COUNT(forecaster->logs); i++)
        base_buf_fini(&forecaster->logs[i].tuples);

    sqlite3_finalize(forecaster->echo);
    sqlite3_close(forecaster->db);
    free(forecaster);
}

void vtabi_host_release(void *arg)
{
    struct vtabi_host *host = arg;
    BASE_ASSERT(host->refs > 0);
    if (--host->refs)
        return;

    vtabi_globals_lock(sqlite3_api);
    struct vtabi_host **at = &hosts;
    while (*at != host)
        at = &(*at)->next;
    *at = host->next;
    vtabi_globals_unlock(sqlite3_api);

    BASE_ASSERT(!host->tables); /* README.md, invariant 1 */
    vtabi_partitioned_free(host);
    while (host->sites) {
        struct vtabi_site *site = host->sites;
        host->sites = site->next;
        BASE_ASSERT(site->cursor_count == 0);
        site_close(site);
        site_free(site);
    }
    vtabi_memory_leave(host);
    if (host->forecaster)
        free_forecaster(host->forecaster);
    free(host->histories);
    sqlite3_free(host);
}

bool vtabi_host_is_utf8(struct vtabi_host *host)
{
    sqlite3_stmt *pragma = NULL;
    if (!host->encoding &&
        sqlite3_prepare_v2(host->db, "PRAGMA encoding", -1, &pragma, NULL) == SQLITE_OK) {
        const char *name = sqlite3_step(pragma) == SQLITE_ROW
                               ? (const char *)sqlite3_column_text(pragma, 0)
                               : NULL;
        host->encoding = name && strncmp(name, "UTF-16", 6) == 0 ? SQLITE_UTF16 : SQLITE_UTF8;
        sqlite3_finalize(pragma);
    }
    return host->encoding != SQLITE_UTF16;
}

/* Makes SQLite prepare all statements again if one of them may have a stale plan. SQLite has no
 * call for that, but changing a flag of the connection has this effect, so a flag is toggled and
 * restored. That could also abort a running statement, so nothing is done while any statement but
 * the caller's is running. */
void vtabi_host_expire_plans(struct vtabi_host *host)
{
    int flag = 0;
    if (!host->has_stale_plans || vtabi_running_statement_count(host->db) > 1)
        return;
    host->has_stale_plans = false;
    sqlite3_db_config(host->db, SQLITE_DBCONFIG_TRIGGER_EQP, -1, &flag);
    sqlite3_db_config(host->db, SQLITE_DBCONFIG_TRIGGER_EQP, !flag, NULL);
    sqlite3_db_config(host->db, SQLITE_DBCONFIG_TRIGGER_EQP, flag, NULL);
}

/* SQLite has no call that reloads its schema, but two statements have that effect. The pragma makes
 * SQLite forget that the transaction has changed the schema, which ROLLBACK needs to know. A write
 * transaction therefore undoes a schema change of its own instead. */
bool vtabi_host_reload_tables(struct vtabi_host *host)
{
    sqlite3 *db = host->db;
    const int state = sqlite3_txn_state(db, NULL);
    int writable = 0;
    int rc;

    if (!host->tables)
        return true;
    if (state != SQLITE_TXN_NONE && !vtabi_is_select_without_table(db))
        return false;

    vtabi_aliases_reconnect(host);
    if (state != SQLITE_TXN_WRITE) {
        sqlite3_db_config(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, -1, &writable);
        rc = vtabi_exec(db, NULL, "PRAGMA writable_schema = RESET");
        sqlite3_db_config(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, writable, NULL);
    } else if ((rc = vtabi_exec(db, NULL, "SAVEPOINT ringlet_reload")) == BASE_OK) {
        rc = vtabi_exec(db, NULL, "CREATE TEMP VIEW ringlet_reload AS SELECT 1");
        (void)!vtabi_exec(db, NULL, "ROLLBACK TO ringlet_reload; RELEASE ringlet_reload");
    }
    return rc == BASE_OK;
}

/* Preparing the pragma is enough. No savepoint can be opened here, so an explicit transaction is
 * reminded of its schema changes by another one. */
bool vtabi_host_reset_schema(struct vtabi_host *host)
{
    sqlite3 *db = host->db;
    sqlite3_stmt *pragma;
    int writable = 0;
    if (vtabi_running_statement_count(db) > 1)
        return false;

    vtabi_aliases_reconnect(host);
    sqlite3_db_config(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, -1, &writable);
    const int rc = vtabi_prepare(db, &pragma, NULL, "PRAGMA writable_schema = RESET");
    sqlite3_finalize(pragma);
    sqlite3_db_config(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA, writable, NULL);

    if (!sqlite3_get_autocommit(db) && sqlite3_txn_state(db, NULL) == SQLITE_TXN_WRITE)
        (void)!vtabi_exec(
            db, NULL, "CREATE TEMP VIEW ringlet_reload AS SELECT 1; DROP VIEW temp.ringlet_reload");
    return rc == BASE_OK;
}

/* Finding sites. */

const char *vtabi_host_get_database_file(const struct vtabi_host *host, const char *schema)
{
    const char *file = vtabi_get_path(host->db, schema);
    return file ? file : vtabi_get_path(host->db, "main");
}

bool vtabi_is_same_directory(const char *a, const char *b)
{
    struct stat x, y;
    return strcmp(a, b) == 0 ||
           (stat(a, &x) == 0 && stat(b, &y) == 0 && x.st_dev == y.st_dev && x.st_ino == y.st_ino);
}

/* Adds a site named `dir`, which it copies, as it does `location` unless that is NULL. */
static int add_site(struct vtabi_host *host, const char *dir, const struct node_location *location,
                    struct vtabi_site **out, struct base_err *err)
{
    struct vtabi_site *site = sqlite3_malloc64(sizeof *site);
    if (!site)
        return base_err_no_memory(err, NULL);
    *site = (struct vtabi_site){.next = host->sites,
                                .host = host,
                                .dir = sqlite3_mprintf("%s", dir),
                                .location = location ? sqlite3_malloc64(sizeof *location) : NULL};
    base_buf_init(&site->vacated_names, VTABI_BUF_MAX);
    base_buf_init(&site->copied_ids, VTABI_BUF_MAX);
    if (!site->dir || (location && !site->location)) {
        site_free(site);
        return base_err_no_memory(err, NULL);
    }
    if (location)
        *site->location = *location;
    *out = host->sites = site;
    return BASE_OK;
}

/* Returns the site for the cluster in *out, adding it if necessary. */
static int find_cluster_site(struct vtabi_host *host, const struct node_location *location,
                             struct vtabi_site **out, struct base_err *err)
{
    for (*out = host->sites; *out; *out = (*out)->next)
        if ((*out)->location && strcmp((*out)->dir, location->url) == 0)
            return BASE_OK;
    return add_site(host, location->url, location, out, err);
}

/* Returns the site for the directory in *out, adding it if necessary. Symbolic links are resolved
 * here, so that the path that is checked is also the one that is opened. A directory that does not
 * exist yet keeps its spelling. */
static int find_directory_site(struct vtabi_host *host, const char *path, struct vtabi_site **out,
                               struct base_err *err)
{
    char resolved[PATH_MAX];
    const char *dir = realpath(path, resolved) ? resolved : path;
    for (*out = host->sites; *out; *out = (*out)->next)
        if (!(*out)->location && vtabi_is_same_directory((*out)->dir, dir))
            return BASE_OK;
    return add_site(host, dir, NULL, out, err);
}

/* Returns the site for the temporary directory that all in-memory databases of a connection share,
 * creating it if necessary. */
static int find_temporary_site(struct vtabi_host *host, struct vtabi_site **out,
                               struct base_err *err)
{
    for (*out = host->sites; *out; *out = (*out)->next)
        if ((*out)->temporary)
            return BASE_OK;

    BASE_TRY(vtabi_memory_make_dir(host->memory, err));
    BASE_TRY(add_site(host, host->memory->dir, NULL, out, err));
    (*out)->temporary = true;
    return BASE_OK;
}

/* Returns the path that `node_spec` names relative to the database file, or the path of the file's
 * own directory if it is empty. The caller frees it with sqlite3_free. */
static char *build_path(const char *file, struct base_slice node_spec)
{
    const char *slash = file ? strrchr(file, '/') : NULL;
    if (node_spec.len == 0)
        return sqlite3_mprintf("%s" VTABI_STORE_SUFFIX, file);
    if (!slash || node_spec.data[0] == '/')
        return vtabi_strdup(node_spec);
    return sqlite3_mprintf("%.*s/%.*s", (int)(slash - file), file, BASE_SLICE_ARG(node_spec));
}

/* Implements vtabi_host_resolve_table_site() for the option `node_spec` of a table in `schema`. */
static int resolve_site(struct vtabi_host *host, const char *schema, struct base_slice node_spec,
                        struct vtabi_site **out, struct base_err *err)
{
    const char *file = vtabi_host_get_database_file(host, schema);
    *out = NULL;

    if (node_spec.len)
        BASE_TRY(vtabi_check_admin(host, "node=", err));
    if (host->confined && node_spec.len)
        return base_err_set(err, BASE_E_INVALID,
                            "cannot use node=: this connection is confined to one data directory "
                            "or cluster; remove the option");

    if (node_is_url(node_spec)) {
        BASE_SCOPED(struct node_location, location, 1, err);
        BASE_TRY(node_location_parse(node_spec, location, err));
        return find_cluster_site(host, location, out, err);
    }

    if (node_spec.len == 0 && host->default_site) {
        *out = host->default_site;
        return BASE_OK;
    }
    if (node_spec.len == 0 && !file)
        return find_temporary_site(host, out, err);

    char *path = build_path(file, node_spec);
    char *name = vtabi_strdup(node_spec);
    int rc =
        path && name ? backup_check_directory_name(name, path, err) : base_err_no_memory(err, NULL);
    if (rc == BASE_OK)
        rc = find_directory_site(host, path, out, err);
    sqlite3_free(name);
    sqlite3_free(path);
    return rc;
}

int vtabi_host_resolve_table_site(const struct vtabi_table *table, struct vtabi_site **out,
                                  struct base_err *err)
{
    if (vtabi_file_find(table->host->db, table->schema))
        return base_err_set(
            err, BASE_E_INVALID,
            "the replicated database %s cannot hold the definition of %s; create the "
            "table in temp, or on a connection to its keyspace",
            table->schema, table->name);
    if (table->is_temporary && !table->node_spec.len &&
        (!table->host->default_site || table->host->keyspace[0]))
        return find_temporary_site(table->host, out, err);
    return resolve_site(table->host, table->schema, table->node_spec, out, err);
}

/* Returns true if the connection was interrupted. SQLite checks that only between rows, so a long
 * scan that filters out every row must check it itself. Before SQLite 3.41 there is no API for
 * this. The function then runs a trivial statement as a probe, which fails at once if an interrupt
 * is pending. The probe costs microseconds, so it runs at most once every INTERRUPT_CHECK_US. */
bool vtabi_host_is_interrupted(void *arg)
{
    struct vtabi_host *host = arg;
    const int is_pending = vtabi_is_interrupted(host->db);
    if (is_pending >= 0)
        return is_pending;

    sqlite3_stmt *probe = NULL;
    int64_t now_us = node_wall_us();
    if (host->is_in_vfs || (now_us >= host->interrupt_polled_us &&
                            now_us - host->interrupt_polled_us < INTERRUPT_CHECK_US))
        return false;
    host->interrupt_polled_us = now_us;
    int rc = sqlite3_prepare_v2(host->db, "SELECT 1", -1, &probe, NULL);
    if (rc == SQLITE_OK)
        rc = sqlite3_step(probe);
    sqlite3_finalize(probe);
    return rc == SQLITE_INTERRUPT;
}

int vtabi_host_retry_while_busy(struct vtabi_host *host,
                                int (*attempt)(void *arg, struct base_err *err), void *arg,
                                struct base_err *err)
{
    int rc = attempt(arg, err);
    int left_ms = rc == BASE_E_BUSY ? vtabi_get_busy_timeout_ms(host->db) : 0;
    for (; rc == BASE_E_BUSY && left_ms > 0; rc = attempt(arg, err)) {
        if (vtabi_host_is_interrupted(host))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        left_ms -= sqlite3_sleep(1);
    }
    return rc;
}

/* Read-only connections.
 *
 * SQLite enforces its read-only modes only for statements that it knows to write, and only for the
 * database that holds the table. Functions, and tables in `temp` or in an in-memory schema, reach a
 * store without that check, so every route uses the checks below (docs/reference/transactions.md,
 * "Read-only connections"):
 *  1. The store beside an open database file, FILE-ringlet, is read-only if that file is.
 *  2. Every other store and every cluster is read-only if the main database is.
 *  3. PRAGMA query_only makes all of them read-only. */

/* Tests whether the site is the store beside a database file, however its path is spelled. */
static bool is_store_of(const struct vtabi_site *site, const char *schema)
{
    const char *file = vtabi_get_path(site->host->db, schema);
    char path[VTABI_PATH_SIZE];
    if (site->location || !file ||
        snprintf(path, sizeof path, "%s" VTABI_STORE_SUFFIX, file) >= (int)sizeof path)
        return false;
    return vtabi_is_same_directory(path, site->dir);
}

const char *vtabi_site_get_schema(const struct vtabi_site *site)
{
    const char *schema;
    for (int i = 2; (schema = vtabi_get_schema_name(site->host->db, i)); i++)
        if (is_store_of(site, schema))
            return schema;
    return "main";
}

/* Returns the name of the database that makes the site read-only, or NULL (rules 1 and 2 above).
 * The store of a writable database file is writable even if the main database is not. */
static const char *find_read_only_schema(const struct vtabi_site *site)
{
    sqlite3 *db = site->host->db;
    const char *schema, *found = sqlite3_db_readonly(db, "main") == 1 ? "main" : NULL;
    for (int i = 2; !found && (schema = vtabi_get_schema_name(db, i)); i++)
        if (sqlite3_db_readonly(db, schema) == 1 && is_store_of(site, schema))
            found = schema;
    for (int i = 0; found && (schema = vtabi_get_schema_name(db, i)); i++)
        if (sqlite3_db_readonly(db, schema) == 0 && is_store_of(site, schema))
            found = NULL;
    return found;
}

int vtabi_check_files_writable(const struct vtabi_site *site, struct base_err *err)
{
    const char *schema = find_read_only_schema(site);
    if (BASE_LIKELY(!schema))
        return BASE_OK;
    return base_err_set(err, BASE_E_READONLY,
                        "cannot write to %s: database %s is read-only; open it for writing",
                        site->dir, schema);
}

int vtabi_check_writable(const struct vtabi_site *site, struct base_err *err)
{
    sqlite3 *db = site->host->db;
    sqlite3_stmt *statement;
    BASE_TRY(vtabi_check_files_writable(site, err));
    int rc = vtabi_prepare(db, &statement, err, "PRAGMA query_only");
    const bool query_only =
        rc == BASE_OK && sqlite3_step(statement) == SQLITE_ROW && sqlite3_column_int(statement, 0);
    rc = vtabi_finalize(db, statement, rc, err);
    if (rc != BASE_OK)
        return base_err_wrap(err, rc, "cannot write to %s: read PRAGMA query_only", site->dir);
    if (query_only)
        return base_err_set(err, BASE_E_READONLY,
                            "cannot write to %s: PRAGMA query_only is on; turn it off first",
                            site->dir);
    return BASE_OK;
}

/* Returns FILE, in `buffer`, if the site's directory is FILE-ringlet; otherwise NULL. */
static const char *get_database_of_store(const struct vtabi_site *site, char *buffer, size_t size)
{
    const size_t len = strlen(site->dir), suffix_len = strlen(VTABI_STORE_SUFFIX);
    if (len <= suffix_len || strcmp(site->dir + len - suffix_len, VTABI_STORE_SUFFIX) != 0)
        return NULL;
    snprintf(buffer, size, "%.*s", (int)(len - suffix_len), site->dir);
    return buffer;
}

static int check_write(void *site, struct base_err *err)
{
    return vtabi_check_writable(site, err);
}

static void report_wait(const char *reason)
{
    sqlite3_log(SQLITE_WARNING, "ringlet: %s", reason);
}

/* Waits until the node can serve requests, and keeps a dummy statement running meanwhile if the
 * site is a cluster. The wait polls vtabi_host_is_interrupted(), which may run a probe statement.
 * SQLite clears a pending interrupt whenever a statement starts while no other is running, as is
 * the case during planning. Without the dummy, the probe would therefore clear the interrupt that
 * it checks for. */
static int wait_until_ready(struct vtabi_site *site, struct node_session *session,
                            struct base_err *err)
{
    sqlite3_stmt *running = NULL;
    if (site->location && !site->host->is_in_vfs &&
        sqlite3_prepare_v2(site->host->db, "SELECT 1", -1, &running, NULL) == SQLITE_OK)
        (void)sqlite3_step(running);
    const int rc = node_wait_ready(session, err);
    sqlite3_finalize(running);
    return rc;
}

/* Opens the site's node and session. Sets *is_replaced if that fails because the node, which other
 * connections have kept open, is a client of a cluster that is gone. A retry gets a new node. */
static int open_session(struct vtabi_site *site, const struct node_config *config,
                        bool *is_replaced, struct base_err *err)
{
    struct node *node;
    struct node_session *session;

    BASE_TRY(node_open(config, &node, err));
    int rc = node_session_new(node, &session, err);
    if (rc != BASE_OK) {
        node_release(node);
        return rc;
    }

    node_session_on_interrupt(session, vtabi_host_is_interrupted, site->host);
    node_session_set_tracker(session, &vtabi_txn_tracker, site);
    node_session_on_write(session, check_write, site);
    node_session_use_default_keyspace(session);
    admin_suggest_default_keyspace(session);

    rc = node_session_set_batch(session, site->host->unlogged, err);
    if (rc == BASE_OK)
        rc = wait_until_ready(site, session, err);
    if (rc != BASE_OK) {
        *is_replaced = node_is_cluster_replaced(node);
        node_session_free(session);
        node_release(node);
        return rc;
    }

    if (site->temporary)
        vtabi_memory_keep_node(site->host->memory, node);
    site->node = node;
    site->session = session;

    enum { FRESH_ESTIMATES_MS = 250 };
    node_refresh_estimates(session, FRESH_ESTIMATES_MS);
    return vtabi_decision_follow(site, err);
}

int vtabi_site_open(struct vtabi_site *site, const struct node_option *options, size_t option_count,
                    bool create, struct base_err *err)
{
    struct stat st;

    if (site->node && !node_is_forked(site->node)) {
        BASE_TRY(vtabi_decision_follow(site, err));
        return node_refresh_schema(site->session, false, err);
    }
    if (site->temporary && site->host->memory->creator != getpid())
        return base_err_set(err, BASE_E_CLOSED,
                            "the tables of this in-memory database were opened before fork(): open "
                            "the database again in the child, or use a database file");

    const bool is_directory = !site->location && !site->temporary;
    if (!create && is_directory && stat(site->dir, &st) != 0)
        return base_err_set(
            err, BASE_E_NOTFOUND,
            "data directory %s: %s (if the table is in a cluster, run SELECT "
            "ringlet_connect(URL) before the first query; if the directory has "
            "moved, put it back or name it with SELECT ringlet_open(DIR); " VTABI_COPY_ADVICE ")",
            site->dir, base_strerror(errno));

    const bool read_only = is_directory && vtabi_check_writable(site, NULL) == BASE_E_READONLY;
    char file[VTABI_PATH_SIZE];
    struct node_config config = {
        .dir = site->dir,
        .options = options,
        .option_count = option_count,
        .report_wait = report_wait,
        .temporary = site->temporary,
        .may_suspend = true,
        .read_only = read_only,
        .uid_gid_file = is_directory ? get_database_of_store(site, file, sizeof file) : NULL,
        .untrusted = is_directory && site->origin != VTABI_ORIGIN_FUNCTION,
        .location = site->location,
        .features = &server_features,
    };
    if (site->location)
        config.credentials = vtabi_get_credentials(site);

    bool is_replaced = false;
    const int rc = open_session(site, &config, &is_replaced, err);
    if (!is_replaced)
        return rc;
    base_err_clear(err);
    return open_session(site, &config, &is_replaced, err);
}

/* Returns BUSY if a cursor or a transaction is using the site. */
static int check_idle(struct vtabi_site *site, struct base_err *err)
{
    if (site->cursor_count || site->joined_count || vtabi_txn_has_reads(site) ||
        site->host->sentinel.is_set)
        return base_err_set(err, BASE_E_BUSY,
                            "%s is in use by a running statement or an open transaction",
                            site->dir);
    return BASE_OK;
}

/* Returns BUSY unless the tables without node= can move to another site. */
static int check_default_idle(const struct vtabi_host *host, struct base_err *err)
{
    for (const struct vtabi_table *table = host->tables; table; table = table->next)
        if (table->site && !table->node_spec.len)
            BASE_TRY(check_idle(table->site, err));
    return BASE_OK;
}

/* Changes the default site, which may be NULL. Tables find their site again at their next use. */
static void set_default_site(struct vtabi_host *host, struct vtabi_site *site)
{
    host->default_site = site;
    for (struct vtabi_table *table = host->tables; table; table = table->next)
        table->may_use_site = false;
    vtabi_reconnect_tables(host);
    if (sqlite3_txn_state(host->db, NULL) == SQLITE_TXN_NONE) /* no table is in use */
        vtabi_host_expire_plans(host);
}

int vtabi_host_close(struct vtabi_host *host, struct base_err *err)
{
    if (host->keyspace[0])
        return base_err_set(err, BASE_E_INVALID,
                            "the main database is the keyspace %s; close the connection instead",
                            host->keyspace);

    for (struct vtabi_site *site = host->sites; site; site = site->next)
        BASE_TRY(check_idle(site, err));
    for (struct vtabi_site *site = host->sites; site; site = site->next) {
        if (site->node)
            node_forbid_suspension(site->node);
        if (!site->temporary) /* Closing would delete the rows of the in-memory databases. */
            site_close(site);
    }
    set_default_site(host, NULL);
    return BASE_OK;
}

static int refuse_second_default(const struct vtabi_host *host, struct base_err *err)
{
    return base_err_set(err, BASE_E_BUSY, "%s is already open; run SELECT ringlet_close() first",
                        host->default_site->dir);
}

/* Grants access to the site, opens it and makes it the default. If a table has opened the site
 * already, it did so without the caller's options and trust, so the site is opened again. */
static int open_as_default(struct vtabi_site *site, const struct node_option *options,
                           size_t option_count, struct base_err *err)
{
    if (site == site->host->default_site)
        return vtabi_site_open(site, options, option_count, true, err);
    BASE_TRY(check_idle(site, err));
    BASE_TRY(check_default_idle(site->host, err));
    if (!site->temporary)
        site_close(site);
    site->origin = VTABI_ORIGIN_FUNCTION;
    BASE_TRY(vtabi_site_open(site, options, option_count, true, err));
    set_default_site(site->host, site);
    return BASE_OK;
}

int vtabi_host_open(struct vtabi_host *host, const char *path, const struct node_option *options,
                    size_t option_count, struct base_err *err)
{
    struct vtabi_site *site;
    BASE_TRY(find_directory_site(host, path, &site, err));
    if (host->default_site && host->default_site != site)
        return refuse_second_default(host, err);
    return open_as_default(site, options, option_count, err);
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
    if (options[VTABI_CONNECT_PASSWORD] && (!location->user[0] || options[VTABI_CONNECT_SECRET]))
        return base_err_set(err, BASE_E_INVALID,
                            "a password requires a role, as in cassandra://ROLE@HOST, and cannot "
                            "be combined with secret_file=");
    return BASE_OK;
}

int vtabi_host_connect(struct vtabi_host *host, const struct node_location *location,
                       const char *const options[VTABI_CONNECT_OPTIONS], struct base_err *err)
{
    struct vtabi_site *site;

    BASE_TRY(check_connect_options(location, options, err));
    if (host->default_site)
        return refuse_second_default(host, err);
    BASE_TRY(find_cluster_site(host, location, &site, err));

    const bool was_granted = site->origin == VTABI_ORIGIN_FUNCTION;
    char *previous_options[VTABI_CONNECT_OPTIONS];
    int rc = BASE_OK;
    for (int i = 0; i < VTABI_CONNECT_OPTIONS; i++) {
        previous_options[i] = site->options[i];
        site->options[i] = options[i] ? sqlite3_mprintf("%s", options[i]) : NULL;
        if (options[i] && !site->options[i])
            rc = base_err_no_memory(err, NULL);
    }

    if (rc == BASE_OK)
        rc = open_as_default(site, NULL, 0, err);

    /* After a failure, tables keep using the credentials of the earlier grant. */
    for (int i = 0; i < VTABI_CONNECT_OPTIONS; i++) {
        if (rc != BASE_OK && was_granted) {
            sqlite3_free(site->options[i]);
            site->options[i] = previous_options[i];
        } else {
            sqlite3_free(previous_options[i]);
        }
    }
    return rc;
}

/* Returns true if the user has created no keyspace or table in the site's store. */
static bool is_store_empty(const struct vtabi_site *site)
{
    struct model_schema *schema = node_schema(site->node);
    bool is_empty = true;
    for (size_t i = 0; is_empty && i < schema->keyspace_count; i++) {
        const struct model_keyspace *keyspace = &schema->keyspaces[i];
        is_empty = base_slice_equal(keyspace->name, BASE_SLICE_LIT(NODE_DEFAULT_KEYSPACE)) &&
                   keyspace->table_count == 0;
    }
    model_schema_release(schema);
    return is_empty;
}

int vtabi_suggest_connect(const struct vtabi_site *site, int rc, struct base_err *err)
{
    if ((rc != BASE_E_NOTFOUND && rc != BASE_E_INVALID) || !err || site->location ||
        site->host->default_site || !is_store_empty(site))
        return rc;
    return base_err_set(err, rc,
                        "%s (the embedded store is empty; to use a cluster, run SELECT "
                        "ringlet_connect(URL) before the first query)",
                        base_err_message(err, rc));
}

int vtabi_host_open_default_site(struct vtabi_host *host, bool create, struct vtabi_site **out,
                                 struct base_err *err)
{
    BASE_TRY(resolve_site(host, "main", (struct base_slice){0}, out, err));
    if (vtabi_get_access(*out, "main") != VTABI_ACCESS_FULL)
        return vtabi_refuse_access(*out, err);
    BASE_TRY(vtabi_site_open(*out, NULL, 0, create, err));
    if (!(*out)->is_recovered)
        vtabi_owned_recover(*out, "main");
    return BASE_OK;
}

struct base_uuid vtabi_make_timeuuid(struct vtabi_host *host, const int64_t *time_ms)
{
    if (!time_ms) {
        const uint64_t now = (uint64_t)node_wall_us() * 10;
        host->uuid_ticks = now > host->uuid_ticks ? now : host->uuid_ticks + 1;
    }

    /* The clock sequence and the node are random. The multicast bit says that the node is not a
     * hardware address. */
    uint8_t node[8];
    node_random(node, sizeof node);
    node[2] |= 1;
    return model_list_position(time_ms ? *time_ms * 10000 : (int64_t)host->uuid_ticks, node);
}
