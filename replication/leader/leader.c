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

#define FOREACH_REQUEST(r, k)                                                                      \
    for (struct repli_leader_request *r = TAILQ_FIRST(&(k)->requests), *next_;                     \
         r && (next_ = TAILQ_NEXT(r, link), true); r = next_)

/* Replies. */

static void refuse(struct repli_leader *k, struct repli_leader_request *r, int rc, const char *text)
{
    repli_leader_respond(k->repl, r, rc, base_slice_str(text));
}

static void refuse_all(struct repli_leader *k, int rc, const char *text)
{
    FOREACH_REQUEST (r, k)
        if (r != k->writing)
            refuse(k, r, rc, text);
}

static void decline(struct repli_leader *k, struct repli_leader_request *r)
{
    refuse(k, r, BASE_E_BUSY, "the leader declines the request");
}

/* Returns the member's place among the replicas of the head, from 1, or else 0. */
static unsigned find_replica(struct repli_leader *k, struct base_uuid host_id)
{
    const struct ring_set *replicas = repli_leader_get_replicas(k->repl, k->table);
    for (unsigned i = 0; replicas && i < replicas->count; i++)
        if (base_uuid_equal(k->repl->ring->members[replicas->members[i]].host_id, host_id))
            return i + 1;
    return 0;
}

static void reply(struct repli_leader *k, struct repli_leader_request *r)
{
    struct model_db_reply head = {.held_ns = k->now_ns - r->arrived_ns,
                                  .lease_ns = repli_leader_grant(k, r)};
    head.replica = find_replica(k, k->repl->config.host_id);
    if (repli_leader_count_waiters(k) >= CROWD_MIN)
        head.await_replica = find_replica(k, k->standing->fastest_peer);
    if (r->body.kind == MODEL_DB_READ)
        repli_record_read_latency(k->repl,
                                  &(struct model_read){.table_id = k->table_id, .pkey = k->pkey},
                                  repli_now(k->repl) - head.held_ns);
    if (r->body.kind == MODEL_DB_AWAIT)
        head.position = repli_leader_get_position(k, &r->body.ticket);

    struct base_buf out;
    base_buf_init(&out, SIZE_MAX / 2);
    base_buf_add(&out, &head, sizeof head);
    if (r->body.kind != MODEL_DB_WATCH)
        repli_leader_put_rows(k, r->ballot ? &k->next.tip : &k->state.tip, r->body.after, &out);
    if (r->body.kind == MODEL_DB_LIST)
        repli_leader_put_names(k, &out);

    if (base_buf_end(&out) == BASE_OK)
        repli_leader_respond(k->repl, r, BASE_OK, base_buf_view(&out));
    else
        refuse(k, r, BASE_E_UNKNOWN, "the leader is out of memory");
    base_buf_fini(&out);
}

/* Returns true if the leader's rows were current at some instant after the request's arrival. */
static bool is_current_for(const struct repli_leader *k, const struct repli_leader_request *r)
{
    return k->standing->confirmed > r->round_count ||
           (!r->body.distrusts_clock && k->now_ns < k->standing->lease_until_ns);
}

/* A WATCH needs no rows, so it is answered in any phase. */
static void answer_watch(struct repli_leader *k, struct repli_leader_request *r)
{
    const struct repli_lease *lease = repli_leader_find_lease(k, r->body.lease);
    if (!lease || lease->is_recalled || k->now_ns >= r->due_ns ||
        k->standing->lease_until_ns > lease->until_ns + EXTENSION_NS)
        reply(k, r);
    else
        repli_leader_wake_at(k, lease->until_ns < r->due_ns ? lease->until_ns : r->due_ns);
}

/* Writes. */

static bool is_next_different(const struct repli_leader *k)
{
    const size_t len = offsetof(struct model_db_state, queue.tickets) +
                       k->state.queue.count * sizeof(struct model_db_ticket);
    return memcmp(&k->next, &k->state, len) != 0;
}

