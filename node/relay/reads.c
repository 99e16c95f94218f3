/* Reads of a role. Each becomes one page, into which the live rows of the coordinator's pages are
 * copied. The node keeps nothing between requests: the next one names the position to resume from.
 *
 * Invariants:
 *  1. The reads of a request run concurrently, and each is closed as soon as its page is complete.
 *  2. A page ends where a page of the coordinator ends, so it splits no partition that would
 *     otherwise have been read as of one instant.
 *  3. A read of several whose page finds no room in the response fails alone. */
#include "base/consistency.h"
#include "cql/core/guard.h"
#include "model/row/overwrite/overwrite.h"
#include "node/relay/relay_private.h"
#include "node/session/session.h"

enum {
    PAGE_ROWS_MAX = 96000,
    /* A page is not extended by another of the coordinator after this many bytes or so long. */
    FULL_PAGE_BYTES = 512 << 10,
    FULL_PAGE_US = 200000,
};

struct page {
    struct cql_exec *exec;
    struct cql_read read;
    struct model_command command;
    /* A page that continues an earlier one takes up to two reads: the rest of the partition in
     * which that page ended, and the partitions after it. */
    struct model_read steps[2];
    bool has_step[2], is_open;
    struct model_page_writer writer;
    struct base_buf bytes; /* in the execution's arena; empty after a failure */
    struct model_dead_counts dead;
    int64_t newest_us; /* if command.digest is set */
    struct nodei_visible visible;
};

struct reads {
    struct page *pages[NODE_GROUPED_READS_MAX];
    size_t count, pending;
    int64_t began_us;
};

/* Raises p->newest_us to the newest timestamp in the coordinator's page. */
static int find_newest(struct page *p)
{
    struct model_source *page;
    int64_t oldest_us, newest_us;
    BASE_TRY(model_page_open_source(p->read.page->bytes, p->read.cmd->reversed, NULL, &page,
                                    &p->read.err));
    const int rc = model_overwrite_find_timestamp_range(page, &oldest_us, &newest_us, &p->read.err);
    page->ops->close(page);
    if (rc == BASE_OK && newest_us > p->newest_us)
        p->newest_us = newest_us;
    return rc;
}

/* Adds the coordinator's page to the client's. */
static int copy_live_rows(struct page *p)
{
    const struct model_read *cmd = p->read.cmd;
    const struct model_merge_options options = {
        .reversed = cmd->reversed,
        .dead = &p->dead,
        .purge = {.now_s = cmd->now_s, .gc_before_s = INT64_MIN, .purgeable_ts = INT64_MIN}};
    struct model_source *page, *source;
    struct base_err *err = &p->read.err;

    /* A buffer that grows in an arena is copied each time. A failure here shows again below. */
    if (!p->bytes.len)
        (void)!base_buf_reserve(&p->bytes, p->read.page->bytes.len);

    if (p->command.digest)
        BASE_TRY(find_newest(p));
    BASE_TRY(model_page_open_source(p->read.page->bytes, cmd->reversed, NULL, &page, err));
    BASE_TRY(model_merge_open(&page, 1, &options, &source, err));
    source = nodei_visible_open(&p->visible, source);

    const int rc = model_page_add(&p->writer, source, (struct base_slice){0}, 0, err);
    p->dead.tombstones += p->read.page->skipped_tombstones;
    source->ops->close(source);
    return rc;
}

/* Returns true if the page must end where the coordinator's last page does. */
static bool is_full(const struct page *p, const struct reads *all)
{
    struct cql_ports *ports = p->exec->ports;
    const struct model_page_limits *limits = &p->command.limits;
    return p->read.page->end.ckey.len ||
           (p->writer.rows >= limits->rows_max && !p->command.rank.count) ||
           p->bytes.len >=
               (limits->bytes_max < FULL_PAGE_BYTES ? limits->bytes_max : FULL_PAGE_BYTES) ||
           ports->ops->now_us(ports) - all->began_us > FULL_PAGE_US;
}

/* Charges the pages so far to the client, and returns true if another may grow (invariant 3). */
static bool has_room(struct cql_exec *exec, const struct reads *all)
{
    return !exec->may_grow || exec->may_grow(exec) || all->count == 1;
}

