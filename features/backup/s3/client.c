/* Opens and closes an S3 client, whose settings are its URL, the AWS environment variables and
 * the AWS profile. */
#include <stdio.h>
#include <strings.h>

#include "base/json.h"
#include "base/scoped.h"
#include "features/backup/s3/s3_private.h"

#define LOWER_CASE_NAME "abcdefghijklmnopqrstuvwxyz0123456789-"
#define ANY_NAME LOWER_CASE_NAME "ABCDEFGHIJKLMNOPQRSTUVWXYZ_"

enum {
    ATTEMPTS_DEFAULT = 8, /* the waits between them add up to about 20 seconds */
    ATTEMPTS_MAX = 1000,
    BUCKET_LEN_MAX = 255,
    PREFIX_LEN_MAX = 512, /* leaves half of S3's limit to the caller's keys */
    REGION_LEN_MAX = 63,
};

static bool consists_of(const char *text, const char *characters)
{
    return text[strspn(text, characters)] == 0;
}

static size_t trim_slashes(const char *text)
{
    size_t len = strlen(text);
    while (len && text[len - 1] == '/')
        len--;
    return len;
}

/* Servers and proxies normalize paths, so a prefix must already be normal. SeaweedFS, for example,
 * stores a backslash as a slash and then does not list the object under its prefix. The prefix must
 * also be text that XML can represent. */
static bool is_valid_prefix(const char *prefix)
{
    for (const char *at = prefix; *at; at++)
        if ((unsigned char)*at < ' ' || *at == 0x7f || *at == '\\')
            return false;
    for (const char *at = prefix; *at; at = strchr(at, '/') + 1)
        if (strspn(at, ".") <= 2 && at[strspn(at, ".")] == '/')
            return false;
    return base_utf8_valid(base_slice_str(prefix));
}

/* The messages do not quote the URL, in case it has credentials. */
static int parse_url(struct backup_s3 *s3, const char *url, struct base_err *err)
{
    const char *bucket = strncmp(url, "s3://", 5) == 0 ? url + 5 : "";
    const size_t bucket_len = strspn(bucket, ANY_NAME ".");
    const char *prefix = bucket + bucket_len;
    if (!bucket_len || bucket_len > BUCKET_LEN_MAX || *bucket == '.' || (*prefix && *prefix != '/'))
        return base_err_set(err, BASE_E_CONFIG,
                            "invalid S3 URL: expected s3://BUCKET or s3://BUCKET/PREFIX, without "
                            "credentials; set AWS_ENDPOINT_URL to choose a server");

    prefix += *prefix == '/';
    const size_t prefix_len = trim_slashes(prefix);
    if (!(s3->bucket = strndup(bucket, bucket_len)) || !(s3->prefix = calloc(prefix_len + 2, 1)))
        return base_err_no_memory(err, "open the bucket");
    memcpy(s3->prefix, prefix, prefix_len);
    if (prefix_len)
        s3->prefix[prefix_len] = '/';

    if (prefix_len > PREFIX_LEN_MAX || !is_valid_prefix(s3->prefix))
        return base_err_set(
            err, BASE_E_CONFIG,
            "invalid S3 URL: the prefix must be at most %d bytes of UTF-8, without "
            "control characters or backslashes, and without empty, \".\" or \"..\" components",
            PREFIX_LEN_MAX);
    return BASE_OK;
}

static const char *const credential_names[] = {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY",
                                               "AWS_SESSION_TOKEN"};

/* Sets the credential with this name in any case. It ignores other names, and a NULL value. */
static int set_credential(void *ctx, const char *name, const char *value, struct base_err *err)
{
    struct backupi_s3_credentials *c = ctx;
    char *const fields[] = {c->access_key, c->secret_key, c->session_token};
    const size_t sizes[] = {sizeof c->access_key, sizeof c->secret_key, sizeof c->session_token};

    for (size_t i = 0; value && i < BASE_COUNT(fields); i++) {
        if (strcasecmp(name, credential_names[i]) != 0)
            continue;
        if (!backupi_s3_is_printable(value) || strchr(value, ' ') || strlen(value) >= sizes[i])
            return base_err_set(
                err, BASE_E_CONFIG,
                "%s is invalid: it must be printable ASCII without spaces or line ends", name);
        strncpy(fields[i], value, sizes[i] - 1);
    }
    return BASE_OK;
}

