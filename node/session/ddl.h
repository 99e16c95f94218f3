/* Schema changes (DDL), applied one at a time. Connects the statements (node/query/create_table.c)
 * with the node's schema (node/core/schema.c). */
#ifndef NODE_SESSION_DDL_H
#define NODE_SESSION_DDL_H

#include <stdbool.h>

#include "base/assert.h"
#include "base/bytes.h"

struct base_arena;
struct model_change;
struct base_err;
struct model_schema;
struct node_session;

/* Builds *change from the snapshot `schema`, allocating in `arena`. Sets *nothing if no change is
 * needed. If it fails because a keyspace does not exist, change->keyspace names that keyspace. */
typedef int nodei_ddl_fn(struct node_session *session, struct base_arena *arena,
                         const struct model_schema *schema, void *ctx, struct model_change *change,
                         bool *nothing, struct base_err *err);
/* Applies the schema change that `analyze` builds. If another change comes first, calls `analyze`
 * again with a newer snapshot. On success the change is durable, applied and published. After an
 * error from the metadata log, nothing has changed. */
BASE_MUST int nodei_run_ddl(struct node_session *session, nodei_ddl_fn *analyze, void *ctx,
                            struct base_err *err);
/* Waits until a table's indexes are built, if this process owns a standalone store. After an error
 * or an interrupt, the indexes still exist and the build continues in the background. */
BASE_MUST int nodei_await_indexes(struct node_session *session, struct base_slice keyspace,
                                  struct base_slice name, struct base_err *err);

#endif
