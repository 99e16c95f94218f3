/* Reading the staged stores of a restore as one (restore.h).
 *
 * The recovered mutations go to a store of their own, which bounds their memory. A table's source
 * merges that store with those of the nodes. Writing the mutations to the target separately would
 * be wrong: it may purge an old tombstone before the rows that it covers arrive. */
#include <stdio.h>

#include "base/clock.h"
#include "base/fs.h"
#include "base/scoped.h"
#include "features/backup/local/load.h"
#include "features/backup/restore/restore_private.h"
#include "lsm/core/shipping.h"
#include "lsm/lsm.h"
#include "model/row/read.h"
#include "model/schema/schema.h"
#include "model/type/key.h"
#include "replication/core/offline.h"
#include "replication/replication.h"
#include "ring/members.h"

#define WRITE_TIMEOUT_NS UINT64_C(600000000000)
enum { CACHE_SIZE = 2 << 20, MEMTABLE_SIZE = 32 << 20, SEGMENT_SIZE = 1 << 20 };
enum { PARTITIONS_PER_REPORT = 256, LOG_SIZE_MAX = 128 << 20 };

const struct backupi_internal_table backupi_internal_tables[] = {
    {&repl_batches_table_id, "system.batches"},
    {&repl_hints_table_id, "system.hints"},
    {&repl_paxos_table_id, "system.paxos"},
    {&repl_paxos_done_table_id, "system.paxos_done"},
};

/* Owned ranges. */

static bool is_lost(const struct backup_restore *r, size_t node, const struct model_table *table)
{
    return r->nodes[node].is_lost || backupi_restore_find_table(r, table->id)->is_lost[node];
}

static const struct backupi_ranges *get_owned(const struct backup_restore *r, size_t node,
                                              const struct model_table *table)
{
    const struct model_schema *schema = r->input.backup->schema;
    return &r->nodes[node]
                .owned[model_schema_keyspace(schema, table->keyspace) - schema->keyspaces];
}

static bool contains_token(const struct backupi_ranges *ranges, int64_t token)
{
    size_t low = 0;
    for (size_t high = ranges->count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (ranges->bounds[2 * middle + 1] < token)
            low = middle + 1;
        else
            high = middle;
    }
    return low < ranges->count && ranges->bounds[2 * low] < token;
}

static int find_owned_ranges(struct backup_restore *r, size_t node, struct base_err *err)
{
    const struct backup_set *backup = r->input.backup;
    struct backupi_ranges *owned = calloc(backup->schema->keyspace_count + 1, sizeof *owned);
    int rc = owned ? BASE_OK : base_err_no_memory(err, "compute token ranges");
    r->nodes[node].owned = owned;
    for (size_t k = 0; rc == BASE_OK && k < backup->schema->keyspace_count; k++)
        rc = backup_get_ranges(backup, &backup->nodes[node], &backup->schema->keyspaces[k],
                               &owned[k].bounds, &owned[k].count, err);
    return rc;
}

/* Stores. */

/* Opens a table that never purges a tombstone. Its rows are read once, so it is not compacted. */
static int open_table(struct lsm_store *store, struct base_uuid id, const char *name,
                      struct base_err *err)
{
    struct lsm_table *table;
    struct lsm_table_desc desc = lsm_table_desc(id, name);
    desc.gc_grace_s = INT32_MAX;
    desc.compaction.enabled = false;
    desc.keep_deletions = desc.keep_expired_cells = desc.caching.skips_key_cache = true;
    return lsm_table_open(store, &desc, &table, err);
}

static int open_user_table(struct lsm_store *store, const struct model_table *table,
                           struct base_err *err)
{
    char name[2 * MODEL_NAME_LEN_MAX + 2];
    snprintf(name, sizeof name, "%.*s.%.*s", BASE_SLICE_ARG(table->keyspace),
             BASE_SLICE_ARG(table->name));
    return open_table(store, table->id, name, err);
}

