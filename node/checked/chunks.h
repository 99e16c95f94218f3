/* Unlogged mode gives up atomicity, and writes a transaction to a cluster in chunks as its buffer
 * fills (docs/design/transactions.md#statements-on-many-rows). A chunk that meets a busy cluster is
 * sent again. A blind chunk, which depends on no read, can be in flight while the session builds
 * the next. All functions run on the session's thread. */
#ifndef NODE_CHECKED_CHUNKS_H
#define NODE_CHECKED_CHUNKS_H

#include "base/bytes.h"
#include "node/os/host.h"

struct node_session;
struct node_write_request;

/* Returns `size` in bytes, or a quarter of the cluster's limit on a transaction if that is less. A
 * node with little memory has a lower limit, which it enforces over cassandra://. */
size_t nodei_fit_chunk(const struct node_session *session, size_t size);

/* Like nodei_txn_send(), but repeats an unlogged write that is idempotent while the cluster is
 * overloaded or too slow. If write->may_overlap is set, it may instead return OK at once, and leave
 * the result to nodei_finish_chunk(). No earlier chunk may be unfinished. */
BASE_MUST int nodei_send_blind(struct node_session *session, const struct node_write_request *write,
                               struct base_err *err);
/* Waits for the session's unfinished chunk, if it has one, and returns its result. A chunk that has
 * failed remains unfinished, and each later call sends it again. */
BASE_MUST int nodei_finish_chunk(struct node_session *session, struct base_err *err);
/* Waits for the unfinished chunk, if there is one, and frees it whatever its result. */
void nodei_discard_chunk(struct node_session *session);

#endif
