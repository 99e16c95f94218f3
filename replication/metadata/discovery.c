/* Cluster discovery. A node that is in no cluster queries its seeds, and forms a new cluster if
 * none exists. Nodes describe their cluster and address to each other in a seed card (struct
 * repli_seed_card). To follow a cluster is to commit to it and fetch its metadata log.
 *
 * Invariants:
 *  1. A node forms a cluster only if it is first in its own seed list and every other seed has
 *     recently reported that it is in no cluster. It waits SILENCE_NS for seeds that do not
 *     respond.
 *  2. If seed lists differ and two nodes are each first in their own, the one with the greater host
 *     ID yields until the other reports that it will not form a cluster. Silence does not end this,
 *     because the other may have formed one.
 *  3. A cluster's ID is made durable (REPLI_ACCEPTOR_FOLLOW) before the first entry of its log is
 *     fetched. A node that stops in between never forms a cluster or joins another.
 *  4. A data directory that has its own schema may form a cluster but not join one, because its
 *     tables would be lost.
 *  5. A node never forms a cluster if it is to replace a member, while a seed rejects it, or after
 *     a member of a cluster of its name has contacted it. Each of these shows that a cluster
 *     exists.
 *  6. A node without other seeds forms a cluster at once, possibly before such a contact. It then
 *     reports the degraded state `second_cluster`. */
#include "base/clock.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "replication/core/addresses.h"
#include "replication/metadata/join_private.h"

#include <stdio.h>

#define QUERY_TIMEOUT_NS UINT64_C(1000000000)
#define SILENCE_NS UINT64_C(5000000000)
#define CONTACT_NS UINT64_C(30000000000) /* a replacement without seeds waits this long */
#define YIELD_NS UINT64_C(10000000000)
/* how long a sighting of another cluster of this name counts */
#define RIVAL_NS UINT64_C(30000000000)
#define RESPONSE_MAX_AGE_NS UINT64_C(3000000000)
#define INTERVAL_MIN_NS UINT64_C(50000000)
#define INTERVAL_MAX_NS UINT64_C(1000000000)

static struct repli_discovery *get_discovery(const struct repl *repl)
{
    return &repl->join->discovery;
}

size_t repli_seed_count(const struct repl *repl)
{
    return get_discovery(repl)->count + repl->resolved_seed_count;
}

struct base_slice repli_seed_address(const struct repl *repl, size_t index)
{
    size_t configured = get_discovery(repl)->count;
    return index < configured ? repl->config.seeds[index]
                              : repl->resolved_seeds[index - configured];
}

/* Seed cards (META_SEED bodies). */

int repli_seed_card_put(struct base_buf *out, const struct repli_seed_card *card)
{
    base_buf_add(out, card->cluster_id.bytes, sizeof card->cluster_id.bytes);
    base_buf_add_bytes(out, card->cluster_name);
    base_buf_add_bytes(out, card->address);
    base_buf_add_u8(out, card->may_form);
    return base_buf_end(out);
}

bool repli_seed_card_get(struct base_slice body, struct repli_seed_card *card)
{
    struct base_reader in = base_reader(body);
    uint8_t may_form;
    *card = (struct repli_seed_card){0};
    if (!base_get_uuid(&in, &card->cluster_id) || !base_get_bytes(&in, &card->cluster_name) ||
        !base_get_bytes(&in, &card->address) || !base_get_u8(&in, &may_form) ||
        base_reader_left(&in) || may_form > 1 || card->cluster_name.len > RING_NAME_LEN_MAX * 4 ||
        card->address.len > RING_ADDRESS_LEN_MAX) {
        *card = (struct repli_seed_card){0};
        return false;
    }
    card->may_form = may_form;
    return true;
}

/* Returns true if this node is first in its own seed list, or has no seeds. */
static bool is_first_seed(const struct repl *repl)
{
    const struct repli_discovery *discovery = get_discovery(repl);
    return discovery->count == 0 || discovery->seeds[0].state == REPLI_SEED_SELF;
}

/* Returns true if this node is its own first seed, is in no cluster, follows none, and is not a
 * replacement. */
static bool may_form(const struct repl *repl)
{
    return repl->ring->member_count == 0 && !repl->config.replace.len &&
           model_uuid_is_zero(repli_acceptor_get_followed_cluster(repl)) && is_first_seed(repl);
}