static int open_store(const struct backup_restore *r, const char *dir, bool is_read_only,
                      struct lsm_store **out, struct base_err *err)
{
    struct lsm_options options;
    lsm_options_init(&options);
    options.dir = dir;
    options.fs = is_read_only ? node_read_only_fs() : node_posix_fs();
    options.clock = node_real_clock();
    options.random = node_real_random();
    options.executor = r->executor;
    options.commitlog_segment_size = SEGMENT_SIZE;
    options.memtable_size_max = MEMTABLE_SIZE;
    options.cache_size_max = CACHE_SIZE;
    options.compaction_rate_bytes_s = 0;
    options.read_only = is_read_only;
    if (!is_read_only)
        BASE_TRY(node_executor_start_for_store(r->executor, err));
    return lsm_open(&options, out, err);
}

/* Applies a fetched piece of a node's commit log to its store, and removes the file. */
static int apply_log(const struct backupi_staged_node *node, const struct backup_file *log,
                     struct base_err *err)
{
    char path[NODE_PATH_LEN_MAX];
    struct base_buf frames = {.len_max = LOG_SIZE_MAX};
    struct base_file *file;
    backupi_join_path(path, node->dir, log->path);
    BASE_TRY(base_fs_open(node_posix_fs(), path, BASE_OPEN_READ, &file, err));

    int rc = base_err_explain(err, base_buf_reserve(&frames, log->size_bytes), "read it");
    if (rc == BASE_OK)
        rc = base_file_read(file, 0, frames.data, log->size_bytes, &frames.len, err);
    if (rc == BASE_OK)
        rc = lsm_shipping_apply(node->store, base_buf_view(&frames), err);

    base_buf_fini(&frames);
    base_file_close(file);
    return rc == BASE_OK ? base_fs_remove(node_posix_fs(), path, err)
                         : base_err_wrap(err, rc, "%s", log->path);
}

/* Brings the store of a point's base to the state of the point. */
static int apply_logs(const struct backup_restore *r, size_t index, struct base_err *err)
{
    const struct backup_node *saved = &r->input.backup->nodes[index];
    for (size_t i = saved->file_count - saved->log_count; i < saved->file_count; i++) {
        BASE_TRY(apply_log(&r->nodes[index], &saved->files[i], err));
        BASE_TRY(r->input.meter->advance(r->input.meter, saved->files[i].size_bytes, err));
    }
    return lsm_flush(r->nodes[index].store, NULL, NULL, err);
}

/* Opens the store of a node. A copy has its rows already, so it reads only the internal tables,
 * and those whose expired rows it counts. */
static int open_node(struct backup_restore *r, size_t index, struct base_err *err)
{
    struct backupi_staged_node *node = &r->nodes[index];
    char path[NODE_PATH_LEN_MAX];
    const bool has_logs = r->input.backup->nodes[index].log_count > 0;
    BASE_TRY(
        open_store(r, backupi_join_path(path, node->dir, "store"), !has_logs, &node->store, err));
    for (size_t i = 0; i < BASE_COUNT(backupi_internal_tables); i++)
        BASE_TRY(open_table(node->store, *backupi_internal_tables[i].id,
                            backupi_internal_tables[i].name, err));
    for (size_t i = 0; i < r->input.table_count; i++) {
        const struct model_table *table = r->input.tables[i];
        if (r->is_copy ? backupi_restore_find_table(r, table->id)->may_have_expired
                       : !is_lost(r, index, table))
            BASE_TRY(open_user_table(node->store, table, err));
    }
    BASE_TRY(lsm_replay(node->store, err));

    if (has_logs)
        BASE_TRY(apply_logs(r, index, err));
    return find_owned_ranges(r, index, err);
}

static void close_store(struct lsm_store **store)
{
    const int rc = *store ? lsm_close(*store, UINT64_MAX, NULL) : BASE_OK;
    BASE_ASSERT(rc != BASE_E_BUSY); /* other errors do not matter for temporary data */
    *store = NULL;
}

void backupi_restore_close_stores(struct backup_restore *r)
{
    for (size_t i = 0; r->nodes && i < r->input.backup->node_count; i++) {
        struct backupi_staged_node *node = &r->nodes[i];
        close_store(&node->store);
        for (size_t k = 0; node->owned && k < r->input.backup->schema->keyspace_count; k++)
            free(node->owned[k].bounds);
        free(node->owned);
        node->owned = NULL;
    }
    close_store(&r->recovered);
    if (r->executor)
        node_executor_close(r->executor);
    r->executor = NULL;
}

