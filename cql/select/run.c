/* Execution and paging of SELECT (see cql/select/select_private.h).
 *
 * A SELECT is a sequence of steps, each of which is one read: either the statement's partitions in
 * order, or one token range. When a page is resumed, the first step reads the rest of the partition
 * in which the previous page ended. Steps are consumed in order, but reads of the following
 * partitions are started in advance. Synchronous and asynchronous ports share one code path:
 * drive() loops until a port returns CQL_PENDING, and ready() calls it again. A ranked
 * statement (ranked.c) appends its rows only after the last step.
 *
 * Invariants:
 * 1. drive() is not reentered. Ports never call `ready` from within a call, and only the current
 *    step's `ready` calls drive().
 * 2. As in Cassandra, a full page reports more pages unless it is known that none follow, and no
 *    extra row is read to find out. The last page may therefore be empty. Any other page
 *    has a row, unless the client has set cql_exec.accepts_empty_pages (tombstones.c).
 * 3. However the execution ends, every read is closed and the row arena is freed before the caller
 *    is notified.
 * 4. Only the current step's read may return a batch. It is consumed before the next call to
 *    read_next, and is dropped if that read is closed. */
#include "model/type/key.h"

#include "base/budget.h"
#include "cql/function/function.h"
#include "cql/select/select.h"
#include "cql/select/select_private.h"

#define YIELD_AFTER_NS 5000000 /* of CPU time in one turn */

/* Steps. */

static struct cqli_select_slot *slot_of(const struct cqli_select_run *run, size_t step)
{
    return &run->slots[step % run->slot_count];
}

static bool is_range_step(const struct cqli_select_run *run, size_t step)
{
    return run->is_range && step + 1 == run->step_count;
}

/* Returns the row limit for a read: the rows that the page still needs, capped by the number that
 * can exist. */
static uint64_t rows_wanted(const struct cqli_select_run *run)
{
    if (run->ranking)
        return UINT64_MAX;
    if (run->select->aggregated)
        return run->partition_rows_max;
    uint64_t wanted =
        run->rows_left < run->partition_rows_max ? run->rows_left : run->partition_rows_max;
    if (run->paged) {
        uint64_t page = (uint64_t)run->exec->page_size - run->exec->result.row_count;
        wanted = page < wanted ? page : wanted;
    }
    return wanted;
}

/* Builds the read command of a step. */
static void build_read_command(struct cqli_select_run *run, size_t step, struct model_read *cmd)
{
    const struct cqli_select *select = run->select;
    bool resumed = run->resumes && step == 0;
    *cmd = (struct model_read){.table_id = select->table->id,
                               .epoch = select->epoch,
                               .slices = resumed ? run->rest : run->target.slices,
                               .token_after = INT64_MIN,
                               .token_upto = INT64_MAX,
                               .reversed = select->reversed,
                               .columns = select->fetch.ids,
                               .column_count = select->fetch.id_count,
                               .omits_values = true,
                               .times = select->reads_times,
                               .takes_batches = select->accepts_batches,
                               .filters = run->target.filters,
                               .filter_count = run->target.filter_count,
                               .row_limit = rows_wanted(run),
                               .partition_row_limit = UINT64_MAX,
                               .size_bytes_max = UINT64_MAX,
                               .now_s = run->now_s,
                               .rank = run->rank_limit};

    if (select->distinct)
        cmd->partition_row_limit = 1;
    else if (!select->aggregated)
        cmd->partition_row_limit = resumed ? run->from.partition_rows_left : run->partition_limit;

    if (resumed) {
        cmd->pkey = run->from.pkey;
    } else if (is_range_step(run, step)) {
        cmd->token_after = run->target.token_after;
        cmd->token_upto = run->target.token_upto;
        cmd->start_pkey = run->start_pkey;
    } else {
        cmd->pkey = run->target.pkeys[run->first_pkey + step];
    }
}

