/* The state that the files of node/serial/conflict/ share. */
#ifndef NODE_SERIAL_CONFLICT_CONFLICT_PRIVATE_H
#define NODE_SERIAL_CONFLICT_CONFLICT_PRIVATE_H

#include "base/container/hash_table.h"
#include "node/serial/conflict/conflict.h"

struct nodei_last_writes;

/* A state of the store. */
struct nodei_snapshot {
    struct lsm_read_snapshot *rows; /* NULL if there is none */
    uint64_t commit_number;         /* as in struct nodei_txn_state */
    uint64_t schema_epoch;          /* before it was taken */
    uint64_t view_builds;           /* node->view_builds before it was taken */
};

/* What the owner keeps for a session. Several threads may serve requests of one session. */
struct nodei_store_txn {
    /* Protected by nodei_conflicts.mutex: */
    struct base_hash_entry in_table; /* its hash is the session's id */
    unsigned refs;                   /* of sessions in this process, including IPC handlers */
    uint64_t client_id;              /* of the process, or 0 if that is the owner */
    struct nodei_lock held;          /* in the queue while it has IDs */
    bool is_waiting;                 /* it has a request in the queue that is not granted */
    atomic_bool has_locks;           /* `held` has IDs; may be read without the mutex */

    pthread_mutex_t mutex; /* protects the members below; taken after nodei_conflicts.mutex */
    uint64_t serial;
    struct nodei_snapshot snapshot;
};

struct nodei_conflicts {
    pthread_mutex_t mutex;
    TAILQ_HEAD(, nodei_lock) queue; /* granted and waiting requests, in order of arrival */
    struct base_hash_table txns;    /* of struct nodei_store_txn */
    bool is_draining, is_drained;   /* the owner is leaving, and then no longer waits */
    struct nodei_last_writes *last_writes;
    bool is_mapped; /* `last_writes` is the file's contents, and not a private substitute */
    bool is_copied; /* it is a secondary instance's copy of the file, and lacks no commit */
    /* The number of the last commit that was announced, and the number up to which all have ended.
     * They may be read without the mutex. */
    _Atomic uint64_t announced_number, settled_number;
};

/* Locks (locks.c). */

/* Initializes a request without IDs. */
void nodei_lock_init(struct nodei_lock *lock, bool is_commit);
/* Adds the partitions of a read set to the request, as `scope` says. */
void nodei_lock_add_reads(struct nodei_lock *lock, struct base_slice reads,
                          enum nodei_lock_scope scope);
/* Waits until the request is granted. A commit's request then stays in the queue until
 * nodei_lock_remove(). Any other replaces the locks that its transaction holds. Returns BUSY,
 * INTERRUPTED, or CLOSED while the owner is draining. `session` may be NULL. */
BASE_MUST int nodei_lock_acquire(struct node *node, struct node_session *session,
                                 struct nodei_lock *lock, struct base_err *err);
/* The caller of the next two functions holds the mutex. */
void nodei_lock_remove(struct nodei_conflicts *conflicts, struct nodei_lock *lock);
void nodei_release_held_locks(struct nodei_conflicts *conflicts, struct nodei_store_txn *txn);

/* The numbers of the last commits to each table and partition (last_writes.c). The caller holds the
 * mutex. */

/* Sets conflicts->last_writes and the two numbers. Returns false if memory runs out. */
bool nodei_last_writes_open(struct node *node, struct nodei_conflicts *conflicts);
void nodei_last_writes_close(struct node *node, struct nodei_conflicts *conflicts);
/* Records a commit, and returns its number. */
uint64_t nodei_last_writes_add(struct nodei_conflicts *conflicts,
                               const struct nodei_id_set *writes);
/* Records that all commits up to `number` have ended. */
void nodei_last_writes_settle(struct nodei_conflicts *conflicts, uint64_t number);
/* Returns false if no commit with a number above `number` has written any part of `id`. */
bool nodei_may_have_changed(const struct nodei_conflicts *conflicts, struct nodei_lock_id id,
                            uint64_t number);

/* Transactions (store_txn.c). The session must have a txn_state. */

/* Sets session->store_txn unless it is set. Returns NOMEM on failure. */
BASE_MUST int nodei_store_txn_attach(struct node_session *session, struct base_err *err);
/* Returns CONFLICT unless all reads of the transaction hold in the present state. */
BASE_MUST int nodei_store_txn_validate(struct node_session *session, struct base_err *err);
/* Gives the transaction a new snapshot, or ends it, as its flags say. What it has read must be
 * locked and valid. */
void nodei_store_txn_follow_commit(struct node_session *session);

#endif
