/* The public API of server/, and the only header of it that vtab/ and cli/ include. */
#ifndef SERVER_SERVER_H
#define SERVER_SERVER_H

/* The value for node_config.features: all features, the native protocol server, the dashboard and
 * the HTTP API. The node's options decide which addresses the servers listen on. */
extern const struct node_features server_features;

#endif
