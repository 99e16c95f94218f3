/* Connection pool for a foreign cluster, built on node/backend/backend.h.
 *
 * A thread has exclusive use of a connection from a request until its response, so concurrent
 * requests use separate connections. Connections are then kept for reuse; an idle one never has a
 * request in flight. features/driver/client/cluster.h chooses the node. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/assert_locked.h"
#include "base/log.h"
#include "base/message.h"
#include "features/driver/driver_private.h"
#include "net/tls.h"
#include "node/core/parts.h"
#include "node/session/sync.h"

enum {
    CONNECT_MS = 5000,
    CONNECT_WITH_FALLBACK_MS = 2000, /* connect timeout if other nodes are up */
    IDLE_MS_MAX = NET_KEEPALIVE_S * 1000,
    CONNECTIONS_MAX = 256, /* per node */
    IDLE_MAX = 128         /* for all nodes together */
};

static bool is_interrupted(void *session)
{
    return session && node_interrupted(session);
}

int driveri_connect(struct driver_connection *c, const struct node_location *location,
                    const char *password, struct driver_config config, struct base_err *err)
{
    config.version = (int)location->version;
    config.user = location->user[0] ? location->user : NULL;
    config.password = password;
    config.ssl = location->tls;
    const int rc = driver_open(c, &config, err);
    c->config.password = NULL; /* Only the handshake needs it. */
    if (rc != BASE_E_UNAUTHORIZED || c->denial == DRIVER_DENIAL_LOCAL_USER)
        return rc;

    const char *text = base_err_message(err, rc);
    const char *advice =
        c->denial == DRIVER_DENIAL_CLIENT_CERTIFICATE
            ? "specify a client certificate with 'cert=PATH' and 'key=PATH'"
        : c->denial == DRIVER_DENIAL_SERVER_CERTIFICATE
            ? "specify the CA that signed the nodes' certificates with 'cacert=PATH'"
        : location->user[0] ? "the password is read from the first line of 'secret_file=PATH' or "
                              "the command's password file, "
                              "or else from RINGLET_PASSWORD"
                            : "use cassandra://USER@HOST, and supply the password with "
                              "'secret_file=PATH' or in RINGLET_PASSWORD";
    size_t len = strlen(text);
    while (len && strchr(". ", text[len - 1]))
        len--;
    return base_err_set(err, rc, "%.*s; %s", (int)len, text, advice);
}

int driveri_get_default_timeout_ms(const struct driveri_client *f)
{
    return (int)(f->location->timeout_ms ? f->location->timeout_ms
                                         : f->node->settings.range_request_timeout_ns / 1000000u);
}

/* Connects and authenticates to conn->name. */
static int connect_host(struct driveri_client *f, struct driveri_pooled *conn, uint16_t port,
                        int connect_ms, bool is_urgent, bool has_fallback,
                        const struct node_session *session, struct base_err *err)
{
    const struct node_settings *s = &f->node->settings;
    struct driver_config config = {
        .host = conn->name,
        .port = port,
        .lz4 = !net_address_is_loopback(conn->name),
        .relays = f->location->extensions,
        .connect_timeout_ms = connect_ms,
        .is_urgent = is_urgent,
        .has_fallback = has_fallback,
        .request_timeout_ms = driveri_get_default_timeout_ms(f),
        .tls = {.certificate = s->internode_certificate[0] ? s->internode_certificate : NULL,
                .key = s->internode_key[0] ? s->internode_key : NULL,
                .ca = s->internode_ca[0] ? s->internode_ca : NULL},
        .interrupted = is_interrupted,
        .interrupted_ctx = (void *)(uintptr_t)session,
    };

    pthread_mutex_lock(&f->pool.mutex);
    memcpy(config.ticket, f->ticket, sizeof f->ticket);
    pthread_mutex_unlock(&f->pool.mutex);
    return driveri_connect(&conn->c, f->location, f->password, config, err);
}

