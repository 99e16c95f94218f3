/* Waiting for the turn, and the eviction of a dead holder. The writer waits at the leader, or else
 * as poll.c describes.
 *
 * The holder may be in a short transaction, keeping an idle ticket, or dead. None of these is a
 * reason to fail with BUSY, and each ends soon. A waiter therefore leaves the decision to its
 * caller only when a commit or a renewal proves that another writer is at work. */
#include "base/checksum.h"
#include "base/scoped.h"
#include "features/pages/protocol/protocol_private.h"

#define FIRST_RENEWAL_NS (50 * PAGESI_MS)
#define RESERVATION_NS (200 * PAGESI_MS) /* for which a writer keeps a turn that it has not used */
#define RETURN_NS (20 * PAGESI_MS)       /* for which it keeps its place after BUSY */
#define FRESH_NS (10 * PAGESI_MS)        /* the age up to which a read of the queue is used */
#define GRACE_NS (250 * PAGESI_MS)       /* for which a moving queue is no reason to call on_busy */
#define OLD_TURN_NS (750 * PAGESI_MS)    /* the age from which a turn is renewed before its use */

/* A gap between two polls counts only in part, because whatever delayed the poll may have delayed
 * the renewal too. Nor does the time count in which the swaps of others have occupied the head. */
void pagesi_watch_holder(struct pages_connection *db)
{
    const struct pagesi_head *head = &db->head;
    struct pagesi_turn *turn = &db->turn;
    const struct model_db_ticket holder =
        pagesi_count_writers(head) ? *pagesi_get_writer(head, 0) : (struct model_db_ticket){0};
    const uint64_t signs[] = {holder.connection, holder.serial, head->state.tip.sequence,
                              head->state.renewed_ms};
    const uint64_t progress = base_checksum(signs, sizeof signs);
    const uint64_t gap_ns = head->read_ns - turn->watched_ns;
    const uint64_t swap_count = head->state.version + head->waitlist.version;

    if (progress == turn->progress) {
        const uint64_t occupied_ns = (swap_count - turn->swap_count) * 4 * head->latency_ns;
        turn->stalled_ns +=
            pagesi_min(gap_ns - pagesi_min(gap_ns, occupied_ns), PAGESI_SUSPICION_NS / 2);
        turn->has_seen_progress &= gap_ns < PAGESI_SUSPICION_NS;
    } else {
        turn->stalled_ns = turn->reprieves = 0;
        turn->has_seen_progress = turn->progress && gap_ns < PAGESI_SUSPICION_NS;
    }
    if (swap_count != turn->swap_count) /* a cluster that serves others has no outage */
        turn->waiter->retry = (struct pagesi_retry){0};
    turn->swap_count = swap_count;
    turn->progress = progress;
    turn->watched_ns = head->read_ns;

    const int position = pagesi_find_ticket(head, head->ticket);
    turn->waiter->position = position < 0 ? turn->waiter->place : position;
    if (position != 0)
        turn->behind_ns = head->read_ns;
}

/* Returns true if the holder is an earlier ticket of this connection. */
static bool is_holder_abandoned(const struct pages_connection *db)
{
    if (pagesi_count_writers(&db->head) == 0)
        return false;

    const struct model_db_ticket holder = *pagesi_get_writer(&db->head, 0), own = db->head.ticket;
    return holder.connection == own.connection && holder.serial < own.serial;
}

/* Returns true if another writer has renewed its turn recently. If the two clocks disagree, that
 * becomes apparent only with its next renewal. */
static bool is_holder_active(const struct pages_connection *db)
{
    const uint64_t renewed_ms = db->head.state.renewed_ms;
    return renewed_ms && db->turn.stalled_ns < PAGESI_SUSPICION_NS && !is_holder_abandoned(db) &&
           (db->turn.has_seen_progress ||
            pagesi_get_wall_ms(&db->config) - renewed_ms < PAGESI_SUSPICION_NS / PAGESI_MS);
}

static bool is_snapshot_outdated(const struct pages_connection *db)
{
    return db->head.state.tip.commit_id != db->snapshot.tip.commit_id;
}

