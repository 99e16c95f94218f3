/* Discovery of members that have restarted at other addresses
 * (docs/design/membership.md#node-identity).
 *
 * While a member is down or lags, this node keeps exchanging LOCATE with the seeds, with one live
 * member, and with any node that listens at the recorded address of a missing member. Both sides
 * send their own address and their routes. A route is a member's new address that the metadata log
 * does not record yet (replication/core/addresses.h). Once a majority of the voters reach each
 * other, every member that has moved records its address in the log (join.c).
 *
 * Invariants:
 *  1. A route is learned only for a member that is down, so a copy of a running node's directory
 *     cannot divert that node's traffic.
 *  2. A member's report of its own address replaces any route. A second-hand report must be of a
 *     later generation, that is, a later start of that member.
 *  3. Nothing is sent while all members are up and keep pace with the log, except that a cluster's
 *     only member keeps checking whether its seeds have formed another cluster. */
#include "base/clock.h"
#include "base/log.h"
#include "replication/core/addresses.h"
#include "replication/gossip/gossip.h"
#include "replication/metadata/join_private.h"

#define PROBES_MAX 4 /* recorded addresses that one round tries */
#define CALLS_MAX (2 * (REPLI_SEEDS_MAX + REPL_RESOLVED_SEEDS_MAX))
#define BODY_LEN_MAX ((size_t)1 << 20)
#define TIMEOUT_NS UINT64_C(3000000000)
#define QUICK_ROUNDS 8         /* run four per gossip interval, after a start or a new route */
#define MEMBERS_PER_INTERVAL 8 /* larger clusters have longer rounds, to spare the seeds */

struct repli_locator {
    struct repli_call calls[CALLS_MAX];
    struct repli_timer round;
    unsigned quick_rounds; /* remaining rounds that run at the short interval */
    size_t next_probe;     /* index of the member whose recorded address is considered next */
    uint64_t round_epoch;  /* this node's epoch at the previous round, or 0 during quick rounds */
};

static bool is_missing(const struct repl *repl, const struct ring_member *member)
{
    return !member->gone && !repli_gossip_get(repl, member->host_id).alive;
}

bool repl_needs_seeds(const struct repl *repl)
{
    for (size_t i = 0; !repli_is_coordinator_only(repl) && i < repl->ring->member_count; i++)
        if (is_missing(repl, &repl->ring->members[i]))
            return true;
    return repl->ring->member_count == 0;
}

/* Returns true if a live member still lacks an entry that this node had a round ago. The entry may
 * record this node's new address, without which that member cannot fetch it from here. */
static bool has_lagging_member(const struct repl *repl)
{
    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct repl_peer_info info = repli_gossip_get(repl, repl->ring->members[i].host_id);
        if (info.alive && info.epoch < repl->locator->round_epoch)
            return true;
    }
    return false;
}

static bool is_sole_member_with_seeds(const struct repl *repl)
{
    if (repl->ring->member_count != 1 || repli_self_index(repl) < 0)
        return false;
    for (size_t i = 0; i < repli_seed_count(repl); i++)
        if (!base_slice_equal(repli_seed_address(repl, i), repl->own_address))
            return true;
    return false;
}

static void schedule_round(struct repl *repl)
{
    struct repli_locator *l = repl->locator;
    uint64_t interval = repl->config.gossip_interval_ns;
    if (!l || !repl->started || repl->closing ||
        (repl->ring->member_count < 2 && !is_sole_member_with_seeds(repl)))
        return;
    uint64_t due =
        repli_now(repl) + (l->quick_rounds
                               ? interval / 4
                               : interval * (2 + repl->ring->member_count / MEMBERS_PER_INTERVAL));
    if (!repli_timer_is_armed(&l->round) || due < l->round.entry.due_ns)
        repli_timer_arm(repl, &l->round, due);
}

/* Message bodies. Requests and responses have the same format. */

static void put_route(struct base_buf *body, struct base_uuid host_id, uint32_t generation,
                      struct base_slice address)
{
    base_buf_add(body, host_id.bytes, sizeof host_id.bytes);
    base_buf_add_varint(body, generation);
    base_buf_add_bytes(body, address);
}

/* Appends a LOCATE body: this node's seed card (its cluster and address), then the routes that it
 * knows, including the one to itself. */
