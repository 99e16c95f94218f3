/* The cursor methods of the virtual table. xFilter chooses a strategy, which produces the rows, and
 * this file applies the plan's filters and limit to them. A run is the work of one xFilter call.
 *
 * A site is a data directory or cluster as one SQLite connection uses it. A binding maps a virtual
 * table's columns to one snapshot of the CQL schema.
 *
 * 1. A cursor holds the binding and the read that it started with. COMMIT and ROLLBACK do not
 *    affect it. If its table is truncated or dropped or loses a column, its next read fails.
 * 2. xFilter may run many times on one cursor, as in a join, and the table keeps a closed cursor
 *    for the next statement. What depends only on the plan and the binding is prepared once, and
 *    every buffer is reused.
 * 3. A query that cannot be served is rejected here, not in the planner, with an error that names
 *    the remedy.
 * 4. LIMIT only sizes the first read. If SQLite requests more rows, the cursor repeats the read
 *    without a limit and skips the rows that it has already returned.
 * 5. A local store may return a batch of rows, which is filtered as a whole. xNext then only steps
 *    through its selected rows.
 * 6. From the second xFilter on, remote parts may be remembered or prefetched (lookups.h). */
#include "vtab/plan/cost.h"
#include "vtab/read/lookups.h"
#include "vtab/search/search.h"

#include "vtab/connection/txn.h"
#include "vtab/schema/drops.h"

/* Strategies. */

enum { ROW, PARTITION, SCAN, PARTITIONS, ROW_KEYS, INDEX_VALUES, RANKED, SEARCH };

static const struct vtabi_strategy strategies[] = {
    /* One row by its whole primary key, in a snapshot. */
    [ROW] = {vtabi_single_fetch_row, vtabi_single_stop, vtabi_single_stop,
             vtabi_partition_next_command},
    /* Slices of one partition. */
    [PARTITION] = {vtabi_single_fetch, vtabi_single_stop, vtabi_single_stop,
                   vtabi_partition_next_command},
    /* The whole table, or a lookup in its indexes. */
    [SCAN] = {vtabi_single_fetch, vtabi_single_stop, vtabi_single_stop, vtabi_scan_next_command},
    /* The same slices of several partitions. */
    [PARTITIONS] = {vtabi_list_fetch, vtabi_list_stop, vtabi_list_repeat_part,
                    vtabi_partitions_next_command},
    /* Rows by ringlet_key. */
    [ROW_KEYS] = {vtabi_row_keys_fetch, vtabi_list_stop, vtabi_list_repeat_part,
                  vtabi_row_keys_next_command},
    /* One lookup in an index for each value of an IN. */
    [INDEX_VALUES] = {vtabi_list_fetch, vtabi_list_stop, vtabi_list_repeat_part,
                      vtabi_scan_next_command},
    /* The rows of a reader in the order of an indexed column. */
    [RANKED] = {vtabi_ranked_next, vtabi_ranked_stop, NULL, NULL},
    /* The rows of a reader in the order of their distance from a vector. */
    [SEARCH] = {vtabi_search_next, vtabi_search_stop, NULL, NULL},
};

/* The plan alone does not decide, because an IN may have one value, and a zero is two keys. */
static inline int choose_reader(const struct cursor *c)
{
    if (c->plan.kind == VTABI_PLAN_SCAN)
        return c->indexed_list ? INDEX_VALUES : SCAN;
    if (c->plan.kind == VTABI_PLAN_KEY || c->request.part_count > 1)
        return c->plan.kind == VTABI_PLAN_KEY ? ROW_KEYS : PARTITIONS;
    return c->route.has_snapshot && vtabi_cursor_looks_up_rows(c) && c->request.range_count <= 1
               ? ROW
               : PARTITION;
}

