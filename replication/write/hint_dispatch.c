/* Hinted handoff: delivery (Cassandra: HintsDispatcher). A pass delivers the hints stored for one
 * host in creation order.
 *
 * A pass reads a page of hints and sends them as HINTED messages, one at a time and under a
 * throttle shared by all hosts. At the end of the page it deletes the acknowledged hints with one
 * range tombstone and reads the next page. Ownership is looked up again for each mutation.
 * Mutations that the host no longer owns (all of them, if it is no longer a member) are written to
 * the current replicas as a coordinator would write them. A leaving node does the same with its
 * hints for a dead host, so that another member stores them.
 *
 * Invariants and crash behaviour:
 *  1. A hint is deleted only if the host acknowledged it, a write delivered or hinted it to all
 *     current replicas, it is obsolete (table dropped or truncated, or too old), or it is
 *     undeliverable (corrupt, or permanently rejected by the host). After a crash before the
 *     deletion it is sent again, which is harmless because mutations are idempotent. The deletion
 *     waits until the nodes that have acknowledged the hints have synced them.
 *  2. A pass reads only below the watermark (hints.c), so a hint that reaches the commit log later
 *     is above the range that the pass deletes.
 *  3. A pass has one step in flight: a read, a message or a write (or both), a deletion, or its
 *     timer.
 *  4. A failed pass is retried with exponential backoff. Delivery to a dead host resumes when it
 *     comes back.
 *  5. A pass writes a mutation to the current replicas only once. Such a write leaves a hint for
 *     each replica that times out, so the copies would otherwise multiply with every pass. */
#include "base/checksum.h"
#include "base/consistency.h"
#include "base/log.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "replication/replication.h"
#include "replication/write/hints_private.h"
#include "replication/write/write.h"
#include "replication/write/write_private.h"
#include "ring/members.h"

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
#define REWRITTEN_MAX (256u * 1024u) /* digests that a pass remembers, in about 12 MiB */

/* A mutation that the pass has routed to all current replicas. */
struct rewritten {
    struct base_hash_entry entry;
    uint8_t digest[BASE_DIGEST_LEN];
};

struct repli_hint_pass {
    struct repli_hint_host *host;
    struct repl_store_op store_op;
    struct model_read cmd;
    struct model_range range;
    uint8_t lo[REPLI_HINT_CKEY_LEN], hi[REPLI_HINT_CKEY_LEN];
    /* host->generation (the number of hints ever stored) at the start of the pass */
    uint64_t generation;
    /* No hint write was in flight when the pass began, so the pass covers all hints stored until
     * then. */
    bool all;
    struct base_buf page;  /* (ckey bytes, value bytes)* */
    bool more;             /* another page follows */
    struct base_reader at; /* read position in `page` */
    /* The current step, which delivers consecutive hints of the page. `send` holds the mutations
     * for the host, and `rewrite` those for all current replicas. */
    struct base_buf send, rewrite;
    size_t rewrite_count;
    int64_t rewrite_deferred_us; /* when the oldest mutation in `rewrite` was first deferred */
    /* the step's hints, their size, and how many of them are sent */
    uint64_t step_hints, step_bytes, step_sent;
    int64_t step_upto_us;               /* creation time of the step's last hint */
    uint64_t message_bytes, page_bytes; /* the sizes at which a step and a page end */
    uint64_t step_ns;                   /* when the step was sent */
    struct repli_call call;
    struct repl_write write;
    unsigned in_flight; /* the step's pending message and write: 0 to 2 */
    int step_rc;
    /* Progress of the pass. */
    struct repli_sync sync;           /* has the receipts of the hints that are not deleted yet */
    struct base_hash_table rewritten; /* of struct rewritten, which are in `arena` */
    struct base_arena arena;
    uint64_t done_hints, done_bytes; /* completed, but in the host's totals until deleted */
    /* Creation times of the last hint completed and the last one deleted, or INT64_MIN. */
    int64_t done_upto_us, deleted_upto_us;
    /* If `read_next` is set, the timer reads the next page instead of taking a step. */
    bool failed, read_next;
    struct base_buf deletion;
    struct repli_timer timer; /* for the throttle, and between pages */
};

static void pass_step(struct repl *repl, struct repli_hint_pass *pass);
static void pass_read(struct repl *repl, struct repli_hint_pass *pass);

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
        pass->host->rejected_bytes ? (double)pass->host->rejected_bytes / 2 : timely;
    pass->message_bytes = clamp_message_size(
        repl, fmin((double)get_rate(repl) * took_ns / 1e9, fmin(timely, accepted)));
}