struct repli_seed_card repli_seed_card_get_own(const struct repl *repl)
{
    bool member = repl->ring->member_count > 0;
    return (struct repli_seed_card){
        .cluster_id = member ? repl->ring->cluster_id : (struct base_uuid){{0}},
        .cluster_name = member ? repl->ring->cluster_name : repl->config.cluster_name,
        .address = repl->own_address,
        .may_form = may_form(repl),
    };
}

int repli_seed_query_peer(struct repl *repl, struct repli_call *call, struct repli_peer peer,
                          uint64_t timeout_ns)
{
    struct repli_seed_card own = repli_seed_card_get_own(repl);
    struct base_buf body;
    base_buf_init(&body, 1024);
    int rc = repli_seed_card_put(&body, &own);
    if (rc == BASE_OK)
        repli_call_start(repl, call, peer, REPL_LANE_GOSSIP, REPL_VERB_META_SEED,
                         base_buf_view(&body), timeout_ns);
    base_buf_fini(&body);
    return rc;
}

int repli_seed_query(struct repl *repl, struct repli_call *call, struct base_slice address,
                     uint64_t timeout_ns)
{
    return repli_seed_query_peer(repl, call, (struct repli_peer){.address = address}, timeout_ns);
}

/* Handles the card of another node that is in no cluster, and yields to it if required (invariant
 * 2). */
static void yield_to_founder(struct repl *repl, struct base_uuid peer_id,
                             const struct repli_seed_card *card)
{
    struct repli_discovery *discovery = get_discovery(repl);

    if (!may_form(repl) || repl->join->phase != REPLI_JOIN_DISCOVERING)
        return;

    if (card->may_form && base_slice_equal(card->cluster_name, repl->config.cluster_name) &&
        memcmp(peer_id.bytes, repl->config.host_id.bytes, sizeof peer_id.bytes) < 0 &&
        ring_address_is_valid(card->address)) {
        discovery->yield_until_ns = UINT64_MAX;
        snprintf(discovery->founder_address, sizeof discovery->founder_address, "%.*s",
                 BASE_SLICE_ARG(card->address));
        repli_join_set_phase(
            repl, REPLI_JOIN_DISCOVERING,
            "waiting for %s to form cluster \"%.*s\"; if that node is lost, restart this one",
            discovery->founder_address, BASE_SLICE_ARG(repl->config.cluster_name));
    } else if (discovery->yield_until_ns == UINT64_MAX &&
               base_slice_equal(card->address, base_slice_str(discovery->founder_address))) {
        /* That node no longer intends to form a cluster, possibly because it is joining one. Allow
         * time to discover that cluster. */
        discovery->yield_until_ns = repli_now(repl) + YIELD_NS;
    }
}

void repli_seed_handle(struct repl *repl, struct repl_inbound *in)
{
    struct repli_seed_card card, own = repli_seed_card_get_own(repl);
    struct base_buf body;

    if (!repli_seed_card_get(in->message.body, &card)) {
        repli_refuse(repl, in, BASE_E_CORRUPT, base_err_describe(BASE_E_CORRUPT));
        return;
    }

    if (repli_is_self(repl, in->message.sender) &&
        !base_slice_equal(card.address, repl->own_address))
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "cluster: the node at %.*s has the same host id as this node: one of them uses a "
                  "copy of the other's data directory",
                  BASE_SLICE_ARG(card.address));
    if (model_uuid_is_zero(card.cluster_id))
        yield_to_founder(repl, in->message.sender, &card);

    base_buf_init(&body, 1024);
    if (repli_seed_card_put(&body, &own) == BASE_OK)
        repli_reply(repl, in, base_buf_view(&body));
    else
        repli_drop(repl, in);
    base_buf_fini(&body);
}

/* Following a cluster that was found. */

static void fetch_log(struct repl *repl)
{
    struct repli_discovery *discovery = get_discovery(repl);
    repli_join_set_phase(repl, REPLI_JOIN_FETCHING, "fetching the cluster's metadata log from %.*s",
                         BASE_SLICE_ARG(discovery->peer.address));
    repli_learner_fetch_from(repl, discovery->peer, discovery->peer_epoch);
}

