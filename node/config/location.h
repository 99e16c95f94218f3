/* The location of a cluster: the parsed form of the URL in ringlet_connect() or in node='URL'.
 *
 *   http://HOST[:PORT],…[?dc=NAME]                    Ringlet's internode protocol
 *   https://HOST[:PORT],…[?dc=NAME]                   the same over TLS
 *   cassandra://[USER@]HOST[:PORT],…[?NAME=VALUE&…]   the CQL native protocol
 *
 * A URL is parsed once. Access checks and the code that connects read the same struct, so they
 * cannot disagree about the destination (docs/security.md). All functions are thread-safe. */
#ifndef NODE_CONFIG_LOCATION_H
#define NODE_CONFIG_LOCATION_H

#include "base/bytes.h"
#include "base/err.h"
#include "net/net.h"

enum { NODE_LOCATION_ENDPOINTS_MAX = 64, NODE_LOCATION_URL_SIZE = 4096 };

enum node_protocol { NODE_PROTOCOL_INTERNODE, NODE_PROTOCOL_NATIVE };

struct node_endpoint {
    char host[NET_HOST_SIZE]; /* an IP address without brackets, or a host name in lower case */
    uint16_t port;            /* never 0 */
};

/* A plain value: it holds no pointers and may be copied. */
struct node_location {
    enum node_protocol protocol;
    bool tls;
    struct node_endpoint endpoints[NODE_LOCATION_ENDPOINTS_MAX];
    size_t endpoint_count; /* at least 1 */
    char dc[64];           /* the local data centre; empty: that of the first endpoint to respond */

    /* The native protocol only. Zero selects the default. */
    char user[128];
    unsigned version;        /* native protocol version */
    unsigned dc_failover;    /* how many nodes of each remote data centre may be used */
    unsigned timeout_ms;     /* request timeout */
    unsigned speculative_ms; /* the delay after which a read is also sent to another node */
    unsigned extensions;     /* 0 if a Ringlet node is to get only CQL, as Apache Cassandra does */

    /* The canonical URL. Two locations are equal if and only if their URLs are. */
    char url[NODE_LOCATION_URL_SIZE];
};

/* Returns true if `text` starts with "SCHEME://", and is therefore not the path of a directory. */
bool node_is_url(struct base_slice text);

/* Parses an untrusted URL. Returns INVALID if it is malformed. The message never quotes the URL,
 * in which a user may have put a password. */
BASE_MUST int node_location_parse(struct base_slice text, struct node_location *out,
                                  struct base_err *err);

/* Returns true if `wanted` uses the same protocol and TLS mode as `granted`, and each of its
 * endpoints is one of `granted`. Host names are compared without being resolved. */
bool node_location_covers(const struct node_location *granted, const struct node_location *wanted);

/* Returns true if every endpoint is a loopback address or "localhost". */
bool node_location_is_loopback(const struct node_location *location);

#endif
