/* HTTP client built on libcurl's multi interface. Each descriptor that libcurl needs watched is a
 * net_watch, and its timeout is a net_timer.
 *
 * Proxies and redirects are disabled, and only http and https are allowed. CURLOPT_NOSIGNAL is set
 * because the library may be embedded in a host process. */
#include "base/c_locale.h"
#include "base/redact/redact.h"
#include "net/fork.h"
#include "net/net.h"
#include "net/tls_client.h"
#include "net/transfer.h"

#include <stdio.h>

enum { CONNECTIONS_KEPT_MAX = 1024 }; /* idle connections */

struct net_http_client {
    struct net_loop *loop;
    CURLM *multi;
    struct net_timer timer;
    LIST_HEAD(, net_http_exchange) exchanges; /* in flight */
    struct neti_transfer *unwatched;          /* transfers whose socket the loop could not watch */
    bool has_new_transfer;                    /* since neti_client_run_transfers() */
};

/* The libcurl state of one call in flight. */
struct net_http_exchange {
    struct neti_transfer transfer;
    struct net_http_client *client;
    struct net_http_call *call;
    struct curl_slist *headers;
    char message[CURL_ERROR_SIZE]; /* libcurl's error buffer */
    bool too_large;                /* the response body exceeded its limit or could not be stored */
    LIST_ENTRY(net_http_exchange) link;
};

/* A socket that the loop watches for libcurl. */
struct socket_watch {
    struct net_watch watch;
    struct net_http_client *client;
};

static void complete_finished_transfers(struct net_http_client *client);

static void on_socket_ready(struct net_watch *watch, int events)
{
    struct socket_watch *w = BASE_CONTAINER(watch, struct socket_watch, watch);
    struct net_http_client *client = w->client;
    int running, mask = (events & NET_READABLE ? CURL_CSELECT_IN : 0) |
                        (events & NET_WRITABLE ? CURL_CSELECT_OUT : 0);
    BASE_USE_C_LOCALE();                                                /* for libcurl's messages */
    curl_multi_socket_action(client->multi, watch->fd, mask, &running); /* may free w */
    complete_finished_transfers(client);
}

/* Returns the link to `transfer` in client->unwatched, or the NULL link that ends that list. */
static struct neti_transfer **find_unwatched(struct net_http_client *client,
                                             const struct neti_transfer *transfer)
{
    struct neti_transfer **link = &client->unwatched;
    while (*link && *link != transfer)
        link = &(*link)->next_unwatched;
    return link;
}

/* Returns NULL for a handle of libcurl's own. */
static struct neti_transfer *get_transfer(CURL *easy)
{
    struct neti_transfer *transfer = NULL;
    curl_easy_getinfo(easy, CURLINFO_PRIVATE, (char **)&transfer);
    return transfer;
}

/* Makes complete_finished_transfers() fail the transfer of `easy`. libcurl need not report the
 * socket again, so the transfer would otherwise stall until its timeout. */
static void mark_unwatched(struct net_http_client *client, CURL *easy)
{
    struct neti_transfer *transfer = get_transfer(easy);
    if (!transfer || !transfer->active) /* libcurl is closing the connection */
        return;
    struct neti_transfer **link = find_unwatched(client, transfer);
    if (!*link) {
        transfer->next_unwatched = NULL;
        *link = transfer;
    }
}

/* libcurl's CURLMOPT_SOCKETFUNCTION. Starts, changes or stops watching a socket. It never returns
 * an error, because that would abort every transfer of the multi handle. */
static int on_socket(CURL *easy, curl_socket_t fd, int what, void *ctx, void *socket_ctx)
{
    struct net_http_client *client = ctx;
    struct socket_watch *w = socket_ctx;

    if (what == CURL_POLL_REMOVE) {
        if (w) {
            net_loop_unwatch(client->loop, &w->watch);
            curl_multi_assign(client->multi, fd, NULL);
            free(w);
        }
        return 0;
    }

    if (!w && (w = calloc(1, sizeof *w))) {
        w->client = client;
        w->watch.fd = fd;
        w->watch.ready = on_socket_ready;
        curl_multi_assign(client->multi, fd, w);
    }
    if (!w) {
        mark_unwatched(client, easy);
        return 0;
    }

    const int events =
        (what & CURL_POLL_IN ? NET_READABLE : 0) | (what & CURL_POLL_OUT ? NET_WRITABLE : 0);
    if (net_loop_watch(client->loop, &w->watch, events, NULL) != BASE_OK)
        mark_unwatched(client, easy);
    return 0;
}

