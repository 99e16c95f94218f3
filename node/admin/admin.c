/* The nodetool commands. Each command returns one JSON document, which render.c formats as text.
 * This file has the command table, the dispatcher, shared helpers, and the commands info and
 * version. The other commands are in tables.c, cluster.c, work.c and the other files of this
 * directory.
 *
 * A command with the flag TABLES runs inside its own session, so that no table can be dropped while
 * it is in use: DROP waits for a running flush or compaction of any table. Commands that query or
 * wait for the cluster run outside a session and therefore block nothing. To add a command, add a
 * row to the table. */
#include <stdio.h>
#include <unistd.h>

#include "config.h"
#include "lsm/lsm.h"
#include "node/admin/admin_private.h"
#include "node/admin/render.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/config/snitch.h"
#include "node/core/core.h"

/* Shared helpers. */

void nodei_admin_u64(struct nodei_admin *call, const char *key, uint64_t value)
{
    base_json_key(&call->json, key);
    base_json_u64(&call->json, value);
}

void nodei_admin_str(struct nodei_admin *call, const char *key, const char *value)
{
    base_json_key(&call->json, key);
    base_json_str(&call->json, value);
}

void nodei_admin_slice(struct nodei_admin *call, const char *key, struct base_slice value)
{
    base_json_key(&call->json, key);
    base_json_string(&call->json, value);
}

void nodei_admin_bool(struct nodei_admin *call, const char *key, bool value)
{
    base_json_key(&call->json, key);
    base_json_bool(&call->json, value);
}

void nodei_admin_double(struct nodei_admin *call, const char *key, double value)
{
    base_json_key(&call->json, key);
    base_json_double(&call->json, value);
}

void nodei_admin_ratio(struct nodei_admin *call, const char *key, uint64_t part, uint64_t whole)
{
    nodei_admin_double(call, key, whole ? (double)part / (double)whole : 0.0);
}

const struct base_keyspace *nodei_admin_keyspace(struct nodei_admin *call, struct base_slice name)
{
    const struct base_keyspace *keyspace = base_schema_keyspace(call->schema, name);
    if (!keyspace)
        base_err_set(call->err, BASE_E_NOTFOUND, "there is no keyspace %.*s", BASE_SLICE_ARG(name));
    return keyspace;
}

/* The info and version commands. */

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
    nodei_admin_str(ctx, name, value);
    return BASE_OK;
}

static void put_store(struct nodei_admin *call, const struct lsm_stats *s)
{
    base_json_key(&call->json, "block_cache");
    base_json_open_object(&call->json);
    nodei_admin_u64(call, "entries", s->cache_entries);
    nodei_admin_u64(call, "size_bytes", s->cache_bytes);
    nodei_admin_u64(call, "capacity_bytes", call->node->settings.file_cache_size);
    nodei_admin_u64(call, "hits", s->cache_hits);
    nodei_admin_u64(call, "requests", s->cache_hits + s->cache_misses);
    nodei_admin_ratio(call, "hit_rate", s->cache_hits, s->cache_hits + s->cache_misses);
    base_json_close_object(&call->json);
    base_json_key(&call->json, "commitlog");
    base_json_open_object(&call->json);
    nodei_admin_u64(call, "size_bytes", s->commitlog_bytes);
    nodei_admin_u64(call, "segments", s->commitlog_segments);
    nodei_admin_u64(call, "records", s->commitlog_records);
    nodei_admin_u64(call, "syncs", s->commitlog_syncs);
    base_json_close_object(&call->json);
}