/* Reads a single slice in ascending order of its values, if the statement needs only the least. */
static void limit_to_minimum(struct cursor *c)
{
    if (c->request.part_count != 1 || c->request.range_count > 1 || !vtabi_needs_only_extreme(c))
        return;

    c->cmd.reversed = c->binding->columns[c->plan.orders[0].column]->descending;
    c->cmd.takes_batches = c->run.accepts_batches = false;
    c->limit.stops_at_minimum = true;
    c->limit.expected_rows = 1;
}

/* Converts xFilter's arguments, and chooses the strategy for them. */
static inline int begin_run(struct cursor *c, int argc, sqlite3_value **argv, struct base_err *err)
{
    vtabi_command_reset(c);
    BASE_TRY(vtabi_command_bind(c, argc, argv, err));
    c->strategy = c->reader = &strategies[choose_reader(c)];

    if (c->plan.is_search) {
        c->strategy = &strategies[SEARCH];
        return vtabi_search_open(c, argv, err);
    }

    if (c->plan.order_count) {
        BASE_TRY(vtabi_ranked_open(c, NULL, err));
        if (c->ranked)
            c->strategy = &strategies[RANKED];
    } else if (c->plan.may_be_minimum) {
        limit_to_minimum(c);
    }
    return BASE_OK;
}

/* Restores the state before xFilter. Buffers keep their memory. */
static inline void end_run(struct cursor *c)
{
    if (c->strategy)
        c->strategy->stop(c);
    c->strategy = c->reader = NULL;

    if (c->route.consistency_value)
        sqlite3_value_free(c->route.consistency_value);
    c->route.consistency_value = NULL;
    c->limit.resume_key.len = 0;
    c->run.now_s = 0;
    c->run.uses_lookups = c->limit.stops_at_minimum = false;
    c->run.eof = true;
}

/* Ends the run, which SQLite may have abandoned. */
static inline void leave_run(struct cursor *c)
{
    if (!c->run.eof && c->run.visited_rows == 1 && vtabi_cursor_may_expect_one_row(c))
        get_history(c)->has_stopped_at_first_row = true;
    end_run(c);
}

int vtabi_cursor_prepare(struct cursor *c, int argc, sqlite3_value **argv, struct base_err *err)
{
    end_run(c);
    return begin_run(c, argc, argv, err);
}

/* Opening and closing. */

__attribute__((cold, noinline)) static struct vtabi_handle *new_handle(struct vtabi_table *table)
{
    struct vtabi_handle *handle = sqlite3_malloc64(sizeof *handle);
    struct cursor *c = sqlite3_malloc64(sizeof *c);
    if (!handle || !c) {
        sqlite3_free(handle);
        sqlite3_free(c);
        return NULL;
    }

    memset(c, 0, sizeof *c);
    c->table = table;
    c->run.eof = true;
    vtabi_request_init(&c->request);
    base_buf_init(&c->limit.resume_key, VTABI_BUF_MAX);
    *handle = (struct vtabi_handle){.cursor = c};
    return handle;
}

int vtabi_cursor_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct vtabi_handle *handle = table->spare_cursor ? table->spare_cursor : new_handle(table);
    if (!handle)
        return SQLITE_NOMEM;
    table->spare_cursor = NULL;

    const struct cursor *other = table->host->cursors;
    while (other && other->table != table)
        other = other->next_open;
    if (!other)
        table->dropped_column_read = NULL;

    struct cursor *c = handle->cursor;
    c->next_open = table->host->cursors;
    table->host->cursors = c;
    c->execution.opened_at = table->host->filter_count;
    table->newest_cursor = handle;
    *out = &handle->base;
    return SQLITE_OK;
}

/* Releases the reads that the cursor keeps between its runs. */
static inline void release_kept_reads(struct cursor *c)
{
    if (c->single.pinned)
        vtabi_single_unpin(c);
    if (c->lookups)
        vtabi_lookups_free(c);
}

