/* The client side of a duplex exchange (duplex.h): one libcurl transfer whose upload is paused
 * between requests.
 *
 * Invariants:
 * 1. The timer is armed unless the exchange is CLOSED. libcurl's callbacks cannot cancel their
 *    transfer, so they leave that to the timer.
 * 2. A response is accepted only after libcurl has taken the whole request, so libcurl never reads
 *    a body that its caller has released. */
#include "net/duplex.h"

/* Shorter than the server's timeouts, so that it does not close an exchange that is still used. */
#define IDLE_NS UINT64_C(5000000000)

static void enter_state(struct neti_duplex_client *client, enum neti_duplex_state state,
                        uint64_t timeout_ns)
{
    client->state = state;
    net_loop_arm(client->loop, &client->timer, timeout_ns);
}

void neti_duplex_client_close(struct neti_duplex_client *client)
{
    if (client->state == NETI_DUPLEX_CLOSED)
        return;
    client->state = NETI_DUPLEX_CLOSED;
    neti_transfer_cancel(client->http, &client->transfer);
    net_loop_disarm(client->loop, &client->timer);
}

/* Closes the exchange, and fails the request in flight, if there is one, with `code`. */
static void fail(struct neti_duplex_client *client, CURLcode code)
{
    const bool was_busy = client->state == NETI_DUPLEX_BUSY;
    neti_duplex_client_close(client);
    if (was_busy)
        client->on_done(client, client->status, code);
}

static void on_timer(struct net_timer *timer)
{
    fail(BASE_CONTAINER(timer, struct neti_duplex_client, timer), CURLE_OPERATION_TIMEDOUT);
}

static void on_transfer_done(struct neti_transfer *transfer, CURLcode code)
{
    fail(BASE_CONTAINER(transfer, struct neti_duplex_client, transfer),
         code == CURLE_OK ? CURLE_PARTIAL_FILE : code);
}

/* libcurl's CURLOPT_READFUNCTION. Supplies the next bytes of the request's record. */
static size_t on_upload(char *out, size_t one, size_t size, void *ctx)
{
    (void)one;
    struct neti_duplex_client *client = ctx;
    const struct base_slice body = client->body;
    uint8_t header[NETI_DUPLEX_REQUEST_HEADER];
    size_t len = 0;
    if (client->unsent == 0)
        return CURL_READFUNC_PAUSE;
    base_put_le32(header, (uint32_t)body.len);
    for (; len < size && client->unsent > body.len; client->unsent--)
        out[len++] = (char)header[sizeof header + body.len - client->unsent];
    const size_t count = size - len < client->unsent ? size - len : client->unsent;
    if (count > 0)
        memcpy(out + len, body.data + body.len - client->unsent, count);
    client->unsent -= count;
    return len + count;
}

/* Completes a record, and with the last one the response. */
static void end_record(struct neti_duplex_client *client)
{
    const unsigned flags = base_get_le16(client->header + 6);
    const bool was_busy = client->state == NETI_DUPLEX_BUSY;
    client->header_len = 0;
    if (!(flags & NETI_DUPLEX_LAST))
        return;
    if (flags & NETI_DUPLEX_CLOSING)
        enter_state(client, NETI_DUPLEX_RETIRED, 0);
    else
        enter_state(client, NETI_DUPLEX_READY, IDLE_NS);
    if (was_busy)
        client->on_done(client, client->status, CURLE_OK);
}

/* Consumes a byte of a record's header. Returns false if the header is invalid. */
static bool take_header_byte(struct neti_duplex_client *client, uint8_t byte)
{
    client->header[client->header_len++] = byte;
    if (client->header_len < sizeof client->header)
        return true;
    const long status = base_get_le16(client->header + 4);
    if (status == 0 || (client->status != 0 && client->status != status))
        return false;
    client->status = status;
    client->payload_left = base_get_le32(client->header);
    return client->state == NETI_DUPLEX_BUSY || (status == 200 && client->payload_left == 0);
}

/* libcurl's CURLOPT_WRITEFUNCTION. Returns `len`, or 0 to abort the transfer. */
static size_t on_download(char *data, size_t one, size_t len, void *ctx)
{
    (void)one;
    struct neti_duplex_client *client = ctx;
    client->transfer.needs_input = true;
    for (size_t at = 0; at < len;) {
        if ((client->state != NETI_DUPLEX_BUSY && client->state != NETI_DUPLEX_OPENING) ||
            client->unsent > 0)
            return 0;
        if (client->header_len < sizeof client->header) {
            if (!take_header_byte(client, (uint8_t)data[at++]))
                return 0;
        } else {
            const size_t count = len - at < client->payload_left ? len - at : client->payload_left;
            if (!client->on_body(client, client->status, base_slice(data + at, count)))
                return 0;
            client->payload_left -= count;
            at += count;
        }
        if (client->header_len == sizeof client->header && client->payload_left == 0)
            end_record(client);
    }
    return len;
}

void neti_duplex_client_open(struct neti_duplex_client *client, uint64_t timeout_ns)
{
    CURL *easy = client->transfer.easy;
    BASE_ASSERT(client->state == NETI_DUPLEX_CLOSED);
    client->transfer.done = on_transfer_done;
    client->transfer.needs_input = false; /* libcurl only writes while it connects */
    client->timer.fired = on_timer;
    client->unsent = client->header_len = client->payload_left = 0;
    client->status = 0;
    curl_easy_setopt(easy, CURLOPT_READFUNCTION, on_upload);
    curl_easy_setopt(easy, CURLOPT_READDATA, client);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_download);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, client);
    curl_easy_setopt(easy, CURLOPT_FRESH_CONNECT, 1L);
    curl_easy_setopt(easy, CURLOPT_FORBID_REUSE, 1L);
    if (neti_transfer_start(client->http, &client->transfer) == BASE_OK)
        enter_state(client, NETI_DUPLEX_OPENING, timeout_ns);
}

bool neti_duplex_client_send(struct neti_duplex_client *client, struct base_slice body,
                             uint64_t timeout_ns)
{
    BASE_ASSERT(client->state == NETI_DUPLEX_READY);
    BASE_ASSERT(body.len <= NETI_DUPLEX_BODY_SIZE_MAX);
    client->body = body;
    client->unsent = NETI_DUPLEX_REQUEST_HEADER + body.len;
    client->status = 0;
    if (curl_easy_pause(client->transfer.easy, CURLPAUSE_CONT) != CURLE_OK) {
        neti_duplex_client_close(client);
        return false;
    }
    enter_state(client, NETI_DUPLEX_BUSY, timeout_ns);
    return true;
}
