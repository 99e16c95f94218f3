/* Tests internode TLS. A node must not serve a peer with an untrusted certificate or send messages
 * to an untrusted server, and must load new certificates without a restart. */
#include <gnutls/gnutls.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/unit/net/certs.h"
#include "tests/unit/net/internode/peers.h"

#include "net/net.h"
#include "tests/lib/ck.h"

static struct peer_node a, b;
static char dir[] = "/tmp/ringlet-tls-XXXXXX";
static char paths[8][300];

static const char secret[] = "a secret of the cluster, 32 bytes";

static const char *file(int place, const char *name)
{
    snprintf(paths[place], sizeof paths[place], "%s/%s", dir, name);
    return paths[place];
}

static void start(void)
{
    ck_assert_ptr_nonnull(mkdtemp(dir));
    peers_start();
    certs_make(dir, "ca", NULL);
    certs_make(dir, "other-ca", NULL);
    certs_make(dir, "a", "ca");
    certs_make(dir, "b", "ca");
    peer_prepare(&a, 1, secret);
    peer_prepare(&b, 2, secret);
    a.config.tls = (struct net_tls_config){
        .certificate = file(0, "a.pem"), .key = file(1, "a.key"), .ca = file(2, "ca.pem")};
    b.http.tls = (struct net_tls_config){
        .certificate = file(3, "b.pem"), .key = file(4, "b.key"), .ca = file(2, "ca.pem")};
}

static void stop(void)
{
    char command[100];
    peer_close(&a);
    peer_close(&b);
    peers_stop();
    snprintf(command, sizeof command, "rm -rf %s", dir);
    ck_assert_int_eq(system(command), 0);
    memcpy(dir + strlen(dir) - 6, "XXXXXX", 6);
}

static void open_both(void)
{
    peer_open(&a);
    peer_open(&b);
}

static bool served(uint64_t id)
{
    uint64_t before = a.replies + a.undelivered, replies = a.replies;
    ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, 100, PEER_TIMEOUT_MS), BASE_OK);
    while (a.replies + a.undelivered == before)
        peers_run_for(20);
    return a.replies > replies;
}

TEST_GROUP(.setup = start, .teardown = stop, .timeout_s = 60);

TEST(mutual)
{
    b.http.tls.require_client_auth = true;
    open_both();
    ck_assert(served(1));
    for (uint64_t id = 2; id < 500; id++)
        ck_assert_int_eq(peer_send(&a, b.address, (int)(id % 3), 0, id, 5000, PEER_TIMEOUT_MS),
                         BASE_OK);
    ck_assert(peers_run_until(&a.replies, 499, PEER_TIMEOUT_MS));
    ck_assert_uint_eq(a.bad + b.bad + a.undelivered, 0);
}

TEST(duplex_exchange)
{
    struct net_internode_stats stats = {0};
    b.http.tls.require_client_auth = b.config.accepts_duplex = true;
    open_both();
    for (uint64_t id = 1; stats.duplex_posts_sent < 30; id++) {
        ck_assert_uint_lt(id, 5000);
        ck_assert_int_eq(peer_send(&a, b.address, 1, 0, id, id * 2003 % 60000, PEER_TIMEOUT_MS),
                         BASE_OK);
        ck_assert(peers_run_until(&a.replies, id, PEER_TIMEOUT_MS));
        net_internode_get_stats(a.internode, &stats);
    }
    ck_assert_uint_eq(a.bad + b.bad, 0);
}

TEST(a_certificate_is_enough)
{
    b.http.tls.require_client_auth = true;
    a.secret[0] = b.secret[0] = 0;
    b.config.secrets = NULL;
    open_both();
    ck_assert(served(1));
}

TEST(a_certificate_is_needed_where_there_is_no_secret)
{
    a.secret[0] = b.secret[0] = 0;
    b.config.secrets = NULL;
    certs_make(dir, "a", "other-ca"); /* not required by TLS, but checked by the hello */
    open_both();
    ck_assert(!served(1));
    ck_assert_uint_eq(b.requests, 0);
}

TEST(client_without_certificate_is_rejected)
{
    b.http.tls.require_client_auth = true;
    a.config.tls.certificate = a.config.tls.key = NULL;
    open_both();
    ck_assert(!served(1));
    ck_assert_ptr_nonnull(strstr(a.logged, "requires a client certificate from its CA"));
    ck_assert_uint_eq(b.requests, 0);
}

