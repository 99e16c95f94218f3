/* Hinted handoff: delivery (Cassandra: HintsDispatcher). A pass delivers the hints of one queue in
 * creation order.
 *
 * A pass reads a page of hints and sends them as HINTED messages, one at a time and under a
 * throttle shared by all hosts. At the end of the page it deletes the acknowledged hints with one
 * range tombstone and reads the next page. Ownership is looked up again for each mutation.
 * Mutations that the host no longer owns (all of them, if it is no longer a member) are written to
 * the current replicas as a coordinator would write them. A leaving node does the same with its
 * hints for a dead host, so that another member stores them.
 *
 * If a step of a main queue fails repeatedly, its hints move to table queues, and so do later hints
 * of the tables that keep failing there. Each queue has its own backoff.
 *
 * Invariants and crash behaviour:
 *  1. A hint is deleted only if the host acknowledged it, a write delivered or hinted it to all
 *     current replicas, it has moved to table queues, it is obsolete (table dropped or truncated,
 *     or too old), or it is undeliverable (corrupt, or permanently rejected by the host when it was
 *     sent alone from a table queue). After a crash before the
 *     deletion it is sent again, which is harmless because mutations are idempotent. The deletion
 *     waits until the nodes that have acknowledged the hints have synced them.
 *  2. A pass reads only below the watermark (hints.c), so a hint that reaches the commit log later
 *     is above the range that the pass deletes.
 *  3. A pass has one step in flight: a read, a delivery (a message, a write and moves), a
 *     deletion, or its timer.
 *  4. A failed pass is retried with exponential backoff. Delivery to a dead host resumes when it
 *     comes back.
 *  5. Failures do not multiply hints. A pass writes or moves a mutation only once. A write that the
 *     host does not accept leaves no new hint for it, and a repeated write omits the replicas that
 *     are settled (struct repli_retry).
 *  6. While a table queue fails, each of its passes reads and sends one hint. */
#include "base/checksum.h"
#include "base/consistency.h"
#include "base/health/degraded.h"
#include "base/log.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "replication/write/hints_private.h"
#include "replication/write/write.h"
#include "replication/write/write_private.h"
#include "ring/members.h"

#include <stdio.h>
#include <stdlib.h>

#define MESSAGE_BYTES_MIN (64u * 1024u)
#define MESSAGE_BYTES_MAX (2u << 20) /* of all passes together */
#define PAGE_MESSAGES 4u             /* each page costs a sync, and thus a round trip */
#define PAGES_PER_S_MAX 16u
/* While the node serves clients, the part of the rate above this floor is divided. */
#define BUSY_FLOOR_BYTES_S (1u << 20)
#define BUSY_DIVISOR 16u
#define RETRY_MIN_NS (UINT64_C(1) * 1000000000u)
#define RETRY_MAX_NS (UINT64_C(60) * 1000000000u)
#define MOVES_MAX 512u               /* writes to table queues that a step has in flight */
#define REWRITTEN_MAX (256u * 1024u) /* digests that a pass remembers, in about 12 MiB */

/* A mutation that the pass has routed to all current replicas or to a table queue. */
struct rewritten {
    struct base_hash_entry entry;
    uint8_t digest[BASE_DIGEST_LEN];
};

struct repli_hint_pass {
    struct repli_hint_queue *queue;
    struct repl_store_op store_op;
    struct model_read cmd;
    struct model_range range;
    uint8_t lo[REPLI_HINT_CKEY_LEN], hi[REPLI_HINT_CKEY_LEN];
    /* queue->generation (the number of hints ever stored) at the start of the pass */
    uint64_t generation;
    /* No hint write was in flight when the pass began, so the pass covers all hints stored until
     * then. */
    bool all;
    struct base_buf page;  /* (ckey bytes, value bytes)* */
    bool more;             /* another page follows */
    struct base_reader at; /* read position in `page` */
    /* The current step, which delivers consecutive hints of the page. `send` holds the mutations
     * for the host, and `rewrite` those for all current replicas. `move` gathers consecutive
     * mutations of one hint and one table for that table's queue. */
    struct base_buf send, rewrite, move;
    size_t send_count, rewrite_count, move_count;
    struct base_uuid move_table_id;
    bool has_move_failed;
    int64_t rewrite_deferred_us; /* when the oldest mutation in `rewrite` was first deferred */
    /* the step's hints, their size, and how many of them are sent */
    uint64_t step_hints, step_bytes, step_sent;
    int64_t step_upto_us;               /* creation time of the step's last hint */
    uint64_t message_bytes, page_bytes; /* the sizes at which a step and a page end */
    uint64_t step_ns;                   /* when the step was sent */
    struct repli_call call;
    struct repl_store_op local_write; /* takes the place of `call` for this node's own hints */
    struct repl_write write;
    unsigned in_flight; /* the step's pending operations, and one while it is being started */
    int step_rc;        /* the first error, which ends the pass */
    /* Progress of the pass. */
    struct repli_sync sync;           /* has the receipts of the hints that are not deleted yet */
    struct base_hash_table rewritten; /* of struct rewritten, which are in `arena` */
    struct base_arena arena;
    uint64_t done_hints, done_bytes; /* completed, but in the queue's totals until deleted */
    /* Creation times of the last hint completed and the last one deleted, or INT64_MIN. */
    int64_t done_upto_us, deleted_upto_us;
    /* If `read_next` is set, the timer reads the next page instead of taking a step. */
    bool failed, read_next;
    struct base_buf deletion;
    struct repli_timer timer; /* for the throttle, and between pages */
};