static void request_next_row(struct cqli_select_run *run, struct cqli_select_slot *slot)
{
    const struct cql_port_ops *ops = run->exec->ports->ops;
    slot->state = CQLI_SLOT_PENDING;
    if (ops->read_next(run->exec->ports, &slot->read) == CQL_DONE)
        slot->state = CQLI_SLOT_READY;
}

/* Repeats the requests that a port has deferred without opening their reads. Otherwise later steps
 * would be opened before these, and could keep the memory for which they wait. */
static void request_deferred_rows(struct cqli_select_run *run)
{
    for (size_t step = run->step; step < run->opened; step++)
        if (slot_of(run, step)->state == CQLI_SLOT_IDLE && !slot_of(run, step)->read.state)
            request_next_row(run, slot_of(run, step));
}

/* Consumes rows until the page is complete or a read must wait. */
static enum cql_progress drive(struct cqli_select_run *run);
static void ready(struct cql_read *read)
{
    struct cqli_select_slot *slot = read->ctx;
    struct cqli_select_run *run = slot->run;
    BASE_ASSERT(slot->state == CQLI_SLOT_PENDING);
    slot->state = CQLI_SLOT_IDLE;
    if (slot != slot_of(run, run->step))
        return;
    base_account_begin_turn(run->exec->arena->account);
    if (!read->state)
        request_deferred_rows(run);
    if (drive(run) == CQL_DONE)
        cqli_exec_finish(run->exec);
}

/* Returns true if the statement should let other clients run before its next row. */
static bool is_turn_long(const struct cqli_select_run *run)
{
    const struct base_account *account = run->exec->arena->account;
    return account && account->turn_ns > YIELD_AFTER_NS && run->exec->ports->ops->read_yield;
}

static void open_step(struct cqli_select_run *run, size_t step)
{
    struct cqli_select_slot *slot = slot_of(run, step);
    BASE_ASSERT(slot->state == CQLI_SLOT_CLOSED);

    build_read_command(run, step, &slot->cmd);
    slot->run = run;
    slot->read.cmd = &slot->cmd;
    slot->read.table = run->select->table;
    slot->read.consistency = run->exec->consistency;
    slot->read.vectors = NULL;
    slot->read.page = NULL;
    slot->read.may_restart = !run->has_restarted;
    slot->read.must_restart = false;
    slot->read.is_large = run->has_restarted;
    slot->read.is_awaited = step == run->step;
    slot->read.ready = ready;
    slot->read.rc = BASE_OK;
    slot->read.ctx = slot;
    slot->read.state = NULL;
    slot->read.warning = NULL;
    slot->read.outcome = (struct cql_outcome){0};
    base_err_clear(&slot->read.err);

    cqli_tombstones_begin(slot);
    request_next_row(run, slot);
}

static void close_slot(struct cqli_select_run *run, struct cqli_select_slot *slot)
{
    if (slot->state == CQLI_SLOT_CLOSED)
        return;
    slot->state = CQLI_SLOT_CLOSED;
    run->vectors.count = 0;
    run->exec->ports->ops->read_close(run->exec->ports, &slot->read);
    cqli_tombstones_end(slot);

    if (slot->read.warning && !run->exec->warning_count) /* once, although IN has several reads */
        cqli_warn(run->exec, "%.*s.%.*s %s", BASE_SLICE_ARG(slot->read.table->keyspace),
                  BASE_SLICE_ARG(slot->read.table->name), slot->read.warning);
}

static void next_step(struct cqli_select_run *run)
{
    close_slot(run, slot_of(run, run->step));
    run->step++;
    run->step_rows = 0;
}

/* Opens the current step and, for named partitions, as many following steps as there are slots. */
static void open_ahead(struct cqli_select_run *run)
{
    while (run->opened < run->step_count && run->opened < run->step + run->slot_count) {
        if (run->opened > run->step && is_range_step(run, run->opened))
            return;
        open_step(run, run->opened++);
    }
}

