/* Simulated store and metadata ports: lsm/ on the node's simulated disk, and lsm/catalog/ over
 * mem_catalog. Events take the place of the threads of node/. A PENDING operation executes in one
 * event and completes in a later one.
 *
 * A metadata change reaches the store in the same order as in node/: a new table is opened, the
 * entry is appended, and then tables are altered, truncated and dropped. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/checksum.h"

#include "base/compress.h"
#include "lsm/catalog/catalog.h"
#include "lsm/cdc/changes.h"
#include "lsm/fence.h"
#include "lsm/lsm.h"
#include "model/row/index_terms.h"
#include "model/row/mutation.h"
#include "model/schema/change.h"
#include "model/schema/tombstone_gc.h"
#include "model/type/key.h"
#include "node/cluster/blocks_port.h"
#include "node/cluster/fence_port.h"
#include "node/cluster/owned_ranges.h"
#include "node/core/changes_port.h"
#include "node/core/core.h"
#include "replication/replication.h"
#include "ring/members.h"
#include "tests/lib/draw_strategy.h"
#include "tests/sim/cluster_hold.h"
#include "tests/sim/cluster_threads.h"

#define STORE_DIR "store"

struct cluster_op {
    struct cluster_event event;
    struct cluster_node *node;
    struct cluster_op *next, **prev;
    struct repl_store_op *store; /* exactly one of `store` and `meta` is set */
    struct repl_meta_op *meta;
    struct ct_task task;
    enum ct_thread_id thread; /* that runs the task */
    bool carried_out;
    uint64_t held_ns; /* additional delay of the completion */
};

/* Tables. */

static int table_open(struct cluster_node *node, struct base_uuid id, const char *name,
                      int32_t gc_grace_s, const struct model_table *table, struct base_err *err)
{
    struct lsm_table *place;
    struct lsm_table_desc desc = lsm_table_desc(id, name);
    desc.gc_grace_s = gc_grace_s;
    desc.compressor = BASE_COMPRESS_NONE;
    desc.caching = node->world->options.caching;
    if (table && node->world->options.varies_compaction) {
        /* The strategy never affects a result, so each node may switch whenever it opens or alters
         * the table. A separate generator leaves the other choices of the seed unchanged. */
        struct rng rng = rng_seeded(node->world->options.seed + node->world->now_ns + node->index);
        draw_strategy(&desc.compaction, (enum model_strategy)rng_below(&rng, MODEL_STRATEGY_COUNT),
                      &rng);
        /* Short enough for timed flushes and tombstone compactions to happen during a run. */
        desc.flush_period_ms = 20000;
        desc.compaction.tombstone_compaction_interval_s = 5;
    }
    if (table) {
        desc.drop_filters = table->drop_filters;
        desc.drop_filter_count = table->dropped_count;
        desc.keep_deletions = true;
        desc.captures_changes = table->options.cdc;
        desc.keep_expired_cells = table->view || table->view_count;
        int rc = model_indexer_new(table, &desc.indexer, err);
        if (rc != BASE_OK)
            return rc;
    }
    place = lsm_table_find(node->store, id);
    int rc = place ? lsm_table_alter(place, &desc, err)
                   : lsm_table_open(node->store, &desc, &place, err);
    if (rc == BASE_OK && table && node->world->options.canary != CLUSTER_CANARY_TRUNCATE)
        lsm_table_set_truncated_epoch(place, table->truncated_epoch);
    model_indexer_release(desc.indexer);
    return rc;
}

static int user_table_open(struct cluster_node *node, const struct model_table *table,
                           struct base_err *err)
{
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
             BASE_SLICE_ARG(table->name));
    return table_open(node, table->id, name, model_gc_get_grace_s(&table->options), table, err);
}

static int table_drop(struct cluster_node *node, struct base_uuid id, struct base_err *err)
{
    struct lsm_table *place = lsm_table_find(node->store, id);
    return place ? lsm_table_drop(node->store, place, err) : BASE_OK;
}

/* Removes the data of every table whose last TRUNCATE the catalog does not list as completed. A
 * crash between the log entry and this step is repaired at the next start. */
static int complete_truncations(struct cluster_node *node, const struct model_schema *schema,
                                struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t i = 0; node->fs && rc == BASE_OK && i < schema->table_count; i++) {
        const struct model_table *table = schema->tables_by_id[i];
        int64_t completed_us = INT64_MIN;
        char key[37];
        if (table->truncated_us == INT64_MIN)
            continue;
        base_uuid_print(table->id, key);
        rc = cat_local_get_i64(node->catalog, key, &completed_us, NULL);
        if (rc == BASE_OK && completed_us == table->truncated_us)
            continue;
        rc = lsm_table_truncate(lsm_table_find(node->store, table->id), err);
        if (rc == BASE_OK)
            rc = cat_local_put_i64(node->catalog, key, table->truncated_us, err);
    }
    return rc;
}

