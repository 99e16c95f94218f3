/* Outbound POSTs. Sends a batch of requests from the queue of a lane (one connection type of a
 * peer), and delivers the replies of each response chunk as it arrives.
 *
 * Invariants:
 * 1. When a POST ends, its requests are reported as undelivered (certainly not executed) only if no
 *    byte was sent or the peer returned an authenticated 503. Any other error proves nothing. For
 *    example, libcurl resends a POST by itself if a reused connection had just been closed. The
 *    peer accepts each sequence number only once, so it may reject the second copy after executing
 *    the first. In these cases, requests without a reply are reported as unanswered (possibly
 *    executed). That happens immediately, so that the sender can react without waiting for the
 *    deadline.
 * 2. After a "no session" response, the requests return to the front of their queue, at most once,
 *    and are resent after a new handshake.
 * 3. A reply is accepted only after its chunk's MAC has been verified, and only if its sender is
 *    the session's peer.
 * 4. A small POST travels on a duplex exchange if one is ready, and otherwise as an HTTP request of
 *    its own. Each pooled struct neti_post has one exchange, so a lane has as many as it needs. If
 *    the exchange breaks before the response begins, the same body is resent as such a request. The
 *    first copy may have been executed, so the requests are then never requeued or reported as
 *    undelivered. */
#include "base/log.h"
#include "net/internode/internode_private.h"

enum { FRAMES_PER_POST_MAX = 4096, HELD_POSTS_MAX = 512 };

/* A POST in use frees its buffers this often, or they would all grow to the largest message. */
#define SHRINK_PERIOD_NS UINT64_C(1000000000)

#define QUICK_POST_NS UINT64_C(500000000)    /* the longest gap between quick POSTs */
#define DUPLEX_RETRY_NS UINT64_C(5000000000) /* between attempts to open a duplex exchange */

/* Replies. */

/* Decodes the replies in a verified chunk and passes each to on_reply. The receiver of a chunk's
 * only reply may take the buffer that holds it, unless other chunks share that buffer. */
static int deliver_replies(struct neti_post *post, const struct neti_chunk *chunk,
                           struct base_err *err)
{
    struct net_internode *internode = post->lane->peer->internode;
    BASE_AUTO_BUF(raw, 0);
    struct base_slice frames;

    int rc = neti_payload_decompress(chunk->payload, (chunk->flags & NETI_CHUNK_LZ4) != 0,
                                     chunk->raw_size, &raw, &frames, err);

    struct base_buf *buffer = raw.data                                                 ? &raw
                              : post->in.len == NETI_CHUNK_HEADER + chunk->payload.len ? &post->in
                                                                                       : NULL;

    struct base_reader in = base_reader(frames);
    for (; rc == BASE_OK && base_reader_left(&in) > 0; buffer = NULL) {
        struct base_message message;
        rc = net_frame_get(&in, internode->config.frame_size_max, &message, err);
        if (rc != BASE_OK)
            break;
        if (!(message.flags & BASE_MESSAGE_REPLY) ||
            !base_uuid_equal(message.sender, post->session->peer)) {
            rc = base_err_set(err, BASE_E_CORRUPT,
                              "response: message is not a reply from this peer");
            break;
        }

        internode->stats.frames_received++;
        post->lane->completed++;
        post->pending_replies -= post->pending_replies > 0;
        message.buffer = base_reader_left(&in) ? NULL : buffer;
        internode->config.on_reply(internode->config.ctx, &message);
    }

    return rc;
}

/* Verifies and delivers the complete chunks in post->in, and keeps the bytes of an incomplete
 * one. */
