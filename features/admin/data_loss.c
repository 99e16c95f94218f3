/* Estimates the data loss when members are lost permanently: the rows that have no other replica,
 * and the writes that only those members had acknowledged. */
#include <stdio.h>

#include "features/admin/admin_private.h"
#include "model/schema/schema.h"
#include "ring/members.h"

/* Returns true if only the lost members may have a write that a majority of `replicas` has
 * acknowledged. If `dc` is not NULL, only the replicas in that data centre count. */
static bool loses_quorum(const struct admini_snapshot *cluster, const struct ring_set *replicas,
                         const struct base_slice *dc, const struct base_uuid *lost,
                         size_t lost_count)
{
    unsigned count = 0, intact = 0;
    bool has_loss = false;
    for (unsigned i = 0; i < replicas->count; i++) {
        const struct admini_member *m =
            &cluster->members[cluster->ring_to_sorted[replicas->members[i]]];
        if (dc && !base_slice_equal(m->dc, *dc))
            continue;
        count++;
        if (base_uuids_contain(lost, lost_count, m->host_id))
            has_loss = true;
        else
            intact += !(m->info.degraded & BASE_DEGRADED_INCOMPLETE);
    }
    return has_loss && intact <= ring_set_max_stale(replicas, count);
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
struct admini_loss admini_estimate_loss(const struct admini_snapshot *cluster,
                                        const struct model_keyspace *keyspace,
                                        const struct base_uuid *lost, size_t lost_count)
{
    static const struct base_uuid no_host;
    struct ring_state *ring = cluster->ring;
    struct admini_loss loss = {0};
    struct ring_placement *placement;
    int64_t after = INT64_MIN;
    if (base_slice_equal(model_options_get(&keyspace->replication, "class"),
                         BASE_SLICE_LIT("LocalStrategy")) ||
        ring_placement_new(ring, keyspace->name, &keyspace->replication, no_host, &placement,
                           NULL) != BASE_OK)
        return loss;

    bool counts_losses = true;
    for (const struct ring_member *m = ring->members; m < ring->members + ring->member_count; m++)
        counts_losses &= m->version >= repl_features[REPL_FEATURE_LOSS_COUNTS].version || m->gone ||
                         base_uuids_contain(lost, lost_count, m->host_id);

    for (size_t i = 0; i < placement->range_count; i++) {
        const struct ring_range *range = &placement->ranges[i];
        unsigned lost_replicas = 0, replica_count = range->read.count;
        for (unsigned k = 0; k < replica_count; k++)
            lost_replicas +=
                base_uuids_contain(lost, lost_count, ring->members[range->read.members[k]].host_id);

        /* A range is lost if all of its replicas are. */
        if (replica_count && lost_replicas == replica_count)
            loss.share += ((double)range->upto - (double)after) / 18446744073709551616.0;
        after = range->upto;

        if (lost_replicas == replica_count)
            continue;
        loss.one |= lost_replicas >= 1;
        loss.two |= lost_replicas >= 2;
        loss.three |= lost_replicas >= 3;
        loss.quorum |= loses_quorum(cluster, &range->read, NULL, lost, lost_count);
        for (unsigned k = 0; k < replica_count; k++)
            loss.local_quorum |= loses_quorum(
                cluster, &range->read, &ring->members[range->read.members[k]].dc, lost, lost_count);

        const bool has_pending = range->write.count > replica_count;
        loss.needs_repair |=
            lost_replicas &&
            (counts_losses ? has_pending && (loss.quorum || loss.local_quorum)
                           : replica_count - lost_replicas + 1 < placement->rf_total);
    }

    ring_placement_release(placement);
    return loss;
}
