/* The authorizer interface. It is consulted before a client's statement accesses anything, and is
 * implemented in node/auth. */
#ifndef NODE_QUERY_AUTHORIZER_H
#define NODE_QUERY_AUTHORIZER_H

#include "cql/core/execution.h"

struct nodei_client;

struct nodei_authorizer {
    /* These return BASE_E_UNAUTHORIZED unless the client's current rights (node/auth/rights.h)
     * cover the tables. The tables of system_auth require a superuser. */
    int (*may_read)(const struct nodei_client *client, const struct base_table *table,
                    struct base_err *err);
    int (*may_write)(const struct nodei_client *client, struct base_slice mutations, size_t count,
                     struct base_err *err);
    /* Authorizes a schema change. `keyspace` applies if the statement names none. */
    int (*may_change)(const struct nodei_client *client, const struct cql_statement *statement,
                      struct base_slice keyspace, struct base_err *err);
    /* Executes CREATE, ALTER, DROP or LIST of roles and users on the loop's thread, with the
     * contract of cql_port_ops.admin. */
    enum cql_progress (*administer)(struct nodei_client *client, struct cql_admin *admin);
};

#endif
