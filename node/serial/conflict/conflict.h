/* Serializable transactions in a standalone store (README.md, docs/design/transactions.md).
 *
 * This is the side of the store's owner. It keeps a snapshot and the locks for each session of any
 * process, and validates commits. The session's side is node/serial/isolation.h. Functions that
 * take a session run on its thread. The others are thread-safe. */
#ifndef NODE_SERIAL_CONFLICT_CONFLICT_H
#define NODE_SERIAL_CONFLICT_CONFLICT_H

#include "node/core/core.h"

struct lsm_read_snapshot;

/* Lock IDs (id_set.c). */

/* Hashes that identify a partition. A `partition` of 0 stands for the whole table, and a `table` of
 * 0 for the whole store. Two partitions with the same ID can only cause a needless wait. */
struct nodei_lock_id {
    uint64_t table, partition;
};
/* Returns the ID of a partition, or of the whole table if `pkey` is empty. */
struct nodei_lock_id nodei_identify(struct base_uuid table_id, struct base_slice pkey);

/* A bounded set of IDs. When it overflows, it becomes coarse: it replaces partitions by their
 * tables, and then tables by the store. It is empty if its first two members are zero. */
#define NODEI_ID_SET_MAX 32
struct nodei_id_set {
    size_t count;
    bool is_coarse;
    struct nodei_lock_id ids[NODEI_ID_SET_MAX];
};
static inline void nodei_id_set_clear(struct nodei_id_set *set)
{
    set->count = 0;
    set->is_coarse = false;
}
void nodei_id_set_add(struct nodei_id_set *set, struct nodei_lock_id id);
/* Return true if the set has all of `id`, or any part of it. */
bool nodei_id_set_covers(const struct nodei_id_set *set, struct nodei_lock_id id);
bool nodei_id_set_overlaps(const struct nodei_id_set *set, struct nodei_lock_id id);

/* Read sets (read_set.c). A read set is a sequence of encoded entries. It describes the commands of
 * a transaction and not their results, so that the absence of a row is recorded like its
 * presence. */

struct nodei_read_entry {
    struct base_uuid table_id;
    struct base_slice pkey;      /* empty if the entry stands for the whole table */
    struct base_slice selection; /* the encoded slices, direction and limit within the partition */
};
/* Appends an entry for `cmd`, a read of one partition, or for the whole table if `cmd` is NULL. The
 * entry has the command's row limit only if `is_limited` is set. Returns NOMEM or LIMIT. */
BASE_MUST int nodei_read_set_append(struct base_buf *reads, struct base_uuid table_id,
                                    const struct model_read *cmd, bool is_limited);
/* Consumes the next entry. Returns false at the end, and before a malformed entry. */
bool nodei_read_set_next(struct base_reader *in, struct nodei_read_entry *out);
/* Sets *is_same to whether the entry, which must have a partition, selects the same live rows of
 * `table` in both snapshots at the time `now_s`. A NULL snapshot is the present state. Returns
 * CORRUPT for a malformed entry, and the errors of lsm_read_at(). */
BASE_MUST int nodei_read_entry_compare(const struct nodei_read_entry *entry,
                                       struct lsm_table *table,
                                       struct lsm_read_snapshot *const snapshots[2], int64_t now_s,
                                       bool *is_same, struct base_err *err);

/* The state of a session's transaction. The session keeps it, and shows it to the owner with each
 * request (node_session.txn_state), so that a new owner can continue the transaction. */

enum nodei_lock_scope {
    NODEI_LOCK_NOTHING,    /* the transaction locks only while it commits */
    NODEI_LOCK_PARTITIONS, /* it locks the partitions of its read set before it reads them */
    NODEI_LOCK_TABLES,     /* it locks their tables, and excludes others with this scope */
};
enum nodei_txn_flag {
    /* Lock the read set, validate its first `validated_len` bytes, and take a new snapshot. */
    NODEI_TXN_ADVANCES = 1,
    NODEI_TXN_MAY_STAY = 2,    /* if that validation fails, keep the old snapshot */
    NODEI_TXN_OMITS_READS = 4, /* `reads` was not sent */
    NODEI_TXN_UNLOCKS = 8,     /* release the locks after the write, if there is one */
    NODEI_TXN_ENDS = 16,       /* release the snapshot too */
};
struct nodei_txn_state {
    uint64_t id;     /* identifies the session among all processes */
    uint64_t serial; /* counts the session's transactions */
    /* The snapshot includes all commits up to this number. It is 0 if there is no snapshot. The
     * owner updates it. */
    uint64_t commit_number;
    uint64_t source_id; /* if not 0, the session whose snapshot this one starts from */
    int64_t now_s;      /* the time at which its reads evaluate expiry */
    int64_t expires_s;  /* when the first of the rows that a transaction has read expires, or 0 */
    enum nodei_lock_scope scope;
    unsigned flags; /* enum nodei_txn_flag, for the current request */
    struct base_slice reads;
    size_t validated_len;
    /* Counts the snapshots that the session has taken or given up in this process's store. It is
     * not sent to other processes. */
    uint64_t snapshot_number;
};

/* Locks (locks.c). */

