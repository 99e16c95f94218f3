/* Concurrent, non-blocking liveness probes for native protocol servers. A probe sends an OPTIONS
 * message, or with TLS the start of a handshake, and succeeds when any byte comes back. A
 * connection alone proves nothing, because the kernel accepts it for a paused process. */
#ifndef FEATURES_DRIVER_CLIENT_PROBES_H
#define FEATURES_DRIVER_CLIENT_PROBES_H

#include "base/bytes.h"

struct net_lookup;

enum { DRIVER_PROBES_MAX = 16 };

/* The probes in flight, one per address. In each, `until_ms` is the deadline, and `is_request_sent`
 * is set once the connection is established and the response is awaited. */
struct driver_probes {
    struct driver_probe {
        struct net_lookup *lookup; /* while the name is being resolved; `fd` is then -1 */
        int fd;
        uint16_t host; /* the caller's host index */
        bool is_request_sent;
        uint64_t until_ms;
    } items[DRIVER_PROBES_MAX];
    size_t count;
    bool is_tls;
};

/* Starts probing all addresses of `name`. Returns false if every attempt failed immediately or too
 * many probes are in flight. It does not block. */
bool driver_probes_begin(struct driver_probes *probes, uint16_t host, const char *name,
                         uint16_t port, uint64_t until_ms);
/* Waits at most `wait_ms` for a probe result. Returns false if there is none yet. Otherwise sets
 * *host, and sets *error to 0 if the host is reachable or to an errno if it is not. */
bool driver_probes_next(struct driver_probes *probes, uint64_t now_ms, int wait_ms, uint16_t *host,
                        int *error);
/* Cancels all probes in flight. */
void driver_probes_end(struct driver_probes *probes);

#endif