static int process_chunks(struct neti_post *post, struct base_err *err)
{
    struct net_internode *internode = post->lane->peer->internode;
    struct base_reader in = base_reader(base_buf_view(&post->in));
    int rc = BASE_OK;

    while (rc == BASE_OK && !post->ended) {
        struct neti_chunk chunk;
        rc = neti_chunk_decode(&in, post->session, post->lane->number, post->sequence,
                               post->chunk_number, internode->config.body_size_max, &chunk, err);
        if (rc != BASE_OK)
            break;

        post->chunk_number++;
        post->ended = (chunk.flags & NETI_CHUNK_END) != 0;
        post->refused = (chunk.flags & NETI_CHUNK_REFUSED) != 0;
        rc = deliver_replies(post, &chunk, err);
    }

    if (rc == BASE_OK && base_reader_left(&in) > 0)
        rc = base_err_set(err, BASE_E_CORRUPT, "response: unexpected data after the last chunk");

    size_t left = base_reader_left(&in);
    if (left &&
        in.next != post->in.data) /* avoid moving a large chunk for each piece that arrives */
        memmove(post->in.data, in.next, left);
    post->in.len = left;
    return rc == BASE_E_BUSY ? BASE_OK : rc;
}

/* Receives a piece of the response and delivers the replies that it completes. Returns false if the
 * response is invalid. */
static bool receive_body(struct neti_post *post, long status, struct base_slice bytes)
{
    struct net_internode *internode = post->lane->peer->internode;
    struct base_err err = {0};

    internode->stats.bytes_received += bytes.len;
    if (status != 200 && status != 503)
        return true; /* only the status matters */

    int rc = base_buf_put_slice(&post->in, bytes);
    if (rc == BASE_OK)
        rc = process_chunks(post, &err);
    else
        base_err_set(&err, rc, "response: too large, or out of memory");
    if (rc == BASE_OK)
        return true;

    post->is_invalid = true;
    if (status == 200) {
        internode->stats.refused++;
        neti_warn_rate_limited(internode, post->lane->peer->address, err.text);
    }
    return false;
}

/* libcurl's CURLOPT_WRITEFUNCTION. Returns `len`, or 0 to abort the transfer. */
static size_t on_body(char *data, size_t one, size_t len, void *ctx)
{
    (void)one;
    struct neti_post *post = ctx;
    long status = 0;
    curl_easy_getinfo(post->transfer.easy, CURLINFO_RESPONSE_CODE, &status);
    return receive_body(post, status, base_slice(data, len)) ? len : 0;
}

/* POST life cycle. */

void neti_post_free(struct neti_post *post)
{
    neti_duplex_client_close(&post->duplex);
    curl_easy_cleanup(post->transfer.easy);
    base_buf_fini(&post->body);
    base_buf_fini(&post->in);
    free(post);
}

static void on_post_done(struct neti_transfer *transfer, CURLcode code);

static struct neti_post *post_new(struct neti_lane *lane)
{
    const struct net_internode_config *config = &lane->peer->internode->config;
    struct neti_post *post = calloc(1, sizeof *post);
    if (!post)
        return NULL;

    post->lane = lane;
    neti_queue_init(&post->frames);
    base_buf_init(&post->body, config->body_size_max + NETI_BODY_HEADER);
    base_buf_init(&post->in, config->body_size_max + 2 * NETI_CHUNK_HEADER + CURL_MAX_WRITE_SIZE);

    post->transfer.done = on_post_done;
    post->transfer.easy = neti_transfer_new_handle();
    if (!post->transfer.easy ||
        neti_peer_configure_transfer(&post->transfer, lane->peer, lane->peer->messages_url,
                                     post->message) != BASE_OK) {
        neti_post_free(post);
        return NULL;
    }

