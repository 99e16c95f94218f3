/* Quorum recovery (`ringlet cluster recover`). Forms a new group from the surviving members when a
 * majority of the metadata log's voters is permanently lost. A group is one incarnation of the log.
 * Its number is in the high bits of the epoch (ring_group()).
 *
 * The node first probes all members. A member that does not respond in time counts as lost. One
 * that responds has by then applied this node's epoch, and any entries that it has beyond that are
 * fetched. If they change the membership, the members are probed again.
 * RING_CHANGE_RECOVER is then proposed as the next entry. It needs all surviving voters
 * (proposer.c, invariant 6), or the first surviving members if no voter survives.
 *
 * Invariants:
 *  1. Nothing is proposed while a majority of the voters responds, because that majority can change
 *     the membership normally.
 *  2. The new group consists of the members that responded. Entries that only the others had are
 *     lost. Those members are shut out, because every epoch of the new group is higher than any
 *     that they can reach.
 *  3. A node runs one recovery at a time. Two nodes that run one concurrently are two proposers for
 *     the same entry.
 *  4. The quorum of a RECOVER need not intersect a majority of the old voters, which may be alive.
 *     So a survivor that has accepted one is "in doubt": it neither accepts nor learns an ordinary
 *     entry for that epoch, also after a restart, and it runs the Paxos instance to its end. The
 *     doubt ends when another survivor turns out to have accepted or applied an ordinary entry,
 *     which proves that the RECOVER was not chosen. */
#include "base/clock.h"
#include "base/log.h"
#include "replication/gossip/gossip.h"
#include "replication/metadata/metadata_private.h"

#include <stdio.h>

#define PROBE_TIMEOUT_NS UINT64_C(1500000000)
#define PROBES_MAX 4u /* probes of a member that does not respond */
#define POLL_NS UINT64_C(50000000)
#define POLLS_MAX 200u /* polls while catching up with the other survivors */
#define TRIES_MAX 20u  /* proposals that may lose to other changes */

struct probe {
    struct repli_call call;
    struct base_uuid host_id;
    unsigned attempts; /* ECHOs sent */
    bool is_alive;
};
struct repli_quorum_recovery {
    struct repl *repl;
    struct repl_quorum_recovery *client; /* the operator's request */
    struct repli_topology_proposal topology;
    struct repli_timer timer;
    struct probe *probes; /* one for each member except this node */
    size_t count, pending;
    struct base_uuid *lost; /* in ascending order, like the ring's members */
    size_t lost_count;
    uint64_t highest_epoch; /* highest epoch that a member reported */
    uint64_t group;         /* ring_group() when the recovery started */
    unsigned polls, tries;
};

static void probe_all(struct repli_quorum_recovery *r);

static void discard_probes(struct repli_quorum_recovery *r)
{
    for (size_t i = 0; i < r->count; i++)
        repli_call_cancel(r->repl, &r->probes[i].call);
    free(r->probes);
    free(r->lost);
    r->probes = NULL;
    r->lost = NULL;
    r->count = r->pending = r->lost_count = 0;
}

/* Frees the recovery and calls the client's `done`. The outcome must already be set. */
static void finish(struct repli_quorum_recovery *r)
{
    struct repl_quorum_recovery *client = r->client;
    client->lost = r->lost;
    client->lost_count = r->lost_count;
    r->lost = NULL;
    discard_probes(r);
    repli_timer_disarm(r->repl, &r->timer);
    repli_topology_close(r->repl, &r->topology);
    r->repl->metadata->quorum_recovery = NULL;
    r->repl->client_requests--;
    free(r);
    client->done(client);
}

static void fail(struct repli_quorum_recovery *r, int rc, const char *text)
{
    r->client->outcome.rc = base_err_set(&r->client->outcome.err, rc, "%s", text);
    finish(r);
}

/* The quorum of a RECOVER. */

/* Stores the voters that are not `lost` in `acceptors` or, if there are none, the first surviving
 * members. Returns their number. */
