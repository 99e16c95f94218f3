/* The nodetool commands that operate on tables: flush, tablestats, rebuild_index, and those that
 * start, stop, configure and report compactions.
 *
 * `tablestats` uses the same keys as nodetool's -F json output. Statistics that Ringlet does not
 * measure are omitted. */
#include <strings.h>

#include "base/c_locale.h"
#include "base/container/arena_array.h"
#include "features/admin/admin_private.h"
#include "lsm/fence.h"
#include "lsm/index/admin.h"
#include "lsm/lsm.h"
#include "model/schema/schema.h"
#include "node/client.h"
#include "node/cluster/service.h"
#include "node/os/testing.h"
#include "node/query/statements.h"
#include "node/system/top_partitions.h"
#include "replication/replication.h"

/* Selection of the tables that the arguments name. */

static int add_table(struct admini_call *call, struct admini_table table, struct admini_tables *out)
{
    if (base_arena_array_reserve(&call->arena, (void **)&out->items, &out->cap, out->count + 1,
                                 sizeof table) != BASE_OK)
        return base_err_no_memory(call->err, NULL);
    out->items[out->count++] = table;
    return BASE_OK;
}

static int add_keyspace(struct admini_call *call, const struct model_keyspace *keyspace,
                        struct admini_tables *out)
{
    for (size_t i = 0; i < keyspace->table_count; i++) {
        struct lsm_table *stored = lsm_table_find(call->node->store, keyspace->tables[i]->id);
        if (stored)
            BASE_TRY(add_table(call, (struct admini_table){keyspace->tables[i], stored}, out));
    }
    return BASE_OK;
}

static int add_named_table(struct admini_call *call, struct base_slice keyspace,
                           struct base_slice name, struct admini_tables *out)
{
    const struct model_table *table = model_schema_table(call->schema, keyspace, name);
    struct lsm_table *stored = table ? lsm_table_find(call->node->store, table->id) : NULL;
    if (!stored)
        return base_err_set(call->err, BASE_E_NOTFOUND,
                            "table %.*s.%.*s does not exist; `ringlet tablestats` lists the tables",
                            BASE_SLICE_ARG(keyspace), BASE_SLICE_ARG(name));
    return add_table(call, (struct admini_table){table, stored}, out);
}

int admini_select_tables(struct admini_call *call, const char *const *names, size_t name_count,
                         struct admini_tables *out)
{
    *out = (struct admini_tables){0};
    if (name_count == 0) {
        for (size_t k = 0; k < call->schema->keyspace_count; k++)
            BASE_TRY(add_keyspace(call, &call->schema->keyspaces[k], out));
        return BASE_OK;
    }

    const char *dot = strchr(names[0], '.');
    if (dot && name_count == 1)
        return add_named_table(call, base_slice(names[0], (size_t)(dot - names[0])),
                               base_slice_str(dot + 1), out);

    const struct model_keyspace *keyspace = admini_find_keyspace(call, base_slice_str(names[0]));
    if (!keyspace)
        return BASE_E_NOTFOUND;
    if (name_count == 1)
        return add_keyspace(call, keyspace, out);
    for (size_t i = 1; i < name_count; i++)
        BASE_TRY(add_named_table(call, keyspace->name, base_slice_str(names[i]), out));
    return BASE_OK;
}

/* Returns the sums of the statistics that the commands report for several tables together. */
static struct lsm_table_stats sum_stats(const struct admini_tables *tables)
{
    struct lsm_table_stats sum = {0};
    for (size_t i = 0; i < tables->count; i++) {
        struct lsm_table_stats stats;
        lsm_table_get_stats(tables->items[i].stored, &stats);
        sum.reads += stats.reads;
        sum.writes += stats.writes;
        sum.sstable_count += stats.sstable_count;
        sum.disk_bytes += stats.disk_bytes;
        sum.batched_major_compactions += stats.batched_major_compactions;
    }
    return sum;
}

/* The flush, compact, cleanup, garbagecollect and upgradesstables commands. */

/* The options of one such command. */
struct maintenance {
    enum { FLUSH, COMPACT, CLEANUP, COLLECT_GARBAGE, UPGRADE } kind;
    enum model_overlapping granularity; /* for garbagecollect */
    bool all;                           /* for upgradesstables */
};

static bool is_node_running(void *ctx, double fraction)
{
    (void)fraction;
    return !atomic_load(&((struct node *)ctx)->is_stopping);
}

/* Returns `rc`, or CLOSED if it is an interrupt that a shutdown has caused. */
static int explain_interrupt(struct admini_call *call, int rc)
{
    if (rc != BASE_E_INTERRUPTED || is_node_running(call->node, 0))
        return rc;
    return base_err_set(call->err, BASE_E_CLOSED,
                        "stopped because the node is shutting down; run it again to finish");
}

