/* Server-side TLS: loads a listener's certificate, key and CA, reloads them when the files change,
 * and verifies client certificates.
 *
 * Invariants:
 * 1. A connection keeps the certificates that were loaded when it was accepted. The next connection
 *    sees the current files.
 * 2. Inconsistent files, such as a new certificate whose key has not been written yet, have no
 *    effect. The last good set stays in use, and the next connection or net_tls_refresh() tries
 *    again.
 * 3. A client certificate is trusted only if the CA loaded for that connection verifies it. */
#include "net/net_private.h"

#include <errno.h>
#include <fcntl.h>
#include <gnutls/abstract.h>
#include <gnutls/x509.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/c_locale.h"

enum { CHAIN_LEN_MAX = 8, FILE_COUNT = 3, KEY_ID_LEN_MAX = 64, FILE_SIZE_MAX = 16 << 20 };

/* A reference-counted snapshot of the TLS files. */
struct certificates {
    unsigned refs;
    gnutls_pcert_st chain[CHAIN_LEN_MAX];
    unsigned chain_len;
    gnutls_privkey_t key;
    gnutls_x509_trust_list_t ca; /* NULL if no CA is configured */
    struct net_tls_validity validity[NET_TLS_FILE_COUNT];
    bool is_untrusted; /* as in struct net_tls_status */
};

struct net_tls {
    char *files[FILE_COUNT]; /* paths of the certificate, the key and the CA (which may be NULL) */
    struct net_file_stamp stamps[FILE_COUNT]; /* metadata of `files` when `current` was loaded */
    struct certificates *current;
    struct base_err reload_error; /* why the changed files could not be loaded */
};

/* The TLS state of one connection. */
struct neti_tls_connection {
    struct certificates *certificates;
    bool verified, certified; /* the client's certificate has been verified, and the result */
};

/* Loading the files. */

static void certificates_release(struct certificates *c)
{
    if (!c || --c->refs > 0)
        return;
    for (unsigned i = 0; i < c->chain_len; i++)
        gnutls_pcert_deinit(&c->chain[i]);
    if (c->key)
        gnutls_privkey_deinit(c->key);
    if (c->ca)
        gnutls_x509_trust_list_deinit(c->ca, 1);
    free(c);
}

int net_open_credential_file(const char *path, FILE **out, struct base_err *err)
{
    struct stat st;
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    const bool is_open = fd >= 0 && fstat(fd, &st) == 0;
    const bool is_special = is_open && !S_ISREG(st.st_mode);
    *out = is_open && !is_special ? fdopen(fd, "r") : NULL;
    if (*out)
        return BASE_OK;
    const int rc = base_err_set(err, BASE_E_CONFIG, "read %s: %s", path,
                                is_special ? "not a regular file" : base_strerror(errno));
    if (fd >= 0)
        close(fd);
    return rc;
}

/* Reads a whole file. After success the caller frees out->data with gnutls_free. */
static int read_whole_file(const char *path, gnutls_datum_t *out, struct base_err *err)
{
    FILE *file;
    struct stat st;
    ssize_t len = 0;

    *out = (gnutls_datum_t){0};
    BASE_TRY(net_open_credential_file(path, &file, err));

    int rc = BASE_OK;
    if (fstat(fileno(file), &st) != 0 || st.st_size > FILE_SIZE_MAX)
        rc = base_err_set(err, BASE_E_CONFIG, "read %s: the file must not be larger than %d bytes",
                          path, FILE_SIZE_MAX);
    else if (!(out->data = gnutls_malloc((size_t)st.st_size + 1)))
        rc = base_err_no_memory(err, "TLS");
    else if ((len = read(fileno(file), out->data, (size_t)st.st_size)) < 0)
        rc = base_err_set(err, BASE_E_CONFIG, "read %s: %s", path, base_strerror(errno));
    fclose(file);

    if (rc != BASE_OK) {
        gnutls_free(out->data);
        return rc;
    }

    out->data[len] = 0;
    out->size = (unsigned)len;
    return BASE_OK;
}

static struct net_tls_validity get_validity(gnutls_x509_crt_t certificate, const char *path)
{
    struct net_tls_validity validity = {
        .path = path,
        .not_before_s = gnutls_x509_crt_get_activation_time(certificate),
        .not_after_s = gnutls_x509_crt_get_expiration_time(certificate),
    };
    size_t size = sizeof validity.name;
    if (gnutls_x509_crt_get_dn_by_oid(certificate, GNUTLS_OID_X520_COMMON_NAME, 0, 0, validity.name,
                                      &size) != 0)
        validity.name[0] = 0;
    return validity;
}

