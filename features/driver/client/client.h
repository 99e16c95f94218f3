/* A CQL native protocol connection to one node, used by `ringlet shell` and `ringlet stress`. It
 * works with Ringlet, Apache Cassandra (3.x to 5) and ScyllaDB, and negotiates the newest protocol
 * version that both sides support.
 *
 * There are two interfaces. Blocking calls such as driver_query() run one request at a time, as the
 * shell does. driver_write(), driver_read() and driver_next_message() keep many requests in flight
 * without blocking, driven by socket readiness, as stress does. Only one thread may use a
 * connection at a time. */
#ifndef FEATURES_DRIVER_CLIENT_CLIENT_H
#define FEATURES_DRIVER_CLIENT_CLIENT_H

#include "cql/wire/extensions.h"
#include "cql/wire/wire.h"
#include "net/net.h"

struct net_tls_client;

struct driver_config {
    const char *host;
    uint16_t port;
    int version;                     /* protocol version, 3 to 5; 0 negotiates the newest */
    const char *cql_version;         /* CQL language version; NULL for any 3.x */
    bool lz4;                        /* use compression if the node supports it */
    const char *user, *password;     /* may be NULL; borrowed while the connection is open */
    bool relays;                     /* send CQL_RELAY_KEY if the node supports it */
    char ticket[CQL_TICKET_LEN + 1]; /* for that key, or empty; the node may replace it */
    int connect_timeout_ms, request_timeout_ms;
    bool is_urgent;    /* a login with a ticket gets no more than connect_timeout_ms */
    bool has_fallback; /* so does resolving `host`, because the caller can try another node */
    bool ssl;
    /* Used if `ssl` is set: the optional client certificate and key, and the CA that verifies the
     * node (NULL for the system's CAs). */
    struct net_tls_config tls;
    /* Polled while waiting. If it returns true, the call fails with INTERRUPTED. May be NULL. */
    bool (*interrupted)(void *ctx);
    void *interrupted_ctx;
};

/* Implements config.interrupted for a volatile sig_atomic_t, passed as `flag`, that a signal
 * handler sets. */
bool driver_is_flagged(void *flag);

/* Highest stream id that blocking calls use. Higher ids are free for non-blocking requests on the
 * same connection. */
#define DRIVER_CALL_STREAM_MAX 16383

/* The reason for which driver_open() has returned UNAUTHORIZED, or UNAVAILABLE for the last. */
enum driver_denial {
    DRIVER_DENIAL_LOGIN,              /* the user name or password is missing or wrong */
    DRIVER_DENIAL_CLIENT_CERTIFICATE, /* the server requires a trusted client certificate */
    DRIVER_DENIAL_SERVER_CERTIFICATE, /* the server's certificate is not trusted */
    DRIVER_DENIAL_LOCAL_USER,         /* the server does not admit the user of this process */
    DRIVER_DENIAL_OUTAGE,             /* the server responds, but cannot read the role */
};

struct driver_connection {
    struct driver_config config;
    int fd;                     /* -1 if closed */
    struct net_tls_client *tls; /* NULL without TLS */
    uint8_t version;
    bool compressed;
    bool can_sync;      /* the server supports CQL_SYNC_KEY */
    bool can_relay;     /* it supports CQL_RELAY_KEY, and config.relays is set */
    bool requests_sync; /* set by the caller: blocking calls send that key if they can */
    bool is_copying;    /* likewise for CQL_COPY_KEY */
    struct cql_wire_in in;
    struct cql_wire_out out;
    struct base_buf received;
    size_t read_at; /* bytes of `received` already consumed */
    size_t wanted;  /* bytes needed before decoding can make progress */
    size_t sent_at; /* bytes of out.bytes already sent */
    int16_t stream; /* stream id of the last blocking call */
    enum driver_denial denial;
};

/* Connects, negotiates a protocol version and authenticates. Returns UNAVAILABLE if the node is
 * unreachable, UNAUTHORIZED with the reason in c->denial, INVALID if the server uses a
 * different protocol, TIMEOUT, VERSION or IO. After a failure there is nothing to close. */
