/* The responder's side of messages that travel in pieces (pieces.h). It assembles requests, and
 * holds replies until they have been pulled.
 *
 * Invariants:
 *  1. A transfer belongs to one generation of one peer. It is either part of a request that is
 *     being handled, or has a timer that discards it when the peer has stopped waiting.
 *  2. A piece may be lost, late or duplicated. A request is handled only when it is complete.
 *     Stripes are appended in order, so the reply to one acknowledges all before it.
 *  3. A failure after which the request may have been executed is reported as TIMEOUT.
 *  4. A request that was refused or abandoned is "kept" for a while. It is never handled again, and
 *     only supplies the offer for a retry. */
#include "replication/core/pieces.h"

#include "replication/replication.h"
#include "ring/members.h"

#include <stdlib.h>

#define PIECES_PER_MESSAGE 8 /* small pieces delay the other messages of a lane less */
#define PIECE_BYTES_MIN 4096
#define STRIPES_MAX 6                   /* of one piece; a lane has eight connections */
#define LONG_TRIP_NS UINT64_C(40000000) /* the least round trip of a "long" link */
#define TRANSFERS_MAX 256               /* together they hold at most REPLI_BODY_SIZE_MAX bytes */
/* A link that was idle for this long, plus four round trips, may have become slower or busier, as
 * TCP assumes too. It starts afresh, unless it is long and has reached IDLE_PACE_BYTES. */
#define LINK_IDLE_NS UINT64_C(500000000)
#define IDLE_PACE_BYTES ((size_t)256 << 10)
#define KEEP_NS UINT64_C(70000000000) /* longer than the backoff of hints */
#define KEPT_MAX 64u                  /* together they hold at most two of the largest messages */
#define MATCH_BYTES 256u              /* of a first piece, by which a retry is recognized */

struct repli_transfer {
    struct repli_transfer *next;
    struct base_uuid peer;
    uint32_t generation;
    uint8_t verb; /* as in struct repli_piece */
    bool is_promise, is_kept;
    uint64_t number;
    struct repli_assembly data;
    uint64_t sent_ns, sent_len; /* of the latest piece of a reply */
    struct repli_timer timer;
    struct repl_inbound *early; /* a list of the stripes that have overtaken another */
    /* The last piece of a complete request, and the message with which it arrived. */
    struct repl_inbound *in;
    struct base_message last;
};

/* The size of pieces. */

/* Returns the timeout for which the pace is chosen. */
static double get_timeout_ns(const struct repl *repl)
{
    return fmin((double)repl->config.conditional_timeout_ns, (double)repl->config.write_timeout_ns);
}

/* A link is idle between two pieces, so each should take four round trips. It may take half of the
 * timeout, so that it survives when another transfer joins it. A burst of requests gets less,
 * because small requests queue behind it. */
void repli_pace_observe(const struct repl *repl, struct repli_pace *pace, size_t bytes,
                        uint64_t took_ns, enum repli_sample sample)
{
    pace->fastest_ns = took_ns < pace->fastest_ns ? took_ns : pace->fastest_ns;
    const bool is_burst = sample == REPLI_SAMPLE_BURST;
    const double took = (double)took_ns + 1, trip = (double)pace->fastest_ns;
    const double longest = get_timeout_ns(repl) / (is_burst ? 3 : 2);
    const double target = fmin(longest, fmax(get_timeout_ns(repl) / 14, (is_burst ? 3 : 4) * trip));

    /* A burst may pass faster than the link's rate, so the growth is limited. TCP needs further
     * round trips while its own window grows, so a piece is allowed two, and a small excess. */
    const double delay = fmin(is_burst ? trip : 2 * trip, 0.8 * took);
    const double factor =
        took < target ? fmin(4, (target - delay) / (took - delay)) : target / took;
    const double fitting = fmin((double)bytes * factor, REPLI_BODY_SIZE_MAX);
    if (took < target ? fitting > (double)pace->bytes
                      : took > 1.5 * (sample == REPLI_SAMPLE_WORK ? longest : target) + delay / 2)
        pace->bytes = (size_t)fmax(fitting, PIECE_BYTES_MIN);
}

