/* ringlet_backup() and the check behind PRAGMA integrity_check (backup.h).
 *
 * A backup first begins a read transaction on the database file and then fixes the instant of the
 * store, so the store is never older than the file. It takes no write lock. If the store's schema
 * has changed between the two steps, the file could define a table that the store has dropped, so
 * the backup starts again. */
#include "vtab/backup/backup.h"

#include "base/json.h"
#include "features/admin/admin.h"
#include "node/client.h"
#include "vtab/schema/ownership.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

#define RETRY_US 10000000 /* for how long locks and schema changes are waited out */
enum { PAGES_PER_STEP = 1024 };

struct backup {
    sqlite3 *db;
    struct node_session *session;
    struct backup_store_copy *copy;
    uint64_t file_bytes, store_bytes;
};

/* Copies the pages of the main database to the open database `target`. */
static int copy_pages(struct backup *b, sqlite3 *target, struct base_err *err)
{
    sqlite3_backup *pages = sqlite3_backup_init(target, "main", b->db, "main");
    int code = pages ? SQLITE_OK : sqlite3_errcode(target), rc = BASE_OK;
    /* A statement fails if the connection has been interrupted. */
    while (code == SQLITE_OK && (rc = vtabi_exec(b->db, err, "SELECT 1")) == BASE_OK)
        code = sqlite3_backup_step(pages, PAGES_PER_STEP);
    sqlite3_backup_finish(pages);
    if (rc != BASE_OK || code == SQLITE_DONE)
        return rc;
    return base_err_set(err, code == SQLITE_FULL ? BASE_E_NOSPACE : BASE_E_IO,
                        "cannot copy the database file: %s", sqlite3_errstr(code));
}

static int copy_database(struct backup *b, struct base_err *err)
{
    const char *path = backup_store_copy_get_file(b->copy);
    sqlite3 *target;
    const int code =
        sqlite3_open_v2(path, &target, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, NULL);
    int rc = code == SQLITE_OK
                 ? vtabi_exec(target, err, "PRAGMA journal_mode = OFF; PRAGMA synchronous = FULL")
                 : base_err_set(err, BASE_E_IO, "cannot create %s: %s", path, sqlite3_errstr(code));
    if (rc == BASE_OK)
        rc = copy_pages(b, target, err);
    sqlite3_close(target);
    return rc;
}

/* Copies the file and the store. Returns STALE unless the store still has the schema `store`. */
static int copy_both(struct backup *b, const struct model_schema *store, struct base_err *err)
{
    uint64_t epoch = 0;
    sqlite3_stmt *reader;

    BASE_TRY(vtabi_prepare(b->db, &reader, err,
                           "SELECT (SELECT count(*) FROM main.sqlite_master), page_count * "
                           "page_size FROM pragma_page_count('main'), pragma_page_size('main')"));
    if (sqlite3_step(reader) != SQLITE_ROW) /* the transaction lasts until it is finalized */
        return vtabi_finalize(b->db, reader, BASE_OK, err);
    b->file_bytes = (uint64_t)sqlite3_column_int64(reader, 1);

    int rc = backup_store_copy_begin(b->copy, &epoch, err);
    if (rc == BASE_OK && epoch != store->epoch)
        rc = base_err_set(err, BASE_E_STALE, "the schema keeps changing; try again later");
    if (rc == BASE_OK)
        rc = vtabi_check_tables_present(b->db, "main", store,
                                        node_dir(node_session_node(b->session)), err);
    if (rc == BASE_OK)
        rc = copy_database(b, err);

    sqlite3_finalize(reader);
    return rc == BASE_OK ? backup_store_copy_finish(b->copy, &b->store_bytes, err) : rc;
}

int vtabi_backup_write(sqlite3 *db, struct node_session *session, const char *path,
                       const char *dir_suffix, uint64_t *size_bytes, struct base_err *err)
{
    struct backup b = {.db = db, .session = session};
    const int64_t deadline_us = node_wall_us() + RETRY_US;
    BASE_TRY(backup_store_copy_open(session, path, dir_suffix, &b.copy, err));
    int rc;
    for (;;) {
        struct model_schema *store = node_schema(node_session_node(session));
        rc = copy_both(&b, store, err);
        model_schema_release(store);
        if ((rc != BASE_E_BUSY && rc != BASE_E_STALE) || node_wall_us() >= deadline_us)
            break;
        sqlite3_sleep(1);
    }
    backup_store_copy_close(b.copy);
    *size_bytes = b.file_bytes + b.store_bytes;
    return rc;
}

static int verify_files(struct node_session *session, const struct model_table *table,
                        struct base_err *err)
{
    char keyspace[MODEL_NAME_LEN_MAX + 1], name[MODEL_NAME_LEN_MAX + 1];
    BASE_AUTO_BUF(report, SIZE_MAX);
    sqlite3_snprintf(sizeof keyspace, keyspace, "%.*s", BASE_SLICE_ARG(table->keyspace));
    sqlite3_snprintf(sizeof name, name, "%.*s", BASE_SLICE_ARG(table->name));
    int rc = admin_run(node_session_node(session), session, "verify",
                       (const char *[]){keyspace, name}, 2, &report, err);
    if (rc == BASE_OK &&
        !base_slice_equal(base_json_member(base_buf_view(&report), "ok"), BASE_SLICE_LIT("true")))
        rc =
            base_err_set(err, BASE_E_CORRUPT,
                         "files of %s.%s in %s are corrupt or missing; `ringlet verify --data DIR` "
                         "shows what is affected; restore a backup, or run `ringlet scrub`",
                         keyspace, name, node_dir(node_session_node(session)));
    return rc;
}

int vtabi_verify_table(struct node_session *session, const struct model_table *table,
                       struct base_err *err)
{
    BASE_TRY(verify_files(session, table, err));
    for (size_t i = 0; i < table->view_count; i++)
        BASE_TRY(verify_files(session, table->views[i], err));
    return BASE_OK;
}
