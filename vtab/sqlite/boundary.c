/* Transaction sentinels (boundary.h). A sentinel is a lock on a private in-memory database, whose
 * release shows that the SQL transaction has ended.
 *
 * A read lock is the usual sentinel: it needs no write permission and does not make the commit hook
 * fire. But SQLite keeps read locks across COMMIT while another statement is still running, so in
 * that case the sentinel is a write lock, which SQLite always gives up.
 *
 * A read lock that has become a write lock is ambiguous: BEGIN IMMEDIATE has started a new
 * transaction, or a statement such as ANALYZE has run in the old one. Setting the sentinel
 * therefore also raises the change counter in the database's header, as another process would.
 * SQLite notices that only when it starts a new transaction, and then reports a new data
 * version.
 *
 * An idle connection must not keep its snapshot, so the database's xUnlock also reports the end. */
#include "vtab/sqlite/boundary.h"

#include <stddef.h>
#include <string.h>

#include "base/bytes.h"
#include "vtab/sqlite/header.h"
#include "vtab/sqlite/statement.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

#define SENTINEL_SCHEMA "ringlet_transaction"
#define LOCK_SQL "PRAGMA " SENTINEL_SCHEMA ".user_version"
#define PAGE_SIZE_BYTES 512

/* Compiles a pragma whose effect does not need it to run. */
static void compile_pragma(sqlite3 *db, const char *sql)
{
    sqlite3_stmt *pragma = NULL;
    (void)sqlite3_prepare_v2(db, sql, -1, &pragma, NULL);
    sqlite3_finalize(pragma);
}

/* Returns SQLITE_TXN_*, or -1 if the database is not attached. */
static int get_lock(sqlite3 *db)
{
    return sqlite3_txn_state(db, SENTINEL_SCHEMA);
}

static unsigned get_data_version(sqlite3 *db)
{
    unsigned version = 0;
    (void)sqlite3_file_control(db, SENTINEL_SCHEMA, SQLITE_FCNTL_DATA_VERSION, &version);
    return version;
}

/* Returns the file of the database, or NULL if it has none or the application has replaced the
 * database with one of its own. */
static sqlite3_file *get_own_file(const struct vtabi_txn_sentinel *sentinel, sqlite3 *db)
{
    sqlite3_file *file = vtabi_get_file(db, SENTINEL_SCHEMA);
    return file && sentinel->original && file->pMethods == sentinel->original ? file : NULL;
}

/* Attaches the database with an empty first page. Returns the methods of its file in memory, or
 * NULL if it has none. */
static const sqlite3_io_methods *attach_database(sqlite3 *db)
{
    static const char header[] = VTAB_HEADER_MAGIC "\0\x02\x00\x01\x01\x00\x40\x20\x20";
    static const char empty_leaf[] = "\x0d\x00\x00\x00\x00\x02\x00";
    unsigned char page[PAGE_SIZE_BYTES] = {0};
    memcpy(page, header, sizeof header);
    memcpy(page + VTAB_HEADER_SIZE, empty_leaf, sizeof empty_leaf);

    /* SQLite 3.38 has already cached the empty file, whose counter reads as 0. */
    base_put_be32(page + VTAB_HEADER_COUNTER_AT, 1);

    sqlite3_file *file;
    return vtabi_attach_memory_file(db, SENTINEL_SCHEMA, &file) == SQLITE_OK && file &&
                   file->pMethods->xWrite(file, page, sizeof page, 0) == SQLITE_OK
               ? file->pMethods
               : NULL;
}

/* Increments the change counter in the database's header, and returns whether it could. */
static bool increment_change_counter(sqlite3_file *file)
{
    uint8_t counter[4];
    if (file->pMethods->xRead(file, counter, sizeof counter, VTAB_HEADER_COUNTER_AT) != SQLITE_OK)
        return false;

    base_put_be32(counter, base_get_be32(counter) + 1);
    return !file->pMethods->xWrite(file, counter, sizeof counter, VTAB_HEADER_COUNTER_AT);
}

static const char sentinel_kind[] = "sentinel";

static int unlock_and_report(sqlite3_file *file, int level)
{
    struct vtabi_txn_sentinel *sentinel =
        BASE_CONTAINER(vtabi_layer_find(file, sentinel_kind), struct vtabi_txn_sentinel, layer);
    vtabi_layer_remove(&sentinel->layer);
    sentinel->on_end(sentinel->arg);
    return file->pMethods->xUnlock(file, level);
}

/* Replaces the xUnlock of the locked database until its next call. */
static void start_watching(struct vtabi_txn_sentinel *sentinel, sqlite3_file *file)
{
    if (vtabi_layer_add(&sentinel->layer, file, sentinel_kind))
        sentinel->layer.methods.xUnlock = unlock_and_report;
}

