/* The responder's side of messages that travel in pieces (pieces.h). It assembles requests, and
 * holds replies until they have been pulled.
 *
 * Invariants:
 *  1. A transfer belongs to one generation of one peer. It is either part of a request that is
 *     being handled, or has a timer that discards it when the peer has stopped waiting.
 *  2. A piece may be lost, late or duplicated. A request is handled only when it is complete.
 *  3. A failure after which the request may have been executed is reported as TIMEOUT. */
#include "replication/core/pieces.h"

#include <stdlib.h>

#define PIECES_PER_MESSAGE 8 /* small pieces delay the other messages of a lane less */
#define TRANSFERS_MAX 256    /* together they hold at most REPLI_BODY_SIZE_MAX bytes */

struct repli_transfer {
    struct repli_transfer *next;
    struct base_uuid peer;
    uint32_t generation;
    uint8_t verb; /* as in struct repli_piece */
    uint64_t number;
    struct base_buf body; /* its limit is the total length */
    struct repli_timer timer;
    /* The last piece of a complete request, and the message with which it arrived. */
    struct repl_inbound *in;
    struct base_message last;
};

/* Encoding. */

struct base_slice repli_piece_cut(const struct repl *repl, struct base_slice body, size_t offset)
{
    const size_t size = repl->config.message_size_max / PIECES_PER_MESSAGE;
    BASE_ASSERT(offset < body.len && size > 0);
    return base_slice(body.data + offset, body.len - offset < size ? body.len - offset : size);
}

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
           out->bytes.len <= out->total - out->offset;
}

/* Transfers. */

static void transfer_free(struct repl *repl, struct repli_transfer *t)
{
    struct repli_transfer **at = &repl->transfers;
    while (*at != t)
        at = &(*at)->next;
    *at = t->next;
    repli_timer_disarm(repl, &t->timer);
    base_buf_fini(&t->body);
    free(t);
}

static void on_abandoned(struct repl *repl, struct repli_timer *timer)
{
    transfer_free(repl, BASE_CONTAINER(timer, struct repli_transfer, timer));
}

/* Keeps the transfer for as long as the sender of `in` waits for one reply. */
static void await_next_piece(struct repl *repl, struct repli_transfer *t,
                             const struct repl_inbound *in)
{
    repli_timer_arm_after(repl, &t->timer, in->message.timeout_ms * UINT64_C(1000000));
}

/* Adds an empty transfer for the body that `piece` describes. Returns NULL if the limits or the
 * memory are exhausted. */
static struct repli_transfer *transfer_new(struct repl *repl, const struct repl_inbound *in,
                                           const struct repli_piece *piece)
{
    uint64_t count = 0, bytes = piece->total;
    for (const struct repli_transfer *t = repl->transfers; t; t = t->next, count++)
        bytes += t->body.len_max;
    struct repli_transfer *t =
        count < TRANSFERS_MAX && bytes <= REPLI_BODY_SIZE_MAX ? malloc(sizeof *t) : NULL;
    if (!t)
        return NULL;
    *t = (struct repli_transfer){.next = repl->transfers,
                                 .peer = in->message.sender,
                                 .generation = in->message.generation,
                                 .verb = piece->verb,
                                 .number = piece->number,
                                 .timer = {.fired = on_abandoned}};
    base_buf_init(&t->body, (size_t)piece->total);
    repl->transfers = t;
    return t;
}

static struct repli_transfer *find_transfer(const struct repl *repl, const struct repl_inbound *in,
                                            const struct repli_piece *piece)
{
    struct repli_transfer *t = repl->transfers;
    while (t && !(t->number == piece->number && t->verb == piece->verb &&
                  t->body.len_max == piece->total && t->generation == in->message.generation &&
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
        const size_t bytes = t->verb ? 0 : t->body.len;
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
    const struct repli_piece piece = {.number = t->number,
                                      .total = t->body.len,
                                      .offset = offset,
                                      .bytes =
                                          repli_piece_cut(repl, base_buf_view(&t->body), offset)};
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
    if (t && base_buf_put_slice(&t->body, body) == BASE_OK) {
        reply_with_piece(repl, in, t, 0);
        return;
    }
    if (t)
        transfer_free(repl, t);
    repli_refuse(repl, in, BASE_E_TIMEOUT, no_room_text);
}

/* Requests. */

/* Appends the next piece of a request. Returns the same as repli_pieces_handle(). */
static bool add_piece(struct repl *repl, struct repl_inbound *in, struct repli_transfer *t,
                      struct base_slice bytes)
{
    if (base_buf_put_slice(&t->body, bytes) != BASE_OK) {
        transfer_free(repl, t);
        repli_refuse(repl, in, BASE_E_TIMEOUT, no_room_text);
        return false;
    }

    if (t->body.len < t->body.len_max) {
        await_next_piece(repl, t, in);
        repli_reply(repl, in, (struct base_slice){0});
        return false;
    }

    /* The request is complete, so `in` now stands for the whole message instead of its last
     * piece. */
    repli_timer_disarm(repl, &t->timer);
    t->in = in;
    t->last = in->message;
    in->message.verb = t->verb;
    in->message.body = base_buf_view(&t->body);
    in->message.shared = NULL;
    return true;
}

bool repli_pieces_handle(struct repl *repl, struct repl_inbound *in)
{
    struct repli_piece piece;

    if (!repli_piece_decode(in->message.body, &piece) || !piece.verb != !piece.bytes.len) {
        repli_refuse(repl, in, BASE_E_CORRUPT, "the PIECE request is malformed");
        return false;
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
        reply_with_piece(repl, in, t, (size_t)piece.offset);
    else if (piece.offset != t->body.len)
        repli_drop(repl, in); /* a duplicate, whose original gets the reply */
    else
        return add_piece(repl, in, t, piece.bytes);
    return false;
}

struct base_buf repli_pieces_detach(struct repl *repl, struct repl_inbound *in)
{
    struct repli_transfer *t = repl->transfers;
    struct base_buf body = {0};
    while (t && t->in != in)
        t = t->next;
    if (t) {
        in->message = t->last;
        body = t->body;
        base_buf_init(&t->body, 0);
        transfer_free(repl, t);
    }
    return body;
}
