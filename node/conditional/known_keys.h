/* The keys of the partition into which a transaction is inserting rows that must be new. Over plain
 * CQL, one read of them replaces a lookup for each row. */
#ifndef NODE_CONDITIONAL_KNOWN_KEYS_H
#define NODE_CONDITIONAL_KNOWN_KEYS_H

#include "node/session/sql_writes.h"

/* Works like nodei_check_absent() without flags, but may report a row as absent that another client
 * has inserted since an earlier call. The caller must make its absence a precondition. If
 * `is_one_statement`, it may likewise report a row that has been deleted. */
BASE_MUST int nodei_check_probably_absent(struct node_session *session,
                                          const struct node_write_request *write,
                                          struct nodei_target *target, bool is_one_statement,
                                          struct base_err *err);
void nodei_forget_known_keys(struct node_session *session);

#endif