static void pass_step(struct repl *repl, struct repli_hint_pass *pass);
static void pass_read(struct repl *repl, struct repli_hint_pass *pass);

static void step_ended(struct repl *repl, struct repli_hint_pass *pass);

/* Records `rc` and its text, which may be empty, if it is the first error of the pass. */
static void note_result(struct repli_hint_pass *pass, int rc, struct base_slice text)
{
    if (rc == BASE_OK || pass->step_rc != BASE_OK)
        return;
    pass->step_rc = pass->queue->rc = rc;
    snprintf(pass->queue->cause, sizeof pass->queue->cause, "%.*s",
             BASE_SLICE_ARG(text.len ? text : base_slice_str(base_err_describe(rc))));
}

/* Returns whether a replica will respond to the same message with `rc` every time. */
static bool is_permanent(int rc)
{
    return rc == BASE_E_CORRUPT || rc == BASE_E_INVALID || rc == BASE_E_LIMIT;
}

/* Returns whether the step is a single hint of a single table, which a rejection may discard. */
static bool is_isolated(const struct repli_hint_pass *pass)
{
    return pass->step_hints == 1 && repli_hint_is_table_queue(pass->queue);
}

/* Scheduling. */

/* Returns the bytes per second that all passes may send now. */
static uint64_t get_rate(const struct repl *repl)
{
    const uint64_t rate = repl->config.hint_dispatch_bytes_s;
    return rate > BUSY_FLOOR_BYTES_S && repli_is_serving_clients(repl)
               ? BUSY_FLOOR_BYTES_S + (rate - BUSY_FLOOR_BYTES_S) / BUSY_DIVISOR
               : rate;
}

/* Returns the nearest size that a pass may use for a message. A page then takes at most half of the
 * memory for reads. */
static uint64_t clamp_message_size(const struct repl *repl, double bytes)
{
    const double memory = (double)repl->config.read_bytes_max / (2 * PAGE_MESSAGES);
    return (uint64_t)fmax(MESSAGE_BYTES_MIN, fmin(bytes, fmin(MESSAGE_BYTES_MAX, memory) /
                                                             (double)repl->hints->passes));
}

/* Sizes the next message by the bandwidth-delay product, so that a distant host gets the whole
 * rate. At the speed of the last message, it takes at most a third of its timeout. */
static void adapt_message_size(const struct repl *repl, struct repli_hint_pass *pass)
{
    const double took_ns = (double)(repli_now(repl) - pass->step_ns + 1);
    const double timely =
        (double)pass->step_bytes * (double)repl->config.write_timeout_ns / 3 / took_ns;
    const double accepted =
        pass->queue->rejected_bytes ? (double)pass->queue->rejected_bytes / 2 : timely;
    pass->message_bytes = clamp_message_size(
        repl, fmin((double)get_rate(repl) * took_ns / 1e9, fmin(timely, accepted)));
}

/* Returns whether the queue has hints and delivery is possible now. Hints for a dead member have to
 * wait, unless this node is leaving and must pass them on. */
static bool may_dispatch(const struct repl *repl, const struct repli_hint_queue *queue)
{
    const struct repli_hints *hints = repl->hints;
    if (repl->closing || !hints->scanned || hints->paused || queue->count == 0 || queue->counting)
        return false;
    int member = ring_member_find(repl->ring, queue->host_id);
    return member < 0 || repl_is_alive(repl, queue->host_id) || repli_is_leaving(repl);
}

void repli_hint_pass_close(struct repl *repl, struct repli_hint_queue *queue)
{
    struct repli_hint_pass *pass = queue->pass;
    if (!pass)
        return;
    repli_timer_disarm(repl, &pass->timer);
    repli_call_cancel(repl, &pass->call);
    base_buf_fini(&pass->page);
    base_buf_fini(&pass->send);
    base_buf_fini(&pass->rewrite);
    base_buf_fini(&pass->move);
    base_buf_fini(&pass->deletion);
    base_hash_fini(&pass->rewritten);
    base_arena_fini(&pass->arena);
    pass->queue->pass = NULL;
    repl->hints->passes--;
    free(pass);
}

void repli_hint_dispatch_soon(struct repl *repl, struct repli_hint_queue *queue, uint64_t after_ns)
{
    if (!queue->pass && !repli_timer_is_armed(&queue->timer) && may_dispatch(repl, queue))
        repli_timer_arm_after(repl, &queue->timer, after_ns);
}

void repli_hint_dispatch_all(struct repl *repl)
{
    for (struct repli_hint_queue *queue = repl->hints->queues; queue; queue = queue->next)
        if (!repli_timer_is_armed(&queue->timer))
            repli_hint_dispatch(repl, queue);
}

/* Returns the waiting queue that is first in line, or NULL. */
static struct repli_hint_queue *find_next_waiting(const struct repl *repl)
{
    struct repli_hint_queue *first = NULL;
    for (struct repli_hint_queue *queue = repl->hints->queues; queue; queue = queue->next)
        if (queue->turn && (!first || queue->turn < first->turn))
            first = queue;
    return first;
}

