/* Dispatch of HTTP requests to the routes in routes.c. This file authenticates and authorizes each
 * request. Handlers that may wait for the disk or the cluster run on worker threads, and the event
 * loop sends their responses.
 *
 * Invariants:
 * 1. No handler runs and nothing is forwarded unless check_access() has admitted the request. It
 *    does so when the request arrives, and again when a worker takes it.
 * 2. The event loop never blocks. Anything that may block is queued for a worker, and at most
 *    COMMANDS_MAX commands are queued.
 * 3. Long-running commands may occupy all workers but one, so short commands do not wait behind
 *    them.
 * 4. At shutdown, queued commands are rejected, and running commands get their responses before the
 *    listener closes.
 * 5. The requests of backups have the same limits again for themselves. Otherwise the statements
 *    that a checkpoint holds would occupy all workers, and keep it from letting them continue. */

#include <stdio.h>

#include "base/assert_locked.h"
#include "base/health/degraded.h"
#include "base/json.h"
#include "features/admin/admin.h"
#include "net/api_client.h"
#include "node/cluster/service.h"
#include "replication/metadata/client_reports.h"
#include "replication/replication.h"
#include "server/http/history.h"
#include "server/http/http.h"
#include "server/http/http_private.h"

enum {
    WORKERS_MAX = 4,
    WORKER_STACK_SIZE = 8 << 20,
    COMMANDS_MAX = 16,
    RESPONSE_SIZE_MAX = 64 << 20
};

/* A request, from its arrival until its response is sent or its handler takes it over. */
struct command {
    struct serveri_call call;
    struct net_task response_task; /* posted to the event loop to send the response */
    struct serveri_api *api;
    const struct serveri_route *route;
    enum admin_access access;                      /* what the request requires */
    char args_text[NET_API_ARGUMENTS_LEN_MAX + 1]; /* storage for the strings in call.args */
    bool is_long;
    int rc; /* the outcome: call.response is sent if this is BASE_OK, otherwise call.err */
    struct command *next;
};

struct serveri_api {
    struct node *node;
    struct net_loop *loop;
    struct serveri_logins *logins;
    struct serveri_forwards forwards;
    struct serveri_history history;
    struct net_timer history_timer;
    _Atomic size_t result_bytes; /* of the results that workers are encoding or have encoded */
    pthread_t workers[2 * WORKERS_MAX];
    pthread_mutex_t lock;              /* protects the fields below */
    size_t worker_count, idle_workers; /* started workers; idle workers */
    size_t long_running;               /* long commands now running (invariant 3) */
    pthread_cond_t changed;            /* signalled when a command is queued or the API stops */
    struct command *queue, **queue_end;
    size_t queued[2], running[2]; /* by call.is_backup */
    uint64_t progress_ns;         /* when a response was last sent; only for the event loop */
    atomic_bool stopping;         /* written under the lock */
    size_t unanswered;            /* commands queued, running or being returned to the loop */
};

static void free_command(struct command *command)
{
    command->api->result_bytes -= command->call.result_bytes;
    auth_principal_release(command->call.sender.principal);
    base_buf_fini(&command->call.response);
    free(command);
}

/* Checks that the sender may make the request. Any thread may call this. */
static int check_access(const struct command *command, struct base_err *err)
{
    const struct serveri_submission *submission = command->call.submission;
    int rc;
    if (!submission)
        rc = serveri_sender_check_access(&command->call.sender, command->access, err);
    else if (submission->principal)
        rc = auth_principal_check(submission->principal, AUTH_RIGHTS_SUPERUSER, err);
    else
        rc = base_err_set(err, BASE_E_UNAUTHORIZED,
                          "commands over cassandra:// need a superuser, and this node has no "
                          "authenticator; connect over http://");
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "%s", command->call.name);
}

/* Worker threads. */

/* Responds to a nodetool command whose arguments are malformed. The member "usage" lets the
 * command-line program distinguish this from the other errors with status 400. */
static void respond_with_usage_error(struct command *command)
{
    struct base_json_writer w;
    base_buf_reset(&command->call.response);
    base_json_writer_init(&w, &command->call.response);
    base_json_open_object(&w, NULL);
    base_json_str(&w, "error", base_err_text(&command->call.err));
    base_json_bool(&w, "usage", true);
    base_json_close_object(&w);
    if (base_json_finish(&w) == BASE_OK)
        net_http_respond(command->call.request, 400, "application/json",
                         base_buf_view(&command->call.response));
    else
        net_http_respond_error(command->call.request, &command->call.err);
}

