/* Enforcement of guardrails during an execution (guard.h). */
#include "cql/core/guard.h"

#include "base/consistency.h"

/* Returns the execution that the client started, which has its options and its warnings. */
static struct cql_exec *get_outermost(struct cql_exec *exec)
{
    return exec->enclosing ? exec->enclosing : exec;
}

static bool has_warned(struct cql_exec *exec, enum model_guardrail id)
{
    return get_outermost(exec)->guardrails_warned >> id & 1;
}

/* Reports the violation to the node, and then to the client unless it is exempt. */
static int enforce(struct cql_exec *exec, const struct model_violation *violation)
{
    struct cql_exec *outer = get_outermost(exec);
    const bool fails = violation->level == MODEL_GUARD_FAILS;
    if (!fails && has_warned(exec, violation->id))
        return BASE_OK;
    if (!outer->ports->ops->report_violation(outer->ports, violation))
        return BASE_OK;
    if (fails)
        return base_err_set(&exec->err, BASE_E_INVALID, "%s", violation->text);
    outer->guardrails_warned |= UINT32_C(1) << violation->id;
    cqli_warn(outer, "%s", violation->text);
    return BASE_OK;
}

int cqli_guard(struct cql_exec *exec, enum model_guardrail id, uint64_t value,
               struct base_slice subject)
{
    const struct model_guardrails *guardrails = exec->ports->limits->guardrails;
    struct model_violation violation;
    /* A statement can have millions of values, so a repeated warning is not even formatted. */
    if (has_warned(exec, id) && model_guardrail_check(guardrails, id, value) != MODEL_GUARD_FAILS)
        return BASE_OK;
    return model_guardrail_find_violation(guardrails, id, value, subject, &violation)
               ? enforce(exec, &violation)
               : BASE_OK;
}

int cqli_guard_consistency(struct cql_exec *exec, enum model_guardrail id, bool is_conditional)
{
    const struct cql_exec *outer = get_outermost(exec);
    const int serial =
        outer->serial_consistency == BASE_CL_LOCAL_SERIAL ? BASE_CL_LOCAL_SERIAL : BASE_CL_SERIAL;
    uint64_t levels = is_conditional ? UINT64_C(1) << serial : 0;
    if (base_consistency_name(outer->consistency))
        levels |= UINT64_C(1) << outer->consistency;
    return cqli_guard(exec, id, levels, BASE_SLICE_LIT(""));
}

int cqli_guard_replica_disks(struct cql_exec *exec, const struct model_table *table,
                             struct base_slice pkey)
{
    struct cql_ports *ports = get_outermost(exec)->ports;
    struct model_violation violation;
    const enum model_guard_level level = ports->ops->get_disk_level
                                             ? ports->ops->get_disk_level(ports, table, pkey)
                                             : MODEL_GUARD_PASSES;
    if (BASE_LIKELY(level == MODEL_GUARD_PASSES))
        return BASE_OK;
    model_guardrail_describe_replica_disk(level, &violation);
    return enforce(exec, &violation);
}