/* Detaches the cursor, which has no run, from its site. */
static inline void cursor_detach(struct cursor *c)
{
    if (!c->site)
        return;
    BASE_ASSERT(c->site->cursor_count > 0); /* README.md, invariant 1 */
    c->site->cursor_count--;
    release_kept_reads(c);
    if (c->request.account.held_bytes)
        vtabi_request_release(&c->request);

    c->outcomes.confirmed_at = 0;
    if (c->execution.trail)
        node_trail_release(c->site->session, c->execution.trail);
    c->execution.trail = NULL;
    node_session_release_snapshot(c->site->session, c->execution.hold);
    c->site = NULL;
}

/* Releases the cursor's binding and all that depends on it. */
static void cursor_unbind(struct cursor *c)
{
    if (!c->binding)
        return;
    BASE_ASSERT(!c->part);
    release_kept_reads(c);

    vtabi_row_fini(&c->row);
    sqlite3_free(c->outputs);
    c->outputs = NULL;
    vtabi_binding_release(c->binding);
    c->binding = NULL;
    c->prepared.is_valid = false;
}

void vtabi_cursor_free(struct vtabi_handle *handle)
{
    if (!handle)
        return;

    struct cursor *c = handle->cursor;
    cursor_unbind(c);
    vtabi_request_fini(&c->request);
    vtabi_filters_free(c->filters);
    sqlite3_free(c->list);
    base_buf_fini(&c->limit.resume_key);
    sqlite3_free(c);
    sqlite3_free(handle);
}

/* Returns the pointer to `c` in the list of open cursors. */
static struct cursor **find_in_list(struct cursor *c)
{
    struct cursor **at = &c->table->host->cursors;
    while (*at != c)
        at = &(*at)->next_open;
    return at;
}

/* SQLite reopens the cursor of a correlated subquery for each outer row, and opens the new handle
 * before it closes the old one. They swap their cursors, so that the execution goes on. The cursor
 * of `closing` has left the list of open cursors, and the one that it receives does. */
static void pass_on(struct vtabi_handle *closing, struct vtabi_handle *opened)
{
    struct cursor *c = closing->cursor, *fresh = opened->cursor;
    if (c->lookups && fresh->execution.opened_at != c->table->host->filter_count)
        vtabi_lookups_free(c); /* `opened` may belong to another statement */

    *find_in_list(fresh) = c;
    c->next_open = fresh->next_open;
    opened->cursor = c;
    closing->cursor = fresh;
}

/* Reviews an execution that has had a run. */
static inline void end_execution(struct cursor *c)
{
    struct vtabi_execution *e = &c->execution;
    if (c->site && c->binding && c->binding->table->options.transactional)
        vtabi_txn_end_statement(c->site);
    if (c->plan.shape)
        vtabi_plan_review_limit(&c->plan, c->table, e->usage.rows);
    vtabi_usage_end(&e->usage, c->table, e->outline, &get_history(c)->quiet_until_ns);

    e->filter_calls = 0;
    e->began_us = 0;
    e->is_noted = false;
    c->outcomes.has_any = c->outcomes.has_hit = c->outcomes.is_miss_unconfirmed = false;
}

int vtabi_cursor_close(sqlite3_vtab_cursor *cursor)
{
    struct vtabi_handle *handle = (struct vtabi_handle *)cursor;
    struct vtabi_table *table = handle->cursor->table;
    struct vtabi_handle *newest = table->newest_cursor;
    leave_run(handle->cursor);
    *find_in_list(handle->cursor) = handle->cursor->next_open;

    if (newest == handle)
        table->newest_cursor = NULL;
    else if (newest && newest->cursor->execution.filter_calls == 0)
        pass_on(handle, newest);

    struct cursor *c = handle->cursor;
    const uint32_t planned_rows = c->execution.filter_calls && c->site ? c->plan.planned_rows : 0;
    if (c->execution.filter_calls)
        end_execution(c);
    if (planned_rows || table->host->has_stale_plans)
        vtabi_review_sizes_after_read(table, planned_rows);
    cursor_detach(c);

    if (table->spare_cursor)
        vtabi_cursor_free(handle);
    else
        table->spare_cursor = handle;
    return SQLITE_OK;
}

