/* The commit of plain CQL, for writes that have preconditions or large deletions. It runs on the
 * session's thread. */
#ifndef NODE_CONDITIONAL_COMMIT_H
#define NODE_CONDITIONAL_COMMIT_H

#include "node/session/protocol.h"

/* Sends write->spec. The offsets of the preconditions are relative to its mutations. Returns
 * CONFLICT if a precondition fails before anything is written, or the errors of a write. */
BASE_MUST int nodei_commit_by_partition(struct node_session *session,
                                        const struct node_write_request *write,
                                        const struct nodei_precondition *preconditions,
                                        size_t precondition_count, struct base_err *err);

#endif
