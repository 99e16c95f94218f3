/* The entry points of `ringlet backup`, `ringlet restore` and `ringlet copy`. */
#ifndef CLI_BACKUP_BACKUP_H
#define CLI_BACKUP_BACKUP_H

struct cli_command;
struct cli_options;

/* Runs the subcommand in argv[0], and returns the exit code. */
int cli_backup(const struct cli_options *options, const struct cli_command *command, int argc,
               char **argv);
/* Runs a restore, and returns the exit code. */
int cli_restore(const struct cli_options *options, const struct cli_command *command, int argc,
                char **argv);
/* Runs a copy, and returns the exit code, which is CLI_FAILED if the two sides still differ. */
int cli_copy(const struct cli_options *options, const struct cli_command *command, int argc,
             char **argv);

#endif