/* Preparing. */

/* Switches the cursor to the table's present binding. */
__attribute__((cold, noinline)) static int change_binding(struct cursor *c, struct base_err *err)
{
    if (c->outcomes.has_any && c->binding)
        BASE_TRY(node_check_table_intact(c->site->node, c->binding->table,
                                         c->binding->schema->epoch, err));

    cursor_unbind(c);
    if (vtabi_row_init(&c->row, c->table->binding) != BASE_OK)
        return base_err_no_memory(err, NULL);
    c->binding = vtabi_binding_acquire(c->table->binding);
    if ((c->outputs = vtabi_outputs_new(c->table)))
        return BASE_OK;

    cursor_unbind(c);
    return base_err_no_memory(err, NULL);
}

/* Binds the cursor to the table as the current transaction must see it. */
static inline int cursor_bind(struct cursor *c, struct base_err *err)
{
    struct vtabi_table *table = c->table;
    BASE_TRY(vtabi_table_bind(table, err));
    if (c->binding != table->binding)
        BASE_TRY(change_binding(c, err));

    if (c->site != table->site) {
        cursor_detach(c);
        BASE_TRY(vtabi_txn_hold_snapshot(table->site, c->binding->table, &c->execution.hold, err));
        c->site = table->site;
        c->site->cursor_count++;
    }

    if (table->is_mirrored)
        vtabi_drops_note_read(table);
    return c->site->location ? vtabi_txn_check_cluster_alias(table, err) : BASE_OK;
}

/* Returns STALE for a plan that was made while the table had another primary key or its schema was
 * unavailable, and asks SQLite to prepare its statements again. */
static int fail_stale_plan(const struct cursor *c, struct base_err *err)
{
    struct vtabi_host *host = c->table->host;
    host->has_stale_plans = true;
    vtabi_host_expire_plans(host);
    return base_err_set(
        err, BASE_E_STALE, "%s: the table %s when this statement was prepared; %s it again",
        c->table->name, c->plan.key_layout ? "had a different primary key" : "was not available",
        host->has_stale_plans ? "prepare" : "run");
}

/* Checks that the plan fits the table's present key and can run, and prepares its command. */
__attribute__((noinline)) static int prepare_plan(struct cursor *c, const char *idx_str,
                                                  struct base_err *err)
{
    if (c->single.pinned)
        vtabi_single_unpin(c);
    if (c->plan.key_layout != c->binding->key_layout &&
        (c->plan.key_layout || !c->plan.is_unconstrained))
        return fail_stale_plan(c, err);

    if (!c->plan.key_layout) { /* the planner did not know the indexes */
        vtabi_plan_load(idx_str, &c->plan);
        vtabi_plan_add_minimum(&c->plan, c->table, c->binding);
    }

    /* A plan that was made while the table was unavailable has been rejected as stale. */
    if ((c->table->has_rowid_plan = c->plan.kind == VTABI_PLAN_REFUSED))
        return base_err_set(err, BASE_E_STALE,
                            "%s: SQLite first connected to the table during this statement and "
                            "treated it as a rowid table; run the statement again",
                            c->table->name);
    if (c->plan.search.named_kinds && !c->plan.is_search)
        return vtabi_fail_missing_search(c, err);

    vtabi_command_prepare(c);
    c->prepared.is_valid = true;
    return BASE_OK;
}

/* The description is copied, because pass_on() may give the cursor to another statement. */
static inline void begin_execution(struct cursor *c, const char *idx_str)
{
    struct vtabi_execution *e = &c->execution;
    if (e->outline_id != c->plan.id) {
        const size_t len =
            c->plan.outline_len < sizeof e->outline ? c->plan.outline_len : sizeof e->outline - 1;
        memcpy(e->outline, idx_str, len);
        e->outline[len] = 0;
        e->outline_id = c->plan.id;
    }

    e->usage = (struct vtabi_usage){.is_full_scan = c->plan.is_full_scan};
    vtabi_usage_begin(&e->usage, c->table->site);
}

