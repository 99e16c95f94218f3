/* Blocking requests to a node's HTTP API, with the TLS files of the command line. */
#ifndef CLI_CORE_HTTP_H
#define CLI_CORE_HTTP_H

#include "net/net.h"

struct cli_options;

#define CLI_START_HINT " (is the node running? To start one, run: ringlet node)"

/* A request is a POST if it has a token or a body, and otherwise a GET. */
struct cli_request {
    const char *url;
    const char *token; /* the bearer token, or NULL */
    struct base_slice body;
    uint32_t timeout_ms;
    const char *name; /* if not NULL, a terminal shows it with the elapsed time */
};
/* Sends the request and waits for the response. Initializes `response`, which the caller frees even
 * after a failure. Returns UNAVAILABLE if the node accepts no connection, SYNTAX if it reports a
 * usage error, and INVALID with its message for any other status but 200. */
BASE_MUST int cli_send_request(const struct cli_options *options, const struct cli_request *request,
                               struct base_buf *response, struct base_err *err);

/* Sets `err` to the message in {"error": "…"}, or to the HTTP status if there is none. Returns
 * SYNTAX for a usage error, and otherwise INVALID. */
int cli_explain_response(const struct net_http_call *call, struct base_err *err);

/* Logs in to the node at `node_url`, such as "http://HOST:PORT", as the role of --username. The
 * password comes from --password-file or else RINGLET_PASSWORD. Sets `token` to that of the new
 * session, which only this node accepts, or to "" on failure. */
BASE_MUST int cli_log_in(const struct cli_options *options, const char *node_url,
                         char token[NET_SECRET_LEN_MAX + 1], struct base_err *err);
/* Ends the session, so that it does not displace another one of the role. Failures are ignored. */
void cli_log_out(const struct cli_options *options, const char *node_url, const char *token);

#endif
