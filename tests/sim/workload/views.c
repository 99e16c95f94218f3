/* Materialized views: after healing and repair, each view shows exactly the rows of its base table.
 * The writes and the comparison are those of tests/lib/view_lib.h.
 *
 * docs/design/views.md lists two cases in which a view may differ, and the workload avoids both. A
 * run has either TTLs or equal timestamps, never both. And where a write that no quorum
 * acknowledged can be lost with a replica, the client repeats that write before the comparison. */
#include "base/clock.h"
#include "base/consistency.h"
#include "replication/replication.h"
#include "tests/lib/view_lib.h"
#include "tests/sim/workload/workload.h"

enum { PARTITIONS = 4 };
#define TIMESTAMP_WINDOW 40 /* Writes are out of order by up to this many timestamps. */
#define BUILD_TIMEOUT_NS (600 * CLUSTER_S)
#define AFTER_ALL_TTLS_S 1000000

struct sent_write {
    struct sent_write *next;
    const struct cm_op *op;
    struct base_slice mutation;
};

struct state {
    struct base_arena arena;
    struct sent_write *writes;
    int64_t write_count;
};

static void set_up(struct wl_run *run)
{
    struct state *state = run->state;
    base_arena_init(&state->arena);
    vl = (struct view_lib){.rng = rng_seeded(rng_u64(&run->w->rng)),
                           .partitions = PARTITIONS,
                           .no_ttl = rng_one_in(&run->w->rng, 2)};
}

static void tear_down(struct wl_run *run)
{
    struct state *state = run->state;
    base_arena_fini(&state->arena);
}

static void ignore_outcome(struct wl_client *client, enum cm_outcome outcome)
{
    (void)client;
    (void)outcome;
}

static void ignore_row(struct wl_client *client, struct base_slice row)
{
    (void)client;
    (void)row;
}

static void start_write(struct wl_client *client)
{
    struct state *state = client->run->state;
    struct cl_client *base = client->base;
    const int64_t number = state->write_count++;
    const int64_t ts = 1 + number / 2 + (int64_t)rng_below(&vl.rng, TIMESTAMP_WINDOW);
    /* With TTLs, the low digits make the timestamp unique. */
    vl.ts_base = vl.no_ttl ? ts : ts * 1000 + number % 1000;
    vl.ts_max = 1;
    vl.table = model_schema_table_by_id(base->schema, client->run->tables[0].id);
    vl.now_s = base_clock_wall_s(&base->node->clock.base);
    while (base->bytes.len == 0)
        vl_draw_write(&base->bytes);
    struct sent_write *sent = cluster_must(base_arena_zalloc(&state->arena, sizeof *sent));
    CL_OK(base_arena_copy(&state->arena, base_buf_view(&base->bytes), &sent->mutation));
    base->write.spec.mutation_count = 1;
    wl_start_write(client, cl_pick_consistency(base, true), ignore_outcome);
    sent->op = base->op;
    sent->next = state->writes;
    state->writes = sent;
}

/* Reads of the base table are there for their read repairs, which must reach the views. */
static void start_request(struct wl_client *client)
{
    struct rng *rng = &client->run->w->rng;
    if (rng_chance(rng, 85)) {
        start_write(client);
        return;
    }
    const int k = (int)rng_below(rng, PARTITIONS), c = (int)rng_below(rng, 3);
    wl_start_read(client, 0, k, c, cl_pick_consistency(client->base, false), ignore_row);
}

static void repeat_write(struct wl_client *client, void *ctx)
{
    const struct sent_write *sent = ctx;
    CL_OK(base_buf_put_slice(&client->base->bytes, sent->mutation));
    client->base->write.spec.mutation_count = 1;
    wl_start_write(client, BASE_CL_ALL, ignore_outcome);
}

static void check(struct wl_run *run)
{
    const struct state *state = run->state;
    if (!wl_may_lose_minority_writes(run))
        return;
    for (struct sent_write *sent = state->writes; sent; sent = sent->next)
        if (sent->op->outcome == CM_UNKNOWN ||
            (sent->op->outcome == CM_ACKED && !sent->op->strength.majority))
            wl_run_request(run, repeat_write, sent);
}

/* The views of any workload. */

static void count_built_view(void *ctx, struct base_uuid view_id,
                             const struct repl_view_progress *progress)
{
    (void)view_id;
    *(size_t *)ctx += progress->done;
}

static bool are_views_built(struct cluster_world *w, void *ctx)
{
    const struct cl_load *load = ctx;
    for (size_t i = 0; i < w->options.nodes; i++) {
        size_t built = 0;
        if (w->nodes[i].outside)
            continue;
        repl_views_each(w->nodes[i].repl, count_built_view, &built);
        if (built < load->log.schema->view_count)
            return false;
    }
    return true;
}

void wl_await_view_builds(struct wl_mix *mix)
{
    if (!cluster_run_until(mix->load->w, are_views_built, mix->load, BUILD_TIMEOUT_NS))
        cluster_fail(mix->load->w, "a materialized view was not built after healing");
}

/* Merges all members' rows of `table`, which is `view` or its base table, and formats them as rows
 * of the view. */
static void read_lines(struct cluster_world *w, const struct model_table *table,
                       const struct model_table *view, int64_t now_s, struct vl_lines *out)
{
    struct model_source **sources = cluster_must(calloc(w->options.nodes, sizeof *sources));
    const struct model_merge_options live_only = {
        .purge = {.now_s = now_s, .purgeable_ts = INT64_MAX, .live_only = true}};
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *merged;
    struct base_err err;
    size_t count = 0;
    cmd.table_id = table->id;
    cmd.slices = model_slices_all;
    cmd.now_s = now_s;
    for (size_t i = 0; i < w->options.nodes; i++)
        if (!w->nodes[i].outside)
            CL_OK(cluster_store_read(&w->nodes[i], &cmd, &sources[count++], &err));
    CL_OK(model_merge_open(sources, count, &live_only, &merged, &err));
    vl_read_lines(merged, &cmd, table, view, out);
    free(sources);
}

void wl_compare_views(struct wl_run *run)
{
    static struct vl_lines expected, found;
    const int64_t now_s = base_clock_wall_s(&run->w->nodes[0].clock.base) + AFTER_ALL_TTLS_S;
    for (size_t i = 0; i < run->table_count; i++) {
        const struct model_table *table =
            model_schema_table_by_id(run->load->log.schema, run->tables[i].id);
        for (size_t v = 0; table && v < table->view_count; v++) {
            const struct model_table *view = table->views[v];
            read_lines(run->w, table, view, now_s, &expected);
            read_lines(run->w, view, view, now_s, &found);
            if (!vl_equal(run->workload->name, view, &expected, &found))
                cluster_fail(run->w, "view %.*s differs from its base table",
                             BASE_SLICE_ARG(view->name));
        }
    }
}

const struct wl_workload wl_views = {
    .name = "views",
    .tables =
        {
            {.name = "items", .definition = VL_CREATE_TABLE("items"), .indexes = {"(d)"}},
            {.name = "by_a", .definition = VL_CREATE_VIEW_BY_A("items"), .is_view = true},
            {.name = "by_b", .definition = VL_CREATE_VIEW_BY_B("items"), .is_view = true},
            {.name = "by_c", .definition = VL_CREATE_VIEW_BY_C("items"), .is_view = true},
        },
    .state_size = sizeof(struct state),
    .set_up = set_up,
    .start_request = start_request,
    .check = check,
    .tear_down = tear_down,
};
