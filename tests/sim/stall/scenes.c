/* The course of a stall scenario. Its steps run in the main program, one after another, while the
 * bystanders run in events. The faults strike the last member and the last client. */
#include <inttypes.h>

#include "base/consistency.h"
#include "lsm/cdc/changes.h"
#include "ring/members.h"
#include "tests/sim/cluster_wire.h"
#include "tests/sim/stall/stall.h"

#define RETRY_NS (100 * CLUSTER_MS)
#define LATE_ALARM_NS (100 * CLUSTER_MS) /* by which the report of a timeout may be late */
#define NOTICE_NS (15 * CLUSTER_S) /* within which the failure detector must notice a change */
#define HINTS_MAX_NS (40 * CLUSTER_S)
#define MOVE_MAX_NS (300 * CLUSTER_S)

enum { REFUSED_WRITES = 24, MISSED_WRITES = 8, LOAD_PARTITIONS = 64, BACKLOG_WRITES = 200 };

static struct cluster_node *get_victim(struct st_run *run)
{
    return &run->w.nodes[run->w.options.nodes - 1];
}

static void start_node(struct cluster_node *node)
{
    struct base_err err;
    node->outside = false;
    if (!cluster_node_start(node, &err))
        cluster_fail(node->world, "%s does not start: %s", node->address, err.text);
}

/* Writes. */

/* Returns a healthy member or the first client. The last client coordinates only to be killed. */
static struct cluster_node *draw_coordinator(struct st_run *run)
{
    struct cluster_node *node;
    do
        node = &run->w.nodes[rng_below(&run->rng, run->w.node_count - 1)];
    while (!st_is_healthy(node));
    return node;
}

static struct st_partition *add_partition(struct st_run *run, enum st_table table, unsigned rows,
                                          size_t body_bytes)
{
    BASE_ASSERT(run->partition_count < ST_PARTITIONS_MAX);
    struct st_partition *p = &run->partitions[run->partition_count++];
    *p = (struct st_partition){
        .table = table, .key = (int)run->partition_count, .rows = rows, .body_bytes = body_bytes};
    return p;
}

/* Returns a request that gives all rows of the partition a new state. */
static struct st_request prepare_write(struct st_run *run, enum st_kind kind,
                                       struct st_partition *p)
{
    return (struct st_request){.run = run,
                               .node = draw_coordinator(run),
                               .kind = kind,
                               .partition = p,
                               .rows = p->rows,
                               .state = ++run->last_state,
                               .has_bodies = true,
                               .consistency = BASE_CL_QUORUM};
}

/* Returns an upper bound on the view updates of a write: a row and a deletion for each row. */
static uint64_t get_view_bytes(const struct st_request *r)
{
    const unsigned rows = r->rows + (r->kind == ST_BATCH);
    return r->partition->table != ST_VIEWED
               ? 0
               : st_get_rows_bytes(rows, r->partition->body_bytes) + st_get_rows_bytes(3 * rows, 0);
}

/* Returns the bytes that each replica needs for a write. */
static uint64_t get_needed_bytes(const struct st_request *r)
{
    const unsigned rows = r->rows + (r->kind == ST_BATCH);
    return st_get_rows_bytes(rows, r->has_bodies ? r->partition->body_bytes : 0) +
           get_view_bytes(r);
}

/* Returns whether a write may cross a limit. The cluster may then refuse it, or apply it anyway. */
static bool may_be_refused(const struct st_request *r)
{
    const struct repl_config *config = &r->run->w.options.config;
    return (r->kind == ST_BATCH && get_needed_bytes(r) > config->batch_size_max) ||
           (r->partition->table == ST_FED && r->run->is_feed_full);
}

static bool has_ended(struct cluster_world *w, void *request)
{
    (void)w;
    return !((struct st_request *)request)->is_pending;
}

/* Runs a request until it ends or the deadline passes. It is repeated if it asks for that, and a
 * read after any error. */
static void run_request(struct st_request *r, uint64_t deadline_ns)
{
    struct cluster_world *w = &r->run->w;
    for (;;) {
        st_start(r);
        if (!cluster_run_until(w, has_ended, r, deadline_ns - w->now_ns) ||
            r->outcome.rc == BASE_OK || (r->kind < ST_READ && !st_asks_for_retry(&r->outcome)) ||
            w->now_ns + RETRY_NS >= deadline_ns)
            return;
        cluster_run(w, RETRY_NS);
    }
}

