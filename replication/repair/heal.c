/* Automatic healing of the store's fences (decision 47). One fence is worked on at a time.
 *
 *   pending    Once other replicas can supply the data, the store is permitted to discard the
 *              unreadable blocks. It replaces the fence by salvaged ones.
 *   salvaged   Refetching the range (replication/read/refetch.h) releases the fence. Fences
 *              of the Paxos tables are released by replication/paxos/recovery.c instead, and those
 *              of the other node-local tables at once.
 *   released   The store syncs its commit log and clears the fence.
 *
 * Keys that every replica has lost are not released, nor are segments whose replicas cannot be
 * read. The first run of other keys is cleared, and what is left of the fence comes back as new
 * fences. A blocked segment therefore holds up no other.
 *
 * Only the fence is durable. After a crash the range is refetched from its beginning. */
#include <inttypes.h>

#include "base/health/degraded.h"
#include "base/log.h"
#include "replication/read/refetch.h"
#include "replication/repair/repair.h"
#include "replication/replication.h"
#include "ring/members.h"

#define RETRY_NS UINT64_C(50000000)
#define RETRY_MAX_NS UINT64_C(10000000000)
#define FAILURES_UNTIL_BLOCKED 8u /* about 13 seconds */

struct repli_heal {
    struct repli_timer timer;
    /* The fence that is being refetched or cleared. It may leave the list meanwhile. */
    struct repl_fence current;
    struct repli_refetch *refetch;
    struct repl_store_op clear;
    bool is_busy;
    struct base_err obstacle; /* why the most recently blocked fence is blocked */
};

static void schedule(struct repl *repl)
{
    if (!repl->closing && !repl->draining && !repl->heal->is_busy)
        repli_timer_arm_after(repl, &repl->heal->timer, 0);
}

/* Returns the consequence of losing rows of a table that needs no recovery, or NULL for others. */
static const char *expendable_table(struct base_uuid id)
{
    if (base_uuid_equal(id, repl_hints_table_id))
        return "hints were lost; run `repair` to deliver the writes that they held";
    if (base_uuid_equal(id, repl_batches_table_id))
        return "batchlog entries were lost; their other batchlog endpoints will replay them";
    if (base_uuid_equal(id, repl_views_table_id))
        return "the progress of view builds was lost; they will be repeated";
    return NULL;
}

static void defer(struct repl *repl, struct repli_fence *fence, bool is_blocked, bool needs_scrub,
                  const char *cause)
{
    const struct base_table *table = base_schema_table_by_id(repl->schema, fence->range.table_id);
    const uint64_t wait_ns = RETRY_NS << (fence->failures < 16 ? fence->failures : 16);
    fence->retry_ns = repli_now(repl) + (wait_ns < RETRY_MAX_NS ? wait_ns : RETRY_MAX_NS);
    fence->failures++;
    base_trace(repl->ports.log, "fence %" PRIu64 " is deferred: %s", fence->range.id, cause);
    if (!table || (!is_blocked && fence->failures < FAILURES_UNTIL_BLOCKED))
        return;
    base_err_set(&repl->heal->obstacle, BASE_E_CORRUPT,
                 "table %.*s.%.*s: cannot refetch tokens [%" PRId64 ", %" PRId64 "]: %s",
                 BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), fence->range.first,
                 fence->range.last, cause);
    if (!fence->is_blocked)
        base_logf(repl->ports.log, needs_scrub ? BASE_LOG_ERROR : BASE_LOG_WARN, "%s; %s",
                  repl->heal->obstacle.text,
                  needs_scrub ? "restore a backup, or run `scrub` to accept the loss" : "retrying");
    fence->is_blocked = true;
}

/* Pending fences. */

/* What other replicas can supply of the tokens that this node owns in a table's pending fences. */
struct supply {
    bool is_useful; /* a salvage lets some range heal, or lets its move finish */
    bool has_down;  /* all other replicas of some range are down */
    bool has_sole;  /* some range has no other replica */
};

static void add_supply(struct repl *repl, const struct ring_placement *placement,
                       const struct repl_fence *fence, struct supply *supply)
{
    const int self = repli_self(repl);
    for (const struct ring_range *range = ring_placement_find(placement, fence->first);; range++) {
        unsigned others = 0, alive = 0;
        for (uint16_t i = 0; i < range->read.count; i++) {
            const uint16_t member = range->read.members[i];
            others += member != self;
            alive += member != self && repl_is_alive(repl, repl->ring->members[member].host_id);
        }
        if (ring_set_has(&range->write, self)) {
            supply->is_useful |= alive > 0 || repli_move_copies_fences(range->move);
            supply->has_down |= others > 0 && alive == 0;
            supply->has_sole |= others == 0;
        }
        if (range->upto >= fence->last)
            return;
    }
}

