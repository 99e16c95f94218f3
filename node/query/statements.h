/* The part of the features' interface (node/README.md) that runs CQL statements on the event loop:
 * for a remote client, or for the node itself. */
#ifndef NODE_QUERY_STATEMENTS_H
#define NODE_QUERY_STATEMENTS_H

#include "cql/core/context.h"
#include "node/cluster/service.h"

/* The CPU time for which one statement may hold the event loop (base_account.turn_max_ns). */
#define NODE_LOOP_TURN_MAX_NS UINT64_C(500000000)

/* A client is the state of a connection or an internal caller that runs statements, independent of
 * its transport. */

struct node_client {
    struct cql_ports ports; /* passed to cql_exec; the ops derive the client from it */
    struct node *node;
    char keyspace[MODEL_NAME_LEN_MAX + 1]; /* set by USE, or empty */
    /* The login whose rights apply (features/auth/rights.h), or NULL for a caller that has all
     * rights. The client's creator holds the reference. */
    struct auth_principal *principal;
    bool is_anonymous; /* a client of the native protocol that was not asked to log in */
    bool is_copying;   /* the request has CQL_COPY_KEY */
    bool internal;     /* the node itself, which may change system keyspaces */
    /* The remote address, for system_views.clients and traces. It is empty within this process. */
    char address[80];
    struct nodei_trace *trace; /* of the statement in progress, or NULL */
    /* For read admission (node/cluster/read_admission.h); NULL for the node's own reads. */
    struct node_reader *reader;
    uint64_t read_timeout_ns; /* for reads on the loop; 0 means read_request_timeout */
    bool is_synced;           /* its writes on the loop have model_write.is_synced */
};
/* Initializes a client that uses the event loop's ports, of which other threads may call only
 * `authorize`. The node must be a cluster member or a coordinator-only node. */
void node_client_init_on_loop(struct node_client *client, struct node *node);

/* Returns true if the node has AllowAllAuthorizer and admits clients that would otherwise be held
 * to their grants and masks. A process that only holds the cluster secret admits none, and manages
 * grants whatever its options are. */
bool node_ignores_permissions(const struct node *node);

/* Returns the context for analyzing a statement against `schema` and the system schema. */
struct cql_context node_cql_context(struct node *node, const char *keyspace,
                                    const struct model_schema *schema);

/* Analyzes a schema statement of the node itself, which may change system keyspaces. The outputs
 * are those of node_ddl_fn. */
BASE_MUST int node_analyze_internal_ddl(struct node *node, struct base_arena *arena,
                                        const struct model_schema *schema, const char *text,
                                        struct model_change *change, bool *nothing,
                                        struct base_err *err);

/* Statements on behalf of a remote client (blocking.c). Like statements from a driver, they run on
 * the event loop with the client's permissions and can be traced. The calling thread blocks
 * meanwhile. */

struct node_query;
struct node_query_client {
    struct auth_principal *principal; /* as in struct node_client */
    bool traced;               /* trace the statement, and store the trace's id in `trace_id` */
    struct base_uuid trace_id; /* output */
};
/* Runs the query like node_query_run(), but on behalf of `caller`. Returns CLOSED if the node is
 * standalone. */
BASE_MUST int node_query_run_for(struct node_query *query, struct node_query_client *caller,
                                 const struct cql_value *values, size_t value_count,
                                 const struct node_query_options *options,
                                 const struct cql_result **result, struct base_err *err);

/* Internal CQL queries, which the node itself runs on the event loop. Roles and traces are stored
 * in partitioned tables and are read and written with CQL. */

#define NODE_CREATE_SYSTEM_DISTRIBUTED                                                             \
    "CREATE KEYSPACE IF NOT EXISTS system_distributed WITH replication = {'class': "               \
    "'SimpleStrategy', 'replication_factor': '3'}"

/* One internal query. The caller owns the storage and must call node_async_end() after every
 * started query has finished. */
struct node_async {
    void (*done)(struct node_async *query); /* called once, only after CQL_PENDING */
    void *ctx;
    uint64_t read_timeout_ns; /* 0 means read_request_timeout */
    bool is_synced;           /* as in struct model_write */
    /* The result, valid once the query has finished. */
    int rc; /* NOTFOUND if the table does not exist (yet) */
    struct base_err err;
    struct cql_outcome outcome;
    /* The rest is private. */
    struct node_client client;
    struct base_arena arena, exec_arena; /* for the statement; for its execution */
    struct model_schema *schema;
    struct cql_exec exec;
    size_t at; /* read offset in exec.result.rows */
};
/* Prepares and starts `text`, which must be valid CQL. Copies `values` and their bytes. Returns
 * CQL_DONE if the query has finished, or CQL_PENDING if query->done will be called. */
