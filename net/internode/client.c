/* Outbound side of internode messaging: queues per peer and lane (connection type), the handshake
 * ("hello"), and batching.
 *
 * At the end of a loop iteration, each lane's queue is sent as one POST. The exception is a queue
 * below gather_bytes whose lane started a POST less than BATCH_DELAY_NS ago; it waits until that
 * POST finishes or reaches that age. Batches therefore grow with load, a single message is sent
 * immediately, and a slow reply delays other messages by at most BATCH_DELAY_NS.
 *
 * Invariants:
 *  1. A request is either in its lane's queue or in one POST in flight. The code that removes it
 *     calls on_undelivered if it definitely did not arrive, and on_unanswered if it may have
 *     arrived but got no reply.
 *  2. A peer has a session, a handshake in progress, or nothing in flight.
 *  3. Callbacks invoked from within libcurl's callbacks (on_reply) may send, because sending only
 *     queues. */
#include "net/internode/internode_private.h"

#include <stdio.h>

#include "base/c_locale.h"
#include "base/checksum.h"
#include "base/log.h"

#define BATCH_DELAY_NS 500000u
#define HANDSHAKE_INTERVAL_NS 250000000u
#define DNS_CACHE_S 2L /* short, so that a node's new address is picked up quickly */

enum { ERROR_TEXT_MAX = 300 };

/* Queues. */

static size_t queued_size(const struct neti_outbound_request *q)
{
    return sizeof *q + q->message.body.len;
}

static struct neti_outbound_request *outbound_request_new(const struct base_message *message)
{
    size_t copied = message->shared ? 0 : message->body.len;
    struct neti_outbound_request *q = malloc(sizeof *q + copied);
    if (!q)
        return NULL;
    *q = (struct neti_outbound_request){.message = *message};
    base_shared_acquire(message->shared);
    if (copied) {
        memcpy(q->body, message->body.data, copied);
        q->message.body.data = q->body;
    }
    return q;
}

void neti_outbound_request_free(struct neti_outbound_request *q)
{
    base_shared_release(q->message.shared);
    free(q);
}

struct neti_outbound_request *neti_lane_dequeue(struct neti_lane *lane)
{
    struct neti_outbound_request *q = neti_queue_pop(&lane->queue);
    size_t size = queued_size(q);
    BASE_ASSERT(lane->queue_bytes >= size && lane->queue_count > 0);
    lane->queue_bytes -= size;
    lane->queue_count--;
    lane->peer->internode->stats.queued_bytes -= size;
    return q;
}

void neti_lane_enqueue(struct neti_lane *lane, struct neti_outbound_request *q)
{
    size_t size = queued_size(q);
    lane->queue_bytes += size;
    lane->queue_count++;
    lane->peer->internode->stats.queued_bytes += size;
    neti_queue_append(&lane->queue, q);
}

void neti_lane_report_undelivered(struct neti_lane *lane, struct neti_outbound_request *q)
{
    struct net_internode *internode = lane->peer->internode;
    internode->stats.undelivered++;
    lane->dropped++;
    uint64_t id = q->message.id;
    bool one_way = (q->message.flags & BASE_MESSAGE_ONE_WAY) != 0;
    neti_outbound_request_free(q);
    if (!one_way)
        internode->config.on_undelivered(internode->config.ctx, id);
}

void neti_lane_report_unanswered(struct neti_lane *lane, struct neti_outbound_request *q)
{
    struct net_internode *internode = lane->peer->internode;
    uint64_t id = q->message.id;
    bool one_way = (q->message.flags & BASE_MESSAGE_ONE_WAY) != 0;
    neti_outbound_request_free(q);
    if (!one_way)
        internode->config.on_unanswered(internode->config.ctx, id);
}

/* Frees the queued requests whose deadline has passed, without calling any callback. */
static void drop_expired(struct neti_lane *lane, uint64_t now_ns)
{
    struct neti_queue kept;
    neti_queue_init(&kept);
    while (lane->queue.first) {
        struct neti_outbound_request *q = neti_lane_dequeue(lane);
        if (q->deadline_ns <= now_ns) {
            lane->peer->internode->stats.expired++;
            lane->dropped++;
            neti_outbound_request_free(q);
        } else {
            neti_queue_append(&kept, q);
        }
    }
    while (kept.first)
        neti_lane_enqueue(lane, neti_queue_pop(&kept));
}