/* Recovery. These four functions implement struct repl_offline. */

static int read_internal(void *restore, size_t node, const struct model_read *cmd,
                         struct model_source **out, struct base_err *err)
{
    const struct backup_restore *r = restore;
    if (r->nodes[node].is_lost)
        return model_merge_open(NULL, 0, &(struct model_merge_options){0}, out, err);
    return lsm_read(lsm_table_find(r->nodes[node].store, cmd->table_id), cmd, false, NULL, 0, NULL,
                    out, err);
}

static bool is_replica(void *restore, size_t node, const struct model_table *table, int64_t token)
{
    return !is_lost(restore, node, table) && contains_token(get_owned(restore, node, table), token);
}

static int store_mutation(void *restore, const struct model_table *table,
                          struct base_slice mutation, struct base_err *err)
{
    struct backup_restore *r = restore;
    char path[NODE_PATH_LEN_MAX];
    BASE_TRY(r->input.meter->advance(r->input.meter, 0, err));
    if (!backupi_restore_is_selected(r, table->id))
        return BASE_OK;

    if (!r->recovered) {
        BASE_TRY(open_store(r, backupi_join_path(path, r->staging, "recovered"), false,
                            &r->recovered, err));
        BASE_TRY(lsm_replay(r->recovered, err));
    }
    if (!lsm_table_find(r->recovered, table->id))
        BASE_TRY(open_user_table(r->recovered, table, err));

    BASE_TRY(lsm_write(r->recovered, mutation, 1, LSM_DURABLE_MEMORY, WRITE_TIMEOUT_NS, err));
    r->recovered_count++;
    return BASE_OK;
}

/* A transaction is acknowledged before its rows are written, and may include a table that is not
 * being restored because too few of its replicas remain. */
static void report_missing_part(void *restore, const struct model_table *table)
{
    const struct backup_restore *r = restore;
    const struct backup_set *b = r->input.backup;
    struct backupi_staged_table *staged = backupi_restore_find_table(r, table->id);
    struct base_err lack = {0};
    if (staged->has_missing_part || !r->input.warn)
        return;

    staged->has_missing_part = true;
    for (size_t i = 0; i < b->node_count; i++)
        staged->is_lost[i] |= r->nodes[i].is_lost;
    if (backup_check_survivors(b, staged->is_lost,
                               model_schema_keyspace(b->schema, table->keyspace), NULL, NULL,
                               &lack) == BASE_OK)
        return;

    base_err_wrap(&lack, lack.code,
                  "an unfinished transaction with table %.*s.%.*s may be missing from its other "
                  "tables, wholly or in part; choose another backup to avoid that",
                  BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));
    r->input.warn(r->input.ctx, lack.text);
}

/* Fills the arrays that struct repl_offline refers to. */
static int describe_ring(const struct backup_set *backup, int64_t *repaired_s,
                         struct base_slice *dcs, struct base_err *err)
{
    for (size_t i = 0; i < backup->node_count; i++) {
        const int member = ring_member_find(backup->ring, backup->nodes[i].host_id);
        if (member >= 0)
            dcs[i] = backup->ring->members[member].dc;
    }
    for (size_t k = 0; k < backup->schema->keyspace_count; k++) {
        const struct model_keyspace *keyspace = &backup->schema->keyspaces[k];
        struct ring_placement *placement;
        BASE_TRY(ring_placement_new(backup->ring, keyspace->name, &keyspace->replication,
                                    backup->nodes[0].host_id, &placement, err));
        repaired_s[k] = placement->repaired_s;
        ring_placement_release(placement);
    }
    return BASE_OK;
}

