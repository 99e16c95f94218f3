/* The queue of writers, and what the holder of the turn does with it. wait.c is the waiters' side.
 *
 * 1. A writer commits only by replacing a state in which it is the holder and its snapshot is the
 *    latest commit. The times in this file therefore affect only progress.
 * 2. An abandoned ticket is never used again. The task can thus withdraw it at any later time, and
 *    a commit with an unknown outcome cannot take effect during the connection's next turn. */
#include "base/assert_locked.h"
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

#define RENEWAL_NS (300 * PAGESI_MS)
#define TICK_NS (10 * PAGESI_MS) /* the task polls the phase, which is cheaper than waking it */
#define LINGER_MIN_NS (10 * PAGESI_MS)
#define LINGER_MAX_NS (40 * PAGESI_MS)
#define SHORT_QUEUE 8u
#define QUICK_COMMIT_BYTES 8192u

/* The queue. */

size_t pagesi_count_writers(const struct pagesi_head *head)
{
    return head->state.queue.count + (head->waitlist.version - head->state.admitted);
}

const struct model_db_ticket *pagesi_get_writer(const struct pagesi_head *head, size_t position)
{
    const struct model_db_queue *admitted = &head->state.queue, *arrived = &head->waitlist.queue;
    BASE_ASSERT(head->is_complete && position < pagesi_count_writers(head));
    if (position < admitted->count)
        return &admitted->tickets[position];
    return &arrived->tickets[arrived->count - (pagesi_count_writers(head) - position)];
}

int pagesi_find_ticket(const struct pagesi_head *head, struct model_db_ticket ticket)
{
    for (size_t i = 0; i < pagesi_count_writers(head); i++)
        if (model_db_is_same_ticket(pagesi_get_writer(head, i), &ticket))
            return (int)i;
    return -1;
}

void pagesi_draft_state(const struct pagesi_head *head, struct model_db_ticket ticket,
                        struct model_db_state *next)
{
    BASE_ASSERT(head->is_complete);
    model_db_draft_state(&head->state, &head->waitlist, ticket, next);
    if (!next->database_id)
        next->database_id = base_random_u64(head->config->host->random) | 1;
}

void pagesi_mark_renewed(const struct pagesi_head *head, struct model_db_state *next)
{
    const uint64_t now_ms = pagesi_max(1, pagesi_get_wall_ms(head->config));
    next->renewed_ms = now_ms + (now_ms == next->renewed_ms);
}

/* The phases of a connection. */

/* Returns how long a ticket is kept for the next transaction. It grows with the cluster's latency,
 * because that transaction first takes a snapshot. */
static uint64_t get_linger_ns(const struct pagesi_turn *turn)
{
    return pagesi_min(LINGER_MIN_NS + turn->typical_ns, LINGER_MAX_NS);
}

static void abandon(struct pagesi_turn *turn)
{
    BASE_ASSERT_LOCKED(&turn->mutex);
    turn->serial += turn->phase != PAGESI_NO_TICKET;
    turn->phase = PAGESI_NO_TICKET;
}

/* Locks the mutex, and abandons an idle ticket whose time is up. Returns the current ticket. */
static struct model_db_ticket lock_turn(struct pagesi_turn *turn, uint64_t now_ns)
{
    pthread_mutex_lock(&turn->mutex);
    if (turn->phase == PAGESI_IDLE && now_ns >= turn->deadline_ns)
        abandon(turn);
    return (struct model_db_ticket){turn->connection_id, turn->serial, ""};
}

bool pages_expects_write(struct pages_connection *db)
{
    lock_turn(&db->turn, pagesi_now_ns(&db->config));
    const bool has_ticket = db->turn.phase != PAGESI_NO_TICKET;
    pthread_mutex_unlock(&db->turn.mutex);
    return has_ticket || (db->has_written && db->is_vouched_for);
}

int pagesi_schedule_turn_task(struct pages_connection *db, struct base_err *err)
{
    return db->config.host->ops->schedule(db->config.host, PAGES_TASK_KEEP_TURN, TICK_NS, err);
}

