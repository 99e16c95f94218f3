/* The function in which every decision about a permission ends, whichever way a request came in. */
#ifndef AUTH_AUTHORIZE_H
#define AUTH_AUTHORIZE_H

#include "auth/rights.h"
#include "cql/auth/permission.h"

/* Returns OK if `principal` has `permission` on `resource` or on one of its parents. Otherwise
 * returns UNAUTHORIZED with Cassandra's text, which names the permission and the resource. `err`
 * may be NULL.
 *
 * A NULL principal and a superuser have all permissions. Under AllowAllAuthorizer, other roles have
 * all permissions except those on system_auth and on roles.
 *
 * Any thread may call this while it holds a reference to the principal. The decision uses the
 * rights that the node read last, so a request must first have passed
 * auth_principal_is_current(). The function performs no I/O and allocates nothing. */
BASE_MUST int auth_authorize(const struct auth_principal *principal, enum cql_permission permission,
                             const struct cql_resource *resource, struct base_err *err);

#endif