bool pagesi_draft_unblocking(const struct pages_connection *db, bool may_evict,
                             struct model_db_state *next)
{
    const struct pagesi_head *head = &db->head;
    const bool evicts = may_evict && db->turn.stalled_ns >= pagesi_get_eviction_timeout_ns(db);
    const bool creates = may_evict && !head->state.database_id;
    if (!evicts && !creates && !is_holder_abandoned(db))
        return false;

    pagesi_draft_state(head, head->ticket, next);
    if (evicts) {
        next->renewed_ms = 0;
        next->queue.count = pagesi_find_ticket(head, head->ticket) > 0;
        next->queue.tickets[0] = head->ticket;
    }
    return true;
}

/* Has the leader queue the ticket, and report the turn or else the head after up to `wait_ns`. If
 * it declines, this only sets waiter->polls. */
static int await_leader(struct pages_connection *db, uint64_t wait_ns, struct base_err *err)
{
    struct pagesi_waiter *waiter = db->turn.waiter;
    struct model_db_request request = {MODEL_DB_AWAIT,
                                       .wait_ns = pagesi_min(wait_ns, MODEL_DB_WAIT_NS_MAX)};
    struct pagesi_retry retry = {0};
    int rc;
    do {
        request.waited_ns = pagesi_now_ns(&db->config) - db->turn.arrived_ns;
        rc = pagesi_poll_leader(db, request, err);
    } while (pagesi_should_retry(&db->head, &retry, &rc, err));

    const uint64_t place = rc == BASE_OK ? pagesi_min(db->head.reply.position, INT32_MAX) : 0;
    waiter->position = waiter->place = place ? (int)place : -1;
    waiter->polls = rc == BASE_E_BUSY;
    db->head.is_queued = rc == BASE_OK && pagesi_find_ticket(&db->head, db->head.ticket) != 0;
    if (rc != BASE_OK)
        return waiter->polls ? BASE_OK : rc;

    if (waiter->precedes_snapshot && pagesi_find_ticket(&db->head, db->head.ticket) != 0)
        pagesi_warm_up(db);
    pagesi_watch_holder(db);
    return BASE_OK;
}

/* Makes the next request that brings the turn closer, or waits until about `deadline_ns`. */
static int advance(struct pages_connection *db, uint64_t deadline_ns, struct base_err *err)
{
    struct pagesi_waiter *waiter = db->turn.waiter;
    if (waiter->polls)
        return pagesi_poll_for_turn(db, deadline_ns, err);

    BASE_SCOPED(struct model_db_state, next, 1, err);
    if (pagesi_draft_unblocking(db, true, next)) {
        int rc = pagesi_swap(&db->head, MODEL_DB_SLOT_STATE, next, BASE_SLICE_LIT(""), err);
        if (!pagesi_should_retry(&db->head, &waiter->retry, &rc, err))
            BASE_TRY(rc);
        deadline_ns = 0;
    }

    /* The requests become rarer as the wait grows, and delay a timeout by an eighth at most. */
    const uint64_t now_ns = pagesi_now_ns(&db->config);
    const uint64_t wait_ns = pagesi_max(deadline_ns - now_ns, (now_ns - db->turn.arrived_ns) / 8);
    BASE_TRY(pagesi_sleep(&db->config, 0, err));
    BASE_TRY(await_leader(db, deadline_ns > now_ns ? wait_ns : 0, err));
    return waiter->polls ? pagesi_begin_polling(db, true, err) : BASE_OK;
}

void pages_wait(struct pages_connection *db, uint64_t ns)
{
    struct pagesi_waiter *waiter = db->turn.waiter;
    const uint64_t deadline_ns = waiter->slept_until_ns += ns;
    waiter->has_slept = true;
    while (waiter->rc == BASE_OK && waiter->position != 0 &&
           pagesi_now_ns(&db->config) < deadline_ns)
        waiter->rc = advance(db, deadline_ns, waiter->err);
}

static int report_busy(struct base_err *err)
{
    return base_err_set(
        err, BASE_E_BUSY,
        "another writer has the turn; use BEGIN IMMEDIATE with a longer busy timeout");
}

static int report_outdated(struct base_err *err)
{
    return base_err_set(err, BASE_E_CONFLICT,
                        "another writer has committed since this transaction began to read; run "
                        "it again with BEGIN IMMEDIATE");
}

