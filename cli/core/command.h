/* Definitions shared by all commands. A command is a function and an entry in a table
 * (cli/commands.c, or features/admin/commands.c for the nodetool commands). */
#ifndef CLI_CORE_COMMAND_H
#define CLI_CORE_COMMAND_H

#include <stdbool.h>
#include <stddef.h>

#include "base/assert.h"

struct base_buf;
struct base_err;
struct cli_command;
struct node_command_help;
struct node_config;
struct node_session;

enum { CLI_OK = 0, CLI_FAILED = 1, CLI_USAGE = 2 }; /* exit codes; BASE_TRY serves for them too */

struct cli_options {
    const char *host;
    unsigned short port;
    bool has_host_argument; /* `host` came from --host */
    bool has_port_argument; /* `port` came from --port */
    /* --username and --password-file, or NULL. With a role, no token or cluster secret is used, and
     * `secret_file` is NULL. */
    const char *username, *password_file;
    const char *secret_file;       /* --secret-file, or else $RINGLET_SECRET_FILE */
    bool has_secret_file_argument; /* secret_file came from --secret-file */
    unsigned timeout_s;            /* --timeout, or 0 if it was not given */
    bool json;
    bool nodetool; /* invoked as nodetool, so only its commands exist */
    bool ssl;      /* connect to the node with HTTPS */
    /* PEM files for TLS. A NULL `cacert` selects the system's CAs, and a NULL `cert` means no
     * client certificate. */
    const char *cacert, *cert, *key;
    /* The URL by which the user has named the cluster, its keyspace and data centre, and the
     * password of its role. Each may be NULL. cli_apply_url() sets them. */
    const char *url, *keyspace, *dc, *password;
};

/* Runs a command and returns the process's exit code. If it has subcommands, argv[0] names one. */
typedef int cli_command_fn(const struct cli_options *options, const struct cli_command *command,
                           int argc, char **argv);

struct cli_command {
    const char *name;      /* a subcommand has two words, such as "cluster create" */
    const char *arguments; /* as shown in the usage line */
    const struct node_command_help *help;
    cli_command_fn *run;
};

/* The commands that have a directory of their own. */
extern cli_command_fn cli_backup;
extern cli_command_fn cli_restore;
extern cli_command_fn cli_copy;    /* returns CLI_FAILED if the two sides still differ */
extern cli_command_fn cli_push;    /* sends the changes of an embedded store to a cluster */
extern cli_command_fn cli_cdc;     /* follows and trims the change feed of a table (docs/cdc.md) */
extern cli_command_fn cli_cluster; /* manages a development cluster on loopback addresses */
extern cli_command_fn cli_db;      /* moves, links and restores replicated databases */
extern cli_command_fn cli_shell;   /* returns 2 if a statement failed in a non-interactive run */
extern cli_command_fn cli_sql;     /* runs SQL with the SQLite library that the program links */
extern cli_command_fn cli_stress;  /* generates load as cassandra-stress does */

/* Adds the program's features and TLS files to `config`, opens its directory or cluster, and waits
 * until that is ready. The session polls `is_interrupted` with NULL. It holds the only reference to
 * its node, so node_session_free() closes the store. */
BASE_MUST int cli_open_session(const struct cli_options *options, struct node_config *config,
                               bool (*is_interrupted)(void *ctx), struct node_session **out,
                               struct base_err *err);

/* Reads the first line of the file, without its line ending, as a NUL-terminated string. Fails if
 * the file cannot be read, or with INVALID if the line is empty or too long. On failure, `password`
 * is empty. Such a file keeps the password off the command line. */
enum { CLI_PASSWORD_SIZE = 512 };
BASE_MUST int cli_read_password_file(const char *path, char password[CLI_PASSWORD_SIZE],
                                     struct base_err *err);

/* cli_prepare_state_file() sets `path` to the per-user state file $XDG_STATE_HOME/ringlet/NAME (by
 * default under ~/.local/state) and creates it with mode 0600 if it is missing. Returns NOTFOUND if
 * there is no home directory, LIMIT if the path is too long, and IO if the file cannot be opened,
 * is a link, or is not a regular file owned by the user. */
enum { CLI_STATE_PATH_MAX = 4096 };
BASE_MUST int cli_prepare_state_file(const char *name, char path[CLI_STATE_PATH_MAX],
                                     struct base_err *err);

/* These two print "ringlet: …" on stderr and return the exit code, CLI_FAILED or CLI_USAGE.
 * cli_usage() appends the usage line of `command`, or a pointer to the help if it is NULL. */
int cli_fail(const struct base_err *err);
int cli_usage(const struct cli_command *command, const char *fmt, ...) BASE_PRINTF(2, 3);
/* Reports `argument` as an unknown option, without its value, which may be a password. */
int cli_unknown_option(const struct cli_command *command, const char *argument);
/* Calls cli_unknown_option() for the option at which getopt_long() has just failed. `argv` is the
 * array that it was given. */
int cli_reject_option(const struct cli_command *command, char **argv);

/* Asks on the terminal for consent to what the command has just reported. `advice` precedes the
 * question, and is empty or ends with a space. Returns INVALID, with a message that says that
 * nothing was changed, unless the user types yes. Without a terminal, the message names --yes. */
BASE_MUST int cli_confirm(const char *advice, struct base_err *err);

/* Parses `text`, the value of `option`, as a whole number from `min` to `max`. Returns CLI_OK, or
 * prints an error and returns CLI_USAGE. `command` may be NULL. */
int cli_parse_number(const struct cli_command *command, const char *option, const char *text,
                     unsigned min, unsigned max, unsigned *out);

/* Overwrites the string `argument` of the command line from offset `from` on, so that `ps` no
 * longer shows that part. */
void cli_hide_argument(char *argument, size_t from);

/* Appends the node's base URL, "http://HOST:PORT" (https with --ssl), from --host and --port. */
BASE_MUST int cli_put_url(const struct cli_options *options, struct base_buf *url);
/* Appends the URL at which a client reads and writes tables. With --username, this is the native
 * protocol's, "cassandra://ROLE@HOST:PORT", whose default port is 9042. Otherwise it is that of
 * cli_put_url(). A URL that the user has given takes precedence. */
BASE_MUST int cli_put_client_url(const struct cli_options *options, struct base_buf *url);
/* Returns the file with the password or the secret for that URL, or NULL. */
const char *cli_get_client_secret_file(const struct cli_options *options);
#define CLI_NO_ROLE_IN_DIRECTORY                                                                   \
    "--username does not apply to a data directory, which is opened with all rights"

/* Returns true if `path` is a SQLite database file, or if it does not exist and ends as the name of
 * one does, in .db, .sqlite or .sqlite3. */
bool cli_is_database_file(const char *path);
/* Returns INVALID, and names its data directory, if `path` is a SQLite database. An empty file
 * passes, because it may be a truncated file of a data directory. */
BASE_MUST int cli_refuse_database(const char *path, struct base_err *err);
/* Returns an error unless `dir` has a store, which node_open() would otherwise create. */
BASE_MUST int cli_check_data_directory(const char *dir, struct base_err *err);
/* Checks a path that is to be used as a directory. Returns INVALID, with the ways to export and
 * import, if it is a file, or if it does not exist and is "-" or has the extension of a data file
 * or an archive. A final slash avoids the test of the extension. */
BASE_MUST int cli_check_not_file(const char *path, struct base_err *err);

/* Returns the argument for sqlite3's .load: the path of the extension next to this program or in
 * its installation, stored in `path`, or "ringlet" if it is in neither. */
const char *cli_find_extension(char path[4096]);

#endif
