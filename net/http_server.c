/* HTTP server built on libmicrohttpd in external polling mode, without a thread of its own. Its
 * epoll descriptor is watched by the event loop, and its timeout is a net_timer.
 *
 * Invariants:
 * 1. Every request passed to the handler gets exactly one response. Its connection is suspended
 *    until then.
 * 2. A request with a foreign Host or Origin gets status 403 before it reaches the handler, so that
 *    a web page in a browser on this machine cannot reach a node.
 * 3. With require_client_auth, the same applies to a client without a certificate from our CA. The
 *    body of a rejected request is discarded.
 * 4. A body that exceeds the limit is discarded as it arrives, and the request gets status 413.
 * 5. The connection of a duplex exchange stays suspended, so libmicrohttpd does not use its socket.
 *    The POST's net_http_request stands for each request that the exchange carries. The connection
 *    resumes, and is closed, once the exchange has ended and the handler has released that.
 * 6. No request waits for memory. Slow clients can hold half of the limit for bodies and half of
 *    that for responses. A transfer that goes beyond this is `is_hurried`, and ends if it
 *    stalls. */
#include "net/net_private.h"

#include <microhttpd.h>
#include <stdio.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "base/json.h"
#include "net/duplex.h"

enum {
    BACKLOG = 1024,
    STREAM_BLOCK_SIZE = 16384,
    HURRIED_BYTES_PER_MS = 128, /* the slowest rate of a hurried body */
    CLOSING_MAX = 256 /* extra slots for connections that are shut down but not yet closed */
};

struct net_http_server {
    struct net_loop *loop;
    struct MHD_Daemon *daemon;
    /* libmicrohttpd's own accept loop does not resume after EMFILE until a connection closes. */
    struct neti_acceptor acceptor;
    struct net_watch watch;
    struct net_timer timer;
    /* runs the daemon before the loop sleeps, after a connection was resumed */
    struct net_hook hook;
    struct net_http_server_config config;
    char host[NET_HOST_SIZE];
    uint16_t port;
    struct net_tls *tls; /* NULL without TLS */
    char extra_host[NET_HOST_SIZE];
    size_t bodies_bytes, responses_bytes; /* memory held by all requests */
    struct neti_connections connections;
    LIST_HEAD(, net_http_request) duplex_requests; /* the POSTs of duplex exchanges */
    bool is_draining;                              /* net_http_server_drain() has been called */
};

struct net_http_request {
    struct net_http_server *server;
    struct MHD_Connection *connection;
    const char *method;
    const char *path;
    struct base_buf body;
    /* `overloaded`: there was no memory for the body. `limit_queried`: the `body_limit` callback
     * has been called. */
    bool body_too_large, overloaded, limit_queried;
    size_t body_bytes, response_bytes; /* this request's shares of the server's totals */
    bool is_hurried;                   /* invariant 6 */
    const char *rejection_reason; /* reason for rejection, or NULL; the body is discarded if set */
    bool dispatched;              /* the request is complete and was handled or rejected */
    bool suspended;               /* libmicrohttpd has suspended the connection */
    unsigned status;              /* 0 until there is a response */
    struct MHD_Response *response;
    uint64_t arrived_ns;
    /* State of a streaming response: */
    struct base_buf stream;
    size_t stream_sent; /* bytes of `stream` already sent */
    bool streaming, stream_ended;
    void (*gone)(void *ctx); /* called if the connection breaks before the stream ends */
    void *gone_ctx;
    /* State of a duplex exchange: */
    struct neti_duplex_server *duplex; /* NULL for an ordinary request */
    LIST_ENTRY(net_http_request) duplex_link;
    bool has_duplex_ended;
};

/* Lets libmicrohttpd process its ready connections, and arms the timer for its next timeout. */
static void run_daemon(struct net_http_server *server)
{
    MHD_UNSIGNED_LONG_LONG wait_ms;
    MHD_run(server->daemon);
    if (MHD_get_timeout(server->daemon, &wait_ms) == MHD_YES)
        net_loop_arm(server->loop, &server->timer, (uint64_t)wait_ms * 1000000u + 1);
    else
        net_loop_disarm(server->loop, &server->timer);
}

static void on_ready(struct net_watch *watch, int events)
{
    (void)events;
    run_daemon(BASE_CONTAINER(watch, struct net_http_server, watch));
}

static void on_timer(struct net_timer *timer)
{
    run_daemon(BASE_CONTAINER(timer, struct net_http_server, timer));
}

static void on_hook(struct net_hook *hook)
{
    run_daemon(BASE_CONTAINER(hook, struct net_http_server, hook));
}