TEST(untrusted_client_is_rejected)
{
    b.http.tls.require_client_auth = true;
    certs_make(dir, "a", "other-ca");
    open_both();
    ck_assert(!served(1));
    ck_assert_uint_eq(b.requests, 0);
}

TEST(untrusted_server_is_rejected)
{
    certs_make(dir, "b", "other-ca");
    open_both();
    ck_assert(!served(1));
    ck_assert_uint_eq(b.requests, 0);
}

TEST(plain_and_tls_do_not_connect)
{
    a.config.tls = (struct net_tls_config){0};
    open_both();
    ck_assert(!served(1)); /* plain HTTP to a TLS port: only the hello was sent */
    peer_close(&a);
    peer_close(&b);
    a.config.tls = (struct net_tls_config){.ca = file(2, "ca.pem")};
    b.http.tls = (struct net_tls_config){0};
    open_both();
    ck_assert(!served(2));
    ck_assert_uint_eq(b.requests, 0);
}

TEST(reloaded_without_restart)
{
    b.http.tls.require_client_auth = true;
    open_both();
    ck_assert(served(1));
    /* The cluster moves to another CA. Node b serves a client of the new CA without a restart. */
    certs_make(dir, "a", "other-ca");
    certs_make(dir, "b", "other-ca");
    ck_assert_int_eq(rename(file(5, "other-ca.pem"), file(2, "ca.pem")), 0);
    peer_close(&a);
    peer_open(&a);
    ck_assert(served(2));
    /* If the key does not match the certificate yet, the last valid pair remains in use. */
    char command[700];
    snprintf(command, sizeof command, "cp %s/b.key %s/kept.key && cp %s/a.key %s/b.key", dir, dir,
             dir, dir);
    ck_assert_int_eq(system(command), 0);
    peer_close(&a);
    peer_open(&a);
    ck_assert(served(3));
    ck_assert_uint_eq(a.bad + b.bad, 0);
}

TEST(invalid_tls_files_are_rejected)
{
    struct base_err err = {0};
    struct net_http_server *server;
    struct net_http_server_config http = b.http;
    http.tls.certificate = file(5, "nothing.pem");
    ck_fails(net_http_server_open(peers_loop, &http, &server, &err), BASE_E_CONFIG, err);
    http.tls = b.http.tls;
    http.tls.key = file(6, "a.key");
    ck_fails(net_http_server_open(peers_loop, &http, &server, &err), BASE_E_CONFIG, err);
    ck_assert_ptr_nonnull(strstr(err.text, "does not match the certificate"));
    http.tls = b.http.tls;
    http.tls.ca = file(6, "a.key");
    ck_fails(net_http_server_open(peers_loop, &http, &server, &err), BASE_E_CONFIG, err);
    http.tls.ca = NULL;
    http.tls.require_client_auth = true;
    ck_fails(net_http_server_open(peers_loop, &http, &server, &err), BASE_E_CONFIG, err);
    ck_assert_ptr_null(server);
    open_both();
}

static struct net_http_call call;
static uint64_t called;

static void on_called(struct net_http_call *done)
{
    (void)done;
    called++;
}

static int fetch(struct net_http_client *client)
{
    struct base_err err = {0};
    char url[100];
    snprintf(url, sizeof url, "https://%s/none", b.address);
    call.method = "GET";
    call.url = url;
    call.timeout_ms = PEER_TIMEOUT_MS;
    call.body_size_max = 1000;
    call.done = on_called;
    base_buf_init(&call.response_body, 2000);
    called = 0;
    ck_ok(net_http_client_start(client, &call, &err), err);
    while (!called)
        peers_run_for(20);
    base_buf_fini(&call.response_body);
    return call.rc;
}

TEST(calls_by_https)
{
    struct net_http_client *client;
    struct base_err err = {0};
    open_both();
    ck_ok(net_http_client_new(peers_loop, &client, &err), err);
    call = (struct net_http_call){.tls = {.ca = file(2, "ca.pem")}};
    ck_assert_int_eq(fetch(client), BASE_OK);
    ck_assert_uint_eq(call.status, 404);
    net_http_client_free(client);
    ck_ok(net_http_client_new(peers_loop, &client, &err), err);
    call = (struct net_http_call){.tls = {.ca = file(5, "other-ca.pem")}};
    ck_assert_int_eq(fetch(client), BASE_E_UNAUTHORIZED);
    net_http_client_free(client);
}
