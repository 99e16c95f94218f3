/* Who may log in: roles are read from system_auth.roles and remembered for roles_validity; a
 * password is compared on the pool.
 *
 * The default superuser, cassandra with the password cassandra, is there as long as no row says
 * otherwise, so that a new cluster can be logged in to; with its default password it logs in from
 * loopback only. (Cassandra writes the row at the first start.)
 *
 * Invariants:
 *  1. Every login costs one bcrypt, whoever it is for: how long it takes does not tell whether a
 *     role is there.
 *  2. What is remembered was read by a lookup during which no role changed here. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/consistency.h"
#include "node/auth/auth.h"
#include "node/auth/auth_private.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"
#include "replication/replication.h"
#include "ring/members.h"

/* How long a read waits before a lower level is tried. Silent replicas count as alive until the
 * failure detector convicts them, and drivers give a whole login about 5 s. */
#define FALLBACK_NS UINT64_C(1000000000)

/* Of a cluster. */

struct nodei_auth *nodei_auth(struct node *node)
{
    struct nodei_cluster *cluster = node->cluster;
    if (!cluster->auth && (cluster->auth = calloc(1, sizeof *cluster->auth)))
        cluster->auth->queue_end = &cluster->auth->queue;
    return cluster->auth;
}

bool nodei_auth_stop(struct node *node, bool now)
{
    struct nodei_auth *auth = node->cluster->auth;
    if (!auth)
        return true;
    auth->closing = true;
    nodei_hash_refuse_all(auth);
    return !auth->hashing && (auth->users == 0 || now);
}

void nodei_auth_close(struct node *node)
{
    struct nodei_auth *auth = node->cluster->auth;
    while (auth && auth->cached) {
        struct nodei_cached_role *cached = auth->cached;
        auth->cached = cached->next;
        explicit_bzero(cached, sizeof *cached);
        free(cached);
    }
    free(auth);
    node->cluster->auth = NULL;
}

bool nodei_auth_is_required(const struct node *node)
{
    return node->settings.authenticator & 1;
}

/* The cache. */

static struct nodei_cached_role **find_cached(struct nodei_auth *auth, const char *name)
{
    struct nodei_cached_role **at = &auth->cached;
    while (*at && strcmp((*at)->name, name) != 0)
        at = &(*at)->next;
    return at;
}

static void forget_role(struct nodei_auth *auth, struct nodei_cached_role **at)
{
    struct nodei_cached_role *cached = *at;
    *at = cached->next;
    auth->cached_count--;
    explicit_bzero(cached, sizeof *cached);
    free(cached);
}

void nodei_roles_forget(struct node *node, const char *name)
{
    struct nodei_auth *auth = nodei_auth(node);
    if (!auth)
        return;
    auth->changes++;
    struct nodei_cached_role **at = find_cached(auth, name);
    if (*at)
        forget_role(auth, at);
}

static const struct nodei_role *remembered(struct node *node, const char *name)
{
    struct nodei_auth *auth = nodei_auth(node);
    struct nodei_cached_role **at = auth ? find_cached(auth, name) : NULL;
    if (!at || !*at)
        return NULL;
    if (net_loop_now(node->cluster->loop).ns - (*at)->read_ns < node->settings.roles_validity_ns)
        return &(*at)->role;
    forget_role(auth, at);
    return NULL;
}

static void remember(struct node *node, const char *name, const struct nodei_role *role)
{
    struct nodei_auth *auth = nodei_auth(node);
    struct nodei_cached_role *cached =
        auth && node->settings.roles_validity_ns ? calloc(1, sizeof *cached) : NULL;
    if (!cached)
        return;
    struct nodei_cached_role **at = find_cached(auth, name);
    if (*at)
        forget_role(auth, at);
    while (auth->cached_count >= NODEI_ROLES_CACHED_MAX) {
        for (at = &auth->cached; (*at)->next; at = &(*at)->next)
            ;
        forget_role(auth, at);
    }
    snprintf(cached->name, sizeof cached->name, "%s", name);
    cached->role = *role;
    cached->read_ns = net_loop_now(node->cluster->loop).ns;
    cached->next = auth->cached;
    auth->cached = cached;
    auth->cached_count++;
}

/* Roles as stored. */

static bool is_true(struct base_slice value)
{
    return value.len == 1 && value.data[0];
}

