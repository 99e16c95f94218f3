/* The state and the helpers that snapshots and checkpoints share (docs/design/backups.md). Only the
 * owner of a data directory has that state. */
#ifndef FEATURES_BACKUP_LOCAL_SHARED_H
#define FEATURES_BACKUP_LOCAL_SHARED_H

#include "node/core/parts.h"

/* The interval between checks for expired snapshots and checkpoints, while there are any. */
#define BACKUPI_SWEEP_PERIOD_NS UINT64_C(20000000000)
/* The catalog's key for the time of the last backup, in seconds since 1970. */
#define BACKUPI_LAST_BACKUP_KEY "last_backup_s"

/* node->backups points to `shared`. The other members are private to this directory. */
struct backupi_local {
    struct node_backups shared;
    /* The monotonic time at which the leaky bucket that limits the holds of writes is empty
     * (checkpoint.c). It is changed under shared.mutex, and may be read without it. */
    _Atomic uint64_t holds_drained_ns;
};
#define BACKUPI_LOCAL(node) BASE_CONTAINER((node)->backups, struct backupi_local, shared)

/* Starts the periodic sweep. Call it after creating something that can expire. */
void backupi_schedule_sweep(struct node *node);

/* Writes DIR/NAME to `path`, which may be `dir`, and returns it. The result is the empty string,
 * which names no file, if it is too long or `dir` is empty. */
const char *backupi_join_path(char path[NODE_PATH_LEN_MAX], const char *dir, const char *name);
/* Creates the empty LOCK file that marks a data directory. */
BASE_MUST int backupi_create_lock_file(struct base_fs *fs, const char *dir, struct base_err *err);

#endif
