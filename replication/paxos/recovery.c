/* Recovery of a Paxos acceptor that has lost state (docs/design/storage.md#lost-paxos-state).
 *
 * This is unrelated to a recovery round (proposer.c), which completes one partition's open value.
 *
 * A fence on one of the Paxos tables means that promises, accepted values or records of completed
 * rounds may be gone. An acceptor that voted regardless could help to choose a second value, so it
 * abstains until nothing depends on the lost state:
 *
 *  1. It waits until every round that it may have voted in has timed out (`quiet_ns`).
 *  2. It requests each member's highest ballot, and promises no lower one afterwards.
 *  3. It repeats the request until the member holds no value that it accepted before `quiet_ns`.
 *     Acceptors complete such rounds by themselves, using majorities without this node.
 *
 * The acceptor votes on a partition again once the partition's other replicas have all passed step
 * 3. The fences are released when all members have.
 *
 * If the intact replicas of a partition are not a majority (replication factor 2, or several
 * losses), step 3 needs this node. It then votes in the rounds that complete earlier values, but
 * marks its promises as partial, so that such a round needs a response from every replica.
 *
 * If a partition has no other replica, a lost value may be a committed transaction of which no copy
 * exists. The loss then becomes a fence on the partition's own table, which only `scrub` lifts. */
#include <stdlib.h>

#include "model/schema/system_keyspaces.h"
#include "model/type/key.h"
#include "replication/core/fences.h"
#include "replication/paxos/paxos_private.h"
#include "replication/replication.h"
#include "ring/members.h"

#define POLL_NS UINT64_C(250000000)
#define STATUS_LEN (1 + 8 + 8)

/* The last of the steps above that another member has passed. It never decreases. A new loss of
 * state discards all peers, and thus starts again at step 1. */
enum progress {
    PROGRESS_NONE,
    PROGRESS_RESPONDED, /* step 2: `floor` is at least its highest ballot */
    PROGRESS_RECOVERED, /* step 3: it holds no value from before `quiet_ns` */
};

/* What a recovering acceptor knows about another member. */
struct peer {
    struct repli_call call;
    struct peer *next;
    struct base_uuid host_id;
    enum progress progress;
    bool is_recovering; /* it abstains too */
};

struct repli_paxos_recovery {
    /* An instant on the monotonic clock, not a duration. By then every round that this node may
     * have voted in before the loss has timed out (step 1). */
    uint64_t quiet_ns;
    /* Accepted values are missing from memory too, so reads might overlook a chosen one. */
    bool lost_accepted;
    struct peer *peers;
    struct repli_timer timer;
    struct repl_store_op write; /* stores the new ballot floor */
    struct base_buf group;
    bool is_writing;
    uint64_t written_quiet_ns; /* quiet_ns when that write began */
};

static bool is_paxos_table(struct base_uuid id)
{
    return base_uuid_equal(id, repl_paxos_table_id) ||
           base_uuid_equal(id, repl_paxos_done_table_id);
}

static struct peer *find_peer(const struct repli_paxos_recovery *r, struct base_uuid host_id)
{
    struct peer *peer = r->peers;
    while (peer && !base_uuid_equal(peer->host_id, host_id))
        peer = peer->next;
    return peer;
}

static void free_peers(struct repl *repl, struct repli_paxos_recovery *r)
{
    for (struct peer *peer; (peer = r->peers) != NULL;) {
        r->peers = peer->next;
        repli_call_cancel(repl, &peer->call);
        free(peer);
    }
}

void repli_paxos_recovery_close(struct repl *repl)
{
    struct repli_paxos_recovery *r = repl->paxos->recovery;
    if (!r)
        return;
    free_peers(repl, r);
    repli_timer_disarm(repl, &r->timer);
    base_buf_fini(&r->group);
    free(r);
    repl->paxos->recovery = NULL;
    repl->is_abstaining = false;
}

/* This acceptor's status. */