/* TLS. */

static gnutls_session_t tls_session(struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);
    return info ? (gnutls_session_t)info->tls_session : NULL;
}

/* Returns the connection's tracking state, or NULL if allocating it failed. */
static struct neti_connection *get_tracked_connection(struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    return info ? info->socket_context : NULL;
}

static struct neti_tls_connection *get_tls_connection(struct MHD_Connection *connection)
{
    struct neti_connection *tracked = get_tracked_connection(connection);
    return tracked ? tracked->link : NULL;
}

/* libmicrohttpd callback for a connection that has opened or closed. */
static void on_connection(void *ctx, struct MHD_Connection *connection, void **socket_context,
                          enum MHD_ConnectionNotificationCode what)
{
    struct net_http_server *server = ctx;
    struct neti_connection *tracked = *socket_context;

    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        const union MHD_ConnectionInfo *info =
            MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
        tracked = *socket_context = info ? calloc(1, sizeof *tracked) : NULL;
        if (!tracked)
            return;

        /* Unauthenticated clients must not fill the server, which would then stop accepting. */
        const unsigned *counts = server->connections.counts;
        const unsigned total = counts[NET_HTTP_UNAUTHENTICATED] + counts[NET_HTTP_AUTHENTICATED] +
                               counts[NET_HTTP_PEER];
        neti_connection_begin(&server->connections, tracked, info->connect_fd,
                              total >= server->config.connections_max + CLOSING_MAX / 2);
        if (tls_session(connection))
            tracked->link = neti_tls_accept(server->tls, tls_session(connection));
    } else if (tracked) {
        neti_connection_end(&server->connections, tracked);
        if (server->config.on_disconnect)
            server->config.on_disconnect(server->config.ctx, (uintptr_t)connection);
        neti_tls_connection_free(tracked->link);
        free(tracked);
        *socket_context = NULL;
    }
}

uintptr_t net_http_get_connection_id(const struct net_http_request *request)
{
    return (uintptr_t)request->connection;
}

void net_http_set_connection_kind(struct net_http_request *request, enum net_http_kind kind)
{
    struct neti_connection *tracked = get_tracked_connection(request->connection);
    if (tracked)
        neti_connection_set_kind(&request->server->connections, tracked, kind);
}

/* GnuTLS callback that supplies the server's certificate and key. libmicrohttpd stores its
 * connection in the session pointer. */
static int on_certificate(gnutls_session_t session, const struct gnutls_cert_retr_st *info,
                          gnutls_pcert_st **chain, unsigned *chain_len, gnutls_ocsp_data_st **ocsp,
                          unsigned *ocsp_len, gnutls_privkey_t *key, unsigned *flags)
{
    struct MHD_Connection *connection = gnutls_session_get_ptr(session);
    struct neti_tls_connection *link = connection ? get_tls_connection(connection) : NULL;
    (void)info;
    if (!link)
        return -1;
    neti_tls_get_certificate(link, chain, chain_len, key);
    *ocsp = NULL;
    *ocsp_len = 0;
    *flags = 0;
    return 0;
}

bool net_http_has_trusted_certificate(const struct net_http_request *request)
{
    struct neti_tls_connection *link =
        request->server->tls ? get_tls_connection(request->connection) : NULL;
    return link && neti_tls_is_client_trusted(link, tls_session(request->connection));
}

/* Host and Origin. */

/* Returns true if `host` names this server. A wildcard listener accepts any numeric address,
 * because a web page cannot make a browser send a numeric Host in place of another machine's
 * name. */
static bool is_own_address(const struct net_http_server *server, const char *host)
{
    if (server->extra_host[0] && (net_address_equal(host, server->extra_host) ||
                                  base_strcasecmp(host, server->extra_host) == 0))
        return true;
    if (net_address_is_wildcard(server->host))
        return net_address_is_numeric(host) || net_address_is_loopback(host);
    return net_address_equal(host, server->host) ||
           (net_address_is_loopback(server->host) && net_address_is_loopback(host));
}

/* Returns true if the Host header `value` has this server's port and either its address or a name
 * in its certificate. Such a name is safe from DNS rebinding: the certificate does not cover an
 * attacker's name, and a browser sends no request until it has verified the name. */
static bool is_allowed_host(const struct net_http_request *request, const char *value)
{
    const struct net_http_server *server = request->server;
    const struct neti_tls_connection *link = get_tls_connection(request->connection);
    char host[NET_HOST_SIZE];
    uint16_t port = server->port;
    if (!value || net_address_parse(value, host, &port, NULL) != BASE_OK || port != server->port)
        return false;
    return is_own_address(server, host) || (link && neti_tls_covers_host(link, host));
}

