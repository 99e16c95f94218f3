/* Export of spans to OpenTelemetry (otlp.c). All functions run on the loop's thread. */
#ifndef NODE_QUERY_OTLP_H
#define NODE_QUERY_OTLP_H

#include "node/query/statements.h"

struct nodei_span {
    struct node_span_parent parent;
    uint8_t id[8];
    struct base_slice name;     /* such as "SELECT" or "READ" */
    int64_t began_us, ended_us; /* wall clock */
    const char *query; /* CQL text, exported without literals; NULL for a request to a replica */
    struct base_slice consistency, server, client; /* empty if unknown */
    const char *error;                             /* NULL on success */
};
/* Copies the span to the export queue, or drops it if the queue is full. Call it only if
 * node_is_span_export_enabled() returns true. */
void nodei_span_enqueue(struct node_cluster *cluster, const struct nodei_span *span);

#endif
