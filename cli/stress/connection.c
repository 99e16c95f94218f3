/* Connection management and reconnection for a `ringlet stress` worker (worker.h).
 *
 * 1. Any connection may be lost at any time, and is then reopened. Each request that was in flight
 *    on it counts as one error.
 * 2. The run is aborted only if there is no connection at all for OUTAGE_S_MAX seconds, and never
 *    if errors are ignored.
 * 3. A node is reported as lost when its last connection fails, and as back when the first
 *    reopens. */
#include <errno.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "cli/core/wait.h"
#include "cli/stress/worker.h"
#include "node/client.h"

enum { OUTAGE_S_MAX = 30, RECONNECT_POLL_US = 20000, RECONNECT_DELAY_MS = 500 };

int cli_stress_update_epoll(struct cli_stress_worker *w, struct cli_stress_connection *c,
                            int epoll_op)
{
    struct epoll_event e = {.events = EPOLLIN | (c->wants_write ? EPOLLOUT : 0u), .data.ptr = c};
    if (epoll_ctl(w->epoll, epoll_op, c->cql.fd, &e) == 0)
        return BASE_OK;
    return base_err_set(&w->err, BASE_E_IO, "epoll_ctl: %s", strerror(errno));
}

static struct cli_stress_node *node_of(const struct cli_stress_worker *w,
                                       const struct cli_stress_connection *c)
{
    return &w->run->cluster->nodes[c->node];
}

/* Opening connections. */

static int open_connection(struct cli_stress_worker *w, struct cli_stress_connection *c,
                           struct base_err *err)
{
    const struct cli_stress_node *node = node_of(w, c);
    BASE_TRY(cli_stress_open(w->run->options, node->host, node->port, &w->stopping, &c->cql, err));
    int rc = cli_stress_workload_prepare(w->run->workload, &c->cql, err);
    if (rc != BASE_OK)
        driver_close(&c->cql);
    return rc;
}

/* Hands a newly opened connection to the worker's event loop. */
static int adopt_connection(struct cli_stress_worker *w, struct cli_stress_connection *c)
{
    struct cli_stress_node *node = node_of(w, c);
    c->in_flight = 0;
    c->free = -1;
    for (unsigned i = c->slot_count; i-- > 0;) {
        c->slots[i] = (struct cli_stress_slot){.next_free = c->free};
        c->free = (int16_t)i;
    }
    c->wants_write = false;
    BASE_TRY(cli_stress_update_epoll(w, c, EPOLL_CTL_ADD));
    w->open++;
    w->targets[c->node].open++;
    w->disconnected_ns = 0;
    if (atomic_fetch_add(&node->open, 1) == 0 && atomic_exchange(&node->is_lost, false))
        fprintf(stderr, "ringlet: reconnected to %s:%u\n", node->host, node->port);
    atomic_store_explicit(&c->state, CLI_STRESS_OPEN, memory_order_release);
    return BASE_OK;
}

/* Reports a node without open connections as lost, once for all its connections. */
static void report_node_lost(struct cli_stress_node *node, const char *why)
{
    if (atomic_load(&node->open) == 0 && !atomic_exchange(&node->is_lost, true))
        fprintf(stderr, "ringlet: lost all connections to %s:%u (%s); retrying\n", node->host,
                node->port, why);
}

int cli_stress_connect(struct cli_stress_worker *w, struct base_err *err)
{
    struct base_err last = {0};
    for (unsigned i = 0; i < w->connection_count; i++) {
        struct cli_stress_connection *c = &w->connections[i];
        struct base_err why = {0};
        if (w->targets[c->node].reconnect_at_ns) /* an earlier connection to this node failed */
            continue;

        int rc = open_connection(w, c, &why);
        if (rc == BASE_OK) {
            rc = adopt_connection(w, c);
            if (rc != BASE_OK)
                return base_err_set(err, rc, "%s", w->err.text);
        } else if (rc == BASE_E_UNAVAILABLE || rc == BASE_E_TIMEOUT || rc == BASE_E_CLOSED ||
                   rc == BASE_E_IO) {
            w->targets[c->node].reconnect_at_ns = cli_now_ns();
            last = why;
            report_node_lost(node_of(w, c), why.text);
        } else {
            return base_err_set(err, rc, "%s", why.text);
        }
    }

    return w->open ? BASE_OK : base_err_set(err, last.code, "%s", last.text);
}

/* Connection failure. */

void cli_stress_fail_connection(struct cli_stress_worker *w, struct cli_stress_connection *c)
{
    struct cli_stress_node *node = node_of(w, c);
    struct cli_stress_target *target = &w->targets[c->node];
    BASE_ASSERT(cli_stress_is_open(c) && w->open > 0 && target->open > 0);
    BASE_ASSERT(w->in_flight >= c->in_flight && target->in_flight >= c->in_flight);
    if (c->in_flight)
        cli_stress_count_errors(w, c->in_flight, w->err.text);
    w->in_flight -= c->in_flight;
    target->in_flight -= c->in_flight;
    target->open--;
    if (--w->open == 0)
        w->disconnected_ns = cli_now_ns();
    driver_close(&c->cql);
    if (atomic_fetch_sub(&node->open, 1) == 1)
        report_node_lost(node, w->err.text);
    base_err_clear(&w->err);
    atomic_store_explicit(&c->state, CLI_STRESS_LOST, memory_order_release);
}