static void on_follow_persisted(struct repl *repl, struct repli_acceptor_request *request,
                                const struct repli_acceptor_response *response)
{
    (void)request;
    get_discovery(repl)->following = false;
    if (response->rc == BASE_OK)
        fetch_log(repl);
    else if (response->rc != BASE_E_CLOSED)
        repli_join_refuse(repl, "cannot persist the cluster id: %s", response->text);
}

/* Persists the ID of the cluster in `card` and starts fetching its log (invariants 3 and 4). */
static void follow_cluster(struct repl *repl, const struct base_message *reply,
                           const struct repli_seed_card *card)
{
    struct repli_discovery *discovery = get_discovery(repl);
    struct base_uuid before = repli_acceptor_get_followed_cluster(repl);

    if (discovery->following || reply->epoch == 0)
        return;

    memcpy(discovery->peer_address, card->address.data, card->address.len);
    discovery->peer =
        (struct repli_peer){reply->sender, base_slice(discovery->peer_address, card->address.len)};
    discovery->peer_epoch = reply->epoch;
    if (base_uuid_equal(before, card->cluster_id)) {
        fetch_log(repl);
        return;
    }

    if (!model_uuid_is_zero(before)) {
        repli_join_refuse(repl,
                          "this data directory contains part of the metadata log of a cluster that "
                          "%.*s does not belong to; start with an empty data directory",
                          BASE_SLICE_ARG(card->address));
        return;
    }
    if (repl_epoch(repl) > 0) {
        repli_join_refuse(
            repl,
            "this data directory has its own schema, and %.*s belongs to a cluster: a node cannot "
            "join with existing tables; start with an empty data directory, or without seeds",
            BASE_SLICE_ARG(card->address));
        return;
    }

    struct repli_acceptor_request *request = repli_acceptor_request_new(REPLI_ACCEPTOR_FOLLOW);
    if (!request)
        return; /* the next round retries */
    request->cluster_id = card->cluster_id;
    request->responded = on_follow_persisted;
    discovery->following = true;
    repli_acceptor_submit(repl, request);
}

static bool is_searching(const struct repl *repl)
{
    return repl->join->phase == REPLI_JOIN_DISCOVERING || repl->join->phase == REPLI_JOIN_FETCHING;
}

/* Returns true if `card` describes a cluster that has the configured name but is not this
 * node's. */
static bool is_rival_cluster(const struct repl *repl, const struct repli_seed_card *card)
{
    return !model_uuid_is_zero(card->cluster_id) &&
           !repli_cluster_is_ours(repl, card->cluster_id) &&
           base_slice_equal(card->cluster_name, repl->config.cluster_name);
}

void repli_discovery_on_foreign_contact(struct repl *repl, const struct base_message *message,
                                        const struct repli_seed_card *card)
{
    const size_t members = repl->ring->member_count;
    if (members == 0 && (repl->config.replace.len || may_form(repl)) && is_searching(repl) &&
        is_rival_cluster(repl, card))
        follow_cluster(repl, message, card);
    /* This node may have formed a second cluster if it is the only member or the first seed. Only a
     * request is evidence of that. A reply means that this node was searching for its own peers and
     * happened to reach the other cluster. */
    else if (!(message->flags & BASE_MESSAGE_REPLY) && (members == 1 || is_first_seed(repl)))
        repli_discovery_note_rival(repl, card);
}

/* Rivals: other clusters of the same name. */

void repli_discovery_note_rival(struct repl *repl, const struct repli_seed_card *card)
{
    struct repli_discovery *discovery = get_discovery(repl);
    const bool is_new_rival = repli_now(repl) >= discovery->rival_until_ns;
    if (repli_self_index(repl) < 0 || !is_rival_cluster(repl, card) ||
        !ring_address_is_valid(card->address))
        return;
    snprintf(discovery->rival_address, sizeof discovery->rival_address, "%.*s",
             BASE_SLICE_ARG(card->address));
    discovery->rival_until_ns = repli_now(repl) + RIVAL_NS;
    struct base_err err = {0};
    if (is_new_rival && repli_discovery_check_no_rival(repl, &err) != BASE_OK)
        base_logf(repl->ports.log, BASE_LOG_ERROR, "cluster: %s", err.text);
}

