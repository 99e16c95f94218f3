/* The VFS (vfs.h). dispatch.c sends it the files of replicated databases. */
#include <stdatomic.h>

#include "vtab/pages/link.h"
#include "vtab/pages/pages_private.h"
#include "vtab/pages/wrapper.h"

/* These are set before the first file is opened. */
static struct vtabi_dispatch *_Atomic dispatch;
static vtabi_resolve_fn *_Atomic resolver;

/* The files that have been opened through links. vtabi_globals_lock() protects the list. */
static struct vtabi_file *_Atomic open_links;
static atomic_bool has_opened_link;

void vtabi_vfs_log(int code, const char *message)
{
    sqlite3_log(code, "ringlet: %s", message);
    if (dispatch->load)
        fprintf(stderr, "ringlet: %s\n", message);
}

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

    sqlite3_vfs *local_vfs = dispatch->local;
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

/* Links. */

/* Another connection may have a local file of the same path open, so addresses are compared. */
static bool is_journal_of_link(const char *name)
{
    if (!open_links)
        return false;

    vtabi_globals_lock(sqlite3_api);
    const struct vtabi_file *file = open_links;
    while (file && name != sqlite3_filename_journal(file->path) &&
           name != sqlite3_filename_wal(file->path))
        file = file->next_link;
    vtabi_globals_unlock(sqlite3_api);
    return file != NULL;
}

/* Returns the name by which the rest of the extension knows a link: its URL, with its own options
 * and those of the URI `path`. Returns NULL if there is no memory. */
static const char *create_name(const char *path, const struct vtab_link_file *link)
{
    struct vtab_link_options options;
    const char *key;
    int count = 0;
    vtab_link_split(link, &options);
    while (sqlite3_uri_key(path, count))
        count++;

    const char **pairs = calloc((size_t)count + 3, 2 * sizeof *pairs), **end = pairs;
    if (!pairs)
        return NULL;
    for (int i = 0; (key = sqlite3_uri_key(path, i)); i++)
        *end++ = key, *end++ = sqlite3_uri_parameter(path, key);
    if (options.skips_durability_check)
        *end++ = "durability", *end++ = "unchecked";
    if (options.declines_leases)
        *end++ = "leases", *end++ = "off";
    if (options.commit[0])
        *end++ = "commit", *end++ = options.commit;

    const char *name = sqlite3_create_filename(options.url, "", "", (int)(end - pairs) / 2, pairs);
    free(pairs);
    return name;
}

/* SQLite without Ringlet would apply such a file, and so turn the link into a local database. */
static void refuse_old_journal(struct vtabi_file *file, const char *name)
{
    int exists = 0;
    dispatch->local->xAccess(dispatch->local, name, SQLITE_ACCESS_EXISTS, &exists);
    if (exists)
        base_err_set(&file->link_error, BASE_E_INVALID,
                     "%s belongs to an earlier database of this name; move it elsewhere", name);
}

bool vtabi_vfs_serves_links(void)
{
    return has_opened_link || dispatch->load;
}

int vtabi_vfs_add_link(struct vtabi_file *file, const char *text)
{
    struct vtab_link_file link = {0};
    if (vtab_link_parse(text, &link, &file->link_error) == BASE_OK && link.is_moving)
        base_err_set(&file->link_error, BASE_E_INVALID,
                     "the move to %s has not finished; repeat `ringlet db move`", link.url);
    refuse_old_journal(file, sqlite3_filename_journal(file->path));
    refuse_old_journal(file, sqlite3_filename_wal(file->path));
    has_opened_link = true;

    /* A process that cannot write the directory cannot remove the link either. */
    if (!file->link_error.code)
        (void)!vtab_link_mark(file->path, NULL);

    if (!(file->name = create_name(file->path, &link)))
        return SQLITE_NOMEM;

    vtabi_globals_lock(sqlite3_api);
    file->next_link = open_links;
    open_links = file;
    vtabi_globals_unlock(sqlite3_api);
    return SQLITE_OK;
}

void vtabi_vfs_remove_link(struct vtabi_file *file)
{
    vtabi_globals_lock(sqlite3_api);
    struct vtabi_file *_Atomic *at = &open_links;
    while (*at != file)
        at = &(*at)->next_link;
    *at = file->next_link;
    vtabi_globals_unlock(sqlite3_api);

    sqlite3_free_filename((char *)(uintptr_t)file->name);
}

/* Opening. */

/* A super-journal is named after the main database, so it cannot be a file. SQLite would still put
 * that name into the journals of attached files, and after a crash would take its absence as proof
 * that their half-written transaction was complete. An empty name makes each file recover by
 * itself, as in WAL mode.
 *
 * This is the only write to a string of SQLite's, and no state of our own can replace it. SQLite
 * copies the name from this buffer into journals that another VFS may have opened, and the process
 * that recovers them may not have Ringlet at all. No file control declines a super-journal. The
 * pragmas that avoid one belong to the application, and do not help once it writes two local files.
 *
 * The write is safe because vdbeCommit() allocates the buffer for this commit, and shares it with
 * no other thread. test_an_attached_file_recovers_from_a_crash_in_the_commit in
 * tests/proc/database_test fails if SQLite stops reading the name from it. */
static void open_super_journal(const char *name, sqlite3_file *handle)
{
    *(char *)(uintptr_t)name = '\0';
    vtabi_journal_open(NULL, (struct vtabi_journal *)handle);
}

static int open_file(const char *name, const char *link, sqlite3_file *handle, int flags,
                     int *out_flags)
{
    if (out_flags)
        *out_flags = flags;

    if (flags & SQLITE_OPEN_MAIN_DB) {
        struct vtabi_file_handle *database = (void *)handle;
        BASE_TRY(vtabi_file_open(name, link, flags, database));
        if (out_flags && database->file->is_past)
            *out_flags = (flags & ~SQLITE_OPEN_READWRITE) | SQLITE_OPEN_READONLY;
    } else if (flags & SQLITE_OPEN_MAIN_JOURNAL) {
        const struct vtabi_file_handle *database = (void *)sqlite3_database_file_object(name);
        vtabi_journal_open(database->file, (struct vtabi_journal *)handle);
    } else if ((flags & SQLITE_OPEN_SUPER_JOURNAL) && (flags & SQLITE_OPEN_CREATE)) {
        open_super_journal(name, handle);
    }
    return handle->pMethods ? SQLITE_OK : SQLITE_CANTOPEN;
}

int vtabi_vfs_register(vtabi_resolve_fn *resolve_attached)
{
    static const struct vtabi_replicated_ops ops = {open_file, is_journal_of_link,
                                                    vtabi_file_sleep};
    struct vtabi_dispatch *registered;
    BASE_TRY(vtabi_dispatch_register(sqlite3_api, NULL, &registered));
    dispatch = registered;
    resolver = resolve_attached;

    /* Another copy of this library may serve the VFS already, and `ringlet run` may have replaced
     * the methods. */
    vtabi_globals_lock(sqlite3_api);
    sqlite3_vfs *builtin = sqlite3_vfs_find("unix");
    const bool has_variants =
        builtin && sqlite3_vfs_find("unix-excl") == builtin + VTABI_UNIX_VFS_COUNT - 1;
    const struct vtabi_replicated_ops *none = NULL;
    if (atomic_compare_exchange_strong(&registered->replicated, &none, &ops) && builtin &&
        !registered->load)
        vtabi_wrap_vfs(builtin, has_variants ? VTABI_UNIX_VFS_COUNT : 1, registered, NULL);
    vtabi_globals_unlock(sqlite3_api);
    return SQLITE_OK;
}