/* Returns true if there is no Origin header or it repeats the Host. It is not enough that it would
 * be accepted as a Host, because a wildcard certificate or a wildcard address also matches other
 * machines. */
static bool is_allowed_origin(const struct net_http_request *request, const char *origin,
                              const char *host)
{
    const char *scheme = request->server->tls ? "https://" : "http://";
    if (!origin)
        return true; /* not a browser, or a plain navigation */
    return is_allowed_host(request, host) && strncmp(origin, scheme, strlen(scheme)) == 0 &&
           base_strcasecmp(origin + strlen(scheme), host) == 0;
}

/* Returns the reason for rejecting the request (invariants 2 and 3), or NULL if it is
 * acceptable. */
static const char *find_rejection_reason(const struct net_http_request *request)
{
    const char *host =
        MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_HOST);
    const char *origin =
        MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_ORIGIN);

    const char *any = request->server->config.any_host_path_prefix;
    bool any_host = any && strncmp(request->path, any, strlen(any)) == 0;
    if (!any_host && !is_allowed_host(request, host))
        return request->server->tls
                   ? "the Host header does not name this node: use its port with its IP address or "
                     "a name in its certificate"
                   : "the Host header does not name this node: use its IP address and port, or "
                     "enable TLS with a certificate that lists the name";

    if (!is_allowed_origin(request, origin, host))
        return "requests from web pages of another origin are refused";
    if (request->server->config.tls.require_client_auth &&
        !net_http_has_trusted_certificate(request))
        return "this node requires a client certificate from its CA (use --cert and --key, or "
               "cert= and key= in SQL)";
    return NULL;
}

/* Libmicrohttpd's callbacks. */

static enum MHD_Result queue_response(struct net_http_request *request)
{
    enum MHD_Result rc =
        MHD_queue_response(request->connection, request->status, request->response);
    MHD_destroy_response(request->response);
    request->response = NULL;
    return rc;
}

static void resume(struct net_http_request *request)
{
    if (!request->suspended)
        return;
    request->suspended = false;
    MHD_resume_connection(request->connection);
    /* libmicrohttpd's wake-up pipe is not always in its epoll set, so run the daemon before the
     * loop sleeps. */
    net_loop_schedule_hook(request->server->loop, &request->server->hook);
}

static bool opens_duplex(const struct net_http_request *request);
static enum MHD_Result begin_duplex(struct net_http_request *request);

static enum MHD_Result begin_request(struct net_http_server *server,
                                     struct MHD_Connection *connection, const char *method,
                                     const char *path, void **state)
{
    struct net_http_request *request = calloc(1, sizeof *request);
    if (!request)
        return MHD_NO;
    request->server = server;
    request->connection = connection;
    request->method = method;
    request->path = path;
    request->arrived_ns = net_loop_now(server->loop).ns;
    base_buf_init(&request->body, server->config.body_size_max);
    request->rejection_reason = find_rejection_reason(request);
    struct neti_connection *tracked = get_tracked_connection(connection);
    if (tracked)
        tracked->request_started = true;
    *state = request;
    return opens_duplex(request) ? begin_duplex(request) : MHD_YES;
}

/* Selects the stall timeout or the idle timeout for the request's connection. */
static void set_hurried(struct net_http_request *request, bool is_hurried)
{
    const struct net_http_server_config *config = &request->server->config;
    const unsigned timeout_s = is_hurried ? config->stall_timeout_s : config->idle_timeout_s;
    if (is_hurried == request->is_hurried || !config->stall_timeout_s)
        return;

    request->is_hurried = is_hurried;
    if (request->duplex)
        neti_duplex_server_set_timeout(request->duplex, timeout_s * UINT64_C(1000000000));
    else
        MHD_set_connection_option(request->connection, MHD_CONNECTION_OPTION_TIMEOUT, timeout_s);
}

/* Sets *share, the request's part of the server's *total, to `bytes`. `max` limits that total. */
static void account(struct net_http_request *request, size_t *total, size_t max, size_t *share,
                    size_t bytes)
{
    BASE_ASSERT(*total >= *share);
    *total += bytes - *share;
    *share = bytes;

    if (bytes > 0 && max && *total > max / 2)
        set_hurried(request, true);
}

static void account_body(struct net_http_request *request)
{
    struct net_http_server *server = request->server;
    account(request, &server->bodies_bytes, server->config.bodies_bytes_max, &request->body_bytes,
            request->body.len);
}

