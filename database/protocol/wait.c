/* Waiting for the turn: arrival, polling, and the eviction of a dead holder.
 *
 * The holder may be in a short transaction, keeping an idle ticket, or dead. None of these is a
 * reason to fail with BUSY, and each ends soon. A waiter therefore leaves the decision to its
 * caller only when a commit or a renewal proves that another writer is at work.
 *
 * Arrivals share one Paxos instance with commits and renewals. In Apache Cassandra, concurrent
 * swaps preempt each other, and among many hardly any succeeds. Writers whose arrivals fail
 * back off, and adjust their delays until they arrive a little faster than they commit. */
#include "base/checksum.h"
#include "base/scoped.h"
#include "database/protocol/protocol_private.h"

#define FIRST_RENEWAL_NS (50 * DBI_MS) /* plus a few requests, lest it race with the commit */
#define RESERVATION_NS (200 * DBI_MS)  /* for which a writer keeps a turn that it has not used */
#define RETURN_NS (20 * DBI_MS)        /* for which it keeps its place after BUSY */
#define FRESH_NS (10 * DBI_MS)         /* the age up to which a read of the queue is used */
#define SUSPICION_NS (1000 * DBI_MS)
#define EVICTION_NS (2000 * DBI_MS)
#define POLL_MIN_NS (DBI_MS / 10)
#define POLL_MAX_NS (20 * DBI_MS)
#define REPRIEVES_MAX 8u /* so a dead holder is evicted even if Paxos is always slow */

struct dbi_waiter {
    int position; /* as from dbi_find_ticket() */
    uint64_t poll_due_ns;
    struct dbi_retry retry;
    bool expects_commits; /* so a commit of another writer is no reason to call on_busy */
    bool precedes_snapshot;
    int rc; /* of db_wait() */
    struct base_err *err;
};

/* Returns a delay that lets the waiters send their swaps one after the other. */
static uint64_t get_stagger_ns(const struct db_connection *db, uint64_t position)
{
    return position * dbi_max(2 * POLL_MAX_NS, 3 * db->head.latency_ns);
}

/* Returns for how long the holder must be silent before this waiter evicts it. */
static uint64_t get_patience_ns(const struct db_connection *db)
{
    const uint64_t position = dbi_min((unsigned)db->turn.waiter->position, DBI_QUEUE_MAX);
    return EVICTION_NS + get_stagger_ns(db, dbi_min(position, 6 + position / 4));
}

/* Measures for how long the holder has shown no sign of life. A gap between two polls counts only
 * in part, because whatever delayed the poll may have delayed the renewal too. Nor does the time
 * count in which the swaps of others have occupied the head. */
static void watch_holder(struct db_connection *db)
{
    const struct dbi_head *head = &db->head;
    struct dbi_turn *turn = &db->turn;
    const struct dbi_ticket holder =
        dbi_count_writers(head) ? *dbi_get_writer(head, 0) : (struct dbi_ticket){0};
    const uint64_t signs[] = {holder.connection, holder.serial, head->state.tip.sequence,
                              head->state.renewed_ms};
    const uint64_t progress = base_checksum(signs, sizeof signs);
    const uint64_t gap_ns = head->read_ns - turn->watched_ns;
    const uint64_t swap_count = head->state.version + head->arrivals.version;

    if (progress == turn->progress) {
        const uint64_t occupied_ns = (swap_count - turn->swap_count) * 4 * head->latency_ns;
        turn->stalled_ns += dbi_min(gap_ns - dbi_min(gap_ns, occupied_ns), SUSPICION_NS / 2);
        turn->has_seen_progress &= gap_ns < SUSPICION_NS;
    } else {
        turn->stalled_ns = turn->reprieves = 0;
        turn->has_seen_progress = turn->progress && gap_ns < SUSPICION_NS;
    }
    if (swap_count != turn->swap_count) /* a cluster that serves others has no outage */
        turn->waiter->retry = (struct dbi_retry){0};
    turn->swap_count = swap_count;
    turn->progress = progress;
    turn->watched_ns = head->read_ns;
}

