/* Internals of auth: stored roles, password hashing and role lookups. A principal is one login
 * of a role, with its current rights (rights.h). */
#ifndef FEATURES_AUTH_AUTH_PRIVATE_H
#define FEATURES_AUTH_AUTH_PRIVATE_H

#include "base/executor.h"
#include "features/auth/auth.h"
#include "features/auth/directory.h"
#include "net/net.h"

struct cql_context;
struct node;
struct node_cluster;

/* bcrypt ignores the bytes of a password after this many. */
#define AUTHI_PASSWORD_LEN_MAX 72
/* The bcrypt cost of new hashes. Each step doubles the time. */
#define AUTHI_HASH_COST_DEFAULT 10
/* The superuser of every new cluster. It exists implicitly until a row overrides it. */
#define AUTHI_DEFAULT_ROLE "cassandra"
/* Stored in place of a hash when the default superuser is dropped, because deleting its row would
 * restore it. No password has this hash. */
#define AUTHI_DROPPED_HASH "!"
/* Stored in place of a hash when the default superuser gets a row but keeps its password. */
#define AUTHI_DEFAULT_HASH "*"

/* Passwords (password.c). */

/* A bcrypt computation on the thread pool. The caller keeps it until `done` is called, which
 * happens on the loop and never from inside authi_hash_start(). */
struct authi_hash {
    char password[AUTHI_PASSWORD_LEN_MAX + 1]; /* wiped before `done` */
    /* The hash to verify the password against. If it is empty, the check fails but still takes the
     * time of a hash. If `creates_hash` is set, a new hash is created instead. */
    char stored[AUTHI_HASH_LEN_MAX + 1];
    bool creates_hash; /* create a new hash instead of verifying the password */
    /* The address of a login, or the role that runs a statement. Clients are served round-robin.
     * The string must be valid until `done`. */
    const char *client;
    const bool *is_abandoned; /* NULL, or the flag of struct auth_login */
    void (*done)(struct authi_hash *hash);
    /* The result, valid in `done`. */
    int rc;       /* OK, OVERLOADED (the queue is full), CLOSED, NOMEM or INTERNAL */
    bool matches; /* the password matches `stored` */
    char new_hash[AUTHI_HASH_LEN_MAX + 1]; /* the new hash, if `creates_hash` is set */
    /* The rest is private to password.c. */
    struct base_job job;
    struct net_task task;
    struct node_cluster *cluster;
    struct authi_hash *next;
    uint64_t round;     /* round of the round-robin queue in which the hash runs */
    uint64_t queued_ns; /* monotonic */
    uint8_t salt[16];
};
/* Queues the computation. Call it on the loop's thread. */
void authi_hash_start(struct node *node, struct authi_hash *hash);
struct authi_state;
/* Fails all queued computations with CLOSED. */
void authi_hash_cancel_queued(struct authi_state *auth);
/* Returns true if `text` has the form of a bcrypt hash ("$2a$10$…") with a supported cost. */
bool authi_hash_is_valid(struct base_slice text);
/* Returns the cost of a valid hash. */
int authi_hash_get_cost(struct base_slice text);

/* Roles as stored (lookup.c). AUTHI_LOGIN_SINCE_NO_ROW is the `login_since_us` of the default
 * superuser while it has no row. */

#define AUTHI_LOGIN_SINCE_NO_ROW INT64_MIN
struct authi_role {
    bool exists, can_login, is_superuser;
    bool has_row;                      /* differs from `exists` only for the default superuser */
    bool login_expires;                /* can_login was written with a TTL */
    bool is_default;                   /* the default superuser with its default password */
    char hash[AUTHI_HASH_LEN_MAX + 1]; /* empty if the role has no password */
    /* The write time of can_login. Only CREATE ROLE and a change of LOGIN write that column, so a
     * different value reveals that the role was dropped or disabled between two reads. */
    int64_t login_since_us;
};
/* The columns that authi_role_decode() expects. */
#define AUTHI_ROLE_COLUMNS                                                                         \
    "can_login, is_superuser, salted_hash, WRITETIME(can_login), TTL(can_login)"
#define AUTHI_ROLE_COLUMN_COUNT 5
/* A whole row has the name, those columns and, if authi_directory_uses_ids(), three more. */
#define AUTHI_SELECT_ROLES(more) "SELECT role, " AUTHI_ROLE_COLUMNS more " FROM system_auth.roles"
#define AUTHI_SELECT_OLD_ROLES AUTHI_SELECT_ROLES("")
#define AUTHI_SELECT_NEW_ROLES AUTHI_SELECT_ROLES(", id, member_of, member_of_ids")
#define AUTHI_SELECT_GRANTS                                                                        \
    "SELECT role, resource, permissions, role_id, resource_id, schema_epoch FROM "                 \
    "system_auth.role_permissions"