static void on_timer(struct net_timer *timer)
{
    struct net_http_client *client = BASE_CONTAINER(timer, struct net_http_client, timer);
    int running;
    BASE_USE_C_LOCALE();
    curl_multi_socket_action(client->multi, CURL_SOCKET_TIMEOUT, 0, &running);
    complete_finished_transfers(client);
}

/* libcurl's CURLMOPT_TIMERFUNCTION. Arms or disarms the client's timer. */
static int on_set_timeout(CURLM *multi, long timeout_ms, void *ctx)
{
    (void)multi;
    struct net_http_client *client = ctx;
    if (timeout_ms < 0)
        net_loop_disarm(client->loop, &client->timer);
    else
        net_loop_arm(client->loop, &client->timer, (uint64_t)timeout_ms * 1000000u);
    return 0;
}

static size_t on_body(char *data, size_t one, size_t len, void *ctx)
{
    (void)one;
    struct net_http_exchange *x = ctx;
    if (x->call->response_body.len + len > x->call->body_size_max ||
        base_buf_put(&x->call->response_body, data, len) != BASE_OK) {
        x->too_large = true;
        return 0;
    }
    return len;
}

static curl_socket_t open_socket(void *ctx, curlsocktype purpose, struct curl_sockaddr *address)
{
    (void)ctx, (void)purpose;
    const int fd = net_socket(address->family, address->socktype);
    if (fd >= 0)
        net_socket_keep_alive(fd);
    return fd;
}

CURL *neti_transfer_new_handle(void)
{
    net_block_forks(); /* a child must not inherit libcurl's global lock while it is held */
    CURL *easy = curl_easy_init();
    net_unblock_forks();
    if (easy)
        curl_easy_setopt(easy, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    return easy;
}

static bool is_https(const char *url)
{
    return strncmp(url, "https:", 6) == 0;
}

/* libcurl calls this for each new connection, shortly before it reads the TLS files. */
static int check_tls_files(void *tls, curl_socket_t fd, curlsocktype purpose)
{
    (void)fd, (void)purpose;
    return net_tls_check_files(tls, NULL) == BASE_OK ? CURL_SOCKOPT_OK : CURL_SOCKOPT_ERROR;
}

bool neti_transfer_explain_tls_files(CURLcode code, const char *url,
                                     const struct net_tls_config *tls, struct base_err *err)
{
    return (code == CURLE_ABORTED_BY_CALLBACK || code == CURLE_COULDNT_CONNECT) && is_https(url) &&
           net_tls_check_files(tls, err) != BASE_OK;
}

int neti_transfer_configure_tls(CURL *easy, const char *url, const struct net_tls_config *tls)
{
    if (!is_https(url))
        return BASE_OK;

    curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, check_tls_files);
    curl_easy_setopt(easy, CURLOPT_SOCKOPTDATA, tls);

    CURLcode code = CURLE_OK;
    const char *ca = tls->ca ? tls->ca : net_tls_find_system_ca();
    /* Trust only this file. By default libcurl would also trust the system's CA directory and read
     * it for each connection. */
    if (ca) {
        code = curl_easy_setopt(easy, CURLOPT_CAINFO, ca);
        curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    }

    if (code == CURLE_OK && tls->certificate)
        code = curl_easy_setopt(easy, CURLOPT_SSLCERT, tls->certificate);
    if (code == CURLE_OK && tls->certificate)
        code = curl_easy_setopt(easy, CURLOPT_SSLKEY, tls->key ? tls->key : tls->certificate);

    long versions =
        tls->protocols == NET_TLS_1_3 ? CURL_SSLVERSION_TLSv1_3 : CURL_SSLVERSION_TLSv1_2;
    if (tls->protocols == NET_TLS_1_2)
        versions |= CURL_SSLVERSION_MAX_TLSv1_2;
    if (code == CURLE_OK)
        code = curl_easy_setopt(easy, CURLOPT_SSLVERSION, versions);

    return code == CURLE_OK ? BASE_OK : BASE_E_NOMEM;
}

/* Transfers, which underlie both HTTP calls and internode POSTs. */

static void complete_finished_transfers(struct net_http_client *client)
{
    CURLMsg *msg;
    int left;
    while ((msg = curl_multi_info_read(client->multi, &left))) {
        if (msg->msg != CURLMSG_DONE)
            continue;
        CURLcode code = msg->data.result;
        struct neti_transfer *transfer = get_transfer(msg->easy_handle);
        if (!transfer->keeps_connection)
            neti_transfer_cancel(client, transfer);
        transfer->done(transfer, code);
    }
    while (client->unwatched) {
        struct neti_transfer *transfer = client->unwatched;
        neti_transfer_cancel(client, transfer);
        transfer->done(transfer, CURLE_OUT_OF_MEMORY);
    }
}