/* Closes all open steps, so that open_ahead() opens them again as large reads. The following steps
 * must not keep the memory for which the current one will wait. */
static void restart_steps(struct cqli_select_run *run)
{
    run->has_restarted = true;
    while (run->opened > run->step)
        close_slot(run, slot_of(run, --run->opened));
}

/* Skips the remaining rows of the current partition. */
static int skip_partition(struct cqli_select_run *run)
{
    if (!is_range_step(run, run->step)) {
        next_step(run);
        return BASE_OK;
    }
    struct base_buf start;
    base_buf_init_in_arena(&start, run->exec->arena, MODEL_PKEY_LEN_MAX);
    BASE_TRY(model_pkey_put_after(base_buf_view(&run->last_read.pkey), &start));
    run->start_pkey = base_buf_view(&start);
    close_slot(run, slot_of(run, run->step));
    open_step(run, run->step);
    return BASE_OK;
}

/* Rows. */

enum next_action { KEEP_READING, STOP, STOP_WITH_MORE };

/* Decodes a row into run->output.row. If the row belongs to a batch, its regular columns come from
 * the vectors. */
static int load_row(struct cqli_select_run *run, const struct model_live_row *row)
{
    const struct cqli_fetch *fetch = &run->select->fetch;
    run->output.elements.collection = NULL;
    BASE_TRY(cqli_row_load(&run->output.row, row, &run->exec->err));
    for (size_t i = 0; run->vectors.count && i < fetch->regular_count; i++) {
        const struct base_slice *values;
        BASE_TRY(model_vectors_get_column(&run->vectors, &fetch->table->columns[fetch->regulars[i]],
                                          &values, &run->exec->err));
        if (values[run->batch_row].data)
            run->output.row.slots[fetch->regulars[i]].value =
                (struct cql_value){CQL_VALUE_SET, values[run->batch_row]};
    }
    return BASE_OK;
}

static bool page_is_full(const struct cqli_select_run *run)
{
    return run->paged && (run->exec->result.row_count >= (uint32_t)run->exec->page_size ||
                          (run->must_end_page && run->exec->result.row_count > 0));
}

/* Returns true if no row can follow: LIMIT is reached, or this is the last named partition and it
 * can yield no more rows. */
static bool is_exhausted(const struct cqli_select_run *run, struct base_slice ckey)
{
    const struct cqli_select *select = run->select;
    return run->rows_left == 0 ||
           (run->step + 1 == run->step_count && !run->is_range &&
            (select->distinct || ckey.len == 0 || select->table->clustering_count == 0 ||
             run->partition_rows_left == 0));
}

/* Returns the remedy for an unpaged result that is too large. */
static const char *get_size_remedy(const struct cqli_select_run *run)
{
    return run->ranking ? ": use a smaller LIMIT" : ": use paging";
}

/* Handles a failure to append a row. If the result is full and the page already has rows, ends the
 * page before that row. */
static int handle_append_error(struct cqli_select_run *run, int rc, enum next_action *next_action)
{
    if (rc != BASE_E_LIMIT)
        return rc;
    if (run->paged && run->exec->result.row_count > 0) {
        *next_action = STOP_WITH_MORE;
        return BASE_OK;
    }
    if (run->exec->result.row_count == 0 && !run->select->aggregated)
        return cqli_output_report_oversized_row(&run->output);
    return base_err_set(&run->exec->err, BASE_E_LIMIT, "The result is larger than %zu bytes%s",
                        run->exec->result.rows.len_max, run->paged ? "" : get_size_remedy(run));
}

static void count_returned_row(struct cqli_select_run *run)
{
    if (run->rows_left != UINT64_MAX)
        run->rows_left--;
    if (run->partition_rows_left != UINT64_MAX)
        run->partition_rows_left--;
    run->last_returned.partition_rows_left = run->partition_rows_left;
}

