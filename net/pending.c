/* Fair eviction of unauthenticated connections (pending.h). */
#include "net/pending.h"

#include "base/checksum.h"
#include "net/net_private.h"

enum { LIMIT_DIVISOR = 6 }; /* one set's share of RLIMIT_NOFILE */

void net_pending_put(struct net_pending_set *set, struct net_pending *pending, const char *address,
                     unsigned stage)
{
    const uint64_t hash = base_checksum(address, strlen(address)) + stage;
    struct net_pending_group *group = &set->groups[hash % BASE_COUNT(set->groups)];
    net_pending_remove(set, pending);

    if (group->count++ == 0)
        TAILQ_INIT(&group->members);
    TAILQ_INSERT_TAIL(&group->members, pending, link);
    pending->group = group;
    set->count++;
}

void net_pending_remove(struct net_pending_set *set, struct net_pending *pending)
{
    if (!pending->group)
        return;

    TAILQ_REMOVE(&pending->group->members, pending, link);
    pending->group->count--;
    pending->group = NULL;
    set->count--;
}

struct net_pending *net_pending_choose_victim(const struct net_pending_set *set, bool needs_slot)
{
    if (!set->count || (!needs_slot && set->count < neti_get_descriptor_limit() / LIMIT_DIVISOR))
        return NULL;

    const struct net_pending_group *largest = set->groups;
    for (size_t i = 1; i < BASE_COUNT(set->groups); i++)
        if (set->groups[i].count > largest->count)
            largest = &set->groups[i];
    return TAILQ_FIRST(&largest->members);
}
