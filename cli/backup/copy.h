/* The part of `ringlet copy` that `ringlet db move` shares. */
#ifndef CLI_BACKUP_COPY_H
#define CLI_BACKUP_COPY_H

#include "features/backup/backup.h"

/* Returns a job with the default options, and the callbacks that do not use `ctx`. */
struct backup_copy_job cli_make_copy_job(void *ctx);

#endif
