/* Internals of the native protocol server, private to server/native.
 *
 *   listener.c    open and close, configuration checks, timeouts of stalled connections
 *   connection.c  lifetime of a connection, buffering and writing of responses
 *   receive.c     reading and dispatching of messages
 *   limits.c      memory accounting and backpressure
 *   queue.c       overload control of the messages that read or write data
 *   startup.c     handshake: OPTIONS, STARTUP, AUTH_RESPONSE, REGISTER
 *   request.c     QUERY, EXECUTE, BATCH
 *   prepare.c     PREPARE
 *   change_logs.c the requests of clients that read a change feed
 *   commands.c    nodetool commands
 *   push.c        batches of rows from devices
 *   receipts.c    their receipts
 *   response.c    encoding of results and errors
 *   audit.c       records for the audit log
 *   prepared.c    prepared statement cache
 *   events.c      events for registered connections
 *
 * Everything runs on the loop's thread unless its comment says otherwise. */
#ifndef SERVER_NATIVE_NATIVE_PRIVATE_H
#define SERVER_NATIVE_NATIVE_PRIVATE_H

#include <sys/queue.h>

#include "base/budget.h"
#include "base/container/hash_table.h"
#include "cql/wire/wire.h"
#include "features/auth/auth.h"
#include "net/byte_stream.h"
#include "net/pending.h"
#include "node/query/statements.h"
#include "replication/replication.h"

struct net_loop;
struct net_stream_server;
struct node;
struct auth_audit;
struct push_batch;
struct serveri_prepared_cache;
struct node_settings;

/* Prepared statements (prepared.c). */

struct serveri_prepared {
    uint8_t id[BASE_DIGEST_LEN];
    /* digests of the metadata of the result columns and of the bind markers */
    uint8_t metadata_id[BASE_DIGEST_LEN], binds_id[BASE_DIGEST_LEN];
    uint8_t definition_id[BASE_DIGEST_LEN]; /* digest of its tables' definitions */
    unsigned refs;                          /* the cache and requests in progress */
    char role[AUTH_ROLE_LEN_MAX + 1];       /* the only role that may use it, or empty */
    int64_t role_since_us;                  /* that role's `login_since_us` */
    struct base_hash_entry by_id;
    TAILQ_ENTRY(serveri_prepared) lru_link;
    struct serveri_prepared_cache *cache; /* NULL if it is not cached */
    struct base_slice text, keyspace;     /* owned; the keyspace at PREPARE time */
    struct cql_summary summary;           /* of those two */
    uint64_t epoch;                       /* the schema epoch that it was prepared at */
    /* The next three are released once the schema has changed and no request uses the entry. */
    struct base_arena arena;     /* holds the syntax tree and `prepared` */
    struct model_schema *schema; /* the snapshot that it was prepared against */
    struct cql_prepared *prepared;
    size_t size_bytes;   /* memory counted against the cache's limit */
    bool outdated;       /* the schema has changed since `epoch` */
    bool is_invalidated; /* its tables have changed, so clients must prepare it again */
    /* A client that prepared it earlier may have stale result columns or bind marker types. */
    bool columns_changed, binds_changed;
};
struct serveri_prepared_cache {
    struct base_hash_table entries;
    TAILQ_HEAD(serveri_prepared_list, serveri_prepared) lru; /* most recently used first */
    size_t size_bytes, size_bytes_max;
    uint64_t evicted;
    uint64_t epoch; /* the schema epoch that was last reported */
};
void serveri_prepared_cache_init(struct serveri_prepared_cache *cache, size_t size_bytes_max);
void serveri_prepared_cache_fini(struct serveri_prepared_cache *cache);
/* Appends to `buf` a fingerprint of those parts of a table's definition that prepared statements
 * depend on, including user types and their fields. When these change, Cassandra invalidates the
 * statements. */
BASE_MUST int serveri_put_table_fingerprint(struct base_buf *buf, const struct model_table *table);
/* Parses and prepares `text` against the current schema, without caching it. The caller owns one
 * reference to *out. Any thread may call this. */