/* Returns the monotonic time at which the oldest open value was accepted, or UINT64_MAX. */
static uint64_t oldest_open_ns(const struct repli_paxos *subsystem)
{
    uint64_t oldest = UINT64_MAX;
    BASE_HASH_FOREACH (const struct repli_instance, i, &subsystem->instances, by_key)
        if (i->accepted && i->first_accepted_ns < oldest)
            oldest = i->first_accepted_ns;
    return oldest;
}

static uint64_t highest_ballot(const struct repli_paxos *subsystem)
{
    uint64_t highest =
        subsystem->floor > subsystem->last_ballot ? subsystem->floor : subsystem->last_ballot;
    for (size_t n = 0; n < REPLI_PAXOS_PROMISE_SLOTS; n++)
        if (highest < subsystem->promises[n].promised)
            highest = subsystem->promises[n].promised;
    BASE_HASH_FOREACH (const struct repli_instance, i, &subsystem->instances, by_key)
        highest = i->promised > highest ? i->promised : highest;
    return highest;
}

/* The reply holds is_abstaining (1 byte), the highest ballot (le64) and the age in nanoseconds of
 * the oldest open value, that is, one whose round is not yet completed (le64). It is an age because
 * monotonic clocks of different nodes are not comparable. The age is 0 if no value is open, and
 * UINT64_MAX if one was loaded from disk (first_accepted_ns is 0), which makes it older than any
 * loss. */
void repli_paxos_handle_status(struct repl *repl, struct repl_inbound *in)
{
    const struct repli_paxos *subsystem = repl->paxos;
    if (!subsystem->loaded) {
        repli_refuse(repl, in, BASE_E_OVERLOADED, "the Paxos state has not been loaded yet");
        return;
    }
    const uint64_t oldest = oldest_open_ns(subsystem);
    uint8_t body[STATUS_LEN] = {repl->is_abstaining};
    base_put_le64(body + 1, highest_ballot(subsystem));
    base_put_le64(body + 9, oldest == UINT64_MAX ? 0
                            : oldest == 0        ? UINT64_MAX
                                                 : repli_now(repl) - oldest);
    repli_reply(repl, in, base_slice(body, sizeof body));
}

/* Polling the members. */

/* Records a member's response to a request sent at `requested_ns`. The first response raises the
 * ballot floor (step 2).
 *
 * The member measured `age_ns` after `requested_ns`, so it accepted its oldest open value no
 * earlier than requested_ns - age_ns. It passes step 3 if that is not before quiet_ns. The
 * subtraction cannot wrap, because polling starts at quiet_ns. */
static void record_status(struct repl *repl, struct peer *peer, uint64_t requested_ns,
                          uint64_t ballot, uint64_t age_ns)
{
    struct repli_paxos *subsystem = repl->paxos;
    if (peer->progress == PROGRESS_NONE && ballot > subsystem->floor)
        subsystem->floor = ballot;

    if (age_ns <= requested_ns - subsystem->recovery->quiet_ns)
        peer->progress = PROGRESS_RECOVERED;
    else if (peer->progress == PROGRESS_NONE)
        peer->progress = PROGRESS_RESPONDED;
    base_trace(repl->ports.log, "lost state: member %d has passed step %d",
               ring_member_find(repl->ring, peer->host_id),
               peer->progress == PROGRESS_RECOVERED ? 3 : 2);
}

static void on_status_response(struct repl *repl, struct repli_call *call, int rc,
                               const struct base_message *reply)
{
    struct peer *peer = BASE_CONTAINER(call, struct peer, call);
    if (rc != BASE_OK || reply->body.len != STATUS_LEN ||
        base_get_le64(reply->body.data + 1) >= INT64_MAX)
        return;
    peer->is_recovering = reply->body.data[0];
    record_status(repl, peer, call->sent_ns, base_get_le64(reply->body.data + 1),
                  base_get_le64(reply->body.data + 9));
}

/* Requests the member's status if it is alive and no request is pending. Returns whether it has
 * passed step 3. A member that has passed is still polled, to learn whether it is abstaining
 * itself. An abstaining acceptor votes only if it sees too few intact replicas, so two of them that
 * each took the other for intact would wait for each other's vote forever. */
