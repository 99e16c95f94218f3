/* Connection quotas and idle eviction for the HTTP server (net/net_private.h).
 *
 * Invariants:
 *  1. A connection is in the list of its class (`kind`) unless one of its requests is being
 *     handled. The lists are in LRU order, so the connection that has been idle longest is evicted
 *     first.
 *  2. Each class has its own number of slots. A new connection always gets one. If its class
 *     is then over quota, the first connection of that class, never of another, is evicted once it
 *     has been idle for GRACE_NS.
 *  3. A connection is evicted by shutting down its socket, which libmicrohttpd then detects and
 *     closes. From then on it is in no list.
 *  4. When descriptors or slots are scarce, an unauthenticated connection is evicted without a
 *     grace period, even if it is busy (net/pending.h). */
#include "net/net_private.h"

#include <sys/socket.h>

#define ACTIVITY_BYTES_MIN (64u << 10) /* body bytes that count as activity */
/* A client that has just connected or finished a request may be about to send one, so it is not
 * evicted until it has been idle for this long. */
#define GRACE_NS UINT64_C(1000000000)
#define DRAIN_GRACE_NS UINT64_C(20000000) /* the same grace period while the server drains */

enum { STAGE_CONNECTED, STAGE_BUSY, STAGE_ANSWERED }; /* of an unauthenticated connection */

static void on_idle_timer(struct net_timer *timer);

void neti_connections_init(struct neti_connections *tracker, struct net_loop *loop, unsigned slots,
                           unsigned unauthenticated_timeout_s)
{
    *tracker = (struct neti_connections){.loop = loop,
                                         .unauthenticated_timeout_ns =
                                             unauthenticated_timeout_s * UINT64_C(1000000000),
                                         .timer = {.fired = on_idle_timer}};
    for (size_t i = 0; i < NET_HTTP_KINDS; i++)
        TAILQ_INIT(&tracker->lists[i]);
    tracker->slots[NET_HTTP_UNAUTHENTICATED] = slots / 4;
    tracker->slots[NET_HTTP_AUTHENTICATED] = tracker->slots[NET_HTTP_PEER] = slots * 3 / 8;
}

void neti_connections_fini(struct neti_connections *tracker)
{
    for (size_t i = 0; i < NET_HTTP_KINDS; i++)
        BASE_ASSERT(!TAILQ_FIRST(&tracker->lists[i]));
    net_loop_disarm(tracker->loop, &tracker->timer);
}

/* Lists. */

static void remove_from_lru(struct neti_connections *tracker, struct neti_connection *c)
{
    if (!c->is_in_lru)
        return;
    TAILQ_REMOVE(&tracker->lists[c->kind], c, lru_link);
    c->is_in_lru = false;
}

/* Evicts a connection by shutting down its socket (invariant 3). */
static void evict_connection(struct neti_connections *tracker, struct neti_connection *c)
{
    BASE_ASSERT(!c->is_evicted);
    net_pending_remove(&tracker->pending, &c->pending);
    remove_from_lru(tracker, c);
    c->is_evicted = true;
    tracker->counts[c->kind]--;
    shutdown(c->fd, SHUT_RDWR);
}

static bool is_over_quota(const struct neti_connections *tracker, int kind)
{
    return tracker->slots[kind] && tracker->counts[kind] > tracker->slots[kind];
}

/* Returns how long a connection of class `kind` may stay idle, or 0 if there is no limit. */
static uint64_t get_idle_timeout_ns(const struct neti_connections *tracker, int kind)
{
    return is_over_quota(tracker, kind)       ? GRACE_NS
           : kind == NET_HTTP_UNAUTHENTICATED ? tracker->unauthenticated_timeout_ns
                                              : 0;
}

