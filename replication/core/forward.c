/* Forwarding of requests within another data centre (forward.h).
 *
 * Invariants:
 *  1. A member handles a forwarded request only after the caller's own message has arrived. The
 *     sender, epoch and deadline of the request are those of that message.
 *  2. A FORWARD_AWAIT and its body may arrive in either order. The first one waits for the other,
 *     under a timer and within the limit on bytes in flight.
 *  3. A reply with the verb FORWARD_AWAIT means that the request was not handled. */
#include "replication/core/forward.h"

#include <stdlib.h>

#include "base/clock.h"
#include "replication/core/delta.h"
#include "replication/core/pieces.h"
#include "replication/replication.h"
#include "ring/members.h"

#define BODY_LEN_MIN 128u /* a shorter body costs less than the further messages */
#define LARGE_LEN_MIN 32768u
#define HEADER_LEN_MAX 512u
#define KEY_LEN 28u /* the caller's host ID and generation, and the id of its request */
#define HALF_COST 256u
/* A member waits this long for a body. That covers a retransmission, and a link of 250 kB/s. */
#define WAIT_NS UINT64_C(250000000)
#define WAIT_NS_PER_BYTE UINT64_C(4000)

/* The half of a request that has arrived first: the FORWARD_AWAIT in `in`, or else the body. */
struct half {
    struct base_hash_entry by_key;
    uint8_t key[KEY_LEN];
    struct repl_inbound *in;
    struct base_buf body; /* a shared buffer */
    size_t admitted;
    struct repli_timer timer;
};

static bool is_forwardable(unsigned verb)
{
    return verb == REPL_VERB_WRITE || verb == REPL_VERB_WRITE_BATCH ||
           verb == REPL_VERB_WRITE_OWED || verb == REPL_VERB_PAXOS_ACCEPT ||
           verb == REPL_VERB_PAXOS_CHAIN;
}

/* The caller. */

static struct repli_peer get_peer(const struct ring_member *member)
{
    return (struct repli_peer){member->host_id, member->address};
}

static void start_directly(struct repl *repl, const struct repli_fanout *fanout,
                           struct repli_fanout_call to)
{
    repli_call_start(repl, to.call, get_peer(to.member), REPL_LANE_POINT, fanout->verb,
                     fanout->body, fanout->timeout_ns);
}

/* Starts a call whose first message has the verb `as` and the body `message`. */
static void start_as(struct repl *repl, const struct repli_fanout *fanout,
                     struct repli_fanout_call to, enum repl_verb as, struct base_slice message)
{
    repli_call_start_wrapped(repl, to.call, get_peer(to.member), fanout->verb, fanout->body,
                             fanout->timeout_ns, as, message);
}

/* Returns how long a member is to wait for the body. The caller must have time left to send it, but
 * a large body that nobody waits for is not sent again, because its link is probably saturated. */
static uint64_t get_wait_ns(const struct repli_fanout *fanout, bool is_delta, bool has_pieces)
{
    const uint64_t wait_ns = WAIT_NS + fanout->body.len * WAIT_NS_PER_BYTE;
    if (has_pieces) /* The caller renews the wait while they arrive. */
        return fanout->timeout_ns / (fanout->is_background ? 2 : 3);
    if (fanout->is_paced)
        return fanout->timeout_ns / 2;
    if (fanout->is_background && !is_delta && fanout->body.len >= LARGE_LEN_MIN)
        return fanout->timeout_ns;
    return wait_ns < fanout->timeout_ns / 3 ? wait_ns : fanout->timeout_ns / 3;
}

/* Returns the index of the relay in the group. The members usually take turns, which spreads the
 * bytes over their connections. A delta must follow its bases on one connection. */
static size_t choose_relay(struct repl *repl, const struct repli_bases *bases,
                           const struct repli_fanout_call *group, size_t count)
{
    if (!bases)
        return count > 1 ? (size_t)(base_random_u64(repl->ports.random) % count) : 0;

    size_t relay = count - 1;
    while (relay > 0 && !base_uuid_equal(group[relay].member->host_id, bases->relay))
        relay--;
    return relay;
}

