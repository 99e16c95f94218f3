/* The nodetool commands. Each command returns one JSON document, which render.c formats as text.
 * This file has the command table with its help, the dispatcher and shared helpers. The commands
 * are in tables.c, cluster.c, work.c and the other files of this directory.
 *
 * A command with the flag `USES_TABLES` runs between nodei_enter_store() and nodei_leave_store(),
 * so that no table can be dropped while it is in use: DROP waits for a running flush or compaction
 * of any table. Commands that query or wait for the cluster run outside that section and therefore
 * block nothing.
 *
 * Terms in the help texts: a token range of a table is "fenced" when corruption may have destroyed
 * some of its rows on this node. Local reads of the range are blocked until it has been fetched
 * again from other replicas (the cluster "heals"), or until scrub accepts the loss. A "voter" is a
 * member that takes part in the consensus on the metadata log, which records schema and membership
 * changes. */
#include <stdio.h>

#include "node/admin/admin_private.h"
#include "node/admin/render.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"

/* Shared helpers. */

void nodei_admin_put_u64(struct nodei_admin *call, const char *key, uint64_t value)
{
    base_json_key(&call->json, key);
    base_json_u64(&call->json, value);
}

void nodei_admin_put_str(struct nodei_admin *call, const char *key, const char *value)
{
    base_json_key(&call->json, key);
    base_json_str(&call->json, value);
}

void nodei_admin_put_slice(struct nodei_admin *call, const char *key, struct base_slice value)
{
    base_json_key(&call->json, key);
    base_json_string(&call->json, value);
}

void nodei_admin_put_bool(struct nodei_admin *call, const char *key, bool value)
{
    base_json_key(&call->json, key);
    base_json_bool(&call->json, value);
}

void nodei_admin_put_double(struct nodei_admin *call, const char *key, double value)
{
    base_json_key(&call->json, key);
    base_json_double(&call->json, value);
}

void nodei_admin_put_ratio(struct nodei_admin *call, const char *key, uint64_t part, uint64_t whole)
{
    nodei_admin_put_double(call, key, whole ? (double)part / (double)whole : 0.0);
}

const struct base_keyspace *nodei_admin_find_keyspace(struct nodei_admin *call,
                                                      struct base_slice name)
{
    const struct base_keyspace *keyspace = base_schema_keyspace(call->schema, name);
    if (!keyspace)
        base_err_set(call->err, BASE_E_NOTFOUND, "keyspace %.*s does not exist",
                     BASE_SLICE_ARG(name));
    return keyspace;
}

/* The command table. */

#define CHANGES_STATE 1u /* changes state; over HTTP, requires POST and authentication */
#define USES_TABLES 2u   /* uses the store's tables, so DROP must wait for it */
#define NEEDS_STORE 4u   /* needs local files, which a coordinator-only node does not have */
#define LONG_RUNNING 8u  /* may take hours; scheduled so that it does not block short commands */
#define READ_ONLY_WITHOUT_ARGS 16u /* with `CHANGES_STATE`: read-only when it has no arguments */
#define IRREVERSIBLE 32u           /* cannot be undone; the dashboard asks for confirmation */

/* Help texts that several commands share. */
#define TABLES_HELP                                                                                \
    "Without KEYSPACE, the command applies to all tables. A single table can "                     \
    "also be named as KEYSPACE.TABLE."
#define ADDRESS_HELP                                                                               \
    "ADDRESS is an address (127.0.0.2 or 127.0.0.2:7000) or a host id, as shown "                  \
    "by status."
#define OWNS_HELP                                                                                  \
    "The Owns column counts the replicas of KEYSPACE. Without KEYSPACE, it "                       \
    "covers all keyspaces if they have the same replication settings."
#define DATA_FLAG                                                                                  \
    {                                                                                              \
        "--data DIR", "Open this standalone data directory instead of contacting a node"           \
    }