static size_t list_acceptors(const struct repl *repl, const struct base_uuid *lost,
                             size_t lost_count, struct base_uuid acceptors[RING_VOTERS_MAX])
{
    size_t count = 0;
    for (int voters = 1; voters >= 0 && count == 0; voters--)
        for (size_t i = 0; i < repl->ring->member_count && count < RING_VOTERS_MAX; i++) {
            const struct ring_member *m = &repl->ring->members[i];
            if ((m->voter || !voters) && !base_uuids_contain(lost, lost_count, m->host_id))
                acceptors[count++] = m->host_id;
        }
    return count;
}

/* If `entry` is a RECOVER, stores the members that must all accept it in `acceptors` and returns
 * their number. Returns 0 for any other entry. */
static size_t list_entry_acceptors(const struct repl *repl, struct base_slice entry,
                                   struct base_uuid acceptors[RING_VOTERS_MAX])
{
    struct base_arena arena;
    struct model_change change;
    struct ring_change topology;
    size_t count = 0;
    base_arena_init(&arena);
    if (model_change_decode(&arena, entry, &change, NULL) == BASE_OK &&
        change.kind == MODEL_CHANGE_TOPOLOGY &&
        ring_change_kind(change.topology) == RING_CHANGE_RECOVER &&
        ring_change_decode(&arena, change.topology, &topology, NULL) == BASE_OK)
        count = list_acceptors(repl, topology.hosts, topology.host_count, acceptors);
    base_arena_fini(&arena);
    return count;
}

/* If this node is in doubt about a RECOVER (invariant 4), stores its acceptors in `acceptors` and
 * returns their number. Otherwise returns 0. There is no doubt if gossip shows that one of those
 * acceptors has advanced within the old group, because it has then applied an ordinary entry. */
static size_t list_doubt_acceptors(const struct repl *repl,
                                   struct base_uuid acceptors[RING_VOTERS_MAX])
{
    const struct repli_acceptor_record *vote = &repl->metadata->acceptor.now;
    uint64_t epoch = repl_epoch(repl);
    if (vote->epoch != epoch + 1 || !vote->value.len ||
        repl->metadata->ordinary_entry_epoch == epoch + 1)
        return 0;
    size_t count = list_entry_acceptors(repl, base_buf_view(&vote->value), acceptors);
    for (size_t i = 0; i < count; i++) {
        const struct repl_peer_info info = repli_gossip_get(repl, acceptors[i]);
        if (info.epoch > epoch && ring_group(info.epoch) == ring_group(epoch))
            return 0;
    }
    return base_uuids_contain(acceptors, count, repl->config.host_id) ? count : 0;
}

bool repli_quorum_recovery_in_doubt(const struct repl *repl)
{
    struct base_uuid acceptors[RING_VOTERS_MAX];
    return list_doubt_acceptors(repl, acceptors) > 0;
}

/* Returns whether `change` is the proposal of the recovery that was requested on this node. */
static bool is_requested_recovery(const struct repl *repl, const struct repl_change *change)
{
    return repl->metadata->quorum_recovery &&
           change == &repl->metadata->quorum_recovery->topology.change;
}

size_t repli_quorum_recovery_list_acceptors(const struct repl *repl,
                                            const struct repl_change *change,
                                            struct base_uuid acceptors[RING_VOTERS_MAX])
{
    const struct repli_quorum_recovery *r = repl->metadata->quorum_recovery;
    return is_requested_recovery(repl, change)
               ? list_acceptors(repl, r->lost, r->lost_count, acceptors)
               : list_doubt_acceptors(repl, acceptors);
}

bool repli_quorum_recovery_may_complete(struct repl *repl, const struct repl_change *change,
                                        struct base_slice value)
{
    struct base_uuid acceptors[RING_VOTERS_MAX];
    if (list_entry_acceptors(repl, value, acceptors) > 0)
        return true;
    repl->metadata->ordinary_entry_epoch = repl_epoch(repl) + 1;
    return is_requested_recovery(repl, change);
}

/* Proposing. */

