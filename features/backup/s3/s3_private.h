/* The object store below one prefix of an S3 bucket (features/backup/objects/objects.h).
 *
 * Keys are relative to the prefix. All operations but `close` block and are thread-safe, and
 * callbacks may call them. A request is repeated after a network error, a stall or a temporary
 * error of the server. Error messages name the object and never contain credentials.
 *
 * Every operation can return these errors:
 *  - UNAUTHORIZED: the server rejected the credentials, or its certificate is not trusted.
 *  - CONFIG: the bucket, the region, the endpoint or this machine's clock is wrong.
 *  - UNAVAILABLE, OVERLOADED, TIMEOUT or IO: the last attempt failed, or a response was invalid.
 *  - The error of `check_cancelled`. */
#ifndef FEATURES_BACKUP_S3_S3_PRIVATE_H
#define FEATURES_BACKUP_S3_S3_PRIVATE_H

#include <curl/curl.h>
#include <pthread.h>

#include "features/backup/objects/objects.h"
#include "net/net.h"

/* The sizes of strings include the NUL. */
enum {
    BACKUPI_S3_KEY_SIZE = 1025,   /* S3's limit */
    BACKUPI_S3_TOKEN_SIZE = 4096, /* an upload ID or a continuation token */
    BACKUPI_S3_ETAG_SIZE = 256,
    BACKUPI_S3_CODE_SIZE = 64,
    BACKUPI_S3_SETTING_SIZE = 16385,
    BACKUPI_S3_PARAMETERS_MAX = 4,
    BACKUPI_S3_IDLE_HANDLES_MAX = 16,
};

/* The members above `mutex` are constant, and the client owns the strings. */
struct backup_s3 {
    struct backup_objects base;
    char *bucket;
    char *prefix;     /* empty, or ends in a slash */
    char *bucket_url; /* without a final slash */
    char *region;
    char *ca_file; /* NULL for the system's CAs */
    struct net_tls_config tls;
    unsigned attempts_max;
    int (*check_cancelled)(struct base_err *err);

    pthread_mutex_t mutex;                   /* protects `idle` and `idle_count` */
    CURL *idle[BACKUPI_S3_IDLE_HANDLES_MAX]; /* each keeps its connection open */
    size_t idle_count;
};

#define BACKUPI_S3(store) BASE_CONTAINER(store, struct backup_s3, base)

/* The environment and AWS's shared files (profile.c). */

/* Returns the value of an environment variable, or NULL if it is empty. `name` may be NULL. */
const char *backupi_s3_get_variable(const char *name);
/* Receives a setting. The name of a nested one has a dot, as in "s3.addressing_style". */
typedef int backupi_s3_setting_fn(void *ctx, const char *name, const char *value,
                                  struct base_err *err);
/* Calls `visit` for the settings of AWS_PROFILE in the configuration file, and then for those in
 * the credentials file. Returns CONFIG if a file or profile that a variable names is missing. */
BASE_MUST int backupi_s3_read_profile(backupi_s3_setting_fn *visit, void *ctx,
                                      struct base_err *err);
/* Does the same for the section [services NAME] of the configuration file. */
BASE_MUST int backupi_s3_read_services(const char *name, backupi_s3_setting_fn *visit, void *ctx,
                                       struct base_err *err);

/* Credentials (client.c). */

/* The strings are padded with zeros, and `session_token` may be empty. */
struct backupi_s3_credentials {
    char access_key[1024], secret_key[1024], session_token[16385];
};
/* Reads the credentials from the environment or, if that has no key, from the
 * profile. Returns CONFIG if they are missing or invalid. */
BASE_MUST int backupi_s3_read_credentials(struct backupi_s3_credentials *out, struct base_err *err);

/* The members of struct backup_objects_ops (upload.c, objects.c). */

/* Creates or replaces an object. It holds one part in memory, which is 8 MiB or, if that is more,
 * 1/10,000 of the object. Returns LIMIT above 5 TiB, and NOSPACE if the bucket is full. */
int backupi_s3_put(struct backup_objects *store, const char *key,
                   const struct backup_object_input *input, struct base_err *err);
/* Downloads an object, and resumes after a broken connection. Returns NOTFOUND if there is no such
 * object, and STALE if it was replaced before the download could be resumed. */
int backupi_s3_get(struct backup_objects *store, const char *key, backup_object_write_fn *write,
                   void *ctx, struct base_err *err);