BASE_MUST int serveri_prepared_make(struct node *node, struct base_slice text,
                                    struct base_slice keyspace, struct serveri_prepared **out,
                                    struct base_err *err);
/* Adds `made` to the cache and returns it. If `principal` can already use a valid entry with the
 * same id and epoch, releases `made` and returns a reference to that entry instead. An entry of a
 * superuser or of a NULL principal is shared, and any other belongs to the principal's role. */
struct serveri_prepared *serveri_prepared_intern(struct serveri_prepared_cache *cache,
                                                 const struct auth_principal *principal,
                                                 struct serveri_prepared *made);
/* Returns a new reference to the statement `id`, preparing it again if the schema has changed.
 * Returns NULL if the id is unknown to `principal` or the statement has been invalidated. */
struct serveri_prepared *serveri_prepared_find(struct serveri_prepared_cache *cache,
                                               struct node *node,
                                               const struct auth_principal *principal,
                                               struct base_slice id);
/* Returns the summary of a cached statement, or NULL. It is valid until the cache changes. */
const struct cql_summary *serveri_prepared_get_summary(struct serveri_prepared_cache *cache,
                                                       const struct auth_principal *principal,
                                                       struct base_slice id);
/* Drops a reference. NULL is ignored. */
void serveri_prepared_release(struct serveri_prepared *prepared);
/* Marks entries of other epochs as outdated, and releases the plans and schema snapshots of those
 * that no request uses. */
void serveri_prepared_on_schema_change(struct serveri_prepared_cache *cache, uint64_t epoch);

/* The statements with changed metadata that one connection has prepared in their current form. The
 * set is bounded. Its oldest key is overwritten, and the client then has to prepare that statement
 * again. */
#define SERVERI_PREPARED_KNOWN_MAX 1024
struct serveri_prepared_known {
    uint64_t *keys; /* freed by the connection */
    size_t count;   /* keys ever added */
};
/* Records that the connection has received the current metadata of `p`. */
void serveri_prepared_mark_known(struct serveri_prepared_known *known_prepared,
                                 const struct serveri_prepared *p);
/* Returns true if the connection's metadata for `p` is known to be current. Result columns matter
 * only with `needs_columns`, which is for a client that requests rows without metadata. */
bool serveri_prepared_known(const struct serveri_prepared_known *known_prepared,
                            const struct serveri_prepared *p, bool needs_columns);

/* Requests. */

struct serveri_native;
struct serveri_native_conn;
#define SERVERI_REQUEST_OVERHEAD 4096 /* bytes charged in addition to the body */
struct serveri_native_request {
    /* the connection's list; `next` also links the free list */
    LIST_ENTRY(serveri_native_request) link; /* in `requests` or `spare_requests` */
    struct serveri_native_conn *conn;
    int16_t stream; /* the protocol's stream id, echoed in the response */
    uint8_t opcode;
    uint64_t began_ns;
    struct repl_permit permit; /* empty if the message has bypassed queue.c */
    unsigned tries;            /* retries after a concurrent schema change */
    /* bytes charged to the request pool and to the response pool */
    size_t charged_bytes, response_charged_bytes;
    size_t arena_at_start;              /* bytes of `arena` that do not count as a result */
    struct base_buf body;               /* a copy, as the receive buffer is shared */
    struct base_arena arena;            /* for parsing and execution */
    struct base_account account;        /* of `arena`, once the request is bound */
    struct base_buf rows, paging_state; /* buffers for the result */
    struct cql_exec exec;
    bool started;    /* `exec` is in progress */
    bool is_audited; /* its outcome has been passed to the audit log */
    /* the connection's, or a copy in the arena if the request is traced or offloaded */
    struct node_client *client;
    bool has_tracing_id;
    struct base_uuid tracing_id;
    /* The decoded message. */
    struct base_slice text; /* QUERY */
    struct base_slice keyspace;
    struct cql_query_options options;
    struct base_slice id, metadata_id; /* EXECUTE */
    struct cql_batch_request batch;
    bool is_relayed;           /* a QUERY with the text NODE_RELAY_REQUEST */
    struct base_slice relayed; /* its value */
    bool is_push;            /* a QUERY with the text PUSH_BATCH_REQUEST or PUSH_RETIRED_REQUEST */
    struct push_batch *push; /* its batch, once it has been opened */
    /* The statements and the schema that the request is bound to. */
    struct model_schema *schema;             /* QUERY, BATCH */
    const struct cql_prepared *prepared;     /* QUERY, EXECUTE */
    struct serveri_prepared *entry;          /* EXECUTE */
    struct serveri_prepared **batch_entries; /* BATCH: per statement, NULL for text */
    struct cql_batch_item *batch_items;
    /* `capacity` is the size in bytes that the arena may reach while a batch is prepared.
     * `is_only_request` is set if the client's address has no other request admitted, so that a
     * retry would not get more capacity. */
    size_t capacity;
    bool is_only_request;
};