int pagesi_take_ticket(struct pages_connection *db, struct base_err *err)
{
    struct pagesi_turn *turn = &db->turn;
    struct pages_host *host = db->config.host;
    const uint64_t now_ns = pagesi_now_ns(&db->config);

    db->head.ticket = lock_turn(turn, now_ns);
    const bool is_new = turn->phase == PAGESI_NO_TICKET;
    turn->phase = PAGESI_WAITING;
    pthread_mutex_unlock(&turn->mutex);

    memcpy(db->head.ticket.client, host->name, MODEL_DB_NAME_SIZE);
    if (is_new || !turn->arrived_ns)
        turn->arrived_ns = now_ns;
    turn->is_in_series = turn->ended_ns && now_ns - turn->ended_ns < get_linger_ns(turn);
    return is_new ? pagesi_schedule_turn_task(db, err) : BASE_OK;
}

void pagesi_enter_phase(struct pages_connection *db, enum pagesi_phase phase, uint64_t ns)
{
    const uint64_t deadline_ns = pagesi_now_ns(&db->config) + ns;
    pthread_mutex_lock(&db->turn.mutex);
    db->turn.phase = phase;
    db->turn.deadline_ns = deadline_ns;
    pthread_mutex_unlock(&db->turn.mutex);
}

void pagesi_abandon_ticket(struct pages_connection *db, bool has_left)
{
    struct pagesi_turn *turn = &db->turn;
    pthread_mutex_lock(&turn->mutex);
    abandon(turn);
    if (has_left)
        turn->withdrawn = turn->serial;
    pthread_mutex_unlock(&turn->mutex);
}

/* The task. */

/* Returns how long the withdrawal that leads to `next` should wait, or 0. Many writers can give up
 * at once, and their swaps would starve the holder. In a long queue, a connection therefore leaves
 * one ticket until that is near the front. */
static uint64_t get_withdrawal_delay_ns(const struct pagesi_head *head,
                                        const struct model_db_state *next,
                                        struct model_db_ticket ticket)
{
    if (next->queue.count < SHORT_QUEUE || next->queue.count + 1 != pagesi_count_writers(head))
        return 0;

    size_t ahead = 0;
    while (pagesi_get_writer(head, ahead)->connection != ticket.connection)
        ahead++;
    return ahead > 1 ? pagesi_min(ahead * pagesi_max(head->latency_ns, PAGESI_MS), 2 * RENEWAL_NS)
                     : 0;
}

/* Withdraws the tickets before `ticket`. If `renews` is set and that is the holder, also shows the
 * waiters that it is alive. Unless `delay_ns` is NULL, it may instead set that and return BUSY. */
static int update_queue(struct pagesi_head *head, struct model_db_ticket ticket, bool renews,
                        uint64_t *delay_ns)
{
    BASE_SCOPED(struct model_db_state, next, 1, NULL);
    head->ticket = ticket;
    const int rc = pagesi_report_to_leader(head);
    if (rc != BASE_E_BUSY && (rc != BASE_OK || !renews))
        return rc;

    if (rc == BASE_E_BUSY)
        BASE_TRY(pagesi_read_registers(head, NULL));
    pagesi_draft_state(head, ticket, next);

    if (renews && pagesi_find_ticket(head, ticket) == 0) {
        pagesi_mark_renewed(head, next);
    } else if (next->queue.count == pagesi_count_writers(head)) {
        return BASE_OK;
    } else if (delay_ns && (*delay_ns = get_withdrawal_delay_ns(head, next, ticket))) {
        return BASE_E_BUSY;
    }
    return pagesi_swap(head, MODEL_DB_SLOT_STATE, next, BASE_SLICE_LIT(""), NULL);
}

