/* A replicated database as an SQLite file. The SHARED lock takes a snapshot, RESERVED waits for the
 * turn, and the stronger locks do nothing. README.md explains the traps that this code avoids. */
#include <sys/stat.h>

#include "features/pages/point.h"
#include "node/client.h"
#include "vtab/pages/link.h"
#include "vtab/pages/pages_private.h"
#include "vtab/sqlite/header.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/statement.h"

enum { PAGE_SIZE_MIN = 512, PAGE_SIZE_MAX = 65536 };

/* The file whose xLock is calling the busy handler on this thread. xSleep has no such argument. */
static _Thread_local struct vtabi_file *waiting_file;

static _Thread_local char last_error[BASE_ERR_TEXT_SIZE];
static _Thread_local int last_code;

static struct vtabi_file *get_file(sqlite3_file *handle)
{
    return ((struct vtabi_file_handle *)handle)->file;
}

static struct pages_connection *get_connection(const struct vtabi_file *file)
{
    return pages_client_get_connection(file->client);
}

/* Returns a number that identifies the contents under the overlay. */
static uint64_t get_sequence(const struct vtabi_file *file)
{
    return file->view == VTABI_VIEW_SNAPSHOT ? pages_get_sequence(get_connection(file))
                                             : UINT64_MAX - file->view;
}

static bool shows_overlay(const struct vtabi_file *file)
{
    return file->overlay.pages && file->overlay.state != VTABI_OVERLAY_STORED;
}

static int read_bytes(const struct vtabi_file *file, uint64_t offset, void *out, size_t len,
                      struct base_err *err)
{
    if (shows_overlay(file) && vtabi_overlay_read(&file->overlay, offset, out, len))
        return BASE_OK;
    return pages_read(get_connection(file), offset, out, len, err);
}

static uint64_t get_size(const struct vtabi_file *file)
{
    if (file->lock && file->view == VTABI_VIEW_SEALED)
        return VTABI_SEALED_SIZE;
    if (file->lock && shows_overlay(file))
        return file->overlay.size;
    return file->view == VTABI_VIEW_BLANK ? 0 : pages_get_size(get_connection(file));
}

/* Returns the file's name in SQL. It is NULL during ATTACH. */
static const char *find_schema(const struct vtabi_file *file)
{
    const char *schema;
    for (int i = 0; (schema = vtabi_get_schema_name(*file->db, i)); i++)
        if (sqlite3_db_filename(*file->db, schema) == file->path)
            break;
    return schema;
}

/* Returns true if a statement that the connection is executing satisfies `matches`. */
static bool has_statement(const struct vtabi_file *file, bool (*matches)(sqlite3_stmt *))
{
    for (sqlite3_stmt *each = NULL; (each = sqlite3_next_stmt(*file->db, each));)
        if (sqlite3_stmt_busy(each) && matches(each))
            return true;
    return false;
}

static bool is_write(sqlite3_stmt *statement)
{
    return !sqlite3_stmt_readonly(statement);
}

static bool is_integrity_check(sqlite3_stmt *statement)
{
    const char *column = sqlite3_column_name(statement, 0);
    return !sqlite3_stricmp(column, "integrity_check") || !sqlite3_stricmp(column, "quick_check");
}

/* Errors. */

const char *vtabi_vfs_get_last_error(void)
{
    return last_error;
}

const char *vtabi_describe_error(sqlite3 *db)
{
    /* ATTACH and VACUUM may reduce the code to the primary one. */
    const int code = sqlite3_extended_errcode(db);
    return last_code && (code == last_code || code == (last_code & 0xff)) ? last_error
                                                                          : sqlite3_errmsg(db);
}

/* Returns SQLITE_FULL or a kind of SQLITE_IOERR. After any other code, SQLite would continue to use
 * the pages of a failed commit. */
static int get_io_code(int rc)
{
    switch (rc) {
    case BASE_E_NOSPACE:
    case BASE_E_LIMIT:
        return SQLITE_FULL;
    case BASE_E_NOMEM:
        return SQLITE_IOERR_NOMEM;
    case BASE_E_CORRUPT:
        return SQLITE_IOERR_DATA;
    case BASE_E_UNAUTHORIZED:
        return SQLITE_IOERR_AUTH;
    case BASE_E_UNAVAILABLE:
        return VTABI_IOERR_UNAVAILABLE;
    case BASE_E_UNKNOWN:
        return VTABI_IOERR_UNKNOWN_OUTCOME;
    case BASE_E_CONFLICT:
        return VTABI_IOERR_TURN_LOST;
    case BASE_E_STALE:
        return VTABI_IOERR_SNAPSHOT_TOO_OLD;
    case BASE_E_EXISTS:
        return VTABI_IOERR_NAME_COLLISION;
    case BASE_E_CLOSED:
        return VTABI_IOERR_REPLACED;
    default:
        return SQLITE_IOERR;
    }
}