static void respond_to_command(struct net_task *task)
{
    struct command *command = BASE_CONTAINER(task, struct command, response_task);
    struct serveri_api *api = command->api;

    pthread_mutex_lock(&api->lock);
    BASE_ASSERT(api->unanswered > 0);
    api->unanswered--;
    pthread_mutex_unlock(&api->lock);

    api->progress_ns = net_loop_now(api->loop).ns;
    serveri_audit_end(&command->call, command->route->language, command->rc);

    if (command->call.submission)
        command->call.submission->done(command->call.submission,
                                       base_buf_view(&command->call.response),
                                       command->rc == BASE_OK ? NULL : &command->call.err);
    else if (command->rc == BASE_OK)
        net_http_respond(command->call.request, 200,
                         command->route->content_type ? command->route->content_type
                                                      : "application/json",
                         base_buf_view(&command->call.response));
    else if (command->rc == BASE_E_SYNTAX && command->route->is_command)
        respond_with_usage_error(command);
    else
        net_http_respond_error(command->call.request, &command->call.err);

    free_command(command);
}

/* Dequeues the first command that may run now, or returns NULL. */
static struct command *dequeue_command(struct serveri_api *api)
{
    BASE_ASSERT_LOCKED(&api->lock);

    struct command **at = &api->queue, *command;
    while (*at && (api->running[(*at)->call.is_backup] == WORKERS_MAX ||
                   ((*at)->is_long && api->long_running == WORKERS_MAX - 1)))
        at = &(*at)->next;
    if ((command = *at) == NULL)
        return NULL;
    *at = command->next;
    if (!*at)
        api->queue_end = at;
    api->queued[command->call.is_backup]--;
    api->running[command->call.is_backup]++;
    api->long_running += command->is_long;
    return command;
}

static void *run_worker(void *ctx)
{
    struct serveri_api *api = ctx;

    pthread_mutex_lock(&api->lock);
    for (;;) {
        struct command *command;

        api->idle_workers++;
        while ((command = dequeue_command(api)) == NULL && !api->stopping)
            pthread_cond_wait(&api->changed, &api->lock);
        api->idle_workers--;
        if (!command)
            break;

        const bool is_long = command->is_long, is_backup = command->call.is_backup;
        pthread_mutex_unlock(&api->lock);
        command->rc = check_access(command, &command->call.err);
        if (command->rc == BASE_OK)
            command->rc = command->route->run(&command->call);
        net_loop_post(api->loop, &command->response_task);

        pthread_mutex_lock(&api->lock);
        /* No signal is needed: this worker rechecks the queue for a waiting command. */
        api->running[is_backup]--;
        api->long_running -= is_long;
    }

    pthread_mutex_unlock(&api->lock);
    return NULL;
}

/* Starts another worker. A failure is an error only if there is none yet. */
static int start_worker(struct serveri_api *api, struct base_err *err)
{
    const int rc =
        node_thread_start(&api->workers[api->worker_count], "ringlet-api", WORKER_STACK_SIZE,
                          run_worker, api, api->worker_count ? NULL : err);
    api->worker_count += rc == BASE_OK;
    return api->worker_count ? BASE_OK : rc;
}

/* Queues the command, and starts another worker if too few are idle. Fails if the node is stopping,
 * the queue is full, or there is no worker and none can be started. */
static int queue_command(struct serveri_api *api, struct command *command, struct base_err *err)
{
    int rc = BASE_OK;

    pthread_mutex_lock(&api->lock);
    if (api->stopping) {
        rc = base_err_set(err, BASE_E_CLOSED, "the node is stopping");
    } else if (api->queued[command->call.is_backup] >= COMMANDS_MAX) {
        rc = base_err_set(err, BASE_E_OVERLOADED,
                          "too many queued commands (limit %d); try again later", COMMANDS_MAX);
    } else if (api->idle_workers <= api->queued[0] + api->queued[1] &&
               api->worker_count < BASE_COUNT(api->workers)) {
        rc = start_worker(api, err);
    }

    if (rc == BASE_OK) {
        *api->queue_end = command;
        api->queue_end = &command->next;
        api->queued[command->call.is_backup]++;
        api->unanswered++;
        pthread_cond_broadcast(&api->changed); /* not every worker may be able to take it */
    }

    pthread_mutex_unlock(&api->lock);
    return rc;
}

