/* Internal declarations of net/: the acceptor, HTTP connection tracking and server-side TLS. */
#ifndef NET_PRIVATE_H
#define NET_PRIVATE_H

#include <gnutls/abstract.h>
#include <gnutls/gnutls.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/net.h"
#include "net/pending.h"
#include "net/tls.h"

struct net_loop;

struct neti_tls_connection; /* per-connection TLS state */

/* acceptor.c. */

union neti_address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};
/* Writes the numeric form of an IPv4 or IPv6 address to `host`, and returns its port. */
uint16_t neti_address_print(const struct sockaddr *address, char host[64]);
/* Opens a non-blocking listening socket on *port, or on any free port if that is 0. Returns it in
 * *out and its port in *port. `port_hint`, which may be NULL, is added to the message of BUSY. */
BASE_MUST int neti_listen(const char *host, uint16_t *port, int backlog, const char *port_hint,
                          int *out, struct base_err *err);
/* Returns the current soft RLIMIT_NOFILE of the process. */
uint64_t neti_get_descriptor_limit(void);
/* Accepts connections from a listening socket. The caller zeroes it and sets the callbacks and the
 * share before neti_acceptor_start(). It is used on the loop's thread. */
struct neti_acceptor {
    /* Takes over `fd`, a non-blocking socket. May call neti_acceptor_stop. */
    void (*accepted)(struct neti_acceptor *acceptor, int fd, const union neti_address *from,
                     socklen_t len);
    /* Returns true while new connections should wait in the backlog. May be NULL. */
    bool (*is_full)(struct neti_acceptor *acceptor);
    /* A new connection is closed if the process uses this many eighths of its descriptors. */
    unsigned descriptor_eighths;
    struct net_loop *loop; /* NULL unless it is listening */
    struct net_watch watch;
    struct net_timer resume; /* ends a pause in accepting */
};
/* Takes over the non-blocking listening socket `fd`, also on failure. */
BASE_MUST int neti_acceptor_start(struct neti_acceptor *acceptor, struct net_loop *loop, int fd,
                                  struct base_err *err);
/* Accepts one waiting connection now. Returns false if no further one can be accepted at once. */
bool neti_acceptor_accept(struct neti_acceptor *acceptor);
/* Closes the socket. Does nothing if the acceptor is not listening. */
void neti_acceptor_stop(struct neti_acceptor *acceptor);
/* Records the errno that net_loop_get_accept_error returns (loop.c). */
void neti_loop_record_accept_error(struct net_loop *loop, int errnum);

/* http_connections.c. */

/* The tracking state of one HTTP connection. */
struct neti_connection {
    struct neti_tls_connection *link; /* NULL for a plain connection */
    TAILQ_ENTRY(neti_connection) lru_link;
    struct net_pending pending;
    char address[64]; /* of the client, numeric */
    int fd, kind;     /* `kind` is an enum net_http_kind */
    /* `is_in_lru`: it is in its class's LRU list, so no request is being handled. `is_evicted`: its
     * socket has been shut down and it no longer counts against the quota. */
    bool is_in_lru, is_evicted;
    bool request_started;  /* a request has started to arrive */
    uint64_t since_ns;     /* time of the last activity: connect, body data or end of a request */
    size_t received_bytes; /* body bytes received since then */
};
/* Tracks the connections of one HTTP server and enforces the quota of each connection class. */
struct neti_connections {
    struct net_loop *loop;
    /* evictable connections, longest idle first */
    TAILQ_HEAD(, neti_connection) lists[NET_HTTP_KINDS];
    /* open connections and quota of each class */
    unsigned counts[NET_HTTP_KINDS], slots[NET_HTTP_KINDS];
    struct net_pending_set pending;      /* the unauthenticated connections, idle or busy */
    uint64_t unauthenticated_timeout_ns; /* idle timeout of unauthenticated connections; 0: none */
    struct net_timer timer;              /* fires at the next eviction */
};
/* Initializes the tracker with `slots` connection slots in total. If `slots` is 0, there is no
 * limit. If `unauthenticated_timeout_s` is 0, there is no such timeout. */
void neti_connections_init(struct neti_connections *tracker, struct net_loop *loop, unsigned slots,
                           unsigned unauthenticated_timeout_s);
void neti_connections_fini(struct neti_connections *tracker);
/* Shuts down all idle connections. Returns true if any connections remain. */
bool neti_connections_drain(struct neti_connections *tracker);
/* Starts tracking a new connection as unauthenticated. Evicts another such connection if they have
 * used up their share of the descriptors, or if `needs_slot` is set. */
void neti_connection_begin(struct neti_connections *tracker, struct neti_connection *c, int fd,
                           bool needs_slot);
/* Stops tracking a connection that has been closed. */
void neti_connection_end(struct neti_connections *tracker, struct neti_connection *c);
/* Records that `bytes` bytes of a request body have arrived. */
void neti_connection_record_bytes(struct neti_connections *tracker, struct neti_connection *c,
                                  size_t bytes);
/* Marks the connection as busy when a complete request is dispatched, and as idle again after the
 * response. A busy connection is never evicted once it has authenticated. */
void neti_connection_set_busy(struct neti_connections *tracker, struct neti_connection *c,
                              bool busy);
/* Moves the connection to class `kind`. It must be busy. */
void neti_connection_set_kind(struct neti_connections *tracker, struct neti_connection *c,
                              enum net_http_kind kind);

/* tls.c. */

/* Returns the GnuTLS priority string for the accepted versions. */
const char *neti_tls_priorities(const struct net_tls_config *config);
/* Like gnutls_strerror(), but never translated. */
const char *neti_tls_describe_error(int code);
/* Loads a listener's TLS files. Returns CONFIG if a file is missing, is not PEM, or does not match
 * the others. */
BASE_MUST int neti_tls_open(const struct net_tls_config *config, struct net_tls **out,
                            struct base_err *err);
void neti_tls_close(struct net_tls *tls); /* links may outlive `tls` */
/* Creates the TLS state for a new connection. Reloads the files if they changed, and requests a
 * client certificate if a CA is configured. Returns NULL if out of memory. */
struct neti_tls_connection *neti_tls_accept(struct net_tls *tls, gnutls_session_t session);
void neti_tls_connection_free(struct neti_tls_connection *link); /* accepts NULL */
/* Returns the certificate chain and key to present. They stay valid as long as `link` does. */
void neti_tls_get_certificate(const struct neti_tls_connection *link, gnutls_pcert_st **chain,
                              unsigned *chain_len, gnutls_privkey_t *key);
/* Returns true if the certificate that the connection presents is valid for `host`, which is a DNS
 * name or a numeric address. */
bool neti_tls_covers_host(const struct neti_tls_connection *link, const char *host);
/* Returns true if the client presented a certificate that the CA verifies. */
bool neti_tls_is_client_trusted(struct neti_tls_connection *link, gnutls_session_t session);

#endif
