/* The nodetool commands that operate on tables: flush, tablestats, rebuild_index, and those that
 * start, stop, configure and report compactions.
 *
 * `tablestats` uses the same keys as nodetool's -F json output. Statistics that Ringlet does not
 * measure are omitted. */
#include <strings.h>

#include "admin/admin_private.h"
#include "lsm/fence.h"
#include "lsm/index/admin.h"
#include "lsm/lsm.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"
#include "replication/replication.h"

/* Iteration over the tables that the arguments name. */

static int for_each_table_in(struct admini_call *call, const struct model_keyspace *keyspace,
                             admini_table_fn fn, void *ctx)
{
    for (size_t i = 0; i < keyspace->table_count; i++) {
        struct lsm_table *stored = lsm_table_find(call->node->store, keyspace->tables[i]->id);
        if (stored)
            BASE_TRY(fn(call, keyspace->tables[i], stored, ctx));
    }
    return BASE_OK;
}

static int with_table(struct admini_call *call, struct base_slice keyspace, struct base_slice name,
                      admini_table_fn fn, void *ctx)
{
    const struct model_table *table = model_schema_table(call->schema, keyspace, name);
    struct lsm_table *stored = table ? lsm_table_find(call->node->store, table->id) : NULL;
    if (!stored)
        return base_err_set(call->err, BASE_E_NOTFOUND, "table %.*s.%.*s does not exist",
                            BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(name));
    return fn(call, table, stored, ctx);
}

int admini_each_table(struct admini_call *call, admini_table_fn fn, void *ctx)
{
    if (call->arg_count == 0) {
        for (size_t k = 0; k < call->schema->keyspace_count; k++)
            BASE_TRY(for_each_table_in(call, &call->schema->keyspaces[k], fn, ctx));
        return BASE_OK;
    }
    const char *dot = strchr(call->args[0], '.');
    if (dot && call->arg_count == 1)
        return with_table(call, base_slice(call->args[0], (size_t)(dot - call->args[0])),
                          base_slice_str(dot + 1), fn, ctx);
    const struct model_keyspace *keyspace =
        admini_find_keyspace(call, base_slice_str(call->args[0]));
    if (!keyspace)
        return BASE_E_NOTFOUND;
    if (call->arg_count == 1)
        return for_each_table_in(call, keyspace, fn, ctx);
    for (size_t i = 1; i < call->arg_count; i++)
        BASE_TRY(with_table(call, keyspace->name, base_slice_str(call->args[i]), fn, ctx));
    return BASE_OK;
}

/* The flush, compact, cleanup, garbagecollect and upgradesstables commands. */

/* The options of one such command. */
struct maintenance {
    struct lsm_wait wait;
    enum model_overlapping granularity; /* for garbagecollect */
    bool all;                           /* for upgradesstables */
};

struct totals {
    uint64_t tables, sstables, bytes;
    uint64_t batched_major_compactions;
};

static int flush_table(struct admini_call *call, const struct model_table *table,
                       struct lsm_table *stored, void *ctx)
{
    (void)table, (void)ctx;
    return lsm_flush(call->node->store, stored, NULL, call->err);
}

static int compact_table(struct admini_call *call, const struct model_table *table,
                         struct lsm_table *stored, void *ctx)
{
    (void)table;
    return lsm_compact(call->node->store, stored, &((struct maintenance *)ctx)->wait, call->err);
}

static int cleanup_table(struct admini_call *call, const struct model_table *table,
                         struct lsm_table *stored, void *ctx)
{
    (void)table;
    return lsm_cleanup(call->node->store, stored, &((struct maintenance *)ctx)->wait, call->err);
}

static int collect_garbage(struct admini_call *call, const struct model_table *table,
                           struct lsm_table *stored, void *ctx)
{
    (void)table;
    const struct maintenance *m = ctx;
    return lsm_collect_garbage(stored, m->granularity, &m->wait, call->err);
}

static int upgrade_table(struct admini_call *call, const struct model_table *table,
                         struct lsm_table *stored, void *ctx)
{
    (void)table;
    const struct maintenance *m = ctx;
    return lsm_upgrade_sstables(stored, m->all, &m->wait, call->err);
}

static int add_to_totals(struct admini_call *call, const struct model_table *table,
                         struct lsm_table *stored, void *ctx)
{
    (void)call, (void)table;
    struct totals *totals = ctx;
    struct lsm_table_stats stats;
    lsm_table_get_stats(stored, &stats);
    totals->tables++;
    totals->sstables += stats.sstable_count;
    totals->bytes += stats.disk_bytes;
    totals->batched_major_compactions += stats.batched_major_compactions;
    return BASE_OK;
}

