/* Copying a standalone store while it is in use, for ringlet_backup() and SQLite's own copies.
 *
 * A copy consists of a file, which the caller writes, and a data directory. Both are prepared in
 * the directory FILE-partial and renamed when they are durable. Call the functions in this order,
 * from the session's thread. */
#ifndef FEATURES_BACKUP_LOCAL_COPY_H
#define FEATURES_BACKUP_LOCAL_COPY_H

#include <sys/stat.h>

#include "base/bytes.h"

struct base_err;
struct backup_store_copy;
struct node_session;

/* Returns INVALID if `path`, which need not exist, is or lies below a place where a backup could be
 * deleted or do harm: any data directory, a store's subdirectory of cdc_raw_directory, or the name
 * of an existing file followed by SQLite's suffix -journal, -wal or -shm. Symbolic links are
 * resolved. This function is independent of the others, and thread-safe. */
BASE_MUST int backup_check_path(const char *path, struct base_err *err);
/* Checks the `name` that a user gave for the directory at `path`. Returns INVALID if `path` does
 * not exist and `name` is plainly a mistaken address, such as "host:7000" or "http:/host". The
 * message does not quote the name, which may contain a password. */
BASE_MUST int backup_check_directory_name(const char *name, const char *path, struct base_err *err);

/* Returns true if `path` is a data directory. */
bool backup_is_data_directory(const char *path);
/* Returns EXISTS if a process has the store beside `file` open. */
BASE_MUST int backup_check_store_unused(const char *file, const char *dir_suffix,
                                        struct base_err *err);
/* Gives a copy the mode of `original`, and its owner and group as far as the caller may. */
void backup_copy_permissions(const char *path, const struct stat *original);

/* Opens a copy to the path `file`, whose data directory has that path followed by `dir_suffix`.
 * Returns EXISTS if either exists, and BUSY if another copy is being written there. Removes what a
 * killed process has left. Also returns the errors of backup_check_path().
 *
 * With `joins_file`, SQLite is writing `file` itself. Only the data directory is then published, in
 * place of an earlier one that is not in use. */
BASE_MUST int backup_store_copy_open(struct node_session *session, const char *file,
                                     const char *dir_suffix, bool joins_file,
                                     struct backup_store_copy **out, struct base_err *err);
/* Fixes the instant of the copy, and sets *epoch to the schema's epoch at that instant. It may be
 * called again to choose a later instant. Returns STALE, which is temporary, if the process that
 * owns the store has ended meanwhile, and INVALID if a restore is still loading a table. */
BASE_MUST int backup_store_copy_begin(struct backup_store_copy *copy, uint64_t *epoch,
                                      struct base_err *err);
/* Returns the path at which the caller creates and syncs the file. */
const char *backup_store_copy_get_file(const struct backup_store_copy *copy);
/* Copies the store, and sets *size_bytes to its size. Returns STALE like backup_store_copy_begin(),
 * and INTERRUPTED. */
BASE_MUST int backup_store_copy_stage(struct backup_store_copy *copy, uint64_t *size_bytes,
                                      struct base_err *err);
/* Removes the data directory that a copy with `joins_file` replaces, if there is one. Unless
 * `is_file_replaced`, it returns when the copy is closed without being published. */
BASE_MUST int backup_store_copy_remove_old(struct backup_store_copy *copy, bool is_file_replaced,
                                           struct base_err *err);
/* Gives the staged parts their names. */
BASE_MUST int backup_store_copy_publish(struct backup_store_copy *copy, struct base_err *err);
/* Frees the copy, and removes it unless it was published. Accepts NULL. */
void backup_store_copy_close(struct backup_store_copy *copy);

#endif
