/* Materialized views of a standalone node. A write and its view updates form one commit log group.
 * A new view is built before the statement that creates it returns. A build that fails or is cut
 * off by a crash is resumed when the directory is opened and before every read of the view, so a
 * read sees a complete view or fails.
 *
 * Writes to tables with views are serialized by node->views_mutex, so each reads the rows as the
 * previous one left them. */
#include "base/assert_locked.h"
#include "model/row/mutation.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "model/view/view.h"
#include "node/backend/backends.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/prepared/owner.h"
#include "node/serial/commit_order.h"
#include "replication/replication.h"

#define UPDATES_MAX (256u << 20) /* model_view_writer.size_max of a write with its view updates */
#define GROUP_MAX ((size_t)2047 << 20) /* has room for the largest row */
#define PAGE_BYTES (1u << 20)

/* Reads the stored rows of one base partition, and writes the view updates that its mutations cause
 * to `w`. */
static int add_updates(struct node_session *session, const struct model_view_partition *partition,
                       struct base_arena *arena, struct model_view_writer *w, struct base_err *err)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *before;
    w->table = partition->table;
    int rc = model_view_prepare_read(arena, partition, &cmd);
    if (rc != BASE_OK)
        return base_err_explain(err, rc, "materialized views");
    BASE_TRY(nodei_read_stored(session, &cmd, true, &before, err));
    rc = model_view_update(w, base_buf_view(&partition->mutations), before, err);
    before->ops->close(before);
    return rc;
}

int nodei_write_with_views(struct node_session *session, const struct model_write *spec,
                           bool durable, struct base_err *err)
{
    struct node *node = session->node;
    struct base_arena arena;
    struct base_buf group;
    struct model_view_partition *partition;
    struct model_view_writer w = {
        .now_s = base_clock_wall_s(node->clock), .out = &group, .size_max = UPDATES_MAX};

    base_arena_init(&arena);
    base_buf_init(&group, GROUP_MAX);

    pthread_mutex_lock(&node->views_mutex);
    struct model_schema *schema = node_schema(node);
    int rc = base_buf_put_slice(&group, spec->mutations);
    if (rc == BASE_OK)
        rc = model_view_find_partitions(schema, spec->mutations, &arena, &partition);
    if (rc != BASE_OK)
        (void)base_err_explain(err, rc, "materialized views");
    for (; rc == BASE_OK && partition; partition = partition->next)
        rc = add_updates(session, partition, &arena, &w, err);

    if (rc == BASE_OK)
        rc = nodei_store_write(session, base_buf_view(&group), spec->mutation_count + w.count,
                               durable, err);

    model_schema_release(schema);
    pthread_mutex_unlock(&node->views_mutex);
    base_buf_fini(&group);
    base_arena_fini(&arena);
    return rc;
}

/* Building a view. */

/* The full token range, which a standalone node owns. */
static const int64_t full_token_range[2] = {INT64_MIN, INT64_MAX};

struct progress {
    struct base_uuid view_id;
    struct repl_view_progress found;
};

/* Callback of repl_view_progress_read(). Takes ownership of the progress of the wanted view. */
static int take_progress(void *ctx, struct base_uuid view_id, struct repl_view_progress *progress)
{
    struct progress *p = ctx;
    if (base_uuid_equal(view_id, p->view_id)) {
        repl_view_progress_fini(&p->found);
        p->found = *progress;
        *progress = (struct repl_view_progress){0};
    }
    return BASE_OK;
}

static int read_progress(struct node_session *session, struct progress *p, struct base_err *err)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *source;
    cmd.table_id = repl_views_table_id;
    cmd.slices = model_slices_all;
    cmd.now_s = base_clock_wall_s(session->node->clock);
    BASE_TRY(nodei_read_stored(session, &cmd, true, &source, err));
    const int rc = repl_view_progress_read(source, cmd.now_s, take_progress, p, err);
    source->ops->close(source);
    return rc;
}

/* Builds one page of the view from the base rows in the token range (`after`, `upto`], continuing
 * where `scan` stopped. Writes the view's rows and the build progress as one group. */
static int build_page(struct node_session *session, const struct model_schema *schema,
                      const struct model_table *view, struct model_view_scan *scan,
                      struct progress *p, int64_t after, int64_t upto, struct base_err *err)
{
    struct node *node = session->node;
    struct base_buf group;
    struct model_source *source;
    struct model_read cmd = MODEL_READ_INIT;
    bool end = false;

    base_buf_init(&group, GROUP_MAX);
    cmd.table_id = view->view->table_id;
    struct model_view_writer w = {.table = model_schema_table_by_id(schema, cmd.table_id),
                                  .only = view,
                                  .now_s = base_clock_wall_s(node->clock),
                                  .out = &group};

    int rc = model_view_scan_prepare_read(scan, after, upto, &cmd);
    if (rc == BASE_OK)
        rc = nodei_read_stored(session, &cmd, true, &source, err);
    if (rc == BASE_OK) {
        rc = model_view_scan_rows(scan, &w, source, PAGE_BYTES, &end, err);
        source->ops->close(source);
    }