static bool is_node_running(void *ctx, double fraction)
{
    (void)fraction;
    return !atomic_load(&((struct node *)ctx)->is_stopping);
}

static int report_shutdown(struct admini_call *call)
{
    return base_err_set(call->err, BASE_E_CLOSED,
                        "stopped because the node is shutting down; run it again to finish");
}

/* Runs `fn` on the named tables, and writes the number of tables, and the number and size of their
 * SSTables before and after. */
static int run_maintenance(struct admini_call *call, admini_table_fn fn, struct maintenance m)
{
    struct totals before = {0}, after = {0};
    m.wait = (struct lsm_wait){is_node_running, call->node};
    int rc = admini_each_table(call, add_to_totals, &before);
    if (rc == BASE_OK)
        rc = admini_each_table(call, fn, &m);
    if (rc == BASE_E_INTERRUPTED && !is_node_running(call->node, 0))
        return report_shutdown(call);
    if (rc == BASE_OK)
        rc = admini_each_table(call, add_to_totals, &after);
    if (rc != BASE_OK)
        return rc;
    base_json_open_object(&call->json, NULL);
    admini_put_u64(call, "tables", before.tables);
    admini_put_u64(call, "sstables_before", before.sstables);
    admini_put_u64(call, "sstables_after", after.sstables);
    if (fn == collect_garbage || fn == upgrade_table) {
        admini_put_u64(call, "bytes_before", before.bytes);
        admini_put_u64(call, "bytes_after", after.bytes);
    }
    if (fn == compact_table && after.batched_major_compactions > before.batched_major_compactions)
        admini_put_bool(call, "lacked_space", true);
    base_json_close_object(&call->json);
    return BASE_OK;
}

int admini_flush(struct admini_call *call)
{
    return run_maintenance(call, flush_table, (struct maintenance){0});
}

int admini_compact(struct admini_call *call)
{
    return run_maintenance(call, compact_table, (struct maintenance){0});
}

int admini_cleanup(struct admini_call *call)
{
    return run_maintenance(call, cleanup_table, (struct maintenance){0});
}

/* Consumes the next argument and returns it. */
static const char *take_argument(struct admini_call *call)
{
    call->arg_count--;
    return *call->args++;
}

/* Consumes the next argument if it is this option, and returns whether it was. */
static bool take_option(struct admini_call *call, const char *short_name, const char *long_name)
{
    return call->arg_count &&
           (strcmp(call->args[0], short_name) == 0 || strcmp(call->args[0], long_name) == 0) &&
           take_argument(call);
}

int admini_garbagecollect(struct admini_call *call)
{
    struct maintenance m = {.granularity = MODEL_OVERLAPPING_ROW};
    if (take_option(call, "-g", "--granularity")) {
        const char *value = call->arg_count ? take_argument(call) : "";
        if (strcasecmp(value, "CELL") == 0)
            m.granularity = MODEL_OVERLAPPING_CELL;
        else if (strcasecmp(value, "ROW") != 0)
            return base_err_set(call->err, BASE_E_SYNTAX,
                                "invalid granularity \"%s\": expected ROW or CELL", value);
    }
    return run_maintenance(call, collect_garbage, m);
}

int admini_upgradesstables(struct admini_call *call)
{
    const bool all = take_option(call, "-a", "--include-all-sstables");
    return run_maintenance(call, upgrade_table, (struct maintenance){.all = all});
}

/* The rebuild_index command. */

static bool should_continue_rebuild(void *ctx, double fraction)
{
    const struct admini_call *call = ctx;
    return is_node_running(call->node, fraction) &&
           !(call->caller && nodei_interrupted(call->caller));
}

/* Stores the distinct ids of the indexes that the arguments name in `ids`, and sets *count. */
static int find_index_ids(struct admini_call *call, const struct model_table *table, uint32_t *ids,
                          size_t *count)
{
    *count = 0;
    for (size_t i = 0; i < call->arg_count; i++) {
        size_t at = 0, seen = 0;
        while (at < table->index_count &&
               !base_slice_equal(table->indexes[at].name, base_slice_str(call->args[i])))
            at++;
        if (at == table->index_count)
            return base_err_set(call->err, BASE_E_NOTFOUND,
                                "table %.*s.%.*s has no index \"%s\"; tablestats lists its indexes",
                                BASE_SLICE_ARG(table->keyspace), BASE_SLICE_ARG(table->name),
                                call->args[i]);
        while (seen < *count && ids[seen] != table->indexes[at].id)
            seen++;
        if (seen == *count)
            ids[(*count)++] = table->indexes[at].id;
    }
    return BASE_OK;
}

