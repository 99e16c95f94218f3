/* Transfers on libcurl's multi interface, driven by the event loop. Shared by the general HTTP
 * client and the internode client. */
#ifndef NET_TRANSFER_H
#define NET_TRANSFER_H

#include <curl/curl.h>
#include <stdbool.h>

#include "base/assert.h"

struct net_http_client;
struct net_tls_config;

/* One HTTP request and response on a client's multi handle. The caller provides the storage and the
 * `easy` handle, sets all options except CURLOPT_PRIVATE, and may reuse both for later
 * transfers. */
struct neti_transfer {
    CURL *easy;
    /* Called when the transfer is no longer active. May restart it. */
    void (*done)(struct neti_transfer *transfer, CURLcode code);
    bool active;
    /* The transfer only connects. It stays active after `done`, and so keeps its connection. */
    bool keeps_connection;
    struct neti_transfer *next_unwatched; /* private to the client */
};

/* Returns a new easy handle whose sockets are closed on fork (net/fork.h), or NULL if memory is
 * exhausted. */
CURL *neti_transfer_new_handle(void);
/* Starts an inactive transfer. Returns NOMEM or INVALID on failure. */
BASE_MUST int neti_transfer_start(struct net_http_client *client, struct neti_transfer *transfer);
/* Cancels the transfer, if it is active, without calling `done`. */
void neti_transfer_cancel(struct net_http_client *client, struct neti_transfer *transfer);
/* Makes libcurl begin the started transfers now instead of in the next loop iteration. Must not be
 * called from a transfer's callbacks. */
void neti_client_run_transfers(struct net_http_client *client);
/* Sets the options common to all easy handles: no signals, proxies or redirects, and only http and
 * https. */
void neti_transfer_set_defaults(CURL *easy);
/* Configures certificates if `url` is https. `tls` and its strings must outlive the transfers. A
 * new connection fails if net_tls_check_files() does. */
BASE_MUST int neti_transfer_configure_tls(CURL *easy, const char *url,
                                          const struct net_tls_config *tls);
/* Returns true, and sets `err` to the cause, if an unusable TLS file explains `code`. */
bool neti_transfer_explain_tls_files(CURLcode code, const char *url,
                                     const struct net_tls_config *tls, struct base_err *err);

#endif
