/* The repair step that checks materialized views against their base tables and deletes the view
 * rows that are outdated (docs/design/views.md).
 *
 * The views are read page by page. For a batch of live rows the base rows are read from all
 * replicas at the same time, and the resulting deletions are written before the next batch starts.
 * Any failure repeats the page.
 *
 * Invariant: a base row is read after its view row. A replica stores a base row before it publishes
 * the view row, so the read finds that version or a newer one unless the version was lost. */
#include "model/schema/tombstone_gc.h"
#include "replication/repair/repair_private.h"

#include <inttypes.h>

#include "base/consistency.h"
#include "base/log.h"
#include "model/page/page.h"
#include "model/view/view.h"
#include "replication/read/keyspace_scan.h"
#include "replication/replication.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define BATCH_ROWS 64
#define PAGE_BYTES ((uint64_t)256 << 10)

/* The read of one base row. */
struct lookup {
    struct model_view_row view_row, base; /* the view row, and the base row that it derives from */
    struct model_deletion covering;       /* the partition or range deletion over the base row */
    struct model_range slice;
    struct model_read cmd;
    struct repl_read read;
};

struct repli_view_check {
    struct repl *repl;
    struct repli_range_request request;
    struct repli_keyspace_scan scan;
    /* Every step starts from the timer, so that ports that complete at once cause no recursion. */
    struct repli_timer timer;

    /* The current page. */
    struct model_source *page; /* NULL after its last row */
    struct model_partition partition;
    uint64_t bytes_read; /* since the last pause */
    int rc;
    struct base_err err;

    /* The current batch. */
    struct base_arena arena;
    struct lookup lookups[BATCH_ROWS];
    size_t lookup_count, unanswered;
    struct model_view_check rows; /* compares the rows and appends to `deletions` */
    struct base_buf deletions;
    struct repl_write write;
    bool is_writing;
    bool is_closed;           /* a write cannot be cancelled, so its end frees the check */
    struct base_uuid views[]; /* IDs of the views to check */
};

/* Does the first of these that applies: pause for the rate limit, retry the page after an error,
 * write the batch's deletions, start the next batch, or end the page. */
static void take_step(struct repl *repl, struct repli_timer *timer);

static int get_consistency(const struct repli_view_check *c)
{
    return c->request.repair->dc_count ? BASE_CL_LOCAL_QUORUM : BASE_CL_ALL;
}

static void close_lookups(struct repli_view_check *c)
{
    while (c->lookup_count)
        repl_read_close(c->repl, &c->lookups[--c->lookup_count].read);
    base_arena_fini(&c->arena);
}

static void close_page(struct repli_view_check *c)
{
    model_source_close(c->page);
    c->page = NULL;
}

void repli_view_check_close(struct repli_view_check *c)
{
    if (!c)
        return;
    if (!c->is_closed) {
        repli_timer_disarm(c->repl, &c->timer);
        close_lookups(c);
        close_page(c);
        repli_keyspace_scan_close(&c->scan);
    }
    c->is_closed = true;
    if (c->is_writing)
        return;
    base_buf_fini(&c->deletions);
    free(c);
}

/* Reading base rows. */

/* Compares the view row with the base row in the lookup's page. Sets *needs_more instead if the
 * page ends before that row. */
static int compare_row(struct repli_view_check *c, struct lookup *lookup, bool *needs_more)
{
    struct model_source *source;
    struct model_partition partition;
    struct model_item item = {.kind = MODEL_ITEM_END};

    BASE_TRY(model_page_open_source(lookup->read.page, false, NULL, &source, &c->err));
    int rc = source->ops->partition(source, &partition, &c->err);
    if (rc == BASE_OK && partition.pkey.len) {
        lookup->covering = model_deletion_max(lookup->covering, partition.deletion);
        while ((rc = source->ops->next(source, &item, &c->err)) == BASE_OK &&
               item.kind == MODEL_ITEM_MARKER)
            lookup->covering = model_deletion_max(lookup->covering, item.after);
    }

    if (rc == BASE_OK && item.kind == MODEL_ITEM_ROW)
        lookup->base.row = item.row;
    *needs_more = rc == BASE_OK && !lookup->base.row.len && lookup->read.more;

    /* A view row that has no counterpart in the base table is deleted only by a full repair that
     * reads all replicas while no range of the keyspace is moving. During a move, a new replica may
     * have stored a base write and published its view row before that write reaches the replicas
     * that are read here. The view row would then be valid although its base row was not found. */
    c->rows.deletes_unmatched = c->request.repair->full && get_consistency(c) == BASE_CL_ALL &&
                                ring_is_keyspace_stable(c->repl->ring, c->request.keyspace);

    if (rc == BASE_OK && !*needs_more)
        rc = model_view_check_row(&c->rows, &lookup->view_row, &lookup->base, lookup->covering,
                                  &c->err);
    source->ops->close(source);
    return rc;
}

