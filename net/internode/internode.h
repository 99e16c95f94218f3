/* Internode messaging over HTTP, the counterpart of Cassandra's MessagingService
 * (docs/design/network.md). A POST to /internode/v1/messages carries any number of framed messages,
 * and its response streams the framed replies as they complete. docs/formats/internode.md specifies
 * the protocol.
 *
 * Batching: messages sent during one loop iteration go out at its end, in one POST per peer and
 * lane (connection type). While POSTs are in flight on a lane (at most posts_max), further messages
 * wait briefly for one to finish or for gather_bytes to accumulate. Batches therefore grow with
 * load, and an idle link adds no delay. Connections are reused, and a busy lane sends its
 * POSTs through a duplex exchange (net/duplex.h), which is cheaper.
 *
 * Sessions: before the first POST to a peer, a handshake ("hello") derives session keys from a
 * shared credential and nonces from both sides. Every request and response body carries a sequence
 * number and a MAC, so replayed, reordered or modified bodies are rejected without relying on
 * clocks. A peer that has restarted responds "no session", and the sender repeats the handshake
 * once. With mutual TLS, the same protocol runs inside the TLS connection.
 *
 * Threads: everything runs on one event loop. The only disk access is reading certificates and
 * token files, which are small and local, during the handshake. */
#ifndef NET_INTERNODE_INTERNODE_H
#define NET_INTERNODE_INTERNODE_H

#include <math.h>

#include "base/message.h"
#include "net/net.h"

struct base_log;
struct net_http_request;
struct net_loop;

#define NET_CREDENTIAL_LEN_MAX 256
#define NET_INTERNODE_LANES 3
#define NET_INTERNODE_DUPLEX_PATH "/internode/v1/duplex"

struct net_internode;

/* A request from a peer. It and message.body stay valid until net_internode_reply() or
 * net_internode_drop(). */
struct net_inbound {
    struct base_message message;
    int lane;             /* the connection type on which it arrived */
    uintptr_t connection; /* net_http_get_connection_id() */
    unsigned version;     /* the greatest message version that both nodes support */
};

struct net_internode_config {
    struct net_loop *loop;
    struct base_random *random;
    struct base_log *log; /* may be NULL */
    struct base_uuid host_id;
    uint32_t generation; /* the number of times that this node has started */
    /* Supported message versions. A peer with no version in common is rejected with an error that
     * names it. */
    struct base_versions versions;
    /* Returns the cluster's message version, below which peers (see `is_peer`) and
     * coordinator-only nodes are rejected. May be NULL. */
    unsigned (*get_cluster_version)(void *ctx);
    /* Handshakes that name a different cluster are rejected. A coordinator-only node may use "" to
     * connect to any cluster. */
    const char *cluster_name;
    /* The credentials accepted in a peer's handshake. `secrets` holds the cluster secrets, or is
     * NULL. `token` is the token in this node's data directory, which only the same user can read;
     * it may be empty. Both are borrowed and are read at each handshake, so their bytes may change
     * (see net_internode_end_sessions()). */
    const struct net_secrets *secrets;
    struct base_slice token;
    /* Supplies the credential for our handshake with HOST:PORT: the cluster secret if there is one,
     * or else the token from net_token_find(). Returns UNAUTHORIZED or NOTFOUND with a message that
     * explains what to configure. */
    int (*credential)(void *ctx, const char *host, uint16_t port,
                      uint8_t out[NET_CREDENTIAL_LEN_MAX], size_t *len, bool *is_secret,
                      struct base_err *err);
    /* TLS for outgoing connections. They use https if this has a certificate or a CA. */
    struct net_tls_config tls;
    bool https;            /* forces https; without a CA, the system's CAs are used */
    size_t frame_size_max; /* per message; default slightly over 16 MiB */
    size_t body_size_max;  /* per POST or response; default 32 MiB */
    /* Limit on the queue of one lane of a peer, by default 16 MiB. Beyond it, sending returns
     * OVERLOADED. */
    size_t queue_bytes_max;
    /* Limit on the outstanding requests from all peers, by default 64 MiB. Beyond it, POSTs get
     * status 503. One POST counts for at most half of it. */
    size_t inbound_bytes_max;
    size_t gather_bytes;         /* target batch size; default 64 KiB */
    unsigned posts_max;          /* POSTs in flight per lane of a peer; default 8 */
    uint64_t connect_timeout_ns; /* default 2 s */
    /* Tells peers that the HTTP server's duplex_path is NET_INTERNODE_DUPLEX_PATH. */
    bool accepts_duplex;
    /* Returns true if `host_id` is a peer node. Connections of other senders are classed as
     * authenticated clients. If NULL, all senders are peers. */
    bool (*is_peer)(void *ctx, struct base_uuid host_id);
    /* Called for each request from a peer. The callee must eventually release `in` with
     * net_internode_reply() or net_internode_drop(). */
    void (*on_request)(void *ctx, struct net_inbound *in);
    void (*on_reply)(void *ctx, const struct base_message *reply); /* `reply` is borrowed */
    /* Called when request `id` was definitely not delivered: the connection or the handshake
     * failed, or the peer returned 503 without reading it. */
    void (*on_undelivered)(void *ctx, uint64_t id);
    /* Called when no reply will arrive for request `id`, which may have been executed: the
     * connection broke, the response ended without the reply, or the peer dropped the request. It
     * may also be called for ids whose reply did arrive in the same response. */
    void (*on_unanswered)(void *ctx, uint64_t id);
    /* Called with the cause when a handshake with a peer fails. May be NULL. */
    void (*on_hello_failed)(void *ctx, const char *address, const struct base_err *err);
    void *ctx;
};
/* Sets `config` to the defaults. */
void net_internode_config_init(struct net_internode_config *config);
BASE_MUST int net_internode_open(const struct net_internode_config *config,
                                 struct net_internode **out, struct base_err *err);
