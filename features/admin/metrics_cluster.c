/* Prometheus metrics of a cluster node: requests and their latencies, hints, gossip, the metadata
 * log, messages and peers.
 *
 * The values are copied on the event loop's thread, which also serves GET /metrics. Samples with
 * the same name are reported consecutively. */
#include <stdio.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "base/scoped.h"
#include "features/admin/admin_private.h"
#include "features/auth/auth.h"

/* The exported latency histograms use every third bucket bound of `base_histogram`, so each bound
 * is 1.73 times the previous one. The bounds do not depend on the observed values, and end at
 * 15 seconds. */
enum { BUCKET_STEP = 3, EXPORTED_BUCKETS = 87, LABEL_LEN_MAX = 256 };

static void put_count(struct admini_metrics *m, const char *name, uint64_t value)
{
    admini_metric_emit(m, name, "", (double)value);
}

static void put_latencies(struct admini_metrics *m, const struct repl_stats *stats)
{
    const struct {
        const char *name;
        const struct base_histogram *latency;
    } kinds[] = {
        {"read", &stats->read_latency},
        {"range", &stats->range_latency},
        {"write", &stats->write_latency},
        {"conditional", &stats->conditional_latency},
    };
    char labels[LABEL_LEN_MAX];

    /* Prometheus's buckets are cumulative, so each one reports the running sum. */
    for (size_t k = 0; k < BASE_COUNT(kinds); k++) {
        const struct base_histogram *h = kinds[k].latency;
        uint64_t sum = 0;
        for (size_t i = 0; i < EXPORTED_BUCKETS; i++) {
            sum += h->counts[i];
            if (i % BUCKET_STEP != BUCKET_STEP - 1)
                continue;
            base_format(labels, sizeof labels, "type=\"%s\",le=\"%.9g\"", kinds[k].name,
                        (double)base_histogram_bound(i) / 1e6);
            admini_metric_emit(m, "ringlet_request_latency_seconds_bucket", labels, (double)sum);
        }
        snprintf(labels, sizeof labels, "type=\"%s\",le=\"+Inf\"", kinds[k].name);
        admini_metric_emit(m, "ringlet_request_latency_seconds_bucket", labels, (double)h->count);
    }

    for (size_t k = 0; k < BASE_COUNT(kinds); k++) {
        snprintf(labels, sizeof labels, "type=\"%s\"", kinds[k].name);
        admini_metric_emit(m, "ringlet_request_latency_seconds_sum", labels,
                           (double)kinds[k].latency->sum / 1e6);
    }

    for (size_t k = 0; k < BASE_COUNT(kinds); k++) {
        snprintf(labels, sizeof labels, "type=\"%s\"", kinds[k].name);
        admini_metric_emit(m, "ringlet_request_latency_seconds_count", labels,
                           (double)kinds[k].latency->count);
    }
}

/* Reports the counters of the replication layer. Request counters have a `type` label; the others
 * are distinguished by name only. */