/* Frees the pass, schedules another if it failed or hints remain, and starts the passes of waiting
 * queues. */
static void pass_end(struct repl *repl, struct repli_hint_pass *pass)
{
    struct repli_hint_queue *queue = pass->queue;
    bool is_complete = !pass->failed && !pass->more,
         nothing_new = queue->generation == pass->generation;

    /* Any hints that are still counted after a complete pass have expired. */
    if (is_complete && pass->all && nothing_new && queue->count > 0) {
        repli_lag_note_missed(repl, queue->host_id);
        repli_hint_subtract(repl, queue, queue->count, queue->bytes);
    }

    /* The count can also be too low, because a clock that is set back revives expired hints, which
     * the pass then subtracts. The others would never be delivered. */
    if (queue->count == 0 && !(is_complete && pass->all && nothing_new) && !repl->closing) {
        queue->needs_count = true;
        repli_timer_arm_after(repl, &repl->hints->expiry_timer, 0);
    }

    const bool has_advanced = pass->deleted_upto_us != INT64_MIN;
    queue->fails = pass->failed ? (has_advanced ? 0 : queue->fails) + 1 : 0;
    if (pass->step_rc == BASE_OK)
        queue->stalled_ns = 0;
    else if (!queue->stalled_ns)
        queue->stalled_ns = repli_now(repl) + BASE_STALLED_NS;
    queue->rejected_bytes = is_complete ? 0 : queue->rejected_bytes;

    base_trace(repl->ports.log, "hints: %s %.*s, %llu remaining",
               pass->failed ? "could not be delivered to" : "delivered to",
               BASE_SLICE_ARG(repli_member_address(repl, queue->host_id)),
               (unsigned long long)queue->count);

    bool failed = pass->failed;
    repli_hint_pass_close(repl, queue);
    uint64_t after = RETRY_MIN_NS << (queue->fails < 6 ? queue->fails : 6);
    if (failed)
        repli_hint_dispatch_soon(repl, queue, after < RETRY_MAX_NS ? after : RETRY_MAX_NS);
    else if (queue->count > 0)
        repli_hint_dispatch_soon(repl, queue, RETRY_MIN_NS);

    for (struct repli_hint_queue *next;
         repl->hints->passes < REPLI_HINT_PASSES_MAX && (next = find_next_waiting(repl));)
        repli_hint_dispatch(repl, next);
}

/* Deleting delivered hints. */

/* Encodes in `out` a range tombstone for the hints created up to and including `upto_us`. */
static int put_deletion(struct repl *repl, struct repli_hint_queue *queue, int64_t upto_us,
                        struct base_buf *out)
{
    static const uint8_t first = MODEL_KEY_BEFORE;
    uint8_t hi[REPLI_HINT_CKEY_LEN];
    repli_hint_ckey(hi, upto_us, MODEL_KEY_AFTER);
    struct model_range_deletion range = {
        .lo = base_slice(&first, 1),
        .hi = base_slice(hi, sizeof hi),
        .deletion = {repli_take_sequence(repl), repli_now_s(repl)},
    };
    base_buf_reset(out);
    return model_mutation_put(out, repl_hints_table_id, queue->pkey, MODEL_DELETION_NONE,
                              (struct base_slice){0}, &range, 1, NULL, 0);
}

static void finish_deletion(struct repl_store_op *op)
{
    struct repli_hint_pass *pass = BASE_CONTAINER(op, struct repli_hint_pass, store_op);
    struct repl *repl = op->repl;
    note_result(pass, op->rc, base_slice_str(op->err.text));
    if (pass->store_op.rc == BASE_OK) {
        if (pass->done_hints > 0)
            pass->queue->stalled_ns = 0;
        pass->deleted_upto_us = pass->done_upto_us;
        if (pass->queue->oldest_us < pass->done_upto_us)
            pass->queue->oldest_us = pass->done_upto_us;
        repli_hint_subtract(repl, pass->queue, pass->done_hints, pass->done_bytes);
        pass->done_hints = pass->done_bytes = 0;
    } else {
        pass->failed = true; /* they will be sent again */
    }
    if (pass->failed || !pass->more) {
        pass_end(repl, pass);
        return;
    }
    pass->at = base_reader((struct base_slice){0});
    pass->read_next = true;
    repli_timer_arm_after(repl, &pass->timer, 0);
}

static void delete_if_durable(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct repli_hint_pass *pass = BASE_CONTAINER(sync, struct repli_hint_pass, sync);
    if (repl->closing)
        return; /* repli_hint_pass_close ends it */

    if (rc != BASE_OK) /* The replicas may have lost what they acknowledged. */
        pass->queue->retry.digest = 0;
    pass->store_op = (struct repl_store_op){.repl = repl, .rc = rc};
    if (rc != BASE_OK || pass->done_upto_us == pass->deleted_upto_us) {
        finish_deletion(&pass->store_op);
        return;
    }

    pass->store_op.rc = put_deletion(repl, pass->queue, pass->done_upto_us, &pass->deletion);
    repli_store_write(repl, &pass->store_op, &pass->deletion, 1, REPL_DURABLE_LOG, finish_deletion);
}

