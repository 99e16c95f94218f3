/* Routes to members whose address has changed, and the resolved addresses of the seeds' host names.
 * These addresses are neither in the configuration nor in the ring, and are kept in memory only.
 *
 * A member's address is recorded in the metadata log, and recording a new one needs a majority of
 * the log's voters. If most voters restart at new addresses, they cannot reach each other at the
 * recorded ones, and so could never record the new ones. A route solves this by overriding the
 * recorded address locally: rpc.c sends every message for the member's host ID to the route's
 * address. A wrong route is harmless, because the transport delivers a message only to the host ID
 * that it is addressed to. */
#ifndef REPLICATION_CORE_ADDRESSES_H
#define REPLICATION_CORE_ADDRESSES_H

#include "replication/core/core.h"
#include "ring/members.h"

/* An address that overrides a member's address in the ring. A member has at most one route. */
struct repli_route {
    struct base_uuid host_id;
    /* the member's generation (number of starts) when it announced the address */
    uint32_t generation;
    uint64_t ring_address_hash; /* the hash of its address in the ring at that time */
    char address[RING_ADDRESS_LEN_MAX + 1];
};

/* Returns the route to a host, or NULL. It is valid until routes are next changed. */
const struct repli_route *repli_route_find(const struct repl *repl, struct base_uuid host_id);
/* Adds or replaces the route to `member`. `address` must be a valid HOST:PORT. Does nothing if
 * memory is short. */
void repli_route_set(struct repl *repl, const struct ring_member *member, uint32_t generation,
                     struct base_slice address);
/* Drops the routes of hosts that have left the ring, or for which it has a new address. */
void repli_routes_prune(struct repl *repl);

/* Returns the result of the `get_connect_error` port, or OK if that port is NULL. */
BASE_MUST int repli_get_connect_error(const struct repl *repl, struct base_slice address,
                                      struct base_err *err);

#endif
