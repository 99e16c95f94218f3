/* The values that an SQL transaction has read from a cluster, from which the preconditions of its
 * writes are built (preconditions.c). Only cassandra:// needs them. node_txn_note_values() adds
 * them. All functions run on the session's thread. */
#ifndef NODE_CONDITIONAL_READ_VALUES_H
#define NODE_CONDITIONAL_READ_VALUES_H

#include "model/row/mutation.h"
#include "node/session/protocol.h"

/* Implements node_txn_note_values(). `txn` is NULL if `row` was read without the transaction's
 * writes, so that all its values are committed ones. */
BASE_MUST int nodei_note_values(struct node_session *session, const struct nodei_txn *txn,
                                const struct model_table *table, const struct model_live_row *row,
                                const struct model_column *column, struct base_err *err);

/* What a transaction has written to one row. */
struct nodei_own_write {
    bool has_row;    /* it has written or deleted any part of the row */
    bool has_column; /* it has written or deleted the whole of a given column */
};
/* Fills *out for the row that `cmd` selects, which is the static row if it has no slices. Returns
 * an error of nodei_txn_open_source(). */
BASE_MUST int nodei_find_own_write(struct node_session *session, const struct model_read *cmd,
                                   uint32_t column, struct nodei_own_write *out,
                                   struct base_err *err);

/* What a mutation of one row depends on. */
struct nodei_dependence {
    bool has_values;  /* its row or its static row is noted, or a guard in its partition */
    bool is_computed; /* it assigns a noted column */
    /* It follows a guard that no condition in its partition can protect. */
    bool is_unprotected;
};
/* Fills *out. `flags` are those of node_write_rows() that apply to `m`. Returns INVALID if a value
 * on which `m` may depend was read but did not fit. */
BASE_MUST int nodei_test_dependence(struct node_session *session, const struct model_mutation *m,
                                    unsigned flags, struct nodei_dependence *out,
                                    struct base_err *err);
/* Starts a list of conditions, in which the next function includes each row only once. */
void nodei_begin_conditions(struct node_session *session);
/* Appends the conditions (model/row/condition.h) that the row `ckey` of the partition of `m` is as
 * noted, and exists if `is_found` is set. Adds their number to *count. Returns NOMEM, LIMIT, or
 * CONDITION if `table` has gained a column since, whose value the write could erase. */
BASE_MUST int nodei_put_noted_conditions(struct node_session *session,
                                         const struct model_table *table,
                                         const struct model_mutation *m, struct base_slice ckey,
                                         bool is_found, struct base_buf *out, size_t *count);
/* Does the same for the static row and the guards of that partition. */
BASE_MUST int nodei_put_guards(struct node_session *session, const struct model_table *table,
                               const struct model_mutation *m, struct base_buf *out, size_t *count);
/* Appends the condition that a row is absent. Returns CONDITION if an earlier read has seen it. */
BASE_MUST int nodei_put_absence(struct node_session *session, const struct model_mutation *m,
                                struct base_slice ckey, struct base_buf *out);
/* Returns true if a row of the table is noted. */
bool nodei_has_noted_values(const struct node_session *session, struct base_uuid table_id);
/* Forgets the rows of mutations that are committed before the transaction ends. */
void nodei_forget_written_values(struct node_session *session, struct base_slice mutations);
void nodei_forget_values(struct node_session *session);

#endif