static int recover_mutations(struct backup_restore *r, struct base_err *err)
{
    const struct backup_set *backup = r->input.backup;
    BASE_AUTO_FREE int64_t *repaired_s =
        calloc(backup->schema->keyspace_count + 1, sizeof *repaired_s);
    BASE_AUTO_FREE struct base_slice *dcs = calloc(backup->node_count, sizeof *dcs);
    const struct repl_offline cluster = {.schema = backup->schema,
                                         .ring = backup->ring,
                                         .now_s = backup->taken_us / 1000000,
                                         .repaired_s = repaired_s,
                                         .dcs = dcs,
                                         .node_count = backup->node_count,
                                         .read = read_internal,
                                         .is_replica = is_replica,
                                         .apply = store_mutation,
                                         .report_missing_part = report_missing_part,
                                         .ctx = r};

    int rc = repaired_s && dcs ? describe_ring(backup, repaired_s, dcs, err)
                               : base_err_no_memory(err, NULL);
    if (rc == BASE_OK)
        rc = repl_offline_replay_deferred(&cluster, err);
    if (rc == BASE_OK)
        rc = repl_offline_complete_paxos(&cluster, err);

    return rc == BASE_OK ? rc
                         : base_err_wrap(err, rc, "backup %s: complete its writes", backup->id);
}

int backup_restore_recover(struct backup_restore *r, uint64_t *count, struct base_err *err)
{
    BASE_ASSERT(r->stage == BACKUPI_RESTORE_FETCHED && !r->executor);
    int rc = node_executor_open(&r->executor, err);
    for (size_t i = 0; rc == BASE_OK && i < r->input.backup->node_count; i++)
        if (!r->nodes[i].is_lost && (rc = open_node(r, i, err)) != BASE_OK)
            base_err_wrap(err, rc, "backup %s: node %s", r->input.backup->id,
                          r->input.backup->nodes[i].name);
    if (rc == BASE_OK && r->input.backup->ring)
        rc = recover_mutations(r, err);

    if (rc == BASE_OK)
        r->stage = BACKUPI_RESTORE_RECOVERED;
    *count = r->recovered_count;
    return rc;
}

/* The source of one store. It skips the partitions outside `owned`, and reports its progress. */

struct store_source {
    struct model_source source, *rows;
    struct model_read cmd;
    const struct backupi_ranges *owned; /* NULL for all tokens */
    struct backup_meter *meter;
    uint64_t size_bytes, reported_bytes, partition_count;
};

/* Reports the share of the table's size that the tokens up to `pkey` stand for. */
static int report_position(struct store_source *s, struct base_slice pkey, struct base_err *err)
{
    const double share = pkey.len ? (double)model_token_get(pkey.data) / 0x1p64 + 0.5 : 1;
    const uint64_t before = s->reported_bytes;
    s->reported_bytes = (uint64_t)(share * (double)s->size_bytes);
    return s->meter->advance(s->meter, s->reported_bytes - before, err);
}

static int read_partition(struct model_source *source, struct model_partition *out,
                          struct base_err *err)
{
    struct store_source *s = BASE_CONTAINER(source, struct store_source, source);
    int rc;
    do {
        rc = s->rows->ops->partition(s->rows, out, err);
        if (rc == BASE_OK && (!out->pkey.len || ++s->partition_count % PARTITIONS_PER_REPORT == 0))
            rc = report_position(s, out->pkey, err);
    } while (rc == BASE_OK && out->pkey.len && s->owned &&
             !contains_token(s->owned, model_token_get(out->pkey.data)));
    return rc;
}

static int read_item(struct model_source *source, struct model_item *out, struct base_err *err)
{
    struct model_source *rows = BASE_CONTAINER(source, struct store_source, source)->rows;
    return rows->ops->next(rows, out, err);
}

static void close_source(struct model_source *source)
{
    struct store_source *s = BASE_CONTAINER(source, struct store_source, source);
    s->rows->ops->close(s->rows);
    free(s);
}

static uint64_t get_disk_size(struct lsm_store *store, struct base_uuid table_id)
{
    struct lsm_table *table = store ? lsm_table_find(store, table_id) : NULL;
    struct lsm_table_stats stats = {0};
    if (table)
        lsm_table_get_stats(table, &stats);
    return stats.disk_bytes;
}

static int open_source(const struct backup_restore *r, struct lsm_store *store,
                       struct base_uuid table_id, const struct backupi_ranges *owned,
                       const struct model_read *part, struct model_source **out,
                       struct base_err *err)
{
    static const struct model_source_ops ops = {
        .partition = read_partition, .next = read_item, .close = close_source};
    struct store_source *s = malloc(sizeof *s);
    if (!s)
        return base_err_no_memory(err, "read the backup");