static void write_next_state(struct repli_leader *k, struct repli_leader_request *r)
{
    /* A client that has seen no writer concludes from a swap of the waitlist that it has the turn.
     * The first writer therefore also advances the waitlist, so that such a swap fails. */
    k->next.admitted +=
        k->next.queue.count && !k->state.queue.count && k->state.admitted == k->waitlist.version;

    BASE_ASSERT(!k->writing && k->next.version == k->state.version);
    BASE_ASSERT(k->next.tip.commit_id == k->state.tip.commit_id ||
                !repli_leader_has_readers(k)); /* invariant 3 */
    k->writing = r;
    k->next.version++;
    repli_leader_write(
        k, MODEL_DB_SLOT_STATE, model_db_register_encode(MODEL_DB_SLOT_STATE, &k->next, k->encoded),
        r && r->body.kind == MODEL_DB_SWAP ? r->body.commit : (struct base_slice){0});
}

/* Returns true unless the request is a commit that only the client's own write can handle. That one
 * can tell for certain whether full disks have refused it. */
static bool can_log(struct repli_leader *k, const struct model_db_request *swap)
{
    return !swap->commit.len ||
           (swap->slot == MODEL_DB_SLOT_STATE &&
            model_db_count_logged(&k->state.tip) < MODEL_DB_LOG_COMMITS_MAX &&
            k->now_ns >= k->standing->full_until_ns && repli_has_space(k->repl, swap->commit.len));
}

/* Answers a SWAP or a LEAVE, starts its write, or leaves it waiting for leases or for a round. */
static void try_write(struct repli_leader *k, struct repli_leader_request *r)
{
    const struct model_db_request *body = &r->body;
    const bool is_swap = body->kind == MODEL_DB_SWAP, is_current = is_current_for(k, r);

    if (is_swap && !base_slice_equal(body->expected, base_buf_view(&k->rows[body->slot].data))) {
        if (is_current)
            refuse(k, r, BASE_E_CONDITION, "the register has changed");
    } else if (is_swap &&
               (body->slot == MODEL_DB_SLOT_WAITLIST || !body->data.len || !can_log(k, body))) {
        decline(k, r);
    } else if (is_swap && body->slot == MODEL_DB_SLOT_HISTORY) {
        k->writing = r;
        k->next = k->state;
        repli_leader_write(k, MODEL_DB_SLOT_HISTORY, body->data, body->commit);
    } else if (!repli_leader_draft(k, r)) {
        decline(k, r);
    } else if (!is_next_different(k)) {
        if (is_current && is_swap)
            repli_leader_adopt_state(k, r);
        if (is_current)
            reply(k, r);
    } else if ((k->next.database_id == k->state.database_id &&
                memcmp(&k->next.tip, &k->state.tip, sizeof k->state.tip) == 0) ||
               repli_leader_recall(k, true)) {
        write_next_state(k, r);
    }
}

/* Steps. */

static bool can_serve(const struct repli_leader *k)
{
    return !k->standing->is_broken && (k->standing->phase == REPLI_STANDING_READY ||
                                       k->standing->phase == REPLI_STANDING_RENEWING);
}

/* Answers the reads, and the waiters that have the turn or have waited long enough. */
static void answer_reads(struct repli_leader *k)
{
    /* A waiter that is about to get the turn is not notified that it lacks it. */
    const bool is_granting = repli_leader_draft(k, NULL) && is_next_different(k);
    FOREACH_REQUEST (r, k) {
        const bool awaits = r->body.kind == MODEL_DB_AWAIT;
        if (r->body.kind > MODEL_DB_AWAIT || r->body.kind == MODEL_DB_WATCH ||
            !is_current_for(k, r))
            continue;

        if (!awaits || repli_leader_is_holder(k, &r->body.ticket) ||
            (k->now_ns >= r->due_ns && !is_granting))
            reply(k, r);
        else if (!is_granting)
            repli_leader_wake_at(k, r->due_ns);
    }
}