static void count_write(const struct st_request *r)
{
    struct st_run *run = r->run;
    const uint64_t bytes = get_needed_bytes(r);
    run->written_bytes += bytes;
    if (bytes > run->largest_write_bytes)
        run->largest_write_bytes = bytes;
}

/* Runs a write, which must succeed within its bound unless it may be refused. It must then end
 * within that bound. Returns true if it has succeeded. */
static bool write_rows(struct st_request *r)
{
    struct cluster_world *w = &r->run->w;
    const uint64_t began_ns = w->now_ns;
    const uint64_t bound_ns = st_get_bound_ns(r->node, r->kind, get_needed_bytes(r)) +
                              (may_be_refused(r) ? LATE_ALARM_NS : 0);
    count_write(r);
    run_request(r, began_ns + bound_ns);
    if (r->is_pending || (r->outcome.rc != BASE_OK && !may_be_refused(r)))
        cluster_fail(w, "a write must %s within %" PRIu64 " ms, but after %" PRIu64 " ms: %s",
                     may_be_refused(r) ? "end" : "succeed", bound_ns / CLUSTER_MS,
                     (w->now_ns - began_ns) / CLUSTER_MS, st_describe(r));
    return r->outcome.rc == BASE_OK;
}

/* Runs a write of all rows, and records which states the partition may have afterwards. */
static bool write_partition(struct st_request *r)
{
    const bool is_acknowledged = write_rows(r);
    if (is_acknowledged)
        r->partition->acknowledged = r->state;
    if (is_acknowledged || base_err_outcome(r->outcome.rc) == BASE_OUTCOME_MAYBE)
        r->partition->attempted = r->state;
    return is_acknowledged;
}

/* Writes the partition in pieces that cross no limit. */
static void load_partition(struct st_run *run, struct st_partition *p)
{
    struct st_request r = prepare_write(run, ST_WRITE, p);
    const size_t limit = run->w.options.config.view_updates_size_max;
    const unsigned step =
        (unsigned)((limit < 128 << 10 ? limit : 128 << 10) / st_get_rows_bytes(2, p->body_bytes));
    for (; r.first_row < p->rows; r.first_row += r.rows) {
        r.rows = p->rows - r.first_row < step ? p->rows - r.first_row : step;
        if (!write_rows(&r))
            cluster_fail(&run->w, "a small write is refused: %s", st_describe(&r));
    }
    p->acknowledged = p->attempted = r.state;
}

/* Starts a write on the last client, and kills the client while the write is probably in flight. */
static void kill_client_during(struct st_request *r, unsigned death_pct)
{
    struct cluster_world *w = &r->run->w;
    r->node = &w->nodes[w->node_count - 1];
    r->partition->attempted = r->state;
    r->run->has_lost_client = true;
    count_write(r);
    st_start(r);

    const uint64_t transfer_ns = st_get_transfer_ns(r->node, get_needed_bytes(r));
    cluster_run(w, (transfer_ns + 4 * (w->options.delay_max_ns + w->options.dc_delay_ns)) *
                       death_pct / 100);
    cluster_node_kill(r->node, false);
}

/* Checks that the write has been decided by `decided_ns`. A read and a scan must then succeed and
 * return a possible state. Only a plain write or a batch that has failed may be visible in part. */
static void check_readable(const struct st_request *write, uint64_t decided_ns)
{
    struct st_run *run = write->run;
    struct st_partition *p = write->partition;
    char cause[ST_TEXT_SIZE];
    snprintf(cause, sizeof cause, "%s", st_describe(write));

    for (enum st_kind kind = ST_READ; kind <= ST_SCAN; kind++) {
        struct st_request r = {.run = run,
                               .node = draw_coordinator(run),
                               .kind = kind,
                               .partition = p,
                               .consistency = BASE_CL_QUORUM};
        const uint64_t began_ns = run->w.now_ns;
        const unsigned rows = kind == ST_SCAN ? 2 * (unsigned)run->partition_count : 2;
        run_request(&r, (decided_ns > began_ns ? decided_ns : began_ns) +
                            st_get_bound_ns(r.node, kind, st_get_rows_bytes(rows, 4000)));
        if (r.is_pending || r.outcome.rc != BASE_OK)
            cluster_fail(&run->w, "a partition is unreadable for %" PRIu64 " ms: %s, after %s",
                         (run->w.now_ns - began_ns) / CLUSTER_MS, st_describe(&r), cause);

        for (size_t i = 0; i < BASE_COUNT(r.found); i++)
            if (r.found[i] < p->acknowledged || r.found[i] > p->attempted ||
                (write->kind <= ST_LWT && r.found[i] != r.found[0]))
                cluster_fail(
                    &run->w, "%s finds the states %d and %d, but expects %d or %d, after %s",
                    st_describe(&r), r.found[0], r.found[1], p->acknowledged, p->attempted, cause);
    }
}

