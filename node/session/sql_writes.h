/* The steps from which a protocol composes a conditional insert. All functions run on the session's
 * thread. */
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
    bool is_written;        /* by nodei_try_insert_alone() */
};

/* Fills *out from the mutation at `offset` in `mutations`, which this process must have encoded. */
void nodei_decode_target(struct base_slice mutations, size_t offset, int64_t now_s,
                         struct nodei_target *out);
/* Returns CONDITION if a read with these `flags` (enum nodei_read_flag) finds the target of
 * `write`. With NODEI_READ_COMMITTED it then notes the row's values for a precondition. */
BASE_MUST int nodei_check_absent(struct node_session *session,
                                 const struct node_write_request *write,
                                 struct nodei_target *target, unsigned flags, struct base_err *err);

/* Inserts the target at once, with IF NOT EXISTS, if nothing else needs to be atomic with it, and
 * then sets target->is_written. `flags` is a set of enum node_insert_flag. Returns CONDITION if
 * that has found the row. */
BASE_MUST int nodei_try_insert_alone(struct node_session *session,
                                     const struct node_write_request *write,
                                     struct nodei_target *target, unsigned flags,
                                     struct base_err *err);
/* Calls nodei_check_absent(), and buffers the insert without a further test at the commit. */
BASE_MUST int nodei_insert_unless_found(struct node_session *session,
                                        const struct node_write_request *write,
                                        struct nodei_target *target, unsigned read_flags,
                                        struct base_err *err);
/* Returns CONDITION, with the message for an insert of a row that exists. */
int nodei_report_existing_row(struct base_err *err);

#endif