static int truncate_tables(struct cluster_node *node, const struct model_schema *before,
                           const struct model_schema *after, struct base_err *err)
{
    if (node->fs && node->world->options.canary != CLUSTER_CANARY_TRUNCATE)
        nodei_refuse_truncated_writes(node->store, before, after);
    return complete_truncations(node, after, err);
}

int cluster_store_open(struct cluster_node *node, const struct model_schema *schema,
                       struct base_err *err)
{
    if (!node->fs)
        return BASE_OK;
    struct lsm_options o = node->world->options.lsm;
    o.dir = STORE_DIR;
    o.fs = sim_fs_port(node->fs);
    o.clock = &node->clock.base;
    o.random = &node->random.base;
    o.executor = &node->executor.base;
    o.host_id = node->host_id;
    const struct lsm_changes_options changes = {.dir = STORE_DIR "/cdc_raw",
                                                .size_max = node->world->options.changes_size_max,
                                                .blocks_writes =
                                                    node->world->options.changes_block_writes};
    int rc = lsm_open(&o, &node->store, err);
    if (rc == BASE_OK && node->world->options.captures_changes)
        rc = lsm_changes_configure(node->store, &changes, err);
    if (rc == BASE_OK)
        rc = table_open(node, repl_hints_table_id, "system.hints", 0, NULL, err);
    if (rc == BASE_OK)
        rc = table_open(node, repl_batches_table_id, "system.batches", 0, NULL, err);
    if (rc == BASE_OK)
        rc = table_open(node, repl_paxos_table_id, "system.paxos", 0, NULL, err);
    if (rc == BASE_OK)
        rc = table_open(node, repl_paxos_done_table_id, "system.paxos_done", 0, NULL, err);
    if (rc == BASE_OK)
        rc = table_open(node, repl_views_table_id, "system.view_builds", 0, NULL, err);
    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++)
        rc = user_table_open(node, schema->tables_by_id[i], err);
    if (rc == BASE_OK)
        rc = lsm_replay(node->store, err);
    if (rc == BASE_OK)
        rc = complete_truncations(node, schema, err);
    if (rc == BASE_OK && node->world->options.canary == CLUSTER_CANARY_NOT_ACCEPTED)
        rc = lsm_table_truncate(lsm_table_find(node->store, repl_paxos_table_id), err);
    return rc;
}

static int discard_before_change(struct cluster_node *node, const struct model_schema *before,
                                 struct repl_meta_op *op)
{
    const struct nodei_ring_change change = {.store = node->store,
                                             .log = cluster_node_log(node),
                                             .host_id = node->host_id,
                                             .schema_before = before,
                                             .schema_after = op->schema_after,
                                             .ring_before = op->ring_before,
                                             .ring_after = op->ring_after};
    if (!node->fs)
        return BASE_OK;
    return nodei_discard_before_change(&change, &op->err);
}

int cluster_follow_ring(struct cluster_node *node, const struct model_schema *schema,
                        const struct model_change *entry, struct ring_state *before,
                        struct ring_state *after, struct base_err *err)
{
    const struct nodei_ring_change change = {.store = node->store,
                                             .log = cluster_node_log(node),
                                             .host_id = node->host_id,
                                             .schema_after = schema,
                                             .ring_before = before,
                                             .ring_after = after};
    int rc = BASE_OK;
    if (!node->fs)
        return BASE_OK;
    if (node->world->options.canary != CLUSTER_CANARY_VOID)
        rc = nodei_discard_after_change(&change, err);
    if (rc == BASE_OK)
        rc = nodei_changes_note_schema(node->store, schema, err);
    if (rc != BASE_OK)
        return rc;
    nodei_update_owned_ranges(node->store, &node->host_id, schema, after, entry);
    for (size_t i = 0; i < schema->table_count; i++) {
        struct lsm_table *table = lsm_table_find(node->store, schema->tables_by_id[i]->id);
        if (table && node->world->options.canary == CLUSTER_CANARY_PURGE)
            lsm_table_keep_deletions(table, INT64_MAX);
    }
    return BASE_OK;
}

bool cluster_node_is_stopped(const struct cluster_node *node)
{
    struct lsm_stats stats = {0};
    if (node->store)
        lsm_get_stats(node->store, &stats);
    return stats.stopped;
}