static void end_lookup(struct repl_read *read)
{
    struct repli_view_check *c = read->ctx;
    bool needs_more = false;
    c->bytes_read += read->page.len;
    if (c->rc == BASE_OK && read->outcome.rc != BASE_OK)
        c->rc = base_err_set(&c->err, read->outcome.rc, "%s", read->outcome.err.text);
    if (c->rc == BASE_OK)
        c->rc = compare_row(c, BASE_CONTAINER(read, struct lookup, read), &needs_more);
    if (needs_more)
        repl_read_next(c->repl, read);
    else if (--c->unanswered == 0)
        repli_timer_start(c->repl, &c->timer, take_step, 0);
}

/* Starts the lookup for a row of the view, unless the row is not live. */
static int start_lookup(struct repli_view_check *c, const struct model_item *item)
{
    const struct model_view_writer *w = &c->rows.writer;
    const struct model_purge purge = {
        .now_s = w->now_s, .purgeable_ts = INT64_MAX, .live_only = true};
    struct lookup *lookup = &c->lookups[c->lookup_count];
    struct base_buf live;

    *lookup = (struct lookup){.covering = MODEL_DELETION_NONE, .cmd = MODEL_READ_INIT};
    base_buf_init_in_arena(&live, &c->arena, SIZE_MAX);
    int rc = model_row_purge(item->row, &purge, &live, NULL, NULL);
    if (rc == BASE_OK && !live.len)
        return BASE_OK;

    if (rc == BASE_OK)
        rc = base_arena_copy(&c->arena, c->partition.pkey, &lookup->view_row.pkey);
    if (rc == BASE_OK)
        rc = base_arena_copy(&c->arena, item->ckey, &lookup->view_row.ckey);
    BASE_TRY(base_err_explain(&c->err, rc, "read a row of the view"));
    lookup->view_row.row = base_buf_view(&live);

    BASE_TRY(model_view_find_base_key(w->table, w->only, &lookup->view_row, &c->arena,
                                      &lookup->base, &c->err));

    lookup->slice = (struct model_range){lookup->base.ckey, lookup->base.ckey};
    lookup->cmd.table_id = w->table->id;
    lookup->cmd.pkey = lookup->base.pkey;
    lookup->cmd.slices = (struct model_slices){&lookup->slice, 1};
    lookup->cmd.now_s = w->now_s;

    lookup->read = (struct repl_read){.cmd = &lookup->cmd,
                                      .table = w->table,
                                      .consistency = get_consistency(c),
                                      .is_repair = true,
                                      .done = end_lookup,
                                      .ctx = c};

    c->lookup_count++;
    c->unanswered++;
    repl_read_start(c->repl, &lookup->read);
    return BASE_OK;
}

/* Starts the lookups for up to BATCH_ROWS further live rows of the page. */
static void start_batch(struct repli_view_check *c)
{
    c->unanswered = 1; /* until all lookups have started */
    while (c->rc == BASE_OK && c->page && c->lookup_count < BATCH_ROWS) {
        struct model_item item = {.kind = MODEL_ITEM_END};
        int rc = c->partition.pkey.len ? c->page->ops->next(c->page, &item, &c->err) : BASE_OK;
        if (rc == BASE_OK && item.kind == MODEL_ITEM_ROW)
            rc = start_lookup(c, &item);
        else if (rc == BASE_OK && item.kind == MODEL_ITEM_END)
            rc = c->page->ops->partition(c->page, &c->partition, &c->err);
        if (rc != BASE_OK)
            c->rc = rc;
        else if (!c->partition.pkey.len)
            close_page(c);
    }
    if (--c->unanswered == 0)
        repli_timer_start(c->repl, &c->timer, take_step, 0);
}

/* Writing deletions. */

static void end_write(struct repl_write *write)
{
    struct repli_view_check *c = BASE_CONTAINER(write, struct repli_view_check, write);
    c->is_writing = false;
    if (c->is_closed) {
        repli_view_check_close(c);
        return;
    }
    if (write->outcome.rc == BASE_OK)
        c->request.repair->repaired += c->rows.writer.count;
    else
        c->rc = base_err_set(&c->err, write->outcome.rc, "%s", write->outcome.err.text);
    c->rows.writer.count = 0;
    base_buf_reset(&c->deletions);
    repli_timer_start(c->repl, &c->timer, take_step, 0);
}

static void write_deletions(struct repli_view_check *c)
{
    /* Record in the deletions the epoch at which the view was read. If the table has been truncated
     * since, the replicas then discard them instead of applying them to newer rows. */
    if (repli_stamp_epoch(&c->deletions, c->scan.schema->epoch) != BASE_OK) {
        c->rc = base_err_no_memory(&c->err, "delete outdated rows");
        repli_timer_start(c->repl, &c->timer, take_step, 0);
        return;
    }
    c->write = (struct repl_write){.spec = {.mutations = base_buf_view(&c->deletions),
                                            .mutation_count = c->rows.writer.count,
                                            .consistency = get_consistency(c)},
                                   .done = end_write};
    c->is_writing = true;
    repli_write_deliver_or_hint(c->repl, &c->write, 0, NULL);
}

/* Scanning the views. */

/* Requests the next page. After a view's last page, warns of rows that are newer than the base
 * table. */
