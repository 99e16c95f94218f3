/* The part of the features' interface (node/README.md) that concerns services and the event loop. A
 * service is a feature that a cluster member or a coordinator-only node runs beside replication.
 * server/features.c lists them.
 *
 * A feature may use the following members, which structs.h describes. tests/lint/interface reads
 * this list, and refuses the others.
 *
 *   components  cluster->node, cluster->loop, cluster->repl, cluster->offload,
 *               cluster->read_admission, cluster->thread
 *   identity    cluster->address, cluster->port, cluster->token, cluster->program,
 *               cluster->is_daemon
 *   lifecycle   cluster->stage, cluster->close_deadline_ns
 *   clients     cluster->serves_clients, cluster->view, cluster->trace_probability
 *   schema      cluster->schema_recheck_ns
 *
 * Any callback of a service may be NULL. `init`, `check` and `open` run before the loop thread
 * starts, `free` runs after it has ended, and all others run on it. */
#ifndef NODE_CLUSTER_SERVICE_H
#define NODE_CLUSTER_SERVICE_H

#include "net/tls.h"
#include "node/cluster/structs.h"

struct base_degraded;
struct net_http_request;

struct node_service {
    /* If nonzero, the cluster allocates a zeroed state of this size before `init`, and frees it. */
    size_t state_size;
    /* Called first, on every node. If it fails for any service, only `free` is called, for all. */
    int (*init)(struct node_cluster *cluster, struct base_err *err);
    /* Called on members only. `check` validates the options before any listener opens; `open` then
     * acquires the service's resources. */
    int (*check)(struct node_cluster *cluster, struct base_err *err);
    int (*open)(struct node_cluster *cluster, struct base_err *err);
    /* Called when the node's lifecycle state (enum repl_stage), the metadata snapshot or a member's
     * liveness has changed. */
    void (*on_state_change)(struct node_cluster *cluster);
    /* Called when the node has become a member, after that is published to other threads. */
    void (*on_member)(struct node_cluster *cluster);
    /* Called when a repair has ended. */
    void (*repaired)(struct node_cluster *cluster, const struct repl_repair_report *report);
    /* Called when this node starts or finishes building a materialized view. */
    void (*view_built)(struct node_cluster *cluster, struct base_uuid view_id, bool built);
    /* Called for each line in the report of a client over http://. Both texts are untrusted. */
    void (*log_line)(struct node_cluster *cluster, const char *process, struct base_slice line);
    /* Adds the service's degraded states (base/health/degraded.h) to `report`. */
    void (*report_degraded)(struct node_cluster *cluster, struct base_degraded *report);
    /* Returns true while the service holds so many unsent responses that large reads must wait. */
    bool (*is_congested)(struct node_cluster *cluster);
    /* Called for a request to the node's HTTP port. Returns true if the service handles it. */
    bool (*handle)(struct node_cluster *cluster, struct net_http_request *request);
    /* Called when the node begins to drain. The service must not start new work. */
    void (*stop)(struct node_cluster *cluster);
    /* Returns true if no work is in flight. `late` means that the shutdown deadline has passed. */
    bool (*is_done)(struct node_cluster *cluster, bool late);
    /* Called before and after replication is closed, respectively. */
    void (*close)(struct node_cluster *cluster);
    void (*closed)(struct node_cluster *cluster);
    void (*free)(struct node_cluster *cluster);
    /* Set by the service that authorizes requests (node/query/statements.h). */
    const struct node_authorizer *authorizer;
};

/* The cluster keeps one pointer for each service, which is NULL at first. The service owns what it
 * points to, unless it has a `state_size`. node_service_get_state() returns NULL if the node does
 * not run the service. */
void *node_service_get_state(const struct node_cluster *cluster,
                             const struct node_service *service);
void node_service_set_state(struct node_cluster *cluster, const struct node_service *service,
                            void *state);

/* Counters since the listener was opened, followed by gauges. `errors` and `overloaded` count error
 * responses and Overloaded responses, and `paused` counts pauses in reading from a connection. */
