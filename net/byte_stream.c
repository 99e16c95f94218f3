/* Plain and TLS server connections on the event loop.
 *
 * Invariants:
 *  1. A stream's descriptor is watched for the events that its caller requested or, during a TLS
 *     handshake, for those that GnuTLS needs. The caller is notified only for the former.
 *  2. Data that GnuTLS has decrypted but the caller has not read does not make the descriptor
 *     readable. If such data exists and the caller wants to read, the caller is notified at the end
 *     of the loop iteration.
 *  3. Accepting pauses when the process runs out of descriptors, so that the loop does not spin. */
#include "net/byte_stream.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/net_private.h"

enum { BACKLOG = 1024, TLS_FIRST_BYTE = 0x16, RECORDS_PER_READ_MAX = 1024 };

struct net_stream_server {
    struct net_loop *loop;
    struct neti_acceptor acceptor;
    struct net_stream_server_config config;
    struct net_tls *tls; /* NULL without TLS */
    gnutls_certificate_credentials_t credentials;
    gnutls_priority_t priorities;
    uint16_t port;
};

struct net_stream_tls {
    struct net_stream *stream;
    gnutls_session_t session;
    struct neti_tls_connection *link; /* the certificates that this connection uses */
    struct net_hook hook;             /* delivers data that GnuTLS has buffered (invariant 2) */
    bool has_unsent_record;           /* GnuTLS holds an unsent record, which must be sent first */
    bool has_ended;                   /* no more input will arrive */
    bool broken; /* the session failed; reads and writes return NET_STREAM_END */
};

/* Listening. */

int net_stream_probe(const struct net_stream_server_config *config, struct base_err *err)
{
    uint16_t port = config->port;
    int fd;
    BASE_TRY(neti_listen(config->host, &port, BACKLOG, config->port_hint, &fd, err));
    close(fd);
    struct net_tls *tls = NULL;
    if (config->tls.certificate)
        BASE_TRY(neti_tls_open(&config->tls, &tls, err));
    neti_tls_close(tls);
    return BASE_OK;
}

/* GnuTLS callback that supplies the server's certificate and key. */
static int on_certificate(gnutls_session_t session, const struct gnutls_cert_retr_st *info,
                          gnutls_pcert_st **chain, unsigned *chain_len, gnutls_ocsp_data_st **ocsp,
                          unsigned *ocsp_len, gnutls_privkey_t *key, unsigned *flags)
{
    const struct net_stream_tls *tls = gnutls_session_get_ptr(session);
    (void)info;
    neti_tls_get_certificate(tls->link, chain, chain_len, key);
    *ocsp = NULL;
    *ocsp_len = 0;
    *flags = 0;
    return 0;
}

static int open_tls(struct net_stream_server *server, struct base_err *err)
{
    BASE_TRY(neti_tls_open(&server->config.tls, &server->tls, err));
    if (gnutls_certificate_allocate_credentials(&server->credentials) != 0 ||
        gnutls_priority_init(&server->priorities, neti_tls_priorities(&server->config.tls), NULL) !=
            0)
        return base_err_no_memory(err, "TLS");
    gnutls_certificate_set_retrieve_function3(server->credentials, on_certificate);
    return BASE_OK;
}

static void on_accepted(struct neti_acceptor *acceptor, int fd, const union neti_address *from,
                        socklen_t len);

int net_stream_server_open(struct net_loop *loop, const struct net_stream_server_config *config,
                           struct net_stream_server **out, struct base_err *err)
{
    *out = NULL;
    struct net_stream_server *server = calloc(1, sizeof *server);
    if (!server)
        return base_err_no_memory(err, "listener");

    server->loop = loop;
    server->config = *config;
    server->acceptor.accepted = on_accepted;
    server->acceptor.descriptor_eighths = 6; /* less than the HTTP server, which peers need */
    server->port = config->port;

    int rc = config->tls.certificate ? open_tls(server, err) : BASE_OK;
    if (rc == BASE_OK)
        rc = net_stream_server_resume(server, err);
    if (rc != BASE_OK) {
        net_stream_server_close(server);
        return rc;
    }

    *out = server;
    return BASE_OK;
}

void net_stream_server_stop(struct net_stream_server *server)
{
    neti_acceptor_stop(&server->acceptor);
}

int net_stream_server_resume(struct net_stream_server *server, struct base_err *err)
{
    int fd;
    BASE_TRY(neti_listen(server->config.host, &server->port, BACKLOG, server->config.port_hint, &fd,
                         err));
    int rc = neti_acceptor_start(&server->acceptor, server->loop, fd, err);
    if (rc != BASE_OK)
        net_stream_server_stop(server);
    return rc;
}

void net_stream_server_close(struct net_stream_server *server)
{
    if (!server)
        return;
    net_stream_server_stop(server);
    neti_tls_close(server->tls);
    if (server->credentials)
        gnutls_certificate_free_credentials(server->credentials);
    if (server->priorities)
        gnutls_priority_deinit(server->priorities);
    free(server);
}

struct net_tls *net_stream_server_get_tls(const struct net_stream_server *server)
{
    return server->tls;
}