/* Starts `count` calls to the members of one data centre. */
static void start_group(struct repl *repl, const struct repli_fanout *fanout,
                        const struct repli_fanout_call *group, size_t count)
{
    const struct repli_bases *bases = repli_delta_find(repl, fanout->verb, fanout->body);
    const size_t relay = choose_relay(repl, bases, group, count);
    struct base_buf message, delta;

    base_buf_init(&delta, SIZE_MAX);
    const int delta_rc =
        fanout->is_accepted ? repli_delta_encode_accepted(fanout->body, &delta)
        : bases ? repli_delta_encode(bases, group[relay].member->host_id, fanout->body, &delta)
                : BASE_E_NOTFOUND;
    const bool is_delta = delta_rc == BASE_OK && delta.len < fanout->body.len;

    base_buf_init(&message, SIZE_MAX);
    if ((count == 1 && !is_delta) ||
        base_buf_reserve(&message, HEADER_LEN_MAX + fanout->body.len) != BASE_OK) {
        for (size_t i = 0; i < count; i++)
            start_directly(repl, fanout, group[i]);
        base_buf_fini(&delta);
        return;
    }

    const bool has_pieces = !is_delta && repli_needs_pieces(repl, group[relay].member->host_id,
                                                            REPL_VERB_FORWARD, fanout->body);
    uint8_t await[1 + BASE_VARINT_LEN_MAX] = {(uint8_t)fanout->verb};
    const size_t await_len =
        (size_t)(base_put_varint(await + 1, get_wait_ns(fanout, is_delta, has_pieces) / 1000000) -
                 await);
    base_buf_add_u8(&message, (uint8_t)fanout->verb);
    base_buf_add_u8(&message, (uint8_t)(count - 1));
    for (size_t i = 0; i < count; i++) {
        if (i == relay)
            continue;
        start_as(repl, fanout, group[i], REPL_VERB_FORWARD_AWAIT, base_slice(await, await_len));
        group[i].call->relay = group[relay].call;
        base_buf_add(&message, group[i].call->to.bytes, sizeof group[i].call->to.bytes);
        base_buf_add_varint(&message, group[i].call->id);
    }

    base_buf_add_slice(&message, is_delta ? base_buf_view(&delta) : fanout->body);
    start_as(repl, fanout, group[relay], is_delta ? REPL_VERB_FORWARD_DELTA : REPL_VERB_FORWARD,
             base_buf_view(&message));
    base_buf_fini(&message);
    base_buf_fini(&delta);
}

void repli_fanout_flush(struct repl *repl, struct repli_fanout *fanout)
{
    while (fanout->count > 0) {
        const struct base_slice dc = fanout->calls[0].member->dc;
        struct repli_fanout_call group[BASE_COUNT(fanout->calls)];
        size_t count = 0, kept = 0;

        for (size_t i = 0; i < fanout->count; i++)
            if (base_slice_equal(fanout->calls[i].member->dc, dc))
                group[count++] = fanout->calls[i];
            else
                fanout->calls[kept++] = fanout->calls[i];
        fanout->count = kept;
        start_group(repl, fanout, group, count);
    }
}

void repli_fanout_add(struct repl *repl, struct repli_fanout *fanout, struct repli_call *call,
                      const struct ring_member *member)
{
    const struct repli_fanout_call to = {call, member};
    const size_t len = fanout->body.len;

    if (!call->bytes || !is_forwardable(fanout->verb) || len < BODY_LEN_MIN ||
        len + HEADER_LEN_MAX > repl->config.message_size_max ||
        !repl_has_feature(repl, REPL_FEATURE_FORWARDING)) {
        start_directly(repl, fanout, to);
    } else if (repli_is_remote(repl, member)) {
        if (fanout->count == BASE_COUNT(fanout->calls))
            repli_fanout_flush(repl, fanout);
        fanout->calls[fanout->count++] = to;
    } else if (fanout->is_accepted) {
        start_group(repl, fanout, &to, 1);
    } else {
        start_directly(repl, fanout, to);
    }
}

