/* The server side of a duplex exchange (duplex.h). libmicrohttpd cannot respond before it has read
 * a request's whole body, so this file takes the connection over.
 *
 * Invariants:
 * 1. At most one request is buffered, and at most one response. A client that sends a request
 *    before it has received the previous response is disconnected.
 * 2. Output is written at the end of the loop iteration, or when the socket becomes writable.
 * 3. The timer is armed while the exchange waits for the client, and not while it waits for the
 *    caller's response. */
#include "net/duplex.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

struct neti_duplex_server {
    struct neti_duplex_server_config config;
    struct net_watch watch;
    int watched; /* the events that the loop watches; 0 for none */
    struct net_hook flush;
    struct net_timer timer;
    /* Input: */
    struct neti_chunk_reader chunks;
    struct base_buf in; /* the beginning of a request's record */
    struct base_mono_ns arrived;
    /* Output: */
    struct base_buf out;
    size_t out_sent;
    bool is_busy;   /* a request has arrived, and its response has not been sent completely */
    unsigned flags; /* of the last record that was put for that request */
    bool is_out_of_memory, has_ended;
};

static const char response_head[] = "HTTP/1.1 200 OK\r\n"
                                    "Content-Type: application/octet-stream\r\n"
                                    "Cache-Control: no-store\r\n"
                                    "X-Content-Type-Options: nosniff\r\n"
                                    "Transfer-Encoding: chunked\r\n\r\n";

static void stop(struct neti_duplex_server *server)
{
    if (server->watched)
        net_loop_unwatch(server->config.loop, &server->watch);
    net_loop_cancel_hook(server->config.loop, &server->flush);
    net_loop_disarm(server->config.loop, &server->timer);
    server->watched = 0;
    server->has_ended = true;
}

static void end_exchange(struct neti_duplex_server *server)
{
    stop(server);
    shutdown(server->watch.fd, SHUT_RDWR);
    server->config.on_end(server->config.ctx);
}

static void on_timeout(struct net_timer *timer)
{
    end_exchange(BASE_CONTAINER(timer, struct neti_duplex_server, timer));
}

/* The socket. Both functions return the number of bytes transferred, 0 if the call would block, or
 * -1 if the connection has ended. */