static void add_file_size(void *ctx, const struct lsm_index_file *file)
{
    *(uint64_t *)ctx += file->size_bytes;
}

/* Writes the number of indexes and SSTables, and the size of the indexes after the rebuild. */
static int rebuild_indexes(struct admini_call *call, const struct model_table *table,
                           struct lsm_table *stored, void *ctx)
{
    uint32_t *ids = ctx;
    size_t count;
    int rc = find_index_ids(call, table, ids, &count);
    if (rc == BASE_OK)
        rc = lsm_index_rebuild(stored, ids, count,
                               &(struct lsm_wait){should_continue_rebuild, call}, call->err);
    if (rc == BASE_E_INTERRUPTED && !is_node_running(call->node, 0))
        return report_shutdown(call);
    if (rc != BASE_OK)
        return rc;
    struct lsm_table_stats stats;
    uint64_t bytes = 0;
    lsm_table_get_stats(stored, &stats);
    for (size_t i = 0; i < count; i++)
        lsm_index_list_files(stored, ids[i], add_file_size, &bytes);
    base_json_open_object(&call->json, NULL);
    admini_put_u64(call, "indexes", count);
    admini_put_u64(call, "sstables", stats.sstable_count);
    admini_put_u64(call, "bytes", bytes);
    base_json_close_object(&call->json);
    return BASE_OK;
}

int admini_rebuild_index(struct admini_call *call)
{
    const struct base_slice keyspace = base_slice_str(take_argument(call));
    const struct base_slice table = base_slice_str(take_argument(call));
    uint32_t *ids = calloc(call->arg_count, sizeof *ids);
    int rc = ids ? with_table(call, keyspace, table, rebuild_indexes, ids)
                 : base_err_no_memory(call->err, "list the indexes");
    free(ids);
    return rc;
}

/* The stop command. */

/* Stopping a repair may start or end others, so the list is searched again each time. */
static void stop_repairs(void *ctx, struct repl *repl)
{
    const struct repl_repair *r = repl_repair_next(repl, NULL);
    const uint64_t newest = r ? r->number : 0;
    while (r) {
        const bool is_stopped = r->number <= newest && repl_repair_stop(repl, r->number);
        *(size_t *)ctx += is_stopped;
        r = repl_repair_next(repl, is_stopped ? NULL : r);
    }
}

int admini_stop(struct admini_call *call)
{
    static const struct {
        const char *name;
        unsigned kinds; /* 0 for Cassandra's operations that Ringlet never runs */
    } types[] = {
        {"COMPACTION", 1u << LSM_TASK_COMPACTION | 1u << LSM_TASK_MAJOR_COMPACTION |
                           1u << LSM_TASK_TOMBSTONE_COMPACTION},
        {"MAJOR_COMPACTION", 1u << LSM_TASK_MAJOR_COMPACTION},
        {"TOMBSTONE_COMPACTION", 1u << LSM_TASK_TOMBSTONE_COMPACTION},
        {"CLEANUP", 1u << LSM_TASK_CLEANUP},
        {"GARBAGE_COLLECT", 1u << LSM_TASK_GARBAGE_COLLECTION},
        {"UPGRADE_SSTABLES", 1u << LSM_TASK_UPGRADE},
        {"INDEX_BUILD", 1u << LSM_TASK_INDEX_BUILD},
        {"VERIFY", 1u << LSM_TASK_VERIFY},
        {"SCRUB", 1u << LSM_TASK_VERIFY},
        {"ANTICOMPACTION", 0},
        {"INDEX_SUMMARY", 0},
        {"RELOCATE", 0},
    };
    const char *name = call->args[0];
    size_t i = 0, count = 0;
    int rc = BASE_OK;
    while (i < BASE_COUNT(types) && strcasecmp(name, types[i].name) != 0)
        i++;
    const bool is_verify = i < BASE_COUNT(types) && types[i].kinds == 1u << LSM_TASK_VERIFY;
    if (is_verify)
        lsm_scrubber_cancel(call->node->store);
    else if (i < BASE_COUNT(types))
        count = lsm_stop_tasks(call->node->store, types[i].kinds);
    else if (strcasecmp(name, "VALIDATION") == 0)
        rc = nodei_is_clustered(call->node)
                 ? nodei_run_on_loop(call->node, stop_repairs, &count, call->err)
                 : BASE_OK;
    else if (strcasecmp(name, "VIEW_BUILD") == 0)
        rc = base_err_set(call->err, BASE_E_INVALID,
                          "cannot stop %s: queries need the result; drop the view instead", name);
    else
        rc = base_err_set(call->err, BASE_E_SYNTAX,
                          "cannot stop \"%s\": unknown type; see `ringlet help stop`", name);
    if (count == 0 && strcasecmp(name, "INDEX_BUILD") == 0)
        rc = base_err_set(call->err, BASE_E_INVALID,
                          "cannot stop %s: no rebuild_index is running, and queries need the "
                          "result of any other build; drop the index instead",
                          name);
    if (rc != BASE_OK)
        return rc;
    base_json_open_object(&call->json, NULL);
    if (!is_verify)
        admini_put_u64(call, "stopped", count);
    base_json_close_object(&call->json);
    return BASE_OK;
}