void cluster_store_close(struct cluster_node *node, bool crash)
{
    struct base_err err = {0};
    if (!node->store)
        return;
    for (enum lsm_cache which = 0; which < LSM_CACHE_COUNT; which++) {
        struct lsm_cache_stats stats;
        lsm_cache_get_stats(node->store, which, &stats);
        node->world->cache_hits[which] += stats.hits;
    }
    if (crash)
        sim_fs_power_off(node->fs);
    int rc = lsm_close(node->store, crash ? UINT64_MAX : 0, &err);
    node->store = NULL;
    if (node->executor.job_count)
        cluster_fail(node->world, "%s: %zu background jobs are left after the store's close",
                     node->address, node->executor.job_count);
    if (rc == BASE_E_BUSY)
        cluster_fail(node->world, "%s: the store closes with a stream open", node->address);
    if (crash)
        sim_fs_kill(node->fs); /* invalidates handles; on power loss sim_fs_crash follows */
}

int cluster_store_read(struct cluster_node *node, const struct model_read *cmd,
                       struct model_source **out, struct base_err *err)
{
    static const struct model_merge_options keep = {.keep_tombstones = true};
    if (!node->fs)
        return model_merge_open(NULL, 0, &keep, out, err);
    struct lsm_table *table = lsm_table_find(node->store, cmd->table_id);
    if (!table)
        return base_err_set(err, BASE_E_NOTFOUND, "no such table in the store");
    if (node->world->options.caching.rows_per_partition > 0 &&
        ++node->world->store_reads % 101 == 0)
        lsm_cache_invalidate(node->store,
                             (enum lsm_cache)(node->world->store_reads % LSM_CACHE_COUNT));
    return lsm_read(table, cmd,
                    model_read_needs_tombstones(cmd) &&
                        node->world->options.canary != CLUSTER_CANARY_TOMBSTONE,
                    NULL, 0, NULL, out, err);
}

/* The store's operations. */

/* Returns whether the active canary discards this write. */
static bool write_is_lost(struct cluster_node *node, const struct repl_store_op *op)
{
    struct base_reader in = base_reader(op->group);
    struct model_mutation m;
    if (!model_mutation_decode(&in, &m))
        return false;
    bool hint = base_uuid_equal(m.table_id, repl_hints_table_id),
         batch = base_uuid_equal(m.table_id, repl_batches_table_id);
    switch (node->world->options.canary) {
    case CLUSTER_CANARY_EARLY_ACK:
        return !hint && !batch && rng_one_in(&node->world->rng, 4);
    case CLUSTER_CANARY_VIEW_UPDATE: {
        const struct model_table *table =
            model_schema_table_by_id(repl_schema(node->repl), m.table_id);
        return table && table->view;
    }
    case CLUSTER_CANARY_NO_REFETCH:
        return op->salvage;
    case CLUSTER_CANARY_HINTS_DROPPED:
        return hint;
    case CLUSTER_CANARY_BATCHLOG:
        return batch && op->mutation_count == 1;
    default:
        return false;
    }
}

/* Returns the length of the batchlog record that precedes the group's writes, or 0 if there is
 * none. Used by a canary. */
static size_t record_len(const struct repl_store_op *op)
{
    struct base_reader in = base_reader(op->group);
    struct model_mutation m;
    bool record = model_mutation_decode(&in, &m) && op->mutation_count > 1 &&
                  base_uuid_equal(m.table_id, repl_batches_table_id) && m.row_count > 0;
    return record ? (size_t)(in.next - op->group.data) : 0;
}

/* Writes the table, token and timestamps of a stored mutation to the trace file. */
static void trace_mutation(struct cluster_node *node, const struct model_mutation *m)
{
    struct base_log *log = cluster_node_log(node);
    const struct model_table *table =
        log ? model_schema_table_by_id(repl_schema(node->repl), m->table_id) : NULL;
    int64_t oldest, newest;
    if (table && model_mutation_get_timestamp_range(m, &oldest, &newest))
        fprintf(node->world->trace.out,
                "    %s stores %.*s.%.*s token %" PRId64 ", timestamps %" PRId64 " to %" PRId64
                "\n",
                node->address, BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                model_token_get(m->pkey.data), oldest, newest);
}

static int store_write(struct cluster_node *node, struct repl_store_op *op)
{
    struct base_reader in = base_reader(op->group);
    struct model_mutation m;
    size_t count = 0;
    while (base_reader_left(&in)) {
        if (!model_mutation_decode(&in, &m) || !model_mutation_check(&m))
            cluster_fail(node->world, "%s: a malformed mutation was passed to the store",
                         node->address);
        count++;
        trace_mutation(node, &m);
    }
    if (count != op->mutation_count || !count)
        cluster_fail(node->world, "%s: %zu mutations in a group that says %zu", node->address,
                     count, op->mutation_count);
    if (!node->fs || write_is_lost(node, op))
        return BASE_OK;
    struct base_slice group = op->group;
    if (node->world->options.canary == CLUSTER_CANARY_BATCHLOG && record_len(op)) {
        group = base_slice(group.data + record_len(op), group.len - record_len(op));
        count--;
    }
    return (op->is_repair || op->is_streamed ? lsm_write_copy_at
            : op->is_owed                    ? lsm_write_owed_at
                          : lsm_write_at)(node->store, op->accepted_epoch, group, count,
                                          (enum lsm_durability)op->durability, op->timeout_ns,
                                          &op->err);
}

