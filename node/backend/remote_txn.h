/* Optimistic transactions between a client and a server that executes them: the owner of a data
 * directory (node/ipc/), or a node that serves a role (node/relay/).
 *
 * The client cannot hold the server's locks while it evaluates a transaction, and the server keeps
 * no state between requests. The client therefore fetches the rows, computes its mutations, and
 * asks the server to apply them if the rows are unchanged. Otherwise the response contains the new
 * rows and the client evaluates the transaction again. In a cluster, the first request pauses, so
 * that the second needs only the proposal (model_transaction.hold).
 *
 * A request consists of:
 *  - flags u8 (remote_txn.c). Bits 4 to 7 are the consistency level, or 0 for LOCAL_QUORUM.
 *  - with HAS_DIGEST, the digest of the pages that the client has seen (16 bytes)
 *  - `hold`, `wait_ns` and `kept_count` of struct model_transaction, as varints. Without
 *    HAS_DIGEST, `coming_len` takes the place of `kept_count`; release 0.7.0 ignores it.
 *  - reads: count varint, then for each a varint length and an encoded model_command
 *  - mutations: count varint, bytes
 *
 * The response is u8 1 if the mutations were applied. Otherwise it is u8 0, followed by a varint
 * length and a page for each read. An empty page precedes that of a read with `is_masked`. The
 * response ends with the new `hold` (le64). */
#ifndef NODE_BACKEND_REMOTE_TXN_H
#define NODE_BACKEND_REMOTE_TXN_H

#include "model/row/transaction.h"

struct base_arena;
struct model_schema;
struct node_session;

/* The client. */

/* One request, which is the concatenation of `parts`. A request with mutations must be sent only
 * once, and its result is UNKNOWN if no response arrives. */
struct nodei_txn_request {
    const struct model_transaction *spec; /* NULL if the request only releases `hold` */
    uint64_t hold;
    struct base_slice parts[4];
    bool has_mutations;
};
/* Sends a request and waits for the response. *body must point into `response`. */
typedef int nodei_txn_send_fn(struct node_session *session, const struct nodei_txn_request *request,
                              struct base_buf *response, struct base_slice *body,
                              struct base_err *err);
/* Implements node_backend.transact with as many requests as it needs. */
BASE_MUST int nodei_transact_remotely(struct node_session *session, struct model_transaction *t,
                                      nodei_txn_send_fn *send, struct base_err *err);

/* The server. */

/* A request that is being served. Each read's `cmd` is part of a struct model_command. */
struct nodei_served_txn {
    const uint8_t *known; /* digest of the pages that the client has seen, or NULL */
    struct base_slice mutations;
    size_t mutation_count;
    /* The server sets these before it executes the transaction. `restrict_rows` may be NULL, and
     * otherwise replaces read->rows by what the client may see. */
    struct base_buf *out;
    size_t start; /* offset of the response in `out` */
    int (*restrict_rows)(struct nodei_served_txn *served, struct model_transaction_read *read,
                         struct base_err *err);
};
/* Decodes an untrusted request into *served and *t, which borrow from it, from `schema` and from
 * `arena`. Executing *t then writes the response, except for its `hold`. Returns CORRUPT, NOMEM, or
 * STALE if a table that is read does not exist. */
BASE_MUST int nodei_decode_txn(struct base_reader *in, const struct model_schema *schema,
                               struct base_arena *arena, struct nodei_served_txn *served,
                               struct model_transaction *t, struct base_err *err);
/* Completes the response after *t has succeeded. Returns UNKNOWN if memory is exhausted. */
BASE_MUST int nodei_end_txn_response(const struct nodei_served_txn *served,
                                     const struct model_transaction *t, struct base_err *err);
/* Does the work of node_relay_classify() for the request in `in`. One with a hold continues a round
 * of Paxos, and therefore has no class. */
uint64_t nodei_classify_txn(struct base_reader *in, struct base_uuid *table_id);

#endif
