/* Client-side TLS over the caller's socket (tls_client.h). The server's certificate must be valid
 * for the requested host. */
#include "net/tls_client.h"
#include "net/net.h"
#include "net/net_private.h"
#include "net/tls.h"

#include <errno.h>
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

struct net_tls_client {
    gnutls_session_t session;
    gnutls_certificate_credentials_t credentials;
};

const char *net_tls_find_system_ca(void)
{
    static const char *const files[] = {
        "/etc/ssl/certs/ca-certificates.crt", /* Debian, Arch */
        "/etc/pki/tls/certs/ca-bundle.crt",   /* Red Hat */
        "/etc/ssl/ca-bundle.pem",             /* SUSE */
    };
    const char *given = getenv("SSL_CERT_FILE");
    if (given && *given)
        return given;
    for (size_t i = 0; i < BASE_COUNT(files); i++)
        if (access(files[i], R_OK) == 0)
            return files[i];
    return NULL;
}

int net_tls_check_files(const struct net_tls_config *config, struct base_err *err)
{
    const char *const paths[] = {config->ca, config->certificate, config->key};
    for (size_t i = 0; i < BASE_COUNT(paths); i++) {
        FILE *file;
        if (!paths[i])
            continue;
        BASE_TRY(net_open_credential_file(paths[i], &file, err));
        fclose(file);
    }
    return BASE_OK;
}

static int load_credentials(struct net_tls_client *c, const struct net_tls_config *config,
                            struct base_err *err)
{
    const char *ca = config->ca ? config->ca : net_tls_find_system_ca();
    int code = ca ? gnutls_certificate_set_x509_trust_file(c->credentials, ca, GNUTLS_X509_FMT_PEM)
                  : gnutls_certificate_set_x509_system_trust(c->credentials);
    if (code < 0 || (ca && code == 0))
        return base_err_set(err, BASE_E_CONFIG, "%s: no PEM certificates found%s%s",
                            ca ? ca : "system trust store", code ? ": " : "",
                            code ? neti_tls_describe_error(code) : "");
    if (!config->certificate)
        return BASE_OK;
    code = gnutls_certificate_set_x509_key_file(c->credentials, config->certificate,
                                                config->key ? config->key : config->certificate,
                                                GNUTLS_X509_FMT_PEM);
    return code >= 0 ? BASE_OK
                     : base_err_set(err, BASE_E_CONFIG, "%s: %s", config->certificate,
                                    neti_tls_describe_error(code));
}

int net_tls_client_open(int fd, const char *host, const struct net_tls_config *config,
                        struct net_tls_client **out, struct base_err *err)
{
    struct net_tls_client *c = calloc(1, sizeof *c);
    *out = NULL;
    if (!c || gnutls_certificate_allocate_credentials(&c->credentials) != 0) {
        free(c);
        return base_err_no_memory(err, "TLS");
    }

    int rc = net_tls_check_files(config, err);
    if (rc == BASE_OK)
        rc = load_credentials(c, config, err);
    if (rc == BASE_OK &&
        (gnutls_init(&c->session, GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL) != 0 ||
         gnutls_set_default_priority(c->session) != 0 ||
         gnutls_credentials_set(c->session, GNUTLS_CRD_CERTIFICATE, c->credentials) != 0))
        rc = base_err_no_memory(err, "TLS");
    if (rc != BASE_OK) {
        net_tls_client_close(c);
        return rc;
    }

    if (!net_address_is_numeric(host))
        gnutls_server_name_set(c->session, GNUTLS_NAME_DNS, host, strlen(host));
    /* GnuTLS keeps the pointer, so `host` must outlive the session. */
    gnutls_session_set_verify_cert(c->session, host, 0);
    gnutls_transport_set_int(c->session, fd);
    /* The caller enforces the timeout. */
    gnutls_handshake_set_timeout(c->session, GNUTLS_INDEFINITE_TIMEOUT);

    *out = c;
    return BASE_OK;
}

static ssize_t pull_nothing(gnutls_transport_ptr_t transport, void *out, size_t size)
{
    (void)transport, (void)out, (void)size;
    errno = EAGAIN;
    return -1;
}

