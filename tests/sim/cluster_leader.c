/* Finds leaders for the faults, and plants the canaries that no port can. Each of those erases
 * what a leader or an acceptor must remember. */
#include "replication/leader/leader_private.h"
#include "replication/paxos/paxos_private.h"
#include "ring/members.h"
#include "tests/sim/cluster_world.h"

struct cluster_node *cluster_find_leader(struct cluster_world *w)
{
    for (struct cluster_node *node = w->nodes; node < w->nodes + w->options.nodes; node++) {
        const struct repli_leader *leader =
            cluster_node_is_up(node) ? LIST_FIRST(&node->repl->leaders->all) : NULL;
        if (leader && leader->standing->phase > REPLI_STANDING_ACQUIRING)
            return node;
    }
    return NULL;
}

bool cluster_awaits_skipped_lease(struct cluster_world *w)
{
    for (struct cluster_node *node = w->nodes; node < w->nodes + w->options.nodes; node++) {
        const struct repl *repl = cluster_node_is_up(node) ? node->repl : NULL;
        if (repl && !repl->has_several_dcs && repl->ring->former_member_count &&
            repl->stats.metadata_checkpoints &&
            repl->paxos->unknown_leases_until_ns > repli_now(repl) + 2 * MODEL_DB_LEASE_NS)
            return true;
    }
    return false;
}

static void spoil_leader(struct repli_leader *leader, enum cluster_canary canary)
{
    for (size_t i = 0; canary == CLUSTER_CANARY_UNRECALLED && i < leader->lease_count; i++)
        if (leader->leases[i].state == REPLI_LEASE_RECALLED)
            leader->leases[i].state = REPLI_LEASE_ENDED;
    for (size_t i = 0; canary == CLUSTER_CANARY_UNREPEATED && i < BASE_COUNT(leader->rows); i++)
        leader->rows[i].ballot = 0;
    if (canary == CLUSTER_CANARY_OUTBID && leader->table &&
        leader->standing->phase > REPLI_STANDING_ACQUIRING)
        leader->standing->is_broken = false;
}

void cluster_spoil_leader(struct cluster_node *node, const struct repl_inbound *in)
{
    const enum cluster_canary canary = node->world->options.canary;
    struct repl *repl = node->repl;
    if (!cluster_is_leader_canary(canary) || node->coordinator_only)
        return;

    struct repli_leader *leader;
    LIST_FOREACH (leader, &repl->leaders->all, link)
        spoil_leader(leader, canary);
    if (canary == CLUSTER_CANARY_LEASE_FORGOTTEN)
        repl->paxos->unknown_leases_until_ns = 0;

    const bool is_standing = in && (in->message.verb == REPL_VERB_PAXOS_CHAIN ||
                                    in->message.verb == REPL_VERB_PAXOS_RENEW);
    BASE_HASH_FOREACH (struct repli_instance, i, &repl->paxos->instances, by_key) {
        if (canary == CLUSTER_CANARY_UNKEPT)
            i->lease.end_ns = 0;
        if (canary == CLUSTER_CANARY_SHORTENED &&
            i->lease.end_ns > repli_now(repl) + MODEL_DB_LEASE_NS)
            i->lease.end_ns = repli_now(repl) + MODEL_DB_LEASE_NS;
        if (canary == CLUSTER_CANARY_OUTBID && is_standing) {
            i->promised = i->accepted; /* anything less would only fail an assertion */
            i->done = 0;
        }
    }
}
