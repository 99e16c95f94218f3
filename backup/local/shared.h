/* The state and the helpers that snapshots and checkpoints share (docs/decisions/0065). Only the
 * owner of a data directory has that state. */
#ifndef BACKUP_LOCAL_SHARED_H
#define BACKUP_LOCAL_SHARED_H

#include "node/core/backups.h"

/* The interval between checks for expired snapshots and checkpoints, while there are any. */
#define BACKUPI_SWEEP_PERIOD_NS UINT64_C(20000000000)
/* The catalog's key for the time of the last backup, in seconds since 1970. */
#define BACKUPI_LAST_BACKUP_KEY "last_backup_s"

/* Starts the periodic sweep. Call it after creating something that can expire. */
void backupi_schedule_sweep(struct node *node);

#endif
