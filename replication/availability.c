/* Predicts whether a write would be rejected as unavailable, by the same rules as the write
 * coordinator and the Paxos proposer, but without sending anything to replicas. */
#include "base/consistency.h"
#include "replication/core/advice.h"
#include "replication/core/core.h"
#include "replication/metadata/metadata.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

static bool are_all_members_alive(const struct repl *repl)
{
    for (size_t i = 0; i < repl->ring->member_count; i++)
        if (!repl_is_alive(repl, repl->ring->members[i].host_id))
            return false;
    return true;
}

/* Returns whether every token range of `placement` has enough live replicas for a write that must
 * meet `need`. The caller has already found that one range has. */
static bool are_all_ranges_available(const struct repl *repl, const struct repli_requirement *need,
                                     const struct ring_placement *placement)
{
    struct repl_outcome ignored;
    if (are_all_members_alive(repl))
        return true; /* every range has as many live replicas as the one that passed the check */
    for (size_t i = 0; i < placement->range_count; i++)
        if (repli_check_alive(repl, need, placement, &placement->ranges[i], true, &ignored) !=
            BASE_OK)
            return false;
    return true;
}

/* Returns UNAVAILABLE if too few replicas of the token are alive, and sets `check->all_ranges`. */
static int check_replicas(struct repl *repl, struct repl_availability *check)
{
    const struct ring_placement *placement = repl_placement(repl, check->keyspace);
    const bool is_plain = check->consistency != BASE_CL_SERIAL;
    struct repli_requirement need;
    if (!placement || repli_get_requirement(repl, placement, check->consistency, is_plain, &need,
                                            NULL) != BASE_OK)
        return BASE_OK; /* the write itself reports these errors */
    int rc = repli_check_alive(repl, &need, placement, ring_placement_find(placement, check->token),
                               true, &check->outcome);
    check->all_ranges = rc == BASE_OK && check->check_all_ranges &&
                        are_all_ranges_available(repl, &need, placement);
    return is_plain ? repli_advise_local_level(repl, check->keyspace, NULL, check->consistency, rc,
                                               &check->outcome.err)
                    : rc;
}

/* Returns true while a coordinator-only node is fetching the members' liveness again. Such a node
 * does not gossip, and relies on reports from a member, so replicas that it regards as down may be
 * back. Sets *since_ns to the current time if it is 0. */
bool repl_await_liveness(struct repl *repl, uint64_t *since_ns)
{
    repli_event_begin(repl);
    if (*since_ns == 0)
        *since_ns = repli_now(repl);
    const bool pending = repli_coordinator_only_await_liveness(repl, *since_ns);
    repli_event_end(repl);
    return pending;
}

void repl_check_schema(struct repl *repl, struct repl_schema_check *check)
{
    repli_event_begin(repl);
    check->pending =
        repli_is_coordinator_only(repl)
            ? repli_coordinator_only_await_schema(repl, check->since_ns, check->force,
                                                  &check->recheck_ns)
            : repli_freshness_await_schema(repl, check->since_ns, check->force, &check->recheck_ns);
    check->is_cluster_replaced = repli_coordinator_only_is_cluster_replaced(repl, check->since_ns);
    repli_event_end(repl);
}

void repl_check_available(struct repl *repl, struct repl_availability *check)
{
    bool is_outdated = false;
    repli_event_begin(repl);
    check->all_ranges = false;
    int rc = repli_write_check_allowed(repl, true, &check->outcome.err);
    if (rc == BASE_OK && repli_is_coordinator_only(repl))
        rc = repli_coordinator_only_check_contacts(repl, &is_outdated, &check->outcome.err);
    check->outcome.rc = rc == BASE_OK ? check_replicas(repl, check) : rc;
    check->liveness_pending = (is_outdated || check->outcome.rc == BASE_E_UNAVAILABLE) &&
                              repl_await_liveness(repl, &check->since_ns);
    repli_event_end(repl);
}