/* Memory accounting and backpressure (limits.c). Memory is charged to two pools: one for incoming
 * messages and requests in progress, and one for results and unwritten responses. */

enum serveri_pool { SERVERI_POOL_REQUESTS, SERVERI_POOL_RESPONSES, SERVERI_POOLS };
/* The usage of one connection, one client address, or the whole node. */
struct serveri_native_usage {
    size_t held[SERVERI_POOLS]; /* bytes */
    size_t input;               /* the bytes of SERVERI_POOL_REQUESTS that no request has yet */
    size_t admitted;            /* requests, plus incoming messages that have a reservation */
    size_t busy;                /* connections that have such, and hold too much to be exempt */
};
TAILQ_HEAD(serveri_conn_queue, serveri_native_conn);
/* The state that all connections from one client address share. */
struct serveri_native_address {
    struct base_hash_entry by_text;
    TAILQ_ENTRY(serveri_native_address) waiting_link;
    struct serveri_conn_queue waiting; /* FIFO of the connections that wait for capacity */
    char text[80];                     /* the client's IP address */
    size_t refs, connections; /* `refs` also counts closed connections that are not freed yet */
    struct serveri_native_usage use;
    bool queued; /* it is in the queue of waiting addresses */
};
struct serveri_native_limits {
    struct base_hash_table addresses;                /* by `text` */
    size_t max[SERVERI_POOLS], share[SERVERI_POOLS]; /* bytes for the node; for one address */
    struct serveri_native_usage use;
    /* addresses with waiting connections, served round-robin */
    TAILQ_HEAD(, serveri_native_address) waiting;
    size_t waiting_addresses, waiting_conns; /* the latter includes `deferred` */
    /* Connections that continue in the next loop iteration, whatever the others wait for. */
    struct serveri_conn_queue deferred;
    /* When `waiting` last advanced or ceased to be empty, or a long transfer moved. */
    uint64_t progress_ns;
};
void serveri_limits_init(struct serveri_native_limits *limits,
                         const struct node_settings *settings);
void serveri_limits_fini(struct serveri_native_limits *limits);
/* Finds or creates the entry of an address and returns a reference, which
 * serveri_limits_release_address() drops. Returns NULL if out of memory. */
struct serveri_native_address *serveri_limits_acquire_address(struct serveri_native_limits *limits,
                                                              const char *text);
void serveri_limits_release_address(struct serveri_native_limits *limits,
                                    struct serveri_native_address *address);
/* Changes one charge against `pool` from *counted to `bytes`, for the connection, its address and
 * the node, and updates *counted. A decrease lets waiting connections and reads resume. */
void serveri_limits_charge(struct serveri_native_conn *conn, enum serveri_pool pool,
                           size_t *charged_bytes, size_t bytes);
