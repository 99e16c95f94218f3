/* Hinted handoff: storage (Cassandra: HintsService). A write that a replica missed is stored on
 * disk until the replica can receive it. hints_private.h describes the format, and hint_dispatch.c
 * delivers the hints.
 *
 * Invariants:
 *  1. A hint is stored once it is in the commit log. Its `done` callback reports only that.
 *  2. For each queue, the oldest key among the hint writes in flight is known. Delivery reads
 *     nothing at or above it, so no undelivered hint is deleted (repli_hint_watermark()).
 *  3. stats.hints_bytes is the sum of the queues' `bytes`. No host and no blocked table can take
 *     all of hints_size_max (has_space() and has_table_space()).
 *  4. No hints are delivered during the startup scan. Hints created meanwhile are above the scan's
 *     bound and are counted as they are stored. */
#include "base/checksum.h"
#include "base/log.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "replication/core/fences.h"
#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "replication/write/batchlog_private.h"
#include "replication/write/hints_private.h"
#include "replication/write/write.h"
#include "replication/write/write_private.h"
#include "ring/members.h"

#include <stdlib.h>

/* Limit on the bytes of hints held in memory while they wait for the store. */
#define PENDING_BYTES_MAX (UINT64_C(32) << 20)
/* Between this and the maximum, the limit is half of requests_max_bytes. */
#define PENDING_BYTES_MIN (UINT64_C(4) << 20)
#define EXPIRY_CHECK_NS (UINT64_C(60) * 1000000000u)
#define SCAN_RETRY_NS (UINT64_C(5) * 1000000000u)
#define DISPATCH_DELAY_NS (UINT64_C(1) * 1000000000u)
#define FORWARD_TRIES_MAX 3u /* members that a forwarded hint is offered to */
#define HOST_SHARE 3u        /* a main queue may be this many times as large as the free space */

/* The write of one hint to the local store. */
struct repli_hint_put {
    struct repl_store_op store_op;
    struct repli_hint_queue *queue;
    STAILQ_ENTRY(repli_hint_put) link;
    bool ended; /* complete, but still listed behind an earlier write */
    int64_t created_us, expiry_s;
    size_t size; /* bytes that it counts towards hints_size_max */
    struct base_buf group;
    struct base_buf mutations; /* a copy if the hint is forwarded on refusal, and otherwise empty */
    struct repli_hint hint;    /* its mutations point into that copy */
};

/* Asks another member to store the hint. `done` is called only if this returns OK. */
static int forward_hint(struct repl *repl, const struct repli_hint *spec);

/* Queues. */

/* Returns the partition key of a queue. For a table queue, it is the host id with a hash of the
 * table's id added to its second half. Releases up to 0.8.0 take that for a member that has left,
 * so after a downgrade they write its hints to the current replicas. */
static struct base_uuid get_key(struct base_uuid host_id, struct base_uuid table_id)
{
    if (!model_uuid_is_zero(table_id))
        base_put_le64(host_id.bytes + 8, base_get_le64(host_id.bytes + 8) +
                                             base_checksum(table_id.bytes, sizeof table_id.bytes));
    return host_id;
}

static struct repli_hint_queue *find_queue(const struct repl *repl, struct base_uuid key)
{
    BASE_HASH_FOREACH_MATCH (struct repli_hint_queue, queue, &repl->hints->queues_by_key,
                             base_get_le64(key.bytes + 8), by_key)
        if (base_uuid_equal(queue->key, key))
            return queue;
    return NULL;
}

const struct repli_hint_queue *repli_hint_find_blocked(const struct repl *repl,
                                                       struct base_uuid host_id,
                                                       struct base_uuid table_id)
{
    const struct repli_hint_queue *queue =
        repl->hints->table_bytes ? find_queue(repl, get_key(host_id, table_id)) : NULL;
    return queue && queue->count && queue->stalled_ns ? queue : NULL;
}

static void queue_timer_fired(struct repl *repl, struct repli_timer *timer)
{
    repli_hint_dispatch(repl, BASE_CONTAINER(timer, struct repli_hint_queue, timer));
}

/* Returns the host's queue for a table, or its main queue if `table_id` is zero. Creates the queue
 * if necessary. Returns NULL if memory runs out. */
static struct repli_hint_queue *get_or_create_queue(struct repl *repl, struct base_uuid host_id,
                                                    struct base_uuid table_id)
{
    const struct base_uuid key = get_key(host_id, table_id);
    struct repli_hint_queue *queue = find_queue(repl, key);
    if (queue)
        return queue;
    queue = calloc(1, sizeof *queue);
    if (!queue)
        return NULL;
    queue->pkey = repli_internal_pkey(queue->pkey_storage, key.bytes, sizeof key.bytes);
    queue->key = key;
    queue->host_id = host_id;
    queue->table_id = table_id;
    STAILQ_INIT(&queue->puts);
    queue->expiry_s = INT64_MAX;
    queue->timer.fired = queue_timer_fired;
    queue->next = repl->hints->queues;
    repl->hints->queues = queue;
    base_hash_insert(&repl->hints->queues_by_key, &queue->by_key, base_get_le64(key.bytes + 8));
    return queue;
}

