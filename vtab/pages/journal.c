/* The rollback journal of a replicated database. It is private and never durable, because a crash
 * leaves nothing to roll back. SQLite needs it for savepoints, and to restore its page cache. */
#include "vtab/pages/pages_private.h"
#include "vtab/sqlite/statement.h"

static int journal_read(sqlite3_file *handle, void *out, int len, sqlite3_int64 offset)
{
    struct vtabi_journal *journal = (struct vtabi_journal *)handle;
    struct base_err err;
    base_err_clear(&err);
    if ((uint64_t)(offset + len) > journal->size) {
        memset(out, 0, (size_t)len);
        return SQLITE_IOERR_SHORT_READ;
    }

    const int rc =
        pages_scratch_read(&journal->file->journal, (uint64_t)offset, out, (size_t)len, &err);
    return vtabi_file_report(journal->file, rc, &err);
}

/* The rollback of a local file deletes the super-journal, because it finds no other journal on the
 * disk. If this journal named it, SQLite would then take the transaction as committed, and keep its
 * pages. SQLite ignores a name that is not followed by the magic number. */
static bool ends_super_journal_record(const void *data, int len)
{
    static const uint8_t magic[] = {0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7};
    return len == sizeof magic && memcmp(data, magic, sizeof magic) == 0;
}

static int journal_write(sqlite3_file *handle, const void *data, int len, sqlite3_int64 offset)
{
    struct vtabi_journal *journal = (struct vtabi_journal *)handle;
    struct base_err err;
    base_err_clear(&err);
    if (!journal->file)
        return SQLITE_OK;

    /* The CREATE VIRTUAL TABLE of a partitioned table undoes its own changes of this file, so its
     * writes must not count for vtabi_file_has_changes(). Only the statement's first words identify
     * them. SQLite writes sqlite_schema before it calls xCreate, and tells a VFS nothing of where a
     * statement begins. Its count of changed rows misses blob I/O and REINDEX, and its hooks belong
     * to the application. Any other CREATE VIRTUAL TABLE still counts, by the schema cookie. */
    if (journal->size == 0 || journal->file->is_only_creating)
        journal->file->is_only_creating = vtabi_is_running(*journal->file->db, "CREATE VIRTUAL");

    if (ends_super_journal_record(data, len))
        return SQLITE_OK;

    const int rc =
        pages_scratch_write(&journal->file->journal, (uint64_t)offset, data, (size_t)len, &err);
    if (rc == BASE_OK && (uint64_t)(offset + len) > journal->size)
        journal->size = (uint64_t)(offset + len);
    return vtabi_file_report(journal->file, rc, &err);
}

static int journal_truncate(sqlite3_file *handle, sqlite3_int64 size)
{
    struct vtabi_journal *journal = (struct vtabi_journal *)handle;
    journal->size = (uint64_t)size;
    if (size == 0 && journal->file)
        pages_scratch_clear(&journal->file->journal);
    return SQLITE_OK;
}

static int journal_close(sqlite3_file *handle)
{
    return journal_truncate(handle, 0);
}

static int journal_get_size(sqlite3_file *handle, sqlite3_int64 *size)
{
    *size = (sqlite3_int64)((struct vtabi_journal *)handle)->size;
    return SQLITE_OK;
}

static int journal_control(sqlite3_file *handle, int operation, void *arg)
{
    (void)handle, (void)operation, (void)arg;
    return SQLITE_NOTFOUND;
}

void vtabi_journal_open(struct vtabi_file *file, struct vtabi_journal *journal)
{
    static const sqlite3_io_methods methods = {
        .iVersion = 1,
        .xClose = journal_close,
        .xRead = journal_read,
        .xWrite = journal_write,
        .xTruncate = journal_truncate,
        .xSync = vtabi_file_skip_sync,
        .xFileSize = journal_get_size,
        .xFileControl = journal_control,
        .xSectorSize = vtabi_file_get_sector_size,
        .xDeviceCharacteristics = vtabi_file_get_characteristics,
    };

    *journal = (struct vtabi_journal){.base.pMethods = &methods, .file = file};
    if (file)
        file->journal = (struct pages_scratch){.host = pages_client_get_host(file->client),
                                               .memory_blocks = pages_default_limits.memory_blocks};
}