static void on_proposal_done(struct repl *repl, struct repli_topology_proposal *topology,
                             const struct repl_outcome *outcome)
{
    struct repli_quorum_recovery *r =
        BASE_CONTAINER(topology, struct repli_quorum_recovery, topology);
    (void)repl;
    if (outcome->rc == BASE_E_STALE && ++r->tries < TRIES_MAX) {
        /* An unfinished entry was completed first, or another node ran a recovery. Probe again. */
        discard_probes(r);
        repli_timer_arm_after(r->repl, &r->timer, POLL_NS);
        return;
    }
    r->client->outcome = *outcome;
    if (outcome->rc == BASE_E_UNAVAILABLE || outcome->rc == BASE_E_UNKNOWN)
        base_err_set(&r->client->outcome.err, outcome->rc,
                     "not all live members confirmed the quorum recovery%s; run the command again",
                     outcome->rc == BASE_E_UNKNOWN ? ", which may still take effect" : "");
    finish(r);
}

/* Returns true if the operator listed the member as lost, or gave no list. */
static bool is_confirmed_lost(const struct repli_quorum_recovery *r, struct base_uuid host_id)
{
    return r->client->expected_count == 0 ||
           base_uuids_contain(r->client->expected, r->client->expected_count, host_id);
}

/* Fills `lost` with the members that did not respond, validates that result, and proposes RECOVER
 * unless this is a dry run. Call after all probes have ended. */
static void validate_and_propose(struct repli_quorum_recovery *r)
{
    struct repl *repl = r->repl;
    char text[256];
    size_t voters = ring_voter_count(repl->ring), live = 0;

    r->lost = calloc(r->count + 1, sizeof *r->lost);
    if (!r->lost) {
        fail(r, BASE_E_NOMEM, "out of memory");
        return;
    }
    for (size_t i = 0; i < r->count; i++)
        if (!r->probes[i].is_alive)
            r->lost[r->lost_count++] = r->probes[i].host_id;

    for (size_t i = 0; i < repl->ring->member_count; i++)
        live += repl->ring->members[i].voter &&
                !base_uuids_contain(r->lost, r->lost_count, repl->ring->members[i].host_id);
    if (live > voters / 2) {
        snprintf(text, sizeof text,
                 "quorum recovery is not needed: %zu of the metadata log's %zu voters are alive, "
                 "which is a majority; use `ringlet removenode` to remove dead nodes",
                 live, voters);
        fail(r, BASE_E_INVALID, text);
        return;
    }

    for (size_t i = 0; i < r->lost_count; i++)
        if (!is_confirmed_lost(r, r->lost[i])) {
            base_uuid_print(r->lost[i], text);
            strcat(text, " is also not responding but was not listed as lost; check the list of "
                         "lost members again");
            fail(r, BASE_E_INVALID, text);
            return;
        }

    if (r->client->dry) {
        finish(r);
        return;
    }

    struct ring_change change = {
        .kind = RING_CHANGE_RECOVER,
        .host_id = repl->config.host_id,
        .hosts = r->lost,
        .host_count = r->lost_count,
        .since = ring_next_group_epoch(repl_epoch(repl), base_random_u64(repl->ports.random)),
    };
    base_logf(repl->ports.log, BASE_LOG_WARN,
              "cluster: starting quorum recovery without %zu unresponsive members", r->lost_count);
    repli_topology_propose(repl, &r->topology, &change);
}

/* Probing the members. */

/* Returns true if exactly the current members have been probed. Log entries that were applied after
 * the probes began may have added or removed members. */
static bool has_probed_current_members(const struct repli_quorum_recovery *r)
{
    const struct ring_state *ring = r->repl->ring;
    for (size_t i = 0; i < r->count; i++)
        if (ring_member_find(ring, r->probes[i].host_id) < 0)
            return false;
    const bool is_member = ring_member_find(ring, r->repl->config.host_id) >= 0;
    return r->probes && r->count + is_member == ring->member_count;
}

/* Advances the recovery. Waits until this node has the highest reported epoch, and then evaluates
 * the probe results or probes again. */
