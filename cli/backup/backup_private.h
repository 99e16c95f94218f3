/* What `ringlet backup` and `ringlet restore` share: cancellation, progress, throttling, output and
 * the opening of stores. */
#ifndef CLI_BACKUP_BACKUP_PRIVATE_H
#define CLI_BACKUP_BACKUP_PRIVATE_H

#include "backup/backup.h"
#include "base/json.h"
#include "cli/core/command.h"
#include "node/client.h"

/* The life of a command (progress.c). */

struct cli_backup_job {
    const struct cli_options *options;
    struct backup_objects *dest;  /* NULL until it is open */
    struct backup_lock *lock;     /* NULL while DEST is not locked */
    struct base_json_writer json; /* writes the members of the result to `text` */
    struct base_buf text;
};
/* Initializes `job`. Makes SIGINT, SIGTERM, SIGHUP and the expiry of --timeout cancel the command,
 * which can then clean up. A second signal of the same kind terminates the program. */
void cli_backup_begin(struct cli_backup_job *job, const struct cli_options *options);
/* Closes DEST, and returns the exit code for the outcome `rc`. With --json it prints one object,
 * which has "error" after a failure. */
int cli_backup_end(struct cli_backup_job *job, int rc, struct base_err *err);
/* Returns INTERRUPTED once the command is cancelled. It is thread-safe. */
BASE_MUST int cli_backup_check_cancelled(struct base_err *err);

/* Progress and throttling (progress.c). */

/* Counts the bytes of the current phase, limits their rate, returns INTERRUPTED once the command is
 * cancelled, and shows a progress line on stderr if that is a terminal. It is thread-safe. */
extern struct backup_meter cli_progress_meter;
/* Ends any earlier phase, and begins one such as "copying". No thread may be using the meter. */
void cli_progress_begin(const char *verb, uint64_t total_bytes);
/* Ends the phase, if there is one, and erases its line. */
void cli_progress_end(void);
/* Sets the rate from --throttle, in MiB/s; 0 means no limit. Returns CLI_OK, or prints an error
 * and returns CLI_USAGE. */
int cli_backup_parse_throttle(const struct cli_command *command, const char *text);

/* Output (progress.c). */

/* Prints "ringlet: …" on stderr, in place of any progress line. It is thread-safe. */
void cli_backup_print_notice(const char *fmt, ...) BASE_PRINTF(1, 2);
/* Formats a size such as "1.5 GiB", and returns `text`. */
const char *cli_backup_format_size(uint64_t bytes, char text[16]);
/* Formats a time such as "2026-03-01T02:00:00Z", and returns `text`. */
const char *cli_backup_format_time(int64_t time_us, char text[32]);

/* DEST, and the SOURCE of a backup or the TARGET of a restore (store.c). */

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