int neti_transfer_start(struct net_http_client *client, struct neti_transfer *transfer)
{
    BASE_ASSERT(!transfer->active);
    BASE_ASSERT(transfer->done);
    curl_easy_setopt(transfer->easy, CURLOPT_PRIVATE, transfer);
    CURLMcode code = curl_multi_add_handle(client->multi, transfer->easy);
    if (code != CURLM_OK)
        return code == CURLM_OUT_OF_MEMORY ? BASE_E_NOMEM : BASE_E_INVALID;
    transfer->active = client->has_new_transfer = true;
    return BASE_OK;
}

void neti_transfer_cancel(struct net_http_client *client, struct neti_transfer *transfer)
{
    if (!transfer->active)
        return;
    transfer->active = false;
    struct neti_transfer **link = find_unwatched(client, transfer);
    if (*link)
        *link = transfer->next_unwatched;
    curl_multi_remove_handle(client->multi, transfer->easy);
}

void neti_client_run_transfers(struct net_http_client *client)
{
    if (!client->has_new_transfer)
        return;

    client->has_new_transfer = false;
    on_timer(&client->timer);
}

void neti_transfer_set_defaults(CURL *easy)
{
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(easy, CURLOPT_PROXY, "");
    curl_easy_setopt(easy, CURLOPT_FOLLOWLOCATION, 0L);
    curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);

    /* A transfer that ends during a name lookup would otherwise wait for libcurl's resolver thread.
     * That thread frees its own memory, and the library is never unloaded. */
    curl_easy_setopt(easy, CURLOPT_QUICK_EXIT, 1L);
    /* A proxy may forget an idle connection in spite of TCP's probes. */
    curl_easy_setopt(easy, CURLOPT_MAXAGE_CONN, (long)NET_KEEPALIVE_S);
}

/* HTTP calls. */

static void exchange_free(struct net_http_exchange *x)
{
    LIST_REMOVE(x, link);
    neti_transfer_cancel(x->client, &x->transfer);
    curl_easy_cleanup(x->transfer.easy);
    curl_slist_free_all(x->headers);
    x->call->exchange = NULL;
    free(x);
}

/* Sets `err` to "URL: why", without the credentials that the URL may contain. Returns `code`. */
static int fail_call(const struct net_http_call *call, int code, const char *why,
                     struct base_err *err)
{
    char url[BASE_ERR_TEXT_SIZE];
    return base_err_set(err, code, "%s: %s", base_redact_url(call->url, url, sizeof url), why);
}

/* Converts libcurl's result to an error code, and describes a failure in call->error. */
static int translate_result(struct net_http_exchange *x, CURLcode code)
{
    struct net_http_call *call = x->call;
    const char *why = x->message[0] ? x->message : curl_easy_strerror(code);

    if (x->too_large) {
        char text[64];
        snprintf(text, sizeof text, "the response is larger than %zu bytes", call->body_size_max);
        return fail_call(call, BASE_E_LIMIT, text, &call->error);
    }
    if (neti_transfer_explain_tls_files(code, call->url, &call->tls, &call->error))
        return BASE_E_CONFIG;

    switch (code) {
    case CURLE_OK:
        return BASE_OK;
    case CURLE_COULDNT_CONNECT:
    case CURLE_COULDNT_RESOLVE_HOST:
        return fail_call(call, BASE_E_UNAVAILABLE, why, &call->error);
    case CURLE_SSL_CACERT_BADFILE:
        return base_err_set(&call->error, BASE_E_UNAUTHORIZED, "cannot load the CA file %s",
                            call->tls.ca ? call->tls.ca : "of the system");
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CERTPROBLEM:
    case CURLE_SSL_CONNECT_ERROR:
        return fail_call(call, BASE_E_UNAUTHORIZED, why, &call->error);
    case CURLE_OPERATION_TIMEDOUT:
        return fail_call(call, BASE_E_TIMEOUT, why, &call->error);
    case CURLE_OUT_OF_MEMORY:
        return fail_call(call, BASE_E_NOMEM, why, &call->error);
    default:
        return fail_call(call, BASE_E_IO, why, &call->error);
    }
}