static void serve_requests(struct repli_leader *k)
{
    /* A round may end at once, and its end changes the list. */
    const uint64_t round_count = k->standing->round_count;
    BASE_ASSERT(can_serve(k) && !k->writing); /* invariant 1 */
    answer_reads(k);
    FOREACH_REQUEST (r, k) {
        if (r->body.kind > MODEL_DB_AWAIT)
            try_write(k, r);
        if (k->standing->round_count != round_count || !can_serve(k))
            return;
    }

    if (repli_leader_draft(k, NULL) && is_next_different(k)) {
        write_next_state(k, NULL);
        return;
    }

    const uint64_t fifth_ns = k->standing->lease_ns / 5;
    const uint64_t renewal_ns =
        k->standing->began_ns + (fifth_ns > RENEWAL_NS ? fifth_ns : RENEWAL_NS);
    const bool is_in_use = !TAILQ_EMPTY(&k->requests) || k->used_ns > renewal_ns;
    bool needs_round = is_in_use && k->now_ns >= renewal_ns;
    FOREACH_REQUEST (r, k)
        needs_round |= r->body.kind != MODEL_DB_WATCH && !is_current_for(k, r);

    if (needs_round && k->standing->phase == REPLI_STANDING_READY)
        repli_standing_propose(k->repl, k->standing, (struct base_slice){0});
    else if (is_in_use && !needs_round)
        repli_leader_wake_at(k, renewal_ns);
}

/* Lets the replica that has forwarded the next holder's AWAIT announce the turn, if that replica's
 * own vote will complete the write in progress. */
static void announce_turn(struct repli_leader *k)
{
    FOREACH_REQUEST (r, k) {
        if (r->body.kind == MODEL_DB_AWAIT && r->in && k->next.queue.count &&
            model_db_is_same_ticket(k->next.queue.tickets, &r->body.ticket) &&
            r->round_count < k->standing->round_count &&
            repli_standing_lacks_only(k->standing, r->in->message.sender)) {
            r->ballot = k->standing->ballot;
            k->announced_round = k->standing->round_count;
            reply(k, r);
        }
    }
}

/* The sender of a request has just shown that it is not the leader, so it gets the request back
 * only to learn that it is the successor. */
static bool can_forward(const struct repli_leader *k, const struct repli_leader_request *r,
                        int member)
{
    if (member < 0)
        return false;

    const struct base_uuid host_id = k->repl->ring->members[member].host_id;
    const bool is_heir = k->has_ceded && base_uuid_equal(host_id, k->writers_home);
    return (is_heir || !r->in || !base_uuid_equal(r->in->message.sender, host_id)) &&
           (k->now_ns >= k->unreachable_until_ns || !base_uuid_equal(host_id, k->unreachable));
}

/* Leaves the requests to another leader, or acquires the ballot for them. */
static void seek_ballot(struct repli_leader *k)
{
    const int leased = repli_standing_find_other(k->repl, k->table_id, k->pkey);

    /* Mere readers take the ballot neither from a leader nor from writers that bypass it. */
    const bool is_taken = leased >= 0 || k->now_ns < k->standing->contended_until_ns;
    FOREACH_REQUEST (r, k) {
        const int other = leased >= 0 ? leased : repli_leader_find_preferred(k, r);
        if (can_forward(k, r, other)) {
            repli_leader_probe(k, (size_t)other);
            repli_leader_forward(k->repl, r, (size_t)other);
        } else if (r->body.kind == MODEL_DB_WATCH) {
            reply(k, r);
        } else if (r->body.kind < MODEL_DB_AWAIT && is_taken) {
            decline(k, r);
        }
    }

    if (!TAILQ_EMPTY(&k->requests) && k->now_ns < k->standing->backoff_until_ns)
        repli_leader_wake_at(k, k->standing->backoff_until_ns);
    else if (!TAILQ_EMPTY(&k->requests))
        repli_leader_acquire(k);
}

/* A reply that gives a snapshot also vouches for the client's schema. */
static bool is_outdated(const struct repli_leader *k, const struct repli_leader_request *r)
{
    const bool gives_snapshot = r->body.kind == MODEL_DB_READ || r->body.kind == MODEL_DB_AWAIT;
    return r->call->epoch < (gives_snapshot ? repl_epoch(k->repl) : k->table->truncated_epoch);
}