enum { AUTHI_ID_AT = 1 + AUTHI_ROLE_COLUMN_COUNT, AUTHI_ROW_COLUMN_COUNT = AUTHI_ID_AT + 3 };
/* Returns false if the name is empty, too long or contains a NUL byte. */
bool authi_role_name_is_valid(struct base_slice name);
/* Decodes the row of the role `name`. `values` is NULL if the role has no row. */
void authi_role_decode(const char *name, const struct base_slice *values, struct authi_role *role);

/* How long a read waits before a lower consistency level is tried. A replica that has just failed
 * counts as alive until the failure detector convicts it, so a read that needs it times out instead
 * of failing at once. Drivers give a whole login about 5 s, and the fallback reads must fit into
 * that time. */
#define AUTHI_FALLBACK_TIMEOUT_NS UINT64_C(1000000000)
/* How often a read is repeated because the schema has changed under it. */
#define AUTHI_STALE_RETRIES_MAX 5
/* Returns the consistency level at which to repeat a read of system_auth that was unavailable or
 * timed out at the level `failed`, or 0 if there is none. QUORUM is followed by a level that reads
 * exactly half of the replicas, which is still conclusive. If `may_be_local` is set and there are
 * replicas in several data centres, LOCAL_QUORUM comes last. It is never conclusive. ONE is ruled
 * out if this node was rolled back or the failed read has met such a replica (`has_old_copy`). */
int authi_find_fallback_level(struct node *node, int failed, bool may_be_local, bool has_old_copy);

/* A read of one role from its replicas. The caller keeps it until it has finished. */
struct authi_lookup {
    void (*done)(struct authi_lookup *lookup); /* called only after CQL_PENDING */
    /* If this is set, `row` receives the role's whole row, or nulls if it has none. With replicas
     * in several data centres, the role's own grants are read at the same time. The caller must
     * free both with authi_lookup_end(). */
    bool keeps_row;
    struct base_slice row[AUTHI_ROW_COLUMN_COUNT];
    bool has_grants; /* `grants_query` has them */
    int rc;
    struct base_err err;
    struct authi_role role;
    bool is_conclusive; /* the read has seen every write that reached a quorum */
    char name[AUTH_ROLE_LEN_MAX + 1];
    struct node *node;
    int read_consistency; /* the consistency level of the last read */
    uint64_t read_ns;     /* the loop's time at which the read that yielded `role` began */
    unsigned stale_count, pending_count;
    bool has_ids; /* the last read has selected the columns for IDs */
    struct node_async query, grants_query;
};
void authi_lookup_end(struct authi_lookup *lookup);
/* Starts reading the role `name`. Returns CQL_DONE if the result is available, or CQL_PENDING if
 * lookup->done will be called. */
enum cql_progress authi_lookup_start(struct authi_lookup *lookup, struct node *node,
                                     const char *name);

/* Roles that are in use (rights.c). A principal is one login of a role, and all principals of a
 * role share a authi_role_state, which caches the role. */

/* Finds or creates the state of a role for a login. If the cached role is missing, expired or not
 * from a conclusive read, the login must wait for a new read: `wait->is_waiting` is then set, and
 * *out is valid only inside `wait->done`. Otherwise *out is valid until the caller returns to the
 * loop. Returns NOMEM or CLOSED on failure. */
BASE_MUST int authi_role_state_open(struct node *node, const char *name,
                                    struct auth_role_wait *wait, struct authi_role_state **out);
/* Copies the role to `role` and creates a principal for a login whose password the caller has yet
 * to check. The principal's login ends if the role's password changes, so a change during that
 * check is noticed. If the role cannot log in, the principal starts with AUTH_RIGHTS_NONE. Returns
 * NOMEM or the error of the role's latest read on failure. */
BASE_MUST int authi_principal_new(struct authi_role_state *state, struct authi_role *role,
                                  struct auth_principal **out, struct base_err *err);
/* Reads the principal's role again, regardless of roles_validity. Returns CQL_DONE, and does not
 * call `wait->done`, if the principal is NULL or has ended, or if the node is stopping. */
enum cql_progress authi_principal_refresh(const struct auth_principal *principal,
                                          struct auth_role_wait *wait);
/* Like authi_principal_refresh(), for a request that has been denied. It also returns CQL_DONE if
 * the role has been denied too often of late, or if its latest read failed. */
enum cql_progress authi_principal_refresh_after_denial(const struct auth_principal *principal,
                                                       struct auth_role_wait *wait);
/* Records that this node has changed the role or its grants, so that the next request of the role
 * or of one that inherits it sees the change. */
void authi_role_invalidate(struct node *node, struct base_slice name);
/* Ends all waits and background reads. Principals lose their superuser rights. */
void authi_role_states_stop(struct authi_state *auth);

/* Failed logins (failures.c). */

struct authi_login_failures {
    uint64_t totals[AUTH_LOGIN_METHODS]; /* failures since startup, by method */
    uint64_t in_window;      /* failures in the current window of the log's rate limit */
    struct net_timer window; /* ends that window */
};
/* Ends the current window of the rate limit and logs how many failures it has suppressed. */
void authi_login_failures_flush(struct authi_state *auth);
/* The two halves of auth_login_report_failure(). The second also records a successful login, for
 * which `cause` is NULL, and withholds the name unless `role_exists` is set. */
