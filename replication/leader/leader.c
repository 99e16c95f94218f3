/* The leader of one database. Every event leads to a step, which starts the round that is needed
 * next and answers the requests that can be answered. README.md has the invariants. */
#include <inttypes.h>
#include <stdlib.h>

#include "model/row/read.h"
#include "replication/core/space.h"
#include "replication/leader/leader_private.h"
#include "replication/replication.h"
#include "ring/members.h"

enum { LEADERS_MAX = 1024 };
/* Behind fewer waiters than this, an AWAIT has no time for the detour through another replica. */
enum { CROWD_MIN = 2 };
#define RENEWAL_NS (80 * REPLI_LEADER_MS)   /* of the leader's own lease, while it is in use */
#define EXTENSION_NS (40 * REPLI_LEADER_MS) /* the least that is worth a reply to a WATCH */
#define IDLE_NS REPLI_STANDING_IDLE_NS

#define FOREACH_REQUEST(r, leader)                                                                 \
    for (struct repli_leader_request *r = TAILQ_FIRST(&(leader)->requests), *next_;                \
         r && (next_ = TAILQ_NEXT(r, link), true); r = next_)

/* Replies. */

static void refuse(struct repli_leader *leader, struct repli_leader_request *r, int rc,
                   const char *text)
{
    repli_leader_respond(leader->repl, r, rc, base_slice_str(text));
}

static void refuse_all(struct repli_leader *leader, int rc, const char *text)
{
    FOREACH_REQUEST (r, leader)
        if (r != leader->writing)
            refuse(leader, r, rc, text);
}

/* Makes the client read or write the head itself (model/database/messages.h). */
static void decline(struct repli_leader *leader, struct repli_leader_request *r)
{
    refuse(leader, r, BASE_E_BUSY, "the leader declines the request");
}

/* Returns the member's place among the replicas of the head, from 1, or else 0. */
static unsigned find_replica(struct repli_leader *leader, struct base_uuid host_id)
{
    const struct ring_set *replicas = repli_leader_get_replicas(leader->repl, leader->table);
    for (unsigned i = 0; replicas && i < replicas->count; i++)
        if (base_uuid_equal(leader->repl->ring->members[replicas->members[i]].host_id, host_id))
            return i + 1;
    return 0;
}

/* Returns true if the leader's rows were current at some instant after the request's arrival.
 *
 * Safeguard NO_CONFIRMATION: The leader answers from memory only while its lease holds, or after
 * the success of a round that began after the request arrived. */
static bool is_current_for(const struct repli_leader *leader, const struct repli_leader_request *r)
{
    return leader->standing->confirmed > r->round_count ||
           (!r->body.distrusts_clock && leader->now_ns < leader->standing->lease_until_ns);
}

/* Answers a request with the leader's rows. An early reply (`r->ballot`) shows the write in
 * progress, and the replica that receives it holds it back until that write is chosen. */
static void reply(struct repli_leader *leader, struct repli_leader_request *r)
{
    /* Invariant 1. The reply to a WATCH has no rows. */
    BASE_ASSERT(r->body.kind == MODEL_DB_WATCH || r->ballot || is_current_for(leader, r));

    struct model_db_reply head = {.held_ns = leader->now_ns - r->arrived_ns,
                                  .lease_ns = repli_leader_grant(leader, r)};
    head.replica = find_replica(leader, leader->repl->config.host_id);
    if (repli_leader_count_waiters(leader) >= CROWD_MIN)
        head.await_replica = find_replica(leader, leader->standing->fastest_peer);
    if (r->body.kind == MODEL_DB_READ)
        repli_record_read_latency(
            leader->repl, &(struct model_read){.table_id = leader->table_id, .pkey = leader->pkey},
            repli_now(leader->repl) - head.held_ns);
    if (r->body.kind == MODEL_DB_AWAIT)
        head.position = repli_leader_get_position(leader, &r->body.ticket);

    struct base_buf out;
    base_buf_init(&out, SIZE_MAX / 2);
    base_buf_add(&out, &head, sizeof head);
    if (r->body.kind != MODEL_DB_WATCH)
        repli_leader_put_rows(leader, r->ballot ? &leader->next.tip : &leader->state.tip,
                              r->body.after, &out);
    if (r->body.kind == MODEL_DB_LIST)
        repli_leader_put_names(leader, &out);

    if (base_buf_end(&out) == BASE_OK)
        repli_leader_respond(leader->repl, r, BASE_OK, base_buf_view(&out));
    else
        refuse(leader, r, BASE_E_UNKNOWN, "the leader is out of memory");
    base_buf_fini(&out);
}