int vtabi_file_report(struct vtabi_file *file, int rc, const struct base_err *err)
{
    if (rc == BASE_OK)
        return SQLITE_OK;

    file->error_count++;
    base_err_set(&file->error, rc, "%s", base_err_message(err, rc));
    memcpy(last_error, file->error.text, sizeof last_error);
    if (rc != BASE_E_BUSY && rc != BASE_E_INTERRUPTED)
        vtabi_vfs_log(get_io_code(rc), last_error);
    return last_code = vtabi_note_code(get_io_code(rc));
}

/* Records why xOpen fails, and returns SQLITE_CANTOPEN. */
static int refuse_open(const char *reason)
{
    snprintf(last_error, sizeof last_error, "%s", reason);
    vtabi_vfs_log(SQLITE_CANTOPEN, last_error);
    return last_code = vtabi_note_code(SQLITE_CANTOPEN);
}

/* Connecting. */

/* The parser notices an interrupt even in an empty statement, which runs nothing. But it also
 * restarts the busy timeout, so a wait under the busy handler cannot be interrupted, as on a
 * file. */
static bool is_interrupted(void *ctx)
{
    const struct vtabi_file *file = ctx;
    sqlite3_stmt *none;
    return !file->is_timing &&
           sqlite3_prepare_v2(*file->db, " ", -1, &none, NULL) == SQLITE_INTERRUPT;
}

int vtabi_file_connect(struct vtabi_file *file, vtabi_resolve_fn *resolve, struct base_err *err)
{
    if (file->link_error.code)
        return base_err_set(err, BASE_E_INVALID, "%s: %s", file->path, file->link_error.text);

    const char *schema = file->db ? find_schema(file) : NULL;
    if (!file->db || (schema && !vtabi_file_find(*file->db, schema)))
        return base_err_set(err, BASE_E_INVALID,
                            "%s: another VFS cannot wrap a replicated database; use vfs=ringlet",
                            file->path);

    struct pages_store_config config = {0};
    const struct vtabi_file_request request = {file, *file->db, file->name,
                                               file->name != file->path ? file->path : NULL};
    BASE_TRY(resolve(&request, &config, err));

    /* In shared-cache mode, another connection may have connected the file. */
    const struct pages_callbacks callbacks = {is_interrupted, vtabi_vfs_open_temporary, file};
    if (!file->client)
        file->config = config;
    const int rc =
        file->client ? BASE_OK : pages_client_open(&config, callbacks, &file->client, err);
    node_release(config.node);
    return rc;
}

void vtabi_file_restrict(struct vtabi_file *file)
{
    file->is_restricted = true;
}

int vtabi_file_ensure_connected(struct vtabi_file *file, struct base_err *err)
{
    return file->client ? BASE_OK : vtabi_file_connect(file, vtabi_vfs_get_resolver(), err);
}

/* Reading and writing. */

/* An integrity check would report a page that is merely unavailable as damaged, and would then wait
 * for the next one. Only an interrupt makes it fail. */
static int report_read(struct vtabi_file *file, int rc, const struct base_err *err)
{
    if (rc != BASE_E_CORRUPT && has_statement(file, is_integrity_check)) {
        sqlite3_interrupt(*file->db);
        file->has_stopped_check = true;
    }
    return vtabi_file_report(file, rc, err);
}