static void step_once(struct repli_leader *k)
{
    struct repli_standing *standing = k->standing;
    const bool is_between_writes =
        standing->phase == REPLI_STANDING_READY || standing->phase == REPLI_STANDING_RENEWING;
    k->now_ns = repli_uptime(k->repl);
    k->wake_ns = k->used_ns + IDLE_NS > k->now_ns ? k->used_ns + IDLE_NS : k->now_ns + RENEWAL_NS;
    repli_leader_expire_leases(k);
    repli_leader_choose_lease(k);
    if (!k->table)
        refuse_all(k, BASE_E_UNAVAILABLE, "the node has stopped leading the database; retry");

    FOREACH_REQUEST (r, k) {
        const uint64_t deadline_ns = r->arrived_ns + r->call->timeout_ns;
        if (r != k->writing && is_outdated(k, r))
            refuse(k, r, BASE_E_STALE, "the schema has changed");
        else if (r != k->writing && k->now_ns >= deadline_ns)
            refuse(k, r, BASE_E_UNAVAILABLE, "the leader has not obtained the head in time");
        else if (r != k->writing)
            repli_leader_wake_at(k, deadline_ns);
    }

    standing->is_broken |= k->now_ns >= k->used_ns + IDLE_NS;
    if (standing->is_broken && is_between_writes && repli_leader_recall(k, true)) {
        repli_standing_release(k->repl, standing);
        k->quiet_until_ns = 0;
    }

    if (standing->phase == REPLI_STANDING_NONE && k->table)
        seek_ballot(k);
    else if (can_serve(k))
        serve_requests(k);
    else if (standing->phase == REPLI_STANDING_WRITING)
        announce_turn(k);

    FOREACH_REQUEST (r, k)
        if (r->body.kind == MODEL_DB_WATCH)
            answer_watch(k, r);
}

/* May free the leader. A step that causes an event is followed by another. */
static void step(struct repli_leader *k)
{
    k->needs_step = true;
    if (k->is_stepping || k->repl->closing)
        return;

    for (k->is_stepping = true; k->needs_step;) {
        k->needs_step = false;
        step_once(k);
    }
    k->is_stepping = false;

    const uint64_t delay_ns = k->wake_ns > k->now_ns ? k->wake_ns - k->now_ns : 0;
    if (k->standing->phase == REPLI_STANDING_NONE && TAILQ_EMPTY(&k->requests) &&
        (!k->table || k->now_ns >= k->used_ns + IDLE_NS))
        repli_leader_free(k);
    else
        repli_timer_arm(k->repl, &k->timer, repli_precise_now(k->repl) + delay_ns);
}

/* Events. */

static void on_timer(struct repl *repl, struct repli_timer *timer)
{
    (void)repl;
    step(BASE_CONTAINER(timer, struct repli_leader, timer));
}

static void finish_write(struct repli_leader *k, const struct base_err *result)
{
    struct repli_leader_request *r = k->writing;
    const uint64_t sequence = k->state.tip.sequence;
    k->writing = NULL;
    if (base_err_code(result) == BASE_OK && k->next.version != k->state.version)
        repli_leader_adopt_state(k, r);
    if (r && k->table && k->state.tip.sequence != sequence)
        repli_leader_note_commit(k, r);

    if (r && base_err_code(result) == BASE_OK && k->table)
        reply(k, r);
    else if (r)
        refuse(k, r, BASE_E_UNKNOWN,
               base_err_code(result) ? base_err_text(result) : "the leader has stopped");
}

/* Logs and counts an acquisition, unless it has only replaced this node's own ballot. */
static void note_leadership(struct repli_leader *k)
{
    if (!k->has_led || !base_uuid_equal(k->standing->successor, (struct base_uuid){0})) {
        k->repl->stats.leader_changes++;
        REPLI_LEADER_LOG(k, BASE_LOG_INFO, "this node is the leader from commit %" PRIu64 " on",
                         k->state.tip.sequence);
    }
    k->has_led = true;
    k->has_ceded = false;
    k->standing->successor = (struct base_uuid){0};
}