/* Deletes the hints completed so far, once their mutations are durable. Called at the end of a page
 * and when the pass fails. */
static void pass_delete(struct repl *repl, struct repli_hint_pass *pass)
{
    repli_sync_wait(repl, &pass->sync, REPLI_SYNC_URGENT, delete_if_durable);
}

static void pass_fail(struct repl *repl, struct repli_hint_pass *pass)
{
    pass->failed = true;
    pass_delete(repl, pass);
}

/* Delivering one message's worth of hints. */

/* Returns true if the mutation can be sent to the queue's host only, and false if it must be
 * written to all current replicas. */
static bool can_send_to_host(struct repl *repl, const struct repli_hint_queue *queue, int member,
                             const struct model_mutation *m)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, m->table_id);
    const struct ring_placement *placement =
        member < 0 ? NULL : repl_placement(repl, table->keyspace);
    if (!placement)
        return false;
    const struct ring_range *range = ring_placement_find(placement, model_token_get(m->pkey.data));
    /* A pass for a dead host runs only while this node is leaving. Writing to all replicas makes
     * another member store the hint. */
    if (!repl_is_alive(repl, queue->host_id))
        return false;
    /* The range is moving. A new replica may already have streamed this row from the host, and
     * would miss a mutation that is sent only to the host. */
    if (range->move)
        return false;
    return ring_set_has(&range->write, member);
}

/* Remembers a mutation for invariant 5, if there is memory. Returns false if the pass has seen it
 * before. Its step then has succeeded or is the current one, because a failure ends the pass. */
static bool note_rewritten(struct repli_hint_pass *pass, struct base_slice mutation)
{
    uint8_t digest[BASE_DIGEST_LEN];
    base_digest(mutation.data, mutation.len, digest);
    const uint64_t hash = base_get_be64(digest);
    BASE_HASH_FOREACH_MATCH (struct rewritten, seen, &pass->rewritten, hash, entry)
        if (memcmp(seen->digest, digest, sizeof digest) == 0)
            return false;
    struct rewritten *added = pass->rewritten.count < REWRITTEN_MAX
                                  ? base_arena_alloc(&pass->arena, sizeof *added)
                                  : NULL;
    if (added) {
        memcpy(added->digest, digest, sizeof digest);
        base_hash_insert(&pass->rewritten, &added->entry, hash);
    }
    return true;
}

static void on_moved(struct repl *repl, void *ctx, int rc, struct repli_receipt holder)
{
    struct repli_hint_pass *pass = ctx;
    if (rc == BASE_OK)
        repli_sync_add(repl, &pass->sync, holder);
    pass->has_move_failed |= rc != BASE_OK;
    note_result(pass, rc, (struct base_slice){0});
    step_ended(repl, pass);
}

/* Returns whether ownership may have changed since the current hint was first stored. */
static bool is_misplaced(const struct repl *repl, const struct repli_hint_pass *pass)
{
    return pass->step_upto_us < repl->hints->placement_changed_us ||
           pass->step_upto_us <= pass->queue->misplaced_upto_us;
}

/* Starts writing the mutations in pass->move, if there are any, to their table's queue. */
static void flush_move(struct repl *repl, struct repli_hint_pass *pass, int64_t deferred_us)
{
    const struct repli_hint hint = {pass->queue->host_id, base_buf_view(&pass->move),
                                    pass->move_count,     deferred_us,
                                    .done = on_moved,     .ctx = pass};
    if (pass->move_count == 0)
        return;

    pass->in_flight++;
    const int rc = repli_hint_move(repl, &hint, pass->move_table_id, is_misplaced(repl, pass));
    if (rc != BASE_OK)
        on_moved(repl, pass, rc, (struct repli_receipt){0});
    base_buf_reset(&pass->move);
    pass->move_count = 0;
}

/* Returns whether a mutation of the current hint belongs in its table's queue. */
static bool must_move(const struct repl *repl, const struct repli_hint_pass *pass,
                      const struct model_mutation *m)
{
    const struct repli_hint_queue *queue = pass->queue;
    return !repli_hint_is_table_queue(queue) &&
           (pass->step_upto_us <= queue->suspect_upto_us ||
            repli_hint_find_blocked(repl, queue->host_id, m->table_id));
}

/* Appends each of a hint's mutations to pass->send (for the host) or pass->rewrite (for the current
 * replicas), moves it to a table queue, or discards it if it is obsolete. */
