/* Bearer tokens and cluster secrets stored in private files. A client needs the token to change a
 * node's state over HTTP. It proves that the client can read the data directory, which a web page
 * cannot.
 *
 * Invariants:
 *  1. A token file is a regular file that belongs to this user and that no other user can read. Any
 *     other file is rejected.
 *  2. The second half of a node's token is a MAC of its first half under the cluster's secrets. The
 *     node thus notices a change of them, even while it was stopped (docs/design/access.md). */
#include "net/net.h"

#include <errno.h>
#include <fcntl.h>
#include <gnutls/crypto.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/base64.h"
#include "base/c_locale.h"
#include "base/scoped.h"

enum { PATH_LEN_MAX = 4096, RANDOM_LEN = NET_TOKEN_BYTES, MAC_AT = 22 };

static void encode_base64url(const uint8_t in[RANDOM_LEN], char out[NET_TOKEN_LEN + 1])
{
    char text[BASE_BASE64_SIZE(RANDOM_LEN)];
    BASE_AUTO_WIPE(text);
    memcpy(out, text, base_base64_print(base_slice(in, RANDOM_LEN), text) + 1);
}

/* Atomically replaces `path` with a file of mode 0600 that contains `text`. */
static int write_private_file(const char *path, const char *text, struct base_err *err)
{
    char temporary[PATH_LEN_MAX];
    snprintf(temporary, sizeof temporary, "%s.%ld", path, (long)getpid());
    (void)unlink(temporary); /* a leftover may be a link to another file, or a FIFO */
    int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    size_t len = strlen(text);
    if (fd < 0)
        return base_err_errno(err, "write", path);
    bool ok = fchmod(fd, 0600) == 0 && write(fd, text, len) == (ssize_t)len && fsync(fd) == 0;
    int saved = errno;
    close(fd);
    if (ok && rename(temporary, path) == 0)
        return BASE_OK;
    saved = ok ? errno : saved;
    unlink(temporary);
    errno = saved;
    return base_err_errno(err, "write", path);
}

/* Reads a small private file into `text` and terminates it with a NUL. */
static int read_private_file(const char *path, char *text, size_t size, struct base_err *err)
{
    struct stat st;
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);
    if (fd < 0)
        return base_err_errno(err, "read", path);

    ssize_t n = -1;
    int rc = BASE_OK;
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode) || (st.st_mode & 077) != 0 ||
        (st.st_uid != geteuid() && geteuid() != 0))
        rc = base_err_set(err, BASE_E_UNAUTHORIZED,
                          "%s must be a regular file that is owned by you and not accessible to "
                          "other users; run chmod 600 on it",
                          path);
    else if ((n = read(fd, text, size - 1)) < 0)
        rc = base_err_set(err, BASE_E_IO, "read %s: %s", path, base_strerror(errno));
    close(fd);

    if (rc != BASE_OK)
        n = 0;
    text[n] = 0;
    return rc;
}

int net_token_read(const char *path, char token[NET_TOKEN_LEN + 1], struct base_err *err)
{
    char text[256];
    token[0] = 0;
    BASE_TRY(read_private_file(path, text, sizeof text, err));
    text[strcspn(text, "\r\n")] = 0;
    if (strlen(text) != NET_TOKEN_LEN)
        return base_err_set(
            err, BASE_E_CORRUPT,
            "%s does not contain a valid token (%d characters); remove it and restart the node",
            path, NET_TOKEN_LEN);
    memcpy(token, text, NET_TOKEN_LEN + 1);
    return BASE_OK;
}

/* Validates one line of a secret file and adds it to `out`. */
static int add_secret(const char *path, const char *line, size_t len, struct net_secrets *out,
                      struct base_err *err)
{
    size_t at = 0;

    for (size_t i = 0; i < len; i++)
        if ((unsigned char)line[i] < 0x20)
            return base_err_set(err, BASE_E_CONFIG,
                                "%s: a secret must be text, but byte %zu is %#x", path, i,
                                (unsigned char)line[i]);
    if (len < NET_SECRET_LEN_MIN || len > NET_SECRET_LEN_MAX)
        return base_err_set(err, BASE_E_CONFIG,
                            "%s: a secret must be %d to %d bytes long (generate one with: head -c "
                            "32 /dev/urandom | base64)",
                            path, NET_SECRET_LEN_MIN, NET_SECRET_LEN_MAX);