    curl_easy_setopt(post->transfer.easy, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(post->transfer.easy, CURLOPT_WRITEDATA, post);
    return post;
}

/* Empties `buf`, and frees its memory if a large POST grew it beyond `kept_max`. */
static void reset_and_shrink(struct base_buf *buf, size_t kept_max)
{
    if (buf->cap > kept_max)
        base_buf_fini(buf);
    base_buf_reset(buf);
}

void neti_post_recycle(struct neti_post *post)
{
    struct neti_lane *lane = post->lane;
    size_t kept_max = 4 * lane->peer->internode->config.gather_bytes;
    if (post->started_ns - post->shrunk_ns >= SHRINK_PERIOD_NS) {
        post->shrunk_ns = post->started_ns;
        kept_max = 0;
    }

    LIST_REMOVE(post, link);
    lane->in_flight_count--;
    lane->held_count -= post->is_held;
    neti_session_release(post->session);
    post->session = NULL;
    reset_and_shrink(&post->body, kept_max);
    reset_and_shrink(&post->in, kept_max);
    post->next = lane->idle;
    lane->idle = post;
}

/* Handles a "no session" response. Requeues the requests and drops the session, which forces a new
 * handshake. */
static void requeue_for_new_session(struct neti_post *post)
{
    struct neti_lane *lane = post->lane;
    struct neti_queue was_requeued = post->frames;

    base_trace(lane->peer->internode->config.log,
               "%s no longer has this session: repeating the handshake", lane->peer->address);

    neti_queue_init(&post->frames);
    struct neti_queue old = lane->queue;
    neti_queue_init(&lane->queue);
    for (struct neti_outbound_request *q = was_requeued.first, *next; q; q = next) {
        next = q->next;
        if (q->was_requeued) {
            neti_lane_report_undelivered(lane, q);
            continue;
        }
        q->was_requeued = true;
        neti_lane_enqueue(lane, q);
    }

    /* Append the requests that were already queued. Message order is not guaranteed. */
    if (old.first) {
        *lane->queue.end = old.first;
        lane->queue.end = old.end;
    }

    if (lane->peer->session == post->session) {
        neti_session_release(lane->peer->session);
        lane->peer->session = NULL;
    }
}

/* Completes a POST, and reports its requests according to invariants 1, 2 and 4. `not_sent` means
 * that no byte of it has left this node. */
static void finish_post(struct neti_post *post, long status, CURLcode code, bool not_sent)
{
    struct neti_lane *lane = post->lane;
    struct net_internode *internode = lane->peer->internode;
    bool refused = status == 503 && post->refused && !post->is_invalid && !post->is_resent;

    if (not_sent || (code == CURLE_OK && status != 200) ||
        (code != CURLE_OK && !post->is_invalid && !post->ended))
        base_logf(internode->config.log, BASE_LOG_DEBUG, "internode: POST to %s: status %ld: %s",
                  lane->peer->address, status,
                  code == CURLE_OK   ? "refused"
                  : post->message[0] ? post->message
                                     : curl_easy_strerror(code));
    if (status == 503)
        internode->stats.overloaded++;

    if (code == CURLE_OK && status == 401 && !post->is_resent)
        requeue_for_new_session(post);

    /* Take the requests out of the POST, so that it is recycled before their callbacks run. */
    struct neti_queue frames = post->frames;
    bool responded = post->pending_replies == 0;
    neti_queue_init(&post->frames);
    neti_post_recycle(post);

    for (struct neti_outbound_request *q = frames.first, *next; q; q = next) {
        next = q->next;
        if (not_sent || refused)
            neti_lane_report_undelivered(lane, q);
        else if (!responded)
            neti_lane_report_unanswered(lane, q);
        else
            neti_outbound_request_free(q);
    }

    neti_peer_schedule_flush(lane->peer);
}

static void on_post_done(struct neti_transfer *transfer, CURLcode code)
{
    struct neti_post *post = BASE_CONTAINER(transfer, struct neti_post, transfer);
    long status = 0, sent = 0;
    curl_easy_getinfo(transfer->easy, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_getinfo(transfer->easy, CURLINFO_REQUEST_SIZE, &sent);
    finish_post(post, status, code, code != CURLE_OK && sent == 0 && !post->is_resent);
}

/* Sends the POST as an HTTP request of its own. Returns false if it could not be started. */
static bool start_request(struct neti_post *post, uint64_t now_ns)
{
    CURL *easy = post->transfer.easy;
    uint64_t timeout_ms = (post->deadline_ns - now_ns) / 1000000u + 1;
    curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE, (long)post->body.len);
    curl_easy_setopt(easy, CURLOPT_POSTFIELDS, post->body.data);
    curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
    return neti_transfer_start(post->lane->peer->internode->http, &post->transfer) == BASE_OK;
}

/* The duplex exchange (invariant 4). */

static bool on_duplex_body(struct neti_duplex_client *duplex, long status, struct base_slice bytes)
{
    return receive_body(BASE_CONTAINER(duplex, struct neti_post, duplex), status, bytes);
}

static void on_duplex_done(struct neti_duplex_client *duplex, long status, CURLcode code)
{
    struct neti_post *post = BASE_CONTAINER(duplex, struct neti_post, duplex);
    const uint64_t now_ns = neti_now(post->lane->peer->internode);

    post->is_resent = code != CURLE_OK && status == 0 && now_ns < post->deadline_ns;
    if (!post->is_resent || !start_request(post, now_ns))
        finish_post(post, status, code, false);
}

/* Counts a use of the struct, and opens its duplex exchange once that is worthwhile. After a
 * failure, it continues without one. */
static void open_duplex_if_busy(struct neti_post *post, uint64_t now_ns)
{
    struct neti_peer *peer = post->lane->peer;
    struct neti_duplex_client *duplex = &post->duplex;
    post->quick_uses = now_ns - post->started_ns < QUICK_POST_NS ? post->quick_uses + 1 : 1;
    if (duplex->state != NETI_DUPLEX_CLOSED || !peer->session->accepts_duplex ||
        post->quick_uses < NETI_DUPLEX_AFTER_POSTS || now_ns < post->duplex_retry_ns)
        return;

    post->duplex_retry_ns = now_ns + DUPLEX_RETRY_NS;
    *duplex = (struct neti_duplex_client){.loop = peer->internode->config.loop,
                                          .http = peer->internode->http,
                                          .on_body = on_duplex_body,
                                          .on_done = on_duplex_done,
                                          .transfer.easy = neti_transfer_new_handle(),
                                          .has_tls = strncmp(peer->messages_url, "https:", 6) == 0};
    if (duplex->transfer.easy &&
        neti_peer_configure_transfer(&duplex->transfer, peer, peer->messages_url, NULL) == BASE_OK)
        neti_duplex_client_open(duplex, peer->authority, NET_INTERNODE_DUPLEX_PATH,
                                peer->internode->config.connect_timeout_ns);
    else
        curl_easy_cleanup(duplex->transfer.easy);
}

/* Sends the POST on its duplex exchange if possible. Returns false if nothing was sent. */
static bool start_on_duplex(struct neti_post *post, uint64_t now_ns)
{
    if (post->duplex.state != NETI_DUPLEX_READY || post->body.len > NETI_DUPLEX_BODY_SIZE_MAX ||
        !neti_duplex_client_send(&post->duplex, base_buf_view(&post->body),
                                 post->deadline_ns - now_ns))
        return false;

    post->lane->peer->internode->stats.duplex_posts_sent++;
    return true;
}

/* Sending. */

/* Moves requests from the lane's queue into the POST, and sets post->deadline_ns to the latest of
 * their deadlines. Drops requests that have expired or are addressed to a different host id. */
static int fill_post(struct neti_post *post, uint64_t now_ns)
{
    struct neti_lane *lane = post->lane;
    struct net_internode *internode = lane->peer->internode;
    static const uint8_t header_space[NETI_BODY_HEADER];
    size_t count = 0;
    uint64_t left = lane->queue_count; /* requests sent by on_undelivered wait for the next POST */

    base_buf_reset(&post->body);
    post->pending_replies = 0;
    post->deadline_ns = 0;
    post->is_held = false;
    int rc = base_buf_put(&post->body, header_space, sizeof header_space);

    for (; rc == BASE_OK && left > 0 && lane->queue.first && count < FRAMES_PER_POST_MAX; left--) {
        struct neti_outbound_request *q = lane->queue.first;
        if (count > 0 && post->body.len + NETI_FRAME_HEADER + q->message.body.len >
                             internode->config.gather_bytes + NETI_BODY_HEADER)
            break;

        neti_lane_dequeue(lane);
        if (q->deadline_ns <= now_ns) {
            internode->stats.expired++;
            lane->dropped++;
            neti_outbound_request_free(q);
            continue;
        }

        static const struct base_uuid any_host;
        if (!base_uuid_equal(q->to, any_host) &&
            !base_uuid_equal(q->to, lane->peer->session->peer)) {
            neti_warn_rate_limited(internode, lane->peer->address,
                                   "the node at this address has an unexpected host id");
            lane->peer->has_host_id_mismatch = true;
            neti_lane_report_undelivered(lane, q);
            continue;
        }

        /* The peer receives only the time that is left, rounded up to a millisecond. */
        q->message.timeout_ms = (uint32_t)((q->deadline_ns - now_ns + 999999) / 1000000u);
        rc = net_frame_put(&q->message, &post->body);
        if (rc != BASE_OK) {
            neti_lane_report_undelivered(lane, q);
            break;
        }

        if (q->deadline_ns > post->deadline_ns)
            post->deadline_ns = q->deadline_ns;
        post->is_held |= q->message.is_held && lane->held_count < HELD_POSTS_MAX;
        neti_queue_append(&post->frames, q);
        post->pending_replies += !(q->message.flags & BASE_MESSAGE_ONE_WAY);
        count++;
    }

    internode->stats.frames_sent += count;
    return count ? BASE_OK : rc;
}

/* Returns a POST that could not be started to the pool, and reports its requests as undelivered. */
static void fail_unsent_post(struct neti_post *post)
{
    struct neti_queue frames = post->frames;
    neti_queue_init(&post->frames);
    struct neti_lane *lane = post->lane;
    post->next = lane->idle;
    lane->idle = post;
    for (struct neti_outbound_request *q = frames.first, *next; q; q = next) {
        next = q->next;
        neti_lane_report_undelivered(lane, q);
    }
}

/* Takes a struct from the lane's pool, if possible one whose exchange is ready, or creates one. */
static struct neti_post *take_post(struct neti_lane *lane)
{
    struct neti_post **at = &lane->idle;
    while (*at && (*at)->duplex.state != NETI_DUPLEX_READY)
        at = &(*at)->next;
    if (!*at)
        at = &lane->idle;