static int route_hint(struct repl *repl, struct repli_hint_pass *pass, struct base_slice value,
                      int member)
{
    int64_t created_us, now_s = repli_now_s(repl);
    size_t written = 0, moved = 0;
    struct base_slice mutations;

    if (!repli_deferred_value_get(value, &created_us, &mutations)) {
        repl->stats.hints_failed++;
        repli_lag_note_missed(repl, pass->queue->host_id);
        base_logf(repl->ports.log, BASE_LOG_ERROR, "hints: discarding a corrupt hint");
        return BASE_OK;
    }

    struct base_reader in = base_reader(mutations);
    int rc = BASE_OK;
    struct model_mutation m;
    struct base_slice bytes;
    while (rc == BASE_OK && repli_deferred_next(repl, &in, created_us, now_s, &m, &bytes)) {
        const bool is_moved = must_move(repl, pass, &m);
        const bool to_host = !is_moved && !is_misplaced(repl, pass) &&
                             can_send_to_host(repl, pass->queue, member, &m);
        written++;
        moved += is_moved;
        if (!to_host && !note_rewritten(pass, bytes))
            continue;

        if (is_moved) {
            if (!base_uuid_equal(m.table_id, pass->move_table_id))
                flush_move(repl, pass, created_us);
            pass->move_table_id = m.table_id;
            rc = base_buf_put_slice(&pass->move, bytes);
            pass->move_count += rc == BASE_OK;
            continue;
        }

        rc = base_buf_put_slice(to_host ? &pass->send : &pass->rewrite, bytes);
        pass->send_count += to_host;
        pass->rewrite_count += !to_host;
        if (!to_host && created_us < pass->rewrite_deferred_us)
            pass->rewrite_deferred_us = created_us;
    }
    flush_move(repl, pass, created_us);

    repl->stats.hints_expired += rc == BASE_OK && written == 0;
    pass->step_sent += written > moved;
    return rc;
}

/* Collects the next hints of the page, about `message_bytes` of them, and starts their moves. */
static void collect_step(struct repl *repl, struct repli_hint_pass *pass)
{
    int member = ring_member_find(repl->ring, pass->queue->host_id);
    base_buf_reset(&pass->send);
    base_buf_reset(&pass->rewrite);
    pass->send_count = pass->rewrite_count = 0;
    pass->rewrite_deferred_us = INT64_MAX;
    pass->step_hints = pass->step_bytes = pass->step_sent = 0;

    /* Rewritten mutations share their connections with the writes of clients. */
    const uint64_t rewrite_max =
        repli_is_serving_clients(repl) ? MESSAGE_BYTES_MIN : pass->message_bytes;
    while (pass->step_rc == BASE_OK && base_reader_left(&pass->at) > 0 &&
           pass->send.len < pass->message_bytes && pass->rewrite.len < rewrite_max &&
           pass->in_flight < MOVES_MAX &&
           !(is_isolated(pass) && pass->step_upto_us <= pass->queue->suspect_upto_us)) {
        struct base_slice ckey, value;
        bool is_valid = base_get_bytes(&pass->at, &ckey) && base_get_bytes(&pass->at, &value) &&
                        repli_hint_ckey_get(ckey, &pass->step_upto_us);
        BASE_ASSERT(is_valid); /* read_hints wrote the page */
        note_result(pass, route_hint(repl, pass, value, member), (struct base_slice){0});
        pass->step_hints++;
        pass->step_bytes += repli_hint_cost(value.len);

        /* The step ends with the suspects, so that no failure of later hints repeats their move. */
        if (pass->step_upto_us == pass->queue->suspect_upto_us)
            break;
    }

    /* A large hint ends its page, which would hold a second copy of it during the delivery. */
    if (base_reader_left(&pass->at) == 0) {
        base_buf_fini(&pass->page);
        pass->at = base_reader((struct base_slice){0});
    }
}

/* Fails the pass after an error of its step, and decides how the next pass treats those hints. */
static void step_failed(struct repl *repl, struct repli_hint_pass *pass)
{
    struct repli_hint_queue *queue = pass->queue;
    if (is_permanent(pass->step_rc))
        queue->rejected_bytes = pass->step_bytes;

    /* If the local store has no room for a move, the next pass tries the host again. A table queue
     * narrows a large step down first, because single hints take a round trip each. */
    if (pass->has_move_failed)
        queue->suspect_upto_us = 0;
    else if (queue->fails > 0 &&
             (!repli_hint_is_table_queue(queue) || pass->message_bytes == MESSAGE_BYTES_MIN))
        queue->suspect_upto_us = pass->step_upto_us;
    pass_fail(repl, pass);
}

/* Ends one of the step's operations. After the last of them, continues or fails the pass. */
static void step_ended(struct repl *repl, struct repli_hint_pass *pass)
{
    BASE_ASSERT(pass->in_flight > 0);
    if (--pass->in_flight > 0 || repl->closing)
        return;
    if (pass->step_rc != BASE_OK) {
        step_failed(repl, pass);
        return;
    }

    if (pass->send_count + pass->rewrite_count > 0 && pass->step_bytes >= pass->message_bytes)
        adapt_message_size(repl, pass);
    pass->done_upto_us = pass->step_upto_us;
    pass->done_hints += pass->step_hints;
    pass->done_bytes += pass->step_bytes;
    repl->stats.hints_dispatched += pass->step_sent;
    pass_step(repl, pass);
}

static void written(struct repl_write *write)
{
    struct repli_hint_pass *pass = BASE_CONTAINER(write, struct repli_hint_pass, write);
    const struct repl_outcome *outcome = &write->outcome;
    note_result(pass,
                outcome->rc != BASE_OK && outcome->failures ? outcome->failed[0].rc : outcome->rc,
                base_slice_str(outcome->err.text));
    step_ended(pass->store_op.repl, pass);
}

