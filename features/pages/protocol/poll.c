/* Waiting for the turn without a leader: the writer joins the waitlist, and polls the head.
 *
 * The waitlist shares one Paxos instance with commits and renewals. In Apache Cassandra, concurrent
 * swaps preempt each other, and among many hardly any succeeds. Writers that fail to join it
 * back off, and adjust their delays until they arrive a little faster than they commit. */
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

#define POLL_MIN_NS (PAGESI_MS / 10)
#define POLL_MAX_NS (20 * PAGESI_MS)
#define CROWD_MIN 8u
#define REPRIEVES_MAX 8u /* so a dead holder is evicted even if Paxos is always slow */

/* Returns true if a crowd may be why a swap fails or the holder is silent. Where swaps are queued,
 * a crowd shows in the queue of writers. Without one the cause is a fault or an overloaded machine,
 * and a backoff that suits a crowd would outlast it by up to minutes. */
static bool may_be_crowded(const struct pagesi_head *head)
{
    return !head->store->queues_swaps || pagesi_count_writers(head) >= CROWD_MIN;
}

/* Returns a delay that lets the waiters send their swaps one after the other. */
static uint64_t get_stagger_ns(const struct pages_connection *db, uint64_t position)
{
    return position * pagesi_max(2 * POLL_MAX_NS, 3 * db->head.latency_ns);
}

uint64_t pagesi_get_eviction_timeout_ns(const struct pages_connection *db)
{
    const uint64_t position = pagesi_min((unsigned)db->turn.waiter->position, MODEL_DB_QUEUE_MAX);
    const bool is_crowded = db->head.read_ns < db->turn.crowded_until_ns;
    return (is_crowded ? 4 : 1) * PAGESI_EVICTION_NS +
           get_stagger_ns(db, pagesi_min(position, 6 + position / 4));
}

/* Delays the next swap of a writer that is outside the queue. */
static void set_backoff(struct pages_connection *db, uint64_t window_ns, uint64_t due_ns)
{
    const struct pagesi_head *head = &db->head;
    db->turn.backoff = (struct pagesi_backoff){window_ns, due_ns, head->read_ns,
                                               head->waitlist.version, head->state.tip.sequence};
}

static void draw_backoff(struct pages_connection *db, uint64_t from_ns, uint64_t window_ns)
{
    set_backoff(db, window_ns,
                from_ns + base_random_u64(db->config.host->random) % (window_ns + 1));
}

static bool is_backing_off(const struct pages_connection *db)
{
    return db->head.read_ns < db->turn.backoff.due_ns;
}

/* Scales the rest of the delay by the load of the head, and returns the time of the next poll. All
 * writers see the same load, so this keeps their order and changes the rate at which they join. */
static uint64_t review_backoff(struct pages_connection *db)
{
    const struct pagesi_head *head = &db->head;
    const struct pagesi_backoff *backoff = &db->turn.backoff;
    const uint64_t period_ns =
        pagesi_min(100 * PAGESI_MS + 24 * head->latency_ns, PAGESI_SUSPICION_NS * 3 / 4);
    const uint64_t joined = head->waitlist.version - backoff->joined;
    const uint64_t commits = head->state.tip.sequence - backoff->sequence;
    const uint64_t stalled_ns = pagesi_count_writers(head) ? db->turn.stalled_ns : 0;

    /* Only if the waiters in the queue seem dead too is a silent holder a reason to hurry. */
    const uint64_t dead_ns = (pagesi_count_writers(head) > 1 ? 8 : 2) * PAGESI_EVICTION_NS;
    const bool is_starved =
        may_be_crowded(head) && stalled_ns >= period_ns / 2 && stalled_ns < dead_ns;

    /* The first few writers after an eviction arrive exactly in their order. */
    if (!backoff->window_ns && backoff->due_ns - backoff->checked_ns < PAGESI_SUSPICION_NS / 2)
        return backoff->due_ns;

    /* It takes a longer sample to compare two rates than to see that one is zero. */
    if (head->read_ns - backoff->checked_ns >= (joined && !is_starved ? 3 : 1) * period_ns) {
        uint64_t left_ns = backoff->due_ns - head->read_ns;
        if (is_starved || joined > commits + commits / 4 + 1)
            left_ns = pagesi_max(left_ns, pagesi_min(2 * left_ns, backoff->window_ns));
        else if (joined == 0)
            left_ns /= pagesi_count_writers(head) ? 2 : 4;
        else if (joined <= commits + commits / 8)
            left_ns -= 4 * left_ns / (joined + 4);
        set_backoff(db, backoff->window_ns, head->read_ns + left_ns);
    }
    return pagesi_min(backoff->due_ns, head->read_ns + period_ns);
}

