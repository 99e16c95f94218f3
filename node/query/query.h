/* The node's implementations of the CQL execution ports, which are private to node/.
 * statements.h declares what features may call.
 *
 *   async.c     non-blocking ports on the cluster's event loop, for the native protocol
 *   blocking.c  ports on the caller's thread, which always return CQL_DONE (node/client.h:
 *               ringlet_cql, ringlet_query, POST /api/v1/cql) */
#ifndef NODE_QUERY_QUERY_H
#define NODE_QUERY_QUERY_H

#include "node/query/statements.h"

/* Implements cql_port_ops.authorize for all clients (async.c). Any thread may call it. */
BASE_MUST int nodei_client_authorize(struct cql_ports *ports, const struct cql_action *action,
                                     struct base_err *err);
/* These implement the members of cql_port_ops with the same names for all clients (async.c). Any
 * thread may call them. */
int64_t nodei_client_timestamp(struct cql_ports *ports);
int64_t nodei_client_date_write(struct cql_ports *ports, const struct base_uuid *table_id,
                                int64_t issued_us);
int64_t nodei_client_now_us(struct cql_ports *ports);
uint64_t nodei_client_get_monotonic_ns(struct cql_ports *ports);
void nodei_client_random(struct cql_ports *ports, void *out, size_t len);
BASE_MUST int nodei_client_check_table(struct cql_ports *ports, const struct model_table *table,
                                       uint64_t epoch, struct base_err *err);
/* Implements cql_port_ops.report_tombstones for all clients (async.c). Any thread may call it. */
void nodei_report_tombstones(struct cql_ports *ports, const char *text,
                             struct cql_outcome *failure);

/* System keyspaces (system_keyspaces.c). */

/* The state of node_system_keyspaces_service. Use it on the loop's thread only. */
struct nodei_system_keyspaces_state {
    struct nodei_system_keyspaces *creator; /* NULL unless this node maintains the keyspaces */
    size_t trace_writes_in_flight;          /* writes in flight to system_traces */
    size_t history_writes_in_flight;        /* writes in flight to system_distributed */
    struct model_schema *recorded_schema;   /* the one that view_build_status reflects, or NULL */
};
struct nodei_system_keyspaces_state *
nodei_system_keyspaces_get_state(const struct node_cluster *cluster);

/* Tracing (tracing.c). */

/* Adds a copy of `text` as an event to the client's trace, if any. */
void nodei_trace_event(struct node_client *client, const char *text);
/* Attributes replica requests that start from now on to the client's trace, if any. Returns the
 * previous observer, which the caller restores with repl_trace_observer_set() once the request has
 * started. */
uint64_t nodei_trace_install_observer(const struct node_client *client);
/* Adds an event that lists the partition's replicas to the client's trace, if any. */
void nodei_trace_replicas(struct node_client *client, const struct model_table *table,
                          struct base_slice pkey, bool write);

/* nodei_record_repair_history() records a finished repair of a keyspace in system_distributed, in
 * the background (history.c). */
void nodei_record_repair_history(struct node_cluster *cluster,
                                 const struct repl_repair_report *report);

/* Records in system_distributed, in the background, that this node has started or finished building
 * a materialized view (history.c). */
void nodei_record_view_status(struct node_cluster *cluster, struct base_uuid view_id, bool built);
/* Deletes the build status of the views that have been dropped since the previous call. */
void nodei_forget_dropped_views(struct node_cluster *cluster);

/* Exempts the query's executions on this node from the tombstone thresholds. */
void nodei_query_ignore_tombstones(struct node_query *query);
/* Calls node_check_table_intact() for the query's table as it was prepared. Over cassandra:// it
 * first refreshes the schema, and ignores the lease if `is_end`, that is, after the last page. */
BASE_MUST int nodei_query_check_table(const struct node_query *query, bool is_end,
                                      struct base_err *err);

/* Opens a source over the rows of a virtual table (blocking.c). Any thread but the loop's may call
 * this. The rights of `client` apply, or all rights if it is NULL. */
BASE_MUST int nodei_open_system_source(struct node *node, struct cql_ports *client,
                                       const struct model_table *table,
                                       const struct model_read *cmd, struct model_source **out,
                                       struct base_err *err);

/* Returns a version 1 UUID of this host, with a timestamp that is unique on this node. */
struct base_uuid nodei_timeuuid(struct node *node);
/* Implements cql_port_ops.owns_trace (tracing.c). Any thread may call it. */
bool nodei_client_owns_trace(struct cql_ports *ports, struct base_uuid session_id);

#endif