static void account_response(struct net_http_request *request, size_t bytes)
{
    struct net_http_server *server = request->server;
    account(request, &server->responses_bytes, server->config.responses_bytes_max,
            &request->response_bytes, bytes);
}

static void drop_body(struct net_http_request *request)
{
    base_buf_fini(&request->body);
    account_body(request);
}

/* Returns true if the body must make room for others, because there are too many or it arrives too
 * slowly. The last of several bodies that compete always remains. */
static bool must_shed_body(const struct net_http_request *request, bool is_peer)
{
    const struct net_http_server *server = request->server;
    const size_t max = server->config.bodies_bytes_max * (is_peer ? 2 : 1), len = request->body.len;
    if (!max || len <= NET_HTTP_PROBE_SIZE)
        return false;

    const uint64_t elapsed_ms = (net_loop_now(server->loop).ns - request->arrived_ns) / 1000000,
                   allowed_ms = server->config.stall_timeout_s * 1000 + len / HURRIED_BYTES_PER_MS;
    return (server->bodies_bytes > max && server->bodies_bytes - len > NET_HTTP_PROBE_SIZE) ||
           (request->is_hurried && elapsed_ms > allowed_ms);
}

/* Appends received bytes to the request's body. Discards the body if it exceeds a limit. */
static void append_body(struct net_http_request *request, const char *data, size_t len)
{
    const struct net_http_server_config *config = &request->server->config;
    struct neti_connection *tracked = get_tracked_connection(request->connection);

    if (tracked)
        neti_connection_record_bytes(&request->server->connections, tracked, len);
    if (request->body_too_large || request->overloaded || request->rejection_reason)
        return;

    int rc = base_buf_put(&request->body, data, len);
    request->body_too_large = rc == BASE_E_LIMIT;
    request->overloaded = rc == BASE_E_NOMEM;

    /* The owner chooses the final size limit once it can see the start of the body. */
    if (rc == BASE_OK && config->body_limit && !request->limit_queried &&
        request->body.len > NET_HTTP_PROBE_SIZE) {
        size_t limit = config->body_limit(config->ctx, request, base_buf_view(&request->body));
        request->limit_queried = true;
        request->body_too_large = request->body.len > limit;
        request->body.len_max = limit < config->body_size_max ? limit : config->body_size_max;
    }

    account_body(request);
    request->overloaded |= must_shed_body(request, tracked && tracked->kind == NET_HTTP_PEER);
    if (request->body_too_large || request->overloaded)
        drop_body(request);
}

/* Passes a complete request to the handler, or responds with the error that was recorded for it. */
static void dispatch_request(struct net_http_request *request)
{
    struct base_err err = {0};
    struct neti_connection *tracked = get_tracked_connection(request->connection);
    if (tracked)
        neti_connection_set_busy(&request->server->connections, tracked, true);
    request->dispatched = true;
    if (request->overloaded)
        base_err_set(&err, BASE_E_OVERLOADED, "too many requests are being received");
    else if (request->rejection_reason)
        base_err_set(&err, BASE_E_UNAUTHORIZED, "%s", request->rejection_reason);
    else if (request->body_too_large)
        base_err_set(&err, BASE_E_LIMIT, "the request body is larger than %zu bytes",
                     request->body.len_max);
    if (err.code != BASE_OK)
        net_http_respond_error(request, &err);
    else
        request->server->config.handle(request->server->config.ctx, request);
}

/* libmicrohttpd's request callback. It is called for the headers, for each part of the body, at the
 * end of the request, and again when a suspended connection resumes. */
static enum MHD_Result on_access(void *ctx, struct MHD_Connection *connection, const char *url,
                                 const char *method, const char *version, const char *data,
                                 size_t *len, void **state)
{
    (void)version;
    struct net_http_request *request = *state;

    if (!request)
        return begin_request(ctx, connection, method, url, state);
    if (request->duplex)
        return MHD_NO;

    if (*len) {
        append_body(request, data, *len);
        *len = 0;
        return MHD_YES;
    }

    if (!request->dispatched)
        dispatch_request(request);
    if (request->status)
        return queue_response(request);

    /* The handler responds later, so libmicrohttpd must leave the connection alone until then. */
    if (!request->suspended) {
        request->suspended = true;
        MHD_suspend_connection(connection);
    }
    return MHD_YES;
}

