/* Hinted handoff: storage (Cassandra: HintsService). A write that a replica missed is stored on
 * disk until the replica can receive it. hints_private.h describes the format, and hint_dispatch.c
 * delivers the hints.
 *
 * Invariants:
 *  1. A hint is stored once it is in the commit log. Its `done` callback reports only that.
 *  2. For each host, the oldest key among the hint writes in flight is known. Delivery reads
 *     nothing at or above it, so no undelivered hint is deleted (repli_hint_watermark()).
 *  3. stats.hints_bytes is the sum of the hosts' `bytes`. Together with pending_bytes it stays
 *     below hints_size_max.
 *  4. No hints are delivered during the startup scan. Hints created meanwhile are above the scan's
 *     bound and are counted as they are stored. */
#include "base/log.h"
#include "model/row/mutation.h"
#include "model/row/read.h"
#include "replication/core/fences.h"
#include "replication/gossip/gossip.h"
#include "replication/replication.h"
#include "replication/write/hints_private.h"
#include "replication/write/write.h"
#include "replication/write/write_private.h"
#include "ring/members.h"

#include <stdlib.h>

/* Limit on the bytes of hints held in memory while they wait for the store. */
#define PENDING_BYTES_MAX (UINT64_C(32) << 20)
#define EXPIRY_CHECK_NS (UINT64_C(60) * 1000000000u)
#define SCAN_RETRY_NS (UINT64_C(5) * 1000000000u)
#define DISPATCH_DELAY_NS (UINT64_C(1) * 1000000000u)
#define FORWARD_TRIES_MAX 3u /* members that a forwarded hint is offered to */

/* What happens to a hint that the local store rejects. */
enum on_refusal { ON_REFUSAL_FAIL, ON_REFUSAL_FORWARD };

/* The write of one hint to the local store. */
struct repli_hint_put {
    struct repl_store_op store_op;
    struct repl *repl;
    struct repli_hint_host *host;
    struct repli_hint_put *next;
    bool ended; /* complete, but still listed behind an earlier write */
    int64_t created_us, expiry_s;
    size_t size; /* bytes that it counts towards hints_size_max */
    struct base_buf group;
    struct base_buf mutations; /* a copy for ON_REFUSAL_FORWARD, and otherwise empty */
    size_t mutation_count;
    int64_t deferred_us; /* as for repli_hint_put_dated */
    void (*done)(struct repl *repl, void *ctx, int rc);
    void *ctx;
};

/* Asks another member to store a hint for `host_id`. `done` is called only if this returns OK. */
static int forward_hint(struct repl *repl, struct base_uuid host_id, int64_t deferred_us,
                        struct base_slice mutations, size_t mutation_count,
                        void (*done)(struct repl *repl, void *ctx, int rc), void *ctx);

/* Target hosts. */

static uint64_t hash_host_id(struct base_uuid host_id)
{
    return host_id.b[15] ^ host_id.b[3] ^ host_id.b[9];
}

struct repli_hint_host *repli_hint_host_find(const struct repl *repl, struct base_uuid host_id)
{
    if (!repl->hints)
        return NULL;
    BASE_HASH_FOREACH_MATCH (struct repli_hint_host, host, &repl->hints->hosts_by_id,
                             hash_host_id(host_id), by_id)
        if (base_uuid_equal(host->host_id, host_id))
            return host;
    return NULL;
}

static void host_timer_fired(struct repl *repl, struct repli_timer *timer)
{
    repli_hint_dispatch(repl, BASE_CONTAINER(timer, struct repli_hint_host, timer));
}

/* Returns the state for a target host, creating it if necessary. Returns NULL if memory runs
 * out. */
