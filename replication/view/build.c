/* Initial build of a materialized view from existing rows (Cassandra: ViewBuilder). Each member
 * scans the base table ranges for which it is a read replica and writes the resulting view rows as
 * a coordinator.
 *
 * Invariants:
 *  1. No row is missed. The build waits for writes that were already in flight when this node
 *     learned of the view. Later writes update the view themselves (update.c).
 *  2. Concurrent changes to a row are harmless. The earlier state of a view row's liveness cell is
 *     older than the new one, in whichever order the two arrive.
 *  3. Base rows are sent once they are durable here, and progress is recorded once the view rows or
 *     their hints are durable. After a crash the build resumes from there and writes some rows
 *     again.
 *  4. A node that becomes a read replica of a range builds that range too, because the previous
 *     replica may not have reached it.
 *  5. Only one page is in flight at a time, which leaves capacity for client reads and writes.
 *  6. Tokens are built only after a repair among their live replicas. A stale replica would
 *     otherwise add view rows for values that were overwritten before the view existed, and no
 *     other replica would delete them. */
#include <stdlib.h>

#include "base/consistency.h"
#include "base/log.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "model/view/view.h"
#include "replication/core/core.h"
#include "replication/core/sync.h"
#include "replication/read/keyspace_scan.h"
#include "replication/replication.h"
#include "replication/view/view.h"
#include "replication/write/write.h"
#include "ring/members.h"

#define PAGE_BYTES (128u * 1024u)
#define RETRY_NS (UINT64_C(1000) * 1000000u)
#define OLDER_WRITES_POLL_NS (UINT64_C(10) * 1000000u)
#define SAVE_INTERVAL_NS (UINT64_C(5000) * 1000000u)

/* The build state of a view, which may have been dropped. `saved` means that `progress` needs no
 * saving, and `reported` that the view_built port has received its status. */
struct view_state {
    struct view_state *next;
    struct base_uuid id;
    struct repl_view_progress progress;
    bool saved, reported;
};
/* The builder's state: the operation in flight, or the position where the next page starts. */
struct repli_view_build {
    struct repl_store_op store_op;
    struct repl_write write;
    struct repli_sync sync;
    struct repl *repl;
    struct repli_timer timer;
    struct view_state *states;
    bool loaded, busy; /* the saved progress has been read; an operation is in flight */
    uint64_t saved_ns; /* when progress was last saved */
    /* The token range being built. */
    struct view_state *current; /* its view, or NULL if there is no current range */
    int64_t after, upto;
    struct repli_keyspace_scan repair;  /* invariant 6; its `repl` is NULL until it has begun */
    struct model_schema *repair_schema; /* owns the names in `repair`; NULL unless that runs */
    struct model_view_scan scan;
    bool end; /* the scan has reached the end of the range */
    /* The current page. */
    struct model_schema *schema;
    struct model_read cmd;
    struct model_view_writer writer;
    struct base_buf out; /* the mutations to write: view rows or progress */
};

static void schedule_step(struct repl *repl, uint64_t after_ns)
{
    if (!repl->closing && !repl->draining && !repl->view_build->busy)
        repli_timer_arm_after(repl, &repl->view_build->timer, after_ns);
}

static struct view_state *find_or_add_view_state(struct repli_view_build *b, struct base_uuid id)
{
    struct view_state *state = b->states;
    while (state && !base_uuid_equal(state->id, id))
        state = state->next;
    if (state)
        return state;
    state = calloc(1, sizeof *state);
    if (state) {
        state->id = id;
        state->next = b->states;
        b->states = state;
    }
    return state;
}

static void close_repair(struct repli_view_build *b)
{
    repli_keyspace_scan_close(&b->repair);
    model_schema_release(b->repair_schema);
    b->repair_schema = NULL;
}

static void drop_range(struct repli_view_build *b)
{
    close_repair(b);
    b->repair.repl = NULL;
    model_view_scan_fini(&b->scan);
    b->scan = (struct model_view_scan){0};
    b->current = NULL;
}

/* Marks the builder as busy and returns its zeroed store operation. */
static struct repl_store_op *begin_op(struct repli_view_build *b)
{
    BASE_ASSERT(!b->busy);
    b->busy = true;
    b->store_op = (struct repl_store_op){0};
    return &b->store_op;
}

/* Loading saved progress. */