static int run_info(struct nodei_admin *call)
{
    struct node *node = call->node;
    struct lsm_stats s;
    char id[37];
    lsm_get_stats(node->store, &s);
    base_uuid_print(node->identity.host_id, id);
    base_json_open_object(&call->json);
    nodei_admin_str(call, "id", id);
    nodei_admin_str(call, "cluster_name", node->identity.cluster_name);
    nodei_admin_str(call, "release_version", PACKAGE_VERSION);
    nodei_admin_str(call, "data_directory", node->dir);
    nodei_admin_u64(call, "process_id", (uint64_t)getpid());
    nodei_admin_u64(call, "load_bytes", s.disk_bytes);
    nodei_admin_u64(call, "generation", node->identity.generation);
    nodei_admin_u64(call, "uptime_seconds",
                    (base_clock_mono(node->clock).ns - node->started.ns) / 1000000000u);
    nodei_admin_u64(call, "resident_bytes", resident_bytes());
    nodei_admin_u64(call, "memtable_bytes", s.memtable_bytes);
    nodei_admin_bool(call, "gossip_active", nodei_is_clustered(node));
    nodei_admin_str(call, "data_center", nodei_snitch_dc(&node->settings));
    nodei_admin_str(call, "rack", nodei_snitch_rack(&node->settings));
    nodei_admin_u64(call, "schema_epoch", call->schema->epoch);
    nodei_admin_u64(call, "tables", call->schema->table_count);
    nodei_admin_u64(call, "sstables", s.sstable_count);
    nodei_admin_u64(call, "flushes", s.flushes);
    nodei_admin_u64(call, "compactions", s.compactions);
    base_json_key(&call->json, "writes_stopped");
    base_json_bool(&call->json, s.stopped);
    base_json_key(&call->json, "disk_full");
    base_json_bool(&call->json, s.disk_full);
    put_store(call, &s);
    base_json_key(&call->json, "options");
    base_json_open_object(&call->json);
    int rc = nodei_settings_each(&node->settings, put_option, call);
    base_json_close_object(&call->json);
    base_json_close_object(&call->json);
    return rc;
}

static int run_version(struct nodei_admin *call)
{
    base_json_open_object(&call->json);
    nodei_admin_str(call, "release_version", PACKAGE_VERSION);
    nodei_admin_u64(call, "format_version", call->node->identity.format_version);
    nodei_admin_u64(call, "messages_least", nodei_versions().least);
    nodei_admin_u64(call, "messages_greatest", nodei_versions().greatest);
    base_json_close_object(&call->json);
    return BASE_OK;
}

/* The command table. */

#define CHANGES 1u /* changes state; over HTTP, requires POST and the token */
#define TABLES 2u  /* runs inside a session, because it uses tables and the store */
#define LOCAL 4u   /* needs local files, which a coordinator-only node does not have */
#define LONG 8u    /* may take hours; scheduled so that it does not block short commands */
#define READ_ONLY_WITHOUT_ARGS 16u /* with CHANGES: read-only when it has no arguments */
#define IRREVERSIBLE 32u           /* irreversible; the dashboard asks for confirmation */
#define TABLES_HELP                                                                                \
    "Without arguments, applies to all tables. A table can also be named as KEYSPACE.TABLE.\n"
#define DATA_HELP "--data DIR opens a standalone data directory instead of contacting a node.\n"
#define OWNS_HELP                                                                                  \
    "The Owns column counts the replicas of KEYSPACE. Without KEYSPACE, it covers all keyspaces\n" \
    "if they have the same replication settings.\n"