void authi_login_log_failure(struct node *node, enum auth_login_method method, const char *address,
                             const char *role, const char *cause);
void authi_login_audit(struct node *node, enum auth_login_method method, const char *address,
                       const char *role, bool role_exists, const char *cause);

/* Decisions (authorize.c). */

/* The immutable permissions of one role, including those that it inherits. */
struct authi_grants {
    /* Has the roles that it may inherit, and the grants that apply to it, sorted by `keys`. */
    struct authi_directory directory;
    /* These have the bit 1 << kind for each kind of resource among the grants. */
    unsigned kinds_with_id, kinds_without_id;
    bool is_superuser;
    bool is_local; /* they were read at LOCAL_QUORUM, and may lack another data centre's changes */
    uint64_t keys[]; /* the search key of each grant */
};
/* Returns the grants of `role` and empties `from`, or returns NULL if out of memory. */
struct authi_grants *authi_grants_new(struct authi_directory *from, const char *role);
/* NULL is ignored. */
void authi_grants_free(struct authi_grants *grants);
/* Checks the requirements of a schema or role statement against the objects that it is about to
 * change: those of `context`, and the roles in `roles`, which may be NULL if it names none. */
BASE_MUST int authi_authorize_again(const struct auth_principal *principal,
                                    const struct cql_statement *statement,
                                    const struct cql_context *context,
                                    const struct authi_directory *roles, struct base_err *err);
/* Returns UNAUTHORIZED unless the principal is a superuser. `denial` is the message for an ordinary
 * role. */
BASE_MUST int authi_require_superuser(const struct auth_principal *principal, const char *denial,
                                      struct base_err *err);
/* Returns UNAUTHORIZED with Cassandra's message for a role statement. */
BASE_MUST int authi_deny_role_statement(const struct auth_principal *principal,
                                        struct base_err *err);
/* Returns true if the client is granted the objects that it creates. */
bool authi_grants_to_creator(const struct node_client *client);

/* Statements. Each function has the contract of cql_port_ops.admin. */

/* Executes CREATE, ALTER or DROP of a role or user (roles.c). */
enum cql_progress authi_roles_change(struct node_client *client, struct cql_admin *admin);
/* Executes LIST ROLES, LIST USERS or LIST PERMISSIONS (list.c). */
enum cql_progress authi_roles_list(struct node_client *client, struct cql_admin *admin);
/* Executes GRANT or REVOKE of permissions or of a role (grants.c). */
enum cql_progress authi_grants_change(struct node_client *client, struct cql_admin *admin);
/* Ends a successful CREATE by granting the client all permissions on `created`, which is used only
 * during the call. A failure becomes a warning. */
enum cql_progress authi_grant_to_creator(struct node_client *client, struct cql_admin *admin,
                                         const struct cql_resource *created);
/* Adds a warning to a statement that may have taken rights away if all members of some data centre
 * are down, because an isolated data centre keeps the old rights (grants.c). */
void authi_warn_of_isolated_dc(struct node *node, struct cql_admin *admin);
/* Ends a successful DROP by removing the grants and memberships that refer to dropped objects
 * (sweep.c). A failure is only logged. */
enum cql_progress authi_sweep_start(struct node *node, struct cql_admin *admin);

/* Grants that this node ignores (watch.c). */

struct authi_grant_watch {
    struct net_timer timer; /* `fired` is NULL until the watch has started */
    struct node_async query;
    bool has_grants;
};
/* Starts to check for grants regularly if the node has AllowAllAuthorizer and the cluster has ever
 * had any. It may be called repeatedly. */
void authi_grant_watch_start(struct node_cluster *cluster);
struct base_degraded;
void authi_grant_watch_report(struct node_cluster *cluster, struct base_degraded *report);

/* The node's authentication state (login.c). */

struct authi_state {
    struct node *node;
    LIST_HEAD(, authi_role_state) states; /* list of the roles that are in use */
    struct authi_login_failures failures;
    /* The latest ticket of each role, by a hash of the role's name. A slot may be empty. */
    char tickets[64][CQL_TICKET_LEN + 1];
    struct authi_grant_watch watch;
    /* the running computation (or NULL), and the list of waiting ones */
    struct authi_hash *hashing, *queue;
    size_t queued; /* length of `queue` */
    size_t users;  /* logins, reads and changes of roles in progress */
    bool closing;  /* the node is stopping, and new work fails with CLOSED */
};
/* Returns the node's authentication state, creating it on first use, or NULL if out of memory. */
struct authi_state *authi_open_state(struct node *node);
/* Returns CLOSED if the node is stopping. The state must exist. */
BASE_MUST int authi_check_running(const struct node *node, struct base_err *err);
/* Returns the state, or NULL if it has not been created. */
struct authi_state *authi_get_state(const struct node_cluster *cluster);

#endif