uint16_t net_stream_server_port(const struct net_stream_server *server)
{
    return server->acceptor.loop ? server->port : 0;
}

/* TLS. */

/* Notifies the caller of decrypted data that GnuTLS has buffered (invariant 2). */
static void on_buffered_data(struct net_hook *hook)
{
    struct net_stream *stream = BASE_CONTAINER(hook, struct net_stream_tls, hook)->stream;
    if (stream->wanted & NET_READABLE)
        stream->ready(stream, NET_READABLE);
}

/* Creates the TLS session of a connection. Returns false on failure, after which stream->tls may be
 * set. */
static bool begin_tls(struct net_stream *stream)
{
    struct net_stream_server *server = stream->server;
    struct net_stream_tls *tls = calloc(1, sizeof *tls);
    if (!tls)
        return false;

    tls->stream = stream;
    tls->hook.run = on_buffered_data;
    if (gnutls_init(&tls->session, GNUTLS_SERVER | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL) != 0) {
        free(tls);
        return false;
    }

    stream->tls = tls;
    stream->handshaking = true;
    gnutls_session_set_ptr(tls->session, tls);
    gnutls_transport_set_int(tls->session, stream->watch.fd);

    tls->link = neti_tls_accept(server->tls, tls->session);
    return tls->link && gnutls_priority_set(tls->session, server->priorities) == 0 &&
           gnutls_credentials_set(tls->session, GNUTLS_CRD_CERTIFICATE, server->credentials) == 0;
}

static void free_tls(struct net_stream *stream)
{
    struct net_stream_tls *tls = stream->tls;
    if (!tls)
        return;
    net_loop_cancel_hook(stream->server->loop, &tls->hook);
    if (!stream->handshaking && !tls->broken)
        gnutls_bye(tls->session, GNUTLS_SHUT_WR); /* best effort; does not block */
    gnutls_deinit(tls->session);
    neti_tls_connection_free(tls->link);
    free(tls);
    stream->tls = NULL;
}

static int update_watch(struct net_stream *stream, int events, struct base_err *err)
{
    if (events == stream->watched)
        return BASE_OK;
    if (events)
        BASE_TRY(net_loop_watch(stream->server->loop, &stream->watch, events, err));
    else
        net_loop_unwatch(stream->server->loop, &stream->watch);
    stream->watched = (uint8_t)events;
    return BASE_OK;
}

static bool is_transient(int code)
{
    return code == GNUTLS_E_AGAIN || code == GNUTLS_E_INTERRUPTED;
}

/* Advances the handshake. Returns true when it has finished. A failure is reported to the caller as
 * end of stream on the next read. */
static bool advance_handshake(struct net_stream *stream)
{
    struct net_stream_tls *tls = stream->tls;
    int code = gnutls_handshake(tls->session);
    if (code < 0 && !gnutls_error_is_fatal(code)) {
        bool writes = is_transient(code) && gnutls_record_get_direction(tls->session) == 1;
        if (update_watch(stream, writes ? NET_WRITABLE : NET_READABLE, NULL) == BASE_OK)
            return false;
        tls->broken = true;
    }

    bool requires_certificate = stream->server->config.tls.require_client_auth;
    bool refused =
        code >= 0 && requires_certificate && !neti_tls_is_client_trusted(tls->link, tls->session);
    if (refused) /* send the reason to the client */
        gnutls_alert_send(tls->session, GNUTLS_AL_FATAL, GNUTLS_A_BAD_CERTIFICATE);
    else if (code < 0)
        gnutls_alert_send_appropriate(tls->session, code);

    tls->broken = tls->broken || code < 0 || refused;
    stream->handshaking = false;
    return true;
}

/* Connections. */

/* Selects plain or TLS by peeking at the first byte. Returns false if that has not arrived yet. If
 * the connection has ended instead, returns true and the caller reads end of stream. */
static bool detect_tls(struct net_stream *stream)
{
    uint8_t first = 0;
    ssize_t n = recv(stream->watch.fd, &first, 1, MSG_PEEK);
    if (n < 0 && (errno == EAGAIN || errno == EINTR))
        return false;
    stream->undecided = false;
    if (n == 1 && first == TLS_FIRST_BYTE && !begin_tls(stream) && stream->tls)
        stream->tls->broken = true;
    return true;
}

static void on_ready(struct net_watch *watch, int events)
{
    struct net_stream *stream = BASE_CONTAINER(watch, struct net_stream, watch);
    if (stream->undecided && !detect_tls(stream))
        return;
    if (stream->handshaking) {
        if (!advance_handshake(stream))
            return;
        if (update_watch(stream, stream->wanted, NULL) != BASE_OK)
            stream->tls->broken = true;
        events = NET_READABLE | NET_WRITABLE;
    }
    events &= stream->wanted | (stream->tls && stream->tls->broken ? NET_READABLE : 0);
    if (events)
        stream->ready(stream, events);
}

