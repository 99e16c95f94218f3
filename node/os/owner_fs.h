/* A file system that keeps the owner of a data directory out of another directory at the same path.
 *
 * An owner addresses its files by path. If its directory is removed, emptied or renamed, and a
 * restore then creates a new one, these paths name files that the owner has not locked. The file
 * system therefore checks before every operation on a path that DIR/LOCK is still the locked file.
 * Reads and writes of open files are not checked, because they cannot reach another directory. */
#ifndef NODE_OS_OWNER_FS_H
#define NODE_OS_OWNER_FS_H

#include "node/os/host.h"

/* Initializes a file system that permits everything until it is armed. `dir` must outlive it. */
void nodei_owner_fs_init(struct node_owner_fs *owner_fs, const char *dir);
/* Starts checking. `lock_fd` is from nodei_dirlock_acquire(), and must stay open until `owner_fs`
 * is disarmed, so that no other file gets its inode number. */
BASE_MUST int nodei_owner_fs_arm(struct node_owner_fs *owner_fs, int lock_fd, struct base_err *err);
/* Makes every check fail until `owner_fs` is armed again or disarmed. */
void nodei_owner_fs_revoke(struct node_owner_fs *owner_fs);
void nodei_owner_fs_disarm(struct node_owner_fs *owner_fs);

#endif
