/* The virtual table cursor. It reads a list of partitions, a list of rows or the whole table, and
 * applies the plan's filters. Each partition or row of the list is called a part. So is each value
 * of an IN on a column whose index serves only equalities. The file is not split, because xFilter
 * and xNext advance the same queue of open parts.
 *
 * A link is a data directory or cluster as one SQLite connection uses it. A binding maps a virtual
 * table's columns to one snapshot of the CQL schema. ringlet_key is the hidden column that holds a
 * row's encoded partition key and clustering key.
 *
 * 1. A cursor holds the binding and the read that it started with. COMMIT and ROLLBACK do not
 *    affect it. If its table is truncated or dropped or loses a column, its next read fails.
 * 2. xFilter may run many times on one cursor, as in a join, so every buffer is reused.
 * 3. A query that cannot be served is rejected here, not in the planner, with an error that names
 *    the remedy.
 * 4. In a cluster, the reads of the next parts (an IN over partitions) are in flight while the rows
 *    of the first are consumed. They are opened in groups, so that each replica receives few HTTP
 *    requests. Over cassandra://, a part may list several partitions for the same reason.
 * 5. LIMIT only sizes the first read. If SQLite requests more rows, the cursor repeats the read
 *    without a limit and skips the rows that it has already returned.
 * 6. A scan that only its LIMIT permits fails when it reaches a row beyond VTABI_SCAN_ROWS_MAX.
 *    Rows that the filters reject count too, since the store and the cluster do not filter.
 * 7. A local store may return a batch of rows, which is filtered as a whole. xNext then only steps
 *    through its selected rows.
 * 8. From the second xFilter on, remote parts may be remembered or prefetched (lookups.h). */
#include "vtab/plan/cost.h"
#include "vtab/read/lookups.h"
#include "vtab/search/search.h"

#include "base/consistency.h"
#include "vtab/connection/txn.h"
#include "vtab/schema/drops.h"
#include "vtab/sqlite/statement.h"

#define LOOKUPS_MAX 16       /* rows of a transactional table that an IN looks up together */
#define LOOKUP_TRIES_MAX 100 /* attempts of an IN on a transactional table under contention */

int vtabi_cursor_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **out)
{
    struct vtabi_table *table = (struct vtabi_table *)vtab;
    struct cursor *c = table->spare_cursor;
    if (c) {
        table->spare_cursor = NULL;
    } else {
        c = sqlite3_malloc64(sizeof *c);
        if (!c)
            return SQLITE_NOMEM;
        memset(c, 0, sizeof *c);
        vtabi_request_init(&c->request);
        base_buf_init(&c->resume_key, VTABI_BUF_MAX);
        base_buf_init(&c->image, VTABI_BUF_MAX);
    }

    const struct cursor *other = table->host->cursors;
    while (other && get_table(other) != table)
        other = other->next_open;
    if (!other)
        table->dropped_column_read = NULL;

    c->next_open = table->host->cursors;
    table->host->cursors = c;
    c->eof = true;
    c->opened_at = table->host->filter_count;
    table->newest_cursor = c;
    *out = &c->base;
    return SQLITE_OK;
}

static void release_read(struct cursor *c, struct node_read *read)
{
    if (c->ranked)
        c->ranked_at = node_get_read_clock(c->link->session);
    if (!read)
        return;

    c->usage.has_uncounted_tombstones |= !node_read_count_tombstones(read, &c->usage.tombstones);
    vtabi_link_release_read(c->link, read);
}

static void close_reads(struct cursor *c)
{
    for (; c->open_count; c->open_count--)
        release_read(c, get_part(c, c->open_count - 1)->read);
    c->first_open = 0;
    c->row.vectors.count = 0;
}

void vtabi_cursor_rewind(struct cursor *c)
{
    close_reads(c);
    c->next_part = 0;
}

/* Restores the state before xFilter. Buffers keep their memory. */
static void cursor_reset(struct cursor *c)
{
    close_reads(c);

    if (c->ranked)
        vtabi_ranked_free(c->ranked);
    c->ranked = NULL;
    if (c->search)
        vtabi_search_free(c->search);
    c->search = NULL;

    if (c->filters)
        vtabi_filters_free(c->filters, c->plan.filter_count);
    c->filters = NULL;
    if (c->index_filters)
        sqlite3_free(c->index_filters);
    c->index_filters = NULL;
    c->indexed_list = NULL;
    if (c->consistency_value)
        sqlite3_value_free(c->consistency_value);
    c->consistency_value = NULL;

    base_buf_reset(&c->resume_key);
    c->eof = true;
    c->uses_lookups = false;
    c->now_s = 0;
}

/* Detaches the cursor, which has no open reads, from its link. */
static void cursor_detach(struct cursor *c)
{
    if (!c->link)
        return;
    BASE_ASSERT(c->link->cursor_count > 0); /* README.md, invariant 1 */
    c->link->cursor_count--;
    if (c->lookups)
        vtabi_lookups_free(c);
    c->confirmed_at = 0;
    if (c->trail)
        node_trail_release(c->link->session, c->trail);
    c->trail = NULL;
    node_session_release_snapshot(c->link->session, c->hold);
    c->link = NULL;
}

/* Releases the cursor's binding and the buffers whose size depends on it. */
static void cursor_unbind(struct cursor *c)
{
    if (!c->binding)
        return;
    BASE_ASSERT(c->open_count == 0);
    if (c->lookups)
        vtabi_lookups_free(c);
    vtabi_row_fini(&c->row);
    sqlite3_free(c->fetched_row_numbers);
    c->fetched_row_numbers = NULL;
    vtabi_binding_release(c->binding);
    c->binding = NULL;
}