/* The reconnect thread. */

static bool is_stopping(const struct cli_stress_worker *w)
{
    return __atomic_load_n(&w->stopping, __ATOMIC_RELAXED) != 0;
}

/* Tries to reopen each lost connection whose retry time has come. Returns true if any remains
 * lost. */
static bool reconnect_all(struct cli_stress_worker *w)
{
    bool more = false;
    for (unsigned i = 0; i < w->connection_count && !is_stopping(w); i++) {
        struct cli_stress_connection *c = &w->connections[i];
        if (atomic_load_explicit(&c->state, memory_order_acquire) != CLI_STRESS_LOST)
            continue;
        if (cli_now_ns() >= w->targets[c->node].reconnect_at_ns) {
            if (open_connection(w, c, NULL) == BASE_OK) {
                atomic_store_explicit(&c->state, CLI_STRESS_READY, memory_order_release);
                continue;
            }
            w->targets[c->node].reconnect_at_ns = cli_now_ns() + RECONNECT_DELAY_MS * 1000000ull;
        }
        more = true;
    }
    return more;
}

static void *run_reconnector(void *arg)
{
    struct cli_stress_worker *w = arg;
    while (reconnect_all(w) && !is_stopping(w))
        usleep(RECONNECT_POLL_US);
    atomic_store(&w->reconnecting, false);
    return NULL;
}

static int start_reconnector(struct cli_stress_worker *w)
{
    if (w->reconnector_started)
        pthread_join(w->reconnector, NULL); /* it has already finished */
    w->reconnector_started = false;
    atomic_store(&w->reconnecting, true);
    int failed = pthread_create(&w->reconnector, NULL, run_reconnector, w);
    if (failed)
        return node_report_thread_failure("stress", failed, &w->err);
    w->reconnector_started = true;
    return BASE_OK;
}

/* Periodic maintenance. */

static bool has_timed_out(const struct cli_stress_connection *c, uint64_t now_ns)
{
    for (unsigned i = 0; i < c->slot_count && c->in_flight; i++)
        if (c->slots[i].busy &&
            now_ns - c->slots[i].sent_ns > (uint64_t)CLI_STRESS_TIMEOUT_S * CLI_STRESS_SECOND_NS)
            return true;
    return false;
}

/* Closes the connections that have a timed-out request. Checks at most once a second. */
static void close_timed_out(struct cli_stress_worker *w, uint64_t now_ns)
{
    if (now_ns - w->polled_ns < CLI_STRESS_SECOND_NS)
        return;
    w->polled_ns = now_ns;
    for (unsigned i = 0; i < w->connection_count; i++) {
        struct cli_stress_connection *c = &w->connections[i];
        if (!cli_stress_is_open(c) || !has_timed_out(c, now_ns))
            continue;
        base_err_set(&w->err, BASE_E_TIMEOUT, "%s:%u: no response within %d s", node_of(w, c)->host,
                     node_of(w, c)->port, CLI_STRESS_TIMEOUT_S);
        cli_stress_fail_connection(w, c);
    }
}

int cli_stress_maintain_connections(struct cli_stress_worker *w)
{
    uint64_t now_ns = cli_now_ns();
    close_timed_out(w, now_ns);
    if (w->open == w->connection_count)
        return BASE_OK;

    bool any_lost = false;
    for (unsigned i = 0; i < w->connection_count; i++) {
        struct cli_stress_connection *c = &w->connections[i];
        enum cli_stress_connection_state state =
            atomic_load_explicit(&c->state, memory_order_acquire);
        if (state == CLI_STRESS_READY)
            BASE_TRY(adopt_connection(w, c));
        any_lost = any_lost || state == CLI_STRESS_LOST;
    }

    if (w->open == 0 && !w->run->options->ignore_errors &&
        now_ns - w->disconnected_ns > (uint64_t)OUTAGE_S_MAX * CLI_STRESS_SECOND_NS)
        return base_err_set(&w->err, BASE_E_TIMEOUT, "no node has responded for %d s",
                            OUTAGE_S_MAX);
    return any_lost && !atomic_load(&w->reconnecting) ? start_reconnector(w) : BASE_OK;
}

void cli_stress_disconnect(struct cli_stress_worker *w)
{
    __atomic_store_n(&w->stopping, 1, __ATOMIC_RELAXED);
    if (w->reconnector_started)
        pthread_join(w->reconnector, NULL);
    for (unsigned i = 0; w->connections && i < w->connection_count; i++) {
        if (atomic_load(&w->connections[i].state) != CLI_STRESS_LOST)
            driver_close(&w->connections[i].cql);
        free(w->connections[i].slots);
    }
    free(w->connections);
    free(w->targets);
}
