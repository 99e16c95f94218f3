/* Networking: an event loop, an HTTP server and client that run on it, and authentication tokens
 * stored in private files.
 *
 * A loop and everything attached to it belong to the thread that runs the loop. Other threads may
 * call only the functions that say so. Nothing here blocks on disk I/O. libuv and OpenSSL
 * are deliberately not linked, because host processes export their own copies
 * (docs/design/processes.md). */
#ifndef NET_NET_H
#define NET_NET_H

#include <semaphore.h>
#include <sys/queue.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/clock.h"
#include "base/container/timer_heap.h"

struct net_http_exchange;

/* Event loop. */

struct net_loop;

/* Readiness notification for a descriptor. The caller owns the net_watch and must not move it while
 * it is registered. */
enum net_event { NET_READABLE = 1, NET_WRITABLE = 2 };
struct net_watch {
    int fd;
    /* `events` is a mask of enum net_event. Errors and hang-ups set both bits. */
    void (*ready)(struct net_watch *watch, int events);
};
/* A one-shot timer. The caller owns the storage and must zero it first. Arming and disarming take
 * O(log n) time. */
struct net_timer {
    void (*fired)(struct net_timer *timer);
    struct base_timer_entry entry;
    bool armed;
};
/* A callback that runs once at the end of the current loop iteration, after all ready events have
 * been handled. It is used to flush batched output. The caller owns the storage and must zero it
 * first. */
struct net_hook {
    void (*run)(struct net_hook *hook);
    TAILQ_ENTRY(net_hook) link;
    bool armed;
};
/* Work posted to the loop from another thread. The caller's storage must stay valid until `run` is
 * called. */
struct net_task {
    void (*run)(struct net_task *task);
    struct net_task *next;
};

BASE_MUST int net_loop_new(struct net_loop **out, struct base_err *err);
void net_loop_free(struct net_loop *loop); /* all watches must have been removed */
/* Runs the loop until net_loop_stop() is called. */
BASE_MUST int net_loop_run(struct net_loop *loop, struct base_err *err);
/* Makes net_loop_run() return. Safe to call from any thread and from a signal handler. */
void net_loop_stop(struct net_loop *loop);
/* Queues `task` to run on the loop's thread. Safe to call from any thread. */
void net_loop_post(struct net_loop *loop, struct net_task *task);
/* Allows threads in net_loop_await() to borrow the loop, which means to run it in place of the
 * thread in net_loop_run(). "The loop's thread" is then whichever runs it. Between two loans,
 * events and timers may be delayed by up to 2 ms. Call this before net_loop_run(). */
void net_loop_allow_loans(struct net_loop *loop);
/* Like net_loop_post(), for a thread that will soon call net_loop_await(). If the loop is idle or
 * between two loans, the task waits for that call, for at most 2 ms. */
void net_loop_post_awaited(struct net_loop *loop, struct net_task *task);
/* Waits until a callback of the loop has posted `done`, and decrements it. Returns false if
 * `timeout_ns` passes first; UINT64_MAX means no timeout. A thread that waits alone borrows the
 * loop, if that is allowed and the loop is idle or the thread has just waited. Safe to call from
 * any thread but the loop's. */
bool net_loop_await(struct net_loop *loop, sem_t *done, uint64_t timeout_ns);
/* If the loop is borrowed, leaves the hooks of this iteration to the next one, so that its output
 * can join that of the borrower's next request. Call it when posting the borrower's `done`. */
void net_loop_defer_hooks(struct net_loop *loop);
/* Returns true if the calling thread is running the loop. Safe to call from any thread. */
bool net_loop_is_current(struct net_loop *loop);
/* Returns the monotonic time at the start of the current iteration. */
struct base_mono_ns net_loop_now(const struct net_loop *loop);
/* Returns the errno with which a listener of this loop ran out of descriptors or memory during the
 * last 10 s, or 0. On the loop's thread. */
int net_loop_get_accept_error(const struct net_loop *loop);
/* Starts watching a descriptor for `events`, or changes the events of an existing watch. */
BASE_MUST int net_loop_watch(struct net_loop *loop, struct net_watch *watch, int events,
                             struct base_err *err);
void net_loop_unwatch(struct net_loop *loop, struct net_watch *watch);
/* Arms `timer` to fire after `after_ns`. A timer that is already armed is rescheduled. */
void net_loop_arm(struct net_loop *loop, struct net_timer *timer, uint64_t after_ns);
void net_loop_disarm(struct net_loop *loop, struct net_timer *timer);
/* Schedules `hook` for the end of this iteration. Does nothing if it is already scheduled. */
void net_loop_schedule_hook(struct net_loop *loop, struct net_hook *hook);
/* Cancels `hook` if it is scheduled. */
void net_loop_cancel_hook(struct net_loop *loop, struct net_hook *hook);