static inline bool has_plan(const struct cursor *c, const char *idx_str)
{
    return c->prepared.idx_str == idx_str && c->prepared.plan_count == c->table->host->plan_count;
}

static inline int check_retested_terms(const struct cursor *c, const char *idx_str,
                                       sqlite3_value **argv, struct base_err *err)
{
    if (!c->plan.retested_count)
        return BASE_OK;
    return vtabi_check_retested_terms(c->table, c->binding, idx_str, c->plan.retested_count, argv,
                                      err);
}

/* Makes the cursor ready for a run of the plan in `idx_str`, or returns why it may not run. */
static inline int enter_plan(struct cursor *c, const char *idx_str, sqlite3_value **argv,
                             struct base_err *err)
{
    const bool is_first = c->execution.filter_calls == 1;
    if (!has_plan(c, idx_str)) {
        c->prepared = (struct vtabi_preparation){.idx_str = idx_str,
                                                 .plan_count = c->table->host->plan_count};
        vtabi_plan_load(idx_str, &c->plan);
    }
    if (is_first)
        begin_execution(c, idx_str);

    BASE_TRY(cursor_bind(c, err));
    if (!c->prepared.is_valid)
        BASE_TRY(prepare_plan(c, idx_str, err));

    c->run.visited_rows = 0;
    c->run.visited_rows_max = UINT64_MAX;
    if (c->plan.needs_filtering)
        BASE_TRY(vtabi_scan_check_permitted(c, err));
    if (is_first && !c->prepared.has_safe_text) {
        BASE_TRY(vtabi_check_comparisons(c->table, &c->plan, err));
        c->prepared.has_safe_text = get_history(c)->comparisons == VTABI_TEXT_SAFE;
    }
    return check_retested_terms(c, idx_str, argv, err);
}

/* Reading. */

/* SQLite wants more rows than expected. If the current read is limited, arranges for it to be
 * repeated without a limit, continuing after the current row. */
static int remove_limit(struct cursor *c, struct base_err *err)
{
    c->limit.expected_rows = UINT64_MAX;
    if (!c->plan.limit)
        get_history(c)->has_read_past_first_row = true;
    if (c->cmd.row_limit == UINT64_MAX || c->plan.kind == VTABI_PLAN_KEY)
        return BASE_OK;

    const int rc = vtabi_row_put_key(&c->row, &c->limit.resume_key, err);
    c->run.accepts_batches = false; /* until the repeated rows have been skipped */
    c->run.visited_rows = 0;
    c->reader->repeat_part(c);
    return rc;
}

/* Goes on after the expected rows. The read of a minimum ends there, unless its first value is
 * NULL, as an empty value is. */
__attribute__((cold, noinline)) static int pass_limit(struct cursor *c, struct base_err *err)
{
    if (!c->limit.stops_at_minimum)
        return remove_limit(c, err);

    const struct model_column *column = c->binding->columns[c->plan.orders[0].column];
    struct base_slice value;
    bool is_present;
    BASE_TRY(vtabi_row_get_value(&c->row, column, &value, &is_present, err));
    if (!is_present || model_rank_is_null(column->type, value))
        return remove_limit(c, err);

    c->reader->stop(c);
    c->run.eof = true;
    return vtabi_parts_finish(c, err);
}

/* Sets *is_new if the current row comes after resume_key, and then stops skipping rows. */
static int check_past_resume_key(struct cursor *c, bool *is_new, struct base_err *err)
{
    const struct base_slice key = base_buf_view(&c->limit.resume_key);
    const int rc = vtabi_row_check_past_key(&c->row, key, c->cmd.reversed, is_new, err);
    if (*is_new) {
        base_buf_reset(&c->limit.resume_key);
        c->run.accepts_batches = c->cmd.takes_batches;
    }
    return rc;
}

