/* Listener of the native protocol. Checks the configuration, opens and closes the server socket,
 * and disconnects stalled clients.
 *
 * Invariants:
 *  1. An address other than loopback is served only with an authenticator, unless
 *     allow_all_beyond_loopback is set, which is logged as a warning. startup.c restricts loopback.
 *  2. A connection that holds resources and makes no progress is closed. This covers a client that
 *     does not log in, does not complete a message, or does not read its responses. An idle
 *     connection stays open indefinitely, or until native_transport_idle_timeout.
 *  3. While others wait for the memory that a transfer holds, its client may fall behind
 *     SLOWEST_RATE by only a sixth of the usual timeout. */
#include <poll.h>

#include "base/health/degraded.h"
#include "base/log.h"
#include "node/client.h"
#include "node/cluster/service.h"
#include "replication/replication.h"
#include "server/native/native.h"
#include "server/native/native_private.h"

#define SWEEP_NS UINT64_C(2000000000)
#define CONTENDED_SWEEP_NS UINT64_C(100000000) /* while connections wait for capacity */
#define STARTUP_NS UINT64_C(10000000000)
#define TRANSFER_TIMEOUT_NS UINT64_C(60000000000)
/* Minimum transfer rate in bytes per second, on top of the base timeout. */
#define SLOWEST_RATE (128u << 10)
enum { RECEIVE_SIZE = 64 << 10, DECODED_MAX = 32 << 20 };

struct serveri_native *serveri_native_get_state(const struct node_cluster *cluster)
{
    return node_service_get_state(cluster, &serveri_native_service);
}

static const char *rpc_host(const struct node_settings *s)
{
    return strcmp(s->rpc_address, "localhost") == 0 ? "127.0.0.1" : s->rpc_address;
}

static struct net_stream_server_config server_config(const struct node *node)
{
    const struct node_settings *s = &node->settings;
    return (struct net_stream_server_config){
        .host = rpc_host(s),
        .port = (uint16_t)s->native_transport_port,
        .port_hint = "another node or Cassandra may be using the port; choose another address with "
                     "--cql HOST:PORT, or use --start_native_transport=false",
        .tls = {.certificate = s->client_encryption ? s->client_certificate : NULL,
                .key = s->client_key[0] ? s->client_key : NULL,
                .ca = s->client_ca[0] ? s->client_ca : NULL,
                .require_client_auth = s->client_auth,
                .protocols = (unsigned)s->client_protocols},
        .tls_optional = s->client_encryption_optional,
        .accepted = serveri_conn_accept,
    };
}

/* Returns true if this node should serve the native protocol: start_native_transport is set, the
 * node is not coordinator-only, and it is a daemon or was given an address with the cql option. */
static bool is_wanted(const struct node *node, bool is_daemon)
{
    return node->settings.start_native_transport && !node->coordinator_only &&
           (is_daemon || node->settings.serves_cql);
}

/* Returns true if clients on other machines could connect without authenticating. */
static bool allows_remote_anonymous(const struct node *node)
{
    return !net_address_is_loopback(rpc_host(&node->settings)) && !node_auth_is_required(node);
}

/* Checks, before anything is opened, that the configuration permits listening on the given address
 * and that the address is available. Returns CONFIG or BUSY with a message that names the
 * remedy. */
static int check(struct node_cluster *cluster, struct base_err *err)
{
    const struct node *node = cluster->node;
    const struct node_settings *s = &node->settings;
    const char *host = rpc_host(s);

    cluster->serves_clients = is_wanted(node, cluster->is_daemon);
    if (!cluster->serves_clients)
        return BASE_OK;

    if (s->client_encryption && (!s->client_certificate[0] || !s->client_key[0]))
        return base_err_set(err, BASE_E_CONFIG,
                            "client_encryption_options requires .certificate and .key (PEM files)");
    if (s->client_encryption && s->client_auth && !s->client_ca[0])
        return base_err_set(
            err, BASE_E_CONFIG,
            "client_encryption_options.require_client_auth requires .ca (a PEM file)");

    if (allows_remote_anonymous(node) && !s->allow_all_beyond_loopback)
        return base_err_set(err, BASE_E_CONFIG,
                            "cannot serve CQL on %s: a non-loopback address requires "
                            "authentication; set authenticator: PasswordAuthenticator (or keep "
                            "rpc_address on loopback, or set start_native_transport: false)",
                            host);
    if (net_address_is_wildcard(host) && !s->broadcast_rpc_address[0])
        return base_err_set(err, BASE_E_CONFIG,
                            "cannot serve CQL on %s: clients cannot connect to a wildcard address; "
                            "set broadcast_rpc_address",
                            host);

    const struct net_stream_server_config config = server_config(node);
    return net_stream_probe(&config, err);
}

