/* The table of all HTTP routes except those between nodes, which net/internode/ authenticates with
 * a key that is derived from the cluster secret or the node's token. Each route declares who may
 * use it, and api.c enforces that before it calls the handler.
 *
 * Invariant: the responses of a public route, including its errors, contain no keys, tokens of keys
 * or cell values. A command for which admin_shows_keys() holds is public only for an anonymous
 * sender. */
#include <stdlib.h>

#include "base/health/degraded.h"
#include "base/json.h"
#include "features/admin/admin.h"
#include "model/schema/schema.h"
#include "node/cluster/service.h"
#include "replication/metadata/client_reports.h"
#include "replication/replication.h"
#include "server/dashboard/dashboard.h"
#include "server/http/history.h"
#include "server/http/http_private.h"

enum { PIECE_SIZE_MAX = 4 << 20 };

/* Handlers on the event loop. */

/* Responds with 503 and {"error": …, "state": …}, so that programs need not parse the message. */
static void respond_with_state(struct serveri_call *call, const char *state,
                               const struct base_err *err)
{
    BASE_AUTO_BUF(body, 16384);
    if (base_buf_put_str(&body, "{\"error\": ") == BASE_OK &&
        base_json_put_string(&body, base_slice_str(base_err_text(err))) == BASE_OK &&
        base_buf_printf(&body, ", \"state\": \"%s\"}\n", state) == BASE_OK)
        net_http_respond(call->request, 503, "application/json", base_buf_view(&body));
    else
        net_http_respond_error(call->request, err);
}

/* The first node of a cluster creates the tables of system_auth in the background. Roles and grants
 * need none that comes after role_permissions. */
static bool lacks_auth_tables(const struct node_cluster *cluster)
{
    return cluster->serves_clients &&
           !model_schema_table(repl_schema(cluster->repl), BASE_SLICE_LIT("system_auth"),
                               BASE_SLICE_LIT("role_permissions"));
}

/* Handles the health checks. /healthz succeeds if the store accepts writes. /readyz (`ready` is
 * true) succeeds if this node is a member of its cluster, none of its reported health problems
 * (base/health/degraded.h) makes it unready, its peers have marked it UP, and it can store
 * roles. */
static void respond_to_health(struct serveri_call *call, bool ready)
{
    struct base_err err = {0};
    struct base_degraded report;
    const char *state = NULL;

    int rc =
        ready ? node_cluster_check_ready(call->node, &err) : node_check_health(call->node, &err);
    if (rc != BASE_OK && call->node->cluster &&
        atomic_load(&call->node->cluster->stage) == REPL_DRAINED)
        state = "drained";

    if (rc == BASE_OK && ready) {
        repl_get_degraded(call->node->cluster->repl, &report);
        rc = base_degraded_check_ready(&report, &err);
        for (enum base_degraded_state s = 0; !state && s < BASE_DEGRADED_COUNT; s++)
            if (base_degraded_has(report.states, s) &&
                base_degraded_states[s].ready_code != BASE_OK)
                state = base_degraded_states[s].name;
    }
    if (rc == BASE_OK && ready && !repl_is_seen_by_peers(call->node->cluster->repl))
        rc = base_err_set(&err, BASE_E_STOPPED,
                          "this node has started, and other members have not marked it UP yet");
    if (rc == BASE_OK && ready && lacks_auth_tables(call->node->cluster))
        rc = base_err_set(&err, BASE_E_STOPPED, "this node is creating the tables of system_auth");

    if (rc == BASE_OK)
        net_http_respond(call->request, 200, "text/plain", BASE_SLICE_LIT("ok\n"));
    else if (state && rc == BASE_E_STOPPED)
        respond_with_state(call, state, &err);
    else
        net_http_respond_error(call->request, &err);
}

static void respond_to_healthz(struct serveri_call *call)
{
    respond_to_health(call, false);
}

static void respond_to_readyz(struct serveri_call *call)
{
    respond_to_health(call, true);
}

static void respond_with_dashboard(struct serveri_call *call)
{
    serveri_dashboard_respond(call->request);
}

static void respond_with_commands(struct serveri_call *call)
{
    if (admin_list_commands(&call->response, &call->err) == BASE_OK)
        net_http_respond(call->request, 200, "application/json", base_buf_view(&call->response));
    else
        net_http_respond_error(call->request, &call->err);
}

static void respond_with_history(struct serveri_call *call)
{
    const struct node_cluster *cluster = call->node->cluster;
    const struct repl_stats *stats = cluster->repl ? repl_get_stats(cluster->repl) : NULL;
    const int rc = serveri_history_write(call->history, stats,
                                         stats ? repl_get_client_stats(cluster->repl) : NULL,
                                         net_loop_now(cluster->loop), &call->response);
    if (rc == BASE_OK) {
        net_http_respond(call->request, 200, "application/json", base_buf_view(&call->response));
    } else {
        base_err_explain(&call->err, rc, "history");
        net_http_respond_error(call->request, &call->err);
    }
}

/* Handlers on a worker thread. */