/* A canary's source, which omits one row in four, the same ones on every node. */
struct lacking {
    struct model_source source;
    struct model_source *inner;
    struct base_slice pkey;
};

static int lacking_partition(struct model_source *base, struct model_partition *out,
                             struct base_err *err)
{
    struct lacking *l = BASE_CONTAINER(base, struct lacking, source);
    int rc = l->inner->ops->partition(l->inner, out, err);
    l->pkey = out->pkey;
    return rc;
}

static int lacking_next(struct model_source *base, struct model_item *out, struct base_err *err)
{
    struct lacking *l = BASE_CONTAINER(base, struct lacking, source);
    int rc;
    do
        rc = l->inner->ops->next(l->inner, out, err);
    while (rc == BASE_OK && out->kind == MODEL_ITEM_ROW && out->ckey.len &&
           (l->pkey.data[0] + out->ckey.data[out->ckey.len - 2]) % 4 == 0);
    return rc;
}

static void lacking_close(struct model_source *base)
{
    struct lacking *l = BASE_CONTAINER(base, struct lacking, source);
    l->inner->ops->close(l->inner);
}

static const struct model_source_ops lacking_ops = {
    .partition = lacking_partition, .next = lacking_next, .close = lacking_close};

static int store_read(struct cluster_node *node, struct repl_store_op *op)
{
    struct model_source *source;
    struct lsm_table *table = op->salvage ? lsm_table_find(node->store, op->cmd->table_id) : NULL;
    int rc = table ? lsm_read_salvaged(table, op->cmd, NULL, &source, &op->err)
                   : cluster_store_read(node, op->cmd, &source, &op->err);
    if (rc != BASE_OK)
        return rc;
    struct lacking lacking = {{&lacking_ops}, source, {0}};
    if (op->cmd->filter_count && node->world->options.canary == CLUSTER_CANARY_INDEX)
        source = &lacking.source;
    if (node->fs && op->accepted_epoch)
        rc = lsm_table_check_epoch(lsm_table_find(node->store, op->cmd->table_id),
                                   op->accepted_epoch, &op->err);

    const struct model_agreement *agreement = op->cmd->agreement;
    if (agreement && node->world->options.canary == CLUSTER_CANARY_UNLISTED_GAP)
        base_buf_reset(agreement->omissions);
    if (rc == BASE_OK)
        rc = op->consume(op, source, &op->err);
    if (agreement && agreement->gap_hash && agreement->agree &&
        node->world->options.canary == CLUSTER_CANARY_UNCHECKED_GAP)
        agreement->agree(agreement->ctx);

    source->ops->close(source);
    return rc;
}

/* Returns the store's index counts or random ones, because no query result may depend on them. */
static int store_count(struct cluster_node *node, struct repl_store_op *op)
{
    struct lsm_table *table = node->fs ? lsm_table_find(node->store, op->cmd->table_id) : NULL;
    if (table && rng_chance(&node->world->rng, 50))
        return lsm_index_estimate_rows(table, op->cmd, op->counts, &op->err);
    for (size_t i = 0; i < op->cmd->filter_count; i++)
        op->counts[i] = rng_below(&node->world->rng, 10);
    return BASE_OK;
}

static int store_repair(struct cluster_node *node, struct repl_store_op *op)
{
    struct repl_store_repair *r = op->repair;
    if (!node->fs)
        return BASE_OK;
    if (op->kind == REPL_STORE_REPAIR_END)
        return lsm_repair_end(node->store, r->mark, r->at_s, r->since_s, r->repaired,
                              r->repaired_count, &op->err);
    lsm_repair_begin(node->store, r->tables, r->table_count, r->since_s, &r->mark, r->bytes);
    if (node->world->options.canary == CLUSTER_CANARY_REPAIRED_EARLY) {
        static const int64_t all[] = {INT64_MIN, INT64_MAX};
        struct model_repaired early = {r->tables, r->table_count, all, 1};
        for (size_t i = 0; i < r->table_count; i++)
            r->bytes[i].left = 0;
        return lsm_repair_end(node->store, r->mark, INT64_MAX / 2, r->since_s, &early, 1, &op->err);
    }
    return BASE_OK;
}

