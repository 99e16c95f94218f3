/* HTTP status and readiness checks, nodetool commands and port selection for a development cluster.
 *
 * Every request has a timeout, because a node may be paused or starting on a slow disk. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/json.h"
#include "base/scoped.h"
#include "cli/cluster/cluster_private.h"
#include "cli/core/http.h"
#include "node/client.h"

enum { RESPONSE_SIZE_MAX = 16 << 20, QUERY_TIMEOUT_MS = 2000, READY_TIMEOUT_S = 120 };
enum { COMMAND_TIMEOUT_MS = INT32_MAX }; /* a command may have to stream data */

/* Sends a GET request and stores the response body in `response_body`, which the caller frees even
 * after a failure. */
static int http_get(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                    const char *path, struct base_buf *response_body, unsigned *status,
                    struct base_err *err)
{
    char url[256];
    snprintf(url, sizeof url, "http://%s:%u%s", node->address, cluster->port, path);
    struct net_http_call call = {.method = "GET",
                                 .url = url,
                                 .timeout_ms = QUERY_TIMEOUT_MS,
                                 .body_size_max = RESPONSE_SIZE_MAX};
    base_buf_init(&call.response_body, RESPONSE_SIZE_MAX);
    int rc = net_http_fetch(&call, err);
    *response_body = call.response_body;
    *status = call.status;
    return rc;
}

int cli_cluster_run_nodetool(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                             const char *command, const char *argument, struct base_err *err)
{
    char url[256], token[NET_TOKEN_LEN + 1];
    BASE_AUTO_WIPE(token);
    BASE_TRY(net_token_find(node->address, cluster->port, token, err));
    snprintf(url, sizeof url, "http://%s:%u/api/v1/%s%s%s", node->address, cluster->port, command,
             argument ? "?args=" : "", argument ? argument : "");
    struct net_http_call call = {.method = "POST",
                                 .url = url,
                                 .token = token,
                                 .timeout_ms = COMMAND_TIMEOUT_MS,
                                 .body_size_max = RESPONSE_SIZE_MAX};
    base_buf_init(&call.response_body, RESPONSE_SIZE_MAX);
    int rc = net_http_fetch(&call, err);
    if (rc == BASE_OK && call.status != 200)
        rc = cli_explain_response(&call, err);
    base_buf_fini(&call.response_body);
    return rc;
}

/* Ports. */

unsigned short cli_cluster_cql_port(const struct cli_cluster *cluster)
{
    enum { FROM = 7000, TO = 9042 };
    int port = TO + (cluster->port - FROM);
    return (unsigned short)(port <= UINT16_MAX ? port : cluster->port - (TO - FROM));
}

/* Returns true if `port` is free on the node's address. Otherwise sets *errnum to the reason. */
static bool can_bind(unsigned short port, const struct cli_cluster_node *node, int *errnum)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int one = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return true; /* let the node report the problem */
    inet_pton(AF_INET, node->address, &address.sin_addr);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    bool ok = bind(fd, (struct sockaddr *)&address, sizeof address) == 0;
    *errnum = errno;
    close(fd);
    return ok;
}

int cli_cluster_choose_port(struct cli_cluster *cluster, struct base_err *err)
{
    /* The range is below the kernel's ephemeral ports, so no outgoing connection takes the port.
     * With the CQL ports, which are 2042 higher, it is also below the ports of Ringlet's tests. */
    enum { FIRST = 10000, COUNT = 4900, TRIES = 1000 };
    for (int i = 0; i < TRIES; i++) {
        uint32_t draw;
        int ignored;
        node_random(&draw, sizeof draw);
        cluster->port = (unsigned short)(FIRST + draw % COUNT);

        if (cluster->port_fd >= 0)
            close(cluster->port_fd);

        /* Another command could choose the same port before the nodes bind it. Reserve it with a
         * socket name in the abstract namespace, which only one process can hold and which is
         * released when that process exits. */
        struct sockaddr_un name = {.sun_family = AF_UNIX};
        int len =
            snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "ringlet-port-%u", cluster->port);
        cluster->port_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
        if (cluster->port_fd < 0)
            return base_err_errno(err, "choose", "a port");

        bool free =
            bind(cluster->port_fd, (struct sockaddr *)&name,
                 (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)len)) == 0;
        for (size_t n = 0; free && n < cluster->node_count; n++)
            free = can_bind(cluster->port, &cluster->nodes[n], &ignored) &&
                   can_bind(cli_cluster_cql_port(cluster), &cluster->nodes[n], &ignored);
        if (free)
            return BASE_OK;
    }

    return base_err_set(err, BASE_E_BUSY,
                        "no port from %d to %d is free on 127.0.0.1 to 127.0.0.%zu", FIRST,
                        FIRST + COUNT - 1, cluster->node_count);
}