int backupi_s3_read_credentials(struct backupi_s3_credentials *out, struct base_err *err)
{
    const bool uses_file = !backupi_s3_get_variable("AWS_ACCESS_KEY_ID");
    memset(out, 0, sizeof *out);
    if (uses_file)
        BASE_TRY(backupi_s3_read_profile(set_credential, out, err));
    for (size_t i = 0; !uses_file && i < BASE_COUNT(credential_names); i++)
        BASE_TRY(set_credential(out, credential_names[i], getenv(credential_names[i]), err));

    if (!out->access_key[0] || !out->secret_key[0])
        return base_err_set(
            err, BASE_E_CONFIG,
            "no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or put them "
            "under AWS_PROFILE in AWS_SHARED_CREDENTIALS_FILE (by default, [default] in "
            "~/.aws/credentials)");
    return BASE_OK;
}

/* Settings. */

enum setting {
    REGION,
    ENDPOINT,
    S3_ENDPOINT,
    IGNORES_ENDPOINT,
    STYLE,
    CA,
    ATTEMPTS,
    SERVICES,
    SETTINGS
};

/* The name of each setting in a profile, and the variables that override it. */
static const struct {
    const char *name, *variables[2];
} sources[SETTINGS] = {
    [REGION] = {"region", {"AWS_REGION", "AWS_DEFAULT_REGION"}},
    [ENDPOINT] = {"endpoint_url", {NULL}},
    [S3_ENDPOINT] = {"s3.endpoint_url", {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"}},
    [IGNORES_ENDPOINT] = {"ignore_configured_endpoint_urls",
                          {"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"}},
    [STYLE] = {"s3.addressing_style", {"AWS_S3_ADDRESSING_STYLE"}},
    [CA] = {"ca_bundle", {"AWS_CA_BUNDLE"}},
    [ATTEMPTS] = {"max_attempts", {"AWS_MAX_ATTEMPTS"}},
    [SERVICES] = {"services", {NULL}},
};

struct setting_value {
    const char *source; /* the name of the variable or setting, for messages */
    char *text;         /* NULL if it is not set */
};

static int set_value(struct setting_value *value, const char *source, const char *text,
                     struct base_err *err)
{
    free(value->text);
    *value = (struct setting_value){source, strdup(text)};
    return value->text ? BASE_OK : base_err_no_memory(err, source);
}

static int set_from_profile(void *ctx, const char *name, const char *text, struct base_err *err)
{
    struct setting_value *values = ctx;
    for (size_t i = 0; i < SETTINGS; i++)
        if (strcasecmp(name, sources[i].name) == 0 && !(i == SERVICES && values[i].text))
            return set_value(&values[i], sources[i].name, text, err);
    return BASE_OK;
}

static int read_values(struct setting_value *values, struct base_err *err)
{
    BASE_TRY(backupi_s3_read_profile(set_from_profile, values, err));
    if (values[SERVICES].text)
        BASE_TRY(backupi_s3_read_services(values[SERVICES].text, set_from_profile, values, err));

    for (size_t i = 0; i < SETTINGS; i++)
        for (size_t v = BASE_COUNT(sources[i].variables); v-- > 0;) {
            const char *text = backupi_s3_get_variable(sources[i].variables[v]);
            if (text)
                BASE_TRY(set_value(&values[i], sources[i].variables[v], text, err));
        }
    return BASE_OK;
}

static bool has_value(const struct setting_value *value, const char *text)
{
    return value->text && strcasecmp(value->text, text) == 0;
}

static int read_region(struct backup_s3 *s3, const struct setting_value *value,
                       struct base_err *err)
{
    const char *region = value->text ? value->text : "us-east-1";
    if (!consists_of(region, ANY_NAME) || strlen(region) > REGION_LEN_MAX)
        return base_err_set(err, BASE_E_CONFIG, "%s is invalid: expected a name such as eu-west-1",
                            value->source);
    return (s3->region = strdup(region)) ? BASE_OK : base_err_no_memory(err, NULL);
}

static bool is_valid_endpoint(const char *url)
{
    const size_t scheme_len = strncmp(url, "https://", 8) == 0  ? 8
                              : strncmp(url, "http://", 7) == 0 ? 7
                                                                : 0;
    return scheme_len && url[scheme_len] && url[scheme_len] != '/' &&
           consists_of(url, ANY_NAME ".:/[]~") && strlen(url) < BACKUPI_S3_SETTING_SIZE;
}

/* By default, the bucket is part of the host name only at AWS, and only if AWS's certificate covers
 * it. */
static int read_endpoint(struct backup_s3 *s3, const struct setting_value *values,
                         struct base_err *err)
{
    const struct setting_value *given = &values[values[S3_ENDPOINT].text ? S3_ENDPOINT : ENDPOINT];
    const struct setting_value *style = &values[STYLE];
    const char *endpoint = has_value(&values[IGNORES_ENDPOINT], "true") ? NULL : given->text;
    if (endpoint && !is_valid_endpoint(endpoint))
        return base_err_set(err, BASE_E_CONFIG,
                            "%s is invalid: expected https://HOST[:PORT] or http://HOST[:PORT]",
                            given->source);

    bool is_virtual = has_value(style, "virtual");
    if (!style->text || has_value(style, "auto"))
        is_virtual = !endpoint && consists_of(s3->bucket, LOWER_CASE_NAME);
    else if (!is_virtual && !has_value(style, "path"))
        return base_err_set(err, BASE_E_CONFIG, "%s is invalid: expected auto, path or virtual",
                            style->source);

    char amazon[128];
    snprintf(amazon, sizeof amazon, "https://s3.%s.amazonaws.com%s", s3->region,
             strncmp(s3->region, "cn-", 3) == 0 ? ".cn" : "");
    endpoint = endpoint ? endpoint : amazon;

    const char *host = strchr(endpoint, '/') + 2;
    char *url;
    if (asprintf(&url, "%.*s%s%s%.*s%s%s", (int)(host - endpoint), endpoint,
                 is_virtual ? s3->bucket : "", is_virtual ? "." : "", (int)trim_slashes(host), host,
                 is_virtual ? "" : "/", is_virtual ? "" : s3->bucket) < 0)
        return base_err_no_memory(err, NULL);
    s3->bucket_url = url;
    return BASE_OK;
}

static int read_attempts(struct backup_s3 *s3, const struct setting_value *value,
                         struct base_err *err)
{
    uint64_t count = ATTEMPTS_DEFAULT;
    if (value->text &&
        (!base_parse_u64(base_slice_str(value->text), ATTEMPTS_MAX, &count) || !count))
        return base_err_set(err, BASE_E_CONFIG, "%s is invalid: expected a number from 1 to %d",
                            value->source, ATTEMPTS_MAX);
    s3->attempts_max = (unsigned)count;
    return BASE_OK;
}

static int read_settings(struct backup_s3 *s3, const char *url, struct setting_value *values,
                         struct base_err *err)
{
    struct backupi_s3_credentials credentials; /* only checked, because each request reads them */
    BASE_AUTO_WIPE(credentials);
    BASE_TRY(parse_url(s3, url, err));
    BASE_TRY(backupi_s3_read_credentials(&credentials, err));
    BASE_TRY(read_values(values, err));
    BASE_TRY(read_region(s3, &values[REGION], err));
    BASE_TRY(read_endpoint(s3, values, err));

    s3->tls.ca = s3->ca_file = values[CA].text;
    values[CA].text = NULL;
    return read_attempts(s3, &values[ATTEMPTS], err);
}

static void close_store(struct backup_objects *store)
{
    struct backup_s3 *s3 = BACKUPI_S3(store);
    for (size_t i = 0; i < s3->idle_count; i++)
        curl_easy_cleanup(s3->idle[i]);
    pthread_mutex_destroy(&s3->mutex);
    free(s3->bucket);
    free(s3->prefix);
    free(s3->bucket_url);
    free(s3->region);
    free(s3->ca_file);
    free(s3);
}

int backup_objects_open_s3(const char *url, int (*check_cancelled)(struct base_err *err),
                           struct backup_objects **out, struct base_err *err)
{
    static const struct backup_objects_ops ops = {.put = backupi_s3_put,
                                                  .get = backupi_s3_get,
                                                  .list = backupi_s3_list,
                                                  .remove = backupi_s3_delete,
                                                  .remove_partial = backupi_s3_abort_uploads,
                                                  .close = close_store};
    struct backup_s3 *s3 = calloc(1, sizeof *s3);
    *out = NULL;
    if (!s3)
        return base_err_no_memory(err, "open the bucket");

    s3->base = (struct backup_objects){.ops = &ops, .is_remote = true};
    pthread_mutex_init(&s3->mutex, NULL);
    s3->check_cancelled = check_cancelled;

    struct setting_value values[SETTINGS] = {0};
    const int rc = read_settings(s3, url, values, err);
    for (size_t i = 0; i < SETTINGS; i++)
        free(values[i].text);

    if (rc == BASE_OK)
        *out = &s3->base;
    else
        close_store(&s3->base);
    return rc;
}