static void put_counters(struct admini_metrics *m, const struct repl_stats *s)
{
    static const char requests[] = "ringlet_requests_total";
    admini_metric_emit(m, requests, "type=\"read\"", (double)s->reads);
    admini_metric_emit(m, requests, "type=\"range\"", (double)s->range_reads);
    admini_metric_emit(m, requests, "type=\"write\"", (double)s->writes);
    admini_metric_emit(m, requests, "type=\"batch\"", (double)s->batches);
    admini_metric_emit(m, requests, "type=\"conditional\"", (double)s->conditional_writes);

    const struct {
        const char *name;
        uint64_t read, write;
    } errors[] = {
        {"ringlet_request_unavailables_total", s->read_unavailables, s->write_unavailables},
        {"ringlet_request_timeouts_total", s->read_timeouts, s->write_timeouts},
        {"ringlet_request_failures_total", s->read_failures, s->write_failures},
    };
    for (size_t i = 0; i < BASE_COUNT(errors); i++) {
        admini_metric_emit(m, errors[i].name, "type=\"read\"", (double)errors[i].read);
        admini_metric_emit(m, errors[i].name, "type=\"write\"", (double)errors[i].write);
    }

    put_count(m, "ringlet_requests_overloaded_total", s->overloaded);
    put_count(m, "ringlet_requests_shed_total", s->requests_shed);
    put_count(m, "ringlet_requests_in_flight", s->requests_in_flight);
    put_count(m, "ringlet_requests_in_flight_bytes", s->requests_in_flight_bytes);
    put_count(m, "ringlet_read_memory_reserved_bytes", s->read_reserved_bytes);
    put_count(m, "ringlet_read_memory_waiters", s->reads_waiting);

    put_count(m, "ringlet_digest_mismatches_total", s->digest_mismatches);
    put_count(m, "ringlet_read_repairs_total", s->read_repairs);
    put_count(m, "ringlet_repaired_ranges_total", s->repaired_ranges);
    put_count(m, "ringlet_fences_healed_total", s->fences_healed);
    put_count(m, "ringlet_refetch_bytes_total", s->refetch_bytes);
    put_count(m, "ringlet_refetch_failures_total", s->refetch_failures);
    put_count(m, "ringlet_repair_failures_total", s->repair_failures);
    put_count(m, "ringlet_repair_compared_bytes_total", s->repair_bytes);
    put_count(m, "ringlet_speculative_retries_total", s->speculative_retries);
    put_count(m, "ringlet_short_reads_total", s->short_reads);

    put_count(m, "ringlet_hints_bytes", s->hints_bytes);
    put_count(m, "ringlet_hints_created_total", s->hints_created);
    put_count(m, "ringlet_hints_dispatched_total", s->hints_dispatched);
    put_count(m, "ringlet_hints_failed_total", s->hints_failed);
    put_count(m, "ringlet_hints_expired_total", s->hints_expired);
    put_count(m, "ringlet_hints_refused_total", s->hints_refused);
    put_count(m, "ringlet_batches_kept", s->batches_kept);
    put_count(m, "ringlet_batches_replayed_total", s->batches_replayed);

    put_count(m, "ringlet_database_leader_changes_total", s->leader_changes);
    put_count(m, "ringlet_database_leases_recalled_total", s->leases_recalled);

    put_count(m, "ringlet_gossip_rounds_total", s->gossip_rounds);
    put_count(m, "ringlet_gossip_bytes_total", s->gossip_bytes);
    put_count(m, "ringlet_messages_sent_total", s->messages_sent);
    put_count(m, "ringlet_messages_received_total", s->messages_received);
    put_count(m, "ringlet_messages_expired_total", s->messages_expired);
    put_count(m, "ringlet_messages_stale_total", s->stale_epochs);

    put_count(m, "ringlet_metadata_proposals_total", s->metadata_proposals);
    put_count(m, "ringlet_metadata_conflicts_total", s->metadata_conflicts);
    put_count(m, "ringlet_metadata_fetches_total", s->metadata_fetches);
    put_count(m, "ringlet_metadata_checkpoints_total", s->metadata_checkpoints);
}

static void put_internode(struct admini_metrics *m, const struct net_internode_stats *s)
{
    put_count(m, "ringlet_internode_posts_sent_total", s->posts_sent);
    put_count(m, "ringlet_internode_frames_sent_total", s->frames_sent);
    put_count(m, "ringlet_internode_frames_received_total", s->frames_received);
    put_count(m, "ringlet_internode_bytes_sent_total", s->bytes_sent);
    put_count(m, "ringlet_internode_bytes_received_total", s->bytes_received);
    put_count(m, "ringlet_internode_hellos_total", s->hellos);
    put_count(m, "ringlet_internode_refused_total", s->refused);
    put_count(m, "ringlet_internode_undelivered_total", s->undelivered);
    put_count(m, "ringlet_internode_overloaded_total", s->overloaded);
    put_count(m, "ringlet_internode_expired_total", s->expired);
    put_count(m, "ringlet_internode_queued_bytes", s->queued_bytes);
    put_count(m, "ringlet_internode_inbound_bytes", s->inbound_bytes);
}

