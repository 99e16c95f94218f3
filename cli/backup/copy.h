/* The part of `ringlet copy` that `ringlet db move` and `ringlet check` share. */
#ifndef CLI_BACKUP_COPY_H
#define CLI_BACKUP_COPY_H

#include "features/backup/backup.h"

/* Returns a job with the default options, and the callbacks that do not use `ctx`. */
struct backup_copy_job cli_make_copy_job(void *ctx);

/* Prints what a copy from `url` would leave out of `keyspace`, or of all keyspaces if that is NULL.
 * Returns the exit status. */
struct cli_options;
int cli_check_source(const struct cli_options *options, const char *url, char *keyspace);

#endif
