/* The choice of the data centre in which the leader runs
 * (docs/design/ordinary-tables.md#several-data-centres). It follows the commits, and otherwise
 * stays where it is. These rules only route requests. */
#include <inttypes.h>

#include "replication/leader/leader_private.h"
#include "replication/replication.h"
#include "ring/members.h"

enum { MOVE_COMMITS = 8 };                    /* in a row, from one other data centre */
#define FOLLOWING_NS (5000 * REPLI_LEADER_MS) /* for which readers go to an idle leader */

/* Returns how many commits in a row, including one of `home`, have come from its data centre. */
static unsigned count_distant_commits(const struct repli_leader *leader, int home)
{
    const struct ring_member *members = leader->repl->ring->members;
    if (home < 0)
        return 0;

    const int previous = ring_member_find(leader->repl->ring, leader->writers_home);
    const bool continues =
        previous >= 0 && base_slice_equal(members[previous].dc, members[home].dc);
    return continues ? leader->distant_commit_count + 1 : 1;
}

bool repli_leader_would_move(struct repli_leader *leader, const struct repli_leader_request *r)
{
    return count_distant_commits(leader, repli_leader_find_distant_home(leader, r)) >= MOVE_COMMITS;
}

void repli_leader_note_commit(struct repli_leader *leader, const struct repli_leader_request *r)
{
    const int home = repli_leader_find_distant_home(leader, r);
    leader->distant_commit_count = count_distant_commits(leader, home);
    if (home >= 0)
        leader->writers_home = leader->repl->ring->members[home].host_id;
    if (leader->distant_commit_count < MOVE_COMMITS)
        return;

    /* The successor acquires the ballot for the first request that this node forwards to it. */
    REPLI_LEADER_LOG(
        leader, BASE_LOG_INFO, "the leader moves to its writers at %.*s after commit %" PRIu64,
        BASE_SLICE_ARG(leader->repl->ring->members[home].address), leader->state.tip.sequence);
    leader->distant_commit_count = 0;
    leader->has_ceded = true;
    repli_standing_break(leader->standing, "the leader moves to its writers");
    leader->standing->successor = leader->writers_home;
    leader->standing->successor_seen_ns = leader->now_ns;
}

/* Returns for how long after its last sign the successor gets this request. Readers follow it for
 * longer than writers, so that they do not take the ballot away between two writes. With several
 * data centres, an acquisition is so slow that it is only the last resort of a request. */
static uint64_t get_following_ns(const struct repli_leader *leader,
                                 const struct repli_leader_request *r)
{
    const struct base_uuid successor = leader->standing->successor;
    if (leader->repl->has_several_dcs)
        return r->hops < REPLI_LEADER_HOPS_MAX && repl_is_alive(leader->repl, successor)
                   ? REPLI_STANDING_IDLE_NS
                   : 0;
    return repli_leader_is_read(r) ? FOLLOWING_NS : MODEL_DB_LEASE_NS;
}

int repli_leader_find_preferred(struct repli_leader *leader, const struct repli_leader_request *r)
{
    const struct repli_standing *standing = leader->standing;
    if (leader->now_ns < standing->successor_seen_ns + get_following_ns(leader, r))
        return ring_member_find(leader->repl->ring, standing->successor);

    /* A database that has been idle gets its next leader where its client is. */
    return !leader->has_led && r->hops == 1 ? repli_leader_find_distant_home(leader, r) : -1;
}