/* Continues the page. Returns DONE, with the outcome in p->read.rc, when it is complete. */
static enum cql_progress fill_page(struct page *p, const struct reads *all)
{
    struct cql_ports *ports = p->exec->ports;
    struct cql_read *read = &p->read;

    for (size_t step = 0; step < BASE_COUNT(p->steps); step++) {
        while (p->has_step[step]) {
            read->cmd = &p->steps[step];
            if (ports->ops->read_next(ports, read) == CQL_PENDING)
                return CQL_PENDING;
            if (read->rc == BASE_OK)
                read->rc = has_room(p->exec, all) ? copy_live_rows(p) : BASE_E_OVERLOADED;
            if (read->rc != BASE_OK)
                return CQL_DONE;

            const struct model_page_end *end = &read->page->end;
            if (p->writer.ended || (end->more && is_full(p, all))) {
                read->rc = model_page_finish(&p->writer, p->writer.ended ? NULL : end, &read->err);
                return CQL_DONE;
            }
            if (!(p->has_step[step] = end->more))
                ports->ops->read_close(ports, read);
        }
    }

    read->rc = model_page_finish(&p->writer, NULL, &read->err);
    return CQL_DONE;
}

static void close_page(struct page *p)
{
    if (!p->is_open)
        return;
    p->is_open = false;
    p->exec->ports->ops->read_close(p->exec->ports, &p->read);
    if (p->read.rc != BASE_OK)
        model_page_abandon(&p->writer);
}

/* Sets the result of the execution from the pages. */
static int put_pages(struct cql_exec *exec, const struct reads *all)
{
    const struct cql_read *only = &all->pages[0]->read;
    if (all->count == 1 && only->rc != BASE_OK) {
        exec->outcome = only->outcome;
        base_err_copy(&exec->err, &only->err);
        return only->rc;
    }

    for (size_t i = 0; i < all->count; i++) {
        const struct page *p = all->pages[i];
        base_buf_add_u8(&exec->result.rows,
                        p->visible.is_masked | (p->command.digest ? NODE_RELAY_HAS_NEWEST : 0));
        if (p->command.digest)
            base_buf_add_varint(&exec->result.rows, (uint64_t)p->newest_us);
        base_buf_add_varint(&exec->result.rows, p->dead.tombstones);
        base_buf_add_bytes(&exec->result.rows, base_buf_view(&p->bytes));
    }
    return base_err_explain(&exec->err, base_buf_end(&exec->result.rows), "return the rows");
}

/* Counts a page, or the start of the execution, as finished. Returns DONE after the last. */
static enum cql_progress count_finished(struct cql_exec *exec)
{
    struct reads *all = nodei_relayed_of(exec)->state;
    if (--all->pending)
        return CQL_PENDING;

    exec->rc = put_pages(exec, all);
    return CQL_DONE;
}

/* Continues a page. Returns DONE if that has completed the execution. */
static enum cql_progress continue_page(struct page *p)
{
    struct cql_exec *exec = p->exec;
    if (fill_page(p, nodei_relayed_of(exec)->state) == CQL_PENDING)
        return CQL_PENDING;

    close_page(p);
    return count_finished(exec);
}

static void on_read_ready(struct cql_read *read)
{
    struct page *p = read->ctx;
    if (continue_page(p) == CQL_DONE)
        cqli_exec_finish(p->exec);
}

