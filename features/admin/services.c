/* The nodetool commands that show and control a node's services: the native protocol (which
 * nodetool calls "binary"), gossip, request tracing, logging, the audit log and the daemon itself.
 * No setting that they change survives a restart. */
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "base/c_locale.h"
#include "base/log.h"
#include "base/scoped.h"
#include "features/admin/admin_private.h"
#include "features/admin/render/render.h"
#include "features/auth/auth.h"
#include "node/cluster/service.h"
#include "replication/replication.h"

static int put_running(struct admini_call *call, bool is_running)
{
    admini_put_bool(call, "running", is_running);
    return BASE_OK;
}

void admini_show_running(struct admini_renderer *l, struct base_slice json)
{
    admini_put(l, "%s\n", admini_is_true(json, "running") ? "running" : "not running");
}

int admini_statusgossip(struct admini_call *call)
{
    return put_running(call, node_is_clustered(call->node));
}

/* The native protocol. */

/* The argument and the result of get_listening() and set_listening(). */
struct listener_task {
    struct admini_call *call;
    bool listens;
    int rc;
};

static void get_listening(void *ctx, struct repl *repl)
{
    struct listener_task *task = ctx;
    struct node_cluster *cluster = task->call->node->cluster;
    (void)repl;
    task->listens = cluster->view && cluster->view->is_listening(cluster);
}

static void set_listening(void *ctx, struct repl *repl)
{
    struct listener_task *task = ctx;
    struct node_cluster *cluster = task->call->node->cluster;
    struct base_err *err = task->call->err;
    if (!cluster->serves_clients && task->listens)
        task->rc = base_err_set(err, BASE_E_CONFIG,
                                "this node was started without the native protocol; restart it "
                                "with start_native_transport: true");
    else if (task->listens && (repl_stage(repl) == REPL_DRAINED || cluster->close_deadline_ns))
        task->rc = base_err_set(err, BASE_E_STOPPED, "this node has been drained; restart it");
    else if (cluster->view)
        task->rc = cluster->view->set_listening(cluster, task->listens, err);
    else if (cluster->serves_clients)
        task->rc = base_err_set(err, BASE_E_STOPPED,
                                "the native protocol starts when this node has joined its "
                                "cluster; try again then");
}

int admini_statusbinary(struct admini_call *call)
{
    struct listener_task task = {.call = call};
    if (node_is_clustered(call->node))
        BASE_TRY(node_run_on_loop(call->node, get_listening, &task, call->err));
    return put_running(call, task.listens);
}

static int switch_listener(struct admini_call *call, bool listens)
{
    struct listener_task task = {.call = call, .listens = listens};
    BASE_TRY(node_run_on_loop(call->node, set_listening, &task, call->err));
    BASE_TRY(task.rc);
    return put_running(call, listens);
}

int admini_disablebinary(struct admini_call *call)
{
    return switch_listener(call, false);
}

int admini_enablebinary(struct admini_call *call)
{
    return switch_listener(call, true);
}

/* Request tracing. */

struct probability_task {
    struct node *node;
    double probability;
};

static void get_probability(void *ctx, struct repl *repl)
{
    struct probability_task *task = ctx;
    (void)repl;
    task->probability = task->node->cluster->trace_probability;
}

static void set_probability(void *ctx, struct repl *repl)
{
    const struct probability_task *task = ctx;
    (void)repl;
    task->node->cluster->trace_probability = task->probability;
}

int admini_gettraceprobability(struct admini_call *call)
{
    struct probability_task task = {.node = call->node};
    BASE_TRY(node_run_on_loop(call->node, get_probability, &task, call->err));
    admini_put_double(call, "trace_probability", task.probability);
    return BASE_OK;
}

int admini_settraceprobability(struct admini_call *call)
{
    char *end;
    struct probability_task task = {call->node, base_strtod(call->args[0], &end)};
    if (*end || end == call->args[0] || !(task.probability >= 0 && task.probability <= 1))
        return base_err_set(call->err, BASE_E_SYNTAX,
                            "invalid probability \"%s\": expected a number from 0 to 1",
                            call->args[0]);
    BASE_TRY(node_run_on_loop(call->node, set_probability, &task, call->err));
    return admini_gettraceprobability(call);
}

void admini_show_traceprobability(struct admini_renderer *l, struct base_slice json)
{
    const double probability = admini_get_number(json, "trace_probability");
    admini_put(l,
               probability > 0 && probability < 1 ? "Current trace probability: %g\n"
                                                  : "Current trace probability: %.1f\n",
               probability);
}

/* The daemon. */

/* The daemon's main thread receives the signal and drains the node. The HTTP API sends the
 * responses of running commands, including this one, before its listener closes. */
int admini_stopdaemon(struct admini_call *call)
{
    if (!node_is_clustered(call->node) || !call->node->cluster->is_daemon)
        return base_err_set(call->err, BASE_E_INVALID,
                            "this node is embedded in an application, not run by `ringlet node`; "
                            "stop the application instead");
    kill(getpid(), SIGTERM);
    admini_put_str(call, "result", "the node is shutting down");
    return BASE_OK;
}

/* The getlogginglevels and setlogginglevel commands. */

static int report_missing_log(struct admini_call *call)
{
    return base_err_set(
        call->err, BASE_E_INVALID,
        "this node has no log: it is embedded in an application, not run by `ringlet node`");
}