    while (at < NET_SECRETS && out->len[at])
        at++;
    if (at == NET_SECRETS)
        return base_err_set(err, BASE_E_CONFIG, "%s: too many secrets (limit %d)", path,
                            NET_SECRETS);

    memcpy(out->text[at], line, len);
    out->len[at] = len;
    return BASE_OK;
}

int net_secrets_read(const char *path, struct net_secrets *out, struct base_err *err)
{
    char text[NET_SECRETS * (NET_SECRET_LEN_MAX + 2) + 64];
    memset(out, 0, sizeof *out);
    int rc = read_private_file(path, text, sizeof text, err);
    const char *at = text;
    do {
        size_t len = strcspn(at, "\r\n");
        if (rc == BASE_OK && (len || at == text))
            rc = add_secret(path, at, len, out, err);
        at += len + strspn(at + len, "\r\n");
    } while (rc == BASE_OK && *at);
    explicit_bzero(text, sizeof text);
    if (rc != BASE_OK)
        explicit_bzero(out, sizeof *out);
    return rc;
}

struct net_file_stamp net_file_stamp_read(const char *path)
{
    struct stat st;
    if (!path || stat(path, &st) != 0)
        return (struct net_file_stamp){0};
    /* Unlike the modification time, the change time also reveals a new owner or mode. */
    return (struct net_file_stamp){st.st_ctim, st.st_size, st.st_ino};
}

bool net_file_stamp_equal(const struct net_file_stamp *a, const struct net_file_stamp *b)
{
    return a->changed.tv_sec == b->changed.tv_sec && a->changed.tv_nsec == b->changed.tv_nsec &&
           a->size == b->size && a->inode == b->inode;
}

void net_token_generate(struct base_random *random, char token[NET_TOKEN_LEN + 1])
{
    uint8_t bytes[RANDOM_LEN];
    random->ops->fill(random, bytes, sizeof bytes);
    encode_base64url(bytes, token);
    explicit_bzero(bytes, sizeof bytes);
}

bool net_secrets_sign(const struct net_secrets *secrets, struct base_slice text,
                      uint8_t mac[NET_MAC_LEN])
{
    return secrets->len[0] && gnutls_hmac_fast(GNUTLS_MAC_SHA256, secrets->text[0], secrets->len[0],
                                               text.data, text.len, mac) == 0;
}

/* Replaces the characters of `token` from MAC_AT on with their proper values (invariant 2). */
static int sign_token(const struct net_secrets *secrets, char token[NET_TOKEN_LEN + 1],
                      struct base_err *err)
{
    uint8_t mac[RANDOM_LEN];
    char text[NET_TOKEN_LEN + 1];
    BASE_AUTO_WIPE(mac);
    BASE_AUTO_WIPE(text);
    if (!secrets || !secrets->len[0])
        return BASE_OK;

    if (gnutls_hmac_fast(GNUTLS_MAC_SHA256, secrets->text, sizeof secrets->text, token, MAC_AT,
                         mac) != 0)
        return base_err_no_memory(err, "token");
    encode_base64url(mac, text);
    memcpy(token + MAC_AT, text + MAC_AT, NET_TOKEN_LEN - MAC_AT);
    return BASE_OK;
}

int net_token_open(const char *dir, const struct net_secrets *secrets, struct base_random *random,
                   char token[NET_TOKEN_LEN + 1], struct base_err *err)
{
    char path[PATH_LEN_MAX], stored[NET_TOKEN_LEN + 1], expected[NET_TOKEN_LEN + 1];
    BASE_AUTO_WIPE(stored);
    BASE_AUTO_WIPE(expected);
    net_token_generate(random, token);
    if ((size_t)snprintf(path, sizeof path, "%s/token", dir) >= sizeof path)
        return base_err_set(err, BASE_E_LIMIT, "the directory name is too long: %.100s…", dir);

    const int rc = net_token_read(path, stored, err);
    if (rc == BASE_OK) {
        BASE_TRY(sign_token(secrets, strcpy(expected, stored), err));
        if (strcmp(expected, stored) == 0) {
            strcpy(token, stored);
            return BASE_OK;
        }
    } else if (rc != BASE_E_NOTFOUND) {
        return rc;
    }

    base_err_clear(err);
    BASE_TRY(sign_token(secrets, token, err));
    return write_private_file(path, token, err);
}