/* Returns true if the holder is an earlier ticket of this connection. */
static bool is_holder_abandoned(const struct db_connection *db)
{
    if (dbi_count_writers(&db->head) == 0)
        return false;

    const struct dbi_ticket holder = *dbi_get_writer(&db->head, 0), own = db->turn.ticket;
    return holder.connection == own.connection && holder.serial < own.serial;
}

/* Returns true if another writer has renewed its turn recently. If the two clocks disagree, that
 * becomes apparent only with its next renewal. */
static bool is_holder_active(const struct db_connection *db)
{
    const uint64_t renewed_ms = db->head.state.renewed_ms;
    return renewed_ms && db->turn.stalled_ns < SUSPICION_NS && !is_holder_abandoned(db) &&
           (db->turn.has_seen_progress ||
            dbi_get_wall_ms(&db->config) - renewed_ms < SUSPICION_NS / DBI_MS);
}

static bool is_snapshot_outdated(const struct db_connection *db)
{
    return db->head.state.tip.commit_id != db->snapshot.tip.commit_id;
}

/* Delays the next swap of a writer that is outside the queue. */
static void set_backoff(struct db_connection *db, uint64_t window_ns, uint64_t due_ns)
{
    const struct dbi_head *head = &db->head;
    db->turn.backoff = (struct dbi_backoff){window_ns, due_ns, head->read_ns,
                                            head->arrivals.version, head->state.tip.sequence};
}

static void draw_backoff(struct db_connection *db, uint64_t from_ns, uint64_t window_ns)
{
    set_backoff(db, window_ns,
                from_ns + base_random_u64(db->config.host->random) % (window_ns + 1));
}

static bool is_backing_off(const struct db_connection *db)
{
    return db->head.read_ns < db->turn.backoff.due_ns;
}

/* Scales the rest of the delay by the load of the head, and returns the time of the next poll. All
 * writers see the same load, so this keeps their order and changes the rate of their arrivals. */
static uint64_t review_backoff(struct db_connection *db)
{
    const struct dbi_head *head = &db->head;
    const struct dbi_backoff *backoff = &db->turn.backoff;
    const uint64_t period_ns = dbi_min(100 * DBI_MS + 24 * head->latency_ns, SUSPICION_NS * 3 / 4);
    const uint64_t arrivals = head->arrivals.version - backoff->arrivals;
    const uint64_t commits = head->state.tip.sequence - backoff->sequence;
    const uint64_t stalled_ns = dbi_count_writers(head) ? db->turn.stalled_ns : 0;
    const bool is_starved = stalled_ns >= period_ns / 2 && stalled_ns < EVICTION_NS;

    /* It takes a longer sample to compare two rates than to see that one is zero. */
    if (head->read_ns - backoff->checked_ns >= (arrivals && !is_starved ? 3 : 1) * period_ns) {
        uint64_t left_ns = backoff->due_ns - head->read_ns;
        if (is_starved || arrivals > commits + commits / 4 + 1)
            left_ns = dbi_max(left_ns, dbi_min(2 * left_ns, backoff->window_ns));
        else if (arrivals == 0)
            left_ns /= dbi_count_writers(head) ? 2 : 4;
        else if (arrivals <= commits + commits / 8)
            left_ns -= 4 * left_ns / (arrivals + 4);
        set_backoff(db, backoff->window_ns, head->read_ns + left_ns);
    }
    return dbi_min(backoff->due_ns, head->read_ns + period_ns);
}

/* Updates the waiter from the head, and plans its next poll. It assumes that the turns ahead take
 * as long as its own, and sleeps through most of them. */
