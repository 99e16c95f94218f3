/* Automatic membership maintenance, which any NORMAL member performs. The voters are the members
 * that decide the entries of the metadata log.
 *
 * - It removes a dead joining node, so that the node does not block its token ranges. The node may
 *   come back and join again.
 * - It replaces a voter that stays down with a live member, before the voters lose their majority.
 * - It spreads the voters over data centres and racks, including those that were added later. */
#include "base/clock.h"
#include "base/log.h"
#include "model/schema/tombstone_gc.h"
#include "replication/gossip/gossip.h"
#include "replication/metadata/join_private.h"

#define JOIN_CHECK_INTERVAL_NS UINT64_C(4000000000)
#define JOINING_DEAD_NS UINT64_C(30000000000)
/* is added for each byte that the node has: an eighth of its time at the default streaming rate */
#define JOINING_DEAD_NS_PER_BYTE 5u
/* replaces JOINING_DEAD_NS if the node blocks writes at every consistency level */
#define BLOCKING_DEAD_NS UINT64_C(2000000000)
#define VOTER_CHECK_INTERVAL_NS UINT64_C(60000000000) /* interval between checks of the voters */
#define VOTER_DEAD_NS UINT64_C(600000000000)

/* Returns the first JOINING member that is down, or zero. Members marked `excluded` are ignored.
 * They are not new nodes: they were down when the others repaired without them, and are JOINING
 * because they must stream their rows again. They may stay down for a long time. */
static struct base_uuid find_dead_joining_node(const struct repl *repl)
{
    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct ring_member *m = &repl->ring->members[i];
        if (m->state == RING_MEMBER_JOINING && !m->excluded && !repl_is_alive(repl, m->host_id))
            return m->host_id;
    }
    return (struct base_uuid){{0}};
}

/* Returns true if the member is the only future replica of a pending range. While it is down, no
 * write to that range can succeed at any consistency level. */
static bool blocks_all_writes(const struct ring_state *ring, struct base_uuid host_id)
{
    const int member = ring_member_find(ring, host_id);
    for (size_t g = 0; g < ring->moves_count; g++)
        for (size_t i = 0; i < ring->moves[g].count; i++) {
            const struct ring_set *to = &ring->moves[g].moves[i].to;
            if (to->count == 1 && to->members[0] == member)
                return true;
        }
    return false;
}

/* Returns true if `set` lacks a live majority in one of its data centres. */
static bool lacks_local_quorum(const struct repl *repl, const struct ring_set *set)
{
    const struct ring_member *members = repl->ring->members;
    for (uint16_t i = 0; i < set->count; i++) {
        int surplus = 0;
        for (uint16_t k = 0; k < set->count; k++)
            if (base_slice_equal(members[set->members[k]].dc, members[set->members[i]].dc))
                surplus += repl_is_alive(repl, members[set->members[k]].host_id) ? 1 : -1;
        if (surplus <= 0)
            return true;
    }
    return false;
}

/* Returns how long a joining node may be down. Its removal discards all that it has streamed, so a
 * large one gets time for a reboot, unless the clients' writes fail in the meantime. It must not
 * miss a deletion whose tombstone is purged without a repair, because it would keep the row. */
static uint64_t get_grace_period_ns(const struct repl *repl, struct base_uuid host_id)
{
    const struct ring_state *ring = repl->ring;
    if (blocks_all_writes(ring, host_id))
        return BLOCKING_DEAD_NS;

    uint64_t wait_ns = repli_gossip_get(repl, host_id).load_bytes * JOINING_DEAD_NS_PER_BYTE;
    for (size_t k = 0; k < repl->schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &repl->schema->keyspaces[k];
        const struct base_slice name = keyspace->name;
        const struct ring_moves *moves = ring_find_keyspace_moves(ring, name);
        for (size_t i = 0; moves && !model_keyspace_is_diagnostic(name) && i < moves->count; i++)
            if (lacks_local_quorum(repl, &moves->moves[i].to))
                return JOINING_DEAD_NS;

        for (size_t i = 0;
             moves && !model_keyspace_is_diagnostic(name) && i < keyspace->table_count; i++) {
            const struct model_table_options *options = &keyspace->tables[i]->options;
            const uint64_t half_grace_ns = (uint64_t)model_gc_get_grace_s(options) * 500000000;
            if (model_gc_get_repair_limit_s(options, 0) == INT64_MAX && half_grace_ns < wait_ns)
                wait_ns = half_grace_ns;
        }
    }
    return JOINING_DEAD_NS + wait_ns;
}

/* Proposes the removal of the first dead joining node once it has been down for long enough. */
static void remove_dead_joining_node(struct repl *repl)
{
    struct repli_join *j = repl->join;
    struct base_uuid dead = find_dead_joining_node(repl);
    uint64_t now = repli_now(repl);
    if (!base_uuid_equal(dead, j->dead_joining_id))
        j->dead_since_ns = now;
    j->dead_joining_id = dead;
    if (model_uuid_is_zero(dead) || j->topology.pending ||
        now - j->dead_since_ns < get_grace_period_ns(repl, dead))
        return;
    base_logf(repl->ports.log, BASE_LOG_WARN,
              "cluster: removing host %s, which failed to finish joining",
              base_uuid_text(dead).text);
    repli_join_propose(repl, &(struct ring_change){.kind = RING_CHANGE_LEAVE, .host_id = dead});
}

/* Voters. */

