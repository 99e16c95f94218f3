/* The state of the guarded protocol. struct node_session embeds it. */
#ifndef NODE_GUARDED_STATE_H
#define NODE_GUARDED_STATE_H

#include "node/core/parts.h"

/* A buffered mutation that a condition on its row protects (node/guarded/guards.c). */
struct nodei_guard {
    size_t offset;      /* in the transaction's buffer */
    bool is_absent;     /* the row must be absent; otherwise it must be as it was read */
    bool must_be_alone; /* the commit may write no other partition */
};

struct nodei_guarded_state {
    struct nodei_read_values *values; /* what SQL has read for guards, or NULL */
    struct nodei_guard *guards;       /* txn.tally.guard_count, by ascending offset */
    size_t guard_cap;
    bool guards_are_local; /* every guarded write requested LOCAL_SERIAL */
};

#endif
