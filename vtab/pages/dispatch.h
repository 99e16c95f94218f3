/* The VFS "ringlet", which sends links (link.h) and URLs to the extension, and all other files to
 * SQLite's own VFS. This file depends only on the C library, so that `ringlet run` can register the
 * VFS before it loads the extension. */
#ifndef VTAB_PAGES_DISPATCH_H
#define VTAB_PAGES_DISPATCH_H

#include <sqlite3ext.h>
#include <stdbool.h>

/* The extension's part of the VFS. Any thread may call these functions. */
struct vtabi_replicated_ops {
    /* Implements xOpen. `link` is the text of the file `name` if that is a link, or else NULL. */
    int (*open)(const char *name, const char *link, sqlite3_file *handle, int flags,
                int *out_flags);
    /* Returns true if `name` is SQLite's own string for the journal or the WAL of an open link. */
    bool (*is_journal_of_link)(const char *name);
    /* Serves xSleep inside a busy handler that a replicated file is calling. Returns false for any
     * other sleep. */
    bool (*sleep)(int microseconds);
};

/* Loads the extension into the copy of SQLite that has the routines `api`, or reports why it
 * cannot. Several threads may call it at once. */
typedef void vtabi_load_fn(const sqlite3_api_routines *api);

/* The VFS of one copy of SQLite. It is never freed. Libraries of different releases can share it,
 * so this layout and that of the operations must not change. */
struct vtabi_dispatch {
    sqlite3_vfs base;
    sqlite3_vfs *local;   /* serves local files */
    sqlite3_vfs original; /* a copy of SQLite's VFS, which `local` usually points to */
    const sqlite3_api_routines *api;
    vtabi_load_fn *load;                                   /* set by `ringlet run`, or NULL */
    const struct vtabi_replicated_ops *_Atomic replicated; /* set once, by the extension */
};

/* These lock and unlock the extension's process-wide state. The lock is not recursive. A build of
 * SQLite without threads needs none, and has no routines for mutexes. */
static inline void vtabi_globals_lock(const sqlite3_api_routines *api)
{
    if (api->mutex_alloc)
        api->mutex_enter(api->mutex_alloc(SQLITE_MUTEX_STATIC_VFS2));
}

static inline void vtabi_globals_unlock(const sqlite3_api_routines *api)
{
    if (api->mutex_alloc)
        api->mutex_leave(api->mutex_alloc(SQLITE_MUTEX_STATIC_VFS2));
}

/* Returns true if the name alone shows that the file is not on the disk. */
bool vtabi_dispatch_is_remote(const struct vtabi_dispatch *d, const char *name);
/* Returns true if a file that SQLite's own VFS has opened is a link. */
bool vtabi_is_link(sqlite3_file *file);

/* Registers the VFS in a copy of SQLite, unless it is there already, and sets *out to it.
 * Any thread may call it. Returns an SQLite result code. */
int vtabi_dispatch_register(const sqlite3_api_routines *api, vtabi_load_fn *load,
                            struct vtabi_dispatch **out);

#endif
