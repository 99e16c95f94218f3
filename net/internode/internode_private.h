/* Internal declarations of net/internode/: sessions, POST bodies and response chunks, peers, and
 * inbound POSTs.
 *
 * A hello is the handshake that establishes a session, which holds the MAC keys of two nodes. A
 * lane is a connection type; each lane of a peer has its own queue and POSTs. A POST's body holds
 * frames (encoded messages), and its response holds chunks of reply frames. */
#ifndef NET_INTERNODE_INTERNODE_PRIVATE_H
#define NET_INTERNODE_INTERNODE_PRIVATE_H

#include <sys/queue.h>

#include "base/container/hash_table.h"
#include "net/duplex.h"
#include "net/internode/internode.h"

struct curl_slist;
struct net_http_client;
struct net_internode;
struct neti_peer;
struct neti_sessions;

enum {
    NETI_VERSION = 1,
    NETI_FRAME_HEADER = 64,
    NETI_MAC_LEN = 32,
    NETI_SESSION_ID_LEN = 16,
    NETI_NONCE_LEN = 32,
    NETI_BODY_HEADER = 64,          /* header size of a POST body */
    NETI_CHUNK_HEADER = 48,         /* header size of a response chunk */
    NETI_REPLAY_WINDOW_SIZE = 8192, /* how far the sequence numbers of a lane may be reordered */
    NETI_HELLO_SIZE_MAX = 1024,
    NETI_URL_SIZE = NET_ADDRESS_SIZE + 48, /* enough for the longest host name and path */
    NETI_PEER_EVICTION_THRESHOLD =
        64,                   /* above this count, peers idle for NETI_PEER_IDLE_NS are evicted */
    NETI_SESSIONS_MAX = 1024, /* limit on sessions whose client has proven that it has the key */
    NETI_SESSIONS_UNPROVEN_MAX = 256,
    NETI_DUPLEX_AFTER_POSTS = 16, /* a duplex exchange opens after so many quick POSTs */
};
#define NETI_SESSION_IDLE_NS 600000000000u /* 10 minutes */
#define NETI_PEER_IDLE_NS 600000000000u
#define NETI_WARN_INTERVAL_NS 1000000000u /* misbehaving peers are logged at most once a second */
#define NETI_DEFAULT_TIMEOUT_MS 10000u    /* timeout of a request whose timeout_ms is 0 */

/* Flags of a POST body: its payload is compressed; the sender wants compressed replies. */
enum neti_body_flag { NETI_BODY_LZ4 = 0x01, NETI_BODY_WANTS_LZ4 = 0x02 };
/* Flags of a response chunk: its payload is compressed; it is the last chunk; the POST was rejected
 * without dispatching any message. */
enum neti_chunk_flag { NETI_CHUNK_LZ4 = 0x01, NETI_CHUNK_END = 0x02, NETI_CHUNK_REFUSED = 0x04 };
/* The type of credential that authenticates a handshake. */
enum neti_credential_kind { NETI_KIND_SECRET = 1, NETI_KIND_TOKEN = 2, NETI_KIND_CERTIFICATE = 3 };

/* Handshakes and sessions (peer_session.c). */

struct neti_credential {
    uint8_t bytes[NET_CREDENTIAL_LEN_MAX];
    size_t len;
    enum neti_credential_kind kind;
};

/* Anti-replay window. Records which of the NETI_REPLAY_WINDOW_SIZE sequence numbers up to `top`
 * have been received. */
struct neti_replay_window {
    uint64_t top;
    uint64_t bits[NETI_REPLAY_WINDOW_SIZE / 64];
};
/* Marks `sequence` as received and returns true if it is new. Returns false if it is a duplicate or
 * older than the window. */
bool neti_replay_window_accept(struct neti_replay_window *window, uint64_t sequence);

/* One side's state of a session. It is reference-counted, because POSTs in flight keep using it
 * after it has been replaced or has expired. */