static void assess_queue(struct db_connection *db)
{
    struct dbi_waiter *waiter = db->turn.waiter;
    waiter->position = dbi_find_ticket(&db->head, db->turn.ticket);
    watch_holder(db);

    /* A writer that has been away is a newcomer. It must not take the last place in the queue from
     * those who have been waiting for it. */
    if (waiter->position >= 0 || db->head.read_ns - db->turn.backoff.checked_ns > 4 * EVICTION_NS)
        db->turn.backoff = (struct dbi_backoff){0};
    if (waiter->position < 0 && !db->turn.backoff.due_ns &&
        dbi_count_writers(&db->head) >= DBI_QUEUE_MAX - 1)
        draw_backoff(db, db->head.read_ns, DBI_QUEUE_MAX * db->head.latency_ns);
    if (is_backing_off(db)) {
        waiter->poll_due_ns = review_backoff(db);
        return;
    }

    /* The n-th waiter sleeps for about n reads, so few reads of all waiters are in flight. */
    const uint64_t ahead = waiter->position < 0 ? DBI_QUEUE_MAX : (unsigned)waiter->position;
    const uint64_t turn_ns = dbi_max(db->turn.typical_ns, db->head.latency_ns);
    const uint64_t limit_ns =
        ahead * DBI_MS + dbi_min(POLL_MAX_NS + (ahead - 1) * db->head.latency_ns, SUSPICION_NS / 2);
    uint64_t delay_ns = ahead > 1 ? ahead * turn_ns - turn_ns / 2 : turn_ns / 3;
    delay_ns = dbi_max(dbi_max(delay_ns, POLL_MIN_NS), ahead * db->turn.stalled_ns / 8);
    if (db->head.state.renewed_ms || delay_ns > limit_ns)
        delay_ns = limit_ns;
    waiter->poll_due_ns = dbi_now_ns(&db->config) + delay_ns;
}

/* Tests, shortly before an eviction, whether the holder can get a swap through. A SERIAL read
 * competes as a swap does, so a slow one excuses the silence. */
static void probe_contention(struct db_connection *db)
{
    struct dbi_turn *turn = &db->turn;
    struct dbi_head *head = &db->head;
    const bool is_due = turn->stalled_ns + SUSPICION_NS / 2 >= get_patience_ns(db);
    turn->has_probed &= is_due;
    if (!is_due || turn->has_probed || turn->reprieves == REPRIEVES_MAX || is_backing_off(db))
        return;

    const uint64_t limit_ns = dbi_now_ns(&db->config) + 100 * DBI_MS + 2 * head->latency_ns;
    head->retries = false;
    const int rc = dbi_read_head(head, (struct db_head_read){DB_SLOT_LOG, .is_serial = true}, NULL);
    head->retries = true;

    turn->has_probed = rc == BASE_OK && dbi_now_ns(&db->config) <= limit_ns;
    if (!turn->has_probed) {
        turn->reprieves++;
        turn->stalled_ns = SUSPICION_NS;
    }
}

/* Reads the queue, and the commits that the writers ahead may have made. */
static int poll_queue(struct db_connection *db, struct base_err *err)
{
    const int before = db->turn.waiter->position;
    const bool expects_commits = before > 0 && !db->head.state.renewed_ms;
    probe_contention(db);
    BASE_TRY(dbi_poll(db, DB_SLOT_LOG, expects_commits ? (unsigned)before : 0, err));

    /* After an eviction has cleared the queue, the waiters arrive again in their order. */
    if (before > 0 && dbi_find_ticket(&db->head, db->turn.ticket) < 0)
        set_backoff(db, 0, db->head.read_ns + get_stagger_ns(db, 2 * (unsigned)before - 1));
    if (db->turn.waiter->precedes_snapshot && dbi_find_ticket(&db->head, db->turn.ticket) > 0)
        dbi_warm_up(db);
    assess_queue(db);
    return BASE_OK;
}

/* Makes one attempt to replace a register, and finds out what the queue then is. */
static int change_queue(struct db_connection *db, enum db_slot slot, void *value,
                        struct base_err *err)
{
    struct dbi_waiter *waiter = db->turn.waiter;
    const uint64_t start_ns = dbi_now_ns(&db->config), sequence = db->head.state.tip.sequence;
    int rc = dbi_swap(&db->head, slot, value, BASE_SLICE_LIT(""), err);
    const bool was_overtaken = rc == BASE_E_CONDITION;
    const uint64_t swap_ns = dbi_now_ns(&db->config) - start_ns;
    if (!dbi_should_retry(&db->head, &waiter->retry, &rc, err)) {
        assess_queue(db);
        return rc;
    }