static struct repli_hint_host *get_or_create_host(struct repl *repl, struct base_uuid host_id)
{
    struct repli_hint_host *host = repli_hint_host_find(repl, host_id);
    if (host)
        return host;
    host = calloc(1, sizeof *host);
    if (!host)
        return NULL;
    struct base_buf pkey;
    base_buf_init(&pkey, REPLI_HINT_PKEY_MAX);
    if (model_pkey_put(base_slice(host_id.b, 16), &pkey) != BASE_OK) {
        base_buf_fini(&pkey);
        free(host);
        return NULL;
    }
    memcpy(host->pkey, pkey.data, pkey.len);
    host->pkey_len = pkey.len;
    base_buf_fini(&pkey);
    host->repl = repl;
    host->host_id = host_id;
    host->puts_end = &host->puts;
    host->expiry_s = INT64_MAX;
    host->timer.fired = host_timer_fired;
    host->next = repl->hints->hosts;
    repl->hints->hosts = host;
    base_hash_insert(&repl->hints->hosts_by_id, &host->by_id, hash_host_id(host_id));
    return host;
}

void repli_hint_subtract(struct repl *repl, struct repli_hint_host *host, uint64_t count,
                         uint64_t bytes)
{
    bytes = bytes < host->bytes ? bytes : host->bytes;
    host->count -= count < host->count ? count : host->count;
    host->bytes -= bytes;
    BASE_ASSERT(repl->stats.hints_bytes >= bytes);
    repl->stats.hints_bytes -= bytes;
    if (host->count == 0)
        host->expiry_s = INT64_MAX;
}

