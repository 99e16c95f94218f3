/* Automatic recovery from local data corruption, called healing (docs/design/storage.md#healing).
 *
 * A fence is the store's durable record of a key range in which this replica may have lost data.
 * Healing restores the range from other replicas and removes the fence. It works on one fence at a
 * time, which passes through three states:
 *
 *  - Pending: the corrupt SSTable is still in place. Once other replicas can supply the data, the
 *    store is permitted to salvage the file, that is, to rewrite it without the unreadable blocks.
 *    It replaces the fence by salvaged ones.
 *  - Salvaged: the range is refetched (replication/read/refetch.h), which releases the fence.
 *    Fences of the Paxos tables are released by replication/paxos/recovery.c instead, and those of
 *    the other node-local tables at once.
 *  - Released: the data is restored. The store syncs its commit log and clears (deletes) the fence.
 *
 * A fence is called blocked if it is not expected to heal soon. Reads of a fenced range fail with
 * BUSY while healing is expected to finish, and with CORRUPT once it is blocked.
 *
 * Some keys of a fence may be impossible to restore, because every replica has lost them or their
 * replicas cannot be read. Healing then clears only the first contiguous range of keys that it did
 * restore. The store turns the rest into new fences, which heal separately, so a blocked part holds
 * up no other.
 *
 * A new replica can inherit a fence. Suppose that this node is the only replica of a fenced range,
 * and a second replica starts to stream the range from it. The fence cannot heal, so the range
 * movement would wait forever. Instead, when its read fails with CORRUPT, the new replica fences
 * the range in its own store, finishes the movement, and then refetches the keys that this node can
 * still read (replication/streaming/range_streamer.c). repli_can_move_inherit_fences() returns
 * whether a movement is of this kind.
 *
 * Only the fence is durable. After a crash the range is refetched from its beginning. */
#include <inttypes.h>

#include "base/health/degraded.h"
#include "base/log.h"
#include "model/schema/schema.h"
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
    bool is_busy;                   /* `refetch` or `clear` is in progress */
    struct base_err blocked_reason; /* why the most recently blocked fence is blocked */
};

static void schedule_step(struct repl *repl)
{
    if (!repl->closing && !repl->draining && !repl->heal->is_busy)
        repli_timer_arm_after(repl, &repl->heal->timer, 0);
}

/* Returns the consequence of losing rows of a table that needs no recovery, or NULL for others. */
static const char *get_loss_consequence(struct base_uuid id)
{
    if (base_uuid_equal(id, repl_hints_table_id))
        return "hints were lost; run `repair` to deliver the writes that they held";
    if (base_uuid_equal(id, repl_batches_table_id))
        return "batchlog entries were lost; their other batchlog endpoints will replay them";
    if (base_uuid_equal(id, repl_views_table_id))
        return "the progress of view builds was lost; they will be repeated";
    return NULL;
}

/* Postpones the next attempt on the fence with exponential backoff. Reports the fence as blocked if
 * `is_blocked` is set or it has failed too often. `needs_scrub` means that only the operator can
 * resolve `cause`. */
static void postpone_fence(struct repl *repl, struct repli_fence *fence, bool is_blocked,
                           bool needs_scrub, const char *cause)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, fence->range.table_id);
    const uint64_t wait_ns = RETRY_NS << (fence->failures < 16 ? fence->failures : 16);

    fence->retry_ns = repli_now(repl) + (wait_ns < RETRY_MAX_NS ? wait_ns : RETRY_MAX_NS);
    fence->failures++;
    base_trace(repl->ports.log, "fence %" PRIu64 " is deferred: %s", fence->range.id, cause);

    if (!table || (!is_blocked && fence->failures < FAILURES_UNTIL_BLOCKED))
        return;
    /* Anybody can read a degraded state. The tokens of a fence are hashes of stored keys, and
     * `cause` may quote them, so only the log gets these. */
    base_err_set(&repl->heal->blocked_reason, BASE_E_CORRUPT,
                 "table %.*s.%.*s: cannot refetch a fenced range%s; the node's log has the cause",
                 BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                 needs_scrub ? ", and retrying will not help" : " yet");

    if (!fence->is_blocked)
        base_logf(repl->ports.log, needs_scrub ? BASE_LOG_ERROR : BASE_LOG_WARN,
                  "table %.*s.%.*s: cannot refetch tokens [%" PRId64 ", %" PRId64 "]: %s; %s",
                  BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name), fence->range.first,
                  fence->range.last, cause,
                  needs_scrub ? "restore a backup, or run `scrub` to accept the loss" : "retrying");
    fence->is_blocked = true;
}

