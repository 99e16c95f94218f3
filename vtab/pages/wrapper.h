/* The wrapper of SQLite's VFS "unix", through which any connection can open a link. It sends the
 * files of replicated databases to the VFS "ringlet" (dispatch.h), and all others to the original
 * methods. A new default VFS would separate the shared caches of earlier and later connections.
 *
 * This file depends only on the C library, so that `ringlet run` can put it into every process. */
#ifndef VTAB_PAGES_WRAPPER_H
#define VTAB_PAGES_WRAPPER_H

#include <stddef.h>

#include "vtab/pages/dispatch.h"

/* Returns the VFS "ringlet" of the copy of SQLite that contains `vfs`, or NULL after it has
 * reported why the file `name` cannot be opened. Several threads may call it at once. */
typedef struct vtabi_dispatch *vtabi_connect_fn(const sqlite3_vfs *vfs, const char *name);

/* This is set while SQLite itself opens a file on this thread. */
extern _Thread_local bool vtabi_is_opening_file;

/* SQLite defines "unix" as the first of an array, whose others differ only in how they lock. */
enum { VTABI_UNIX_VFS_COUNT = 4 };

/* Replaces five methods of the `count` VFSes at `vfs`, which must all have the same ones. Like the
 * originals, they accept any VFS as their first argument, so a program may borrow them for a VFS of
 * its own. `connect` is called when a file first needs the VFS "ringlet", if `dispatch` is NULL.
 *
 * The caller serializes its calls. Nothing happens if 32 copies of SQLite are wrapped already. */
void vtabi_wrap_vfs(sqlite3_vfs *vfs, size_t count, struct vtabi_dispatch *dispatch,
                    vtabi_connect_fn *connect);

#endif
