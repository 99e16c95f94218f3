/* Finds two public structures of SQLite in a loaded program or shared library, without the help of
 * symbols. A search only reads memory and runs none of the object's code. Any thread may call these
 * functions, and their results are valid while the object is loaded. */
#ifndef RUN_SEARCH_H
#define RUN_SEARCH_H

#include <link.h>
#include <sqlite3ext.h>
#include <stdbool.h>
#include <stdint.h>

/* Returns true if the `size` bytes at `address` lie in one readable segment of `object` that also
 * has the permissions `flags`, which are PF_W, PF_X or 0. */
bool run_object_contains(const struct dl_phdr_info *object, uintptr_t address, size_t size,
                         unsigned flags);

/* Returns the object's built-in VFS "unix", even before SQLite is initialized. Returns NULL if the
 * object contains no SQLite, or if the methods of that VFS have been replaced. */
sqlite3_vfs *run_find_vfs(const struct dl_phdr_info *object);

/* Returns the table of routines that the object's SQLite passes to extensions. Returns NULL if
 * there is none, as in a build with SQLITE_OMIT_LOAD_EXTENSION. */
const sqlite3_api_routines *run_find_routines(const struct dl_phdr_info *object);

#endif
