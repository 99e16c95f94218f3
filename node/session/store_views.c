/* Materialized views of a node that is alone: a write and what it changes in views are one group of
 * the log; a view that is new is built before the statement that makes it returns, or, after a
 * crash, when the directory is opened.
 *
 * Writes to tables with views come one after another (node->views_mutex): each finds the rows as
 * the one before it left them. */
#include "base/row/mutation.h"
#include "base/type/key.h"
#include "base/view/view.h"
#include "lsm/lsm.h"
#include "node/client.h"
#include "node/core/core.h"
#include "node/session/session.h"
#include "replication/replication.h"

#define UPDATES_MAX (256u << 20) /* what a transaction may change in views */
#define PAGE_BYTES (1u << 20)

/* A source of what the store has, with tombstones. */
static int open_source(struct node_session *session, const struct base_read *cmd,
                       struct base_source **out, struct base_err *err)
{
    *out = NULL;
    nodei_enter(session);
    struct lsm_table *table = lsm_table_find(session->node->store, cmd->table_id);
    int rc = table ? lsm_read(table, cmd, true, NULL, 0, NULL, out, err)
                   : base_err_set(err, BASE_E_NOTFOUND, "there is no such table here");
    nodei_leave(session);
    return rc;
}

static int add_updates(struct node_session *session, const struct base_view_partition *partition,
                       struct base_arena *arena, struct base_view_writer *w, struct base_err *err)
{
    struct base_read cmd = BASE_READ_INIT;
    struct base_source *before;
    w->table = partition->table;
    int rc = base_view_prepare_read(arena, partition, &cmd);
    if (rc != BASE_OK)
        return base_err_set(err, rc, "materialized views: %s", base_err_words(rc));
    rc = open_source(session, &cmd, &before, err);
    if (rc == BASE_OK) {
        rc = base_view_update(w, base_buf_view(&partition->mutations), before, err);
        before->ops->close(before);
    }
    return rc;
}

int nodei_write_with_views(struct node_session *session, const struct base_write *what,
                           bool durable, struct base_err *err)
{
    struct node *node = session->node;
    struct base_arena arena;
    struct base_buf group;
    struct base_view_partition *partition;
    struct base_view_writer w = {.now_s = base_clock_wall_s(node->clock), .out = &group};
    base_arena_init(&arena);
    base_buf_init(&group, UPDATES_MAX);
    pthread_mutex_lock(&node->views_mutex);
    struct base_schema *schema = node_schema(node);
    int rc = base_buf_put_slice(&group, what->mutations);
    if (rc == BASE_OK)
        rc = base_view_partitions(schema, what->mutations, &arena, &partition);
    if (rc != BASE_OK)
        (void)base_err_set(err, rc, "materialized views: %s", base_err_words(rc));
    for (; rc == BASE_OK && partition; partition = partition->next)
        rc = add_updates(session, partition, &arena, &w, err);
    if (rc == BASE_OK)
        rc = nodei_store_write(session, base_buf_view(&group), what->mutation_count + w.count,
                               durable, err);
    base_schema_release(schema);
    pthread_mutex_unlock(&node->views_mutex);
    base_buf_fini(&group);
    base_arena_fini(&arena);
    return rc;
}

/* Building. */

/* All tokens: who is alone has them. */
static const int64_t everything[2] = {INT64_MIN, INT64_MAX};

struct progress {
    struct base_uuid view_id;
    struct repl_view_progress found;
};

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
    struct base_read cmd = BASE_READ_INIT;
    struct base_source *source;
    cmd.table_id = repl_views_table_id;
    cmd.slices = base_slices_all;
    cmd.now_s = base_clock_wall_s(session->node->clock);
    int rc = open_source(session, &cmd, &source, err);
    if (rc == BASE_OK) {
        rc = repl_view_progress_read(source, cmd.now_s, take_progress, p, err);
        source->ops->close(source);
    }
    return rc;
}

