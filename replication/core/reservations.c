/* Memory reservations for the rows that requests read (reservations.h).
 *
 * Invariants:
 *  1. A waiter holds nothing in its pool. A coordinator may wait for the store's pool, whose
 *     holders wait only for the disk. There is therefore no deadlock.
 *  2. A reservation counts for at most three quarters of its pool. Any row fits into an empty pool,
 *     and normal pages fit beside it.
 *  3. Waiters are served in FIFO order. Only a request for at most an eighth of the pool may
 *     overtake them.
 *  4. No new reservation is granted while the responses to earlier reads are piling up. The servers
 *     disconnect the clients that cause this. */
#include "replication/core/reservations.h"

#include "base/health/degraded.h"
#include "model/row/read.h"
#include "replication/core/pieces.h"

#define CONGESTION_POLL_NS UINT64_C(2000000)

size_t repli_estimate_row_size(const struct repl *repl, const struct model_read *cmd)
{
    return repl->ports.estimate_row_size ? repl->ports.estimate_row_size(repl->ports.ctx, cmd) : 0;
}

/* The key begins with its token, which is a hash already. */
static uint64_t hash_partition(const struct model_read *cmd)
{
    return cmd->pkey.len ? base_get_le64(cmd->pkey.data) ^ base_get_le64(cmd->table_id.bytes) : 0;
}

size_t repli_estimate_response_size(const struct repl *repl, const struct model_read *cmd)
{
    const uint64_t hash = hash_partition(cmd);
    const struct repli_seen_row *seen = &repl->seen_rows[hash % BASE_COUNT(repl->seen_rows)];
    const size_t local = repli_estimate_row_size(repl, cmd);
    return seen->hash == hash && seen->bytes > local ? seen->bytes : local;
}

void repli_note_response_size(struct repl *repl, const struct model_read *cmd, size_t bytes)
{
    const uint64_t hash = hash_partition(cmd);
    struct repli_seen_row *seen = &repl->seen_rows[hash % BASE_COUNT(repl->seen_rows)];
    if (hash && (seen->hash == hash || bytes > 2 * repl->config.page_size_bytes))
        *seen = (struct repli_seen_row){hash, bytes};
}

/* Returns what a reservation of `bytes` counts for (invariant 2). */
static size_t get_cost(const struct repl *repl, size_t bytes)
{
    const size_t cost_max = repl->config.read_bytes_max / 4 * 3;
    return bytes <= REPLI_RESERVATION_MIN ? 0 : bytes < cost_max ? bytes : cost_max;
}

static void set_held(struct repl *repl, struct repl_reservation *r, size_t bytes)
{
    repl->read_pools[r->is_for_store].held += bytes - r->held;
    repl->stats.read_reserved_bytes += bytes - r->held;
    r->held = bytes;
}

/* A node that shuts down does not wait for slow clients. */
static bool is_congested(const struct repl *repl)
{
    return !repl->draining &&
           (repli_pieces_are_congested(repl) ||
            (repl->ports.is_congested && repl->ports.is_congested(repl->ports.ctx)));
}

/* Raises the reservation to what it wants, if that is possible now. */
static bool try_grant(struct repl *repl, struct repl_reservation *r)
{
    const struct repli_read_pool *pool = &repl->read_pools[r->is_for_store];
    const size_t cost = get_cost(repl, r->wanted), max = repl->config.read_bytes_max;
    if (cost <= r->held)
        return true;

    const bool has_turn =
        TAILQ_EMPTY(&pool->waiting) || TAILQ_FIRST(&pool->waiting) == r || cost <= max / 8;
    if (pool->held - r->held + cost > max || (!r->held && (!has_turn || is_congested(repl))))
        return false;

    set_held(repl, r, cost);
    return true;
}

static void stop_waiting(struct repl *repl, struct repl_reservation *r)
{
    struct repli_read_pool *pool = &repl->read_pools[r->is_for_store];
    if (r == TAILQ_FIRST(&pool->waiting))
        pool->advanced_ns = repli_now(repl);

    TAILQ_REMOVE(&pool->waiting, r, link);
    r->is_waiting = false;
    repl->stats.reads_waiting--;
}

/* Serves one waiter of each pool, so that other events run between two large reads. */
static void serve_waiters(struct repl *repl, struct repli_timer *timer)
{
    /* The end of a congestion is not reported, so it has to be polled. */
    if (repl->stats.reads_waiting)
        repli_timer_arm_after(repl, timer, CONGESTION_POLL_NS);

    for (size_t i = 0; i < BASE_COUNT(repl->read_pools); i++) {
        struct repl_reservation *r = TAILQ_FIRST(&repl->read_pools[i].waiting);
        if (!r || !try_grant(repl, r))
            continue;

        stop_waiting(repl, r);
        repli_timer_arm_after(repl, timer, 1);
        r->granted(repl, r);
    }
}

bool repli_reserve(struct repl *repl, struct repl_reservation *r, size_t bytes)
{
    struct repli_read_pool *pool = &repl->read_pools[r->is_for_store];
    BASE_ASSERT(r->granted && !r->is_waiting);
    r->is_active = true;
    r->is_short = false;
    r->used = 0;
    r->wanted = bytes > r->wanted ? bytes : r->wanted;
    if (BASE_LIKELY(try_grant(repl, r)))
        return true;

    set_held(repl, r, 0);
    if (TAILQ_EMPTY(&pool->waiting)) {
        TAILQ_INIT(&pool->waiting); /* it may only have been zeroed */
        pool->advanced_ns = repli_now(repl);
    }
    TAILQ_INSERT_TAIL(&pool->waiting, r, link);
    r->is_waiting = true;
    repl->stats.reads_waiting++;
    repli_timer_start(repl, &repl->read_pools_timer, serve_waiters, 1);
    return false;
}

void repli_reserve_unconditionally(struct repl *repl, struct repl_reservation *r, size_t bytes)
{
    set_held(repl, r, get_cost(repl, bytes));
}

bool repli_charge_response(struct repl *repl, struct repl_reservation *r, size_t bytes)
{
    if (!r || !r->is_active)
        return true;

    r->used += bytes;
    r->wanted = r->used > r->wanted ? r->used : r->wanted;
    r->is_short |= r->is_waiting || !try_grant(repl, r);
    return !r->is_short;
}

void repli_release_reservation(struct repl *repl, struct repl_reservation *r)
{
    if (BASE_UNLIKELY(repl->stats.reads_waiting) && (r->held || r->is_waiting))
        repli_timer_start(repl, &repl->read_pools_timer, serve_waiters, 1);
    if (r->is_waiting)
        stop_waiting(repl, r);

    set_held(repl, r, 0);
    r->is_active = r->is_short = false;
    r->wanted = 0;
}

void repli_reservations_close(struct repl *repl)
{
    for (struct repl_reservation *r; (r = TAILQ_FIRST(&repl->read_pools[true].waiting));) {
        stop_waiting(repl, r);
        r->granted(repl, r);
    }
}

void repli_reservations_report_degraded(const struct repl *repl, struct base_degraded *report)
{
    for (size_t i = 0; i < BASE_COUNT(repl->read_pools); i++)
        if (!TAILQ_EMPTY(&repl->read_pools[i].waiting))
            base_degraded_check_progress(report, "reads of large rows",
                                         repli_now(repl) - repl->read_pools[i].advanced_ns);
}
