/* Export of spans to OpenTelemetry (otlp.c). All functions run on the loop's thread. */
#ifndef NODE_QUERY_OTLP_H
#define NODE_QUERY_OTLP_H

#include "base/bytes.h"

struct nodei_cluster;

/* The W3C trace context of the caller's span. */
struct nodei_span_parent {
    uint8_t trace[16], span[8];
};
/* Parses a `traceparent` value. Returns false if it is malformed or not sampled. */
bool nodei_span_parent(struct base_slice text, struct nodei_span_parent *out);

struct nodei_span {
    struct nodei_span_parent parent;
    uint8_t id[8];
    struct base_slice name;     /* such as "SELECT" or "READ" */
    int64_t began_us, ended_us; /* wall clock */
    const char *query; /* CQL text, exported without literals; NULL for a request to a replica */
    struct base_slice consistency, server, client; /* empty if unknown */
    const char *error;                             /* NULL on success */
};
/* Returns true if otlp_endpoint is configured. */
bool nodei_is_span_export_enabled(const struct nodei_cluster *cluster);
/* Copies the span to the export queue, or drops it if the queue is full. Call it only if
 * nodei_is_span_export_enabled() returns true. */
void nodei_span_enqueue(struct nodei_cluster *cluster, const struct nodei_span *span);

#endif