struct node_native_stats {
    uint64_t connections_total, connections_refused, connections_timed_out, requests, errors,
        overloaded, paused, prepared_evicted; /* evicted prepared statements */
    uint64_t connections, in_flight_bytes, response_bytes, prepared, prepared_bytes;
    uint64_t read_bytes, reads_waiting; /* node/cluster/read_admission.h */
};

/* Announces that this node serves CQL clients on `port`, or no longer does if `port` is 0. The port
 * appears in system.local and, through gossip, in the peers tables of the other nodes. Must be
 * called on the event loop's thread. */
void node_native_announce(struct node *node, struct repl *repl, uint16_t port);

/* One client connection, as listed in system_views.clients. */
struct node_native_client {
    char address[80];
    uint16_t port;
    int protocol_version;
    const char *username, *driver_name, *driver_version, *keyspace;
    uint64_t request_count;
    uint64_t opened_ns; /* the loop's time at which it was accepted */
    const char *stage;  /* connection stage, such as "ready" */
    bool tls;
};

/* Reports on CQL clients for system_views and the metrics. The service that serves them stores this
 * in node_cluster.view while its listener exists. `clients` enumerates the clients. `prepared`
 * enumerates the prepared statements and reports how many are cached and how many were evicted.
 * `set_listening` closes the server socket and disconnects the clients, or reopens the socket. */
struct node_client_stats_ops {
    bool (*is_listening)(struct node_cluster *cluster);
    int (*set_listening)(struct node_cluster *cluster, bool listens, struct base_err *err);
    void (*get_stats)(struct node_cluster *cluster, struct node_native_stats *out);
    void (*clients)(struct node_cluster *cluster,
                    void (*each)(void *ctx, const struct node_native_client *client), void *ctx);
    void (*prepared)(struct node_cluster *cluster, uint64_t *count, uint64_t *evicted,
                     void (*each)(void *ctx, struct base_slice id, struct base_slice keyspace,
                                  struct base_slice text),
                     void *ctx);
};

/* Returns true while a graceful stop should be postponed, because this node's CQL clients may not
 * have reconnected to a peer that has just started (docs/design/membership.md#graceful-stops). The
 * caller repeats the call every NODE_DRIVER_WAIT_POLL_NS, and then drains the node. The result is
 * false at the latest five seconds after the first call. The wait is logged. May be called from any
 * thread. */
bool node_must_wait_for_drivers(struct node *node);
#define NODE_DRIVER_WAIT_POLL_NS 50000000

/* The event loop and replication. */

/* A metadata log change, executed on the loop thread. The caller keeps the struct alive until
 * `done`, which may be called before node_change_start returns. The result is in repl.outcome. */
struct node_change {
    void (*done)(struct node_change *change);
    struct repl_change repl;
    struct net_timer timer;
    struct node_cluster *cluster;
    uint64_t wait_limit_ns; /* loop time after which `timer` no longer retries the change */
};

/* Starts the schema change `spec`, which must stay valid until change->done is called. Call on the
 * loop thread. */
void node_change_start(struct node *node, struct node_change *change,
                       const struct model_change *spec);

/* Schedules `task` to run on the loop thread. May be called from any thread. */
void node_cluster_post(struct node_cluster *cluster, struct net_task *task);

/* Records `text` as the reason why the node cannot serve and reports REPL_REFUSED to the daemon,
 * which then exits. Call on the loop thread. */
void node_cluster_refuse(struct node_cluster *cluster, const char *text);

/* Returns true if the node runs the event loop, as a member or as a coordinator only. */
bool node_is_clustered(const struct node *node);
/* Runs `fn` on the loop thread and waits for it. On that thread, calls `fn` directly. Returns
 * CLOSED if the node is not in a cluster. */
BASE_MUST int node_run_on_loop(struct node *node, void (*fn)(void *ctx, struct repl *repl),
                               void *ctx, struct base_err *err);
/* Returns the internode transport, or NULL if the node is not in a cluster. Use it on the loop
 * thread only. */
struct net_internode *node_internode(struct node *node);

