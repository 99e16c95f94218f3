/* Runs the nodetool commands of an SQL connection on the members of its cluster (admin_execute()).
 *
 * The connection sends a command to a node of its URL, the relay: to its HTTP API as the program
 * does, or over the native protocol. The relay checks the client's rights, and runs the command or
 * forwards it to the member that it names (server/http/forward.c).
 *
 * Invariants:
 *  1. A command, and with it the credential, is sent only to a node of the URL.
 *  2. A command is sent at most once for each member, whatever the outcome.
 *  3. Members run a command one at a time. The relay is last, because the command may stop it. */
#include "features/admin/admin.h"
#include "features/admin/commands.h"
#include "features/driver/driver.h"
#include "net/api_client.h"
#include "node/cluster/service.h"

enum { RESPONSE_SIZE_MAX = 64 << 20 };

/* The state of one call of admin_execute(). */
struct job {
    struct node_session *session;
    struct node *node;
    struct base_arena arena;
    size_t relay;           /* index into the endpoints of the URL */
    struct base_buf status; /* the relay's result of `status`, if find_relay() has run */
    char token[NET_CREDENTIAL_LEN_MAX + 1];
    struct net_http_call http;
    struct base_err failures;
};

/* One request. */

/* Sets job->token, or else job->http.rc and its error. Runs on the event loop's thread. */
static void find_credential(void *ctx, struct repl *repl)
{
    struct job *job = ctx;
    const struct node_endpoint *at = &job->node->location->endpoints[job->relay];
    size_t len = 0;
    bool is_secret;
    (void)repl;
    job->http.rc =
        node_cluster_get_credential(job->node->cluster, at->host, at->port, (uint8_t *)job->token,
                                    &len, &is_secret, &job->http.error);
    job->token[len] = 0;
}

static bool is_interrupted(void *session)
{
    return node_interrupted(session);
}

static int send_over_http(struct job *job, const struct net_api_command *command,
                          struct base_buf *json, struct base_err *err)
{
    const struct node_endpoint *at = &job->node->location->endpoints[job->relay];
    char origin[NET_API_ORIGIN_SIZE];
    struct base_buf url;
    net_api_format_origin(job->node->location->tls, at->host, at->port, origin);
    base_buf_init_in_arena(&url, &job->arena, RESPONSE_SIZE_MAX);
    base_buf_add_str(&url, origin);
    BASE_TRY(net_api_put_path(&url, command, err));

    struct net_http_call *http = &job->http;
    const bool sends_token = command->changes_state || admin_shows_keys(command->name);
    *http = (struct net_http_call){.method = sends_token ? "POST" : "GET",
                                   .url = (const char *)url.data,
                                   .token = sends_token ? job->token : NULL,
                                   .tls = node_cluster_get_tls_config(&job->node->settings),
                                   .timeout_ms = net_api_get_timeout_ms(command->changes_state),
                                   .body_size_max = RESPONSE_SIZE_MAX};
    base_buf_init_in_arena(&http->response_body, &job->arena, RESPONSE_SIZE_MAX);
    if (sends_token)
        BASE_TRY(node_run_on_loop(job->node, find_credential, job, err));
    if (http->rc == BASE_OK)
        http->rc = net_api_fetch(http, is_interrupted, job->session, &http->error);

    BASE_TRY(net_api_get_outcome(http, err));
    return base_err_explain(err, base_buf_put_slice(json, base_buf_view(&http->response_body)),
                            "store the result");
}

/* Sends a command to the relay, and appends its result to `json`. */
static int send_command(struct job *job, const struct net_api_command *command,
                        struct base_buf *json, struct base_err *err)
{
    const int rc = node_is_foreign(job->node)
                       ? driver_send_command(job->session, job->relay, command, json, err)
                       : send_over_http(job, command, json, err);
    if (rc == BASE_E_INTERRUPTED)
        return base_err_set(err, rc, "interrupted; %s",
                            admin_describe_abandonment(command->name, command->changes_state));
    if ((rc == BASE_E_IO || rc == BASE_E_UNKNOWN) && command->changes_state)
        return base_err_wrap(err, BASE_E_UNKNOWN, "%s may have run, or may still be running",
                             command->name);
    return rc;
}

/* Several nodes. */

/* Makes the first node of the URL that responds the relay. */
static int find_relay(struct job *job, struct base_err *err)
{
    base_buf_init_in_arena(&job->status, &job->arena, RESPONSE_SIZE_MAX);
    for (;; job->relay++) {
        const int rc =
            send_command(job, &(struct net_api_command){.name = "status"}, &job->status, err);
        if (rc == BASE_OK || rc == BASE_E_INTERRUPTED ||
            job->relay + 1 == job->node->location->endpoint_count)
            return rc;
    }
}

/* Returns a string member of `entry` that needs no unescaping. It is never empty, because that
 * would name the relay. */
static struct base_slice get_string(struct base_slice entry, const char *key)
{
    const struct base_slice text = base_json_member(entry, key);
    return text.len > 2 ? base_slice(text.data + 1, text.len - 2) : BASE_SLICE_LIT("?");
}

