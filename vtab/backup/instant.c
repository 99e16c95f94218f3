/* An instant at which a database file and its store agree (instant.h).
 *
 * The file's snapshot comes first, so the store is never older than the file. With a rollback
 * journal, the snapshot's lock keeps commits out until the checkpoint has begun. In WAL mode it
 * does not, so a second connection tests afterwards whether one has changed both kinds of table.
 * Only then does a backup compete for the write lock. */
#include "vtab/backup/instant.h"

#include <sys/stat.h>

#include "base/checksum.h"
#include "features/backup/backup.h"
#include "vtab/schema/table.h"
#include "vtab/sqlite/peek.h"

enum { PAGES_PER_STEP = 1024, LOCK_WAIT_MS = 200 };

_Thread_local bool vtabi_is_copying_pages;

/* SQLite's own handler backs off, and would miss the short gaps of a busy writer. */
static int poll_lock(void *unused, int count)
{
    (void)unused;
    return count < LOCK_WAIT_MS && sqlite3_sleep(1);
}

int vtabi_open_private(const char *path, sqlite3 **out, struct base_err *err)
{
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_PRIVATECACHE;
    const int code = sqlite3_open_v2(path, out, flags, NULL);
    if (code != SQLITE_OK)
        return base_err_set(err, BASE_E_IO, "cannot open %s: %s", path, sqlite3_errstr(code));

    sqlite3_busy_handler(*out, poll_lock, NULL);
    return vtabi_exec(*out, err, "PRAGMA trusted_schema = 0");
}

/* Opens the store through the connection whose view of the file decides a prepared commit. */
static int open_store(struct vtab_instant *i, bool creates, struct vtabi_site **out,
                      struct base_err *err)
{
    struct vtabi_host *host = vtabi_host_find(i->db);
    const char *path = vtabi_get_path(i->db, i->schema), *dir = i->dir;
    if (!dir && host && host->default_site)
        dir = host->default_site->dir;

    /* A read-only connection cannot become the store's owner, which writes the checkpoint. */
    if (path && (!host || i->is_contended || strcmp(i->schema, "main") != 0 ||
                 sqlite3_db_readonly(i->db, "main"))) {
        if (!i->reader)
            BASE_TRY(vtabi_open_private(path, &i->reader, err));
        if (!i->host && !(i->host = vtabi_host_new(i->reader)))
            return base_err_no_memory(err, NULL);
        host = i->host;
    }

    if (dir && !host->default_site)
        BASE_TRY(vtabi_host_open(host, dir, NULL, 0, err));
    return vtabi_host_open_default_site(host, creates, out, err);
}

int vtab_instant_open(struct vtab_instant *i, bool creates, struct base_err *err)
{
    struct vtabi_site *site;
    BASE_TRY(open_store(i, creates, &site, err));
    if (vtabi_check_files_writable(site, NULL) == BASE_OK)
        (void)!node_enable_writes(site->node, NULL); /* without it, only an owner can help */
    i->session = site->session;
    return BASE_OK;
}

static sqlite3 *get_reader(const struct vtab_instant *i)
{
    return i->is_contended ? i->reader : i->db;
}

static const char *get_schema(const struct vtab_instant *i)
{
    return i->is_contended ? "main" : i->schema;
}

void vtab_instant_release(struct vtab_instant *i)
{
    sqlite3_finalize(i->pin);
    i->pin = NULL;
    if (i->gate && !sqlite3_get_autocommit(i->gate))
        (void)!vtabi_exec(i->gate, NULL, "ROLLBACK");
}

int vtab_instant_begin(struct vtab_instant *i, struct base_err *err)
{
    struct vtabi_site *site;
    vtab_instant_release(i);
    if (i->is_contended) {
        BASE_TRY(open_store(i, false, &site, err));
        (void)!vtabi_exec(i->gate, NULL, "BEGIN IMMEDIATE"); /* an idle writer does no harm */
    }

    BASE_TRY(vtabi_prepare(get_reader(i), &i->pin, err,
                           "SELECT (SELECT count(*) FROM \"%w\".sqlite_master)", get_schema(i)));
    if (sqlite3_step(i->pin) != SQLITE_ROW)
        return vtabi_convert_error(get_reader(i), err);

    /* The store follows only a connection that has a snapshot. If this one gets none, another
     * writer is waiting for the file, and so the previous commit has been finished. */
    const bool borrows_snapshot = i->reader && !i->is_contended;
    if (borrows_snapshot)
        (void)!vtabi_exec(i->reader, NULL, "BEGIN; SELECT 1 FROM sqlite_master LIMIT 1");
    const int rc = open_store(i, false, &site, err);
    if (borrows_snapshot)
        (void)!vtabi_exec(i->reader, NULL, "ROLLBACK");
    return rc;
}

