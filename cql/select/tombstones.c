/* Tombstone warning and failure thresholds of SELECT, like Cassandra's tombstone_warn_threshold and
 * tombstone_failure_threshold.
 *
 * Cassandra counts on each replica. Here the merge that yields the live rows counts (struct
 * model_tombstone_counter), which runs on the coordinator. Replicas send their tombstones in pages
 * of bounded size, so they need no limit of their own (docs/design/reads.md#tombstone-thresholds).
 *
 * As in Cassandra, a count covers one read, that is, one partition or one token range, within one
 * page. An aggregation or a ranking has no pages of its own, so its count restarts after each page
 * size of live rows.
 *
 * Tombstones that are older than gc_grace_seconds do not count, even if they still wait for a
 * repair.
 *
 * The count fails only a statement without a page size (docs/design/reads.md). Once a read has
 * passed more dead data than the failure threshold, of any age, the client decides what follows:
 *
 *  - For a client that accepts empty pages, the page ends at a dead row if it can. Otherwise the
 *    read continues without a limit.
 *  - For any other client the read continues, because drivers take an empty first page for an empty
 *    result. A page that has rows ends after a fraction of the timeout. Otherwise the statement
 *    fails when it has found no row for a whole timeout. */
#include <stdio.h>

#include "cql/function/partition_key.h"
#include "cql/select/select_private.h"
#include "model/schema/tombstone_gc.h"
#include "model/type/key.h"

enum {
    AGGREGATION_PAGE_ROWS = 10000, /* if the client has set no page size */
    TEXT_SIZE = 512,
    CLOCK_INTERVAL = 64, /* dead rows between two readings of the clock */
    /* A page that has rows ends after this fraction of the timeout. With the default timeouts, that
     * is sooner than the two seconds for which the Java driver waits. */
    EARLY_END_DIVISOR = 8,
};

/* Describes the read. The statement's values are left out, because the text is also logged. */
static void describe_read(const struct cqli_select_slot *slot, char *out, size_t size)
{
    const struct model_table *table = slot->read.table;
    char token[32] = "";
    if (slot->cmd.pkey.len)
        snprintf(token, sizeof token, "; token %lld",
                 (long long)model_token_get(slot->cmd.pkey.data));
    snprintf(out, size, "SELECT * FROM %.*s.%.*s%s", BASE_SLICE_ARG(table->keyspace),
             BASE_SLICE_ARG(table->name), token);
}

static void report_to_node(struct cql_exec *exec, const char *text, struct cql_outcome *failure)
{
    if (exec->ports->ops->report_tombstones)
        exec->ports->ops->report_tombstones(exec->ports, text, failure);
    if (exec->tracing)
        exec->ports->ops->trace(exec->ports, "%s", text);
}

/* Returns true if a page may end at a dead row. The paging state cannot hold an open group, and
 * must not reveal a masked key. A filter may use an index, which reads ahead. A client that sets a
 * limit often looks only at the first page. */
static bool can_end_at_dead_row(const struct cqli_select_run *run)
{
    const struct cqli_select *select = run->select;
    return run->paged && !select->aggregated && !select->distinct && !run->ranking &&
           !run->output.masked_row && !run->target.filter_count && run->limit == UINT64_MAX &&
           run->partition_limit == UINT64_MAX;
}

/* Returns true if the page has a row after which it may end. The paging state must not reveal a
 * masked key. */
static bool can_end_after_last_row(const struct cqli_select_run *run)
{
    return run->paged && run->exec->result.row_count > 0 && !run->output.masked_row;
}

static uint64_t get_timeout_ns(const struct cqli_select_run *run)
{
    const struct cql_limits *limits = cqli_get_limits(run->exec->ports);
    return run->is_range ? limits->range_timeout_ns : limits->read_timeout_ns;
}

/* Returns true if a page may end after the partition in run->last_read, now that the read has met a
 * deletion in `pkey`. Otherwise it notes `pkey` there for the next call. A deleted partition may
 * still have newer rows, so the page cannot end in `pkey` itself. A static row of the earlier
 * partition might not have been returned yet. */