/* Brings the head up to date as far as the waiter needs that, and assesses the queue. */
static int look_at_queue(struct pages_connection *db, uint64_t grace_end_ns, struct base_err *err)
{
    const struct pagesi_head *head = &db->head;
    struct pagesi_waiter *waiter = db->turn.waiter;
    const bool has_turn =
        head->is_complete && !head->is_queued && pagesi_find_ticket(head, head->ticket) == 0;

    /* A snapshot must rest on a lease or on a read during this call. So must BUSY, because the
     * holder may just have finished. */
    const bool is_recent =
        waiter->precedes_snapshot
            ? has_turn && pagesi_use_lease(db, false)
            : has_turn || (head->is_complete && !head->state.renewed_ms &&
                           pagesi_now_ns(&db->config) - head->read_ns <= FRESH_NS);

    /* A new writer asks for a reply at once, so that it can warm up while it waits. */
    const uint64_t now_ns = pagesi_now_ns(&db->config);
    const bool is_warm = waiter->precedes_snapshot && db->turn.is_in_series;
    if (has_turn && is_recent)
        pagesi_watch_holder(db);
    else
        BASE_TRY(
            await_leader(db, is_warm ? grace_end_ns - pagesi_min(grace_end_ns, now_ns) : 0, err));
    return waiter->polls ? pagesi_begin_polling(db, !is_recent, err) : BASE_OK;
}

static int wait_for_turn(struct pages_connection *db, bool (*on_busy)(void *ctx), void *ctx,
                         struct base_err *err)
{
    struct pagesi_waiter *waiter = db->turn.waiter;
    const uint64_t grace_end_ns = db->turn.arrived_ns + GRACE_NS;
    BASE_TRY(look_at_queue(db, grace_end_ns, err));
    const uint64_t first_sequence = db->head.state.tip.sequence;

    while (waiter->position != 0) {
        const uint64_t now_ns = pagesi_now_ns(&db->config);
        const bool is_moving = db->head.state.tip.sequence != first_sequence &&
                               pagesi_count_writers(&db->head) && !db->turn.stalled_ns;
        const bool is_busy = is_holder_active(db) || (is_moving && now_ns >= grace_end_ns) ||
                             (is_snapshot_outdated(db) && !waiter->expects_commits);
        if (!is_busy || (on_busy && waiter->polls && pagesi_can_arrive(db))) {
            const uint64_t end_ns = waiter->expects_commits ? grace_end_ns : 0;
            BASE_TRY(advance(db, pagesi_max(end_ns, now_ns + FRESH_NS), err));
            continue;
        }

        waiter->has_slept = false;
        if (!on_busy && is_snapshot_outdated(db))
            return report_outdated(err);
        if (!on_busy || !on_busy(ctx))
            return report_busy(err);
        waiter->expects_commits = true;

        /* The callback may have slept without polling. The next writer polls now in any case,
         * because it must not call the callback again after the holder has finished. */
        BASE_TRY(waiter->rc);
        if (waiter->position == 1)
            waiter->poll_due_ns = 0;
        if (waiter->position != 0 && (waiter->polls || !waiter->has_slept))
            BASE_TRY(advance(db, 0, err));
    }
    return is_snapshot_outdated(db) ? report_outdated(err) : BASE_OK;
}

/* The waiters count the holder's silence from the start of its turn. A writer that was slow to hear
 * of the turn, or to take its snapshot, may thus be evicted before the task's first renewal. It
 * renews the turn here instead, where a loss only means that it waits again. */
static int renew_old_turn(struct pages_connection *db, bool (*on_busy)(void *ctx), void *ctx,
                          struct base_err *err)
{
    struct pagesi_head *head = &db->head;
    const struct pagesi_turn *turn = &db->turn;

    while (pagesi_now_ns(&db->config) >=
           pagesi_max(turn->arrived_ns, turn->behind_ns) + OLD_TURN_NS) {
        BASE_SCOPED(struct model_db_state, next, 1, err);
        pagesi_draft_state(head, head->ticket, next);
        pagesi_mark_renewed(head, next);
        int rc = pagesi_swap(head, MODEL_DB_SLOT_STATE, next, BASE_SLICE_LIT(""), err);
        if (!pagesi_should_retry(head, &turn->waiter->retry, &rc, err))
            return rc;

        BASE_TRY(pagesi_read_registers(head, err));
        BASE_TRY(wait_for_turn(db, on_busy, ctx, err));
    }
    return BASE_OK;
}

