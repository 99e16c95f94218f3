/* Blocking requests to a node's HTTP API (http.h). */
#include "cli/core/http.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/json.h"
#include "base/scoped.h"
#include "cli/core/command.h"
#include "net/api_client.h"

enum { RESPONSE_SIZE_MAX = 64 << 20, LOGIN_TIMEOUT_MS = 30 * 1000, LOGOUT_TIMEOUT_MS = 2000 };

/* Requests. */

/* The line on which a terminal shows the time that a command has taken. */
struct progress {
    const char *name; /* the command; NULL shows nothing */
    uint64_t elapsed_ms;
    bool shown; /* the line must be erased */
};

/* Updates the line once a second. It never cancels the request. */
static bool show_progress(void *ctx)
{
    struct progress *progress = ctx;
    progress->elapsed_ms += NET_API_POLL_MS;
    if (progress->elapsed_ms % 1000 == 0 && progress->name && isatty(STDERR_FILENO)) {
        fprintf(stderr, "\r%s: %u s", progress->name, (unsigned)(progress->elapsed_ms / 1000));
        progress->shown = true;
    }
    return false;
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

int cli_explain_response(const struct net_http_call *call, struct base_err *err)
{
    const struct base_slice body = base_buf_view(&call->response_body);
    const bool is_usage = base_slice_equal(base_json_member(body, "usage"), BASE_SLICE_LIT("true"));
    const int rc = net_api_get_outcome(call, err);
    return base_err_set(err, is_usage ? BASE_E_SYNTAX : BASE_E_INVALID, "%s",
                        base_err_message(err, rc));
}

int cli_send_request(const struct cli_options *options, const struct cli_request *request,
                     struct base_buf *response, struct base_err *err)
{
    struct progress progress = {.name = request->name};
    struct net_http_call call = {
        .method = request->token || request->body.len ? "POST" : "GET",
        .url = request->url,
        .token = request->token,
        .tls = {.certificate = options->cert, .key = options->key, .ca = options->cacert},
        .body = request->body,
        .timeout_ms = request->timeout_ms,
        .body_size_max = RESPONSE_SIZE_MAX};
    base_buf_init(&call.response_body, RESPONSE_SIZE_MAX);

    int rc = net_api_fetch(&call, show_progress, &progress, err);
    if (progress.shown)
        fputs("\r\033[K", stderr);

    if (rc != BASE_OK)
        base_err_set(err, rc, "%s%s", base_err_message(err, rc), suggest_remedy(&call));
    else if (call.status != 200)
        rc = cli_explain_response(&call, err);
    *response = call.response_body;
    return rc;
}

/* Sessions. */

/* Writes the body of a login. The capacity is reserved first, so that no copy of the password
 * remains in freed memory. */
static int put_login(const struct cli_options *options, struct base_buf *body, struct base_err *err)
{
    char from_file[CLI_PASSWORD_SIZE];
    BASE_AUTO_WIPE(from_file);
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

    return base_err_explain(err, rc, "encode the role and its password");
}

int cli_log_in(const struct cli_options *options, const char *node_url,
               char token[NET_SECRET_LEN_MAX + 1], struct base_err *err)
{
    char url[512];
    BASE_AUTO_BUF(body, 8192);
    BASE_AUTO_BUF(response, 0);
    BASE_AUTO_BUF(text, NET_TOKEN_LEN + 8);

    snprintf(url, sizeof url, "%s/api/v1/login", node_url);

    int rc = put_login(options, &body, err);
    const struct cli_request request = {
        .url = url,
        .body = base_buf_view(&body),
        .timeout_ms = options->timeout_s && options->timeout_s < LOGIN_TIMEOUT_MS / 1000
                          ? 1000 * options->timeout_s
                          : LOGIN_TIMEOUT_MS};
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