void repli_hint_subtract(struct repl *repl, struct repli_hint_queue *queue, uint64_t count,
                         uint64_t bytes)
{
    bytes = bytes < queue->bytes ? bytes : queue->bytes;
    queue->count -= count < queue->count ? count : queue->count;
    queue->bytes -= bytes;
    BASE_ASSERT(repl->stats.hints_bytes >= bytes);
    repl->stats.hints_bytes -= bytes;
    repl->hints->table_bytes -= repli_hint_is_table_queue(queue) ? bytes : 0;
    if (queue->count == 0) {
        queue->expiry_s = INT64_MAX;
        queue->stalled_ns = 0;
    }
}

/* The totals of some stored hints of one queue. The times are the earliest of those hints. */
struct queue_total {
    uint64_t count, bytes;
    int64_t expiry_s, created_us;
    struct base_uuid key, table_id; /* A count sets these, to the table of the first mutation. */
};

static void add_to_totals(struct repl *repl, struct repli_hint_queue *queue,
                          const struct queue_total *added)
{
    if (added->count == 0)
        return;
    if (queue->count == 0 || added->created_us < queue->oldest_us)
        queue->oldest_us = added->created_us;
    queue->count += added->count;
    queue->bytes += added->bytes;
    repl->stats.hints_bytes += added->bytes;
    repl->hints->table_bytes += repli_hint_is_table_queue(queue) ? added->bytes : 0;
    if (added->expiry_s < queue->expiry_s)
        queue->expiry_s = added->expiry_s;

    repli_lag_refresh_soon(repl);
    if (!repli_timer_is_armed(&repl->hints->expiry_timer) && !repl->closing)
        repli_timer_arm_after(repl, &repl->hints->expiry_timer, EXPIRY_CHECK_NS);
}

/* Key format. */

void repli_hint_ckey(uint8_t out[REPLI_HINT_CKEY_LEN], int64_t created_us,
                     enum model_key_byte position)
{
    out[0] = MODEL_KEY_NEXT;
    base_put_be64(out + 1, (uint64_t)created_us ^ UINT64_C(1) << 63);
    out[9] = (uint8_t)position;
}

bool repli_hint_ckey_get(struct base_slice ckey, int64_t *created_us)
{
    *created_us = 0;
    if (ckey.len != REPLI_HINT_CKEY_LEN || ckey.data[0] != MODEL_KEY_NEXT)
        return false;
    *created_us = (int64_t)(base_get_be64(ckey.data + 1) ^ UINT64_C(1) << 63);
    return true;
}

int64_t repli_hint_watermark(struct repl *repl, const struct repli_hint_queue *queue, bool *all)
{
    const struct repli_hint_put *oldest = STAILQ_FIRST(&queue->puts);
    *all = !oldest;
    return oldest ? oldest->created_us : repli_take_sequence(repl);
}

/* Storing hints. */

/* Returns whether `size` more bytes fit in a main queue, which may be NULL if it is empty. The
 * queue leaves a part of the free space to other hosts: the first dead host gets three quarters of
 * hints_size_max, the second three quarters of the rest, and so on.
 *
 * Table queues exceed their half of the limit only with hints that were stored before their table
 * was blocked. Up to a quarter of the limit is added for those, so that other tables keep some
 * space. */
static bool has_space(const struct repl *repl, const struct repli_hint_queue *queue, uint64_t size)
{
    const uint64_t max = repl->config.hints_size_max, aside = repl->hints->table_bytes;
    const uint64_t excess = aside > max / 2 ? aside - max / 2 : 0;
    const uint64_t own = queue ? queue->bytes + queue->pending_bytes : 0;
    return repl->stats.hints_bytes + repl->hints->pending_bytes + size + own / HOST_SHARE <=
           max + (excess < max / 4 ? excess : max / 4);
}

/* Returns false if the hint concerns a table that its live target does not accept, and that has
 * used up its share. Table queues share half of hints_size_max, and each may be as large as what is
 * free of that half. */
static bool has_table_space(const struct repl *repl, const struct repli_hint *hint)
{
    const uint64_t aside = repl->hints->table_bytes;
    struct base_reader in = base_reader(hint->mutations);
    struct model_mutation m;

    while (aside && base_reader_left(&in) && model_mutation_decode(&in, &m)) {
        const struct repli_hint_queue *q = repli_hint_find_blocked(repl, hint->host_id, m.table_id);
        if (q && aside + q->bytes + hint->mutations.len > repl->config.hints_size_max / 2)
            return !repl_is_alive(repl, hint->host_id);
    }
    return true;
}