struct repli_link *repli_link_find(struct repl *repl, struct base_uuid peer)
{
    struct repli_link *link = repl->links, *oldest = link, *end = link + BASE_COUNT(repl->links);
    for (; link < end && !base_uuid_equal(link->host_id, peer); link++)
        oldest = link->observed_ns < oldest->observed_ns ? link : oldest;

    if (link == end)
        *(link = oldest) = (struct repli_link){peer, REPLI_PACE_INIT, repli_now(repl), 0};

    const uint64_t idle_ns = repli_now(repl) - link->observed_ns;
    if (!link->open_count && idle_ns > LINK_IDLE_NS &&
        (idle_ns - LINK_IDLE_NS) / 4 > link->pace.fastest_ns)
        link->pace = link->pace.bytes < IDLE_PACE_BYTES || link->pace.fastest_ns < LONG_TRIP_NS
                         ? REPLI_PACE_INIT
                         : (struct repli_pace){IDLE_PACE_BYTES, link->pace.fastest_ns};
    return link;
}

/* The next piece may travel on a cold TCP connection, which needs further round trips. */
uint64_t repli_link_get_timeout_ns(struct repl *repl, struct base_uuid peer)
{
    const double trip_ns = (double)repli_link_find(repl, peer)->pace.fastest_ns;
    return (uint64_t)(get_timeout_ns(repl) + fmin(get_timeout_ns(repl), 4 * trip_ns));
}

void repli_link_observe(struct repl *repl, struct base_uuid peer, size_t bytes, uint64_t sent_ns,
                        bool includes_work)
{
    struct repli_link *link = repli_link_find(repl, peer);
    const size_t before = link->pace.bytes;
    link->observed_ns = repli_now(repl);

    /* A small piece that was alone measures the round trip again, because routes change. */
    if (bytes < 2 * PIECE_BYTES_MIN && link->open_count <= 1 && !includes_work)
        link->pace.fastest_ns = UINT64_MAX;
    repli_pace_observe(repl, &link->pace, bytes, repli_now(repl) - sent_ns,
                       includes_work ? REPLI_SAMPLE_WORK : REPLI_SAMPLE_PIECE);

    /* One of many transfers may have overtaken the others, so each adds only its share. */
    if (link->pace.bytes > before && link->open_count > 1)
        link->pace.bytes = before + (link->pace.bytes - before) / link->open_count;
}

/* Returns whether messages with this verb follow the pace of their link. The others are pages,
 * whose senders choose their sizes, or belong to a leader's short leases. */
static bool is_paced(unsigned verb)
{
    return verb == REPL_VERB_WRITE || verb == REPL_VERB_WRITE_BATCH || verb == REPL_VERB_BATCH ||
           verb == REPL_VERB_WRITE_OWED || verb == REPL_VERB_WRITE_CHECK ||
           verb == REPL_VERB_WRITE_IF || verb == REPL_VERB_FORWARD || verb == REPL_VERB_CUSTODY ||
           verb == REPL_VERB_HINTED || verb == REPL_VERB_REPAIR ||
           verb == REPL_VERB_PAXOS_PREPARE || verb == REPL_VERB_PAXOS_ACCEPT;
}

/* Returns whether this is a page that a large row has made much larger than usual.
 * The threshold is higher within a data centre, so that the largest pages of a scan stay whole. */
static bool has_large_row(const struct repl *repl, struct base_uuid peer, unsigned verb, size_t len)
{
    if ((verb != REPL_VERB_READ && verb != REPL_VERB_COPY) ||
        len <= repl->config.message_size_max / PIECES_PER_MESSAGE)
        return false;

    const int member = ring_member_find(repl->ring, peer);
    return len > repl->config.message_size_max / 4 ||
           (member >= 0 && repli_is_remote(repl, &repl->ring->members[member]));
}