/* Dispatch. */

/* Splits the parameter args=a,b at its commas. A backslash escapes a comma or a backslash within an
 * argument. */
static int split_args(struct command *command, struct base_slice text, struct base_err *err)
{
    if (text.len >= sizeof command->args_text)
        return base_err_set(err, BASE_E_LIMIT, "the arguments are longer than %zu bytes",
                            sizeof command->args_text - 1);
    if (text.len)
        memcpy(command->args_text, text.data, text.len);

    /* The arguments are unescaped in place, which is safe because the text only shrinks. */
    char *out = command->args_text;
    for (const char *at = command->args_text; text.len && at;) {
        if (command->call.arg_count == SERVERI_ARGS_MAX)
            return base_err_set(err, BASE_E_LIMIT, "too many arguments (limit %d)",
                                SERVERI_ARGS_MAX);
        command->call.args[command->call.arg_count++] = out;
        for (; *at && *at != ','; at++) {
            if (*at == '\\' && at[1])
                at++;
            *out++ = *at;
        }
        at = *at ? at + 1 : NULL;
        *out++ = 0;
    }
    return BASE_OK;
}

/* Parses the arguments, determines the required access, and checks the method. */
static int resolve_command(struct command *command, struct base_err *err)
{
    const struct serveri_route *route = command->route;
    const struct serveri_call *call = &command->call;
    if (route->run)
        BASE_TRY(split_args(command, call->argument_list, err));
    if (route->is_command && !admin_has_command(call->name))
        return admin_check_usage(call->name, 0, err); /* explains the failure */
    command->access = route->is_command ? admin_get_access(call->name, call->args, call->arg_count)
                                        : route->access;
    command->call.is_backup = command->access == ADMIN_ACCESS_BACKUP;
    command->is_long = route->is_command ? admin_is_long_running(call->name) : route->is_long;
    const char *method = route->method                            ? route->method
                         : command->access >= ADMIN_ACCESS_BACKUP ? "POST"
                                                                  : NULL;
    if (method && call->request &&
        !base_slice_equal(net_http_method(call->request), base_slice_str(method)))
        return base_err_set(err, BASE_E_INVALID, "%s requires %s", call->name, method);

    /* A command that shows keys runs at the highest level that its sender has. It is then audited
     * and forwarded like any command of that level. */
    if (route->is_command && admin_shows_keys(call->name)) {
        command->access = ADMIN_ACCESS_SUPERUSER;
        if (check_access(command, NULL) != BASE_OK)
            command->access = call->sender.principal ? ADMIN_ACCESS_LOGIN : ADMIN_ACCESS_PUBLIC;
    }
    command->call.is_limited = command->access != ADMIN_ACCESS_SUPERUSER;
    return BASE_OK;
}

/* Refuses a request for rows while the audit log cannot record it. Commands always run, because the
 * operator may need them to free space. */
static int begin_audit(struct command *command, struct base_err *err)
{
    struct serveri_call *call = &command->call;
    if (call->is_audited)
        return BASE_OK;
    const int rc =
        command->route->is_command ? BASE_OK : auth_audit_admit(auth_audit_get(call->node), err);
    call->is_audited = rc != BASE_OK;
    if (rc == BASE_OK && command->route->language == SERVERI_NO_LANGUAGE)
        serveri_audit_command_start(call);
    return rc;
}

/* Continues handle() once the sender's rights are current. Authorizes the request, and then runs
 * its handler, forwards it to another member, or queues it for a worker. */