/* The store salvages all of a table's pending fences together. */
static struct supply find_supply(struct repl *repl, const struct base_table *table)
{
    const struct ring_placement *placement =
        repl_placement(repl, base_schema_keyspace(repl->schema, table->keyspace));
    struct supply supply = {.has_down = !placement};
    for (size_t i = 0; placement && i < repl->fence_count; i++) {
        const struct repl_fence *fence = &repl->fences[i].range;
        if (fence->is_pending && base_uuid_equal(fence->table_id, table->id))
            add_supply(repl, placement, fence, &supply);
    }
    return supply;
}

static void request_salvage(struct repl *repl, struct repli_fence *fence,
                            const struct base_table *table)
{
    const struct supply supply = table ? find_supply(repl, table) : (struct supply){0};
    const bool is_partial = supply.has_down || supply.has_sole;
    if (is_partial && !supply.is_useful) {
        defer(repl, fence, true, supply.has_sole,
              supply.has_sole ? "there is no other replica" : "no other replica is alive");
        return;
    }
    repl->ports.salvage(repl->ports.ctx, fence->range.table_id, is_partial);
    defer(repl, fence, false, false, "the corrupt SSTable has not been rewritten yet");
}

/* Salvaged fences. */

static bool is_at_end(const struct repli_fence *fence, const struct base_key_bound *key)
{
    return base_key_bound_compare(key, &fence->range.keys.last) == 0;
}

static void rewind_fence(struct repli_fence *fence)
{
    fence->clearing = fence->range.keys;
    fence->next = fence->range.keys.first;
    fence->is_released = false;
}

/* Records that the keys from fence->next to `last` are restored. */
static void accept_keys(struct repli_fence *fence, const struct base_key_bound *last)
{
    fence->failures = 0;
    fence->is_blocked = false;
    fence->is_released = is_at_end(fence, last);
    fence->next = base_key_bound_increment(last);
}

/* Records that the keys from fence->next to `last` stay fenced for now. */
static void skip_keys(struct repl *repl, struct repli_fence *fence,
                      const struct base_key_bound *last, bool needs_scrub, const char *cause)
{
    if (base_key_bound_compare(&fence->clearing.first, &fence->next) < 0) {
        fence->clearing.last = base_key_bound_decrement(&fence->next);
        fence->is_released = true;
    } else if (!is_at_end(fence, last)) {
        fence->next = fence->clearing.first = base_key_bound_increment(last);
    } else { /* Try again later: a replica may return, or be restored or scrubbed. */
        rewind_fence(fence);
        repl->stats.refetch_failures++;
        defer(repl, fence, true, needs_scrub, cause);
    }
}

static void end_refetch(struct repl *repl, const struct repli_refetch_result *result)
{
    struct repli_heal *heal = repl->heal;
    struct repli_fence *fence = repli_fence_find(repl, heal->current.id);
    heal->refetch = NULL;
    heal->is_busy = false;
    schedule(repl);
    if (!fence)
        return;
    if (result->has_advanced && !result->is_lost)
        accept_keys(fence, &result->last);
    if (result->is_lost) {
        skip_keys(repl, fence, &result->last, true, "every replica has lost data in this range");
    } else if (result->rc == BASE_OK) {
        return;
    } else if (result->needs_scrub || result->rc == BASE_E_UNAVAILABLE ||
               fence->failures + 1 >= FAILURES_UNTIL_BLOCKED) {
        skip_keys(repl, fence, &result->segment_last, result->needs_scrub, result->err.text);
    } else {
        repl->stats.refetch_failures++;
        defer(repl, fence, false, false, result->err.text);
    }
}

static void start_refetch(struct repl *repl, struct repli_fence *fence)
{
    struct repli_heal *heal = repl->heal;
    heal->current = fence->range;
    heal->refetch = repli_refetch_start(
        repl, fence->range.table_id, &(struct base_key_range){fence->next, fence->range.keys.last},
        end_refetch);
    heal->is_busy = heal->refetch != NULL;
    if (!heal->refetch)
        defer(repl, fence, false, false, "out of memory");
}

/* Released fences. */

