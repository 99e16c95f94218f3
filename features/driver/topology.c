/* Tracks the topology and node status of a foreign cluster through a control connection
 * (features/driver/client/control.h) and probes of down nodes (features/driver/client/probes.h).
 *
 *  1. Only driveri_find_live_host() and driveri_discover() wait for the network.
 *  2. One thread processes events at a time. Others wait for it, so that they miss no event.
 *  3. The members are read when the backend opens, so that the first statement can fail over. That
 *     borrows a pooled connection and opens no other.
 *  4. The control connection is an idle pooled connection, taken some time after the first
 *     response. Probes start at the same time. A program that runs a single query therefore
 *     connects and authenticates only once. */
#include <poll.h>
#include <stdio.h>

#include "base/c_locale.h"
#include "base/log.h"
#include "features/driver/driver_private.h"

enum {
    PROBE_TIMEOUT_MS = 5000, /* Timeout of a probe. */
    POLL_INTERVAL_MS =
        100, /* Longest single wait, after which timeouts and interrupts are checked. */
    /* Apache Cassandra can announce a change before it updates its schema_version, so the version
     * is polled for this long after an event. */
    SCHEMA_SETTLE_MS = 100,
    EVENTS_PER_POLL_MAX = 1000, /* events per call */
    CONTROL_DELAY_MS = 100      /* delay of the control connection; shorter programs have none */
};

static struct driveri_pooled *connection_of(struct driver_connection *cql)
{
    return BASE_CONTAINER(cql, struct driveri_pooled, c);
}

/* Applies newly read cluster metadata, and closes the idle connections to nodes that are no longer
 * members. */
static void apply_cluster_metadata(struct driveri_client *f, struct driver_metadata *metadata,
                                   struct base_err *err)
{
    pthread_mutex_lock(&f->pool.mutex);
    int rc = driver_cluster_set_metadata(&f->cluster, f->control.host, metadata, err);
    pthread_mutex_unlock(&f->pool.mutex);
    if (rc != BASE_OK)
        base_logf(f->node->log, BASE_LOG_WARN, "%s: %s", f->node->dir, base_err_text(err));
    for (size_t i = 0; rc == BASE_OK && i < f->cluster.host_count; i++) {
        struct driveri_pooled *conn;
        while (!f->cluster.hosts[i].is_member &&
               (conn = driveri_connection_take_idle(f, i, false)) != NULL)
            driveri_connection_free(f, conn);
    }
}

/* Applies an UP or DOWN event. A node that is reported UP counts as up only after a probe. */
static void apply_status_event(struct driveri_client *f, const struct driver_control_event *news)
{
    pthread_mutex_lock(&f->pool.mutex);
    size_t host = driver_cluster_find_host(&f->cluster, news->name, news->port);
    struct driver_host *host_state = host == DRIVER_NO_HOST ? NULL : &f->cluster.hosts[host];
    if (host_state && news->kind == DRIVER_EVENT_HOST_DOWN)
        driver_host_mark_down(host_state, driveri_now_ms(f));
    else if (host_state && !host_state->is_up)
        host_state->next_ms = 0; /* probe it immediately */
    pthread_mutex_unlock(&f->pool.mutex);
}

/* Closes a failed control connection and marks its node as suspected down. */
static void drop_control_connection(struct driveri_client *f)
{
    size_t host = f->control.host;
    struct driver_connection *cql = driver_control_end(&f->control);
    BASE_ASSERT(cql);
    atomic_store(&f->events_reliable_ms, UINT64_MAX);
    driveri_connection_free(f, connection_of(cql));
    driveri_connection_suspect_host(f, host);
}

/* Turns an idle connection to a live node, if there is one, into the control connection. */
static void begin_control(struct driveri_client *f, uint64_t now_ms)
{
    struct driveri_pooled *conn = driveri_connection_take_idle(f, DRIVER_NO_HOST, false);
    if (conn)
        driver_control_begin(&f->control, &conn->c, conn->host, now_ms);
}