static void store_carry_out(struct cluster_node *node, struct repl_store_op *op)
{
    base_err_clear(&op->err);
    switch (op->kind) {
    case REPL_STORE_WRITE:
        op->rc = store_write(node, op);
        cluster_log_if_needle(node, op->rc ? "fails to store" : "stores", node->index, 0,
                              op->group);
        break;
    case REPL_STORE_READ:
        op->rc = store_read(node, op);
        break;
    case REPL_STORE_SYNC:
        op->rc = node->fs && node->world->options.canary != CLUSTER_CANARY_UNSYNCED
                     ? lsm_sync(node->store, &op->err)
                     : BASE_OK;
        break;
    case REPL_STORE_COUNT:
        op->rc = store_count(node, op);
        break;
    case REPL_STORE_REPAIR_BEGIN:
    case REPL_STORE_REPAIR_END:
        op->rc = store_repair(node, op);
        break;
    case REPL_STORE_RAISE_FENCE:
    case REPL_STORE_CLEAR_FENCE:
    case REPL_STORE_ERASE:
        nodei_change_fence(node->store, op);
        break;
    case REPL_STORE_BLOCKS:
        op->rc = node->fs ? nodei_blocks_execute(node->store, op->blocks, &op->err) : BASE_OK;
        break;
    case REPL_STORE_CHANGES:
        op->rc = node->fs ? nodei_changes_execute(node->store, op->group, op->response, &op->err)
                          : base_err_set(&op->err, BASE_E_NOTFOUND, "the node has no store");
        break;
    }
    cluster_work_post(node);
}

/* Metadata operations. */

static int before_append(struct cluster_node *node, const struct repl_meta_op *op,
                         struct base_err *err)
{
    if (op->change->kind != MODEL_CHANGE_TABLE_CREATE || !node->fs)
        return BASE_OK;
    const struct model_table *table =
        model_schema_table(op->schema_after, op->change->keyspace, op->change->name);
    BASE_ASSERT(table);
    return user_table_open(node, table, err);
}

/* Applies the new schema of an altered or truncated table to the store. */
static int follow(struct cluster_node *node, const struct repl_meta_op *op, struct base_err *err)
{
    enum model_change_kind kind = op->change->kind;
    if (!node->fs || (kind != MODEL_CHANGE_TABLE_ALTER && kind != MODEL_CHANGE_TABLE_TRUNCATE))
        return BASE_OK;
    const struct model_table *table =
        model_schema_table(op->schema_after, op->change->keyspace, op->change->name);
    BASE_ASSERT(table);
    int rc = user_table_open(node, table, err);
    for (size_t i = 0; rc == BASE_OK && i < table->view_count; i++)
        rc = user_table_open(node, table->views[i], err);
    return rc;
}

static int drop_dropped(struct cluster_node *node, const struct repl_meta_op *op,
                        const struct model_schema *before, struct base_err *err)
{
    int rc = BASE_OK;
    for (size_t i = 0; node->fs && rc == BASE_OK && i < before->table_count; i++)
        if (!model_schema_table_by_id(op->schema_after, before->tables_by_id[i]->id))
            rc = table_drop(node, before->tables_by_id[i]->id, err);
    return rc;
}

uint64_t cluster_state_digest(const struct model_schema *schema, const struct ring_state *ring)
{
    struct base_buf bytes;
    base_buf_init(&bytes, 64u << 20);
    if (model_schema_encode(schema, &bytes) != BASE_OK ||
        ring_state_encode(ring, &bytes) != BASE_OK)
        abort();
    uint64_t digest = base_checksum(bytes.data, bytes.len);
    base_buf_fini(&bytes);
    return digest;
}

struct cat_log_retention cluster_log_keep(const struct cluster_world *w)
{
    return (struct cat_log_retention){.entries = w->options.config.metadata_log_entries,
                                      .bytes = REPL_LOG_BYTES_MAX,
                                      .state_bytes_max = REPL_SNAPSHOT_SIZE_MAX};
}

/* Reports a state that is in the node's catalog, even if the operation returned an error. */
static void report_state(struct cluster_node *node, const struct repl_meta_op *op)
{
    if (node->world->on_state)
        node->world->on_state(node, op->epoch,
                              cluster_state_digest(op->schema_after, op->ring_after));
}

/* Returns true if a failed attempt at this operation has reached the catalog all the same. */
static bool is_recorded(struct cluster_node *node, const struct repl_meta_op *op)
{
    struct model_schema *schema;
    if (cat_schema_load(node->catalog, &schema, NULL) != BASE_OK)
        return false;
    const bool recorded = schema->epoch == op->epoch;
    model_schema_release(schema);
    return recorded;
}

