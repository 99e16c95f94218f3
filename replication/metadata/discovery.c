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
#include "replication/metadata/metadata.h"
#include "replication/metadata/metadata_private.h"
#include "replication/replication.h"

#include <stdio.h>

#define QUERY_TIMEOUT_NS UINT64_C(1000000000)
#define SILENCE_NS UINT64_C(5000000000)
#define CONTACT_NS UINT64_C(30000000000) /* a replacement without seeds waits this long */
#define YIELD_NS UINT64_C(10000000000)
/* how long a sighting of another cluster of this name counts */
#define RIVAL_NS UINT64_C(30000000000)
#define RECENT_NS UINT64_C(3000000000)
#define INTERVAL_MIN_NS UINT64_C(50000000)
#define INTERVAL_MAX_NS UINT64_C(1000000000)

static const struct base_uuid zero_id;

enum { EXTRA_SEEDS = REPL_RESOLVED_SEEDS_MAX + 1 }; /* slots after the configured seeds */

static struct repli_form *form_of(const struct repl *repl)
{
    return &repl->join->form;
}

size_t repli_seed_count(const struct repl *repl)
{
    return form_of(repl)->count + repl->resolved_seed_count;
}

struct base_slice repli_seed_address(const struct repl *repl, size_t index)
{
    size_t configured = form_of(repl)->count;
    return index < configured ? repl->config.seeds[index]
                              : repl->resolved_seeds[index - configured];
}

/* Seed cards (META_SEED bodies). */

int repli_seed_card_put(struct base_buf *out, const struct repli_seed_card *card)
{
    int rc = base_buf_put(out, card->cluster_id.b, sizeof card->cluster_id.b);
    if (rc == BASE_OK)
        rc = base_buf_put_bytes(out, card->cluster_name);
    if (rc == BASE_OK)
        rc = base_buf_put_bytes(out, card->address);
    return rc == BASE_OK ? base_buf_put_u8(out, card->may_form) : rc;
}

bool repli_seed_card_get(struct base_slice body, struct repli_seed_card *card)
{
    struct base_reader in = base_reader(body);
    struct base_slice cluster_id;
    uint8_t may_form;
    *card = (struct repli_seed_card){0};
    if (!base_get_raw(&in, sizeof card->cluster_id.b, &cluster_id) ||
        !base_get_bytes(&in, &card->cluster_name) || !base_get_bytes(&in, &card->address) ||
        !base_get_u8(&in, &may_form) || base_reader_left(&in) || may_form > 1 ||
        card->cluster_name.len > RING_NAME_LEN_MAX * 4 ||
        card->address.len > RING_ADDRESS_LEN_MAX) {
        *card = (struct repli_seed_card){0};
        return false;
    }
    memcpy(card->cluster_id.b, cluster_id.data, sizeof card->cluster_id.b);
    card->may_form = may_form;
    return true;
}

static bool is_first_seed(const struct repl *repl)
{
    const struct repli_form *form = form_of(repl);
    return form->count == 0 || form->seeds[0].state == REPLI_SEED_SELF;
}

/* Returns true if this node is its own first seed, is in no cluster, follows none, and is not a
 * replacement. */
static bool may_form(const struct repl *repl)
{
    return repl->ring->member_count == 0 && !repl->config.replace.len &&
           base_uuid_equal(repli_acceptor_get_followed_cluster(repl), zero_id) &&
           is_first_seed(repl);
}

struct repli_seed_card repli_seed_card_own(const struct repl *repl)
{
    bool member = repl->ring->member_count > 0;
    return (struct repli_seed_card){
        .cluster_id = member ? repl->ring->cluster_id : zero_id,
        .cluster_name = member ? repl->ring->cluster_name : repl->config.cluster_name,
        .address = repl->own_address,
        .may_form = may_form(repl),
    };
}

int repli_seed_query(struct repl *repl, struct repli_call *call, struct base_slice address,
                     uint64_t timeout_ns)
{
    struct repli_seed_card own = repli_seed_card_own(repl);
    struct base_buf body;
    base_buf_init(&body, 1024);
    int rc = repli_seed_card_put(&body, &own);
    if (rc == BASE_OK)
        repli_call_start(repl, call, (struct repli_peer){.address = address}, REPL_LANE_GOSSIP,
                         REPL_VERB_META_SEED, base_buf_view(&body), timeout_ns);
    base_buf_fini(&body);
    return rc;
}

