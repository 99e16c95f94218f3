/* The IPC protocol between a data directory's owner and its clients, and the declarations that both
 * sides share. See "Requests" in README.md. */
#ifndef NODE_IPC_IPC_PRIVATE_H
#define NODE_IPC_IPC_PRIVATE_H

#include "base/arena.h"
#include "node/backend/backend.h"
#include "node/core/core.h"
#include "node/ipc/ipc.h"

#define NODEI_IPC_VERSION 1 /* covers the handshake, requests and responses */
#define NODEI_OLD_CLIENT_ERROR                                                                     \
    "this process runs a release before 0.7.0; restart it with that of the directory's owner"
#define NODEI_IPC_SOCKET "socket"
#define NODEI_IPC_CONNECTIONS_MAX 200u /* connections per client process */
/* Page limits: about as much as a scan consumes while the owner produces the next page. */
#define NODEI_IPC_PAGE_ROWS 4000u
#define NODEI_IPC_PAGE_BYTES ((uint64_t)128 << 10)

/* The first byte of a request. A response consists of a BASE_E_* code (one byte), an error message
 * (varint length, bytes) unless the code is OK, and a body. The comments below give the format as
 * "request -> response body". The missing numbers were used before release 0.5.0. */
enum nodei_ipc_request {
    NODEI_REQUEST_SCHEMA = 1, /* empty -> output of model_schema_encode() */
    /* consistency u8, flags u8, count varint, condition (varint length, bytes), mutations -> the
     * current values if the code is CONDITION, otherwise empty */
    NODEI_REQUEST_WRITE = 3,
    NODEI_REQUEST_SCHEMA_CHANGE, /* output of model_change_encode() -> empty */
    NODEI_REQUEST_ADMIN, /* command and arguments, each as varint length, bytes, NUL -> JSON */
    /* empty -> empty. The owner raises the timestamp limit, a bound on disk that lies above every
     * write timestamp that the directory's processes have issued. */
    NODEI_REQUEST_TIMESTAMP,
    NODEI_REQUEST_TRANSACTION, /* see node/backend/remote_txn.h */
    /* consistency u8, all_partitions u8, table id, partition key -> all_partitions u8,
     * cluster_size_max varint (struct node_availability) */
    NODEI_REQUEST_AVAILABLE,
    /* number of runs varint, nodei_order.flags u8, keeps_timestamps u8 for each run -> empty.
     * Without runs it only tests for support. See spill.c. */
    NODEI_REQUEST_COMMIT_SPILL,
    NODEI_REQUEST_CHANGE_LOGS = 11, /* see handlers.c */
    /* Like WRITE, whose counters are always increments, for counter shards. */
    NODEI_REQUEST_WRITE_SHARDS,
    NODEI_REQUEST_PAGE, /* consistency u8, encoded model_command -> a page (model/page/page.h) */
    NODEI_REQUEST_SYNC = 16, /* flushes u8 -> empty (node_backend.sync) */
    /* nodei_order.given (varint length, bytes), and the body of a WRITE request -> as for WRITE */
    NODEI_REQUEST_WRITE_MIXED,
    NODEI_REQUEST_IN_TXN,         /* see in_txn.c */
    NODEI_REQUEST_SLOW_STATEMENT, /* a line for the slow-query log -> empty */
    /* Like PAGE, for a command with `live_only`. The page is followed by the number of tombstones
     * that it leaves out (le64). */
    NODEI_REQUEST_COUNTED_PAGE,
    NODEI_REQUEST_SIZES, /* empty -> a size report (node/core/sizes.h) */
    /* Up to NODE_GROUPED_READS_MAX requests of type PAGE or COUNTED_PAGE -> the bodies of the first
     * responses, as far as they succeed and fit. Each request is preceded by its length as a
     * varint, and each body by its length as le32. */
    NODEI_REQUEST_PAGES,
    NODEI_REQUEST_SETTLE, /* ID le64, verdict u8 -> empty (node_backend.settle) */
};
enum {
    NODEI_WRITE_LOGGED = 1,       /* flags of NODEI_REQUEST_WRITE; this one is model_write.logged */
    NODEI_WRITE_DURABLE = 2,      /* the keyspace has durable_writes */
    NODEI_WRITE_LOCAL_SERIAL = 4, /* model_write.local_serial */
    /* model_write.keeps_timestamps */
    NODEI_WRITE_KEEPS_TIMESTAMPS = 8,
    NODEI_WRITE_REPORTS_BUSY = 16, /* model_write.reports_busy */
    /* The remaining bits are nodei_order.flags. */
};

/* Header of the handshake message that each side sends on the socket. It is followed by `text_len`
 * bytes: the client's options, or the owner's error message. */
struct nodei_handshake {
    uint32_t magic, version;
    uint32_t attach_mode; /* from the client: enum nodei_attach_mode */
    uint32_t rc;          /* from the owner: BASE_E_* */
    uint32_t text_len;
};
/* The purpose of a connection: to send requests, or to ask the owner to release the directory. */
enum nodei_attach_mode { NODEI_ATTACH_AS_CLIENT, NODEI_ATTACH_TAKE_OVER };
#define NODEI_HANDSHAKE_MAGIC UINT32_C(0x52474c54) /* "TLGR" */
#define NODEI_HANDSHAKE_TEXT_MAX 16384u

