/* Client-side TLS (GnuTLS) over a socket that the caller owns. The native protocol client uses it;
 * the internode client uses libcurl's TLS instead. */
#ifndef NET_TLS_CLIENT_H
#define NET_TLS_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#include "base/assert.h"

struct base_err;
struct net_tls_config;

struct net_tls_client;

/* Returns the path of the system's CA bundle: $SSL_CERT_FILE, or the location that the distribution
 * uses. Returns NULL if none is found; the libraries then use their compiled-in default. */
const char *net_tls_find_system_ca(void);

/* Returns BASE_E_CONFIG unless each file that `config` names is a readable regular file. Call this
 * before a library opens those paths, because it would block on a FIFO. */
BASE_MUST int net_tls_check_files(const struct net_tls_config *config, struct base_err *err);

/* Sends the first message of a handshake on a connected, non-blocking socket, and reads nothing. A
 * server that is running answers it. The socket is then of no further use. Returns false if the
 * message could not be sent. */
bool net_tls_send_hello(int fd);

/* Creates a TLS session over the connected, non-blocking socket `fd`. The caller still owns the
 * socket; it and `host` must outlive the session. The server's certificate must be valid for `host`
 * and verified by config->ca, or by the system's CAs if that is NULL. Presents a client certificate
 * if `config` has one. Returns CONFIG for an unusable file, or NOMEM. */
BASE_MUST int net_tls_client_open(int fd, const char *host, const struct net_tls_config *config,
                                  struct net_tls_client **out, struct base_err *err);
/* Advances the handshake, which must complete before data is transferred. Never blocks. Returns OK
 * when done, BUSY if it must be called again once the socket is ready (net_tls_client_wants_write()
 * gives the direction), UNAUTHORIZED if the server rejects the client's certificate, CONFIG if the
 * server's certificate is not trusted, or IO. */
BASE_MUST int net_tls_client_handshake(struct net_tls_client *client, struct base_err *err);
bool net_tls_client_wants_write(const struct net_tls_client *client);
/* Read and write like recv() and send(). They return the number of bytes, 0 at end of stream, or -1
 * with errno set. EACCES means that the server requires a trusted client certificate, which TLS 1.3
 * reports only after the handshake. After a write fails with EAGAIN, the next write must start with
 * the same bytes. Decrypted data may be buffered, so read until EAGAIN before polling. */
ssize_t net_tls_client_read(struct net_tls_client *client, void *out, size_t size);
ssize_t net_tls_client_write(struct net_tls_client *client, const void *data, size_t size);
void net_tls_client_close(struct net_tls_client *client); /* accepts NULL */

#endif