/* Timeouts. */

uint64_t serveri_native_transfer_timeout(const struct serveri_native *native, size_t bytes)
{
    return native->wait_limit_ns + (uint64_t)bytes * 1000000000u / SLOWEST_RATE;
}

void serveri_conn_record_transfer(struct serveri_native_conn *conn, enum serveri_pool pool,
                                  size_t bytes)
{
    struct serveri_native *native = conn->native;
    const uint64_t now = net_loop_now(native->loop).ns, latest = now + native->wait_limit_ns / 6;
    uint64_t *stalls_ns = &conn->stalls_ns[pool];
    if (bytes == SIZE_MAX) {
        *stalls_ns = latest;
        return;
    }

    *stalls_ns =
        (*stalls_ns > now ? *stalls_ns : now) + (uint64_t)bytes * 1000000000u / SLOWEST_RATE;
    *stalls_ns = *stalls_ns < latest ? *stalls_ns : latest;
    native->limits.progress_ns = now;
}

/* Returns true if the client holds up others by its transfer in `pool` (invariant 3). If the socket
 * is ready, the delay is this node's. */
static bool is_stalled(const struct serveri_native_conn *c, enum serveri_pool pool, uint64_t now)
{
    const bool is_input = pool == SERVERI_POOL_REQUESTS;
    const bool is_transferring =
        is_input ? c->reserved && c->partial_since_ns : c->write_deadline_ns;
    struct pollfd socket = {.fd = c->stream.watch.fd, .events = is_input ? POLLIN : POLLOUT};
    return is_transferring && now > c->stalls_ns[pool] && serveri_limits_is_contended(c, pool) &&
           poll(&socket, 1, 0) == 0;
}

/* Returns true if the connection has exceeded the timeout for its handshake, for an incomplete
 * message, for unwritten output or for closing, or has been idle for more than `idle_ns` (0 for no
 * limit). */
static bool has_timed_out(const struct serveri_native_conn *c, uint64_t now, uint64_t idle_ns)
{
    uint64_t last = c->read_ns > c->written_ns ? c->read_ns : c->written_ns;
    if (last < c->opened_ns)
        last = c->opened_ns;
    bool waits = c->waits || c->is_paused; /* paused by this node */
    if (c->stage != SERVERI_NATIVE_READY && !c->login && !waits && now - c->opened_ns > STARTUP_NS)
        return true;
    if (c->partial_since_ns &&
        now - c->partial_since_ns > serveri_native_transfer_timeout(c->native, c->reserved))
        return true;
    if (c->write_deadline_ns && now > c->write_deadline_ns)
        return true;
    if (is_stalled(c, SERVERI_POOL_REQUESTS, now) || is_stalled(c, SERVERI_POOL_RESPONSES, now))
        return true;
    if (c->closing && serveri_conn_is_idle(c) && now - last > STARTUP_NS)
        return true;
    return idle_ns && serveri_conn_is_idle(c) && !waits && !c->write_deadline_ns &&
           now - last > idle_ns;
}

static void close_timed_out_conns(struct net_timer *timer)
{
    struct serveri_native *native = BASE_CONTAINER(timer, struct serveri_native, sweep);
    uint64_t now = net_loop_now(native->loop).ns,
             idle_ns = native->node->settings.native_idle_timeout_ns;
    for (struct serveri_native_conn *c = LIST_FIRST(&native->conns), *next; c; c = next) {
        next = LIST_NEXT(c, link);
        if (!has_timed_out(c, now, idle_ns))
            continue;
        native->stats.connections_timed_out++;
        serveri_conn_close(c);
    }
    if (!LIST_EMPTY(&native->conns))
        net_loop_arm(native->loop, timer,
                     native->limits.waiting_addresses ? CONTENDED_SWEEP_NS : SWEEP_NS);
}

