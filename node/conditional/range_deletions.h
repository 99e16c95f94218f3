/* Range tombstones in place of many row deletions (docs/design/transactions.md#large-deletions).
 * All functions run on the session's thread. */
#ifndef NODE_CONDITIONAL_RANGE_DELETIONS_H
#define NODE_CONDITIONAL_RANGE_DELETIONS_H

#include "model/row/mutation.h"
#include "node/client.h"

enum { NODEI_RANGE_ROWS_MIN = 100 };

/* The row deletions of one partition, in ascending order. */
struct nodei_deleted_rows {
    const struct model_table *table;
    struct base_slice pkey;
    const struct model_mutation_row_part *rows;
    size_t count;
};

/* Returns true if a DELETE has read enough adjacent rows for a range tombstone. */
bool nodei_may_delete_ranges(const struct node_session *session);
/* If the rows were adjacent in such a read, appends mutations with range tombstones for them, and
 * adds their number to *count. Returns NOMEM. */
BASE_MUST int nodei_put_range_deletions(struct node_session *session,
                                        const struct nodei_deleted_rows *deleted,
                                        struct base_buf *out, size_t *count);
/* Deletes those of the rows that their range tombstones have not removed, because their row markers
 * are newer. Returns the errors of a read or a write. */
BASE_MUST int nodei_delete_survivors(struct node_session *session,
                                     const struct nodei_deleted_rows *deleted, int consistency,
                                     struct base_err *err);
void nodei_forget_deletable(struct node_session *session);

#endif