/* A request for locks, all of which are exclusive. Only this directory uses the members. */
struct nodei_lock {
    TAILQ_ENTRY(nodei_lock) in_queue;
    struct nodei_store_txn *txn; /* on whose behalf it is made, or NULL */
    bool is_commit;              /* it ends without any action of a client */
    bool is_prepared;            /* it is a commit that waits for the decision of a file */
    bool is_granted;
    bool is_stalled;          /* it waits, perhaps indirectly, for a lock that is not a commit's */
    bool may_deadlock;        /* it waits for a transaction that is itself waiting */
    uint64_t number;          /* of a commit that has been announced and has not ended, or 0 */
    pthread_cond_t *on_grant; /* set while it waits */
    /* If not empty, these two say exactly what a commit with coarse `ids` needs. */
    struct base_slice mutations, reads;
    struct nodei_id_set ids;
};

/* Commits (commit.c). */

struct nodei_commit {
    struct nodei_id_set writes; /* the caller may add to this before nodei_commit_lock() */
    struct nodei_lock lock;
};
/* Initializes a commit that writes the partitions of `mutations`, which may be empty, and which
 * must stay valid until it ends. Returns false if they are malformed. */
bool nodei_commit_init(struct nodei_commit *commit, struct base_slice mutations);
/* Initializes a commit that may write any row of a table. */
void nodei_commit_init_table(struct nodei_commit *commit, struct base_uuid table_id);
/* Locks what the commit writes, and what the transaction of `session` has read. After OK the caller
 * must call nodei_commit_end(), and until then the session reads the present state. Returns BUSY
 * after the session's busy timeout, or INTERRUPTED. `session` may be NULL. The caller must hold no
 * other lock. */
BASE_MUST int nodei_commit_lock(struct node *node, struct node_session *session,
                                struct nodei_commit *commit, struct base_err *err);
/* Validates the session's reads and gives the commit its number, unless it has one. Call it before
 * writing. Returns CONFLICT if a read no longer holds, the error of repeating one, or an error of
 * nodei_begin_generation(). */
BASE_MUST int nodei_commit_announce(struct node *node, struct node_session *session,
                                    struct nodei_commit *commit, struct base_err *err);
/* Gives `to` the locks and the number of a commit that is now prepared. Both must be ended. */
void nodei_commit_hand_over(struct node *node, struct nodei_commit *from, struct nodei_commit *to);
/* Releases the locks. If the commit was announced and `rc` is OK, the session's transaction ends or
 * gets a snapshot that includes the commit, as its flags say. Returns `rc`. */
int nodei_commit_end(struct node *node, struct node_session *session, struct nodei_commit *commit,
                     int rc);

/* Transactions (store_txn.c). The session must have a txn_state. */

/* Does what the flags of the state request, without a write. Also replaces a snapshot that was lost
 * with an earlier owner. Returns CONFLICT if the reads no longer hold, or are needed but were
 * omitted. Returns BUSY or INTERRUPTED while it waits for locks, and CLOSED if the request must go
 * to the next owner. If `out` is not NULL, it receives a reference to the snapshot, for a read of
 * `table`. */
BASE_MUST int nodei_store_txn_update(struct node_session *session, const struct model_table *table,
                                     struct lsm_read_snapshot **out, struct base_err *err);
/* Releases session->store_txn, if there is one. The transaction of another process stays open. */
void nodei_store_txn_detach(struct node_session *session);
/* Ends the transactions of the process `client_id`: all of them, or those that it has marked in
 * nodei_shared_state.ended_txns. Returns true if any remain. */
bool nodei_store_txns_reap(struct node *node, uint64_t client_id, bool is_gone);
/* These serve a secondary instance, whose transactions belong to this process. The first returns
 * whether `node` has the snapshot that `state` refers to. The second ends the transaction of the
 * session `id`, unless that is 0, and returns true if any transactions remain. */
bool nodei_store_txn_has_snapshot(struct node *node, const struct nodei_txn_state *state);
bool nodei_store_txn_discard(struct node *node, uint64_t id);
/* Returns the mark that stands for the end of a transaction, and sets *mark to its value. */
static inline _Atomic uint64_t *nodei_find_end_mark(struct node *node, uint64_t id, uint64_t serial,
                                                    uint64_t *mark)
{
    *mark = id + serial;
    return &node->shared_state->ended_txns[id % NODEI_END_MARKS];
}
/* Returns CONFLICT for a transaction whose reads can no longer be validated, because the store has
 * become part of a cluster. */
BASE_MUST int nodei_report_handover(struct base_err *err);

/* The owner's life cycle (store_txn.c). */

/* Sets node->conflicts in a process that is becoming the owner of a standalone store. Call it
 * before the owner begins its generation. Returns NOMEM on failure. */
BASE_MUST int nodei_conflicts_open(struct node *node, struct base_err *err);
/* Gives a secondary instance a copy of the last owner's record of its commits, so that it can
 * continue the transactions that began under that owner. The directory must have no owner. After a
 * failure, all tables count as changed. (last_writes.c) */
void nodei_conflicts_copy_last_writes(struct node *node);
/* Sets *number to that of the last commit to the store in `dir`, or to 0 if there is no store.
 * Returns false if that commit may be running, or if the number cannot be read. (last_writes.c) */
bool nodei_last_writes_read(const char *dir, uint64_t *number);
/* Lets the statements of other processes that hold locks finish, for two seconds at most, and sends
 * new ones to the next owner. */
void nodei_conflicts_drain(struct node *node);
/* Discards all snapshots and locks, when the process ceases to be the owner. */
void nodei_conflicts_close(struct node *node);
/* Frees node->conflicts, if it is set. No session may remain. */
void nodei_conflicts_free(struct node *node);

#endif
