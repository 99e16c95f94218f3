/* What the checked protocol needs of node_upsert_rows(). It runs on the session's thread. */
#ifndef NODE_SESSION_UPSERT_H
#define NODE_SESSION_UPSERT_H

#include "node/client.h"

/* Makes the commit check that the rows which have taken their defaults are still absent. A checked
 * commit must call it, because it gives the defaults its own time. Returns NOMEM on failure. */
BASE_MUST int nodei_check_defaulted_rows(struct node_session *session, struct base_err *err);

#endif