/* To add a command, add a row here and write the functions that it names. */
static const struct command {
    struct node_command_help about; /* texts for `ringlet help` and the man page */
    unsigned flags;
    size_t arg_count_min, arg_count_max;
    int (*run)(struct nodei_admin *call);
    void (*show)(struct nodei_renderer *l, struct base_slice json); /* NULL: print the JSON */
} commands[] = {
    {{.name = "assassinate",
      .arguments = "ADDRESS",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Remove a member immediately, whatever its state (last resort)",
      .description =
          "Removes a member from the cluster without the checks of removenode, even if the "
          "member is still running. Rows that no other replica has are lost. Prefer "
          "decommission for a live member and removenode for a dead one.\n" ADDRESS_HELP,
      .examples = "ringlet assassinate 127.0.0.3"},
     CHANGES_STATE | IRREVERSIBLE,
     1,
     1,
     nodei_admin_assassinate,
     nodei_show_result},
    {{.name = "cleanup",
      .arguments = "[KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Remove the rows that this node no longer owns",
      .description =
          "Removes the rows whose token ranges have moved to other members, and blocks until "
          "they are gone. Unlike in Cassandra, this is optional: a node cleans up "
          "automatically after ranges have moved.\n" TABLES_HELP,
      .examples = "ringlet cleanup lab"},
     CHANGES_STATE | USES_TABLES | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     nodei_admin_cleanup,
     nodei_show_cleanup},
    {{.name = "compact",
      .arguments = "[KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Run a major compaction",
      .description =
          "Merges all SSTables of each table into one, and blocks until the compaction has "
          "finished. Use compactionstats to follow its progress.\n" TABLES_HELP,
      .examples = "ringlet compact lab readings"},
     CHANGES_STATE | USES_TABLES | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     nodei_admin_compact,
     nodei_show_compact},
    {{.name = "compactionstats",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the progress of compactions and index builds",
      .description =
          "Shows the compactions, index builds, verifications and scrubs that are running on "
          "the node, and how far each has progressed.",
      .examples = "ringlet compactionstats"},
     USES_TABLES | NEEDS_STORE,
     0,
     0,
     nodei_admin_compactionstats,
     nodei_show_compactionstats},
    {{.name = "decommission",
      .arguments = "[--force]",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Stream this node's rows to other members and leave the cluster",
      .description =
          "Removes the node at --host from the cluster. The command blocks until the other "
          "members have received its rows, and the node then exits. To remove a node that is "
          "down, use removenode.",
      .flags = NODE_COMMAND_FLAGS(
          {"-f, --force",
           "Proceed even if a keyspace would have fewer replicas than its replication factor"}),
      .examples = "ringlet --host 127.0.0.3 decommission"},
     CHANGES_STATE | NEEDS_STORE | LONG_RUNNING | IRREVERSIBLE,
     0,
     1,
     nodei_admin_decommission,
     nodei_show_result},
    {{.name = "describecluster",
      .arguments = "",
      .group = NODE_GROUP_RING,
      .summary = "Show the cluster's name, snitch, schema versions and keyspaces",
      .description =
          "Shows the cluster's name, snitch, schema versions, data centres and keyspaces. Use "
          "it to check that all members agree on the schema.",
      .examples = "ringlet describecluster"},
     0,
     0,
     0,
     nodei_admin_describecluster,
     nodei_show_describecluster},
    {{.name = "drain",
      .arguments = "",
      .group = NODE_GROUP_NODE,
      .summary = "Stop accepting clients, finish running requests and flush",
      .description =
          "Prepares the node for shutdown: it refuses clients, finishes the requests in flight "
          "and flushes its memtables. The process keeps running, and acts as a replica, until "
          "it is terminated. SIGTERM also drains the node.",
      .examples = "ringlet --host 127.0.0.2 drain"},
     CHANGES_STATE | NEEDS_STORE | IRREVERSIBLE,
     0,
     0,
     nodei_admin_drain,
     nodei_show_drain},
    {{.name = "flush",
      .arguments = "[KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Flush memtables to SSTables",
      .description = "Writes the node's memtables to SSTables, and blocks until they are on "
                     "disk.\n" TABLES_HELP,
      .examples = "ringlet flush\n"
                  "ringlet flush lab readings"},
     CHANGES_STATE | USES_TABLES | NEEDS_STORE,
     0,
     SIZE_MAX,
     nodei_admin_flush,
     nodei_show_flush},
    {{.name = "getendpoints",
      .arguments = "KEYSPACE TABLE KEY",
      .group = NODE_GROUP_RING,
      .summary = "Show the replicas of a partition",
      .description =
          "Prints the address of each node that is a replica of the partition with the given "
          "key.\n"
          "Write KEY as in CQL, without quotes. Write a composite key as a:b (escape a colon "
          "in a value as \\:), or pass one argument per column.",
      .examples = "ringlet getendpoints lab readings attic:2026-11-24"},
     0,
     3,
     SIZE_MAX,
     nodei_admin_getendpoints,
     nodei_show_getendpoints},
    {{.name = "getlogginglevels",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the log levels",
      .description =
          "Lists the loggers whose level has been set, by the option logging_levels or by "
          "setlogginglevel. Every other logger inherits the level of its parent.",
      .examples = "ringlet getlogginglevels"},
     0,
     0,
     0,
     nodei_admin_getlogginglevels,
     nodei_show_logginglevels},
    {{.name = "getstreamthroughput",
      .arguments = "",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Show the outbound streaming limit",
      .description =
          "Shows the maximum rate at which the node streams data to members that take over "
          "token ranges.",
      .examples = "ringlet getstreamthroughput"},
     0,
     0,
     0,
     nodei_admin_getstreamthroughput,
     nodei_show_streamthroughput},
    {{.name = "gossipinfo",
      .arguments = "",
      .group = NODE_GROUP_RING,
      .summary = "Show the gossip state of each member",
      .description =
          "Shows the state that this node has most recently received by gossip for each member.",
      .examples = "ringlet gossipinfo"},
     0,
     0,
     0,
     nodei_admin_gossipinfo,
     nodei_show_gossipinfo},
    {{.name = "info",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the node's identity, uptime, load, memory and caches",
      .description =
          "Shows the node's host id, data centre, rack, uptime, data size, memory use, block "
          "cache and commit log.",
      .examples = "ringlet info\n"
                  "ringlet --host 127.0.0.2 --json info"},
     NEEDS_STORE,
     0,
     0,
     nodei_admin_info,
     nodei_show_info},
    {{.name = "listpendinghints",
      .arguments = "",
      .group = NODE_GROUP_REPAIR,
      .summary = "List the hints that this node stores for other members",
      .description =
          "Lists the members for which this node stores hints. A hint is a write that a "
          "replica has missed. Hinted handoff delivers it when that replica is up again.",
      .examples = "ringlet listpendinghints"},
     NEEDS_STORE,
     0,
     0,
     nodei_admin_listpendinghints,
     nodei_show_listpendinghints},
    {{.name = "netstats",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show streams, internode messages and read repair statistics",
      .description =
          "Shows the node's mode, its active streams, its read repair counts, and its messages "
          "by connection type and by peer.",
      .examples = "ringlet netstats"},
     0,
     0,
     0,
     nodei_admin_netstats,
     nodei_show_netstats},
    {{.name = "pausehandoff",
      .arguments = "",
      .group = NODE_GROUP_REPAIR,
      .summary = "Pause the delivery of hints",
      .description = "Stops delivering hints from this node until resumehandoff is run. The node "
                     "continues to store new hints.",
      .examples = "ringlet pausehandoff"},
     CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     nodei_admin_pausehandoff,
     nodei_show_handoff},
    {{.name = "proxyhistograms",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the latencies of requests that this node coordinates",
      .description = "Shows latency percentiles for the requests that this node has coordinated, "
                     "including the time spent waiting for replicas.",
      .examples = "ringlet proxyhistograms"},
     0,
     0,
     0,
     nodei_admin_proxyhistograms,
     nodei_show_proxyhistograms},
    {{.name = "recover",
      .arguments = "[--yes] [HOST_ID …]",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Restore the metadata log's quorum after losing most voters",
      .description =
          "Performs quorum recovery, which lets the surviving members change the schema and "
          "the membership again after most voters of the metadata log are permanently lost. "
          "Every member that does not respond is permanently removed.\n"
          "Without --yes, the command only reports which members are unreachable and what "
          "would be lost with them. If HOST_IDs are given, it does nothing when any other "
          "member is also unreachable. `ringlet cluster recover` is the interactive form of "
          "this command.",
      .flags = NODE_COMMAND_FLAGS(
          {"--yes", "Perform the recovery instead of only reporting its effect"}),
      .examples = "ringlet recover\n"
                  "ringlet recover --yes 9297ccfa-c23d-4af0-bb28-0c3529c179db"},
     CHANGES_STATE | NEEDS_STORE | LONG_RUNNING | IRREVERSIBLE,
     0,
     SIZE_MAX,
     nodei_admin_recover,
     nodei_show_recover},
    {{.name = "removenode",
      .arguments = "ADDRESS [--force]",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Remove a dead member and stream its rows from other replicas",
      .description =
          "Removes a member that is down. The members that take over its token ranges stream "
          "the rows from the remaining replicas; netstats shows their progress. If the removed "
          "member returns, it is notified of its removal.\n" ADDRESS_HELP,
      .flags = NODE_COMMAND_FLAGS(
          {"-f, --force",
           "Proceed even if a keyspace would have fewer replicas than its replication "
           "factor, or if rows have no other replica and would be lost"}),
      .examples = "ringlet removenode 127.0.0.3"},
     CHANGES_STATE | IRREVERSIBLE,
     1,
     2,
     nodei_admin_removenode,
     nodei_show_result},
    {{.name = "repair",
      .arguments = "[OPTIONS] [KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_REPAIR,
      .summary = "Run anti-entropy repair on this node's token ranges",
      .description =
          "Compares this node's token ranges with their other replicas, and sends each replica "
          "the data that it lacks. The command blocks until the repair has finished. Without "
          "KEYSPACE, it repairs all keyspaces. Every node also repairs automatically once per "
          "repair_interval (default 3 days).\n"
          "Tombstones are kept until all replicas have been repaired, so a member that stays "
          "down prevents their removal. --without excludes such a member. It keeps its place "
          "in the ring and receives all its rows again when it returns, but writes that only "
          "it had acknowledged are lost.",
      .flags = NODE_COMMAND_FLAGS(
          {"-pr, --partitioner-range",
           "Repair only this node's primary ranges; run it on every node"},
          {"-full, --full",
           "Include already repaired data, as needed after disk loss or a restore (default: "
           "incremental repair)"},
          {"-dc, --in-dc DC", "Repair only the replicas in this data centre; repeatable"},
          {"-local, --in-local-dc", "Repair only the replicas in this node's data centre"},
          {"-st, --start-token TOKEN", "Start after this token (default: the start of the ring)"},
          {"-et, --end-token TOKEN", "End at this token, inclusive (default: the end of the ring)"},
          {"-seq, --sequential", "Accepted as in nodetool; ranges are always repaired in sequence"},
          {"--without HOST", "Exclude HOST, which must be down, from this and later repairs"}),
      .examples = "ringlet repair -pr\n"
                  "ringlet repair -full lab readings"},
     CHANGES_STATE | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     nodei_admin_repair,
     nodei_show_repair},
    {{.name = "repair_admin",
      .arguments = "[list | cancel ID]",
      .group = NODE_GROUP_REPAIR,
      .summary = "List or cancel the repairs that are running on this node",
      .description =
          "Without arguments or with \"list\", shows the id and the progress of each repair "
          "that is running on this node. \"cancel ID\" stops the repair with that id.",
      .examples = "ringlet repair_admin\n"
                  "ringlet repair_admin cancel 7"},
     CHANGES_STATE | NEEDS_STORE | READ_ONLY_WITHOUT_ARGS,
     0,
     2,
     nodei_admin_repair_admin,
     nodei_show_repair_admin},
    {{.name = "resumehandoff",
      .arguments = "",
      .group = NODE_GROUP_REPAIR,
      .summary = "Resume the delivery of hints",
      .description = "Resumes the delivery of hints from this node after pausehandoff.",
      .examples = "ringlet resumehandoff"},
     CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     nodei_admin_resumehandoff,
     nodei_show_handoff},
    {{.name = "ring",
      .arguments = "[KEYSPACE]",
      .group = NODE_GROUP_RING,
      .summary = "Show every token and its owner",
      .description =
          "Lists the tokens of the ring, each with the address, rack, state and load of the "
          "member that owns it.\n" OWNS_HELP,
      .examples = "ringlet ring lab"},
     0,
     0,
     1,
     nodei_admin_ring,
     nodei_show_ring},
    {{.name = "scrub",
      .arguments = "[--data DIR] [-s] [-ns] [KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Salvage the readable rows of corrupt SSTables",
      .description =
          "Keeps every readable row of corrupt SSTables, accepts the loss of the rest, and "
          "lifts the fences that block reads of the affected token ranges. It lists the ranges "
          "that were lost; deleted rows may reappear in them.\n"
          "Use scrub only if no other replica has the data, because a cluster heals without "
          "it. No snapshot is taken: copy the data directory first if you want to keep the "
          "corrupt files.\n" TABLES_HELP,
      .flags = NODE_COMMAND_FLAGS(
          DATA_FLAG,
          {"-s, --skip-corrupted", "Accepted as in nodetool; unreadable blocks are always skipped"},
          {"-ns, --no-snapshot", "Accepted as in nodetool; a snapshot is never taken"}),
      .examples = "ringlet scrub lab readings\n"
                  "ringlet scrub --data app.db-ringlet"},
     CHANGES_STATE | NEEDS_STORE | LONG_RUNNING | IRREVERSIBLE,
     0,
     SIZE_MAX,
     nodei_admin_scrub,
     nodei_show_scrub},
    {{.name = "setlogginglevel",
      .arguments = "[LOGGER [LEVEL]]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Set the log level of a module until the next restart",
      .description =
          "Sets the level of one logger. LOGGER is a submodule (such as lsm.compaction or "
          "replication.gossip), a module (such as lsm) or ROOT. LEVEL is ALL, TRACE, DEBUG, "
          "INFO, WARN, ERROR or OFF.\n"
          "Without LEVEL, a submodule inherits the level of its module. Without arguments, the "
          "command restores the levels of the option logging_levels.",
      .examples = "ringlet setlogginglevel lsm.compaction DEBUG\n"
                  "ringlet setlogginglevel"},
     CHANGES_STATE,
     0,
     2,
     nodei_admin_setlogginglevel,
     nodei_show_nothing},
    {{.name = "setstreamthroughput",
      .arguments = "MIB",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Set the outbound streaming limit until the next restart",
      .description =
          "Limits the rate at which the node streams data to other members to MIB mebibytes "
          "per second (MiB/s). 0 removes the limit. After a restart, the option "
          "stream_throughput_outbound applies again (default 24 MiB/s).",
      .examples = "ringlet setstreamthroughput 100"},
     CHANGES_STATE | NEEDS_STORE,
     1,
     1,
     nodei_admin_setstreamthroughput,
     nodei_show_streamthroughput},
    {{.name = "status",
      .arguments = "[KEYSPACE]",
      .group = NODE_GROUP_RING,
      .summary = "Show each member's state, load, tokens and ownership",
      .description =
          "Lists the members of each data centre as this node sees them. The first letter of a "
          "line is U (up) or D (down), and the second is N (normal), J (joining) or L "
          "(leaving).\n" OWNS_HELP,
      .examples = "ringlet status\n"
                  "ringlet --host 127.0.0.2 status lab"},
     0,
     0,
     1,
     nodei_admin_status,
     nodei_show_status},
    {{.name = "statushandoff",
      .arguments = "",
      .group = NODE_GROUP_REPAIR,
      .summary = "Show whether hints are being delivered",
      .description = "Shows whether hinted handoff is running on this node.",
      .examples = "ringlet statushandoff"},
     NEEDS_STORE,
     0,
     0,
     nodei_admin_statushandoff,
     nodei_show_handoff},
    {{.name = "stop",
      .arguments = "VERIFY | SCRUB",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Cancel running verifications and scrubs",
      .description =
          "Cancels the verify and scrub commands that are running on the node, and the current "
          "pass of the background scrubber. Both arguments have the same effect. This command "
          "does not stop the node; send SIGTERM to do that.",
      .examples = "ringlet stop VERIFY"},
     CHANGES_STATE | NEEDS_STORE,
     1,
     1,
     nodei_admin_stop,
     nodei_show_nothing},
    {{.name = "tablestats",
      .arguments = "[KEYSPACE | KEYSPACE.TABLE …]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show sizes and counts for each table",
      .description =
          "Shows the SSTable count, disk space and other statistics of each table on this "
          "node, including its secondary indexes. Without arguments, the command covers all "
          "tables.",
      .examples = "ringlet tablestats lab.readings"},
     USES_TABLES | NEEDS_STORE,
     0,
     SIZE_MAX,
     nodei_admin_tablestats,
     nodei_show_tablestats},
    {{.name = "tpstats",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show thread pool statistics and dropped messages",
      .description =
          "Shows the active, pending and completed tasks of each thread pool, and the number "
          "of dropped messages by cause.",
      .examples = "ringlet tpstats"},
     0,
     0,
     0,
     nodei_admin_tpstats,
     nodei_show_tpstats},
    {{.name = "truncatehints",
      .arguments = "[ADDRESS …]",
      .group = NODE_GROUP_REPAIR,
      .summary = "Delete the hints that this node stores",
      .description =
          "Deletes the hints for the given members or, without arguments, all hints. Those "
          "members then receive the missed writes only through repair.\n" ADDRESS_HELP,
      .examples = "ringlet truncatehints 127.0.0.3"},
     CHANGES_STATE | NEEDS_STORE | IRREVERSIBLE,
     0,
     SIZE_MAX,
     nodei_admin_truncatehints,
     nodei_show_truncatehints},
    {{.name = "verify",
      .arguments = "[--data DIR] [-e] [-f] [KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Check SSTables and index files for corruption",
      .description =
          "Reads every block of the SSTables and index files, and fences the token ranges that "
          "are unreadable, so that no read returns incomplete data from them. The exit status "
          "is 1 if a file is corrupt or a range is fenced. Use compactionstats to follow the "
          "progress.\n" TABLES_HELP,
      .flags = NODE_COMMAND_FLAGS(
          DATA_FLAG,
          {"-e, --extended-verify", "Accepted as in nodetool; every block is always read"},
          {"-f, --force", "Accepted as in nodetool; it is not required"}),
      .examples = "ringlet verify lab\n"
                  "ringlet verify --data app.db-ringlet"},
     CHANGES_STATE | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     nodei_admin_verify,
     nodei_show_verify},
    {{.name = "version",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the node's version",
      .description = "Shows the release version of the node.",
      .examples = "nodetool version"},
     0,
     0,
     0,
     nodei_admin_version,
     nodei_show_version},
    {{.name = "viewbuildstatus",
      .arguments = "KEYSPACE VIEW | KEYSPACE.VIEW",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show whether each member has built a materialized view",
      .description =
          "Asks every member whether it has finished building the materialized view from the "
          "existing rows of its base table.",
      .examples = "ringlet viewbuildstatus lab.readings_by_day"},
     LONG_RUNNING,
     1,
     2,
     nodei_admin_viewbuildstatus,
     nodei_show_viewbuildstatus},
};