/* The members. */

static void put_key(uint8_t key[KEY_LEN], const struct base_message *request, uint64_t id)
{
    base_put_le64(key, id);
    base_put_le32(key + 8, request->generation);
    memcpy(key + 12, request->sender.bytes, sizeof request->sender.bytes);
}

static void ask_for_body(struct repl *repl, struct repl_inbound *in)
{
    repli_reply_as(repl, in, REPL_VERB_FORWARD_AWAIT, 0, (struct base_slice){0});
}

/* Replaces a delta by its body, which `in` then owns. Returns false if that is impossible. */
static bool restore_body(struct repl *repl, struct repl_inbound *in, struct base_slice *body)
{
    struct base_buf restored;
    base_buf_init_shared(&restored, SIZE_MAX / 2);
    const bool is_restored = repli_delta_decode(repl, *body, &restored);
    if (is_restored) {
        *body = base_buf_view(&restored);
        in->message.shared = in->forwarded = base_buf_share(&restored);
    }
    base_buf_fini(&restored);
    return is_restored;
}

/* Passes the body of a FORWARD to the other members, and handles it. */
static void handle_forward(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader reader = base_reader(in->message.body);
    struct base_uuid host_id;
    uint64_t id;
    uint8_t verb, count;

    bool is_valid =
        base_get_u8(&reader, &verb) && base_get_u8(&reader, &count) && is_forwardable(verb);
    struct base_reader targets = reader;
    for (unsigned i = 0; is_valid && i < count; i++)
        is_valid = base_get_uuid(&reader, &host_id) && base_get_varint(&reader, &id);
    if (!is_valid) {
        repli_refuse(repl, in, BASE_E_CORRUPT, "the FORWARD request is malformed");
        return;
    }

    struct base_slice body = base_slice(reader.next, base_reader_left(&reader));
    if (in->message.verb == REPL_VERB_FORWARD_DELTA && !restore_body(repl, in, &body)) {
        ask_for_body(repl, in);
        return;
    }

    /* A member that gets no body, for whatever reason, asks the caller for it. */
    const uint8_t no_key[KEY_LEN] = {0};
    struct base_buf message;
    base_buf_init(&message, SIZE_MAX);
    base_buf_add(&message, no_key, KEY_LEN);
    base_buf_add_slice(&message, body);
    count = base_buf_end(&message) == BASE_OK ? count : 0;
    while (count-- > 0 && base_get_uuid(&targets, &host_id) && base_get_varint(&targets, &id)) {
        const int member = ring_member_find(repl->ring, host_id);
        put_key(message.data, &in->message, id);
        if (member >= 0)
            repli_send_one_way(repl, repli_member_peer(repl, (size_t)member), REPL_LANE_POINT,
                               REPL_VERB_FORWARD_BODY, base_buf_view(&message));
    }
    base_buf_fini(&message);

    in->message.verb = verb;
    in->message.body = body;
    repl->on_request(repl, in);
}

static void half_free(struct repl *repl, struct half *half)
{
    base_hash_remove(&repl->forward_halves, &half->by_key);
    repli_timer_disarm(repl, &half->timer);
    repli_release_admission(repl, half->admitted);
    base_buf_fini(&half->body);
    free(half);
}

static void on_half_expired(struct repl *repl, struct repli_timer *timer)
{
    struct half *half = BASE_CONTAINER(timer, struct half, timer);
    if (half->in)
        ask_for_body(repl, half->in);
    half_free(repl, half);
}

/* Returns the half with this key, which is created if necessary. A new one holds `len` bytes
 * for `wait_ns`. Returns NULL if the node is overloaded. */
