/* What a reader needs in order to keep the results of remote reads, or to open reads before it
 * knows that it needs them (docs/design/reads.md#grouped-lookups), or to repeat a local read for
 * other keys. All functions run on the session's thread. */
#ifndef NODE_SESSION_REUSE_H
#define NODE_SESSION_REUSE_H

#include "model/row/merge.h"
#include "node/client.h"

/* Returns false if each read of the table must be made exactly when it is needed, because opening
 * it takes a Paxos promise or validates earlier reads. */
bool node_may_reuse_reads(struct node_session *session, const struct model_table *table);
/* Returns a number that changes when the session may have written the table, has undone writes or
 * has discarded its record of reads, and in the child of a fork. */
uint64_t node_get_read_version(const struct node_session *session, const struct model_table *table);
/* Returns a number that changes before the trail, which may be NULL, can lose a recent page. A row
 * that was read under another number must be read again for a later write to check it. */
uint64_t node_trail_get_version(const struct node_trail *trail);

/* Returns the session's logical clock, which advances with each page that it receives. */
uint64_t node_get_read_clock(const struct node_session *session);
/* Returns a time on that clock by which the current row of the open read had arrived. */
uint64_t node_read_get_arrival(const struct node_read *read);

/* Waits for the first page of an open read, and returns the length of the current page in bytes, or
 * 0 if there is none. It records no row, and leaves any error to node_read_next(). */
size_t node_read_await(struct node_read *read);
/* Does the same, and passes the stored rows of that page to `visit`, from the first until it
 * returns false. The read keeps its position. The rows are only a hint: they lack the transaction's
 * writes, and a failure omits some silently. Returns false if there is no page, as for a local read
 * or one that has failed. */
typedef bool node_peek_fn(void *ctx, const struct model_live_row *row);
bool node_read_peek(struct node_read *read, node_peek_fn *visit, void *ctx);
/* Says that nothing will depend on `row`, which the read has just returned, so that a commit need
 * not be able to check it. */
void node_read_reject_row(struct node_read *read, const struct model_live_row *row);

/* Returns true if the open read has `keeps_pins`, and reads one partition of the session's snapshot
 * in this process's store, without filters or buffered writes. The caller may then leave it open
 * for node_read_move(), and overwrite the keys of its command meanwhile. */
bool node_read_is_pinned(const struct node_read *read);
/* Has the effect of closing such a read and opening it again with these members of its command, but
 * keeps what the store has pinned. Returns false if it cannot, as when the snapshot, the schema,
 * the transaction or the store's owner has changed. The caller must then close the read. */
BASE_MUST bool node_read_move(struct node_read *read, struct base_slice pkey,
                              struct model_slices slices, bool reversed, uint64_t row_limit);

#endif
