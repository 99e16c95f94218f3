/* Prometheus metrics of a cluster node: requests and their latencies, hints, gossip, the metadata
 * log, messages and peers.
 *
 * The values are copied on the event loop's thread, which also serves GET /metrics. Samples with
 * the same name are reported consecutively. */
#include <stdio.h>
#include <unistd.h>

#include "admin/admin_private.h"
#include "auth/audit/audit.h"
#include "auth/auth.h"
#include "node/cluster/certificates.h"
#include "node/cluster/cluster.h"
#include "node/core/core.h"
#include "node/query/query.h"
#include "replication/replication.h"

/* The exported latency histograms use every third bucket bound of `base_histogram`, so each bound
 * is 1.73 times the previous one. The bounds do not depend on the observed values, and end at
 * 15 seconds. */
enum { BUCKET_STEP = 3, EXPORTED_BUCKETS = 87, LABEL_LEN_MAX = 256 };

struct request_kind {
    const char *name;
    size_t latency; /* offset of the latency histogram in struct repl_stats */
};
static const struct request_kind kinds[] = {
    {"read", offsetof(struct repl_stats, read_latency)},
    {"range", offsetof(struct repl_stats, range_latency)},
    {"write", offsetof(struct repl_stats, write_latency)},
    {"conditional", offsetof(struct repl_stats, conditional_latency)},
};

static const struct base_histogram *get_latency_histogram(const struct repl_stats *stats,
                                                          const struct request_kind *kind)
{
    return (const struct base_histogram *)(const void *)((const char *)stats + kind->latency);
}