/* Sets *match if the current row, or any row of the current batch, is to be returned. */
__attribute__((noinline)) static int test_row(struct cursor *c, bool *match, struct base_err *err)
{
    const size_t count = c->plan.filter_count;
    if (!count) {
        BASE_TRY(check_past_resume_key(c, match, err));
    } else if (c->row.vectors.count) {
        BASE_TRY(vtabi_filters_select(c->filters->all, count, &c->row, err));
        *match = c->row.vectors.count > 0;
    } else {
        BASE_TRY(vtabi_filters_match(c->filters->all, count, &c->row, match, err));
    }

    if (!*match && c->site->joined_count && c->strategy == c->reader && !c->run.uses_lookups &&
        sqlite3_get_autocommit(c->site->host->db))
        node_read_reject_row(c->part->read, &c->row.live);

    /* The rows that a scan rejects would exceed the limit on noted values. */
    if (BASE_UNLIKELY(c->route.notes_values) && (*match || vtabi_cursor_looks_up_rows(c)))
        for (size_t i = 0; i < count; i++)
            BASE_TRY(vtabi_cursor_note_value(c, c->filters->all[i].column, err));
    return BASE_UNLIKELY(c->route.notes_values) && *match ? vtabi_cursor_note_match(c, err)
                                                          : BASE_OK;
}

/* Moves past the current row or batch to the next row that passes the filters, or to the end. */
__attribute__((always_inline)) static inline int advance(struct cursor *c, struct base_err *err)
{
    struct vtabi_run *run = &c->run;
    struct vtabi_limit *limit = &c->limit;
    for (bool match = false; !match;) {
        BASE_TRY(c->strategy->fetch(c, err));
        if ((run->eof = c->row.live.pkey.len == 0))
            return BASE_OK;
        if (BASE_UNLIKELY(++run->visited_rows > run->visited_rows_max))
            return vtabi_fail_missing_key(c->table, c->binding, &c->plan, err);

        match = true;
        if (run->tests_rows || limit->resume_key.len)
            BASE_TRY(test_row(c, &match, err));
    }

    uint64_t count = 1;
    if (c->row.vectors.count) {
        count = c->row.vectors.count;
        c->row.batch_at = 0;
        c->row.batch_row = c->row.vectors.rows[0];
    }
    if (limit->expected_rows != UINT64_MAX)
        limit->expected_rows -= count < limit->expected_rows ? count : limit->expected_rows;
    return BASE_OK;
}

/* Reports the failure of a read. A timeout leaves nothing in doubt, except in unlogged mode, where
 * a read first sends the buffered writes. */
__attribute__((cold, noinline)) static int report_read_error(struct cursor *failed, int rc,
                                                             const struct base_err *err)
{
    struct vtabi_table *table = failed->table;
    failed->run.eof = true;

    /* No cursor of the statement may wait to log it, because the server may be hanging. */
    for (struct cursor *c = table->host->cursors; c; c = c->next_open)
        c->execution.usage.has_failed |= c->plan.statement_number == failed->plan.statement_number;

    const bool is_unavailable = rc == BASE_E_TIMEOUT && !table->host->unlogged;
    return vtabi_report_status(&table->base, is_unavailable ? BASE_E_UNAVAILABLE : rc, err);
}

/* Prepares the table for writes to the rows that the cursor is about to return. */
static inline void reset_write_state(struct cursor *c)
{
    struct vtabi_table *table = c->table;
    table->scan_consistency = c->route.consistency;
    table->in_update_from = false;
    if (table->replaced_keys.count)
        vtabi_key_set_clear(&table->replaced_keys);
    if (table->static_increments.count)
        vtabi_key_set_clear(&table->static_increments);

    if (c->site->joined_count && c->route.has_snapshot)
        vtabi_txn_choose_locks(table, c->plan.kind != VTABI_PLAN_SCAN && c->request.part_count <= 1,
                               &get_history(c)->write_isolation);
}