/* Runs the command on each member, also after a failure, and appends an object that maps
 * addresses to results. The error has the code of the last failure and the messages of all. */
static int run_on_all(struct job *job, struct net_api_command *command, struct base_buf *json,
                      struct base_err *err)
{
    size_t count = 0, success_count = 0;
    struct base_json_walk walk;

    for (int is_relay = 0; is_relay < 2; is_relay++) {
        base_json_walk_begin(&walk, base_json_member(base_buf_view(&job->status), "nodes"));
        for (bool has_more; base_json_walk_next(&walk, &has_more, NULL) == BASE_OK && has_more;) {
            const struct base_slice address = get_string(walk.value, "address"),
                                    self = base_json_member(walk.value, "self");
            if (base_slice_equal(self, BASE_SLICE_LIT("true")) != is_relay)
                continue;
            base_buf_addf(json, "%s\"%.*s\":", count++ ? "," : "{", BASE_SLICE_ARG(address));
            if (job->failures.code == BASE_E_INTERRUPTED)
                continue;

            command->member = get_string(walk.value, "host_id");
            const int rc = send_command(job, command, json, err);
            success_count += rc == BASE_OK;
            if (rc != BASE_OK)
                base_err_set(&job->failures, rc, "%s; %.*s: %s", job->failures.text,
                             BASE_SLICE_ARG(address), base_err_message(err, rc));
        }
    }

    base_buf_add_u8(json, '}');
    BASE_TRY(base_err_explain(err, base_buf_end(json), "store the results"));
    if (count && success_count == count)
        return BASE_OK;
    return base_err_set(err, count ? job->failures.code : BASE_E_UNAVAILABLE,
                        "%s succeeded on only %zu of %zu nodes%s", command->name, success_count,
                        count, job->failures.text);
}

/* Dispatch. */

/* Removes the option --host from `words`, and sets *host to its value. *host must be NULL. */
static int take_host(const char **words, size_t *count, const char **host, struct base_err *err)
{
    const size_t len = strlen("--host"), total = *count;
    *count = 0;
    for (size_t i = 0; i < total; i++) {
        const char *word = words[i];
        if (strncmp(word, "--host", len) != 0 || (word[len] && word[len] != '=')) {
            words[(*count)++] = word;
            continue;
        }

        const char *value = word[len] ? word + len + 1 : ++i < total ? words[i] : "";
        if (*host || !value[0])
            return base_err_set(err, BASE_E_SYNTAX, "--host takes one address, a host ID or all");
        *host = value;
    }
    return *count ? BASE_OK : base_err_set(err, BASE_E_SYNTAX, "no command was given");
}

int admin_execute(struct node_session *session, const char **words, size_t word_count,
                  struct base_buf *json, struct base_err *err)
{
    struct node *node = node_session_node(session);
    const char *host = NULL;
    BASE_TRY(take_host(words, &word_count, &host, err));
    const char *name = words[0], *const *args = words + 1;
    if (!admin_has_command(name)) /* the node that runs the command checks its arguments */
        return admin_check_usage(name, 0, err);

    const struct admini_command *entry = admini_find_command(name);
    struct net_api_command command = {.name = name,
                                      .member = base_slice_str(host ? host : ""),
                                      .changes_state =
                                          admin_changes_state(name, args, word_count - 1)};
    if (command.changes_state)
        BASE_TRY(node_prepare_write(session, err));

    /* Any member can describe the ring. A client cannot, because it takes no part in gossip. */
    const bool is_local = entry->flags & NEEDS_STORE, is_for_all = host && !strcmp(host, "all"),
               describes_ring = entry->about.group == NODE_GROUP_RING && !is_local;
    if (!host && !node->coordinator_only)
        return admin_run(node, session, name, args, word_count - 1, json, err);
    if (!node->coordinator_only)
        return base_err_set(err, BASE_E_INVALID, "--host needs a connection to a cluster's URL");

    const bool has_choice = node->location->endpoint_count > 1;
    if (is_for_all ? entry->run == admini_decommission || entry->run == admini_removenode ||
                         entry->run == admini_assassinate
                   : !host && has_choice && is_local && (entry->flags & IRREVERSIBLE))
        return base_err_set(err, BASE_E_INVALID,
                            "%s cannot be undone; name its node with '--host=ADDRESS'", name);

    struct job job = {.session = session, .node = node};
    base_arena_init(&job.arena);
    int rc = net_api_join_arguments(args, word_count - 1, &job.arena, &command.arguments, err);
    if (rc == BASE_OK && (is_for_all || (has_choice && (host || describes_ring))))
        rc = find_relay(&job, err);
    if (rc == BASE_OK)
        rc = is_for_all ? run_on_all(&job, &command, json, err)
                        : send_command(&job, &command, json, err);

    explicit_bzero(job.token, sizeof job.token);
    base_arena_fini(&job.arena);
    return rc;
}