/* Counts a request or a reservation for a message as admitted (`by` is 1) or finished (-1). */
void serveri_limits_count_admitted(struct serveri_native_conn *conn, int by);
/* The result of an admission check. SERVERI_CAPACITY_OK admits the message.
 * SERVERI_CAPACITY_CONN_FULL means that the connection exceeds its own limit, and
 * SERVERI_CAPACITY_SHARED_FULL that its address or the node does. */
enum serveri_capacity {
    SERVERI_CAPACITY_OK,
    SERVERI_CAPACITY_CONN_FULL,
    SERVERI_CAPACITY_SHARED_FULL
};
/* Checks whether a message of `bytes` bytes can be admitted. Pass 0 if the message is already
 * charged, to check only the response pool. */
enum serveri_capacity serveri_limits_check(const struct serveri_native_conn *conn, size_t bytes);
/* Returns true if running requests have grown so much that even a message with a reservation must
 * wait for them. */
bool serveri_limits_is_overcommitted(const struct serveri_native_conn *conn);
/* Returns true if the connection holds so little that it is exempt from the limits of its address
 * and of the node. */
bool serveri_limits_is_exempt(const struct serveri_native_conn *conn);
/* Returns the number of bytes left in the request pool for the connection's address. */
size_t serveri_limits_get_remaining(const struct serveri_native_conn *conn);
/* Returns true if the connection's responses may grow by `bytes`. */
bool serveri_limits_can_respond(const struct serveri_native_conn *conn, size_t bytes);
/* Returns true if others may be waiting for what the connection holds in `pool`. */
bool serveri_limits_is_contended(const struct serveri_native_conn *conn, enum serveri_pool pool);
/* serveri_limits_enqueue() appends the connection, which must have no reservation, to the wait
 * queue of its address. serveri_limits_defer() appends it to `deferred` instead.
 * serveri_limits_dequeue() removes it from either and clears `is_paused`. */
void serveri_limits_enqueue(struct serveri_native_conn *conn);
void serveri_limits_defer(struct serveri_native_conn *conn);
void serveri_limits_dequeue(struct serveri_native_conn *conn);
/* Resumes the waiting connections that can be admitted. */
void serveri_limits_resume(struct serveri_native *native);
/* Schedules serveri_limits_resume() for the next loop iteration. */
void serveri_limits_resume_soon(struct serveri_native *native);
/* Moves a connection that is `is_paused` to `deferred`, and schedules a new admission check of
 * the waiting connections. */
void serveri_limits_recheck(struct serveri_native_conn *conn);

/* Connections. The stage is a connection's progress through the handshake. */

enum serveri_native_stage {
    SERVERI_NATIVE_NEW,            /* expects STARTUP */
    SERVERI_NATIVE_AUTHENTICATING, /* expects AUTH_RESPONSE, or its login is in progress */
    SERVERI_NATIVE_READY,
    SERVERI_NATIVE_ADMITTING, /* its local user is being looked up */
};