static int check_cql_port(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                          struct base_err *err)
{
    unsigned short port = cli_cluster_cql_port(cluster);
    int errnum = 0;
    if (can_bind(port, node, &errnum))
        return BASE_OK;
    return base_err_set(err, errnum == EADDRINUSE ? BASE_E_BUSY : base_err_from_errno(errnum),
                        "%s cannot serve CQL on %s:%u: %s (find the process with ss -ltnp 'sport = "
                        ":%u' and stop it, or use other ports: ringlet --port 7100 cluster create)",
                        node->name, node->address, port, strerror(errnum), port);
}

int cli_cluster_check_port(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                           struct base_err *err)
{
    BASE_AUTO_BUF(dir, CLI_CLUSTER_PATH_MAX);
    struct base_buf response_body;
    unsigned status;
    int errnum = 0;

    if (can_bind(cluster->port, node, &errnum))
        return check_cql_port(cluster, node, err);
    if (errnum != EADDRINUSE)
        return base_err_set(err, base_err_from_errno(errnum), "%s cannot listen on %s:%u: %s",
                            node->name, node->address, cluster->port, strerror(errnum));

    int rc = http_get(cluster, node, "/api/v1/info", &response_body, &status, NULL);
    struct base_slice pid = base_json_member(base_buf_view(&response_body), "process_id");
    if (rc == BASE_OK && pid.len &&
        base_json_get_string(base_buf_view(&response_body), "data_directory", &dir) == BASE_OK)
        rc = base_err_set(
            err, BASE_E_BUSY,
            "%s:%u is in use by the ringlet node of %.*s (process %.*s); stop it with "
            "`ringlet cluster stop --dir DIR` if it is part of a local cluster, or "
            "use another port (ringlet --port 7100 cluster create)",
            node->address, cluster->port, BASE_SLICE_ARG(base_buf_view(&dir)), BASE_SLICE_ARG(pid));
    else
        rc = base_err_set(err, BASE_E_BUSY,
                          "%s:%u is in use by another program; find it with ss -ltnp 'sport = :%u' "
                          "and stop it, or use another port (ringlet --port 7100 cluster create)",
                          node->address, cluster->port, cluster->port);

    base_buf_fini(&response_body);
    return rc;
}

/* Status. */

/* Sets seen[i] to the nodetool status code of node i, such as "UN", from a response of
 * /api/v1/status. Returns false if the response is malformed. */
static bool parse_status(const struct cli_cluster *cluster, struct base_slice json,
                         char (*ring_status)[3])
{
    struct base_json_walk walk;
    bool more = false;
    struct base_slice nodes = base_json_member(json, "nodes");

    for (size_t i = 0; i < cluster->node_count; i++)
        ring_status[i][0] = 0;

    base_json_walk_begin(&walk, nodes);
    int rc = nodes.len ? base_json_walk_next(&walk, &more, NULL) : BASE_E_INVALID;
    for (; rc == BASE_OK && more; rc = base_json_walk_next(&walk, &more, NULL)) {
        struct base_slice address = base_json_member(walk.value, "address"),
                          code = base_json_member(walk.value, "code");
        for (size_t i = 0; i < cluster->node_count; i++) {
            char own[48];
            snprintf(own, sizeof own, "\"%s:%u\"", cluster->nodes[i].address, cluster->port);
            if (base_slice_equal(address, base_slice_str(own)) && code.len == 4)
                snprintf(ring_status[i], 3, "%.2s", (const char *)code.data + 1);
        }
    }
    return rc == BASE_OK;
}

static bool fetch_status(const struct cli_cluster *cluster, const struct cli_cluster_node *node,
                         char (*ring_status)[3])
{
    struct base_buf response_body;
    unsigned status = 0;
    bool ok = http_get(cluster, node, "/api/v1/status", &response_body, &status, NULL) == BASE_OK &&
              status == 200 && parse_status(cluster, base_buf_view(&response_body), ring_status);
    base_buf_fini(&response_body);
    return ok;
}