static void on_round_done(struct repl *repl, void *ctx, enum repli_standing_phase phase,
                          const struct base_err *result, struct base_slice rows)
{
    struct repli_leader *k = ctx;
    k->now_ns = repli_uptime(repl);

    if (phase == REPLI_STANDING_WRITING) {
        finish_write(k, result);
    } else if (phase == REPLI_STANDING_ACQUIRING && base_err_code(result) != BASE_OK) {
        refuse_all(k, BASE_E_UNAVAILABLE, base_err_text(result));
    } else if (phase == REPLI_STANDING_ACQUIRING && !repli_leader_load(k, rows)) {
        /* A client that reads the head itself finds out what is wrong with it. */
        k->standing->is_broken = true;
        refuse_all(k, BASE_E_BUSY, "the leader cannot use the head");
    } else if (phase == REPLI_STANDING_ACQUIRING) {
        note_leadership(k);
    }
    step(k);
}

static bool exceeds_share(const struct repli_leader *k, uint64_t client)
{
    size_t count = 0;
    FOREACH_REQUEST (r, k)
        count += r->body.kind < MODEL_DB_AWAIT && r->call->client == client;
    return count > 2 * REPLI_LEADER_SHARE_MAX;
}

void repli_leader_serve(struct repli_leader *k, struct repli_leader_request *r)
{
    k->now_ns = k->used_ns = repli_uptime(k->repl);
    r->leader = k;
    r->round_count = k->standing->round_count;
    TAILQ_INSERT_TAIL(&k->requests, r, link);

    repli_leader_end_lease(k, r->body.ended_lease);
    repli_leader_note_reader(k, r);
    repli_leader_note_writer(k, r);
    if (r->body.kind < MODEL_DB_AWAIT && exceeds_share(k, r->call->client))
        decline(k, r);
    step(k);
}

/* Life cycle. */

struct repli_leader *repli_leader_find(struct repl *repl, const struct model_table *head)
{
    struct repli_leaders *leaders = repl->leaders;
    struct repli_leader *k = repli_leader_get(repl, head->id);
    if (k)
        return k;

    if (leaders->count == LEADERS_MAX || !(k = calloc(1, sizeof *k)))
        return NULL;
    k->pkey = model_db_encode_key(head, 0, 0, &k->pkey_bytes);
    if (!(k->standing = repli_standing_new(repl, head->id, k->pkey))) {
        free(k);
        return NULL;
    }

    k->repl = repl;
    k->table_id = head->id;
    k->table = head;
    k->timer.fired = on_timer;
    k->standing->done = on_round_done;
    k->standing->ctx = k;
    k->standing->wake = &k->timer;
    TAILQ_INIT(&k->requests);
    LIST_INSERT_HEAD(&leaders->all, k, link);
    leaders->count++;
    return k;
}

void repli_leader_reset(struct repli_leader *k)
{
    const struct model_table *head = repli_leader_find_head(k->repl, k->table_id);
    const struct ring_set *replicas = head ? repli_leader_get_replicas(k->repl, head) : NULL;
    const bool is_replica = replicas && ring_set_has(replicas, repli_self_index(k->repl));

    k->table = is_replica && !k->repl->draining ? head : NULL;
    k->standing->successor_seen_ns = 0;
    k->standing->is_broken = true;
    repli_timer_arm_after(k->repl, &k->timer, 0);
}

void repli_leader_free(struct repli_leader *k)
{
    FOREACH_REQUEST (r, k)
        refuse(k, r, r == k->writing ? BASE_E_UNKNOWN : BASE_E_UNAVAILABLE,
               "this node is shutting down");

    repli_leader_drop_rows(k, 0, false);
    repli_standing_free(k->repl, k->standing);
    repli_timer_disarm(k->repl, &k->timer);
    repli_call_cancel(k->repl, &k->probe);
    LIST_REMOVE(k, link);
    k->repl->leaders->count--;
    free(k->writers);
    free(k->leases);
    free(k);
}