/* libmicrohttpd callback for a request that has finished or was aborted. Frees the request. */
static void on_completed(void *ctx, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode how)
{
    struct net_http_server *server = ctx;
    struct net_http_request *request = *state;
    struct neti_connection *tracked = get_tracked_connection(connection);
    if (!request)
        return;

    if (tracked)
        tracked->request_started = false;
    if (how == MHD_REQUEST_TERMINATED_COMPLETED_OK)
        set_hurried(request, false);
    if (tracked && request->dispatched)
        neti_connection_set_busy(&server->connections, tracked, false);

    if (request->response)
        MHD_destroy_response(request->response);
    if (request->streaming && !request->stream_ended)
        request->gone(request->gone_ctx);
    if (request->duplex)
        LIST_REMOVE(request, duplex_link);
    neti_duplex_server_free(request->duplex);

    drop_body(request);
    account_response(request, 0);
    base_buf_fini(&request->stream);
    free(request);
    *state = NULL;
}

/* Duplex exchanges (invariant 5). */

static bool opens_duplex(const struct net_http_request *request)
{
    const char *path = request->server->config.duplex_path;
    if (!path || strcmp(request->path, path) != 0 || request->rejection_reason)
        return false;
    const char *coding = MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND,
                                                     MHD_HTTP_HEADER_TRANSFER_ENCODING);
    return strcmp(request->method, "POST") == 0 && coding &&
           base_strcasecmp(coding, "chunked") == 0;
}

static void on_duplex_request(void *ctx, struct base_slice body, struct base_mono_ns arrived)
{
    struct net_http_request *request = ctx;
    request->arrived_ns = arrived.ns;
    append_body(request, (const char *)body.data, body.len);
    dispatch_request(request);
}

/* Prepares `request` to stand for the next request of its exchange. */
static void on_duplex_response_sent(void *ctx)
{
    struct net_http_request *request = ctx;
    drop_body(request);
    account_response(request, 0);
    set_hurried(request, false);
    request->status = 0;
    request->dispatched = request->overloaded = request->body_too_large = false;
    request->streaming = request->stream_ended = false;
    neti_connection_set_busy(&request->server->connections,
                             get_tracked_connection(request->connection), false);
}

static void on_duplex_end(void *ctx)
{
    struct net_http_request *request = ctx;
    request->has_duplex_ended = true;
    if (!request->dispatched || request->status)
        resume(request);
}

static enum MHD_Result begin_duplex(struct net_http_request *request)
{
    struct net_http_server *server = request->server;
    struct neti_connection *tracked = get_tracked_connection(request->connection);
    if (!tracked || server->is_draining)
        return MHD_NO;

    const struct neti_duplex_server_config config = {
        .loop = server->loop,
        .fd = tracked->fd,
        .tls = tls_session(request->connection),
        .idle_timeout_ns = server->config.idle_timeout_s * UINT64_C(1000000000),
        .on_request = on_duplex_request,
        .on_response_sent = on_duplex_response_sent,
        .on_end = on_duplex_end,
        .ctx = request,
    };
    request->duplex = neti_duplex_server_new(&config);
    if (!request->duplex)
        return MHD_NO;

    LIST_INSERT_HEAD(&server->duplex_requests, request, duplex_link);
    tracked->request_started = false;
    request->suspended = true;
    MHD_suspend_connection(request->connection);
    return MHD_YES;
}

/* Sends a part of the response to a request of a duplex exchange. */
static void put_duplex_response(struct net_http_request *request, unsigned status,
                                struct base_slice bytes, bool is_last)
{
    const unsigned last_flags =
        NETI_DUPLEX_LAST | (request->server->is_draining ? NETI_DUPLEX_CLOSING : 0);
    request->status = status;
    account_response(request, request->response_bytes + bytes.len);
    neti_duplex_server_put(request->duplex, status, bytes, is_last ? last_flags : 0);
    if (request->has_duplex_ended)
        resume(request);
}

/* Opening and closing. */

static void add_connection(struct neti_acceptor *acceptor, int fd, const union neti_address *from,
                           socklen_t len)
{
    struct net_http_server *server = BASE_CONTAINER(acceptor, struct net_http_server, acceptor);
    (void)MHD_add_connection(server->daemon, fd, &from->any, len); /* closes fd on failure */
    net_loop_schedule_hook(server->loop, &server->hook);
}

static bool is_full(struct neti_acceptor *acceptor)
{
    struct net_http_server *server = BASE_CONTAINER(acceptor, struct net_http_server, acceptor);
    return MHD_get_daemon_info(server->daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS)
               ->num_connections >= server->config.connections_max + CLOSING_MAX;
}

