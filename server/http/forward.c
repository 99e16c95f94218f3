/* Proxies commands with ?node=HOST:PORT to another member. A browser page may contact only the node
 * that served it, and an operator may be able to reach only one member. The command and its
 * response are relayed unchanged.
 *
 * Invariants:
 *  1. Requests are sent only to members of the cluster, never to an arbitrary address supplied by a
 *     client.
 *  2. This node adds its own credential only to a command that is not public, and only after
 *     the client has been authorized. A public command is sent as a GET without credentials. The
 *     name is that of a known command, so a client cannot choose another path on the member.
 *  3. Forwarding runs on the event loop and never blocks. At most FORWARDS_MAX requests are in
 *     flight, and none is sent to a member that is down. A drained member counts as down, but
 *     still takes commands. Another process may have its port by now, so it is contacted only if
 *     TLS verifies it, or if the client has a credential of that rank itself.
 *  4. The forwarded request identifies the member by ?host_id=, and any other node at that address
 *     rejects it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net/api_client.h"
#include "node/cluster/service.h"
#include "replication/replication.h"
#include "server/http/http_private.h"

enum { FORWARDS_MAX = 64, RESPONSE_SIZE_MAX = 64 << 20, URL_SIZE_MAX = 16384 };
#define WATCH_INTERVAL_NS UINT64_C(5000000000)

/* A forwarded request that is in flight. */
struct serveri_forward {
    struct net_http_call call; /* the outgoing request to the member */
    struct serveri_forwards *parent;
    /* The client's request or submission, which gets the member's response. */
    struct net_http_request *request;
    struct serveri_submission *submission;
    struct base_uuid host_id; /* the member's */
    struct net_timer watch;   /* tests whether it is still up */
    struct base_buf url;
    char token[NET_CREDENTIAL_LEN_MAX + 1]; /* the bearer token sent to the member */
    LIST_ENTRY(serveri_forward) link;
};

static void forward_free(struct serveri_forward *f)
{
    net_loop_disarm(f->parent->cluster->loop, &f->watch);
    LIST_REMOVE(f, link);
    f->parent->count--;
    base_buf_fini(&f->url);
    base_buf_fini(&f->call.response_body);
    explicit_bzero(f->token, sizeof f->token);
    free(f);
}

void serveri_respond_error(struct net_http_request *request, struct serveri_submission *submission,
                           const struct base_err *err)
{
    if (submission)
        submission->done(submission, (struct base_slice){0}, err);
    else
        net_http_respond_error(request, err);
}

static void relay_response(struct net_http_call *call)
{
    struct serveri_forward *f = BASE_CONTAINER(call, struct serveri_forward, call);
    struct base_err err = {0};
    if (f->submission)
        f->submission->done(f->submission, base_buf_view(&call->response_body),
                            net_api_get_outcome(call, &err) == BASE_OK ? NULL : &err);
    else if (call->rc == BASE_OK)
        net_http_respond(f->request, call->status, "application/json",
                         base_buf_view(&call->response_body));
    else
        net_http_respond_error(f->request, &call->error);
    forward_free(f);
}

/* Ends the wait for a member that has gone down, since a command itself has no time limit. */
static void watch_member(struct net_timer *timer)
{
    struct serveri_forward *f = BASE_CONTAINER(timer, struct serveri_forward, watch);
    struct node_cluster *cluster = f->parent->cluster;
    const int member = cluster->repl ? ring_member_find(repl_ring(cluster->repl), f->host_id) : -1;
    struct repl_peer_info info = {.alive = true};
    struct base_err err = {0};

    if (member >= 0)
        repl_peer_get(cluster->repl, (size_t)member, &info);
    if (info.alive || info.has_drained) {
        net_loop_arm(cluster->loop, timer, WATCH_INTERVAL_NS);
        return;
    }

    base_err_set(&err, BASE_E_UNKNOWN, "the member has stopped responding to %s", cluster->address);
    net_http_client_cancel(&f->call);
    serveri_respond_error(f->request, f->submission, &err);
    forward_free(f);
}

/* Builds the command's URL on `member`. */
static int build_url(struct serveri_forward *f, const struct ring_member *member,
                     const struct serveri_call *call, struct base_err *err)
{
    char host_id[37];
    base_uuid_print(member->host_id, host_id);
    base_buf_addf(&f->url, "http%s://%.*s", call->node->settings.internode_encryption ? "s" : "",
                  BASE_SLICE_ARG(member->address));
    const struct net_api_command command = {
        .name = call->name, .arguments = call->argument_list, .host_id = base_slice_str(host_id)};
    return net_api_put_path(&f->url, &command, err);
}

/* Sets the call's bearer token to this node's credential for the member at `address`. */
static int set_bearer_token(struct serveri_forward *f, const char *address, struct base_err *err)
{
    struct node_cluster *cluster = f->parent->cluster;
    char host[NET_HOST_SIZE];
    uint16_t port = cluster->port;
    bool is_secret;
    size_t len = 0;
    BASE_TRY(net_address_parse(address, host, &port, err));
    BASE_TRY(node_cluster_get_credential(cluster, host, port, (uint8_t *)f->token, &len, &is_secret,
                                         err));
    f->token[len] = 0;
    f->call.token = f->token;
    return BASE_OK;
}