/* The commands for automatic compaction and its throughput. */

struct auto_compaction {
    uint64_t tables, enabled;
    bool lists_tables;
};

static int put_auto_compaction(struct admini_call *call, const struct model_table *table,
                               struct lsm_table *stored, void *ctx)
{
    struct auto_compaction *status = ctx;
    const bool is_enabled = lsm_table_get_auto_compaction(stored);
    status->tables++;
    status->enabled += is_enabled;
    if (status->lists_tables) {
        base_json_open_object(&call->json, NULL);
        admini_put_slice(call, "keyspace", table->keyspace);
        admini_put_slice(call, "table", table->name);
        admini_put_bool(call, "running", is_enabled);
        base_json_close_object(&call->json);
    }
    return BASE_OK;
}

static int report_auto_compaction(struct admini_call *call, bool lists_tables)
{
    struct auto_compaction status = {.lists_tables = lists_tables};
    base_json_open_object(&call->json, NULL);
    if (status.lists_tables)
        base_json_open_array(&call->json, "tables");
    int rc = admini_each_table(call, put_auto_compaction, &status);
    if (status.lists_tables)
        base_json_close_array(&call->json);
    admini_put_str(call, "status",
                   status.enabled == status.tables ? "running"
                   : status.enabled                ? "partially running"
                                                   : "not running");
    base_json_close_object(&call->json);
    return rc;
}

int admini_statusautocompaction(struct admini_call *call)
{
    return report_auto_compaction(call, take_option(call, "-a", "--all"));
}

static int set_table_auto_compaction(struct admini_call *call, const struct model_table *table,
                                     struct lsm_table *stored, void *ctx)
{
    (void)call, (void)table;
    lsm_table_set_auto_compaction(stored, *(const bool *)ctx);
    return BASE_OK;
}

static int set_auto_compaction(struct admini_call *call, bool is_enabled)
{
    struct totals totals = {0};
    /* A misspelt name must fail before anything changes. */
    BASE_TRY(admini_each_table(call, add_to_totals, &totals));
    BASE_TRY(admini_each_table(call, set_table_auto_compaction, &is_enabled));
    return report_auto_compaction(call, false);
}

int admini_enableautocompaction(struct admini_call *call)
{
    return set_auto_compaction(call, true);
}

int admini_disableautocompaction(struct admini_call *call)
{
    return set_auto_compaction(call, false);
}

static int report_throughput(struct admini_call *call)
{
    base_json_open_object(&call->json, NULL);
    admini_put_u64(call, "compaction_bytes_per_second", lsm_get_compaction_rate(call->node->store));
    base_json_close_object(&call->json);
    return BASE_OK;
}

int admini_getcompactionthroughput(struct admini_call *call)
{
    take_option(call, "-d", "--precise-mib");
    if (call->arg_count)
        return base_err_set(call->err, BASE_E_SYNTAX, "usage: getcompactionthroughput [-d]");
    return report_throughput(call);
}

int admini_setcompactionthroughput(struct admini_call *call)
{
    uint64_t rate;
    BASE_TRY(admini_parse_throughput(call, take_argument(call), &rate));
    lsm_set_compaction_rate(call->node->store, rate);
    return report_throughput(call);
}

/* The tablestats command. */

