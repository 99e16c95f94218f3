/* The state of the serial protocol. struct node_session embeds it. */
#ifndef NODE_SERIAL_STATE_H
#define NODE_SERIAL_STATE_H

#include "node/core/parts.h"

struct nodei_serial_state {
    struct nodei_isolation *isolation; /* isolation.c; NULL until it is needed */
    struct nodei_txn_state *txn_state; /* set while the session uses a snapshot */
    uint64_t busy_timeout_ns;          /* applies if there is no tracker */
    uint64_t client_id;                /* of the process that the session serves, or 0 */
    uint64_t prepared_id;              /* if not 0, the running commit is only to be prepared */
    uint64_t commit_count;             /* see node_count_commits() */
};

#endif