void repli_discovery_report_degraded(const struct repl *repl, struct base_degraded *report)
{
    const struct repli_discovery *discovery = get_discovery(repl);
    if (repli_now(repl) < discovery->rival_until_ns)
        base_degraded_add(report, BASE_DEGRADED_SECOND_CLUSTER,
                          "%s belongs to another cluster of the same name; this node has probably "
                          "formed a second one because it started with an empty data directory",
                          discovery->rival_address);
}

int repli_discovery_check_no_rival(const struct repl *repl, struct base_err *err)
{
    struct base_degraded report = {0};
    repli_discovery_report_degraded(repl, &report);
    return base_degraded_check_ready(&report, err);
}

/* Querying the seeds. */

static bool has_other_seeds(const struct repl *repl)
{
    for (size_t i = 0; i < repli_seed_count(repl); i++)
        if (get_discovery(repl)->seeds[i].state != REPLI_SEED_SELF)
            return true;
    return false;
}

/* Forms the cluster if invariants 1, 2 and 5 allow it now. Refuses a replacement node that has no
 * seed and has waited too long. */
static void form_if_allowed(struct repl *repl)
{
    struct repli_discovery *discovery = get_discovery(repl);
    uint64_t now = repli_now(repl);
    bool waited = now - discovery->began_ns >= SILENCE_NS;

    if (repl->join->phase != REPLI_JOIN_DISCOVERING || discovery->following)
        return;
    if (repl->config.replace.len && now - discovery->began_ns >= CONTACT_NS &&
        !has_other_seeds(repl))
        repli_join_refuse(repl,
                          "cannot replace %.*s: this node has no seed other than itself, and no "
                          "member has contacted it; specify a live member in --seeds",
                          BASE_SLICE_ARG(repl->config.replace));

    if (!may_form(repl) || now < discovery->yield_until_ns)
        return;

    for (size_t i = 0; i < repli_seed_count(repl); i++) {
        const struct repli_seed *seed = &discovery->seeds[i];
        if (seed->state == REPLI_SEED_REJECTS)
            return;
        bool reports_empty =
            seed->state == REPLI_SEED_EMPTY && now - seed->responded_ns <= RESPONSE_MAX_AGE_NS;
        if (seed->state != REPLI_SEED_SELF && !reports_empty && !waited)
            return;
    }

    repli_join_form_cluster(repl);
}

/* Records whether a seed rejects this node's credentials. Only configured seeds count, because the
 * other addresses of a host name may belong to unrelated hosts. */
static void note_rejection(struct repl *repl, struct repli_seed *seed)
{
    size_t index = (size_t)(seed - get_discovery(repl)->seeds);
    struct base_err err = {0};
    if (index >= get_discovery(repl)->count)
        return;
    if (repli_get_connect_error(repl, repl->config.seeds[index], &err) == BASE_E_UNAUTHORIZED) {
        if (seed->state != REPLI_SEED_REJECTS)
            base_logf(repl->ports.log, BASE_LOG_ERROR, "cluster: seed %.*s rejected this node: %s",
                      BASE_SLICE_ARG(repl->config.seeds[index]), err.text);
        seed->state = REPLI_SEED_REJECTS;
    } else if (seed->state == REPLI_SEED_REJECTS) {
        seed->state = REPLI_SEED_SILENT;
    }
}

static void on_seed_response(struct repl *repl, struct repli_call *call, int rc,
                             const struct base_message *reply)
{
    struct repli_seed *seed = BASE_CONTAINER(call, struct repli_seed, call);
    struct repli_seed_card card;

    note_rejection(repl, seed);
    if (rc != BASE_OK || !repli_seed_card_get(reply->body, &card) || !is_searching(repl))
        return;

    seed->responded_ns = repli_now(repl);
    if (repli_is_self(repl, reply->sender)) {
        /* Only a configured seed is marked as SELF. The slot of a resolved address may later be
         * reused for another node's address, and a slot marked SELF is never queried again. */
        seed->state = seed < get_discovery(repl)->seeds + get_discovery(repl)->count
                          ? REPLI_SEED_SELF
                          : REPLI_SEED_EMPTY;
        (void)repli_join_refuse_if_copy(repl, rc, reply);
    } else if (!base_slice_equal(card.cluster_name, repl->config.cluster_name)) {
        repli_join_refuse(
            repl, "seed %.*s belongs to cluster \"%.*s\", but this node is configured for \"%.*s\"",
            BASE_SLICE_ARG(card.address), BASE_SLICE_ARG(card.cluster_name),
            BASE_SLICE_ARG(repl->config.cluster_name));
    } else if (!model_uuid_is_zero(card.cluster_id)) {
        follow_cluster(repl, reply, &card);
    } else {
        seed->state = REPLI_SEED_EMPTY;
        yield_to_founder(repl, reply->sender, &card);
        form_if_allowed(repl);
    }
}

