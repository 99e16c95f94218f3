/* The routines of SQLite that are newer than 3.38, and their substitutes (versions.h). The
 * build requires the headers of version 3.40 or later. */
#include "vtab/sqlite/versions.h"

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/assert.h"

SQLITE_EXTENSION_INIT3

/* The beginning of a connection in SQLite 3.38. Ringlet reads this private layout in no
 * other version: later ones have sqlite3_db_name(), and the
 * extension refuses earlier ones. Version 3.38 has no routine that lists the databases, and PRAGMA
 * database_list cannot run inside a VFS. That series has ended, so its layout will not change, and
 * tests/preload/oldest_sqlite runs on it. */
struct connection_3_38 {
    void *vfs, *statements, *default_collation, *mutex;
    struct {
        const char *name;
        void *btree, *settings, *schema;
    } * databases;
    int database_count;
};

static bool is_version_3_38(void)
{
    return sqlite3_libversion_number() / 1000 == 3038;
}

const char *vtabi_get_schema_name(sqlite3 *db, int i)
{
    if (!is_version_3_38())
        return sqlite3_db_name(db, i);

    const struct connection_3_38 *connection = (const void *)db;
    BASE_ASSERT(connection->mutex == sqlite3_db_mutex(db));
    return i < connection->database_count ? connection->databases[i].name : NULL;
}

int vtabi_is_interrupted(sqlite3 *db)
{
#if SQLITE_VERSION_NUMBER >= 3041000
    if (sqlite3_libversion_number() >= 3041000)
        return sqlite3_is_interrupted(db) != 0;
#endif
    (void)db;
    return -1;
}

/* A shared cache has one sqlite3_file, which is never opened for a database in memory, so the
 * zeroed space of its VFS can hold the number. A file of the VFS "memdb" has a pointer to the
 * shared contents there. */
sqlite3_uint64 vtabi_identify_memory(sqlite3 *db, sqlite3_uint64 fresh)
{
    sqlite3_file *file = NULL;
    sqlite3_vfs *vfs = NULL;
    uintptr_t key = 0;
    (void)sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, &file);
    (void)sqlite3_file_control(db, "main", SQLITE_FCNTL_VFS_POINTER, &vfs);
    if (!file || !vfs || (size_t)vfs->szOsFile < sizeof *file + sizeof key ||
        (file->pMethods && strcmp(vfs->zName, "memdb") != 0))
        return fresh;

    atomic_uintptr_t *space = (atomic_uintptr_t *)(file + 1);
    return atomic_compare_exchange_strong(space, &key, (uintptr_t)fresh) ? (uintptr_t)fresh : key;
}

/* Replaces the database `schema` with an empty file of the VFS "memdb". Returns true on success. */
static bool deserialize(sqlite3 *db, const char *schema)
{
    const unsigned flags = SQLITE_DESERIALIZE_FREEONCLOSE | SQLITE_DESERIALIZE_RESIZEABLE;
    return !is_version_3_38() && sqlite3_api->deserialize &&
           sqlite3_deserialize(db, schema, NULL, 0, 0, flags) == SQLITE_OK;
}

static int attach(sqlite3 *db, const char *path, const char *schema)
{
    char sql[256];
    sqlite3_snprintf(sizeof sql, sql, "ATTACH %Q AS \"%w\"", path, schema);
    return sqlite3_exec(db, sql, NULL, NULL, NULL);
}

int vtabi_attach_memory_file(sqlite3 *db, const char *schema, sqlite3_file **out)
{
    /* In SQLite 3.38 our VFS provides the file. A shared cache would join equal paths. */
    char path[96];
    sqlite3_snprintf(sizeof path, path, VTABI_MEMORY_PREFIX "%p-%s", (void *)db, schema);
    int code = is_version_3_38() ? attach(db, path, schema) : SQLITE_CANTOPEN;
    bool has_file = code == SQLITE_OK;

    if (code == SQLITE_CANTOPEN) {
        code = attach(db, ":memory:", schema);
        has_file = code == SQLITE_OK && deserialize(db, schema);
    }

    *out = NULL;
    return has_file ? sqlite3_file_control(db, schema, SQLITE_FCNTL_FILE_POINTER, out) : code;
}
