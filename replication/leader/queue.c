/* The writers that wait in a leader's memory for the turn, which is the database's write lock. This
 * queue only schedules. The turn itself is a ticket at the front of the state's queue, as for any
 * other client, so it outlasts the leader.
 *
 * The leader adds its first waiter to each state that has none of its writers. The commit of one
 * writer thus gives the turn to the next, and writers of plain CQL alternate with them. A renewal
 * names the successor of a long transaction in advance, so that readers of the table can show
 * it. */
#include <inttypes.h>

#include "replication/leader/leader_private.h"
#include "ring/members.h"

/* For how long a writer is remembered after its request has become due. This covers the time
 * between two renewals of a turn. */
#define ABSENCE_NS (400 * REPLI_LEADER_MS)
#define RECHECK_NS (10 * REPLI_LEADER_MS) /* of the connection of an idle holder */

/* Each new state of the head decides afresh whether its holder is ACTIVE, UNAWARE or IDLE. */
#define TO(state) (1u << REPLI_HOLDER_##state)
static const struct repli_state_rule holder_states[] = {
    [REPLI_HOLDER_ACTIVE] = {"active", TO(UNAWARE) | TO(IDLE)},
    [REPLI_HOLDER_UNAWARE] = {"unaware", TO(ACTIVE) | TO(IDLE)},
    [REPLI_HOLDER_IDLE] = {"idle", TO(ACTIVE) | TO(UNAWARE) | TO(DISCONNECTED)},
    [REPLI_HOLDER_DISCONNECTED] = {"disconnected", TO(ACTIVE) | TO(UNAWARE) | TO(IDLE)},
};

void repli_leader_set_holder_state(struct repli_leader *leader, enum repli_holder_state to)
{
    if (leader->holder == to)
        return;

    BASE_ASSERT(holder_states[leader->holder].next & 1u << to);
    REPLI_LEADER_LOG(leader, BASE_LOG_TRACE, "holder of the turn: %s -> %s",
                     holder_states[leader->holder].name, holder_states[to].name);
    leader->holder = to;
}

static struct repli_writer *find_writer(const struct repli_leader *leader, uint64_t connection)
{
    for (size_t i = 0; i < leader->writer_count; i++)
        if (leader->writers[i].ticket.connection == connection)
            return &leader->writers[i];
    return NULL;
}

static bool has_ticket(const struct model_db_queue *queue, const struct model_db_ticket *ticket)
{
    for (size_t i = 0; i < queue->count; i++)
        if (model_db_is_same_ticket(&queue->tickets[i], ticket))
            return true;
    return false;
}

bool repli_leader_is_holder(const struct repli_leader *leader, const struct model_db_ticket *ticket)
{
    return leader->state.queue.count &&
           model_db_is_same_ticket(leader->state.queue.tickets, ticket);
}

void repli_leader_note_writer(struct repli_leader *leader, const struct repli_leader_request *r)
{
    const struct model_db_ticket *ticket = &r->body.ticket;
    struct repli_writer *old = find_writer(leader, ticket->connection);
    if (repli_leader_is_read(r) || !ticket->connection ||
        (old && old->ticket.serial > ticket->serial))
        return;

    const uint64_t waited_ns =
        r->body.waited_ns < leader->now_ns ? r->body.waited_ns : leader->now_ns;
    struct repli_writer writer = {*ticket, .since_ns = leader->now_ns - waited_ns};
    if (old && old->waits && old->ticket.serial == ticket->serial)
        writer = *old;
    writer.waits |= r->body.kind == MODEL_DB_AWAIT;
    writer.expires_ns = r->due_ns + ABSENCE_NS;
    if (repli_leader_is_holder(leader, ticket))
        repli_leader_set_holder_state(leader, REPLI_HOLDER_ACTIVE);

    if (old)
        memmove(old, old + 1,
                (size_t)(leader->writers + --leader->writer_count - old) * sizeof *old);
    if (leader->writer_count == REPLI_LEADER_CLIENTS_MAX ||
        base_array_reserve((void **)&leader->writers, &leader->writer_capacity,
                           leader->writer_count + 1, sizeof writer) != BASE_OK)
        return;

    size_t at = leader->writer_count++;
    for (; at > 0 && leader->writers[at - 1].since_ns > writer.since_ns; at--)
        leader->writers[at] = leader->writers[at - 1];
    leader->writers[at] = writer;
}

static bool has_request(const struct repli_leader *leader, const struct model_db_ticket *ticket)
{
    const struct repli_leader_request *r = TAILQ_FIRST(&leader->requests);
    while (r &&
           !(r->body.kind == MODEL_DB_AWAIT && model_db_is_same_ticket(&r->body.ticket, ticket)))
        r = TAILQ_NEXT(r, link);
    return r != NULL;
}

