/* The event loop thread of a clustered node, which runs replication/, the HTTP listener and the
 * internode connections. A coordinator-only node has neither the listener nor a store. This file
 * implements most of the ports, the interfaces through which replication/ uses the clock, timers
 * and the network. The file is not split, because opening and closing hand the same state to the
 * loop thread and take it back, in the order that the invariants give.
 *
 * Invariants:
 *  1. While the loop thread runs, only it uses `repl`, `internode` and `server`. Before it starts
 *     they belong to the opening thread, and after it is joined to the closing thread.
 *  2. The loop never blocks. Work that may block is in stages.c and server/http/api.c.
 *  3. Shutdown first refuses new peer requests, then waits until no port operation is pending, then
 *     calls repl_close, and then closes the rest. */
#include <stdio.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "base/scoped.h"
#include "config.h"
#include "lsm/fence.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/cluster/certificates.h"
#include "node/cluster/cluster.h"
#include "node/cluster/owned_ranges.h"
#include "node/cluster/seeds.h"
#include "node/cluster/service.h"
#include "node/core/core.h"
#include "node/core/sizes.h"
#include "node/os/os.h"
#include "node/os/testing.h"
#include "replication/replication.h"

enum { STACK_SIZE = 1024 * 1024, CLOSE_POLL_NS = 2000000, BODY_SIZE_MAX = 40 << 20 };
enum { DRAIN_POLLS_MAX = 50 }; /* shutdown polls allowed for sending the last responses */
#define CLOSE_WAIT_NS UINT64_C(5000000000)
#define NOTICES_WAIT_NS UINT64_C(250000000)    /* for the last one-way messages of a client */
#define SCRUBBER_DELAY_NS UINT64_C(2000000000) /* from the start to the first pass */
#define LOAD_INTERVAL_US UINT64_C(1000000)

/* The alarm port. */

static void on_alarm(struct net_timer *timer)
{
    struct node_cluster *cluster = BASE_CONTAINER(timer, struct node_cluster, alarm_timer);
    cluster->alarm_due_ns = UINT64_MAX;
    repl_tick(cluster->repl);
}

/* Only moves the alarm to an earlier time. Every completed request postpones the next deadline, and
 * one spurious wakeup is cheaper than rearming the timer each time. */
static void set_alarm(struct repl_alarm *alarm, uint64_t at_ns)
{
    struct node_cluster *cluster = BASE_CONTAINER(alarm, struct node_cluster, alarm);
    if (at_ns >= cluster->alarm_due_ns)
        return;
    uint64_t now = net_loop_now(cluster->loop).ns;
    cluster->alarm_due_ns = at_ns;
    net_loop_arm(cluster->loop, &cluster->alarm_timer, at_ns > now ? at_ns - now : 0);
}

static const struct repl_alarm_ops alarm_ops = {set_alarm};

/* The clock port. Monotonic time is constant during one loop iteration. */

static struct base_mono_ns iteration_mono(struct base_clock *clock)
{
    return net_loop_now(BASE_CONTAINER(clock, struct node_cluster, iteration_clock)->loop);
}

/* Returns the system clock, which gossip compares with those of the peers. */
static struct base_wall_us iteration_wall(struct base_clock *clock)
{
    (void)clock;
    return base_clock_wall(node_real_clock());
}

static const struct base_clock_ops iteration_clock_ops = {iteration_mono, iteration_wall};

/* The transport port. */

struct inbound {
    struct repl_inbound repl;
    struct net_inbound *net;
    struct inbound *next;
};

/* Returns the node's data centre. The name is empty for a coordinator-only node that takes its
 * first contact's data centre. */
static struct base_slice own_dc(const struct node *node)
{
    return base_slice_str(node->location ? node->location->dc : node_snitch_dc(&node->settings));
}

/* Applies internode_compression, whose values are 0 (none), 1 (between data centres) and 2
 * (all). */
static bool should_compress(const struct node_cluster *cluster, struct base_uuid to)
{
    const int mode = (int)cluster->node->settings.internode_compression;
    if (mode != 1)
        return mode == 2;
    const struct ring_state *ring = repl_ring(cluster->repl);
    const int member = ring_member_find(ring, to);
    return member >= 0 && !base_slice_equal(ring->members[member].dc, repl_dc(cluster->repl));
}

static int transport_send(struct repl_transport *t, struct base_slice address, struct base_uuid to,
                          enum repl_lane lane, const struct base_message *message)
{
    struct node_cluster *cluster = BASE_CONTAINER(t, struct node_cluster, transport);
    return net_internode_send(cluster->internode, address, to, (int)lane,
                              should_compress(cluster, to), message);
}

/* Returns the wrapper to the free list. */
static void recycle_inbound(struct node_cluster *cluster, struct inbound *in)
{
    in->next = cluster->spare_inbound;
    cluster->spare_inbound = in;
}

static void transport_reply(struct repl_transport *t, struct repl_inbound *repl_in,
                            const struct base_message *message)
{
    struct node_cluster *cluster = BASE_CONTAINER(t, struct node_cluster, transport);
    struct inbound *in = BASE_CONTAINER(repl_in, struct inbound, repl);
    net_internode_reply(cluster->internode, in->net, message);
    recycle_inbound(cluster, in);
}

static void transport_drop(struct repl_transport *t, struct repl_inbound *repl_in)
{
    struct node_cluster *cluster = BASE_CONTAINER(t, struct node_cluster, transport);
    struct inbound *in = BASE_CONTAINER(repl_in, struct inbound, repl);
    net_internode_drop(cluster->internode, in->net);
    recycle_inbound(cluster, in);
}

static const struct repl_transport_ops transport_ops = {transport_send, transport_reply,
                                                        transport_drop};