/* Appends a row of a query without aggregation, and sets *next_action if the page ends. */
static int append_plain_row(struct cqli_select_run *run, const struct model_live_row *row,
                            enum next_action *next_action)
{
    if (page_is_full(run)) {
        *next_action = STOP_WITH_MORE;
        return BASE_OK;
    }
    if (run->paged && run->partition_limit != UINT64_MAX &&
        !base_slice_equal(base_buf_view(&run->last_returned.pkey), row->pkey))
        run->partition_rows_left = run->partition_limit;
    BASE_TRY(load_row(run, row));
    const int rc = cqli_output_append_row(&run->output);
    if (rc != BASE_OK)
        return handle_append_error(run, rc, next_action);
    count_returned_row(run);
    if (run->rows_left == 0 || page_is_full(run))
        *next_action = is_exhausted(run, row->ckey) ? STOP : STOP_WITH_MORE;
    return run->paged ? cqli_select_position_set(&run->last_returned, row->pkey, row->ckey)
                      : BASE_OK;
}

/* Appends the row of the open group and counts it against the limits. */
static int end_group(struct cqli_select_run *run, enum next_action *next_action)
{
    int rc = cqli_output_append_row(&run->output);
    if (rc != BASE_OK)
        return handle_append_error(run, rc, next_action);
    run->output.in_group = false;
    count_returned_row(run);
    if (run->rows_left == 0)
        *next_action = STOP;
    return run->paged
               ? cqli_select_position_set(&run->last_returned, base_buf_view(&run->last_read.pkey),
                                          base_buf_view(&run->last_read.ckey))
               : BASE_OK;
}

/* Adds a row to its group. If the row starts a new group, the previous group is appended first,
 * which may end the page. */
static int add_row_to_group(struct cqli_select_run *run, const struct model_live_row *row,
                            enum next_action *next_action)
{
    struct cqli_output *o = &run->output;
    bool same, same_partition = base_slice_equal(base_buf_view(&run->last_read.pkey), row->pkey);

    BASE_TRY(load_row(run, row));
    BASE_TRY(cqli_output_same_group(o, &same));
    if (o->in_group && !same)
        BASE_TRY(end_group(run, next_action));
    if (*next_action != KEEP_READING)
        return BASE_OK;

    if (!o->in_group) {
        if (same_partition && run->partition_rows_left == 0)
            return skip_partition(run);
        if (page_is_full(run)) {
            *next_action = STOP_WITH_MORE;
            return BASE_OK;
        }
        if (!same_partition)
            run->partition_rows_left = run->partition_limit;
    }

    if (o->select->grouped)
        BASE_TRY(cqli_select_position_set(&run->last_read, row->pkey, row->ckey));
    return cqli_output_add_to_group(o);
}

/* Completion. */

/* Returns UNAUTHORIZED if a paging state would contain a masked key that the client did not
 * name. */
static int check_key_is_visible(const struct cqli_select_run *run)
{
    const struct model_table *table = run->select->table;
    const size_t end = table->partition_key_count + table->clustering_count;
    for (size_t i = run->is_range ? 0 : table->partition_key_count; i < end; i++)
        if (table->columns[i].mask.len)
            return base_err_set(&run->exec->err, BASE_E_UNAUTHORIZED,
                                "The paging state would reveal masked column %.*s: use a page size "
                                "above the number of rows, or ask for the UNMASK permission",
                                BASE_SLICE_ARG(table->columns[i].name));
    return BASE_OK;
}

/* Returns whether the dead row in run->last_read lies in a partition that has yielded no row, and
 * that would yield its static row by itself. */
static bool is_static_row_due(const struct cqli_select_run *run)
{
    const struct model_slices *slices = &run->target.slices;
    if (!run->select->table->static_count || slices->count != 1 || slices->ranges[0].lo.len ||
        slices->ranges[0].hi.len)
        return false;
    if (run->resumes && run->step == 0)
        return run->from.is_static_due && run->step_rows == 0;
    return !base_slice_equal(base_buf_view(&run->last_returned.pkey),
                             base_buf_view(&run->last_read.pkey));
}