bool net_tls_send_hello(int fd)
{
    gnutls_certificate_credentials_t credentials;
    gnutls_session_t session;
    bool is_sent = false;
    if (gnutls_certificate_allocate_credentials(&credentials) != 0)
        return false;

    if (gnutls_init(&session, GNUTLS_CLIENT | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL) == 0) {
        gnutls_transport_set_int(session, fd);
        gnutls_transport_set_pull_function(session, pull_nothing);
        gnutls_handshake_set_timeout(session, GNUTLS_INDEFINITE_TIMEOUT);
        is_sent = gnutls_set_default_priority(session) == 0 &&
                  gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, credentials) == 0 &&
                  gnutls_handshake(session) == GNUTLS_E_AGAIN;
        gnutls_deinit(session);
    }
    gnutls_certificate_free_credentials(credentials);
    return is_sent;
}

/* Returns true if the server aborted the session because our certificate was missing or
 * unacceptable. */
static bool is_certificate_rejected(const struct net_tls_client *c, ssize_t code)
{
    if (code != GNUTLS_E_FATAL_ALERT_RECEIVED)
        return false;
    switch (gnutls_alert_get(c->session)) {
    case GNUTLS_A_BAD_CERTIFICATE:
    case GNUTLS_A_UNSUPPORTED_CERTIFICATE:
    case GNUTLS_A_CERTIFICATE_REVOKED:
    case GNUTLS_A_CERTIFICATE_EXPIRED:
    case GNUTLS_A_CERTIFICATE_UNKNOWN:
    case GNUTLS_A_UNKNOWN_CA:
    case GNUTLS_A_ACCESS_DENIED:
    case GNUTLS_A_CERTIFICATE_REQUIRED:
        return true;
    default:
        return false;
    }
}

int net_tls_client_handshake(struct net_tls_client *c, struct base_err *err)
{
    int code = gnutls_handshake(c->session);
    while (code < 0 && code != GNUTLS_E_AGAIN && code != GNUTLS_E_INTERRUPTED &&
           !gnutls_error_is_fatal(code))
        code = gnutls_handshake(c->session); /* continue after a warning */

    if (code == GNUTLS_E_SUCCESS)
        return BASE_OK;
    if (code == GNUTLS_E_AGAIN || code == GNUTLS_E_INTERRUPTED)
        return BASE_E_BUSY;
    if (is_certificate_rejected(c, code))
        return base_err_set(err, BASE_E_UNAUTHORIZED,
                            "TLS: the server requires a trusted client certificate");
    if (code != GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR && code != GNUTLS_E_CERTIFICATE_ERROR)
        return base_err_set(err, BASE_E_IO, "TLS: %s", neti_tls_describe_error(code));

    gnutls_datum_t why = {0};
    if (gnutls_certificate_verification_status_print(
            gnutls_session_get_verify_cert_status(c->session), GNUTLS_CRT_X509, &why, 0) != 0)
        return base_err_set(err, BASE_E_CONFIG, "TLS: the certificate is not trusted");
    base_err_set(err, BASE_E_CONFIG, "TLS: %s", (const char *)why.data);
    gnutls_free(why.data);
    return BASE_E_CONFIG;
}

bool net_tls_client_wants_write(const struct net_tls_client *c)
{
    return gnutls_record_get_direction(c->session) == 1;
}

/* Converts a GnuTLS result to the return value and errno of recv() and send(). */
static ssize_t to_socket_result(const struct net_tls_client *c, ssize_t n)
{
    if (n >= 0)
        return n;
    if (n == GNUTLS_E_PREMATURE_TERMINATION)
        return 0;
    const bool is_socket_error = n == GNUTLS_E_PULL_ERROR || n == GNUTLS_E_PUSH_ERROR;
    errno = n == GNUTLS_E_AGAIN || n == GNUTLS_E_INTERRUPTED || !gnutls_error_is_fatal((int)n)
                ? EAGAIN
            : is_certificate_rejected(c, n) ? EACCES
            : is_socket_error               ? ECONNRESET
                                            : EPROTO;
    return -1;
}

ssize_t net_tls_client_read(struct net_tls_client *c, void *out, size_t size)
{
    return to_socket_result(c, gnutls_record_recv(c->session, out, size));
}

ssize_t net_tls_client_write(struct net_tls_client *c, const void *data, size_t size)
{
    return to_socket_result(c, gnutls_record_send(c->session, data, size));
}

void net_tls_client_close(struct net_tls_client *c)
{
    if (!c)
        return;
    if (c->session) {
        gnutls_bye(c->session, GNUTLS_SHUT_WR);
        gnutls_deinit(c->session);
    }
    if (c->credentials)
        gnutls_certificate_free_credentials(c->credentials);
    free(c);
}
