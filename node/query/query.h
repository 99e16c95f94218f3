/* The node's implementations of the CQL execution ports, and declarations shared by the native
 * protocol server, the HTTP API and SQL. Private to node/.
 *
 *   async.c     non-blocking ports on the cluster's event loop, for the native protocol
 *   blocking.c  ports on the caller's thread, which always return CQL_DONE (node/client.h:
 *               ringlet_cql, ringlet_query, POST /api/v1/cql) */
#ifndef NODE_QUERY_QUERY_H
#define NODE_QUERY_QUERY_H

#include <unistd.h>

#include "cql/core/execution.h"
#include "model/schema/table.h"
#include "node/cluster/service.h"

struct node;
struct auth_principal;
struct nodei_reader;

/* A client is the state of a connection or an internal caller that runs statements, independent of
 * its transport. */

struct nodei_trace; /* tracing.c */
struct nodei_client {
    struct cql_ports ports; /* passed to cql_exec; the ops derive the client from it */
    struct node *node;
    char keyspace[MODEL_NAME_LEN_MAX + 1]; /* set by USE, or empty */
    /* The login whose rights apply (auth/rights.h), or NULL for a caller that has all rights.
     * The client's creator holds the reference. */
    struct auth_principal *principal;
    bool internal; /* the node itself, which may change system keyspaces */
    /* The remote address, for system_views.clients and traces. It is empty within this process. */
    char address[80];
    struct nodei_trace *trace; /* of the statement in progress, or NULL */
    /* For read admission (node/cluster/read_admission.h); NULL for the node's own reads. */
    struct nodei_reader *reader;
    uint64_t read_timeout_ns; /* for reads on the loop; 0 means read_request_timeout */
};
/* Initializes a client that uses the event loop's ports. Call it on the loop's thread. The node
 * must be a cluster member or a coordinator-only node. */
void nodei_client_init_on_loop(struct nodei_client *client, struct node *node);
/* Implements cql_port_ops.authorize for all clients (async.c). Any thread may call it. */
BASE_MUST int nodei_client_authorize(struct cql_ports *ports, const struct cql_prepared *prepared,
                                     struct base_slice keyspace, struct base_err *err);
/* These implement the members of cql_port_ops with the same names for all clients (async.c). Any
 * thread may call them. */
int64_t nodei_client_timestamp(struct cql_ports *ports);
int64_t nodei_client_date_write(struct cql_ports *ports, const struct base_uuid *table_id,
                                int64_t issued_us);
int64_t nodei_client_now_us(struct cql_ports *ports);
void nodei_client_random(struct cql_ports *ports, void *out, size_t len);
BASE_MUST int nodei_client_check_table(struct cql_ports *ports, const struct model_table *table,
                                       uint64_t epoch, struct base_err *err);
bool nodei_client_accepts_paging_stamps(struct cql_ports *ports);
/* Implements cql_port_ops.report_tombstones for all clients (async.c). Any thread may call it. */
void nodei_report_tombstones(struct cql_ports *ports, const char *text,
                             struct cql_outcome *failure);

/* System keyspaces (system_keyspaces.c). */

/* Creates system_auth, system_traces and system_distributed in the background when the node has
 * become a member, and records repairs and view builds in them. */
extern const struct nodei_service nodei_system_keyspaces_service;
/* The state of that service. Use it on the loop's thread only. */
struct nodei_system_keyspaces_state {
    struct nodei_system_keyspaces *creator; /* NULL unless this node maintains the keyspaces */
    size_t trace_writes_in_flight;          /* writes in flight to system_traces */
    size_t history_writes_in_flight;        /* writes in flight to system_distributed */
};
struct nodei_cluster;
struct nodei_system_keyspaces_state *
nodei_system_keyspaces_get_state(const struct nodei_cluster *cluster);

/* Tracing (tracing.c). */

/* Starts a trace and stores its session id, a timeuuid, in *id. The events are written to
 * system_traces in the background when the trace ends. Call it on the loop's thread. */
BASE_MUST int nodei_trace_begin(struct nodei_client *client, struct base_slice query,
                                struct base_uuid *id, struct base_err *err);