static int put_paging_state(struct cqli_select_run *run)
{
    if (run->output.masked_row)
        BASE_TRY(check_key_is_visible(run));
    struct cql_result *result = &run->exec->result;
    BASE_ASSERT(result->row_count > 0 || run->exec->accepts_empty_pages);
    struct cqli_paging paging = {.pkey = base_buf_view(&run->last_returned.pkey),
                                 .ckey = base_buf_view(&run->last_returned.ckey),
                                 .rows_left = run->rows_left,
                                 .partition_rows_left = run->last_returned.partition_rows_left,
                                 .stamp = cqli_paging_compute_stamp(run->select->table),
                                 .is_static_due = run->is_static_due};
    result->has_more = true;
    base_buf_reset(&result->paging_state);
    return cqli_paging_encode(&paging, &result->paging_state);
}

/* Emits the open group after the last row. An aggregate without GROUP BY yields its one row even if
 * there was no input. */
static int finish_last_group(struct cqli_select_run *run, enum next_action *next_action)
{
    if (run->select->aggregated && (run->output.in_group || !run->select->grouped)) {
        if (!run->output.in_group)
            cqli_aggregation_reset(run->output.aggregation);
        BASE_TRY(end_group(run, next_action));
    }
    if (run->select->grouped && *next_action == KEEP_READING && page_is_full(run))
        *next_action = STOP_WITH_MORE;
    return BASE_OK;
}

static void close_all(struct cqli_select_run *run)
{
    for (size_t i = 0; i < run->slot_count; i++)
        close_slot(run, &run->slots[i]);
    cqli_ranked_fini(run);
    model_vectors_fini(&run->vectors);
    cqli_output_fini(&run->output);
}

/* Sorts the result if necessary, closes all reads and sets exec->rc. An error discards the rows. */
static void finish(struct cqli_select_run *run, int rc)
{
    struct cql_exec *exec = run->exec;

    /* A result that combines several reads or pages is valid only if the table is still the
     * same. */
    if (rc == BASE_OK && (run->step_count > 1 || exec->paging_state.len) &&
        exec->ports->ops->check_table)
        rc = exec->ports->ops->check_table(exec->ports, run->select->table, run->select->epoch,
                                           &exec->err);

    if (rc == BASE_OK && run->select->sorted)
        rc = cqli_output_sort(&run->output, run->limit);

    if (exec->tracing && run->vectors.number)
        exec->ports->ops->trace(exec->ports, "Read %llu batches of rows by column",
                                (unsigned long long)run->vectors.number);

    close_all(run);
    exec->rc = rc;
    if (rc != BASE_OK) {
        if (exec->err.code != rc) /* give the error a generic message unless it has one */
            base_err_set(&exec->err, rc, "%s", base_err_describe(rc));
        exec->result.row_count = 0;
        exec->result.has_more = false;
        base_buf_reset(&exec->result.rows);
    }
}

/* Ends the page before the next row if the result may not grow. Fails with OVERLOADED if the
 * query is not paged. */
static int check_result_growth(struct cqli_select_run *run)
{
    if (!run->exec->may_grow || run->exec->may_grow(run->exec))
        return BASE_OK;
    run->must_end_page = true;
    if (run->paged)
        return BASE_OK;
    return base_err_set(&run->exec->err, BASE_E_OVERLOADED,
                        "The result (%zu bytes so far) exceeds the memory available for results%s, "
                        "or retry after other results have been read",
                        run->exec->result.rows.len + run->exec->ranked_bytes, get_size_remedy(run));
}

static int process_row(struct cqli_select_run *run, struct cqli_select_slot *slot,
                       const struct model_live_row *row, enum next_action *next_action)
{
    size_t step = run->step;
    cqli_tombstones_count_rows(slot, 1);
    if (run->ranking)
        BASE_TRY(cqli_ranked_add(run, row));
    else if (run->select->aggregated)
        BASE_TRY(add_row_to_group(run, row, next_action));
    else
        BASE_TRY(append_plain_row(run, row, next_action));
    BASE_TRY(check_result_growth(run));
    if (*next_action == KEEP_READING && run->step == step &&
        ++run->step_rows >= run->partition_rows_max)
        next_step(run);
    return BASE_OK;
}