/* Moves one view's saved progress into its state, leaving *progress empty. */
static int adopt_progress(void *ctx, struct base_uuid view_id, struct repl_view_progress *progress)
{
    struct view_state *state = find_or_add_view_state(ctx, view_id);
    if (!state)
        return BASE_E_NOMEM;
    repl_view_progress_fini(&state->progress);
    state->progress = *progress;
    state->saved = true;
    *progress = (struct repl_view_progress){0};
    return BASE_OK;
}

/* Loads the saved progress of all views. May block; nothing else uses the list of views
 * meanwhile. */
static int read_progress(struct repl_store_op *op, struct model_source *source,
                         struct base_err *err)
{
    struct repli_view_build *b = BASE_CONTAINER(op, struct repli_view_build, store_op);
    return repl_view_progress_read(source, b->cmd.now_s, adopt_progress, b, err);
}

static void finish_load(struct repl_store_op *op)
{
    struct repli_view_build *b = op->repl->view_build;
    b->busy = false;
    b->loaded = op->rc == BASE_OK;
    schedule_step(op->repl, b->loaded ? 0 : RETRY_NS);
}

/* Saving progress. */

static void finish_save(struct repl_store_op *op)
{
    struct repl *repl = op->repl;
    repl->view_build->busy = false;
    if (op->rc != BASE_OK) /* the rows will be built again after a crash */
        base_logf(repl->ports.log, BASE_LOG_WARN,
                  "materialized views: cannot save the build progress: %s", op->err.text);
    schedule_step(repl, 0);
}

/* Saves the view's progress, or deletes it if the view was dropped. */
static void save_progress(struct repl *repl, struct view_state *state, bool is_dropped)
{
    struct repli_view_build *b = repl->view_build;
    int64_t ts_us = repli_take_sequence(repl);
    base_buf_reset(&b->out);
    int rc = is_dropped ? repl_view_progress_delete(&b->out, state->id, ts_us, repli_now_s(repl))
                        : repl_view_progress_put(&b->out, state->id, &state->progress, ts_us);
    b->saved_ns = repli_now(repl);
    state->saved = true;
    if (rc == BASE_OK)
        repli_store_write(repl, begin_op(b), &b->out, 1, REPL_DURABLE_LOG, finish_save);
    else
        schedule_step(repl, RETRY_NS);
}

/* Building one page. */

/* Records the progress of a page if it was `written`, and schedules the next step. */
static void finish_page(struct repl *repl, bool written)
{
    struct repli_view_build *b = repl->view_build;
    struct view_state *state = b->current;

    b->busy = false;
    model_schema_release(b->schema);
    b->schema = NULL;
    base_buf_reset(&b->out);

    if (!written) { /* restart from the recorded progress */
        drop_range(b);
        schedule_step(repl, RETRY_NS);
        return;
    }

    /* Unless the range is complete, exclude the current partition, which is unfinished. */
    int64_t upto = b->end ? b->upto : model_token_get(b->scan.pkey.data) - 1;
    state->progress.rows += b->scan.rows;
    b->scan.rows = 0;
    state->saved = false;
    if (upto > b->after && repl_view_progress_add(&state->progress, b->after, upto) != BASE_OK)
        b->end = false; /* out of memory; try again */

    if (b->end)
        drop_range(b);
    schedule_step(repl, 0);
}

static void on_view_rows_synced(struct repl *repl, struct repli_sync *sync, int rc)
{
    (void)sync;
    finish_page(repl, rc == BASE_OK && repl->view_build->write.outcome.rc == BASE_OK);
}

static void page_written(struct repl_write *write)
{
    struct repli_view_build *b = BASE_CONTAINER(write, struct repli_view_build, write);
    repli_sync_wait(b->repl, &b->sync, REPLI_SYNC_URGENT, on_view_rows_synced);
}

/* Sends the view rows that were generated from a page to the view's replicas. `rc` is the result of
 * syncing the base rows. */
static void send_view_rows(struct repl *repl, struct repli_sync *sync, int rc)
{
    struct repli_view_build *b = BASE_CONTAINER(sync, struct repli_view_build, sync);

    if (rc != BASE_OK)
        b->store_op.rc = rc;
    /* During the read, the node found that it was started from an outdated data directory, so its
     * rows must not reach the view. */
    if (repl->is_too_old)
        b->store_op.rc = BASE_E_UNAVAILABLE;
    if (b->store_op.rc == BASE_OK)
        b->store_op.rc = repli_stamp_epoch(&b->out, b->cmd.epoch);

    if (b->store_op.rc != BASE_OK || b->writer.count == 0) {
        finish_page(repl, b->store_op.rc == BASE_OK);
        return;
    }

    memset(&b->write, 0, sizeof b->write);
    b->write.spec.mutations = base_buf_view(&b->out);
    b->write.spec.mutation_count = b->writer.count;
    b->write.spec.consistency = BASE_CL_ONE;
    b->write.done = page_written;
    repli_write_deliver_or_hint(
        repl, &b->write, repli_get_view_updates_time(repl, b->write.spec.mutations), &b->sync);
}