/* All transfers to a peer share its pace equally, but each may always send a small piece. */
static size_t get_piece_size(struct repl *repl, struct base_uuid peer, size_t max)
{
    const struct repli_link *link = repli_link_find(repl, peer);
    const double room = fmax((double)(link->pace.bytes / (link->open_count + 1)), PIECE_BYTES_MIN);
    return (size_t)fmin(fmin(room, (double)max),
                        (double)(repl->config.message_size_max / PIECES_PER_MESSAGE));
}

bool repli_needs_pieces(struct repl *repl, struct base_uuid peer, unsigned verb,
                        struct base_slice body)
{
    if (body.len > repl->config.message_size_max)
        return verb >= REPL_VERB_WRITE && body.len <= REPLI_BODY_SIZE_MAX;
    return body.len > REPLI_SMALL_BYTES_MAX &&
           (is_paced(verb) || has_large_row(repl, peer, verb, body.len)) &&
           body.len > get_piece_size(repl, peer, SIZE_MAX);
}

struct base_slice repli_piece_cut(struct repl *repl, struct base_uuid peer, struct base_slice body,
                                  size_t offset)
{
    /* The first piece is small. It measures the round trip, and the receiver may have the rest.
     * That is not worth a round trip if a fast link needs only two pieces for the body. */
    const bool is_brief = body.len <= 4 * IDLE_PACE_BYTES &&
                          repli_link_find(repl, peer)->pace.bytes >= IDLE_PACE_BYTES;
    const size_t size = get_piece_size(repl, peer, offset || is_brief ? SIZE_MAX : PIECE_BYTES_MIN);
    BASE_ASSERT(offset < body.len && size > 0);

    /* A short remainder is not worth a round trip either. */
    const size_t left = body.len - offset;
    return base_slice(body.data + offset, left <= size + size / 2 ? left : size);
}

size_t repli_get_stripe_size(struct repl *repl, struct base_uuid peer, size_t piece_len)
{
    const size_t count = piece_len / REPLI_SMALL_BYTES_MAX;
    if (count < 2 || repli_link_find(repl, peer)->pace.fastest_ns < LONG_TRIP_NS ||
        !repl_has_feature(repl, REPL_FEATURE_SLOW_LINKS))
        return piece_len;
    return piece_len / (count < STRIPES_MAX ? count : STRIPES_MAX) + 1;
}

/* Offers. */

/* Returns the most bytes that another request holds of the `left` ones that may follow `piece`. A
 * retry may have a different header, so the bodies are aligned at their ends. */
static struct base_slice find_earlier_attempt(const struct repl *repl, struct base_slice piece,
                                              size_t left)
{
    struct base_slice held = {0};
    for (const struct repli_transfer *t = repl->transfers; t; t = t->next) {
        const struct base_buf *body = &t->data.body;
        if (!t->verb || piece.len < MATCH_BYTES || body->len_max < left + MATCH_BYTES)
            continue;

        const size_t at = body->len_max - left;
        if (body->len > at + held.len &&
            memcmp(body->data + at - MATCH_BYTES, piece.data + piece.len - MATCH_BYTES,
                   MATCH_BYTES) == 0)
            held = base_slice(body->data + at, body->len - at);
    }
    return held;
}

int repli_assembly_add(struct repl *repl, struct repli_assembly *a, const struct repli_piece *piece,
                       bool may_offer)
{
    if (piece->offset != a->body.len && piece->offset != a->body.len - a->offered)
        return BASE_E_STALE;

    /* Only these pieces travel alone. A stripe that happened to begin where an offer ends would be
     * taken for its confirmation. */
    may_offer &= piece->offset == 0 || a->offered;
    a->body.len = (size_t)piece->offset;
    a->offered = 0;
    BASE_TRY(base_buf_put_slice(&a->body, piece->bytes));

    const size_t left = a->body.len_max - a->body.len;
    if (!may_offer || left <= 1)
        return BASE_OK;

    struct base_slice held = repl->paxos_hooks->find_continuation(repl, piece->bytes);
    if (!held.len && piece->offset == 0)
        held = find_earlier_attempt(repl, piece->bytes, left);
    a->offered = held.len < left ? held.len : left - 1;
    base_put_le64(a->offer, a->offered);
    base_digest(held.data, a->offered, a->offer + 8);
    return base_buf_put(&a->body, held.data, a->offered);
}

