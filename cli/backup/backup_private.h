/* What `ringlet backup` and `ringlet restore` share: cancellation, progress, throttling, output and
 * the opening of stores. */
#ifndef CLI_BACKUP_BACKUP_PRIVATE_H
#define CLI_BACKUP_BACKUP_PRIVATE_H

#include <pthread.h>

#include "backup/repository/write.h"
#include "backup/target/target.h"
#include "base/json.h"
#include "cli/core/command.h"
#include "node/client.h"

/* Cancellation (progress.c). */

/* Makes SIGINT, SIGTERM, SIGHUP and the expiry of --timeout cancel the command, which can then
 * clean up. A second signal of the same kind terminates the program. */
void cli_backup_catch_signals(const struct cli_options *options);
/* Returns INTERRUPTED once the command is cancelled. It is thread-safe. */
BASE_MUST int cli_backup_check_cancelled(struct base_err *err);
/* Sleeps for `duration_ns`, unless the command is cancelled. It is thread-safe. */
BASE_MUST int cli_backup_sleep(uint64_t duration_ns, struct base_err *err);

/* Progress and throttling (progress.c). */

/* One phase of a command. Its meter counts bytes, limits their rate, returns INTERRUPTED once the
 * command is cancelled, and shows a progress line on stderr if that is a terminal. */
struct cli_progress {
    struct backup_meter meter; /* thread-safe */
    const char *verb;
    uint64_t total_bytes, bytes_per_s;
    pthread_mutex_t mutex; /* protects the members below */
    uint64_t done_bytes, began_ns, shown_ns;
    uint64_t due_ns; /* when the rate allows the bytes so far to have been transferred */
};
/* Begins a phase such as "copying". A `bytes_per_s` of 0 means no limit. */
void cli_progress_begin(struct cli_progress *progress, const char *verb, uint64_t total_bytes,
                        uint64_t bytes_per_s);
/* Ends the phase and erases its line. */
void cli_progress_end(struct cli_progress *progress);
/* Parses the value of --throttle, in MiB/s; 0 means no limit. Returns CLI_OK, or prints an error
 * and returns CLI_USAGE. */
int cli_backup_parse_throttle(const struct cli_command *command, const char *text,
                              uint64_t *bytes_per_s);

/* Output (progress.c). */

/* Prints "ringlet: …" on stderr, in place of any progress line. It is thread-safe. */
void cli_backup_print_notice(const char *fmt, ...) BASE_PRINTF(1, 2);
/* Formats a size such as "1.5 GiB", and returns `text`. */
const char *cli_backup_format_size(uint64_t bytes, char text[16]);
/* Formats a time such as "2026-03-01T02:00:00Z", and returns `text`. */
const char *cli_backup_format_time(int64_t time_us, char text[32]);
/* Prints the finished document of `json` as a line on stdout, and frees the writer's buffer. */
BASE_MUST int cli_backup_print_json(struct base_json_writer *json, struct base_err *err);

/* DEST, and the SOURCE of a backup or the TARGET of a restore (store.c). */

/* Locks the repository, and waits while a prune is running. */
BASE_MUST int cli_backup_lock(struct backup_objects *dest, enum backup_lock_kind kind,
                              struct backup_lock **out, struct base_err *err);
/* Keeps prune from running while the command reads. If the lock cannot be written, as with
 * read-only credentials, it prints a notice and sets *out to NULL. */
BASE_MUST int cli_backup_lock_for_reading(struct backup_objects *dest, struct backup_lock **out,
                                          struct base_err *err);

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

/* `ringlet backup` (backup.c, create.c). */

struct cli_backup_request {
    const struct cli_options *options;
    const char *source, *dest;
    const char *const *ids;
    size_t id_count;
    uint64_t bytes_per_s;
    unsigned keep;
    int64_t older_than_s;
    bool is_full, is_dry_run, is_forced;
};
/* Creates a backup. It adds the members of its result to the open object of `json` and, unless
 * --json was given, prints the result. */
BASE_MUST int cli_backup_create(const struct cli_backup_request *request,
                                struct base_json_writer *json, struct base_err *err);
/* Adds the members that describe a backup to the open object of `json`. */
void cli_backup_put_summary(struct base_json_writer *json, const struct backup_summary *backup);

#endif
