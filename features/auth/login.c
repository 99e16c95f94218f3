/* Password authentication. Checks a role's password and creates its principal, which represents the
 * login and its rights (rights.h).
 *
 * The default superuser, cassandra with the password cassandra, exists implicitly until a row
 * overrides it, so that clients can log in to a new cluster. (Cassandra writes the row at the first
 * start.) The default password is accepted from loopback only.
 *
 * Invariant: every login without a valid ticket costs one bcrypt, so its duration does not reveal
 * whether a role exists. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/checksum.h"
#include "base/hex.h"
#include "features/auth/auth_private.h"
#include "node/cluster/service.h"

/* Node state. */

struct authi_state *authi_get_state(const struct node_cluster *cluster)
{
    return node_service_get_state(cluster, &auth_service);
}

struct authi_state *authi_open_state(struct node *node)
{
    struct authi_state *auth = authi_get_state(node->cluster);
    if (!auth && (auth = calloc(1, sizeof *auth))) {
        auth->node = node;
        node_service_set_state(node->cluster, &auth_service, auth);
    }
    return auth;
}

int authi_check_running(const struct node *node, struct base_err *err)
{
    return authi_get_state(node->cluster)->closing
               ? base_err_set(err, BASE_E_CLOSED, "%s", base_err_describe(BASE_E_CLOSED))
               : BASE_OK;
}

/* Logging in. */

/* The private state of a login in progress. `request` belongs to the caller. */
struct login_op {
    struct auth_login *request;
    struct node *node;
    struct auth_role_wait wait;
    struct authi_role_state *state;
    struct authi_role role;
    struct authi_hash hash;
    char password[AUTHI_PASSWORD_LEN_MAX + 1]; /* for the ticket; the hash wipes its own copy */
    bool has_ticket;                           /* request->ticket is valid */
    bool default_password; /* the client sent the default password, which has no stored hash */
};

/* A ticket is its expiry time in seconds and a MAC of that time, the role, the stored hash and the
 * password, both in hexadecimal. It thus proves that a member has found the two to match. */
enum { TICKET_LIFETIME_S = 300, TICKET_TIME_LEN = 16 };

/* Computes the ticket that expires at `expires_s`. Returns false if the cluster has no secret. */
static bool make_ticket(const struct login_op *op, uint64_t expires_s, char out[CQL_TICKET_LEN + 1])
{
    const struct net_secrets *secrets = node_cluster_get_secrets(op->node->cluster);
    char text[64 + sizeof op->request->user + sizeof op->role.hash + sizeof op->password];
    uint8_t mac[NET_MAC_LEN];

    snprintf(out, TICKET_TIME_LEN + 1, "%016llx", (unsigned long long)expires_s);
    const int len = snprintf(text, sizeof text, "ringlet ticket %s%c%s%c%s%c%s", out, 0,
                             op->request->user, 0, op->role.hash, 0, op->password);
    const bool is_made = net_secrets_sign(secrets, base_slice(text, (size_t)len), mac);
    explicit_bzero(text, sizeof text);

    if (is_made)
        base_hex_print(base_slice(mac, sizeof mac), out + TICKET_TIME_LEN);
    return is_made;
}

static uint64_t get_now_s(const struct login_op *op)
{
    return (uint64_t)base_clock_wall(op->node->clock).us / 1000000u;
}

static bool is_valid_ticket(const struct login_op *op, const char ticket[CQL_TICKET_LEN + 1])
{
    char expected[CQL_TICKET_LEN + 1] = "";
    memcpy(expected, ticket, TICKET_TIME_LEN);
    const uint64_t expires_s = strtoull(expected, NULL, 16);

    return expires_s > get_now_s(op) && make_ticket(op, expires_s, expected) &&
           base_slice_equal_in_constant_time(base_slice_str(expected), base_slice_str(ticket));
}