static void sync_base_rows(struct repl_store_op *op)
{
    repli_sync_local(op->repl, &op->repl->view_build->sync, send_view_rows);
}

/* Generates the view updates for one page of base rows. May block; uses only the operation's own
 * memory. */
static int generate_view_rows(struct repl_store_op *op, struct model_source *source,
                              struct base_err *err)
{
    struct repli_view_build *b = BASE_CONTAINER(op, struct repli_view_build, store_op);
    return model_view_scan_rows(&b->scan, &b->writer, source, PAGE_BYTES, &b->end, err);
}

static void begin_page(struct repl *repl, const struct model_table *view)
{
    struct repli_view_build *b = repl->view_build;
    b->cmd = MODEL_READ_INIT;
    b->cmd.table_id = view->view->table_id;
    b->cmd.epoch = repl_epoch(repl);
    if (model_view_scan_prepare_read(&b->scan, b->after, b->upto, &b->cmd) != BASE_OK) {
        schedule_step(repl, RETRY_NS);
        return;
    }
    b->schema = model_schema_acquire(repl->schema);
    base_buf_reset(&b->out);
    b->writer = (struct model_view_writer){
        .table = model_schema_table_by_id(repl->schema, view->view->table_id),
        .only = view,
        .now_s = repli_now_s(repl),
        .out = &b->out};
    repli_store_read(repl, begin_op(b), &b->cmd, generate_view_rows, sync_base_rows);
}

/* Repairing the base rows (invariant 6). */

static void prepare_repair(struct repli_keyspace_scan *scan)
{
    scan->cmd.size_bytes_max = PAGE_BYTES;
    scan->read.is_repair = true;
    scan->read.consistency = BASE_CL_ONE;
    scan->read.compares_live = true;
}

static void finish_repair(struct repli_keyspace_scan *scan, int rc)
{
    BASE_ASSERT(rc == BASE_OK); /* this scan retries until it succeeds */
    close_repair(scan->repl->view_build);
    schedule_step(scan->repl, 0);
}

/* Cuts the current range short once some tokens are repaired, so that an interruption of the build
 * repeats little work. */
static void on_page_repaired(struct repli_keyspace_scan *scan)
{
    const struct repl_read *read = &scan->read;
    if (!read->more || model_token_get(read->end_pkey.data) <= scan->after + 1) {
        repli_keyspace_scan_next(scan);
        return;
    }
    scan->repl->view_build->upto = model_token_get(read->end_pkey.data) - 1;
    finish_repair(scan, BASE_OK);
}

static void begin_repair(struct repl *repl, const struct model_table *view)
{
    struct repli_view_build *b = repl->view_build;
    b->repair_schema = model_schema_acquire(repl->schema);
    b->repair = (struct repli_keyspace_scan){.repl = repl,
                                             .keyspace = view->keyspace,
                                             .after = b->after,
                                             .upto = b->upto,
                                             .tables = &view->view->table_id,
                                             .table_count = 1,
                                             .prepare = prepare_repair,
                                             .page = on_page_repaired,
                                             .ended = finish_repair};
    repli_keyspace_scan_run(&b->repair);
}

/* Scheduling. */

/* Finds a range that this node has yet to build for the view and makes it the current range.
 * Returns false if there is none. Reports changes of the build status to the view_built port. */
static bool find_unbuilt_range(struct repl *repl, const struct model_table *view,
                               struct view_state *state)
{
    struct repli_view_build *b = repl->view_build;
    const struct ring_placement *placement = repl_placement(repl, view->keyspace);
    int64_t *bounds = placement ? malloc((2 * placement->range_count + 2) * sizeof *bounds) : NULL;

    if (!bounds)
        return false;

    size_t count = ring_placement_get_read_ranges(placement, repl->config.host_id, bounds);
    repl_view_progress_retain_within(&state->progress, bounds, count);
    bool found =
        repl_view_progress_find_unbuilt(&state->progress, bounds, count, &b->after, &b->upto);
    if (found)
        b->current = state;

