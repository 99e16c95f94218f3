/* HTTP authentication and login sessions. A client authenticates with the node's token, the cluster
 * secret, or the session token of a role. POST /api/v1/login takes {"user": …, "password": …} and
 * returns a session token, which the client sends in the Authorization header like the other
 * credentials.
 *
 * Invariants:
 *  1. Roles can log in only if CQL clients have to (PasswordAuthenticator), and by the same rules.
 *     Without password authentication, a role name proves nothing.
 *  2. Only this node's memory and the client hold a session token. It expires when the node stops,
 *     after SESSION_LIFETIME_NS, after SESSION_IDLE_NS without use, or when its principal becomes
 *     invalid.
 *  3. A new session evicts only a session of the same role. A role has at most ROLE_SESSIONS_MAX of
 *     the SESSIONS_MAX sessions.
 *  4. The password is wiped from the request. */
#include <stdlib.h>
#include <string.h>

#include "base/json.h"
#include "features/auth/auth.h"
#include "node/cluster/service.h"
#include "server/http/http_private.h"

enum { SESSIONS_MAX = 1024, ROLE_SESSIONS_MAX = 32 };
#define SWEEP_NS (UINT64_C(60) * 1000000000u)
#define SESSION_IDLE_NS (UINT64_C(1800) * 1000000000u)
#define SESSION_LIFETIME_NS (UINT64_C(43200) * 1000000000u)

struct session {
    struct auth_principal *principal; /* NULL if the slot is free */
    char token[NET_TOKEN_LEN + 1];
    uint64_t began_ns, used_ns;
};

struct serveri_logins {
    struct node_cluster *cluster;
    struct session sessions[SESSIONS_MAX];
    /* ends expired sessions, so that the node stops refreshing their roles */
    struct net_timer sweep;
    size_t in_flight; /* logins in progress */
    bool stopping;    /* new logins are rejected; pending ones end when replication stops */
};

/* A POST login request whose password is being checked. */
struct pending_login {
    struct auth_login attempt;
    struct serveri_logins *logins;
    struct net_http_request *request;
};

/* Sessions. */

static void end_session(struct session *session)
{
    auth_principal_release(session->principal);
    explicit_bzero(session, sizeof *session);
}

/* Ends the session if it has expired or its principal has lost all rights. Returns true if the slot
 * still holds a session. */
static bool check_session_alive(const struct serveri_logins *logins, struct session *session)
{
    if (!session->principal)
        return false;
    const uint64_t now = net_loop_now(logins->cluster->loop).ns;
    if (now - session->used_ns > SESSION_IDLE_NS || now - session->began_ns > SESSION_LIFETIME_NS ||
        auth_principal_get_rights(session->principal) == AUTH_RIGHTS_NONE)
        end_session(session);
    return session->principal != NULL;
}

static void sweep_sessions(struct net_timer *timer)
{
    struct serveri_logins *logins = BASE_CONTAINER(timer, struct serveri_logins, sweep);
    bool any = false;
    for (size_t i = 0; i < SESSIONS_MAX; i++)
        any |= check_session_alive(logins, &logins->sessions[i]);
    if (any)
        net_loop_arm(logins->cluster->loop, timer, SWEEP_NS);
}

static struct session *find_session(struct serveri_logins *logins,
                                    const struct net_http_request *request)
{
    for (size_t i = 0; i < SESSIONS_MAX; i++) {
        struct session *session = &logins->sessions[i];
        if (check_session_alive(logins, session) && net_token_in_request(request, session->token))
            return session;
    }
    return NULL;
}

/* Returns the slot for a new session of `role`: a free one if there is one and the role is below
 * its limit, otherwise the role's least recently used session. Returns NULL if there is neither. */
static struct session *find_slot(struct serveri_logins *logins, const char *role)
{
    struct session *free_slot = NULL, *oldest = NULL;
    size_t count = 0;
    for (size_t i = 0; i < SESSIONS_MAX; i++) {
        struct session *session = &logins->sessions[i];
        if (!check_session_alive(logins, session)) {
            free_slot = session;
        } else if (strcmp(session->principal->role, role) == 0) {
            count++;
            if (!oldest || session->used_ns < oldest->used_ns)
                oldest = session;
        }
    }
    return free_slot && count < ROLE_SESSIONS_MAX ? free_slot : oldest;
}

/* Creates a session with a new token. Returns NULL if the table is full of other roles'
 * sessions. */
static const struct session *add_session(struct serveri_logins *logins,
                                         struct auth_principal *principal)
{
    struct session *slot = find_slot(logins, principal->role);
    if (!slot)
        return NULL;
    end_session(slot);
    slot->principal = auth_principal_acquire(principal);
    slot->began_ns = slot->used_ns = net_loop_now(logins->cluster->loop).ns;
    net_token_generate(node_get_random(logins->cluster->node), slot->token);
    if (!logins->sweep.armed && !logins->stopping)
        net_loop_arm(logins->cluster->loop, &logins->sweep, SWEEP_NS);
    return slot;
}

/* Identification of the sender. */