/* TLS. */

enum net_tls_protocol { NET_TLS_1_2 = 1, NET_TLS_1_3 = 2 };

/* Paths of PEM files. Each new connection checks whether they changed and reloads them, so a
 * certificate can be replaced without a restart. */
struct net_tls_config {
    /* The certificate chain, leaf first. A listener without one serves plain HTTP. */
    const char *certificate;
    const char *key; /* NULL if the key is in the certificate file */
    /* The CAs that verify the remote side. If NULL, a listener trusts no client certificate and a
     * client uses the system's CAs. */
    const char *ca;
    /* Listeners only. Enables mutual TLS, which rejects clients without a certificate from `ca`. */
    bool require_client_auth;
    /* The versions that a listener or an HTTP client accepts: a mask of enum net_tls_protocol, or 0
     * for all of them. */
    unsigned protocols;
};

/* HTTP server (libmicrohttpd, driven by the loop). */

struct net_http_server;
struct net_http_request;

/* Connection classes. Each class has its own quota of connection slots, which the others cannot
 * use: a quarter for unauthenticated clients (including health checks), and three eighths each for
 * authenticated clients and for peer nodes. When a class is full, a new connection evicts the one
 * of that class that has been idle longest. */
enum net_http_kind {
    NET_HTTP_UNAUTHENTICATED,
    NET_HTTP_AUTHENTICATED,
    NET_HTTP_PEER,
    NET_HTTP_KINDS
};

struct net_http_server_config {
    const char *host; /* numeric address */
    uint16_t port;    /* 0 selects any free port */
    /* An additional name to accept in the Host header, such as a broadcast address. May be NULL. */
    const char *extra_host;
    /* A path prefix for which any Host header is accepted, because those requests authenticate
     * themselves. The Origin is still checked. May be NULL. */
    const char *any_host_path_prefix;
    /* The path at which a chunked POST opens a duplex exchange (net/duplex.h), or NULL. Each
     * request that it carries is passed to `handle` with the POST's path and headers, and must not
     * be answered with net_http_respond_file(). */
    const char *duplex_path;
    /* Called when a connection has ended, with its net_http_get_connection_id(). May be NULL. */
    void (*on_disconnect)(void *ctx, uintptr_t connection);
    size_t body_size_max; /* larger bodies get status 413 */
    /* Limit on the total size of the request bodies that the handler has not taken. A body above
     * NET_HTTP_PROBE_SIZE that exceeds it gets status 503, unless it is the only one. Peers may use
     * twice the limit. 0 disables it. */
    size_t bodies_bytes_max;
    /* The total size of unsent responses above which the server is congested. 0 disables this. */
    size_t responses_bytes_max;
    /* Replaces idle_timeout_s for a transfer that raises one of these totals above half of its
     * limit. After that time, its body must also have arrived at 128 KiB/s. 0 disables both. */
    unsigned stall_timeout_s;
    unsigned connections_max;
    unsigned idle_timeout_s;
    /* How long an unauthenticated client may take to complete a request (restarted by each 64 KiB
     * received) or stay idle between requests. If 0, only idle_timeout_s applies. */
    unsigned unauthenticated_timeout_s;
    struct net_tls_config tls;
    /* Called when a request is complete and has passed the Host and Origin checks. The handler must
     * call net_http_respond(), now or later, on the loop's thread. The request's slices stay valid
     * until then. */
    void (*handle)(void *ctx, struct net_http_request *request);
    /* Returns the size limit for this request's body; body_size_max applies as well. Called once,
     * when the body exceeds NET_HTTP_PROBE_SIZE, so that large bodies can be restricted to clients
     * with credentials. May be NULL. */
    size_t (*body_limit)(void *ctx, const struct net_http_request *request,
                         struct base_slice so_far);
    void *ctx;
};
#define NET_HTTP_PROBE_SIZE 65536
/* Starts listening. Returns BUSY if the address is in use, or CONFIG if it is not local or the
 * certificates cannot be loaded. */
BASE_MUST int net_http_server_open(struct net_loop *loop,
                                   const struct net_http_server_config *config,
                                   struct net_http_server **out, struct base_err *err);
/* Drains the server. Stops accepting connections and closes the idle ones; the others close after
 * their response. Returns true if connections remain, in which case call it again. */
bool net_http_server_drain(struct net_http_server *server);
/* Frees the server. Every request passed to the handler must have received its response. */
void net_http_server_close(struct net_http_server *server);
uint16_t net_http_server_port(const struct net_http_server *server);
/* Returns true while the unsent responses exceed responses_bytes_max. The caller should then
 * produce no large response. */
bool net_http_server_is_congested(const struct net_http_server *server);