/* Retains the tables until release_tables(). The command may take hours, and a schema change that
 * waited for it would keep the node behind in the metadata log. */
static void retain_tables(struct admini_call *call, const struct admini_tables *tables)
{
    for (size_t i = 0; i < tables->count; i++)
        lsm_table_retain(tables->items[i].stored);
    node_unpin_tables(call->session);
}

static void release_tables(const struct admini_tables *tables)
{
    for (size_t i = 0; i < tables->count; i++)
        lsm_table_release(tables->items[i].stored);
}

static int maintain_table(struct admini_call *call, struct lsm_table *stored, struct maintenance m)
{
    const struct lsm_wait wait = {is_node_running, call->node};
    switch (m.kind) {
    case FLUSH:
        return lsm_flush(call->node->store, stored, NULL, call->err);
    case COMPACT:
        return lsm_compact(call->node->store, stored, &wait, call->err);
    case CLEANUP:
        return lsm_cleanup(call->node->store, stored, &wait, call->err);
    case COLLECT_GARBAGE:
        return lsm_collect_garbage(stored, m.granularity, &wait, call->err);
    case UPGRADE:
        return lsm_upgrade_sstables(stored, m.all, &wait, call->err);
    }
    return BASE_E_INTERNAL;
}

/* Runs `m` on the named tables, and writes the number of tables, and the number and size of their
 * SSTables before and after. */
static int run_maintenance(struct admini_call *call, struct maintenance m)
{
    struct admini_tables tables;
    BASE_TRY(admini_select_tables(call, call->args, call->arg_count, &tables));
    const struct lsm_table_stats before = sum_stats(&tables);

    /* A table that lacks space must not keep the others from freeing some. */
    struct base_err lack = {0};
    int rc = BASE_OK;
    retain_tables(call, &tables);
    for (size_t i = 0; (rc == BASE_OK || rc == BASE_E_NOSPACE) && i < tables.count; i++)
        if ((rc = maintain_table(call, tables.items[i].stored, m)) == BASE_E_NOSPACE)
            base_err_copy(&lack, call->err);

    const struct lsm_table_stats after = sum_stats(&tables);
    release_tables(&tables);
    if (rc != BASE_E_NOSPACE)
        BASE_TRY(explain_interrupt(call, rc));
    if (lack.code)
        return base_err_set(call->err, lack.code, "%s", lack.text);

    admini_put_u64(call, "tables", tables.count);
    admini_put_u64(call, "sstables_before", before.sstable_count);
    admini_put_u64(call, "sstables_after", after.sstable_count);
    if (m.kind == COLLECT_GARBAGE || m.kind == UPGRADE) {
        admini_put_u64(call, "bytes_before", before.disk_bytes);
        admini_put_u64(call, "bytes_after", after.disk_bytes);
    }
    if (m.kind == COMPACT && after.batched_major_compactions > before.batched_major_compactions)
        admini_put_bool(call, "lacked_space", true);
    return BASE_OK;
}

int admini_flush(struct admini_call *call)
{
    return run_maintenance(call, (struct maintenance){.kind = FLUSH});
}

int admini_cleanup(struct admini_call *call)
{
    return run_maintenance(call, (struct maintenance){.kind = CLEANUP});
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
    return call->arg_count && admini_is_option(call->args[0], short_name, long_name) &&
           take_argument(call);
}

int admini_compact(struct admini_call *call)
{
    (void)take_option(call, "-s", "--split-output"); /* the output is always split */
    return run_maintenance(call, (struct maintenance){.kind = COMPACT});
}

int admini_garbagecollect(struct admini_call *call)
{
    struct maintenance m = {.kind = COLLECT_GARBAGE, .granularity = MODEL_OVERLAPPING_ROW};
    if (take_option(call, "-g", "--granularity")) {
        const char *value = call->arg_count ? take_argument(call) : "";
        if (base_strcasecmp(value, "CELL") == 0)
            m.granularity = MODEL_OVERLAPPING_CELL;
        else if (base_strcasecmp(value, "ROW") != 0)
            return base_err_set(call->err, BASE_E_SYNTAX,
                                "invalid granularity \"%s\": expected ROW or CELL", value);
    }
    return run_maintenance(call, m);
}

int admini_upgradesstables(struct admini_call *call)
{
    const bool all = take_option(call, "-a", "--include-all-sstables");
    return run_maintenance(call, (struct maintenance){.kind = UPGRADE, .all = all});
}

/* The rebuild_index command. */