size_t repli_skip_offered(struct base_slice body, size_t offset, struct base_slice offer)
{
    uint8_t digest[BASE_DIGEST_LEN];
    if (offer.len != 8 + sizeof digest || base_get_le64(offer.data) >= body.len - offset)
        return offset;

    const size_t len = (size_t)base_get_le64(offer.data);
    base_digest(body.data + offset, len, digest);
    return memcmp(digest, offer.data + 8, sizeof digest) == 0 ? offset + len : offset;
}

/* Encoding. */

int repli_piece_encode(const struct repli_piece *piece, struct base_buf *out)
{
    uint8_t head[1 + 3 * BASE_VARINT_LEN_MAX] = {piece->verb};
    uint8_t *end = base_put_varint(head + 1, piece->number);
    end = base_put_varint(base_put_varint(end, piece->total), piece->offset);
    base_buf_init(out, sizeof head + piece->bytes.len);
    BASE_TRY(base_buf_put(out, head, (size_t)(end - head)));
    return base_buf_put_slice(out, piece->bytes);
}

bool repli_piece_decode(struct base_slice body, struct repli_piece *out)
{
    struct base_reader in = base_reader(body);
    if (!base_get_u8(&in, &out->verb) || !base_get_varint(&in, &out->number) ||
        !base_get_varint(&in, &out->total) || !base_get_varint(&in, &out->offset))
        return false;
    out->bytes = base_slice(in.next, base_reader_left(&in));
    return out->total <= REPLI_BODY_SIZE_MAX && out->offset < out->total &&
           (!out->verb || out->bytes.len <= out->total - out->offset);
}

/* Transfers. */

static void drop_early_stripes(struct repl *repl, struct repli_transfer *t)
{
    for (struct repl_inbound *in; (in = t->early); repli_drop(repl, in))
        t->early = in->next;
}

static void transfer_free(struct repl *repl, struct repli_transfer *t)
{
    struct repli_transfer **at = &repl->transfers;
    while (*at != t)
        at = &(*at)->next;
    *at = t->next;
    drop_early_stripes(repl, t);
    repli_timer_disarm(repl, &t->timer);
    base_buf_fini(&t->data.body);
    free(t);
}

/* Keeps a request (invariant 4). The oldest ones beyond the limits are freed, which may include
 * `kept` itself. */
static void transfer_keep(struct repl *repl, struct repli_transfer *kept)
{
    kept->is_kept = true;
    kept->in = NULL;
    drop_early_stripes(repl, kept);
    repli_timer_arm_after(repl, &kept->timer, KEEP_NS);

    uint64_t count = 0, bytes = 0;
    for (struct repli_transfer *t = repl->transfers, *next; t; t = next) {
        next = t->next;
        if (t->is_kept && (++count > KEPT_MAX ||
                           (bytes += t->data.body.len_max) > 2 * repl->config.message_size_max))
            transfer_free(repl, t);
    }
}

static void on_abandoned(struct repl *repl, struct repli_timer *timer)
{
    struct repli_transfer *t = BASE_CONTAINER(timer, struct repli_transfer, timer);
    if (t->verb && !t->is_kept)
        transfer_keep(repl, t);
    else
        transfer_free(repl, t);
}

/* Keeps the transfer for as long as the sender of `in` waits for one reply. A PREPARE may wait for
 * much longer than its link needs, and the promises beyond a majority are never pulled. */
