/* What `ringlet backup` and `ringlet restore` share: locks, and the opening of stores. */
#ifndef CLI_BACKUP_BACKUP_PRIVATE_H
#define CLI_BACKUP_BACKUP_PRIVATE_H

#include "cli/backup/progress.h"
#include "node/client.h"

/* DEST, and the SOURCE of a backup or the TARGET of a restore (store.c). */

/* The values of the options that name keys, or NULL. */
struct cli_key_files {
    const char *recipient, *identity, *signing_key;
};
/* Loads the keys and opens job->dest. A command that `writes` also needs the signing key of a
 * recipient, which by default is beside it, and creates a missing directory. */
BASE_MUST int cli_backup_open(struct cli_backup_job *job, const char *dest,
                              const struct cli_key_files *keys, bool writes, struct base_err *err);
/* Locks the repository, and waits while a prune is running. */
BASE_MUST int cli_backup_lock(struct cli_backup_job *job, enum backup_lock_kind kind,
                              struct base_err *err);
/* Keeps prune from running while the command reads. If the lock cannot be written, as with
 * read-only credentials, it prints a notice and leaves job->lock NULL. */
BASE_MUST int cli_backup_lock_for_reading(struct cli_backup_job *job, struct base_err *err);

struct cli_store {
    bool is_cluster;
    struct node_location location; /* if is_cluster */
    /* Otherwise the data directory, which need not exist. If the name was that of a SQLite database
     * file, it is NAME-ringlet and `is_database` is set. */
    char dir[4096];
    bool is_database;
};
/* Parses a data directory, a database file, or an http:// or https:// URL. Returns INVALID for any
 * other URL or file, and for a mistaken address. */
BASE_MUST int cli_store_parse(const char *name, struct cli_store *out, struct base_err *err);
/* Opens the store with the credentials in `options`, and waits until it is ready. A missing
 * directory is created. The session is interrupted when the command is cancelled, and holds the
 * only reference to its node, so node_session_free() closes the store. */
BASE_MUST int cli_store_open(const struct cli_store *store, const struct cli_options *options,
                             struct node_session **out, struct base_err *err);

#endif