/* State for handling requests, used by a single thread. (handlers.c) */
struct nodei_handler {
    struct node *node;
    struct node_session *session;       /* an internal session, in which the requests run */
    struct node_stream stream;          /* reused by the reads of all page requests */
    const struct node_backend *backend; /* the backend that `stream` belongs to */
    struct base_arena arena;            /* reset after each request */
    int socket; /* of the client's connection, borrowed; -1 if the client is this process */
    const atomic_bool *closing; /* set when the server shuts down; NULL if `socket` is -1 */
    _Atomic uint64_t client_id; /* of the client's process; 0 until it has sent one */
    bool may_have_snapshots;    /* it has served a transaction that may still be open */
};
/* Returns true if the client of the struct nodei_handler has cancelled its request or has
 * exited. */
bool nodei_handler_is_cancelled(void *handler);
BASE_MUST int nodei_handler_init(struct nodei_handler *handler, struct node *node,
                                 struct base_err *err);
void nodei_handler_fini(struct nodei_handler *handler);
/* Handles one untrusted request and replaces the contents of `out` with the complete response. A
 * failure of the request is encoded in the response. Returns NOMEM if no response could be
 * built. */
BASE_MUST int nodei_handle_request(struct nodei_handler *handler, struct base_slice request,
                                   struct base_buf *out);

/* Executes the request in `in`, and appends the body of the response to `out`. */
BASE_MUST int nodei_dispatch_request(struct nodei_handler *handler, struct base_reader *in,
                                     struct base_buf *out, struct base_err *err);
/* Does the same for the rest of a NODEI_REQUEST_IN_TXN. (in_txn.c) */
BASE_MUST int nodei_handle_in_txn(struct nodei_handler *handler, struct base_reader *in,
                                  struct base_buf *out, struct base_err *err);

/* Decodes the state, except for its reads, from the first part of a request. Returns false if the
 * request has none. (in_txn.c) */
struct nodei_txn_state;
bool nodei_peek_txn_state(struct base_slice head, struct nodei_txn_state *state);

/* Handles the request that consists of `parts` on a node in this process. */
BASE_MUST int nodei_handle_locally(struct node *node, const struct base_slice *parts, size_t count,
                                   struct base_buf *response, struct base_err *err);

/* A secondary instance (secondary.c) is a private, read-only node on the directory's files. It
 * serves `reader`, a node that only reads, while no owner is reachable. `reader` supplies the
 * directory and the settings, and must outlive the instance. All functions except
 * nodei_secondary_free() are thread-safe. */
struct nodei_secondary;
struct nodei_secondary *nodei_secondary_new(void); /* not loaded; NULL if out of memory */
void nodei_secondary_free(struct nodei_secondary *s);
/* Frees the instance's memory, as soon as no transaction has its snapshot there. */
void nodei_secondary_unload(struct nodei_secondary *s);
/* Returns true if the request that begins with `head` is to read a snapshot that is kept here. */
bool nodei_secondary_has_snapshot(struct nodei_secondary *s, struct base_slice head);
/* Releases the snapshot of the session `id`, if one is kept here. An `id` of 0 releases all that
 * are in unloaded instances. */
void nodei_secondary_end_txn(struct nodei_secondary *s, uint64_t id);
/* Loads the instance or brings it up to date. */
BASE_MUST int nodei_secondary_refresh(struct nodei_secondary *s, const struct node *reader,
                                      struct base_err *err);
/* Returns the instance's schema epoch, or NODEI_EPOCH_UNKNOWN if the instance is not loaded or the
 * directory's catalog has changed since it was loaded. */
uint64_t nodei_secondary_get_epoch(struct nodei_secondary *s);
/* Handles a request on the instance that has its snapshot, or else on the refreshed instance. */
BASE_MUST int nodei_secondary_handle(struct nodei_secondary *s, const struct node *reader,
                                     const struct base_slice *parts, size_t count,
                                     struct base_buf *response, struct base_err *err);

/* Tests whether an owner that runs as `server` serves processes of the user `client`. (owner.c) */
bool nodei_ipc_is_user_allowed(const struct node *node, uid_t server, uid_t client);

/* The owner's side of node_backend.commit_spill. (spill.c) */
BASE_MUST int nodei_handle_commit_spill(struct nodei_handler *handler, struct base_reader *in,
                                        struct base_err *err);
/* Sends the runs of `spill`, which may be NULL, after the request has been sent on `channel`, and
 * replaces the contents of `response` with the response. Returns CLOSED if the owner exited before
 * responding. The channel must not be used again. (spill.c) */
struct nodei_channel;
BASE_MUST int nodei_send_spill(struct node_session *session, struct nodei_channel *channel,
                               const struct lsm_spill *spill, struct base_buf *response,
                               struct base_err *err);

#endif