    struct neti_post *post = *at;
    if (post)
        *at = post->next;
    return post ? post : post_new(lane);
}

bool neti_post_send(struct neti_lane *lane, uint64_t now_ns)
{
    struct neti_peer *peer = lane->peer;
    struct net_internode *internode = peer->internode;
    struct neti_post *post = take_post(lane);

    if (!post)
        return false; /* out of memory; retried later unless the requests expire */

    uint64_t sequence = peer->session->sequence[lane->number] + 1;
    if (fill_post(post, now_ns) != BASE_OK || !post->frames.first ||
        neti_body_seal(&post->body, peer->session, lane->number, sequence, peer->compress) !=
            BASE_OK) {
        fail_unsent_post(post);
        return false;
    }

    peer->session->sequence[lane->number] = post->sequence = sequence;
    post->message[0] = 0;
    post->chunk_number = 0;
    post->ended = post->refused = post->is_invalid = post->is_resent = false;

    if (!start_on_duplex(post, now_ns) && !start_request(post, now_ns)) {
        fail_unsent_post(post);
        return false;
    }

    post->session = peer->session;
    post->session->refs++;
    open_duplex_if_busy(post, now_ns);

    post->started_ns = now_ns;
    LIST_INSERT_HEAD(&lane->in_flight, post, link);
    lane->in_flight_count++;
    lane->held_count += post->is_held;
    internode->stats.posts_sent++;
    internode->stats.bytes_sent += post->body.len;
    return true;
}
