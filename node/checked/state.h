/* The state of the checked protocol. struct node_session embeds it. */
#ifndef NODE_CHECKED_STATE_H
#define NODE_CHECKED_STATE_H

#include "node/core/parts.h"

struct nodei_checked_state {
    struct nodei_record *record; /* what has been read from a cluster, or NULL */
    struct nodei_held *held;     /* the Paxos promises of its statement, or NULL */
    struct nodei_chunk *chunk;   /* its unfinished chunk in unlogged mode, or NULL */
    bool records_all_reads;      /* the session scans on behalf of another's transaction */
    struct nodei_validated_reads *validated; /* the reads of transactional tables, or NULL */
    struct base_buf defaulted; /* the keys of new rows with defaults (node/session/upsert.c) */
};

#endif