/* Reports all requests queued for this peer as undelivered. */
static void fail_queues(struct neti_peer *peer)
{
    for (int i = 0; i < NET_INTERNODE_LANES; i++) {
        struct neti_lane *lane = &peer->lanes[i];
        /* Detach the queue first, because on_undelivered may send new requests to this peer. Those
         * must wait for the next handshake instead of failing in this loop. */
        struct neti_queue failed;
        neti_queue_init(&failed);
        while (lane->queue.first)
            neti_queue_append(&failed, neti_lane_dequeue(lane));
        while (failed.first)
            neti_lane_report_undelivered(lane, neti_queue_pop(&failed));
    }
}

/* Handshake. */

int neti_peer_configure_transfer(struct neti_transfer *transfer, struct neti_peer *peer,
                                 const char *url, char *message)
{
    CURL *easy = transfer->easy;
    const struct net_internode_config *config = &peer->internode->config;
    neti_transfer_set_defaults(easy);
    bool ok = curl_easy_setopt(easy, CURLOPT_URL, url) == CURLE_OK;
    ok = ok && curl_easy_setopt(easy, CURLOPT_HTTPHEADER, peer->headers) == CURLE_OK;
    ok = ok && neti_transfer_configure_tls(easy, url, &config->tls) == BASE_OK;
    curl_easy_setopt(easy, CURLOPT_POST, 1L);
    curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, message);
    curl_easy_setopt(easy, CURLOPT_DNS_CACHE_TIMEOUT, DNS_CACHE_S);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS,
                     (long)(config->connect_timeout_ns / 1000000u));
    return ok ? BASE_OK : BASE_E_NOMEM;
}

static size_t on_hello_body(char *data, size_t one, size_t len, void *ctx)
{
    (void)one;
    struct neti_peer *peer = ctx;
    return base_buf_put(&peer->response_body, data, len) == BASE_OK ? len : 0;
}

/* Logs and records a failed handshake, and reports the queued requests as undelivered. */
static void fail_handshake(struct neti_peer *peer, const struct base_err *err)
{
    base_logf(peer->internode->config.log, peer->failed ? BASE_LOG_DEBUG : BASE_LOG_WARN,
              "internode: %s: %s", peer->address, base_err_text(err));
    peer->failed = true;
    base_format(peer->failure, sizeof peer->failure, "%s", base_err_text(err));
    if (peer->internode->config.on_hello_failed)
        peer->internode->config.on_hello_failed(peer->internode->config.ctx, peer->address, err);
    neti_hello_erase_credential(&peer->hello);
    fail_queues(peer);
}

/* Builds an error from the peer's rejection. Its text is untrusted, so it is truncated and
 * unprintable bytes are replaced. */
static int describe_rejection(const struct neti_peer *peer, long status, struct base_err *err)
{
    char text[ERROR_TEXT_MAX + 1];
    size_t len =
        peer->response_body.len < ERROR_TEXT_MAX ? peer->response_body.len : ERROR_TEXT_MAX;
    for (size_t i = 0; i < len; i++)
        text[i] = peer->response_body.data[i] >= 0x20 && peer->response_body.data[i] < 0x7f
                      ? (char)peer->response_body.data[i]
                      : ' ';
    text[len] = 0;
    return base_err_set(err, peer->rejected ? BASE_E_UNAUTHORIZED : BASE_E_IO,
                        "handshake failed with HTTP status %ld: %s", status, text);
}

/* Completes a handshake when its HTTP request has ended. Installs the new session and schedules the
 * queued requests, or fails them. */
