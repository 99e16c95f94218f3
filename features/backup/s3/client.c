/* Opens and closes an S3 client, whose settings are its URL and the AWS environment variables. */
#include <errno.h>
#include <limits.h>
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
    VARIABLE_LEN_MAX = 16384,
};

static bool consists_of(const char *text, const char *characters)
{
    return text[strspn(text, characters)] == 0;
}

/* Returns the value of an environment variable, or NULL if it is unset or empty. */
static const char *get_variable(const char *name)
{
    const char *value = getenv(name);
    return value && *value ? value : NULL;
}

/* Returns `name` if that variable is set, and otherwise `fallback`. */
static const char *choose_variable(const char *name, const char *fallback)
{
    return get_variable(name) ? name : fallback;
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
static int set_credential(struct backupi_s3_credentials *c, const char *name, const char *value,
                          struct base_err *err)
{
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

/* The file has a line "[PROFILE]" before the lines "NAME = VALUE" of each profile. */
static int read_credentials_file(struct backupi_s3_credentials *out, struct base_err *err)
{
    const char *path = get_variable("AWS_SHARED_CREDENTIALS_FILE"), *home = get_variable("HOME"),
               *profile = get_variable("AWS_PROFILE");
    char default_path[PATH_MAX], line[2 * VARIABLE_LEN_MAX], name[256], *rest;
    char buffer[BUFSIZ];
    BASE_AUTO_WIPE(line);
    BASE_AUTO_WIPE(buffer);
    snprintf(default_path, sizeof default_path, "%s/.aws/credentials", home ? home : "");
    FILE *file = fopen(path ? path : default_path, "re");
    if (!file)
        return path ? base_err_set(err, BASE_E_CONFIG,
                                   "cannot read AWS_SHARED_CREDENTIALS_FILE %s: %s", path,
                                   strerror(errno))
                    : BASE_OK;

    int rc = BASE_OK;
    setvbuf(file, buffer, _IOFBF, sizeof buffer);
    for (bool is_chosen = false; rc == BASE_OK && fgets(line, sizeof line, file);) {
        char *equals = strchr(line, '=');
        if (sscanf(line, " [%255[^]]", name) == 1)
            is_chosen = strcmp(name, profile ? profile : "default") == 0;
        else if (is_chosen && equals && sscanf(line, " %255[^= \t]", name) == 1)
            rc = set_credential(out, name, strtok_r(equals + 1, " \t\r\n", &rest), err);
    }
    fclose(file);
    return rc;
}

int backupi_s3_read_credentials(struct backupi_s3_credentials *out, struct base_err *err)
{
    const bool uses_file = !get_variable("AWS_ACCESS_KEY_ID");
    memset(out, 0, sizeof *out);
    if (uses_file)
        BASE_TRY(read_credentials_file(out, err));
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

static int read_region(struct backup_s3 *s3, struct base_err *err)
{
    const char *name = choose_variable("AWS_REGION", "AWS_DEFAULT_REGION");
    const char *region = get_variable(name) ? get_variable(name) : "us-east-1";
    if (!consists_of(region, ANY_NAME) || strlen(region) > REGION_LEN_MAX)
        return base_err_set(err, BASE_E_CONFIG, "%s is invalid: expected a name such as eu-west-1",
                            name);
    return (s3->region = strdup(region)) ? BASE_OK : base_err_no_memory(err, name);
}

static bool is_valid_endpoint(const char *url)
{
    const size_t scheme_len = strncmp(url, "https://", 8) == 0  ? 8
                              : strncmp(url, "http://", 7) == 0 ? 7
                                                                : 0;
    return scheme_len && url[scheme_len] && url[scheme_len] != '/' &&
           consists_of(url, ANY_NAME ".:/[]~") && strlen(url) <= VARIABLE_LEN_MAX;
}

/* The bucket is part of the host name only at AWS, and only if AWS's certificate covers it. */
static int read_endpoint(struct backup_s3 *s3, struct base_err *err)
{
    const char *name = choose_variable("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL");
    const char *endpoint = get_variable(name);
    const char *domain = strncmp(s3->region, "cn-", 3) == 0 ? "amazonaws.com.cn" : "amazonaws.com";
    char *url;
    int len;
    if (endpoint && !is_valid_endpoint(endpoint))
        return base_err_set(err, BASE_E_CONFIG,
                            "%s is invalid: expected https://HOST[:PORT] or http://HOST[:PORT]",
                            name);

    if (endpoint)
        len = asprintf(&url, "%.*s/%s", (int)trim_slashes(endpoint), endpoint, s3->bucket);
    else if (consists_of(s3->bucket, LOWER_CASE_NAME))
        len = asprintf(&url, "https://%s.s3.%s.%s", s3->bucket, s3->region, domain);
    else
        len = asprintf(&url, "https://s3.%s.%s/%s", s3->region, domain, s3->bucket);
    if (len < 0)
        return base_err_no_memory(err, name);
    s3->bucket_url = url;
    return BASE_OK;
}

static int read_attempts(struct backup_s3 *s3, struct base_err *err)
{
    const char *text = get_variable("AWS_MAX_ATTEMPTS");
    const unsigned long count = text ? strtoul(text, NULL, 10) : ATTEMPTS_DEFAULT;
    if ((text && !consists_of(text, "0123456789")) || count < 1 || count > ATTEMPTS_MAX)
        return base_err_set(err, BASE_E_CONFIG,
                            "AWS_MAX_ATTEMPTS is invalid: expected a number from 1 to %d",
                            ATTEMPTS_MAX);
    s3->attempts_max = (unsigned)count;
    return BASE_OK;
}

static int read_settings(struct backup_s3 *s3, const char *url, struct base_err *err)
{
    const char *ca_file = get_variable("AWS_CA_BUNDLE");
    struct backupi_s3_credentials credentials; /* only checked, because each request reads them */
    BASE_AUTO_WIPE(credentials);
    BASE_TRY(parse_url(s3, url, err));
    BASE_TRY(backupi_s3_read_credentials(&credentials, err));
    BASE_TRY(read_region(s3, err));
    BASE_TRY(read_endpoint(s3, err));
    if (ca_file && !(s3->tls.ca = s3->ca_file = strdup(ca_file)))
        return base_err_no_memory(err, "AWS_CA_BUNDLE");
    return read_attempts(s3, err);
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

    const int rc = read_settings(s3, url, err);
    if (rc == BASE_OK)
        *out = &s3->base;
    else
        close_store(&s3->base);
    return rc;
}