static int file_read(sqlite3_file *handle, void *out, int amount, sqlite3_int64 position)
{
    struct vtabi_file *file = get_file(handle);
    const uint64_t offset = (uint64_t)position;
    struct base_err err;
    base_err_clear(&err);

    file->has_stopped_check = file->has_stopped_check && is_interrupted(file);
    if (file->has_stopped_check)
        return get_io_code(file->error.code);

    if (file->lock && file->view == VTABI_VIEW_SEALED)
        return vtabi_names_read_sealed(offset, out, (size_t)amount) ? SQLITE_OK
                                                                    : VTABI_IOERR_UNAVAILABLE;

    /* After each SHARED lock, SQLite compares the counters at this offset with its cache. */
    if (file->has_stale_cache && file->lock && !file->is_in_check &&
        offset == VTAB_HEADER_COUNTER_AT && amount == 16) {
        file->has_stale_cache = false;
        memset(out, 0xff, (size_t)amount);
        return SQLITE_OK;
    }

    /* While it opens the file, SQLite reads the header without a lock to guess the page size. */
    const uint64_t size = file->lock ? get_size(file) : 0;
    size_t len = (size_t)amount;
    if (offset + len > size) {
        memset(out, 0, len);
        if (offset >= size)
            return SQLITE_IOERR_SHORT_READ;
        len = size - offset;
    }

    const int rc = read_bytes(file, offset, out, len, &err);
    if (rc != BASE_OK)
        return report_read(file, rc, &err);
    if (len >= PAGE_SIZE_MIN)
        vtabi_scan_note_page(&file->scan, get_connection(file), offset, base_slice(out, len));
    return len == (size_t)amount ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

/* Reports a failure of a write or a commit. The rollback that follows must not hide its cause. */
static int report_write(struct vtabi_file *file, int rc, struct base_err *err)
{
    if (rc == BASE_OK)
        return SQLITE_OK;
    if (file->has_failed)
        return get_io_code(rc);

    file->has_failed = !pages_is_locked(get_connection(file));
    if (!file->has_committed_rows)
        return vtabi_file_report(file, rc, err);

    /* The remedy after the semicolon would apply the partitioned writes twice. */
    base_err_set(err, rc,
                 "partial commit: the changes of partitioned tables are stored, so do not repeat "
                 "them; check the ordinary tables, whose commit has failed: %.*s",
                 (int)strcspn(base_err_text(err), ";"), base_err_text(err));
    vtabi_file_report(file, rc, err);
    return last_code = vtabi_note_code(VTABI_IOERR_PARTIAL_COMMIT);
}

/* Lets a transaction that frees pages commit on full disks. `header` is about to be written. */
static void watch_free_pages(struct pages_connection *db, const uint8_t *header, int len)
{
    uint8_t before[4];
    if (len >= VTAB_HEADER_SIZE && pages_get_size(db) >= VTAB_HEADER_SIZE &&
        pages_read(db, VTAB_HEADER_FREE_PAGES_AT, before, sizeof before, NULL) == BASE_OK &&
        base_get_be32(header + VTAB_HEADER_FREE_PAGES_AT) > base_get_be32(before))
        pages_note_freed_space(db);
}

/* Takes the turn that take_turn() has deferred, if any. */
static int take_deferred_turn(struct vtabi_file *file, struct base_err *err)
{
    if (file->defers_turn)
        BASE_TRY(pages_lock(get_connection(file), NULL, file, err));
    file->defers_turn = false;
    return BASE_OK;
}

/* Takes the turn, and makes the overlay a part of the transaction. */
static int prepare_to_store(struct vtabi_file *file, struct base_err *err)
{
    BASE_TRY(take_deferred_turn(file, err));
    if (!shows_overlay(file))
        return BASE_OK;

    file->overlay.state = VTABI_OVERLAY_STORED;
    return vtabi_overlay_store(&file->overlay, get_connection(file), err);
}

enum { LEAF = 13, CELL_COUNT_AT = VTAB_HEADER_SIZE + 3 };

/* Returns true for the first page of a database without objects, user_version and application_id.
 * SQLite writes that page only in a commit, and before all others of that commit. */
static bool is_blank(const uint8_t *page)
{
    enum { APPLICATION_ID_AT = 68 };
    return page[VTAB_HEADER_SIZE] == LEAF && !base_get_be16(page + CELL_COUNT_AT) &&
           !base_get_be32(page + VTAB_HEADER_USER_VERSION_AT) &&
           !base_get_be32(page + APPLICATION_ID_AT);
}

/* Returns true for the first page of a commit that leaves the overlay's object alone in the
 * database, with the same schema cookie and settings. CREATE VIRTUAL TABLE makes such commits. */
static bool has_only_overlay(const struct vtabi_file *file, const uint8_t *page)
{
    uint8_t count[2];
    return shows_overlay(file) &&
           vtabi_overlay_read(&file->overlay, CELL_COUNT_AT, count, sizeof count) &&
           base_get_be16(count) == 1 && page[VTAB_HEADER_SIZE] == LEAF &&
           base_get_be16(page + CELL_COUNT_AT) == 1 &&
           memcmp(page + VTAB_HEADER_COOKIE_AT, file->first_header + VTAB_HEADER_COOKIE_AT,
                  VTAB_HEADER_VALID_FOR_AT - VTAB_HEADER_COOKIE_AT) == 0;
}

static int file_write(sqlite3_file *handle, const void *data, int amount, sqlite3_int64 offset)
{
    struct vtabi_file *file = get_file(handle);
    struct vtabi_overlay *overlay = &file->overlay;
    const struct base_slice page = base_slice(data, (size_t)amount);
    struct base_err err;
    base_err_clear(&err);

    if (file->lock > SQLITE_LOCK_SHARED && offset == 0 && has_only_overlay(file, data))
        overlay->state = VTABI_OVERLAY_WRITTEN;
    if (file->lock == SQLITE_LOCK_SHARED || overlay->state == VTABI_OVERLAY_WRITTEN) {
        overlay->size = get_size(file);
        overlay->sequence = get_sequence(file);
        return vtabi_file_report(file, vtabi_overlay_write(overlay, (uint64_t)offset, page, &err),
                                 &err);
    }

    file->has_stale_cache |= file->defers_turn && offset == 0 && is_blank(data);
    if (file->defers_turn && file->has_stale_cache)
        return SQLITE_OK;

    BASE_TRY(report_write(file, prepare_to_store(file, &err), &err));
    file->has_written = true;
    if (offset == 0)
        watch_free_pages(get_connection(file), data, amount);
    const int rc = pages_write(get_connection(file), (uint64_t)offset, data, page.len, &err);
    return report_write(file, rc, &err);
}

static int file_truncate(sqlite3_file *handle, sqlite3_int64 size)
{
    struct vtabi_file *file = get_file(handle);
    struct base_err err;
    base_err_clear(&err);
    if (shows_overlay(file))
        file->overlay.size = (uint64_t)size;
    if (file->defers_turn || shows_overlay(file))
        return SQLITE_OK;
    return report_write(file, pages_truncate(get_connection(file), (uint64_t)size, &err), &err);
}

/* Without a lock, this is the size in the latest snapshot. VACUUM INTO relies on that. */
static int file_get_size(sqlite3_file *handle, sqlite3_int64 *size)
{
    struct vtabi_file *file = get_file(handle);
    struct base_err err;
    base_err_clear(&err);
    const int rc = vtabi_file_ensure_connected(file, &err);
    *size = rc == BASE_OK ? (sqlite3_int64)get_size(file) : 0;
    return vtabi_file_report(file, rc, &err);
}

/* Locking. */

void vtabi_file_set_check(struct vtabi_file *file, vtabi_check_fn *check,
                          vtabi_new_names_fn *has_new_names)
{
    file->check = check;
    file->has_new_names = has_new_names;
}

/* Calls the file's check, if any. That reads through SQLite, which loses the cause of a failure. */
static int run_check(sqlite3_file *handle, bool is_commit, struct base_err *err)
{
    struct vtabi_file *file = get_file(handle);
    const unsigned error_count = file->error_count;
    file->is_in_check = true;
    const int rc = file->check ? file->check(*file->db, handle, is_commit, err) : BASE_OK;
    file->is_in_check = false;
    if (rc == BASE_E_IO && file->error_count != error_count)
        return base_err_set(err, file->error.code, "%s", file->error.text);
    return rc;
}

/* A commit of another client may have the same change counter as the overlay. */
void vtabi_file_drop_overlay(struct vtabi_file *file)
{
    file->has_stale_cache |= file->overlay.pages != NULL;
    vtabi_overlay_clear(&file->overlay);
}

/* Completes the SHARED lock of a file that has a new snapshot. */
static int check_snapshot(sqlite3_file *handle, struct base_err *err)
{
    struct vtabi_file *file = get_file(handle);
    file->lock = SQLITE_LOCK_SHARED;
    const int rc = run_check(handle, false, err);
    file->lock = SQLITE_LOCK_NONE;
    return rc;
}

/* A time is resolved only once, because "today" changes. */
static int take_past_snapshot(struct vtabi_file *file, struct base_err *err)
{
    if (!file->point.sequence)
        BASE_TRY(pages_parse_point(sqlite3_uri_parameter(file->name, "commit"),
                                   sqlite3_uri_parameter(file->name, "at"), &file->point, err));

    BASE_TRY(pages_begin_at(get_connection(file), file->point, err));
    file->point = (struct pages_point){.sequence = pages_get_sequence(get_connection(file))};
    return BASE_OK;
}

static bool call_busy_handler(void *ctx)
{
    struct vtabi_file *file = ctx, *outer = waiting_file;
    file->is_timing = true;
    waiting_file = file;
    const bool continues = file->busy_handler.invoke(file->busy_handler.arg);
    waiting_file = outer;
    return continues;
}

static bool stop_waiting(void *ctx)
{
    (void)ctx;
    return false;
}

bool vtabi_file_sleep(int microseconds)
{
    struct vtabi_file *file = waiting_file;
    if (file)
        pages_wait(get_connection(file), (uint64_t)microseconds * 1000);
    return file != NULL;
}

/* The snapshot of a statement comes from a lease or from a read of the head during this call. A
 * likely writer waits for its turn first, because any commit until then would outdate it. */
static int take_snapshot(struct vtabi_file *file, struct base_err *err)
{
    vtabi_timing_begin(file);
    file->is_retry = file->was_refused;
    file->was_refused = false;
    BASE_TRY(vtabi_file_ensure_connected(file, err));

    /* An unqualified pragma applies to all files, but is offered only to the main database. */
    if (sqlite3_db_filename(*file->db, "main") != file->path)
        BASE_TRY(vtabi_check_default_locking_mode(*file->db, err));
    if (file->is_past)
        return take_past_snapshot(file, err);

    struct pages_connection *connection = get_connection(file);
    const bool may_be_for_names = !file->is_retry && !pages_has_lease(connection);
    /* ATTACH is excluded, because VACUUM INTO then relies on the size. */
    if (may_be_for_names && vtabi_names_is_loading(file) && find_schema(file))
        return vtabi_names_take_snapshot(file, err);

    file->view = VTABI_VIEW_SNAPSHOT;
    if (may_be_for_names && vtabi_names_is_checking(file))
        return vtabi_names_begin_check(file, err);

    /* SQLite ignores a failed check of its schema, and one statement can cause many, as PRAGMA
     * table_list does for a broken view. Only the first of them waits for the majority. */
    if (!(file->is_retry || pages_expects_write(connection)) || !has_statement(file, is_write))
        return file->has_failed_check ? pages_try_begin(connection, err)
                                      : pages_begin(connection, err);

    file->is_timing = file->is_retry;
    return pages_begin_in_turn(connection, file->is_retry ? call_busy_handler : stop_waiting, file,
                               err);
}

/* Returns true if the path of a link now has the size of a database (link.h). A deployment may
 * remove a link or write it again, which does not count. */
static bool has_become_local(const struct vtabi_file *file)
{
    struct stat st;
    return file->name != file->path && stat(file->path, &st) == 0 &&
           st.st_size >= 2 * PAGE_SIZE_MIN && st.st_size % PAGE_SIZE_MIN == 0;
}

/* SQLite has read the header before it asks for the lock. If there has been a commit since, BUSY
 * makes it call the busy handler, take a new snapshot and ask again. It cannot do that in a
 * transaction that has read. The first refusal leaves the handler to SQLite, so that it is called
 * only as often as another writer is found. */
static int take_turn(struct vtabi_file *file, struct base_err *err)
{
    if (file->view != VTABI_VIEW_SNAPSHOT)
        return base_err_set(err, BASE_E_UNAVAILABLE,
                            "no majority of the database's replicas responds; check the nodes, and "
                            "try again");

    if (file->has_stale_cache)
        return base_err_set(err, BASE_E_CONFLICT,
                            "the schema has changed; finish the open queries, and try again");

    const char *schema = find_schema(file);
    const bool has_read = schema && sqlite3_txn_state(*file->db, schema) != SQLITE_TXN_NONE;
    file->has_committed = file->has_failed = false;
    file->has_committed_rows = file->is_only_creating = false;
    if (!file->has_stopped_check) /* an earlier transaction's error must not explain this one's */
        base_err_clear(&file->error);
    if (has_become_local(file))
        return base_err_set(err, BASE_E_CLOSED,
                            "a local database has replaced the link %s; open it again", file->path);

    memset(file->first_header, 0, sizeof file->first_header);
    file->was_empty = pages_get_size(get_connection(file)) < VTAB_HEADER_SIZE;
    if (get_size(file) >= VTAB_HEADER_SIZE)
        BASE_TRY(read_bytes(file, 0, file->first_header, sizeof file->first_header, err));

    /* A turn would create Ringlet's tables on another server, and apply their rules. These two
     * statements lock the database even for partitioned tables alone
     * (docs/design/ordinary-tables.md#what-the-database-stores). */
    file->defers_turn =
        file->was_empty && node_is_cql_only(file->config.node) && !file->is_retry &&
        (vtabi_is_running(*file->db, "CREATE VIRTUAL") || vtabi_is_running(*file->db, "BEGIN"));
    if (file->defers_turn)
        return BASE_OK;

    bool (*on_busy)(void *) = file->is_retry ? call_busy_handler : stop_waiting;
    const int rc = pages_lock(get_connection(file), has_read ? NULL : on_busy, file, err);
    file->was_refused =
        !has_read && (rc == BASE_E_CONFLICT || (rc == BASE_E_BUSY && !file->is_retry));
    file->is_timing = false;
    return rc;
}

static void send_claim(const struct vtabi_file *file, struct node_claim *claim)
{
    claim->keyspace = base_slice_str(file->config.keyspace);
    if (file->client)
        node_send_claim(file->config.node, claim);
}

/* Tells the audit log of the first read and the first write in each minute. */
static void claim_access(struct vtabi_file *file, bool writes)
{
    const int64_t minute = node_wall_us() / 60000000;
    if (file->claimed_minutes[writes] != minute)
        send_claim(file, &(struct node_claim){.kind = writes ? NODE_CLAIM_WRITE : NODE_CLAIM_READ});
    file->claimed_minutes[writes] = minute;
}

/* SQLite keeps two facts about an empty file beyond its lock. It has cached a page of zeros under
 * the counters of an earlier state, which new pages may have too. It also takes its next
 * transaction for the database's first, so that a ROLLBACK TO would erase the new pages (see
 * file_lock()). */
static void note_emptiness(struct vtabi_file *file)
{
    const bool is_empty = get_size(file) == 0;
    if (file->was_shown_empty && !is_empty)
        file->has_first_pages = file->has_stale_cache = true;
    file->was_shown_empty = is_empty;
}

static int file_lock(sqlite3_file *handle, int lock)
{
    struct vtabi_file *file = get_file(handle);
    struct base_err err;
    int rc = BASE_OK;
    base_err_clear(&err);
    if (lock <= file->lock)
        return SQLITE_OK;

    /* This code makes SQLite begin the statement and its transaction again. Only a savepoint that
     * precedes the lock is affected, so other writers, such as the backup API, are spared. */
    if (file->lock == SQLITE_LOCK_SHARED && file->has_first_pages) {
        file->has_first_pages = false;
        if (!sqlite3_get_autocommit(*file->db))
            return SQLITE_SCHEMA;
    }

    if (file->lock == SQLITE_LOCK_NONE) {
        rc = take_snapshot(file, &err);
        file->has_failed_check =
            rc == BASE_E_UNAVAILABLE && vtabi_running_statement_count(*file->db) == 0;
    } else if (file->lock == SQLITE_LOCK_SHARED) {
        rc = take_turn(file, &err);
    }
    if (rc == BASE_OK && file->lock == SQLITE_LOCK_NONE &&
        file->overlay.sequence != get_sequence(file))
        vtabi_file_drop_overlay(file);
    if (rc == BASE_OK && file->lock == SQLITE_LOCK_NONE && file->view != VTABI_VIEW_SEALED)
        rc = check_snapshot(handle, &err);
    if (rc == BASE_OK) {
        if (file->is_retry) /* the earlier BUSY must not explain a later error */
            vtabi_note_code(SQLITE_OK);
        file->lock = lock;
        if (lock == SQLITE_LOCK_SHARED)
            note_emptiness(file);
        claim_access(file, lock > SQLITE_LOCK_SHARED);
        return SQLITE_OK;
    }
    file->is_timing = false;

    /* No page has changed yet, so the codes on which applications act are safe here. */
    const int code = vtabi_file_report(file, rc == BASE_E_CONFLICT ? BASE_E_BUSY : rc, &err);
    if (file->lock == SQLITE_LOCK_NONE)
        vtabi_timing_end(file);
    if (rc == BASE_E_UNAUTHORIZED && lock > SQLITE_LOCK_SHARED)
        return last_code = vtabi_note_code(SQLITE_READONLY);
    if (rc == BASE_E_BUSY || rc == BASE_E_CONFLICT || rc == BASE_E_INTERRUPTED)
        return last_code = vtabi_note_code(vtabi_sqlite_code(rc));
    return code;
}

static int file_unlock(sqlite3_file *handle, int lock)
{
    struct vtabi_file *file = get_file(handle);
    if (file->lock > SQLITE_LOCK_SHARED)
        pages_unlock(get_connection(file));
    file->defers_turn = false;
    file->overlay.state = VTABI_OVERLAY_SHOWN;
    if (file->lock && lock == SQLITE_LOCK_NONE)
        vtabi_timing_end(file);
    if (lock < file->lock)
        file->lock = lock;
    file->is_timing = false;
    return SQLITE_OK;
}

static int file_check_reserved_lock(sqlite3_file *handle, int *is_reserved)
{
    *is_reserved = get_file(handle)->lock > SQLITE_LOCK_SHARED;
    return SQLITE_OK;
}

/* Committing. */

/* Returns INVALID for a first page that Ringlet could not read again, or would damage. Another
 * layer has encrypted it, or keeps checksums in the pages. `before` is the snapshot's header. */
static int check_header(const uint8_t *header, const uint8_t *before, struct base_err *err)
{
    static const uint8_t zeros[VTAB_HEADER_UNUSED_SIZE];
    const uint8_t *unused = header + VTAB_HEADER_UNUSED_AT;
    if (memcmp(header, VTAB_HEADER_MAGIC, sizeof VTAB_HEADER_MAGIC) != 0 ||
        (memcmp(unused, zeros, sizeof zeros) != 0 &&
         memcmp(unused, before + VTAB_HEADER_UNUSED_AT, sizeof zeros) != 0))
        return base_err_set(err, BASE_E_INVALID,
                            "a replicated database cannot be encrypted by its program, as with "
                            "SQLCipher, so nothing was committed; remove the key, and use TLS and "
                            "encrypted disks instead");

    if (vtab_header_has_checksums(header) && !vtab_header_has_checksums(before))
        return base_err_set(err, BASE_E_INVALID, VTAB_CHECKSUMS_REFUSAL);
    return BASE_OK;
}

/* Gives the file the size that its header states, if SQLite has yet to truncate it. Also clears the
 * mark of WAL mode, which the backup API copies from its source. */
static int finish_file(const struct vtabi_file *file, bool truncates, struct base_err *err)
{
    struct pages_connection *connection = get_connection(file);
    static const uint8_t rollback_mode[] = {1, 1};
    uint8_t header[VTAB_HEADER_SIZE];
    if (pages_get_size(connection) < sizeof header)
        return BASE_OK;
    BASE_TRY(pages_read(connection, 0, header, sizeof header, err));
    BASE_TRY(check_header(header, file->first_header, err));

    const uint64_t page_size = base_get_be16(header + VTAB_HEADER_PAGE_SIZE_AT);
    const uint64_t size = base_get_be32(header + VTAB_HEADER_PAGE_COUNT_AT) *
                          (page_size == 1 ? PAGE_SIZE_MAX : page_size);
    if (truncates && size > 0)
        BASE_TRY(pages_truncate(connection, size, err));

    if (memcmp(header + VTAB_HEADER_VERSIONS_AT, rollback_mode, sizeof rollback_mode) == 0)
        return BASE_OK;

    /* An unexpected change counter makes SQLite drop its own copy of the header. */
    const uint32_t counter = base_get_be32(header + VTAB_HEADER_COUNTER_AT) + 1;
    base_put_be32(header + VTAB_HEADER_COUNTER_AT, counter);
    base_put_be32(header + VTAB_HEADER_VALID_FOR_AT, counter);
    memcpy(header + VTAB_HEADER_VERSIONS_AT, rollback_mode, sizeof rollback_mode);
    return pages_write(connection, 0, header, sizeof header, err);
}

static int commit(sqlite3_file *handle, bool truncates)
{
    struct vtabi_file *file = get_file(handle);
    struct base_err err = {0};
    if (file->has_committed || file->defers_turn)
        return SQLITE_OK;

    int rc = finish_file(file, truncates, &err);
    file->has_written = false;
    if (rc == BASE_OK)
        rc = run_check(handle, true, &err);
    file->has_stale_cache |= file->has_written; /* the check may add to the schema */
    if (rc == BASE_OK)
        rc = pages_commit(get_connection(file), &err);
    pages_unlock(get_connection(file));
    file->has_committed = rc == BASE_OK;
    file->was_shown_empty &= !file->has_committed;
    if (file->has_committed && file->overlay.state == VTABI_OVERLAY_STORED)
        vtabi_overlay_clear(&file->overlay);
    return report_write(file, rc, &err);
}

/* Returns true if a sync is the first phase of a commit that also has a local file. In WAL mode
 * that file would commit before our second phase. A rollback syncs too, but with the old
 * counter. */
static bool precedes_local_commit(struct vtabi_file *file)
{
    const char *schema;
    bool has_local_write = false;
    for (int i = 0; (schema = vtabi_get_schema_name(*file->db, i)); i++)
        has_local_write |= sqlite3_txn_state(*file->db, schema) == SQLITE_TXN_WRITE &&
                           vtabi_get_path(*file->db, schema) != NULL;

    uint8_t counter[4];
    return has_local_write && get_size(file) >= VTAB_HEADER_SIZE &&
           read_bytes(file, VTAB_HEADER_COUNTER_AT, counter, 4, NULL) == BASE_OK &&
           memcmp(counter, file->first_header + VTAB_HEADER_COUNTER_AT, 4) != 0;
}

static int file_control(sqlite3_file *handle, int operation, void *arg)
{
    struct vtabi_file *file = get_file(handle);
    switch (operation) {
    case VTABI_FCNTL_IS_REPLICATED:
        return SQLITE_OK;
    case VTAB_FCNTL_GET_CONNECTION:
        *(struct pages_connection **)arg = file->client ? get_connection(file) : NULL;
        return SQLITE_OK;
    case VTAB_FCNTL_SEND_CLAIM:
        send_claim(file, arg);
        return SQLITE_OK;
    case SQLITE_FCNTL_PDB:
        file->db = arg;
        return SQLITE_OK;
    case SQLITE_FCNTL_BUSYHANDLER:
        memcpy(&file->busy_handler, arg, sizeof file->busy_handler);
        return SQLITE_OK;
    case SQLITE_FCNTL_VFSNAME:
        *(char **)arg = sqlite3_mprintf("ringlet");
        return SQLITE_OK;
    case SQLITE_FCNTL_MMAP_SIZE:
        *(sqlite3_int64 *)arg = 0;
        return SQLITE_OK;
    case SQLITE_FCNTL_PRAGMA:
        return vtabi_file_run_pragma(file, arg);
    case SQLITE_FCNTL_SYNC: /* with a super-journal, SQLite ignores errors of the second phase */
        return arg || precedes_local_commit(file) ? commit(handle, true) : SQLITE_OK;
    case SQLITE_FCNTL_COMMIT_PHASETWO:
        return commit(handle, false);
    default:
        return SQLITE_NOTFOUND;
    }
}

bool vtabi_file_has_changes(const struct vtabi_file *file, uint32_t schema_cookie)
{
    sqlite3_file *journal = NULL;
    sqlite3_file_control(*file->db, find_schema(file), SQLITE_FCNTL_JOURNAL_POINTER, &journal);
    if (schema_cookie != base_get_be32(file->first_header + VTAB_HEADER_COOKIE_AT))
        return true;
    if (!file->was_empty && !file->is_only_creating)
        return journal && journal->pMethods;

    /* The first page is in the journal already, so a change of it has left no trace there. */
    char version[16];
    snprintf(version, sizeof version, "%d",
             (int)base_get_be32(file->first_header + VTAB_HEADER_USER_VERSION_AT));
    return !vtabi_pragma_contains(*file->db, find_schema(file), "user_version", 0, version);
}

bool vtabi_file_checks_durability(const struct vtabi_file *file)
{
    return !sqlite3_uri_parameter(file->name, "durability");
}

int vtabi_file_confirm_turn(struct vtabi_file *file, struct base_err *err)
{
    BASE_TRY(take_deferred_turn(file, err));
    return pages_confirm_turn(get_connection(file), err);
}

void vtabi_file_renew_data_version(struct vtabi_file *file)
{
    file->has_stale_cache |= file->is_polled;
}

void vtabi_file_note_committed_rows(struct vtabi_file *file)
{
    file->has_committed_rows = true;
}

/* Opening and closing. */

int vtabi_file_skip_sync(sqlite3_file *handle, int flags)
{
    (void)handle, (void)flags;
    return SQLITE_OK;
}

int vtabi_file_get_sector_size(sqlite3_file *handle)
{
    (void)handle;
    return PAGE_SIZE_MIN;
}

int vtabi_file_get_characteristics(sqlite3_file *handle)
{
    (void)handle;
    return SQLITE_IOCAP_SAFE_APPEND | SQLITE_IOCAP_SEQUENTIAL | SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

static int file_close(sqlite3_file *handle)
{
    struct vtabi_file *file = get_file(handle);
    pages_client_close(file->client);
    vtabi_overlay_clear(&file->overlay);
    if (file->name && file->name != file->path)
        vtabi_vfs_remove_link(file);
    sqlite3_free(file);
    return SQLITE_OK;
}

static const sqlite3_io_methods methods = {
    .iVersion = 1,
    .xClose = file_close,
    .xRead = file_read,
    .xWrite = file_write,
    .xTruncate = file_truncate,
    .xSync = vtabi_file_skip_sync,
    .xFileSize = file_get_size,
    .xLock = file_lock,
    .xUnlock = file_unlock,
    .xCheckReservedLock = file_check_reserved_lock,
    .xFileControl = file_control,
    .xSectorSize = vtabi_file_get_sector_size,
    .xDeviceCharacteristics = vtabi_file_get_characteristics,
};

int vtabi_file_open(const char *name, const char *link, int flags, struct vtabi_file_handle *handle)
{
    struct base_err err;
    base_err_clear(&err);
    if (!link && vtab_link_refuse_marked(name, &err) != BASE_OK)
        return refuse_open(err.text);
    if (!link && !node_is_url(base_slice_str(name)))
        return refuse_open("vfs=ringlet needs a link or a keyspace's URL, as in "
                           "file:http://10.0.0.1:7000/shop?vfs=ringlet");
    if (sqlite3_uri_boolean(name, "nolock", 0) || sqlite3_uri_boolean(name, "immutable", 0))
        return refuse_open("a replicated database cannot be opened with nolock or immutable, "
                           "which would hide other clients' commits; use mode=ro instead");
    if (!(handle->file = sqlite3_malloc64(sizeof *handle->file)))
        return SQLITE_NOMEM;

    *handle->file = (struct vtabi_file){.path = name,
                                        .name = name,
                                        .handle = &handle->base,
                                        .is_read_only = flags & SQLITE_OPEN_READONLY};
    handle->base.pMethods = &methods; /* SQLite now calls xClose even after a failure */
    if (link)
        BASE_TRY(vtabi_vfs_add_link(handle->file, link));

    struct vtabi_file *file = handle->file;
    file->is_past =
        sqlite3_uri_parameter(file->name, "at") || sqlite3_uri_parameter(file->name, "commit");
    file->is_read_only |= file->is_past;
    if (file->is_past && sqlite3_stricmp(sqlite3_uri_parameter(name, "cache"), "shared") == 0)
        base_err_set(&file->link_error, BASE_E_INVALID, "a past commit needs cache=private");
    return SQLITE_OK;
}

bool vtabi_file_has_checked_schema(const struct vtabi_file *file)
{
    return file && file->lock && pages_is_vouched_for(get_connection(file));
}

bool vtabi_file_is_past(const struct vtabi_file *file)
{
    return file->is_past;
}

struct vtabi_file *vtabi_file_find(sqlite3 *db, const char *schema)
{
    sqlite3_file *handle = NULL;
    sqlite3_file_control(db, schema, SQLITE_FCNTL_FILE_POINTER, &handle);
    return handle && handle->pMethods == &methods ? get_file(handle) : NULL;
}
