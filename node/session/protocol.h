/* The protocol of a transaction. The backend says where the data is, and the protocol says how
 * conflicts are found (docs/design/transactions.md). A session chooses it at its first read or
 * write, and keeps it until a node takes over the data directory or leaves it (protocol.c). All
 * functions run on the session's thread. */
#ifndef NODE_SESSION_PROTOCOL_H
#define NODE_SESSION_PROTOCOL_H

#include "node/backend/backend.h"
#include "node/client.h"
#include "node/core/core.h"

struct nodei_target;

struct nodei_protocol {
    /* How it protects a read on which a write may depend. */
    enum node_protection protection;
    /* Opens read->stream (read.h), and remembers what the commit must validate. */
    int (*open_read)(struct node_read *read, struct base_err *err);
    /* These implement node_write_rows() and node_insert_if_absent(), whose flags they take. They
     * decide what the commit must test, and then call nodei_write(). */
    int (*write_rows)(struct node_session *session, struct node_write_request *write,
                      unsigned flags, struct base_err *err);
    int (*insert)(struct node_session *session, struct node_write_request *write,
                  struct nodei_target *target, unsigned flags, struct base_err *err);
    /* Is called by nodei_write() for every write, of SQL or CQL, and may open the transaction. Sets
     * *is_validated if the commit will validate what a condition reads. May be NULL. */
    int (*prepare_write)(struct node_session *session, const struct node_write_request *write,
                         bool *is_validated, struct base_err *err);
    /* Applies the transaction's buffer, or a write that bypasses it. Returns CONFLICT if a read on
     * which it depends no longer holds. `is_last` is false if the transaction goes on.
     * write->table is NULL for the buffer. */
    int (*commit)(struct node_session *session, const struct node_write_request *write,
                  bool is_last, struct base_err *err);
    /* These implement node_txn_has_read() and node_txn_discard_reads(). */
    bool (*has_read)(const struct node_session *session, struct base_uuid table_id);
    void (*end)(struct node_session *session);
};

extern const struct nodei_protocol nodei_protocol_serial;      /* a standalone store */
extern const struct nodei_protocol nodei_protocol_checked;     /* a Ringlet cluster */
extern const struct nodei_protocol nodei_protocol_conditional; /* cassandra:// */

/* Sets session->protocol and session->owner_protocol for the present owner of the data. */
void nodei_choose_protocol(struct node_session *session);

static inline const struct nodei_protocol *nodei_get_protocol(struct node_session *session)
{
    if (BASE_UNLIKELY(session->chosen_for != 1 + session->node->shared_state->is_cluster_member))
        nodei_choose_protocol(session);
    return session->protocol;
}

/* A protocol calls this when it begins to keep reads. A callback of the read may have made the
 * session choose another one meanwhile, which would ignore them. */
static inline void nodei_confirm_protocol(struct node_session *session,
                                          const struct nodei_protocol *protocol)
{
    if (session->protocol != protocol)
        session->chosen_for = 0;
}

/* Returns CONFLICT if the session has a snapshot of a store that a node has since taken over. */
BASE_MUST int nodei_check_snapshot_kept(struct node_session *session, struct base_err *err);
/* Returns true if the node that has served the checked protocol has left the data directory. */
bool nodei_has_node_left(struct node_session *session);
/* Returns CONFLICT in that case, because nothing can check the recorded reads any more. */
BASE_MUST int nodei_check_node_present(struct node_session *session, struct base_err *err);

#endif