static void report_failure(struct serveri_logins *logins, const struct net_http_request *request,
                           enum auth_login_method method, const char *role, const char *cause)
{
    char address[64];
    net_http_get_client_address(request, address);
    auth_login_report_failure(logins->cluster->node, method, address, role, cause);
}

/* Fills the zeroed `sender`. Returns its session, or NULL if it has none. */
static struct session *authenticate_token(struct serveri_logins *logins,
                                          const struct net_http_request *request,
                                          struct serveri_sender *sender)
{
    if (!net_http_header(request, "Authorization").data)
        return NULL;
    sender->has_secret = net_token_in_request(request, logins->cluster->token) ||
                         node_request_has_cluster_secret(logins->cluster->node, request);
    struct session *session = sender->has_secret ? NULL : find_session(logins, request);
    if (!sender->has_secret && !session)
        report_failure(logins, request, AUTH_LOGIN_TOKEN, "", "the token is wrong or has expired");
    return session;
}

void serveri_logins_authenticate(struct serveri_logins *logins,
                                 const struct net_http_request *request,
                                 struct serveri_sender *sender,
                                 void (*done)(struct auth_role_wait *wait))
{
    const uint64_t now = net_loop_now(logins->cluster->loop).ns;
    struct session *session = authenticate_token(logins, request, sender);
    if (session) {
        session->used_ns = now;
        sender->principal = auth_principal_acquire(session->principal);
    }
    sender->wait.done = done;
    if (auth_principal_is_current(sender->principal, now))
        done(&sender->wait);
    else
        auth_principal_await(sender->principal, now, &sender->wait);
}

static enum auth_rights get_rights(const struct serveri_sender *sender)
{
    return sender->has_secret || sender->principal ? auth_principal_get_rights(sender->principal)
                                                   : AUTH_RIGHTS_NONE;
}

int serveri_sender_check_access(const struct serveri_sender *sender, enum admin_access access,
                                struct base_err *err)
{
    if (access == ADMIN_ACCESS_UNDECLARED)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "nobody may use this, because it does not declare who may; please "
                            "report this defect");
    if (access == ADMIN_ACCESS_PUBLIC)
        return BASE_OK;
    if (access == ADMIN_ACCESS_BACKUP && sender->principal)
        return auth_authorize(sender->principal, CQL_PERMISSION_BACKUP,
                              &(struct cql_resource){.kind = CQL_RESOURCE_ALL_KEYSPACES}, err);
    if (sender->has_secret || sender->principal)
        return auth_principal_check(
            sender->principal,
            access == ADMIN_ACCESS_LOGIN ? AUTH_RIGHTS_ORDINARY : AUTH_RIGHTS_SUPERUSER, err);
    return base_err_set(
        err, BASE_E_UNAUTHORIZED,
        "authentication required: send the cluster secret, the token from the data directory's "
        "private token file, or the session token of a role (Authorization: Bearer …); the request "
        "had none of these, or a wrong one");
}

/* Responses. */

/* Responds with the sender's role and rights as JSON, including the session token unless `token` is
 * NULL. */
static void respond_with_session(struct serveri_logins *logins, struct net_http_request *request,
                                 const struct serveri_sender *sender, const char *token)
{
    const enum auth_rights rights = get_rights(sender);
    BASE_AUTO_BUF(json, 4096);
    struct base_json_writer w;

    base_json_writer_init(&w, &json);

    base_json_open_object(&w, NULL);
    if (token)
        base_json_str(&w, "token", token);
    base_json_bool(&w, "known", rights != AUTH_RIGHTS_NONE);
    base_json_bool(&w, "superuser", rights == AUTH_RIGHTS_SUPERUSER);
    base_json_str(&w, "role",
                  sender->principal && rights != AUTH_RIGHTS_NONE ? sender->principal->role : "");
    base_json_bool(&w, "roles_log_in", node_auth_is_required(logins->cluster->node));
    base_json_bool(&w, "ignores_permissions", node_ignores_permissions(logins->cluster->node));
    base_json_close_object(&w);

    if (base_json_finish(&w) == BASE_OK) {
        net_http_respond(request, 200, "application/json", base_buf_view(&json));
    } else {
        struct base_err err = {0};
        base_err_no_memory(&err, "login");
        net_http_respond_error(request, &err);
    }

    /* The response may contain a session token. */
    if (json.len)
        explicit_bzero(json.data, json.len);
}

/* A GET session request that waits until the sender's rights are current. */
struct session_query {
    struct serveri_sender sender;
    struct serveri_logins *logins;
    struct net_http_request *request;
};

static void respond_to_session_query(struct auth_role_wait *wait)
{
    struct session_query *query = BASE_CONTAINER(wait, struct session_query, sender.wait);
    respond_with_session(query->logins, query->request, &query->sender, NULL);
    auth_principal_release(query->sender.principal);
    free(query);
}

void serveri_handle_get_session(struct serveri_call *call)
{
    struct session_query *query = calloc(1, sizeof *query);
    if (!query) {
        base_err_no_memory(&call->err, "session");
        net_http_respond_error(call->request, &call->err);
        return;
    }
    query->logins = call->logins;
    query->request = call->request;
    serveri_logins_authenticate(call->logins, call->request, &query->sender,
                                respond_to_session_query);
}