/* Sends the command to `member`. On success, relay_response() later relays the response. */
static int start_forward(struct serveri_forwards *forwards, const struct serveri_call *call,
                         const struct ring_member *member, enum admin_access access,
                         struct base_err *err)
{
    const bool post = access >= ADMIN_ACCESS_BACKUP;
    char text[RING_ADDRESS_LEN_MAX + 1];

    if (forwards->count >= FORWARDS_MAX)
        return base_err_set(err, BASE_E_OVERLOADED,
                            "%d requests for other members are in flight; try again later",
                            FORWARDS_MAX);

    if (!forwards->client)
        BASE_TRY(net_http_client_new(forwards->cluster->loop, &forwards->client, err));
    struct serveri_forward *f = calloc(1, sizeof *f);
    if (!f)
        return base_err_no_memory(err, "forward");

    f->parent = forwards;
    f->host_id = member->host_id;
    f->watch.fired = watch_member;
    net_loop_arm(forwards->cluster->loop, &f->watch, WATCH_INTERVAL_NS);
    f->request = call->request;
    f->submission = call->submission;
    LIST_INSERT_HEAD(&forwards->in_flight, f, link);
    forwards->count++;
    base_buf_init(&f->url, URL_SIZE_MAX);
    base_buf_init(&f->call.response_body, RESPONSE_SIZE_MAX);

    snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(member->address));
    int rc = build_url(f, member, call, err);
    if (rc == BASE_OK && post)
        rc = set_bearer_token(f, text, err);

    if (rc == BASE_OK) {
        f->call.method = post ? "POST" : "GET";
        f->call.url = (const char *)f->url.data;
        f->call.tls = node_cluster_get_tls_config(&forwards->cluster->node->settings);
        f->call.timeout_ms = net_api_get_timeout_ms(post);
        f->call.body_size_max = RESPONSE_SIZE_MAX;
        f->call.done = relay_response;
        rc = net_http_client_start(forwards->client, &f->call, err);
    }

    if (rc != BASE_OK)
        forward_free(f);
    return rc;
}

/* Sets *member to the ring index of the named member, or to -1 if it is this node. Fails if the
 * member is unknown or down, or if this node is stopping. */
static int find_member(struct serveri_forwards *forwards, const struct serveri_call *call,
                       int *member, struct base_err *err)
{
    const struct base_slice name = call->member;
    struct repl *repl = forwards->cluster->repl;
    char text[RING_ADDRESS_LEN_MAX + 1];
    const struct ring_state *ring = repl ? repl_ring(repl) : NULL;
    struct repl_peer_info info;

    snprintf(text, sizeof text, "%.*s", BASE_SLICE_ARG(name));
    *member = ring && name.len < sizeof text ? ring_member_find_by_name(ring, text) : -1;

    if (forwards->stopping)
        return base_err_set(err, BASE_E_CLOSED, "the node is stopping");
    if (*member < 0)
        return base_err_set(err, BASE_E_NOTFOUND,
                            "%s is not a member of the cluster; see `ringlet status`", text);

    if (base_uuid_equal(ring->members[*member].host_id,
                        forwards->cluster->node->identity.host_id)) {
        *member = -1;
        return BASE_OK;
    }

    repl_peer_get(repl, (size_t)*member, &info);
    if (info.alive || (info.has_drained &&
                       (call->sender.has_secret || call->node->settings.internode_encryption)))
        return BASE_OK;
    return base_err_set(err, BASE_E_UNAVAILABLE, "%s is down according to %s", text,
                        forwards->cluster->address);
}

/* Returns true if the request's ?host_id= names a node other than this one (invariant 4). */
static bool is_for_other_host(const struct node_cluster *cluster, struct net_http_request *request)
{
    struct base_slice wanted = net_http_param(request, "host_id");
    struct base_uuid host_id;
    return wanted.len && !(base_uuid_parse(wanted, &host_id) &&
                           base_uuid_equal(host_id, cluster->node->identity.host_id));
}

bool serveri_try_forward(struct serveri_forwards *forwards, const struct serveri_call *call,
                         enum admin_access access)
{
    struct base_err err = {0};
    int member;

    if (call->request && is_for_other_host(forwards->cluster, call->request)) {
        base_err_set(&err, BASE_E_UNAVAILABLE,
                     "the member is no longer at %s; try again when status shows its new address",
                     forwards->cluster->address);
        net_http_respond_error(call->request, &err);
        return true;
    }

    if (!call->member.len)
        return false;

    int rc = find_member(forwards, call, &member, &err);
    if (rc == BASE_OK && member < 0)
        return false;
    if (rc == BASE_OK)
        rc = start_forward(forwards, call, &repl_ring(forwards->cluster->repl)->members[member],
                           access, &err);
    if (rc != BASE_OK)
        serveri_respond_error(call->request, call->submission, &err);
    return true;
}

/* Shutdown. */

void serveri_forwards_stop(struct serveri_forwards *forwards)
{
    forwards->stopping = true;
    net_http_client_free(forwards->client); /* no `done` callback runs after this */
    forwards->client = NULL;
    while (!LIST_EMPTY(&forwards->in_flight)) {
        struct serveri_forward *f = LIST_FIRST(&forwards->in_flight);
        struct base_err err = {0};
        base_err_set(&err, BASE_E_CLOSED,
                     "the node is stopping; the forwarded command may still run on the other node");
        serveri_respond_error(f->request, f->submission, &err);
        forward_free(f);
    }
}