static int start_server(struct net_http_server *server, struct base_err *err)
{
    const struct net_http_server_config *config = &server->config;
    int fd;

    if (config->tls.certificate)
        BASE_TRY(neti_tls_open(&config->tls, &server->tls, err));
    BASE_TRY(neti_listen(server->host, &server->port, BACKLOG,
                         "is another node running? Choose a port with --listen HOST:PORT", &fd,
                         err));

    neti_connections_init(&server->connections, server->loop, config->connections_max,
                          config->unauthenticated_timeout_s);

    const struct MHD_OptionItem tls_options[] = {
        {MHD_OPTION_HTTPS_CERT_CALLBACK2, 0, (void *)(uintptr_t)on_certificate},
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)(uintptr_t)neti_tls_priorities(&config->tls)},
        {MHD_OPTION_END, 0, NULL},
    };
    const struct MHD_OptionItem no_options[] = {{MHD_OPTION_END, 0, NULL}};
    server->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET | MHD_ALLOW_SUSPEND_RESUME |
            (server->tls ? MHD_USE_TLS : 0),
        0, NULL, NULL, on_access, server, MHD_OPTION_ARRAY, server->tls ? tls_options : no_options,
        MHD_OPTION_CONNECTION_LIMIT, config->connections_max + CLOSING_MAX,
        MHD_OPTION_CONNECTION_TIMEOUT, config->idle_timeout_s, MHD_OPTION_NOTIFY_CONNECTION,
        on_connection, server, MHD_OPTION_NOTIFY_COMPLETED, on_completed, server, MHD_OPTION_END);
    if (!server->daemon) {
        close(fd);
        return base_err_set(err, BASE_E_IO,
                            "cannot start the HTTP server on %s:%u: libmicrohttpd failed to start",
                            config->host, config->port);
    }

    server->watch.fd = MHD_get_daemon_info(server->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    BASE_TRY(neti_acceptor_start(&server->acceptor, server->loop, fd, err));
    return net_loop_watch(server->loop, &server->watch, NET_READABLE, err);
}

int net_http_server_open(struct net_loop *loop, const struct net_http_server_config *config,
                         struct net_http_server **out, struct base_err *err)
{
    *out = NULL;
    struct net_http_server *server = calloc(1, sizeof *server);
    if (!server)
        return base_err_no_memory(err, "HTTP server");

    server->loop = loop;
    server->config = *config;
    snprintf(server->host, sizeof server->host, "%s", config->host);
    snprintf(server->extra_host, sizeof server->extra_host, "%s",
             config->extra_host ? config->extra_host : "");
    server->watch.ready = on_ready;
    server->timer.fired = on_timer;
    server->hook.run = on_hook;
    server->acceptor = (struct neti_acceptor){
        .accepted = add_connection, .is_full = is_full, .descriptor_eighths = 7};
    server->port = config->port;

    int rc = start_server(server, err);
    if (rc != BASE_OK) {
        neti_acceptor_stop(&server->acceptor);
        if (server->daemon)
            MHD_stop_daemon(server->daemon);
        neti_tls_close(server->tls);
        free(server);
        return rc;
    }

    *out = server;
    return BASE_OK;
}

/* Accepts the connections that are already in the backlog, then closes the listening socket. */
static void stop_listening(struct net_http_server *server)
{
    while (neti_acceptor_accept(&server->acceptor))
        continue;
    neti_acceptor_stop(&server->acceptor);
    net_loop_schedule_hook(server->loop, &server->hook);
}

bool net_http_server_drain(struct net_http_server *server)
{
    if (!server->is_draining)
        stop_listening(server);
    server->is_draining = true;
    return neti_connections_drain(&server->connections);
}

void net_http_server_close(struct net_http_server *server)
{
    if (!server)
        return;
    neti_acceptor_stop(&server->acceptor);
    net_loop_unwatch(server->loop, &server->watch);
    net_loop_disarm(server->loop, &server->timer);
    struct net_http_request *request;
    LIST_FOREACH (request, &server->duplex_requests, duplex_link)
        resume(request); /* libmicrohttpd cannot close a suspended connection */
    MHD_stop_daemon(server->daemon);
    neti_connections_fini(&server->connections);
    net_loop_cancel_hook(server->loop, &server->hook);
    neti_tls_close(server->tls);
    free(server);
}

struct net_tls *net_http_server_get_tls(const struct net_http_server *server)
{
    return server->tls;
}

uint16_t net_http_server_port(const struct net_http_server *server)
{
    return server->port;
}

bool net_http_server_is_congested(const struct net_http_server *server)
{
    const size_t max = server->config.responses_bytes_max;
    return max && server->responses_bytes > max;
}

/* Request accessors and responses. */

size_t net_http_get_unsent_bytes(const struct net_http_request *request)
{
    return request->response_bytes;
}