/* Stores the statistics of `stage`, which is less than NODE_STAGES, in *out. Without a cluster the
 * name is empty and the counters are zero. May be called from any thread. */
void node_cluster_get_stage_stats(struct node *node, int stage, struct node_stage_stats *out);
/* Stores the statistics of `lane`, an enum base_lane of the node's executor, in *out. The node must
 * have a store, but need not be in a cluster. */
void node_get_lane_stats(struct node *node, int lane, struct node_stage_stats *out);
/* Returns BASE_OK if the node serves requests, and otherwise STOPPED with the reason. */
BASE_MUST int node_cluster_check_ready(struct node *node, struct base_err *err);

/* Returns all fences of the store in an array that the caller frees. Does not block. Returns NOMEM
 * on failure. */
BASE_MUST int node_list_fences(struct lsm_store *store, struct repl_fence **out, size_t *count);

/* Returns the schema of system, system_schema, system_virtual_schema and system_views, or NULL if
 * memory runs out. The first call builds one immutable snapshot, which lives as long as the process
 * and must not be released. Table ids are derived from the table names. Thread-safe. */
const struct model_schema *node_system_schema(void);

/* Returns the schema version, a version 3 UUID of the epoch and the cluster name. All nodes at the
 * same epoch report the same value. */
struct base_uuid node_schema_version(const char *cluster_name, uint64_t epoch);

/* Credentials and certificates. Call the functions on certificates on the loop thread. */

/* Stores in `out` the credential with which this node authenticates to the node at host:port. That
 * is the cluster secret if there is one (*is_secret is set), or else the other node's token, found
 * through net_token_find. It is empty if only a certificate is available. `ctx` is the cluster. */
BASE_MUST int node_cluster_get_credential(void *ctx, const char *host, uint16_t port,
                                          uint8_t out[NET_CREDENTIAL_LEN_MAX], size_t *len,
                                          bool *is_secret, struct base_err *err);
/* Returns the cluster secrets, which may change on the loop thread. */
const struct net_secrets *node_cluster_get_secrets(const struct node_cluster *cluster);
/* Returns the internode TLS configuration, which is zeroed if internode encryption is off. */
struct net_tls_config node_cluster_get_tls_config(const struct node_settings *settings);
/* Returns true if the request's Authorization header has one of the cluster secrets as its bearer
 * token. */
bool node_request_has_cluster_secret(const struct node *node,
                                     const struct net_http_request *request);

enum node_listener { NODE_LISTENER_INTERNODE, NODE_LISTENER_CLIENT, NODE_LISTENER_COUNT };

/* The listeners' names in the log and in metric labels. */
extern const char *const node_listener_names[NODE_LISTENER_COUNT];

/* Checks a listener's certificates now and periodically from now on. A NULL `tls` ends the checks;
 * the caller must do that before it closes the listener. */
void node_certificates_watch(struct node_cluster *cluster, enum node_listener listener,
                             struct net_tls *tls);

/* Copies the result of the last check. For a listener that is not watched, `out` is zeroed. */
void node_certificates_get_status(const struct node_cluster *cluster, enum node_listener listener,
                                  struct net_tls_status *out);

/* Fairness among clients (offload.h, read_admission.h). Call these functions on the loop thread. */

struct node_offload_job {                       /* owned by the caller; must live until `done` */
    void (*run)(struct node_offload_job *job);  /* runs on the offload thread */
    void (*done)(struct node_offload_job *job); /* runs on the loop, in a later event */
    struct node_offload_job *next;
    uint64_t turn;
};

/* Queues `job`. `turn` points to the submitter's fair-queueing tag: initialize it to 0 and pass it
 * with every job. Returns false if the thread cannot be started. Call on the loop thread. */
BASE_MUST bool node_offload_submit(struct nodei_offload *work, struct node_offload_job *job,
                                   uint64_t *turn);

/* Schedules another attempt to admit waiting reads. Call when a client has consumed responses. */
void node_read_schedule_resume(struct nodei_read_admission *admission);

#endif