void vtabi_cursor_free(struct cursor *c)
{
    if (!c)
        return;
    cursor_unbind(c);
    vtabi_request_fini(&c->request);
    base_buf_fini(&c->resume_key);
    base_buf_fini(&c->image);
    sqlite3_free(c->reads);
    sqlite3_free(c);
}

/* Returns true for a remote read without a LIMIT that is ordered, as for max(), or repeated, as for
 * EXISTS. It fetches a whole page, unless the statement has so far needed only the first row. */
static bool may_expect_one_row(const struct cursor *c)
{
    return !c->plan.unique && !c->plan.limit && !c->plan.filter_count &&
           (c->plan.ordered || c->filter_calls > 1) &&
           node_max_concurrent_reads(c->link->session) > 1 &&
           !get_history(c)->has_read_past_first_row;
}

/* Ends the scan, which SQLite may have abandoned. */
static void end_scan(struct cursor *c)
{
    if (!c->eof && c->visited_rows == 1 && may_expect_one_row(c))
        get_history(c)->has_stopped_at_first_row = true;
    cursor_reset(c);
}

/* Implements xClose. The table keeps one closed cursor, so that a statement that runs again reuses
 * its buffers. */
int vtabi_cursor_close(sqlite3_vtab_cursor *cursor)
{
    struct cursor *c = (struct cursor *)cursor;
    struct vtabi_table *table = get_table(c);
    struct cursor *next = table->newest_cursor;
    end_scan(c);

    struct cursor **at = &table->host->cursors;
    while (*at != c)
        at = &(*at)->next_open;
    *at = c->next_open;

    /* SQLite reopens the cursor of a correlated subquery for each outer row, and opens the new
     * cursor before it closes the old one. Swap their contents, so that the new cursor inherits the
     * record of earlier reads and the count of xFilter calls. */
    if (next && next != c && next->filter_calls == 0) {
        if (c->lookups && next->opened_at != table->host->filter_count)
            vtabi_lookups_free(c); /* `next` may belong to another statement */
        struct cursor fresh = *next;
        *next = *c;
        next->next_open = fresh.next_open;
        *c = fresh;
    }
    if (next == c)
        table->newest_cursor = NULL;

    if (c->link && c->binding && c->binding->table->options.transactional && c->filter_calls)
        vtabi_txn_end_statement(c->link);
    if (c->plan.shape && c->filter_calls)
        vtabi_plan_review_limit(&c->plan, table, c->usage.rows);
    if (c->filter_calls)
        vtabi_usage_end(&c->usage, table, c->outline, &get_history(c)->quiet_until_ns);

    const uint32_t planned_rows = c->filter_calls && c->link ? c->plan.planned_rows : 0;
    if (planned_rows || table->host->has_stale_plans)
        vtabi_review_sizes_after_read(table, planned_rows);

    c->filter_calls = 0;
    c->has_hit = c->has_miss = c->is_miss_unconfirmed = false;
    cursor_detach(c);

    if (table->spare_cursor)
        vtabi_cursor_free(c);
    else
        table->spare_cursor = c;
    return SQLITE_OK;
}

/* Returns STALE if the table has lost data since the cursor was bound to it. */
static int check_table_intact(const struct cursor *c, struct base_err *err)
{
    return node_check_table_intact(c->link->node, c->binding->table, c->binding->schema->epoch,
                                   err);
}

/* Binds the table to the current schema, and switches the cursor to the table's binding and
 * link. */
static int cursor_bind(struct cursor *c, struct base_err *err)
{
    struct vtabi_table *table = get_table(c);
    BASE_TRY(vtabi_table_bind(table, err));
    if ((c->has_hit || c->has_miss) && c->binding && c->binding != table->binding)
        BASE_TRY(check_table_intact(c, err));

    if (c->binding != table->binding) {
        cursor_unbind(c);
        if (vtabi_row_init(&c->row, table->binding) != BASE_OK)
            return base_err_no_memory(err, NULL);
        const size_t fetched_size =
            ((size_t)table->row_key_column + 1) * sizeof *c->fetched_row_numbers;
        c->fetched_row_numbers = sqlite3_malloc64(fetched_size);
        c->binding = vtabi_binding_acquire(table->binding);
        if (!c->fetched_row_numbers) {
            cursor_unbind(c);
            return base_err_no_memory(err, NULL);
        }
        memset(c->fetched_row_numbers, 0, fetched_size);
    }

    if (c->link != table->link) {
        cursor_detach(c);
        BASE_TRY(vtabi_txn_hold_snapshot(table->link, c->binding->table, &c->hold, err));
        c->link = table->link;
        c->link->cursor_count++;
    }
    return BASE_OK;
}

/* Arguments. */

static int fail_missing_key(const struct cursor *c, struct base_err *err)
{
    return vtabi_fail_missing_key(get_table(c), c->binding, &c->plan, err);
}

/* Returns an error if the plan may not run. Otherwise sets the number of rows that it may visit. */
static int check_plan_permitted(struct cursor *c, struct base_err *err)
{
    const struct vtabi_table *table = get_table(c);
    /* A plan that was made while the table was unavailable has been rejected as stale. */
    if (c->plan.kind == VTABI_PLAN_REFUSED)
        return base_err_set(err, BASE_E_STALE,
                            "%s: SQLite first connected to the table during this statement and "
                            "treated it as a rowid table; run the statement again",
                            table->name);
    if (c->plan.search.named_kinds && !c->plan.is_search)
        return vtabi_fail_missing_search(c, err);

    /* A join may have preferred this scan to a plan that needs no permission. If the permission has
     * ended since, the scan may run until SQLite can be made to plan again. */
    const bool is_allowed =
        table->host->allows_filtering || (c->plan.planned_rows && table->host->has_stale_plans);
    const bool is_bounded =
        c->plan.needs_filtering && !is_allowed &&
        !(c->plan.may_be_minimum && c->plan.is_unconstrained && vtabi_match_extreme_of_plan(c));
    c->visited_rows = 0;
    c->visited_rows_max = is_bounded ? VTABI_SCAN_ROWS_MAX : UINT64_MAX;
    if (is_bounded && c->plan.guesses_limit)
        c->plan.has_limit = vtabi_guess_limit(table->host->db, table->name).has_limit;
    return is_bounded && !c->plan.has_limit ? fail_missing_key(c, err) : BASE_OK;
}

