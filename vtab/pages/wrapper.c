/* The wrapper of the VFS "unix" (wrapper.h).
 *
 * 1. No method reads its argument `vfs`, which may be a borrower with a pAppData of its own. Each
 *    copy of SQLite therefore gets methods of its own, which know their wrapper.
 * 2. The original methods receive that argument unchanged.
 * 3. The dispatcher's VFS for local files may be a copy of a wrapped one. Its calls are never sent
 *    back to it. */
#include "vtab/pages/wrapper.h"

#include <stdint.h>
#include <sys/mman.h>

#include "vtab/pages/link.h"

enum { WRAPPERS_MAX = 32 };

static struct wrapper {
    sqlite3_vfs *vfs; /* NULL if the wrapper is unused */
    sqlite3_vfs original;
    struct vtabi_dispatch *_Atomic dispatch;
    vtabi_connect_fn *connect;
} wrappers[WRAPPERS_MAX];

static bool is_cluster_url(const char *name)
{
    return strstr(name, "http://") == name || strstr(name, "https://") == name ||
           strstr(name, "cassandra://") == name;
}

/* Returns the dispatcher if the name alone shows that the file is not on the disk, or else NULL. */
static sqlite3_vfs *find_remote_vfs(const struct wrapper *w, const char *name)
{
    struct vtabi_dispatch *d = w->dispatch;
    return d && name && vtabi_dispatch_is_remote(d, name) ? &d->base : NULL;
}

_Thread_local bool vtabi_is_opening_file;

static int open_local(const struct wrapper *w, sqlite3_vfs *vfs, const char *name,
                      sqlite3_file *file, int flags, int *out_flags)
{
    vtabi_is_opening_file = true;
    const int code = w->original.xOpen(vfs, name, file, flags, out_flags);
    vtabi_is_opening_file = false;
    return code;
}

static int open_file(struct wrapper *w, sqlite3_vfs *vfs, const char *name, sqlite3_file *file,
                     int flags, int *out_flags)
{
    const bool is_database = name && (flags & SQLITE_OPEN_MAIN_DB);
    const bool is_known = is_database && (is_cluster_url(name) || vtab_link_is_marked(name));
    if (!is_known && !find_remote_vfs(w, name)) {
        const int code = open_local(w, vfs, name, file, flags, out_flags);
        if (code != SQLITE_OK || !is_database || !vtabi_is_link(file))
            return code;
        file->pMethods->xClose(file);
    }

    file->pMethods = NULL;
    struct vtabi_dispatch *d = w->dispatch ? w->dispatch : w->connect(w->vfs, name);
    if (!d)
        return SQLITE_CANTOPEN;

    w->dispatch = d;
    if (vfs == &d->original)
        return open_local(w, vfs, name, file, flags, out_flags);
    return d->base.xOpen(&d->base, name, file, flags, out_flags);
}

static int delete_file(struct wrapper *w, sqlite3_vfs *vfs, const char *name, int syncs_directory)
{
    sqlite3_vfs *remote = find_remote_vfs(w, name);
    return remote ? remote->xDelete(remote, name, syncs_directory)
                  : w->original.xDelete(vfs, name, syncs_directory);
}

static int access_file(struct wrapper *w, sqlite3_vfs *vfs, const char *name, int flags,
                       int *result)
{
    sqlite3_vfs *remote = find_remote_vfs(w, name);
    return remote ? remote->xAccess(remote, name, flags, result)
                  : w->original.xAccess(vfs, name, flags, result);
}

/* A program that opens a link through a symbolic link could replace the latter, so that gets a mark
 * too. It lasts as long as the mark of the link. */
static void mark_symbolic_link(const char *name, const char *target)
{
    char mark[PATH_MAX], target_mark[PATH_MAX];
    if (vtab_link_get_mark(name, mark) && vtab_link_get_mark(target, target_mark))
        (void)!symlink(target_mark, mark);
}

/* A URL stays as it is, so that the error can say how to open it. */
static int get_full_name(struct wrapper *w, sqlite3_vfs *vfs, const char *name, int size, char *out)
{
    if (is_cluster_url(name))
        return snprintf(out, (size_t)size, "%s", name) < size ? SQLITE_OK : SQLITE_CANTOPEN;

    const int code = w->original.xFullPathname(vfs, name, size, out);
    if (code == SQLITE_OK_SYMLINK && vtab_link_is_marked(out))
        mark_symbolic_link(name, out);
    return code;
}

static int sleep_for(struct wrapper *w, sqlite3_vfs *vfs, int microseconds)
{
    const struct vtabi_dispatch *d = w->dispatch;
    if (d && d->replicated && d->replicated->sleep(microseconds))
        return microseconds;
    return w->original.xSleep(vfs, microseconds);
}

/* The methods of each wrapper. The numbers are octal. */
/* clang-format off */
#define DEFINE_METHODS(n)                                                                          \
    static int open_##n(sqlite3_vfs *vfs, const char *name, sqlite3_file *f, int flags, int *out)  \
        { return open_file(&wrappers[n], vfs, name, f, flags, out); }                              \
    static int delete_##n(sqlite3_vfs *vfs, const char *name, int syncs)                           \
        { return delete_file(&wrappers[n], vfs, name, syncs); }                                    \
    static int access_##n(sqlite3_vfs *vfs, const char *name, int flags, int *result)              \
        { return access_file(&wrappers[n], vfs, name, flags, result); }                            \
    static int name_##n(sqlite3_vfs *vfs, const char *name, int size, char *out)                   \
        { return get_full_name(&wrappers[n], vfs, name, size, out); }                              \
    static int sleep_##n(sqlite3_vfs *vfs, int us) { return sleep_for(&wrappers[n], vfs, us); }
#define INSTALL_METHODS(n)                                                                         \
    if (w == &wrappers[n])                                                                         \
        vfs->xDelete = delete_##n, vfs->xAccess = access_##n, vfs->xFullPathname = name_##n,       \
        vfs->xSleep = sleep_##n, vfs->xOpen = open_##n;
#define FOR_EIGHT(X, n) X(n##0) X(n##1) X(n##2) X(n##3) X(n##4) X(n##5) X(n##6) X(n##7)
#define FOR_EACH_WRAPPER(X) FOR_EIGHT(X, 00) FOR_EIGHT(X, 01) FOR_EIGHT(X, 02) FOR_EIGHT(X, 03)
FOR_EACH_WRAPPER(DEFINE_METHODS)
/* clang-format on */

/* A library that has been unloaded leaves its wrapper behind. It may be loaded again at the same
 * address. */
static bool is_free(const struct wrapper *w, const sqlite3_vfs *vfs)
{
    const uintptr_t page = (uintptr_t)w->vfs & -(uintptr_t)sysconf(_SC_PAGESIZE);
    return !w->vfs || w->vfs == vfs || msync((void *)page, 1, MS_ASYNC) != 0;
}

void vtabi_wrap_vfs(sqlite3_vfs *vfs, size_t count, struct vtabi_dispatch *dispatch,
                    vtabi_connect_fn *connect)
{
    struct wrapper *w = wrappers;
    while (!is_free(w, vfs))
        if (++w == wrappers + WRAPPERS_MAX)
            return;

    /* A thread that still calls an old method gets the same result for a local file. */
    *w = (struct wrapper){vfs, *vfs, dispatch, connect};
    for (; count > 0; count--, vfs++) {
        FOR_EACH_WRAPPER(INSTALL_METHODS)
    }
}