static void on_hello_done(struct neti_transfer *transfer, CURLcode code)
{
    struct neti_peer *peer = BASE_CONTAINER(transfer, struct neti_peer, transfer);
    struct net_internode *internode = peer->internode;
    struct neti_session *session = NULL;
    struct base_err err = {0};
    long status = 0;
    int rc;

    curl_easy_getinfo(transfer->easy, CURLINFO_RESPONSE_CODE, &status);
    peer->rejected = code == CURLE_OK && (status == 401 || status == 403);
    if (neti_transfer_explain_tls_files(code, peer->hello_url, &internode->config.tls, &err))
        rc = base_err_wrap(&err, BASE_E_UNAVAILABLE, "TLS");
    else if (code != CURLE_OK)
        rc = base_err_set(
            &err, code == CURLE_PEER_FAILED_VERIFICATION ? BASE_E_UNAUTHORIZED : BASE_E_UNAVAILABLE,
            "%s", peer->message[0] ? peer->message : curl_easy_strerror(code));
    else if (status != 200)
        rc = describe_rejection(peer, status, &err);
    else
        rc = neti_hello_end(&peer->hello, &internode->config, base_buf_view(&peer->response_body),
                            &session, &err);
    base_buf_fini(&peer->response_body);

    if (rc != BASE_OK) {
        fail_handshake(peer, &err);
        return;
    }

    if (peer->failed)
        base_logf(internode->config.log, BASE_LOG_INFO, "internode: %s: connected", peer->address);
    base_trace(internode->config.log, "%s: session established", peer->address);

    peer->failed = false;
    BASE_ASSERT(!peer->session);
    peer->session = session;
    peer->established_ns = neti_now(internode);
    peer->has_host_id_mismatch = false;
    neti_peer_schedule_flush(peer);
}

/* Obtains the credential for the peer and sends the hello. */
static int start_handshake(struct neti_peer *peer, struct base_err *err)
{
    struct net_internode *internode = peer->internode;
    const struct net_internode_config *config = &internode->config;
    struct neti_credential *credential = &peer->hello.credential;
    bool is_secret = false;

    BASE_ASSERT(!peer->transfer.active && !peer->session);
    BASE_TRY(config->credential(config->ctx, peer->host, peer->port, credential->bytes,
                                &credential->len, &is_secret, err));
    credential->kind = is_secret         ? NETI_KIND_SECRET
                       : credential->len ? NETI_KIND_TOKEN
                                         : NETI_KIND_CERTIFICATE;
    if (credential->kind == NETI_KIND_CERTIFICATE && !config->tls.certificate)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "cannot authenticate the handshake: no cluster secret, token or "
                            "certificate is configured");

    BASE_TRY(neti_hello_begin(&peer->hello, config, err));

    if (!peer->transfer.easy) {
        peer->transfer.easy = neti_transfer_new_handle();
        if (!peer->transfer.easy ||
            neti_peer_configure_transfer(&peer->transfer, peer, peer->hello_url, peer->message) !=
                BASE_OK)
            return base_err_no_memory(err, NULL);
        curl_easy_setopt(peer->transfer.easy, CURLOPT_WRITEFUNCTION, on_hello_body);
        curl_easy_setopt(peer->transfer.easy, CURLOPT_WRITEDATA, peer);
        curl_easy_setopt(peer->transfer.easy, CURLOPT_TIMEOUT_MS,
                         (long)(2 * config->connect_timeout_ns / 1000000u));
    }

    curl_easy_setopt(peer->transfer.easy, CURLOPT_POSTFIELDSIZE, (long)peer->hello.request_len);
    curl_easy_setopt(peer->transfer.easy, CURLOPT_POSTFIELDS, peer->hello.request);
    peer->message[0] = 0;
    base_buf_reset(&peer->response_body);
    internode->stats.hellos++;

    int rc = neti_transfer_start(internode->http, &peer->transfer);
    return rc == BASE_OK ? rc : base_err_set(err, rc, "%s", base_err_describe(rc));
}

/* Flushing. */

/* Returns the nanoseconds until the lane's queue may be sent, or 0 if it may be sent now. */
static uint64_t get_batch_delay_ns(const struct neti_lane *lane, uint64_t now_ns)
{
    const struct net_internode_config *config = &lane->peer->internode->config;
    if (LIST_EMPTY(&lane->in_flight) || LIST_FIRST(&lane->in_flight)->is_held ||
        lane->queue_bytes >= config->gather_bytes)
        return 0;
    uint64_t age_ns = now_ns - LIST_FIRST(&lane->in_flight)->started_ns; /* of the newest POST */
    return age_ns < BATCH_DELAY_NS ? BATCH_DELAY_NS - age_ns : 0;
}