static void await_next_piece(struct repl *repl, struct repli_transfer *t,
                             const struct repl_inbound *in)
{
    const uint64_t ns = in->message.timeout_ms * UINT64_C(1000000);
    const uint64_t max_ns = t->is_promise ? repl->config.read_timeout_ns : UINT64_MAX;
    repli_timer_arm_after(repl, &t->timer, ns < max_ns ? ns : max_ns);
}

/* Adds an empty transfer for the body that `piece` describes. Returns NULL if the limits or the
 * memory are exhausted. */
static struct repli_transfer *transfer_new(struct repl *repl, const struct repl_inbound *in,
                                           const struct repli_piece *piece)
{
    uint64_t count = 0, bytes = piece->total;
    for (const struct repli_transfer *t = repl->transfers; t; t = t->next, count++)
        bytes += t->data.body.len_max;
    struct repli_transfer *t =
        count < TRANSFERS_MAX && bytes <= REPLI_BODY_SIZE_MAX ? malloc(sizeof *t) : NULL;
    if (!t)
        return NULL;
    *t = (struct repli_transfer){.next = repl->transfers,
                                 .peer = in->message.sender,
                                 .generation = in->message.generation,
                                 .verb = piece->verb,
                                 .is_promise = in->message.verb == REPL_VERB_PAXOS_PREPARE,
                                 .number = piece->number,
                                 .timer = {.fired = on_abandoned}};
    base_buf_init(&t->data.body, (size_t)piece->total);
    repl->transfers = t;
    return t;
}

static struct repli_transfer *find_transfer(const struct repl *repl, const struct repl_inbound *in,
                                            const struct repli_piece *piece)
{
    struct repli_transfer *t = repl->transfers;
    while (t && !(!t->is_kept && t->number == piece->number && t->verb == piece->verb &&
                  t->data.body.len_max == piece->total && t->generation == in->message.generation &&
                  base_uuid_equal(t->peer, in->message.sender)))
        t = t->next;
    return t;
}

void repli_pieces_close(struct repl *repl)
{
    while (repl->transfers) {
        BASE_ASSERT(!repl->transfers->in);
        transfer_free(repl, repl->transfers);
    }
}

bool repli_pieces_are_congested(const struct repl *repl)
{
    size_t total = 0, largest = 0;
    for (const struct repli_transfer *t = repl->transfers; t; t = t->next) {
        const size_t bytes = t->verb ? 0 : t->data.body.len;
        total += bytes;
        largest = bytes > largest ? bytes : largest;
    }
    return total - largest > repl->config.read_bytes_max;
}

static const char no_room_text[] = "too many large messages are in flight on this node";

/* Replies. */

/* Replies with the piece of the transfer that begins at `offset`. The last one ends it. */
static void reply_with_piece(struct repl *repl, struct repl_inbound *in, struct repli_transfer *t,
                             size_t offset)
{
    const struct repli_piece piece = {
        .number = t->number,
        .total = t->data.body.len,
        .offset = offset,
        .bytes = repli_piece_cut(repl, t->peer, base_buf_view(&t->data.body), offset)};
    t->sent_ns = repli_now(repl);
    t->sent_len = piece.bytes.len;

    struct base_buf body;
    const int rc = repli_piece_encode(&piece, &body);
    if (rc == BASE_OK && offset + piece.bytes.len < piece.total)
        await_next_piece(repl, t, in);
    else
        transfer_free(repl, t);
    if (rc == BASE_OK)
        repli_reply_as(repl, in, REPL_VERB_PIECE, 0, base_buf_view(&body));
    else
        repli_refuse(repl, in, BASE_E_TIMEOUT, no_room_text);
    base_buf_fini(&body);
}

void repli_pieces_reply(struct repl *repl, struct repl_inbound *in, struct base_slice body)
{
    struct repli_transfer *t =
        transfer_new(repl, in, &(struct repli_piece){.number = repl->next_id++, .total = body.len});
    if (t && base_buf_put_slice(&t->data.body, body) == BASE_OK) {
        reply_with_piece(repl, in, t, 0);
        return;
    }
    if (t)
        transfer_free(repl, t);
    if (body.len <= repl->config.message_size_max)
        repli_reply_as(repl, in, (enum repl_verb)in->message.verb, 0, body);
    else
        repli_refuse(repl, in, BASE_E_TIMEOUT, no_room_text);
}

