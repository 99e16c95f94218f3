/* Inbound side of internode messaging: handshakes and POSTs of frames. The messages of a POST are
 * dispatched individually. Each reply is sent at the end of the loop iteration that produced it,
 * unless the previous chunk was sent less than REPLY_DELAY_NS ago and more replies are outstanding.
 * It is then delayed briefly, so that replies that trickle in are batched.
 *
 * Invariants:
 * 1. A POST's body and frames stay valid until its last message has been released by
 *    net_internode_reply() or net_internode_drop().
 * 2. The response ends exactly once, when all messages that are not one-way have been released.
 * 3. All frames are decoded before the first is dispatched, so a POST is accepted entirely or not
 *    at all.
 * 4. Nothing is dispatched until the MAC and the sequence number have been verified. Each sequence
 *    number is accepted only once. */
#include <stdio.h>

#include "net/internode/internode_private.h"

enum { CHUNK_TARGET_SIZE = 256 * 1024 }; /* target size of a chunk of replies */

#define REPLY_DELAY_NS 150000u

/* One received message. */
struct inbound {
    struct net_inbound public;
    struct neti_inbound_post *post;
    bool one_way, is_dispatched; /* `is_dispatched`: dispatched and not yet released */
};

/* An inbound POST, from its acceptance until its response has ended and all its messages are
 * released. */
struct neti_inbound_post {
    struct net_internode *internode;
    /* NULL once the response has ended or the connection is lost */
    struct net_http_request *request;
    struct neti_session *session;
    int lane;
    uint64_t sequence;
    bool lz4;                  /* the peer wants compressed replies */
    struct base_buf body, raw; /* the POST's body, and its payload if that was decompressed */
    struct inbound *inbound;   /* its `count` messages */
    size_t count;
    size_t unanswered,
        unreleased; /* messages that still need a reply; all messages not yet released */
    size_t body_cost,
        bytes;             /* counted in stats.inbound_bytes: for the body, and with the replies */
    struct base_buf chunk; /* NETI_CHUNK_HEADER reserved bytes, then the unsent replies */
    uint32_t chunk_number;
    uint64_t sent_ns; /* when the last chunk was sent */
    /* a streaming response has begun; the POST is in the list of POSTs to flush */
    bool streaming, is_flush_scheduled;
    struct neti_inbound_post *next_ready;
};

static const char content_type[] = "application/octet-stream";

/* Completing a POST. */

/* Returns what a request body of `bytes` counts for, so that one with a large row is neither
 * refused forever nor shuts out all others. */
static size_t get_body_cost(const struct net_internode *internode, size_t bytes)
{
    const size_t cost_max = internode->config.inbound_bytes_max / 2;
    return bytes < cost_max ? bytes : cost_max;
}

/* Charges the body and `reply_bytes` against inbound_bytes_max, in place of any earlier charge,
 * until the POST is freed. */
static void account_bytes(struct neti_inbound_post *post, size_t reply_bytes)
{
    post->internode->stats.inbound_bytes += post->body_cost + reply_bytes - post->bytes;
    post->bytes = post->body_cost + reply_bytes;
}

static void inbound_post_free(struct neti_inbound_post *post)
{
    BASE_ASSERT(post->unreleased == 0 && !post->request && !post->is_flush_scheduled);
    BASE_ASSERT(post->internode->stats.inbound_bytes >= post->bytes);
    post->internode->stats.inbound_bytes -= post->bytes;
    post->internode->inbound_post_count--;
    neti_session_release(post->session);
    base_buf_fini(&post->body);
    base_buf_fini(&post->raw);
    base_buf_fini(&post->chunk);
    free(post->inbound);
    free(post);
}

/* Schedules the POST to be flushed at the end of this loop iteration. */
static void schedule_flush(struct neti_inbound_post *post)
{
    struct net_internode *internode = post->internode;
    if (post->is_flush_scheduled)
        return;
    post->is_flush_scheduled = true;
    post->next_ready = internode->ready;
    internode->ready = post;
    net_loop_schedule_hook(internode->config.loop, &internode->flush);
}

/* Called when the peer's connection breaks during a streaming response. */
static void on_connection_lost(void *ctx)
{
    struct neti_inbound_post *post = ctx;
    post->request = NULL;
    schedule_flush(post);
}