void nodei_role_take(const char *name, const struct base_slice *values, struct nodei_role *role)
{
    bool is_default_name = strcmp(name, NODEI_DEFAULT_ROLE) == 0;
    *role = (struct nodei_role){.exists = values != NULL};
    if (values) {
        role->can_login = is_true(values[0]);
        role->is_superuser = is_true(values[1]);
        if (values[2].len && values[2].len <= NODEI_HASH_LEN_MAX)
            memcpy(role->hash, values[2].data, values[2].len);
        if (strcmp(role->hash, NODEI_DROPPED_HASH) == 0)
            *role = (struct nodei_role){0};
        else
            role->is_default = is_default_name && !role->hash[0];
    } else if (is_default_name) {
        *role = (struct nodei_role){
            .exists = true, .can_login = true, .is_superuser = true, .is_default = true};
    }
}

static enum cql_answer lookup_read(struct nodei_lookup *lookup, int consistency);

/* Returns the level at which a read sees every write at QUORUM although it is no quorum itself:
 * exactly half of the replicas, as in one of two equal data centres. Returns 0 if there is none. */
static int find_half_level(struct node *node)
{
    static const int levels[] = {[2] = BASE_CL_ONE, [4] = BASE_CL_TWO, [6] = BASE_CL_THREE};
    struct repl *repl = node->cluster->repl;
    const struct base_keyspace *keyspace =
        base_schema_keyspace(repl_schema(repl), BASE_SLICE_LIT("system_auth"));
    const struct ring_placement *placement = keyspace ? repl_placement(repl, keyspace) : NULL;
    return placement && placement->rf_total < BASE_COUNT(levels) &&
                   !ring_moves_of(repl_ring(repl), keyspace->name)
               ? levels[placement->rf_total]
               : 0;
}

/* Returns the level of the next read, or 0 if the lookup is complete. It begins at QUORUM.
 * - If a quorum has no row of the default superuser, ALL follows: a failed change of the password
 *   that reached only some replicas must not bring the default password back. Replicas that do not
 *   respond are ignored.
 * - If a level is unavailable or times out, a lower one follows: half of the replicas if that is
 *   conclusive, and otherwise ONE. */
static int next_level(const struct nodei_lookup *lookup, int rc, bool found)
{
    if (rc == BASE_OK)
        return lookup->asked == BASE_CL_QUORUM && !found &&
                       strcmp(lookup->name, NODEI_DEFAULT_ROLE) == 0
                   ? BASE_CL_ALL
                   : 0;
    if ((rc != BASE_E_UNAVAILABLE && rc != BASE_E_TIMEOUT) || lookup->asked == BASE_CL_ALL ||
        lookup->asked == BASE_CL_ONE)
        return 0;
    const int half = lookup->asked == BASE_CL_QUORUM ? find_half_level(lookup->node) : 0;
    return half ? half : BASE_CL_ONE;
}

static enum cql_answer lookup_take(struct nodei_lookup *lookup)
{
    struct base_slice values[3];
    int rc = lookup->query.rc;
    bool found = rc == BASE_OK && nodei_query_row(&lookup->query, values, BASE_COUNT(values));
    int again = next_level(lookup, rc, found);
    lookup->err = lookup->query.err;
    if (rc == BASE_OK && !found && lookup->asked == BASE_CL_ONE &&
        find_half_level(lookup->node) != BASE_CL_ONE &&
        strcmp(lookup->name, NODEI_DEFAULT_ROLE) == 0)
        rc = base_err_set(&lookup->err, BASE_E_UNAVAILABLE,
                          "too few replicas of system_auth live to know the role");
    else if (rc == BASE_E_NOTFOUND || /* no such table yet: a new cluster */
             (lookup->asked == BASE_CL_ALL && (rc == BASE_E_UNAVAILABLE || rc == BASE_E_TIMEOUT)))
        rc = BASE_OK;
    lookup->rc = rc;
    nodei_role_take(lookup->name, found ? values : NULL, &lookup->role);
    nodei_query_end(&lookup->query);
    return again ? lookup_read(lookup, again) : CQL_DONE;
}

static void lookup_done(struct nodei_query *query)
{
    struct nodei_lookup *lookup = BASE_CONTAINER(query, struct nodei_lookup, query);
    if (lookup_take(lookup) == CQL_DONE)
        lookup->done(lookup);
}

static enum cql_answer lookup_read(struct nodei_lookup *lookup, int consistency)
{
    const struct cql_value values[] = {nodei_value_text(lookup->name)};
    lookup->asked = consistency;
    lookup->query.read_timeout_ns = consistency == BASE_CL_ONE ? 0 : FALLBACK_NS;
    if (nodei_query_start(
            &lookup->query, lookup->node,
            "SELECT can_login, is_superuser, salted_hash FROM system_auth.roles WHERE role = ?",
            values, BASE_COUNT(values), consistency) == CQL_PENDING)
        return CQL_PENDING;
    return lookup_take(lookup);
}