static int put_body(const struct repl *repl, struct base_buf *body)
{
    struct repli_seed_card own = repli_seed_card_get_own(repl);
    struct base_buf card;
    base_buf_init(&card, 1024);
    base_buf_record(body, repli_seed_card_put(&card, &own));
    base_buf_add_bytes(body, base_buf_view(&card));
    base_buf_fini(&card);
    if (repli_join_owns_host_id(repl))
        put_route(body, repl->config.host_id, repl->config.generation, repl->own_address);
    for (size_t i = 0; i < repl->route_count; i++)
        put_route(body, repl->routes[i].host_id, repl->routes[i].generation,
                  base_slice_str(repl->routes[i].address));
    return base_buf_end(body);
}

/* Records that `member` is now at `address`, subject to invariants 1 and 2, and contacts it
 * there. */
static void learn_route(struct repl *repl, const struct ring_member *member, uint32_t generation,
                        struct base_slice address, bool is_second_hand)
{
    const struct repli_route *route = repli_route_find(repl, member->host_id);
    struct repl_peer_info peer = repli_gossip_get(repl, member->host_id);

    if (peer.alive || (is_second_hand && (generation < peer.generation ||
                                          (route && generation <= route->generation))))
        return;

    if (base_slice_equal(address, route ? base_slice_str(route->address) : member->address)) {
        if (route)
            repli_route_set(repl, member, generation, address);
        return;
    }

    base_logf(repl->ports.log, BASE_LOG_INFO, "cluster: node %s has moved to %.*s",
              base_uuid_text(member->host_id).text, BASE_SLICE_ARG(address));

    repli_route_set(repl, member, generation, address);
    repli_gossip_probe(repl, member->host_id);
    repl->locator->quick_rounds = QUICK_ROUNDS;
    schedule_round(repl);
}

/* Returns true if no route can lead to the sender, which is at `address`. Either it joined while
 * this node was down, or it counts as up (invariant 1) at an address from an outdated entry. */
static bool is_found_only_by_log(struct repl *repl, const struct base_message *message,
                                 struct base_slice address)
{
    const int member = ring_member_find(repl->ring, message->sender);
    return member < 0 ||
           (message->epoch > repl_epoch(repl) && repli_gossip_get(repl, message->sender).alive &&
            !base_slice_equal(repli_member_peer(repl, (size_t)member).address, address));
}

/* Learns the routes in a LOCATE request or response. Returns false if the body is malformed. */
static bool process_body(struct repl *repl, const struct base_message *message)
{
    struct base_reader in = base_reader(message->body);
    struct base_slice bytes, address;
    struct repli_seed_card card;

    if (!base_get_bytes(&in, &bytes) || !repli_seed_card_get(bytes, &card) ||
        !ring_address_is_valid(card.address))
        return false;

    if (!repli_cluster_is_ours(repl, card.cluster_id)) {
        repli_discovery_on_foreign_contact(repl, message, &card);
        return true;
    }

    /* The sender may be the only member that this node can reach, so fetch the log from it. */
    if (is_found_only_by_log(repl, message, card.address) && !repli_divergence_check(repl, message))
        repli_learner_fetch_from(repl, (struct repli_peer){message->sender, card.address},
                                 message->epoch);

    while (base_reader_left(&in)) {
        struct base_uuid host_id;
        uint64_t generation;
        if (!base_get_uuid(&in, &host_id) || !base_get_varint(&in, &generation) ||
            generation > UINT32_MAX || !base_get_bytes(&in, &address) ||
            !ring_address_is_valid(address))
            return false;
        int member = ring_member_find(repl->ring, host_id);
        if (member >= 0)
            learn_route(repl, &repl->ring->members[member], (uint32_t)generation, address,
                        !base_uuid_equal(host_id, message->sender));
    }
    return true;
}

static void locator_handle(struct repl *repl, struct repl_inbound *in)
{
    struct base_buf body;
    base_buf_init(&body, BODY_LEN_MAX);
    int rc = process_body(repl, &in->message) ? put_body(repl, &body) : BASE_E_CORRUPT;
    repli_respond(repl, in, rc, base_buf_view(&body), base_err_describe(rc));
    base_buf_fini(&body);
}

/* Rounds. */

static void on_locate_response(struct repl *repl, struct repli_call *call, int rc,
                               const struct base_message *reply)
{
    (void)call;
    if (rc == BASE_OK)
        (void)process_body(repl, reply);
}

