/* Read planning for one execution of a SELECT. Evaluates the restrictions and the limits with the
 * bound values, and applies the paging state to find the starting position.
 *
 * The paging state is untrusted. Its position must lie within the statement's target, and its
 * limits are capped at the statement's. */
#include "base/consistency.h"
#include "cql/auth/permission.h"
#include "cql/core/guard.h"
#include "cql/select/select_private.h"
#include "model/page/page.h"
#include "model/type/key.h"

#define READS_AHEAD 8

void cqli_select_position_init(struct cqli_select_position *position, struct base_arena *arena)
{
    base_buf_init_in_arena(&position->pkey, arena, MODEL_PKEY_LEN_MAX);
    base_buf_init_in_arena(&position->ckey, arena, MODEL_CKEY_LEN_MAX);
}

int cqli_select_position_set(struct cqli_select_position *position, struct base_slice pkey,
                             struct base_slice ckey)
{
    if (!base_slice_equal(base_buf_view(&position->pkey), pkey)) {
        BASE_TRY(base_buf_set(&position->pkey, pkey));
    }
    return base_buf_set(&position->ckey, ckey);
}

/* Evaluates LIMIT or PER PARTITION LIMIT. An absent or unset limit becomes UINT64_MAX. */
static int eval_limit(struct cqli_select_run *run, struct cqli_eval *eval,
                      const struct cqli_expr *expr, const char *name, uint64_t *out)
{
    struct cql_value value;
    *out = UINT64_MAX;
    if (!expr)
        return BASE_OK;
    BASE_TRY(cqli_expr_eval(expr, eval, &value));
    if (value.state == CQL_VALUE_UNSET)
        return BASE_OK;
    if (value.state == CQL_VALUE_NULL)
        return base_err_set(&run->exec->err, BASE_E_INVALID, "Invalid null value of limit");
    if (value.bytes.len != 4)
        return base_err_set(&run->exec->err, BASE_E_INVALID, "Invalid limit value");
    int32_t limit = (int32_t)base_get_be32(value.bytes.data);
    if (limit <= 0)
        return base_err_set(&run->exec->err, BASE_E_INVALID, "%s must be strictly positive", name);
    *out = (uint64_t)limit;
    return BASE_OK;
}

static int paging_state_mismatch_error(struct cqli_select_run *run)
{
    return base_err_set(&run->exec->err, BASE_E_INVALID,
                        "Invalid value for the paging state: it belongs to a different statement");
}

/* Checks that the paging state's partition is in the target. If the statement names its partitions,
 * also sets run->first_pkey. */
static int find_resume_partition(struct cqli_select_run *run)
{
    const struct cqli_target *target = &run->target;
    if (!target->pkeys) {
        int64_t token = model_token_get(run->from.pkey.data);
        return token > target->token_after && token <= target->token_upto
                   ? BASE_OK
                   : paging_state_mismatch_error(run);
    }
    for (size_t i = 0; i < target->pkey_count; i++) {
        if (base_slice_equal(target->pkeys[i], run->from.pkey)) {
            run->first_pkey = i;
            return BASE_OK;
        }
    }
    return paging_state_mismatch_error(run);
}

/* Applies the client's paging state. It restores the remaining limits and makes the first read
 * start after the last row returned. */
static int apply_paging_state(struct cqli_select_run *run)
{
    if (run->ranking)
        return paging_state_mismatch_error(run);
    BASE_TRY(cqli_paging_decode(run->exec->paging_state, run->select->table, &run->from,
                                &run->exec->err));
    BASE_TRY(find_resume_partition(run));

    if (run->from.rows_left < run->limit)
        run->rows_left = run->from.rows_left;
    if (run->from.partition_rows_left > run->partition_limit)
        run->from.partition_rows_left = run->partition_limit;

    bool rest = run->from.ckey.len && run->from.partition_rows_left && !run->select->distinct;
    if (rest)
        BASE_TRY(model_slices_continue(&run->target.slices, run->from.ckey, run->select->reversed,
                                       run->exec->arena, &run->rest));
    run->resumes = rest && run->rest.count;
    run->partition_rows_left = run->from.partition_rows_left;

    /* A range scan continues after the partition in which the last page ended. */
    if (run->is_range) {
        struct base_buf start;
        base_buf_init_in_arena(&start, run->exec->arena, MODEL_PKEY_LEN_MAX);
        BASE_TRY(model_pkey_put_after(run->from.pkey, &start));
        run->start_pkey = base_buf_view(&start);
    }
    if (!run->resumes)
        run->first_pkey++;

    BASE_TRY(cqli_select_position_set(&run->last_returned, run->from.pkey, run->from.ckey));
    return cqli_select_position_set(&run->last_read, run->from.pkey, run->from.ckey);
}

/* Returns the maximum number of rows that one partition can yield, or UINT64_MAX if it is unknown.
 * It is known if every slice is a single row or the table has no clustering columns. */
