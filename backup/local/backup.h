/* The lifecycle of the state that snapshots and checkpoints share (docs/decisions/0065). Only the
 * owner of a data directory has that state. */
#ifndef BACKUP_LOCAL_BACKUP_H
#define BACKUP_LOCAL_BACKUP_H

#include "node/core/backups.h"

/* The interval between checks for expired snapshots and checkpoints, while there are any. */
#define BACKUPI_SWEEP_PERIOD_NS UINT64_C(20000000000)
/* The catalog's key for the time of the last backup, in seconds since 1970. */
#define BACKUPI_LAST_BACKUP_KEY "last_backup_s"

/* Sets node->backups, and removes what has expired. The store and the executor must be open. */
BASE_MUST int backup_local_open(struct node *node, struct base_err *err);
/* Frees node->backups, which may be NULL. The executor must be closed. */
void backup_local_close(struct node *node);
/* Starts the periodic sweep. Call it after creating something that can expire. */
void backupi_schedule_sweep(struct node *node);

#endif