static ssize_t read_socket(const struct neti_duplex_server *server, uint8_t *out, size_t size)
{
    gnutls_session_t tls = server->config.tls;
    const ssize_t n =
        tls ? gnutls_record_recv(tls, out, size) : recv(server->watch.fd, out, size, 0);
    if (n >= 0)
        return n > 0 ? n : -1;
    return (tls ? !gnutls_error_is_fatal((int)n) : errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

static ssize_t write_socket(const struct neti_duplex_server *server, const uint8_t *data,
                            size_t len)
{
    gnutls_session_t tls = server->config.tls;
    const ssize_t n =
        tls ? gnutls_record_send(tls, data, len) : send(server->watch.fd, data, len, MSG_NOSIGNAL);
    if (n >= 0)
        return n;
    return (tls ? !gnutls_error_is_fatal((int)n) : errno == EAGAIN || errno == EINTR) ? 0 : -1;
}

/* Output. */

/* Writes as much as the socket accepts. Returns false if the exchange must end. */
static bool write_output(struct neti_duplex_server *server)
{
    const struct neti_duplex_server_config *config = &server->config;
    struct base_buf *out = &server->out;

    ssize_t n = 1;
    while (n > 0 && server->out_sent < out->len) {
        n = write_socket(server, out->data + server->out_sent, out->len - server->out_sent);
        if (n < 0)
            return false;
        server->out_sent += (size_t)n;
    }

    const bool is_blocked = n == 0, is_last = (server->flags & NETI_DUPLEX_LAST) != 0;
    const int events = is_blocked ? NET_READABLE | NET_WRITABLE : NET_READABLE;
    if (events != server->watched &&
        net_loop_watch(config->loop, &server->watch, events, NULL) != BASE_OK)
        return false;
    server->watched = events;

    /* The idle timeout runs only while it is the client's turn to read or to send. */
    if ((is_blocked || is_last) && config->idle_timeout_ns)
        net_loop_arm(config->loop, &server->timer, config->idle_timeout_ns);
    else
        net_loop_disarm(config->loop, &server->timer);
    if (is_blocked)
        return true;

    neti_duplex_empty_buffer(out);
    server->out_sent = 0;
    if (is_last && server->is_busy) {
        server->is_busy = false;
        config->on_response_sent(config->ctx);
    }
    return !(server->flags & NETI_DUPLEX_CLOSING);
}

static void on_flush(struct net_hook *hook)
{
    struct neti_duplex_server *server = BASE_CONTAINER(hook, struct neti_duplex_server, flush);
    if (server->is_out_of_memory || !write_output(server))
        end_exchange(server);
}

void neti_duplex_server_put(struct neti_duplex_server *server, unsigned status,
                            struct base_slice bytes, unsigned flags)
{
    uint8_t header[NETI_DUPLEX_RESPONSE_HEADER];
    if (server->has_ended || server->is_out_of_memory)
        return;

    base_put_le32(header, (uint32_t)bytes.len);
    base_put_le16(header + 4, (uint16_t)status);
    base_put_le16(header + 6, (uint16_t)flags);
    server->is_out_of_memory =
        neti_duplex_put_chunk(&server->out, base_slice(header, sizeof header), bytes) != BASE_OK;

    server->flags = flags;
    net_loop_schedule_hook(server->config.loop, &server->flush);
}

/* Input. */

/* Appends bytes of the request's record, and passes the request on when it is complete. Returns
 * false if the bytes are not acceptable. */
static bool take_data(void *ctx, struct base_slice bytes)
{
    struct neti_duplex_server *server = ctx;
    struct base_buf *in = &server->in;

    if (in->len == 0)
        server->arrived = net_loop_now(server->config.loop);
    if (server->is_busy || base_buf_put_slice(in, bytes) != BASE_OK)
        return false;

    if (in->len < NETI_DUPLEX_REQUEST_HEADER)
        return true;
    const size_t size = base_get_le32(in->data), received = in->len - NETI_DUPLEX_REQUEST_HEADER;
    if (received != size)
        return received < size && size <= NETI_DUPLEX_BODY_SIZE_MAX;

    server->is_busy = true;
    server->flags = 0;
    net_loop_disarm(server->config.loop, &server->timer);
    server->config.on_request(server->config.ctx,
                              base_slice(in->data + NETI_DUPLEX_REQUEST_HEADER, size),
                              server->arrived);
    neti_duplex_empty_buffer(in);
    return true;
}

/* Reads once, so that one client cannot occupy the loop. Returns false if the exchange must end. */
static bool read_input(struct neti_duplex_server *server)
{
    uint8_t data[NETI_DUPLEX_READ_SIZE];
    const ssize_t n = read_socket(server, data, sizeof data);
    return n >= 0 &&
           neti_duplex_read_chunks(&server->chunks, base_slice(data, (size_t)n), take_data, server);
}

static void on_ready(struct net_watch *watch, int events)
{
    struct neti_duplex_server *server = BASE_CONTAINER(watch, struct neti_duplex_server, watch);
    if (events & NET_WRITABLE)
        net_loop_schedule_hook(server->config.loop, &server->flush);
    if ((events & NET_READABLE) && !read_input(server))
        end_exchange(server);
}

/* Life cycle. */

struct neti_duplex_server *neti_duplex_server_new(const struct neti_duplex_server_config *config)
{
    const int on = 1;
    struct neti_duplex_server *server = calloc(1, sizeof *server);
    if (!server)
        return NULL;

    server->config = *config;
    server->watch = (struct net_watch){.fd = config->fd, .ready = on_ready};
    server->flush.run = on_flush;
    server->timer.fired = on_timeout;
    base_buf_init(&server->in, NETI_DUPLEX_REQUEST_HEADER + NETI_DUPLEX_BODY_SIZE_MAX);
    base_buf_init(&server->out, SIZE_MAX / 4);

    if (base_buf_put_str(&server->out, response_head) != BASE_OK) {
        neti_duplex_server_free(server);
        return NULL;
    }

    setsockopt(config->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    neti_duplex_server_put(server, 200, (struct base_slice){0}, NETI_DUPLEX_LAST);
    return server;
}

void neti_duplex_server_set_timeout(struct neti_duplex_server *server, uint64_t timeout_ns)
{
    server->config.idle_timeout_ns = timeout_ns;
}

void neti_duplex_server_free(struct neti_duplex_server *server)
{
    if (!server)
        return;
    stop(server);
    base_buf_fini(&server->in);
    base_buf_fini(&server->out);
    free(server);
}
