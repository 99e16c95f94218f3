/* The leases that a leader grants to readers. Each is a part of the leader's own lease. */
#include <inttypes.h>

#include "replication/leader/leader_private.h"
#include "replication/replication.h"

/* A transaction that lasts longer than this renews its turn, and readers get leases again. */
#define QUIET_NS (50 * REPLI_LEADER_MS)
/* A client that delays a write by d gets a penalty of d * d / PENALTY_SCALE_NS, which is 20 s for a
 * whole lease. It gets no leases while its penalties exceed the allowance. That covers one such
 * delay, so that the death of one process costs the rest of its role nothing. The delay of a long
 * lease counts as the same fraction of a usual one. */
#define PENALTY_SCALE_NS (2 * REPLI_LEADER_MS)
#define PENALTY_ALLOWED_NS (21000 * REPLI_LEADER_MS)

/* A reader has a lease without gaps if that lasts for four round trips: one in which the leader
 * obtains it, one until it has the next, and two in which the reader asks for that and hears of it.
 * The rest is a margin. */
#define LEASE_TRIPS 5u
#define LEASE_SLACK_NS (100 * REPLI_LEADER_MS)

static const struct repli_state_rule states[] = {
    [REPLI_LEASE_GRANTED] = {"granted", 1u << REPLI_LEASE_RECALLED | 1u << REPLI_LEASE_ENDED},
    [REPLI_LEASE_RECALLED] = {"recalled", 1u << REPLI_LEASE_ENDED},
    [REPLI_LEASE_ENDED] = {"ended", 0},
};

static void set_state(struct repli_leader *leader, struct repli_lease *lease,
                      enum repli_lease_state to)
{
    BASE_ASSERT(states[lease->state].next & 1u << to);
    REPLI_LEADER_LOG(leader, BASE_LOG_TRACE, "read lease of client %" PRIx64 ": %s -> %s",
                     lease->client, states[lease->state].name, states[to].name);
    lease->state = to;
}

void repli_leader_choose_lease(struct repli_leader *leader)
{
    const uint64_t reach_ns = leader->now_ns < leader->reach_until_ns ? leader->reach_ns : 0;
    const uint64_t trip_ns =
        reach_ns > leader->standing->round_ns ? reach_ns : leader->standing->round_ns;
    uint64_t ns = LEASE_TRIPS * (trip_ns - trip_ns % REPLI_LEADER_MS) + LEASE_SLACK_NS;

    if (ns <= MODEL_DB_LEASE_NS || !repl_has_feature(leader->repl, REPL_FEATURE_FORWARDING))
        ns = MODEL_DB_LEASE_NS;
    else if (ns > model_db_get_longest_lease_ns(leader->repl->has_several_dcs))
        ns = model_db_get_longest_lease_ns(leader->repl->has_several_dcs);
    leader->standing->lease_ns = ns;
}

void repli_leader_note_reader(struct repli_leader *leader, struct repli_leader_request *r)
{
    const uint64_t trip_ns =
        r->body.waited_ns < MODEL_DB_LEASE_NS_MAX ? r->body.waited_ns : MODEL_DB_LEASE_NS_MAX;
    if ((r->body.kind != MODEL_DB_READ && r->body.kind != MODEL_DB_WATCH) || !r->body.lease ||
        (leader->now_ns < leader->reach_until_ns && trip_ns < leader->reach_ns / 4 * 3))
        return;

    const uint64_t previous_ns = leader->standing->lease_ns;
    leader->reach_ns = trip_ns;
    leader->reach_until_ns = leader->now_ns + MODEL_DB_LEASE_NS_MAX;
    repli_leader_choose_lease(leader);

    /* The present lease is too short for this reader, so its reply waits for the next round. */
    r->body.distrusts_clock |= leader->standing->lease_ns > 2 * previous_ns;
}

struct repli_lease *repli_leader_find_lease(struct repli_leader *leader, uint64_t id)
{
    for (size_t i = 0; id && i < leader->lease_count; i++)
        if (leader->leases[i].id == id)
            return &leader->leases[i];
    return NULL;
}

static struct repli_penalty *get_penalty(struct repli_leader *leader, uint64_t client)
{
    return &leader->penalties[client % BASE_COUNT(leader->penalties)];
}

static bool has_room(const struct repli_leader *leader, uint64_t client)
{
    size_t count = 0;
    for (size_t i = 0; i < leader->lease_count; i++)
        count += leader->leases[i].client == client && leader->leases[i].state != REPLI_LEASE_ENDED;
    return count < REPLI_LEADER_SHARE_MAX && leader->lease_count < REPLI_LEADER_CLIENTS_MAX;
}

bool repli_leader_has_readers(const struct repli_leader *leader)
{
    for (size_t i = 0; i < leader->lease_count; i++)
        if (leader->leases[i].state != REPLI_LEASE_ENDED)
            return true;
    return false;
}

