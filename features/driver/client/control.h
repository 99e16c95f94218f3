/* The control connection, as in the Cassandra drivers. It fetches the topology and the keyspaces
 * and receives server events. It has no thread and never blocks. The caller polls it whenever there
 * is other work to do, at the cost of one recv(). */
#ifndef FEATURES_DRIVER_CLIENT_CONTROL_H
#define FEATURES_DRIVER_CLIENT_CONTROL_H

#include "features/driver/client/client.h"
#include "features/driver/client/cluster.h"

enum {
    DRIVER_CONTROL_HEARTBEAT_MS = 30000, /* heartbeat interval, as in the Cassandra drivers */
    /* timeout of a control request */
    DRIVER_CONTROL_TIMEOUT_MS = 5000
};

struct driver_control {
    struct driver_connection *cql; /* NULL if not connected */
    size_t host;                   /* host index in the cluster */
    unsigned pending_requests;     /* bit mask of the outstanding requests */
    uint64_t requested_ms;         /* time of the last request */
    uint64_t refresh_at_ms;        /* time of the next metadata refresh; 0 if none is scheduled */
    struct driver_metadata *metadata; /* being assembled from the replies below */
    struct driver_reply local, peers, keyspaces;
    bool has_peers_v2; /* `peers` comes from system.peers_v2 */
};

enum driver_control_event_kind {
    DRIVER_EVENT_NONE,     /* nothing new for now */
    DRIVER_EVENT_METADATA, /* new metadata, which the caller now owns */
    /* The schema has changed. This is also reported once when the node accepts the registration for
     * events, because earlier changes were not announced. A node that refuses never causes it. */
    DRIVER_EVENT_SCHEMA_CHANGED,
    DRIVER_EVENT_HOST_UP,   /* the node at name:port is up */
    DRIVER_EVENT_HOST_DOWN, /* the node at name:port is down */
    /* The node timed out or sent an invalid response. *err has the cause; call
     * driver_control_end(). */
    DRIVER_EVENT_CONNECTION_LOST
};
struct driver_control_event {
    enum driver_control_event_kind kind;
    struct driver_metadata *metadata;
    char name[64];
    uint16_t port;
};

/* Makes `cql` the control connection, registers for events and requests the metadata. The
 * connection must have no requests in flight, and belongs to `control` until
 * driver_control_end(). */
void driver_control_begin(struct driver_control *control, struct driver_connection *cql,
                          size_t host, uint64_t now_ms);
/* Like driver_control_begin(), but only requests the metadata. After DRIVER_EVENT_METADATA the
 * connection is idle, and can serve other requests once driver_control_end() has returned it. */
void driver_control_begin_metadata(struct driver_control *control, struct driver_connection *cql,
                                   size_t host, uint64_t now_ms);
/* Polls the connection and stores the next event in `news`. Call it until it yields
 * DRIVER_EVENT_NONE. */
void driver_control_next(struct driver_control *control, uint64_t now_ms,
                         struct driver_control_event *news, struct base_err *err);
/* Resets `control` and returns its connection, which the caller must close. */
struct driver_connection *driver_control_end(struct driver_control *control);

#endif