static void dispatch_command(struct auth_role_wait *wait)
{
    struct command *command = BASE_CONTAINER(wait, struct command, call.sender.wait);
    const struct serveri_route *route = command->route;
    struct serveri_call *call = &command->call;
    struct serveri_api *api = command->api;
    struct base_err err = {0};

    if (call->sender.has_secret || call->sender.principal)
        net_http_set_connection_kind(call->request, NET_HTTP_AUTHENTICATED);

    int rc = resolve_command(command, &err);
    call->is_audited = call->request && (route->access == ADMIN_ACCESS_PUBLIC ||
                                         command->access == ADMIN_ACCESS_PUBLIC);
    if (rc == BASE_OK)
        rc = check_access(command, &err);
    if (rc == BASE_OK)
        rc = begin_audit(command, &err);

    const bool runs_here =
        rc == BASE_OK &&
        !(route->is_forwardable && serveri_try_forward(&api->forwards, call, command->access));
    if (runs_here && route->respond) {
        route->respond(call);
    } else if (runs_here) {
        if (!atomic_load(&api->node->backend))
            rc = node_cluster_check_ready(api->node, &err);
        if (rc == BASE_OK && (rc = queue_command(api, command, &err)) == BASE_OK)
            return;
    }

    if (rc != BASE_OK) {
        call->err = err;
        serveri_audit_end(call, route->language, rc);
        serveri_respond_error(call->request, call->submission, &err);
    }
    free_command(command);
}

/* Creates a command that has no request yet. */
static int allocate_command(struct serveri_api *api, const struct serveri_route *route,
                            struct base_slice name, struct command **out, struct base_err *err)
{
    struct command *command = *out = calloc(1, sizeof *command);
    if (!command)
        return base_err_no_memory(err, "request");

    command->api = api;
    command->route = route;
    command->response_task.run = respond_to_command;

    command->call.node = api->node;
    command->call.logins = api->logins;
    command->call.history = &api->history;
    command->call.stopping = &api->stopping;
    command->call.result_bytes_total = &api->result_bytes;
    command->call.began_ns = net_loop_now(api->loop).ns;
    snprintf(command->call.name, sizeof command->call.name, "%.*s", BASE_SLICE_ARG(name));
    base_buf_init(&command->call.response, RESPONSE_SIZE_MAX);
    return BASE_OK;
}

/* Creates the command for a request, with an anonymous sender. */
static int create_command(struct serveri_api *api, struct net_http_request *request,
                          struct command **out, struct base_err *err)
{
    const struct base_slice path = net_http_path(request), method = net_http_method(request);
    const struct serveri_route *route = serveri_route_find(path);
    const struct base_slice name = serveri_route_get_name(path);

    *out = NULL;
    if (!base_slice_equal(method, BASE_SLICE_LIT("GET")) &&
        !base_slice_equal(method, BASE_SLICE_LIT("POST")))
        return base_err_set(err, BASE_E_INVALID, "method %.*s is not supported; use GET or POST",
                            BASE_SLICE_ARG(method));
    if (!route || name.len >= sizeof(*out)->call.name)
        return base_err_set(err, BASE_E_NOTFOUND,
                            "path %.*s not found; try /, /healthz, /metrics or /api/v1/info",
                            BASE_SLICE_ARG(path));

    BASE_TRY(allocate_command(api, route, name, out, err));
    struct serveri_call *call = &(*out)->call;
    call->request = request;
    call->argument_list = net_http_param(request, "args");
    call->member = net_http_param(request, "node");
    call->body = net_http_body(request);
    net_http_get_client_address(request, call->address);
    return BASE_OK;
}

static bool handle(struct node_cluster *cluster, struct net_http_request *request)
{
    struct serveri_api *api = node_service_get_state(cluster, &serveri_api_service);
    struct base_err err = {0};
    struct command *command;
    if (create_command(api, request, &command, &err) != BASE_OK)
        net_http_respond_error(request, &err);
    else if (command->route->access ==
             ADMIN_ACCESS_PUBLIC) /* health checks never wait for a role */
        dispatch_command(&command->call.sender.wait);
    else
        serveri_logins_authenticate(api->logins, request, &command->call.sender, dispatch_command);
    return true;
}

void serveri_api_submit(struct node_cluster *cluster, struct serveri_submission *submission)
{
    struct serveri_api *api = node_service_get_state(cluster, &serveri_api_service);
    struct base_err err = {0};
    struct command *command;

    /* All commands share one route, and no name may select another. */
    const struct serveri_route *route =
        serveri_route_find(BASE_SLICE_LIT(SERVERI_API_PREFIX "status"));
    if (allocate_command(api, route, submission->name, &command, &err) != BASE_OK) {
        serveri_respond_error(NULL, submission, &err);
        return;
    }

    command->call.submission = submission;
    command->call.argument_list = submission->arguments;
    command->call.member = submission->member;
    dispatch_command(&command->call.sender.wait);
}

/* Startup and shutdown. */

