/* Flipped bits and lost files (cluster_corrupt.h). */
#include "tests/sim/cluster_corrupt.h"

#include "lsm/fence.h"
#include "lsm/sstable/format.h"
#include "lsm/store_private.h"
#include "replication/read/read.h"
#include "ring/members.h"
#include "tests/sim/cluster_batch.h"

#define HEAL_MAX_NS (300 * CLUSTER_S)

static const struct base_uuid *const local_tables[] = {
    &repl_paxos_table_id, &repl_paxos_done_table_id, &repl_hints_table_id, &repl_batches_table_id,
    &repl_views_table_id};

uint64_t cc_find_sstable(struct cluster_node *node, struct base_uuid table_id, uint64_t choice,
                         char path[CC_PATH_LEN])
{
    struct base_err err;
    struct lsm_table *table = lsm_table_find(node->store, table_id);
    cluster_node_sync_clock(node);
    if (!table || lsm_flush(node->store, table, NULL, &err) != BASE_OK)
        return 0;
    cluster_work_post(node);
    struct lsmi_version *view = lsmi_version_acquire(table);
    const struct lsm_sstable *sst =
        view->sstable_count ? view->sstables[choice % view->sstable_count] : NULL;
    const uint64_t size = sst ? sst->footer.index_offset : 0;
    if (sst)
        snprintf(path, CC_PATH_LEN, "%s", sst->path);
    lsmi_version_release(view);
    return size;
}

bool cc_verify(struct cluster_node *node)
{
    const struct model_schema *schema = repl_schema(node->repl);
    struct lsm_verify_report report = {0};
    struct base_err err;
    bool complete = true;
    cluster_node_sync_clock(node);
    for (size_t i = 0; i < BASE_COUNT(local_tables) + schema->table_count; i++) {
        const struct base_uuid id = i < schema->table_count
                                        ? schema->tables_by_id[i]->id
                                        : *local_tables[i - schema->table_count];
        int rc = lsm_verify(node->store, id, NULL, &report, &err);
        complete &= rc == BASE_OK || rc == BASE_E_NOTFOUND;
    }
    cluster_work_post(node);
    return complete && report.corrupt_sstables == 0 && lsm_fences_list(node->store, NULL, 0) == 0;
}

static const struct cluster_node *find_fenced(const struct cluster_world *w)
{
    for (size_t i = 0; i < w->options.nodes; i++)
        if (w->nodes[i].store && lsm_fences_list(w->nodes[i].store, NULL, 0))
            return &w->nodes[i];
    return NULL;
}

bool cc_no_fences(struct cluster_world *w, void *unused)
{
    (void)unused;
    return !find_fenced(w);
}

/* Selection of data that may be lost. */

static bool is_usable(const struct cluster_node *node)
{
    return cluster_node_is_up(node) && !node->paused && node->store && !node->outside;
}

/* Returns whether `other` has everything that `node` has of what `cmd` selects. */
static bool has_copy(struct cluster_node *node, struct cluster_node *other,
                     const struct model_read *cmd)
{
    static const struct model_merge_options keep = {.keep_tombstones = true,
                                                    .purge = {.gc_before_s = INT64_MIN}};
    struct cluster_node *const nodes[] = {node, other, other};
    struct model_source *sources[BASE_COUNT(nodes)], *merged;
    struct base_err err;
    struct base_buf lacking;
    size_t opened = 0, count = 0;
    while (opened < BASE_COUNT(nodes) &&
           cluster_store_read(nodes[opened], cmd, &sources[opened], &err) == BASE_OK)
        opened++;
    if (opened < BASE_COUNT(nodes)) {
        while (opened--)
            sources[opened]->ops->close(sources[opened]);
        return false;
    }
    if (model_merge_open(sources, 2, &keep, &merged, &err) != BASE_OK) {
        sources[2]->ops->close(sources[2]);
        return false;
    }
    base_buf_init(&lacking, SIZE_MAX / 2);
    int rc = repli_repair_compute_difference(cmd->table_id, false, merged, sources[2], &lacking,
                                             &count, &err);
    base_buf_fini(&lacking);
    return rc == BASE_OK && count == 0;
}

/* Returns whether other replicas hold the node's data in the range. One intact copy is enough,
 * unless the membership changes, because range movements preserve only what a quorum has. */
static bool is_range_replicated(const struct cc_corruption *c, struct cluster_node *node,
                                const struct ring_range *range, const struct model_read *cmd)
{
    struct cluster_world *w = node->world;
    const struct ring_state *ring = c->faults->load->log.ring;
    unsigned copies = 0, others = 0;
    /* The other copies are about to be dropped, possibly before the corruption is detected. */
    if (range->move && range->move->to.count == 1 &&
        ring_set_has(&range->move->to, ring_member_find(ring, node->host_id)))
        return false;
    for (size_t i = 0; i < w->options.nodes; i++) {
        struct cluster_node *other = &w->nodes[i];
        if (other == node || !ring_set_has(&range->read, ring_member_find(ring, other->host_id)))
            continue;
        others++;
        copies += is_usable(other) && !c->is_damaged[i] && has_copy(node, other, cmd);
    }
    return copies > 0 && (copies == others || !w->options.late);
}

