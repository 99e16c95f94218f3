/* Liveness probes for native protocol servers (probes.h). */
#include "features/driver/client/probes.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cql/wire/wire.h"
#include "net/fork.h"
#include "net/lookup.h"
#include "net/tls_client.h"

static void probe_address(struct driver_probes *probes, const struct addrinfo *address,
                          uint16_t host, uint64_t until_ms)
{
    int fd = probes->count < DRIVER_PROBES_MAX
                 ? net_socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK)
                 : -1;
    if (fd < 0)
        return;
    if (connect(fd, address->ai_addr, address->ai_addrlen) != 0 && errno != EINPROGRESS)
        close(fd);
    else
        probes->items[probes->count++] =
            (struct driver_probe){.fd = fd, .host = host, .until_ms = until_ms};
}

static void close_probe(struct driver_probes *probes, struct driver_probe *probe)
{
    if (probe->lookup)
        net_lookup_end(probe->lookup);
    else
        close(probe->fd);
    *probe = probes->items[--probes->count];
}

/* Adds a probe for each address, if the lookup of `probe` has ended. Otherwise returns false. */
static bool probe_addresses(struct driver_probes *probes, const struct driver_probe *probe)
{
    if (!net_lookup_wait(probe->lookup, 0))
        return false;
    for (const struct addrinfo *a = net_lookup_get_addresses(probe->lookup, NULL); a;
         a = a->ai_next)
        probe_address(probes, a, probe->host, probe->until_ms);
    return true;
}

static bool has_other_probe(const struct driver_probes *probes, uint16_t host)
{
    for (size_t i = 0; i < probes->count; i++)
        if (probes->items[i].host == host)
            return true;
    return false;
}

bool driver_probes_begin(struct driver_probes *probes, uint16_t host, const char *name,
                         uint16_t port, uint64_t until_ms)
{
    const struct driver_probe probe = {
        probes->count < DRIVER_PROBES_MAX ? net_lookup_begin(name, port) : NULL, .fd = -1,
        .host = host, .until_ms = until_ms};
    if (probe.lookup && probe_addresses(probes, &probe))
        net_lookup_end(probe.lookup);
    else if (probe.lookup)
        probes->items[probes->count++] = probe;
    return has_other_probe(probes, host);
}

static void cancel_probes(struct driver_probes *probes, uint16_t host)
{
    for (size_t i = probes->count; i-- > 0;)
        if (probes->items[i].host == host)
            close_probe(probes, &probes->items[i]);
}

#define UNDECIDED (-1)
enum { LOOKUP_POLL_MS = 5 };

/* Advances a probe according to its poll() events. Returns 0 if the host is reachable, an errno if
 * it is not, or UNDECIDED. */
static int advance_probe(struct driver_probe *probe, short events, bool is_tls)
{
    static const uint8_t options[CQL_WIRE_HEADER_LEN] = {CQL_WIRE_VERSION_MIN, 0, 0, 0,
                                                         CQL_OPCODE_OPTIONS};
    int error = 0;
    socklen_t len = sizeof error;
    char byte;
    if (!events)
        return UNDECIDED;

    if (probe->is_request_sent) {
        ssize_t n = recv(probe->fd, &byte, 1, 0);
        return n == 1 ? 0 : n == 0 ? ECONNRESET : errno;
    }

    if (getsockopt(probe->fd, SOL_SOCKET, SO_ERROR, &error, &len) != 0)
        return errno;
    if (error)
        return error;

    probe->is_request_sent =
        is_tls ? net_tls_send_hello(probe->fd)
               : send(probe->fd, options, sizeof options, MSG_NOSIGNAL) == sizeof options;
    return probe->is_request_sent ? UNDECIDED : EPIPE;
}

bool driver_probes_next(struct driver_probes *probes, uint64_t now_ms, int wait_ms, uint16_t *host,
                        int *error)
{
    struct pollfd fds[DRIVER_PROBES_MAX];
    for (size_t i = 0; i < probes->count; i++) {
        fds[i] = (struct pollfd){.fd = probes->items[i].fd,
                                 .events = probes->items[i].is_request_sent ? POLLIN : POLLOUT};
        if (probes->items[i].lookup && wait_ms > LOOKUP_POLL_MS)
            wait_ms = LOOKUP_POLL_MS;
    }
    if (!probes->count || poll(fds, probes->count, wait_ms) < 0)
        return false;

    for (size_t i = 0; i < probes->count; i++) {
        struct driver_probe *probe = &probes->items[i];
        /* The probes of the addresses take the place of a lookup, which counts as failed. */
        *error = probe->lookup && probe_addresses(probes, probe)
                     ? EHOSTUNREACH
                     : advance_probe(probe, fds[i].revents, probes->is_tls);
        if (*error == UNDECIDED && now_ms < probe->until_ms)
            continue;

        *error = *error == UNDECIDED ? ETIMEDOUT : *error;
        *host = probe->host;
        close_probe(probes, probe);
        /* A host has one result: it is reachable as soon as one of its addresses responds, and
         * unreachable when the last of them has failed. */
        if (!*error)
            cancel_probes(probes, *host);
        return !has_other_probe(probes, *host) ||
               driver_probes_next(probes, now_ms, 0, host, error);
    }
    return false;
}

void driver_probes_end(struct driver_probes *probes)
{
    while (probes->count)
        close_probe(probes, probes->items);
}
