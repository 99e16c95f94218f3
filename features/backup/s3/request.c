/* Sends one S3 request: signs it, watches the transfer, and repeats it after a temporary failure.
 *
 * libcurl computes the signature (SigV4). To get a correct one from every version since 7.88:
 *  1. The path and the query are encoded here, the query is sorted, and every parameter has a "=".
 *  2. The request has an x-amz-content-sha256 header, which libcurl takes as the payload's hash.
 *  3. No header name is a prefix of another, and no header is suppressed with "Name:".
 *  4. The region and the service are given, because libcurl would guess them from the host name. */
#include <gnutls/crypto.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/clock.h"
#include "base/hex.h"
#include "base/scoped.h"
#include "config.h"
#include "features/backup/s3/s3_private.h"
#include "net/transfer.h"
#include "node/os/host.h"

#define MARK_HEADER "x-amz-meta-ringlet-upload"

enum {
    URL_LEN_MAX = 64 << 10,
    RESPONSE_BYTES_MAX = 8 << 20, /* a page of 1,000 keys of the greatest length, escaped */
    TRANSFER_BUFFER_BYTES = 256 << 10,
    CONNECT_TIMEOUT_MS = 15000,
    STALL_TIMEOUT_MS = 60000,
    CLEANUP_TIMEOUT_MS = 5000,
    BACKOFF_FIRST_MS = 200,
    BACKOFF_MAX_MS = 20000,
};

/* The state of a request across its attempts. */
struct exchange {
    struct backup_s3 *s3;
    const struct backupi_s3_request *request;
    struct backupi_s3_response *response;
    struct base_err *err;
    CURL *easy;
    struct base_buf url, response_body;
    char payload_sha256[65];                   /* in hexadecimal */
    char payload_md5[25];                      /* in Base64; empty if it is not sent */
    uint64_t delivered_bytes;                  /* passed to request->write */
    char delivered_etag[BACKUPI_S3_ETAG_SIZE]; /* the version of the object that they are from */

    /* The current attempt. */
    struct backupi_s3_credentials credentials;
    size_t sent_bytes;
    bool is_delivering;     /* the response has been accepted for request->write */
    curl_off_t moved_bytes; /* in both directions, at `moved_ms` */
    uint64_t moved_ms;
    int callback_rc; /* why a callback ended the transfer; the message is in `err` */
    bool is_stalled;
};

static uint64_t read_monotonic_ms(void)
{
    return base_clock_mono(node_real_clock()).ns / 1000000;
}

static int check_cancelled(const struct exchange *x)
{
    return x->request->is_cleanup ? BASE_OK : x->s3->check_cancelled(x->err);
}

bool backupi_s3_is_printable(const char *text)
{
    while (*text >= ' ' && *text <= '~')
        text++;
    return *text == 0;
}

