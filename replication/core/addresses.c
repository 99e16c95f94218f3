/* Routes, which override the ring's address of a member that has moved, and the resolved addresses
 * of the seeds (addresses.h). */
#include "replication/core/addresses.h"

#include "base/checksum.h"
#include "replication/replication.h"

/* Returns the index of the host's route, or `repl->route_count` if it has none. */
static size_t find_index(const struct repl *repl, struct base_uuid host_id)
{
    size_t at = 0;
    while (at < repl->route_count && !base_uuid_equal(repl->routes[at].host_id, host_id))
        at++;
    return at;
}

static uint64_t hash_address(const struct ring_member *member)
{
    return base_checksum(member->address.data, member->address.len);
}

const struct repli_route *repli_route_find(const struct repl *repl, struct base_uuid host_id)
{
    size_t at = find_index(repl, host_id);
    return at < repl->route_count ? &repl->routes[at] : NULL;
}

void repli_route_set(struct repl *repl, const struct ring_member *member, uint32_t generation,
                     struct base_slice address)
{
    BASE_ASSERT(address.len > 0 && address.len <= RING_ADDRESS_LEN_MAX);
    size_t at = find_index(repl, member->host_id);
    if (base_array_reserve((void **)&repl->routes, &repl->route_cap, at + 1,
                           sizeof *repl->routes) != BASE_OK)
        return;
    if (at == repl->route_count)
        repl->route_count++;
    repl->routes[at] = (struct repli_route){.host_id = member->host_id,
                                            .generation = generation,
                                            .ring_address_hash = hash_address(member)};
    memcpy(repl->routes[at].address, address.data, address.len);
}

/* Drops the route of a host that has left the ring, or whose address in the ring has changed since
 * the route was set. A change to a placeholder does not count: it only means that another member
 * has taken the old address, so the route is still the only way to reach the host. */
void repli_routes_prune(struct repl *repl)
{
    for (size_t i = repl->route_count; i-- > 0;) {
        int at = ring_member_find(repl->ring, repl->routes[i].host_id);
        const struct ring_member *member = at < 0 ? NULL : &repl->ring->members[at];
        if (!member || (hash_address(member) != repl->routes[i].ring_address_hash &&
                        !ring_address_is_placeholder(member->address)))
            repl->routes[i] = repl->routes[--repl->route_count];
    }
}

int repli_get_connect_error(const struct repl *repl, struct base_slice address,
                            struct base_err *err)
{
    return repl->ports.get_connect_error
               ? repl->ports.get_connect_error(repl->ports.ctx, address, err)
               : BASE_OK;
}

void repl_set_resolved_seeds(struct repl *repl, const struct base_slice *addresses, size_t count)
{
    BASE_ASSERT(count <= REPL_RESOLVED_SEEDS_MAX);
    struct base_slice *seeds = malloc((count + 1) * (sizeof *seeds + RING_ADDRESS_LEN_MAX));
    if (!seeds)
        return;
    uint8_t *bytes = (uint8_t *)(seeds + count);
    free(repl->resolved_seeds);
    repl->resolved_seeds = seeds;
    repl->resolved_seed_count = count;
    for (size_t i = 0; i < count; bytes += addresses[i++].len) {
        BASE_ASSERT(addresses[i].len > 0 && addresses[i].len <= RING_ADDRESS_LEN_MAX);
        seeds[i] = base_slice(memcpy(bytes, addresses[i].data, addresses[i].len), addresses[i].len);
    }
}
