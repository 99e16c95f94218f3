/* A node's record of guardrail violations (model/guardrail/guardrail.h). All functions are
 * thread-safe. */
#ifndef NODE_CORE_GUARDRAILS_H
#define NODE_CORE_GUARDRAILS_H

#include <stdatomic.h>

#include "model/guardrail/size_watch.h"

struct node;

struct nodei_violation_counter {
    _Atomic uint64_t count;
    _Atomic uint64_t next_log_ns; /* monotonic; earlier violations are only counted */
};

struct nodei_guardrails {
    struct nodei_violation_counter warnings[MODEL_GUARD_COUNT], failures[MODEL_GUARD_COUNT];
    struct model_size_watch size_watch; /* `report` is NULL if no size has a threshold */
    /* These are maintained by nodei_disk_usage_service (node/query/guardrails.h). */
    _Atomic uint64_t disk_usage_percent;   /* of this node; 0 if it has no threshold */
    atomic_bool has_member_over_threshold; /* some live member exceeds a disk usage threshold */
};

/* Sets node->cql_limits.guardrails and the size watch from the node's settings. */
void nodei_guardrails_init(struct node *node);
/* Counts the violation, and logs it unless one of the same kind was logged in the last ten
 * seconds. */
void nodei_guardrails_record(struct node *node, const struct model_violation *violation);
/* Returns the size of the SSTables and memtables as a percentage, rounded up, of the space that
 * they may occupy. Other files on the disk count by reducing that space. The store must be open.
 * May block. */
uint64_t nodei_guardrails_measure_disk(struct node *node);
/* Returns the level of this node's disk usage at the latest measurement. */
enum model_guard_level nodei_guardrails_get_disk_level(const struct node *node);

#endif