static void on_resume_timer(struct net_timer *timer)
{
    serveri_limits_resume(BASE_CONTAINER(timer, struct serveri_native, resume_timer));
}

/* Writes the output of all connections that produced some in this loop iteration. */
static void flush_dirty_conns(struct net_hook *hook)
{
    struct serveri_native *native = BASE_CONTAINER(hook, struct serveri_native, flush);
    while (!TAILQ_EMPTY(&native->dirty)) {
        struct serveri_native_conn *c = TAILQ_FIRST(&native->dirty);
        BASE_ASSERT(c->is_dirty && !c->is_closed);
        TAILQ_REMOVE(&native->dirty, c, dirty_link);
        c->is_dirty = false;
        c->refs++;
        serveri_conn_flush(c);
        serveri_conn_release(c);
    }
}

/* Opening and closing. */

static void free_native(struct serveri_native *native)
{
    serveri_events_clear(native);
    serveri_request_pool_free(native);
    serveri_prepared_cache_fini(&native->prepared);
    serveri_limits_fini(&native->limits);
    while (native->spare_out_count)
        base_buf_fini(&native->spare_out[--native->spare_out_count]);
    base_buf_fini(&native->receive);
    base_buf_fini(&native->spare_assembly);
    base_buf_fini(&native->spare_plain);
    free(native);
}

void serveri_native_free_if_done(struct serveri_native *native)
{
    if (native->closed && LIST_EMPTY(&native->conns) && native->closed_conn_count == 0)
        free_native(native);
}

/* Starts listening on rpc_address and native_transport_port. Call it on the loop's thread once the
 * node can serve requests. Returns BUSY, CONFIG or NOMEM on failure. */
static int open_listener(struct node *node, struct serveri_native **out, struct base_err *err)
{
    *out = NULL;
    struct serveri_native *native = calloc(1, sizeof *native);
    if (!native)
        return base_err_no_memory(err, "native protocol");

    native->node = node;
    native->loop = node->cluster->loop;
    native->audit = auth_audit_get(node);
    TAILQ_INIT(&native->dirty);
    native->flush.run = flush_dirty_conns;
    native->sweep.fired = close_timed_out_conns;
    native->resume_timer.fired = on_resume_timer;
    native->wait_limit_ns = TRANSFER_TIMEOUT_NS;

    base_buf_init(&native->receive, RECEIVE_SIZE);
    base_buf_init(&native->spare_assembly, DECODED_MAX);
    base_buf_init(&native->spare_plain, DECODED_MAX);

    struct net_stream_server_config config = server_config(node);
    config.ctx = native;
    serveri_limits_init(&native->limits, &node->settings);
    serveri_prepared_cache_init(&native->prepared, node->settings.prepared_statements_size);

    int rc = BASE_OK;
    if (base_buf_reserve(&native->receive, RECEIVE_SIZE) != BASE_OK)
        rc = base_err_no_memory(err, "native protocol");
    if (rc == BASE_OK)
        rc = net_stream_server_open(native->loop, &config, &native->server, err);
    if (rc != BASE_OK) {
        free_native(native);
        return rc;
    }

    uint16_t port = net_stream_server_port(native->server);
    serveri_events_publish(native);
    node_native_announce(node, node->cluster->repl, port);

    base_logf(node->log, BASE_LOG_INFO, "serving CQL on %s:%u%s", config.host, port,
              config.tls.certificate ? config.tls_optional ? " (TLS optional)" : " (TLS)" : "");
    if (allows_remote_anonymous(node))
        base_logf(node->log, BASE_LOG_WARN,
                  "allow_all_beyond_loopback: any client that reaches port %u can read and write "
                  "all tables",
                  port);

    node_certificates_watch(node->cluster, NODE_LISTENER_CLIENT,
                            net_stream_server_get_tls(native->server));
    *out = native;
    return BASE_OK;
}