/* Handles POST checkpoint-file?args=ID,PATH,OFFSET,LENGTH, from which backups are copied. */
static int read_checkpoint_file(struct serveri_call *call)
{
    uint64_t offset, len;
    if (call->arg_count != 4 ||
        !base_parse_u64(base_slice_str(call->args[2]), INT64_MAX / 2, &offset) ||
        !base_parse_u64(base_slice_str(call->args[3]), PIECE_SIZE_MAX, &len))
        return base_err_set(&call->err, BASE_E_SYNTAX,
                            "expected args=ID,PATH,OFFSET,LENGTH with a length of at most %d",
                            PIECE_SIZE_MAX);
    return backup_checkpoint_read(call->node, call->args[0], call->args[1], offset, (size_t)len,
                                  &call->response, &call->err);
}

/* Handles POST checkpoint-log?args=POSITION,CHECK,UPTO,NEEDED[,gains] for a following backup. */
static int read_checkpoint_log(struct serveri_call *call)
{
    uint64_t position, check, upto, needed;
    const bool knows_gains = call->arg_count == 5 && strcmp(call->args[4], "gains") == 0;
    if (call->arg_count != 4u + knows_gains ||
        !base_parse_u64(base_slice_str(call->args[0]), UINT64_MAX, &position) ||
        !base_parse_u64(base_slice_str(call->args[1]), UINT64_MAX, &check) ||
        !base_parse_u64(base_slice_str(call->args[2]), UINT64_MAX, &upto) ||
        !base_parse_u64(base_slice_str(call->args[3]), UINT64_MAX, &needed))
        return base_err_set(&call->err, BASE_E_SYNTAX, "expected args=POSITION,CHECK,UPTO,NEEDED");

    return backup_checkpoint_read_log(call->node, position, check, upto, needed, knows_gains,
                                      &call->response, &call->err);
}

static int run_command(struct serveri_call *call)
{
    if (call->is_limited)
        return admin_run_limited(call->node, call->sender.principal, call->name, call->args,
                                 call->arg_count, &call->response, &call->err);
    return admin_run(call->node, NULL, call->name, call->args, call->arg_count, &call->response,
                     &call->err);
}

/* The table. */

struct base_slice serveri_route_get_name(struct base_slice path)
{
    const size_t len = sizeof SERVERI_API_PREFIX - 1;
    return path.len > len && memcmp(path.data, SERVERI_API_PREFIX, len) == 0
               ? base_slice(path.data + len, path.len - len)
               : path;
}

static bool has_api_prefix(struct base_slice path)
{
    return serveri_route_get_name(path).len < path.len;
}

#define GET(p, a) .path = p, .method = "GET", .access = ADMIN_ACCESS_##a
#define POST(p, a) .path = p, .method = "POST", .access = ADMIN_ACCESS_##a

const struct serveri_route serveri_routes[] = {
    {GET("/healthz", PUBLIC), .respond = respond_to_healthz},
    {GET("/readyz", PUBLIC), .respond = respond_to_readyz},
    {GET("/metrics", PUBLIC), .respond = serveri_http_metrics},
    {GET(NULL, PUBLIC), .matches = serveri_dashboard_has_file, .respond = respond_with_dashboard},
    {GET("/api/v1/commands", PUBLIC), .respond = respond_with_commands},
    {GET("/api/v1/history", PUBLIC), .is_forwardable = true, .respond = respond_with_history},
    /* These three concern only the credentials that the request itself carries. */
    {POST("/api/v1/login", PUBLIC), .respond = serveri_handle_login},
    {POST("/api/v1/logout", PUBLIC), .respond = serveri_handle_logout},
    {GET("/api/v1/session", PUBLIC), .respond = serveri_handle_get_session},
    /* The statement then needs the same permissions as over the native protocol. */
    {POST("/api/v1/cql", LOGIN), .run = serveri_http_cql, .language = SERVERI_CQL},
    /* The handler checks the role's permissions on the keyspace. */
    {POST("/api/v1/database", LOGIN), .run = serveri_http_database},
    /* The child process has the node's own rights, to which roles do not apply. */
    {POST("/api/v1/sql", SUPERUSER), .run = serveri_http_sql, .language = SERVERI_SQL,
     .is_long = true},
    {POST("/api/v1/checkpoint-file", BACKUP), .run = read_checkpoint_file,
     .content_type = "application/octet-stream"},
    {POST("/api/v1/checkpoint-log", BACKUP), .run = read_checkpoint_log,
     .content_type = "application/octet-stream"},
    {.matches = has_api_prefix, .is_command = true, .is_forwardable = true, .run = run_command},
};
const size_t serveri_route_count = BASE_COUNT(serveri_routes);

const struct serveri_route *serveri_route_find(struct base_slice path)
{
    for (const struct serveri_route *r = serveri_routes; r < serveri_routes + serveri_route_count;
         r++)
        if (r->path ? base_slice_equal(path, base_slice_str(r->path)) : r->matches(path))
            return r;
    return NULL;
}
