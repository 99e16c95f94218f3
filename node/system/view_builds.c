/* system.built_views and system.view_builds_in_progress, which list the materialized views that
 * this node has built or is building. */
#include <inttypes.h>

#include "model/schema/schema.h"
#include "node/system/system.h"
#include "replication/replication.h"

static void put_name(struct nodei_fill *fill, const struct model_table *view)
{
    nodei_fill_put(fill, "keyspace_name", view->keyspace);
    nodei_fill_put(fill, "view_name", view->name);
}

static void put_built(void *ctx, struct base_uuid view_id, const struct repl_view_progress *p)
{
    struct nodei_fill *fill = ctx;
    const struct model_table *view = model_schema_table_by_id(fill->schema, view_id);
    if (!view || !p->done)
        return;
    put_name(fill, view);
    nodei_fill_bool(fill, "status_replicated", true);
    nodei_fill_finish_row(fill);
}

/* A standalone node builds a view before its CREATE statement returns, so all its views are
 * built. */
static void fill_built(struct nodei_fill *fill)
{
    static const struct repl_view_progress done = {.done = true};
    if (fill->repl)
        repl_views_each(fill->repl, put_built, fill);
    for (size_t i = 0; !fill->repl && i < fill->schema->table_count; i++)
        if (fill->schema->tables_by_id[i]->view)
            put_built(fill, fill->schema->tables_by_id[i]->id, &done);
}

/* Adds one row that covers all ranges of an unfinished build. Ranges are built in token order. */
static void put_in_progress(void *ctx, struct base_uuid view_id, const struct repl_view_progress *p)
{
    struct nodei_fill *fill = ctx;
    const struct model_table *view = model_schema_table_by_id(fill->schema, view_id);
    if (!view || p->done)
        return;
    put_name(fill, view);
    nodei_fill_printf(fill, "start_token", "%" PRId64, INT64_MIN);
    nodei_fill_printf(fill, "end_token", "%" PRId64, INT64_MAX);
    nodei_fill_count(fill, "keys_built", p->rows);
    if (p->count)
        nodei_fill_printf(fill, "last_token", "%" PRId64, p->bounds[2 * p->count - 1]);
    nodei_fill_finish_row(fill);
}

static void fill_in_progress(struct nodei_fill *fill)
{
    if (fill->repl)
        repl_views_each(fill->repl, put_in_progress, fill);
}

const struct nodei_system_table nodei_view_build_tables[] = {
    {"system", "built_views",
     "keyspace_name text, view_name text, status_replicated boolean, PRIMARY KEY (keyspace_name, "
     "view_name)",
     "built views", .fill = fill_built},
    {"system", "view_builds_in_progress",
     "keyspace_name text, view_name text, start_token text, end_token text, keys_built bigint, "
     "last_token text, PRIMARY KEY (keyspace_name, view_name, start_token, end_token)",
     "views builds current progress", .fill = fill_in_progress},
    {0},
};
