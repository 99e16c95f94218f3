/* The commands and options of Cassandra's nodetool that Ringlet does not have, each with the reason
 * or an alternative. Lists of names are separated by spaces. */
#include "features/admin/admin.h"

#define OPTION(name) "use the node option " name ", which system_views.settings shows"

static const struct {
    const char *names, *reason;
} commands[] = {
    {"autorepairstatus getautorepairconfig setautorepairconfig",
     "the node option repair_interval schedules repairs, and repair_admin lists them"},
    {"bootstrap join", "a node joins, or continues to join, when it starts; see netstats"},
    {"checktokenmetadata cms reloadlocalschema resetlocalschema",
     "the metadata log keeps the schema and the tokens consistent; see describecluster"},
    {"cidrfilteringstats dropcidrgroup getcidrgroupsofip invalidatecidrpermissionscache "
     "invalidatenetworkpermissionscache listcidrgroups reloadcidrgroupscache updatecidrgroup",
     "roles are not restricted by network; use a firewall"},
    {"cfhistograms", "use tablehistograms"},
    {"datapaths relocatesstables", "a node has one data directory, which info shows"},
    {"disablebackup enablebackup statusbackup", "use `ringlet backup create`"},
    {"disablefullquerylog enablefullquerylog getfullquerylog resetfullquerylog",
     "the audit log records statements; use enableauditlog"},
    {"disablegossip enablegossip", "a node gossips until it exits; use drain or stopdaemon"},
    {"disablehintsfordc enablehintsfordc",
     "use disablehandoff or enablehandoff, which apply to all data centres"},
    {"disableoldprotocolversions enableoldprotocolversions",
     "the protocol versions are fixed; `clientstats --all` shows those in use"},
    {"failuredetector", "`gossipinfo --json` shows the phi of each member"},
    {"forcecompact", "lower the table's gc_grace_seconds, and run repair and compact"},
    {"gcstats invalidatejmxpermissionscache reloadtriggers sjk",
     "there is no Java virtual machine"},
    {"getauthcacheconfig setauthcacheconfig invalidatecredentialscache invalidatepermissionscache "
     "invalidaterolescache",
     "the node options roles_validity and permissions_validity limit the age of these caches"},
    {"getbatchlogreplaythrottle setbatchlogreplaythrottle replaybatchlog",
     "the batchlog is replayed automatically"},
    {"getcolumnindexsize setcolumnindexsize", "SSTables index every block"},
    {"getcompactionthreshold setcompactionthreshold",
     "use the table's compaction options min_threshold and max_threshold"},
    {"getconcurrency setconcurrency", OPTION("concurrent_reads")},
    {"getconcurrentcompactors setconcurrentcompactors", OPTION("concurrent_compactors")},
    {"getconcurrentviewbuilders setconcurrentviewbuilders",
     "view builds have no such setting; see viewbuildstatus"},
    {"getdefaultrf setdefaultrf", "give the replication factor in CREATE KEYSPACE"},
    {"getguardrailsconfig setguardrailsconfig", OPTION("of the guardrail")},
    {"getinterdcstreamthroughput setinterdcstreamthroughput",
     "setstreamthroughput sets one limit for all data centres"},
    {"getmaxhintwindow setmaxhintwindow", OPTION("max_hint_window")},
    {"getseeds reloadseeds", OPTION("seeds")},
    {"getsnapshotthrottle setsnapshotthrottle", "snapshots are not throttled"},
    {"getsstables", "`ringlet sstable dump` shows the partitions of an SSTable"},
    {"gettimeout settimeout", OPTION("read_request_timeout or a similar one")},
    {"move", "a member keeps its tokens; add a node, or use decommission"},
    {"profileload rangekeysample", "use toppartitions"},
    {"recompress_sstables", "use upgradesstables"},
    {"reloadssl", "a node reloads its certificates when their files change"},
    {"setcachekeystosave", "use setcachecapacity"},
    {"sethintedhandoffthrottlekb", OPTION("hinted_handoff_throttle")},
    {"sstablerepairedset", "use `repair -full` to compare repaired data again"},
};