struct serveri_native_conn {
    struct net_stream stream;
    struct serveri_native *native;
    LIST_ENTRY(serveri_native_conn) link;
    struct net_pending pending;
    TAILQ_ENTRY(serveri_native_conn) dirty_link;
    /* One reference is held while the socket is open, one per request, one for a login or a wait
     * for the role, and one while an I/O event is handled. */
    unsigned refs;
    enum serveri_native_stage stage;
    uint8_t version;    /* 0 before the first message */
    uint8_t registered; /* one bit per event kind */
    /* `is_dirty`: the connection is on the listener's `dirty` list, to be flushed. `is_closed`: its
     * socket has been closed. `closing`: it is no longer read, and is closed once its responses are
     * written. */
    bool is_dirty, is_closed, closing;
    uint16_t port;             /* the client's port */
    struct node_client client; /* session state: keyspace, principal and address */
    struct node_reader reader; /* its handle for read admission (node/cluster/read_admission.h) */
    struct cql_wire_in in;
    struct cql_wire_out out;
    size_t sent;                 /* bytes of out.bytes already written */
    size_t output_charged_bytes; /* bytes charged to the response pool */
    size_t event_bytes;          /* bytes of events in the unwritten output */
    /* Received bytes that are not consumed yet: the start of a message, or whole messages that
     * wait. */
    struct base_buf unread;
    size_t
        /* bytes charged to the request pool for buffered input or `reserved` */
        input_charged_bytes;
    size_t reserved; /* bytes reserved for the incoming message, or 0 */
    size_t need;     /* bytes of capacity that it waits for */
    struct serveri_native_address *address;
    struct serveri_native_usage use;
    TAILQ_ENTRY(serveri_native_conn)
    waiting_link; /* in its address's wait queue, or in `deferred` */
    /* Queued until other connections release memory, or until the next loop iteration. */
    bool waits, is_deferred;
    bool has_turn; /* it comes from the head of the wait queue, so it may pass those that remain */
    /* Paused until the client reads its responses, its requests end, or its role has been read. */
    bool is_paused;
    bool throws_on_overload; /* STARTUP option: return OVERLOADED instead of waiting */
    /* When the connection was opened, when the current incomplete message began to arrive (0 if
     * there is none), and when the socket was last read and last written. */
    uint64_t opened_ns, partial_since_ns, read_ns, written_ns;
    /* `written_total` counts all bytes written. It must reach `write_deadline_total` by
     * `write_deadline_ns`, or the client is disconnected as too slow. `write_deadline_ns` is 0 if
     * no output is pending. */
    uint64_t written_total, write_deadline_total, write_deadline_ns;
    /* For the incoming message and for the pending output: the time from which the client counts as
     * stalled. Each byte that is transferred postpones it (serveri_conn_record_transfer()). */
    uint64_t stalls_ns[SERVERI_POOLS];
    LIST_HEAD(, serveri_native_request) requests;
    /* The messages that wait for a permit, and those that wait for the client to read (queue.c). */
    TAILQ_HEAD(, serveri_queued) queued, held;
    /* The next `backlog_bytes` of the socket, and all of `unread`, had arrived at `backlog_ns`.
     * That is 0 if no time is known. */
    size_t backlog_bytes;
    uint64_t backlog_ns;
    uint64_t requests_total;
    uint64_t offload_turn; /* fair queueing state for node/cluster/offload.h */
    struct serveri_prepared_known known_prepared;
    struct auth_role_wait role_wait;
    struct auth_login *login;           /* the login in progress, or NULL */
    bool accepts_empty_pages;           /* its DRIVER_NAME is CQL_OWN_DRIVER_NAME */
    bool sends_relayed;                 /* its STARTUP had CQL_RELAY_KEY */
    char *driver_name, *driver_version; /* or NULL */
};

/* Returns true if the connection's response budget allows a read of `bytes` more. This is the
 * connection's callback for read admission. */
bool serveri_conn_may_read(struct node_reader *reader, size_t bytes);
/* Queues an ERROR message. Does nothing if the connection is closed. */
void serveri_conn_respond_error(struct serveri_native_conn *conn, int16_t stream,
                                const struct cql_error *error);
/* Queues an ERROR message with a formatted text, which must not quote a statement. A protocol error
 * or an invalid message is also recorded in the audit log. */
void serveri_conn_respond_errorf(struct serveri_native_conn *conn, int16_t stream,
                                 enum cql_error_number code, const char *fmt, ...)
    BASE_PRINTF(4, 5);
/* Queues a short message with the already encoded `body`. */
void serveri_conn_respond(struct serveri_native_conn *conn, enum cql_opcode opcode, int16_t stream,
                          struct base_slice body);
/* Queues an EVENT message with the body `event`, or ends the connection if too many events are
 * unwritten. */