static bool has_passed_dead_partition(struct cqli_select_run *run, struct base_slice pkey)
{
    const uint64_t mark = run->exec->result.row_count + UINT64_C(1);
    if (run->select->table->static_count)
        return false;
    if (run->dead_partition_mark == mark &&
        !base_slice_equal(base_buf_view(&run->last_read.pkey), pkey))
        return true;

    const int rc = cqli_select_position_set(&run->last_read, pkey, (struct base_slice){0});
    run->dead_partition_mark = rc == BASE_OK ? mark : 0;
    return false;
}

/* Counts a dead row, or a deletion if `is_row` is false, and decides whether the read stops. */
static enum cqli_stop choose_stop(struct cqli_select_slot *slot, struct base_slice pkey,
                                  bool is_row)
{
    struct cqli_select_run *run = slot->run;
    struct cql_ports *ports = run->exec->ports;
    const uint64_t passed = run->dead_count++, threshold = cqli_get_limits(ports)->tombstones_fail;
    const bool has_many = passed >= threshold || slot->tombstones.count > threshold;

    if (run->exec->accepts_empty_pages)
        return has_many && can_end_at_dead_row(run) &&
                       (is_row || has_passed_dead_partition(run, pkey))
                   ? CQLI_STOP_AT_DEAD_ROW
                   : CQLI_STOP_NONE;
    if (passed % CLOCK_INTERVAL || !ports->ops->get_monotonic_ns)
        return CQLI_STOP_NONE;

    const uint64_t now_ns = ports->ops->get_monotonic_ns(ports);
    if (passed == 0)
        run->dead_since_ns = now_ns;
    const bool can_end = can_end_after_last_row(run);
    if (!has_many ||
        now_ns - run->dead_since_ns < get_timeout_ns(run) / (can_end ? EARLY_END_DIVISOR : 1))
        return CQLI_STOP_NONE;
    return can_end ? CQLI_STOP_AFTER_LAST_ROW : CQLI_STOP_TIMED_OUT;
}

/* Implements model_tombstone_counter.stops_at. A read that runs ahead of its step cannot stop. */
static bool stops_at(struct model_tombstone_counter *counter, struct base_slice pkey,
                     struct base_slice ckey)
{
    struct cqli_select_slot *slot = BASE_CONTAINER(counter, struct cqli_select_slot, tombstones);
    struct cqli_select_run *run = slot->run;
    if (slot != &run->slots[run->step % run->slot_count])
        return false;

    slot->stop = choose_stop(slot, pkey, ckey.len > 0);
    const bool has_position = slot->stop == CQLI_STOP_AT_DEAD_ROW && ckey.len == 0;
    if (slot->stop && !has_position &&
        cqli_select_position_set(&run->last_read, pkey, ckey) != BASE_OK)
        slot->stop = CQLI_STOP_NONE;
    return slot->stop != CQLI_STOP_NONE;
}

void cqli_tombstones_begin(struct cqli_select_slot *slot)
{
    const struct cql_exec *exec = slot->run->exec;
    slot->tombstones = (struct model_tombstone_counter){
        .max = exec->page_size > 0 ? UINT64_MAX : cqli_get_limits(exec->ports)->tombstones_fail,
        .counts_from_s = slot->run->now_s - model_gc_get_grace_s(&slot->read.table->options),
        .stops_at = stops_at};
    slot->stop = CQLI_STOP_NONE;
    slot->live_rows = 0;
    slot->read.tombstones = exec->ignores_tombstones ? NULL : &slot->tombstones;
}

void cqli_tombstones_count_rows(struct cqli_select_slot *slot, uint64_t count)
{
    struct cqli_select_run *run = slot->run;
    if (run->dead_count && !can_end_after_last_row(run))
        run->dead_count = 0;

    const uint64_t page_rows =
        run->exec->page_size > 0 ? (uint64_t)run->exec->page_size : AGGREGATION_PAGE_ROWS;
    const uint64_t total = slot->live_rows += count;
    if (total < page_rows || !(run->select->aggregated || run->ranking))
        return;
    slot->live_rows = page_rows;
    cqli_tombstones_end(slot);
    slot->live_rows = total % page_rows;
}