const struct node_command_help *node_admin_command(size_t i)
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
    const struct command *entry = find_command(command);
    return entry && (entry->flags & CHANGES_STATE);
}

bool nodei_admin_call_changes_state(const char *command, bool has_arguments)
{
    const struct command *entry = find_command(command);
    return entry && (entry->flags & CHANGES_STATE) &&
           (has_arguments || !(entry->flags & READ_ONLY_WITHOUT_ARGS));
}

bool nodei_admin_is_long_running(const char *command)
{
    const struct command *entry = find_command(command);
    return entry && (entry->flags & LONG_RUNNING);
}

/* Writes the description of a command and one line for each of its flags as one JSON string. */
static int put_help(struct base_json_writer *w, const struct node_command_help *help)
{
    struct base_buf text;
    base_buf_init(&text, 1 << 16);
    int rc = base_buf_printf(&text, "%s\n", help->description);
    for (const struct node_command_flag *f = help->flags; rc == BASE_OK && f && f->syntax; f++)
        rc = base_buf_printf(&text, "  %s: %s\n", f->syntax, f->text);
    base_json_string(w, base_buf_view(&text));
    base_buf_fini(&text);
    return rc;
}

/* The JSON key "final" stands for IRREVERSIBLE. */
int nodei_admin_list_commands(struct base_buf *json, struct base_err *err)
{
    struct base_json_writer w;
    base_json_writer_init(&w, json);
    base_json_open_array(&w);
    int rc = BASE_OK;
    for (size_t i = 0; rc == BASE_OK && i < BASE_COUNT(commands); i++) {
        const struct command *command = &commands[i];
        const struct {
            const char *key, *text;
        } texts[] = {{"name", command->about.name},
                     {"arguments", command->about.arguments},
                     {"summary", command->about.summary}};
        const struct {
            const char *key;
            unsigned flag;
        } flags[] = {{"changes", CHANGES_STATE},
                     {"local", NEEDS_STORE},
                     {"long", LONG_RUNNING},
                     {"final", IRREVERSIBLE}};
        base_json_open_object(&w);
        for (size_t k = 0; k < BASE_COUNT(texts); k++) {
            base_json_key(&w, texts[k].key);
            base_json_str(&w, texts[k].text);
        }
        base_json_key(&w, "help");
        rc = put_help(&w, &command->about);
        for (size_t k = 0; k < BASE_COUNT(flags); k++) {
            base_json_key(&w, flags[k].key);
            base_json_bool(&w, command->flags & flags[k].flag);
        }
        base_json_close_object(&w);
    }
    base_json_close_array(&w);
    if (rc == BASE_OK)
        rc = base_json_finish(&w);
    return rc == BASE_OK ? BASE_OK : base_err_set(err, rc, "%s", base_err_describe(rc));
}

