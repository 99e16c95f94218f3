/* The command table (commands.c), and the commands that have no directory of their own. Each
 * command function returns the process's exit code. */
#ifndef CLI_COMMAND_TABLE_H
#define CLI_COMMAND_TABLE_H

#include "base/bytes.h"
#include "cli/core/command.h"

struct node_command_flag;

enum { CLI_COMMANDS_MAX = 128 };
/* Fills `out` with all commands and subcommands, the program's own before nodetool's, and returns
 * their number. */
size_t cli_list_commands(struct cli_command out[CLI_COMMANDS_MAX]);
/* Copies the command called `name` to *out or, if `parent` is not NULL, that subcommand of
 * `parent`. Returns false and leaves *out unchanged if there is none. */
bool cli_find_command(const char *parent, const char *name, struct cli_command *out);
/* Like cli_find_command(), but searches only the nodetool commands. */
bool cli_find_nodetool_command(const char *name, struct cli_command *out);
/* Returns the second word of the name of `command`, or NULL if it is not a subcommand of
 * `parent`. */
const char *cli_subcommand_name(const struct cli_command *command, const char *parent);
/* Returns the flag in the help of `command` that `word` names, ignoring any "=VALUE", or NULL if
 * there is none. Sets *takes_value if the flag has a value. */
const struct node_command_flag *cli_find_flag(const struct cli_command *command, const char *word,
                                              bool *takes_value);

/* Prints the usage and the everyday commands on stdout. */
void cli_print_short_help(void);
/* Prints the usage, description, subcommands, flags and examples of `command` on stdout. */
void cli_print_help(const struct cli_command *command);
/* These implement `ringlet help`, `ringlet version`, `ringlet config` and `ringlet node`. */
extern cli_command_fn cli_help;
extern cli_command_fn cli_version;
extern cli_command_fn cli_config;
extern cli_command_fn cli_node;
/* Consumes the leading options of Cassandra's nodetool, advancing *argc and *argv. Returns CLI_OK
 * or CLI_USAGE. */
int cli_parse_nodetool_options(struct cli_options *options, int *argc, char ***argv);
/* Parses a port from 1 to 65535. Returns CLI_OK, or prints an error and returns CLI_USAGE. */
int cli_parse_port(const char *text, unsigned short *port);

/* Applies a cluster's URL that is an operand or the value of --host. For a command that addresses
 * one node, it removes the operand and sets the host, port and role in `options`. For one that
 * requires the URL of one protocol, it translates the operand. It may contact the cluster, and may
 * be called once. Returns CLI_OK, or prints an error and returns the exit code. */
int cli_apply_url(struct cli_options *options, const struct cli_command *command, int *argc,
                  char **argv);

enum { CLI_NODETOOL_WORDS_MAX = 256 };
/* The arguments of a nodetool command, divided between this program and the node. The strings point
 * into the command line. */
struct cli_nodetool_arguments {
    char *words[CLI_NODETOOL_WORDS_MAX]; /* for the node: the options, then the operands */
    int word_count;
    const char *dir; /* --data, or NULL */
    bool json;       /* -F json */
    bool uses_units; /* -H */
};
/* Parses the arguments of a nodetool command, which it may modify. Returns CLI_OK, or prints an
 * error and returns CLI_USAGE. */
int cli_parse_nodetool_arguments(const struct cli_command *command, int argc, char **argv,
                                 struct cli_nodetool_arguments *out);

/* Runs a nodetool command and prints its result. */
extern cli_command_fn cli_nodetool;
/* Sends the nodetool command `name` to the node over HTTP and stores the response in `json`, which
 * must be zeroed. The caller must free it even on failure. Returns SYNTAX if the
 * node finds the arguments malformed. The wait is subject to cli/core/wait.h. */
BASE_MUST int cli_nodetool_fetch(const struct cli_options *options, const char *name, int argc,
                                 char **argv, struct base_buf *json, struct base_err *err);
/* Prints the response to the nodetool command `name` on stdout, as text or, with --json,
 * unchanged. For `uses_units`, see admin_render(). */
BASE_MUST int cli_nodetool_show(const struct cli_options *options, const char *name,
                                struct base_slice json, bool uses_units, struct base_err *err);
/* Runs `ringlet cluster`. The subcommand recover applies to any cluster, and the others to a
 * development cluster. */
extern cli_command_fn cli_dispatch_cluster;

/* These implement `ringlet check`, `ringlet inspect` and `ringlet sstable`. */
extern cli_command_fn cli_check;
extern cli_command_fn cli_inspect;
extern cli_command_fn cli_sstable;
/* Implements `ringlet run`. It replaces the process, and returns only after a usage error. */
extern cli_command_fn cli_run;

#endif
