/* Blocking requests to a node's HTTP API (http.h). */
#include "cli/core/http.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/json.h"
#include "cli/core/command.h"

enum { RESPONSE_SIZE_MAX = 64 << 20, LOGIN_TIMEOUT_MS = 30 * 1000, LOGOUT_TIMEOUT_MS = 2000 };

/* Requests. */

/* An HTTP request on its own event loop. The elapsed time is shown if stderr is a terminal. */
struct call {
    struct net_http_call http;
    struct net_loop *loop;
    struct net_timer tick;
    const char *name; /* the command, for the progress line; may be NULL */
    unsigned seconds;
    bool shown; /* a progress line is on the terminal and must be erased */
};

static void on_done(struct net_http_call *http)
{
    net_loop_stop(BASE_CONTAINER(http, struct call, http)->loop);
}

static void on_tick(struct net_timer *timer)
{
    struct call *call = BASE_CONTAINER(timer, struct call, tick);
    call->seconds++;
    if (call->name && isatty(STDERR_FILENO)) {
        fprintf(stderr, "\r%s: %u s", call->name, call->seconds);
        call->shown = true;
    }
    net_loop_arm(call->loop, &call->tick, 1000000000u);
}

/* Returns a hint to append to the error of a failed call, or an empty string. */
static const char *suggest_remedy(const struct net_http_call *http)
{
    const bool is_tls = strncmp(http->url, "https:", 6) == 0;
    if (http->rc == BASE_E_UNAVAILABLE)
        return CLI_START_HINT;
    if (http->rc == BASE_E_UNAUTHORIZED && !http->tls.ca)
        return " (if the cluster has its own CA, use --cacert FILE)";
    if (http->rc != BASE_E_IO && http->rc != BASE_E_CLOSED)
        return "";
    return is_tls ? " (is this the node's HTTP port? The default is 7000)"
                  : " (is this the node's HTTP port? If the node uses TLS, use --cacert FILE)";
}

/* Performs the request on a new event loop and waits for the response. */
static int call_node(struct call *call, struct base_err *err)
{
    struct net_http_client *client = NULL;
    BASE_TRY(net_loop_new(&call->loop, err));

    int rc = net_http_client_new(call->loop, &client, err);
    if (rc == BASE_OK)
        rc = net_http_client_start(client, &call->http, err);
    if (rc == BASE_OK) {
        call->tick.fired = on_tick;
        net_loop_arm(call->loop, &call->tick, 1000000000u);
        rc = net_loop_run(call->loop, err);
        net_loop_disarm(call->loop, &call->tick);
    }

    if (call->shown)
        fputs("\r\033[K", stderr);
    if (rc == BASE_OK && call->http.rc != BASE_OK)
        rc = base_err_set(err, call->http.rc, "%s%s", call->http.error.text,
                          suggest_remedy(&call->http));

    net_http_client_free(client);
    net_loop_free(call->loop);
    return rc;
}

int cli_explain_response(const struct net_http_call *call, struct base_err *err)
{
    const struct base_slice body = base_buf_view(&call->response_body);
    const int rc = base_slice_equal(base_json_member(body, "usage"), BASE_SLICE_LIT("true"))
                       ? BASE_E_SYNTAX
                       : BASE_E_INVALID;
    struct base_buf text;
    base_buf_init(&text, BASE_ERR_TEXT_SIZE);
    if (base_json_get_string(body, "error", &text) == BASE_OK)
        base_err_set(err, rc, "%.*s", BASE_SLICE_ARG(base_buf_view(&text)));
    else
        base_err_set(err, rc, "%s: HTTP status %u", call->url, call->status);
    base_buf_fini(&text);
    return rc;
}

int cli_send_request(const struct cli_options *options, const struct cli_request *request,
                     struct base_buf *response, struct base_err *err)
{
    struct call call = {
        .name = request->name,
        .http = {.method = request->token || request->body.len ? "POST" : "GET",
                 .url = request->url,
                 .token = request->token,
                 .tls = {.certificate = options->cert, .key = options->key, .ca = options->cacert},
                 .body = request->body,
                 .timeout_ms = request->timeout_ms,
                 .body_size_max = RESPONSE_SIZE_MAX,
                 .done = on_done}};
    base_buf_init(&call.http.response_body, RESPONSE_SIZE_MAX);
    int rc = call_node(&call, err);
    if (rc == BASE_OK && call.http.status != 200)
        rc = cli_explain_response(&call.http, err);
    *response = call.http.response_body;
    return rc;
}

/* Sessions. */

/* Writes the body of a login. The capacity is reserved first, so that no copy of the password
 * remains in freed memory. */
static int put_login(const struct cli_options *options, struct base_buf *body, struct base_err *err)
{
    char from_file[CLI_PASSWORD_SIZE];
    const char *password = options->password_file ? from_file : getenv("RINGLET_PASSWORD");

    if (!password)
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "--username requires --password-file FILE or RINGLET_PASSWORD");
    if (options->password_file)
        BASE_TRY(cli_read_password_file(options->password_file, from_file, err));

    struct base_json_writer w;
    int rc = base_buf_reserve(body, body->len_max);
    if (rc == BASE_OK) {
        base_json_writer_init(&w, body);
        base_json_open_object(&w, NULL);
        base_json_str(&w, "user", options->username);
        base_json_str(&w, "password", password);
        base_json_close_object(&w);
        rc = base_json_finish(&w);
    }

    explicit_bzero(from_file, sizeof from_file);
    return base_err_explain(err, rc, "encode the role and its password");
}

int cli_log_in(const struct cli_options *options, const char *node_url,
               char token[NET_SECRET_LEN_MAX + 1], struct base_err *err)
{
    char url[512];
    struct base_buf body, response, text;

    snprintf(url, sizeof url, "%s/api/v1/login", node_url);
    base_buf_init(&body, 8192);
    base_buf_init(&response, 0);
    base_buf_init(&text, NET_TOKEN_LEN + 8);

    int rc = put_login(options, &body, err);
    const struct cli_request request = {
        .url = url, .body = base_buf_view(&body), .timeout_ms = LOGIN_TIMEOUT_MS};
    if (rc == BASE_OK)
        rc = cli_send_request(options, &request, &response, err);
    if (rc == BASE_OK &&
        (base_json_get_string(base_buf_view(&response), "token", &text) != BASE_OK || !text.len))
        rc = base_err_set(err, BASE_E_INVALID, "%s: the response has no session token", url);

    token[0] = 0;
    if (rc == BASE_OK)
        snprintf(token, NET_SECRET_LEN_MAX + 1, "%.*s", BASE_SLICE_ARG(text));

    if (body.len)
        explicit_bzero(body.data, body.len);
    base_buf_fini(&text);
    base_buf_fini(&response);
    base_buf_fini(&body);
    return rc == BASE_OK ? rc : base_err_wrap(err, rc, "log in as %s", options->username);
}

void cli_log_out(const struct cli_options *options, const char *node_url, const char *token)
{
    char url[512];
    struct base_buf response;
    snprintf(url, sizeof url, "%s/api/v1/logout", node_url);
    const struct cli_request request = {
        .url = url, .token = token, .timeout_ms = LOGOUT_TIMEOUT_MS};
    const int rc = cli_send_request(options, &request, &response, NULL);
    (void)rc; /* the node may have stopped, and an idle session expires anyway */
    base_buf_fini(&response);
}