bool repli_hints_allowed(const struct repl *repl, size_t member)
{
    if (!repl->config.hinted_handoff_enabled || repl->closing)
        return false;
    if (repli_is_coordinator_only(repl)) /* the member that stores the hint checks the rest */
        return true;
    const struct repl_peer_info info = repli_gossip_get(repl, repl->ring->members[member].host_id);
    if (!info.alive && info.down_since_ns &&
        repli_now(repl) - info.down_since_ns > repl->config.max_hint_window_ns)
        return false;
    return has_space(repl, NULL, 1);
}

static void put_free(struct repl *repl, struct repli_hint_put *put)
{
    BASE_ASSERT(repl->hints->pending_bytes >= put->size);
    repl->hints->pending_bytes -= put->size;
    put->queue->pending_bytes -= put->size;
    base_buf_fini(&put->group);
    base_buf_fini(&put->mutations);
    free(put);
}

/* Frees the completed writes at the head of the queue's list, which keeps the list in key order. */
static void free_completed_puts(struct repl *repl, struct repli_hint_queue *queue)
{
    for (struct repli_hint_put *put; (put = STAILQ_FIRST(&queue->puts)) && put->ended;) {
        STAILQ_REMOVE_HEAD(&queue->puts, link);
        put_free(repl, put);
    }
}

/* Counts the hint if it was stored, and otherwise forwards it if that was requested. Calls `done`
 * unless the hint was forwarded. */
static void finish_put(struct repl_store_op *op)
{
    struct repli_hint_put *put = BASE_CONTAINER(op, struct repli_hint_put, store_op);
    struct repl *repl = op->repl;
    struct repli_hint_queue *queue = put->queue;
    struct repli_hint hint = put->hint;
    const int rc = op->rc;
    const bool is_moved = repli_hint_is_table_queue(queue);

    if (rc == BASE_OK) {
        repl->stats.hints_created += !is_moved;
        queue->generation++;
        add_to_totals(
            repl, queue,
            &(struct queue_total){1, put->size, put->expiry_s,
                                  .created_us = is_moved ? hint.deferred_us : put->created_us});
    } else if (put->mutations.len && !repl->closing && forward_hint(repl, &hint) == BASE_OK) {
        hint.done = NULL;
    } else if (!is_moved) {
        repl->stats.hints_failed++;
        repli_lag_note_missed(repl, queue->host_id);
        base_logf(repl->ports.log, BASE_LOG_WARN, "hints: cannot store a hint: %s",
                  put->store_op.err.text);
    }

    put->ended = true;
    free_completed_puts(repl, queue);
    if (rc == BASE_OK)
        repli_hint_dispatch_soon(repl, queue, DISPATCH_DELAY_NS);
    if (hint.done)
        hint.done(repl, hint.ctx, rc, repli_own_receipt(repl));
}

/* Encodes the hint's row in put->group and adds its size to pending_bytes, even on failure. */
static int put_encode(struct repl *repl, struct repli_hint_put *put, const struct repli_hint *hint,
                      int32_t ttl)
{
    struct base_buf value;
    uint8_t ckey[REPLI_HINT_CKEY_LEN];
    repli_hint_ckey(ckey, put->created_us, MODEL_KEY_AT);
    base_buf_init(&value, SIZE_MAX);
    base_buf_init(&put->group, SIZE_MAX);
    const int64_t deferred_us = hint->deferred_us ? hint->deferred_us : put->created_us;
    int rc = repli_deferred_value_put(&value, deferred_us, hint->mutation_count, hint->mutations);
    put->size = (size_t)repli_hint_cost(value.len);
    put->expiry_s = put->created_us / 1000000 + ttl;
    if (rc == BASE_OK)
        rc = repli_internal_row_put(&put->group, repl_hints_table_id, put->queue->pkey,
                                    base_slice(ckey, sizeof ckey), put->created_us, ttl,
                                    base_buf_view(&value));
    base_buf_fini(&value);
    repl->hints->pending_bytes += put->size;
    put->queue->pending_bytes += put->size;
    return rc;
}

/* Checks that a new hint, whose lifetime is `ttl` seconds, is allowed and fits within the size
 * limits. */