static void put_latencies(struct admini_metrics *m, const struct repl_stats *stats)
{
    char labels[LABEL_LEN_MAX];
    for (size_t k = 0; k < BASE_COUNT(kinds); k++) {
        const struct base_histogram *h = get_latency_histogram(stats, &kinds[k]);
        uint64_t sum = 0;
        for (size_t i = 0; i < EXPORTED_BUCKETS; i++) {
            sum += h->counts[i];
            if (i % BUCKET_STEP != BUCKET_STEP - 1)
                continue;
            snprintf(labels, sizeof labels, "type=\"%s\",le=\"%.9g\"", kinds[k].name,
                     (double)base_histogram_bound(i) / 1e6);
            admini_metric_emit(m, "ringlet_request_latency_seconds_bucket", labels, (double)sum);
        }
        snprintf(labels, sizeof labels, "type=\"%s\",le=\"+Inf\"", kinds[k].name);
        admini_metric_emit(m, "ringlet_request_latency_seconds_bucket", labels, (double)h->count);
    }
    for (size_t k = 0; k < BASE_COUNT(kinds); k++) {
        snprintf(labels, sizeof labels, "type=\"%s\"", kinds[k].name);
        admini_metric_emit(m, "ringlet_request_latency_seconds_sum", labels,
                           (double)get_latency_histogram(stats, &kinds[k])->sum / 1e6);
    }
    for (size_t k = 0; k < BASE_COUNT(kinds); k++) {
        snprintf(labels, sizeof labels, "type=\"%s\"", kinds[k].name);
        admini_metric_emit(m, "ringlet_request_latency_seconds_count", labels,
                           (double)get_latency_histogram(stats, &kinds[k])->count);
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
    const struct {
        const char *name;
        uint64_t value;
    } others[] = {
        {"ringlet_requests_overloaded_total", s->overloaded},
        {"ringlet_requests_in_flight", s->requests_in_flight},
        {"ringlet_requests_in_flight_bytes", s->requests_in_flight_bytes},
        {"ringlet_digest_mismatches_total", s->digest_mismatches},
        {"ringlet_read_repairs_total", s->read_repairs},
        {"ringlet_repaired_ranges_total", s->repaired_ranges},
        {"ringlet_fences_healed_total", s->fences_healed},
        {"ringlet_refetch_bytes_total", s->refetch_bytes},
        {"ringlet_refetch_failures_total", s->refetch_failures},
        {"ringlet_repair_failures_total", s->repair_failures},
        {"ringlet_repair_compared_bytes_total", s->repair_bytes},
        {"ringlet_speculative_retries_total", s->speculative_retries},
        {"ringlet_short_reads_total", s->short_reads},
        {"ringlet_hints_bytes", s->hints_bytes},
        {"ringlet_hints_created_total", s->hints_created},
        {"ringlet_hints_dispatched_total", s->hints_dispatched},
        {"ringlet_hints_failed_total", s->hints_failed},
        {"ringlet_hints_expired_total", s->hints_expired},
        {"ringlet_hints_refused_total", s->hints_refused},
        {"ringlet_batches_kept", s->batches_kept},
        {"ringlet_batches_replayed_total", s->batches_replayed},
        {"ringlet_gossip_rounds_total", s->gossip_rounds},
        {"ringlet_gossip_bytes_total", s->gossip_bytes},
        {"ringlet_messages_sent_total", s->messages_sent},
        {"ringlet_messages_received_total", s->messages_received},
        {"ringlet_messages_expired_total", s->messages_expired},
        {"ringlet_messages_stale_total", s->stale_epochs},
        {"ringlet_metadata_proposals_total", s->metadata_proposals},
        {"ringlet_metadata_conflicts_total", s->metadata_conflicts},
        {"ringlet_metadata_fetches_total", s->metadata_fetches},
        {"ringlet_metadata_checkpoints_total", s->metadata_checkpoints},
    };
    for (size_t i = 0; i < BASE_COUNT(others); i++)
        admini_metric_emit(m, others[i].name, "", (double)others[i].value);
}

static void put_internode(struct admini_metrics *m, const struct net_internode_stats *s)
{
    const struct {
        const char *name;
        uint64_t value;
    } values[] = {
        {"ringlet_internode_posts_sent_total", s->posts_sent},
        {"ringlet_internode_frames_sent_total", s->frames_sent},
        {"ringlet_internode_frames_received_total", s->frames_received},
        {"ringlet_internode_bytes_sent_total", s->bytes_sent},
        {"ringlet_internode_bytes_received_total", s->bytes_received},
        {"ringlet_internode_hellos_total", s->hellos},
        {"ringlet_internode_refused_total", s->refused},
        {"ringlet_internode_undelivered_total", s->undelivered},
        {"ringlet_internode_overloaded_total", s->overloaded},
        {"ringlet_internode_expired_total", s->expired},
        {"ringlet_internode_queued_bytes", s->queued_bytes},
        {"ringlet_internode_inbound_bytes", s->inbound_bytes},
    };
    for (size_t i = 0; i < BASE_COUNT(values); i++)
        admini_metric_emit(m, values[i].name, "", (double)values[i].value);
}

static void put_native(struct admini_metrics *m, const struct nodei_native_stats *s)
{
    const struct {
        const char *name;
        uint64_t value;
    } values[] = {
        {"ringlet_native_connections", s->connections},
        {"ringlet_native_connections_total", s->connections_total},
        {"ringlet_native_connections_refused_total", s->connections_refused},
        {"ringlet_native_connections_timed_out_total", s->connections_timed_out},
        {"ringlet_native_requests_total", s->requests},
        {"ringlet_native_errors_total", s->errors},
        {"ringlet_native_overloaded_total", s->overloaded},
        {"ringlet_native_paused_total", s->paused},
        {"ringlet_native_in_flight_bytes", s->in_flight_bytes},
        {"ringlet_native_response_bytes", s->response_bytes},
        {"ringlet_native_read_bytes", s->read_bytes},
        {"ringlet_native_reads_waiting", s->reads_waiting},
        {"ringlet_prepared_statements", s->prepared},
        {"ringlet_prepared_statements_bytes", s->prepared_bytes},
        {"ringlet_prepared_statements_evicted_total", s->prepared_evicted},
    };
    for (size_t i = 0; i < BASE_COUNT(values); i++)
        admini_metric_emit(m, values[i].name, "", (double)values[i].value);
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
    struct nodei_stage_stats stages[NODEI_STAGES];
    char labels[LABEL_LEN_MAX];
    for (int i = 0; i < NODEI_STAGES; i++)
        nodei_cluster_get_stage_stats(node, i, &stages[i]);
    for (int i = 0; i < NODEI_STAGES; i++) {
        snprintf(labels, sizeof labels, "stage=\"%s\"", stages[i].name);
        admini_metric_emit(m, "ringlet_stage_pending", labels,
                           (double)(stages[i].active + stages[i].pending));
    }
    for (int i = 0; i < NODEI_STAGES; i++) {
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

static void put_degraded(struct admini_metrics *m, const struct admini_snapshot *view)
{
    char labels[LABEL_LEN_MAX];
    for (enum base_degraded_state state = 0; state < BASE_DEGRADED_COUNT; state++) {
        snprintf(labels, sizeof labels, "state=\"%s\"", base_degraded_states[state].name);
        admini_metric_emit(m, "ringlet_degraded", labels,
                           base_degraded_has(view->degraded.states, state));
    }
    admini_metric_emit(m, "ringlet_ready", "",
                       view->stage == REPL_MEMBER &&
                           base_degraded_check_ready(&view->degraded, NULL) == BASE_OK);
}

static void put_certificates(struct admini_metrics *m,
                             const struct net_tls_status listeners[NODEI_LISTENER_COUNT])
{
    static const char *const file_names[NET_TLS_FILE_COUNT] = {"certificate", "ca"};
    char labels[LABEL_LEN_MAX];
    for (enum nodei_listener i = 0; i < NODEI_LISTENER_COUNT; i++) {
        for (enum net_tls_file file = 0; file < NET_TLS_FILE_COUNT; file++) {
            if (!listeners[i].files[file].path)
                continue;
            snprintf(labels, sizeof labels, "listener=\"%s\",file=\"%s\"", nodei_listener_names[i],
                     file_names[file]);
            admini_metric_emit(m, "ringlet_certificate_expiry_timestamp_seconds", labels,
                               (double)listeners[i].files[file].not_after_s);
        }
    }
    for (enum nodei_listener i = 0; i < NODEI_LISTENER_COUNT; i++) {
        if (!listeners[i].files[NET_TLS_CERTIFICATE].path)
            continue;
        snprintf(labels, sizeof labels, "listener=\"%s\"", nodei_listener_names[i]);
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
    admini_metric_emit(m, "ringlet_audit_queued_bytes", "", (double)stats.queued_bytes);
    admini_metric_emit(m, "ringlet_audit_records_dropped_total", "", (double)stats.dropped);
    admini_metric_emit(m, "ringlet_audit_records_written_total", "", (double)stats.written);
    admini_metric_emit(m, "ringlet_audit_requests_refused_total", "", (double)stats.refused);
}

/* Reports the membership, epoch, clock and hinted handoff gauges. */
static void put_cluster_gauges(struct admini_metrics *m, const struct admini_snapshot *view)
{
    uint64_t alive = 0, joining = 0, down_ns = 0;
    double clock = 0;
    for (size_t i = 0; i < view->member_count; i++) {
        uint64_t since_ns = view->members[i].info.down_since_ns;
        if (view->members[i].self)
            clock = (double)view->members[i].info.clock_ahead_us / 1e6;
        if (since_ns && view->now_ns > since_ns && view->now_ns - since_ns > down_ns)
            down_ns = view->now_ns - since_ns;
        alive += view->members[i].info.alive;
        joining += view->members[i].joining;
    }
    admini_metric_emit(m, "ringlet_serving", "", view->stage == REPL_MEMBER);
    admini_metric_emit(m, "ringlet_metadata_epoch", "", (double)view->epoch);
    admini_metric_emit(m, "ringlet_messages_version", "", view->version);
    admini_metric_emit(m, "ringlet_clock_offset_seconds", "", clock);
    admini_metric_emit(m, "ringlet_members", "", (double)view->member_count);
    admini_metric_emit(m, "ringlet_members_alive", "", (double)alive);
    admini_metric_emit(m, "ringlet_members_joining", "", (double)joining);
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
    struct net_internode_stats net;
    struct nodei_native_stats native;
    uint64_t failed_logins[AUTH_LOGIN_METHODS];
    struct net_tls_status certificates[NODEI_LISTENER_COUNT];
};

static void copy_loop_stats(void *ctx, struct repl *repl)
{
    struct loop_stats *loop_stats = ctx;
    (void)repl;
    net_internode_get_stats(nodei_internode(loop_stats->node), &loop_stats->net);
    if (loop_stats->node->cluster->view)
        loop_stats->node->cluster->view->get_stats(loop_stats->node->cluster, &loop_stats->native);
    for (enum auth_login_method i = 0; i < AUTH_LOGIN_METHODS; i++)
        loop_stats->failed_logins[i] = auth_login_count_failures(loop_stats->node, i);
    for (enum nodei_listener i = 0; i < NODEI_LISTENER_COUNT; i++)
        nodei_certificates_get_status(loop_stats->node->cluster, i, &loop_stats->certificates[i]);
}

int admini_metrics_emit_cluster(struct admini_metrics *m, struct node *node)
{
    struct loop_stats loop_stats = {.node = node};
    struct admini_snapshot view;
    if (!nodei_is_clustered(node))
        return BASE_OK;
    int rc = admini_snapshot_open(node, &view, NULL);
    if (rc == BASE_OK)
        rc = nodei_run_on_loop(node, copy_loop_stats, &loop_stats, NULL);
    if (rc == BASE_OK) {
        put_cluster_gauges(m, &view);
        put_degraded(m, &view);
        put_certificates(m, loop_stats.certificates);
        put_counters(m, &view.stats);
        put_latencies(m, &view.stats);
        put_internode(m, &loop_stats.net);
        if (!node->coordinator_only) {
            put_native(m, &loop_stats.native);
            put_failed_logins(m, loop_stats.failed_logins);
            put_audit_log(m, auth_audit_get(node));
            put_stages(m, node);
        }
        put_peers(m, &view);
    }
    admini_snapshot_close(&view);
    return rc;
}