/* Updates the waiter from the head, and plans its next poll. It assumes that the turns ahead take
 * as long as its own, and sleeps through most of them. */
static void assess_queue(struct pages_connection *db)
{
    struct pagesi_waiter *waiter = db->turn.waiter;
    pagesi_watch_holder(db);

    /* A writer that has been away arrives again. It must not take the last place in the queue from
     * those who have been waiting for it. */
    if (waiter->position >= 0 ||
        db->head.read_ns - db->turn.backoff.checked_ns > 4 * PAGESI_EVICTION_NS)
        db->turn.backoff = (struct pagesi_backoff){0};
    if (waiter->position < 0 && !db->turn.backoff.due_ns &&
        pagesi_count_writers(&db->head) >= MODEL_DB_QUEUE_MAX - 1)
        draw_backoff(db, db->head.read_ns, MODEL_DB_QUEUE_MAX * db->head.latency_ns);
    if (is_backing_off(db)) {
        waiter->poll_due_ns = review_backoff(db);
        return;
    }

    /* The n-th waiter sleeps for about n reads, so few reads of all waiters are in flight. */
    const uint64_t ahead = waiter->position < 0 ? MODEL_DB_QUEUE_MAX : (unsigned)waiter->position;
    const uint64_t turn_ns = pagesi_max(db->turn.typical_ns, db->head.latency_ns);
    const uint64_t limit_ns =
        ahead * PAGESI_MS +
        pagesi_min(POLL_MAX_NS + (ahead - 1) * db->head.latency_ns, PAGESI_SUSPICION_NS / 2);
    uint64_t delay_ns = ahead > 1 ? ahead * turn_ns - turn_ns / 2 : turn_ns / 3;
    delay_ns = pagesi_max(pagesi_max(delay_ns, POLL_MIN_NS), ahead * db->turn.stalled_ns / 8);
    if (db->head.state.renewed_ms || delay_ns > limit_ns)
        delay_ns = limit_ns;
    waiter->poll_due_ns = pagesi_now_ns(&db->config) + delay_ns;
}

/* Tests, shortly before an eviction, whether the holder can get a swap through. A SERIAL read
 * competes as a swap does, so a slow one excuses the silence. */
static void probe_contention(struct pages_connection *db)
{
    struct pagesi_turn *turn = &db->turn;
    struct pagesi_head *head = &db->head;
    const bool is_due =
        turn->stalled_ns + PAGESI_SUSPICION_NS / 2 >= pagesi_get_eviction_timeout_ns(db);
    turn->has_probed &= is_due;
    if (!is_due || turn->has_probed || turn->reprieves == REPRIEVES_MAX || is_backing_off(db))
        return;

    const uint64_t limit_ns = pagesi_now_ns(&db->config) + 100 * PAGESI_MS + 2 * head->latency_ns;
    head->retries = false;
    const int rc = pagesi_read_head(
        head, (struct pages_head_read){MODEL_DB_SLOT_LOG, .is_serial = true}, NULL);
    head->retries = true;

    turn->has_probed = rc == BASE_OK && pagesi_now_ns(&db->config) <= limit_ns;
    if (!turn->has_probed) {
        turn->reprieves++;
        turn->stalled_ns = PAGESI_SUSPICION_NS;
    }
}

/* Reads the queue, and the commits that the writers ahead may have made. */
static int poll_queue(struct pages_connection *db, struct base_err *err)
{
    const int before = db->turn.waiter->position;
    const bool expects_commits = before > 0 && !db->head.state.renewed_ms;
    probe_contention(db);
    BASE_TRY(pagesi_poll(db, MODEL_DB_SLOT_LOG, expects_commits ? (unsigned)before : 0, err));

    /* After an eviction has cleared the queue, the waiters arrive again in their order. */
    if (before > 0 && pagesi_find_ticket(&db->head, db->head.ticket) < 0)
        set_backoff(db, 0, db->head.read_ns + get_stagger_ns(db, 2 * (unsigned)before - 1));
    if (db->turn.waiter->precedes_snapshot && pagesi_find_ticket(&db->head, db->head.ticket) > 0)
        pagesi_warm_up(db);
    assess_queue(db);
    return BASE_OK;
}