/* Returns STALE for a plan that was made while the table had another primary key or its schema was
 * unavailable, and asks SQLite to prepare its statements again. */
static int fail_stale_plan(const struct cursor *c, struct base_err *err)
{
    struct vtabi_host *host = get_table(c)->host;
    host->has_stale_plans = true;
    vtabi_host_expire_plans(host);
    return base_err_set(err, BASE_E_STALE,
                        "%s: the table %s when this statement was prepared; %s it again",
                        get_table(c)->name,
                        c->plan.key_layout ? "had a different primary key" : "was not available",
                        host->has_stale_plans ? "prepare" : "run");
}

static int read_consistency(struct cursor *c, sqlite3_value *value, struct base_err *err)
{
    const char *text = (const char *)sqlite3_value_text(value);
    c->consistency = text ? base_consistency_parse(base_slice_str(text)) : -1;
    if (c->consistency < 0)
        return base_err_set(err, BASE_E_INVALID, "unknown consistency level '%s'",
                            text ? text : "NULL");
    c->consistency_value = sqlite3_value_dup(value);
    return c->consistency_value ? BASE_OK : base_err_no_memory(err, NULL);
}

/* Returns LIMIT plus OFFSET from the plan's last arguments, or UINT64_MAX if there is no limit. */
static uint64_t read_limit(const struct vtabi_plan *plan, sqlite3_value **argv)
{
    const sqlite3_int64 limit = plan->limit ? sqlite3_value_int64(argv[0]) : 0;
    const sqlite3_int64 offset = plan->offset ? sqlite3_value_int64(argv[1]) : 0;
    return limit > 0 ? (uint64_t)limit + (uint64_t)(offset > 0 ? offset : 0) : UINT64_MAX;
}

/* Adds the filters that an index serves to the read command. A store that searches for vectors
 * gets the others too, so that it can go on until enough rows match. */
static int push_down_filters(struct cursor *c, struct base_err *err)
{
    const size_t count = c->plan.filter_count;
    const bool pushes_all = c->plan.is_search && vtabi_link_can(c->link, VTABI_FILTER_ROWS);
    /* With an index, a lookup could not tell an absent row from one that does not match, and
     * could not be remembered for other operands. */
    if ((c->binding->table->index_count == 0 && !pushes_all) ||
        ((c->notes_values || c->lookups) && vtabi_cursor_looks_up_rows(c)))
        return BASE_OK;

    c->cmd.filters = c->index_filters = sqlite3_malloc64(2 * count * sizeof *c->index_filters);
    if (!c->index_filters ||
        vtabi_filters_push_down(get_table(c), c->binding, c->filters, count, pushes_all,
                                c->index_filters, &c->cmd.filter_count) != BASE_OK)
        return base_err_no_memory(err, NULL);

    /* After a write in the transaction, each value's read could be a scan of its own. */
    const struct vtabi_link *link = c->link;
    const bool has_written = link->joined_count && (link->has_updated || link->has_cql_write);
    if (c->plan.kind == VTABI_PLAN_SCAN && c->cmd.filter_count == 0 && !has_written &&
        !c->plan.grouped)
        c->indexed_list =
            vtabi_filters_find_indexed_list(get_table(c), c->binding, c->filters, count);
    return BASE_OK;
}

/* Converts the filters, whose operands start at argv[first]. */
static int read_filters(struct cursor *c, sqlite3_value **argv, size_t first, struct base_err *err)
{
    c->first_filter = first;
    BASE_TRY(
        vtabi_filters_build(get_table(c), c->binding, &c->plan, argv, first, &c->filters, err));

    for (size_t i = 0; i < c->plan.filter_count; i++) {
        struct vtabi_filter *filter = &c->filters[i];
        const struct model_column *column = c->binding->columns[filter->column];
        if (filter->matches_null)
            c->cmd.takes_batches = c->accepts_batches = false;
        if (filter->matches_null || !column || filter->op == VTABI_OP_NOT_NULL ||
            filter->op == VTABI_OP_PREFIX)
            continue;

        sqlite3_value *operand = filter->op == VTABI_OP_IN ? NULL : argv[first + i];
        const int rc = vtabi_request_check_operand(&c->request, column, operand, first + i, err);
        /* SQLite tests these terms on text again, under the collation that it has not reported. */
        if (rc == BASE_E_INVALID && filter->op != VTABI_OP_EQ &&
            model_type_is_textual(column->type)) {
            filter->ignored = true;
            base_err_clear(err);
        } else if (rc != BASE_OK) {
            return rc;
        }
    }

    return push_down_filters(c, err);
}

/* Reads a single slice in ascending order of its values, if the statement needs only the least. */
static void limit_to_minimum(struct cursor *c)
{
    c->plan.may_be_minimum =
        c->request.part_count == 1 && c->request.range_count <= 1 && vtabi_needs_only_extreme(c);
    if (!c->plan.may_be_minimum)
        return;

    c->cmd.reversed = c->plan.reversed = c->binding->columns[c->plan.orders[0].column]->descending;
    c->cmd.takes_batches = c->accepts_batches = false;
    c->expected_rows = 1;
}

