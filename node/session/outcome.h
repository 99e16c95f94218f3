/* The error code of an operation that fails after it has stored some of its writes. */
#ifndef NODE_SESSION_OUTCOME_H
#define NODE_SESSION_OUTCOME_H

#include <stdbool.h>

#include "base/err.h"

struct node_session;

/* Returns true if node_txn_apply() has something to store. */
bool node_txn_has_writes(const struct node_session *session);

/* Returns UNKNOWN if `code` would show an application that nothing was written and invite it to
 * retry, which would apply the stored writes twice. Returns any other code as it is. */
static inline int node_code_after_partial_write(int code)
{
    const bool invites_retry = code == BASE_E_CONFLICT || code == BASE_E_BUSY ||
                               code == BASE_E_OVERLOADED || code == BASE_E_UNAVAILABLE;
    return invites_retry ? BASE_E_UNKNOWN : code;
}

#endif