/* Fails a read that has timed out among tombstones. The log gets no key, which may be masked. */
static void fail_with_timeout(struct cqli_select_slot *slot)
{
    struct cqli_select_run *run = slot->run;
    struct cql_read *read = &slot->read;
    char query[TEXT_SIZE / 2], text[TEXT_SIZE];
    BASE_AUTO_BUF(key, TEXT_SIZE - 1);

    read->outcome =
        (struct cql_outcome){.required = 1, .data_present = true, .consistency = read->consistency};
    describe_read(slot, query, sizeof query);
    snprintf(text, sizeof text, "Timed out among tombstones during query %s; query aborted", query);
    report_to_node(run->exec, text, &(struct cql_outcome){0});
    slot->tombstones.count = 0; /* a failure is not also a warning */

    /* The token stands in for a long key, unless it would help to guess a masked one. */
    const struct base_slice pkey = base_buf_view(&run->last_read.pkey);
    const bool is_masked = run->output.masked_row != NULL;
    if (cql_put_partition_key(read->table, pkey, is_masked, &key) == BASE_OK)
        snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(base_buf_view(&key)));
    else
        snprintf(text, sizeof text, is_masked ? "with a long key" : "with token %lld",
                 (long long)model_token_get(pkey.data));

    read->rc = base_err_set(
        &read->err, BASE_E_TIMEOUT,
        "The read of %.*s.%.*s timed out after %llu deleted or expired rows, %s the partition %s: "
        "restrict the query to the %s after them, or raise %s_request_timeout. They are purged "
        "after gc_grace_seconds and, with several replicas, the next automatic repair",
        BASE_SLICE_ARG(read->table->keyspace), BASE_SLICE_ARG(read->table->name),
        (unsigned long long)run->dead_count, run->is_range ? "having reached" : "in", text,
        run->is_range ? "tokens or keys" : "keys", run->is_range ? "range" : "read");
}

void cqli_tombstones_check_failure(struct cqli_select_slot *slot)
{
    struct cql_read *read = &slot->read;
    char query[TEXT_SIZE / 2];
    if (slot->stop == CQLI_STOP_TIMED_OUT)
        fail_with_timeout(slot);
    if (slot->tombstones.count <= slot->tombstones.max)
        return;

    describe_read(slot, query, sizeof query);
    base_err_set(&read->err, BASE_E_LIMIT,
                 "Scanned over %llu tombstones during query %s; query aborted "
                 "(READ_TOO_MANY_TOMBSTONES, see tombstone_failure_threshold): restrict the query "
                 "to rows that have not been deleted, or use paging",
                 (unsigned long long)slot->tombstones.max, query);

    read->rc = BASE_E_LIMIT;
    read->outcome =
        (struct cql_outcome){.required = read->outcome.required ? read->outcome.required : 1,
                             .failures = 1,
                             .too_many_tombstones = true,
                             .consistency = read->consistency};

    report_to_node(slot->run->exec, read->err.text, &read->outcome);
    slot->tombstones.count = 0; /* a failure is not also a warning */
}

void cqli_tombstones_end(struct cqli_select_slot *slot)
{
    struct cqli_select_run *run = slot->run;
    if (BASE_UNLIKELY(slot->tombstones.count >
                      cqli_get_limits(run->exec->ports)->tombstones_warn) &&
        !run->has_tombstone_warning) {
        char query[TEXT_SIZE / 2], text[TEXT_SIZE];
        describe_read(slot, query, sizeof query);
        snprintf(text, sizeof text,
                 "Read %llu live rows and %llu tombstone cells for query %s (see "
                 "tombstone_warn_threshold)",
                 (unsigned long long)slot->live_rows, (unsigned long long)slot->tombstones.count,
                 query);
        cqli_warn(run->exec, "%s", text);
        report_to_node(run->exec, text, NULL);
        run->has_tombstone_warning = true;
    }
    slot->tombstones.count = slot->live_rows = 0;
}