static int report_unknown_command(const char *command, struct base_err *err)
{
    char all[800] = "";
    for (size_t i = 0; i < BASE_COUNT(commands); i++) {
        size_t at = strlen(all);
        snprintf(all + at, sizeof all - at, "%s%s", i ? ", " : "", commands[i].about.name);
    }
    return base_err_set(err, BASE_E_NOTFOUND, "unknown command \"%s\"; available commands: %s",
                        command, all);
}

/* Runs the command and appends its result to `json`, which is left unchanged on failure. */
static int run_command(struct nodei_admin *call, const struct command *command,
                       struct base_buf *json)
{
    size_t start = json->len;
    base_json_writer_init(&call->json, json);
    if (command->flags & USES_TABLES)
        nodei_enter_store(call->session);
    call->schema = node_schema(call->node);
    int rc = command->run(call);
    if (command->flags & USES_TABLES)
        nodei_leave_store(call->session);
    base_schema_release(call->schema);
    if (rc == BASE_OK) {
        rc = base_json_finish(&call->json);
        if (rc != BASE_OK)
            base_err_set(call->err, rc, "cannot encode the response: %s", base_err_describe(rc));
    }
    if (rc != BASE_OK)
        json->len = start;
    return rc;
}

/* Validates the command and runs it in this process. Two kinds of handle cannot run every command:
 *  - A secondary instance (`is_secondary`) has opened the store read-only, so it rejects commands
 *    that change state.
 *  - A coordinator-only node stores no data, so it rejects commands with the flag `NEEDS_STORE`. If
 *    it is merely a client of a cluster over the native protocol (`foreign`), it rejects all
 *    commands. */