/* Pending fences. */

/* What other replicas can supply of the tokens that this node owns in a table's pending fences. */
struct availability {
    /* For some range, another replica is alive to refetch from, or a new replica is about to
     * inherit the fence and will refetch the readable keys from this node. */
    bool is_salvage_useful;
    bool has_down_replicas; /* all other replicas of some range are down */
    bool has_sole_replica;  /* some range has no other replica */
};

/* Adds to `availability` the state of the other replicas of each range that the fence overlaps. */
static void add_availability(struct repl *repl, const struct ring_placement *placement,
                             const struct repl_fence *fence, struct availability *availability)
{
    const int self = repli_self_index(repl);
    for (const struct ring_range *range = ring_placement_find(placement, fence->first);; range++) {
        unsigned others = 0, alive = 0;
        for (uint16_t i = 0; i < range->read.count; i++) {
            const uint16_t member = range->read.members[i];
            others += member != self;
            alive += member != self && repl_is_alive(repl, repl->ring->members[member].host_id);
        }

        if (ring_set_has(&range->write, self)) {
            availability->is_salvage_useful |=
                alive > 0 || repli_can_move_inherit_fences(range->move);
            availability->has_down_replicas |= others > 0 && alive == 0;
            availability->has_sole_replica |= others == 0;
        }
        if (range->upto >= fence->last)
            return;
    }
}

/* Summarizes the other replicas of all the table's pending fences, because the store salvages them
 * together. */
static struct availability get_availability(struct repl *repl, const struct model_table *table)
{
    const struct ring_placement *placement = repl_placement(repl, table->keyspace);
    struct availability availability = {.has_down_replicas = !placement};
    for (size_t i = 0; placement && i < repl->fence_count; i++) {
        const struct repl_fence *fence = &repl->fences[i].range;
        if (fence->is_pending && base_uuid_equal(fence->table_id, table->id))
            add_availability(repl, placement, fence, &availability);
    }
    return availability;
}

/* Asks the store to salvage the table's corrupt SSTables. If no other replica could supply any of
 * the data and none is about to inherit the fence, leaves the files in place and marks the fence as
 * blocked instead. `table` is NULL for a node-local table. */
static void request_salvage(struct repl *repl, struct repli_fence *fence,
                            const struct model_table *table)
{
    const struct availability availability =
        table ? get_availability(repl, table) : (struct availability){0};
    const bool is_partial = availability.has_down_replicas || availability.has_sole_replica;
    if (is_partial && !availability.is_salvage_useful) {
        postpone_fence(repl, fence, true, availability.has_sole_replica,
                       availability.has_sole_replica ? "there is no other replica"
                                                     : "no other replica is alive");
        return;
    }
    repl->ports.salvage(repl->ports.ctx, fence->range.table_id, is_partial);
    postpone_fence(repl, fence, false, false, "the corrupt SSTable has not been rewritten yet");
}

/* Salvaged fences. */

static bool is_at_end(const struct repli_fence *fence, const struct model_key_bound *key)
{
    return model_key_bound_compare(key, &fence->range.keys.last) == 0;
}