static void query_seed(struct repl *repl, struct repli_seed *seed, struct base_slice address)
{
    if (seed->state == REPLI_SEED_SELF || seed->call.pending)
        return;
    seed->call.done = on_seed_response;
    (void)!repli_seed_query(repl, &seed->call, address,
                            QUERY_TIMEOUT_NS); /* on failure, the next round retries */
}

static void query_seeds(struct repl *repl)
{
    struct repli_discovery *discovery = get_discovery(repl);
    for (size_t i = 0; i < repli_seed_count(repl); i++)
        query_seed(repl, &discovery->seeds[i], repli_seed_address(repl, i));
    if (discovery->founder_address[0]) /* the node that this one yields to need not be a seed */
        query_seed(repl, &discovery->seeds[BASE_COUNT(discovery->seeds) - 1],
                   base_slice_str(discovery->founder_address));
}

static void round_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_discovery *discovery = get_discovery(repl);
    enum repli_join_phase phase = repl->join->phase;
    if (!is_searching(repl))
        return;
    uint64_t wait = INTERVAL_MIN_NS << (discovery->rounds < 8 ? discovery->rounds : 8);
    wait = wait > INTERVAL_MAX_NS ? INTERVAL_MAX_NS : wait;
    discovery->rounds++;
    repli_timer_arm_after(repl, timer, wait + base_random_u64(repl->ports.random) % (wait / 4));
    form_if_allowed(repl);
    if (repl->join->phase == phase)
        query_seeds(repl);
}

void repli_discovery_begin(struct repl *repl)
{
    struct repli_discovery *discovery = get_discovery(repl);

    discovery->began_ns = repli_now(repl);
    discovery->rounds = 0;

    if (repl->config.replace.len && !has_other_seeds(repl))
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "cluster: this node is configured to replace %.*s but has no seed other than "
                  "itself; waiting for a member to contact it",
                  BASE_SLICE_ARG(repl->config.replace));

    if (discovery->count == 0 && repl->config.replace.len)
        repli_join_set_phase(repl, REPLI_JOIN_DISCOVERING,
                             "waiting for a member to contact this node");
    else if (discovery->count == 0)
        repli_join_set_phase(repl, REPLI_JOIN_DISCOVERING, "forming a new cluster");
    else
        repli_join_set_phase(repl, REPLI_JOIN_DISCOVERING,
                             "looking for cluster \"%.*s\": contacting the seeds (%.*s%s)",
                             BASE_SLICE_ARG(repl->config.cluster_name),
                             BASE_SLICE_ARG(repl->config.seeds[0]),
                             discovery->count > 1 ? ", …" : "");

    discovery->timer.fired = round_fired;
    repli_timer_arm_after(repl, &discovery->timer, 0);
    form_if_allowed(repl);
}

void repli_discovery_stop(struct repl *repl)
{
    struct repli_discovery *discovery = get_discovery(repl);
    repli_timer_disarm(repl, &discovery->timer);
    for (size_t i = 0; i < BASE_COUNT(discovery->seeds); i++)
        repli_call_cancel(repl, &discovery->seeds[i].call);
}

void repli_discovery_open(struct repl *repl)
{
    struct repli_discovery *discovery = get_discovery(repl);
    discovery->count =
        repl->config.seed_count < REPLI_SEEDS_MAX ? repl->config.seed_count : REPLI_SEEDS_MAX;
    for (size_t i = 0; i < discovery->count; i++)
        if (base_slice_equal(repl->config.seeds[i], repl->own_address))
            discovery->seeds[i].state = REPLI_SEED_SELF;
}