struct base_slice net_http_method(const struct net_http_request *request)
{
    return base_slice_str(strcmp(request->method, "HEAD") == 0 ? "GET" : request->method);
}

struct base_slice net_http_path(const struct net_http_request *request)
{
    return base_slice_str(request->path);
}

static struct base_slice lookup_request_value(const struct net_http_request *request,
                                              enum MHD_ValueKind kind, const char *name)
{
    const char *value = MHD_lookup_connection_value(request->connection, kind, name);
    return value ? base_slice_str(value) : (struct base_slice){0};
}

struct base_slice net_http_param(const struct net_http_request *request, const char *name)
{
    return lookup_request_value(request, MHD_GET_ARGUMENT_KIND, name);
}

struct base_slice net_http_header(const struct net_http_request *request, const char *name)
{
    return lookup_request_value(request, MHD_HEADER_KIND, name);
}

struct base_slice net_http_body(const struct net_http_request *request)
{
    return base_buf_view(&request->body);
}

void net_http_take_body(struct net_http_request *request, struct base_buf *out)
{
    *out = request->body;
    base_buf_init(&request->body, request->body.len_max);
    account_body(request);
}

void net_http_get_client_address(const struct net_http_request *request, char host[64])
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(request->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    host[0] = 0;
    if (info && info->client_addr)
        neti_address_print(info->client_addr, host);
}

struct base_mono_ns net_http_get_arrival_time(const struct net_http_request *request)
{
    return (struct base_mono_ns){request->arrived_ns};
}

/* Sets the response, with `caching` as its Cache-Control header, and resumes the connection.
 * `response` is NULL if it could not be allocated. */
static void set_response(struct net_http_request *request, unsigned status,
                         const char *content_type, const char *caching,
                         struct MHD_Response *response)
{
    BASE_ASSERT(request->status == 0 && !request->duplex);
    request->response = response;
    request->status = status;
    if (request->response) {
        MHD_add_response_header(request->response, MHD_HTTP_HEADER_CONTENT_TYPE, content_type);
        MHD_add_response_header(request->response, "X-Content-Type-Options", "nosniff");
        MHD_add_response_header(request->response, MHD_HTTP_HEADER_CACHE_CONTROL, caching);
        if (request->server->is_draining)
            MHD_add_response_header(request->response, MHD_HTTP_HEADER_CONNECTION, "close");
    }
    resume(request);
}

void net_http_respond(struct net_http_request *request, unsigned status, const char *content_type,
                      struct base_slice body)
{
    if (request->duplex) {
        put_duplex_response(request, status, body, true);
        return;
    }
    account_response(request, body.len);
    set_response(request, status, content_type, "no-store",
                 MHD_create_response_from_buffer(body.len, (void *)(uintptr_t)body.data,
                                                 MHD_RESPMEM_MUST_COPY));
}

/* Returns true if a header's list contains `word`, such as "gzip" in "br, gzip;q=0.8". */
static bool header_list_contains(struct base_slice list, const char *word)
{
    size_t len = strlen(word);
    for (size_t i = 0; i + len <= list.len; i++) {
        bool begins = i == 0 || list.data[i - 1] == ' ' || list.data[i - 1] == ',';
        if (begins && memcmp(list.data + i, word, len) == 0 &&
            (i + len == list.len || strchr(" ,;", list.data[i + len])))
            return true;
    }
    return false;
}

void net_http_respond_file(struct net_http_request *request, const struct net_http_file *file,
                           const char *policy)
{
    if (!header_list_contains(net_http_header(request, MHD_HTTP_HEADER_ACCEPT_ENCODING), "gzip")) {
        net_http_respond(
            request, 406, "text/plain",
            BASE_SLICE_LIT("This file is only available compressed: open it in a browser, or send "
                           "Accept-Encoding: gzip (curl --compressed).\n"));
        return;
    }

    bool is_not_modified =
        header_list_contains(net_http_header(request, MHD_HTTP_HEADER_IF_NONE_MATCH), file->etag);
    size_t len = is_not_modified ? 0 : file->bytes.len;
    struct MHD_Response *response = MHD_create_response_from_buffer(
        len, (void *)(uintptr_t)file->bytes.data, MHD_RESPMEM_PERSISTENT);

    if (response) {
        MHD_add_response_header(response, MHD_HTTP_HEADER_ETAG, file->etag);
        MHD_add_response_header(response, MHD_HTTP_HEADER_VARY, MHD_HTTP_HEADER_ACCEPT_ENCODING);
        MHD_add_response_header(response, "Content-Security-Policy", policy);
        MHD_add_response_header(response, "Referrer-Policy", "no-referrer");
        if (!is_not_modified)
            MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_ENCODING, "gzip");
    }

    set_response(request, is_not_modified ? 304 : 200, file->content_type, "no-cache", response);
}

