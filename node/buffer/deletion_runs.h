/* Runs of row deletions (docs/design/storage.md#deletion-runs).
 *
 * SQLite deletes the rows of a statement one at a time, in the order of their keys. A run is one
 * buffered mutation that collects such tombstones of one partition, all with the timestamp of the
 * first. Each row keeps a tombstone of its own, so a run deletes exactly the keys that it is given.
 *
 * Both functions run on the session's thread, and neither can fail. */
#ifndef NODE_BUFFER_DELETION_RUNS_H
#define NODE_BUFFER_DELETION_RUNS_H

#include "base/bytes.h"

struct model_table;
struct node_session;

/* Lets `mutation` begin a run. It must be the write that node_write_rows() has just accepted, and
 * consist of the tombstone of one row, dated by the clock. Does nothing if it is empty, or unless
 * the transaction has buffered it unchanged. Plain CQL has no runs, and neither has unlogged mode
 * in a standalone store. */
void node_begin_deletion_run(struct node_session *session, struct base_slice mutation);

/* Adds the tombstone of a row of `table` to the transaction's run. `key` is the row's partition key
 * followed by its clustering key.
 *
 * Returns false, having changed nothing, if there is no run, if the key does not follow the run's
 * last one in its partition, or if the run or the buffer is full. A run also ends with any other
 * write, a savepoint or a read of the transaction's writes. The caller must then write the
 * tombstone with node_write_rows(). */
bool node_extend_deletion_run(struct node_session *session, const struct model_table *table,
                              struct base_slice key);

#endif
