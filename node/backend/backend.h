/* The part of the features' interface (node/README.md) that lies between a session and its data:
 * the node's own store or a cluster. Sessions reach it only through this table of functions.
 *
 * Requests do not depend on a store. A read command names a table, keys, columns, operators and
 * values (model/row/read.h), and a mutation holds columns, values and timestamps
 * (model/row/mutation.h). The table's schema is enough to decode either.
 *
 * To add a backend, define its struct node_backend in a new file and select it in node/open.c. */
#ifndef NODE_BACKEND_BACKEND_H
#define NODE_BACKEND_BACKEND_H

#include "model/row/merge.h"
#include "node/core/parts.h"

struct lsm_spill;
struct node_relay_call;
struct nodei_recorder;
struct nodei_segments;
struct nodei_txn;

/* The row stream of a read. Zero it before first use. When the read ends, the backend's
 * `release_stream` releases the stream but keeps its memory, which the next read on the same
 * backend reuses. */
struct node_stream {
    struct model_source *source; /* includes the transaction's writes; open, released or NULL */
    struct node_pages *pages;    /* remote pages (node/backend/backend.h) */
    /* set before opening to record the stored rows of `pages` (node/checked/read_record.h); may be
     * NULL */
    struct nodei_recorder *recorder;
    /* Set before opening: the session's transaction if the read is to see its writes, or NULL, and
     * what the read adds to their timestamps so that they supersede the stored data. */
    const struct nodei_txn *txn;
    uint64_t shift_us;
    bool ignores_snapshot; /* set before opening if the table is not in the store */
    bool raw;              /* set before opening to keep tombstones for a later merge */
    /* set by a backend that returns finished rows through its `next` instead of `source` */
    bool values;
};

/* How a standalone store orders a commit (node/serial/commit_order.h). A zeroed struct keeps all
 * its timestamps. The flags are sent to the owner beside those of NODEI_REQUEST_WRITE. */
enum {
    NODEI_ORDER_BY_CLOCK = 32,     /* the timestamps are from the clock, except as `given` says */
    NODEI_ORDER_RESENT = 64,       /* an owner that has died may have written the commit */
    NODEI_ORDER_NEEDS_EMPTY = 128, /* see NODE_WRITE_EMPTY_TABLE */
};
struct nodei_order {
    uint8_t flags;
    /* One byte for each mutation, which is 1 if it keeps its timestamps. Trailing zeros may be
     * omitted. The runs of a spill have a flag of their own instead. */
    struct base_slice given;
};

/* A write on its way through a session to the backend. All pointers are borrowed. */
struct node_write_request {
    /* The table of one of the mutations, or NULL if they are the buffer of a transaction. */
    const struct model_table *table;
    const struct model_write *spec;
    /* The session's transaction, which buffers the write if it is open, or NULL to bypass it. */
    struct nodei_txn *txn;
    struct base_buf *current; /* receives the rows that fail a condition; may be NULL */
    bool is_timestamp_given;  /* a standalone store must not redate the mutations */
    bool may_overlap; /* it is a chunk of unlogged mode whose result can be reported later */
    /* The session sets these for the backend. */
    bool durable; /* from node_backend.check_table */
    struct nodei_order order;
};

/* Returns true if none of the write's timestamps was given, so that it may get later ones. */
static inline bool node_write_is_by_clock(const struct node_write_request *write)
{
    return write->order.flags & NODEI_ORDER_BY_CLOCK && !write->order.given.len;
}

/* The result of node_backend.check_available. */
struct node_availability {
    /* On entry, true asks the backend to check every partition of the keyspace as well. On return,
     * true means that this was requested and that all of them have enough live replicas. */
    bool all_partitions;
    /* The largest logged write that the cluster accepts, in bytes; 0 for a standalone store. */
    uint64_t cluster_size_max;
};