static void sample_history(struct net_timer *timer)
{
    struct serveri_api *api = BASE_CONTAINER(timer, struct serveri_api, history_timer);
    const struct repl *repl = api->forwards.cluster->repl;
    if (repl)
        serveri_history_add(&api->history, repl_get_stats(repl), repl_get_client_stats(repl),
                            net_loop_now(api->loop));
    net_loop_arm(api->loop, timer, SERVERI_HISTORY_INTERVAL_S * UINT64_C(1000000000));
}

static int open_api(struct node_cluster *cluster, struct base_err *err)
{
    struct serveri_api *api = calloc(1, sizeof *api);
    if (!api || !(api->logins = serveri_logins_new(cluster))) {
        free(api);
        return base_err_no_memory(err, "HTTP routes");
    }
    node_service_set_state(cluster, &serveri_api_service, api);
    api->node = cluster->node;
    api->loop = cluster->loop;
    api->forwards.cluster = cluster;
    api->queue_end = &api->queue;
    pthread_mutex_init(&api->lock, NULL);
    pthread_cond_init(&api->changed, NULL);
    api->history_timer.fired = sample_history;
    net_loop_arm(api->loop, &api->history_timer, 0);
    return BASE_OK;
}

/* Rejects queued and future commands and signals the workers to exit. Returns false while a command
 * has not been responded to. Runs on the event loop's thread. A running command may itself be
 * waiting for the loop, so the caller must keep the loop running and poll this function until it
 * returns true, before close_api() joins the workers. */
static bool stop_api(struct serveri_api *api)
{
    serveri_logins_stop(api->logins);
    serveri_forwards_stop(&api->forwards);

    pthread_mutex_lock(&api->lock);
    api->stopping = true;
    struct command *queue = api->queue;
    api->queue = NULL;
    api->queue_end = &api->queue;
    api->queued[0] = api->queued[1] = 0;
    pthread_cond_broadcast(&api->changed);
    pthread_mutex_unlock(&api->lock);

    for (struct command *next; queue; queue = next) {
        next = queue->next;
        queue->rc = base_err_set(&queue->call.err, BASE_E_CLOSED, "the node is stopping");
        respond_to_command(&queue->response_task);
    }

    pthread_mutex_lock(&api->lock);
    bool idle = api->unanswered == 0;
    pthread_mutex_unlock(&api->lock);
    return idle;
}

static void close_api(struct node_cluster *cluster)
{
    struct serveri_api *api = node_service_get_state(cluster, &serveri_api_service);
    if (!api)
        return;
    bool idle = stop_api(api);
    BASE_ASSERT(idle);
    net_loop_disarm(api->loop, &api->history_timer);
    for (size_t i = 0; i < api->worker_count; i++)
        pthread_join(api->workers[i], NULL);
    pthread_mutex_destroy(&api->lock);
    pthread_cond_destroy(&api->changed);
    serveri_logins_free(api->logins);
    free(api);
    node_service_set_state(cluster, &serveri_api_service, NULL);
}

/* Service callbacks. */

static bool api_is_done(struct node_cluster *cluster, bool late)
{
    (void)late;
    struct serveri_api *api = node_service_get_state(cluster, &serveri_api_service);
    return !api || stop_api(api);
}

/* A long-running command may wait for hours behind others, so only the rest are watched. */
static void report_degraded(struct node_cluster *cluster, struct base_degraded *report)
{
    struct serveri_api *api = node_service_get_state(cluster, &serveri_api_service);
    if (!api)
        return;

    pthread_mutex_lock(&api->lock);
    for (const struct command *c = api->queue; c; c = c->next) {
        const uint64_t since_ns =
            c->call.began_ns > api->progress_ns ? c->call.began_ns : api->progress_ns;
        if (!c->is_long)
            base_degraded_check_progress(report, "HTTP requests",
                                         net_loop_now(api->loop).ns - since_ns);
    }
    pthread_mutex_unlock(&api->lock);
}

static bool is_congested(struct node_cluster *cluster)
{
    const struct serveri_api *api = node_service_get_state(cluster, &serveri_api_service);
    return api && api->result_bytes > cluster->node->settings.native_response_data_max;
}

const struct node_service serveri_api_service = {.open = open_api,
                                                 .report_degraded = report_degraded,
                                                 .is_congested = is_congested,
                                                 .handle = handle,
                                                 .is_done = api_is_done,
                                                 .closed = close_api};
