/* Authentication and authorization. */
#ifndef AUTH_AUTH_H
#define AUTH_AUTH_H

#include "auth/rights.h"
#include "node/cluster/service.h"
#include "node/core/auth_mode.h"
#include "node/query/authorizer.h"

struct node;

enum nodei_login_method {
    NODEI_LOGIN_NATIVE,    /* a role and a password over the native protocol */
    NODEI_LOGIN_DASHBOARD, /* the same over HTTP; this login also ends when the password changes */
    NODEI_LOGIN_TOKEN, /* an HTTP bearer token: the node's, a session's, or the cluster secret */
    NODEI_LOGIN_METHODS
};
/* Returns the method's name in logs and metrics. */
const char *nodei_login_method_get_name(enum nodei_login_method method);

/* A check of a role's password. The caller keeps it until `done` is called. */
struct nodei_login {
    char user[NODEI_ROLE_LEN_MAX + 1];
    /* The password is wiped before `done` is called. Only its first 72 bytes count, because earlier
     * releases accepted longer passwords and hashed that much of them. */
    char password[256];
    enum nodei_login_method method;
    char address[80]; /* the client's, numeric and without a port */
    void (*done)(struct nodei_login *login);
    void *ctx;
    /* The result: OK, UNAUTHORIZED with Cassandra's text, or the reason why the check could not be
     * made (UNAVAILABLE, TIMEOUT, OVERLOADED, NOMEM, CLOSED). */
    int rc;
    struct base_err err;
    /* On success, a reference to the logged-in identity (rights.h), which the caller owns.
     * Otherwise NULL. */
    struct nodei_principal *principal;
};
/* Starts the password check. Call it on the event loop's thread. The result goes to the audit log,
 * and a failure is also counted and logged. `done` may be called before this function returns. */
void nodei_login_start(struct node *node, struct nodei_login *login);

/* Audits and counts a failed login, and logs it subject to a rate limit. `role` is untrusted and
 * may be empty. `cause` must not contain text from the client. Call it on the loop's thread. */
void nodei_login_report_failure(struct node *node, enum nodei_login_method method,
                                const char *address, const char *role, const char *cause);
/* Returns the number of failed logins since the start. Call it on the loop's thread. */
uint64_t nodei_login_count_failures(const struct node *node, enum nodei_login_method method);

/* The role-based authorizer, which also executes role statements (authorize.c). */
extern const struct nodei_authorizer nodei_roles_authorizer;
extern const struct nodei_service nodei_auth_service;

#endif