uint64_t pagesi_keep_turn(struct pagesi_turn *turn, struct pagesi_head *head, bool may_wait)
{
    const uint64_t now_ns = pagesi_now_ns(head->config);
    const struct model_db_ticket ticket = lock_turn(turn, now_ns);
    const bool has_deadline = turn->phase == PAGESI_HOLDING || turn->phase == PAGESI_IDLE;
    const bool renews = turn->phase == PAGESI_HOLDING && now_ns >= turn->deadline_ns;
    const bool withdraws = turn->withdrawn < turn->serial;
    pthread_mutex_unlock(&turn->mutex);
    if (!renews && !withdraws)
        return has_deadline ? TICK_NS : PAGES_NEVER;

    uint64_t delay_ns = 0;
    const int rc = update_queue(head, ticket, renews, may_wait ? &delay_ns : NULL);
    if (rc == BASE_E_CONDITION)
        return 0;
    if (rc != BASE_OK)
        return renews ? 5 * TICK_NS : delay_ns ? delay_ns : RENEWAL_NS;

    pthread_mutex_lock(&turn->mutex);
    turn->withdrawn = pagesi_max(turn->withdrawn, ticket.serial);
    if (renews && turn->phase == PAGESI_HOLDING && turn->serial == ticket.serial)
        turn->deadline_ns = pagesi_max(turn->deadline_ns, now_ns + RENEWAL_NS);
    pthread_mutex_unlock(&turn->mutex);
    return TICK_NS;
}

/* The holder. */

int pagesi_check_turn(const struct pages_connection *db, struct base_err *err)
{
    if (pagesi_find_ticket(&db->head, db->head.ticket) == 0 &&
        memcmp(&db->head.state.tip, &db->snapshot.tip, sizeof db->snapshot.tip) == 0)
        return BASE_OK;
    return pagesi_report_lost_turn(err);
}

int pages_confirm_turn(struct pages_connection *db, struct base_err *err)
{
    BASE_TRY(pagesi_read_registers(&db->head, err));
    return db->turn.is_locked ? pagesi_check_turn(db, err) : pagesi_report_lost_turn(err);
}

/* Takes the holder off the front of the queue. In a series it goes to the end, unless the turn was
 * so long that it might overtake writers whose arrival it has not seen, or who wait for a place.
 * Returns true if it stays. */
static bool pass_turn(const struct pages_connection *db, struct model_db_state *next)
{
    const struct pagesi_turn *turn = &db->turn;
    struct model_db_queue *queue = &next->queue;

    next->renewed_ms = 0;
    memmove(queue->tickets, queue->tickets + 1, --queue->count * sizeof *queue->tickets);
    if (!turn->is_in_series || pagesi_now_ns(&db->config) - turn->began_ns >= get_linger_ns(turn) ||
        queue->count >= MODEL_DB_QUEUE_MAX - 1)
        return false;

    queue->tickets[queue->count++] = db->head.ticket;
    return true;
}

int pagesi_change_state(struct pages_connection *db, struct pagesi_change *change,
                        struct base_err *err)
{
    struct pagesi_head *head = &db->head;
    uint64_t races_lost = 0;
    BASE_SCOPED(struct model_db_state, next, 1, err);

    /* On a slow link, a large commit could arrive after the leader has given up on a kept turn. */
    if (head->is_unclaimed && change->commit.len > QUICK_COMMIT_BYTES)
        (void)pagesi_report_to_leader(head);

    /* A renewal would only compete with the swap that ends the turn. */
    if (change->ends_turn)
        pagesi_enter_phase(db, PAGESI_HOLDING, RENEWAL_NS);

    for (struct pagesi_retry retry = {0};;) {
        BASE_TRY(pagesi_check_turn(db, err));

        pagesi_draft_state(head, db->head.ticket, next);
        next->last_chunk += change->chunk_count;
        if (change->tip)
            next->tip = *change->tip;
        if (change->tip && head->new_id)
            next->database_id = head->new_id;

        /* A leader must learn that the turn is over, because only it knows who is waiting. */
        const bool keeps_ticket = change->ends_turn && pass_turn(db, next);
        if (memcmp(next, &head->state, sizeof *next) == 0 && !head->is_kept)
            return BASE_OK;

        head->keeps_ticket = keeps_ticket;
        int rc = pagesi_swap(head, MODEL_DB_SLOT_STATE, next, change->commit, err);
        head->keeps_ticket = false;
        const bool was_overtaken = rc == BASE_E_CONDITION;
        change->may_have_applied |= rc != BASE_OK && base_err_outcome(rc) == BASE_OUTCOME_MAYBE;
        if (!pagesi_should_retry(head, &retry, &rc, err))
            return rc;

        const uint64_t renewed_ms = head->state.renewed_ms;
        BASE_TRY(pagesi_read_registers(head, err));

        /* On a slow cluster the renewals follow each other without a gap, and would win every race.
         * Each one that wins therefore delays the next for longer. */
        if (was_overtaken && head->state.renewed_ms != renewed_ms)
            pagesi_enter_phase(db, PAGESI_HOLDING, ++races_lost * RENEWAL_NS);
    }
}