/* Starts rejecting all incoming messages unread, so that the senders know they were not
 * executed. */
void net_internode_reject_inbound(struct net_internode *internode);
/* Discards queued messages, ends the responses in progress and frees `internode`. Every request
 * passed to on_request must have been replied to or dropped. Call this before closing the HTTP
 * server. */
void net_internode_close(struct net_internode *internode);

/* Queues a request for `address` (HOST:PORT). The body is copied unless it is shared. If `to` is
 * nonzero and the peer's handshake gives a different host id, the request is logged and reported as
 * undelivered. `compress` enables LZ4, for traffic between data centers. A timeout_ms of 0 means 10
 * s. Returns OVERLOADED, NOMEM, LIMIT if the body exceeds frame_size_max, or INVALID if the address
 * is malformed. */
BASE_MUST int net_internode_send(struct net_internode *internode, struct base_slice address,
                                 struct base_uuid to, int lane, bool compress,
                                 const struct base_message *message);
/* Returns why the last hello to HOST:PORT failed, with its text in `err`: UNAUTHORIZED if the peer
 * rejected it, UNAVAILABLE for any other cause. Returns OK if it succeeded or none was sent. */
BASE_MUST int net_internode_get_error(struct net_internode *internode, struct base_slice address,
                                      struct base_err *err);
/* Sends `reply` to the request `in` and releases `in`. */
void net_internode_reply(struct net_internode *internode, struct net_inbound *in,
                         const struct base_message *reply);
/* Releases `in` without a reply. */
void net_internode_drop(struct net_internode *internode, struct net_inbound *in);
/* Handles an HTTP request whose path starts with /internode/v1/. Call it from the server's handler.
 * Returns false for any other path. */
bool net_internode_handle(struct net_internode *internode, struct net_http_request *request);
/* Implements net_http_server_config.body_limit: returns the maximum body size of `request`, of
 * whose body `so_far` has arrived. Under /internode/v1/, it allows a large body only if the body's
 * header names an existing session, so that an unauthenticated client cannot make the node buffer
 * much data. It does not limit other paths. */
size_t net_internode_body_limit(const struct net_internode *internode,
                                const struct net_http_request *request, struct base_slice so_far);

/* Returns whether a one-way message is queued, or is in a POST that has not ended. A peer for which
 * such a message has waited for `age_max_ns` is silent, and its messages do not count. */
bool net_internode_is_sending_notices(const struct net_internode *internode, uint64_t age_max_ns);

struct net_internode_stats {
    /* Cumulative counters. `hellos` counts handshakes sent and received, `refused` invalid or
     * unauthenticated requests and responses, `overloaded` rejections for lack of capacity, and
     * `expired` messages dropped at their deadline. */
    uint64_t posts_sent, frames_sent, frames_received, bytes_sent, bytes_received, hellos, refused,
        undelivered, overloaded, expired;
    uint64_t duplex_posts_sent; /* those of `posts_sent` that used a duplex exchange */
    /* current size of the outbound queues and inbound POSTs */
    uint64_t queued_bytes, inbound_bytes;
};
/* Ends all inbound sessions, for use after a secret has been revoked. The peers then repeat the
 * handshake. */
void net_internode_end_sessions(struct net_internode *internode);
void net_internode_get_stats(const struct net_internode *internode,
                             struct net_internode_stats *stats);
/* Per-peer statistics, for netstats. */
struct net_internode_peer_stats {
    const char *address;
    bool connected;
    unsigned version; /* negotiated message version; 0 without a session */
    /* By lane: the requests that are queued now, the replies received in total, and the requests
     * dropped in total. */
    uint64_t lane_queued[NET_INTERNODE_LANES], lane_completed[NET_INTERNODE_LANES],
        lane_dropped[NET_INTERNODE_LANES];
};
/* Calls `each` for every peer. Stops at the first nonzero result and returns it. */
int net_internode_each_peer(const struct net_internode *internode,
                            int (*each)(void *ctx, const struct net_internode_peer_stats *peer),
                            void *ctx);

/* Frame encoding (frame.c). These functions are pure. */

#define NET_FRAME_VERSION 1
/* Appends a message as a frame: version, flags, verb, id, sender, generation, epoch, remaining
 * milliseconds, trace id, length, checksum and body. */
BASE_MUST int net_frame_put(const struct base_message *message, struct base_buf *out);
/* Decodes the next frame and advances the reader. The body points into the input. Returns BUSY if
 * the frame is incomplete, LIMIT if it exceeds frame_size_max, VERSION or CORRUPT. */
BASE_MUST int net_frame_get(struct base_reader *in, size_t frame_size_max, struct base_message *out,
                            struct base_err *err);

#endif