/* Adds the rows of the batch after its first to the group of the first. */
static int aggregate_rest_of_batch(struct cqli_select_run *run, struct cqli_select_slot *slot)
{
    struct model_vectors *v = &run->vectors;
    cqli_tombstones_count_rows(slot, v->count - 1);
    run->step_rows += v->count - 1;
    BASE_TRY(cqli_aggregation_add_vectors(run->output.aggregation, v, &run->exec->err));
    return run->select->grouped
               ? cqli_select_position_set(&run->last_read, slot->read.row.pkey,
                                          model_vectors_get_ckey(v, v->rows[v->count - 1]))
               : BASE_OK;
}

/* Processes the rows of a batch: column by column if they all belong to one group and the
 * aggregates allow it, and otherwise one by one. It sets run->batch_rest if it stops to yield. */
static int process_batch(struct cqli_select_run *run, struct cqli_select_slot *slot,
                         enum next_action *next_action)
{
    const struct cqli_select *select = run->select;
    struct model_vectors *v = &run->vectors;
    struct model_live_row row = slot->read.row;
    const bool by_column = select->aggregated && !select->group_clustering && !select->group_expr &&
                           !run->output.masked_row &&
                           cqli_aggregation_takes_vectors(run->output.aggregation);
    const uint32_t first = run->batch_rest;
    run->batch_rest = 0;
    for (uint32_t i = first; *next_action == KEEP_READING && i < v->count; i++) {
        if (by_column && i > 0)
            return aggregate_rest_of_batch(run, slot);
        if (i > first && is_turn_long(run)) {
            run->batch_rest = i;
            break;
        }
        run->batch_row = v->rows[i];
        row.ckey = model_vectors_get_ckey(v, run->batch_row);
        BASE_TRY(process_row(run, slot, &row, next_action));
    }
    return BASE_OK;
}

/* Processes the outcome of one read_next call: a row, a batch, the end of the step or an error. */
static int process_read_result(struct cqli_select_run *run, struct cqli_select_slot *slot,
                               enum next_action *next_action)
{
    struct cql_read *read = &slot->read;
    if (read->must_restart) {
        restart_steps(run);
        return BASE_OK;
    }
    if (read->rc != BASE_OK && slot->stop == CQLI_STOP_AFTER_LAST_ROW) {
        *next_action = STOP_WITH_MORE;
        return BASE_OK;
    }
    if (read->rc != BASE_OK && slot->stop == CQLI_STOP_AT_DEAD_ROW) {
        *next_action = STOP_WITH_MORE;
        run->is_static_due = is_static_row_due(run);
        run->last_returned.partition_rows_left = UINT64_MAX;
        return cqli_select_position_set(&run->last_returned, base_buf_view(&run->last_read.pkey),
                                        base_buf_view(&run->last_read.ckey));
    }
    if (read->rc != BASE_OK) {
        cqli_tombstones_check_failure(slot);
        run->exec->err = read->err;
        run->exec->outcome = read->outcome;
        return read->rc;
    }
    slot->state = CQLI_SLOT_IDLE;
    if (read->row.pkey.len == 0 && run->step == 0 && run->resumes && run->from.is_static_due &&
        run->step_rows == 0) {
        /* The rest of the partition was dead too. A read without slices returns its static row. */
        run->from.is_static_due = false;
        run->rest.count = 0;
        close_slot(run, slot);
        open_step(run, 0);
        return BASE_OK;
    }
    if (read->row.pkey.len == 0) {
        next_step(run);
        return BASE_OK;
    }
    return run->vectors.count ? process_batch(run, slot, next_action)
                              : process_row(run, slot, &read->row, next_action);
}

