/* The process-wide cache of descriptors for the files that are opened with BASE_OPEN_CACHED
 * (docs/design/storage.md#file-descriptors). It closes descriptors that have not been used
 * recently, and opens their files again by path when they are needed.
 *
 * The cache holds a quarter of the soft RLIMIT_NOFILE, or $RINGLET_OPEN_FILES_MAX descriptors. Only
 * descriptors that are in use or pinned can exceed that. All functions are thread-safe. */
#ifndef NODE_OS_FILE_CACHE_H
#define NODE_OS_FILE_CACHE_H

#include <stdbool.h>

#include "base/assert.h"

struct base_err;
struct nodei_cached_file;

/* Opens a file for reading. Returns the errors of node_open_file(), or CONFIG if the environment
 * variable is invalid. */
BASE_MUST int nodei_cached_file_open(const char *path, struct nodei_cached_file **out,
                                     struct base_err *err);
void nodei_cached_file_close(struct nodei_cached_file *file);

/* Sets *fd to a descriptor of the file, which stays open until nodei_cached_file_release(). Takes
 * no lock if the descriptor is cached. Returns BUSY if the path no longer leads to the file, and
 * OVERLOADED if it cannot be opened for lack of resources. It never returns IO, which would make
 * the store treat the file as corrupt. */
BASE_MUST int nodei_cached_file_acquire(struct nodei_cached_file *file, int *fd,
                                        struct base_err *err);
void nodei_cached_file_release(struct nodei_cached_file *file);

/* Makes the open files with exactly this path keep their descriptors until they are closed. Call it
 * before the path is removed or replaced. */
void nodei_file_cache_pin(const char *path);
/* Closes half of the cached descriptors, unless there are only a few. Returns true if it has closed
 * any. */
bool nodei_file_cache_shrink(void);

/* The fork handlers call these, the first one after taking all other locks. A child starts with an
 * empty cache, so that it does not keep the space of files that its parent removes. */
void nodei_file_cache_before_fork(void);
void nodei_file_cache_after_fork(bool is_child);

#endif