static void end_page(struct repli_view_check *c)
{
    const struct model_table *view = c->scan.table;
    if (c->rows.ahead_count && c->rows.deletes_unmatched && !c->scan.read.more)
        base_logf(c->repl->ports.log, BASE_LOG_WARN,
                  "repair: %" PRIu64 " rows of materialized view %.*s.%.*s have newer data than "
                  "the base table, which has lost it; write these rows again, or drop and recreate "
                  "the view",
                  c->rows.ahead_count, BASE_SLICE_ARG(view->keyspace), BASE_SLICE_ARG(view->name));
    if (!c->scan.read.more)
        c->rows.ahead_count = 0;
    repli_keyspace_scan_next(&c->scan);
}

static void take_step(struct repl *repl, struct repli_timer *timer)
{
    struct repli_view_check *c = BASE_CONTAINER(timer, struct repli_view_check, timer);
    const uint64_t rate = c->request.repair->bytes_s, bytes = c->bytes_read;

    close_lookups(c);
    c->bytes_read = 0;

    if (rate && bytes) {
        repli_timer_start(repl, &c->timer, take_step, bytes * UINT64_C(1000000000) / rate);
    } else if (c->rc != BASE_OK) {
        const struct model_table *view = c->scan.table;
        close_page(c);
        base_err_set(&c->scan.read.outcome.err, c->rc,
                     "check materialized view %.*s.%.*s against its base table: %s",
                     BASE_SLICE_ARG(view->keyspace), BASE_SLICE_ARG(view->name), c->err.text);
        repli_keyspace_scan_retry(&c->scan, c->rc, c->scan.read.outcome.err.text);
    } else if (c->rows.writer.count) {
        write_deletions(c);
    } else if (c->page) {
        start_batch(c);
    } else {
        end_page(c);
    }
}

static void start_page(struct repli_keyspace_scan *scan)
{
    struct repli_view_check *c = BASE_CONTAINER(scan, struct repli_view_check, scan);
    base_buf_reset(&c->deletions);
    c->rows.writer = (struct model_view_writer){
        .table = model_schema_table_by_id(scan->schema, scan->table->view->table_id),
        .only = scan->table,
        .now_s = scan->cmd.now_s,
        .out = &c->deletions};
    c->partition = (struct model_partition){0};
    c->bytes_read = scan->read.page.len;
    c->rc = model_page_open_source(scan->read.page, false, NULL, &c->page, &c->err);
    repli_timer_start(c->repl, &c->timer, take_step, 0);
}

/* Configures the read of a view. It uses consistency level ONE, because the repair has just made
 * the view's replicas equal. */
static void prepare_read(struct repli_keyspace_scan *scan)
{
    const struct repli_view_check *c = BASE_CONTAINER(scan, struct repli_view_check, scan);
    scan->cmd.unrepaired_s = c->request.unrepaired_s;
    scan->cmd.size_bytes_max = PAGE_BYTES;
    scan->read.is_repair = true;
    scan->read.consistency = BASE_CL_ONE;
}

static void on_scan_ended(struct repli_keyspace_scan *scan, int rc)
{
    const struct repli_view_check *c = BASE_CONTAINER(scan, struct repli_view_check, scan);
    c->request.done(c->request.ctx, rc, scan->read.outcome.err.text);
}

static void start_scan(struct repl *repl, struct repli_timer *timer)
{
    (void)repl;
    repli_keyspace_scan_run(&BASE_CONTAINER(timer, struct repli_view_check, timer)->scan);
}

bool repli_view_check_includes(const struct repl_repair *repair, const struct model_table *table)
{
    return table->view && (!repair->is_short_grace || model_gc_has_short_grace(&table->options)) &&
           (!repair->table_count ||
            base_uuids_contain(repair->tables, repair->table_count, table->id) ||
            base_uuids_contain(repair->tables, repair->table_count, table->view->table_id));
}

struct repli_view_check *repli_view_check_start(struct repl *repl,
                                                const struct repli_range_request *request)
{
    const struct model_schema *schema = repl->schema;
    struct repli_view_check *c = calloc(1, sizeof *c + schema->table_count * sizeof c->views[0]);
    size_t view_count = 0;

    if (!c)
        return NULL;

    for (size_t i = 0; i < schema->table_count; i++)
        if (repli_view_check_includes(request->repair, schema->tables_by_id[i]))
            c->views[view_count++] = schema->tables_by_id[i]->id;

    c->repl = repl;
    c->request = *request;
    c->scan = (struct repli_keyspace_scan){.repl = repl,
                                           .keyspace = request->keyspace,
                                           .after = request->after,
                                           .upto = request->upto,
                                           .tables = c->views,
                                           .table_count = view_count,
                                           .tries_max = request->tries_max,
                                           .prepare = prepare_read,
                                           .page = start_page,
                                           .ended = on_scan_ended};

    base_arena_init(&c->arena);
    base_buf_init(&c->deletions, REPLI_BODY_SIZE_MAX);
    repli_timer_start(c->repl, &c->timer, start_scan, 0);
    return c;
}