/* Runs one planned write, and checks that its partition can afterwards be read and written. */
static void follow_plan(struct st_run *run, const struct st_plan *plan)
{
    struct cluster_world *w = &run->w;
    struct st_partition *p = add_partition(run, plan->table, plan->rows, plan->body_bytes);
    if (plan->is_update)
        load_partition(run, p);

    struct st_request r = prepare_write(run, plan->kind, p);
    r.has_bodies = !plan->is_update;
    uint64_t began_ns = w->now_ns, recovery_ns = 0;
    if (plan->kills_client && !run->has_lost_client) {
        kill_client_during(&r, plan->death_pct);
        began_ns = w->now_ns;
        recovery_ns = w->options.dc_delay_ns > 50 * CLUSTER_MS ? 8 * 2 * w->options.dc_delay_ns : 0;
    } else {
        write_partition(&r);
    }
    const uint64_t bytes = get_needed_bytes(&r);
    check_readable(&r, began_ns + st_get_bound_ns(r.node, r.kind, bytes));

    /* The next write usually has the links to itself. Its row is one that no check looks at. On a
     * long link, the replicas first get the round trips for completing a dead client's commit. */
    if (recovery_ns)
        cluster_run(w, recovery_ns);
    cluster_run(w, plan->is_followed_soon ? rng_below(&run->rng, 200 * CLUSTER_MS)
                                          : 3 * st_get_transfer_ns(r.node, bytes));
    r = prepare_write(run, ST_COMMIT, p);
    r.first_row = p->rows;
    r.rows = 1;
    write_rows(&r);
    st_check_growth(run);
}

/* Faults. */

static void kill_victim(struct st_run *run)
{
    cluster_node_kill(get_victim(run), rng_one_in(&run->rng, 2));
    run->excused_until_ns = run->w.now_ns + NOTICE_NS;
    cluster_run(&run->w, NOTICE_NS);
}

/* Lets a member miss some writes to ST_PLAIN, whose hints must arrive soon after its return. */
static void have_outage(struct st_run *run)
{
    kill_victim(run);
    for (int i = 0; i < MISSED_WRITES; i++)
        load_partition(run, add_partition(run, ST_PLAIN, 2, 100));
    start_node(get_victim(run));
    st_await_hints(run, get_victim(run), ST_PLAIN, HINTS_MAX_NS);
    cluster_run(&run->w, NOTICE_NS);
}

static int note_log(void *ctx, const struct lsm_change_log *log)
{
    struct lsm_changes_at *at = ctx;
    at->log_id = log->id;
    at->position = log->end;
    return BASE_OK;
}

static int skip_change(void *ctx, const struct lsm_change *change)
{
    (void)ctx, (void)change;
    return BASE_OK;
}

/* Reads and releases all changes on every running member, as a consumer does. */
static void consume_feed(struct st_run *run)
{
    for (size_t i = 0; i < run->w.options.nodes; i++) {
        struct cluster_node *node = &run->w.nodes[i];
        struct lsm_changes_at at = {.table_id = st_get_table(run, ST_FED)->id};
        struct base_err err;
        if (!cluster_node_is_up(node))
            continue;

        cluster_node_sync_clock(node);
        CL_OK(lsm_changes_list_logs(node->store, at.table_id, note_log, &at, &err));
        CL_OK(lsm_changes_read(node->store, &at, 1, skip_change, NULL, &err));
        CL_OK(lsm_changes_trim(node->store, &at, 0, &err));
        cluster_work_post(node);
    }
}

/* Writes through one member until the feed has refused many writes. */
static void fill_feed(struct st_run *run)
{
    const size_t body_bytes = run->w.options.changes_size_max / 32;
    consume_feed(run); /* A feed that nobody has ever read does not block writes. */
    run->is_feed_full = true;

    for (int refused = 0, count = 0; refused < REFUSED_WRITES; count++) {
        struct st_request r =
            prepare_write(run, ST_WRITE, add_partition(run, ST_FED, 2, body_bytes));
        r.node = &run->w.nodes[0];
        refused += !write_partition(&r);
        if (count > 4 * REFUSED_WRITES + 32 * (int)run->w.options.nodes / 3)
            cluster_fail(&run->w, "the feed never refuses a write");
    }
}