/* Converts xFilter's arguments to the row limit, consistency level, keys, slices and filters. */
static int parse_filter_arguments(struct cursor *c, int argc, sqlite3_value **argv,
                                  struct base_err *err)
{
    struct vtabi_table *table = get_table(c);
    const int limit_at = argc - c->plan.limit - c->plan.offset;
    int at = 0;

    c->expected_rows = read_limit(&c->plan, argv + limit_at);
    if (may_expect_one_row(c) && get_history(c)->has_stopped_at_first_row)
        c->expected_rows = 1;

    if (c->plan.consistency)
        BASE_TRY(read_consistency(c, argv[limit_at - 1], err));

    BASE_TRY(vtabi_request_build(&c->request, table, c->binding, &c->plan, argv, &at, err));
    c->has_single_rows = c->has_snapshot && c->plan.kind == VTABI_PLAN_PARTITION &&
                         c->plan.prefix_count == c->binding->table->clustering_count &&
                         c->request.range_count <= 1 && !c->plan.order_count;

    if (c->plan.has_allow_filtering) {
        bool allowed = sqlite3_value_int(argv[at++]) != 0;
        if (!allowed && c->plan.kind == VTABI_PLAN_SCAN)
            return fail_missing_key(c, err);
    }
    BASE_ASSERT(at + (int)c->plan.filter_count <= argc); /* README.md, invariant 3 */
    if (c->plan.filter_count)
        BASE_TRY(read_filters(c, argv, (size_t)at, err));

    for (int i = 0; i < c->plan.ttl_bound_count + c->plan.writetime_bound_count; i++)
        BASE_TRY(vtabi_check_time_unit(table,
                                       i < c->plan.ttl_bound_count ? VTABI_TTL : VTABI_WRITETIME,
                                       argv[at + (int)c->plan.filter_count + i], err));

    if (c->plan.is_search)
        return vtabi_search_open(c, argv, err);
    if (c->plan.order_count)
        return vtabi_ranked_open(c, NULL, err);
    if (c->plan.may_be_minimum)
        limit_to_minimum(c);
    return BASE_OK;
}

/* Reading. */

/* Returns true if a filter matches no row, as `score = NULL` in a join does. */
static bool has_impossible_filter(const struct cursor *c)
{
    for (size_t i = 0; i < c->plan.filter_count; i++)
        if (c->filters[i].never && !c->filters[i].ignored)
            return true;
    return false;
}

/* Restricts part->cmd to the next value of the IN list. Returns false if there is none. */
static bool select_next_list_value(struct cursor *c, struct part_read *part)
{
    const struct vtabi_filter *list = c->indexed_list;
    if (c->next_part == list->operand_count)
        return false;
    part->equality = (struct model_filter){.column = c->binding->columns[list->column]->id,
                                           .op = MODEL_FILTER_EQ,
                                           .operand = list->operands[c->next_part++]};
    part->cmd.filters = &part->equality;
    part->cmd.filter_count = 1;
    return true;
}

/* Makes part->cmd list the next partitions of an IN, if there are more of them than can be read at
 * once and the backend accepts such a list. Returns false if it must read a single partition. */
static bool select_next_partitions(struct cursor *c, struct part_read *part)
{
    struct vtabi_request *request = &c->request;
    if (request->part_count == 1 || request->range_count > 1 || c->cmd.filter_count || c->ranked ||
        c->expected_rows != UINT64_MAX)
        return false;
    if (c->notes_values && !sqlite3_get_autocommit(get_table(c)->host->db))
        return false; /* the transaction must learn which rows are absent */
    const size_t left = request->part_count - c->next_part;
    size_t count = node_keys_per_read(c->link->session, c->binding->table, request->part_count);
    count = count < left ? count : left;
    if (count < 2 ||
        vtabi_request_list_partitions(request, c->next_part, count, &part->cmd.row_keys) != BASE_OK)
        return false;
    c->next_part += count;
    c->is_miss_unconfirmed = true; /* the result does not show which partitions were empty */
    part->cmd.values = false;
    return true;
}

bool vtabi_cursor_next_command(struct cursor *c, struct part_read *part)
{
    const struct vtabi_request *request = &c->request;

    /* With filters there is no row limit, because they may reject rows. A ranked read sets its
     * own. */
    if (!c->ranked)
        c->cmd.row_limit = c->plan.filter_count ? UINT64_MAX : c->expected_rows;
    if (c->plan.kind == VTABI_PLAN_KEY)
        c->cmd.row_limit = 1;
    part->cmd = c->cmd;

    if (c->plan.kind == VTABI_PLAN_SCAN)
        return !has_impossible_filter(c) &&
               (c->indexed_list ? select_next_list_value(c, part) : c->next_part++ == 0);

    if (c->next_part == request->part_count)
        return false;
    if (c->plan.kind == VTABI_PLAN_PARTITION) {
        if (!request->whole_partitions && request->range_count == 0)
            return false;
        if (!request->whole_partitions)
            part->cmd.slices = (struct model_slices){request->ranges, request->range_count};
        if (select_next_partitions(c, part))
            return true;
    }

    const struct vtabi_key_span *span = &request->parts[c->next_part++];
    const uint8_t *key = request->keys.data + span->at;
    part->cmd.pkey = base_slice(key, span->pkey_len);
    if (span->len > span->pkey_len) {
        struct base_slice ckey = base_slice(key + span->pkey_len, span->len - span->pkey_len);
        part->row_range = (struct model_range){ckey, ckey};
        part->cmd.slices = (struct model_slices){&part->row_range, 1};
    }
    return true;
}