/* Begins a run of the plan in `idx_str` on a cursor that has none. */
static inline int start_run(struct cursor *c, const char *idx_str, int argc, sqlite3_value **argv,
                            struct base_err *err)
{
    BASE_TRY(enter_plan(c, idx_str, argv, err));
    BASE_TRY(begin_run(c, argc, argv, err));
    reset_write_state(c);
    if (c->route.is_remote && c->execution.filter_calls > 1)
        return vtabi_lookups_begin(c, argc, argv, err);
    return BASE_OK;
}

/* Does the same with the read that an earlier run has left, if that can be moved. The binding, the
 * permission and the command are then still valid, and only the arguments are new. Returns false
 * otherwise, and leaves any error to start_run(). */
static inline bool repeat_run(struct cursor *c, const char *idx_str, int argc, sqlite3_value **argv)
{
    if (!c->single.pinned || !c->prepared.is_valid || !has_plan(c, idx_str) ||
        c->binding != c->table->binding || c->site->owned_changes)
        return false;

    c->run.visited_rows = 0;
    c->run.accepts_batches = c->cmd.takes_batches;
    c->cmd.reversed = c->plan.reversed;
    if (check_retested_terms(c, idx_str, argv, NULL) == BASE_OK &&
        vtabi_command_bind(c, argc, argv, NULL) == BASE_OK) {
        if (c->plan.may_be_minimum)
            limit_to_minimum(c);
        if (vtabi_single_move(c)) {
            c->strategy = c->reader = &strategies[choose_reader(c)];
            reset_write_state(c);
            return true;
        }
    }

    end_run(c);
    return false;
}

int vtabi_cursor_filter(sqlite3_vtab_cursor *cursor, int idx_num, const char *idx_str, int argc,
                        sqlite3_value **argv)
{
    struct cursor *c = get_cursor(cursor);
    struct base_err err;
    (void)idx_num;
    base_err_clear(&err);

    leave_run(c);
    c->table->host->filter_count++;
    c->execution.filter_calls++;

    int rc = BASE_OK;
    if (!repeat_run(c, idx_str, argc, argv))
        rc = start_run(c, idx_str, argc, argv, &err);
    if (rc == BASE_OK)
        rc = advance(c, &err);
    return BASE_LIKELY(rc == BASE_OK) ? SQLITE_OK : report_read_error(c, rc, &err);
}

/* This is not inlined, so that a step within a batch needs no stack frame. */
__attribute__((noinline)) static int next_slow(struct cursor *c)
{
    struct base_err err;
    base_err_clear(&err);

    int rc = BASE_UNLIKELY(c->limit.expected_rows == 0) ? pass_limit(c, &err) : BASE_OK;
    if (rc == BASE_OK && !c->run.eof)
        rc = advance(c, &err);
    if (BASE_LIKELY(rc == BASE_OK))
        return SQLITE_OK;
    return vtabi_txn_note_result(c->table, report_read_error(c, rc, &err));
}

int vtabi_cursor_next(sqlite3_vtab_cursor *cursor)
{
    struct cursor *c = get_cursor(cursor);
    if (c->row.batch_at + 1 >= c->row.vectors.count)
        return next_slow(c);
    c->row.batch_row = c->row.vectors.rows[++c->row.batch_at];
    vtabi_row_invalidate(&c->row);
    return SQLITE_OK;
}

int vtabi_cursor_eof(sqlite3_vtab_cursor *cursor)
{
    return get_cursor(cursor)->run.eof;
}

int vtabi_cursor_rowid(sqlite3_vtab_cursor *cursor, sqlite3_int64 *rowid)
{
    (void)cursor;
    *rowid = 0; /* never requested, because the table is WITHOUT ROWID */
    return SQLITE_OK;
}