    *s = (struct store_source){.source = {&ops},
                               .cmd = part ? *part : MODEL_READ_INIT,
                               .owned = owned,
                               .meter = r->input.meter,
                               .size_bytes = owned && !part ? get_disk_size(store, table_id) : 0};
    s->cmd.table_id = table_id;
    s->cmd.slices = part ? part->slices : model_slices_all;
    s->cmd.spares_cache = true; /* now_s is 0, so that expiring cells stay as they are */

    const int rc =
        lsm_read(lsm_table_find(store, table_id), &s->cmd, true, NULL, 0, NULL, &s->rows, err);
    if (rc == BASE_OK)
        *out = &s->source;
    else
        free(s);
    return rc;
}

/* Tables. */

uint64_t backup_restore_get_size(const struct backup_restore *r, const struct model_table *table)
{
    uint64_t size_bytes = 0;
    for (size_t i = 0; i < r->input.backup->node_count; i++)
        size_bytes += get_disk_size(r->nodes[i].store, table->id);
    return size_bytes;
}

int backup_restore_read(struct backup_restore *r, const struct model_table *table,
                        enum backup_restore_rows rows, const struct model_read *part,
                        struct model_source **out, struct base_err *err)
{
    const struct backup_set *backup = r->input.backup;
    const size_t node_count = rows == BACKUP_RESTORE_RECOVERED ? 0 : backup->node_count;
    BASE_ASSERT(r->stage == BACKUPI_RESTORE_RECOVERED);
    *out = NULL;
    if (!backupi_restore_is_selected(r, table->id))
        return base_err_set(err, BASE_E_NOTFOUND,
                            "the files of table %.*s.%.*s were not fetched; repeat the restore",
                            BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name));

    BASE_AUTO_FREE struct model_source **sources = calloc(node_count + 1, sizeof *sources);
    size_t count = 0;
    int rc = sources ? BASE_OK : base_err_no_memory(err, "read the backup");
    for (size_t i = 0; rc == BASE_OK && i < node_count; i++) {
        if (is_lost(r, i, table))
            continue;
        rc = open_source(r, r->nodes[i].store, table->id, get_owned(r, i, table), part,
                         &sources[count], err);
        count += rc == BASE_OK;
    }
    if (rc == BASE_OK && r->recovered && lsm_table_find(r->recovered, table->id)) {
        rc = open_source(r, r->recovered, table->id, NULL, part, &sources[count], err);
        count += rc == BASE_OK;
    }

    const bool is_live = rows == BACKUP_RESTORE_LIVE;
    const struct model_merge_options options = {
        .keep_tombstones = !is_live,
        .purge = {.now_s = is_live ? base_clock_wall_s(node_real_clock()) : 0,
                  .gc_before_s = INT64_MIN,
                  .purgeable_ts = INT64_MIN}};
    if (rc == BASE_OK)
        rc = model_merge_open(sources, count, &options, out, err);
    else
        while (count > 0)
            close_source(sources[--count]);

    return rc;
}

int backup_restore_count_expired(struct backup_restore *r, const struct model_table *table,
                                 uint64_t *count, struct base_err *err)
{
    struct model_source *rows;
    struct model_partition partition;
    struct model_item item;
    *count = 0;
    if (!backupi_restore_find_table(r, table->id)->may_have_expired)
        return BASE_OK;
    BASE_TRY(backup_restore_read(r, table, BACKUP_RESTORE_ALL, NULL, &rows, err));

    const int64_t saved_us = r->input.backup->taken_us;
    int rc = BASE_OK;
    while (rc == BASE_OK && (rc = rows->ops->partition(rows, &partition, err)) == BASE_OK &&
           partition.pkey.len) {
        *count += backup_row_has_expired(partition.static_row, saved_us);
        while ((rc = rows->ops->next(rows, &item, err)) == BASE_OK && item.kind != MODEL_ITEM_END)
            *count += item.kind == MODEL_ITEM_ROW && backup_row_has_expired(item.row, saved_us);
    }
    rows->ops->close(rows);
    return rc;
}
