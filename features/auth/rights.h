/* The current rights of roles that have logged in. This is the only place that derives rights from
 * system_auth. The native protocol, the HTTP API and the authorizer all use it.
 *
 * A successful login yields a principal. The node reads the role of every principal again in the
 * background and updates the principal's rights. Before it starts a request, the holder calls
 * auth_principal_is_current() and, if that returns false, waits with auth_principal_await().
 * After that it calls auth_principal_check() or auth_authorize() wherever it needs a right.
 *
 * All functions run on the loop's thread unless their comment says otherwise. */
#ifndef FEATURES_AUTH_RIGHTS_H
#define FEATURES_AUTH_RIGHTS_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "cql/auth/permission.h"

struct base_err;
struct authi_grants;
struct authi_role_state;

#define AUTH_ROLE_LEN_MAX 127  /* bytes of a name */
#define AUTHI_HASH_LEN_MAX 127 /* bytes of a stored password hash */

/* Each level includes the ones before it. */
enum auth_rights {
    /* The login has ended. This is final. */
    AUTH_RIGHTS_NONE,
    /* The role may do what auth_authorize() allows it. It may not administer the node. */
    AUTH_RIGHTS_ORDINARY,
    /* The role was a superuser when it was last read, but too few replicas respond to confirm that.
     * It has the rights of an ordinary role meanwhile. */
    AUTH_RIGHTS_UNCONFIRMED,
    AUTH_RIGHTS_SUPERUSER
};

/* One login of a role. It ends when the role is dropped or loses LOGIN. */
struct auth_principal {
    char role[AUTH_ROLE_LEN_MAX + 1]; /* constant, so any thread may read it */
    /* The write time of the role's can_login column as the login last saw it. It identifies the
     * role's lifetime: a different value means that the role was dropped or disabled in between,
     * which ends the login. Whatever belongs to a role must be bound to both its name and this
     * value. Any thread may read it. */
    _Atomic int64_t login_since_us;
    /* The holder may set these two. `ended` is called once, when the login ends, and must not
     * release any principal. `ctx` must stay valid as long as the principal does. */
    void (*ended)(void *ctx);
    void *ctx;

    /* The rest is private to auth. */
    _Atomic enum auth_rights rights;
    bool needs_grants; /* the authorizer is CassandraAuthorizer */
    /* The permissions, which belong to `state`, or NULL if they are unknown. The loop changes the
     * pointer under `grants_lock`, and other threads hold the lock while they use it. */
    const struct authi_grants *grants;
    pthread_mutex_t grants_lock;
    pthread_t loop_thread;
    unsigned refs;
    bool ends_with_password;           /* the login also ends when the role's password changes */
    char hash[AUTHI_HASH_LEN_MAX + 1]; /* of the password that was accepted */
    struct authi_role_state *state;    /* NULL once the login has ended or the node stops */
    LIST_ENTRY(auth_principal) link;   /* among the principals of `state` */
};

/* Adds a reference and returns `principal`. */
struct auth_principal *auth_principal_acquire(struct auth_principal *principal);
/* Drops a reference. NULL is ignored. */
void auth_principal_release(struct auth_principal *principal);

/* Returns the principal's rights. NULL stands for a caller that needs no role and has all rights:
 * the node itself, the holder of its HTTP bearer token or of the cluster secret, and every client
 * under AllowAllAuthenticator. Any thread may call this while a reference is held. */
enum auth_rights auth_principal_get_rights(const struct auth_principal *principal);
/* Returns BASE_E_UNAUTHORIZED unless the principal has the rights `needed`, which is ORDINARY or
 * SUPERUSER, or UNAVAILABLE if they cannot be confirmed. NULL and threads are as
 * for auth_principal_get_rights(). */
BASE_MUST int auth_principal_check(const struct auth_principal *principal, enum auth_rights needed,
                                   struct base_err *err);

/* Makes every decision about a permission, whichever way a request came in.
 *
 * Returns OK if `principal` has `permission` on `resource` or on one of its parents. Otherwise
 * returns UNAUTHORIZED with Cassandra's text, which names the permission and the resource, or
 * UNAVAILABLE if this node cannot read the role's rights. `err` may be NULL.
 *
 * A NULL principal and a superuser have all permissions. Under AllowAllAuthorizer, other roles have
 * all permissions except BACKUP and those on system_auth and on roles.
 *
 * Any thread may call this while it holds a reference to the principal. The decision uses the
 * rights that the node read last, so a request must first have passed
 * auth_principal_is_current(). The function performs no I/O and allocates nothing. */
BASE_MUST int auth_authorize(const struct auth_principal *principal, enum cql_permission permission,
                             const struct cql_resource *resource, struct base_err *err);

/* Returns true if a request that arrived at `arrived_ns` (the loop's time) can be authorized
 * without waiting for a new read of the role. That is the case if the role was read at most
 * roles_validity, and under CassandraAuthorizer also permissions_validity, before the request
 * arrived. It is also the case if waiting would be useless: the login has ended, or too few
 * replicas responded to the latest read. It is true for NULL. */
bool auth_principal_is_current(const struct auth_principal *principal, uint64_t arrived_ns);

/* A wait for a read of a role. The caller zeroes it, sets `done`, and keeps it until `done` is
 * called. That happens once, also if the read fails or the node stops, and never from inside the
 * call that began the wait. */
struct auth_role_wait {
    void (*done)(struct auth_role_wait *wait);
    bool is_waiting; /* true from the start of the wait until just before `done` is called */

    /* The rest is private to auth. */
    uint64_t arrived_ns;
    uint64_t since_ns; /* only a read that began at this time or later ends the wait */
    struct auth_role_wait *next;
};
/* Waits until the rights are current. auth_principal_is_current() must have returned false. */
void auth_principal_await(struct auth_principal *principal, uint64_t arrived_ns,
                          struct auth_role_wait *wait);

#endif