void repli_leader_confirm_waiters(struct repli_leader *leader)
{
    for (struct repli_writer *w = leader->writers; w < leader->writers + leader->writer_count; w++)
        w->waits = w->waits && has_request(leader, &w->ticket);
}

/* Forgets absent writers, and returns the first that is yet to enter the queue, or NULL. */
static const struct repli_writer *find_first_waiter(struct repli_leader *leader,
                                                    const struct model_db_queue *queue)
{
    const struct repli_writer *first = NULL;
    size_t kept = 0;
    for (size_t i = 0; i < leader->writer_count; i++) {
        struct repli_writer *writer = &leader->writers[kept];
        *writer = leader->writers[i];
        const bool is_successor = has_ticket(&leader->state.queue, &writer->ticket) &&
                                  !repli_leader_is_holder(leader, &writer->ticket);
        if (writer->expires_ns <= leader->now_ns && !is_successor)
            continue;

        kept++;
        writer->waits = writer->waits && !has_ticket(&leader->state.queue, &writer->ticket);
        if (writer->waits && !first && !has_ticket(queue, &writer->ticket))
            first = writer;
    }
    leader->writer_count = kept;
    return first;
}

/* Returns true if a writer that uses this leader is in the queue, at position `from` or later. */
static bool has_own_writer(const struct repli_leader *leader, const struct model_db_queue *queue,
                           size_t from)
{
    for (size_t i = from; i < queue->count; i++)
        if (find_writer(leader, queue->tickets[i].connection))
            return true;
    return false;
}

/* Returns true if a SWAP asks to keep its ticket for the next transaction. */
static bool asks_to_stay(const struct repli_leader_request *r)
{
    return r && r->body.kind == MODEL_DB_SWAP && r->body.wait_ns;
}

/* Returns true if the request has come straight from its client's process. */
static bool is_direct(const struct repli_leader_request *r)
{
    return !r->in || r->call->client == base_get_le64(r->in->message.sender.bytes);
}

bool repli_leader_draft(struct repli_leader *leader, const struct repli_leader_request *r)
{
    struct model_db_state *next = &leader->next;
    struct model_db_queue *queue = &next->queue;
    struct model_db_ticket leaver = r ? r->body.ticket : (struct model_db_ticket){0};
    const bool is_swap = r && r->body.kind == MODEL_DB_SWAP;
    const bool has_waiters = find_first_waiter(leader, &leader->state.queue) != NULL;

    /* Silence does not distinguish an exit from a pause in a transaction, but a closed connection
     * does. The waiters evict a holder that stays connected and silent. */
    const bool is_unused = !r && has_waiters && leader->holder != REPLI_HOLDER_ACTIVE;
    if (is_unused &&
        (leader->idle_until_ns > leader->now_ns || leader->holder == REPLI_HOLDER_IDLE)) {
        repli_leader_wake_at(leader, leader->idle_until_ns > leader->now_ns
                                         ? leader->idle_until_ns
                                         : leader->now_ns + RECHECK_NS);
        *next = leader->state;
        return true;
    }
    if (is_unused) { /* invariant 6 */
        BASE_ASSERT(leader->state.queue.count);
        leaver = leader->state.queue.tickets[0];
        leaver.serial++;
    }

    if (!is_swap)
        model_db_draft_state(&leader->state, &leader->waitlist, leaver, next);
    else if (model_db_register_decode(MODEL_DB_SLOT_STATE, r->body.data, next) != BASE_OK ||
             next->admitted != leader->waitlist.version)
        return false;

    /* Only a lone writer may keep its turn, and only if this node would notice its exit and
     * remains the leader. */
    if (asks_to_stay(r) && queue->count &&
        (leader->writer_count > 1 || queue->count > 1 || !is_direct(r) ||
         repli_leader_would_move(leader, r)))
        queue->count--;

    /* The last place is left to a client that joins the waitlist, unaware of this writer. */
    const struct repli_writer *first = find_first_waiter(leader, queue);
    const bool adds = first && next->database_id && queue->count + 1 < MODEL_DB_QUEUE_MAX &&
                      !has_own_writer(leader, queue, is_swap && next->renewed_ms);
    if (adds)
        queue->tickets[queue->count++] = first->ticket;

    /* Admitting tickets is no reason to write, because that would fail the holder's next swap. */
    const uint64_t writer_count =
        leader->state.queue.count + (leader->waitlist.version - leader->state.admitted);
    if (!is_swap && !adds && queue->count == writer_count)
        *next = leader->state;
    next->version = leader->state.version;
    return true;
}