/* Narrows `period` to the time in which `other` is valid too. An empty `period` becomes `other`. */
static void intersect_validity(struct net_tls_validity *period, struct net_tls_validity other)
{
    if (period->path && period->not_before_s > other.not_before_s)
        other.not_before_s = period->not_before_s;
    if (!period->path || other.not_after_s < period->not_after_s)
        *period = other;
    period->not_before_s = other.not_before_s;
}

/* Widens `period` to include `other`. An empty `period` becomes `other`. */
static void extend_validity(struct net_tls_validity *period, struct net_tls_validity other)
{
    if (period->path && period->not_before_s < other.not_before_s)
        other.not_before_s = period->not_before_s;
    if (!period->path || other.not_after_s > period->not_after_s)
        *period = other;
    period->not_before_s = other.not_before_s;
}

/* Computes the validity of the CA file as NET_TLS_CA defines it. Returns a GnuTLS error code. */
static int compute_ca_validity(gnutls_x509_trust_list_t ca, const char *path,
                               const gnutls_x509_crt_t *chain, unsigned chain_len,
                               struct net_tls_validity *out)
{
    struct net_tls_validity issuers = {0}, all = {0};
    gnutls_x509_trust_list_iter_t iterator = NULL;
    gnutls_x509_crt_t authority;
    int code;
    while ((code = gnutls_x509_trust_list_iter_get_ca(ca, &iterator, &authority)) == 0) {
        const struct net_tls_validity validity = get_validity(authority, path);
        extend_validity(&all, validity);
        for (unsigned i = 0; i < chain_len; i++)
            if (gnutls_x509_crt_check_issuer(chain[i], authority))
                extend_validity(&issuers, validity);
        gnutls_x509_crt_deinit(authority);
    }
    gnutls_x509_trust_list_iter_deinit(iterator);
    *out = issuers.path ? issuers : all;
    return code == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE ? 0 : code;
}

/* Returns true if `ca` verifies `chain`. `flags` is a mask of enum
 * gnutls_certificate_verify_flags. */
static bool is_trusted(gnutls_x509_trust_list_t ca, gnutls_x509_crt_t *chain, unsigned len,
                       unsigned flags)
{
    unsigned status = GNUTLS_CERT_INVALID;
    return gnutls_x509_trust_list_verify_crt2(ca, chain, len, NULL, 0, flags, &status, NULL) == 0 &&
           status == 0;
}

/* Fills c->validity and c->is_untrusted from the certificates that have been read. */
static int compute_validity(struct certificates *c, const char *chain_path, const char *ca_path,
                            struct base_err *err)
{
    gnutls_x509_crt_t chain[CHAIN_LEN_MAX];
    unsigned len = 0;
    int code = 0;

    while (len < c->chain_len &&
           (code = gnutls_pcert_export_x509(&c->chain[len], &chain[len])) == 0)
        intersect_validity(&c->validity[NET_TLS_CERTIFICATE],
                           get_validity(chain[len++], chain_path));

    if (code == 0 && c->ca)
        code = compute_ca_validity(c->ca, ca_path, chain, len, &c->validity[NET_TLS_CA]);
    c->is_untrusted =
        code == 0 && c->ca &&
        !is_trusted(c->ca, chain, len,
                    GNUTLS_VERIFY_DISABLE_TIME_CHECKS | GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS);

    while (len > 0)
        gnutls_x509_crt_deinit(chain[--len]);
    return code == 0 ? BASE_OK
                     : base_err_set(err, BASE_E_CONFIG, "read the validity period of %s: %s",
                                    chain_path, neti_tls_describe_error(code));
}

static int read_chain(struct certificates *c, const char *path, struct base_err *err)
{
    gnutls_datum_t pem;
    unsigned count = CHAIN_LEN_MAX;
    BASE_TRY(read_whole_file(path, &pem, err));
    int code = gnutls_pcert_list_import_x509_raw(c->chain, &count, &pem, GNUTLS_X509_FMT_PEM, 0);
    gnutls_free(pem.data);
    if (code != 0)
        return base_err_set(err, BASE_E_CONFIG, "%s: no PEM certificates found: %s", path,
                            neti_tls_describe_error(code));
    c->chain_len = count;
    return BASE_OK;
}

/* Loads the private key and checks that it matches the chain's first certificate. */
static int read_key(struct certificates *c, const char *path, const char *chain_path,
                    struct base_err *err)
{
    gnutls_datum_t pem;
    uint8_t ids[2][KEY_ID_LEN_MAX] = {{0}};
    size_t lens[2] = {KEY_ID_LEN_MAX, KEY_ID_LEN_MAX};