static void on_accepted(struct neti_acceptor *acceptor, int fd, const union neti_address *from,
                        socklen_t len)
{
    struct net_stream_server *server = BASE_CONTAINER(acceptor, struct net_stream_server, acceptor);
    (void)len;
    struct net_stream_peer peer = {.port = 0};
    int on = 1;

    peer.port = neti_address_print(&from->any, peer.address);
    struct net_stream *stream = server->config.accepted(server->config.ctx, &peer);
    if (!stream) {
        close(fd);
        return;
    }

    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    net_socket_keep_alive(fd);

    stream->server = server;
    stream->watch.fd = fd;
    stream->watch.ready = on_ready;
    stream->wanted = NET_READABLE;
    stream->undecided = server->tls && server->config.tls_optional;

    bool ok = !server->tls || stream->undecided || begin_tls(stream);
    if (!ok || update_watch(stream, NET_READABLE, NULL) != BASE_OK) {
        if (stream->tls)
            stream->tls->broken = true;
        else
            shutdown(fd, SHUT_RDWR);
        stream->handshaking = false;
        stream->ready(stream, NET_READABLE); /* the caller reads end of stream */
    }
}

size_t net_stream_count_arrived(const struct net_stream *stream)
{
    int count = 0;
    return ioctl(stream->watch.fd, FIONREAD, &count) == 0 && count > 0 ? (size_t)count : 0;
}

/* Returns whether the next read has a result for which the socket may not become readable. */
static bool has_buffered_input(const struct net_stream_tls *tls)
{
    return tls->has_ended || gnutls_record_check_pending(tls->session) > 0;
}

/* Implements net_stream_read() for a TLS connection. GnuTLS returns one record at a time, and some
 * drivers send a record for each request. Reading only one would leave an overload in the socket,
 * where its age is unknown. */
static ssize_t read_tls(struct net_stream_tls *tls, uint8_t *out, size_t size)
{
    size_t len = 0;
    for (int i = 0; i < RECORDS_PER_READ_MAX && len < size && !tls->has_ended; i++) {
        const ssize_t n = gnutls_record_recv(tls->session, out + len, size - len);
        if (n < 0 && n != GNUTLS_E_INTERRUPTED && !gnutls_error_is_fatal((int)n))
            break;

        len += n > 0 ? (size_t)n : 0;
        tls->broken = n < 0 && n != GNUTLS_E_INTERRUPTED;
        tls->has_ended = tls->broken || n == 0;
    }

    if (len && has_buffered_input(tls) && (tls->stream->wanted & NET_READABLE))
        net_loop_schedule_hook(tls->stream->server->loop, &tls->hook);
    return len || !tls->has_ended ? (ssize_t)len : NET_STREAM_END;
}

ssize_t net_stream_read(struct net_stream *stream, void *out, size_t size)
{
    BASE_ASSERT(size > 0);
    if (stream->tls)
        return stream->tls->broken ? NET_STREAM_END : read_tls(stream->tls, out, size);

    ssize_t n;
    do
        n = recv(stream->watch.fd, out, size, 0);
    while (n < 0 && errno == EINTR);
    return n > 0 ? n : n < 0 && errno == EAGAIN ? 0 : NET_STREAM_END;
}

/* Implements net_stream_write() for a TLS connection. */
static ssize_t write_tls(struct net_stream_tls *tls, struct base_slice bytes)
{
    size_t at = 0;
    while (at < bytes.len) {
        ssize_t n = tls->has_unsent_record
                        ? gnutls_record_send(tls->session, NULL, 0)
                        : gnutls_record_send(tls->session, bytes.data + at, bytes.len - at);
        tls->has_unsent_record = n < 0 && is_transient((int)n);
        if (tls->has_unsent_record)
            return (ssize_t)at;
        if (n < 0) {
            tls->broken = true;
            return NET_STREAM_END;
        }
        at += (size_t)n;
    }
    BASE_ASSERT(at == bytes.len);
    return (ssize_t)at;
}

ssize_t net_stream_write(struct net_stream *stream, struct base_slice bytes)
{
    ssize_t n;
    if (stream->handshaking)
        return 0;
    if (stream->tls)
        return stream->tls->broken ? NET_STREAM_END : write_tls(stream->tls, bytes);
    do
        n = send(stream->watch.fd, bytes.data, bytes.len, MSG_NOSIGNAL);
    while (n < 0 && errno == EINTR);
    return n >= 0 ? n : errno == EAGAIN ? 0 : NET_STREAM_END;
}

int net_stream_set_interest(struct net_stream *stream, int events, struct base_err *err)
{
    stream->wanted = (uint8_t)events;
    if (stream->handshaking)
        return BASE_OK;
    if (stream->tls && (events & NET_READABLE) && has_buffered_input(stream->tls))
        net_loop_schedule_hook(stream->server->loop, &stream->tls->hook);
    return update_watch(stream, events, err);
}

bool net_stream_is_tls(const struct net_stream *stream)
{
    return stream->tls != NULL;
}

void net_stream_close(struct net_stream *stream)
{
    free_tls(stream);
    if (stream->watched)
        net_loop_unwatch(stream->server->loop, &stream->watch);
    stream->watched = 0;
    if (stream->watch.fd >= 0)
        close(stream->watch.fd);
    stream->watch.fd = -1;
}