void serveri_conn_push_event(struct serveri_native_conn *conn, struct base_slice event);
/* Accounts for new output in conn->out and schedules a flush at the end of the loop iteration. */
void serveri_conn_schedule_flush(struct serveri_native_conn *conn);
/* Returns true if every message that the connection has taken has had its response. */
static inline bool serveri_conn_is_idle(const struct serveri_native_conn *conn)
{
    return LIST_EMPTY(&conn->requests) && TAILQ_EMPTY(&conn->queued) && TAILQ_EMPTY(&conn->held);
}
/* Closes the socket at once, abandons the requests and drops the socket's reference. */
void serveri_conn_close(struct serveri_native_conn *conn);
/* Stops reading, and closes the connection once its responses are written. */
void serveri_conn_close_after_flush(struct serveri_native_conn *conn);
/* Drops a reference. The last one frees the connection, and possibly a closed listener. */
void serveri_conn_release(struct serveri_native_conn *conn);
/* Creates a connection. Returns NULL to refuse it if a connection limit is reached, the listener is
 * closed, or memory is short. */
struct net_stream *serveri_conn_accept(void *native, const struct net_stream_peer *peer);
/* Borrows a spare output buffer if the connection has none. Call it before writing to conn->out. */
void serveri_conn_ensure_output_buffer(struct serveri_native_conn *conn);
/* Writes pending output without blocking. This may close the connection. */
void serveri_conn_flush(struct serveri_native_conn *conn);
/* Updates the I/O events that the loop watches for. Closes the connection if that fails. */
void serveri_conn_update_events(struct serveri_native_conn *conn);

/* receive.c */
/* `unread` holds at most one message of the maximum size plus this many bytes. */
#define SERVERI_UNREAD_SLACK ((size_t)(256 << 10) + CQL_WIRE_SEGMENT_PAYLOAD_MAX)
/* Handles I/O events on the connection's socket. */
void serveri_conn_handle_io(struct net_stream *stream, int events);
/* Checks whether the connection may take a message that needs `need` bytes, given its unwritten
 * output, its requests in progress and the memory limits. */
enum serveri_capacity serveri_conn_check_capacity(const struct serveri_native_conn *conn,
                                                  size_t need);
/* Returns true if the client must read responses before the connection may produce more. */
bool serveri_conn_is_output_blocked(const struct serveri_native_conn *conn);
/* Processes the buffered messages and resumes reading. */
void serveri_conn_resume(struct serveri_native_conn *conn);
/* Queues an OVERLOADED error that reports the current memory usage. */
void serveri_conn_refuse_overloaded(struct serveri_native_conn *conn, int16_t stream);
/* Sets the maximum message size from the settings and the connection's stage. */
void serveri_conn_update_message_limit(struct serveri_native_conn *conn);

/* Handles a handshake or REGISTER message, and rejects any other message until the connection is
 * ready (startup.c). Returns false if the message is left to serveri_request_handle(). */
bool serveri_startup_handle(struct serveri_native_conn *conn, const struct cql_message *message);

/* queue.c */
/* Starts or queues a message that reads or writes data. Returns false for any other message. */
bool serveri_queue_submit(struct serveri_native_conn *conn, const struct cql_message *m);
/* Queues the held messages again, unless the connection's output is still blocked. */
void serveri_queue_resume(struct serveri_native_conn *conn);
/* Discards the waiting messages of a closed connection. */
void serveri_queue_abandon(struct serveri_native_conn *conn);

/* request.c */
/* A request of at least this many bytes is parsed and evaluated on the offload thread
 * (node/cluster/offload.h). This much CQL text takes one or two milliseconds. */
#define SERVERI_LONG_REQUEST (16u << 10)
/* The CPU time for which such a request may hold the offload thread. */
#define SERVERI_OFFLOAD_TURN_MAX_NS UINT64_C(10000000000)
/* Decodes and starts a QUERY, PREPARE, EXECUTE or BATCH message that arrived while the session had
 * `keyspace`. If a request begins, it takes *permit and leaves it empty. */
void serveri_request_handle(struct serveri_native_conn *conn, struct cql_message *message,
                            const char *keyspace, struct repl_permit *permit);
