/* A TCP listener with plain or TLS connections, driven by the event loop. The caller implements the
 * protocol on top (the CQL native protocol). All functions must be called on the loop's thread. */
#ifndef NET_BYTE_STREAM_H
#define NET_BYTE_STREAM_H

#include <sys/uio.h>

#include "net/net.h"

struct net_stream_server;
struct net_stream_tls; /* per-connection TLS state */

/* A connection. The caller provides the storage, which must stay valid from the `accepted` callback
 * until net_stream_close(). A plain connection allocates nothing else. */
struct net_stream {
    struct net_watch watch;
    struct net_stream_server *server;
    struct net_stream_tls *tls; /* NULL if plain or not yet determined */
    /* Called when the stream is readable (which includes end of stream and errors) or writable
     * again. Reports the events requested with net_stream_set_interest(), initially NET_READABLE.
     * May close the stream. */
    void (*ready)(struct net_stream *stream, int events);
    uint8_t wanted;   /* enum net_event mask requested by the caller */
    uint8_t watched;  /* enum net_event mask registered with the loop */
    bool undecided;   /* the first byte received will select plain or TLS */
    bool handshaking; /* the TLS handshake is in progress */
};

struct net_stream_peer {
    char address[64]; /* numeric */
    uint16_t port;
};

struct net_stream_server_config {
    const char *host; /* numeric address */
    uint16_t port;    /* 0 selects any free port */
    /* Advice appended to the error if the port is in use, such as "choose one with --cql
     * HOST:PORT". */
    const char *port_hint;
    struct net_tls_config tls; /* TLS is enabled if a certificate is set */
    bool tls_optional;         /* also accept plain connections on the same port */
    /* Called for each new connection. Returns zeroed storage for it with `ready` set, or NULL to
     * close it immediately. */
    struct net_stream *(*accepted)(void *ctx, const struct net_stream_peer *peer);
    void *ctx;
};
/* Starts listening. Returns BUSY if the address is in use, or CONFIG if it is not local or the
 * certificates cannot be loaded. */
BASE_MUST int net_stream_server_open(struct net_loop *loop,
                                     const struct net_stream_server_config *config,
                                     struct net_stream_server **out, struct base_err *err);
/* Stops accepting connections. Existing connections stay open. */
void net_stream_server_stop(struct net_stream_server *server);
/* Makes a stopped server listen again on the same port. Returns BUSY if the port has been taken;
 * the server then remains stopped. */
BASE_MUST int net_stream_server_resume(struct net_stream_server *server, struct base_err *err);
/* Frees the server. All of its connections must have been closed. */
void net_stream_server_close(struct net_stream_server *server);
uint16_t net_stream_server_port(const struct net_stream_server *server); /* 0 if stopped */
/* Checks that the address is free and the certificates can be loaded. Returns BUSY or CONFIG like
 * net_stream_server_open(). */
BASE_MUST int net_stream_probe(const struct net_stream_server_config *config, struct base_err *err);

#define NET_STREAM_END (-1)
/* Reads without blocking. Returns the number of bytes read, 0 if none are available, or
 * NET_STREAM_END if the peer closed the connection or it failed. */
ssize_t net_stream_read(struct net_stream *stream, void *out, size_t size);
/* Returns the number of bytes that wait in the socket, including the overhead of TLS. */
size_t net_stream_count_arrived(const struct net_stream *stream);
/* Writes without blocking. Returns the number of bytes written, 0 if the write would block (wait
 * for NET_WRITABLE), or NET_STREAM_END if the connection failed. The next write must start with the
 * bytes that were not written. */
ssize_t net_stream_write(struct net_stream *stream, struct base_slice bytes);
/* Sets the events that `ready` reports, as a mask of enum net_event (0 for none). Fails if the loop
 * cannot watch the descriptor. */
BASE_MUST int net_stream_set_interest(struct net_stream *stream, int events, struct base_err *err);
bool net_stream_is_tls(const struct net_stream *stream);
/* Closes the connection. May be called at any time, including from `ready`, which is not called
 * again. The caller may then reuse the storage. */
void net_stream_close(struct net_stream *stream);

#endif
