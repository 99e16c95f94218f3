/* The check and the export of the replicated databases in a backup. Only the program links it. */
#ifndef FEATURES_PAGES_BACKUP_CHECK_H
#define FEATURES_PAGES_BACKUP_CHECK_H

#include "features/backup/backup.h"

/* Reads the latest commit of each database from the backup's files in `store`, and sets
 * backup->incomplete. It stages those files below $TMPDIR or /var/tmp. `meter` observes the
 * fetching, and can end the call. After a failure, backup->incomplete is unchanged. */
BASE_MUST int pages_check_backup(struct backup_objects *store, struct backup_set *backup,
                                 struct backup_meter *meter, struct base_err *err);
/* Writes the latest commit of the database of `keyspace` to the new file `path`, which is empty if
 * the keyspace has none. Returns CORRUPT if it is incomplete. The pages are staged in
 * `work_dir`. */
BASE_MUST int pages_export_backup(struct backup_objects *store, const struct backup_set *backup,
                                  struct base_slice keyspace, const char *path,
                                  const char *work_dir, struct backup_meter *meter,
                                  struct base_err *err);

#endif