int vtabi_cursor_open_read(struct cursor *c, const struct model_read *cmd, struct node_read **read,
                           struct base_err *err)
{
    *read = vtabi_link_take_read(c->link);
    const int rc = node_read_open_with_trail(c->link->session, c->binding->table, cmd,
                                             c->consistency, &c->trail, read, err);
    if (rc != BASE_OK) {
        vtabi_link_release_read(c->link, *read);
        *read = NULL;
    }
    return rc;
}

/* Grows the ring buffer, which must be empty, for as many of the parts as can be open at once. */
static int reserve_reads(struct cursor *c, struct base_err *err)
{
    const size_t parts = c->plan.kind != VTABI_PLAN_SCAN ? c->request.part_count
                         : c->indexed_list               ? c->indexed_list->operand_count
                                                         : 1;
    unsigned capacity = 1;
    while (capacity < parts && capacity < NODE_GROUPED_READS_MAX)
        capacity *= 2;
    if (capacity <= c->read_capacity)
        return BASE_OK;
    BASE_ASSERT(c->open_count == 0); /* an open read points into its entry */
    struct part_read *reads = sqlite3_realloc64(c->reads, capacity * sizeof *reads);
    if (!reads)
        return base_err_no_memory(err, NULL);
    c->reads = reads;
    c->read_capacity = capacity;
    return BASE_OK;
}

/* Opens the reads of the next parts until `ahead` of them are open. */
static int open_parts(struct cursor *c, unsigned ahead, struct base_err *err)
{
    int rc = c->open_count ? BASE_OK : reserve_reads(c, err);

    while (rc == BASE_OK && c->open_count < ahead && c->open_count < c->read_capacity) {
        struct part_read *part = get_part(c, c->open_count);
        if (!vtabi_cursor_next_command(c, part))
            break;
        part->is_unread = true;
        part->passed_count = 0;
        part->result = NULL;
        if (c->uses_lookups)
            rc = vtabi_lookups_open(c, part, err);
        else
            rc = vtabi_cursor_open_read(c, &part->cmd, &part->read, err);
        c->open_count += rc == BASE_OK;
    }
    return rc;
}

/* Opens the reads of rows that are looked up by their whole primary key in a transactional table.
 * The session checks that these reads all see the same moment, and fails with CONFLICT if a
 * concurrent write came between them. If they are the first reads of an autocommit SELECT, SQLite
 * has received no row that depends on them yet, so they can simply be repeated here. */
static int open_transactional_lookups(struct cursor *c, struct base_err *err)
{
    struct vtabi_link *link = c->link;
    const bool is_first = link->recorded_scope != NODE_READS_STATEMENT && c->next_part == 0;
    c->cmd.is_transactional_lookup = true;
    int rc = open_parts(c, LOOKUPS_MAX, err);
    for (int tries = 1; rc == BASE_E_CONFLICT && is_first &&
                        link->recorded_scope == NODE_READS_STATEMENT && tries < LOOKUP_TRIES_MAX;
         tries++) {
        vtabi_cursor_rewind(c);
        base_err_clear(err);
        rc = open_parts(c, LOOKUPS_MAX, err);
    }
    return rc;
}

/* Opens as many reads as are worth having in flight. */
static int open_next_reads(struct cursor *c, struct base_err *err)
{
    const struct model_table *table = c->binding->table;
    if (c->has_single_rows && c->next_part == c->request.part_count)
        return BASE_OK;

    if (BASE_UNLIKELY(table->options.transactional) && !c->has_snapshot &&
        vtabi_cursor_looks_up_rows(c))
        return open_transactional_lookups(c, err);

    struct node_session *session = c->link->session;
    if (c->expected_rows != UINT64_MAX)
        return open_parts(c, 1, err);
    if (c->plan.kind == VTABI_PLAN_SCAN || c->request.part_count == 1 ||
        table->options.transactional)
        return open_parts(c, node_max_concurrent_reads(session), err);

    /* Ordinary groups overlap by half. Large ones do not, so that a read that is repeated after
     * OVERLOADED does not compete with a later group. */
    const unsigned ahead = node_max_grouped_reads(session, table);
    if (c->open_count > (ahead == NODE_GROUPED_READS_MAX ? 0 : ahead / 2))
        return BASE_OK;
    node_read_group_begin(session);
    const int rc = open_parts(c, ahead, err);
    node_read_group_end(session);
    return rc;
}

/* Returns false for a row that a KEY plan must skip. A partition that has nothing but static values
 * appears as one row, whose ringlet_key has no clustering key. Looking up such a key reads the
 * whole partition, so any regular row that it yields is not the requested one. */
static bool is_requested_row(const struct cursor *c, const struct part_read *part,
                             const struct model_live_row *live)
{
    return c->plan.kind != VTABI_PLAN_KEY || part->cmd.slices.ranges == &part->row_range ||
           live->ckey.len == 0;
}

/* Checks the tables that other cursors of the statement have read, such as earlier arms of a UNION.
 * Their rows count as this cursor's if the table is the same. */
static int check_other_cursors(struct cursor *c, struct base_err *err)
{
    for (const struct cursor *o = get_table(c)->host->cursors; o; o = o->next_open) {
        if (o == c || !(o->has_hit || o->has_miss) || !o->binding || o->link != c->link ||
            o->plan.statement_number != c->plan.statement_number)
            continue;
        c->has_hit |= o->has_hit && o->binding->table == c->binding->table;
        BASE_TRY(check_table_intact(o, err));
    }
    return BASE_OK;
}