/* Stops accepting connections and requests. Requests in progress still get their responses. */
static void stop_listener(struct serveri_native *native)
{
    if (!native || !net_stream_server_port(native->server))
        return;
    node_native_announce(native->node, native->node->cluster->repl, 0);
    net_stream_server_stop(native->server);
    for (struct serveri_native_conn *c = LIST_FIRST(&native->conns); c; c = LIST_NEXT(c, link))
        serveri_conn_close_after_flush(c);
}

/* Closes all connections and abandons their requests. The memory is freed when the last request
 * ends, at the latest in repl_close(). NULL is ignored. */
static void close_listener(struct serveri_native *native)
{
    if (!native)
        return;

    stop_listener(native);
    native->closed = true;
    native->closed_conn_count++; /* keeps the last connection from freeing `native` */
    /* Write as much of this iteration's responses as the sockets accept. */
    for (struct serveri_native_conn *c; (c = LIST_FIRST(&native->conns));) {
        serveri_conn_flush(c);
        if (LIST_FIRST(&native->conns) == c)
            serveri_conn_close(c);
    }

    node_certificates_watch(native->node->cluster, NODE_LISTENER_CLIENT, NULL);
    net_stream_server_close(native->server);
    native->server = NULL;
    native->closed_conn_count--;

    net_loop_cancel_hook(native->loop, &native->flush);
    net_loop_disarm(native->loop, &native->sweep);
    net_loop_disarm(native->loop, &native->resume_timer);
    serveri_native_free_if_done(native);
}

uint16_t serveri_native_port(const struct serveri_native *native)
{
    return native->server ? net_stream_server_port(native->server) : 0;
}

/* Copies the statistics to `out`. They are all 0 if the cluster has no server. */
static void report_stats(struct node_cluster *cluster, struct node_native_stats *out)
{
    const struct serveri_native *native = serveri_native_get_state(cluster);
    *out = (struct node_native_stats){0};
    if (!native)
        return;
    *out = native->stats;
    out->connections = native->conn_count;
    out->in_flight_bytes = native->limits.use.held[SERVERI_POOL_REQUESTS];
    out->response_bytes = native->limits.use.held[SERVERI_POOL_RESPONSES];
    out->read_bytes = native->node->cluster->read_admission.held;
    out->reads_waiting = native->node->cluster->read_admission.waiting_count;
    out->prepared = native->prepared.entries.count;
    out->prepared_bytes = native->prepared.size_bytes;
    out->prepared_evicted = native->prepared.evicted;
}

/* Returns the numbers of cached and of evicted prepared statements in *count and *evicted, and
 * calls `each`, unless it is NULL, for every cached statement. */
static void report_prepared(struct node_cluster *cluster, uint64_t *count, uint64_t *evicted,
                            void (*each)(void *ctx, struct base_slice id,
                                         struct base_slice keyspace, struct base_slice text),
                            void *ctx)
{
    const struct serveri_native *native = serveri_native_get_state(cluster);
    *count = native->prepared.entries.count;
    *evicted = native->prepared.evicted;
    for (const struct serveri_prepared *p = TAILQ_FIRST(&native->prepared.lru); p && each;
         p = TAILQ_NEXT(p, lru_link))
        each(ctx, base_slice(p->id, sizeof p->id), p->keyspace, p->text);
}

/* Calls `each` for every open connection. The argument is valid only during the call. */
static void report_clients(struct node_cluster *cluster,
                           void (*each)(void *ctx, const struct node_native_client *client),
                           void *ctx)
{
    const struct serveri_native *native = serveri_native_get_state(cluster);
    for (const struct serveri_native_conn *c = LIST_FIRST(&native->conns); c;
         c = LIST_NEXT(c, link)) {
        struct node_native_client client = {
            .port = c->port,
            .protocol_version = c->version,
            .username = c->client.principal ? c->client.principal->role : "anonymous",
            .driver_name = c->driver_name ? c->driver_name : "",
            .driver_version = c->driver_version ? c->driver_version : "",
            .keyspace = c->client.keyspace,
            .request_count = c->requests_total,
            .opened_ns = c->opened_ns,
            .stage = c->stage == SERVERI_NATIVE_READY ? "ready"
                     : c->stage == SERVERI_NATIVE_NEW ? "establishing"
                                                      : "authenticating",
            .tls = net_stream_is_tls(&c->stream),
        };
        memcpy(client.address, c->client.address, sizeof client.address);
        each(ctx, &client);
    }
}