/* One request to the change logs of a node, for node_backend.call_logs. */
struct node_log_call {
    struct base_uuid host_id;
    struct base_slice request; /* replication/cdc/messages.h */
    /* Receives the response in place of its contents, or the error message if `rc` is not OK. */
    struct base_buf *response;
    int rc;
};

/* A request to the leader of a replicated database (model/database/messages.h), for
 * node_backend.call_leader. The session's policy gives the timeout and the replica to ask. */
struct node_leader_call {
    const struct model_table *head;
    struct base_slice pkey; /* of the head */
    uint64_t epoch;         /* of the schema that `head` is from */
    struct base_slice request;
    bool is_background;     /* no statement waits for it */
    struct base_buf *reply; /* must be empty */
};

/* If one of these functions returns CLOSED and node->backend has changed, the store has a new owner
 * and the request had no effect. Repeat it with the new backend. */
struct node_backend {
    /* Implements node_find_index(). NULL if the backend has Ringlet's own indexes. */
    const struct model_index *(*find_index)(const struct model_table *table,
                                            const struct model_filter *filter);
    /* The number of reads that an IN should keep in flight. */
    unsigned reads_ahead;
    /* The number of partition keys that one read may list (model_read.row_keys, with empty ckeys)
     * if the partition key has one column, or 0 if such a read would save nothing. */
    unsigned keys_ahead;
    /* True if conditions are evaluated by the replicas, outside the session's transaction. */
    bool evaluates_remotely;
    /* Waits until requests can be served. May return UNAVAILABLE or INTERRUPTED. `session` may be
     * NULL. A backend omits this if it is always ready, or if each request finds its own server. */
    int (*wait)(struct node *node, const struct node_session *session, struct base_err *err);
    /* Checks that the table exists before a write is buffered, and sets *durable if its keyspace
     * has durable writes. Returns NOTFOUND if the table does not exist. */
    int (*check_table)(struct node_session *session, const struct model_table *table, bool *durable,
                       struct base_err *err);
    /* Returns UNAVAILABLE if too few replicas are alive to write the partition `pkey` at the level
     * `consistency`, which is SERIAL for a transactional write. Writes nothing, and returns BASE_OK
     * when in doubt. NULL if the backend has no replicas. */
    int (*check_available)(struct node_session *session, const struct model_table *table,
                           struct base_slice pkey, int consistency, struct node_availability *out,
                           struct base_err *err);
    /* How long a session may rely on a successful check_available. */
    uint64_t availability_ttl_ns;
    /* Adds the mutations in node_txn_view.buf after tally->len to the batch totals in *tally.
     * Returns LIMIT if the buffer no longer fits in one logged batch, and INVALID if a mutation
     * cannot be sent. NULL if the backend has no limits of its own. */
    int (*check_batch)(struct node_session *session, struct node_write_totals *tally,
                       struct base_err *err);
    /* Executes a write immediately, with the semantics of node_write. */
    int (*write)(struct node_session *session, const struct node_write_request *write,
                 struct base_err *err);
    /* Executes a transaction immediately, independently of the session's own. NULL if the backend
     * does not support transactions. */
    int (*transact)(struct node_session *session, struct model_transaction *spec,
                    struct base_err *err);
    /* Commits the writes in `spill` atomically. If `spill` is NULL, only tests whether the store
     * can do so. NULL if the backend never can. `order_flags` is as in struct nodei_order. */
    int (*commit_spill)(struct node_session *session, struct lsm_spill *spill, uint8_t order_flags,
                        struct base_err *err);
    /* Does what nodei_store_txn_update() does for session->serial.txn_state, without a read. NULL
     * if the backend never leads to a standalone store. */
    int (*update_txn)(struct node_session *session, struct base_err *err);
    /* Implements node_settle(). NULL if the backend never leads to a standalone store. */
    int (*settle)(struct node_session *session, uint64_t id, uint8_t verdict, struct base_err *err);
    /* Syncs the commit log of the data directory and, if `flushes` is set, flushes the tables of
     * keyspaces without durable_writes. NULL if the node never has a directory. */
    int (*sync)(struct node_session *session, bool flushes, struct base_err *err);
    /* Opens stream->source. `cmd` must stay valid until the stream is released with
     * `release_stream`. */
    int (*read)(struct node_session *session, const struct model_table *table,
                struct model_read *cmd, int consistency, struct node_stream *stream,
                struct base_err *err);
    /* Starts the reads that `read` has left in session->backend.read_group. NULL if it leaves
     * none. */
    void (*submit_reads)(struct node_session *session);
    /* Ends the read and releases what it holds, but keeps the stream's memory for reuse. */
    void (*release_stream)(struct node_stream *stream);
    /* Reads the next row of a stream that has `values` set. out->pkey is empty at the end. */
    int (*next)(struct node_stream *stream, struct model_live_row *out, struct base_err *err);
    /* Returns the current rows of such a stream as a page, or an empty slice on failure. */
    struct base_slice (*convert_page)(struct node_stream *stream);
    /* Implements node_refresh_schema() for a remote server. NULL if the node learns of changes by
     * other means. */
    int (*refresh_schema)(struct node *node, const struct node_session *session, bool force,
                          struct base_err *err);
    /* Applies one schema change. Returns STALE if another change came first. */
    int (*change)(struct node *node, const struct model_change *change, struct base_err *err);
    /* Executes the calls concurrently and sets the result of each. On success, the node knows every
     * schema that the responding nodes knew. An error, such as INTERRUPTED, applies to all calls.
     * NULL for plain CQL, which has no change feeds. */
    int (*call_logs)(struct node_session *session, struct node_log_call *calls, size_t count,
                     struct base_err *err);
    /* Forwards a CQL statement unchanged to the remote server, unless a transaction buffers it, and
     * fills *exec as cql_exec_start does. If NULL, statements are executed locally through the
     * functions above. */
    int (*query)(struct node_session *session, struct base_slice text, struct cql_exec *exec);
    /* Has the remote server prepare a statement that cannot be prepared locally. Goes with `query`.
     * *out is allocated in `arena`. */
    int (*prepare)(struct node_session *session, struct base_slice text, struct base_arena *arena,
                   struct cql_prepared **out, struct base_err *err);
    /* Sends a relayed request (relay.h) and waits for its response, with failover and retries as
     * far as call->effect allows. Returns UNKNOWN if a write may have been executed. The node's
     * schema is then at least as new as the response. NULL if the server is no Ringlet node that
     * serves a role. */
    int (*relay)(struct node_session *session, struct node_relay_call *call, struct base_err *err);
    /* Gives up a request that is in flight (node_relay_call.sent). Goes with `relay`. */
    void (*abandon_relayed)(struct node_session *session, void *sent);
    /* Returns INVALID if `write` cannot express this conditional write. NULL if it always can. */
    int (*check_conditional)(struct node_session *session, const struct model_write *spec,
                             struct base_err *err);
    /* Passes a line of the slow-query log to the node that serves this client. Returns false if it
     * has not done so, as when it would have to wait and `may_wait` is false. NULL for a store
     * and for plain CQL. */
    bool (*relay_statement)(struct node_session *session, struct base_slice line, bool may_wait);
    /* Has a size report passed to node_set_sizes(), now or later, unless that fails. NULL if the
     * sizes are read from the node's own store. */
    void (*request_sizes)(struct node_session *session);
    /* Returns true if concurrent conditional writes wait for each other, whereas in Apache
     * Cassandra they preempt each other. NULL if they always wait. */
    bool (*queues_proposals)(const struct node *node);
    /* Checks the servers for node_check_durability(). NULL if synced writes are always durable. */
    int (*check_durability)(struct node_session *session, struct base_err *err);
    /* The next two are only for a client of a cluster that is ready. The first refreshes the
     * schema. If that then lacks the table, so did a majority of the members during the call, or
     * else the result is UNAVAILABLE. The names must not contain quotes. */
    int (*discover_table)(struct node_session *session, const char *keyspace, const char *name,
                          struct base_err *err);
    /* Reads the median of the members' clocks, in microseconds since 1970. Over cassandra:// at
     * most three are asked, and the earlier of two counts. */
    int (*read_time)(struct node_session *session, int64_t *now_us, struct base_err *err);
    /* Fails with the codes of repl_leader_call.result, and cannot be interrupted. NULL if the
     * servers have no leaders. */
    int (*call_leader)(struct node_session *session, const struct node_leader_call *call,
                       struct base_err *err);
};