    BASE_TRY(read_whole_file(path, &pem, err));
    int code = gnutls_privkey_init(&c->key);
    if (code == 0)
        code = gnutls_privkey_import_x509_raw(c->key, &pem, GNUTLS_X509_FMT_PEM, NULL, 0);
    gnutls_memset(pem.data, 0, pem.size);
    gnutls_free(pem.data);
    if (code != 0)
        return base_err_set(err, BASE_E_CONFIG, "%s: no PEM private key found: %s", path,
                            neti_tls_describe_error(code));

    /* The key matches the certificate if their public keys have the same id. */
    gnutls_pubkey_t public_key;
    if (gnutls_pubkey_init(&public_key) != 0)
        return base_err_set(err, BASE_E_NOMEM, "%s: out of memory", path);
    code = gnutls_pubkey_import_privkey(public_key, c->key, 0, 0);
    if (code == 0)
        code = gnutls_pubkey_get_key_id(public_key, GNUTLS_KEYID_USE_SHA256, ids[0], &lens[0]);
    if (code == 0)
        code =
            gnutls_pubkey_get_key_id(c->chain[0].pubkey, GNUTLS_KEYID_USE_SHA256, ids[1], &lens[1]);
    gnutls_pubkey_deinit(public_key);
    if (code != 0)
        return base_err_set(err, BASE_E_CONFIG, "%s: %s", path, neti_tls_describe_error(code));

    if (lens[0] != lens[1] || memcmp(ids[0], ids[1], lens[0]) != 0)
        return base_err_set(err, BASE_E_CONFIG,
                            "private key %s does not match the certificate in %s", path,
                            chain_path);
    return BASE_OK;
}

static int read_ca(struct certificates *c, const char *path, struct base_err *err)
{
    gnutls_datum_t pem;
    BASE_TRY(read_whole_file(path, &pem, err));
    int code = gnutls_x509_trust_list_init(&c->ca, 0);
    if (code == 0)
        code = gnutls_x509_trust_list_add_trust_mem(c->ca, &pem, NULL, GNUTLS_X509_FMT_PEM, 0, 0);
    gnutls_free(pem.data);
    if (code <= 0)
        return base_err_set(err, BASE_E_CONFIG, "%s: no PEM certificates found%s%s", path,
                            code ? ": " : "", code ? neti_tls_describe_error(code) : "");
    return BASE_OK;
}

static int read_files(const struct net_tls *tls, struct certificates **out, struct base_err *err)
{
    struct certificates *c = calloc(1, sizeof *c);
    *out = NULL;
    if (!c)
        return base_err_no_memory(err, "TLS");
    c->refs = 1;

    const char *chain_path = tls->files[0], *key_path = tls->files[1], *ca_path = tls->files[2];
    int rc = read_chain(c, chain_path, err);
    if (rc == BASE_OK)
        rc = read_key(c, key_path, chain_path, err);
    if (rc == BASE_OK && ca_path)
        rc = read_ca(c, ca_path, err);
    if (rc == BASE_OK)
        rc = compute_validity(c, chain_path, ca_path, err);

    if (rc != BASE_OK)
        certificates_release(c);
    else
        *out = c;
    return rc;
}

/* Stores the files' current metadata in `stamps`. Returns true if it differs from tls->stamps. */
static bool read_file_stamps(const struct net_tls *tls, struct net_file_stamp stamps[FILE_COUNT])
{
    bool changed = false;
    for (int i = 0; i < FILE_COUNT; i++) {
        stamps[i] = net_file_stamp_read(tls->files[i]);
        changed |= !net_file_stamp_equal(&stamps[i], &tls->stamps[i]);
    }
    return changed;
}

static void reload_if_changed(struct net_tls *tls)
{
    struct net_file_stamp stamps[FILE_COUNT];
    struct certificates *fresh;
    base_err_clear(&tls->reload_error);
    if (!read_file_stamps(tls, stamps) || read_files(tls, &fresh, &tls->reload_error) != BASE_OK)
        return;
    memcpy(tls->stamps, stamps, sizeof stamps);
    certificates_release(tls->current);
    tls->current = fresh;
}

void net_tls_refresh(struct net_tls *tls, struct net_tls_status *out)
{
    reload_if_changed(tls);
    memcpy(out->files, tls->current->validity, sizeof out->files);
    out->is_untrusted = tls->current->is_untrusted;
    out->reload_error = tls->reload_error;
}