/* Sending replies. */

static int begin_chunk(struct base_buf *chunk)
{
    static const uint8_t space[NETI_CHUNK_HEADER];
    base_buf_reset(chunk);
    return base_buf_put(chunk, space, sizeof space);
}

/* Aborts the response after an allocation failure. The final chunk is missing, so the peer can
 * detect that the response is incomplete. */
static void abort_response(struct neti_inbound_post *post)
{
    struct net_http_request *request = post->request;
    post->request = NULL;
    if (post->streaming)
        net_http_stream_end(request);
    else
        net_http_respond(request, 503, "text/plain", BASE_SLICE_LIT("out of memory\n"));
}

/* Sends the buffered replies as one chunk. If `end` is set, it is the final chunk. */
static void send_chunk(struct neti_inbound_post *post, bool end)
{
    struct net_http_request *request = post->request;

    if (post->chunk.len == 0 && begin_chunk(&post->chunk) != BASE_OK)
        goto nomem;
    if (neti_chunk_seal(&post->chunk, post->session, post->lane, post->sequence,
                        post->chunk_number++, end ? NETI_CHUNK_END : 0, post->lz4) != BASE_OK)
        goto nomem;
    post->internode->stats.bytes_sent += post->chunk.len;

    if (end && !post->streaming) { /* common case: one write, no chunked encoding */
        post->request = NULL;
        net_http_respond(request, 200, content_type, base_buf_view(&post->chunk));
        return;
    }

    /* More chunks follow or have been sent, so the response must be streamed. */
    if (!post->streaming) {
        post->streaming = true;
        if (net_http_stream_begin(request, 200, content_type, on_connection_lost, post) !=
            BASE_OK) {
            post->request = NULL;
            return;
        }
    }

    if (net_http_stream_put(request, base_buf_view(&post->chunk)) != BASE_OK)
        goto nomem;
    base_buf_reset(&post->chunk);
    if (post->chunk.cap > 2 * CHUNK_TARGET_SIZE)
        base_buf_fini(&post->chunk);

    if (end) {
        post->request = NULL;
        net_http_stream_end(request);
    }
    return;

nomem:
    abort_response(post);
}

/* Sends the POST's buffered replies and frees it if it is complete. Returns false if the replies
 * are being delayed for batching. */
static bool flush(struct neti_inbound_post *post, uint64_t now_ns)
{
    if (post->request && post->unanswered == 0) {
        send_chunk(post, true);
    } else if (post->request && post->chunk.len > 0) {
        if (post->sent_ns && now_ns - post->sent_ns < REPLY_DELAY_NS)
            return false;
        post->sent_ns = now_ns;
        send_chunk(post, false);
    }
    if (post->unreleased == 0 && !post->request)
        inbound_post_free(post);
    return true;
}

void neti_inbound_posts_flush(struct net_internode *internode)
{
    struct neti_inbound_post *post, *waiting = NULL;
    uint64_t now_ns = neti_now(internode);
    while ((post = internode->ready)) {
        internode->ready = post->next_ready;
        post->is_flush_scheduled = false;
        if (!flush(post, now_ns)) {
            post->is_flush_scheduled = true;
            post->next_ready = waiting;
            waiting = post;
        }
    }
    internode->ready = waiting;
    if (waiting && !internode->reply_timer.armed)
        net_loop_arm(internode->config.loop, &internode->reply_timer, REPLY_DELAY_NS);
}

/* Replying to and dropping requests. */

/* Records that the user has finished with a message, and schedules a flush, which ends the response
 * and frees the POST when it was the last one. */
static void release_inbound(struct inbound *in)
{
    struct neti_inbound_post *post = in->post;
    BASE_ASSERT(in->is_dispatched);
    in->is_dispatched = false;
    BASE_ASSERT(post->unreleased > 0);
    post->unreleased--;
    if (!in->one_way) {
        BASE_ASSERT(post->unanswered > 0);
        post->unanswered--;
    }
    schedule_flush(post);
}

