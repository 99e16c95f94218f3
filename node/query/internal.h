/* Internal CQL queries, which the node itself runs on the cluster's event loop. Roles and traces
 * are stored in ordinary tables and are read and written with CQL. */
#ifndef NODE_QUERY_INTERNAL_H
#define NODE_QUERY_INTERNAL_H

#include "node/query/query.h"

/* One internal query. The caller owns the storage and must call nodei_query_end() after every
 * started query has finished. */
struct nodei_query {
    void (*done)(struct nodei_query *query); /* called once, only after CQL_PENDING */
    void *ctx;
    uint64_t read_timeout_ns; /* 0 means read_request_timeout */
    /* The result, valid once the query has finished. */
    int rc; /* NOTFOUND if the table does not exist (yet) */
    struct base_err err;
    struct cql_outcome outcome;
    /* The rest is private. */
    struct nodei_client client;
    struct base_arena arena, exec_arena; /* for the statement; for its execution */
    struct model_schema *schema;
    struct cql_exec exec;
    size_t at; /* read offset in exec.result.rows */
};
/* Prepares and starts `text`, which must be valid CQL. Copies `values` and their bytes. Returns
 * CQL_DONE if the query has finished, or CQL_PENDING if query->done will be called. */
enum cql_progress nodei_query_start(struct nodei_query *query, struct node *node, const char *text,
                                    const struct cql_value *values, size_t value_count,
                                    int consistency);
/* Frees the resources of a finished query, including its rows. */
void nodei_query_end(struct nodei_query *query);
/* Stores the first `count` columns of the next row in `values`, with data NULL for a null. Returns
 * false if no row is left. The values are valid until nodei_query_end(). */
bool nodei_query_next_row(struct nodei_query *query, struct base_slice *values, size_t count);
/* Returns true if the query was a lightweight transaction that has been applied. Call it once. */
bool nodei_query_was_applied(struct nodei_query *query);

/* Returns a version 1 UUID of this host, with a timestamp that is unique on this node. */
struct base_uuid nodei_timeuuid(struct node *node);
/* Implements cql_port_ops.owns_trace (tracing.c). Any thread may call it. */
bool nodei_client_owns_trace(struct cql_ports *ports, struct base_uuid session_id);

static inline struct cql_value nodei_value(const void *bytes, size_t len)
{
    return (struct cql_value){.state = CQL_VALUE_SET, .bytes = {bytes, len}};
}
static inline struct cql_value nodei_value_text(const char *text)
{
    return nodei_value(text, strlen(text));
}
static inline struct cql_value nodei_value_bool(bool value)
{
    return nodei_value(value ? "\1" : "\0", 1);
}

#endif