static bool is_long_dead(const struct repl *repl, const struct ring_member *m)
{
    if (repl_is_alive(repl, m->host_id))
        return false;
    const struct repl_peer_info info = repli_gossip_get(repl, m->host_id);
    return info.down_since_ns && repli_now(repl) - info.down_since_ns > VOTER_DEAD_NS;
}

/* Returns the live non-voter closest to `dead` by data centre and rack, so that the voters stay
 * spread, or NULL if there is none. */
static const struct ring_member *find_replacement_voter(const struct repl *repl,
                                                        const struct ring_member *dead)
{
    const struct ring_member *best = NULL;
    unsigned best_score = 0;
    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct ring_member *m = &repl->ring->members[i];
        bool dc = base_slice_equal(m->dc, dead->dc);
        unsigned score = 1u + 2u * dc + (dc && base_slice_equal(m->rack, dead->rack));
        if (m->voter || m->state != RING_MEMBER_NORMAL || !repl_is_alive(repl, m->host_id) ||
            score <= best_score)
            continue;
        best = m;
        best_score = score;
    }
    return best;
}

/* Returns a score of how many voters share the data centre and the rack of `of`, not counting `of`
 * and `without`. The data centre outweighs the rack. */
static unsigned score_nearby_voters(const struct ring_state *ring, const struct ring_member *of,
                                    const struct ring_member *without)
{
    unsigned n = 0;
    for (size_t i = 0; i < ring->member_count; i++) {
        const struct ring_member *m = &ring->members[i];
        if (m->voter && m != of && m != without && base_slice_equal(m->dc, of->dc))
            n += (RING_VOTERS_MAX + 1) + base_slice_equal(m->rack, of->rack);
    }
    return n;
}

/* Moves one vote to a live non-voter that has fewer voters nearby than the current voter has. Each
 * move reduces the total score, so the process terminates. */
static void spread_voters(struct repl *repl)
{
    const struct ring_state *ring = repl->ring;
    const struct ring_member *from = NULL, *to = NULL;
    unsigned gain = 0;

    for (size_t v = 0; v < ring->member_count; v++)
        for (size_t i = 0; ring->members[v].voter && i < ring->member_count; i++) {
            const struct ring_member *voter = &ring->members[v], *m = &ring->members[i];
            if (m->voter || m->state != RING_MEMBER_NORMAL || !repl_is_alive(repl, m->host_id))
                continue;
            unsigned now = score_nearby_voters(ring, voter, NULL),
                     new_score = score_nearby_voters(ring, m, voter);
            if (now <= new_score + gain)
                continue;
            gain = now - new_score;
            from = voter;
            to = m;
        }

    if (!from || repl->join->topology.pending)
        return;

    base_logf(repl->ports.log, BASE_LOG_INFO,
              "cluster: %.*s replaces %.*s as a metadata voter to spread the voters more evenly",
              BASE_SLICE_ARG(to->address), BASE_SLICE_ARG(from->address));
    repli_join_propose(repl, &(struct ring_change){.kind = RING_CHANGE_VOTER,
                                                   .host_id = to->host_id,
                                                   .other = from->host_id});
}

/* Proposes at most one voter change: the replacement of a voter that has long been down, or else a
 * move that spreads the voters more evenly. */
static void maintain_voters(struct repl *repl)
{
    for (size_t i = 0; i < repl->ring->member_count && !repl->join->topology.pending; i++) {
        const struct ring_member *m = &repl->ring->members[i], *other;
        if (!m->voter || !is_long_dead(repl, m) || !(other = find_replacement_voter(repl, m)))
            continue;
        base_logf(repl->ports.log, BASE_LOG_INFO,
                  "cluster: %.*s is still down; %.*s replaces it as a metadata voter",
                  BASE_SLICE_ARG(m->address), BASE_SLICE_ARG(other->address));
        repli_join_propose(repl, &(struct ring_change){.kind = RING_CHANGE_VOTER,
                                                       .host_id = other->host_id,
                                                       .other = m->host_id});
    }
    spread_voters(repl);
}

/* Scheduling. */

static void monitor_fired(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    remove_dead_joining_node(repl);
    maintain_voters(repl);
    repli_join_schedule_monitor(repl);
}

void repli_join_schedule_monitor(struct repl *repl)
{
    struct repli_timer *timer = &repl->join->monitor_timer;
    const struct ring_state *ring = repl->ring;
    int self = repli_self_index(repl);
    bool joins = false,
         is_due_soon = repli_timer_is_armed(timer) &&
                       timer->entry.due_ns <= repli_now(repl) + 2 * JOIN_CHECK_INTERVAL_NS;

    for (size_t i = 0; i < ring->member_count; i++)
        joins |= ring->members[i].state == RING_MEMBER_JOINING && !ring->members[i].excluded;

    timer->fired = monitor_fired;
    if (!joins) /* a node that joins again gets a new grace period */
        repl->join->dead_joining_id = (struct base_uuid){{0}};

    if (self < 0 || ring->members[self].state != RING_MEMBER_NORMAL ||
        (!joins && ring_voter_count(ring) == ring->member_count)) {
        repli_timer_disarm(repl, timer);
    } else if (!repli_timer_is_armed(timer) || (joins && !is_due_soon)) {
        uint64_t interval_ns = joins ? JOIN_CHECK_INTERVAL_NS : VOTER_CHECK_INTERVAL_NS;
        repli_timer_arm_after(repl, timer,
                              interval_ns / 2 + base_random_u64(repl->ports.random) % interval_ns);
    }
}
