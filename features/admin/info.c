/* nodetool info and version, which describe the node that receives the command, and the commands
 * for the caches that info shows. */
#include <stdio.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "config.h"
#include "features/admin/admin_private.h"
#include "features/admin/monitor.h"
#include "features/admin/render/render.h"
#include "lsm/lsm.h"
#include "node/client.h"
#include "node/cluster/service.h"

enum { CACHE_MIB_MAX = 1 << 24 }; /* 16 TiB, as for the options */

/* Returns the resident memory of the whole process, including the host application's, or 0 if it
 * cannot be read. */
static uint64_t resident_bytes(void)
{
    unsigned long pages = 0, resident = 0;
    FILE *f = fopen("/proc/self/statm", "re");
    if (!f)
        return 0;
    if (fscanf(f, "%lu %lu", &pages, &resident) != 2)
        resident = 0;
    fclose(f);
    return (uint64_t)resident * (uint64_t)sysconf(_SC_PAGESIZE);
}

static int put_option(void *ctx, const char *name, const char *value)
{
    admini_put_str(ctx, name, value);
    return BASE_OK;
}

static const struct {
    const char *key, *title;
} cache_names[LSM_CACHE_COUNT] = {
    [LSM_CACHE_KEY] = {"key_cache", "Key Cache"},
    [LSM_CACHE_ROW] = {"row_cache", "Row Cache"},
    [LSM_CACHE_COUNTER] = {"counter_cache", "Counter Cache"},
};

static void put_cache(struct admini_call *call, enum lsm_cache which)
{
    struct lsm_cache_stats s;
    lsm_cache_get_stats(call->node->store, which, &s);
    base_json_open_object(&call->json, cache_names[which].key);
    admini_put_u64(call, "entries", s.entries);
    admini_put_u64(call, "size_bytes", s.size_bytes);
    admini_put_u64(call, "capacity_bytes", s.capacity_bytes);
    admini_put_u64(call, "hits", s.hits);
    admini_put_u64(call, "requests", s.requests);
    admini_put_ratio(call, "hit_rate", s.hits, s.requests);
    admini_put_u64(call, "save_period_seconds",
                   call->node->settings.caches[which].save_period_ns / 1000000000u);
    base_json_close_object(&call->json);
}

static void show_caches(struct admini_renderer *l, struct base_slice json)
{
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++) {
        const struct base_slice cache = base_json_member(json, cache_names[i].key);
        char rate[32] = "NaN";
        if (admini_get_number(cache, "requests") > 0)
            base_format(rate, sizeof rate, "%.3f", admini_get_number(cache, "hit_rate"));
        admini_put(l,
                   "%-23s: entries %.0f, size %s, capacity %s, %.0f hits, %.0f requests, %s recent "
                   "hit rate, %.0f save period in seconds\n",
                   cache_names[i].title, admini_get_number(cache, "entries"),
                   admini_get_size(cache, "size_bytes").text,
                   admini_get_size(cache, "capacity_bytes").text, admini_get_number(cache, "hits"),
                   admini_get_number(cache, "requests"), rate,
                   admini_get_number(cache, "save_period_seconds"));
    }
}

static void show_last_backup(struct admini_renderer *l, struct base_slice json)
{
    const struct base_slice age = base_json_member(json, "last_backup_age_seconds");
    if (base_slice_equal(age, BASE_SLICE_LIT("null")))
        admini_put(l, "%-23s: never\n", "Last backup");
    else
        admini_put(l, "%-23s: %.1f hours ago\n", "Last backup",
                   admini_get_number(json, "last_backup_age_seconds") / 3600);
}