/* Sends the POSTs that are due and returns true if there were any. Lowers *wait_ns to the delay
 * until the lane must be flushed again. */
static bool flush_lane(struct neti_lane *lane, uint64_t now_ns, uint64_t *wait_ns)
{
    const struct net_internode_config *config = &lane->peer->internode->config;
    bool sent = false;
    while (lane->queue.first && lane->in_flight_count - lane->held_count < config->posts_max) {
        uint64_t wait = get_batch_delay_ns(lane, now_ns);
        if (wait == 0 && neti_post_send(lane, now_ns)) {
            sent = true;
            continue;
        }
        if (wait == 0 && lane->queue.first && LIST_EMPTY(&lane->in_flight))
            wait = BATCH_DELAY_NS; /* out of memory; retry later */
        if (wait > 0 && wait < *wait_ns)
            *wait_ns = wait;
        break;
    }
    return sent;
}

/* Starts a handshake or sends the POSTs that are due, and returns true if it attempted either.
 * Lowers *wait_ns as flush_lane() does. */
static bool flush_peer(struct neti_peer *peer, uint64_t now_ns, uint64_t *wait_ns)
{
    bool waiting = false, sent = false;
    for (int i = 0; i < NET_INTERNODE_LANES; i++)
        waiting = waiting || peer->lanes[i].queue.first;
    if (!waiting || peer->transfer.active)
        return false;

    if (!peer->session) {
        struct base_err err = {0};
        if (start_handshake(peer, &err) != BASE_OK) {
            peer->rejected = false;
            fail_handshake(peer, &err);
        }
        return true;
    }

    for (int i = 0; i < NET_INTERNODE_LANES && peer->session; i++)
        sent |= flush_lane(&peer->lanes[i], now_ns, wait_ns);

    /* A request was addressed to a host id other than the one that the peer gave in the handshake.
     * Another node may have taken over the address since then, so drop the session: the next
     * handshake identifies the node that is there now. The session is kept for at least
     * HANDSHAKE_INTERVAL_NS, because requests that are still addressed to the old node would
     * otherwise cause one handshake after another. */
    if (peer->session && peer->has_host_id_mismatch &&
        now_ns - peer->established_ns >= HANDSHAKE_INTERVAL_NS) {
        neti_session_release(peer->session); /* POSTs in flight hold their own reference */
        peer->session = NULL;
    }
    return sent;
}

void neti_peer_schedule_flush(struct neti_peer *peer)
{
    struct net_internode *internode = peer->internode;
    if (!peer->pending) {
        peer->pending = true;
        peer->next_pending = internode->pending;
        internode->pending = peer;
    }
    net_loop_schedule_hook(internode->config.loop, &internode->flush);
}

void neti_peers_flush(struct net_internode *internode)
{
    uint64_t wait_ns = UINT64_MAX, now_ns = neti_now(internode);
    bool sent = false;
    struct neti_peer *peers = internode->pending, *waiting = NULL;

    internode->pending = NULL;

    for (struct neti_peer *peer = peers, *next; peer; peer = next) {
        uint64_t wait = UINT64_MAX;
        next = peer->next_pending;
        peer->pending = false;
        sent |= flush_peer(peer, now_ns, &wait);
        if (wait == UINT64_MAX || peer->pending)
            continue;
        wait_ns = wait < wait_ns ? wait : wait_ns;
        peer->pending = true; /* flushed by the batching timer, not in this iteration */
        peer->next_pending = waiting;
        waiting = peer;
    }

    /* Put the peers that wait for the timer back on the list, which callbacks may have refilled. */
    while (waiting) {
        struct neti_peer *next = waiting->next_pending;
        waiting->next_pending = internode->pending;
        internode->pending = waiting;
        waiting = next;
    }

    if (wait_ns != UINT64_MAX)
        net_loop_arm(internode->config.loop, &internode->batch_timer, wait_ns);
    else
        net_loop_disarm(internode->config.loop, &internode->batch_timer);

    if (sent)
        neti_client_run_transfers(internode->http);

    if (internode->has_new_peer && internode->peers_by_address.count > NETI_PEER_EVICTION_THRESHOLD)
        neti_peers_evict_idle(internode, now_ns);
    internode->has_new_peer = false;
}