/* Sets the steps of a page, and starts its writer. */
static int begin_page(struct cql_exec *exec, struct page *p)
{
    static const struct model_page_limits none = MODEL_PAGE_LIMITS_NONE;
    struct model_command *c = &p->command;

    if (cqli_has_guardrails(exec) && !c->rank.count) {
        const uint64_t max =
            model_guardrail_get_max(exec->ports->limits->guardrails, MODEL_GUARD_PAGE_SIZE);
        if (max && max < c->limits.rows_max)
            c->limits.rows_max = max;
    }

    c->cmd.now_s = nodei_relay_clamp_time(exec, c->cmd.now_s);
    c->cmd.row_limit = c->limits.rows_max < PAGE_ROWS_MAX ? c->limits.rows_max : PAGE_ROWS_MAX;
    c->cmd.partition_row_limit = c->limits.partition_rows_max;
    c->cmd.size_bytes_max = c->limits.bytes_max;
    c->cmd.live_only = c->cmd.pkey.len && !c->digest;
    c->cmd.takes_batches = c->blocks != MODEL_PAGE_BLOCKS_NONE;

    p->steps[1] = c->cmd;
    p->has_step[1] = true;
    if (c->after_pkey.len &&
        model_page_continue(&c->cmd, c->after_pkey, c->after_ckey, exec->arena, &p->steps[0],
                            &p->has_step[0], &p->steps[1], &p->has_step[1]) != BASE_OK)
        return base_err_no_memory(&exec->err, "read");

    p->exec = exec;
    p->is_open = true;
    p->newest_us = MODEL_TS_NONE;
    nodei_visible_init(&p->visible, exec, p->read.table);
    base_buf_init_in_arena(&p->bytes, exec->arena, exec->result.rows.len_max);

    /* The rows of a span still have their dead cells, so the writer purges all tombstones. */
    model_page_begin(&p->writer, c->cmd.reversed, c->cmd.now_s, INT64_MAX, &none, &p->bytes);
    if (c->is_projected)
        model_page_project(&p->writer, c->cmd.columns, c->cmd.column_count);
    if (c->cmd.takes_batches)
        model_page_allow_blocks(&p->writer, MODEL_PAGE_BLOCKS_WHOLE);
    model_page_allow_spans(&p->writer, &c->cmd, p->read.table);
    return BASE_OK;
}

static bool cancel_reads(struct cql_exec *exec)
{
    const struct reads *all = nodei_relayed_of(exec)->state;
    for (size_t i = 0; i < all->count; i++) {
        all->pages[i]->read.rc = BASE_E_INTERRUPTED;
        close_page(all->pages[i]);
    }
    return true;
}

static enum cql_progress start_reads(struct cql_exec *exec)
{
    struct reads *all = nodei_relayed_of(exec)->state;
    for (size_t i = 0; exec->rc == BASE_OK && i < all->count; i++) {
        exec->consistency = all->pages[i]->read.consistency;
        if (cqli_has_guardrails(exec))
            exec->rc = cqli_guard_consistency(exec, MODEL_GUARD_READ_CONSISTENCY, false);
        if (exec->rc == BASE_OK)
            exec->rc = begin_page(exec, all->pages[i]);
    }
    if (exec->rc != BASE_OK) {
        cancel_reads(exec);
        return CQL_DONE;
    }

    all->began_us = exec->ports->ops->now_us(exec->ports);
    all->pending = all->count + 1;
    for (size_t i = 0; i < all->count; i++)
        (void)continue_page(all->pages[i]);
    return count_finished(exec);
}

/* Decodes and admits the next read of the request. */
static int prepare_page(struct nodei_relayed *r, struct page *p)
{
    struct cql_page *from = base_arena_zalloc(r->arena, sizeof *from);
    uint8_t consistency, replica;
    struct base_slice command;
    if (!p || !from)
        return base_err_no_memory(r->err, "read");
    if (!base_get_u8(&r->in, &consistency) || !base_get_u8(&r->in, &replica) ||
        !base_get_bytes(&r->in, &command))
        return nodei_relay_reject(r->err);

    from->replica = consistency == BASE_CL_ONE ? replica : 0;
    p->read = (struct cql_read){
        .consistency = consistency, .page = from, .ready = on_read_ready, .ctx = p};
    BASE_TRY(nodei_check_consistency(consistency, false, r->err));
    BASE_TRY(model_command_decode(command, r->arena, &p->command, r->err));
    BASE_TRY(nodei_relay_find_table(r, p->command.cmd.table_id, &p->read.table));
    return nodei_relay_admit_read(r, p->read.table, &p->command);
}

int nodei_relay_prepare_reads(struct nodei_relayed *r)
{
    struct reads *all = nodei_relay_new_state(r, sizeof *all);
    if (!all)
        return BASE_E_NOMEM;

    r->executor = (struct cql_executor){start_reads, cancel_reads};
    do {
        if (all->count == BASE_COUNT(all->pages))
            return nodei_relay_reject(r->err);
        all->pages[all->count] = base_arena_zalloc(r->arena, sizeof(struct page));
        BASE_TRY(prepare_page(r, all->pages[all->count++]));
    } while (base_reader_left(&r->in));
    return BASE_OK;
}
