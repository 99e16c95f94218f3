/* Estimates the data loss when members are lost permanently: the rows that have no other replica,
 * and the writes that only those members had acknowledged. */
#include <stdio.h>

#include "features/admin/admin_private.h"
#include "model/schema/schema.h"
#include "ring/members.h"

bool admini_hosts_contain(const struct base_uuid *hosts, size_t count, struct base_uuid host_id)
{
    for (size_t i = 0; i < count; i++)
        if (base_uuid_equal(hosts[i], host_id))
            return true;
    return false;
}

/* Returns true if the lost members are a majority of `replicas` in some data centre. */
static bool loses_local_quorum(const struct ring_state *ring, const struct ring_set *replicas,
                               const struct base_uuid *lost, size_t lost_count)
{
    for (unsigned i = 0; i < replicas->count; i++) {
        unsigned local_count = 0, lost_replicas = 0;
        for (unsigned k = 0; k < replicas->count; k++) {
            const struct ring_member *m = &ring->members[replicas->members[k]];
            if (!base_slice_equal(m->dc, ring->members[replicas->members[i]].dc))
                continue;
            local_count++;
            lost_replicas += admini_hosts_contain(lost, lost_count, m->host_id);
        }
        if (lost_replicas > local_count / 2)
            return true;
    }
    return false;
}

const char *admini_format_levels(struct admini_loss loss, char text[64])
{
    snprintf(text, 64, "%s%s%s%s%s", loss.one ? "ONE" : "", loss.two ? ", TWO" : "",
             loss.three ? ", THREE" : "", loss.quorum ? ", QUORUM" : "",
             loss.local_quorum ? ", LOCAL_QUORUM" : "");
    return text;
}

/* Each range covers the tokens in (after, upto]. Dividing its width by 2^64 gives its share of the
 * ring. */
struct admini_loss admini_estimate_loss(struct ring_state *ring,
                                        const struct model_keyspace *keyspace,
                                        const struct base_uuid *lost, size_t lost_count)
{
    static const struct base_uuid no_host;
    struct admini_loss loss = {0};
    struct ring_placement *placement;
    int64_t after = INT64_MIN;
    if (base_slice_equal(model_options_get(&keyspace->replication, "class"),
                         BASE_SLICE_LIT("LocalStrategy")) ||
        ring_placement_new(ring, keyspace->name, &keyspace->replication, no_host, &placement,
                           NULL) != BASE_OK)
        return loss;

    for (size_t i = 0; i < placement->range_count; i++) {
        const struct ring_range *range = &placement->ranges[i];
        unsigned lost_replicas = 0, replica_count = range->read.count;
        for (unsigned k = 0; k < replica_count; k++)
            lost_replicas += admini_hosts_contain(lost, lost_count,
                                                  ring->members[range->read.members[k]].host_id);

        /* A range is lost if all of its replicas are. */
        if (replica_count && lost_replicas == replica_count)
            loss.share += ((double)range->upto - (double)after) / 18446744073709551616.0;
        after = range->upto;

        if (lost_replicas == replica_count)
            continue;
        loss.one |= lost_replicas >= 1;
        loss.two |= lost_replicas >= 2;
        loss.three |= lost_replicas >= 3;
        loss.quorum |= lost_replicas >= replica_count / 2 + 1;
        loss.local_quorum |= loses_local_quorum(ring, &range->read, lost, lost_count);
    }

    ring_placement_release(placement);
    return loss;
}