static int check_put(struct repl *repl, const struct repli_hint *hint, int32_t ttl)
{
    const struct repli_hints *hints = repl->hints;
    uint64_t size = hint->mutations.len + BASE_VARINT_LEN_MAX + 8 + REPLI_HINT_CKEY_LEN;
    if (ttl < 0)
        return BASE_E_NOTFOUND;
    if (ttl == 0) /* as in Cassandra: the hint could resurrect deleted data */
        return BASE_E_INVALID;
    if (!has_space(repl, find_queue(repl, hint->host_id), size) || !has_table_space(repl, hint))
        return BASE_E_LIMIT;
    const uint64_t pending = hints->pending_bytes + size;
    const bool is_full =
        pending > PENDING_BYTES_MAX ||
        (pending > PENDING_BYTES_MIN && pending > repl->config.requests_max_bytes / 2);
    return is_full && hints->pending_bytes > 0 ? BASE_E_OVERLOADED : BASE_OK;
}

/* Starts writing a hint to `queue`, which is NULL if it could not be created. `done` is called only
 * if this returns OK. */
static int put_in_queue(struct repl *repl, struct repli_hint_queue *queue,
                        const struct repli_hint *hint, int32_t ttl, bool forwards_on_refusal)
{
    base_trace(repl->ports.log, "hints: storing %zu mutations for %.*s", hint->mutation_count,
               BASE_SLICE_ARG(repli_member_address(repl, hint->host_id)));
    struct repli_hint_put *put = queue ? calloc(1, sizeof *put) : NULL;
    if (!put)
        return BASE_E_NOMEM;

    put->queue = queue;
    put->created_us = repl->ports.timestamp(repl->ports.ctx);
    base_buf_init(&put->mutations, SIZE_MAX);
    int rc = put_encode(repl, put, hint, ttl);
    if (rc == BASE_OK && forwards_on_refusal)
        rc = base_buf_put_slice(&put->mutations, hint->mutations);
    if (rc != BASE_OK) {
        put_free(repl, put);
        return rc;
    }

    put->hint = *hint;
    put->hint.mutations = base_buf_view(&put->mutations);
    STAILQ_INSERT_TAIL(&queue->puts, put, link);
    repli_store_write(repl, &put->store_op, &put->group, 1, REPL_DURABLE_LOG, finish_put);
    return BASE_OK;
}

/* Starts writing a new hint to the local store. `done` is called only if this returns OK. */
static int put_start(struct repl *repl, const struct repli_hint *hint, bool forwards_on_refusal)
{
    const int32_t ttl = repli_min_gc_grace(repl, hint->mutations, hint->mutation_count);
    int rc = check_put(repl, hint, ttl);
    if (rc != BASE_OK) {
        repl->stats.hints_refused++;
        return rc;
    }

    rc = put_in_queue(repl, get_or_create_queue(repl, hint->host_id, (struct base_uuid){0}), hint,
                      ttl, forwards_on_refusal);
    repl->stats.hints_failed += rc != BASE_OK;
    return rc;
}

int repli_hint_move(struct repl *repl, const struct repli_hint *hint, struct base_uuid table_id,
                    bool is_misplaced)
{
    /* This limits the copies if their originals can never be deleted. */
    if (repl->hints->table_bytes > repl->config.hints_size_max / 4 * 5)
        return BASE_E_LIMIT;

    struct repli_hint_queue *queue = get_or_create_queue(repl, hint->host_id, table_id);
    const int32_t ttl = repli_min_gc_grace(repl, hint->mutations, hint->mutation_count);
    BASE_TRY(put_in_queue(repl, queue, hint, ttl > 0 ? ttl : 1, false));
    if (is_misplaced)
        queue->misplaced_upto_us = repli_take_sequence(repl);
    return BASE_OK;
}

/* Forwarded hints. A live member stores the hints of a coordinator-only node, of a leaving member,
 * and of a member whose store fails. */

struct repli_forwarded_hint {
    struct repli_call call;
    LIST_ENTRY(repli_forwarded_hint) link;
    struct base_uuid tried[FORWARD_TRIES_MAX];
    unsigned tried_count;
    struct base_buf body;   /* the message body */
    struct repli_hint spec; /* its mutations point into `body` */
};

static void forwarded_free(struct repli_forwarded_hint *hint)
{
    LIST_REMOVE(hint, link);
    base_buf_fini(&hint->body);
    free(hint);
}

/* Ends the forwarding of a hint with the result `rc`, and frees `hint`. After OK, `holder` is the
 * member that has stored it. */
static void forwarded_end(struct repl *repl, struct repli_forwarded_hint *hint, int rc,
                          struct repli_receipt holder)
{
    const struct repli_hint spec = hint->spec;
    /* If no member accepted the hint, try the local store. A leaving node then stays until it has
     * delivered it. */
    if (rc != BASE_OK && !repli_is_coordinator_only(repl) && !repl->closing && !spec.is_stored &&
        put_start(repl, &spec, false) == BASE_OK) {
        forwarded_free(hint);
        return;
    }
    repl->stats.hints_created += rc == BASE_OK;
    repl->stats.hints_failed += rc != BASE_OK;
    /* NOTFOUND means that its tables were dropped. */
    if (rc != BASE_OK && rc != BASE_E_NOTFOUND && !spec.is_stored)
        repli_lag_note_missed(repl, spec.host_id);
    forwarded_free(hint);
    if (spec.done)
        spec.done(repl, spec.ctx, rc, holder);
}

