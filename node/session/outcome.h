/* The outcome of a failed request: whether it is repeated, and its code after a partial write. */
#ifndef NODE_SESSION_OUTCOME_H
#define NODE_SESSION_OUTCOME_H

#include <stdbool.h>

#include "base/err.h"

struct node_backoff;
struct node_session;

/* Waits before the next attempt, for a random time that grows to about a second, and returns true.
 * Returns false if the session is interrupted, or has been trying for its busy timeout. A
 * transaction in unlogged mode tries for 15 times write_request_timeout instead, and any other
 * request to a standalone store is not repeated. */
bool node_await_retry(const struct node_session *session, struct node_backoff *retries);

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