/* Opening and closing. */

const char *neti_tls_priorities(const struct net_tls_config *config)
{
    return config->protocols == NET_TLS_1_2   ? "NORMAL:-VERS-ALL:+VERS-TLS1.2"
           : config->protocols == NET_TLS_1_3 ? "NORMAL:-VERS-ALL:+VERS-TLS1.3"
                                              : "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2";
}

int neti_tls_open(const struct net_tls_config *config, struct net_tls **out, struct base_err *err)
{
    const char *const files[FILE_COUNT] = {
        config->certificate, config->key ? config->key : config->certificate, config->ca};
    int rc = BASE_OK;

    *out = NULL;
    if (config->require_client_auth && !config->ca)
        return base_err_set(
            err, BASE_E_CONFIG,
            "require_client_auth requires a CA file to verify the peers' certificates");

    struct net_tls *tls = calloc(1, sizeof *tls);
    if (!tls)
        return base_err_no_memory(err, "TLS");
    for (int i = 0; i < FILE_COUNT; i++)
        if (files[i] && !(tls->files[i] = strdup(files[i])))
            rc = base_err_no_memory(err, "TLS");

    if (rc == BASE_OK) {
        /* Stamp the files before reading them, so that the next connection detects a change in
         * between. */
        read_file_stamps(tls, tls->stamps);
        rc = read_files(tls, &tls->current, err);
    }

    if (rc != BASE_OK) {
        neti_tls_close(tls);
        return rc;
    }
    *out = tls;
    return BASE_OK;
}

void neti_tls_close(struct net_tls *tls)
{
    if (!tls)
        return;
    certificates_release(tls->current);
    for (int i = 0; i < FILE_COUNT; i++)
        free(tls->files[i]);
    free(tls);
}

/* Connections. */

struct neti_tls_connection *neti_tls_accept(struct net_tls *tls, gnutls_session_t session)
{
    struct neti_tls_connection *link = calloc(1, sizeof *link);
    if (!link)
        return NULL;
    reload_if_changed(tls);
    link->certificates = tls->current;
    link->certificates->refs++;
    if (link->certificates->ca)
        gnutls_certificate_server_set_request(session, GNUTLS_CERT_REQUEST);
    return link;
}

void neti_tls_connection_free(struct neti_tls_connection *link)
{
    if (!link)
        return;
    certificates_release(link->certificates);
    free(link);
}

void neti_tls_get_certificate(const struct neti_tls_connection *link, gnutls_pcert_st **chain,
                              unsigned *chain_len, gnutls_privkey_t *key)
{
    *chain = link->certificates->chain;
    *chain_len = link->certificates->chain_len;
    *key = link->certificates->key;
}

bool neti_tls_covers_host(const struct neti_tls_connection *link, const char *host)
{
    gnutls_x509_crt_t certificate;
    if (gnutls_pcert_export_x509(&link->certificates->chain[0], &certificate) != 0)
        return false;
    const bool covers = gnutls_x509_crt_check_hostname(certificate, host) != 0;
    gnutls_x509_crt_deinit(certificate);
    return covers;
}

/* Returns true if the connection's CA verifies the certificate chain that the client presented. */
static bool verify_client_certificate(struct neti_tls_connection *link, gnutls_session_t session)
{
    gnutls_x509_crt_t chain[CHAIN_LEN_MAX];
    unsigned len = 0, imported = 0;
    const gnutls_datum_t *presented = gnutls_certificate_get_peers(session, &len);
    if (!link->certificates->ca || !presented || len == 0 || len > CHAIN_LEN_MAX)
        return false;
    bool ok = true;
    for (; ok && imported < len; imported += ok)
        ok = gnutls_x509_crt_init(&chain[imported]) == 0;
    for (unsigned i = 0; ok && i < len; i++)
        ok = gnutls_x509_crt_import(chain[i], &presented[i], GNUTLS_X509_FMT_DER) == 0;
    ok = ok && is_trusted(link->certificates->ca, chain, len, 0);
    for (unsigned i = 0; i < imported; i++)
        gnutls_x509_crt_deinit(chain[i]);
    return ok;
}

bool neti_tls_is_client_trusted(struct neti_tls_connection *link, gnutls_session_t session)
{
    if (!link->verified) {
        link->certified = verify_client_certificate(link, session);
        link->verified = true;
    }
    return link->certified;
}

const char *neti_tls_describe_error(int code)
{
    BASE_USE_C_LOCALE();
    return gnutls_strerror(code);
}