void backupi_s3_copy_header(CURL *easy, const char *name, char *out, size_t size)
{
    struct curl_header *header;
    const bool is_usable =
        curl_easy_header(easy, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK &&
        strlen(header->value) < size && backupi_s3_is_printable(header->value);
    snprintf(out, size, "%s", is_usable ? header->value : "");
}

int backupi_s3_wrap_error(const struct backup_s3 *s3, int rc, const char *operation,
                          const char *key, struct base_err *err)
{
    if (rc == BASE_OK)
        return rc;
    return base_err_wrap(err, rc, "%s s3://%s/%s%s", operation, s3->bucket, s3->prefix, key);
}

/* Building the request. */

/* Appends `text` with percent-encoding of all but the unreserved characters and those in `kept`. */
static void put_encoded(struct base_buf *out, const char *text, const char *kept)
{
    for (; *text; text++) {
        const uint8_t c = (uint8_t)*text;
        const bool is_plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                              (c >= '0' && c <= '9') || strchr("-._~", c) || strchr(kept, c);
        if (is_plain)
            base_buf_add_u8(out, c);
        else
            base_buf_addf(out, "%%%02X", c);
    }
}

static int build_url(struct exchange *x)
{
    const struct backupi_s3_request *request = x->request;
    base_buf_addf(&x->url, "%s/", x->s3->bucket_url);
    if (request->key) {
        put_encoded(&x->url, x->s3->prefix, "/");
        put_encoded(&x->url, request->key, "/");
    }

    char separator = '?';
    for (size_t i = 0; i < BACKUPI_S3_PARAMETERS_MAX; i++) {
        const struct backupi_s3_parameter *p = &request->query[i];
        if (!p->value)
            continue;
        BASE_ASSERT(i == 0 || strcmp(p[-1].name, p->name) < 0);
        base_buf_addf(&x->url, "%c%s=", separator, p->name);
        put_encoded(&x->url, p->value, "");
        separator = '&';
    }

    base_buf_add_u8(&x->url, 0);
    const int rc = base_buf_end(&x->url);
    return base_err_explain(x->err, rc, "build the URL");
}

/* The signature covers the SHA-256. An upload also has an MD5, which buckets with Object Lock
 * require and which more servers verify. It is omitted where FIPS mode forbids MD5. */
static int hash_payload(struct exchange *x)
{
    const struct base_slice body = x->request->body.len ? x->request->body : BASE_SLICE_LIT("");
    uint8_t hash[32];
    if (gnutls_hash_fast(GNUTLS_DIG_SHA256, body.data, body.len, hash) != 0)
        return base_err_set(x->err, BASE_E_INTERNAL, "cannot compute SHA-256");
    base_hex_print(base_slice(hash, sizeof hash), x->payload_sha256);
    if (strcmp(x->request->method, "PUT") != 0 ||
        gnutls_hash_fast(GNUTLS_DIG_MD5, body.data, body.len, hash) != 0)
        return BASE_OK;
    gnutls_datum_t text;
    if (gnutls_base64_encode2(&(gnutls_datum_t){hash, 16}, &text) != 0)
        return base_err_no_memory(x->err, "encode the checksum");
    snprintf(x->payload_md5, sizeof x->payload_md5, "%.*s", (int)text.size, text.data);
    gnutls_free(text.data);
    return BASE_OK;
}

/* Adds a header unless `value` is NULL. Returns false if memory is exhausted. */
static bool add_header(struct curl_slist **headers, const char *name, const char *value)
{
    char *line;
    if (!value)
        return true;
    if (asprintf(&line, "%s: %s", name, value) < 0)
        return false;
    struct curl_slist *longer = curl_slist_append(*headers, line);
    free(line);
    if (longer)
        *headers = longer;
    return longer != NULL;
}

static bool build_headers(const struct exchange *x, struct curl_slist **headers)
{
    char range[40];
    snprintf(range, sizeof range, "bytes=%" PRIu64 "-", x->delivered_bytes);
    return add_header(headers, "x-amz-content-sha256", x->payload_sha256) &&
           add_header(headers, "Content-MD5", x->payload_md5[0] ? x->payload_md5 : NULL) &&
           add_header(headers, "x-amz-security-token",
                      x->credentials.session_token[0] ? x->credentials.session_token : NULL) &&
           add_header(headers, MARK_HEADER, x->request->mark) &&
           (!x->delivered_bytes || (add_header(headers, "Range", range) &&
                                    add_header(headers, "If-Match", x->delivered_etag)));
}

/* libcurl's callbacks. */

static size_t on_send(char *buf, size_t size, size_t count, void *ctx)
{
    struct exchange *x = ctx;
    const size_t left = x->request->body.len - x->sent_bytes;
    const size_t len = size * count < left ? size * count : left;
    if (len)
        memcpy(buf, x->request->body.data + x->sent_bytes, len);
    x->sent_bytes += len;
    return len;
}

/* libcurl rewinds the body if it finds that a reused connection was closed. */
static int on_rewind(void *ctx, curl_off_t offset, int origin)
{
    struct exchange *x = ctx;
    if (origin != SEEK_SET || offset != 0)
        return CURL_SEEKFUNC_CANTSEEK;
    x->sent_bytes = 0;
    return CURL_SEEKFUNC_OK;
}

/* Checks that a successful response continues the download where it stopped. */
static int accept_download(struct exchange *x, long status)
{
    char etag[BACKUPI_S3_ETAG_SIZE], range[80], expected[40];
    backupi_s3_copy_header(x->easy, "ETag", etag, sizeof etag);
    backupi_s3_copy_header(x->easy, "Content-Range", range, sizeof range);
    snprintf(expected, sizeof expected, "bytes %" PRIu64 "-", x->delivered_bytes);
    if (x->delivered_bytes && strcmp(etag, x->delivered_etag) != 0)
        return base_err_set(x->err, BASE_E_STALE, "the object was replaced during the download");
    if (x->delivered_bytes ? status != 206 || strncmp(range, expected, strlen(expected)) != 0
                           : status != 200)
        return base_err_set(x->err, BASE_E_IO, "the server did not send the requested range");
    memcpy(x->delivered_etag, etag, strlen(etag) + 1);
    x->is_delivering = true;
    return BASE_OK;
}

static int receive(struct exchange *x, struct base_slice bytes)
{
    long status = 0;
    curl_easy_getinfo(x->easy, CURLINFO_RESPONSE_CODE, &status);
    if (!x->request->write || status / 100 != 2) {
        const int rc = base_buf_put_slice(&x->response_body, bytes);
        if (rc == BASE_E_LIMIT)
            return base_err_set(x->err, BASE_E_IO, "the response is larger than %d MiB",
                                RESPONSE_BYTES_MAX >> 20);
        return rc == BASE_OK ? rc : base_err_no_memory(x->err, "receive the response");
    }
    int rc = x->is_delivering ? BASE_OK : accept_download(x, status);
    if (rc == BASE_OK)
        rc = x->request->write(x->request->ctx, bytes, x->err);
    x->delivered_bytes += bytes.len;
    x->moved_ms = read_monotonic_ms(); /* the time in the caller's function is not a stall */
    return rc;
}

static size_t on_receive(char *data, size_t size, size_t count, void *ctx)
{
    struct exchange *x = ctx;
    if (x->callback_rc == BASE_OK && count)
        x->callback_rc = receive(x, base_slice(data, size * count));
    return x->callback_rc == BASE_OK ? size * count : 0;
}

/* libcurl calls this at least once a second. Its own minimum speed is not used, because S3 sends
 * only an occasional space while it completes a multipart upload. */
static int on_progress(void *ctx, curl_off_t down_total, curl_off_t down, curl_off_t up_total,
                       curl_off_t up)
{
    struct exchange *x = ctx;
    const uint64_t now_ms = read_monotonic_ms();
    (void)down_total, (void)up_total;
    if (down + up != x->moved_bytes) {
        x->moved_bytes = down + up;
        x->moved_ms = now_ms;
    }
    x->is_stalled = now_ms > x->moved_ms + STALL_TIMEOUT_MS;
    if (x->callback_rc == BASE_OK)
        x->callback_rc = check_cancelled(x);
    return x->callback_rc != BASE_OK || x->is_stalled;
}

/* Attempts. */

static void set_transfer_options(struct exchange *x)
{
    CURL *easy = x->easy;
    const char *method = x->request->method;
    neti_transfer_set_defaults(easy);
    curl_easy_setopt(easy, CURLOPT_PROXY, NULL); /* as AWS's tools do, follow https_proxy */
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long)CONNECT_TIMEOUT_MS);
    curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, x->request->is_cleanup ? CLEANUP_TIMEOUT_MS : 0L);
    curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, (long)TRANSFER_BUFFER_BYTES);

    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_receive);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, x);
    curl_easy_setopt(easy, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(easy, CURLOPT_XFERINFODATA, x);
    curl_easy_setopt(easy, CURLOPT_NOPROGRESS, 0L);

    if (strcmp(method, "HEAD") == 0)
        curl_easy_setopt(easy, CURLOPT_NOBODY, 1L);
    if (strcmp(method, "PUT") == 0 || strcmp(method, "POST") == 0) {
        curl_easy_setopt(easy, CURLOPT_UPLOAD, 1L);
        curl_easy_setopt(easy, CURLOPT_INFILESIZE_LARGE, (curl_off_t)x->request->body.len);
        curl_easy_setopt(easy, CURLOPT_READFUNCTION, on_send);
        curl_easy_setopt(easy, CURLOPT_READDATA, x);
        curl_easy_setopt(easy, CURLOPT_SEEKFUNCTION, on_rewind);
        curl_easy_setopt(easy, CURLOPT_SEEKDATA, x);
    }
}