/* Returns GET for HEAD, whose response libmicrohttpd sends without its body. */
struct base_slice net_http_method(const struct net_http_request *request);
/* Returns the path without the query string. */
struct base_slice net_http_path(const struct net_http_request *request);
/* Return the value of a query parameter or a header. The slice's data is NULL if it is absent. */
struct base_slice net_http_param(const struct net_http_request *request, const char *name);
struct base_slice net_http_header(const struct net_http_request *request, const char *name);
struct base_slice net_http_body(const struct net_http_request *request);
/* Sends a complete response. Copies `body`. */
void net_http_respond(struct net_http_request *request, unsigned status, const char *content_type,
                      struct base_slice body);
/* A static file embedded in the program. It is sent without copying. */
struct net_http_file {
    const char *path; /* URL path */
    const char *content_type;
    const char *etag;        /* quoted; changes whenever the content does */
    struct base_slice bytes; /* gzip-compressed content */
};
/* Responds with status 200 and the file, 304 if If-None-Match lists its ETag, or 406 if the client
 * does not accept gzip. `policy` is the page's Content-Security-Policy. */
void net_http_respond_file(struct net_http_request *request, const struct net_http_file *file,
                           const char *policy);
/* Starts a streaming response, to be continued with net_http_stream_put() and finished with
 * net_http_stream_end(). `gone` is called if the connection breaks before the end; the request must
 * not be used after that. On NOMEM, responds with status 503 instead and never calls `gone`. */
BASE_MUST int net_http_stream_begin(struct net_http_request *request, unsigned status,
                                    const char *content_type, void (*gone)(void *ctx), void *ctx);
/* Appends a copy of `bytes` to a streaming response. May return NOMEM. */
BASE_MUST int net_http_stream_put(struct net_http_request *request, struct base_slice bytes);
void net_http_stream_end(struct net_http_request *request);
/* Returns the bytes that the request's response holds until the client has taken it. */
size_t net_http_get_unsent_bytes(const struct net_http_request *request);
/* Moves the request's body into `out`. The caller frees it with base_buf_fini(). */
void net_http_take_body(struct net_http_request *request, struct base_buf *out);
/* Assigns the request's connection to class `kind` after the client has authenticated. */
void net_http_set_connection_kind(struct net_http_request *request, enum net_http_kind kind);
/* Returns a number that no other open connection of this process has. */
uintptr_t net_http_get_connection_id(const struct net_http_request *request);
/* Returns true if the client presented a certificate that the server's CA verifies. */
bool net_http_has_trusted_certificate(const struct net_http_request *request);
/* Stores the client's numeric address, without a port, or an empty string if it is unknown. */
void net_http_get_client_address(const struct net_http_request *request, char host[64]);
/* Returns the time at which the request began to arrive. */
struct base_mono_ns net_http_get_arrival_time(const struct net_http_request *request);
/* Responds with {"error": …} and the HTTP status that corresponds to the error code. */
void net_http_respond_error(struct net_http_request *request, const struct base_err *err);

/* HTTP client (libcurl's multi interface on a loop). */

struct net_http_call {
    const char *method; /* "GET", "POST" */
    const char *url;
    const char *token; /* sent as "Authorization: Bearer …", or NULL */
    const char *content_type;
    const char *header;        /* an extra header, "Name: value", or NULL */
    struct net_tls_config tls; /* for https */
    struct base_slice body;    /* must stay valid until `done` is called */
    uint32_t timeout_ms;
    size_t body_size_max;                     /* a larger response is an error */
    void (*done)(struct net_http_call *call); /* called after the results below are set */
    /* Results: */
    /* OK, UNAVAILABLE (could not connect, so nothing was sent), UNAUTHORIZED (TLS failure), CONFIG
     * (unusable TLS file), TIMEOUT, IO, LIMIT or NOMEM. */
    int rc;
    unsigned status;                    /* HTTP status code */
    struct base_buf response_body;      /* response body; the caller initializes and frees it */
    struct base_err error;              /* describes `rc` if it is not OK */
    struct net_http_exchange *exchange; /* non-NULL while in flight */
};
struct net_http_client;
BASE_MUST int net_http_client_new(struct net_loop *loop, struct net_http_client **out,
                                  struct base_err *err);
/* Frees the client. Calls in flight are cancelled without invoking their `done`. */
void net_http_client_free(struct net_http_client *client);
/* Starts `call`. After success, call->done is invoked on the loop when the call finishes. */
BASE_MUST int net_http_client_start(struct net_http_client *client, struct net_http_call *call,
                                    struct base_err *err);
/* Cancels a call that is in flight, without invoking its `done`. */
void net_http_client_cancel(struct net_http_call *call);
/* Performs one blocking call on a private event loop, for command-line use. Returns call->rc. */
BASE_MUST int net_http_fetch(struct net_http_call *call, struct base_err *err);

/* Authentication tokens and cluster secrets. */