static void on_request(void *ctx, struct net_inbound *net_in)
{
    struct node_cluster *cluster = ctx;

    struct inbound *in = cluster->spare_inbound;
    if (in)
        cluster->spare_inbound = in->next;
    else
        in = malloc(sizeof *in);
    if (!in || !cluster->repl) {
        if (in)
            recycle_inbound(cluster, in);
        net_internode_drop(cluster->internode, net_in);
        return;
    }

    in->net = net_in;
    in->repl = (struct repl_inbound){
        .message = net_in->message,
        .connection = net_in->connection,
        .version = net_in->version,
        .deadline_ns =
            net_loop_now(cluster->loop).ns + (uint64_t)net_in->message.timeout_ms * 1000000u,
    };
    repl_on_request(cluster->repl, &in->repl);
}

static void on_reply(void *ctx, const struct base_message *reply)
{
    struct node_cluster *cluster = ctx;
    if (cluster->repl)
        repl_on_reply(cluster->repl, reply);
}

static void on_undelivered(void *ctx, uint64_t id)
{
    struct node_cluster *cluster = ctx;
    if (cluster->repl)
        repl_on_undelivered(cluster->repl, id);
}

static void on_unanswered(void *ctx, uint64_t id)
{
    struct node_cluster *cluster = ctx;
    if (cluster->repl)
        repl_on_unanswered(cluster->repl, id);
}

static void on_disconnect(void *ctx, uintptr_t connection)
{
    struct node_cluster *cluster = ctx;
    if (cluster->repl)
        repl_on_disconnect(cluster->repl, connection);
}

/* Credentials. */

int node_cluster_get_credential(void *ctx, const char *host, uint16_t port,
                                uint8_t out[NET_CREDENTIAL_LEN_MAX], size_t *len, bool *is_secret,
                                struct base_err *err)
{
    struct node_cluster *cluster = ctx;
    char token[NET_TOKEN_LEN + 1];
    BASE_AUTO_WIPE(token);
    const struct net_secrets *secrets = &cluster->secrets.known;
    *is_secret = secrets->len[0] > 0;
    if (*is_secret) {
        memcpy(out, secrets->text[0], secrets->len[0]);
        *len = secrets->len[0];
        return BASE_OK;
    }

    /* The token of a node on another machine is out of reach. Mutual TLS needs none. */
    const struct net_tls_config tls = node_cluster_get_tls_config(&cluster->node->settings);
    const int rc = net_token_find(host, port, token, err);
    *len = 0;
    if (rc != BASE_OK && tls.certificate &&
        (tls.require_client_auth || cluster->node->coordinator_only)) {
        base_err_clear(err);
        return BASE_OK;
    }

    BASE_TRY(rc);
    memcpy(out, token, NET_TOKEN_LEN);
    *len = NET_TOKEN_LEN;
    return BASE_OK;
}

const struct net_secrets *node_cluster_get_secrets(const struct node_cluster *cluster)
{
    return &cluster->secrets.known;
}

/* Records why the handshake of a coordinator-only node with a reachable contact point failed, so
 * that nodei_cluster_wait can report it. */
static void on_hello_failed(void *ctx, const char *address, const struct base_err *err)
{
    struct node_cluster *cluster = ctx;
    const int code = base_err_code(err);
    if (!cluster->node->coordinator_only)
        return;
    pthread_mutex_lock(&cluster->mutex);
    cluster->rejection_count = code == BASE_E_UNAUTHORIZED ? cluster->rejection_count + 1 : 0;
    if (code != BASE_E_UNAVAILABLE && code != BASE_E_TIMEOUT)
        snprintf(cluster->refusal, sizeof cluster->refusal, "%s: %.400s", address,
                 base_err_text(err));
    pthread_mutex_unlock(&cluster->mutex);
}

static unsigned get_cluster_version(void *ctx)
{
    const struct node_cluster *cluster = ctx;
    return cluster->repl ? repl_version(cluster->repl) : 0;
}

static int get_connect_error(void *ctx, struct base_slice address, struct base_err *err)
{
    struct node_cluster *cluster = ctx;
    return net_internode_get_error(cluster->internode, address, err);
}

/* Services. */

static void notify_services(struct node_cluster *cluster)
{
    NODEI_EACH_SERVICE (cluster, service, on_state_change)
        service->on_state_change(cluster);
}

void node_cluster_refuse(struct node_cluster *cluster, const char *text)
{
    pthread_mutex_lock(&cluster->mutex);
    snprintf(cluster->refusal, sizeof cluster->refusal, "%.500s", text);
    pthread_mutex_unlock(&cluster->mutex);
    if (cluster->on_stage)
        cluster->on_stage(cluster->on_stage_ctx, REPL_REFUSED);
}

/* Publishes a change of the node's lifecycle state (enum repl_stage) to other threads, the services
 * and the daemon. */

static void publish_stage(struct node_cluster *cluster)
{
    int stage = (int)repl_stage(cluster->repl);
    if (stage == atomic_load(&cluster->stage))
        return;
    pthread_mutex_lock(&cluster->mutex);
    atomic_store(&cluster->stage, stage);
    if (stage == REPL_REFUSED)
        snprintf(cluster->refusal, sizeof cluster->refusal, "%s", repl_stage_text(cluster->repl));
    pthread_cond_broadcast(&cluster->changed);
    pthread_mutex_unlock(&cluster->mutex);
    NODEI_EACH_SERVICE (cluster, service, on_member)
        if (stage == REPL_MEMBER)
            service->on_member(cluster);
    if (stage == REPL_MEMBER && !cluster->node->coordinator_only)
        net_loop_arm(cluster->loop, &cluster->load_timer, 0); /* it may have streamed in data */
    if (cluster->on_stage)
        cluster->on_stage(cluster->on_stage_ctx, stage);
}

/* Called by replication when the lifecycle state, the metadata or a member's liveness has changed.
 * Passes the change on to the rest of the node. */
static void on_changed(void *ctx)
{
    struct node_cluster *cluster = ctx;
    if (!cluster->repl)
        return; /* called from inside repl_open */
    if (cluster->node->coordinator_only)
        node_schema_publish(cluster->node, model_schema_acquire(repl_schema(cluster->repl)));

    nodei_client_addresses_refresh(cluster);
    notify_services(cluster); /* first, so that clients are served before membership is announced */
    publish_stage(cluster);
}