static void process_events(struct driveri_client *f, uint64_t now_ms)
{
    struct driver_control_event news = {.kind = DRIVER_EVENT_SCHEMA_CHANGED};

    for (int i = 0; i < EVENTS_PER_POLL_MAX && f->control.cql && news.kind != DRIVER_EVENT_NONE;
         i++) {
        struct base_err err = {0};
        driver_control_next(&f->control, now_ms, &news, &err);
        switch (news.kind) {
        case DRIVER_EVENT_NONE:
            break;
        case DRIVER_EVENT_METADATA:
            apply_cluster_metadata(f, news.metadata, &err);
            break;
        case DRIVER_EVENT_SCHEMA_CHANGED:
            atomic_store(&f->schema_host, f->control.host);
            atomic_store(&f->events_reliable_ms, now_ms + SCHEMA_SETTLE_MS);
            break;
        case DRIVER_EVENT_HOST_UP:
        case DRIVER_EVENT_HOST_DOWN:
            apply_status_event(f, &news);
            break;
        case DRIVER_EVENT_CONNECTION_LOST:
            base_logf(f->node->log, BASE_LOG_INFO, "%s: %s", f->node->dir, err.text);
            drop_control_connection(f);
            break;
        }
    }
}

static void apply_probe_result(struct driveri_client *f, uint16_t host, int failed, uint64_t now_ms)
{
    pthread_mutex_lock(&f->pool.mutex);
    if (failed)
        driver_host_on_failure(&f->cluster.hosts[host], now_ms);
    else
        driver_host_on_probe_success(&f->cluster.hosts[host]);
    f->arrival_count += !failed;
    pthread_mutex_unlock(&f->pool.mutex);
}

/* Collects the results of finished probes, and starts probes of the nodes that are due for one. It
 * does not block. */
static void run_probes(struct driveri_client *f, uint64_t now_ms)
{
    uint16_t at;
    int failed;
    while (driver_probes_next(&f->probes, now_ms, 0, &at, &failed))
        apply_probe_result(f, at, failed, now_ms);

    while (f->probes.count < DRIVER_PROBES_MAX / 2) {
        struct driver_host host_state;
        pthread_mutex_lock(&f->pool.mutex);
        size_t host = driver_cluster_next_host_to_probe(&f->cluster, now_ms);
        if (host != DRIVER_NO_HOST)
            host_state = f->cluster.hosts[host];
        pthread_mutex_unlock(&f->pool.mutex);
        if (host == DRIVER_NO_HOST)
            break;

        if (!driver_probes_begin(&f->probes, (uint16_t)host, host_state.name, host_state.port,
                                 now_ms + PROBE_TIMEOUT_MS))
            apply_probe_result(f, (uint16_t)host, 1, now_ms);
    }
}

void driveri_poll_events(struct driveri_client *f)
{
    uint64_t now_ms = driveri_now_ms(f);
    uint64_t first_response_ms = atomic_load_explicit(&f->first_response_ms, memory_order_relaxed);
    if (!first_response_ms || now_ms < first_response_ms + CONTROL_DELAY_MS ||
        atomic_load(&f->events_polled_ms) == now_ms)
        return;
    pthread_mutex_lock(&f->events_mutex);
    now_ms = driveri_now_ms(f); /* the times of successive holders must not decrease */
    if (!f->control.cql)
        begin_control(f, now_ms);
    process_events(f, now_ms);
    run_probes(f, now_ms);
    atomic_store(&f->events_polled_ms, now_ms);
    pthread_mutex_unlock(&f->events_mutex);
}

void driveri_note_response(struct driveri_client *f)
{
    if (BASE_UNLIKELY(!atomic_load_explicit(&f->first_response_ms, memory_order_relaxed)))
        atomic_store(&f->first_response_ms, driveri_now_ms(f));
}

void driveri_stop_events(struct driveri_client *f)
{
    struct driver_connection *cql = driver_control_end(&f->control);
    if (cql)
        driveri_connection_free(f, connection_of(cql));
    driver_probes_end(&f->probes);
}

/* Reads the cluster's metadata on `conn`. The caller owns *out. After a failure, responses may
 * still be outstanding on the connection. */
static int read_metadata(struct driveri_client *f, struct driveri_pooled *conn,
                         struct driver_metadata **out, struct base_err *err)
{
    struct driver_control control;
    struct driver_control_event news = {0};
    const uint64_t begun_ms = driveri_now_ms(f);
    int rc = BASE_OK;