#define NET_TOKEN_BYTES 32
#define NET_TOKEN_LEN 43 /* 32 random bytes in base64url */

struct net_secrets;
/* Reads the data directory's token from DIR/token, and rejects a file that other users can read.
 * If the file is missing, or if there are `secrets` and it was not created under exactly those, a
 * new token is drawn from `random` and written with mode 0600. `secrets` may be NULL. After a
 * failure, `token` is a random one that no file holds. */
BASE_MUST int net_token_open(const char *dir, const struct net_secrets *secrets,
                             struct base_random *random, char token[NET_TOKEN_LEN + 1],
                             struct base_err *err);
/* Generates a random token without storing it. */
void net_token_generate(struct base_random *random, char token[NET_TOKEN_LEN + 1]);
/* Reads a token file. Returns NOTFOUND, UNAUTHORIZED if other users can read it, or CORRUPT. */
BASE_MUST int net_token_read(const char *path, char token[NET_TOKEN_LEN + 1], struct base_err *err);
/* Writes 32 random bytes in token format to a new private file (mode 0600), for use as a cluster
 * secret. */
BASE_MUST int net_token_write(const char *path, const uint8_t bytes[NET_TOKEN_BYTES],
                              struct base_err *err);
/* Returns true if the request carries `token` as "Authorization: Bearer …". The comparison takes
 * constant time. */
bool net_token_in_request(const struct net_http_request *request, const char *token);
/* A cluster secret is a line of NET_SECRET_LEN_MIN to NET_SECRET_LEN_MAX bytes of text in a private
 * file. To allow rotation, the file may hold a second secret, which is also accepted from other
 * nodes. */
#define NET_SECRET_LEN_MIN 32
#define NET_SECRET_LEN_MAX 256
enum { NET_SECRETS = 2 };
struct net_secrets {
    uint8_t text[NET_SECRETS][NET_SECRET_LEN_MAX]; /* padded with zeros */
    size_t len[NET_SECRETS];                       /* 0 if absent */
};
/* Reads a cluster secret file. Returns NOTFOUND, UNAUTHORIZED if other users can read it, or CONFIG
 * if its content is invalid. */
BASE_MUST int net_secrets_read(const char *path, struct net_secrets *out, struct base_err *err);
enum { NET_MAC_LEN = 32 };
/* Computes the HMAC-SHA256 of `text` under the first secret, so every member gets the same result.
 * Returns false if there is no secret or no memory. */
BASE_MUST bool net_secrets_sign(const struct net_secrets *secrets, struct base_slice text,
                                uint8_t mac[NET_MAC_LEN]);
/* File metadata for detecting changes. All fields are zero for a missing file. */
struct net_file_stamp {
    struct timespec changed; /* inode change time (ctime) */
    off_t size;
    ino_t inode;
};
struct net_file_stamp net_file_stamp_read(const char *path);
bool net_file_stamp_equal(const struct net_file_stamp *a, const struct net_file_stamp *b);
/* Records where the token of the node at host:port is stored, so that other programs of the same
 * user can find it. The record is ${XDG_STATE_HOME:-~/.local/state}/ringlet/nodes/HOST:PORT, with
 * mode 0600. */
BASE_MUST int net_token_register_path(const char *host, uint16_t port, const char *dir,
                                      struct base_err *err);
/* Reads the token that net_token_register_path() recorded for host:port. Returns NOTFOUND if there
 * is none. */
BASE_MUST int net_token_find(const char *host, uint16_t port, char token[NET_TOKEN_LEN + 1],
                             struct base_err *err);
/* Removes the record that net_token_register_path() wrote. */
void net_token_unregister_path(const char *host, uint16_t port);

/* Addresses. */

/* A host name has up to 253 characters and may end with a dot. The sizes include the NUL. */
enum { NET_HOST_SIZE = 255, NET_ADDRESS_SIZE = NET_HOST_SIZE + 6 /* HOST:PORT */ };

/* Makes a TCP socket send a probe after NET_KEEPALIVE_S without traffic, so that firewalls remember
 * the connection, and a long wait notices a dead machine. */
enum { NET_KEEPALIVE_S = 30 };
void net_socket_keep_alive(int fd);

/* Parses "127.0.0.1:7000", "[::1]:7000" or "127.0.0.1" into a host without brackets and a port.
 * Leaves *port unchanged if the text has none. Returns INVALID if the text is malformed. */
BASE_MUST int net_address_parse(const char *text, char host[NET_HOST_SIZE], uint16_t *port,
                                struct base_err *err);
bool net_address_is_loopback(const char *host);
bool net_address_is_wildcard(const char *host); /* 0.0.0.0, :: */
bool net_address_is_numeric(const char *host);
/* Returns true if both strings denote the same numeric address, in any notation. */
bool net_address_equal(const char *a, const char *b);

#endif