/* A WATCH needs no rows, so it is answered in any phase. */
static void answer_watch(struct repli_leader *leader, struct repli_leader_request *r)
{
    const struct repli_lease *lease = repli_leader_find_lease(leader, r->body.lease);
    if (!lease || lease->state != REPLI_LEASE_GRANTED || leader->now_ns >= r->due_ns ||
        leader->standing->lease_until_ns > lease->until_ns + EXTENSION_NS)
        reply(leader, r);
    else
        repli_leader_wake_at(leader, lease->until_ns < r->due_ns ? lease->until_ns : r->due_ns);
}

/* Writes. */

static bool is_next_different(const struct repli_leader *leader)
{
    const size_t len = offsetof(struct model_db_state, queue.tickets) +
                       leader->state.queue.count * sizeof(struct model_db_ticket);
    return memcmp(&leader->next, &leader->state, len) != 0;
}

/* Starts to write leader->next, for `r` or, if that is NULL, only to change the queue. */
static void write_next_state(struct repli_leader *leader, struct repli_leader_request *r)
{
    /* A client that has seen no writer concludes from a swap of the waitlist that it has the turn.
     * The first writer therefore also advances the waitlist, so that such a swap fails. */
    leader->next.admitted += leader->next.queue.count && !leader->state.queue.count &&
                             leader->state.admitted == leader->waitlist.version;

    BASE_ASSERT(leader->next.version == leader->state.version);
    BASE_ASSERT(leader->next.tip.commit_id == leader->state.tip.commit_id ||
                !repli_leader_has_readers(leader)); /* invariant 3 */
    leader->next.version++;
    repli_leader_write(
        leader, r, MODEL_DB_SLOT_STATE,
        model_db_register_encode(MODEL_DB_SLOT_STATE, &leader->next, leader->encoded));
}

/* Returns true unless the request is a commit that only the client's own write can handle. That one
 * can tell for certain whether full disks have refused it. */
static bool can_log(struct repli_leader *leader, const struct model_db_request *swap)
{
    return !swap->commit.len ||
           (swap->slot == MODEL_DB_SLOT_STATE &&
            model_db_count_logged(&leader->state.tip) < MODEL_DB_LOG_COMMITS_MAX &&
            leader->now_ns >= leader->standing->full_until_ns &&
            repli_has_space(leader->repl, swap->commit.len));
}

/* Answers a SWAP or a LEAVE, starts its write, or leaves it waiting for leases or for a round. */
static void try_write(struct repli_leader *leader, struct repli_leader_request *r)
{
    const struct model_db_request *body = &r->body;
    const bool is_swap = body->kind == MODEL_DB_SWAP, is_current = is_current_for(leader, r);

    if (is_swap &&
        !base_slice_equal(body->expected, base_buf_view(&leader->rows[body->slot].data))) {
        if (is_current)
            refuse(leader, r, BASE_E_CONDITION, "the register has changed");
    } else if (is_swap && (body->slot == MODEL_DB_SLOT_WAITLIST || !body->data.len ||
                           !can_log(leader, body))) {
        decline(leader, r);
    } else if (is_swap && body->slot == MODEL_DB_SLOT_HISTORY) {
        leader->next = leader->state;
        repli_leader_write(leader, r, MODEL_DB_SLOT_HISTORY, body->data);
    } else if (!repli_leader_draft(leader, r)) {
        decline(leader, r);
    } else if (!is_next_different(leader)) {
        if (is_current && is_swap)
            repli_leader_adopt_state(leader, r);
        if (is_current)
            reply(leader, r);
    } else if ((leader->next.database_id == leader->state.database_id &&
                memcmp(&leader->next.tip, &leader->state.tip, sizeof leader->state.tip) == 0) ||
               repli_leader_recall(leader, true)) {
        /* Safeguard NO_RECALL_BEFORE_COMMIT: A state with another commit or database is proposed
         * only once no reader has a lease. */
        write_next_state(leader, r);
    }
}