void driveri_connection_free(struct driveri_client *f, struct driveri_pooled *conn)
{
    pthread_mutex_lock(&f->pool.mutex);
    f->cluster.hosts[conn->host].connections--;
    pthread_mutex_unlock(&f->pool.mutex);
    driver_close(&conn->c);
    free(conn);
}

/* Returns false if the server has closed the connection while it was idle. */
static bool is_still_open(const struct driveri_pooled *conn)
{
    char byte;
    ssize_t n = recv(conn->c.fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    return n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR));
}

/* Selects idle connections. */
struct idle_filter {
    size_t host;           /* DRIVER_NO_HOST matches any node. */
    bool without_keyspace; /* Matches only connections that have not executed USE. */
};

static bool matches_idle_filter(const struct node_pool_entry *one, const void *ctx)
{
    const struct driveri_pooled *conn = BASE_CONTAINER(one, const struct driveri_pooled, pooled);
    const struct idle_filter *idle_filter = ctx;
    return (idle_filter->host == DRIVER_NO_HOST || idle_filter->host == conn->host) &&
           !(idle_filter->without_keyspace && conn->keyspace[0]);
}

/* Takes an idle connection, which the server may have closed, or returns NULL. */
static struct driveri_pooled *take_pooled(struct driveri_client *f, size_t host,
                                          bool without_keyspace)
{
    const struct idle_filter filter = {host, without_keyspace};
    struct node_pool_entry *one = node_pool_take(&f->pool, matches_idle_filter, &filter);
    return one ? BASE_CONTAINER(one, struct driveri_pooled, pooled) : NULL;
}

struct driveri_pooled *driveri_connection_take_idle(struct driveri_client *f, size_t host,
                                                    bool without_keyspace)
{
    struct driveri_pooled *conn;
    while ((conn = take_pooled(f, host, without_keyspace)) != NULL) {
        /* A firewall or proxy may have forgotten an old connection, which no call would reveal. */
        if (is_still_open(conn) && driveri_now_ms(f) - conn->released_ms < IDLE_MS_MAX)
            break;
        f->arrival_count++;
        driveri_connection_free(f, conn);
    }
    return conn;
}

void driveri_connection_suspect_host(struct driveri_client *f, size_t host)
{
    struct driveri_pooled *conn;
    pthread_mutex_lock(&f->pool.mutex);
    driver_host_mark_down(&f->cluster.hosts[host], driveri_now_ms(f));
    pthread_mutex_unlock(&f->pool.mutex);
    while ((conn = take_pooled(f, host, false)) != NULL)
        driveri_connection_free(f, conn);
}

bool driveri_is_final_connect_result(int rc)
{
    return rc == BASE_OK || rc == BASE_E_INTERRUPTED || rc == BASE_E_NOMEM;
}

bool driveri_has_other_live_host(const struct driveri_client *f, size_t host)
{
    BASE_ASSERT_LOCKED(&f->pool.mutex);

    for (size_t i = 0; i < f->cluster.host_count; i++)
        if (i != host && f->cluster.hosts[i].is_up)
            return true;
    return false;
}

/* Opens a new connection to `host` and records whether the node was reachable. If the node responds
 * but denies the login or cannot check it, *denial gets a copy of the error. */
static int open_connection(struct driveri_client *f, size_t host,
                           const struct driveri_connection_spec *wanted,
                           struct driveri_pooled **out, struct base_err *denial,
                           struct base_err *err)
{
    struct driveri_pooled *conn = calloc(1, sizeof *conn);
    if (!conn)
        return base_err_no_memory(err, "connection");

    /* The connection is counted in advance, because connecting happens without the mutex. */
    pthread_mutex_lock(&f->pool.mutex);
    struct driver_host *host_state = &f->cluster.hosts[host];
    const uint16_t port = host_state->port;
    const bool is_full = host_state->connections == CONNECTIONS_MAX;
    host_state->connections += !is_full;
    memcpy(conn->name, host_state->name, sizeof conn->name);
    const bool has_other_live_host = driveri_has_other_live_host(f, host);
    pthread_mutex_unlock(&f->pool.mutex);

