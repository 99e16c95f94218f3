/* Which files a transaction has changed (changed_files.h). */
#include "vtab/sqlite/changed_files.h"

#include "base/c_locale.h"
#include "base/checksum.h"
#include "vtab/sqlite/peek.h"
#include "vtab/sqlite/statement.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

int64_t vtabi_read_pragma(sqlite3 *db, const char *schema, const char *name)
{
    sqlite3_stmt *pragma;
    const bool has_row = vtabi_prepare(db, &pragma, NULL, "PRAGMA \"%w\".%s", schema, name) == 0 &&
                         sqlite3_step(pragma) == SQLITE_ROW;
    const int64_t value = has_row ? sqlite3_column_int64(pragma, 0) : -1;
    sqlite3_finalize(pragma);
    return value;
}

bool vtabi_is_polling(sqlite3 *db, const char *pragma)
{
    if (sqlite3_stricmp(pragma, "data_version") != 0)
        return false;

    bool has_caller = false;
    for (sqlite3_stmt *s = NULL; (s = sqlite3_next_stmt(db, s));) {
        const char *sql = sqlite3_stmt_busy(s) ? sqlite3_sql(s) : NULL;
        if (sql && base_strcasestr(sql, "pragma_data_version"))
            return true;
        has_caller |= sql != NULL;
    }
    return !has_caller;
}

static bool is_locked_file(sqlite3 *db, const char *schema)
{
    return sqlite3_txn_state(db, schema) == SQLITE_TXN_WRITE && vtabi_get_path(db, schema);
}

/* A WAL is always open, and a rollback journal from the first change on. */
static bool has_open_journal(sqlite3 *db, const char *schema)
{
    sqlite3_file *journal = NULL;
    (void)sqlite3_file_control(db, schema, SQLITE_FCNTL_JOURNAL_POINTER, &journal);
    return journal && journal->pMethods;
}

static bool has_journal_mode(sqlite3 *db, const char *schema, const char *mode)
{
    return vtabi_pragma_contains(db, schema, "journal_mode", 0, mode);
}

static uint64_t mix(uint64_t hash, int64_t value)
{
    return base_checksum_seeded(&value, sizeof value, hash);
}

static int count_spills(sqlite3 *db)
{
    int count = 0, unused;
    (void)sqlite3_db_status(db, SQLITE_DBSTATUS_CACHE_SPILL, &count, &unused, 0);
    return count;
}

/* In WAL mode, flushing the cache shows every changed page that is not in use. The first page is
 * always in use, and so are those of running statements. */
bool vtabi_may_have_changed_files(sqlite3 *db, uint64_t ordinary_rows, uint64_t *signs)
{
    const char *schema;
    uint64_t hash = 0;
    for (int i = 0; (schema = vtabi_get_schema_name(db, i)); i++) {
        if (!is_locked_file(db, schema))
            continue;

        const bool is_open = has_open_journal(db, schema);
        if (!is_open && !has_journal_mode(db, schema, "off"))
            continue;
        if (!is_open || !has_journal_mode(db, schema, "wal"))
            return true;

        hash = mix(hash, vtabi_read_pragma(db, schema, "schema_version"));
        hash = mix(hash, vtabi_read_pragma(db, schema, "user_version"));
        hash = mix(hash, vtabi_read_pragma(db, schema, "application_id"));
        if (vtabi_running_statement_count(db) > 1 || !vtabi_read_pragma(db, schema, "cache_spill"))
            hash = mix(hash, (int64_t)ordinary_rows);
    }
    if (!hash)
        return false;

    const int spills = count_spills(db);
    const bool has_flushed = sqlite3_db_cacheflush(db) != SQLITE_OK || count_spills(db) != spills;
    const uint64_t before = *signs;
    *signs = mix(hash, count_spills(db));
    return has_flushed || *signs != before;
}

bool vtabi_has_changed_file(sqlite3 *db, const char *schema)
{
    if (!is_locked_file(db, schema) ||
        (!has_open_journal(db, schema) && !has_journal_mode(db, schema, "off")))
        return false;

    sqlite3_stmt *pragma;
    const char *other = has_journal_mode(db, schema, "wal") ? "delete" : "wal";
    const bool is_refused =
        vtabi_prepare(db, &pragma, NULL, "PRAGMA \"%w\".journal_mode = %s", schema, other) == 0 &&
        sqlite3_step(pragma) == SQLITE_ERROR;
    sqlite3_finalize(pragma);
    return !is_refused;
}