static void on_repaired(void *ctx, const struct repl_repair_report *report)
{
    struct node_cluster *cluster = ctx;
    NODEI_EACH_SERVICE (cluster, service, repaired)
        service->repaired(cluster, report);
}

static void on_view_built(void *ctx, struct base_uuid view_id, bool built)
{
    struct node_cluster *cluster = ctx;
    NODEI_EACH_SERVICE (cluster, service, view_built)
        service->view_built(cluster, view_id, built);
}

static size_t estimate_row_size(void *ctx, const struct model_read *cmd)
{
    struct node_cluster *cluster = ctx;
    node_enter_store(cluster->work.writer.session);
    const uint64_t size = lsm_estimate_row_size(cluster->node->store, cmd);
    node_leave_store(cluster->work.writer.session);
    return (size_t)size;
}

bool nodei_is_disk_slow(struct node_cluster *cluster)
{
    return lsm_is_disk_slow(cluster->node->store);
}

bool nodei_avoids_large_rows(struct node_cluster *cluster, const struct model_read *cmd)
{
    const struct model_read whole_table = {
        .table_id = cmd->table_id, .token_after = INT64_MIN, .token_upto = INT64_MAX};
    return !estimate_row_size(cluster, cmd) && estimate_row_size(cluster, &whole_table);
}

static bool is_congested(void *ctx)
{
    struct node_cluster *cluster = ctx;
    NODEI_EACH_SERVICE (cluster, service, is_congested)
        if (service->is_congested(cluster))
            return true;
    return cluster->server && net_http_server_is_congested(cluster->server);
}

/* Adds the health problems of the store, the worker threads, the certificates, the services and
 * the listeners to `report`. */
static void report_degraded(void *ctx, struct base_degraded *report)
{
    struct node_cluster *cluster = ctx;
    const int accept_errno = net_loop_get_accept_error(cluster->loop);
    lsm_report_degraded(cluster->node->store, report);
    if (atomic_load(&cluster->node->has_unfinished_truncation))
        base_degraded_add(report, BASE_DEGRADED_DISK_FULL,
                          "a TRUNCATE cannot be completed until there is space");
    nodei_stages_report_degraded(&cluster->work, report);
    nodei_certificates_report_degraded(cluster, report);
    nodei_floors_report(cluster->node, report);
    NODEI_EACH_SERVICE (cluster, service, report_degraded)
        service->report_degraded(cluster, report);
    if (accept_errno)
        base_degraded_add(report, BASE_DEGRADED_CONNECTIONS_REFUSED,
                          "a listener cannot accept connections: %s", base_strerror(accept_errno));
}

static int64_t take_timestamp(void *ctx)
{
    return node_timestamp(((struct node_cluster *)ctx)->node);
}

static int64_t date_write(void *ctx, const struct base_uuid *table_id, int64_t issued_us)
{
    return node_date_write(((struct node_cluster *)ctx)->node, table_id, issued_us);
}

static int64_t take_sequence(void *ctx)
{
    return nodei_take_sequence(((struct node_cluster *)ctx)->node);
}

static void set_time_reference(void *ctx, int64_t reference_us)
{
    nodei_set_time_reference(((struct node_cluster *)ctx)->node, reference_us);
}

static int list_fences(void *ctx, struct repl_fence **out, size_t *count)
{
    return node_list_fences(((struct node_cluster *)ctx)->node->store, out, count);
}

/* Lets the store discard the table's unreadable blocks, because other replicas can supply the data.
 * If `keep` is set, the corrupt files are preserved for the operator first. */
static void salvage_table(void *ctx, struct base_uuid table_id, bool keep)
{
    lsm_fences_salvage(((struct node_cluster *)ctx)->node->store, table_id, keep);
}

static void hold_deletions(void *ctx, bool is_held)
{
    lsm_hold_deletions(((struct node_cluster *)ctx)->node->store, is_held);
}

/* Tells replication that the store's fences have changed. A fence marks a token range in which this
 * replica may have lost data. */
static void report_fences(struct net_task *task)
{
    struct node_cluster *cluster = BASE_CONTAINER(task, struct node_cluster, fences_task);
    atomic_store(&cluster->fences_posted, false);
    if (cluster->repl)
        repl_on_fences(cluster->repl);
}

/* Schedules report_fences(), unless it is scheduled already. Runs on any thread. */
static void on_fences_changed(void *ctx)
{
    struct node_cluster *cluster = ctx;
    if (!atomic_exchange(&cluster->fences_posted, true))
        node_cluster_post(cluster, &cluster->fences_task);
}

/* Updates the data size that gossip reports for this node, and rearms the timer. All members do so
 * at the same ticks of the wall clock, so that their loads can be compared. */
static void update_load(struct net_timer *timer)
{
    struct node_cluster *cluster = BASE_CONTAINER(timer, struct node_cluster, load_timer);
    struct lsm_stats stats;
    lsm_get_stats(cluster->node->store, &stats);
    repl_set_load(cluster->repl, stats.disk_bytes + stats.memtable_bytes);

    const uint64_t now_us = (uint64_t)base_clock_wall(node_real_clock()).us;
    net_loop_arm(cluster->loop, timer, 1000 * (LOAD_INTERVAL_US - now_us % LOAD_INTERVAL_US));
}

static void start_scrubber(struct net_timer *timer)
{
    struct node_cluster *cluster = BASE_CONTAINER(timer, struct node_cluster, scrubber_timer);
    const struct node_settings *settings = &cluster->node->settings;
    lsm_scrubber_start(cluster->node->store, settings->scrubber_throughput);
    net_loop_arm(cluster->loop, timer, settings->scrubber_interval_ns);
}

/* The loop thread. */

