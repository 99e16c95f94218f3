/* Write barriers on SQLite's files, and syncs of those files (write_barrier.h). */
#include "vtab/sqlite/write_barrier.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "node/session/sync.h"
#include "vtab/sqlite/value.h"

SQLITE_EXTENSION_INIT3

static const char barrier_kind[] = "write barrier";

/* Returns the open file of the database `schema`, or NULL unless it is on a local disk. */
static sqlite3_file *find_permanent_file(sqlite3 *db, const char *schema)
{
    sqlite3_file *file = vtabi_get_path(db, schema) ? vtabi_get_file(db, schema) : NULL;
    return file && file->pMethods ? file : NULL;
}

void vtabi_write_barrier_clear(struct vtabi_write_barrier *barrier)
{
    while (barrier->count)
        vtabi_layer_remove(&barrier->files[--barrier->count].layer);
}

/* Gives all files their original methods back, and returns the result of the callback. */
static bool pass_barrier(sqlite3_file *file)
{
    struct vtabi_write_barrier *barrier =
        ((const struct vtabi_watched_file *)vtabi_layer_find(file, barrier_kind))->barrier;
    vtabi_write_barrier_clear(barrier);
    return barrier->before_write(barrier->arg);
}

static int write_after_barrier(sqlite3_file *file, const void *data, int len, sqlite3_int64 offset)
{
    return pass_barrier(file) ? file->pMethods->xWrite(file, data, len, offset)
                              : SQLITE_IOERR_FSYNC;
}

static int sync_after_barrier(sqlite3_file *file, int flags)
{
    return pass_barrier(file) ? file->pMethods->xSync(file, flags) : SQLITE_IOERR_FSYNC;
}

/* Adds a file to the barrier. Returns false if that is not possible. */
static bool watch_file(struct vtabi_write_barrier *barrier, sqlite3_file *file)
{
    if (!file || barrier->count == BASE_COUNT(barrier->files))
        return false;

    /* A rollback journal that is closed or in memory cannot commit anything before the database
     * file is written. SQLite recognizes one in memory by the address of its methods, which lack
     * xFileControl, so they must stay. */
    if (!file->pMethods || !file->pMethods->xFileControl)
        return true;

    struct vtabi_watched_file *watched = &barrier->files[barrier->count];
    if (!vtabi_layer_add(&watched->layer, file, barrier_kind))
        return false;
    watched->layer.methods.xWrite = write_after_barrier;
    watched->layer.methods.xSync = sync_after_barrier;
    watched->barrier = barrier;
    barrier->count++;
    return true;
}

bool vtabi_write_barrier_set(struct vtabi_write_barrier *barrier, sqlite3 *db)
{
    bool is_complete = true;
    const char *schema = "main";
    vtabi_write_barrier_clear(barrier);

    for (int next = 2; is_complete && schema; schema = vtabi_get_schema_name(db, next++)) {
        const char *name = next > 2 ? schema : NULL; /* NULL names main without a search */
        sqlite3_file *journal = NULL, *file = sqlite3_txn_state(db, schema) == SQLITE_TXN_WRITE
                                                  ? find_permanent_file(db, name)
                                                  : NULL;
        if (!file)
            continue;
        (void)sqlite3_file_control(db, name, SQLITE_FCNTL_JOURNAL_POINTER, &journal);
        is_complete = watch_file(barrier, file) && watch_file(barrier, journal);
    }

    if (!is_complete)
        vtabi_write_barrier_clear(barrier);
    return is_complete;
}

int vtabi_sync_database(sqlite3 *db, const char *schema, struct base_err *err)
{
    sqlite3_file *file = find_permanent_file(db, schema);
    if (!file)
        return BASE_OK;

    const char *path = sqlite3_db_filename(db, schema), *slash = strrchr(path, '/');
    BASE_TRY(node_sync_path(sqlite3_filename_wal(path), err));
    const int code = file->pMethods->xSync(file, SQLITE_SYNC_NORMAL);
    if (code != SQLITE_OK)
        return base_err_set(err, BASE_E_IO, "sync %s: %s", path, sqlite3_errstr(code));

    /* With a rollback journal, the commit is the truncation, overwriting or removal of that. */
    char directory[PATH_MAX];
    snprintf(directory, sizeof directory, "%.*s.", slash ? (int)(slash - path) + 1 : 0, path);
    BASE_TRY(node_sync_path(sqlite3_filename_journal(path), err));
    return node_sync_path(directory, err);
}