void net_internode_drop(struct net_internode *internode, struct net_inbound *in)
{
    struct inbound *own = BASE_CONTAINER(in, struct inbound, public);
    BASE_ASSERT(own->post->internode == internode);
    release_inbound(own);
}

void net_internode_reply(struct net_internode *internode, struct net_inbound *in,
                         const struct base_message *reply)
{
    struct inbound *own = BASE_CONTAINER(in, struct inbound, public);
    struct neti_inbound_post *post = own->post;
    BASE_ASSERT(post->internode == internode);
    BASE_ASSERT(reply->flags & BASE_MESSAGE_REPLY);
    BASE_ASSERT(reply->id == in->message.id);

    if (post->request && !own->one_way) {
        size_t before = post->chunk.len;
        int rc = reply->body.len <= internode->config.frame_size_max ? BASE_OK : BASE_E_LIMIT;
        if (rc == BASE_OK && before == 0)
            rc = begin_chunk(&post->chunk);
        if (rc == BASE_OK)
            rc = net_frame_put(reply, &post->chunk);
        if (rc == BASE_OK) {
            internode->stats.frames_sent++;
            /* Only a backlog counts. One large reply must not shut out all other messages. */
            const size_t len =
                post->chunk.len < CHUNK_TARGET_SIZE ? post->chunk.len : CHUNK_TARGET_SIZE;
            account_bytes(post, net_http_get_unsent_bytes(post->request) + len);
        } else {
            neti_warn_rate_limited(internode, "cannot send a reply", base_err_describe(rc));
            post->chunk.len = before;
        }
    }

    release_inbound(own);
    if (post->request && post->unanswered > 0 && post->chunk.len >= CHUNK_TARGET_SIZE) {
        post->sent_ns = neti_now(internode);
        send_chunk(post, false);
    }
}

/* Decoding and dispatching. */

/* Decodes all frames into post->inbound. Fails unless each is a request from the session's peer. */
static int decode_frames(struct neti_inbound_post *post, struct base_slice frames,
                         struct base_err *err)
{
    struct net_internode *internode = post->internode;
    size_t space = frames.len / NETI_FRAME_HEADER;
    struct base_reader in = base_reader(frames);

    post->inbound = calloc(space ? space : 1, sizeof *post->inbound);
    if (!post->inbound)
        return base_err_no_memory(err, NULL);

    while (base_reader_left(&in) > 0) {
        BASE_ASSERT(post->count < space || base_reader_left(&in) < NETI_FRAME_HEADER);
        struct base_message message;
        int rc = net_frame_get(&in, internode->config.frame_size_max, &message, err);
        if (rc != BASE_OK)
            return rc == BASE_E_BUSY ? base_err_set(err, BASE_E_CORRUPT, "truncated frame") : rc;

        if (message.flags & BASE_MESSAGE_REPLY)
            return base_err_set(err, BASE_E_CORRUPT,
                                "received a reply where a request was expected");
        if (!base_uuid_equal(message.sender, post->session->peer))
            return base_err_set(err, BASE_E_UNAUTHORIZED,
                                "message sender does not match the authenticated peer");

        struct inbound *own = &post->inbound[post->count++];
        own->public.message = message;
        own->public.lane = post->lane;
        own->public.version = post->session->version;
        own->post = post;
        own->one_way = (message.flags & BASE_MESSAGE_ONE_WAY) != 0;
    }
    return BASE_OK;
}

/* Dispatches the messages, except those that expired during the `took_ms` it took to receive the
 * body. */
static void dispatch_messages(struct neti_inbound_post *post, uint64_t took_ms)
{
    struct net_internode *internode = post->internode;
    internode->stats.frames_received += post->count;

    for (size_t i = 0; i < post->count; i++) {
        struct inbound *own = &post->inbound[i];
        uint32_t *timeout_ms = &own->public.message.timeout_ms;
        if (*timeout_ms != 0 && *timeout_ms <= took_ms) {
            internode->stats.expired++;
            continue;
        }
        *timeout_ms = *timeout_ms ? *timeout_ms - (uint32_t)took_ms : NETI_DEFAULT_TIMEOUT_MS;
        own->public.connection = net_http_get_connection_id(post->request);
        own->is_dispatched = true;
        post->unreleased++;
        post->unanswered += own->one_way ? 0 : 1;
    }

    /* All messages are counted before the first is dispatched, because a handler may reply at
     * once. */
    schedule_flush(post); /* if no reply is expected, the response ends in this iteration */
    for (size_t i = 0; i < post->count; i++)
        if (post->inbound[i].is_dispatched)
            internode->config.on_request(internode->config.ctx, &post->inbound[i].public);
}