void node_cluster_post(struct node_cluster *cluster, struct net_task *task)
{
    net_loop_post(cluster->loop, task);
}

bool nodei_cluster_is_on_loop(const struct node_cluster *cluster)
{
    return pthread_equal(pthread_self(), cluster->thread) || net_loop_is_current(cluster->loop);
}

static void *run_loop(void *ctx)
{
    struct node_cluster *cluster = ctx;
    struct base_err err = {0};
    pthread_mutex_lock(&cluster->mutex); /* waits until open_components has set cluster->thread */
    pthread_mutex_unlock(&cluster->mutex);

    if (!cluster->node->coordinator_only)
        lsm_fences_watch(cluster->node->store, on_fences_changed, cluster);
    repl_start(cluster->repl);
    notify_services(cluster);
    publish_stage(cluster);

    nodei_secrets_watch(cluster);
    nodei_seeds_watch(cluster);
    if (!cluster->node->coordinator_only)
        update_load(&cluster->load_timer);
    if (!cluster->node->coordinator_only && cluster->node->settings.scrubber_interval_ns)
        net_loop_arm(cluster->loop, &cluster->scrubber_timer, SCRUBBER_DELAY_NS);

    if (net_loop_run(cluster->loop, &err) != BASE_OK)
        base_logf(cluster->node->log, BASE_LOG_ERROR, "%s", err.text);
    return NULL;
}

void nodei_call_on_loop(struct node_cluster *cluster, struct nodei_loop_call *call)
{
    call->cluster = cluster;
    sem_init(&call->done, 0, 0);
    if (call->is_background) {
        net_loop_post(cluster->loop, &call->task);
        while (sem_wait(&call->done) != 0)
            continue;
    } else {
        net_loop_post_awaited(cluster->loop, &call->task);
        net_loop_await(cluster->loop, &call->done, UINT64_MAX);
    }
    sem_destroy(&call->done);
}

/* A call of node_run_on_loop(). */
struct function_call {
    struct nodei_loop_call loop;
    void (*fn)(void *ctx, struct repl *repl);
    void *ctx;
};

static void run_on_loop(struct net_task *task)
{
    struct function_call *call = BASE_CONTAINER(task, struct function_call, loop.task);
    call->fn(call->ctx, call->loop.cluster->repl);
    sem_post(&call->loop.done);
}

int node_run_on_loop(struct node *node, void (*fn)(void *ctx, struct repl *repl), void *ctx,
                     struct base_err *err)
{
    struct node_cluster *cluster = node->cluster;
    if (!cluster || !cluster->thread_started)
        return base_err_set(err, BASE_E_CLOSED, "this node does not belong to a cluster");
    if (nodei_cluster_is_on_loop(cluster)) {
        fn(ctx, cluster->repl);
        return BASE_OK;
    }
    struct function_call call = {.loop.task.run = run_on_loop, .fn = fn, .ctx = ctx};
    nodei_call_on_loop(cluster, &call.loop);
    return BASE_OK;
}

/* Opening. */

/* Returns CONFIG if the TLS options are incomplete, or if the listener would be reachable from
 * other machines with neither a cluster secret nor mutual TLS. */
static int check_listener_security(struct node_cluster *cluster, struct base_err *err)
{
    const struct node_settings *s = &cluster->node->settings;
    bool tls = s->internode_encryption && s->internode_client_auth;

    if (s->internode_encryption && (!s->internode_certificate[0] || !s->internode_key[0]))
        return base_err_set(err, BASE_E_CONFIG,
                            "internode_encryption requires server_encryption_options.certificate "
                            "and .key (PEM files)");
    if (tls && !s->internode_ca[0])
        return base_err_set(
            err, BASE_E_CONFIG,
            "require_client_auth requires server_encryption_options.ca (a PEM file)");

    if (net_address_is_loopback(cluster->host) || cluster->secrets.known.len[0] || tls)
        return BASE_OK;
    return base_err_set(err, BASE_E_CONFIG,
                        "cannot listen on %s: a non-loopback address requires a cluster secret "
                        "(cluster_secret_file) or mutual TLS (server_encryption_options with "
                        "require_client_auth: true)",
                        cluster->host);
}

static void handle_http(void *ctx, struct net_http_request *request)
{
    struct node_cluster *cluster = ctx;
    if (net_internode_handle(cluster->internode, request))
        return;
    NODEI_EACH_SERVICE (cluster, service, handle)
        if (service->handle(cluster, request))
            return;
    net_http_respond(request, 404, "text/plain", BASE_SLICE_LIT("this node has no HTTP API\n"));
}

static size_t body_limit(void *ctx, const struct net_http_request *request,
                         struct base_slice so_far)
{
    struct node_cluster *cluster = ctx;
    return cluster->internode ? net_internode_body_limit(cluster->internode, request, so_far)
                              : NET_HTTP_PROBE_SIZE;
}

static int open_listener(struct node_cluster *cluster, struct base_err *err)
{
    const struct node_settings *s = &cluster->node->settings;
    snprintf(cluster->host, sizeof cluster->host, "%s",
             strcmp(s->listen_address, "localhost") == 0 ? "127.0.0.1" : s->listen_address);
    cluster->port = (uint16_t)s->storage_port;
    BASE_TRY(check_listener_security(cluster, err));

    struct net_http_server_config config = {
        .host = cluster->host,
        .port = cluster->port,
        .extra_host = s->broadcast_address[0] ? s->broadcast_address : NULL,
        /* a seed may be addressed by a name unknown to this node */
        .any_host_path_prefix = "/internode/",
        .duplex_path = NET_INTERNODE_DUPLEX_PATH,
        .body_size_max = BODY_SIZE_MAX,
        .bodies_bytes_max = 2 * s->internode_inbound_size,
        .responses_bytes_max = s->native_response_data_max,
        .stall_timeout_s = 10,
        .connections_max = 1024,
        .idle_timeout_s = 300,
        .unauthenticated_timeout_s = 10,
        .tls = node_cluster_get_tls_config(s),
        .handle = handle_http,
        .on_disconnect = on_disconnect,
        .body_limit = body_limit,
        .ctx = cluster,
    };

    BASE_TRY(net_http_server_open(cluster->loop, &config, &cluster->server, err));
    node_certificates_watch(cluster, NODE_LISTENER_INTERNODE,
                            net_http_server_get_tls(cluster->server));

    cluster->port = net_http_server_port(cluster->server);
    const char *advertised = s->broadcast_address[0] ? s->broadcast_address : cluster->host;
    snprintf(cluster->address, sizeof cluster->address,
             strchr(advertised, ':') ? "[%s]:%u" : "%s:%u", advertised, cluster->port);
    if (strcmp(advertised, "0.0.0.0") == 0 || strcmp(advertised, "::") == 0)
        return base_err_set(err, BASE_E_CONFIG,
                            "cannot listen on %s: peers cannot connect to a wildcard address; set "
                            "broadcast_address",
                            advertised);
    return BASE_OK;
}

