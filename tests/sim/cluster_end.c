/* The convergence phase, which runs after healing. It checks, in this order:
 *  1. Every request completes.
 *  2. The metadata log, liveness, hints and batchlog become quiescent.
 *  3. If no disk failed, replicas hold all acknowledged writes without read repair.
 *  4. Reads of all data at ALL match the model.
 *  5. Replicas hold identical data, and no other node holds any.
 *  6. The metadata log contains the acknowledged changes.
 *  7. Nothing is pending, and every process stops cleanly. */
#include "tests/sim/cluster_end.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/checksum.h"
#include "base/clock.h"
#include "model/row/read.h"
#include "model/type/key.h"
#include "replication/gossip/rollback.h"
#include "replication/read/read.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/sim/workload/workload.h"

#define SERVICE_MAX_NS (120 * CLUSTER_S)
#define SETTLE_MAX_NS (600 * CLUSTER_S)
#define LOOK_EVERY_NS (500 * CLUSTER_MS)

/* Quiescence. */

static bool is_empty(struct cluster_node *node, struct base_uuid table)
{
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *stored, *live;
    struct model_partition partition;
    struct model_item item;
    struct base_err err = {0};
    struct model_merge_options options = {
        .purge = {.now_s = base_clock_wall_s(&node->clock.base), .gc_before_s = INT64_MIN}};
    cmd.table_id = table;
    cmd.slices = model_slices_all;
    if (cluster_store_read(node, &cmd, &stored, &err) != BASE_OK)
        cluster_fail(node->world, "%s: its own table cannot be read: %s", node->address, err.text);
    CL_OK(model_merge_open(&stored, 1, &options, &live, &err));
    bool empty = true;
    while (empty) {
        CL_OK(live->ops->partition(live, &partition, &err));
        if (!partition.pkey.len)
            break;
        CL_OK(live->ops->next(live, &item, &err));
        empty = item.kind == MODEL_ITEM_END && !partition.static_row.len;
    }
    live->ops->close(live);
    return empty;
}

/* Returns why the cluster is not yet quiescent, or NULL if it is. */
static const char *unrest(struct cluster_world *w, struct cl_load *load, size_t *which)
{
    static char text[64];
    const bool needs_every_read = load->calm || load->stopping || load->workloads->options.is_calm;
    if (w->net.in_transit)
        return "late messages to it are on the way";
    for (size_t g = 0; g < load->log.ring->moves_count; g++)
        for (size_t i = 0; i < load->log.ring->moves[g].count; i++) {
            const struct ring_move *move = &load->log.ring->moves[g].moves[i];
            if (move->from.count != move->to.count ||
                memcmp(move->from.members, move->to.members,
                       move->to.count * sizeof *move->to.members) != 0)
                return "ranges are pending";
        }
    for (size_t i = 0; i < w->node_count; i++) {
        struct cluster_node *node = &w->nodes[i];
        *which = i;
        if (node->outside)
            continue;
        if (!node->coordinator_only && repl_epoch(node->repl) != load->log.schema->epoch)
            /* A coordinator-only node is exempt because it fetches the log on demand. */
            return "its metadata log is incomplete";
        for (size_t k = 0; k < w->options.nodes; k++) {
            /* A coordinator-only node learns of new members only when it has a request. */
            if (w->nodes[k].outside || (node->coordinator_only && w->options.late) ||
                repl_is_alive(node->repl, w->nodes[k].host_id) ||
                (node->coordinator_only &&
                 ring_member_find(repl_ring(node->repl), w->nodes[k].host_id) < 0))
                continue;
            snprintf(text, sizeof text, "it takes %s for dead", w->nodes[k].address);
            return text;
        }
        if (!repl_is_idle(node->repl))
            return "requests are in flight";
        if (node->coordinator_only)
            continue;
        if (needs_every_read && repli_rollback_is_checking(node->repl))
            return "it still checks for a rollback";
        const int member = ring_member_find(load->log.ring, node->host_id);
        if (member < 0 || load->log.ring->members[member].state == RING_MEMBER_LEAVING)
            return "it is leaving";
        if (!is_empty(node, repl_hints_table_id))
            return "it keeps hints";
        if (!is_empty(node, repl_batches_table_id))
            return "it keeps batches";
    }
    return NULL;
}

