/* Ringlet's extensions of the native protocol. */
#ifndef CQL_WIRE_EXTENSIONS_H
#define CQL_WIRE_EXTENSIONS_H

/* A server that lists this key in SUPPORTED accepts it in the custom payload of a request, whose
 * writes then succeed only once the acknowledging replicas have synced them. */
#define CQL_SYNC_KEY "RINGLET_SYNC"
/* This key in the custom payload marks a schema statement that copies an existing table. Its masks
 * are accepted even if the server does not apply them. */
#define CQL_COPY_KEY "RINGLET_COPY"

/* A server that lists this key in SUPPORTED serves relayed requests, as do the other members
 * (node/backend/relay.h). A client that names it in STARTUP may send larger writes, and its
 * AUTH_SUCCESS may have a ticket. It sends that as the authorization ID of its later logins to any
 * member, which then need not hash the password. */
#define CQL_RELAY_KEY "RINGLET_RELAY"
/* The STARTUP option DRIVER_NAME of Ringlet's own clients, in every release. A client that sends it
 * asks for pages that may be empty although more follow (docs/design/reads.md). */
#define CQL_OWN_DRIVER_NAME "ringlet"
#define CQL_TICKET_LEN 80 /* hexadecimal digits */

#endif