/* Returns true if `host_id` is a member of the cluster. Connections from other nodes are classed as
 * those of authenticated clients. That includes a new node until the metadata log lists it as a
 * member. */
static bool is_peer(void *ctx, struct base_uuid host_id)
{
    const struct node_cluster *cluster = ctx;
    return cluster->repl && ring_member_find(repl_ring(cluster->repl), host_id) >= 0;
}

static int open_internode(struct node_cluster *cluster, struct base_err *err)
{
    struct node *node = cluster->node;
    struct net_internode_config config;
    net_internode_config_init(&config);

    config.loop = cluster->loop;
    config.random = node->random;
    config.log = node->log;
    config.host_id = node->identity.host_id;
    config.generation = node->identity.generation;
    config.versions = node_versions();
    /* A coordinator-only node accepts the cluster name of its contact point. */
    config.cluster_name = node->coordinator_only ? "" : node->settings.cluster_name;

    config.secrets = &cluster->secrets.known;
    config.token = base_slice_str(cluster->token);
    config.credential = node_cluster_get_credential;
    config.tls = node_cluster_get_tls_config(&node->settings);
    config.get_cluster_version = get_cluster_version;
    config.https = node->settings.internode_encryption;
    config.queue_bytes_max = node->settings.internode_queue_size;
    config.inbound_bytes_max = node->settings.internode_inbound_size;
    config.accepts_duplex = true;

    config.is_peer = is_peer;
    config.on_request = on_request;
    config.on_reply = on_reply;
    config.on_undelivered = on_undelivered;
    config.on_unanswered = on_unanswered;
    config.on_hello_failed = on_hello_failed;
    config.ctx = cluster;

    return net_internode_open(&config, &cluster->internode, err);
}

/* Loads from the catalog the state with which replication starts. `initial` borrows the metadata
 * log's acceptor state from `acceptor`, the vote counters from `votes`, and the progress of
 * streaming from `streamed`. The caller releases the schema and the ring, also after a failure. */
static int load_initial_state(struct node *node, struct repl_initial *initial,
                              struct base_buf *acceptor, struct base_buf *votes,
                              struct base_buf *streamed, struct base_err *err)
{
    *initial = (struct repl_initial){.schema = node_schema(node)};
    if (!node->coordinator_only)
        BASE_TRY(node_ring_load(node, &initial->ring, err));

    /* A node that is in no cluster yet starts with an empty ring. The ring must have the schema's
     * epoch, which a standalone store advances without it. */
    const uint64_t epoch = initial->schema->epoch;
    if (!initial->ring || initial->ring->epoch < epoch) {
        struct ring_state *old = initial->ring ? initial->ring : ring_state_new();
        const int rc = old ? ring_state_advance(old, epoch, NULL, NULL, &initial->ring, err)
                           : base_err_no_memory(err, "members");
        ring_state_release(old);
        BASE_TRY(rc);
    }

    if (node->coordinator_only)
        return BASE_OK;
    BASE_TRY(
        nodei_allow_missing(cat_local_get(node->catalog, REPL_ACCEPTOR_KEY, acceptor, err), err));
    initial->acceptor = base_buf_view(acceptor);
    BASE_TRY(nodei_allow_missing(cat_local_get(node->catalog, REPL_VOTES_KEY, votes, err), err));
    initial->votes = base_buf_view(votes);
    BASE_TRY(
        nodei_allow_missing(cat_local_get(node->catalog, REPL_STREAMED_KEY, streamed, err), err));
    initial->streamed = base_buf_view(streamed);
    struct base_buf repairs = base_buf_fixed(initial->repairs, sizeof initial->repairs);
    BASE_TRY(
        nodei_allow_missing(cat_local_get(node->catalog, REPL_REPAIRS_KEY, &repairs, err), err));
    struct base_buf missed = base_buf_fixed(initial->missed, sizeof initial->missed);
    BASE_TRY(nodei_allow_missing(cat_local_get(node->catalog, REPL_MISSED_KEY, &missed, err), err));
    return nodei_allow_missing(
        cat_local_get_i64(node->catalog, REPL_CURRENT_KEY, &initial->current_s, err), err);
}

