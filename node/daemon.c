/* The daemon, `ringlet node`. The node works on its own threads (node/cluster/cluster.c). The main
 * thread waits for a signal, or until the node is rejected by the cluster or has left it, and then
 * drains the node. After a signal it first lets drivers reconnect to peers that have just started,
 * unless a second signal arrives. */
#include <errno.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "base/log.h"
#include "node/client.h"
#include "node/cluster/cluster.h"
#include "node/node_private.h"
#include "node/os/os.h"

#define TRIM_PERIOD_NS UINT64_C(15000000000)

struct daemon {
    struct node *node;
    struct net_loop *loop;
    struct net_watch signals;
    struct net_timer trim;
    struct net_timer stop; /* polls until the node may drain */
    struct net_task ready; /* posted to the main thread when the node first becomes a member */
    bool is_signalled, is_stopping;
    bool was_ready; /* accessed only on the cluster thread */
};

static void stop_unless_drivers_lag(struct net_timer *timer)
{
    struct daemon *d = BASE_CONTAINER(timer, struct daemon, stop);
    if (node_must_wait_for_drivers(d->node))
        net_loop_arm(d->loop, timer, NODE_DRIVER_WAIT_POLL_NS);
    else
        net_loop_stop(d->loop);
}

static void on_signal(struct net_watch *watch, int events)
{
    struct daemon *d = BASE_CONTAINER(watch, struct daemon, signals);
    struct signalfd_siginfo info;
    (void)events;
    if (read(watch->fd, &info, sizeof info) != sizeof info || d->is_stopping)
        return;

    if (d->is_signalled) {
        base_logf(d->node->log, BASE_LOG_INFO, "second signal: not waiting for drivers");
        net_loop_stop(d->loop);
    } else {
        d->is_signalled = true;
        stop_unless_drivers_lag(&d->stop);
    }
}

static int catch_signals(struct daemon *d, struct base_err *err)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    signal(SIGXFSZ, SIG_IGN); /* the write fails with EFBIG, which counts as a full disk */
    signal(SIGPIPE, SIG_IGN); /* the reader of the log may exit */
    d->signals.ready = on_signal;
    d->signals.fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    if (d->signals.fd < 0)
        return base_err_set(err, BASE_E_IO, "cannot set up signal handling: %s",
                            base_strerror(errno));
    return net_loop_watch(d->loop, &d->signals, NET_READABLE, err);
}

/* Reports readiness to the supervisor. It runs on the main thread's loop, which starts only after
 * the node is open, so that all services are available by then. */
static void on_ready(struct net_task *task)
{
    if (!BASE_CONTAINER(task, struct daemon, ready)->is_stopping)
        nodei_notify_supervisor("READY=1\nSTATUS=serving");
}

/* Handles a change of the node's membership state (joining, member, rejected or left). Runs on the
 * cluster thread. */
static void on_membership_change(void *ctx, int stage)
{
    struct daemon *d = ctx;
    if (stage == REPL_JOINING)
        nodei_notify_supervisor("STATUS=joining: will serve requests when bootstrap completes");
    if (stage == REPL_MEMBER && !d->was_ready) {
        d->was_ready = true;
        net_loop_post(d->loop, &d->ready);
    }
    if (stage == REPL_REFUSED || stage == REPL_LEFT)
        net_loop_stop(d->loop);
}

/* Without this timer, resident memory creeps towards the sum of the peaks of all malloc arenas. */
static void on_trim(struct net_timer *timer)
{
    nodei_release_free_memory();
    net_loop_arm(BASE_CONTAINER(timer, struct daemon, trim)->loop, timer, TRIM_PERIOD_NS);
}

/* Raises the limit on open files to the hard limit, because every client needs a descriptor. */
static void raise_open_file_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur == limit.rlim_max)
        return;
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit); /* a failure only reduces the number of clients */
}

int node_daemon_run(const struct node_daemon_config *config, struct base_err *err)
{
    struct daemon d = {.signals.fd = -1,
                       .ready.run = on_ready,
                       .trim.fired = on_trim,
                       .stop.fired = stop_unless_drivers_lag};
    struct nodei_daemon hooks = {config->config_file, config->listen, config->program,
                                 on_membership_change, &d};
    char rejection[512] = "";

    raise_open_file_limit();
    int rc = net_loop_new(&d.loop, err);
    if (rc == BASE_OK)
        rc = catch_signals(&d, err);
    if (rc == BASE_OK)
        rc = nodei_open_configured(&config->node, &hooks, &d.node, err);

    if (rc == BASE_OK) {
        base_logf(config->node.log, BASE_LOG_INFO, "serving %s://%s, data in %s",
                  d.node->settings.internode_encryption ? "https" : "http",
                  nodei_cluster_address(d.node), node_dir(d.node));
        on_trim(&d.trim);
        rc = net_loop_run(d.loop, err);
        net_loop_disarm(d.loop, &d.trim);
        net_loop_disarm(d.loop, &d.stop);
        nodei_cluster_get_refusal(d.node, rejection, sizeof rejection);
        base_logf(config->node.log, BASE_LOG_INFO, "draining");
        nodei_notify_supervisor("STOPPING=1\nSTATUS=draining");
    }

    d.is_stopping = true;
    node_release(d.node);
    if (d.loop) { /* the node may have posted `ready` after the loop had stopped */
        net_loop_stop(d.loop);
        (void)!net_loop_run(d.loop, NULL);
    }

    if (d.signals.fd >= 0) {
        net_loop_unwatch(d.loop, &d.signals);
        close(d.signals.fd);
    }
    net_loop_free(d.loop);

    if (rc == BASE_OK && rejection[0])
        return base_err_set(err, BASE_E_CONFIG, "%s", rejection);
    return rc;
}