void cli_cluster_status_report(const struct cli_cluster *cluster,
                               struct cli_cluster_status_report *report)
{
    *report = (struct cli_cluster_status_report){.reporter = ""};
    for (size_t i = 0; i < cluster->node_count && !report->reporter[0]; i++)
        if (cli_cluster_get_node_state(cluster, &cluster->nodes[i], NULL) == CLI_NODE_RUNNING &&
            fetch_status(cluster, &cluster->nodes[i], report->ring_status))
            snprintf(report->reporter, sizeof report->reporter, "%s", cluster->nodes[i].name);
}

/* Shutdown. */

/* Returns true if a response of /readyz reports `state`, which is a JSON string with its quotes. */
static bool has_state(const struct base_buf *response, const char *state)
{
    return base_slice_equal(base_json_member(base_buf_view(response), "state"),
                            base_slice_str(state));
}

bool cli_cluster_is_stopping(const struct cli_cluster *cluster, const struct cli_cluster_node *node)
{
    struct base_buf response_body;
    unsigned status = 0;
    int rc = http_get(cluster, node, "/readyz", &response_body, &status, NULL);
    bool is_stopping = rc != BASE_OK || has_state(&response_body, "\"drained\"");
    base_buf_fini(&response_body);
    return is_stopping;
}

/* Readiness. */

/* Returns true if the node at index `at` is ready and sees all running nodes (those flagged in
 * `is_running`) as UN, that is, up and normal. Otherwise writes the reason to `reason`. */
static bool is_ready(const struct cli_cluster *cluster, size_t at, const bool *is_running,
                     char *reason, size_t size)
{
    const struct cli_cluster_node *node = &cluster->nodes[at];
    char ring_status[CLI_CLUSTER_NODES_MAX][3];
    struct base_buf response_body;
    struct base_err err = {0};
    unsigned status = 0;

    int rc = http_get(cluster, node, "/readyz", &response_body, &status, &err);
    /* The only running member of a larger cluster is isolated, and has nothing to wait for. If
     * others run, the check of their status below fails instead. */
    bool ready = rc == BASE_OK && (status == 200 || has_state(&response_body, "\"isolated\""));
    if (rc != BASE_OK)
        snprintf(reason, size, "%s is not responding (%.300s)", node->name, err.text);
    else if (!ready)
        snprintf(reason, size, "%s is not ready: %.*s", node->name,
                 response_body.len < 300 ? (int)response_body.len : 300,
                 (const char *)response_body.data);

    base_buf_fini(&response_body);
    if (ready && !fetch_status(cluster, node, ring_status)) {
        snprintf(reason, size, "cannot fetch the status of %s", node->name);
        return false;
    }

    for (size_t i = 0; ready && i < cluster->node_count; i++) {
        ready = !is_running[i] || strcmp(ring_status[i], "UN") == 0;
        if (!ready)
            snprintf(reason, size, "%s sees %s as %s", node->name, cluster->nodes[i].name,
                     ring_status[i][0] ? ring_status[i] : "a non-member");
    }
    return ready;
}

/* Shows a progress line if stderr is a terminal. */
static void show_progress(size_t ready, size_t all, unsigned seconds)
{
    if (isatty(STDERR_FILENO))
        fprintf(stderr, "\r\033[K%zu of %zu nodes ready (%u s)", ready, all, seconds);
}

static void end_progress(void)
{
    if (isatty(STDERR_FILENO))
        fputs("\r\033[K", stderr);
}

/* Returns STOPPED, after printing the end of its log, if a node that this command started has
 * exited. */
static int check_children(struct cli_cluster *cluster, struct base_err *err)
{
    char how[128];
    for (size_t i = 0; i < cluster->node_count; i++) {
        if (!cli_cluster_reap_child(&cluster->nodes[i], how, sizeof how))
            continue;
        /* The child may have lost the data directory to a process started by an interrupted create.
         * The node is running in that case. */
        if (cli_cluster_get_node_state(cluster, &cluster->nodes[i], NULL) == CLI_NODE_RUNNING)
            continue;

        end_progress();
        cli_cluster_show_log(cluster, &cluster->nodes[i]);
        if (cluster->is_temporary) /* the log is about to be deleted */
            return base_err_set(err, BASE_E_STOPPED, "%s %s; see its last log lines above",
                                cluster->nodes[i].name, how);
        return base_err_set(err, BASE_E_STOPPED, "%s %s (see its log: %s/%s/log)",
                            cluster->nodes[i].name, how, cluster->dir, cluster->nodes[i].name);
    }
    return BASE_OK;
}

