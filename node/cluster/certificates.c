/* The node's internode TLS configuration, and the monitoring of its listeners' certificates
 * (certificates.h).
 *
 * The log is derived from the degraded states, which are the health problems that the node reports,
 * so the two cannot disagree. A state is logged when it begins, when its cause changes, once an
 * hour while it lasts, and when it ends. */
#include "node/cluster/certificates.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/health/degraded.h"
#include "base/log.h"

#define CHECK_INTERVAL_NS UINT64_C(1000000000)
#define REMINDER_INTERVAL_NS UINT64_C(3600000000000)
enum { EXPIRY_WARNING_S = 30 * 24 * 3600, TIME_TEXT_SIZE = 32 };

const char *const node_listener_names[NODE_LISTENER_COUNT] = {"internode", "client"};

struct watched_listener {
    struct net_tls *tls; /* NULL if the listener is closed or does not use TLS */
    struct net_tls_status status;
    struct base_degraded report;
    uint64_t logged_ns[BASE_DEGRADED_COUNT]; /* monotonic time of each state's last warning */
};

struct nodei_certificates {
    struct node_cluster *cluster;
    struct net_timer timer;
    struct watched_listener listeners[NODE_LISTENER_COUNT];
};

struct net_tls_config node_cluster_get_tls_config(const struct node_settings *s)
{
    if (!s->internode_encryption)
        return (struct net_tls_config){0};
    return (struct net_tls_config){
        .certificate = s->internode_certificate[0] ? s->internode_certificate
                                                   : NULL, /* optional on a coordinator-only node */
        .key = s->internode_key[0] ? s->internode_key : NULL,
        .ca = s->internode_ca[0] ? s->internode_ca : NULL,
        .require_client_auth = s->internode_client_auth,
        .protocols = (unsigned)s->internode_protocols,
    };
}

static const char *format_time(int64_t time_s, char text[TIME_TEXT_SIZE])
{
    const time_t seconds = (time_t)time_s;
    struct tm utc;
    if (!gmtime_r(&seconds, &utc) || !strftime(text, TIME_TEXT_SIZE, "%Y-%m-%d %H:%M:%S UTC", &utc))
        return "an unknown date";
    return text;
}

/* Reports a certificate that has expired, is not valid yet or expires soon. The causes put the date
 * before the path, because a long cause is truncated. */
static void report_validity(const char *listener, enum net_tls_file file,
                            const struct net_tls_validity *validity, int64_t now_s,
                            struct base_degraded *report)
{
    const char *kind = file == NET_TLS_CA ? "CA certificate" : "certificate";
    char date[TIME_TEXT_SIZE];
    if (now_s > validity->not_after_s)
        base_degraded_add(report, BASE_DEGRADED_CERTIFICATE_INVALID,
                          "%s TLS: the %s \"%s\" expired on %s (%s)", listener, kind,
                          validity->name, format_time(validity->not_after_s, date), validity->path);
    else if (now_s < validity->not_before_s)
        base_degraded_add(report, BASE_DEGRADED_CERTIFICATE_INVALID,
                          "%s TLS: a %s is not valid before %s (%s)", listener, kind,
                          format_time(validity->not_before_s, date), validity->path);
    else if (validity->not_after_s - now_s < EXPIRY_WARNING_S)
        base_degraded_add(report, BASE_DEGRADED_CERTIFICATE_EXPIRING,
                          "%s TLS: the %s \"%s\" expires on %s (%s)", listener, kind,
                          validity->name, format_time(validity->not_after_s, date), validity->path);
}

static void report_status(const char *listener, const struct net_tls_status *status, int64_t now_s,
                          struct base_degraded *report)
{
    const struct net_tls_validity *files = status->files;
    if (status->reload_error.code != BASE_OK)
        base_degraded_add(report, BASE_DEGRADED_CERTIFICATE_RELOAD_FAILING,
                          "%s TLS: cannot reload the certificates: %s", listener,
                          status->reload_error.text);
    /* The report keeps only the first cause that is added for each state. If both files have the
     * same problem, the one that expires first should be named, so it is added first. */
    const bool ca_first = files[NET_TLS_CA].path &&
                          files[NET_TLS_CA].not_after_s < files[NET_TLS_CERTIFICATE].not_after_s;
    if (ca_first)
        report_validity(listener, NET_TLS_CA, &files[NET_TLS_CA], now_s, report);
    report_validity(listener, NET_TLS_CERTIFICATE, &files[NET_TLS_CERTIFICATE], now_s, report);
    if (!ca_first && files[NET_TLS_CA].path)
        report_validity(listener, NET_TLS_CA, &files[NET_TLS_CA], now_s, report);
}