static bool should_continue_rebuild(void *ctx, double fraction)
{
    const struct admini_call *call = ctx;
    return is_node_running(call->node, fraction) &&
           !(call->caller && node_interrupted(call->caller));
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

        /* An index that is named twice is listed once. */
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
int admini_rebuild_index(struct admini_call *call)
{
    const struct base_slice keyspace = base_slice_str(take_argument(call));
    const struct lsm_wait wait = {should_continue_rebuild, call};
    struct admini_tables tables = {0};
    size_t count;

    BASE_TRY(add_named_table(call, keyspace, base_slice_str(take_argument(call)), &tables));
    struct lsm_table *stored = tables.items[0].stored;
    uint32_t *ids = base_arena_alloc(&call->arena, call->arg_count * sizeof *ids);
    if (!ids)
        return base_err_no_memory(call->err, "list the indexes");

    BASE_TRY(find_index_ids(call, tables.items[0].table, ids, &count));
    retain_tables(call, &tables);
    const int rc = lsm_index_rebuild(stored, ids, count, &wait, call->err);

    uint64_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        lsm_index_list_files(stored, ids[i], add_file_size, &bytes);
    admini_put_u64(call, "indexes", count);
    admini_put_u64(call, "sstables", sum_stats(&tables).sstable_count);
    admini_put_u64(call, "bytes", bytes);
    release_tables(&tables);
    return explain_interrupt(call, rc);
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
    while (i < BASE_COUNT(types) && base_strcasecmp(name, types[i].name) != 0)
        i++;

    const bool is_verify = i < BASE_COUNT(types) && types[i].kinds == 1u << LSM_TASK_VERIFY;
    if (is_verify)
        lsm_scrubber_cancel(call->node->store);
    else if (i < BASE_COUNT(types))
        count = lsm_stop_tasks(call->node->store, types[i].kinds);
    else if (base_strcasecmp(name, "VALIDATION") == 0)
        rc = node_is_clustered(call->node)
                 ? node_run_on_loop(call->node, stop_repairs, &count, call->err)
                 : BASE_OK;
    else if (base_strcasecmp(name, "VIEW_BUILD") == 0)
        rc = base_err_set(call->err, BASE_E_INVALID,
                          "cannot stop %s: queries need the result; drop the view instead", name);
    else
        rc = base_err_set(call->err, BASE_E_SYNTAX,
                          "cannot stop \"%s\": unknown type; see `ringlet help stop`", name);

    if (count == 0 && base_strcasecmp(name, "INDEX_BUILD") == 0)
        rc = base_err_set(call->err, BASE_E_INVALID,
                          "cannot stop %s: no rebuild_index is running, and queries need the "
                          "result of any other build; drop the index instead",
                          name);
    if (!is_verify)
        admini_put_u64(call, "stopped", count);
    return rc;
}

/* The commands for automatic compaction and its throughput. */

static int report_auto_compaction(struct admini_call *call, bool lists_tables)
{
    struct admini_tables tables;
    size_t enabled = 0;
    BASE_TRY(admini_select_tables(call, call->args, call->arg_count, &tables));

    if (lists_tables)
        base_json_open_array(&call->json, "tables");
    for (size_t i = 0; i < tables.count; i++) {
        const bool is_enabled = lsm_table_get_auto_compaction(tables.items[i].stored);
        enabled += is_enabled;
        if (lists_tables) {
            base_json_open_object(&call->json, NULL);
            admini_put_slice(call, "keyspace", tables.items[i].table->keyspace);
            admini_put_slice(call, "table", tables.items[i].table->name);
            admini_put_bool(call, "running", is_enabled);
            base_json_close_object(&call->json);
        }
    }
    if (lists_tables)
        base_json_close_array(&call->json);

    const char *otherwise = enabled ? "partially running" : "not running";
    admini_put_str(call, "status", enabled == tables.count ? "running" : otherwise);
    return BASE_OK;
}

int admini_statusautocompaction(struct admini_call *call)
{
    return report_auto_compaction(call, take_option(call, "-a", "--all"));
}

static int set_auto_compaction(struct admini_call *call, bool is_enabled)
{
    struct admini_tables tables;
    BASE_TRY(admini_select_tables(call, call->args, call->arg_count, &tables));
    for (size_t i = 0; i < tables.count; i++)
        lsm_table_set_auto_compaction(tables.items[i].stored, is_enabled);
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
    admini_put_u64(call, "compaction_bytes_per_second", lsm_get_compaction_rate(call->node->store));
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

/* Writes the table's top partitions, unless the caller may not read it. */
static int put_top_partitions(struct admini_call *call, const struct model_table *table,
                              struct lsm_table *stored)
{
    struct node_client *client = call->limited_client;
    struct lsm_top_partitions top;
    BASE_AUTO_ARENA(arena);
    const int rc = client && !client->principal
                       ? BASE_E_UNAUTHORIZED
                       : node_get_top_partitions(client ? &client->ports : NULL, call->schema,
                                                 table, stored, &arena, &top);
    if (rc == BASE_E_UNAUTHORIZED || rc == BASE_E_UNAVAILABLE) {
        admini_put_str(call, "top_partitions",
                       "hidden; they need a token or a role that may read the table");
        return BASE_OK;
    }
    BASE_TRY(base_err_explain(call->err, rc, "list the top partitions"));

    admini_put_u64(call, NODE_TOP_UPDATED_MEMBER, (uint64_t)top.updated_s * 1000);
    for (size_t kind = 0; kind < LSM_TOP_KINDS; kind++) {
        base_json_open_object(&call->json, node_top_names[kind].member);
        for (size_t i = 0; i < top.counts[kind]; i++) {
            base_json_key_slice(&call->json, top.lists[kind][i].key);
            base_json_u64(&call->json, NULL, top.lists[kind][i].value);
        }
        base_json_close_object(&call->json);
    }
    return BASE_OK;
}

static int put_table(struct admini_call *call, const struct model_table *table,
                     struct lsm_table *stored)
{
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
    BASE_TRY(put_top_partitions(call, table, stored));
    base_json_close_object(&call->json);
    return BASE_OK;
}

/* Writes the statistics of a keyspace and its tables. If `only` is not empty, lists only the table
 * of that name. */
static int put_keyspace(struct admini_call *call, const struct model_keyspace *keyspace,
                        struct base_slice only)
{
    struct admini_tables tables = {0};
    BASE_TRY(add_keyspace(call, keyspace, &tables));
    const struct lsm_table_stats sum = sum_stats(&tables);
    if (only.len) {
        tables.count = 0;
        BASE_TRY(add_named_table(call, keyspace->name, only, &tables));
    }

    base_json_key_slice(&call->json, keyspace->name);
    base_json_open_object(&call->json, NULL);
    admini_put_u64(call, "read_count", sum.reads);
    admini_put_u64(call, "write_count", sum.writes);
    admini_put_u64(call, "space_used_total", sum.disk_bytes);

    base_json_open_object(&call->json, "tables");
    for (size_t i = 0; i < tables.count; i++)
        BASE_TRY(put_table(call, tables.items[i].table, tables.items[i].stored));
    base_json_close_object(&call->json);
    base_json_close_object(&call->json);
    return BASE_OK;
}

/* Usage: tablestats [keyspace | keyspace.table] … */
int admini_tablestats(struct admini_call *call)
{
    admini_put_u64(call, "total_number_of_tables", call->schema->table_count);
    for (size_t k = 0; call->arg_count == 0 && k < call->schema->keyspace_count; k++)
        BASE_TRY(put_keyspace(call, &call->schema->keyspaces[k], (struct base_slice){0}));
    for (size_t i = 0; i < call->arg_count; i++) {
        const char *arg = call->args[i], *dot = strchr(arg, '.');
        struct base_slice name = base_slice(arg, dot ? (size_t)(dot - arg) : strlen(arg));
        const struct model_keyspace *keyspace = admini_find_keyspace(call, name);
        if (!keyspace)
            return BASE_E_NOTFOUND;
        BASE_TRY(put_keyspace(call, keyspace, base_slice_str(dot ? dot + 1 : "")));
    }
    return BASE_OK;
}

/* The compactionstats command. */

/* Writes the table's running tasks and returns their number. */
static size_t put_tasks(struct admini_call *call, const struct model_table *table,
                        struct lsm_table *stored)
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
    return count;
}

/* Reports the running compactions, index builds and verifications, with their progress. */
int admini_compactionstats(struct admini_call *call)
{
    uint64_t count = 0;
    struct lsm_stats s;
    struct admini_tables tables;
    BASE_TRY(admini_select_tables(call, NULL, 0, &tables));
    base_json_open_array(&call->json, "tasks");
    for (size_t i = 0; i < tables.count; i++)
        count += put_tasks(call, tables.items[i].table, tables.items[i].stored);
    base_json_close_array(&call->json);
    lsm_get_stats(call->node->store, &s);
    admini_put_u64(call, "concurrent_tasks", count);
    admini_put_u64(call, "compactions_completed", s.compactions);
    admini_put_u64(call, "data_compacted", s.compacted_bytes_read);
    return BASE_OK;
}

int admini_refreshsizeestimates(struct admini_call *call)
{
    admini_put_str(call, "result", "size estimates are always current");
    return BASE_OK;
}

/* The callers lack the flag USES_TABLES, so each table is protected here from a DROP. */
int admini_flush_all(struct admini_call *call)
{
    struct model_schema *schema = node_schema(call->node);
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < schema->table_count; i++) {
        struct node_table_ref ref;
        node_enter_store(call->session);
        if (node_table_find(call->session, schema->tables_by_id[i], &ref, NULL) == BASE_OK)
            rc = lsm_flush(call->node->store, ref.table, NULL, call->err);
        node_leave_store(call->session);
        node_pause_point("table-flushed");
    }

    model_schema_release(schema);
    return rc;
}