    if (state->progress.done != !found || !state->reported) {
        state->saved &= state->progress.done == !found;
        state->progress.done = !found;
        state->reported = true;
        if (repl->ports.view_built)
            repl->ports.view_built(repl->ports.ctx, state->id, !found);
        if (!found && !state->saved)
            base_logf(
                repl->ports.log, BASE_LOG_INFO,
                "finished building materialized view %.*s.%.*s on this node: %llu rows scanned",
                BASE_SLICE_ARG(view->keyspace), BASE_SLICE_ARG(view->name),
                (unsigned long long)state->progress.rows);
    }

    free(bounds);
    return found;
}

/* Starts the next step: loading, saving or deleting progress, or building a page. The timer
 * triggers the step after that. */
static void run_next_step(struct repl *repl, struct repli_timer *timer)
{
    struct repli_view_build *b = repl->view_build;
    (void)timer;

    if (b->busy || b->repair_schema || repl->closing || repl->draining ||
        repli_self_index(repl) < 0)
        return;

    if (!b->loaded) {
        b->cmd = repli_internal_read(repl, repl_views_table_id);
        repli_store_read(repl, begin_op(b), &b->cmd, read_progress, finish_load);
        return;
    }

    /* Delete the progress of a view that has been dropped. */
    for (struct view_state **at = &b->states, *state; (state = *at) != NULL;) {
        if (model_schema_table_by_id(repl->schema, state->id)) {
            at = &state->next;
            continue;
        }
        if (b->current == state)
            drop_range(b);
        *at = state->next;
        save_progress(repl, state, true);
        repl_view_progress_fini(&state->progress);
        free(state);
        return;
    }

    const struct model_table *view =
        b->current ? model_schema_table_by_id(repl->schema, b->current->id) : NULL;
    if (view && !b->current->saved && repli_now(repl) - b->saved_ns >= SAVE_INTERVAL_NS) {
        save_progress(repl, b->current, false);
        return;
    }

    /* Without a current range, look for a view that still has one to build. */
    for (size_t i = 0; !view && repl->schema->view_count && i < repl->schema->table_count; i++) {
        const struct model_table *table = repl->schema->tables_by_id[i];
        struct view_state *state = table->view ? find_or_add_view_state(b, table->id) : NULL;
        if (state && find_unbuilt_range(repl, table, state))
            view = table;
        if (state && !view && !state->saved) {
            save_progress(repl, state, false);
            return;
        }
    }

    if (view && repl->writes_before_views > 0)
        schedule_step(repl, OLDER_WRITES_POLL_NS);
    else if (view && !b->repair.repl)
        begin_repair(repl, view);
    else if (view)
        begin_page(repl, view);
}

void repl_views_each(const struct repl *repl,
                     void (*each)(void *ctx, struct base_uuid view_id,
                                  const struct repl_view_progress *progress),
                     void *ctx)
{
    const struct repli_view_build *b = repl->view_build;
    for (const struct view_state *state = b && b->loaded ? b->states : NULL; state;
         state = state->next)
        each(ctx, state->id, &state->progress);
}

/* Subsystem lifecycle. */

static int build_open(struct repl *repl, struct base_err *err)
{
    struct repli_view_build *b = calloc(1, sizeof *b);
    if (!b)
        return base_err_no_memory(err, "cluster: materialized views");
    repl->view_build = b;
    b->repl = repl;
    b->timer.fired = run_next_step;
    base_buf_init(&b->out, SIZE_MAX);
    return BASE_OK;
}

static void build_start(struct repl *repl)
{
    if (!repli_is_coordinator_only(repl) && repl->schema->view_count)
        schedule_step(repl, 0);
}

static void build_on_epoch(struct repl *repl)
{
    struct repli_view_build *b = repl->view_build;
    if (b && !repli_is_coordinator_only(repl) && repl->started &&
        (repl->schema->view_count || b->states)) {
        if (!b->busy) /* ownership may have changed */
            drop_range(b);
        schedule_step(repl, 0);
    }
}

/* At this point no store operation is pending, and closing the write coordinator has ended
 * all writes. */
static void build_close(struct repl *repl)
{
    struct repli_view_build *b = repl->view_build;
    if (!b)
        return;
    repli_timer_disarm(repl, &b->timer);
    drop_range(b);
    while (b->states) {
        struct view_state *state = b->states;
        b->states = state->next;
        repl_view_progress_fini(&state->progress);
        free(state);
    }
    model_schema_release(b->schema);
    base_buf_fini(&b->out);
    free(b);
    repl->view_build = NULL;
}

const struct repli_subsystem repli_view_build_subsystem = {
    .open = build_open,
    .start = build_start,
    .close = build_close,
    .on_epoch = build_on_epoch,
};
