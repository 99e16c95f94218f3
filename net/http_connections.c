/* Connection quotas and idle eviction for the HTTP server (net/net_private.h).
 *
 * Invariants:
 *  1. A connection is in the list of its class unless one of its requests is being handled. The
 *     lists are in LRU order, so the connection that has been idle longest is evicted first.
 *  2. Each class has its own number of slots. A new connection always gets one. It evicts the first
 *     connection of its own class, never of another, as soon as that has been idle for GRACE_NS.
 *  3. A connection is evicted by shutting down its socket, which libmicrohttpd then detects and
 *     closes. From then on it is in no list. */
#include "net/net_private.h"

#include <sys/socket.h>

#define ACTIVITY_BYTES_MIN (64u << 10) /* body bytes that count as activity */
/* A client that has just connected or finished a request may be about to send one, so it is not
 * evicted until it has been idle for this long. */
#define GRACE_NS UINT64_C(1000000000)
#define DRAIN_GRACE_NS UINT64_C(20000000) /* the same grace period while the server drains */

static void on_idle_timer(struct net_timer *timer);

void neti_connections_init(struct neti_connections *all, struct net_loop *loop, unsigned places,
                           unsigned unauthenticated_timeout_s)
{
    *all = (struct neti_connections){.loop = loop,
                                     .unauthenticated_ns =
                                         unauthenticated_timeout_s * UINT64_C(1000000000),
                                     .timer = {.fired = on_idle_timer}};
    all->places[NET_HTTP_UNAUTHENTICATED] = places / 4;
    all->places[NET_HTTP_AUTHENTICATED] = all->places[NET_HTTP_PEER] = places * 3 / 8;
}

void neti_connections_fini(struct neti_connections *all)
{
    for (size_t i = 0; i < NET_HTTP_KINDS; i++)
        BASE_ASSERT(!all->lists[i].first);
    net_loop_disarm(all->loop, &all->timer);
}

/* Lists. */

static void unlist(struct neti_connections *all, struct neti_connection *c)
{
    struct neti_connection_list *list = &all->lists[c->kind];
    if (!c->listed)
        return;
    *(c->prev ? &c->prev->next : &list->first) = c->next;
    *(c->next ? &c->next->prev : &list->last) = c->prev;
    c->prev = c->next = NULL;
    c->listed = false;
}

/* Evicts a connection by shutting down its socket (invariant 3). */
static void end(struct neti_connections *all, struct neti_connection *c)
{
    unlist(all, c);
    c->ended = true;
    all->counts[c->kind]--;
    shutdown(c->fd, SHUT_RDWR);
}

static bool is_full(const struct neti_connections *all, int kind)
{
    return all->places[kind] && all->counts[kind] > all->places[kind];
}

/* Returns how long a connection of class `kind` may stay idle, or 0 if there is no limit. */
static uint64_t get_idle_timeout_ns(const struct neti_connections *all, int kind)
{
    return is_full(all, kind)                 ? GRACE_NS
           : kind == NET_HTTP_UNAUTHENTICATED ? all->unauthenticated_ns
                                              : 0;
}

/* Evicts the connections that have been idle too long and arms the timer for the next expiry. */
static void evict_idle(struct neti_connections *all)
{
    uint64_t now = net_loop_now(all->loop).ns, next = UINT64_MAX;
    for (int kind = 0; kind < NET_HTTP_KINDS; kind++) {
        struct neti_connection *first;
        uint64_t most = 0;
        while ((first = all->lists[kind].first) && (most = get_idle_timeout_ns(all, kind)) &&
               now - first->since_ns >= most)
            end(all, first);
        if (first && most && first->since_ns + most - now < next)
            next = first->since_ns + most - now;
    }
    if (next != UINT64_MAX)
        net_loop_arm(all->loop, &all->timer, next);
}

/* Appends the connection to its class's LRU list as just active, and evicts connections that are
 * overdue. */
static void list_last(struct neti_connections *all, struct neti_connection *c)
{
    struct neti_connection_list *list = &all->lists[c->kind];
    if (c->ended)
        return;
    c->since_ns = net_loop_now(all->loop).ns;
    c->prev = list->last;
    c->next = NULL;
    *(c->prev ? &c->prev->next : &list->first) = c;
    list->last = c;
    c->listed = true;
    if (!all->timer.armed || is_full(all, c->kind))
        evict_idle(all);
}

static void on_idle_timer(struct net_timer *timer)
{
    evict_idle(BASE_CONTAINER(timer, struct neti_connections, timer));
}

bool neti_connections_drain(struct neti_connections *all)
{
    const uint64_t now = net_loop_now(all->loop).ns;
    unsigned left = 0;
    for (size_t kind = 0; kind < NET_HTTP_KINDS; kind++) {
        for (struct neti_connection *c = all->lists[kind].first, *next; c; c = next) {
            char byte;
            next = c->next;
            if (!c->request_started && now - c->since_ns >= DRAIN_GRACE_NS &&
                recv(c->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) <= 0)
                end(all, c);
        }
        left += all->counts[kind];
    }
    return left > 0;
}

/* Connection events. */

void neti_connection_begin(struct neti_connections *all, struct neti_connection *c, int fd)
{
    c->fd = fd;
    c->kind = NET_HTTP_UNAUTHENTICATED;
    all->counts[c->kind]++;
    list_last(all, c);
}

void neti_connection_end(struct neti_connections *all, struct neti_connection *c)
{
    unlist(all, c);
    all->counts[c->kind] -= !c->ended;
}

void neti_connection_record_bytes(struct neti_connections *all, struct neti_connection *c,
                                  size_t bytes)
{
    c->received_bytes += bytes;
    if (!c->listed || c->received_bytes < ACTIVITY_BYTES_MIN)
        return; /* a trickle of data does not count as activity */
    c->received_bytes = 0;
    unlist(all, c);
    list_last(all, c);
}

void neti_connection_busy(struct neti_connections *all, struct neti_connection *c, bool busy)
{
    c->received_bytes = 0;
    unlist(all, c);
    if (!busy)
        list_last(all, c);
}

void neti_connection_set_kind(struct neti_connections *all, struct neti_connection *c,
                              enum net_http_kind kind)
{
    BASE_ASSERT(!c->listed); /* its request is being handled */
    if (c->ended)
        return;
    all->counts[c->kind]--;
    c->kind = (int)kind;
    all->counts[c->kind]++;
}