/* Records whether a part has any row, and checks that it fits the statement's earlier reads. */
static int check_first_result(struct cursor *c, struct part_read *part, bool is_hit,
                              struct base_err *err)
{
    const bool is_first_read = !c->has_hit && !c->has_miss;
    part->is_unread = false;
    c->has_hit |= is_hit;
    c->has_miss |= !is_hit;
    c->is_miss_unconfirmed |=
        !is_hit && (!c->uses_lookups || vtabi_lookups_get_arrival(c) > c->confirmed_at);
    if (c->has_snapshot &&
        node_txn_get_protection(c->link->session, c->binding->table) == NODE_PROTECT_RECORD)
        return base_err_set(err, BASE_E_CONFLICT,
                            "a node has taken over the store during the statement; run it again");

    if (is_first_read)
        return check_other_cursors(c, err);
    return check_table_intact(c, err);
}

/* Over cassandra://, an empty read can arrive before the news of the TRUNCATE that caused it. If
 * other reads had rows, this asks the server, which costs a round trip. */
static int confirm_misses(struct cursor *c, struct base_err *err)
{
    if (!c->is_miss_unconfirmed || !c->has_hit || vtabi_link_can(c->link, VTABI_REPORT_TRUNCATION))
        return BASE_OK;
    c->is_miss_unconfirmed = false;
    c->confirmed_at = node_get_read_clock(c->link->session);
    BASE_TRY(node_refresh_schema(c->link->session, true, err));
    return check_table_intact(c, err);
}

/* Implements vtabi_cursor_read_row(), which advance() needs for every row. */
__attribute__((always_inline)) static inline int
next_row(struct cursor *c, struct model_live_row *live, struct base_err *err)
{
    for (;;) {
        vtabi_row_invalidate(&c->row);
        int rc = c->open_count ? BASE_OK : open_next_reads(c, err);
        if (rc != BASE_OK || c->open_count == 0) {
            *live = (struct model_live_row){0};
            return rc == BASE_OK ? confirm_misses(c, err) : rc;
        }

        struct part_read *part = get_part(c, 0);
        if (c->has_single_rows && !part->is_unread)
            *live = (struct model_live_row){0};
        else if (BASE_UNLIKELY(part->result != NULL))
            rc = vtabi_lookups_next(c, part, live, err);
        else
            rc = node_read_next_or_batch(part->read, live,
                                         c->accepts_batches ? &c->row.vectors : NULL, err);
        if (BASE_UNLIKELY(part->is_unread) && rc == BASE_OK)
            rc = check_first_result(c, part, live->pkey.len > 0, err);
        if (BASE_UNLIKELY(c->notes_values) && rc == BASE_OK)
            rc = vtabi_cursor_note_absences(c, part, live, err);

        if (rc == BASE_OK && live->pkey.len) {
            const uint64_t rows = c->row.vectors.count ? c->row.vectors.count : 1;
            c->usage.rows += rows;
            vtabi_count_rows(&c->link->host->row_counts.read, rows);
        }
        if (rc != BASE_OK || (live->pkey.len && is_requested_row(c, part, live)))
            return rc;
        if (live->pkey.len)
            continue;

        release_read(c, part->read);
        c->first_open++;
        c->open_count--;
        if (c->open_count)
            BASE_TRY(open_next_reads(c, err));
    }
}

int vtabi_cursor_read_row(struct cursor *c, struct model_live_row *live, struct base_err *err)
{
    return next_row(c, live, err);
}

/* Returns true if batches provide every column that the statement uses. An UPDATE, which has all
 * bits of colUsed set, needs whole rows. A scan that may visit only so many rows counts them one by
 * one. */
static bool can_use_batches(const struct cursor *c)
{
    return c->cmd.omits_values && c->row.projection.supports_batches && !c->notes_values &&
           c->plan.kind != VTABI_PLAN_KEY && c->visited_rows_max == UINT64_MAX &&
           (c->row.vectors.accepts_spans ||
            c->plan.prefix_count < c->binding->table->clustering_count);
}

/* SQLite wants more rows than expected. If the current read is limited, arranges for it to be
 * repeated without a limit, continuing after the current row. */
static int remove_limit(struct cursor *c, struct base_err *err)
{
    c->expected_rows = UINT64_MAX;
    if (!c->plan.limit)
        get_history(c)->has_read_past_first_row = true;
    if (c->cmd.row_limit == UINT64_MAX || c->plan.kind == VTABI_PLAN_KEY)
        return BASE_OK;
    int rc = vtabi_row_put_key(&c->row, &c->resume_key, err);
    c->accepts_batches = false; /* until the repeated rows have been skipped */
    c->next_part -= c->open_count;
    c->visited_rows = 0;
    close_reads(c);
    return rc;
}

/* Ends the read of a minimum, unless its first value is NULL, as an empty value is. */
static int end_at_minimum(struct cursor *c, struct base_err *err)
{
    const struct model_column *column = c->binding->columns[c->plan.orders[0].column];
    struct base_slice value;
    bool is_present;
    BASE_TRY(vtabi_row_get_value(&c->row, column, &value, &is_present, err));
    if (!is_present || model_rank_is_null(column->type, value))
        return remove_limit(c, err);

    close_reads(c);
    return BASE_OK;
}

/* Applies the filters to a new batch, and sets *match if any of its rows remain. */
static int enter_batch(struct cursor *c, bool *match, struct base_err *err)
{
    const int rc = vtabi_filters_select(c->filters, c->plan.filter_count, &c->row, err);
    *match = c->row.vectors.count > 0;
    c->row.batch_at = 0;
    c->row.batch_row = c->row.vectors.rows[0];
    return rc;
}

