/* What a reader tells the protocol of plain CQL about its reads, besides the values that it passes
 * to node_txn_note_values(). A read is a *guard* unless it only finds the rows of its own UPDATE or
 * DELETE. All functions run on the session's thread, copy their arguments, and can fail with NOMEM
 * or an error from reading the transaction's own writes. */
#ifndef NODE_CONDITIONAL_DEPENDENCIES_H
#define NODE_CONDITIONAL_DEPENDENCIES_H

#include "node/client.h"

/* Notes that a row was looked up by its whole key. `row` has only its keys if it is absent. */
BASE_MUST int node_txn_note_lookup(struct node_session *session, const struct model_table *table,
                                   const struct model_live_row *row, bool is_guard,
                                   struct base_err *err);
/* Makes a guard of the values that are noted of a row, because they have led to a write of static
 * values alone. */
BASE_MUST int node_txn_guard_by_row(struct node_session *session, const struct model_table *table,
                                    struct base_slice pkey, struct base_slice ckey,
                                    struct base_err *err);

/* Any other read, which may miss a new row. */
enum node_search {
    NODE_SEARCH_OWN_ROWS,    /* it is no guard */
    NODE_SEARCH_SCAN,        /* it names no partition */
    NODE_SEARCH_FIRST_ROWS,  /* its rows are noted as lookups, and only those may be written */
    NODE_SEARCH_WHOLE_RANGE, /* it has reached its end, and so shows that there are no others */
};
BASE_MUST int node_txn_note_search(struct node_session *session, struct base_uuid table_id,
                                   enum node_search kind, struct base_err *err);

/* Notes a row of a read for a DELETE, so that the commit can replace many adjacent deletions by a
 * range tombstone. The read has one slice, no filters and the times of all columns, and began after
 * `began_us`. Call this for each of its rows in ascending order, with `is_first` for the first. */
BASE_MUST int node_txn_note_deletable(struct node_session *session, const struct model_table *table,
                                      const struct model_live_row *row, bool is_first,
                                      int64_t began_us, struct base_err *err);

/* Waits before a statement that has lost a conflict runs again, and returns true. Returns false if
 * the session is interrupted, or if the statement has already been repeated too often. */
bool node_txn_await_rerun(struct node_session *session, unsigned rerun_count);

#endif