/* Records the request's parameters for system_traces.sessions. `request` is a static string such as
 * "Execute CQL3 query". An unspecified consistency level is -1, and an unspecified page size is
 * 0. */
void nodei_trace_describe(struct nodei_client *client, const char *request, int consistency,
                          int serial_consistency, int32_t page_size);
/* nodei_trace_export() also sends the current trace to OpenTelemetry (otlp.h), as a child of
 * `parent`. If `export_only` is set, nothing is written to system_traces. */
struct nodei_span_parent;
void nodei_trace_export(struct nodei_client *client, const struct nodei_span_parent *parent,
                        bool export_only);
/* Ends the client's trace, if any, and writes or exports it in the background. */
void nodei_trace_end(struct nodei_client *client);
/* Adds a copy of `text` as an event to the client's trace, if any. */
void nodei_trace_event(struct nodei_client *client, const char *text);
/* Attributes replica requests that start from now on to the client's trace, if any. Returns the
 * previous observer, which the caller restores with repl_trace_observer_set() once the request has
 * started. */
uint64_t nodei_trace_install_observer(const struct nodei_client *client);
/* Adds an event that lists the partition's replicas to the client's trace, if any. */
void nodei_trace_replicas(struct nodei_client *client, const struct model_table *table,
                          struct base_slice pkey, bool write);

/* nodei_record_repair_history() records a finished repair of a keyspace in system_distributed, in
 * the background (history.c). */
struct repl_repair_report;
void nodei_record_repair_history(struct nodei_cluster *cluster,
                                 const struct repl_repair_report *report);

/* Records in system_distributed, in the background, that this node has started or finished building
 * a materialized view (history.c). */
void nodei_record_view_status(struct nodei_cluster *cluster, struct base_uuid view_id, bool built);

/* The native protocol server (server/native). */

/* Counters since the listener was opened, followed by gauges. `errors` and `overloaded` count error
 * responses and Overloaded responses, and `paused` counts pauses in reading from a connection. */
struct nodei_native_stats {
    uint64_t connections_total, connections_refused, connections_timed_out, requests, errors,
        overloaded, paused, prepared_evicted; /* evicted prepared statements */
    uint64_t connections, in_flight_bytes, response_bytes, prepared, prepared_bytes;
    uint64_t read_bytes, reads_waiting; /* node/cluster/read_admission.h */
};

/* Statements on behalf of a remote client (blocking.c). Like statements from a driver, they run on
 * the event loop with the client's permissions and can be traced. The calling thread blocks
 * meanwhile. */
struct node_query;
struct node_query_options;
struct nodei_query_client {
    struct auth_principal *principal; /* as in struct nodei_client */
    bool traced;               /* trace the statement, and store the trace's id in `trace_id` */
    struct base_uuid trace_id; /* output */
};
/* Runs the query like node_query_run(), but on behalf of `caller`. Returns CLOSED if the node is
 * standalone. */
BASE_MUST int nodei_query_run_for(struct node_query *query, struct nodei_query_client *caller,
                                  const struct cql_value *values, size_t value_count,
                                  const struct node_query_options *options,
                                  const struct cql_result **result, struct base_err *err);
/* Exempts the query's executions on this node from the tombstone thresholds. */
void nodei_query_ignore_tombstones(struct node_query *query);
/* Calls node_check_table_intact() for the query's table as it was prepared. Over cassandra:// it
 * first refreshes the schema, and ignores the lease if `is_end`, that is, after the last page. */
BASE_MUST int nodei_query_check_table(const struct node_query *query, bool is_end,
                                      struct base_err *err);

/* Services that start and stop with the cluster. The first keeps the memory of closed reads for
 * reuse (async_read.c), and the second exports spans (otlp.c). */
extern const struct nodei_service nodei_reads_service, nodei_spans_service;

/* Opens a source over the rows of a virtual table (blocking.c). Any thread but the loop's may call
 * this. */
BASE_MUST int nodei_open_system_source(struct node *node, const struct model_table *table,
                                       const struct model_read *cmd, struct model_source **out,
                                       struct base_err *err);

#endif