/* Sets *is_new if the current row comes after resume_key, and then stops skipping rows. */
static int check_past_resume_key(struct cursor *c, bool *is_new, struct base_err *err)
{
    const struct base_slice key = base_buf_view(&c->resume_key);
    const int rc = vtabi_row_check_past_key(&c->row, key, c->plan.reversed, is_new, err);
    if (*is_new) {
        base_buf_reset(&c->resume_key);
        c->accepts_batches = c->cmd.takes_batches;
    }
    return rc;
}

/* Moves past the current row or batch to the next row that passes the filters, or to the end. */
static int advance(struct cursor *c, struct base_err *err)
{
    int rc = BASE_OK;
    if (BASE_UNLIKELY(c->expected_rows == 0)) {
        if (c->plan.may_be_minimum)
            rc = end_at_minimum(c, err);
        else
            rc = remove_limit(c, err);
    }

    for (bool match = false; rc == BASE_OK && !match;) {
        rc = BASE_UNLIKELY(c->search != NULL)   ? vtabi_search_next(c, err)
             : BASE_UNLIKELY(c->ranked != NULL) ? vtabi_ranked_next(c, err)
                                                : next_row(c, &c->row.live, err);
        if (rc != BASE_OK || c->row.live.pkey.len == 0) {
            c->eof = true;
            return rc;
        }

        if (BASE_UNLIKELY(++c->visited_rows > c->visited_rows_max))
            return fail_missing_key(c, err);

        match = true;
        if (c->row.vectors.count)
            rc = enter_batch(c, &match, err);
        else if (c->plan.filter_count)
            rc = vtabi_filters_match(c->filters, c->plan.filter_count, &c->row, &match, err);
        else if (BASE_UNLIKELY(c->resume_key.len))
            rc = check_past_resume_key(c, &match, err);

        if (!match && c->link->joined_count && !c->search && !c->ranked && !c->uses_lookups &&
            sqlite3_get_autocommit(c->link->host->db))
            node_read_reject_row(get_part(c, 0)->read, &c->row.live);

        /* The rows that a scan rejects would exceed the limit on noted values. */
        if (BASE_UNLIKELY(c->notes_values) && (match || vtabi_cursor_looks_up_rows(c)))
            for (size_t i = 0; rc == BASE_OK && i < c->plan.filter_count; i++)
                rc = vtabi_cursor_note_value(c, c->filters[i].column, err);
    }

    if (c->expected_rows != UINT64_MAX) {
        const uint64_t count = c->row.vectors.count ? c->row.vectors.count : 1;
        c->expected_rows -= count < c->expected_rows ? count : c->expected_rows;
    }
    return rc;
}

/* Restricts the read to the columns that the statement uses. All columns are read if the
 * statement needs a row's TTL or write time, which are computed from all cells, or if the table has
 * counters. */
static void choose_columns(struct cursor *c)
{
    uint64_t used = c->plan.columns_used;
    if (c->plan.times || used == UINT64_MAX || model_table_has_counters(c->binding->table))
        return;
    if (used != c->row.projection.columns_used)
        vtabi_row_set_projection(&c->row, used);
    c->cmd.omits_values = true;
    c->cmd.columns = c->row.projection.ids;
    c->cmd.column_count = c->row.projection.count;
}

/* Returns true if the cursor seems to read a range of rows for a DELETE. */
static bool is_range_of_delete(const struct cursor *c)
{
    return get_table(c)->joined && c->filter_calls == 1 && c->plan.kind == VTABI_PLAN_PARTITION &&
           c->plan.prefix_count < c->binding->table->clustering_count && !c->plan.limit &&
           vtabi_is_running(get_table(c)->host->db, "DELETE");
}

/* Reports the failure of a read. A timeout leaves nothing in doubt, except in unlogged mode, where
 * a read first sends the buffered writes. */
static int report_read_error(const struct cursor *failed, int rc, const struct base_err *err)
{
    struct vtabi_table *table = get_table(failed);

    /* No cursor of the statement may wait to log it, because the server may be hanging. */
    for (struct cursor *c = table->host->cursors; c; c = c->next_open)
        c->usage.has_failed |= c->plan.statement_number == failed->plan.statement_number;

    const bool is_unavailable = rc == BASE_E_TIMEOUT && !table->host->unlogged;
    return vtabi_report_status(&table->base, is_unavailable ? BASE_E_UNAVAILABLE : rc, err);
}

/* Binds the cursor to the table as the current transaction must see it. */
static int bind_for_read(struct cursor *c, struct base_err *err)
{
    struct vtabi_table *table = get_table(c);
    BASE_TRY(cursor_bind(c, err));

    if (table->is_mirrored)
        vtabi_drops_note_read(table);
    return vtabi_txn_check_cluster_alias(table, err);
}

/* Returns an error if the plan does not fit the table's present key, or may not run. */
static int validate_plan(struct cursor *c, struct base_err *err)
{
    if (c->plan.key_layout != c->binding->key_layout &&
        (c->plan.key_layout || !c->plan.is_unconstrained))
        return fail_stale_plan(c, err);

    if (!c->plan.key_layout) /* the planner did not know the indexes */
        vtabi_plan_add_minimum(&c->plan, get_table(c), c->binding);
    return check_plan_permitted(c, err);
}