/* Returns the index of a live member that has not been tried yet, preferably in the local data
 * centre, or -1 if there is none. */
static int find_forward_target(const struct repl *repl, const struct repli_forwarded_hint *hint)
{
    const struct ring_state *ring = repl->ring;
    int found = -1;
    for (size_t i = 0; i < ring->member_count; i++) {
        const struct ring_member *m = &ring->members[i];
        bool tried = base_uuid_equal(m->host_id, hint->spec.host_id) ||
                     repli_is_self(repl, m->host_id) ||
                     base_uuids_contain(hint->tried, hint->tried_count, m->host_id);
        if (tried || m->state != RING_MEMBER_NORMAL || !repl_is_alive(repl, m->host_id))
            continue;
        if (base_slice_equal(m->dc, repl->config.dc))
            return (int)i;
        if (found < 0)
            found = (int)i;
    }
    return found;
}

static void forwarded_send(struct repl *repl, struct repli_forwarded_hint *hint, int rc);

static void forwarded_call_done(struct repl *repl, struct repli_call *call, int rc,
                                const struct base_message *reply)
{
    struct repli_forwarded_hint *hint = BASE_CONTAINER(call, struct repli_forwarded_hint, call);
    if (rc == BASE_OK)
        forwarded_end(repl, hint, rc, repli_receipt_of(reply));
    else
        forwarded_send(repl, hint, rc);
}

/* Sends the hint to the next member. If none is left, ends forwarding with `rc`, the result of the
 * previous attempt. */
static void forwarded_send(struct repl *repl, struct repli_forwarded_hint *hint, int rc)
{
    int endpoint = hint->tried_count < FORWARD_TRIES_MAX ? find_forward_target(repl, hint) : -1;
    if (endpoint < 0) {
        forwarded_end(repl, hint, rc, (struct repli_receipt){0});
        return;
    }
    hint->tried[hint->tried_count++] = repl->ring->members[endpoint].host_id;
    hint->call.done = forwarded_call_done;
    /* All attempts together fit in one write timeout. */
    repli_call_start(repl, &hint->call, repli_member_peer(repl, (size_t)endpoint), REPL_LANE_POINT,
                     hint->spec.deferred_us ? REPL_VERB_HINT_DATED : REPL_VERB_HINT,
                     base_buf_view(&hint->body), repl->config.write_timeout_ns / FORWARD_TRIES_MAX);
}

static int forward_hint(struct repl *repl, const struct repli_hint *spec)
{
    struct repli_forwarded_hint *hint = calloc(1, sizeof *hint);
    if (!hint)
        return BASE_E_NOMEM;

    base_buf_init(&hint->body, SIZE_MAX);
    LIST_INSERT_HEAD(&repl->hints->forwarded, hint, link);

    if (spec->deferred_us)
        base_buf_add_le64(&hint->body, (uint64_t)spec->deferred_us);
    base_buf_add(&hint->body, spec->host_id.bytes, sizeof spec->host_id.bytes);
    base_buf_add_slice(&hint->body, spec->mutations);
    const int rc = base_buf_end(&hint->body);
    if (rc != BASE_OK) {
        forwarded_free(hint);
        return rc;
    }

    hint->spec = *spec;
    hint->spec.mutations.data = hint->body.data + hint->body.len - spec->mutations.len;
    forwarded_send(repl, hint, BASE_E_UNAVAILABLE);
    return BASE_OK;
}

/* Records `epoch` in the mutations and stores them as a hint. A coordinator-only or leaving node
 * forwards the hint instead. All results go to `done`. */
void repli_hint_put(struct repl *repl, struct repli_hint hint, uint64_t epoch,
                    bool forwards_on_refusal)
{
    struct base_buf stamped;
    base_buf_init(&stamped, SIZE_MAX);
    int rc = repl->closing ? BASE_E_CLOSED
                           : model_mutations_put_with_epoch(&stamped, hint.mutations, epoch);
    hint.mutations = base_buf_view(&stamped);
    if (rc == BASE_OK)
        rc = repli_is_coordinator_only(repl) || repli_is_leaving(repl)
                 ? forward_hint(repl, &hint)
                 : put_start(repl, &hint, forwards_on_refusal);
    base_buf_fini(&stamped);

    if (rc != BASE_OK && rc != BASE_E_NOTFOUND && !(hint.is_retried && rc == BASE_E_OVERLOADED))
        repli_lag_note_missed(repl, hint.host_id);
    if (rc != BASE_OK && hint.done)
        hint.done(repl, hint.ctx, rc, (struct repli_receipt){0});
}