static void settle(struct cluster_world *w, struct cl_load *load)
{
    size_t which = 0;
    const char *what = NULL;
    for (uint64_t waited = 0; waited <= SETTLE_MAX_NS; waited += LOOK_EVERY_NS) {
        what = unrest(w, load, &which);
        if (!what)
            return;
        cluster_run(w, LOOK_EVERY_NS);
    }
    cluster_fail(w, "after healing %s does not come to rest: %s", w->nodes[which].address, what);
}

static bool coordinator_only_nodes_have_ring(const struct cluster_world *w)
{
    for (size_t i = w->options.nodes; i < w->node_count; i++)
        if (cluster_node_is_up(&w->nodes[i]) && repl_epoch(w->nodes[i].repl) == 0)
            return false;
    return true;
}

void ce_await_service(struct cluster_world *w, struct cl_load *load)
{
    size_t which = 0;
    const char *what = "";
    for (uint64_t waited = 0; waited <= SERVICE_MAX_NS; waited += LOOK_EVERY_NS) {
        if (cluster_all_members_serve(w, NULL) && coordinator_only_nodes_have_ring(w) &&
            !(what = unrest(w, load, &which)))
            return;
        cluster_run(w, LOOK_EVERY_NS);
    }
    cluster_fail(w, "the cluster does not begin to serve: %s %s", w->nodes[which].address, what);
}

/* Repairs. */

static void repaired(struct repl_repair *repair)
{
    *(bool *)repair->ctx = true;
}

static bool is_over(struct cluster_world *w, void *ctx)
{
    (void)w;
    return *(bool *)ctx;
}

/* Runs an incremental repair of each member's primary ranges. */
static void repair_all(struct cluster_world *w)
{
    enum { TRIES = 5 };
    for (size_t i = 0; i < w->options.nodes; i++) {
        struct cluster_node *node = &w->nodes[i];
        struct repl_repair repair = {.outcome = {.rc = BASE_E_UNKNOWN}};
        for (int k = 0; k < TRIES && !node->outside && repair.outcome.rc != BASE_OK; k++) {
            bool over = false;
            repair = (struct repl_repair){.after = INT64_MIN,
                                          .upto = INT64_MAX,
                                          .primary = true,
                                          .done = repaired,
                                          .ctx = &over};
            cluster_node_sync_clock(node);
            repl_repair_start(node->repl, &repair);
            if (!cluster_run_until(w, is_over, &over, SETTLE_MAX_NS))
                cluster_fail(w, "%s: a repair did not finish", node->address);
        }
        if (!node->outside && repair.outcome.rc != BASE_OK)
            cluster_fail(w, "%s: a repair fails after healing: %s", node->address,
                         repair.outcome.err.text);
    }
}

/* Replicas. */

static void put_row(struct base_buf *out, struct base_slice encoded)
{
    struct model_row row;
    struct model_cell cell;
    BASE_ASSERT(model_row_decode(encoded, &row));
    if (row.flags & MODEL_ROW_LIVENESS)
        CL_OK(base_buf_printf(out, " live %" PRId64 " ttl %d until %" PRId64, row.row_ts, row.ttl,
                              row.expires_s));
    if (row.flags & MODEL_ROW_DELETION)
        CL_OK(base_buf_printf(out, " deleted %" PRId64 " %" PRId64, row.deletion.ts,
                              row.deletion.local_s));
    struct model_cells it = model_cells_begin(&row);
    while (model_cells_next(&it, &cell) > 0)
        CL_OK(base_buf_printf(
            out, " %u: flags %x %" PRId64 " ttl %d %" PRId64 " %zu %016" PRIx64 " %08x",
            cell.column, (unsigned)(cell.flags & ~MODEL_CELL_OWN_TS), cell.ts, cell.ttl,
            cell.local_s, cell.value.len, cell.value.len >= 8 ? base_get_be64(cell.value.data) : 0,
            (unsigned)base_checksum(cell.value.data, cell.value.len)));
    CL_OK(base_buf_printf(out, "\n"));
}

static void put_items(struct model_source *source, struct base_buf *out)
{
    struct model_item item;
    struct base_err err = {0};
    do {
        CL_OK(source->ops->next(source, &item, &err));
        for (size_t i = 0; i < item.ckey.len && item.kind != MODEL_ITEM_END; i++)
            CL_OK(base_buf_printf(out, "%02x", item.ckey.data[i]));
        if (item.kind == MODEL_ITEM_ROW)
            put_row(out, item.row);
        else if (item.kind == MODEL_ITEM_MARKER)
            CL_OK(base_buf_printf(
                out, " before %" PRId64 " %" PRId64 " after %" PRId64 " %" PRId64 "\n",
                item.before.ts, item.before.local_s, item.after.ts, item.after.local_s));
    } while (item.kind != MODEL_ITEM_END);
}