int admini_getlogginglevels(struct admini_call *call)
{
    if (!call->node->log)
        return report_missing_log(call);
    for (size_t i = 0; i < BASE_LOGGER_COUNT; i++) {
        char name[32];
        const char *level = base_log_explicit_level(call->node->log, i, name);
        if (level)
            admini_put_str(call, name, level);
    }
    return BASE_OK;
}

/* Sets the level of one logger. Without arguments, restores the levels configured at startup. */
int admini_setlogginglevel(struct admini_call *call)
{
    struct base_log *log = call->node->log;
    int rc = BASE_OK;
    if (!log)
        return report_missing_log(call);
    if (call->arg_count == 0) {
        base_log_reset(log);
        rc = base_log_set_all(log, call->node->settings.logging_levels, call->err);
    } else {
        rc = base_log_set(log, base_slice_str(call->args[0]),
                          base_slice_str(call->arg_count > 1 ? call->args[1] : ""), call->err);
        if (rc == BASE_E_INVALID) /* the level is malformed */
            rc = base_err_wrap(call->err, BASE_E_SYNTAX, "logger %s", call->args[0]);
    }
    return rc == BASE_OK ? admini_getlogginglevels(call) : rc;
}

/* Prints the levels with the same columns as nodetool. */
void admini_show_logginglevels(struct admini_renderer *l, struct base_slice json)
{
    admini_put(l, "\n%-50s%10s\n", "Logger Name", "Log Level");
    ADMINI_FOREACH (l, logger, json)
        admini_put(l, "%-50.*s%10.*s\n", BASE_SLICE_ARG(logger.key.text), (int)logger.value.len - 2,
                   (const char *)logger.value.data + 1);
}

/* The audit log. */

static int get_audit_log(struct admini_call *call, struct auth_audit **out)
{
    *out = auth_audit_get(call->node);
    return *out ? BASE_OK
                : base_err_set(call->err, BASE_E_INVALID,
                               "only a member of a cluster has an audit log; run the command on "
                               "a node that `ringlet node` has started");
}

int admini_getauditlog(struct admini_call *call)
{
    struct auth_audit *audit;
    struct node_audit_options options;
    BASE_TRY(get_audit_log(call, &audit));
    auth_audit_get_options(audit, &options);
    auth_audit_put_options(&call->json, &options);
    return BASE_OK;
}

/* Applies the flag call->args[*at] of enableauditlog, and advances *at if its value is the next
 * argument. */
static int apply_audit_flag(struct admini_call *call, size_t *at, struct node_settings *settings)
{
    static const char *const flags[][2] = {{"--blocking", "block"},
                                           {"--excluded-categories", "excluded_categories"},
                                           {"--excluded-keyspaces", "excluded_keyspaces"},
                                           {"--excluded-users", "excluded_users"},
                                           {"--included-categories", "included_categories"},
                                           {"--included-keyspaces", "included_keyspaces"},
                                           {"--included-users", "included_users"},
                                           {"--max-log-size", "max_log_size"},
                                           {"--max-queue-weight", "max_queue_weight"},
                                           {"--roll-cycle", "roll_cycle"}};

    const char *word = call->args[*at];
    const struct base_slice flag = base_slice(word, strcspn(word, "="));
    char name[64];
    size_t i = 0;
    while (i < BASE_COUNT(flags) && !base_slice_equal(flag, base_slice_str(flags[i][0])))
        i++;
    if (i == BASE_COUNT(flags))
        return base_err_set(call->err, BASE_E_SYNTAX, "unknown option %s", word);
    if (!word[flag.len] && ++*at == call->arg_count)
        return base_err_set(call->err, BASE_E_SYNTAX, "option %s requires a value", word);

    snprintf(name, sizeof name, NODE_AUDIT_OPTION_PREFIX "%s", flags[i][1]);
    const char *value = word[flag.len] ? word + flag.len + 1 : call->args[*at];
    return node_settings_set(settings, name, value, call->err) == BASE_OK
               ? BASE_OK
               : base_err_wrap(call->err, BASE_E_SYNTAX, "%s", flags[i][0]);
}

int admini_enableauditlog(struct admini_call *call)
{
    struct auth_audit *audit;
    BASE_SCOPED(struct node_settings, settings, 1, call->err);
    *settings = call->node->settings;
    BASE_TRY(get_audit_log(call, &audit));
    for (size_t i = 0; i < call->arg_count; i++)
        BASE_TRY(apply_audit_flag(call, &i, settings));
    if (settings->audit.queue_size_max == UINT64_MAX) /* auto */
        settings->audit.queue_size_max = call->node->settings.audit.queue_size_max;
    BASE_TRY(auth_audit_enable(audit, &settings->audit, call->err));
    return admini_getauditlog(call);
}

int admini_disableauditlog(struct admini_call *call)
{
    struct auth_audit *audit;
    BASE_TRY(get_audit_log(call, &audit));
    auth_audit_disable(audit);
    return admini_getauditlog(call);
}

void admini_show_auditlog(struct admini_renderer *l, struct base_slice json)
{
    ADMINI_FOREACH (l, option, json) {
        admini_put(l, "%-21.*s", BASE_SLICE_ARG(option.key.text));
        admini_put_scalar(l, option.value);
        admini_put(l, "\n");
    }
}

void admini_show_nothing(struct admini_renderer *l, struct base_slice json)
{
    (void)l, (void)json;
}
