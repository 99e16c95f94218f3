/* Duplex exchanges: one HTTP/1.1 POST that stays open and carries a series of requests in its
 * chunked body, and their responses in its chunked response. It saves the cost of setting up an
 * HTTP request in libcurl and libmicrohttpd. docs/formats/internode.md specifies the records.
 *
 * An exchange carries one request at a time, as a persistent connection does. Everything here runs
 * on the loop's thread. */
#ifndef NET_DUPLEX_H
#define NET_DUPLEX_H

#include <gnutls/gnutls.h>

#include "net/net.h"
#include "net/transfer.h"

enum {
    NETI_DUPLEX_REQUEST_HEADER = 4,  /* size u32 */
    NETI_DUPLEX_RESPONSE_HEADER = 8, /* size u32, status u16, flags u16 */
    /* A larger body gains nothing. An unauthenticated client may send this much, so it must not
     * exceed NET_HTTP_PROBE_SIZE. */
    NETI_DUPLEX_BODY_SIZE_MAX = 32768,
    /* The largest TLS record, so that GnuTLS never holds back decrypted data. */
    NETI_DUPLEX_READ_SIZE = 16384,
};
enum neti_duplex_flag {
    NETI_DUPLEX_LAST = 1,    /* the record ends the response */
    NETI_DUPLEX_CLOSING = 2, /* the server accepts no further request on this exchange */
};

/* The chunked coding (duplex_chunks.c). */

/* The position in a chunked body. A zeroed struct is at its beginning. */
struct neti_chunk_reader {
    enum {
        NETI_CHUNK_SIZE,
        NETI_CHUNK_SIZE_LF,
        NETI_CHUNK_DATA,
        NETI_CHUNK_DATA_CR,
        NETI_CHUNK_DATA_LF
    } part; /* the next element */
    size_t left, digit_count;
};
/* Passes the data in the next `bytes` of the body to `on_data`. Returns false if that does, or if
 * the body is malformed, has a chunk extension or ends. */
bool neti_duplex_read_chunks(struct neti_chunk_reader *reader, struct base_slice bytes,
                             bool (*on_data)(void *ctx, struct base_slice data), void *ctx);
/* Appends a chunk with one record, which has less than 4 GiB. Returns NOMEM or LIMIT on failure. */
BASE_MUST int neti_duplex_put_chunk(struct base_buf *out, struct base_slice header,
                                    struct base_slice bytes);
/* Empties the buffer, and frees its memory if it is large. */
void neti_duplex_empty_buffer(struct base_buf *buf);

/* Server side (duplex_server.c). */

struct neti_duplex_server;
struct neti_duplex_server_config {
    struct net_loop *loop;
    int fd;                   /* a non-blocking socket, which the caller closes */
    gnutls_session_t tls;     /* NULL for a plain connection */
    uint64_t idle_timeout_ns; /* limit on waiting for the client; 0 for none */
    /* Called for each request. `body` is borrowed. The caller responds, now or later, with
     * neti_duplex_server_put(). */
    void (*on_request)(void *ctx, struct base_slice body, struct base_mono_ns arrived);
    void (*on_response_sent)(void *ctx);
    /* Called once, when the exchange has ended or failed, and never from within a function below.
     * The caller then calls neti_duplex_server_free(), but not from within this callback. */
    void (*on_end)(void *ctx);
    void *ctx;
};
/* Takes over a connection on which the request's headers, and nothing else, have been read. Sends
 * the response's headers and a first, empty response. Returns NULL if out of memory. */
struct neti_duplex_server *neti_duplex_server_new(const struct neti_duplex_server_config *config);
/* Appends a copy of `bytes` to the current response. `flags` is a mask of enum neti_duplex_flag. If
 * memory runs out, the exchange ends. */
void neti_duplex_server_put(struct neti_duplex_server *server, unsigned status,
                            struct base_slice bytes, unsigned flags);
/* Replaces config.idle_timeout_ns from the next wait for the client on. */
void neti_duplex_server_set_timeout(struct neti_duplex_server *server, uint64_t timeout_ns);
void neti_duplex_server_free(struct neti_duplex_server *server); /* accepts NULL */

/* Client side (duplex_client.c). */

enum neti_duplex_state {
    NETI_DUPLEX_CLOSED,
    NETI_DUPLEX_OPENING, /* waits for the server's first, empty response */
    NETI_DUPLEX_READY,
    NETI_DUPLEX_BUSY,    /* a request is in flight */
    NETI_DUPLEX_RETIRED, /* accepts no request, and is about to be closed */
};

/* Before each opening, the caller zeroes the struct and sets its first six members. The exchange
 * takes over `transfer.easy`, which must have the server's URL and the options of TLS. */
struct neti_duplex_client {
    struct net_loop *loop;
    struct net_http_client *http;
    /* Receives a piece of the response. Returns false to abort the exchange. Must not call a
     * function below. */
    bool (*on_body)(struct neti_duplex_client *client, long status, struct base_slice bytes);
    /* Called once for each request. `status` is 0 if no response has begun. If `code` is CURLE_OK,
     * the restrictions of `on_body` apply. */
    void (*on_done)(struct neti_duplex_client *client, long status, CURLcode code);
    struct neti_transfer transfer;
    bool has_tls;

    enum neti_duplex_state state;
    struct net_timer timer; /* closes an exchange that is overdue, idle or retired */
    struct net_watch watch;
    int watched; /* the events that the loop watches; 0 for none */
    /* Output: */
    struct base_buf out;
    size_t out_sent;
    /* Input: */
    uint32_t head_end; /* the last four bytes of the response's headers so far */
    struct neti_chunk_reader chunks;
    uint8_t header[NETI_DUPLEX_RESPONSE_HEADER]; /* of the current record */
    size_t header_len, payload_left;
    long status;
};
/* Starts a CLOSED exchange with a POST to `path` of the server `authority` (HOST:PORT). It becomes
 * READY, or CLOSED after a failure or `timeout_ns`. */
void neti_duplex_client_open(struct neti_duplex_client *client, const char *authority,
                             const char *path, uint64_t timeout_ns);
/* Starts a request on a READY exchange, with a copy of `body`, which has at most
 * NETI_DUPLEX_BODY_SIZE_MAX bytes. Returns false if nothing will be sent; `on_done` is then not
 * called. Must not be called from libcurl's callbacks. */
bool neti_duplex_client_send(struct neti_duplex_client *client, struct base_slice body,
                             uint64_t timeout_ns);
/* Closes the exchange, in any state, without calling `on_done`. */
void neti_duplex_client_close(struct neti_duplex_client *client);

#endif