/* Returns the delay before the next poll: a twentieth of the time spent so far, between 20 ms and 1
 * s. Each poll costs CPU time on every node, and bootstrapping a lot of data takes minutes. */
static int poll_interval_ms(int64_t spent_us)
{
    int64_t ms = spent_us / 20000;
    return ms < 20 ? 20 : ms > 1000 ? 1000 : (int)ms;
}

static int poll_until_ready(struct cli_cluster *cluster, struct base_err *err)
{
    bool is_running[CLI_CLUSTER_NODES_MAX], ready[CLI_CLUSTER_NODES_MAX] = {false};
    char reason[512] = "";
    const unsigned timeout_s =
        cluster->ready_timeout_s ? cluster->ready_timeout_s : READY_TIMEOUT_S;
    int64_t begin_us = node_wall_us(), spent_us = 0;

    for (;;) {
        size_t wanted = 0, count = 0;
        BASE_TRY(check_children(cluster, err));

        for (size_t i = 0; i < cluster->node_count; i++) {
            is_running[i] =
                cluster->nodes[i].child != 0 ||
                cli_cluster_get_node_state(cluster, &cluster->nodes[i], NULL) == CLI_NODE_RUNNING;
            wanted += is_running[i];
        }

        for (size_t i = 0; i < cluster->node_count; i++) {
            if (is_running[i] && !ready[i])
                ready[i] = is_ready(cluster, i, is_running, reason, sizeof reason);
            count += is_running[i] && ready[i];
        }

        spent_us = node_wall_us() - begin_us;
        if (count == wanted)
            return BASE_OK;
        if (spent_us > timeout_s * INT64_C(1000000))
            return base_err_set(err, BASE_E_TIMEOUT,
                                "timed out after %u s with %zu of %zu nodes ready: %s", timeout_s,
                                count, wanted, reason);

        show_progress(count, wanted, (unsigned)(spent_us / 1000000));
        if (cli_cluster_wait_for_shutdown(cluster, poll_interval_ms(spent_us)))
            return base_err_set(err, BASE_E_STOPPED, "stopped before all nodes were ready");
    }
}

int cli_cluster_wait_ready(struct cli_cluster *cluster, struct base_err *err)
{
    const int rc = poll_until_ready(cluster, err);
    end_progress();
    return rc;
}

/* Output for scripts. */

void cli_cluster_show_json(const struct cli_cluster *cluster)
{
    struct cli_cluster_status_report report;
    struct base_json_writer json;
    BASE_AUTO_BUF(text, 1 << 20);

    cli_cluster_status_report(cluster, &report);
    base_json_writer_init(&json, &text);

    base_json_open_object(&json, NULL);
    base_json_str(&json, "name", cluster->name);
    base_json_str(&json, "directory", cluster->dir);
    base_json_u64(&json, "port", cluster->port);
    base_json_u64(&json, "native_transport_port", cli_cluster_cql_port(cluster));

    base_json_open_array(&json, "nodes");
    for (size_t i = 0; i < cluster->node_count; i++) {
        const struct cli_cluster_node *node = &cluster->nodes[i];
        char address[48];
        pid_t pid;
        enum cli_node_state state = cli_cluster_get_node_state(cluster, node, &pid);
        snprintf(address, sizeof address, "%s:%u", node->address, cluster->port);

        base_json_open_object(&json, NULL);
        base_json_str(&json, "name", node->name);
        base_json_str(&json, "address", address);
        base_json_str(&json, "state", cli_node_state_name(state));
        base_json_str(&json, "code", report.ring_status[i]);
        base_json_str(&json, "dc", node->dc);
        base_json_str(&json, "rack", node->rack);
        base_json_i64(&json, "process_id", pid);
        base_json_close_object(&json);
    }
    base_json_close_array(&json);
    base_json_close_object(&json);

    if (base_json_finish(&json) == BASE_OK)
        printf("%.*s\n", BASE_SLICE_ARG(base_buf_view(&text)));
}
