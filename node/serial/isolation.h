/* A session's side of serializable transactions in a standalone store
 * (docs/design/transactions.md). It decides how long the session keeps its snapshot, records its
 * reads, and asks for locks. The store's owner does the rest (node/serial/conflict/conflict.h). In
 * a cluster there is no snapshot.
 *
 * A session has one snapshot. It takes it at its first read, and keeps it while a statement holds
 * it or a transaction is open. All functions run on the session's thread. */
#ifndef NODE_SERIAL_ISOLATION_H
#define NODE_SERIAL_ISOLATION_H

#include "base/bytes.h"

struct model_read;
struct model_table;
struct node_session;
struct nodei_isolation_mark;

/* For the callers of node/client.h. */

/* A statement's hold on the session's snapshot. It names the table that the statement reads. */
struct node_snapshot_hold {
    struct base_uuid table_id; /* zero for any table */
};

/* Makes all reads of the session see one snapshot until the hold is released, also if another
 * process owns the store. `table` may be NULL. A write of the session in the meantime moves the
 * snapshot past that write, or fails with CONFLICT if another has changed what was read from the
 * table. A read fails with CONFLICT only if the store has changed owners and such a change has
 * happened, or if it needs a table that was created and written later. Returns NOMEM on failure. */
BASE_MUST int node_session_hold_snapshot(struct node_session *session,
                                         const struct model_table *table,
                                         struct node_snapshot_hold *out, struct base_err *err);
void node_session_release_snapshot(struct node_session *session, struct node_snapshot_hold hold);

/* Returns true if the session's next read would use the snapshot of an earlier one. */
bool node_session_has_snapshot(const struct node_session *session);

/* Moves the session's snapshot, if it has one, to the present. A change feed is read in the
 * present, and what is read after it must not be older. Returns CONFLICT if an earlier read does
 * not hold there, BUSY or INTERRUPTED. */
BASE_MUST int node_session_advance_snapshot(struct node_session *session, struct base_err *err);

/* Validates the reads of the session's transaction, and locks their tables until node_txn_end(),
 * even beyond its commit. A schema change that destroys rows needs this, because it cannot be part
 * of the commit. Returns CONFLICT if a read no longer holds, BUSY or INTERRUPTED. */
BASE_MUST int node_session_lock_reads(struct node_session *session, struct base_err *err);

/* Records a scan of `table` in the session, which must hold its snapshot, and takes the snapshot if
 * it has none yet. Unless `reader` is NULL, that session then reads the same snapshot until it is
 * freed, on any thread. It must be a new session of the same node, and does not see the buffered
 * writes of the first. The errors are those of node_read_open(). */
BASE_MUST int node_session_share_snapshot(struct node_session *session,
                                          const struct model_table *table,
                                          struct node_session *reader, struct base_err *err);

/* For the rest of node/. */

/* Records a read that is about to be opened, limits cmd->now_s to the time of the snapshot, and
 * prepares session->serial.txn_state for the backend. Sets *tracks_expiry if the expiry of the rows
 * must be passed to nodei_note_expiry(). After OK, the caller passes the result of opening the read
 * to nodei_end_isolated_open(), which returns it. Fails with NOMEM, or like a read. */
BASE_MUST int nodei_begin_isolated_open(struct node_session *session,
                                        const struct model_table *table, struct model_read *cmd,
                                        unsigned flags, bool *tracks_expiry, struct base_err *err);
int nodei_end_isolated_open(struct node_session *session, int rc);
/* Sets *mark for the read that was just opened. Returns false if that has no snapshot, or if
 * another read like it would need a lock or a new snapshot. */
bool nodei_mark_isolation(const struct node_session *session, struct nodei_isolation_mark *mark);
/* Records another read of the same table, if it would be opened exactly as the marked one was: in
 * its snapshot, at its time and without buffered writes. Otherwise, or if memory runs out, returns
 * false, and the read must be opened as usual. */
bool nodei_repeat_isolated_read(struct node_session *session, const struct model_table *table,
                                const struct model_read *cmd,
                                const struct nodei_isolation_mark *mark);
/* Returns true if the read that was just opened as of `now_s` has waited for its lock beyond that
 * second. It must then be opened again. */
bool nodei_is_read_time_outdated(const struct node_session *session,
                                 const struct model_table *table, int64_t now_s);
/* Notes when a row that was read expires. Without locks, the transaction can commit after that only
 * if there has been no other commit, and not at all if the row was looked up by its key. */
void nodei_note_expiry(struct node_session *session, bool is_lookup, int64_t expires_s);
/* Returns the earliest such time, or INT64_MAX. `session` may be NULL. */
int64_t nodei_get_expiry(const struct node_session *session);
/* Returns a timestamp that bounds those of other sessions' commits in the snapshot, if some of them
 * may be later than the transaction's buffered writes. Otherwise returns 0. */
int64_t nodei_get_rival_bound(const struct node_session *session);
/* Returns true if the session's snapshot has been used to read the table. */
bool nodei_has_isolated_read(const struct node_session *session, struct base_uuid table_id);
/* Notes that the session has changed the schema. Its next read moves the snapshot past that change,
 * unless an earlier read would not hold there. */
void nodei_note_schema_change(struct node_session *session);

/* These enclose the sending of buffered writes. `is_last` is false for a chunk in unlogged mode.
 * The first returns CONFLICT if the commit is already known to fail. After OK, the second must be
 * called with the result, which it returns. */
BASE_MUST int nodei_begin_isolated_commit(struct node_session *session, bool is_last,
                                          struct base_err *err);
int nodei_end_isolated_commit(struct node_session *session, int rc);

/* Ends the transaction. It keeps the snapshot and the reads only for statements that hold it. */
void nodei_end_isolation(struct node_session *session);
/* Forgets the holds and locks of a session that a child of fork() has inherited. */
void nodei_isolation_reset_in_child(struct node_session *session);
/* Ends the transaction regardless of holds, and frees all memory. */
void nodei_isolation_fini(struct node_session *session);

#endif