/* Handles the card of another node that is in no cluster, and yields to it if required (invariant
 * 2). */
static void yield_to_founder(struct repl *repl, struct base_uuid peer_id,
                             const struct repli_seed_card *card)
{
    struct repli_form *form = form_of(repl);
    if (!may_form(repl) || repl->join->phase != REPLI_JOIN_DISCOVERING)
        return;
    if (card->may_form && base_slice_equal(card->cluster_name, repl->config.cluster_name) &&
        memcmp(peer_id.b, repl->config.host_id.b, sizeof peer_id.b) < 0 &&
        ring_address_is_valid(card->address)) {
        form->yield_until_ns = UINT64_MAX;
        snprintf(form->founder_address, sizeof form->founder_address, "%.*s",
                 BASE_SLICE_ARG(card->address));
        repli_join_enter(
            repl, REPLI_JOIN_DISCOVERING,
            "waiting for %s to form cluster \"%.*s\"; if that node is lost, restart this one",
            form->founder_address, BASE_SLICE_ARG(repl->config.cluster_name));
    } else if (form->yield_until_ns == UINT64_MAX &&
               base_slice_equal(card->address, base_slice_str(form->founder_address))) {
        form->yield_until_ns = repli_now(repl) + YIELD_NS; /* it may be joining a cluster */
    }
}

void repli_seed_handle(struct repl *repl, struct repl_inbound *in)
{
    struct repli_seed_card card, own = repli_seed_card_own(repl);
    struct base_buf body;
    if (!repli_seed_card_get(in->message.body, &card)) {
        repli_reply_failure(repl, in, BASE_E_CORRUPT, (struct base_slice){0},
                            base_err_words(BASE_E_CORRUPT));
        return;
    }
    if (repli_is_self(repl, in->message.sender) &&
        !base_slice_equal(card.address, repl->own_address))
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "cluster: the node at %.*s has the same host id as this node: one of them uses a "
                  "copy of the other's data directory",
                  BASE_SLICE_ARG(card.address));
    if (base_uuid_equal(card.cluster_id, zero_id))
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
    struct repli_form *form = form_of(repl);
    repli_join_enter(repl, REPLI_JOIN_FETCHING, "fetching the cluster's metadata log from %.*s",
                     BASE_SLICE_ARG(form->peer.address));
    repli_learner_follow(repl, form->peer, form->peer_epoch);
}

static void on_follow_persisted(struct repl *repl, struct repli_acceptor_request *request,
                                const struct repli_acceptor_response *response)
{
    (void)request;
    form_of(repl)->following = false;
    if (response->rc == BASE_OK)
        fetch_log(repl);
    else if (response->rc != BASE_E_CLOSED)
        repli_join_refuse(repl, "cannot persist the cluster id: %s", response->text);
}

