/* Session backend for a live Apache Cassandra or Ringlet cluster (`cassandra://HOST:PORT,...`),
 * reached over the native protocol. README.md describes how reads and writes are translated into
 * CQL. This is the only header that other modules include, so it also provides the driver. */
#ifndef FEATURES_DRIVER_DRIVER_H
#define FEATURES_DRIVER_DRIVER_H

#include "features/driver/client/client.h"
#include "features/driver/client/cluster.h"
#include "features/driver/client/server_error.h"
#include "features/driver/pipeline.h"

/* Opens and closes the backend of a node (node/core/parts.h). */
extern const struct node_foreign_ops driver_foreign_ops;

/* Sends a nodetool command once to the node with the index `relay` in the session's cassandra://
 * URL, waits for its end, and appends its result to `json`. Returns the command's error,
 * UNAUTHORIZED if the role is not a superuser, and INVALID if the server does not know the request.
 * After INTERRUPTED, TIMEOUT or UNKNOWN the command may still run. (commands.c) */
struct net_api_command;
BASE_MUST int driver_send_command(struct node_session *session, size_t relay,
                                  const struct net_api_command *command, struct base_buf *json,
                                  struct base_err *err);

#endif
