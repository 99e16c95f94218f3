/* The checks that work stays in proportion to the writes, and that it ends. */
#include <inttypes.h>

#include "base/clock.h"
#include "lsm/cdc/changes.h"
#include "model/type/key.h"
#include "ring/members.h"
#include "tests/sim/cluster_threads.h"
#include "tests/sim/cluster_wire.h"
#include "tests/sim/stall/stall.h"

#define LOOK_NS (500 * CLUSTER_MS)
#define SETTLE_MAX_NS (180 * CLUSTER_S) /* three times the longest backoff of hints and batches */
#define QUIET_NS (120 * CLUSTER_S)

enum {
    /* A write may reach each replica as a proposal, as a resolver's promise and proposal, as a
     * write, as a batch or a hint, and as streamed or repaired rows. */
    TRIPS_MAX = 6,
    HINT_COPIES_MAX = 2,            /* for each replica */
    FIRST_RETRIES_MAX = 6,          /* until a backoff that doubles has reached a minute */
    RETRIES_WHILE_QUIET_MAX = 3,    /* of the hints that a replica keeps refusing */
    BYSTANDER_TRAFFIC_BYTES = 1024, /* of one request, for each replica */
    GOSSIP_BYTES_S = 2048,          /* for each node */
    SLACK_BYTES = 64 << 10,
};

static struct cluster_node *find_member(struct cluster_world *w, struct base_uuid host_id)
{
    for (size_t i = 0; i < w->options.nodes; i++)
        if (base_uuid_equal(w->nodes[i].host_id, host_id))
            return &w->nodes[i];
    cluster_fail(w, "the ring has an unknown member");
}

/* Growth. */

static uint64_t sum_hints_bytes(const struct cluster_world *w)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < w->options.nodes; i++)
        if (cluster_node_is_up(&w->nodes[i]))
            bytes += repl_get_stats(w->nodes[i].repl)->hints_bytes;
    return bytes;
}

/* Returns whether hints have found no space. A batch must then stay until its replicas have it. */
static bool has_refused_hints(const struct cluster_world *w)
{
    for (size_t i = 0; i < w->options.nodes; i++)
        if (cluster_node_is_up(&w->nodes[i]) && repl_get_stats(w->nodes[i].repl)->hints_refused)
            return true;
    return false;
}

/* A feed may exceed its capacity in order to apply decided writes, but never discards a change. The
 * capacities of a run are no less than the store's least overdraft (lsm/cdc/capture.c). */
static void check_feed(struct st_run *run, struct cluster_node *node)
{
    const uint64_t capacity = run->w.options.changes_size_max;
    struct lsm_changes_stats stats;
    lsm_changes_get_stats(node->store, &stats);
    if (stats.discarded_bytes || stats.size_bytes > 3 * capacity + 2 * run->largest_write_bytes)
        cluster_fail(&run->w,
                     "the feed of %s has %" PRIu64 " of %" PRIu64
                     " bytes, and has discarded %" PRIu64,
                     node->address, stats.size_bytes, capacity, stats.discarded_bytes);
}

void st_check_growth(struct st_run *run)
{
    struct cluster_world *w = &run->w;
    const uint64_t replicas = run->options.rf + w->options.late;
    const uint64_t hints_bytes = sum_hints_bytes(w);
    if (hints_bytes > HINT_COPIES_MAX * replicas * run->written_bytes + SLACK_BYTES)
        cluster_fail(w, "writes of %" PRIu64 " bytes have become %" PRIu64 " bytes of hints",
                     run->written_bytes, hints_bytes);

    /* Hints that a replica refuses may be offered again from time to time. */
    const uint64_t retries =
        run->options.fills_feed || run->options.fault == ST_FULL_DISK || has_refused_hints(w)
            ? FIRST_RETRIES_MAX + RETRIES_WHILE_QUIET_MAX * w->now_ns / QUIET_NS
            : 0;
    const uint64_t allowed_bytes = replicas * ((TRIPS_MAX + retries) * run->written_bytes +
                                               BYSTANDER_TRAFFIC_BYTES * run->bystander_requests) +
                                   GOSSIP_BYTES_S * w->node_count * w->now_ns / CLUSTER_S;
    if (cw_get_sent_bytes(w) > allowed_bytes)
        cluster_fail(w,
                     "writes of %" PRIu64 " bytes have caused %" PRIu64
                     " bytes of traffic, but may cause %" PRIu64,
                     run->written_bytes, cw_get_sent_bytes(w), allowed_bytes);

    for (size_t i = 0; i < w->options.nodes; i++)
        if (cluster_node_is_up(&w->nodes[i]))
            check_feed(run, &w->nodes[i]);
}