static struct neti_inbound_post *inbound_post_new(struct net_internode *internode,
                                                  struct neti_session *session,
                                                  const struct neti_body *body)
{
    struct neti_inbound_post *post = calloc(1, sizeof *post);
    if (!post)
        return NULL;
    post->internode = internode;
    post->session = session;
    session->refs++;
    post->lane = body->lane;
    post->sequence = body->sequence;
    post->lz4 = (body->flags & NETI_BODY_WANTS_LZ4) != 0;
    base_buf_init(&post->chunk, internode->config.body_size_max + NETI_CHUNK_HEADER);
    internode->inbound_post_count++;
    return post;
}

/* Rejecting requests. */

static void log_refusal(struct net_internode *internode, const struct net_http_request *request,
                        const char *cause)
{
    char host[64], what[100];
    net_http_get_client_address(request, host);
    snprintf(what, sizeof what, "rejected a request from %s", host);
    neti_warn_rate_limited(internode, what, cause);
}

static void refuse(struct net_internode *internode, struct net_http_request *request,
                   unsigned status, const char *text)
{
    internode->stats.refused++;
    net_http_respond(request, status, "text/plain", base_slice_str(text));
}

/* Sends an authenticated 503, which proves to the peer that none of the POST's messages were
 * dispatched. */
static void refuse_overload(struct net_internode *internode, struct net_http_request *request,
                            struct neti_session *session, const struct neti_body *body)
{
    BASE_AUTO_BUF(chunk, NETI_CHUNK_HEADER);
    internode->stats.overloaded++;
    if (begin_chunk(&chunk) == BASE_OK &&
        neti_chunk_seal(&chunk, session, body->lane, body->sequence, 0,
                        NETI_CHUNK_REFUSED | NETI_CHUNK_END, false) == BASE_OK)
        net_http_respond(request, 503, content_type, base_buf_view(&chunk));
    else
        net_http_respond(request, 503, "text/plain", BASE_SLICE_LIT("out of memory\n"));
}

/* Records the POST's sequence number. Returns OK if it is new, UNAUTHORIZED if it is a replay, or
 * NOMEM. */
static int accept_sequence(struct neti_session *session, const struct neti_body *body)
{
    struct neti_replay_window **window = &session->windows[body->lane];
    if (!*window)
        *window = calloc(1, sizeof **window);
    if (!*window)
        return BASE_E_NOMEM;
    return body->sequence > 0 && neti_replay_window_accept(*window, body->sequence)
               ? BASE_OK
               : BASE_E_UNAUTHORIZED;
}

/* Requests. */

static void handle_hello(struct net_internode *internode, struct net_http_request *request)
{
    BASE_AUTO_BUF(response_body, NETI_HELLO_SIZE_MAX);
    struct base_err err = {0};

    internode->stats.hellos++;
    int rc = neti_hello_respond(&internode->sessions, &internode->config,
                                net_http_has_trusted_certificate(request), net_http_body(request),
                                neti_now(internode), &response_body, &err);

    if (rc == BASE_OK) {
        net_http_respond(request, 200, content_type, base_buf_view(&response_body));
    } else {
        internode->stats.refused++;
        log_refusal(internode, request, err.text);
        if (rc == BASE_E_CORRUPT)
            err.code = BASE_E_INVALID; /* a client error, not a server error */
        net_http_respond_error(request, &err);
    }
}

/* Handles a POST of messages: finds its session, verifies the MAC and the sequence number, checks
 * that there is memory for it, and then decodes and dispatches the messages. */