/* Persists the ID of the cluster in `card` and starts fetching its log (invariants 3 and 4). */
static void follow_cluster(struct repl *repl, const struct base_message *reply,
                           const struct repli_seed_card *card)
{
    struct repli_form *form = form_of(repl);
    struct base_uuid before = repli_acceptor_get_followed_cluster(repl);
    if (form->following || reply->epoch == 0)
        return;
    memcpy(form->peer_address, card->address.data, card->address.len);
    form->peer =
        (struct repli_peer){reply->sender, base_slice(form->peer_address, card->address.len)};
    form->peer_epoch = reply->epoch;
    form->cluster_id = card->cluster_id;
    if (base_uuid_equal(before, card->cluster_id)) {
        fetch_log(repl);
        return;
    }
    if (!base_uuid_equal(before, zero_id)) {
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
    form->following = true;
    repli_acceptor_submit(repl, request);
}

static bool is_searching(const struct repl *repl)
{
    return repl->join->phase == REPLI_JOIN_DISCOVERING || repl->join->phase == REPLI_JOIN_FETCHING;
}

static bool is_rival_cluster(const struct repl *repl, const struct repli_seed_card *card)
{
    return !base_uuid_equal(card->cluster_id, zero_id) &&
           !repli_cluster_is_ours(repl, card->cluster_id) &&
           base_slice_equal(card->cluster_name, repl->config.cluster_name);
}

void repli_form_on_foreign_contact(struct repl *repl, const struct base_message *message,
                                   const struct repli_seed_card *card)
{
    const size_t members = repl->ring->member_count;
    if (members == 0 && (repl->config.replace.len || may_form(repl)) && is_searching(repl) &&
        is_rival_cluster(repl, card))
        follow_cluster(repl, message, card);
    /* A reply means that this node is the one searching for its cluster. */
    else if (!(message->flags & BASE_MESSAGE_REPLY) && (members == 1 || is_first_seed(repl)))
        repli_form_note_rival(repl, card);
}

/* Rivals: other clusters of the same name. */

void repli_form_note_rival(struct repl *repl, const struct repli_seed_card *card)
{
    struct repli_form *form = form_of(repl);
    const bool is_news = repli_now(repl) >= form->rival_until_ns;
    if (repli_self(repl) < 0 || !is_rival_cluster(repl, card) ||
        !ring_address_is_valid(card->address))
        return;
    snprintf(form->rival_address, sizeof form->rival_address, "%.*s",
             BASE_SLICE_ARG(card->address));
    form->rival_until_ns = repli_now(repl) + RIVAL_NS;
    struct base_err err = {0};
    if (is_news && repli_form_check_unrivalled(repl, &err) != BASE_OK)
        base_logf(repl->ports.log, BASE_LOG_ERROR, "cluster: %s", err.text);
}

void repli_form_report(const struct repl *repl, struct base_degraded *report)
{
    const struct repli_form *form = form_of(repl);
    if (repli_now(repl) < form->rival_until_ns)
        base_degraded_add(report, BASE_DEGRADED_SECOND_CLUSTER,
                          "%s belongs to another cluster of the same name; this node has probably "
                          "formed a second one because it started with an empty data directory",
                          form->rival_address);
}

int repli_form_check_unrivalled(const struct repl *repl, struct base_err *err)
{
    struct base_degraded report = {0};
    repli_form_report(repl, &report);
    return base_degraded_check_ready(&report, err);
}

/* Querying the seeds. */

static bool has_other_seeds(const struct repl *repl)
{
    for (size_t i = 0; i < repli_seed_count(repl); i++)
        if (form_of(repl)->seeds[i].state != REPLI_SEED_SELF)
            return true;
    return false;
}

/* Forms the cluster if invariants 1, 2 and 5 allow it now. Refuses a replacement node that has no
 * seed and has waited too long. */
static void form_if_allowed(struct repl *repl)
{
    struct repli_form *form = form_of(repl);
    uint64_t now = repli_now(repl);
    bool waited = now - form->began_ns >= SILENCE_NS;
    if (repl->join->phase != REPLI_JOIN_DISCOVERING || form->following)
        return;
    if (repl->config.replace.len && now - form->began_ns >= CONTACT_NS && !has_other_seeds(repl))
        repli_join_refuse(repl,
                          "cannot replace %.*s: this node has no seed other than itself, and no "
                          "member has contacted it; specify a live member in --seeds",
                          BASE_SLICE_ARG(repl->config.replace));
    if (!may_form(repl) || now < form->yield_until_ns)
        return;
    for (size_t i = 0; i < repli_seed_count(repl); i++) {
        const struct repli_seed *seed = &form->seeds[i];
        if (seed->state == REPLI_SEED_REJECTS)
            return;
        bool reports_empty =
            seed->state == REPLI_SEED_EMPTY && now - seed->responded_ns <= RECENT_NS;
        if (seed->state != REPLI_SEED_SELF && !reports_empty && !waited)
            return;
    }
    repli_join_form(repl);
}

/* Records whether a seed rejects this node's credentials. Only configured seeds count, because the
 * other addresses of a host name may belong to unrelated hosts. */
static void note_rejection(struct repl *repl, struct repli_seed *seed)
{
    size_t index = (size_t)(seed - form_of(repl)->seeds);
    struct base_err err = {0};
    if (index >= form_of(repl)->count)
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
        /* The slot of a resolved address may be reassigned, so it is never marked as this node. */
        seed->state =
            seed < form_of(repl)->seeds + form_of(repl)->count ? REPLI_SEED_SELF : REPLI_SEED_EMPTY;
        if (!base_slice_equal(card.address, repl->own_address))
            repli_join_refuse(repl,
                              "this node's host id is in use at %.*s: this data directory is a "
                              "copy of that node's",
                              BASE_SLICE_ARG(card.address));
    } else if (!base_slice_equal(card.cluster_name, repl->config.cluster_name)) {
        repli_join_refuse(
            repl, "seed %.*s belongs to cluster \"%.*s\", but this node is configured for \"%.*s\"",
            BASE_SLICE_ARG(card.address), BASE_SLICE_ARG(card.cluster_name),
            BASE_SLICE_ARG(repl->config.cluster_name));
    } else if (!base_uuid_equal(card.cluster_id, zero_id)) {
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
    struct repli_form *form = form_of(repl);
    for (size_t i = 0; i < repli_seed_count(repl); i++)
        query_seed(repl, &form->seeds[i], repli_seed_address(repl, i));
    if (form->founder_address[0]) /* the founder need not be a seed */
        query_seed(repl, &form->seeds[form->count + EXTRA_SEEDS - 1],
                   base_slice_str(form->founder_address));
}

static void timer_fired(struct repl *repl, struct repli_timer *timer)
{
    struct repli_form *form = form_of(repl);
    enum repli_join_phase phase = repl->join->phase;
    if (!is_searching(repl))
        return;
    uint64_t wait = INTERVAL_MIN_NS << (form->rounds < 8 ? form->rounds : 8);
    wait = wait > INTERVAL_MAX_NS ? INTERVAL_MAX_NS : wait;
    form->rounds++;
    repli_timer_arm_after(repl, timer, wait + base_random_u64(repl->ports.random) % (wait / 4));
    form_if_allowed(repl);
    if (repl->join->phase == phase)
        query_seeds(repl);
}

void repli_form_begin(struct repl *repl)
{
    struct repli_form *form = form_of(repl);
    form->began_ns = repli_now(repl);
    form->rounds = 0;
    if (repl->config.replace.len && !has_other_seeds(repl))
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "cluster: this node is configured to replace %.*s but has no seed other than "
                  "itself; waiting for a member to contact it",
                  BASE_SLICE_ARG(repl->config.replace));
    if (form->count == 0 && repl->config.replace.len)
        repli_join_enter(repl, REPLI_JOIN_DISCOVERING, "waiting for a member to contact this node");
    else if (form->count == 0)
        repli_join_enter(repl, REPLI_JOIN_DISCOVERING, "forming a new cluster");
    else
        repli_join_enter(repl, REPLI_JOIN_DISCOVERING,
                         "looking for cluster \"%.*s\": contacting the seeds (%.*s%s)",
                         BASE_SLICE_ARG(repl->config.cluster_name),
                         BASE_SLICE_ARG(repl->config.seeds[0]), form->count > 1 ? ", …" : "");
    form->timer.fired = timer_fired;
    repli_timer_arm_after(repl, &form->timer, 0);
    form_if_allowed(repl);
}

void repli_form_stop(struct repl *repl)
{
    struct repli_form *form = form_of(repl);
    repli_timer_disarm(repl, &form->timer);
    for (size_t i = 0; form->seeds && i < form->count + EXTRA_SEEDS; i++)
        repli_call_cancel(repl, &form->seeds[i].call);
}

int repli_form_open(struct repl *repl)
{
    struct repli_form *form = form_of(repl);
    form->count =
        repl->config.seed_count < REPLI_SEEDS_MAX ? repl->config.seed_count : REPLI_SEEDS_MAX;
    form->seeds = calloc(form->count + EXTRA_SEEDS, sizeof *form->seeds);
    if (!form->seeds)
        return BASE_E_NOMEM;
    for (size_t i = 0; i < form->count; i++)
        if (base_slice_equal(repl->config.seeds[i], repl->own_address))
            form->seeds[i].state = REPLI_SEED_SELF;
    return BASE_OK;
}

void repli_form_close(struct repl *repl)
{
    repli_form_stop(repl);
    free(form_of(repl)->seeds);
    form_of(repl)->seeds = NULL;
}