/* Helpers for writes. */

/* Decodes the write's mutations into an array in `arena`, sorted by table and partition. Returns
 * NOMEM or CORRUPT on failure. */
BASE_MUST int node_sort_mutations(const struct model_write *spec, struct base_arena *arena,
                                  struct model_mutation **out);
/* Merges the sorted mutations of the partition at index *at into one and appends it to `out`.
 * Advances *at to the next partition. */
BASE_MUST int node_merge_partition(const struct model_mutation *all, size_t count, size_t *at,
                                   struct base_buf *out, struct base_arena *scratch);

/* Records that writes that are not idempotent have failed with `rc`, which *err describes. If they
 * are the buffer of an unlogged transaction, some may have been applied, so it is aborted. */
void node_forbid_resending(struct node_session *session, int rc, const struct base_err *err);

/* Paging: presents the pages of rows from a cluster or another process as one source (partition
 * iterator). */

struct node_pages_ops {
    /* Requests the next page without waiting. The first page was requested when the read began. */
    int (*request_next)(struct node_pages *pages, struct base_err *err);
    /* Waits for the requested page (model/page/page.h, already validated). *page is valid
     * until the next `request_next`. Sets *more if further pages follow. */
    int (*take)(struct node_pages *pages, struct base_slice *page, bool *more,
                struct base_err *err);
    void (*close)(struct node_pages *pages); /* ends the read; keeps the memory for reuse */
    void (*free)(struct node_pages *pages);
};