/* Translates the node's settings into the replication layer's configuration, except the seeds. */
static void fill_repl_config(const struct node_cluster *cluster, struct repl_config *config)
{
    const struct node *node = cluster->node;
    const struct node_settings *s = &node->settings;

    repl_config_init(config);
    config->host_id = node->identity.host_id;
    config->generation = node->identity.generation;
    if (node->counter_id.is_reused)
        config->initial_counter_id = node->counter_id.host;
    config->versions = node_versions();
    config->clock_warn_ns = s->clock_warn_ns;
    config->clock_fail_ns = s->clock_fail_ns;

    config->cluster_name = base_slice_str(s->cluster_name);
    config->address = base_slice_str(cluster->address);
    config->dc = own_dc(node);
    config->rack = base_slice_str(node_snitch_rack(s));
    config->forbidden_changes = nodei_settings_forbidden_changes(s);
    config->coordinator_only = node->coordinator_only;
    config->replace = base_slice_str(s->replace);
    config->num_tokens = (unsigned)s->num_tokens;

    config->read_timeout_ns = s->read_request_timeout_ns;
    config->range_timeout_ns = s->range_request_timeout_ns;
    config->write_timeout_ns = s->write_request_timeout_ns;
    config->counter_timeout_ns = s->counter_write_request_timeout_ns;
    config->metadata_timeout_ns = s->metadata_timeout_ns;

    /* A proposer's timeout must outlast the precedence of its rivals, so it is scaled too. */
    config->lease_scale = node_get_lease_scale();
    config->schema_lease_ns = config->lease_scale * NODEI_SCHEMA_LEASE_NS;
    config->conditional_timeout_ns = config->lease_scale * s->cas_contention_timeout_ns;

    config->phi_convict_threshold = (double)s->phi_convict_threshold;
    config->hinted_handoff_enabled = s->hinted_handoff_enabled;
    config->max_hint_window_ns = s->max_hint_window_ns;
    config->hints_size_max = s->hints_size_max;
    config->metadata_log_entries = s->metadata_log_entries;
    config->hint_dispatch_bytes_s = s->hint_throttle;
    config->repair_interval_ns = s->repair_interval_ns;
    config->repair_bytes_s = s->repair_throughput;
    config->stream_bytes_s = s->stream_throughput;

    config->requests_max_bytes = s->native_transport_max_request_data;
    config->read_bytes_max = s->native_read_data_max;
    config->batch_size_max = s->transaction_size_max;

    node_name_process(getpid(), config->process);
    config->release = PACKAGE_VERSION;
    config->slow_timeout_ns = s->slow_query_log_timeout_ns;
}

static void log_statement(void *ctx, const char *client, struct base_slice line)
{
    struct node_cluster *cluster = ctx;
    NODEI_EACH_SERVICE (cluster, service, log_line)
        service->log_line(cluster, client, line);
}

void node_put_member_sizes(struct node_cluster *cluster, const struct node_size_filter *filter,
                           struct base_buf *report)
{
    node_enter_store(cluster->work.writer.session);
    nodei_put_store_sizes(cluster->node, cluster->repl, filter, report);
    node_leave_store(cluster->work.writer.session);
}

static void put_all_sizes(void *cluster, struct base_buf *report)
{
    node_put_member_sizes(cluster, NULL, report);
}

static void set_sizes(void *ctx, int rc, struct base_slice report)
{
    struct node *node = ((struct node_cluster *)ctx)->node;
    if (rc == BASE_OK)
        node_set_sizes(node, report);
    node->sizes_awaited_ns = 0;
}

static void set_slow_timeout(void *cluster, uint64_t timeout_ns)
{
    nodei_set_slow_timeout(((struct node_cluster *)cluster)->node, timeout_ns);
}

/* Returns the interfaces through which the replication layer uses this node. */
static struct repl_ports make_repl_ports(struct node_cluster *cluster)
{
    struct node *node = cluster->node;
    return (struct repl_ports){
        .clock = &cluster->iteration_clock,
        .precise_clock = node_real_clock(),
        .uptime_clock = node_uptime_clock(),
        .random = node->random,
        .log = node->log,
        .alarm = &cluster->alarm,
        .transport = &cluster->transport,
        .store = node->coordinator_only ? NULL : &cluster->work.store,
        .meta = node->coordinator_only ? NULL : &cluster->work.meta,
        .timestamp = take_timestamp,
        .take_sequence = take_sequence,
        .date_write = date_write,
        .set_time_reference = set_time_reference,
        .list_fences = node->coordinator_only ? NULL : list_fences,
        .salvage = salvage_table,
        .hold_deletions = hold_deletions,
        .changed = on_changed,
        .get_connect_error = get_connect_error,
        .repaired = on_repaired,
        .view_built = on_view_built,
        .report_degraded = report_degraded,
        .estimate_row_size = node->coordinator_only ? NULL : estimate_row_size,
        .is_congested = is_congested,
        .pause_point = node_has_pause_points() ? node_pause_point : NULL,
        .log_statement = log_statement,
        .put_sizes = node->coordinator_only ? NULL : put_all_sizes,
        .set_sizes = set_sizes,
        .set_slow_timeout = set_slow_timeout,
        .ctx = cluster,
    };
}

static int open_repl(struct node_cluster *cluster, struct base_err *err)
{
    BASE_SCOPED(struct repl_initial, initial, 1, err);
    memset(initial, 0, sizeof *initial);

    struct node *node = cluster->node;
    struct repl_config config;
    struct base_arena arena;
    struct base_buf acceptor, votes, streamed;
    struct base_slice *list = NULL;
    base_arena_init(&arena);
    base_buf_init(&acceptor, 256u << 20);
    base_buf_init(&votes, SIZE_MAX);
    base_buf_init(&streamed, SIZE_MAX);

    fill_repl_config(cluster, &config);
    int rc = nodei_seeds_list(node, &arena, &list, &config.seed_count, err);
    config.seeds = list;
    if (rc == BASE_OK)
        rc = load_initial_state(node, initial, &acceptor, &votes, &streamed, err);

    const struct repl_ports ports = make_repl_ports(cluster);
    if (rc == BASE_OK && !node->coordinator_only)
        nodei_update_owned_ranges(node->store, &node->identity.host_id, initial->schema,
                                  initial->ring, NULL);
    if (rc == BASE_OK)
        rc = repl_open(&config, &ports, initial, &cluster->repl, err);
    if (rc == BASE_OK && !node->coordinator_only)
        rc = nodei_seeds_open(cluster, list, config.seed_count, err);

    model_schema_release(initial->schema);
    ring_state_release(initial->ring);
    base_buf_fini(&acceptor);
    base_buf_fini(&votes);
    base_buf_fini(&streamed);
    base_arena_fini(&arena);
    return rc;
}