static int run_locally(struct node *node, const char *command, const char *const *args,
                       size_t arg_count, struct base_buf *json, struct base_err *err)
{
    const struct command *entry = find_command(command);
    if (!entry)
        return report_unknown_command(command, err);
    if (arg_count > 0 && entry->arg_count_max == 0)
        return base_err_set(err, BASE_E_INVALID, "%s takes no arguments", command);
    if (arg_count < entry->arg_count_min || arg_count > entry->arg_count_max)
        return base_err_set(err, BASE_E_INVALID, "usage: %s %s", command, entry->about.arguments);
    if (node->is_secondary && (entry->flags & CHANGES_STATE))
        return base_err_set(err, BASE_E_READONLY, "cannot run %s: the store is open read-only",
                            command);
    if (node->coordinator_only && (node->foreign || (entry->flags & NEEDS_STORE)))
        return base_err_set(
            err, BASE_E_INVALID,
            "cannot run %s: this connection stores no data; run it on a node: %s %s", command,
            node->foreign ? "nodetool" : "ringlet --host HOST", command);
    struct nodei_admin call = {.node = node, .args = args, .arg_count = arg_count, .err = err};
    /* The session holds no reference to the node. The HTTP API also runs commands while the node is
     * starting or closing, and it stops before the node does. */
    int rc = nodei_check_usable(node, err);
    if (rc == BASE_OK)
        rc = nodei_session_internal_new(node, &call.session, err);
    if (rc != BASE_OK)
        return rc;
    rc = run_command(&call, entry, json);
    nodei_session_internal_free(call.session);
    return rc == BASE_OK ? BASE_OK : base_err_wrap(err, rc, "%s", command);
}

/* If another process owns the data directory, `remote_owner` is set and the command is forwarded to
 * that process. */
int node_admin(struct node *node, const char *command, const char *const *args, size_t arg_count,
               struct base_buf *json, struct base_err *err)
{
    pthread_rwlock_rdlock(&node->owner_lock); /* keeps the store open during the command */
    const struct nodei_remote_owner_ops *remote_owner = atomic_load(&node->remote_owner);
    int rc = remote_owner ? BASE_OK : run_locally(node, command, args, arg_count, json, err);
    pthread_rwlock_unlock(&node->owner_lock);
    return remote_owner ? remote_owner->admin(node, command, args, arg_count, json, err) : rc;
}

int node_admin_render(const char *command, struct base_slice json, struct base_buf *text,
                      struct base_err *err)
{
    struct nodei_renderer l = {.out = text, .err = err};
    const struct command *entry = find_command(command);
    size_t start = text->len;
    base_err_clear(err);
    if (entry && entry->show)
        entry->show(&l, json);
    else
        l.rc = base_buf_put_slice(text, json);
    if (l.rc == BASE_OK)
        return BASE_OK;
    text->len = start;
    return base_err_wrap(err, l.rc, "format the response of %s", command);
}