    int connect_ms = has_other_live_host ? CONNECT_WITH_FALLBACK_MS : CONNECT_MS;
    if (f->location->timeout_ms)
        connect_ms = (int)f->location->timeout_ms;
    const bool is_urgent = wanted->timeout_ms && has_other_live_host;
    if (is_urgent)
        connect_ms = wanted->timeout_ms;

    conn->host = host;
    int rc =
        is_full ? base_err_set(
                      err, BASE_E_OVERLOADED,
                      "%d requests to %s:%u are in flight: reduce the number of concurrent threads",
                      CONNECTIONS_MAX, conn->name, port)
                : connect_host(f, conn, port, connect_ms, is_urgent, has_other_live_host,
                               wanted->session, err);

    pthread_mutex_lock(&f->pool.mutex);
    if (rc == BASE_OK) {
        f->arrival_count += !f->cluster.hosts[host].is_up;
        f->cluster.hosts[host].syncs_on_request = conn->c.can_sync;
        memcpy(f->ticket, conn->c.config.ticket, sizeof f->ticket);
        driver_host_on_connected(&f->cluster.hosts[host]);
    } else if (!is_full) {
        f->cluster.hosts[host].connections--;
    }
    if (!driveri_is_final_connect_result(rc) && !is_full)
        driver_host_on_failure(&f->cluster.hosts[host], driveri_now_ms(f));
    pthread_mutex_unlock(&f->pool.mutex);

    if (rc != BASE_OK) {
        if (rc == BASE_E_UNAUTHORIZED || conn->c.denial == DRIVER_DENIAL_OUTAGE)
            base_err_copy(denial, err);
        free(conn);
        return rc;
    }
    *out = conn;
    return rc;
}

int driveri_connection_take(struct driveri_client *f, struct driveri_connection_spec *wanted,
                            struct driveri_pooled **out, struct base_err *err)
{
    bool has_timed_out = false; /* the error names only the last node */
    struct base_err local_err = {0}, denial;
    base_err_clear(&denial);
    err = err ? err : &local_err; /* driveri_find_live_host() reads the last node's error from it */
    struct driveri_pooled *conn = NULL;
    int rc = BASE_E_UNAVAILABLE;

    struct node_session *session = (void *)(uintptr_t)wanted->session;
    const struct node_request_policy policy =
        session ? *node_session_policy(session) : (struct node_request_policy){0};
    wanted->route.replica = policy.replica;
    wanted->route.now_ms = driveri_now_ms(f);
    if (!wanted->timeout_ms)
        wanted->timeout_ms = (int)policy.timeout_ms;

    do {
        pthread_mutex_lock(&f->pool.mutex);
        size_t host = wanted->only_first ? wanted->route.first
                                         : driver_cluster_next_host(&f->cluster, &wanted->route);
        pthread_mutex_unlock(&f->pool.mutex);
        if (host == DRIVER_NO_HOST) {
            int search_rc = wanted->only_up ? rc : driveri_find_live_host(f, wanted, &host, err);
            if (host == DRIVER_NO_HOST && denial.code && search_rc != BASE_E_INTERRUPTED)
                return base_err_set(err, denial.code, "%s", denial.text);
            if (host == DRIVER_NO_HOST && has_timed_out && search_rc != BASE_E_TIMEOUT)
                base_err_set(err, search_rc, "%s, and another node timed out", base_err_text(err));
            if (host == DRIVER_NO_HOST)
                return search_rc == BASE_E_TIMEOUT || search_rc == BASE_E_CLOSED ||
                               search_rc == BASE_E_IO
                           ? base_err_wrap(err, BASE_E_UNAVAILABLE, "connect")
                           : search_rc;
        }

        conn = driveri_connection_take_idle(f, host, wanted->without_keyspace);
        rc = conn ? BASE_OK : open_connection(f, host, wanted, &conn, &denial, err);
        has_timed_out |= rc == BASE_E_TIMEOUT;
    } while (!driveri_is_final_connect_result(rc) && !wanted->only_first);

