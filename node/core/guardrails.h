/* A node's record of guardrail violations (model/guardrail/guardrail.h). All functions are
 * thread-safe. */
#ifndef NODE_CORE_GUARDRAILS_H
#define NODE_CORE_GUARDRAILS_H

#include "node/core/parts.h"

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