/* The service. */

static bool is_listening(struct node_cluster *cluster)
{
    return serveri_native_port(serveri_native_get_state(cluster)) != 0;
}

static int set_listening(struct node_cluster *cluster, bool listens, struct base_err *err)
{
    struct serveri_native *native = serveri_native_get_state(cluster);
    if (listens == is_listening(cluster))
        return BASE_OK;
    if (listens) {
        BASE_TRY(net_stream_server_resume(native->server, err));
        node_native_announce(cluster->node, cluster->repl, serveri_native_port(native));
    } else {
        stop_listener(native);
    }
    base_logf(cluster->node->log, BASE_LOG_INFO, "%s serving CQL at the operator's request",
              listens ? "resumed" : "stopped");
    return BASE_OK;
}

static const struct node_client_stats_ops view = {is_listening, set_listening, report_stats,
                                                  report_clients, report_prepared};

/* Opens the listener when the node becomes a member and stops it when the node has drained. A
 * daemon exits if it cannot open the listener. */
static void on_state_change(struct node_cluster *cluster)
{
    struct base_err err = {0};
    struct serveri_native *native = serveri_native_get_state(cluster);
    enum repl_stage stage = repl_stage(cluster->repl);
    if (stage == REPL_DRAINED)
        stop_listener(native);
    if (stage == REPL_MEMBER && cluster->serves_clients && !native && !cluster->close_deadline_ns) {
        if (open_listener(cluster->node, &native, &err) != BASE_OK) {
            cluster->serves_clients = false;
            node_cluster_refuse(cluster, err.text);
            return;
        }
        node_service_set_state(cluster, &serveri_native_service, native);
        cluster->view = &view;
    }
    if (native && !native->closed) {
        serveri_prepared_on_schema_change(&native->prepared, node_schema_epoch(native->node));
        serveri_events_publish(native);
    }
}

static void report_degraded(struct node_cluster *cluster, struct base_degraded *report)
{
    const struct serveri_native *native = serveri_native_get_state(cluster);
    if (native && native->limits.waiting_addresses > 0)
        base_degraded_check_progress(report, "CQL requests",
                                     net_loop_now(native->loop).ns - native->limits.progress_ns);
}

/* Reads are admitted by estimates, so responses may somewhat exceed their limit in ordinary
 * operation. Only twice that limit counts as congestion. Results that are still being built do not
 * count, because they may be waiting for a read themselves. */
static bool is_congested(struct node_cluster *cluster)
{
    const struct serveri_native *native = serveri_native_get_state(cluster);
    const size_t max = 2 * cluster->node->settings.native_response_data_max;
    size_t unwritten_bytes = 0;
    if (!native || native->limits.use.held[SERVERI_POOL_RESPONSES] <= max)
        return false;

    for (const struct serveri_native_conn *c = LIST_FIRST(&native->conns); c;
         c = LIST_NEXT(c, link))
        unwritten_bytes += c->output_charged_bytes;
    return unwritten_bytes > max;
}

static void stop(struct node_cluster *cluster)
{
    stop_listener(serveri_native_get_state(cluster));
}

static void close_native(struct node_cluster *cluster)
{
    close_listener(serveri_native_get_state(cluster));
    node_service_set_state(cluster, &serveri_native_service, NULL);
    cluster->view = NULL;
}

const struct node_service serveri_native_service = {.check = check,
                                                    .on_state_change = on_state_change,
                                                    .report_degraded = report_degraded,
                                                    .is_congested = is_congested,
                                                    .stop = stop,
                                                    .close = close_native};