    if (rc == BASE_OK) {
        conn->c.config.interrupted_ctx = session;
        const int timeout_ms =
            wanted->timeout_ms ? wanted->timeout_ms : driveri_get_default_timeout_ms(f);
        conn->c.config.request_timeout_ms =
            wanted->wait_ms > INT32_MAX - timeout_ms ? INT32_MAX : wanted->wait_ms + timeout_ms;
        conn->c.requests_sync = policy.is_synced;
        conn->c.is_copying = policy.is_copying;
    }
    *out = conn;
    return rc;
}

void driveri_connection_release(struct driveri_client *f, struct driveri_pooled *conn)
{
    conn->c.config.interrupted_ctx = NULL;
    conn->released_ms = driveri_now_ms(f);
    if (conn->c.fd < 0 || conn->has_request_in_flight || !node_pool_put(&f->pool, &conn->pooled))
        driveri_connection_free(f, conn);
}

/* Initializes the zeroed members that belong to one process. */
static void init_process_state(struct driveri_client *f)
{
    f->pool.idle_max = IDLE_MAX;
    f->events_reliable_ms = UINT64_MAX;
    pthread_mutex_init(&f->pool.mutex, NULL);
    pthread_mutex_init(&f->events_mutex, NULL);
}

/* Handles one phase of fork(). The child drops the inherited connections without disturbing the
 * parent's use of them, and opens its own on demand. */
static void handle_fork(struct node *node, enum node_fork_phase phase)
{
    struct driveri_client *f = node->foreign;
    if (!f)
        return;
    if (phase == NODE_FORK_BEFORE) {
        pthread_mutex_lock(&f->pool.mutex);
        return;
    }
    pthread_mutex_unlock(&f->pool.mutex);
    if (phase == NODE_FORK_PARENT)
        return;
    NODE_ZERO_FROM(f, struct driveri_client, pool);
    init_process_state(f);
    for (size_t i = 0; i < f->cluster.host_count; i++)
        f->cluster.hosts[i].connections = 0;
}

int driveri_read_password(const struct node_location *location,
                          const struct node_credentials *credentials,
                          char password[DRIVERI_PASSWORD_SIZE], struct base_err *err)
{
    const char *given = credentials->password ? credentials->password : getenv("RINGLET_PASSWORD");
    const char *path = credentials->secret_file;
    const bool has_file = path && path[0];
    if (!location->user[0])
        return BASE_OK;

    if (!has_file && !credentials->password && !credentials->uses_environment)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "no password was given for this destination, and RINGLET_PASSWORD is "
                            "not used for a stored table definition; call ringlet_connect('%s') "
                            "first, or add the URL to ~/.config/ringlet/allowed_hosts",
                            location->url);

    FILE *in = NULL;
    if (has_file)
        BASE_TRY(net_open_credential_file(path, &in, err));
    bool read = in && fgets(password, DRIVERI_PASSWORD_SIZE, in);
    if (in)
        fclose(in);
    if (has_file && !read)
        return base_err_set(err, BASE_E_CONFIG, "cannot read a password from %s", path);

    if (!has_file && given &&
        snprintf(password, DRIVERI_PASSWORD_SIZE, "%s", given) >= DRIVERI_PASSWORD_SIZE)
        return base_err_set(err, BASE_E_CONFIG, "the password is too long");
    password[strcspn(password, "\r\n")] = 0;
    return BASE_OK;
}

