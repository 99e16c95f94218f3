/* The public API of server/, and the only header of it that vtab/ and cli/ include. */
#ifndef SERVER_SERVER_H
#define SERVER_SERVER_H

struct nodei_service;

/* The native protocol server, the dashboard and the HTTP API, as a value for node_config.services.
 * The node's options decide which addresses they listen on. */
extern const struct nodei_service *const server_services[];

#endif