static const struct {
    const char *commands, *names, *reason;
} options[] = {
    {"clientstats", "--by-protocol --clear-history --client-options",
     "past connections and startup options are not kept; use --all"},
    {"compact", "--user-defined -st --start-token -et --end-token --partition",
     "a major compaction covers whole tables, one token shard at a time"},
    {"compactionstats", "-V --vtable", "query system_views.sstable_tasks"},
    {"disablebinary", "-f --force", "clients are always disconnected, so omit it"},
    {"enableauditlog", "--logger --archive-command --max-archive-retries",
     "there is one logger; archive the files in the directory that getauditlog shows"},
    {"getstreamthroughput setstreamthroughput",
     "-e --entire-sstable-throughput -m --mib -d --precise-mbit",
     "there is one limit, which is in MiB/s, so omit it"},
    {"gossipinfo ring status", "-r --resolve-ip",
     "members are shown by the addresses that they announce, so omit it"},
    {"info", "-O --out-of-range-ops", "such operations are not counted, so omit it"},
    {"rebuild", "-ts --tokens -s --sources --exclude-local-dc",
     "name a source data centre, or use `repair -st TOKEN -et TOKEN`"},
    {"repair", "-dcpar --dc-parallel -os --optimise-streams -iuk --ignore-unreplicated-keyspaces",
     "repair plans its work itself, so omit it"},
    {"repair", "-hosts --in-hosts -force -pl --pull",
     "choose the replicas with -dc or --without, or use rebuild"},
    {"repair", "-prv --preview -vd --validate -tr --trace",
     "there is no preview or trace; `repair -full` reports what it has repaired"},
    {"repair", "-skip-paxos --skip-paxos -paxos-only --paxos-only",
     "there is no separate Paxos repair, so omit it"},
    {"scrub", "-n --no-validate -r --reinsert-overflowed-ttl",
     "scrub copies readable rows unchanged, so omit it"},
    {"stop", "-id --compaction-id", "tasks are stopped by type, as in `stop COMPACTION`"},
    {"cfstats tablestats", "-i -s --sort -t --top",
     "name the tables, or sort the output of --json"},
    {"cfstats tablestats", "-l --sstable-location-check", "a node has one data directory"},
    {"upgradesstables", "-t --max-timestamp", "use -a to rewrite SSTables of any age"},
    {"verify", "-c --check-version -d --dfp -r --rsc -t --check-tokens -q --quick",
     "verify always reads every block and fences corrupt ranges, so omit it"},
    {"version", "-v --verbose", "use --json"},
};

static bool is_listed(const char *list, struct base_slice name)
{
    for (size_t len; *list; list += len + (list[len] == ' ')) {
        len = strcspn(list, " ");
        if (base_slice_equal(base_slice(list, len), name))
            return true;
    }
    return false;
}

int admin_refuse_cassandra_command(const char *command, struct base_err *err)
{
    for (size_t i = 0; i < BASE_COUNT(commands); i++)
        if (is_listed(commands[i].names, base_slice_str(command)))
            return base_err_set(err, BASE_E_NOTFOUND,
                                "Cassandra's command %s is not available in Ringlet: %s", command,
                                commands[i].reason);
    return BASE_OK;
}

int admin_refuse_cassandra_option(const char *command, const char *word, struct base_err *err)
{
    const struct base_slice name = base_slice(word, strcspn(word, "="));
    for (size_t i = 0; i < BASE_COUNT(options); i++)
        if (is_listed(options[i].commands, base_slice_str(command)) &&
            is_listed(options[i].names, name))
            return base_err_set(err, BASE_E_SYNTAX,
                                "%s: Cassandra's option %.*s is not available in Ringlet: %s",
                                command, BASE_SLICE_ARG(name), options[i].reason);
    return BASE_OK;
}