/* Writes the statistics of the table's secondary indexes, if it has any. */
static void put_indexes(struct admini_call *call, const struct model_table *table,
                        struct lsm_table *stored)
{
    struct lsm_index_stats index_stats[16];
    size_t count = lsm_table_get_index_stats(stored, index_stats, BASE_COUNT(index_stats));
    /* A table is not expected to have more indexes than this; any others are omitted. */
    count = count < BASE_COUNT(index_stats) ? count : BASE_COUNT(index_stats);
    if (count == 0)
        return;
    uint64_t space = 0, built = 0;
    base_json_open_object(&call->json, "secondary_indexes");
    for (size_t i = 0; i < count; i++) {
        const struct lsm_index_stats *s = &index_stats[i];
        struct base_slice name = BASE_SLICE_LIT("?");
        for (size_t k = 0; k < table->index_count; k++)
            if (table->indexes[k].id == s->id)
                name = table->indexes[k].name;
        base_json_key_slice(&call->json, name);
        base_json_open_object(&call->json, NULL);
        admini_put_bool(call, "built", s->is_built);
        admini_put_u64(call, "space_used", s->disk_bytes);
        admini_put_u64(call, "entries", s->entry_count);
        admini_put_u64(call, "sstables_built", s->sstables_built);
        base_json_close_object(&call->json);
        space += s->disk_bytes;
        built += s->is_built;
    }
    base_json_close_object(&call->json);
    admini_put_u64(call, "secondary_indexes_built", built);
    admini_put_u64(call, "space_used_by_secondary_indexes", space);
}

static int put_table(struct admini_call *call, const struct model_table *table,
                     struct lsm_table *stored, void *ctx)
{
    (void)ctx;
    struct lsm_table_stats s;
    lsm_table_get_stats(stored, &s);
    base_json_key_slice(&call->json, table->name);
    base_json_open_object(&call->json, NULL);
    admini_put_u64(call, "sstable_count", s.sstable_count);
    if (s.is_leveled) {
        base_json_open_array(&call->json, "sstables_in_each_level");
        for (size_t i = 0; i < LSM_LEVEL_COUNT; i++)
            base_json_u64(&call->json, NULL, s.sstables_per_level[i]);
        base_json_close_array(&call->json);
    }
    admini_put_u64(call, "space_used_live", s.disk_bytes);
    admini_put_u64(call, "space_used_total", s.disk_bytes);
    admini_put_ratio(call, "sstable_compression_ratio", s.disk_bytes, s.data_bytes_uncompressed);
    admini_put_u64(call, "number_of_partitions_estimate", s.partition_estimate);
    admini_put_u64(call, "number_of_rows_estimate", s.row_count_estimate);
    admini_put_u64(call, "tombstone_count", s.tombstone_count);
    admini_put_u64(call, "memtable_row_count", s.memtable_rows);
    admini_put_u64(call, "memtable_data_size", s.memtable_bytes);
    admini_put_u64(call, "memtable_switch_count", s.memtable_switches);
    admini_put_u64(call, "local_read_count", s.reads);
    admini_put_u64(call, "local_write_count", s.writes);
    admini_put_ratio(call, "local_read_write_ratio", s.reads, s.writes);
    admini_put_u64(call, "pending_compactions", s.compactions_pending);
    admini_put_u64(call, "compacted_bytes", s.compacted_bytes);
    admini_put_u64(call, "bloom_filter_checks", s.bloom_checks);
    admini_put_u64(call, "bloom_filter_false_positives", s.bloom_false_positives);
    admini_put_ratio(call, "bloom_filter_false_ratio", s.bloom_false_positives, s.bloom_checks);
    admini_put_u64(call, "compacted_partition_maximum_bytes", s.partition_size_max);
    admini_put_u64(call, "compacted_partition_mean_bytes", s.partition_size_mean);
    admini_put_u64(call, "fenced_ranges", s.fence_count);
    put_indexes(call, table, stored);
    base_json_close_object(&call->json);
    return BASE_OK;
}

/* Adds the table's reads, writes and disk usage to the lsm_table_stats at `ctx`. */
static int add_counts(struct admini_call *call, const struct model_table *table,
                      struct lsm_table *stored, void *ctx)
{
    (void)call;
    (void)table;
    struct lsm_table_stats s;
    struct lsm_table_stats *sum = ctx;
    lsm_table_get_stats(stored, &s);
    sum->reads += s.reads;
    sum->writes += s.writes;
    sum->disk_bytes += s.disk_bytes;
    return BASE_OK;
}

/* Writes the statistics of a keyspace and its tables. If `only` is not empty, lists only the table
 * of that name. */
