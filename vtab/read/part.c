/* The read of one part, and the checks that its result fits the statement's earlier reads. Every
 * reader uses these functions. */
#include "vtab/read/lookups.h"

#define LOOKUP_TRIES_MAX 100 /* attempts of a lookup in a transactional table under contention */

/* Opening and closing. */

int vtabi_cursor_open_read(struct cursor *c, const struct model_read *cmd, struct node_read **read,
                           struct base_err *err)
{
    *read = vtabi_site_take_read(c->site);
    const int rc = node_read_open_with_trail(c->site->session, c->binding->table, cmd,
                                             c->route.consistency, &c->execution.trail, read, err);
    if (rc != BASE_OK) {
        vtabi_site_release_read(c->site, *read);
        *read = NULL;
    }
    return rc;
}

int vtabi_part_open(struct cursor *c, struct part_read *part, struct base_err *err)
{
    part->next = NULL;
    part->result = NULL;
    part->is_unread = true;
    part->passed_count = 0;

    if (c->run.uses_lookups)
        return vtabi_lookups_open(c, part, err);
    return vtabi_cursor_open_read(c, &part->cmd, &part->read, err);
}

/* The session checks that the lookups of rows in a transactional table all see the same moment, and
 * fails with CONFLICT if a concurrent write came between them. If they are the first reads of an
 * autocommit SELECT, SQLite has received no row that depends on them yet. */
int vtabi_parts_look_up(struct cursor *c, bool is_first,
                        int (*open)(struct cursor *c, struct base_err *err), struct base_err *err)
{
    const struct vtabi_site *site = c->site;
    const bool may_repeat = is_first && site->recorded_scope != NODE_READS_STATEMENT;

    int rc = open(c, err);
    for (int tries = 1; rc == BASE_E_CONFLICT && may_repeat &&
                        site->recorded_scope == NODE_READS_STATEMENT && tries < LOOKUP_TRIES_MAX;
         tries++) {
        c->reader->stop(c);
        base_err_clear(err);
        rc = open(c, err);
    }
    return rc;
}

struct node_read *vtabi_part_end(struct cursor *c)
{
    struct vtabi_usage *usage = &c->execution.usage;
    struct node_read *read = c->part->read;
    c->part = c->part->next;
    c->row.vectors.count = 0;

    if (c->ranked)
        c->execution.ranked_at = node_get_read_clock(c->site->session);
    if (read)
        usage->has_uncounted_tombstones |= !node_read_count_tombstones(read, &usage->tombstones);
    return read;
}

/* Reading. */

/* Returns STALE if the table has lost data since the cursor was bound to it. */
static int check_table_intact(const struct cursor *c, struct base_err *err)
{
    return node_check_table_intact(c->site->node, c->binding->table, c->binding->schema->epoch,
                                   err);
}

/* Checks the tables that other cursors of the statement have read, such as earlier arms of a UNION.
 * Their rows count as this cursor's if the table is the same. */
static int check_other_cursors(struct cursor *c, struct base_err *err)
{
    for (const struct cursor *o = c->table->host->cursors; o; o = o->next_open) {
        if (o == c || !o->outcomes.has_any || !o->binding || o->site != c->site ||
            o->plan.statement_number != c->plan.statement_number)
            continue;
        c->outcomes.has_hit |= o->outcomes.has_hit && o->binding->table == c->binding->table;
        BASE_TRY(check_table_intact(o, err));
    }
    return BASE_OK;
}

/* Records whether a part has any row, and checks that it fits the statement's earlier reads. */
static int check_first_result(struct cursor *c, struct part_read *part, bool is_hit,
                              struct base_err *err)
{
    const bool is_first_read = !c->outcomes.has_any;
    part->is_unread = false;
    c->outcomes.has_hit |= is_hit;
    c->outcomes.has_any = true;
    c->outcomes.is_miss_unconfirmed |=
        !is_hit &&
        (!c->run.uses_lookups || vtabi_lookups_get_arrival(c) > c->outcomes.confirmed_at);
    if (c->route.has_snapshot &&
        node_txn_get_protection(c->site->session, c->binding->table) == NODE_PROTECT_RECORD)
        return base_err_set(err, BASE_E_CONFLICT,
                            "a node has taken over the store during the statement; run it again");

    if (is_first_read)
        return check_other_cursors(c, err);
    return check_table_intact(c, err);
}

int vtabi_part_fetch(struct cursor *c, struct base_err *err)
{
    struct part_read *part = c->part;
    struct model_live_row *live = &c->row.live;

    vtabi_row_invalidate(&c->row);
    if (BASE_UNLIKELY(part->result != NULL))
        BASE_TRY(vtabi_lookups_next(c, part, live, err));
    else
        BASE_TRY(node_read_next_or_batch(part->read, live,
                                         c->run.accepts_batches ? &c->row.vectors : NULL, err));

    const bool is_first = part->is_unread;
    if (is_first)
        BASE_TRY(check_first_result(c, part, live->pkey.len > 0, err));
    if (BASE_UNLIKELY(c->route.notes_values || c->role == VTABI_DELETED))
        BASE_TRY(vtabi_cursor_note_row(c, part, is_first, live, err));

    if (live->pkey.len) {
        const uint64_t rows = c->row.vectors.count ? c->row.vectors.count : 1;
        c->execution.usage.rows += rows;
        vtabi_count_rows(&c->site->host->row_counts.read, rows);
    }
    return BASE_OK;
}

/* Over cassandra://, an empty read can arrive before the news of the TRUNCATE that caused it. If
 * other reads had rows, this asks the server, which costs a round trip. */
__attribute__((noinline)) static int confirm_misses(struct cursor *c, struct base_err *err)
{
    if (!c->outcomes.has_hit || vtabi_site_can(c->site, VTABI_REPORT_TRUNCATION))
        return BASE_OK;
    c->outcomes.is_miss_unconfirmed = false;
    c->outcomes.confirmed_at = node_get_read_clock(c->site->session);
    BASE_TRY(node_refresh_schema(c->site->session, true, err));
    return check_table_intact(c, err);
}

int vtabi_parts_finish(struct cursor *c, struct base_err *err)
{
    vtabi_row_invalidate(&c->row);
    c->row.live = (struct model_live_row){0};
    return c->outcomes.is_miss_unconfirmed ? confirm_misses(c, err) : BASE_OK;
}
