/* The table of degraded states (base/health/degraded.h). Each row has the state's name, the error
 * with which /readyz fails, a generic cause and the remedy. A fenced range is one in which this
 * replica may have lost data. */
#include "base/health/degraded.h"

#include <stdio.h>

#include "base/c_locale.h"

_Static_assert(BASE_DEGRADED_COUNT <= 64, "a set of states is a 64-bit mask");

const struct base_degraded_info base_degraded_states[BASE_DEGRADED_COUNT] = {
    [BASE_DEGRADED_STORE_STOPPED] = {"store_stopped", BASE_E_STOPPED,
                                     "the store stopped writing after a failed write",
                                     "Repair the disk and restart the node."},
    [BASE_DEGRADED_DISK_FULL] = {"disk_full", BASE_E_NOSPACE,
                                 "the disk is full: writes are rejected, reads continue",
                                 "Free some space; writing resumes without a restart."},
    [BASE_DEGRADED_DISK_STALLED] = {"disk_stalled", BASE_E_STOPPED, "a disk operation is stalled",
                                    "Check the disk; the node resumes when it responds."},
    [BASE_DEGRADED_MAINTENANCE_FAILING] = {"maintenance_failing", BASE_OK,
                                           "a flush, compaction or index build is failing",
                                           "Remove the cause; the job is retried."},
    [BASE_DEGRADED_ISOLATED] = {"isolated", BASE_E_STOPPED,
                                "no other member has responded since the node started",
                                "Start the other members, or check the network and the "
                                "certificates."},
    [BASE_DEGRADED_METADATA_STALE] = {"metadata_stale", BASE_E_STOPPED,
                                      "the schema and the ring are behind the cluster's",
                                      "Remove the cause that `ringlet status` names on this node; "
                                      "it then catches up by itself."},
    [BASE_DEGRADED_CONNECTIONS_REFUSED] = {"connections_refused", BASE_OK,
                                           "a listener cannot accept connections",
                                           "Raise the limit on open files or memory; the listener "
                                           "resumes without a restart."},
    [BASE_DEGRADED_HEALING_BLOCKED] = {"healing_blocked", BASE_OK,
                                       "a fenced range cannot be refetched from other replicas",
                                       "Start the replicas that are down. If no replica has the "
                                       "data, restore a backup or run `scrub`."},
    [BASE_DEGRADED_PAXOS_ABSTAINING] =
        {"paxos_abstaining", BASE_OK,
         "the node has lost Paxos state and does not vote on all partitions",
         "Start or remove the members that are down; voting resumes without a restart."},
    [BASE_DEGRADED_DATA_FENCED] = {"data_fenced", BASE_OK,
                                   "token ranges are fenced because of corrupt or missing files",
                                   "They are fetched from other replicas; if there are none, "
                                   "restore a backup or run `ringlet scrub`."},
    [BASE_DEGRADED_DATA_TOO_OLD] = {"data_too_old", BASE_E_STOPPED,
                                    "the node started from an old copy of its data directory",
                                    "Keep the other members running; the node rebuilds its data "
                                    "from them."},
    [BASE_DEGRADED_DATA_SET_ASIDE] = {"data_set_aside", BASE_OK,
                                      "outdated or corrupt files were moved to store/set_aside",
                                      "Delete that directory when the node has been rebuilt and no "
                                      "rows are missing."},
    [BASE_DEGRADED_DIVERGED] = {"diverged", BASE_E_STOPPED,
                                "the metadata log differs from another member's",
                                "Start the other members; the node in the minority then stops and "
                                "logs how to replace it."},
    [BASE_DEGRADED_UNREACHABLE] =
        {"unreachable", BASE_OK,
         "a member cannot connect to this node, so this node does not take over any ranges",
         "Check the node's certificate, broadcast_address and firewall."},
    [BASE_DEGRADED_SECOND_CLUSTER] =
        {"second_cluster", BASE_E_STOPPED,
         "the node has probably formed a second cluster beside an existing one of the same name",
         "Stop the node, move its data directory aside and start it with a live member in --seeds, "
         "and with --replace if it was a member. If the other cluster is obsolete, stop its "
         "nodes."},
    [BASE_DEGRADED_CERTIFICATE_RELOAD_FAILING] =
        {"certificate_reload_failing", BASE_OK, "a certificate, key or CA file cannot be loaded",
         "Repair the file before the node restarts; until then it accepts connections with the "
         "previous certificates."},
    [BASE_DEGRADED_CERTIFICATE_INVALID] =
        {"certificate_invalid", BASE_OK,
         "a TLS certificate has expired, is not yet valid or is not from the cluster's CA",
         "Replace the certificate or the CA file, or correct the clock; no restart is needed."},
    [BASE_DEGRADED_CERTIFICATE_EXPIRING] = {"certificate_expiring", BASE_OK,
                                            "a TLS certificate expires within 30 days",
                                            "Renew the certificate; no restart is needed."},
    [BASE_DEGRADED_CDC_FULL] =
        {"cdc_full", BASE_OK,
         "retained changes fill cdc_total_space, so tables with cdc = true reject writes",
         "Release consumed changes with `ringlet cdc trim`, or raise cdc_total_space."},
    [BASE_DEGRADED_AUDIT_LOG_FAILING] =
        {"audit_log_failing", BASE_OK, "the audit log cannot be written, or not fast enough",
         "Free space for audit_logs_dir or repair its disk; the node then recovers by itself."},
    [BASE_DEGRADED_PERMISSIONS_IGNORED] =
        {"permissions_ignored", BASE_OK,
         "the node lets every role use every table, although the cluster has grants or masks",
         "Set authorizer: CassandraAuthorizer, or drop the masks and TRUNCATE "
         "system_auth.role_permissions."},
    [BASE_DEGRADED_DISK_USAGE_HIGH] =
        {"disk_usage_high", BASE_OK,
         "data disk usage is above data_disk_usage_percentage_warn_threshold",
         "Add disk space or nodes, or remove data."},
    [BASE_DEGRADED_DISK_USAGE_EXCEEDED] =
        {"disk_usage_exceeded", BASE_OK,
         "data disk usage is above data_disk_usage_percentage_fail_threshold",
         "CQL writes to this replica are refused until space is freed. Add disk space or nodes, or "
         "drop or truncate tables and run `ringlet clearsnapshot`."},
    [BASE_DEGRADED_TIMESTAMPS_AHEAD] =
        {"timestamps_ahead", BASE_OK, "writes to a table are dated ahead of the clock",
         "Check the clock. If it is right, copy the rows to a new table with SQL's INSERT ... "
         "SELECT, and drop the old table."},
    [BASE_DEGRADED_REQUESTS_STALLED] =
        {"requests_stalled", BASE_E_STOPPED, "requests are waiting and none makes progress",
         "Check `ringlet tpstats` and the disk, and restart the node if the state persists."},
    [BASE_DEGRADED_DISK_NEARLY_FULL] = {"disk_nearly_full", BASE_OK,
                                        "less than 10% of the disk is free",
                                        "Add disk space or nodes, delete history with `ringlet db "
                                        "purge`, or drop tables and run `ringlet clearsnapshot`."},
    [BASE_DEGRADED_WRITER_STUCK] =
        {"writer_stuck", BASE_OK, "one writer has held a database's turn for 10 s or more",
         "`ringlet db status` names the writer, and `ringlet db unlock` ends its turn."},
    [BASE_DEGRADED_WRITERS_QUEUED] =
        {"writers_queued", BASE_OK, "32 or more writers are waiting for a database",
         "`ringlet db status` lists them. Shorten their transactions, or move busy tables to "
         "partitioned tables or another keyspace."},
    [BASE_DEGRADED_COLLECTION_STOPPED] =
        {"collection_stopped", BASE_OK, "a database's expired history is not being deleted",
         "Writers delete it, so commit a write and stay connected, or run `ringlet db purge`."},
    [BASE_DEGRADED_BACKUP_STALLED] = {"backup_stalled", BASE_OK, "the continuous backup is overdue",
                                      "Check `ringlet backup follow` and its log. If you have "
                                      "stopped it on purpose, run `ringlet unfollow`."},
    [BASE_DEGRADED_ROLLED_BACK] =
        {"rolled_back", BASE_OK,
         "the node runs on an old copy of its data directory, so its votes and reads count only if "
         "all replicas respond",
         "Start all members and run `ringlet repair -full` on the node, or on all if ranges have "
         "moved. Do not remove, replace or exclude members that are down: they may hold the only "
         "copy of some writes. If the node has served while other replicas were down, check for "
         "lost commits."},
    [BASE_DEGRADED_PARTITION_STALLED] =
        {"partition_stalled", BASE_OK,
         "a conditional write or a commit to a partition stays undecided or unapplied",
         "Start or reconnect the replicas that are down, and fix any error that this node reports "
         "for the write; it then completes by itself."},
    [BASE_DEGRADED_HINTS_STALLED] =
        {"hints_stalled", BASE_OK, "a reachable node does not accept the hints of a table",
         "Remove the cause that `ringlet status` names on this node; delivery then resumes by "
         "itself. If hints have been dropped meanwhile, run `ringlet repair`."},
    [BASE_DEGRADED_SHEDDING_LOAD] =
        {"shedding_load", BASE_OK, "requests that could not start in time were refused",
         "Reduce the load of the clients that `ringlet status` names on this node, or add nodes. "
         "The state ends 30 seconds after the last refusal."},
};