void pagesi_finish_turn(struct pages_connection *db, bool has_succeeded)
{
    struct pagesi_turn *turn = &db->turn;
    pages_scratch_clear(&db->changes);
    turn->is_locked = db->head.store->is_urgent = false;
    turn->arrived_ns = 0;

    /* This moving average gives an occasional long turn little weight. */
    turn->ended_ns = pagesi_now_ns(&db->config);
    const uint64_t turn_ns =
        pagesi_min(turn->ended_ns - turn->began_ns, turn->typical_ns + PAGESI_MS);
    turn->typical_ns = (3 * turn->typical_ns + turn_ns) / 4;

    if (has_succeeded && pagesi_find_ticket(&db->head, db->head.ticket) >= 0)
        pagesi_enter_phase(db, PAGESI_IDLE, get_linger_ns(turn));
    else
        pagesi_abandon_ticket(db, has_succeeded);
}

/* Withdraws all tickets without waiting out a failure, after which the task takes over. */
static void withdraw(struct pages_connection *db)
{
    enum { RACES_MAX = 64 };
    pagesi_abandon_ticket(db, false);

    db->head.retries = false;
    for (int i = 0; i < RACES_MAX && pagesi_keep_turn(&db->turn, &db->head, false) == 0; i++)
        ;
    db->head.retries = true;
}

void pages_unlock(struct pages_connection *db)
{
    if (!db->turn.is_locked)
        return;

    db->head.retries = false;
    const int rc = pagesi_change_state(db, &(struct pagesi_change){.ends_turn = true}, NULL);
    db->head.retries = true;

    /* The swap also fails if the task has renewed the turn. */
    pagesi_finish_turn(db, rc == BASE_OK);
    if (rc != BASE_OK)
        withdraw(db);
}

void pages_leave(struct pages_connection *db)
{
    if (db->turn.is_locked)
        pagesi_finish_turn(db, false);
    withdraw(db);
    pagesi_release_lease(&db->head, 0);
}

/* The operator. */

const char *pages_get_holder_name(const struct pages_connection *db)
{
    return pagesi_count_writers(&db->head) ? pagesi_get_writer(&db->head, 0)->client : NULL;
}

int pages_end_turn(struct pages_connection *db, struct base_err *err)
{
    struct pagesi_head *head = &db->head;
    const struct model_db_ticket holder = *pagesi_get_writer(head, 0);
    const uint64_t sequence = head->state.tip.sequence;
    BASE_TRY(pagesi_prepare_write(head, err));

    /* A holder in a series keeps its ticket, so only the sequence shows that it has moved on. */
    for (struct pagesi_retry retry = {0};;) {
        BASE_TRY(pagesi_read_registers(head, err));
        if (head->state.tip.sequence != sequence || pagesi_find_ticket(head, holder) != 0)
            return base_err_set(err, BASE_E_CONFLICT, "that turn has already ended");

        BASE_SCOPED(struct model_db_state, next, 1, err);
        pagesi_draft_state(head, (struct model_db_ticket){holder.connection, holder.serial + 1, ""},
                           next);
        int rc = pagesi_swap(head, MODEL_DB_SLOT_STATE, next, BASE_SLICE_LIT(""), err);
        if (!pagesi_should_retry(head, &retry, &rc, err))
            return rc;
    }
}
