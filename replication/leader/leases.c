/* The leases that a leader grants to readers. Each is a part of the leader's own lease. */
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

void repli_leader_choose_lease(struct repli_leader *k)
{
    const uint64_t reach_ns = k->now_ns < k->reach_until_ns ? k->reach_ns : 0;
    const uint64_t trip_ns = reach_ns > k->standing->round_ns ? reach_ns : k->standing->round_ns;
    uint64_t ns = LEASE_TRIPS * (trip_ns - trip_ns % REPLI_LEADER_MS) + LEASE_SLACK_NS;

    if (ns <= MODEL_DB_LEASE_NS || !repl_has_feature(k->repl, REPL_FEATURE_FORWARDING))
        ns = MODEL_DB_LEASE_NS;
    else if (ns > model_db_get_longest_lease_ns(k->repl->has_several_dcs))
        ns = model_db_get_longest_lease_ns(k->repl->has_several_dcs);
    k->standing->lease_ns = ns;
}

void repli_leader_note_reader(struct repli_leader *k, struct repli_leader_request *r)
{
    const uint64_t trip_ns =
        r->body.waited_ns < MODEL_DB_LEASE_NS_MAX ? r->body.waited_ns : MODEL_DB_LEASE_NS_MAX;
    if (r->body.kind > MODEL_DB_WATCH || !r->body.lease ||
        (k->now_ns < k->reach_until_ns && trip_ns < k->reach_ns / 4 * 3))
        return;

    const uint64_t previous_ns = k->standing->lease_ns;
    k->reach_ns = trip_ns;
    k->reach_until_ns = k->now_ns + MODEL_DB_LEASE_NS_MAX;
    repli_leader_choose_lease(k);

    /* The present lease is too short for this reader, so its reply waits for the next round. */
    r->body.distrusts_clock |= k->standing->lease_ns > 2 * previous_ns;
}

struct repli_lease *repli_leader_find_lease(struct repli_leader *k, uint64_t id)
{
    for (size_t i = 0; id && i < k->lease_count; i++)
        if (k->leases[i].id == id)
            return &k->leases[i];
    return NULL;
}

static struct repli_penalty *get_penalty(struct repli_leader *k, uint64_t client)
{
    return &k->penalties[client % BASE_COUNT(k->penalties)];
}

static bool has_room(const struct repli_leader *k, uint64_t client)
{
    size_t count = 0;
    for (size_t i = 0; i < k->lease_count; i++)
        count += k->leases[i].client == client && !k->leases[i].has_ended;
    return count < REPLI_LEADER_SHARE_MAX && k->lease_count < REPLI_LEADER_CLIENTS_MAX;
}

bool repli_leader_has_readers(const struct repli_leader *k)
{
    for (size_t i = 0; i < k->lease_count; i++)
        if (!k->leases[i].has_ended)
            return true;
    return false;
}

uint64_t repli_leader_grant(struct repli_leader *k, const struct repli_leader_request *r)
{
    const uint64_t until_ns = k->standing->lease_until_ns, client = r->call->client;
    const bool is_for_holder = r->body.kind == MODEL_DB_SWAP;
    if (!r->body.lease || k->standing->is_broken || r->call->epoch < repl_epoch(k->repl) ||
        until_ns <= k->now_ns || k->blocked_ns ||
        (is_for_holder ? !k->idle_until_ns : k->now_ns < k->quiet_until_ns) ||
        get_penalty(k, client)->until_ns > k->now_ns + PENALTY_ALLOWED_NS)
        return 0;

    /* A duplicate READ may have renewed the lease for a commit that its holder has not seen. */
    if (r->body.kind == MODEL_DB_WATCH && r->body.after != k->state.tip.commit_id)
        return 0;

    struct repli_lease *lease = repli_leader_find_lease(k, r->body.lease);
    if (!lease) {
        if (r->body.kind == MODEL_DB_WATCH || !has_room(k, client) ||
            base_array_reserve((void **)&k->leases, &k->lease_capacity, k->lease_count + 1,
                               sizeof *k->leases) != BASE_OK)
            return 0;
        lease = &k->leases[k->lease_count++];
        *lease = (struct repli_lease){r->body.lease, client, .length_ns = MODEL_DB_LEASE_NS};
    }
    if (lease->is_recalled)
        return 0;

    BASE_ASSERT(k->standing->phase > REPLI_STANDING_ACQUIRING); /* invariant 2 */
    lease->until_ns = until_ns;
    if (lease->length_ns < until_ns - k->now_ns)
        lease->length_ns = until_ns - k->now_ns;
    return until_ns - r->arrived_ns;
}

/* A lease that has ended stays until it expires, so that a late request cannot revive it. Leases
 * that delay the same write cost their client only the longest of these delays. */
static void end_lease(struct repli_leader *k, struct repli_lease *lease)
{
    struct repli_penalty *penalty = get_penalty(k, lease->client);
    if (k->blocked_ns && !lease->has_ended) {
        if (penalty->blocked_ns != k->blocked_ns &&
            k->now_ns >= k->blocked_ns + lease->length_ns / 2)
            REPLI_LEADER_LOG(k, BASE_LOG_INFO, "a recalled lease has delayed a write by %u ms",
                             (unsigned)((k->now_ns - k->blocked_ns) / REPLI_LEADER_MS));
        if (penalty->blocked_ns != k->blocked_ns)
            penalty->earlier_ns = penalty->until_ns > k->now_ns ? penalty->until_ns : k->now_ns;
        penalty->blocked_ns = k->blocked_ns;

        const uint64_t end_ns = lease->until_ns < k->now_ns ? lease->until_ns : k->now_ns;
        const uint64_t delay_ns = (end_ns > k->blocked_ns ? end_ns - k->blocked_ns : 0) *
                                  MODEL_DB_LEASE_NS / lease->length_ns;
        penalty->until_ns = penalty->earlier_ns + delay_ns * delay_ns / PENALTY_SCALE_NS;
    }
    lease->is_recalled = lease->has_ended = true;
}

void repli_leader_end_lease(struct repli_leader *k, uint64_t id)
{
    struct repli_lease *lease = repli_leader_find_lease(k, id);
    if (lease)
        end_lease(k, lease);
}

void repli_leader_expire_leases(struct repli_leader *k)
{
    for (size_t i = k->lease_count; i-- > 0;) {
        if (k->leases[i].until_ns <= k->now_ns) {
            end_lease(k, &k->leases[i]);
            k->leases[i] = k->leases[--k->lease_count];
        }
    }

    /* The write that was waiting may have given up. */
    if (!repli_leader_has_readers(k))
        k->blocked_ns = 0;
}

bool repli_leader_recall(struct repli_leader *k, bool blocks)
{
    bool is_clear = true;
    size_t count = 0;
    k->quiet_until_ns = k->now_ns + QUIET_NS;
    for (struct repli_lease *lease = k->leases; lease < k->leases + k->lease_count; lease++) {
        count += !lease->is_recalled;
        lease->is_recalled = true;
        if (!lease->has_ended) {
            is_clear = false;
            repli_leader_wake_at(k, lease->until_ns);
        }
    }

    k->repl->stats.leases_recalled += count;
    if (count)
        REPLI_LEADER_LOG(k, BASE_LOG_DEBUG, "recalled %zu read leases", count);

    if (is_clear)
        k->blocked_ns = 0;
    else if (blocks && !k->blocked_ns)
        k->blocked_ns = k->now_ns;
    return is_clear;
}