static int meta_append(struct cluster_node *node, struct repl_meta_op *op)
{
    struct model_schema *before;
    struct base_buf ring;
    if (op->schema_after->epoch != op->epoch || op->ring_after->epoch != op->epoch)
        cluster_fail(node->world, "%s: appends entry %llu with snapshots of %llu and %llu",
                     node->address, (unsigned long long)op->epoch,
                     (unsigned long long)op->schema_after->epoch,
                     (unsigned long long)op->ring_after->epoch);
    before = model_schema_acquire(repl_schema(node->repl));
    if (before->epoch + 1 != op->epoch)
        cluster_fail(node->world, "%s: appends entry %llu after %llu", node->address,
                     (unsigned long long)op->epoch, (unsigned long long)before->epoch);
    struct cat_log_retention keep = cluster_log_keep(node->world);
    if (keep.entries != op->keep_entries)
        cluster_fail(node->world, "%s: keeps %llu entries", node->address,
                     (unsigned long long)op->keep_entries);
    base_buf_init(&ring, 64u << 20);
    int rc = ring_state_encode(op->ring_after, &ring);
    if (rc == BASE_OK)
        rc = discard_before_change(node, before, op);
    if (rc == BASE_OK)
        rc = before_append(node, op, &op->err);
    if (rc == BASE_OK && !is_recorded(node, op))
        rc = cat_log_append(node->catalog, op->epoch, op->entry, op->schema_after,
                            base_buf_view(&ring), &keep, &op->err);
    base_buf_reset(&ring);
    /* The entry may be stored even if the append returned an error. */
    bool is_there = cat_log_get(node->catalog, op->epoch, &ring, NULL) == BASE_OK;
    base_buf_fini(&ring);
    if (is_there && node->world->on_append)
        node->world->on_append(node, op->epoch, op->entry);
    if (is_there)
        report_state(node, op);
    if (rc == BASE_OK)
        rc = follow(node, op, &op->err);
    if (rc == BASE_OK)
        rc = truncate_tables(node, before, op->schema_after, &op->err);
    if (rc == BASE_OK)
        rc = drop_dropped(node, op, before, &op->err);
    if (rc == BASE_OK)
        rc = cluster_follow_ring(node, op->schema_after,
                                 op->kind == REPL_META_APPEND ? op->change : NULL, op->ring_before,
                                 op->ring_after, &op->err);
    model_schema_release(before);
    return rc;
}

/* Writes a metadata snapshot, or the first entry of a quorum recovery, to the catalog. The process
 * may end before the store is updated. */
static int install_in_catalog(struct cluster_node *node, struct repl_meta_op *op)
{
    struct base_buf ring;
    /* The entry is chosen even if the disk write fails. */
    if (op->entry.len && node->world->on_append)
        node->world->on_append(node, op->epoch, op->entry);
    base_buf_init(&ring, 64u << 20);
    int rc = ring_state_encode(op->ring_after, &ring);
    if (rc == BASE_OK && !is_recorded(node, op))
        rc = cat_log_install(node->catalog, op->schema_after, base_buf_view(&ring), "truncating",
                             (struct base_slice){0}, &op->err);
    base_buf_fini(&ring);
    if (rc == BASE_OK)
        report_state(node, op);
    return rc;
}

static int meta_install(struct cluster_node *node, struct repl_meta_op *op)
{
    struct model_schema *before = model_schema_acquire(repl_schema(node->repl));
    const struct model_schema *after = op->schema_after;
    int rc = BASE_OK;
    if (before->epoch >= op->epoch)
        cluster_fail(node->world, "%s: installs the state at %llu over %llu", node->address,
                     (unsigned long long)op->epoch, (unsigned long long)before->epoch);
    rc = discard_before_change(node, before, op);
    for (size_t i = 0; node->fs && rc == BASE_OK && i < after->table_count; i++)
        if (!model_schema_table_by_id(before, after->tables_by_id[i]->id))
            rc = user_table_open(node, after->tables_by_id[i], &op->err);
    if (rc == BASE_OK)
        rc = install_in_catalog(node, op);
    for (size_t i = 0; node->fs && rc == BASE_OK && i < after->table_count; i++)
        rc = user_table_open(node, after->tables_by_id[i], &op->err);
    if (rc == BASE_OK)
        rc = truncate_tables(node, before, op->schema_after, &op->err);
    if (rc == BASE_OK)
        rc = drop_dropped(node, op, before, &op->err);
    if (rc == BASE_OK)
        rc = cluster_follow_ring(node, op->schema_after,
                                 op->kind == REPL_META_APPEND ? op->change : NULL, op->ring_before,
                                 op->ring_after, &op->err);
    model_schema_release(before);
    node->world->installs++;
    return rc;
}