/* Steps. */

static bool can_serve(const struct repli_leader *leader)
{
    /* Safeguard NO_WAIT_FOR_WRITE: No read is answered during a write, because the write may
     * already be chosen, and an early reply may have revealed that. */
    return !leader->standing->is_broken && (leader->standing->phase == REPLI_STANDING_READY ||
                                            leader->standing->phase == REPLI_STANDING_RENEWING);
}

/* Answers the reads, and the waiters that have the turn or have waited long enough. */
static void answer_reads(struct repli_leader *leader)
{
    /* A waiter that is about to get the turn is not notified that it lacks it. */
    const bool is_granting = repli_leader_draft(leader, NULL) && is_next_different(leader);
    FOREACH_REQUEST (r, leader) {
        const bool awaits = r->body.kind == MODEL_DB_AWAIT;
        if (repli_leader_is_write(r) || r->body.kind == MODEL_DB_WATCH ||
            !is_current_for(leader, r))
            continue;

        if (!awaits || repli_leader_is_holder(leader, &r->body.ticket) ||
            (leader->now_ns >= r->due_ns && !is_granting))
            reply(leader, r);
        else if (!is_granting)
            repli_leader_wake_at(leader, r->due_ns);
    }
}

/* Answers what the leader can answer, and starts at most one round: a write, or else a renewal. */
static void serve_requests(struct repli_leader *leader)
{
    /* A round may end at once, and its end changes the list. */
    const uint64_t round_count = leader->standing->round_count;
    BASE_ASSERT(can_serve(leader) && !leader->writing); /* invariant 1 */
    answer_reads(leader);
    FOREACH_REQUEST (r, leader) {
        if (repli_leader_is_write(r))
            try_write(leader, r);
        if (leader->standing->round_count != round_count || !can_serve(leader))
            return;
    }

    if (repli_leader_draft(leader, NULL) && is_next_different(leader)) {
        write_next_state(leader, NULL);
        return;
    }

    const uint64_t fifth_ns = leader->standing->lease_ns / 5;
    const uint64_t renewal_ns =
        leader->standing->began_ns + (fifth_ns > RENEWAL_NS ? fifth_ns : RENEWAL_NS);
    const bool is_in_use = !TAILQ_EMPTY(&leader->requests) || leader->used_ns > renewal_ns;
    bool needs_round = is_in_use && leader->now_ns >= renewal_ns;
    FOREACH_REQUEST (r, leader)
        needs_round |= r->body.kind != MODEL_DB_WATCH && !is_current_for(leader, r);

    if (needs_round && leader->standing->phase == REPLI_STANDING_READY)
        repli_standing_propose(leader->repl, leader->standing, (struct base_slice){0});
    else if (is_in_use && !needs_round)
        repli_leader_wake_at(leader, renewal_ns);
}

/* Lets the replica that has forwarded the next holder's AWAIT announce the turn, if that replica's
 * own vote will complete the write in progress. */