/* Consumes the feed for long enough that all hints have been offered again several times. */
static void free_feed(struct st_run *run)
{
    for (int i = 0; i < 600; i++) {
        consume_feed(run);
        cluster_run(&run->w, CLUSTER_S);
    }
    run->is_feed_full = false;
}

static void slow_down_compaction(struct st_run *run, uint64_t bytes_s)
{
    for (size_t i = 0; i < run->w.options.nodes; i++)
        if (cluster_node_is_up(&run->w.nodes[i]))
            lsm_set_compaction_rate(run->w.nodes[i].store, bytes_s);
}

static bool never_wait(void *ctx, double fraction)
{
    (void)ctx, (void)fraction;
    return false;
}

/* Flushes ST_PLAIN on all members, without waiting. */
static void start_flushes(struct st_run *run)
{
    for (size_t i = 0; i < run->w.options.nodes; i++) {
        struct cluster_node *node = &run->w.nodes[i];
        if (!cluster_node_is_up(node))
            continue;

        cluster_node_sync_clock(node);
        (void)!lsm_flush(node->store, lsm_table_find(node->store, st_get_table(run, ST_PLAIN)->id),
                         &(struct lsm_wait){never_wait, NULL}, NULL);
        cluster_work_post(node);
    }
}

/* Returns whether the joining node has taken over a range, so that a member no longer has it. */
static bool has_taken_range(struct cluster_world *w, void *unused)
{
    const struct ring_placement *placement = repl_placement(w->nodes[0].repl, BASE_SLICE_LIT("ks"));
    const int joining = ring_member_find(placement->state, w->nodes[w->options.nodes - 1].host_id);
    (void)unused;
    for (size_t i = 0; joining >= 0 && i < placement->range_count; i++)
        if (ring_set_has(&placement->ranges[i].read, joining) &&
            placement->ranges[i].write.count == placement->ranges[i].read.count)
            return true;
    return false;
}

static bool is_victim_removed(struct cluster_world *w, void *unused)
{
    (void)unused;
    for (size_t i = 0; i + 1 < w->options.nodes; i++) {
        const struct ring_state *ring = repl_ring(w->nodes[i].repl);
        if (ring->member_count == w->options.nodes || ring->moves_count)
            return false;
    }
    return true;
}

/* One member streams so slowly that the joining node dies with only the ranges of the others. The
 * members then remove it, and regain those ranges. */
static void lose_joining_node(struct st_run *run)
{
    struct cluster_world *w = &run->w;
    for (int i = 0; i < LOAD_PARTITIONS; i++) {
        const unsigned rows = (unsigned)(run->options.load_bytes / LOAD_PARTITIONS / 2000);
        load_partition(run, add_partition(run, ST_PLAIN, rows, 2000));
        if (i % (LOAD_PARTITIONS / 2) == LOAD_PARTITIONS / 2 - 1)
            start_flushes(run);
    }
    cluster_run(w, 5 * CLUSTER_S);
    slow_down_compaction(run, run->options.compaction_bytes_s);

    struct repl *slow = w->nodes[rng_below(&run->rng, w->options.nodes - 1)].repl;
    const uint64_t stream_bytes_s = repl_stream_rate(slow);
    repl_set_stream_rate(slow, 16 << 10);
    start_node(get_victim(run));
    if (!cluster_run_until(w, has_taken_range, NULL, MOVE_MAX_NS) ||
        repl_stage(get_victim(run)->repl) != REPL_JOINING)
        cluster_fail(w, "the joining node does not take over only some of its ranges");

    kill_victim(run);
    repl_set_stream_rate(slow, stream_bytes_s);
    if (!cluster_run_until(w, is_victim_removed, NULL, MOVE_MAX_NS))
        cluster_fail(w, "the members do not finish the removal of the dead joining node");
}

/* Frequent flushes and a low rate stand for a bulk load that outruns compaction. Its own writes may
 * be slowed down or refused, but not those of the bystanders. */
static void build_backlog(struct st_run *run)
{
    struct st_partition *p = add_partition(run, ST_PLAIN, 16, 2000);
    slow_down_compaction(run, run->options.compaction_bytes_s);

    for (int i = 0; i < BACKLOG_WRITES; i++) {
        struct st_request r = prepare_write(run, ST_WRITE, p);
        count_write(&r);
        run_request(&r, run->w.now_ns + 60 * CLUSTER_S);
        if (r.is_pending)
            cluster_fail(&run->w, "a write never ends: %s", st_describe(&r));
        start_flushes(run);
        cluster_run(&run->w, 20 * CLUSTER_MS);
    }
    slow_down_compaction(run, run->w.options.lsm.compaction_rate_bytes_s);
}