/* Adds the contact points and the data center settings of the location to f->cluster. */
static int add_contact_points(struct driveri_client *f, struct base_err *err)
{
    const struct node_location *a = f->location;
    memcpy(f->cluster.dc, a->dc, sizeof f->cluster.dc);
    f->cluster.remote_max = a->dc_failover;
    f->probes.is_tls = a->tls;
    for (size_t i = 0; i < a->endpoint_count; i++)
        BASE_TRY(
            driver_cluster_add_host(&f->cluster, a->endpoints[i].host, a->endpoints[i].port, err));
    return BASE_OK;
}

/* Discovers the other nodes, for failover. The contact point is usable without them, so a failure
 * is only logged. The control connection reads them again later. */
static void try_discovery(struct driveri_client *f)
{
    struct base_err err = {0};
    if (driveri_discover(f, &err) != BASE_OK)
        base_logf(f->node->log, BASE_LOG_WARN, "%s: %s", f->node->dir, base_err_text(&err));
}

/* Sets f->relays from the first node that responds. Returns VERSION for a Ringlet node that serves
 * no relayed requests, because a member of its cluster runs release 0.6.0. */
static int choose_requests(struct driveri_client *f, struct base_err *err)
{
    struct driveri_pooled *conn;
    BASE_TRY(driveri_connection_take(f, &(struct driveri_connection_spec){0}, &conn, err));

    f->relays = conn->c.can_relay;
    f->schema_host = conn->host;
    const bool is_too_old = f->location->extensions && conn->c.can_sync && !f->relays;
    driveri_connection_release(f, conn);
    return is_too_old
               ? base_err_set(err, BASE_E_VERSION,
                              "the cluster is too old for this release; " BASE_UPGRADE_REMEDY)
               : BASE_OK;
}

/* Connects to the cluster at node->location, authenticates, reads the schema and installs
 * a backend. The caller must call close_backend() even after a failure. */
static int open_backend(struct node *node, struct base_err *err)
{
    struct driveri_client *f = calloc(1, sizeof *f);
    if (!f)
        return base_err_no_memory(err, "connect");

    node->foreign = f;
    f->node = node;
    f->location = node->location;
    f->clock.own = node->clock;
    f->schema_host = DRIVER_NO_HOST;
    driver_cluster_init(&f->cluster);
    init_process_state(f);

    const struct node_credentials credentials = {.secret_file = node->settings.cluster_secret_file,
                                                 .uses_environment = node->uses_environment,
                                                 .password = node->password};
    BASE_TRY(driveri_read_password(f->location, &credentials, f->password, err));
    BASE_TRY(add_contact_points(f, err));

    if (f->location->dc[0]) /* a contact point may be in another data center */
        BASE_TRY(driveri_discover(f, err));
    BASE_TRY(choose_requests(f, err));
    BASE_TRY(driveri_refresh_schema(node, NULL, true, err));
    if (!f->location->dc[0])
        try_discovery(f);

    node->backend = f->relays ? &driveri_relayed_backend : &driveri_backend;
    return BASE_OK;
}

/* Closes all connections and frees node->foreign, which may be partly initialized or NULL. No
 * request may be in flight. */
static void close_backend(struct node *node)
{
    struct driveri_client *f = node->foreign;
    struct driveri_pooled *conn;
    if (!f)
        return;
    driveri_stop_events(f);
    while ((conn = take_pooled(f, DRIVER_NO_HOST, false)) != NULL)
        driveri_connection_free(f, conn); /* all are idle by now */
    driveri_clear_prepared_cache(f);
    driver_cluster_fini(&f->cluster);
    pthread_mutex_destroy(&f->pool.mutex);
    pthread_mutex_destroy(&f->events_mutex);
    explicit_bzero(f->password, sizeof f->password);
    node->clock = f->clock.own;
    free(f);
    node->foreign = NULL;
}

const struct node_foreign_ops driver_foreign_ops = {open_backend, handle_fork, close_backend};
