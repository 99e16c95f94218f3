/* The table of the nodetool commands, with their help. The file is not split, because it is one
 * sorted table, in which a reader looks up a command.
 *
 * Terms in the help texts: a token range of a table is "fenced" when corruption may have destroyed
 * some of its rows on this node. Local reads of the range are blocked until it has been fetched
 * again from other replicas (the cluster "heals"), or until scrub accepts the loss. A "voter" is a
 * member that takes part in the consensus on the metadata log, which records schema and membership
 * changes. */
#include "features/admin/commands.h"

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
#define IMPORT_YES_FLAG                                                                            \
    {                                                                                              \
        "--yes", "Accept that the rows lose protection, or that saved deletions remove data"       \
    }
#define IMPORT_REWRITES "Accepted as in nodetool; rows and indexes are always rewritten"
/* The program handles the following options itself (cli/nodetool_arguments.c). */
#define UNITS_FLAG                                                                                 \
    {                                                                                              \
        "-H, --human-readable", "Show sizes in KiB, MiB and so on instead of bytes"                \
    }
#define FORMAT_FLAG                                                                                \
    {                                                                                              \
        "-F, --format json", "Print the result as JSON, like --json"                               \
    }
#define JOBS_FLAG                                                                                  \
    {                                                                                              \
        "-j, --jobs N", "Accepted as in nodetool, but has no effect: one job is used"              \
    }
#define DATA_FLAG                                                                                  \
    {                                                                                              \
        "--data DIR", "Open this standalone data directory instead of contacting a node"           \
    }

