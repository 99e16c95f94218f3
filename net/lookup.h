/* Resolution of a host name that the caller can abandon. getaddrinfo() blocks for as long as the
 * name servers are silent, so it runs on a detached thread, unless the host is numeric. */
#ifndef NET_LOOKUP_H
#define NET_LOOKUP_H

#include <netdb.h>
#include <stdbool.h>
#include <stdint.h>

struct net_lookup;

/* Begins to resolve `host`. Returns NULL if memory is exhausted. */
struct net_lookup *net_lookup_begin(const char *host, uint16_t port);
/* Waits at most `wait_ms`, and returns true once the lookup has ended. */
bool net_lookup_wait(struct net_lookup *lookup, int wait_ms);
/* Returns the TCP addresses that an ended lookup found, which last until net_lookup_end(). If there
 * are none, returns NULL and sets *error, unless that is NULL, to a code for gai_strerror(). */
const struct addrinfo *net_lookup_get_addresses(const struct net_lookup *lookup, int *error);
/* Releases the lookup without waiting for it. */
void net_lookup_end(struct net_lookup *lookup);

#endif