static void put_native(struct admini_metrics *m, const struct node_native_stats *s)
{
    put_count(m, "ringlet_native_connections", s->connections);
    put_count(m, "ringlet_native_connections_total", s->connections_total);
    put_count(m, "ringlet_native_connections_refused_total", s->connections_refused);
    put_count(m, "ringlet_native_connections_timed_out_total", s->connections_timed_out);
    put_count(m, "ringlet_native_requests_total", s->requests);
    put_count(m, "ringlet_native_errors_total", s->errors);
    put_count(m, "ringlet_native_overloaded_total", s->overloaded);
    put_count(m, "ringlet_native_paused_total", s->paused);
    put_count(m, "ringlet_native_in_flight_bytes", s->in_flight_bytes);
    put_count(m, "ringlet_native_response_bytes", s->response_bytes);
    put_count(m, "ringlet_native_read_bytes", s->read_bytes);
    put_count(m, "ringlet_native_reads_waiting", s->reads_waiting);
    put_count(m, "ringlet_prepared_statements", s->prepared);
    put_count(m, "ringlet_prepared_statements_bytes", s->prepared_bytes);
    put_count(m, "ringlet_prepared_statements_evicted_total", s->prepared_evicted);
}

static void put_failed_logins(struct admini_metrics *m, const uint64_t counts[AUTH_LOGIN_METHODS])
{
    char labels[LABEL_LEN_MAX];
    for (enum auth_login_method i = 0; i < AUTH_LOGIN_METHODS; i++) {
        snprintf(labels, sizeof labels, "method=\"%s\"", auth_login_method_get_name(i));
        admini_metric_emit(m, "ringlet_logins_failed_total", labels, (double)counts[i]);
    }
}

/* Reports the task counts of each stage, that is, of each worker queue that executes requests on
 * the local store. */
static void put_stages(struct admini_metrics *m, struct node *node)
{
    struct node_stage_stats stages[NODE_STAGES];
    char labels[LABEL_LEN_MAX];
    for (int i = 0; i < NODE_STAGES; i++)
        node_cluster_get_stage_stats(node, i, &stages[i]);
    for (int i = 0; i < NODE_STAGES; i++) {
        snprintf(labels, sizeof labels, "stage=\"%s\"", stages[i].name);
        admini_metric_emit(m, "ringlet_stage_pending", labels,
                           (double)(stages[i].active + stages[i].pending));
    }
    for (int i = 0; i < NODE_STAGES; i++) {
        snprintf(labels, sizeof labels, "stage=\"%s\"", stages[i].name);
        admini_metric_emit(m, "ringlet_stage_completed_total", labels, (double)stages[i].completed);
    }
}

static double peer_up(const struct admini_member *member)
{
    return member->info.alive;
}

static double peer_phi(const struct admini_member *member)
{
    return member->info.phi;
}

static double peer_latency(const struct admini_member *member)
{
    return member->info.latency_ms / 1000;
}

static double peer_hints_bytes(const struct admini_member *member)
{
    return (double)member->info.hints_bytes;
}

static double peer_clock_offset(const struct admini_member *member)
{
    return (double)member->info.clock_ahead_us / 1e6;
}

static void put_peers(struct admini_metrics *m, const struct admini_snapshot *view)
{
    static const struct {
        const char *name;
        double (*value)(const struct admini_member *member);
    } values[] = {{"ringlet_peer_up", peer_up},
                  {"ringlet_peer_phi", peer_phi},
                  {"ringlet_peer_latency_seconds", peer_latency},
                  {"ringlet_peer_clock_offset_seconds", peer_clock_offset},
                  {"ringlet_peer_hints_bytes", peer_hints_bytes}};

    char labels[LABEL_LEN_MAX];
    for (size_t k = 0; k < BASE_COUNT(values); k++) {
        for (size_t i = 0; i < view->member_count; i++) {
            const struct admini_member *member = &view->members[i];
            if (member->self)
                continue;
            size_t at =
                admini_metric_format_label(labels, sizeof labels / 2, "peer", member->address);
            labels[at++] = ',';
            admini_metric_format_label(labels + at, sizeof labels - at, "dc", member->dc);
            admini_metric_emit(m, values[k].name, labels, values[k].value(member));
        }
    }
}