void admini_show_info(struct admini_renderer *l, struct base_slice json)
{
    struct base_slice cache = base_json_member(json, "block_cache"),
                      log = base_json_member(json, "commitlog");
    if (!cache.len || !log.len) {
        if (l->rc == BASE_OK)
            l->rc = base_err_set(l->err, BASE_E_INVALID,
                                 "invalid response: block_cache or commitlog is missing");
        return;
    }

    admini_put_members(l, json, "ID                     : {id}\n");
    admini_put(l, "%-23s: %s\n", "Gossip active",
               admini_is_true(json, "gossip_active") ? "true" : "false");
    admini_put_members(l, json,
                       "Cluster                : {cluster_name}\n"
                       "Data directory         : {data_directory}\n"
                       "Process                : {process_id}\n"
                       "Load                   : {load_bytes:size}\n"
                       "Generation No          : {generation}\n"
                       "Uptime (seconds)       : {uptime_seconds}\n"
                       "Memory (resident)      : {resident_bytes:size}\n"
                       "Memtables              : {memtable_bytes:size}\n"
                       "Data Center            : {data_center}\n"
                       "Rack                   : {rack}\n"
                       "Schema epoch           : {schema_epoch}\n"
                       "Tables                 : {tables:#} ({sstables:#} SSTable{sstables:s})\n");

    show_caches(l, json);
    admini_put(
        l, "%-23s: entries %.0f, size %s, capacity %s, %.0f hits, %.0f requests, %.3f hit rate\n",
        "Block Cache", admini_get_number(cache, "entries"),
        admini_get_size(cache, "size_bytes").text, admini_get_size(cache, "capacity_bytes").text,
        admini_get_number(cache, "hits"), admini_get_number(cache, "requests"),
        admini_get_number(cache, "hit_rate"));
    admini_put_members(
        l, log,
        "Commit Log             : {size_bytes:size} in {segments:#} segment{segments:s}, "
        "{records:#} record{records:s}, {syncs:#} sync{syncs:s}\n");

    show_last_backup(l, json);
    if (admini_is_true(json, "disk_full"))
        admini_put(l, "%-23s: FULL; operations that need space are retried until it is available\n",
                   "Disk");
    if (admini_is_true(json, "writes_stopped"))
        admini_put(l,
                   "%-23s: STOPPED after a failed write; see the log, fix the disk and restart\n",
                   "Writes");

    const struct base_slice tokens = base_json_member(json, "tokens");
    if (!tokens.len)
        return;
    ADMINI_FOREACH (l, token, tokens)
        admini_put(l, "%-23s: %.*s\n", "Token", BASE_SLICE_ARG(token.value));
}

static int invalidate_cache(struct admini_call *call, enum lsm_cache which)
{
    lsm_cache_invalidate(call->node->store, which);
    put_cache(call, which);
    return BASE_OK;
}

int admini_invalidatecountercache(struct admini_call *call)
{
    return invalidate_cache(call, LSM_CACHE_COUNTER);
}

int admini_invalidatekeycache(struct admini_call *call)
{
    return invalidate_cache(call, LSM_CACHE_KEY);
}

int admini_invalidaterowcache(struct admini_call *call)
{
    return invalidate_cache(call, LSM_CACHE_ROW);
}

/* The arguments are in the order of enum lsm_cache. Nothing changes unless all are valid. */
int admini_setcachecapacity(struct admini_call *call)
{
    uint64_t mib[LSM_CACHE_COUNT];
    for (size_t i = 0; i < LSM_CACHE_COUNT; i++) {
        const char *text = call->args[i];
        if (!base_parse_u64(base_slice_str(text), CACHE_MIB_MAX, &mib[i]))
            return base_err_set(call->err, BASE_E_SYNTAX,
                                "invalid capacity \"%s\": expected a number of MiB from 0 to %d",
                                text, CACHE_MIB_MAX);
    }
    for (enum lsm_cache which = 0; which < LSM_CACHE_COUNT; which++) {
        lsm_cache_set_capacity(call->node->store, which, (uint64_t)mib[which] << 20);
        put_cache(call, which);
    }
    return BASE_OK;
}

static void put_store_stats(struct admini_call *call, const struct lsm_stats *s)
{
    base_json_open_object(&call->json, "block_cache");
    admini_put_u64(call, "entries", s->cache_entries);
    admini_put_u64(call, "size_bytes", s->cache_bytes);
    admini_put_u64(call, "capacity_bytes", call->node->settings.file_cache_size);
    admini_put_u64(call, "hits", s->cache_hits);
    admini_put_u64(call, "requests", s->cache_hits + s->cache_misses);
    admini_put_ratio(call, "hit_rate", s->cache_hits, s->cache_hits + s->cache_misses);
    base_json_close_object(&call->json);
    base_json_open_object(&call->json, "commitlog");
    admini_put_u64(call, "size_bytes", s->commitlog_bytes);
    admini_put_u64(call, "segments", s->commitlog_segments);
    admini_put_u64(call, "records", s->commitlog_records);
    admini_put_u64(call, "syncs", s->commitlog_syncs);
    base_json_close_object(&call->json);
}