/* Formats a node's copy of one partition as text, including tombstones. `out` is empty if the node
 * has no data. Pass a `now_s` by which every TTL has expired, so that it does not matter which
 * replicas have already converted expired cells to tombstones. */
static void contents(struct cluster_node *node, const struct cm_table *t, unsigned partition,
                     int64_t now_s, struct base_buf *out)
{
    /* Purgeable tombstones are ignored, because replicas purge them at different times. Those that
     * a refetch writes are dated 1970, so they are purgeable in every run. */
    const struct cl_load *load = node->world->ctx;
    bool forgets = load->options.gc_grace_s > 0;
    struct model_merge_options options = {.keep_tombstones = true,
                                          .purge = {.now_s = now_s,
                                                    .gc_before_s = forgets ? INT64_MAX : 3600,
                                                    .purgeable_ts = INT64_MAX}};
    struct model_read cmd = MODEL_READ_INIT;
    struct model_source *stored, *source;
    struct model_partition head;
    struct base_buf pkey;
    struct base_err err = {0};
    base_buf_init(&pkey, MODEL_PKEY_LEN_MAX);
    cl_put_pkey(t, partition, &pkey);
    cmd.table_id = t->id;
    cmd.pkey = base_buf_view(&pkey);
    cmd.slices = model_slices_all;
    base_buf_reset(out);
    if (cluster_store_read(node, &cmd, &stored, &err) != BASE_OK)
        cluster_fail(node->world, "%s: its own table cannot be read: %s", node->address, err.text);
    CL_OK(model_merge_open(&stored, 1, &options, &source, &err));
    CL_OK(source->ops->partition(source, &head, &err));
    if (head.pkey.len) {
        if (!model_deletion_is_none(head.deletion))
            CL_OK(base_buf_printf(out, "partition deleted %" PRId64 " %" PRId64 "\n",
                                  head.deletion.ts, head.deletion.local_s));
        if (head.static_row.len)
            put_row(out, head.static_row);
        put_items(source, out);
    }
    source->ops->close(source);
    base_buf_fini(&pkey);
}

static struct cluster_node *node_of(struct cluster_world *w, struct base_uuid host_id)
{
    for (size_t i = 0; i < w->options.nodes; i++)
        if (base_uuid_equal(w->nodes[i].host_id, host_id))
            return &w->nodes[i];
    cluster_fail(w, "a range is owned by nobody we know");
}

static void compare_partition(struct cluster_world *w, const struct ring_state *ring,
                              const struct ring_placement *placement, const struct cm_table *t,
                              unsigned partition)
{
    struct base_buf first, other, pkey;
    base_buf_init(&first, 1u << 24);
    base_buf_init(&other, 1u << 24);
    base_buf_init(&pkey, MODEL_PKEY_LEN_MAX);
    cl_put_pkey(t, partition, &pkey);
    const struct ring_range *range = ring_placement_find(placement, model_token_get(pkey.data));
    struct cluster_node *one = node_of(w, ring->members[range->write.members[0]].host_id);
    int64_t now_s = base_clock_wall_s(&one->clock.base) + 1000000;
    contents(one, t, partition, now_s, &first);
    for (size_t i = 0; i < w->options.nodes; i++) {
        struct cluster_node *node = &w->nodes[i];
        if (node->outside)
            continue;
        contents(node, t, partition, now_s, &other);
        bool owner = cl_owns(ring, range, node);
        if (!owner && other.len)
            cluster_fail(w, "%s holds rows of %s.%s partition %u and does not own it",
                         node->address, t->keyspace, t->name, partition);
        if (owner && !base_slice_equal(base_buf_view(&first), base_buf_view(&other)))
            cluster_fail(w, "%s and %s do not agree on %s.%s partition %u:\n%.*s--- and ---\n%.*s",
                         one->address, node->address, t->keyspace, t->name, partition,
                         BASE_SLICE_ARG(base_buf_view(&first)),
                         BASE_SLICE_ARG(base_buf_view(&other)));
    }
    base_buf_fini(&first);
    base_buf_fini(&other);
    base_buf_fini(&pkey);
}