/* To add a command, add a row here and write the functions that it names. */
static const struct command {
    struct node_admin_command about; /* texts for `ringlet help` and the man page */
    unsigned flags;
    size_t arg_count_min, arg_count_max;
    int (*run)(struct nodei_admin *call);
    void (*show)(struct nodei_layout *l, struct base_slice json); /* NULL: print the JSON */
} commands[] = {
    {{"assassinate", "ADDRESS", "Remove a member immediately, whatever its state (last resort)",
      "Rows that no other replica has are lost. ADDRESS is the same as for removenode.\n"},
     CHANGES | IRREVERSIBLE,
     1,
     1,
     nodei_admin_assassinate,
     nodei_show_result},
    {{"cleanup", "[KEYSPACE [TABLE …]]",
      "Remove rows that now belong to other members (nodetool cleanup)",
      TABLES_HELP
      "A node cleans up automatically after rows have moved; this command waits for that.\n"},
     CHANGES | TABLES | LOCAL | LONG,
     0,
     SIZE_MAX,
     nodei_admin_cleanup,
     nodei_show_cleanup},
    {{"compact", "[KEYSPACE [TABLE …]]",
      "Merge all SSTables of a table into one (nodetool compact)",
      TABLES_HELP "Blocks until compaction finishes and prints progress to stderr.\n"},
     CHANGES | TABLES | LOCAL | LONG,
     0,
     SIZE_MAX,
     nodei_admin_compact,
     nodei_show_compact},
    {{"compactionstats", "", "Show the progress of running compactions and index builds", ""},
     TABLES | LOCAL,
     0,
     0,
     nodei_admin_compactionstats,
     nodei_show_compactionstats},
    {{"decommission", "[--force]", "Stream this node's rows to other members and leave the cluster",
      "Blocks until the rows have been transferred; then the node exits.\n"
      "  --force  Proceed even if a keyspace would have fewer replicas than its replication "
      "factor\n"},
     CHANGES | LOCAL | LONG | IRREVERSIBLE,
     0,
     1,
     nodei_admin_decommission,
     nodei_show_result},
    {{"describecluster", "",
      "Show the cluster's name, snitch, schema versions, data centres and keyspaces", ""},
     0,
     0,
     0,
     nodei_admin_describecluster,
     nodei_show_describecluster},
    {{"drain", "", "Stop accepting clients, finish running requests and flush (nodetool drain)",
      "The process keeps running until it is terminated. SIGTERM also drains the node.\n"},
     CHANGES | LOCAL | IRREVERSIBLE,
     0,
     0,
     nodei_admin_drain,
     nodei_show_drain},
    {{"flush", "[KEYSPACE [TABLE …]]", "Flush memtables to SSTables (nodetool flush)", TABLES_HELP},
     CHANGES | TABLES | LOCAL,
     0,
     SIZE_MAX,
     nodei_admin_flush,
     nodei_show_flush},
    {{"getendpoints", "KEYSPACE TABLE KEY",
      "Show the replicas of a partition (nodetool getendpoints)",
      "Write KEY as in CQL, without quotes. Write a composite key as a:b (escape a colon in a\n"
      "value as \\:), or pass one argument per column.\n"},
     0,
     3,
     SIZE_MAX,
     nodei_admin_getendpoints,
     nodei_show_getendpoints},
    {{"getlogginglevels", "", "Show the log levels that have been set, by module", ""},
     0,
     0,
     0,
     nodei_admin_getlogginglevels,
     nodei_show_logginglevels},
    {{"getstreamthroughput", "", "Show the outbound streaming limit", ""},
     0,
     0,
     0,
     nodei_admin_getstreamthroughput,
     nodei_show_streamthroughput},
    {{"gossipinfo", "", "Show this node's gossip information about each member", ""},
     0,
     0,
     0,
     nodei_admin_gossipinfo,
     nodei_show_gossipinfo},
    {{"info", "", "Show the node's identity, uptime, load, memory and caches (nodetool info)", ""},
     LOCAL,
     0,
     0,
     run_info,
     nodei_show_info},
    {{"listpendinghints", "", "List the hints that this node stores for other nodes", ""},
     LOCAL,
     0,
     0,
     nodei_admin_listpendinghints,
     nodei_show_listpendinghints},
    {{"netstats", "", "Show internode message and read repair statistics", ""},
     0,
     0,
     0,
     nodei_admin_netstats,
     nodei_show_netstats},
    {{"pausehandoff", "", "Pause hint delivery", ""},
     CHANGES | LOCAL,
     0,
     0,
     nodei_admin_pausehandoff,
     nodei_show_handoff},
    {{"proxyhistograms", "", "Show the latencies of requests coordinated by this node", ""},
     0,
     0,
     0,
     nodei_admin_proxyhistograms,
     nodei_show_proxyhistograms},
    {{"recover", "[--yes] [HOST_ID …]",
      "Restore the metadata log's quorum after most voters are permanently lost",
      "Reports which members are unreachable and what would be lost with them. See also\n"
      "`ringlet cluster recover`, which asks for confirmation.\n"
      "  --yes    Perform the recovery\n"
      "  HOST_ID  Do nothing if a member other than these is also unreachable\n"},
     CHANGES | LOCAL | LONG | IRREVERSIBLE,
     0,
     SIZE_MAX,
     nodei_admin_recover,
     nodei_show_recover},
    {{"removenode", "ADDRESS [--force]",
      "Remove a dead member and stream its rows from the remaining replicas",
      "ADDRESS is an address (127.0.0.2 or 127.0.0.2:7000) or a host id. If the member returns,\n"
      "it is notified of its removal.\n"},
     CHANGES | IRREVERSIBLE,
     1,
     2,
     nodei_admin_removenode,
     nodei_show_result},
    {{"repair",
      "[-pr] [-full] [-dc DC | -local] [-st TOKEN] [-et TOKEN] [--without HOST] [KEYSPACE [TABLE "
      "…]]",
      "Run anti-entropy repair between this node's ranges and their other replicas",
      "Each replica receives the data that it lacks. Blocks until the repair finishes.\n"
      "Every node also repairs automatically once per repair_interval.\n"
      "  -pr             Repair only this node's primary ranges (when running on every node)\n"
      "  -full           Include already repaired data (after disk data loss or a backup restore)\n"
      "  -dc DC          Repair only the replicas in these data centres\n"
      "  -local          Repair only the replicas in the local data centre\n"
      "  -st TOKEN       Start of the range (exclusive)\n"
      "  -et TOKEN       End of the range (inclusive)\n"
      "  --without HOST  Exclude HOST, which is down, from this and later repairs; otherwise\n"
      "                  tombstones are kept until it is repaired. HOST keeps its place in the\n"
      "                  ring and receives all its rows again when it returns. Writes that only\n"
      "                  HOST had acknowledged are lost.\n"},
     CHANGES | LOCAL | LONG,
     0,
     SIZE_MAX,
     nodei_admin_repair,
     nodei_show_repair},
    {{"repair_admin", "[list | cancel ID]",
      "Show the progress of repairs running on this node, or cancel one", ""},
     CHANGES | LOCAL | READ_ONLY_WITHOUT_ARGS,
     0,
     2,
     nodei_admin_repair_admin,
     nodei_show_repair_admin},
    {{"resumehandoff", "", "Resume hint delivery", ""},
     CHANGES | LOCAL,
     0,
     0,
     nodei_admin_resumehandoff,
     nodei_show_handoff},
    {{"ring", "[KEYSPACE]", "Show every token and its owner", OWNS_HELP},
     0,
     0,
     1,
     nodei_admin_ring,
     nodei_show_ring},
    {{"scrub", "[--data DIR] [-s] [-ns] [KEYSPACE [TABLE …]]",
      "Salvage corrupt SSTables, accept the loss of the rest, and lift the fences",
      TABLES_HELP
      "Keeps every readable row and lists the token ranges that were lost. Deleted rows may "
      "return\n"
      "there. Use it only if no other replica has the data: a cluster heals without it.\n"
      "Unreadable blocks are always skipped (-s), and no snapshot is taken (-ns): copy the data\n"
      "directory first if you want to keep the corrupt files.\n" DATA_HELP},
     CHANGES | LOCAL | LONG | IRREVERSIBLE,
     0,
     SIZE_MAX,
     nodei_admin_scrub,
     nodei_show_scrub},
    {{"setlogginglevel", "[PART [LEVEL]]", "Set the log level of a module",
      "PART is a submodule (lsm.compaction, replication.gossip, …), a module (lsm) or ROOT.\n"
      "LEVEL is ALL, TRACE, DEBUG, INFO, WARN, ERROR or OFF. Without LEVEL, a submodule inherits\n"
      "its module's level. Without arguments, restores the startup levels (option "
      "logging_levels).\n"},
     CHANGES,
     0,
     2,
     nodei_admin_setlogginglevel,
     nodei_show_nothing},
    {{"setstreamthroughput", "MIB",
      "Set the outbound streaming limit in MiB/s until the next restart (0 = unlimited)", ""},
     CHANGES | LOCAL,
     1,
     1,
     nodei_admin_setstreamthroughput,
     nodei_show_streamthroughput},
    {{"status", "[KEYSPACE]",
      "Show each member's state, load, tokens and ownership (nodetool status)", OWNS_HELP},
     0,
     0,
     1,
     nodei_admin_status,
     nodei_show_status},
    {{"statushandoff", "", "Show whether hints are being delivered", ""},
     LOCAL,
     0,
     0,
     nodei_admin_statushandoff,
     nodei_show_handoff},
    {{"stop", "VERIFY | SCRUB", "Cancel running verifications and scrubs (nodetool stop)",
      "Either word cancels both commands and the current pass of the background scrubber.\n"},
     CHANGES | LOCAL,
     1,
     1,
     nodei_admin_stop,
     nodei_show_nothing},
    {{"tablestats", "[KEYSPACE | KEYSPACE.TABLE …]",
      "Show sizes and counts for each table (nodetool tablestats)", TABLES_HELP},
     TABLES | LOCAL,
     0,
     SIZE_MAX,
     nodei_admin_tablestats,
     nodei_show_tablestats},
    {{"tpstats", "", "Show active, pending and completed tasks per pool, and dropped messages", ""},
     0,
     0,
     0,
     nodei_admin_tpstats,
     nodei_show_tpstats},
    {{"truncatehints", "[ADDRESS …]", "Delete the hints for the given nodes, or all hints",
      "ADDRESS is an address (127.0.0.2 or 127.0.0.2:7000) or a host id.\n"},
     CHANGES | LOCAL | IRREVERSIBLE,
     0,
     SIZE_MAX,
     nodei_admin_truncatehints,
     nodei_show_truncatehints},
    {{"verify", "[--data DIR] [-e] [-f] [KEYSPACE [TABLE …]]",
      "Check all SSTables and index files, and fence unreadable ranges",
      TABLES_HELP
      "Exits with status 1 if a file is corrupt or a range is fenced. `compactionstats` shows the\n"
      "progress. Every block is always read (-e), and nodetool's -f is not required.\n" DATA_HELP},
     CHANGES | LOCAL | LONG,
     0,
     SIZE_MAX,
     nodei_admin_verify,
     nodei_show_verify},
    {{"version", "", "Show the node's version", ""}, 0, 0, 0, run_version, nodei_show_version},
    {{"viewbuildstatus", "KEYSPACE VIEW | KEYSPACE.VIEW",
      "Show whether each member has built a materialized view", ""},
     LONG,
     1,
     2,
     nodei_admin_viewbuildstatus,
     nodei_show_viewbuildstatus},
};