    int64_t until = end || rc != BASE_OK ? upto : model_token_get(scan->pkey.data) - 1;
    if (rc == BASE_OK && until > after)
        rc = repl_view_progress_add(&p->found, after, until);
    p->found.done = end;
    p->found.rows = scan->rows;

    if (rc == BASE_OK)
        rc = repl_view_progress_put(&group, view->id, &p->found,
                                    node_table_timestamp(node, repl_views_table_id));
    if (rc == BASE_OK)
        rc = nodei_store_write(session, base_buf_view(&group), w.count + 1, true, err);
    base_buf_fini(&group);
    return rc;
}

/* Records that the view is built without adding any more rows to it. */
static int mark_view_built(struct node_session *session, const struct model_table *view,
                           struct progress *p, struct base_err *err)
{
    struct base_buf group;
    base_buf_init(&group, GROUP_MAX);
    p->found.done = true;
    int rc = repl_view_progress_add(&p->found, full_token_range[0], full_token_range[1]);
    if (rc == BASE_OK)
        rc = repl_view_progress_put(&group, view->id, &p->found,
                                    node_table_timestamp(session->node, repl_views_table_id));
    if (rc == BASE_OK)
        rc = nodei_store_write(session, base_buf_view(&group), 1, true, err);
    base_buf_fini(&group);
    return rc;
}

/* Waits for the writes that began before `schema` was published, which do not update its views. */
static void wait_for_earlier_writes(struct node *node, const struct model_schema *schema)
{
    nodei_wait_for_sessions(node, schema->epoch);
    pthread_mutex_lock(&node->views_mutex);
    pthread_mutex_unlock(&node->views_mutex);
}

/* Builds the part of the view that is not recorded as built. */
static int build_remaining(struct node_session *session, const struct model_schema *schema,
                           const struct model_table *view, struct progress *p, struct base_err *err)
{
    BASE_ASSERT_LOCKED(&session->node->build_mutex);

    struct model_view_scan scan = {0};
    int64_t after, upto;
    BASE_TRY(read_progress(session, p, err));
    if (!repl_view_progress_find_unbuilt(&p->found, full_token_range, 1, &after, &upto))
        return BASE_OK;

    wait_for_earlier_writes(session->node, schema);
    BASE_TRY(nodei_await_prepared(session->node, true, err));
    p->found.done = false;
    session->backend.write_epoch = schema->epoch;
    int rc = BASE_OK;
    while (rc == BASE_OK && !p->found.done)
        rc = build_page(session, schema, view, &scan, p, after, upto, err);

    /* The base table was truncated during the build. No old rows remain to be copied, and every
     * later write updates the view itself, so the view is complete. */
    if (rc == BASE_E_STALE) {
        base_err_clear(err);
        rc = mark_view_built(session, view, p, err);
    }
    model_view_scan_fini(&scan);
    return rc;
}

/* Builds the rest of the view unless its recorded progress shows that it is complete. Takes
 * build_mutex only for an incomplete view, so that a build delays no reads of other views. */
static int build_if_incomplete(struct node_session *session, const struct model_schema *schema,
                               const struct model_table *view, struct base_err *err)
{
    struct node *node = session->node;
    struct progress p = {.view_id = view->id};
    int64_t after, upto;

    int rc = read_progress(session, &p, err);
    if (rc == BASE_OK &&
        repl_view_progress_find_unbuilt(&p.found, full_token_range, 1, &after, &upto)) {
        pthread_mutex_lock(&node->build_mutex);
        atomic_fetch_add(&node->view_builds, 1);
        rc = node->is_secondary
                 ? base_err_set(err, BASE_E_UNAVAILABLE,
                                "a read-only process cannot build the view; retry after a process "
                                "with write permission has opened the store")
                 : build_remaining(session, schema, view, &p, err);
        atomic_fetch_add(&node->view_builds, 1);
        pthread_mutex_unlock(&node->build_mutex);
    }

    repl_view_progress_fini(&p.found);
    return rc;
}

int nodei_build_view(struct node *node, struct base_uuid view_id, struct base_err *err)
{
    struct model_schema *schema = node_schema(node);
    const struct model_table *view = model_schema_table_by_id(schema, view_id);
    struct node_session *session = NULL;
    int rc = view ? node_session_internal_new(node, &session, err) : BASE_OK;
    if (session)
        rc = build_if_incomplete(session, schema, view, err);
    if (rc != BASE_OK)
        base_err_wrap(err, rc,
                      "materialized view %.*s.%.*s exists but is not completely built; reads of it "
                      "resume the build and fail while the cause lasts",
                      BASE_SLICE_ARG(view->keyspace), BASE_SLICE_ARG(view->name));
    node_session_internal_free(session);
    model_schema_release(schema);
    return rc;
}