/* Discards the fence's progress, so that the next attempt starts at its first key. */
static void rewind_fence(struct repli_fence *fence)
{
    fence->keys_to_clear = fence->range.keys;
    fence->next = fence->range.keys.first;
    fence->is_released = false;
}

/* Records that the keys from fence->next to `last` are restored. */
static void mark_keys_restored(struct repli_fence *fence, const struct model_key_bound *last)
{
    fence->failures = 0;
    fence->is_blocked = false;
    fence->is_released = is_at_end(fence, last);
    fence->next = model_key_bound_increment(last);
}

/* Records that the keys from fence->next to `last` stay fenced for now. If earlier keys have been
 * restored, releases those. Otherwise continues after `last`, or backs off if that is the end of
 * the fence. */
static void skip_keys(struct repl *repl, struct repli_fence *fence,
                      const struct model_key_bound *last, bool needs_scrub, const char *cause)
{
    if (model_key_bound_compare(&fence->keys_to_clear.first, &fence->next) < 0) {
        fence->keys_to_clear.last = model_key_bound_decrement(&fence->next);
        fence->is_released = true;
    } else if (!is_at_end(fence, last)) {
        fence->next = fence->keys_to_clear.first = model_key_bound_increment(last);
    } else { /* Try again later: a replica may return, or be restored or scrubbed. */
        rewind_fence(fence);
        repl->stats.refetch_failures++;
        postpone_fence(repl, fence, true, needs_scrub, cause);
    }
}

/* Records how far the refetch got. After a failure, either skips the keys that cannot be fetched or
 * retries later. */
static void end_refetch(struct repl *repl, const struct repli_refetch_result *result)
{
    struct repli_heal *heal = repl->heal;
    struct repli_fence *fence = repli_fence_find(repl, heal->current.id);

    heal->refetch = NULL;
    heal->is_busy = false;
    schedule_step(repl);

    if (!fence)
        return;

    if (result->has_advanced && !result->is_lost)
        mark_keys_restored(fence, &result->last);
    if (result->is_lost) {
        skip_keys(repl, fence, &result->last, true, "every replica has lost data in this range");
    } else if (result->rc == BASE_OK) {
        return;
    } else if (result->needs_scrub || result->rc == BASE_E_UNAVAILABLE ||
               fence->failures + 1 >= FAILURES_UNTIL_BLOCKED) {
        skip_keys(repl, fence, &result->segment_last, result->needs_scrub, result->err.text);
    } else {
        repl->stats.refetch_failures++;
        postpone_fence(repl, fence, false, false, result->err.text);
    }
}

static void start_refetch(struct repl *repl, struct repli_fence *fence)
{
    struct repli_heal *heal = repl->heal;
    heal->current = fence->range;
    heal->refetch = repli_refetch_start(
        repl, fence->range.table_id, &(struct model_key_range){fence->next, fence->range.keys.last},
        end_refetch);
    heal->is_busy = heal->refetch != NULL;
    if (!heal->refetch)
        postpone_fence(repl, fence, false, false, "out of memory");
}

/* Released fences. */

/* Logs the result of clearing a fence, and retries later if the fence still exists. */
static void end_clear(struct repl_store_op *op)
{
    struct repl *repl = op->repl;
    struct repli_heal *heal = repl->heal;
    const struct repl_fence *range = &heal->current;
    const struct model_table *table = model_schema_table_by_id(repl->schema, range->table_id);
    const char *consequence = get_loss_consequence(range->table_id);

    heal->is_busy = false;
    repl->stats.fences_healed += op->rc == BASE_OK;
    if (op->rc == BASE_OK && table)
        base_logf(repl->ports.log, BASE_LOG_INFO,
                  "table %.*s.%.*s: tokens [%" PRId64 ", %" PRId64 "] are healed",
                  BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                  model_key_bound_get_token(&range->keys.first),
                  model_key_bound_get_token(&range->keys.last));
    else if (op->rc == BASE_OK && consequence)
        base_logf(repl->ports.log, BASE_LOG_WARN, "an SSTable was corrupt: %s", consequence);

    repli_fences_refresh(repl);
    struct repli_fence *fence = repli_fence_find(repl, range->id);
    if (fence && op->rc == BASE_E_LIMIT) { /* The fence cannot be split at present. */
        rewind_fence(fence);
        fence->failures = FAILURES_UNTIL_BLOCKED;
    }
    if (fence)
        postpone_fence(repl, fence, false, false, op->err.text);

    schedule_step(repl);
}

