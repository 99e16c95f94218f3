/* What the writes of SQL (sql_writes.c) share with the guards (guards.c). All
 * functions run on the session's thread. */
#ifndef NODE_SESSION_SQL_WRITES_H
#define NODE_SESSION_SQL_WRITES_H

#include "model/row/mutation.h"
#include "model/row/read.h"

struct node_session;
struct node_write_request;

/* The row that a conditional insert requires to be absent. */
struct nodei_target {
    struct base_slice bytes; /* the encoded mutation */
    struct model_mutation mutation;
    struct model_range row; /* empty: the static row */
    struct model_read cmd;  /* reads that row; points to `row` */
};

/* Fills *out from the mutation at `offset` in `mutations`, which this process must have encoded. */
void nodei_decode_target(struct base_slice mutations, size_t offset, int64_t now_s,
                         struct nodei_target *out);
/* Returns CONDITION if a read with these `flags` (enum nodei_read_flag) finds the target of `write`.
 * With NODEI_READ_COMMITTED it then notes the row's values for a guard. */
BASE_MUST int nodei_check_absent(struct node_session *session,
                                 const struct node_write_request *write,
                                 struct nodei_target *target, unsigned flags, struct base_err *err);
/* Executes a conditional write outside the session's transaction. */
BASE_MUST int nodei_write_now(struct node_session *session, const struct model_table *table,
                              const struct model_write *spec, struct base_err *err);

/* Implements node_write_rows() with guards. */
BASE_MUST int nodei_guard_rows(struct node_session *session, struct node_write_request *write,
                               unsigned flags, struct base_err *err);
/* Adds the insert of `target`, which the session has found absent, with a guard. */
BASE_MUST int nodei_guard_insert(struct node_session *session, struct node_write_request *write,
                                 struct nodei_target *target, struct base_err *err);

#endif
