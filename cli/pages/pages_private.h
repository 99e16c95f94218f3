/* What the subcommands of `ringlet db` share. */
#ifndef CLI_PAGES_PAGES_PRIVATE_H
#define CLI_PAGES_PAGES_PRIVATE_H

#include "cli/core/database.h"
#include "node/client.h"
#include "node/query/keyspace.h"
#include "vtab/pages/link.h"

/* The subcommands. argv[0] is the subcommand's name, as getopt_long() expects. */
extern cli_command_fn cli_pages_link, cli_pages_move, cli_pages_unlink;
extern cli_command_fn
    cli_pages_history; /* also export, purge, restore, salvage, status and unlock */

/* link.c */

/* The destination of a link. */
struct cli_pages_destination {
    struct vtab_link_file link; /* has the URL as it was given */
    struct node_location location;
    char keyspace[MODEL_SHORT_NAME_LEN_MAX + 1];
};

/* Returns INVALID unless a link may hold `url`. */
BASE_MUST int cli_pages_parse_destination(const char *url, struct cli_pages_destination *out,
                                          struct base_err *err);
/* Adds the destination to the user's or the system's allow-list, with the paths of the credentials
 * in `options`. Unless --json was given, it says so on stdout, and how to supply the password. */
BASE_MUST int cli_pages_allow(const struct cli_options *options,
                              const struct cli_pages_destination *to, bool is_admin, bool is_system,
                              struct base_err *err);
/* Says on stdout how to back up the database of the link at `path`. */
void cli_pages_explain_backups(const char *path);

#endif