static int meta_read_log(struct cluster_node *node, struct repl_meta_op *op)
{
    struct base_buf entry;
    size_t start = op->buf->len;
    int rc = BASE_OK;
    base_buf_init(&entry, REPL_ENTRY_SIZE_MAX);
    for (uint64_t epoch = op->epoch;
         rc == BASE_OK && (op->buf->len == start || op->buf->len - start < op->bytes_max);
         epoch++) {
        base_buf_reset(&entry);
        rc = cat_log_get(node->catalog, epoch, &entry, &op->err);
        if (rc == BASE_OK)
            rc = repl_entry_put(op->buf, epoch, base_buf_view(&entry));
    }
    base_buf_fini(&entry);
    uint64_t first = 0;
    if (rc == BASE_E_NOTFOUND && op->buf->len == start &&
        (cat_log_first(node->catalog, &first, &op->err) != BASE_OK || op->epoch < first))
        return rc;
    return rc == BASE_E_NOTFOUND ? BASE_OK : rc;
}

static void meta_carry_out(struct cluster_node *node, struct repl_meta_op *op)
{
    base_err_clear(&op->err);
    switch (op->kind) {
    case REPL_META_APPEND:
        op->rc = meta_append(node, op);
        break;
    case REPL_META_INSTALL:
        op->rc = meta_install(node, op);
        break;
    case REPL_META_PUT:
        op->rc = cat_local_put(node->catalog, op->key, op->value, &op->err);
        break;
    case REPL_META_READ_LOG:
        op->rc = meta_read_log(node, op);
        break;
    }
    cluster_work_post(node);
}

/* DONE or PENDING. */

static void carry_out(struct cluster_op *op)
{
    if (op->store)
        store_carry_out(op->node, op->store);
    else
        meta_carry_out(op->node, op->meta);
    op->carried_out = true;
}

static void answer(struct cluster_op *op)
{
    struct repl_store_op *store = op->store;
    struct repl_meta_op *meta = op->meta;
    trace_add(&op->node->world->trace, store ? "store" : "meta", op->node->address,
              store ? (uint64_t)store->kind : (uint64_t)meta->kind,
              (uint64_t)(store ? store->rc : meta->rc), (struct base_slice){0});
    *op->prev = op->next;
    if (op->next)
        op->next->prev = op->prev;
    free(op);
    if (store)
        store->done(store);
    else
        meta->done(meta);
}

/* Returns the thread that executes a store operation, or a metadata operation if `op` is NULL.
 * Returns CT_THREADS if it needs none. This must agree with node/cluster/stages.c. */
static enum ct_thread_id choose_thread(const struct cluster_node *node,
                                       const struct repl_store_op *op)
{
    if (!node->threads)
        return CT_THREADS;
    if (!op)
        return CT_METADATA;
    if (op->kind == REPL_STORE_BLOCKS || op->kind == REPL_STORE_RAISE_FENCE ||
        op->kind == REPL_STORE_CLEAR_FENCE || op->is_streamed)
        return CT_STREAMING;
    return op->kind == REPL_STORE_WRITE ? CT_WRITES : CT_THREADS;
}

static void op_fired(struct cluster_world *w, struct cluster_event *event);

/* Tries a write without waiting, as the write stage does. Returns false if the write must go to the
 * throttled stage. */
static bool try_write(struct cluster_op *op)
{
    struct repl_store_op *write = op->store;
    const uint64_t timeout_ns = write->timeout_ns;
    if (op->node->fs && lsm_write_is_throttled(op->node->store, write->group))
        return false;

    write->timeout_ns = 0;
    carry_out(op);
    write->timeout_ns = timeout_ns;
    return op->carried_out = write->rc != BASE_E_OVERLOADED;
}

static void run_task(struct ct_task *task)
{
    struct cluster_op *op = BASE_CONTAINER(task, struct cluster_op, task);
    struct cluster_world *w = op->node->world;
    if (op->thread != CT_WRITES) {
        carry_out(op);
    } else if (!try_write(op)) {
        ct_submit(op->node, op->thread = CT_THROTTLED, task);
        return;
    }

    cluster_post(w, &op->event, op->node,
                 op->held_ns +
                     (rng_one_in(&w->rng, 4) ? cluster_draw_ns(w, w->options.disk_max_ns) : 0),
                 op_fired);
}

static void op_fired(struct cluster_world *w, struct cluster_event *event)
{
    struct cluster_op *op = BASE_CONTAINER(event, struct cluster_op, event);
    (void)w;
    if (op->carried_out) {
        answer(op);
        return;
    }

    op->thread = choose_thread(op->node, op->store);
    op->task.run = run_task;
    if (op->thread == CT_THREADS)
        run_task(&op->task);
    else
        ct_submit(op->node, op->thread, &op->task);
}

