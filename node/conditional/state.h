/* The state of the conditional protocol. struct node_session embeds it. */
#ifndef NODE_CONDITIONAL_STATE_H
#define NODE_CONDITIONAL_STATE_H

#include "node/core/parts.h"

/* A buffered mutation that a condition on its row protects (node/conditional/preconditions.c). */
struct nodei_precondition {
    size_t offset;      /* in the transaction's buffer */
    bool is_absent;     /* the row must be absent; otherwise it must be as it was read */
    bool is_found;      /* the statement has found the committed row, which must still exist */
    bool has_values;    /* it depends on more than that */
    bool must_be_alone; /* the commit may write no other partition */
};

struct nodei_conditional_state {
    struct nodei_read_values *values;    /* what SQL has read for preconditions, or NULL */
    struct nodei_runs *runs;             /* the rows that range tombstones may delete, or NULL */
    struct nodei_known_keys *known_keys; /* spare conditional inserts their lookups, or NULL */
    /* There are txn.tally.precondition_count of these, by ascending offset. */
    struct nodei_precondition *preconditions;
    size_t precondition_cap;
    bool is_local_serial; /* every conditional write requested LOCAL_SERIAL */
    bool has_upserts;     /* a failed precondition need not mean a duplicate key */
};

#endif
