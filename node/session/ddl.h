/* Schema changes (DDL), applied one at a time. Connects the statements (node/query/create_table.c)
 * with the node's schema (node/core/schema.c). */
#ifndef NODE_SESSION_DDL_H
#define NODE_SESSION_DDL_H

#include "node/core/parts.h"

/* Waits until a table's indexes are built, if this process owns a standalone store. After an error
 * or an interrupt, the indexes still exist and the build continues in the background. */
BASE_MUST int node_await_indexes(struct node_session *session, struct base_slice keyspace,
                                 struct base_slice name, struct base_err *err);

#endif