/* Peers. */

static void peer_free(struct neti_peer *peer)
{
    struct net_internode *internode = peer->internode;
    neti_transfer_cancel(internode->http, &peer->transfer);

    for (int i = 0; i < NET_INTERNODE_LANES; i++) {
        struct neti_lane *lane = &peer->lanes[i];
        while (!LIST_EMPTY(&lane->in_flight)) {
            struct neti_post *post = LIST_FIRST(&lane->in_flight);
            neti_transfer_cancel(internode->http, &post->transfer);
            while (post->frames.first)
                neti_outbound_request_free(neti_queue_pop(&post->frames));
            neti_post_recycle(post);
        }
        while (lane->queue.first)
            neti_outbound_request_free(neti_lane_dequeue(lane));
        for (struct neti_post *post = lane->idle, *next; post; post = next) {
            next = post->next;
            neti_post_free(post);
        }
    }

    curl_easy_cleanup(peer->transfer.easy);
    neti_hello_erase_credential(&peer->hello);
    neti_session_release(peer->session);
    base_buf_fini(&peer->response_body);
    curl_slist_free_all(peer->headers);
    free(peer->address);
    free(peer);
}

void neti_peers_free(struct net_internode *internode)
{
    for (struct neti_peer *peer = internode->peers, *next; peer; peer = next) {
        next = peer->next;
        peer_free(peer);
    }
    internode->peers = internode->pending = NULL;
    base_hash_fini(&internode->peers_by_address);
}

static struct neti_peer *look_up_peer(struct net_internode *internode, struct base_slice address)
{
    const uint64_t hash = base_checksum(address.data, address.len);
    BASE_HASH_FOREACH_MATCH (struct neti_peer, peer, &internode->peers_by_address, hash, by_address)
        if (base_slice_equal(base_slice_str(peer->address), address))
            return peer;
    return NULL;
}

static bool is_idle(const struct neti_peer *peer, uint64_t now_ns)
{
    bool busy =
        peer->pending || peer->transfer.active || now_ns - peer->used_ns < NETI_PEER_IDLE_NS;
    for (int i = 0; i < NET_INTERNODE_LANES; i++)
        busy = busy || peer->lanes[i].queue.first || peer->lanes[i].in_flight_count;
    return !busy;
}

void neti_peers_evict_idle(struct net_internode *internode, uint64_t now_ns)
{
    for (struct neti_peer **at = &internode->peers; *at;) {
        struct neti_peer *peer = *at;
        if (!is_idle(peer, now_ns)) {
            at = &peer->next;
            continue;
        }
        base_hash_remove(&internode->peers_by_address, &peer->by_address);
        *at = peer->next;
        peer_free(peer);
    }
}

static void format_url(const struct neti_peer *peer, const char *path, char url[NETI_URL_SIZE])
{
    const struct net_internode_config *config = &peer->internode->config;
    const bool https = config->https || config->tls.certificate || config->tls.ca;
    snprintf(url, NETI_URL_SIZE, "%s://%s/internode/v1/%s", https ? "https" : "http",
             peer->authority, path);
}

static bool append_header(struct curl_slist **headers, const char *line)
{
    struct curl_slist *more = curl_slist_append(*headers, line);
    if (more)
        *headers = more;
    return more != NULL;
}

static int peer_init(struct neti_peer *peer, struct net_internode *internode,
                     struct base_slice address)
{
    peer->internode = internode;
    peer->transfer.done = on_hello_done;
    base_buf_init(&peer->response_body, NETI_HELLO_SIZE_MAX);
    for (int i = 0; i < NET_INTERNODE_LANES; i++) {
        peer->lanes[i].peer = peer;
        peer->lanes[i].number = i;
        neti_queue_init(&peer->lanes[i].queue);
    }
    peer->address = strndup((const char *)address.data, address.len);
    if (!peer->address)
        return BASE_E_NOMEM;
    BASE_TRY(net_address_parse(peer->address, peer->host, &peer->port, NULL));
    if (!append_header(&peer->headers, "Expect:") || !append_header(&peer->headers, "Accept:") ||
        !append_header(&peer->headers, "Content-Type: application/octet-stream"))
        return BASE_E_NOMEM;