    /* Whatever has obstructed an eviction has obstructed the holder too. */
    if (!was_overtaken)
        db->turn.stalled_ns = dbi_min(db->turn.stalled_ns, SUSPICION_NS);
    BASE_TRY(poll_queue(db, err));

    /* If swaps time out and nobody commits, doubling would bring relief too late for the holder.
     * One timeout of a lone writer is more likely the failure of a node. The window for a crowd
     * gives each of 256 writers the time of eight reads. */
    const uint64_t previous_ns = db->turn.backoff.window_ns;
    const uint64_t crowd_ns = 2048 * dbi_min(db->head.latency_ns, 100 * DBI_MS);
    uint64_t window_ns = 2 * dbi_max(previous_ns, swap_ns);
    if (db->head.state.tip.sequence != sequence)
        window_ns = dbi_min(window_ns, crowd_ns / 2);
    else if (!was_overtaken && (previous_ns || dbi_count_writers(&db->head)))
        window_ns = dbi_max(window_ns, crowd_ns);

    draw_backoff(db, was_overtaken ? start_ns : db->head.read_ns, dbi_min(window_ns, 4 * crowd_ns));
    assess_queue(db);
    return BASE_OK;
}

static bool can_arrive(const struct db_connection *db)
{
    return db->turn.waiter->position < 0 && dbi_count_writers(&db->head) < DBI_QUEUE_MAX &&
           !is_backing_off(db);
}

/* Appends the ticket to the arrivals that have not been admitted. If the queue was empty, success
 * proves that there has been no writer since the head was read. */
static int arrive(struct db_connection *db, struct base_err *err)
{
    const struct dbi_head *head = &db->head;
    BASE_SCOPED(struct dbi_arrivals, next, 1, err);
    memset(next, 0, sizeof *next);

    for (size_t i = head->state.queue.count; i < dbi_count_writers(head); i++)
        next->queue.tickets[next->queue.count++] = *dbi_get_writer(head, i);
    next->queue.tickets[next->queue.count++] = db->turn.ticket;
    return change_queue(db, DB_SLOT_ARRIVALS, next, err);
}

/* Makes the next request that brings the turn closer, or sleeps until `deadline_ns`. */
static int advance(struct db_connection *db, uint64_t deadline_ns, struct base_err *err)
{
    struct dbi_waiter *waiter = db->turn.waiter;

    /* The state is created before any arrival, because the database's ID seeds all checksums. */
    const bool has_state = db->head.state.database_id != 0;
    if (has_state && can_arrive(db))
        return arrive(db, err);

    const bool evicts = db->turn.stalled_ns >= get_patience_ns(db);
    if (((!has_state || evicts) && !is_backing_off(db)) || is_holder_abandoned(db)) {
        BASE_SCOPED(struct dbi_state, next, 1, err);
        dbi_draft_state(&db->head, db->turn.ticket, next);
        if (evicts) {
            next->renewed_ms = 0;
            next->queue.count = waiter->position > 0;
            next->queue.tickets[0] = db->turn.ticket;
        }
        return change_queue(db, DB_SLOT_STATE, next, err);
    }

    const uint64_t now_ns = dbi_now_ns(&db->config);
    const uint64_t wake_ns = dbi_max(now_ns, dbi_min(waiter->poll_due_ns, deadline_ns));
    BASE_TRY(dbi_sleep(&db->config, wake_ns - now_ns, err));
    return wake_ns >= waiter->poll_due_ns ? poll_queue(db, err) : BASE_OK;
}

void db_wait(struct db_connection *db, uint64_t ns)
{
    struct dbi_waiter *waiter = db->turn.waiter;
    const uint64_t deadline_ns = dbi_now_ns(&db->config) + ns;
    while (waiter->rc == BASE_OK && waiter->position != 0 && dbi_now_ns(&db->config) < deadline_ns)
        waiter->rc = advance(db, deadline_ns, waiter->err);
}

static int report_outdated(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "another writer has committed since this transaction began to read; run "
                        "it again with BEGIN IMMEDIATE");
}

static int wait_for_turn(struct db_connection *db, bool (*on_busy)(void *ctx), void *ctx,
                         struct base_err *err)
{
    struct dbi_waiter *waiter = db->turn.waiter;

