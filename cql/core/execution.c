/* Results, warnings and completion of an execution, and the timestamp guardrails. */

#include "base/budget.h"
#include "cql/exec.h"
#include "model/schema/table.h"

const struct cql_limits cql_limits_default = {.batch_size_warn = 5 << 10,
                                              .batch_size_fail = 50 << 10,
                                              .unlogged_batch_partitions_warn = 10,
                                              .in_select_max = 65535,
                                              .tombstones_warn = 1000,
                                              .tombstones_fail = 100000};

void cql_result_init(struct cql_result *result, size_t size_bytes_max)
{
    *result = (struct cql_result){.kind = CQL_RESULT_VOID};
    base_buf_init(&result->rows, size_bytes_max);
    base_buf_init(&result->paging_state, 1 << 20);
}

void cql_result_fini(struct cql_result *result)
{
    base_buf_fini(&result->rows);
    base_buf_fini(&result->paging_state);
}

void cqli_inherit_pk_binds(struct cql_prepared *whole)
{
    const struct cql_prepared *first = whole->parts;
    if (!first)
        return;
    for (const struct cql_prepared *part = first->next_part; part; part = part->next_part)
        if (part->table != first->table)
            return;
    whole->table = first->table;
    whole->pk_binds = first->pk_binds;
    whole->pk_bind_count = first->pk_bind_count;
}

void cqli_warn(struct cql_exec *exec, const char *fmt, ...)
{
    if (exec->warning_count == CQL_WARNINGS_MAX)
        return;
    char text[512];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    const char *copy = base_arena_strdup(exec->arena, base_slice_str(text));
    if (copy) /* Losing a warning must not fail the statement. */
        exec->warnings[exec->warning_count++] = copy;
}

void cqli_exec_finish(struct cql_exec *exec)
{
    exec->rc = base_account_explain(exec->arena->account, exec->rc, &exec->err);
    exec->done(exec);
}

/* How far a timestamp in system_auth may be ahead of the clock, to allow for client clock skew. */
#define AUTH_AHEAD_S_MAX 60

/* Returns true if `ts_us` is more than `limit_us` ahead of `now_us` (sign > 0) or behind it (sign <
 * 0). A limit of 0 disables the check. */
static bool exceeds_clock_limit(int64_t ts_us, int64_t now_us, int64_t limit_us, int sign)
{
    int64_t from_now;
    if (limit_us == 0 || (sign > 0 ? ts_us <= now_us : ts_us >= now_us))
        return false;
    if (__builtin_sub_overflow(ts_us, now_us, &from_now))
        return true;
    return sign > 0 ? from_now > limit_us : from_now < -limit_us;
}

int cqli_check_auth_timestamp(const struct model_table *table, int64_t ts_us, int64_t now_us,
                              struct base_err *err)
{
    if (exceeds_clock_limit(ts_us, now_us, AUTH_AHEAD_S_MAX * INT64_C(1000000), 1) &&
        base_slice_equal(table->keyspace, BASE_SLICE_LIT("system_auth")))
        return base_err_set(
            err, BASE_E_INVALID,
            "cannot write to system_auth.%.*s: the timestamp %lld is more than %d s "
            "ahead of the node's clock; omit it, or correct the client's clock",
            BASE_SLICE_ARG(table->name), (long long)ts_us, AUTH_AHEAD_S_MAX);
    return BASE_OK;
}

int cql_timestamp_check(const struct cql_limits *limits, const struct model_table *table,
                        int64_t ts_us, int64_t now_us, struct base_err *err)
{
    const struct {
        int64_t warn_us, fail_us;
        int sign;
        const char *name, *relation;
    } guardrails[] = {
        {limits->ts_ahead_warn_us, limits->ts_ahead_fail_us, 1, "maximum", "after"},
        {limits->ts_behind_warn_us, limits->ts_behind_fail_us, -1, "minimum", "before"},
    };

    BASE_TRY(cqli_check_auth_timestamp(table, ts_us, now_us, err));
    for (size_t i = 0; i < BASE_COUNT(guardrails); i++) {
        bool fails = exceeds_clock_limit(ts_us, now_us, guardrails[i].fail_us, guardrails[i].sign);
        if (!fails &&
            !exceeds_clock_limit(ts_us, now_us, guardrails[i].warn_us, guardrails[i].sign))
            continue;

        int64_t threshold_us = fails ? guardrails[i].fail_us : guardrails[i].warn_us;
        base_err_set(err, BASE_E_INVALID,
                     "Guardrail %s_timestamp violated: The modification to table %.*s has a "
                     "timestamp %lld %s the %s allowable %s threshold %lld",
                     guardrails[i].name, BASE_SLICE_ARG(table->name), (long long)ts_us,
                     guardrails[i].relation, guardrails[i].name, fails ? "failure" : "warning",
                     (long long)(now_us + guardrails[i].sign * threshold_us));
        return fails ? BASE_E_INVALID : BASE_OK;
    }
    return BASE_OK;
}