/* Runs cleanup on every node to remove unowned rows. */
static void clean(struct cluster_world *w)
{
    struct base_err err;
    for (size_t i = 0; i < w->options.nodes; i++) {
        struct cluster_node *node = &w->nodes[i];
        if (node->outside || !node->store)
            continue;
        const struct model_schema *schema = repl_schema(node->repl);
        for (size_t k = 0; k < schema->table_count; k++) {
            struct lsm_table *table = lsm_table_find(node->store, schema->tables_by_id[k]->id);
            if (table && lsm_cleanup(node->store, table, NULL, &err) != BASE_OK)
                cluster_fail(w, "%s: cleanup: %s", node->address, err.text);
        }
    }
}

void ce_compare_table(struct cluster_world *w, const struct cl_load *load, const struct cm_table *t)
{
    const struct model_keyspace *ks =
        model_schema_keyspace(load->log.schema, base_slice_str(t->keyspace));
    struct ring_placement *placement;
    if (!ks || !model_schema_table_by_id(load->log.schema, t->id))
        return;
    CL_OK(ring_placement_new(load->log.ring, ks->name, &ks->replication, w->nodes[0].host_id,
                             &placement, NULL));
    for (unsigned p = 0; p < t->partition_count; p++)
        compare_partition(w, load->log.ring, placement, t, p);
    ring_placement_release(placement);
}

static void compare_replicas(struct cluster_world *w, struct cl_load *load)
{
    for (const struct cm_table *t = load->model.tables; t; t = t->next)
        ce_compare_table(w, load, t);
}

void ce_repair_and_settle(struct cluster_world *w, struct cl_load *load)
{
    settle(w, load);
    repair_all(w);
    settle(w, load);
    clean(w);
}

/* The end. */

static void check_quiet(struct cluster_world *w)
{
    for (size_t i = 0; i < w->node_count; i++) {
        struct cluster_node *node = &w->nodes[i];
        if (node->outside)
            continue;
        if (node->ops)
            cluster_fail(
                w, "%s: an operation of its store is in progress although the cluster is idle",
                node->address);
        if (!repl_is_idle(node->repl))
            cluster_fail(w, "%s: requests are in flight although no client is active",
                         node->address);
        const struct repl_stats *stats = repl_get_stats(node->repl);
        if (stats->requests_in_flight || stats->requests_in_flight_bytes)
            cluster_fail(w, "%s: it counts %" PRIu64 " requests in flight when there is none",
                         node->address, stats->requests_in_flight);
    }
}

static void check_inbounds(struct cluster_world *w)
{
    size_t kept = 0;

    /* A throttled source defers even those requests that the new replica has given up. */
    for (size_t i = 0; i < w->node_count; i++) {
        struct cluster_node *node = &w->nodes[i];
        const uint64_t now_ns = node->inbound_count ? base_clock_mono(&node->clock.base).ns : 0;
        if (now_ns && node->repl && repli_stream_throttle_until_ns(node->repl) > now_ns)
            cluster_run(w, repli_stream_throttle_until_ns(node->repl) - now_ns);
    }

    /* Gossip may be in flight at any one moment, but not at all of them. A late CALL_BACK is kept
     * until the call to its sender's former address has timed out. */
    for (int tries = 0; tries < 100; tries++) {
        kept = 0;
        for (size_t i = 0; i < w->node_count; i++)
            kept += w->nodes[i].inbound_count;
        if (!kept)
            return;
        cluster_run(w, 77 * CLUSTER_MS);
    }
    cluster_fail(w, "%zu requests of peers were neither answered nor dropped", kept);
}

void ce_converge(struct cluster_world *w, struct cl_load *load, bool disks_failed)
{
    if (!cluster_run_until(w, cl_is_idle, load, 60 * CLUSTER_S))
        cluster_fail(w, "a client's request did not finish after healing");
    /* A node that has just started presumes its peers alive, which may end during the checks. */
    cluster_run(w, 3 * w->options.config.gossip_interval_ns);
    ce_await_service(w, load);
    settle(w, load);
    /* An operator must repair after a quorum recovery, or if hints are disabled. */
    if (!w->options.config.hinted_handoff_enabled || load->model.group_tick) {
        ce_repair_and_settle(w, load);
        load->model.compared = true;
        compare_replicas(w, load); /* before read repair can hide a difference */
    }
    if (!disks_failed)
        cl_check_replicas(load);
    cl_check_everything(load);
    settle(w, load);
    clean(w);
    compare_replicas(w, load);
    wl_check(load->workloads);
    cl_check_log(load);
    check_inbounds(w);
    check_quiet(w);
    for (size_t i = 0; i < w->node_count; i++)
        if (!w->nodes[i].outside)
            cluster_node_stop(&w->nodes[i]);
}