/* Records the location of the token file, so that this user's programs find it automatically. A
 * system service may have no writable home directory; a warning then gives the path. */
static void announce_token(struct node_cluster *cluster)
{
    struct base_err err = {0};
    cluster->announced =
        net_token_register_path(cluster->host, cluster->port, cluster->node->dir, &err) == BASE_OK;
    if (!cluster->announced)
        base_logf(cluster->node->log, BASE_LOG_WARN,
                  "commands for this node require --secret-file %s/token, because the token's "
                  "location could not be recorded: %s",
                  cluster->node->dir, err.text);
}

/* Opens the components that a coordinator-only node lacks: the listener, the stages (worker threads
 * for disk access) and the services' resources. */
static int open_member(struct node_cluster *cluster, struct base_err *err)
{
    struct node *node = cluster->node;
    nodei_offload_init(&cluster->offload, cluster->loop);
    nodei_read_admission_init(&cluster->read_admission, cluster->loop, node->clock,
                              (size_t)node->settings.native_read_data_max);
    BASE_TRY(node_executor_start(node->executor, BASE_LANE_AUTH, err));
    NODEI_EACH_SERVICE (cluster, service, check)
        BASE_TRY(service->check(cluster, err));
    BASE_TRY(nodei_certificates_open(cluster, err));
    BASE_TRY(open_listener(cluster, err));
    BASE_TRY(nodei_stages_open(&cluster->work, node, cluster->loop, err));
    NODEI_EACH_SERVICE (cluster, service, open)
        BASE_TRY(service->open(cluster, err));
    announce_token(cluster);
    return BASE_OK;
}

/* Copies the current counter id, the host id under which this node's counter shards are written,
 * from replication to the node. The node saves it after a clean shutdown. */
static void record_counter_id(struct node_cluster *cluster)
{
    static const struct base_uuid none;
    struct nodei_counter_id *counter_id = &cluster->node->counter_id;
    if (!cluster->repl)
        return;
    counter_id->host = repl_get_counter_id(cluster->repl);
    atomic_store(&counter_id->counts, !base_uuid_equal(counter_id->host, none));
}

/* Closes replication, the services and the network. Runs on the loop thread, or on the closing
 * thread if the loop never started (invariant 1). */
static void close_components(struct node_cluster *cluster)
{
    NODEI_EACH_SERVICE (cluster, service, close)
        service->close(cluster);

    if (!cluster->node->coordinator_only)
        lsm_fences_watch(cluster->node->store, NULL, NULL);
    if (cluster->repl && atomic_load(&cluster->fences_posted))
        /* Deliver a pending notification about fences before the counter id is recorded. A new
         * fence means that the store may have lost counter updates. The node must then not reuse
         * its counter id after the restart, because it would continue from an outdated value and
         * undo increments. */
        repl_on_fences(cluster->repl);

    record_counter_id(cluster);
    repl_close(cluster->repl);
    cluster->repl = NULL;
    NODEI_EACH_SERVICE (cluster, service, closed)
        service->closed(cluster);

    nodei_secrets_close(cluster);
    nodei_certificates_close(cluster);
    nodei_seeds_close(cluster);

    net_internode_close(cluster->internode);
    net_http_server_close(cluster->server);
    net_loop_disarm(cluster->loop, &cluster->alarm_timer);
    net_loop_disarm(cluster->loop, &cluster->load_timer);
    net_loop_disarm(cluster->loop, &cluster->scrubber_timer);
}

/* Opens the services, the network and replication, and starts the loop thread. */
static int open_components(struct node_cluster *cluster, struct base_err *err)
{
    BASE_TRY(nodei_services_init(cluster, err));
    BASE_TRY(net_loop_new(&cluster->loop, err));
    if (cluster->node->coordinator_only) /* a member's peers must not wait for a loan */
        net_loop_allow_loans(cluster->loop);
    BASE_TRY(nodei_secrets_open(cluster, err));
    if (!cluster->node->coordinator_only)
        BASE_TRY(open_member(cluster, err));
    BASE_TRY(open_internode(cluster, err));
    BASE_TRY(nodei_client_addresses_open(cluster, err));
    BASE_TRY(open_repl(cluster, err));
    pthread_mutex_lock(&cluster->mutex);
    const int rc =
        node_thread_start(&cluster->thread, "ringlet-loop", STACK_SIZE, run_loop, cluster, err);
    cluster->thread_started = rc == BASE_OK;
    pthread_mutex_unlock(&cluster->mutex);
    return rc;
}

int nodei_cluster_open(struct node *node, const struct nodei_daemon *daemon, struct base_err *err)
{
    struct node_cluster *cluster = calloc(1, sizeof *cluster);
    if (!cluster)
        return base_err_no_memory(err, "cluster");

    cluster->node = node;
    cluster->on_stage = daemon ? daemon->on_stage : NULL;
    cluster->on_stage_ctx = daemon ? daemon->ctx : NULL;
    cluster->program = daemon ? daemon->program : NULL;
    cluster->is_daemon = daemon != NULL;

    cluster->alarm.ops = &alarm_ops;
    cluster->alarm_due_ns = UINT64_MAX;
    cluster->iteration_clock.ops = &iteration_clock_ops;
    cluster->transport.ops = &transport_ops;
    cluster->alarm_timer.fired = on_alarm;
    cluster->load_timer.fired = update_load;
    cluster->fences_task.run = report_fences;
    cluster->scrubber_timer.fired = start_scrubber;

    pthread_mutex_init(&cluster->mutex, NULL);
    pthread_cond_init(&cluster->changed, NULL);
    node->cluster = cluster;
    nodei_services_add(cluster, node->features->services);
    if (!node->coordinator_only)
        nodei_services_add(cluster, node->features->member_services);

    const int rc = open_components(cluster, err);
    if (rc != BASE_OK)
        nodei_cluster_close(node);
    return rc;
}