/* Waits for the turn, and holds it. If the caller has yet to take its snapshot, or may come back
 * after a refusal, the ticket is left idle instead. */
static int reserve_turn(struct pages_connection *db, bool precedes_snapshot,
                        bool (*on_busy)(void *ctx), void *ctx, struct base_err *err)
{
    struct pagesi_turn *turn = &db->turn;
    struct pagesi_waiter waiter = {
        .position = -1, .place = -1, .expects_commits = precedes_snapshot, .err = err};
    BASE_ASSERT(!turn->is_locked);

    waiter.precedes_snapshot = precedes_snapshot;
    waiter.slept_until_ns = pagesi_now_ns(&db->config);
    turn->waiter = &waiter;
    int rc = pagesi_take_ticket(db, err);
    if (rc == BASE_OK)
        rc = wait_for_turn(db, on_busy, ctx, err);
    if (rc == BASE_OK && !precedes_snapshot)
        rc = renew_old_turn(db, on_busy, ctx, err);
    turn->waiter = NULL;
    if (precedes_snapshot)
        db->is_vouched_for = !waiter.polls;
    turn->began_ns = pagesi_now_ns(&db->config);

    if (rc != BASE_OK && !(on_busy && (rc == BASE_E_CONFLICT || rc == BASE_E_BUSY))) {
        pagesi_abandon_ticket(db, false);
        (void)pagesi_schedule_turn_task(db, NULL);
        return rc;
    }

    if (turn->is_in_series) /* the wait does not interrupt a series */
        turn->ended_ns = turn->began_ns;

    /* The new snapshot may take several requests like the last poll. A reservation is not renewed,
     * so it must end before the other waiters would evict it. */
    const uint64_t catch_up_ns = pagesi_min(8 * (turn->began_ns - db->head.read_ns),
                                            PAGESI_EVICTION_NS - 2 * RESERVATION_NS);

    /* The first renewal must not race with a quick commit, but must claim a kept turn in time. */
    const uint64_t grace_ns =
        db->head.is_unclaimed ? 0 : pagesi_min(8 * db->head.latency_ns, 300 * PAGESI_MS);
    if (rc == BASE_OK && !precedes_snapshot)
        pagesi_enter_phase(db, PAGESI_HOLDING, FIRST_RENEWAL_NS + grace_ns);
    else
        pagesi_enter_phase(db, PAGESI_IDLE,
                           (rc == BASE_E_BUSY ? RETURN_NS : RESERVATION_NS) + catch_up_ns);
    (void)pagesi_schedule_turn_task(db, NULL);
    return rc;
}

int pages_lock(struct pages_connection *db, bool (*on_busy)(void *ctx), void *ctx,
               struct base_err *err)
{
    /* The wait before the snapshot has only just been given up. */
    const bool has_given_up = db->has_given_up;
    db->has_given_up = false;
    if (has_given_up && pagesi_now_ns(&db->config) - db->turn.began_ns <= FRESH_NS)
        return report_busy(err);

    BASE_TRY(pagesi_prepare_write(&db->head, err));
    BASE_TRY(reserve_turn(db, false, on_busy, ctx, err));

    db->turn.is_locked = db->has_written = true;
    db->size = db->snapshot.size;
    return BASE_OK;
}

int pages_begin_in_turn(struct pages_connection *db, bool (*on_busy)(void *ctx), void *ctx,
                        struct base_err *err)
{
    db->has_written = false;
    const int rc = reserve_turn(db, true, on_busy, ctx, err);
    db->has_given_up = rc == BASE_E_BUSY;
    if (rc != BASE_OK && rc != BASE_E_CONFLICT && rc != BASE_E_BUSY && rc != BASE_E_UNAUTHORIZED)
        return rc;

    /* The transaction may turn out not to write. If it does, pages_lock() reports the missing
     * right. */
    base_err_clear(err);
    return rc == BASE_E_UNAUTHORIZED ? pages_begin(db, err) : pages_begin_again(db, err);
}