static void start_clear(struct repl *repl, const struct repli_fence *fence)
{
    struct repli_heal *heal = repl->heal;
    heal->current = fence->range;
    heal->current.keys = fence->keys_to_clear;
    heal->is_busy = true;
    heal->clear = (struct repl_store_op){
        .kind = REPL_STORE_CLEAR_FENCE, .done = end_clear, .fence = &heal->current};
    repli_store_run(repl, &heal->clear);
}

/* Choosing the next step. */

/* Returns whether this file can work on the fence now. A salvaged fence of a Paxos table has to
 * wait until Paxos recovery releases it. A fence of a replicated table has to wait until this node
 * is a member and knows the table. Those events call schedule_step(). */
static bool can_advance_fence(const struct repl *repl, const struct repli_fence *fence)
{
    const struct base_uuid id = fence->range.table_id;
    if (base_uuid_equal(id, repl_paxos_table_id) || base_uuid_equal(id, repl_paxos_done_table_id))
        return fence->range.is_pending || fence->is_released;
    return get_loss_consequence(id) ||
           (repli_self_index(repl) >= 0 && model_schema_table_by_id(repl->schema, id));
}

/* Starts the next step for the fence that is due first: salvaging, refetching or clearing. */
static void take_step(struct repl *repl, struct repli_timer *timer)
{
    struct repli_fence *next = NULL;

    for (size_t i = 0; i < repl->fence_count; i++)
        if (can_advance_fence(repl, &repl->fences[i]) &&
            (!next || repl->fences[i].retry_ns < next->retry_ns))
            next = &repl->fences[i];
    if (!next || repl->draining)
        return;

    if (next->retry_ns > repli_now(repl)) {
        repli_timer_arm(repl, timer, next->retry_ns);
        return;
    }

    if (next->range.is_pending)
        request_salvage(repl, next, model_schema_table_by_id(repl->schema, next->range.table_id));
    else if (next->is_released || get_loss_consequence(next->range.table_id))
        start_clear(repl, next);
    else
        start_refetch(repl, next);
    schedule_step(repl);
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
        schedule_step(repl);
}

/* Resets the backoff of all fences, because what blocked them may be gone. */
static void retry_all(struct repl *repl)
{
    for (size_t i = 0; i < repl->fence_count; i++)
        repl->fences[i].retry_ns = repl->fences[i].failures = 0;
    heal_on_fences(repl);
}

/* Retries all fences after an epoch change, and marks the pending ones as no longer blocked.
 *
 * The new epoch may have added a replica that streams a fenced range from this node. If the fence
 * stayed blocked, that replica's read would fail with CORRUPT and it would inherit the fence at
 * once, while the corrupt SSTable is still in use here. With the mark removed, the read fails with
 * BUSY and is repeated. That gives request_salvage() time to see the range movement and have the
 * file salvaged first. */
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

/* Adds one entry to `report` for each blocked fence. All carry the reason of the most recently
 * blocked one, because no other is stored. */
static void heal_report_degraded(const struct repl *repl, struct base_degraded *report)
{
    for (size_t i = 0; i < repl->fence_count; i++)
        if (repl->fences[i].is_blocked)
            base_degraded_add(report, BASE_DEGRADED_HEALING_BLOCKED, "%s",
                              repl->heal->blocked_reason.text);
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
