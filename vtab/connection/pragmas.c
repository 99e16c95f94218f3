/* The pragmas of a file that also concern its partitioned tables (pragmas.h).
 *
 * SQLite raises the data version whenever it discards its cache at the start of a transaction. Once
 * a connection has asked for the version, the layer therefore causes that if a store has changed.
 * With a rollback journal it misreports the change counter. In WAL mode it fails the read lock with
 * SQLITE_SCHEMA, after which SQLite runs the statement again. */
#include "vtab/connection/pragmas.h"

#include "base/scoped.h"
#include "node/session/sync.h"
#include "vtab/sqlite/changed_files.h"
#include "vtab/sqlite/header.h"
#include "vtab/sqlite/methods.h"

enum { SYNCHRONOUS_FULL = 2, WAL_FIRST_READ_LOCK = 3, COUNTERS_SIZE = 16 };

static const char kind[] = "pragmas";

struct vtabi_pragma_watch {
    struct vtabi_layer layer; /* must be first */
    sqlite3 *db;              /* NULL if several connections share the file's cache */
    int64_t synchronous;      /* -1 if it must be read */
    bool is_wal, has_header_change;
    struct vtabi_site *unsynced; /* the site whose sync is deferred, or NULL */
    bool is_polled;              /* the application reads PRAGMA data_version */
    bool is_repeating;           /* the last read lock was failed */
    uint64_t version;            /* of the stores, when the cache was last discarded */
    char store[];                /* the directory beside the file */
};

static struct vtabi_pragma_watch *get_watch(const sqlite3_file *file)
{
    return (struct vtabi_pragma_watch *)vtabi_layer_find(file, kind);
}

/* PRAGMA data_version. */

/* Returns true if another connection may have written a store since the last call. */
static bool have_stores_changed(struct vtabi_pragma_watch *w)
{
    const struct vtabi_host *host = w->db ? vtabi_host_find(w->db) : NULL;
    if (!host)
        return false;

    uint64_t version = 0;
    bool is_known = true, has_own_store = false;
    for (const struct vtabi_site *site = host->sites; site; site = site->next) {
        has_own_store |= !site->location && vtabi_is_same_directory(site->dir, w->store);
        is_known &= site->temporary ||
                    (!site->location && node_count_commits(site->dir, site->session, &version));
    }
    if (!has_own_store)
        is_known &= node_count_commits(w->store, NULL, &version);

    const bool has_changed = !is_known || version != w->version;
    w->version = is_known ? version : UINT64_MAX;
    return has_changed;
}

static int read_file(sqlite3_file *file, void *out, int len, sqlite3_int64 offset)
{
    struct vtabi_pragma_watch *w = get_watch(file);
    const int code = w->layer.inner->xRead(file, out, len, offset);
    if (w->is_polled && offset == VTAB_HEADER_COUNTER_AT && len == COUNTERS_SIZE &&
        have_stores_changed(w))
        memset(out, 0xff, COUNTERS_SIZE);
    return code;
}

static int lock_wal(sqlite3_file *file, int first, int count, int flags)
{
    struct vtabi_pragma_watch *w = get_watch(file);
    w->is_wal = true;

    /* A writer also takes read locks, and only a statement can be repeated. */
    if (w->is_polled && w->db && first >= WAL_FIRST_READ_LOCK &&
        flags == (SQLITE_SHM_LOCK | SQLITE_SHM_SHARED) &&
        sqlite3_txn_state(w->db, NULL) != SQLITE_TXN_WRITE &&
        vtabi_running_statement_count(w->db) &&
        (w->is_repeating = !w->is_repeating && have_stores_changed(w)))
        return SQLITE_SCHEMA;
    return w->layer.inner->xShmLock(file, first, count, flags);
}

/* The layer. */

static void note_pragma(struct vtabi_pragma_watch *w, const char *name, const char *value)
{
    if (value) {
        w->synchronous = -1;
        w->has_header_change |= sqlite3_stricmp(name, "user_version") == 0 ||
                                sqlite3_stricmp(name, "application_id") == 0;
    } else if (w->db && !w->is_polled && vtabi_is_polling(w->db, name)) {
        w->is_polled = true;
        (void)have_stores_changed(w);
    }
}