bool repli_may_store_undelivered_writes(const struct repl *repl)
{
    /* A count of zero is reliable only once the pass and the recount have ended. */
    for (const struct repli_hint_queue *queue = repl->hints->queues; queue; queue = queue->next)
        if (queue->pass || queue->needs_count)
            return true;

    return !repl->hints->scanned || repl->stats.hints_bytes || !repl->batchlog->is_scanned ||
           repl->stats.batches_kept;
}

bool repli_has_undelivered_writes(const struct repl *repl)
{
    return !LIST_EMPTY(&repl->writes->ops) || !LIST_EMPTY(&repl->hints->forwarded);
}

/* A HINT request, in which another node forwards a hint for this node to store. */

static void hint_request_done(struct repl *repl, void *ctx, int rc, struct repli_receipt holder)
{
    struct repl_inbound *in = ctx;
    (void)holder;
    repli_release_admission(repl, in->message.body.len + REPLI_WRITE_OP_COST);
    repli_respond(repl, in, rc, (struct base_slice){0}, "cannot store the hint");
}

static void store_forwarded_hint(struct repl *repl, struct repl_inbound *in, struct repli_hint hint)
{
    const int member = ring_member_find(repl->ring, hint.host_id);

    if (!repli_mutations_check(hint.mutations, &hint.mutation_count)) {
        repli_refuse(repl, in, BASE_E_CORRUPT, "the hint contains malformed mutations");
    } else if (member < 0) {
        repli_refuse(repl, in, BASE_E_NOTFOUND, "the hint's target host is not a member");
    } else if (repli_is_leaving(repl)) {
        /* It would pass the hint on, and the sender would ask the wrong node to sync it. */
        repli_refuse(repl, in, BASE_E_BUSY, "the node is leaving the cluster");
    } else if (!repli_hints_allowed(repl, (size_t)member)) {
        repl->stats.hints_refused++;
        repli_lag_note_missed(repl, hint.host_id);
        repli_refuse(repl, in, BASE_E_LIMIT,
                     "cannot store a hint for this host: hinted handoff is disabled, the host has "
                     "been down too long, or hint storage is full");
    } else if (!repli_admit(repl, in->message.body.len + REPLI_WRITE_OP_COST)) {
        repli_refuse(repl, in, BASE_E_OVERLOADED, "too many requests are in flight on this node");
    } else {
        /* Do not forward the hint again if the local store rejects it. The sender tries other
         * members itself, and members with full disks could otherwise pass the hint around in a
         * circle. */
        repli_hint_put(repl, hint, in->message.epoch, false);
    }
}

static void hints_handle(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader reader = base_reader(in->message.body);
    struct repli_hint hint = {.done = hint_request_done, .ctx = in, .is_retried = true};
    struct base_err err = {0};
    int rc = repli_write_check_allowed(repl, false, &err);
    if (rc != BASE_OK) {
        repli_refuse(repl, in, rc, err.text);
        return;
    }
    if ((in->message.verb == REPL_VERB_HINT_DATED && !base_get_i64le(&reader, &hint.deferred_us)) ||
        !base_get_uuid(&reader, &hint.host_id)) {
        repli_refuse(repl, in, BASE_E_CORRUPT, "the message is too short");
        return;
    }
    hint.mutations = base_slice(reader.next, base_reader_left(&reader));
    if (repli_is_self(repl, hint.host_id)) /* the sender considers this node down */
        repli_replica_write(repl, in, hint.mutations, NULL); /* apply it directly */
    else
        store_forwarded_hint(repl, in, hint);
}

/* Counting stored hints: those of all queues at startup, and those of one queue when some must have
 * expired. */

struct count_op {
    struct repl_store_op store_op;
    struct repli_hint_queue *queue; /* NULL for all queues */
    uint64_t count_before, bytes_before;
    struct model_read cmd;
    struct model_range range;
    uint8_t hi[REPLI_HINT_CKEY_LEN];
    struct queue_total *queues;
    size_t queue_count, queue_cap;
};

/* Returns the table of a hint's first mutation, or zero if the hint is corrupt. */
static struct base_uuid get_first_table(struct base_slice value)
{
    struct base_slice mutations;
    struct model_mutation m;
    int64_t created_us;
    (void)repli_deferred_value_get(value, &created_us, &mutations);
    struct base_reader in = base_reader(mutations);
    return mutations.len && model_mutation_decode(&in, &m) ? m.table_id : (struct base_uuid){0};
}

/* Returns the queue that a count has found, or NULL if memory runs out. A key that belongs to no
 * member is that of a host that has left, whose hints go to the current replicas. */