struct neti_session {
    uint8_t id[NETI_SESSION_ID_LEN];
    struct base_uuid peer; /* host id of the other node */
    uint8_t version;       /* highest message version that both sides support */
    unsigned refs;
    void *mac_to_server, *mac_to_client; /* gnutls_hmac_hd_t: keyed, reset after each use */
    /* Client side: the sequence number of the last POST on each lane. */
    uint64_t sequence[NET_INTERNODE_LANES];
    bool accepts_duplex; /* client side: the server accepts duplex exchanges */
    /* Server side: */
    struct neti_replay_window *windows[NET_INTERNODE_LANES];
    bool is_coordinator_only; /* the peer has named no cluster */
    bool proven;              /* a body with a valid MAC has arrived, so the client has the key */
    uint64_t used_ns;         /* time of the last use, for expiry */
    struct base_hash_entry by_id;
    TAILQ_ENTRY(neti_session) lru_link;
    struct neti_sessions *table; /* the table that contains the session, or NULL */
};
void neti_session_release(struct neti_session *session); /* accepts NULL */

/* Client state of a handshake in progress. */
struct neti_hello {
    struct neti_credential credential;
    uint8_t request[NETI_HELLO_SIZE_MAX];
    size_t request_len;
};
/* Builds hello->request, authenticated with hello->credential. */
BASE_MUST int neti_hello_begin(struct neti_hello *hello, const struct net_internode_config *config,
                               struct base_err *err);
/* Verifies the body of the server's response and creates the session. Returns UNAUTHORIZED, CORRUPT
 * or VERSION on failure. Always erases the credential. */
BASE_MUST int neti_hello_end(struct neti_hello *hello, const struct net_internode_config *config,
                             struct base_slice response_body, struct neti_session **out,
                             struct base_err *err);
void neti_hello_erase_credential(struct neti_hello *hello); /* erases the credential */

/* The server's session table is a hash table with two LRU lists: proven sessions, whose client has
 * shown that it has the key, and unproven ones. */
struct neti_session_list {
    TAILQ_HEAD(, neti_session) lru; /* least recently used first */
    unsigned count;
};
struct neti_sessions {
    struct base_hash_table by_id;
    struct neti_session_list proven, unproven;
};
void neti_sessions_init(struct neti_sessions *sessions);
/* Ends all sessions. The table remains usable. */
void neti_sessions_fini(struct neti_sessions *sessions);
/* Returns true if a sender that supports messages up to `version` follows outdated rules. A node
 * that is joining or was removed is exempt, because the metadata log must tell it to stop. */
bool neti_is_outdated(const struct net_internode_config *config, struct base_uuid sender,
                      bool is_coordinator_only, unsigned version);
/* Verifies a handshake request, creates an unproven session and writes the response body to
 * `response_body`. `certified` is true if the client presented a verified certificate. */
BASE_MUST int neti_hello_respond(struct neti_sessions *sessions,
                                 const struct net_internode_config *config, bool certified,
                                 struct base_slice request, uint64_t now_ns,
                                 struct base_buf *response_body, struct base_err *err);
/* Expires idle proven sessions, then returns the session with this id, or NULL. */
struct neti_session *neti_sessions_find(struct neti_sessions *sessions,
                                        const uint8_t id[NETI_SESSION_ID_LEN], uint64_t now_ns);
/* Returns the session with this id, or NULL. Expires nothing. */
struct neti_session *neti_sessions_peek(const struct neti_sessions *sessions,
                                        const uint8_t id[NETI_SESSION_ID_LEN]);
/* Marks the session as proven and recently used, after a body with a valid MAC has arrived. */
void neti_session_mark_used(struct neti_session *session, uint64_t now_ns);

/* body.c: POST bodies and response chunks. */

struct neti_body {
    int lane;
    unsigned flags;  /* enum neti_body_flag */
    size_t raw_size; /* uncompressed size of the payload */
    uint8_t session_id[NETI_SESSION_ID_LEN];
    uint64_t sequence;
    struct base_slice payload; /* possibly compressed */
};
/* Finishes a POST body that consists of NETI_BODY_HEADER reserved bytes followed by the frames.
 * Compresses it if that is requested and saves space, then writes the header and the MAC. */
BASE_MUST int neti_body_seal(struct base_buf *body, struct neti_session *session, int lane,
                             uint64_t sequence, bool compress);
/* Parses the header of a POST body without verifying the MAC. Returns VERSION, CORRUPT or LIMIT on
 * failure. */
BASE_MUST int neti_body_parse(struct base_slice bytes, size_t raw_size_max, struct neti_body *out,
                              struct base_err *err);
/* Returns true if the MAC of a parsed POST body is valid. */
bool neti_body_verify(struct base_slice bytes, struct neti_session *session);
/* Sets `frames` to the uncompressed payload. It points into `raw` if the payload was compressed,
 * and into `payload` otherwise. */