static uint64_t max_rows_per_partition(const struct cqli_select_run *run)
{
    const struct model_slices *slices = &run->target.slices;
    if (run->is_range)
        return UINT64_MAX;
    if (run->select->table->clustering_count == 0)
        return 1;
    for (size_t i = 0; i < slices->count; i++) {
        struct base_slice lo = slices->ranges[i].lo;
        if (lo.len == 0 || lo.data[lo.len - 1] != MODEL_KEY_AT)
            return UINT64_MAX;
    }
    return slices->count ? slices->count : UINT64_MAX;
}

/* Computes the number of steps (reads) and allocates a slot for each read that may be open at the
 * same time. */
static int plan_steps(struct cqli_select_run *run)
{
    const struct cqli_target *target = &run->target;
    run->is_range = !target->pkeys;
    run->rows_left = run->select->sorted ? UINT64_MAX : run->limit;
    run->partition_rows_left = run->partition_limit;
    run->partition_rows_max = max_rows_per_partition(run);
    if (target->nothing)
        return BASE_OK;

    if (run->exec->paging_state.len && !(run->select->aggregated && !run->select->grouped))
        BASE_TRY(apply_paging_state(run));

    run->step_count =
        run->is_range ? 1 + (run->resumes ? 1 : 0) : target->pkey_count - run->first_pkey;
    run->slot_count = run->is_range                   ? 1
                      : run->step_count < READS_AHEAD ? run->step_count
                                                      : READS_AHEAD;

    if (run->slot_count == 0)
        return BASE_OK;
    run->slots = base_arena_alloc(run->exec->arena, run->slot_count * sizeof *run->slots);
    if (!run->slots) {
        run->slot_count = 0;
        return BASE_E_NOMEM;
    }
    for (size_t i = 0; i < run->slot_count; i++)
        run->slots[i].state = CQLI_SLOT_CLOSED;
    return BASE_OK;
}

/* Adds Cassandra's client warning for an aggregation over several partitions. */
static void warn_about_aggregation(struct cqli_select_run *run)
{
    const struct cqli_restrictions *r = run->select->restrictions;
    if (run->select->aggregated && r->pk_count == 0 && !r->token)
        cqli_warn(run->exec, "Aggregation query used without partition key");
    else if (run->select->aggregated && r->key_is_in)
        cqli_warn(run->exec, "Aggregation query used on multiple partition keys (IN restriction)");
}

/* Rejects paging of a result that is sorted across partitions. Like Cassandra, it does so only if
 * there is something to read. */
static int check_sorting(struct cqli_select_run *run)
{
    if (run->select->sorted && run->exec->page_size > 0 && !run->target.nothing)
        return base_err_set(
            &run->exec->err, BASE_E_INVALID,
            "Cannot page queries with both ORDER BY and a IN restriction on the partition key; you "
            "must either remove the "
            "ORDER BY or the IN and sort client side, or disable paging for this query");
    return BASE_OK;
}

/* Applies the guardrails. They spare the system keyspaces, which drivers read with page sizes and
 * consistency levels of their own in order to connect. */
static int check_guardrails(struct cqli_select_run *run)
{
    struct cql_exec *exec = run->exec;
    const struct base_slice name = run->select->table->name;
    if (cql_keyspace_is_system(run->select->table->keyspace))
        return BASE_OK;
    BASE_TRY(cqli_guard(exec, MODEL_GUARD_ALLOW_FILTERING,
                        run->select->restrictions->allow_filtering, name));
    BASE_TRY(cqli_guard_consistency(exec, MODEL_GUARD_READ_CONSISTENCY, false));
    BASE_TRY(cqli_target_guard_in(exec, &run->target));
    BASE_TRY(cqli_guard(exec, MODEL_GUARD_PARTITION_KEYS_IN_SELECT, run->target.pkey_count, name));
    /* As in Cassandra, the page size does not matter if LIMIT keeps the result within one page. */
    if (exec->page_size > 0 && (run->select->aggregated || run->limit > (uint64_t)exec->page_size))
        BASE_TRY(cqli_guard(exec, MODEL_GUARD_PAGE_SIZE,
                            run->ranking ? run->limit : (uint64_t)exec->page_size, name));
    return BASE_OK;
}

int cqli_select_plan(struct cqli_select_run *run)
{
    struct cqli_eval eval = run->output.eval;
    eval.arena = run->exec->arena; /* the target must outlive the per-row arena */
    eval.row = NULL;

    if (run->exec->consistency == BASE_CL_ANY)
        return base_err_set(&run->exec->err, BASE_E_INVALID,
                            "ANY ConsistencyLevel is only supported for writes");

    BASE_TRY(cqli_restrictions_eval(run->select->restrictions, &eval, &run->target));
    BASE_TRY(eval_limit(run, &eval, run->select->limit, "LIMIT", &run->limit));
    BASE_TRY(eval_limit(run, &eval, run->select->partition_limit, "PER PARTITION LIMIT",
                        &run->partition_limit));

    if (run->select->query_vector)
        BASE_TRY(cqli_nearest_start(run, &eval));
    else if (run->select->ranks)
        BASE_TRY(cqli_ranked_start(run, run->select->ranks, run->select->rank_count));

    if (cqli_has_guardrails(run->exec))
        BASE_TRY(check_guardrails(run));
    BASE_TRY(check_sorting(run));

    BASE_TRY(plan_steps(run));
    warn_about_aggregation(run);
    return BASE_OK;
}
