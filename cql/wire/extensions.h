/* Ringlet's extensions of the native protocol. */
#ifndef CQL_WIRE_EXTENSIONS_H
#define CQL_WIRE_EXTENSIONS_H

/* A server that lists this key in SUPPORTED accepts it in the custom payload of a request, whose
 * writes then succeed only once the acknowledging replicas have synced them. */
#define CQL_SYNC_KEY "RINGLET_SYNC"

#endif