int net_token_write(const char *path, const uint8_t bytes[NET_TOKEN_BYTES], struct base_err *err)
{
    char text[NET_TOKEN_LEN + 1];
    BASE_AUTO_WIPE(text);
    encode_base64url(bytes, text);
    return write_private_file(path, text, err);
}

bool net_token_in_request(const struct net_http_request *request, const char *token)
{
    struct base_slice header = net_http_header(request, "Authorization");
    return base_slice_take_prefix(&header, "Bearer ") &&
           base_slice_equal_in_constant_time(header, base_slice(token, NET_TOKEN_LEN));
}

/* Builds the path of the record that locates the token of this user's node at host:port. If `make`
 * is set, creates the directories. */

static int build_record_path(const char *host, uint16_t port, bool make, char path[PATH_LEN_MAX],
                             struct base_err *err)
{
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
    int n;

    if (state && state[0] == '/')
        n = snprintf(path, PATH_LEN_MAX, "%s", state);
    else if (home && home[0] == '/')
        n = snprintf(path, PATH_LEN_MAX, "%s/.local/state", home);
    else
        return base_err_set(err, BASE_E_NOTFOUND, "neither XDG_STATE_HOME nor HOME is set");
    if (n < 0 || n > PATH_LEN_MAX - 300)
        return base_err_set(err, BASE_E_LIMIT, "the path of the state directory is too long");

    size_t root = (size_t)n;
    snprintf(path + root, PATH_LEN_MAX - root, "/ringlet/nodes");

    /* Create the missing parent directories. Only the last mkdir() reports an error. */
    for (char *slash = path + 1; make && *slash; slash++) {
        if (*slash == '/') {
            *slash = 0;
            mkdir(path, 0700);
            *slash = '/';
        }
    }
    if (make && mkdir(path, 0700) != 0 && errno != EEXIST)
        return base_err_errno(err, "create", path);

    size_t used = strlen(path);
    if (strlen(host) + sizeof ":65535" > NAME_MAX) /* only numeric addresses have records */
        return base_err_set(err, BASE_E_NOTFOUND, "the host name is too long for a file name");
    /* A node configured to listen on localhost listens on 127.0.0.1. */
    snprintf(path + used, PATH_LEN_MAX - used, "/%s:%u",
             strcmp(host, "localhost") == 0 ? "127.0.0.1" : host, port);
    return BASE_OK;
}

int net_token_register_path(const char *host, uint16_t port, const char *dir, struct base_err *err)
{
    char path[PATH_LEN_MAX], real[PATH_LEN_MAX], text[PATH_LEN_MAX + 16];
    BASE_TRY(build_record_path(host, port, true, path, err));
    if (!realpath(dir, real))
        return base_err_set(err, base_err_from_errno(errno), "%s: %s", dir, base_strerror(errno));
    snprintf(text, sizeof text, "%s/token", real);
    return write_private_file(path, text, err);
}

int net_token_find(const char *host, uint16_t port, char token[NET_TOKEN_LEN + 1],
                   struct base_err *err)
{
    char path[PATH_LEN_MAX], file[PATH_LEN_MAX];
    token[0] = 0;
    int rc = build_record_path(host, port, false, path, err);
    if (rc == BASE_OK)
        rc = read_private_file(path, file, sizeof file, err);
    if (rc == BASE_OK)
        rc = net_token_read(file, token, err);
    if (rc == BASE_E_NOTFOUND)
        return base_err_set(err, rc,
                            "no token found for %s:%u: check that the node is running as this "
                            "user and that HOME is set, or specify the file that holds the cluster "
                            "secret or the node's token with "
                            "--secret-file or ringlet_connect(URL, 'secret_file=PATH')",
                            host, port);
    return rc;
}

void net_token_unregister_path(const char *host, uint16_t port)
{
    char path[PATH_LEN_MAX];
    if (build_record_path(host, port, false, path, NULL) == BASE_OK)
        unlink(path);
}