/* Makes one attempt to replace a register, and finds out what the queue then is. */
static int change_queue(struct pages_connection *db, enum model_db_slot slot, void *value,
                        struct base_err *err)
{
    struct pagesi_waiter *waiter = db->turn.waiter;
    const uint64_t start_ns = pagesi_now_ns(&db->config), sequence = db->head.state.tip.sequence;
    int rc = pagesi_swap(&db->head, slot, value, BASE_SLICE_LIT(""), err);
    const bool was_overtaken = rc == BASE_E_CONDITION;
    const uint64_t swap_ns = pagesi_now_ns(&db->config) - start_ns;
    if (!pagesi_should_retry(&db->head, &waiter->retry, &rc, err)) {
        assess_queue(db);
        return rc;
    }

    /* Whatever has obstructed an eviction has obstructed the holder too. */
    if (!was_overtaken)
        db->turn.stalled_ns = pagesi_min(db->turn.stalled_ns, PAGESI_SUSPICION_NS);
    BASE_TRY(poll_queue(db, err));

    /* If swaps time out, doubling would bring relief too late for the holder. One timeout of a lone
     * writer is more likely the failure of a node. The window for a crowd gives each of 256 writers
     * the time of eight reads. */
    const uint64_t previous_ns = db->turn.backoff.window_ns;
    const uint64_t crowd_ns = 2048 * pagesi_min(db->head.latency_ns, 100 * PAGESI_MS);
    const bool has_commits = db->head.state.tip.sequence != sequence;
    uint64_t window_ns = 2 * pagesi_max(previous_ns, swap_ns);
    if (!was_overtaken && may_be_crowded(&db->head) &&
        (previous_ns || has_commits || pagesi_count_writers(&db->head))) {
        window_ns = pagesi_max(window_ns, crowd_ns);
        db->turn.crowded_until_ns = db->head.read_ns + 8 * crowd_ns;
    }
    if (has_commits)
        window_ns = pagesi_min(window_ns, crowd_ns / 2);

    draw_backoff(db, was_overtaken ? start_ns : db->head.read_ns,
                 pagesi_min(window_ns, 4 * crowd_ns));
    assess_queue(db);
    return BASE_OK;
}

bool pagesi_can_arrive(const struct pages_connection *db)
{
    return db->turn.waiter->position < 0 && pagesi_count_writers(&db->head) < MODEL_DB_QUEUE_MAX &&
           !is_backing_off(db);
}

/* Appends the ticket to the waitlist, behind those not admitted. If the queue was empty, success
 * proves that there has been no writer since the head was read. */
static int arrive(struct pages_connection *db, struct base_err *err)
{
    const struct pagesi_head *head = &db->head;
    BASE_SCOPED(struct model_db_waitlist, next, 1, err);
    memset(next, 0, sizeof *next);

    for (size_t i = head->state.queue.count; i < pagesi_count_writers(head); i++)
        next->queue.tickets[next->queue.count++] = *pagesi_get_writer(head, i);
    next->queue.tickets[next->queue.count++] = db->head.ticket;
    return change_queue(db, MODEL_DB_SLOT_WAITLIST, next, err);
}

int pagesi_begin_polling(struct pages_connection *db, bool needs_read, struct base_err *err)
{
    const unsigned commit_count = db->turn.waiter->precedes_snapshot ? db->incoming.expected : 0;
    if (needs_read)
        BASE_TRY(pagesi_poll(db, MODEL_DB_SLOT_LOG, commit_count, err));
    assess_queue(db);
    return BASE_OK;
}

int pagesi_poll_for_turn(struct pages_connection *db, uint64_t deadline_ns, struct base_err *err)
{
    /* The state is created before any arrival, because the database's ID seeds all checksums. */
    if (db->head.state.database_id && pagesi_can_arrive(db))
        return arrive(db, err);

    BASE_SCOPED(struct model_db_state, next, 1, err);
    if (pagesi_draft_unblocking(db, !is_backing_off(db), next))
        return change_queue(db, MODEL_DB_SLOT_STATE, next, err);

    const uint64_t now_ns = pagesi_now_ns(&db->config), due_ns = db->turn.waiter->poll_due_ns;
    const uint64_t wake_ns = pagesi_max(now_ns, pagesi_min(due_ns, deadline_ns));
    BASE_TRY(pagesi_sleep(&db->config, wake_ns - now_ns, err));
    return wake_ns >= due_ns ? poll_queue(db, err) : BASE_OK;
}