static bool is_replicated(const struct cc_corruption *c, struct cluster_node *node,
                          const struct model_table *table)
{
    const struct cl_log *log = &c->faults->load->log;
    const struct model_keyspace *keyspace = model_schema_keyspace(log->schema, table->keyspace);
    struct ring_placement *placement;
    struct model_read cmd = MODEL_READ_INIT;
    bool replicated = true;
    CL_OK(ring_placement_new(log->ring, keyspace->name, &keyspace->replication, node->host_id,
                             &placement, NULL));
    cmd.table_id = table->id;
    cmd.slices = model_slices_all;
    for (size_t i = 0; replicated && i < placement->range_count; i++) {
        const struct ring_range *range = &placement->ranges[i];
        cmd.token_upto = range->upto;
        replicated = !cl_owns(log->ring, range, node) || is_range_replicated(c, node, range, &cmd);
        cmd.token_after = range->upto;
    }
    ring_placement_release(placement);
    return replicated;
}

/* Hints and batchlog entries may be the only copy of a write, so only delivered ones are lost.
 * Paxos tolerates the loss of one acceptor's state at a time, if that is not the only one. */
static bool is_expendable(const struct cc_corruption *c, struct cluster_node *node,
                          const struct base_uuid *table_id)
{
    const struct repl_stats *stats = repl_get_stats(node->repl);
    if (table_id == &repl_hints_table_id || table_id == &repl_batches_table_id)
        return stats->hints_bytes == 0 && stats->batches_kept == 0 && repl_is_idle(node->repl) &&
               node->world->now_ns - node->ended_ns > 5 * CLUSTER_S;
    const struct cl_options *load = &c->faults->load->options;
    for (size_t i = 0; i < load->keyspaces; i++)
        if (load->rf[i] < 2)
            return false;
    for (size_t i = 0; i < node->world->options.nodes; i++)
        if (c->is_damaged[i] && i != node->index)
            return false;
    return true;
}

/* The faults. */

static void corrupt(struct cc_corruption *c, struct cluster_node *node, struct base_uuid table_id)
{
    struct cluster_world *w = node->world;
    char path[CC_PATH_LEN];
    struct base_err err;
    const uint64_t data_size = cc_find_sstable(node, table_id, rng_u64(&w->rng), path),
                   file_size = data_size ? sim_fs_bytes(node->fs, path).len : 0;
    if (file_size == 0)
        return;
    if (rng_one_in(&w->rng, 3))
        cf_kill(c->faults, node->index, 1 + cluster_draw_ns(w, CLUSTER_S));
    c->is_damaged[node->index] = true;
    if (!cluster_node_is_up(node) && rng_chance(&w->rng, 70)) {
        c->lost_files += base_fs_remove(sim_fs_port(node->fs), path, &err) == BASE_OK;
    } else {
        const uint64_t offset = rng_below(&w->rng, rng_one_in(&w->rng, 4) ? file_size : data_size);
        c->flips += sim_fs_flip(node->fs, path, offset, (unsigned)rng_below(&w->rng, 8));
    }
    c->paxos_losses += base_uuid_equal(table_id, repl_paxos_table_id) ||
                       base_uuid_equal(table_id, repl_paxos_done_table_id);
    trace_add(&w->trace, "corrupt", node->address, w->now_ns, file_size, base_slice_str(path));
}

static void next_corruption(struct cluster_world *w, struct cluster_event *event)
{
    struct cc_corruption *c = BASE_CONTAINER(event, struct cc_corruption, event);
    struct cluster_node *node = &w->nodes[rng_below(&w->rng, w->options.nodes)];
    const struct model_schema *schema = c->faults->load->log.schema;
    cluster_post(w, event, NULL, cluster_draw_ns(w, c->every_max_ns), next_corruption);
    if (!is_usable(node))
        return;
    if (c->is_damaged[node->index] && rng_chance(&w->rng, 70)) {
        c->is_damaged[node->index] = !cc_verify(node);
    } else if (schema->table_count && rng_chance(&w->rng, 70)) {
        const struct model_table *table =
            schema->tables_by_id[rng_below(&w->rng, schema->table_count)];
        if (is_replicated(c, node, table))
            corrupt(c, node, table->id);
    } else {
        const struct base_uuid *id = local_tables[rng_below(&w->rng, BASE_COUNT(local_tables))];
        if (is_expendable(c, node, id))
            corrupt(c, node, *id);
    }
}

void cc_begin(struct cc_corruption *c, struct cf_faults *faults, uint64_t every_max_ns)
{
    struct cluster_world *w = faults->w;
    *c = (struct cc_corruption){.faults = faults, .every_max_ns = every_max_ns};
    c->is_damaged = cluster_must(calloc(w->options.nodes, sizeof *c->is_damaged));
    if (every_max_ns)
        cluster_post(w, &c->event, NULL, cluster_draw_ns(w, every_max_ns), next_corruption);
}

void cc_finish(struct cc_corruption *c)
{
    struct cluster_world *w = c->faults->w;
    cluster_cancel(w, &c->event);
    for (size_t i = 0; i < w->options.nodes; i++)
        if (c->is_damaged[i] && is_usable(&w->nodes[i]))
            (void)cc_verify(&w->nodes[i]);
    free(c->is_damaged);
    c->is_damaged = NULL;
    if (!cluster_run_until(w, cc_no_fences, NULL, HEAL_MAX_NS))
        cluster_fail(w, "%s: a fence does not heal", find_fenced(w)->address);
}

void cc_record_coverage(const struct cc_corruption *c)
{
    const struct wl_mix *mix = c->faults->load->workloads;
    cb_record_feature(mix, "bit flip", c->flips > 0);
    cb_record_feature(mix, "lost SSTable", c->lost_files > 0);
    cb_record_feature(mix, "lost Paxos state", c->paxos_losses > 0);
}