static bool poll_member(struct repl *repl, struct repli_paxos_recovery *r, size_t member)
{
    const struct repli_peer to = repli_member_peer(repl, member);
    struct peer *peer = find_peer(r, to.host_id);
    if (!peer && (peer = calloc(1, sizeof *peer)) != NULL) {
        *peer =
            (struct peer){.call.done = on_status_response, .next = r->peers, .host_id = to.host_id};
        r->peers = peer;
    }
    if (peer && !peer->call.pending && repl_is_alive(repl, to.host_id))
        repli_call_start(repl, &peer->call, to, REPL_LANE_POINT, REPL_VERB_PAXOS_STATUS,
                         (struct base_slice){0}, repl->config.read_timeout_ns);
    return peer && peer->progress == PROGRESS_RECOVERED;
}

/* Completes rewrite_reservation(). Releases the fences (ranges marked as possibly lost) of the
 * Paxos tables and resumes voting, unless the write failed or a new loss has restarted the
 * recovery. */
static void end_recovery(struct repl_store_op *op)
{
    struct repl *repl = op->repl;
    struct repli_paxos_recovery *r = repl->paxos->recovery;
    r->is_writing = false;
    repli_fences_refresh(repl);
    if (op->rc != BASE_OK || r->written_quiet_ns != r->quiet_ns)
        return;
    for (size_t i = 0; i < repl->fence_count; i++)
        repl->fences[i].is_released |= is_paxos_table(repl->fences[i].range.table_id);
    base_logf(repl->ports.log, BASE_LOG_INFO,
              "Paxos: no round depends on the lost state any longer; this node is voting again");
    repli_paxos_recovery_close(repl);
    repli_fences_notify(repl);
}

/* Rewrites the ballot reservation, whose row may have been lost, and then ends the recovery. */
static void rewrite_reservation(struct repl *repl, struct repli_paxos_recovery *r)
{
    const struct repli_paxos *subsystem = repl->paxos;
    base_buf_reset(&r->group);
    const uint64_t upto =
        subsystem->reserved > subsystem->floor ? subsystem->reserved : subsystem->floor;
    if (repli_paxos_put_reserved(&r->group, upto, subsystem->allows_long_leases) != BASE_OK)
        return;
    r->is_writing = true;
    r->written_quiet_ns = r->quiet_ns;
    r->write = (struct repl_store_op){0};
    repli_store_write(repl, &r->write, &r->group, 1, REPL_DURABLE_SYNCED, end_recovery);
}

/* Polls all other members, and writes the floor once they and this node have passed step 3. */
static void poll_members(struct repl *repl, struct repli_timer *timer)
{
    struct repli_paxos_recovery *r = repl->paxos->recovery;
    if (repl->draining)
        return;
    repli_timer_arm_after(repl, timer, POLL_NS);
    bool all_recovered = repl->paxos->loaded && repli_self_index(repl) >= 0 &&
                         oldest_open_ns(repl->paxos) >= r->quiet_ns;
    for (size_t member = 0; member < repl->ring->member_count; member++)
        if (!repli_is_self(repl, repl->ring->members[member].host_id))
            all_recovered &= poll_member(repl, r, member);
    if (all_recovered && !r->is_writing)
        rewrite_reservation(repl, r);
}

void repli_paxos_on_fences(struct repl *repl)
{
    struct repli_paxos *subsystem = repl->paxos;
    bool is_new = false, lost_accepted = false;

    for (size_t i = 0; i < repl->fence_count; i++) {
        const struct repli_fence *fence = &repl->fences[i];
        if (!is_paxos_table(fence->range.table_id) || fence->is_released)
            continue;
        is_new |= fence->is_new || !subsystem->recovery;
        lost_accepted |=
            !subsystem->loaded && base_uuid_equal(fence->range.table_id, repl_paxos_table_id);
    }
    if (!is_new)
        return;

    if (!repl->is_abstaining)
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "Paxos: this node has lost acceptor state and abstains from lightweight "
                  "transactions until the other replicas have completed all earlier rounds");
    repl->is_abstaining = true;
    if (repli_timer_is_armed(&subsystem->load_retry_timer))
        repli_timer_arm_after(repl, &subsystem->load_retry_timer, 0);

    if (!subsystem->recovery) {
        subsystem->recovery = calloc(1, sizeof *subsystem->recovery);
        if (!subsystem->recovery) {
            repli_fences_notify_later(repl);
            return;
        }
        subsystem->recovery->timer.fired = poll_members;
        base_buf_init(&subsystem->recovery->group, SIZE_MAX);
    }

    struct repli_paxos_recovery *r = subsystem->recovery;
    free_peers(repl, r);
    r->lost_accepted |= lost_accepted;
    r->quiet_ns = repli_now(repl) + repl->config.conditional_timeout_ns +
                  repli_paxos_scale(repl, REPLI_PAXOS_RECOVER_NS);
    repli_timer_arm(repl, &r->timer, r->quiet_ns);
}