static struct half *find_or_add_half(struct repl *repl, const uint8_t key[KEY_LEN], size_t len,
                                     uint64_t wait_ns)
{
    const uint64_t hash = base_get_le64(key) ^ base_get_le64(key + 12);
    BASE_HASH_FOREACH_MATCH (struct half, half, &repl->forward_halves, hash, by_key)
        if (memcmp(half->key, key, KEY_LEN) == 0)
            return half;

    struct half *half = calloc(1, sizeof *half);
    if (!half || !repli_admit(repl, len + HALF_COST)) {
        free(half);
        return NULL;
    }

    half->admitted = len + HALF_COST;
    memcpy(half->key, key, KEY_LEN);
    base_buf_init_shared(&half->body, SIZE_MAX / 2);
    base_hash_insert(&repl->forward_halves, &half->by_key, hash);
    repli_timer_start(repl, &half->timer, on_half_expired, wait_ns);
    return half;
}

/* Handles the request if both of its halves have arrived. */
static void join_halves(struct repl *repl, struct half *half)
{
    struct repl_inbound *in = half->in;
    if (!in || half->body.len == 0)
        return;

    in->message.verb = in->message.body.data[0];
    in->message.body = base_buf_view(&half->body);
    in->message.shared = in->forwarded = base_buf_share(&half->body);
    half_free(repl, half);
    repl->on_request(repl, in);
}

static void handle_await(struct repl *repl, struct repl_inbound *in)
{
    struct base_reader reader = base_reader(in->message.body);
    uint8_t verb, key[KEY_LEN];
    uint64_t wait_ms;

    if (!base_get_u8(&reader, &verb) || !base_get_varint(&reader, &wait_ms) ||
        !is_forwardable(verb) || wait_ms > UINT32_MAX) {
        repli_refuse(repl, in, BASE_E_CORRUPT, "the FORWARD_AWAIT request is malformed");
        return;
    }

    put_key(key, &in->message, in->message.id);
    const uint64_t wait_ns = wait_ms * 1000000, left_ns = in->deadline_ns - repli_now(repl);
    struct half *half = find_or_add_half(repl, key, 0, wait_ns < left_ns ? wait_ns : left_ns);
    if (!half) {
        repli_refuse(repl, in, BASE_E_OVERLOADED, "too many requests are in flight on this node");
        return;
    }
    if (half->in) {
        repli_drop(repl, in); /* a duplicate, whose original gets the reply */
        return;
    }

    half->in = in;
    join_halves(repl, half);
}

static void handle_body(struct repl *repl, struct repl_inbound *in)
{
    const struct base_slice message = in->message.body;
    const size_t len = message.len > KEY_LEN ? message.len - KEY_LEN : 0;
    struct half *half =
        len ? find_or_add_half(repl, message.data, len, WAIT_NS + len * WAIT_NS_PER_BYTE) : NULL;

    const bool is_added = half && half->body.len == 0 &&
                          base_buf_put(&half->body, message.data + KEY_LEN, len) == BASE_OK;
    repli_drop(repl, in);
    if (is_added)
        join_halves(repl, half);
}

static void forward_handle(struct repl *repl, struct repl_inbound *in)
{
    if (in->message.verb == REPL_VERB_FORWARD || in->message.verb == REPL_VERB_FORWARD_DELTA)
        handle_forward(repl, in);
    else if (in->message.verb == REPL_VERB_FORWARD_AWAIT)
        handle_await(repl, in);
    else
        handle_body(repl, in);
}

static void forward_close(struct repl *repl)
{
    BASE_HASH_FOREACH (struct half, half, &repl->forward_halves, by_key)
        on_half_expired(repl, &half->timer);
    base_hash_fini(&repl->forward_halves);
    repli_delta_close(repl);
}

const struct repli_subsystem repli_forward_subsystem = {
    .close = forward_close,
    .handle = forward_handle,
};