/* Takes the kept statement from the sentinel. Returns NULL if there is none, or if the host has
 * finalized it, after which a statement of the host may have its address. */
static sqlite3_stmt *take_statement(struct vtabi_txn_sentinel *sentinel, sqlite3 *db)
{
    sqlite3_stmt *found = sentinel->statement ? sqlite3_next_stmt(db, NULL) : NULL;
    while (found && found != sentinel->statement)
        found = sqlite3_next_stmt(db, found);

    const char *sql = found ? sqlite3_sql(found) : NULL;
    sentinel->statement = NULL;
    return sql && strcmp(sql, LOCK_SQL) == 0 ? found : NULL;
}

/* Takes the read lock, if the connection allows it, and returns the resulting lock. */
static int lock_for_reading(struct vtabi_txn_sentinel *sentinel, sqlite3 *db)
{
    sqlite3_stmt *statement = take_statement(sentinel, db);
    if (!statement && !sentinel->holder_count)
        compile_pragma(db, "PRAGMA main.table_info(ringlet_enlist)"); /* connects that table */
    if (!statement && sqlite3_prepare_v2(db, LOCK_SQL, -1, &statement, NULL) != SQLITE_OK)
        return SQLITE_TXN_NONE;

    (void)sqlite3_step(statement);
    (void)sqlite3_reset(statement);
    const int lock = get_lock(db);
    if (sentinel->holder_count && lock > SQLITE_TXN_NONE)
        sentinel->statement = statement;
    else
        sqlite3_finalize(statement);
    return lock;
}

void vtabi_txn_sentinel_remove_holder(struct vtabi_txn_sentinel *sentinel, sqlite3 *db)
{
    sentinel->holder_count--;
    sqlite3_finalize(take_statement(sentinel, db));
}

void vtabi_txn_sentinel_set(struct vtabi_txn_sentinel *sentinel, sqlite3 *db)
{
    const bool needs_write_lock = vtabi_running_statement_count(db) > 1;
    vtabi_layer_remove(&sentinel->layer);

    int lock = get_lock(db);
    if (lock < 0) {
        sentinel->original = attach_database(db);
        lock = get_lock(db);
    }
    if (lock == SQLITE_TXN_NONE)
        lock = lock_for_reading(sentinel, db);
    if (lock == SQLITE_TXN_READ && needs_write_lock) {
        (void)sqlite3_exec(db, LOCK_SQL " = 0", NULL, NULL, NULL);
        lock = get_lock(db);
    }

    sentinel->is_set = true;
    sentinel->lock = lock;

    sqlite3_file *file = get_own_file(sentinel, db);
    if (lock == SQLITE_TXN_READ) {
        file = file && increment_change_counter(file) ? file : NULL;
        sentinel->version = get_data_version(db);
    }
    sentinel->is_exact = lock == SQLITE_TXN_READ
                             ? !needs_write_lock && file
                             : lock == SQLITE_TXN_WRITE && !vtabi_txn_sentinel_is_ambiguous(db);

    if (file && lock > SQLITE_TXN_NONE)
        start_watching(sentinel, file);
}

bool vtabi_txn_sentinel_has_ended(const struct vtabi_txn_sentinel *sentinel, sqlite3 *db)
{
    if (!sentinel->is_set || sentinel->lock <= SQLITE_TXN_NONE)
        return !sentinel->is_set;
    return get_lock(db) < sentinel->lock ||
           (sentinel->lock == SQLITE_TXN_READ && get_data_version(db) != sentinel->version);
}

/* Returns true if the transaction may have begun with BEGIN IMMEDIATE or EXCLUSIVE. These take a
 * write lock on every attached database, so the sentinel cannot tell two such transactions in a row
 * apart. */
bool vtabi_txn_sentinel_is_ambiguous(sqlite3 *db)
{
    return get_lock(db) == SQLITE_TXN_WRITE && sqlite3_txn_state(db, "main") == SQLITE_TXN_WRITE;
}

void vtabi_open_temp_database(sqlite3 *db)
{
    compile_pragma(db, "PRAGMA temp.data_version");
}

bool vtabi_is_immediate_transaction(sqlite3 *db)
{
    if (sqlite3_txn_state(db, "main") != SQLITE_TXN_WRITE)
        return false;
    if (sqlite3_db_readonly(db, "temp") >= 0)
        return sqlite3_txn_state(db, "temp") == SQLITE_TXN_WRITE;

    vtabi_open_temp_database(db); /* PRAGMA temp_store has closed it */
    return true;
}