/* Returns whether the host has hints and delivery is possible now. Hints for a dead member have to
 * wait, unless this node is leaving and must pass them on. */
static bool may_dispatch(const struct repl *repl, const struct repli_hint_host *host)
{
    const struct repli_hints *hints = repl->hints;
    if (repl->closing || !hints->scanned || hints->paused || host->count == 0 || host->counting)
        return false;
    int member = ring_member_find(repl->ring, host->host_id);
    return member < 0 || repl_is_alive(repl, host->host_id) || repli_is_leaving(repl);
}

void repli_hint_pass_close(struct repl *repl, struct repli_hint_host *host)
{
    struct repli_hint_pass *pass = host->pass;
    if (!pass)
        return;
    repli_timer_disarm(repl, &pass->timer);
    repli_call_cancel(repl, &pass->call);
    base_buf_fini(&pass->page);
    base_buf_fini(&pass->send);
    base_buf_fini(&pass->rewrite);
    base_buf_fini(&pass->deletion);
    base_hash_fini(&pass->rewritten);
    base_arena_fini(&pass->arena);
    pass->host->pass = NULL;
    repl->hints->passes--;
    free(pass);
}

void repli_hint_dispatch_soon(struct repl *repl, struct repli_hint_host *host, uint64_t after_ns)
{
    if (!host->pass && !repli_timer_is_armed(&host->timer) && may_dispatch(repl, host))
        repli_timer_arm_after(repl, &host->timer, after_ns);
}

void repli_hint_dispatch_all(struct repl *repl)
{
    for (struct repli_hint_host *host = repl->hints->hosts; host; host = host->next)
        if (!repli_timer_is_armed(&host->timer))
            repli_hint_dispatch(repl, host);
}

/* Frees the pass, schedules another if it failed or hints remain, and starts the passes of waiting
 * hosts. */
static void pass_end(struct repl *repl, struct repli_hint_pass *pass)
{
    struct repli_hint_host *host = pass->host;
    bool is_complete = !pass->failed && !pass->more,
         nothing_new = host->generation == pass->generation;

    /* Any hints that are still counted after a complete pass have expired. */
    if (is_complete && pass->all && nothing_new && host->count > 0) {
        repli_lag_note_missed(repl, host->host_id);
        repli_hint_subtract(repl, host, host->count, host->bytes);
    }
    host->fails = pass->failed ? host->fails + 1 : 0;
    host->rejected_bytes = is_complete ? 0 : host->rejected_bytes;

    base_trace(repl->ports.log, "hints: %s %.*s, %llu remaining",
               pass->failed ? "could not be delivered to" : "delivered to",
               BASE_SLICE_ARG(repli_member_address(repl, host->host_id)),
               (unsigned long long)host->count);

    bool failed = pass->failed;
    repli_hint_pass_close(repl, host);
    uint64_t after = RETRY_MIN_NS << (host->fails < 6 ? host->fails : 6);
    if (failed)
        repli_hint_dispatch_soon(repl, host, after < RETRY_MAX_NS ? after : RETRY_MAX_NS);
    else if (host->count > 0)
        repli_hint_dispatch_soon(repl, host, RETRY_MIN_NS);

    for (struct repli_hint_host *other = repl->hints->hosts; other; other = other->next)
        if (other->waiting && repl->hints->passes < REPLI_HINT_PASSES_MAX)
            repli_hint_dispatch(repl, other);
}

/* Deleting delivered hints. */

/* Encodes in `out` a range tombstone for the host's hints created up to and including `upto_us`. */
static int put_deletion(struct repl *repl, struct repli_hint_host *host, int64_t upto_us,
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
    return model_mutation_put(out, repl_hints_table_id, host->pkey, MODEL_DELETION_NONE,
                              (struct base_slice){0}, &range, 1, NULL, 0);
}