/* Estimates the memory in bytes that the message needs as a request, apart from the overhead. */
size_t serveri_request_estimate_bytes(const struct cql_message *m);
/* Creates a request with a copy of the message's body. If out of memory, responds with OVERLOADED
 * and returns NULL. */
struct serveri_native_request *serveri_request_begin(struct serveri_native_conn *conn,
                                                     const struct cql_message *m);
/* Releases the request's resources and its reference to the connection. Sends no response. A
 * request that has had no outcome is audited as cancelled. */
void serveri_request_end(struct serveri_native_request *r);
/* Sets r->keyspace to the keyspace in the request's options, or else to a copy of `session`, so
 * that a later USE does not affect the request. */
BASE_MUST int serveri_request_set_keyspace(struct serveri_native_request *r, const char *session,
                                           struct base_err *err);
/* Handles a PREPARE message and sends the response, now or later (prepare.c). */
void serveri_prepare_handle(struct serveri_native_conn *conn, const struct cql_message *m);
/* Handles a decoded QUERY that is a request of node/backend/backend.h: responds now or later, and
 * ends it. Returns false for any other request (change_logs.c). */
bool serveri_change_logs_handle(struct serveri_native_request *r);
/* Responds with the `row_count` rows in r->rows, or with the error, and ends such a request. */
void serveri_relay_finish(struct serveri_native_request *r, size_t row_count, int rc,
                          const struct base_err *err);
/* Handles a NODE_RELAY_COMMAND: responds now or later, and ends it (commands.c). */
void serveri_command_handle(struct serveri_native_request *r);

/* The largest message with a relayed write, which has room for the largest transaction. */
#define SERVERI_RELAYED_SIZE_MAX ((size_t)72 << 20)

/* relay.c. These are the steps in which a relayed request differs from a statement. */

/* Takes the request's value from its options. Returns false after it has refused and ended the
 * request. */
bool serveri_relay_admit(struct serveri_native_request *r);
/* Sets r->schema and r->prepared. Any thread may call this. */
BASE_MUST int serveri_relay_prepare(struct serveri_native_request *r, struct base_err *err);
/* Audits the finished execution, responds and ends the request. */
void serveri_relay_respond(struct serveri_native_request *r);

/* push.c. These are the steps in which a request that `is_push` differs from a statement. */
/* Opens the batch, and charges the memory that it will need. r->capacity must be set. Returns
 * INVALID, OVERLOADED or NOMEM. */
BASE_MUST int serveri_push_admit(struct serveri_native_request *r, struct base_err *err);
/* Sets r->schema and r->prepared. Any thread may call this. Returns INVALID if the table does not
 * exist or cannot receive pushed rows, or NOMEM. */
BASE_MUST int serveri_push_prepare(struct serveri_native_request *r, struct base_err *err);
/* Completes a request whose batch has been executed, and ends it, possibly later. */
void serveri_push_finish(struct serveri_native_request *r);
/* Sends the response, with an encoded struct push_response if that is not empty, and ends `r`. */
void serveri_push_respond(struct serveri_native_request *r, struct base_slice response);
/* Exchanges the receipt of a batch that has been written, and then calls serveri_push_respond(),
 * possibly at once. Returns INVALID or NOMEM without doing so. (receipts.c) */
BASE_MUST int serveri_receipt_exchange(struct serveri_native_request *r, struct base_err *err);
/* audit.c */
/* Returns the connection's client. The result points into the connection. */
struct auth_audit_client serveri_audit_describe_client(const struct serveri_native_conn *conn);
/* Records the outcome of a request, whose statements must still be bound. Only the first call for a
 * request has an effect. `err` may be NULL. */
void serveri_audit_request(struct serveri_native_request *r, int rc, const struct base_err *err);
/* Records a PREPARE of `text`. `made` is the statement, or NULL after a failure. */
void serveri_audit_prepare(struct serveri_native_conn *conn, struct base_slice text,
                           struct base_slice keyspace, const struct serveri_prepared *made, int rc,
                           const struct base_err *err);
