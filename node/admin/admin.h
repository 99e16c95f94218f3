/* Properties of the nodetool commands that the HTTP API needs. Commands are run by node_admin(),
 * which is declared in node/client.h. */
#ifndef NODE_ADMIN_ADMIN_H
#define NODE_ADMIN_ADMIN_H

#include <stdbool.h>

#include "base/assert.h"

struct base_buf;
struct base_err;

/* Returns true if the command may run for hours, and false for an unknown command. */
bool nodei_admin_is_long_running(const char *command);
/* Appends a JSON array of all commands, with their help texts and flags, to `json`. */
BASE_MUST int nodei_admin_list_commands(struct base_buf *json, struct base_err *err);

#endif
