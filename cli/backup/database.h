/* The database file in backups, restores and exports. */
#ifndef CLI_BACKUP_DATABASE_H
#define CLI_BACKUP_DATABASE_H

#include <limits.h>

#include "features/backup/backup.h"
#include "vtab/backup/instant.h"

/* The file beside a data directory that is being backed up. */
struct cli_saved_file {
    struct backup_database port; /* must be first */
    struct vtab_instant instant;
    char path[PATH_MAX];
};
/* Sets `path` to FILE if `dir` is FILE-ringlet, and otherwise returns false. */
bool cli_get_file_of_store(const char *dir, char path[PATH_MAX]);
/* Opens file->path. The caller has zeroed the rest, and closes it even after a failure. `dir` is
 * borrowed. */
BASE_MUST int cli_saved_file_open(struct cli_saved_file *file, const char *dir,
                                  struct base_err *err);
void cli_saved_file_close(struct cli_saved_file *file);

/* A new database file and its store, which are built in the directory FILE-partial. */
struct cli_new_database {
    const char *path;
    char dir[PATH_MAX + 16], file[PATH_MAX + 32], store[PATH_MAX + 48];
    int lock_fd;
};
/* Creates and locks the directory, and removes what a killed process has left in it. Returns EXISTS
 * if the file exists, or with `has_store` its store. The caller ends it even after a failure. */
BASE_MUST int cli_new_database_begin(struct cli_new_database *new, const char *path, bool has_store,
                                     struct base_err *err);
/* Gives the file a definition for each table in the default keyspace of the store. */
BASE_MUST int cli_new_database_define(const struct cli_new_database *new, struct base_err *err);
/* Durably gives the store, if there is one, and then the file their names. */
BASE_MUST int cli_new_database_publish(const struct cli_new_database *new, struct base_err *err);
void cli_new_database_end(struct cli_new_database *new);

/* Copies the partitioned tables of the replicated database `source` to the store, and defines
 * them in the file. */
BASE_MUST int cli_new_database_export(const struct cli_new_database *new, struct sqlite3 *source,
                                      struct base_err *err);

#endif