/* To add a command, add a row here and write the functions that it names. */
const struct admini_command admini_commands[] = {
    {{.name = "assassinate",
      .arguments = "[--force] [--dry-run] ADDRESS",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Remove a member immediately, whatever its state (last resort)",
      .description =
          "Removes a member from the cluster even if it is still running, or if too few replicas "
          "would remain. Like removenode, it first reports what is lost. Prefer "
          "decommission for a live member and removenode for a dead one.\n" ADDRESS_HELP,
      .flags =
          NODE_COMMAND_FLAGS({"-f, --force", "Proceed even if a replication factor would fall, or "
                                             "if rows or writes at a quorum would be lost"},
                             {"--dry-run", "Show what would be lost, and change nothing"}),
      .examples = "ringlet assassinate 127.0.0.3"},
     FOR_SUPERUSER | CHANGES_STATE | IRREVERSIBLE,
     1,
     3,
     admini_assassinate,
     admini_show_result},
    {{.name = "cfstats",
      .arguments = "[OPTIONS] [KEYSPACE | KEYSPACE.TABLE …]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show sizes and counts for each table (the old name of tablestats)",
      .description = "Does the same as tablestats.",
      .flags = NODE_COMMAND_FLAGS(UNITS_FLAG, FORMAT_FLAG),
      .examples = "ringlet cfstats -H lab"},
     FOR_ANYONE | USES_TABLES | NEEDS_STORE | SHOWS_KEYS,
     0,
     SIZE_MAX,
     admini_tablestats,
     admini_show_tablestats},
    {{.name = "checkpoint",
      .arguments = "STEP ID [FLAG]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Run one step of a backup on this node",
      .description =
          "A checkpoint is a copy of the node's data at one instant, made of hard links in "
          "checkpoints/ID under the data directory. `ringlet backup create` runs these steps for "
          "you. `flush` writes the memtables, `begin` fixes the instant, `mark` does so only in "
          "the commit log for `backup follow`, `resume` ends a hold, `write` creates the "
          "directory, and `end` removes it. A "
          "checkpoint expires ten minutes after `write` or the last `renew`. `record` takes "
          "seconds since 1970 in place of ID, and records them as the time of the last backup. "
          "A second number is the interval in seconds at which further backups are expected.",
      .flags = NODE_COMMAND_FLAGS(
          {"--hold", "With begin or mark: delay writes until resume, for a second at most"},
          {"--backed-up", "With end: record this node's time as that of the last backup"}),
      .examples = "ringlet checkpoint begin nightly"},
     FOR_BACKUP | CHANGES_STATE | NEEDS_STORE | WRITES_ROOT,
     2,
     3,
     admini_checkpoint,
     NULL},
    {{.name = "cleanup",
      .arguments = "[-j N] [KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Remove the rows that this node no longer owns",
      .description =
          "Removes the rows whose token ranges have moved to other members, and blocks until "
          "they are gone. Unlike in Cassandra, this is optional: a node cleans up "
          "automatically after ranges have moved.\n" TABLES_HELP,
      .flags = NODE_COMMAND_FLAGS(JOBS_FLAG),
      .examples = "ringlet cleanup lab"},
     FOR_SUPERUSER | CHANGES_STATE | USES_TABLES | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     admini_cleanup,
     admini_show_cleanup},
    {{.name = "clearsnapshot",
      .arguments = "[OPTIONS] [KEYSPACE …]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Remove snapshots",
      .description =
          "Removes snapshots from this node, including those of dropped tables. Select them by "
          "name, by age or with --all. Without KEYSPACE, the command applies to all keyspaces.",
      .flags = NODE_COMMAND_FLAGS(
          DATA_FLAG, {"-t, --tag TAG", "Remove the snapshots with this name"},
          {"--all", "Remove all snapshots"},
          {"--older-than AGE", "Remove the snapshots that are older than, for example, 12h or 7d"},
          {"--older-than-timestamp TIME",
           "Remove the snapshots from before, for example, 2026-12-03T10:15:30Z"}),
      .examples = "ringlet clearsnapshot -t before-upgrade\n"
                  "ringlet clearsnapshot --older-than 7d lab"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | LONG_RUNNING | IRREVERSIBLE,
     0,
     SIZE_MAX,
     admini_clearsnapshot,
     admini_show_clearsnapshot},
    {{.name = "clientstats",
      .arguments = "[--all]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the connected CQL and SQL clients",
      .description =
          "Counts each role's connections to this node over the native protocol. The user (sql) "
          "stands for the http:// clients that report to this node, and for the processes that "
          "use its directory. Because it names roles, "
          "the command needs the same credentials as one that changes the node.",
      .flags = NODE_COMMAND_FLAGS({"--all", "Also list each connection"}),
      .examples = "ringlet clientstats --all"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | RUNS_READ_ONLY,
     0,
     1,
     admini_clientstats,
     admini_show_clientstats},
    {{.name = "compact",
      .arguments = "[-s] [-j N] [KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Run a major compaction",
      .description =
          "Merges the SSTables of each table, one token shard at a time, and blocks until it has "
          "finished. Use compactionstats to follow its progress.\n" TABLES_HELP,
      .flags = NODE_COMMAND_FLAGS(
          {"-s, --split-output", "Accepted as in nodetool; the output is always split"}, JOBS_FLAG),
      .examples = "ringlet compact lab readings"},
     FOR_SUPERUSER | CHANGES_STATE | USES_TABLES | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     admini_compact,
     admini_show_compact},
    {{.name = "compactionhistory",
      .arguments = "[-F json]",
      .group = NODE_GROUP_MONITORING,
      .summary = "List the most recent compactions",
      .description = "Lists up to 256 compactions of existing tables that have finished since the "
                     "node started, beginning with the newest. Times are in UTC.",
      .flags = NODE_COMMAND_FLAGS(FORMAT_FLAG),
      .examples = "ringlet compactionhistory"},
     FOR_ANYONE | NEEDS_STORE,
     0,
     0,
     admini_compactionhistory,
     admini_show_compactionhistory},
    {{.name = "compactionstats",
      .arguments = "[-H]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the progress of compactions and index builds",
      .description =
          "Shows the compactions, index builds, verifications and scrubs that are running on "
          "the node, and how far each has progressed.",
      .flags = NODE_COMMAND_FLAGS(UNITS_FLAG),
      .examples = "ringlet compactionstats"},
     FOR_ANYONE | USES_TABLES | NEEDS_STORE,
     0,
     0,
     admini_compactionstats,
     admini_show_compactionstats},
    {{.name = "decommission",
      .arguments = "[--force]",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Stream this node's rows to other members and leave the cluster",
      .description =
          "Removes the node at --host from the cluster. The command blocks until the other "
          "members have received its rows, and the node then exits. To remove a node that is "
          "down, use removenode.",
      .flags =
          NODE_COMMAND_FLAGS({"-f, --force", "Proceed even if a keyspace would lose a replica"}),
      .examples = "ringlet --host 127.0.0.3 decommission"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | LONG_RUNNING | IRREVERSIBLE,
     0,
     1,
     admini_decommission,
     admini_show_result},
    {{.name = "describecluster",
      .arguments = "",
      .group = NODE_GROUP_RING,
      .summary = "Show the cluster's name, snitch, schema versions and keyspaces",
      .description =
          "Shows the cluster's name, snitch, schema versions, data centres and keyspaces. Use "
          "it to check that all members agree on the schema.",
      .examples = "ringlet describecluster"},
     FOR_ANYONE,
     0,
     0,
     admini_describecluster,
     admini_show_describecluster},
    {{.name = "describering",
      .arguments = "KEYSPACE",
      .group = NODE_GROUP_RING,
      .summary = "Show the replicas of each token range",
      .description = "Lists the token ranges of the keyspace with the replicas that serve their "
                     "reads. A range begins after its start token and includes its end token.",
      .examples = "ringlet describering lab"},
     FOR_ANYONE,
     1,
     1,
     admini_describering,
     admini_show_describering},
    {{.name = "disableauditlog",
      .arguments = "",
      .group = NODE_GROUP_NODE,
      .summary = "Stop the audit log",
      .description = "Stops recording on this node, until enableauditlog is run or the node "
                     "restarts with audit_logging_options.enabled. The files remain.",
      .examples = "ringlet disableauditlog"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | WRITES_ROOT,
     0,
     0,
     admini_disableauditlog,
     admini_show_nothing},
    {{.name = "disableautocompaction",
      .arguments = "[KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Stop starting compactions automatically until the next restart",
      .description =
          "Keeps the node from starting compactions and from dropping expired SSTables. Running "
          "compactions continue, and commands such as compact still work. The compaction option "
          "\"enabled\" does the same permanently and on all nodes.\n" TABLES_HELP,
      .examples = "ringlet disableautocompaction lab readings"},
     FOR_SUPERUSER | CHANGES_STATE | USES_TABLES | NEEDS_STORE,
     0,
     SIZE_MAX,
     admini_disableautocompaction,
     admini_show_nothing},
    {{.name = "disablebinary",
      .arguments = "",
      .group = NODE_GROUP_NODE,
      .summary = "Stop serving CQL clients",
      .description = "Closes the port of the native protocol and disconnects its clients, until "
                     "enablebinary is run or the node restarts. The node continues to act as a "
                     "replica and to serve HTTP, which includes SQL connections over http://.",
      .examples = "ringlet --host 127.0.0.2 disablebinary"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     admini_disablebinary,
     admini_show_nothing},
    {{.name = "disablehandoff",
      .arguments = "",
      .group = NODE_GROUP_REPAIR,
      .summary = "Stop storing hints until the next restart",
      .description =
          "Keeps this node from storing new hints, so a replica that misses a write needs a "
          "repair. The stored hints are still delivered, unless you run pausehandoff.",
      .examples = "ringlet disablehandoff"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     admini_disablehandoff,
     admini_show_handoff},
    {{.name = "drain",
      .arguments = "",
      .group = NODE_GROUP_NODE,
      .summary = "Stop accepting clients, finish running requests and flush",
      .description =
          "Prepares the node for shutdown: it refuses clients, finishes the requests in flight "
          "and flushes its memtables. The process keeps running, and acts as a replica, until "
          "it is terminated. SIGTERM also drains the node. If a peer has just started, the node "
          "first gives its CQL clients up to 5 seconds to reconnect to that peer.",
      .examples = "ringlet --host 127.0.0.2 drain"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | IRREVERSIBLE,
     0,
     0,
     admini_drain,
     admini_show_drain},
    {{.name = "enableauditlog",
      .arguments = "[OPTIONS]",
      .group = NODE_GROUP_NODE,
      .summary = "Start the audit log, or change its options",
      .description =
          "Records the statements, logins and administrative commands that this node receives, "
          "until disableauditlog is run or the node restarts. An option that is not given has its "
          "value from audit_logging_options. A LIST has names that are separated by commas. The "
          "categories are QUERY, DML, DDL, DCL, OTHER, AUTH, ERROR and PREPARE.",
      .flags = NODE_COMMAND_FLAGS(
          {"--included-keyspaces LIST", "Record only these keyspaces"},
          {"--excluded-keyspaces LIST", "Leave out these keyspaces"},
          {"--included-categories LIST", "Record only these categories"},
          {"--excluded-categories LIST", "Leave out these categories"},
          {"--included-users LIST", "Record only these roles"},
          {"--excluded-users LIST", "Leave out these roles"},
          {"--blocking BOOLEAN", "Refuse requests while the log cannot be written"},
          {"--roll-cycle CYCLE", "Begin a new file MINUTELY, HOURLY or DAILY"},
          {"--max-log-size SIZE", "Delete the oldest files beyond this total size"},
          {"--max-queue-weight SIZE", "Limit the records that wait in memory"}),
      .examples = "ringlet enableauditlog --included-categories DDL,DCL,AUTH"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | WRITES_ROOT,
     0,
     SIZE_MAX,
     admini_enableauditlog,
     admini_show_nothing},
    {{.name = "enableautocompaction",
      .arguments = "[KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Start compactions automatically again",
      .description = "Undoes disableautocompaction. Until the next restart, it also overrides the "
                     "compaction option \"enabled\" on this node.\n" TABLES_HELP,
      .examples = "ringlet enableautocompaction lab readings"},
     FOR_SUPERUSER | CHANGES_STATE | USES_TABLES | NEEDS_STORE,
     0,
     SIZE_MAX,
     admini_enableautocompaction,
     admini_show_nothing},
    {{.name = "enablebinary",
      .arguments = "",
      .group = NODE_GROUP_NODE,
      .summary = "Serve CQL clients again",
      .description =
          "Reopens the port of the native protocol after disablebinary. A node that was drained, "
          "or started with start_native_transport=false, must be restarted instead.",
      .examples = "ringlet --host 127.0.0.2 enablebinary"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     admini_enablebinary,
     admini_show_nothing},
    {{.name = "enablehandoff",
      .arguments = "",
      .group = NODE_GROUP_REPAIR,
      .summary = "Store hints again",
      .description = "Undoes disablehandoff. Until the next restart, it also overrides the option "
                     "hinted_handoff_enabled.",
      .examples = "ringlet enablehandoff"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     admini_enablehandoff,
     admini_show_handoff},
    {{.name = "flush",
      .arguments = "[KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Flush memtables to SSTables",
      .description = "Writes the node's memtables to SSTables, and blocks until they are on "
                     "disk.\n" TABLES_HELP,
      .examples = "ringlet flush\n"
                  "ringlet flush lab readings"},
     FOR_SUPERUSER | CHANGES_STATE | USES_TABLES | NEEDS_STORE,
     0,
     SIZE_MAX,
     admini_flush,
     admini_show_flush},
    {{.name = "garbagecollect",
      .arguments = "[-g ROW|CELL] [-j N] [KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Remove deleted data from SSTables without merging them",
      .description = "Flushes each table and rewrites its SSTables one at a time, without the data "
                     "that other SSTables have deleted. The command blocks until it has finished, "
                     "and needs free space for one SSTable only.\n" TABLES_HELP,
      .flags = NODE_COMMAND_FLAGS({"-g, --granularity ROW|CELL",
                                   "ROW (default) removes deleted partitions and rows; CELL "
                                   "also deleted and overwritten cells"},
                                  JOBS_FLAG),
      .examples = "ringlet garbagecollect -g CELL lab readings"},
     FOR_SUPERUSER | CHANGES_STATE | USES_TABLES | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     admini_garbagecollect,
     admini_show_rewrite},
    {{.name = "getauditlog",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the options of the audit log",
      .description = "Shows whether this node's audit log is enabled, its directory, and the "
                     "filters and limits that are in effect.",
      .examples = "ringlet getauditlog"},
     FOR_ANYONE | NEEDS_STORE | WRITES_ROOT,
     0,
     0,
     admini_getauditlog,
     admini_show_auditlog},
    {{.name = "getcompactionthroughput",
      .arguments = "[-d]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Show the limit on the compaction rate",
      .description = "Shows the rate in MiB/s at which all compactions of the node together may "
                     "read. 0 means that there is no limit.",
      .flags = NODE_COMMAND_FLAGS(
          {"-d, --precise-mib", "Accepted as in nodetool; the value is always exact"}),
      .examples = "ringlet getcompactionthroughput"},
     FOR_ANYONE | NEEDS_STORE,
     0,
     1,
     admini_getcompactionthroughput,
     admini_show_compactionthroughput},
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
     FOR_ANYONE,
     3,
     SIZE_MAX,
     admini_getendpoints,
     admini_show_getendpoints},
    {{.name = "getlogginglevels",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the log levels",
      .description =
          "Lists the loggers whose level has been set, by the option logging_levels or by "
          "setlogginglevel. Every other logger inherits the level of its parent.",
      .examples = "ringlet getlogginglevels"},
     FOR_ANYONE,
     0,
     0,
     admini_getlogginglevels,
     admini_show_logginglevels},
    {{.name = "getstreamthroughput",
      .arguments = "",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Show the outbound streaming limit",
      .description =
          "Shows the maximum rate at which the node streams data to members that take over "
          "token ranges.",
      .examples = "ringlet getstreamthroughput"},
     FOR_ANYONE,
     0,
     0,
     admini_getstreamthroughput,
     admini_show_streamthroughput},
    {{.name = "gettraceprobability",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the probability that a request is traced",
      .description =
          "Shows the value that settraceprobability has set. It is 0 when the node starts.",
      .examples = "ringlet gettraceprobability"},
     FOR_ANYONE | NEEDS_STORE,
     0,
     0,
     admini_gettraceprobability,
     admini_show_traceprobability},
    {{.name = "gossipinfo",
      .arguments = "",
      .group = NODE_GROUP_RING,
      .summary = "Show the gossip state of each member",
      .description =
          "Shows the state that this node has most recently received by gossip for each member.",
      .examples = "ringlet gossipinfo"},
     FOR_ANYONE | WRITES_ROOT,
     0,
     0,
     admini_gossipinfo,
     admini_show_gossipinfo},
    {{.name = "import",
      .arguments = "[OPTIONS] KEYSPACE TABLE DIRECTORY …",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Write the rows of a snapshot to a table",
      .description =
          "Merges the snapshot in each DIRECTORY, which is on the node's machine, into the table. "
          "Rows keep their write times, TTLs and counters, so newer writes and deletions prevail, "
          "and repeating the command changes nothing. The snapshot's deletions also apply to older "
          "rows of the table. The files stay in place.\n"
          "The table may have another name and additional columns. A different primary key, "
          "clustering order or column type, or a corrupt file, is refused before anything is "
          "written.\n"
          "In a cluster the rows are written to their present replicas. A snapshot has "
          "only one node's rows, so import that of every node.",
      .flags = NODE_COMMAND_FLAGS(
          DATA_FLAG,
          {"-v, --no-verify", "Do not read the files in advance; corruption then ends the import"},
          {"-q, --quick", "Do the same as --no-verify"},
          {"--keep-timestamps", "Accept write times that are ahead of the clock"}, IMPORT_YES_FLAG,
          {"-cd, --copy-data", "Accepted as in nodetool; the files always stay in place"},
          {"-e, --extended-verify", "Accepted as in nodetool; every block is verified by default"},
          {"-t, --no-tokens", "Accepted as in nodetool; any node can import any token"},
          {"-c, --no-invalidate-caches", "Accepted as in nodetool; caches always stay correct"},
          {"-l, --keep-level", IMPORT_REWRITES}, {"-r, --keep-repaired", IMPORT_REWRITES},
          {"-ri, --require-index-components", IMPORT_REWRITES},
          {"-niv, --no-index-validation", IMPORT_REWRITES}),
      .examples = "ringlet import lab readings node1/data/lab/readings-*/snapshots/before-upgrade"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | LONG_RUNNING | IRREVERSIBLE,
     3,
     SIZE_MAX,
     admini_import,
     admini_show_import},
    {{.name = "info",
      .arguments = "[-T]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the node's identity, uptime, load, memory and caches",
      .description =
          "Shows the node's host id, data centre, rack, uptime, data size, memory use and "
          "commit log, and the size and hit rate of each cache.",
      .flags = NODE_COMMAND_FLAGS({"-T, --tokens", "Also list the node's tokens"}),
      .examples = "ringlet info\n"
                  "ringlet --host 127.0.0.2 --json info"},
     FOR_ANYONE | NEEDS_STORE,
     0,
     1,
     admini_info,
     admini_show_info},
    {{.name = "invalidatecountercache",
      .arguments = "",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Empty the counter cache",
      .description = "Evicts the data blocks of counter tables from the node's block cache. Later "
                     "reads fill the cache again. This is never needed for correct results.",
      .examples = "ringlet invalidatecountercache"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     admini_invalidatecountercache,
     admini_show_nothing},
    {{.name = "invalidatekeycache",
      .arguments = "",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Empty the key cache",
      .description = "Evicts the index blocks of SSTables from the node's block cache. Later reads "
                     "fill the cache again. This is never needed for correct results.",
      .examples = "ringlet invalidatekeycache"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     admini_invalidatekeycache,
     admini_show_nothing},
    {{.name = "invalidaterowcache",
      .arguments = "",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Empty the row cache",
      .description = "Evicts all partitions from the node's row cache. Later reads fill the cache "
                     "again. This is never needed for correct results.",
      .examples = "ringlet invalidaterowcache"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     admini_invalidaterowcache,
     admini_show_nothing},
    {{.name = "listpendinghints",
      .arguments = "",
      .group = NODE_GROUP_REPAIR,
      .summary = "List the hints that this node stores for other members",
      .description =
          "Lists the members for which this node stores hints. A hint is a write that a "
          "replica has missed. Hinted handoff delivers it when that replica is up again.",
      .examples = "ringlet listpendinghints"},
     FOR_ANYONE | NEEDS_STORE | WRITES_ROOT,
     0,
     0,
     admini_listpendinghints,
     admini_show_listpendinghints},
    {{.name = "listsnapshots",
      .arguments = "[OPTIONS]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "List the snapshots on this node",
      .description =
          "Shows one line for each table of each snapshot, including those of dropped tables. The "
          "true size leaves out the files that the live table still uses. With --json, the result "
          "also has each snapshot's directory.",
      .flags = NODE_COMMAND_FLAGS(
          DATA_FLAG, {"-nt, --no-ttl", "Leave out the snapshots that have a TTL"},
          {"-e, --ephemeral", "Accepted as in nodetool; there are no ephemeral snapshots"}),
      .examples = "ringlet listsnapshots"},
     FOR_ANYONE | NEEDS_STORE,
     0,
     2,
     admini_listsnapshots,
     admini_show_listsnapshots},
    {{.name = "netstats",
      .arguments = "[-H]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show streams, internode messages and read repair statistics",
      .description =
          "Shows the node's mode, its active streams, its read repair counts, and its messages "
          "by connection type and by peer.",
      .flags = NODE_COMMAND_FLAGS(
          {"-H, --human-readable", "Accepted as in nodetool; sizes always have units"}),
      .examples = "ringlet netstats"},
     FOR_ANYONE,
     0,
     0,
     admini_netstats,
     admini_show_netstats},
    {{.name = "pausehandoff",
      .arguments = "",
      .group = NODE_GROUP_REPAIR,
      .summary = "Pause the delivery of hints",
      .description = "Stops delivering hints from this node until resumehandoff is run. The node "
                     "continues to store new hints.",
      .examples = "ringlet pausehandoff"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     admini_pausehandoff,
     admini_show_handoff},
    {{.name = "proxyhistograms",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the latencies of requests that this node coordinates",
      .description = "Shows latency percentiles for the requests that this node has coordinated, "
                     "including the time spent waiting for replicas.",
      .examples = "ringlet proxyhistograms"},
     FOR_ANYONE,
     0,
     0,
     admini_proxyhistograms,
     admini_show_proxyhistograms},
    {{.name = "rebuild",
      .arguments = "[-ks KEYSPACE] [SOURCE_DC]",
      .group = NODE_GROUP_REPAIR,
      .summary = "Fetch this node's token ranges from other replicas",
      .description =
          "Copies each of this node's token ranges from one other live replica, and merges the "
          "rows with those that the node has. With SOURCE_DC, only replicas in that data centre "
          "are used; otherwise those in the node's own are preferred. The command blocks until the "
          "rows are on disk. Use repair_admin to follow or cancel it.\nUnlike in Cassandra, a new "
          "data centre needs no rebuild, because ALTER KEYSPACE streams the rows to it. Run repair "
          "instead if the other replicas may differ from each other.",
      .flags = NODE_COMMAND_FLAGS(
          {"-ks, --keyspace KEYSPACE", "Fetch only this keyspace (default: all keyspaces)"}),
      .examples = "ringlet rebuild\nringlet rebuild -ks lab -- dc1"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | LONG_RUNNING,
     0,
     3,
     admini_rebuild,
     admini_show_rebuild},
    {{.name = "rebuild_index",
      .arguments = "KEYSPACE TABLE INDEX …",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Rebuild secondary indexes from the rows of their table",
      .description =
          "Rebuilds the node's files of the named indexes, one SSTable at a time, and blocks "
          "until that is done. Queries use each old file until the new one replaces it. Use "
          "compactionstats to follow the progress, and `stop INDEX_BUILD` to cancel the rebuild.",
      .examples = "ringlet rebuild_index lab readings readings_by_value"},
     FOR_SUPERUSER | CHANGES_STATE | USES_TABLES | NEEDS_STORE | LONG_RUNNING,
     3,
     SIZE_MAX,
     admini_rebuild_index,
     admini_show_rebuild_index},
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
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | LONG_RUNNING | IRREVERSIBLE,
     0,
     SIZE_MAX,
     admini_recover,
     admini_show_recover},
    {{.name = "refresh",
      .arguments = "[--data DIR] [--yes] KEYSPACE TABLE",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Import a snapshot that was copied into a table's directory",
      .description =
          "Does the same as import for the files in data/KEYSPACE/TABLE-ID of the data directory, "
          "and then removes them. Copy all files of one snapshot there, not only its SSTables. If "
          "there are none, the command prints the directory's path.",
      .flags = NODE_COMMAND_FLAGS(DATA_FLAG, IMPORT_YES_FLAG),
      .examples = "ringlet refresh lab readings"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | LONG_RUNNING | IRREVERSIBLE,
     2,
     3,
     admini_refresh,
     admini_show_import},
    {{.name = "refreshsizeestimates",
      .arguments = "",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Do nothing, because size estimates are always current",
      .description =
          "Exists for scripts that were written for Cassandra. The rows of system.size_estimates "
          "and system.table_estimates are computed whenever they are read.",
      .examples = "ringlet refreshsizeestimates"},
     FOR_ANYONE,
     0,
     0,
     admini_refreshsizeestimates,
     admini_show_nothing},
    {{.name = "removenode",
      .arguments = "ADDRESS [--force] [--dry-run] | status",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Remove a dead member and stream its rows from other replicas",
      .description =
          "Removes a member that is down, after reporting the data that is lost with it. The "
          "members that take over its token ranges stream "
          "the rows from the remaining replicas; netstats shows their progress. If the removed "
          "member returns, it is notified of its removal. `removenode status` shows the members "
          "that have yet to stream those rows.\n" ADDRESS_HELP,
      .flags =
          NODE_COMMAND_FLAGS({"-f, --force", "Proceed even if a keyspace would lose a replica, "
                                             "or if rows or writes at a quorum would be lost"},
                             {"--dry-run", "Show what would be lost, and change nothing"}),
      .examples = "ringlet removenode 127.0.0.3\n"
                  "ringlet removenode status"},
     FOR_SUPERUSER | CHANGES_STATE | READ_ONLY_WITH_STATUS | IRREVERSIBLE,
     1,
     3,
     admini_removenode,
     admini_show_removenode},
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
          "it had acknowledged can be lost.",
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
          {"-j, --job-threads N", "Accepted as in nodetool, but has no effect: one job is used"},
          {"--without HOST", "Exclude HOST, which must be down, from this and later repairs"},
          {"--force", "With --without, proceed even if writes at a quorum would be lost"}),
      .examples = "ringlet repair -pr\n"
                  "ringlet repair -full lab readings"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     admini_repair,
     admini_show_repair},
    {{.name = "repair_admin",
      .arguments = "[list | cancel ID]",
      .group = NODE_GROUP_REPAIR,
      .summary = "List or cancel the repairs that are running on this node",
      .description =
          "Without arguments or with \"list\", shows the id and the progress of each repair "
          "or rebuild that is running on this node. \"cancel ID\" stops the one with that id.",
      .examples = "ringlet repair_admin\n"
                  "ringlet repair_admin cancel 7"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | READ_ONLY_WITHOUT_ARGS | WRITES_ROOT,
     0,
     2,
     admini_repair_admin,
     admini_show_repair_admin},
    {{.name = "resumehandoff",
      .arguments = "",
      .group = NODE_GROUP_REPAIR,
      .summary = "Resume the delivery of hints",
      .description = "Resumes the delivery of hints from this node after pausehandoff.",
      .examples = "ringlet resumehandoff"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     admini_resumehandoff,
     admini_show_handoff},
    {{.name = "ring",
      .arguments = "[KEYSPACE]",
      .group = NODE_GROUP_RING,
      .summary = "Show every token and its owner",
      .description =
          "Lists the tokens of the ring, each with the address, rack, state and load of the "
          "member that owns it.\n" OWNS_HELP,
      .examples = "ringlet ring lab"},
     FOR_ANYONE,
     0,
     1,
     admini_ring,
     admini_show_ring},
    {{.name = "scrub",
      .arguments = "[--data DIR] [--yes] [-s] [-ns] [-j N] [KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Salvage the readable rows of corrupt SSTables",
      .description =
          "Keeps every readable row of corrupt SSTables, accepts the loss of the rest, and "
          "lifts the fences that block reads of the affected token ranges. It lists the ranges "
          "that were lost; deleted rows may reappear in them. Without --yes, it lists the ranges "
          "that it would lose, leaves their tables unchanged, and fails.\n"
          "Use scrub only if no other replica has the data, because a cluster heals without "
          "it. It takes no snapshot: run `snapshot` first if you want to keep the corrupt "
          "files.\n" TABLES_HELP,
      .flags = NODE_COMMAND_FLAGS(
          DATA_FLAG, JOBS_FLAG, {"--yes", "Accept the loss of the unreadable rows"},
          {"-s, --skip-corrupted", "Accepted as in nodetool; unreadable blocks are always skipped"},
          {"-ns, --no-snapshot", "Accepted as in nodetool; a snapshot is never taken"}),
      .examples = "ringlet scrub lab readings\n"
                  "ringlet scrub --yes --data app.db-ringlet"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | LONG_RUNNING | IRREVERSIBLE,
     0,
     SIZE_MAX,
     admini_scrub,
     admini_show_scrub},
    {{.name = "setcachecapacity",
      .arguments = "KEY_MIB ROW_MIB COUNTER_MIB",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Set the sizes of the caches until the next restart",
      .description =
          "Sets the capacities of the key, row and counter caches in mebibytes (MiB). 0 disables a "
          "cache. The key and counter caches are parts of the block cache, so file_cache_size also "
          "limits them. After a restart, the options key_cache_size, row_cache_size and "
          "counter_cache_size apply again.",
      .examples = "ringlet setcachecapacity 100 256 50"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     3,
     3,
     admini_setcachecapacity,
     admini_show_nothing},
    {{.name = "setcompactionthroughput",
      .arguments = "MIB",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Set the limit on the compaction rate until the next restart",
      .description =
          "Limits all compactions and index builds of the node together, including running ones, "
          "to MIB mebibytes per second (MiB/s). 0 removes the limit. After a restart, the option "
          "compaction_throughput applies again (default 64 MiB/s).",
      .examples = "ringlet setcompactionthroughput 16"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     1,
     1,
     admini_setcompactionthroughput,
     admini_show_compactionthroughput},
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
     FOR_SUPERUSER | CHANGES_STATE,
     0,
     2,
     admini_setlogginglevel,
     admini_show_nothing},
    {{.name = "setstreamthroughput",
      .arguments = "MIB",
      .group = NODE_GROUP_MEMBERSHIP,
      .summary = "Set the outbound streaming limit until the next restart",
      .description =
          "Limits the rate at which the node streams data to other members to MIB mebibytes "
          "per second (MiB/s). 0 removes the limit. After a restart, the option "
          "stream_throughput_outbound applies again (default 24 MiB/s).",
      .examples = "ringlet setstreamthroughput 100"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     1,
     1,
     admini_setstreamthroughput,
     admini_show_streamthroughput},
    {{.name = "settraceprobability",
      .arguments = "PROBABILITY",
      .group = NODE_GROUP_MONITORING,
      .summary = "Trace a share of the CQL requests until the next restart",
      .description =
          "Makes the node trace each request that it receives over the native protocol with the "
          "given probability, from 0 (none) to 1 (all). The traces are written to the keyspace "
          "system_traces, which adds several writes to each traced request.",
      .examples = "ringlet settraceprobability 0.001"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     1,
     1,
     admini_settraceprobability,
     admini_show_nothing},
    {{.name = "snapshot",
      .arguments = "[OPTIONS] [KEYSPACE …]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Take a snapshot of tables on this node",
      .description =
          "Saves this node's rows of the tables as they are at one instant, each table in "
          "data/KEYSPACE/TABLE-ID/snapshots/TAG of the data directory. Without KEYSPACE, the "
          "command applies to all tables. `import` brings the rows back.\n"
          "The files are hard links, so they use space only once compaction has replaced them, "
          "and they do not survive the loss of the disk.",
      .flags = NODE_COMMAND_FLAGS(
          DATA_FLAG, {"-t, --tag TAG", "Name the snapshot (default: the time in milliseconds)"},
          {"-cf, --column-family, --table TABLE", "Save only this table of the one KEYSPACE"},
          {"-kt, --kt-list, -kc, --kc.list LIST", "Save the tables KEYSPACE.TABLE,…"},
          {"-sf, --skip-flush", "Do not flush, and leave out the rows in memtables"},
          {"--ttl AGE", "Remove the snapshot after, for example, 12h or 7d (at least 1m)"}),
      .examples = "ringlet snapshot -t before-upgrade\n"
                  "ringlet snapshot --ttl 7d --table readings lab\n"
                  "ringlet snapshot --data app.db-ringlet"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     admini_snapshot,
     admini_show_snapshot},
    {{.name = "status",
      .arguments = "[KEYSPACE]",
      .group = NODE_GROUP_RING,
      .summary = "Show each member's state, load, tokens and ownership",
      .description =
          "Lists the members of each data centre as this node sees them. The first letter of a "
          "line is U (up) or D (down), and the second is N (normal), J (joining) or L "
          "(leaving). Warnings follow the table, such as for a keyspace with one "
          "replica.\n" OWNS_HELP,
      .examples = "ringlet status\n"
                  "ringlet --host 127.0.0.2 status lab"},
     FOR_ANYONE,
     0,
     1,
     admini_status,
     admini_show_status},
    {{.name = "statusautocompaction",
      .arguments = "[-a] [KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Show whether compactions start automatically",
      .description =
          "Prints \"running\" if automatic compaction is enabled for all the tables, \"not "
          "running\" if for none, and otherwise \"partially running\".\n" TABLES_HELP,
      .flags = NODE_COMMAND_FLAGS({"-a, --all", "Show the status of each table"}),
      .examples = "ringlet statusautocompaction -a lab"},
     FOR_ANYONE | USES_TABLES | NEEDS_STORE,
     0,
     SIZE_MAX,
     admini_statusautocompaction,
     admini_show_autocompaction},
    {{.name = "statusbinary",
      .arguments = "",
      .group = NODE_GROUP_NODE,
      .summary = "Show whether CQL clients are served",
      .description = "Prints \"running\" if the node accepts connections over the native protocol, "
                     "and otherwise \"not running\". The exit status is 0 in both cases.",
      .examples = "ringlet statusbinary"},
     FOR_ANYONE | NEEDS_STORE,
     0,
     0,
     admini_statusbinary,
     admini_show_running},
    {{.name = "statusgossip",
      .arguments = "",
      .group = NODE_GROUP_RING,
      .summary = "Show whether gossip is running",
      .description =
          "Prints \"running\" for a node of a cluster, which gossips until it exits, and \"not "
          "running\" for a standalone node. The exit status is 0 in both cases.",
      .examples = "ringlet statusgossip"},
     FOR_ANYONE | NEEDS_STORE,
     0,
     0,
     admini_statusgossip,
     admini_show_running},
    {{.name = "statushandoff",
      .arguments = "",
      .group = NODE_GROUP_REPAIR,
      .summary = "Show whether hints are being delivered",
      .description = "Shows whether hinted handoff is running on this node.",
      .examples = "ringlet statushandoff"},
     FOR_ANYONE | NEEDS_STORE,
     0,
     0,
     admini_statushandoff,
     admini_show_handoff},
    {{.name = "stop",
      .arguments = "TYPE",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Cancel running compactions, verifications or other operations",
      .description =
          "Cancels the operations of one type on the node. A command that is waiting for one "
          "fails. This command does not stop the node; stopdaemon does that.\n"
          "TYPE is COMPACTION (which includes MAJOR_COMPACTION and TOMBSTONE_COMPACTION), CLEANUP, "
          "GARBAGE_COLLECT, UPGRADE_SSTABLES, VALIDATION (repairs and rebuilds), or VERIFY or "
          "SCRUB (both commands, and the current pass of the background scrubber). ANTICOMPACTION, "
          "INDEX_SUMMARY and RELOCATE are accepted, but never run. INDEX_BUILD cancels "
          "rebuild_index, but not the first build of an index. VIEW_BUILD cannot be stopped.\n"
          "Automatic compaction of a table resumes a minute later, unless you run "
          "disableautocompaction.",
      .examples = "ringlet stop COMPACTION\n"
                  "ringlet stop VERIFY"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     1,
     1,
     admini_stop,
     admini_show_nothing},
    {{.name = "stopdaemon",
      .arguments = "",
      .group = NODE_GROUP_NODE,
      .summary = "Drain the node and end its process",
      .description = "Stops the node as SIGTERM does. The command blocks until the node has closed "
                     "its HTTP port, which it does shortly before the process exits.",
      .examples = "ringlet --host 127.0.0.2 stopdaemon"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | IRREVERSIBLE,
     0,
     0,
     admini_stopdaemon,
     admini_show_result},
    {{.name = "tablehistograms",
      .arguments = "[KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show percentiles of latencies, SSTables per read and partition sizes",
      .description = "Shows the latencies of local reads and writes, and the number of SSTables "
                     "for each read of a partition, since the node started. It also shows the "
                     "sizes and the cell counts of the partitions in SSTables.\n" TABLES_HELP,
      .examples = "ringlet tablehistograms lab readings"},
     FOR_ANYONE | USES_TABLES | NEEDS_STORE,
     0,
     SIZE_MAX,
     admini_tablehistograms,
     admini_show_tablehistograms},
    {{.name = "tablestats",
      .arguments = "[OPTIONS] [KEYSPACE | KEYSPACE.TABLE …]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show sizes and counts for each table",
      .description =
          "Shows the SSTable count, disk space and other statistics of each table on this "
          "node, including its secondary indexes. Without arguments, the command covers all "
          "tables.\nIt also lists the ten largest partitions in a table's SSTables, and the ten "
          "with "
          "the most tombstones. Their keys need the node's token, the cluster secret or a role "
          "that "
          "may read the table.",
      .flags = NODE_COMMAND_FLAGS(UNITS_FLAG, FORMAT_FLAG),
      .examples = "ringlet tablestats -H lab.readings\n"
                  "ringlet tablestats -F json lab"},
     FOR_ANYONE | USES_TABLES | NEEDS_STORE | SHOWS_KEYS,
     0,
     SIZE_MAX,
     admini_tablestats,
     admini_show_tablestats},
    {{.name = "toppartitions",
      .arguments = "[OPTIONS] [KEYSPACE [TABLE]] [MILLISECONDS]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Sample the partitions that are read and written most often",
      .description = "Counts the local reads and writes of each partition for MILLISECONDS "
                     "(default 10000, at most an hour), and shows the most frequent. A count may "
                     "be too high by the value under +/-. The output contains keys, so the command "
                     "needs the same rights as one that changes the node.",
      .flags = NODE_COMMAND_FLAGS(
          {"-a, --samplers LIST", "Count READS, WRITES or READS,WRITES (the default)"},
          {"-k, --top-count N", "Show this many partitions (default 10)"},
          {"-s, --capacity N", "Track this many partitions, at most 1024 (default 256)"},
          {"-t, --stop", "End the running sampling, which then shows its results"}),
      .examples = "ringlet toppartitions lab readings 5000"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | LONG_RUNNING,
     0,
     10,
     admini_toppartitions,
     admini_show_toppartitions},
    {{.name = "tpstats",
      .arguments = "[-F json]",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show thread pool statistics and dropped messages",
      .description =
          "Shows the active, pending and completed tasks of each thread pool, the threads that it "
          "has started and their limit, and the number of dropped messages by cause.",
      .flags = NODE_COMMAND_FLAGS(FORMAT_FLAG),
      .examples = "ringlet tpstats"},
     FOR_ANYONE,
     0,
     0,
     admini_tpstats,
     admini_show_tpstats},
    {{.name = "truncatehints",
      .arguments = "[ADDRESS …]",
      .group = NODE_GROUP_REPAIR,
      .summary = "Delete the hints that this node stores",
      .description =
          "Deletes the hints for the given members or, without arguments, all hints. Those "
          "members then receive the missed writes only through repair.\n" ADDRESS_HELP,
      .examples = "ringlet truncatehints 127.0.0.3"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE | IRREVERSIBLE,
     0,
     SIZE_MAX,
     admini_truncatehints,
     admini_show_truncatehints},
    {{.name = "unfollow",
      .arguments = "",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Stop expecting a continuous backup",
      .description = "Ends the state backup_stalled after you have stopped a continuous backup on "
                     "purpose. Run it on any one member, and the others learn of it. The next "
                     "point that is stored renews the expectation.",
      .examples = "ringlet unfollow"},
     FOR_SUPERUSER | CHANGES_STATE | NEEDS_STORE,
     0,
     0,
     admini_unfollow,
     admini_show_nothing},
    {{.name = "upgradesstables",
      .arguments = "[-a] [-j N] [KEYSPACE [TABLE …]]",
      .group = NODE_GROUP_MAINTENANCE,
      .summary = "Rewrite SSTables in the current format",
      .description = "Rewrites the SSTables that an older release wrote, or that use another "
                     "compressor than their table now does, and blocks until that is done. Old "
                     "SSTables stay readable without it.\n" TABLES_HELP,
      .flags = NODE_COMMAND_FLAGS(
          {"-a, --include-all-sstables",
           "Rewrite all SSTables, for example to apply another block size or filter"},
          JOBS_FLAG),
      .examples = "ringlet upgradesstables -a lab readings"},
     FOR_SUPERUSER | CHANGES_STATE | USES_TABLES | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     admini_upgradesstables,
     admini_show_rewrite},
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
     FOR_SUPERUSER | CHANGES_STATE | RUNS_READ_ONLY | NEEDS_STORE | LONG_RUNNING,
     0,
     SIZE_MAX,
     admini_verify,
     admini_show_verify},
    {{.name = "version",
      .arguments = "",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show the node's version",
      .description = "Shows the release version of the node.",
      .examples = "nodetool version"},
     FOR_ANYONE,
     0,
     0,
     admini_version,
     admini_show_version},
    {{.name = "viewbuildstatus",
      .arguments = "KEYSPACE VIEW | KEYSPACE.VIEW",
      .group = NODE_GROUP_MONITORING,
      .summary = "Show whether each member has built a materialized view",
      .description =
          "Asks every member whether it has finished building the materialized view from the "
          "existing rows of its base table.",
      .examples = "ringlet viewbuildstatus lab.readings_by_day"},
     FOR_ANYONE | LONG_RUNNING,
     1,
     2,
     admini_viewbuildstatus,
     admini_show_viewbuildstatus},
};

const size_t admini_command_count = BASE_COUNT(admini_commands);