/* Paging state, embedded in the struct of the implementation that fetches the pages. */
struct node_pages {
    struct model_source source;
    const struct node_pages_ops *ops;
    /* What is read, for node_check_table_intact(). node_pages_read() sets these. */
    struct node *node;
    const struct model_table *table;
    uint64_t epoch;
    struct nodei_recorder *recorder; /* that of the stream */
    bool is_first_page;              /* no page has been taken yet */
    bool reversed;
    bool is_page_requested;    /* a page was requested and has not been taken yet */
    bool more;                 /* more pages follow the current one */
    struct model_source *page; /* the current page */
    struct base_buf pkey;      /* key of the current partition; empty between partitions */
    struct base_buf static_row;
    /* The next partition, already read from a page but not yet returned. */
    struct model_partition pending;
    bool has_pending;
    struct model_dead_counts dead; /* of the read so far */
    /* In a raw read: the newest timestamp of any tombstones that the pages lack, MODEL_TS_NONE if
     * they lack none, or INT64_MAX if it is unknown. */
    int64_t omitted_us;
    struct base_slice bytes; /* of the current page, or empty */
    /* The session's logical clock, which may be NULL, and its value when that page arrived. */
    uint64_t *clock, received_at;
    /* The first page has been received before the reader needs it, or else `failure` is set. */
    bool is_early;
    struct base_err failure;
    struct node_pages *next_in_group; /* see struct nodei_read_group */
    /* The backend's command if the read may be continued in segments, and otherwise NULL. `take`
     * then sets the end position of each page that is not the last, which is valid as long as the
     * page. */
    const struct model_read *cmd;
    struct base_slice end_pkey, end_ckey;
    /* Starts a read like `whole`, which has been closed, but with the keys of `cmd`, and does not
     * wait. `whole` and `cmd` outlive it. Returns NULL if memory is exhausted. */
    struct node_pages *(*open_segment)(struct node_pages *whole, const struct model_read *cmd);
    size_t segments_max; /* how many of these may be in flight at once (segments.h) */
    /* The rows are recorded one by one, but a segment may transfer them in columnar blocks. */
    bool allows_blocks;
    struct nodei_segments *segments; /* if not NULL, these supply the pages */
};
void node_pages_init(struct node_pages *pages, const struct node_pages_ops *ops);
/* Resets the state for a new read whose first page has been requested. */
void node_pages_begin(struct node_pages *pages, bool reversed);