void repli_leader_adopt_state(struct repli_leader *leader, const struct repli_leader_request *r)
{
    const struct model_db_state *next = &leader->next;
    const bool is_new_turn =
        next->queue.count && (!repli_leader_is_holder(leader, next->queue.tickets) ||
                              next->tip.sequence != leader->state.tip.sequence);
    const bool is_checkpoint = next->tip.base.sequence != leader->state.tip.base.sequence;

    /* Waiters prepare for a checkpoint, and call their busy handlers during a long transaction. */
    struct repli_leader_request *waiting;
    if (is_checkpoint || (next->renewed_ms && !leader->state.renewed_ms))
        TAILQ_FOREACH (waiting, &leader->requests, link)
            if (waiting->body.kind == MODEL_DB_AWAIT)
                waiting->due_ns = 0;

    struct repli_writer *holder =
        leader->state.queue.count ? find_writer(leader, leader->state.queue.tickets[0].connection)
                                  : NULL;
    const bool has_used_turn =
        leader->state.renewed_ms ||
        (r && r->body.kind == MODEL_DB_SWAP && repli_leader_is_holder(leader, &r->body.ticket));
    if (holder && has_used_turn && repli_leader_is_holder(leader, &holder->ticket) &&
        !has_ticket(&next->queue, &holder->ticket)) {
        holder->ticket.serial++; /* so that a late AWAIT does not queue the ticket again */
        holder->waits = false;
    }

    /* A waiter that is not there to hear of its turn may have given up and exited. */
    const struct model_db_ticket *first = next->queue.tickets;
    const bool is_absent = next->queue.count && !repli_leader_is_holder(leader, first) &&
                           find_writer(leader, first->connection) && !has_request(leader, first) &&
                           leader->announced_round != leader->standing->round_count &&
                           !(r && model_db_is_same_ticket(&r->body.ticket, first));

    BASE_ASSERT(next->version - leader->state.version <= 1); /* invariant 4 */
    leader->state = *next;
    REPLI_LEADER_LOG(leader, BASE_LOG_TRACE, "commit %" PRIu64 ", turn of connection %" PRIx64,
                     next->tip.sequence, next->queue.count ? first->connection : 0);

    const bool is_kept = asks_to_stay(r) && repli_leader_is_holder(leader, &r->body.ticket);
    const enum repli_holder_state otherwise =
        is_absent ? REPLI_HOLDER_UNAWARE : REPLI_HOLDER_ACTIVE;
    repli_leader_set_holder_state(leader, is_kept ? REPLI_HOLDER_IDLE : otherwise);
    leader->idle_connection = is_kept ? r->call->connection : 0;
    leader->idle_until_ns =
        leader->now_ns + (is_kept ? r->body.wait_ns : leader->standing->lease_ns);
    if (is_checkpoint)
        repli_leader_drop_rows(leader, MODEL_DB_SLOT_LOG, true);

    /* The readers give up their leases while the new holder runs its transaction. */
    if (is_new_turn)
        (void)repli_leader_recall(leader, false);
    else if (!next->queue.count)
        leader->quiet_until_ns = 0;
}

uint64_t repli_leader_get_position(const struct repli_leader *leader,
                                   const struct model_db_ticket *ticket)
{
    uint64_t position = leader->state.queue.count ? leader->state.queue.count : 1;
    for (const struct repli_writer *w = leader->writers; w < leader->writers + leader->writer_count;
         w++) {
        if (w->waits && model_db_is_same_ticket(&w->ticket, ticket))
            return position;
        position += w->waits;
    }
    return 0;
}

size_t repli_leader_count_waiters(const struct repli_leader *leader)
{
    size_t count = 0;
    for (size_t i = 0; i < leader->writer_count; i++)
        count += leader->writers[i].waits;
    return count;
}

void repli_leader_put_names(const struct repli_leader *leader, struct base_buf *out)
{
    const struct base_slice address =
        leader->repl->ring->members[repli_self_index(leader->repl)].address;
    const size_t len = address.len < MODEL_DB_NAME_SIZE ? address.len : MODEL_DB_NAME_SIZE - 1;

    base_buf_add_varint(out, MODEL_DB_SLOT_NAMES);
    base_buf_add_varint(out, repli_leader_count_waiters(leader) * MODEL_DB_NAME_SIZE + len);
    for (size_t i = 0; i < leader->writer_count; i++)
        if (leader->writers[i].waits)
            base_buf_add(out, leader->writers[i].ticket.client, MODEL_DB_NAME_SIZE);
    base_buf_add(out, address.data, len);
}