static struct repli_hint_queue *identify_queue(struct repl *repl, const struct queue_total *found)
{
    for (size_t i = 0; i < repl->ring->member_count; i++) {
        const struct base_uuid host_id = repl->ring->members[i].host_id;
        if (base_uuid_equal(get_key(host_id, found->table_id), found->key))
            return get_or_create_queue(repl, host_id, found->table_id);
    }
    return get_or_create_queue(repl, found->key, (struct base_uuid){0});
}

/* Counts the live hints of each queue. May block; uses only the operation's own memory. */
static int count_rows(struct repl_store_op *op, struct model_source *source, struct base_err *err)
{
    struct count_op *c = BASE_CONTAINER(op, struct count_op, store_op);
    struct repli_rows rows = {source, c->cmd.now_s, .err = err};

    while (repli_rows_next_partition(&rows)) {
        struct queue_total total = {.expiry_s = INT64_MAX};
        if (!repli_internal_pkey_get(rows.pkey, &total.key))
            continue; /* skip an invalid key */

        while (repli_rows_next(&rows)) {
            struct model_row_stats stats = MODEL_ROW_STATS_INIT;
            if (!model_row_stats(rows.row, &stats))
                continue;
            if (total.count++ == 0) {
                (void)repli_hint_ckey_get(rows.ckey, &total.created_us);
                total.table_id = get_first_table(rows.value);
            }
            total.bytes += repli_hint_cost(rows.value.len);
            if (stats.local_s_min < total.expiry_s)
                total.expiry_s = stats.local_s_min;
        }

        if (base_array_reserve((void **)&c->queues, &c->queue_cap, c->queue_count + 1,
                               sizeof total) != BASE_OK)
            return base_err_no_memory(err, "hints");
        c->queues[c->queue_count++] = total;
    }
    return rows.rc;
}

/* Replaces the totals of c->queue by the result of its recount, and schedules delivery. */
static void end_queue_count(struct repl *repl, const struct count_op *c)
{
    struct repli_hint_queue *queue = c->queue;

    if (c->store_op.rc == BASE_OK) {
        const struct queue_total *queue_total =
            c->queue_count ? &c->queues[0] : &(struct queue_total){.expiry_s = INT64_MAX};
        if (queue_total->count < c->count_before) /* Some have expired or were lost. */
            repli_lag_note_missed(repl, queue->host_id);
        repli_hint_subtract(repl, queue, c->count_before, c->bytes_before);
        add_to_totals(repl, queue, queue_total);
        queue->needs_count = false;
    }

    queue->counting = false;
    repli_hint_dispatch_soon(repl, queue, DISPATCH_DELAY_NS);
}

/* Applies the result of a count of all queues and starts delivery. Retries a failed count later. */
static void end_full_count(struct repl *repl, const struct count_op *c)
{
    int rc = c->store_op.rc;

    for (size_t i = 0; rc == BASE_OK && i < c->queue_count; i++) {
        struct repli_hint_queue *found = identify_queue(repl, &c->queues[i]);
        if (!found) {
            rc = BASE_E_NOMEM;
        } else if (repl->hints->scanned && !repl->closing) {
            /* This is a rescan after corruption. Hints may have been stored or delivered while it
             * ran, so its totals are not used. The queue is recounted once it is idle. */
            found->needs_count = true;
            repli_timer_arm_after(repl, &repl->hints->expiry_timer, 0);
        } else {
            add_to_totals(repl, found, &c->queues[i]);
        }
    }

    if (rc == BASE_OK) {
        repl->hints->scanned = true;
        repli_hint_dispatch_all(repl);
    } else if (!repl->closing) {
        base_logf(repl->ports.log, BASE_LOG_WARN, "hints: cannot count stored hints: %s",
                  c->store_op.err.text);
        repli_timer_arm_after(repl, &repl->hints->scan_timer, SCAN_RETRY_NS);
    }
}

/* Completes a count, and frees it. */
static void count_end(struct repl_store_op *op)
{
    struct count_op *c = BASE_CONTAINER(op, struct count_op, store_op);

    if (c->queue)
        end_queue_count(op->repl, c);
    else
        end_full_count(op->repl, c);
    free(c->queues);
    free(c);
}

/* Starts counting the stored hints of `queue`, or of all queues if it is NULL. */
static void count_start(struct repl *repl, struct repli_hint_queue *queue)
{
    struct count_op *c = calloc(1, sizeof *c);
    if (!c) {
        if (!queue)
            repli_timer_arm_after(repl, &repl->hints->scan_timer, SCAN_RETRY_NS);
        return;
    }

    c->queue = queue;
    repli_hint_ckey(c->hi, repli_take_sequence(repl), MODEL_KEY_BEFORE);
    c->range.hi = base_slice(c->hi, sizeof c->hi);
    c->cmd = repli_internal_read(repl, repl_hints_table_id);
    c->cmd.slices = (struct model_slices){&c->range, 1};

    if (queue) {
        BASE_ASSERT(STAILQ_EMPTY(&queue->puts) && !queue->pass && !queue->counting);
        queue->counting = true;
        c->cmd.pkey = queue->pkey;
        c->count_before = queue->count;
        c->bytes_before = queue->bytes;
    }

    repli_store_read(repl, &c->store_op, &c->cmd, count_rows, count_end);
}