static int control_file(sqlite3_file *file, int op, void *arg)
{
    struct vtabi_pragma_watch *w = get_watch(file);
    struct vtabi_site *unsynced = w->unsynced;
    if (op == SQLITE_FCNTL_PDB)
        w->db = NULL;
    if (op == SQLITE_FCNTL_PRAGMA)
        note_pragma(w, ((char **)arg)[1], ((char **)arg)[2]);

    if (op == SQLITE_FCNTL_COMMIT_PHASETWO && unsynced) {
        struct base_err err;
        base_err_clear(&err);
        w->unsynced = NULL;
        if (node_sync_log(unsynced->session, &err) != BASE_OK) {
            sqlite3_log(SQLITE_IOERR_FSYNC, "ringlet: %s", base_err_text(&err));
            return SQLITE_IOERR_FSYNC;
        }
    }
    return w->layer.inner->xFileControl(file, op, arg);
}

static int close_file(sqlite3_file *file)
{
    struct vtabi_pragma_watch *w = get_watch(file);
    const int code = w->layer.inner->xClose(file);
    free(w);
    return code;
}

void vtabi_pragmas_watch(struct vtabi_host *host, const char *schema)
{
    const char *path = vtabi_get_path(host->db, schema);
    sqlite3_file *file = path ? vtabi_get_file(host->db, schema) : NULL;
    struct vtabi_pragma_watch *w = get_watch(file);
    if (w && w->db != host->db)
        w->db = NULL;
    if (w || !file || !file->pMethods || host->barrier.count)
        return;

    const size_t size = strlen(path) + sizeof VTABI_STORE_SUFFIX;
    w = malloc(sizeof *w + size);
    if (w)
        *w = (struct vtabi_pragma_watch){
            .db = host->db, .synchronous = -1, .has_header_change = true};
    if (!w || !vtabi_layer_add(&w->layer, file, kind)) {
        free(w);
        return;
    }

    snprintf(w->store, size, "%s" VTABI_STORE_SUFFIX, path);
    w->layer.methods.xRead = read_file;
    w->layer.methods.xFileControl = control_file;
    w->layer.methods.xShmLock = w->layer.methods.xShmLock ? lock_wal : NULL;
    w->layer.methods.xClose = close_file;
}

bool vtabi_pragmas_take_header_change(const struct vtabi_host *host)
{
    const char *schema;
    bool has_change = false;
    for (int i = 0; (schema = vtabi_get_schema_name(host->db, i)); i++) {
        struct vtabi_pragma_watch *w = get_watch(vtabi_get_file(host->db, schema));
        has_change |= w && w->has_header_change;
        if (w)
            w->has_header_change = false;
    }
    return has_change;
}

/* PRAGMA synchronous. */

int vtabi_sync_if_full(struct vtabi_site *site, bool is_committing, struct base_err *err)
{
    if (site->location || site->temporary)
        return BASE_OK;

    sqlite3 *db = site->host->db;
    const char *schema = vtabi_site_get_schema(site);
    struct vtabi_pragma_watch *w = get_watch(vtabi_get_file(db, schema));
    w = w && w->db ? w : NULL;
    const int64_t level =
        w && w->synchronous >= 0 ? w->synchronous : vtabi_read_pragma(db, schema, "synchronous");
    if (w)
        w->synchronous = level;

    /* An authorizer may hide the level, which is FULL by default. */
    if (level >= 0 && level < SYNCHRONOUS_FULL)
        return BASE_OK;
    if (!is_committing || !w || !w->is_wal || w->unsynced ||
        sqlite3_txn_state(db, schema) != SQLITE_TXN_WRITE)
        return node_sync_log(site->session, err);

    w->unsynced = site;
    site->syncing_watch = w;
    return BASE_OK;
}

void vtabi_pragmas_end_transaction(struct vtabi_site *site)
{
    struct vtabi_pragma_watch *w = site->syncing_watch;
    if (w && w->unsynced == site) {
        w->unsynced = NULL;
        (void)!node_sync_log(site->session, NULL);
    }
    site->syncing_watch = NULL;
}