void base_degraded_add(struct base_degraded *report, enum base_degraded_state state,
                       const char *fmt, ...)
{
    va_list args;
    BASE_ASSERT(state < BASE_DEGRADED_COUNT);
    if (base_degraded_has(report->states, state))
        return;
    report->states |= UINT64_C(1) << state;
    va_start(args, fmt);
    base_vformat(report->causes[state], sizeof report->causes[state], fmt, args);
    va_end(args);
}

void base_degraded_name_table(struct base_degraded *report, enum base_degraded_state state,
                              struct base_slice keyspace, struct base_slice table,
                              const char *reason)
{
    struct base_stall stall = {.state = state, .reason = reason};
    snprintf(stall.keyspace, sizeof stall.keyspace, "%.*s", BASE_SLICE_ARG(keyspace));
    snprintf(stall.table, sizeof stall.table, "%.*s", BASE_SLICE_ARG(table));

    size_t named = 0;
    for (const struct base_stall *s = report->stalls; s < report->stalls + report->stall_count;
         s++) {
        named += s->state == state;
        if (s->state == state && strcmp(s->keyspace, stall.keyspace) == 0 &&
            strcmp(s->table, stall.table) == 0 && strcmp(s->reason, reason) == 0)
            return;
    }
    if (named < BASE_STALLS_PER_STATE_MAX && report->stall_count < BASE_COUNT(report->stalls))
        report->stalls[report->stall_count++] = stall;
}

void base_degraded_check_progress(struct base_degraded *report, const char *waiters,
                                  uint64_t idle_ns)
{
    if (idle_ns >= BASE_STALLED_NS)
        base_degraded_add(report, BASE_DEGRADED_REQUESTS_STALLED,
                          "%s have been waiting without progress for %.0f s", waiters,
                          (double)idle_ns / 1e9);
}

int base_degraded_check_ready(const struct base_degraded *report, struct base_err *err)
{
    for (enum base_degraded_state state = 0; state < BASE_DEGRADED_COUNT; state++) {
        const struct base_degraded_info *info = &base_degraded_states[state];
        if (base_degraded_has(report->states, state) && info->ready_code != BASE_OK)
            return base_err_set(err, info->ready_code, "%s: %s. %s", info->name,
                                report->causes[state], info->remedy);
    }
    return BASE_OK;
}