static void finish_deletion(struct repl_store_op *op)
{
    struct repli_hint_pass *pass = BASE_CONTAINER(op, struct repli_hint_pass, store_op);
    struct repl *repl = op->repl;
    if (pass->store_op.rc == BASE_OK) {
        pass->deleted_upto_us = pass->done_upto_us;
        if (pass->host->oldest_us < pass->done_upto_us)
            pass->host->oldest_us = pass->done_upto_us;
        repli_hint_subtract(repl, pass->host, pass->done_hints, pass->done_bytes);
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

    pass->store_op = (struct repl_store_op){.repl = repl, .rc = rc};
    if (rc != BASE_OK || pass->done_upto_us == pass->deleted_upto_us) {
        finish_deletion(&pass->store_op);
        return;
    }

    pass->store_op.rc = put_deletion(repl, pass->host, pass->done_upto_us, &pass->deletion);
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

/* Returns true if the mutation can be sent to `host` only, and false if it must be written to all
 * current replicas. */
static bool can_send_to_host(struct repl *repl, const struct repli_hint_host *host, int member,
                             const struct model_mutation *m)
{
    const struct model_table *table = model_schema_table_by_id(repl->schema, m->table_id);
    const struct ring_placement *placement =
        member < 0 ? NULL : repl_placement(repl, table->keyspace);
    if (!placement || base_uuid_equal(host->host_id, repl->config.host_id))
        return false;
    const struct ring_range *range = ring_placement_find(placement, model_token_get(m->pkey.data));
    /* A pass for a dead host runs only while this node is leaving. Writing to all replicas makes
     * another member store the hint. */
    if (!repl_is_alive(repl, host->host_id))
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

/* Appends each of a hint's mutations to pass->send (for the host) or pass->rewrite (for the current
 * replicas), or discards it if it is obsolete. */
static int route_hint(struct repl *repl, struct repli_hint_pass *pass, struct base_slice value,
                      int member)
{
    int64_t created_us, now_s = repli_now_s(repl);
    size_t written = 0;
    struct base_slice mutations;

    if (!repli_deferred_value_get(value, &created_us, &mutations)) {
        repl->stats.hints_failed++;
        repli_lag_note_missed(repl, pass->host->host_id);
        base_logf(repl->ports.log, BASE_LOG_ERROR, "hints: discarding a corrupt hint");
        return BASE_OK;
    }

    struct base_reader in = base_reader(mutations);
    int rc = BASE_OK;
    struct model_mutation m;
    struct base_slice bytes;
    while (rc == BASE_OK && repli_deferred_next(repl, &in, created_us, now_s, &m, &bytes)) {
        bool to_host = pass->step_upto_us >= repl->hints->placement_changed_us &&
                       can_send_to_host(repl, pass->host, member, &m);
        written++;
        if (!to_host && !note_rewritten(pass, bytes))
            continue;
        rc = base_buf_put_slice(to_host ? &pass->send : &pass->rewrite, bytes);
        pass->rewrite_count += !to_host;
        if (!to_host && created_us < pass->rewrite_deferred_us)
            pass->rewrite_deferred_us = created_us;
    }

    if (rc == BASE_OK && written == 0)
        repl->stats.hints_expired++;
    else
        pass->step_sent++;
    return rc;
}

/* Collects the next hints of the page, about `message_bytes` of them. Returns false at the end of
 * the page. Sets *rc to an error if memory runs out. */
static bool collect_step(struct repl *repl, struct repli_hint_pass *pass, int *rc)
{
    int member = ring_member_find(repl->ring, pass->host->host_id);
    base_buf_reset(&pass->send);
    base_buf_reset(&pass->rewrite);
    pass->rewrite_count = 0;
    pass->rewrite_deferred_us = INT64_MAX;
    pass->step_hints = pass->step_bytes = pass->step_sent = 0;
    *rc = BASE_OK;

    /* Rewritten mutations share their connections with the writes of clients. */
    const uint64_t rewrite_max =
        repli_is_serving_clients(repl) ? MESSAGE_BYTES_MIN : pass->message_bytes;
    while (*rc == BASE_OK && base_reader_left(&pass->at) > 0 &&
           pass->send.len < pass->message_bytes && pass->rewrite.len < rewrite_max) {
        struct base_slice ckey, value;
        bool is_valid = base_get_bytes(&pass->at, &ckey) && base_get_bytes(&pass->at, &value) &&
                        repli_hint_ckey_get(ckey, &pass->step_upto_us);
        BASE_ASSERT(is_valid); /* read_hints wrote the page */
        *rc = route_hint(repl, pass, value, member);
        pass->step_hints++;
        pass->step_bytes += repli_hint_cost(value.len);
    }

    /* A large hint ends its page, which would hold a second copy of it during the delivery. */
    if (base_reader_left(&pass->at) == 0) {
        base_buf_fini(&pass->page);
        pass->at = base_reader((struct base_slice){0});
    }
    return pass->step_hints > 0;
}

/* Adds the step's hints to those that the pass has completed. */
static void record_step_progress(struct repl *repl, struct repli_hint_pass *pass)
{
    pass->done_upto_us = pass->step_upto_us;
    pass->done_hints += pass->step_hints;
    pass->done_bytes += pass->step_bytes;
    repl->stats.hints_dispatched += pass->step_sent;
}

/* Records the result of the step's message or write. After the last of them, continues or fails the
 * pass. */
static void step_ended(struct repl *repl, struct repli_hint_pass *pass, int rc)
{
    BASE_ASSERT(pass->in_flight > 0);
    if (pass->step_rc == BASE_OK)
        pass->step_rc = rc;
    if (--pass->in_flight > 0)
        return;
    if (pass->step_rc == BASE_E_LIMIT)
        pass->host->rejected_bytes = pass->step_bytes;
    if (pass->step_rc != BASE_OK) {
        pass_fail(repl, pass);
        return;
    }
    if (pass->step_bytes >= pass->message_bytes)
        adapt_message_size(repl, pass);
    record_step_progress(repl, pass);
    pass_step(repl, pass);
}

static void written(struct repl_write *write)
{
    struct repli_hint_pass *pass = BASE_CONTAINER(write, struct repli_hint_pass, write);
    if (pass->store_op.repl->closing)
        return;
    int rc = write->outcome.rc;
    if (rc == BASE_E_STALE) /* a table was just dropped; the next attempt skips it */
        rc = BASE_E_BUSY;
    step_ended(pass->store_op.repl, pass, rc);
}

static void hinted_call_done(struct repl *repl, struct repli_call *call, int rc,
                             const struct base_message *reply)
{
    struct repli_hint_pass *pass = BASE_CONTAINER(call, struct repli_hint_pass, call);
    if (rc == BASE_OK)
        repli_sync_add(repl, &pass->sync, repli_receipt_of(reply));

    /* A larger message that is rejected fails the pass, and the next begins with a small one. */
    if (reply && pass->message_bytes == MESSAGE_BYTES_MIN &&
        (rc == BASE_E_CORRUPT || rc == BASE_E_INVALID || rc == BASE_E_LIMIT)) {
        /* The host will never accept these hints, and they must not block later ones. */
        base_logf(repl->ports.log, BASE_LOG_ERROR, "hints: %llu were rejected permanently: %s",
                  (unsigned long long)pass->step_hints, base_err_describe(rc));
        repl->stats.hints_failed += pass->step_sent;
        repli_lag_note_missed(repl, pass->host->host_id);
        pass->step_sent = 0;
        rc = BASE_OK;
    }
    step_ended(repl, pass, rc);
}

/* Returns the timeout of a message of `len` bytes. A hint cannot be divided, so a large one would
 * block a slow link to another data centre for ever if its time did not grow. */
static uint64_t get_timeout_ns(const struct repl *repl, const struct repli_hint_host *host,
                               const struct ring_member *member, size_t len)
{
    const uint64_t tries = 1 + (host->fails < 15 ? host->fails : 15);
    return repl->config.write_timeout_ns +
           (repli_is_remote(repl, member) ? tries * len * REPLI_REMOTE_NS_PER_BYTE : 0);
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
    pass->step_rc = BASE_OK;
    pass->step_ns = repli_now(repl);
    pass->in_flight = (unsigned)send + (unsigned)rewrite;

    if (send) {
        int member = ring_member_find(repl->ring, pass->host->host_id);
        BASE_ASSERT(member >= 0);

        struct base_buf body = pass->send; /* freed at once, because the call copies it */
        base_buf_init(&pass->send, SIZE_MAX);
        pass->call.done = hinted_call_done;
        repli_call_start(repl, &pass->call, repli_member_peer(repl, (size_t)member), REPL_LANE_BULK,
                         REPL_VERB_HINTED, base_buf_view(&body),
                         get_timeout_ns(repl, pass->host, &repl->ring->members[member], body.len));
        base_buf_fini(&body);
    }

    if (rewrite) {
        pass->write.spec.mutations = base_buf_view(&pass->rewrite);
        pass->write.spec.mutation_count = pass->rewrite_count;
        pass->write.spec.consistency = BASE_CL_ONE;
        pass->write.done = written;
        repli_write_deliver_or_hint(repl, &pass->write, pass->rewrite_deferred_us, &pass->sync);
    }
}

/* Starts the next step of the pass, skipping obsolete hints and observing the throttle. */
static void pass_step(struct repl *repl, struct repli_hint_pass *pass)
{
    for (;;) {
        if (repl->closing)
            return; /* repli_hint_pass_close ends it */
        if (repl->is_too_old || (!may_dispatch(repl, pass->host) && pass->host->count > 0)) {
            pass_fail(repl, pass); /* paused, or the host went down; the rest is sent later */
            return;
        }
        if (repli_now(repl) < repl->hints->throttle_until_ns) {
            repli_timer_arm(repl, &pass->timer, repl->hints->throttle_until_ns);
            return;
        }

        int rc;
        if (!collect_step(repl, pass, &rc)) {
            pass_delete(repl, pass);
            return;
        }
        if (rc != BASE_OK) {
            pass_fail(repl, pass);
            return;
        }

        if (pass->send.len + pass->rewrite.len > 0)
            break;
        record_step_progress(repl, pass); /* all of these hints are obsolete or repeated */
    }

    send_step(repl, pass);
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

void repli_hint_dispatch(struct repl *repl, struct repli_hint_host *host)
{
    struct repli_hints *hints = repl->hints;

    host->waiting = false;
    if (host->pass || !may_dispatch(repl, host))
        return;
    if (hints->passes >= REPLI_HINT_PASSES_MAX) {
        host->waiting = true;
        return;
    }

    struct repli_hint_pass *pass = calloc(1, sizeof *pass);
    if (!pass) {
        repli_hint_dispatch_soon(repl, host, RETRY_MAX_NS);
        return;
    }

    repli_timer_disarm(repl, &host->timer);
    base_trace(repl->ports.log, "hints: delivering %llu hints to %.*s",
               (unsigned long long)host->count,
               BASE_SLICE_ARG(repli_member_address(repl, host->host_id)));

    hints->passes++;
    host->pass = pass;
    pass->host = host;
    pass->generation = host->generation;
    pass->done_upto_us = pass->deleted_upto_us = INT64_MIN;
    pass->message_bytes = MESSAGE_BYTES_MIN;
    pass->timer.fired = pass_resume;

    base_arena_init(&pass->arena);
    base_buf_init(&pass->page, SIZE_MAX);
    base_buf_init(&pass->send, SIZE_MAX);
    base_buf_init(&pass->rewrite, SIZE_MAX);
    base_buf_init(&pass->deletion, SIZE_MAX);

    repli_hint_ckey(pass->hi, repli_hint_watermark(repl, host, &pass->all), MODEL_KEY_BEFORE);
    pass->range.hi = base_slice(pass->hi, sizeof pass->hi);
    pass->cmd = repli_internal_read(repl, repl_hints_table_id);
    pass->cmd.pkey = host->pkey;
    pass->cmd.slices = (struct model_slices){&pass->range, 1};

    pass_read(repl, pass);
}

/* Events. */

void repli_hints_on_alive(struct repl *repl, struct base_uuid host_id)
{
    struct repli_hint_host *host = repli_hint_host_find(repl, host_id);
    if (!host)
        return;
    host->fails = 0;
    repli_timer_disarm(repl, &host->timer);
    repli_hint_dispatch(repl, host);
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

/* Truncating hints. */

struct truncation {
    struct repl_store_op store_op;
    struct repli_hint_host *host;
    uint64_t count, bytes;
    struct base_buf group;
};

static void finish_truncation(struct repl_store_op *op)
{
    struct truncation *t = BASE_CONTAINER(op, struct truncation, store_op);
    if (op->rc == BASE_OK)
        repli_hint_subtract(op->repl, t->host, t->count, t->bytes);
    else
        base_logf(op->repl->ports.log, BASE_LOG_WARN, "hints: cannot truncate stored hints: %s",
                  op->err.text);
    base_buf_fini(&t->group);
    free(t);
}

static void truncate_host(struct repl *repl, struct repli_hint_host *host)
{
    bool all;
    struct truncation *t = calloc(1, sizeof *t);
    if (!t) {
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "hints: cannot truncate stored hints: out of memory");
        return;
    }
    if (host->count > 0)
        repli_lag_note_missed(repl, host->host_id);
    *t = (struct truncation){.host = host, .count = host->count, .bytes = host->bytes};
    base_buf_init(&t->group, SIZE_MAX);
    t->store_op.rc =
        put_deletion(repl, host, repli_hint_watermark(repl, host, &all) - 1, &t->group);
    repli_store_write(repl, &t->store_op, &t->group, 1, REPL_DURABLE_LOG, finish_truncation);
}

void repl_hints_truncate(struct repl *repl, struct base_uuid host_id)
{
    if (repli_is_coordinator_only(repl))
        return;
    repli_event_begin(repl);
    for (struct repli_hint_host *host = repl->hints->hosts; host; host = host->next)
        if (model_uuid_is_zero(host_id) || base_uuid_equal(host_id, host->host_id))
            truncate_host(repl, host);
    repli_event_end(repl);
}