/* Adds stored hints to the host's totals. `expiry_s` is the earliest of their expiry times. */
static void add_to_host_totals(struct repl *repl, struct repli_hint_host *host, uint64_t count,
                               uint64_t bytes, int64_t expiry_s)
{
    host->count += count;
    host->bytes += bytes;
    repl->stats.hints_bytes += bytes;
    if (expiry_s < host->expiry_s)
        host->expiry_s = expiry_s;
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

int64_t repli_hint_watermark(struct repl *repl, const struct repli_hint_host *host, bool *all)
{
    const struct repli_hint_put *oldest = host->puts;
    *all = !oldest;
    return oldest ? oldest->created_us : repli_take_sequence(repl);
}

/* Storing hints. */

bool repli_hints_allowed(const struct repl *repl, size_t member)
{
    const struct repli_hints *hints = repl->hints;
    if (!repl->config.hinted_handoff_enabled || repl->closing)
        return false;
    if (repli_is_coordinator_only(repl)) /* the member that stores the hint checks the rest */
        return true;
    struct repl_peer_info info = {0};
    repli_gossip_get(repl, repl->ring->members[member].host_id, &info);
    if (!info.alive && info.down_since_ns &&
        repli_now(repl) - info.down_since_ns > repl->config.max_hint_window_ns)
        return false;
    return repl->stats.hints_bytes + hints->pending_bytes < repl->config.hints_size_max;
}

static void put_free(struct repl *repl, struct repli_hint_put *put)
{
    BASE_ASSERT(repl->hints->pending_bytes >= put->size);
    repl->hints->pending_bytes -= put->size;
    base_buf_fini(&put->group);
    base_buf_fini(&put->mutations);
    free(put);
}

/* Frees the completed writes at the head of the host's list, which keeps the list in key order. */
static void free_completed_puts(struct repl *repl, struct repli_hint_host *host)
{
    while (host->puts && host->puts->ended) {
        struct repli_hint_put *put = host->puts;
        host->puts = put->next;
        if (!host->puts)
            host->puts_end = &host->puts;
        put_free(repl, put);
    }
}

/* Counts the hint if it was stored, and otherwise forwards it if that was requested. Calls `done`
 * unless the hint was forwarded. */
static void finish_put(struct repl *repl, struct repli_hint_put *put)
{
    struct repli_hint_host *host = put->host;
    int rc = put->store_op.rc;
    void (*done)(struct repl *, void *, int) = put->done;
    void *ctx = put->ctx;
    if (rc == BASE_OK) {
        repl->stats.hints_created++;
        host->arrivals++;
        add_to_host_totals(repl, host, 1, put->size, put->expiry_s);
    } else if (put->mutations.len && !repl->closing &&
               forward_hint(repl, host->host_id, put->deferred_us, base_buf_view(&put->mutations),
                            put->mutation_count, done, ctx) == BASE_OK) {
        done = NULL;
    } else {
        repl->stats.hints_failed++;
        base_logf(repl->ports.log, BASE_LOG_WARN, "hints: cannot store a hint: %s",
                  put->store_op.err.text);
    }
    put->ended = true;
    free_completed_puts(repl, host);
    if (rc == BASE_OK)
        repli_hint_dispatch_soon(repl, host, DISPATCH_DELAY_NS);
    if (done)
        done(repl, ctx, rc);
}

static void on_put_done(struct repl_store_op *op)
{
    struct repli_hint_put *put = BASE_CONTAINER(op, struct repli_hint_put, store_op);
    finish_put(put->repl, put);
}

/* Encodes the hint's row in put->group and adds its size to pending_bytes, even on failure. */
static int put_encode(struct repl *repl, struct repli_hint_put *put, struct base_slice mutations,
                      size_t mutation_count, int64_t deferred_us, int32_t ttl)
{
    struct base_buf value;
    uint8_t ckey[REPLI_HINT_CKEY_LEN];
    repli_hint_ckey(ckey, put->created_us, MODEL_KEY_AT);
    base_buf_init(&value, SIZE_MAX);
    base_buf_init(&put->group, SIZE_MAX);
    int rc = repli_deferred_value_put(&value, deferred_us ? deferred_us : put->created_us,
                                      mutation_count, mutations);
    put->size = (size_t)repli_hint_cost(value.len);
    put->expiry_s = put->created_us / 1000000 + ttl;
    if (rc == BASE_OK)
        rc = repli_internal_row_put(
            &put->group, repl_hints_table_id, base_slice(put->host->pkey, put->host->pkey_len),
            base_slice(ckey, sizeof ckey), put->created_us, ttl, base_buf_view(&value));
    base_buf_fini(&value);
    repl->hints->pending_bytes += put->size;
    return rc;
}

/* Checks that the hint is allowed and fits within the size limits, and sets *ttl to its lifetime in
 * seconds. */
static int check_put(struct repl *repl, struct base_slice mutations, size_t mutation_count,
                     int32_t *ttl)
{
    const struct repli_hints *hints = repl->hints;
    uint64_t size = mutations.len + BASE_VARINT_LEN_MAX + 8 + REPLI_HINT_CKEY_LEN;
    *ttl = repli_min_gc_grace(repl, mutations, mutation_count);
    if (*ttl < 0)
        return BASE_E_NOTFOUND;
    if (*ttl == 0) /* as in Cassandra: the hint could resurrect deleted data */
        return BASE_E_INVALID;
    if (repl->stats.hints_bytes + hints->pending_bytes + size > repl->config.hints_size_max)
        return BASE_E_LIMIT;
    return hints->pending_bytes + size > PENDING_BYTES_MAX && hints->pending_bytes > 0
               ? BASE_E_OVERLOADED
               : BASE_OK;
}

/* Starts writing a hint to the local store. `done` is called only if this returns OK. */
static int put_start(struct repl *repl, struct base_uuid host_id, int64_t deferred_us,
                     struct base_slice mutations, size_t mutation_count, enum on_refusal on_refusal,
                     void (*done)(struct repl *repl, void *ctx, int rc), void *ctx)
{
    int32_t ttl;
    int rc = check_put(repl, mutations, mutation_count, &ttl);
    if (rc != BASE_OK) {
        repl->stats.hints_refused++;
        return rc;
    }
    base_trace(repl->ports.log, "hints: storing %zu mutations for %.*s", mutation_count,
               BASE_SLICE_ARG(repli_member_address(repl, host_id)));
    struct repli_hint_host *host = get_or_create_host(repl, host_id);
    struct repli_hint_put *put = host ? calloc(1, sizeof *put) : NULL;
    if (!put) {
        repl->stats.hints_failed++;
        return BASE_E_NOMEM;
    }
    put->repl = repl;
    put->host = host;
    put->created_us = repl->ports.timestamp(repl->ports.ctx);
    put->done = done;
    put->ctx = ctx;
    put->mutation_count = mutation_count;
    put->deferred_us = deferred_us;
    base_buf_init(&put->mutations, SIZE_MAX);
    rc = put_encode(repl, put, mutations, mutation_count, deferred_us, ttl);
    if (rc == BASE_OK && on_refusal == ON_REFUSAL_FORWARD)
        rc = base_buf_put_slice(&put->mutations, mutations);
    if (rc != BASE_OK) {
        repl->stats.hints_failed++;
        put_free(repl, put);
        return rc;
    }
    *host->puts_end = put;
    host->puts_end = &put->next;
    put->store_op.kind = REPL_STORE_WRITE;
    put->store_op.done = on_put_done;
    put->store_op.group = base_buf_view(&put->group);
    put->store_op.mutation_count = 1;
    put->store_op.durability = REPL_DURABLE_LOG;
    put->store_op.timeout_ns = repl->config.write_timeout_ns;
    if (repli_store_submit(repl, &put->store_op) == REPL_DONE)
        finish_put(repl, put);
    return BASE_OK;
}

/* Forwarded hints. A live member stores the hints of a coordinator-only node, of a leaving member,
 * and of a member whose store fails. */

struct repli_forwarded_hint {
    struct repli_call call;
    LIST_ENTRY(repli_forwarded_hint) link;
    struct base_uuid host_id, tried[FORWARD_TRIES_MAX];
    unsigned tried_count;
    size_t mutation_count;
    int64_t deferred_us;         /* as for repli_hint_put_dated */
    enum repl_verb verb;         /* HINT or HINT_DATED */
    struct base_buf body;        /* the message body */
    struct base_slice mutations; /* points into `body` */
    void (*done)(struct repl *repl, void *ctx, int rc);
    void *ctx;
};

static void forwarded_free(struct repli_forwarded_hint *hint)
{
    LIST_REMOVE(hint, link);
    base_buf_fini(&hint->body);
    free(hint);
}

/* Ends the forwarding of a hint with the result `rc`, and frees `hint`. */
static void forwarded_end(struct repl *repl, struct repli_forwarded_hint *hint, int rc)
{
    void (*done)(struct repl *, void *, int) = hint->done;
    void *ctx = hint->ctx;
    /* If no member accepted the hint, try the local store. A leaving node then stays until it has
     * delivered it. */
    if (rc != BASE_OK && !repli_is_coordinator_only(repl) && !repl->closing &&
        put_start(repl, hint->host_id, hint->deferred_us, hint->mutations, hint->mutation_count,
                  ON_REFUSAL_FAIL, done, ctx) == BASE_OK) {
        forwarded_free(hint);
        return;
    }
    repl->stats.hints_created += rc == BASE_OK;
    repl->stats.hints_failed += rc != BASE_OK;
    forwarded_free(hint);
    if (done)
        done(repl, ctx, rc);
}

/* Returns the index of a live member that has not been tried yet, preferably in the local data
 * centre, or -1 if there is none. */
static int find_forward_target(const struct repl *repl, const struct repli_forwarded_hint *hint)
{
    const struct ring_state *ring = repl->ring;
    int found = -1;
    for (size_t i = 0; i < ring->member_count; i++) {
        const struct ring_member *m = &ring->members[i];
        bool tried = base_uuid_equal(m->host_id, hint->host_id) || repli_is_self(repl, m->host_id);
        for (unsigned j = 0; j < hint->tried_count; j++)
            tried |= base_uuid_equal(m->host_id, hint->tried[j]);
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
    (void)reply;
    if (rc == BASE_OK)
        forwarded_end(repl, hint, rc);
    else
        forwarded_send(repl, hint, rc);
}

/* Sends the hint to the next member. If none is left, ends forwarding with `rc`, the result of the
 * previous attempt. */
static void forwarded_send(struct repl *repl, struct repli_forwarded_hint *hint, int rc)
{
    int endpoint = hint->tried_count < FORWARD_TRIES_MAX ? find_forward_target(repl, hint) : -1;
    if (endpoint < 0) {
        forwarded_end(repl, hint, rc);
        return;
    }
    hint->tried[hint->tried_count++] = repl->ring->members[endpoint].host_id;
    hint->call.done = forwarded_call_done;
    /* All attempts together fit in one write timeout. */
    repli_call_start(repl, &hint->call, repli_member_peer(repl, (size_t)endpoint), REPL_LANE_POINT,
                     hint->verb, base_buf_view(&hint->body),
                     repl->config.write_timeout_ns / FORWARD_TRIES_MAX);
}

static int forward_hint(struct repl *repl, struct base_uuid host_id, int64_t deferred_us,
                        struct base_slice mutations, size_t mutation_count,
                        void (*done)(struct repl *repl, void *ctx, int rc), void *ctx)
{
    struct repli_forwarded_hint *hint = calloc(1, sizeof *hint);
    if (!hint)
        return BASE_E_NOMEM;
    base_buf_init(&hint->body, SIZE_MAX);
    LIST_INSERT_HEAD(&repl->hints->forwarded, hint, link);
    hint->host_id = host_id;
    hint->mutation_count = mutation_count;
    hint->deferred_us = deferred_us;
    const bool is_dated = deferred_us != 0;
    hint->verb = is_dated ? REPL_VERB_HINT_DATED : REPL_VERB_HINT;
    int rc = is_dated ? base_buf_put_le64(&hint->body, (uint64_t)deferred_us) : BASE_OK;
    if (rc == BASE_OK)
        rc = base_buf_put(&hint->body, host_id.b, 16);
    if (rc == BASE_OK)
        rc = base_buf_put_slice(&hint->body, mutations);
    if (rc != BASE_OK) {
        forwarded_free(hint);
        return rc;
    }
    hint->mutations = base_slice(hint->body.data + hint->body.len - mutations.len, mutations.len);
    hint->done = done;
    hint->ctx = ctx;
    forwarded_send(repl, hint, BASE_E_UNAVAILABLE);
    return BASE_OK;
}

/* Records `epoch` in the mutations and stores them as a hint. A coordinator-only or leaving node
 * forwards the hint instead. All results go to `done`. */
static void store_or_forward_hint(struct repl *repl, struct base_uuid host_id, uint64_t epoch,
                                  int64_t deferred_us, struct base_slice mutations,
                                  size_t mutation_count, enum on_refusal on_refusal,
                                  void (*done)(struct repl *repl, void *ctx, int rc), void *ctx)
{
    struct base_buf stamped;
    base_buf_init(&stamped, SIZE_MAX);
    int rc =
        repl->closing ? BASE_E_CLOSED : model_mutations_put_with_epoch(&stamped, mutations, epoch);
    mutations = base_buf_view(&stamped);
    if (rc == BASE_OK)
        rc = repli_is_coordinator_only(repl) || repli_is_leaving(repl)
                 ? forward_hint(repl, host_id, deferred_us, mutations, mutation_count, done, ctx)
                 : put_start(repl, host_id, deferred_us, mutations, mutation_count, on_refusal,
                             done, ctx);
    base_buf_fini(&stamped);
    if (rc != BASE_OK && done)
        done(repl, ctx, rc);
}

void repli_hint_put_dated(struct repl *repl, struct base_uuid host_id, uint64_t epoch,
                          int64_t deferred_us, struct base_slice mutations, size_t mutation_count,
                          void (*done)(struct repl *repl, void *ctx, int rc), void *ctx)
{
    store_or_forward_hint(repl, host_id, epoch, deferred_us, mutations, mutation_count,
                          ON_REFUSAL_FORWARD, done, ctx);
}

void repli_hint_put(struct repl *repl, struct base_uuid host_id, uint64_t epoch,
                    struct base_slice mutations, size_t mutation_count,
                    void (*done)(struct repl *repl, void *ctx, int rc), void *ctx)
{
    repli_hint_put_dated(repl, host_id, epoch, 0, mutations, mutation_count, done, ctx);
}

/* A HINT request, in which another node forwards a hint for this node to store. */

struct hint_request {
    struct repl_inbound *in;
    size_t admitted;
};

static void hint_request_done(struct repl *repl, void *ctx, int rc)
{
    struct hint_request *hint_request = ctx;
    if (rc == BASE_OK)
        repli_reply(repl, hint_request->in, (struct base_slice){0});
    else
        repli_reply_failure(repl, hint_request->in, rc, (struct base_slice){0},
                            "cannot store the hint");
    repli_release_admission(repl, hint_request->admitted);
    free(hint_request);
}

static void store_forwarded_hint(struct repl *repl, struct repl_inbound *in,
                                 struct base_uuid host_id, int64_t deferred_us,
                                 struct base_slice mutations)
{
    size_t count, cost = in->message.body.len + REPLI_WRITE_OP_COST;
    int member = ring_member_find(repl->ring, host_id);
    struct hint_request *hint_request = NULL;
    const char *text = NULL;
    int rc = BASE_OK;
    if (!repli_mutations_check(mutations, &count)) {
        rc = BASE_E_CORRUPT;
        text = "the hint contains malformed mutations";
    } else if (member < 0) {
        rc = BASE_E_NOTFOUND;
        text = "the hint's target host is not a member";
    } else if (!repli_hints_allowed(repl, (size_t)member)) {
        rc = BASE_E_LIMIT;
        text = "cannot store a hint for this host: hinted handoff is disabled, the host has been "
               "down too long, or hint storage is full";
        repl->stats.hints_refused++;
    } else if (!repli_admit(repl, cost)) {
        rc = BASE_E_OVERLOADED;
        text = "too many requests are in flight on this node";
    } else if (!(hint_request = malloc(sizeof *hint_request))) {
        rc = BASE_E_NOMEM;
        text = "out of memory";
        repli_release_admission(repl, cost);
    }
    if (rc != BASE_OK) {
        repli_reply_failure(repl, in, rc, (struct base_slice){0}, text);
        return;
    }
    *hint_request = (struct hint_request){in, cost};
    /* Do not forward the hint again if the local store rejects it. The sender tries other members
     * itself, and members with full disks could otherwise pass the hint around in a circle. */
    store_or_forward_hint(repl, host_id, in->message.epoch, deferred_us, mutations, count,
                          ON_REFUSAL_FAIL, hint_request_done, hint_request);
}

static void hints_handle(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader reader = base_reader(in->message.body);
    struct base_slice id;
    struct base_uuid host_id;
    struct base_err err = {0};
    int rc = repli_write_check_allowed(repl, false, &err);
    if (rc != BASE_OK) {
        repli_reply_failure(repl, in, rc, (struct base_slice){0}, err.text);
        return;
    }
    uint64_t deferred_us = 0;
    if ((in->message.verb == REPL_VERB_HINT_DATED && !base_get_u64le(&reader, &deferred_us)) ||
        !base_get_raw(&reader, 16, &id)) {
        repli_reply_failure(repl, in, BASE_E_CORRUPT, (struct base_slice){0},
                            "the message is too short");
        return;
    }
    memcpy(host_id.b, id.data, 16);
    struct base_slice mutations = {reader.p, base_reader_left(&reader)};
    if (repli_is_self(repl, host_id)) /* the sender considers this node down; apply it directly */
        repli_replica_write(repl, in, mutations);
    else
        store_forwarded_hint(repl, in, host_id, (int64_t)deferred_us, mutations);
}

/* Counting stored hints: those of all hosts at startup, and those of one host when some must have
 * expired. */

struct host_total {
    struct base_uuid host_id;
    uint64_t count, bytes;
    int64_t expiry_s;
};
struct count_op {
    struct repl_store_op store_op;
    struct repl *repl;
    struct repli_hint_host *host; /* NULL for all hosts */
    uint64_t count_before, bytes_before;
    struct model_read cmd;
    struct model_range range;
    uint8_t hi[REPLI_HINT_CKEY_LEN];
    struct host_total *hosts;
    size_t host_count, host_cap;
};

/* Adds a zeroed total for the host whose partition key is `pkey`. Sets *out to it, or to NULL if
 * the key is invalid. */
static int add_host_total(struct count_op *c, struct base_slice pkey, struct host_total **out)
{
    struct base_buf id;
    base_buf_init(&id, 64);
    int rc = model_pkey_decode(pkey, &id, NULL);
    *out = NULL;
    if (rc == BASE_OK && id.len == 16)
        rc = base_array_reserve((void **)&c->hosts, &c->host_cap, c->host_count + 1,
                                sizeof *c->hosts);
    if (rc == BASE_OK && id.len == 16) {
        *out = &c->hosts[c->host_count++];
        **out = (struct host_total){.expiry_s = INT64_MAX};
        memcpy((*out)->host_id.b, id.data, 16);
    }
    base_buf_fini(&id);
    return rc == BASE_E_CORRUPT || rc == BASE_E_LIMIT ? BASE_OK : rc; /* skip an invalid key */
}

/* Counts the live hints of each host. May block; uses only the operation's own memory. */
static int count_rows(struct repl_store_op *op, struct model_source *source, struct base_err *err)
{
    struct count_op *c = BASE_CONTAINER(op, struct count_op, store_op);
    for (;;) {
        struct model_partition partition;
        struct host_total *host_total;
        int rc = source->ops->partition(source, &partition, err);
        if (rc != BASE_OK || partition.pkey.len == 0)
            return rc;
        rc = add_host_total(c, partition.pkey, &host_total);
        if (rc != BASE_OK)
            return base_err_set(err, rc, "hints: out of memory");
        for (struct model_item item; host_total;) {
            struct base_slice value;
            rc = source->ops->next(source, &item, err);
            if (rc != BASE_OK)
                return rc;
            if (item.kind == MODEL_ITEM_END)
                break;
            struct model_row_stats stats = MODEL_ROW_STATS_INIT;
            if (item.kind != MODEL_ITEM_ROW ||
                !repli_internal_row_get(item.row, c->cmd.now_s, &value) ||
                !model_row_stats(item.row, &stats))
                continue;
            host_total->count++;
            host_total->bytes += repli_hint_cost(value.len);
            if (stats.local_s_min < host_total->expiry_s)
                host_total->expiry_s = stats.local_s_min;
        }
    }
}

/* Applies the result of a count to the hosts' totals and starts delivery. Retries a failed count of
 * all hosts later. Frees `c`. */
static void count_end(struct repl *repl, struct count_op *c)
{
    struct repli_hint_host *host = c->host;
    int rc = c->store_op.rc;
    if (rc == BASE_OK && host) {
        const struct host_total *host_total =
            c->host_count ? &c->hosts[0] : &(struct host_total){.expiry_s = INT64_MAX};
        repli_hint_subtract(repl, host, c->count_before, c->bytes_before);
        add_to_host_totals(repl, host, host_total->count, host_total->bytes, host_total->expiry_s);
        host->needs_count = false;
    }
    for (size_t i = 0; rc == BASE_OK && !host && i < c->host_count; i++) {
        struct repli_hint_host *found = get_or_create_host(repl, c->hosts[i].host_id);
        if (!found) {
            rc = BASE_E_NOMEM;
            /* This is a rescan after corruption. Hints may have been stored or delivered while it
             * ran,
         * so its totals are not used. The host is recounted separately once it is idle. */
        } else if (repl->hints->scanned && !repl->closing) {
            found->needs_count = true;
            repli_timer_arm_after(repl, &repl->hints->expiry_timer, 0);
        } else if (c->hosts[i].count) {
            add_to_host_totals(repl, found, c->hosts[i].count, c->hosts[i].bytes,
                               c->hosts[i].expiry_s);
        }
    }
    if (host) {
        host->counting = false;
        repli_hint_dispatch_soon(repl, host, DISPATCH_DELAY_NS);
    }
    if (!host && rc == BASE_OK) {
        repl->hints->scanned = true;
        repli_hint_dispatch_all(repl);
    } else if (!host && !repl->closing) {
        base_logf(repl->ports.log, BASE_LOG_WARN, "hints: cannot count stored hints: %s",
                  c->store_op.err.text);
        repli_timer_arm_after(repl, &repl->hints->scan_timer, SCAN_RETRY_NS);
    }
    free(c->hosts);
    free(c);
}

static void count_done(struct repl_store_op *op)
{
    struct count_op *c = BASE_CONTAINER(op, struct count_op, store_op);
    count_end(c->repl, c);
}

/* Starts counting the stored hints of `host`, or of all hosts if it is NULL. */
static void count_start(struct repl *repl, struct repli_hint_host *host)
{
    struct count_op *c = calloc(1, sizeof *c);
    if (!c) {
        if (!host)
            repli_timer_arm_after(repl, &repl->hints->scan_timer, SCAN_RETRY_NS);
        return;
    }
    c->repl = repl;
    c->host = host;
    repli_hint_ckey(c->hi, repli_take_sequence(repl), MODEL_KEY_BEFORE);
    c->range.hi = base_slice(c->hi, sizeof c->hi);
    c->cmd = MODEL_READ_INIT;
    c->cmd.table_id = repl_hints_table_id;
    c->cmd.epoch = repl_epoch(repl);
    c->cmd.now_s = repli_now_s(repl);
    c->cmd.slices = (struct model_slices){&c->range, 1};
    if (host) {
        BASE_ASSERT(!host->puts && !host->pass && !host->counting);
        host->counting = true;
        c->cmd.pkey = base_slice(host->pkey, host->pkey_len);
        c->count_before = host->count;
        c->bytes_before = host->bytes;
    }
    c->store_op.kind = REPL_STORE_READ;
    c->store_op.cmd = &c->cmd;
    c->store_op.consume = count_rows;
    c->store_op.done = count_done;
    if (repli_store_submit(repl, &c->store_op) == REPL_DONE)
        count_end(repl, c);
}

static void recount_all_hints(struct repl *repl, struct repli_timer *timer)
{
    (void)timer;
    count_start(repl, NULL);
}

/* Recounts the hints of hosts whose oldest hint has expired or whose count is unreliable. Hints for
 * a host that stays down expire silently in the store, and only a recount releases their share of
 * hints_size_max. */
static void recount_expired_hints(struct repl *repl, struct repli_timer *timer)
{
    int64_t now_s = repli_now_s(repl);
    bool any = false;
    for (struct repli_hint_host *host = repl->hints->hosts; host; host = host->next) {
        const bool is_due = host->needs_count || (host->count > 0 && host->expiry_s <= now_s);
        any |= host->count > 0 || host->needs_count;
        if (is_due && !host->puts && !host->pass && !host->counting && repl->hints->scanned)
            count_start(repl, host);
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
    return BASE_OK;
}

static void hints_start(struct repl *repl)
{
    if (repli_is_coordinator_only(repl))
        return;
    repl->hints->placement_epoch = repl->ring->placement_epoch;
    repl->hints->placement_changed_us = repl->ring->placement_epoch ? repli_take_sequence(repl) : 0;
    count_start(repl, NULL);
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
    for (struct repli_forwarded_hint *hint; (hint = LIST_FIRST(&hints->forwarded));) {
        repli_call_cancel(repl, &hint->call);
        forwarded_free(hint);
    }
    for (struct repli_hint_host *host = hints->hosts, *next; host; host = next) {
        next = host->next;
        repli_timer_disarm(repl, &host->timer);
        repli_hint_pass_close(repl, host);
        BASE_ASSERT(!host->puts);
        free(host);
    }
    base_hash_fini(&hints->hosts_by_id);
    free(hints);
    repl->hints = NULL;
}

void repli_hints_get(const struct repl *repl, struct base_uuid host_id, uint64_t *bytes,
                     uint64_t *count)
{
    const struct repli_hint_host *host = repli_hint_host_find(repl, host_id);
    *bytes = host ? host->bytes : 0;
    *count = host ? host->count : 0;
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
};