static struct cluster_op *op_new(struct cluster_node *node, uint64_t held_ns)
{
    struct cluster_world *w = node->world;
    struct cluster_op *op = cluster_must(calloc(1, sizeof *op));
    op->node = node;
    op->next = node->ops;
    op->prev = &node->ops;
    if (op->next)
        op->next->prev = &op->next;
    node->ops = op;
    cluster_post(w, &op->event, node,
                 held_ns + cluster_draw_ns(w, w->options.disk_max_ns) * node->slow_disk, op_fired);
    return op;
}

static bool at_once(struct cluster_node *node)
{
    return node->slow_disk == 1 && rng_chance(&node->world->rng, node->world->options.done_percent);
}

static enum repl_progress store_submit(struct repl_store *port, struct repl_store_op *store)
{
    struct cluster_node *node = BASE_CONTAINER(port, struct cluster_node, store_port);
    BASE_ASSERT(node->state != CLUSTER_NODE_DOWN);
    if (node->state == CLUSTER_NODE_DYING) {
        store->rc = base_err_set(&store->err, BASE_E_STOPPED, "the process ends");
        return REPL_DONE;
    }

    const uint64_t before_ns = ch_hold_store_op(node, store, false);
    const uint64_t after_ns = ch_hold_store_op(node, store, true);
    if (!before_ns && !after_ns && choose_thread(node, store) == CT_THREADS && at_once(node)) {
        store_carry_out(node, store);
        return REPL_DONE;
    }

    struct cluster_op *op = op_new(node, before_ns);
    op->store = store;
    op->held_ns = after_ns;
    return REPL_PENDING;
}

static enum repl_progress meta_submit(struct repl_meta *port, struct repl_meta_op *meta)
{
    struct cluster_node *node = BASE_CONTAINER(port, struct cluster_node, meta_port);
    BASE_ASSERT(node->state != CLUSTER_NODE_DOWN);
    if (node->state == CLUSTER_NODE_DYING) {
        meta->rc = base_err_set(&meta->err, BASE_E_STOPPED, "the process ends");
        return REPL_DONE;
    }
    if (!node->threads && at_once(node)) {
        meta_carry_out(node, meta);
        return REPL_DONE;
    }
    op_new(node, 0)->meta = meta;
    return REPL_PENDING;
}

/* The reserve of a full disk is never used up. */
static bool has_space(struct repl_store *port, size_t bytes, bool may_use_reserve)
{
    (void)bytes;
    return may_use_reserve || !BASE_CONTAINER(port, struct cluster_node, store_port)->is_disk_full;
}

static void note_refusal(struct repl_store *port, size_t bytes)
{
    (void)bytes;
    lsm_set_disk_full(BASE_CONTAINER(port, struct cluster_node, store_port)->store, true, 1);
}

static int check_feed(struct repl_store *port, struct base_uuid table_id, struct base_err *err)
{
    const struct cluster_node *node = BASE_CONTAINER(port, struct cluster_node, store_port);
    struct lsm_table *table = node->fs ? lsm_table_find(node->store, table_id) : NULL;
    return table ? lsm_changes_check_space(table, err) : BASE_OK;
}

const struct repl_store_ops cluster_store_ops = {store_submit, has_space, note_refusal, check_feed};
const struct repl_meta_ops cluster_meta_ops = {meta_submit};

void cluster_ops_tear(struct cluster_node *node)
{
    struct cluster_op *op = node->ops;
    while (op && (op->carried_out || !op->store || op->store->kind != REPL_STORE_WRITE))
        op = op->next;
    if (!op || !rng_chance(&node->world->rng, 50))
        return;
    sim_fs_cut_power(node->fs, SIM_FS_CHANGING, rng_below(&node->world->rng, 3));
    carry_out(op);
}

void cluster_ops_end(struct cluster_node *node, bool crash)
{
    BASE_ASSERT(node->state == CLUSTER_NODE_DYING);
    while (node->ops) {
        struct cluster_op *op = node->ops;
        cluster_cancel(node->world, &op->event);
        if (!crash && !op->carried_out)
            carry_out(op);
        /* Crash midway, after the catalog is updated but before the store is. */
        if (crash && !op->carried_out && op->meta && op->meta->kind == REPL_META_INSTALL &&
            rng_chance(&node->world->rng, 50))
            (void)!install_in_catalog(node, op->meta);
        if (crash && op->store)
            op->store->rc = base_err_set(&op->store->err, BASE_E_STOPPED, "the process ends");
        if (crash && op->meta)
            op->meta->rc = base_err_set(&op->meta->err, BASE_E_STOPPED, "the process ends");
        answer(op);
    }
}