uint64_t vtabi_hash_registry(sqlite3 *db, const char *schema)
{
    sqlite3_stmt *row = NULL;
    uint64_t hash = 0;
    (void)!vtabi_prepare(db, &row, NULL, "SELECT id || node FROM \"%w\".ringlet_owned_tables",
                         schema);
    while (row && sqlite3_step(row) == SQLITE_ROW && sqlite3_column_text(row, 0))
        hash = base_checksum_seeded(sqlite3_column_text(row, 0),
                                    (size_t)sqlite3_column_bytes(row, 0), hash);
    sqlite3_finalize(row);
    return hash;
}

int vtab_instant_end(struct vtab_instant *i, struct base_err *err)
{
    const char *path = vtabi_get_path(i->db, i->schema);
    int then = 0, now = 0;
    if (!path || !vtabi_pragma_contains(i->db, i->schema, "journal_mode", 0, "wal") ||
        !vtabi_pragma_contains(i->db, i->schema, "locking_mode", 0, "normal"))
        return BASE_OK;

    if (!i->gate)
        BASE_TRY(vtabi_open_private(path, &i->gate, err));
    if (!sqlite3_get_autocommit(i->gate))
        return vtabi_exec(i->gate, err, "ROLLBACK");

    BASE_TRY(vtabi_get_schema_cookie(get_reader(i), get_schema(i), &then, err));
    BASE_TRY(vtabi_get_schema_cookie(i->gate, "main", &now, err));
    if (then == now &&
        vtabi_hash_registry(get_reader(i), get_schema(i)) == vtabi_hash_registry(i->gate, "main"))
        return BASE_OK;

    i->is_contended = true;
    return base_err_set(err, BASE_E_STALE, "the database keeps changing; try again later");
}

int vtabi_copy_pages(sqlite3 *source, const char *schema, sqlite3 *target, struct base_err *err)
{
    sqlite3_backup *pages = sqlite3_backup_init(target, "main", source, schema);
    int code = pages ? SQLITE_OK : sqlite3_errcode(target), rc = BASE_OK;

    /* A statement fails if the connection has been interrupted. */
    vtabi_is_copying_pages = true;
    while (code == SQLITE_OK && (rc = vtabi_exec(source, err, "SELECT 1")) == BASE_OK)
        code = sqlite3_backup_step(pages, PAGES_PER_STEP);
    sqlite3_backup_finish(pages);
    vtabi_is_copying_pages = false;

    if (rc != BASE_OK || code == SQLITE_DONE)
        return rc;
    return base_err_set(err, code == SQLITE_FULL ? BASE_E_NOSPACE : BASE_E_IO,
                        "cannot copy the database file: %s", sqlite3_errstr(code));
}

int vtab_instant_save(struct vtab_instant *i, const char *path, struct base_err *err)
{
    const char *original = vtabi_get_path(i->db, i->schema);
    struct stat st;
    sqlite3 *target = NULL;

    int rc = vtabi_open_private(path, &target, err);
    if (rc == BASE_OK)
        rc = vtabi_exec(target, err, "PRAGMA journal_mode = OFF; PRAGMA synchronous = FULL");
    if (rc == BASE_OK)
        rc = vtabi_copy_pages(get_reader(i), get_schema(i), target, err);
    sqlite3_close(target);

    if (rc == BASE_OK && original && stat(original, &st) == 0)
        backup_copy_permissions(path, &st);
    return rc;
}

void vtab_instant_close(struct vtab_instant *i)
{
    vtab_instant_release(i);
    if (i->host)
        vtabi_host_release(i->host);
    sqlite3_close(i->reader);
    sqlite3_close(i->gate);
}

int vtab_check_one_store(sqlite3 *db, bool *has_tables, struct base_err *err)
{
    *has_tables = false;
    BASE_TRY(vtabi_exec(db, err, "PRAGMA main.table_list")); /* connects the tables */

    int rc = BASE_OK;
    for (const struct vtabi_table *t = vtabi_host_find(db)->tables; t; t = t->next) {
        if (strcmp(t->schema, "main") != 0)
            continue;
        *has_tables |= !t->node_spec.len;
        if (t->node_spec.len)
            rc = base_err_set(err, BASE_E_CONFIG,
                              "table %s has node=, so the backup of this database would lack its "
                              "rows; run `ringlet backup create` both on that node and on the "
                              "directory FILE-ringlet",
                              t->name);
    }
    return rc;
}