const struct node_admin_command *node_admin_command(size_t i)
{
    return i < BASE_COUNT(commands) ? &commands[i].about : NULL;
}

static const struct command *find_command(const char *name)
{
    for (size_t i = 0; i < BASE_COUNT(commands); i++)
        if (strcmp(name, commands[i].about.name) == 0)
            return &commands[i];
    return NULL;
}

bool node_admin_changes_state(const char *command)
{
    const struct command *known = find_command(command);
    return known && (known->flags & CHANGES);
}

bool nodei_admin_changes(const char *command, bool has_arguments)
{
    const struct command *known = find_command(command);
    return known && (known->flags & CHANGES) &&
           (has_arguments || !(known->flags & READ_ONLY_WITHOUT_ARGS));
}

bool nodei_admin_is_long(const char *command)
{
    const struct command *known = find_command(command);
    return known && (known->flags & LONG);
}

int nodei_admin_list(struct base_buf *json, struct base_err *err)
{
    struct base_json_writer w;
    base_json_writer_init(&w, json);
    base_json_open_array(&w);
    for (size_t i = 0; i < BASE_COUNT(commands); i++) {
        const struct command *command = &commands[i];
        const struct {
            const char *key, *text;
        } texts[] = {{"name", command->about.name},
                     {"arguments", command->about.arguments},
                     {"summary", command->about.summary},
                     {"help", command->about.help}};
        const struct {
            const char *key;
            unsigned flag;
        } flags[] = {
            {"changes", CHANGES}, {"local", LOCAL}, {"long", LONG}, {"final", IRREVERSIBLE}};
        base_json_open_object(&w);
        for (size_t k = 0; k < BASE_COUNT(texts); k++) {
            base_json_key(&w, texts[k].key);
            base_json_str(&w, texts[k].text);
        }
        for (size_t k = 0; k < BASE_COUNT(flags); k++) {
            base_json_key(&w, flags[k].key);
            base_json_bool(&w, command->flags & flags[k].flag);
        }
        base_json_close_object(&w);
    }
    base_json_close_array(&w);
    int rc = base_json_finish(&w);
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%s", base_err_words(rc));
}