    driver_control_begin_metadata(&control, &conn->c, conn->host, begun_ms);
    while (rc == BASE_OK && news.kind != DRIVER_EVENT_METADATA) {
        struct pollfd p = {.fd = conn->c.fd, .events = POLLIN};
        /* The clock of `control` stands still, so that the request timeout applies instead of its
         * own. */
        driver_control_next(&control, begun_ms, &news, err);
        if (news.kind == DRIVER_EVENT_CONNECTION_LOST)
            rc = BASE_E_UNAVAILABLE;
        else if (news.kind != DRIVER_EVENT_METADATA &&
                 driveri_now_ms(f) - begun_ms > (uint64_t)conn->c.config.request_timeout_ms)
            rc = base_err_set(err, BASE_E_UNAVAILABLE, "timed out waiting for a response");
        else if (news.kind == DRIVER_EVENT_NONE)
            poll(&p, 1, POLL_INTERVAL_MS);
    }

    driver_control_end(&control);
    *out = news.metadata;
    return rc;
}

int driveri_discover(struct driveri_client *f, struct base_err *err)
{
    struct driveri_connection_spec wanted = {0};
    struct driveri_pooled *conn;
    struct driver_metadata *metadata;
    BASE_TRY(driveri_connection_take(f, &wanted, &conn, err));
    int rc = read_metadata(f, conn, &metadata, err);
    if (rc != BASE_OK) {
        rc = base_err_wrap(err, rc, "cannot read the cluster topology from %s", conn->name);
        driveri_connection_free(f, conn);
        return rc;
    }
    pthread_mutex_lock(&f->pool.mutex);
    rc = driver_cluster_set_metadata(&f->cluster, conn->host, metadata, err);
    pthread_mutex_unlock(&f->pool.mutex);
    driveri_connection_release(f, conn);
    return rc;
}

/* Finding a node when none is known to be up. */

/* Appends "HOST:PORT: why" to the list of failures in `text`. */
static void add_reason(char *text, size_t size, const struct driver_host *host, const char *why)
{
    size_t len = strlen(text);
    base_format(text + len, size - len, "%s%s:%u: %s", len ? "; " : "", host->name, host->port,
                why);
}

/* Implements driveri_find_live_host(). The caller cancels the probes that remain in
 * `probes`. */
static int probe_untried_hosts(struct driveri_client *f, struct driver_probes *probes,
                               const struct driveri_connection_spec *wanted, size_t *host,
                               struct base_err *err)
{
    const uint64_t wait_ms = f->location->timeout_ms ? f->location->timeout_ms : PROBE_TIMEOUT_MS;
    const uint64_t until_ms = driveri_now_ms(f) + wait_ms;
    uint16_t all[DRIVER_PROBES_MAX], at;
    struct driver_host host_state[DRIVER_PROBES_MAX];
    char why[BASE_ERR_TEXT_SIZE] = "";
    int failed;

    pthread_mutex_lock(&f->pool.mutex);
    size_t count =
        driver_cluster_list_fallback_hosts(&f->cluster, &wanted->route, all, DRIVER_PROBES_MAX);
    for (size_t i = 0; i < count; i++)
        host_state[i] = f->cluster.hosts[all[i]];
    pthread_mutex_unlock(&f->pool.mutex);

    count = wanted->route.tried_count == DRIVER_TRIES_MAX ? 0 : count;
    *host = count == 1 ? all[0] : DRIVER_NO_HOST;
    if (count == 1) /* no probe needed: connecting reports the cause of a failure */
        return BASE_OK;

    for (size_t i = 0; i < count; i++)
        if (!driver_probes_begin(probes, (uint16_t)i, host_state[i].name, host_state[i].port,
                                 until_ms))
            add_reason(why, sizeof why, &host_state[i], "cannot resolve or reach the host");

    while (probes->count) {
        if (wanted->session && node_interrupted(wanted->session))
            return base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
        if (!driver_probes_next(probes, driveri_now_ms(f), POLL_INTERVAL_MS, &at, &failed))
            continue;
        if (!failed) {
            *host = all[at];
            return BASE_OK;
        }
        add_reason(why, sizeof why, &host_state[at], base_strerror(failed));
    }

    return base_err_code(err) && !why[0]
               ? base_err_code(err)
               : base_err_set(err, BASE_E_UNAVAILABLE, "no node responded: %s", why);
}

int driveri_find_live_host(struct driveri_client *f, struct driveri_connection_spec *wanted,
                           size_t *host, struct base_err *err)
{
    struct driver_probes probes = {.is_tls = f->location->tls};
    int rc = probe_untried_hosts(f, &probes, wanted, host, err);
    driver_probes_end(&probes);
    if (rc == BASE_OK)
        wanted->route.tried[wanted->route.tried_count++] = (uint16_t)*host;
    return rc;
}
