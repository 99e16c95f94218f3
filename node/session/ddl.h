/* The work that follows a schema change. node_run_ddl() (node/core/parts.h) makes the change. */
#ifndef NODE_SESSION_DDL_H
#define NODE_SESSION_DDL_H

#include "base/bytes.h"

struct model_schema;
struct node;
struct node_session;

/* Waits until a table's indexes are built, if this process owns a standalone store. After an error
 * or an interrupt, the indexes still exist and the build continues in the background. */
BASE_MUST int node_await_indexes(struct node_session *session, struct base_slice keyspace,
                                 struct base_slice name, struct base_err *err);

/* Blocks until the live members have `schema`, within the time limit of a schema change. A
 * statement that finds its work done calls this. It does nothing outside a cluster. */
BASE_MUST int node_await_agreement(struct node *node, const struct model_schema *schema,
                                   struct base_err *err);

#endif