/* Handles the host's response to the step's message. `receipt` is valid if `rc` is OK. */
static void on_response(struct repl *repl, struct repli_hint_pass *pass, int rc,
                        struct base_slice text, struct repli_receipt receipt)
{
    if (rc == BASE_OK) {
        repli_sync_add(repl, &pass->sync, receipt);
    } else if (is_permanent(rc) && is_isolated(pass)) {
        /* The host will never accept this hint, and it must not block later ones. */
        base_logf(repl->ports.log, BASE_LOG_ERROR, "hints: one was rejected permanently: %s: %.*s",
                  base_err_describe(rc), BASE_SLICE_ARG(text));
        repl->stats.hints_failed += pass->step_sent;
        repli_lag_note_missed(repl, pass->queue->host_id);
        pass->step_sent = 0;
    } else {
        note_result(pass, rc, text);
    }
    step_ended(repl, pass);
}

static void hinted_call_done(struct repl *repl, struct repli_call *call, int rc,
                             const struct base_message *reply)
{
    struct repli_hint_pass *pass = BASE_CONTAINER(call, struct repli_hint_pass, call);
    struct base_slice detail, text = {0};
    if (!reply) {
        note_result(pass, rc, text);
        step_ended(repl, pass);
        return;
    }
    if (rc != BASE_OK)
        (void)repli_failure_get(reply, &detail, &text);
    on_response(repl, pass, rc, text, repli_receipt_of(reply));
}

static void finish_local_write(struct repl_store_op *op)
{
    on_response(op->repl, BASE_CONTAINER(op, struct repli_hint_pass, local_write), op->rc,
                base_slice_str(op->err.text), repli_own_receipt(op->repl));
}

/* Returns the timeout of a message of which `len` bytes travel at once. Even a small one would
 * block a very slow link for ever if its time did not grow. Within a data centre, the first attempt
 * gets no extra time. */
static uint64_t get_timeout_ns(const struct repl *repl, const struct repli_hint_queue *queue,
                               const struct ring_member *member, size_t len)
{
    const uint64_t tries = repli_is_remote(repl, member) + (queue->fails < 15 ? queue->fails : 15);
    return repl->config.write_timeout_ns + tries * len * REPLI_REMOTE_NS_PER_BYTE;
}

/* Charges the collected step to the throttle, and sends its mutations: some to the host, the others
 * to their current replicas. */
static void send_step(struct repl *repl, struct repli_hint_pass *pass)
{
    uint64_t bytes = pass->send.len + pass->rewrite.len, rate = get_rate(repl);

    /* The delay is at least 1 ns, so that the next step starts from the timer. Otherwise steps that
     * complete synchronously would recurse. */
    repl->hints->throttle_until_ns =
        repli_now(repl) + (rate > 0 ? bytes * UINT64_C(1000000000) / rate : 0) + 1;

    bool send = pass->send.len > 0, rewrite = pass->rewrite.len > 0;
    const bool fits_link = bytes <= 2 * pass->message_bytes; /* A larger step travels in pieces. */
    pass->step_ns = repli_now(repl);
    pass->in_flight += (unsigned)send + (unsigned)rewrite;

    if (send && repli_is_self(repl, pass->queue->host_id)) {
        pass->local_write = (struct repl_store_op){0};
        repli_store_write(repl, &pass->local_write, &pass->send, pass->send_count, REPL_DURABLE_LOG,
                          finish_local_write);
    } else if (send) {
        int member = ring_member_find(repl->ring, pass->queue->host_id);
        BASE_ASSERT(member >= 0);

        struct base_buf body = pass->send; /* freed at once, because the call copies it */
        base_buf_init(&pass->send, SIZE_MAX);
        pass->call.done = hinted_call_done;
        pass->call.is_paced_by_caller = fits_link;
        repli_call_start(repl, &pass->call, repli_member_peer(repl, (size_t)member), REPL_LANE_BULK,
                         REPL_VERB_HINTED, base_buf_view(&body),
                         get_timeout_ns(repl, pass->queue, &repl->ring->members[member],
                                        fits_link ? body.len : MESSAGE_BYTES_MIN));
        base_buf_fini(&body);
    }

    if (rewrite) {
        pass->write.spec.mutations = base_buf_view(&pass->rewrite);
        pass->write.spec.mutation_count = pass->rewrite_count;
        pass->write.spec.consistency = BASE_CL_ONE;
        pass->write.done = written;
        pass->queue->retry.fits_link = fits_link;
        pass->queue->retry.source = pass->queue->host_id;
        pass->queue->retry.keeps_rejected = !is_isolated(pass);
        repli_write_retry(repl, &pass->write, pass->rewrite_deferred_us, &pass->sync,
                          &pass->queue->retry);
    }
}

/* Starts the next step of the pass when the throttle allows it, or ends the page. */
static void pass_step(struct repl *repl, struct repli_hint_pass *pass)
{
    if (repl->closing)
        return; /* repli_hint_pass_close ends it */

    if (repl->is_too_old || (!may_dispatch(repl, pass->queue) && pass->queue->count > 0)) {
        pass_fail(repl, pass); /* paused, or the host went down; the rest is sent later */
    } else if (repli_now(repl) < repl->hints->throttle_until_ns) {
        repli_timer_arm(repl, &pass->timer, repl->hints->throttle_until_ns);
    } else if (base_reader_left(&pass->at) == 0) {
        pass_delete(repl, pass);
    } else {
        pass->in_flight = 1;
        collect_step(repl, pass);
        if (pass->step_rc == BASE_OK)
            send_step(repl, pass);
        step_ended(repl, pass);
    }
}