/* Replicas. */

bool st_lacks_rows(struct st_run *run, struct cluster_node *node, enum st_table which, int key,
                   int state, unsigned expected)
{
    const struct model_table *table = st_get_table(run, which);
    const struct model_merge_options live_only = {
        .purge = {.purgeable_ts = INT64_MAX, .live_only = true}};
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *stored, *live;
    struct model_rows rows = {0};
    struct model_live_row row;
    struct base_arena arena;
    struct base_err err;
    base_arena_init(&arena);
    cmd.table_id = table->id;
    cmd.pkey = st_encode_pkey(&arena, key);
    cmd.slices = model_slices_all;

    unsigned count = 0;
    CL_OK(cluster_store_read(node, &cmd, &stored, &err));
    CL_OK(model_merge_open(&stored, 1, &live_only, &live, &err));
    model_rows_open(&rows, &cmd, table, live);
    do {
        CL_OK(model_rows_next(&rows, &row, &err));
        count += row.pkey.len && (which == ST_VIEW || st_get_state(table, row.row) >= state);
    } while (row.pkey.len);
    model_rows_close(&rows);

    const struct ring_range *range = ring_placement_find(
        repl_placement(node->repl, table->keyspace), model_token_get(cmd.pkey.data));
    base_arena_fini(&arena);
    return count < expected && cl_owns(repl_ring(node->repl), range, node);
}

/* Returns a partition of the table of which the node lacks an acknowledged write, or NULL. */
static const struct st_partition *find_missed(struct st_run *run, struct cluster_node *node,
                                              enum st_table table)
{
    for (size_t i = 0; i < run->partition_count; i++) {
        const struct st_partition *p = &run->partitions[i];
        if (p->table == table && p->acknowledged &&
            st_lacks_rows(run, node, table, p->key, p->acknowledged, p->rows))
            return p;
        if (p->table == ST_VIEWED && table == ST_VIEW && p->acknowledged &&
            p->acknowledged == p->attempted &&
            st_lacks_rows(run, node, table, p->acknowledged, 0, p->rows))
            return p;
    }
    return NULL;
}

/* Returns whether hints are small enough that the writes themselves may have filled their space. */
static bool may_have_dropped_hints(const struct st_run *run)
{
    return run->w.options.config.hints_size_max <
           HINT_COPIES_MAX * run->options.rf * run->written_bytes + SLACK_BYTES;
}

void st_await_hints(struct st_run *run, struct cluster_node *node, enum st_table table,
                    uint64_t max_ns)
{
    const struct st_partition *missed;
    for (uint64_t ns = 0; (missed = find_missed(run, node, table)) && ns < max_ns; ns += LOOK_NS)
        cluster_run(&run->w, LOOK_NS);
    if (missed && !may_have_dropped_hints(run))
        cluster_fail(&run->w,
                     "%s still lacks partition %d of %s after %" PRIu64 " s; writes of %" PRIu64
                     " bytes have become %" PRIu64 " bytes of hints",
                     node->address, missed->key, st_table_names[table], max_ns / CLUSTER_S,
                     run->written_bytes, sum_hints_bytes(&run->w));
}

void st_check_replicas(struct st_run *run)
{
    for (size_t i = 0; i < run->w.options.nodes; i++)
        for (enum st_table table = 0; st_is_healthy(&run->w.nodes[i]) && table < ST_TABLES; table++)
            st_await_hints(run, &run->w.nodes[i], table, 0);
}

/* Idleness. */

/* Returns what keeps a running node from being idle, or NULL. Hints and batches may wait for a
 * replica that is dead or refuses them, because dropping them would lose a write. */