static int report_unknown_command(const char *command, struct base_err *err)
{
    char all[800] = "";
    for (size_t i = 0; i < BASE_COUNT(commands); i++) {
        size_t at = strlen(all);
        snprintf(all + at, sizeof all - at, "%s%s", i ? ", " : "", commands[i].about.name);
    }
    return base_err_set(err, BASE_E_NOTFOUND, "there is no command \"%s\": %s", command, all);
}

static int run_command(struct nodei_admin *call, const struct command *command,
                       struct base_buf *json)
{
    size_t start = json->len;
    base_json_writer_init(&call->json, json);
    if (command->flags & TABLES)
        nodei_enter(call->session);
    call->schema = node_schema(call->node);
    int rc = command->run(call);
    if (command->flags & TABLES)
        nodei_leave(call->session);
    base_schema_release(call->schema);
    if (rc == BASE_OK) {
        rc = base_json_finish(&call->json);
        if (rc != BASE_OK)
            base_err_set(call->err, rc, "the answer: %s", base_err_words(rc));
    }
    if (rc != BASE_OK)
        json->len = start;
    return rc;
}

static int run_locally(struct node *node, const char *command, const char *const *args,
                       size_t arg_count, struct base_buf *json, struct base_err *err)
{
    const struct command *known = find_command(command);
    if (!known)
        return report_unknown_command(command, err);
    if (arg_count > 0 && known->arg_count_max == 0)
        return base_err_set(err, BASE_E_INVALID, "%s takes no arguments", command);
    if (arg_count < known->arg_count_min || arg_count > known->arg_count_max)
        return base_err_set(err, BASE_E_INVALID, "usage: %s %s", command, known->about.arguments);
    if (node->is_secondary && (known->flags & CHANGES))
        return base_err_set(err, BASE_E_READONLY, "cannot run %s: the store is open read-only",
                            command);
    if (node->coordinator_only && (node->foreign || (known->flags & LOCAL)))
        return base_err_set(err, BASE_E_INVALID,
                            "%s: this connection stores nothing; ask a node: %s %s", command,
                            node->foreign ? "nodetool" : "ringlet --host HOST", command);
    struct nodei_admin call = {.node = node, .args = args, .arg_count = arg_count, .err = err};
    /* The session holds no reference to the node. The HTTP API also runs commands while the node is
     * starting or closing, and it stops before the node does. */
    int rc = nodei_check_usable(node, err);
    if (rc == BASE_OK)
        rc = nodei_session_internal(node, &call.session, err);
    if (rc != BASE_OK)
        return rc;
    rc = run_command(&call, known, json);
    nodei_session_internal_free(call.session);
    return rc == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "%s", command);
}

int node_admin(struct node *node, const char *command, const char *const *args, size_t arg_count,
               struct base_buf *json, struct base_err *err)
{
    pthread_rwlock_rdlock(&node->owner_lock); /* keeps the store open during the command */
    const struct nodei_remote_owner_ops *elsewhere = atomic_load(&node->elsewhere);
    int rc = elsewhere ? BASE_OK : run_locally(node, command, args, arg_count, json, err);
    pthread_rwlock_unlock(&node->owner_lock);
    return elsewhere ? elsewhere->admin(node, command, args, arg_count, json, err) : rc;
}

int node_admin_render(const char *command, struct base_slice json, struct base_buf *text,
                      struct base_err *err)
{
    struct nodei_layout l = {.out = text, .err = err};
    const struct command *known = find_command(command);
    size_t start = text->len;
    base_err_clear(err);
    if (known && known->show)
        known->show(&l, json);
    else
        l.rc = base_buf_put_slice(text, json);
    if (l.rc == BASE_OK)
        return BASE_OK;
    text->len = start;
    return base_err_wrap(err, l.rc, "lay out the answer of %s", command);
}
