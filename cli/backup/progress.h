/* Cancellation, progress, throttling and output of the commands that transfer data. */
#ifndef CLI_BACKUP_PROGRESS_H
#define CLI_BACKUP_PROGRESS_H

#include "base/json.h"
#include "cli/core/command.h"
#include "features/backup/backup.h"

/* The life of a command. */

struct cli_backup_job {
    const struct cli_options *options;
    struct backup_objects *dest;  /* NULL until it is open */
    struct backup_keys keys;      /* of `dest`, if any were given */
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

/* Progress and throttling. */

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

/* Output. */

/* Prints "ringlet: …" on stderr, in place of any progress line. It is thread-safe. */
void cli_backup_print_notice(const char *fmt, ...) BASE_PRINTF(1, 2);
/* Formats a size such as "1.5 GiB", and returns `text`. */
const char *cli_backup_format_size(uint64_t bytes, char text[16]);
/* Formats a time such as "2026-03-01T02:00:00Z", and returns `text`. */
const char *cli_backup_format_time(int64_t time_us, char text[32]);

#endif
