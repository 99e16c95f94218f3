/* Raw-socket peers for tests: a client that sends arbitrary bytes, and a server whose responses the
 * test controls. Both use the tests' event loop (tests/unit/net/internode/peers.h). */
#ifndef TESTS_NET_RAW_H
#define TESTS_NET_RAW_H

#include "net/internode/internode_private.h"
#include "tests/unit/net/internode/peers.h"

/* Client. */

int raw_connect(uint16_t port);
void raw_send(int fd, const void *bytes, size_t len);
/* POSTs `body` to `path` on a new connection, and runs the loop until the server closes it. Returns
 * the HTTP status, or 0 if there was no response. Stores the response body in `response_body`
 * unless that is NULL. */
unsigned raw_post(uint16_t port, const char *path, struct base_slice body,
                  struct base_buf *response_body);
/* Formats the request line and headers that raw_post() sends. */
void raw_head(char *out, size_t size, uint16_t port, const char *path, size_t body_len);
/* Reads from `fd` while running the loop, until `wanted` bytes have arrived, the peer closes the
 * connection or `ms` milliseconds have passed. Returns the number of bytes read, at most `size`. */
size_t raw_read(int fd, uint8_t *out, size_t wanted, size_t size, unsigned ms);

/* Performs the hello handshake with `node` and stores the client's session in `session`. */
void raw_hello(struct peer_node *node, struct net_internode_config *client,
               struct neti_session **session);
/* Builds a signed POST body of `count` frames with consecutive ids from `id`, each with
 * `timeout_ms`. */
void raw_body(struct base_buf *body, const struct net_internode_config *client,
              struct neti_session *session, int lane, uint64_t sequence, uint64_t id, size_t count,
              uint32_t timeout_ms);

/* Server. */

struct raw_conn;
struct raw_server {
    struct net_watch watch;
    uint16_t port;
    char address[80];
    struct raw_conn *conns;
    struct net_internode_config config; /* the server's credentials and host id */
    struct neti_sessions sessions;
    bool honest_hello; /* handle hellos correctly instead of calling `response_body` */
    uint64_t hellos, posts;
    /* Called for each complete request. Writes the response, if any, to `conn`. */
    void (*response_body)(struct raw_server *server, struct raw_conn *conn, bool hello,
                          struct base_slice body);
};
void raw_server_open(struct raw_server *server, const struct net_internode_config *config);
void raw_server_close(struct raw_server *server);
void raw_conn_send(struct raw_conn *conn, const void *bytes, size_t len);
/* Sends an HTTP response with a Content-Length header. */
void raw_conn_answer(struct raw_conn *conn, unsigned status, struct base_slice body);
void raw_conn_close(struct raw_conn *conn);

#endif
