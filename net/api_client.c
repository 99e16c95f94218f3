/* The client's side of a node's HTTP API (api_client.h). */
#include "net/api_client.h"

#include <stdio.h>

#include "base/json.h"

/* Requests. */

uint32_t net_api_get_timeout_ms(bool changes_state)
{
    return changes_state ? INT32_MAX : 10 * 1000;
}

int net_api_join_arguments(const char *const *args, size_t arg_count, struct base_arena *arena,
                           struct base_slice *out, struct base_err *err)
{
    if (arg_count == 1 && !args[0][0])
        return base_err_set(err, BASE_E_SYNTAX, "the argument is empty");

    struct base_buf list;
    base_buf_init_in_arena(&list, arena, NET_API_ARGUMENTS_LEN_MAX);
    for (size_t i = 0; i < arg_count; i++) {
        base_buf_add_str(&list, i ? "," : "");
        for (const char *at = args[i]; *at; at++)
            base_buf_addf(&list, "%s%c", *at == ',' || *at == '\\' ? "\\" : "", *at);
    }
    *out = base_buf_view(&list);
    return base_err_explain(err, base_buf_end(&list), "the arguments are too long");
}

void net_api_format_origin(bool uses_tls, const char *host, uint16_t port,
                           char out[NET_API_ORIGIN_SIZE])
{
    snprintf(out, NET_API_ORIGIN_SIZE, strchr(host, ':') ? "http%s://[%s]:%u" : "http%s://%s:%u",
             uses_tls ? "s" : "", host, port);
}

/* Appends `prefix` and the percent-encoded value of a parameter. */
static void put_parameter(struct base_buf *url, const char *prefix, struct base_slice value)
{
    static const char unreserved[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-~,";
    base_buf_add_str(url, prefix);
    for (size_t i = 0; i < value.len; i++)
        base_buf_addf(url, value.data[i] && strchr(unreserved, value.data[i]) ? "%c" : "%%%02X",
                      value.data[i]);
}

int net_api_put_path(struct base_buf *url, const struct net_api_command *command,
                     struct base_err *err)
{
    base_buf_addf(url, "/api/v1/%s", command->name);
    const bool has_query = command->arguments.len || command->member.len || command->host_id.len;
    put_parameter(url, has_query ? "?args=" : "", command->arguments);
    put_parameter(url, command->member.len ? "&node=" : "", command->member);
    put_parameter(url, command->host_id.len ? "&host_id=" : "", command->host_id);
    base_buf_add_u8(url, 0);
    return base_err_explain(err, base_buf_end(url), "the arguments are too long");
}

/* Blocking calls. */

/* The state of net_api_fetch(). */
struct fetch {
    struct net_http_call call;
    struct net_loop *loop;
    struct net_timer poll;
    bool (*is_cancelled)(void *ctx);
    void *ctx;
};

static void on_fetched(struct net_http_call *call)
{
    net_loop_stop(BASE_CONTAINER(call, struct fetch, call)->loop);
}

static void on_poll(struct net_timer *timer)
{
    struct fetch *fetch = BASE_CONTAINER(timer, struct fetch, poll);
    if (fetch->is_cancelled(fetch->ctx))
        net_loop_stop(fetch->loop);
    else
        net_loop_arm(fetch->loop, timer, NET_API_POLL_MS * UINT64_C(1000000));
}

int net_api_fetch(struct net_http_call *call, bool (*is_cancelled)(void *ctx), void *ctx,
                  struct base_err *err)
{
    struct net_http_client *client = NULL;
    struct fetch fetch = {
        .call = *call, .poll.fired = on_poll, .is_cancelled = is_cancelled, .ctx = ctx};

    BASE_TRY(net_loop_new(&fetch.loop, err));
    fetch.call.done = on_fetched;
    if (is_cancelled)
        net_loop_arm(fetch.loop, &fetch.poll, NET_API_POLL_MS * UINT64_C(1000000));

    int rc = net_http_client_new(fetch.loop, &client, err);
    if (rc == BASE_OK)
        rc = net_http_client_start(client, &fetch.call, err);
    if (rc == BASE_OK)
        rc = net_loop_run(fetch.loop, err);
    if (rc == BASE_OK && fetch.call.exchange)
        rc = base_err_set(err, BASE_E_INTERRUPTED, "interrupted");
    if (rc == BASE_OK && fetch.call.rc != BASE_OK)
        rc = base_err_set(err, fetch.call.rc, "%s", fetch.call.error.text);

    call->rc = rc;
    call->status = fetch.call.status;
    call->response_body = fetch.call.response_body;

    net_loop_disarm(fetch.loop, &fetch.poll);
    net_http_client_free(client);
    net_loop_free(fetch.loop);
    return rc;
}

int net_http_fetch(struct net_http_call *call, struct base_err *err)
{
    return net_api_fetch(call, NULL, NULL, err);
}

/* Responses. */

int net_api_get_outcome(const struct net_http_call *call, struct base_err *err)
{
    const unsigned status = call->status;
    if (call->rc != BASE_OK) { /* the message begins with the URL, which is of no use here */
        const char *text = call->error.text;
        const size_t len = strlen(call->url);
        return base_err_set(err, call->rc, "%s",
                            strncmp(text, call->url, len) == 0 && text[len] ? text + len + 2
                                                                            : text);
    }
    if (status == 200)
        return BASE_OK;

    const int rc = status == 403   ? BASE_E_UNAUTHORIZED
                   : status == 404 ? BASE_E_NOTFOUND
                   : status == 409 ? BASE_E_BUSY
                   : status == 503 ? BASE_E_UNAVAILABLE
                   : status == 504 ? BASE_E_TIMEOUT
                                   : BASE_E_INVALID;

    BASE_AUTO_BUF(text, 2 * BASE_ERR_TEXT_SIZE);
    if (base_json_get_string(base_buf_view(&call->response_body), "error", &text) == BASE_OK)
        base_err_set(err, rc, "%.*s", BASE_SLICE_ARG(text));
    else
        base_err_set(err, rc, "%s: HTTP status %u", call->url, status);
    return rc;
}
