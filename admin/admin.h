/* Properties of the nodetool commands that the HTTP API needs. Commands are run by node_admin(),
 * which is declared in node/client.h. */
#ifndef ADMIN_ADMIN_H
#define ADMIN_ADMIN_H

#include <stdbool.h>
#include <stddef.h>

#include "base/assert.h"

struct base_buf;
struct base_err;

/* Who may use a command or a route of the HTTP API. The node's token and the cluster secret satisfy
 * every level but the first. */
enum nodei_access {
    NODEI_ACCESS_UNDECLARED, /* nobody, so that an omission fails closed */
    NODEI_ACCESS_PUBLIC,     /* anybody, without credentials */
    NODEI_ACCESS_LOGIN,      /* any role that has logged in */
    NODEI_ACCESS_SUPERUSER,
};

/* Returns whether there is a command of this name. */
bool nodei_admin_has_command(const char *command);
/* Returns who may run the command with these arguments, or UNDECLARED for an unknown command. */
enum nodei_access nodei_admin_get_access(const char *command, const char *const *args,
                                         size_t arg_count);
/* Returns true if the command may run for hours, and false for an unknown command. */
bool nodei_admin_is_long_running(const char *command);
/* Appends a JSON array of all commands, with their help texts and flags, to `json`. */
BASE_MUST int nodei_admin_list_commands(struct base_buf *json, struct base_err *err);

#endif