/* Sets the options that can fail. */
static CURLcode set_request_options(struct exchange *x)
{
    const struct backup_s3 *s3 = x->s3;
    char scope[100];
    snprintf(scope, sizeof scope, "aws:amz:%s:s3", s3->region);
    const struct {
        CURLoption option;
        const char *value;
    } options[] = {{CURLOPT_URL, (const char *)x->url.data},
                   {CURLOPT_CUSTOMREQUEST, x->request->method},
                   {CURLOPT_USERAGENT, "ringlet/" PACKAGE_VERSION},
                   {CURLOPT_USERNAME, x->credentials.access_key},
                   {CURLOPT_PASSWORD, x->credentials.secret_key},
                   {CURLOPT_AWS_SIGV4, scope}};

    CURLcode code = CURLE_OK;
    for (size_t i = 0; code == CURLE_OK && i < BASE_COUNT(options); i++)
        code = curl_easy_setopt(x->easy, options[i].option, options[i].value);
    if (code == CURLE_OK && neti_transfer_configure_tls(x->easy, s3->bucket_url, &s3->tls))
        code = CURLE_OUT_OF_MEMORY;
    return code;
}

static bool has_outdated_credentials(const struct exchange *x)
{
    struct backupi_s3_credentials now;
    BASE_AUTO_WIPE(now);
    return backupi_s3_read_credentials(&now, NULL) != BASE_OK ||
           memcmp(&now, &x->credentials, sizeof now) != 0;
}