static const char *find_work(struct st_run *run, struct cluster_node *node)
{
    const struct repl_stats *stats = repl_get_stats(node->repl);
    const struct ring_state *ring = repl_ring(node->repl);
    if (!repl_is_idle(node->repl) || node->ops || stats->requests_in_flight_bytes)
        return "requests are in flight";
    if (node->coordinator_only)
        return NULL;
    if (repl_epoch(node->repl) != repl_epoch(run->w.nodes[0].repl))
        return "its metadata log differs from that of the first node";
    if (ring->moves_count)
        return "ranges are moving";
    if (run->is_feed_full || node->is_disk_full)
        return NULL;
    if (stats->batches_kept && !(run->options.fault && has_refused_hints(&run->w)))
        return "it keeps batches";

    for (size_t i = 0; i < ring->member_count; i++) {
        struct repl_peer_info peer;
        repl_peer_get(node->repl, i, &peer);
        if (peer.hints_bytes && st_is_healthy(find_member(&run->w, peer.host_id)))
            return "it keeps hints for a healthy node";
    }
    return NULL;
}

static void run_and_watch(struct st_run *run, uint64_t for_ns)
{
    for (uint64_t ns = 0; ns < for_ns; ns += LOOK_NS) {
        cluster_run(&run->w, LOOK_NS);
        st_check_growth(run);
    }
}

static void settle(struct st_run *run)
{
    struct cluster_world *w = &run->w;
    const uint64_t deadline_ns = w->now_ns + SETTLE_MAX_NS;
    for (size_t i = 0; i < w->node_count;) {
        struct cluster_node *node = &w->nodes[i];
        const char *work = cluster_node_is_up(node) ? find_work(run, node) : NULL;
        i = work ? 0 : i + 1;
        if (work && w->now_ns > deadline_ns)
            cluster_fail(w, "%s does not become idle: %s", node->address, work);
        if (work)
            run_and_watch(run, LOOK_NS);
    }
}

void st_await_idle(struct st_run *run)
{
    struct cluster_world *w = &run->w;
    settle(run);

    uint64_t refused_bytes = 0;
    if (run->is_feed_full || run->options.fault == ST_FULL_DISK)
        refused_bytes += sum_hints_bytes(w);
    if (has_refused_hints(w))
        refused_bytes += run->written_bytes;
    if (refused_bytes) /* Their backoff must first reach its maximum. */
        run_and_watch(run, QUIET_NS);

    const uint64_t allowed_bytes = GOSSIP_BYTES_S * w->node_count * QUIET_NS / CLUSTER_S +
                                   RETRIES_WHILE_QUIET_MAX * refused_bytes;
    const uint64_t before_bytes = cw_get_sent_bytes(w);
    run_and_watch(run, QUIET_NS);
    if (cw_get_sent_bytes(w) - before_bytes > allowed_bytes)
        cluster_fail(w,
                     "without clients, the nodes send %" PRIu64 " bytes in %" PRIu64
                     " s, but may send %" PRIu64,
                     cw_get_sent_bytes(w) - before_bytes, QUIET_NS / CLUSTER_S, allowed_bytes);
    settle(run);
}

void st_print_nodes(struct st_run *run)
{
    struct cluster_world *w = &run->w;
    fprintf(stderr, "  %" PRIu64 " bytes written, %" PRIu64 " bytes sent\n", run->written_bytes,
            cw_get_sent_bytes(w));
    for (size_t i = 0; i < w->options.nodes; i++) {
        const struct cluster_node *node = &w->nodes[i];
        if (!cluster_node_is_up(node))
            continue;

        const struct repl_stats *stats = repl_get_stats(node->repl);
        uint64_t blocked_ns;
        const char *thread = ct_find_blocked(node, &blocked_ns);
        fprintf(stderr, "  %s: epoch %" PRIu64 ", %" PRIu64 " bytes of hints, %" PRIu64 " batches",
                node->address, repl_epoch(node->repl), stats->hints_bytes, stats->batches_kept);
        if (thread)
            fprintf(stderr, ", %s thread blocked for %" PRIu64 " ms", thread,
                    blocked_ns / CLUSTER_MS);
        fprintf(stderr, "\n");
    }
}