enum cql_answer nodei_lookup_start(struct nodei_lookup *lookup, struct node *node, const char *name)
{
    snprintf(lookup->name, sizeof lookup->name, "%s", name);
    lookup->node = node;
    lookup->query.done = lookup_done;
    return lookup_read(lookup, BASE_CL_QUORUM);
}

/* Logging in. */

struct login {
    struct nodei_login *login;
    struct node *node;
    struct nodei_lookup lookup;
    struct nodei_hash hash;
    struct nodei_role role;
    uint64_t changes;
    bool default_password; /* what was given is it: compared here, for nothing is stored */
};

static void login_end(struct login *l, int rc)
{
    struct nodei_login *login = l->login;
    login->rc = rc;
    if (rc != BASE_OK)
        login->can_login = login->is_superuser = false;
    l->node->cluster->auth->users--;
    explicit_bzero(l, sizeof *l);
    free(l);
    login->state = NULL;
    login->done(login);
}

static void hash_done(struct nodei_hash *hash)
{
    struct login *l = BASE_CONTAINER(hash, struct login, hash);
    struct nodei_login *login = l->login;
    bool right = l->role.is_default ? l->default_password && login->from_loopback : hash->matches;
    if (hash->rc != BASE_OK) {
        login_end(l, base_err_set(&login->err, hash->rc, "Unable to perform authentication: %s",
                                  hash->rc == BASE_E_OVERLOADED ? "too many logins wait"
                                                                : base_err_words(hash->rc)));
    } else if (!l->role.exists || !right) {
        login_end(l,
                  base_err_set(&login->err, BASE_E_UNAUTHORIZED,
                               "Provided username %s and/or password are incorrect", login->user));
    } else if (!l->role.can_login) {
        login_end(l, base_err_set(&login->err, BASE_E_UNAUTHORIZED, "%s is not permitted to log in",
                                  login->user));
    } else {
        login->can_login = true;
        login->is_superuser = l->role.is_superuser;
        login_end(l, BASE_OK);
    }
}

static void check_password(struct login *l)
{
    snprintf(l->hash.stored, sizeof l->hash.stored, "%s", l->role.hash);
    l->hash.done = hash_done;
    nodei_hash_start(l->node, &l->hash);
}

/* The lookup has ended. */
static void found(struct login *l)
{
    struct nodei_login *login = l->login;
    if (l->lookup.rc != BASE_OK) {
        login_end(l, base_err_set(&login->err, l->lookup.rc,
                                  "Unable to perform authentication: %.300s", l->lookup.err.text));
        return;
    }
    if (l->node->cluster->auth->closing) {
        login_end(l,
                  base_err_set(&login->err, BASE_E_CLOSED, "Unable to perform authentication: %s",
                               base_err_words(BASE_E_CLOSED)));
        return;
    }
    l->role = l->lookup.role;
    if (l->changes == l->node->cluster->auth->changes)
        remember(l->node, login->user, &l->role);
    check_password(l);
}

static void login_lookup_done(struct nodei_lookup *lookup)
{
    found(BASE_CONTAINER(lookup, struct login, lookup));
}

void nodei_login_start(struct node *node, struct nodei_login *login)
{
    struct nodei_auth *auth = nodei_auth(node);
    struct login *l = auth ? calloc(1, sizeof *l) : NULL;
    login->rc = BASE_OK;
    login->err = (struct base_err){0};
    login->can_login = login->is_superuser = false;
    if (!l) {
        explicit_bzero(login->password, sizeof login->password);
        login->rc = base_err_no_memory(&login->err, "Unable to perform authentication");
        login->done(login);
        return;
    }
    auth->users++;
    login->state = l;
    l->login = login;
    l->node = node;
    l->changes = auth->changes;
    l->default_password = strcmp(login->password, NODEI_DEFAULT_ROLE) == 0;
    snprintf(l->hash.password, sizeof l->hash.password, "%s", login->password);
    explicit_bzero(login->password, sizeof login->password);
    const struct nodei_role *role = remembered(node, login->user);
    if (role || !login->user[0]) { /* no role is called nothing */
        if (role)
            l->role = *role;
        check_password(l);
        return;
    }
    l->lookup.done = login_lookup_done;
    if (nodei_lookup_start(&l->lookup, node, login->user) == CQL_DONE)
        found(l);
}

/* The service. */

static bool is_done(struct nodei_cluster *cluster, bool late)
{
    return nodei_auth_stop(cluster->node, late);
}

static void free_auth(struct nodei_cluster *cluster)
{
    nodei_auth_close(cluster->node);
}

const struct nodei_service nodei_auth_service = {
    .is_done = is_done, .free = free_auth, .guard = &nodei_roles_guard};