/* Calls `visit` for each object whose key is valid and begins with `prefix`. */
int backupi_s3_list(struct backup_objects *store, const char *prefix, backup_object_visit_fn *visit,
                    void *ctx, struct base_err *err);
/* Deletes an object. A missing one is not an error. */
int backupi_s3_delete(struct backup_objects *store, const char *key, struct base_err *err);
/* Aborts the unfinished multipart uploads, of any client, whose keys begin with `prefix`. */
int backupi_s3_abort_uploads(struct backup_objects *store, const char *prefix,
                             struct base_err *err);

/* Requests (request.c). */

struct backupi_s3_parameter {
    const char *name;
    const char *value; /* not encoded; if it is NULL, the parameter is omitted */
};

struct backupi_s3_request {
    const char *method;
    const char *key; /* relative to the prefix; NULL for a request to the bucket */
    /* Sorted by name, because libcurl 7.88 signs the query as it is. */
    struct backupi_s3_parameter query[BACKUPI_S3_PARAMETERS_MAX];
    struct base_slice body; /* for PUT and POST */
    /* If set, it is stored with the object that this request begins. A HEAD request returns it in
     * the response. */
    const char *mark;
    /* If set, it receives the body of a successful response, and a retry resumes the download. */
    backup_object_write_fn *write;
    void *ctx;
    const struct backupi_s3_document *document; /* if set, the response is parsed into it */
    /* The request cleans up after a failure. It ignores cancellation and is tried once, briefly. */
    bool is_cleanup;
};

struct backupi_s3_response {
    /* These strings are empty if the response does not have them. */
    char etag[BACKUPI_S3_ETAG_SIZE];
    char mark[BACKUPI_S3_CODE_SIZE];
};

/* Sends a request, with retries. `response` may be NULL. Returns NOTFOUND only for a missing
 * object or upload, which is not an error for a DELETE request. */
BASE_MUST int backupi_s3_send(struct backup_s3 *s3, const struct backupi_s3_request *request,
                              struct backupi_s3_response *response, struct base_err *err);
/* Prepends "OPERATION s3://BUCKET/PREFIX/KEY" to the message unless `rc` is OK. Returns `rc`. */
int backupi_s3_wrap_error(const struct backup_s3 *s3, int rc, const char *operation,
                          const char *key, struct base_err *err);
/* Copies a header of the current response. `out` is empty if the header is missing, too long or not
 * printable ASCII. */
void backupi_s3_copy_header(CURL *easy, const char *name, char *out, size_t size);
/* Returns whether all characters are printable ASCII. */
bool backupi_s3_is_printable(const char *text);

/* Errors (errors.c). Both functions set *is_temporary to whether a retry may succeed. */

/* Returns OK if the HTTP response reports success. Otherwise it explains the failure. */
BASE_MUST int backupi_s3_check_response(const struct backup_s3 *s3,
                                        const struct backupi_s3_credentials *credentials,
                                        CURL *easy, struct base_slice body, bool *is_temporary,
                                        struct base_err *err);
/* Explains a failure of libcurl. `detail` is its error buffer. */
BASE_MUST int backupi_s3_explain_transfer(const struct backup_s3 *s3, CURLcode code,
                                          const char *detail, bool *is_temporary,
                                          struct base_err *err);

/* XML (xml.c). Paths are relative to the root element, such as "Contents/Key". */

struct backupi_s3_field {
    const char *path;
    char *value; /* receives the element's text; empty if there is no such element */
    size_t size;
};

struct backupi_s3_document {
    const char *root;
    const struct backupi_s3_field *fields;
    size_t field_count;
    /* An optional element that repeats. The fields inside it are cleared at its start, and
     * `on_record` is called at its end. */
    const char *record;
    int (*on_record)(void *ctx, struct base_err *err);
    void *ctx;
};

/* Extracts the fields of `document`. Returns the error of on_record, CORRUPT if the text is
 * malformed, or IO if it has another root or has a value that does not fit. */
BASE_MUST int backupi_s3_parse_xml(struct base_slice text,
                                   const struct backupi_s3_document *document,
                                   struct base_err *err);

/* Aborts a multipart upload (upload.c). A missing one is not an error. */
BASE_MUST int backupi_s3_abort_upload(struct backup_s3 *s3, const char *key, const char *upload_id,
                                      bool is_cleanup, struct base_err *err);

#endif