BASE_MUST int neti_payload_decompress(struct base_slice payload, bool lz4, size_t raw_size,
                                      struct base_buf *raw, struct base_slice *frames,
                                      struct base_err *err);

/* A decoded chunk of a response. */
struct neti_chunk {
    unsigned flags;  /* enum neti_chunk_flag */
    size_t raw_size; /* uncompressed size of the payload */
    struct base_slice payload;
};
/* Like neti_body_seal(), for a response chunk that starts with NETI_CHUNK_HEADER reserved bytes. */
BASE_MUST int neti_chunk_seal(struct base_buf *chunk, struct neti_session *session, int lane,
                              uint64_t sequence, uint32_t number, unsigned flags, bool compress);
/* Decodes and verifies the next chunk and advances the reader. Returns BUSY if the chunk is
 * incomplete, CORRUPT or LIMIT. If `session` is NULL, the MAC is not checked (for fuzzing). */
BASE_MUST int neti_chunk_decode(struct base_reader *in, struct neti_session *session, int lane,
                                uint64_t sequence, uint32_t number, size_t raw_size_max,
                                struct neti_chunk *out, struct base_err *err);

/* Outbound peers, lanes and queues (client.c, post.c). */

/* An outbound request, either queued or in a POST in flight. */
struct neti_outbound_request {
    struct neti_outbound_request *next;
    struct base_uuid to; /* expected host id of the peer; zero accepts any */
    uint64_t queued_ns, deadline_ns;
    bool was_requeued; /* already requeued once after a "no session" response */
    struct base_message message;
    uint8_t body[]; /* copy of the message body, unless that is shared */
};

/* A FIFO list of requests. `end` points to the last `next` link. */
struct neti_queue {
    struct neti_outbound_request *first, **end;
};

struct neti_lane;

/* An outbound POST, either in flight or pooled for reuse. */
struct neti_post {
    struct neti_transfer transfer;
    struct neti_lane *lane;
    struct neti_queue frames; /* the requests that it carries */
    struct base_buf body;
    struct neti_session *session;
    uint64_t sequence, started_ns, deadline_ns;
    bool is_held;   /* it has a held request, and does not count against posts_max */
    bool is_resent; /* it was first sent on a duplex exchange, which broke */
    /* The exchange outlives each use of the struct. It opens after `quick_uses` have followed each
     * other quickly, but not before `duplex_retry_ns`. */
    struct neti_duplex_client duplex;
    uint64_t quick_uses, duplex_retry_ns;
    /* Response state: */
    struct base_buf in;    /* bytes of an incomplete chunk */
    uint32_t chunk_number; /* number of the next expected chunk */
    /* Respectively: the last chunk arrived, the peer sent an authenticated 503, and the response
     * was invalid. */
    bool ended, refused, is_invalid;
    size_t pending_replies;        /* requests that still expect a reply */
    char message[CURL_ERROR_SIZE]; /* libcurl's error buffer */
    LIST_ENTRY(neti_post) link;    /* in the lane's `in_flight` */
    struct neti_post *next;        /* in the lane's `idle` */
    uint64_t shrunk_ns;            /* when `body` and `in` were last freed */
};

/* The outbound state of one connection type of a peer. */
struct neti_lane {
    struct neti_peer *peer;
    int number;
    struct neti_queue queue;
    size_t queue_bytes;
    uint64_t queue_count;
    LIST_HEAD(, neti_post) in_flight;     /* POSTs in flight, newest first */
    struct neti_post *idle;               /* pooled POSTs, linked by `next` */
    unsigned in_flight_count, held_count; /* the second counts those with `is_held` */
    uint64_t completed, dropped;          /* replies received, and requests dropped, in total */
};

/* The outbound state for one remote address. */
struct neti_peer {
    struct net_internode *internode;
    struct neti_peer *next;
    struct base_hash_entry by_address;
    struct neti_peer *next_pending; /* link in the list of peers to flush, while `pending` is set */
    bool pending;
    uint64_t used_ns; /* when a message was last queued for it */
    char *address;
    char hello_url[NETI_URL_SIZE], messages_url[NETI_URL_SIZE];
    char authority[NET_ADDRESS_SIZE + 2]; /* HOST:PORT as in a URL */
    char host[NET_HOST_SIZE];
    uint16_t port;
    bool compress;     /* compress POSTs; set by the latest send */
    bool failed;       /* the last handshake failed; only the first failure is a warning */
    bool rejected;     /* the peer responded to the handshake with 401 or 403 */
    char failure[400]; /* error text of the last failed handshake */
    struct neti_session *session;
    uint64_t established_ns;   /* when the session was established */
    bool has_host_id_mismatch; /* a message was addressed to a host id other than the session's */
    /* State of the handshake in progress: */
    struct neti_transfer transfer;
    struct neti_hello hello;
    struct base_buf response_body;
    char message[CURL_ERROR_SIZE]; /* libcurl's error buffer */
    struct curl_slist *headers;
    struct neti_lane lanes[NET_INTERNODE_LANES];
};

