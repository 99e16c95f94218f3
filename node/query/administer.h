/* Helpers for USE, DESCRIBE and schema statements, shared by async.c and blocking.c. */
#ifndef NODE_QUERY_ADMINISTER_H
#define NODE_QUERY_ADMINISTER_H

#include "node/query/statements.h"

struct cql_ddl;

/* Executes USE by setting `keyspace` and admin->result. Returns NOTFOUND if the keyspace does not
 * exist. */
BASE_MUST int nodei_admin_use(struct node *node, const struct cql_admin *admin,
                              char keyspace[MODEL_NAME_LEN_MAX + 1], struct base_err *err);
/* Executes DESCRIBE against the current schema and fills admin->result. */
BASE_MUST int nodei_admin_describe(struct node *node, const struct cql_admin *admin,
                                   struct base_err *err);
/* Analyzes a schema statement against context->schema. Stores the change in `out`, allocated in
 * `arena`, and the warnings for the client in `admin`. */
BASE_MUST int nodei_admin_analyze(struct node *node, struct cql_admin *admin,
                                  struct cql_context *context, struct base_arena *arena,
                                  struct cql_ddl *out, struct base_err *err);
/* Fills admin->result with the result that reports `change` to the client. */
BASE_MUST int nodei_admin_set_change_result(const struct cql_admin *admin,
                                            const struct model_change *change,
                                            struct base_err *err);

#endif
