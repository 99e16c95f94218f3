/* The native protocol handshake and the other messages that carry no statement: OPTIONS, STARTUP,
 * AUTH_RESPONSE and REGISTER.
 *
 * Invariants:
 *  1. Until a connection is ready, any message outside the handshake gets only an error.
 *  2. A message with credentials is wiped in place once they have been copied, and so are the
 *     buffers that it arrived in (receive.c). The login wipes its own copy by the time it ends.
 *  3. In v5, segment framing begins in both directions after the response to STARTUP.
 *  4. If passwords are required, a connection is ready only with a principal, and it is closed when
 *     that login ends.
 *  5. Otherwise it is ready only if its local user is admitted, or allow_all_beyond_loopback is
 *     set. */
#include "base/c_locale.h"
#include "base/log.h"
#include "cql/wire/extensions.h"
#include "features/auth/auth.h"
#include "net/local_user.h"
#include "node/cluster/service.h"
#include "node/core/parts.h"
#include "server/native/native_private.h"

static const char authenticator_class[] = "org.apache.cassandra.auth.PasswordAuthenticator";

/* OPTIONS. */

static void handle_options(struct serveri_native_conn *conn, const struct cql_message *m)
{
    const struct base_slice cql[] = {BASE_SLICE_LIT("3.4.7")};
    const struct base_slice compressions[] = {BASE_SLICE_LIT("lz4"), BASE_SLICE_LIT("snappy")};
    const struct base_slice versions[] = {BASE_SLICE_LIT("3/v3"), BASE_SLICE_LIT("4/v4"),
                                          BASE_SLICE_LIT("5/v5")};
    const struct cql_wire_entry entries[] = {
        {BASE_SLICE_LIT("CQL_VERSION"), cql, BASE_COUNT(cql)},
        {BASE_SLICE_LIT("COMPRESSION"), compressions,
         conn->version >= 5 ? 1 : BASE_COUNT(compressions)},
        {BASE_SLICE_LIT("PROTOCOL_VERSIONS"), versions, BASE_COUNT(versions)},
        {BASE_SLICE_LIT(CQL_SYNC_KEY), NULL, 0},
        {BASE_SLICE_LIT(CQL_RELAY_KEY), NULL, 0},
    };

    BASE_AUTO_BUF(body, 4096);
    if (cql_wire_put_multimap(&body, entries, BASE_COUNT(entries)) == BASE_OK)
        serveri_conn_respond(conn, CQL_OPCODE_SUPPORTED, m->stream, base_buf_view(&body));
    else
        serveri_conn_close_after_flush(conn);
}

/* STARTUP. */

/* Enables the compression `name` for requests, if there is one. Returns INVALID if it is
 * unsupported. */
static int set_compression(struct serveri_native_conn *conn, struct base_slice name,
                           struct base_err *err)
{
    if (base_slice_equal_nocase(name, BASE_SLICE_LIT("lz4")))
        conn->in.compression = CQL_WIRE_LZ4;
    else if (base_slice_equal_nocase(name, BASE_SLICE_LIT("snappy")) && conn->version < 5)
        conn->in.compression = CQL_WIRE_SNAPPY;
    else if (name.len)
        return base_err_set(err, BASE_E_INVALID,
                            "Unknown or unsupported compression algorithm: %.*s",
                            (int)(name.len < 64 ? name.len : 64), (const char *)name.data);
    return BASE_OK;
}

/* Returns true if CQL_VERSION is at least 3.0.0. */
static bool version_is_supported(struct base_slice version)
{
    return version.len >= 2 && version.data[0] >= '3' && version.data[0] <= '9' &&
           version.data[1] == '.';
}

/* Returns a heap copy of at most 128 bytes of `s`, or NULL if it is empty or memory is short. */
static char *copy_truncated(struct base_slice s)
{
    char text[129];
    base_format(text, sizeof text, "%.*s", BASE_SLICE_ARG(s));
    return s.len ? strdup(text) : NULL;
}

static void respond_to_startup(struct serveri_native_conn *conn, int16_t stream)
{
    BASE_AUTO_BUF(body, 256);

    const bool needs_auth = node_auth_is_required(conn->native->node);
    if (needs_auth)
        cql_wire_add_string(&body, base_slice_str(authenticator_class));

    if (!needs_auth) {
        conn->stage = SERVERI_NATIVE_READY;
        conn->client.is_anonymous = true;
        net_pending_remove(&conn->native->pending, &conn->pending);
        serveri_conn_update_message_limit(conn);
        serveri_conn_respond(conn, CQL_OPCODE_READY, stream, (struct base_slice){0});
    } else if (base_buf_end(&body) == BASE_OK) {
        conn->stage = SERVERI_NATIVE_AUTHENTICATING;
        net_pending_put(&conn->native->pending, &conn->pending, conn->client.address, conn->stage);
        serveri_conn_respond(conn, CQL_OPCODE_AUTHENTICATE, stream, base_buf_view(&body));
    } else {
        serveri_conn_close_after_flush(conn);
    }

    /* The response itself is neither compressed nor framed in a segment. */
    conn->out.compression = conn->in.compression;
    conn->in.version = conn->version;
    conn->in.segments = conn->out.segments = conn->version >= 5;
}

