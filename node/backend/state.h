/* What the backends keep for a session. struct node_session embeds it. */
#ifndef NODE_BACKEND_STATE_H
#define NODE_BACKEND_STATE_H

#include "node/core/parts.h"

/* A session's state for groups of reads (node_read_group_begin()). */
struct nodei_read_group {
    bool is_open;
    struct node_pages *first, *last; /* the reads that the backend has not submitted yet */
    /* The table of the latest grouped read, and how many consecutive ones have had a small
     * result. */
    struct base_uuid table_id;
    uint64_t small_count;
};

/* Counts the events after which a session's read may have another result, or must be recorded
 * again. */
struct nodei_changes {
    uint64_t count; /* of those that concern all tables */
    /* The table of the latest write. Further writes to it only increment `write_count`. */
    struct base_uuid table_id;
    uint64_t write_count;
};

struct nodei_backend_state {
    struct nodei_changes changes;
    uint64_t clock;       /* a logical clock, which counts the pages that have been received */
    uint64_t write_epoch; /* standalone: the schema epoch when the current write began, or 0 */
    struct nodei_read_group read_group;
    struct nodei_write_call *write_call; /* in a cluster: kept for reuse */
    size_t holding_coordinator; /* relayed: node_relay_call.coordinator of the last transaction */
    /* The last response of a remote transaction that has paused, without its hold, or empty. */
    struct base_buf held_response;
    uint64_t held_response_hold;     /* model_transaction.hold */
    struct model_source *spare_read; /* standalone: a store's read without pins, or NULL */
};

#endif