static void pass_resume(struct repl *repl, struct repli_timer *timer)
{
    struct repli_hint_pass *pass = BASE_CONTAINER(timer, struct repli_hint_pass, timer);
    if (pass->read_next)
        pass_read(repl, pass);
    else
        pass_step(repl, pass);
}

/* Reading. */

/* Copies one page of hints to pass->page. May block; uses only the operation's own memory. */
static int read_hints(struct repl_store_op *op, struct model_source *source, struct base_err *err)
{
    struct repli_hint_pass *pass = BASE_CONTAINER(op, struct repli_hint_pass, store_op);
    struct repli_rows rows = {source, pass->cmd.now_s, .err = err};
    int64_t created_us;
    if (!repli_rows_next_partition(&rows))
        return rows.rc;
    while (repli_rows_next(&rows)) {
        if (!repli_hint_ckey_get(rows.ckey, &created_us))
            continue;
        pass->more = pass->page.len >= pass->page_bytes;
        if (pass->more)
            break;
        BASE_TRY(base_buf_put_bytes(&pass->page, rows.ckey));
        BASE_TRY(base_buf_put_bytes(&pass->page, rows.value));
    }
    return rows.rc;
}

static void start_page_delivery(struct repl_store_op *op)
{
    struct repli_hint_pass *pass = BASE_CONTAINER(op, struct repli_hint_pass, store_op);
    struct repl *repl = op->repl;
    if (pass->store_op.rc != BASE_OK) {
        base_logf(repl->ports.log, BASE_LOG_WARN, "hints: cannot read stored hints: %s",
                  pass->store_op.err.text);
        note_result(pass, op->rc, base_slice_str(op->err.text));
        pass->failed = true;
        pass_end(repl, pass);
        return;
    }
    pass->at = base_reader(base_buf_view(&pass->page));
    pass_step(repl, pass);
}

static void pass_read(struct repl *repl, struct repli_hint_pass *pass)
{
    const double least = (double)get_rate(repl) / (PAGES_PER_S_MAX * PAGE_MESSAGES);
    pass->page_bytes =
        PAGE_MESSAGES * clamp_message_size(repl, fmax(least, (double)pass->message_bytes));
    if (pass->queue->stalled_ns && repli_hint_is_table_queue(pass->queue))
        pass->page_bytes = 1; /* invariant 6 */

    base_buf_reset(&pass->page);
    pass->more = pass->read_next = false;
    if (pass->done_upto_us != INT64_MIN) {
        repli_hint_ckey(pass->lo, pass->done_upto_us, MODEL_KEY_AFTER);
        pass->range.lo = base_slice(pass->lo, sizeof pass->lo);
    }
    pass->cmd.now_s = repli_now_s(repl);
    pass->store_op = (struct repl_store_op){0};
    repli_store_read(repl, &pass->store_op, &pass->cmd, read_hints, start_page_delivery);
}

void repli_hint_dispatch(struct repl *repl, struct repli_hint_queue *queue)
{
    struct repli_hints *hints = repl->hints;

    const uint64_t turn = queue->turn;
    queue->turn = 0;
    if (queue->pass || !may_dispatch(repl, queue))
        return;
    if (hints->passes >= REPLI_HINT_PASSES_MAX) {
        /* Failing queues come last, because each may hold its place for a whole timeout. */
        queue->turn =
            turn ? turn : (uint64_t)(queue->stalled_ns != 0) << 63 | (repli_now(repl) + 1);
        return;
    }

    struct repli_hint_pass *pass = calloc(1, sizeof *pass);
    if (!pass) {
        repli_hint_dispatch_soon(repl, queue, RETRY_MAX_NS);
        return;
    }

    repli_timer_disarm(repl, &queue->timer);
    base_trace(repl->ports.log, "hints: delivering %llu hints to %.*s",
               (unsigned long long)queue->count,
               BASE_SLICE_ARG(repli_member_address(repl, queue->host_id)));

    hints->passes++;
    queue->pass = pass;
    pass->queue = queue;
    pass->generation = queue->generation;
    pass->done_upto_us = pass->deleted_upto_us = INT64_MIN;
    pass->message_bytes = MESSAGE_BYTES_MIN;
    pass->timer.fired = pass_resume;

    base_arena_init(&pass->arena);
    base_buf_init(&pass->page, SIZE_MAX);
    base_buf_init(&pass->send, SIZE_MAX);
    base_buf_init(&pass->rewrite, SIZE_MAX);
    base_buf_init(&pass->move, SIZE_MAX);
    base_buf_init(&pass->deletion, SIZE_MAX);

    repli_hint_ckey(pass->hi, repli_hint_watermark(repl, queue, &pass->all), MODEL_KEY_BEFORE);
    pass->range.hi = base_slice(pass->hi, sizeof pass->hi);
    pass->cmd = repli_internal_read(repl, repl_hints_table_id);
    pass->cmd.pkey = queue->pkey;
    pass->cmd.slices = (struct model_slices){&pass->range, 1};

    pass_read(repl, pass);
}

/* Events. */