static void put_lags(struct admini_metrics *m, const struct admini_snapshot *view)
{
    char labels[LABEL_LEN_MAX];

    for (unsigned is_lag = 0; is_lag < 2; is_lag++)
        for (size_t i = 0; i < view->member_count; i++) {
            const struct admini_member *member = &view->members[i];
            if (!admini_begins_dc(view, i))
                continue;
            admini_metric_format_label(labels, sizeof labels, "dc", member->dc);
            admini_metric_emit(
                m, is_lag ? "ringlet_datacenter_lag_seconds" : "ringlet_datacenter_needs_repair",
                labels, is_lag ? (double)member->dc_lag_s : member->dc_needs_repair);
        }
}

/* Emits a sample with up to four labels. `pairs` has each name and its value, and then NULL. */
static void put_labelled(struct admini_metrics *m, const char *name, const char *const *pairs,
                         double value)
{
    char labels[4 * LABEL_LEN_MAX];
    size_t at = 0;

    for (; *pairs; pairs += 2) {
        at += admini_metric_format_label(labels + at, LABEL_LEN_MAX, pairs[0],
                                         base_slice_str(pairs[1]));
        labels[at++] = pairs[2] ? ',' : 0;
    }
    admini_metric_emit(m, name, labels, value);
}

static void put_degraded(struct admini_metrics *m, const struct admini_snapshot *view)
{
    char labels[LABEL_LEN_MAX];
    for (enum base_degraded_state state = 0; state < BASE_DEGRADED_COUNT; state++) {
        snprintf(labels, sizeof labels, "state=\"%s\"", base_degraded_states[state].name);
        admini_metric_emit(m, "ringlet_degraded", labels,
                           base_degraded_has(view->degraded.states, state));
    }

    for (const struct base_stall *stall = view->degraded.stalls;
         stall < view->degraded.stalls + view->degraded.stall_count; stall++)
        put_labelled(m, "ringlet_table_stalled",
                     (const char *[]){"state", base_degraded_states[stall->state].name, "keyspace",
                                      stall->keyspace, "table", stall->table, "reason",
                                      stall->reason, NULL},
                     1);
    for (size_t i = 0; i < view->shed_count; i++)
        put_labelled(
            m, "ringlet_shed_requests",
            (const char *[]){"client", view->shed[i].client, "table", view->shed[i].table, NULL},
            (double)view->shed[i].count);

    admini_metric_emit(m, "ringlet_ready", "",
                       view->stage == REPL_MEMBER &&
                           base_degraded_check_ready(&view->degraded, NULL) == BASE_OK);
}

static void put_certificates(struct admini_metrics *m,
                             const struct net_tls_status listeners[NODE_LISTENER_COUNT])
{
    static const char *const file_names[NET_TLS_FILE_COUNT] = {"certificate", "ca"};
    char labels[LABEL_LEN_MAX];

    for (enum node_listener i = 0; i < NODE_LISTENER_COUNT; i++) {
        for (enum net_tls_file file = 0; file < NET_TLS_FILE_COUNT; file++) {
            if (!listeners[i].files[file].path)
                continue;
            snprintf(labels, sizeof labels, "listener=\"%s\",file=\"%s\"", node_listener_names[i],
                     file_names[file]);
            admini_metric_emit(m, "ringlet_certificate_expiry_timestamp_seconds", labels,
                               (double)listeners[i].files[file].not_after_s);
        }
    }

    for (enum node_listener i = 0; i < NODE_LISTENER_COUNT; i++) {
        if (!listeners[i].files[NET_TLS_CERTIFICATE].path)
            continue;
        snprintf(labels, sizeof labels, "listener=\"%s\"", node_listener_names[i]);
        admini_metric_emit(m, "ringlet_certificate_reload_failing", labels,
                           listeners[i].reload_error.code != BASE_OK);
    }
}