void serveri_handle_logout(struct serveri_call *call)
{
    struct serveri_sender sender = {0};
    struct session *session = authenticate_token(call->logins, call->request, &sender);
    if (session)
        end_session(session);
    respond_with_session(call->logins, call->request, &sender, NULL);
}

/* Logging in. */

static void login_done(struct auth_login *login_result)
{
    struct pending_login *pending = BASE_CONTAINER(login_result, struct pending_login, attempt);
    const struct serveri_sender sender = {.principal = login_result->principal};
    const struct session *session =
        login_result->rc == BASE_OK ? add_session(pending->logins, login_result->principal) : NULL;

    BASE_ASSERT(pending->logins->in_flight > 0);
    pending->logins->in_flight--;

    if (session) {
        net_http_set_connection_kind(pending->request, NET_HTTP_AUTHENTICATED);
        respond_with_session(pending->logins, pending->request, &sender, session->token);
    } else {
        if (login_result->rc == BASE_OK)
            base_err_set(&login_result->err, BASE_E_OVERLOADED,
                         "cannot log in: other roles hold all %d sessions of this node; try again "
                         "later, or use another node or the node's token",
                         SESSIONS_MAX);
        net_http_respond_error(pending->request, &login_result->err);
    }

    auth_principal_release(login_result->principal);
    free(pending);
}

/* Copies the string member `key` of the JSON body to the zeroed buffer `out`. The string must be
 * non-empty and fit together with its terminating NUL. */
static int copy_string_member(struct base_slice body, const char *key, char *out, size_t size,
                              struct base_err *err)
{
    BASE_AUTO_BUF(text, size - 1);
    int rc = base_json_get_string(body, key, &text);
    if (rc == BASE_OK && (text.len == 0 || memchr(text.data, 0, text.len)))
        rc = BASE_E_INVALID;
    if (rc == BASE_OK)
        memcpy(out, text.data, text.len);

    if (text.len)
        explicit_bzero(text.data, text.len);

    if (rc == BASE_E_NOMEM)
        return base_err_no_memory(err, "login");
    return rc == BASE_OK
               ? rc
               : base_err_set(err, BASE_E_INVALID,
                              "the body must be {\"user\": \"…\", \"password\": \"…\"}, with at "
                              "most %zu bytes of %s",
                              size - 1, key);
}

void serveri_handle_login(struct serveri_call *call)
{
    struct serveri_logins *logins = call->logins;
    struct net_http_request *request = call->request;
    struct base_err err = {0};
    struct base_buf body;
    struct pending_login *pending = calloc(1, sizeof *pending);
    int rc = pending ? BASE_OK : base_err_no_memory(&err, "login");

    net_http_take_body(request, &body);
    if (rc == BASE_OK && logins->stopping)
        rc = base_err_set(&err, BASE_E_CLOSED, "the node is stopping");
    if (rc == BASE_OK && !node_auth_is_required(logins->cluster->node))
        rc = base_err_set(
            &err, BASE_E_INVALID,
            "this node does not use password login (authenticator: AllowAllAuthenticator); use the "
            "token in the data directory's \"token\" file instead");

    if (rc == BASE_OK)
        rc = copy_string_member(base_buf_view(&body), "user", pending->attempt.user,
                                sizeof pending->attempt.user, &err);
    if (rc == BASE_OK)
        rc = copy_string_member(base_buf_view(&body), "password", pending->attempt.password,
                                sizeof pending->attempt.password, &err);

    /* The body contains the password. */
    if (body.len)
        explicit_bzero(body.data, body.len);
    base_buf_fini(&body);

    if (rc != BASE_OK) {
        report_failure(logins, request, AUTH_LOGIN_DASHBOARD, pending ? pending->attempt.user : "",
                       base_err_describe(rc));
        if (pending)
            explicit_bzero(pending, sizeof *pending);
        free(pending);
        net_http_respond_error(request, &err);
        return;
    }

    pending->logins = logins;
    pending->request = request;
    pending->attempt.method = AUTH_LOGIN_DASHBOARD;
    net_http_get_client_address(request, pending->attempt.address);
    pending->attempt.done = login_done;
    logins->in_flight++;
    auth_login_start(logins->cluster->node, &pending->attempt);
}

/* Startup and shutdown. */

struct serveri_logins *serveri_logins_new(struct node_cluster *cluster)
{
    struct serveri_logins *logins = calloc(1, sizeof *logins);
    if (logins) {
        logins->cluster = cluster;
        logins->sweep.fired = sweep_sessions;
    }
    return logins;
}

void serveri_logins_stop(struct serveri_logins *logins)
{
    logins->stopping = true;
    net_loop_disarm(logins->cluster->loop, &logins->sweep);
}

void serveri_logins_free(struct serveri_logins *logins)
{
    BASE_ASSERT(logins->in_flight == 0);
    for (size_t i = 0; i < SESSIONS_MAX; i++)
        end_session(&logins->sessions[i]);
    free(logins);
}
