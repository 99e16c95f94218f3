/* The server's side of relayed requests (node/backend/relay.h). A request is executed like a
 * prepared statement (cql/exec.h), through the same ports and with the same authorization. */
#ifndef NODE_RELAY_RELAY_H
#define NODE_RELAY_RELAY_H

#include "cql/core/execution.h"

struct node;

/* What a request is executed with. All of it must outlive the execution. */
struct node_relay_context {
    /* Only the requests for the schema, for availability, for leaders and for schema changes use
     * `node`. The first three must be executed on the loop's thread. */
    struct node *node;
    const struct model_schema *schema;
    size_t size_max;      /* the largest write that the client's connection can send, in bytes */
    uint64_t client;      /* a hash of the role's name */
    uintptr_t connection; /* differs from those of all other open connections */
};

/* Returns true if the untrusted request was built from a later schema than `schema`. It must then
 * not be prepared. */
bool node_relay_is_ahead(struct base_slice request, const struct model_schema *schema);
/* Returns true if the request must be executed on the loop's thread even if it is long. */
bool node_relay_needs_loop(struct base_slice request);
/* Returns true if the request may have mutations. Only such a request may exceed the usual limit on
 * a message, and it needs NODE_RELAY_MEMORY_FACTOR bytes of memory for each of its own. */
bool node_relay_is_write(struct base_slice request);
enum { NODE_RELAY_MEMORY_FACTOR = 4 };
/* Returns the class of an untrusted request for overload control (replication/core/overload.h),
 * and sets *table_id to its first table. Sets *is_scan if it is a scan. Returns 0 if the request
 * must not be shed. */
uint64_t node_relay_classify(struct base_slice request, struct base_uuid *table_id, bool *is_scan);

/* Prepares an untrusted request for one execution, which has no bound values. *out is allocated in
 * `arena` and borrows from `request`. Its `accesses`, and the statements of an alteration in its
 * `parts`, determine the permissions that it needs. Returns CORRUPT, INVALID, STALE or NOMEM on
 * failure. Any thread may call this. */
BASE_MUST int node_relay_prepare(struct base_arena *arena, const struct node_relay_context *context,
                                 struct base_slice request, const struct cql_prepared **out,
                                 struct base_err *err);
/* Turns the outcome of an execution, whose result must have been initialized, into the result that
 * the client expects, and clears exec->rc. The errors that the protocol reports itself remain.
 * `epoch` is that of the node's schema. */
void node_relay_end(struct cql_exec *exec, uint64_t epoch);
/* Reports the end of node_relay_context.connection, on the loop's thread. */
void node_relay_on_disconnect(struct node *node, uintptr_t connection);

#endif