static inline void neti_queue_init(struct neti_queue *queue)
{
    queue->first = NULL;
    queue->end = &queue->first;
}

static inline void neti_queue_append(struct neti_queue *queue, struct neti_outbound_request *q)
{
    q->next = NULL;
    *queue->end = q;
    queue->end = &q->next;
}

static inline struct neti_outbound_request *neti_queue_pop(struct neti_queue *queue)
{
    struct neti_outbound_request *q = queue->first;
    queue->first = q->next;
    if (!queue->first)
        queue->end = &queue->first;
    return q;
}

void neti_outbound_request_free(struct neti_outbound_request *q);
/* Removes and returns the first request of the lane's queue, which must not be empty. */
struct neti_outbound_request *neti_lane_dequeue(struct neti_lane *lane);
void neti_lane_enqueue(struct neti_lane *lane, struct neti_outbound_request *q);
/* Free `q` and, unless it is one-way, call on_undelivered or on_unanswered, respectively. */
void neti_lane_report_undelivered(struct neti_lane *lane, struct neti_outbound_request *q);
void neti_lane_report_unanswered(struct neti_lane *lane, struct neti_outbound_request *q);
/* Sets the common options of an easy handle for `peer`. `message` is an error buffer of
 * CURL_ERROR_SIZE bytes. */
BASE_MUST int neti_peer_configure_transfer(struct neti_transfer *transfer, struct neti_peer *peer,
                                           const char *url, char *message);
/* Sends queued requests as one POST. Returns false if nothing was sent and nothing more can be sent
 * now. */
bool neti_post_send(struct neti_lane *lane, uint64_t now_ns);
void neti_post_recycle(struct neti_post *post); /* Returns a finished POST to its lane's pool. */
void neti_post_free(struct neti_post *post);

/* The state of internode messaging as a whole (internode.c). */

struct neti_inbound_post;

struct net_internode {
    struct net_internode_config config; /* its strings and token are private copies */
    char *strings[4];                   /* cluster name, certificate, key, ca */
    struct net_http_client *http;
    struct net_hook flush;        /* sends requests and replies at the end of the loop iteration */
    struct net_timer batch_timer; /* fires when queued requests stop waiting for a POST in flight */
    struct net_timer reply_timer; /* fires when delayed replies must be sent */
    struct neti_peer *peers;      /* list of all peers */
    struct base_hash_table peers_by_address; /* the same peers */
    struct neti_peer *pending;               /* peers to flush, linked by `next_pending` */
    bool has_new_peer;                       /* a peer has been added since the last flush */
    struct neti_sessions sessions;
    size_t inbound_post_count;       /* inbound POSTs with dispatched messages */
    struct neti_inbound_post *ready; /* inbound POSTs with replies to send */
    struct net_internode_stats stats;
    /* Time of the last neti_warn_rate_limited() log line, and the number suppressed since. */
    uint64_t last_warning_ns, suppressed_warnings;
    bool rejects_inbound; /* incoming messages are rejected unread */
};

uint64_t neti_now(const struct net_internode *internode);
/* Logs a warning about a remote node. It is rate-limited, so that a peer cannot flood the log. */
void neti_warn_rate_limited(struct net_internode *internode, const char *what, const char *detail);

/* Flushing and eviction (client.c, server.c). */

/* Starts the handshakes and POSTs that are due for all pending peers. */
void neti_peers_flush(struct net_internode *internode);
/* Schedules the peer to be flushed at the end of this loop iteration. */
void neti_peer_schedule_flush(struct neti_peer *peer);
/* Frees the peers to which nothing has been sent for NETI_PEER_IDLE_NS. */
void neti_peers_evict_idle(struct net_internode *internode, uint64_t now_ns);
void neti_peers_free(struct net_internode *internode);
/* Sends the replies that are due and frees the inbound POSTs that have completed. */
void neti_inbound_posts_flush(struct net_internode *internode);

#endif