/* The run. */

static void create_schema(struct st_run *run)
{
    const unsigned dcs = run->w.options.dcs, rf = run->options.rf / dcs;
    char text[256];
    run->schema = cluster_must(model_schema_new());
    snprintf(text, sizeof text,
             "CREATE KEYSPACE ks WITH replication = "
             "{'class': 'NetworkTopologyStrategy', 'dc1': %u, 'dc%u': %u}",
             rf, dcs, rf);
    if (dcs == 1)
        strcpy(strrchr(text, ','), "}");
    cluster_world_apply_ddl(&run->w, &run->rng, &run->schema, text);

    for (enum st_table table = 0; table < ST_VIEW; table++) {
        snprintf(text, sizeof text,
                 "CREATE TABLE %s (k int, c int, state int, body blob, PRIMARY KEY (k, c))%s",
                 st_table_names[table], table == ST_FED ? " WITH cdc = true" : "");
        cluster_world_apply_ddl(&run->w, &run->rng, &run->schema, text);
    }
    cluster_world_apply_ddl(
        &run->w, &run->rng, &run->schema,
        "CREATE MATERIALIZED VIEW by_state AS SELECT * FROM viewed WHERE state IS NOT "
        "NULL AND k IS NOT NULL AND c IS NOT NULL PRIMARY KEY (state, k, c)");
}

static void on_fail(struct cluster_world *w)
{
    struct st_run *run = BASE_CONTAINER(w, struct st_run, w);
    st_print_nodes(run);
    fprintf(stderr, "repeat it: tests/sim/cluster_sim --seed %" PRIu64 " --scene %s\n",
            w->options.seed, scene_names[run->options.scene]);
}

static void start_cluster(struct st_run *run)
{
    struct cluster_world *w = &run->w;
    cluster_world_form(w);
    create_schema(run);
    for (size_t i = 0; i < w->node_count; i++)
        if (!w->nodes[i].outside)
            start_node(&w->nodes[i]);
    cluster_run(w, NOTICE_NS);
    if (!cluster_all_members_serve(w, NULL))
        cluster_fail(w, "the cluster does not begin to serve");
}

static void play(struct st_run *run)
{
    const struct st_options *o = &run->options;
    st_start_bystanders(run);
    if (o->fault == ST_DEAD_NODE)
        kill_victim(run);
    else if (o->fault == ST_FULL_DISK)
        get_victim(run)->is_disk_full = true;
    else if (o->fault == ST_DEAD_JOINING_NODE)
        lose_joining_node(run);

    if (o->fills_feed)
        fill_feed(run);
    if (o->has_outage)
        have_outage(run);
    if (o->has_backlog)
        build_backlog(run);
    if (o->flood_factor)
        st_flood(run);

    if (o->first.rows)
        follow_plan(run, &o->first);
    for (unsigned i = 0; i < o->random_writes; i++) {
        const struct st_plan plan = st_draw_plan(o, &run->rng);
        follow_plan(run, &plan);
    }

    cluster_run(&run->w, 5 * CLUSTER_S);
    st_stop_bystanders(run);
    st_await_idle(run);
    if (o->fills_feed) {
        free_feed(run);
        st_await_idle(run);
    }
    st_check_replicas(run);
}

uint64_t st_run_seed(const struct settings *s, uint64_t seed)
{
    struct st_run *run = cluster_must(calloc(1, sizeof *run));
    st_draw_options(&run->options, s->scene, seed);
    run->options.world.canary = s->canary;
    if (!s->quiet)
        st_print_options(&run->options);
    fflush(stdout);

    cluster_world_init(&run->w, &run->options.world, s->trace);
    run->w.on_fail = on_fail;
    run->rng = rng_fork(&run->w.rng);
    start_cluster(run);
    play(run);

    const uint64_t hash = run->w.trace.hash;
    if (!s->quiet)
        printf("  %" PRIu64 " bytes written, %" PRIu64 " sent; %" PRIu64
               " requests of bystanders, the slowest %" PRIu64 " ms; trace %016" PRIx64 "\n",
               run->written_bytes, cw_get_sent_bytes(&run->w), run->bystander_requests,
               run->bystander_slowest_ns / CLUSTER_MS, hash);
    cluster_world_fini(&run->w);
    model_schema_release(run->schema);
    free(run);
    return hash;
}