    /* BUSY must rest on a read during this call, because the holder may just have finished. */
    if (!db->head.is_complete || db->head.state.renewed_ms ||
        dbi_now_ns(&db->config) - db->head.read_ns > FRESH_NS)
        BASE_TRY(dbi_read_registers(&db->head, err));
    assess_queue(db);

    while (waiter->position != 0) {
        const bool is_busy =
            is_holder_active(db) || (is_snapshot_outdated(db) && !waiter->expects_commits);
        if (!is_busy || (on_busy && can_arrive(db))) {
            BASE_TRY(advance(db, DB_NEVER, err));
            continue;
        }

        if (!on_busy && is_snapshot_outdated(db))
            return report_outdated(err);
        if (!on_busy || !on_busy(ctx))
            return base_err_set(err, BASE_E_BUSY,
                                "another writer has the turn; use BEGIN IMMEDIATE with a longer "
                                "busy timeout");
        waiter->expects_commits = true;

        /* The callback may have slept without polling. The next writer polls now in any case,
         * because it must not call the callback again after the holder has finished. */
        BASE_TRY(waiter->rc);
        if (waiter->position == 1)
            waiter->poll_due_ns = 0;
        if (waiter->position != 0)
            BASE_TRY(advance(db, 0, err));
    }
    return is_snapshot_outdated(db) ? report_outdated(err) : BASE_OK;
}

/* Waits for the turn, and holds it. If the caller has yet to take its snapshot, or may come back
 * after a refusal, the ticket is left idle instead. */
static int reserve_turn(struct db_connection *db, bool precedes_snapshot,
                        bool (*on_busy)(void *ctx), void *ctx, struct base_err *err)
{
    struct dbi_turn *turn = &db->turn;
    struct dbi_waiter waiter = {.position = -1, .expects_commits = precedes_snapshot, .err = err};
    BASE_ASSERT(!turn->is_locked);

    waiter.precedes_snapshot = precedes_snapshot;
    turn->waiter = &waiter;
    int rc = dbi_take_ticket(db, err);
    if (rc == BASE_OK)
        rc = wait_for_turn(db, on_busy, ctx, err);
    turn->waiter = NULL;
    turn->began_ns = dbi_now_ns(&db->config);
    db->expects_write = true;

    if (rc != BASE_OK && !(on_busy && (rc == BASE_E_CONFLICT || rc == BASE_E_BUSY))) {
        dbi_abandon_ticket(db, false);
        return rc;
    }

    if (turn->is_in_series) /* the wait does not interrupt a series */
        turn->ended_ns = turn->began_ns;

    /* The new snapshot may take several requests like the last poll. A reservation is not renewed,
     * so it must end before the other waiters would evict it. */
    const uint64_t catch_up_ns =
        dbi_min(8 * (turn->began_ns - db->head.read_ns), EVICTION_NS - 2 * RESERVATION_NS);
    if (rc == BASE_OK && !precedes_snapshot)
        dbi_enter_phase(db, DBI_HOLDING,
                        FIRST_RENEWAL_NS + dbi_min(8 * db->head.latency_ns, 300 * DBI_MS));
    else
        dbi_enter_phase(db, DBI_IDLE,
                        (rc == BASE_E_BUSY ? RETURN_NS : RESERVATION_NS) + catch_up_ns);
    return rc;
}

int db_lock(struct db_connection *db, bool (*on_busy)(void *ctx), void *ctx, struct base_err *err)
{
    BASE_TRY(dbi_prepare_write(&db->head, err));
    BASE_TRY(reserve_turn(db, false, on_busy, ctx, err));

    db->turn.is_locked = true;
    db->size = db->snapshot.size;
    return BASE_OK;
}

int db_begin_in_turn(struct db_connection *db, bool (*on_busy)(void *ctx), void *ctx,
                     struct base_err *err)
{
    db->expects_write = true;
    BASE_TRY(db_begin(db, err));

    const int rc = reserve_turn(db, true, on_busy, ctx, err);
    if (rc != BASE_OK && rc != BASE_E_CONFLICT && rc != BASE_E_BUSY)
        return rc;

    base_err_clear(err);
    return db_begin_again(db, err);
}
