/* The reads of a write statement outside BEGIN in a cluster. SQLite cannot run such a statement
 * again, so it waits for other writers before it reads: the read takes the Paxos promise of its
 * partition and keeps it for the commit, like a write lock (model_transaction.hold,
 * docs/design/transactions.md#contention). The commit is checked like any other, so a promise that
 * has expired costs at most a conflict. All functions run on the session's thread. */
#ifndef NODE_CHECKED_HELD_READS_H
#define NODE_CHECKED_HELD_READS_H

#include "base/bytes.h"

struct model_read;
struct model_source;
struct model_table;
struct model_transaction;
struct node_session;

/* Returns whether the session's next read of `table` should keep its promise. */
bool nodei_must_hold(struct node_session *session, const struct model_table *table);
/* Takes the promise for the partition of `cmd`, a read of a non-transactional table. If the promise
 * has returned the rows, sets *out to a source that reads them from `page`, which this function has
 * then initialized. Otherwise *out is NULL, and the caller makes a plain read. Returns BUSY
 * after the busy timeout, INTERRUPTED or NOMEM. */
BASE_MUST int nodei_hold_partition(struct node_session *session, const struct model_table *table,
                                   const struct model_read *cmd, int consistency,
                                   struct base_buf *page, struct model_source **out,
                                   struct base_err *err);
/* Takes the promises that nodei_hold_partition() has put off while a group of reads was open. Call
 * it before those reads start. If the busy timeout passes, the statement's next hold or its commit
 * returns BUSY. */
void nodei_hold_group(struct node_session *session);
/* Gives `cmd` the slices of the held read of its partition if they contain its own, so that the
 * commit can use the rows of that read. They are valid until nodei_release_held(). Returns true
 * if it has done so. */
bool nodei_widen_to_held(const struct node_session *session, struct model_read *cmd);
/* Like nodei_transact_now(), for a read or the commit of an SQL transaction. `spec` takes over the
 * session's promises, and waits for other writers under the busy timeout. */
BASE_MUST int nodei_transact_held(struct node_session *session, struct model_transaction *spec,
                                  struct base_err *err);
/* Releases the promises that no commit has taken over. */
void nodei_release_held(struct node_session *session);

#endif
