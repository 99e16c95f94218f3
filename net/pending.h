/* The connections of one listener that have not authenticated yet
 * (docs/design/storage.md#file-descriptors).
 *
 * A listener admits every new connection, and closes another pending one if there are too many. The
 * connections are grouped by their address and by the stage of their handshake. The largest group
 * loses its oldest member, so a flood displaces its own connections first.
 *
 * The caller zeroes both structures, keeps them in place, and uses them on the loop's thread. */
#ifndef NET_PENDING_H
#define NET_PENDING_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/queue.h>

/* A member of the caller's structure for a connection. */
struct net_pending {
    TAILQ_ENTRY(net_pending) link;
    struct net_pending_group *group; /* NULL if the connection is not in the set */
};

struct net_pending_set {
    size_t count;
    struct net_pending_group {
        TAILQ_HEAD(, net_pending) members; /* oldest first; valid only if `count` is positive */
        size_t count;
    } groups[256]; /* indexed by a hash, so unrelated clients may share a group */
};

/* Adds a connection to the set, or moves it to another stage. `address` is the client's numeric
 * address, and `stage` is a small number whose meaning the protocol defines. */
void net_pending_put(struct net_pending_set *set, struct net_pending *pending, const char *address,
                     unsigned stage);
/* Removes a connection that has authenticated or closed. Does nothing if it is not in the set. */
void net_pending_remove(struct net_pending_set *set, struct net_pending *pending);
/* Returns the connection that the caller must close and remove before it adds another, or NULL.
 * One is chosen if the set holds a sixth of the soft RLIMIT_NOFILE, or if `needs_slot` is set
 * because the listener has reached a limit of its own. */
struct net_pending *net_pending_choose_victim(const struct net_pending_set *set, bool needs_slot);

#endif