/* Reports that the CA file does not trust the node's own certificate. Only the internode CA file
 * must do so: the other nodes verify the certificate with their copies of that file. The client CA
 * file verifies clients, which may have another issuer. */
static void report_trust(enum node_listener listener, const struct net_tls_status *status,
                         struct base_degraded *report)
{
    if (listener == NODE_LISTENER_INTERNODE && status->is_untrusted)
        base_degraded_add(report, BASE_DEGRADED_CERTIFICATE_INVALID,
                          "%s TLS: this node's certificate is not trusted by the CA file, so nodes "
                          "with the same file reject it (%s)",
                          node_listener_names[listener], status->files[NET_TLS_CA].path);
}

/* Reloads the listener's files if they have changed, recomputes its degraded states and logs the
 * changes. */
static void check_listener(struct nodei_certificates *certificates, enum node_listener listener)
{
    struct watched_listener *watched = &certificates->listeners[listener];
    struct node *node = certificates->cluster->node;
    const char *name = node_listener_names[listener];
    const uint64_t now_ns = base_clock_mono(node->clock).ns;
    struct base_degraded report = {0};

    net_tls_refresh(watched->tls, &watched->status);
    report_status(name, &watched->status, base_clock_wall_s(node->clock), &report);
    report_trust(listener, &watched->status, &report);

    /* A state is logged when it begins or ends, when its cause changes, and periodically in
     * between. */
    for (enum base_degraded_state state = 0; state < BASE_DEGRADED_COUNT; state++) {
        const struct base_degraded_info *info = &base_degraded_states[state];
        if (!base_degraded_has(report.states, state)) {
            if (base_degraded_has(watched->report.states, state))
                base_logf(node->log, BASE_LOG_INFO, "%s has ended for %s TLS", info->name, name);
        } else if (strcmp(report.causes[state], watched->report.causes[state]) != 0 ||
                   now_ns - watched->logged_ns[state] >= REMINDER_INTERVAL_NS) {
            watched->logged_ns[state] = now_ns;
            base_logf(node->log, BASE_LOG_WARN, "%s: %s. %s", info->name, report.causes[state],
                      info->remedy);
        }
    }

    watched->report = report;
}

static void check_listeners(struct net_timer *timer)
{
    struct nodei_certificates *certificates =
        BASE_CONTAINER(timer, struct nodei_certificates, timer);
    for (enum node_listener listener = 0; listener < NODE_LISTENER_COUNT; listener++) {
        if (!certificates->listeners[listener].tls)
            continue;
        check_listener(certificates, listener);
        net_loop_arm(certificates->cluster->loop, timer, CHECK_INTERVAL_NS);
    }
}

int nodei_certificates_open(struct node_cluster *cluster, struct base_err *err)
{
    cluster->certificates = calloc(1, sizeof *cluster->certificates);
    if (!cluster->certificates)
        return base_err_no_memory(err, "certificate monitor");
    cluster->certificates->cluster = cluster;
    cluster->certificates->timer.fired = check_listeners;
    return BASE_OK;
}

void nodei_certificates_close(struct node_cluster *cluster)
{
    if (!cluster->certificates)
        return;
    net_loop_disarm(cluster->loop, &cluster->certificates->timer);
    free(cluster->certificates);
    cluster->certificates = NULL;
}

void node_certificates_watch(struct node_cluster *cluster, enum node_listener listener,
                             struct net_tls *tls)
{
    struct nodei_certificates *certificates = cluster->certificates;
    certificates->listeners[listener] = (struct watched_listener){.tls = tls};
    if (tls)
        check_listeners(&certificates->timer);
}

void node_certificates_get_status(const struct node_cluster *cluster, enum node_listener listener,
                                  struct net_tls_status *out)
{
    *out = cluster->certificates ? cluster->certificates->listeners[listener].status
                                 : (struct net_tls_status){0};
}

void nodei_certificates_report_degraded(const struct node_cluster *cluster,
                                        struct base_degraded *report)
{
    for (enum node_listener listener = 0; listener < NODE_LISTENER_COUNT; listener++) {
        const struct base_degraded *own = &cluster->certificates->listeners[listener].report;
        for (enum base_degraded_state state = 0; state < BASE_DEGRADED_COUNT; state++)
            if (base_degraded_has(own->states, state))
                base_degraded_add(report, state, "%s", own->causes[state]);
    }
}