/* Requests the first page of a read and sets stream->pages. */
typedef int node_pages_open_fn(struct node_session *session, const struct model_table *table,
                               const struct model_read *cmd, int consistency,
                               struct node_stream *stream, struct base_err *err);
/* Implements node_backend.read over pages. Starts the read with `request_next` and
 * opens stream->source as the merge of the pages and the transaction's own writes. */
BASE_MUST int node_pages_read(struct node_session *session, const struct model_table *table,
                              struct model_read *cmd, int consistency, struct node_stream *stream,
                              node_pages_open_fn *request_next, struct base_err *err);
/* Implements node_backend.release_stream. Closes the pages and the source of the transaction's
 * writes, and keeps the stream's memory for reuse. */
void node_pages_release_stream(struct node_stream *stream);

/* A thread-safe connection pool. A thread has exclusive use of a connection for one request and
 * then returns it. The pool is used for connections to the process that owns the data directory
 * (node/ipc/) and to a cluster over the native protocol (features/driver/). */

struct node_pool_entry {          /* embedded in a connection */
    struct node_pool_entry *next; /* link in the idle list */
};
struct node_pool {
    pthread_mutex_t mutex; /* held briefly; may also protect data of the pool's user */
    struct node_pool_entry *idle;
    unsigned idle_count, idle_max; /* an idle_max of 0 means 32 */
};

/* Takes an idle connection for which `fits` returns true, or any idle one if `fits` is NULL.
 * Returns NULL if there is none. */
struct node_pool_entry *node_pool_take(struct node_pool *pool,
                                       bool (*fits)(const struct node_pool_entry *connection,
                                                    const void *ctx),
                                       const void *ctx);
/* Returns a connection to the idle list. If that list is full, the result is false and the caller
 * must close the connection. */
bool node_pool_put(struct node_pool *pool, struct node_pool_entry *connection);

/* Change logs over the native protocol. A client that has only a role cannot reach the members'
 * logs, so the node that it has contacted relays its requests and checks its permissions.
 * features/driver/change_logs.c is the client, and server/native/change_logs.c the server.
 *
 * A request is a QUERY message with one of the texts below. They are not CQL, so any other server
 * responds with a syntax error. The result has one column of type blob. */

/* The result is one row, the node's schema as model_schema_encode() writes it. Clients of release
 * 0.7.0 decode change logs with it. */
#define NODE_RELAY_SCHEMA "RINGLET SCHEMA"
/* Each of the 1 to NODE_RELAY_CALLS_MAX bound values is a host ID (16 bytes) and a request
 * (replication/cdc/messages.h). The result has a row for each: a BASE_E_* code (u8), a metadata
 * epoch (le64), and the response or the error message. */
#define NODE_RELAY_CALLS "RINGLET CHANGE LOGS"
enum { NODE_RELAY_CALLS_MAX = 16 };
/* The result is one row, a size report (node/core/sizes.h). */
#define NODE_RELAY_SIZES "RINGLET SIZES"
/* The only bound value is a line for the node's slow-query log. The result has no rows. */
#define NODE_RELAY_STATEMENT "RINGLET SLOW STATEMENT"
/* Runs a nodetool command for a superuser (features/driver/commands.c, server/native/commands.c).
 * The three bound values are its name, its arguments (net_api_join_arguments()), and the address or
 * host ID of the member that runs it, or nothing for this node. The result is one row: a BASE_E_*
 * code (u8), and the command's JSON or the error message. */
#define NODE_RELAY_COMMAND "RINGLET COMMAND"

#endif