static void advance_recovery(struct repl *repl, struct repli_timer *timer)
{
    struct repli_quorum_recovery *r = BASE_CONTAINER(timer, struct repli_quorum_recovery, timer);
    if (ring_group(repl_epoch(repl)) != r->group)
        finish(r); /* another node has completed a recovery */
    else if (repl->metadata->stopped)
        fail(r, BASE_E_STOPPED, repl->metadata->stopped_text);
    else if (r->highest_epoch > repl_epoch(repl) && ++r->polls < POLLS_MAX)
        repli_timer_arm_after(repl, timer, POLL_NS);
    else if (r->highest_epoch > repl_epoch(repl))
        fail(r, BASE_E_UNAVAILABLE,
             "another live member has newer metadata log entries, which could not be fetched; run "
             "the command again");
    else if (has_probed_current_members(r))
        validate_and_propose(r);
    else
        probe_all(r);
}

static void probe_member(struct repl *repl, struct probe *probe)
{
    static const struct base_slice none;
    int member = ring_member_find(repl->ring, probe->host_id);
    probe->attempts++;
    if (member >= 0)
        repli_call_start(repl, &probe->call, repli_member_peer(repl, (size_t)member),
                         REPL_LANE_GOSSIP, REPL_VERB_ECHO, none, PROBE_TIMEOUT_NS);
}

static void on_probe_response(struct repl *repl, struct repli_call *call, int rc,
                              const struct base_message *reply)
{
    struct probe *probe = BASE_CONTAINER(call, struct probe, call);
    struct repli_quorum_recovery *r = repl->metadata->quorum_recovery;
    if (rc == BASE_E_TIMEOUT && !reply && probe->attempts < PROBES_MAX) {
        probe_member(repl, probe);
        if (probe->call.pending)
            return;
    }
    probe->is_alive = rc == BASE_OK || reply; /* an error response also proves liveness */
    if (reply && reply->epoch > r->highest_epoch)
        r->highest_epoch = reply->epoch;
    BASE_ASSERT(r->pending > 0);
    if (--r->pending == 0)
        repli_timer_arm_after(repl, &r->timer, 0);
}

static void probe_all(struct repli_quorum_recovery *r)
{
    struct repl *repl = r->repl;

    discard_probes(r);
    r->highest_epoch = repl_epoch(repl);
    r->probes = calloc(repl->ring->member_count + 1, sizeof *r->probes);
    if (!r->probes) {
        fail(r, BASE_E_NOMEM, "out of memory");
        return;
    }

    for (size_t i = 0; i < repl->ring->member_count; i++) {
        struct repli_peer peer = repli_member_peer(repl, i);
        if (repli_is_self(repl, peer.host_id))
            continue;
        struct probe *probe = &r->probes[r->count++];
        *probe = (struct probe){.call.done = on_probe_response, .host_id = peer.host_id};
        r->pending++;
        probe_member(repl, probe);
    }

    if (r->pending == 0)
        repli_timer_arm_after(repl, &r->timer, 0);
}

/* Entry points. */

static void refuse(struct repl_quorum_recovery *client, int rc, const char *text)
{
    client->outcome.rc = base_err_set(&client->outcome.err, rc, "%s", text);
    client->done(client);
}

void repl_quorum_recovery_start(struct repl *repl, struct repl_quorum_recovery *client)
{
    repli_event_begin(repl);

    client->outcome = (struct repl_outcome){.rc = BASE_OK};
    client->lost = NULL;
    client->lost_count = 0;

    struct repli_quorum_recovery *r = NULL;
    if (repli_is_coordinator_only(repl) || repl_stage(repl) != REPL_MEMBER) {
        refuse(client, BASE_E_INVALID,
               "this node is not a member of a cluster; run the command on a member");
    } else if (repl->metadata->quorum_recovery) {
        refuse(client, BASE_E_BUSY, "a quorum recovery is already in progress on this node");
    } else if (!(r = calloc(1, sizeof *r))) {
        refuse(client, BASE_E_NOMEM, "out of memory");
    } else {
        r->repl = repl;
        r->client = client;
        r->topology.done = on_proposal_done;
        r->timer.fired = advance_recovery;
        r->group = ring_group(repl_epoch(repl));
        repl->metadata->quorum_recovery = r;
        repl->client_requests++;
        probe_all(r);
    }

    repli_event_end(repl);
}

void repli_quorum_recovery_close(struct repl *repl)
{
    if (repl->metadata->quorum_recovery)
        fail(repl->metadata->quorum_recovery, BASE_E_CLOSED, "this node is shutting down");
}