static int put_keyspace(struct admini_call *call, const struct model_keyspace *keyspace,
                        struct base_slice only)
{
    struct lsm_table_stats sum = {0};
    int rc = for_each_table_in(call, keyspace, add_counts, &sum);
    base_json_key_slice(&call->json, keyspace->name);
    base_json_open_object(&call->json, NULL);
    admini_put_u64(call, "read_count", sum.reads);
    admini_put_u64(call, "write_count", sum.writes);
    admini_put_u64(call, "space_used_total", sum.disk_bytes);
    base_json_open_object(&call->json, "tables");
    if (rc == BASE_OK)
        rc = only.len ? with_table(call, keyspace->name, only, put_table, NULL)
                      : for_each_table_in(call, keyspace, put_table, NULL);
    base_json_close_object(&call->json);
    base_json_close_object(&call->json);
    return rc;
}

/* Usage: tablestats [keyspace | keyspace.table] … */
int admini_tablestats(struct admini_call *call)
{
    int rc = BASE_OK;
    base_json_open_object(&call->json, NULL);
    admini_put_u64(call, "total_number_of_tables", call->schema->table_count);
    for (size_t k = 0; call->arg_count == 0 && k < call->schema->keyspace_count && rc == BASE_OK;
         k++)
        rc = put_keyspace(call, &call->schema->keyspaces[k], (struct base_slice){0});
    for (size_t i = 0; i < call->arg_count && rc == BASE_OK; i++) {
        const char *arg = call->args[i], *dot = strchr(arg, '.');
        struct base_slice name = base_slice(arg, dot ? (size_t)(dot - arg) : strlen(arg));
        const struct model_keyspace *keyspace = admini_find_keyspace(call, name);
        if (!keyspace)
            return BASE_E_NOTFOUND;
        rc = put_keyspace(call, keyspace, dot ? base_slice_str(dot + 1) : (struct base_slice){0});
    }
    base_json_close_object(&call->json);
    return rc;
}

/* The compactionstats command. */

/* Writes the table's running tasks and adds their number to the uint64_t at `ctx`. */
static int put_tasks(struct admini_call *call, const struct model_table *table,
                     struct lsm_table *stored, void *ctx)
{
    static const char *const kinds[] = {[LSM_TASK_COMPACTION] = "Compaction",
                                        [LSM_TASK_INDEX_BUILD] = "Secondary index build",
                                        [LSM_TASK_VERIFY] = "Verify",
                                        [LSM_TASK_TOMBSTONE_COMPACTION] = "Tombstone Compaction",
                                        [LSM_TASK_MAJOR_COMPACTION] = "Compaction",
                                        [LSM_TASK_CLEANUP] = "Cleanup",
                                        [LSM_TASK_GARBAGE_COLLECTION] = "Remove deleted data",
                                        [LSM_TASK_UPGRADE] = "Upgrade sstables",
                                        [LSM_TASK_REQUIRED_COMPACTION] = "Compaction"};
    struct lsm_task tasks[LSM_TASKS_MAX];
    size_t count = lsm_table_get_tasks(stored, tasks);
    *(uint64_t *)ctx += count;
    for (size_t i = 0; i < count; i++) {
        base_json_open_object(&call->json, NULL);
        admini_put_str(call, "kind", kinds[tasks[i].kind]);
        base_json_string(&call->json, "keyspace", table->keyspace);
        base_json_string(&call->json, "table", table->name);
        admini_put_u64(call, "completed", tasks[i].completed);
        admini_put_u64(call, "total", tasks[i].total);
        admini_put_str(call, "unit", "bytes");
        admini_put_u64(call, "sstables", tasks[i].sstables);
        base_json_close_object(&call->json);
    }
    return BASE_OK;
}

/* Reports the running compactions, index builds and verifications, with their progress. */
int admini_compactionstats(struct admini_call *call)
{
    uint64_t count = 0;
    struct lsm_stats s;
    base_json_open_object(&call->json, NULL);
    base_json_open_array(&call->json, "tasks");
    int rc = admini_each_table(call, put_tasks, &count);
    base_json_close_array(&call->json);
    lsm_get_stats(call->node->store, &s);
    admini_put_u64(call, "concurrent_tasks", count);
    admini_put_u64(call, "compactions_completed", s.compactions);
    admini_put_u64(call, "data_compacted", s.compacted_bytes_read);
    base_json_close_object(&call->json);
    return rc;
}

int admini_flush_all(struct admini_call *call)
{
    struct admini_call all = *call;
    all.arg_count = 0;
    return admini_each_table(&all, flush_table, NULL);
}
