/* Enforcement of guardrails (model/guardrail/guardrail.h) during an execution. */
#ifndef CQL_CORE_GUARD_H
#define CQL_CORE_GUARD_H

#include "cql/core/execution.h"
#include "model/guardrail/guardrail.h"

/* Returns true if any guardrail has a threshold. Callers skip their measurements otherwise. */
static inline bool cqli_has_guardrails(const struct cql_exec *exec)
{
    return BASE_UNLIKELY(exec->ports->limits && exec->ports->limits->guardrails);
}

/* Checks `value` against a guardrail. cqli_has_guardrails() must be true. Unless the client is
 * exempt, a failure returns INVALID with the message in exec->err, and a warning adds a client
 * warning, once for each guardrail in an execution. `subject` must not contain user data. */
BASE_MUST int cqli_guard(struct cql_exec *exec, enum model_guardrail id, uint64_t value,
                         struct base_slice subject);
/* Like cqli_guard(), for the consistency level that the client requested. `id` is READ_CONSISTENCY
 * or WRITE_CONSISTENCY. With `is_conditional`, the serial consistency level is checked too. */
BASE_MUST int cqli_guard_consistency(struct cql_exec *exec, enum model_guardrail id,
                                     bool is_conditional);
/* Like cqli_guard(), for the disk usage of the replicas of a partition that is to be written. The
 * thresholds are those of the replicas, so this applies regardless of cqli_has_guardrails(). */
BASE_MUST int cqli_guard_replica_disks(struct cql_exec *exec, const struct model_table *table,
                                       struct base_slice pkey);

#endif