/* Partitions without another replica. */

/* Returns whether this node is the only replica of any token in [first, last]. */
static bool is_only_replica(struct repl *repl, const struct model_table *table, int64_t first,
                            int64_t last)
{
    const struct ring_placement *placement = repl_placement(repl, table->keyspace);
    if (!placement)
        return true; /* Memory is exhausted, and a needless fence is the safe mistake. */
    for (const struct ring_range *range = ring_placement_find(placement, first);; range++) {
        if (range->read.count == 1 && ring_set_has(&range->read, repli_self_index(repl)))
            return true;
        if (range->upto >= last)
            return false;
    }
}

/* Returns whether a single fence of the table, no longer pending salvage, covers all of [first,
 * last]. */
static bool is_fenced(const struct repl *repl, struct base_uuid table_id, int64_t first,
                      int64_t last)
{
    for (size_t i = 0; i < repl->fence_count; i++) {
        const struct repl_fence *fence = &repl->fences[i].range;
        if (base_uuid_equal(fence->table_id, table_id) && !fence->is_pending &&
            fence->first <= first && last <= fence->last)
            return true;
    }
    return false;
}

/* Returns whether a multi-partition transaction may have written the table. This decides whether a
 * table with a single replica can have lost an accepted value, because lightweight transactions do
 * not use Paxos there. A checked commit may write any user table. Views and system tables qualify
 * only if they are transactional. */
static bool may_be_in_transaction(const struct model_table *table)
{
    return table->options.transactional ||
           !(table->view || model_is_system_keyspace(table->keyspace));
}

bool repli_paxos_find_unfenced_loss(struct repl *repl, struct repl_fence *out)
{
    for (size_t i = 0; i < repl->fence_count && repli_self_index(repl) >= 0; i++) {
        const struct repl_fence *lost = &repl->fences[i].range;
        if (lost->is_pending || !base_uuid_equal(lost->table_id, repl_paxos_table_id))
            continue;
        for (size_t t = 0; t < repl->schema->table_count; t++) {
            const struct model_table *table = repl->schema->tables_by_id[t];
            *out = (struct repl_fence){
                .table_id = table->id, .first = lost->first, .last = lost->last};
            if (!is_fenced(repl, table->id, lost->first, lost->last) &&
                is_only_replica(repl, table, lost->first, lost->last) &&
                may_be_in_transaction(table))
                return true;
        }
    }
    return false;
}

/* What the acceptor may do. */

/* Returns the step that all other replicas of the range have passed. */
static enum progress get_range_progress(const struct repl *repl, const struct ring_range *range)
{
    enum progress least = PROGRESS_RECOVERED;
    for (uint16_t i = 0; i < range->write.count; i++) {
        const struct base_uuid host_id = repl->ring->members[range->write.members[i]].host_id;
        if (repli_is_self(repl, host_id))
            continue;
        const struct peer *peer = find_peer(repl->paxos->recovery, host_id);
        if (!peer)
            return PROGRESS_NONE;
        least = peer->progress < least ? peer->progress : least;
    }
    return least;
}

/* Returns whether the replicas that are not recovering form a majority of `set`. Rounds at
 * LOCAL_SERIAL are completed within this data centre, so it needs such a majority too. */