/* Appends the rows that the ranking has kept, in its order. */
static int append_ranked_rows(struct cqli_select_run *run, enum next_action *next_action)
{
    struct model_live_row row;
    model_ranking_end_round(run->ranking);
    while (model_ranking_next(run->ranking, &row) && row.pkey.len) {
        BASE_TRY(append_plain_row(run, &row, next_action));
        BASE_TRY(check_result_growth(run));
    }
    return BASE_OK;
}

static enum cql_progress drive(struct cqli_select_run *run)
{
    enum next_action next_action = KEEP_READING;
    int rc = BASE_OK;

    while (rc == BASE_OK && next_action == KEEP_READING && run->step < run->step_count) {
        open_ahead(run);
        struct cqli_select_slot *slot = slot_of(run, run->step);
        slot->read.vectors = run->select->accepts_batches ? &run->vectors : NULL;
        if (slot->state == CQLI_SLOT_IDLE && is_turn_long(run) &&
            run->exec->ports->ops->read_yield(run->exec->ports, &slot->read) == CQL_PENDING)
            slot->state = CQLI_SLOT_PENDING;
        if (slot->state == CQLI_SLOT_IDLE && !run->batch_rest)
            request_next_row(run, slot);
        if (slot->state == CQLI_SLOT_PENDING)
            return CQL_PENDING;
        rc = process_read_result(run, slot, &next_action);
    }

    if (rc == BASE_OK && run->ranking)
        rc = append_ranked_rows(run, &next_action);
    if (rc == BASE_OK && next_action == KEEP_READING)
        rc = finish_last_group(run, &next_action);
    if (rc == BASE_OK && next_action == STOP_WITH_MORE)
        rc = put_paging_state(run);

    finish(run, rc);
    return CQL_DONE;
}

/* Start and cancellation. */

enum cql_progress cqli_select_start(struct cql_exec *exec)
{
    const struct cqli_select *select = exec->prepared->select;
    struct cqli_select_run *run = base_arena_alloc(exec->arena, sizeof *run);
    exec->state = run;
    if (!run) {
        exec->rc = base_err_no_memory(&exec->err, NULL);
        return CQL_DONE;
    }

    *run = (struct cqli_select_run){
        .exec = exec, .select = select, .limit = UINT64_MAX, .partition_limit = UINT64_MAX};
    int64_t now_us = exec->now_s ? exec->now_s * 1000000 : exec->ports->ops->now_us(exec->ports);
    run->now_s = exec->now_s ? exec->now_s : now_us / 1000000;
    run->paged =
        exec->page_size > 0 && !(select->aggregated && !select->grouped) && !select->sorted;

    model_vectors_init(&run->vectors, select->table);
    cqli_select_position_init(&run->last_read, exec->arena);
    cqli_select_position_init(&run->last_returned, exec->arena);

    exec->result.kind = CQL_RESULT_ROWS;
    exec->result.columns = exec->prepared->columns;
    exec->result.column_count = exec->prepared->column_count;
    exec->result.row_count = 0;
    exec->result.has_more = false;

    int rc = cqli_output_init(&run->output, select, exec, now_us);
    if (rc == BASE_OK)
        rc = cqli_select_plan(run);
    if (rc == BASE_OK && run->output.masked_row && exec->paging_state.len)
        rc = check_key_is_visible(run); /* a forged state would compare the key with any value */
    if (rc != BASE_OK) {
        finish(run, rc);
        return CQL_DONE;
    }

    if (exec->tracing)
        exec->ports->ops->trace(exec->ports, "Executing a read of %s of %.*s.%.*s",
                                run->is_range ? "a token range" : "partitions",
                                BASE_SLICE_ARG(select->table->keyspace),
                                BASE_SLICE_ARG(select->table->name));
    return drive(run);
}

bool cqli_select_cancel(struct cql_exec *exec)
{
    struct cqli_select_run *run = exec->state;
    BASE_ASSERT(run);
    close_all(run);
    return true;
}
