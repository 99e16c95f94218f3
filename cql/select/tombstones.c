/* Tombstone warning and failure thresholds of SELECT, like Cassandra's tombstone_warn_threshold and
 * tombstone_failure_threshold.
 *
 * Cassandra counts on each replica. Here the merge that yields the live rows counts (struct
 * model_tombstone_counter), which runs on the coordinator. Replicas send their tombstones in pages
 * of bounded size, so they need no limit of their own (docs/decisions/0062).
 *
 * As in Cassandra, a count covers one read, that is, one partition or one token range, within one
 * page. An aggregation or a ranking has no pages of its own, so its count restarts after each page
 * size of live rows.
 *
 * Only a statement without a page size fails. Any other ends its page at the failure threshold if
 * it can, and otherwise reads on (docs/decisions/0130). */
#include <stdio.h>

#include "cql/select/select_private.h"
#include "model/type/key.h"

enum { AGGREGATION_PAGE_ROWS = 10000 /* if the client has set no page size */, TEXT_SIZE = 512 };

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

/* Returns true if a page may end at a dead row. The paging state cannot hold an open group or a
 * static row that is still due, and must not reveal a masked key. A filter may use an index, which
 * reads ahead. A client that sets a limit often looks only at the first page. */
static bool can_end_at_dead_row(const struct cqli_select_run *run)
{
    const struct cqli_select *select = run->select;
    return run->paged && !select->aggregated && !select->distinct && !run->ranking &&
           !select->table->static_count && !run->output.masked_row && !run->target.filter_count &&
           run->limit == UINT64_MAX && run->partition_limit == UINT64_MAX;
}

/* Implements model_tombstone_counter.stops_at. A read that runs ahead of its step cannot stop. */
static bool stops_at(struct model_tombstone_counter *counter, struct base_slice pkey,
                     struct base_slice ckey)
{
    struct cqli_select_slot *slot = BASE_CONTAINER(counter, struct cqli_select_slot, tombstones);
    struct cqli_select_run *run = slot->run;
    slot->ends_page = counter->count > cqli_get_limits(run->exec->ports)->tombstones_fail &&
                      slot == &run->slots[run->step % run->slot_count] &&
                      can_end_at_dead_row(run) &&
                      cqli_select_position_set(&run->last_read, pkey, ckey) == BASE_OK;
    return slot->ends_page;
}

void cqli_tombstones_begin(struct cqli_select_slot *slot)
{
    const struct cql_exec *exec = slot->run->exec;
    slot->tombstones = (struct model_tombstone_counter){
        .max = exec->page_size > 0 ? UINT64_MAX : cqli_get_limits(exec->ports)->tombstones_fail,
        .stops_at = stops_at};
    slot->ends_page = false;
    slot->live_rows = 0;
    slot->read.tombstones = exec->ignores_tombstones ? NULL : &slot->tombstones;
}

void cqli_tombstones_count_rows(struct cqli_select_slot *slot, uint64_t count)
{
    const struct cqli_select_run *run = slot->run;
    const uint64_t page_rows =
        run->exec->page_size > 0 ? (uint64_t)run->exec->page_size : AGGREGATION_PAGE_ROWS;
    const uint64_t total = slot->live_rows += count;
    if (total < page_rows || !(run->select->aggregated || run->ranking))
        return;
    slot->live_rows = page_rows;
    cqli_tombstones_end(slot);
    slot->live_rows = total % page_rows;
}

void cqli_tombstones_check_failure(struct cqli_select_slot *slot)
{
    struct cql_read *read = &slot->read;
    char query[TEXT_SIZE / 2];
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
