/* Authentication, authorization and the audit log. Other modules include only this header. */
#ifndef FEATURES_AUTH_AUTH_H
#define FEATURES_AUTH_AUTH_H

#include "cql/wire/extensions.h"
#include "features/auth/audit/audit.h"
#include "features/auth/rights.h"
#include "node/query/statements.h"

enum auth_login_method {
    AUTH_LOGIN_NATIVE,    /* a role and a password over the native protocol */
    AUTH_LOGIN_DASHBOARD, /* the same over HTTP; this login also ends when the password changes */
    AUTH_LOGIN_TOKEN,     /* an HTTP bearer token: the node's, a session's, or the cluster secret */
    AUTH_LOGIN_METHODS
};
/* Returns the method's name in logs and metrics. */
const char *auth_login_method_get_name(enum auth_login_method method);

/* A check of a role's password. The caller keeps it until `done` is called. */
struct auth_login {
    char user[AUTH_ROLE_LEN_MAX + 1];
    /* The password is wiped before `done` is called. Only its first 72 bytes count, because earlier
     * releases accepted longer passwords and hashed that much of them. */
    char password[256];
    /* On entry, empty or a ticket from an earlier login to any member, which spares the hash. On
     * success, a new one or empty. Only the same role and password can use it, for five minutes. */
    char ticket[CQL_TICKET_LEN + 1];
    bool uses_ticket; /* if false, `ticket` has no meaning and the password is always hashed */
    enum auth_login_method method;
    char address[80]; /* the client's, numeric and without a port */
    void (*done)(struct auth_login *login);
    void *ctx;
    /* The caller may set this later, when its client has gone. A login whose hash has not begun
     * then fails with CLOSED. */
    bool is_abandoned;
    /* The result: OK, UNAUTHORIZED with Cassandra's text, or the reason why the check could not be
     * made (UNAVAILABLE, TIMEOUT, OVERLOADED, NOMEM, CLOSED). */
    int rc;
    struct base_err err;
    /* On success, a reference to the logged-in identity (rights.h), which the caller owns.
     * Otherwise NULL. */
    struct auth_principal *principal;
};
/* Starts the password check. Call it on the event loop's thread. The result goes to the audit log,
 * and a failure is also counted and logged. `done` may be called before this function returns. */
void auth_login_start(struct node *node, struct auth_login *login);

/* Audits and counts a failed login, and logs it subject to a rate limit. `role` is untrusted and
 * may be empty. `cause` must not contain text from the client. Call it on the loop's thread. */
void auth_login_report_failure(struct node *node, enum auth_login_method method,
                               const char *address, const char *role, const char *cause);
/* Returns the number of failed logins since the start. Call it on the loop's thread. */
uint64_t auth_login_count_failures(const struct node *node, enum auth_login_method method);

/* The role-based authorizer, which also executes role statements (authorize.c). */
extern const struct node_authorizer authi_roles_authorizer;
extern const struct node_service auth_service;

/* Restoring grants (restore.c). These functions block, and run on the session's thread. */

struct model_keyspace;
struct node_session;

/* Creates an empty keyspace with the name, the options and the ID of `keyspace`. Returns the errors
 * of model_schema_apply(). */
BASE_MUST int auth_create_keyspace(struct node_session *session,
                                   const struct model_keyspace *keyspace, struct base_err *err);
/* Adds the columns that bind grants to IDs to the tables of system_auth, unless they exist. */
BASE_MUST int auth_create_grant_columns(struct node_session *session, struct base_err *err);
/* Sets the IDs of the keyspace or table that `resource` names, and *epoch to an epoch at which it
 * exists. With `may_give_id`, a keyspace without an ID gets one. Returns NOTFOUND, without setting
 * `err`, if it does not exist. */
BASE_MUST int auth_identify_resource(struct node_session *session, struct cql_resource *resource,
                                     bool may_give_id, uint64_t *epoch, struct base_err *err);

#endif