void repli_hints_on_alive(struct repl *repl, struct base_uuid host_id)
{
    for (struct repli_hint_queue *q = repl->hints ? repl->hints->queues : NULL; q; q = q->next) {
        if (!base_uuid_equal(q->host_id, host_id))
            continue;
        q->fails = 0;
        q->stalled_ns = 0;
        repli_timer_disarm(repl, &q->timer);
        repli_hint_dispatch(repl, q);
    }
}

/* Retries delivery after an epoch change, because the hints of a member that has left can now go to
 * the current replicas. If range ownership has changed, also records the time: older hints may have
 * the wrong target, so they are written to all current replicas. */
void repli_hints_on_epoch(struct repl *repl)
{
    struct repli_hints *hints = repl->hints;
    if (hints && !repli_is_coordinator_only(repl) &&
        hints->placement_epoch != repl->ring->placement_epoch) {
        hints->placement_epoch = repl->ring->placement_epoch;

        /* A write that was planned before the change stores its hints only when it times out. */
        hints->placement_changed_us =
            repli_take_sequence(repl) + (int64_t)(2 * repl->config.write_timeout_ns / 1000);
    }
    if (hints && !repli_is_coordinator_only(repl))
        repli_lag_inherit(repl);
    if (hints && hints->scanned)
        repli_hint_dispatch_all(repl);
}

void repl_hints_pause(struct repl *repl, bool paused)
{
    repli_event_begin(repl);
    repl->hints->paused = paused;
    if (!paused)
        repli_hint_dispatch_all(repl);
    repli_event_end(repl);
}

bool repl_hints_paused(const struct repl *repl)
{
    return repl->hints->paused;
}

/* Reporting stalls. */

/* Returns the metric's label for the queue's last failure. A full disk and a full change feed have
 * the same error code, but only the former is among the host's degraded states as such. */
static const char *get_reason(const struct repl *repl, const struct repli_hint_queue *queue,
                              const struct model_table *table)
{
    const uint64_t states = repli_gossip_get(repl, queue->host_id).degraded;
    if (queue->rc == BASE_E_NOSPACE && table && table->options.cdc &&
        !base_degraded_has(states, BASE_DEGRADED_DISK_FULL))
        return "change feed full";
    return base_err_describe(queue->rc);
}

void repli_hints_report_degraded(const struct repl *repl, struct base_degraded *report)
{
    for (const struct repli_hint_queue *q = repl->hints->queues; q; q = q->next) {
        if (!q->stalled_ns || repli_now(repl) < q->stalled_ns || !may_dispatch(repl, q))
            continue;

        /* A main queue stalls only if this node cannot read, move or delete its hints. */
        const struct model_table *table = model_schema_table_by_id(repl->schema, q->table_id);
        const struct base_slice keyspace = table ? table->keyspace : BASE_SLICE_LIT("system");
        const struct base_slice name = table ? table->name : BASE_SLICE_LIT("hints");
        if (!table && repli_hint_is_table_queue(q))
            continue; /* The next pass discards the hints of a dropped table. */

        const char *reason = get_reason(repl, q, table);
        base_degraded_add(report, BASE_DEGRADED_HINTS_STALLED,
                          "the hints of %.*s.%.*s for %.*s make no progress (%s): %s",
                          BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(name),
                          BASE_SLICE_ARG(repli_member_address(repl, q->host_id)), reason, q->cause);
        base_degraded_name_table(report, BASE_DEGRADED_HINTS_STALLED, keyspace, name, reason);
    }
}

/* Truncating hints. */

struct truncation {
    struct repl_store_op store_op;
    struct repli_hint_queue *queue;
    uint64_t count, bytes;
    struct base_buf group;
};

static void finish_truncation(struct repl_store_op *op)
{
    struct truncation *t = BASE_CONTAINER(op, struct truncation, store_op);
    if (op->rc == BASE_OK)
        repli_hint_subtract(op->repl, t->queue, t->count, t->bytes);
    else
        base_logf(op->repl->ports.log, BASE_LOG_WARN, "hints: cannot truncate stored hints: %s",
                  op->err.text);
    base_buf_fini(&t->group);
    free(t);
}

static void truncate_queue(struct repl *repl, struct repli_hint_queue *queue)
{
    bool all;
    struct truncation *t = calloc(1, sizeof *t);
    if (!t) {
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "hints: cannot truncate stored hints: out of memory");
        return;
    }
    if (queue->count > 0)
        repli_lag_note_missed(repl, queue->host_id);
    *t = (struct truncation){.queue = queue, .count = queue->count, .bytes = queue->bytes};
    base_buf_init(&t->group, SIZE_MAX);
    t->store_op.rc =
        put_deletion(repl, queue, repli_hint_watermark(repl, queue, &all) - 1, &t->group);
    repli_store_write(repl, &t->store_op, &t->group, 1, REPL_DURABLE_LOG, finish_truncation);
}

void repl_hints_truncate(struct repl *repl, struct base_uuid host_id)
{
    if (repli_is_coordinator_only(repl))
        return;
    repli_event_begin(repl);
    for (struct repli_hint_queue *queue = repl->hints->queues; queue; queue = queue->next)
        if (model_uuid_is_zero(host_id) || base_uuid_equal(host_id, queue->host_id))
            truncate_queue(repl, queue);
    repli_event_end(repl);
}
