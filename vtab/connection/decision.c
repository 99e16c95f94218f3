/* The atomic commit of a database file and an embedded store (decision.h). */
#include "vtab/connection/decision.h"

#include "base/scoped.h"
#include "node/session/outcome.h"
#include "vtab/connection/pragmas.h"
#include "vtab/connection/txn.h"
#include "vtab/schema/owned.h"
#include "vtab/schema/registry.h"
#include "vtab/schema/steps.h"
#include "vtab/sqlite/changed_files.h"
#include "vtab/sqlite/peek.h"

static int open_file(const char *path, sqlite3 **db, int flags, const char *vfs)
{
    return sqlite3_open_v2(path, db, flags, vfs);
}

static int run_sql(sqlite3 *db, const char *sql, sqlite3_callback row, void *arg, char **message)
{
    return sqlite3_exec(db, sql, row, arg, message);
}

static int close_file(sqlite3 *db)
{
    return sqlite3_close(db);
}

void vtabi_decision_share_sqlite(void)
{
    static const struct node_sqlite routines = {open_file, run_sql, close_file};
    node_use_sqlite(&routines);
}

/* Preparing. */

/* SQLite does not commit several files atomically in WAL mode, so a store prefers its own. */
static const char *find_changed_file(const struct vtabi_site *site)
{
    sqlite3 *db = site->host->db;
    const char *own = vtabi_site_get_schema(site), *schema;
    if (vtabi_has_changed_file(db, own))
        return own;

    for (int i = 0; (schema = vtabi_get_schema_name(db, i)); i++)
        if (strcmp(schema, own) != 0 && vtabi_has_changed_file(db, schema))
            break;
    return schema;
}

void vtabi_decision_choose(struct vtabi_site *site)
{
    struct vtabi_host *host = site->host;
    const uint64_t ordinary_rows =
        (uint64_t)sqlite3_total_changes64(host->db) - atomic_load(&host->row_counts.written);

    /* Alterations are always prepared, because rows may depend on them, and the reverse. */
    site->deciding_schema = site->has_drafts ? find_changed_file(site) : NULL;
    if (site->has_drafts && !site->deciding_schema)
        site->deciding_schema = "temp";
    if (site->has_drafts || site->temporary || !node_txn_has_writes(site->session) ||
        !vtabi_site_can(site, VTABI_OWN_TABLES) || vtabi_txn_is_one_write(site))
        return;

    if (vtabi_pragmas_take_header_change(host))
        host->signs_of_change = 0;
    if (!vtabi_may_have_changed_files(host->db, ordinary_rows, &host->signs_of_change))
        return;

    const char *schema = find_changed_file(site);
    site->deciding_schema = schema;
    if (schema)
        host->signs_of_change = 0;
}

int vtabi_decision_prepare(struct vtabi_site *site, struct base_err *err)
{
    BASE_AUTO_ARENA(arena);
    const char *file = vtabi_identify_database(site, site->deciding_schema, &arena);
    if (!file)
        return base_err_no_memory(err, NULL);

    /* The last decision in the file is about to be replaced, so the store must have followed it. */
    BASE_TRY(node_prepare_begin(site->session, &site->preparation, err));
    site->has_followed = false;
    BASE_TRY(vtabi_decision_follow(site, err));
    if (vtabi_get_path(site->host->db, site->deciding_schema))
        BASE_TRY(vtabi_registry_put_decision(site->host->db, site->deciding_schema, file,
                                             site->preparation.id, err));

    BASE_AUTO_BUF(changes, VTABI_BUF_MAX);
    BASE_TRY(vtabi_steps_put_changes(site, &changes, err));
    return node_prepare(site->session, &site->preparation, file, base_buf_view(&changes), err);
}

/* Finishing. */

int vtabi_decision_cancel(struct vtabi_site *site, struct base_err *err)
{
    if (!site->preparation.id)
        return BASE_OK;
    return node_prepare_end(site->session, &site->preparation, NODE_FILE_CANCELLED, err);
}

void vtabi_decision_finish(struct vtabi_site *site, bool is_committed)
{
    struct base_err err;
    if (BASE_LIKELY(!site->preparation.id))
        return;
    base_err_clear(&err);

    /* After an I/O error, only the file knows whether it has committed. */
    const bool is_durable =
        is_committed && vtabi_sync_database(site->host->db, site->deciding_schema, &err) == BASE_OK;
    const enum node_verdict_of_file otherwise =
        vtabi_get_path(site->host->db, site->deciding_schema) ? NODE_FILE_UNREAD : NODE_FILE_LACKS;
    if (node_prepare_end(site->session, &site->preparation,
                         is_durable ? NODE_FILE_COMMITTED : otherwise, &err) != BASE_OK)
        sqlite3_log(SQLITE_WARNING, "ringlet: cannot end a transaction in %s yet: %s", site->dir,
                    base_err_text(&err));
}

/* Following. */

/* Returns true if the connection may be reading an older state of the file than the latest. */
static bool may_lag(sqlite3 *db, const char *schema)
{
    return sqlite3_txn_state(db, schema) == SQLITE_TXN_READ &&
           vtabi_pragma_contains(db, schema, "journal_mode", 0, "wal") &&
           vtabi_pragma_contains(db, schema, "locking_mode", 0, "normal");
}

/* Acts on what the database `schema` says. Any file may have the decision, because it may have been
 * moved, but only the deciding one can lack it. */
static int follow_file(struct vtabi_site *site, const struct node_prepared *prepared,
                       const char *schema, struct base_err *err)
{
    sqlite3 *db = site->host->db;
    if (!vtabi_get_path(db, schema) ||
        (prepared->has_writer && sqlite3_txn_state(db, schema) == SQLITE_TXN_NONE))
        return BASE_OK;

    const bool is_latest = !may_lag(db, schema);
    bool is_committed;
    sqlite3 *reader = vtabi_peek_begin(db, schema);
    const int rc = vtabi_registry_find_decision(reader, schema, prepared->id, &is_committed, NULL);
    vtabi_peek_end(db, reader);
    if (rc != BASE_OK)
        return BASE_OK; /* the owner reads the file itself */

    if (is_committed) {
        BASE_TRY(vtabi_sync_database(db, schema, err));
        return node_settle(site->session, prepared->id, NODE_FILE_COMMITTED, err);
    }

    BASE_AUTO_ARENA(arena);
    const char *file = vtabi_identify_database(site, schema, &arena);
    if (!is_latest || prepared->has_writer || prepared->is_discarded || !file ||
        !base_slice_equal(base_slice_str(file), base_buf_view(&prepared->file)))
        return BASE_OK;
    return node_settle(site->session, prepared->id, NODE_FILE_LACKS, err);
}

int vtabi_decision_follow(struct vtabi_site *site, struct base_err *err)
{
    if (BASE_LIKELY(site->has_followed && !node_may_have_prepared(site->node)) || site->location ||
        site->host->is_in_vfs)
        return BASE_OK;

    struct node_prepared prepared;
    const char *schema;
    int rc = BASE_OK;
    site->has_followed = true;
    node_find_prepared(site->node, &prepared);
    for (int i = 0; rc == BASE_OK && prepared.id && prepared.id != site->preparation.id &&
                    (schema = vtabi_get_schema_name(site->host->db, i));
         i++)
        rc = follow_file(site, &prepared, schema, err);
    base_buf_fini(&prepared.file);

    /* On a full disk, the owner decides whether the store can be used. */
    return rc == BASE_E_NOSPACE ? BASE_OK : rc;
}