/* Evicts the connections that have been idle too long and arms the timer for the next expiry. */
static void evict_idle(struct neti_connections *tracker)
{
    uint64_t now = net_loop_now(tracker->loop).ns, next = UINT64_MAX;
    for (int kind = 0; kind < NET_HTTP_KINDS; kind++) {
        struct neti_connection *first;
        uint64_t timeout_ns = 0;
        while ((first = TAILQ_FIRST(&tracker->lists[kind])) &&
               (timeout_ns = get_idle_timeout_ns(tracker, kind)) &&
               now - first->since_ns >= timeout_ns)
            evict_connection(tracker, first);
        if (first && timeout_ns && first->since_ns + timeout_ns - now < next)
            next = first->since_ns + timeout_ns - now;
    }
    if (next != UINT64_MAX)
        net_loop_arm(tracker->loop, &tracker->timer, next);
}

/* Appends the connection to its class's LRU list as just active, and evicts connections that are
 * overdue. */
static void append_to_lru(struct neti_connections *tracker, struct neti_connection *c)
{
    if (c->is_evicted)
        return;
    c->since_ns = net_loop_now(tracker->loop).ns;
    TAILQ_INSERT_TAIL(&tracker->lists[c->kind], c, lru_link);
    c->is_in_lru = true;
    if (!tracker->timer.armed || is_over_quota(tracker, c->kind))
        evict_idle(tracker);
}

static void on_idle_timer(struct net_timer *timer)
{
    evict_idle(BASE_CONTAINER(timer, struct neti_connections, timer));
}

bool neti_connections_drain(struct neti_connections *tracker)
{
    const uint64_t now = net_loop_now(tracker->loop).ns;
    unsigned left = 0;
    for (size_t kind = 0; kind < NET_HTTP_KINDS; kind++) {
        for (struct neti_connection *c = TAILQ_FIRST(&tracker->lists[kind]), *next; c; c = next) {
            char byte;
            next = TAILQ_NEXT(c, lru_link);
            if (!c->request_started && now - c->since_ns >= DRAIN_GRACE_NS &&
                recv(c->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) <= 0)
                evict_connection(tracker, c);
        }
        left += tracker->counts[kind];
    }
    return left > 0;
}

/* Connection events. */

void neti_connection_begin(struct neti_connections *tracker, struct neti_connection *c, int fd,
                           bool needs_slot)
{
    struct net_pending *victim = net_pending_choose_victim(&tracker->pending, needs_slot);
    if (victim)
        evict_connection(tracker, BASE_CONTAINER(victim, struct neti_connection, pending));

    union neti_address from;
    if (getpeername(fd, &from.any, &(socklen_t){sizeof from}) == 0)
        neti_address_print(&from.any, c->address);
    net_pending_put(&tracker->pending, &c->pending, c->address, STAGE_CONNECTED);

    c->fd = fd;
    c->kind = NET_HTTP_UNAUTHENTICATED;
    tracker->counts[c->kind]++;
    append_to_lru(tracker, c);
}

void neti_connection_end(struct neti_connections *tracker, struct neti_connection *c)
{
    remove_from_lru(tracker, c);
    net_pending_remove(&tracker->pending, &c->pending);
    tracker->counts[c->kind] -= !c->is_evicted;
}

void neti_connection_record_bytes(struct neti_connections *tracker, struct neti_connection *c,
                                  size_t bytes)
{
    c->received_bytes += bytes;
    if (!c->is_in_lru || c->received_bytes < ACTIVITY_BYTES_MIN)
        return; /* a trickle of data does not count as activity */
    c->received_bytes = 0;
    remove_from_lru(tracker, c);
    append_to_lru(tracker, c);
}

void neti_connection_set_busy(struct neti_connections *tracker, struct neti_connection *c,
                              bool busy)
{
    if (c->pending.group)
        net_pending_put(&tracker->pending, &c->pending, c->address,
                        busy ? STAGE_BUSY : STAGE_ANSWERED);

    c->received_bytes = 0;
    remove_from_lru(tracker, c);
    if (!busy)
        append_to_lru(tracker, c);
}

void neti_connection_set_kind(struct neti_connections *tracker, struct neti_connection *c,
                              enum net_http_kind kind)
{
    BASE_ASSERT(!c->is_in_lru); /* its request is being handled */
    if (c->is_evicted)
        return;

    net_pending_remove(&tracker->pending, &c->pending);
    tracker->counts[c->kind]--;
    c->kind = (int)kind;
    tracker->counts[c->kind]++;
}