    const bool is_v6 = strchr(peer->host, ':') != NULL;
    snprintf(peer->authority, sizeof peer->authority, "%s%.254s%s:%u", is_v6 ? "[" : "", peer->host,
             is_v6 ? "]" : "", peer->port);
    format_url(peer, "hello", peer->hello_url);
    format_url(peer, "messages", peer->messages_url);
    return BASE_OK;
}

/* Returns the peer with this address, creating it if necessary. Fails with NOMEM or INVALID. */
static int get_or_create_peer(struct net_internode *internode, struct base_slice address,
                              struct neti_peer **out)
{
    *out = look_up_peer(internode, address);
    if (*out)
        return BASE_OK;

    struct neti_peer *peer = calloc(1, sizeof *peer);
    if (!peer)
        return BASE_E_NOMEM;
    int rc = peer_init(peer, internode, address);
    if (rc != BASE_OK) {
        peer_free(peer);
        return rc;
    }

    peer->next = internode->peers;
    internode->peers = peer;
    base_hash_insert(&internode->peers_by_address, &peer->by_address,
                     base_checksum(address.data, address.len));
    internode->has_new_peer = true;
    *out = peer;
    return BASE_OK;
}

int net_internode_send(struct net_internode *internode, struct base_slice address,
                       struct base_uuid to, int lane_number, bool compress,
                       const struct base_message *message)
{
    const struct net_internode_config *config = &internode->config;
    struct neti_peer *peer;

    BASE_ASSERT(lane_number >= 0 && lane_number < NET_INTERNODE_LANES);
    BASE_ASSERT((message->flags & BASE_MESSAGE_REPLY) == 0);
    if (message->body.len > config->frame_size_max)
        return BASE_E_LIMIT;
    BASE_TRY(get_or_create_peer(internode, address, &peer));

    struct neti_lane *lane = &peer->lanes[lane_number];
    uint64_t now_ns = neti_now(internode);
    struct neti_outbound_request *q = outbound_request_new(message);
    if (!q)
        return BASE_E_NOMEM;
    q->to = to;
    q->queued_ns = now_ns;
    q->deadline_ns =
        now_ns +
        (message->timeout_ms ? message->timeout_ms : NETI_DEFAULT_TIMEOUT_MS) * UINT64_C(1000000);

    /* A full queue first drops its expired requests. An empty queue accepts a request of any
     * size. */
    if (lane->queue_bytes + queued_size(q) > config->queue_bytes_max && lane->queue.first &&
        lane->queue.first->deadline_ns <= now_ns)
        drop_expired(lane, now_ns);
    if (lane->queue.first && lane->queue_bytes + queued_size(q) > config->queue_bytes_max) {
        internode->stats.overloaded++;
        lane->dropped++;
        neti_outbound_request_free(q);
        return BASE_E_OVERLOADED;
    }

    peer->compress = compress;
    peer->used_ns = now_ns;
    neti_lane_enqueue(lane, q);
    neti_peer_schedule_flush(peer);
    return BASE_OK;
}

int net_internode_get_error(struct net_internode *internode, struct base_slice address,
                            struct base_err *err)
{
    const struct neti_peer *peer = look_up_peer(internode, address);
    if (!peer || !peer->failed)
        return BASE_OK;
    return base_err_set(err, peer->rejected ? BASE_E_UNAUTHORIZED : BASE_E_UNAVAILABLE, "%s",
                        peer->failure);
}

int net_internode_each_peer(const struct net_internode *internode,
                            int (*each)(void *ctx, const struct net_internode_peer_stats *peer),
                            void *ctx)
{
    int stop = 0;
    for (const struct neti_peer *peer = internode->peers; peer && !stop; peer = peer->next) {
        struct net_internode_peer_stats stats = {.address = peer->address,
                                                 .connected = peer->session != NULL,
                                                 .version =
                                                     peer->session ? peer->session->version : 0};
        for (int i = 0; i < NET_INTERNODE_LANES; i++) {
            stats.lane_queued[i] = peer->lanes[i].queue_count;
            stats.lane_completed[i] = peer->lanes[i].completed;
            stats.lane_dropped[i] = peer->lanes[i].dropped;
        }
        stop = each(ctx, &stats);
    }
    return stop;
}