/* Sends LOCATE to the peer, unless all calls are in use or the address is this node's own. */
static void send_locate(struct repl *repl, struct repli_peer peer, const struct base_buf *body)
{
    struct repli_call *call = repl->locator->calls, *end = call + CALLS_MAX;
    while (call < end && call->pending)
        call++;
    if (call == end ||
        (model_uuid_is_zero(peer.host_id) && base_slice_equal(peer.address, repl->own_address)))
        return;
    call->done = on_locate_response;
    repli_call_start(repl, call, peer, REPL_LANE_GOSSIP, REPL_VERB_LOCATE, base_buf_view(body),
                     TIMEOUT_NS);
}

/* Sends LOCATE to all seeds, to one random live member, and to the recorded addresses of up to
 * PROBES_MAX missing members. */
static void run_round(struct repl *repl, const struct base_buf *body)
{
    struct repli_locator *l = repl->locator;
    const struct ring_state *ring = repl->ring;
    size_t count = ring->member_count,
           first = (size_t)(base_random_u64(repl->ports.random) % count);

    for (size_t i = 0; i < repli_seed_count(repl); i++)
        send_locate(repl, (struct repli_peer){.address = repli_seed_address(repl, i)}, body);

    for (size_t i = 0; i < count; i++) {
        struct repli_peer peer = repli_member_peer(repl, (first + i) % count);
        if (!repli_is_self(repl, peer.host_id) && repli_gossip_get(repl, peer.host_id).alive) {
            send_locate(repl, peer, body);
            break;
        }
    }

    for (size_t i = 0, probes = 0; i < count && probes < PROBES_MAX; i++) {
        const struct ring_member *member = &ring->members[l->next_probe++ % count];
        if (!is_missing(repl, member))
            continue;
        send_locate(repl, (struct repli_peer){.address = member->address}, body);
        probes++;
    }
}

static void on_seed_response(struct repl *repl, struct repli_call *call, int rc,
                             const struct base_message *reply)
{
    struct repli_seed_card card;
    (void)call;
    if (rc == BASE_OK && repl->ring->member_count == 1 && repli_seed_card_get(reply->body, &card))
        repli_discovery_note_rival(repl, &card);
}

/* Checks whether a seed belongs to another cluster of the same name, which would mean that this
 * sole member formed its own by mistake. The check uses META_SEED rather than LOCATE. A first seed
 * that receives LOCATE from another cluster concludes that its own cluster is the mistaken one, and
 * would report itself as degraded although it is healthy. */
static void probe_for_rivals(struct repl *repl)
{
    for (size_t i = 0; i < repli_seed_count(repl); i++) {
        struct repli_call *call = &repl->locator->calls[i];
        const struct base_slice address = repli_seed_address(repl, i);
        if (call->pending || base_slice_equal(address, repl->own_address))
            continue;
        call->done = on_seed_response;
        if (repli_seed_query(repl, call, address, TIMEOUT_NS) != BASE_OK)
            return; /* the next round tries again */
    }
}

static void round_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_locator *l = repl->locator;
    struct base_buf body;
    (void)timer;
    if (repl->is_refused || repl->draining || repl_stage(repl) == REPL_LEFT)
        return;
    l->quick_rounds -= l->quick_rounds > 0;
    base_buf_init(&body, BODY_LEN_MAX);
    if (is_sole_member_with_seeds(repl))
        probe_for_rivals(repl);
    else if ((repl_needs_seeds(repl) || has_lagging_member(repl)) &&
             put_body(repl, &body) == BASE_OK)
        run_round(repl, &body);
    l->round_epoch = l->quick_rounds ? 0 : repl_epoch(repl);
    base_buf_fini(&body);
    schedule_round(repl);
}

/* The subsystem. */

static int locator_open(struct repl *repl, struct base_err *err)
{
    if (repli_is_coordinator_only(repl))
        return BASE_OK;
    repl->locator = calloc(1, sizeof *repl->locator);
    if (!repl->locator)
        return base_err_no_memory(err, "cluster");
    repl->locator->round.fired = round_fired;
    repl->locator->quick_rounds = QUICK_ROUNDS;
    return BASE_OK;
}

static void locator_close(struct repl *repl)
{
    struct repli_locator *l = repl->locator;
    if (!l)
        return;
    repli_timer_disarm(repl, &l->round);
    for (size_t i = 0; i < CALLS_MAX; i++)
        repli_call_cancel(repl, &l->calls[i]);
    free(l);
    repl->locator = NULL;
}

const struct repli_subsystem repli_locator_subsystem = {
    .open = locator_open,
    .start = schedule_round,
    .close = locator_close,
    .handle = locator_handle,
    .on_epoch = schedule_round,
};