static void announce_turn(struct repli_leader *leader)
{
    FOREACH_REQUEST (r, leader) {
        if (r->body.kind == MODEL_DB_AWAIT && r->in && leader->next.queue.count &&
            model_db_is_same_ticket(leader->next.queue.tickets, &r->body.ticket) &&
            r->round_count < leader->standing->round_count &&
            repli_standing_lacks_only(leader->standing, r->in->message.sender)) {
            r->ballot = leader->standing->ballot;
            leader->announced_round = leader->standing->round_count;
            reply(leader, r);
        }
    }
}

/* The sender of a request has just shown that it is not the leader, so it gets the request back
 * only to learn that it is the successor. */
static bool can_forward(const struct repli_leader *leader, const struct repli_leader_request *r,
                        int member)
{
    if (member < 0)
        return false;

    const struct base_uuid host_id = leader->repl->ring->members[member].host_id;
    const bool is_heir = leader->has_ceded && base_uuid_equal(host_id, leader->writers_home);
    return (is_heir || !r->in || !base_uuid_equal(r->in->message.sender, host_id)) &&
           (leader->now_ns >= leader->unreachable_until_ns ||
            !base_uuid_equal(host_id, leader->unreachable));
}

/* Leaves the requests to another leader, or acquires the ballot for them. */
static void seek_ballot(struct repli_leader *leader)
{
    BASE_ASSERT(!leader->writing); /* a ballot is released only between writes */
    const int leased = repli_standing_find_other(leader->repl, leader->table_id, leader->pkey);

    /* Mere readers take the ballot neither from a leader nor from writers that bypass it. */
    const bool is_taken = leased >= 0 || leader->now_ns < leader->standing->contended_until_ns;
    FOREACH_REQUEST (r, leader) {
        const int other = leased >= 0 ? leased : repli_leader_find_preferred(leader, r);
        if (can_forward(leader, r, other)) {
            repli_leader_probe(leader, (size_t)other);
            repli_leader_forward(leader->repl, r, (size_t)other);
        } else if (r->body.kind == MODEL_DB_WATCH) {
            reply(leader, r);
        } else if (repli_leader_is_read(r) && is_taken) {
            decline(leader, r);
        }
    }

    if (!TAILQ_EMPTY(&leader->requests) && leader->now_ns < leader->standing->backoff_until_ns)
        repli_leader_wake_at(leader, leader->standing->backoff_until_ns);
    else if (!TAILQ_EMPTY(&leader->requests))
        repli_leader_acquire(leader);
}

/* A reply that gives a snapshot also vouches for the client's schema. */
static bool is_outdated(const struct repli_leader *leader, const struct repli_leader_request *r)
{
    const bool gives_snapshot = r->body.kind == MODEL_DB_READ || r->body.kind == MODEL_DB_AWAIT;
    return r->call->epoch <
           (gives_snapshot ? repl_epoch(leader->repl) : leader->table->truncated_epoch);
}

static void step_once(struct repli_leader *leader)
{
    struct repli_standing *standing = leader->standing;
    const bool is_between_writes =
        standing->phase == REPLI_STANDING_READY || standing->phase == REPLI_STANDING_RENEWING;
    leader->now_ns = repli_uptime(leader->repl);
    const uint64_t idle_ns = leader->used_ns + IDLE_NS;
    leader->wake_ns = idle_ns > leader->now_ns ? idle_ns : leader->now_ns + RENEWAL_NS;
    repli_leader_expire_leases(leader);
    repli_leader_choose_lease(leader);

    if (!leader->table)
        refuse_all(leader, BASE_E_UNAVAILABLE, "the node has stopped leading the database; retry");

    FOREACH_REQUEST (r, leader) {
        const uint64_t deadline_ns = r->arrived_ns + r->call->timeout_ns;
        if (r == leader->writing) /* only the end of its round can answer it */
            continue;

        if (is_outdated(leader, r))
            refuse(leader, r, BASE_E_STALE, "the schema has changed");
        else if (leader->now_ns >= deadline_ns)
            refuse(leader, r, BASE_E_UNAVAILABLE, "the leader has not obtained the head in time");
        else
            repli_leader_wake_at(leader, deadline_ns);
    }

    if (leader->now_ns >= leader->used_ns + IDLE_NS)
        repli_standing_break(standing, "the database is idle");

    /* Safeguard NO_RECALL_BEFORE_RELEASE: A broken ballot is released only once no write is in
     * progress and no reader has a lease. */
    if (standing->is_broken && is_between_writes && repli_leader_recall(leader, true)) {
        repli_standing_release(leader->repl, standing);
        leader->quiet_until_ns = 0;
    }

    if (standing->phase == REPLI_STANDING_NONE && leader->table)
        seek_ballot(leader);
    else if (can_serve(leader))
        serve_requests(leader);
    else if (standing->phase == REPLI_STANDING_WRITING)
        announce_turn(leader);

    FOREACH_REQUEST (r, leader)
        if (r->body.kind == MODEL_DB_WATCH)
            answer_watch(leader, r);
}