BASE_MUST int driver_open(struct driver_connection *c, const struct driver_config *config,
                          struct base_err *err);
void driver_close(struct driver_connection *c);

/* Blocking interface. */

struct driver_reply {
    struct cql_prefix prefix;
    bool is_error;
    struct cql_error error;        /* valid if is_error */
    struct cql_result_info result; /* valid unless is_error */
};
/* Send a request and wait for the response. They return OK if the node responded, even with an
 * error (reply->is_error). All data in *reply is allocated in `arena`. The connection remains
 * usable after TIMEOUT or INTERRUPTED, but not after CLOSED, IO or INVALID. */
BASE_MUST int driver_query(struct driver_connection *c, struct base_arena *arena,
                           const struct cql_query *query, bool tracing, struct driver_reply *reply,
                           struct base_err *err);
BASE_MUST int driver_prepare(struct driver_connection *c, struct base_arena *arena,
                             struct base_slice text, struct driver_reply *reply,
                             struct base_err *err);
BASE_MUST int driver_batch(struct driver_connection *c, struct base_arena *arena,
                           const struct cql_batch_request *batch, struct driver_reply *reply,
                           struct base_err *err);
/* Sends up to 8,000 batches at once, and waits for all responses within one request timeout.
 * replies[i] is set to the response to batches[i]. Any failure leaves the connection unusable. */
BASE_MUST int driver_batches(struct driver_connection *c, struct base_arena *arena,
                             const struct cql_batch_request *batches, size_t count,
                             struct driver_reply *replies, struct base_err *err);
/* Execute a prepared statement in two steps: the first sends the request and the second waits for
 * the response. Only one may be outstanding per connection. */
BASE_MUST int driver_execute_begin(struct driver_connection *c, const struct cql_execute *execute,
                                   struct base_err *err);
/* Like driver_execute_begin(), for a statement that is not prepared. */
BASE_MUST int driver_query_begin(struct driver_connection *c, const struct cql_query *query,
                                 struct base_err *err);
BASE_MUST int driver_execute_end(struct driver_connection *c, struct base_arena *arena,
                                 struct driver_reply *reply, struct base_err *err);
/* Waits at most `timeout_ms` until one of the connections has input, and stores its index in
 * *first. Uses the interrupt callback of the first connection. After TIMEOUT, INTERRUPTED or IO,
 * the caller may wait again. */
BASE_MUST int driver_wait(struct driver_connection *const *cql, size_t count, int timeout_ms,
                          size_t *first, struct base_err *err);
/* Executes `text` at consistency level ONE, without bind values or paging. An error response is
 * returned as INVALID with the node's message. */
BASE_MUST int driver_simple_query(struct driver_connection *c, struct base_arena *arena,
                                  const char *text, struct driver_reply *reply,
                                  struct base_err *err);

/* Non-blocking interface. */

/* Sends the requests that were appended to c->out with cql_wire_begin() and related functions.
 * Returns OK if everything was sent, BUSY if the caller must wait until the socket is writable,
 * CLOSED or IO. */
BASE_MUST int driver_write(struct driver_connection *c, struct base_err *err);
/* Reads available data from the socket. Returns OK if any arrived, BUSY if none did, CLOSED, IO or
 * NOMEM. */
BASE_MUST int driver_read(struct driver_connection *c, struct base_err *err);
/* Decodes the next message from the received data. Its body stays valid until the next call. */
enum cql_wire_step driver_next_message(struct driver_connection *c, struct cql_message *message,
                                       struct base_err *err);
/* Decodes an ERROR or RESULT message into `reply`, which must be zeroed. Allocates from `arena`. */
BASE_MUST int driver_decode_reply(struct driver_connection *c, struct base_arena *arena,
                                  struct cql_message *message, struct driver_reply *reply,
                                  struct base_err *err);

#endif