/* A search for a client's user in loopback_users and loopback_groups. */
struct admission {
    struct node_offload_job job;
    struct serveri_native_conn *conn;
    const struct node_settings *settings;
    int16_t stream;
    uid_t user;
    bool is_listed;
};

static void look_up_user(struct node_offload_job *job)
{
    struct admission *a = BASE_CONTAINER(job, struct admission, job);
    a->is_listed =
        net_is_user_listed(a->user, a->settings->loopback_users, a->settings->loopback_groups);
}

static void end_admission(struct node_offload_job *job)
{
    struct admission *a = BASE_CONTAINER(job, struct admission, job);
    struct serveri_native_conn *conn = a->conn;
    if (!conn->is_closed && a->is_listed) {
        respond_to_startup(conn, a->stream);
    } else if (!conn->is_closed) {
        conn->native->stats.connections_refused++;
        serveri_conn_respond_errorf(
            conn, a->stream, CQL_ERROR_UNAUTHORIZED,
            "this node has no authenticator, and does not admit the local user %u; add the user to "
            "its option loopback_users or to a group in loopback_groups (\"%s\"), or set "
            "authenticator: PasswordAuthenticator",
            a->user, a->settings->loopback_groups);
        serveri_conn_close_after_flush(conn);
    }

    free(a);
    serveri_conn_release(conn);
}

/* Responds to STARTUP, now or later, according to the client's local user (invariant 5). */
static int admit_local_user(struct serveri_native_conn *conn, int16_t stream, struct base_err *err)
{
    struct node *node = conn->native->node;
    const struct node_settings *s = &node->settings;
    uid_t user;
    if (net_get_local_user(conn->stream.watch.fd, &user, err) != BASE_OK)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "this node has no authenticator, and cannot identify the client's user "
                            "(%s); set authenticator: PasswordAuthenticator, or admit everyone "
                            "with allow_all_beyond_loopback: true",
                            base_err_text(err));
    if (user == 0 || user == geteuid()) {
        respond_to_startup(conn, stream);
        return BASE_OK;
    }

    struct admission *a = malloc(sizeof *a);
    if (!a)
        return base_err_no_memory(err, NULL);
    *a = (struct admission){
        {.run = look_up_user, .done = end_admission}, conn, s, stream, .user = user};
    conn->stage = SERVERI_NATIVE_ADMITTING;
    conn->refs++;

    /* The user database may be on the network, so the loop does not read it. */
    if ((!s->loopback_users[0] && !s->loopback_groups[0]) ||
        !node_offload_submit(&node->cluster->offload, &a->job, &(uint64_t){0}))
        end_admission(&a->job);
    return BASE_OK;
}

static int handle_startup(struct serveri_native_conn *conn, const struct cql_message *m,
                          struct base_arena *arena, struct base_err *err)
{
    struct base_reader r = base_reader(m->body);
    struct cql_wire_pair *pairs;
    size_t count;

    if (conn->stage != SERVERI_NATIVE_NEW)
        return base_err_set(err, BASE_E_INVALID,
                            "Unexpected message STARTUP, the connection is already initialized");
    if (!cql_wire_get_string_map(&r, arena, &pairs, &count))
        return base_err_set(err, BASE_E_INVALID, "Truncated or malformed STARTUP message");

    struct base_slice version = cql_wire_map_get(pairs, count, "CQL_VERSION");
    if (!version.data)
        return base_err_set(err, BASE_E_INVALID, "Missing value CQL_VERSION in STARTUP message");
    if (!version_is_supported(version))
        return base_err_set(err, BASE_E_INVALID,
                            "CQL version %.*s is not supported by the binary protocol "
                            "(supported version are >= 3.0.0)",
                            (int)(version.len < 32 ? version.len : 32), (const char *)version.data);

