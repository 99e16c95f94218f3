/* Relayed requests: the requests of node/backend/backend.h, sent over the native protocol to a
 * Ringlet node, which checks the role's rights and coordinates them (docs/design/access.md).
 * backend_relayed.c is the client, features/driver/relay.c its transport, and node/relay/ the
 * server.
 *
 * A request is a QUERY message with the text NODE_RELAY_REQUEST. Its only bound value is an enum
 * node_relay_kind (u8), the epoch of the client's schema (le64) and a body. The result has one row
 * of one blob: a BASE_E_* code (u8), the epoch of the node's schema (le64), and a body if the code
 * is OK or CONDITION, or else the error message.
 *
 * The errors after which another node might succeed are sent as the protocol's own: UNAVAILABLE,
 * OVERLOADED, SERVER_ERROR for CLOSED, and IS_BOOTSTRAPPING from a node whose schema is older than
 * the client's. So is UNAUTHORIZED. */
#ifndef NODE_BACKEND_RELAY_H
#define NODE_BACKEND_RELAY_H

#include "node/backend/backend.h"

#define NODE_RELAY_REQUEST "RINGLET REQUEST"
enum { NODE_RELAY_HEAD_LEN = 9 }; /* of a request, and of a response */

/* The comments give the bodies as "request -> response". `bytes` are a varint length and bytes. */
enum node_relay_kind {
    /* cluster ID, or zeros -> the node's cluster ID, and the output of model_schema_encode() unless
     * the client has that schema or a later one, or knows another cluster */
    NODE_RELAY_GET_SCHEMA = 1,
    /* Up to NODE_GROUPED_READS_MAX times: consistency u8, repl_read.replica u8, an encoded
     * model_command as `bytes` -> for each: model_transaction_read.is_masked u8, the number of
     * tombstones passed (varint), and a page of live rows as `bytes`. If a read of several fails,
     * its page is empty. If the command has `digest` set, the first byte has NODE_RELAY_HAS_NEWEST
     * too, and is followed by the newest timestamp of the data and the tombstones (varint). */
    NODE_RELAY_READ,
    /* consistency u8, NODE_RELAY_* flags u8, condition as `bytes`, mutations -> the current rows if
     * the code is CONDITION */
    NODE_RELAY_WRITE,
    NODE_RELAY_TRANSACT, /* see remote_txn.h */
    /* consistency u8, all_partitions u8, table ID, token le64 -> all_partitions u8,
     * cluster_size_max le64 (struct node_availability) */
    NODE_RELAY_AVAILABLE,
    NODE_RELAY_ALTER, /* an alteration (node/query/alter_table.c) -> nothing */
    NODE_RELAY_DROP,  /* table IDs -> nothing */
    /* table ID, replica u8, timeout in nanoseconds le64, a request to the leader of a database
     * (model/database/messages.h) -> its reply */
    NODE_RELAY_LEADER,
    NODE_RELAY_CHECK_DROP, /* table IDs -> nothing; it fails if NODE_RELAY_DROP is not allowed */
};
enum { NODE_RELAY_HAS_NEWEST = 2 };
enum {
    NODE_RELAY_LOGGED = 1,
    NODE_RELAY_LOCAL_SERIAL = 2,
    NODE_RELAY_SYNCED = 4,
    NODE_RELAY_REPORTS_BUSY = 8
};

/* The longest that a node lets a transaction wait for its rivals (model_transaction.wait_ns). */
#define NODE_RELAY_WAIT_NS_MAX UINT64_C(30000000000)

/* One request, for node_backend.relay. */
struct node_relay_call {
    enum node_relay_kind kind;
    uint64_t epoch;                 /* of the client's schema, or 0 for the present one */
    const struct base_slice *parts; /* their concatenation is the body */
    size_t part_count;
    /* A replica of this partition is preferred, unless `pkey` is empty. */
    struct base_slice keyspace, pkey;
    int consistency;
    enum {
        NODE_RELAY_HARMLESS,   /* it changes nothing */
        NODE_RELAY_IDEMPOTENT, /* it may be sent again after a lost response */
        NODE_RELAY_ONCE,
    } effect;
    uint64_t wait_ns; /* is added to the timeout */
    /* On entry, the node to prefer, or 0. On return, the node that has responded. */
    size_t coordinator;
    /* If `only_sends` is set, a HARMLESS request is sent without waiting, and `sent` becomes its
     * handle. A second call for the same request takes the handle from `sent` and receives the
     * response. A handle that is left in `sent` must be passed to node_backend.abandon_relayed. */
    bool only_sends;
    void *sent;
    struct base_buf *response; /* its contents are replaced by the body */
};

/* Operations of struct node_backend for a backend that has `relay`. */
BASE_MUST int node_relay_read(struct node_session *session, const struct model_table *table,
                              struct model_read *cmd, int consistency, struct node_stream *stream,
                              struct base_err *err);
BASE_MUST int node_relay_write(struct node_session *session, const struct node_write_request *write,
                               struct base_err *err);
BASE_MUST int node_relay_transact(struct node_session *session, struct model_transaction *spec,
                                  struct base_err *err);
BASE_MUST int node_relay_check_available(struct node_session *session,
                                         const struct model_table *table, struct base_slice pkey,
                                         int consistency, struct node_availability *out,
                                         struct base_err *err);
BASE_MUST int node_relay_call_leader(struct node_session *session,
                                     const struct node_leader_call *call, struct base_err *err);

/* Returns UNAUTHORIZED if `cmd` needs a masked column of `table`. Call it for rows from which the
 * node has removed such columns. */
BASE_MUST int nodei_check_unmasked(struct node *node, const struct model_table *table,
                                   const struct model_read *cmd, struct base_err *err);

#endif
