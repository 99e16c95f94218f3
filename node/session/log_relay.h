/* Change logs over the native protocol. A client that has only a role cannot reach the members'
 * logs, so the node that it has contacted relays its requests and checks its permissions.
 * cassandra/change_logs.c is the client, and server/native/change_logs.c the server.
 *
 * A request is a QUERY message with one of the texts below. They are not CQL, so any other server
 * responds with a syntax error. The result has one column of type blob. */
#ifndef NODE_SESSION_LOG_RELAY_H
#define NODE_SESSION_LOG_RELAY_H

/* The result is one row, the node's schema as model_schema_encode() writes it. */
#define NODEI_RELAY_SCHEMA "RINGLET SCHEMA"
/* Each of the 1 to NODEI_RELAY_CALLS_MAX bound values is a host ID (16 bytes) and a request
 * (replication/cdc/messages.h). The result has a row for each: a BASE_E_* code (u8), a metadata
 * epoch (le64), and the response or the error message. */
#define NODEI_RELAY_CALLS "RINGLET CHANGE LOGS"
enum { NODEI_RELAY_CALLS_MAX = 16 };

#endif
