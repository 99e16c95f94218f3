/* Guardrails (model/guardrail/guardrail.h) for the clients of both kinds of ports. */
#ifndef NODE_QUERY_GUARDRAILS_H
#define NODE_QUERY_GUARDRAILS_H

#include "node/query/query.h"

struct cql_ddl;

/* Implements cql_port_ops.report_violation (guardrails.c). */
bool nodei_report_violation(struct cql_ports *ports, const struct model_violation *violation);
/* Checks the schema change `ddl`, which was analyzed against `schema`. Adds warnings to `admin`, or
 * returns INVALID. A change commits only at the epoch of `schema`, and is analyzed and checked
 * again otherwise, so concurrent statements cannot exceed a threshold together. */
BASE_MUST int nodei_guard_change(struct node_client *client, const struct model_schema *schema,
                                 const struct cql_ddl *ddl, struct cql_admin *admin,
                                 struct base_err *err);
/* Returns INVALID if `table`, which may be NULL, has a mask that it lacks in `schema` and that the
 * node or its cluster would not apply (masks.c). It may block on a coordinator-only node. */
BASE_MUST int nodei_check_masks(const struct node *node, const struct model_schema *schema,
                                const struct model_table *table, struct base_err *err);

/* Implements cql_port_ops.get_disk_level (disk_usage.c). Any thread may call it. */
enum model_guard_level nodei_get_disk_level(struct cql_ports *ports,
                                            const struct model_table *table,
                                            struct base_slice pkey);

#endif