/* Rows of the view, and how far we are with them: one group. */
static int build_page(struct node_session *session, const struct base_schema *schema,
                      const struct base_table *view, struct base_view_scan *scan,
                      struct progress *p, int64_t after, int64_t upto, struct base_err *err)
{
    struct node *node = session->node;
    struct base_buf group;
    struct base_source *source;
    struct base_read cmd = BASE_READ_INIT;
    bool end = false;
    base_buf_init(&group, UPDATES_MAX);
    cmd.table_id = view->view->table_id;
    struct base_view_writer w = {.table = base_schema_table_by_id(schema, cmd.table_id),
                                 .only = view,
                                 .now_s = base_clock_wall_s(node->clock),
                                 .out = &group};
    int rc = base_view_scan_next(scan, after, upto, &cmd);
    if (rc == BASE_OK)
        rc = open_source(session, &cmd, &source, err);
    if (rc == BASE_OK) {
        rc = base_view_scan_rows(scan, &w, source, PAGE_BYTES, &end, err);
        source->ops->close(source);
    }
    int64_t until = end || rc != BASE_OK ? upto : base_token_get(scan->pkey.data) - 1;
    if (rc == BASE_OK && until > after)
        rc = repl_view_progress_add(&p->found, after, until);
    p->found.done = end;
    p->found.rows = scan->rows;
    if (rc == BASE_OK)
        rc = repl_view_progress_put(&group, view->id, &p->found, node_timestamp(node));
    if (rc == BASE_OK)
        rc = nodei_store_write(session, base_buf_view(&group), w.count + 1, true, err);
    base_buf_fini(&group);
    return rc;
}

/* Records that the view is built without adding any more rows to it. */
static int finish_empty(struct node_session *session, const struct base_table *view,
                        struct progress *p, struct base_err *err)
{
    struct base_buf group;
    base_buf_init(&group, UPDATES_MAX);
    p->found.done = true;
    int rc = repl_view_progress_add(&p->found, everything[0], everything[1]);
    if (rc == BASE_OK)
        rc = repl_view_progress_put(&group, view->id, &p->found, node_timestamp(session->node));
    if (rc == BASE_OK)
        rc = nodei_store_write(session, base_buf_view(&group), 1, true, err);
    base_buf_fini(&group);
    return rc;
}

static int build(struct node_session *session, const struct base_schema *schema,
                 const struct base_table *view, struct base_err *err)
{
    struct progress p = {.view_id = view->id};
    struct base_view_scan scan = {0};
    int64_t after, upto;
    int rc = read_progress(session, &p, err);
    bool more = rc == BASE_OK && repl_view_progress_next(&p.found, everything, 1, &after, &upto);
    p.found.done = false;
    session->write_epoch = schema->epoch;
    while (rc == BASE_OK && more && !p.found.done)
        rc = build_page(session, schema, view, &scan, &p, after, upto, err);
    if (rc == BASE_E_STALE) { /* the rest was truncated, and later writes maintain the view */
        base_err_clear(err);
        rc = finish_empty(session, view, &p, err);
    }
    base_view_scan_fini(&scan);
    repl_view_progress_fini(&p.found);
    return rc == BASE_OK
               ? rc
               : base_err_wrap(err, rc, "build materialized view %.*s.%.*s",
                               BASE_SLICE_ARG(view->keyspace), BASE_SLICE_ARG(view->name));
}

int nodei_build_views(struct node *node, struct base_err *err)
{
    struct base_schema *schema = node_schema(node);
    struct node_session *session = NULL;
    int rc = schema->view_count ? nodei_session_internal(node, &session, err) : BASE_OK;
    for (size_t i = 0; session && rc == BASE_OK && i < schema->table_count; i++)
        if (schema->tables_by_id[i]->view)
            rc = build(session, schema, schema->tables_by_id[i], err);
    nodei_session_internal_free(session);
    base_schema_release(schema);
    return rc;
}