static void recount_all_hints(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    count_start(repl, NULL);
}

/* Recounts the queues whose oldest hint has expired or whose count is unreliable. Hints for a host
 * that stays down expire silently in the store, and only a recount releases their share of
 * hints_size_max. */
static void recount_expired_hints(struct repl *repl, struct repli_timer *timer)
{
    int64_t now_s = repli_now_s(repl);
    bool any = false;
    for (struct repli_hint_queue *queue = repl->hints->queues; queue; queue = queue->next) {
        const bool is_due = queue->needs_count || (queue->count > 0 && queue->expiry_s <= now_s);
        any |= queue->count > 0 || queue->needs_count;
        if (is_due && STAILQ_EMPTY(&queue->puts) && !queue->pass && !queue->counting &&
            repl->hints->scanned)
            count_start(repl, queue);
    }
    if (any)
        repli_timer_arm_after(repl, timer, EXPIRY_CHECK_NS);
}

/* Recounts the hints while their table has a fence, that is, a range in which corruption has lost
 * data. The lost block may have held the tombstone of delivered hints, which are then visible
 * again. */
static void hints_on_fences(struct repl *repl)
{
    if (repli_table_has_fence(repl, repl_hints_table_id))
        repli_timer_arm_after(repl, &repl->hints->scan_timer, SCAN_RETRY_NS);
}

/* Subsystem lifecycle. */

static int hints_open(struct repl *repl, struct base_err *err)
{
    repl->hints = calloc(1, sizeof *repl->hints);
    if (!repl->hints)
        return base_err_no_memory(err, "cluster: hints");
    repl->hints->expiry_timer.fired = recount_expired_hints;
    repl->hints->scan_timer.fired = recount_all_hints;
    repli_lag_open(repl);
    return BASE_OK;
}

static void hints_start(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        return;
    repl->hints->placement_epoch = repl->ring->placement_epoch;
    repl->hints->placement_changed_us = repl->ring->placement_epoch ? repli_take_sequence(repl) : 0;
    count_start(repl, NULL);
    repli_lag_inherit(repl);
    repli_lag_refresh_soon(repl);
}

/* At this point no write is waiting for a hint (coordinator.c is closed), and no store operation is
 * pending. */
static void hints_close(struct repl *repl)
{
    struct repli_hints *hints = repl->hints;
    if (!hints)
        return;

    repli_timer_disarm(repl, &hints->expiry_timer);
    repli_timer_disarm(repl, &hints->scan_timer);
    repli_timer_disarm(repl, &hints->lag_timer);

    for (struct repli_forwarded_hint *hint; (hint = LIST_FIRST(&hints->forwarded));) {
        repli_call_cancel(repl, &hint->call);
        forwarded_free(hint);
    }

    for (struct repli_hint_queue *queue = hints->queues, *next; queue; queue = next) {
        next = queue->next;
        repli_timer_disarm(repl, &queue->timer);
        repli_hint_pass_close(repl, queue);
        BASE_ASSERT(STAILQ_EMPTY(&queue->puts));
        free(queue);
    }

    base_hash_fini(&hints->queues_by_key);
    free(hints);
    repl->hints = NULL;
}

void repli_hints_get(const struct repl *repl, struct base_uuid host_id, uint64_t *bytes,
                     uint64_t *count)
{
    *bytes = *count = 0;
    for (const struct repli_hint_queue *q = repl->hints ? repl->hints->queues : NULL; q;
         q = q->next) {
        *bytes += base_uuid_equal(q->host_id, host_id) ? q->bytes : 0;
        *count += base_uuid_equal(q->host_id, host_id) ? q->count : 0;
    }
}

void repl_hints_enable(struct repl *repl, bool enabled)
{
    repl->config.hinted_handoff_enabled = enabled;
}

bool repl_hints_enabled(const struct repl *repl)
{
    return repl->config.hinted_handoff_enabled;
}

const struct repli_subsystem repli_hints_subsystem = {
    .open = hints_open,
    .start = hints_start,
    .close = hints_close,
    .handle = hints_handle,
    .on_epoch = repli_hints_on_epoch,
    .on_alive = repli_hints_on_alive,
    .on_fences = hints_on_fences,
    .report_degraded = repli_hints_report_degraded,
};