/* Closing. */

/* Returns whether a client that has no work left should still wait for its one-way messages, such
 * as the DONE for which the next writer waits. A member that falls silent delays it once, by
 * NOTICES_WAIT_NS. */
static bool awaits_notices(struct node_cluster *cluster, uint64_t *since_ns)
{
    const uint64_t now_ns = base_clock_mono(cluster->node->clock).ns;
    *since_ns = *since_ns ? *since_ns : now_ns;
    return cluster->node->coordinator_only && now_ns - *since_ns < NOTICES_WAIT_NS &&
           net_internode_is_sending_notices(cluster->internode, NOTICES_WAIT_NS);
}

struct exit_call {
    struct nodei_loop_call loop;
    uint64_t finished_ns; /* when no commit was left, or 0 */
    bool may_exit;
};

static void check_exit(struct net_task *task)
{
    struct exit_call *call = BASE_CONTAINER(task, struct exit_call, loop.task);
    struct node_cluster *cluster = call->loop.cluster;
    call->may_exit = (call->finished_ns || repl_finish_commits(cluster->repl)) &&
                     !awaits_notices(cluster, &call->finished_ns);
    sem_post(&call->loop.done);
}

void nodei_cluster_prepare_exit(struct node *node)
{
    struct node_cluster *cluster = node->cluster;
    if (!cluster || !cluster->thread_started || nodei_cluster_is_on_loop(cluster))
        return;

    struct exit_call *call = calloc(1, sizeof *call);
    if (!call)
        return;
    call->loop = (struct nodei_loop_call){.task.run = check_exit, .cluster = cluster};
    sem_init(&call->loop.done, 0, 0);

    /* A connection that opens meanwhile may commit without a pause. Its own close will wait. */
    const int refs = node->refs;
    const uint64_t end_ns = base_clock_mono(node->clock).ns + CLOSE_WAIT_NS;
    for (uint64_t now_ns; !call->may_exit && node->refs <= refs &&
                          (now_ns = base_clock_mono(node->clock).ns) < end_ns;) {
        net_loop_post(cluster->loop, &call->loop.task);
        if (!net_loop_await(cluster->loop, &call->loop.done, end_ns - now_ns))
            return;          /* The loop may still use the call. */
        if (!call->may_exit) /* Nothing posts the semaphore, so this is a pause. */
            (void)net_loop_await(cluster->loop, &call->loop.done, CLOSE_POLL_NS);
    }
    free(call);
}

/* Polls on the loop thread until nothing is pending, then closes the components and stops the
 * loop. */
static void on_close_poll(struct net_timer *timer)
{
    struct node_cluster *cluster = BASE_CONTAINER(timer, struct node_cluster, close_timer);
    uint64_t now = base_clock_mono(cluster->node->clock).ns;
    bool idle = repl_is_idle(cluster->repl) || now >= cluster->close_deadline_ns;
    bool has_open_requests = cluster->server && net_http_server_drain(cluster->server);
    bool done = !has_open_requests || (idle && ++cluster->drain_polls > DRAIN_POLLS_MAX);
    NODEI_EACH_SERVICE (cluster, service, is_done)
        done = service->is_done(cluster, now >= cluster->close_deadline_ns) && done;
    if (cluster->work.pending > 0 || cluster->offload.pending > 0 || cluster->changes_waiting > 0 ||
        repl_get_stats(cluster->repl)->reads_waiting > 0 || !idle || !done ||
        awaits_notices(cluster, &cluster->idle_since_ns)) {
        net_loop_arm(cluster->loop, timer, CLOSE_POLL_NS);
        return;
    }
    close_components(cluster);
    net_loop_stop(cluster->loop);
}

/* Starts the shutdown on the loop thread: stops new work and begins polling with
 * on_close_poll(). */
static void begin_close(struct net_task *task)
{
    struct node_cluster *cluster = BASE_CONTAINER(task, struct nodei_loop_call, task)->cluster;
    NODEI_EACH_SERVICE (cluster, service, stop)
        service->stop(cluster);
    /* Refuse peer requests explicitly from now on, so that the coordinator knows that nothing was
     * applied and can try another replica. An unanswered request would have an unknown outcome,
     * which fails a counter update. */
    net_internode_reject_inbound(cluster->internode);
    repl_drain(cluster->repl);
    if (cluster->node->store) /* a verify or scrub could delay the stop for hours */
        lsm_scrubber_cancel(cluster->node->store);
    cluster->close_deadline_ns = base_clock_mono(cluster->node->clock).ns + CLOSE_WAIT_NS;
    cluster->close_timer.fired = on_close_poll;
    net_loop_arm(cluster->loop, &cluster->close_timer, 0);
}

void nodei_cluster_close(struct node *node)
{
    struct node_cluster *cluster = node->cluster;
    if (!cluster)
        return;

    if (cluster->announced)
        net_token_unregister_path(cluster->host, cluster->port);
    if (cluster->thread_started) {
        struct nodei_loop_call call = {.task.run = begin_close, .cluster = cluster};
        node_cluster_post(cluster, &call.task);
        pthread_join(cluster->thread, NULL);
    } else if (cluster->loop) {
        close_components(cluster);
    }

    nodei_stages_close(&cluster->work);
    nodei_client_addresses_close(cluster);
    NODEI_EACH_SERVICE (cluster, service, free)
        service->free(cluster);
    NODEI_EACH_SERVICE (cluster, service, state_size)
        free(node_service_get_state(cluster, service));
    nodei_read_admission_fini(&cluster->read_admission);
    nodei_offload_fini(&cluster->offload);

    while (cluster->spare_inbound) {
        struct inbound *in = cluster->spare_inbound;
        cluster->spare_inbound = in->next;
        free(in);
    }

    net_loop_free(cluster->loop);
    pthread_mutex_destroy(&cluster->mutex);
    pthread_cond_destroy(&cluster->changed);
    free(cluster);
    node->cluster = NULL;
}
