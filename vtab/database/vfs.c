/* The VFS (vfs.h). It is a copy of the default VFS that intercepts the names which are URLs. */
#include "node/client.h"
#include "vtab/database/database_private.h"

/* These are set once, before the VFS is registered. */
static sqlite3_vfs *local_vfs;
static vtabi_resolve_fn *resolver;

vtabi_resolve_fn *vtabi_vfs_get_resolver(void)
{
    return resolver;
}

/* Temporary files. */

struct temporary {
    struct base_file base;
    sqlite3_file file; /* the default VFS's larger struct begins here */
};

static sqlite3_file *get_temporary(struct base_file *base)
{
    return &BASE_CONTAINER(base, struct temporary, base)->file;
}

static int check_temporary(int code, struct base_err *err)
{
    if (code == SQLITE_OK || code == SQLITE_IOERR_SHORT_READ)
        return BASE_OK;

    return base_err_set(err, code == SQLITE_FULL ? BASE_E_NOSPACE : BASE_E_IO,
                        "cannot keep a large transaction in a temporary file: %s; set "
                        "SQLITE_TMPDIR to a directory with enough space",
                        sqlite3_errstr(code));
}

static int read_temporary(struct base_file *base, uint64_t offset, void *out, size_t len,
                          size_t *got, struct base_err *err)
{
    sqlite3_file *file = get_temporary(base);
    *got = len; /* SQLite fills a short read with zeros */
    return check_temporary(file->pMethods->xRead(file, out, (int)len, (sqlite3_int64)offset), err);
}

static int write_temporary(struct base_file *base, uint64_t offset, const void *data, size_t len,
                           struct base_err *err)
{
    sqlite3_file *file = get_temporary(base);
    return check_temporary(file->pMethods->xWrite(file, data, (int)len, (sqlite3_int64)offset),
                           err);
}

static void close_temporary(struct base_file *base)
{
    sqlite3_file *file = get_temporary(base);
    if (file->pMethods)
        file->pMethods->xClose(file);
    free(base);
}

int vtabi_vfs_open_temporary(struct base_file **out, struct base_err *err)
{
    static const struct base_file_ops ops = {
        .read = read_temporary, .write = write_temporary, .close = close_temporary};
    const int flags = SQLITE_OPEN_TEMP_JOURNAL | SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE |
                      SQLITE_OPEN_EXCLUSIVE | SQLITE_OPEN_DELETEONCLOSE;

    struct temporary *temporary = calloc(1, sizeof *temporary + (size_t)local_vfs->szOsFile);
    if (!temporary)
        return base_err_no_memory(err, NULL);
    temporary->base.ops = &ops;

    const int code = local_vfs->xOpen(local_vfs, NULL, &temporary->file, flags, NULL);
    if (code == SQLITE_OK)
        *out = &temporary->base;
    else
        close_temporary(&temporary->base);
    return check_temporary(code, err);
}

/* The methods. */

/* Returns true for the name of a replicated database, or of one of its journals. */
static bool is_replicated(const char *name)
{
    return name && node_is_url(base_slice_str(name));
}

/* A super-journal is named after the main database, so it cannot be a file. SQLite would still put
 * that name into the journals of attached files, and after a crash would take its absence as proof
 * that their half-written transaction was complete. An empty name makes each file recover by
 * itself, as in WAL mode. The name is in a heap buffer that SQLite has allocated for this
 * commit. */
static void open_super_journal(const char *name, sqlite3_file *handle)
{
    *(char *)(uintptr_t)name = '\0';
    vtabi_journal_open(NULL, (struct vtabi_journal *)handle);
}

static int vfs_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *handle, int flags,
                    int *out_flags)
{
    (void)vfs;
    handle->pMethods = NULL;

    if (!is_replicated(name)) {
        /* A URI such as file:shop?vfs=ringlet must not quietly create a local database. */
        if (name && (flags & SQLITE_OPEN_MAIN_DB) &&
            sqlite3_stricmp(sqlite3_uri_parameter(name, "vfs"), "ringlet") == 0)
            return vtabi_refuse_open("vfs=ringlet needs a keyspace's URL, as in "
                                     "file:http://10.0.0.1:7000/shop?vfs=ringlet");
        return local_vfs->xOpen(local_vfs, name, handle, flags, out_flags);
    }

    if (out_flags)
        *out_flags = flags;
    if (flags & SQLITE_OPEN_MAIN_DB)
        return vtabi_file_open(name, flags, (struct vtabi_file_handle *)handle);

    if (flags & SQLITE_OPEN_MAIN_JOURNAL) {
        const struct vtabi_file_handle *database = (void *)sqlite3_database_file_object(name);
        vtabi_journal_open(database->file, (struct vtabi_journal *)handle);
    } else if ((flags & SQLITE_OPEN_SUPER_JOURNAL) && (flags & SQLITE_OPEN_CREATE)) {
        open_super_journal(name, handle);
    }
    return handle->pMethods ? SQLITE_OK : SQLITE_CANTOPEN;
}

static int vfs_delete(sqlite3_vfs *vfs, const char *name, int syncs_directory)
{
    (void)vfs;
    if (!name[0] || is_replicated(name))
        return SQLITE_OK;
    return local_vfs->xDelete(local_vfs, name, syncs_directory);
}

/* No journal of a replicated database outlives its transaction. */
static int vfs_access(sqlite3_vfs *vfs, const char *name, int flags, int *result)
{
    (void)vfs;
    *result = 0;
    if (is_replicated(name))
        return SQLITE_OK;
    return local_vfs->xAccess(local_vfs, name, flags, result);
}

static int vfs_get_full_name(sqlite3_vfs *vfs, const char *name, int size, char *out)
{
    (void)vfs;
    if (!is_replicated(name))
        return local_vfs->xFullPathname(local_vfs, name, local_vfs->mxPathname + 1, out);
    return snprintf(out, (size_t)size, "%s", name) < size ? SQLITE_OK : SQLITE_CANTOPEN;
}

static int vfs_sleep(sqlite3_vfs *vfs, int microseconds)
{
    (void)vfs;
    if (vtabi_file_sleep(microseconds))
        return microseconds;
    return local_vfs->xSleep(local_vfs, microseconds);
}

int vtabi_vfs_register(vtabi_resolve_fn *resolve_attached)
{
    static sqlite3_vfs vfs;
    sqlite3_mutex *mutex = sqlite3_mutex_alloc(SQLITE_MUTEX_STATIC_VFS2);
    sqlite3_mutex_enter(mutex);

    if (!local_vfs) {
        resolver = resolve_attached;
        local_vfs = sqlite3_vfs_find(NULL);
        vfs = *local_vfs;
        vfs.zName = "ringlet";
        vfs.szOsFile += (int)sizeof(struct vtabi_journal);
        vfs.mxPathname += NODE_LOCATION_URL_SIZE;
        vfs.xOpen = vfs_open;
        vfs.xDelete = vfs_delete;
        vfs.xAccess = vfs_access;
        vfs.xFullPathname = vfs_get_full_name;
        vfs.xSleep = vfs_sleep;
    }

    const int code = sqlite3_vfs_find(vfs.zName) ? SQLITE_OK : sqlite3_vfs_register(&vfs, 0);
    sqlite3_mutex_leave(mutex);
    return code;
}