    BASE_TRY(set_compression(conn, cql_wire_map_get(pairs, count, "COMPRESSION"), err));
    conn->throws_on_overload =
        base_slice_equal(cql_wire_map_get(pairs, count, "THROW_ON_OVERLOAD"), BASE_SLICE_LIT("1"));
    conn->sends_relayed = cql_wire_map_get(pairs, count, CQL_RELAY_KEY).data != NULL;
    conn->accepts_empty_pages = base_slice_equal(cql_wire_map_get(pairs, count, "DRIVER_NAME"),
                                                 BASE_SLICE_LIT(CQL_OWN_DRIVER_NAME));
    conn->driver_name = copy_truncated(cql_wire_map_get(pairs, count, "DRIVER_NAME"));
    conn->driver_version = copy_truncated(cql_wire_map_get(pairs, count, "DRIVER_VERSION"));

    const struct node *node = conn->native->node;
    if (!node_auth_is_required(node) && !node->settings.allow_all_beyond_loopback)
        return admit_local_user(conn, m->stream, err);
    respond_to_startup(conn, m->stream);
    return BASE_OK;
}

/* AUTH_RESPONSE. */

struct pending_login {
    struct auth_login attempt;
    struct serveri_native_conn *conn;
    int16_t stream;
};

/* Ends the connection when its principal becomes invalid, because the role was dropped or disabled.
 * Requests that are in progress and have already been authorized run to their end. */
static void end_connection(void *ctx)
{
    struct serveri_native_conn *conn = ctx;
    base_logf(conn->native->node->log, BASE_LOG_DEBUG,
              "closing the connection of %s because its role was dropped or disabled",
              conn->client.address);
    conn->registered = 0;
    serveri_conn_close_after_flush(conn);
}

static void login_done(struct auth_login *ended)
{
    struct pending_login *pending = BASE_CONTAINER(ended, struct pending_login, attempt);
    struct serveri_native_conn *conn = pending->conn;

    BASE_ASSERT(conn->login == ended);
    conn->login = NULL;
    conn->client.principal = ended->principal;

    if (ended->rc == BASE_OK && !conn->is_closed) {
        const size_t len = conn->sends_relayed && ended->ticket[0] ? CQL_TICKET_LEN : 0;
        uint8_t token[4 + CQL_TICKET_LEN];
        base_put_be32(token, len ? CQL_TICKET_LEN : UINT32_MAX);
        memcpy(token + 4, ended->ticket, len);

        ended->principal->ended = end_connection;
        ended->principal->ctx = conn;
        conn->stage = SERVERI_NATIVE_READY;
        net_pending_remove(&conn->native->pending, &conn->pending);
        serveri_conn_update_message_limit(conn);
        serveri_conn_respond(conn, CQL_OPCODE_AUTH_SUCCESS, pending->stream,
                             base_slice(token, 4 + len));
    } else if (!conn->is_closed) {
        bool overloaded = ended->rc == BASE_E_OVERLOADED || ended->rc == BASE_E_NOMEM;
        serveri_conn_respond_errorf(conn, pending->stream,
                                    overloaded ? CQL_ERROR_OVERLOADED : CQL_ERROR_CREDENTIALS, "%s",
                                    ended->err.text);
        serveri_conn_close_after_flush(conn);
    }

    free(pending);
    serveri_conn_release(conn);
}

/* Parses a SASL PLAIN token, which is [authorization id] NUL user NUL password. On failure, returns
 * false and sets *reason. */
static bool parse_credentials(struct base_slice token, struct auth_login *login,
                              const char **reason)
{
    const uint8_t *end = token.data + token.len;
    const uint8_t *user = token.len ? memchr(token.data, 0, token.len) : NULL;
    const uint8_t *password = user ? memchr(user + 1, 0, (size_t)(end - user) - 1) : NULL;

    *reason = "Credentials are not in SASL PLAIN format";
    if (!password)
        return false;

    size_t user_len = (size_t)(password - user) - 1, password_len = (size_t)(end - password) - 1;
    *reason = "Authentication ID must not be null";
    if (user_len == 0)
        return false;
    memcpy(login->user, user + 1,
           user_len < sizeof login->user ? user_len : sizeof login->user - 1);

    *reason = "Password must not be null";
    if (password_len == 0)
        return false;

    *reason = "Provided username and/or password are too long";
    if (user_len >= sizeof login->user || password_len >= sizeof login->password ||
        memchr(password + 1, 0, password_len))
        return false;

    memcpy(login->password, password + 1, password_len);
    if (user - token.data == CQL_TICKET_LEN)
        memcpy(login->ticket, token.data, CQL_TICKET_LEN);
    return true;
}