static int run_attempt(struct exchange *x, bool *is_temporary)
{
    struct backupi_s3_response *response = x->response;
    struct curl_slist *headers = NULL;
    char detail[CURL_ERROR_SIZE] = "";
    x->sent_bytes = 0;
    x->is_delivering = x->is_stalled = *is_temporary = false;
    x->moved_bytes = 0;
    x->moved_ms = read_monotonic_ms();
    base_buf_reset(&x->response_body);

    /* The credentials were valid at the start, so their file is probably being rewritten. */
    if ((*is_temporary = backupi_s3_read_credentials(&x->credentials, x->err) != BASE_OK))
        return BASE_E_CONFIG;

    set_transfer_options(x);
    CURLcode code = build_headers(x, &headers) ? set_request_options(x) : CURLE_OUT_OF_MEMORY;
    curl_easy_setopt(x->easy, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(x->easy, CURLOPT_ERRORBUFFER, detail);
    if (code == CURLE_OK)
        code = curl_easy_perform(x->easy);

    int rc = x->callback_rc;
    if (rc == BASE_OK && code != CURLE_OK && x->is_stalled) {
        code = CURLE_OPERATION_TIMEDOUT;
        snprintf(detail, sizeof detail, "no data for %d seconds", STALL_TIMEOUT_MS / 1000);
    }
    if (rc == BASE_OK && code != CURLE_OK)
        rc = backupi_s3_explain_transfer(x->s3, code, detail, is_temporary, x->err);
    if (rc == BASE_OK)
        rc = backupi_s3_check_response(x->s3, &x->credentials, x->easy,
                                       base_buf_view(&x->response_body), is_temporary, x->err);
    if (rc == BASE_E_UNAUTHORIZED && x->callback_rc == BASE_OK)
        *is_temporary = has_outdated_credentials(x);
    if (rc == BASE_OK && x->delivered_bytes && !x->is_delivering)
        rc = base_err_set(x->err, BASE_E_IO, "the server did not send the rest of the object");
    /* A response can end early although its status is 200. The entries of a listing are passed on
     * while it is parsed, so its syntax is checked first. */
    if (rc == BASE_OK && x->request->document) {
        const struct backupi_s3_document outline = {.root = x->request->document->root};
        rc = backupi_s3_parse_xml(base_buf_view(&x->response_body), &outline, x->err);
        *is_temporary = rc == BASE_E_CORRUPT;
        if (*is_temporary)
            rc = base_err_set(x->err, BASE_E_IO, "%s", base_err_text(x->err));
    }
    if (rc == BASE_OK && response) {
        backupi_s3_copy_header(x->easy, "ETag", response->etag, sizeof response->etag);
        backupi_s3_copy_header(x->easy, MARK_HEADER, response->mark, sizeof response->mark);
    }
    curl_easy_reset(x->easy);
    curl_slist_free_all(headers);
    return rc;
}

/* Waits for a random time between half and all of a limit that doubles with each failure. */
static int back_off(const struct exchange *x, unsigned failures)
{
    uint32_t limit_ms = BACKOFF_FIRST_MS, jitter = 0;
    while (--failures && limit_ms < BACKOFF_MAX_MS)
        limit_ms = 2 * limit_ms < BACKOFF_MAX_MS ? 2 * limit_ms : BACKOFF_MAX_MS;
    gnutls_rnd(GNUTLS_RND_NONCE, &jitter, sizeof jitter);
    const uint64_t wait_ms = limit_ms - jitter % (limit_ms / 2);
    BASE_ASSERT(!x->request->is_cleanup); /* it is tried once, and must ignore cancellation */
    return backup_sleep(wait_ms * 1000000, x->s3->check_cancelled, x->err);
}

static int run_attempts(struct exchange *x)
{
    const unsigned attempts_max = x->request->is_cleanup ? 1 : x->s3->attempts_max;
    for (unsigned failures = 0;;) {
        bool is_temporary;
        int rc = run_attempt(x, &is_temporary);
        /* Without an ETag, the rest of a download could come from another version. */
        if (rc == BASE_OK || !is_temporary || (x->delivered_bytes && !x->delivered_etag[0]))
            return rc;
        failures = x->is_delivering ? 1 : failures + 1; /* progress restarts the count */
        if (failures == attempts_max)
            return failures == 1 ? rc : base_err_wrap(x->err, rc, "%u attempts failed", failures);
        BASE_TRY(back_off(x, failures));
        base_err_clear(x->err);
    }
}

static CURL *acquire_handle(struct backup_s3 *s3)
{
    pthread_mutex_lock(&s3->mutex);
    CURL *easy = s3->idle_count ? s3->idle[--s3->idle_count] : curl_easy_init();
    pthread_mutex_unlock(&s3->mutex);
    return easy;
}

static void release_handle(struct backup_s3 *s3, CURL *easy)
{
    pthread_mutex_lock(&s3->mutex);
    const bool is_kept = s3->idle_count < BACKUPI_S3_IDLE_HANDLES_MAX;
    if (is_kept)
        s3->idle[s3->idle_count++] = easy;
    pthread_mutex_unlock(&s3->mutex);
    if (!is_kept)
        curl_easy_cleanup(easy);
}

static int run_exchange(struct exchange *x)
{
    BASE_TRY(check_cancelled(x));
    BASE_TRY(build_url(x));
    BASE_TRY(hash_payload(x));
    if (!(x->easy = acquire_handle(x->s3)))
        return base_err_no_memory(x->err, "start a transfer");
    const int rc = run_attempts(x);
    release_handle(x->s3, x->easy);
    return rc;
}

int backupi_s3_send(struct backup_s3 *s3, const struct backupi_s3_request *request,
                    struct backupi_s3_response *response, struct base_err *err)
{
    struct exchange x = {.s3 = s3, .request = request, .response = response, .err = err};
    BASE_AUTO_WIPE(x);
    base_buf_init(&x.response_body, RESPONSE_BYTES_MAX);
    base_buf_init(&x.url, URL_LEN_MAX);
    int rc = run_exchange(&x);
    if (rc == BASE_OK && request->document)
        rc = backupi_s3_parse_xml(base_buf_view(&x.response_body), request->document, err);
    base_buf_fini(&x.response_body);
    base_buf_fini(&x.url);
    if (rc != BASE_E_NOTFOUND || strcmp(request->method, "DELETE") != 0)
        return rc;
    base_err_clear(err);
    return BASE_OK;
}