static void handle_messages(struct net_internode *internode, struct net_http_request *request)
{
    const struct net_internode_config *config = &internode->config;
    struct base_slice bytes = net_http_body(request), frames;
    struct neti_body body;
    struct base_err err = {0};
    uint64_t now_ns = neti_now(internode);

    int rc = neti_body_parse(bytes, config->body_size_max, &body, &err);
    if (rc != BASE_OK) {
        refuse(internode, request, rc == BASE_E_LIMIT ? 413 : 400, err.text);
        return;
    }

    /* The end of an upgrade also ends the sessions of older programs. */
    struct neti_session *session =
        neti_sessions_find(&internode->sessions, body.session_id, now_ns);
    if (!session ||
        neti_is_outdated(config, session->peer, session->is_coordinator_only, session->version)) {
        refuse(internode, request, 401, "no session\n"); /* the peer repeats the handshake */
        return;
    }

    rc = neti_body_verify(bytes, session) ? accept_sequence(session, &body) : BASE_E_UNAUTHORIZED;
    if (rc == BASE_E_UNAUTHORIZED) {
        log_refusal(internode, request, "invalid MAC or replayed request");
        refuse(internode, request, 403, "invalid MAC or replayed request\n");
        return;
    }

    neti_session_mark_used(session, now_ns);
    bool is_peer = !config->is_peer || config->is_peer(config->ctx, session->peer);
    net_http_set_connection_kind(request, is_peer ? NET_HTTP_PEER : NET_HTTP_AUTHENTICATED);
    internode->stats.bytes_received += bytes.len;

    bool is_overloaded =
        internode->rejects_inbound || rc == BASE_E_NOMEM ||
        internode->stats.inbound_bytes + get_body_cost(internode, bytes.len + body.raw_size) >=
            config->inbound_bytes_max;
    struct neti_inbound_post *post =
        is_overloaded ? NULL : inbound_post_new(internode, session, &body);
    if (!post) {
        refuse_overload(internode, request, session, &body);
        return;
    }

    net_http_take_body(request, &post->body);
    rc = neti_payload_decompress(body.payload, (body.flags & NETI_BODY_LZ4) != 0, body.raw_size,
                                 &post->raw, &frames, &err);
    post->body_cost = get_body_cost(internode, post->body.len + post->raw.len);
    account_bytes(post, 0);
    if (rc == BASE_OK)
        rc = decode_frames(post, frames, &err);

    if (rc != BASE_OK) {
        log_refusal(internode, request, err.text);
        if (rc == BASE_E_NOMEM)
            refuse_overload(internode, request, session, &body);
        else
            refuse(internode, request, 400, err.text);
        inbound_post_free(post);
        return;
    }

    post->request = request;
    dispatch_messages(post, (now_ns - net_http_get_arrival_time(request).ns) / 1000000u);
}

/* Sets `path` to the part after /internode/v1/. Returns false if the path has a different
 * prefix. */
static bool strip_path_prefix(const struct net_http_request *request, struct base_slice *path)
{
    *path = net_http_path(request);
    return base_slice_take_prefix(path, "/internode/v1/");
}

size_t net_internode_body_limit(const struct net_internode *internode,
                                const struct net_http_request *request, struct base_slice so_far)
{
    struct base_slice path;
    struct neti_body body;
    if (!strip_path_prefix(request, &path))
        return SIZE_MAX;
    bool known = base_slice_equal(path, BASE_SLICE_LIT("messages")) &&
                 neti_body_parse(so_far, internode->config.body_size_max, &body, NULL) == BASE_OK &&
                 neti_sessions_peek(&internode->sessions, body.session_id);
    return known ? internode->config.body_size_max + NETI_BODY_HEADER : NET_HTTP_PROBE_SIZE;
}

bool net_internode_handle(struct net_internode *internode, struct net_http_request *request)
{
    struct base_slice path;
    if (!strip_path_prefix(request, &path))
        return false;
    if (!base_slice_equal(net_http_method(request), BASE_SLICE_LIT("POST")))
        refuse(internode, request, 405, "POST\n");
    else if (base_slice_equal(path, BASE_SLICE_LIT("messages")) ||
             base_slice_equal(path, BASE_SLICE_LIT("duplex")))
        handle_messages(internode, request);
    else if (base_slice_equal(path, BASE_SLICE_LIT("hello")))
        handle_hello(internode, request);
    else
        refuse(internode, request, 404, "not found\n");
    return true;
}