uint64_t repli_leader_grant(struct repli_leader *leader, const struct repli_leader_request *r)
{
    const uint64_t until_ns = leader->standing->lease_until_ns, client = r->call->client;
    const bool is_for_holder = r->body.kind == MODEL_DB_SWAP;
    if (!r->body.lease || leader->standing->is_broken ||
        r->call->epoch < repl_epoch(leader->repl) || until_ns <= leader->now_ns ||
        leader->blocked_ns ||
        (is_for_holder ? leader->holder == REPLI_HOLDER_ACTIVE
                       : leader->now_ns < leader->quiet_until_ns) ||
        get_penalty(leader, client)->until_ns > leader->now_ns + PENALTY_ALLOWED_NS)
        return 0;

    /* A duplicate READ may have renewed the lease for a commit that its holder has not seen. */
    if (r->body.kind == MODEL_DB_WATCH && r->body.after != leader->state.tip.commit_id)
        return 0;

    struct repli_lease *lease = repli_leader_find_lease(leader, r->body.lease);
    if (!lease) {
        if (r->body.kind == MODEL_DB_WATCH || !has_room(leader, client) ||
            base_array_reserve((void **)&leader->leases, &leader->lease_capacity,
                               leader->lease_count + 1, sizeof *leader->leases) != BASE_OK)
            return 0;
        lease = &leader->leases[leader->lease_count++];
        *lease = (struct repli_lease){r->body.lease, client, .length_ns = MODEL_DB_LEASE_NS};
    }
    if (lease->state != REPLI_LEASE_GRANTED)
        return 0;

    /* Safeguard NO_NESTED_LEASE: A reader's lease ends no later than the leader's (invariant 2). A
     * lease is recalled before its ballot is released, so it can only grow. */
    BASE_ASSERT(repli_standing_has_ballot(leader->standing->phase) && lease->until_ns <= until_ns);
    lease->until_ns = until_ns;
    if (lease->length_ns < until_ns - leader->now_ns)
        lease->length_ns = until_ns - leader->now_ns;
    return until_ns - r->arrived_ns;
}

/* A lease that has ended stays until it expires, so that a late request cannot revive it. Leases
 * that delay the same write cost their client only the longest of these delays. */
static void end_lease(struct repli_leader *leader, struct repli_lease *lease)
{
    if (lease->state == REPLI_LEASE_ENDED)
        return;

    struct repli_penalty *penalty = get_penalty(leader, lease->client);
    if (leader->blocked_ns) {
        if (penalty->blocked_ns != leader->blocked_ns &&
            leader->now_ns >= leader->blocked_ns + lease->length_ns / 2)
            REPLI_LEADER_LOG(leader, BASE_LOG_INFO, "a recalled lease has delayed a write by %u ms",
                             (unsigned)((leader->now_ns - leader->blocked_ns) / REPLI_LEADER_MS));
        if (penalty->blocked_ns != leader->blocked_ns)
            penalty->earlier_ns =
                penalty->until_ns > leader->now_ns ? penalty->until_ns : leader->now_ns;
        penalty->blocked_ns = leader->blocked_ns;

        const uint64_t end_ns = lease->until_ns < leader->now_ns ? lease->until_ns : leader->now_ns;
        const uint64_t delay_ns = (end_ns > leader->blocked_ns ? end_ns - leader->blocked_ns : 0) *
                                  MODEL_DB_LEASE_NS / lease->length_ns;
        penalty->until_ns = penalty->earlier_ns + delay_ns * delay_ns / PENALTY_SCALE_NS;
    }
    set_state(leader, lease, REPLI_LEASE_ENDED);
}

void repli_leader_end_lease(struct repli_leader *leader, uint64_t id)
{
    struct repli_lease *lease = repli_leader_find_lease(leader, id);
    if (lease)
        end_lease(leader, lease);
}

void repli_leader_expire_leases(struct repli_leader *leader)
{
    for (size_t i = leader->lease_count; i-- > 0;) {
        if (leader->leases[i].until_ns <= leader->now_ns) {
            end_lease(leader, &leader->leases[i]);
            leader->leases[i] = leader->leases[--leader->lease_count];
        }
    }

    /* The write that was waiting may have given up. */
    if (!repli_leader_has_readers(leader))
        leader->blocked_ns = 0;
}

bool repli_leader_recall(struct repli_leader *leader, bool blocks)
{
    bool is_clear = true;
    size_t count = 0;
    leader->quiet_until_ns = leader->now_ns + QUIET_NS;
    for (struct repli_lease *lease = leader->leases; lease < leader->leases + leader->lease_count;
         lease++) {
        count += lease->state == REPLI_LEASE_GRANTED;
        if (lease->state == REPLI_LEASE_GRANTED)
            set_state(leader, lease, REPLI_LEASE_RECALLED);
        if (lease->state == REPLI_LEASE_RECALLED) {
            is_clear = false;
            repli_leader_wake_at(leader, lease->until_ns);
        }
    }

    leader->repl->stats.leases_recalled += count;
    if (count)
        REPLI_LEADER_LOG(leader, BASE_LOG_DEBUG, "recalled %zu read leases", count);

    if (is_clear)
        leader->blocked_ns = 0;
    else if (blocks && !leader->blocked_ns)
        leader->blocked_ns = leader->now_ns;
    return is_clear;
}
