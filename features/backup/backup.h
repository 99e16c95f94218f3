/* Snapshots, backups, restores and copies (README.md). Other modules include only this header. */
#ifndef FEATURES_BACKUP_BACKUP_H
#define FEATURES_BACKUP_BACKUP_H

/* What a node saves on its own disk. */
#include "features/backup/local/checkpoint.h"
#include "features/backup/local/copy.h"
#include "features/backup/local/marks.h"
#include "features/backup/local/replication.h"
#include "features/backup/local/snapshots.h"

/* `ringlet copy`, `backup` and `restore`. Only the program links these, not the extension. */
#include "features/backup/copy/copy.h"
#include "features/backup/repository/repository.h"
#include "features/backup/restore/restore.h"
#include "features/backup/source/source.h"
#include "features/backup/target/target.h"

#endif