static void handle_auth_response(struct serveri_native_conn *conn, const struct cql_message *m)
{
    struct base_reader r = base_reader(m->body);
    struct base_slice token;
    const char *reason = "No credentials";
    bool is_null;

    if (conn->stage != SERVERI_NATIVE_AUTHENTICATING || conn->login) {
        serveri_conn_respond_errorf(
            conn, m->stream, CQL_ERROR_PROTOCOL,
            "Unexpected message AUTH_RESPONSE, no authentication response is expected");
        return;
    }

    struct pending_login *pending = calloc(1, sizeof *pending);
    if (!pending) {
        serveri_conn_respond_errorf(conn, m->stream, CQL_ERROR_OVERLOADED, "out of memory");
        return;
    }

    bool parsed = cql_wire_get_bytes(&r, &token, &is_null) &&
                  parse_credentials(token, &pending->attempt, &reason);
    if (m->body.len)
        explicit_bzero((void *)(uintptr_t)m->body.data,
                       m->body.len); /* our own buffer, which is not read again */

    if (!parsed) {
        auth_login_report_failure(conn->native->node, AUTH_LOGIN_NATIVE, conn->client.address,
                                  pending->attempt.user, reason);
        serveri_conn_respond_errorf(conn, m->stream, CQL_ERROR_CREDENTIALS, "%s", reason);
        serveri_conn_close_after_flush(conn);
        explicit_bzero(pending, sizeof *pending);
        free(pending);
        return;
    }

    pending->conn = conn;
    pending->stream = m->stream;
    pending->attempt.method = AUTH_LOGIN_NATIVE;
    pending->attempt.uses_ticket = conn->sends_relayed;
    memcpy(pending->attempt.address, conn->client.address, sizeof pending->attempt.address);
    pending->attempt.done = login_done;
    conn->login = &pending->attempt;
    conn->refs++;

    /* Checking a password takes long, so it counts as a further stage. */
    net_pending_put(&conn->native->pending, &conn->pending, conn->client.address, conn->stage + 1u);
    auth_login_start(conn->native->node, &pending->attempt);
}

/* REGISTER. */

static int handle_register(struct serveri_native_conn *conn, const struct cql_message *m,
                           struct base_arena *arena, struct base_err *err)
{
    struct base_reader r = base_reader(m->body);
    struct base_slice *names;
    size_t count;
    uint8_t kinds = 0;

    if (!cql_wire_get_string_list(&r, arena, &names, &count))
        return base_err_set(err, BASE_E_INVALID, "Truncated or malformed REGISTER message");

    for (size_t i = 0; i < count; i++) {
        int kind = cql_event_by_name(names[i]);
        if (kind < 0)
            return base_err_set(err, BASE_E_INVALID, "Invalid value '%.*s' for Event.Type",
                                (int)(names[i].len < 64 ? names[i].len : 64),
                                (const char *)names[i].data);
        kinds |= (uint8_t)(1u << kind);
    }

    conn->registered |= kinds;
    serveri_events_publish(conn->native);
    serveri_conn_respond(conn, CQL_OPCODE_READY, m->stream, (struct base_slice){0});
    return BASE_OK;
}

/* Runs the handler of the message, and sends its failure. */
static void handle_startup_or_register(struct serveri_native_conn *conn,
                                       const struct cql_message *m)
{
    BASE_AUTO_ARENA(arena);
    struct base_err err = {0};
    const int rc = m->opcode == CQL_OPCODE_STARTUP ? handle_startup(conn, m, &arena, &err)
                                                   : handle_register(conn, m, &arena, &err);
    if (rc == BASE_OK)
        return;

    const bool is_refused = rc == BASE_E_UNAUTHORIZED || rc == BASE_E_NOMEM;
    serveri_conn_respond_errorf(
        conn, m->stream, is_refused ? CQL_ERROR_UNAUTHORIZED : CQL_ERROR_PROTOCOL, "%s", err.text);
    if (is_refused)
        serveri_conn_close_after_flush(conn);
}

bool serveri_startup_handle(struct serveri_native_conn *conn, const struct cql_message *m)
{
    switch (m->opcode) {
    case CQL_OPCODE_OPTIONS:
        handle_options(conn, m);
        return true;
    case CQL_OPCODE_STARTUP:
        handle_startup_or_register(conn, m);
        return true;
    case CQL_OPCODE_AUTH_RESPONSE:
        handle_auth_response(conn, m);
        return true;
    default:
        break;
    }

    if (conn->stage != SERVERI_NATIVE_READY) {
        serveri_conn_respond_errorf(
            conn, m->stream, CQL_ERROR_PROTOCOL, "Unexpected message of opcode %u, expecting %s",
            m->opcode, conn->stage == SERVERI_NATIVE_NEW ? "STARTUP or OPTIONS" : "AUTH_RESPONSE");
        serveri_conn_close_after_flush(conn);
        return true;
    }

    if (m->opcode != CQL_OPCODE_REGISTER)
        return false;
    handle_startup_or_register(conn, m);
    return true;
}