/* Records one call of a request for change logs, which has been authorized with the result `rc`. */
void serveri_audit_change_logs(struct serveri_native_request *r, const struct model_table *table,
                               bool trims, int rc, const struct base_err *err);
/* Records a message that is malformed, too large or out of sequence. */
void serveri_audit_rejection(struct serveri_native_conn *conn, const char *cause);
/* response.c. These functions audit the outcome, and send nothing if the connection has closed. */
/* Queues the result or the error of r->exec. */
void serveri_request_respond(struct serveri_native_request *r);
/* Queues the protocol error that corresponds to `rc`. `err` and `outcome` supply its details and
 * may be NULL. */
void serveri_request_respond_error(struct serveri_native_request *r, int rc,
                                   const struct base_err *err, const struct cql_outcome *outcome);
/* Queues an UNPREPARED error, which makes the client prepare the statement `id` again. */
void serveri_request_respond_unprepared(struct serveri_native_request *r, struct base_slice id);
/* Cancels those requests of a closed connection that can be cancelled. */
void serveri_requests_abandon(struct serveri_native_conn *conn);
/* Frees the requests on the listener's free list. */
void serveri_request_pool_free(struct serveri_native *native);

/* The listener. */

struct serveri_member_seen; /* events.c */
/* The schema and members as they were last reported to registered clients. */
struct serveri_native_events {
    struct model_schema *schema;         /* holds a reference; may be NULL */
    struct serveri_member_seen *members; /* identified by host id */
    size_t member_count, member_cap;
    bool has_baseline; /* a state has been recorded to compare against */
};
/* Frees the last reported state. The next call of serveri_events_publish() records a new one. */
void serveri_events_clear(struct serveri_native *native);
/* Compares the schema and the members with their last reported state and pushes the differences as
 * events. */
void serveri_events_publish(struct serveri_native *native);

struct serveri_native {
    struct node *node;
    struct net_loop *loop;
    struct net_stream_server *server;
    struct auth_audit *audit;
    LIST_HEAD(, serveri_native_conn) conns;
    struct net_pending_set pending; /* the connections that are not ready yet */
    size_t conn_count;
    size_t closed_conn_count; /* closed connections that are still referenced */
    bool closed;
    TAILQ_HEAD(, serveri_native_conn) dirty; /* connections with output to flush */
    struct net_hook flush;                   /* flushes them at the end of the loop iteration */
    struct net_timer resume_timer;           /* resumes waiting connections */
    struct net_timer sweep;  /* periodically closes connections that have timed out */
    uint64_t wait_limit_ns;  /* base timeout of serveri_native_transfer_timeout() */
    struct base_buf receive; /* shared; lent to the connection being read */
    struct base_buf spare_assembly, spare_plain; /* decoder buffers, lent like `receive` */
    struct base_buf spare_out[64];               /* pool of output buffers */
    size_t spare_out_count;
    LIST_HEAD(, serveri_native_request) spare_requests; /* free list */
    size_t spare_request_count;
    struct serveri_native_limits limits;
    struct serveri_prepared_cache prepared;
    struct serveri_native_events events;
    struct node_native_stats stats;
    int64_t receipt_issuer,
        receipt_sequence; /* of the latest receipt (features/push/receipt.h), or 0 */
};
/* Frees the listener if it is closed and its last connection has been freed. */
void serveri_native_free_if_done(struct serveri_native *native);
/* Returns the time in nanoseconds that a transfer of `bytes` to or from a client may take. */
uint64_t serveri_native_transfer_timeout(const struct serveri_native *native, size_t bytes);
/* Records that `bytes` of the incoming message or of the pending output, as `pool` says, have been
 * transferred. SIZE_MAX begins a new transfer. */
void serveri_conn_record_transfer(struct serveri_native_conn *conn, enum serveri_pool pool,
                                  size_t bytes);

#endif