/* May free the leader. A step that causes an event is followed by another. */
static void step(struct repli_leader *leader)
{
    leader->needs_step = true;
    if (leader->is_stepping || leader->repl->closing)
        return;

    for (leader->is_stepping = true; leader->needs_step;) {
        leader->needs_step = false;
        step_once(leader);
    }
    leader->is_stepping = false;

    const uint64_t delay_ns =
        leader->wake_ns > leader->now_ns ? leader->wake_ns - leader->now_ns : 0;
    if (leader->standing->phase == REPLI_STANDING_NONE && TAILQ_EMPTY(&leader->requests) &&
        (!leader->table || leader->now_ns >= leader->used_ns + IDLE_NS))
        repli_leader_free(leader);
    else
        repli_timer_arm(leader->repl, &leader->timer, repli_precise_now(leader->repl) + delay_ns);
}

/* Events. */

static void on_timer(struct repl *repl, struct repli_timer *timer)
{
    (void)repl;
    step(BASE_CONTAINER(timer, struct repli_leader, timer));
}

/* Adopts the state that a write has made chosen, and answers the request that it was for. */
static void finish_write(struct repli_leader *leader, const struct base_err *result)
{
    struct repli_leader_request *r = leader->writing;
    BASE_ASSERT(!r || (r->state == REPLI_LEADER_REQUEST_WRITING && r->leader == leader));

    const uint64_t sequence = leader->state.tip.sequence;
    leader->writing = NULL;
    if (base_err_code(result) == BASE_OK && leader->next.version != leader->state.version)
        repli_leader_adopt_state(leader, r);
    if (r && leader->table && leader->state.tip.sequence != sequence)
        repli_leader_note_commit(leader, r);

    if (r && base_err_code(result) == BASE_OK && leader->table)
        reply(leader, r);
    else if (r)
        refuse(leader, r, BASE_E_UNKNOWN,
               base_err_code(result) ? base_err_text(result) : "the leader has stopped");
}

/* Logs and counts an acquisition, unless it has only replaced this node's own ballot. */
static void note_leadership(struct repli_leader *leader)
{
    if (!leader->has_led || !base_uuid_equal(leader->standing->successor, (struct base_uuid){0})) {
        leader->repl->stats.leader_changes++;
        REPLI_LEADER_LOG(leader, BASE_LOG_INFO,
                         "this node is the leader from commit %" PRIu64 " on",
                         leader->state.tip.sequence);
    }
    leader->has_led = true;
    leader->has_ceded = false;
    leader->standing->successor = (struct base_uuid){0};
}