static void put_audit_log(struct admini_metrics *m, struct auth_audit *audit)
{
    struct auth_audit_stats stats;
    if (!audit)
        return;
    auth_audit_get_stats(audit, &stats);
    admini_metric_emit(m, "ringlet_audit_enabled", "", auth_audit_is_enabled(audit));
    put_count(m, "ringlet_audit_queued_bytes", stats.queued_bytes);
    put_count(m, "ringlet_audit_records_dropped_total", stats.dropped);
    put_count(m, "ringlet_audit_records_written_total", stats.written);
    put_count(m, "ringlet_audit_requests_refused_total", stats.refused);
}

/* Reports the membership, epoch, clock and hinted handoff gauges. */
static void put_cluster_gauges(struct admini_metrics *m, const struct admini_snapshot *view)
{
    uint64_t alive = 0, joining = 0, down_ns = 0;
    double clock = 0;
    for (size_t i = 0; i < view->member_count; i++) {
        if (view->members[i].self)
            clock = (double)view->members[i].info.clock_ahead_us / 1e6;
        if (view->members[i].down_ns > down_ns)
            down_ns = view->members[i].down_ns;
        alive += view->members[i].info.alive;
        joining += view->members[i].joining;
    }

    admini_metric_emit(m, "ringlet_serving", "", view->stage == REPL_MEMBER);
    put_count(m, "ringlet_metadata_epoch", view->epoch);
    admini_metric_emit(m, "ringlet_messages_version", "", view->version);
    admini_metric_emit(m, "ringlet_clock_offset_seconds", "", clock);

    put_count(m, "ringlet_members", view->member_count);
    put_count(m, "ringlet_members_alive", alive);
    put_count(m, "ringlet_members_joining", joining);
    admini_metric_emit(m, "ringlet_repaired_timestamp_seconds", "",
                       view->ring ? (double)ring_repaired_s(view->ring) : 0);
    /* The member that has been down the longest holds up repair. */
    admini_metric_emit(m, "ringlet_members_down_seconds_max", "", (double)down_ns / 1e9);

    admini_metric_emit(m, "ringlet_hints_enabled", "", view->hints_enabled);
    admini_metric_emit(m, "ringlet_hints_paused", "", view->hints_paused);
}

/* The statistics that copy_loop_stats() copies on the event loop's thread. */
struct loop_stats {
    struct node *node;
    struct node_native_stats native;
    uint64_t failed_logins[AUTH_LOGIN_METHODS];
    struct net_tls_status certificates[NODE_LISTENER_COUNT];
};

static void copy_loop_stats(void *ctx, struct repl *repl)
{
    struct loop_stats *loop_stats = ctx;
    (void)repl;
    if (loop_stats->node->cluster->view)
        loop_stats->node->cluster->view->get_stats(loop_stats->node->cluster, &loop_stats->native);
    for (enum auth_login_method i = 0; i < AUTH_LOGIN_METHODS; i++)
        loop_stats->failed_logins[i] = auth_login_count_failures(loop_stats->node, i);
    for (enum node_listener i = 0; i < NODE_LISTENER_COUNT; i++)
        node_certificates_get_status(loop_stats->node->cluster, i, &loop_stats->certificates[i]);
}

int admini_metrics_emit_cluster(struct admini_metrics *m, struct node *node)
{
    struct loop_stats loop_stats = {.node = node};
    BASE_SCOPED(struct admini_snapshot, view, 1, NULL);
    if (!node_is_clustered(node))
        return BASE_OK;

    int rc = admini_snapshot_open(node, view, NULL);
    if (rc == BASE_OK)
        rc = node_run_on_loop(node, copy_loop_stats, &loop_stats, NULL);
    if (rc == BASE_OK) {
        put_cluster_gauges(m, view);
        put_degraded(m, view);
        put_certificates(m, loop_stats.certificates);
        put_counters(m, &view->stats);
        put_latencies(m, &view->stats);
        put_internode(m, &view->internode);
        if (!node->coordinator_only) {
            put_native(m, &loop_stats.native);
            put_failed_logins(m, loop_stats.failed_logins);
            put_audit_log(m, auth_audit_get(node));
            put_stages(m, node);
        }
        put_peers(m, view);
        put_lags(m, view);
    }

    admini_snapshot_close(view);
    return rc;
}