static void end_clear(struct repl_store_op *op)
{
    struct repl *repl = op->ctx;
    struct repli_heal *heal = repl->heal;
    const struct repl_fence *range = &heal->current;
    const struct base_table *table = base_schema_table_by_id(repl->schema, range->table_id);
    const char *consequence = expendable_table(range->table_id);
    heal->is_busy = false;
    repl->stats.fences_healed += op->rc == BASE_OK;
    if (op->rc == BASE_OK && table)
        base_logf(repl->ports.log, BASE_LOG_INFO,
                  "table %.*s.%.*s: tokens [%" PRId64 ", %" PRId64 "] are healed",
                  BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                  base_key_bound_get_token(&range->keys.first),
                  base_key_bound_get_token(&range->keys.last));
    else if (op->rc == BASE_OK && consequence)
        base_logf(repl->ports.log, BASE_LOG_WARN, "an SSTable was corrupt: %s", consequence);
    repli_fences_refresh(repl);
    struct repli_fence *fence = repli_fence_find(repl, range->id);
    if (fence && op->rc == BASE_E_LIMIT) { /* The fence cannot be split at present. */
        rewind_fence(fence);
        fence->failures = FAILURES_UNTIL_BLOCKED;
    }
    if (fence)
        defer(repl, fence, false, false, op->err.text);
    schedule(repl);
}

static void start_clear(struct repl *repl, const struct repli_fence *fence)
{
    struct repli_heal *heal = repl->heal;
    heal->current = fence->range;
    heal->current.keys = fence->clearing;
    heal->is_busy = true;
    heal->clear = (struct repl_store_op){
        .kind = REPL_STORE_CLEAR_FENCE, .done = end_clear, .fence = &heal->current, .ctx = repl};
    if (repli_store_submit(repl, &heal->clear) == REPL_DONE)
        end_clear(&heal->clear);
}

/* Choosing the next step. */

/* Returns false if the fence has to wait for an event that calls `schedule`. */
static bool has_step(const struct repl *repl, const struct repli_fence *fence)
{
    const struct base_uuid id = fence->range.table_id;
    if (base_uuid_equal(id, repl_paxos_table_id) || base_uuid_equal(id, repl_paxos_done_table_id))
        return fence->range.is_pending || fence->is_released;
    return expendable_table(id) ||
           (repli_self(repl) >= 0 && base_schema_table_by_id(repl->schema, id));
}

static void take_step(struct repl *repl, struct repli_timer *timer)
{
    struct repli_fence *next = NULL;
    for (size_t i = 0; i < repl->fence_count; i++)
        if (has_step(repl, &repl->fences[i]) &&
            (!next || repl->fences[i].retry_ns < next->retry_ns))
            next = &repl->fences[i];
    if (!next || repl->draining)
        return;
    if (next->retry_ns > repli_now(repl)) {
        repli_timer_arm(repl, timer, next->retry_ns);
        return;
    }
    if (next->range.is_pending)
        request_salvage(repl, next, base_schema_table_by_id(repl->schema, next->range.table_id));
    else if (next->is_released || expendable_table(next->range.table_id))
        start_clear(repl, next);
    else
        start_refetch(repl, next);
    schedule(repl);
}

/* Lifecycle. */

static int heal_open(struct repl *repl, struct base_err *err)
{
    repl->heal = calloc(1, sizeof *repl->heal);
    if (!repl->heal)
        return base_err_no_memory(err, "healing");
    repl->heal->timer.fired = take_step;
    return BASE_OK;
}

static void heal_on_fences(struct repl *repl)
{
    if (repl->fence_count)
        schedule(repl);
}

/* Resets the backoff of all fences, because what blocked them may be gone. */
static void retry_all(struct repl *repl)
{
    for (size_t i = 0; i < repl->fence_count; i++)
        repl->fences[i].retry_ns = repl->fences[i].failures = 0;
    heal_on_fences(repl);
}

/* A new replica copies a fence once reads fail with CORRUPT. A pending fence is not reported as
 * blocked until request_salvage has seen that move, and has had the file set aside. */
static void heal_on_epoch(struct repl *repl)
{
    for (size_t i = 0; i < repl->fence_count; i++)
        repl->fences[i].is_blocked &= !repl->fences[i].range.is_pending;
    retry_all(repl);
}

static void heal_on_alive(struct repl *repl, struct base_uuid host_id)
{
    (void)host_id;
    retry_all(repl);
}

static void heal_report_degraded(const struct repl *repl, struct base_degraded *report)
{
    for (size_t i = 0; i < repl->fence_count; i++)
        if (repl->fences[i].is_blocked)
            base_degraded_add(report, BASE_DEGRADED_HEALING_BLOCKED, "%s",
                              repl->heal->obstacle.text);
}

static void heal_close(struct repl *repl)
{
    if (!repl->heal)
        return;
    repli_refetch_close(repl->heal->refetch);
    repli_timer_disarm(repl, &repl->heal->timer);
    free(repl->heal);
    repl->heal = NULL;
}

const struct repli_subsystem repli_heal_subsystem = {
    .open = heal_open,
    .close = heal_close,
    .on_epoch = heal_on_epoch,
    .on_alive = heal_on_alive,
    .on_fences = heal_on_fences,
    .report_degraded = heal_report_degraded,
};