static void on_round_done(struct repl *repl, void *ctx, enum repli_standing_phase phase,
                          const struct base_err *result, struct base_slice rows)
{
    struct repli_leader *leader = ctx;
    leader->now_ns = repli_uptime(repl);

    if (phase == REPLI_STANDING_WRITING) {
        finish_write(leader, result);
    } else if (phase == REPLI_STANDING_ACQUIRING && base_err_code(result) != BASE_OK) {
        refuse_all(leader, BASE_E_UNAVAILABLE, base_err_text(result));
    } else if (phase == REPLI_STANDING_ACQUIRING && !repli_leader_load(leader, rows)) {
        /* A client that reads the head itself finds out what is wrong with it. */
        repli_standing_break(leader->standing, "the registers are unusable");
        refuse_all(leader, BASE_E_BUSY, "the leader cannot use the head");
    } else if (phase == REPLI_STANDING_ACQUIRING) {
        note_leadership(leader);
    }
    step(leader);
}

/* Returns true if the client has more reads waiting than REPLI_LEADER_SHARE_MAX allows. */
static bool exceeds_share(const struct repli_leader *leader, uint64_t client)
{
    size_t count = 0;
    FOREACH_REQUEST (r, leader)
        count += repli_leader_is_read(r) && r->call->client == client;
    return count > 2 * REPLI_LEADER_SHARE_MAX;
}

void repli_leader_serve(struct repli_leader *leader, struct repli_leader_request *r)
{
    BASE_ASSERT(r->state == REPLI_LEADER_REQUEST_HELD && !r->leader);
    leader->now_ns = leader->used_ns = repli_uptime(leader->repl);
    r->leader = leader;
    r->round_count = leader->standing->round_count;
    TAILQ_INSERT_TAIL(&leader->requests, r, link);

    repli_leader_end_lease(leader, r->body.ended_lease);
    repli_leader_note_reader(leader, r);
    repli_leader_note_writer(leader, r);
    if (repli_leader_is_read(r) && exceeds_share(leader, r->call->client))
        decline(leader, r);
    step(leader);
}

/* Life cycle. */

struct repli_leader *repli_leader_find(struct repl *repl, const struct model_table *head)
{
    struct repli_leaders *leaders = repl->leaders;
    struct repli_leader *leader = repli_leader_get(repl, head->id);
    if (leader)
        return leader;

    if (leaders->count == LEADERS_MAX || !(leader = calloc(1, sizeof *leader)))
        return NULL;
    leader->pkey = model_db_encode_key(head, 0, 0, &leader->pkey_bytes);
    if (!(leader->standing = repli_standing_new(repl, head->id, leader->pkey))) {
        free(leader);
        return NULL;
    }

    leader->repl = repl;
    leader->table_id = head->id;
    leader->table = head;
    leader->timer.fired = on_timer;
    leader->standing->done = on_round_done;
    leader->standing->ctx = leader;
    leader->standing->wake = &leader->timer;
    TAILQ_INIT(&leader->requests);
    LIST_INSERT_HEAD(&leaders->all, leader, link);
    leaders->count++;
    return leader;
}

void repli_leader_reset(struct repli_leader *leader)
{
    const struct model_table *head = repli_leader_find_head(leader->repl, leader->table_id);
    const struct ring_set *replicas = head ? repli_leader_get_replicas(leader->repl, head) : NULL;
    const bool is_replica = replicas && ring_set_has(replicas, repli_self_index(leader->repl));

    leader->table = is_replica && !leader->repl->draining ? head : NULL;
    leader->standing->successor_seen_ns = 0;
    repli_standing_break(leader->standing, "the metadata has changed, or the node is draining");
    repli_timer_arm_after(leader->repl, &leader->timer, 0);
}

void repli_leader_free(struct repli_leader *leader)
{
    FOREACH_REQUEST (r, leader)
        refuse(leader, r, r == leader->writing ? BASE_E_UNKNOWN : BASE_E_UNAVAILABLE,
               "this node is shutting down");

    repli_leader_drop_rows(leader, 0, false);
    repli_standing_free(leader->repl, leader->standing);
    repli_timer_disarm(leader->repl, &leader->timer);
    repli_call_cancel(leader->repl, &leader->probe);
    LIST_REMOVE(leader, link);
    leader->repl->leaders->count--;
    free(leader->writers);
    free(leader->leases);
    free(leader);
}