static bool has_intact_majority(const struct repl *repl, const struct ring_set *set)
{
    unsigned intact = 0, local = 0, local_intact = 0;
    for (uint16_t i = 0; i < set->count; i++) {
        const struct ring_member *member = &repl->ring->members[set->members[i]];
        const struct peer *peer = find_peer(repl->paxos->recovery, member->host_id);
        const bool is_intact = peer && !peer->is_recovering,
                   is_local = base_slice_equal(member->dc, repl->config.dc);
        intact += is_intact;
        local += is_local;
        local_intact += is_local && is_intact;
    }
    return intact >= ring_set_quorum(set, set->count) &&
           (local == 0 || local_intact >= ring_set_quorum(set, local));
}

/* Returns the placement of the table's keyspace, or NULL if it or the recovery state is missing. */
static const struct ring_placement *get_table_placement(struct repl *repl,
                                                        struct base_uuid table_id)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, table_id);
    return table && repl->paxos->recovery ? repl_placement(repl, table->keyspace) : NULL;
}

/* An abstaining acceptor votes on a partition in three cases:
 *  - The other replicas have all passed step 3, and this node's own accepted value, if any, is not
 *    from before quiet_ns.
 *  - The other replicas have all passed step 3, and the round completes an earlier value. This node
 *    may be the only holder of its old value, which no round would find without its vote.
 *  - The round completes an earlier value, the other replicas have all passed step 2, and the
 *    intact (not recovering) replicas are not a majority. While the range is moving, it is enough
 *    that either the old or the new replica set lacks such a majority. */
bool repli_paxos_may_vote(struct repl *repl, const struct repli_instance *i, bool completes)
{
    const struct ring_placement *placement = get_table_placement(repl, i->table_id);
    if (!placement)
        return false;

    const int64_t token = model_token_get(i->pkey);
    const struct ring_range *range = ring_placement_find(placement, token);
    /* This node is the only replica and may have lost the value that a committed multi-partition
     * transaction stored here. If it voted, a node that resolves that transaction would find the
     * value missing and abort the transaction in its other partitions. */
    if (range->read.count == 1 && is_fenced(repl, i->table_id, token, token))
        return false;

    const enum progress progress = get_range_progress(repl, range);
    const bool holds_old_value =
        i->accepted && i->first_accepted_ns < repl->paxos->recovery->quiet_ns;
    if (progress == PROGRESS_RECOVERED && (completes || !holds_old_value))
        return true;

    const bool is_needed = range->move ? !has_intact_majority(repl, &range->move->from) ||
                                             !has_intact_majority(repl, &range->move->to)
                                       : !has_intact_majority(repl, &range->write);
    return completes && is_needed && progress != PROGRESS_NONE;
}

bool repli_paxos_may_read(struct repl *repl, const struct model_read *cmd)
{
    if (repl->paxos->recovery && !repl->paxos->recovery->lost_accepted)
        return true;
    const struct ring_placement *placement = get_table_placement(repl, cmd->table_id);
    if (!placement)
        return false;
    const int64_t first = cmd->pkey.len ? model_token_get(cmd->pkey.data) : cmd->token_after + 1,
                  last = cmd->pkey.len ? first : cmd->token_upto;
    const struct ring_range *range = ring_placement_find(placement, first);
    while (get_range_progress(repl, range) == PROGRESS_RECOVERED && range->upto < last)
        range++;
    return get_range_progress(repl, range) == PROGRESS_RECOVERED;
}

/* The wait applies only if accepted values were lost (`lost_accepted`), and lasts until every other
 * live member has passed step 3. Members that are down are not waited for. */
bool repli_paxos_awaits_live_members(const struct repl *repl)
{
    const struct repli_paxos_recovery *r = repl->paxos->recovery;
    for (size_t i = 0; r && r->lost_accepted && i < repl->ring->member_count; i++) {
        const struct base_uuid host_id = repl->ring->members[i].host_id;
        const struct peer *peer = find_peer(r, host_id);
        if (!repli_is_self(repl, host_id) && repl_is_alive(repl, host_id) &&
            !(peer && peer->progress == PROGRESS_RECOVERED))
            return true;
    }
    return false;
}