/* Handles the request for a further piece, which also acknowledges the previous one. */
static void continue_reply(struct repl *repl, struct repl_inbound *in, struct repli_transfer *t,
                           const struct repli_piece *wanted)
{
    repli_link_observe(repl, t->peer, t->sent_len, t->sent_ns, false);
    reply_with_piece(
        repl, in, t,
        repli_skip_offered(base_buf_view(&t->data.body), (size_t)wanted->offset, wanted->bytes));
}

/* Requests. */

/* Appends the next piece of a request. Returns the same as repli_pieces_handle(). */
static struct repl_inbound *add_piece(struct repl *repl, struct repl_inbound *in,
                                      struct repli_transfer *t, const struct repli_piece *piece)
{
    struct repl_inbound *early = t->early;
    if (piece->offset > t->data.body.len) {
        size_t count = 0;
        for (; early; early = early->next)
            count++;
        if (count < STRIPES_MAX) {
            in->next = t->early;
            t->early = in;
            return NULL;
        }
    }

    const int rc = repli_assembly_add(repl, &t->data, piece, true);
    if (rc == BASE_E_STALE) {
        repli_drop(repl, in); /* a duplicate, whose original gets the reply */
        return NULL;
    }
    if (rc != BASE_OK) {
        transfer_free(repl, t);
        repli_refuse(repl, in, BASE_E_TIMEOUT, no_room_text);
        return NULL;
    }

    if (t->data.body.len < t->data.body.len_max) {
        await_next_piece(repl, t, in);
        repli_reply(repl, in, repli_assembly_get_offer(&t->data));

        /* The stripes that have waited get another turn, which may free `t`. */
        struct repl_inbound *complete = NULL;
        for (t->early = NULL; (in = early); complete = in ? in : complete) {
            early = in->next;
            in->next = NULL;
            in = repli_pieces_handle(repl, in);
        }
        return complete;
    }

    /* The request is complete, so `in` now stands for the whole message instead of its last
     * piece. */
    repli_timer_disarm(repl, &t->timer);
    t->in = in;
    t->last = in->message;
    in->message.verb = t->verb;
    in->message.body = base_buf_view(&t->data.body);
    in->message.shared = NULL;
    return in;
}

struct repl_inbound *repli_pieces_handle(struct repl *repl, struct repl_inbound *in)
{
    struct repli_piece piece;

    if (!repli_piece_decode(in->message.body, &piece) || (piece.verb && !piece.bytes.len)) {
        repli_refuse(repl, in, BASE_E_CORRUPT, "the PIECE request is malformed");
        return NULL;
    }

    struct repli_transfer *t = find_transfer(repl, in, &piece);
    const bool is_first = !t && piece.verb && piece.offset == 0;
    if (is_first)
        t = transfer_new(repl, in, &piece);

    if (!t && is_first)
        repli_refuse(repl, in, BASE_E_OVERLOADED, no_room_text);
    else if (!t)
        repli_refuse(repl, in, BASE_E_TIMEOUT, "the transfer of a large message has expired");
    else if (!piece.verb)
        continue_reply(repl, in, t, &piece);
    else
        return add_piece(repl, in, t, &piece);
    return NULL;
}

struct base_buf repli_pieces_detach(struct repl *repl, struct repl_inbound *in, bool is_refused)
{
    struct repli_transfer *t = repl->transfers;
    struct base_buf body = {0};
    while (t && t->in != in)
        t = t->next;
    if (!t)
        return body;

    in->message = t->last;
    if (is_refused) {
        transfer_keep(repl, t);
    } else {
        body = t->data.body;
        base_buf_init(&t->data.body, 0);
        transfer_free(repl, t);
    }
    return body;
}