static void on_exchange_done(struct neti_transfer *transfer, CURLcode code)
{
    struct net_http_exchange *x = BASE_CONTAINER(transfer, struct net_http_exchange, transfer);
    struct net_http_call *call = x->call;
    long status = 0;
    curl_easy_getinfo(transfer->easy, CURLINFO_RESPONSE_CODE, &status);
    call->rc = translate_result(x, code);
    call->status = (unsigned)status;
    exchange_free(x);
    call->done(call);
}

static int set_options(struct net_http_exchange *x)
{
    const struct net_http_call *call = x->call;
    CURL *easy = x->transfer.easy;
    char line[NET_SECRET_LEN_MAX + 64];

    if (call->token) {
        snprintf(line, sizeof line, "Authorization: Bearer %s", call->token);
        x->headers = curl_slist_append(x->headers, line);
    }
    if (call->content_type) {
        snprintf(line, sizeof line, "Content-Type: %s", call->content_type);
        x->headers = curl_slist_append(x->headers, line);
    }
    if (call->header)
        x->headers = curl_slist_append(x->headers, call->header);

    /* An empty Expect header keeps libcurl from waiting for "100 Continue" before it sends the
     * body. */
    x->headers = curl_slist_append(x->headers, "Expect:");

    bool ok = x->headers && curl_easy_setopt(easy, CURLOPT_URL, call->url) == CURLE_OK;
    ok = ok && curl_easy_setopt(easy, CURLOPT_HTTPHEADER, x->headers) == CURLE_OK;
    ok = ok && neti_transfer_configure_tls(easy, call->url, &call->tls) == BASE_OK;

    neti_transfer_set_defaults(easy);
    curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)call->timeout_ms);
    curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, x->message);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, x);

    if (strcmp(call->method, "POST") == 0) {
        curl_easy_setopt(easy, CURLOPT_POST, 1L);
        curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)call->body.len);
        curl_easy_setopt(easy, CURLOPT_POSTFIELDS,
                         call->body.len ? (const char *)call->body.data : "");
    } else {
        ok = ok && curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, call->method) == CURLE_OK;
    }

    return ok ? BASE_OK : BASE_E_NOMEM;
}

int net_http_client_start(struct net_http_client *client, struct net_http_call *call,
                          struct base_err *err)
{
    BASE_ASSERT(call->done);
    BASE_ASSERT(!call->exchange);

    struct net_http_exchange *x = calloc(1, sizeof *x);
    if (!x || !(x->transfer.easy = neti_transfer_new_handle())) {
        free(x);
        return fail_call(call, BASE_E_NOMEM, "out of memory", err);
    }

    x->transfer.done = on_exchange_done;
    x->client = client;
    x->call = call;
    call->rc = 0;
    call->status = 0;
    call->exchange = x;
    base_buf_reset(&call->response_body);
    LIST_INSERT_HEAD(&client->exchanges, x, link);

    if (set_options(x) != BASE_OK || neti_transfer_start(client, &x->transfer) != BASE_OK) {
        exchange_free(x);
        return fail_call(call, BASE_E_INVALID, "libcurl rejected the request", err);
    }
    return BASE_OK;
}

/* Client. */

int net_http_client_new(struct net_loop *loop, struct net_http_client **out, struct base_err *err)
{
    *out = NULL;
    struct net_http_client *client = calloc(1, sizeof *client);
    if (client)
        client->multi = curl_multi_init();
    if (!client || !client->multi) {
        free(client);
        return base_err_no_memory(err, "HTTP client");
    }

    client->loop = loop;
    client->timer.fired = on_timer;

    curl_multi_setopt(client->multi, CURLMOPT_SOCKETFUNCTION, on_socket);
    curl_multi_setopt(client->multi, CURLMOPT_SOCKETDATA, client);
    curl_multi_setopt(client->multi, CURLMOPT_TIMERFUNCTION, on_set_timeout);
    curl_multi_setopt(client->multi, CURLMOPT_TIMERDATA, client);
    curl_multi_setopt(client->multi, CURLMOPT_MAXCONNECTS, (long)CONNECTIONS_KEPT_MAX);

    *out = client;
    return BASE_OK;
}

void net_http_client_cancel(struct net_http_call *call)
{
    exchange_free(call->exchange);
}

void net_http_client_free(struct net_http_client *client)
{
    if (!client)
        return;
    while (!LIST_EMPTY(&client->exchanges))
        exchange_free(LIST_FIRST(&client->exchanges));
    curl_multi_cleanup(client->multi);
    net_loop_disarm(client->loop, &client->timer);
    free(client);
}