/* Sets the parts of the read command that do not depend on xFilter's arguments. */
static void init_read_command(struct cursor *c)
{
    BASE_ASSERT(c->open_count == 0); /* README.md, invariant 2 */
    c->consistency = get_table(c)->host->consistency;
    c->next_part = 0;

    c->cmd = MODEL_READ_INIT;
    c->cmd.table_id = c->binding->table->id;
    c->cmd.epoch = c->binding->schema->epoch;
    c->cmd.reversed = c->plan.reversed;
    c->cmd.times = c->plan.times;
    c->cmd.slices = model_slices_all;

    const enum node_protection protection =
        node_txn_get_protection(c->link->session, c->binding->table);
    c->has_snapshot = protection == NODE_PROTECT_SNAPSHOT;
    c->notes_values = protection == NODE_PROTECT_VALUES;
    c->cmd.prefers_own_writes = protection == NODE_PROTECT_RECORD || c->notes_values;
    c->cmd.values = c->plan.kind == VTABI_PLAN_PARTITION && !c->notes_values;
    c->cmd.precedes_deletion = is_range_of_delete(c);

    choose_columns(c);
    /* Spans read ahead, which at the end of a LIMIT would ask a cluster for another page. */
    const bool may_read_ahead =
        c->has_snapshot || (protection == NODE_PROTECT_NOTHING && !c->plan.limit);
    c->row.vectors.accepts_spans =
        c->plan.kind == VTABI_PLAN_SCAN && may_read_ahead && !c->binding->table->static_count;
    c->cmd.takes_batches = c->accepts_batches = can_use_batches(c);
}

int vtabi_cursor_prepare(struct cursor *c, int argc, sqlite3_value **argv, struct base_err *err)
{
    cursor_reset(c);
    init_read_command(c);
    return parse_filter_arguments(c, argc, argv, err);
}

/* Prepares the table for writes to the rows that the cursor is about to return. */
static void reset_write_state(struct cursor *c)
{
    struct vtabi_table *table = get_table(c);
    table->scan_consistency = c->consistency;
    table->in_update_from = false;
    if (table->replaced_keys.count)
        vtabi_key_set_clear(&table->replaced_keys);
    if (table->static_increments.count)
        vtabi_key_set_clear(&table->static_increments);

    if (c->link->joined_count && c->has_snapshot)
        vtabi_txn_choose_locks(table, c->plan.kind != VTABI_PLAN_SCAN && c->request.part_count <= 1,
                               &get_history(c)->write_isolation);
}

/* The description is copied, because vtabi_cursor_close() may pass it to another statement. */
static void begin_usage(struct cursor *c, const char *idx_str)
{
    const size_t len =
        c->plan.outline_len < sizeof c->outline ? c->plan.outline_len : sizeof c->outline - 1;
    memcpy(c->outline, idx_str, len);
    c->outline[len] = 0;

    c->usage = (struct vtabi_usage){.is_full_scan = c->plan.is_full_scan};
    vtabi_usage_begin(&c->usage, get_table(c)->link);
}

/* Runs the plan in `idx_str` on a cursor that has been reset, and moves to the first row. */
static int start_scan(struct cursor *c, const char *idx_str, int argc, sqlite3_value **argv,
                      struct base_err *err)
{
    vtabi_plan_load(idx_str, &c->plan);
    if (c->filter_calls == 1)
        begin_usage(c, idx_str);

    BASE_TRY(bind_for_read(c, err));
    BASE_TRY(validate_plan(c, err));
    if (c->filter_calls == 1)
        BASE_TRY(vtabi_check_comparisons(get_table(c), &c->plan, err));
    if (c->plan.retested_count)
        BASE_TRY(vtabi_check_retested_terms(get_table(c), c->binding, idx_str,
                                            c->plan.retested_count, argv, err));

    init_read_command(c);
    BASE_TRY(parse_filter_arguments(c, argc, argv, err));
    reset_write_state(c);
    if (c->filter_calls > 1 && node_max_concurrent_reads(c->link->session) > 1)
        BASE_TRY(vtabi_lookups_begin(c, argc, argv, err));

    c->eof = false;
    return advance(c, err);
}

int vtabi_cursor_filter(sqlite3_vtab_cursor *cursor, int idx_num, const char *idx_str, int argc,
                        sqlite3_value **argv)
{
    struct cursor *c = (struct cursor *)cursor;
    struct base_err err;
    (void)idx_num;
    base_err_clear(&err);

    end_scan(c);
    c->filter_calls++;
    get_table(c)->host->filter_count++;

    const int rc = start_scan(c, idx_str, argc, argv, &err);
    if (rc == BASE_OK)
        return SQLITE_OK;
    c->eof = true;
    return report_read_error(c, rc, &err);
}

/* This is not inlined, so that a step within a batch needs no stack frame. */
__attribute__((noinline)) static int next_slow(struct cursor *c)
{
    struct base_err err;
    base_err_clear(&err);
    int rc = advance(c, &err);
    if (BASE_LIKELY(rc == BASE_OK))
        return SQLITE_OK;
    c->eof = true;
    return vtabi_txn_note_result(get_table(c), report_read_error(c, rc, &err));
}

int vtabi_cursor_next(sqlite3_vtab_cursor *cursor)
{
    struct cursor *c = (struct cursor *)cursor;
    if (c->row.batch_at + 1 >= c->row.vectors.count)
        return next_slow(c);
    c->row.batch_row = c->row.vectors.rows[++c->row.batch_at];
    vtabi_row_invalidate(&c->row);
    return SQLITE_OK;
}

int vtabi_cursor_eof(sqlite3_vtab_cursor *cursor)
{
    return ((struct cursor *)cursor)->eof;
}

int vtabi_cursor_rowid(sqlite3_vtab_cursor *cursor, sqlite3_int64 *rowid)
{
    (void)cursor;
    *rowid = 0; /* never requested, because the table is WITHOUT ROWID */
    return SQLITE_OK;
}