static void put_last_backup(struct admini_call *call)
{
    const int64_t backup_s = backup_get_last_backup_s(call->node);
    const int64_t now_s = node_now_s(call->node), skew_s = 600;
    base_json_key(&call->json, "last_backup_age_seconds");
    if (backup_s > 0 && backup_s <= now_s + skew_s) /* a wrong clock must not make it look fresh */
        base_json_i64(&call->json, NULL, now_s > backup_s ? now_s - backup_s : 0);
    else
        base_json_null(&call->json, NULL);
}

static int put_tokens(struct admini_call *call)
{
    BASE_TRY(admini_read_cluster(call));
    base_json_open_array(&call->json, "tokens");
    for (size_t i = 0; i < call->cluster.member_count; i++) {
        const struct admini_member *member = &call->cluster.members[i];
        for (size_t k = 0; member->self && k < member->token_count; k++)
            base_json_i64(&call->json, NULL, member->tokens[k]);
    }
    base_json_close_array(&call->json);
    return BASE_OK;
}

int admini_info(struct admini_call *call)
{
    struct node *node = call->node;
    struct lsm_stats s;
    if (call->arg_count && !admini_is_option(call->args[0], "-T", "--tokens"))
        return base_err_set(call->err, BASE_E_SYNTAX, "usage: info [-T]");
    if (call->arg_count)
        BASE_TRY(put_tokens(call));

    lsm_get_stats(node->store, &s);
    admini_put_uuid(call, "id", node->identity.host_id);
    admini_put_str(call, "cluster_name", node->identity.cluster_name);
    admini_put_str(call, "release_version", PACKAGE_VERSION);
    admini_put_str(call, "data_directory", node->dir);
    admini_put_u64(call, "process_id", (uint64_t)getpid());

    admini_put_u64(call, "load_bytes", s.disk_bytes + s.memtable_bytes);
    admini_put_u64(call, "generation", atomic_load(&node->shared_state->generation));
    admini_put_u64(call, "uptime_seconds",
                   (base_clock_mono(node->clock).ns - node->started.ns) / 1000000000u);
    admini_put_u64(call, "resident_bytes", resident_bytes());
    admini_put_u64(call, "memtable_bytes", s.memtable_bytes);

    admini_put_bool(call, "gossip_active", node_is_clustered(node));
    admini_put_u64(call, "native_port", node->settings.native_transport_port);
    admini_put_str(call, "data_center", node_snitch_dc(&node->settings));
    admini_put_str(call, "rack", node_snitch_rack(&node->settings));

    admini_put_u64(call, "schema_epoch", call->schema->epoch);
    admini_put_u64(call, "tables", call->schema->table_count);
    admini_put_u64(call, "sstables", s.sstable_count);
    admini_put_u64(call, "flushes", s.flushes);
    admini_put_u64(call, "compactions", s.compactions);

    put_last_backup(call);
    admini_put_sample(call);
    base_json_bool(&call->json, "writes_stopped", s.stopped);
    base_json_bool(&call->json, "disk_full", s.disk_full);

    for (enum lsm_cache which = 0; which < LSM_CACHE_COUNT; which++)
        put_cache(call, which);
    put_store_stats(call, &s);

    base_json_open_object(&call->json, "options");
    int rc = node_settings_each(&node->settings, put_option, call);
    base_json_close_object(&call->json);
    return rc;
}

/* "messages_least" and "messages_greatest" are the lowest and highest internode messaging versions
 * that this node supports. */
int admini_version(struct admini_call *call)
{
    admini_put_str(call, "release_version", PACKAGE_VERSION);
    admini_put_u64(call, "format_version", call->node->identity.format_version);
    admini_put_u64(call, "messages_least", node_versions().least);
    admini_put_u64(call, "messages_greatest", node_versions().greatest);
    return BASE_OK;
}