enum cql_progress node_async_start(struct node_async *query, struct node *node, const char *text,
                                   const struct cql_value *values, size_t value_count,
                                   int consistency);
/* Frees the resources of a finished query, including its rows. */
void node_async_end(struct node_async *query);
/* Stores the first `count` columns of the next row in `values`, with data NULL for a null. Returns
 * false if no row is left. The values are valid until node_async_end(). */
bool node_async_next_row(struct node_async *query, struct base_slice *values, size_t count);
/* Returns true if the query was a lightweight transaction that has been applied. Call it once. */
bool node_async_was_applied(struct node_async *query);

static inline struct cql_value node_value(const void *bytes, size_t len)
{
    return (struct cql_value){.state = CQL_VALUE_SET, .bytes = {bytes, len}};
}
static inline struct cql_value node_value_text(const char *text)
{
    return node_value(text, strlen(text));
}
static inline struct cql_value node_value_bool(bool value)
{
    return node_value(value ? "\1" : "\0", 1);
}

/* Tracing, and the export of spans to OpenTelemetry. These functions run on the loop's thread. */

/* The W3C trace context of the caller's span. */
struct node_span_parent {
    uint8_t trace[16], span[8];
};
/* Parses a `traceparent` value. Returns false if it is malformed or not sampled. */
bool node_span_parent(struct base_slice text, struct node_span_parent *out);

/* Returns true if otlp_endpoint is configured. */
bool node_is_span_export_enabled(const struct node_cluster *cluster);

/* Starts a trace and stores its session id, a timeuuid, in *id. The events are written to
 * system_traces in the background when the trace ends. Call it on the loop's thread. */
BASE_MUST int node_trace_begin(struct node_client *client, struct base_slice query,
                               struct base_uuid *id, struct base_err *err);
/* Records the request's parameters for system_traces.sessions. `request` is a static string such as
 * "Execute CQL3 query". An unspecified consistency level is -1, and an unspecified page size is
 * 0. */
void node_trace_describe(struct node_client *client, const char *request, int consistency,
                         int serial_consistency, int32_t page_size);

/* Also sends the current trace to OpenTelemetry, as a child of `parent`. If `export_only` is set,
 * nothing is written to system_traces. */
void node_trace_export(struct node_client *client, const struct node_span_parent *parent,
                       bool export_only);
/* Ends the client's trace, if any, and writes or exports it in the background. */
void node_trace_end(struct node_client *client);

/* The authorizer interface. It is consulted before a client's statement accesses anything, and is
 * implemented in auth. */

/* All functions but `get_role`, `authorize` and `is_superuser` run on the loop's thread. */
struct node_authorizer {
    /* Returns the name of the client's role, or NULL if it has none or its login has ended. With a
     * name, it sets *lifetime to a value that distinguishes the role from others that have had the
     * same name. */
    const char *(*get_role)(const struct node_client *client, int64_t *lifetime);
    /* These implement the ports of the same names. */
    int (*authorize)(const struct node_client *client, const struct cql_action *action,
                     struct base_err *err);
    enum cql_progress (*refresh_permissions)(struct node_client *client,
                                             struct cql_refresh *refresh);
    /* Executes a statement for which cql_is_role_statement() is true, with the contract of
     * cql_port_ops.admin. */
    enum cql_progress (*administer)(struct node_client *client, struct cql_admin *admin);
    /* Authorizes one attempt of a schema statement again, because a name may denote another object
     * in context->schema than when the execution started. Also completes `context`. */
    int (*begin_change)(const struct node_client *client, const struct cql_statement *statement,
                        struct cql_context *context, struct base_err *err);
    /* Follows up a change that has taken effect, with the contract of cql_port_ops.admin. It grants
     * a new object to its creator, or removes the grants on a dropped one. `change` is used only
     * during the call. */
    enum cql_progress (*end_change)(struct node_client *client, struct cql_admin *admin,
                                    const struct model_change *change);
    /* Returns true if the client's role is confirmed to be a superuser. */
    bool (*is_superuser)(const struct node_client *client);
};

/* The node's own services, for server/features.c. */

/* Creates system_auth, system_traces and system_distributed in the background when the node has
 * become a member, and records repairs and view builds in them. */
extern const struct node_service node_system_keyspaces_service;

/* Services that start and stop with the cluster. The first keeps the memory of closed reads for
 * reuse (async_read.c), and the second exports spans (otlp.c). */
extern const struct node_service node_reads_service, node_spans_service;

/* Measures a member's disk usage, and follows that of the other members, once a second. */
extern const struct node_service node_disk_usage_service;

#endif