/* Streaming responses. */

static ssize_t on_stream_read(void *ctx, uint64_t position, char *out, size_t size)
{
    struct net_http_request *request = ctx;
    size_t left = request->stream.len - request->stream_sent;
    (void)position;

    if (left == 0 && request->stream_ended)
        return MHD_CONTENT_READER_END_OF_STREAM;
    if (left == 0) {
        request->suspended = true;
        MHD_suspend_connection(request->connection);
        return 0;
    }

    size_t n = left < size ? left : size;
    memcpy(out, request->stream.data + request->stream_sent, n);
    request->stream_sent += n;

    if (request->stream_sent == request->stream.len) {
        base_buf_fini(&request->stream);
        request->stream_sent = 0;
        account_response(request, 0);
    }
    return (ssize_t)n;
}

int net_http_stream_begin(struct net_http_request *request, unsigned status,
                          const char *content_type, void (*gone)(void *ctx), void *ctx)
{
    struct MHD_Response *response =
        request->duplex ? NULL
                        : MHD_create_response_from_callback(MHD_SIZE_UNKNOWN, STREAM_BLOCK_SIZE,
                                                            on_stream_read, request, NULL);
    if (!response && !request->duplex) {
        net_http_respond(request, 503, "text/plain", BASE_SLICE_LIT("out of memory\n"));
        return BASE_E_NOMEM;
    }

    base_buf_init(&request->stream, SIZE_MAX / 4);
    request->streaming = true;
    request->gone = gone;
    request->gone_ctx = ctx;

    if (request->duplex)
        put_duplex_response(request, status, (struct base_slice){0}, false);
    else
        set_response(request, status, content_type, "no-store", response);
    return BASE_OK;
}

int net_http_stream_put(struct net_http_request *request, struct base_slice bytes)
{
    BASE_ASSERT(request->streaming && !request->stream_ended);
    if (request->duplex) {
        put_duplex_response(request, request->status, bytes, false);
        return BASE_OK;
    }
    int rc = base_buf_put_slice(&request->stream, bytes);
    account_response(request, request->stream.len);
    resume(request);
    return rc;
}

void net_http_stream_end(struct net_http_request *request)
{
    BASE_ASSERT(request->streaming && !request->stream_ended);
    request->stream_ended = true;
    if (request->duplex)
        put_duplex_response(request, request->status, (struct base_slice){0}, true);
    else
        resume(request);
}

static unsigned http_status(int code)
{
    switch ((enum base_error)code) {
    case BASE_OK:
        return 200;
    case BASE_E_INVALID:
    case BASE_E_SYNTAX:
    case BASE_E_CONFIG:
    case BASE_E_VERSION:
    case BASE_E_FUNCTION:
        return 400;
    case BASE_E_UNAUTHORIZED:
    case BASE_E_READONLY:
        return 403;
    case BASE_E_NOTFOUND:
        return 404;
    case BASE_E_EXISTS:
    case BASE_E_CONDITION:
    case BASE_E_STALE:
    case BASE_E_BUSY:
    case BASE_E_CONFLICT:
        return 409;
    case BASE_E_LIMIT:
        return 413;
    case BASE_E_OVERLOADED:
    case BASE_E_UNAVAILABLE:
    case BASE_E_CLOSED:
    case BASE_E_STOPPED:
    case BASE_E_INTERRUPTED:
        return 503;
    case BASE_E_TIMEOUT:
    case BASE_E_UNKNOWN:
        return 504;
    case BASE_E_NOSPACE:
        return 507;
    case BASE_E_NOMEM:
    case BASE_E_IO:
    case BASE_E_CORRUPT:
    case BASE_E_INTERNAL:
        return 500;
    }
    return 500;
}

void net_http_respond_error(struct net_http_request *request, const struct base_err *err)
{
    BASE_AUTO_BUF(body, 16384);
    base_buf_addf(&body, "{\"error\": ");
    base_buf_record(&body, base_json_put_string(&body, base_slice_str(base_err_text(err))));
    base_buf_addf(&body, "}\n");
    struct base_slice text = base_buf_end(&body) == BASE_OK
                                 ? base_buf_view(&body)
                                 : BASE_SLICE_LIT("{\"error\": \"out of memory\"}\n");
    net_http_respond(request, http_status(base_err_code(err)), "application/json", text);
}
