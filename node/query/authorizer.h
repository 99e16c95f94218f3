/* The authorizer interface. It is consulted before a client's statement accesses anything, and is
 * implemented in auth. */
#ifndef NODE_QUERY_AUTHORIZER_H
#define NODE_QUERY_AUTHORIZER_H

#include "cql/core/execution.h"

struct model_change;
struct cql_context;
struct nodei_client;

/* All functions but `get_role`, `authorize` and `is_superuser` run on the loop's thread. */
struct nodei_authorizer {
    /* Returns the name of the client's role, or NULL if it has none or its login has ended. With a
     * name, it sets *lifetime to a value that distinguishes the role from others that have had the
     * same name. */
    const char *(*get_role)(const struct nodei_client *client, int64_t *lifetime);
    /* These implement the ports of the same names. */
    int (*authorize)(const struct nodei_client *client, const struct cql_prepared *prepared,
                     struct base_slice keyspace, struct base_err *err);
    enum cql_progress (*refresh_permissions)(struct nodei_client *client,
                                             struct cql_refresh *refresh);
    /* Executes a statement for which cql_is_role_statement() is true, with the contract of
     * cql_port_ops.admin. */
    enum cql_progress (*administer)(struct nodei_client *client, struct cql_admin *admin);
    /* Authorizes one attempt of a schema statement again, because a name may denote another object
     * in context->schema than when the execution started. Also completes `context`. */
    int (*begin_change)(const struct nodei_client *client, const struct cql_statement *statement,
                        struct cql_context *context, struct base_err *err);
    /* Follows up a change that has taken effect, with the contract of cql_port_ops.admin. It grants
     * a new object to its creator, or removes the grants on a dropped one. `change` is used only
     * during the call. */
    enum cql_progress (*end_change)(struct nodei_client *client, struct cql_admin *admin,
                                    const struct model_change *change);
    /* Returns true if the client's role is confirmed to be a superuser. */
    bool (*is_superuser)(const struct nodei_client *client);
};

#endif