static char *get_remembered_ticket(const struct login_op *op)
{
    struct authi_state *auth = authi_get_state(op->node->cluster);
    const char *user = op->request->user;
    return auth->tickets[base_checksum(user, strlen(user)) % BASE_COUNT(auth->tickets)];
}

/* Returns true if the client's ticket is valid, or else the one that the node remembers, which then
 * replaces it. The node forgets its ticket here, and only a successful login restores it. A
 * sequence of wrong passwords therefore needs one hash for each answer, however early the client
 * gives up. */
static bool take_ticket(struct login_op *op)
{
    char *ticket = op->request->ticket, *remembered = get_remembered_ticket(op);
    if (is_valid_ticket(op, ticket))
        return true;

    memcpy(ticket, remembered, CQL_TICKET_LEN + 1);
    explicit_bzero(remembered, CQL_TICKET_LEN + 1);
    return is_valid_ticket(op, ticket);
}

/* Ends a login whose result is in `login->rc` and `login->err`. `cause` is for the log. */
static void end_login(struct node *node, struct auth_login *login, bool role_exists,
                      const char *cause)
{
    authi_login_audit(node, login->method, login->address, login->user, role_exists, cause);
    if (login->rc != BASE_OK) {
        authi_login_log_failure(node, login->method, login->address, login->user, cause);
        auth_principal_release(login->principal);
        login->principal = NULL;
    }
    login->done(login);
}

/* Wipes and frees `op`, and then ends the login with `rc`. */
static void finish_login(struct login_op *op, int rc, const char *cause)
{
    struct auth_login *login = op->request;
    struct node *node = op->node;
    const bool role_exists = op->role.exists;
    authi_get_state(node->cluster)->users--;
    explicit_bzero(op, sizeof *op);
    free(op);
    login->rc = rc;
    end_login(node, login, role_exists, cause);
}

/* Ends a login whose credentials could not be checked. */
static void abort_login(struct login_op *op, int rc, const char *why)
{
    finish_login(
        op, base_err_set(&op->request->err, rc, "Unable to perform authentication: %.300s", why),
        base_err_describe(rc));
}

/* Rejects the credentials. The client gets the same message whatever the cause is. */
static void reject_login(struct login_op *op, const char *cause)
{
    finish_login(op,
                 base_err_set(&op->request->err, BASE_E_UNAUTHORIZED,
                              "Provided username %s and/or password are incorrect",
                              op->request->user),
                 cause);
}

/* Accepts or rejects the login once bcrypt has finished. Even a role that does not exist is
 * rejected only here, so that every login takes the time of one hash. */
static void on_password_hashed(struct authi_hash *hash)
{
    struct login_op *op = BASE_CONTAINER(hash, struct login_op, hash);
    struct auth_login *login = op->request;
    if (hash->rc != BASE_OK) {
        abort_login(op, hash->rc,
                    hash->rc == BASE_E_OVERLOADED ? "too many pending logins"
                                                  : base_err_describe(hash->rc));
    } else if (!op->role.exists) {
        reject_login(op, "the role does not exist");
    } else if (!op->role.hash[0]) {
        reject_login(op, "the role has no password");
    } else if (!(op->role.is_default ? op->default_password : hash->matches)) {
        reject_login(op, "the password is wrong");
    } else if (op->role.is_default && !net_address_is_loopback(login->address)) {
        reject_login(op, "the default password is accepted from loopback only");
    } else if (!op->role.can_login) {
        finish_login(op,
                     base_err_set(&login->err, BASE_E_UNAUTHORIZED, "%s is not permitted to log in",
                                  login->user),
                     "the role has LOGIN = false");
    } else if (auth_principal_get_rights(login->principal) == AUTH_RIGHTS_NONE) {
        reject_login(op, "the role was changed during the login");
    } else {
        login->principal->ends_with_password = login->method == AUTH_LOGIN_DASHBOARD;
        if (!op->has_ticket && !make_ticket(op, get_now_s(op) + TICKET_LIFETIME_S, login->ticket))
            login->ticket[0] = 0;
        if (login->uses_ticket)
            memcpy(get_remembered_ticket(op), login->ticket, sizeof login->ticket);
        finish_login(op, BASE_OK, NULL);
    }
}

/* Starts the password check. The principal is created first, so that it notices changes to the role
 * while the hash is queued. */
static void check_password(struct auth_role_wait *wait)
{
    struct login_op *op = BASE_CONTAINER(wait, struct login_op, wait);
    struct base_err err = {0};
    int rc = authi_principal_new(op->state, &op->role, &op->request->principal, &err);
    if (rc != BASE_OK) {
        abort_login(op, rc, err.text);
        return;
    }

    op->hash.matches = op->has_ticket = op->request->uses_ticket && take_ticket(op);
    if (op->has_ticket) {
        on_password_hashed(&op->hash);
        return;
    }

    memcpy(op->hash.password, op->password, sizeof op->password - 1);
    memcpy(op->hash.stored, op->role.hash, sizeof op->hash.stored);
    op->hash.client = op->request->address;
    op->hash.is_abandoned = &op->request->is_abandoned;
    op->hash.done = on_password_hashed;
    authi_hash_start(op->node, &op->hash);
}

void auth_login_start(struct node *node, struct auth_login *login)
{
    struct authi_state *auth = authi_open_state(node);
    login->err = (struct base_err){0};
    login->principal = NULL;

    login->rc = auth_audit_admit(auth_audit_get(node), &login->err);
    if (login->rc != BASE_OK) {
        explicit_bzero(login->password, sizeof login->password);
        login->done(login);
        return;
    }

    struct login_op *op = auth ? calloc(1, sizeof *op) : NULL;
    if (!op) {
        explicit_bzero(login->password, sizeof login->password);
        login->rc = base_err_no_memory(&login->err, "Unable to perform authentication");
        end_login(node, login, false, base_err_describe(login->rc));
        return;
    }

    auth->users++;
    op->request = login;
    op->node = node;
    op->default_password = strcmp(login->password, AUTHI_DEFAULT_ROLE) == 0;
    memcpy(op->password, login->password, strnlen(login->password, AUTHI_PASSWORD_LEN_MAX));
    explicit_bzero(login->password, sizeof login->password);

    op->wait.done = check_password;
    int rc = authi_role_state_open(node, login->user, &op->wait, &op->state);
    if (rc != BASE_OK)
        abort_login(op, rc, base_err_describe(rc));
    else if (!op->wait.is_waiting)
        check_password(&op->wait);
}

/* The service. */

static int check_options(struct node_cluster *cluster, struct base_err *err)
{
    if (node_auth_has_permissions(cluster->node) && !node_auth_is_required(cluster->node))
        return base_err_set(err, BASE_E_CONFIG,
                            "authorizer: CassandraAuthorizer requires clients to log in; set "
                            "authenticator: PasswordAuthenticator");
    return BASE_OK;
}

/* Ends waiting logins with CLOSED and returns true once no work remains. If `late` is set, it does
 * not wait for reads in progress, which repl_close() ends. */
static bool stop_auth(struct node_cluster *cluster, bool late)
{
    struct authi_state *auth = authi_get_state(cluster);
    if (!auth)
        return true;
    auth->closing = true;
    net_loop_disarm(cluster->loop, &auth->watch.timer);
    authi_hash_cancel_queued(auth);
    authi_role_states_stop(auth);
    authi_login_failures_flush(auth);
    return !auth->hashing && (auth->users == 0 || late);
}

static void free_auth(struct node_cluster *cluster)
{
    free(authi_get_state(cluster));
    node_service_set_state(cluster, &auth_service, NULL);
}

const struct node_service auth_service = {.check = check_options,
                                          .on_state_change = authi_grant_watch_start,
                                          .on_member = authi_grant_watch_start,
                                          .report_degraded = authi_grant_watch_report,
                                          .is_done = stop_auth,
                                          .free = free_auth,
                                          .authorizer = &authi_roles_authorizer};
